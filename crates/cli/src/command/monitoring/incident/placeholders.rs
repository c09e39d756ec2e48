//! The placeholders of an incident report, and their Markdown values.

use holdfast_report::markdown_text as plain;
use holdfast_types::Timestamp;
use holdfast_wire::pb::v1 as pb;
use pb::timeline_entry::Entry;

use super::{commander, date, entry_line, factors, one_line, times};
use crate::command::monitoring::change;
use crate::humanize;

/// Writes what stands in a place.
pub(super) type Fill = fn(&pb::GetIncidentResponse) -> String;

/// A day on which nothing happens, so that every line has its date.
const NEVER: Timestamp = Timestamp(u64::MAX);
/// Records of decisions and orders, by the begin of their kind.
const DECISIONS: [&str; 4] = ["selection.", "move.", "override.", "automation."];

/// The places in the order in which the manual has them.
pub(super) const PLACEHOLDERS: [(&str, Fill); 19] = [
    ("id", |answer| incident(answer).id.to_string()),
    ("title", |answer| plain(&incident(answer).title)),
    ("severity", |answer| incident(answer).severity),
    ("status", |answer| humanize::incident_status(incident(answer).status)),
    ("cause", |answer| cause(&incident(answer))),
    ("services", |answer| services(&incident(answer))),
    ("commander", |answer| plain(commander(&incident(answer)))),
    ("owner", |answer| plain(&owner(&incident(answer)))),
    ("review", |answer| review(&incident(answer))),
    ("facts", |answer| list(facts(&incident(answer)), "")),
    ("impact", impact),
    ("budget", describe_spent_error_budgets),
    ("times", measured),
    ("decisions", decisions),
    ("changes", changes),
    ("factors", factors::checklist),
    ("timeline", timeline),
    ("notes", notes),
    ("follow_ups", follow_ups),
];

fn incident(answer: &pb::GetIncidentResponse) -> pb::Incident {
    answer.incident.clone().unwrap_or_default()
}

fn services(incident: &pb::Incident) -> String {
    if incident.services.is_empty() { "none".to_owned() } else { incident.services.join(", ") }
}

/// The kind of the cause.
pub(super) fn cause(incident: &pb::Incident) -> String {
    match incident.cause {
        0 => "unknown".to_owned(),
        cause => humanize::incident_cause(cause),
    }
}

/// The person who writes the postmortem, or what is missing.
pub(super) fn owner(incident: &pb::Incident) -> String {
    let owner = incident.postmortem.as_ref().map_or("", |postmortem| &postmortem.owner);
    if owner.is_empty() { "nobody".to_owned() } else { owner.to_owned() }
}

/// The status of the postmortem in words: `in review`.
pub(super) fn review(incident: &pb::Incident) -> String {
    let status = incident.postmortem.as_ref().map_or(0, |postmortem| postmortem.status);
    match status {
        0 => "draft".to_owned(),
        status => humanize::postmortem_status(status).replace('_', " "),
    }
}

/// A list in Markdown, or a sentence in place of an empty one.
fn list(lines: Vec<String>, none: &str) -> String {
    if lines.is_empty() {
        return none.to_owned();
    }
    lines.iter().map(|line| format!("- {line}")).collect::<Vec<_>>().join("\n")
}

fn facts(incident: &pb::Incident) -> Vec<String> {
    let mut facts = vec![
        ("Status", humanize::incident_status(incident.status)),
        ("Severity", incident.severity.clone()),
        ("Cause", cause(incident)),
        ("Began", humanize::moment(incident.began_at_ms)),
    ];
    if let Some(at) = incident.closed_at_ms {
        let lasted = humanize::since(at, incident.began_at_ms);
        facts.push(("Closed", format!("{}, after {lasted}", humanize::moment(at))));
    }
    facts.push(("Services", services(incident)));
    let role = |one: &pb::IncidentRole| ("Role", format!("{} {}", one.role, one.person));
    facts.extend(incident.roles.iter().map(role));
    facts.push(("Postmortem", format!("{}, owner {}", review(incident), owner(incident))));
    facts.into_iter().map(|(what, fact)| format!("{what}: {}", plain(&fact))).collect()
}

