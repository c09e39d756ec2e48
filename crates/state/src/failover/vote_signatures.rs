//! Stores the signatures of down votes and attaches them to the verdict's audit record.
//!
//! An observer's certificates enter the audit chain with its first vote signed under them, before
//! every verdict that needs them. [`holdfast_failover::vote_signature`] has the design.

#[cfg(test)]
mod tests;

use alloc::sync::Arc;
use alloc::vec::Vec;

use holdfast_failover::observation::Report;
use holdfast_failover::quorum::Evidence;
use holdfast_failover::vote_signature::{SignedVote, SignedVotes};
use holdfast_types::id::{AgentId, RegionName};
use holdfast_types::logic_version::SIGNED_VOTES;

use crate::log::event::Event;
use crate::pipeline::ApplyContext;
use crate::{CheckState, State};

impl State {
    /// Returns one vote for each opinion of down in a report; none without a ballot that fits.
    pub(super) fn take_ballot(
        &mut self,
        work: &mut ApplyContext<'_>,
        report: &Report,
    ) -> Vec<Arc<SignedVote>> {
        let (group, is_known) = (self.data.group, self.data.logic_version >= SIGNED_VOTES);
        let cast = report.ballot.as_deref().filter(|cast| is_known && cast.fits(report, group));
        let Some(cast) = cast else { return Vec::new() };
        let Some(state) = self.data.unindexed().agents.get_mut(&report.agent) else {
            return Vec::new();
        };
        if state.signer.as_ref() != Some(&cast.ballot.signer) {
            state.signer = Some(cast.ballot.signer.clone());
            let (agent, certificates) = (report.agent, cast.certificates.clone());
            work.emit_as_group(None, Event::ObserverCertified { agent, certificates });
        }
        cast.votes(report)
    }
}

/// Returns the signature of an observer's opinion on a check.
///
/// A vote that was signed in another region than its observer has now is left out.
pub(crate) fn signature_of<'a>(
    check: &'a CheckState,
    agent: AgentId,
    region: &RegionName,
) -> Option<&'a Arc<SignedVote>> {
    check.opinions.get(&agent)?.vote.as_ref().filter(|vote| vote.ballot.region == *region)
}

/// Returns the signatures for the record of a verdict of down; `None` if no vote is signed.
pub(super) fn signed_votes(
    check: &CheckState,
    evidence: &[Evidence],
    needed: impl FnOnce() -> u32,
) -> Option<SignedVotes> {
    let signed = evidence.iter().filter_map(|one| signature_of(check, one.agent, &one.region));
    let votes: Vec<Arc<SignedVote>> = signed.cloned().collect();
    (!votes.is_empty()).then(|| SignedVotes { needed: needed(), votes })
}
