//! Alerts over the API: what fires, who takes care of it, who was told, and what is not delivered.

use std::time::Duration;

use holdfast_ops::alert::{
    AgentCondition, AgentConditions, AgentTrouble, AttemptResult, Destination, OutboxChange,
    OutboxPlace, Severity,
};
use holdfast_state::{Actor, Command};
use holdfast_types::{AgentId, BootId};
use holdfast_watch::WatchExt as _;
use holdfast_wire::command::Proposal;
use holdfast_wire::pb::v1 as pb;
use holdfast_wire::pb::v1::alert_service_client::AlertServiceClient;
use holdfast_wire::pb::v1::resource_service_client::ResourceServiceClient;
use holdfast_wire::pb::v1::status_service_client::StatusServiceClient;
use tonic::Code;
use tonic::transport::Channel;

use super::access::begin;
use super::fixture::{Node, id};
use super::refusals::check;
use crate::consensus::Consensus as _;

/// Alert of an agent whose disk is nearly full.
const DISK: &str = "DiskFull/eu-1";

pub(super) fn apply(node: &Node, command: Command) {
    let proposal = Proposal { request_id: None, actor: Actor::system(), command, digest: None };
    node.replica.apply(proposal).result.expect("it is possible");
}

/// The agent reports whether its disk is nearly full.
fn report(node: &Node, sequence: u64, is_full: bool) {
    let full = AgentCondition { trouble: AgentTrouble::Disk, severity: Severity::Warning };
    let conditions = is_full.then_some(full).into_iter().collect();
    let reported = AgentConditions { boot: BootId(1), sequence, conditions };
    apply(node, Command::ReportConditions { agent: AgentId(1), reported });
}

pub(super) async fn started() -> (Node, AlertServiceClient<Channel>) {
    let node = Node::start().await;
    begin(&node);
    let (name, region) = ("eu-1".parse().expect("valid"), "eu".parse().expect("valid"));
    apply(&node, Command::AdmitAgent { id: AgentId(1), name, region, observer: false });
    let client = AlertServiceClient::new(node.channel().await);
    (node, client)
}

pub(super) async fn declare(node: &Node, kind: &str, name: &str, spec: &[(&str, &str)]) {
    use prost_types::value::Kind;
    let text = |text: &str| prost_types::Value { kind: Some(Kind::StringValue(text.to_owned())) };
    let fields = spec.iter().map(|(key, value)| ((*key).to_owned(), text(value)));
    let spec = Some(prost_types::Struct { fields: fields.collect() });
    let resource = pb::Resource { kind: kind.to_owned(), name: name.to_owned(), spec };
    let request = pb::ApplyResourceRequest {
        request_id: id(),
        resource: Some(resource),
        ..Default::default()
    };
    let mut client = ResourceServiceClient::new(node.channel().await);
    client.apply_resource(request).await.expect("it is possible");
}

#[tokio::test]
async fn an_alert_is_counted_until_somebody_acknowledges_it() {
    let (node, mut client) = started().await;
    report(&node, 1, true);
    let mut status = StatusServiceClient::new(node.channel().await);
    let mut counted = async || {
        let answer = status.get_status(pb::GetStatusRequest::default()).await;
        answer.expect("it is served").into_inner().alerts
    };
    assert_eq!(counted().await, 1);
    let acknowledge = |withdraw| pb::AcknowledgeAlertRequest {
        request_id: id(),
        key: DISK.to_owned(),
        comment: "I delete old logs".to_owned(),
        withdraw,
        ..Default::default()
    };
    client.acknowledge_alert(acknowledge(false)).await.expect("it fires");
    assert_eq!(counted().await, 0);
    let asked = pb::GetAlertRequest { key: DISK.to_owned(), ..Default::default() };
    let answer = client.get_alert(asked).await.expect("it fires").into_inner();
    let acknowledged = answer.alert.expect("it is there").acknowledged.expect("by us");
    assert_eq!(acknowledged.comment, "I delete old logs");
    client.acknowledge_alert(acknowledge(true)).await.expect("it fires");
    assert_eq!(counted().await, 1);

    let long = pb::AcknowledgeAlertRequest { comment: "x".repeat(501), ..acknowledge(false) };
    let status = client.acknowledge_alert(long).await.expect_err("it is too long");
    check(&status, Code::InvalidArgument, "INVALID_ARGUMENT", "comment: it has 501 bytes");
    let other = pb::AcknowledgeAlertRequest { key: "DiskFull/x".into(), ..acknowledge(false) };
    let status = client.acknowledge_alert(other).await.expect_err("there is none");
    check(&status, Code::NotFound, "NOT_FOUND", "holdfast alert list --all");
}

#[tokio::test]
async fn a_list_has_what_fires_and_on_request_what_ended() {
    let (node, mut client) = started().await;
    let mut keys = async |ended: bool, agent: &str| {
        let label = pb::AlertLabel { name: "agent".to_owned(), value: agent.to_owned() };
        let asked = pb::ListAlertsRequest { ended, labels: vec![label], ..Default::default() };
        let answer = client.list_alerts(asked).await.expect("it is served").into_inner();
        answer.alerts.into_iter().map(|alert| alert.key).collect::<Vec<_>>()
    };
    report(&node, 1, true);
    assert_eq!(keys(false, "eu-1").await, [DISK]);
    assert!(keys(true, "us-1").await.is_empty(), "another agent's");
    report(&node, 2, false);
    assert!(keys(false, "eu-1").await.is_empty(), "it ended");
    assert_eq!(keys(true, "eu-1").await, [DISK]);
}

