//! Changes that people and programs make to an incident: notes, roles and follow-ups.
//!
//! A note can change status, severity, title and cause, so each of these changes has its reason.
//! Only a person approves a text for the status page. A person's own public note is approved as
//! written.

use alloc::format;
use alloc::string::{String, ToString as _};

use holdfast_types::spec::{SpecError, spec_error};
use holdfast_types::time::Timestamp;
use serde::{Deserialize, Serialize};

use super::{
    FollowUp, Incident, IncidentCause, IncidentNote, IncidentNoteText, IncidentStatus,
    PostmortemStatus, check_line, check_text,
};
use crate::alert::Severity;

/// A new note, with what it changes.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct NewNote {
    /// Text of the note.
    pub text: String,
    /// New status, if it changes; `Resolved` closes the incident.
    pub status: Option<IncidentStatus>,
    /// New severity, if it changes.
    pub severity: Option<Severity>,
    /// New title; empty if it stays.
    pub title: String,
    /// `true` if the text is meant for the status page.
    pub public: bool,
    /// Kind of the cause, if people know it or correct it.
    pub cause: Option<IncidentCause>,
}

/// A change of an incident.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum IncidentChange {
    /// Adds a note.
    Note(NewNote),
    /// Approves the text of a note for the status page, with the present title.
    Approve {
        /// Number of the note.
        note: u64,
    },
    /// Gives a role to a person.
    Assign {
        /// The role, such as `commander`.
        role: String,
        /// Name of the person; empty if nobody has the role from then on.
        person: String,
    },
    /// Adds a follow-up.
    FollowUp {
        /// Text of the task.
        text: String,
        /// Name of the person who does the task.
        owner: String,
        /// Time by which the task is to be done, if there is one.
        due: Option<Timestamp>,
    },
    /// Records that a follow-up is done.
    Finish {
        /// Number of the follow-up.
        follow_up: u64,
    },
    /// Changes status or owner of the postmortem.
    Review {
        /// New status, if it changes.
        status: Option<PostmortemStatus>,
        /// Name of the new owner, if it changes; empty if nobody owns it from then on.
        owner: Option<String>,
    },
}

/// Author, time and log index of a change.
#[derive(Debug, Clone, Copy)]
pub struct Written<'a> {
    /// Name of the author.
    pub by: &'a str,
    /// `true` if the author is a person, and no program.
    pub by_person: bool,
    /// Time of the change.
    pub at: Timestamp,
    /// Log index of the entry with the change.
    pub index: u64,
    /// `true` if notes leave room for what people must still do.
    pub keeps_room: bool,
}

impl IncidentChange {
    /// Returns `true` if the change may put words on the status page.
    pub fn is_public(&self) -> bool {
        matches!(self, Self::Approve { .. } | Self::Note(NewNote { public: true, .. }))
    }
}

impl Incident {
    /// Makes a change, and returns its description for the audit log.
    ///
    /// Errors: the invalid field, with the allowed values. The incident may then be half changed.
    pub fn change(
        &mut self,
        change: &IncidentChange,
        written: Written<'_>,
    ) -> Result<String, SpecError> {
        let room = if written.keeps_room { self.room_for(change) } else { 0 };
        let most = self.bytes().max(Self::MOST_BYTES + room);
        let description = match change {
            IncidentChange::Note(note) => self.write(note, written)?,
            IncidentChange::Approve { note } => self.approve(*note, written)?,
            IncidentChange::Assign { role, person } => self.assign(role, person)?,
            IncidentChange::FollowUp { text, owner, due } => {
                check_text("text", text)?;
                check_line("owner", owner)?;
                let (text, owner) = (text.clone(), owner.clone());
                let description = format!("follow-up {} for {owner}", written.index);
                self.follow_ups.push(FollowUp {
                    number: written.index,
                    text,
                    owner,
                    due: *due,
                    done_at: None,
                    added_at: written.at,
                });
                description
            }
            IncidentChange::Finish { follow_up } => {
                let task = self.follow_ups.iter_mut().find(|task| task.number == *follow_up);
                let missing = || {
                    let problem = format!("the incident has no follow-up {follow_up}");
                    spec_error("follow_up", problem)
                };
                task.ok_or_else(missing)?.done_at = Some(written.at);
                format!("follow-up {follow_up} is done")
            }
            IncidentChange::Review { status, owner } => self.review(*status, owner.as_deref())?,
        };
        if self.bytes() > most {
            let problem = format!("the texts of an incident have at most {most} bytes in all");
            let next_step = "; open another incident for what follows";
            let next_step = if written.keeps_room { next_step } else { "" };
            return Err(spec_error("text", problem + next_step));
        }
        let response = written.by_person.then_some(written.at);
        self.responded_at = self.responded_at.or(response);
        Ok(description)
    }

