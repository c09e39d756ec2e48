//! Switches, ramps, bake times, and what follows them.

use holdfast_types::spec::{Exclusive, Failback};

use super::*;

#[test]
fn a_ramp_grows_while_errors_are_low_and_returns_when_they_rise() {
    let mut site = Site::new();
    site.go(json!([
        { "type": "check", "hook": "pg" },
        { "type": "ramp", "shares": [10, 50, 100], "every": "1s", "hook": "pg", "max_errors": 1 },
    ]));
    site.answer("query", 2);
    assert_eq!((site.share(), site.serves("db")), (Some(10), "eu us".into()));
    site.pass(5 * SECOND);
    assert_eq!(site.share(), Some(10), "silence opens no gate");
    site.answer("query", 3);
    assert_eq!(site.share(), Some(50));
    site.pass(3 * SECOND);
    site.answer("query", 4);
    site.is(RunState::RolledBack, "errors are at 4, above 3");
    assert_eq!((site.share(), site.serves("db")), (None, "eu".into()));
}

#[test]
fn a_ramp_goes_only_as_far_as_the_reported_headroom() {
    let mut site = Site::new();
    let room =
        |percent| Command::ReportHeadroom { service: named("db"), pool: named("us"), percent };
    site.must(room(30));
    site.go(json!([{ "type": "ramp", "shares": [25, 100], "every": "1s" }]));
    site.pass(10 * MINUTE - 5 * SECOND);
    site.is(RunState::Blocked, "room for 30 % of the load, not 75 %");
    assert_eq!(site.share(), Some(25));
    site.must(room(75));
    site.pass(2 * SECOND);
    site.is(RunState::Succeeded, "");
}

#[test]
fn a_target_that_fails_while_it_bakes_is_left_again() {
    let mut site = Site::new();
    site.go(json!([{ "type": "switch" }, { "type": "bake", "duration": "10m" }]));
    site.pass(MINUTE);
    site.see("db", &["us"], ObserverState::Down);
    site.is(RunState::RolledBack, "pool us is down");
    assert_eq!((site.share(), site.serves("db")), (None, "eu".into()));
}

#[test]
fn a_watch_that_nobody_answers_asks_a_person_and_moves_nothing() {
    let mut site = Site::new();
    let bake = json!({ "type": "bake", "duration": "1s", "hook": "pg", "max_errors": 1 });
    site.go(json!([{ "type": "switch" }, bake]));
    site.pass(11 * MINUTE);
    site.is(RunState::Blocked, "not done after 10m1s");
    assert_eq!(site.serves("db"), "us");
}

#[test]
fn a_switch_waits_for_its_pool_and_nobody_overrides_it() {
    let mut site = Site::new();
    site.see("db", &["us"], ObserverState::Down);
    site.go(json!([{ "type": "switch" }]));
    site.is(RunState::Blocked, "pool us is not up");
    site.change_as("ann", 1, RunChange::Override).expect_err("later steps rely on it");
    site.see("db", &["us"], ObserverState::Up);
    site.is(RunState::Succeeded, "");
}

#[test]
fn clients_have_seen_a_move_after_its_ttl_and_a_look_at_the_present_answer() {
    let mut site = Site::new();
    let old = site.service("db").epoch;
    site.go(json!([{ "type": "switch" }, { "type": "wait_ttl" }, { "type": "verify" }]));
    site.pass(30 * SECOND);
    assert_eq!(site.run(1).unverified().count(), 0);
    site.pass(4 * SECOND);
    for (epoch, state) in
        [(old, RunState::Running), (site.service("db").epoch, RunState::Succeeded)]
    {
        assert_eq!(site.run(1).unverified().count(), 1);
        site.must(Command::RecordSeen { run: RunId(1), seen: [(named("db"), epoch)].into() });
        site.is(state, "");
    }
    assert_eq!(site.run(1).phases.seen_at, Some(site.now));
}

#[test]
fn a_plan_back_leaves_no_placement() {
    let mut site = Site::new();
    site.go(json!([{ "type": "drain" }]));
    assert_eq!(site.serves("db"), "us");
    let steps = json!([{ "type": "switch" }, { "type": "release" }]);
    site.plan(
        "back",
        json!({ "services": ["db"], "direction": "back", "to": "eu", "steps": steps }),
    );
    site.start(RunOf::Plan(named("back"))).expect("possible");
    assert_eq!((site.run(2).state, site.share()), (RunState::Succeeded, None));
    assert_eq!(site.serves("db"), "eu");
    site.change_as("ann", 1, RunChange::Rollback).expect_err("a later run took the service");
    site.change_as("ann", 2, RunChange::Rollback).expect("possible");
    assert_eq!(site.serves("db"), "us", "the drain is back");
}

