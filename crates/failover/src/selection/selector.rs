//! Questions that every part of a decision asks: usable endpoints, the standing of pools, and the
//! next pool.
//!
//! Each question has two views of a pool: the observers' verdicts alone, or with the overrides in
//! force. Nothing is changed here.

use alloc::collections::BTreeSet;
use alloc::vec::Vec;

use holdfast_types::id::{EndpointName, OverrideId, PoolName};
use holdfast_types::spec::{Endpoint, Pool, WithoutHeadroom};

use super::families::{Families, can_diverge};
use super::{Admission, Automatic, Inputs};
use crate::decision::{EndpointHealth, Standing};
use crate::quorum::Verdict;

/// View of a pool: with or without the overrides in force.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum HealthView {
    /// The observers' verdicts alone.
    Verdicts,
    /// The verdicts with the overrides in force.
    WithOverrides,
}

/// Number of a pool's endpoints in each state.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) struct EndpointCounts {
    /// Up, by fresh opinions or by override.
    pub(super) up: u16,
    /// Without a fresh verdict, because there is none yet or its opinions are stale.
    pub(super) unknown: u16,
    /// Endpoints in `unknown` whose last verdict was up.
    pub(super) last_up: u16,
    /// Down, taken out by an override, or not admitted.
    pub(super) out: u16,
}

/// The inputs of a decision, with the questions that all its parts ask of them.
pub(super) struct Selector<'a> {
    pub(super) inputs: &'a Inputs<'a>,
    /// Pin in force, if its pool is still declared and has an endpoint.
    pub(super) pin: Option<(&'a Pool, OverrideId)>,
    /// Pools by rank, the preferred first.
    pub(super) pools: Vec<&'a Pool>,
    /// Pools in the order of [`Self::candidates`], if the service's rules can change that order.
    reordered: Option<Vec<&'a Pool>>,
    /// Address families of the endpoints, if one can fail by itself.
    pub(super) families: Option<Families<'a>>,
    /// Endpoints of the pool that gets a share; they count as drained for the other answers.
    shared: BTreeSet<&'a EndpointName>,
}

/// Returns the rank of a pool; the lowest comes first.
fn rank(inputs: &Inputs<'_>, pool: &Pool) -> (bool, u16) {
    (inputs.guide.preferred != Some(&pool.name), pool.priority)
}

impl<'a> Selector<'a> {
    pub(super) fn new(inputs: &'a Inputs<'a>) -> Self {
        let mut pools: Vec<&Pool> = inputs.spec.pools.iter().collect();
        pools.sort_by_key(|pool| rank(inputs, pool));
        let pin = inputs.pin.and_then(|(name, order)| {
            let pool =
                pools.iter().find(|pool| pool.name == *name && !pool.endpoints.is_empty())?;
            Some((*pool, order))
        });
        let shared = inputs.guide.share.filter(|_| pin.is_none());
        let shared =
            shared.and_then(|(name, _)| pools.iter().copied().find(|pool| pool.name == *name));
        let shared = shared.into_iter().flat_map(|pool| &pool.endpoints);
        let families = inputs.families.filter(|_| can_diverge(inputs.spec));
        let shared = shared.map(|endpoint| &endpoint.name).collect();
        let mut selector = Self { inputs, pin, pools, reordered: None, families, shared };
        let rules = &inputs.spec.failover;
        if rules.prevent_cross_region || rules.without_headroom == WithoutHeadroom::Approve {
            let mut pools = selector.pools.clone();
            pools.sort_by_key(|pool| {
                (selector.is_in_forbidden_region(pool), selector.needs_approval(pool))
            });
            selector.reordered = Some(pools);
        }
        selector
    }

    /// Returns a selector for which the pool with a share stands like any other.
    pub(super) fn without_share(self) -> Self {
        Self { shared: BTreeSet::new(), ..self }
    }

    /// Returns `true` if a pool ranks before another.
    pub(super) fn is_better(&self, pool: &Pool, than: &Pool) -> bool {
        rank(self.inputs, pool) < rank(self.inputs, than)
    }

    /// Returns the health of an endpoint; one in the pool with a share counts as drained.
    pub(super) fn health(&self, name: &EndpointName) -> EndpointHealth {
        let given = self.health_ignoring_traffic_share(name);
        EndpointHealth { drained: given.drained || self.shared.contains(name), ..given }
    }

    /// Returns the health of an endpoint, regardless of a share.
    pub(super) fn health_ignoring_traffic_share(&self, name: &EndpointName) -> EndpointHealth {
        self.inputs.footings.get(name).copied().unwrap_or_default()
    }