    /// Returns how many bytes a change may take beyond [`Incident::MOST_BYTES`].
    fn room_for(&self, change: &IncidentChange) -> usize {
        let (to_act, to_close) = (Self::ROOM_TO_ACT, 2 * Self::ROOM_TO_ACT);
        match change {
            IncidentChange::Note(NewNote { status, severity, .. }) => {
                let closes = self.is_open() && *status == Some(IncidentStatus::Resolved);
                let is_new = status.is_some_and(|status| status != self.status)
                    || severity.is_some_and(|severity| severity != self.severity);
                match (closes, is_new) {
                    (true, _) => to_close,
                    (false, true) => to_act,
                    (false, false) => 0,
                }
            }
            // The owner of a postmortem replaces the one before.
            IncidentChange::Review { .. } => to_close,
            IncidentChange::Assign { .. }
            | IncidentChange::FollowUp { .. }
            | IncidentChange::Finish { .. }
            | IncidentChange::Approve { .. } => to_act,
        }
    }

    /// Adds a note, with what it changes.
    fn write(
        &mut self,
        NewNote { text, status, severity, title, public, cause }: &NewNote,
        Written { by, by_person, at, index, .. }: Written<'_>,
    ) -> Result<String, SpecError> {
        check_text("text", text)?;
        if !title.is_empty() {
            check_line("title", title)?;
            self.title = title.clone();
        }
        let record =
            IncidentNoteText { number: index, status: *status, severity: *severity, cause: *cause };
        let description = record.to_string();
        if let Some(status) = *status {
            self.status = status;
            self.closed_at = match status {
                IncidentStatus::Resolved => self.closed_at.or(Some(at)),
                _ => None,
            };
        }
        if let Some(severity) = *severity {
            self.severity = severity;
        }
        if let Some(cause) = *cause {
            self.cause = cause;
        }
        let is_approved = *public && by_person;
        if is_approved {
            self.public_title = self.title.clone();
        }
        self.notes.push(IncidentNote {
            number: index,
            at,
            by: by.into(),
            text: text.clone(),
            status: self.status,
            severity: self.severity,
            public: *public,
            approved_by: is_approved.then(|| by.into()),
        });
        Ok(description)
    }

    fn approve(&mut self, number: u64, written: Written<'_>) -> Result<String, SpecError> {
        let wrong = |problem: String| spec_error("note", problem);
        if !written.by_person {
            return Err(wrong("only a person approves a text for the status page".into()));
        }
        let note = self.notes.iter_mut().find(|note| note.number == number);
        let note = note.ok_or_else(|| wrong(format!("the incident has no note {number}")))?;
        if !note.public {
            let problem = format!("note {number} is internal; write a public one (--public)");
            return Err(wrong(problem));
        }
        note.approved_by = Some(written.by.into());
        self.public_title = self.title.clone();
        Ok(format!("note {number} is approved for the status page"))
    }

