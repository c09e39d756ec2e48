//! Follows the running drill: what ends it early, how far the recovery is, and its result.

use alloc::format;
use alloc::string::{String, ToString};
use alloc::vec::Vec;

use holdfast_failover::overrides::Order;
use holdfast_failover::quorum::Verdict;
use holdfast_failover::site_loss::SiteLoss;
use holdfast_ops::alert::{Alert, AlertFamily, AlertKey};
use holdfast_ops::resource::{Drill, DrillSignals, Period, StepType};
use holdfast_types::id::{AgentId, ServiceId};
use holdfast_types::logic_version::BUDGETS_BY_TIER;
use holdfast_types::spec::Settings;
use holdfast_types::time::Timestamp;

use crate::State;
use crate::failover::deliveries::describe_delivery_lag;
use crate::log::event::Event;
use crate::pipeline::ApplyContext;
use crate::recovery::drill::{DrillOutcome, DrillRun, DrillStage, DrilledService};
use crate::recovery::run::{PlanRun, RunState, StepState};

/// An outcome with its reason.
pub(super) type Ending = (DrillOutcome, String);

/// Returns `true` if an alert fires and is one of the signals; those about drills never are.
pub(super) fn is_signal(signals: &DrillSignals, key: &AlertKey, alert: &Alert) -> bool {
    use AlertFamily::{DrillFailed, DrillOverdue, DrillRunning};
    alert.is_firing()
        && signals.include(&alert.labels)
        && !matches!(key.family(), Some(DrillFailed | DrillOverdue | DrillRunning))
}

