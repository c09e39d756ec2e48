//! Stages 2 to 4, restrict, classify and rank: which pool serves under the `failover` policy.

use alloc::vec::Vec;

use holdfast_types::spec::{Endpoint, Pool, Service};

use super::health::{has_min_up_endpoints, strongest_avoiding_intent};
use super::{Pipeline, RoutingMemory};
use crate::intent::{Intent, IntentEffect, Precedence};
use crate::quorum::Verdict;

/// How well a pool can serve, from the best to the worst. Without a class it cannot serve.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum PoolHealthClass {
    /// It has `min_up` usable endpoints. Unless it is home or serving, fresh verdicts say so.
    Up,
    /// It was up when the observers were last heard.
    Stale,
    /// It has usable endpoints, but fewer than `min_up`. It keeps traffic, but gets no new traffic.
    BelowMinUp,
    /// The service is new, and nothing in it has a verdict yet.
    Unchecked,
    /// Everything that is alive in it is avoided, at least this strongly.
    Avoided(Precedence),
}

/// The order of pools within a class. Fields are compared in turn, and `false` comes first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Rank {
    /// Traffic does not move from one drained pool to another.
    moves_to_avoided: bool,
    override_rank: OverrideRank,
    is_not_home: bool,
    is_not_incumbent: bool,
    standby_rank: StandbyRank,
}

/// The order that operators have asked for, for as long as their overrides last.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct OverrideRank {
    is_not_failover_target: bool,
    is_not_evacuation_destination: bool,
}

/// The order in which pools take over.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct StandbyRank {
    crosses_region: bool,
    lacks_headroom: bool,
    failback_rank: FailbackRank,
}

/// The order that a failback restores.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct FailbackRank {
    is_not_preferred_by_plan: bool,
    priority: u16,
}

/// Returns the latest pin on a pool that has endpoints, and that pool.
pub fn pin_in_force<'a, 'b>(
    spec: &'b Service,
    overrides: &'a [Intent],
) -> Option<(&'a Intent, &'b Pool)> {
    overrides.iter().rev().filter(|record| record.has_active_effect(IntentEffect::Pin)).find_map(
        |pin| {
            let pool = spec.pools.iter().find(|pool| pin.selector.covers_pool(&pool.name))?;
            (!pool.endpoints.is_empty()).then_some((pin, pool))
        },
    )
}

