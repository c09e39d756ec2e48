//! Schedules delivery attempts across receivers.
//!
//! ```text
//! queue of the receiver ─▶ ReceiverState ────────▶ one attempt at a time
//!                               ▲                        │
//!                               └── rate limit ◀─────────┘
//! ```
//!
//! Attempts are spaced by the receiver's rate limit. A single failing notification keeps its place
//! in the outbox while others are sent. Backoff grows while the receiver is down or several
//! notifications fail, which keeps the number of log entries low.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use holdfast_notify::Pace;
use holdfast_ops::alert::{Destination, OutboxPlace};
use holdfast_types::{ResourceName, Timestamp};
use tokio::time::Instant;

use super::OutboxSnapshot;
use super::queues::Queues;
use super::quotas::NotificationQuotas;

/// Rest of a lane after an errand that sent nothing.
const REST: Duration = Duration::from_secs(1);
/// Most places of a receiver whose failures are told apart; more do not prolong its pauses.
const MOST_FAILED: usize = 8;

/// What is to be done for one receiver.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct DeliveryJob {
    /// Place of the outbox.
    pub(super) to: Destination,
    /// Term in which this agent leads.
    pub(super) term: u64,
    /// Letter to send; `None` if only a lost attempt of this term is to be ended.
    pub(super) letter: Option<Waiting>,
}

/// A letter that waits.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Waiting {
    /// Number of the letter.
    pub(super) number: u64,
    /// Time at which this leader first saw the letter.
    pub(super) since: Instant,
}

/// End of an errand.
#[derive(Debug)]
pub(super) struct Ended {
    /// Place of the outbox.
    pub(super) to: Destination,
    /// Log index of the last entry of the errand; 0 if there may be none.
    pub(super) index: u64,
    /// The attempt, if there was one.
    pub(super) sent: Option<Sent>,
}

/// An attempt that ended.
#[derive(Debug)]
pub(super) struct Sent {
    /// Time at which the attempt began.
    pub(super) at: Instant,
    /// Pace of the receiver, if the receiver is known.
    pub(super) pace: Option<Pace>,
    /// What came of the attempt.
    pub(super) outcome: Outcome,
}

/// What came of an attempt.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Outcome {
    /// The receiver accepted a letter that had waited for this long.
    Done(Duration),
    /// The receiver accepts nothing for at least this pause.
    Down(Duration),
    /// The receiver may accept the letter later, and others before.
    Later,
    /// Recipients still miss the letter, which others of the receiver have.
    Missed,
    /// The receiver refused the letter for good.
    Refused,
}

/// Schedules deliveries to all receivers during one term.
#[derive(Debug, Default)]
pub(super) struct Dispatcher {
    term: Option<u64>,
    lanes: BTreeMap<ResourceName, ReceiverState>,
    queues: Queues,
    quotas: NotificationQuotas,
    /// Latest log index with the group's time there, and when this leader first saw it.
    clock: Option<(u64, Timestamp, Instant)>,
    wake: Option<Instant>,
}

/// The delivery state of one receiver.
#[derive(Debug)]
struct ReceiverState {
    under_way: bool,
    /// Time from which the next errand may begin.
    free_at: Instant,
    /// Log index before which a view does not show what the last errand did.
    index: u64,
    /// Places whose letters failed since the receiver answered another one for good.
    failed: BTreeSet<Destination>,
    /// Number of failures since then that concern the whole receiver.
    failures: u32,
    /// Time from which the receiver would take a whole burst again.
    full_at: Instant,
}

impl DeliveryJob {
    /// Returns the end of an errand that sent nothing.
    pub(super) fn unsent(&self, index: u64) -> Ended {
        Ended { to: self.to.clone(), index, sent: None }
    }
}

impl Dispatcher {
    /// Begins anew if the term is another one, and returns `true` then.
    pub(super) fn enter(&mut self, term: Option<u64>) -> bool {
        let is_other = self.term != term;
        if is_other {
            *self = Self { term, ..Self::default() };
        }
        is_other
    }

