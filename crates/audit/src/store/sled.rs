//! The audit store of an agent: sled databases in one directory, which can be closed and opened
//! again after a full disk or damage.

use std::collections::BTreeMap;
use std::io;
use std::ops::{ControlFlow, RangeInclusive};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use parking_lot::Mutex;

use super::database::{LOCK_PAUSE, LOCK_TRIES};
use super::packing::PackingMode;
use super::segments::Segments;
use super::{AuditStore, ScanOrder, Visit};
use crate::StoreError;
use crate::error::is_full;
use crate::log::KEPT_BROKEN;

/// Stores audit records in sled.
#[derive(Debug)]
pub struct SledStore {
    dir: PathBuf,
    cache_bytes: u64,
    may_segment: AtomicBool,
    may_pack: AtomicBool,
    /// The open databases. `None` if they could not be opened again.
    opened: Mutex<Option<Arc<Segments>>>,
}

/// The reason why a store could not be opened.
#[derive(Debug)]
pub(crate) enum StoreOpenError {
    /// The store is damaged, and a new directory would help.
    Damaged(String),
    /// The directory cannot be used, and a new one would not help.
    Unusable(String),
    /// The disk or the table of open files is full.
    Full(String),
}

impl std::error::Error for StoreOpenError {}

impl StoreOpenError {
    /// Converts an error of an open store.
    pub(crate) fn of(error: StoreError) -> Self {
        if error.is_full() {
            Self::Full(error.to_string())
        } else if let Some(Self::Unusable(reason)) = error.source.downcast_ref::<Self>() {
            Self::Unusable(reason.clone())
        } else {
            Self::Damaged(error.to_string())
        }
    }

    /// Converts an error of the operating system.
    pub(super) fn of_system(error: &io::Error) -> Self {
        if is_full(error) {
            Self::Full(error.to_string())
        } else {
            Self::Unusable(error.to_string())
        }
    }
}

impl SledStore {
    /// Opens or creates the store in `dir`, with a page cache of `cache_bytes` for each database.
    pub(crate) fn open(dir: &Path, cache_bytes: u64) -> Result<Self, StoreOpenError> {
        let opened = Mutex::new(Some(Arc::new(Segments::open(dir, cache_bytes)?)));
        Ok(Self { opened, ..Self::closed(dir, cache_bytes) })
    }

    /// Makes a closed store in `dir`, which is opened once there is room.
    pub(crate) fn closed(dir: &Path, cache_bytes: u64) -> Self {
        Self {
            dir: dir.to_path_buf(),
            cache_bytes,
            may_segment: AtomicBool::new(false),
            may_pack: AtomicBool::new(false),
            opened: Mutex::default(),
        }
    }

    fn opened(&self) -> Result<Arc<Segments>, StoreError> {
        let opened = self.opened.lock();
        opened.clone().ok_or_else(|| {
            StoreError::new(
                "open",
                "the audit store is closed until disk space and file descriptors are available",
            )
        })
    }

    fn packing_mode(&self) -> PackingMode {
        if self.may_pack.load(Ordering::Relaxed) {
            PackingMode::Packed
        } else {
            PackingMode::Single
        }
    }

    /// Returns the keys of the database that holds a sequence number.
    #[cfg(test)]
    pub(crate) fn keys_in_same_database(&self, sequence: u64) -> Vec<Vec<u8>> {
        let database = self.opened().and_then(|opened| opened.database_of(sequence));
        let tree = database.expect("opens").tree();
        tree.iter().keys().map(|key| key.expect("reads").to_vec()).collect()
    }

    #[cfg(test)]
    pub(crate) fn tree(&self) -> ::sled::Tree {
        self.opened().expect("it is open").root.tree()
    }
}

/// Waits until no reader uses the databases, and closes them.
fn close(mut opened: Arc<Segments>) -> Result<(), (Arc<Segments>, StoreError)> {
    for _ in 0..LOCK_TRIES {
        match Arc::try_unwrap(opened) {
            Ok(last) => {
                drop(last);
                return Ok(());
            }
            Err(shared) => opened = shared,
        }
        std::thread::park_timeout(LOCK_PAUSE);
    }
    Err((
        opened,
        StoreError::new("reopen", "the audit store is still in use by a reader; retrying"),
    ))
}

impl AuditStore for SledStore {
    fn get(&self, sequence: u64) -> Result<Option<Vec<u8>>, StoreError> {
        self.opened()?.get(sequence)
    }

    fn scan(
        &self,
        range: RangeInclusive<u64>,
        order: ScanOrder,
        visit: Visit<'_>,
    ) -> Result<(), StoreError> {
        if range.is_empty() {
            return Ok(());
        }
        self.opened()?.walk(range, order, &mut |database, part| database.scan(part, order, visit))
    }

    fn last(&self) -> Result<Option<u64>, StoreError> {
        let mut last = None;
        self.scan(0..=u64::MAX, ScanOrder::Descending, &mut |sequence, _| {
            last = Some(sequence);
            ControlFlow::Break(())
        })?;
        Ok(last)
    }

    fn mark(&self) -> Result<Option<Vec<u8>>, StoreError> {
        self.opened()?.root.mark()
    }

    fn write(&self, records: &BTreeMap<u64, Vec<u8>>, mark: &[u8]) -> Result<(), StoreError> {
        let opened = self.opened()?;
        opened.insert(records, self.may_segment.load(Ordering::Relaxed), self.packing_mode())?;
        opened.root.set_mark(mark)
    }

    fn remove(&self, range: RangeInclusive<u64>) -> Result<(), StoreError> {
        self.opened()?.remove(range)
    }

    fn sync(&self) -> Result<(), StoreError> {
        self.opened()?.root.sync()
    }

    fn allow_segments(&self) {
        self.may_segment.store(true, Ordering::Relaxed);
    }

    fn enable_record_packing(&self) {
        self.may_pack.store(true, Ordering::Relaxed);
    }

    fn close_idle_segments(&self) {
        if let Ok(opened) = self.opened() {
            opened.close_idle_segments();
        }
    }

    fn compact(&self, after: u64) -> Option<u64> {
        self.opened().ok()?.compact(after, self.packing_mode())
    }

    fn reopen(&self) -> Result<(), StoreError> {
        // Whoever reads meanwhile is told so, and does not wait.
        let slot = || self.opened.lock();
        let failed = slot().take();
        if let Some(failed) = failed
            && let Err((failed, error)) = close(failed)
        {
            *slot() = Some(failed);
            return Err(error);
        }
        match Segments::open(&self.dir, self.cache_bytes) {
            Ok(opened) => *slot() = Some(Arc::new(opened)),
            Err(StoreOpenError::Damaged(reason)) => return self.set_aside(&reason),
            Err(error) => return Err(StoreError::new("reopen", error.to_string())),
        }
        Ok(())
    }

    fn set_aside(&self, reason: &str) -> Result<(), StoreError> {
        let slot = || self.opened.lock();
        let damaged = slot().take();
        if let Some(damaged) = damaged
            && let Err((damaged, error)) = close(damaged)
        {
            *slot() = Some(damaged);
            return Err(error);
        }
        crate::open::set_aside(&self.dir, reason, KEPT_BROKEN)
            .map_err(|error| StoreError::new("set aside", error))?;
        let opened = Segments::open(&self.dir, self.cache_bytes)
            .map_err(|error| StoreError::new("reopen", error.to_string()))?;
        *slot() = Some(Arc::new(opened));
        Ok(())
    }
}
