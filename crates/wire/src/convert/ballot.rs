//! Signed votes, and the certificates of their observers.

use std::sync::Arc;

use holdfast_core::ballot::{Ballot, CastBallot, SignedVote, SignedVotes};
use holdfast_core::event::Event;
use holdfast_core::octets::Octets;
use holdfast_core::{AgentId, BootId, GroupId, Timestamp};

use super::Convert;
use super::primitive::{from_list, parse, required};
use crate::error::DecodeError;
use crate::pb::internal::v1 as internal;
use crate::pb::v1 as pb;

impl Convert for Ballot {
    type Proto = pb::Ballot;

    fn to_proto(&self) -> pb::Ballot {
        pb::Ballot {
            cluster: self.cluster.clone(),
            group: self.group.0,
            agent: self.agent.0,
            region: self.region.to_string(),
            boot: self.boot.0,
            sequence: self.sequence,
            size: self.size,
            signed_at_ms: self.signed_at.0,
            signer: self.signer.0.clone(),
            signature: self.signature.0.clone(),
        }
    }

    fn from_proto(proto: pb::Ballot) -> Result<Self, DecodeError> {
        Ok(Self {
            cluster: proto.cluster,
            group: GroupId(proto.group),
            agent: AgentId(proto.agent),
            region: parse("region", &proto.region)?,
            boot: BootId(proto.boot),
            sequence: proto.sequence,
            size: proto.size,
            signed_at: Timestamp(proto.signed_at_ms),
            signer: Octets(proto.signer),
            signature: Octets(proto.signature),
        })
    }
}

impl Convert for CastBallot {
    type Proto = internal::CastBallot;

    fn to_proto(&self) -> internal::CastBallot {
        let (ballot, certificates) = (Some(self.ballot.to_proto()), chain(&self.certificates));
        internal::CastBallot { ballot, certificates }
    }

    fn from_proto(proto: internal::CastBallot) -> Result<Self, DecodeError> {
        let certificates = proto.certificates.into_iter().map(Octets).collect();
        Ok(Self { ballot: required("ballot", proto.ballot)?, certificates })
    }
}

impl Convert for SignedVote {
    type Proto = pb::SignedVote;

    fn to_proto(&self) -> pb::SignedVote {
        let ballot = Some(Ballot::to_proto(&self.ballot));
        pb::SignedVote { ballot, place: self.place, path: self.path.0.clone() }
    }

    fn from_proto(proto: pb::SignedVote) -> Result<Self, DecodeError> {
        let ballot: Ballot = required("ballot", proto.ballot)?;
        Ok(Self { ballot: Arc::new(ballot), place: proto.place, path: Octets(proto.path) })
    }
}

impl Convert for SignedVotes {
    type Proto = pb::SignedVotes;

    fn to_proto(&self) -> pb::SignedVotes {
        let votes = self.votes.iter().map(|vote| SignedVote::to_proto(vote)).collect();
        pb::SignedVotes { needed: self.needed, votes }
    }

    fn from_proto(proto: pb::SignedVotes) -> Result<Self, DecodeError> {
        let votes: Vec<SignedVote> = from_list("votes", proto.votes)?;
        Ok(Self { needed: proto.needed, votes: votes.into_iter().map(Arc::new).collect() })
    }
}

fn chain(certificates: &[Octets]) -> Vec<Vec<u8>> {
    certificates.iter().map(|one| one.0.clone()).collect()
}

pub(super) fn certified(agent: AgentId, certificates: &[Octets]) -> pb::ObserverCertified {
    pb::ObserverCertified { agent: agent.0, certificates: chain(certificates) }
}

pub(super) fn from_certified(proto: pb::ObserverCertified) -> Event {
    let certificates = proto.certificates.into_iter().map(Octets).collect();
    Event::ObserverCertified { agent: AgentId(proto.agent), certificates }
}
