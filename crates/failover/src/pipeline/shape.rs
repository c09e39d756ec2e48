//! Stage 6, shape: the endpoints of the serving pool, a plan's share, and the all-down policy.
//!
//! Under every policy but `failover`, all pools serve together unless one is pinned.

use alloc::vec::Vec;

use holdfast_types::spec::{AddressFamily, AllDown, Endpoint, EndpointIndex, Pool, Service};

use super::{Pipeline, RoutingMemory, pin_in_force};
use crate::capacity::FULL;
use crate::decision::{Basis, Selection, Served};
use crate::intent::{Intent, IntentEffect};
use crate::selection::{distribute_traffic_share, serve};

/// An endpoint with its pool.
pub(super) type Member<'a> = (&'a Pool, &'a Endpoint);

pub(super) fn members(pool: &Pool) -> impl Iterator<Item = Member<'_>> + Clone {
    pool.endpoints.iter().map(move |endpoint| (pool, endpoint))
}

/// Returns the strongest share, unless a pin or a stronger preference suspends it.
pub(super) fn active_traffic_share<'a>(
    spec: &'a Service,
    overrides: &[Intent],
) -> Option<(&'a Pool, u8)> {
    let strongest = overrides
        .iter()
        .filter(|it| matches!(it.effect, IntentEffect::Prefer | IntentEffect::Share(_)))
        .filter(|it| it.obstacle.is_none())
        .max_by_key(|it| (it.precedence(), it.effect != IntentEffect::Prefer))?;
    let IntentEffect::Share(percent) = strongest.effect else { return None };
    let pool = spec.pools.iter().find(|pool| strongest.selector.covers_pool(&pool.name))?;
    pin_in_force(spec, overrides).is_none().then_some((pool, percent))
}

fn new_selection(pool: Option<&Pool>, served: Vec<Served>, basis: Basis) -> Selection {
    let active = pool.map(|pool| pool.name.clone());
    Selection { active, served, refused: false, basis, family: None }
}

impl<'a> Pipeline<'a> {
    /// Returns the answer before address families and load are considered.
    pub(super) fn main_answer(&self, memory: &RoutingMemory<'a>) -> Selection {
        let only_pool = self.pin.or(memory.serving);
        let pools = only_pool.map_or(&self.inputs.spec.pools[..], core::slice::from_ref);
        let alive = pools.iter().flat_map(members).filter(|(_, it)| self.is_alive(it, memory));
        let mut served = self.least_avoided_endpoints(alive.collect());
        if served.is_empty() {
            served.extend(self.pin.into_iter().flat_map(members).map(serve));
        }
        let answer = if served.is_empty() {
            self.all_down_answer(memory.serving)
        } else {
            let basis = self.basis(&served, memory);
            new_selection(memory.serving, served, basis)
        };
        self.apply_traffic_share(answer, memory)
    }

    /// Returns the endpoints that are not avoided, or else those that are avoided least.
    ///
    /// Of avoided ones, those in the answer come first: an operator who drains the last endpoint
    /// does not want another drained one back. Only an address family that they lack gets others.
    pub(super) fn least_avoided_endpoints(&self, mut candidates: Vec<Member<'a>>) -> Vec<Served> {
        let avoidance = |(_, endpoint): &Member<'_>| self.avoided.get(&endpoint.name);
        let least = candidates.iter().map(avoidance).min().flatten();
        candidates.retain(|member| avoidance(member) == least);
        if least.is_some() && candidates.iter().any(|(_, it)| self.was_served(it)) {
            let is_answered = |family: &AddressFamily| {
                let mut served = candidates.iter().filter(|(_, it)| self.was_served(it));
                served.any(|(_, it)| self.has_family(&it.address, *family))
            };
            let missing: Vec<_> =
                AddressFamily::ALL.into_iter().filter(|it| !is_answered(it)).collect();
            candidates.retain(|(_, it)| {
                self.was_served(it)
                    || missing.iter().any(|family| self.has_family(&it.address, *family))
            });
        }
        candidates.into_iter().map(serve).collect()
    }

    pub(super) fn was_served(&self, endpoint: &Endpoint) -> bool {
        let names = self.inputs.previous.answer.served.iter().map(|it| it.endpoint.clone());
        self.previously_served.get_or_init(|| names.collect()).contains(&endpoint.name)
    }

