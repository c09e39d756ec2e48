//! Tasks of steps: gives each to the rule of its type, and has the calls, waits and child runs.

use alloc::format;
use alloc::string::String;
use core::time::Duration;

use holdfast_ops::resource::{
    Direction, Hook, HookNumber, HookType, PlanStep, RecoveryPlan, StepType, Trigger, Ungraceful,
};
use holdfast_types::id::{RegionName, ResourceName, ServiceId};
use holdfast_types::time::{Timestamp, for_certain};

use crate::failover::deliveries::describe_delivery_lag;
use crate::failover::writers::{is_demotion, is_promotion};
use crate::pipeline::ApplyContext;
use crate::recovery::hook_call::{CallOwner, CallResult, CallSide, NewCall};
use crate::recovery::run::{PlanRun, RunState, RunTarget, StepTask};
use crate::{ServiceState, State};

/// Time after which a gate or a watch asks again, and a refused move is tried again.
pub(super) const AGAIN_AFTER: Duration = Duration::from_secs(2);

/// A task at work, with its step and run.
pub(super) struct TaskContext<'a> {
    pub(super) run: &'a mut PlanRun,
    /// Place of the step's record in the run.
    pub(super) place: usize,
    pub(super) wave: u16,
    pub(super) undo: bool,
    pub(super) step: &'a PlanStep,
    pub(super) task: &'a mut StepTask,
    /// Result of the task's call, if it ended in this entry.
    pub(super) result: Option<CallResult>,
}

/// Result of working on a task.
pub(super) enum Progress {
    /// It is under way, and nothing holds it.
    Open,
    /// Nothing new is known, so it stays open or held.
    Same,
    /// A gate or a rule holds it.
    Held(String),
    Done,
    Failed(String),
}

impl TaskContext<'_> {
    pub(super) fn target(&self) -> Option<&RunTarget> {
        self.run.targets.get(self.task.service.as_ref()?)
    }

    pub(super) fn target_mut(&mut self) -> Option<&mut RunTarget> {
        self.run.targets.get_mut(self.task.service.as_ref()?)
    }

    fn is_ungraceful(&self) -> bool {
        let of_all = || is_ungraceful(self.run, self.wave, self.step);
        self.target().map_or_else(of_all, |target| target.ungraceful)
    }

    /// Returns the hook that the task calls.
    pub(super) fn hook(&self) -> Option<&ResourceName> {
        let other = match self.undo {
            true => self.step.undo_hook.as_ref(),
            false => self.step.ungraceful_hook.as_ref().filter(|_| self.is_ungraceful()),
        };
        other.or(self.step.hook.as_ref())
    }
}

/// Returns `true` if no old place of a step's services can answer.
pub(super) fn is_ungraceful(run: &PlanRun, wave: u16, step: &PlanStep) -> bool {
    let are_all = || run.takers(wave, step).all(|(_, target)| target.ungraceful);
    run.ungraceful || !run.targets.is_empty() && are_all()
}

/// Returns the time at which every cache that keeps to TTLs has the present answer.
pub(super) fn cached_until(service: &ServiceState) -> Timestamp {
    if service.spec.is_exclusive() {
        return Timestamp(0);
    }
    (service.selected_at + for_certain(service.ttl.served)).max(service.ttl.forgotten_at)
}

impl State {
    /// Works on a task. Returns `true` if it is done.
    pub(super) fn work_task(
        &mut self,
        work: &mut ApplyContext<'_>,
        mut turn: TaskContext<'_>,
    ) -> bool {
        if turn.task.failed {
            return false;
        }
        if turn.result.is_some() {
            turn.task.call = None;
        }
        turn.task.rule = None;
        turn.task.retry_at.take_if(|retry_at| *retry_at <= self.data.at);
        let is_gone = |id: &ServiceId| !self.data.services.contains_key(id);
        let progress = match turn.task.service.as_ref().is_some_and(is_gone) {
            // A deleted service has no clients to move.
            true => Progress::Done,
            false => self.progress(work, &mut turn),
        };
        let is_tried = turn.step.ungraceful == Ungraceful::Try && !turn.undo;
        match progress {
            Progress::Same => return false,
            Progress::Open => turn.task.problem.clear(),
            Progress::Held(problem) => turn.task.problem = problem,
            Progress::Failed(problem) if !(is_tried && turn.is_ungraceful()) => {
                (turn.task.problem, turn.task.failed) = (problem, true);
            }
            Progress::Done | Progress::Failed(_) => {
                if let Some(id) = turn.task.call.take() {
                    self.cancel_call(work, id);
                }
                return true;
            }
        }
        false
    }

