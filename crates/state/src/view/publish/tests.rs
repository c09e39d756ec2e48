use alloc::format;
use core::net::Ipv4Addr;

use holdfast_failover::answer::{self, AnswerData};
use holdfast_failover::answers::{Pick, RecordSet};
use holdfast_failover::steer::Client;
use holdfast_types::id::GroupId;
use holdfast_types::sealed::{Sealed, SealingKeyId};
use holdfast_types::spec::fixtures::{service, zone};
use holdfast_types::spec::{
    Dnssec, Endpoint, GeoRule, KeyAlgorithm, Kind, Policy, RecordData, Service, ServiceBinding,
    Spread, Steered, Zone,
};
use holdfast_types::time::Timestamp;
use holdfast_types::zone::signing::{Ds, SigningChange, ZoneKey};

use super::*;
use crate::State;
use crate::log::command::{Actor, Command};
use crate::testing::StateDriver;

fn apply(state: &mut State, command: Command) {
    let index = state.index() + 1;
    state.must_apply(Timestamp(index), command);
}

/// A group that has published this many services.
fn group_of(services: usize) -> State {
    let mut state = State::new(GroupId(1));
    apply(&mut state, Command::ApplyZone { zone: zone(), if_revision: None });
    for number in 0..services {
        let mut service = service();
        service.id = ServiceId::new(&format!("s{number}")).expect("a label");
        service.dns.name = DnsName::new(&format!("s{number}.example.test")).expect("a name");
        apply(&mut state, Command::ApplyService { service, if_revision: None });
    }
    state.view();
    state
}

/// Moves an endpoint of a service in the middle to another port; returns the views before and after.
fn one_registration(services: usize) -> (Arc<View>, Arc<View>) {
    let mut state = group_of(services);
    let before = state.view();
    let mut endpoint = service().pools[0].endpoints[0].clone();
    endpoint.port = 8080;
    let service = ServiceId::new(&format!("s{}", services / 2)).expect("a label");
    let pool = holdfast_types::spec::fixtures::service().pools[0].name.clone();
    apply(&mut state, Command::RegisterEndpoint { service, pool, endpoint });
    (before, state.view())
}

#[test]
fn a_publication_copies_what_changed_whatever_the_views_size() {
    // Of each map one path from the root to a leaf; a tree of a few thousand entries is three nodes high.
    const PATH: usize = 3;
    for services in [10, 3000] {
        let (before, after) = one_registration(services);
        let changed: Vec<&ServiceId> =
            before.services.differences(&after.services).map(|(id, ..)| id).collect();
        assert_eq!(changed, [&ServiceId::new(&format!("s{}", services / 2)).expect("a label")]);
        assert!(after.services.nodes_beside(&before.services) <= PATH);

        let service = format!("s{}.example.test", services / 2);
        let names: Vec<&str> = before
            .answers
            .names
            .differences(&after.answers.names)
            .map(|(name, ..)| name.as_str())
            .collect();
        assert_eq!(names, [service.as_str(), &format!("e1.{service}"), &format!("e2.{service}")]);
        assert!(after.answers.names.nodes_beside(&before.answers.names) < 2 * PATH);
        assert_eq!(after.zones.nodes_beside(&before.zones), 0);
        assert!(Arc::ptr_eq(&after.agents, &before.agents));
    }
}

#[test]
fn a_registration_publishes_two_names_whatever_the_size_of_its_pool() {
    let endpoint = |number: u32, address: u32| Endpoint {
        name: format!("n{number}").parse().expect("a label"),
        address: holdfast_types::spec::Address::Ip(Ipv4Addr::from(0x0A01_0000 + address).into()),
        ..service().pools[0].endpoints[0].clone()
    };
    for size in [10, 300] {
        let mut state = group_of(0);
        apply(&mut state, Command::RaiseLogicVersion { version: State::LOGIC_VERSION });
        let mut spec = service();
        spec.pools[0].endpoints = (0..size).map(|number| endpoint(number, number)).collect();
        apply(&mut state, Command::ApplyService { service: spec.clone(), if_revision: None });
        // The first replaces an endpoint, and the second adds one.
        for number in [size / 2, size] {
            let before = state.view();
            let command = Command::RegisterEndpoint {
                service: spec.id.clone(),
                pool: spec.pools[0].name.clone(),
                endpoint: endpoint(number, 1000 + number),
            };
            apply(&mut state, command);
            let after = state.view();
            let epoch = after.services.get(&spec.id).expect("declared").epoch;
            let mut rebuilt = 0;
            for (name, data) in after.answers.names.iter().filter(|(_, it)| it.service.is_some()) {
                let former = before.answers.names.get(name);
                rebuilt += usize::from(former.is_none_or(|former| !Arc::ptr_eq(former, data)));
                assert_eq!(after.answers.epoch_for_name(name), epoch, "{name}");
            }
            assert_eq!(rebuilt, 2, "endpoint {number} of {size}");
        }
    }
}

