//! Summarizes the present decision, from the service's status and the agent's reasoning.

use std::collections::BTreeMap;

use holdfast_failover::decision::BlockReason;
use holdfast_present::events::sentence;
use holdfast_present::moves::MoveKind;
use holdfast_present::summary::{delivery_note, pending_deliveries};
use holdfast_types::ServiceId;
use holdfast_wire::pb::v1 as pb;

use super::endpoints::{self, Row};
use super::names::Via;
use super::summary::addresses;
use super::{Args, Summary, failovers};
use crate::client::{Client, rpc};
use crate::command::failover::service::explained;
use crate::command::failover::status::{state, strain};
use crate::command::zones::dns::preview;
use crate::failure::Failure;
use crate::humanize;
use crate::output::{Format, Page, json, tree};

/// How often the reads are made until all show the same decision.
const ATTEMPTS: usize = 3;
/// The rules and outcomes of reasons that belong in the summary, the most important first.
///
/// An empty outcome matches any.
const SUMMARY_REASONS: [(&str, &str); 32] = [
    ("offline_order", ""),
    ("delivery", "behind"),
    ("authorization", "none"),
    ("authorization", "withdrawn"),
    ("authorization", "half_moved"),
    ("lease", "waits"),
    ("writer", "diagnosis"),
    ("writer", "blocked"),
    ("writer", "switchover"),
    ("writer", "behind"),
    ("primary", "none"),
    ("primary", "several"),
    ("override", ""),
    ("abstention", ""),
    ("observers", ""),
    ("pause", ""),
    ("safety_rule", "in_force"),
    ("maintenance", "in_force"),
    ("placement", ""),
    ("fault", ""),
    ("family", "down"),
    ("family", "excluded"),
    ("host_name", "unresolved"),
    ("host_name", "stale"),
    ("reroute", ""),
    ("ejection", ""),
    ("flapping", ""),
    ("capacity", "spill"),
    ("weight", ""),
    ("shadow_check", ""),
    ("outside_change", ""),
    ("pool_capacity", "no_headroom"),
];

/// What the cluster says of a service.
#[derive(Debug, Default)]
pub(super) struct Facts {
    pub(super) spec: pb::Service,
    pub(super) status: pb::ServiceStatus,
    pub(super) line: pb::ServiceLine,
    pub(super) reason: pb::Reason,
    /// Whether DNS withholds the answer of an exclusive service, as it does until a promotion.
    pub(super) is_withheld: bool,
    /// Name of the agent that responded.
    pub(super) agent: String,
    pub(super) now: u64,
    /// Whether the full reasoning is printed below the summary.
    pub(super) is_wide: bool,
}

/// Explains the present answer.
pub(super) async fn page(
    client: &Client,
    id: &ServiceId,
    via: Option<&Via>,
    args: &Args,
    format: Format,
) -> Result<Page, Failure> {
    let mut left = ATTEMPTS;
    let (answer, facts) = loop {
        let answer = explained(client, id, args.client, args.stale).await?;
        let facts = read(client, id, &answer, args.stale).await?;
        left -= 1;
        if left == 0 || fact(&facts.reason, "epoch") == Some(&facts.status.epoch.to_string()) {
            break (answer, facts);
        }
    };
    let facts = Facts { is_wide: format == Format::Wide, ..facts };
    // The rest is still useful where the audit store is broken.
    let last = failovers::latest(client, id, &facts.line, facts.now).await;
    let (last_change_kind, last_failover) = last.unwrap_or_else(|why| {
        failovers::describe_last_change(&facts.line, facts.now)
            .unwrap_or_else(|| (MoveKind::Failover, format!("unknown ({})", why.message())))
    });
    let mut summary = Summary { last_failover, last_change_kind, ..facts.summary(via) };
    if let Some(as_of) = client.as_of().get() {
        let agent = as_of["node"].as_str().unwrap_or("the agent");
        let old =
            format!("this is the stale local state of {agent}, and may not be what clients get");
        summary.notes.insert(0, old);
    }
    if facts.is_wide && !summary.notes.is_empty() {
        summary.notes = vec![summary.notes.join("; ")];
    }
    let mut data = json::of(&answer);
    data["service_summary"] = facts.line.summary.as_ref().map(json::of).unwrap_or_default();
    let page = summary.page(data, "", "is");
    Ok(match format {
        Format::Wide => page.text(format!("\n{}", tree(&facts.reason, true))),
        _ => page,
    })
}

