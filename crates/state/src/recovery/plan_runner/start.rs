//! Starts runs: copies the plan, finds its services with their pools, and divides them into waves.

use alloc::collections::BTreeMap;
use alloc::format;
use alloc::string::{String, ToString};
use alloc::sync::Arc;
use alloc::vec::Vec;

use holdfast_failover::overrides::LONGEST_REASON;
use holdfast_failover::placement::EVACUATE;
use holdfast_failover::quorum::Verdict;
use holdfast_ops::resource::{Direction, Period, Plain, PlanStep, RecoveryPlan, StepType, Trigger};
use holdfast_types::id::{PoolName, ResourceName, RunId, ServiceId};
use holdfast_types::spec::{Mode, Service};

use crate::log::command::{Actor, Rejection};
use crate::log::event::Event;
use crate::pipeline::ApplyContext;
use crate::recovery::run::{PlanRun, RunOf, RunPhases, RunRequest, RunState, RunTarget, waves};
use crate::validate::not_found;
use crate::{ServiceState, State};

/// Name of the built-in plan that ends an evacuation.
pub(super) const RETURN: &str = "return";
/// Most safety rules that a run overrides.
const MOST_RULES: usize = 16;

pub(super) fn refused(problem: String, next_step: impl Into<String>) -> Rejection {
    Rejection::Run { problem, next_step: next_step.into() }
}

/// Checks that a reason and a list of rules are not too long.
pub(super) fn check_sizes(reason: &str, rules: usize) -> Result<(), Rejection> {
    if reason.len() > LONGEST_REASON {
        return Err(Rejection::InvalidOrder("the reason is longer than 500 bytes".into()));
    }
    if rules > MOST_RULES {
        let what = String::from("overridden rules of a run");
        return Err(Rejection::LimitReached { what, limit: MOST_RULES as u64 });
    }
    Ok(())
}

impl State {
    /// Starts a run, which takes its first steps when runs advance next. Errors: it is refused.
    pub(crate) fn start_run(
        &mut self,
        work: &mut ApplyContext<'_>,
        request: &RunRequest,
        by: Actor,
        drill: Option<ResourceName>,
    ) -> Result<RunId, Rejection> {
        if request.reason.trim().is_empty() {
            let problem = "a run needs a reason: whoever is on call next must know why";
            return Err(Rejection::InvalidOrder(problem.into()));
        }
        let run = PlanRun { drill, ..self.prepare_run(request, by)? };
        match self.region_for_new_run(&request.of) {
            Some(region) => {
                self.check_no_open_evacuation_run(region)?;
                self.begin_evacuation_run(work, &run, region);
            }
            None => self.check_free(&run)?,
        }
        Ok(self.admit_run(work, run))
    }

    /// Starts the run of the plan that a step names.
    pub(super) fn start_child(
        &mut self,
        work: &mut ApplyContext<'_>,
        parent: &PlanRun,
        step: &PlanStep,
    ) -> Result<RunId, Rejection> {
        let child = step.plan.as_ref().and_then(|name| parent.children.get_key_value(name));
        let (name, spec) = child.ok_or_else(|| not_found("plan", step.name()))?;
        let request = RunRequest {
            of: RunOf::Plan(name.clone()),
            reason: parent.reason.clone(),
            ungraceful: parent.ungraceful,
            override_rules: parent.override_rules.clone(),
        };
        let mut run = self.lay_out(name.clone(), spec.clone(), &request, parent.by.clone())?;
        (run.parent, run.drill) = (Some(parent.id), parent.drill.clone());
        self.check_free(&run)?;
        Ok(self.admit_run(work, run))
    }

    fn admit_run(&mut self, work: &mut ApplyContext<'_>, run: PlanRun) -> RunId {
        self.preempt_runs(work, &run);
        let (id, plan, reason) = (run.id, run.plan.clone(), run.reason.clone());
        let services = u32::try_from(run.targets.len()).unwrap_or(u32::MAX);
        let event = Event::RunStarted { run: id, plan, reason, services };
        if run.parent.is_none() && run.by == work.entry.actor {
            work.emit(run.only_service(), event);
        } else {
            work.emit_as_group(run.only_service(), event);
        }
        self.store_run(run);
        id
    }

