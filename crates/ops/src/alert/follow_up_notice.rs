//! Notices about follow-ups, for programs in which people keep their tasks.
//!
//! ```text
//! added, done or overdue ─▶ letter about Change/812 ─▶ Outbox ─▶ delivered or refused: gone
//! ```
//!
//! They take the way of notices about changes: each says one thing, and nobody is called.

use alloc::string::{String, ToString};

use holdfast_types::id::{IncidentId, ResourceName};
use holdfast_types::time::Timestamp;

use super::change_notice::ROUTE;
use super::{Destination, GroupKey, Labels};

/// Labels that hold the text, each a part of it.
const TEXTS: [&str; 4] = ["text", "text_2", "text_3", "text_4"];

/// What happened to a follow-up.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum FollowUpEvent {
    /// Somebody added it.
    Added,
    /// Somebody finished it.
    Done,
    /// The day is over by which it was to be done.
    Overdue,
}

impl FollowUpEvent {
    /// All events.
    pub const ALL: [Self; 3] = [Self::Added, Self::Done, Self::Overdue];

    /// Name of the event for programs.
    pub fn label(self) -> &'static str {
        match self {
            Self::Added => "added",
            Self::Done => "done",
            Self::Overdue => "overdue",
        }
    }
}

/// Content of a notice about a follow-up.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct FollowUpNotice {
    /// What happened.
    pub event: FollowUpEvent,
    /// Log index of the entry in which it happened.
    pub number: u64,
    /// Time at which it happened.
    pub at: Timestamp,
    /// Incident after which the task remains.
    pub incident: IncidentId,
    /// Number of the follow-up.
    pub follow_up: u64,
    /// Text of the task.
    pub text: String,
    /// Name of the person who does the task.
    pub owner: String,
    /// Time by which the task is to be done, if there is one.
    pub due: Option<Timestamp>,
}

impl Destination {
    /// Returns the place of the outbox for a notice about a follow-up.
    pub fn of_follow_up(receiver: &ResourceName, notice: &FollowUpNotice) -> Self {
        let (number, at) = (notice.number.to_string(), notice.at.to_string());
        let (incident, follow_up) = (notice.incident.to_string(), notice.follow_up.to_string());
        let due = notice.due.map(|due| due.to_string()).unwrap_or_default();
        let mut rest = notice.text.as_str();
        let texts = TEXTS.map(|name| {
            let (part, after) = rest.split_at(rest.floor_char_boundary(Labels::LONGEST_VALUE));
            rest = after;
            (name, part)
        });
        let others = [
            ("event", notice.event.label()),
            ("change", number.as_str()),
            ("at", at.as_str()),
            ("incident", incident.as_str()),
            ("follow_up", follow_up.as_str()),
            ("owner", notice.owner.as_str()),
            ("due", due.as_str()),
        ];
        let labels = Labels::fitting(others.into_iter().chain(texts));
        let group = GroupKey { receiver: receiver.clone(), route: ROUTE.into(), labels };
        Self { receiver: receiver.clone(), group }
    }

    /// Returns what the notice of this place says about a follow-up; `None` if it is about none.
    pub fn follow_up(&self) -> Option<FollowUpNotice> {
        let label = |name| self.group.labels.get(name);
        let mut events = FollowUpEvent::ALL.into_iter().filter(|_| self.is_change());
        Some(FollowUpNotice {
            event: events.find(|event| event.label() == label("event"))?,
            number: label("change").parse().ok()?,
            at: label("at").parse().ok()?,
            incident: IncidentId(label("incident").parse().ok()?),
            follow_up: label("follow_up").parse().ok()?,
            text: TEXTS.map(label).concat(),
            owner: label("owner").to_string(),
            due: label("due").parse().ok(),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::alert::ChangeNotice;

    #[test]
    fn a_place_says_what_happened_to_which_task() {
        let receiver = ResourceName::new("tasks").expect("valid");
        for (event, due) in
            FollowUpEvent::ALL.into_iter().zip([None, Some(Timestamp(1_767_225_600_000)), None])
        {
            let notice = FollowUpNotice {
                event,
                number: 840,
                at: Timestamp(1_767_225_600_123),
                incident: IncidentId(812),
                follow_up: 830,
                // The longest text, whose signs end at no multiple of the longest label.
                text: "€".repeat(666),
                owner: "ben".into(),
                due,
            };
            let to = Destination::of_follow_up(&receiver, &notice);
            assert!(to.is_change(), "nobody is called");
            assert_eq!(to.follow_up(), Some(notice));
        }
        let change = Destination::of_change(&receiver, &ChangeNotice::default());
        assert_eq!(change.follow_up(), None);
    }
}
