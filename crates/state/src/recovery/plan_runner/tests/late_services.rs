//! Services and pools that are declared while their region is evacuated.

use holdfast_types::logic_version::EVACUATION_OF_NEW_POOLS;

use super::*;

fn eu(back: bool) -> RunOf {
    RunOf::Region { region: named("eu"), to: None, back, wave_size: None }
}

fn evacuated() -> Site {
    let mut site = Site::new();
    site.start(eu(false)).expect("possible");
    site
}

/// Applies a service, and returns `true` if its pool `eu` is evacuated then.
fn apply(site: &mut Site, service: Service) -> bool {
    let id = service.id.clone();
    site.must(Command::ApplyService { service, if_revision: None });
    site.settle();
    site.service(id.name()).guidance.evacuates(&named("eu"))
}

#[test]
fn a_new_service_avoids_an_evacuated_region_until_the_return() {
    let mut site = evacuated();
    assert!(apply(&mut site, declared("late")));
    site.see("", &POOLS, ObserverState::Up);
    assert_eq!(site.serves("late"), "us");
    site.pass(10 * MINUTE);
    assert_eq!(site.serves("late"), "us");
    site.start(eu(true)).expect("possible");
    site.pass(10 * MINUTE);
    assert_eq!(["db", "late"].map(|name| site.serves(name)), ["eu", "eu"]);
    assert!(site.alerts_of("Region").is_empty());
    assert!(!apply(&mut site, declared("later")));
}

#[test]
fn a_new_service_uses_the_evacuated_region_if_nothing_else_is_up() {
    let mut site = evacuated();
    assert!(apply(&mut site, declared("late")));
    site.see("", &POOLS, ObserverState::Up);
    site.see("late", &["us"], ObserverState::Down);
    assert_eq!(site.serves("late"), "eu");
}

#[test]
fn a_pool_that_is_added_later_is_drained() {
    let mut site = evacuated();
    let mut elsewhere = declared("late");
    elsewhere.pools.remove(0);
    assert!(!apply(&mut site, elsewhere));
    assert!(apply(&mut site, declared("late")));
}

#[test]
fn a_service_without_another_pool_stays_until_it_gets_one() {
    let mut site = evacuated();
    let mut local = declared("late");
    local.pools.truncate(1);
    apply(&mut site, local);
    site.see("late", &["eu"], ObserverState::Up);
    assert_eq!(site.serves("late"), "eu");
    apply(&mut site, declared("late"));
    assert_eq!(site.serves("late"), "eu", "the new pool has no verdict");
    site.see("late", &["us"], ObserverState::Up);
    assert_eq!(site.serves("late"), "us");
}

#[test]
fn a_dead_pool_does_not_keep_its_region_evacuated() {
    let mut site = evacuated();
    site.see("db", &["eu"], ObserverState::Down);
    site.start(eu(true)).expect("possible");
    assert_eq!(site.serves("db"), "us");
    assert!(!apply(&mut site, declared("late")));
}

#[test]
fn earlier_cluster_versions_leave_new_services_alone() {
    let mut site = evacuated();
    site.checker = None;
    *site.state.data.unindexed().logic_version = EVACUATION_OF_NEW_POOLS - 1;
    assert!(!apply(&mut site, declared("late")));
}

/// Returns a service whose pool `eu` is called `ap`, and lies in this region.
fn with_ap(name: &str, region: &str) -> Service {
    let mut service = declared(name);
    (service.pools[0].name, service.pools[0].region) = (named("ap"), Some(named(region)));
    service
}

#[test]
fn a_service_leaves_the_evacuation_with_its_last_drained_pool() {
    let mut site = evacuated();
    apply(&mut site, with_ap("db", "ap"));
    assert_eq!(site.service("db").guidance.placement, None);
}

#[test]
fn the_only_drained_pool_stays_drained_under_a_new_name() {
    let mut site = evacuated();
    assert!(!apply(&mut site, with_ap("db", "eu")));
    assert!(site.service("db").guidance.evacuates(&named("ap")));
    assert!(apply(&mut site, declared("late")), "the region is still evacuated");
}

#[test]
fn the_drain_of_a_removed_pool_does_not_fail_the_next_evacuation() {
    let mut site = evacuated();
    site.checker = None;
    *site.state.data.unindexed().logic_version = EVACUATION_OF_NEW_POOLS - 1;
    assert!(apply(&mut site, with_ap("db", "ap")), "that version keeps the drain");
    *site.state.data.unindexed().logic_version = EVACUATION_OF_NEW_POOLS;
    let us = RunOf::Region { region: named("us"), to: None, back: false, wave_size: None };
    site.start(us).expect("possible");
    assert!(site.service("db").guidance.evacuates(&named("us")));
}

#[test]
fn a_pool_that_moves_to_another_region_does_not_evacuate_it() {
    let (mut site, mut moved) = (evacuated(), declared("db"));
    moved.pools[0].region = Some(named("ap"));
    assert!(!apply(&mut site, moved));
    apply(&mut site, with_ap("late", "ap"));
    assert_eq!(site.service("late").guidance.placement, None);
}

#[test]
fn a_renamed_pool_keeps_its_clients() {
    let (mut site, mut local) = (evacuated(), declared("late"));
    local.pools.truncate(1);
    apply(&mut site, local);
    apply(&mut site, with_ap("late", "eu"));
    assert_eq!(site.service("late").guidance.placement, None);
}
