//! Load: lowers the weights of degraded endpoints, and spills traffic that a pool cannot carry.
//!
//! Both follow the automatic state, like admissions. So a pause, observe mode and the warm-up hold
//! them, and they use no budget of moves. Neither removes an endpoint from the answer.

use alloc::vec::Vec;

use holdfast_types::id::{EndpointName, PoolName};
use holdfast_types::spec::{AddressFamily, Endpoint, Pool, WithoutHeadroom};

use super::selector::{HealthView, Selector};
use super::shares::distribute_traffic_share;
use super::{Automatic, BlockWithExpiry, DraftDecision, MoveScope, serve};
use crate::capacity::{self, FULL};
use crate::decision::{Basis, BlockReason, Cause, EndpointHealth, Selection, Served, Standing};

impl Automatic {
    fn weight_percent(&self, name: &EndpointName) -> u8 {
        self.lowered.get(name).copied().unwrap_or(FULL)
    }
}

impl Selector<'_> {
    /// Drops the weights and spills that a declaration has ended, whatever the brakes say.
    pub(super) fn drop_obsolete_load_limits(&self, automatic: &mut Automatic) {
        let spec = self.inputs.spec;
        automatic
            .lowered
            .retain(|name, _| !spec.is_exclusive() && self.health(name).weight_percent.is_some());
        if spec.failover.without_headroom != WithoutHeadroom::Spill {
            automatic.spill_pools.clear();
        }
    }

    /// Names the load as the cause of a change that nothing else explains.
    pub(super) fn set_cause_to_load(&self, draft: &mut DraftDecision) {
        let before = self.inputs.automatic;
        let after = &draft.automatic;
        if (before.lowered != after.lowered || before.spill_pools != after.spill_pools)
            && !draft.changed_by_operator
            && !draft.selection.same_answer(self.inputs.current)
        {
            draft.cause.get_or_insert(Cause::Load);
        }
    }

    /// Updates the lowered weights, and the pools that may take a spill.
    pub(super) fn rebalance(&self, draft: &mut DraftDecision) {
        let lowered = |(name, health): (&EndpointName, &EndpointHealth)| {
            Some((name.clone(), health.weight_percent?))
        };
        let endpoints = self.inputs.footings.iter().filter(|_| !self.inputs.spec.is_exclusive());
        let lowered = endpoints.filter_map(lowered).collect();
        let spill_pools = self.spill_pools(&draft.automatic);
        if lowered == draft.automatic.lowered && spill_pools == draft.automatic.spill_pools {
            return;
        }
        let next = Automatic { lowered, spill_pools, ..draft.automatic.clone() };
        self.try_change(draft, next, None, |_| self.departure_gate(MoveScope::WithinPool, 0));
    }

    /// Returns the pools that are up, or were when they were last chosen and last heard of.
    fn spill_pools(&self, automatic: &Automatic) -> Vec<PoolName> {
        if self.inputs.spec.failover.without_headroom != WithoutHeadroom::Spill {
            return Vec::new();
        }
        let is_fit = |pool: &&&Pool| {
            self.pool_health(pool, automatic, HealthView::WithOverrides) == Standing::Up
                || (automatic.spill_pools.contains(&pool.name) && self.was_up(pool, automatic))
        };
        self.pools.iter().filter(is_fit).map(|pool| pool.name.clone()).collect()
    }

    /// Checks that a move leads to a pool with headroom, if the service asks for an approval.
    ///
    /// An overloaded pool is better than SERVFAIL, so nothing holds the end of that. An address
    /// family may always return to the serving pool.
    pub(super) fn capacity_gate(
        &self,
        from: &Selection,
        to: &Selection,
    ) -> Option<BlockWithExpiry> {
        let [_, next] = from.pool_move(to).filter(|[_, next]| *next != from.active.as_ref())?;
        let ipv4 = from.separate(AddressFamily::Ipv4).filter(|_| from.active == to.active);
        let is_refused = from.refused || ipv4.is_some_and(|answer| answer.endpoints.is_empty());
        let is_held = !is_refused && self.needs_approval(self.pool(next?)?);
        is_held.then_some((BlockReason::Capacity, None))
    }

    /// Returns `true` for a standby without headroom, which is no improvement on a pool that has it.
    pub(super) fn would_move_lose_headroom(&self, pool: &Pool, serving: &Pool) -> bool {
        let is_standby = self.pools.iter().any(|other| self.is_better(other, pool));
        is_standby && self.needs_approval(pool) && !self.needs_approval(serving)
    }

    /// Returns `true` if a pool lacks headroom, and the service asks for an approval then.
    pub(super) fn needs_approval(&self, pool: &Pool) -> bool {
        // Endpoints that are up count even if this step does not readmit them yet.
        let percent = |endpoint: &Endpoint| {
            let health = self.health(&endpoint.name);
            if health.can_serve() { health.weight_percent.unwrap_or(FULL) } else { 0 }
        };
        capacity::needs_approval(self.inputs.spec, pool, percent)
    }

    /// Applies the spill, or else the lowered weights, to a selection.
    pub(super) fn apply_load_limits(
        &self,
        mut selection: Selection,
        automatic: &Automatic,
    ) -> Selection {
        if selection.basis == Basis::AllDown {
            return selection;
        }
        match self.endpoints_with_spillover(&selection, automatic) {
            Some(served) => Selection { served, basis: Basis::Spill, ..selection },
            None => {
                lower_weights(&mut selection.served, automatic);
                selection
            }
        }
    }

    /// Returns the endpoints with their shares, if the serving pool is short and others can help.
    ///
    /// Only pools of a later rank help, so a spill never anticipates a failback.
    fn endpoints_with_spillover(
        &self,
        selection: &Selection,
        automatic: &Automatic,
    ) -> Option<Vec<Served>> {
        let guide = &self.inputs.guide;
        let is_directed = self.pin.is_some() || guide.preferred.is_some() || guide.share.is_some();
        if automatic.spill_pools.is_empty() || is_directed || selection.family.is_some() {
            return None;
        }
        let serving = self.pool(selection.active.as_ref()?)?;
        let later = self.pools.iter().skip_while(|pool| pool.name != serving.name).skip(1);
        let targets = later.filter(|pool| {
            automatic.spill_pools.contains(&pool.name)
                && !self.inputs.spec.forbids_move(Some(&serving.name), Some(&pool.name))
        });
        let targets =
            targets.map(|pool| (*pool, self.spillover_endpoints(pool, selection, automatic)));
        let targets = targets.filter(|(pool, members)| members.len() >= usize::from(pool.min_up));
        let mut rest = FULL;
        let mut served = Vec::new();
        for (pool, mut members) in [(serving, selection.served.clone())].into_iter().chain(targets)
        {
            let percent = |endpoint: &Endpoint| {
                let is_member = members.iter().any(|entry| entry.endpoint == endpoint.name);
                if is_member { automatic.weight_percent(&endpoint.name) } else { 0 }
            };
            let available =
                capacity::of_pool(pool, percent).and_then(|percent| u8::try_from(percent).ok());
            let share = available.unwrap_or(FULL).clamp(1, rest);
            for entry in &mut members {
                entry.weight = automatic.weight_percent(&entry.endpoint).into();
            }
            served.extend(distribute_traffic_share(members, share, true));
            rest -= share;
            if rest == 0 {
                break;
            }
        }
        (served.len() > selection.served.len()).then_some(served)
    }

    /// Returns the endpoints of a pool that may share the answers of a selection.
    ///
    /// One with an address family that the selection lacks would get all clients of that family.
    fn spillover_endpoints(
        &self,
        pool: &Pool,
        selection: &Selection,
        automatic: &Automatic,
    ) -> Vec<Served> {
        let is_answered =
            |family| selection.served.iter().any(|entry| self.has_family(&entry.address, family));
        let fits = |endpoint: &&Endpoint| {
            let mut families = AddressFamily::ALL.into_iter();
            self.is_usable(endpoint, automatic, HealthView::WithOverrides)
                && families.all(|family| {
                    !self.has_family(&endpoint.address, family) || is_answered(family)
                })
        };
        pool.endpoints.iter().filter(fits).map(|endpoint| serve((pool, endpoint))).collect()
    }
}

/// Lowers weights, never to zero. All are scaled up first, as far as SRV records allow.
fn lower_weights(served: &mut [Served], automatic: &Automatic) {
    if !served.iter().any(|entry| automatic.lowered.contains_key(&entry.endpoint)) {
        return;
    }
    let heaviest = served.iter().map(|entry| entry.weight).max().unwrap_or(0).max(1);
    let scale = (u32::from(u16::MAX) / heaviest).clamp(1, FULL.into());
    for entry in served.iter_mut().filter(|entry| entry.weight > 0) {
        let scaled =
            u64::from(entry.weight * scale) * u64::from(automatic.weight_percent(&entry.endpoint));
        entry.weight = u32::try_from(scaled / u64::from(FULL)).unwrap_or(u32::MAX).max(1);
    }
}