    /// Returns the run that a request would start now. Errors: its plan cannot run.
    pub(super) fn prepare_run(
        &self,
        request: &RunRequest,
        by: Actor,
    ) -> Result<PlanRun, Rejection> {
        check_sizes(&request.reason, request.override_rules.len())?;
        self.check_rule_names(&request.override_rules)?;
        let (name, spec) = self.plan_of(&request.of)?;
        let mut children = BTreeMap::new();
        for child in spec.children() {
            let plan = RecoveryPlan::named(&self.data.resources, child);
            let plan = plan.ok_or_else(|| not_found("plan", child))?;
            children.insert(child.clone(), Arc::new(plan.clone()));
        }
        let mut run = self.lay_out(name, Arc::new(spec), request, by)?;
        run.children = children;
        if run.is_triggered() {
            self.add_waits(&mut run);
        }
        Ok(run)
    }

    /// Puts the waits of a triggered run before its steps: a hold-down, and then an approval.
    fn add_waits(&self, run: &mut PlanRun) {
        let services = run.targets.keys().filter_map(|id| self.data.services.get(id));
        let rules: Vec<_> = services.map(|service| &service.spec.failover).collect();
        let is_back = run.spec.direction == Direction::Back;
        let plan = Arc::make_mut(&mut run.spec);
        let step =
            |kind, name| PlanStep { name: ResourceName::new(name).ok(), ..PlanStep::of(kind) };
        // A writer never returns without a person.
        if plan.trigger == Trigger::Ask || is_back && rules.iter().any(|it| it.exclusive.is_some())
        {
            plan.steps.insert(0, PlanStep { once: true, ..step(StepType::Approval, "start") });
            run.phases.decided_at.take_if(|_| !is_back);
        }
        if is_back {
            let duration = rules.iter().map(|rules| Period(rules.hold_down)).max();
            plan.steps.insert(0, PlanStep { duration, ..step(StepType::Bake, "hold-down") });
        }
    }

    /// Returns the name and the content of a declared or built-in plan.
    pub(crate) fn plan_of(&self, of: &RunOf) -> Result<(ResourceName, RecoveryPlan), Rejection> {
        let (region, to, back, wave_size) = match of {
            RunOf::Plan(name) => {
                let plan = RecoveryPlan::named(&self.data.resources, name);
                return Ok((name.clone(), plan.ok_or_else(|| not_found("plan", name))?.clone()));
            }
            RunOf::Region { region, to, back, wave_size } => (region, to, *back, *wave_size),
        };
        let (name, direction, moves): (_, _, &[StepType]) = match to {
            _ if back => (RETURN, Direction::Back, &[StepType::Release]),
            Some(_) => (EVACUATE, Direction::Away, &[StepType::Switch, StepType::Drain]),
            None => (EVACUATE, Direction::Away, &[StepType::Drain]),
        };
        let mut steps: Vec<_> =
            [StepType::Check].iter().chain(moves).copied().map(PlanStep::of).collect();
        if self.region_for_new_run(of).is_some() {
            // A stored evacuation needs only the last step.
            steps.drain(..moves.len());
        }
        let plan = RecoveryPlan {
            steps,
            direction,
            region: Some(region.clone()),
            to: to.clone().filter(|_| !back),
            wave_size,
            ..RecoveryPlan::default()
        };
        plan.validate().map_err(Rejection::InvalidSpec)?;
        Ok((ResourceName::new(name).expect("the constants above are names"), plan))
    }

    /// Returns the services that a plan names, or that have a pool in its region.
    pub(crate) fn services_of(&self, plan: &RecoveryPlan) -> Vec<&ServiceState> {
        let services = &self.data.services;
        match plan.region {
            Some(_) => {
                services.values().filter(|it| plan.covers(&it.spec)).map(|it| &**it).collect()
            }
            None => plan.services.iter().filter_map(|id| Some(&**services.get(id)?)).collect(),
        }
    }

