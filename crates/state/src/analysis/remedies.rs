//! Finds what an operator can do when overrides or manual mode keep clients from healthy endpoints.
//!
//! Alerts, `explain` and the notes of the override commands all take their advice from here.

use alloc::collections::BTreeSet;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use holdfast_failover::decision::{BlockReason, Served};
use holdfast_failover::intent::{Intent, IntentEffect, IntentOwner};
use holdfast_failover::pipeline::{pin_in_force, strongest_avoiding_intent};
use holdfast_failover::quorum::Verdict;
use holdfast_failover::status::ServiceStatus;
use holdfast_types::id::{OverrideId, PoolName};
use holdfast_types::spec::AddressFamily::{Ipv4, Ipv6};
use holdfast_types::spec::{Address, AddressFamily, Endpoint, Pool};

use super::advice::PROGRAM;
use super::eligibility::ServiceWithOverrides;

/// Returns the overrides that have to end before clients get a working endpoint again, in order.
///
/// There are none if clients have one, if nothing is up, if a guardrail is all that holds a healthy
/// endpoint back, or if ending them for the sake of IPv6 could disturb IPv4.
pub(super) fn overrides_causing_outage<'r>(
    status: &ServiceStatus,
    records: &'r [Intent],
) -> Vec<&'r Intent> {
    let service = ServiceWithOverrides { status, records };
    if !status.selection.served.iter().any(|served| service.is_working(served)) {
        return overrides_cutting_off(&service, None);
    }
    if !service.has_working_answer(Ipv4) {
        return overrides_cutting_off(&service, Some(Ipv4));
    }
    let causes = overrides_causing_ipv6_outage(status, records);
    if causes.iter().any(|it| service.steers_ipv4(it)) { Vec::new() } else { causes }
}

/// Returns the overrides that keep IPv6 clients from a healthy endpoint while another has failed.
pub(super) fn overrides_causing_ipv6_outage<'r>(
    status: &ServiceStatus,
    records: &'r [Intent],
) -> Vec<&'r Intent> {
    if status.failing_family() != Some(Ipv6) {
        return Vec::new();
    }
    overrides_cutting_off(&ServiceWithOverrides { status, records }, Some(Ipv6))
}

/// Returns the fewest overrides between the clients of a family, or all, and a healthy endpoint.
fn overrides_cutting_off<'r>(
    service: &ServiceWithOverrides<'_, 'r>,
    family: Option<AddressFamily>,
) -> Vec<&'r Intent> {
    let ServiceWithOverrides { status, records } = *service;
    let is_affected = |address: &Address| family.is_none_or(|it| status.hosts.has(address, it));
    let force_ups = service.force_ups_of_failed_endpoints(is_affected);
    let pin = pin_in_force(&status.spec, records);
    let obstacles = |(pool, endpoint): (&Pool, &Endpoint)| {
        let forced_down = service.force_down_override(&pool.name, &endpoint.name);
        let pin = pin.filter(|(_, pinned)| pinned.name != pool.name).map(|(pin, _)| pin);
        // A drained endpoint is a last resort, except for IPv6.
        let is_only_obstacle = forced_down.is_none() && force_ups.is_empty() && pin.is_none();
        let does_drain_matter = family == Some(Ipv6)
            || is_only_obstacle && status.blocked.is_none() && !status.spec.is_exclusive();
        let drain = strongest_avoiding_intent(records, &pool.name, &endpoint.name);
        Obstacles {
            lacks_ipv4: !status.hosts.has(&endpoint.address, Ipv4),
            forced_down,
            drain: drain.filter(|_| does_drain_matter),
            pin,
        }
    };
    let easiest = status
        .spec
        .endpoints()
        .filter(|(_, endpoint)| service.passes_checks(endpoint) && is_affected(&endpoint.address))
        .map(obstacles)
        .min_by_key(Obstacles::difficulty);
    let Some(Obstacles { forced_down, drain, pin, .. }) = easiest else { return Vec::new() };
    // The pin comes last, because ending it first could move clients to another dead endpoint.
    forced_down.into_iter().chain(drain).chain(force_ups).chain(pin).collect()
}

/// The overrides that keep one healthy endpoint out of DNS.
struct Obstacles<'r> {
    lacks_ipv4: bool,
    forced_down: Option<&'r Intent>,
    drain: Option<&'r Intent>,
    pin: Option<&'r Intent>,
}

