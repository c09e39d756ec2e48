//! Advances the runs of recovery plans, inside `apply`.
//!
//! ```text
//! a deadline, an ended call or a changed service ─▶ the run wakes ─▶ its open steps work on their tasks
//!                                                    ▲                    │ all have ended
//!                                                    └── the next steps begin, or are undone, or the run ends
//! ```
//!
//! Steps without outside effects follow each other within one entry. A step that moves clients ends
//! in a later entry, because an entry changes an answer only once. A hook is a call, and a wait is a
//! deadline. So a snapshot holds all that the next leader needs.
//!
//! A failed step does not cut off a hook that runs beside it: the run waits for that call first.

mod alerts;
mod change;
mod dry;
mod evacuation;
mod failure_hook;
mod gates;
mod history;
mod left_behind;
mod lower_ttl;
mod moves;
mod preemption;
mod premises;
mod start;
mod tasks;
#[cfg(test)]
mod tests;
mod triggers;
mod witnesses;

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::format;
use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::mem::take;
use core::time::Duration;

pub(crate) use self::alerts::conditions;
use holdfast_ops::resource::{OnFailure, Period, PlanStep, StepType, Ungraceful};
use holdfast_types::id::{CallId, RunId, ServiceId};
use holdfast_types::logic_version::OVERRIDE_RECORDS;
use holdfast_types::time::Timestamp;

use self::tasks::TaskContext;
use crate::State;
use crate::log::event::Event;
use crate::pipeline::ApplyContext;
use crate::recovery::hook_call::{CallOwner, CallResult};
use crate::recovery::run::{PlanRun, RunState, StepRecord, StepState, StepTask};

/// Least time to the next deadline of a run.
const NEXT_ENTRY: Duration = Duration::from_millis(1);

/// Results of the calls that ended in this entry.
type CallResults = BTreeMap<CallId, CallResult>;

impl State {
    /// Advances the runs that the entry concerns, and starts those that its verdicts trigger.
    pub(crate) fn advance_runs(&mut self, work: &mut ApplyContext<'_>) {
        if self.data.runs.is_empty() && self.index.triggers.is_empty() {
            return;
        }
        let ended = work.take_calls(|owner| matches!(owner, CallOwner::Run(_)));
        let mut results: CallResults = ended.into_iter().map(|one| (one.id, one.result)).collect();
        let woken = self.data.runs.values().filter(|run| self.wakes(run, &results));
        let mut advanced: Vec<RunId> = woken.map(|run| run.id).collect();
        for id in &advanced {
            self.advance_run(work, *id, &mut results);
        }
        advanced.extend(self.advance_due_runs(work, &mut results));
        let has_stalled = advanced.into_iter().any(|id| self.is_stalled_by_providers(id));
        if self.fire_triggers(work, has_stalled) {
            self.advance_due_runs(work, &mut results);
        }
    }

    /// Advances the runs that other runs made due, and returns them. Then each is due in a later entry.
    fn advance_due_runs(
        &mut self,
        work: &mut ApplyContext<'_>,
        results: &mut CallResults,
    ) -> Vec<RunId> {
        let mut advanced = Vec::new();
        while self.next_run_due().is_some_and(|due| due <= self.data.at) {
            let is_due = |run: &&Arc<PlanRun>| run.due.is_some_and(|due| due <= self.data.at);
            let due: Vec<RunId> =
                self.data.runs.values().filter(is_due).map(|run| run.id).collect();
            due.iter().for_each(|id| self.advance_run(work, *id, results));
            advanced.extend(due);
        }
        advanced
    }

    /// Returns the next time at which a run has something due.
    pub(crate) fn next_run_due(&self) -> Option<Timestamp> {
        self.data.runs.values().filter_map(|run| run.due).min()
    }

    /// Returns `true` if the entry ended a call of an open run, or changed one of its services.
    fn wakes(&self, run: &PlanRun, results: &CallResults) -> bool {
        if !run.is_open() {
            return false;
        }
        let changed = &self.unchecked.services;
        let is_changed = match changed.len() < run.targets.len() {
            true => changed.iter().any(|id| run.targets.contains_key(id)),
            false => run.targets.keys().any(|id| changed.contains(id)),
        };
        let mut calls = run.open_steps().flat_map(|step| &step.tasks).filter_map(|task| task.call);
        is_changed || !results.is_empty() && calls.any(|id| results.contains_key(&id))
    }

