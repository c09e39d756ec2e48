//! The start of a drill: what forbids it, what it is about, and its faults.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::format;
use alloc::string::{String, ToString};
use alloc::vec::Vec;
use core::time::Duration;

use holdfast_failover::outages::Outage;
use holdfast_failover::placement::InjectedFault;
use holdfast_failover::quorum::Verdict;
use holdfast_failover::recovery_time::{GroupTimes, Part, predict};
use holdfast_ops::resource::{Drill, DrillSignals, RecoveryPlan, ResourceSpec, StepType};
use holdfast_types::id::{AgentId, EndpointName, ResourceName, ServiceId};
use holdfast_types::logic_version::DRILL_DETECTION;
use holdfast_types::spec::Service;
use holdfast_types::stored;

use super::refusal;
use super::watch::{Ending, is_signal};
use crate::cluster::membership::MembershipChange;
use crate::failover::outages::outage_of;
use crate::log::command::{Actor, ActorKind, Rejection};
use crate::log::event::Event;
use crate::pipeline::ApplyContext;
use crate::recovery::drill::{DrillOutcome, DrillRun, DrillStage, DrillTimes, DrilledService};
use crate::recovery::run::{RunOf, RunRequest};
use crate::validate::not_found;
use crate::{ServiceState, State};

/// Returns the request for a run of a drill's plan.
pub(super) fn request_for(run: &DrillRun, plan: &ResourceName) -> RunRequest {
    RunRequest {
        of: RunOf::Plan(plan.clone()),
        reason: format!("run {} of drill {}", run.id, run.drill),
        ungraceful: false,
        override_rules: Vec::new(),
    }
}

impl State {
    /// Starts a drill, and returns the number of its run. Errors: what forbids the start.
    pub(super) fn start_drill(
        &mut self,
        work: &mut ApplyContext<'_>,
        name: &ResourceName,
        by: &Actor,
        reason: &str,
    ) -> Result<u64, Rejection> {
        let spec = Drill::named(&self.data.resources, name);
        let mut run = self.new_drill_run(name, spec.ok_or_else(|| not_found("drill", name))?, by);
        let refused = |why: String| {
            refusal(why, format!("when that has changed, run `holdfast drill run {name}`"))
        };
        self.check_drill(&run, by).map_err(refused)?;
        run.agent = self.agent_to_cut(&run.spec).map_err(refused)?;
        self.check_can_inject_dns_fault(&run.spec).map_err(refused)?;
        self.check_drill_plans(&run).map_err(refused)?;
        let (id, drill) = (run.id, name.clone());
        let event = Event::DrillStarted { run: id, drill, reason: reason.into() };
        match by.kind {
            ActorKind::System => work.emit_as_group(None, event),
            _ => work.emit(None, event),
        }
        if let Err(ending) = self.begin_drill(work, &mut run, by) {
            self.break_off_drill(work, &mut run, ending);
        }
        self.drills_mut().standings.entry(name.clone()).or_default().skipped.clear();
        self.put_drill_run(run);
        Ok(id)
    }

    /// Makes probes fail, or starts the recovery at once. Errors: the outcome, and its reason.
    fn begin_drill(
        &mut self,
        work: &mut ApplyContext<'_>,
        run: &mut DrillRun,
        by: &Actor,
    ) -> Result<(), Ending> {
        if let Some(id) = self.stranded_by(run) {
            let note = format!("{id} has no other endpoint that is up");
            return Err((DrillOutcome::CapacityCheckFailed, note));
        }
        if run.measures_detection {
            self.check_fault_headroom(run)?;
            self.fail_probes(work, run, by);
            return Ok(());
        }
        self.start_recovery(work, run, by)
    }

