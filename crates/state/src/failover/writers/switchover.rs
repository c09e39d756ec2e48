//! The first half of a switchover: from the request to the grant of the lease.

use alloc::format;
use alloc::string::String;
use alloc::sync::Arc;
use core::time::Duration;

use holdfast_failover::decision::Served;
use holdfast_failover::quorum::Verdict;
use holdfast_failover::writer::{
    Switchover, SwitchoverOrigin as Origin, SwitchoverPhase as Phase, Writer, WriterAction,
    WriterState,
};
use holdfast_types::id::{EndpointName, RunId, ServiceId};
use holdfast_types::logic_version::DURABLE_WRITERS;

use super::request::Request;
use super::{Promoter, WriterReconciler};
use crate::State;
use crate::pipeline::ApplyContext;
use crate::recovery::run::PlanRun;

/// Time for which a healthy writer is left alone after a switchover has interrupted it in vain.
const AVOIDED_FOR: Duration = Duration::from_secs(300);

impl State {
    /// Records that an endpoint has got the lease.
    pub(crate) fn note_grant(
        &mut self,
        work: &mut ApplyContext<'_>,
        id: &ServiceId,
        holder: &Served,
    ) {
        let is_known = self.with_writer(work, id, |pass| pass.take_grant(holder)).is_some();
        if !is_known && self.data.logic_version >= DURABLE_WRITERS {
            let writer = Arc::new(Writer::new(holder.clone()));
            self.change_service(id, |service, _| service.writer = Some(writer));
        }
    }
}

impl WriterReconciler<'_, '_> {
    /// Takes a request and the hook's last result, and advances the switchover.
    pub(super) fn switch_over(&mut self, request: Option<&Request>) {
        self.drop_outdated(request);
        if let Some(request) = request.filter(|it| it.to != self.writer.endpoint.endpoint)
            && self.writer.switchover.is_none()
        {
            self.accept(request);
        }
        self.take_result();
        self.revert_if_failed();
        let Some(Switchover { to, phase, .. }) = self.writer.switchover.clone() else { return };
        match phase {
            Phase::Check | Phase::Demote if !self.has_hook() => self.enter(Phase::Fence),
            Phase::Check => self.check(&to),
            Phase::Demote => {
                self.writer.state = WriterState::Demoted;
                self.call(WriterAction::Demote, &to);
            }
            Phase::Fence => {}
        }
        if *self.writer.selected() == to {
            self.cancel_if(|action| matches!(action, WriterAction::Promote | WriterAction::Verify));
        }
    }

    /// Ends a switchover whose cause has passed, or whose target has failed before its grant.
    fn drop_outdated(&mut self, request: Option<&Request>) {
        let Some(Switchover { to, phase, origin, .. }) = &self.writer.switchover else { return };
        let writer = &self.writer.endpoint.endpoint;
        let is_outdated = match (phase, &self.promoter) {
            (Phase::Check, _) => {
                *origin != Origin::Command && request.is_none_or(|it| it.to != *to)
            }
            (Phase::Demote, _) => false,
            (Phase::Fence, _) if *origin == Origin::Force => {
                self.writer.unknown && request.is_some_and(|it| it.is_pinned)
            }
            (Phase::Fence, Promoter::None) => request.is_some(),
            (Phase::Fence, Promoter::Plan { .. }) => {
                request.is_some_and(|it| it.is_of_plan || it.to == *writer)
            }
            // A return to the previous writer is completed, although that one may be drained.
            (Phase::Fence, Promoter::Hook(_)) => {
                self.is(to, Verdict::Down) && (request.is_some() || self.is(writer, Verdict::Up))
            }
        };
        if !is_outdated {
            return;
        }
        self.writer.refusal =
            if self.is(to, Verdict::Down) { format!("{to} is down") } else { String::new() };
        self.writer.switchover = None;
        self.cancel_if(|action| action == WriterAction::Lag);
    }