#[test]
#[ignore = "slow; .ci/long runs it"]
fn what_follows_a_copy_for_a_snapshot_costs_what_it_changes() {
    let mut state = group_of(3000);
    let copy = state.snapshot().clone();
    let (id, other) =
        (ServiceId::new("s7").expect("a label"), ServiceId::new("s8").expect("a label"));
    let mut endpoint = service().pools[0].endpoints[0].clone();
    endpoint.port = 8080;
    let pool = service().pools[0].name.clone();
    apply(&mut state, Command::RegisterEndpoint { service: id.clone(), pool, endpoint });

    let now = &state.snapshot().services;
    assert!(now.nodes_beside(&copy.services) <= 3);
    let both = |id| (now.get(id).expect("declared"), copy.services.get(id).expect("declared"));
    let (changed, before) = both(&id);
    assert_ne!(changed.revision, before.revision);
    let (untouched, before) = both(&other);
    assert!(Arc::ptr_eq(untouched, before));
}

#[test]
fn an_https_record_hints_at_what_is_served_in_the_same_view() {
    let mut state = group_of(1);
    let name = DnsName::new("s0.example.test").expect("a name");
    let https = |policy: Policy, state: &mut State| {
        let mut service = service();
        service.id = ServiceId::new("s0").expect("a label");
        service.dns.name = name.clone();
        service.policy = policy;
        let params = "alpn=h2 ipv4hint=203.0.113.9".parse().expect("parameters");
        service.dns.https = Some(ServiceBinding { params });
        apply(state, Command::ApplyService { service, if_revision: None });
        let view = state.view();
        let here = view.answers.names.get(&name).expect("published").clone();
        let set = |kind| here.sets.listed_of(kind).cloned();
        (set(Kind::A).expect("addresses"), set(Kind::HTTPS).expect("a binding"))
    };
    let told = |set: &RecordSet| -> Vec<alloc::string::String> {
        set.records.iter().map(|(data, _)| format!("{data}")).collect()
    };
    let (addresses, bindings) = https(Policy::Failover, &mut state);
    let all = format!("1 . alpn=\"h2\" ipv4hint={}", told(&addresses).join(","));
    assert_eq!((told(&bindings), bindings.pick), (Vec::from([all]), Pick::All));
    let (addresses, bindings) = https(Policy::Weighted, &mut state);
    let each = told(&addresses).into_iter().map(|ip| format!("1 . alpn=\"h2\" ipv4hint={ip}"));
    assert_eq!(told(&bindings), each.collect::<Vec<_>>());
    assert!(matches!(bindings.pick, Pick::Weighted(_)), "{:?}", bindings.pick);
    let weights =
        |set: &RecordSet| set.records.iter().map(|(_, weight)| *weight).collect::<Vec<_>>();
    assert_eq!(weights(&addresses), weights(&bindings));
}

/// A service that has 10.0.0.1 at two ports of pool `eu` and once in pool `us`, and 10.0.0.2 in `us`.
fn with_a_shared_address(policy: Policy) -> Service {
    let mut service = service();
    let first = service.pools[0].endpoints[0].clone();
    for (pool, label, port) in [(0, "e3", 8080), (1, "e4", 80)] {
        let name = label.parse().expect("a label");
        service.pools[pool].endpoints.push(Endpoint { name, port, ..first.clone() });
    }
    Service { policy, ..service }
}

