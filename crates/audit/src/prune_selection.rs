//! Chooses the records of one class that are due for pruning.
//!
//! A record is due if it is older than its rule, and no legal hold keeps it. But some records say
//! how something stands: a declaration, the answer of a service, an endpoint that is down. Reports
//! of later periods begin from these. So such a record stays until one that replaces it is old too.
//! A hold keeps it if it stood at any time of the hold.
//!
//! The record of a service's arrival from another group is never pruned. So the last record about
//! each part of such a service stays too: without it, the service would seem to stand as it came.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::ControlFlow;

use holdfast_failover::quorum::Verdict;
use holdfast_state::audit::chain::{Content, Record};
use holdfast_state::audit::retention::{HoldScope, Pruning, Retention, RetentionClass};
use holdfast_state::log::event::Event;
use holdfast_state::regions::registry::OwnershipStep;
use holdfast_types::{EndpointName, ServiceId, Timestamp};

use crate::StoreError;
use crate::log::AuditLog;
use crate::query::SCAN_RECORDS;
use crate::store::ScanOrder;

/// Stored bytes after which no further records join a pruning.
const PRUNING_BYTES: usize = 8 << 20;
/// Most standing records that are followed; further ones are never pruned.
const MOST_STANDING: usize = 200_000;

/// The search for the due records of one class, which goes on where it stopped.
///
/// It holds as long as the rules and holds stay the same, and all that it hands out is pruned.
#[derive(Debug)]
pub struct DueSearch {
    class: RetentionClass,
    /// Sequence up to which the chain was searched.
    searched: u64,
    /// The last record about each subject.
    standing: BTreeMap<String, Record>,
    /// Services that came from another group.
    acquired: BTreeSet<ServiceId>,
    /// Due records by sequence, each with the time up to which it mattered.
    due: BTreeMap<u64, (Record, Timestamp)>,
    bytes: usize,
    held: u64,
}

/// What a rule would do to the records of a class that are older than it.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct DueCount {
    /// Records that are pruned.
    pub pruned: u64,
    /// Records that a legal hold keeps.
    pub held: u64,
    /// Records that wait for a stream.
    pub unsent: u64,
    /// Records that say how something stands.
    pub standing: u64,
}

/// Returns what a record says the state of, and whether later reports need it.
fn subject_of(content: &Content) -> Option<(String, bool)> {
    let service = || content.service.as_ref().map(ToString::to_string).unwrap_or_default();
    let verdict = |endpoint: &EndpointName| format!("verdict {} {endpoint}", service());
    Some(match &content.event {
        Event::ServiceApplied { .. } => (format!("service {}", service()), true),
        Event::ServiceDeleted => (format!("service {}", service()), false),
        Event::ResourceApplied { resource } => (format!("{:?}", resource.key()), true),
        Event::ResourceDeleted { key } => (format!("{key:?}"), false),
        Event::SelectionChanged { .. } => (format!("selection {}", service()), true),
        Event::VerdictChanged { endpoint, to, .. } => (verdict(endpoint), *to == Verdict::Down),
        Event::EndpointDeregistered { endpoint } => (verdict(endpoint), false),
        _ => return None,
    })
}

/// Tells whether a hold keeps a record that mattered until `until`.
fn is_held(retention: &Retention, content: &Content, until: Timestamp) -> bool {
    retention.holds.iter().map(|hold| &hold.scope).any(|scope| {
        let from = scope.from.filter(|from| *from > until);
        HoldScope { from, ..scope.clone() }.covers(content)
    })
}

impl DueSearch {
    /// Begins a search at the first record.
    pub fn new(class: RetentionClass) -> Self {
        let (standing, acquired, due) = Default::default();
        Self { class, searched: 0, standing, acquired, due, bytes: 0, held: 0 }
    }

    /// Searches on, and returns `true` if there is more to search now. Blocks on the disk.
    ///
    /// It stops before the records that a stream has not sent, and when a pruning is full.
    pub fn advance(
        &mut self,
        log: &AuditLog,
        retention: &Retention,
        now: Timestamp,
    ) -> Result<bool, StoreError> {
        self.search(log, retention, now, retention.sent_by_all())
    }

    fn search(
        &mut self,
        log: &AuditLog,
        retention: &Retention,
        now: Timestamp,
        last: u64,
    ) -> Result<bool, StoreError> {
        let Some(keep) = retention.keep_of(self.class) else { return Ok(false) };
        let position = log.position();
        let stored = position.hole.map_or(position.head.length, |hole| hole.low.length);
        let (mut seen, mut has_more) = (0, false);
        let range = self.searched + 1..=stored.min(last);
        log.store().scan(range, ScanOrder::Ascending, &mut |sequence, bytes| {
            has_more = seen == SCAN_RECORDS || self.is_full();
            if has_more {
                return ControlFlow::Break(());
            }
            let record = (!Record::is_stub(bytes)).then(|| Record::from_bytes(bytes)).flatten();
            if let Some(record) = record.filter(Record::is_intact) {
                if now.since(record.content.at) < keep {
                    return ControlFlow::Break(());
                }
                self.look_at(record, retention);
            }
            (seen, self.searched) = (seen + 1, sequence);
            ControlFlow::Continue(())
        })?;
        Ok(has_more)
    }

