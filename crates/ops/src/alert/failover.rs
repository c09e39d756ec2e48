//! Failover events in the outbox.
//!
//! Like a notice about a change, an event is sent once and has no end. Failovers that wait for the
//! same receiver share a letter, so the loss of a region does not use up a receiver's rate limit.

use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use core::fmt;
use core::time::Duration;

use holdfast_types::id::ResourceName;
use holdfast_types::spec::AddressFamily;
use holdfast_types::time::Timestamp;

use super::change_notice::ROUTE;
use super::{AlertKey, Destination, GroupKey, Labels, Outbox, OutboxPlace, PendingNotification};

/// First part of the key of a failover in a letter. No alert has it.
const FAMILY: &str = "Failover";
/// Label of a destination for failovers, with the key of the first one.
const LABEL: &str = "failover";
/// Most failovers in one letter.
const MOST_IN_LETTER: usize = 100;
/// Last part of the key of a switchover.
const PLANNED: &str = "planned";
/// Time after which a refused event is dropped, if its receiver accepts other notifications.
const REFUSED_KEPT: Duration = Duration::from_secs(86_400);

/// A move of a service's clients: after a failure, by a plan, or to another writer.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct FailoverEvent {
    /// Time of the decision.
    pub at: Timestamp,
    /// Id of the service.
    pub service: String,
    /// Pool that the clients left, or `POOL/ENDPOINT` if the pool in charge is the same.
    pub from: String,
    /// Where the clients went, in the same form.
    pub to: String,
    /// Address family whose clients moved; `None` if all did.
    pub family: Option<AddressFamily>,
    /// `true` for a switchover, which no failure caused.
    pub planned: bool,
}

impl FailoverEvent {
    /// Reads the failover that a key in a letter stands for.
    pub fn of(key: &AlertKey) -> Option<Self> {
        let mut parts = key.as_str().strip_prefix(FAMILY)?.strip_prefix('/')?.split(':');
        let (service, from, to) =
            (parts.next()?.into(), parts.next()?.into(), parts.next()?.into());
        let at = Timestamp(parts.next()?.parse().ok()?);
        let has = |word: &str| parts.clone().any(|part| part == word);
        let family = AddressFamily::ALL.into_iter().find(|family| has(family.label()));
        Some(Self { at, service, from, to, family, planned: has(PLANNED) })
    }

    /// Returns the key of the alert about this failover.
    pub fn key(&self) -> AlertKey {
        let Self { at, service, from, to, family, planned } = self;
        let mut subject = format!("{service}:{from}:{to}:{}", at.0);
        for word in family.map(AddressFamily::label).into_iter().chain(planned.then_some(PLANNED)) {
            subject.extend([":", word]);
        }
        AlertKey::new(FAMILY, &subject)
    }
}

impl fmt::Display for FailoverEvent {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { service, from, to, .. } = self;
        let kind = if from.contains('/') { "endpoint" } else { "pool" };
        let verb = if self.planned { "switched" } else { "failed" };
        let clients = match self.family {
            Some(AddressFamily::Ipv4) => " for IPv4 clients",
            Some(AddressFamily::Ipv6) => " for IPv6 clients",
            None => "",
        };
        write!(f, "{service} {verb} over from {kind} {from} to {to}{clients}")
    }
}

impl Destination {
    /// Returns `true` if the place is for failover events.
    pub fn is_failover(&self) -> bool {
        self.is_change() && !self.group.labels.get(LABEL).is_empty()
    }
}

impl Outbox {
    /// Queues a letter about one failover, to be sent by `due`. Returns what was dropped for it.
    pub fn write_failover(
        &mut self,
        receiver: &ResourceName,
        letter: PendingNotification,
        due: Timestamp,
    ) -> Option<Destination> {
        let is_full = self.failovers_for(receiver).count() >= Self::MOST_CHANGES;
        let open = self.failovers_for(receiver).find(|(_, place)| {
            let has_room = place.letter.as_ref().is_some_and(|it| it.firing.len() < MOST_IN_LETTER);
            // A letter that may have arrived keeps its id, by which the receiver detects a repetition.
            has_room && place.attempt.is_none() && (place.known.is_empty() || is_full)
        });
        if let Some(to) = open.map(|(to, _)| to.clone()) {
            self.places.change(&to, |place| {
                if let Some(waiting) = &mut place.letter {
                    waiting.number = letter.number;
                    waiting.severity = waiting.severity.max(letter.severity);
                    waiting.firing.extend(letter.firing);
                }
                if place.refused.take().is_some() {
                    place.retry_at = due;
                } else if place.failures == 0 {
                    place.retry_at = place.retry_at.min(due);
                }
            });
            return None;
        }
        let labels = Labels::fitting([(LABEL, letter.firing.first()?.as_str())]);
        let group = GroupKey { receiver: receiver.clone(), route: ROUTE.into(), labels };
        let to = Destination { receiver: receiver.clone(), group };
        if is_full {
            self.dropped += 1;
            return Some(to);
        }
        let dropped = self.write_with_reserve(&to, letter);
        self.places.change(&to, |place| place.retry_at = due);
        dropped
    }

