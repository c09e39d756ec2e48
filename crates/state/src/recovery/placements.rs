//! Places services for runs, injects the faults of drills, and says what both mean for a decision.
//!
//! ```text
//! place, unplace, inject_fault, withdraw_fault ─▶ GuidanceChange ─▶ Guidance ─▶ Guide ─▶ selection
//! ```
//!
//! Each change makes its service due at once. So it may come after the decisions of its entry: the
//! next entry decides then, and no entry changes an answer twice.

use alloc::boxed::Box;
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use holdfast_failover::capacity::{self, FULL};
use holdfast_failover::decision::{
    Basis, BlockReason, EndpointHealth, Selection, Served, Standing, Step,
};
use holdfast_failover::overrides::Order;
use holdfast_failover::placement::{
    FailedPool, GuidanceChange, InjectedFault, PlaceRequest, ServicePlacement, Unplaceable,
};
use holdfast_failover::quorum::Verdict;
use holdfast_failover::selection::{Admission, SelectionConstraints};
use holdfast_types::id::{EndpointName, PoolName, ResourceName, ServiceId};
use holdfast_types::spec::{AddressFamily, Endpoint, Mode, Policy, Pool};
use holdfast_types::time::Timestamp;

use super::check_safety::{allows_placement, missing, overridden};
use crate::failover::sweeps::SweepScope;
use crate::log::event::Event;
use crate::pipeline::{ApplyContext, Touch};
use crate::recovery::safety::Shift;
use crate::{ServiceState, State};

impl State {
    /// Checks that a run may place a service. Errors: the reason for refusing it.
    pub(super) fn may_place(
        &self,
        id: &ServiceId,
        request: &PlaceRequest<'_>,
    ) -> Result<(), Unplaceable> {
        allows_placement(self.situation(id), id, request).map(drop)
    }

    /// Replaces the layout of a service. Errors: the reason for refusing it.
    pub(crate) fn place(
        &mut self,
        work: &mut ApplyContext<'_>,
        id: &ServiceId,
        request: &PlaceRequest<'_>,
    ) -> Result<(), Unplaceable> {
        let PlaceRequest { plan, run, layout, .. } = request;
        if self.placement_of(id).is_some_and(|it| it.run == *run && it.layout == *layout) {
            return Ok(());
        }
        for refusal in allows_placement(self.situation(id), id, request)? {
            work.emit_as_group(Some(id), overridden(refusal));
        }
        let (plan, layout) = ((*plan).clone(), layout.clone());
        let placed = self.guide(work, id, GuidanceChange::Placed { plan, run: *run, layout });
        work.emit_as_group(Some(id), placed);
        Ok(())
    }

    /// Ends the placement of a service, if it has one.
    ///
    /// With `back`, the pool from before the run takes charge at once, if it is up and no pause holds.
    pub(super) fn unplace(
        &mut self,
        work: &mut ApplyContext<'_>,
        id: &ServiceId,
        back: bool,
        reason: &str,
    ) {
        if let Some(ended) = self.end_placement(work, id, back, reason) {
            work.emit_as_group(Some(id), ended);
        }
    }

    /// Ends a placement, and returns the event to record; `None` if there is none.
    pub(crate) fn end_placement(
        &mut self,
        work: &mut ApplyContext<'_>,
        id: &ServiceId,
        back: bool,
        reason: &str,
    ) -> Option<Event> {
        let service = self.data.services.get(id)?;
        let placed = service.guidance.placement.as_ref()?;
        let is_up = |pool: &Pool| {
            let is_in =
                |one: &Endpoint| service.automatic.admission.get(&one.name) == Some(&Admission::In);
            suffice(pool, |one| is_in(one) && service.verdict_of(&one.name) == Verdict::Up)
        };
        let from = placed.from.as_ref().and_then(|name| service.pool_named(name));
        let from = from.filter(|pool| back && is_up(pool) && self.paused_until(id).is_none());
        let (plan, back) = (placed.plan.clone(), from.map(|pool| pool.name.clone()));
        Some(self.guide(work, id, GuidanceChange::Unplaced { plan, back, reason: reason.into() }))
    }

    /// Returns the placement of a service.
    pub(super) fn placement_of(&self, id: &ServiceId) -> Option<&ServicePlacement> {
        self.data.services.get(id)?.guidance.placement.as_deref()
    }

