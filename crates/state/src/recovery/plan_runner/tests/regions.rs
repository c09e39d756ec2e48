//! Runs of many services, in waves.

use holdfast_types::spec::{Dependency, SettingsChange};

use super::*;

fn needing(name: &str, needed: &str) -> Service {
    let mut service = declared(name);
    service.context.depends_on.push(Dependency { service: named(needed), soft: false });
    service
}

fn evacuation(back: bool, wave_size: Option<u16>) -> RunOf {
    RunOf::Region { region: named("eu"), to: None, back, wave_size }
}

#[test]
fn needed_services_go_first_and_a_failed_wave_stops_the_rest() {
    let services = [needing("api", "db"), declared("db"), needing("web", "api")];
    let mut site = Site::with(services.into());
    let steps = json!([{ "type": "hook", "name": "scale", "hook": "pg" }, { "type": "switch" }]);
    site.plan("leave", json!({ "region": "eu", "steps": steps }));
    site.start(RunOf::Plan(named("leave"))).expect("possible");
    assert_eq!(site.answer("scale", 0).service, Some(named("db")));
    site.refuse("scale");
    site.is(RunState::Failed, "step scale of wave 2 failed: api: ");
    assert_eq!(["db", "api", "web"].map(|name| site.serves(name)), ["us", "eu", "eu"]);
}

#[test]
fn services_in_a_circle_go_last_and_together() {
    let services = [needing("a", "b"), needing("b", "a"), declared("c")];
    let waves = crate::recovery::run::waves(&services.each_ref(), None);
    let names = waves.iter().map(|wave| wave.iter().map(|id| id.name()).collect::<String>());
    assert_eq!(names.collect::<Vec<_>>(), ["c", "ab"]);
}

#[test]
fn a_step_for_all_is_taken_before_the_first_wave_or_behind_the_last() {
    let mut site = Site::with([declared("canary"), needing("shop", "canary")].into());
    let steps = json!([
        { "type": "approval", "once": true },
        { "type": "switch" },
        { "type": "bake", "duration": "1m", "services": ["canary"] },
        { "type": "hook", "name": "ticket", "hook": "pg", "once": true },
    ]);
    site.plan("leave", json!({ "region": "eu", "steps": steps }));
    site.start(RunOf::Plan(named("leave"))).expect("possible");
    site.change(RunChange::Approve);
    assert_eq!(["canary", "shop"].map(|name| site.serves(name)), ["us", "eu"]);
    site.pass(MINUTE);
    assert_eq!(site.serves("shop"), "us");
    assert_eq!(site.answer("ticket", 0).from.region, Some(named("eu")));
    site.is(RunState::Succeeded, "");
}

#[test]
fn a_canary_name_that_fails_keeps_the_real_one_where_it_is() {
    let mut site = Site::with([declared("canary"), declared("db")].into());
    let steps = json!([
        { "type": "switch", "name": "first", "services": ["canary"] },
        { "type": "bake", "duration": "1m", "services": ["canary"] },
        { "type": "switch" },
    ]);
    site.plan("away", json!({ "services": ["canary", "db"], "steps": steps }));
    site.start(RunOf::Plan(named("away"))).expect("possible");
    assert_eq!(["canary", "db"].map(|name| site.serves(name)), ["us", "eu"]);
    site.see("canary", &["us"], ObserverState::Down);
    site.pass(2 * MINUTE);
    site.is(RunState::RolledBack, "canary: pool us is down");
    assert_eq!(["canary", "db"].map(|name| site.serves(name)), ["eu", "eu"]);
}

#[test]
fn a_region_that_is_down_starts_its_plan_once() {
    let mut site = Site::with((0..9).map(|number| declared(&format!("s{number}"))).collect());
    let steps = json!([{ "type": "drain" }]);
    site.plan("leave", json!({ "region": "eu", "trigger": "auto", "steps": steps }));
    site.see("s1", &["eu"], ObserverState::Down);
    assert!(site.state.data.runs.is_empty(), "one service is no region");
    site.see("s", &["eu"], ObserverState::Down);
    site.pass(MINUTE);
    site.is(RunState::Succeeded, "");
    assert_eq!((site.state.data.runs.len(), site.run(1).targets.len()), (1, 9));
}

