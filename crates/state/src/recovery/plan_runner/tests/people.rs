//! Triggers, approvals, pauses, aborts, rights and dry runs.

use super::*;

fn triggered(trigger: &str) -> Site {
    let mut site = Site::new();
    let plan = json!({ "services": ["db"], "from": "eu", "trigger": trigger, "steps": database() });
    site.plan("away", plan);
    site
}

#[test]
fn a_verdict_starts_the_ungraceful_variant_and_dns_waits_for_it() {
    let mut site = triggered("auto");
    let failed_at = site.now;
    site.see("db", &["eu"], ObserverState::Down);
    assert_eq!(site.serves("db"), "eu");
    site.answer("lag", 1);
    site.answer("promote", 0);
    site.is(RunState::Succeeded, "");
    assert_eq!((site.serves("db"), site.run(1).steps[1].state), ("us".into(), StepState::Skipped));
    assert_eq!(site.run(1).phases.detected_at, Some(failed_at));
    assert!(site.run(1).phases.durations()[..4].iter().all(|(_, took)| took.is_some()));
}

#[test]
fn a_failure_starts_one_run_and_the_next_failure_another() {
    let mut site = triggered("auto");
    site.see("db", &["eu"], ObserverState::Down);
    site.change(RunChange::Abort);
    site.is(RunState::Aborted, "nothing was undone");
    assert!(site.calls().is_empty());
    site.must(Command::BeginTerm { term: 2, leader: AgentId(1) });
    site.pass(10 * MINUTE);
    assert_eq!(site.state.data.runs.len(), 1);
    site.see("db", &["eu"], ObserverState::Up);
    site.see("db", &["eu"], ObserverState::Down);
    assert!(site.run(2).is_open());
}

#[test]
fn a_pause_of_automation_holds_a_trigger_back() {
    let mut site = triggered("auto");
    site.must(Command::Pause { reason: "x".into(), lasting: MINUTE });
    site.see("db", &["eu"], ObserverState::Down);
    assert!(site.state.data.runs.is_empty());
    site.pass(MINUTE);
    site.answer("lag", 0);
}

#[test]
fn a_trigger_that_asks_does_nothing_without_a_person() {
    let mut site = triggered("ask");
    site.see("db", &["eu"], ObserverState::Down);
    site.is(RunState::Waiting, "step start waits for an approval");
    site.see("db", &["eu"], ObserverState::Up);
    site.is(RunState::Aborted, "works again");
    site.see("db", &["eu"], ObserverState::Down);
    site.pass(MINUTE);
    let decided_at = site.now;
    site.change_as("ann", 2, RunChange::Approve).expect("possible");
    site.answer("lag", 0);
    assert_eq!(site.run(2).phases.decided_at, Some(decided_at));
}

#[test]
fn a_plan_back_starts_after_the_hold_down_of_a_place_that_has_recovered() {
    let mut site = Site::new();
    let lag = json!({ "type": "lag", "hook": "pg", "max_lag": "1s" });
    let steps = json!([lag, { "type": "switch" }, { "type": "release" }]);
    let back = json!({
        "services": ["db"], "direction": "back", "to": "eu", "trigger": "auto", "steps": steps,
    });
    site.plan("back", back);
    site.go(json!([{ "type": "switch" }]));
    site.pass(10 * MINUTE);
    assert_eq!(site.state.data.runs.len(), 1, "a planned move stays");
    for up_for in [10 * SECOND, 299 * SECOND] {
        site.see("db", &["eu"], ObserverState::Down);
        site.see("db", &["eu"], ObserverState::Up);
        site.pass(up_for);
        assert!(site.calls().is_empty() && site.alerts().is_empty());
    }
    assert_eq!(site.run(2).state, RunState::Aborted);
    site.pass(SECOND);
    assert_eq!(site.serves("db"), "us", "the data is not there yet");
    site.answer("lag", 0);
    assert_eq!((site.run(3).state, site.serves("db")), (RunState::Succeeded, "eu".into()));
}

