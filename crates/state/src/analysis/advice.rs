//! Advice: what an alert means, and the command that an operator runs next.
//!
//! Both follow from the present view, so a later release may say them better. Nothing is stored.

use alloc::format;
use alloc::string::{String, ToString};
use alloc::vec::Vec;

use holdfast_failover::decision::{Basis, BlockReason};
use holdfast_failover::intent::{Intent, IntentEffect};
use holdfast_failover::outages::Outage;
use holdfast_failover::quorum::Verdict;
use holdfast_failover::sample::EndpointRole;
use holdfast_failover::status::ServiceStatus;
use holdfast_failover::writer::Writer;
use holdfast_ops::alert::{AlertFamily, AlertKey, OutsideReport};
use holdfast_ops::resource::Slo;
use holdfast_types::id::{EndpointName, ServiceId};
use holdfast_types::spec::AddressFamily;

use super::explain::{FailingCheck, failing_checks};
use super::failed_endpoints::failed_endpoints;
use super::remedies::{overrides_causing_ipv6_outage, overrides_causing_outage};
use super::summary::{DeliverySummary, IntentReader, OverrideState, OverrideSummary, why_blocked};
use crate::access::expiry;
use crate::view::View;

/// Start of a suggested command that has no global options.
pub const PROGRAM: &str = "holdfast";
/// Most unmet overrides that an alert names.
const MAX_UNMET: usize = 3;

/// Meaning of an alert, with the next step.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Advice {
    /// Condition that holds, in one sentence.
    pub summary: String,
    /// Endpoints that fail and how, or the description of an alert from outside; may be empty.
    pub reason: String,
    /// Command that an operator runs next.
    pub next_step: String,
    /// URL of the runbook, or a page of the manual; may be empty.
    pub runbook: String,
}

impl Advice {
    /// Returns `true` if the runbook is a URL.
    pub fn has_link(&self) -> bool {
        self.runbook.contains("://")
    }

    /// Makes a page of the manual a link, if people read the manual at a URL.
    ///
    /// The URL takes the place of the directory `docs`.
    #[must_use]
    pub fn with_manual_at(mut self, url: Option<&str>) -> Self {
        if let (Some(url), Some(page)) = (url, self.runbook.strip_prefix("docs/")) {
            self.runbook = format!("{}/{page}", url.trim_end_matches('/'));
        }
        self
    }

    /// Returns the advice as annotations under the names that Prometheus uses.
    pub fn annotations(self) -> impl Iterator<Item = (String, String)> {
        let runbook = if self.has_link() { "runbook_url" } else { "runbook" };
        let all = [
            ("summary", self.summary),
            ("description", self.reason),
            ("command", self.next_step),
            (runbook, self.runbook),
        ];
        let all = all.into_iter().filter(|(_, text)| !text.is_empty());
        all.map(|(name, text)| (name.to_string(), text))
    }
}

/// Returns the advice for an alert.
pub fn advice(view: &View, key: &AlertKey) -> Advice {
    let next_step = next_step(view, key, PROGRAM);
    if let Some(alert) = view.alerts.get(key)
        && let Some(report) = &alert.outside
    {
        return from_outside(key, alert.labels.get("alertname"), report, next_step);
    }
    let (_, subject) = key.as_str().split_once('/').unwrap_or_default();
    let summary = summary(view, key, subject);
    let is_firing = view.alerts.get(key).is_some_and(|alert| alert.is_firing());
    let reason = is_firing.then(|| failed_endpoints(view, key)).flatten().unwrap_or_default();
    Advice { summary, reason, next_step, runbook: runbook(view, key) }
}

/// Returns the runbook of the service that an alert is about, or else the one for its family.
fn runbook(view: &View, key: &AlertKey) -> String {
    let service = key.service().and_then(|id| view.services.get(&id));
    let own = service.map_or("", |status| status.spec.context.owner.runbook.as_str());
    let of_family = key.family().map_or("", AlertFamily::runbook);
    if own.is_empty() { of_family.into() } else { own.into() }
}

