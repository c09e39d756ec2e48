//! Returns: readmits endpoints that are up again, and then moves back to the better pool.
//!
//! A return to another pool is not urgent while something else is up. It waits for the hold-down
//! and the cooldown, and leaves room in the budget for the departure that may follow. A maintenance
//! window can hold it back too. It is urgent when nothing else is up (a rescue). An endpoint returns
//! to its own pool as soon as it is up, unless it flaps.
//!
//! While an override decides which pool serves, no return to a pool happens. Clients could not see it,
//! so it would pass no gate, and it would become visible the moment the override ends.

use alloc::vec::Vec;

use holdfast_types::spec::AddressFamily::Ipv4;
use holdfast_types::spec::{Endpoint, Failback, Policy, Pool};
use holdfast_types::time::Timestamp;

use super::selector::{HealthView, Selector};
use super::{Admission, BlockWithExpiry, DraftDecision, MoveScope};
use crate::decision::{Basis, BlockReason, Cause, Standing};
use crate::quorum::Verdict;

impl Selector<'_> {
    /// Readmits endpoints that are up, and moves back to a better pool.
    pub(super) fn apply_recoveries(&self, draft: &mut DraftDecision) {
        if self.inputs.readmits_endpoints_together() && draft.selection.basis == Basis::AllDown {
            self.end_outage(draft);
        }
        let is_rescue = draft.selection.basis == Basis::AllDown;
        for (pool, endpoint) in self.inputs.spec.endpoints() {
            if self.health(&endpoint.name).known() == Verdict::Up {
                let rescues_ipv4 = draft.selection.is_all_down_in(Ipv4)
                    && self.has_family(&endpoint.address, Ipv4);
                self.readmit(draft, pool, endpoint, is_rescue || rescues_ipv4);
            }
        }
        // A second primary is no reason to leave the one that has the latest writes.
        if is_rescue || !self.inputs.spec.follows_primary() {
            self.fail_back(draft, is_rescue);
        }
        self.fail_family_back(draft);
    }

    /// Readmits what is up outside the answer ahead of a departure, while the group's budget is full.
    ///
    /// Otherwise the departure would find no pool, and a rescue would make its move without a gate.
    pub(super) fn readmit_healthy_standbys(&self, draft: &mut DraftDecision) {
        if !self.inputs.move_limit_applies_to_recoveries()
            || self.inputs.brakes.group_full_until.is_none()
        {
            return;
        }
        for (_, endpoint) in self.inputs.spec.endpoints() {
            if self.health(&endpoint.name).known() == Verdict::Up {
                let mut next = draft.automatic.clone();
                next.admission.insert(endpoint.name.clone(), Admission::In);
                self.adopt_if_answer_unchanged(draft, next);
            }
        }
    }

    /// Readmits all endpoints that are up together, if clients cannot see it.
    ///
    /// Alone, each of them would change the answer, so a brake could keep the outage in the state.
    fn end_outage(&self, draft: &mut DraftDecision) {
        let mut next = draft.automatic.clone();
        for (name, admission) in &mut next.admission {
            if self.health(name).known() == Verdict::Up {
                *admission = Admission::In;
            }
        }
        self.leave_dead_pool(&mut next);
        self.adopt_if_answer_unchanged(draft, next);
    }

    fn readmit(
        &self,
        draft: &mut DraftDecision,
        pool: &Pool,
        endpoint: &Endpoint,
        is_rescue: bool,
    ) {
        let admission = draft.automatic.admission.get(&endpoint.name).copied();
        if admission == Some(Admission::In) {
            return;
        }
        let mut next = draft.automatic.clone();
        next.admission.insert(endpoint.name.clone(), Admission::In);
        self.release_standby(&draft.selection, &mut next);
        if is_rescue {
            self.leave_dead_pool(&mut next);
        }
        let since = self.health(&endpoint.name).up_since;
        if admission == Some(Admission::New) {
            self.try_change(draft, next, Cause::Judged, |_| self.operator_gate());
        } else if is_rescue {
            self.try_change(draft, next, Cause::Recovered, |scope| self.departure_gate(scope, 0));
        } else {
            let is_mostly_removed = self.are_most_endpoints_removed(pool, draft);
            let is_failback = draft.selection.family_pool().is_some();
            self.try_change(draft, next, Cause::Recovered, |scope| match scope {
                MoveScope::WithinPool => self.readmission_gate(&endpoint.name),
                MoveScope::FromDeadPool => self.departure_gate(scope, 0),
                MoveScope::BetweenPools if is_failback => self.failback_gate(pool, since),
                MoveScope::BetweenPools if is_mostly_removed => {
                    self.maintenance_gate(pool).or_else(|| self.departure_gate(scope, 1))
                }
                MoveScope::BetweenPools => {
                    self.maintenance_gate(pool).or_else(|| self.return_gate(since))
                }
            });
        }
    }

    /// Returns `true` if most endpoints that serve together with this one are out.
    ///
    /// These are its pool's endpoints, or those of all pools if all serve.
    fn are_most_endpoints_removed(&self, pool: &Pool, draft: &DraftDecision) -> bool {
        let serves_alone = self.inputs.spec.policy == Policy::Failover;
        let mut remaining = 0;
        let mut out = 0;
        for peer in self.pools.iter().filter(|peer| !serves_alone || peer.name == pool.name) {
            let counts = self.counts(peer, &draft.automatic, HealthView::Verdicts);
            remaining += counts.up + counts.unknown;
            out += counts.out;
        }
        remaining < out
    }

    /// Moves to the best pool that is up, unless an override chooses the pool.
    fn fail_back(&self, draft: &mut DraftDecision, is_rescue: bool) {
        let find_pool = |name: &Option<_>| name.as_ref().and_then(|name| self.pool(name));
        let Some(active) = find_pool(&draft.automatic.active) else { return };
        let detour = find_pool(&draft.automatic.detour);
        let awaits_verdicts = self.awaits_verdicts(active, &draft.automatic);
        if self.pin.is_some() || (detour.is_some() && !awaits_verdicts) {
            return;
        }
        let present = detour.unwrap_or(active);
        let is_up = |pool: &Pool| {
            self.pool_health(pool, &draft.automatic, HealthView::WithOverrides) == Standing::Up
        };
        let better = self.candidates().find(|pool| {
            self.is_better(pool, present)
                && is_up(pool)
                && !self.would_move_lose_headroom(pool, present)
        });
        let Some(better) = better else { return };
        let mut next = draft.automatic.clone();
        if self.is_better(better, active) {
            next.active = Some(better.name.clone());
            next.detour = None;
        } else {
            next.detour = Some(better.name.clone());
        }
        let since = self.pool_up_since(better, draft);
        self.try_change(draft, next, Cause::Recovered, |scope| {
            if is_rescue || scope == MoveScope::FromDeadPool {
                self.departure_gate(scope, 0)
            } else {
                self.failback_gate(better, since)
            }
        });
    }

    /// Moves an address family that has failed over to a better standby pool.
    fn fail_family_back(&self, draft: &mut DraftDecision) {
        if let Some(answer) = &draft.selection.family
            && let Some(present) = answer.pool.as_ref().and_then(|name| self.pool(name))
            && let Some(better) = self.best_pool_for_family(answer.family, &draft.automatic)
            && self.is_better(better, present)
            && !self.would_move_lose_headroom(better, present)
            && let since @ Some(_) = self.family_up_since(better, answer.family, &draft.automatic)
        {
            let mut next = draft.automatic.clone();
            next.family_pool = Some(better.name.clone());
            self.try_change(draft, next, Cause::Recovered, |_| self.failback_gate(better, since));
        }
    }

    /// Checks the brakes for a return to a better pool that has been up since then.
    fn failback_gate(&self, pool: &Pool, since: Option<Timestamp>) -> Option<BlockWithExpiry> {
        let is_manual = self.inputs.spec.failover.failback == Failback::Manual;
        let held =
            self.operator_gate().or(is_manual.then_some((BlockReason::ManualFailback, None)));
        held.or_else(|| self.maintenance_gate(pool)).or_else(|| self.return_gate(since))
    }

    /// Returns the time since which a pool has had enough endpoints up.
    fn pool_up_since(&self, pool: &Pool, draft: &DraftDecision) -> Option<Timestamp> {
        let usable = |endpoint: &&Endpoint| {
            self.is_usable(endpoint, &draft.automatic, HealthView::WithOverrides)
        };
        let endpoints =
            pool.endpoints.iter().filter(usable).map(|endpoint| self.health(&endpoint.name));
        let mut since: Vec<Timestamp> = endpoints.filter_map(|health| health.up_since).collect();
        since.sort_unstable();
        since.get(usize::from(pool.min_up).saturating_sub(1)).copied()
    }
}
