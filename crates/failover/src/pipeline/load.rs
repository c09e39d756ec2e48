//! Stage 6 for load: lowers the weights of degraded endpoints, and spills what a pool cannot carry.
//!
//! Neither removes an endpoint from the answer or uses a budget.

use alloc::collections::BTreeSet;
use alloc::vec::Vec;

use holdfast_types::id::EndpointName;
use holdfast_types::spec::{AddressFamily, Endpoint, Pool, WithoutHeadroom};

use super::gates::ChangeMotive;
use super::shape::members;
use super::{DraftDecision, Pipeline, RoutingMemory};
use crate::capacity::{self, FULL};
use crate::decision::{Basis, Selection, Served};
use crate::intent::Precedence;
use crate::selection::{distribute_traffic_share, serve};

impl RoutingMemory<'_> {
    fn weight_percent(&self, endpoint: &EndpointName) -> u8 {
        self.lowered.get(endpoint).copied().unwrap_or(FULL)
    }

    /// Returns what these endpoints of a pool can carry; `None` if that is far more than needed.
    fn spillover_capacity(&self, pool: &Pool, endpoints: &[Served]) -> Option<u8> {
        let whole = self.spill_capacities.get(&pool.name).copied().or(pool.capacity)?;
        let used: BTreeSet<&EndpointName> = endpoints.iter().map(|it| &it.endpoint).collect();
        let available = capacity::scale_capacity(pool, whole, |endpoint| {
            let is_used = used.contains(&endpoint.name);
            if is_used { self.weight_percent(&endpoint.name) } else { 0 }
        });
        u8::try_from(available).ok()
    }

    /// Lowers weights, never to zero. All are scaled up first, as far as SRV records allow.
    fn lower_weights(&self, served: &mut [Served]) {
        if !served.iter().any(|it| self.lowered.contains_key(&it.endpoint)) {
            return;
        }
        let heaviest = served.iter().map(|it| it.weight).max().unwrap_or(0).max(1);
        let scale = (u32::from(u16::MAX) / heaviest).clamp(1, FULL.into());
        for served in served.iter_mut().filter(|it| it.weight > 0) {
            let percent = u64::from(self.weight_percent(&served.endpoint));
            let lowered = u64::from(served.weight * scale) * percent / u64::from(FULL);
            served.weight = u32::try_from(lowered).unwrap_or(u32::MAX).max(1);
        }
    }
}

impl<'a> Pipeline<'a> {
    fn is_spillover_enabled(&self) -> bool {
        self.inputs.spec.failover.without_headroom.spills_to_later_pools()
    }

    fn weight_limit(&self, endpoint: &EndpointName) -> Option<u8> {
        self.health(endpoint).weight_percent.filter(|_| !self.inputs.spec.is_exclusive())
    }

    /// Drops the lowered weights and spills that an edit has ended.
    pub(super) fn drop_obsolete_load_limits(&self, memory: &mut RoutingMemory<'a>) {
        memory.lowered.retain(|name, _| self.weight_limit(name).is_some());
        memory.spill_pools.retain(|_| self.is_spillover_enabled());
        if self.inputs.spec.failover.without_headroom != WithoutHeadroom::SpillReported {
            memory.spill_capacities.clear();
        }
    }

    /// Proposes the present weights and capacities, and the pools that are fit to take a spill.
    pub(super) fn rebalance(&self, draft: &mut DraftDecision<'a>) {
        let memory = &draft.memory;
        let is_fit = |pool: &Pool| match memory.spill_pools.contains(&pool.name) {
            true => self.was_pool_up(pool, memory),
            false => self.is_pool_up(pool, memory),
        };
        let fit = self.pools.iter().filter(|pool| self.is_spillover_enabled() && is_fit(pool));
        let degraded = self.inputs.health.iter().filter(|(_, it)| it.weight_percent.is_some());
        let limits =
            degraded.filter_map(|(name, _)| self.weight_limit(name).map(|it| (name.clone(), it)));
        let mut next = memory.clone();
        next.spill_pools = fit.map(|pool| pool.name.clone()).collect();
        next.lowered = limits.collect();
        let reported = self.inputs.capacities.iter().filter(|_| self.is_spillover_enabled());
        next.spill_capacities = reported.map(|(pool, it)| (pool.clone(), it.percent)).collect();
        self.propose(draft, next, ChangeMotive::Load);
    }

    /// Returns `true` if a pool cannot carry the traffic, and the service then wants an approval.
    pub(super) fn lacks_headroom(&self, pool: &Pool) -> bool {
        capacity::lacks_headroom(self.inputs.spec, pool, self.inputs.capacities, |endpoint| {
            let health = self.health(&endpoint.name);
            if health.can_serve() { health.weight_percent.unwrap_or(FULL) } else { 0 }
        })
    }

    /// Applies the spill, or else the lowered weights.
    pub(super) fn with_load(&self, mut answer: Selection, memory: &RoutingMemory<'a>) -> Selection {
        if answer.basis == Basis::AllDown {
            return answer;
        }
        if let Some(served) = self.endpoints_with_spillover(&answer, memory) {
            return Selection { served, basis: Basis::Spill, ..answer };
        }
        memory.lower_weights(&mut answer.served);
        answer
    }

    /// Fills the serving pool and then later ones, so that a spill never anticipates a failback.
    fn endpoints_with_spillover(
        &self,
        answer: &Selection,
        memory: &RoutingMemory<'a>,
    ) -> Option<Vec<Served>> {
        let serving = memory.serving.filter(|_| !memory.spill_pools.is_empty())?;
        let is_planned = self.pools.iter().any(|pool| self.is_preferred(pool, Precedence::Plan));
        if is_planned || self.pin.is_some() || self.share.is_some() || answer.family.is_some() {
            return None;
        }
        let later_pools = self
            .pools
            .iter()
            .skip_while(|pool| pool.name != serving.name)
            .skip(1)
            .filter(|pool| memory.spill_pools.contains(&pool.name))
            .filter(|pool| !self.inputs.spec.forbids_move(Some(&serving.name), Some(&pool.name)))
            .map(|pool| (*pool, self.spillover_endpoints(pool, answer, memory)))
            .filter(|(pool, endpoints)| endpoints.len() >= usize::from(pool.min_up));
        let mut unassigned = FULL;
        let mut served = Vec::new();
        for (pool, mut endpoints) in
            [(serving, answer.served.clone())].into_iter().chain(later_pools)
        {
            let share =
                memory.spillover_capacity(pool, &endpoints).unwrap_or(FULL).clamp(1, unassigned);
            for served in &mut endpoints {
                served.weight = memory.weight_percent(&served.endpoint).into();
            }
            served.extend(distribute_traffic_share(endpoints, share, true));
            unassigned -= share;
            if unassigned == 0 {
                break;
            }
        }
        (served.len() > answer.served.len()).then_some(served)
    }

    /// Returns the endpoints of a pool that may take a spill.
    ///
    /// One with an address family that the answer lacks would get all clients of that family.
    fn spillover_endpoints(
        &self,
        pool: &Pool,
        answer: &Selection,
        memory: &RoutingMemory<'a>,
    ) -> Vec<Served> {
        let adds_family = |endpoint: &Endpoint| {
            let mut families = AddressFamily::ALL.into_iter();
            families.any(|it| self.has_family(&endpoint.address, it) && !self.answers(answer, it))
        };
        let usable = members(pool).filter(|(_, endpoint)| self.is_usable(endpoint, memory));
        usable.filter(|(_, endpoint)| !adds_family(endpoint)).map(serve).collect()
    }
}
