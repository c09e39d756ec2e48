//! Incidents as the audit log has them: title, service, cause, and when people opened and closed
//! them.
//!
//! Records describe each change in words, such as `note 830, resolved, cause network`. They are
//! hashed, so these words never change.

use std::collections::BTreeMap;

use holdfast_core::alert::AlertKey;
use holdfast_core::audit::Content;
use holdfast_core::event::Event;
use holdfast_core::id::IncidentId;
use holdfast_core::incident::{IncidentCause, IncidentStatus};
use holdfast_core::time::millis;
use holdfast_core::{ServiceId, Timestamp};

use crate::request::{ReportScope, Span};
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
    pub(crate) service: Option<ServiceId>,
    opened_at: Timestamp,
    closed_at: Option<Timestamp>,
    cause: IncidentCause,
    title: String,
}

impl Recorded {
    pub(crate) fn to_close(&self) -> Option<u64> {
        Some(millis(self.closed_at?.since(self.opened_at)))
    }

    /// Takes the words about a note; other changes say nothing that a report shows.
    fn change(&mut self, words: &str, at: Timestamp) {
        let Some(note) = words.strip_prefix("note ") else { return };
        for word in note.split(", ") {
            match IncidentStatus::named(word) {
                Some(IncidentStatus::Resolved) => self.closed_at = self.closed_at.or(Some(at)),
                Some(_) => self.closed_at = None,
                None => {}
            }
            let cause = word.strip_prefix("cause ").and_then(IncidentCause::named);
            self.cause = cause.unwrap_or(self.cause);
        }
    }
}

/// The incidents of two periods.
#[derive(Debug, Default)]
pub(crate) struct Incidents(BTreeMap<IncidentId, Recorded>);

impl Incidents {
    /// Takes the next record; returns `true` if it changed an incident that began in the span.
    pub(crate) fn record(&mut self, content: &Content, span: Span, scope: &ReportScope) -> bool {
        let Event::IncidentChanged { incident: id, change } = &content.event else { return false };
        if let Some(known) = self.0.get_mut(id) {
            let before = known.clone();
            known.change(change, content.at);
            return *known != before;
        }
        let Some((title, named)) = opening(change).filter(|_| id.0 == content.index) else {
            return false;
        };
        let service = content.service.clone().or(named);
        // The records of an incident of several services name none.
        let is_listed = span.contains(content.at) && service.iter().all(|one| scope.covers(one));
        if is_listed {
            let (opened_at, cause, title) = (content.at, IncidentCause::default(), title.into());
            self.0.insert(*id, Recorded { service, opened_at, closed_at: None, cause, title });
        }
        is_listed
    }

    pub(crate) fn within(&self, span: Span) -> impl Iterator<Item = (&IncidentId, &Recorded)> {
        self.0.iter().filter(move |(_, incident)| span.contains(incident.opened_at))
    }

    pub(crate) fn kept(&self) -> usize {
        self.0.len()
    }

    pub(crate) fn sheet(&self, span: Span) -> Sheet {
        let row = |(id, incident): (&IncidentId, &Recorded)| {
            vec![
                Figure::Count(id.0),
                Figure::maybe(incident.service.as_ref(), Figure::text),
                Figure::At(incident.opened_at),
                Figure::maybe(incident.to_close(), Figure::Delay),
                Figure::text(incident.cause.label()),
                Figure::text(&incident.title),
            ]
        };
        Sheet::new(&LAYOUT, self.within(span).map(row))
    }
}

/// Returns the title in the words that open an incident, and the service of its alert.
fn opening(words: &str) -> Option<(&str, Option<ServiceId>)> {
    if let Some(title) = words.strip_prefix("opened: ") {
        return Some((title, None));
    }
    let (_, key) = words.strip_prefix("opened by rule ")?.split_once(" for ")?;
    let (family, subject) = key.split_once('/')?;
    Some((key, AlertKey::new(family, subject).service()))
}
