//! Objectives over gRPC, and their gate over HTTP, with figures that are computed by hand.

use std::time::Duration;

use holdfast_failover::quorum::Verdict;
use holdfast_failover::status::ServiceStatus;
use holdfast_ops::resource::{Resource, ResourceKind, ResourceSpec, Risk};
use holdfast_state::{Actor, View};
use holdfast_watch::WatchExt as _;
use holdfast_wire::Convert as _;
use holdfast_wire::pb::v1 as pb;
use holdfast_wire::pb::v1::resource_service_client::ResourceServiceClient;
use holdfast_wire::pb::v1::slo_service_client::SloServiceClient;
use serde_json::{Value, json};
use tonic::Code;
use tonic::transport::Channel;

use super::calls::{Called, TOKEN, declare};
use super::fixture::{NOW, apply, id, registry, service};
use super::refusals::check;
use crate::consensus::{AgreementError, AgreementErrorKind, Consensus as _};
use crate::monitoring::deploy_gate::{GateQuestion, unhealthy};

type Slos = SloServiceClient<Channel>;

/// Starts a node with the services `shop` and `web`.
async fn start() -> (Called, Slos) {
    let called = Called::start().await;
    let mut registry = registry(&called.node).await;
    for name in ["shop", "web"] {
        registry.apply_service(apply(service(name))).await.expect("it is possible");
    }
    let slos = SloServiceClient::new(called.node.channel().await);
    (called, slos)
}

/// Declares an objective that allows one bad event in a hundred.
fn objective(called: &Called, name: &str, service: &str) {
    let windows = ["28d", "month Asia/Tokyo"];
    let spec =
        json!({ "service": service, "target": 99, "indicator": "events", "windows": windows });
    declare(&called.node, ResourceKind::Slo, name, spec);
}

fn events(name: &str, bad: u64) -> pb::ReportEventsRequest {
    let name = name.to_owned();
    pb::ReportEventsRequest { request_id: id(), name, total: 1000, bad, ..Default::default() }
}

fn get(name: &str) -> pb::GetSloRequest {
    pb::GetSloRequest { name: name.to_owned(), ..Default::default() }
}

#[tokio::test]
async fn a_list_has_the_worst_first_and_comes_in_pages() {
    let (called, mut slos) = start().await;
    for (name, bad) in [("a", Some(1)), ("b", None), ("c", Some(20)), ("d", Some(8))] {
        objective(&called, name, if name == "d" { "web" } else { "shop" });
        if let Some(bad) = bad {
            slos.report_events(events(name, bad)).await.expect("they are counted");
        }
    }
    let mut list = async |asked| slos.list_slos(asked).await.expect("a page").into_inner();
    let seen = |page: &pb::ListSlosResponse| -> Vec<String> {
        page.slos.iter().map(|slo| format!("{} {:?}", slo.name, slo.condition())).collect()
    };
    let first = list(pb::ListSlosRequest { page_size: 3, ..Default::default() }).await;
    assert_eq!(seen(&first), ["c Exhausted", "d AtRisk", "b NoData"]);
    let page_token = first.next_page_token;
    let last = list(pb::ListSlosRequest { page_token, ..Default::default() }).await;
    assert_eq!(seen(&last), ["a Healthy"]);
    assert_eq!((last.total, last.next_page_token.as_str()), (4, ""));
    for only in [
        pb::ListSlosRequest { service: "web".into(), ..Default::default() },
        pb::ListSlosRequest { contains: "we".into(), ..Default::default() },
        pb::ListSlosRequest { condition: pb::SloCondition::AtRisk.into(), ..Default::default() },
    ] {
        assert_eq!(seen(&list(only).await), ["d AtRisk"]);
    }
}

