//! Capacity: how much of a service's traffic its pools can carry at present, in percent.
//!
//! Each endpoint stands for an equal part of its pool's capacity. One that cannot serve contributes
//! nothing, and one with a lowered weight contributes that percentage of its part.

use alloc::collections::{BTreeMap, BTreeSet};
use core::time::Duration;

use holdfast_types::id::{EndpointName, PoolName, ServiceId};
use holdfast_types::shared_map::SharedMap;
use holdfast_types::spec::{Endpoint, Pool, Service};
use holdfast_types::time::Timestamp;
use serde::{Deserialize, Serialize};

use crate::decision::{Basis, Selection};

/// All of a service's traffic, and all of an endpoint's weight.
pub const FULL: u8 = 100;

/// Last reported headroom of each pool, by service.
pub type Headrooms = SharedMap<ServiceId, BTreeMap<PoolName, Headroom>>;

/// The headroom that each pool would report if it were idle and all its endpoints could serve.
///
/// It replaces the pool's declared capacity.
pub type ReportedCapacities = BTreeMap<PoolName, Headroom>;

/// Further load that a pool can take, as a program reported it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Headroom {
    /// Percentage of the service's whole load.
    pub percent: u16,
    /// Time of the report.
    pub at: Timestamp,
}

impl Headroom {
    /// Time for which a report counts.
    pub const FRESH_FOR: Duration = Duration::from_secs(300);

    /// Returns the percentage that a report gives for a pool, if one counts at this time.
    pub fn fresh(
        all: &Headrooms,
        (id, pool): (&ServiceId, &PoolName),
        at: Timestamp,
    ) -> Option<u16> {
        let report = all.get(id)?.get(pool)?;
        (at.since(report.at) < Self::FRESH_FOR).then_some(report.percent)
    }
}

/// Returns what a pool can carry if each endpoint contributes `percent`; `None` without a limit.
pub fn of_pool(pool: &Pool, percent: impl Fn(&Endpoint) -> u8) -> Option<u32> {
    available_capacity(pool, &BTreeMap::new(), percent)
}

/// Like [`of_pool`], with reported capacities.
pub fn available_capacity(
    pool: &Pool,
    reported: &ReportedCapacities,
    percent: impl Fn(&Endpoint) -> u8,
) -> Option<u32> {
    let capacity = reported.get(&pool.name).map(|report| report.percent).or(pool.capacity)?;
    Some(scale_capacity(pool, capacity, percent))
}

/// Returns what remains of a capacity if each endpoint contributes `percent`.
pub(crate) fn scale_capacity(pool: &Pool, capacity: u16, percent: impl Fn(&Endpoint) -> u8) -> u32 {
    let (sum, whole) = actual_and_max_percent_sum(pool, percent);
    u32::try_from(u64::from(capacity) * sum / whole).unwrap_or(u32::MAX)
}

/// Returns the capacity of a pool that can carry `load` now; `None` if no endpoint contributes.
pub fn capacity_if_all_healthy(
    pool: &Pool,
    load: u64,
    percent: impl Fn(&Endpoint) -> u8,
) -> Option<u16> {
    let (sum, whole) = actual_and_max_percent_sum(pool, percent);
    (sum > 0).then(|| u16::try_from((load * whole).div_ceil(sum)).unwrap_or(u16::MAX))
}

/// Returns the sum of the endpoints' contributions, and the largest possible sum.
fn actual_and_max_percent_sum(pool: &Pool, percent: impl Fn(&Endpoint) -> u8) -> (u64, u64) {
    let sum = pool.endpoints.iter().map(|endpoint| u64::from(percent(endpoint))).sum();
    (sum, u64::from(FULL) * pool.endpoints.len().max(1) as u64)
}

/// Returns `true` if a pool cannot carry all the traffic, and a move to it then needs an approval.
pub fn needs_approval(spec: &Service, pool: &Pool, percent: impl Fn(&Endpoint) -> u8) -> bool {
    lacks_headroom(spec, pool, &BTreeMap::new(), percent)
}

/// Like [`needs_approval`], with reported capacities.
pub fn lacks_headroom(
    spec: &Service,
    pool: &Pool,
    reported: &ReportedCapacities,
    percent: impl Fn(&Endpoint) -> u8,
) -> bool {
    spec.failover.without_headroom.needs_approval()
        && available_capacity(pool, reported, percent).is_some_and(|it| it < u32::from(FULL))
}

/// Returns what the served endpoints can carry together, if that is not all the traffic.
///
/// While nothing is up there is no shortage to report: that is an outage. A pool to which an address
/// family has failed over must be able to carry all the traffic, as for the approval of that move.
pub fn shortage(
    spec: &Service,
    selection: &Selection,
    percent: impl Fn(&EndpointName) -> u8,
) -> Option<u32> {
    shortage_with_reported_capacities(spec, selection, &BTreeMap::new(), percent)
}

/// Like [`shortage`], with reported capacities.
pub fn shortage_with_reported_capacities(
    spec: &Service,
    selection: &Selection,
    reported: &ReportedCapacities,
    percent: impl Fn(&EndpointName) -> u8,
) -> Option<u32> {
    let is_unlimited = reported.is_empty() && spec.pools.iter().all(|it| it.capacity.is_none());
    if selection.basis == Basis::AllDown || is_unlimited {
        return None;
    }
    if let Some(name) = selection.family_pool() {
        let standby = spec.pools.iter().find(|pool| pool.name == *name)?;
        return available_capacity(standby, reported, |one| percent(&one.name))
            .filter(|it| *it < u32::from(FULL));
    }
    let names: BTreeSet<&EndpointName> = selection.served.iter().map(|one| &one.endpoint).collect();
    let served = |one: &Endpoint| if names.contains(&one.name) { percent(&one.name) } else { 0 };
    let serves = |pool: &&Pool| pool.endpoints.iter().any(|endpoint| served(endpoint) > 0);
    let mut pools = spec.pools.iter().filter(serves).peekable();
    pools.peek()?;
    let total: u32 =
        pools.map(|pool| available_capacity(pool, reported, served)).sum::<Option<u32>>()?;
    (total < FULL.into()).then_some(total)
}
