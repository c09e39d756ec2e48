//! Alerts in scripts: what fires, who takes care of it, and what agents report about themselves.

use std::sync::Arc;
use std::time::Duration;

use holdfast_failover::outages::Outages;
use holdfast_ops::alert::{
    AgentCondition, AgentConditions, AgentTrouble, Alert, AlertKey, AttemptResult, Destination,
    Labels, OutboxChange, OutboxPlace, OutsideAlert, OutsideReport, Severity,
};
use holdfast_state::analysis::advice::advice;
use holdfast_state::view::View;
use holdfast_state::{Command, State, conditions};
use holdfast_types::logic_version::ALERTING;
use holdfast_types::{AgentId, BootId, Timestamp};

use crate::scenarios::parse::{Words, parse};
use crate::scenarios::trace::{moment, span};

/// `acknowledge KEY [comment=…]`, and `withdraw KEY`.
pub(crate) fn acknowledge(words: &Words) -> Command {
    Command::AcknowledgeAlert {
        key: parse(words.nth(0)),
        comment: words.key("comment").unwrap_or_default().into(),
        withdraw: words.verb == "withdraw",
    }
}

/// `trouble a1 clock disk [sequence=1]`: everything that holds at an agent.
pub(crate) fn trouble(words: &Words, agent: AgentId, boot: u64, sequence: u64) -> Command {
    let condition = |what: &String| {
        let trouble = match what.as_str() {
            "certificate" => AgentTrouble::Certificate,
            "clock" => AgentTrouble::Clock,
            "audit" => AgentTrouble::AuditStore,
            "disk" => AgentTrouble::Disk,
            "hanging" => AgentTrouble::DiskHangs,
            "quorum" => AgentTrouble::Quorum,
            other => panic!("there is no trouble {other:?}"),
        };
        AgentCondition { trouble, severity: Severity::Warning }
    };
    let conditions = words.plain.iter().skip(1).map(condition).collect();
    let sequence = words.number("sequence").unwrap_or(sequence);
    let reported = AgentConditions { boot: BootId(boot), sequence, conditions };
    Command::ReportConditions { agent, reported }
}

/// `outside Latency lasts=5m severity=critical`: what a program outside reports. With `lasts=0s` the
/// alert is over.
pub(crate) fn outside(words: &Words, now: Timestamp) -> Command {
    let known = ["lasts", "summary", "by"];
    let labels = [("alertname", words.nth(0))].into_iter().chain(words.others(&known));
    let summary = words.key("summary").map(|text| ("summary".to_owned(), text.to_owned()));
    let report = OutsideReport {
        annotations: summary.into_iter().collect(),
        source: String::new(),
        began: now,
        until: now + words.duration("lasts").unwrap_or_default(),
    };
    let labels = Labels::new(labels).expect("they are short");
    Command::ReportAlerts { alerts: vec![OutsideAlert { labels, report }] }
}

/// A line for each alert: severity, key, begin, end, and who takes care of it.
pub(crate) fn shown(view: &View) -> Vec<String> {
    let line = |(key, alert): (&AlertKey, &Arc<Alert>)| {
        let Alert { severity, since, ended_at, flaps, acknowledged, .. } = Alert::clone(alert);
        let end = ended_at.map_or(String::new(), |at| format!(" to {}", moment(at)));
        let again = if flaps { " again" } else { "" };
        let by = acknowledged.map_or(String::new(), |one| format!(" by {}", one.by));
        format!("{} {key} {}{end}{again}{by}", severity.label(), moment(since))
    };
    view.alerts.iter().map(line).collect()
}

/// `outages SERVICE`: for how long it failed its clients on each day.
pub(crate) fn outages(view: &View, words: &Words, now: Timestamp) -> Vec<String> {
    let outages = view.outages.get(&parse(words.nth(0)));
    let mut lines = Vec::new();
    for (day, lost) in outages.map(|outages| outages.until(now)).unwrap_or_default() {
        let date = Outages::begin_of(day).to_string();
        for (what, ms) in [("partly down", lost.partial), ("down", lost.major)] {
            if ms > 0 {
                let lasted = span(Duration::from_millis(ms.into()));
                lines.push(format!("{} {what} for {lasted}", &date[..10]));
            }
        }
    }
    lines
}

/// `advice KEY`: what an alert means, and the next command; with `part=cause`, what failed.
pub(crate) fn advised(view: &View, words: &Words) -> Vec<String> {
    let advice = advice(view, &parse(words.nth(0)));
    if words.key("part") == Some("cause") {
        return vec![advice.reason];
    }
    vec![advice.summary, advice.next_step]
}

/// A line for each receiver: what it is to be told next, or else what it knows. It `would get` a
/// letter whose alerts have all ended.
pub(crate) fn posted(view: &View) -> Vec<String> {
    let line = |(to, place): (&Destination, &OutboxPlace)| {
        let (verb, keys) = match (&place.letter, &place.on_hold) {
            (Some(letter), _) => ("gets", &letter.firing),
            (None, Some(letter)) => ("would get", &letter.firing),
            (None, None) => ("knows", &place.known),
        };
        let keys: Vec<String> = keys.iter().map(ToString::to_string).collect();
        let what = if keys.is_empty() { "the end".into() } else { keys.join(" ") };
        format!("{} {verb} {what}", to.receiver)
    };
    view.outbox.places.iter().map(line).collect()
}

/// `send [to=RECEIVER]`: the leader of term 1 delivers every notice that is due.
///
/// With `send fails`, it reaches no receiver, and with `send refuses`, each refuses its notice.
/// With `send misses`, all recipients but one get the notice.
pub(crate) fn attempts(state: &State, words: &Words, now: Timestamp) -> Vec<Command> {
    let result = match words.plain.first().map(String::as_str) {
        Some("fails") => {
            let reason = "it answered 503".into();
            AttemptResult::Later { retry_at: now, perhaps_done: false, reason }
        }
        Some("misses") => {
            let (missing, reason) = (["bob@example.com".to_owned()], "451 greylisted".to_owned());
            AttemptResult::Incomplete { retry_at: now, missing: missing.into(), reason }
        }
        Some("refuses") => AttemptResult::Refused("it answered 404".into()),
        _ => AttemptResult::Done { message: None },
    };
    let attempt = |to: &Destination| {
        let changes = [OutboxChange::Begin(1), OutboxChange::End(1, result.clone())];
        changes.map(|change| Command::ChangeOutbox { to: to.clone(), change })
    };
    let due = state.snapshot().outbox.due(now, 1).into_iter();
    let is_meant =
        |to: &Destination| words.key("to").is_none_or(|name| name == to.receiver.as_str());
    due.filter(|(to, _)| is_meant(to)).flat_map(|(to, _)| attempt(to)).collect()
}

/// Checks that exactly those alerts fire whose conditions hold, whatever the entry touched.
pub(crate) fn check(state: &State) {
    let data = state.snapshot();
    if data.logic_version >= ALERTING {
        let firing = data.alerts.iter().filter(|(_, alert)| alert.is_firing());
        let firing: Vec<&AlertKey> = firing.map(|(key, _)| key).collect();
        let holding = conditions(data);
        assert_eq!(firing, holding.keys().collect::<Vec<_>>(), "after entry {}", data.index);
    }
}