#[tokio::test]
async fn an_exclusion_changes_the_adjusted_figures_alone() {
    let (called, mut slos) = start().await;
    objective(&called, "up", "shop");
    let outage = events("up", 30);
    for _ in 0..2 {
        slos.report_events(outage.clone()).await.expect("a repeated report counts once");
    }
    called.node.replica.pass(Duration::from_secs(60));
    slos.report_events(events("up", 5)).await.expect("the next minute");
    let exclusion = json!({
        "type": "force_majeure", "matchers": ["slo=up"], "reason": "a storm",
        "from": "2026-01-01T00:00:00Z", "until": "2026-01-01T00:01:00Z",
        "author": "ann", "approved_by": "ben",
    });
    declare(&called.node, ResourceKind::Exclusion, "storm", exclusion);

    let asked = pb::GetSloRequest { points: 2, window: "month".into(), ..get("up") };
    let answer = slos.get_slo(asked).await.expect("it exists").into_inner();
    let windows = answer.slo.expect("a summary").windows;
    for window in &windows {
        let (raw, adjusted) = (window.raw.expect("raw"), window.adjusted.expect("adjusted"));
        assert_eq!((raw.availability, raw.remaining), (Some(0.9825), Some(-0.75)));
        assert_eq!((adjusted.availability, adjusted.remaining), (Some(0.9975), Some(0.75)));
    }
    // January began nine hours earlier in Tokyo.
    assert_eq!((windows[1].zone.as_str(), NOW.0 - windows[1].from_ms), ("Asia/Tokyo", 32_400_000));
    let series = answer.series.iter();
    let series = series.map(|it| (it.availability, it.raw_remaining, it.adjusted_remaining));
    let expected = [(Some(0.97), Some(-2.0), Some(1.0)), (Some(0.995), Some(-0.75), Some(0.75))];
    assert_eq!(series.collect::<Vec<_>>(), expected);
    let [storm] = &answer.exclusions[..] else { panic!("{:?}", answer.exclusions) };
    assert_eq!((&*storm.author, &*storm.approved_by, storm.retroactive), ("ann", "ben", true));
    assert_eq!(answer.burn_rules[0].threshold, 13.44);
}

#[tokio::test]
async fn figures_go_by_the_time_of_the_group_and_stale_ones_end_with_the_last_contact() {
    let (called, mut slos) = start().await;
    objective(&called, "up", "shop");
    slos.report_events(events("up", 500)).await.expect("they are counted");
    let (contact, month) = (called.node.replica.known_until(), Duration::from_secs(30 * 86_400));
    assert_eq!(called.ask("GET /gate?service=shop", TOKEN, "").await.0, 409);
    *called.node.replica.since_contact.lock().expect("not poisoned") = month;
    assert_eq!(called.ask("GET /gate?service=shop", TOKEN, "").await.0, 200);
    for (consistency, at) in
        [(pb::Consistency::Linearizable, contact + month), (pb::Consistency::Stale, contact)]
    {
        let asked = pb::GetSloRequest { consistency: consistency.into(), ..get("up") };
        assert_eq!(slos.get_slo(asked).await.expect("it exists").into_inner().at_ms, at.0);
    }
}

#[tokio::test]
async fn wrong_requests_name_their_field() {
    let (called, mut slos) = start().await;
    objective(&called, "up", "shop");
    let wrong = |status: tonic::Status, said: &str| {
        assert_eq!(status.code(), Code::InvalidArgument, "{status}");
        assert!(status.message().contains(said), "{status}");
    };
    wrong(slos.report_events(events("up", 1001)).await.expect_err("bad"), "more than total");
    let many = pb::ReportEventsRequest { total: u64::MAX, ..events("up", 0) };
    wrong(slos.report_events(many).await.expect_err("many"), "total");
    let old = pb::ReportEventsRequest { at_ms: Some(0), ..events("up", 0) };
    wrong(slos.report_events(old).await.expect_err("old"), "is closed");
    let fine = pb::GetSloRequest { points: 501, ..get("up") };
    wrong(slos.get_slo(fine).await.expect_err("points"), "at most 500");
    let week = pb::GetSloRequest { window: "week".into(), ..get("up") };
    wrong(slos.get_slo(week).await.expect_err("window"), "has only 28d, month");
    check(&slos.get_slo(get("down")).await.expect_err("none"), Code::NotFound, "NOT_FOUND", "down");
}

