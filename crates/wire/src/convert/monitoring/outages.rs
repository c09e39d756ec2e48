//! Outages of services and journeys on the last days.

use std::fmt::Display;
use std::str::FromStr;
use std::sync::Arc;

use holdfast_failover::outages::{LostTime, Outage, Outages};
use holdfast_types::Timestamp;

use crate::convert::primitive::parse;
use crate::error::DecodeError;
use crate::pb::internal::v1 as pb;

/// Returns the message for the outages of a service or journey.
pub(crate) fn outages<N: Display>((name, outages): (&N, &Arc<Outages>)) -> pb::NamedOutages {
    let present = match outages.present {
        Outage::None => pb::Outage::None,
        Outage::Partial => pb::Outage::Partial,
        Outage::Major => pb::Outage::Major,
    };
    let day = |(day, lost): (&u32, &LostTime)| pb::LostTime {
        day: *day,
        partial_ms: lost.partial,
        major_ms: lost.major,
    };
    pb::NamedOutages {
        name: name.to_string(),
        since_ms: outages.since.0,
        present: present as i32,
        changed_at_ms: outages.changed_at.0,
        days: outages.days.iter().map(day).collect(),
    }
}

/// Reads the outages of a service or journey. Errors: the message is not ours.
pub(crate) fn from_outages<N: FromStr<Err: Display>>(
    proto: pb::NamedOutages,
) -> Result<(N, Arc<Outages>), DecodeError> {
    let present = match pb::Outage::try_from(proto.present) {
        Ok(pb::Outage::None) => Outage::None,
        Ok(pb::Outage::Partial) => Outage::Partial,
        Ok(pb::Outage::Major) => Outage::Major,
        Ok(pb::Outage::Unspecified) | Err(_) => return Err(DecodeError::missing("present")),
    };
    let lost = |one: &pb::LostTime| LostTime { partial: one.partial_ms, major: one.major_ms };
    let outages = Outages {
        since: Timestamp(proto.since_ms),
        present,
        changed_at: Timestamp(proto.changed_at_ms),
        days: proto.days.iter().map(|one| (one.day, lost(one))).collect(),
    };
    Ok((parse("name", &proto.name)?, Arc::new(outages)))
}
