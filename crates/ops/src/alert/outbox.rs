//! The outbox: what the leader may send, to whom, and in which order.
//!
//! ```text
//!          Write                       Begin                    End: Done
//!  nothing ─────▶ the newest letter ─────────▶ one attempt ─────────────▶ the receiver knows
//!                        ▲                          │
//!                        └──────── End: Later ──────┘
//! ```
//!
//! The outbox has one place for each receiver and group. The leader asks in the log before each
//! attempt, and records in the log how it ended. A leader that was replaced gets no permission, so
//! two leaders never send to one place at once.
//!
//! Invariants:
//!
//! - A place has one letter, the newest. An older one is never sent after it.
//! - No attempt begins while another one of the same place may be under way. So a receiver hears of
//!   the begin of an alert before its end, never the other way round.
//! - A receiver hears of no end if no attempt to tell it of the begin can have succeeded.
//! - A letter whose alerts have all ended is on hold, until one of them returns.

mod partial;
mod places;
#[cfg(test)]
mod tests;

pub use partial::PartialDelivery;
pub use places::OutboxPlaces;

use alloc::collections::BTreeSet;
use alloc::string::String;
use alloc::vec::Vec;
use core::cmp::Reverse;
use core::time::Duration;

use holdfast_types::id::ResourceName;
use holdfast_types::time::{Timestamp, for_certain};
use serde::{Deserialize, Serialize};

use super::{Alert, AlertKey, FailingReceivers, GroupKey, Severity, pairs};

/// Longest time from the permission of an attempt to its end.
///
/// A leader whose permission is older than 5 s sends nothing. No exchange takes longer than 15 s.
const LONGEST_ATTEMPT: Duration = Duration::from_secs(20);
/// Longest pause between two attempts, whatever the receiver asks for.
const LONGEST_PAUSE: Duration = Duration::from_secs(3600);

/// A place of the outbox: who is told, and about what.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Destination {
    /// The receiver.
    pub receiver: ResourceName,
    /// The group.
    pub group: GroupKey,
}

/// The newest notice for a destination.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename = "Letter")]
pub struct PendingNotification {
    /// Log index of the entry that wrote the letter.
    pub number: u64,
    /// Highest severity of the alerts.
    pub severity: Severity,
    /// Alerts that fire; none if all ended.
    pub firing: BTreeSet<AlertKey>,
    /// People have acknowledged all alerts that fire.
    pub acknowledged: bool,
}

impl PendingNotification {
    /// Returns `true` if none of the firing alerts is Holdfast's own.
    pub fn is_external(&self) -> bool {
        self.firing.iter().all(AlertKey::is_external)
    }
}

/// An attempt to deliver a letter, whose end is not recorded.
///
/// A leader that does not know an attempt of its own term ends it as one that may have succeeded.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Attempt {
    /// Term of the leader that makes the attempt.
    pub term: u64,
    /// Time at which the leader got its permission.
    pub begun_at: Timestamp,
    /// The letter.
    pub letter: PendingNotification,
}

/// End of an attempt.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum AttemptResult {
    /// The receiver accepted the letter.
    Done {
        /// Reference by which the message can be edited and answered, if the receiver gave one.
        message: Option<String>,
    },
    /// The receiver may accept the letter later.
    Later {
        /// Time of the next attempt, after a pause with jitter.
        retry_at: Timestamp,
        /// The receiver may have accepted the letter, because its answer is missing.
        perhaps_done: bool,
        /// What happened, without secrets.
        reason: String,
    },
    /// The receiver will not accept the letter, for this reason.
    Refused(String),
    /// Some recipients accepted the letter, and others may accept it later.
    Incomplete {
        /// Time of the next attempt for the others, after a pause with jitter.
        retry_at: Timestamp,
        /// The others, as the receiver declares them.
        missing: BTreeSet<String>,
        /// What happened, without secrets.
        reason: String,
    },
}

