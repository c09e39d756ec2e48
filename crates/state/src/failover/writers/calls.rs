//! Calls the switchover hook, one action at a time, and takes its results.

use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use core::time::Duration;

use holdfast_failover::diagnosis::TEST_PERIOD;
use holdfast_failover::writer::{
    SwitchoverPhase, WriterAction as Action, WriterCall, WriterRetry, WriterState,
};
use holdfast_ops::resource::{Hook, HookType, Period};
use holdfast_types::id::{CallId, EndpointName};

use super::plans::delay_fence;
use super::{Promoter, WriterReconciler};
use crate::recovery::hook_call::{CallOwner, CallSide, CallStatus, EndedCall, NewCall};

/// Pause after the first failure of an action, which doubles with each further one.
const FIRST_PAUSE: Duration = Duration::from_millis(500);

/// Returns the longest pause between two attempts.
fn longest_pause(action: Action) -> Duration {
    Duration::from_secs(match action {
        Action::Lag => 2,
        Action::Demote | Action::Promote | Action::Verify | Action::TestCommit => 10,
        Action::Detach | Action::Rejoin => 30,
    })
}

/// Returns `true` if a call has certainly changed nothing.
fn had_no_effect(ended: &EndedCall) -> bool {
    ended.attempts == 0 || ended.attempts == 1 && ended.result.status == CallStatus::Refused
}

impl WriterReconciler<'_, '_> {
    /// Calls the hook, unless a call is open or the pause after a failure lasts.
    pub(super) fn call(&mut self, action: Action, other: &EndpointName) {
        let last = self.retry_of(action, other).as_ref().filter(|retry| retry.action == action);
        let next_at = last.map(|retry| retry.at);
        // A test commit gives way to the actions that clients wait for.
        let is_urgent = !matches!(action, Action::TestCommit | Action::Rejoin);
        let gives_way = |open| open == Action::TestCommit && is_urgent;
        let is_busy = self.writer.call.as_ref().is_some_and(|call| !gives_way(call.action));
        if is_busy || next_at.is_some_and(|at| self.waits_until(at)) {
            return;
        }
        self.cancel_if(gives_way);
        let id = match self.open(action, other) {
            Ok(id) => id,
            Err(problem) => return self.fail(action, other, problem),
        };
        let mut marked = Vec::new();
        for (name, standby) in &mut self.writer.standbys {
            let is_left = action == Action::Promote || action == Action::Detach && name == other;
            if is_left && !core::mem::replace(&mut standby.behind, true) {
                marked.push(name.clone());
            }
        }
        let revertible = self.writer.revertible;
        self.writer.revertible &= action != Action::Promote;
        self.writer.call =
            Some(WriterCall { id, action, other: other.clone(), marked, revertible });
    }

    fn open(&mut self, action: Action, other: &EndpointName) -> Result<CallId, String> {
        let (spec, owner) = (&self.service.spec, CallOwner::Writer(self.id().clone()));
        let call = match self.promoter.clone() {
            Promoter::Hook(rules) => NewCall::new(owner, rules.hook, action.label()),
            Promoter::Plan { hook, action, parameters, .. } => {
                NewCall { parameters, ..NewCall::new(owner, hook, &action) }
            }
            Promoter::None => return Err("the service has no switchover hook".into()),
        };
        let hook = Hook::named(&self.state.data.resources, &call.hook);
        if hook.is_some_and(|hook| hook.r#type == HookType::Prometheus) {
            return Err(format!("hook {} is a query, and has no effect", call.hook));
        }
        let side = |name| {
            spec.endpoint(name).map(|(pool, _)| CallSide::of(spec, &pool.name)).unwrap_or_default()
        };
        let (writer, other) = (side(&self.writer.endpoint.endpoint), side(other));
        let (from, to) = if matches!(action, Action::Lag | Action::Demote) {
            (writer, other)
        } else {
            (other, writer)
        };
        let timeout = (action == Action::TestCommit).then_some(TEST_PERIOD);
        let call = NewCall {
            service: Some(spec.id.clone()),
            from,
            to,
            timeout,
            attempts: Some(1),
            ..call
        };
        self.state.open_call(self.work, call)
    }

    /// Cancels the open call, if it has such an action.
    pub(super) fn cancel_if(&mut self, is_obsolete: impl Fn(Action) -> bool) {
        if let Some(call) = self.writer.call.take_if(|call| is_obsolete(call.action)) {
            if call.action == Action::Promote
                && let Some(promotion) = self.state.data.calls.open.get(&call.id)
            {
                delay_fence(&mut self.writer, promotion);
            }
            self.state.cancel_call(self.work, call.id);
        }
    }

