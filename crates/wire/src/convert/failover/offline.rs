//! Offline orders, and the spools of agents.

use std::sync::Arc;

use holdfast_state::audit::spool::{Deed, SpoolReplay, SpooledEvent};
use holdfast_state::failover::offline_override::{
    OfflineMark, OfflineMarks, OfflineOrder, SpoolMark, StandingOrder,
};
use holdfast_types::{OverrideId, ServiceId, Timestamp};

use crate::convert::Convert;
use crate::convert::mapping::{List, Millis, Nested, Required, Text, message};
use crate::convert::primitive::{parse, required};
use crate::error::DecodeError;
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

fn deed(deed: Deed) -> Kind {
    match deed {
        Deed::OrderTaken { order, key } => {
            Kind::OrderTaken(pb::OfflineOrderTaken { order: Some(order.to_proto()), key })
        }
        Deed::OrderEnded { order, why } => {
            Kind::OrderEnded(pb::OfflineOrderEnded { order: Some(order.to_proto()), why })
        }
        Deed::Refused { command, reason, message } => {
            Kind::Refused(pb::OfflineRefusal { command, reason, message })
        }
        Deed::BackupTaken { what } => Kind::BackupTaken(what),
        Deed::SecretRead { what } => Kind::SecretRead(what),
        Deed::Dropped { count } => Kind::Dropped(count),
    }
}

fn from_deed(kind: Kind) -> Result<Deed, DecodeError> {
    Ok(match kind {
        Kind::OrderTaken(pb::OfflineOrderTaken { order, key }) => {
            Deed::OrderTaken { order: required("order", order)?, key }
        }
        Kind::OrderEnded(pb::OfflineOrderEnded { order, why }) => {
            Deed::OrderEnded { order: required("order", order)?, why }
        }
        Kind::Refused(pb::OfflineRefusal { command, reason, message }) => {
            Deed::Refused { command, reason, message }
        }
        Kind::BackupTaken(what) => Deed::BackupTaken { what },
        Kind::SecretRead(what) => Deed::SecretRead { what },
        Kind::Dropped(count) => Deed::Dropped { count },
    })
}

impl Convert for SpooledEvent {
    type Proto = pb::SpooledEvent;

    fn to_proto(&self) -> pb::SpooledEvent {
        pb::SpooledEvent {
            sequence: self.sequence,
            at_ms: self.at.0,
            actor: Some(self.actor.to_proto()),
            deed: Some(deed(self.deed.clone())),
        }
    }

    fn from_proto(proto: pb::SpooledEvent) -> Result<Self, DecodeError> {
        Ok(Self {
            sequence: proto.sequence,
            at: Timestamp(proto.at_ms),
            actor: required("actor", proto.actor)?,
            deed: from_deed(proto.deed.ok_or_else(|| DecodeError::missing("deed"))?)?,
        })
    }
}

message!(SpoolReplay => internal::ReplaySpool { origin, events: List, standing: List });

fn from_mark(proto: &internal::OfflineMark) -> Result<(ServiceId, OfflineMark), DecodeError> {
    let mark = OfflineMark {
        signed_at: Timestamp(proto.signed_at_ms),
        settled: proto.settled,
        adopted: proto.adopted.map(OverrideId),
        ordered_at: Timestamp(proto.ordered_at_ms),
    };
    Ok((parse("service", &proto.service)?, mark))
}

impl Convert for OfflineMarks {
    type Proto = internal::OfflineMarks;

    fn to_proto(&self) -> internal::OfflineMarks {
        let spools = self.spools.iter().map(|(origin, mark)| internal::SpoolMark {
            origin: *origin,
            sequence: mark.sequence,
            index: mark.index,
        });
        let services = self.services.iter().map(|(id, mark)| internal::OfflineMark {
            service: id.to_string(),
            signed_at_ms: mark.signed_at.0,
            settled: mark.settled,
            adopted: mark.adopted.map(|id| id.0),
            ordered_at_ms: mark.ordered_at.0,
        });
        internal::OfflineMarks { spools: spools.collect(), services: services.collect() }
    }

    fn from_proto(proto: internal::OfflineMarks) -> Result<Self, DecodeError> {
        let spools = proto
            .spools
            .iter()
            .map(|mark| (mark.origin, SpoolMark { sequence: mark.sequence, index: mark.index }));
        let services = proto.services.iter().map(from_mark).collect::<Result<_, _>>()?;
        Ok(Self { spools: Arc::new(spools.collect()), services })
    }
}