/// How long clients of each service got no endpoint that was up.
fn impact(answer: &pb::GetIncidentResponse) -> String {
    let line = |one: &pb::ServiceImpact| {
        let tier = one.tier.map_or(String::new(), |tier| format!(" (tier {tier})"));
        let so_far = if one.is_down { " so far" } else { "" };
        let lasted = humanize::duration(one.down_ms);
        format!("{}{tier} was down for {lasted}{so_far}", one.service)
    };
    list(answer.impact.iter().map(line).collect(), "No service was completely down.")
}

fn describe_spent_error_budgets(answer: &pb::GetIncidentResponse) -> String {
    let line = |budget: &pb::SpentBudget| {
        let percent = budget.spent_ppm as f64 / 10_000.0;
        let days = budget.window_ms / 86_400_000;
        format!("SLO {} spent {percent:.2}% of its {days}-day error budget", budget.slo)
    };
    list(answer.budgets.iter().map(line).collect(), "No SLO has data for this incident.")
}

fn measured(answer: &pb::GetIncidentResponse) -> String {
    let start = times::start(answer);
    let mut lines = vec!["| what | when | after |".to_owned(), "|---|---|---|".to_owned()];
    lines.extend(times::known(answer).into_iter().map(|(what, at)| {
        let after = humanize::duration(at.saturating_sub(start));
        format!("| {what} | {} | {after} |", humanize::moment(at))
    }));
    lines.push(String::new());
    let delays = times::delays(answer).into_iter();
    lines.extend(delays.map(|(what, lasted)| format!("- {what}: {}", humanize::duration(lasted))));
    lines.join("\n").trim_end().to_owned()
}

/// Lines of the timeline that are wanted.
fn entries(answer: &pb::GetIncidentResponse, is_wanted: impl Fn(&Entry) -> bool) -> Vec<String> {
    let id = incident(answer).id;
    let wanted = answer.timeline.iter().filter(|one| one.entry.as_ref().is_some_and(&is_wanted));
    wanted.map(|one| plain(&entry_line(id, one, NEVER))).collect()
}

fn decisions(answer: &pb::GetIncidentResponse) -> String {
    let is_decision = |entry: &Entry| match entry {
        Entry::Record(record) => DECISIONS.iter().any(|begin| record.kind.starts_with(begin)),
        Entry::Note(_) | Entry::Told(_) | Entry::Change(_) => false,
    };
    list(entries(answer, is_decision), "No DNS answer changed, and no override was set.")
}

fn changes(answer: &pb::GetIncidentResponse) -> String {
    let began = incident(answer).began_at_ms;
    let likely = answer.likely_changes.iter();
    let likely = likely.map(|one| plain(&change::line(one, began)));
    list(likely.collect(), "No change was reported in the preceding hour.")
}

fn timeline(answer: &pb::GetIncidentResponse) -> String {
    let mut lines = entries(answer, |_| true);
    lines.extend(crate::events::retention::left_out(&answer.pruned));
    if answer.shortened {
        lines.push("later audit records are omitted".to_owned());
    }
    list(lines, "Nothing is recorded.")
}

fn notes(answer: &pb::GetIncidentResponse) -> String {
    let is_note = |entry: &Entry| matches!(entry, Entry::Note(_));
    list(entries(answer, is_note), "No notes were written.")
}

fn follow_ups(answer: &pb::GetIncidentResponse) -> String {
    let line = |task: &pb::FollowUp| {
        let mark = if task.done_at_ms.is_some() { 'x' } else { ' ' };
        let due = task.due_ms.map_or(String::new(), |due| format!(", by {}", date(due)));
        format!("[{mark}] {} ({}{due})", plain(&one_line(&task.text)), plain(&task.owner))
    };
    list(incident(answer).follow_ups.iter().map(line).collect(), "There are none.")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_manual_names_every_place() {
        let manual = include_str!("../../../../../../docs/guides/incidents.md");
        let named = manual.lines().filter_map(|line| line.strip_prefix("| `{{")?.split_once("}}`"));
        let named: Vec<&str> = named.map(|(name, _)| name).collect();
        assert_eq!(named, PLACEHOLDERS.map(|(name, _)| name));
    }
}
