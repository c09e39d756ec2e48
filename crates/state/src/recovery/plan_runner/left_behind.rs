//! Lets an urgent run continue without the services whose DNS provider is overdue.
//!
//! The step that waits for the provider fails, and it and all later steps defer the tasks of those
//! services, because a hook could shrink the site that the provider still answers with. Once the
//! others are done, these steps begin again for the deferred tasks, in their original order.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::string::String;
use alloc::vec::Vec;

use holdfast_ops::resource::{PlanStep, StepType};
use holdfast_types::id::ServiceId;
use holdfast_types::time::Timestamp;

use super::premises::{LAG_RESULT_LIFETIME, has_effect};
use crate::State;
use crate::pipeline::ApplyContext;
use crate::recovery::run::{PlanRun, StepRecord, StepState, StepTask};

/// Tasks by the wave and place of their step.
type CatchUpTasks = BTreeMap<(u16, u16), Vec<StepTask>>;

fn step_waits_for_dns_providers(step: &PlanStep) -> bool {
    step.watches() || matches!(step.r#type, StepType::WaitTtl | StepType::Verify)
}

/// Returns the services that a run has left behind.
pub(super) fn deferred_services(run: &PlanRun) -> BTreeSet<ServiceId> {
    let tasks = run.steps.iter().flat_map(|record| &record.deferred);
    tasks.filter_map(|task| task.service.clone()).collect()
}

/// Returns `true` if a step acts once for all its services, and one of them is left behind.
fn step_needs_deferred_service(
    run: &PlanRun,
    wave: u16,
    step: &PlanStep,
    left: &BTreeSet<ServiceId>,
) -> bool {
    step.is_once() && has_effect(step) && run.takers(wave, step).any(|(id, _)| left.contains(id))
}

/// Returns `true` if a record repeats a step that waits for providers.
pub(super) fn is_repeated_provider_wait(run: &PlanRun, place: usize) -> bool {
    let record = &run.steps[place];
    run.declared(record).is_some_and(step_waits_for_dns_providers)
        && run.steps[..place].iter().any(|it| (it.wave, it.step) == (record.wave, record.step))
}

/// Returns the deferred tasks that begin now; `None` if `next` can begin without their services.
pub(super) fn due_catch_up_tasks(
    run: &PlanRun,
    next: &[(u16, u16)],
    at: Timestamp,
) -> Option<CatchUpTasks> {
    let step_at = |place: u16| &run.spec.steps[usize::from(place)];
    let owing = || run.steps.iter().filter(|record| !record.deferred.is_empty());
    let (wave, first) = owing().map(|record| (record.wave, record.step)).min()?;
    let left = deferred_services(run);
    let is_blocked = next
        .iter()
        .any(|&(wave, place)| step_needs_deferred_service(run, wave, step_at(place), &left));
    if !next.is_empty() && !is_blocked {
        return None;
    }
    let is_beside = |record: &&StepRecord| {
        record.wave == wave && (first + 1..=record.step).all(|place| step_at(place).with_previous)
    };
    let steps: CatchUpTasks =
        owing().filter(is_beside).map(|it| ((wave, it.step), it.deferred.clone())).collect();
    let acts = steps.keys().any(|&(_, place)| has_effect(step_at(place)));
    let gates = replication_lag_gates_to_repeat(run, wave, first, &left, at);
    Some(if acts && !gates.is_empty() { gates } else { steps })
}

/// Returns the gates on lag before a step that the services left behind passed too long ago.
fn replication_lag_gates_to_repeat(
    run: &PlanRun,
    wave: u16,
    place: u16,
    left: &BTreeSet<ServiceId>,
    at: Timestamp,
) -> CatchUpTasks {
    let earlier = (0..place).rev().map(|place| (place, &run.spec.steps[usize::from(place)]));
    let since_effect = earlier.take_while(|(_, step)| !has_effect(step));
    let mut gates = CatchUpTasks::new();
    for (place, step) in since_effect.filter(|(_, step)| step.r#type == StepType::Lag) {
        let last = run.steps.iter().rfind(|it| (it.wave, it.step) == (wave, place));
        let Some(last) = last else { continue };
        // The newest end counts, so slow gates cannot make each other old again and again.
        if last.ended_at.is_some_and(|end| at.since(end) <= LAG_RESULT_LIFETIME) {
            return CatchUpTasks::new();
        }
        if last.state == StepState::Done {
            let takers = run.takers(wave, step).filter(|(id, _)| left.contains(*id));
            let tasks =
                takers.map(|(id, _)| StepTask { service: Some(id.clone()), ..StepTask::default() });
            gates.insert((wave, place), tasks.collect());
        }
    }
    gates
}

impl State {
    /// Begins steps for the services left behind. Returns `false` if the run is paused.
    pub(super) fn start_deferred_tasks(
        &mut self,
        work: &mut ApplyContext<'_>,
        run: &mut PlanRun,
        steps: CatchUpTasks,
    ) -> bool {
        if run.paused {
            return false;
        }
        for record in run.steps.iter_mut().filter(|it| steps.contains_key(&(it.wave, it.step))) {
            record.deferred = Vec::new();
        }
        for ((wave, place), tasks) in steps {
            self.begin_step(work, run, wave, place, Some(tasks.as_slice()));
        }
        true
    }

    /// Returns `true` if every remaining task of an open step waits for an overdue provider.
    pub(super) fn awaits_overdue_providers(&self, run: &PlanRun, record: &StepRecord) -> bool {
        let is_overdue = |task: &StepTask| {
            let service = task.service.as_ref().and_then(|id| self.data.services.get(id));
            let delivery = service.and_then(|it| it.oldest_pending_delivery());
            !task.problem.is_empty() && delivery.is_some_and(|it| it.is_overdue())
        };
        run.heading.is_none()
            && run.declared(record).is_some_and(step_waits_for_dns_providers)
            && !record.tasks.is_empty()
            && record.tasks.iter().all(is_overdue)
    }

    /// Returns `true` if only overdue providers hold a step, and that delays others in an outage.
    pub(super) fn providers_delay_other_services(&self, run: &PlanRun, place: usize) -> bool {
        let record = &run.steps[place];
        let is_held = self.awaits_overdue_providers(run, record);
        if !is_held
            || is_repeated_provider_wait(run, place)
            || !self.would_ttl_wait_prolong_outage(run)
        {
            return false;
        }
        let mut left = deferred_services(run);
        left.extend(record.tasks.iter().filter_map(|task| task.service.clone()));
        run.course(run.position())
            .take_while(|&(wave, _, step)| !step_needs_deferred_service(run, wave, step, &left))
            .filter(|&(_, _, step)| has_effect(step))
            .any(|(wave, _, step)| run.takers(wave, step).any(|(id, _)| !left.contains(id)))
    }

    /// Fails a step, and defers it for the services that have not completed it.
    pub(super) fn defer_unfinished_services(
        &mut self,
        work: &mut ApplyContext<'_>,
        run: &mut PlanRun,
        place: usize,
        problem: String,
    ) {
        // A ramp continues with the share that it has reached.
        let defer = |task: &StepTask| StepTask {
            service: task.service.clone(),
            stage: task.stage,
            ..StepTask::default()
        };
        let record = &mut run.steps[place];
        record.deferred.extend(record.tasks.iter().map(defer));
        self.end_step(work, run, place, StepState::Failed, problem);
    }
}
