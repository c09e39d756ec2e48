//! Notices about changes: routine moves, and deployments. Nobody is called for them.
//!
//! ```text
//! a routine move, a deployment ─▶ letter about Change/812 ─▶ Outbox ─▶ delivered or refused: gone
//! ```
//!
//! They take the way of notices about alerts, after all of these. Each has a place of its own, whose
//! labels hold its text. So it says the same whenever it is sent.

use alloc::collections::BTreeSet;
use alloc::format;
use alloc::string::{String, ToString};
use alloc::vec::Vec;
use core::ops::Bound;

use holdfast_types::id::ResourceName;
use holdfast_types::time::Timestamp;

use super::{
    AlertKey, Destination, GroupKey, Labels, Outbox, OutboxPlace, PendingNotification, Severity,
};

/// First part of the key in a notice about a change. No alert has it.
const FAMILY: &str = "Change";
/// Route of a notice about a change. Those of alerts begin with a brace.
pub(super) const ROUTE: &str = "change";

/// Content of a notice about a change.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ChangeNotice {
    /// Log index of the entry with the change.
    pub number: u64,
    /// Time of the change.
    pub at: Timestamp,
    /// One sentence about the change.
    pub summary: String,
    /// Changed service; empty if the change concerns none alone.
    pub service: String,
    /// Address of a page about the change; may be empty.
    pub link: String,
}

impl Destination {
    /// Returns the place of the outbox for a notice about a change.
    ///
    /// A link that is too long for a label is left out, and a long summary is cut.
    pub fn of_change(receiver: &ResourceName, notice: &ChangeNotice) -> Self {
        let (number, at) = (notice.number.to_string(), notice.at.to_string());
        let end = notice.summary.floor_char_boundary(Labels::LONGEST_VALUE);
        let labels = Labels::fitting([
            ("change", number.as_str()),
            ("at", at.as_str()),
            ("summary", &notice.summary[..end]),
            ("service", notice.service.as_str()),
            ("link", notice.link.as_str()),
        ]);
        let group = GroupKey { receiver: receiver.clone(), route: ROUTE.into(), labels };
        Self { receiver: receiver.clone(), group }
    }

    /// Returns what the notice of this place says about a change; `None` if it is about alerts.
    pub fn change(&self) -> Option<ChangeNotice> {
        let label = |name| self.group.labels.get(name);
        self.is_change().then(|| ChangeNotice {
            number: label("change").parse().unwrap_or_default(),
            at: label("at").parse().unwrap_or_default(),
            summary: label("summary").to_string(),
            service: label("service").to_string(),
            link: label("link").to_string(),
        })
    }

    /// Returns `true` if the place is for a notice about a change.
    pub fn is_change(&self) -> bool {
        self.group.route == ROUTE
    }
}

impl PendingNotification {
    /// Returns the letter about the change in the entry with this log index.
    fn of_change(number: u64) -> Self {
        let firing = BTreeSet::from([AlertKey::new(FAMILY, &format!("{number}"))]);
        Self { number, severity: Severity::Info, firing, acknowledged: false }
    }
}

impl Outbox {
    /// Most notices about changes and follow-ups that wait for one receiver; the oldest go first.
    pub const MOST_CHANGES: usize = 100;

    /// Writes a notice about a change. Returns the destination whose letter was dropped for it.
    pub fn write_change(
        &mut self,
        receiver: &ResourceName,
        notice: &ChangeNotice,
    ) -> Option<Destination> {
        self.write_news(&Destination::of_change(receiver, notice), notice.number)
    }

    /// Returns a receiver's places for changes, follow-ups and failovers, which follow each other.
    pub(super) fn events_for<'a>(
        &'a self,
        receiver: &'a ResourceName,
    ) -> impl Iterator<Item = (&'a Destination, &'a OutboxPlace)> {
        let (route, labels) = (ROUTE.into(), Labels::default());
        let group = GroupKey { receiver: receiver.clone(), route, labels };
        let first = Destination { receiver: receiver.clone(), group };
        let places = self.places.iter_from(Bound::Included(&first));
        places.take_while(move |(to, _)| to.receiver == *receiver && to.is_change())
    }

    /// Writes a notice for which nobody is called, about the entry with this log index.
    ///
    /// Returns the destination whose letter was dropped for it.
    pub fn write_news(&mut self, to: &Destination, number: u64) -> Option<Destination> {
        let changes = self.events_for(&to.receiver).filter(|(to, _)| !to.is_failover());
        let waiting = changes.filter(|(_, place)| place.attempt.is_none());
        let waiting = waiting.filter_map(|(to, place)| Some((place.letter.as_ref()?.number, to)));
        let waiting: Vec<(u64, &Destination)> = waiting.collect();
        let is_full = waiting.len() >= Self::MOST_CHANGES;
        let oldest = waiting.into_iter().min().filter(|_| is_full).map(|(_, to)| to.clone());
        if let Some(oldest) = &oldest {
            self.places.remove(oldest);
        }
        self.write(to, PendingNotification::of_change(number)).or(oldest)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::alert::{AttemptResult, OutboxChange};

    fn receiver() -> ResourceName {
        ResourceName::new("pager").expect("valid")
    }

    fn notice(number: u64) -> ChangeNotice {
        ChangeNotice {
            number,
            at: Timestamp(1_767_225_600_123),
            summary: "shop moved".into(),
            service: "shop".into(),
            link: "https://ci.example/7".into(),
        }
    }

    #[test]
    fn a_place_says_what_its_notice_is_about() {
        assert_eq!(Destination::of_change(&receiver(), &notice(7)).change(), Some(notice(7)));
        assert_eq!(Destination::of_test(&receiver()).change(), None);
        let long = ChangeNotice { summary: "é".repeat(1000), ..notice(7) };
        let cut = Destination::of_change(&receiver(), &long).change().unwrap_or_default();
        assert_eq!(cut.summary, "é".repeat(256));
    }

    #[test]
    fn nothing_is_left_of_a_notice_that_was_delivered_or_refused() {
        let to = Destination::of_change(&receiver(), &notice(7));
        let later = |perhaps_done| {
            let (retry_at, reason) = (Timestamp(0), String::new());
            AttemptResult::Later { retry_at, perhaps_done, reason }
        };
        for (result, stays) in [
            (AttemptResult::Done { message: None }, false),
            (AttemptResult::Refused("it answered 400".into()), false),
            (later(false), true),
            (later(true), true),
        ] {
            let mut outbox = Outbox::default();
            assert_eq!(outbox.write_change(&receiver(), &notice(7)), None);
            for change in [OutboxChange::Begin(1), OutboxChange::End(1, result)] {
                assert_eq!(outbox.apply(Timestamp(0), &to, change), Ok(()));
            }
            let waits = outbox.places.get(&to).is_some_and(|place| place.letter.is_some());
            assert_eq!((waits, outbox.places.len()), (stays, usize::from(stays)));
        }
    }

    #[test]
    fn the_oldest_notices_go_when_a_receiver_takes_none() {
        let mut outbox = Outbox::default();
        for number in 1..=100 {
            assert_eq!(outbox.write_change(&receiver(), &notice(number)), None, "{number}");
        }
        let first = Destination::of_change(&receiver(), &notice(1));
        assert_eq!(outbox.write_change(&receiver(), &notice(101)), Some(first));
        assert_eq!(outbox.places.len(), Outbox::MOST_CHANGES);
    }
}
