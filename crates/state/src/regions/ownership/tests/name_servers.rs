//! Name servers that follow the members of a zone's group.

use holdfast_types::spec::{Kind, Record, RecordData};

use super::*;

pub(super) fn automatic(apex: &str) -> Zone {
    Zone { name_servers: Vec::new(), ..bare(apex) }
}

/// Admits agent `aID`, which serves DNS at 192.0.2.HOST.
pub(super) fn serve(state: &mut State, id: u64, region: &str, host: u8) {
    let name = named(&format!("a{id}"));
    let id = AgentId(id);
    apply(state, Command::AdmitAgent { id, name, region: named(region), observer: true });
    let addresses = Vec::from([[192, 0, 2, host].into()]);
    apply(state, Command::DeclareDnsAddresses { agent: id, addresses });
}

/// Returns the published A or NS records at a name, which a restarted agent must publish too.
pub(super) fn published(state: &mut State, name: &str) -> String {
    let view = state.view();
    assert_eq!(view.answers, State::restore(state.snapshot().clone()).view().answers);
    let here = view.answers.names.get(&named::<DnsName>(name));
    let set = here.and_then(|here| here.sets.of(Kind::A).or(here.sets.of(Kind::NS)));
    let records = set.iter().flat_map(|set| &set.records);
    records.map(|(data, _)| data.to_text()).collect::<Vec<_>>().join(" ")
}

pub(super) fn address_at(name: &str) -> Record {
    Record { name: named(name), ttl: HOUR, data: RecordData::A([192, 0, 2, 99].into()) }
}

fn servers(state: &mut State) -> Vec<String> {
    let view = state.view();
    let zone = view.served_zone(&named("svc.test")).expect("it is served");
    zone.name_servers.iter().map(|one| one.name.as_str().replace(".svc.test", "")).collect()
}

fn with_zone() -> Two {
    let mut two = Two::new();
    serve(&mut two.global, 1, "eu", 1);
    apply(&mut two.global, declare_zone(automatic("svc.test")));
    two
}

#[test]
fn joins_new_addresses_and_removals_change_the_serial_but_not_the_revision() {
    let mut state = with_zone().global;
    let before = state.data.zones[&named::<DnsName>("svc.test")].clone();
    serve(&mut state, 2, "us", 2);
    assert_eq!(servers(&mut state), ["a1", "a2"]);
    serve(&mut state, 2, "us", 22);
    assert_eq!(published(&mut state, "a2.svc.test"), "192.0.2.22");
    apply(&mut state, Command::RemoveAgent { id: AgentId(1) });
    assert_eq!(servers(&mut state), ["a2"]);
    assert_eq!(published(&mut state, "a1.svc.test"), "");
    let after = &state.data.zones[&before.zone.name];
    assert_eq!(after.revision, before.revision);
    assert!(after.serial() > before.serial());
}

#[test]
fn the_last_list_is_served_until_another_agent_serves_dns() {
    let mut state = with_zone().global;
    apply(&mut state, Command::RemoveAgent { id: AgentId(1) });
    assert_eq!(servers(&mut state), ["a1"]);
    attempt(&mut state, declare_zone(automatic("new.test"))).expect_err("it would have none");
    serve(&mut state, 7, "eu", 7);
    assert_eq!(servers(&mut state), ["a7"]);
}

#[test]
fn an_agent_takes_no_name_that_is_in_use_and_no_service_takes_an_agents() {
    let mut state = with_zone().global;
    let mut shop = service();
    shop.dns.name = named("a1.svc.test");
    let refused = attempt(&mut state, declare(shop.clone())).expect_err("it is a name server");
    assert_eq!(refused.reason(), "NAME_IN_USE");
    shop.dns.name = named("a2.svc.test");
    apply(&mut state, declare(shop));
    serve(&mut state, 2, "us", 2);
    serve(&mut state, 3, "ap", 3);
    assert_eq!(servers(&mut state), ["a1", "a3"]);

    let zone = Zone { records: [address_at("a3.svc.test")].into(), ..automatic("svc.test") };
    assert_eq!(state.view().predict_name_servers(&zone).len(), 1);
    apply(&mut state, declare_zone(zone));
    assert_eq!(servers(&mut state), ["a1"]);
    assert_eq!(published(&mut state, "a3.svc.test"), "192.0.2.99");
}

#[test]
fn a_declared_list_replaces_the_members() {
    let mut state = with_zone().global;
    apply(&mut state, declare_zone(bare("svc.test")));
    serve(&mut state, 2, "us", 2);
    assert_eq!(servers(&mut state), ["ns.elsewhere.net"]);
    assert_eq!(published(&mut state, "a1.svc.test"), "");
}

#[test]
fn the_limit_leaves_no_region_out() {
    let mut state = with_zone().global;
    for id in 2..=15 {
        serve(&mut state, id.into(), if id < 15 { "eu" } else { "us" }, id);
    }
    assert_eq!(servers(&mut state).len(), 13);
    assert_eq!(servers(&mut state)[1], "a15");
}

#[test]
fn a_moved_zone_gets_the_agents_of_its_new_group() {
    let mut two = with_zone();
    serve(&mut two.global, 2, "us", 2);
    serve(&mut two.region, 1, "eu", 1);
    two.send(&named("svc.test"), EU);
    assert_eq!(servers(&mut two.region), ["a1"]);
    two.send(&named("svc.test"), GroupId::GLOBAL);
    assert_eq!(servers(&mut two.global), ["a1", "a2"]);
}

#[test]
fn version_18_requires_a_list() {
    let mut state = State::new(GroupId::GLOBAL);
    apply(&mut state, Command::RaiseLogicVersion { version: 18 });
    let refused = attempt(&mut state, declare_zone(automatic("svc.test"))).expect_err("too old");
    assert!(refused.to_string().contains("a zone needs at least one"), "{refused}");
}
