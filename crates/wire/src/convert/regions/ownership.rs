//! The register of region groups, and the moves of zones between groups.

use std::collections::BTreeSet;
use std::sync::Arc;

use holdfast_failover::answers::ZoneOwner;
use holdfast_state::regions::registry::{
    Ownership, OwnershipNews, OwnershipStep, Parcel, RegionChange, RegionGroup, ReleaseProof,
    ZoneMove, ZoneRelease,
};
use holdfast_types::{AgentId, DnsName, RegionName, ServiceId};

use crate::convert::Convert;
use crate::convert::mapping::{
    IndexedMapEntries, MapValues, Millis, Nested, Raw, Required, Same, Text, entry, keyed, message,
    oneof, oneof_message,
};
use crate::convert::primitive::{enumeration, parse};
use crate::error::DecodeError;
use crate::pb::internal::v1 as pb;
use crate::pb::internal::v1::change_region::Change;
use crate::pb::internal::v1::move_zone::Step;
use crate::pb::v1 as public;

enumeration!(
    OwnershipStep,
    OwnershipStep {
        RegionAdded,
        RegionRemoved,
        RegionRefounded,
        ZoneReleased,
        ZoneAcquired,
        ZoneDeclined,
        ZoneForgotten,
        ZoneResumed,
        ZoneReclaimed,
        ServiceReleased,
        ServiceAcquired,
        ServiceForgotten
    }
);

fn numbers(agents: &BTreeSet<AgentId>) -> Vec<u64> {
    agents.iter().map(|id| id.0).collect()
}

fn agents(numbers: Vec<u64>) -> BTreeSet<AgentId> {
    numbers.into_iter().map(AgentId).collect()
}

message!(OwnershipNews => public::OwnershipNews { step: Nested, group, zone, number, note });

impl Convert for RegionChange {
    type Proto = pb::ChangeRegion;

    fn to_proto(&self) -> pb::ChangeRegion {
        let (region, change) = match self {
            Self::Add { region } => (region, Change::Add(true)),
            Self::Remove { region } => (region, Change::Remove(true)),
            Self::Refound { region } => (region, Change::Refound(true)),
            Self::NoteVoters { region, founding, voters } => {
                let noted = pb::NotedVoters { founding: *founding, voters: numbers(voters) };
                (region, Change::NoteVoters(noted))
            }
        };
        pb::ChangeRegion { region: region.to_string(), change: Some(change) }
    }

    fn from_proto(proto: pb::ChangeRegion) -> Result<Self, DecodeError> {
        let region = parse("region", &proto.region)?;
        Ok(match proto.change.ok_or_else(|| DecodeError::missing("change"))? {
            Change::Add(_) => Self::Add { region },
            Change::Remove(_) => Self::Remove { region },
            Change::Refound(_) => Self::Refound { region },
            Change::NoteVoters(pb::NotedVoters { founding, voters }) => {
                Self::NoteVoters { region, founding, voters: agents(voters) }
            }
        })
    }
}

oneof_message!(ZoneMove => pb::MoveZone { step }, "step");
oneof!(ZoneMove => Step {
    Release { apex: Text, to: Raw } in pb::ReleaseZone,
    Acquire { proof: Required, parcel: Required } in pb::AcquireZone,
    Learn { apex: Text, owner: Raw, epoch, declined } in pb::LearnOwner,
    Reclaim { apex as reclaim: Text },
});

message!(ReleaseProof => pb::ReleaseProof {
    parcel: Raw,
    from: Raw,
    generation,
    index,
    apex: Text,
    to: Raw,
    epoch,
});

message!(Parcel => pb::Parcel { version, bytes as content: Arc<Same> });

message!(ZoneRelease => pb::ZoneRelease {
    proof: Required,
    parcel: Required,
    since as since_ms: Millis,
});

message!(Ownership => pb::Ownership {
    releases: MapValues,
    groups: Arc<MapValues>,
    last_group,
    voters: IndexedMapEntries,
    owners: Arc<IndexedMapEntries>,
    declined: IndexedMapEntries,
    lead,
    carried_pauses: IndexedMapEntries,
});

message!(RegionGroup => pb::RegisteredGroup {
    first_voters: IndexedMapEntries,
    id: Raw,
    region: Text,
    founders: Vec<Raw>,
    founding,
    since as since_ms: Millis,
});

keyed!(ZoneRelease => DnsName, |release| release.proof.apex.clone());
keyed!(RegionGroup => RegionName, |group| group.region.clone());
entry!((DnsName, ZoneOwner) => pb::ApexOwner { apex: Text => { group: Raw, epoch, held } });
entry!((DnsName, String) => pb::DeclinedZone { apex: Text => reason });
entry!((RegionName, BTreeSet<AgentId>) => pb::RegionVoters { region: Text => voters: Vec<Raw> });

entry!((ServiceId, Option<RegionName>) => pb::CarriedPause {
    service: Text => region: Option<Text>,
});
