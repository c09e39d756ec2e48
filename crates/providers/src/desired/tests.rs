//! How answers become records at a provider.

use std::time::Duration;

use holdfast_failover::answers::NameTerms;
use holdfast_failover::decision::{Basis, Selection, Served};
use holdfast_failover::host_names::{Hosts, ResolvedHost};
use holdfast_failover::service_sets::SetBuilder;
use holdfast_failover::serving::Serving;
use holdfast_failover::steer::Latencies;
use holdfast_types::spec::Exclusive;
use holdfast_types::spec::fixtures::service;
use serde_json::{Value, json};

use super::*;
use crate::ownership::Owner;
use crate::plan::Plan;
use crate::records::{Change, Destination, Route, Weight};
use crate::status::NameState;

const SHOP: &str = "shop.example.test";

fn provider(keys: &Value) -> DnsProvider {
    let mut written = json!({ "type": "route53", "zone": "example.test", "adopt": [SHOP] });
    for (key, value) in keys.as_object().expect("keys") {
        written[key] = value.clone();
    }
    serde_json::from_value(written).expect("readable")
}

/// The target of a service whose two endpoints are served with these weights; 0 is not served.
fn target(provider: &DnsProvider, service: &Service, weights: [u32; 2]) -> Target {
    let served = service.endpoints().zip(weights).map(|((pool, endpoint), weight)| Served {
        pool: pool.name.clone(),
        endpoint: endpoint.name.clone(),
        address: endpoint.address.clone(),
        port: endpoint.port,
        weight,
    });
    let served: Vec<Served> = served.filter(|one| one.weight > 0).collect();
    let hosts = resolved_hosts();
    let latencies = Latencies::default();
    let mut builder = SetBuilder::new(service, &hosts, Duration::from_secs(30), &latencies);
    let mut selection = Selection::default();
    if service.policy == Policy::Failover && served.len() > 1 {
        (builder.policy, selection.basis) = (&Policy::Weighted, Basis::Split);
    }
    let serving = Some(Serving::of(service, &selection, &served, &hosts).into());
    let sets = builder.sets(&served);
    let is_cname = sets.iter().any(|set| matches!(set.records[0].0, RecordData::Cname(_)));
    let flattened = if is_cname { builder.address_sets(&served) } else { Vec::new() };
    let terms =
        NameTerms { refused: served.is_empty(), serving, flattened, ..NameTerms::default() };
    Target::of(provider, service, &NameAnswers::new(terms, sets.into()), None)
}

fn resolved_hosts() -> Hosts {
    let host = |name: &str, ips: &[&str]| {
        let addresses = ips.iter().map(|ip| ip.parse().expect("an address")).collect();
        (name.parse().expect("a name"), ResolvedHost { addresses, agent: None })
    };
    Hosts(BTreeMap::from([
        host("eu.lb.test", &["192.0.2.1"]),
        host("us.lb.test", &["192.0.2.2"]),
        host("dual.lb.test", &["192.0.2.3", "2001:db8::3"]),
    ]))
}

/// A service with two pools, and the zone of its provider.
struct Site {
    provider: DnsProvider,
    service: Service,
    zone: Zone,
    /// The plan that remains after the last write.
    settled: Option<Plan>,
}

const IPS: [&str; 2] = ["192.0.2.1", "192.0.2.2"];
const HOSTS: [&str; 2] = ["eu.lb.test", "us.lb.test"];

impl Site {
    fn new(keys: &Value, addresses: [&str; 2]) -> Self {
        let mut service = service();
        for (pool, text) in service.pools.iter_mut().zip(addresses) {
            let host = |_| Address::Name(text.parse().expect("a name"));
            pool.endpoints[0].address = text.parse().map_or_else(host, Address::Ip);
        }
        Self { provider: provider(keys), service, zone: Zone::default(), settled: None }
    }

    fn with(mut self, kind: Kind, set: RecordSet) -> Self {
        let name = self.service.dns.name.clone();
        self.zone.apply(Change { name, kind, before: None, after: Some(set) });
        self
    }

    fn owner(&self) -> Owner {
        Owner::new(&self.provider, "test").expect("an owner")
    }

    fn plan(&self, weights: [u32; 2]) -> Plan {
        let target = target(&self.provider, &self.service, weights);
        Plan::of(&self.provider, &self.owner(), Some(&self.zone), &self.service.dns.name, &target)
    }

    /// Writes a decision, checks that no second write follows, and returns the records.
    #[track_caller]
    fn serve(&mut self, weights: [u32; 2]) -> String {
        for change in self.plan(weights).changes {
            self.zone.apply(change);
        }
        let settled = self.plan(weights);
        assert!(settled.changes.is_empty(), "{settled:?}");
        self.settled = Some(settled);
        let name = &self.service.dns.name;
        let show = |kind: Kind| Some(format!("{} {}", kind.label(), self.zone.get(name, kind)?));
        Kind::MANAGED.into_iter().filter_map(show).collect::<Vec<_>>().join("; ")
    }

