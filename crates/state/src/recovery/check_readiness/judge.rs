//! Judges a plan by the state and by the answers of its hooks; it changes nothing.
//!
//! Targets, verdicts and layouts come from the code of real runs.

use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use holdfast_failover::placement::{PlaceRequest, PoolLayout, Unplaceable};
use holdfast_failover::writer::LAG;
use holdfast_ops::alert::{AgentTrouble, Severity, owner_of};
use holdfast_ops::resource::{
    Direction, Hook, HookSide, HookType, PlanStep, RecoveryPlan, StepType, Trigger, Ungraceful,
};
use holdfast_types::id::{RegionName, ResourceName};
use holdfast_types::spec::Tier;

use super::prediction::judge_times;
use super::questions::{Question, most_lag, needs};
use crate::recovery::readiness::{HookInquiry, PlanCheck, PlanConcern, PlanFinding};
use crate::recovery::run::{Headroom, RunTarget};
use crate::{ServiceState, Snapshot, State};

/// Where a plan would move a service now.
pub(super) struct Move<'a> {
    pub(super) service: &'a ServiceState,
    /// Absent if the service lacks the pools of the plan.
    pub(super) target: Option<RunTarget>,
    /// `true` if the service has left already.
    pub(super) is_done: bool,
}

impl Move<'_> {
    /// Returns `true` if the service takes a step.
    pub(super) fn takes(&self, step: &PlanStep) -> bool {
        step.services.is_empty() || step.services.contains(&self.service.spec.id)
    }
}

impl PlanCheck {
    /// Adds a finding, or counts it.
    pub(super) fn find(&mut self, concern: PlanConcern, problem: String, next_step: String) {
        let alike = || self.findings.iter().filter(|known| known.concern == concern);
        if alike().any(|known| known.problem == problem) {
            return;
        }
        if alike().count() < Self::MOST_ALIKE {
            self.findings.push(PlanFinding { concern, problem, next_step });
        } else {
            self.omitted = self.omitted.saturating_add(1);
        }
    }
}

