//! The rules of address families, checked against every small case.

use std::collections::BTreeMap;

use holdfast_failover::answers::RecordSet;
use holdfast_failover::decision::{Basis, Selection};
use holdfast_failover::host_names::ResolvedHost;
use holdfast_failover::quorum::Verdict;
use holdfast_failover::selection::Admission;
use holdfast_failover::service_sets::SetBuilder;
use holdfast_failover::steer::Latencies;
use holdfast_types::spec::{Address, AddressFamily, ServiceBinding, SvcParams};

use super::{Brake, Case, Course, Fate, HOUR, Order, Rule, World, active};

/// Gives each endpoint an address by the end of its description: `4`, `6`, or `h` for a host name with both.
fn world<const N: usize>(endpoints: [&str; N]) -> World<N> {
    let mut world = World::new(endpoints.map(|one| &one[..2]));
    let [v4, v6] = ["192.0.2.1", "2001:db8::1"].map(|ip| ip.parse().expect("an address"));
    let name = || "lb.cloud.test".parse().expect("a name");
    world.hosts.0.insert(name(), ResolvedHost { addresses: vec![v4, v6], agent: None });
    for service in [&mut world.enforcing, &mut world.observing] {
        service.dns.https = Some(ServiceBinding { params: SvcParams::default() });
        let declared = service.pools.iter_mut().flat_map(|pool| &mut pool.endpoints);
        for (endpoint, description) in declared.zip(endpoints) {
            endpoint.address = match &description[3..] {
                "4" => Address::Ip(v4),
                "6" => Address::Ip(v6),
                _ => Address::Name(name()),
            };
        }
    }
    world
}

/// Returns the A, AAAA, SRV and HTTPS records of a selection.
fn record_sets<const N: usize>(world: &World<N>, selection: &Selection) -> Vec<RecordSet> {
    let latencies = Latencies::default();
    let builder = SetBuilder {
        separate: selection.family.as_deref(),
        ..SetBuilder::new(&world.enforcing, &world.hosts, HOUR, &latencies)
    };
    builder.sets(&selection.served)
}

/// Returns `true` if the standby serves only because a new endpoint at home has no verdict yet.
///
/// Readmitting a host name beside it, which has both families, is then a failback of the whole
/// service, and a cooldown holds that.
fn is_diverted_until_first_verdict<const N: usize>(course: &Course<'_, N>) -> bool {
    let memory = &course.decision.automatic;
    let is_new = |name: &str| {
        memory.admission.iter().any(|(it, state)| it.as_str() == name && *state == Admission::New)
    };
    let has_host_name = course.case.world.enforcing.endpoints().any(|(pool, endpoint)| {
        pool.name.as_str() == "eu" && matches!(endpoint.address, Address::Name(_))
    });
    has_host_name
        && memory.active.as_ref().is_some_and(|home| home.as_str() == "eu")
        && active(&course.decision.selection) == "us"
        && course
            .any(|one| one.is_in("eu") && is_new(one.name) && one.verdict() == Verdict::Unknown)
}

fn rules<const N: usize>(course: &Course<'_, N>, family: AddressFamily) -> [Rule; 10] {
    let (world, order, brake) = (course.case.world, course.case.order, course.case.brake);
    let (now, before) = (&course.decision.selection, &course.before.selection);
    let has = |one: &Fate<'_>| {
        world
            .enforcing
            .endpoints()
            .any(|(_, it)| it.name.as_str() == one.name && world.hosts.has(&it.address, family))
    };
    let gets = |selection: &Selection, one: &Fate<'_>| {
        selection.served_to(family, &world.hosts).any(|it| it.endpoint.as_str() == one.name)
    };
    let is_eligible = |one: &Fate<'_>| {
        has(one)
            && one.lives()
            && !one.footing.drained
            && (order != Order::PinUs || one.is_in("us"))
    };
    let is_offered = family == AddressFamily::Ipv4
        || active(now) == "us"
        || course.any(|one| one.is_in("eu") && has(one));
    let uses = |pool| course.any(|one| gets(now, one) && one.is_in(pool));
    // A flapping endpoint waits for its hold-down.
    let is_free = match brake {
        Brake::None => true,
        Brake::Cooldown => {
            family == AddressFamily::Ipv4 || !is_diverted_until_first_verdict(course)
        }
        _ => false,
    };
    let was_on_standby = course.had_answer()
        && before.separate(family).is_some_and(|it| it.pool.is_some())
        && active(before) == "eu"
        && !course.any(|one| one.was_served && one.was_down());
    let keeps_records = now.same_records(before);
    [
        ("the rules settle", true, course.decision.settled),
        (
            "no DNS record changes unless the answer counts as changed",
            keeps_records,
            now == before || record_sets(world, now) == record_sets(world, before),
        ),
        (
            "a family with an eligible endpoint is answered, and with nothing dead",
            is_free && is_offered && course.any(is_eligible),
            course.any(|one| gets(now, one)) && !course.any(|one| gets(now, one) && one.is_dead()),
        ),
        (
            "IPv4 is never empty under fail_open, whatever the brakes say",
            family == AddressFamily::Ipv4 && order == Order::None && !before.served.is_empty(),
            course.any(|one| gets(now, one)),
        ),
        ("a standby adds no IPv6", !is_offered && now.basis != Basis::AllDown, !uses("us")),
        ("a pin holds for both families", order == Order::PinUs, !uses("eu")),
        (
            "a family is answered from the preferred pool where that can",
            order == Order::None
                && brake == Brake::None
                && course.any(|one| one.is_in("eu") && is_eligible(one)),
            !uses("us"),
        ),
        (
            "a family returns only after the hold-down and the cooldown",
            was_on_standby && matches!(brake, Brake::HoldDown | Brake::Cooldown),
            !uses("eu"),
        ),
        ("a brake keeps the answer", course.is_by_itself() && brake.holds_all(), keeps_records),
        (
            "stale and missing verdicts move nothing",
            course.had_answer() && !course.any(|one| one.verdict() != Verdict::Unknown),
            keeps_records,
        ),
    ]
}

