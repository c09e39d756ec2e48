//! Writers that plans promote: only plans move them, and their steps say whether they are writable.

use alloc::format;
use alloc::vec::Vec;

use holdfast_failover::overrides::Order;
use holdfast_failover::writer::{DEMOTE, PROMOTE, Writer, WriterState};
use holdfast_ops::resource::{PlanStep, RecoveryPlan};
use holdfast_types::id::{EndpointName, RunId, ServiceId};

use super::{Promoter, WriterReconciler};
use crate::log::command::Rejection;
use crate::pipeline::ApplyContext;
use crate::recovery::hook_call::{Call, CallOwner};
use crate::recovery::run::{PlanRun, RunState, StepState};
use crate::{ServiceState, State};

/// Delays the fence of a writer until the running attempt of a cancelled promotion has timed out.
pub(super) fn delay_fence(writer: &mut Writer, promotion: &Call) {
    if promotion.is_claimed() {
        let end = promotion.deadline.map_or(promotion.due, |end| end.max(promotion.due));
        writer.fence_after = writer.fence_after.max(end);
    }
}

/// Returns `true` if a step, or its undo, promotes its target.
pub(crate) fn is_promotion(step: &PlanStep, undo: bool) -> bool {
    step.hook_action(undo).is_some_and(|action| action.contains(PROMOTE))
}

/// Returns `true` if a step, or its undo, demotes the pool that it leaves.
pub(crate) fn is_demotion(step: &PlanStep, undo: bool) -> bool {
    step.hook_action(undo).is_some_and(|action| action.contains(DEMOTE))
}

impl State {
    /// Returns who promotes the writer; of several plans, the one that leads to its pool.
    pub(super) fn promoter_of(&self, service: &ServiceState) -> Promoter {
        self.promoter_where(service, true)
    }

    fn promoter_where(&self, service: &ServiceState, leads_to_writer: bool) -> Promoter {
        let spec = &service.spec;
        if let Some(rules) = spec.switchover() {
            return Promoter::Hook(rules.clone());
        }
        let Some(writer) = &service.writer else { return Promoter::None };
        let promotes = |step: &&PlanStep| {
            is_promotion(step, false)
                && (step.services.is_empty() || step.services.contains(&spec.id))
        };
        let found = RecoveryPlan::all(&self.data.resources).filter_map(|(name, plan)| {
            let step = plan.steps.iter().find(promotes).filter(|_| plan.covers(spec))?;
            let leads_there =
                plan.destinations(spec).iter().any(|it| it.name == writer.endpoint.pool);
            Some((leads_there != leads_to_writer, name, step, step.hook.as_ref()?))
        });
        found.min_by_key(|(rank, ..)| *rank).map_or(Promoter::None, |(_, plan, step, hook)| {
            Promoter::Plan {
                plan: plan.clone(),
                hook: hook.clone(),
                action: step.hook_action(false).unwrap_or(PROMOTE).into(),
                parameters: step.parameters.clone(),
            }
        })
    }

    /// Returns the writer of a service, if only plans move it.
    pub(crate) fn plan_managed_writer(&self, id: &ServiceId) -> Option<&EndpointName> {
        let service = self.data.services.get(id)?;
        let writer = service.writer.as_ref()?;
        matches!(self.promoter_of(service), Promoter::Plan { .. }).then(|| writer.selected())
    }

    /// Checks that an override does not ask for a change of the writer that only a plan can make.
    pub(crate) fn check_writer_override(
        &self,
        id: &ServiceId,
        order: &Order,
    ) -> Result<(), Rejection> {
        let Some(service) = self.data.services.get(id) else { return Ok(()) };
        let writer = service.writer.as_ref().filter(|writer| !writer.unknown);
        let Some((pool, endpoint)) = writer.and_then(|it| service.spec.endpoint(it.selected()))
        else {
            return Ok(());
        };
        let moves = match order {
            Order::Pin(to) => *to != pool.name,
            Order::Drain(scope) | Order::ForceDown(scope) => {
                scope.covers(&endpoint.name, Some(&pool.name))
            }
            Order::ForceUp(_) | Order::LowerTtl(_) => false,
        };
        if moves { self.check_not_plan_managed(service) } else { Ok(()) }
    }

