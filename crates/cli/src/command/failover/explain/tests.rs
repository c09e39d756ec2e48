//! Summaries of states and records that a single agent on loopback cannot produce.

use holdfast_types::{ServiceId, Timestamp};
use holdfast_wire::pb::v1 as pb;
use pb::event::Event;
use serde_json::json;

use super::past::Replay;
use super::present::{Facts, without_next_step};
use super::{Summary, Target};
use crate::output::Format;

fn shop() -> ServiceId {
    "shop".parse().expect("an id")
}

fn printed(summary: &Summary) -> String {
    summary.page(json!({}), "", "is").render(Format::Table, false).expect("printable")
}

fn selection(pool: &str, endpoint: &str) -> Option<pb::Selection> {
    let served = pb::Served {
        pool: pool.into(),
        endpoint: endpoint.into(),
        address: Some(pb::served::Address::Ip("192.0.2.1".into())),
        port: 80,
        weight: 1,
    };
    let (active, basis) = (Some(pool.into()), pb::Basis::Healthy as i32);
    Some(pb::Selection { active, served: vec![served], basis, ..Default::default() })
}

fn opinion(failure: Option<(pb::FailureKind, &str)>) -> pb::Evidence {
    let state = if failure.is_some() { pb::ObserverState::Down } else { pb::ObserverState::Up };
    let failure = failure.map(|(kind, detail)| pb::Failure {
        phase: pb::Phase::Connect as i32,
        kind: kind as i32,
        detail: detail.into(),
    });
    pb::Evidence { state: state as i32, failure, ..Default::default() }
}

fn reason(rule: &str, outcome: &str, text: &str) -> pb::Reason {
    pb::Reason {
        rule: rule.into(),
        outcome: outcome.into(),
        text: text.into(),
        ..Default::default()
    }
}

/// A service whose only endpoint, which is in DNS, is down for three of four observers.
fn facts() -> Facts {
    let refused = || opinion(Some((pb::FailureKind::Refused, "192.0.2.1:80")));
    let check = pb::CheckStatus {
        check: "web".into(),
        verdict: pb::Verdict::Down as i32,
        opinions: vec![
            refused(),
            refused(),
            opinion(Some((pb::FailureKind::Timeout, ""))),
            opinion(None),
        ],
        tally: None,
        ..Default::default()
    };
    let address = Some(pb::endpoint::Address::Ip("192.0.2.1".into()));
    let endpoint = pb::Endpoint { name: "e1".into(), address, port: 80, ..Default::default() };
    let mut facts = Facts { agent: "a1".into(), now: 1000, ..Facts::default() };
    facts.spec.id = "shop".into();
    facts.spec.dns =
        Some(pb::ServiceDns { name: "shop.test".into(), ttl_ms: 5000, ..Default::default() });
    facts.spec.pools =
        vec![pb::Pool { name: "eu".into(), endpoints: vec![endpoint], ..Default::default() }];
    facts.status.selection = selection("eu", "e1");
    facts.status.endpoints = vec![pb::EndpointStatus {
        endpoint: "e1".into(),
        verdict: check.verdict,
        checks: vec![check],
        ..Default::default()
    }];
    (facts.line.served, facts.line.served_down) = (1, 1);
    facts
}

#[test]
fn a_blocked_failover_has_its_cause_its_guardrail_and_its_next_step() {
    let mut facts = facts();
    let (reason_code, wanted) = (pb::BlockReason::Cooldown as i32, selection("us", "e2"));
    facts.status.blocked =
        Some(pb::Blocked { reason: reason_code, until_ms: Some(21_000), wanted });
    let mut block = reason("cooldown", "blocked", "");
    block.facts.push(pb::Fact { name: "next_step".into(), value: "holdfast pin SERVICE".into() });
    facts.reason.children.push(block);
    let summary = Summary { last_failover: "none".into(), ..facts.summary(None) };
    let expected = "shop is DOWN: endpoint e1 is down (connection refused)\n\
        dns: shop.test answers 192.0.2.1 (pool eu), TTL 5s\n\
        last failover: none\n\
        note: failover to pool us (e2) is blocked for another 20.0s, because the cooldown after the last failover is still running\n\
        next: holdfast pin shop\n\
        POOL  ENDPOINT  ADDRESS       HEALTH  DNS  AGREE  ERROR\n\
        eu    e1        192.0.2.1:80  DOWN    yes  3/4    connection refused\n";
    assert_eq!(printed(&summary), expected);
}