fn hold_rules<const N: usize>(endpoints: [&str; N], kinds: usize) {
    let world = world(endpoints);
    hold_rules_in(&world, world.cases(kinds));
}

fn hold_rules_in<'a, const N: usize>(
    world: &World<N>,
    cases: impl IntoIterator<Item = Case<'a, N>>,
) {
    let states = world.states();
    let mut broken = BTreeMap::new();
    let mut separate = 0;
    for case in cases {
        for before in &states {
            let decision = case.decide(&before.automatic, &before.selection);
            let course = Course::new(&case, before, &decision);
            separate += usize::from(decision.selection.family_pool().is_some());
            let again = case.decide(&decision.automatic, &decision.selection).selection;
            let repeats = (
                "deciding again changes no answer",
                // An override that ends in the same entry can delay a removal behind a held move.
                decision.blocked.is_none() || course.is_by_itself(),
                again.same_records(&decision.selection),
            );
            let rules = AddressFamily::ALL.into_iter().flat_map(|family| rules(&course, family));
            for (rule, ..) in
                rules.chain([repeats]).filter(|(_, applies, holds)| *applies && !*holds)
            {
                let given = (case.standings, case.order, case.brake);
                broken.entry(rule).or_insert_with(|| {
                    format!("{given:?} after {before:?}: {:?}", decision.selection)
                });
            }
        }
    }
    let pools = &world.enforcing.pools;
    assert!(broken.is_empty(), "{pools:?}: {broken:#?}");
    assert!(separate > 0, "{pools:?}: no family failed over");
}

#[test]
fn the_rules_hold_in_a_cooldown_without_verdicts_and_beside_a_stale_failure() {
    let [up, down, unknown, _, stale_down] = super::STANDINGS;
    let world = world(["e1:4", "e2:6", "u1:h"]);
    let cases = [
        Case::new(&world, [unknown, down, up], (Order::None, Brake::Cooldown)),
        Case::new(&world, [up, up, stale_down], (Order::ForceDownE1, Brake::None)),
        Case::new(&world, [down, up, stale_down], (Order::None, Brake::None)),
    ];
    hold_rules_in(&world, cases);
}

#[test]
fn the_last_ipv4_endpoint_leaves_and_rejoins_records_only_through_the_gates() {
    for endpoints in [["e1:6", "u1:4"], ["e1:6", "u1:h"]] {
        hold_rules(endpoints, 3);
    }
}

#[test]
#[ignore = "slow; .ci/long runs it"]
fn a_dual_stack_pool_fails_over_to_a_host_name() {
    hold_rules(["e1:4", "e2:6", "u1:h"], 2);
}

#[test]
#[ignore = "slow; .ci/long runs it"]
fn a_dual_stack_pool_fails_over_beside_missing_and_stale_verdicts() {
    hold_rules(["e1:4", "e2:6", "u1:h"], 5);
}

#[test]
#[ignore = "slow; .ci/long runs it"]
fn pools_with_different_families_fail_over() {
    hold_rules(["e1:6", "e2:4", "u1:6"], 3);
    hold_rules(["e1:6", "u1:4", "u2:6"], 3);
    hold_rules(["e1:4", "u1:4", "u2:6"], 3);
}

#[test]
#[ignore = "slow; .ci/long runs it"]
fn two_dual_stack_pools_fail_over() {
    hold_rules(["e1:4", "e2:6", "u1:4", "u2:6"], 2);
}

#[test]
#[ignore = "slow; .ci/long runs it"]
fn a_host_name_beside_an_ipv6_address_fails_over() {
    hold_rules(["e1:6", "e2:h", "u1:4"], 3);
}