    /// Counts the endpoints as down, and starts the plan. Errors: the outcome, and its reason.
    pub(super) fn start_recovery(
        &mut self,
        work: &mut ApplyContext<'_>,
        run: &mut DrillRun,
        by: &Actor,
    ) -> Result<(), Ending> {
        self.check_fault_headroom(run)?;
        let until = run.deadline();
        for (id, service) in run.services.iter().filter(|(_, service)| !service.left.is_empty()) {
            let (drill, endpoints) = (run.drill.clone(), service.left.clone());
            let injected = self.inject_fault(work, id, InjectedFault { drill, endpoints, until });
            injected.map_err(|why| (DrillOutcome::Interrupted, format!("{id}: {why}")))?;
        }
        if let Some(plan) = &run.spec.plan {
            let request = request_for(run, plan);
            let started = self.start_run(work, &request, by.clone(), Some(run.drill.clone()));
            started.map_err(|why| (DrillOutcome::Failed, why.to_string()))?;
        }
        self.adopt_runs(run);
        Ok(())
    }

    /// Checks that the fault makes no move that needs an approval. Errors: the outcome, and why.
    fn check_fault_headroom(&self, run: &DrillRun) -> Result<(), Ending> {
        let mut hit = run.services.iter().filter(|(_, drilled)| !drilled.left.is_empty());
        let short = hit.find(|(id, drilled)| self.fault_lacks_headroom(id, &drilled.left));
        short.map_or(Ok(()), |(id, _)| {
            let note =
                format!("{id} has no other pool with headroom, so its failover needs an approval");
            Err((DrillOutcome::CapacityCheckFailed, note))
        })
    }

    fn new_drill_run(&self, name: &ResourceName, spec: &Drill, by: &Actor) -> DrillRun {
        let plans = RecoveryPlan::with_children(&self.data.resources, spec.plan.as_ref());
        let services = self.services_of_drill(spec);
        let specs: Vec<&Service> = services.iter().map(|service| &*service.spec).collect();
        let drilled = |service: &&Service| {
            let left = spec.fault.endpoints_of(service);
            (service.id.clone(), DrilledService { left, moved: false })
        };
        let measures_detection =
            self.data.logic_version >= DRILL_DETECTION && spec.fault.hits_endpoints();
        let detection = |service: &&Service| {
            let terms = predict(service, Duration::ZERO, GroupTimes::default()).terms;
            let parts = Part::ALL.into_iter().zip(terms);
            let computed =
                parts.filter(|(part, _)| !measures_detection || *part != Part::Detection);
            computed.map(|(_, term)| term.worst).sum::<Duration>()
        };
        // No cache keeps the answer of an exclusive service.
        let cached = services.iter().filter(|it| spec.moves() && !self.has_writer(&it.spec.id));
        let objectives = || specs.iter().map(|service| service.context.objectives);
        let of_plan = plans.first().and_then(|plan| plan.rto);
        let back = spec.back.as_ref().and_then(|to| RecoveryPlan::named(&self.data.resources, to));
        DrillRun {
            id: self.data.drills.runs.keys().next_back().map_or(1, |last| last + 1),
            drill: name.clone(),
            spec: spec.clone(),
            digest: stored::hash(&(spec, &plans, back, &specs), self.data.logic_version)
                .to_string(),
            by: by.name.clone(),
            stage: DrillStage::Recovering,
            outcome: DrillOutcome::Pending,
            note: String::new(),
            services: specs.iter().map(drilled).collect::<BTreeMap<_, _>>(),
            agent: None,
            runs: Vec::new(),
            times: DrillTimes { started_at: self.data.at, ..DrillTimes::default() },
            sight: None,
            detection: specs
                .iter()
                .filter(|_| spec.moves())
                .map(detection)
                .max()
                .unwrap_or_default(),
            ttl: cached.map(|service| service.ttl.served).max().unwrap_or_default(),
            rto: (spec.rto.or(of_plan).map(|rto| rto.0))
                .or_else(|| objectives().filter_map(|one| one.rto).min()),
            rpo: None,
            rpo_target: objectives().filter_map(|one| one.rpo).min(),
            sign_offs: Vec::new(),
            measures_detection,
        }
    }

