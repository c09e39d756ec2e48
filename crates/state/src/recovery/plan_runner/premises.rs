//! Premises: what a step takes for granted from earlier ones, although time has passed since.
//!
//! | step | relies on | otherwise |
//! |---|---|---|
//! | the first effect behind a gate on lag | a recent lag | the gate is taken again |
//! | a hook, plan, `wait_ttl` or `verify` behind a move | clients that are still moved | it is blocked |
//! | the demotion of a writer, and the lag before it | a move that can follow | it is blocked |
//! | the undo of a hook | clients that leave the target | it asks a person |

use alloc::collections::BTreeMap;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use core::time::Duration;

use holdfast_failover::placement::PoolLayout;
use holdfast_ops::resource::{Direction, PlanStep, StepType};
use holdfast_types::id::ServiceId;
use holdfast_types::time::Timestamp;

use super::moves_clients;
use super::tasks::{AGAIN_AFTER, Progress, TaskContext};
use crate::State;
use crate::failover::writers::is_demotion;
use crate::recovery::run::{PlanRun, RunState, StepState};

/// Time for which a lag that has passed its gate counts.
pub(super) const LAG_RESULT_LIFETIME: Duration = Duration::from_secs(30);

pub(super) fn has_effect(step: &PlanStep) -> bool {
    moves_clients(step) || matches!(step.r#type, StepType::Hook | StepType::Plan)
}

/// Returns the waves and places of the gates on lag that are too old for these steps to begin.
pub(super) fn stale_gates(run: &PlanRun, next: &[(u16, u16)], at: Timestamp) -> Vec<(u16, u16)> {
    let step_at = |place: u16| &run.spec.steps[usize::from(place)];
    let Some((wave, _)) = next.iter().find(|(_, place)| has_effect(step_at(*place))) else {
        return Vec::new();
    };
    let taken = run.steps.iter().rev().filter(|it| it.state != StepState::Skipped);
    let since_effect = taken.take_while(|it| it.wave == *wave && !has_effect(step_at(it.step)));
    let gates = since_effect.filter(|it| step_at(it.step).r#type == StepType::Lag);
    // The newest end counts, so slow gates cannot make each other old again and again.
    let newest = gates.clone().filter_map(|gate| gate.ended_at).max();
    if newest.is_none_or(|end| at.since(end) <= LAG_RESULT_LIFETIME) {
        return Vec::new();
    }
    let mut last = BTreeMap::new();
    for gate in gates {
        last.entry((gate.wave, gate.step)).or_insert(gate.state);
    }
    last.into_iter().filter(|(_, state)| *state == StepState::Done).map(|(at, _)| at).collect()
}

impl State {
    /// Returns what becomes of a task whose premise does not hold; `None` if it may go on.
    pub(super) fn lacking_premise(&self, turn: &mut TaskContext<'_>) -> Option<Progress> {
        if self.is_needless_failover(turn) {
            turn.run.heading = Some(RunState::Aborted);
            turn.run.note = "the writer works again, and nothing was changed".into();
            return Some(Progress::Open);
        }
        let is_calling = turn.task.call.is_some() || turn.result.is_some();
        if !is_calling && let Some(problem) = self.blocked_move(turn) {
            turn.task.retry_at.get_or_insert(self.data.at + AGAIN_AFTER);
            return Some(Progress::Held(format!("the writer stays, because {problem}")));
        }
        let relies = match turn.step.r#type {
            StepType::Hook if is_calling => false,
            StepType::Hook if turn.undo => return self.stays_on_target(turn).map(Progress::Failed),
            StepType::Plan => !turn.undo && turn.task.stage == 0,
            StepType::Hook | StepType::WaitTtl | StepType::Verify => true,
            _ => false,
        };
        if !relies {
            return None;
        }
        let run = &*turn.run;
        let problem = match &turn.task.service {
            Some(id) => self.strayed(run, id),
            None => run.takers(turn.wave, turn.step).find_map(|(id, _)| {
                self.strayed(run, id).map(|problem| format!("{id}: {problem}"))
            }),
        }?;
        if turn.step.r#type != StepType::Hook {
            // What was awaited or seen was another answer.
            (turn.task.stage, turn.task.until) = (0, None);
        }
        Some(Progress::Held(problem))
    }

    /// Returns `true` if the writers of a triggered run have recovered before its first effect.
    fn is_needless_failover(&self, turn: &TaskContext<'_>) -> bool {
        let run = &*turn.run;
        turn.step.r#type == StepType::Lag
            && run.is_triggered()
            && run.spec.direction == Direction::Away
            && run.drill.is_none()
            && run
                .targets
                .iter()
                .all(|(id, it)| self.writer_of(id).is_some() && !self.are_out(id, &it.from))
            && !run.steps.iter().any(|record| run.declared(record).is_some_and(has_effect))
    }

    /// Says what would hold the move for which a step prepares to demote a writer.
    fn blocked_move(&self, turn: &TaskContext<'_>) -> Option<String> {
        let run = &*turn.run;
        let rest = &run.spec.steps[usize::from(run.steps[turn.place].step)..];
        let first = rest.iter().find(|step| step.r#type != StepType::Lag)?;
        if turn.undo || !is_demotion(first, false) {
            return None;
        }
        let step = rest.iter().find(|step| moves_clients(step))?;
        let problem_of = |id: &ServiceId| {
            let service = self.data.services.get(id).filter(|it| it.writer.is_some())?;
            let target = run.targets.get(id)?;
            let to = service.spec.endpoints().find(|(pool, _)| pool.name == target.to)?;
            // The move itself ends the drain of an earlier run.
            if !service.guidance.drains(&target.to) && self.is_taken_out(service, to) {
                return Some(format!("pool {} is drained", target.to));
            }
            self.would_hold(run, step, id, target, service).err()
        };
        match &turn.task.service {
            Some(id) => problem_of(id),
            None => run.takers(turn.wave, turn.step).find_map(|(id, _)| problem_of(id)),
        }
    }

    /// Says how the clients of a service are no longer where a run has led them, if they are not.
    fn strayed(&self, run: &PlanRun, id: &ServiceId) -> Option<String> {
        let layout = &self.placement_of(id).filter(|it| it.run == run.id.0 && it.reached)?.layout;
        let served = &self.data.services.get(id)?.selection.served;
        if let Some(pool) = &layout.pool {
            if self.are_down(id, core::slice::from_ref(pool)) {
                return Some(format!("pool {pool} has gone down since the move"));
            }
            if served.iter().all(|one| one.pool != *pool) {
                return Some(format!("clients have left pool {pool} since the move"));
            }
        }
        let drained = served.iter().find(|one| layout.drained.contains(&one.pool))?;
        Some(format!("clients are back in the drained pool {}", drained.pool))
    }

    /// Says that a rollback leaves the clients on the target, if so: an undo would hit what serves.
    fn stays_on_target(&self, turn: &TaskContext<'_>) -> Option<String> {
        // The fault of a drill may have moved them, and they return when it ends.
        if turn.run.drill.is_some() || !turn.run.spec.steps.iter().any(moves_clients) {
            return None;
        }
        let (id, target) = turn.task.service.as_ref().zip(turn.target())?;
        let place = target.before.clone().unwrap_or_else(|| self.former_place(id));
        let placed = place.placed.map(|(_, layout)| layout);
        let placed = placed.filter(|layout| layout.share == PoolLayout::WHOLE);
        let pool = place.active.or(placed.and_then(|layout| layout.pool))?;
        (pool == target.to).then(|| {
            format!(
                "its clients stay in pool {pool}, because this run did not lead them there; \
                 override this undo, and then roll back the run that did"
            )
        })
    }
}