/// Returns what the program says that reports an alert from outside.
fn from_outside(key: &AlertKey, name: &str, report: &OutsideReport, next_step: String) -> Advice {
    let description = report.annotation("description");
    let texts = [report.annotation("summary"), description, name];
    let summary = texts.into_iter().find(|text| !text.is_empty());
    let summary = summary.map_or_else(|| key.to_string(), ToString::to_string);
    let reason = if description == summary { String::new() } else { description.into() };
    let runbook = report.annotation("runbook_url").into();
    Advice { summary, reason, next_step, runbook }
}

/// Says what a service has left that has lost its redundancy.
fn what_is_left(view: &View, key: &AlertKey, service: &str) -> String {
    if let Some((name, why)) = writer_of(view, key).and_then(|it| it.guard_hook_errors().next()) {
        return format!("the switchover hook of {service} does not work on {name}: {why}");
    }
    if let Some((name, why)) = writer_of(view, key).and_then(Writer::failed_rejoin) {
        return format!("{name} of {service} cannot take over, because {why}");
    }
    let status = key.service().and_then(|id| view.services.get(&id));
    let redundancy = status.map(|status| &status.spec.context.redundancy);
    let endpoints = status.into_iter().flat_map(|status| &status.endpoints);
    let has_role = |role| endpoints.clone().any(|one| one.role == Some(role));
    if has_role(EndpointRole::Lagging) && !has_role(EndpointRole::Standby) {
        return format!("every standby of {service} is lagging, so a failover would lose data");
    }
    let up: Vec<&EndpointName> =
        endpoints.filter(|one| one.verdict == Verdict::Up).map(|one| &one.endpoint).collect();
    if let Some((label, place)) = redundancy.and_then(|declared| declared.common_place(&up)) {
        return format!("{service} is at risk: all endpoints that are up share {label} {place}");
    }
    match redundancy.and_then(|declared| Some((declared.policy?.label(), declared.wanted()))) {
        Some((policy, wanted)) => {
            format!(
                "{service} is at risk: its redundancy policy {policy} requires {wanted} endpoints up"
            )
        }
        None => format!("{service} has no redundancy: only one endpoint is up"),
    }
}

fn label_of<'a>(view: &'a View, key: &AlertKey, name: &str) -> &'a str {
    view.alerts.get(key).map_or("", |alert| alert.labels.get(name))
}

fn about_request(view: &View, key: &AlertKey, what: &str) -> String {
    format!("{} {what}: {}", label_of(view, key, "user"), label_of(view, key, "command"))
}

fn who_drifted(view: &View, key: &AlertKey, resource: &str) -> String {
    let [user, owner] = ["user", "owner"].map(|name| label_of(view, key, name));
    format!("configuration drift: {user} changed {resource} outside the manifest set {owner}")
}

/// Names the journey of an SLO if it has one, because the SLO's own service may be healthy.
fn measured_by_slo(view: &View, service: &str, slo: &str) -> String {
    let slo = slo.parse().ok().and_then(|name| Slo::named(&view.resources, &name));
    match slo.and_then(|slo| slo.journey.as_ref()) {
        Some(journey) => format!("journey {journey}"),
        None => service.to_string(),
    }
}

