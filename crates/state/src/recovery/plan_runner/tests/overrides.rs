//! Plans beside evacuations and manual failovers: none undoes another.

use holdfast_failover::overrides::TrafficGoal;
use holdfast_failover::placement::SteerRequest;

use super::*;

/// A service `db` with the pools `eu` and `green` in region eu, and `us` in region us.
fn site_with_release(steps: &Value) -> Site {
    let mut service = declared("db");
    let mut green = service.pools[0].clone();
    green.name = named("green");
    green.priority = u16::MAX;
    green.endpoints[0].name = named("green");
    green.endpoints[0].port += 1;
    service.pools.push(green);
    let mut site = Site::with([service].into());
    site.see("db", &["green"], ObserverState::Up);
    site.plan("release", json!({ "services": ["db"], "to": "green", "steps": steps }));
    site
}

fn released() -> Site {
    let mut site = site_with_release(&json!([{ "type": "switch" }]));
    site.start(RunOf::Plan(named("release"))).expect("possible");
    assert_eq!(site.serves("db"), "green");
    site
}

fn region(name: &str, back: bool) -> RunOf {
    RunOf::Region { region: named(name), to: None, back, wave_size: None }
}

fn move_traffic(site: &mut Site, goal: TrafficGoal) {
    let request = SteerRequest::Move { goal, lasting: None, ticket: String::new() };
    site.must(Command::Steer {
        service: named("db"),
        request,
        reason: String::new(),
        overriding: Vec::new(),
    });
}

#[test]
fn the_return_of_a_region_keeps_a_release() {
    for (name, meanwhile) in [("us", "green"), ("eu", "us")] {
        let mut site = released();
        site.start(region(name, false)).expect("possible");
        assert_eq!(site.serves("db"), meanwhile);
        site.start(region(name, true)).expect("possible");
        site.pass(60 * MINUTE);
        assert_eq!(site.serves("db"), "green");
    }
}

#[test]
fn a_failback_returns_to_the_released_pool() {
    let mut site = released();
    move_traffic(&mut site, TrafficGoal::Failover(Some(named("us"))));
    assert_eq!(site.serves("db"), "us");
    move_traffic(&mut site, TrafficGoal::Failback);
    site.pass(60 * MINUTE);
    assert_eq!(site.serves("db"), "green");
}

#[test]
fn a_release_waits_for_the_return_of_its_region() {
    let mut site = site_with_release(&json!([{ "type": "switch" }]));
    site.start(region("eu", false)).expect("possible");
    site.start(RunOf::Plan(named("release"))).expect("possible");
    assert!(site.run(2).note.contains("the evacuation of eu drains"), "{}", site.run(2).note);
    assert_eq!(site.serves("db"), "us");
    site.start(region("eu", true)).expect("possible");
    assert_eq!(site.serves("db"), "green");
}

#[test]
fn a_canary_leaves_with_its_region_and_comes_back() {
    let mut site = site_with_release(&json!([{ "type": "ramp", "shares": [10], "every": "10m" }]));
    site.start(RunOf::Plan(named("release"))).expect("possible");
    let split = site.serves("db");
    assert!(split.contains("green"), "{split}");
    site.start(region("eu", false)).expect("possible");
    assert_eq!(site.serves("db"), "us");
    site.start(region("eu", true)).expect("possible");
    assert_eq!(site.serves("db"), split);
}
