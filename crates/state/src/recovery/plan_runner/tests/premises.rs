//! Steps whose premises have ended since earlier steps made them true.

use super::*;

#[test]
fn nothing_behind_a_move_goes_on_while_its_clients_are_back() {
    let shrink = json!({ "type": "hook", "name": "shrink", "hook": "pg" });
    let once = json!({ "type": "hook", "name": "shrink", "hook": "pg", "once": true });
    let child = json!({ "type": "plan", "plan": "child" });
    let others = [json!({ "type": "verify" }), json!({ "type": "wait_ttl" }), shrink.clone()];
    for behind in others.into_iter().chain([once, child]) {
        for first in ["switch", "drain"] {
            let mut site = Site::new();
            site.plan("child", json!({ "steps": [shrink] }));
            site.go(json!([{ "type": first }, { "type": "wait", "duration": "5s" }, behind]));
            site.see("db", &["us"], ObserverState::Down);
            site.pass(MINUTE);
            assert_eq!(site.serves("db"), "eu");
            site.is(RunState::Blocked, "");
            assert!(site.calls().is_empty() && site.run(1).unverified().count() == 0, "{behind}");
            site.see("db", &["us"], ObserverState::Up);
            site.pass(6 * MINUTE);
            assert_eq!(site.serves("db"), "us");
            assert_ne!(site.run(1).state, RunState::Blocked, "{first} {behind}");
        }
    }
}

#[test]
fn the_rollback_of_a_second_try_does_not_demote_the_side_that_keeps_the_clients() {
    let mut site = Site::new();
    let promote = json!({ "type": "hook", "name": "promote", "hook": "pg", "undo": "demote" });
    site.go(
        json!([promote, { "type": "switch" }, { "type": "hook", "name": "last", "hook": "pg" }]),
    );
    site.answer("promote", 0);
    site.refuse("last");
    site.start(RunOf::Plan(named("away"))).expect("possible");
    site.answer("promote", 0);
    site.refuse("last");
    site.change_as("ann", 2, RunChange::Rollback).expect("possible");
    assert!(site.run(2).state == RunState::Blocked && site.calls().is_empty());
    site.change_as("ann", 2, RunChange::Override).expect("possible");
    site.change(RunChange::Rollback);
    assert_eq!(site.serves("db"), "eu");
    site.answer("demote", 0);
    site.is(RunState::RolledBack, "");
}

#[test]
fn a_lag_is_measured_again_if_the_next_effect_comes_much_later() {
    let mut site = Site::new();
    site.go(json!([
        { "type": "lag", "hook": "pg", "max_lag": "5s" },
        { "type": "approval" },
        { "type": "hook", "name": "promote", "hook": "pg" },
        { "type": "switch" },
    ]));
    site.answer("lag", 1);
    site.pass(MINUTE);
    site.change(RunChange::Approve);
    site.answer("lag", 900);
    site.is(RunState::Blocked, "the lag is 15m");
    site.pass(2 * SECOND);
    site.answer("lag", 2);
    site.pass(MINUTE / 2 + SECOND);
    site.answer("promote", 0);
    site.is(RunState::Succeeded, "");
    assert_eq!(site.run(1).rpo(), Some(2 * SECOND));
}