#[test]
fn two_triggers_fail_over_and_return_in_steps_once_the_data_is_back() {
    let mut site = Site::new();
    let steps = json!([{ "type": "switch" }]);
    site.plan(
        "away",
        json!({ "services": ["db"], "from": "eu", "trigger": "auto", "steps": steps }),
    );
    let lag = json!({ "type": "lag", "hook": "pg", "max_lag": "1s" });
    let ramp = json!({ "type": "ramp", "shares": [10, 50, 100], "every": "1m" });
    let back = json!({
        "services": ["db"], "direction": "back", "to": "eu", "trigger": "auto",
        "steps": [lag, ramp, { "type": "release" }],
    });
    site.plan("back", back);
    site.see("db", &["eu"], ObserverState::Down);
    site.see("db", &["eu"], ObserverState::Up);
    site.pass(6 * MINUTE);
    site.answer("lag", 30);
    site.pass(3 * SECOND);
    assert_eq!(site.serves("db"), "us", "the hold-down is over, and the data is not back");
    site.answer("lag", 0);
    for share in [10, 50, 100] {
        assert_eq!(site.share(), Some(share));
        site.pass(MINUTE + SECOND);
    }
    assert_eq!((site.serves("db"), site.share()), ("eu".into(), None));
}

#[test]
fn the_starter_cannot_give_the_approval_of_another_person() {
    let mut site = Site::new();
    site.go(json!([{ "type": "approval", "by_other": true }, { "type": "switch" }]));
    let denied = site.change_as("ann", 1, RunChange::Approve);
    assert!(matches!(denied, Err(Rejection::Denied { .. })), "{denied:?}");
    site.change_as("ann", 1, RunChange::Override).expect_err("it is not blocked");
    let busy = site.start(RunOf::Plan(named("away"))).expect_err("one run at a time");
    assert_eq!(busy.to_string(), "run 1 of plan away has service db");
    site.change_as("bob", 1, RunChange::Approve).expect("possible");
    assert_eq!(site.serves("db"), "us");
}

#[test]
fn a_paused_run_ends_its_step_and_begins_no_other() {
    let mut site = Site::new();
    site.go(database());
    site.change(RunChange::Pause);
    site.answer("demote", 0);
    site.is(RunState::Paused, "");
    assert!(site.calls().is_empty());
    site.change(RunChange::Resume);
    site.answer("lag", 0);
    site.change(RunChange::Abort);
    assert_eq!(site.serves("db"), "us", "an abort undoes nothing");
}

#[test]
fn a_run_needs_the_right_to_order_each_of_its_services() {
    let mut site = Site::with([declared("db"), declared("shop")].into());
    let steps = json!([{ "type": "approval" }]);
    site.plan("one", json!({ "services": ["db"], "steps": steps }));
    site.plan("both", json!({ "region": "eu", "steps": steps }));
    for (name, binding) in [
        ("root", json!({ "role": "admin", "subjects": ["user:root"] })),
        ("people", json!({ "role": "operator", "subjects": ["user:ann"], "on": ["service/db"] })),
        ("boss", json!({ "role": "approver", "subjects": ["user:bob"] })),
    ] {
        site.declare(ResourceKind::Binding, name, binding).expect("possible");
    }
    let denied = site.start(RunOf::Plan(named("both"))).expect_err("shop is not hers");
    assert!(denied.to_string().ends_with("`order` on service/shop"), "{denied}");
    site.start(RunOf::Plan(named("one"))).expect("possible");
    site.change_as("bob", 1, RunChange::Abort).expect_err("he only approves");
    let (change, override_rules) = (RunChange::Approve, [named("careful")].into());
    let lifting =
        Command::ChangeRun { id: site.run(1).id, change, reason: "go".into(), override_rules };
    assert!(matches!(site.apply(person("bob"), lifting), Err(Rejection::Denied { .. })));
    site.change_as("bob", 1, RunChange::Approve).expect("possible");
    let deployer = Actor::new(ActorKind::Workload, "ci");
    for key in ["plan/both", "hook/db", "safetyrule/careful"] {
        let deletion = Command::DeleteResource { key: named(key), if_revision: None };
        let denied = site.apply(deployer.clone(), deletion).expect_err("it only declares");
        assert!(denied.to_string().ends_with(&alloc::format!("`order` on {key}")), "{denied}");
    }
    let mut service = declared("db");
    service.failover.exclusive =
        Some(holdfast_types::spec::Exclusive { fence: Some(named("db")), ..Default::default() });
    let denied = site.apply(deployer, Command::ApplyService { service, if_revision: None });
    assert!(denied.is_err_and(|why| why.to_string().ends_with("`order` on cluster/hooks")));
    for trigger in ["manual", "auto"] {
        let written = json!({ "region": "eu", "trigger": trigger, "steps": steps });
        let spec = ResourceSpec::read(ResourceKind::Plan, written).expect("it can be read");
        let resource = Resource { name: named("new"), spec };
        let deployer = Actor::new(ActorKind::Workload, "ci");
        let result = site.apply(deployer, Command::ApplyResource { resource, if_revision: None });
        assert!(matches!(result, Err(Rejection::Denied { .. })), "{result:?}");
    }
}

