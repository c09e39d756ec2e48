//! Runs while no observer is heard: a pool then counts neither as up nor as down.

use super::*;

fn silence(site: &mut Site) {
    site.must(Command::SilenceObserver { term: 1, agent: AgentId(1), boot: BootId(1) });
    site.settle();
}

#[test]
fn a_switch_waits_until_its_pool_is_observed_again() {
    let mut site = Site::new();
    silence(&mut site);
    site.go(json!([{ "type": "switch" }]));
    site.is(RunState::Blocked, "pool us is not up");
    assert_eq!(site.serves("db"), "eu");
    site.see("db", &POOLS, ObserverState::Up);
    site.is(RunState::Succeeded, "");
    assert_eq!(site.serves("db"), "us");
}

#[test]
fn an_old_place_that_nobody_observes_is_still_demoted() {
    let mut site = Site::new();
    silence(&mut site);
    site.go(json!([{ "type": "hook", "name": "demote", "hook": "pg", "ungraceful": "skip" }]));
    assert_eq!(site.answer("demote", 0).from.pool, Some(named("eu")));
    site.is(RunState::Succeeded, "");
}
