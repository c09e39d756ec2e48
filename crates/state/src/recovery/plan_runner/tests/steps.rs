//! Hooks, gates, failures and child plans.

use super::*;

#[test]
fn a_run_keeps_the_plan_with_which_it_started() {
    let mut site = Site::new();
    site.go(database());
    site.plan("away", json!({ "services": ["db"], "steps": [{ "type": "release" }] }));
    for (action, served) in [("demote", "eu"), ("lag", "eu"), ("promote", "us")] {
        assert_eq!(site.serves("db"), served);
        let call = site.answer(action, 3);
        assert_eq!((&call.from.pool, &call.to.pool), (&Some(named("eu")), &Some(named("us"))));
    }
    site.is(RunState::Succeeded, "");
    assert!(site.calls().is_empty() && site.alerts().is_empty());
    assert_eq!(site.run(1).rpo(), Some(3 * SECOND));
    assert!(site.events.contains(&Event::RunEnded(site.run(1).summary())));
}

#[test]
fn a_lag_above_the_rpo_blocks_until_somebody_overrides_it() {
    let mut site = Site::new();
    site.go(database());
    site.answer("demote", 0);
    site.answer("lag", 90);
    site.is(RunState::Blocked, "db: the lag is 1m30s, and the RPO 1m");
    assert_eq!((site.serves("db"), site.alerts()), ("eu".into(), ["RunWaits/1".into()].into()));
    site.pass(3 * SECOND);
    site.answer("lag", 80);
    site.change_as("bob", 1, RunChange::Approve).expect_err("an approval overrides nothing");
    site.change(RunChange::Override);
    site.answer("promote", 0);
    site.is(RunState::Succeeded, "");
    assert_eq!(site.run(1).rpo(), Some(80 * SECOND));
    assert_eq!(site.run(1).steps[2].state, StepState::Overridden);
}

#[test]
fn headroom_that_does_not_come_in_time_moves_nothing() {
    let steps = json!([{ "type": "capacity", "timeout": "1m" }, { "type": "switch" }]);
    for (percent, state, served) in [(99, RunState::Failed, "eu"), (100, RunState::Succeeded, "us")]
    {
        let mut site = Site::new();
        site.go(steps.clone());
        site.is(RunState::Blocked, "nobody has reported the headroom of pool us");
        site.must(Command::ReportHeadroom { service: named("db"), pool: named("us"), percent });
        site.pass(MINUTE);
        site.is(state, "");
        assert_eq!(site.serves("db"), served);
    }
}

#[test]
fn a_gate_that_asks_lets_a_person_decide_after_its_timeout() {
    let mut site = Site::new();
    let gate = json!({ "type": "capacity", "headroom": 60, "timeout": "1m", "on_failure": "ask" });
    site.go(json!([gate, { "type": "switch" }]));
    site.pass(60 * MINUTE);
    site.is(RunState::Blocked, "not done after 1m: db: pool us has room for 60 %");
    assert_eq!((site.serves("db"), site.alerts()), ("eu".into(), ["RunWaits/1".into()].into()));
    site.change(RunChange::Override);
    assert_eq!((site.run(1).state, site.serves("db")), (RunState::Succeeded, "us".into()));
}

#[test]
fn a_gate_waits_for_an_autoscaler_and_halts_if_its_ceiling_is_too_low() {
    for (most, state, served) in [(80, RunState::Failed, "eu"), (100, RunState::Succeeded, "us")] {
        let mut site = Site::new();
        site.go(json!([
            { "type": "hook", "name": "scale", "hook": "pg", "parameters": { "ceiling": "40" } },
            { "type": "capacity", "hook": "pg", "timeout": "5m" },
            { "type": "switch" },
        ]));
        assert_eq!(site.answer("scale", 0).parameters["ceiling"], "40");
        site.answer("query", 50);
        site.is(RunState::Blocked, "pool us has room for 50 % of the load, not 100 %");
        site.pass(2 * SECOND);
        site.answer("query", most);
        site.pass(5 * MINUTE);
        site.is(state, "");
        assert!(site.serves("db") == served && site.calls().is_empty(), "{most}");
    }
}

#[test]
fn a_step_has_its_variant_for_an_old_place_that_cannot_answer() {
    for is_down in [false, true] {
        let mut site = Site::new();
        let power = json!({ "type": "command", "command": "power" });
        site.declare(ResourceKind::Hook, "power", power).expect("possible");
        site.see("db", &["eu"], if is_down { ObserverState::Down } else { ObserverState::Up });
        site.go(json!([
            { "type": "hook", "name": "stop", "hook": "pg", "ungraceful_hook": "power" },
            { "type": "hook", "name": "flush", "hook": "pg", "ungraceful": "try" },
        ]));
        assert_eq!(site.answer("stop", 0).hook.as_str(), if is_down { "power" } else { "pg" });
        site.refuse("flush");
        site.is(if is_down { RunState::Succeeded } else { RunState::Failed }, "");
    }
}

