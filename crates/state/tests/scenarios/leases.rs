//! Registration leases: their commands in scripts, and their limits.

use std::time::Duration;

use holdfast_failover::registration::{LeasedRegistration, PoolEndpoint, RegistrationLease};
use holdfast_state::{Command, View};

use super::parse::{Words, endpoint, parse};
use super::world::World;
use crate::driver::StateDriver;

/// `lease NAME SERVICE [POOL/ENDPOINT…] [ttl=30s] [replace=no] [if_revision=N]`, or `renew NAME`.
pub(crate) fn command(words: &Words) -> Command {
    let lease = parse(words.nth(0));
    if words.verb == "renew" {
        return Command::RenewLease { lease };
    }
    let endpoints = words.plain[2..].iter().map(|word| {
        let (pool, rest) = word.split_once('/').expect("POOL/ENDPOINT");
        PoolEndpoint { pool: parse(pool), endpoint: endpoint(rest, "10.0.9.1") }
    });
    Command::RegisterLeased(LeasedRegistration {
        service: parse(words.nth(1)),
        lease,
        ttl: words.duration("ttl").unwrap_or(Duration::from_secs(30)),
        endpoints: endpoints.collect(),
        replace: words.key("replace") != Some("no"),
        if_revision: words.number("if_revision"),
        create: None,
    })
}

/// `leases SERVICE`: every endpoint with its lease.
pub(crate) fn shown(view: &View, words: &Words) -> Vec<String> {
    let status = view.services.get(&parse(words.nth(0))).expect("it is declared");
    let lines = status.spec.endpoints().map(|(pool, endpoint)| {
        let owner = match status.leased.get(&endpoint.name) {
            Some(lease) if lease.expired => format!("{} expired", lease.id),
            Some(lease) => lease.id.clone(),
            None => "manifest".into(),
        };
        format!("{}/{} {owner}", pool.name, endpoint.name)
    });
    lines.collect()
}

fn world() -> World {
    let mut world = World::new();
    world.run("zone example.test ; agents eu: a1");
    world
}

#[test]
fn a_group_that_stood_still_gives_leases_a_new_term() {
    let mut world = world();
    world.run("service shop pools=\"eu(10):\" ; lease k shop eu/k1");
    world.now = world.now + Duration::from_secs(600);
    for (step, expected) in
        [("at +29s", "eu/k1 user:ann/k\n"), ("at +1s", "eu/k1 user:ann/k expired\n")]
    {
        world.run(step);
        world.take_trace();
        world.run("leases shop");
        assert_eq!(world.take_trace(), expected);
    }
}

#[test]
fn a_registration_that_is_based_on_a_former_revision_changes_nothing() {
    let mut world = world();
    world.run("service shop pools=\"eu(10):\" ; lease k shop eu/k1");
    let read = world.state.view().services.get(&parse("shop")).expect("it is declared").revision;
    world.run(&format!("lease k shop eu/k2 if_revision={read}"));
    world.run(&format!("lease k shop eu/k3 if_revision={read}"));
    world.take_trace();
    world.run("leases shop");
    assert_eq!(world.take_trace(), "eu/k2 user:ann/k\n");
}

#[test]
fn a_revision_holds_the_manifest_without_leased_endpoints() {
    let mut world = world();
    world.run("service shop pools=\"eu(10): e1\" ; lease k shop eu/k1");
    world.run("service shop pools=\"eu(10): e2\"");
    let view = world.state.view();
    let revisions = view.revisions.get(&"service/shop".to_owned()).expect("it has a history");
    let former = format!("{:?}", revisions[0].declared);
    assert!(former.contains("e1") && !former.contains("k1"), "{former}");
}

#[test]
#[ignore = "slow; .ci/long runs it"]
fn a_lease_has_a_limited_number_of_services_and_deleted_ones_do_not_count() {
    let mut world = world();
    let most = RegistrationLease::MOST_SERVICES;
    let entries = (0..=most).flat_map(|n| {
        let words = Words::of(&format!("service s{n} pools=\"eu(10):\""));
        let service = super::parse::service(&words);
        let register = command(&Words::of(&format!("lease k s{n} eu/k1")));
        [Command::ApplyService { service, if_revision: None }, register]
    });
    let delete = Command::DeleteService { id: parse("s0"), if_revision: None };
    let again = command(&Words::of(&format!("lease k s{most} eu/k1")));
    // The invariants of a script cost too much for a thousand services.
    let results = entries.chain([delete, again]).map(|command| {
        let actor = holdfast_state::Actor::system();
        world.state.try_apply(world.now, actor, command)
    });
    let refused: Vec<_> = results.enumerate().filter_map(|(n, it)| Some((n, it.err()?))).collect();
    let [(place, refusal)] = &refused[..] else { panic!("{refused:?}") };
    assert_eq!(*place, 2 * most + 1);
    assert!(refusal.to_string().contains("services under one lease"), "{refusal}");
}