    #[track_caller]
    fn assert_state(&self, state: NameState, note: &str) {
        let plan = self.settled.as_ref().expect("a decision was served");
        assert_eq!(plan.state, state, "{}", plan.note);
        assert!(
            plan.note.contains(note) && plan.note.is_empty() == note.is_empty(),
            "{}",
            plan.note
        );
    }
}

fn alias(host: &str, weight: Option<(&str, u8)>, evaluates_health: bool) -> Route {
    Route {
        weight: weight.map(|(identifier, value)| Weight { identifier: identifier.into(), value }),
        destination: Destination::Alias {
            host: host.into(),
            zone_id: "Z2".into(),
            evaluates_health,
        },
    }
}

fn proxied(value: &str) -> RecordSet {
    RecordSet { is_proxied: true, ..RecordSet::new(0, [value.to_owned()]) }
}

#[test]
fn the_served_addresses_are_written_with_at_least_the_providers_ttl() {
    assert_eq!(Site::new(&json!({}), IPS).serve([0, 1]), "A 192.0.2.2 (TTL 30)");
    let mut site = Site::new(&json!({ "type": "cloudflare" }), IPS);
    assert_eq!(site.serve([1, 0]), "A 192.0.2.1 (TTL 60)");
    site.assert_state(NameState::InSync, "the TTL is raised to min_ttl");
}

#[test]
fn a_min_ttl_that_cloudflare_rejected_for_the_fence_is_not_used() {
    let mut site = Site::new(&json!({ "type": "cloudflare", "min_ttl": "30s" }), IPS);
    for (ttl, note) in [(30, ""), (60, "remove `min_ttl`")] {
        let after = Some(RecordSet::new(ttl, ["fence".to_owned()]));
        let name = site.owner().fence;
        site.zone.apply(Change { name, kind: Kind::Txt, before: None, after });
        assert_eq!(site.serve([1, 0]), format!("A 192.0.2.1 (TTL {ttl})"));
        site.assert_state(NameState::InSync, note);
    }
}

#[test]
fn a_shift_is_rounded_to_the_nearest_equal_split() {
    let mut site = Site::new(&json!({}), IPS);
    assert_eq!(site.serve([99, 1]), "A 192.0.2.1 (TTL 30)");
    site.assert_state(NameState::InSync, "a small share get no traffic");
    assert_eq!(site.serve([60, 40]), "A 192.0.2.1, 192.0.2.2 (TTL 30)");
    site.assert_state(NameState::InSync, "share traffic equally");
    assert_eq!(site.serve([25, 75]), "A 192.0.2.2 (TTL 30)");
}

#[test]
fn weights_are_refused_unless_they_are_written_or_approximated_and_exclusive_services_always() {
    for (keys, expected) in [
        (json!({}), NameState::Refused),
        (json!({ "approximate": true }), NameState::Pending),
        (json!({ "weighted": [SHOP] }), NameState::Pending),
    ] {
        let mut site = Site::new(&keys, IPS);
        site.service.policy = Policy::Weighted;
        assert_eq!(site.plan([9, 1]).state, expected, "{keys}");
        site.service.failover.exclusive = Some(Exclusive::default());
        assert_eq!(site.plan([1, 0]).state, NameState::Refused, "{keys}");
    }
}

#[test]
fn a_host_name_is_one_cname_except_at_the_apex_and_nothing_is_ever_emptied() {
    let mut site = Site::new(&json!({}), HOSTS);
    assert_eq!(site.serve([40, 60]), "CNAME us.lb.test (TTL 30)");
    site.assert_state(NameState::InSync, "only one host name");
    assert_eq!(site.serve([0, 0]), "CNAME us.lb.test (TTL 30)");
    site.assert_state(NameState::Held, "the service fails closed");

    let mut apex = Site::new(&json!({ "zone": SHOP }), ["eu.lb.test", "unknown.test"]);
    assert_eq!(apex.serve([1, 0]), "A 192.0.2.1 (TTL 30)");
    assert_eq!(apex.serve([0, 1]), "A 192.0.2.1 (TTL 30)");
    apex.assert_state(NameState::Conflict, "no address of the served host is known");
    apex.service.dns.flatten = true;
    assert_eq!(apex.serve([0, 1]), "A 192.0.2.1 (TTL 30)");
    apex.assert_state(NameState::Held, "no served endpoint has an address");
}

#[test]
fn a_standby_that_cannot_be_a_cname_is_flattened_or_reported_beforehand() {
    let sites = |standby| {
        let text = RecordSet::new(300, ["v=spf1 -all".to_owned()]);
        [
            Site::new(&json!({ "zone": SHOP }), [IPS[0], standby]),
            Site::new(&json!({}), [IPS[0], standby]).with(Kind::Txt, text),
        ]
    };
    for mut site in sites("dual.lb.test") {
        site.serve([1, 0]);
        site.assert_state(NameState::InSync, "");
        assert_eq!(site.serve([0, 1]), "A 192.0.2.3 (TTL 30); AAAA 2001:db8::3 (TTL 30)");
    }
    for mut site in sites("unknown.test") {
        assert_eq!(site.serve([1, 0]), "A 192.0.2.1 (TTL 30)");
        site.assert_state(NameState::Unready, "a failover to unknown.test");
    }
}

