//! Record sets of a service: those of its own name, one per type, and those of each endpoint's
//! name.
//!
//! The selection decides which records a set has, and the policy decides how a client's part is
//! chosen (`steer`). A CNAME is alone at its name (RFC 1034, 3.6.2), so a service whose endpoints
//! are names has no other set.
//!
//! Invariant: a set has each record once (RFC 2181, 5), with the weights of all endpoints behind
//! it.

use alloc::collections::BTreeMap;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::net::IpAddr;
use core::time::Duration;

use crate::decision::{Basis, Served};
use crate::id::{AgentId, ServiceId};
use crate::name::DnsName;
use crate::observation::ObserverState;
use crate::spec::{Address, Binding, Policy, RecordData, Service, ServiceBinding, Spread, Steered};
use crate::state::{ServiceState, Snapshot};
use crate::steer::{self, Compiled, Latencies, Placed};
use crate::stored;
use crate::view::{NameAnswers, NameTerms, Pick, RecordSet, RecordSets, ServiceStatus};

/// Most addresses of one family in a hint; more would not fit into a datagram beside the addresses.
const MAX_HINTS: usize = 16;
/// Logic version from which an HTTPS record has each address hint once.
///
/// Prerequisites of updates compare the record.
pub(in crate::state) const HINTS_ONCE: u32 = 7;

pub(super) fn names_of_service(
    data: &Snapshot,
    id: &ServiceId,
    state: &ServiceState,
) -> Vec<(DnsName, NameAnswers)> {
    let spec = &state.spec;
    let terms = NameTerms { service: Some(id.clone()), epoch: state.epoch, ..NameTerms::default() };
    let (served, lease) = answered(data, state);
    let has_no_writer = served.is_empty() && !state.selection.served.is_empty();
    let refused = state.selection.refused || has_no_writer;
    let open = NameAnswers::new(terms.clone(), RecordSets::default());
    let own = match (refused, lease) {
        (false, None) => open.with_sets(own_sets(data, state).into()),
        _ => NameAnswers::new(NameTerms { refused, lease, ..terms }, own_sets(data, state).into()),
    };
    let mut names = Vec::from([(spec.dns.name.clone(), own)]);
    for (_, endpoint) in spec.endpoints() {
        let name = spec.dns.name.child(endpoint.name.as_str()).expect("checked by validate");
        let record = (address_data(&endpoint.address), 1);
        let set = RecordSet { ttl: state.ttl.served, pick: Pick::All, records: [record].into() };
        names.push((name, open.with_sets(Vec::from([set]).into())));
    }
    names.sort_by(|(a, _), (b, _)| a.cmp(b));
    names
}

/// Returns `true` if [`names_of_service`] surely gives what it gave when a status was published.
///
/// Most changes of a service are opinions that change no answer.
pub(super) fn answers_as(status: &ServiceStatus, state: &ServiceState) -> bool {
    Arc::ptr_eq(&status.spec, &state.spec)
        && !state.spec.is_exclusive()
        && !state.spec.policy.asks_for_latency()
        && status.epoch == state.epoch
        && status.ttl.served == state.ttl.served
        && status.selection == state.selection
        && status.rerouting.routes == state.rerouting.routes
}

/// Returns the data that a service serves at one of its names, without building the other names.
pub(in crate::state) fn records_of_service(
    data: &Snapshot,
    id: &ServiceId,
    name: &DnsName,
) -> Vec<RecordData> {
    let Some(state) = data.services.get(id) else { return Vec::new() };
    let own = &state.spec.dns.name;
    if name == own {
        let sets = own_sets(data, state);
        let records = sets.iter().flat_map(RecordSet::usual_records);
        return records.map(|(data, _)| data.clone()).collect();
    }
    let label = name.as_str().strip_suffix(own.as_str()).and_then(|rest| rest.strip_suffix('.'));
    let here = state.spec.endpoints().filter(|(_, endpoint)| label == Some(endpoint.name.as_str()));
    here.map(|(_, endpoint)| address_data(&endpoint.address)).collect()
}

/// Returns the endpoints in the answer, and the lease that an agent needs to give it.
fn answered<'a>(data: &'a Snapshot, state: &'a ServiceState) -> (&'a [Served], Option<Duration>) {
    if !state.spec.is_exclusive() {
        return (&state.selection.served, None);
    }
    let grant = data.authorizations.get(&state.spec.id);
    match grant.and_then(|grant| Some((grant.active()?, grant.lease))) {
        Some((holder, lease)) => (core::slice::from_ref(holder), Some(lease)),
        None => (&[], None),
    }
}

/// Returns the record sets of a service's own name.
fn own_sets(data: &Snapshot, state: &ServiceState) -> Vec<RecordSet> {
    let (latencies, served) = (latencies_of(data, state), answered(data, state).0);
    // The weights of a split say how many answers each endpoint gets.
    let is_split = state.selection.basis == Basis::Split;
    let policy = match &state.spec.policy {
        Policy::Failover | Policy::Multivalue { .. } if is_split => &Policy::Weighted,
        declared => declared,
    };
    let sets_of = |served: &[Served]| {
        sets_under(
            data.logic_version,
            (&state.spec, policy),
            served,
            (state.ttl.served, &latencies),
        )
    };
    let (mut sets, routes) = (sets_of(served), &state.rerouting.routes);
    if !routes.is_empty() {
        let regions = state.spec.rerouted_regions();
        let routes = regions.iter().map(|one| routes.get(&one.region));
        let routes = routes.map(|route| route.map(|served| sets_of(served)).unwrap_or_default());
        steer::reroute(&mut sets, regions, &routes.collect::<Vec<_>>());
    }
    sets
}

