//! Checks of type `icmp`.

use holdfast_types::spec::IcmpCheck;

use super::CheckManifestKeys;
use super::keys::key_group;
use crate::duration::Span;

key_group! {
    struct IcmpManifestKeys {
        /// icmp: the IP TTL of the echo request. Value: 1 to 255. Default: the system's. Example check: `type: icmp,
        /// hop_limit: 32`.
        #[key(Icmp)]
        hop_limit: Option<u8>,
    }
}

pub(super) fn build(keys: CheckManifestKeys) -> IcmpCheck {
    IcmpCheck {
        hop_limit: keys.icmp.hop_limit,
        max_latency: keys.http.max_latency.map(|span| span.0),
    }
}

pub(super) fn export(check: &IcmpCheck, keys: &mut CheckManifestKeys) {
    keys.icmp.hop_limit = check.hop_limit;
    keys.http.max_latency = check.max_latency.map(Span);
}
