//! Tests of hooks over the API.

use holdfast_ops::resource::HookNumber;
use holdfast_state::recovery::hook_call::CallResult;
use holdfast_types::AgentId;
use holdfast_wire::pb::v1 as pb;
use holdfast_wire::pb::v1::hook_service_client::HookServiceClient;
use tonic::Code;

use super::alerts::{apply, declare, started};
use super::fixture::id;
use crate::consensus::Consensus as _;

#[tokio::test]
async fn whoever_tests_a_hook_gets_its_result_and_a_repetition_calls_nobody() {
    let (node, _) = started().await;
    declare(&node, "Hook", "db", &[("type", "command"), ("command", "pg")]).await;
    let mut client = HookServiceClient::new(node.channel().await);
    let test = |hook: &str, action: &str| pb::TestHookRequest {
        request_id: id(),
        hook: hook.to_owned(),
        action: action.to_owned(),
        ..Default::default()
    };
    let agent = async {
        let mut views = node.replica.view();
        let view =
            views.wait_for(|view| !view.calls.open.is_empty()).await.expect("it runs").clone();
        let call = view.calls.open.values().next().expect("one is open");
        for command in call.answered(AgentId(1), CallResult::success(Some(HookNumber(7)))) {
            apply(&node, command);
        }
    };
    let request = test("db", "ping");
    let (answer, ()) = tokio::join!(client.test_hook(request.clone()), agent);
    let answer = answer.expect("it is declared").into_inner();
    let number = answer.result.as_ref().and_then(|result| result.millionths);
    assert_eq!((answer.agent.as_str(), number), ("eu-1", Some(7)));
    assert_eq!(client.test_hook(request).await.expect("it is known").into_inner(), answer);
    for (hook, action, code) in [
        ("ghost", "", Code::NotFound),
        ("db", "promote", Code::InvalidArgument),
        ("db", "lag", Code::InvalidArgument),
    ] {
        let status = client.test_hook(test(hook, action)).await.expect_err("it is refused");
        assert_eq!(status.code(), code, "{status}");
    }
}