    fn lay_out(
        &self,
        plan: ResourceName,
        spec: Arc<RecoveryPlan>,
        request: &RunRequest,
        by: Actor,
    ) -> Result<PlanRun, Rejection> {
        let at = self.data.at;
        let mut run = PlanRun {
            id: RunId(self.data.runs.keys().last().map_or(1, |last| last.0 + 1)),
            plan,
            spec,
            children: BTreeMap::new(),
            by,
            reason: request.reason.clone(),
            parent: None,
            drill: None,
            ungraceful: request.ungraceful,
            override_rules: request.override_rules.clone(),
            state: RunState::Running,
            heading: None,
            note: String::new(),
            paused: false,
            started_at: at,
            ended_at: None,
            targets: BTreeMap::new(),
            left_out: Vec::new(),
            waves: 1,
            steps: Vec::new(),
            phases: RunPhases { decided_at: Some(at), ..RunPhases::default() },
            due: Some(at),
        };
        let moved = self.choose_targets(&mut run, &request.of)?;
        let waves = waves(&moved, run.spec.wave_size);
        if waves.len() > PlanRun::MOST_WAVES {
            let problem = format!("a run has at most {} waves", PlanRun::MOST_WAVES);
            return Err(refused(problem, "raise wave_size, or divide the plan"));
        }
        for (wave, services) in (0..).zip(waves) {
            run.waves = wave + 1;
            for id in services {
                run.targets.entry(id.clone()).and_modify(|target| target.wave = wave);
            }
        }
        self.date_failure(&mut run);
        Ok(run)
    }

    /// Gives a run its targets, and returns their declarations. Errors: one has nowhere to go.
    fn choose_targets(&self, run: &mut PlanRun, of: &RunOf) -> Result<Vec<&Service>, Rejection> {
        let spec = run.spec.clone();
        let mut moved = Vec::new();
        let is_stored = self.region_for_new_run(of).is_some();
        let is_return = is_stored && spec.direction == Direction::Back;
        // If the destination exists at all, a service that lacks it still leaves the region.
        let has_destination =
            |service: &&ServiceState| !spec.destinations(&service.spec).is_empty();
        let anywhere = (is_stored && self.services_of(&spec).iter().any(has_destination))
            .then(|| RecoveryPlan { to: None, ..RecoveryPlan::clone(&spec) });
        for service in self.services_of(&spec) {
            let id = &service.spec.id;
            let stays = match of {
                RunOf::Region { back: true, .. } if !is_evacuated(service, &spec) => continue,
                // Without a switchover hook, only a plan of its own knows how to move a writer.
                RunOf::Region { region, .. } => self.is_writer_immovable(service, region),
                RunOf::Plan(_) => run.is_triggered() && !self.follows_triggers(service),
            };
            let target = self
                .target_of(service, &spec)
                .or_else(|| self.target_of(service, anywhere.as_ref()?));
            match target.filter(|_| !stays) {
                Some(mut target) => {
                    target.ungraceful = run.ungraceful || self.are_down(id, &target.from);
                    if is_stored {
                        let served = &service.selection.served;
                        target.from.retain(|pool| served.iter().any(|it| it.pool == *pool));
                    }
                    run.targets.insert(id.clone(), target);
                    moved.push(&*service.spec);
                }
                None if stays || spec.region.is_some() => run.left_out.push(id.clone()),
                None => {
                    let problem = format!("service {id} has no pools for from and to of the plan");
                    return Err(refused(problem, "correct the plan, or give the pools endpoints"));
                }
            }
        }
        // A stored evacuation is of use even if only later services can follow it.
        let is_worth_storing = is_return
            || is_stored && !run.left_out.is_empty() && (spec.to.is_none() || anywhere.is_some());
        if moved.is_empty() && spec.has_services() && !is_worth_storing {
            return Err(nothing_to_move(run, of));
        }
        Ok(moved)
    }

    /// Returns `true` if neither a pause nor observe mode keeps verdicts from moving a service.
    pub(super) fn follows_triggers(&self, service: &ServiceState) -> bool {
        service.spec.failover.mode != Mode::Observe && self.paused_until(&service.spec.id).is_none()
    }