    fn assign(&mut self, role: &str, person: &str) -> Result<String, SpecError> {
        check_line("role", role)?;
        if person.is_empty() {
            self.roles.remove(role);
            return Ok(format!("nobody is {role}"));
        }
        check_line("person", person)?;
        self.roles.insert(role.into(), person.into());
        Ok(format!("{person} is {role}"))
    }
}

#[cfg(test)]
mod tests {
    use alloc::collections::BTreeSet;

    use super::*;
    use crate::incident::NewIncident;

    fn incident() -> Incident {
        let (title, severity) = ("orders fail".into(), Severity::Error);
        let new = NewIncident { title, severity, services: BTreeSet::new(), began_at: None };
        Incident::new(new, "ann", Timestamp(1000))
    }

    fn note(text: &str, status: Option<IncidentStatus>, public: bool) -> IncidentChange {
        IncidentChange::Note(NewNote { text: text.into(), status, public, ..NewNote::default() })
    }

    /// A change by a person, or by the program `bot`.
    fn written(by: &str, index: u64) -> Written<'_> {
        let at = Timestamp(1000 * index);
        Written { by, by_person: by != "bot", at, index, keeps_room: true }
    }

    #[test]
    fn a_note_closes_an_incident_and_another_one_opens_it_again() {
        let mut incident = incident();
        let resolved = Some(IncidentStatus::Resolved);
        let mut say = |status, index| {
            let told = incident.change(&note("so it is", status, false), written("ann", index));
            told.expect("it is right");
            incident.closed_at
        };
        assert_eq!(say(None, 2), None);
        assert_eq!(say(resolved, 3), Some(Timestamp(3000)));
        assert_eq!(say(resolved, 4), Some(Timestamp(3000)), "it was over before");
        assert_eq!(say(None, 5), Some(Timestamp(3000)), "a late note changes nothing");
        assert_eq!(say(Some(IncidentStatus::Monitoring), 6), None);
    }

    #[test]
    fn a_note_records_the_cause_and_later_ones_keep_it() {
        let mut incident = incident();
        let mut say = |cause, index| {
            let note = NewNote { text: "so it is".into(), cause, ..NewNote::default() };
            let told = incident.change(&IncidentChange::Note(note), written("ann", index));
            (told.expect("it is right"), incident.cause)
        };
        let (hardware, network) = (IncidentCause::Hardware, IncidentCause::Network);
        assert_eq!(say(None, 2), ("note 2".into(), IncidentCause::Unknown));
        assert_eq!(say(Some(hardware), 3), ("note 3, cause hardware".into(), hardware));
        assert_eq!(say(None, 4), ("note 4".into(), hardware));
        assert_eq!(say(Some(network), 5).1, network, "people learn more");
    }

    #[test]
    fn what_a_program_writes_for_the_public_waits_for_a_person() {
        let mut incident = incident();
        let mut change = |change: &IncidentChange, by: &str, index| {
            let told = incident.change(change, written(by, index));
            let told = told.map_err(|refused| refused.problem);
            let approved = incident.notes.iter().filter_map(|note| note.approved_by.clone());
            (told, approved.collect::<alloc::vec::Vec<_>>())
        };
        let (_, approved) = change(&note("orders fail", None, true), "bot", 2);
        assert!(approved.is_empty());
        let (told, approved) = change(&IncidentChange::Approve { note: 2 }, "bot", 3);
        assert!(told.is_err_and(|problem| problem.starts_with("only a person")));
        assert!(approved.is_empty());
        let (_, approved) = change(&IncidentChange::Approve { note: 2 }, "ann", 4);
        assert_eq!(approved, ["ann"]);
        let (_, approved) = change(&note("we look into it", None, true), "ann", 5);
        assert_eq!(approved, ["ann", "ann"], "who writes it approves it");
        change(&note("a secret", None, false), "ann", 6).0.expect("it is taken");
        let (told, _) = change(&IncidentChange::Approve { note: 6 }, "ann", 7);
        assert!(told.is_err_and(|problem| problem.starts_with("note 6 is internal")));
    }

    #[test]
    fn an_incident_takes_texts_as_long_as_it_has_room() {
        let mut incident = incident();
        let long = note(&"x".repeat(2001), None, false);
        let refused = incident.change(&long, written("ann", 2)).expect_err("it is too long");
        assert_eq!(refused.problem, "it has 2001 bytes; at most 2000 are taken");
        let longest = note(&"x".repeat(2000), None, false);
        let taken = (3..).take_while(|index| {
            let told = incident.change(&longest, written("ann", *index));
            told.is_ok()
        });
        let bytes = 2000 + 3 + 64;
        assert_eq!(taken.count(), Incident::MOST_BYTES / bytes);
    }

    #[test]
    fn an_incident_without_room_for_notes_is_still_led_and_closed() {
        let (mut incident, mut index) = (incident(), 1);
        let mut change = |incident: &mut Incident, change: &IncidentChange| {
            index += 1;
            let mut changed = incident.clone();
            let told = changed.change(change, written("ann", index));
            if told.is_ok() {
                *incident = changed;
            }
            told.map(drop).map_err(|refused| refused.problem)
        };
        let longest = |status| note(&"x".repeat(2000), status, false);
        while change(&mut incident, &longest(None)).is_ok() {}
        let full = "the texts of an incident have at most 65536 bytes in all";
        let next_step = "; open another incident for what follows";
        let refused = change(&mut incident, &longest(None));
        assert_eq!(refused, Err(alloc::format!("{full}{next_step}")));

        let resolved = Some(IncidentStatus::Resolved);
        let before = Written { keeps_room: false, ..written("ann", 99) };
        let refused = incident.clone().change(&longest(resolved), before);
        assert_eq!(refused.expect_err("older rules keep no room").problem, full);

        let (role, person) = ("commander".into(), "ben".into());
        assert_eq!(change(&mut incident, &IncidentChange::Assign { role, person }), Ok(()));
        let (text, owner) = ("add an uplink".into(), "ben".into());
        let task = IncidentChange::FollowUp { text, owner, due: None };
        assert_eq!(change(&mut incident, &task), Ok(()));
        // A program that always changes the status does not keep people from the last one.
        let statuses = [IncidentStatus::Identified, IncidentStatus::Monitoring].into_iter().cycle();
        let mut taken = statuses.map(|status| change(&mut incident, &longest(Some(status))));
        assert_eq!(taken.next(), Some(Ok(())));
        assert!(taken.any(|told| told.is_err()));
        assert_eq!(change(&mut incident, &longest(resolved)), Ok(()));
        assert!(!incident.is_open());
        let reopened = change(&mut incident, &longest(Some(IncidentStatus::Monitoring)));
        assert!(reopened.is_err(), "it could not be closed again");
    }

    #[test]
    fn roles_and_follow_ups_have_a_person() {
        let mut incident = incident();
        let assign = |person: &str| {
            let (role, person) = ("commander".into(), person.into());
            IncidentChange::Assign { role, person }
        };
        let mut change = |change: &IncidentChange, index| {
            let told = incident.change(change, written("ann", index));
            told.map_err(|refused| refused.field)
        };
        assert_eq!(change(&assign("ben"), 2).as_deref(), Ok("ben is commander"));
        assert_eq!(change(&assign(""), 3).as_deref(), Ok("nobody is commander"));
        let task = |owner: &str| {
            let (text, owner) = ("add an uplink".into(), owner.into());
            IncidentChange::FollowUp { text, owner, due: None }
        };
        assert_eq!(change(&task(""), 4), Err("owner".into()));
        assert_eq!(change(&task("ben"), 5).as_deref(), Ok("follow-up 5 for ben"));
        let done = |follow_up| IncidentChange::Finish { follow_up };
        assert_eq!(change(&done(4), 6), Err("follow_up".into()));
        assert_eq!(change(&done(5), 7).as_deref(), Ok("follow-up 5 is done"));
    }
}