/// Observers 1 in `us`, 2 in `eu` and 3 in `ap`, and a plan that evacuates `eu` by itself.
fn watched_by_three(evacuate_by_others: bool) -> Site {
    let mut site = Site::with((0..5).map(|number| declared(&format!("s{number}"))).collect());
    for (id, region) in [(AgentId(2), "eu"), (AgentId(3), "ap")] {
        let (name, region) = (named(&format!("a{id}")), named(region));
        site.must(Command::AdmitAgent { id, name, region, observer: true });
        site.see_as(id, "", &POOLS, ObserverState::Up);
    }
    let evacuate_by_others = Some(evacuate_by_others);
    site.must(Command::ChangeSettings(SettingsChange { evacuate_by_others, ..Default::default() }));
    let steps = json!([{ "type": "drain" }]);
    site.plan("leave", json!({ "region": "eu", "trigger": "auto", "steps": steps }));
    site
}

#[test]
fn only_most_other_regions_evacuate_a_region_if_the_group_asks_for_that() {
    use ObserverState::{Down, Unknown, Up};
    for (by_others, [us, eu, ap], starts) in [
        (false, [Up, Down, Up], false),
        (false, [Down, Down, Up], true),
        (true, [Down, Down, Up], false),
        (true, [Down, Down, Unknown], false),
        (true, [Down, Up, Down], true),
        (true, [Down, Unknown, Down], true),
    ] {
        let mut site = watched_by_three(by_others);
        for (id, state) in [(3, ap), (2, eu), (1, us)] {
            site.see_as(AgentId(id), "s", &["eu"], state);
        }
        site.pass(MINUTE);
        let case = format!("{by_others}: us {us:?}, eu {eu:?}, ap {ap:?}");
        assert_eq!(site.state.data.runs.len(), usize::from(starts), "{case}");
    }
}

#[test]
fn only_its_own_group_evacuates_a_region_without_witnesses() {
    for (group, starts) in [(GroupId::GLOBAL, false), (GroupId(2), true)] {
        let mut site = Site::with((0..10).map(|number| declared(&format!("s{number}"))).collect());
        let on = SettingsChange { evacuate_by_others: Some(true), ..Default::default() };
        site.must(Command::ChangeSettings(on));
        // The only observer is in `us`.
        site.plan(
            "leave",
            json!({ "region": "us", "trigger": "auto", "steps": [{ "type": "drain" }] }),
        );
        site.state = State::restore(crate::Snapshot { group, ..site.state.snapshot().clone() });
        site.see("s", &["us"], ObserverState::Down);
        site.pass(MINUTE);
        assert_eq!(site.state.data.runs.len(), usize::from(starts), "group {group}");
    }
}

#[test]
fn an_evacuation_starts_when_the_last_witness_agrees() {
    let mut site = watched_by_three(true);
    for id in [1, 2] {
        site.see_as(AgentId(id), "s", &["eu"], ObserverState::Down);
    }
    assert_eq!((site.serves("s0"), site.state.data.runs.len()), ("us".into(), 0));
    site.see_as(AgentId(3), "s", &["eu"], ObserverState::Down);
    assert_eq!(site.state.data.runs.len(), 1);
}

#[test]
#[ignore = "slow; .ci/long runs it"]
fn a_thousand_services_leave_a_region_with_one_entry_for_each_wave() {
    let names: Vec<String> = (0..1000).map(|number| format!("s{number}")).collect();
    let mut site = Site::with(names.iter().map(|name| declared(name)).collect());
    for (back, served) in [(false, "us"), (true, "eu")] {
        let before = site.state.index();
        site.start(evacuation(back, Some(250))).expect("possible");
        assert!(names.iter().all(|name| site.serves(name) == served), "{served}");
        assert!(site.state.index() - before <= 4, "{}", site.state.index() - before);
    }
    let refused = site.start(evacuation(true, None)).expect_err("all are back");
    assert_eq!(refused.to_string(), "region eu is not evacuated");
}

