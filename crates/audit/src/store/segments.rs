//! Spreads records over sled databases, so that memory does not grow with the chain.
//!
//! sled keeps an entry in memory for every page of an open database, and up to 16,384 pages beyond
//! its cache's capacity. Only closing the database frees them.
//!
//! ```text
//! audit/                  the root: the mark, and every range of records that has no segment
//! audit/segments/FIRST    a segment: the range that begins at the sequence number FIRST
//! ```
//!
//! A range stays in the database that took its first write, so records never move, and a store
//! without segments has the layout of older releases. A segment is synced with each change, so it
//! can be closed whenever nobody uses it.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::{ControlFlow, RangeInclusive};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::{fs, io};

use parking_lot::Mutex;

use super::database::Database;
use super::packing::PackingMode;
use super::{ScanOrder, StoreOpenError};
use crate::StoreError;

/// The sequence numbers in one range, which is part of the stored format. It is small in tests.
const SEGMENT_RECORDS: u64 = if cfg!(test) { 8 } else { 16_384 };
/// The most unused segments that stay open, besides the newest one.
const MOST_IDLE: usize = 2;
/// The name of a segment while it is created.
const UNFINISHED: &str = "new";
/// The file in a segment that is due for compaction.
pub(super) const OVERWRITTEN: &str = "overwritten";
/// The extension of a segment while its compacted copy replaces it.
pub(super) const OLD: &str = "old";

/// The database of a segment, if it is open. The lock is held while it is opened or closed.
type Slot = Arc<Mutex<Option<Arc<Database>>>>;
/// Acts on the part of a range that one database holds.
type Step<'a> =
    &'a mut dyn FnMut(&Arc<Database>, RangeInclusive<u64>) -> Result<ControlFlow<()>, StoreError>;

/// The databases of one store.
#[derive(Debug)]
pub(super) struct Segments {
    dir: PathBuf,
    cache_bytes: u64,
    /// All segments by their first sequence number.
    pub(super) slots: Mutex<BTreeMap<u64, Slot>>,
    /// The open segments, the least recently used one first.
    recent: Mutex<Vec<u64>>,
    /// The segments used since the last call of [`Self::close_idle_segments`].
    active: Mutex<BTreeSet<u64>>,
    /// Held during a compaction.
    pub(super) compacting: Mutex<()>,
    /// Dropped last, because a successor takes its file lock for that of the whole store.
    pub(super) root: Arc<Database>,
}

fn first_of(sequence: u64) -> u64 {
    sequence - sequence % SEGMENT_RECORDS
}

pub(super) fn last_of(sequence: u64) -> u64 {
    first_of(sequence) + (SEGMENT_RECORDS - 1)
}

fn list(dir: &Path) -> io::Result<BTreeMap<u64, Slot>> {
    let mut slots = BTreeMap::new();
    if dir.try_exists()? {
        for entry in fs::read_dir(dir)? {
            let path = entry?.path();
            let name = path.file_stem().filter(|_| path.extension().is_none_or(|end| end == OLD));
            let first = name.and_then(|name| name.to_str()?.parse::<u64>().ok());
            let first = first.filter(|first| first_of(*first) == *first);
            slots.extend(first.map(|first| (first, Slot::default())));
        }
    }
    Ok(slots)
}

pub(super) fn remove_dir(dir: &Path) -> io::Result<()> {
    if dir.try_exists()? { fs::remove_dir_all(dir) } else { Ok(()) }
}

fn unopened(dir: &Path, error: &StoreOpenError) -> StoreError {
    let text = format!("{}: {error}", dir.display());
    match error {
        StoreOpenError::Full(_) => {
            StoreError::new("open", io::Error::new(io::ErrorKind::StorageFull, text))
        }
        StoreOpenError::Unusable(_) => StoreError::new("open", StoreOpenError::Unusable(text)),
        StoreOpenError::Damaged(_) => StoreError::new("open", text),
    }
}

impl Segments {
    pub(super) fn open(dir: &Path, cache_bytes: u64) -> Result<Self, StoreOpenError> {
        let root = Arc::new(Database::open(dir, cache_bytes)?);
        let dir = dir.join("segments");
        let slots = Mutex::new(list(&dir).map_err(|error| StoreOpenError::of_system(&error))?);
        Ok(Self {
            dir,
            cache_bytes,
            slots,
            recent: Mutex::default(),
            active: Mutex::default(),
            compacting: Mutex::default(),
            root,
        })
    }

    pub(super) fn get(&self, sequence: u64) -> Result<Option<Vec<u8>>, StoreError> {
        self.database_of(sequence)?.get(sequence)
    }

    /// Splits `range` by database, and calls `step` for each part until it breaks.
    pub(super) fn walk(
        &self,
        range: RangeInclusive<u64>,
        order: ScanOrder,
        step: Step<'_>,
    ) -> Result<(), StoreError> {
        let (mut low, mut high) = range.into_inner();
        while low <= high {
            let (from, to, is_root) = self.next_part(low, high, order);
            let database = if is_root { Arc::clone(&self.root) } else { self.database_of(from)? };
            if step(&database, from..=to)?.is_break() || (from, to) == (low, high) {
                break;
            }
            match order {
                ScanOrder::Ascending => low = to + 1,
                ScanOrder::Descending => high = from - 1,
            }
        }
        Ok(())
    }