#[test]
fn permissions_are_needed_for_the_types_of_every_pool() {
    for (keys, standby) in [(json!({}), Kind::Cname), (json!({ "zone": SHOP }), Kind::Aaaa)] {
        let Site { provider, service, zone, .. } = Site::new(&keys, [IPS[0], "dual.lb.test"]);
        let kinds =
            target(&provider, &service, [1, 0]).record_kinds(&provider, &zone, &service.dns.name);
        assert_eq!(kinds, BTreeSet::from([Kind::A, standby]));
    }
}

#[test]
fn a_proxied_name_stays_proxied_when_its_type_changes() {
    let keys = json!({ "type": "cloudflare", "zone": SHOP });
    let mut site = Site::new(&keys, [IPS[0], HOSTS[1]]).with(Kind::A, proxied(IPS[0]));
    assert_eq!(site.serve([0, 1]), "CNAME us.lb.test (proxied)");
    assert_eq!(site.serve([1, 0]), "A 192.0.2.1 (proxied)");
    site.assert_state(NameState::InSync, "");

    let mut site = Site::new(&keys, [IPS[0], "10.0.0.2"]).with(Kind::A, proxied(IPS[0]));
    site.serve([1, 0]);
    site.assert_state(NameState::Unready, "the private address 10.0.0.2");
}

#[test]
fn hosts_in_alias_zones_become_aliases_for_their_address_families() {
    let keys = json!({ "zone": SHOP, "alias_zones": { "lb.test": "Z2" } });
    let mut site = Site::new(&keys, ["dual.lb.test", "unknown.lb.test"]);
    assert_eq!(
        site.serve([1, 0]),
        "A alias dual.lb.test (TTL 60); AAAA alias dual.lb.test (TTL 60)"
    );
    site.assert_state(NameState::InSync, "");
    assert_eq!(site.serve([0, 1]), "A alias unknown.lb.test (TTL 60)");
}

#[test]
fn an_adopted_alias_stays_until_a_failover_to_a_host_without_a_zone_id() {
    let present = RecordSet::from_routes(Kind::A, vec![alias("dualstack.eu.lb.test", None, true)]);
    let mut site = Site::new(&json!({}), HOSTS).with(Kind::A, present);
    assert_eq!(site.serve([1, 0]), "A alias dualstack.eu.lb.test (TTL 60)");
    site.assert_state(NameState::InSync, "a failover to us.lb.test replaces the alias");
    assert_eq!(site.serve([0, 1]), "CNAME us.lb.test (TTL 30)");
}

#[test]
fn adopted_weighted_aliases_keep_their_identifiers_and_stop_evaluating_health() {
    let sets = |blue, green, evaluates| {
        let routes = vec![
            alias(HOSTS[0], Some(("blue", blue)), evaluates),
            alias(HOSTS[1], Some(("green", green)), evaluates),
        ];
        RecordSet::from_routes(Kind::A, routes)
    };
    let mut site = Site::new(&json!({}), HOSTS).with(Kind::A, sets(100, 0, true));
    for (weights, expected) in
        [([75, 25], sets(3, 1, false)), ([0, 1], sets(0, 1, false)), ([1, 0], sets(1, 0, false))]
    {
        site.serve(weights);
        assert_eq!(site.zone.get(&site.service.dns.name, Kind::A), Some(&expected));
        site.assert_state(NameState::InSync, "");
    }
}

#[test]
fn weighted_sets_express_a_shift_and_never_round_a_share_to_zero() {
    for addresses in [IPS, HOSTS] {
        let mut site = Site::new(&json!({ "weighted": [SHOP] }), addresses);
        for (shares, weights) in
            [([990, 10], [99, 1]), ([9999, 1], [255, 1]), ([1000, 501], [255, 128])]
        {
            let records = site.serve(shares).replace(',', "");
            for (address, weight) in addresses.iter().zip(weights) {
                assert!(records.contains(&format!("{address} weight {weight} ")), "{records}");
            }
        }
        assert!(!site.serve([0, 1]).contains(addresses[0]));
    }
}

#[test]
fn a_new_standby_alias_is_written_after_a_move_and_not_with_it() {
    let keys = json!({ "weighted": [SHOP], "alias_zones": { "lb.test": "Z2" } });
    let mut site = Site::new(&keys, HOSTS).with(Kind::A, RecordSet::new(30, [IPS[0].to_owned()]));
    for change in site.plan([0, 1]).changes {
        assert!(!change.to_string().contains(HOSTS[0]), "{change}");
        site.zone.apply(change);
    }
    assert!(site.serve([0, 1]).contains("alias eu.lb.test weight 0"));
}
