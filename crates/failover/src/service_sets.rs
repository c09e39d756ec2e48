//! Builds the record sets at a service's own name.
//!
//! The selection decides which records a set has, and the policy decides how a client's part is
//! chosen (`steer`). A CNAME is alone at its name (RFC 1034, 3.6.2), so host names are flattened to
//! their resolved addresses wherever the name needs any other record.
//!
//! Invariant: a set has each record once (RFC 2181, 5), with the weights of all endpoints behind
//! it.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::net::IpAddr;
use core::time::Duration;

use holdfast_types::id::EndpointName;
use holdfast_types::logic_version::{CNAME_FLATTENING, UNIQUE_HTTPS_HINTS};
use holdfast_types::name::DnsName;
use holdfast_types::spec::{
    Address, AddressFamily, Binding, Policy, RecordData, Service, ServiceBinding, Spread, Steered,
    mix_names_and_ips,
};
use holdfast_types::stored;

use crate::answers::{Pick, RecordSet};
use crate::decision::{FamilyAnswer, Served};
use crate::family_index::AddressFamilyIndex;
use crate::host_names::Hosts;
use crate::steer::{self, Compiled, Latencies, Placed};

/// Factor for weights that every possible number of a host's addresses divides.
pub(crate) const WEIGHT_SCALE: u32 = 840;
/// Most addresses of one family in a hint; more would not fit into a datagram beside the addresses.
const MAX_HINTS: usize = 16;

/// Builds the record sets of one service.
#[derive(Debug)]
pub struct SetBuilder<'a> {
    /// Logic version whose rules apply.
    pub logic_version: u32,
    /// Declaration of the service.
    pub spec: &'a Service,
    /// Policy by which answers are chosen.
    pub policy: &'a Policy,
    /// Resolved addresses of the host-name endpoints.
    pub hosts: &'a Hosts,
    /// Answer of an address family that is served separately.
    pub separate: Option<&'a FamilyAnswer>,
    /// `false` if host names must be flattened.
    pub allows_cname: bool,
    /// TTL of the records.
    pub ttl: Duration,
    /// Steering rules of the service; `None` if it does not steer.
    pub steering: Option<Compiled<'a>>,
}

impl<'a> SetBuilder<'a> {
    /// Creates a builder that follows the newest rules and the declared policy.
    pub fn new(
        spec: &'a Service,
        hosts: &'a Hosts,
        ttl: Duration,
        latencies: &'a Latencies,
    ) -> Self {
        let steering = match &spec.policy {
            Policy::Steered(steered) => Some(Compiled::new(steered, &spec.pools, latencies)),
            _ => None,
        };
        Self {
            logic_version: stored::LOGIC_VERSION,
            spec,
            policy: &spec.policy,
            hosts,
            separate: None,
            allows_cname: !spec.dns.flatten,
            // No cache may keep a writer, because the next one may follow at any moment.
            ttl: if spec.is_exclusive() { Duration::ZERO } else { ttl },
            steering,
        }
    }