    fn advance_run(&mut self, work: &mut ApplyContext<'_>, id: RunId, results: &mut CallResults) {
        let Some(mut run) = self.data.runs.get(&id).map(|run| PlanRun::clone(run)) else { return };
        while run.is_open() {
            for place in run.recent()..run.steps.len() {
                self.work_step(work, &mut run, place, results);
            }
            if run.heading.is_some() {
                self.cancel_steps(work, &mut run, false);
            }
            if run.open_steps().next().is_some() || !self.go_on(work, &mut run) {
                break;
            }
        }
        if run.is_open() {
            show_state(&mut run);
        }
        run.due = due_of(&run, self.data.at);
        self.store_run(run);
    }

    /// Stores a run, and drops the oldest ended ones beyond the limit.
    fn store_run(&mut self, run: PlanRun) {
        let stored = self.data.runs.get(&run.id);
        if stored.is_some_and(|stored| **stored == run) {
            return;
        }
        let ends = !run.is_open() && stored.is_none_or(|stored| stored.is_open());
        let may_have_placed_region =
            run.spec.region.is_some() && run.targets.values().any(|it| it.before.is_some());
        self.data.unindexed().runs.insert(run.id, Arc::new(run));
        if ends {
            self.drop_old_runs();
        }
        if ends && may_have_placed_region && self.data.logic_version >= OVERRIDE_RECORDS {
            self.migrate_evacuations();
        }
    }

    /// Begins the next steps of a run without open ones, or ends it. Returns `false` if it pauses.
    fn go_on(&mut self, work: &mut ApplyContext<'_>, run: &mut PlanRun) -> bool {
        let next = match run.heading {
            None => {
                let next = next_steps(run, self.data.at);
                if let Some(steps) = left_behind::due_catch_up_tasks(run, &next, self.data.at) {
                    return self.start_deferred_tasks(work, run, steps);
                }
                next
            }
            Some(RunState::RolledBack) => next_undo(run).into_iter().collect(),
            Some(_) => Vec::new(),
        };
        if next.is_empty() {
            let end = run.heading.unwrap_or(RunState::Succeeded);
            self.end_run(work, run, end);
        } else if run.paused {
            return false;
        }
        for (wave, step) in next {
            self.begin_step(work, run, wave, step, None);
        }
        true
    }

    fn end_run(&mut self, work: &mut ApplyContext<'_>, run: &mut PlanRun, state: RunState) {
        let at = self.data.at;
        let state = self.end_evacuation_run(run, state);
        if state == RunState::Succeeded {
            run.note.clear();
        }
        (run.state, run.ended_at, run.heading, run.paused) = (state, Some(at), None, false);
        self.call_failure_hook(work, run);
        tell(work, run, Event::RunEnded(run.summary()));
        self.restore_ttls(run);
        for id in run.targets.keys().filter(|id| self.data.authorizations.contains_key(*id)) {
            // Its writer may be half moved, which is an alert.
            self.unchecked.add_service(id);
        }
        for id in run.targets.keys() {
            if self.writer_of(id).is_some_and(|writer| writer.outage.is_some()) {
                self.change_service(id, |service, _| service.recheck = Some(at));
            }
        }
        let runs = self.data.unindexed().runs;
        if let Some(parent) = run.parent.and_then(|id| runs.get_mut(&id)) {
            Arc::make_mut(parent).due = Some(at);
        }
    }

