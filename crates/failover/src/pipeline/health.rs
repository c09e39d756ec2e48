//! Stage 1, health: what verdicts and overrides say about each endpoint and pool.
//!
//! | an endpoint | if |
//! |---|---|
//! | has failed | its last verdict is down, and it is not forced up |
//! | is alive | it is admitted or forced up, and not forced down; a held failure leaves it alive |
//! | is usable | it is alive and not avoided |
//! | is excluded | it is avoided or forced down |
//!
//! Of a health record, `judged` is the observers' last verdict, `known()` the same unless it is
//! stale, and `verdict()` the forced verdict or else the known one. A pool without enough fresh
//! verdicts is neither up nor down.

use alloc::collections::BTreeMap;

use holdfast_types::id::{EndpointName, PoolName};
use holdfast_types::spec::{Endpoint, Pool, Service};

use super::{Inputs, Pipeline, RoutingMemory};
use crate::decision::EndpointHealth;
use crate::intent::{Intent, IntentEffect, Precedence};
use crate::quorum::Verdict;

/// Marks the endpoints that overrides avoid or force. Of two that force one, the later counts.
pub fn apply_overrides(
    spec: &Service,
    overrides: &[Intent],
    health: &mut BTreeMap<EndpointName, EndpointHealth>,
) {
    if overrides.is_empty() {
        return;
    }
    for (pool, endpoint) in spec.endpoints() {
        let Some(health) = health.get_mut(&endpoint.name) else { continue };
        health.drained = strongest_avoiding_intent(overrides, &pool.name, &endpoint.name).is_some();
        for record in overrides.iter().filter(|it| it.selector.covers(&pool.name, &endpoint.name)) {
            if record.has_active_effect(IntentEffect::ForceDown) {
                health.forced = Some(Verdict::Down);
            } else if record.has_active_effect(IntentEffect::ForceUp) {
                health.forced = Some(Verdict::Up);
                health.up_since = Some(health.up_since.unwrap_or(record.start).min(record.start));
            }
        }
    }
}

/// Returns the strongest record that avoids an endpoint.
pub fn strongest_avoiding_intent<'a>(
    overrides: &'a [Intent],
    pool: &PoolName,
    endpoint: &EndpointName,
) -> Option<&'a Intent> {
    overrides
        .iter()
        .filter(|record| record.has_active_effect(IntentEffect::Avoid))
        .filter(|record| record.selector.covers(pool, endpoint))
        .filter(|record| record.cancelling_intent(overrides, pool, endpoint).is_none())
        .max_by_key(|record| record.precedence())
}

/// Returns how strongly each avoided endpoint is avoided.
///
/// Two kinds are avoided without a record, and least of all: a lagging database standby, and the
/// pool with a share, which is added after the rest of the answer has been chosen.
pub(super) fn avoided_endpoints<'a>(
    inputs: &Inputs<'a>,
    shared: Option<&Pool>,
) -> BTreeMap<&'a EndpointName, Precedence> {
    let mut avoided = BTreeMap::new();
    if shared.is_none() && !inputs.health.values().any(|health| health.drained) {
        return avoided;
    }
    for (pool, endpoint) in inputs.spec.endpoints() {
        let is_drained = inputs.health.get(&endpoint.name).is_some_and(|health| health.drained);
        if is_drained || shared.is_some_and(|shared| shared.name == pool.name) {
            let record = strongest_avoiding_intent(inputs.overrides, &pool.name, &endpoint.name);
            let strength = record.map_or(Precedence::Automatic, Intent::precedence);
            avoided.insert(&endpoint.name, strength);
        }
    }
    avoided
}

/// Returns the verdict of each endpoint that is forced up or down.
pub(super) fn forced_endpoints<'a>(inputs: &Inputs<'a>) -> BTreeMap<&'a EndpointName, Verdict> {
    inputs.health.iter().filter_map(|(name, health)| Some((name, health.forced?))).collect()
}

/// Returns `true` if at least `min_up` endpoints of a pool pass a test.
pub(super) fn has_min_up_endpoints(pool: &Pool, test: impl Fn(&Endpoint) -> bool) -> bool {
    let needed = usize::from(pool.min_up);
    pool.endpoints.iter().filter(|endpoint| test(endpoint)).take(needed).count() == needed
}

