//! Checks of type `postgres`, `mysql` and `redis`.

use holdfast_types::spec::{DatabaseCheck, DatabaseEngine, TlsOptions};

use super::CheckManifestKeys;
use super::keys::key_group;
use crate::duration::Span;

key_group! {
    struct DatabaseManifestKeys {
        /// postgres, mysql, redis: the user of a [database check](guides/databases.md); optional only for redis. http,
        /// https: the user for basic authentication, which is stored as an `Authorization` header.
        #[key(Postgres, Mysql, Redis, Http, Https)]
        user: Option<String>,
        /// postgres, mysql, redis, http, https: its password, a secret.
        #[key(Postgres, Mysql, Redis, Http, Https)]
        password: Option<String>,
        /// postgres, mysql: the database to connect to. Default: for postgres `postgres`, else none.
        #[key(Postgres, Mysql)]
        database: Option<String>,
        /// postgres, mysql, redis: a standby that is further behind is lagging; at least `1s`.
        #[key(Postgres, Mysql, Redis; warn_if_null)]
        max_lag: Option<Span>,
    }
}

pub(super) fn build(
    keys: CheckManifestKeys,
    tls: Option<TlsOptions>,
    engine: DatabaseEngine,
) -> DatabaseCheck {
    let DatabaseManifestKeys { user, password, database, max_lag } = keys.database;
    let max_lag = max_lag.map(|span| span.0);
    DatabaseCheck { engine, port: keys.common.port, user, password, database, tls, max_lag }
}

pub(super) fn export(check: &DatabaseCheck, keys: &mut CheckManifestKeys) {
    keys.database.user.clone_from(&check.user);
    keys.database.password.clone_from(&check.password);
    keys.database.database.clone_from(&check.database);
    keys.database.max_lag = check.max_lag.map(Span);
}