async fn read(
    client: &Client,
    id: &ServiceId,
    answer: &pb::ExplainServiceResponse,
    stale: bool,
) -> Result<Facts, Failure> {
    let what = format!("explain service {id}");
    client.begin_again();
    let message = pb::GetServiceRequest { service: id.to_string(), ..Default::default() };
    let entry =
        rpc!(read_without_stale_warning(client, &what, stale), registry.get_service(message));
    let entry = entry.await?.0.service.unwrap_or_default();
    client.begin_again();
    let message = pb::GetStatusRequest {
        namespace: id.namespace().to_owned(),
        service: id.to_string(),
        ..Default::default()
    };
    let all = rpc!(read_without_stale_warning(client, &what, stale), status.get_status(message));
    let (all, spec) = (all.await?.0, entry.spec.unwrap_or_default());
    let is_exclusive = spec.failover.as_ref().is_some_and(|rules| rules.exclusive.is_some());
    let is_withheld = match spec.dns.as_ref().filter(|dns| is_exclusive && !dns.external) {
        Some(dns) => preview(client, &dns.name, "A", 0).await?.rcode == "SERVFAIL",
        None => false,
    };
    Ok(Facts {
        is_withheld,
        line: all.services.into_iter().find(|line| line.id == spec.id).unwrap_or_default(),
        spec,
        status: entry.status.unwrap_or_default(),
        reason: answer.reason.clone().unwrap_or_default(),
        agent: all.node,
        now: answer.at_ms,
        is_wide: false,
    })
}

fn fact<'a>(reason: &'a pb::Reason, name: &str) -> Option<&'a str> {
    reason.facts.iter().find(|fact| fact.name == name).map(|fact| fact.value.as_str())
}

fn blocks(reason: &pb::Reason) -> impl Iterator<Item = &pb::Reason> {
    reason.children.iter().filter(|one| one.outcome == "blocked")
}

/// Asks the agent what an operator can do about a service's blocked change.
pub(in crate::command::failover) async fn step_to_unblock(
    client: &Client,
    id: &ServiceId,
) -> Option<String> {
    client.begin_again();
    let reason = explained(client, id, None, false).await.ok()?.reason?;
    let step = blocks(&reason).find_map(|block| fact(block, "next_step"))?;
    Some(step.replace("SERVICE", &id.to_string()))
}

/// The command that ends an override. An agent of an earlier release reports only its id.
fn undo(reason: &pb::Reason) -> Option<String> {
    let id = fact(reason, "override")?;
    Some(match fact(reason, "ends_by") {
        Some(command) => format!("to end override {id}: {command}"),
        None => format!("to end override {id}: holdfast override clear {id}"),
    })
}

/// The text of a reason without its next step, which has a line of its own.
pub(super) fn without_next_step(reason: &pb::Reason) -> String {
    if let Some(problem) = fact(reason, "problem") {
        return problem.to_owned();
    }
    // An agent of an earlier release sends only the whole text.
    let before = fact(reason, "next_step").and_then(|next| reason.text.strip_suffix(next));
    let before = before.and_then(|text| text.rsplit_once("; "));
    before.map_or(reason.text.as_str(), |(text, _)| text).to_owned()
}

impl Facts {
    /// The summary, without the last failover.
    pub(super) fn summary(&self, via: Option<&Via>) -> Summary {
        let mut rows = endpoints::rows(&self.spec, &self.status);
        rows.iter_mut().for_each(|row| row.in_dns &= !self.is_between_writers());
        let mut causes = Vec::from_iter(self.writer_trouble());
        causes.extend(endpoints::trouble(&rows, ("is", "are")));
        causes.extend(pending_deliveries(&self.line).map(delivery_note));
        causes.extend(strain(&self.line));
        if causes.is_empty() {
            causes.push(endpoints::all_up(&rows));
        }
        Summary {
            service: self.spec.id.clone(),
            state: state(&self.line),
            cause: causes.join("; "),
            dns: self.dns(via),
            last_failover: String::new(),
            last_change_kind: MoveKind::Failover,
            automatic_failover: self.describe_automatic_failover(),
            notes: self.notes(),
            next_step: self.next_step(&rows).replace("SERVICE", &self.spec.id),
            endpoints: rows,
        }
    }

    /// The reasons of the first two levels that have this rule and outcome.
    fn reasons(&self, (rule, outcome): (&str, &str)) -> impl Iterator<Item = &pb::Reason> {
        let all = self.reason.children.iter();
        let all = all.flat_map(|child| std::iter::once(child).chain(&child.children));
        all.filter(move |one| one.rule == rule && (outcome.is_empty() || one.outcome == outcome))
    }

    fn noted(&self) -> impl Iterator<Item = &pb::Reason> {
        SUMMARY_REASONS.into_iter().flat_map(|kind| self.reasons(kind))
    }

    fn is_between_writers(&self) -> bool {
        let grant = self.status.authorization.as_ref();
        self.is_withheld || grant.is_some_and(|grant| grant.withdrawal.is_some())
    }

    fn writer_trouble(&self) -> Option<String> {
        let outage = self.status.writer.as_ref().map(|writer| &writer.outage);
        match outage.filter(|outage| !outage.is_empty()) {
            Some(outage) => Some(format!("no writer ({outage})")),
            None if self.is_between_writers() => Some("no writer".to_owned()),
            None => Some(humanize::roles(&self.line).join(", ")).filter(|text| !text.is_empty()),
        }
    }

