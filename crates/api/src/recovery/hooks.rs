//! `HookService`: tests hooks through the path of real calls, and delivers calls to guards.

mod guard_calls;

use std::sync::Arc;

use holdfast_state::recovery::hook_call::{EndedCall, HookTest, PING};
use holdfast_state::{Command, View};
use holdfast_wire::Convert as _;
use holdfast_wire::pb::v1 as pb;
use holdfast_wire::pb::v1::hook_service_server::HookService;
use tokio::time::{Instant, timeout_at};
use tonic::{Request, Response, Status};

use crate::server::caller::Call;
use crate::server::context::{Context, at};
use crate::server::refusal::Refusal;
use crate::server::services::named;

/// The service.
#[derive(Debug)]
pub(crate) struct Hooks(pub(crate) Context);

impl HookService for Hooks {
    type WatchGuardCallsStream = guard_calls::GuardCallStream;

    async fn watch_guard_calls(
        &self,
        request: Request<pb::WatchGuardCallsRequest>,
    ) -> Result<Response<Self::WatchGuardCallsStream>, Status> {
        guard_calls::watch(&self.0, Call::of(request)?).await
    }

    async fn change_guard_call(
        &self,
        request: Request<pb::ChangeGuardCallRequest>,
    ) -> Result<Response<pb::ChangeGuardCallResponse>, Status> {
        let call = Call::of(request)?;
        let command = guard_calls::command(&call.body);
        let index = self.0.change(&call, &call.body.request_id, command).await?.index;
        Ok(at(index, pb::ChangeGuardCallResponse { index }))
    }

    async fn test_hook(
        &self,
        request: Request<pb::TestHookRequest>,
    ) -> Result<Response<pb::TestHookResponse>, Status> {
        let call = self.0.call(request)?;
        let until = Instant::now() + call.within;
        let index = self.0.change(&call, &call.body.request_id, command(&call.body)).await?.index;
        let mut views = self.0.deps.agreement.view();
        let hook = call.body.hook.as_str();
        let waited =
            timeout_at(until, views.wait_for(|view| ended(view, hook, index).is_some())).await;
        let view = waited.ok().and_then(Result::ok).map(|view| Arc::clone(&view));
        let mut response = pb::TestHookResponse { index, ..Default::default() };
        if let Some(view) = &view
            && let Some(test) = ended(view, hook, index)
        {
            let agent = test.agent.and_then(|id| view.agents.get(&id));
            response.agent = agent.map(|agent| agent.name.to_string()).unwrap_or_default();
            response.result = Some(test.result.to_proto());
        }
        Ok(Response::new(response))
    }
}

fn command(request: &pb::TestHookRequest) -> Result<Command, Refusal> {
    Ok(Command::TestHook(HookTest {
        hook: named("hook", &request.hook)?,
        action: if request.action.is_empty() { PING.to_owned() } else { request.action.clone() },
        service: request.service.as_deref().map(|id| named("service", id)).transpose()?,
        from: request.from.as_deref().map(|pool| named("from", pool)).transpose()?,
        to: request.to.as_deref().map(|pool| named("to", pool)).transpose()?,
    }))
}

/// Returns the test that was requested at this log index, once it has ended.
fn ended<'a>(view: &'a View, hook: &str, index: u64) -> Option<&'a EndedCall> {
    // Epochs run ahead of the log in a group that has acquired a zone.
    let epoch = index.saturating_add(view.ownership.lead);
    view.calls.tests.iter().find(|test| test.epoch.0 == epoch && test.hook.as_str() == hook)
}

#[cfg(test)]
mod tests {
    use holdfast_state::recovery::hook_call::{CallId, CallOwner, CallResult};
    use holdfast_types::{Epoch, Timestamp};

    use super::*;

    #[test]
    fn a_test_is_found_in_a_group_that_has_acquired_a_zone() {
        let test = |index: u64| EndedCall {
            id: CallId(index),
            owner: CallOwner::Test,
            hook: "db".parse().expect("a name"),
            action: PING.to_owned(),
            service: None,
            epoch: Epoch(index + 5),
            opened_at: Timestamp(0),
            attempts: 1,
            agent: None,
            result: CallResult::success(None),
        };
        let mut view = View::default();
        Arc::make_mut(&mut view.ownership).lead = 5;
        Arc::make_mut(&mut view.calls.tests).extend([test(10), test(15)]);
        assert_eq!(ended(&view, "db", 15), Some(&test(15)));
        assert_eq!(ended(&view, "db", 20), None);
        assert_eq!(ended(&view, "other", 15), None);
    }
}
