//! Lets an urgent run continue without the services whose DNS provider is overdue.
//!
//! The step that waits for the provider fails, and keeps those services in its `spared` list. They
//! take no further step, because a hook could shrink the site that the provider still answers with.

use alloc::collections::BTreeSet;
use alloc::format;
use alloc::string::String;

use holdfast_ops::resource::{PlanStep, StepType};
use holdfast_types::id::ServiceId;

use super::name_of;
use super::premises::has_effect;
use crate::State;
use crate::pipeline::ApplyContext;
use crate::recovery::run::{PlanRun, RunState, StepRecord, StepState, StepTask};

fn awaits_providers(step: &PlanStep) -> bool {
    step.watches() || matches!(step.r#type, StepType::WaitTtl | StepType::Verify)
}

/// Returns the steps that have left services behind.
fn records(run: &PlanRun) -> impl Iterator<Item = &StepRecord> {
    run.steps.iter().filter(move |record| {
        record.state == StepState::Failed
            && !record.spared.is_empty()
            && run.declared(record).is_some_and(awaits_providers)
    })
}

/// Returns the services that a run has left behind.
pub(super) fn services(run: &PlanRun) -> BTreeSet<ServiceId> {
    records(run).flat_map(|record| &record.spared).cloned().collect()
}

/// Returns `true` if a step acts once for all its services, and one of them is left behind.
fn needs_any(run: &PlanRun, wave: u16, step: &PlanStep, left: &BTreeSet<ServiceId>) -> bool {
    step.is_once() && has_effect(step) && run.takers(wave, step).any(|(id, _)| left.contains(id))
}

/// Makes a run fail once it has done all that it can without the services left behind.
pub(super) fn fail_if_exhausted(run: &mut PlanRun, next: &[(u16, u16)]) {
    let Some(first) = records(run).next() else { return };
    let note = format!("{} failed: {}", name_of(run, first), first.note);
    let left = services(run);
    let is_blocked = next
        .iter()
        .any(|&(wave, place)| needs_any(run, wave, &run.spec.steps[usize::from(place)], &left));
    if next.is_empty() || is_blocked {
        run.note = note;
        run.heading = Some(RunState::Failed);
    }
}

impl State {
    /// Returns `true` if only overdue providers hold a step, and that delays others in an outage.
    pub(super) fn providers_delay_others(&self, run: &PlanRun, place: usize) -> bool {
        let record = &run.steps[place];
        let is_overdue = |task: &StepTask| {
            let service = task.service.as_ref().and_then(|id| self.data.services.get(id));
            let delivery = service.and_then(|it| it.undelivered());
            !task.problem.is_empty() && delivery.is_some_and(|it| it.is_overdue())
        };
        let is_held = run.heading.is_none()
            && run.declared(record).is_some_and(awaits_providers)
            && record.tasks.iter().all(is_overdue);
        if !is_held || !self.is_urgent(run) {
            return false;
        }
        let mut left = services(run);
        left.extend(record.tasks.iter().filter_map(|task| task.service.clone()));
        run.course(run.position())
            .take_while(|&(wave, _, step)| !needs_any(run, wave, step, &left))
            .filter(|&(_, _, step)| has_effect(step))
            .any(|(wave, _, step)| run.takers(wave, step).any(|(id, _)| !left.contains(id)))
    }

    /// Fails a step for the services that have not completed it.
    pub(super) fn leave_behind(
        &mut self,
        work: &mut ApplyContext<'_>,
        run: &mut PlanRun,
        place: usize,
        problem: String,
    ) {
        let left = run.steps[place].tasks.iter().filter_map(|task| task.service.clone()).collect();
        self.end_step(work, run, place, StepState::Failed, problem);
        run.steps[place].spared = left;
    }
}