/// Finds the DNS providers that would not accept a move.
fn check_dns_providers(check: &mut PlanCheck, data: &Snapshot, moves: &[Move<'_>]) {
    for delivery in moves.iter().flat_map(|one| &one.service.deliveries) {
        if let Some(why) = delivery.failover_blocked_reason(&data.failing_providers) {
            let problem = format!("DNS provider {} would not follow: {why}", delivery.provider);
            check.find(PlanConcern::Rule, problem, "holdfast dns providers".into());
        }
    }
}

impl State {
    /// Returns the moves of a plan; that of a region leaves out the services without another place.
    pub(super) fn moves_of(&self, plan: &RecoveryPlan) -> Vec<Move<'_>> {
        let moves = self.services_of(plan).into_iter().map(|service| {
            let (target, active) = (self.target_of(service, plan), &service.selection.active);
            let has_left = |target: &RunTarget| {
                active.as_ref().is_some_and(|active| !target.from.contains(active))
            };
            Move { service, is_done: target.as_ref().is_some_and(has_left), target }
        });
        moves.filter(|one| one.target.is_some() || plan.region.is_none()).collect()
    }

    /// Returns the check of a plan, without its index and its inquiries.
    pub(super) fn judge_plan(
        &self,
        name: &ResourceName,
        plan: &RecoveryPlan,
        moves: &[Move<'_>],
        answers: &[(&Question, &HookInquiry)],
    ) -> PlanCheck {
        let data = &*self.data;
        let tiers = moves.iter().map(|one| one.service.spec.dns.tier);
        let mut check = PlanCheck {
            at: data.at,
            due: data.at + PlanCheck::EVERY,
            services: u32::try_from(moves.len()).unwrap_or(u32::MAX),
            // A service without a tier counts as one in tier 1, as for its own alerts.
            tier: tiers.min_by_key(|tier| tier.map_or(1, Tier::number)).flatten(),
            owner: common_owner(data, moves).into(),
            urgent: plan.direction == Direction::Away,
            ..PlanCheck::default()
        };
        let edit = format!("holdfast get plan {name} --manifest yaml");
        if let Some(region) = plan.region.as_ref().filter(|_| moves.is_empty()) {
            let problem = format!("no service of region {region} has a pool to go to");
            check.find(PlanConcern::Target, problem, format!("check region and to: {edit}"));
        }
        for one in moves {
            self.judge_way_back(&mut check, plan, one);
            let is_up = self.judge_target(&mut check, one, &edit);
            for step in plan.steps.iter().filter(|step| !one.is_done && one.takes(step)) {
                judge_headroom(&mut check, data, step, one);
                if step.r#type == StepType::Lag && most_lag(step, one).is_none() {
                    let (step, id) = (step.name(), &one.service.spec.id);
                    let problem = format!("step {step} has no max_lag, and {id} no objectives.rpo");
                    check.find(PlanConcern::Lag, problem, format!("add one: {edit}"));
                }
                if is_up && step.r#type.places() && step.r#type != StepType::Release {
                    self.judge_placement(&mut check, name, step, one);
                }
            }
        }
        judge_answers(&mut check, answers);
        check_dns_providers(&mut check, data, moves);
        judge_agents(&mut check, data, plan, &edit);
        if check.urgent {
            judge_times(&mut check, data, name, plan, moves);
        }
        for child in plan.children() {
            if data.readiness.plans.get(child).is_some_and(|other| !other.findings.is_empty()) {
                let problem = format!("it runs plan {child}, which is not ready");
                check.find(PlanConcern::Plan, problem, format!("holdfast plan check {child}"));
            }
        }
        check.findings.sort_by_key(|finding| finding.concern);
        check
    }

    /// Updates the finding that an open run keeps the plan of a failed region from starting.
    pub(super) fn judge_start(&self, check: &mut PlanCheck, name: &ResourceName) {
        // Findings are stored and hashed, and only its text tells this one from the others.
        const WAITS: &str = "its region is down, but it waits for run";
        check.findings.retain(|finding| !finding.problem.starts_with(WAITS));
        if let Some(run) = self.run_in_the_way(name) {
            let problem = format!("{WAITS} {} of plan {}", run.id, run.plan);
            let next = format!("finish that run, or end it: holdfast plan abort {}", run.id);
            check.find(PlanConcern::Plan, problem, next);
            check.urgent = true;
        }
    }

    /// Finds a writer that a trigger has moved to a pool which no trigger would leave.
    fn judge_way_back(&self, check: &mut PlanCheck, plan: &RecoveryPlan, one: &Move<'_>) {
        let spec = &one.service.spec;
        let fails_over = |plan: &RecoveryPlan| {
            plan.direction == Direction::Away && plan.trigger != Trigger::Manual
        };
        if !one.is_done || !fails_over(plan) || self.data.drills.running().is_some() {
            return;
        }
        let writer = self.plan_managed_writer(&spec.id).and_then(|name| spec.endpoint(name));
        let Some((pool, _)) = writer else { return };
        let mut plans = RecoveryPlan::all(&self.data.resources)
            .filter(|(_, it)| fails_over(it) && it.covers(spec));
        if !plans.any(|(_, it)| it.sources(spec).contains(&pool)) {
            let problem = format!(
                "no plan with a trigger fails {} over from pool {}, where it writes now",
                spec.id, pool.name
            );
            let next =
                "move it back, declare the mirrored plan, or use failover.exclusive.switchover";
            check.find(PlanConcern::Target, problem, next.into());
        }
    }

    /// Judges the pool that a service goes to. Returns `true` if it is up.
    fn judge_target(&self, check: &mut PlanCheck, one: &Move<'_>, edit: &str) -> bool {
        let id = &one.service.spec.id;
        let Some(RunTarget { to, .. }) = &one.target else {
            let problem = format!("{id} has no pools for from and to of the plan");
            check.find(PlanConcern::Target, problem, format!("add them, or correct it: {edit}"));
            return false;
        };
        if self.check_up(id, to).is_ok() {
            return true;
        }
        if self.are_down(id, core::slice::from_ref(to)) {
            let problem = format!("pool {to} of {id} is down");
            check.find(PlanConcern::Target, problem, format!("holdfast service explain {id}"));
        } else {
            check.unknown = format!("pool {to} of {id} is not known to be up");
        }
        false
    }

    /// Asks whether a step may move a service. Pauses and waits of rules end by themselves.
    fn judge_placement(
        &self,
        check: &mut PlanCheck,
        plan: &ResourceName,
        step: &PlanStep,
        one: &Move<'_>,
    ) {
        let (id, Some(target)) = (&one.service.spec.id, &one.target) else { return };
        let share = step.share.or(step.shares.first().copied()).unwrap_or(PoolLayout::WHOLE);
        let layout = self.layout_for(id, target, step, share);
        match self.may_place(id, &PlaceRequest { plan, run: 0, layout, overriding: &[] }) {
            Err(Unplaceable::Rule(refusal)) if refusal.until.is_none() => {
                let next = format!("holdfast get safetyrule {}", refusal.rule);
                check.find(PlanConcern::Rule, format!("{id} cannot move: {refusal}"), next);
            }
            Err(Unplaceable::Impossible(problem)) => {
                let next = format!("holdfast plan run {plan} --dry-run");
                check.find(PlanConcern::Rule, format!("{id} cannot move: {problem}"), next);
            }
            _ => {}
        }
    }
}

