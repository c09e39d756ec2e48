//! The public side of an incident: the texts that a person approved for the status page.

use alloc::collections::BTreeSet;
use alloc::string::String;
use alloc::vec::Vec;

use holdfast_types::id::{IncidentId, ServiceId};
use holdfast_types::time::Timestamp;

use super::{Incident, IncidentStatus};
use crate::alert::Severity;

/// An incident as the status page shows it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PublicIncident {
    /// Id of the incident.
    pub id: IncidentId,
    /// Title that a person approved.
    pub title: String,
    /// Severity of the incident.
    pub severity: Severity,
    /// Status of the last approved text; `Resolved` once the incident is closed.
    pub status: IncidentStatus,
    /// Services that the incident is about.
    pub services: BTreeSet<ServiceId>,
    /// Time at which the trouble began.
    pub began_at: Timestamp,
    /// Time at which the incident was closed, if it is.
    pub closed_at: Option<Timestamp>,
    /// Approved texts, the newest first.
    pub updates: Vec<PublicUpdate>,
}

/// A text that a person approved for the status page.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PublicUpdate {
    /// Number of the note with the text.
    pub number: u64,
    /// Time of the note.
    pub at: Timestamp,
    /// Status of the incident from then on.
    pub status: IncidentStatus,
    /// The text.
    pub text: String,
}

impl Incident {
    /// Returns what the status page shows; `None` if no person has approved a text.
    pub fn published(&self, id: IncidentId) -> Option<PublicIncident> {
        let approved = self.notes.iter().filter(|note| note.approved_by.is_some()).rev();
        let updates = approved.map(|note| PublicUpdate {
            number: note.number,
            at: note.at,
            status: note.status,
            text: note.text.clone(),
        });
        let updates: Vec<PublicUpdate> = updates.collect();
        let said = updates.first()?.status;
        Some(PublicIncident {
            id,
            title: self.public_title.clone(),
            severity: self.severity,
            status: if self.is_open() { said } else { IncidentStatus::Resolved },
            services: self.services.clone(),
            began_at: self.began_at,
            closed_at: self.closed_at,
            updates,
        })
    }
}

#[cfg(test)]
mod tests {
    use alloc::string::ToString;

    use super::*;
    use crate::incident::{IncidentChange, NewIncident, NewNote, Written};

    #[test]
    fn the_public_reads_what_a_person_approved_and_nothing_else() {
        let (title, severity) = ("ServiceDown/shop".into(), Severity::Critical);
        let new = NewIncident { title, severity, services: BTreeSet::new(), began_at: None };
        let mut incident = Incident::new(new, "holdfast", Timestamp(1000));
        let mut say = |text: &str, title: &str, public, status, index| {
            let (text, title) = (text.to_string(), title.to_string());
            let note = NewNote { text, title, public, status, ..NewNote::default() };
            let at = Timestamp(1000 * index);
            let written = Written { by: "ann", by_person: true, at, index, keeps_room: true };
            incident.change(&IncidentChange::Note(note), written).expect("it is right");
            incident.published(IncidentId(1))
        };
        assert_eq!(say("the disk of db-3 is full", "", false, None, 2), None);
        let shown = say("orders fail", "Orders", true, None, 3).expect("it is approved");
        assert_eq!((shown.title.as_str(), shown.updates.len()), ("Orders", 1));
        assert_eq!(shown.status, IncidentStatus::Investigating);
        let known = Some(IncidentStatus::Identified);
        let shown = say("db-3 is replaced", "db-3", false, known, 4).expect("it is approved");
        assert_eq!((shown.title.as_str(), shown.status), ("Orders", IncidentStatus::Investigating));
        let over = Some(IncidentStatus::Resolved);
        let shown = say("db-3 works", "", false, over, 5).expect("it is approved");
        assert_eq!((shown.status, shown.updates.len()), (IncidentStatus::Resolved, 1));
        let shown = say("orders work", "Orders", true, None, 6).expect("it is approved");
        let texts = shown.updates.iter().map(|update| update.text.as_str());
        assert_eq!(texts.collect::<Vec<_>>(), ["orders work", "orders fail"]);
    }
}
