//! Dry runs: say what each step of a plan would do now, and change nothing.
//!
//! Services, waves and gates come from the code of real runs. No hook is called.

use alloc::format;
use alloc::string::{String, ToString};
use alloc::vec::Vec;

use holdfast_failover::placement::{PlaceRequest, PoolLayout};
use holdfast_ops::resource::{Period, PlanStep, StepType, Ungraceful};
use holdfast_types::id::{ResourceName, ServiceId};

use super::gates::{enough, lag_limit};
use super::tasks::is_ungraceful;
use crate::analysis::output_limits::partial_shift_warning;
use crate::log::command::{Actor, Rejection};
use crate::recovery::run::{DryRun, DryStep, PlanRun, RunOf, RunRequest, RunTarget};
use crate::{ServiceState, State};

/// Most services that the text of a step names.
const MOST_NAMED: usize = 3;

impl State {
    /// Returns what a run would do now. Errors: it would be refused.
    pub fn dry_run(&self, request: &RunRequest) -> Result<DryRun, Rejection> {
        let run = self.prepare_run(request, Actor::system())?;
        if let Some(region) = self.region_for_new_run(&request.of) {
            self.check_no_open_evacuation_run(region)?;
            return self.preview_evacuation(run, region);
        }
        self.check_free(&run)?;
        let steps = self.dry_steps(&run, request);
        Ok(DryRun { plan: run.plan, targets: run.targets, left_out: run.left_out, steps })
    }

    /// Returns [`Self::dry_run`] on a cheap copy of the state, so no entry waits for a large plan.
    pub fn dry_runner(&self) -> impl Fn(&RunRequest) -> Result<DryRun, Rejection> + use<> {
        let copy = self.with_orders_and_rules();
        move |request: &RunRequest| copy.dry_run(request)
    }

    fn dry_steps(&self, run: &PlanRun, request: &RunRequest) -> Vec<DryStep> {
        let mut steps = Vec::new();
        for (wave, _, step) in run.course((0, 0)) {
            let mut dry = self.dry_step(run, wave, step);
            let mut below = Vec::new();
            if let Some(name) = step.plan.as_ref().filter(|_| run.parent.is_none()) {
                let request = RunRequest { of: RunOf::Plan(name.clone()), ..request.clone() };
                match self.prepare_run(&request, Actor::system()) {
                    Ok(child) => {
                        below =
                            self.dry_steps(&PlanRun { parent: Some(run.id), ..child }, &request);
                    }
                    Err(refused) => dry.problem = Some(refused.to_string()),
                }
            }
            steps.push(dry);
            let inside = |one: DryStep| DryStep {
                wave,
                step: format!("{}/{}/{}", step.name(), one.wave + 1, one.step),
                ..one
            };
            steps.extend(below.into_iter().map(inside));
        }
        steps
    }

    fn dry_step(&self, run: &PlanRun, wave: u16, step: &PlanStep) -> DryStep {
        let mut dry = DryStep {
            wave,
            step: step.name().into(),
            kind: step.r#type,
            would: String::new(),
            problem: None,
        };
        if step.once || step.r#type.is_for_all() || run.targets.is_empty() {
            dry.would = would_for_all(step, is_ungraceful(run, wave, step));
            return dry;
        }
        let mut named = Vec::new();
        let takers: Vec<_> = run.takers(wave, step).collect();
        for (id, target) in &takers {
            let Some(service) = self.data.services.get(*id) else { continue };
            if named.len() < MOST_NAMED {
                named.push(format!("{id}: {}", would(step, service, target)));
            }
            if dry.problem.is_none() && !(target.ungraceful && step.ungraceful == Ungraceful::Skip)
            {
                let held = self.would_hold(run, step, id, target, service).err();
                dry.problem = held.map(|problem| format!("{id}: {problem}"));
            }
        }
        if takers.len() > MOST_NAMED {
            named.push(format!("and {} more services", takers.len() - MOST_NAMED));
        }
        // This is no `problem`: it does not hold a run, and must not keep a drill from starting.
        if step.shares.iter().chain(&step.share).any(|share| *share < PoolLayout::WHOLE) {
            let services = takers.iter().filter_map(|(id, _)| self.data.services.get(*id));
            let warnings =
                services.filter_map(|it| partial_shift_warning(&self.data.resources, &it.spec));
            named.extend(warnings.take(MOST_NAMED).map(|text| format!("warning: {text}")));
        }
        dry.would = named.join("; ");
        dry
    }

    /// Checks what the state knows of a step's conditions. Errors: one does not hold now.
    pub(super) fn would_hold(
        &self,
        run: &PlanRun,
        step: &PlanStep,
        id: &ServiceId,
        target: &RunTarget,
        service: &ServiceState,
    ) -> Result<(), String> {
        let to = &target.to;
        match step.r#type {
            StepType::Check | StepType::Bake => self.check_up(id, to),
            StepType::Lag => lag_limit(step, service).map(drop),
            StepType::Capacity if step.hook.is_none() => {
                enough(to, self.known_headroom((id, to), step), step.needs.unwrap_or(100))
            }
            StepType::Drain | StepType::Switch | StepType::Ramp => {
                let share = step.shares.first().copied().or(step.share).unwrap_or(100);
                let layout = self.layout_for(id, target, step, share);
                self.check_way(id, &layout)?;
                let (plan, overriding) = (&run.plan, run.override_rules.as_slice());
                let request = PlaceRequest { plan, run: run.id.0, layout, overriding };
                self.may_place(id, &request).map_err(|refused| refused.to_string())
            }
            _ => Ok(()),
        }
    }
}