    /// Begins a step in a wave; if the run turns back, begins to undo it.
    ///
    /// `only` limits it to the tasks of services that catch up.
    fn begin_step(
        &mut self,
        work: &mut ApplyContext<'_>,
        run: &mut PlanRun,
        wave: u16,
        place: u16,
        only: Option<&[StepTask]>,
    ) {
        let (at, spec, undo) = (self.data.at, run.spec.clone(), run.heading.is_some());
        let step = &spec.steps[usize::from(place)];
        let mut record = StepRecord {
            wave,
            step: place,
            undo,
            state: StepState::Running,
            began_at: at,
            ended_at: None,
            deadline: Some(at + step.timeout()),
            note: String::new(),
            child: None,
            tasks: Vec::new(),
            spared: Vec::new(),
            deferred: Vec::new(),
        };
        let done = run.steps.iter().rfind(|done| (done.wave, done.step) == (wave, place));
        if let Some(done) = done {
            (record.child, record.spared) = (done.child, done.spared.clone());
        }
        self.assign_tasks(run, step, &mut record, only);
        if record.tasks.is_empty() {
            (record.state, record.ended_at, record.deadline) = (StepState::Skipped, Some(at), None);
        } else if step.r#type == StepType::Approval {
            record.state = StepState::Waiting;
            record.note = step.message.clone().unwrap_or_default();
        } else if moves_clients(step) && !undo {
            let phases = &mut run.phases;
            (phases.acted_at, phases.switched_at, phases.seen_at) = (Some(at), None, None);
        }
        emit_step(work, run, &record);
        run.steps.push(record);
    }

    /// Gives a step its tasks, by what is known now of the old places.
    fn assign_tasks(
        &self,
        run: &mut PlanRun,
        step: &PlanStep,
        record: &mut StepRecord,
        only: Option<&[StepTask]>,
    ) {
        let new_task =
            |id: &ServiceId| StepTask { service: Some(id.clone()), ..StepTask::default() };
        let is_whole = step.once || step.r#type.is_for_all() || run.targets.is_empty();
        let skips = step.ungraceful == Ungraceful::Skip && !record.undo;
        let mut spared = BTreeSet::from_iter(take(&mut record.spared));
        let left = left_behind::deferred_services(run);
        let candidates: Vec<StepTask> = match only {
            Some(tasks) => tasks.to_vec(),
            None => run.takers(record.wave, step).map(|(id, _)| new_task(id)).collect(),
        };
        for task in candidates {
            let Some(id) = task.service.clone() else { continue };
            let Some(target) = run.targets.get_mut(&id) else { continue };
            target.ungraceful = run.ungraceful || self.are_down(&id, &target.from);
            let is_left = only.is_none() && !record.undo && left.contains(&id);
            if is_left {
                record.deferred.push(task.clone());
            }
            if is_whole {
                continue;
            }
            let stays_spared = spared.remove(&id) && only.is_none();
            if is_left || skips && target.ungraceful || stays_spared {
                record.spared.push(id);
            } else {
                record.tasks.push(task);
            }
        }
        if only.is_some() {
            // An undo reads only the last record of a step.
            record.spared.extend(spared);
            record.spared.sort_unstable();
        }
        if is_whole && !(skips && tasks::is_ungraceful(run, record.wave, step)) {
            record.tasks.push(StepTask::default());
        }
    }

    /// Works on the tasks of a step, and ends it if they are done or have failed.
    fn work_step(
        &mut self,
        work: &mut ApplyContext<'_>,
        run: &mut PlanRun,
        place: usize,
        results: &mut CallResults,
    ) {
        let StepRecord { wave, step, undo, deadline, .. } = run.steps[place];
        let Some(deadline) = deadline else { return };
        let spec = run.spec.clone();
        let step = &spec.steps[usize::from(step)];
        let mut tasks = take(&mut run.steps[place].tasks);
        tasks.retain_mut(|task| {
            let result = task.call.and_then(|id| results.remove(&id));
            let turn = TaskContext { run: &mut *run, place, wave, undo, step, task, result };
            !self.work_task(work, turn)
        });
        if step.r#type == StepType::LowerTtl && self.would_ttl_wait_prolong_outage(run) {
            tasks.clear();
        }
        let is_late = deadline <= self.data.at
            && !(run.paused && step.r#type == StepType::Ramp)
            && !self.awaits_former_writer(step, &tasks);
        let record = &mut run.steps[place];
        let has_failed = match step.r#type {
            // The other services get their calls all the same.
            StepType::Hook => tasks.iter().all(|task| task.failed),
            _ => tasks.iter().any(|task| task.failed),
        };
        let problem = problem_of(&tasks);
        record.tasks = tasks;
        if record.tasks.is_empty() {
            self.end_step(work, run, place, StepState::Done, String::new());
        } else if has_failed {
            self.fail_step(work, run, place, problem, false);
        } else if self.providers_delay_other_services(run, place) {
            self.defer_unfinished_services(work, run, place, problem);
        } else if is_late {
            let late = format!("not done after {}", Period(step.timeout()));
            let problem = if problem.is_empty() { late } else { format!("{late}: {problem}") };
            self.fail_step(work, run, place, problem, true);
        } else if run.steps[place].state != StepState::Waiting {
            let record = &mut run.steps[place];
            let is_held = record.tasks.iter().any(|task| !task.failed && !task.problem.is_empty());
            let state = if is_held { StepState::Blocked } else { StepState::Running };
            record.note = problem;
            if core::mem::replace(&mut record.state, state) != state {
                emit_step(work, run, &run.steps[place]);
            }
        }
    }

    /// Does what a step declares for its failure.
    fn fail_step(
        &mut self,
        work: &mut ApplyContext<'_>,
        run: &mut PlanRun,
        place: usize,
        problem: String,
        is_late: bool,
    ) {
        let (spec, record) = (run.spec.clone(), &run.steps[place]);
        let step = &spec.steps[usize::from(record.step)];
        let is_tried = step.ungraceful == Ungraceful::Try
            && record.tasks.iter().all(|task| match &task.service {
                Some(id) => run.targets.get(id).is_some_and(|target| target.ungraceful),
                None => tasks::is_ungraceful(run, record.wave, step),
            });
        let policy = match step.on_failure() {
            // What follows an undo relies on it.
            _ if record.undo => OnFailure::Ask,
            // A provider that still lags is no reason to undo the other services or to go on.
            _ if is_late
                && run.heading.is_none()
                && left_behind::is_repeated_provider_wait(run, place) =>
            {
                OnFailure::Ask
            }
            _ if is_tried || run.heading.is_some() => OnFailure::Continue,
            // A slow switchover keeps no other service in an evacuated region.
            _ if self.region_changed_by_run(run).is_some() => OnFailure::Continue,
            // A watch that nobody answers is no reason to move clients.
            OnFailure::Rollback if is_late && step.watches() => OnFailure::Ask,
            // Whoever overrides the rule can go on then.
            _ if step.on_failure.is_none() && record.rule().is_some() => OnFailure::Ask,
            policy => policy,
        };
        let heading = match policy {
            OnFailure::Ask => {
                self.let_go(work, run, place);
                let record = &mut run.steps[place];
                (record.state, record.deadline, record.note) = (StepState::Blocked, None, problem);
                return emit_step(work, run, &run.steps[place]);
            }
            OnFailure::Continue => None,
            OnFailure::Stop => Some(RunState::Failed),
            OnFailure::Rollback => Some(RunState::RolledBack),
        };
        if heading.is_some() {
            run.note = format!("{} failed: {problem}", name_of(run, &run.steps[place]));
            (run.heading, run.paused) = (heading, false);
        }
        self.end_step(work, run, place, StepState::Failed, problem);
    }

    fn end_step(
        &mut self,
        work: &mut ApplyContext<'_>,
        run: &mut PlanRun,
        place: usize,
        state: StepState,
        note: String,
    ) {
        self.let_go(work, run, place);
        let (at, record) = (self.data.at, &mut run.steps[place]);
        let step = &run.spec.steps[usize::from(record.step)];
        let left = take(&mut record.tasks);
        if step.r#type == StepType::Hook && !record.undo {
            let uncalled = left.into_iter().filter(|task| task.stage == 0);
            record.spared.extend(uncalled.filter_map(|task| task.service));
            record.spared.sort_unstable();
        }
        if step.undo.is_none() {
            record.spared = Vec::new();
        }
        (record.state, record.ended_at, record.deadline, record.note) =
            (state, Some(at), None, note);
        let phases = &mut run.phases;
        match step.r#type {
            _ if state != StepState::Done || record.undo => {}
            _ if moves_clients(step) => phases.switched_at = Some(at),
            StepType::WaitTtl | StepType::Verify => phases.seen_at = Some(at),
            StepType::Approval if place == 0 => phases.decided_at = Some(at),
            _ => {}
        }
        if let Some(child) = record.child.filter(|_| state != StepState::Done) {
            self.end_child(work, child, run.heading == Some(RunState::RolledBack));
        }
        emit_step(work, run, &run.steps[place]);
    }

    /// Cancels the open steps: all, or those that are neither an undo nor a hook under way.
    fn cancel_steps(&mut self, work: &mut ApplyContext<'_>, run: &mut PlanRun, all: bool) {
        for place in run.recent()..run.steps.len() {
            let record = &run.steps[place];
            let is_hook = run.declared(record).is_some_and(|step| step.r#type == StepType::Hook);
            let calls = record.tasks.iter().any(|task| task.call.is_some());
            if record.state.is_open() && (all || !(record.undo || is_hook && calls)) {
                self.end_step(work, run, place, StepState::Cancelled, String::new());
            }
        }
    }

    /// Cancels the calls of a step, and its moves that have not taken place, so none acts later.
    fn let_go(&mut self, work: &mut ApplyContext<'_>, run: &mut PlanRun, place: usize) {
        for id in run.steps[place].tasks.iter_mut().filter_map(|task| task.call.take()) {
            self.cancel_call(work, id);
        }
        let record = &run.steps[place];
        if run.declared(record).is_some_and(|step| step.r#type.places()) {
            for id in record.tasks.iter().filter_map(|task| task.service.as_ref()) {
                self.withdraw_move(work, run, id, record.undo);
            }
        }
    }
}

