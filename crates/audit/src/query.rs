//! Finding records again: by time, service, actor, kind, request and place in the chain.
//!
//! A query reads a bounded number of records in order, and returns a token to continue from. The
//! index lets it skip other kinds and services. Time never goes back along the chain, so a time
//! range is found by binary search.

use std::ops::{ControlFlow, RangeInclusive};

use holdfast_state::audit::chain::Record;
use holdfast_state::audit::retention::PrunedClass;
use holdfast_state::log::event::Event;
use holdfast_types::{RequestId, ServiceId, Timestamp};

use crate::StoreError;
use crate::index::{BLOCK_RECORDS, IndexedStore, Search, Step};
use crate::log::{AuditLog, TRANSFER_RECORDS};
use crate::store::{AuditStore as _, ScanOrder};

/// Records that one query looks at.
pub(crate) const SCAN_RECORDS: usize = 20_000;
/// Records that one query returns.
const PAGE_RECORDS: usize = 1000;
/// Encoded bytes after which a page ends; its first record is on it however long that is.
pub const PAGE_BYTES: usize = 1 << 20;
/// Encoded bytes that one read returns, whatever is asked.
const READ_BYTES: usize = 8 << 20;

/// Which records are wanted: all conditions hold.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Filter {
    /// Not before this moment.
    pub from: Option<Timestamp>,
    /// Before this moment.
    pub until: Option<Timestamp>,
    /// About this service.
    pub service: Option<ServiceId>,
    /// Caused by the actor of this name.
    pub actor: Option<String>,
    /// Of this kind, such as `verdict.changed`; `verdict.*` stands for the family.
    pub kind: Option<String>,
    /// Caused by this request.
    pub request_id: Option<RequestId>,
    /// In this part of the chain.
    pub sequences: Option<RangeInclusive<u64>>,
    /// A move of traffic away from a whole pool, by a failure or an override.
    pub pool_failovers: bool,
    /// Not the stub of a pruned record.
    pub whole_only: bool,
    /// Within what a team may read.
    pub scope: Option<holdfast_state::access::rbac::ReadScope>,
}

impl Filter {
    /// Whether a record is wanted.
    pub fn matches(&self, record: &Record) -> bool {
        let content = &record.content;
        self.covers(record)
            && !(record.is_pruned() && (self.whole_only || self.actor.is_some()))
            && self.actor.as_ref().is_none_or(|actor| content.actor.name == *actor)
            && self.kind.as_ref().is_none_or(|kind| is_of_kind(content.event.kind(), kind))
            && (!self.pool_failovers || content.event.is_pool_failover())
            && self.request_id.is_none_or(|id| content.request_id == Some(id))
    }

    /// Whether a record is wanted by what its stub would still tell.
    fn covers(&self, record: &Record) -> bool {
        let content = &record.content;
        self.from.is_none_or(|from| content.at >= from)
            && self.until.is_none_or(|until| content.at < until)
            && self.scope.as_ref().is_none_or(|scope| scope.has_record(content))
            && self.service.as_ref().is_none_or(|service| content.service.as_ref() == Some(service))
            && self.sequences.as_ref().is_none_or(|range| range.contains(&record.sequence))
    }

    /// Whether neither this record nor any further one in `order` can be wanted, by its time.
    fn is_past(&self, record: &Record, order: ScanOrder) -> bool {
        match order {
            ScanOrder::Ascending => self.until.is_some_and(|until| record.content.at >= until),
            ScanOrder::Descending => self.from.is_some_and(|from| record.content.at < from),
        }
    }
}

/// Returns a stub as a total of one pruned record; `None` for any other record.
pub(crate) fn pruned_count_for_record(record: &Record) -> Option<PrunedClass> {
    let Event::RecordPruned { class, .. } = record.content.event else { return None };
    Some(PrunedClass { class, records: 1, through: record.content.at })
}

pub(crate) fn is_of_kind(kind: &str, wanted: &str) -> bool {
    match wanted.strip_suffix(".*") {
        Some(family) => kind.split('.').next() == Some(family),
        None => kind == wanted,
    }
}

/// One page of a search.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Query {
    /// Which records.
    pub filter: Filter,
    /// In which order.
    pub order: ScanOrder,
    /// At most this many; 1–1000.
    pub limit: usize,
    /// The token of the page before.
    pub after: Option<u64>,
}

impl Default for Query {
    fn default() -> Self {
        Self {
            filter: Filter::default(),
            order: ScanOrder::Ascending,
            limit: PAGE_RECORDS,
            after: None,
        }
    }
}

/// What a search found.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Page {
    /// The records.
    pub records: Vec<Record>,
    /// Goes on from here; a page may be short, or empty, and still have more behind it.
    pub next: Option<u64>,
    /// Stored records that could not be decoded: the chain needs verifying.
    pub undecodable: u64,
    /// The stubs that were left out, and whose records may have been wanted.
    pub pruned: Vec<PrunedClass>,
}