fn hook_of(step: &PlanStep, ungraceful: bool) -> Option<&ResourceName> {
    step.ungraceful_hook.as_ref().filter(|_| ungraceful).or(step.hook.as_ref())
}

/// Returns what a step does without regard to a service.
fn would_for_all(step: &PlanStep, ungraceful: bool) -> String {
    let hook = hook_of(step, ungraceful).map_or("", ResourceName::as_str);
    match step.r#type {
        _ if ungraceful && step.ungraceful == Ungraceful::Skip => {
            "skip it, because the source is unreachable".into()
        }
        StepType::Wait => format!("wait {}", Period(step.hold())),
        StepType::Notify => format!("notify: {}", step.message.as_deref().unwrap_or_default()),
        StepType::Approval if step.by_other => "wait for approval by another user".into(),
        StepType::Approval => "wait for an approval".into(),
        StepType::Plan => {
            format!("run plan {}", step.plan.as_ref().map_or("", ResourceName::as_str))
        }
        _ => format!("call {} of hook {hook}", step.action.as_deref().unwrap_or(step.name())),
    }
}

/// Returns what a step does for a service.
fn would(step: &PlanStep, service: &ServiceState, target: &RunTarget) -> String {
    let (to, hold) = (&target.to, Period(step.hold()));
    let asking = hook_of(step, target.ungraceful).map(|hook| format!(", using hook {hook}"));
    let asking = asking.unwrap_or_default();
    let ttl = Period(service.ttl.served.max(service.provider_ttl()));
    let listed = |texts: Vec<String>| texts.join(", ");
    match step.r#type {
        _ if target.ungraceful && step.ungraceful == Ungraceful::Skip => would_for_all(step, true),
        StepType::Check => format!("wait until pool {to} is up{asking}"),
        StepType::Lag => {
            let limit = lag_limit(step, service).map(|limit| Period(limit).to_string());
            format!("wait for a lag of at most {}{asking}", limit.as_deref().unwrap_or("the RPO"))
        }
        StepType::Capacity => {
            format!("wait for {}% headroom in pool {to}{asking}", step.needs.unwrap_or(100))
        }
        StepType::Drain => {
            let pools = listed(target.from.iter().map(ToString::to_string).collect());
            let counter = if target.ungraceful { &step.ungraceful_hook } else { &step.hook };
            let waiting = counter
                .as_ref()
                .map(|_| format!(", and wait up to {hold} for its clients{asking}"));
            format!("drain [{pools}]{}", waiting.unwrap_or_default())
        }
        StepType::Switch => format!("shift {}% of traffic to pool {to}", step.share.unwrap_or(100)),
        StepType::Ramp => {
            let shares = listed(step.shares.iter().map(ToString::to_string).collect());
            format!("shift {shares}% of traffic to pool {to}, each for {hold}{asking}")
        }
        StepType::Bake => format!("watch pool {to} for {hold}{asking}"),
        StepType::Release => "unpin, so that health status decides again".into(),
        StepType::LowerTtl | StepType::WaitTtl if service.spec.is_exclusive() => {
            "continue, because its answer is not cached".into()
        }
        StepType::WaitTtl => format!("wait for the TTL of {ttl}"),
        StepType::LowerTtl | StepType::Verify if service.has_no_managed_records() => {
            "continue, because Holdfast's DNS does not answer an external service".into()
        }
        StepType::LowerTtl if target.ungraceful => {
            "lower the TTL without waiting, because the source is unreachable".into()
        }
        StepType::LowerTtl => {
            format!("lower the TTL, and wait for the old one of {ttl}")
        }
        StepType::Verify if service.spec.dns.external => {
            "wait until its DNS providers have accepted the answer".into()
        }
        StepType::Verify => {
            format!("query name servers and resolvers for {}", service.spec.dns.name)
        }
        _ => {
            // A hook gets both pools, and decides itself on which one it acts.
            let from = target.from.first().map(|from| format!(" from pool {from}"));
            let call = would_for_all(step, target.ungraceful);
            format!("{call}, moving{} to pool {to}", from.unwrap_or_default())
        }
    }
}