/// Returns `true` if a step leads clients elsewhere.
fn moves_clients(step: &PlanStep) -> bool {
    step.r#type.places() && step.r#type != StepType::Release
}

/// Returns the waves and places of the steps that begin next, side by side.
fn next_steps(run: &PlanRun, at: Timestamp) -> Vec<(u16, u16)> {
    let mut course = run.course(run.position()).map(|(wave, place, _)| (wave, place));
    let Some(first) = course.next() else { return Vec::new() };
    let behind = run.spec.steps.iter().skip(usize::from(first.1) + 1);
    let last = usize::from(first.1) + behind.take_while(|step| step.with_previous).count();
    let beside = course.take_while(|(wave, place)| *wave == first.0 && usize::from(*place) <= last);
    let next: Vec<_> = [first].into_iter().chain(beside).collect();
    let stale = premises::stale_gates(run, &next, at);
    if stale.is_empty() { next } else { stale }
}

/// Returns the wave and place of the last step with an effect that is not undone yet.
fn next_undo(run: &PlanRun) -> Option<(u16, u16)> {
    let undone = run.steps.last().filter(|last| last.undo).map(|last| (last.wave, last.step));
    let has_effect = |record: &&StepRecord| {
        let can_undo = |step: &PlanStep| step.undo.is_some() || step.r#type.places();
        record.state != StepState::Skipped
            && (record.child.is_some() || run.declared(record).is_some_and(can_undo))
    };
    let taken = run.steps.iter().filter(|record| !record.undo).filter(has_effect);
    taken
        .map(|record| (record.wave, record.step))
        .filter(|at| undone.is_none_or(|last| *at < last))
        .max()
}