    /// Returns the errands that begin now, at most as many as there is room for.
    pub(super) fn begin(
        &mut self,
        latest: &OutboxSnapshot,
        now: Instant,
        room: usize,
    ) -> Vec<DeliveryJob> {
        self.wake = None;
        let Some(term) = self.term else { return Vec::new() };
        let time = self.time(latest, now);
        self.queues.follow(&latest.outbox, term, now);
        let mut errands = Vec::new();
        let next = self.queues.next(time, &mut |to| {
            let throttled_until = self.quotas.throttled_until(latest, to, now);
            self.wake = self.wake.into_iter().chain(throttled_until).min();
            throttled_until.is_none()
        });
        // A free lane has no attempt under way, so one that the outbox has for it is lost.
        for (to, letter) in next {
            // An earlier job of this round may have used up the quota; its end starts another round.
            if letter.is_some() && self.quotas.throttled_until(latest, &to, now).is_some() {
                continue;
            }
            if errands.len() < room && self.take(&to.receiver, latest.index, now) {
                if letter.is_some() {
                    self.quotas.count(latest, &to, now);
                }
                errands.push(DeliveryJob { to, term, letter });
            }
        }
        if let Some(at) = self.queues.ripe_at() {
            self.look_again(now + at.since(time));
        }
        errands
    }

    /// Returns the next time at which an errand may begin, if nothing else happens.
    pub(super) fn wake(&self) -> Option<Instant> {
        self.wake
    }

    /// Frees the lane of an errand after the rest that its receiver needs.
    pub(super) fn end(&mut self, ended: &Ended, now: Instant, chance: u64) {
        let Some(lane) = self.lanes.get_mut(&ended.to.receiver) else { return };
        lane.under_way = false;
        lane.index = lane.index.max(ended.index);
        lane.free_at = match &ended.sent {
            Some(sent) => lane.paced(sent).max(now + lane.pause(&ended.to, sent.outcome, chance)),
            None => now + REST,
        };
    }

    /// Takes the lane of a receiver, if it is free. Returns `true` then.
    fn take(&mut self, receiver: &ResourceName, index: u64, now: Instant) -> bool {
        let lane = self.lanes.entry(receiver.clone()).or_insert_with(|| ReceiverState::new(now));
        if lane.under_way || index < lane.index {
            return false;
        }
        lane.under_way = lane.free_at <= now;
        let (is_taken, free_at) = (lane.under_way, lane.free_at);
        if !is_taken {
            self.look_again(free_at);
        }
        is_taken
    }

    fn look_again(&mut self, at: Instant) {
        self.wake = Some(self.wake.map_or(at, |wake| wake.min(at)));
    }

    /// Returns the group's time now, which goes on from the last entry.
    fn time(&mut self, latest: &OutboxSnapshot, now: Instant) -> Timestamp {
        let known = self.clock.filter(|(index, _, _)| *index == latest.index);
        let (index, at, since) = known.unwrap_or((latest.index, latest.at, now));
        self.clock = Some((index, at, since));
        at + (now - since)
    }
}

impl ReceiverState {
    fn new(now: Instant) -> Self {
        Self {
            under_way: false,
            free_at: now,
            index: 0,
            failed: BTreeSet::new(),
            failures: 0,
            full_at: now,
        }
    }

    /// Returns the time from which the pace of the receiver permits the next attempt.
    fn paced(&mut self, sent: &Sent) -> Instant {
        let Some(pace) = sent.pace else { return sent.at + REST };
        self.full_at = self.full_at.max(sent.at) + pace.refill;
        let saved = pace.refill * pace.burst.saturating_sub(1);
        sent.at + (self.full_at - sent.at).saturating_sub(saved).max(pace.gap)
    }

    /// Returns the pause of the whole receiver after an attempt.
    fn pause(&mut self, to: &Destination, outcome: Outcome, chance: u64) -> Duration {
        let (is_whole, asked) = match outcome {
            Outcome::Down(asked) => (true, asked),
            Outcome::Later => (self.fails_for_another(to), Duration::ZERO),
            Outcome::Missed => (false, Duration::ZERO),
            Outcome::Done(_) | Outcome::Refused => {
                self.failed.clear();
                self.failures = 0;
                return Duration::ZERO;
            }
        };
        self.failures = self.failures.saturating_add(u32::from(is_whole));
        match self.failures {
            0 => Duration::ZERO,
            failures => asked.max(pause_after(failures, chance)),
        }
    }

    /// Notes a place whose letter failed. Returns `true` if only letters of others failed before.
    fn fails_for_another(&mut self, to: &Destination) -> bool {
        let is_first = self.failed.is_empty();
        self.failed.len() < MOST_FAILED && self.failed.insert(to.clone()) && !is_first
    }
}

/// Returns a random part of the longest pause after this many failures.
pub(super) fn pause_after(failures: u32, chance: u64) -> Duration {
    let longest = OutboxPlace { failures, ..OutboxPlace::default() }.longest_pause();
    let part = u32::try_from(chance % 1024).unwrap_or_default();
    longest * part / 1024
}
