//! Deployments that a CI reports over a real socket.

use holdfast_watch::WatchExt as _;
use serde_json::{Value, json};

use super::calls::{Called, TOKEN};
use super::fixture::{apply, registry, service};
use crate::consensus::Consensus as _;

const PATH: &str = "/changes";

async fn started() -> Called {
    let called = Called::start().await;
    let declared = registry(&called.node).await.apply_service(apply(service("shop"))).await;
    declared.expect("it is possible");
    called
}

fn begin(id: &str) -> Value {
    json!({
        "event": "begin", "id": id, "text": "release 7", "service": "shop", "region": "eu",
        "author": "ann", "link": "https://ci.example/7", "ticket": "OPS-7", "reason": "a new cart",
        "rollback": "deploy 6",
    })
}

#[tokio::test]
async fn a_ci_reports_a_deployment_and_may_repeat_itself() {
    let called = started().await;
    let (status, begun) = called.post(PATH, &begin("812")).await;
    assert_eq!(status, 200, "{begun}");
    assert_eq!(called.post(PATH, &begin("812")).await, (200, begun.clone()));
    let end = json!({ "event": "end", "id": "812" });
    assert_eq!(called.post(PATH, &end).await, (200, begun.clone()));
    assert_eq!(called.post(PATH, &end).await, (200, begun.clone()));

    let view = called.node.replica.view().current();
    assert_eq!(view.changes.len(), 1);
    let (id, change) = view.changes.iter().next().expect("it began");
    assert_eq!(begun, json!({ "change": id.0 }));
    assert_eq!((change.author.as_str(), change.ended_at.is_some()), ("ann", true));
    let details = [&change.details.ticket, &change.details.rollback];
    assert_eq!(details, ["OPS-7", "deploy 6"]);
    assert_ne!(called.post(PATH, &begin("813")).await.1, begun, "another id, another change");
}

#[tokio::test]
async fn an_event_without_data_needs_no_body() {
    let called = started().await;
    let (status, begun) = called.post(PATH, &begin("//ci/shop 812")).await;
    assert_eq!(status, 200, "{begun}");
    let event = "ce-specversion: 1.0\r\nce-id: e-1\r\nce-source: //ci/shop\r\nce-subject: 812";
    let headers = format!("{TOKEN}\r\n{event}\r\nce-type: holdfast.change.end");
    assert_eq!(called.ask("POST /changes", &headers, "").await, (200, begun));
}

#[tokio::test]
async fn what_is_wrong_with_a_report_is_told_with_its_field() {
    let called = started().await;
    let without = |field: &str| {
        let mut report = begin("812");
        report.as_object_mut().expect("an object").remove(field);
        report
    };
    let with = |field: &str, value: &str| {
        let mut report = begin("812");
        report[field] = value.into();
        report
    };
    for (field, report, expected) in [
        ("event: ", without("event"), 400),
        ("id: ", without("id"), 400),
        ("text: ", without("text"), 400),
        ("link: ", with("link", "javascript:alert(1)"), 400),
        ("ticket: ", with("ticket", "OPS-7\nOPS-8"), 400),
        ("service: ", with("service", "No Label"), 400),
        ("service ghost ", with("service", "ghost"), 404),
        ("id: ", json!({ "event": "end", "id": "9" }), 404),
    ] {
        let (status, why) = called.post(PATH, &report).await;
        assert_eq!(status, expected, "{report}: {why}");
        assert!(why.as_str().is_some_and(|why| why.contains(field)), "{report}: {why}");
    }
    assert_eq!(called.ask("POST /changes", "X-None: 1", "{}").await.0, 401);
    assert_eq!(called.ask("POST /changes", TOKEN, "release 7").await.0, 400);
}

fn event(key: &str) -> Value {
    json!({
        "routing_key": key,
        "payload": {
            "summary": "release 7\nof shop",
            "timestamp": "2026-01-01T00:00:00Z",
            "source": "build-pipeline",
            "custom_details": { "service": "shop", "ticket": "OPS-7", "build": 812 },
        },
        "links": [{ "href": "https://ci.example/7", "text": "the build" }],
    })
}

#[tokio::test]
async fn a_ci_that_reports_to_pagerduty_only_changes_the_address() {
    let called = started().await;
    let enqueue = async |key: &str| {
        let event = event(key).to_string();
        called.ask("POST /v2/change/enqueue", "X-None: 1", &event).await
    };
    for _ in 0..2 {
        let (status, said) = enqueue("secret").await;
        assert_eq!((status, &said["status"]), (202, &json!("success")), "{said}");
    }
    let view = called.node.replica.view().current();
    assert_eq!(view.changes.len(), 1, "the second event is a repetition");
    let (id, change) = view.changes.iter().next().expect("it is there");
    let texts = [&change.text, &change.author, &change.link, &change.details.ticket];
    assert_eq!(texts, ["release 7 of shop", "build-pipeline", "https://ci.example/7", "OPS-7"]);
    assert_eq!(change.service.as_ref().map(ToString::to_string).as_deref(), Some("shop"));
    assert!(change.ended_at.is_some());
    assert_eq!(called.post(PATH, &event("")).await, (200, json!({ "change": id.0 })));

    let (status, why) = enqueue("other").await;
    assert_eq!(status, 401);
    assert!(why.as_str().is_some_and(|why| why.starts_with("routing_key: ")), "{why}");
}