#[test]
fn an_older_agent_is_never_reported_as_ready_to_fail_over() {
    let mut facts = facts();
    assert_eq!(facts.summary(None).automatic_failover, None);
    facts.spec.failover.get_or_insert_default().set_mode(pb::Mode::Observe);
    let text = printed(&facts.summary(None));
    assert!(text.contains("automatic failover: not ready: failover.mode is observe"), "{text}");
}

#[test]
fn the_summary_gives_the_last_failover_without_the_audit_log() {
    let mut line = pb::ServiceLine { active: Some("us".into()), ..Default::default() };
    assert_eq!(super::failovers::describe_last_change(&line, 3000), None);
    line.summary.get_or_insert_default().last_move = Some(pb::MoveSummary {
        at_ms: 1000,
        former_pool: Some("eu".into()),
        text: "a serving endpoint went down".into(),
        ..Default::default()
    });
    let (_, text) = super::failovers::describe_last_change(&line, 3000).expect("a failover");
    assert!(text.ends_with("(age 2.0s): a serving endpoint went down"), "{text}");
}

#[test]
fn each_address_family_has_its_own_answer() {
    let mut facts = facts();
    let mut answer = selection("eu", "e1").expect("a selection");
    let family = pb::AddressFamily::Ipv6 as i32;
    let mut separate = pb::FamilyAnswer { family, ..Default::default() };
    facts.status.selection =
        Some(pb::Selection { family: Some(separate.clone()), ..answer.clone() });
    let ipv4 = "shop.test answers 192.0.2.1 (pool eu) for IPv4";
    assert_eq!(facts.summary(None).dns, format!("{ipv4} and no address for IPv6, TTL 5s"));

    let address = Some(pb::served::Address::Ip("2001:db8::1".into()));
    let (pool, endpoint) = ("us".into(), "u6".into());
    answer.served.push(pb::Served { pool, endpoint, address, port: 80, weight: 1 });
    separate.endpoints.push("u6".into());
    facts.status.selection = Some(pb::Selection { family: Some(separate), ..answer });
    let expected = format!("{ipv4} and 2001:db8::1 (pool us) for IPv6, TTL 5s");
    assert_eq!(facts.summary(None).dns, expected);
}

#[test]
fn many_notes_and_line_breaks_in_them_add_no_lines() {
    let mut facts = facts();
    facts.reason.children = vec![reason("override", "drain", "one\ntwo"); 9];
    facts.status.blocked =
        Some(pb::Blocked { reason: pb::BlockReason::Paused as i32, ..Default::default() });
    let text = printed(&facts.summary(None));
    assert_eq!(text.lines().position(|line| line.starts_with("POOL")), Some(5), "{text}");
    assert!(
        text.contains("because automatic failover is paused")
            && text.contains("and 7 more (-o wide)"),
        "{text}"
    );
}

#[test]
fn a_service_between_writers_has_no_endpoint_in_dns() {
    let mut facts = facts();
    let withdrawal = Some(pb::Withdrawal::default());
    facts.status.authorization = Some(pb::Authorization { withdrawal, ..Default::default() });
    let mut lease = reason("authorization", "withdrawn", "e1 must stop");
    lease.children.push(reason("lease", "waits", "waits for the fence hook"));
    facts.reason.children.push(lease);
    let summary = facts.summary(None);
    assert!(summary.cause.starts_with("no writer; endpoint e1 is down"), "{}", summary.cause);
    assert_eq!(summary.dns, "shop.test answers SERVFAIL, TTL 5s");
    assert_eq!(summary.notes, ["e1 must stop", "waits for the fence hook"]);
    assert!(!summary.endpoints[0].in_dns);
}

fn replayed(events: impl IntoIterator<Item = (u64, Event)>) -> Replay {
    let mut replay = Replay::default();
    for (at_ms, event) in events {
        let event = Some(pb::Event { event: Some(event) });
        replay.add(pb::AuditRecord { at_ms, index: at_ms, event, ..Default::default() });
    }
    replay
}

fn failed_over(cause: pb::Cause) -> [(u64, Event); 2] {
    let down = pb::VerdictChanged {
        endpoint: "e1".into(),
        check: "web".into(),
        after: pb::Verdict::Down as i32,
        evidence: vec![opinion(Some((pb::FailureKind::Status, "status 503")))],
        ..Default::default()
    };
    let (before, after) = (selection("eu", "e1"), selection("us", "e2"));
    let change = pb::SelectionChanged { before, after, cause: cause as i32, ..Default::default() };
    [(1000, Event::VerdictChanged(down)), (2000, Event::SelectionChanged(change))]
}

