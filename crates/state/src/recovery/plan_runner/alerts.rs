//! Alerts about runs: one waits for a person, one has failed, or a step tells people something.

use alloc::format;
use alloc::string::{String, ToString};
use alloc::vec::Vec;
use core::time::Duration;

use holdfast_ops::alert::{AlertFamily, AlertKey, labels_of_service};
use holdfast_ops::resource::{PlanStep, StepType};
use holdfast_types::logic_version::TEAM_OWNERSHIP;
use holdfast_types::time::Timestamp;

use crate::recovery::run::{PlanRun, RunState, StepState};
use crate::{Condition, Snapshot};

/// Time for which a failed run has an alert.
const FAILURE_FOR: Duration = Duration::from_secs(3600);
/// Time for which the message of a step has an alert.
const NOTICE_FOR: Duration = Duration::from_secs(600);

/// Returns the end of the alert that a run has failed, if it has.
fn failure_end(run: &PlanRun) -> Option<Timestamp> {
    let has_failed = || run.steps.iter().any(|record| record.state == StepState::Failed);
    let is_bad = run.state == RunState::Failed || run.state == RunState::RolledBack && has_failed();
    Some(run.ended_at.filter(|_| is_bad)? + FAILURE_FOR)
}

/// Returns the steps that have told people something, each with the end of its alert.
fn notices(run: &PlanRun) -> impl Iterator<Item = (&PlanStep, Timestamp)> {
    run.steps.iter().filter(|record| record.state == StepState::Done).filter_map(|record| {
        let step = run.declared(record).filter(|step| step.r#type == StepType::Notify)?;
        Some((step, record.began_at + NOTICE_FOR))
    })
}

/// Returns the times at which alerts of a run end by themselves.
pub(super) fn ends(run: &PlanRun) -> impl Iterator<Item = Timestamp> {
    notices(run).map(|(_, end)| end).chain(failure_end(run))
}

/// Returns the conditions that hold for runs.
pub(crate) fn conditions(data: &Snapshot) -> Vec<(AlertKey, Condition)> {
    let mut holding = Vec::new();
    for run in data.runs.values().filter(|run| run.is_open() || run.due.is_some()) {
        if matches!(run.state, RunState::Waiting | RunState::Blocked) {
            holding.push(condition(data, run, AlertFamily::RunWaits, None));
        }
        // A later evacuation or return of its region has replaced a failed one.
        let evacuation = run.spec.region.as_ref().and_then(|region| data.evacuations.get(region));
        let is_replaced =
            evacuation.is_some_and(|it| it.earlier.iter().any(|former| former.run == run.id));
        if !is_replaced && failure_end(run).is_some_and(|end| end > data.at) {
            holding.push(condition(data, run, AlertFamily::RunFailed, None));
        }
        for (step, _) in notices(run).filter(|(_, end)| *end > data.at) {
            holding.push(condition(data, run, AlertFamily::RunNotice, Some(step)));
        }
    }
    holding
}

/// Returns a condition of a run; it has the labels of its service if it has only one.
fn condition(
    data: &Snapshot,
    run: &PlanRun,
    family: AlertFamily,
    step: Option<&PlanStep>,
) -> (AlertKey, Condition) {
    let service = run.only_service().and_then(|id| data.services.get(id));
    let labels = service.map(|service| {
        let owner = data.owners.get(&format!("service/{}", service.spec.id));
        labels_of_service(&service.spec, owner)
    });
    let (labels, id) = (labels.unwrap_or_default(), run.id.to_string());
    let labels = labels.iter().chain([("plan", run.plan.as_str()), ("run", id.as_str())]);
    // The routes of a team take only alerts with its namespace.
    let mut namespaces = run.targets.keys().map(holdfast_types::id::ServiceId::namespace);
    let is_labelled = service.is_none() && data.logic_version >= TEAM_OWNERSHIP;
    let shared = namespaces.next().filter(|first| is_labelled && namespaces.all(|it| it == *first));
    let labels = labels.chain(shared.map(|namespace| ("namespace", namespace)));
    let severity = family.severity(service.and_then(|service| service.spec.dns.tier));
    let subject: String = step.map_or_else(|| id.clone(), |step| format!("{id}:{}", step.name()));
    (AlertKey::new(family.label(), &subject), Condition::new(family, severity, labels))
}