impl<'a> Pipeline<'a> {
    /// Returns the pinned pool, or else the first of the best class, or else the home pool.
    pub(super) fn choose_pool(&self, memory: &RoutingMemory<'a>) -> Option<&'a Pool> {
        let home = memory.home?;
        if self.pin.is_some() {
            return self.pin;
        }
        let is_short =
            |pool: &Pool| self.classify_pool(pool, memory) == Some(PoolHealthClass::BelowMinUp);
        if memory.stays_below_min_up
            && memory.serving.is_some_and(is_short)
            && self.is_traffic_diverted(home, memory)
        {
            return memory.serving;
        }
        let best = self
            .pools
            .iter()
            .filter_map(|pool| Some((*pool, self.classify_pool(pool, memory)?)))
            .filter(|(pool, class)| self.is_candidate(pool, *class, memory))
            .min_by_key(|(pool, class)| (*class, self.rank(pool, *class, memory)));
        Some(best.map_or(home, |(pool, _)| pool))
    }

    /// Stage 2. An ordinary standby is a candidate only while traffic is diverted. After a
    /// failure it first has to become the home pool, which is a change that the gates can hold.
    fn is_candidate(
        &self,
        pool: &Pool,
        class: PoolHealthClass,
        memory: &RoutingMemory<'a>,
    ) -> bool {
        let mut in_use = memory.home.into_iter().chain(memory.serving);
        memory.is_home_pool(pool)
            || memory.is_serving(pool)
            || self.is_preferred(pool, Precedence::Failover)
            || self.is_preferred(pool, Precedence::Destination)
            || matches!(class, PoolHealthClass::Avoided(_))
            || in_use.any(|pool| self.is_traffic_diverted(pool, memory))
    }

    /// Returns `true` if overrides or new addresses leave a pool too few usable endpoints.
    fn is_traffic_diverted(&self, pool: &Pool, memory: &RoutingMemory<'a>) -> bool {
        let has_excluded = pool.endpoints.iter().any(|endpoint| self.is_excluded(&endpoint.name));
        (has_excluded || Self::awaits_verdicts(pool, memory))
            && !has_min_up_endpoints(pool, |endpoint| self.is_usable(endpoint, memory))
    }

    /// Stage 3.
    fn classify_pool(&self, pool: &Pool, memory: &RoutingMemory<'a>) -> Option<PoolHealthClass> {
        let is_usable = |endpoint: &Endpoint| self.is_usable(endpoint, memory);
        let is_in_use = memory.is_home_pool(pool) || memory.is_serving(pool);
        if is_in_use && has_min_up_endpoints(pool, is_usable) || self.is_pool_up(pool, memory) {
            return Some(PoolHealthClass::Up);
        }
        if self.was_pool_up(pool, memory) {
            return Some(PoolHealthClass::Stale);
        }
        if is_in_use && pool.endpoints.iter().any(is_usable) {
            return Some(PoolHealthClass::BelowMinUp);
        }
        if self.has_no_verdicts() && has_min_up_endpoints(pool, is_usable) {
            return Some(PoolHealthClass::Unchecked);
        }
        // The standby of an address family keeps its failed endpoints while their removal is held.
        let serves_family = memory.family_pool.is_some_and(|it| it.name == pool.name);
        if serves_family && has_min_up_endpoints(pool, is_usable) {
            return None;
        }
        pool.endpoints
            .iter()
            .filter(|endpoint| self.is_alive(endpoint, memory))
            .filter(|endpoint| is_in_use || self.last_verdict(&endpoint.name) == Verdict::Up)
            .filter_map(|endpoint| self.avoided.get(&endpoint.name).copied())
            .min()
            .map(PoolHealthClass::Avoided)
    }

    /// Stage 4.
    fn rank(&self, pool: &Pool, class: PoolHealthClass, memory: &RoutingMemory<'a>) -> Rank {
        Rank {
            moves_to_avoided: matches!(class, PoolHealthClass::Avoided(_))
                && !memory.is_serving(pool),
            override_rank: self.override_rank(pool),
            is_not_home: !memory.is_home_pool(pool),
            is_not_incumbent: !self.is_incumbent_pool(pool, memory),
            standby_rank: self.standby_rank(pool),
        }
    }

    /// Returns `true` for the serving pool, and for one whose drain has just ended.
    ///
    /// When the pin or preference that chose the serving pool ends, no pool has that claim.
    fn is_incumbent_pool(&self, pool: &Pool, memory: &RoutingMemory<'a>) -> bool {
        !self.has_pool_override_ended(memory)
            && (memory.is_serving(pool) || self.has_drain_ended(pool))
    }

    /// Returns `true` if the pin or preference that chose the serving pool has just ended.
    pub(super) fn has_pool_override_ended(&self, memory: &RoutingMemory<'a>) -> bool {
        let chooses_serving = |record: &Intent| {
            matches!(record.effect, IntentEffect::Pin | IntentEffect::Prefer)
                && memory.serving.is_some_and(|it| record.selector.covers_pool(&it.name))
        };
        self.inputs.previous.overrides.iter().any(chooses_serving)
            && !self.inputs.overrides.iter().any(chooses_serving)
    }

    /// Returns `true` if drains kept a pool below `min_up` until this decision.
    pub(super) fn has_drain_ended(&self, pool: &Pool) -> bool {
        let is_drained = |records: &[Intent]| {
            !has_min_up_endpoints(pool, |it| {
                strongest_avoiding_intent(records, &pool.name, &it.name).is_none()
            })
        };
        is_drained(self.inputs.previous.overrides) && !is_drained(self.inputs.overrides)
    }

    fn override_rank(&self, pool: &Pool) -> OverrideRank {
        OverrideRank {
            is_not_failover_target: !self.is_preferred(pool, Precedence::Failover),
            is_not_evacuation_destination: !self.is_preferred(pool, Precedence::Destination),
        }
    }

    fn standby_rank(&self, pool: &Pool) -> StandbyRank {
        StandbyRank {
            crosses_region: self.crosses_region(pool),
            lacks_headroom: self.lacks_headroom(pool),
            failback_rank: self.failback_rank(pool),
        }
    }

    pub(super) fn failback_rank(&self, pool: &Pool) -> FailbackRank {
        let is_not_preferred_by_plan = !self.is_preferred(pool, Precedence::Plan);
        FailbackRank { is_not_preferred_by_plan, priority: pool.priority }
    }

    pub(super) fn is_preferred(&self, pool: &Pool, by: Precedence) -> bool {
        self.records(IntentEffect::Prefer)
            .any(|record| record.precedence() == by && record.selector.covers_pool(&pool.name))
    }

    /// Returns `true` if a move to this pool is one that `prevent_cross_region` forbids.
    pub(super) fn crosses_region(&self, pool: &Pool) -> bool {
        self.inputs.spec.forbids_move(self.inputs.previous.answer.active.as_ref(), Some(&pool.name))
    }

    /// Returns the pools in the order in which they take over.
    pub(super) fn standbys(&self) -> impl Iterator<Item = &'a Pool> + use<'a> {
        let mut pools: Vec<&Pool> = self.pools.clone();
        pools.sort_by_key(|pool| self.standby_rank(pool));
        pools.into_iter()
    }

    /// Returns the first standby that is up.
    pub(super) fn first_up(&self, memory: &RoutingMemory<'a>) -> Option<&'a Pool> {
        self.standbys().find(|pool| self.is_pool_up(pool, memory))
    }

    /// Returns `true` if a failback from the serving pool to this one would be an improvement.
    ///
    /// A standby without headroom is none, if the serving pool has it.
    pub(super) fn is_better_failback_target(&self, pool: &Pool, serving: &Pool) -> bool {
        let rank = |pool| (self.override_rank(pool), self.failback_rank(pool));
        let is_standby =
            || self.pools.iter().any(|it| self.failback_rank(it) < self.failback_rank(pool));
        let loses_headroom = || self.lacks_headroom(pool) && !self.lacks_headroom(serving);
        rank(pool) < rank(serving) && !(is_standby() && loses_headroom())
    }
}
