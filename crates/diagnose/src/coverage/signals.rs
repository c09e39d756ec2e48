//! What the backlog needs besides the inventory: journeys, budgets of SLAs, follow-ups and noisy alerts.
//!
//! None of it is scored, so a part that cannot be read is a warning and fails no gate.

use std::collections::BTreeMap;
use std::time::Duration;

use holdfast_client::failure::Failure;
use holdfast_client::reads;
use holdfast_ops::alert::{AlertFamily, AlertKey};
use holdfast_ops::resource::{Journey, ResourceKind, ResourceSpec};
use holdfast_report::{AlertCounts, AlertReview, AlertTransition};
use holdfast_state::log::event::Event;
use holdfast_types::spec::Service;
use holdfast_types::time::spelled;
use holdfast_types::{CheckName, ResourceName, ServiceId, Timestamp};
use holdfast_wire::pb::v1 as pb;

use super::backlog::{BacklogCandidate, Kind};
use super::exceptions::{self, PolicyException, WaiverAuthors};
use super::inventory::Inventory;
use super::targets::SLA;
use crate::{Facts, follow_ups, forecast};

/// Days of alerts that are reviewed.
const REVIEWED_DAYS: u64 = 30;
/// Most alert records that are read, the newest first.
const MAX_ALERT_RECORDS: u32 = 100_000;
/// A rule is noisy with this many transient alerts, if they are at least half of its alerts.
const NOISY_ALERT_THRESHOLD: usize = 5;

/// What one group reported.
#[derive(Debug, Default)]
pub(crate) struct Signals {
    /// `None` if they could not be read.
    pub(super) journeys: Option<BTreeMap<ResourceName, Journey>>,
    pub(super) budgets: Vec<pb::SloSummary>,
    pub(super) incidents: Vec<pb::Incident>,
    /// Current alerts, if a service has a check with a durable TTL.
    pub(super) current_alerts: Vec<pb::Alert>,
    /// Each rule with a service that it fired for.
    pub(super) alerts: Vec<(String, Option<ServiceId>, AlertCounts)>,
    pub(super) exceptions: Vec<PolicyException>,
    pub(super) waiver_authors: WaiverAuthors,
    /// What could not be read, and why.
    pub(super) unchecked: Vec<String>,
}

impl Signals {
    pub(super) async fn read(facts: &Facts, inventory: &Inventory) -> Self {
        let mut signals = Self::default();
        let journeys = read_journeys(facts).await;
        signals.journeys = signals.value_or_mark_unchecked("journeys", journeys);
        if inventory.slos.values().any(|slo| slo.labels.contains_key(SLA)) {
            let budgets = facts.slos().await;
            signals.budgets =
                signals.value_or_mark_unchecked("SLA budgets", budgets).unwrap_or_default();
        }
        if inventory
            .services
            .iter()
            .any(|(service, _)| periodic_job_checks(service).next().is_some())
        {
            let alerts = facts.alerts().await.map(<[_]>::to_vec);
            signals.current_alerts =
                signals.value_or_mark_unchecked("periodic jobs", alerts).unwrap_or_default();
        }
        let incidents = facts.incidents().await;
        signals.incidents =
            signals.value_or_mark_unchecked("follow-ups", incidents).unwrap_or_default();
        let alerts = signals.read_alerts(facts, inventory.now).await;
        signals.value_or_mark_unchecked("alerts", alerts);
        let resources = facts.all_resources().await;
        for resource in signals
            .value_or_mark_unchecked("waivers of change freezes and deploy gates", resources)
            .unwrap_or_default()
        {
            signals.exceptions.extend(exceptions::declared_exceptions(resource, inventory.now));
        }
        let authors = exceptions::read_waiver_authors(facts, &inventory.services).await;
        signals.waiver_authors =
            signals.value_or_mark_unchecked("authors of waivers", authors).unwrap_or_default();
        signals
    }

    fn value_or_mark_unchecked<T>(&mut self, what: &str, read: Result<T, Failure>) -> Option<T> {
        if let Err(failure) = &read {
            self.unchecked.push(format!("{what} are not checked: {}", failure.message()));
        }
        read.ok()
    }

    async fn read_alerts(&mut self, facts: &Facts, now: Timestamp) -> Result<(), Failure> {
        let filter = pb::AuditFilter {
            kind: "alert.*".to_owned(),
            from_ms: Some(now.before(Duration::from_secs(REVIEWED_DAYS * 86_400)).0),
            ..pb::AuditFilter::default()
        };
        let mut oldest = None;
        let mut transitions = Vec::new();
        let collect = |page: Vec<pb::AuditRecord>| -> Result<(), Failure> {
            for record in page {
                let at = Timestamp(record.at_ms);
                let event: Event = reads::decode("event", record.event)?;
                transitions.extend(AlertTransition::from_event(&event).map(|it| (at, it)));
                oldest = Some(at);
            }
            Ok(())
        };
        let answer = facts.visit_audit_pages(filter, MAX_ALERT_RECORDS, collect).await?;
        if let Some(since) = oldest.filter(|_| !answer.next_page_token.is_empty()) {
            self.unchecked.push(format!("alerts before {since} are not checked: too many fired"));
        }
        let mut review = AlertReview::default();
        for (at, transition) in transitions.into_iter().rev() {
            review.record_transition(at, transition);
        }
        let counts = review.counts();
        self.alerts =
            counts.map(|(rule, id, counts)| (rule.to_owned(), id.cloned(), counts)).collect();
        Ok(())
    }
}

