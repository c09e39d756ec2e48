//! Checks of type `heartbeat`.

use holdfast_types::spec::HeartbeatCheck;

use super::keys::key_group;
use super::{CheckManifestKeys, Problem};
use crate::duration::Span;

key_group! {
    struct HeartbeatManifestKeys {
        /// heartbeat: the maximum time between heartbeats, which the endpoint sends with `holdfast endpoint heartbeat
        /// SERVICE ENDPOINT CHECK`; up to `1d`, or `100d` if advisory without `weight_percent`. Default: required.
        #[key(Heartbeat)]
        ttl: Option<Span>,
    }
}

pub(super) fn build(keys: CheckManifestKeys) -> Result<HeartbeatCheck, Problem> {
    let missing = "the maximum time between heartbeats is missing, such as 30s".to_owned();
    Ok(HeartbeatCheck { ttl: keys.heartbeat.ttl.ok_or(("ttl", missing))?.0 })
}

pub(super) fn export(check: &HeartbeatCheck, keys: &mut CheckManifestKeys) {
    keys.heartbeat.ttl = Some(Span(check.ttl));
}