fn summary(view: &View, key: &AlertKey, subject: &str) -> String {
    use AlertFamily as F;
    let (service, part) = subject.split_once(':').unwrap_or((subject, ""));
    match key.family() {
        Some(F::AllDown) => format!("no endpoint of {service} is available"),
        Some(F::AlertsDropped) => {
            "alerts are being dropped: too many alerts or pending notifications".into()
        }
        Some(F::ApprovalPending) => about_request(view, key, "needs an approval"),
        Some(F::ConfigDrift) => who_drifted(view, key, subject),
        Some(F::CredentialExpires) => {
            expiry::alert_summary(subject, label_of(view, key, "expires"))
        }
        Some(F::EmergencyChange) => about_request(view, key, "made an emergency change"),
        Some(F::EmergencyReviewOverdue) => about_request(view, key, "is overdue for a review"),
        Some(F::AuditAltered) => format!("the audit store of agent {subject} was altered on disk"),
        Some(F::AuditStoreFails) => format!("agent {subject} cannot write its audit store"),
        Some(F::AutomationPaused) => who_paused(view, subject),
        Some(F::BackupFails) => format!("agent {subject} cannot store its backup"),
        Some(F::BackupOverdue) => "the newest backup is too old".into(),
        Some(F::RehearsalFailed) => "the backup restore test has failed".into(),
        Some(F::BreakglassUsed) => {
            let label = |name| label_of(view, key, name);
            let used =
                if label("key").is_empty() { "the breakglass role" } else { "an offline key" };
            format!("{} used {used}: {}", label("user"), label("command"))
        }
        Some(F::BudgetBurnsFast) => {
            let measured = measured_by_slo(view, service, part);
            format!("{measured} is rapidly burning the error budget of SLO {part}")
        }
        Some(F::BudgetBurnsSlowly) => {
            let measured = measured_by_slo(view, service, part);
            format!("{measured} is burning more error budget than SLO {part} allows")
        }
        Some(F::CertificateEnds) => format!("the certificate of agent {subject} expires soon"),
        Some(F::CheckUnjudged) => {
            format!("too few observers can evaluate check {part} of {service}")
        }
        Some(F::ClockOff) => format!("the clock of agent {subject} is out of sync"),
        Some(F::DiskFull) => format!("the disk of agent {subject} is nearly full"),
        Some(F::DiskHangs) => format!("the disk of agent {subject} is not accepting writes"),
        Some(F::SealingKeysFail) => format!("agent {subject} has a problem with its sealing keys"),
        Some(F::DnsProviderLags) => describe_provider_alert(view, key, service, part),
        Some(F::DrillFailed) => format!("drill {subject} has failed"),
        Some(F::DrillOverdue) => format!("the drill of {service} is overdue"),
        Some(F::DrillRunning) => format!("drill {subject} is running"),
        Some(F::EndpointDown) => format!("endpoint {part} of {service} is down"),
        Some(F::FailedOver) => where_clients_go(view, key, service, part),
        Some(F::FailoverBlocked) => what_is_blocked(view, key, service),
        Some(F::JourneyFails) => {
            format!("journey {subject} is failing: too few of its services are up")
        }
        Some(F::ObjectiveUnmeasured) => format!("SLO {part} of {service} is receiving no data"),
        Some(F::ObserverSilent) => format!("agent {subject} is not reporting"),
        Some(F::OverrideEnds) => format!("override {part} of {service} expires soon"),
        Some(F::OverrideUnmet) => describe_unmet_overrides(view, key, service),
        Some(F::PanicThreshold) => {
            "panic threshold reached: failed endpoints are no longer removed from DNS".into()
        }
        Some(F::PauseEnds) => match subject.split_once(':') {
            Some((kind, name)) => format!("the pause of {kind} {name} expires soon"),
            None => "the pause of automatic failover expires soon".into(),
        },
        Some(F::PlanNotReady) => why_not_ready(view, subject),
        Some(F::PoolDown) => format!("pool {part} of {service} is down, and cannot take over"),
        Some(F::QuorumAtRisk) => "the group will lose quorum if one more voter fails".into(),
        Some(F::ReceiverFails) => format!("receiver {subject} is not accepting notifications"),
        Some(F::RedundancyLost) => what_is_left(view, key, service),
        Some(F::RegionQuorumLost) => format!("group {subject} has no quorum or is unreachable"),
        Some(F::RegionDown) => format!("almost every endpoint in region {subject} is down"),
        Some(F::RegionEvacuated) => format!("region {subject} is evacuated"),
        Some(F::ResolutionLate) => format!("incident {subject} has been open for too long"),
        Some(F::ResponseLate) => format!("no one has responded to incident {subject} in time"),
        Some(F::RunFailed | F::RunNotice | F::RunWaits) => about_run(view, service, part),
        Some(F::ServiceDegraded) => what_is_degraded(view, key, service, part),
        Some(F::ServiceDown) => what_is_down(view, key, service),
        Some(F::SilenceEnds) => {
            let name = view.alerts.get(key).map_or("", |alert| alert.labels.get("silence"));
            format!("silence {name} expires soon, and {subject} is still firing")
        }
        Some(F::ZoneStale) => {
            format!("secondary zone {subject} is stale: it cannot be refreshed from its primaries")
        }
        None => match key.tested() {
            Some(receiver) => format!("Test notification for receiver {receiver}"),
            None => key.to_string(),
        },
    }
}

