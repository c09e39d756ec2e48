//! Commands about runs, and the rights that they need.
//!
//! Whoever starts or changes a run needs `order` on each of its services. A plan with a trigger
//! orders by itself, so its author needs `order` beside `declare`.

use alloc::collections::BTreeSet;
use alloc::format;
use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec::Vec;

use holdfast_ops::resource::{RecoveryPlan, Resource, StepType, Verb};
use holdfast_types::id::{Epoch, PoolName, ResourceName, RunId, ServiceId};
use holdfast_types::logic_version::ANOTHER_PERSON;
use holdfast_types::spec::spec_error;

use super::start::{check_sizes, refused, shared_service};
use super::{emit_step, name_of, show_state};
use crate::State;
use crate::access::rbac::Ask;
use crate::log::command::{Actor, ActorKind, Command, Rejection, Reply};
use crate::log::event::Event;
use crate::pipeline::ApplyContext;
use crate::recovery::run::{Headroom, PlanRun, RunChange, RunState, StepState, StepTask};
use crate::validate::not_found;

impl State {
    /// Checks that an actor may start or change a run, or what runs rely on. Errors: the denial.
    pub(crate) fn may_run(
        &self,
        actor: &Actor,
        command: &Command,
    ) -> Result<Option<ResourceName>, Rejection> {
        let (name, plans, approves) = match command.change() {
            Command::StartRun(request) => {
                let Ok((name, plan)) = self.plan_of(&request.of) else { return Ok(None) };
                let declared = |name| RecoveryPlan::named(&self.data.resources, name).cloned();
                let mut plans: Vec<_> = plan.children().into_iter().filter_map(declared).collect();
                plans.push(plan);
                (name, plans, false)
            }
            Command::ChangeRun { id, change, override_rules, .. } => {
                let Some(run) = self.data.runs.get(id) else { return Ok(None) };
                let plans = run.children.values().chain([&run.spec]).map(|it| (**it).clone());
                let approves = *change == RunChange::Approve && override_rules.is_empty();
                (run.plan.clone(), plans.collect(), approves)
            }
            other => return self.may_arm(actor, other),
        };
        let may = |verb| self.may_for_all(actor, verb, &name, plans.as_slice());
        match may(Verb::Order) {
            Err(denied) if approves => may(Verb::Approve).map_err(|_| denied),
            allowed => allowed,
        }
    }

    /// Returns the binding that allows a verb on every service of these plans. Errors: the denial.
    fn may_for_all(
        &self,
        actor: &Actor,
        verb: Verb,
        name: &ResourceName,
        plans: &[RecoveryPlan],
    ) -> Result<Option<ResourceName>, Rejection> {
        let (rights, mut binding) = (&self.index.rights, None::<&ResourceName>);
        for plan in plans {
            let services = self.services_of(plan).into_iter();
            let mut asks: Vec<Ask> =
                services.map(|it| Ask::new(verb, "service", &it.spec.id)).collect();
            if asks.is_empty() {
                asks.push(Ask::new(verb, "plan", name));
            }
            for ask in &asks {
                let found = self.check_right(actor, ask)?;
                // A use of the role breakglass is never hidden behind another binding.
                binding = binding.filter(|known| rights.is_breakglass(known)).or(found);
            }
        }
        Ok(binding.cloned())
    }

    /// Checks that plans run each other one level deep at most. Errors: this one would go deeper.
    pub(crate) fn check_depth(&self, resource: &Resource) -> Result<(), Rejection> {
        let Some(plan) = RecoveryPlan::of(&resource.spec) else { return Ok(()) };
        let children: BTreeSet<&ResourceName> = plan.children();
        let is_deep = |(name, other): &(&ResourceName, &RecoveryPlan)| {
            let below = other.children();
            **name != resource.name
                && (children.contains(*name) && !below.is_empty()
                    || !children.is_empty() && below.contains(&resource.name))
        };
        let deep = RecoveryPlan::all(&self.data.resources).find(is_deep).map(|(name, _)| name);
        let Some(other) = deep.or(children.get(&resource.name).copied()) else { return Ok(()) };
        let problem = format!("a plan that another one runs cannot run plans; see plan {other}");
        Err(Rejection::InvalidSpec(spec_error("steps", problem)))
    }