    /// Injects a fault, or renews its lease. Errors: the reason for refusing it.
    pub(super) fn inject_fault(
        &mut self,
        work: &mut ApplyContext<'_>,
        id: &ServiceId,
        fault: InjectedFault,
    ) -> Result<(), Unplaceable> {
        let service = self.data.services.get(id).ok_or_else(|| missing(id))?;
        let impossible = |problem: String| Err(Unplaceable::Impossible(problem));
        let present = service.guidance.fault.as_ref();
        if let Some(other) = present.filter(|present| present.drill != fault.drill) {
            return impossible(format!("drill {} has a fault in service {id}", other.drill));
        }
        if present.is_some_and(|present| present.endpoints == fault.endpoints) {
            self.change_service(id, |service, _| service.guidance.fault = Some(Box::new(fault)));
            self.published.mark(id);
            return Ok(());
        }
        if let Some(name) = fault.endpoints.iter().find(|it| !service.endpoints.contains_key(*it)) {
            return impossible(format!("service {id} has no endpoint {name}"));
        }
        if let Some(until) = self.paused_until(id) {
            return Err(Unplaceable::Paused(until));
        }
        if self.would_fault_move_traffic(id) && !self.has_spare(id, &fault.endpoints) {
            return impossible(format!("service {id} has no other pool that is up"));
        }
        self.ask_rules(id, Shift::Drain(&fault.endpoints), &[]).map_err(Unplaceable::Rule)?;
        let injected = self.guide(work, id, GuidanceChange::FaultInjected(fault));
        work.emit_as_group(Some(id), injected);
        Ok(())
    }

    /// Ends the fault of a drill in a service, if it has one.
    pub(super) fn withdraw_fault(
        &mut self,
        work: &mut ApplyContext<'_>,
        id: &ServiceId,
        drill: &ResourceName,
    ) {
        let fault = self.data.services.get(id).and_then(|service| service.guidance.fault.as_ref());
        if fault.is_some_and(|fault| fault.drill == *drill) {
            let (drill, reason) = (drill.clone(), "the drill withdrew it".into());
            let withdrawn = self.guide(work, id, GuidanceChange::FaultWithdrawn { drill, reason });
            work.emit_as_group(Some(id), withdrawn);
        }
    }

    /// Carries out a change, and returns its event.
    pub(crate) fn guide(
        &mut self,
        work: &mut ApplyContext<'_>,
        id: &ServiceId,
        change: GuidanceChange,
    ) -> Event {
        let at = self.data.at;
        self.change_service(id, |service, _| service.follow(&change, at));
        self.published.mark(id);
        work.touch(id, Touch::Ordered);
        Event::Guided(change)
    }

    /// Ends a fault whose lease is over, or that has to yield to a pause or to a real failure.
    pub(crate) fn end_yielding_fault(&mut self, work: &mut ApplyContext<'_>, id: &ServiceId) {
        let fault = self.data.services.get(id).and_then(|service| service.guidance.fault.as_ref());
        let Some(fault) = fault else { return };
        let reason = if fault.until <= self.data.at {
            "its lease ended"
        } else if self.paused_until(id).is_some() {
            "a pause began"
        } else if self.would_fault_move_traffic(id) && !self.has_spare(id, &fault.endpoints) {
            "no other pool is up"
        } else {
            return;
        };
        let (drill, at) = (fault.drill.clone(), self.data.at);
        let change = GuidanceChange::FaultWithdrawn { drill, reason: reason.into() };
        self.change_service(id, |service, _| service.follow(&change, at));
        work.emit_as_group(Some(id), Event::Guided(change));
    }

    /// Returns `true` if a real failure would move the answer by itself, so a fault does too.
    pub(crate) fn would_fault_move_traffic(&self, id: &ServiceId) -> bool {
        self.data.services.get(id).is_some_and(|it| it.moves_by_itself(self.leader_of_moves(id)))
    }

    /// Returns `true` if a pool is up without these endpoints, and nothing takes it out.
    fn has_spare(&self, id: &ServiceId, failed: &BTreeSet<EndpointName>) -> bool {
        let Some(service) = self.data.services.get(id) else { return false };
        let active = service.selection.active.as_ref();
        let is_open = |pool: &&Pool| !service.spec.forbids_move(active, Some(&pool.name));
        service.spec.pools.iter().filter(is_open).any(|pool| {
            suffice(pool, |one| {
                service.verdict_of(&one.name) == Verdict::Up
                    && !failed.contains(&one.name)
                    && !self.is_taken_out(service, (pool, one))
            })
        })
    }