    fn basis(&self, served: &[Served], memory: &RoutingMemory<'a>) -> Basis {
        let is_away = |home| !memory.is_serving(home) && !Self::awaits_verdicts(home, memory);
        let is_overridden =
            |it: &Served| self.forced.contains_key(&it.endpoint) || self.is_excluded(&it.endpoint);
        if self.pin.is_some()
            || memory.home.is_some_and(is_away)
            || served.iter().any(is_overridden)
        {
            Basis::Ordered
        } else if self.has_no_verdicts() {
            Basis::Unjudged
        } else {
            Basis::Healthy
        }
    }

    /// Gives a pool its share if it has `min_up` endpoints, and everything if the rest has none.
    fn apply_traffic_share(&self, rest: Selection, memory: &RoutingMemory<'a>) -> Selection {
        let Some((pool, percent)) = self.share else { return rest };
        let can_serve = |it: &Endpoint| self.is_alive(it, memory) && !self.health(&it.name).drained;
        let shared: Vec<Served> =
            members(pool).filter(|(_, it)| can_serve(it)).map(serve).collect();
        if shared.len() < usize::from(pool.min_up) {
            return rest;
        }
        let rest_is_usable = rest.basis != Basis::AllDown
            && rest.served.iter().all(|served| !self.is_excluded(&served.endpoint));
        if percent >= FULL || !rest_is_usable {
            return new_selection(memory.serving.and(Some(pool)), shared, Basis::Ordered);
        }
        let by_weight = self.inputs.spec.policy.spread().is_one();
        let mut served = distribute_traffic_share(rest.served, FULL - percent, by_weight);
        served.extend(distribute_traffic_share(shared, percent, by_weight));
        new_selection(memory.serving, served, Basis::Split)
    }

    /// Returns the answer of the all-down policy. Only `fail_closed` leaves it empty.
    pub(super) fn all_down_answer(&self, serving: Option<&'a Pool>) -> Selection {
        let spec = self.inputs.spec;
        let of_pool = |pool: Option<&'a Pool>| pool.into_iter().flat_map(members).collect();
        let last_good = || {
            let served = self.inputs.previous.last_good.iter().flat_map(|answer| &answer.served);
            let declared = EndpointIndex::new(spec);
            served.filter_map(|served| declared.get(&served.endpoint)).collect()
        };
        let mut candidates: Vec<Member<'a>> = match &spec.failover.all_down {
            AllDown::FailClosed => {
                let refused = spec.endpoints().next().is_some();
                return Selection { refused, ..new_selection(serving, Vec::new(), Basis::AllDown) };
            }
            AllDown::Fallback(name) => of_pool(self.pool(Some(name))),
            AllDown::LastKnownGood => last_good(),
            // Standbys refuse writes, while the last primary may come back.
            AllDown::FailOpen if spec.follows_primary() => last_good(),
            AllDown::FailOpen if self.inputs.limits.confines_fail_open => of_pool(serving),
            AllDown::FailOpen => Vec::new(),
        };
        if candidates.is_empty() {
            candidates = spec.endpoints().collect();
        }
        // As with healthy pools, forcing one down may move clients where a failure may not.
        if self.are_all_forced_down(&candidates) && !spec.follows_primary() {
            let confined = self.inputs.limits.confines_fail_open.then(|| of_pool(serving));
            let mut substitutes = confined.into_iter().chain([spec.endpoints().collect()]);
            let substitute = substitutes.find(|members| !self.are_all_forced_down(members));
            candidates = substitute.unwrap_or(candidates);
        }
        new_selection(serving, self.least_excluded_endpoints(candidates), Basis::AllDown)
    }

    pub(super) fn are_all_forced_down(&self, members: &[Member<'a>]) -> bool {
        members.iter().all(|(_, endpoint)| self.is_forced_down(&endpoint.name))
    }

    /// Returns the endpoints without an override, or else those that are only avoided, or else all.
    pub(super) fn least_excluded_endpoints(&self, mut candidates: Vec<Member<'a>>) -> Vec<Served> {
        let exclusion = |(_, endpoint): &Member<'_>| {
            (self.is_excluded(&endpoint.name), self.is_forced_down(&endpoint.name))
        };
        let least = candidates.iter().map(exclusion).min();
        candidates.retain(|member| Some(exclusion(member)) == least);
        candidates.into_iter().map(serve).collect()
    }
}
