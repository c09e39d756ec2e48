use holdfast_types::PoolName;
use holdfast_types::spec::AllDown;

use super::*;

const AT: u64 = 1_795_227_886_123;

fn record(service: &str, kind: &str, event: Event) -> pb::AuditRecord {
    pb::AuditRecord {
        sequence: 12,
        at_ms: AT,
        service: service.into(),
        kind: kind.into(),
        event: Some(pb::Event { event: Some(event) }),
        hash: "ab".repeat(32),
        index: 90,
        ..pb::AuditRecord::default()
    }
}

fn served(pool: &str, endpoint: &str) -> Option<pb::Selection> {
    let one = pb::Served { pool: pool.into(), endpoint: endpoint.into(), ..pb::Served::default() };
    Some(pb::Selection { active: Some(pool.into()), served: vec![one], ..pb::Selection::default() })
}

#[test]
fn an_all_down_answer_names_the_pool_of_its_endpoints() {
    let fallback = served("us", "e2").map(|selection| pb::Selection {
        active: Some("eu".into()),
        basis: pb::Basis::AllDown.into(),
        ..selection
    });
    assert_eq!(sentence::answer(fallback.as_ref()), "pool us (e2)");
}

#[test]
fn a_move_onto_what_is_down_names_the_policy_that_chose() {
    let after =
        served("us", "e2").map(|after| pb::Selection { basis: pb::Basis::AllDown as i32, ..after });
    let moved = pb::SelectionChanged {
        epoch: 89,
        before: served("eu", "e1"),
        after,
        cause: pb::Cause::Failed as i32,
        ..pb::SelectionChanged::default()
    };
    for (policy, named) in [
        (AllDown::FailOpen, "fail_open"),
        (AllDown::Fallback(PoolName::new("us").expect("valid")), "fallback us"),
    ] {
        let moved = pb::SelectionChanged { all_down: Some(policy.to_proto()), ..moved.clone() };
        let expected = format!(
            "pool eu (e1) → pool us (e2), because the endpoints it was serving are down: no healthy endpoint is in rotation, so the all-down policy applies: {named} (epoch 89)"
        );
        assert_eq!(selection_changed(&moved), expected);
    }
}

#[test]
fn a_move_says_from_where_to_where_and_why() {
    let moved = pb::SelectionChanged {
        epoch: 88,
        before: served("eu", "e1"),
        after: served("us", "e2"),
        cause: pb::Cause::Failed as i32,
        ..pb::SelectionChanged::default()
    };
    let record = record("shop", "selection.changed", Event::SelectionChanged(moved));
    let expected = "02:24:46.123Z shop selection.changed pool eu (e1) → pool us (e2), because the endpoints it was serving are down (epoch 88)";
    assert_eq!(line(&record, false, Timestamp(AT)), expected);
    let wide = line(&record, true, Timestamp(AT));
    assert!(
        wide.starts_with("#12 2026-11-21T02:24:46.123Z shop selection.changed pool eu (e1)"),
        "{wide}"
    );
    assert!(wide.ends_with("[index 90 request - hash abababababab]"), "{wide}");
}

#[test]
fn a_verdict_counts_its_voices_and_names_the_failure() {
    let failure = pb::Failure {
        phase: pb::Phase::Connect as i32,
        kind: pb::FailureKind::Refused as i32,
        detail: String::new(),
    };
    let down = pb::Evidence {
        state: pb::ObserverState::Down as i32,
        failure: Some(failure),
        ..pb::Evidence::default()
    };
    let up = pb::Evidence { state: pb::ObserverState::Up as i32, ..pb::Evidence::default() };
    let changed = pb::VerdictChanged {
        endpoint: "e1".into(),
        check: "http".into(),
        before: pb::Verdict::Up as i32,
        after: pb::Verdict::Down as i32,
        evidence: vec![down.clone(), down, up],
        probed_at_ms: None,
        signed: None,
    };
    let expected = "02:24:46.123Z shop verdict.changed e1 up → down by check http, \
                        2 of 3 observers agree (connect refused)";
    assert_eq!(
        line(
            &record("shop", "verdict.changed", Event::VerdictChanged(changed)),
            false,
            Timestamp(AT)
        ),
        expected
    );
}

#[test]
fn alerts_and_notifications_say_what_they_are_about() {
    let key = || "ServiceDown/shop".to_owned();
    let receiver = || "chat".to_owned();
    let group = || "{}:{}".to_owned();
    let acknowledged = |comment: &str, withdrawn| {
        let comment = comment.to_owned();
        Event::AlertAcknowledged(pb::AlertAcknowledged { key: key(), comment, withdrawn })
    };
    let began = pb::AlertBegan { key: key(), severity: "critical".into(), muted: false };
    let delivered = pb::NotificationDelivered { receiver: receiver(), group: group() };
    let reason = "no such channel".to_owned();
    let refused = pb::NotificationRefused { receiver: receiver(), group: group(), reason };
    let dropped = pb::NotificationDropped { receiver: receiver(), group: group() };
    for (event, expected) in [
        (Event::AlertBegan(began), "ServiceDown/shop (critical)"),
        (Event::AlertEnded(pb::AlertEnded { key: key() }), "ServiceDown/shop"),
        (acknowledged("a bad disk", false), "ServiceDown/shop (a bad disk)"),
        (acknowledged("", true), "ServiceDown/shop unacknowledged"),
        (Event::NotificationDelivered(delivered), "to chat about the alerts of its route"),
        (
            Event::NotificationRefused(refused),
            "by chat about the alerts of its route: no such channel",
        ),
        (
            Event::NotificationDropped(dropped),
            "to chat about the alerts of its route: the queue is full",
        ),
    ] {
        assert_eq!(detail(&event, &pb::AuditRecord::default()), expected);
    }
}

#[test]
fn the_author_of_a_change_is_named_once() {
    let began = |author: &str| {
        let change = pb::OutsideChangeBegan {
            author: author.into(),
            text: "release".into(),
            link: String::new(),
        };
        let began = Event::OutsideChangeBegan(change);
        let mut record = record("shop", "outside_change.began", began);
        record.actor = Some(pb::Actor {
            kind: pb::ActorKind::Person as i32,
            name: "ada".into(),
            ..Default::default()
        });
        line(&record, false, Timestamp(AT))
    };
    let begin = "02:24:46.123Z shop outside_change.began";
    assert_eq!(began("ada"), format!("{begin} ada: release"));
    assert_eq!(began("ci"), format!("{begin} ci: release by ada"));
}

#[test]
fn what_people_do_carries_their_name_once() {
    let mut applied = record(
        "",
        "zone.applied",
        Event::ZoneApplied(pb::ZoneApplied {
            zone: "example.test".into(),
            digest: "0123456789abcdef".into(),
        }),
    );
    applied.actor = Some(pb::Actor {
        kind: pb::ActorKind::Person as i32,
        name: "ada".into(),
        ..Default::default()
    });
    assert_eq!(
        line(&applied, false, Timestamp(AT)),
        "02:24:46.123Z cluster zone.applied example.test (0123456789ab) by ada"
    );
    let mut paused = record(
        "",
        "automation.paused",
        Event::AutomationPaused(pb::Pause {
            actor: "ada".into(),
            reason: "storm".into(),
            set_at_ms: AT,
            expires_at_ms: AT + 60_000,
            ticket: String::new(),
        }),
    );
    paused.actor = applied.actor;
    assert_eq!(
        line(&paused, false, Timestamp(AT)),
        "02:24:46.123Z cluster automation.paused by ada until 2026-11-21T02:25:46.123Z: storm"
    );
}