    pub(super) fn pool(&self, name: &PoolName) -> Option<&'a Pool> {
        self.pools.iter().find(|pool| pool.name == *name).copied()
    }

    /// Returns `true` if an answer may hold the endpoint.
    pub(super) fn is_usable(
        &self,
        endpoint: &Endpoint,
        automatic: &Automatic,
        view: HealthView,
    ) -> bool {
        let health = self.health(&endpoint.name);
        let admitted = automatic.admission.get(&endpoint.name) == Some(&Admission::In);
        match (view, health.forced) {
            (HealthView::Verdicts, _) => admitted,
            (HealthView::WithOverrides, _) if health.drained => false,
            (HealthView::WithOverrides, Some(forced)) => forced == Verdict::Up,
            (HealthView::WithOverrides, None) => admitted,
        }
    }

    /// Returns the number of a pool's usable endpoints, regardless of their verdicts.
    pub(super) fn count_usable_endpoints(
        &self,
        pool: &Pool,
        automatic: &Automatic,
        view: HealthView,
    ) -> usize {
        pool.endpoints.iter().filter(|endpoint| self.is_usable(endpoint, automatic, view)).count()
    }

    /// Returns `true` if an override takes the endpoint out.
    pub(super) fn is_excluded(&self, endpoint: &Endpoint) -> bool {
        let health = self.health(&endpoint.name);
        health.drained || health.forced == Some(Verdict::Down)
    }

    pub(super) fn counts(
        &self,
        pool: &Pool,
        automatic: &Automatic,
        view: HealthView,
    ) -> EndpointCounts {
        let mut counts = EndpointCounts::default();
        for endpoint in &pool.endpoints {
            let health = self.health(&endpoint.name);
            let verdict =
                if view == HealthView::Verdicts { health.known() } else { health.verdict() };
            match (self.is_usable(endpoint, automatic, view), verdict) {
                (true, Verdict::Up) => counts.up += 1,
                (true, Verdict::Unknown) => {
                    counts.unknown += 1;
                    counts.last_up += u16::from(health.judged == Verdict::Up);
                }
                (true, Verdict::Down) | (false, _) => counts.out += 1,
            }
        }
        counts
    }

    pub(super) fn pool_health(
        &self,
        pool: &Pool,
        automatic: &Automatic,
        view: HealthView,
    ) -> Standing {
        let EndpointCounts { up, unknown, .. } = self.counts(pool, automatic, view);
        if up >= pool.min_up {
            Standing::Up
        } else if up + unknown >= pool.min_up {
            Standing::Unsure
        } else {
            Standing::Down
        }
    }

    /// Returns `true` if a pool has too few endpoints only because some are new.
    pub(super) fn awaits_verdicts(&self, pool: &Pool, automatic: &Automatic) -> bool {
        let count = |admission: Admission| {
            let has_admission =
                |endpoint: &&Endpoint| automatic.admission.get(&endpoint.name) == Some(&admission);
            pool.endpoints.iter().filter(has_admission).count()
        };
        let admitted = count(Admission::In);
        let min_up = usize::from(pool.min_up);
        self.inputs.awaits_new_endpoints()
            && admitted < min_up
            && admitted + count(Admission::New) >= min_up
    }

    /// Returns `true` if a pool has too few endpoints left, both by the verdicts and with the
    /// overrides.
    pub(super) fn is_dead(&self, pool: &Pool, automatic: &Automatic) -> bool {
        !self.awaits_verdicts(pool, automatic)
            && self.pool_health(pool, automatic, HealthView::Verdicts) == Standing::Down
            && self.pool_health(pool, automatic, HealthView::WithOverrides) == Standing::Down
    }

    /// Returns `true` if `prevent_cross_region` keeps the service from a pool.
    pub(super) fn is_in_forbidden_region(&self, pool: &Pool) -> bool {
        self.inputs.spec.forbids_move(self.inputs.current.active.as_ref(), Some(&pool.name))
    }

    /// Returns the pools by rank, those in a forbidden region last.
    ///
    /// Within both groups, those whose lack of headroom needs an approval come after the others.
    pub(super) fn candidates(&self) -> impl Iterator<Item = &'a Pool> {
        self.reordered.as_ref().unwrap_or(&self.pools).iter().copied()
    }

    /// Returns the first pool, by priority, to which a service can move.
    pub(super) fn first_pool_up(&self, automatic: &Automatic) -> Option<&'a Pool> {
        self.candidates().find(|pool| {
            self.pool_health(pool, automatic, HealthView::WithOverrides) == Standing::Up
        })
    }

    /// Returns the pool that replaces a dead one: the first that is up, else the first whose last
    /// verdict was up.
    pub(super) fn failover_target(&self, automatic: &Automatic) -> Option<&'a Pool> {
        let last_up = || self.candidates().find(|pool| self.was_up(pool, automatic));
        self.first_pool_up(automatic).or_else(last_up)
    }

    /// Returns `true` if enough endpoints are up, or were at their last fresh verdict.
    pub(super) fn was_up(&self, pool: &Pool, automatic: &Automatic) -> bool {
        let counts = self.counts(pool, automatic, HealthView::WithOverrides);
        counts.up + counts.last_up >= pool.min_up
    }
}
