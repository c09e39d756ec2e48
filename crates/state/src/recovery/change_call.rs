//! Agents and guards claim calls of hooks and report on them; people test a hook.

use alloc::format;
use alloc::string::ToString;

use holdfast_failover::writer::LAG;
use holdfast_ops::resource::{Hook, HookType};
use holdfast_types::id::{AgentId, EndpointName, PoolName, ServiceId};
use holdfast_types::time::Timestamp;
use holdfast_types::time::for_certain;

use crate::State;
use crate::log::command::{Command, Rejection, Reply};
use crate::pipeline::ApplyContext;
use crate::recovery::hook_call::{
    Call, CallChange, CallId, CallOwner, CallPhase, CallResult, CallSide, CallStatus, HookCalls,
    HookTest, NewCall, PING, QUERY, only_reads,
};
use crate::recovery::hook_dispatch::{MAX_CLAIMS, REPORT_WITHIN};
use crate::validate::not_found;

impl Call {
    /// Returns the commands by which an agent claims the call, and reports this result.
    pub fn answered(&self, agent: AgentId, result: CallResult) -> [Command; 2] {
        let claim = self.claims.saturating_add(1);
        let changes = [CallChange::Claim { claim }, CallChange::Report { claim, result }];
        changes.map(|change| Command::ChangeCall { agent, id: self.id, change })
    }
}

impl State {
    pub(crate) fn change_call(
        &mut self,
        work: &mut ApplyContext<'_>,
        agent: AgentId,
        id: CallId,
        change: &CallChange,
    ) -> Result<Reply, Rejection> {
        self.apply_hook_call_change(work, CallPhase::Claimed(agent), id, change)
    }

    /// `ChangeGuardCall`: like `ChangeCall`, for the guard of an endpoint.
    pub(crate) fn change_guard_call(
        &mut self,
        work: &mut ApplyContext<'_>,
        service: &ServiceId,
        endpoint: &EndpointName,
        id: CallId,
        change: &CallChange,
    ) -> Result<Reply, Rejection> {
        let call = self
            .data
            .calls
            .open
            .get(&id)
            .filter(|call| call.is_assigned_to_endpoint_guard(service, endpoint));
        let is_deleted = |call: &Call| {
            !call.is_claimed() && Hook::named(&self.data.resources, &call.hook).is_none()
        };
        if call.is_none_or(|call| is_deleted(call)) {
            return Err(Rejection::Superseded(format!("{endpoint} has no open call {id}")));
        }
        self.apply_hook_call_change(work, CallPhase::AtGuard, id, change)
    }

    /// Applies a change by the sender whose claims have this phase.
    fn apply_hook_call_change(
        &mut self,
        work: &mut ApplyContext<'_>,
        phase: CallPhase,
        id: CallId,
        change: &CallChange,
    ) -> Result<Reply, Rejection> {
        let superseded = |what: &str| Rejection::Superseded(format!("call {id} {what}"));
        let call = self.data.calls.open.get(&id).ok_or_else(|| superseded("has ended"))?;
        let has = |claim: u32| call.phase == phase && call.claims == claim;
        // A restarted guard replaces its own claim.
        let is_free = call.phase == CallPhase::Waiting
            || call.phase == CallPhase::AtGuard && call.claims < MAX_CLAIMS;
        let is_next = |claim: u32| is_free && call.claims.checked_add(1) == Some(claim);
        let lease_end = call.lease.map(|lease| self.data.at + for_certain(lease));
        // Only a claim with both a deadline and a lease is renewable.
        let renewed_until = |deadline: Option<Timestamp>| Some(deadline?.min(lease_end?));
        match change {
            CallChange::Claim { claim } | CallChange::ClaimRenewable { claim }
                if is_next(*claim) =>
            {
                if let CallPhase::Claimed(agent) = phase
                    && !self.may_claim(call, agent)
                {
                    return Err(superseded(&format!("is not for agent {agent}")));
                }
                let end = self.data.at + for_certain(call.timeout) + REPORT_WITHIN;
                let deadline = matches!(change, CallChange::ClaimRenewable { .. }).then_some(end);
                let due = renewed_until(deadline).unwrap_or(end);
                self.put_call(Call { phase, due, deadline, claims: *claim, ..Call::clone(call) });
            }
            CallChange::Renew { claim } if has(*claim) => {
                let due = renewed_until(call.deadline).map_or(call.due, |end| end.max(call.due));
                self.put_call(Call { due, ..Call::clone(call) });
            }
            CallChange::Report { claim, result } if has(*claim) => {
                let (call, result) = (Call::clone(call), judged(call, result));
                self.end_attempt(work, call, result);
            }
            CallChange::Release { claim } if has(*claim) => {
                self.release_call(work, Call::clone(call));
            }
            _ => return Err(superseded("has another claim")),
        }
        Ok(Reply::Done)
    }

