//! Steps that move clients: they lay placements on services, end them, and restore the former ones.
//!
//! A move is done when the answer has followed it. For an exclusive service, the new endpoint must
//! also be authorized, so the old one has certainly stopped before the next step begins.

use alloc::format;
use alloc::string::{String, ToString};

use holdfast_failover::decision::Served;
use holdfast_failover::intent::{Intent, IntentEffect, Precedence};
use holdfast_failover::overrides::Order;
use holdfast_failover::placement::{PlaceRequest, PoolLayout, RuleRefusal, Unplaceable, pools_in};
use holdfast_ops::resource::{PlanStep, StepType};
use holdfast_types::id::{PoolName, ResourceName, ServiceId};
use holdfast_types::logic_version::EVACUATION_OF_NEW_POOLS;

use super::NEXT_ENTRY;
use super::gates::enough;
use super::tasks::{AGAIN_AFTER, Progress, TaskContext, done_if};
use crate::pipeline::ApplyContext;
use crate::recovery::hook_call::QUERY;
use crate::recovery::run::{FormerPlace, PlanRun, RunTarget, StepTask};
use crate::{ServiceState, State};

impl State {
    /// Returns the layout of a service, without the pools that were removed since it was set.
    pub(crate) fn present_layout(&self, service: &ServiceState) -> PoolLayout {
        let Some(placed) = &service.guidance.placement else { return PoolLayout::default() };
        let mut layout = placed.layout.clone();
        if self.data.logic_version >= EVACUATION_OF_NEW_POOLS {
            let exists = |name: &PoolName| service.pool_named(name).is_some();
            layout.drained.retain(exists);
            if layout.pool.take_if(|pool| !exists(pool)).is_some() {
                layout.share = 0;
            }
        }
        layout
    }

