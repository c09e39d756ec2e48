//! Keeps a restart of an observer from changing a verdict.
//!
//! A restart voids the observer's opinions, and its region abstains until it has probed again. If
//! the regions disagreed, the others would then decide alone, and a tie would keep their verdict
//! afterwards. So a verdict waits for a restarted observer whose first result could keep it.
//!
//! Every restart begins a new grace period of the observer. The wait of a check has its own limit,
//! so that an observer in a crash loop cannot block a failover.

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

/// Time in which a restarted observer is expected to report, and longest wait of a verdict.
const GRACE: Duration = Duration::from_secs(30);

impl AgentState {
    pub(super) fn start_grace(&mut self, now: Timestamp) {
        self.grace_until = Some(now + GRACE);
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

impl CheckState {
    /// Takes the result of a tally, unless it must wait. Returns when to look at it again then.
    pub(super) fn update_verdict(
        &mut self,
        spec: &Service,
        observers: Observers<'_>,
        result: Option<Verdict>,
        now: Timestamp,
    ) -> Option<Timestamp> {
        let wait_ends = self.wait_ends.take().unwrap_or(now + GRACE);
        let new_verdict = result.filter(|it| *it != self.verdict)?;
        match observers.awaited_until(spec, self, new_verdict, now) {
            Some(until) if now < wait_ends => {
                self.wait_ends = Some(wait_ends);
                Some(until.min(wait_ends))
            }
            _ => {
                self.verdict = new_verdict;
                None
            }
        }
    }
}

impl Observers<'_> {
    /// Returns the earliest end of a grace period, if restarted observers could keep a verdict.
    fn awaited_until(
        self,
        spec: &Service,
        check: &CheckState,
        new_verdict: Verdict,
        now: Timestamp,
    ) -> Option<Timestamp> {
        let pending_until = |id: &AgentId| {
            let until = self.agents.get(id)?.running_grace(now)?;
            let has_result = self
                .counted_opinion(check, id)
                .is_some_and(|it| it.state != ObserverState::Unknown || it.abstention.is_some());
            (!has_result).then_some(until)
        };
        let until = self.agents.keys().filter_map(pending_until).min()?;
        let if_unchanged = self.tally_by(&spec.quorum, &|id| match pending_until(id) {
            Some(_) => Some(check.verdict.into()),
            None => self.counted_opinion(check, id).map(|it| it.state),
        });
        (if_unchanged.result != Some(new_verdict)).then_some(until)
    }
}