#[tokio::test]
async fn a_refused_letter_waits_for_a_person_who_has_it_sent_again() {
    let (node, mut client) = started().await;
    let url = "https://teams.example/workflow";
    declare(&node, "Receiver", "chat", &[("type", "teams"), ("url", url)]).await;
    declare(&node, "AlertRoute", "main", &[("receiver", "chat")]).await;
    report(&node, 1, true);
    node.replica.pass(Duration::from_secs(30));
    apply(&node, Command::AdvanceTime);

    let asked = pb::GetAlertRequest { key: DISK.to_owned(), ..Default::default() };
    let answer = client.get_alert(asked).await.expect("it fires").into_inner();
    assert!(answer.next_notification_ms.is_some(), "it is repeated later");
    let told = answer.told;
    assert_eq!(told[0].alerts, [DISK], "it answers the whole group");
    let told: Vec<_> = told.iter().map(|one| (one.receiver.as_str(), one.reached)).collect();
    assert_eq!(told, [("chat", false)]);

    let view = node.replica.view().current();
    let to = view.outbox.places.keys().next().expect("a letter").clone();
    let refused = AttemptResult::Refused("the workflow is gone".to_owned());
    for change in [OutboxChange::Begin(1), OutboxChange::End(1, refused)] {
        apply(&node, Command::ChangeOutbox { to: to.clone(), change });
    }
    let letters = async |client: &mut AlertServiceClient<Channel>| {
        let answer = client.list_notifications(pb::ListNotificationsRequest::default()).await;
        let letters = answer.expect("it is served").into_inner().notifications;
        letters.into_iter().map(|one| (one.state(), one.refused)).collect::<Vec<_>>()
    };
    let dead = (pb::NotificationState::Refused, "the workflow is gone".to_owned());
    assert_eq!(letters(&mut client).await, [dead]);

    let retry = |name: &str| pb::RetryNotificationsRequest {
        request_id: id(),
        receiver: name.to_owned(),
        ..Default::default()
    };
    let answer = client.retry_notifications(retry("chat")).await;
    let answer = answer.expect("it is declared").into_inner();
    assert_eq!((answer.retried, answer.left), (1, 0));
    assert_eq!(letters(&mut client).await, [(pb::NotificationState::Waiting, String::new())]);
    let again = client.retry_notifications(retry("chat")).await;
    let again = again.expect("it is declared").into_inner();
    assert_eq!(again.retried, 0, "nothing fails any more");
    let status = client.retry_notifications(retry("ghost")).await.expect_err("there is none");
    check(&status, Code::NotFound, "NOT_FOUND", "holdfast list receiver");
}

#[tokio::test]
async fn whoever_tests_a_receiver_hears_what_came_of_it() {
    let (node, mut client) = started().await;
    let url = "https://teams.example/workflow";
    declare(&node, "Receiver", "chat", &[("type", "teams"), ("url", url)]).await;
    let test = |name: &str| pb::TestReceiverRequest {
        request_id: id(),
        receiver: name.to_owned(),
        ..Default::default()
    };
    let to = Destination::of_test(&"chat".parse().expect("valid"));
    // The leader's part, once the test is in the outbox.
    let send = async |result: AttemptResult| {
        let waits = |place: &OutboxPlace| place.letter.is_some() && place.refused.is_none();
        let mut views = node.replica.view();
        let written = views.wait_for(|view| view.outbox.places.get(&to).is_some_and(waits)).await;
        drop(written.expect("the node runs"));
        for change in [OutboxChange::Begin(1), OutboxChange::End(1, result)] {
            apply(&node, Command::ChangeOutbox { to: to.clone(), change });
        }
    };

    let gone = AttemptResult::Refused("it answered 404".to_owned());
    let (answer, ()) = tokio::join!(client.test_receiver(test("chat")), send(gone));
    let answer = answer.expect("it is declared").into_inner();
    assert_eq!(answer.result(), pb::TestResult::Failed);
    assert_eq!(answer.reason, "it answered 404");
    assert!(answer.next_step.contains("then holdfast apply -f FILE"), "{}", answer.next_step);

    // The next test takes the place of the refused one.
    let place = node.replica.view().current().outbox.places.get(&to).cloned();
    let place = place.expect("it was refused");
    assert!(place.refused.is_some(), "{place:?}");
    let done = AttemptResult::Done { message: None };
    let (answer, ()) = tokio::join!(client.test_receiver(test("chat")), send(done));
    let answer = answer.expect("it is declared").into_inner();
    assert_eq!((answer.result(), answer.reason.as_str()), (pb::TestResult::Delivered, ""));

    let status = client.test_receiver(test("ghost")).await.expect_err("there is none");
    check(&status, Code::NotFound, "NOT_FOUND", "holdfast list receiver");
}

#[tokio::test]
async fn a_list_names_the_silences_of_an_alert() {
    let (node, mut client) = started().await;
    report(&node, 1, true);
    for (name, matcher) in [("known", "alertname=DiskFull"), ("other", "service=shop")] {
        let until = (super::fixture::NOW + Duration::from_secs(3600)).to_string();
        let spec = serde_json::json!({ "matchers": [matcher], "comment": "c", "until": until });
        super::calls::declare(&node, holdfast_ops::resource::ResourceKind::Silence, name, spec);
    }
    let answer = client.list_alerts(pb::ListAlertsRequest::default()).await.expect("it is served");
    assert_eq!(answer.into_inner().alerts[0].silences, ["known"]);
}
