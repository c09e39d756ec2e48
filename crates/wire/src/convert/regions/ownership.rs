//! The register of region groups, and the moves of zones between groups.

use std::collections::BTreeSet;
use std::sync::Arc;

use holdfast_failover::answers::ZoneOwner;
use holdfast_state::cluster::membership::Member;
use holdfast_state::regions::registry::{
    Ownership, OwnershipNews, OwnershipStep, Parcel, RegionChange, RegionGroup, ReleaseProof,
    ZoneMove, ZoneRelease,
};
use holdfast_types::hash::Hash;
use holdfast_types::{AgentId, DnsName, GroupId, RegionName, ServiceId, Timestamp};

use crate::convert::Convert;
use crate::convert::mapping::{Millis, Nested, Required, message};
use crate::convert::primitive::{enumeration, from_list, parse, required};
use crate::convert::snapshot::each;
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

impl Convert for ZoneMove {
    type Proto = pb::MoveZone;

    fn to_proto(&self) -> pb::MoveZone {
        let step = match self {
            Self::Release { apex, to } => {
                Step::Release(pb::ReleaseZone { apex: apex.to_string(), to: to.0 })
            }
            Self::Acquire { proof, parcel } => Step::Acquire(pb::AcquireZone {
                proof: Some(proof.to_proto()),
                parcel: Some(parcel.to_proto()),
            }),
            Self::Learn { apex, owner, epoch, declined } => Step::Learn(pb::LearnOwner {
                apex: apex.to_string(),
                owner: owner.0,
                epoch: *epoch,
                declined: declined.clone(),
            }),
            Self::Reclaim { apex } => Step::Reclaim(apex.to_string()),
        };
        pb::MoveZone { step: Some(step) }
    }

    fn from_proto(proto: pb::MoveZone) -> Result<Self, DecodeError> {
        Ok(match proto.step.ok_or_else(|| DecodeError::missing("step"))? {
            Step::Release(pb::ReleaseZone { apex, to }) => {
                Self::Release { apex: parse("apex", &apex)?, to: GroupId(to) }
            }
            Step::Acquire(pb::AcquireZone { proof, parcel }) => Self::Acquire {
                proof: required("proof", proof)?,
                parcel: required("parcel", parcel)?,
            },
            Step::Learn(pb::LearnOwner { apex, owner, epoch, declined }) => {
                Self::Learn { apex: parse("apex", &apex)?, owner: GroupId(owner), epoch, declined }
            }
            Step::Reclaim(apex) => Self::Reclaim { apex: parse("reclaim", &apex)? },
        })
    }
}

impl Convert for ReleaseProof {
    type Proto = pb::ReleaseProof;

    fn to_proto(&self) -> pb::ReleaseProof {
        pb::ReleaseProof {
            from: self.from.0,
            generation: self.generation,
            index: self.index,
            apex: self.apex.to_string(),
            to: self.to.0,
            epoch: self.epoch,
            parcel: self.parcel.0.to_vec(),
        }
    }

    fn from_proto(proto: pb::ReleaseProof) -> Result<Self, DecodeError> {
        let parcel = <[u8; 32]>::try_from(proto.parcel.as_slice())
            .map_err(|_| DecodeError::invalid("parcel", "a hash has 32 bytes".to_owned()))?;
        Ok(Self {
            from: GroupId(proto.from),
            generation: proto.generation,
            index: proto.index,
            apex: parse("apex", &proto.apex)?,
            to: GroupId(proto.to),
            epoch: proto.epoch,
            parcel: Hash(parcel),
        })
    }
}

impl Convert for Parcel {
    type Proto = pb::Parcel;

    fn to_proto(&self) -> pb::Parcel {
        pb::Parcel { version: self.version, content: self.bytes.to_vec() }
    }

    fn from_proto(proto: pb::Parcel) -> Result<Self, DecodeError> {
        Ok(Self { version: proto.version, bytes: Arc::new(proto.content) })
    }
}

message!(ZoneRelease => pb::ZoneRelease {
    proof: Required,
    parcel: Required,
    since as since_ms: Millis,
});

impl Convert for Ownership {
    type Proto = pb::Ownership;

    fn to_proto(&self) -> pb::Ownership {
        let voters = self.voters.iter().map(|(region, voters)| pb::RegionVoters {
            region: region.to_string(),
            voters: numbers(voters),
        });
        let declined = self.declined.iter().map(|(apex, reason)| pb::DeclinedZone {
            apex: apex.to_string(),
            reason: reason.clone(),
        });
        let carried = self.carried_pauses.iter().map(|(service, region)| pb::CarriedPause {
            service: service.to_string(),
            region: region.as_ref().map(ToString::to_string),
        });
        pb::Ownership {
            groups: self.groups.values().map(group).collect(),
            last_group: self.last_group,
            voters: voters.collect(),
            owners: self.owners.iter().map(owner).collect(),
            releases: self.releases.values().map(Convert::to_proto).collect(),
            declined: declined.collect(),
            lead: self.lead,
            carried_pauses: carried.collect(),
        }
    }

    fn from_proto(proto: pb::Ownership) -> Result<Self, DecodeError> {
        let voters = |one: pb::RegionVoters| {
            Ok((parse::<RegionName>("region", &one.region)?, agents(one.voters)))
        };
        let declined =
            |one: pb::DeclinedZone| Ok((parse::<DnsName>("apex", &one.apex)?, one.reason));
        let carried = |one: pb::CarriedPause| {
            let region = one.region.map(|name| parse::<RegionName>("region", &name)).transpose()?;
            Ok((parse::<ServiceId>("service", &one.service)?, region))
        };
        let releases: Vec<ZoneRelease> = from_list("releases", proto.releases)?;
        Ok(Self {
            groups: Arc::new(each("groups", proto.groups, from_group)?),
            last_group: proto.last_group,
            voters: each("voters", proto.voters, voters)?,
            owners: Arc::new(each("owners", proto.owners, from_owner)?),
            releases: releases.into_iter().map(|one| (one.proof.apex.clone(), one)).collect(),
            declined: each("declined", proto.declined, declined)?,
            lead: proto.lead,
            carried_pauses: each("carried_pauses", proto.carried_pauses, carried)?,
        })
    }
}

fn group(group: &RegionGroup) -> pb::RegisteredGroup {
    pb::RegisteredGroup {
        id: group.id.0,
        region: group.region.to_string(),
        founders: numbers(&group.founders),
        founding: group.founding,
        since_ms: group.since.0,
        first_voters: group.first_voters.clone().into_iter().map(|one| one.to_proto()).collect(),
    }
}

fn from_group(proto: pb::RegisteredGroup) -> Result<(RegionName, RegionGroup), DecodeError> {
    let voters: Vec<(AgentId, Member)> = from_list("first_voters", proto.first_voters)?;
    let group = RegionGroup {
        first_voters: voters.into_iter().collect(),
        id: GroupId(proto.id),
        region: parse("region", &proto.region)?,
        founders: agents(proto.founders),
        founding: proto.founding,
        since: Timestamp(proto.since_ms),
    };
    Ok((group.region.clone(), group))
}

fn owner((apex, owner): (&DnsName, &ZoneOwner)) -> pb::ApexOwner {
    let ZoneOwner { group, epoch, held } = *owner;
    pb::ApexOwner { apex: apex.to_string(), group: group.0, epoch, held }
}

fn from_owner(proto: pb::ApexOwner) -> Result<(DnsName, ZoneOwner), DecodeError> {
    let pb::ApexOwner { apex, group, epoch, held } = proto;
    Ok((parse("apex", &apex)?, ZoneOwner { group: GroupId(group), epoch, held }))
}
