//! A region's zone below a zone of the global group.

use super::name_servers::{address_at, automatic, published, serve};
use super::*;

const SUBZONE: &str = "eu.example.test";

fn cart() -> Service {
    let mut cart = Service { id: named("cart"), ..service() };
    cart.dns.name = named("cart.eu.example.test");
    cart
}

fn delegated() -> Two {
    let mut two = Two::new();
    serve(&mut two.global, 1, "eu", 1);
    serve(&mut two.global, 2, "us", 2);
    serve(&mut two.region, 1, "eu", 1);
    two.send(&named(SUBZONE), EU);
    apply(&mut two.region, declare_zone(automatic(SUBZONE)));
    apply(&mut two.region, declare(cart()));
    two
}

#[test]
fn the_delegation_follows_the_regions_agents_and_outlasts_an_apply() {
    let mut state = delegated().global;
    assert_eq!(published(&mut state, SUBZONE), "a1.eu.example.test.");
    serve(&mut state, 3, "eu", 3);
    apply(&mut state, Command::RemoveAgent { id: AgentId(1) });
    apply(&mut state, declare_zone(bare("example.test")));
    assert_eq!(published(&mut state, SUBZONE), "a3.eu.example.test.");
    assert_eq!(published(&mut state, "a3.eu.example.test"), "192.0.2.3");
    assert_eq!(published(&mut state, "a1.eu.example.test"), "");
}

#[test]
fn the_parent_gets_no_name_in_a_subzone_and_stays_global() {
    let mut state = delegated().global;
    let hidden = Zone { records: [address_at("www.eu.example.test")].into(), ..zone() };
    let refused = attempt(&mut state, declare_zone(hidden)).expect_err("it would be hidden");
    assert_eq!(refused.reason(), "NAME_IN_USE");
    assert!(refusal(&mut state, declare(cart())).contains("belongs to group eu"));
    assert!(refusal(&mut state, release(&apex(), EU)).contains("overlaps"));
}

#[test]
fn a_returning_subzone_merges_its_services_into_the_parent() {
    let mut two = delegated();
    two.send(&named(SUBZONE), GroupId::GLOBAL);
    assert!(two.region.data.zones.is_empty());
    assert_eq!(two.global.data.zones.len(), 1);
    assert_eq!(published(&mut two.global, SUBZONE), "");
    assert!(two.global.view().answers.names.contains_key(&cart().dns.name));
    apply(&mut two.global, declare(cart()));
}

#[test]
fn a_subzone_with_records_stays_in_its_region() {
    let mut two = delegated();
    let zone = Zone { records: [address_at("www.eu.example.test")].into(), ..automatic(SUBZONE) };
    apply(&mut two.region, declare_zone(zone));
    two.send(&named(SUBZONE), GroupId::GLOBAL);
    assert_eq!(published(&mut two.region, "www.eu.example.test"), "192.0.2.99");
    assert_eq!(published(&mut two.global, SUBZONE), "a1.eu.example.test.");
}

#[test]
fn a_parent_without_services_cannot_be_deleted_either() {
    let mut two = Two::new();
    apply(&mut two.global, declare_zone(bare("svc.test")));
    two.send(&named("eu.svc.test"), EU);
    let delete = Command::DeleteZone { name: named("svc.test") };
    assert_eq!(attempt(&mut two.global, delete).expect_err("it delegates").reason(), "IN_USE");
}

#[test]
fn the_names_of_a_lost_subzone_are_not_denied_before_they_can_be_applied_again() {
    let mut state = delegated().global;
    seat(&mut state, &[(2, "us")]);
    apply(&mut state, Command::RemoveAgent { id: AgentId(1) });
    assert_eq!(published(&mut state, SUBZONE), "a1.eu.example.test.");
    apply(&mut state, Command::MoveZone(ZoneMove::Reclaim { apex: named(SUBZONE) }));
    let missing = named::<DnsName>(SUBZONE).child("*").expect("a name");
    assert!(state.view().answers.names.get(&missing).is_some_and(|here| here.refused));
    apply(&mut state, declare(cart()));
    try_at(&mut state, NOON + HOUR, Command::AdvanceTime).expect("possible");
    assert!(!state.view().answers.names.contains_key(&missing));
}