    /// Returns `true` for the leader, or for an agent that may run the call's command.
    fn may_claim(&self, call: &Call, agent: AgentId) -> bool {
        let Some(hook) = Hook::named(&self.data.resources, &call.hook) else { return false };
        if hook.r#type == HookType::Guard || call.guard.is_some() {
            return false;
        }
        if hook.r#type != HookType::Command {
            return self.data.term.is_some_and(|(_, leader)| leader == agent);
        }
        let known = self.data.agents.get(&agent).map(|state| &state.agent);
        known.is_some_and(|known| call.may_run_at(hook, &known.name, &known.region))
    }

    /// Opens a call with one attempt, whose result the view keeps.
    pub(crate) fn test_hook(
        &mut self,
        work: &mut ApplyContext<'_>,
        test: &HookTest,
    ) -> Result<Reply, Rejection> {
        let hook = Hook::named(&self.data.resources, &test.hook)
            .ok_or_else(|| not_found("hook", &test.hook))?;
        if !only_reads(&test.action) {
            let problem = "a test may only ask for ping, lag or query; rehearse others with a plan";
            return Err(Rejection::InvalidOrder(problem.into()));
        }
        if test.action != PING && !hook.is_harmless(&test.action) {
            let HookTest { hook, action, .. } = test;
            return Err(Rejection::InvalidOrder(format!(
                "hook {hook} might act on {action}; if it changes nothing then, add {action} to its \
                 answers"
            )));
        }
        if hook.r#type == HookType::Guard && test.from.is_none() && test.to.is_none() {
            let problem =
                format!("hook {} runs on guards; choose one with --service and --to", test.hook);
            return Err(Rejection::InvalidOrder(problem));
        }
        let tests = self.data.calls.open.values().filter(|call| call.owner == CallOwner::Test);
        if tests.count() >= HookCalls::MOST_TESTS {
            let (what, limit) = ("open tests of hooks".into(), HookCalls::MOST_TESTS as u64);
            return Err(Rejection::LimitReached { what, limit });
        }
        let service = test.service.as_ref().map(|id| self.service(id)).transpose()?;
        let side = |pool: Option<&PoolName>| match (pool, service) {
            (None, _) => Ok(CallSide::default()),
            (Some(pool), Some(state)) if state.spec.pools.iter().any(|one| one.name == *pool) => {
                Ok(CallSide::of(&state.spec, pool))
            }
            (Some(pool), Some(_)) => Err(not_found("pool", pool)),
            (Some(_), None) => Err(Rejection::InvalidOrder("a pool needs its service".to_string())),
        };
        let new = NewCall {
            service: test.service.clone(),
            from: side(test.from.as_ref())?,
            to: side(test.to.as_ref())?,
            attempts: Some(1),
            ..NewCall::new(CallOwner::Test, test.hook.clone(), &test.action)
        };
        self.open_call(work, new).map(|_| Reply::Done).map_err(Rejection::InvalidOrder)
    }
}

/// Returns a reported result within its bounds; a success without a needed number is a failure.
fn judged(call: &Call, result: &CallResult) -> CallResult {
    let needs_number = [LAG, QUERY].contains(&call.action.as_str());
    if result.succeeded() && needs_number && result.value.is_none() {
        let why = format!("the hook gave no number for {}\n{}", call.action, result.output);
        return CallResult::new(CallStatus::Failed, &why);
    }
    let value = result.value.filter(|_| result.succeeded());
    // Programs say -1 for a lag that they do not know, and that must pass no gate.
    if let Some(lag) = value.filter(|lag| call.action == LAG && lag.0 < 0) {
        return CallResult::new(
            CallStatus::Failed,
            &format!("the hook gave a negative lag, {lag}"),
        );
    }
    CallResult { value, ..CallResult::new(result.status, &result.output) }
}