/// Returns the message of a run's step; without a step, why the run waits or has failed.
fn about_run(view: &View, id: &str, step: &str) -> String {
    let run = id.parse().ok().and_then(|id| view.runs.get(&holdfast_types::id::RunId(id)));
    let Some(run) = run else { return format!("run {id} has finished") };
    let step = run.spec.steps.iter().find(|one| one.name() == step);
    let text = step.and_then(|step| step.message.as_deref()).unwrap_or(&run.note);
    let text = if text.is_empty() { run.state.label() } else { text };
    format!("run {id} of plan {}: {text}", run.plan)
}

/// Returns the deliveries of the service that an alert is about.
fn deliveries_for_alert<'a>(view: &'a View, key: &AlertKey) -> Vec<DeliverySummary<'a>> {
    let status = key.service().and_then(|id| view.services.get(&id));
    status.map(|status| DeliverySummary::all(view, status)).unwrap_or_default()
}

/// Returns a provider that answers with no working endpoint, although one is up.
fn delivery_causing_outage<'a>(view: &'a View, key: &AlertKey) -> Option<DeliverySummary<'a>> {
    view.services.get(&key.service()?).filter(|status| has_healthy_endpoint(status))?;
    deliveries_for_alert(view, key).into_iter().find(|it| it.outage() == Outage::Major)
}

/// The subject is a service with a provider, a provider, or below logic version 19 an agent.
fn describe_provider_alert(view: &View, key: &AlertKey, subject: &str, provider: &str) -> String {
    if !provider.is_empty() {
        let mut lagging =
            deliveries_for_alert(view, key).into_iter().filter(|it| it.cause.is_some());
        return match lagging.find(|it| it.delivery.provider.as_str() == provider) {
            Some(summary) => format!("{subject}: {}", summary.describe(view)),
            None => format!("{subject}: DNS provider {provider} is behind"),
        };
    }
    if !label_of(view, key, "agent").is_empty() {
        return format!("agent {subject} cannot keep a DNS provider in sync");
    }
    let mut text = format!("DNS provider {subject} is failing");
    if let Some((name, failure)) = view.failing_providers.iter().find(|it| it.0.as_str() == subject)
    {
        let mut waiting = view
            .services
            .iter()
            .filter(|(_, status)| status.delivery(name).is_some_and(|it| !it.is_delivered()));
        if let Some((first, _)) = waiting.next() {
            text += &match waiting.count() {
                0 => format!(", and does not have the current answer for {first}"),
                more => {
                    format!(", and does not have the current answers for {first} and {more} more")
                }
            };
        }
        text += &format!(": {}", failure.problem);
    }
    text
}

