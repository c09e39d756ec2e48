//! Offline orders, and the spools of agents.

use std::sync::Arc;

use holdfast_core::offline::{OfflineMark, OfflineMarks, OfflineOrder, SpoolMark, StandingOrder};
use holdfast_core::spool::{Deed, SpoolReplay, SpooledEvent};
use holdfast_core::{OverrideId, ServiceId, Timestamp};

use super::Convert;
use super::primitive::{from_list, from_ms, list, ms, optional, parse, required};
use crate::error::DecodeError;
use crate::pb::internal::v1 as internal;
use crate::pb::v1 as pb;
use crate::pb::v1::spooled_event::Deed as Kind;

impl Convert for OfflineOrder {
    type Proto = pb::OfflineOrder;

    fn to_proto(&self) -> pb::OfflineOrder {
        pb::OfflineOrder {
            cluster: self.cluster.clone(),
            service: self.service.to_string(),
            order: self.order.as_ref().map(Convert::to_proto),
            signed_at_ms: self.signed_at.0,
            lasting_ms: ms(self.lasting),
            reason: self.reason.clone(),
            ticket: self.ticket.clone(),
        }
    }

    fn from_proto(proto: pb::OfflineOrder) -> Result<Self, DecodeError> {
        Ok(Self {
            cluster: proto.cluster,
            service: parse("service", &proto.service)?,
            order: optional("order", proto.order)?,
            signed_at: Timestamp(proto.signed_at_ms),
            lasting: from_ms(proto.lasting_ms),
            reason: proto.reason,
            ticket: proto.ticket,
        })
    }
}

impl Convert for StandingOrder {
    type Proto = pb::StandingOrder;

    fn to_proto(&self) -> pb::StandingOrder {
        pb::StandingOrder {
            order: Some(self.order.to_proto()),
            key: self.key.clone(),
            by: self.by.clone(),
            taken_at_ms: self.taken_at.0,
            left_ms: ms(self.left),
        }
    }

    fn from_proto(proto: pb::StandingOrder) -> Result<Self, DecodeError> {
        Ok(Self {
            order: required("order", proto.order)?,
            key: proto.key,
            by: proto.by,
            taken_at: Timestamp(proto.taken_at_ms),
            left: from_ms(proto.left_ms),
        })
    }
}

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

impl Convert for SpoolReplay {
    type Proto = internal::ReplaySpool;

    fn to_proto(&self) -> internal::ReplaySpool {
        let (events, standing) = (list(&self.events), list(&self.standing));
        internal::ReplaySpool { origin: self.origin, events, standing }
    }

    fn from_proto(proto: internal::ReplaySpool) -> Result<Self, DecodeError> {
        Ok(Self {
            origin: proto.origin,
            events: from_list("events", proto.events)?,
            standing: from_list("standing", proto.standing)?,
        })
    }
}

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