    fn accept(&mut self, request: &Request) {
        let (phase, origin) = match self.promoter {
            // An operator's release is still needed before this endpoint gets the lease.
            _ if self.writer.unknown && request.is_pinned => (Phase::Fence, Origin::Force),
            Promoter::None if self.writer.needs_promotion => {
                return self.refuse(format!("no plan or hook would promote {}", request.to));
            }
            Promoter::None => (Phase::Fence, request.origin),
            Promoter::Plan { .. } if request.is_of_plan => (Phase::Fence, request.origin),
            Promoter::Hook(_) if !self.writer.unknown => (Phase::Check, request.origin),
            Promoter::Plan { .. } | Promoter::Hook(_) => return,
        };
        if self
            .writer
            .standbys
            .get(&request.to)
            .is_none_or(|it| it.avoided_until <= self.at && it.retry.is_none())
        {
            self.writer.refusal.clear();
        }
        self.begin(&request.to, phase, origin);
    }

    pub(super) fn begin(&mut self, to: &EndpointName, phase: Phase, origin: Origin) {
        self.writer.switchover = Some(Switchover { to: to.clone(), phase, origin, demoted: false });
    }

    pub(super) fn enter(&mut self, phase: Phase) {
        self.writer.switchover.iter_mut().for_each(|switchover| switchover.phase = phase);
    }

    /// Checks the preconditions that the state knows, and then asks the hook for the lag.
    fn check(&mut self, to: &EndpointName) {
        let is_urgent = self.is_writer_down();
        let is_silent = self.writer.diagnosis.is_some_and(|it| !it.symptom.has_explicit_cause());
        let is_marked = self.writer.call.iter().any(|call| call.marked.contains(to));
        if is_urgent && is_silent && is_marked && self.is(to, Verdict::Up) {
            self.cancel_unclaimed_detach_call();
        }
        let standby = self.writer.standbys.get(to).cloned().unwrap_or_default();
        if !self.can_take_over(to) {
            return self.refuse(format!("{to} is not up"));
        }
        if !is_urgent
            && (self.waits_until(standby.avoided_until)
                || self.writer.state == WriterState::Demoted)
        {
            return;
        }
        if standby.behind {
            let is_stuck = standby.retry.is_some_and(|it| it.action == WriterAction::Rejoin)
                || self.writer.retry.is_some()
                || self.service.spec.failover.mode == holdfast_types::spec::Mode::Observe
                || self.state.paused_until(self.id()).is_some();
            if is_urgent || is_stuck {
                self.refuse(format!("{to} has not rejoined, and may lack acknowledged commits"));
            }
            return;
        }
        if standby.retry.is_none() {
            self.cancel_if(|action| {
                is_urgent && matches!(action, WriterAction::Rejoin | WriterAction::Verify)
            });
        }
        self.call(WriterAction::Lag, to);
    }

    /// Goes on after the lag has passed its check.
    pub(super) fn pass_check(&mut self, to: &EndpointName) {
        let is_open = |it: &Switchover| it.to == *to && it.phase == Phase::Check;
        if self.writer.switchover.as_ref().is_some_and(is_open)
            && !self.writer.is_behind(to)
            && self.can_take_over(to)
        {
            let is_ungraceful = self
                .placing_run()
                .into_iter()
                .chain(self.evacuating_runs())
                .any(|run| run.is_open() && run.ungraceful);
            self.writer.refusal.clear();
            self.record_failover();
            self.enter(if is_ungraceful || self.is_unconfirmed() || self.is_writer_down() {
                Phase::Fence
            } else {
                Phase::Demote
            });
        }
    }

    /// Records why the switchover does not go on. A command is not tried again.
    pub(super) fn refuse(&mut self, problem: String) {
        self.writer.refusal = problem;
        self.writer
            .switchover
            .take_if(|it| it.origin == Origin::Command && it.phase == Phase::Check);
    }

