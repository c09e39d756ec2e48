//! Questions that every part of a decision asks: usable endpoints, the standing of pools, and the
//! next pool.
//!
//! Each question has two views of a pool: the observers' verdicts alone, or with the orders in
//! force. Nothing is changed here.

use alloc::collections::BTreeSet;
use alloc::vec::Vec;

use holdfast_types::id::{EndpointName, OverrideId, PoolName};
use holdfast_types::spec::{Endpoint, Pool, WithoutHeadroom};

use super::families::{Families, can_diverge};
use super::{Admission, Automatic, Inputs};
use crate::decision::{Footing, Standing};
use crate::quorum::Verdict;

/// View of a pool: with or without the orders in force.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Lens {
    /// The observers' verdicts alone.
    Judged,
    /// The verdicts with the orders in force.
    Ordered,
}

/// Number of a pool's endpoints in each state.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) struct Counts {
    /// Up, by fresh opinions or by order.
    pub(super) up: u16,
    /// Without a fresh verdict, because there is none yet or its opinions are stale.
    pub(super) held: u16,
    /// Endpoints in `held` whose last verdict was up.
    pub(super) last_up: u16,
    /// Down, taken out by an order, or not admitted.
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
        let shared = shared.and_then(|(name, _)| pools.iter().copied().find(|it| it.name == *name));
        let shared = shared.into_iter().flat_map(|pool| &pool.endpoints);
        let families = inputs.families.filter(|_| can_diverge(inputs.spec));
        let shared = shared.map(|endpoint| &endpoint.name).collect();
        let mut selector = Self { inputs, pin, pools, reordered: None, families, shared };
        let rules = &inputs.spec.failover;
        if rules.prevent_cross_region || rules.without_headroom == WithoutHeadroom::Approve {
            let mut pools = selector.pools.clone();
            pools.sort_by_key(|pool| (selector.is_abroad(pool), selector.needs_approval(pool)));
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

    pub(super) fn footing(&self, name: &EndpointName) -> Footing {
        let given = self.given_footing(name);
        Footing { drained: given.drained || self.shared.contains(name), ..given }
    }

    /// Returns the footing of an endpoint, regardless of a share.
    pub(super) fn given_footing(&self, name: &EndpointName) -> Footing {
        self.inputs.footings.get(name).copied().unwrap_or_default()
    }

    pub(super) fn pool(&self, name: &PoolName) -> Option<&'a Pool> {
        self.pools.iter().find(|pool| pool.name == *name).copied()
    }

    /// Returns `true` if an answer may hold the endpoint.
    pub(super) fn usable(&self, endpoint: &Endpoint, automatic: &Automatic, lens: Lens) -> bool {
        let footing = self.footing(&endpoint.name);
        let admitted = automatic.admission.get(&endpoint.name) == Some(&Admission::In);
        match (lens, footing.forced) {
            (Lens::Judged, _) => admitted,
            (Lens::Ordered, _) if footing.drained => false,
            (Lens::Ordered, Some(forced)) => forced == Verdict::Up,
            (Lens::Ordered, None) => admitted,
        }
    }

    /// Returns the number of a pool's usable endpoints, regardless of their verdicts.
    pub(super) fn usable_of(&self, pool: &Pool, automatic: &Automatic, lens: Lens) -> usize {
        pool.endpoints.iter().filter(|endpoint| self.usable(endpoint, automatic, lens)).count()
    }

    /// Returns `true` if an order takes the endpoint out.
    pub(super) fn taken_out(&self, endpoint: &Endpoint) -> bool {
        let footing = self.footing(&endpoint.name);
        footing.drained || footing.forced == Some(Verdict::Down)
    }

    pub(super) fn counts(&self, pool: &Pool, automatic: &Automatic, lens: Lens) -> Counts {
        let mut counts = Counts::default();
        for endpoint in &pool.endpoints {
            let footing = self.footing(&endpoint.name);
            let known = if lens == Lens::Judged { footing.known() } else { footing.verdict() };
            match (self.usable(endpoint, automatic, lens), known) {
                (true, Verdict::Up) => counts.up += 1,
                (true, Verdict::Unknown) => {
                    counts.held += 1;
                    counts.last_up += u16::from(footing.judged == Verdict::Up);
                }
                (true, Verdict::Down) | (false, _) => counts.out += 1,
            }
        }
        counts
    }

    pub(super) fn standing(&self, pool: &Pool, automatic: &Automatic, lens: Lens) -> Standing {
        let Counts { up, held, .. } = self.counts(pool, automatic, lens);
        if up >= pool.min_up {
            Standing::Up
        } else if up + held >= pool.min_up {
            Standing::Unsure
        } else {
            Standing::Down
        }
    }

    /// Returns `true` if a pool has too few endpoints only because some are new.
    pub(super) fn awaits_verdicts(&self, pool: &Pool, automatic: &Automatic) -> bool {
        let count = |admission: Admission| {
            let is = |one: &&Endpoint| automatic.admission.get(&one.name) == Some(&admission);
            pool.endpoints.iter().filter(is).count()
        };
        let (admitted, min_up) = (count(Admission::In), usize::from(pool.min_up));
        self.inputs.version_8 && admitted < min_up && admitted + count(Admission::New) >= min_up
    }

    /// Returns `true` if a pool has too few endpoints left, both by the verdicts and with the
    /// orders.
    pub(super) fn is_dead(&self, pool: &Pool, automatic: &Automatic) -> bool {
        !self.awaits_verdicts(pool, automatic)
            && self.standing(pool, automatic, Lens::Judged) == Standing::Down
            && self.standing(pool, automatic, Lens::Ordered) == Standing::Down
    }

    /// Returns `true` if `prevent_cross_region` keeps the service from a pool.
    pub(super) fn is_abroad(&self, pool: &Pool) -> bool {
        self.inputs.spec.forbids_move(self.inputs.current.active.as_ref(), Some(&pool.name))
    }

    /// Returns the pools by rank, those abroad last.
    ///
    /// At home and abroad, those whose lack of headroom needs an approval come after the others.
    pub(super) fn candidates(&self) -> impl Iterator<Item = &'a Pool> {
        self.reordered.as_ref().unwrap_or(&self.pools).iter().copied()
    }

    /// Returns the first pool, by priority, to which a service can move.
    pub(super) fn first_up(&self, automatic: &Automatic) -> Option<&'a Pool> {
        self.candidates().find(|pool| self.standing(pool, automatic, Lens::Ordered) == Standing::Up)
    }

    /// Returns the pool that replaces a dead one: the first that is up, else the first whose last
    /// verdict was up.
    pub(super) fn refuge(&self, automatic: &Automatic) -> Option<&'a Pool> {
        let last_up = || self.candidates().find(|pool| self.was_up(pool, automatic));
        self.first_up(automatic).or_else(last_up)
    }

    /// Returns `true` if enough endpoints are up, or were at their last fresh verdict.
    pub(super) fn was_up(&self, pool: &Pool, automatic: &Automatic) -> bool {
        let counts = self.counts(pool, automatic, Lens::Ordered);
        counts.up + counts.last_up >= pool.min_up
    }
}
