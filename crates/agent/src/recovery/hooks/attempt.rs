//! One turn of an agent at a call: claim it, call the hook, and report the result.

use std::sync::Arc;
use std::time::Duration;

use holdfast_consensus::Group;
use holdfast_failover::observation::ObserverState;
use holdfast_notify::{Courier, hook_program};
use holdfast_ops::resource::{Hook, HookType, ResourceKey, ResourceKind, ResourceSpec};
use holdfast_seal::SealingKeys;
use holdfast_state::recovery::hook_call::{
    Call, CallChange, CallId, CallOwner, CallResult, CallStatus,
};
use holdfast_state::{Actor, ActorKind, Command, Outcome, View};
use holdfast_types::seam::Clock;
use holdfast_types::time::spelled;
use holdfast_types::{AgentId, AgentName, RegionName};
use holdfast_wire::HookRequest;
use holdfast_wire::command::Proposal;
use metrics::counter;
use tokio::time::{Instant, sleep, timeout_at};

use super::command;
use crate::access::secrets::unsealed;
use crate::config::HookCommands;

pub(super) const HOOK_ATTEMPTS: &str = "holdfast_hook_attempts_total";

/// Time in which the group has to decide a change.
const PATIENCE: Duration = Duration::from_secs(5);
/// Pause after a change that the group did not accept.
const PAUSE: Duration = Duration::from_millis(200);
/// Time that a claim may take before it shortens the attempt. The group waits twice as long for a
/// report, so an attempt has ended before its claim does.
const CLAIM_WITHIN: Duration = Duration::from_secs(1);
/// Time for which an agent whose checks of a server fail leaves its calls to the other agents.
const CLAIM_DELAY_WHEN_DOWN: Duration = Duration::from_millis(500);

/// An agent, with all that it needs to call hooks.
pub(super) struct HookRunner {
    pub(super) group: Group,
    pub(super) cluster: String,
    pub(super) id: AgentId,
    pub(super) name: AgentName,
    pub(super) region: RegionName,
    pub(super) commands: HookCommands,
    pub(super) keys: SealingKeys,
    pub(super) courier: Courier,
    pub(super) clock: Arc<dyn Clock>,
}

impl HookRunner {
    /// Claims a call that waits in this view, makes one attempt, and reports it.
    pub(super) async fn attempt(&self, view: Arc<View>, call: &Call) {
        if call.lease.is_some() && self.is_endpoint_down_locally(&view, call) {
            sleep(CLAIM_DELAY_WHEN_DOWN).await;
        }
        let (claim, asked) = (call.claims.saturating_add(1), Instant::now());
        let change = match call.lease {
            Some(_) => CallChange::ClaimRenewable { claim },
            None => CallChange::Claim { claim },
        };
        let claimed = self.propose(call.id, change).await;
        if claimed.as_ref().is_none_or(|outcome| outcome.result.is_err()) {
            return self.settle(claimed).await;
        }
        let deadline = Instant::now().min(asked + CLAIM_WITHIN) + call.timeout;
        if deadline <= Instant::now() {
            return self.release(call.id, claim).await;
        }
        let ended = tokio::select! {
            biased;
            () = self.renew_claim_until_lost(call, claim, asked) => None,
            ended = timeout_at(deadline, self.call(view, call, deadline)) => Some(ended),
        };
        let Some(ended) = ended else { return self.release(call.id, claim).await };
        let result = ended.unwrap_or_else(|_| {
            let why = format!("it did not finish within {}", spelled(call.timeout));
            CallResult::new(CallStatus::TimedOut, &why)
        });
        let (hook, status) = (call.hook.to_string(), result.status.label());
        if !result.succeeded() {
            tracing::warn!(hook, action = call.action, attempt = claim, %result, "a hook failed");
        }
        counter!(HOOK_ATTEMPTS, "hook" => hook, "result" => status).increment(1);
        // The turn is stopped once the claim has ended.
        loop {
            let report = CallChange::Report { claim, result: result.clone() };
            let reported = self.propose(call.id, report).await;
            let is_decided = reported.is_some();
            self.settle(reported).await;
            if is_decided {
                return;
            }
        }
    }

    /// Returns `true` if this agent's check of the call's endpoint fails, so it may not reach it.
    fn is_endpoint_down_locally(&self, view: &View, call: &Call) -> bool {
        let service = call.service.as_ref().and_then(|id| view.services.get(id));
        service
            .into_iter()
            .flat_map(|service| service.endpoints.iter())
            .filter(|status| Some(&status.endpoint) == call.target_endpoint())
            .flat_map(|status| &status.checks)
            .flat_map(|check| check.opinions.iter())
            .any(|one| one.agent == self.id && one.state == ObserverState::Down)
    }