/// RFC 2181, 5: a set has each record once.
#[test]
fn endpoints_at_one_address_have_one_record_with_the_weights_of_all() {
    const TURNS: u32 = 10_000;
    let name = DnsName::new("shop.example.test").expect("a name");
    let rule = GeoRule { matches: Vec::new(), pools: ["us".parse().expect("a label")].into() };
    let steered =
        |then| Policy::Steered(Steered { geo: [rule.clone()].into(), nearest: None, then });
    for (policy, count, share, known) in [
        (Policy::Failover, 1, TURNS, 1),
        (Policy::Multivalue { max: 3 }, 2, TURNS, 2),
        (Policy::Weighted, 1, TURNS / 4 * 3, 2),
        (Policy::Sticky, 1, TURNS / 4 * 3, 2),
        (steered(Spread::All), 2, TURNS, 2),
        (steered(Spread::Weighted), 1, TURNS / 2, 2),
    ] {
        let mut state = group_of(0);
        let service = with_a_shared_address(policy.clone());
        apply(&mut state, Command::ApplyService { service, if_revision: None });
        let view = state.view();
        let shared = AnswerData::Record(RecordData::A([10, 0, 0, 1].into()));
        let mut met = 0;
        for turn in 0..TURNS {
            let client = Client::at(Ipv4Addr::from_bits(turn << 8).into(), turn);
            let answers = answer::answer(&view.answers, &name, Kind::A, &client).answers;
            assert_eq!(answers.len(), count, "{policy:?}");
            met += u32::from(answers.iter().any(|record| record.data == shared));
        }
        assert!(met.abs_diff(share) <= TURNS / 50, "{policy:?}: {met}, not {share}");
        let here = view.answers.names.get(&name).expect("published");
        let all = answer::all_records(&view.answers, &name, here);
        let addresses = all.iter().filter(|record| record.data.kind() == Kind::A).count();
        assert_eq!(addresses, known, "{policy:?}: as secondaries have it");
    }
}

#[test]
fn an_https_record_hints_at_each_address_once_from_logic_version_7_on() {
    for (version, hints) in [(6, "10.0.0.1,10.0.0.1"), (7, "10.0.0.1")] {
        let mut state = group_of(0);
        apply(&mut state, Command::RaiseLogicVersion { version });
        let mut service = with_a_shared_address(Policy::Failover);
        let name = service.dns.name.clone();
        service.dns.https = Some(ServiceBinding::default());
        apply(&mut state, Command::ApplyService { service, if_revision: None });
        let view = state.view();
        let client = Client::anybody(0);
        let answer = answer::answer(&view.answers, &name, Kind::HTTPS, &client).answers;
        let AnswerData::Record(data) = &answer[0].data else { panic!("{answer:?}") };
        assert_eq!(format!("{data}"), format!("1 . ipv4hint={hints}"));
    }
}

#[test]
fn the_serials_of_zones_grow_whose_https_records_a_new_rule_changes() {
    let name = |text: &str| DnsName::new(text).expect("a name");
    let mut state = group_of(0);
    apply(&mut state, Command::RaiseLogicVersion { version: 6 });
    let other = Zone { name: name("other.test"), records: Vec::new(), ..zone() };
    apply(&mut state, Command::ApplyZone { zone: other, if_revision: None });
    let untouched = state.index();
    let mut service = with_a_shared_address(Policy::Failover);
    service.dns.https = Some(ServiceBinding::default());
    apply(&mut state, Command::ApplyService { service, if_revision: None });
    apply(&mut state, Command::RaiseLogicVersion { version: 7 });
    let view = state.view();
    let serial = |zone| view.answers.zones.get(&name(zone)).map(|zone| u64::from(zone.serial));
    assert_eq!(serial("example.test"), Some(state.index()));
    assert_eq!(serial("other.test"), Some(untouched));
}

#[test]
fn a_name_server_that_is_declared_twice_has_one_record() {
    let mut state = State::new(GroupId(1));
    let mut twice = zone();
    let mut second = twice.name_servers[0].clone();
    second.addresses = ["2001:db8::53".parse().expect("an address")].into();
    twice.name_servers.push(second);
    apply(&mut state, Command::ApplyZone { zone: twice, if_revision: None });
    let view = state.view();
    let name = DnsName::new("example.test").expect("a name");
    let answer = answer::answer(&view.answers, &name, Kind::NS, &Client::anybody(0));
    assert_eq!((answer.answers.len(), answer.additional.len()), (1, 2), "{answer:?}");
}

