//! Calls from outside over a real socket: what Prometheus, amtool and PagerDuty send, and what they get.

use std::net::SocketAddr;
use std::time::Duration;

use data_encoding::HEXLOWER;
use holdfast_ops::alert::Span;
use holdfast_ops::resource::{Resource, ResourceKey, ResourceKind, ResourceSpec};
use holdfast_state::regions::registry::RegionChange;
use holdfast_state::resources::window_schedule::Plan;
use holdfast_state::{Actor, Command};
use holdfast_types::ResourceName;
use holdfast_watch::WatchExt as _;
use holdfast_wire::command::Proposal;
use ring::digest::{SHA256, digest};
use ring::hmac;
use serde_json::{Value, json};
use tokio::io::{AsyncBufReadExt as _, AsyncReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::net::{TcpListener, TcpStream};
use tokio::time::timeout;
use tokio_util::sync::{CancellationToken, DropGuard};

use super::access::begin;
use super::fixture::{NOW, Node, deps};
use crate::consensus::Consensus as _;
use crate::{CallerToken, CallsConfig, CallsDeps, serve_calls};

pub(super) const TOKEN: &str = "Authorization: Bearer secret";

/// A node that takes calls, until it is dropped.
pub(super) struct Called {
    pub(super) node: Node,
    address: SocketAddr,
    _serving: DropGuard,
}

fn apply(node: &Node, command: Command) {
    let proposal = Proposal { request_id: None, actor: Actor::system(), command, digest: None };
    node.replica.apply(proposal).result.expect("it is possible");
}

/// Lets the time of the group pass.
fn pass(node: &Node, time: Duration) {
    node.replica.pass(time);
    apply(node, Command::AdvanceTime);
}

pub(super) fn declare(node: &Node, kind: ResourceKind, name: &str, spec: Value) {
    let spec = ResourceSpec::read(kind, spec).expect("valid");
    let name = ResourceName::new(name).expect("valid");
    apply(node, Command::ApplyResource { resource: Resource { name, spec }, if_revision: None });
}

/// Declares a maintenance window that is under way for an hour.
pub(super) fn begin_window(node: &Node, name: &str, window: Value) {
    declare(node, ResourceKind::Maintenance, name, window);
    let key: ResourceKey = format!("maintenance/{name}").parse().expect("a key");
    let declared = node.replica.view().current().resources.get(&key).map(|it| it.revision);
    let until = NOW + Duration::from_secs(3600);
    let plan = Plan {
        declared: declared.expect("it is stored"),
        rules: "2026c".to_owned(),
        until,
        spans: vec![Span { from: NOW, until }],
    };
    apply(node, Command::RecordPlan { term: 1, key, plan });
}

impl Called {
    pub(super) async fn start() -> Self {
        let node = Node::start().await;
        begin(&node);
        let all = deps(&node.replica);
        let deps = CallsDeps {
            agreement: all.agreement,
            facts: all.facts,
            clock: all.clock,
            guests: crate::RegionRouter::default(),
        };
        let digest = HEXLOWER.encode(digest(&SHA256, b"secret").as_ref());
        let config = CallsConfig {
            callers: vec![CallerToken { name: "prometheus".to_owned(), digest }],
            pagerduty: Some("secret".to_owned()),
            ..CallsConfig::default()
        };
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
        let address = listener.local_addr().expect("bound");
        let stop = CancellationToken::new();
        tokio::spawn(serve_calls(listener, config, deps, stop.clone().cancelled_owned()));
        Self { node, address, _serving: stop.drop_guard() }
    }

    /// Sends a request. Returns the whole answer.
    pub(super) async fn send(&self, request: &str, header: &str, body: &str) -> String {
        let mut stream = TcpStream::connect(self.address).await.expect("it listens");
        let length = body.len();
        let head = format!("{request} HTTP/1.1\r\nHost: agent\r\nConnection: close\r\n{header}");
        let text = format!("{head}\r\nContent-Length: {length}\r\n\r\n{body}");
        stream.write_all(text.as_bytes()).await.expect("it reads");
        let mut answer = String::new();
        stream.read_to_string(&mut answer).await.expect("it answers");
        answer
    }

    /// Sends a request. Returns the status, and the body as JSON; null if it is something else.
    pub(super) async fn ask(&self, request: &str, header: &str, body: &str) -> (u16, Value) {
        let answer = self.send(request, header, body).await;
        let (head, body) = answer.split_once("\r\n\r\n").expect("a whole answer");
        let status = head.split(' ').nth(1).and_then(|status| status.parse().ok());
        (status.expect("a status"), serde_json::from_str(body).unwrap_or_default())
    }

    /// Begins a request whose body never comes.
    ///
    /// Returns the connection, and the first line of the answer. `100` says that the agent waits.
    async fn hold(&self, path: &str) -> (BufReader<TcpStream>, String) {
        let mut stream = TcpStream::connect(self.address).await.expect("it listens");
        let headers = "Host: agent\r\nContent-Length: 9\r\nExpect: 100-continue";
        let head = format!("POST {path} HTTP/1.1\r\n{headers}\r\n\r\n");
        stream.write_all(head.as_bytes()).await.expect("it reads");
        let (mut stream, mut line) = (BufReader::new(stream), String::new());
        stream.read_line(&mut line).await.expect("it answers");
        (stream, line)
    }

    pub(super) async fn get(&self, path: &str) -> Value {
        let (status, body) = self.ask(&format!("GET {path}"), TOKEN, "").await;
        assert_eq!(status, 200, "{path}: {body}");
        body
    }

    pub(super) async fn post(&self, path: &str, body: &Value) -> (u16, Value) {
        self.ask(&format!("POST {path}"), TOKEN, &body.to_string()).await
    }
}

fn latency() -> Value {
    json!([{
        "labels": { "alertname": "Latency", "severity": "critical" },
        "annotations": { "summary": "slow answers" },
        "startsAt": "2025-12-31T23:59:00Z",
        "endsAt": "2026-01-01T00:04:00Z",
        "generatorURL": "http://prometheus.example/graph",
    }])
}

#[tokio::test]
async fn an_alert_of_prometheus_is_listed_as_alertmanager_would() {
    let called = Called::start().await;
    let chat = json!({ "type": "teams", "url": "https://a.example/" });
    declare(&called.node, ResourceKind::Receiver, "chat", chat);
    declare(&called.node, ResourceKind::AlertRoute, "main", json!({ "receiver": "chat" }));
    assert_eq!(called.post("/api/v2/alerts", &latency()).await, (200, Value::Null));
    let alerts = called.get("/api/v2/alerts?filter=alertname%3D%22Latency%22&receiver=ch.*").await;
    let alert = &alerts[0];
    assert_eq!(alert["labels"], latency()[0]["labels"]);
    assert_eq!(alert["annotations"], latency()[0]["annotations"]);
    assert_eq!(alert["startsAt"], "2025-12-31T23:59:00.000Z");
    assert_eq!(alert["fingerprint"], "9cec5a7d562b30aa");
    assert_eq!(alert["receivers"], json!([{ "name": "chat" }]));
    let status = json!({ "state": "active", "silencedBy": [], "inhibitedBy": [], "mutedBy": [] });
    assert_eq!(alert["status"], status);
    assert_eq!(called.get("/api/v2/alerts?filter=severity%3Dinfo").await, json!([]));
    assert_eq!(called.get("/api/v2/alerts?receiver=pager").await, json!([]));
    let groups = called.get("/api/v2/alerts/groups").await;
    assert_eq!(groups[0]["receiver"]["name"], "chat");
    assert_eq!(groups[0]["alerts"][0]["fingerprint"], alert["fingerprint"]);

    let entries = called.node.replica.commands.lock().expect("not poisoned").len();
    assert_eq!(called.post("/api/v2/alerts", &latency()).await.0, 200);
    let after = called.node.replica.commands.lock().expect("not poisoned").len();
    assert_eq!(after, entries, "a repetition that says nothing new is not logged");
}

#[tokio::test]
async fn an_alert_names_the_maintenance_window_that_mutes_it() {
    let called = Called::start().await;
    let window = json!({
        "matchers": ["severity=critical"],
        "effects": ["mute"],
        "reason": "a new switch",
        "start": "2026-01-01T00:00 UTC",
        "duration": "1h",
    });
    begin_window(&called.node, "racks", window);
    assert_eq!(called.post("/api/v2/alerts", &latency()).await, (200, Value::Null));
    let alerts = called.get("/api/v2/alerts").await;
    assert_eq!(alerts[0]["status"]["mutedBy"], json!(["racks"]));
    assert_eq!(alerts[0]["status"]["state"], "suppressed");
    assert_eq!(called.get("/api/v2/alerts?muted=false").await, json!([]));
}

#[tokio::test]
async fn a_wrong_alert_does_not_hold_up_the_others() {
    let called = Called::start().await;
    let mut alerts = latency();
    alerts.as_array_mut().expect("a list").insert(0, json!({ "labels": {} }));
    let (status, why) = called.post("/api/v2/alerts", &alerts).await;
    assert_eq!(status, 400);
    let why = why.as_str().unwrap_or_default();
    assert!(why.starts_with("alert 0: labels: "), "{why}");
    assert_eq!(called.get("/api/v2/alerts").await.as_array().map(Vec::len), Some(1));
}

#[tokio::test]
async fn amtool_silences_an_alert_and_ends_the_silence() {
    let called = Called::start().await;
    called.post("/api/v2/alerts", &latency()).await;
    let silence = json!({
        "matchers": [{ "name": "alertname", "value": "Lat.*", "isRegex": true, "isEqual": true }],
        "startsAt": "2026-01-01T00:00:00Z",
        "endsAt": "2026-01-01T02:00:00Z",
        "createdBy": "ann",
        "comment": "a new switch",
    });
    let (status, answer) = called.post("/api/v2/silences", &silence).await;
    assert_eq!(status, 200, "{answer}");
    let id = answer["silenceID"].as_str().expect("it has an id").to_owned();
    let alerts = called.get("/api/v2/alerts").await;
    assert_eq!(alerts[0]["status"]["state"], "suppressed");
    assert_eq!(alerts[0]["status"]["silencedBy"], json!([id]));
    assert_eq!(called.get("/api/v2/alerts?silenced=false").await, json!([]));
    let listed = called.get("/api/v2/silences?filter=alertname%3D~%22Lat.%2B%22").await;
    assert_eq!(listed[0]["matchers"], silence["matchers"]);
    assert_eq!(listed[0]["createdBy"], "prometheus");
    assert_eq!(listed[0]["comment"], "ann: a new switch");

    let path = format!("/api/v2/silence/{id}");
    assert_eq!(called.get(&path).await, listed[0]);
    assert_eq!(called.ask(&format!("DELETE {path}"), TOKEN, "").await.0, 200);
    assert_eq!(called.ask(&format!("DELETE {path}"), TOKEN, "").await.0, 404);
    assert_eq!(called.get("/api/v2/silences?expired=false").await, json!([]));
    let ended = called.get("/api/v2/silences").await;
    assert_eq!(ended[0]["status"]["state"], "expired");
    let ended_at = ended[0]["endsAt"].as_str().unwrap_or_default();
    assert!(ended_at.starts_with("2026-01-01T00:00:00."), "{ended_at}");
    assert_eq!(called.get(&path).await, ended[0]);
    for field in ["id", "matchers", "createdBy", "comment"] {
        assert_eq!(ended[0][field], listed[0][field], "{field}");
    }
    pass(&called.node, Duration::from_secs(5 * 86_400));
    assert_eq!(called.get("/api/v2/silences").await, json!([]), "it ended long ago");
}

#[tokio::test]
async fn a_silence_that_ends_too_late_is_refused() {
    let called = Called::start().await;
    let endless = json!({
        "matchers": [{ "name": "alertname", "value": "Latency" }],
        "endsAt": "2027-01-01T00:00:00Z",
        "comment": "a new switch",
    });
    let (status, why) = called.post("/api/v2/silences", &endless).await;
    assert_eq!(status, 400, "{why}");
    assert!(why.as_str().is_some_and(|why| why.contains("a silence lasts at most")), "{why}");
}

#[tokio::test]
async fn a_silence_that_begins_later_mutes_nothing_before() {
    let called = Called::start().await;
    called.post("/api/v2/alerts", &latency()).await;
    let silence = json!({
        "matchers": [{ "name": "alertname", "value": "Latency" }],
        "startsAt": "2026-01-01T00:02:00Z",
        "endsAt": "2026-01-01T00:03:00Z",
        "comment": "a new switch",
    });
    let (status, answer) = called.post("/api/v2/silences", &silence).await;
    assert_eq!(status, 200, "{answer}");
    for (is_muted, state, alert) in [(false, "pending", "active"), (true, "active", "suppressed")] {
        let listed = called.get("/api/v2/silences").await;
        assert_eq!(listed[0]["status"]["state"], state);
        assert_eq!(listed[0]["startsAt"], "2026-01-01T00:02:00.000Z");
        assert_eq!(called.get(&format!("/api/v2/silences?{state}=false")).await, json!([]));
        let alerts = called.get("/api/v2/alerts").await;
        assert_eq!(alerts[0]["status"]["state"], alert);
        let muting = alerts[0]["status"]["silencedBy"].as_array().map(Vec::len);
        assert_eq!(muting, Some(usize::from(is_muted)));
        pass(&called.node, Duration::from_secs(120));
    }
}

#[tokio::test]
async fn a_silence_without_matchers_is_refused_with_its_field() {
    let called = Called::start().await;
    let ends_at = "2026-01-01T02:00:00Z";
    for silence in [
        json!({ "endsAt": ends_at, "comment": "a new switch" }),
        json!({ "endsAt": ends_at, "comment": "a new switch", "matchers": [] }),
    ] {
        let refused = called.post("/api/v2/silences", &silence).await;
        assert_eq!(refused, (400, json!("matchers: at least one is required")), "{silence}");
    }
}

#[tokio::test]
async fn a_silence_whose_matchers_change_gets_a_new_id_and_the_old_one_ends() {
    let called = Called::start().await;
    let matcher = |name: &str, value: &str| json!({ "name": name, "value": value });
    let mut silence = json!({
        "matchers": [matcher("alertname", "Latency"), matcher("region", "eu")],
        "endsAt": "2026-01-01T02:00:00Z",
        "comment": "a new switch",
    });
    let (status, answer) = called.post("/api/v2/silences", &silence).await;
    assert_eq!(status, 200, "{answer}");
    let id = answer["silenceID"].clone();
    silence["id"] = id.clone();
    silence["endsAt"] = "2026-01-01T03:00:00Z".into();
    silence["matchers"] = json!([matcher("region", "eu"), matcher("alertname", "Latency")]);
    assert_eq!(called.post("/api/v2/silences", &silence).await.1["silenceID"], id, "a later end");

    silence["matchers"] = json!([matcher("alertname", "Latency")]);
    let (status, answer) = called.post("/api/v2/silences", &silence).await;
    assert_eq!(status, 200, "{answer}");
    assert_ne!(answer["silenceID"], id);
    let listed = called.get("/api/v2/silences?expired=false").await;
    let ids: Vec<&Value> = listed.as_array().into_iter().flatten().map(|one| &one["id"]).collect();
    assert_eq!(ids, [&answer["silenceID"]]);
    let (status, again) = called.post("/api/v2/silences", &silence).await;
    assert_eq!(status, 200, "{again}");
    assert!(![&id, &answer["silenceID"]].contains(&&again["silenceID"]), "the old one has ended");
    silence["id"] = "ghost".into();
    assert_eq!(called.post("/api/v2/silences", &silence).await.0, 404);
}

#[tokio::test]
async fn nobody_without_a_token_learns_more_than_that_the_agent_lives() {
    let called = Called::start().await;
    for path in ["/api/v2/alerts", "/api/v2/silences", "/api/v2/status", "/metrics"] {
        for header in ["X-None: 1", "Authorization: Bearer other"] {
            let (status, why) = called.ask(&format!("GET {path}"), header, "").await;
            assert!(status == 401 && why.is_string(), "{path}: {status} {why}");
        }
    }
    assert_eq!(called.ask("GET /-/healthy", "X-None: 1", "").await.0, 200);
    assert_eq!(called.ask("GET /-/ready", "X-None: 1", "").await.0, 200);
    assert_eq!(called.ask("GET /api/v1/alerts", TOKEN, "").await.0, 404);
    let status = called.get("/api/v2/status").await;
    assert_eq!(status["cluster"]["status"], "ready");
    let config = status["config"]["original"].as_str().unwrap_or_default();
    assert!(config.contains("\"receiver\": \"nobody\""), "{config}");
}

/// The clock is virtual: it leaps when nothing else is to be done, so the waits take no time.
#[tokio::test]
async fn only_a_known_program_keeps_its_connection_between_two_calls() {
    let called = Called::start().await;
    tokio::time::pause();
    for (header, status, is_kept) in [(TOKEN, "200", true), ("X-None: 1", "401", false)] {
        let mut stream = TcpStream::connect(called.address).await.expect("it listens");
        let request = format!("GET /api/v2/status HTTP/1.1\r\nHost: agent\r\n{header}\r\n\r\n");
        stream.write_all(request.as_bytes()).await.expect("it reads");
        let mut answer = Vec::new();
        let closed = timeout(Duration::from_secs(60), stream.read_to_end(&mut answer)).await;
        let answer = String::from_utf8_lossy(&answer);
        assert!(answer.starts_with(&format!("HTTP/1.1 {status}")), "{header}: {answer}");
        assert_eq!(closed.is_err(), is_kept, "{header}");
    }
}

#[tokio::test]
async fn strangers_who_hold_requests_open_take_no_room_from_known_programs() {
    let called = Called::start().await;
    let mut held = Vec::new();
    loop {
        let (stream, line) = called.hold("/acknowledge/pagerduty").await;
        if !line.starts_with("HTTP/1.1 100") {
            assert!(line.starts_with("HTTP/1.1 503"), "{line}");
            break;
        }
        held.push(stream);
    }
    assert!(!held.is_empty());
    assert_eq!(called.get("/api/v2/alerts").await, json!([]));
}

#[tokio::test]
async fn whoever_takes_an_incident_in_pagerduty_acknowledges_its_alerts() {
    let called = Called::start().await;
    let key = "0123456789abcdef0123456789abcdef";
    let pager = json!({ "type": "pagerduty", "routing_key": key });
    declare(&called.node, ResourceKind::Receiver, "pager", pager);
    declare(&called.node, ResourceKind::AlertRoute, "main", json!({ "receiver": "pager" }));
    let binding = json!({ "role": "operator", "subjects": ["workload:pagerduty"] });
    declare(&called.node, ResourceKind::Binding, "answers", binding);
    called.post("/api/v2/alerts", &latency()).await;
    pass(&called.node, Duration::from_secs(30));
    let view = called.node.replica.view().current();
    let group = view.groups.keys().next().expect("somebody was told");
    let event = |event_type: &str, at: &str| {
        let event = json!({
            "event_type": event_type,
            "occurred_at": at,
            "agent": { "summary": "Ann" },
            "data": { "incident_key": format!("demo/{group}") },
        });
        json!({ "event": event }).to_string()
    };
    let sign = |secret: &str, body: &str| {
        let key = hmac::Key::new(hmac::HMAC_SHA256, secret.as_bytes());
        let tag = HEXLOWER.encode(hmac::sign(&key, body.as_bytes()).as_ref());
        format!("X-PagerDuty-Signature: v1=00,v1={tag}")
    };
    let answered = || {
        let view = called.node.replica.view().current();
        let alert = view.alerts.values().next().expect("it fires").acknowledged.clone();
        alert.map(|one| (one.by, one.comment))
    };
    let path = "POST /acknowledge/pagerduty";
    let body = event("incident.acknowledged", "2026-01-01T00:00:40Z");
    let (status, why) = called.ask(path, &sign("wrong", &body), &body).await;
    assert!(status == 401 && why.to_string().contains("secrets.pagerduty"), "{status} {why}");
    let late = event("incident.acknowledged", "2025-12-31T12:00:00Z");
    assert_eq!(called.ask(path, &sign("secret", &late), &late).await.0, 200);
    assert_eq!(answered(), None, "somebody took an earlier incident");
    let (status, why) = called.ask(path, &sign("secret", &body), &body).await;
    assert_eq!(status, 200, "{why}");
    assert_eq!(answered(), Some(("pagerduty".to_owned(), "by Ann".to_owned())));
    let body = event("incident.unacknowledged", "2026-01-01T00:00:50Z");
    assert_eq!(called.ask(path, &sign("secret", &body), &body).await.0, 200);
    assert_eq!(answered(), None);
    // Without a key, the reference in the title names the alerts.
    let body = event("incident.resolved", "2026-01-01T00:00:55Z");
    let mut body: Value = serde_json::from_str(&body).expect("JSON");
    let hash = digest(&SHA256, format!("demo/{group}").as_bytes());
    let title = format!("slow [hf:{:.12}]", HEXLOWER.encode(hash.as_ref()));
    body["event"]["data"] = json!({ "incident_key": null, "title": title });
    let body = body.to_string();
    assert_eq!(called.ask(path, &sign("secret", &body), &body).await.0, 200);
    let comment = "resolved in PagerDuty by Ann".to_owned();
    assert_eq!(answered(), Some(("pagerduty".to_owned(), comment)), "nobody is called again");
    let (status, why) = called.ask("POST /acknowledge/slack", "X-None: 1", "").await;
    assert!(status == 404 && why.to_string().contains("has no secrets.slack"), "{status} {why}");
}

#[tokio::test]
async fn pagerduty_gets_no_refusal_for_an_incident_of_another_region() {
    let called = Called::start().await;
    let region = "eu".parse().expect("a name");
    apply(&called.node, Command::ChangeRegion(RegionChange::Add { region }));
    let entries = || called.node.replica.commands.lock().expect("not poisoned").len();
    let before = entries();
    let data = json!({ "incident_key": "demo/eu/{}:{}" });
    let body =
        json!({ "event": { "event_type": "incident.acknowledged", "data": data } }).to_string();
    let tag = hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, b"secret"), body.as_bytes());
    let signature = format!("X-PagerDuty-Signature: v1={}", HEXLOWER.encode(tag.as_ref()));
    let (status, why) = called.ask("POST /acknowledge/pagerduty", &signature, &body).await;
    assert_eq!((status, entries()), (200, before), "{why}");
}
