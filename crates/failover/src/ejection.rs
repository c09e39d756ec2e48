//! Ejection: chooses the endpoints that are up, but fail too many probes to be served.
//!
//! An endpoint is ejected only in favour of a clean one, so ejection never empties an answer. It
//! stays ejected until it is clean itself, or until nothing at least as good is left.
//!
//! Errors often come from overload, which a smaller pool would make worse. So at most half of the
//! endpoints that share traffic are ejected, unless all of them fail and another pool can take over.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;
use core::cmp::Reverse;

use holdfast_types::id::EndpointName;
use holdfast_types::spec::{Policy, Pool, Service};

/// An endpoint that is up, and that no override keeps from serving.
#[derive(Debug, Clone, Copy)]
pub struct EjectionCandidate<'a> {
    /// Pool of the endpoint.
    pub pool: &'a Pool,
    /// Name of the endpoint.
    pub name: &'a EndpointName,
    /// Whether it has an address of each family.
    pub families: [bool; 2],
    /// Share of its recent probes that failed; 0 if it is clean.
    pub failure_percent: u8,
    /// `true` if it was ejected, and has not been clean since.
    pub is_ejected: bool,
}

impl EjectionCandidate<'_> {
    fn can_replace(&self, other: &Self) -> bool {
        let tolerated = if other.is_ejected { other.failure_percent } else { 0 };
        let has_families = self.families.iter().zip(&other.families).all(|(own, its)| own >= its);
        !self.is_ejected && self.failure_percent <= tolerated && has_families
    }
}

/// Returns the candidates that are ejected from now on.
pub fn ejected_endpoints(
    spec: &Service,
    candidates: &[EjectionCandidate<'_>],
) -> BTreeSet<EndpointName> {
    let Some(limit) = spec.failover.max_failure_percent else { return BTreeSet::new() };
    let serves_one_pool = spec.policy == Policy::Failover;
    let mut sharing_traffic: BTreeMap<_, Vec<&EjectionCandidate<'_>>> = BTreeMap::new();
    for candidate in candidates {
        let pool = serves_one_pool.then_some(&candidate.pool.name);
        sharing_traffic.entry((pool, candidate.families)).or_default().push(candidate);
    }
    let mut ejected = BTreeSet::new();
    for mut peers in sharing_traffic.into_values() {
        peers.sort_by_key(|peer| Reverse((peer.is_ejected, peer.failure_percent)));
        let worst = peers[0];
        let failing = peers.partition_point(|it| it.is_ejected || it.failure_percent >= limit);
        let all_are_degraded = peers.iter().all(|peer| peer.failure_percent > 0);
        let pool_has_failed = serves_one_pool && all_are_degraded && failing * 2 > peers.len();
        let count = if pool_has_failed && has_standby(spec, candidates, worst) {
            peers.len()
        } else {
            let min_up = if serves_one_pool { worst.pool.min_up.into() } else { 1 };
            let spare = peers.len().saturating_sub(min_up).min(peers.len() / 2);
            let best = peers[peers.len() - 1];
            peers[..failing.min(spare)].iter().take_while(|peer| best.can_replace(peer)).count()
        };
        ejected.extend(peers[..count].iter().map(|peer| peer.name.clone()));
    }
    ejected
}

/// Returns `true` if another pool has enough endpoints that can replace this one.
fn has_standby(
    spec: &Service,
    candidates: &[EjectionCandidate<'_>],
    failing: &EjectionCandidate<'_>,
) -> bool {
    spec.pools.iter().filter(|pool| pool.name != failing.pool.name).any(|pool| {
        let members = candidates.iter().filter(|candidate| candidate.pool.name == pool.name);
        members.filter(|member| member.can_replace(failing)).count() >= pool.min_up.into()
    })
}