    pub(crate) fn services_of_drill(&self, spec: &Drill) -> Vec<&ServiceState> {
        let plans = RecoveryPlan::with_children(&self.data.resources, spec.plan.as_ref());
        let all = self.data.services.values().map(|service| &**service);
        all.filter(|service| spec.covers(&plans, &service.spec)).collect()
    }

    /// Checks the fault of a new drill against its services, if it has any yet. Errors: a wrong name.
    pub(crate) fn check_fault(&self, declared: &ResourceSpec) -> Result<(), Rejection> {
        let ResourceSpec::Drill(drill) = declared else { return Ok(()) };
        let services = self.services_of_drill(drill);
        let specs: Vec<&Service> = services.iter().map(|service| &*service.spec).collect();
        if specs.is_empty() {
            return Ok(());
        }
        drill.fault.check_names(&specs).map_err(Rejection::InvalidSpec)
    }

    /// Checks that no drill has taken out an agent, if a change alters the quorum. Errors: one has.
    pub(crate) fn check_no_drill(&self, change: &MembershipChange) -> Result<(), Rejection> {
        let alters = matches!(change, MembershipChange::Promote(_) | MembershipChange::Remove(_));
        let run = self.data.drills.running().filter(|run| run.is_in_force() && run.agent.is_some());
        run.filter(|_| alters).map_or(Ok(()), |run| {
            let problem = format!("run {} of drill {} has taken out an agent", run.id, run.drill);
            Err(refusal(problem, format!("end it first: holdfast drill abort {}", run.id)))
        })
    }

    /// Checks the dry runs of the plans. Errors: the first step that would not pass now.
    fn check_drill_plans(&self, run: &DrillRun) -> Result<(), String> {
        let is_strict = self.moves_writer(run);
        let back = run.spec.back.iter().filter(|_| is_strict);
        for (place, plan) in run.spec.plan.iter().chain(back).enumerate() {
            let dry = self.dry_run(&request_for(run, plan)).map_err(|why| why.to_string())?;
            // A hook may bring up what later steps need, but no writer is stopped on that hope.
            let known = dry.steps.iter().take_while(|it| is_strict || it.kind != StepType::Hook);
            // A lack of capacity is an outcome, and the way back has room only after the move.
            let mut known =
                known.filter(|it| it.kind != StepType::Capacity || is_strict && place == 0);
            if let Some((step, problem)) =
                known.find_map(|it| Some((&it.step, it.problem.as_ref()?)))
            {
                return Err(format!("step {step} of plan {plan} would not pass: {problem}"));
            }
        }
        Ok(())
    }

    /// Checks that all is calm. Errors: what is not.
    fn check_drill(&self, run: &DrillRun, by: &Actor) -> Result<(), String> {
        // The entry that stops monitoring decides as it would have with monitoring.
        if self.data.monitoring_stopped.is_some_and(|index| index < self.data.index) {
            return Err("monitoring is stopped, so no alert could abort the drill".into());
        }
        if let Some(other) = self.data.drills.running() {
            return Err(format!("run {} of drill {} has not ended", other.id, other.drill));
        }
        let services = self.services_of_drill(&run.spec);
        let specs: Vec<&Service> = services.iter().map(|service| &*service.spec).collect();
        run.spec.fault.check_names(&specs).map_err(|wrong| wrong.problem)?;
        if let Some(freeze) = self.freeze_of_drill(run.services.keys(), by) {
            return Err(format!("freeze {freeze} is in force"));
        }
        let signals = [&run.spec.blocked_by, &run.spec.abort_on].map(DrillSignals::of);
        let mut alerts = self.data.alerts.iter();
        let signal = alerts.find(|one| signals.iter().any(|all| is_signal(all, one.0, one.1)));
        if let Some((key, _)) = signal {
            return Err(format!("alert {key} fires"));
        }
        run.services.keys().try_for_each(|id| self.check_drilled(id))?;
        self.check_writers(run)
    }

