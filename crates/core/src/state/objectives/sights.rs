//! What an objective sees of a service: the served endpoints, whether they work, and since when.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;

use crate::decision::Basis;
use crate::id::{CheckName, RegionName};
use crate::latency::{UNMEASURED, band};
use crate::objective::{Fitness, Sight, TrailTurn, Trails};
use crate::observation::ObserverState;
use crate::quorum::Verdict;
use crate::resource::Slo;
use crate::spec::{Pool, Service};
use crate::state::judge::{Observers, is_heartbeat};
use crate::state::{CheckState, EndpointState, ServiceState, Snapshot};
use crate::time::Timestamp;

/// Returns the state of each endpoint that is served or has a trail, by its name.
pub(super) fn of_service<'a>(
    data: &Snapshot,
    service: &'a ServiceState,
    (slo, trails): (&Slo, &Trails),
) -> BTreeMap<&'a str, Sight<'a>> {
    let selection = &service.selection;
    let served = selection.served.iter().filter(|_| !selection.refused);
    let mut served: BTreeMap<_, _> = served.map(|one| (&one.endpoint, one.weight)).collect();
    let mut sights = BTreeMap::new();
    for (pool, endpoint) in service.spec.endpoints() {
        let (name, weight) = (endpoint.name.as_str(), served.remove(&endpoint.name));
        let state = service.endpoints.get(&endpoint.name);
        let state = state.filter(|_| weight.is_some() || trails.endpoints.contains_key(name));
        if let Some(state) = state {
            let (fitness, at) = fitness_of(data, &service.spec, state, slo);
            let turn = TrailTurn { at, weight, fitness };
            sights.insert(name, Sight { place: place_of(slo, pool), turn });
        }
    }
    // A fallback is none of the endpoints. It tells clients that the service is down.
    if selection.refused || selection.basis == Basis::AllDown && !served.is_empty() {
        let turn = TrailTurn { at: data.at, weight: Some(1), fitness: Fitness::Bad };
        sights.insert("", Sight { place: "", turn });
    }
    sights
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
    spec: &Service,
    endpoint: &EndpointState,
    slo: &Slo,
) -> (Fitness, Timestamp) {
    let observers = Observers::of(data);
    let is_fresh = |(name, check): &(&CheckName, &CheckState)| {
        is_heartbeat(spec, name) || !observers.tally(spec, check).stale
    };
    let agreeing = || endpoint.checks.iter().filter(|(_, check)| check.verdict == endpoint.verdict);
    let began = agreeing().map(|check| first_probe(spec, check).unwrap_or(data.at));
    let (fitness, began) = match endpoint.verdict {
        Verdict::Down if agreeing().any(|check| is_fresh(&check)) => (Fitness::Bad, began.min()),
        Verdict::Up if agreeing().all(|check| is_fresh(&check)) => {
            let is_slow = slo.threshold.is_some_and(|threshold| {
                endpoint.checks.values().any(|check| is_slower(check, band(threshold.0)))
            });
            if is_slow { (Fitness::Bad, None) } else { (Fitness::Good, began.max()) }
        }
        _ => (Fitness::Unknown, None),
    };
    // Only a new verdict says something about the past.
    (fitness, began.filter(|_| endpoint.since == data.at).unwrap_or(data.at))
}

/// Returns the time of the first probe in the series that led to the verdict of a check.
///
/// All observers see a real change within one round of probes. One that has been of this opinion
/// for longer had a reason of its own, and does not count.
fn first_probe(spec: &Service, (name, check): (&CheckName, &CheckState)) -> Option<Timestamp> {
    let declared = spec.checks.iter().find(|declared| declared.name == *name)?;
    let state = if check.verdict == Verdict::Up { ObserverState::Up } else { ObserverState::Down };
    let times = || check.opinions.values().filter(|one| one.state == state).map(|one| one.since);
    let round = times().max()?.before(declared.interval.saturating_add(declared.timeout));
    times().filter(|since| *since >= round).min()
}

/// Returns `true` if most observers that measure a check's latency have it above a band.
fn is_slower(check: &CheckState, allowed: u8) -> bool {
    let up = check.opinions.values().filter(|opinion| opinion.state == ObserverState::Up);
    let bands: Vec<u8> = up.map(|one| one.band).filter(|band| *band != UNMEASURED).collect();
    2 * bands.iter().filter(|band| **band > allowed).count() > bands.len()
}