/// Starts a run that switches an exclusive service, and then promotes its target.
fn moving_a_writer() -> Site {
    moving_under(Exclusive::default())
}

fn moving_under(rules: Exclusive) -> Site {
    let mut service = declared("db");
    service.failover.exclusive = Some(rules);
    service.failover.failback = Failback::Manual;
    let mut site = Site::with(Vec::new());
    site.must(Command::ApplyService { service, if_revision: None });
    site.see("db", &POOLS, ObserverState::Up);
    site.go(json!([{ "type": "switch" }, { "type": "hook", "name": "promote", "hook": "pg" }]));
    site
}

fn expire(site: &mut Site) {
    let service: ServiceId = named("db");
    let epoch = site.state.data.authorizations.get(&service).expect("granted").epoch;
    site.must(Command::ExpireLeases { grants: [(service, epoch)].into() });
    site.settle();
}

#[test]
fn the_step_behind_a_switch_waits_until_the_old_writer_has_stopped() {
    let mut site = moving_a_writer();
    assert!(site.calls().is_empty());
    expire(&mut site);
    site.answer("promote", 0);
    site.change(RunChange::Rollback);
    site.is(RunState::RollingBack, "");
    expire(&mut site);
    site.is(RunState::RolledBack, "");
    assert_eq!((site.serves("db"), site.share()), ("eu".into(), None));
}

fn is_blocked(site: &Site) -> bool {
    let mut alerts = site.state.data.alerts.iter();
    alerts.any(|(key, alert)| alert.is_firing() && key.to_string() == "FailoverBlocked/db")
}

#[test]
fn a_switch_outlasts_its_timeout_while_the_fence_does_and_then_promotes() {
    let fence = Some(named("pg"));
    let mut site = moving_under(Exclusive { guarded: false, fence, ..Exclusive::default() });
    expire(&mut site);
    site.pass(30 * MINUTE);
    site.is(RunState::Blocked, "the former writer is not fenced");
    assert_eq!(site.alerts(), ["RunWaits/1"]);
    let (service, endpoint) = (named("db"), named("eu"));
    let epoch = site.state.data.authorizations.get(&service).expect("withdrawn").epoch;
    site.must(Command::ReleaseAuthorization { service, endpoint, epoch });
    site.settle();
    site.answer("promote", 0);
    site.is(RunState::Succeeded, "");
    assert!(!is_blocked(&site));
}

#[test]
fn a_writer_that_an_abort_left_unpromoted_is_an_alert_until_the_plan_has_run_again() {
    let mut site = moving_a_writer();
    assert!(!is_blocked(&site));
    site.change(RunChange::Abort);
    assert!(is_blocked(&site));
    expire(&mut site);
    site.pass(120 * MINUTE);
    assert!(site.calls().is_empty() && is_blocked(&site));
    let tree = crate::analysis::explain::explain(&site.state.view(), &named("db"), site.now);
    let told = format!("{tree:?}");
    assert!(told.contains("step promote; finish with: holdfast plan run away"), "{told}");
    site.start(RunOf::Plan(named("away"))).expect("possible");
    assert_eq!(site.answer("promote", 0).to.pool, Some(named("us")));
    assert!(site.run(2).state == RunState::Succeeded && !is_blocked(&site));
}

#[test]
fn a_target_that_dies_during_the_withdrawal_is_not_promoted() {
    let mut site = moving_a_writer();
    site.see("db", &["us"], ObserverState::Down);
    expire(&mut site);
    assert_eq!(site.serves("db"), "eu");
    assert!(site.calls().is_empty());
    site.is(RunState::Blocked, "pool us is not up; wait for that, or `holdfast plan rollback 1`");
}

#[test]
fn a_rollback_waits_until_the_former_pool_is_up() {
    let mut site = Site::new();
    site.go(json!([{ "type": "switch" }]));
    site.see("db", &["eu"], ObserverState::Down);
    site.change(RunChange::Rollback);
    site.is(RunState::Blocked, "a rollback was ordered");
    assert!(site.run(1).open_steps().any(|step| step.note.contains("pool eu is not up")));
    site.see("db", &["eu"], ObserverState::Up);
    site.settle();
    site.is(RunState::RolledBack, "");
    assert_eq!(site.serves("db"), "eu");
}

