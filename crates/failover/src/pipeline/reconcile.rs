//! The first round: fits the previous memory to the service as it is now declared.
//!
//! An edit passes no gate, but it must not leave a service worse off than necessary. A pool that
//! it empties hands over to one that is up. Only if there is none, new endpoints are served before
//! their first verdict.

use alloc::rc::Rc;

use holdfast_types::spec::{EndpointIndex, Policy, Pool};

use super::health::has_min_up_endpoints;
use super::{DraftDecision, Pipeline, PreviousDecision, RoutingMemory};
use crate::decision::{Basis, Served};
use crate::intent::IntentEffect;
use crate::quorum::Verdict;
use crate::selection::Admission;

impl<'a> Pipeline<'a> {
    /// Returns the answer that overrides and edits give, before any new verdict changes it.
    pub(super) fn follow_overrides_and_edits(&self) -> DraftDecision<'a> {
        let previous = self.inputs.previous.answer;
        let carried = self.carry_over_routing_memory();
        let updated = self.without_down_endpoints_outside_answer(&carried, previous);
        let has_new_failures = self.has_failures && updated != carried;
        let draft = self.fit(updated);
        if draft.is_overridden && has_new_failures && !self.inputs.is_edited {
            // The failure of a standby can change a last resort, and that has to pass the gates.
            let held = self.fit(carried);
            if !held.is_overridden {
                return held;
            }
        }
        draft
    }

    /// Applies the overrides and any edit to a memory.
    fn fit(&self, mut memory: RoutingMemory<'a>) -> DraftDecision<'a> {
        let previous = self.inputs.previous.answer;
        memory.stays_below_min_up =
            self.was_below_min_up() && !self.is_redirected_by_overrides(&memory);
        if self.inputs.spec.policy == Policy::Failover {
            memory.home = self.home_pool(&memory);
        }
        if self.inputs.is_edited {
            self.drop_obsolete_load_limits(&mut memory);
            self.replace_removed_endpoints(&mut memory);
        }
        self.release_ipv4_standby(previous, &mut memory);
        let mut answer = self.answer(&mut memory);
        let is_emptied = answer.basis == Basis::AllDown && previous.basis != Basis::AllDown;
        if is_emptied
            && memory.home.is_some()
            && let Some(standby) = self.first_up(&memory).filter(|it| !self.crosses_region(it))
        {
            memory.home = Some(standby);
            answer = self.answer(&mut memory);
        }
        let is_overridden = !answer.same_records(previous);
        DraftDecision { memory, answer, is_overridden, cause: None, blocked: None, recheck: None }
    }

    /// Returns the previous memory for the declared endpoints, without a home pool.
    fn carry_over_routing_memory(&self) -> RoutingMemory<'a> {
        let PreviousDecision { memory: stored, answer, .. } = self.inputs.previous;
        let is_replaced = self.has_edit_replaced_down_service();
        let admissions = self.inputs.spec.endpoints().map(|(_, endpoint)| {
            let admission = match stored.admission.get(&endpoint.name) {
                _ if is_replaced => Admission::In,
                Some(known) => *known,
                None if self.is_new_service() => Admission::In,
                None => Admission::New,
            };
            (endpoint.name.clone(), admission)
        });
        RoutingMemory {
            home: None,
            serving: self.pool(answer.active.as_ref()),
            stays_below_min_up: false,
            family_pool: self.pool(stored.family_pool.as_ref()),
            admission: Rc::new(admissions.collect()),
            lowered: stored.lowered.clone(),
            spill_pools: stored.spill_pools.clone(),
            spill_capacities: (*stored.spill_capacities).clone(),
        }
    }

    /// Returns `true` if the answer was below `min_up` already.
    fn was_below_min_up(&self) -> bool {
        let PreviousDecision { answer, memory, .. } = self.inputs.previous;
        let Some(pool) = self.pool(answer.active.as_ref()) else { return false };
        // An address family that has nothing else keeps its removed endpoints in the answer.
        let counts = |it: &&Served| {
            it.pool == pool.name && memory.admission.get(&it.endpoint) != Some(&Admission::Out)
        };
        answer.served.iter().filter(counts).count() < usize::from(pool.min_up)
    }

    /// Returns `true` if the overrides now choose another pool, or free the only standbys.
    ///
    /// Any other change leaves a failover that a gate holds as it is.
    fn is_redirected_by_overrides(&self, memory: &RoutingMemory<'a>) -> bool {
        let before = self.inputs.previous.overrides;
        let has_new_target = self.records(IntentEffect::Prefer).any(|it| !before.contains(it));
        let mut standbys =
            self.pools.iter().filter(|pool| self.is_pool_up(pool, memory)).peekable();
        let has_first_standby =
            standbys.peek().is_some() && standbys.all(|pool| self.has_drain_ended(pool));
        has_new_target || has_first_standby || self.has_pool_override_ended(memory)
    }

    /// Returns `true` if endpoints are served unchecked, so that a new service resolves at once.
    fn is_new_service(&self) -> bool {
        let PreviousDecision { answer, last_good, .. } = self.inputs.previous;
        let awaits_first_verdict = answer.basis == Basis::Unjudged && last_good.is_none();
        let has_no_answer = answer.served.is_empty() && !answer.refused;
        awaits_first_verdict || has_no_answer
    }

    /// Returns `true` if an edit has replaced everything in a service that was down.
    fn has_edit_replaced_down_service(&self) -> bool {
        let is_open = |pool: &Pool| pool.endpoints.iter().any(|it| !self.is_excluded(&it.name));
        self.inputs.is_edited
            && self.inputs.previous.answer.basis == Basis::AllDown
            && self.has_no_verdicts()
            && self.preferred_pool().is_some_and(is_open)
    }

    pub(super) fn has_no_verdicts(&self) -> bool {
        self.inputs.health.values().all(|health| health.judged == Verdict::Unknown)
    }

    fn preferred_pool(&self) -> Option<&'a Pool> {
        self.pools.iter().copied().min_by_key(|pool| pool.endpoints.is_empty())
    }

    /// Returns the previous home pool, unless it is gone or a pin has led back to a better one.
    fn home_pool(&self, memory: &RoutingMemory<'a>) -> Option<&'a Pool> {
        if self.inputs.is_edited && (self.is_new_service() || self.has_edit_replaced_down_service())
        {
            return self.preferred_pool();
        }
        let previous = self.pool(self.inputs.previous.memory.active.as_ref());
        let previous = previous.filter(|pool| !pool.endpoints.is_empty());
        let pinned = self.pin.filter(|pool| self.is_pool_up(pool, memory));
        let is_viable =
            |it: &&Pool| Self::awaits_verdicts(it, memory) || self.is_pool_up(it, memory);
        previous
            .into_iter()
            .chain(pinned)
            .min_by_key(|pool| self.failback_rank(pool))
            .or_else(|| self.pools.iter().copied().find(is_viable))
            .or_else(|| self.preferred_pool())
    }

    /// Makes up for the endpoints that an edit took from the home pool, or from the whole service.
    fn replace_removed_endpoints(&self, memory: &mut RoutingMemory<'a>) {
        let has_enough = match memory.home {
            Some(home) => has_min_up_endpoints(home, |endpoint| memory.is_admitted(endpoint)),
            None => memory.admission.values().any(|admission| *admission == Admission::In),
        };
        if has_enough || !self.has_edited_endpoints(memory) {
            return;
        }
        if let Some(home) = memory.home
            && let Some(standby) = self.standby_for_emptied_pool(home, memory)
        {
            let is_temporary = Self::awaits_verdicts(home, memory)
                && self.failback_rank(home) < self.failback_rank(standby);
            if !is_temporary {
                memory.home = Some(standby);
            }
        } else if self.inputs.previous.answer.basis != Basis::AllDown {
            for (pool, endpoint) in self.inputs.spec.endpoints() {
                let is_needed = memory.home.is_none() || memory.is_home_pool(pool);
                if is_needed && memory.endpoint_admission(endpoint) == Admission::New {
                    memory.set_admission(&endpoint.name, Admission::In);
                }
            }
        }
    }

    /// Returns `true` if an edit took a served endpoint away, or left the home pool to new ones.
    ///
    /// Any other shortage comes from failures, and an edit must not release their held failover.
    fn has_edited_endpoints(&self, memory: &RoutingMemory<'a>) -> bool {
        let declared = EndpointIndex::new(self.inputs.spec);
        let is_gone = |served: &Served| {
            declared.get(&served.endpoint).is_none_or(|(pool, endpoint)| {
                pool.name != served.pool || memory.endpoint_admission(endpoint) == Admission::New
            })
        };
        self.inputs.previous.answer.served.iter().any(is_gone)
            || memory.home.is_none_or(|home| Self::awaits_verdicts(home, memory))
    }

    /// Returns the pool that takes over from an emptied home pool.
    fn standby_for_emptied_pool(
        &self,
        home: &Pool,
        memory: &RoutingMemory<'a>,
    ) -> Option<&'a Pool> {
        if !Self::awaits_verdicts(home, memory) {
            return self.first_up(memory);
        }
        // A gate that holds moves would also hold the way back to the new endpoints.
        let is_held = self.inputs.limits.hold.is_some() || self.is_automation_off();
        let was_down = self.inputs.previous.answer.basis == Basis::AllDown;
        let is_allowed = |pool: &&Pool| was_down || !is_held && !self.crosses_region(pool);
        let still_serves =
            |pool: &&Pool| has_min_up_endpoints(pool, |it| self.is_usable(it, memory));
        memory.serving.filter(still_serves).or_else(|| self.first_up(memory).filter(is_allowed))
    }
}
