//! Offline orders, and the spools of agents.

use std::sync::Arc;

use holdfast_state::audit::spool::{Deed, SpoolReplay, SpooledEvent};
use holdfast_state::failover::offline_override::{
    OfflineMark, OfflineMarks, OfflineOrder, SpoolMark, StandingOrder,
};
use holdfast_types::{DnsName, ServiceId};

use crate::convert::mapping::{
    List, MapEntries, Millis, Nested, Oneof, Raw, Required, Text, entry, message, oneof,
};
use crate::pb::internal::v1 as internal;
use crate::pb::v1 as pb;
use crate::pb::v1::spooled_event::Deed as Kind;

message!(OfflineOrder => pb::OfflineOrder {
    cluster,
    service: Text,
    order: Option<Nested>,
    signed_at as signed_at_ms: Millis,
    lasting as lasting_ms: Millis,
    reason,
    ticket,
});

message!(StandingOrder => pb::StandingOrder {
    order: Required,
    key,
    by,
    taken_at as taken_at_ms: Millis,
    left as left_ms: Millis,
});

message!(SpooledEvent => pb::SpooledEvent {
    sequence,
    at as at_ms: Millis,
    actor: Required,
    deed: Oneof,
});

oneof!(Deed => Kind {
    OrderTaken { order: Required, key } in pb::OfflineOrderTaken,
    OrderEnded { order: Required, why } in pb::OfflineOrderEnded,
    Refused { command, reason, message } in pb::OfflineRefusal,
    BackupTaken { what },
    SecretRead { what },
    Dropped { count },
});

message!(SpoolReplay => internal::ReplaySpool {
    origin,
    events: List,
    standing: List,
    serials: MapEntries,
});
entry!((DnsName, u32) => internal::OfflineSerial { apex: Text => serial });

message!(OfflineMarks => internal::OfflineMarks { spools: Arc<MapEntries>, services: MapEntries });
entry!((u64, SpoolMark) => internal::SpoolMark { origin => { sequence, index } });

entry!((ServiceId, OfflineMark) => internal::OfflineMark {
    service: Text => {
        signed_at as signed_at_ms: Millis,
        settled,
        adopted: Option<Raw>,
        ordered_at as ordered_at_ms: Millis,
    },
});
