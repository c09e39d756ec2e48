//! Incidents as the audit log has them: title, service, cause, and when people opened and closed
//! them.

use std::collections::BTreeMap;

use holdfast_ops::alert::AlertKey;
use holdfast_ops::incident::{
    IncidentCause, IncidentNoteText, IncidentOpenedText, IncidentOrigin, IncidentStatus,
};
use holdfast_state::audit::chain::Content;
use holdfast_state::log::event::Event;
use holdfast_types::id::IncidentId;
use holdfast_types::time::millis;
use holdfast_types::{ServiceId, Timestamp};

use crate::recipe::Formulas;
use crate::request::{Periods, ReportScope, Span};
use crate::sheet::{Figure, Layout, Sheet};

const LAYOUT: Layout = Layout {
    key: "incidents",
    title: "Incidents",
    if_empty: "Nobody opened an incident.",
    columns: &[
        ("incident", "incident"),
        ("service", "service"),
        ("at", "opened"),
        ("close_ms", "to close"),
        ("cause", "cause"),
        ("title", "title"),
    ],
};

/// One incident.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Recorded {
    /// Those of its services that the scope covers.
    pub(crate) services: Vec<ServiceId>,
    pub(crate) opened_at: Timestamp,
    closed_at: Option<Timestamp>,
    pub(crate) cause: IncidentCause,
    title: String,
}

impl Recorded {
    pub(crate) fn to_close(&self) -> Option<u64> {
        Some(millis(self.closed_at?.since(self.opened_at)))
    }

    /// Applies a note. Reports show nothing of other changes.
    fn change(&mut self, text: &str, at: Timestamp) {
        let Some(note) = IncidentNoteText::parse(text) else { return };
        match note.status {
            Some(IncidentStatus::Resolved) => self.closed_at = self.closed_at.or(Some(at)),
            Some(_) => self.closed_at = None,
            None => {}
        }
        self.cause = note.cause.unwrap_or(self.cause);
    }
}

/// The incidents of two periods.
#[derive(Debug, Default)]
pub(crate) struct Incidents(BTreeMap<IncidentId, Recorded>);

impl Incidents {
    /// Takes the next record; returns `true` if it changed an incident of the two periods.
    pub(crate) fn record(
        &mut self,
        content: &Content,
        periods: &Periods,
        scope: &ReportScope,
    ) -> bool {
        let Event::IncidentChanged { incident: id, change } = &content.event else { return false };
        if let Some(known) = self.0.get_mut(id) {
            let before = known.clone();
            known.change(change, content.at);
            return *known != before;
        }
        let opened =
            parse_incident_opened_text(change, periods.formulas).filter(|_| id.0 == content.index);
        let Some((title, named)) = opened else { return false };
        let all = content.service.clone().map_or(named, |service| vec![service]);
        let services: Vec<_> = all.iter().filter(|one| scope.covers(one)).cloned().collect();
        let is_listed = periods.both().contains(content.at)
            && scope.lists(services.first().or(all.first()), periods.formulas);
        if is_listed {
            let opened_at = content.at;
            let cause = IncidentCause::default();
            self.0.insert(*id, Recorded { services, opened_at, closed_at: None, cause, title });
        }
        is_listed
    }

    pub(crate) fn within(&self, span: Span) -> impl Iterator<Item = (&IncidentId, &Recorded)> {
        self.0.iter().filter(move |(_, incident)| span.contains(incident.opened_at))
    }

    /// Whether an open incident was opened by this alert or for its service.
    pub(crate) fn has_open_incident_for_alert(&self, key: &AlertKey) -> bool {
        let service = key.service();
        let mut open = self.0.values().filter(|incident| incident.closed_at.is_none());
        open.any(|incident| {
            incident.title == key.as_str()
                || service.as_ref().is_some_and(|id| incident.services.contains(id))
        })
    }

    pub(crate) fn kept(&self) -> usize {
        self.0.len()
    }

    pub(crate) fn sheet(&self, span: Span) -> Sheet {
        let row = |(id, incident): (&IncidentId, &Recorded)| {
            let services: Vec<String> = incident.services.iter().map(ToString::to_string).collect();
            vec![
                Figure::Count(id.0),
                Figure::maybe((!services.is_empty()).then(|| services.join(", ")), Figure::text),
                Figure::At(incident.opened_at),
                Figure::maybe(incident.to_close(), Figure::Delay),
                Figure::text(incident.cause.label()),
                Figure::text(&incident.title),
            ]
        };
        Sheet::new(&LAYOUT, self.within(span).map(row))
    }
}

/// Returns the title and the services in the record that opens an incident.
fn parse_incident_opened_text(text: &str, formulas: Formulas) -> Option<(String, Vec<ServiceId>)> {
    let IncidentOpenedText { mut services, origin } = IncidentOpenedText::parse(text)?;
    // The first formulas skipped such incidents, and their reports must stay reproducible.
    if formulas == Formulas::First && !services.is_empty() {
        return None;
    }
    match origin {
        IncidentOrigin::Request { title } => Some((title, services)),
        IncidentOrigin::Rule { alert, .. } => {
            let (family, subject) = alert.split_once('/')?;
            if services.is_empty() {
                services.extend(AlertKey::new(family, subject).service());
            }
            Some((alert, services))
        }
    }
}