    fn dns(&self, via: Option<&Via>) -> String {
        if let Some(subject) = crate::command::failover::external::subject(&self.spec) {
            let answer = match self.is_between_writers() {
                true => "no writer".to_owned(),
                false => addresses(&self.status.selection.clone().unwrap_or_default()),
            };
            let verb =
                if pending_deliveries(&self.line).next().is_some() { "should be" } else { "is" };
            return format!("not answered by Holdfast; {subject} {verb} served by {answer}");
        }
        let dns = self.spec.dns.clone().unwrap_or_default();
        let alias = via.filter(|via| via.given != via.last);
        let mut text = alias
            .map_or(String::new(), |via| format!("{} is a CNAME for {}; ", via.given, via.last));
        let is_read_name = via.is_some_and(|via| dns.read_name() == via.last.as_str());
        if let Some(readers) = self.reasons(("read_name", "")).next().filter(|_| is_read_name) {
            text += &format!("{}; ", readers.text);
        }
        let answer = match self.is_between_writers() {
            true => "SERVFAIL".to_owned(),
            false => addresses(&self.status.selection.clone().unwrap_or_default()),
        };
        let ttl = self.status.ttl.as_ref().map_or(dns.ttl_ms, |ttl| ttl.served_ms);
        let ttl = if self.status.writer.is_some() { 0 } else { ttl };
        text += &format!("{} answers {answer}, TTL {}", dns.name, humanize::seconds(ttl));
        if ttl != dns.ttl_ms {
            text += &format!(" (configured: {})", humanize::seconds(dns.ttl_ms));
        }
        for steered in self.reasons(("steering_answer", "")) {
            text += &format!("; {}", steered.text);
        }
        text
    }

    fn describe_automatic_failover(&self) -> Option<String> {
        if let Some(summary) = &self.line.summary {
            return summary.failover.as_ref().map(|readiness| readiness.text.clone());
        }
        // An agent of an earlier release reports only the mode.
        match self.spec.failover.as_ref()?.mode() {
            pb::Mode::Enforce | pb::Mode::Unspecified => None,
            mode => Some(format!("not ready: failover.mode is {}", humanize::mode(mode.into()))),
        }
    }

    fn notes(&self) -> Vec<String> {
        let mut notes: Vec<String> = self.noted().map(without_next_step).collect();
        if let Some(it) = &self.status.blocked {
            let note = sentence::blocked(it, self.now);
            // A block must not be among the notes that are left out.
            notes.insert(notes.len().min(1), note);
        }
        notes
    }

    /// The commands that end the overrides which the agent names as the cause of an outage.
    fn steps_to_end_outage(&self) -> Option<String> {
        let step = |reason: &pb::Reason| {
            let position: usize = fact(reason, "recovery_step")?.parse().ok()?;
            Some((position, undo(reason)?))
        };
        let steps: BTreeMap<usize, String> =
            self.reasons(("override", "")).filter_map(step).collect();
        (!steps.is_empty()).then(|| Vec::from_iter(steps.into_values()).join("; then "))
    }

    fn next_step(&self, rows: &[Row]) -> String {
        let details = if self.is_wide { "see below" } else { "holdfast explain SERVICE -o wide" };
        let clear = self.reasons(("override", "")).find_map(undo);
        let mut advice = blocks(&self.reason).chain(self.noted());
        let advice = advice.find(|one| fact(one, "next_step").is_some());
        // The next step of a pending switchover is this very command.
        let advice = advice.filter(|one| one.rule != BlockReason::Switchover.label());
        let advice = advice.and_then(|one| fact(one, "next_step")).map(str::to_owned);
        let failing = rows.iter().filter(|row| row.error.is_some() && row.check.is_some());
        let failing = failing.min_by_key(|row| (row.health != "down", !row.in_dns));
        let probe = failing.map(|Row { endpoint, check, health, observers, .. }| {
            let (check, agent) = (check.as_deref().unwrap_or_default(), &self.agent);
            match (health.as_str(), observers) {
                (_, 0) => format!("check that {endpoint} runs: holdfast endpoint heartbeat SERVICE {endpoint} {check}"),
                ("up", _) => format!("for the observers that disagree: {details}"),
                _ => format!("holdfast check run SERVICE {check} {endpoint} --from {agent} --debug"),
            }
        });
        let degraded = self.reasons(("failing_check", "")).find_map(|one| fact(one, "next_step"));
        let probe = probe.or(degraded.map(str::to_owned));
        let readiness = self.line.summary.as_ref().and_then(|summary| summary.failover.as_ref());
        let is_ready = readiness.is_none_or(|readiness| readiness.ready);
        let mut obstacles = readiness.into_iter().flat_map(pb::FailoverReadiness::obstacles);
        if obstacles.any(|obstacle| obstacle == pb::FailoverObstacle::NoQuorum) {
            return "restore the quorum: holdfast doctor".to_owned();
        }
        let step = self.steps_to_end_outage().or(advice).or(probe).or(clear);
        step.unwrap_or_else(|| match state(&self.line) {
            "up" if is_ready => format!("nothing to do; for the full reasoning: {details}"),
            "up" => format!("to enable automatic failover, fix the cause shown by: {details}"),
            "unknown" => format!(
                "a new endpoint is unknown until `rise` probes have passed; if this lasts longer: {details}"
            ),
            _ => details.to_owned(),
        })
    }
}
