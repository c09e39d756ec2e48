//! The presigning queue: recent changes first, then an incremental full pass.
//!
//! ```text
//! a newer view ─▶ zones, names, services that differ ─▶ front of the queue
//! new keys, first view, renewal, too many changes ─▶ full pass: zones ▶ names ▶ services, by name
//! ```
//!
//! A full pass keeps only a cursor into the newest view, so [`MOST_CHANGES`] bounds the queue
//! regardless of view size.

use std::collections::VecDeque;
use std::ops::Bound;

use holdfast_failover::status::ServiceStatus;
use holdfast_types::{DnsName, ServiceId, SharedMap};

use crate::view::publish::Published;

/// So many changes wait at the most; more begin a round.
const MOST_CHANGES: usize = 4096;

/// A piece of work.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Job {
    /// What an apex has by being one.
    Zone(DnsName),
    /// What is at a name in the view.
    Name(DnsName),
    /// What a service may come to serve, from this prospect on.
    Service(ServiceId, usize),
}

/// Where a round is: what comes after this.
#[derive(Debug, Clone)]
enum Round {
    Zones(Option<DnsName>),
    Names(Option<DnsName>),
    Services(Option<ServiceId>),
}

/// What is to be signed next.
#[derive(Debug, Default)]
pub(super) struct SigningQueue {
    changes: VecDeque<Job>,
    round: Option<Round>,
}

/// What comes of looking at the agenda.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Next {
    /// This is to be done.
    Job(Job),
    /// A round has come to its end.
    RoundEnds,
    /// Nothing is left.
    Nothing,
}

impl SigningQueue {
    /// Begins a round: everything is gone through, what waits included.
    pub(super) fn begin_round(&mut self) {
        self.changes.clear();
        self.round = Some(Round::Zones(None));
    }

    /// Takes note of what is different in a newer view. False where that is too much to be listed.
    pub(super) fn note(&mut self, before: &Published, now: &Published) -> bool {
        // No zone is signed. The first key begins a full pass.
        if now.signers().is_empty() {
            return true;
        }
        let (old, new) = (before.answers(), now.answers());
        let zones = old.zones.differences(&new.zones).filter(|(_, _, new)| new.is_some());
        let zones = zones.map(|(apex, ..)| Job::Zone(apex.clone()));
        let names = old.names.differences(&new.names).filter(|(_, _, new)| new.is_some());
        let names = names.map(|(name, ..)| Job::Name(name.clone()));
        let services = before.services().differences(now.services());
        let services = services.filter(|(_, old, new)| match (old, new) {
            (_, None) => false,
            (None, Some(_)) => true,
            (Some(old), Some(new)) => has_other_prospects(old, new),
        });
        let services = services.map(|(id, ..)| Job::Service(id.clone(), 0));
        let room = MOST_CHANGES.saturating_sub(self.changes.len());
        let fresh: Vec<Job> = zones.chain(names).chain(services).take(room + 1).collect();
        let fits = fresh.len() <= room;
        for job in fresh.into_iter().rev().filter(|_| fits) {
            self.changes.push_front(job);
        }
        fits
    }

    /// Puts the rest of a job behind what waits.
    pub(super) fn put_back(&mut self, job: Job) {
        self.changes.push_back(job);
    }

    /// What is to be done next, in the newest view.
    pub(super) fn next(&mut self, newest: &Published) -> Next {
        if let Some(job) = self.changes.pop_front() {
            return Next::Job(job);
        }
        let Some(round) = self.round.take() else { return Next::Nothing };
        let (job, round) = round.go_on(newest);
        self.round = round;
        job.map_or(Next::RoundEnds, Next::Job)
    }
}

impl Round {
    /// The next job, and where the round is then.
    fn go_on(mut self, newest: &Published) -> (Option<Job>, Option<Self>) {
        let answers = newest.answers();
        loop {
            let (job, next) = match &self {
                Self::Zones(last) => match after(&answers.zones, last.as_ref()) {
                    Some(apex) => (Job::Zone(apex.clone()), Self::Zones(Some(apex))),
                    None => {
                        self = Self::Names(None);
                        continue;
                    }
                },
                Self::Names(last) => match after(&answers.names, last.as_ref()) {
                    Some(name) => (Job::Name(name.clone()), Self::Names(Some(name))),
                    None => {
                        self = Self::Services(None);
                        continue;
                    }
                },
                Self::Services(last) => match after(newest.services(), last.as_ref()) {
                    Some(id) => (Job::Service(id.clone(), 0), Self::Services(Some(id))),
                    None => return (None, None),
                },
            };
            return (Some(job), Some(next));
        }
    }
}

/// The key behind another one.
fn after<K: Ord + Clone, V>(map: &SharedMap<K, V>, last: Option<&K>) -> Option<K> {
    let from = last.map_or(Bound::Unbounded, Bound::Excluded);
    map.iter_from(from).next().map(|(key, _)| key.clone())
}

/// Whether something else may come to be served, or with another TTL.
fn has_other_prospects(old: &ServiceStatus, new: &ServiceStatus) -> bool {
    let same = old.spec == new.spec
        && old.hosts == new.hosts
        && old.selection.same_records(&new.selection)
        && old.ttl.served == new.ttl.served;
    !same
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use holdfast_failover::answers::{Answers, NameAnswers, RecordSets};

    use super::*;
    use crate::view::publish::channel;

    #[test]
    fn changes_queue_no_work_while_no_zone_is_signed() {
        let (publisher, source) = channel();
        let publish = |index: u64| {
            let name = DnsName::new(&format!("h{index}.test")).expect("a name");
            let here = Arc::new(NameAnswers::of_zone(RecordSets::default()));
            let names = [(name, here)].into();
            publisher.publish(Arc::new(Answers { index, names, ..Answers::default() }));
            source.current().expect("it was published")
        };
        let (before, now) = (publish(1), publish(2));
        let mut queue = SigningQueue::default();
        assert!(queue.note(&before, &now));
        assert_eq!(queue.next(&now), Next::Nothing);
    }
}