/// Derives the state and the note of an open run from its steps.
fn show_state(run: &mut PlanRun) {
    let held = run.open_steps().filter(|record| record.state != StepState::Running);
    let held = held.max_by_key(|record| record.state);
    let note = held.map(|record| match record.state {
        StepState::Waiting => format!("{} waits for an approval", name_of(run, record)),
        _ => format!("{} is blocked: {}", name_of(run, record), record.note),
    });
    run.state = match held.map(|record| record.state) {
        Some(StepState::Blocked) => RunState::Blocked,
        _ if run.heading == Some(RunState::RolledBack) => RunState::RollingBack,
        _ if run.paused => RunState::Paused,
        Some(_) => RunState::Waiting,
        None => RunState::Running,
    };
    if run.heading.is_none() {
        run.note = note.unwrap_or_default();
    }
}

/// Returns the next time at which a run has something due.
fn due_of(run: &PlanRun, at: Timestamp) -> Option<Timestamp> {
    let working = run.open_steps().filter(|record| record.deadline.is_some());
    let times = working.flat_map(|record| {
        let tasks = record.tasks.iter().filter(|task| !task.failed);
        tasks.flat_map(|task| [task.until, task.retry_at]).chain([record.deadline]).flatten()
    });
    times.chain(alerts::ends(run)).filter(|due| *due >= at + NEXT_ENTRY).min()
}

/// Returns the problem of the first task that has one, a failed one first.
fn problem_of(tasks: &[StepTask]) -> String {
    let troubled = || tasks.iter().filter(|task| !task.problem.is_empty());
    let Some(first) = troubled().find(|task| task.failed).or_else(|| troubled().next()) else {
        return String::new();
    };
    let service = first.service.as_ref().map(|id| format!("{id}: ")).unwrap_or_default();
    match troubled().count() - 1 {
        0 => format!("{service}{}", first.problem),
        more => format!("{service}{} (and {more} more)", first.problem),
    }
}

/// Returns the name of a step in a sentence, such as `step promote of wave 2`.
fn name_of(run: &PlanRun, record: &StepRecord) -> String {
    let name = run.declared(record).map_or("", PlanStep::name);
    let undo = if record.undo { "the undo of " } else { "" };
    match run.waves {
        1 => format!("{undo}step {name}"),
        _ => format!("{undo}step {name} of wave {}", record.wave + 1),
    }
}

fn emit_step(work: &mut ApplyContext<'_>, run: &PlanRun, record: &StepRecord) {
    let name = run.declared(record).map_or("", PlanStep::name);
    let step = if record.undo { format!("undo {name}") } else { name.into() };
    let StepRecord { wave, state, .. } = *record;
    let note = record.note.clone();
    tell(work, run, Event::RunStepChanged { run: run.id, wave, step, state, note });
}

/// Records an event of a run, as one of its service if it has only one.
fn tell(work: &mut ApplyContext<'_>, run: &PlanRun, event: Event) {
    work.emit_as_group(run.only_service(), event);
}