#[tokio::test]
async fn an_unknown_zone_and_a_query_without_its_window_are_refused() {
    let (called, _) = start().await;
    let mut resources = ResourceServiceClient::new(called.node.channel().await);
    let (slice, running) = ("sum(increase(a[{{.window}}]))", "sum(a)");
    for (window, bad, counter, said) in [
        ("month Europe/Paris", slice, false, ""),
        ("month Paris", slice, false, "write Europe/Paris"),
        ("28d", running, false, "prometheus.bad"),
        ("28d", running, true, ""),
    ] {
        let source =
            json!({ "url": "https://a.example", "total": slice, "bad": bad, "counter": counter });
        let spec = json!({
            "service": "shop", "target": 99, "windows": [window],
            "indicator": "prometheus", "prometheus": source,
        });
        let spec = ResourceSpec::read(ResourceKind::Slo, spec).expect("its shape is right");
        let resource = Some(Resource { name: "up".parse().expect("a name"), spec }.to_proto());
        let request = pb::ApplyResourceRequest { request_id: id(), resource, ..Default::default() };
        let refusal = resources.apply_resource(request).await.err();
        let refusal = refusal.map(|status| status.message().to_owned()).unwrap_or_default();
        assert!(refusal.contains(said) && refusal.is_empty() == said.is_empty(), "{refusal}");
    }
}

#[tokio::test]
async fn the_http_gate_tells_nothing_to_a_caller_without_a_role() {
    let (called, _) = start().await;
    for (subject, status) in [("workload:other", 403), ("workload:prometheus", 200)] {
        let binding = json!({ "role": "deployer", "subjects": [subject] });
        declare(&called.node, ResourceKind::Binding, "programs", binding);
        let (got, body) = called.ask("GET /gate?service=web", TOKEN, "").await;
        assert_eq!(got, status, "{subject}: {body}");
    }
}

#[tokio::test]
async fn a_service_is_healthy_for_the_gate_only_while_all_its_endpoints_are_up() {
    let (called, _) = start().await;
    let view = called.node.replica.view().current();
    let mut status = ServiceStatus::clone(view.services.values().next().expect("there are two"));
    status.endpoints.iter_mut().for_each(|endpoint| endpoint.verdict = Verdict::Up);
    assert_eq!(unhealthy(&status), None);
    for verdict in [Verdict::Down, Verdict::Unknown] {
        status.endpoints[1].verdict = verdict;
        assert!(unhealthy(&status).is_some(), "{verdict:?}");
    }
}

#[tokio::test]
async fn stopped_monitoring_makes_the_gate_warn_unless_it_blocks() {
    let (called, mut slos) = start().await;
    for (name, bad) in [("shop", 10), ("web", 1)] {
        objective(&called, name, name);
        slos.report_events(events(name, bad)).await.expect("they are counted");
    }
    let replica = &*called.node.replica;
    let view = View { monitoring_stopped: Some(7), ..View::clone(&replica.view().current()) };
    for (service, decision) in [("web", pb::GateAnswer::Warn), ("shop", pb::GateAnswer::Block)] {
        let question = GateQuestion {
            service: service.parse().expect("an id"),
            risk: Risk::Medium,
            security: false,
            require_healthy: false,
            by: Actor::system(),
        };
        let answer = question.answer(&view, replica.time(), replica, Duration::from_secs(1)).await;
        let answer = answer.expect("the service exists");
        assert_eq!((answer.decision(), answer.objectives[0].decision()), (decision, decision));
        assert!(answer.reason.contains("monitoring is stopped"), "{}", answer.reason);
    }
}