    /// Returns `true` if a fault would move clients where a real failure waits for an approval,
    /// because all pools that could take them lack headroom.
    pub(super) fn fault_lacks_headroom(
        &self,
        id: &ServiceId,
        failed: &BTreeSet<EndpointName>,
    ) -> bool {
        let Some(service) = self.data.services.get(id) else { return false };
        let (spec, selection) = (&service.spec, &service.selection);
        let active = selection.active.as_ref();
        let is_left = |pool: &Pool, one: &Endpoint| {
            service.verdict_of(&one.name) == Verdict::Up
                && !failed.contains(&one.name)
                && !self.is_taken_out(service, (pool, one))
        };
        let is_held = |pool: &Pool| {
            let percent = |one: &Endpoint| {
                let lowered = service.automatic.lowered.get(&one.name).copied();
                if is_left(pool, one) { lowered.unwrap_or(FULL) } else { 0 }
            };
            active != Some(&pool.name)
                && capacity::lacks_headroom(spec, pool, &service.guidance.capacities, percent)
        };
        let are_all_held = |can_serve: &dyn Fn(&Pool) -> bool| {
            let open = spec.pools.iter().filter(|it| !spec.forbids_move(active, Some(&it.name)));
            let mut able = open.filter(|pool| can_serve(pool)).peekable();
            able.peek().is_some() && able.all(&is_held)
        };
        let holds_family = |family: AddressFamily| {
            let answers = |pool: &Pool| {
                let mut left = pool.endpoints.iter().filter(|one| is_left(pool, one));
                left.any(|one| service.hosts.has(&one.address, family))
            };
            let mut hit = selection.served.iter().filter(|one| failed.contains(&one.endpoint));
            hit.any(|one| service.hosts.has(&one.address, family)) && are_all_held(&answers)
        };
        let is_up = |pool: &Pool| suffice(pool, |one| is_left(pool, one));
        self.would_fault_move_traffic(id)
            && (are_all_held(&is_up) || AddressFamily::ALL.into_iter().any(holds_family))
    }

    /// Returns `true` if an order, a window or the placement takes an endpoint out.
    pub(crate) fn is_taken_out(
        &self,
        service: &ServiceState,
        (pool, endpoint): (&Pool, &Endpoint),
    ) -> bool {
        let takes_out = |order: &Order| match order {
            Order::Drain(scope) | Order::ForceDown(scope) => {
                scope.covers(&endpoint.name, Some(&pool.name))
            }
            Order::Pin(_) | Order::ForceUp(_) | Order::LowerTtl(_) => false,
        };
        service.guidance.drains(&pool.name)
            || service.guidance.window_drains.contains(&endpoint.name)
            || self.orders_of(&service.spec.id).any(|order| takes_out(&order.order))
    }

    /// Returns who moves a service between pools, as a brake; `None` if the verdicts do.
    pub(crate) fn leader_of_moves(&self, id: &ServiceId) -> Option<BlockReason> {
        let spec = &self.data.services.get(id)?.spec;
        let led_by_plan = spec.policy == Policy::Failover && self.has_trigger(id);
        match spec.failover.mode {
            _ if led_by_plan => Some(BlockReason::AwaitsPlan),
            Mode::Approve => Some(BlockReason::Approval),
            Mode::Manual => Some(BlockReason::ManualMode),
            Mode::Enforce | Mode::Observe => None,
        }
    }

    /// Returns the brake for moves between pools that a mode, a plan or a safety rule sets.
    pub(crate) fn hold_of(
        &self,
        id: &ServiceId,
        leader: Option<BlockReason>,
    ) -> Option<(BlockReason, Option<Timestamp>)> {
        // An approval comes last, so whoever gives it knows of the rule.
        let rule = match leader {
            None | Some(BlockReason::Approval) => self.ask_rules(id, Shift::Move, &[]).err(),
            Some(_) => None,
        };
        let rule = rule.map(|refusal| (BlockReason::SafetyRule, refusal.until));
        rule.or(leader.map(|reason| (reason, None)))
    }

    /// Returns the time at which a pause or the warm-up stops hiding failed pools from triggers.
    pub(crate) fn hidden_until(&self, id: &ServiceId) -> Option<Timestamp> {
        let warm_up = Some(self.data.warm_up_until).filter(|until| *until > self.data.at);
        warm_up.max(self.paused_until(id))
    }