impl AuditLog {
    /// Searches. Looks at no more than 20,000 records, then hands out a token.
    pub fn query(&self, query: &Query) -> Result<Page, StoreError> {
        let Some(range) = self.narrow(query)? else {
            return Ok(Page::default());
        };
        let limit = query.limit.clamp(1, PAGE_RECORDS);
        let mut page = Page::default();
        let mut size = 0;
        let mut search = Search::new(self, &query.filter, query.order);
        page.next = search.run(range, &mut |_, bytes| {
            match Record::from_bytes(bytes) {
                None => page.undecodable += 1,
                Some(record) if query.filter.is_past(&record, query.order) => return Step::Finish,
                Some(record) if query.filter.matches(&record) => {
                    size += bytes.len();
                    page.records.push(record);
                }
                Some(record) => {
                    if let Some(stub) = pruned_count_for_record(&record)
                        && query.filter.covers(&record)
                    {
                        stub.add_to(&mut page.pruned);
                    }
                }
            }
            let is_full = page.records.len() == limit || size >= PAGE_BYTES;
            if is_full { Step::Pause } else { Step::Continue }
        })?;
        for total in search.pruned {
            total.add_to(&mut page.pruned);
        }
        Ok(page)
    }

    /// The time of a record; `None` if it is not stored.
    pub fn time_of(&self, sequence: u64) -> Result<Option<Timestamp>, StoreError> {
        let record = self.store().get(sequence)?.as_deref().and_then(Record::from_bytes);
        Ok(record.map(|record| record.content.at))
    }

    /// Where the newest `count` records that a filter lets through begin; one past the end where there are none. Looks at
    /// no more than 20,000 records.
    pub fn begin_of_last(&self, filter: &Filter, count: usize) -> Result<u64, StoreError> {
        let mut begin = self.head().length + 1;
        let query =
            Query { filter: filter.clone(), order: ScanOrder::Descending, ..Query::default() };
        let range = self.narrow(&query)?.filter(|_| count > 0);
        let Some(range) = range else { return Ok(begin) };
        let mut found = 0;
        Search::new(self, filter, ScanOrder::Descending).run(range, &mut |sequence, bytes| {
            if Record::from_bytes(bytes).is_some_and(|record| filter.matches(&record)) {
                begin = sequence;
                found += 1;
            }
            if found == count { Step::Finish } else { Step::Continue }
        })?;
        Ok(begin)
    }

    /// Records for a peer: from the start of `range`, without a gap, as many as fit `max_bytes` (one at least).
    pub fn read(
        &self,
        range: RangeInclusive<u64>,
        max_bytes: usize,
    ) -> Result<Vec<Record>, StoreError> {
        let (mut records, mut size) = (Vec::new(), 0);
        let durable = self.head().length;
        let wanted = *range.start()..=(*range.end()).min(durable);
        let mut next = *range.start();
        self.store().scan(wanted, ScanOrder::Ascending, &mut |sequence, bytes| {
            size += bytes.len();
            let full = size > max_bytes.min(READ_BYTES) || records.len() == TRANSFER_RECORDS;
            let record = Record::from_bytes(bytes)
                .filter(|_| sequence == next && (records.is_empty() || !full));
            let Some(record) = record else { return ControlFlow::Break(()) };
            records.push(record);
            next += 1;
            ControlFlow::Continue(())
        })?;
        Ok(records)
    }

    /// The part of the chain that a query can find anything in.
    fn narrow(&self, query: &Query) -> Result<Option<RangeInclusive<u64>>, StoreError> {
        let position = self.position();
        let (mut first, mut last) = (position.base.length + 1, position.head.length);
        if let Some(range) = &query.filter.sequences {
            (first, last) = (first.max(*range.start()), last.min(*range.end()));
        }
        match (query.after, query.order) {
            (Some(after), ScanOrder::Ascending) => first = first.max(after.saturating_add(1)),
            (Some(after), ScanOrder::Descending) => last = last.min(after.saturating_sub(1)),
            (None, _) => {}
        }
        if position.hole.is_none() {
            if let Some(from) = query.filter.from {
                first = *first_at(self.index(), first..=last, from)?.start();
            }
            if let Some(until) = query.filter.until {
                last = first_at(self.index(), first..=last, until)?.end().saturating_sub(1);
            }
        }
        Ok((first <= last).then_some(first..=last))
    }
}

/// Returns bounds for the first sequence of `range` that is not before `moment`, which is one past
/// its end if all are. The bounds are equal unless a missing or damaged record ends the search.
fn first_at(
    store: &IndexedStore,
    range: RangeInclusive<u64>,
    moment: Timestamp,
) -> Result<RangeInclusive<u64>, StoreError> {
    let mut low = *range.start();
    let mut high = range.end().saturating_add(1);
    while low < high {
        let middle = low + (high - low) / 2;
        match is_record_before(store, middle, moment)? {
            Some(true) => low = middle + 1,
            Some(false) => high = middle,
            None => break,
        }
    }
    Ok(low..=high)
}

/// Compares the time of a record with `moment`, from the index if possible.
fn is_record_before(
    store: &IndexedStore,
    sequence: u64,
    moment: Timestamp,
) -> Result<Option<bool>, StoreError> {
    match store.summary(sequence / BLOCK_RECORDS).and_then(|summary| summary.times) {
        Some((_, latest)) if latest < moment => Ok(Some(true)),
        Some((earliest, _)) if earliest >= moment => Ok(Some(false)),
        _ => {
            let record = store.get(sequence)?.as_deref().and_then(Record::from_bytes);
            Ok(record.map(|record| record.content.at < moment))
        }
    }
}