#[test]
fn records_that_lead_nowhere_or_hide_a_service_are_refused() {
    let outcome = |state: &mut State, owner: &str, data: RecordData| {
        let name = |text: &str| DnsName::new(text).expect("a name");
        let ttl = Duration::from_secs(60);
        let mut zone = zone();
        zone.records.push(holdfast_types::spec::Record { name: name(owner), ttl, data });
        let index = state.index() + 1;
        let command = Command::ApplyZone { zone, if_revision: None };
        let at = Timestamp(index);
        state.try_apply(at, Actor::system(), command).map_err(|rejection| format!("{rejection}"))
    };
    let name = |text: &str| DnsName::new(text).expect("a name");
    let mut state = group_of(1);
    let alias = |target| RecordData::Alias(name(target));
    let refused = outcome(&mut state, "example.test", alias("elsewhere.net")).expect_err("outside");
    assert!(refused.contains("no zone of this group") && refused.contains("CNAME"), "{refused}");
    outcome(&mut state, "example.test", alias("s0.example.test")).expect("inside");
    for data in [RecordData::Ns(name("ns.elsewhere.net")), RecordData::Dname(name("a.test"))] {
        let refused = outcome(&mut state, "s0.example.test", data).expect_err("hides");
        assert!(refused.contains("s0"), "{refused}");
    }
    outcome(&mut state, "sub.example.test", RecordData::Ns(name("ns.elsewhere.net")))
        .expect("free");
    let mut service = service();
    service.id = ServiceId::new("late").expect("a label");
    service.dns.name = name("late.sub.example.test");
    let command = Command::ApplyService { service, if_revision: None };
    let index = state.index() + 1;
    let at = Timestamp(index);
    assert!(state.try_apply(at, Actor::system(), command).is_err(), "below a delegation");
}

#[test]
fn the_serial_of_a_zone_grows_with_the_zones_that_its_aliases_lead_into() {
    let name = |text: &str| DnsName::new(text).expect("a name");
    let front = |alias: &str, cname: &str| {
        let mut front = zone();
        front.name = name("front.test");
        let record = |owner, data| {
            let ttl = Duration::from_secs(60);
            holdfast_types::spec::Record { name: name(owner), ttl, data }
        };
        front.records = Vec::from([
            record("front.test", RecordData::Alias(name(alias))),
            record("www.front.test", RecordData::Cname(name(cname))),
        ]);
        Command::ApplyZone { zone: front, if_revision: None }
    };
    let mut state = group_of(2);
    let moved = |state: &mut State| {
        let mut endpoint = service().pools[0].endpoints[0].clone();
        endpoint.port = 1000 + u16::try_from(state.index()).expect("few entries");
        let (service, pool) = ("s0".parse().expect("an id"), service().pools[0].name.clone());
        apply(state, Command::RegisterEndpoint { service, pool, endpoint });
        let serial = state.view().answers.zones.get(&name("front.test")).expect("declared").serial;
        (u64::from(serial), state.index())
    };
    for (alias, cname) in
        [("s0.example.test", "a.front.test"), ("www.front.test", "s0.example.test")]
    {
        apply(&mut state, front(alias, cname));
        let (serial, index) = moved(&mut state);
        assert_eq!(serial, index, "it leads there");
        let mut restored = State::restore(state.snapshot().clone());
        let (serial, index) = moved(&mut restored);
        assert_eq!(serial, index, "the same after a restore");
    }
    apply(&mut state, front("www.front.test", "a.front.test"));
    let changed = state.index();
    let (serial, _) = moved(&mut state);
    assert_eq!(serial, changed, "it leads nowhere else");
}

#[test]
fn a_look_at_the_parent_is_told_and_costs_no_serial() {
    let name = |text: &str| DnsName::new(text).expect("a name");
    let mut state = State::new(GroupId(1));
    let signed = Zone { dnssec: Some(Dnssec::default()), ..zone() };
    apply(&mut state, Command::ApplyZone { zone: signed, if_revision: None });
    let (owner, data) = (name("front.test"), RecordData::Alias(name("www.example.test")));
    let record =
        holdfast_types::spec::Record { name: owner.clone(), ttl: Duration::from_secs(60), data };
    let front = Zone { name: owner, records: Vec::from([record]), ..zone() };
    apply(&mut state, Command::ApplyZone { zone: front, if_revision: None });
    let change = |change| Command::ChangeSigning {
        zone: DnsName::new("example.test").expect("a name"),
        change,
    };
    let private = Sealed { key: SealingKeyId([0; 8]), nonce: [0; 12], ciphertext: Vec::new() };
    let (algorithm, public) = (KeyAlgorithm::Ed25519, Vec::from([1; 32]));
    let key = ZoneKey { algorithm, public, private, created: Timestamp(0) };
    apply(&mut state, change(SigningChange::Enable(key)));
    let serials = |view: &View| {
        ["example.test", "front.test"]
            .map(|zone| view.answers.zones.get(&name(zone)).map(|z| z.serial))
    };
    let before = serials(&state.view());
    let ds = Ds { tag: 7, algorithm: 13, digest_type: 2, digest: Vec::from([7; 32]) };
    for records in [Vec::from([ds.clone()]), Vec::from([ds.clone()]), Vec::new()] {
        let seen = records.clone();
        apply(&mut state, change(SigningChange::NoteParent { records, ttl: Duration::ZERO }));
        let view = state.view();
        let zone = view.answers.zones.get(&name("example.test")).expect("declared");
        assert_eq!(zone.signing.parent.as_ref().map(|parent| &parent.records), Some(&seen));
        assert_eq!(serials(&view), before);
    }
}

