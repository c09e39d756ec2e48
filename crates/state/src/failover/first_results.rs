//! Waits for the first result of an observer that is reachable, but has none on a check yet.
//!
//! An observer has no result after its restart, on a new or changed check, and on a service that was
//! restored or transferred. Its region abstains until it has probed. If the regions disagree, the
//! others would decide alone, and a tie would keep their verdict afterwards. So a verdict or a higher
//! failure ratio waits for an observer whose first result could prevent it.
//!
//! A restarted observer is not heard until its digest is complete, so a grace period covers that
//! time. The wait of a check is limited, so that an observer in a crash loop cannot block a failover.

use core::time::Duration;

use holdfast_failover::observation::ObserverState;
use holdfast_failover::quorum::Verdict;
use holdfast_types::id::AgentId;
use holdfast_types::logic_version::FIRST_RESULTS;
use holdfast_types::spec::Service;
use holdfast_types::time::Timestamp;

use super::observers::Observers;
use crate::{AgentState, CheckState, EndpointState, ServiceState};

/// Time in which a restarted observer is expected to complete its digest, and longest wait.
const GRACE: Duration = Duration::from_secs(30);

impl AgentState {
    pub(super) fn start_grace(&mut self, now: Timestamp) {
        self.grace_until = Some(now + GRACE);
    }
}

impl ServiceState {
    /// Returns `true` if a check waits for the first result of an observer.
    pub(super) fn awaits_results(&self) -> bool {
        let mut checks = self.endpoints.values().flat_map(|endpoint| endpoint.checks.values());
        checks.any(|check| check.wait_ends.is_some())
    }
}

impl EndpointState {
    /// Returns `true` if the endpoint is down, or was down until its checks changed.
    pub(super) fn was_last_down(&self) -> bool {
        self.verdict == Verdict::Down || self.checks.values().any(|check| check.was_down)
    }
}

impl CheckState {
    /// Updates the verdict and the failure ratio, unless they must wait. Returns when to try again.
    pub(super) fn update(
        &mut self,
        spec: &Service,
        observers: Observers<'_>,
        result: Option<Verdict>,
        is_fresh: bool,
        now: Timestamp,
    ) -> Option<Timestamp> {
        if !is_fresh && result.is_none() {
            // An undisputed change keeps its deadline, or every restart would renew the wait.
            self.wait_ends = self.wait_ends.filter(|_| !self.has_support());
            return None;
        }
        let verdict = result.unwrap_or(self.verdict);
        let failure_percent =
            if is_fresh { observers.failure_percent(spec, self) } else { self.failure_percent };
        let wait_ends = self.wait_ends.take().unwrap_or(now + GRACE);
        let missing = MissingResults { spec, observers, check: self, now };
        let may_wait = observers.logic_version >= FIRST_RESULTS && now < wait_ends;
        let verdict_waits = may_wait && missing.could_prevent_verdict(verdict);
        let ratio_waits = may_wait && missing.could_prevent_ratio(failure_percent);
        let retry_at =
            if verdict_waits || ratio_waits { missing.earliest_deadline() } else { None };
        if !verdict_waits {
            self.verdict = verdict;
            self.was_down &= verdict == Verdict::Unknown;
        }
        if !ratio_waits {
            self.failure_percent = failure_percent;
        }
        let retry_at = retry_at?;
        self.wait_ends = Some(wait_ends);
        Some(retry_at.min(wait_ends))
    }

    /// Returns `true` if an observer's result supports the last verdict and failure ratio.
    fn has_support(&self) -> bool {
        let is_down = self.verdict == Verdict::Down || self.was_down;
        self.opinions.values().any(|opinion| match opinion.state {
            ObserverState::Down => is_down,
            ObserverState::Up => !is_down && opinion.failure_percent <= self.failure_percent,
            ObserverState::Unknown => false,
        })
    }
}

/// The results that reachable observers still owe on one check.
struct MissingResults<'a> {
    spec: &'a Service,
    observers: Observers<'a>,
    check: &'a CheckState,
    now: Timestamp,
}

impl MissingResults<'_> {
    /// Returns the time until which an observer's result is expected; `None` if it is not missing.
    fn deadline(&self, id: &AgentId) -> Option<Timestamp> {
        let state = self.observers.agents.get(id)?;
        let deadline = if state.agent.heard.is_some() {
            self.now + GRACE
        } else {
            state.grace_until.filter(|until| *until > self.now)?
        };
        let has_result = self
            .observers
            .counted_opinion(self.check, id)
            .is_some_and(|it| it.state != ObserverState::Unknown || it.abstention.is_some());
        (!has_result).then_some(deadline)
    }

    fn earliest_deadline(&self) -> Option<Timestamp> {
        self.observers.agents.keys().filter_map(|id| self.deadline(id)).min()
    }

    fn could_prevent_verdict(&self, verdict: Verdict) -> bool {
        let dissent = match (self.check.verdict, verdict) {
            (Verdict::Up | Verdict::Unknown, Verdict::Down) => ObserverState::Up,
            (Verdict::Down, Verdict::Up) => ObserverState::Down,
            (Verdict::Unknown, Verdict::Up) if self.check.was_down => ObserverState::Down,
            // Any other first verdict of up does not wait, because a tie would leave it unknown.
            _ => return false,
        };
        let vote = |id: &AgentId| match self.deadline(id) {
            Some(_) => Some(dissent),
            None => self.observers.counted_opinion(self.check, id).map(|it| it.state),
        };
        self.earliest_deadline().is_some()
            && self.observers.tally_by(&self.spec.quorum, &vote).result != Some(verdict)
    }

    fn could_prevent_ratio(&self, percent: u8) -> bool {
        let is_missing = |id: &AgentId| self.deadline(id).is_some();
        percent > self.check.failure_percent
            && self.earliest_deadline().is_some()
            && !self.observers.agree_on_ratio(self.spec, self.check, percent, is_missing)
    }
}