#[tokio::test]
async fn the_status_of_the_http_gate_is_its_decision() {
    let (called, mut slos) = start().await;
    for (name, bad) in [("shop", 10), ("web", 1)] {
        objective(&called, name, name);
        slos.report_events(events(name, bad)).await.expect("they are counted");
    }
    let changes = || called.node.replica.view().current().changes.iter().count();
    for (request, status, decision, recorded) in [
        ("GET /gate?service=web", 200, json!("allow"), 0),
        ("GET /gate?service=web&require_healthy=true", 409, json!("block"), 0),
        ("POST /gate?service=web&security=true", 200, json!("allow"), 0),
        ("GET /gate?service=shop", 409, json!("block"), 0),
        ("GET /gate?service=shop&risk=low", 200, json!("warn"), 0),
        ("GET /gate?service=shop&security=true", 400, Value::Null, 0),
        ("POST /gate?service=shop&security=true", 200, json!("warn"), 1),
        // A client that repeats its question makes no second record.
        ("POST /gate?service=shop&security=true", 200, json!("warn"), 1),
        ("GET /gate?service=shpo", 404, Value::Null, 1),
        ("GET /gate?service=web&rsik=high", 400, Value::Null, 1),
        ("GET /gate?service=web&risk=none", 400, Value::Null, 1),
        ("GET /gate", 400, Value::Null, 1),
    ] {
        let (got, body) = called.ask(request, TOKEN, "").await;
        let seen = (got, &body["decision"], changes());
        assert_eq!(seen, (status, &decision, recorded), "{request}: {body}");
    }
    assert_eq!(called.ask("GET /gate?service=web", "X-None: 1", "").await.0, 401);
    let lost = AgreementError { kind: AgreementErrorKind::Unknown, message: "no quorum".into() };
    *called.node.replica.broken.lock().expect("not poisoned") = Some(lost);
    assert_eq!(called.ask("GET /gate?service=web", TOKEN, "").await.0, 503);
}

#[tokio::test]
async fn an_objective_comes_with_the_problem_that_the_node_knows() {
    let (called, mut slos) = start().await;
    objective(&called, "unanswered", "shop");
    objective(&called, "well", "shop");
    let listed = slos.list_slos(pb::ListSlosRequest::default()).await.expect("a page").into_inner();
    let problems: Vec<&str> = listed.slos.iter().map(|slo| &*slo.indicator_problem).collect();
    assert_eq!(problems, ["it answered 503", ""]);
    let shown = slos.get_slo(get("unanswered")).await.expect("it exists").into_inner();
    assert_eq!(shown.slo.expect("a summary").indicator_problem, "it answered 503");
}

#[tokio::test]
async fn an_objective_whose_burn_alert_fires_is_not_healthy() {
    let (called, mut slos) = start().await;
    objective(&called, "up", "shop");
    let busy = pb::ReportEventsRequest { total: 10_000_000, ..events("up", 0) };
    slos.report_events(busy).await.expect("they are counted");
    called.node.replica.pass(Duration::from_secs(7200));
    // This spends 15 % of the budget.
    for _ in 0..15 {
        called.node.replica.pass(Duration::from_secs(60));
        slos.report_events(events("up", 1000)).await.expect("they are counted");
    }
    let slo =
        slos.get_slo(get("up")).await.expect("it exists").into_inner().slo.expect("a summary");
    assert_eq!(slo.condition(), pb::SloCondition::Burning, "{slo:?}");
    assert!(slo.windows.iter().all(|window| window.condition == slo.condition), "{slo:?}");
}

#[tokio::test]
async fn a_waiver_does_not_open_the_gate_for_the_login_of_its_approver() {
    let (called, mut slos) = start().await;
    let spec = json!({
        "service": "shop", "target": 99, "indicator": "events", "windows": ["28d"],
        "waivers": [{ "approved_by": "ann", "reason": "hotfix", "until": "2026-01-01T02:00:00Z" }],
    });
    declare(&called.node, ResourceKind::Slo, "up", spec);
    slos.report_events(events("up", 500)).await.expect("they are counted");
    let group = &*called.node.replica;
    let view = group.view().current();
    for (login, expected) in
        [("ann@example.com", pb::GateAnswer::Block), ("ben@example.com", pb::GateAnswer::Warn)]
    {
        let question = GateQuestion {
            service: "shop".parse().expect("an id"),
            risk: Risk::High,
            security: false,
            require_healthy: false,
            by: Actor::single_sign_on(login, &[]),
        };
        let answer = question.answer(&view, group.time(), group, Duration::from_secs(1)).await;
        let answer = answer.expect("the service exists");
        assert_eq!(answer.decision(), expected, "{login}");
        assert_eq!(answer.reason.contains("a name like yours"), expected == pb::GateAnswer::Block);
    }
}
