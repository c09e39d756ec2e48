//! Stores audit records: a sorted map from sequence number to encoded record, and one mark.
//!
//! A store knows only bytes, and nothing about the chain. Agents use [`SledStore`]. Simulations use
//! [`MemoryStore`], which can crash and fail on demand.

mod catch_panic;
mod compaction;
mod database;
mod memory;
mod packing;
mod segments;
mod sled;

use std::collections::BTreeMap;
use std::fmt;
use std::ops::{ControlFlow, RangeInclusive};

pub use self::memory::MemoryStore;
pub use self::sled::SledStore;
pub(crate) use self::sled::StoreOpenError;
use crate::StoreError;

/// The order in which records are visited.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum ScanOrder {
    /// Oldest first.
    #[default]
    Ascending,
    /// Newest first.
    Descending,
}

/// Visits a sequence number and its encoded record, and decides whether to continue.
pub type Visit<'a> = &'a mut dyn FnMut(u64, &[u8]) -> ControlFlow<()>;

/// A sorted map from sequence number to encoded record, and one mark.
pub trait AuditStore: fmt::Debug + Send + Sync + 'static {
    /// The encoded record with this sequence number.
    fn get(&self, sequence: u64) -> Result<Option<Vec<u8>>, StoreError>;

    /// Visits the records in `range` until `visit` breaks.
    fn scan(
        &self,
        range: RangeInclusive<u64>,
        order: ScanOrder,
        visit: Visit<'_>,
    ) -> Result<(), StoreError>;

    /// The highest sequence number.
    fn last(&self) -> Result<Option<u64>, StoreError>;

    /// The last written mark.
    fn mark(&self) -> Result<Option<Vec<u8>>, StoreError>;

    /// Writes records, and after them the mark. If the mark survives a crash, so do the records.
    fn write(&self, records: &BTreeMap<u64, Vec<u8>>, mark: &[u8]) -> Result<(), StoreError>;

    /// Removes the records in `range`, which never became part of the chain.
    fn remove(&self, range: RangeInclusive<u64>) -> Result<(), StoreError>;

    /// Makes all writes durable.
    fn sync(&self) -> Result<(), StoreError>;

    /// Lets the store put new records into segments, which older releases cannot read.
    fn allow_segments(&self) {}

    /// Lets segments pack several records into one value, which older releases cannot read.
    fn enable_record_packing(&self) {}

    /// Closes the segments that were not used since the last call, except the newest one.
    fn close_idle_segments(&self) {}

    /// Tries to compact the next segment above the sequence number `after` that has overwritten
    /// records. Returns the `after` of the next call, or `None` if there is no such segment.
    fn compact(&self, _after: u64) -> Option<u64> {
        None
    }

    /// Opens the store again after a write that failed on a full disk. It may be repeated after an
    /// error.
    fn reopen(&self) -> Result<(), StoreError> {
        Ok(())
    }

    /// Keeps a damaged store under another name, and begins an empty one. Errors: the store does
    /// not support it.
    fn set_aside(&self, reason: &str) -> Result<(), StoreError> {
        Err(StoreError::new("set aside", reason))
    }
}
