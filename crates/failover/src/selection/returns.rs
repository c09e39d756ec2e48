//! Returns: readmits endpoints that are up again, and then moves back to the better pool.
//!
//! A return to another pool is not urgent while something else is up. It waits for the hold-down
//! and the cooldown, and leaves room in the budget for the departure that may follow. A maintenance
//! window can hold it back too. It is urgent when nothing else is up (a rescue). An endpoint returns
//! to its own pool as soon as it is up, unless it flaps.
//!
//! While an order decides which pool serves, no return to a pool happens. Clients could not see it,
//! so it would pass no gate, and it would become visible the moment the order ends.

use alloc::vec::Vec;

use holdfast_types::spec::AddressFamily::Ipv4;
use holdfast_types::spec::{Endpoint, Failback, Policy, Pool};
use holdfast_types::time::Timestamp;

use super::selector::{Lens, Selector};
use super::{Admission, DecisionContext, Held, Reach};
use crate::decision::{Basis, BlockReason, Cause, Standing};
use crate::quorum::Verdict;

impl Selector<'_> {
    /// Readmits endpoints that are up, and moves back to a better pool.
    pub(super) fn take_back(&self, course: &mut DecisionContext) {
        if self.inputs.version_9 && course.selection.basis == Basis::AllDown {
            self.end_outage(course);
        }
        let rescue = course.selection.basis == Basis::AllDown;
        for (pool, endpoint) in self.inputs.spec.endpoints() {
            if self.footing(&endpoint.name).known() == Verdict::Up {
                let rescues_ipv4 =
                    course.selection.is_all_down_in(Ipv4) && self.has(&endpoint.address, Ipv4);
                self.readmit(course, pool, endpoint, rescue || rescues_ipv4);
            }
        }
        // A second primary is no reason to leave the one that has the latest writes.
        if rescue || !self.inputs.spec.follows_primary() {
            self.fail_back(course, rescue);
        }
        self.fail_family_back(course);
    }

    /// Readmits what is up outside the answer ahead of a departure, while the group's budget is full.
    ///
    /// Otherwise the departure would find no pool, and a rescue would make its move without a gate.
    pub(super) fn return_unseen(&self, course: &mut DecisionContext) {
        if !self.inputs.version_15 || self.inputs.brakes.group_full_until.is_none() {
            return;
        }
        for (_, endpoint) in self.inputs.spec.endpoints() {
            if self.footing(&endpoint.name).known() == Verdict::Up {
                let mut next = course.automatic.clone();
                next.admission.insert(endpoint.name.clone(), Admission::In);
                self.take_unseen(course, next);
            }
        }
    }

    /// Readmits all endpoints that are up together, if clients cannot see it.
    ///
    /// Alone, each of them would change the answer, so a brake could keep the outage in the state.
    fn end_outage(&self, course: &mut DecisionContext) {
        let mut next = course.automatic.clone();
        for (name, admission) in &mut next.admission {
            if self.footing(name).known() == Verdict::Up {
                *admission = Admission::In;
            }
        }
        self.leave_dead_pool(&mut next);
        self.take_unseen(course, next);
    }

    fn readmit(
        &self,
        course: &mut DecisionContext,
        pool: &Pool,
        endpoint: &Endpoint,
        rescue: bool,
    ) {
        let standing = course.automatic.admission.get(&endpoint.name).copied();
        if standing == Some(Admission::In) {
            return;
        }
        let mut next = course.automatic.clone();
        next.admission.insert(endpoint.name.clone(), Admission::In);
        self.release_standby(&course.selection, &mut next);
        if rescue {
            self.leave_dead_pool(&mut next);
        }
        let since = self.footing(&endpoint.name).up_since;
        if standing == Some(Admission::New) {
            self.attempt(course, next, Cause::Judged, |_| self.people_gate());
        } else if rescue {
            self.attempt(course, next, Cause::Recovered, |reach| self.departure_gate(reach, 0));
        } else {
            let short = self.is_short(pool, course);
            let is_failback = course.selection.family_pool().is_some();
            self.attempt(course, next, Cause::Recovered, |reach| match reach {
                Reach::Within => self.readmission_gate(&endpoint.name),
                Reach::Away => self.departure_gate(reach, 0),
                Reach::Between if is_failback => self.failback_gate(pool, since),
                Reach::Between if short => {
                    self.window_gate(pool).or_else(|| self.departure_gate(reach, 1))
                }
                Reach::Between => self.window_gate(pool).or_else(|| self.return_gate(since)),
            });
        }
    }

    /// Returns `true` if most endpoints that serve together with this one are out.
    ///
    /// These are its pool's endpoints, or those of all pools if all serve.
    fn is_short(&self, pool: &Pool, course: &DecisionContext) -> bool {
        let alone = self.inputs.spec.policy == Policy::Failover;
        let beside = self.pools.iter().filter(|other| !alone || other.name == pool.name);
        let (left, out) = beside.fold((0, 0), |(left, out), pool| {
            let counts = self.counts(pool, &course.automatic, Lens::Judged);
            (left + counts.up + counts.held, out + counts.out)
        });
        left < out
    }

    fn fail_back(&self, course: &mut DecisionContext, rescue: bool) {
        let of = |name: &Option<_>| name.as_ref().and_then(|name| self.pool(name));
        let Some(active) = of(&course.automatic.active) else { return };
        let detour = of(&course.automatic.detour);
        let awaits = self.awaits_verdicts(active, &course.automatic);
        if self.pin.is_some() || detour.is_some() && !awaits {
            return;
        }
        let present = detour.unwrap_or(active);
        let is_up =
            |pool: &Pool| self.standing(pool, &course.automatic, Lens::Ordered) == Standing::Up;
        let better = self.candidates().find(|pool| {
            self.is_better(pool, present) && is_up(pool) && !self.is_skipped(pool, present)
        });
        let Some(better) = better else { return };
        let mut next = course.automatic.clone();
        if self.is_better(better, active) {
            (next.active, next.detour) = (Some(better.name.clone()), None);
        } else {
            next.detour = Some(better.name.clone());
        }
        let since = self.pool_up_since(better, course);
        self.attempt(course, next, Cause::Recovered, |reach| {
            if rescue || reach == Reach::Away {
                self.departure_gate(reach, 0)
            } else {
                self.failback_gate(better, since)
            }
        });
    }

    /// Moves an address family that has failed over to a better standby pool.
    fn fail_family_back(&self, course: &mut DecisionContext) {
        if let Some(answer) = &course.selection.family
            && let Some(present) = answer.pool.as_ref().and_then(|name| self.pool(name))
            && let Some(better) = self.best_for(answer.family, &course.automatic)
            && self.is_better(better, present)
            && !self.is_skipped(better, present)
            && let since @ Some(_) = self.family_up_since(better, answer.family, &course.automatic)
        {
            let mut next = course.automatic.clone();
            next.family_pool = Some(better.name.clone());
            self.attempt(course, next, Cause::Recovered, |_| self.failback_gate(better, since));
        }
    }

    /// Checks the brakes for a return to a better pool that has been up since then.
    fn failback_gate(&self, pool: &Pool, since: Option<Timestamp>) -> Option<Held> {
        let is_manual = self.inputs.spec.failover.failback == Failback::Manual;
        let held = self.people_gate().or(is_manual.then_some((BlockReason::ManualFailback, None)));
        held.or_else(|| self.window_gate(pool)).or_else(|| self.return_gate(since))
    }

    /// Returns the time since which a pool has had enough endpoints up.
    fn pool_up_since(&self, pool: &Pool, course: &DecisionContext) -> Option<Timestamp> {
        let usable = |e: &&Endpoint| self.usable(e, &course.automatic, Lens::Ordered);
        let footings = pool.endpoints.iter().filter(usable).map(|e| self.footing(&e.name));
        let mut since: Vec<Timestamp> = footings.filter_map(|footing| footing.up_since).collect();
        since.sort_unstable();
        since.get(usize::from(pool.min_up).saturating_sub(1)).copied()
    }
}