    fn check_drilled(&self, id: &ServiceId) -> Result<(), String> {
        self.check_not_ordered(id)?;
        let is_out = |service: &ServiceState| outage_of(&self.data, service) != Outage::None;
        if self.data.services.get(id).is_some_and(|service| is_out(service)) {
            return Err(format!("{id} has a real outage"));
        }
        let mut open = self.data.runs.values().filter(|run| run.is_open());
        if let Some(run) = open.find(|run| run.targets.contains_key(id)) {
            return Err(format!("plan {} is moving {id}", run.plan));
        }
        if let Some(record) =
            self.data.services.get(id).and_then(|it| it.guidance.evacuations().next())
        {
            return Err(format!("{record} of {id}"));
        }
        match self.placement_of(id) {
            Some(placement) => Err(format!("plan {} has moved {id}", placement.plan)),
            None => Ok(()),
        }
    }

    /// Returns a service that the fault leaves without an endpoint, unless a plan brings one up.
    fn stranded_by<'a>(&self, run: &'a DrillRun) -> Option<&'a ServiceId> {
        let has_other = |service: &ServiceState, left: &BTreeSet<EndpointName>| {
            let mut others = service.endpoints.iter().filter(|(name, _)| !left.contains(*name));
            others.any(|(_, endpoint)| endpoint.verdict == Verdict::Up)
        };
        let mut hit = run.services.iter().filter(|(id, drilled)| {
            run.spec.plan.is_none() && !drilled.left.is_empty() && !self.has_trigger(id)
        });
        let stranded = hit.find(|(id, drilled)| {
            !self.data.services.get(*id).is_some_and(|service| has_other(service, &drilled.left))
        });
        stranded.map(|(id, _)| id)
    }

    /// Checks that the agent whose DNS a drill stops can get a lease. Errors: why it cannot.
    fn check_can_inject_dns_fault(&self, spec: &Drill) -> Result<(), String> {
        let Some(name) = &spec.fault.dns else { return Ok(()) };
        let agent = self.data.agents.values().find(|state| state.agent.name == *name);
        if !agent.is_some_and(|state| state.roles.as_ref().is_none_or(|roles| roles.dns)) {
            return Err(format!("the group has no agent {name} that serves DNS"));
        }
        if self.data.membership.voters.len() < 3 {
            return Err("the group has fewer than three voters".into());
        }
        self.check_voters(None)
    }

    /// Returns the agent that a drill cuts off or kills. Errors: the group could not do without it.
    fn agent_to_cut(&self, spec: &Drill) -> Result<Option<AgentId>, String> {
        if !spec.fault.hits_agent() {
            return Ok(None);
        }
        let mut agents = self.data.agents.values().map(|state| &state.agent);
        let id = match &spec.fault.agent {
            Some(name) => {
                let agent = agents.find(|agent| agent.name == *name && agent.heard.is_some());
                agent.ok_or_else(|| format!("the group hears no observer {name}"))?.id
            }
            None => self.data.term.ok_or("no agent leads")?.1,
        };
        let membership = &self.data.membership;
        if membership.voters.len() < 3 {
            return Err("the group has fewer than three voters".into());
        }
        if membership.requested.is_some() {
            return Err("the members of the group are changing".into());
        }
        // The last agent may not have heard yet that its drill is over.
        let ends = self.data.drills.runs.values().filter(|run| run.agent.is_some());
        let last = ends.filter_map(|run| run.times.reverted_at).next_back();
        if last.is_some_and(|last| self.data.at.since(last) < 2 * DrillRun::LEASE) {
            return Err(format!("an agent was taken out less than {:?} ago", 2 * DrillRun::LEASE));
        }
        self.check_voters(None).map(|()| Some(id))
    }
}