    /// Returns all sets for these endpoints.
    pub fn sets(&self, served: &[Served]) -> Vec<RecordSet> {
        let (spec, ttl) = (self.spec, self.ttl);
        let is_failover = *self.policy == Policy::Failover;
        let one = match self.policy.spread() {
            Spread::All | Spread::Multivalue { .. } => Spread::Multivalue { max: 1 },
            spread @ (Spread::Weighted | Spread::Sticky) => spread,
        };
        if self.is_cname(served) {
            let names = served.iter().filter(|s| s.address.host_name().is_some());
            let names: Vec<&Served> =
                names.take(if is_failover { 1 } else { usize::MAX }).collect();
            return Vec::from([self.set(&names, one, |s| address_data(&s.address))]);
        }
        let mut sets = self.address_sets(served);
        let separate = AddressFamilyIndex::new(self.separate);
        // Clients of both families share these records, so they omit the dead endpoints of one.
        let lives = |s: &&Served| !separate.is_served_while_down(&s.endpoint);
        let all: Vec<&Served> = served.iter().filter(lives).collect();
        if !all.is_empty() {
            sets.push(self.set(&all, Spread::All, |s| srv_data(spec, s)));
        }
        if let Some(https) = spec.dns.https.as_ref().filter(|_| !all.is_empty()) {
            // Where all are answered, one record hints at all of them; where an answer is a choice, each has its own.
            sets.push(match is_failover {
                true => {
                    let ips = all.iter().flat_map(|s| self.ips(s, &separate));
                    let record =
                        (https_data(https, ips, self.logic_version >= UNIQUE_HTTPS_HINTS), 1);
                    RecordSet { ttl, pick: Pick::All, records: [record].into() }
                }
                false => self.set(&all, one, |s| https_data(https, self.ips(s, &separate), true)),
            });
        }
        let mut texts: Vec<(RecordData, u32)> = Vec::new();
        for text in &spec.dns.txt {
            let record = (RecordData::Txt([text.as_bytes().to_vec()].into()), 1);
            if !texts.contains(&record) {
                texts.push(record);
            }
        }
        if !texts.is_empty() {
            sets.push(RecordSet { ttl, pick: Pick::All, records: texts });
        }
        sets
    }

    /// Returns `true` if these endpoints are answered with a CNAME.
    fn is_cname(&self, served: &[Served]) -> bool {
        let is_named = |one: &Served| one.address.host_name().is_some();
        let begins_with_name = served.first().is_some_and(is_named);
        if self.logic_version < CNAME_FLATTENING || !begins_with_name {
            return begins_with_name;
        }
        let Service { dns, pools, failover, .. } = self.spec;
        // A name such as `_ldap._tcp` exists for its SRV records (RFC 2782).
        if !self.allows_cname || dns.name.as_str().starts_with('_') || !served.iter().all(is_named)
        {
            return false;
        }
        // The types at a name do not come and go with single endpoints.
        let is_mixed = match *self.policy == Policy::Failover && failover.reroute.is_none() {
            true => pools.iter().any(|pool| mix_names_and_ips(&pool.endpoints)),
            false => self.spec.mixes_names_and_ips(),
        };
        let mut resolved = served.iter().filter(|one| !self.hosts.ips(&one.address).is_empty());
        let has_ipv4 = |one: &Served| self.hosts.has(&one.address, AddressFamily::Ipv4);
        let differs_by_family = self.separate.is_some_and(|answer| !answer.endpoints.is_empty())
            || resolved.clone().any(has_ipv4) && !resolved.clone().all(has_ipv4);
        let needs_more =
            is_mixed || differs_by_family || !dns.txt.is_empty() || dns.https.is_some();
        // Until a name is resolved, clients do better with a CNAME than without an address.
        !needs_more || resolved.next().is_none()
    }

    /// Returns the A and AAAA sets for these endpoints, with host names flattened.
    pub fn address_sets(&self, served: &[Served]) -> Vec<RecordSet> {
        let set = |family| {
            let flattened = self.flatten(served, family);
            let flattened: Vec<&Served> = flattened.iter().collect();
            let set = || self.set(&flattened, self.policy.spread(), |s| address_data(&s.address));
            (!flattened.is_empty()).then(set)
        };
        AddressFamily::ALL.into_iter().filter_map(set).collect()
    }

