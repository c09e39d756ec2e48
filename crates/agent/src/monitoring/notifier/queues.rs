//! Queues: the letters that wait for each receiver, in the order in which they go.
//!
//! ```text
//! difference to the last outbox ─▶ queue of the receiver: later ──its time──▶ due, by rank
//! ```
//!
//! Only what changed in the outbox is looked at, however many letters wait.
//!
//! Letters about alerts that fire go before those whose alerts all ended, and of both the most severe.
//! Of the same severity, a letter that failed goes after those that did not. Letters that only some
//! recipients miss go last.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use holdfast_ops::alert::{Destination, Outbox, OutboxPlace, PendingNotification, Severity};
use holdfast_types::{ResourceName, Timestamp};
use tokio::time::Instant;

use super::dispatch::Waiting;

/// Time for which the outbox reserves a place for the attempt of a former leader.
const RESERVED: Duration = Duration::from_secs(22);

/// A letter in its order, with its destination.
type Ranked = (Rank, Destination);

/// What decides which letter goes first: the one with the least rank.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Rank {
    /// Some recipients have the letter, and others miss it.
    is_missed: bool,
    /// All alerts of the letter ended.
    has_ended: bool,
    severity: Reverse<Severity>,
    /// A flood of external alerts must not delay Holdfast's own.
    is_external: bool,
    has_failed: bool,
    /// Number of the letter.
    number: u64,
}

/// The queues of all receivers, in one term.
#[derive(Debug, Default)]
pub(super) struct Queues {
    /// Outbox that the queues follow.
    outbox: Arc<Outbox>,
    queues: BTreeMap<ResourceName, Queue>,
    /// Number of the letter at each place, and the time at which this leader first saw it.
    seen: BTreeMap<Destination, (u64, Instant)>,
}

/// The queue of one receiver.
#[derive(Debug, Default)]
struct Queue {
    /// Places with an attempt of this term.
    begun: BTreeSet<Destination>,
    /// Letters that the outbox permits from a time on.
    later: BTreeSet<(Timestamp, Ranked)>,
    /// Letters that the outbox permits.
    due: BTreeSet<Ranked>,
}

impl Queues {
    /// Takes over what changed in the outbox, as the leader of a term sees it.
    pub(super) fn follow(&mut self, outbox: &Arc<Outbox>, term: u64, now: Instant) {
        let before = std::mem::replace(&mut self.outbox, outbox.clone());
        for (to, old, new) in before.places.differences(&outbox.places) {
            let queue = self.queues.entry(to.receiver.clone()).or_default();
            if let Some(old) = old {
                queue.remove(to, old, term);
            }
            if let Some(new) = new {
                queue.add(to, new, term);
            }
            if queue.is_empty() {
                self.queues.remove(&to.receiver);
            }
            self.see(to, new.and_then(|place| place.letter.as_ref()), now);
        }
    }

    /// Returns what is next for each receiver at a time of the group, the most severe letter first.
    ///
    /// Before all letters come places with an attempt of this term, which have none here.
    pub(super) fn next(
        &mut self,
        time: Timestamp,
        is_allowed: &mut dyn FnMut(&Destination) -> bool,
    ) -> Vec<(Destination, Option<Waiting>)> {
        let mut next: Vec<(Option<Rank>, &Destination)> = Vec::new();
        for queue in self.queues.values_mut() {
            queue.ripen(time);
            match (queue.begun.first(), queue.due.iter().find(|(_, to)| is_allowed(to))) {
                (Some(to), _) => next.push((None, to)),
                (None, Some((rank, to))) => next.push((Some(*rank), to)),
                (None, None) => {}
            }
        }
        next.sort();
        let since =
            |to: &Destination| self.seen.get(to).map_or_else(Instant::now, |(_, since)| *since);
        let next = next.into_iter().map(|(letter, to)| {
            let letter = letter.map(|rank| Waiting { number: rank.number, since: since(to) });
            (to.clone(), letter)
        });
        next.collect()
    }

    /// Returns the time of the group at which the outbox permits a further letter.
    pub(super) fn ripe_at(&self) -> Option<Timestamp> {
        let first = self.queues.values().filter_map(|queue| queue.later.first());
        first.map(|(at, _)| *at).min()
    }

    /// Keeps the time at which the letter of a place was first seen.
    fn see(&mut self, to: &Destination, letter: Option<&PendingNotification>, now: Instant) {
        let Some(letter) = letter else {
            self.seen.remove(to);
            return;
        };
        let is_known = self.seen.get(to).is_some_and(|(number, _)| *number == letter.number);
        if !is_known {
            self.seen.insert(to.clone(), (letter.number, now));
        }
    }
}

impl Queue {
    fn is_empty(&self) -> bool {
        self.begun.is_empty() && self.later.is_empty() && self.due.is_empty()
    }

    fn add(&mut self, to: &Destination, place: &OutboxPlace, term: u64) {
        if has_begun(place, term) {
            self.begun.insert(to.clone());
        }
        self.later.extend(permitted(to, place, term));
    }

    fn remove(&mut self, to: &Destination, place: &OutboxPlace, term: u64) {
        self.begun.remove(to);
        if let Some(letter) = permitted(to, place, term)
            && !self.later.remove(&letter)
        {
            self.due.remove(&letter.1);
        }
    }

    /// Lets those letters go whose time has come.
    fn ripen(&mut self, time: Timestamp) {
        while self.later.first().is_some_and(|(at, _)| *at <= time) {
            self.due.extend(self.later.pop_first().map(|(_, letter)| letter));
        }
    }
}