    /// Returns the pools that a service leaves and goes to; `None` if it lacks a declared one.
    pub(crate) fn target_of(
        &self,
        service: &ServiceState,
        plan: &RecoveryPlan,
    ) -> Option<RunTarget> {
        let (spec, active) = (&service.spec, service.selection.active.as_ref());
        let mut from: Vec<PoolName> = plan.sources(spec).iter().map(|it| it.name.clone()).collect();
        if from.is_empty() && plan.source().is_some() {
            return None;
        }
        let mut pools = plan.destinations(spec);
        if plan.source().is_none() && plan.destination().is_none() {
            pools.retain(|pool| Some(&pool.name) != active);
        }
        let is_drained =
            |pool: &PoolName| plan.destination().is_none() && service.guidance.drains(pool);
        pools.retain(|pool| !is_drained(&pool.name));
        let up = pools.iter().find(|pool| self.check_up(&spec.id, &pool.name).is_ok());
        let to = up.or(pools.first())?.name.clone();
        if plan.source().is_none() {
            from.extend(active.filter(|active| **active != to).cloned());
        }
        // Hooks get the first pool.
        from.sort_by_key(|pool| Some(pool) != active);
        let (lag, baseline, before) = (None, None, None);
        Some(RunTarget { wave: 0, from, to, ungraceful: false, lag, baseline, before })
    }

    /// Notes when the old place of a run away failed, if it did.
    fn date_failure(&self, run: &mut PlanRun) {
        if run.spec.direction != Direction::Away {
            return;
        }
        let failed = run.targets.iter().filter(|(id, target)| self.are_down(id, &target.from));
        let endpoints = failed.filter_map(|(id, target)| {
            let service = self.data.services.get(id)?;
            let left =
                service.spec.endpoints().filter(|(pool, _)| target.from.contains(&pool.name));
            let left = left.filter_map(|(_, one)| service.endpoints.get(&one.name));
            left.filter(|one| one.verdict == Verdict::Down).max_by_key(|one| one.since)
        });
        if let Some(first) = endpoints.min_by_key(|one| one.since) {
            (run.phases.failed_at, run.phases.detected_at) = (first.probed_at, Some(first.since));
        }
    }

    /// Checks that there is room for a run, and that no other one has its services.
    pub(super) fn check_free(&self, run: &PlanRun) -> Result<(), Rejection> {
        if self.region_changed_by_run(run).is_some() {
            return Ok(());
        }
        let open = || {
            self.data
                .runs
                .values()
                .filter(|other| other.is_open() && self.region_changed_by_run(other).is_none())
        };
        if open().count() >= PlanRun::MOST_OPEN {
            let what = "open runs".to_string();
            return Err(Rejection::LimitReached { what, limit: PlanRun::MOST_OPEN as u64 });
        }
        for other in open().filter(|other| other.id != run.id && Some(other.id) != run.parent) {
            let problem = match shared_service(run, other) {
                Some(_) if self.preempts(run, other) => continue,
                Some(id) => format!("run {} of plan {} has service {id}", other.id, other.plan),
                None if other.plan == run.plan && run.spec.region.is_none() => {
                    format!("run {} of plan {} is open", other.id, other.plan)
                }
                None => continue,
            };
            let next_step = format!("wait for it, or end it: holdfast plan abort {}", other.id);
            return Err(refused(problem, next_step));
        }
        Ok(())
    }
}

/// Returns the refusal of a run that would have no service.
fn nothing_to_move(run: &PlanRun, of: &RunOf) -> Rejection {
    if let RunOf::Region { region, back: true, .. } = of {
        let problem = format!("region {region} is not evacuated");
        return refused(problem, "`holdfast plan history` shows the evacuations and returns");
    }
    let region = run.spec.region.as_ref().map(|region| format!(" of region {region}"));
    let to = run.spec.destination().map(|place| format!(" to {place}"));
    let (region, to) = (region.unwrap_or_default(), to.unwrap_or_default());
    let problem = format!("plan {} can move no service{region}{to}", run.plan);
    let next_step = "compare these places with the regions and names of pools; an exclusive \
                     service needs its own plan";
    refused(problem, next_step)
}

/// Returns `true` if an evacuation keeps a service away from the place that a plan returns to.
fn is_evacuated(service: &ServiceState, plan: &RecoveryPlan) -> bool {
    plan.destinations(&service.spec).iter().any(|pool| service.guidance.evacuates(&pool.name))
}

/// Returns a service that two runs have in common.
pub(super) fn shared_service<'a>(one: &'a PlanRun, other: &'a PlanRun) -> Option<&'a ServiceId> {
    let (few, many) =
        if one.targets.len() < other.targets.len() { (one, other) } else { (other, one) };
    few.targets.keys().find(|id| many.targets.contains_key(*id))
}