    pub(super) fn check_not_plan_managed(&self, service: &ServiceState) -> Result<(), Rejection> {
        let Promoter::Plan { plan, .. } = self.promoter_where(service, false) else {
            return Ok(());
        };
        Err(Rejection::Unsafe {
            problem: format!(
                "this would move the writer of {} without its plan, and nothing would promote the standby",
                service.spec.id
            ),
            next_step: format!(
                "run `holdfast plan run {plan}` first, or declare failover.exclusive.switchover in place of the plans"
            ),
        })
    }

    /// Delays fences for as long as a cancelled promotion step may still take effect.
    pub(crate) fn delay_fences(&mut self, cancelled: &Call) {
        let CallOwner::Run(run) = cancelled.owner else { return };
        if !cancelled.action.contains(PROMOTE) {
            return;
        }
        let services: Vec<ServiceId> = match (&cancelled.service, self.data.runs.get(&RunId(run))) {
            (None, Some(run)) => run.targets.keys().cloned().collect(),
            (service, _) => service.iter().cloned().collect(),
        };
        for id in &services {
            self.change_writer(id, |writer| delay_fence(writer, cancelled));
            if self.writer_of(id).is_some() {
                self.published.mark(id);
            }
        }
    }

    /// Records that a step has begun or is done, for one service or for all that take it.
    pub(crate) fn note_writer_step(
        &mut self,
        work: &mut ApplyContext<'_>,
        run: &PlanRun,
        place: usize,
        only: Option<&ServiceId>,
        is_done: bool,
    ) {
        let record = &run.steps[place];
        let Some(step) = run.declared(record) else { return };
        let promotes = is_promotion(step, record.undo);
        if !promotes && (is_done || !is_demotion(step, record.undo)) {
            return;
        }
        let takers: Vec<_> = match only {
            Some(id) => run.targets.get_key_value(id).into_iter().collect(),
            None => run.takers(record.wave, step).collect(),
        };
        for (id, target) in takers {
            self.with_writer(work, id, |pass| {
                let is_target = (pass.writer.endpoint.pool == target.to) != record.undo;
                let grant = pass.state.data.authorizations.get(id);
                let is_restarted = grant.is_some_and(|it| it.guarded && it.since > record.began_at);
                match (promotes, is_target) {
                    _ if !matches!(pass.promoter, Promoter::Plan { .. }) => return,
                    // Under a new grant, the guard has restarted the server as a standby.
                    (true, true) if is_done && is_restarted => {
                        pass.writer.state = WriterState::Demoted;
                    }
                    (true, true) if is_done => pass.finish(),
                    (true, true) => pass.writer.revertible = false,
                    // Another endpoint may write from now on.
                    (true, false) => pass.writer.state = WriterState::AwaitsPlan,
                    (false, false) if pass.writer.state == WriterState::Writable => {
                        pass.writer.state = WriterState::Demoted
                    }
                    (false, _) => {}
                }
                pass.cancel_if(|_| true);
                pass.note_outage();
            });
        }
    }
}

impl WriterReconciler<'_, '_> {
    /// Returns `true` if the run that moves the writer has promoted its target beforehand.
    pub(super) fn is_promoted_by_run(&self) -> bool {
        let Some(run) = self.placing_run().filter(|run| run.is_open()) else { return false };
        let Some(target) = run.targets.get(self.id()) else { return false };
        let undo = target.to != self.writer.endpoint.pool;
        // Other writers may have come and gone before a rollback.
        if !undo && run.heading == Some(RunState::RolledBack) {
            return false;
        }
        run.steps.iter().filter(|it| it.undo == undo && it.state == StepState::Done).any(|record| {
            let step = run.declared(record).filter(|step| is_promotion(step, undo));
            step.is_some_and(|step| run.takers(record.wave, step).any(|(id, _)| id == self.id()))
        })
    }
}