/// Returns `true` if the leader of this term has begun an attempt, whose end is not recorded.
fn has_begun(place: &OutboxPlace, term: u64) -> bool {
    place.attempt.as_ref().is_some_and(|attempt| attempt.term == term)
}

/// Returns the letter of a place, and the time from which the outbox permits an attempt.
///
/// There is none if something else than time has to happen before.
fn permitted(to: &Destination, place: &OutboxPlace, term: u64) -> Option<(Timestamp, Ranked)> {
    let letter = place.letter.as_ref().filter(|_| place.refused.is_none())?;
    let at = match &place.attempt {
        Some(attempt) if attempt.term >= term => return None,
        Some(attempt) => place.retry_at.max(attempt.begun_at + RESERVED),
        None => place.retry_at,
    };
    let rank = Rank {
        is_missed: place.missing().is_some(),
        has_ended: letter.firing.is_empty(),
        severity: Reverse(letter.severity),
        is_external: letter.is_external(),
        has_failed: place.failures > 0,
        number: letter.number,
    };
    Some((at, (rank, to.clone())))
}

#[cfg(test)]
mod tests {
    use holdfast_ops::alert::{AlertKey, AttemptResult, OutboxChange};

    use super::*;
    use crate::monitoring::notifier::tests::destination;

    const DONE: AttemptResult = AttemptResult::Done { message: None };

    fn write(outbox: &mut Outbox, to: &Destination, number: u64, severity: Severity) {
        let firing = [AlertKey::new("ServiceDown", "shop")].into();
        outbox.write(to, PendingNotification { number, severity, firing, acknowledged: false });
    }

    fn change(outbox: &mut Arc<Outbox>, to: &Destination, change: OutboxChange) {
        let changed = Arc::make_mut(outbox).apply(Timestamp(0), to, change);
        assert_eq!(changed, Ok(()));
    }

    /// A look at all letters for each delivery would take minutes.
    #[test]
    #[ignore = "slow; .ci/long runs it"]
    fn a_full_outbox_is_delivered_in_its_order() {
        let (mut outbox, most) = (Outbox::default(), Outbox::MOST as u64);
        for number in 0..most {
            let severity = if number % 100 == 7 { Severity::Critical } else { Severity::Warning };
            write(&mut outbox, &destination("chat", &format!("{number}")), number, severity);
        }
        let (mut outbox, mut queues) = (Arc::new(outbox), Queues::default());
        let mut delivered = Vec::new();
        loop {
            queues.follow(&outbox, 1, Instant::now());
            let next = queues.next(Timestamp(0), &mut |_| true).pop();
            let Some((to, Some(letter))) = next else { break };
            delivered.push(letter.number);
            change(&mut outbox, &to, OutboxChange::Begin(1));
            change(&mut outbox, &to, OutboxChange::End(1, DONE));
        }
        let mut expected: Vec<u64> = (0..most).collect();
        expected.sort_by_key(|number| number % 100 != 7);
        assert!(delivered == expected, "{:?}", &delivered[..delivered.len().min(20)]);
    }

    #[test]
    fn what_fires_goes_before_what_ended() {
        let (mut outbox, mut queues) = (Outbox::default(), Queues::default());
        let [over, new] = ["over", "new"].map(|service| destination("chat", service));
        write(&mut outbox, &over, 1, Severity::Critical);
        let mut outbox = Arc::new(outbox);
        change(&mut outbox, &over, OutboxChange::Begin(1));
        change(&mut outbox, &over, OutboxChange::End(1, DONE));
        let (severity, firing) = (Severity::Critical, Default::default());
        let end = PendingNotification { number: 2, severity, firing, acknowledged: false };
        change(&mut outbox, &over, OutboxChange::Write(end));
        write(Arc::make_mut(&mut outbox), &new, 3, Severity::Warning);

        let since = Instant::now();
        queues.follow(&outbox, 1, since);
        assert_eq!(
            queues.next(Timestamp(0), &mut |_| true),
            [(new, Some(Waiting { number: 3, since }))]
        );
    }

    #[test]
    fn a_letter_waits_for_its_pause_and_is_as_old_as_before() {
        let (mut outbox, mut queues) = (Outbox::default(), Queues::default());
        let [shop, mail] = ["shop", "mail"].map(|service| destination("chat", service));
        write(&mut outbox, &shop, 1, Severity::Critical);
        write(&mut outbox, &mail, 2, Severity::Warning);
        let (mut outbox, since) = (Arc::new(outbox), Instant::now());
        queues.follow(&outbox, 1, since);
        let first = (shop.clone(), Some(Waiting { number: 1, since }));
        assert_eq!(queues.next(Timestamp(0), &mut |_| true), std::slice::from_ref(&first));

        let later = since + Duration::from_secs(1);
        change(&mut outbox, &shop, OutboxChange::Begin(1));
        queues.follow(&outbox, 1, later);
        assert_eq!(
            queues.next(Timestamp(0), &mut |_| true),
            [(shop.clone(), None)],
            "it may be lost"
        );

        let (retry_at, reason) = (Timestamp(9000), String::new());
        let retry = AttemptResult::Later { retry_at, perhaps_done: false, reason };
        change(&mut outbox, &shop, OutboxChange::End(1, retry));
        queues.follow(&outbox, 1, later);
        let second = (mail, Some(Waiting { number: 2, since }));
        assert_eq!(queues.next(Timestamp(8999), &mut |_| true), [second]);
        assert_eq!(queues.ripe_at(), Some(Timestamp(9000)));
        assert_eq!(queues.next(Timestamp(9000), &mut |_| true), [first]);
        assert_eq!(queues.ripe_at(), None);
    }
}
