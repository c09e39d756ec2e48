//! Checks of type `udp`.

use holdfast_types::spec::UdpCheck;

use super::CheckKeys;
use crate::text::Bytes;

pub(super) fn build(keys: CheckKeys) -> UdpCheck {
    UdpCheck {
        port: keys.common.port,
        send: Bytes::unwrap_or_empty(keys.tcp.send),
        expect: Bytes::unwrap_or_empty(keys.tables.expect.unwrap_or_default().received),
    }
}

pub(super) fn export(check: &UdpCheck, keys: &mut CheckKeys) {
    keys.tcp.send = Bytes::from_non_empty(&check.send);
    keys.tables.expect.get_or_insert_default().received = Bytes::from_non_empty(&check.expect);
}