/// Says that a pool has failed, and which one serves.
fn where_clients_go(view: &View, key: &AlertKey, service: &str, pool: &str) -> String {
    if let Some(lag) = deliveries_for_alert(view, key).iter().find(|it| it.is_behind()) {
        return format!("pool {pool} of {service} has failed, but {}", lag.describe(view));
    }
    let status = key.service().and_then(|id| view.services.get(&id));
    let serving = status.and_then(|status| status.selection.active.as_ref());
    if let Some(status) = status
        && (status.selection.family.is_some() || status.failing_family().is_some())
    {
        let [ipv4, ipv6] = AddressFamily::ALL.map(|family| what_family_gets(status, family));
        let what = match &status.selection.family {
            Some(answer) if serving.is_some_and(|serving| serving.as_str() == pool) => {
                format!("{} has failed in pool {pool} of {service}", answer.family)
            }
            _ => format!("pool {pool} of {service} has failed"),
        };
        return format!("{what}: IPv4 clients {ipv4}, and IPv6 clients {ipv6}");
    }
    let serving = serving.filter(|serving| serving.as_str() != pool);
    let other =
        serving.map(|other| match strongest_pool_override(view, key, IntentEffect::Prefer, pool) {
            Some(record) => format!(", and clients go to pool {other}, although {record}"),
            None => format!(", and clients go to pool {other}"),
        });
    format!("pool {pool} of {service} has failed{}", other.unwrap_or_default())
}

/// Says what DNS answers for one address family, as the predicate of "clients".
fn what_family_gets(status: &ServiceStatus, family: AddressFamily) -> String {
    let served = status.selection.served_to(family, &status.hosts);
    let mut pools: Vec<&str> = served.map(|one| one.pool.as_str()).collect();
    pools.dedup();
    if pools.is_empty() {
        "get no address".into()
    } else if status.failing_family() == Some(family) {
        "are still sent to an endpoint that is down".into()
    } else {
        format!("go to pool {}", pools.join(" and pool "))
    }
}

/// Says that a plan is not ready, with its first finding.
fn why_not_ready(view: &View, plan: &str) -> String {
    let check = plan.parse().ok().and_then(|name| view.readiness.plans.get(&name));
    let why =
        check.and_then(|check| check.findings.first()).map(|one| format!(": {}", one.problem));
    format!("plan {plan} is not ready{}", why.unwrap_or_default())
}

/// Returns who paused automatic moves, or those of a part such as `region:eu`, and until when.
fn who_paused(view: &View, subject: &str) -> String {
    let Some((kind, name)) = subject.split_once(':') else {
        let pause = view.pause.as_ref();
        return pause.map_or_else(
            || "automatic failover is paused".into(),
            |pause| format!("{} paused automatic failover until {}", pause.actor, pause.expires_at),
        );
    };
    let part = format!("{kind} {name}");
    let pause = view.pauses.iter().find(|(one, _)| one.to_string() == part);
    pause.map_or_else(
        || format!("{part} is paused"),
        |(_, pause)| format!("{} paused {part} until {}", pause.actor, pause.expires_at),
    )
}

/// Says that a service is down, and why it does not move if a brake is the reason.
fn what_is_down(view: &View, key: &AlertKey, service: &str) -> String {
    let diagnosis = writer_of(view, key).and_then(Writer::describe_diagnosis);
    let diagnosis = diagnosis.map(|text| format!("; {text}")).unwrap_or_default();
    if let Some(outage) = writer_of(view, key).and_then(|it| it.outage.as_ref()) {
        return format!("{service} is not accepting writes, because {}{diagnosis}", outage.cause);
    }
    let held = key.service().filter(|id| is_held(view, id));
    let why = describe_causes(view, key, overrides_causing_outage);
    let why = why.or_else(|| why_blocked(view, &held?));
    let why = delivery_causing_outage(view, key).map(|it| it.describe(view)).or(why);
    let why = why.map(|why| format!(", because {why}")).unwrap_or_default();
    if view.alerts.get(key).is_some_and(|alert| alert.labels.get("cause") == "no_primary") {
        return format!("{service} has no primary: only standbys are up");
    }
    let is_ipv4 = view.alerts.get(key).is_some_and(|alert| alert.labels.get("family") == "ipv4");
    let impact =
        if is_ipv4 { " for IPv4 clients".into() } else { describe_outage_extent(view, key) };
    format!("{service} is down{impact}{why}{diagnosis}")
}

