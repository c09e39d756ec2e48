//! Explains how a service combines its checks: those that degrade it, and those in shadow.

use alloc::format;
use alloc::string::{String, ToString};
use alloc::vec::Vec;

use holdfast_failover::combine;
use holdfast_failover::quorum::Verdict;
use holdfast_failover::shadow::ShadowComparison;
use holdfast_failover::status::{CheckStatus, EndpointStatus, ServiceStatus};
use holdfast_types::id::EndpointName;
use holdfast_types::spec::{Check, CheckEffect, CheckKind};
use holdfast_types::time::{Timestamp, spelled};

use super::Reason;
use crate::analysis::failed_endpoints::usual_failure;

/// Most endpoints that a sentence names.
const MOST_NAMED: usize = 3;

/// A check that is down or fails intermittently, and degrades its service without taking an endpoint down.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct FailingCheck<'a> {
    /// Declaration of the check.
    pub check: &'a Check,
    /// Endpoints on which it is down; a check with an address has the one that records it.
    pub endpoints: Vec<&'a EndpointName>,
    /// The failure that most observers report for the first endpoint.
    pub cause: String,
}

impl FailingCheck<'_> {
    /// Returns a sentence such as `advisory check disk fails on e1 (status 500)`.
    pub fn describe(&self) -> String {
        let Self { check, endpoints, cause } = self;
        let name = &check.name;
        match &check.address {
            Some(address) => format!("dependency check {name} fails at {address} ({cause})"),
            None if check.is_required() => {
                format!("check {name} fails on {} ({cause})", listed(endpoints))
            }
            None => format!("advisory check {name} fails on {} ({cause})", listed(endpoints)),
        }
    }
}

fn listed(names: &[&EndpointName]) -> String {
    let first: Vec<&str> = names.iter().take(MOST_NAMED).map(|name| name.as_str()).collect();
    match names.len() - first.len() {
        0 => first.join(", "),
        more => format!("{} and {more} more", first.join(", ")),
    }
}

/// Returns the state of a check on each endpoint that has one.
fn states_of<'a>(
    status: &'a ServiceStatus,
    check: &'a Check,
) -> impl Iterator<Item = (&'a EndpointStatus, &'a CheckStatus)> + Clone {
    status.endpoints.iter().filter_map(|endpoint| {
        Some((endpoint, endpoint.checks.iter().find(|one| one.check == check.name)?))
    })
}

/// Returns the checks that degrade a service, in the order of their declaration.
pub fn failing_checks<'a>(status: &'a ServiceStatus) -> Vec<FailingCheck<'a>> {
    let failing = |check: &'a Check| {
        let down = states_of(status, check).filter(|(endpoint, one)| {
            combine::degrades(&status.spec, (&one.check, one.verdict), endpoint.verdict)
        });
        let Some((_, first)) = down.clone().next() else {
            return intermittent_failure_reason(status, check);
        };
        let cause = usual_failure(&status.spec, first).unwrap_or_else(|| match check.kind {
            CheckKind::Heartbeat(_) => "no heartbeat".to_string(),
            _ => "last known result".to_string(),
        });
        let endpoints = down.map(|(endpoint, _)| &endpoint.endpoint).collect();
        Some(FailingCheck { check, endpoints, cause })
    };
    status.spec.checks.iter().filter_map(failing).collect()
}

/// Returns a check that fails some probes of endpoints that are up, with its highest ratio.
fn intermittent_failure_reason<'a>(
    status: &'a ServiceStatus,
    check: &'a Check,
) -> Option<FailingCheck<'a>> {
    let failing = states_of(status, check).filter(|(endpoint, one)| {
        combine::is_check_failing_intermittently(
            &status.spec,
            (&one.check, one.failure_percent),
            endpoint.verdict,
        )
    });
    let percent = failing.clone().map(|(_, one)| one.failure_percent).max()?;
    let ejected = failing.clone().filter(|(it, _)| it.ejected).map(|(it, _)| &it.endpoint);
    let ejected: Vec<_> = ejected.collect();
    let endpoints: Vec<_> = failing.map(|(endpoint, _)| &endpoint.endpoint).collect();
    let bound = if endpoints.len() > 1 { "up to " } else { "" };
    let mut cause = format!("{bound}{percent}% of recent probes failed or stalled");
    if !ejected.is_empty() {
        cause += &format!("; {} ejected", listed(&ejected));
    }
    Some(FailingCheck { check, endpoints, cause })
}