/// Returns the latencies of the endpoints, if the service's policy needs them.
///
/// For each endpoint that is up, its fastest check counts.
fn latencies_of(data: &Snapshot, state: &ServiceState) -> Latencies {
    let mut latencies = Latencies::default();
    if !state.spec.policy.asks_for_latency() {
        return latencies;
    }
    for (name, endpoint) in &state.endpoints {
        let mut bands: BTreeMap<AgentId, u8> = BTreeMap::new();
        for (agent, opinion) in endpoint.checks.values().flat_map(|check| &check.opinions) {
            if opinion.state == ObserverState::Up {
                let least = bands.entry(*agent).or_insert(opinion.band);
                *least = opinion.band.min(*least);
            }
        }
        let located = bands
            .into_iter()
            .filter_map(|(agent, band)| Some((&data.agents.get(&agent)?.agent.region, band)));
        latencies.record(name, located.collect());
    }
    latencies
}

/// Returns the record sets of a service's own name for this selection, by the newest rules.
pub(crate) fn service_sets(
    spec: &Service,
    served: &[Served],
    ttl: Duration,
    latencies: &Latencies,
) -> Vec<RecordSet> {
    sets_under(stored::LOGIC_VERSION, (spec, &spec.policy), served, (ttl, latencies))
}

fn sets_under(
    logic_version: u32,
    (spec, policy): (&Service, &Policy),
    served: &[Served],
    (ttl, latencies): (Duration, &Latencies),
) -> Vec<RecordSet> {
    let spread = policy.spread();
    // No cache may keep a writer, because the next one may follow at any moment.
    let ttl = if spec.is_exclusive() { Duration::ZERO } else { ttl };
    let one = match spread {
        Spread::All | Spread::Multivalue { .. } => Spread::Multivalue { max: 1 },
        Spread::Weighted | Spread::Sticky => spread,
    };
    let maker = SetMaker::new(spec, ttl, latencies);
    let aliases: Vec<&Served> =
        served.iter().filter(|s| matches!(s.address, Address::Name(_))).collect();
    if served.first().is_some_and(|first| matches!(first.address, Address::Name(_))) {
        // A CNAME stands alone (RFC 1034, 3.6.2) and there can be only one in an answer.
        let kept = if *policy == Policy::Failover { &aliases[..1] } else { &aliases[..] };
        return Vec::from([maker.set(kept, one, |s| address_data(&s.address))]);
    }
    let mut sets = Vec::new();
    for v4 in [true, false] {
        let of_family = |s: &&Served| matches!(s.address, Address::Ip(ip) if ip.is_ipv4() == v4);
        let family: Vec<&Served> = served.iter().filter(of_family).collect();
        if !family.is_empty() {
            sets.push(maker.set(&family, spread, |s| address_data(&s.address)));
        }
    }
    let all: Vec<&Served> = served.iter().collect();
    if !all.is_empty() {
        sets.push(maker.set(&all, Spread::All, |s| srv_data(spec, s)));
    }
    if let Some(https) = spec.dns.https.as_ref().filter(|_| !all.is_empty()) {
        // Where all are answered, one record hints at all of them; where an answer is a choice, each has its own.
        sets.push(match *policy == Policy::Failover {
            true => {
                let record = (https_data(https, &all, logic_version >= HINTS_ONCE), 1);
                RecordSet { ttl, pick: Pick::All, records: [record].into() }
            }
            false => maker.set(&all, one, |s| https_data(https, &[s], true)),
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

/// Builds the record sets of one service.
struct SetMaker<'a> {
    ttl: Duration,
    /// Steering rules of the service; `None` if it does not steer.
    steering: Option<Compiled<'a>>,
}

impl<'a> SetMaker<'a> {
    fn new(spec: &'a Service, ttl: Duration, latencies: &'a Latencies) -> Self {
        let steering = match &spec.policy {
            Policy::Steered(steered) => Some(Compiled::new(steered, &spec.pools, latencies)),
            _ => None,
        };
        Self { ttl, steering }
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
    let mut records: Vec<(RecordData, u32)> = Vec::with_capacity(served.len());
    let mut places: BTreeMap<RecordData, u16> = BTreeMap::new();
    let mut placed = Vec::with_capacity(served.len());
    for one in served.iter().copied() {
        let data = data(one);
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

/// Returns the HTTPS record of a service, with the addresses of these endpoints as hints.
fn https_data(https: &ServiceBinding, served: &[&Served], once: bool) -> RecordData {
    let (mut v4, mut v6) = (Vec::new(), Vec::new());
    for one in served {
        match one.address {
            Address::Ip(IpAddr::V4(ip)) => push_hint(&mut v4, ip, once),
            Address::Ip(IpAddr::V6(ip)) => push_hint(&mut v6, ip, once),
            Address::Name(_) => {}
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

fn address_data(address: &Address) -> RecordData {
    match address {
        Address::Ip(ip) => RecordData::from(*ip),
        Address::Name(name) => RecordData::Cname(name.clone()),
    }
}