fn has_healthy_endpoint(status: &ServiceStatus) -> bool {
    status.endpoints.iter().any(|endpoint| endpoint.verdict == Verdict::Up)
}

/// Says how much of a service is down. Once the alert has resolved, the view no longer shows that.
fn describe_outage_extent(view: &View, key: &AlertKey) -> String {
    let is_firing = view.alerts.get(key).is_some_and(|alert| alert.is_firing());
    let Some(status) = key.service().and_then(|id| view.services.get(&id)).filter(|_| is_firing)
    else {
        return String::new();
    };
    if has_healthy_endpoint(status) {
        return ": DNS serves no healthy endpoint".into();
    }
    format!(": 0 of {} endpoints healthy", status.endpoints.len())
}

/// Returns `true` if a guardrail holds a change that could end an outage; observe mode wants none.
///
/// People hear only of `ServiceDown` then, so that alert has to say what they can do.
fn is_held(view: &View, id: &ServiceId) -> bool {
    let Some(status) = view.services.get(id) else { return false };
    let Some(blocked) = &status.blocked else { return false };
    let could_help = if blocked.wanted.basis == Basis::AllDown {
        has_healthy_endpoint(status)
    } else {
        !blocked.wanted.is_all_down_in(AddressFamily::Ipv4) || status.is_any_up(AddressFamily::Ipv4)
    };
    could_help && blocked.reason != BlockReason::ObserveMode
}

fn what_is_degraded(view: &View, key: &AlertKey, service: &str, part: &str) -> String {
    let status = key.service().and_then(|id| view.services.get(&id));
    if let Some(name) = part.strip_prefix("check:") {
        let all = status.map(|status| failing_checks(status)).unwrap_or_default();
        let failing = all.iter().find(|one| one.check.name.as_str() == name);
        let why = failing.map_or_else(|| format!("check {name} fails"), FailingCheck::describe);
        return format!("{service} is degraded: {why}");
    }
    if let Some(region) = part.strip_prefix("unreachable:") {
        return format!(
            "clients of {service} in region {region} get an endpoint that they cannot reach"
        );
    }
    match part {
        "capacity" => match status.and_then(|status| status.shortage()) {
            Some(percent) => format!("{service} has capacity for only {percent}% of its traffic"),
            None => format!("{service} lacks capacity for its traffic"),
        },
        "observers" => format!("{service} has too few selected observers left to detect a failure"),
        "unresolved" => {
            format!(
                "{service} is serving stale addresses, because no agent can resolve an endpoint"
            )
        }
        "primaries" => format!("{service} has several primaries, whose data may diverge"),
        "ipv6" => match describe_causes(view, key, overrides_causing_ipv6_outage) {
            Some(why) => format!("{service} is down for IPv6 clients, because {why}"),
            None => format!("{service} is down for IPv6 clients"),
        },
        _ => format!("{service} is available, but most of its endpoints are down"),
    }
}

fn writer_of<'a>(view: &'a View, key: &AlertKey) -> Option<&'a Writer> {
    view.services.get(&key.service()?)?.writer.as_deref()
}