#[test]
fn a_failover_by_a_plan_names_the_failure_before_it_even_without_the_manifest() {
    let summary = replayed(failed_over(pb::Cause::Ordered)).summary(&shop(), None, Timestamp(3000));
    assert!(summary.last_failover.ends_with(": e1 failed check web (status 503)"), "{summary:?}");
    let rows = summary.endpoints.iter().map(|row| (row.endpoint.as_str(), row.in_dns));
    assert_eq!(Vec::from_iter(rows), [("e2", true), ("e1", false)]);
    assert_eq!(summary.dns, "shop answered 192.0.2.1 (pool us), TTL unknown");
}

#[test]
fn the_loss_of_the_last_pool_says_what_was_answered() {
    let mut events = failed_over(pb::Cause::Failed);
    let (_, Event::SelectionChanged(change)) = &mut events[1] else { panic!("another event") };
    change.after.as_mut().expect("a selection").basis = pb::Basis::AllDown as i32;
    let text = replayed(events).summary(&shop(), None, Timestamp(3000)).last_failover;
    assert!(text.starts_with("pool eu (e1) to no healthy pool"), "{text}");
    assert!(text.contains("no healthy endpoint was in rotation, so DNS answered 192"), "{text}");
}

#[test]
fn a_change_within_a_total_outage_names_both_answers() {
    let mut events = failed_over(pb::Cause::Ordered);
    let (_, Event::SelectionChanged(change)) = &mut events[1] else { panic!("another event") };
    for answer in change.before.iter_mut().chain(&mut change.after) {
        answer.set_basis(pb::Basis::AllDown);
    }
    let text = replayed(events).summary(&shop(), None, Timestamp(3000)).last_failover;
    assert!(text.starts_with("pool eu (e1) to pool us (e2)"), "{text}");
}

#[test]
fn only_overrides_that_cause_the_outage_come_before_other_advice() {
    let with_fact = |mut reason: pb::Reason, name: &str, value: &str| {
        reason.facts.push(pb::Fact { name: name.into(), value: value.into() });
        reason
    };
    let overridden = |id| with_fact(reason("override", "pin", ""), "override", id);
    let mut facts = facts();
    let block = with_fact(reason("manual_mode", "blocked", ""), "next_step", "holdfast pin");
    facts.reason.children = vec![overridden("7"), block];
    assert_eq!(facts.summary(None).next_step, "holdfast pin");

    facts.reason.children.push(with_fact(overridden("8"), "recovery_step", "2"));
    facts.reason.children.push(with_fact(overridden("9"), "recovery_step", "1"));
    assert_eq!(
        facts.summary(None).next_step,
        "to end override 9: holdfast override clear 9; then to end override 8: holdfast override \
         clear 8"
    );
}

#[test]
fn a_past_writer_is_in_dns_only_once_it_accepts_writes() {
    use pb::AuthorizationStep::{Expired, Granted, Unwritable, Withdrawn, Writable};
    let steps = [Withdrawn, Unwritable, Expired, Granted, Writable, Unwritable];
    let expected = ["refused", "refused", "refused", "refused", "degraded", "down"];
    let mut events = Vec::from(failed_over(pb::Cause::Failed));
    for (at_ms, (step, state)) in (3000..).zip(steps.into_iter().zip(expected)) {
        let change = pb::AuthorizationChanged { step: step as i32, ..Default::default() };
        events.push((at_ms, Event::AuthorizationChanged(change)));
        let summary = replayed(events.clone()).summary(&shop(), None, Timestamp(at_ms));
        assert_eq!(summary.state, state, "{step:?}");
        assert_eq!(summary.dns.contains("SERVFAIL"), state == "refused", "{step:?}");
    }
}

#[test]
fn a_decision_is_not_guessed_where_a_later_one_may_be_pruned() {
    let pruned = |class: pb::RetentionClass, through_ms| {
        let mut replay = replayed(failed_over(pb::Cause::Failed));
        replay.pruned.push(pb::PrunedClass { class: class as i32, records: 1, through_ms });
        replay
    };
    let at = Timestamp(3000);
    let failure = pruned(pb::RetentionClass::Incident, 2500).check_known(&shop(), at);
    assert!(failure.expect_err("it is unknown").message().contains("pruned through"));
    assert_eq!(pruned(pb::RetentionClass::Incident, 1500).check_known(&shop(), at), Ok(()));
    let notes = pruned(pb::RetentionClass::Probe, 500).summary(&shop(), None, at).notes;
    assert!(notes[0].starts_with("health records are pruned"), "{notes:?}");
}

