//! The hook calls of one endpoint, for its guard.
//!
//! A watch is short and begins with a quorum read, so a guard soon leaves an agent that is dead or
//! cut off.

use std::sync::Arc;
use std::time::Duration;

use futures_util::StreamExt as _;
use futures_util::stream::{BoxStream, unfold};
use holdfast_ops::resource::Hook;
use holdfast_state::access::rbac::Ask;
use holdfast_state::recovery::hook_call::{self, CallChange, CallId, CallPhase, CallResult};
use holdfast_state::{Command, View};
use holdfast_types::time::millis;
use holdfast_types::{EndpointName, ServiceId};
use holdfast_watch::ReceiverExt as _;
use holdfast_wire::pb::v1 as pb;
use holdfast_wire::pb::v1::change_guard_call_request::Change;
use holdfast_wire::{Convert as _, HookRequest};
use tokio::sync::watch::Receiver;
use tokio::time::{Instant, timeout_at};
use tonic::{Response, Status};

use crate::server::caller::Call;
use crate::server::context::{Context, at};
use crate::server::refusal::Refusal;
use crate::server::services::{named, service_id};

/// Time after which a watch ends.
const WATCH_DURATION: Duration = Duration::from_secs(1);
/// Most calls that one guard runs at once.
const MAX_CONCURRENT_CALLS: usize = 32;

pub(super) type GuardCallStream = BoxStream<'static, Result<pb::WatchGuardCallsResponse, Status>>;

pub(super) async fn watch(
    context: &Context,
    call: Call<pb::WatchGuardCallsRequest>,
) -> Result<Response<GuardCallStream>, Status> {
    let service = service_id(&call.body.service)?;
    let endpoint: EndpointName = named("endpoint", &call.body.endpoint)?;
    let view = context.linearizable_view(call.within).await?;
    let actor = &call.caller.actor;
    let denied = |rejection| context.attester.refusal(actor, "WatchGuardCalls", rejection);
    let ask = Ask::for_hook_calls(actor, &service, &endpoint).map_err(denied)?;
    view.rights.require(actor, &ask).map_err(denied)?;
    if !view.services.contains_key(&service) {
        return Err(Refusal::not_found("service", &service.to_string()).into());
    }

    let watch = Watch {
        service,
        endpoint,
        views: context.deps.agreement.view(),
        until: Instant::now() + WATCH_DURATION,
        sent: None,
    };
    let changes = unfold(watch, |mut watch| async move {
        let calls = watch.next_change().await?;
        Some((Ok(pb::WatchGuardCallsResponse { calls }), watch))
    });
    Ok(at(view.answers.index, changes.boxed()))
}

struct Watch {
    service: ServiceId,
    endpoint: EndpointName,
    views: Receiver<Arc<View>>,
    until: Instant,
    sent: Option<Vec<pb::GuardCall>>,
}

impl Watch {
    async fn next_change(&mut self) -> Option<Vec<pb::GuardCall>> {
        while Instant::now() < self.until {
            let calls = Some(self.current_calls());
            if calls != self.sent {
                self.sent.clone_from(&calls);
                return calls;
            }
            timeout_at(self.until, self.views.changed()).await.ok()?.ok()?;
        }
        None
    }

    fn current_calls(&mut self) -> Vec<pb::GuardCall> {
        let view = self.views.current_and_update();
        view.calls
            .open
            .values()
            .filter(|call| call.is_assigned_to_endpoint_guard(&self.service, &self.endpoint))
            .take(MAX_CONCURRENT_CALLS)
            .filter(|call| call.phase != CallPhase::Resting)
            .map(|call| describe(&view, call))
            .collect()
    }
}

fn describe(view: &View, call: &hook_call::Call) -> pb::GuardCall {
    let request = HookRequest::for_guard(call, view.generation_of(call.service.as_ref()));
    let hook = Hook::named(&view.resources, &call.hook);
    pb::GuardCall {
        id: call.id.0,
        claim: call.claims.saturating_add(1),
        request_json: request.to_json().to_string(),
        timeout_ms: millis(call.timeout),
        lease_ms: millis(call.lease.unwrap_or(call.timeout)),
        check_only: hook.is_some_and(|hook| call.only_looks_at(hook)),
    }
}

pub(super) fn command(request: &pb::ChangeGuardCallRequest) -> Result<Command, Refusal> {
    let claim = request.claim;
    let change = match &request.change {
        Some(Change::Take(_)) => CallChange::ClaimRenewable { claim },
        Some(Change::Renew(_)) => CallChange::Renew { claim },
        Some(Change::Report(result)) => {
            let result = CallResult::from_proto(result.clone())
                .map_err(|error| Refusal::field("report", error.to_string()))?;
            let bounded = CallResult::new(result.status, &result.output);
            CallChange::Report { claim, result: CallResult { value: result.value, ..bounded } }
        }
        None => {
            return Err(Refusal::field(
                "change",
                "one of the fields take, renew and report is required",
            ));
        }
    };
    Ok(Command::ChangeGuardCall {
        service: service_id(&request.service)?,
        endpoint: named("endpoint", &request.endpoint)?,
        id: CallId(request.id),
        change,
    })
}