/// A change of one place in the outbox.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum OutboxChange {
    /// The group has a newer notice. In the log, a person [tests](Letter::of_test) a receiver.
    Write(PendingNotification),
    /// The leader of this term asks for permission to send the letter.
    Begin(u64),
    /// The attempt of this term's leader ended.
    End(u64, AttemptResult),
    /// A person asks to try the letter again.
    Retry,
}

/// The place of one destination.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct OutboxPlace {
    /// Alerts that the receiver knows as firing, or may know.
    pub known: BTreeSet<AlertKey>,
    /// Reference by which the last message can be edited and answered.
    pub message: Option<String>,
    /// Newest letter, if it is not delivered.
    pub letter: Option<PendingNotification>,
    /// Attempt whose end is not recorded.
    pub attempt: Option<Attempt>,
    /// Number of failed attempts since the last delivery.
    pub failures: u32,
    /// Earliest time of the next attempt.
    pub retry_at: Timestamp,
    /// Reason for which the receiver refused the letter; a person can have it tried again.
    pub refused: Option<String>,
    /// Reason of the last failed attempt since the last delivery, if there is one.
    pub reason: String,
    /// Last letter that some recipients have and others miss.
    pub partial: Option<PartialDelivery>,
    /// Newest letter, if it is not delivered and all its alerts have ended.
    pub on_hold: Option<PendingNotification>,
}

/// Letters to all receivers, and what each receiver knows.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Outbox {
    /// Places with something to send, or something that the receiver knows.
    #[serde(with = "pairs")]
    pub places: OutboxPlaces,
    /// Number of letters that were dropped for lack of room.
    pub dropped: u64,
    /// Receivers that have accepted nothing since an attempt failed.
    pub failing: FailingReceivers,
}

impl Outbox {
    /// Most places: twice the most alerts, so that each has room for an escalation.
    pub const MOST: usize = 20_000;

