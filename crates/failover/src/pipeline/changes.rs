//! The second round: the changes that health asks for, each of which must pass the gates.
//!
//! A stale verdict starts no change. It counts only once a fresh failure forces one.

use alloc::vec::Vec;

use holdfast_types::id::EndpointName;
use holdfast_types::spec::{AddressFamily, Endpoint, Pool};
use holdfast_types::time::Timestamp;

use super::gates::ChangeMotive;
use super::health::has_min_up_endpoints;
use super::{DraftDecision, Pipeline, RoutingMemory};
use crate::decision::{Basis, Selection};
use crate::quorum::Verdict;
use crate::selection::Admission;

impl<'a> Pipeline<'a> {
    /// Proposes each change in turn, the most urgent first.
    pub(super) fn propose_health_changes(&self, draft: &mut DraftDecision<'a>) {
        draft.blocked = None;
        draft.recheck = None;
        self.update_endpoints_outside_answer(draft);
        self.fail_over(draft);
        let is_outage = draft.answer.basis == Basis::AllDown;
        if self.any_endpoint_awaits_admission(&draft.memory) {
            for (pool, endpoint) in self.inputs.spec.endpoints() {
                self.admit_endpoint(draft, pool, endpoint, is_outage);
            }
        }
        self.restore_ipv4(draft);
        self.fail_back(draft, is_outage);
        self.fail_family_back(draft);
        self.rebalance(draft);
    }

    /// Keeps the memory of what is not served up to date, whatever the gates say.
    ///
    /// So a home pool that fails while it is drained stops being home, and the return to it is an
    /// ordinary failback.
    fn update_endpoints_outside_answer(&self, draft: &mut DraftDecision<'a>) {
        let next = self.without_down_endpoints_outside_answer(&draft.memory, &draft.answer);
        self.adopt_if_clients_unaffected(draft, next);
        if draft.answer.basis != Basis::AllDown && self.any_endpoint_awaits_admission(&draft.memory)
        {
            let mut next = draft.memory.clone();
            for (pool, endpoint) in self.inputs.spec.endpoints() {
                if !next.is_serving(pool) && self.awaits_admission(endpoint, &next) {
                    next.set_admission(&endpoint.name, Admission::In);
                }
            }
            self.adopt_if_clients_unaffected(draft, next);
        }
        let next = self.replace_down_home_pool(draft.memory.clone());
        self.adopt_if_clients_unaffected(draft, next);
    }

