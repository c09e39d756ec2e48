//! Ballots and signed votes.

use std::sync::Arc;

use holdfast_failover::vote_signature::{CastBallot, SignedVote, SignedVotes, VoteSignature};
use holdfast_types::octets::Octets;

use super::*;

fn octets() -> impl Strategy<Value = Octets> {
    vec(any::<u8>(), 0..8).prop_map(Octets)
}

prop_compose! {
    fn ballot()(
        (agent, boot, sequence, size, group) in any::<(u64, u64, u64, u64, u32)>(), cluster in text(),
        region in region(), signed_at in stamp(), signer in octets(), signature in octets(),
    ) -> VoteSignature {
        let (group, agent, boot) = (holdfast_types::GroupId(group), AgentId(agent), BootId(boot));
        VoteSignature { cluster, group, agent, region, boot, sequence, size, signed_at, signer, signature }
    }
}

pub(super) fn cast_ballot() -> impl Strategy<Value = Box<CastBallot>> {
    (ballot(), vec(octets(), 0..3))
        .prop_map(|(ballot, certificates)| Box::new(CastBallot { ballot, certificates }))
}

pub(super) fn signed_votes() -> impl Strategy<Value = SignedVotes> {
    let vote = (ballot(), any::<u64>(), octets()).prop_map(|(ballot, place, path)| {
        Arc::new(SignedVote { ballot: Arc::new(ballot), place, path })
    });
    (any::<u32>(), vec(vote.boxed(), 0..3))
        .prop_map(|(needed, votes)| SignedVotes { needed, votes })
}

pub(super) fn certified() -> impl Strategy<Value = Event> {
    (any::<u64>(), vec(octets(), 0..3)).prop_map(|(agent, certificates)| Event::ObserverCertified {
        agent: AgentId(agent),
        certificates,
    })
}