    /// Retries the events that a receiver refused, because it has just accepted something else.
    pub(super) fn retry_failovers(&mut self, at: Timestamp, receiver: &ResourceName) {
        let refused = self.failovers_for(receiver).filter(|(_, place)| place.refused.is_some());
        let refused: Vec<_> =
            refused.map(|(to, it)| (to.clone(), it.retry_at, it.known.is_empty())).collect();
        for (to, due, is_unsent) in refused {
            if at.since(due) >= REFUSED_KEPT {
                self.places.remove(&to);
            } else if is_unsent {
                self.places.change(&to, |place| place.refused = None);
            }
        }
    }

    fn failovers_for<'a>(
        &'a self,
        receiver: &'a ResourceName,
    ) -> impl Iterator<Item = (&'a Destination, &'a OutboxPlace)> {
        self.events_for(receiver).filter(|(to, _)| to.is_failover())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::alert::{AttemptResult, OutboxChange, Severity};

    fn write(outbox: &mut Outbox, number: u64) {
        let (service, from, to) = ("pay/db".into(), "eu/a".into(), "eu/b".into());
        let (family, planned) = ((number > 1).then_some(AddressFamily::Ipv6), number > 0);
        let failover = FailoverEvent { at: Timestamp(number), service, from, to, family, planned };
        let firing = [failover.key()].into();
        assert_eq!(FailoverEvent::of(&failover.key()), Some(failover));
        let letter =
            PendingNotification { number, severity: Severity::Error, firing, acknowledged: false };
        let receiver = ResourceName::new("chat").expect("valid");
        assert_eq!(outbox.write_failover(&receiver, letter, Timestamp(1000 + number)), None);
    }

    #[test]
    fn failovers_share_a_letter_until_it_is_full_or_being_sent() {
        let mut outbox = Outbox::default();
        (0..2).for_each(|number| write(&mut outbox, number));
        assert!(outbox.due(Timestamp(999), 1).is_empty());
        let to = outbox.due(Timestamp(1000), 1)[0].0.clone();
        assert_eq!(outbox.apply(Timestamp(1000), &to, OutboxChange::Begin(1)), Ok(()));
        (2..152).for_each(|number| write(&mut outbox, number));
        let due = outbox.due(Timestamp(2000), 1);
        let sizes: Vec<usize> = due.iter().map(|(_, letter)| letter.firing.len()).collect();
        assert_eq!(sizes, [100, 50]);
    }

    /// Ends an attempt for each letter that is due, and returns their numbers.
    fn send(outbox: &mut Outbox, at: u64, result: &AttemptResult) -> Vec<u64> {
        let due = outbox.due(Timestamp(at), 1).into_iter();
        let (places, numbers): (Vec<_>, Vec<_>) =
            due.map(|(to, it)| (to.clone(), it.number)).unzip();
        for to in places {
            for change in [OutboxChange::Begin(1), OutboxChange::End(1, result.clone())] {
                assert_eq!(outbox.apply(Timestamp(at), &to, change), Ok(()));
            }
        }
        numbers
    }

    const DONE: AttemptResult = AttemptResult::Done { message: None };

    #[test]
    fn an_event_that_may_have_arrived_is_repeated_under_its_id() {
        for (perhaps_done, expected) in [(true, &[1, 2][..]), (false, &[2][..])] {
            let mut outbox = Outbox::default();
            write(&mut outbox, 1);
            let (retry_at, reason) = (Timestamp(0), String::new());
            send(&mut outbox, 2000, &AttemptResult::Later { retry_at, perhaps_done, reason });
            write(&mut outbox, 2);
            assert_eq!(send(&mut outbox, 2000, &DONE), expected);
            assert_eq!(outbox.places.len(), 0);
        }
    }

    #[test]
    fn a_refused_event_is_retried_for_a_day_when_its_receiver_works_again() {
        for (at, expected) in [(3000, &[1][..]), (90_000_000, &[][..])] {
            let (mut outbox, chat) = (Outbox::default(), ResourceName::new("chat").expect("valid"));
            write(&mut outbox, 1);
            send(&mut outbox, 2000, &AttemptResult::Refused("it answered 404".into()));
            outbox.write(
                &Destination::of_test(&chat),
                PendingNotification { number: 9, ..PendingNotification::of_test(&chat) },
            );
            assert_eq!(send(&mut outbox, at, &DONE), [9]);
            assert_eq!(send(&mut outbox, at, &DONE), expected);
            assert_eq!(outbox.failovers_for(&chat).count(), 0);
        }
    }
}
