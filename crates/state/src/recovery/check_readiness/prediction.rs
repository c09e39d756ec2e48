//! Predicts how long a plan takes until the clients of all its services have moved.
//!
//! ```text
//! detection, if a verdict starts the plan + earlier waves + steps of the last wave + TTL, or lease
//! ```
//!
//! A wait counts as declared, and a hook as long as it took in the last run that succeeded. People,
//! elections and hooks that never ran count as nothing, so a real recovery may take longer.

use alloc::format;
use alloc::vec::Vec;
use core::time::Duration;

use holdfast_failover::recovery_time::{GroupTimes, predict};
use holdfast_failover::ttl::{calm_ttl, short_ttl};
use holdfast_failover::writer_lease::over_after;
use holdfast_ops::resource::{PlanStep, RecoveryPlan, StepType, Trigger};
use holdfast_types::id::ResourceName;
use holdfast_types::spec::Service;
use holdfast_types::time::spelled;

use super::judge::Move;
use crate::recovery::readiness::{PlanCheck, PlanConcern};
use crate::recovery::run::{PlanRun, RunState, StepState, waves};
use crate::{ServiceState, Snapshot};

/// Adds the prediction to a check, and finds what takes too long.
pub(super) fn judge_times(
    check: &mut PlanCheck,
    data: &Snapshot,
    name: &ResourceName,
    plan: &RecoveryPlan,
    moves: &[Move<'_>],
) {
    let services: Vec<&Service> = moves.iter().map(|one| &*one.service.spec).collect();
    let slowest = moves.iter().map(|one| (tail(data, one.service), &one.service.spec.id)).max();
    let Some((tail, id)) = slowest else { return };
    let detection =
        |service: &&Service| predict(service, Duration::ZERO, GroupTimes::default()).terms[0].worst;
    let detection =
        services.iter().filter(|_| plan.trigger != Trigger::Manual).map(detection).max();
    let detection = detection.unwrap_or_default();
    let same = data.runs.values().filter(|run| run.plan == *name && *run.spec == *plan);
    let last = same.filter(|run| run.state == RunState::Succeeded).max_by_key(|run| run.id);
    let waves = waves(&services, plan.wave_size).len();
    let steps = steps(plan, last.map(|run| &**run), waves);
    let predicted = detection.saturating_add(steps).saturating_add(tail);
    let own = services.iter().filter_map(|service| service.context.objectives.rto).min();
    (check.predicted, check.rto) = (Some(predicted), plan.rto.map(|rto| rto.0).or(own));
    let shorten =
        || format!("shorten its dns.ttl or lease: holdfast get service {id} --manifest yaml");
    if let Some(rto) = check.rto.filter(|rto| predicted > *rto) {
        let is_ttl = tail >= detection.max(steps);
        let [rto, detection, steps, tail, predicted] =
            [rto, detection, steps, tail, predicted].map(spelled);
        let problem = format!(
            "detection {detection} + steps {steps} + ttl or lease {tail} of {id} = {predicted}, \
             and the rto is {rto}"
        );
        let faster = format!("make checks or steps faster: holdfast plan history {name}");
        match is_ttl {
            true => check.find(PlanConcern::Ttl, problem, shorten()),
            false => check.find(PlanConcern::RecoveryTime, problem, faster),
        }
    }
    for (place, step) in plan.steps.iter().enumerate() {
        if !matches!(step.r#type, StepType::LowerTtl | StepType::WaitTtl) {
            continue;
        }
        for one in moves.iter().filter(|one| one.takes(step) && !one.service.spec.is_exclusive()) {
            let Service { id, dns, .. } = &*one.service.spec;
            let lowers =
                |earlier: &PlanStep| earlier.r#type == StepType::LowerTtl && one.takes(earlier);
            let is_lowered =
                !one.service.has_no_managed_records() && plan.steps[..place].iter().any(lowers);
            let ttl = match is_lowered {
                true => short_ttl(dns, data.settings.ttl_floor),
                false => self::tail(data, one.service),
            };
            if ttl >= step.timeout() {
                let (step, ttl) = (step.name(), spelled(ttl));
                let problem = format!("step {step} times out before the ttl of {id}, {ttl}");
                check.find(PlanConcern::Ttl, problem, "give the step a longer timeout".into());
            }
        }
    }
}

/// Returns the longest time from a switch until no client uses the old place.
fn tail(data: &Snapshot, service: &ServiceState) -> Duration {
    match &service.spec.failover.exclusive {
        Some(exclusive) => over_after(exclusive.lease),
        None => calm_ttl(&service.spec.dns, data.settings.ttl_floor).max(service.provider_ttl()),
    }
}

/// Returns the time that the steps of all waves take, until the last service has recovered.
fn steps(plan: &RecoveryPlan, last: Option<&PlanRun>, waves: usize) -> Duration {
    use StepType as T;
    let moves = |step: &PlanStep| matches!(step.r#type, T::Drain | T::Switch | T::Ramp);
    let last_move = plan.steps.iter().rposition(moves).unwrap_or_default();
    // Hooks right behind the move belong to the recovery, such as the promotion of a database.
    let behind = plan.steps.iter().skip(last_move + 1);
    let end = last_move + behind.take_while(|step| step.r#type == T::Hook).count();
    let took = |place: usize| {
        let records = last.into_iter().flat_map(|run| &run.steps);
        let done =
            records.filter(|one| usize::from(one.step) == place && one.state == StepState::Done);
        done.filter_map(|one| Some(one.ended_at?.since(one.began_at))).max().unwrap_or_default()
    };
    let length = |place: usize, step: &PlanStep| match step.r#type {
        T::Hook | T::Plan => took(place),
        _ => step.length(),
    };
    let whole = side_by_side(&plan.steps, |place, step| match step.is_once() {
        true => Duration::ZERO,
        false => length(place, step),
    });
    let recovery = side_by_side(&plan.steps, |place, step| match place {
        _ if place > end => Duration::ZERO,
        // All clients have moved when the watch of the last share, or the wait of a drain, begins.
        _ if place == last_move && moves(step) => step.length() - step.hold(),
        _ => length(place, step),
    });
    let earlier = u32::try_from(waves.saturating_sub(1)).unwrap_or(u32::MAX);
    whole.saturating_mul(earlier).saturating_add(recovery)
}

/// Adds up the times of steps; of those that begin together, the longest counts.
fn side_by_side(steps: &[PlanStep], time: impl Fn(usize, &PlanStep) -> Duration) -> Duration {
    let (mut before, mut group) = (Duration::ZERO, Duration::ZERO);
    for (place, step) in steps.iter().enumerate() {
        if !step.with_previous {
            (before, group) = (before.saturating_add(group), Duration::ZERO);
        }
        group = group.max(time(place, step));
    }
    before.saturating_add(group)
}
