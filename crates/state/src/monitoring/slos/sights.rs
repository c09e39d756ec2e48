//! What an objective sees of a service: the served endpoints, whether they work, and since when.

use alloc::collections::BTreeMap;
use alloc::format;
use alloc::vec::Vec;
use core::time::Duration;

use holdfast_failover::decision::{Basis, Selection};
use holdfast_failover::latency::{UNMEASURED, band, micros};
use holdfast_failover::observation::ObserverState;
use holdfast_failover::outages::Outage;
use holdfast_failover::quorum::Verdict;
use holdfast_ops::resource::Slo;
use holdfast_ops::slo::{Fitness, LevelStep, Sight, TrailTurn, Trails};
use holdfast_types::id::{EndpointName, RegionName};
use holdfast_types::spec::{EndpointIndex, Pool};
use holdfast_types::time::Timestamp;

use crate::failover::observers::Observers;
use crate::failover::verdicts::probed_at;
use crate::monitoring::journeys::journey_of;
use crate::{CheckState, EndpointState, OpinionState, ServiceState, Snapshot};

/// Updates the trails of an SLO's service or journey, and returns the levels from the first change.
pub(super) fn update_endpoint_histories(
    data: &Snapshot,
    service: &ServiceState,
    slo: &Slo,
    trails: &mut Trails,
) -> Vec<LevelStep> {
    let Some(journey) = slo.journey.as_ref().and_then(|name| journey_of(data, name)) else {
        let sights =
            endpoint_states(data, service, slo, &|name| trails.endpoints.contains_key(name));
        return trails.follow(slo, &sights, data.at);
    };
    let mut named = Vec::new();
    for member in journey.services.iter().filter_map(|id| data.services.get(id)) {
        let prefix = Trails::endpoint_name_prefix(slo, &member.spec.id);
        let key = |name: &str| format!("{prefix}{name}");
        let sights =
            endpoint_states(data, member, slo, &|name| trails.endpoints.contains_key(&key(name)));
        named.extend(sights.into_iter().map(|(name, sight)| (key(name), sight)));
    }
    let sights = named.iter().map(|(name, sight)| (name.as_str(), *sight)).collect();
    let first = trails.follow(slo, &sights, data.at).first().map_or(data.at, |step| step.from);
    trails.journey_level_changes(slo, journey, first.max(trails.settled))
}

/// Returns the state of each endpoint that is served or has a trail, by its name.
fn endpoint_states<'a>(
    data: &Snapshot,
    service: &'a ServiceState,
    slo: &Slo,
    has_trail: &dyn Fn(&str) -> bool,
) -> BTreeMap<&'a str, Sight<'a>> {
    let outdated = worst_outdated_provider_answer(service);
    let selection = outdated.as_ref().unwrap_or(&service.selection);
    // Clients get SERVFAIL during a withdrawal.
    let withdrawal = || data.authorizations.get(&service.spec.id)?.withdrawal.as_ref();
    let refused = selection.refused
        || service.write_outage().is_some()
        || service.spec.is_exclusive() && withdrawal().is_some();
    let of_family = |family| selection.served_to(family, &service.hosts);
    // Clients that resolve a CNAME themselves may get any family.
    let is_resolved =
        selection.served.iter().any(|one| !service.hosts.ips(&one.address).is_empty());
    let family = slo.family.filter(|_| is_resolved);
    let served: Vec<_> =
        family.map_or_else(|| selection.served.iter().collect(), |it| of_family(it).collect());
    // A family without an answer counts as much as the one that has one.
    let unanswered = family.or_else(|| service.failing_family(data));
    let unanswered = unanswered.filter(|family| of_family(*family).next().is_none());
    let unanswered =
        unanswered.map(|_| served.iter().map(|one| one.weight).fold(0, u32::saturating_add));
    let served = served.into_iter().filter(|_| !refused);
    let mut served: BTreeMap<_, _> = served.map(|one| (&one.endpoint, one.weight)).collect();
    let mut sights = BTreeMap::new();
    let declared = EndpointIndex::new(&service.spec);
    for (pool, endpoint) in service.spec.endpoints() {
        let (name, weight) = (endpoint.name.as_str(), served.remove(&endpoint.name));
        let state = service.endpoints.get(&endpoint.name);
        let state = state.filter(|_| weight.is_some() || has_trail(name));
        if let Some(state) = state {
            let (fitness, at) = fitness_of(data, &declared, (&endpoint.name, state), slo);
            let turn = TrailTurn { at, weight, fitness };
            sights.insert(name, Sight { place: place_of(slo, pool), turn });
        }
    }
    // A fallback is none of the endpoints. It tells clients that the service is down.
    if refused || unanswered.is_some() || selection.basis == Basis::AllDown && !served.is_empty() {
        let turn =
            TrailTurn { at: data.at, weight: unanswered.max(Some(1)), fitness: Fitness::Bad };
        sights.insert("", Sight { place: "", turn });
    }
    sights
}

/// Returns the worst earlier answer that a DNS provider still has, if it fails clients.
fn worst_outdated_provider_answer(service: &ServiceState) -> Option<Selection> {
    let outages = service.deliveries.iter().map(|it| (service.provider_outage(it), it));
    let (outage, worst) = outages.max_by_key(|(outage, _)| *outage)?;
    (outage != Outage::None).then(|| {
        let answer = service.outdated_provider_answer(worst);
        Selection { served: answer.endpoints, refused: answer.is_empty, ..Selection::default() }
    })
}

/// Returns the name under which a pool has its weight.
fn place_of<'a>(slo: &Slo, pool: &'a Pool) -> &'a str {
    if slo.weights.is_empty() {
        return "";
    }
    let names = [Some(pool.name.as_str()), pool.region.as_ref().map(RegionName::as_str)];
    let weighed = names.into_iter().flatten().find(|name| slo.weights.contains_key(*name));
    weighed.unwrap_or(pool.name.as_str())
}

/// Returns whether an endpoint works, with the time of the first probe that showed it.
fn fitness_of(
    data: &Snapshot,
    declared: &EndpointIndex<'_>,
    (name, endpoint): (&EndpointName, &EndpointState),
    slo: &Slo,
) -> (Fitness, Timestamp) {
    let spec = declared.service();
    let is_slow = || {
        let is_over =
            |limit| endpoint.required_checks(spec).any(|(_, check)| is_slower(check, limit));
        slo.threshold.is_some_and(|threshold| is_over(threshold.0))
    };
    let fitness =
        match Observers::for_indexed_endpoint(data, declared, name).fresh_verdict(spec, endpoint) {
            Verdict::Down => Fitness::Bad,
            Verdict::Up => {
                if is_slow() || endpoint.is_standby() && spec.follows_primary() {
                    return (Fitness::Bad, data.at);
                }
                Fitness::Good
            }
            Verdict::Unknown => return (Fitness::Unknown, data.at),
        };
    // Only a new verdict says something about the past.
    let began = (endpoint.since == data.at).then(|| probed_at(spec, endpoint, data.logic_version));
    (fitness, began.flatten().unwrap_or(data.at))
}

/// Returns `true` if most observers that measure a check's latency have it above a threshold.
fn is_slower(check: &CheckState, threshold: Duration) -> bool {
    let up = check.opinions.values().filter(|opinion| opinion.state == ObserverState::Up);
    let measured = up.filter(|opinion| opinion.band != UNMEASURED);
    let is_over = |opinion: &&OpinionState| match opinion.latency_us {
        Some(latency) => latency > micros(threshold),
        None => opinion.band > band(threshold),
    };
    2 * measured.clone().filter(is_over).count() > measured.count()
}