    /// Returns the pools that should serve, and are dead by fresh verdicts or by a fault.
    ///
    /// There are none under a pause, a pin, observe mode or the warm-up.
    pub(super) fn failed_pools(&self, id: &ServiceId) -> Vec<FailedPool> {
        let Some(service) = self.data.services.get(id) else { return Vec::new() };
        let is_pinned = service.steps.iter().any(|step| matches!(step, Step::Pinned { .. }));
        let observes = service.spec.failover.mode == Mode::Observe;
        if is_pinned || observes || self.hidden_until(id).is_some() {
            return Vec::new();
        }
        let should_serve = |pool: &&Pool| {
            service.selection.active.as_ref().is_none_or(|active| *active == pool.name)
                && suffice(pool, |one| !self.is_taken_out(service, (pool, one)))
        };
        let failed = |pool: &Pool| {
            // The last decision knew which verdicts were fresh.
            let was_found_down = service.steps.iter().any(|step| {
                matches!(step, Step::Pool { pool: name, standing: Standing::Down, .. } if *name == pool.name)
            });
            let lives = |one: &Endpoint| {
                // During this sweep, that decision may have counted an observer that is silent now.
                let verdict = match self.is_sweeping(SweepScope::Voided) {
                    true => self.fresh_verdict(service, &one.name),
                    false => service.verdict_of(&one.name),
                };
                verdict != Verdict::Down
            };
            let lacks_ipv4 = service.selection.is_all_down_in(AddressFamily::Ipv4)
                && service.has_lost_ipv4(pool);
            let is_dead = lacks_ipv4 || !suffice(pool, lives);
            let injected =
                !is_dead && !suffice(pool, |one| lives(one) && !service.guidance.fails(&one.name));
            let region = pool.region.clone();
            (injected || lacks_ipv4 || is_dead && was_found_down).then(|| FailedPool {
                pool: pool.name.clone(),
                region,
                injected,
            })
        };
        service.spec.pools.iter().filter(should_serve).filter_map(failed).collect()
    }
}

/// Returns `true` if enough endpoints of a pool count.
fn suffice(pool: &Pool, counts: impl Fn(&Endpoint) -> bool) -> bool {
    pool.endpoints.iter().filter(|one| counts(one)).count() >= usize::from(pool.min_up)
}

impl ServiceState {
    pub(crate) fn verdict_of(&self, endpoint: &EndpointName) -> Verdict {
        self.endpoints.get(endpoint).map_or(Verdict::Unknown, |state| state.verdict)
    }

    fn moves_by_itself(&self, leader: Option<BlockReason>) -> bool {
        self.spec.failover.mode != Mode::Observe && leader.is_none()
    }

    pub(crate) fn pool_named(&self, name: &PoolName) -> Option<&Pool> {
        self.spec.pools.iter().find(|pool| pool.name == *name)
    }

    /// Carries out a change of the guidance, and makes the service due.
    pub(crate) fn follow(&mut self, change: &GuidanceChange, at: Timestamp) {
        let guidance = &mut self.guidance;
        match change {
            GuidanceChange::Placed { plan, run, layout } => {
                let earlier = guidance.placement.take().filter(|placed| placed.run == *run);
                let Selection { active, basis, .. } = &*self.selection;
                let has_all = active.is_some() && *active == layout.pool && *basis != Basis::Split;
                let goes_on = earlier.as_ref().filter(|placed| placed.layout.pool == layout.pool);
                let had_all = goes_on.map_or(has_all, |placed| placed.had_all);
                guidance.evacuated_home.take_if(|_| layout.pool.is_some());
                guidance.placement = Some(Box::new(ServicePlacement {
                    plan: plan.clone(),
                    run: *run,
                    layout: layout.clone(),
                    set_at: at,
                    from: earlier.map_or_else(|| self.automatic.active.clone(), |it| it.from),
                    reached: false,
                    had_all,
                }));
            }
            GuidanceChange::Unplaced { back, .. } => {
                guidance.placement = None;
                if back.is_some() {
                    (self.automatic.active, self.automatic.detour) = (back.clone(), None);
                }
            }
            GuidanceChange::FailedBack { pool, .. } => {
                guidance.evacuated_home = None;
                self.force_active_pool(pool);
            }
            GuidanceChange::FaultInjected(fault) => guidance.fault = Some(Box::new(fault.clone())),
            GuidanceChange::FaultWithdrawn { .. } => guidance.fault = None,
            GuidanceChange::MoveApproved { .. }
            | GuidanceChange::RuleOverridden { .. }
            | GuidanceChange::SwitchoverRequested { .. }
            | GuidanceChange::DrainWithheld { .. } => return,
        }
        self.recheck = Some(at);
    }

