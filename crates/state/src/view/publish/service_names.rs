//! Data at the names of a service: its own name, and one name for each endpoint.

use alloc::collections::BTreeMap;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::time::Duration;

use holdfast_failover::answers::{NameAnswers, NameTerms, Pick, RecordSet, RecordSets};
use holdfast_failover::decision::Served;
use holdfast_failover::observation::ObserverState;
use holdfast_failover::reroute::replaces_separate_family;
use holdfast_failover::service_sets::{SetBuilder, address_data};
use holdfast_failover::serving::LazyServing;
use holdfast_failover::status::ServiceStatus;
use holdfast_failover::steer::{self, Latencies};
use holdfast_types::id::{AgentId, Epoch, ServiceId};
use holdfast_types::logic_version::{ENDPOINT_DELTAS, EXTERNAL_SERVICES, REACHABLE_SHARES};
use holdfast_types::name::DnsName;
use holdfast_types::spec::{AddressFamily, Endpoint, Kind, Policy, RecordData};

use super::read_name::read_answers;
use crate::{ServiceState, Snapshot};

impl ServiceState {
    /// Returns `true` unless the service is at an apex (RFC 1034, 3.6.2) or asks for flattening.
    pub(crate) fn allows_cname(&self, data: &Snapshot) -> bool {
        let dns = &self.spec.dns;
        !dns.flatten && (dns.external || !data.zones.contains_key(&dns.name))
    }
}

/// Returns the data at the own name and the read name, and at the names of these endpoints, sorted.
pub(crate) fn names_of_service(
    data: &Snapshot,
    id: &ServiceId,
    state: &ServiceState,
    endpoints: &[&Endpoint],
) -> Vec<(DnsName, NameAnswers)> {
    let spec = &state.spec;
    let terms = NameTerms { service: Some(id.clone()), epoch: state.epoch, ..NameTerms::default() };
    let (served, lease) = answered(data, state);
    let has_no_writer = served.is_empty() && !state.selection.served.is_empty();
    let refused = state.selection.refused || has_no_writer;
    let sets = own_sets(data, state, |builder, served| builder.sets(served));
    let flattened = match sets.first().map(|set| set.records[0].0.kind()) {
        Some(Kind::CNAME) => own_sets(data, state, |builder, served| builder.address_sets(served)),
        _ => Vec::new(),
    };
    let served = if refused { &[][..] } else { served };
    let serving = (data.logic_version >= EXTERNAL_SERVICES)
        .then(|| service_traffic_shares(data, state, served));
    let own = NameTerms { refused, lease, flattened, serving, ..terms.clone() };
    let mut names = Vec::from([(spec.dns.name.clone(), NameAnswers::new(own, sets.into()))]);
    if spec.dns.external {
        return names;
    }
    names.extend(spec.dns.read_name.clone().map(|name| (name, read_answers(data, state))));
    let epoch = endpoint_epoch(data, state.epoch);
    let template = NameAnswers::new(NameTerms { epoch, ..terms }, RecordSets::default());
    for endpoint in endpoints {
        let name = spec.dns.name.child(endpoint.name.as_str()).expect("checked by validate");
        names.push((name, endpoint_answers(state, endpoint, &template)));
    }
    names.sort_by(|(a, _), (b, _)| a.cmp(b));
    names
}

/// Returns the epoch at the names of endpoints, whose records do not depend on the selection.
fn endpoint_epoch(data: &Snapshot, service_epoch: Epoch) -> Epoch {
    if data.logic_version >= ENDPOINT_DELTAS { Epoch::default() } else { service_epoch }
}

/// Returns the data at the name of an endpoint, on the terms of the template.
fn endpoint_answers(
    state: &ServiceState,
    endpoint: &Endpoint,
    template: &NameAnswers,
) -> NameAnswers {
    let set = |records| RecordSet { ttl: state.ttl.served, pick: Pick::All, records };
    let sets = Vec::from([set(Vec::from([(address_data(&endpoint.address), 1)]))]);
    let Some(host) = endpoint.address.host_name().and_then(|host| state.hosts.0.get(host)) else {
        return template.with_sets(sets.into());
    };
    let families = host.addresses.chunk_by(|a, b| AddressFamily::of(*a) == AddressFamily::of(*b));
    let flattened = families.map(|ips| set(ips.iter().map(|ip| ((*ip).into(), 1)).collect()));
    let terms = NameTerms { flattened: flattened.collect(), ..NameTerms::clone(template) };
    NameAnswers::new(terms, sets.into())
}

/// Returns `true` if an unchanged endpoint has the data that it had when a status was published.
pub(super) fn can_reuse_endpoint_answers(
    data: &Snapshot,
    status: &ServiceStatus,
    state: &ServiceState,
) -> bool {
    endpoint_epoch(data, status.epoch) == endpoint_epoch(data, state.epoch)
        && status.ttl.served == state.ttl.served
        && status.hosts == state.hosts
}