/// Says what clients of a service get while its move is blocked.
fn what_is_blocked(view: &View, key: &AlertKey, service: &str) -> String {
    let id = key.service();
    let grant = id.as_ref().and_then(|id| view.authorizations.get(id));
    if grant.and_then(|grant| grant.withdrawal.as_ref()).is_some_and(|open| open.restored) {
        return format!("clients of {service} get SERVFAIL, because a restore left no writer");
    }
    if let Some(former) = id.as_ref().and_then(|id| unfenced(view, id)) {
        return format!("clients of {service} get SERVFAIL, because {former} is not fenced yet");
    }
    if let Some(writer) =
        writer_of(view, key).filter(|it| it.switchover.is_some() && !it.refusal.is_empty())
    {
        return format!("{service} cannot switch over, because {}", writer.refusal);
    }
    let why = id.as_ref().and_then(|id| why_blocked(view, id));
    let why = why.map(|why| format!(", because {why}")).unwrap_or_default();
    let status = id.and_then(|id| view.services.get(&id));
    if status.is_some_and(|status| status.selection.refused) {
        return format!("clients of {service} get SERVFAIL{why}");
    }
    if let Some(status) = status
        && let Some(failing) = status.failing_family()
        && let Some(other) = AddressFamily::ALL.into_iter().find(|family| *family != failing)
    {
        let [fate, other_fate] = [failing, other].map(|family| what_family_gets(status, family));
        return format!("{failing} clients of {service} {fate}{why}; {other} clients {other_fate}");
    }
    format!("clients of {service} are still sent to an endpoint that is down{why}")
}

/// Returns the former writer of a service, if its fence is overdue.
fn unfenced<'a>(view: &'a View, id: &ServiceId) -> Option<&'a str> {
    let grant = view.authorizations.get(id)?;
    grant.withdrawal.as_ref()?.overdue.then_some(grant.holder.endpoint.as_str())
}

/// Returns the overrides of the service that an alert is about, the strongest first.
fn overrides_for_alert(view: &View, key: &AlertKey) -> Vec<OverrideSummary> {
    let Some(status) = key.service().and_then(|id| view.services.get(&id)) else {
        return Vec::new();
    };
    OverrideSummary::all(status, &IntentReader::new(view).of(status))
}

/// Says which overrides of a service are unmet, and why.
fn describe_unmet_overrides(view: &View, key: &AlertKey, service: &str) -> String {
    let status = key.service().and_then(|id| view.services.get(&id));
    let unmet = overrides_for_alert(view, key).into_iter().filter_map(|it| {
        let OverrideState::Unmet(why) = it.state else { return None };
        Some(format!("{}, but {}", it.record, why.describe(view, &status?.spec)))
    });
    match unmet.take(MAX_UNMET).collect::<Vec<_>>().join("; ").as_str() {
        "" => format!("an override of {service} is not in effect"),
        unmet => format!("an override of {service} is not in effect: {unmet}"),
    }
}

/// Returns the strongest override of an alert's service that has this effect on a pool.
fn strongest_pool_override(
    view: &View,
    key: &AlertKey,
    effect: IntentEffect,
    pool: &str,
) -> Option<Intent> {
    let pool = pool.parse().ok()?;
    let mut records = overrides_for_alert(view, key).into_iter().map(|it| it.record);
    records.find(|record| record.has_active_effect(effect) && record.selector.covers_pool(&pool))
}

/// Names the overrides that keep the clients of an alert's service from a healthy endpoint.
fn describe_causes(
    view: &View,
    key: &AlertKey,
    find: for<'r> fn(&ServiceStatus, &'r [Intent]) -> Vec<&'r Intent>,
) -> Option<String> {
    let status = view.services.get(&key.service()?)?;
    let records = IntentReader::new(view).of(status);
    let causes = find(status, &records);
    let causes: Vec<String> = causes.iter().map(ToString::to_string).collect();
    (!causes.is_empty()).then(|| causes.join(" and "))
}

