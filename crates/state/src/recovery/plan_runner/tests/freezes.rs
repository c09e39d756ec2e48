//! Freezes of planned traffic changes.

use holdfast_failover::overrides::{Order, Scope, TrafficGoal};
use holdfast_failover::placement::SteerRequest;
use holdfast_types::spec::Mode;

use super::*;

/// Creates `db`, which moves only by command, with the plans `away` and `outer`, and `web`.
fn site() -> Site {
    let mut db = declared("db");
    db.failover.mode = Mode::Manual;
    let mut site = Site::with([db, declared("web")].into());
    site.plan("away", json!({ "services": ["db"], "from": "eu", "steps": [{ "type": "switch" }] }));
    site.plan("outer", json!({ "steps": [{ "type": "plan", "plan": "away" }] }));
    site
}

fn freeze() -> Value {
    json!({ "ask": "bob", "risk": "high", "traffic": true })
}

fn frozen(freeze: Value) -> Site {
    let mut site = site();
    site.schedule(ResourceKind::Freeze, freeze);
    site
}

fn steer(goal: TrafficGoal) -> Command {
    let request = SteerRequest::Move { goal, lasting: None, ticket: String::new() };
    Command::Steer {
        service: named("db"),
        request,
        reason: "a test".into(),
        overriding: Vec::new(),
    }
}

fn set_override(order: Order) -> Command {
    Command::SetOverride {
        service: named("db"),
        order,
        reason: "a test".into(),
        lasting: 60 * MINUTE,
        ticket: String::new(),
    }
}

fn evacuate(back: bool) -> Command {
    Command::StartRun(request(RunOf::Region {
        region: named("eu"),
        to: None,
        back,
        wave_size: None,
    }))
}

/// Returns the commands that move `db` from `eu` to `us`.
fn departures() -> [Command; 8] {
    [
        steer(TrafficGoal::Failover(None)),
        steer(TrafficGoal::Failover(Some(named("us")))),
        steer(TrafficGoal::Drain(Scope::Pool(named("eu")))),
        set_override(Order::Drain(Scope::Endpoint(named("eu")))),
        set_override(Order::Pin(named("us"))),
        Command::StartRun(RunRequest { ungraceful: true, ..request(RunOf::Plan(named("away"))) }),
        Command::StartRun(request(RunOf::Plan(named("outer")))),
        evacuate(false),
    ]
}

#[track_caller]
fn assert_frozen(site: &mut Site, by: &str, command: &Command) {
    let before = site.serves("db");
    let result = site.apply(person(by), command.clone());
    assert!(matches!(result, Err(Rejection::Frozen { .. })), "{command:?}: {result:?}");
    site.settle();
    assert_eq!(site.serves("db"), before);
}

#[track_caller]
fn assert_departs(site: &mut Site, command: &Command) {
    let result = site.apply(person("ann"), command.clone());
    assert!(result.is_ok(), "{command:?}: {result:?}");
    site.settle();
    assert_eq!(site.serves("db"), "us", "{command:?}");
}

#[test]
fn a_move_is_refused_until_its_source_is_down() {
    for command in &departures() {
        let mut site = frozen(freeze());
        assert_frozen(&mut site, "ann", command);
        site.see("db", &["eu"], ObserverState::Down);
        assert_departs(&mut site, command);
    }
}

#[test]
fn only_a_matching_freeze_with_traffic_refuses_moves() {
    let mut of_others = freeze();
    of_others["matchers"] = json!(["service=cart"]);
    for command in &departures() {
        assert_departs(&mut frozen(json!({ "ask": "bob" })), command);
        assert_departs(&mut frozen(of_others.clone()), command);
    }
}

#[test]
fn a_waiver_admits_everyone_but_its_approver() {
    let mut waived = freeze();
    waived["waivers"] = json!([{ "approved_by": "bob", "until": "2026-01-01T01:00:00Z" }]);
    for command in &departures() {
        let mut site = frozen(waived.clone());
        assert_frozen(&mut site, "bob", command);
        assert_departs(&mut site, command);
    }
}

#[test]
fn the_way_back_is_frozen_until_the_answer_fails() {
    let rollback = Command::ChangeRun {
        id: RunId(1),
        change: RunChange::Rollback,
        reason: String::new(),
        override_rules: Vec::new(),
    };
    for (away, back) in [
        (steer(TrafficGoal::Failover(None)), steer(TrafficGoal::Failback)),
        (steer(TrafficGoal::Drain(Scope::Pool(named("eu")))), steer(TrafficGoal::Undrain(None))),
        (evacuate(false), evacuate(true)),
        (Command::StartRun(request(RunOf::Plan(named("outer")))), rollback),
    ] {
        let mut site = site();
        assert_departs(&mut site, &away);
        site.schedule(ResourceKind::Freeze, freeze());
        assert_frozen(&mut site, "ann", &back);
        site.pin("db", "us", MINUTE);
        site.see("db", &["us"], ObserverState::Down);
        assert_eq!(site.state.may(&person("ann"), &back).err(), None, "{back:?}");
    }
}

#[test]
fn a_source_that_is_forced_down_may_be_left() {
    let mut site = frozen(freeze());
    assert_departs(&mut site, &set_override(Order::ForceDown(Scope::Pool(named("eu")))));
    assert_departs(&mut site, &set_override(Order::Pin(named("us"))));
    assert_departs(&mut site, &evacuate(false));
}

#[test]
fn a_source_of_unknown_health_may_be_left() {
    let mut site = frozen(freeze());
    site.must(Command::SilenceObserver { term: 1, agent: AgentId(1), boot: BootId(1) });
    for command in &departures() {
        assert_eq!(site.state.may(&person("ann"), command).err(), None, "{command:?}");
    }
}

#[test]
fn automatic_failover_and_open_runs_continue() {
    let mut site = site();
    site.go(json!([{ "type": "switch" }, { "type": "approval" }]));
    site.schedule(ResourceKind::Freeze, freeze());
    site.change(RunChange::Rollback);
    site.see("web", &["eu"], ObserverState::Down);
    assert_eq!([site.serves("db"), site.serves("web")], ["eu", "us"]);
}