    /// Drains what the placement and the fault take out, unless an order pins it or forces it up.
    pub(crate) fn lay_guidance(
        &self,
        footings: &mut BTreeMap<EndpointName, EndpointHealth>,
        pin: Option<&PoolName>,
        leader: Option<BlockReason>,
    ) {
        if self.guidance.placement.is_none() && self.guidance.fault.is_none() {
            return;
        }
        let faults_move = self.moves_by_itself(leader);
        for (pool, endpoint) in self.spec.endpoints().filter(|(pool, _)| pin != Some(&pool.name)) {
            let Some(footing) = footings.get_mut(&endpoint.name) else { continue };
            let is_out = self.guidance.drains(&pool.name)
                || faults_move && self.guidance.fails(&endpoint.name);
            footing.drained |= is_out && footing.forced != Some(Verdict::Up);
        }
    }

    /// Puts the pool of a new placement in charge, as soon as it is up.
    ///
    /// The move is the plan's, so no hold-down, budget or mode holds it.
    pub(crate) fn activate_pool_chosen_by_plan(
        &mut self,
        footings: &BTreeMap<EndpointName, EndpointHealth>,
    ) {
        let Some(placed) = self.guidance.placement.as_ref().filter(|it| !it.reached) else {
            return;
        };
        let mut pools = self.spec.pools.iter();
        let Some(pool) = pools.find(|pool| Some(&pool.name) == placed.layout.pool.as_ref()) else {
            return;
        };
        let footing = |one: &Endpoint| footings.get(&one.name).copied().unwrap_or_default();
        let is_up = |one: &Endpoint| {
            let footing = footing(one);
            !footing.drained && footing.forced.unwrap_or(footing.judged) == Verdict::Up
        };
        if !suffice(pool, is_up) {
            return;
        }
        for endpoint in pool.endpoints.iter().filter(|one| footing(one).judged == Verdict::Up) {
            self.automatic.admission.insert(endpoint.name.clone(), Admission::In);
        }
        if self.spec.policy == Policy::Failover && placed.is_whole() {
            (self.automatic.active, self.automatic.detour) = (Some(pool.name.clone()), None);
        }
    }

    /// Returns what the placement means for the selection.
    pub(crate) fn guide(&self, version: u32) -> SelectionConstraints<'_> {
        let Some(placed) = &self.guidance.placement else { return SelectionConstraints::default() };
        let Some(pool) = &placed.layout.pool else { return SelectionConstraints::default() };
        let (share, is_whole) = (placed.layout.share, placed.is_whole());
        let (preferred, share) = match self.spec.policy {
            Policy::Failover if is_whole => (Some(pool), None),
            // The service was declared anew during a ramp, and takes no share any more.
            _ if !is_whole && placed.layout.check(&self.spec, version).is_err() => {
                (placed.from.as_ref(), None)
            }
            // During a ramp, the rest stays where it was.
            Policy::Failover => (placed.from.as_ref(), Some((pool, share))),
            _ => (None, Some((pool, share))),
        };
        SelectionConstraints { preferred, share, ..SelectionConstraints::default() }
    }

    /// Notes that the answer has followed the placement, if it has.
    pub(crate) fn note_reached(&mut self) {
        let Some(placed) = self.guidance.placement.as_ref().filter(|it| !it.reached) else {
            return;
        };
        let (layout, served) = (&placed.layout, &self.selection.served);
        let is_placed = |one: &Served| Some(&one.pool) == layout.pool.as_ref();
        let lives = |one: &Served| self.verdict_of(&one.endpoint) != Verdict::Down;
        let is_there = match layout.pool {
            None => true,
            Some(_) if self.selection.basis == Basis::Split => true,
            Some(_) => served.iter().all(is_placed),
        };
        let reached = is_there
            && self.selection.basis != Basis::AllDown
            && served.iter().any(lives)
            && !served.iter().any(|one| layout.drained.contains(&one.pool));
        if let Some(placed) = &mut self.guidance.placement {
            placed.reached = reached;
        }
    }
}

#[cfg(test)]
mod tests;