    /// Carries out `ChangeRun`.
    pub(crate) fn order_run(
        &mut self,
        work: &mut ApplyContext<'_>,
        id: RunId,
        change: RunChange,
        reason: &str,
        rules: &[ResourceName],
    ) -> Result<Reply, Rejection> {
        let mut run = self.stored_run(id)?;
        check_sizes(reason, rules.len())?;
        self.check_rule_names(rules)?;
        for rule in rules {
            if !run.override_rules.contains(rule) {
                run.override_rules.push(rule.clone());
            }
        }
        check_sizes(reason, run.override_rules.len())?;
        let said = work.happenings.len();
        self.alter_run(work, run, change, reason)?;
        let service = self.data.runs.get(&id).and_then(|run| run.only_service());
        work.emit(service, Event::RunChanged { run: id, change, reason: reason.into() });
        // The order comes before its effects.
        work.happenings[said..].rotate_right(1);
        Ok(Reply::Done)
    }

    /// Changes a run in the name of the group. Errors: the change does not fit its state.
    pub(crate) fn change_run(
        &mut self,
        work: &mut ApplyContext<'_>,
        id: RunId,
        change: RunChange,
        reason: &str,
    ) -> Result<Reply, Rejection> {
        let run = self.stored_run(id)?;
        let service = run.only_service().cloned();
        self.alter_run(work, run, change, reason)?;
        let event = Event::RunChanged { run: id, change, reason: reason.into() };
        work.emit_as_group(service.as_ref(), event);
        Ok(Reply::Done)
    }

    fn stored_run(&self, id: RunId) -> Result<PlanRun, Rejection> {
        self.data.runs.get(&id).map(|run| PlanRun::clone(run)).ok_or_else(|| not_found("run", id))
    }

    fn alter_run(
        &mut self,
        work: &mut ApplyContext<'_>,
        mut run: PlanRun,
        change: RunChange,
        reason: &str,
    ) -> Result<(), Rejection> {
        let because = if reason.is_empty() { String::new() } else { format!(" ({reason})") };
        match change {
            RunChange::Rollback => {
                self.check_rollback(&run)?;
                if run.steps.last().is_some_and(|it| it.undo && it.state == StepState::Cancelled) {
                    run.steps.pop();
                }
                run.note = format!("a rollback was ordered{because}");
                (run.heading, run.paused, run.ended_at) = (Some(RunState::RolledBack), false, None);
            }
            _ if !run.is_open() => return Err(unfit(&run, change)),
            RunChange::Abort => {
                run.heading = Some(RunState::Aborted);
                self.cancel_steps(work, &mut run, true);
                run.note = format!(
                    "aborted{because}; nothing was undone, which `holdfast plan rollback {}` does",
                    run.id
                );
                self.end_run(work, &mut run, RunState::Aborted);
            }
            RunChange::Pause if run.heading.is_some() => return Err(unfit(&run, change)),
            RunChange::Pause => self.pause_run(&mut run, true),
            RunChange::Resume => self.resume_run(work, &mut run)?,
            RunChange::Approve | RunChange::Override => {
                self.approve_run(work, &mut run, change, &because)?
            }
        }
        if run.ended_at.is_none() {
            show_state(&mut run);
        }
        run.due = Some(self.data.at);
        self.store_run(run);
        Ok(())
    }

    /// Checks that a run can turn back. Errors: it does so already, or a later run took a service.
    fn check_rollback(&self, run: &PlanRun) -> Result<(), Rejection> {
        if run.state == RunState::RolledBack || run.heading == Some(RunState::RolledBack) {
            return Err(unfit(run, RunChange::Rollback));
        }
        if run.is_open() {
            return Ok(());
        }
        let later = self.data.runs.values().filter(|other| other.id > run.id);
        let later =
            later.filter(|it| it.parent != Some(run.id) && it.state != RunState::RolledBack);
        // An evacuation and a plan do not undo each other, unless they are about the same region.
        let is_evacuation = |run: &PlanRun| self.is_evacuation_run(run);
        let later = later.filter(|it| {
            it.spec.region == run.spec.region || !is_evacuation(it) && !is_evacuation(run)
        });
        let taken = later.filter_map(|other| Some((other, shared_service(run, other)?))).next();
        if let Some((other, id)) = taken {
            let problem = format!("the later run {} took service {id}", other.id);
            return Err(refused(problem, "roll that run back first, or run a plan back"));
        }
        if self.is_evacuation_run(run) && self.region_changed_by_run(run).is_none() {
            let problem = format!("a later evacuation or return has replaced run {}", run.id);
            return Err(refused(
                problem,
                "use `holdfast region evacuate` or `holdfast region return`",
            ));
        }
        self.check_free(run)
    }