    fn is_full(&self) -> bool {
        self.due.len() as u64 >= Pruning::MOST_RECORDS || self.bytes >= PRUNING_BYTES
    }

    fn look_at(&mut self, record: Record, retention: &Retention) {
        let at = record.content.at;
        let is_ours = RetentionClass::of(&record.content.event) == Some(self.class);
        let service = record.content.service.as_ref();
        if matches!(&record.content.event, Event::Ownership(news) if news.step == OwnershipStep::ServiceAcquired)
        {
            self.acquired.extend(service.cloned());
        }
        let has_come = service.is_some_and(|service| self.acquired.contains(service));
        let Some((subject, mut stands)) = subject_of(&record.content) else {
            if is_ours {
                self.judge(record, at, retention);
            }
            return;
        };
        if let Some(replaced) = self.standing.remove(&subject) {
            // Without this record, the held one would seem to stand for ever.
            stands |= !self.judge(replaced, at, retention);
        }
        if is_ours && !stands && !has_come {
            self.judge(record, at, retention);
        } else if is_ours && self.standing.len() < MOST_STANDING {
            self.standing.insert(subject, record);
        }
    }

    /// Takes an old record that mattered until `until`; returns `false` if a hold keeps it.
    fn judge(&mut self, record: Record, until: Timestamp, retention: &Retention) -> bool {
        if is_held(retention, &record.content, until) {
            self.held += 1;
            return false;
        }
        self.bytes += record.as_bytes().len();
        self.due.insert(record.sequence, (record, until));
        true
    }

    /// Takes the next pruning from what was found, with its records; `None` if nothing is due.
    pub fn take(&mut self, number: u64) -> Option<(Pruning, Vec<Record>)> {
        let (mut records, mut ranges) = (Vec::<Record>::new(), 0);
        let mut through = Timestamp::default();
        while let Some(next) = self.due.first_entry() {
            let follows = records.last().is_some_and(|last| last.sequence + 1 == *next.key());
            ranges += usize::from(!follows);
            if ranges > Pruning::MOST_RANGES || records.len() as u64 == Pruning::MOST_RECORDS {
                break;
            }
            let (record, until) = next.remove();
            self.bytes -= record.as_bytes().len();
            through = through.max(until);
            records.push(record);
        }
        let (pruning, _) = Pruning::of(number, self.class, &records);
        (!records.is_empty()).then_some((Pruning { through, ..pruning }, records))
    }
}

impl AuditLog {
    /// Counts what `retention` would do now to a class. Reads all older records, so it blocks long.
    pub fn count_due(
        &self,
        class: RetentionClass,
        retention: &Retention,
        now: Timestamp,
    ) -> Result<DueCount, StoreError> {
        let (mut search, mut counts) = (DueSearch::new(class), [0; 2]);
        for (count, last) in counts.iter_mut().zip([retention.sent_by_all(), u64::MAX]) {
            let mut has_more = true;
            while has_more {
                has_more = search.search(self, retention, now, last)?;
                *count += std::mem::take(&mut search.due).len() as u64;
                search.bytes = 0;
            }
        }
        let [pruned, unsent] = counts;
        Ok(DueCount { pruned, unsent, held: search.held, standing: search.standing.len() as u64 })
    }
}

#[cfg(test)]
mod tests {
    use holdfast_state::Actor;
    use holdfast_state::audit::chain::Head;
    use holdfast_state::regions::registry::OwnershipNews;
    use holdfast_types::stored::LOGIC_VERSION;

    use super::*;

    fn due_after(events: Vec<Event>) -> usize {
        let class = RetentionClass::of(&Event::ServiceDeleted).expect("it may be pruned");
        let (mut search, mut head) = (DueSearch::new(class), Head::EMPTY);
        for event in events {
            let (at, actor, service) = (Timestamp(1), Actor::system(), "shop".parse().ok());
            let content = Content { index: 1, at, actor, request_id: None, service, event };
            let record = Record::after(&head, content, LOGIC_VERSION);
            head = record.head();
            search.look_at(record, &Retention::default());
        }
        search.due.len()
    }

    #[test]
    fn the_arrival_of_a_service_stays_and_so_does_its_end() {
        let (step, (group, zone, note)) = (OwnershipStep::ServiceAcquired, Default::default());
        let came = Event::Ownership(Box::new(OwnershipNews { step, group, zone, number: 1, note }));
        assert_eq!(due_after(vec![Event::ServiceDeleted]), 1);
        assert_eq!(due_after(vec![came, Event::ServiceDeleted]), 0);
    }
}
