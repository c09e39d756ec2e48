//! The step `lower_ttl`.

use holdfast_failover::overrides::Order;

use super::*;

/// Creates `db` and `web`, with a TTL of 300 s and a minimum of 10 s.
fn site() -> Site {
    let services = ["db", "web"].map(|name| {
        let mut service = declared(name);
        service.dns.ttl = 5 * MINUTE;
        service.dns.ttl_min = Some(10 * SECOND);
        service
    });
    Site::with(services.into())
}

fn ttls(site: &Site) -> [u64; 2] {
    ["db", "web"].map(|name| site.service(name).ttl.served.as_secs())
}

fn cut_over(site: &mut Site) {
    let steps = json!([{ "type": "lower_ttl" }, { "type": "switch" }, { "type": "approval" }]);
    site.plan("away", json!({ "services": ["db", "web"], "from": "eu", "steps": steps }));
    site.start(RunOf::Plan(named("away"))).expect("possible");
}

fn lower_by_hand(site: &mut Site, to: Duration, lasting: Duration) {
    site.must(Command::SetOverride {
        service: named("db"),
        order: Order::LowerTtl(to),
        reason: "a test".into(),
        lasting,
        ticket: String::new(),
    });
}

#[test]
fn the_switch_waits_for_the_old_ttl() {
    let mut site = site();
    cut_over(&mut site);
    assert_eq!(ttls(&site), [10, 10]);
    let record = site.service("db").guidance.intents[0].to_string();
    assert!(record.contains("away lowers the TTL to 10"), "{record}");
    site.pass(299 * SECOND);
    assert_eq!(site.serves("db"), "eu");
    site.pass(MINUTE);
    assert_eq!([site.serves("db"), site.serves("web")], ["us", "us"]);
    assert_eq!(ttls(&site), [10, 10]);
}

#[test]
fn every_end_of_the_run_restores_the_ttl_and_keeps_an_operators_override() {
    for end in [RunChange::Approve, RunChange::Abort, RunChange::Rollback] {
        let mut site = site();
        lower_by_hand(&mut site, MINUTE, 60 * MINUTE);
        cut_over(&mut site);
        site.pass(6 * MINUTE);
        assert_eq!(ttls(&site), [10, 10]);
        site.change(end);
        assert!(!site.run(1).is_open(), "{end:?}");
        assert_eq!(ttls(&site), [60, 300], "{end:?}");
    }
}

#[test]
fn a_ttl_that_is_already_low_needs_no_wait_and_outlasts_the_override() {
    let mut site = site();
    lower_by_hand(&mut site, 10 * SECOND, 7 * MINUTE);
    site.pass(6 * MINUTE);
    site.go(json!([{ "type": "lower_ttl" }, { "type": "approval" }]));
    site.is(RunState::Waiting, "approval");
    site.pass(2 * MINUTE);
    assert_eq!(ttls(&site), [10, 300]);
}

#[test]
fn a_timeout_restores_the_ttl_and_moves_nothing() {
    let mut site = site();
    site.go(json!([{ "type": "lower_ttl", "timeout": "1m" }, { "type": "switch" }]));
    site.pass(2 * MINUTE);
    site.is(RunState::Failed, "not done after 1m");
    assert_eq!(ttls(&site), [300, 300]);
    assert_eq!(site.serves("db"), "eu");
}

#[test]
fn the_failure_of_one_source_ends_the_wait_for_all() {
    let mut site = site();
    cut_over(&mut site);
    site.see("db", &["eu"], ObserverState::Down);
    site.is(RunState::Waiting, "approval");
    assert_eq!([site.serves("db"), site.serves("web")], ["us", "us"]);
}

#[test]
fn a_child_run_does_not_restore_its_parents_ttl() {
    let mut site = site();
    site.plan("inner", json!({ "services": ["db"], "steps": [{ "type": "lower_ttl" }] }));
    let child = json!({ "type": "plan", "plan": "inner" });
    site.go(json!([{ "type": "lower_ttl" }, child, { "type": "approval" }]));
    site.pass(6 * MINUTE);
    assert_eq!(site.run(2).state, RunState::Succeeded);
    assert_eq!(ttls(&site), [10, 300]);
}
