//! How answers become plain records.

use std::time::Duration;

use holdfast_failover::answers::NameTerms;
use holdfast_failover::decision::{Basis, Selection, Served};
use holdfast_failover::host_names::Hosts;
use holdfast_failover::service_sets::SetBuilder;
use holdfast_failover::steer::Latencies;
use holdfast_types::spec::fixtures::service;
use holdfast_types::spec::{Address, Exclusive};
use serde_json::{Value, json};

use super::*;

fn provider(keys: &Value) -> DnsProvider {
    let mut written = json!({ "type": "route53", "zone": "example.test" });
    for (key, value) in keys.as_object().expect("keys") {
        written[key] = value.clone();
    }
    serde_json::from_value(written).expect("readable")
}

/// The target of a service whose two endpoints are served with these weights; 0 is not served.
fn target(keys: &Value, service: &Service, weights: [u32; 2]) -> String {
    let served = service.endpoints().zip(weights).map(|((pool, endpoint), weight)| Served {
        pool: pool.name.clone(),
        endpoint: endpoint.name.clone(),
        address: endpoint.address.clone(),
        port: endpoint.port,
        weight,
    });
    let served: Vec<Served> = served.filter(|one| one.weight > 0).collect();
    let (hosts, latencies) = (Hosts::default(), Latencies::default());
    let mut builder = SetBuilder::new(service, &hosts, Duration::from_secs(30), &latencies);
    let mut selection = Selection::default();
    if service.policy == Policy::Failover && served.len() > 1 {
        (builder.policy, selection.basis) = (&Policy::Weighted, Basis::Split);
    }
    let serving = Some(Serving::of(service, &selection, &served, &hosts).into());
    let terms = NameTerms { refused: served.is_empty(), serving, ..NameTerms::default() };
    let answers = NameAnswers::new(terms, builder.sets(&served).into());
    match Target::of(&provider(keys), service, &answers, None) {
        Target::Records { sets, note, .. } => {
            let sets = sets.iter().map(|(kind, set)| format!("{} {set}", kind.label()));
            format!("{}: {note}", sets.collect::<Vec<_>>().join(" "))
        }
        Target::Held(why) => format!("held: {why}"),
        Target::Refused(why) => format!("refused: {why}"),
    }
}

#[track_caller]
fn starts(found: &str, expected: &str) {
    assert!(found.starts_with(expected), "{found}");
}

#[test]
fn the_served_addresses_are_written_with_at_least_the_providers_ttl() {
    assert_eq!(target(&json!({}), &service(), [0, 1]), "A 10.0.0.2 (TTL 30): ");
    let raised = "A 10.0.0.1 (TTL 60): the TTL is raised to min_ttl";
    assert_eq!(target(&json!({ "type": "cloudflare" }), &service(), [1, 0]), raised);
}

#[test]
fn a_shift_is_rounded_to_the_nearest_equal_split() {
    starts(&target(&json!({}), &service(), [99, 1]), "A 10.0.0.1 (TTL 30): weights and");
    starts(&target(&json!({}), &service(), [60, 40]), "A 10.0.0.1, 10.0.0.2 (TTL 30): weights");
    starts(&target(&json!({}), &service(), [25, 75]), "A 10.0.0.2 (TTL 30): weights and");
}

#[test]
fn weights_are_refused_unless_an_approximation_is_accepted_and_exclusive_services_always() {
    let approximate = json!({ "approximate": true });
    let mut service = Service { policy: Policy::Weighted, ..service() };
    starts(&target(&json!({}), &service, [9, 1]), "refused: plain records cannot express policy");
    starts(&target(&approximate, &service, [9, 1]), "A 10.0.0.1, 10.0.0.2 (TTL 30): weights");
    service.failover.exclusive = Some(Exclusive::default());
    starts(&target(&approximate, &service, [1, 0]), "refused: records at a provider hold no lease");
}

#[test]
fn a_host_name_is_one_cname_except_at_the_apex_and_nothing_is_ever_emptied() {
    let mut service = service();
    for pool in &mut service.pools {
        let name = format!("{}.lb.test", pool.name).parse().expect("a name");
        pool.endpoints[0].address = Address::Name(name);
    }
    starts(&target(&json!({}), &service, [40, 60]), "CNAME us.lb.test (TTL 30): a name has one");
    let apex = json!({ "zone": "shop.example.test" });
    starts(&target(&apex, &service, [1, 0]), "refused: a zone apex cannot be a CNAME");
    starts(&target(&json!({}), &service, [0, 0]), "held: the service fails closed");
    service.dns.flatten = true;
    starts(&target(&apex, &service, [1, 0]), "held: no served endpoint has an address");
}