/// Returns the owner that all services have; empty if they differ.
fn common_owner<'a>(data: &'a Snapshot, moves: &[Move<'a>]) -> &'a str {
    let mut owners = moves.iter().map(|one| {
        let spec = &one.service.spec;
        owner_of(spec, data.owners.get(&format!("service/{}", spec.id)))
    });
    let first = owners.next().unwrap_or_default();
    if owners.all(|owner| owner == first) { first } else { "" }
}

/// Judges a step of type `capacity` that has no hook.
fn judge_headroom(check: &mut PlanCheck, data: &Snapshot, step: &PlanStep, one: &Move<'_>) {
    let is_gate = step.r#type == StepType::Capacity && step.hook.is_none();
    let Some(to) = one.target.as_ref().filter(|_| is_gate).map(|target| &target.to) else { return };
    let (id, needs) = (&one.service.spec.id, needs(step));
    let reported = Headroom::fresh(&data.headroom, (id, to), data.at);
    let report = data.headroom.get(id).and_then(|pools| pools.get(to));
    if let Some(report) = report.filter(|_| reported.is_some()) {
        check.due = check.due.min(report.at + Headroom::FRESH_FOR);
    }
    let (problem, next) = match reported.or(step.headroom) {
        Some(has) if has >= needs => return,
        Some(has) => (
            format!("the headroom of pool {to} for {id} is {has} %, and must be {needs} %"),
            "add capacity there",
        ),
        None => (
            format!("nobody reports the headroom of pool {to} for {id}"),
            "report it with `holdfast plan headroom`, or give the step hook or headroom",
        ),
    };
    check.find(PlanConcern::Capacity, problem, next.into());
}

fn judge_answers(check: &mut PlanCheck, answers: &[(&Question, &HookInquiry)]) {
    for (question, inquiry) in answers {
        let Some(result) = &inquiry.result else {
            check.unknown = format!("hook {} has not answered yet", inquiry.hook);
            continue;
        };
        if let Some(action) = &question.withheld {
            check.unknown = format!(
                "hook {} is not asked for {action}; if that changes nothing, add it to its answers",
                inquiry.hook
            );
        }
        if inquiry.action == LAG && result.succeeded() {
            check.lag = check.lag.max(result.value.map(|lag| lag.as_seconds()));
        }
        if let Some(PlanFinding { concern, problem, next_step }) = question.finding(result) {
            check.find(concern, problem, next_step);
        }
    }
}

/// Judges the agents that are left when the place that a plan leaves has failed.
fn judge_agents(check: &mut PlanCheck, data: &Snapshot, plan: &RecoveryPlan, edit: &str) {
    let is_lost = |region: &RegionName| Some(region.as_str()) == plan.source();
    let left = || data.agents.values().filter(|state| !is_lost(&state.agent.region));
    for state in left() {
        let mut troubles = state.conditions.iter().flat_map(|reported| &reported.conditions);
        if troubles
            .any(|one| one.trouble == AgentTrouble::Certificate && one.severity >= Severity::Error)
        {
            let problem = format!("the certificate of agent {} is about to end", state.agent.name);
            check.find(PlanConcern::Certificate, problem, "holdfast cluster status".into());
        }
    }
    let is_needed = |step: &&PlanStep| step.ungraceful == Ungraceful::Same;
    for step in plan.steps.iter().filter(is_needed).filter(|_| plan.trigger != Trigger::Manual) {
        let Some(name) = step.ungraceful_hook.as_ref().or(step.hook.as_ref()) else { continue };
        let hook = Hook::named(&data.resources, name);
        let Some(hook) = hook.filter(|hook| hook.r#type == HookType::Command) else { continue };
        let may_run = left().map(|state| &state.agent).any(|agent| {
            (hook.agents.is_empty() || hook.agents.contains(&agent.name))
                && (hook.regions.is_empty() || hook.regions.contains(&agent.region))
        });
        if !may_run || hook.side == Some(HookSide::From) {
            let (step, place) = (step.name(), plan.source().unwrap_or_default());
            let problem = format!("step {step} cannot call hook {name} once {place} has failed");
            let next = format!("give the step ungraceful: skip, or an ungraceful_hook: {edit}");
            check.find(PlanConcern::Hook, problem, next);
        }
    }
}
