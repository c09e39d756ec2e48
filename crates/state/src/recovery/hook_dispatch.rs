//! Opens, repeats and ends [calls of hooks](crate::recovery::hook_call).
//!
//! A claim lasts as long as its attempt may, so two agents never run one command at once. It is
//! released sooner where an overlap is harmless, or cannot be avoided:
//!
//! | call | released when |
//! |---|---|
//! | over the network | another agent leads; a request that was sent cannot be called back |
//! | a command that only reads, or has `overlap` | its agent is silent |
//! | any | its agent is removed, or says that it makes no attempt |
//!
//! A guard's claim, and an agent's on a switchover command, lasts only one writer lease at a time.
//! Its holder kills the program before an unrenewed claim ends, so attempts do not overlap.

use alloc::collections::BTreeSet;
use alloc::format;
use alloc::string::{String, ToString};
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::time::Duration;

use holdfast_ops::resource::{Hook, HookSide, HookType};
use holdfast_types::id::{AgentId, Epoch, ResourceName};
use holdfast_types::logic_version::GUARD_HOOKS;
use holdfast_types::time::spelled;

use crate::State;
use crate::log::command::Command;
use crate::log::event::Event;
use crate::pipeline::ApplyContext;
use crate::recovery::hook_call::{
    Call, CallId, CallOwner, CallPhase, CallResult, CallStatus, EndedCall, HookCalls, NewCall,
    only_reads,
};

/// Time that an agent has for its report, after the time for the attempt.
pub(super) const REPORT_WITHIN: Duration = Duration::from_secs(2);
/// Shortest time for which a call waits for a claim.
const SHORTEST_WAIT: Duration = Duration::from_secs(10);
/// Shortest time for which a renewable claim lasts.
const MIN_CLAIM_LEASE: Duration = Duration::from_secs(5);
/// Pause after the first failure, which doubles with each, and the longest pause.
const RESTS: (Duration, Duration) = (Duration::from_millis(500), Duration::from_secs(30));
/// Most claims of a call, with those that were released.
pub(super) const MAX_CLAIMS: u32 = 30;

impl ApplyContext<'_> {
    /// Takes the calls of an owner that ended in this entry.
    pub(crate) fn take_calls(&mut self, mine: impl Fn(&CallOwner) -> bool) -> Vec<EndedCall> {
        self.calls.extract_if(.., |call| mine(&call.owner)).collect()
    }
}

