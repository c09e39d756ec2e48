//! Health by region: sights, the rules of rerouting and its state.

use holdfast_failover::decision::{BlockReason, Served};
use holdfast_failover::region_health::{RegionSight, Sight};
use holdfast_failover::reroute::{BlindSpot, Rerouting, SpotPhase};
use holdfast_types::RegionName;
use holdfast_types::spec::Reroute;

use crate::convert::Convert;
use crate::convert::mapping::{List, Millis, Nested, Text, message};
use crate::convert::primitive::{enumerated, enumeration, from_list, list, parse};
use crate::error::DecodeError;
use crate::pb::v1 as pb;

enumeration!(Sight, Sight { Up, Silent, Abstains, Down });
enumeration!(SpotPhase, SpotPhase { Rising, Blind, Healing });

pub(super) fn region_sight(one: &RegionSight) -> pb::RegionSight {
    let RegionSight { region, sight, observers, up, down } = one;
    let (region, sight) = (region.to_string(), sight.to_proto());
    pb::RegionSight { region, sight, observers: *observers, up: *up, down: *down }
}

message!(Reroute => pb::Reroute { regions: List, after as after_ms: Millis });

message!(BlindSpot => pb::BlindSpot {
    region: Text,
    endpoint: Text,
    phase: Nested,
    since as since_ms: Millis,
});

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
pub(crate) fn rerouting(state: &Rerouting) -> Option<pb::Rerouting> {
    (*state != Rerouting::default()).then(|| state.to_proto())
}