    /// Returns the endpoints that the policy gives to at least one client of an address family.
    pub(crate) fn reachable_endpoints<'s>(
        &self,
        served: &'s [Served],
        family: Option<AddressFamily>,
    ) -> BTreeSet<&'s EndpointName> {
        let family = family.filter(|_| !self.is_cname(served));
        let separate = AddressFamilyIndex::new(self.separate);
        let candidates = served.iter().filter(|one| {
            family.is_none_or(|family| {
                self.ips(one, &separate).any(|ip| AddressFamily::of(ip) == family)
            })
        });
        let placed: Vec<Placed<'s>> =
            candidates.zip(0..).map(|(served, record)| Placed { served, record }).collect();
        let spread = self.policy.spread();
        let groups: Vec<Vec<u16>> = match &self.steering {
            Some(rules) => {
                rules.of(&placed, spread).reachable_record_groups().map(Vec::from).collect()
            }
            None => Vec::from([placed.iter().map(|one| one.record).collect()]),
        };
        let mut reachable = BTreeSet::new();
        for group in groups {
            let members = group.iter().map(|record| placed[usize::from(*record)].served);
            let has_weights = spread.is_one() && members.clone().any(|one| one.weight > 0);
            let chosen = members.filter(|one| !has_weights || one.weight > 0);
            reachable.extend(chosen.map(|one| &one.endpoint));
        }
        reachable
    }

    /// Returns an entry for each address of a family. The addresses of a host share its weight.
    fn flatten(&self, served: &[Served], family: AddressFamily) -> Vec<Served> {
        let spread = self.policy.spread();
        let divides =
            spread == Spread::Weighted && served.iter().any(|s| s.address.host_name().is_some());
        let scales = divides && served.iter().all(|s| s.weight <= u32::MAX / WEIGHT_SCALE);
        // A sticky client keeps one address, and no set is larger than one of IP endpoints can be.
        let most =
            if spread == Spread::Sticky { 1 } else { Service::MAX_ENDPOINTS / served.len().max(1) };
        let separate = AddressFamilyIndex::new(self.separate);
        let mut flattened = Vec::new();
        for one in served {
            let ips = || {
                self.ips(one, &separate).filter(|ip| AddressFamily::of(*ip) == family).take(most)
            };
            let parts = if divides { ips().count().max(1) as u32 } else { 1 };
            let weight = (one.weight * if scales { WEIGHT_SCALE } else { 1 }).div_ceil(parts);
            flattened.extend(ips().map(|ip| Served {
                address: Address::Ip(ip),
                weight,
                ..one.clone()
            }));
        }
        flattened
    }

    /// Returns the addresses with which an endpoint is answered.
    fn ips<'s>(
        &'s self,
        one: &'s Served,
        separate: &'s AddressFamilyIndex<'s>,
    ) -> impl Iterator<Item = IpAddr> {
        let is_answered = move |ip: &IpAddr| separate.permits(one, AddressFamily::of(*ip));
        self.hosts.ips(&one.address).iter().copied().filter(is_answered)
    }

    /// Returns the record set of these endpoints, at least one, with the method of choosing from
    /// it.
    fn set(
        &self,
        served: &[&Served],
        spread: Spread,
        data: impl Fn(&Served) -> RecordData,
    ) -> RecordSet {
        let (records, placed) = each_once(served, data);
        let shared = records.len() < served.len();
        let pick = match &self.steering {
            Some(steering) if records.len() > 1 => {
                Pick::Steered(Arc::new(steering.of(&placed, spread)))
            }
            // The choice is among endpoints: one that leaves takes no client from another at its address.
            None if records.len() > 1 && shared && spread.is_one() => {
                let plain = Steered { geo: Vec::new(), nearest: None, then: spread };
                let latencies = Latencies::default();
                let endpoints = Compiled::new(&plain, &[], &latencies).of(&placed, spread);
                Pick::Steered(Arc::new(endpoints))
            }
            _ => steer::pick(spread, &placed),
        };
        RecordSet { ttl: self.ttl, pick, records }
    }
}

/// Returns each record once with the weights of all its endpoints, and the record's place for each
/// endpoint.
fn each_once<'a>(
    served: &[&'a Served],
    data: impl Fn(&Served) -> RecordData,
) -> (Vec<(RecordData, u32)>, Vec<Placed<'a>>) {
    let all: Vec<(RecordData, u32)> = served.iter().map(|one| (data(one), one.weight)).collect();
    if are_distinct(&all) {
        let placed =
            served.iter().copied().zip(0..).map(|(served, record)| Placed { served, record });
        return (all, placed.collect());
    }
    let mut records: Vec<(RecordData, u32)> = Vec::with_capacity(served.len());
    let mut places: BTreeMap<RecordData, u16> = BTreeMap::new();
    let mut placed = Vec::with_capacity(served.len());
    for (one, (data, _)) in served.iter().copied().zip(all) {
        // A service has at most 1024 endpoints.
        let record = *places.entry(data.clone()).or_insert(records.len() as u16);
        match records.get_mut(usize::from(record)) {
            Some((_, weight)) => *weight = weight.saturating_add(one.weight),
            None => records.push((data, one.weight)),
        }
        placed.push(Placed { served: one, record });
    }
    (records, placed)
}

