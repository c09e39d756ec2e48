//! What is reported to the replicated state, permission checks, and pauses.

use holdfast_failover::delivery::{DeliveryReport, LagCause};
use holdfast_watch::WatchExt as _;

use super::*;
use crate::delivery::Decision;

fn report(leader: &Leader, label: &str) -> Option<DeliveryReport> {
    leader.status().outcomes.service_report(&label.parse().expect("an id"), &name(label))
}

fn pause(leader: &Leader, is_paused: bool) {
    let decision = Decision { was_delivered: true, is_paused, ..Decision::default() };
    leader.desired.send_modify(|it| it.decisions.names.extend([(name("shop"), decision)]));
}

#[tokio::test(start_paused = true)]
async fn a_name_is_not_delivered_while_an_older_write_may_still_arrive() {
    let (memory, leader) = shop().await;
    memory.lock().write_faults.extend([Fault::Late(60), Fault::Never]);
    leader.decide("shop", US);
    pass(1).await;
    assert_eq!(report(&leader, "shop"), None);
    leader.decide("shop", EU);
    pass(15).await;
    assert_eq!((leader.status().in_sync, report(&leader, "shop")), (1, None));
    pass(10).await;
    assert_eq!(report(&leader, "shop").map(|it| it.lag), Some(None));
}

#[tokio::test(start_paused = true)]
async fn an_adoption_reports_the_ttl_that_it_replaced() {
    let memory = Memory::default();
    memory.lock().set(&name("shop"), Kind::A, 3600, &[OTHER]);
    let keys = json!({ "adopt": ["shop.example.test"] });
    let leader = Leader::settled(&memory, &keys, &["shop"]).await;
    let report = report(&leader, "shop").expect("delivered");
    assert_eq!((report.ttl.as_secs(), report.replaced_ttl.as_secs()), (30, 3600));
}

#[tokio::test(start_paused = true)]
async fn a_lost_permission_is_found_without_a_failover_and_outlasts_the_leader() {
    let (memory, leader) = shop().await;
    memory.lock().refuses_writes = true;
    pass(300).await;
    let problem = leader.status().outcomes.problem.expect("a problem");
    assert_eq!(problem.cause, LagCause::Rejected);
    let next = leader.successor(&memory);
    drop(leader);
    let provider = "main".parse().expect("a name");
    let proposed =
        || next.status().outcomes.report(2, &provider, &Default::default(), Some(&problem));
    for seconds in [1, 60] {
        pass(seconds).await;
        assert_eq!(proposed(), None);
    }
    assert!(next.status().scanned_at.is_some());
    memory.lock().refuses_writes = false;
    pass(31).await;
    assert_eq!(proposed().map(|report| report.problem), Some(None));
}

#[tokio::test(start_paused = true)]
async fn a_name_that_may_not_be_written_is_unready_until_it_may() {
    let memory = Memory::default();
    let leader = Leader::settled(&memory, &json!({}), &["a", "b", "c", "d"]).await;
    memory.lock().forbidden = Some(name("c"));
    pass(300).await;
    assert_eq!((leader.status().in_sync, leader.note("c").0), (3, NameState::Unready));
    let found = report(&leader, "c").expect("delivered");
    assert!(found.lag.is_none() && found.obstacle.is_some_and(|why| why.ends_with("denied")));
    memory.lock().forbidden = None;
    pass(300).await;
    assert_eq!(leader.status().in_sync, 4);
}

#[tokio::test(start_paused = true)]
async fn a_manual_edit_stays_until_the_pause_ends_or_the_service_moves() {
    for expected in [EU, US] {
        let (memory, mut leader) = shop().await;
        pause(&leader, true);
        memory.lock().set(&name("shop"), Kind::A, 30, &[OTHER]);
        pass(301).await;
        leader = leader.successor(&memory);
        pass(301).await;
        assert_eq!(address(&memory, "shop"), OTHER);
        assert_eq!(leader.note("shop").0, NameState::Held);
        if expected == EU {
            pause(&leader, false);
        } else {
            leader.decide("shop", US);
        }
        pass(1).await;
        assert_eq!(address(&memory, "shop"), expected);
    }
}