#[test]
fn a_plan_that_rebuilds_works_on_the_place_that_was_left_and_moves_nobody() {
    let mut site = Site::new();
    site.go(json!([{ "type": "switch" }]));
    let steps = json!([
        { "type": "hook", "name": "rejoin", "hook": "pg" },
        { "type": "check" },
        { "type": "lag", "hook": "pg", "max_lag": "5s" },
    ]);
    let plan = json!({ "direction": "rebuild", "services": ["db"], "to": "eu", "steps": steps });
    site.plan("spare", plan);
    site.see("db", &["eu"], ObserverState::Down);
    site.start(RunOf::Plan(named("spare"))).expect("possible");
    let call = site.answer("rejoin", 0);
    assert_eq!((&call.from.pool, &call.to.pool), (&Some(named("us")), &Some(named("eu"))));
    assert_eq!(site.run(2).note, "step check is blocked: db: pool eu is not up");
    site.see("db", &["eu"], ObserverState::Up);
    site.answer("lag", 1);
    site.pass(10 * MINUTE);
    assert_eq!((site.run(2).state, site.serves("db")), (RunState::Succeeded, "us".into()));
}

#[test]
fn a_rollback_undoes_in_reverse_with_the_places_swapped() {
    let (mut site, mut steps) = (Site::new(), database());
    steps[4]["on_failure"] = json!("rollback");
    site.go(steps);
    site.answer("demote", 0);
    site.answer("lag", 0);
    site.refuse("promote");
    site.is(RunState::RollingBack, "step promote failed: db: hook pg refused: no standby");
    site.refuse("demote");
    site.is(RunState::Blocked, "");
    assert_eq!(site.serves("db"), "us", "clients stay until the new side has stopped");
    site.change(RunChange::Resume);
    assert_eq!(site.answer("demote", 0).from.pool, Some(named("us")));
    assert_eq!((site.serves("db"), site.share()), ("eu".into(), None));
    assert_eq!(site.answer("promote", 0).to.pool, Some(named("eu")));
    site.is(RunState::RolledBack, "step promote failed");
    assert_eq!(site.alerts(), ["RunFailed/1"]);
    site.pass(61 * MINUTE);
    assert!(site.alerts().is_empty());
}

#[test]
fn a_failed_step_waits_for_the_hook_beside_it() {
    let mut site = Site::new();
    site.go(json!([
        { "type": "capacity", "timeout": "1s" },
        { "type": "hook", "name": "scale", "hook": "pg", "with_previous": true },
        { "type": "switch" },
    ]));
    site.pass(2 * SECOND);
    assert!(site.run(1).is_open());
    site.answer("scale", 0);
    site.is(RunState::Failed, "step capacity failed: not done after 1s");
    assert_eq!(site.serves("db"), "eu");
}

#[test]
fn a_failure_does_what_its_step_declares() {
    for (policy, state, served) in [
        ("stop", RunState::Failed, "eu"),
        ("continue", RunState::Succeeded, "us"),
        ("rollback", RunState::RolledBack, "eu"),
        ("ask", RunState::Blocked, "eu"),
    ] {
        let mut site = Site::new();
        let hook = json!({ "type": "hook", "hook": "pg", "timeout": "1s", "on_failure": policy });
        site.go(json!([hook, { "type": "switch" }]));
        site.pass(2 * SECOND);
        site.is(state, "");
        assert!(site.serves("db") == served && site.calls().is_empty(), "{policy}");
    }
}

#[test]
fn a_child_plan_runs_inside_its_step_and_is_undone_with_it() {
    let mut site = Site::new();
    site.plan("db", json!({ "services": ["db"], "steps": [{ "type": "switch" }] }));
    let child = json!({ "type": "plan", "plan": "db" });
    site.plan("all", json!({ "steps": [child, { "type": "notify", "message": "done" }] }));
    let deeper = json!({ "steps": [{ "type": "plan", "plan": "all" }] });
    site.declare(ResourceKind::Plan, "top", deeper).expect_err("one level only");
    site.start(RunOf::Plan(named("all"))).expect("possible");
    site.is(RunState::Succeeded, "");
    assert_eq!((site.serves("db"), site.run(2).parent), ("us".into(), Some(RunId(1))));
    assert_eq!(site.alerts(), ["RunNotice/1:notify"]);
    site.change(RunChange::Rollback);
    site.is(RunState::RolledBack, "");
    assert_eq!((site.serves("db"), site.run(2).state), ("eu".into(), RunState::RolledBack));
}

#[test]
fn the_state_keeps_the_last_runs_and_those_in_force_and_never_uses_an_id_again() {
    let mut site = Site { checker: None, ..Site::new() };
    site.go(json!([{ "type": "switch" }]));
    site.plan("look", json!({ "services": ["db"], "steps": [{ "type": "check" }] }));
    for _ in 0..PlanRun::MOST_ENDED + 5 {
        site.start(RunOf::Plan(named("look"))).expect("possible");
    }
    let ids: Vec<u64> = site.state.data.runs.keys().map(|id| id.0).collect();
    assert_eq!(ids, [1].into_iter().chain(8..=206).collect::<Vec<_>>());
}

#[test]
fn a_restore_aborts_a_run_with_its_call_and_moves_nothing_on_old_opinions() {
    let mut site = Site::new();
    site.go(database());
    assert_eq!(site.calls().len(), 1);
    site.state = crate::testing::restored(&site.state, MINUTE);
    (site.now, site.checker) = (site.state.data.at, None);
    site.pass(10 * MINUTE);
    site.is(RunState::Aborted, "restored from a backup");
    assert!(site.calls().is_empty() && site.state.data.agents.is_empty());
    let mut checks = site.service("db").endpoints.values().flat_map(|one| one.checks.values());
    assert!(checks.all(|check| check.opinions.is_empty()));
    assert_eq!(site.serves("db"), "eu");
}
