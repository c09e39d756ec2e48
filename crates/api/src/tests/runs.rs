//! Runs over the API: previewed, started once, shown with their next step, and changed.

use std::time::Duration;

use holdfast_ops::resource::{Resource, ResourceKind, ResourceSpec};
use holdfast_state::{Actor, Command};
use holdfast_wire::command::Proposal;
use holdfast_wire::pb::v1 as pb;
use holdfast_wire::pb::v1::plan_service_client::PlanServiceClient;
use holdfast_wire::pb::v1::run_terms::Of;
use holdfast_wire::pb::v1::status_service_client::StatusServiceClient;
use serde_json::{Value, json};
use tonic::transport::Channel;
use tonic::{Code, Status};

use super::access::begin;
use super::fixture::{Node, apply, id, registry, service};
use super::refusals::check;

type Plans = PlanServiceClient<Channel>;

fn declare(node: &Node, name: &str, spec: Value) {
    let spec = ResourceSpec::read(ResourceKind::Plan, spec).expect("it can be read");
    let resource = Resource { name: name.parse().expect("valid"), spec };
    let command = Command::ApplyResource { resource, if_revision: None };
    let proposal = Proposal { request_id: None, actor: Actor::system(), command, digest: None };
    node.replica.apply(proposal).result.expect("it is possible");
}

/// A node with the plan `away`, which needs an approval and then headroom in `green`.
async fn started() -> (Node, Plans) {
    let node = Node::start().await;
    begin(&node);
    registry(&node).await.apply_service(apply(service("shop"))).await.expect("it is possible");
    let steps = json!([{ "type": "approval" }, { "type": "capacity" }]);
    let spec = json!({ "services": ["shop"], "to": "green", "rto": "1m", "steps": steps });
    declare(&node, "away", spec);
    let client = PlanServiceClient::new(node.channel().await);
    (node, client)
}

fn start(of: Of) -> pb::StartRunRequest {
    let terms = Some(pb::RunTerms { of: Some(of), ..Default::default() });
    pb::StartRunRequest { request_id: id(), terms, reason: "fire".into(), group: 0 }
}

async fn shown(client: &mut Plans, id: u64) -> (pb::RunStatus, pb::GetRunResponse) {
    let asked = pb::GetRunRequest { id, ..Default::default() };
    let answer = client.get_run(asked).await.expect("it is kept").into_inner();
    (answer.run.clone().expect("an answer has its run"), answer)
}

async fn change(client: &mut Plans, change: pb::RunChange, reason: &str) -> Result<(), Status> {
    let (change, reason) = (change.into(), reason.to_owned());
    let asked =
        pb::ChangeRunRequest { request_id: id(), id: 1, change, reason, ..Default::default() };
    client.change_run(asked).await.map(drop)
}

#[tokio::test]
async fn a_run_starts_once_says_what_it_needs_and_ends_with_reported_headroom() {
    let (node, mut client) = started().await;
    let request = start(Of::Plan("away".into()));
    let dry = pb::PreviewRunRequest { terms: request.terms.clone(), ..Default::default() };
    let dry = client.preview_run(dry).await.expect("it can run").into_inner();
    assert!(dry.steps[1].problem.contains("headroom of pool green"), "{dry:?}");
    for _ in 0..2 {
        assert_eq!(client.start_run(request.clone()).await.expect("it can run").into_inner().id, 1);
    }
    let second = client.start_run(start(Of::Plan("away".into()))).await.expect_err("one is open");
    check(&second, Code::FailedPrecondition, "RUN", "holdfast plan abort 1");

    *node.replica.since_contact.lock().expect("not poisoned") = Duration::from_secs(90);
    let (run, whole) = shown(&mut client, 1).await;
    assert_eq!((run.state(), run.needs_person), (pb::RunState::Waiting, true));
    assert_eq!((run.rto_ms, run.elapsed_ms / 1000), (Some(60_000), 90));
    assert_eq!(run.next_step, "holdfast plan approve 1");
    assert_eq!(whole.coming_steps, ["capacity"]);
    let mut status = StatusServiceClient::new(node.channel().await);
    let overview = status.get_status(pb::GetStatusRequest::default()).await.expect("an answer");
    assert_eq!(overview.into_inner().runs, [run]);

    change(&mut client, pb::RunChange::Approve, "").await.expect("it waits");
    let (run, _) = shown(&mut client, 1).await;
    assert_eq!((run.state(), run.needs_person), (pb::RunState::Blocked, false));
    let (service, pool) = ("shop".to_owned(), "green".to_owned());
    let report =
        pb::ReportHeadroomRequest { request_id: id(), service, pool, percent: 100, group: 0 };
    client.report_headroom(report).await.expect("there is such a pool");
    assert_eq!(shown(&mut client, 1).await.0.state(), pb::RunState::Succeeded);
    for (plan, ended, count) in [("", false, 0), ("away", true, 1), ("other", true, 0)] {
        let asked = pb::ListRunsRequest { plan: plan.into(), ended, ..Default::default() };
        let listed = client.list_runs(asked).await.expect("an answer").into_inner();
        assert_eq!(listed.runs.len(), count, "{plan} {ended}");
    }
}

