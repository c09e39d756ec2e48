//! Runs as clients see them: with the names of steps, waves from 1, and times until now.

use std::collections::BTreeMap;
use std::time::Duration;

use holdfast_ops::resource::PlanStep;
use holdfast_state::View;
use holdfast_state::analysis::run_progress::{awaited, elapsed, next_step, objective};
use holdfast_state::recovery::run::{DryRun, DryStep, PlanRun, RunState, RunTarget, StepRecord};
use holdfast_types::time::millis;
use holdfast_types::{ServiceId, Timestamp};
use holdfast_wire::Convert as _;
use holdfast_wire::pb::v1 as pb;

use crate::server::services::count;

/// Returns the wanted runs, the newest first.
pub(crate) fn list(
    view: &View,
    now: Timestamp,
    is_wanted: impl Fn(&PlanRun) -> bool,
) -> Vec<pb::RunStatus> {
    let wanted = view.runs.values().filter(|run| is_wanted(run));
    let mut runs: Vec<pb::RunStatus> = wanted.map(|run| status(view, run, now)).collect();
    runs.reverse();
    runs
}

/// Returns a run with its steps and services.
pub(super) fn whole(view: &View, run: &PlanRun, now: Timestamp) -> pb::GetRunResponse {
    let remaining = super::evacuation::remaining(view, run);
    let mut status = status(view, run, now);
    // The evacuation is in force, so it needs neither a new run nor a rollback.
    if let Some(first) = remaining.first().filter(|_| run.state == RunState::Failed) {
        status.next_step = format!("holdfast explain {}", first.service);
    }
    pb::GetRunResponse {
        run: Some(status),
        steps: run.steps.iter().map(|record| step(run, record, now)).collect(),
        coming_steps: coming(run),
        services: services(&run.targets),
        left_out: texts(&run.left_out),
        remaining,
        index: view.answers.index,
        group: view.answers.group.0,
    }
}

pub(super) fn preview(view: &View, dry: DryRun) -> pb::PreviewRunResponse {
    let step = |one: DryStep| pb::StepPreview {
        wave: from_one(one.wave),
        name: one.step,
        r#type: one.kind.label().to_owned(),
        would: one.would,
        problem: one.problem.unwrap_or_default(),
    };
    pb::PreviewRunResponse {
        plan: dry.plan.to_string(),
        services: services(&dry.targets),
        left_out: texts(&dry.left_out),
        steps: dry.steps.into_iter().map(step).collect(),
        index: view.answers.index,
        group: view.answers.group.0,
    }
}

fn status(view: &View, run: &PlanRun, now: Timestamp) -> pb::RunStatus {
    let phase = |(phase, took): (&str, Option<Duration>)| {
        Some(pb::RunPhaseTime { phase: phase.to_owned(), took_ms: millis(took?) })
    };
    let mut notes = [&run.note].into_iter().chain(run.open_steps().map(|record| &record.note));
    pb::RunStatus {
        id: run.id.0,
        plan: run.plan.to_string(),
        direction: run.spec.direction.label().to_owned(),
        state: run.state.to_proto(),
        note: notes.find(|note| !note.is_empty()).cloned().unwrap_or_default(),
        needs_person: awaited(view, run).is_some(),
        next_step: next_step(view, run),
        actor: run.by.name.clone(),
        reason: run.reason.clone(),
        parent: run.parent.map(|parent| parent.0),
        drill: run.drill.as_ref().map(ToString::to_string).unwrap_or_default(),
        ungraceful: run.ungraceful,
        override_rules: texts(&run.override_rules),
        started_at_ms: run.started_at.0,
        ended_at_ms: run.ended_at.map(|at| at.0),
        elapsed_ms: millis(elapsed(run, now)),
        rto_ms: objective(view, run).map(millis),
        rpo_ms: run.rpo().map(millis),
        wave: from_one(run.wave()),
        waves: run.waves.into(),
        open_steps: run.open_steps().map(|record| name(run, record)).collect(),
        service_count: count(run.targets.len()),
        phases: run.phases.durations().into_iter().filter_map(phase).collect(),
    }
}

fn step(run: &PlanRun, record: &StepRecord, now: Timestamp) -> pb::RunStepStatus {
    pb::RunStepStatus {
        wave: from_one(record.wave),
        name: name(run, record),
        r#type: run.declared(record).map_or("", |step| step.r#type.label()).to_owned(),
        undo: record.undo,
        state: record.state.to_proto(),
        note: record.note.clone(),
        began_at_ms: record.began_at.0,
        ended_at_ms: record.ended_at.map(|at| at.0),
        elapsed_ms: millis(record.ended_at.unwrap_or(now).since(record.began_at)),
        deadline_at_ms: record.deadline.map(|at| at.0),
        child: record.child.map(|child| child.0),
    }
}

/// Returns the names of the steps that the present wave has yet to begin.
fn coming(run: &PlanRun) -> Vec<String> {
    if !run.is_open() || run.heading.is_some() {
        return Vec::new();
    }
    let next = run.position();
    let of_wave = run.course(next).take_while(|(wave, ..)| *wave == next.0);
    of_wave.map(|(.., step)| step.name().to_owned()).collect()
}

fn services(targets: &BTreeMap<ServiceId, RunTarget>) -> Vec<pb::RunService> {
    let service = |(id, target): (&ServiceId, &RunTarget)| pb::RunService {
        service: id.to_string(),
        wave: from_one(target.wave),
        from: texts(&target.from),
        to: target.to.to_string(),
        ungraceful: target.ungraceful,
        lag_ms: target.lag.map(millis),
    };
    let mut services: Vec<pb::RunService> = targets.iter().map(service).collect();
    services.sort_by_key(|one| one.wave);
    services
}

fn name(run: &PlanRun, record: &StepRecord) -> String {
    run.declared(record).map_or("", PlanStep::name).to_owned()
}

fn from_one(wave: u16) -> u32 {
    u32::from(wave) + 1
}

fn texts(names: &[impl ToString]) -> Vec<String> {
    names.iter().map(ToString::to_string).collect()
}