    /// Changes the place of a destination.
    ///
    /// Errors: the leader may not begin, or the attempt is not known. Then nothing changes.
    pub fn apply(
        &mut self,
        at: Timestamp,
        to: &Destination,
        change: OutboxChange,
    ) -> Result<(), &'static str> {
        if let OutboxChange::Write(letter) = change {
            self.write(to, letter);
            return Ok(());
        }
        let is_accepted = matches!(change, OutboxChange::End(_, AttemptResult::Done { .. }));
        let changed = self.places.change(to, |place| {
            let result = place.apply(at, change);
            // Unlike a change, a failover stays until it is delivered.
            if to.is_change() && (!to.is_failover() || place.letter.is_none()) {
                place.end_change();
            }
            (result, place.is_over())
        });
        let (result, is_over) = changed.ok_or("there is nothing to send to this receiver")?;
        if is_over {
            self.places.remove(to);
        }
        if is_accepted && result.is_ok() {
            self.retry_failovers(at, &to.receiver);
        }
        result
    }

    /// Writes the newest letter to a destination.
    ///
    /// Returns the destination whose letter a full outbox dropped, which may be this one.
    pub fn write(&mut self, to: &Destination, letter: PendingNotification) -> Option<Destination> {
        self.write_within(to, letter, Self::MOST, true)
    }

    /// Like [`Self::write`], with further room for Holdfast's own letters, which others cannot take.
    pub fn write_with_reserve(
        &mut self,
        to: &Destination,
        letter: PendingNotification,
    ) -> Option<Destination> {
        if !letter.is_external() {
            return self.write_within(to, letter, Self::MOST + Alert::RESERVED, true);
        }
        let least = self.places.least().filter(|_| self.places.len() >= Self::MOST);
        let least = least.and_then(|(_, to)| self.places.get(to)?.newest());
        let displaces = least.is_some_and(|it| it.severity == Severity::Info || it.is_external());
        self.write_within(to, letter, Self::MOST, displaces)
    }

    fn write_within(
        &mut self,
        to: &Destination,
        letter: PendingNotification,
        room: usize,
        displaces: bool,
    ) -> Option<Destination> {
        let mut dropped = None;
        if !self.places.contains_key(to) {
            if letter.firing.is_empty() {
                return None;
            }
            if self.places.len() >= room {
                self.dropped += 1;
                let Some(least) = self.least_below(letter.severity).filter(|_| displaces) else {
                    return Some(to.clone());
                };
                self.places.remove(&least);
                dropped = Some(least);
            }
        }
        let mut place = self.places.remove(to).unwrap_or_default();
        place.write(letter);
        if !place.is_over() {
            self.places.insert(to.clone(), place);
        }
        dropped
    }

    /// Holds a letter back, because all its alerts have ended, or lets it go again.
    pub fn hold(&mut self, to: &Destination, is_over: bool) {
        self.places.change(to, |place| {
            let newest = place.letter.take().or_else(|| place.on_hold.take());
            (place.letter, place.on_hold) = if is_over { (None, newest) } else { (newest, None) };
        });
    }

    /// Treats every letter as refused for this reason, because its receiver may have it already.
    pub fn hold_back(&mut self, reason: &str) {
        for to in self.places.keys().cloned().collect::<Vec<_>>() {
            self.places.change(&to, |place| {
                let attempted = place.attempt.take().map(|attempt| attempt.letter);
                let letters = attempted.into_iter().chain(place.newest().cloned());
                place.known.extend(letters.flat_map(|letter| letter.firing).collect::<Vec<_>>());
                if place.newest().is_some() {
                    place.refused.get_or_insert_with(|| reason.into());
                }
            });
        }
    }

    /// Replaces what the attempt under way says.
    pub fn reword(&mut self, to: &Destination, letter: PendingNotification) {
        self.places.change(to, |place| {
            if let Some(attempt) = &mut place.attempt {
                attempt.letter = letter;
            }
        });
    }

    /// Removes the places of a deleted receiver, which nobody can tell anything.
    pub fn forget(&mut self, receiver: &ResourceName) {
        self.failing.remove(receiver);
        let places = self.places.keys().filter(|to| to.receiver == *receiver);
        for to in places.cloned().collect::<Vec<_>>() {
            self.places.remove(&to);
        }
    }

    /// Returns the letters that the leader of this term may send, in the order of their importance.
    ///
    /// Letters about alerts that fire go before those whose alerts all ended.
    pub fn due(&self, at: Timestamp, term: u64) -> Vec<(&Destination, &PendingNotification)> {
        let due = self.places.iter().filter(|(_, place)| place.obstacle(at, term).is_none());
        let mut due: Vec<_> =
            due.filter_map(|(to, place)| Some((to, place.letter.as_ref()?))).collect();
        due.sort_by_key(|(_, letter)| {
            (letter.firing.is_empty(), Reverse(letter.severity), letter.number)
        });
        due
    }

    /// Returns the destination of the least severe letter, if it is less severe than this.
    ///
    /// Of several, it is the oldest. The end of an alert that a receiver knows never goes.
    fn least_below(&self, severity: Severity) -> Option<Destination> {
        let (least, to) = self.places.least()?;
        (least < severity).then(|| to.clone())
    }
}

impl OutboxPlace {
    /// Returns the longest pause before the next attempt, of which the leader takes a random part.
    pub fn longest_pause(&self) -> Duration {
        let doubled = 1 << self.failures.saturating_sub(1).min(6);
        Duration::from_secs(doubled).min(Duration::from_secs(60))
    }

    /// Returns the newest letter that is not delivered, whether or not it is on hold.
    pub fn newest(&self) -> Option<&PendingNotification> {
        self.letter.as_ref().or(self.on_hold.as_ref())
    }

    fn write(&mut self, letter: PendingNotification) {
        if self.missing().is_some() {
            self.forget_failures();
        }
        self.letter = Some(letter);
        self.on_hold = None;
        self.refused = None;
        self.drop_unknown_end();
    }

