//! Health by region: sights, the rules of rerouting, its state and its events.

use holdfast_core::decision::{BlockReason, Served};
use holdfast_core::event::Event;
use holdfast_core::reroute::{BlindSpot, Rerouting, SpotPhase};
use holdfast_core::sight::{RegionSight, Sight};
use holdfast_core::spec::Reroute;
use holdfast_core::{Epoch, RegionName, Timestamp};

use super::Convert;
use super::primitive::{enumerated, enumeration, from_list, from_ms, list, ms, parse};
use crate::error::DecodeError;
use crate::pb::v1 as pb;

enumeration!(Sight, Sight { Up, Silent, Abstains, Down });
enumeration!(SpotPhase, SpotPhase { Rising, Blind, Healing });

pub(super) fn region_sight(one: &RegionSight) -> pb::RegionSight {
    let RegionSight { region, sight, observers, up, down } = one;
    let (region, sight) = (region.to_string(), sight.to_proto());
    pb::RegionSight { region, sight, observers: *observers, up: *up, down: *down }
}

impl Convert for Reroute {
    type Proto = pb::Reroute;

    fn to_proto(&self) -> pb::Reroute {
        pb::Reroute { regions: list(&self.regions), after_ms: ms(self.after) }
    }

    fn from_proto(proto: pb::Reroute) -> Result<Self, DecodeError> {
        Ok(Self { regions: from_list("regions", proto.regions)?, after: from_ms(proto.after_ms) })
    }
}

impl Convert for BlindSpot {
    type Proto = pb::BlindSpot;

    fn to_proto(&self) -> pb::BlindSpot {
        pb::BlindSpot {
            region: self.region.to_string(),
            endpoint: self.endpoint.to_string(),
            phase: self.phase.to_proto(),
            since_ms: self.since.0,
        }
    }

    fn from_proto(proto: pb::BlindSpot) -> Result<Self, DecodeError> {
        Ok(Self {
            region: parse("region", &proto.region)?,
            endpoint: parse("endpoint", &proto.endpoint)?,
            phase: enumerated("phase", proto.phase)?,
            since: Timestamp(proto.since_ms),
        })
    }
}

impl Convert for Rerouting {
    type Proto = pb::Rerouting;

    fn to_proto(&self) -> pb::Rerouting {
        let route = |(region, served): (&RegionName, &Vec<Served>)| pb::RegionRoute {
            region: region.to_string(),
            served: list(served),
        };
        let held = |(region, reason): (&RegionName, &BlockReason)| pb::HeldRoute {
            region: region.to_string(),
            reason: reason.to_proto(),
        };
        pb::Rerouting {
            spots: list(&self.spots),
            routes: self.routes.iter().map(route).collect(),
            held: self.held.iter().map(held).collect(),
        }
    }

    fn from_proto(proto: pb::Rerouting) -> Result<Self, DecodeError> {
        let mut all = Self { spots: from_list("spots", proto.spots)?, ..Self::default() };
        for pb::RegionRoute { region, served } in proto.routes {
            all.routes
                .insert(parse("routes.region", &region)?, from_list("routes.served", served)?);
        }
        for pb::HeldRoute { region, reason } in proto.held {
            all.held.insert(parse("held.region", &region)?, enumerated("held.reason", reason)?);
        }
        Ok(all)
    }
}

/// The message of a service's rerouting; none while it is empty.
pub(super) fn rerouting(state: &Rerouting) -> Option<pb::Rerouting> {
    (*state != Rerouting::default()).then(|| state.to_proto())
}

pub(super) fn from_reach_changed(proto: pb::ReachChanged) -> Result<Event, DecodeError> {
    Ok(Event::ReachChanged {
        region: parse("region", &proto.region)?,
        endpoint: parse("endpoint", &proto.endpoint)?,
        check: parse("check", &proto.check)?,
        reachable: proto.reachable,
        evidence: from_list("evidence", proto.evidence)?,
    })
}

pub(super) fn from_rerouted(proto: pb::Rerouted) -> Result<Event, DecodeError> {
    Ok(Event::Rerouted {
        epoch: Epoch(proto.epoch),
        region: parse("region", &proto.region)?,
        to: from_list("to", proto.to)?,
        held_by: proto.held_by.map(|reason| enumerated("held_by", reason)).transpose()?,
    })
}