impl Pipeline<'_> {
    pub(super) fn health(&self, endpoint: &EndpointName) -> EndpointHealth {
        self.inputs.health.get(endpoint).copied().unwrap_or_default()
    }

    /// Returns the forced verdict, or else the last one, however old it is.
    pub(super) fn last_verdict(&self, endpoint: &EndpointName) -> Verdict {
        let health = self.health(endpoint);
        health.forced.unwrap_or(health.judged)
    }

    /// Returns `true` if the observers last found an endpoint down, and it is not forced up.
    pub(super) fn has_failed(&self, endpoint: &EndpointName) -> bool {
        self.has_failures
            && self.health(endpoint).judged == Verdict::Down
            && self.forced.get(endpoint) != Some(&Verdict::Up)
    }

    /// Returns `true` if an endpoint is avoided or forced down.
    pub(super) fn is_excluded(&self, endpoint: &EndpointName) -> bool {
        self.avoided.contains_key(endpoint) || self.is_forced_down(endpoint)
    }

    pub(super) fn is_forced_down(&self, endpoint: &EndpointName) -> bool {
        self.forced.get(endpoint) == Some(&Verdict::Down)
    }

    /// Returns `true` if an endpoint is forced up, or is admitted and not forced down.
    pub(super) fn is_alive(&self, endpoint: &Endpoint, memory: &RoutingMemory<'_>) -> bool {
        match self.forced.get(&endpoint.name).copied() {
            Some(forced) => forced == Verdict::Up,
            None => memory.is_admitted(endpoint),
        }
    }

    /// Returns `true` if an endpoint is alive and not avoided.
    pub(super) fn is_usable(&self, endpoint: &Endpoint, memory: &RoutingMemory<'_>) -> bool {
        self.is_alive(endpoint, memory) && !self.avoided.contains_key(&endpoint.name)
    }

    /// Returns `true` if a pool has enough usable endpoints that are up by fresh verdicts.
    pub(super) fn is_pool_up(&self, pool: &Pool, memory: &RoutingMemory<'_>) -> bool {
        has_min_up_endpoints(pool, |it| {
            self.is_usable(it, memory) && self.health(&it.name).verdict() == Verdict::Up
        })
    }

    /// Like [`Self::is_pool_up`], but stale verdicts count too.
    pub(super) fn was_pool_up(&self, pool: &Pool, memory: &RoutingMemory<'_>) -> bool {
        has_min_up_endpoints(pool, |it| {
            self.is_usable(it, memory) && self.last_verdict(&it.name) == Verdict::Up
        })
    }

    /// Returns `true` if a pool is below `min_up` only because new endpoints have no verdict yet.
    pub(super) fn awaits_verdicts(pool: &Pool, memory: &RoutingMemory<'_>) -> bool {
        !has_min_up_endpoints(pool, |it| memory.is_admitted(it))
            && has_min_up_endpoints(pool, |it| !memory.is_removed(it))
    }

    /// Returns `true` if failures, and not overrides, have brought a pool below `min_up`.
    pub(super) fn is_down(&self, pool: &Pool, memory: &RoutingMemory<'_>) -> bool {
        let passes_checks = |it: &Endpoint| {
            memory.is_admitted(it) && self.health(&it.name).known() != Verdict::Down
        };
        let can_serve = |it: &Endpoint| {
            self.is_usable(it, memory) && self.health(&it.name).verdict() != Verdict::Down
        };
        !Self::awaits_verdicts(pool, memory)
            && !has_min_up_endpoints(pool, passes_checks)
            && !has_min_up_endpoints(pool, can_serve)
    }
}

#[cfg(test)]
mod tests {
    use core::cell::Cell;

    use holdfast_types::spec::fixtures::service;

    use super::*;

    #[test]
    fn counting_stops_at_min_up() {
        let mut pool = service().pools.swap_remove(0);
        pool.endpoints.resize(6, pool.endpoints[0].clone());
        for (min_up, expected, lookups) in [(1, true, 2), (3, true, 6), (4, false, 6)] {
            pool.min_up = min_up;
            let calls = Cell::new(0);
            let every_second = |_: &Endpoint| calls.replace(calls.get() + 1) % 2 == 1;
            assert_eq!(has_min_up_endpoints(&pool, every_second), expected);
            assert_eq!(calls.get(), lookups);
        }
    }
}