    fn progress(&mut self, work: &mut ApplyContext<'_>, turn: &mut TaskContext<'_>) -> Progress {
        // A run that turns back only waits for the calls that are under way.
        let has_answered = turn.step.r#type == StepType::Hook && turn.result.is_some();
        if turn.run.heading.is_some() && !turn.undo && !has_answered {
            return Progress::Same;
        }
        if let Some(region) = self.region_changed_by_run(turn.run).cloned() {
            return self.run_evacuation_task(work, turn, &region);
        }
        if let Some(progress) = self.lacking_premise(turn) {
            return progress;
        }
        let (at, is_back) = (self.data.at, turn.run.spec.direction == Direction::Back);
        match turn.step.r#type {
            kind if kind.places() && self.is_recalled(turn.run, turn.task.service.as_ref()) => {
                Progress::Done
            }
            kind if turn.undo && kind.places() => self.restore_place(work, turn),
            StepType::Check => self.check_target(work, turn),
            StepType::Lag => self.check_lag(work, turn),
            StepType::Capacity => self.check_capacity(work, turn),
            StepType::Hook => self.call_hook(work, turn),
            StepType::Drain => self.drain_sources(work, turn),
            StepType::Switch => {
                let share = turn.step.share.unwrap_or(100);
                self.switch_share(work, turn, share)
            }
            StepType::Ramp => self.ramp(work, turn),
            StepType::Bake if turn.place == 0 && turn.run.is_triggered() && is_back => {
                self.hold_down(work, turn)
            }
            StepType::Bake => self.watch_target(work, turn),
            StepType::Release => self.release_placement(work, turn),
            StepType::Wait => done_if(*turn.task.until.get_or_insert(at + turn.step.hold()) <= at),
            StepType::LowerTtl => self.lower_ttl(turn),
            StepType::WaitTtl => self.await_ttl_expiry(turn),
            StepType::Verify => {
                self.await_dns_provider_delivery(turn).unwrap_or(done_if(turn.task.stage > 0))
            }
            StepType::Notify => Progress::Done,
            StepType::Approval => self.await_approval(turn),
            StepType::Plan => self.run_child(work, turn),
        }
    }

    pub(super) fn service_of(&self, turn: &TaskContext<'_>) -> Option<&ServiceState> {
        self.data.services.get(turn.task.service.as_ref()?).map(|service| &**service)
    }

    /// Returns the progress of a task while a DNS provider lacks the answer of its service.
    pub(super) fn await_dns_provider_delivery(&self, turn: &TaskContext<'_>) -> Option<Progress> {
        let delivery = self.service_of(turn)?.oldest_pending_delivery()?;
        Some(match delivery.is_overdue() {
            true => Progress::Held(describe_delivery_lag(delivery, &self.data.failing_providers)),
            false => Progress::Open,
        })
    }

    fn await_ttl_expiry(&self, turn: &mut TaskContext<'_>) -> Progress {
        if let Some(progress) = self.await_dns_provider_delivery(turn) {
            return progress;
        }
        let at = self.data.at;
        let service = self.service_of(turn);
        let at_providers =
            service.and_then(ServiceState::provider_cache_expiry).unwrap_or_default();
        turn.task.until.take_if(|until| *until < at_providers);
        let until = service.map_or(at, cached_until).max(at_providers);
        done_if(*turn.task.until.get_or_insert(until) <= at)
    }

    /// Waits for a person. A triggered run ends if the old place works again before that.
    fn await_approval(&self, turn: &mut TaskContext<'_>) -> Progress {
        let run = &mut *turn.run;
        let was_asked = turn.place == 0 && run.spec.trigger == Trigger::Ask && run.is_triggered();
        if was_asked && !run.targets.iter().any(|(id, target)| self.are_out(id, &target.from)) {
            run.heading = Some(RunState::Aborted);
            run.note = "the place that failed works again, and nothing was changed".into();
        }
        Progress::Open
    }

    /// Watches a place that has recovered. If it fails again, the run ends without an alert.
    fn hold_down(&mut self, work: &mut ApplyContext<'_>, turn: &mut TaskContext<'_>) -> Progress {
        match self.watch_target(work, turn) {
            Progress::Failed(problem) => {
                turn.run.heading = Some(RunState::Aborted);
                turn.run.note = format!("{problem} again, and nothing was changed");
                Progress::Open
            }
            other => other,
        }
    }

    fn call_hook(&mut self, work: &mut ApplyContext<'_>, turn: &mut TaskContext<'_>) -> Progress {
        let step = turn.step;
        let action = if turn.undo { &step.undo } else { &step.action };

        let changes_role = is_promotion(step, turn.undo) || is_demotion(step, turn.undo);
        if changes_role && self.service_of(turn).is_some_and(|it| it.spec.switchover().is_some()) {
            // The switchover that the plan's move requests does both.
            return Progress::Done;
        }
        match turn.result.take() {
            Some(result) if result.succeeded() => {
                self.note_writer_step(work, turn.run, turn.place, turn.task.service.as_ref(), true);
                Progress::Done
            }
            Some(result) => Progress::Failed(told(turn, &result)),
            None => {
                let opened =
                    self.keep_calling(work, turn, action.as_deref().unwrap_or(step.name()));
                if turn.task.call.is_none() {
                    return opened;
                }
                if turn.task.stage == 0 {
                    self.note_writer_step(
                        work,
                        turn.run,
                        turn.place,
                        turn.task.service.as_ref(),
                        false,
                    );
                }
                turn.task.stage = 1;
                Progress::Open
            }
        }
    }

    /// Returns the number that the task's hook gave in this entry. Errors: there is none yet.
    ///
    /// The hook is asked again and again, as long as the task asks for a number.
    pub(super) fn number(
        &mut self,
        work: &mut ApplyContext<'_>,
        turn: &mut TaskContext<'_>,
        action: &str,
    ) -> Result<HookNumber, Progress> {
        let Some(result) = turn.result.take() else {
            return Err(self.keep_calling(work, turn, action));
        };
        turn.task.retry_at = Some(self.data.at + AGAIN_AFTER);
        let value = result.value.filter(|_| result.succeeded());
        value.ok_or_else(|| Progress::Held(told(turn, &result)))
    }

    /// Opens the call of a task, unless one is open or the next one is not due.
    fn keep_calling(
        &mut self,
        work: &mut ApplyContext<'_>,
        turn: &mut TaskContext<'_>,
        action: &str,
    ) -> Progress {
        let Some(hook) = turn.hook().cloned() else { return Progress::Same };
        if turn.task.call.is_some() || turn.task.retry_at.is_some() {
            return Progress::Same;
        }
        let Some(declared) = Hook::named(&self.data.resources, &hook) else {
            return Progress::Failed(format!("hook {hook} was deleted"));
        };
        if turn.step.r#type == StepType::Hook && declared.r#type == HookType::Prometheus {
            return Progress::Failed(format!("hook {hook} is a query, and has no effect"));
        }
        let (mut from, mut to) = self.sides(turn);
        if turn.undo {
            core::mem::swap(&mut from, &mut to);
        }
        let new = NewCall {
            service: turn.task.service.clone(),
            from,
            to,
            parameters: turn.step.parameters.clone(),
            // A gate asks again by itself.
            attempts: (turn.step.r#type != StepType::Hook).then_some(1),
            ..NewCall::new(CallOwner::Run(turn.run.id.0), hook, action)
        };
        match self.open_call(work, new) {
            Ok(id) => turn.task.call = Some(id),
            Err(problem) => {
                turn.task.retry_at = Some(self.data.at + AGAIN_AFTER);
                return Progress::Held(problem);
            }
        }
        Progress::Same
    }

    /// Returns the place that a task's services leave, and the one that they go to.
    fn sides(&self, turn: &TaskContext<'_>) -> (CallSide, CallSide) {
        let Some((service, target)) = self.service_of(turn).zip(turn.target()) else {
            return source_and_destination(&turn.run.spec);
        };
        let side = |pool| CallSide::of(&service.spec, pool);
        (target.from.first().map(side).unwrap_or_default(), side(&target.to))
    }

    /// Runs another plan, or undoes that run.
    fn run_child(&mut self, work: &mut ApplyContext<'_>, turn: &mut TaskContext<'_>) -> Progress {
        if turn.task.stage == 0 {
            turn.task.stage = 1;
            let begun = match turn.run.steps[turn.place].child.filter(|_| turn.undo) {
                Some(child) => self.turn_child_back(work, child).map(|()| child),
                None => self.start_child(work, turn.run, turn.step),
            };
            match begun {
                Ok(child) => turn.run.steps[turn.place].child = Some(child),
                Err(refused) => return Progress::Failed(format!("{refused}")),
            }
        }
        let child = turn.run.steps[turn.place].child.and_then(|id| self.data.runs.get(&id));
        let Some(child) = child else { return Progress::Failed("its run is not kept".into()) };
        let wanted = if turn.undo { RunState::RolledBack } else { RunState::Succeeded };
        match child.state {
            state if state == wanted => Progress::Done,
            state if state.is_open() => Progress::Open,
            state => Progress::Failed(format!("run {} ended as {}", child.id, state.label())),
        }
    }
}

/// Returns the source and destination for a call that concerns the whole plan.
pub(super) fn source_and_destination(plan: &RecoveryPlan) -> (CallSide, CallSide) {
    let side = |place: Option<&str>| {
        let region = place.and_then(|place| RegionName::new(place).ok());
        region.map(CallSide::in_region).unwrap_or_default()
    };
    (side(plan.source()), side(plan.destination()))
}

pub(super) fn done_if(is_done: bool) -> Progress {
    if is_done { Progress::Done } else { Progress::Open }
}

/// Returns the result of a task's call in one line.
fn told(turn: &TaskContext<'_>, result: &CallResult) -> String {
    format!("hook {} {result}", turn.hook().map_or("", ResourceName::as_str))
}