/// Returns `true` if no record occurs twice.
fn are_distinct(records: &[(RecordData, u32)]) -> bool {
    // SRV targets differ in their first bytes, which the order of names compares last.
    let keys = records.iter().map(|(data, _)| match data {
        RecordData::Srv { target, .. } => (Some(target.as_str()), data),
        // An empty string has a dangling pointer, for which glibc's AVX-512 `memcmp` is very slow.
        _ => (None, data),
    });
    let mut keys: Vec<(Option<&str>, &RecordData)> = keys.collect();
    keys.sort_unstable();
    keys.windows(2).all(|pair| pair[0] != pair[1])
}

/// Returns the HTTPS record of a service, with these addresses as hints.
fn https_data(https: &ServiceBinding, ips: impl Iterator<Item = IpAddr>, once: bool) -> RecordData {
    let (mut v4, mut v6) = (Vec::new(), Vec::new());
    for ip in ips {
        match ip {
            IpAddr::V4(ip) => push_hint(&mut v4, ip, once),
            IpAddr::V6(ip) => push_hint(&mut v6, ip, once),
        }
    }
    let params = https.params.with_hints(&v4, &v6);
    RecordData::Https(Binding { priority: 1, target: DnsName::root(), params }.into())
}

fn push_hint<T: PartialEq>(hints: &mut Vec<T>, address: T, once: bool) {
    if hints.len() < MAX_HINTS && !(once && hints.contains(&address)) {
        hints.push(address);
    }
}

fn srv_data(spec: &Service, one: &Served) -> RecordData {
    let target = match &one.address {
        Address::Ip(_) => spec.dns.name.child(one.endpoint.as_str()).expect("checked by validate"),
        Address::Name(name) => name.clone(),
    };
    let weight = u16::try_from(one.weight).unwrap_or(u16::MAX);
    RecordData::Srv { priority: 0, weight, port: one.port, target }
}

/// Returns the A, AAAA or CNAME data for an address.
pub fn address_data(address: &Address) -> RecordData {
    match address {
        Address::Ip(ip) => RecordData::from(*ip),
        Address::Name(name) => RecordData::Cname(name.clone()),
    }
}

#[cfg(test)]
mod tests {
    use holdfast_types::spec::fixtures::service;

    use super::*;
    use crate::selection::serve;

    #[test]
    fn only_equal_records_are_merged_and_the_order_stays() {
        let spec = service();
        let template = serve(spec.endpoints().next().expect("declared"));
        let served =
            [("b.test", 80), ("a.test", 80), ("b.test", 81), ("b.test", 80)].map(|(host, port)| {
                let address = Address::Name(DnsName::new(host).expect("a name"));
                Served { address, port, weight: 1, ..template.clone() }
            });
        let cases: [(bool, &[u16], &[u32]); 4] = [
            (false, &[0, 1], &[1, 1]),
            (false, &[0, 1, 0], &[2, 1]),
            (true, &[0, 1, 2], &[1, 1, 1]),
            (true, &[0, 1, 2, 0], &[2, 1, 1]),
        ];
        for (is_srv, positions, weights) in cases {
            let data =
                |it: &Served| if is_srv { srv_data(&spec, it) } else { address_data(&it.address) };
            let served: Vec<&Served> = served.iter().take(positions.len()).collect();
            let (records, placed) = each_once(&served, data);
            assert_eq!(Vec::from_iter(placed.iter().map(|it| it.record)), positions);
            assert_eq!(Vec::from_iter(records.iter().map(|(_, weight)| *weight)), weights);
            assert!(placed.iter().all(|it| records[usize::from(it.record)].0 == data(it.served)));
        }
    }
}