#[tokio::test(start_paused = true)]
async fn an_emptied_name_is_repaired_during_a_pause() {
    let (memory, leader) = shop().await;
    pause(&leader, true);
    memory.lock().set(&name("shop"), Kind::A, 30, &[]);
    pass(301).await;
    assert_eq!(address(&memory, "shop"), EU);
}

#[tokio::test(start_paused = true)]
async fn drift_a_conflict_and_an_unwritten_adoption_report_the_addresses_found() {
    let memory = Memory::default();
    let keys = json!({ "adopt": ["adopted.example.test"] });
    let leader = Leader::settled(&memory, &keys, &["drifted"]).await;
    memory.lock().refuses_writes = true;
    let labels = ["drifted", "foreign", "adopted"];
    for label in labels {
        memory.lock().set(&name(label), Kind::A, 30, &[US]);
        leader.decide(label, EU);
    }
    pass(400).await;
    for label in labels {
        let report = report(&leader, label).expect("reported");
        assert!(report.lag.is_some(), "{label}");
        assert_eq!(Vec::from_iter(report.found.iter().map(ToString::to_string)), [US], "{label}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_new_name_or_type_is_delivered_at_once_and_in_sync_after_its_check() {
    let memory = Memory::default();
    let leader = Leader::settled(&memory, &json!({}), &[]).await;
    for value in [EU, "us.lb.test"] {
        memory.lock().fails_checks = true;
        leader.decide("shop", value);
        pass(10).await;
        assert_eq!((leader.status().in_sync, leader.note("shop").0), (0, NameState::Unchecked));
        assert_eq!(report(&leader, "shop").map(|it| it.lag), Some(None));
        assert_eq!(leader.status().behind_since, None);
        memory.lock().fails_checks = false;
        pass(11).await;
        assert_eq!(leader.status().in_sync, 1);
    }
}

#[tokio::test(start_paused = true)]
async fn a_deleted_name_is_reported_as_empty_unless_it_is_delegated() {
    let memory = Memory::default();
    let cases = [("emptied", true), ("deleted", true), ("delegated", false)];
    let leader = Leader::settled(&memory, &json!({}), &cases.map(|(label, _)| label)).await;
    memory.lock().refuses_writes = true;
    memory.lock().records.retain(|record| record.kind != Kind::A);
    memory.lock().set(&name("_holdfast.deleted"), Kind::Txt, 300, &[]);
    memory.lock().set(&name("delegated"), Kind::Ns, 300, &["ns.test"]);
    pass(400).await;
    for (label, is_empty) in cases {
        let report = report(&leader, label).expect("reported");
        assert_eq!((report.lag.is_some(), report.is_empty), (true, Some(is_empty)), "{label}");
    }
}

#[tokio::test(start_paused = true)]
async fn deleted_records_return_with_their_last_proxy_setting_under_any_leader() {
    let keys = json!({ "type": "cloudflare" });
    for (is_proxied, changes_leader) in [(true, false), (true, true), (false, false), (false, true)]
    {
        let memory = Memory::default();
        let mut leader = Leader::settled(&memory, &keys, &["shop"]).await;
        memory.lock().turn_on_proxy(&name("shop"));
        pass(301).await;
        if !is_proxied {
            memory.lock().set(&name("shop"), Kind::A, 30, &[EU]);
            pass(301).await;
        }
        memory.lock().set(&name("shop"), Kind::A, 30, &[]);
        memory.lock().set(&name("_holdfast.shop"), Kind::Txt, 300, &[]);
        memory.lock().applied.iter_mut().for_each(Vec::clear);
        if changes_leader {
            let had_no_ttl = report(&leader, "shop").expect("delivered").ttl.is_zero();
            let decision = Decision { was_delivered: true, had_no_ttl, ..Decision::default() };
            let mut desired = leader.desired.current();
            desired.decisions.names.insert(name("shop"), decision);
            leader = Leader::start(&memory, &keys, desired);
        }
        pass(400).await;
        let changes = memory.lock().applied.concat();
        let written = changes.iter().filter(|it| it.kind == Kind::A).flat_map(|it| &it.after);
        assert_eq!(Vec::from_iter(written.map(|set| set.is_proxied)), [is_proxied]);
        assert_eq!(leader.status().in_sync, 1);
    }
}
