//! Checks of type `promql`.

use holdfast_types::spec::{PromqlCheck, TlsOptions};

use super::CheckManifestKeys;
use super::expect::AssertionForm;
use super::keys::key_group;
use crate::text::Headers;

key_group! {
    struct PromqlManifestKeys {
        /// promql: the base URLs of [Prometheus](guides/other-checks.md#promql). Default: required. Example check:
        /// `type: promql, effect: advisory, servers: ["http://prometheus.example.com:9090"], expr: "error_ratio",
        /// expect: {assertions: ["value < 0.05"]}`.
        #[key(Promql)]
        servers: Vec<String>,
        /// promql: the query. Default: required.
        #[key(Promql)]
        expr: Option<String>,
    }
}

pub(super) fn build(keys: CheckManifestKeys, tls: Option<TlsOptions>) -> PromqlCheck {
    let expect = keys.tables.expect.unwrap_or_default();
    PromqlCheck {
        servers: keys.promql.servers,
        expr: keys.promql.expr.unwrap_or_default(),
        headers: keys.http.headers.0,
        tls,
        assertions: expect.assertions.into_iter().map(|form| form.0).collect(),
    }
}

pub(super) fn export(check: &PromqlCheck, keys: &mut CheckManifestKeys) {
    keys.promql.servers.clone_from(&check.servers);
    keys.promql.expr = Some(check.expr.clone());
    keys.http.headers = Headers(check.headers.clone());
    let expect = keys.tables.expect.get_or_insert_default();
    expect.assertions = check.assertions.iter().cloned().map(AssertionForm).collect();
}