#[test]
fn a_return_ends_the_evacuation_of_its_own_region_only() {
    let mut service = declared("db");
    let mut third = service.pools[1].clone();
    (third.name, third.region, third.priority) = (named("ap"), Some(named("ap")), 3);
    third.endpoints[0].name = named("ap");
    service.pools.push(third);
    let mut site = Site::with([service].into());
    site.see("db", &["ap"], ObserverState::Up);
    let of = |region, to: Option<&str>, back| RunOf::Region {
        region: named(region),
        to: to.map(named),
        back,
        wave_size: None,
    };
    site.start(of("eu", Some("us"), false)).expect("possible");
    site.start(of("ap", None, true)).expect_err("it was never evacuated");
    site.start(of("us", None, false)).expect("possible");
    assert_eq!(site.serves("db"), "ap");
    site.start(of("eu", None, true)).expect("possible");
    let guidance = &site.service("db").guidance;
    assert!(guidance.drains(&named("us")) && !guidance.drains(&named("eu")));
    site.start(of("us", None, true)).expect("possible");
    assert_eq!(site.share(), None);
}

#[test]
fn people_are_reminded_of_an_evacuation_until_the_region_returns() {
    let mut site = Site::with([declared("db"), needing("shop", "db")].into());
    site.start(evacuation(false, None)).expect("possible");
    site.pass(3 * 24 * 60 * MINUTE);
    assert_eq!(site.alerts_of("Region"), ["RegionEvacuated/eu"]);
    site.see("shop", &["eu"], ObserverState::Down);
    site.start(evacuation(true, None)).expect("possible");
    assert_eq!(site.serves("shop"), "us", "nobody returns to a pool that is down");
    assert_eq!((site.run(2).state, site.alerts_of("Region").len()), (RunState::Succeeded, 0));
}

#[test]
fn an_evacuation_goes_on_without_a_service_that_has_nowhere_to_go() {
    let mut site = Site::with([declared("cart"), declared("db"), needing("shop", "db")].into());
    site.see("cart", &["us"], ObserverState::Down);
    site.start(evacuation(false, None)).expect("possible");
    site.is(RunState::Failed, "cart: no other pool can serve");
    assert_eq!(["cart", "db", "shop"].map(|name| site.serves(name)), ["eu", "us", "us"]);
}

/// Five services that are up, and a plan with these steps that starts when `eu` fails.
fn with_region_plan(steps: &Value) -> Site {
    let mut site = Site::with((0..5).map(|number| declared(&format!("s{number}"))).collect());
    site.plan("leave", json!({ "region": "eu", "trigger": "auto", "steps": steps }));
    site
}

#[test]
fn the_plan_of_a_region_starts_when_the_run_in_its_way_has_ended() {
    let mut site = with_region_plan(&json!([{ "type": "drain" }]));
    let steps = json!([{ "type": "approval" }, { "type": "switch" }]);
    site.plan("own", json!({ "services": ["s0"], "steps": steps }));
    site.start(RunOf::Plan(named("own"))).expect("possible");
    site.see("s", &["eu"], ObserverState::Down);
    site.pass(MINUTE);
    assert_eq!(site.state.data.runs.len(), 1);
    assert_eq!(site.alerts_of("PlanNotReady/leave"), ["PlanNotReady/leave"]);
    site.change(RunChange::Abort);
    site.pass(MINUTE);
    assert_eq!((site.run(2).state, site.run(2).targets.len()), (RunState::Succeeded, 5));
    assert_eq!((site.state.data.runs.len(), site.alerts_of("PlanNotReady/leave").len()), (2, 0));
}

#[test]
fn an_open_run_of_the_plan_itself_answers_the_failure_of_its_region() {
    let mut site = with_region_plan(&json!([{ "type": "approval" }, { "type": "drain" }]));
    site.start(RunOf::Plan(named("leave"))).expect("possible");
    site.see("s", &["eu"], ObserverState::Down);
    site.change(RunChange::Abort);
    site.pass(MINUTE);
    assert_eq!(site.state.data.runs.len(), 1);
}

#[test]
fn endpoints_that_were_never_up_neither_fake_nor_hide_the_failure_of_a_region() {
    let mut site = with_region_plan(&json!([{ "type": "drain" }]));
    site.checker = None;
    for number in 0..50 {
        let service = declared(&format!("new{number}"));
        site.must(Command::ApplyService { service, if_revision: None });
    }
    site.see("new", &["us"], ObserverState::Up);
    site.see("new", &["eu"], ObserverState::Down);
    site.restore();
    site.pass(MINUTE);
    assert_eq!((site.state.data.runs.len(), site.alerts_of("Region").len()), (0, 0));
    site.see("s", &["eu"], ObserverState::Down);
    assert_eq!(site.state.data.runs.len(), 1);
}