    pub(super) fn without_down_endpoints_outside_answer(
        &self,
        memory: &RoutingMemory<'a>,
        answer: &Selection,
    ) -> RoutingMemory<'a> {
        let awaits_removal = |(name, admission): (&EndpointName, &Admission)| {
            *admission != Admission::Out && self.health(name).judged == Verdict::Down
        };
        if !self.has_failures || !memory.admission.iter().any(awaits_removal) {
            return memory.clone();
        }
        let served = answer.served_endpoint_names();
        memory.with(Admission::Out, |name| {
            self.health(name).judged == Verdict::Down && !served.contains(name)
        })
    }

    /// Removes failed endpoints and leaves a failed pool, in one step.
    ///
    /// If that is held, the failed endpoints still leave as far as the pool and the limits allow.
    fn fail_over(&self, draft: &mut DraftDecision<'a>) {
        let next = self.without_failed_endpoints(&draft.memory, |next| {
            self.recover_or_replace_down_pool(next)
        });
        self.propose(draft, next, ChangeMotive::Failure);
        if draft.blocked.is_none() {
            return;
        }
        let staying = |next| RoutingMemory { stays_below_min_up: true, ..next };
        let mut next = self.without_failed_endpoints(&draft.memory, staying);
        let answer = self.answer(&mut next);
        if answer.basis == Basis::AllDown || draft.answer.changes_pool(&answer) {
            return;
        }
        self.propose(draft, next, ChangeMotive::Failure);
        let affordable = self.endpoints_within_removal_limit(&draft.answer);
        let next = draft.memory.with(Admission::Out, |name| affordable.contains(name));
        self.propose(draft, staying(next), ChangeMotive::Failure);
    }

    /// Removes fresh failures. Stale ones leave with them, if something better remains.
    fn without_failed_endpoints(
        &self,
        memory: &RoutingMemory<'a>,
        replace: impl Fn(RoutingMemory<'a>) -> RoutingMemory<'a>,
    ) -> RoutingMemory<'a> {
        let fresh = memory.with(Admission::Out, |it| self.has_failed(it) && !self.health(it).stale);
        if fresh == *memory {
            return replace(fresh);
        }
        let all = memory.with(Admission::Out, |name| self.has_failed(name));
        if all != fresh {
            let mut all = replace(all);
            all.serving = self.choose_pool(&all);
            let served = self.main_answer(&all).served;
            if !served.is_empty() && !served.iter().any(|it| self.has_failed(&it.endpoint)) {
                return all;
            }
        }
        replace(fresh)
    }

    /// Replaces a pool that is down: by endpoints that have recovered, or else by a standby.
    fn recover_or_replace_down_pool(&self, mut memory: RoutingMemory<'a>) -> RoutingMemory<'a> {
        memory.stays_below_min_up = false;
        let is_down = match memory.serving {
            Some(serving) => self.is_down(serving, &memory),
            None => !memory.admission.values().any(|admission| *admission == Admission::In),
        };
        // For an address family that has a standby, their return would be a failback.
        if is_down && memory.family_pool.is_none() {
            memory = memory.with(Admission::In, |name| {
                memory.admission.get(name) == Some(&Admission::Out)
                    && self.health(name).known() == Verdict::Up
            });
        }
        self.replace_down_home_pool(memory)
    }

    /// Replaces a home pool that is down: by the serving pool, or else by the first standby.
    ///
    /// If no pool is up, a serving pool without verdicts becomes home. Otherwise the old home could
    /// recover only by a failback, and an address family that needs it would wait for those gates.
    fn replace_down_home_pool(&self, mut memory: RoutingMemory<'a>) -> RoutingMemory<'a> {
        if memory.home.is_some_and(|home| self.is_down(home, &memory)) {
            let was_up = |pool: &&Pool| self.was_pool_up(pool, &memory);
            let may_be_up = |it: &Endpoint| {
                self.is_usable(it, &memory) && self.last_verdict(&it.name) != Verdict::Down
            };
            let serving = memory.serving.filter(|_| self.pin.is_none());
            memory.home = serving
                .filter(was_up)
                .or_else(|| self.first_up(&memory))
                .or_else(|| self.standbys().find(was_up))
                .or_else(|| serving.filter(|pool| has_min_up_endpoints(pool, may_be_up)))
                .or(memory.home);
        }
        self.fail_over_missing_family(&mut memory);
        memory
    }

    fn any_endpoint_awaits_admission(&self, memory: &RoutingMemory<'a>) -> bool {
        memory.admission.iter().any(|(name, admission)| {
            *admission != Admission::In && self.health(name).known() == Verdict::Up
        })
    }

    pub(super) fn awaits_admission(&self, endpoint: &Endpoint, memory: &RoutingMemory<'a>) -> bool {
        !memory.is_admitted(endpoint) && self.health(&endpoint.name).known() == Verdict::Up
    }

    /// Admits an endpoint that is new or has recovered.
    fn admit_endpoint(
        &self,
        draft: &mut DraftDecision<'a>,
        pool: &'a Pool,
        endpoint: &'a Endpoint,
        is_outage: bool,
    ) {
        if !self.awaits_admission(endpoint, &draft.memory) {
            return;
        }
        let ends_outage = is_outage
            || draft.answer.is_all_down_in(AddressFamily::Ipv4)
                && self.has_family(&endpoint.address, AddressFamily::Ipv4);
        let mut next = draft.memory.clone();
        next.set_admission(&endpoint.name, Admission::In);
        self.release_ipv4_standby(&draft.answer, &mut next);
        if ends_outage {
            next = self.replace_down_home_pool(next);
        }
        let motive = match draft.memory.endpoint_admission(endpoint) {
            Admission::New => ChangeMotive::FirstVerdict,
            _ if ends_outage => ChangeMotive::EndOfOutage,
            _ => ChangeMotive::Recovery { pool, endpoint },
        };
        self.propose(draft, next, motive);
    }

    /// Moves to a better pool that is up.
    fn fail_back(&self, draft: &mut DraftDecision<'a>, is_outage: bool) {
        let Some((home, serving)) = draft.memory.home.zip(draft.memory.serving) else { return };
        // A second primary is no reason to leave the one that has the latest writes.
        if self.pin.is_some() || self.inputs.spec.follows_primary() && !is_outage {
            return;
        }
        let is_better = |it: &&Pool| {
            self.is_better_failback_target(it, serving) && self.is_pool_up(it, &draft.memory)
        };
        let Some(pool) = self.standbys().find(is_better) else { return };
        let mut next = draft.memory.clone();
        next.serving = Some(pool);
        if self.failback_rank(pool) < self.failback_rank(home) {
            next.home = Some(pool);
        }
        let motive = match is_outage {
            true => ChangeMotive::EndOfOutage,
            false => ChangeMotive::Failback { pool, up_since: self.pool_up_since(pool, &next) },
        };
        self.propose(draft, next, motive);
    }

    /// Returns the time since which a pool has had `min_up` usable endpoints up.
    fn pool_up_since(&self, pool: &Pool, memory: &RoutingMemory<'a>) -> Option<Timestamp> {
        let usable = pool.endpoints.iter().filter(|endpoint| self.is_usable(endpoint, memory));
        let mut times: Vec<_> = usable.filter_map(|it| self.health(&it.name).up_since).collect();
        times.sort_unstable();
        times.get(usize::from(pool.min_up).saturating_sub(1)).copied()
    }
}