#[test]
fn a_rollback_waits_for_the_end_of_a_pause() {
    let mut site = Site::new();
    site.go(json!([{ "type": "switch" }]));
    site.must(Command::Pause { reason: "x".into(), lasting: MINUTE });
    site.change(RunChange::Rollback);
    assert_eq!((site.run(1).state, site.serves("db")), (RunState::Blocked, "us".into()));
    site.pass(MINUTE + 3 * SECOND);
    assert_eq!((site.run(1).state, site.serves("db")), (RunState::RolledBack, "eu".into()));
}

#[test]
fn a_move_says_that_a_pin_holds_it() {
    let mut site = Site::new();
    site.pin("db", "eu", MINUTE);
    site.go(json!([{ "type": "switch" }]));
    site.is(RunState::Blocked, "pins another pool");
    site.pass(MINUTE + SECOND);
    assert_eq!((site.run(1).state, site.serves("db")), (RunState::Succeeded, "us".into()));
}

#[test]
fn a_drain_waits_for_the_last_client_or_for_its_deadline() {
    let steps = json!([{ "type": "drain", "hook": "pg", "duration": "5m" }]);
    let mut site = Site::new();
    site.go(steps.clone());
    assert_eq!(site.serves("db"), "us");
    site.answer("query", 12);
    site.pass(2 * SECOND);
    site.is(RunState::Running, "");
    site.answer("query", 0);
    site.is(RunState::Succeeded, "");

    let mut site = Site::new();
    site.go(steps.clone());
    site.refuse("query");
    site.pass(5 * MINUTE - SECOND);
    site.is(RunState::Running, "");
    site.pass(SECOND);
    site.is(RunState::Succeeded, "");
    assert!(site.calls().is_empty());

    let mut site = Site::new();
    site.see("db", &["eu"], ObserverState::Down);
    site.go(steps);
    site.is(RunState::Succeeded, "");
}

#[test]
fn a_canary_share_comes_before_the_full_move_and_spares_the_rest_if_it_is_worse() {
    for (errors, state, served) in [(1, RunState::Succeeded, "us"), (2, RunState::RolledBack, "eu")]
    {
        let mut site = Site::new();
        site.go(json!([
            { "type": "switch", "name": "canary", "share": 5 },
            { "type": "bake", "duration": "1m", "hook": "pg", "max_errors": 1 },
            { "type": "switch" },
        ]));
        site.pass(MINUTE);
        assert_eq!((site.share(), site.serves("db")), (Some(5), "eu us".into()));
        site.answer("query", errors);
        assert_eq!((site.run(1).state, site.serves("db")), (state, served.into()));
    }
}

#[test]
fn a_side_that_is_worse_than_the_old_one_is_left_while_it_bakes() {
    let mut site = Site::new();
    site.go(json!([
        { "type": "check", "hook": "pg" },
        { "type": "switch" },
        { "type": "bake", "duration": "10m", "hook": "pg", "max_errors": 1 },
    ]));
    site.answer("query", 5);
    site.answer("query", 6);
    site.pass(MINUTE);
    assert_eq!(site.serves("db"), "us");
    site.answer("query", 7);
    site.is(RunState::RolledBack, "errors are at 7, above 6");
    assert_eq!((site.share(), site.serves("db")), (None, "eu".into()));
}

#[test]
fn a_verdict_from_before_a_standstill_ends_no_watch_and_opens_no_gate() {
    let last = json!({ "type": "hook", "name": "shrink", "hook": "pg" });
    let wait = json!({ "type": "wait", "duration": "8s" });
    // The verdict follows the first entry at once, or after the observers have probed anew.
    for (steps, found_after) in [
        (json!([{ "type": "switch" }, { "type": "bake", "duration": "8s" }, last]), 5 * SECOND),
        (json!([{ "type": "ramp", "shares": [100], "every": "8s" }, last]), 5 * SECOND),
        (json!([wait, { "type": "check" }, last]), SECOND / 2),
        (json!([wait, { "type": "switch" }, last]), SECOND / 2),
    ] {
        let elected = Command::BeginTerm { term: 2, leader: AgentId(1) };
        for first in [elected, Command::AdvanceTime] {
            let mut site = Site::new();
            site.go(steps.clone());
            site.now = site.now + 12 * SECOND;
            site.must(first);
            site.pass(found_after);
            site.see("db", &["us"], ObserverState::Down);
            site.pass(MINUTE);
            assert!(site.calls().is_empty() && site.serves("db") == "eu", "{steps}");
            assert!(
                !site.events.iter().any(|it| matches!(it, Event::CallOpened { .. })),
                "{steps}"
            );
        }
    }
}