#[test]
fn a_dry_run_says_what_each_step_would_do_now() {
    let mut site = Site::new();
    site.plan("away", json!({ "services": ["db"], "from": "eu", "steps": database() }));
    site.see("db", &["us"], ObserverState::Down);
    let dry = site.state.dry_run(&request(RunOf::Plan(named("away")))).expect("possible");
    let told: Vec<_> = dry.steps.iter().map(|it| (&*it.would, it.problem.as_deref())).collect();
    let down = Some("db: pool us is not up");
    let expected = [
        ("db: wait until pool us is up", down),
        ("db: call demote of hook pg, moving from pool eu to pool us", None),
        ("db: wait for a lag of at most 1m, using hook pg", None),
        ("db: shift 100% of traffic to pool us", down),
        ("db: call promote of hook pg, moving from pool eu to pool us", None),
    ];
    assert_eq!(told, expected);
}

#[test]
fn a_dry_run_warns_about_a_share_that_the_provider_cannot_express() {
    let mut service = declared("db");
    service.dns.external = true;
    service.dns.name = named("db.example.org");
    let mut site = Site::with([service].into());
    let steps =
        json!([{ "type": "ramp", "shares": [25, 100], "every": "1s" }, { "type": "switch" }]);
    site.plan("away", json!({ "services": ["db"], "steps": steps }));
    for (weighted, is_lost) in [(json!([]), true), (json!(["db.example.org"]), false)] {
        let provider = json!({ "type": "route53", "zone": "example.org", "zone_id": "Z1",
            "role": "web-identity", "weighted": weighted });
        site.declare(ResourceKind::DnsProvider, "aws", provider).expect("possible");
        let dry = site.state.dry_run(&request(RunOf::Plan(named("away")))).expect("possible");
        let warned = dry.steps.iter().map(|step| step.would.contains("aws cannot express"));
        assert!(warned.eq([is_lost, false]), "{dry:?}");
        assert_eq!(dry.steps[0].problem, None);
    }
}

#[test]
fn a_dry_run_on_a_copy_knows_the_orders_and_the_rules() {
    let mut site = Site::new();
    site.plan("away", json!({ "services": ["db"], "steps": [{ "type": "drain" }] }));
    site.pin("db", "eu", MINUTE);
    let pinned = site.state.dry_runner();
    site.pass(2 * MINUTE);
    let rule = json!({ "matchers": ["service=db"], "min_regions": 2 });
    site.declare(ResourceKind::SafetyRule, "careful", rule).expect("possible");
    for (dry_run, wanted) in [(pinned, "pins another pool"), (site.state.dry_runner(), "careful")] {
        let dry = dry_run(&request(RunOf::Plan(named("away")))).expect("possible");
        assert!(dry.steps[0].problem.as_ref().is_some_and(|it| it.contains(wanted)), "{dry:?}");
    }
}

#[test]
fn a_rule_without_an_end_asks_for_a_person_at_once_and_beyond_the_timeout() {
    let mut site = Site::new();
    site.declare(ResourceKind::SafetyRule, "careful", json!({ "min_regions": 2 }))
        .expect("possible");
    site.go(json!([{ "type": "drain" }]));
    for time in [SECOND, 20 * MINUTE] {
        site.pass(time);
        let view = site.state.view();
        assert!(crate::analysis::run_progress::awaited(&view, site.run(1)).is_some());
        let next = crate::analysis::run_progress::next_step(&view, site.run(1));
        assert!(next.ends_with("holdfast plan resume 1 --override-rule careful"), "{next}");
    }
    let (change, override_rules) = (RunChange::Resume, [named("careful")].into());
    site.must(Command::ChangeRun { id: RunId(1), change, reason: "go".into(), override_rules });
    site.settle();
    assert_eq!((site.run(1).state, site.serves("db")), (RunState::Succeeded, "us".into()));
}