    /// Begins or ends the pause of a run, and of the runs that its open steps started.
    fn pause_run(&mut self, run: &mut PlanRun, paused: bool) {
        let at = self.data.at;
        for id in run.open_steps().filter_map(|record| record.child) {
            let child = self.stored_run(id).ok().filter(|it| it.is_open() && it.heading.is_none());
            if let Some(mut child) = child {
                self.pause_run(&mut child, paused);
                self.store_run(PlanRun { due: Some(at), ..child });
            }
        }
        let was_paused = core::mem::replace(&mut run.paused, paused);
        for record in run.steps.iter_mut().filter(|record| was_paused && record.deadline.is_some())
        {
            // A ramp stood still meanwhile.
            let step = &run.spec.steps[usize::from(record.step)];
            if step.r#type == StepType::Ramp {
                record.deadline = Some(at + step.timeout());
            }
        }
    }

    /// Ends the pause, and gives each blocked step its whole time again.
    fn resume_run(
        &mut self,
        work: &mut ApplyContext<'_>,
        run: &mut PlanRun,
    ) -> Result<(), Rejection> {
        let blocked = places_of(run, StepState::Blocked);
        if !run.paused && blocked.is_empty() {
            return Err(unfit(run, RunChange::Resume));
        }
        self.pause_run(run, false);
        for place in blocked {
            let record = &mut run.steps[place];
            let step = &run.spec.steps[usize::from(record.step)];
            let restarts = step.r#type == StepType::Plan;
            if let Some(child) = record.child.filter(|_| restarts && !record.undo) {
                self.end_child(work, child, false);
            }
            for task in &mut record.tasks {
                let stage = if restarts { 0 } else { task.stage };
                let (service, call) = (task.service.take(), task.call);
                *task = StepTask { service, call, stage, ..StepTask::default() };
            }
            let is_approval = step.r#type == StepType::Approval;
            record.state = if is_approval { StepState::Waiting } else { StepState::Running };
            (record.deadline, record.note) = (Some(self.data.at + step.timeout()), String::new());
            emit_step(work, run, &run.steps[place]);
        }
        Ok(())
    }

    /// Gives the first open approval, or overrides the first blocked step.
    fn approve_run(
        &mut self,
        work: &mut ApplyContext<'_>,
        run: &mut PlanRun,
        change: RunChange,
        because: &str,
    ) -> Result<(), Rejection> {
        let actor = &work.entry.actor;
        let held =
            if change == RunChange::Approve { StepState::Waiting } else { StepState::Blocked };
        let place = places_of(run, held).first().copied().ok_or_else(|| unfit(run, change))?;
        let record = &run.steps[place];
        let (step, name) = (&run.spec.steps[usize::from(record.step)], name_of(run, record));
        if step.by_other {
            self.check_approver_is_other_person(actor, run, &name)?;
        }
        if !run.may_override(record) {
            let problem = format!("later steps rely on {name}, which is blocked: {}", record.note);
            let next_step = format!("remove the cause, then `holdfast plan resume {}`", run.id);
            return Err(refused(problem, next_step));
        }
        let (state, note) = match step.r#type {
            StepType::Approval => (StepState::Done, format!("approved by {}{because}", actor.name)),
            _ => (StepState::Overridden, format!("by {}{because}: {}", actor.name, record.note)),
        };
        self.note_writer_step(work, run, place, None, true);
        self.end_step(work, run, place, state, note);
        Ok(())
    }

    /// Checks the approver of a step with `by_other`. Errors: it is not another person.
    fn check_approver_is_other_person(
        &self,
        actor: &Actor,
        run: &PlanRun,
        name: &str,
    ) -> Result<(), Rejection> {
        let persons = self.index.rights.user_identity_matcher();
        persons.require_human_user(actor, "approve this step")?;
        let mut starter = run.by.clone();
        let is_starter = if self.data.logic_version < ANOTHER_PERSON {
            (actor.kind, &actor.name) == (starter.kind, &starter.name)
        } else {
            // The cluster starts the way back of a drill for whoever started the drill.
            if let Some(drill) = self.data.drills.running()
                && starter.kind == ActorKind::System
                && run.drill.as_ref() == Some(&drill.drill)
            {
                starter.name.clone_from(&drill.by);
            }
            persons.may_be_actor_or_token_issuer(&actor.name, &starter)
        };
        if is_starter || actor.kind != ActorKind::Person {
            let problem = format!("{name} needs a person other than {}", starter.name);
            let next_step = format!("have somebody else run `holdfast plan approve {}`", run.id);
            return Err(Rejection::Denied { problem, next_step });
        }
        Ok(())
    }

    /// Ends the run of a step that did not wait for it, unless it turns back.
    pub(super) fn end_child(&mut self, work: &mut ApplyContext<'_>, id: RunId, rolls_back: bool) {
        let change = if rolls_back { RunChange::Rollback } else { RunChange::Abort };
        if self.data.runs.get(&id).is_some_and(|child| child.is_open()) {
            // It is refused only if the run turns back already.
            let _turning = self.change_run(work, id, change, "its step has ended");
        }
    }

    /// Rolls back the run of a step, unless that has begun. Errors: it is refused.
    pub(super) fn turn_child_back(
        &mut self,
        work: &mut ApplyContext<'_>,
        id: RunId,
    ) -> Result<(), Rejection> {
        let child = self.data.runs.get(&id).ok_or_else(|| not_found("run", id))?;
        if child.heading.unwrap_or(child.state) == RunState::RolledBack {
            return Ok(());
        }
        self.change_run(work, id, RunChange::Rollback, "its step is undone").map(drop)
    }

    /// Carries out `ReportHeadroom`.
    pub(crate) fn report_headroom(
        &mut self,
        work: &mut ApplyContext<'_>,
        id: &ServiceId,
        pool: &PoolName,
        percent: u16,
    ) -> Result<Reply, Rejection> {
        let spec = self.data.services.get(id).ok_or_else(|| not_found("service", id))?.spec.clone();
        let exists = |name: &PoolName| spec.pools.iter().any(|one| one.name == *name);
        if !exists(pool) {
            return Err(not_found("pool", format!("{pool} of service {id}")));
        }
        let mut pools = self.data.headroom.get(id).cloned().unwrap_or_default();
        pools.retain(|name, _| exists(name));
        let report = Headroom { percent, at: self.data.at };
        pools.insert(pool.clone(), report);
        self.data.unindexed().headroom.insert(id.clone(), pools);
        self.apply_headroom_report(work, id, pool, report);
        self.unchecked.add_service(id);
        Ok(Reply::Done)
    }

    /// Carries out `RecordSeen`. An answer that has changed since the look does not count.
    pub(crate) fn record_seen(&mut self, id: RunId, seen: &[(ServiceId, Epoch)]) -> Reply {
        let stands = |(id, epoch): &&(ServiceId, Epoch)| {
            self.data.services.get(id).is_some_and(|service| service.epoch == *epoch)
        };
        let seen: BTreeSet<&ServiceId> = seen.iter().filter(stands).map(|(id, _)| id).collect();
        let at = self.data.at;
        let run = self.data.unindexed().runs.get_mut(&id).filter(|run| run.is_open());
        let Some(run) = run.map(Arc::make_mut) else { return Reply::Done };
        let verifies = |step: u16| run.spec.steps[usize::from(step)].r#type == StepType::Verify;
        let open = run.steps.iter_mut().filter(|record| verifies(record.step));
        for task in open.flat_map(|record| &mut record.tasks) {
            if task.service.as_ref().is_some_and(|id| seen.contains(id)) {
                task.stage = 1;
            }
        }
        run.due = Some(at);
        Reply::Done
    }
}

/// Returns the places of the steps in this state.
fn places_of(run: &PlanRun, state: StepState) -> Vec<usize> {
    (run.recent()..run.steps.len()).filter(|place| run.steps[*place].state == state).collect()
}

/// Returns the refusal of a change that does not fit the state of a run.
fn unfit(run: &PlanRun, change: RunChange) -> Rejection {
    let (id, state) = (run.id, run.state.label());
    let problem = format!("run {id} is in the state {state}, so it takes no {}", change.label());
    let shown = run.open_steps().find_map(|record| record.child).unwrap_or(id);
    refused(problem, format!("holdfast plan status {shown}"))
}