    /// Ends a switchover that has interrupted the writer.
    pub(super) fn abandon(&mut self, to: &EndpointName, problem: String) {
        self.writer.standbys.entry(to.clone()).or_default().avoided_until = self.at + AVOIDED_FOR;
        (self.writer.switchover, self.writer.refusal) = (None, problem);
    }

    /// Returns to the previous writer if the new one has failed before it could write.
    fn revert_if_failed(&mut self) {
        let Writer { previous: Some(previous), revertible: true, endpoint, retry, .. } =
            &self.writer
        else {
            return;
        };
        let (previous, failed) = (previous.clone(), endpoint.endpoint.clone());
        let problem = retry.as_ref().map(|retry| retry.problem.clone());
        let problem =
            problem.or_else(|| self.is_writer_down().then(|| format!("{failed} is down")));
        let is_possible =
            self.has_hook() && *self.writer.selected() == failed && self.is(&previous, Verdict::Up);
        if let Some(problem) = problem.filter(|_| is_possible) {
            self.cancel_if(|_| true);
            self.abandon(&failed, problem);
            self.begin(&previous, Phase::Fence, Origin::Command);
        }
    }

    /// Returns the runs of evacuations and returns that move the service.
    fn evacuating_runs(&self) -> impl Iterator<Item = &PlanRun> {
        let data = &self.state.data;
        let runs =
            data.evacuations.values().filter_map(|evacuation| data.runs.get(&evacuation.run));
        runs.map(Arc::as_ref).filter(|run| run.targets.contains_key(self.id()))
    }

    /// Returns the run that has placed the service.
    pub(super) fn placing_run(&self) -> Option<&PlanRun> {
        let placed = self.service.guidance.placement.as_ref()?;
        self.state.data.runs.get(&RunId(placed.run)).map(|run| &**run)
    }

    /// Returns `true` if the writer was neither promoted nor verified, so it may be a standby.
    pub(super) fn is_unconfirmed(&self) -> bool {
        self.writer.state == WriterState::Unverified && self.writer.previous.is_none()
    }

    fn take_grant(&mut self, holder: &Served) {
        if holder.endpoint != self.writer.endpoint.endpoint {
            self.close_former_writer_diagnosis();
        }
        let before = core::mem::replace(&mut self.writer.endpoint, holder.clone()).endpoint;
        let was_stopped = core::mem::take(&mut self.writer.stopped) || self.is_guarded();
        let was_unconfirmed = self.is_unconfirmed();
        self.cancel_if(|_| true);
        self.writer.standbys.remove(&holder.endpoint);
        if before == holder.endpoint {
            self.writer.state = match self.writer.state {
                WriterState::Writable | WriterState::Unverified
                    if was_stopped && !was_unconfirmed =>
                {
                    WriterState::Demoted
                }
                WriterState::Writable => {
                    // Unlike a first writer, it may be promoted if its verification fails.
                    self.writer.previous = Some(before);
                    WriterState::Unverified
                }
                state => state,
            };
            return;
        }
        let is_forced = self.writer.switchover.take().is_some_and(|it| it.origin == Origin::Force);
        let is_return =
            self.writer.revertible && self.writer.previous.as_ref() == Some(&holder.endpoint);
        self.writer.state = match self.promoter {
            Promoter::Plan { .. } if is_forced || is_return => WriterState::Demoted,
            Promoter::Plan { .. } if self.is_promoted_by_run() => WriterState::Writable,
            Promoter::Plan { .. } => WriterState::AwaitsPlan,
            Promoter::Hook(_) => WriterState::Demoted,
            Promoter::None if self.writer.needs_promotion => WriterState::AwaitsPlan,
            Promoter::None => WriterState::Writable,
        };
        let has_hook = self.has_hook();
        let writer = &mut self.writer;
        if has_hook {
            writer.standbys.entry(before.clone()).or_default().behind = is_forced;
        }
        // An endpoint that was never promoted is nothing to return to.
        writer.revertible = !is_forced && !was_unconfirmed && writer.previous.is_none();
        (writer.previous, writer.retry, writer.published) = (Some(before), None, !has_hook);
    }
}
