//! Summarizes one block of records: which of its 32 strips hold each kind and each service.
//!
//! A summary may select a strip that has no match, and never omits one that has.

use std::collections::BTreeMap;
use std::hash::{BuildHasher as _, BuildHasherDefault, DefaultHasher};
use std::ops::{ControlFlow, RangeInclusive};

use holdfast_state::audit::chain::Record;
use holdfast_state::audit::retention::PrunedClass;
use holdfast_types::{ServiceId, Timestamp};

use crate::query::{is_of_kind, pruned_count_for_record};
use crate::store::{AuditStore, ScanOrder};
use crate::{Filter, StoreError};

/// A set of the strips of a block, with one bit for each.
pub(super) type RecordStripMask = u32;

/// The records in a strip, the unit that a search reads or skips. It is small in tests.
pub(super) const STRIP_RECORDS: u64 = if cfg!(test) { 2 } else { 32 };
/// The records in a block.
pub(crate) const BLOCK_RECORDS: u64 = STRIP_RECORDS * RecordStripMask::BITS as u64;

/// What a search needs to know of a block without reading it.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Summary {
    kinds: Vec<(&'static str, RecordStripMask)>,
    /// Sorted by the fingerprint of the service. `None` if any strip may hold any service.
    services: Option<Box<[(u32, RecordStripMask)]>>,
    pool_failovers: RecordStripMask,
    stubs: RecordStripMask,
    undecodable: RecordStripMask,
    pruned: Vec<PrunedClass>,
    /// The earliest and the latest time of a record.
    pub(crate) times: Option<(Timestamp, Timestamp)>,
}

pub(super) fn sequences_in_block(block: u64) -> RangeInclusive<u64> {
    let first = block * BLOCK_RECORDS;
    first..=first + (BLOCK_RECORDS - 1)
}

pub(super) fn strip_mask_for_record(sequence: u64) -> RecordStripMask {
    1 << (sequence % BLOCK_RECORDS / STRIP_RECORDS)
}

fn service_fingerprint(service: &ServiceId) -> u32 {
    (BuildHasherDefault::<DefaultHasher>::default().hash_one(service) >> 32) as u32
}

/// The summary of a block whose records are still being added.
#[derive(Debug, Default)]
pub(super) struct SummaryBuilder {
    summary: Summary,
    services: BTreeMap<u32, RecordStripMask>,
}

impl SummaryBuilder {
    /// Adds the record that is stored under `sequence`.
    pub(super) fn add(&mut self, sequence: u64, record: &Record) {
        let strip = strip_mask_for_record(sequence);
        self.summary.add(record, strip);
        if let Some(service) = &record.content.service {
            *self.services.entry(service_fingerprint(service)).or_default() |= strip;
        }
    }

    pub(super) fn finish(mut self) -> Summary {
        self.summary.kinds.shrink_to_fit();
        self.summary.services = Some(self.services.into_iter().collect());
        self.summary
    }
}

impl Summary {
    pub(super) fn read(store: &dyn AuditStore, block: u64) -> Result<Self, StoreError> {
        let mut builder = SummaryBuilder::default();
        store.scan(sequences_in_block(block), ScanOrder::Ascending, &mut |sequence, bytes| {
            match Record::from_bytes(bytes) {
                Some(record) => builder.add(sequence, &record),
                None => builder.summary.undecodable |= strip_mask_for_record(sequence),
            }
            ControlFlow::Continue(())
        })?;
        Ok(builder.finish())
    }

    fn add(&mut self, record: &Record, strip: RecordStripMask) {
        let kind = record.content.event.kind();
        match self.kinds.iter_mut().find(|(known, _)| *known == kind) {
            Some((_, strips)) => *strips |= strip,
            None => self.kinds.push((kind, strip)),
        }
        if record.content.event.is_pool_failover() {
            self.pool_failovers |= strip;
        }
        if let Some(class) = pruned_count_for_record(record) {
            self.stubs |= strip;
            class.add_to(&mut self.pruned);
        }
        let at = record.content.at;
        let (earliest, latest) = self.times.unwrap_or((at, at));
        self.times = Some((earliest.min(at), latest.max(at)));
    }

    pub(super) fn service_entry_count(&self) -> usize {
        self.services.as_deref().unwrap_or_default().len()
    }

    pub(super) fn drop_service_index(&mut self) {
        self.services = None;
    }

    /// Returns the strips that may hold a match, a stub to report, or an undecodable record.
    pub(super) fn record_strips_matching(&self, filter: &Filter) -> RecordStripMask {
        ((self.record_strips_matching_kind(filter) | self.stubs)
            & self.record_strips_matching_service(filter))
            | self.undecodable
    }

    /// Returns the totals of the stubs, if a search of the whole block would report only those.
    pub(super) fn pruned_counts_if_no_record_matches(
        &self,
        filter: &Filter,
    ) -> Option<&[PrunedClass]> {
        let (earliest, latest) = self.times?;
        let covers_all = filter.service.is_none()
            && filter.scope.is_none()
            && filter.from.is_none_or(|from| from <= earliest)
            && filter.until.is_none_or(|until| latest < until);
        (covers_all && self.record_strips_matching_kind(filter) == 0 && self.undecodable == 0)
            .then_some(self.pruned.as_slice())
    }

    fn record_strips_matching_kind(&self, filter: &Filter) -> RecordStripMask {
        if filter.pool_failovers {
            return self.pool_failovers;
        }
        let Some(wanted) = &filter.kind else { return RecordStripMask::MAX };
        let matching = self.kinds.iter().filter(|(kind, _)| is_of_kind(kind, wanted));
        matching.fold(0, |all, (_, strips)| all | strips)
    }

    fn record_strips_matching_service(&self, filter: &Filter) -> RecordStripMask {
        let (Some(wanted), Some(services)) = (&filter.service, &self.services) else {
            return RecordStripMask::MAX;
        };
        let found = services.binary_search_by_key(&service_fingerprint(wanted), |(key, _)| *key);
        found.map_or(0, |place| services[place].1)
    }
}
