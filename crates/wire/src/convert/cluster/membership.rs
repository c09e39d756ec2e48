//! Members, and changes of who they are.

use holdfast_state::cluster::agent_roles::AgentRoles;
use holdfast_state::cluster::membership::{
    Former, Member, Membership, MembershipChange, Requested,
};
use holdfast_types::AgentId;

use crate::convert::Convert;
use crate::convert::mapping::{
    IndexedMapEntries, MapEntries, MapEntry, Millis, Nested, Raw, Required, entry, message,
};
use crate::error::DecodeError;
use crate::pb::internal::v1 as internal;
use crate::pb::v1 as pb;
use crate::pb::v1::membership_change::Change as Kind;

impl Convert for (AgentId, Member) {
    type Proto = pb::JoiningMember;

    fn to_proto(&self) -> pb::JoiningMember {
        let (id, member) = self;
        pb::JoiningMember {
            id: id.0,
            name: member.name.clone(),
            region: member.region.clone(),
            peer_address: member.peer_address.clone(),
            api_address: member.api_address.clone(),
            directory: member.directory.to_be_bytes().to_vec(),
        }
    }

    fn from_proto(proto: pb::JoiningMember) -> Result<Self, DecodeError> {
        let directory = proto.directory.as_slice().try_into().map_err(|_| {
            let problem = format!("{} bytes, not 16", proto.directory.len());
            DecodeError::invalid("directory", problem)
        })?;
        let member = Member {
            name: proto.name,
            region: proto.region,
            peer_address: proto.peer_address,
            api_address: proto.api_address,
            directory: u128::from_be_bytes(directory),
        };
        Ok((AgentId(proto.id), member))
    }
}

message!(AgentRoles => pb::AgentRoles { voter, prober, dns });

impl Convert for MembershipChange {
    type Proto = pb::MembershipChange;

    fn to_proto(&self) -> pb::MembershipChange {
        let change = match self {
            Self::Add { id, member } => Kind::Add((*id, member.clone()).to_proto()),
            Self::Promote(id) => Kind::Promote(id.0),
            Self::Remove(id) => Kind::Remove(id.0),
            Self::TransferLeadership(to) => Kind::TransferLeadership(to.0),
            Self::Update { id, peer_address, api_address } => Kind::Update(pb::MovedMember {
                id: id.0,
                peer_address: peer_address.clone(),
                api_address: api_address.clone(),
            }),
        };
        pb::MembershipChange { change: Some(change) }
    }

    fn from_proto(proto: pb::MembershipChange) -> Result<Self, DecodeError> {
        match proto.change.ok_or_else(|| DecodeError::missing("change"))? {
            Kind::Add(proto) => {
                let (id, member) =
                    <(AgentId, Member)>::from_proto(proto).map_err(|e| e.within("add"))?;
                Ok(Self::Add { id, member })
            }
            Kind::Promote(id) => Ok(Self::Promote(AgentId(id))),
            Kind::Remove(id) => Ok(Self::Remove(AgentId(id))),
            Kind::TransferLeadership(to) => Ok(Self::TransferLeadership(AgentId(to))),
            Kind::Update(pb::MovedMember { id, peer_address, api_address }) => {
                Ok(Self::Update { id: AgentId(id), peer_address, api_address })
            }
        }
    }
}

message!(Membership => internal::Membership {
    members: IndexedMapEntries,
    voters: Vec<Raw>,
    joint,
    retired: Vec<Raw>,
    retired_through,
    requested: Option<Nested>,
    former: MapEntries,
    had_three_regions,
});

entry!((AgentId, Former) => internal::FormerMember {
    id: Raw => { name, peer_address, since as since_ms: Millis },
});

impl MapEntry<AgentId, Member> for pb::JoiningMember {
    fn from_pair(id: &AgentId, member: &Member) -> Self {
        (*id, member.clone()).to_proto()
    }

    fn into_pair(self) -> Result<(AgentId, Member), DecodeError> {
        Convert::from_proto(self)
    }
}

message!(Requested => internal::RequestedMembership { index, request_id: Raw, change: Required });