    /// Returns the bounds of the first part of `low..=high` in this order that one database holds,
    /// and whether that is the root.
    fn next_part(&self, low: u64, high: u64, order: ScanOrder) -> (u64, u64, bool) {
        let slots = self.slots.lock();
        let mut within = slots.range(first_of(low)..=high).map(|(first, _)| *first);
        let nearest =
            if order == ScanOrder::Ascending { within.next() } else { within.next_back() };
        let Some(first) = nearest else { return (low, high, true) };
        let (from, to) = (first.max(low), last_of(first).min(high));
        match order {
            ScanOrder::Ascending if low < from => (low, from - 1, true),
            ScanOrder::Descending if to < high => (to + 1, high, true),
            ScanOrder::Ascending | ScanOrder::Descending => (from, to, false),
        }
    }

    /// Writes records. A store that has a segment creates more whatever `may_segment` says.
    ///
    /// The newest records are written first, because a concurrent verification that has seen one
    /// stub of a pruning must find all its later ones.
    pub(super) fn insert(
        &self,
        records: &BTreeMap<u64, Vec<u8>>,
        may_segment: bool,
        packing: PackingMode,
    ) -> Result<(), StoreError> {
        let records: Vec<_> = records.iter().map(|(key, bytes)| (*key, bytes.as_slice())).collect();
        let newest = self.newest();
        if !may_segment && newest.is_none() {
            return self.root.insert(&records, PackingMode::Single);
        }
        for part in records.chunk_by(|one, next| first_of(one.0) == first_of(next.0)).rev() {
            let first = first_of(part[0].0);
            // A short chain needs only the root.
            if first > 0 && self.is_unused(first)? {
                self.create(first)?;
            }
            let database = self.database_of(first)?;
            let is_segment = self.slot(first).is_some();
            if is_segment && database.get(part[0].0)?.is_some() {
                let noted = fs::write(self.path(first).join(OVERWRITTEN), "");
                noted
                    .and_then(|()| database.sync_directories())
                    .map_err(|error| StoreError::new("write", error))?;
            }
            // The root keeps the layout that every release reads.
            database.insert(part, if is_segment { packing } else { PackingMode::Single })?;
            self.finish_change(&database)?;
        }
        // sled still caches all pages of a segment that was just filled, and few of them are read.
        if let Some(filled) = newest.filter(|_| self.newest() != newest) {
            self.recent.lock().retain(|first| *first != filled);
            self.close_if_idle(filled);
        }
        Ok(())
    }

    pub(super) fn remove(&self, range: RangeInclusive<u64>) -> Result<(), StoreError> {
        self.walk(range, ScanOrder::Ascending, &mut |database, part| {
            database.remove(part)?;
            self.finish_change(database).map(ControlFlow::Continue)
        })
    }

    /// Syncs a change if there are segments, since sled orders writes only within one database.
    fn finish_change(&self, database: &Database) -> Result<(), StoreError> {
        if self.newest().is_some() { database.sync() } else { Ok(()) }
    }

    /// Returns `true` if a range has neither a segment nor a record in the root.
    fn is_unused(&self, first: u64) -> Result<bool, StoreError> {
        if self.slot(first).is_some() {
            return Ok(false);
        }
        let range = first..=last_of(first);
        let flow =
            self.root.scan(range, ScanOrder::Ascending, &mut |_, _| ControlFlow::Break(()))?;
        Ok(flow.is_continue())
    }

    /// Creates a segment under a temporary name, so that a crash leaves none that looks damaged.
    fn create(&self, first: u64) -> Result<(), StoreError> {
        let failed = |error: io::Error| StoreError::new("creation of a segment", error);
        let new = self.dir.join(UNFINISHED);
        self.empty(&new)?.sync()?;
        self.root.sync_directories().map_err(failed)?;
        // Opening the segment makes its name durable.
        fs::rename(&new, self.path(first)).map_err(failed)?;
        self.slots.lock().insert(first, Slot::default());
        Ok(())
    }

    /// Replaces `dir` by an empty database.
    pub(super) fn empty(&self, dir: &Path) -> Result<Arc<Database>, StoreError> {
        remove_dir(dir).map_err(|error| StoreError::new("creation of a segment", error))?;
        let database = Database::open(dir, self.cache_bytes);
        let database = Arc::new(database.map_err(|error| unopened(dir, &error))?);
        // A database that has lost its mark counts as damaged.
        database.set_mark(&[])?;
        Ok(database)
    }

    pub(super) fn path(&self, first: u64) -> PathBuf {
        self.dir.join(format!("{first:012}"))
    }

    pub(super) fn slot(&self, first: u64) -> Option<Slot> {
        self.slots.lock().get(&first).cloned()
    }

    fn newest(&self) -> Option<u64> {
        self.slots.lock().last_key_value().map(|(first, _)| *first)
    }

