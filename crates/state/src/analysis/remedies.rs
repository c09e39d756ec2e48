//! Finds what an operator can do when overrides or manual mode keep clients from healthy endpoints.
//!
//! Alerts, `explain` and the notes of the override commands all take their advice from here.

use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use holdfast_failover::decision::{BlockReason, Served};
use holdfast_failover::intent::{Intent, IntentEffect};
use holdfast_failover::pipeline::{pin_in_force, strongest_avoiding_intent};
use holdfast_failover::quorum::Verdict;
use holdfast_failover::status::ServiceStatus;
use holdfast_types::id::{EndpointName, PoolName};
use holdfast_types::spec::AddressFamily::{Ipv4, Ipv6};
use holdfast_types::spec::{AddressFamily, Endpoint, Pool};

use super::advice::PROGRAM;
use super::eligibility::ServiceWithOverrides;

/// Returns the overrides that have to end before clients get a working endpoint again.
///
/// There are none if clients have one, if nothing is up, or if a guardrail is all that holds a
/// healthy endpoint back.
pub(super) fn overrides_causing_outage<'r>(
    status: &ServiceStatus,
    records: &'r [Intent],
) -> Vec<&'r Intent> {
    let service = ServiceWithOverrides { status, records };
    let is_total = !status.selection.served.iter().any(|served| service.is_working(served));
    if !is_total && service.has_working_answer(Ipv4) {
        // Ending a pin or a force-down for the sake of IPv6 could cut off IPv4.
        let is_avoidable =
            !service.has_working_answer(Ipv6) && !service.pools_in_rotation(Ipv6).is_empty();
        return if is_avoidable { service.force_ups_of_failed_endpoints() } else { Vec::new() };
    }
    let has_ipv4 = |endpoint: &Endpoint| status.hosts.has(&endpoint.address, Ipv4);
    status
        .spec
        .endpoints()
        .filter(|(_, endpoint)| service.passes_checks(endpoint) && (is_total || has_ipv4(endpoint)))
        .map(|(pool, endpoint)| (has_ipv4(endpoint), service.overrides_against(pool, endpoint)))
        .min_by_key(|(has_ipv4, overrides)| (!has_ipv4, overrides.len()))
        .map(|(_, overrides)| overrides)
        .unwrap_or_default()
}

/// Returns the next step for a move that manual mode blocks, with the word `SERVICE` for the id.
///
/// A pin holds both address families, so the destination of one may be wrong for the other.
pub(crate) fn step_in_manual_mode(
    status: &ServiceStatus,
    records: &[Intent],
    program: &str,
) -> Option<String> {
    let service = ServiceWithOverrides { status, records };
    let wanted = &status.blocked.as_ref()?.wanted;
    let destination = status.selection.destination(wanted)?;
    let has_live_endpoint =
        wanted.served.iter().any(|it| it.pool == *destination && service.is_working(it));
    let ipv4_pools = service.pools_in_rotation(Ipv4);
    let pool = if ipv4_pools.contains(&destination) {
        destination
    } else if service.has_working_answer(Ipv4) || ipv4_pools.is_empty() && !has_live_endpoint {
        return Some(format!(
            "repair the endpoints that are down; do not pin pool {destination}, which has no \
             healthy IPv4 endpoint in rotation"
        ));
    } else {
        ipv4_pools.first().copied().unwrap_or(destination)
    };
    let template = BlockReason::ManualMode.next_step().replace(PROGRAM, program);
    let command = template.replace("POOL", pool.as_str());
    if service.has_working_answer(Ipv6) && !service.pools_in_rotation(Ipv6).contains(&pool) {
        return Some(format!(
            "pool {pool} has no healthy IPv6 endpoint in rotation, so this cuts off IPv6 \
             clients: {command}"
        ));
    }
    Some(command)
}

impl<'s, 'r> ServiceWithOverrides<'s, 'r> {
    fn passes_checks(&self, endpoint: &Endpoint) -> bool {
        self.status.endpoint(&endpoint.name).is_some_and(|health| {
            health.verdict == Verdict::Up
                && !health.ejected
                && !self.status.excludes_by_role(health)
        })
    }

    /// Returns `true` if the checks say that an endpoint is down, even if it is forced up.
    fn has_failed(&self, endpoint: &EndpointName) -> bool {
        self.status.endpoint(endpoint).is_some_and(|health| {
            health.verdict == Verdict::Down || self.status.excludes_by_role(health)
        })
    }

    /// Returns `true` unless the checks or an operator say that a served endpoint is down.
    fn is_working(&self, served: &Served) -> bool {
        !self.has_failed(&served.endpoint)
            && self.force_down_override(&served.pool, &served.endpoint).is_none()
    }

    fn has_working_answer(&self, family: AddressFamily) -> bool {
        let mut served = self.status.selection.served_to(family, &self.status.hosts);
        served.any(|served| self.is_working(served))
    }

    /// Returns the pools with a healthy endpoint of a family that no override excludes, best first.
    fn pools_in_rotation(&self, family: AddressFamily) -> Vec<&'s PoolName> {
        let can_serve = |pool: &Pool, endpoint: &Endpoint| {
            self.status.hosts.has(&endpoint.address, family)
                && self.can_take_over(pool, endpoint)
                && !self.has_failed(&endpoint.name)
                && !self.is_excluded(&pool.name, &endpoint.name)
        };
        let mut pools: Vec<&Pool> = self.status.spec.pools.iter().collect();
        pools.retain(|pool| pool.endpoints.iter().any(|endpoint| can_serve(pool, endpoint)));
        pools.sort_by_key(|pool| pool.priority);
        pools.into_iter().map(|pool| &pool.name).collect()
    }

    /// Returns the overrides that keep endpoints in DNS although their checks fail.
    fn force_ups_of_failed_endpoints(&self) -> Vec<&'r Intent> {
        let dead = self.status.selection.served.iter().filter(|served| !self.is_working(served));
        let mut force_ups: Vec<&Intent> = dead
            .filter_map(|served| self.forced_health_override(&served.pool, &served.endpoint))
            .filter(|record| record.effect == IntentEffect::ForceUp)
            .collect();
        force_ups.dedup();
        force_ups
    }

    /// Returns the overrides that keep a healthy endpoint from replacing the dead ones in DNS.
    ///
    /// The pin comes last, because ending it first could move clients to another dead endpoint.
    fn overrides_against(&self, pool: &Pool, endpoint: &Endpoint) -> Vec<&'r Intent> {
        let forced_down = self.force_down_override(&pool.name, &endpoint.name);
        let pin = pin_in_force(&self.status.spec, self.records)
            .filter(|(_, pinned)| pinned.name != pool.name)
            .map(|(pin, _)| pin);
        let mut overrides = Vec::from_iter(forced_down);
        overrides.extend(self.force_ups_of_failed_endpoints());
        overrides.extend(pin);
        // A drained endpoint is a last resort, so its drain matters only if nothing else is in the way.
        if overrides.is_empty() && self.status.blocked.is_none() && !self.status.spec.is_exclusive()
        {
            overrides.extend(strongest_avoiding_intent(self.records, &pool.name, &endpoint.name));
        }
        overrides
    }
}