/// Returns the next step for an alert. Commands start with `program`, such as `holdfast --in eu`.
pub fn next_step(view: &View, key: &AlertKey, program: &str) -> String {
    use AlertFamily as F;
    if view.alerts.get(key).is_some_and(|alert| alert.outside.is_some()) {
        return format!("{program} alert show {key}");
    }
    let (_, subject) = key.as_str().split_once('/').unwrap_or_default();
    if key.tested().is_some() {
        return format!("{program} alert list");
    }
    if key.family() == Some(F::ServiceDown) && delivery_causing_outage(view, key).is_some() {
        return format!("{program} dns providers");
    }
    let service = key.service();
    let status = service.as_ref().and_then(|id| view.services.get(id));
    let blocked = status.and_then(|status| status.blocked.as_ref());
    let blocked = blocked.filter(|_| service.as_ref().and_then(|id| unfenced(view, id)).is_none());
    if let (Some(family), Some(id), Some(blocked)) = (key.family(), &service, blocked)
        && let Some(status) = status
        && (family == F::FailoverBlocked || family == F::ServiceDown && is_held(view, id))
        && overrides_causing_outage(status, &IntentReader::new(view).of(status)).is_empty()
    {
        return view
            .command_to_unblock_failover(id, blocked.reason, program)
            .replace("SERVICE", &id.to_string());
    }
    match (key.family(), service) {
        (Some(F::JourneyFails | F::RegionDown), _) => format!("{program} status"),
        (Some(F::AutomationPaused), _) => match subject.split_once(':') {
            Some((kind, name)) => format!("{program} resume --{kind} {name}"),
            None => format!("{program} resume"),
        },
        (Some(F::BackupFails | F::BackupOverdue | F::RehearsalFailed), _) => {
            format!("{program} backup status")
        }
        (Some(F::ApprovalPending | F::EmergencyChange | F::EmergencyReviewOverdue), _) => {
            format!("{program} approval show {subject}")
        }
        (Some(F::ConfigDrift), _) => format!("{program} drift list"),
        (Some(F::CredentialExpires), _) => expiry::renewal_command(subject, program),
        (Some(F::BreakglassUsed), _) => format!("{program} audit tail"),
        (Some(F::SealingKeysFail), _) => format!("{program} secret status"),
        (Some(F::BudgetBurnsFast | F::BudgetBurnsSlowly | F::ObjectiveUnmeasured), _) => {
            format!(
                "{program} slo show {}",
                subject.split_once(':').map_or(subject, |(_, slo)| slo)
            )
        }
        (Some(F::DrillFailed | F::DrillRunning), _) => format!("{program} drill report {subject}"),
        (Some(F::DnsProviderLags), _) => format!("{program} dns providers"),
        (Some(F::DrillOverdue), _) => format!("{program} drill overdue"),
        (Some(F::OverrideEnds), _) => format!("{program} override list"),
        (Some(F::PanicThreshold), _) => format!("{program} status --by-region"),
        (Some(F::PauseEnds), _) => match subject.split_once(':') {
            Some((kind, name)) => format!("{program} pause --{kind} {name} --for 1h --reason …"),
            None => format!("{program} pause --for 1h --reason …"),
        },
        (Some(F::PlanNotReady), _) => format!("{program} plan check {subject}"),
        (Some(F::ReceiverFails), _) => format!("{program} alert test-receiver {subject}"),
        (Some(F::RegionEvacuated), _) => format!("{program} region return {subject} --dry-run"),
        (Some(F::RegionQuorumLost), _) => format!("{program} cluster status --in {subject}"),
        (Some(F::ResponseLate), _) => format!("{program} incident role {subject} commander NAME"),
        (Some(F::ResolutionLate), _) => format!("{program} incident show {subject}"),
        (Some(F::RunFailed | F::RunNotice | F::RunWaits), _) => {
            format!("{program} plan status {}", subject.split(':').next().unwrap_or(subject))
        }
        (Some(F::SilenceEnds), _) => format!("{program} alert show {subject}"),
        (Some(F::ZoneStale), _) => format!("{program} zone get {subject}"),
        (_, Some(id)) => format!("{program} service explain {id}"),
        (Some(F::ObserverSilent | F::QuorumAtRisk), _) => format!("{program} cluster status"),
        _ => format!("{program} doctor"),
    }
}