/// Returns the nodes about the combination of checks and the choice of observers.
pub(super) fn reasons(status: &ServiceStatus, now: Timestamp) -> Vec<Reason> {
    let spec = &status.spec;
    let mut reasons = Vec::new();
    if spec.quorum.checks.is_some() {
        let (needed, all) = (spec.passes_needed(), spec.required_checks().count());
        let text = format!("an endpoint is up while {needed} of its {all} required checks pass");
        reasons.push(Reason::new("checks", "combined", text));
    }
    for failing in failing_checks(status) {
        let (id, check, endpoint) = (&spec.id, &failing.check.name, failing.endpoints[0]);
        let next = format!("holdfast check run {id} {check} {endpoint} --debug");
        let reason = Reason::new("failing_check", "degraded", failing.describe());
        reasons.push(match failing.check.kind {
            CheckKind::Heartbeat(_) => reason.fact("check", check),
            _ => reason.fact("check", check).fact("next_step", next),
        });
    }
    let shadows = spec.checks.iter().filter(|check| check.effect == CheckEffect::Shadow);
    reasons.extend(shadows.filter_map(|check| shadow(status, check, now)));
    reasons.extend(too_few_observers(status));
    reasons
}

/// Compares a shadow check with the health of the endpoints, now and since it was added.
fn shadow(status: &ServiceStatus, check: &Check, now: Timestamp) -> Option<Reason> {
    let (name, states) = (&check.name, states_of(status, check));
    if let Some(address) = &check.address {
        let verdict = states.clone().next()?.1.verdict.label();
        let text = format!("shadow check {name} is {verdict} at {address}");
        return Some(Reason::new("shadow_check", verdict, text).fact("check", name));
    }
    let judged =
        states.clone().filter(|(it, one)| ![it.verdict, one.verdict].contains(&Verdict::Unknown));
    let differing = judged.clone().filter(|(endpoint, one)| endpoint.verdict != one.verdict);
    let differing: Vec<&EndpointName> = differing.map(|(it, _)| &it.endpoint).collect();
    let (outcome, current) = match &differing[..] {
        [] if judged.count() == 0 => ("unknown", "has no result yet".to_string()),
        [] => ("agrees", "agrees with the required checks".to_string()),
        names => ("disagrees", format!("disagrees with the required checks on {}", listed(names))),
    };
    let comparisons = states.filter_map(|(_, one)| one.comparison.as_deref());
    let sum = |count: fn(&ShadowComparison) -> u32| -> u64 {
        comparisons.clone().map(|one| u64::from(count(one))).sum()
    };
    let [agreed, false_alarms, missed] =
        [sum(|it| it.agreed), sum(|it| it.false_alarms), sum(|it| it.missed)];
    let since = comparisons.clone().map(|one| one.since).min()?;
    let text = format!(
        "shadow check {name} {current} (outages in {}: {agreed} seen by both, {false_alarms} only \
         by it, {missed} missed)",
        spelled(now.since(since))
    );
    let reason = Reason::new("shadow_check", outcome, text).fact("check", name);
    let reason = reason.fact("agreed", agreed).fact("false_alarms", false_alarms);
    Some(reason.fact("missed", missed).fact("since", since))
}

/// Reports the endpoints for which `quorum.observers` selects too few agents for a quorum.
fn too_few_observers(status: &ServiceStatus) -> Option<Reason> {
    status.spec.quorum.observers.as_ref()?;
    let is_short = |check: &CheckStatus| {
        let observers: u32 = check.tally.regions.iter().map(|region| region.observers).sum();
        observers * 2 <= check.tally.voters.all
    };
    let short = status.endpoints.iter().filter(|one| one.checks.iter().any(is_short));
    let names: Vec<&EndpointName> = short.map(|one| &one.endpoint).collect();
    names.first()?;
    let text = format!("quorum.observers selects too few agents to evaluate {}", listed(&names));
    let next = "select more of the observers that `holdfast cluster status` lists";
    Some(Reason::new("observers", "too_few", text).fact("next_step", next))
}

/// Marks the node of a check that does not decide its endpoint's health.
pub(super) fn with_effect(mut reason: Reason, check: &Check) -> Reason {
    let effect = match check.effect {
        CheckEffect::Required => return reason,
        CheckEffect::Advisory if check.address.is_some() => "dependency",
        CheckEffect::Advisory => "advisory",
        CheckEffect::Shadow => "shadow",
    };
    reason.text = format!("{effect} {}", reason.text);
    reason.fact("effect", effect)
}