#[test]
fn what_the_view_holds_for_each_service_stays_small() {
    let evidence = size_of::<holdfast_failover::quorum::Evidence>();
    assert!(evidence <= 80, "{evidence}");
    assert!(size_of::<CheckStatus>() <= 96, "{}", size_of::<CheckStatus>());
    assert!(size_of::<ServiceStatus>() <= 368, "{}", size_of::<ServiceStatus>());
}

#[test]
fn services_in_the_same_condition_share_the_equal_parts_of_their_status() {
    let view = group_of(2).view();
    let statuses: Vec<&Arc<ServiceStatus>> = view.services.values().collect();
    let (first, second) = (statuses[0], statuses[1]);
    assert!(Arc::ptr_eq(&first.steps, &second.steps));
    assert!(Arc::ptr_eq(&first.guidance, &second.guidance));
    assert!(Arc::ptr_eq(&first.rerouting, &second.rerouting));
    let tallies = [first, second].map(|status| &status.endpoints[0].checks[0].tally);
    assert!(Arc::ptr_eq(tallies[0], tallies[1]));
}

#[test]
fn a_name_is_in_the_zone_above_it_and_not_in_one_that_sorts_before_it() {
    let name = |text: &str| DnsName::new(text).expect("a name");
    let mut state = group_of(0);
    let other = Zone { name: name("other.test"), records: Vec::new(), ..zone() };
    apply(&mut state, Command::ApplyZone { zone: other, if_revision: None });
    for (asked, expected) in [
        ("example.test", Some("example.test")),
        ("z.a.example.test", Some("example.test")),
        ("a.other.test", Some("other.test")),
        ("a.myexample.test", None),
        ("z.test", None),
        ("test", None),
    ] {
        assert_eq!(zone_of(state.snapshot(), &name(asked)), expected.map(name), "{asked}");
    }
}

#[test]
fn a_view_that_follows_changes_has_the_answers_of_a_fresh_one() {
    let name = |text: &str| DnsName::new(text).expect("a name");
    let declare = |text: &str, seconds: u64, pools: usize| {
        let mut service = service();
        (service.dns.name, service.dns.ttl) = (name(text), Duration::from_secs(seconds));
        service.pools.truncate(pools);
        Command::ApplyService { service, if_revision: None }
    };
    let delete = || Command::DeleteService { id: service().id, if_revision: None };
    let other = Zone { name: name("other.test"), records: Vec::new(), ..zone() };
    let mut state = group_of(1);
    for batch in [
        Vec::from([declare("shop.example.test", 7, 2)]),
        Vec::from([declare("shop.example.test", 9, 1)]),
        Vec::from([Command::ApplyZone { zone: other, if_revision: None }]),
        Vec::from([declare("shop.other.test", 6, 2)]),
        Vec::from([delete(), declare("cart.example.test", 8, 2)]),
        Vec::from([delete()]),
    ] {
        batch.into_iter().for_each(|command| apply(&mut state, command));
        let fresh = State::restore(state.snapshot().clone()).view();
        assert_eq!(state.view().answers, fresh.answers);
    }
}

#[test]
fn the_view_shares_the_selection_and_its_explanation_with_the_state() {
    let mut state = group_of(1);
    let view = state.view();
    let (id, status) = view.services.iter().next().expect("declared");
    let stored = state.snapshot().services.get(id).expect("declared");
    assert!(Arc::ptr_eq(&status.selection, &stored.selection));
    assert!(Arc::ptr_eq(&status.steps, &stored.steps));
}