async fn read_journeys(facts: &Facts) -> Result<BTreeMap<ResourceName, Journey>, Failure> {
    let mut all = BTreeMap::new();
    for resource in facts.resources(ResourceKind::Journey).await? {
        if let ResourceSpec::Journey(journey) = resource.spec {
            all.insert(resource.name, journey);
        }
    }
    Ok(all)
}

/// Returns the SLAs at risk, overdue follow-ups and noisy alerts of a group, each the worst first.
pub(super) fn findings(inventory: &Inventory) -> Vec<BacklogCandidate> {
    let Inventory { signals, now, .. } = inventory;
    let at_risk = signals.budgets.iter().filter_map(|budget| sla_at_risk(budget, inventory));
    let mut found: Vec<BacklogCandidate> = at_risk.collect();
    found.extend(overdue_job_findings(inventory));
    let tasks = follow_ups::open_tasks(&signals.incidents, now.0);
    for open in tasks.iter().filter(|open| open.overdue_ms.is_some()) {
        let services = open.incident.services.iter().filter_map(|id| id.parse().ok()).collect();
        let next =
            format!("holdfast incident followup done {} {}", open.incident.id, open.task.number);
        let candidate = BacklogCandidate::new(Kind::FollowUp, open.line(), &next);
        found.push(candidate.with_services(services).with_owner(Some(open.task.owner.clone())));
    }
    let is_noisy = |counts: &AlertCounts| {
        counts.transient >= NOISY_ALERT_THRESHOLD && 2 * counts.transient >= counts.fired
    };
    let mut noisy: Vec<_> =
        signals.alerts.iter().filter(|(_, _, counts)| is_noisy(counts)).collect();
    noisy.sort_by_key(|(_, _, counts)| std::cmp::Reverse(counts.transient));
    for (rule, service, counts) in noisy {
        let text = format!(
            "{} of {} {rule} alerts in the last {REVIEWED_DAYS} days were transient",
            counts.transient, counts.fired
        );
        let next = "fix the cause, or make the check or rule less sensitive";
        found.push(
            BacklogCandidate::new(Kind::NoisyAlert, text, next)
                .with_services(service.iter().cloned().collect()),
        );
    }
    found
}

/// Returns the checks that watch periodic jobs, such as backups, with their TTLs.
fn periodic_job_checks(service: &Service) -> impl Iterator<Item = (&CheckName, Duration)> {
    service.checks.iter().filter_map(|check| Some((&check.name, check.stored_heartbeat_ttl()?)))
}

fn overdue_job_findings(inventory: &Inventory) -> Vec<BacklogCandidate> {
    let alerts = &inventory.signals.current_alerts;
    let mut found = Vec::new();
    for (service, _) in &inventory.services {
        let id = &service.id;
        for (check, ttl) in periodic_job_checks(service) {
            let key =
                AlertKey::new(AlertFamily::ServiceDegraded.label(), &format!("{id}:check:{check}"));
            if alerts.iter().any(|alert| alert.key == key.as_str() && alert.ended_at_ms.is_none()) {
                let text = format!("job {check} has no success on record within {}", spelled(ttl));
                let next = format!("holdfast explain {id}");
                found.push(
                    BacklogCandidate::new(Kind::LateJob, text, &next)
                        .with_services(vec![id.clone()]),
                );
            }
        }
    }
    found
}

fn sla_at_risk(budget: &pb::SloSummary, inventory: &Inventory) -> Option<BacklogCandidate> {
    let name: ResourceName = budget.name.parse().ok()?;
    let slo = inventory.slos.get(&name).filter(|slo| slo.labels.contains_key(SLA))?;
    let text = budget.windows.iter().find_map(|window| {
        let subject = format!("the budget of SLA {name} ({})", window.window);
        if window.adjusted?.remaining? <= 0.0 {
            return Some(format!("{subject} is exhausted"));
        }
        let recent = window.exhausted_at_ms.map(|at| (Timestamp(at), "last hour's"));
        let average = forecast::at_average_rate(budget, window, inventory.now);
        let (at, rate) = recent.into_iter().chain(average.map(|at| (at, "average"))).min()?;
        Some(format!("{subject} runs out at {at} at the {rate} rate"))
    })?;
    let services = vec![slo.service.clone()];
    let owner = slo.owner.clone();
    let next = format!("holdfast slo show {name}");
    Some(
        BacklogCandidate::new(Kind::SlaBreach, text, &next)
            .with_services(services)
            .with_owner(owner),
    )
}

#[cfg(test)]
mod tests;