#[tokio::test]
async fn a_second_approval_passes_no_gate_and_an_override_needs_a_reason() {
    let (_node, mut client) = started().await;
    client.start_run(start(Of::Plan("away".into()))).await.expect("it can run");
    change(&mut client, pb::RunChange::Approve, "").await.expect("it waits");
    let late = change(&mut client, pb::RunChange::Approve, "").await.expect_err("it is given");
    assert_eq!(late.code(), Code::FailedPrecondition, "{late:?}");
    let silent = change(&mut client, pb::RunChange::Override, "").await.expect_err("why?");
    check(&silent, Code::InvalidArgument, "INVALID_ARGUMENT", "reason");
    change(&mut client, pb::RunChange::Override, "green is large").await.expect("it is blocked");
    assert_eq!(shown(&mut client, 1).await.1.steps[1].state(), pb::StepState::Overridden);
}

#[tokio::test]
async fn a_late_rollback_does_not_make_a_run_miss_its_objective() {
    let (node, mut client) = started().await;
    client.start_run(start(Of::Plan("away".into()))).await.expect("it can run");
    change(&mut client, pb::RunChange::Abort, "").await.expect("it is open");
    let took = shown(&mut client, 1).await.0.elapsed_ms;
    node.replica.pass(Duration::from_secs(3600));
    change(&mut client, pb::RunChange::Rollback, "").await.expect("no later run has shop");
    let (run, _) = shown(&mut client, 1).await;
    assert_eq!((run.state(), run.elapsed_ms), (pb::RunState::RolledBack, took));
}

#[tokio::test]
async fn a_run_names_the_child_that_needs_a_person() {
    let (node, mut client) = started().await;
    declare(&node, "all", json!({ "steps": [{ "type": "plan", "plan": "away" }] }));
    client.start_run(start(Of::Plan("all".into()))).await.expect("it can run");
    let (run, _) = shown(&mut client, 1).await;
    assert_eq!((run.needs_person, run.next_step.as_str()), (true, "holdfast plan approve 2"));
}

#[tokio::test]
async fn a_wrong_request_is_refused_with_its_field() {
    let (_node, mut client) = started().await;
    let away = || start(Of::Plan("away".into()));
    let leave = |region: &str, wave_size| {
        start(Of::Evacuation(pb::Evacuation {
            region: region.into(),
            wave_size,
            ..Default::default()
        }))
    };
    for (request, field) in [
        (pb::StartRunRequest { terms: None, ..away() }, "terms:"),
        (pb::StartRunRequest { reason: " ".into(), ..away() }, "reason:"),
        (start(Of::Plan("A B".into())), "terms.plan:"),
        (leave("", 0), "terms.evacuation.region:"),
        (leave("eu", 70_000), "terms.evacuation.wave_size:"),
    ] {
        let status = client.start_run(request).await.expect_err(field);
        check(&status, Code::InvalidArgument, "INVALID_ARGUMENT", field);
    }
    let status = client.start_run(leave("mars", 0)).await.expect_err("no pool is there");
    check(&status, Code::FailedPrecondition, "RUN", "can move no service of region mars");
    let status = change(&mut client, pb::RunChange::Unspecified, "").await.expect_err("which?");
    check(&status, Code::InvalidArgument, "INVALID_ARGUMENT", "change");
    let status = client.get_run(pb::GetRunRequest::default()).await.expect_err("no run");
    check(&status, Code::NotFound, "NOT_FOUND", "holdfast plan history");
}

#[tokio::test]
async fn a_declared_plan_has_a_check_at_once_and_another_name_has_none() {
    let (_node, mut client) = started().await;
    let ask = |plan: &str| pb::CheckPlansRequest { plan: plan.into(), ..Default::default() };
    let answer = client.check_plans(ask("")).await.expect("it may be read").into_inner();
    let [first] = answer.checks.as_slice() else { panic!("{answer:?}") };
    assert_eq!((first.plan.as_str(), first.state.as_str()), ("away", "unknown"));
    assert!(first.index < answer.changed_index, "clients can tell that a check is to come");
    let missing = client.check_plans(ask("other")).await.expect_err("there is none");
    assert_eq!(missing.code(), Code::NotFound);
}