    /// Returns the layout that a step lays on a service, which keeps the earlier drains.
    pub(crate) fn layout_for(
        &self,
        id: &ServiceId,
        target: &RunTarget,
        step: &PlanStep,
        share: u8,
    ) -> PoolLayout {
        let service = self.data.services.get(id);
        let mut layout = service.map(|it| self.present_layout(it)).unwrap_or_default();
        if step.r#type == StepType::Drain {
            layout.drained.extend(target.from.iter().cloned());
            if layout.pool.take_if(|pool| target.from.contains(pool)).is_some() {
                layout.share = 0;
            }
        } else {
            (layout.pool, layout.share) = (Some(target.to.clone()), share);
        }
        layout.drained.remove(&target.to);
        layout
    }

    /// Drains the old pools. With a hook, waits until their clients have left, or for the deadline.
    pub(super) fn drain_sources(
        &mut self,
        work: &mut ApplyContext<'_>,
        turn: &mut TaskContext<'_>,
    ) -> Progress {
        let Some(target) = turn.target().filter(|target| !target.from.is_empty()) else {
            return Progress::Done;
        };
        let (at, step) = (self.data.at, turn.step);
        let counter = if target.ungraceful { &step.ungraceful_hook } else { &step.hook };
        if turn.task.until.is_none() {
            match self.switch_share(work, turn, 0) {
                Progress::Done if counter.is_some() => {}
                other => return other,
            }
        }
        if *turn.task.until.get_or_insert(at + step.hold()) <= at {
            return Progress::Done;
        }
        done_if(self.number(work, turn, QUERY).is_ok_and(|clients| clients.0 <= 0))
    }

    /// Checks that the answer can follow a layout. Errors: its pools are not up, or a pin holds it.
    pub(super) fn check_way(&self, id: &ServiceId, layout: &PoolLayout) -> Result<(), String> {
        let is_wanted = |pool: &PoolName| {
            layout.pool.iter().all(|wanted| wanted == pool) && !layout.drained.contains(pool)
        };
        let pin =
            self.orders_of(id).find(|it| matches!(&it.order, Order::Pin(to) if !is_wanted(to)));
        if let Some(pin) = pin {
            return Err(format!("override {} pins another pool", pin.id));
        }
        if let Some(record) = self.conflicting_override(id, layout) {
            return Err(record.to_string());
        }
        if let Some(pool) = &layout.pool {
            return self.check_up(id, pool);
        }
        let mut pools = self.data.services.get(id).into_iter().flat_map(|it| &it.spec.pools);
        let has_spare =
            pools.any(|pool| is_wanted(&pool.name) && self.check_up(id, &pool.name).is_ok());
        if has_spare { Ok(()) } else { Err("no other pool is up".into()) }
    }

    /// Returns the stronger override that would keep the answer from following a layout.
    fn conflicting_override(&self, id: &ServiceId, layout: &PoolLayout) -> Option<&Intent> {
        let service = self.data.services.get(id)?;
        let pool = layout.pool.as_ref()?;
        let serving = service.selection.active.as_ref().filter(|it| self.check_up(id, it).is_ok());
        let keeps_elsewhere = |record: &&Intent| {
            record.has_active_effect(IntentEffect::Prefer)
                && record.precedence() > Precedence::Plan
                && !record.selector.covers_pool(pool)
                && serving.is_some_and(|serving| record.selector.covers_pool(serving))
        };
        service
            .guidance
            .pool_evacuation(pool)
            .or_else(|| service.guidance.intents.iter().find(keeps_elsewhere))
    }

    pub(super) fn switch_share(
        &mut self,
        work: &mut ApplyContext<'_>,
        turn: &mut TaskContext<'_>,
        share: u8,
    ) -> Progress {
        let Some((id, target)) = turn.task.service.as_ref().zip(turn.target()) else {
            return Progress::Done;
        };
        let (layout, plan) = (self.layout_for(id, target, turn.step, share), turn.run.plan.clone());
        self.lead(work, turn, &plan, layout)
    }

    /// Lays a layout on the task's service once its pool is up, and waits until the answer follows.
    fn lead(
        &mut self,
        work: &mut ApplyContext<'_>,
        turn: &mut TaskContext<'_>,
        plan: &ResourceName,
        layout: PoolLayout,
    ) -> Progress {
        let (Some(id), run) = (turn.task.service.clone(), turn.run.id.0) else {
            return Progress::Done;
        };
        let present = self.placement_of(&id).filter(|it| it.run == run && it.layout == layout);
        let is_open = present.is_none_or(|placed| !placed.reached);
        if is_open && let Err(problem) = self.check_way(&id, &layout) {
            return Progress::Held(problem);
        }
        if let Some(placed) = present {
            if self.withdrawal(&id).is_some_and(|open| open.overdue) {
                return Progress::Held(format!(
                    "the former writer is not fenced; see `holdfast explain {id}`"
                ));
            }
            if let Some(problem) =
                self.data.services.get(&id).and_then(|it| it.switchover_refusal())
            {
                return Progress::Held(problem.into());
            }
            // The old pool is authorized again if the new one fails during the withdrawal.
            let holder = self.data.authorizations.get(&id).and_then(|grant| grant.active());
            let is_there = |holder: &Served| {
                layout.pool.iter().all(|pool| *pool == holder.pool)
                    && !layout.drained.contains(&holder.pool)
            };
            if self.is_authorized(&id) && holder.is_none_or(is_there) {
                return done_if(placed.reached);
            }
            // Nobody may be writing, so people hear of it before the timeout.
            return match self.check_way(&id, &layout) {
                Ok(()) => Progress::Open,
                Err(problem) if turn.undo => Progress::Held(problem),
                Err(problem) => Progress::Held(format!(
                    "{problem}; wait for that, or `holdfast plan rollback {run}`"
                )),
            };
        }
        if self.awaits_observers(turn.task) {
            return Progress::Open;
        }
        let before = self.former_place(&id);
        let request = PlaceRequest { plan, run, layout, overriding: &turn.run.override_rules };
        match self.place(work, &id, &request) {
            Ok(()) => {
                turn.remember(before);
                Progress::Open
            }
            Err(Unplaceable::Impossible(problem)) => Progress::Failed(problem),
            Err(refused) => {
                if let Unplaceable::Rule(RuleRefusal { rule, until: None, .. }) = &refused {
                    turn.task.rule = Some(rule.clone());
                }
                turn.task.retry_at.get_or_insert(self.data.at + AGAIN_AFTER);
                Progress::Held(refused.to_string())
            }
        }
    }

    /// Returns `true` if a move waits for a withdrawal.
    ///
    /// That is never taken back, so the step must not time out and leave the next writer unpromoted.
    pub(super) fn awaits_former_writer(&self, step: &PlanStep, tasks: &[StepTask]) -> bool {
        let mut services = tasks.iter().filter_map(|task| task.service.as_ref());
        step.r#type.places() && services.any(|id| self.withdrawal(id).is_some())
    }

    /// Takes back a placement of a run that the answer has not followed yet.
    pub(super) fn withdraw_move(
        &mut self,
        work: &mut ApplyContext<'_>,
        run: &PlanRun,
        id: &ServiceId,
        undo: bool,
    ) {
        if self.placement_of(id).is_none_or(|it| it.run != run.id.0 || it.reached) {
            return;
        }
        let before = run.targets.get(id).and_then(|target| target.before.as_ref()?.placed.clone());
        let is_restored = before.filter(|_| !undo).is_some_and(|(plan, layout)| {
            let overriding = run.override_rules.as_slice();
            let request = PlaceRequest { plan: &plan, run: run.id.0, layout, overriding };
            self.place(work, id, &request).is_ok()
        });
        if !is_restored {
            self.unplace(work, id, false, &format!("run {} no longer waits for it", run.id));
        }
    }

    pub(super) fn former_place(&self, id: &ServiceId) -> FormerPlace {
        let active = self.data.services.get(id).and_then(|it| it.selection.active.clone());
        let placed = self.placement_of(id).map(|it| (it.plan.clone(), it.layout.clone()));
        FormerPlace { active, placed }
    }

    /// Leads each share to the target and watches it. Reported headroom must cover each further share.
    pub(super) fn ramp(
        &mut self,
        work: &mut ApplyContext<'_>,
        turn: &mut TaskContext<'_>,
    ) -> Progress {
        let (Some((id, to)), step) = (turn.destination(), turn.step) else { return Progress::Done };
        while let Some(&share) = step.shares.get(usize::from(turn.task.stage)) {
            if turn.task.stage > 0 && self.are_down(&id, core::slice::from_ref(&to)) {
                return Progress::Failed(format!("pool {to} is down"));
            }
            if turn.task.until.is_none() {
                let there =
                    self.placement_of(&id).filter(|it| it.layout.pool.as_ref() == Some(&to));
                let more = share.saturating_sub(there.map_or(0, |it| it.layout.share));
                let has = self.known_headroom((&id, &to), step).filter(|_| more > 0);
                if let Some(Err(problem)) = has.map(|has| enough(&to, Some(has), more.into())) {
                    return Progress::Held(problem);
                }
                match self.switch_share(work, turn, share) {
                    Progress::Done => {}
                    other => return other,
                }
            }
            match self.watch_target(work, turn) {
                Progress::Done if turn.run.paused => return Progress::Open,
                Progress::Done => (turn.task.stage, turn.task.until) = (turn.task.stage + 1, None),
                other => return other,
            }
        }
        Progress::Done
    }

    /// Ends the placement. Unless it leads to the target, the pool from before it takes charge.
    pub(super) fn release_placement(
        &mut self,
        work: &mut ApplyContext<'_>,
        turn: &mut TaskContext<'_>,
    ) -> Progress {
        let Some((id, to)) = turn.destination() else { return Progress::Done };
        if let Some((plan, layout)) = self.other_drains(turn) {
            return self.lead(work, turn, &plan, layout);
        }
        // A switchover takes time and can be refused, so it comes before the placement ends.
        let has_hook = self.service_of(turn).is_some_and(|it| it.spec.switchover().is_some());
        let returns = self
            .placement_of(&id)
            .is_some_and(|it| turn.task.stage > 0 || it.from.as_ref() == Some(&to));
        if has_hook && returns {
            turn.task.stage = 1;
            let plan = turn.run.plan.clone();
            match self.lead(work, turn, &plan, PoolLayout::to(to.clone(), PoolLayout::WHOLE)) {
                Progress::Done => {}
                other => return other,
            }
        }
        if let Some(placed) = self.placement_of(&id) {
            let (back, before) = (placed.layout.pool != Some(to), self.former_place(&id));
            turn.remember(before);
            self.unplace(work, &id, back, &format!("run {} released it", turn.run.id));
            turn.task.until = Some(self.data.at + NEXT_ENTRY);
        }
        done_if(turn.task.until.is_none_or(|until| until <= self.data.at))
    }

    /// Returns the drains that stay when a region's plan releases a service: those of other regions.
    fn other_drains(&self, turn: &TaskContext<'_>) -> Option<(ResourceName, PoolLayout)> {
        let (service, region) = (self.service_of(turn)?, turn.run.spec.region.as_ref()?);
        let placed = service.guidance.placement.as_ref()?;
        let there = pools_in(&service.spec, region);
        let left = &turn.target()?.from;
        // What the run itself has drained ends with it.
        let is_own = |pool: &PoolName| {
            let before = turn.target().and_then(|target| target.before.as_ref());
            let was_drained =
                |(_, layout): &(ResourceName, PoolLayout)| layout.drained.contains(pool);
            left.contains(pool) && before.is_some_and(|it| !it.placed.iter().any(was_drained))
        };
        let mut drained = placed.layout.drained.clone();
        drained.retain(|pool| !there.contains(pool) && !is_own(pool));
        let layout = PoolLayout { drained, ..PoolLayout::default() };
        (!layout.drained.is_empty()).then(|| (placed.plan.clone(), layout))
    }

    /// Brings a service back to where it was before the run.
    pub(super) fn restore_place(
        &mut self,
        work: &mut ApplyContext<'_>,
        turn: &mut TaskContext<'_>,
    ) -> Progress {
        let before = turn.target().and_then(|target| target.before.clone());
        let Some((id, FormerPlace { active, placed })) = turn.task.service.clone().zip(before)
        else {
            // The answer follows the end of a placement in the next entry.
            return done_if(turn.task.until.is_none_or(|until| until <= self.data.at));
        };
        let was_placed = placed.is_some();
        // Later undo steps rely on the clients being back, so they are led before the placement ends.
        let is_away = active != self.former_place(&id).active;
        let active = active.filter(|_| is_away || turn.task.stage > 0);
        let active = active.map(|pool| (turn.run.plan.clone(), PoolLayout::to(pool, 100)));
        let is_led = active.is_some();
        if let Some((plan, layout)) = placed.or(active) {
            turn.task.stage = 1;
            match self.lead(work, turn, &plan, layout) {
                Progress::Done => {}
                other => return other,
            }
        }
        if let Some(target) = turn.target_mut() {
            target.before = None;
        }
        if was_placed {
            return Progress::Done;
        }
        self.unplace(work, &id, !is_led, &format!("run {} was rolled back", turn.run.id));
        turn.task.until = Some(self.data.at + NEXT_ENTRY);
        Progress::Open
    }
}

impl TaskContext<'_> {
    /// Notes where the service was, unless the run has changed its placement before.
    fn remember(&mut self, before: FormerPlace) {
        if let Some(target) = self.target_mut() {
            target.before.get_or_insert(before);
        }
    }
}