impl State {
    /// Opens a call, which ends in a later entry. Errors: why there is none.
    pub(crate) fn open_call(
        &mut self,
        work: &mut ApplyContext<'_>,
        new: NewCall,
    ) -> Result<CallId, String> {
        let Some(hook) = Hook::named(&self.data.resources, &new.hook) else {
            return Err(format!("there is no hook {}; declare it", new.hook));
        };
        if self.data.calls.open.len() >= HookCalls::MOST_OPEN {
            let most = HookCalls::MOST_OPEN;
            return Err(format!("{most} calls of hooks are open; wait until some have ended"));
        }
        let mut parameters = hook.parameters.clone();
        parameters.extend(new.parameters);
        let (shortest, longest) = Hook::TIMEOUTS;
        let mut call = Call {
            id: CallId(self.data.calls.last.0.saturating_add(1)),
            owner: new.owner,
            hook: new.hook,
            action: new.action,
            service: new.service,
            from: new.from,
            to: new.to,
            epoch: new.epoch.unwrap_or(Epoch(self.entry_number())),
            parameters,
            timeout: new.timeout.unwrap_or(hook.timeout()).clamp(shortest, longest),
            attempts: new.attempts.unwrap_or(hook.attempts()).clamp(1, Hook::MOST_ATTEMPTS),
            opened_at: self.data.at,
            phase: CallPhase::Waiting,
            due: self.data.at,
            claims: 0,
            failures: 0,
            guard: None,
            lease: None,
            deadline: None,
        };
        self.route_call(&mut call, hook.r#type);
        if !only_reads(&call.action) {
            let event = Event::CallOpened {
                key: call.idempotency_key(),
                hook: call.hook.clone(),
                action: call.action.clone(),
                owner: call.owner.to_string(),
                epoch: call.epoch,
            };
            work.emit_as_group(call.service.as_ref(), event);
        }
        let id = call.id;
        self.offer_call(call);
        Ok(id)
    }

    /// Chooses the guard of a new call, and the length of its claims.
    fn route_call(&self, call: &mut Call, hook: HookType) {
        if self.data.logic_version < GUARD_HOOKS {
            for side in [&mut call.from, &mut call.to] {
                side.ports.clear();
                side.endpoints.clear();
            }
            return;
        }
        let service = call.service.as_ref().and_then(|id| self.data.services.get(id));
        let Some(rules) = service.and_then(|it| it.spec.failover.exclusive.as_ref()) else {
            return;
        };
        if hook == HookType::Guard {
            call.guard = call.target_endpoint().cloned();
        }
        let is_switchover = hook == HookType::Command && matches!(call.owner, CallOwner::Writer(_));
        if is_switchover || call.guard.is_some() {
            call.lease = Some(rules.lease.max(MIN_CLAIM_LEASE));
        }
    }

    /// Ends a call without a result for its owner; its agent stops the attempt.
    pub(crate) fn cancel_call(&mut self, work: &mut ApplyContext<'_>, id: CallId) {
        if let Some(call) = self.data.calls.open.get(&id).cloned() {
            self.delay_fences(&call);
            self.end_call(work, &call, CallResult::new(CallStatus::Cancelled, ""));
        }
        work.calls.retain(|call| call.id != id);
    }

    /// Releases lost claims, and goes on with the calls that are due.
    ///
    /// It follows the command, so a result that comes with the deadline still counts.
    pub(crate) fn settle_calls(&mut self, work: &mut ApplyContext<'_>) {
        if self.data.calls.open.is_empty() && work.calls.is_empty() {
            return;
        }
        self.release_lost_calls(work);
        let due = self.index.call_dues.iter().take_while(|(due, _)| *due <= self.data.at);
        let due: Vec<_> = due.filter_map(|(_, id)| self.data.calls.open.get(id).cloned()).collect();
        let busy = if due.is_empty() { BTreeSet::new() } else { self.busy_hooks() };
        for call in due.into_iter().map(Arc::unwrap_or_clone) {
            match call.phase {
                CallPhase::AtGuard => {
                    let result =
                        CallResult::new(CallStatus::Failed, "its guard stopped responding");
                    self.end_attempt(work, call, result);
                }
                CallPhase::Claimed(_) if call.deadline.is_some_and(|end| end > call.due) => {
                    self.release_call(work, call);
                }
                CallPhase::Claimed(_) => {
                    let why =
                        format!("its agent reported nothing within {}", spelled(call.timeout));
                    self.end_attempt(work, call, CallResult::new(CallStatus::TimedOut, &why));
                }
                CallPhase::Waiting if call.guard.is_some() || !busy.contains(&call.hook) => {
                    let result = CallResult::new(CallStatus::Unclaimed, &self.why_unclaimed(&call));
                    self.end_call(work, &call, result);
                }
                CallPhase::Waiting | CallPhase::Resting => self.offer_call(call),
            }
        }
        for test in work.take_calls(|owner| *owner == CallOwner::Test) {
            self.remember_test(test);
        }
    }

    /// Returns the hooks with an attempt in time, behind which other calls may stand in line.
    fn busy_hooks(&self) -> BTreeSet<ResourceName> {
        let is_running = |call: &&Arc<Call>| call.claimed_by().is_some() && call.due > self.data.at;
        self.data.calls.open.values().filter(is_running).map(|call| call.hook.clone()).collect()
    }

    fn release_lost_calls(&mut self, work: &mut ApplyContext<'_>) {
        let is_new_term = match work.entry.command {
            Command::BeginTerm { .. } => true,
            Command::SilenceObserver { .. }
            | Command::RemoveAgent { .. }
            | Command::RecoverGroup { .. } => false,
            _ => return,
        };
        let open = self.data.calls.open.clone();
        for call in open.values() {
            match call.phase {
                CallPhase::Claimed(agent) if self.is_claim_lost(call, agent) => {
                    self.release_call(work, Call::clone(call));
                }
                // Nobody could report without a leader.
                CallPhase::Claimed(_) | CallPhase::AtGuard if is_new_term => {
                    let due = call.due.max(self.data.at + REPORT_WITHIN);
                    self.put_call(Call { due, ..Call::clone(call) });
                }
                // Nobody could claim it without a leader.
                CallPhase::Waiting if is_new_term => self.offer_call(Call::clone(call)),
                _ => {}
            }
        }
    }

    /// Returns `true` if another agent may take a call from this one before its time is over.
    fn is_claim_lost(&self, call: &Call, agent: AgentId) -> bool {
        let Some(hook) = Hook::named(&self.data.resources, &call.hook) else { return false };
        if hook.r#type != HookType::Command {
            return self.data.term.is_none_or(|(_, leader)| leader != agent);
        }
        let may_overlap = hook.overlap || only_reads(&call.action);
        self.data.agents.get(&agent).is_none_or(|state| may_overlap && state.fell_silent())
    }

