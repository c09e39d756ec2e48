//! Incidents in scripts, and changes outside the cluster.

use std::sync::Arc;

use holdfast_ops::alert::{AlertKey, Severity};
use holdfast_ops::incident::{
    ChangeDetails, ChangeReport, Incident, IncidentChange, IncidentStatus, NewIncident, NewNote,
};
use holdfast_state::Command;
use holdfast_state::view::View;
use holdfast_types::id::{ChangeId, IncidentId};
use holdfast_types::{ResourceName, Timestamp};

use crate::scenarios::parse::{Words, parse};
use crate::scenarios::trace::moment;

/// `incident TITLE [services="shop web"]`, `remark 8 TEXT [status=resolved] [public=yes]`,
/// `approve 8 12`, `begins TEXT [service=shop] [key=build-7]` and `ends 9`.
pub(crate) fn command(words: &Words) -> Command {
    let id = || IncidentId(parse(words.nth(0)));
    let services = words.key("services").unwrap_or_default().split_whitespace();
    match words.verb.as_str() {
        "incident" => Command::OpenIncident(NewIncident {
            title: words.nth(0).into(),
            severity: Severity::Error,
            services: services.map(parse).collect(),
            began_at: None,
        }),
        "remark" => {
            let named = |name| IncidentStatus::named(name).expect("there is such a status");
            let status = words.key("status").map(named);
            let (text, public) = (words.nth(1).into(), words.key("public").is_some());
            let note = NewNote { text, status, public, ..NewNote::default() };
            Command::ChangeIncident { id: id(), change: IncidentChange::Note(note) }
        }
        "approve" => {
            let change = IncidentChange::Approve { note: parse(words.nth(1)) };
            Command::ChangeIncident { id: id(), change }
        }
        "begins" => Command::ReportChange(ChangeReport::Begin {
            service: words.key("service").map(parse),
            author: String::new(),
            text: words.nth(0).into(),
            link: words.key("link").unwrap_or_default().into(),
            key: words.key("key").unwrap_or_default().into(),
            details: ChangeDetails::default(),
        }),
        _ => Command::ReportChange(ChangeReport::End { change: ChangeId(parse(words.nth(0))) }),
    }
}

/// Lines for each incident: what it is, its alerts, and who was told.
pub(crate) fn shown(view: &View) -> Vec<String> {
    let lines = |(id, incident): (&IncidentId, &Arc<Incident>)| {
        let Incident { title, severity, status, began_at, .. } = &**incident;
        let (severity, status) = (severity.label(), status.label());
        let end = incident.closed_at.map_or(String::new(), |at| format!(" to {}", moment(at)));
        let began = moment(*began_at);
        let mut lines = vec![format!("{id} {title}: {severity} {status} {began}{end}")];
        let alert = |(key, at): (&AlertKey, &Timestamp)| format!("  {key} {}", moment(*at));
        lines.extend(incident.alerts.iter().map(alert));
        let told = |(receiver, at): (&ResourceName, &Timestamp)| {
            format!("  {receiver} was told {}", moment(*at))
        };
        lines.extend(incident.told.iter().map(told));
        lines.extend(incident.published(*id).map(|public| {
            let texts: Vec<&str> = public.updates.iter().map(|one| one.text.as_str()).collect();
            format!("  public: {}: {}", public.title, texts.join("; "))
        }));
        lines
    };
    view.incidents.iter().flat_map(lines).collect()
}
