//! Keeps a restart of an observer from changing a verdict.
//!
//! A restart voids the observer's opinions, and its region abstains until it has probed again. If
//! the regions disagreed, the others would then decide alone, and a tie would keep their verdict
//! afterwards. So a verdict waits for a restarted observer whose first result could keep it.

use core::time::Duration;

use holdfast_failover::observation::ObserverState;
use holdfast_failover::quorum::Verdict;
use holdfast_types::id::AgentId;
use holdfast_types::spec::Service;
use holdfast_types::time::Timestamp;

use super::observers::Observers;
use super::sweeps::SweepScope;
use crate::pipeline::ApplyContext;
use crate::{AgentState, CheckState, State};

/// Longest time for which a verdict waits.
const GRACE: Duration = Duration::from_secs(30);

impl AgentState {
    /// Starts the grace period, unless one is running, so that a crash loop cannot extend it.
    pub(super) fn start_grace(&mut self, now: Timestamp) {
        self.grace_until = self.running_grace(now).or(Some(now + GRACE));
    }

    fn running_grace(&self, now: Timestamp) -> Option<Timestamp> {
        self.grace_until.filter(|until| *until > now)
    }
}

impl State {
    /// Ends the grace period of an observer that will send no results, and releases its verdicts.
    pub(super) fn end_grace(&mut self, work: &mut ApplyContext<'_>, agent: AgentId) {
        let now = self.data.at;
        let state = self.data.unindexed().agents.get_mut(&agent);
        if state.and_then(|it| it.grace_until.take()).is_some_and(|until| until > now) {
            self.sweep(work, SweepScope::All);
        }
    }
}

impl Observers<'_> {
    /// Returns until when a check keeps its verdict, although its tally gives a new one.
    pub(super) fn verdict_held_until(
        self,
        spec: &Service,
        check: &CheckState,
        new_verdict: Verdict,
        now: Timestamp,
    ) -> Option<Timestamp> {
        let awaited_until = |id: &AgentId| {
            let until = self.agents.get(id)?.running_grace(now)?;
            let has_result = self
                .counted_opinion(check, id)
                .is_some_and(|it| it.state != ObserverState::Unknown || it.abstention.is_some());
            (!has_result).then_some(until)
        };
        let until = self.agents.keys().filter_map(awaited_until).min()?;
        let if_unchanged = self.tally_by(&spec.quorum, &|id| match awaited_until(id) {
            Some(_) => Some(check.verdict.into()),
            None => self.counted_opinion(check, id).map(|it| it.state),
        });
        (if_unchanged.result != Some(new_verdict)).then_some(until)
    }
}