    /// Takes a claim back, which costs the call no attempt.
    pub(super) fn release_call(&mut self, work: &mut ApplyContext<'_>, call: Call) {
        if call.claims < MAX_CLAIMS {
            return self.offer_call(call);
        }
        let why = format!("agents claimed it {MAX_CLAIMS} times, and lost it again");
        self.end_call(work, &call, CallResult::new(CallStatus::Failed, &why));
    }

    /// Lets agents claim a call.
    fn offer_call(&mut self, call: Call) {
        // A guard that is running reaches the cluster within a lease.
        let lease = call.lease.filter(|_| call.guard.is_some());
        let due = self.data.at + lease.unwrap_or(call.timeout.max(SHORTEST_WAIT));
        self.put_call(Call { phase: CallPhase::Waiting, due, ..call });
    }

    /// Ends the call with the result of an attempt, unless another attempt may succeed.
    pub(super) fn end_attempt(
        &mut self,
        work: &mut ApplyContext<'_>,
        call: Call,
        result: CallResult,
    ) {
        let failures = call.failures.saturating_add(1);
        let may_mend = matches!(result.status, CallStatus::Failed | CallStatus::TimedOut);
        if !may_mend || failures >= call.attempts {
            return self.end_call(work, &call, result);
        }
        let rest = RESTS.0.saturating_mul(2_u32.saturating_pow(call.failures)).min(RESTS.1);
        let due = self.data.at + rest;
        self.put_call(Call { phase: CallPhase::Resting, due, failures, ..call });
    }

    fn end_call(&mut self, work: &mut ApplyContext<'_>, call: &Call, result: CallResult) {
        self.remove_call(call.id);
        let agent = call.claimed_by();
        if !only_reads(&call.action) {
            let state = agent.and_then(|agent| self.data.agents.get(&agent));
            let guard = call.guard.as_ref().filter(|_| call.is_claimed());
            let guard = guard.map(|endpoint| format!("guard:{endpoint}"));
            let event = Event::CallEnded {
                key: call.idempotency_key(),
                hook: call.hook.clone(),
                action: call.action.clone(),
                agent: state
                    .map(|state| state.agent.name.to_string())
                    .or(guard)
                    .unwrap_or_default(),
                attempts: call.claims,
                result: result.clone(),
            };
            work.emit_as_group(call.service.as_ref(), event);
        }
        work.calls.push(EndedCall {
            id: call.id,
            owner: call.owner.clone(),
            hook: call.hook.clone(),
            action: call.action.clone(),
            service: call.service.clone(),
            epoch: call.epoch,
            opened_at: call.opened_at,
            attempts: call.claims,
            agent,
            result,
        });
    }

    /// Says why nobody claimed a call, and what to do.
    fn why_unclaimed(&self, call: &Call) -> String {
        let Some(hook) = Hook::named(&self.data.resources, &call.hook) else {
            return format!("hook {} was deleted", call.hook);
        };
        if let Some(endpoint) = &call.guard {
            return format!("the guard of {endpoint} did not run it; start that guard with --hook");
        }
        if hook.r#type == HookType::Guard {
            return "it runs on a guard; call it for a pool of an exclusive service".into();
        }
        let Some(command) = &hook.command else {
            return "the leader did not claim the call; look at its log".into();
        };
        let side = hook.side.map(|side| if side == HookSide::To { &call.to } else { &call.from });
        let agents = self.data.agents.values().map(|state| &state.agent);
        let allowed = agents.filter(|agent| call.may_run_at(hook, &agent.name, &agent.region));
        let allowed: Vec<&str> = allowed.map(|agent| agent.name.as_str()).collect();
        if !allowed.is_empty() {
            let names = allowed.join(", ");
            format!("no agent ran it; add [hooks.commands.{command}] to a running one of {names}")
        } else if side.is_some_and(|side| side.region.is_none()) {
            "the hook has a side, and the call names no region there; give the pool a region".into()
        } else {
            "regions, agents and side of the hook leave no agent; change them".into()
        }
    }
}

#[cfg(test)]
mod tests;