/// Returns the end of a drill by a run of a plan that does not go on.
fn ending_by(run: &PlanRun) -> Option<Ending> {
    let lacks_capacity = run.steps.iter().any(|record| {
        matches!(record.state, StepState::Blocked | StepState::Failed)
            && run.declared(record).is_some_and(|step| step.r#type == StepType::Capacity)
    });
    let has_failed = run.steps.iter().any(|record| record.state == StepState::Failed);
    let outcome = match run.state {
        RunState::Blocked | RunState::Failed | RunState::RollingBack | RunState::RolledBack
            if lacks_capacity =>
        {
            DrillOutcome::CapacityCheckFailed
        }
        RunState::Failed => DrillOutcome::Failed,
        RunState::RollingBack | RunState::RolledBack if has_failed => DrillOutcome::Failed,
        RunState::Aborted | RunState::RollingBack | RunState::RolledBack => {
            DrillOutcome::Interrupted
        }
        _ => return None,
    };
    Some((outcome, format!("run {} of plan {} stopped: {}", run.id, run.plan, run.note)))
}

/// Explains why the leader's DNS queries did not confirm a recovery.
fn explain_unconfirmed_recovery(run: &DrillRun) -> String {
    match &run.spec.fault.dns {
        Some(agent) => format!(
            "DNS was not confirmed to work without agent {agent}; every zone needs another name \
             server that answers, so check that agent's log"
        ),
        None => "DNS did not give the new answers".into(),
    }
}

/// Compares a complete recovery with its targets.
fn compare_with_recovery_targets(run: &DrillRun, loss: SiteLoss, settings: &Settings) -> Ending {
    for (what, took, target) in
        [("recovery time", run.worst_recovery(), run.rto), ("lag", run.rpo, run.rpo_target)]
    {
        if let Some((took, target)) = took.zip(target).filter(|(took, target)| took > target) {
            let note = format!("the {what} of {} exceeds {}", Period(took), Period(target));
            return (DrillOutcome::Failed, note);
        }
    }
    if loss.exceeds_panic_threshold(settings) {
        let note = "a real outage would reach panic_percent and keep dead endpoints in DNS; run `holdfast doctor`";
        return (DrillOutcome::Failed, note.into());
    }
    let budget_wait = loss.wait(settings);
    if budget_wait.is_zero() {
        return (DrillOutcome::Succeeded, String::new());
    }
    let note = format!(
        "a real outage would take {} longer because of the cluster's limits; run `holdfast doctor`",
        Period(budget_wait)
    );
    match run.worst_recovery().zip(run.rto) {
        Some((took, rto)) if took + budget_wait > rto => (DrillOutcome::Failed, note),
        _ => (DrillOutcome::Succeeded, note),
    }
}

impl State {
    /// Returns what a real outage like the drill's would ask of the group's limits.
    ///
    /// A drill uses no budget itself, because a real outage may need it.
    fn simulated_outage_impact(&self, run: &DrillRun) -> SiteLoss {
        let mut loss = SiteLoss::default();
        if self.data.logic_version < BUDGETS_BY_TIER {
            return loss;
        }
        let moving = run.services.keys().filter(|id| self.would_fault_move_traffic(id));
        for service in moving.filter_map(|id| self.data.services.get(id)) {
            let active = service.automatic.active.as_ref().and_then(|it| service.pool_named(it));
            loss.add(&service.spec, active, |_, endpoint| service.guidance.fails(&endpoint.name));
        }
        SiteLoss { endpoints: self.index.census.total.all, ..loss }
    }

    /// Takes the running drill as far as it can go. Returns `true` if its stage has changed.
    pub(crate) fn advance_drill(&mut self, work: &mut ApplyContext<'_>) -> bool {
        let Some(stored) = self.data.drills.running().cloned() else { return false };
        let mut run = DrillRun::clone(&stored);
        if run.is_in_force() {
            self.adopt_runs(&mut run);
            self.follow_recovery(&mut run);
            if let Some(ending) = self.early_end(work, &run).or_else(|| self.late_end(&run)) {
                self.break_off_drill(work, &mut run, ending);
            } else if self.is_complete(&run)
                && self.data.at >= run.deadline().min(self.held_until(&run))
            {
                let ending = compare_with_recovery_targets(
                    &run,
                    self.simulated_outage_impact(&run),
                    &self.data.settings,
                );
                self.revert_drill(work, &mut run, ending);
            }
        } else {
            self.follow_revert(work, &mut run);
        }
        let has_turned = run.stage != stored.stage;
        if run != *stored {
            self.put_drill_run(run);
        }
        has_turned
    }

    /// Returns the next time at which a run goes on without any other change.
    pub(super) fn drill_due(&self, run: &DrillRun) -> Timestamp {
        let next = match run.stage {
            DrillStage::Recovering if self.awaits_detection() => self.next_heartbeat_expiry(run),
            DrillStage::Recovering if run.spec.fault.leader => Some(self.data.warm_up_until),
            DrillStage::Holding => Some(self.held_until(run)),
            DrillStage::Reverting => run.times.reverted_at.map(|at| Timestamp(at.0 + 1)),
            _ => None,
        };
        next.filter(|next| *next > self.data.at).map_or(run.deadline(), |at| at.min(run.deadline()))
    }

    /// Adds the runs that the drill or its fault has started, with the endpoints that they leave.
    pub(super) fn adopt_runs(&self, run: &mut DrillRun) {
        for plan in self.data.runs.values() {
            let is_ours =
                plan.drill.as_ref() == Some(&run.drill) && plan.started_at >= run.times.started_at;
            if !is_ours || run.runs.contains(&plan.id) {
                continue;
            }
            run.runs.push(plan.id);
            for (id, target) in &plan.targets {
                let service = self.data.services.get(id);
                let endpoints = service.into_iter().flat_map(|service| service.spec.endpoints());
                let left = endpoints.filter(|(pool, _)| target.from.contains(&pool.name));
                let left = left.map(|(_, endpoint)| endpoint.name.clone());
                run.services.entry(id.clone()).or_default().left.extend(left);
            }
        }
    }

    /// Returns the runs of plans that belong to a drill.
    pub(super) fn plan_runs<'a>(&'a self, run: &'a DrillRun) -> impl Iterator<Item = &'a PlanRun> {
        run.runs.iter().filter_map(|id| self.data.runs.get(id)).map(|plan| &**plan)
    }

    /// Notes the moments of the recovery.
    fn follow_recovery(&self, run: &mut DrillRun) {
        let at = self.data.at;
        run.rpo = self.plan_runs(run).filter_map(PlanRun::rpo).max();
        self.note_detection(run);
        if run.stage == DrillStage::Recovering && self.has_recovered(run) {
            let phases: Vec<_> = self.plan_runs(run).map(|plan| plan.phases).collect();
            run.times.decided_at = phases.iter().filter_map(|one| one.decided_at).min();
            run.times.acted_at = phases.iter().filter_map(|one| one.acted_at).max();
            run.times.switched_at = Some(at);
            run.stage = DrillStage::Propagating;
            let started_at = run.times.started_at;
            for (id, drilled) in &mut run.services {
                let service = self.data.services.get(id);
                drilled.moved = self.has_left(id, drilled)
                    && service.is_some_and(|service| service.selected_at >= started_at);
            }
            // Only a query can confirm that an agent's DNS has stopped.
            if run.services.is_empty() && run.spec.fault.dns.is_none() {
                (run.stage, run.times.seen_at) = (DrillStage::Holding, Some(at));
            }
        }
        if run.stage == DrillStage::Holding {
            let verified = self.plan_runs(run).filter_map(|plan| plan.phases.seen_at).max();
            run.times.seen_at = run.times.seen_at.max(verified);
        }
    }

    /// Ends the phase `detect` once all parts of the fault are detected.
    pub(super) fn note_detection(&self, run: &mut DrillRun) {
        let is_detected = match run.agent {
            Some(_) => self.has_noticed_cut(run),
            None => run.measures_detection,
        };
        if is_detected && !self.awaits_detection() {
            run.times.detected_at.get_or_insert(self.data.at);
        }
    }

    fn has_noticed_cut(&self, run: &DrillRun) -> bool {
        let Some(agent) = run.agent else { return false };
        match run.spec.fault.leader {
            true => self.data.term.is_some_and(|(_, leader)| leader != agent),
            false => self.is_silent(agent),
        }
    }

    /// Returns `true` if a service had endpoints to leave, and answers with others.
    pub(super) fn has_left(&self, id: &ServiceId, drilled: &DrilledService) -> bool {
        let served = self.data.services.get(id).map(|service| service.selection.served.as_slice());
        let served = served.unwrap_or_default();
        !drilled.left.is_empty()
            && !served.is_empty()
            && served.iter().all(|one| !drilled.left.contains(&one.endpoint))
    }

    /// Returns `true` if the services have moved, and the group works without the cut-off agent.
    fn has_recovered(&self, run: &DrillRun) -> bool {
        if self.awaits_detection() {
            return false;
        }
        // A new leader moves nothing during its warm-up.
        let warms_up = run.spec.fault.leader && self.data.at < self.data.warm_up_until;
        if run.agent.is_some() && (run.times.detected_at.is_none() || warms_up) {
            return false;
        }
        // A new writer takes writes only after the hooks that follow its switch.
        if self.moves_writer(run) && !self.plans_have_succeeded(run) {
            return false;
        }
        let stays = |(id, drilled): &(&ServiceId, &DrilledService)| !self.has_left(id, drilled);
        let mut staying = run.services.iter().filter(stays).peekable();
        if staying.peek().is_none() && !run.services.is_empty() {
            return true;
        }
        // A plan need not move every service, but a fault must.
        let is_hit = staying.any(|(_, drilled)| !drilled.left.is_empty());
        self.plans_have_succeeded(run) && !(is_hit && run.spec.fault.hits_endpoints())
    }

    pub(super) fn plans_have_succeeded(&self, run: &DrillRun) -> bool {
        let mut own = self.plan_runs(run).filter(|plan| plan.parent.is_none());
        own.all(|plan| plan.state == RunState::Succeeded)
    }

    fn held_until(&self, run: &DrillRun) -> Timestamp {
        let ends = self.plan_runs(run).filter_map(|plan| plan.ended_at);
        let since = ends.chain(run.times.seen_at).max().unwrap_or_default();
        since + run.spec.hold.map(|hold| hold.0).unwrap_or_default()
    }

    /// Returns `true` if clients have the new answers, and the plan has ended.
    fn is_complete(&self, run: &DrillRun) -> bool {
        run.stage == DrillStage::Holding && !self.plan_runs(run).any(PlanRun::is_open)
    }

    /// Describes the first service of a drill whose answer a DNS provider lacks.
    pub(super) fn describe_undelivered_answer(&self, run: &DrillRun) -> Option<String> {
        run.services.keys().find_map(|id| {
            let delivery = self.data.services.get(id)?.oldest_pending_delivery()?;
            Some(format!("{id}: {}", describe_delivery_lag(delivery, &self.data.failing_providers)))
        })
    }

    /// Returns the end of a drill that has no time left for its recovery.
    fn late_end(&self, run: &DrillRun) -> Option<Ending> {
        if self.data.at < run.deadline() || self.is_complete(run) {
            return None;
        }
        let open = self.plan_runs(run).find(|plan| plan.is_open());
        let missing = match (open, run.stage) {
            (Some(plan), _) => {
                format!("run {} of plan {} was {}", plan.id, plan.plan, plan.state.label())
            }
            (None, _) if self.awaits_detection() => self.why_undetected(run),
            (None, DrillStage::Propagating) => self
                .describe_undelivered_answer(run)
                .unwrap_or_else(|| explain_unconfirmed_recovery(run)),
            (None, _) if run.agent.is_some() && run.times.detected_at.is_none() => {
                "the group had not noticed that the agent is gone".into()
            }
            (None, _) => "clients had not moved".into(),
        };
        Some((DrillOutcome::Failed, format!("after {}, {missing}", run.spec.duration)))
    }

    /// Returns the end of a drill by a signal, by its plan, or by something that outranks it.
    fn early_end(&self, work: &ApplyContext<'_>, run: &DrillRun) -> Option<Ending> {
        let mut own = self.plan_runs(run).filter(|plan| plan.parent.is_none());
        let outranked = || self.check_rank(work, run).err();
        self.signal_in(work, run)
            .or_else(|| own.find_map(ending_by))
            .or_else(|| outranked().map(|note| (DrillOutcome::Interrupted, note)))
    }

    /// Returns the end of a drill by an alert that has begun in this entry.
    fn signal_in(&self, work: &ApplyContext<'_>, run: &DrillRun) -> Option<Ending> {
        let began = work.happenings.iter().filter_map(|(_, happening)| match &happening.event {
            Event::AlertBegan { key, .. } => Some((key, &**self.data.alerts.get(key)?)),
            _ => None,
        });
        // The drill's own plan may wait for an approval, or notify people.
        let is_own = |alert: &Alert| {
            let mut own = run.runs.iter().map(ToString::to_string);
            alert.outside.is_none() && own.any(|id| id == alert.labels.get("run"))
        };
        let began: Vec<(&AlertKey, &Alert)> = began.filter(|(_, alert)| !is_own(alert)).collect();
        if began.is_empty() {
            return None;
        }
        let kinds = [
            (&run.spec.abort_on, DrillOutcome::Failed),
            (&run.spec.blocked_by, DrillOutcome::Interrupted),
        ];
        kinds.into_iter().find_map(|(written, outcome)| {
            let signals = DrillSignals::of(written);
            let (_, alert) = began.iter().find(|(key, alert)| is_signal(&signals, key, alert))?;
            Some((outcome, format!("an alert fired: {}", alert.labels)))
        })
    }

    /// Checks that no real failure and no order has come. Errors: the one that has.
    fn check_rank(&self, work: &ApplyContext<'_>, run: &DrillRun) -> Result<(), String> {
        if Drill::named(&self.data.resources, &run.drill).is_none() {
            return Err("the drill was deleted".into());
        }
        if self.data.monitoring_stopped.is_some() {
            return Err("monitoring stopped".into());
        }
        for (_, happening) in &work.happenings {
            let Some(id) = &happening.service else { continue };
            let Some(drilled) = run.services.get(id) else { continue };
            match &happening.event {
                // A plan may itself stop what clients leave.
                Event::VerdictChanged { endpoint, to: Verdict::Down, .. }
                    if !drilled.left.contains(endpoint) || self.awaits_detection() =>
                {
                    return Err(format!("endpoint {endpoint} of {id} has really failed"));
                }
                Event::ServiceDeleted => return Err(format!("{id} was deleted")),
                _ => {}
            }
        }
        run.services.keys().try_for_each(|id| self.check_not_ordered(id))?;
        if let Some(id) = run.services.keys().find(|id| self.has_lost_fault(run, id)) {
            return Err(format!("{id} needs the endpoints that counted as down"));
        }
        if run.agent.is_some() || run.spec.fault.dns.is_some() {
            self.check_voters(run.agent)?;
        }
        // It returns by itself when the others lack a quorum.
        let is_back =
            run.agent.is_some() && run.times.detected_at.is_some() && !self.has_noticed_cut(run);
        if is_back && self.data.at < run.deadline() {
            return Err("the agent has returned before the end of the drill".into());
        }
        Ok(())
    }

    /// Returns `true` if a fault has ended before its time, because nothing else is up.
    fn has_lost_fault(&self, run: &DrillRun, id: &ServiceId) -> bool {
        let service = self.data.services.get(id).filter(|one| one.guidance.fault.is_none());
        self.data.at < run.deadline()
            && !self.awaits_detection()
            && service.is_some_and(|one| !run.spec.fault.endpoints_of(&one.spec).is_empty())
    }

    /// Checks that no operator holds a service. Errors: the pause or the override.
    pub(super) fn check_not_ordered(&self, id: &ServiceId) -> Result<(), String> {
        if self.paused_until(id).is_some() {
            return Err(format!("automatic moves of {id} are paused"));
        }
        match self.orders_of(id).find(|order| !matches!(order.order, Order::LowerTtl(_))) {
            Some(order) => Err(format!("{id} has override {}", order.id)),
            None => Ok(()),
        }
    }

    /// Checks that the group hears all voters but one. Errors: a silent one.
    pub(super) fn check_voters(&self, but: Option<AgentId>) -> Result<(), String> {
        let mut others = self.data.membership.voters.iter().filter(|id| Some(**id) != but);
        let silent = others.find(|id| self.is_silent(**id)).and_then(|id| self.data.agents.get(id));
        silent.map_or(Ok(()), |state| Err(format!("agent {} is silent", state.agent.name)))
    }
}