impl Obstacles<'_> {
    /// Ranks endpoints with IPv4 first, and then those with the fewest overrides.
    fn difficulty(&self) -> (bool, usize) {
        (self.lacks_ipv4, [self.forced_down, self.drain, self.pin].iter().flatten().count())
    }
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
    let has_ipv4 = service.has_working_answer(Ipv4);
    let ipv4_pools = service.pools_in_rotation(Ipv4);
    let pool = if ipv4_pools.contains(&destination) {
        destination
    } else if has_ipv4 || ipv4_pools.is_empty() && !has_live_endpoint {
        return Some(advise_against_pin(destination, Ipv4));
    } else {
        ipv4_pools.first().copied().unwrap_or(destination)
    };
    let template = BlockReason::ManualMode.next_step().replace(PROGRAM, program);
    let pin = template.replace("POOL", pool.as_str());
    let cuts_off_ipv6 =
        service.has_working_answer(Ipv6) && !service.pools_in_rotation(Ipv6).contains(&pool);
    let command = match status.selection.served_to(Ipv4, &status.hosts).next() {
        _ if !cuts_off_ipv6 => pin,
        _ if has_ipv4 => return Some(advise_against_pin(pool, Ipv6)),
        // An override on the failed IPv4 answer releases the failover of that family alone.
        Some(Served { endpoint, .. }) => format!(
            "{program} override set SERVICE --force-down endpoint/{endpoint} --for 5m --reason …"
        ),
        None => format!(
            "pool {pool} has no healthy IPv6 endpoint in rotation, so this cuts off IPv6 \
             clients: {pin}"
        ),
    };
    let force_ups = service.force_ups_of_failed_standbys().into_iter();
    let mut steps: Vec<String> =
        force_ups.map(|id| format!("{program} override clear {id}")).collect();
    steps.push(command);
    Some(steps.join("; then "))
}

fn advise_against_pin(pool: &PoolName, family: AddressFamily) -> String {
    format!(
        "repair the endpoints that are down; do not pin pool {pool}, which has no healthy \
         {family} endpoint in rotation"
    )
}

/// Returns the next step for a held return to a better standby, which `failback` does not make.
pub(crate) fn step_towards_standby(
    status: &ServiceStatus,
    brake: BlockReason,
    program: &str,
) -> Option<String> {
    // The pool that a plan chose takes the place of the preferred one.
    let blocked = status.blocked.as_ref().filter(|_| status.guidance.placement.is_none())?;
    let [_, destination] = status.selection.pool_move(&blocked.wanted)?;
    let pools = || status.spec.pools.iter().filter(|pool| !pool.endpoints.is_empty());
    let preferred = pools().min_by_key(|pool| pool.priority)?;
    let standby =
        pools().find(|it| Some(&it.name) == destination && it.priority > preferred.priority)?;
    let moves_one_family = status.selection.active == blocked.wanted.active;
    let failover = format!("{program} failover SERVICE --to {}", standby.name);
    Some(match (brake, moves_one_family) {
        (BlockReason::ManualFailback, false) => failover,
        (BlockReason::ManualFailback, true) => {
            format!("repair pool {}, then {program} failback SERVICE", preferred.name)
        }
        (_, false) => format!("wait, or {failover}"),
        (_, true) => "wait".into(),
    })
}

impl<'s, 'r> ServiceWithOverrides<'s, 'r> {
    fn passes_checks(&self, endpoint: &Endpoint) -> bool {
        self.status.endpoint(&endpoint.name).is_some_and(|health| {
            health.verdict == Verdict::Up
                && !health.ejected
                && !self.status.excludes_by_role(health)
        })
    }

    /// Returns `true` unless the checks or an operator say that a served endpoint is down.
    fn is_working(&self, served: &Served) -> bool {
        !self.status.has_failed(&served.endpoint)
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
                && !self.status.has_failed(&endpoint.name)
                && !self.is_excluded(&pool.name, &endpoint.name)
        };
        let mut pools: Vec<&Pool> = self.status.spec.pools.iter().collect();
        pools.retain(|pool| pool.endpoints.iter().any(|endpoint| can_serve(pool, endpoint)));
        pools.sort_by_key(|pool| pool.priority);
        pools.into_iter().map(|pool| &pool.name).collect()
    }

    /// Returns the overrides that keep endpoints in DNS although their checks fail.
    fn force_ups_of_failed_endpoints(
        &self,
        is_affected: impl Fn(&Address) -> bool,
    ) -> Vec<&'r Intent> {
        let served = self.status.selection.served.iter();
        let mut force_ups: Vec<&Intent> = served
            .filter(|served| is_affected(&served.address) && !self.is_working(served))
            .filter_map(|served| self.forced_health_override(&served.pool, &served.endpoint))
            .filter(|record| record.effect == IntentEffect::ForceUp)
            .collect();
        force_ups.dedup();
        force_ups
    }

    /// Returns the overrides that would put failed endpoints into DNS once clients move.
    fn force_ups_of_failed_standbys(&self) -> BTreeSet<OverrideId> {
        let served = self.status.selection.served_endpoint_names();
        self.status
            .spec
            .endpoints()
            .filter(|(_, it)| self.status.has_failed(&it.name) && !served.contains(&it.name))
            .filter_map(|(pool, endpoint)| self.forced_health_override(&pool.name, &endpoint.name))
            .filter_map(|record| match (&record.owner, &record.effect) {
                (IntentOwner::Override(id), IntentEffect::ForceUp) => Some(*id),
                _ => None,
            })
            .collect()
    }

    /// Returns `true` if an override decides whether a healthy IPv4 endpoint gets clients.
    fn steers_ipv4(&self, record: &Intent) -> bool {
        let covers_ipv4 = |(pool, endpoint): (&Pool, &Endpoint)| {
            self.status.hosts.has(&endpoint.address, Ipv4)
                && record.selector.covers(&pool.name, &endpoint.name)
        };
        record.effect != IntentEffect::ForceUp && self.status.spec.endpoints().any(covers_ipv4)
    }
}
