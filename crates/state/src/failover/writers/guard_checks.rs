//! Pings a switchover hook on each guard, so that a broken one shows before it is needed.
//!
//! The results are only reported. A switchover neither waits for a ping nor depends on one.

use alloc::format;
use alloc::vec::Vec;
use core::time::Duration;

use holdfast_failover::quorum::Verdict;
use holdfast_ops::resource::{Hook, HookType, ResourceKey, ResourceKind};
use holdfast_types::id::{CallId, EndpointName, ResourceName};
use holdfast_types::spec::Service;

use super::WriterReconciler;
use crate::State;
use crate::pipeline::{ApplyContext, Touch};
use crate::recovery::hook_call::{
    CallOwner, CallSide, CallStatus, EndedCall, HookCalls, NewCall, PING,
};

/// Pause after a ping that succeeded.
const PING_PERIOD: Duration = Duration::from_secs(30);
/// Pause after a ping that failed, or could not be sent.
const RETRY_AFTER: Duration = Duration::from_secs(10);
/// Number of open calls at which pings wait, to leave room for failovers.
const MAX_OPEN_CALLS: usize = HookCalls::MOST_OPEN / 8;

impl State {
    /// Returns the switchover hook of a service, if it runs on guards.
    fn guard_hook<'a>(&self, service: &'a Service) -> Option<&'a ResourceName> {
        let name = &service.switchover()?.hook;
        (Hook::named(&self.data.resources, name)?.r#type == HookType::Guard).then_some(name)
    }

    /// Marks the services whose guards run this resource as their switchover hook.
    pub(crate) fn mark_hook_services_for_evaluation(
        &self,
        work: &mut ApplyContext<'_>,
        key: &ResourceKey,
    ) {
        if key.kind != ResourceKind::Hook {
            return;
        }
        for service in self.data.services.values() {
            if self.guard_hook(&service.spec) == Some(&key.name) {
                work.touch(&service.spec.id, Touch::Observed);
            }
        }
    }
}

impl WriterReconciler<'_, '_> {
    /// Checks the guards of the endpoints that are up. The others have alerts of their own.
    pub(super) fn check_guards(&mut self) {
        let Some(hook) = self.state.guard_hook(&self.service.spec).cloned() else {
            return self.writer.guard_checks.clear();
        };
        let up = self.service.endpoints.iter().filter(|(_, it)| it.verdict == Verdict::Up);
        let up: Vec<EndpointName> = up.map(|(name, _)| name.clone()).collect();
        self.writer.guard_checks.retain(|name, _| up.contains(name));
        for name in &up {
            self.take_ping_result(name);
            let mut check = self.writer.guard_checks.remove(name).unwrap_or_default();
            if check.call.is_none() && check.next_at <= self.at {
                check.call = self.start_guard_ping(&hook, name);
                check.next_at = self.at + RETRY_AFTER;
            }
            self.waits_until(check.next_at);
            self.writer.guard_checks.insert(name.clone(), check);
        }
    }

    fn start_guard_ping(&mut self, hook: &ResourceName, name: &EndpointName) -> Option<CallId> {
        if self.state.data.calls.open.len() >= MAX_OPEN_CALLS {
            return None;
        }
        let spec = &self.service.spec;
        let (pool, _) = spec.endpoint(name)?;
        let call = NewCall {
            service: Some(spec.id.clone()),
            to: CallSide::of(spec, &pool.name),
            attempts: Some(1),
            ..NewCall::new(CallOwner::Writer(spec.id.clone()), hook.clone(), PING)
        };
        self.state.open_call(self.work, call).ok()
    }

    /// Takes the result of an endpoint's ping, if that has ended.
    fn take_ping_result(&mut self, name: &EndpointName) {
        // After a zone move, the id may be that of an unrelated call.
        let owner = CallOwner::Writer(self.id().clone());
        let open = &self.state.data.calls.open;
        let Some(check) = self.writer.guard_checks.get_mut(name) else { return };
        let Some(id) = check.call.take_if(|id| open.get(&*id).is_none_or(|it| it.owner != owner))
        else {
            return;
        };
        let ended = self.work.calls.extract_if(.., |it| it.id == id && it.owner == owner).next();
        if let Some(ended) = ended {
            self.record_guard_result(name, &ended);
        }
    }

    /// Updates the check of a guard with the result of one of its calls.
    pub(super) fn record_guard_result(&mut self, name: &EndpointName, ended: &EndedCall) {
        let Some(check) = self.writer.guard_checks.get_mut(name) else { return };
        let EndedCall { hook, action, result, .. } = ended;
        // A single failure may be a restart of the server. An unclaimed call has waited a lease.
        let is_confirmed = check.has_failed || result.status == CallStatus::Unclaimed;
        check.has_failed = !result.succeeded();
        check.problem =
            (check.has_failed && is_confirmed).then(|| format!("{action} of hook {hook} {result}"));
        check.next_at = self.at + if check.has_failed { RETRY_AFTER } else { PING_PERIOD };
    }
}
