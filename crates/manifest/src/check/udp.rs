//! Checks of type `udp`.

use holdfast_types::spec::UdpCheck;

use super::CheckManifestKeys;
use crate::text::Bytes;

pub(super) fn build(keys: CheckManifestKeys) -> UdpCheck {
    UdpCheck {
        port: keys.common.port,
        send: Bytes::unwrap_or_empty(keys.tcp.send),
        expect: Bytes::unwrap_or_empty(keys.tables.expect.unwrap_or_default().received),
    }
}

pub(super) fn export(check: &UdpCheck, keys: &mut CheckManifestKeys) {
    keys.tcp.send = Bytes::from_non_empty(&check.send);
    keys.tables.expect.get_or_insert_default().received = Bytes::from_non_empty(&check.expect);
}