    pub(super) fn database_of(&self, sequence: u64) -> Result<Arc<Database>, StoreError> {
        let first = first_of(sequence);
        self.acquire(first).map_err(|error| unopened(&self.path(first), &error))
    }

    /// Returns the database of a range, and opens it if necessary.
    fn acquire(&self, first: u64) -> Result<Arc<Database>, StoreOpenError> {
        let Some(slot) = self.slot(first) else { return Ok(Arc::clone(&self.root)) };
        let mut open = slot.lock();
        let database = match &*open {
            Some(database) => Arc::clone(database),
            None => Arc::clone(open.insert(self.open_segment(first)?)),
        };
        drop(open);
        for old in self.note_use(first) {
            self.close_if_idle(old);
        }
        Ok(database)
    }

    fn open_segment(&self, first: u64) -> Result<Arc<Database>, StoreOpenError> {
        let path = self.path(first);
        let old = path.with_extension(OLD);
        if matches!(path.try_exists(), Ok(false)) {
            if !old.exists() {
                return Err(StoreOpenError::Damaged("the directory no longer exists".into()));
            }
            // A compaction ended between its two renames.
            fs::rename(&old, &path).map_err(|error| StoreOpenError::of_system(&error))?;
        }
        let database = Database::open(&path, self.cache_bytes)?;
        // Recovery keeps records that a killed process wrote and did not sync.
        database.sync().map_err(StoreOpenError::of)?;
        if let Err(error) = remove_dir(&old) {
            tracing::warn!(path = %old.display(), %error, "cannot remove an obsolete audit log segment; delete it manually");
        }
        Ok(Arc::new(database))
    }

    /// Marks a segment as the most recently used one, and takes out those that should be closed.
    fn note_use(&self, first: u64) -> Vec<u64> {
        self.active.lock().insert(first);
        let newest = self.newest();
        let mut recent = self.recent.lock();
        // The newest segment stays open for the writer.
        for used in newest.into_iter().chain([first]) {
            recent.retain(|other| *other != used);
            recent.push(used);
        }
        let surplus = recent.len().saturating_sub(MOST_IDLE + 1);
        recent.drain(..surplus).collect()
    }

    /// Closes the segments that were not used since the last call, except the newest one.
    pub(super) fn close_idle_segments(&self) {
        let newest = self.newest();
        let active = std::mem::take(&mut *self.active.lock());
        let is_idle = |first: &mut u64| Some(*first) < newest && !active.contains(&*first);
        let idle: Vec<u64> = self.recent.lock().extract_if(.., is_idle).collect();
        for first in idle {
            self.close_if_idle(first);
        }
    }

    fn close_if_idle(&self, first: u64) {
        let Some(slot) = self.slot(first) else { return };
        let mut open = slot.lock();
        drop(open.take_if(|database| Arc::strong_count(database) == 1));
        if open.is_some() {
            self.recent.lock().insert(0, first);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn write(segments: &Segments, sequences: RangeInclusive<u64>) {
        let records = sequences.map(|sequence| (sequence, vec![1])).collect();
        segments.insert(&records, true, PackingMode::Packed).expect("writes");
    }

    fn open_segments(segments: &Segments) -> Vec<u64> {
        let slots = segments.slots.lock();
        slots.iter().filter(|(_, slot)| slot.lock().is_some()).map(|(first, _)| *first).collect()
    }

    #[test]
    fn a_filled_segment_is_closed_when_the_next_one_begins() {
        let dir = tempfile::tempdir().expect("a directory");
        let segments = Segments::open(dir.path(), 1 << 20).expect("opens");
        write(&segments, 1..=15);
        assert_eq!(open_segments(&segments), [8]);
        write(&segments, 16..=20);
        assert_eq!(open_segments(&segments), [16]);
        write(&segments, 21..=26);
        assert_eq!(open_segments(&segments), [24]);
        for sequence in 1..=26 {
            assert_eq!(segments.get(sequence).expect("reads"), Some(vec![1]));
        }
    }

    #[test]
    fn a_filled_segment_stays_open_until_its_reader_is_done() {
        let dir = tempfile::tempdir().expect("a directory");
        let segments = Segments::open(dir.path(), 1 << 20).expect("opens");
        write(&segments, 1..=12);
        let in_use = segments.database_of(8).expect("opens");
        write(&segments, 13..=20);
        assert_eq!(open_segments(&segments), [8, 16]);
        drop(in_use);
        segments.close_idle_segments();
        segments.close_idle_segments();
        assert_eq!(open_segments(&segments), [16]);
    }

    #[test]
    fn only_the_newest_segment_stays_open_at_rest() {
        let dir = tempfile::tempdir().expect("a directory");
        let segments = Segments::open(dir.path(), 1 << 20).expect("opens");
        write(&segments, 1..=31);
        let in_use = segments.database_of(8).expect("opens");
        segments.close_idle_segments();
        assert_eq!(open_segments(&segments), [8, 16, 24]);
        segments.close_idle_segments();
        assert_eq!(open_segments(&segments), [8, 24]);
        drop(in_use);
        segments.close_idle_segments();
        assert_eq!(open_segments(&segments), [24]);
        assert_eq!(segments.get(9).expect("reads"), Some(vec![1]));
    }
}