/// Returns `true` if [`names_of_service`] surely gives what it gave when a status was published.
///
/// Most changes of a service are opinions that change no answer.
pub(super) fn answers_as(status: &ServiceStatus, state: &ServiceState) -> bool {
    Arc::ptr_eq(&status.spec, &state.spec)
        && !state.spec.is_exclusive()
        && !state.spec.policy.asks_for_latency()
        && state.spec.dns.read_name.is_none()
        && status.epoch == state.epoch
        && status.ttl.served == state.ttl.served
        && status.selection == state.selection
        && status.hosts == state.hosts
        && status.rerouting.routes == state.rerouting.routes
}

/// Returns the data that a service serves at one of its names, without building the other names.
pub(crate) fn records_of_service(
    data: &Snapshot,
    id: &ServiceId,
    name: &DnsName,
) -> Vec<RecordData> {
    let Some(state) = data.services.get(id) else { return Vec::new() };
    let own = &state.spec.dns.name;
    if name == own {
        let sets = own_sets(data, state, |builder, served| builder.sets(served));
        let records = sets.iter().flat_map(RecordSet::usual_records);
        return records.map(|(data, _)| data.clone()).collect();
    }
    if state.spec.dns.read_name.as_ref() == Some(name) {
        let answers = read_answers(data, state);
        let sets = answers.sets.all();
        return sets
            .iter()
            .flat_map(RecordSet::usual_records)
            .map(|(data, _)| data.clone())
            .collect();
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
    let grant = grant.filter(|_| state.writer.as_ref().is_none_or(|writer| writer.published));
    match grant.and_then(|grant| Some((grant.active()?, grant.lease))) {
        Some((holder, lease)) => (core::slice::from_ref(holder), Some(lease)),
        None => (&[], None),
    }
}

/// Returns the traffic shares of a service.
fn service_traffic_shares(data: &Snapshot, state: &ServiceState, served: &[Served]) -> LazyServing {
    let serving = LazyServing::of(&state.spec, &state.selection, served, &state.hosts);
    let may_skip_endpoints = matches!(state.spec.policy, Policy::Steered(_))
        || served.iter().any(|endpoint| endpoint.weight == 0);
    if data.logic_version < REACHABLE_SHARES || !may_skip_endpoints {
        return serving;
    }
    serving.align_with_dns_answers(
        &record_set_builder(data, state, &latencies_of(data, state)),
        served,
    )
}

fn record_set_builder<'a>(
    data: &Snapshot,
    state: &'a ServiceState,
    latencies: &'a Latencies,
) -> SetBuilder<'a> {
    // The weights of a split say how many answers each endpoint gets.
    let is_split = state.selection.basis.has_shares();
    let policy = match &state.spec.policy {
        Policy::Failover | Policy::Multivalue { .. } if is_split => &Policy::Weighted,
        declared => declared,
    };
    SetBuilder {
        logic_version: data.logic_version,
        policy,
        separate: state.selection.family.as_deref(),
        allows_cname: state.allows_cname(data),
        ..SetBuilder::new(&state.spec, &state.hosts, state.ttl.served, latencies)
    }
}

/// Returns the record sets of a service's own name.
fn own_sets(
    data: &Snapshot,
    state: &ServiceState,
    build: fn(&SetBuilder<'_>, &[Served]) -> Vec<RecordSet>,
) -> Vec<RecordSet> {
    let latencies = latencies_of(data, state);
    let served = answered(data, state).0;
    let builder = record_set_builder(data, state, &latencies);
    let mut sets = build(&builder, served);
    let routes = &state.rerouting.routes;
    if routes.is_empty() {
        return sets;
    }
    let sets_of_route = |route: &Vec<Served>| {
        if !replaces_separate_family(route, &state.selection, &state.hosts, data.logic_version) {
            return build(&builder, route);
        }
        // Like the usual answer, which differs by family, the route cannot be a CNAME.
        let usual = record_set_builder(data, state, &latencies);
        build(&SetBuilder { separate: None, allows_cname: false, ..usual }, route)
    };
    let regions = state.spec.rerouted_regions();
    let routes = regions.iter().map(|one| routes.get(&one.region));
    let routes = routes.map(|route| route.map(sets_of_route).unwrap_or_default());
    steer::reroute(&mut sets, regions, &routes.collect::<Vec<_>>());
    sets
}

/// Returns the latencies of the endpoints, if the service's policy needs them.
///
/// For each endpoint that is up, its fastest required check counts.
fn latencies_of(data: &Snapshot, state: &ServiceState) -> Latencies {
    let mut latencies = Latencies::default();
    if !state.spec.policy.asks_for_latency() {
        return latencies;
    }
    for (name, endpoint) in &state.endpoints {
        let mut bands: BTreeMap<AgentId, u8> = BTreeMap::new();
        for (agent, opinion) in
            endpoint.required_checks(&state.spec).flat_map(|(_, check)| &check.opinions)
        {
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
