//! An index by kind, service and time, which lets a search skip records that cannot match.
//!
//! The chain is divided into blocks, and each complete block has a [`Summary`]. Summaries exist only
//! in memory, so no file can make a search miss a record. Verification never uses them. The writer
//! summarizes the blocks that it appends, and all others are read from the store.
//!
//! Invariant: every change to the store passes through [`IndexedStore`], which discards the
//! summaries of the changed blocks.

mod search;
mod summary;

use std::collections::BTreeMap;
use std::ops::RangeInclusive;
use std::sync::Arc;

use holdfast_state::audit::chain::Record;
use parking_lot::Mutex;

pub(crate) use self::search::{Search, Step};
pub(crate) use self::summary::BLOCK_RECORDS;
use self::summary::{Summary, SummaryBuilder};
use crate::store::{AuditStore, ScanOrder, Visit};
use crate::{AuditLog, Health, StoreError};

/// The most service entries in all summaries, at 8 bytes each. The oldest blocks lose theirs first.
const MAX_SERVICE_ENTRIES: usize = if cfg!(test) { 128 } else { 512 << 10 };
/// The blocks that one step of background indexing reads.
const BLOCKS_PER_STEP: usize = 16;

/// A store with the summaries of its blocks.
#[derive(Debug)]
pub(crate) struct IndexedStore {
    store: Arc<dyn AuditStore>,
    /// Never held while the store is accessed, so the writer does not wait for readers.
    summaries: Mutex<BlockSummaries>,
    /// Held while a summary is computed.
    builder: Mutex<()>,
}

#[derive(Debug, Default)]
struct BlockSummaries {
    blocks: BTreeMap<u64, Arc<Summary>>,
    service_entries: usize,
    /// The block that is being summarized, unless it has changed meanwhile.
    building: Option<u64>,
    /// The incomplete last block, if the writer appended all of it and none of it changed since.
    tail: Option<SummaryBuilder>,
    /// The sequence number of the last appended record.
    last_appended: u64,
}

impl BlockSummaries {
    fn append(&mut self, record: &Record) {
        let sequence = record.sequence;
        if sequence == 1 || sequence.is_multiple_of(BLOCK_RECORDS) {
            self.tail = Some(SummaryBuilder::default());
        } else if sequence != self.last_appended + 1 {
            self.tail = None;
        }
        self.last_appended = sequence;
        if let Some(tail) = &mut self.tail {
            tail.add(sequence, record);
        }
        if (sequence + 1).is_multiple_of(BLOCK_RECORDS)
            && let Some(tail) = self.tail.take()
        {
            self.insert(sequence / BLOCK_RECORDS, Arc::new(tail.finish()));
        }
    }

    fn insert(&mut self, block: u64, summary: Arc<Summary>) {
        self.service_entries += summary.service_entry_count();
        if let Some(replaced) = self.blocks.insert(block, summary) {
            self.service_entries -= replaced.service_entry_count();
        }
        let mut oldest =
            self.blocks.values_mut().filter(|summary| summary.service_entry_count() > 0);
        while self.service_entries > MAX_SERVICE_ENTRIES
            && let Some(summary) = oldest.next()
        {
            self.service_entries -= summary.service_entry_count();
            Arc::make_mut(summary).drop_service_index();
        }
    }

    /// Discards what a write of this record makes obsolete.
    fn discard(&mut self, sequence: u64) {
        let block = sequence / BLOCK_RECORDS;
        if sequence <= self.last_appended && block == self.last_appended / BLOCK_RECORDS {
            self.tail = None;
        }
        self.building = self.building.filter(|building| *building != block);
        if let Some(summary) = self.blocks.remove(&block) {
            self.service_entries -= summary.service_entry_count();
        }
    }
}

impl IndexedStore {
    pub(crate) fn new(store: Arc<dyn AuditStore>) -> Self {
        Self { store, summaries: Mutex::default(), builder: Mutex::default() }
    }

    /// Returns the summary of a block if it has one. Does not touch the disk.
    pub(crate) fn summary(&self, block: u64) -> Option<Arc<Summary>> {
        self.summaries.lock().blocks.get(&block).cloned()
    }

    /// Indexes records that were just written at the end of the chain, without reading them back.
    pub(crate) fn index_appended_records(&self, records: &[Arc<Record>]) {
        let mut summaries = self.summaries.lock();
        for record in records {
            summaries.append(record);
        }
    }

    /// Computes the summary of a block; `None` if the block is unreadable or changes meanwhile.
    fn summarize(&self, block: u64) -> Option<Arc<Summary>> {
        let _turn = self.builder.lock();
        if let Some(summary) = self.summary(block) {
            return Some(summary);
        }
        self.summaries.lock().building = Some(block);
        let summary = Arc::new(Summary::read(&*self.store, block).ok()?);
        let mut summaries = self.summaries.lock();
        summaries.building.take()?;
        summaries.insert(block, Arc::clone(&summary));
        Some(summary)
    }

    /// Discards all summaries after a change, even a failed one, and passes its result on.
    fn discard_summaries(&self, result: Result<(), StoreError>) -> Result<(), StoreError> {
        *self.summaries.lock() = BlockSummaries::default();
        result
    }
}

impl AuditStore for IndexedStore {
    fn get(&self, sequence: u64) -> Result<Option<Vec<u8>>, StoreError> {
        self.store.get(sequence)
    }

    fn scan(
        &self,
        range: RangeInclusive<u64>,
        order: ScanOrder,
        visit: Visit<'_>,
    ) -> Result<(), StoreError> {
        self.store.scan(range, order, visit)
    }

    fn last(&self) -> Result<Option<u64>, StoreError> {
        self.store.last()
    }

    fn mark(&self) -> Result<Option<Vec<u8>>, StoreError> {
        self.store.mark()
    }

    fn write(&self, records: &BTreeMap<u64, Vec<u8>>, mark: &[u8]) -> Result<(), StoreError> {
        let result = self.store.write(records, mark);
        let mut summaries = self.summaries.lock();
        for sequence in records.keys() {
            summaries.discard(*sequence);
        }
        result
    }

    fn remove(&self, range: RangeInclusive<u64>) -> Result<(), StoreError> {
        self.discard_summaries(self.store.remove(range))
    }

    fn sync(&self) -> Result<(), StoreError> {
        self.store.sync()
    }

    fn allow_segments(&self) {
        self.store.allow_segments();
    }

    fn enable_record_packing(&self) {
        self.store.enable_record_packing();
    }

    fn close_idle_segments(&self) {
        self.store.close_idle_segments();
    }

    fn compact(&self, after: u64) -> Option<u64> {
        self.store.compact(after)
    }

    fn reopen(&self) -> Result<(), StoreError> {
        self.discard_summaries(self.store.reopen())
    }

    fn set_aside(&self, reason: &str) -> Result<(), StoreError> {
        self.discard_summaries(self.store.set_aside(reason))
    }
}

impl AuditLog {
    /// Indexes some of the records that a search would otherwise have to index. Blocks on the disk.
    ///
    /// A pass begins with 0, and continues with each result until that is `None`.
    pub fn extend_index(&self, from: u64) -> Option<u64> {
        if self.health() != Health::Writable {
            return None;
        }
        let index = self.index();
        let first = from.max(self.first_sequence() / BLOCK_RECORDS);
        let complete = first..self.head().length / BLOCK_RECORDS;
        let mut missing = complete.filter(|block| index.summary(*block).is_none());
        for block in missing.by_ref().take(BLOCKS_PER_STEP) {
            index.summarize(block);
        }
        missing.next()
    }
}