#[test]
fn a_target_is_a_service_if_it_can_be_one() {
    for (text, object) in [
        ("shop", Some("service/shop")),
        ("eu/shop", Some("service/eu/shop")),
        ("WWW.Example.test.", Some("name/www.example.test")),
        ("eu/shop.test", None),
        ("a..test", None),
        ("Shop!", None),
    ] {
        assert_eq!(text.parse().ok().as_ref().map(Target::object).as_deref(), object, "{text}");
    }
}

/// The record of a change of the answer, caused by a failure.
fn failed(index: u64, before: &[&str], after: &[&str]) -> pb::AuditRecord {
    let [before, after] = [before, after].map(|names| {
        let served = names.iter().filter_map(|name| selection("eu", name)).flat_map(|it| it.served);
        Some(pb::Selection { served: served.collect(), ..selection("eu", "")? })
    });
    let cause = pb::Cause::Failed as i32;
    let change = pb::SelectionChanged { before, after, cause, ..Default::default() };
    let event = Some(pb::Event { event: Some(Event::SelectionChanged(change)) });
    pb::AuditRecord { index, event, ..Default::default() }
}

#[test]
fn another_order_of_the_same_endpoints_is_no_failover() {
    assert!(
        holdfast_present::moves::traffic_change(&failed(1, &["e4", "e6"], &["e6", "e4"])).is_none()
    );
    assert!(holdfast_present::moves::traffic_change(&failed(1, &["e4", "e6"], &["e4"])).is_some());
}

/// The record of an endpoint that failed check `web`.
fn went_down(index: u64, endpoint: &str) -> pb::AuditRecord {
    let down = Event::VerdictChanged(pb::VerdictChanged {
        endpoint: endpoint.into(),
        check: "web".into(),
        after: pb::Verdict::Down as i32,
        ..Default::default()
    });
    let event = Some(pb::Event { event: Some(down) });
    pb::AuditRecord { index, event, ..Default::default() }
}

#[test]
fn a_held_failover_of_ipv6_ignores_endpoints_that_left_while_healthy() {
    let mut failback = failed(3, &["u4"], &["x4"]);
    if let Some(pb::Event { event: Some(Event::SelectionChanged(change)) }) = &mut failback.event {
        change.cause = pb::Cause::Recovered as i32;
    }
    let records = [
        went_down(1, "e6"),
        failed(1, &["e6", "u4"], &["u4"]),
        failback,
        went_down(4, "u4"),
        failed(5, &["x4"], &["e4"]),
        failed(6, &["e4"], &["e4", "u6"]),
    ];
    let (_, text) = super::failovers::describe(&records[5], &records, None, 0).expect("a failover");
    assert!(text.ends_with(": e6 failed check web"), "{text}");
}

#[test]
fn a_held_failover_of_ipv6_names_the_endpoint_that_was_withdrawn() {
    let down = went_down(1, "e6");
    let records = [down, failed(1, &["e4", "e6"], &["e4"]), failed(2, &["e4"], &["e4", "u6"])];
    let (_, text) = super::failovers::describe(&records[2], &records, None, 0).expect("a failover");
    assert!(text.ends_with(": e6 failed check web"), "{text}");
}

#[test]
fn the_loss_of_an_address_family_names_its_last_failure() {
    let mut loss = failed(2, &["e6", "u4"], &["e6", "e4", "u4"]);
    if let Some(pb::Event { event: Some(Event::SelectionChanged(change)) }) = &mut loss.event {
        change.after.as_mut().expect("an answer").family = Some(pb::FamilyAnswer {
            family: pb::AddressFamily::Ipv4 as i32,
            pool: None,
            endpoints: vec!["e4".into(), "u4".into()],
            basis: pb::Basis::AllDown as i32,
        });
    }
    let failover = failed(1, &["e4", "e6"], &["e6", "u4"]);
    let records = [went_down(1, "e4"), failover, went_down(2, "u4"), loss];
    let (_, text) = super::failovers::describe(&records[3], &records, None, 0).expect("a change");
    assert!(text.ends_with(": u4 failed check web"), "{text}");
}

#[test]
fn a_note_is_the_problem_that_the_agent_names() {
    let mut abstention = reason("abstention", "denied", "it is denied; to fix it, allow it");
    abstention.facts.push(pb::Fact { name: "next_step".into(), value: "allow it".into() });
    assert_eq!(without_next_step(&abstention), "it is denied", "from an older agent");
    abstention.facts.push(pb::Fact { name: "problem".into(), value: "any; wording".into() });
    assert_eq!(without_next_step(&abstention), "any; wording");
}