    /// Takes the result of the open call, if that has ended.
    pub(super) fn take_result(&mut self) {
        let open = &self.state.data.calls.open;
        let Some(call) = self.writer.call.take_if(|call| !open.contains_key(&call.id)) else {
            return;
        };
        // A call that was cancelled has no result, and is repeated.
        let Some(ended) = self.work.calls.extract_if(.., |it| it.id == call.id).next() else {
            return;
        };
        let has_hung = ended.attempts > 0 && ended.result.status == CallStatus::TimedOut;
        if call.action == Action::TestCommit && has_hung {
            return self.record_test_commit(CallStatus::TimedOut);
        }
        let Some(problem) = self.problem_of(&call, &ended) else {
            return self.succeed(call.action, &call.other);
        };
        if call.action == Action::Lag && ended.result.status == CallStatus::Unclaimed {
            self.record_guard_result(&call.other, &ended);
        }
        if had_no_effect(&ended) {
            self.roll_back_call_preparation(&call);
        }
        self.fail(call.action, &call.other, problem);
    }

    /// Undoes the precautions for a call that has changed nothing.
    fn roll_back_call_preparation(&mut self, call: &WriterCall) {
        self.writer.revertible = call.revertible;
        for name in &call.marked {
            self.writer.standbys.entry(name.clone()).and_modify(|standby| standby.behind = false);
        }
    }

    /// Takes back a `detach` that nobody has claimed, as when the writer's guard has died with it.
    pub(super) fn cancel_unclaimed_detach_call(&mut self) {
        let open = &self.state.data.calls.open;
        let unclaimed = self.writer.call.take_if(|call| {
            call.action == Action::Detach && open.get(&call.id).is_some_and(|it| it.claims == 0)
        });
        if let Some(call) = unclaimed {
            self.state.cancel_call(self.work, call.id);
            self.roll_back_call_preparation(&call);
        }
    }

    fn problem_of(&self, call: &WriterCall, ended: &EndedCall) -> Option<String> {
        let EndedCall { hook, action, result, .. } = ended;
        if !result.succeeded() {
            return Some(format!("{action} of hook {hook} {result}"));
        }
        let limit =
            self.service.spec.max_switchover_lag().filter(|_| call.action == Action::Lag)?;
        let Some(lag) = result.value.map(|lag| lag.as_seconds()) else {
            return Some(format!("{action} of hook {hook} gave no number"));
        };
        (lag > limit).then(|| {
            format!("the lag of {} is {}, and may be {}", call.other, Period(lag), Period(limit))
        })
    }

    fn succeed(&mut self, action: Action, other: &EndpointName) {
        let has_hook = self.has_hook();
        match action {
            Action::Lag => {
                *self.retry_of(action, other) = None;
                self.pass_check(other);
            }
            Action::Demote => {
                self.writer.switchover.iter_mut().for_each(|it| it.demoted = true);
                self.enter(SwitchoverPhase::Fence);
            }
            Action::Promote if has_hook => {
                self.writer
                    .standbys
                    .values_mut()
                    .for_each(|standby| (standby.detached, standby.retry) = (true, None));
                (self.writer.state, self.writer.previous) =
                    (WriterState::Unverified, Some(other.clone()));
            }
            Action::Promote | Action::Verify => self.writer.state = WriterState::Writable,
            Action::Detach => self.record_detach(other, None),
            Action::TestCommit => self.record_test_commit(CallStatus::Succeeded),
            Action::Rejoin => {
                let standby = self.writer.standbys.entry(other.clone()).or_default();
                (standby.behind, standby.detached, standby.retry) = (false, false, None);
            }
        }
    }

    fn fail(&mut self, action: Action, other: &EndpointName, problem: String) {
        match action {
            Action::Demote if self.is_writer_down() => self.enter(SwitchoverPhase::Fence),
            Action::Demote => self.abandon(other, problem),
            Action::Lag => {
                self.refuse(problem.clone());
                self.postpone(action, other, problem);
            }
            Action::Verify if !self.is_unconfirmed() => {
                self.writer.state = WriterState::Demoted;
                self.postpone(Action::Promote, other, problem);
            }
            Action::Detach => self.record_detach(other, Some(problem)),
            Action::TestCommit => self.record_test_commit(CallStatus::Failed),
            Action::Promote | Action::Verify | Action::Rejoin => {
                self.postpone(action, other, problem)
            }
        }
    }

    pub(super) fn postpone(&mut self, action: Action, other: &EndpointName, problem: String) {
        let last = self.retry_of(action, other).take().filter(|retry| retry.action == action);
        let before = last.map_or(0, |retry| retry.attempts);
        let at = self.at
            + FIRST_PAUSE.saturating_mul(2_u32.saturating_pow(before)).min(longest_pause(action));
        *self.retry_of(action, other) =
            Some(WriterRetry { action, at, attempts: before.saturating_add(1), problem });
        self.waits_until(at);
    }

    fn retry_of(&mut self, action: Action, other: &EndpointName) -> &mut Option<WriterRetry> {
        match action {
            Action::Demote | Action::Promote | Action::Verify | Action::TestCommit => {
                &mut self.writer.retry
            }
            Action::Lag | Action::Detach | Action::Rejoin => {
                &mut self.writer.standbys.entry(other.clone()).or_default().retry
            }
        }
    }
}
