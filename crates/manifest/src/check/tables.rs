//! The nested tables that several check types share.

use super::expect::Expect;
use super::keys::key_group;
use super::tls::TlsForm;

key_group! {
    struct NestedManifestKeys {
        #[key(; warn_if_null)]
        expect: Option<Expect>,
        #[key(Https, Grpc, Tls, Postgres, Mysql, Redis, Tcp, Promql, Domain)]
        tls: Option<TlsForm>,
    }
}
