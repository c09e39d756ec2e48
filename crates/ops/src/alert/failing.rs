//! Receivers that accept nothing, as the ends of attempts show.
//!
//! ```text
//!  an attempt fails ─▶ 2 min later, something waits ─▶ confirmed ─▶ alert ReceiverFails
//!  a letter is refused ──────────────────────────────────▲
//! ```
//!
//! The next letter that the receiver accepts ends this. Until then nobody knows that it works.

use alloc::collections::BTreeSet;
use alloc::vec::Vec;
use core::time::Duration;

use holdfast_types::id::ResourceName;
use holdfast_types::shared_map::SharedMap;
use holdfast_types::time::Timestamp;
use serde::{Deserialize, Serialize};

use super::{AlertFamily, AlertKey, Outbox};

/// Time after a failure within which a receiver may still accept something.
const PATIENCE: Duration = Duration::from_secs(120);

/// A receiver that has accepted nothing since an attempt failed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct FailingReceiver {
    /// Time at which that attempt ended.
    pub since: Timestamp,
    /// The receiver refused a letter, or kept one waiting for long.
    pub confirmed: bool,
}

/// Receivers that have accepted nothing since an attempt failed; all of them are declared.
pub type FailingReceivers = SharedMap<ResourceName, FailingReceiver>;

impl AlertKey {
    /// Returns `true` if the alert says that a receiver accepts nothing.
    pub(super) fn is_about_receiver(&self) -> bool {
        let family = self.as_str().split_once('/').map(|(family, _)| family);
        family == Some(AlertFamily::ReceiverFails.label())
    }
}

impl Outbox {
    /// Returns `true` if a receiver accepts nothing.
    pub fn fails(&self, receiver: &ResourceName) -> bool {
        self.failing.get(receiver).is_some_and(|one| one.confirmed)
    }

    /// Records that a receiver accepted a letter.
    pub fn note_accepted(&mut self, receiver: &ResourceName) {
        self.failing.remove(receiver);
    }

    /// Records that a receiver did not accept a letter, or refused it.
    pub fn note_failed(&mut self, at: Timestamp, receiver: &ResourceName, refused: bool) {
        let known = self.failing.get(receiver).copied();
        let before = known.unwrap_or(FailingReceiver { since: at, confirmed: false });
        let after = FailingReceiver { confirmed: before.confirmed || refused, ..before };
        if known != Some(after) {
            self.failing.insert(receiver.clone(), after);
        }
    }

    /// Returns the next time at which the failure of a receiver may be confirmed.
    pub fn next_confirmation(&self) -> Option<Timestamp> {
        let doubtful = self.failing.values().filter(|one| !one.confirmed);
        doubtful.map(|one| one.since + PATIENCE).min()
    }

    /// Confirms the failure of each receiver that keeps a letter waiting for long.
    ///
    /// If nothing waits for it any more, the failure is forgotten.
    pub fn confirm_failures(&mut self, at: Timestamp) {
        let is_due = |one: &FailingReceiver| !one.confirmed && one.since + PATIENCE <= at;
        let due = self.failing.iter().filter(|(_, one)| is_due(one));
        let due: Vec<ResourceName> = due.map(|(receiver, _)| receiver.clone()).collect();
        if due.is_empty() {
            return;
        }
        let places = self
            .places
            .iter()
            .filter(|(to, place)| place.is_unheard() && !to.is_test() && !to.is_change());
        let awaited: BTreeSet<&ResourceName> = places.map(|(to, _)| &to.receiver).collect();
        for receiver in due {
            if !awaited.contains(&receiver) {
                self.failing.remove(&receiver);
            } else if let Some(one) = self.failing.get_mut(&receiver) {
                one.confirmed = true;
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::alert::{Destination, GroupKey, Labels, PendingNotification, Severity};

    const FAILED_AT: Timestamp = Timestamp(5000);

    fn chat() -> ResourceName {
        ResourceName::new("chat").expect("valid")
    }

    /// An outbox with a receiver that did not accept a letter about these alerts.
    fn failed(firing: BTreeSet<AlertKey>) -> Outbox {
        let group = GroupKey { receiver: chat(), route: "{}".into(), labels: Labels::default() };
        let letter = PendingNotification {
            number: 1,
            severity: Severity::Error,
            firing,
            acknowledged: false,
        };
        let mut outbox = Outbox::default();
        outbox.write(&Destination { receiver: chat(), group }, letter);
        outbox.note_failed(FAILED_AT, &chat(), false);
        outbox
    }

    #[test]
    fn a_receiver_fails_once_something_has_waited_for_two_minutes() {
        let mut outbox = failed([AlertKey::new("ServiceDown", "shop")].into());
        let due = FAILED_AT + PATIENCE;
        outbox.note_failed(Timestamp(60_000), &chat(), false);
        assert_eq!(outbox.next_confirmation(), Some(due), "the first failure counts");
        outbox.confirm_failures(Timestamp(due.0 - 1));
        assert!(!outbox.fails(&chat()));
        outbox.confirm_failures(due);
        assert!(outbox.fails(&chat()));
        assert_eq!(outbox.next_confirmation(), None);
        outbox.note_accepted(&chat());
        assert!(!outbox.fails(&chat()));
    }

    #[test]
    fn a_refusal_counts_at_once_and_a_failure_without_a_letter_never() {
        let mut outbox = failed(BTreeSet::new());
        outbox.confirm_failures(FAILED_AT + PATIENCE);
        assert!(outbox.failing.is_empty(), "nothing waits");
        outbox.note_failed(FAILED_AT, &chat(), true);
        assert!(outbox.fails(&chat()));
    }
}