    fn apply(&mut self, at: Timestamp, change: OutboxChange) -> Result<(), &'static str> {
        match change {
            OutboxChange::Write(letter) => self.write(letter),
            OutboxChange::Retry => {
                self.refused = None;
                self.retry_at = at;
            }
            OutboxChange::Begin(term) => self.begin(at, term)?,
            OutboxChange::End(term, result) => self.end(at, term, result)?,
        }
        self.drop_unknown_end();
        Ok(())
    }

    /// Drops the end of alerts of which the receiver cannot have heard.
    fn drop_unknown_end(&mut self) {
        let is_end = self.letter.as_ref().is_some_and(|letter| letter.firing.is_empty());
        if is_end && !self.may_be_known() {
            self.letter = None;
        }
    }

    /// Returns the reason why the leader of this term may not send the letter, if there is one.
    fn obstacle(&self, at: Timestamp, term: u64) -> Option<&'static str> {
        let is_under_way = |attempt: &Attempt| {
            attempt.term >= term || at < attempt.begun_at + for_certain(LONGEST_ATTEMPT)
        };
        if self.letter.is_none() {
            Some("there is no letter for this receiver")
        } else if self.refused.is_some() {
            Some("the receiver refused the letter")
        } else if self.attempt.as_ref().is_some_and(is_under_way) {
            Some("another attempt may be under way")
        } else {
            (at < self.retry_at).then_some("the pause after a failure is not over")
        }
    }

    fn begin(&mut self, at: Timestamp, term: u64) -> Result<(), &'static str> {
        if let Some(obstacle) = self.obstacle(at, term) {
            return Err(obstacle);
        }
        // Nobody recorded how the attempt of an earlier leader ended.
        if let Some(lost) = self.attempt.take() {
            self.known.extend(lost.letter.firing);
        }
        let letter = self.letter.clone();
        let number = letter.as_ref().map(|letter| letter.number);
        self.partial = self.partial.take().filter(|partial| Some(partial.number) == number);
        self.attempt = letter.map(|letter| Attempt { term, begun_at: at, letter });
        Ok(())
    }

    fn end(&mut self, at: Timestamp, term: u64, result: AttemptResult) -> Result<(), &'static str> {
        let attempt = self.attempt.take_if(|attempt| attempt.term == term);
        let Attempt { letter, .. } = attempt.ok_or("no such attempt is under way")?;
        let is_newest = self.newest().is_some_and(|newest| newest.number == letter.number);
        match result {
            AttemptResult::Done { message } => {
                self.known = letter.firing;
                self.message = message.or(self.message.take());
                self.failures = 0;
                self.reason.clear();
                self.partial = None;
                if is_newest {
                    (self.letter, self.on_hold) = (None, None);
                }
            }
            AttemptResult::Later { retry_at, perhaps_done, reason } => {
                // An attempt for a part of the recipients delays no newer letter, which is for all.
                if is_newest || self.partial.is_none() {
                    self.failures = self.failures.saturating_add(1);
                    self.reason = reason;
                    self.retry_at = retry_at.min(at + LONGEST_PAUSE);
                }
                if perhaps_done {
                    self.known.extend(letter.firing);
                }
            }
            AttemptResult::Incomplete { retry_at, missing, reason } => {
                self.known.extend(letter.firing);
                self.partial = Some(PartialDelivery { number: letter.number, missing });
                self.forget_failures();
                if is_newest {
                    self.failures = 1;
                    self.reason = reason;
                    self.retry_at = retry_at.min(at + LONGEST_PAUSE);
                }
            }
            AttemptResult::Refused(reason) => self.refused = is_newest.then_some(reason),
        }
        Ok(())
    }

    /// Forgets that a receiver knows or refused a change, because no end follows.
    fn end_change(&mut self) {
        self.known.clear();
        if self.refused.take().is_some() {
            self.letter = None;
        }
    }

    /// Returns `true` if the receiver may know an alert as firing.
    fn may_be_known(&self) -> bool {
        let attempted = self.attempt.as_ref().is_some_and(|one| !one.letter.firing.is_empty());
        attempted || !self.known.is_empty()
    }

    /// Returns `true` if there is nothing to send, and the receiver knows of nothing that fires.
    fn is_over(&self) -> bool {
        self.newest().is_none() && self.attempt.is_none() && self.known.is_empty()
    }
}