    /// Returns when a renewable claim has lapsed, and never for another.
    async fn renew_claim_until_lost(&self, call: &Call, claim: u32, asked: Instant) {
        let Some(lease) = call.lease else { return std::future::pending().await };
        let renew = || async move {
            let renewed = self.propose(call.id, CallChange::Renew { claim }).await;
            renewed.map(|outcome| outcome.result.is_ok())
        };
        hook_program::renew_claim_until_lapsed(lease, asked, renew).await;
    }

    /// Gives a claim back, for which this agent makes no attempt.
    pub(super) async fn release(&self, id: CallId, claim: u32) {
        let released = self.propose(id, CallChange::Release { claim }).await;
        self.settle(released).await;
    }

    /// Proposes a change; `None` if it is not known whether the group made it.
    async fn propose(&self, id: CallId, change: CallChange) -> Option<Outcome> {
        let actor = Actor::new(ActorKind::Agent, self.name.as_str());
        let command = Command::ChangeCall { agent: self.id, id, change };
        let proposal = Proposal { request_id: None, actor, command, digest: None };
        self.group.propose_within(proposal, PATIENCE).await.ok()
    }

    /// Waits until the view shows an outcome, and a while longer unless it is a success.
    async fn settle(&self, outcome: Option<Outcome>) {
        let index = outcome.as_ref().map_or(0, |outcome| outcome.index);
        let is_shown = self.group.view().wait_for(|view| view.answers.index >= index).await.is_ok();
        if !is_shown || outcome.is_none_or(|outcome| outcome.result.is_err()) {
            sleep(PAUSE).await;
        }
    }

    /// Calls the hook once. The caller enforces the deadline.
    async fn call(&self, view: Arc<View>, call: &Call, deadline: Instant) -> CallResult {
        let request = HookRequest::new(
            call,
            view.generation_of(call.service.as_ref()),
            &self.name,
            &self.region,
        );
        let key = ResourceKey { kind: ResourceKind::Hook, name: call.hook.clone() };
        let opened = view.resources.get(&key).map(|state| unsealed(&key, &state.spec, &self.keys));
        // An attempt may last long, and the view keeps old data alive.
        drop(view);
        let Some(Ok(ResourceSpec::Hook(hook))) = opened else {
            let why = "none of the leader's keys can decrypt the secrets of the hook; check [secrets] keys";
            return CallResult::new(CallStatus::Failed, why);
        };
        let only_looks = call.only_looks_at(&hook);
        let (courier, at) =
            (self.courier.on_behalf_of("hook", key.name.as_str()), self.clock.now());
        let result = match hook.r#type {
            HookType::Command => self.run(&hook, &request, only_looks).await,
            HookType::Guard => {
                CallResult::new(CallStatus::Failed, "this hook is run only by `holdfast guard`")
            }
            HookType::Prometheus => courier.query_hook(&hook, call, at).await,
            _ if only_looks => courier.reach_hook(&hook, at).await,
            HookType::Webhook => {
                courier.post_to_hook((&hook, call), (&self.cluster, request.to_json()), at).await
            }
            HookType::Grpc => {
                let message = request.to_protobuf();
                let sent = (HookRequest::METHOD, message.as_slice());
                courier.ask_hook((&hook, call), sent, HookRequest::read_response, at).await
            }
        };
        if !result.succeeded() || !matches!(call.owner, CallOwner::Readiness(_)) {
            return result;
        }
        // End well before the deadline, so that a slow handshake cannot time out a successful call.
        let limit = deadline - deadline.saturating_duration_since(Instant::now()) / 2;
        let expiry =
            timeout_at(limit, Box::pin(courier.imminent_certificate_expiry(&hook, at))).await;
        let Ok(Some(expiry)) = expiry else { return result };
        let why = format!("the hook works, but its TLS certificate expires at {expiry}; renew it");
        CallResult::new(CallStatus::Refused, &why)
    }

    async fn run(&self, hook: &Hook, request: &HookRequest, only_looks: bool) -> CallResult {
        let Some(allowed) = hook.command.as_ref().and_then(|name| self.commands.get(name)) else {
            return CallResult::new(CallStatus::Failed, "this agent has no such command");
        };
        if !only_looks {
            return command::run(allowed, &request.to_json()).await;
        }
        hook_program::checked(command::check(allowed))
    }
}
