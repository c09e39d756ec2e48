//! Signed votes, and the certificates of their observers.

use std::sync::Arc;

use holdfast_failover::vote_signature::{CastBallot, SignedVote, SignedVotes, VoteSignature};

use crate::convert::Convert;
use crate::convert::mapping::{Millis, Raw, Required, Text, message};
use crate::convert::primitive::from_list;
use crate::error::DecodeError;
use crate::pb::internal::v1 as internal;
use crate::pb::v1 as pb;

message!(VoteSignature => pb::Ballot {
    cluster,
    group: Raw,
    agent: Raw,
    region: Text,
    boot: Raw,
    sequence,
    size,
    signed_at as signed_at_ms: Millis,
    signer: Raw,
    signature: Raw,
});

message!(CastBallot => internal::CastBallot { ballot: Required, certificates: Vec<Raw> });

message!(SignedVote => pb::SignedVote { ballot: Arc<Required>, place, path: Raw });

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
