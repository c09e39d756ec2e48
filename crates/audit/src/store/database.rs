//! One sled 0.34 database, with the workarounds that sled needs.
//!
//! - On Linux, sled's `flush` uses `sync_file_range`, which flushes neither the disk's cache nor
//!   the file's size. It also never syncs the files of its `blobs` directory (pages over 128 KiB).
//!   So [`Database::sync`] flushes, syncs new blobs, and then syncs the `db` file.
//! - Any operation on a damaged store may panic inside sled, and so may its drop after a failed
//!   write. [`caught`] converts each panic into an error, which needs a build that unwinds.
//! - After its first failed write, sled refuses everything until it is opened again. The store
//!   does that once there is room.
//! - After it has failed to write a blob, sled hangs when it is closed, and blocks all stores of the
//!   process. So a write first checks for room and descriptors. If a blob fails nevertheless, the
//!   store is never closed, and asks for a restart.
//! - sled takes its own unfinished snapshots for damage. They are removed when the store is opened,
//!   and nothing is lost.
//! - Each key of a batch leaves a copy of its page to sled's garbage collector, which frees at most
//!   512 objects for each write to the disk. So every batch is followed by collections.

use std::collections::BTreeSet;
use std::ffi::OsString;
use std::fs::{self, File};
use std::io;
use std::ops::{Bound, ControlFlow, RangeInclusive};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use parking_lot::Mutex;
use rustix::fs::fstatvfs;
use rustix::io::{Errno, fcntl_dupfd_cloexec};

use super::catch_panic::{Guarded, caught};
use super::packing::{Entry, MAX_RECORDS, PackedRecords, PackingMode};
use super::{ScanOrder, StoreOpenError, Visit};
use crate::StoreError;
use crate::error::original;

const RECORDS: &str = "records";
const META: &str = "meta";
const MARK: &str = "mark";
/// The file that exists once something was stored, since sled takes an unrecognised file for a new
/// one.
const BEGUN: &str = "begun";
/// The name's ending of snapshots that sled has not finished.
const UNFINISHED: &str = ".generating";
/// The text of sled's error for a directory that is in use, which has no error kind of its own.
const LOCKED: &str = "could not acquire lock";
/// The number of attempts to get the lock. With the pauses they take two seconds.
pub(super) const LOCK_TRIES: u32 = 40;
pub(super) const LOCK_PAUSE: Duration = Duration::from_millis(50);
/// The free bytes below which a disk counts as full. The Raft log needs the rest.
const LEAST_ROOM: u64 = 1 << 20;
/// The free bytes that a compaction leaves to the writer and the Raft log.
const SPARE_ROOM: u64 = 64 << 20;
/// A write of so many bytes may need blobs.
const LARGE: u64 = 64 << 10;
/// The free file descriptors without which sled is neither opened nor written to.
const LEAST_DESCRIPTORS: usize = 8;
/// The most keys in one batch. Its garbage cannot be freed before it ends.
const BATCH_KEYS: usize = 1024;
/// A batch is followed by one garbage collection for this many keys.
const KEYS_PER_COLLECTION: usize = 32;

/// An open sled database.
#[derive(Debug)]
pub(super) struct Database {
    db: Guarded<::sled::Db>,
    records: Guarded<::sled::Tree>,
    meta: Guarded<::sled::Tree>,
    dir: PathBuf,
    file: File,
    synced_blobs: Mutex<BTreeSet<OsString>>,
    begun: AtomicBool,
    changes: AtomicU64,
}

impl Database {
    pub(super) fn open(dir: &Path, cache_bytes: u64) -> Result<Self, StoreOpenError> {
        let means =
            fs::create_dir_all(dir).and_then(|()| check_means(&File::open(dir)?, LEAST_ROOM));
        means.map_err(|error| StoreOpenError::of_system(&error))?;
        let mut tries = 1;
        loop {
            match Self::open_once(dir, cache_bytes) {
                // A process that ends, and sled's own threads after a close, hold the lock a moment longer.
                Err(StoreOpenError::Unusable(reason))
                    if tries < LOCK_TRIES && reason.contains(LOCKED) =>
                {
                    tries += 1;
                    std::thread::park_timeout(LOCK_PAUSE);
                }
                Err(StoreOpenError::Damaged(_)) if remove_unfinished(dir) => {}
                other => return other,
            }
        }
    }

    fn open_once(dir: &Path, cache_bytes: u64) -> Result<Self, StoreOpenError> {
        match caught(|| Self::open_unguarded(dir, cache_bytes)) {
            Ok(Ok(store)) => {
                store.sync_directories().map_err(|error| StoreOpenError::of_system(&error))?;
                store.refuse_oblivion()?;
                Ok(store)
            }
            Ok(Err(error)) => Err(open_error(error)),
            Err(panic) => Err(StoreOpenError::Damaged(format!("sled panicked: {panic}"))),
        }
    }

    fn open_unguarded(dir: &Path, cache_bytes: u64) -> ::sled::Result<Self> {
        let db = ::sled::Config::new()
            .path(dir)
            .cache_capacity(cache_bytes)
            .flush_every_ms(None)
            .open()?;
        let records = db.open_tree(RECORDS)?;
        let meta = db.open_tree(META)?;
        let file = File::open(dir.join("db"))?;
        // A halt or a kill may have come between the writing of a blob and its sync.
        let synced_blobs = Mutex::default();
        let begun = AtomicBool::new(dir.join(BEGUN).exists());
        Ok(Self {
            db: Guarded::new(db),
            records: Guarded::new(records),
            meta: Guarded::new(meta),
            dir: dir.to_path_buf(),
            file,
            synced_blobs,
            begun,
            changes: AtomicU64::new(0),
        })
    }

    /// Checks that a store with records did not open empty, which sled does not report as damage.
    fn refuse_oblivion(&self) -> Result<(), StoreOpenError> {
        let mark = self.mark().map_err(StoreOpenError::of)?;
        if mark.is_none() && self.begun.load(Ordering::Relaxed) {
            return Err(StoreOpenError::Damaged(
                "the audit database is empty, but previously contained records".into(),
            ));
        }
        Ok(())
    }

    /// Converts the error of a change. sled remembers each failed write but that of a blob.
    fn unwritten(self: &Arc<Self>, operation: &'static str, error: ::sled::Error) -> StoreError {
        if !matches!(error, ::sled::Error::Io(_)) || self.db.context.global_error().is_err() {
            return failed(operation)(error);
        }
        std::mem::forget(Arc::clone(self));
        StoreError::new(operation, format!("{error}; fix that, and restart the agent"))
    }

    fn note_begun(&self) -> io::Result<()> {
        if self.begun.load(Ordering::Relaxed) {
            return Ok(());
        }
        File::create(self.dir.join(BEGUN))?.sync_all()?;
        File::open(&self.dir)?.sync_all()?;
        self.begun.store(true, Ordering::Relaxed);
        Ok(())
    }

    /// Makes the names of the files durable. A parent directory that cannot be opened is skipped.
    pub(super) fn sync_directories(&self) -> io::Result<()> {
        let conf = self.dir.join("conf");
        if conf.exists() {
            File::open(conf)?.sync_all()?;
        }
        File::open(&self.dir)?.sync_all()?;
        if let Some(Ok(parent)) = self.dir.parent().map(File::open) {
            parent.sync_all()?;
        }
        Ok(())
    }

    fn sync_blobs(&self) -> io::Result<()> {
        let names: BTreeSet<OsString> = blob_names(&self.dir)?.collect();
        let mut synced = self.synced_blobs.lock();
        if names == *synced {
            return Ok(());
        }
        let blobs = self.dir.join("blobs");
        for name in names.difference(&synced) {
            match File::open(blobs.join(name)) {
                Ok(file) => file.sync_all()?,
                Err(e) if e.kind() == io::ErrorKind::NotFound => {}
                Err(e) => return Err(e),
            }
        }
        File::open(&blobs)?.sync_all()?;
        *synced = names;
        Ok(())
    }

    pub(super) fn get(&self, sequence: u64) -> Result<Option<Vec<u8>>, StoreError> {
        let mut found = None;
        let _flow = self.scan(sequence..=sequence, ScanOrder::Ascending, &mut |_, bytes| {
            found = Some(bytes.to_vec());
            ControlFlow::Break(())
        })?;
        Ok(found)
    }

    pub(super) fn scan(
        &self,
        range: RangeInclusive<u64>,
        order: ScanOrder,
        visit: Visit<'_>,
    ) -> Result<ControlFlow<()>, StoreError> {
        self.scan_packed_records(&range, order, &mut |pack| {
            let mut records = pack.records();
            records.retain(|(sequence, _)| range.contains(sequence));
            if order == ScanOrder::Descending {
                records.reverse();
            }
            records.into_iter().try_for_each(|(sequence, bytes)| visit(sequence, bytes))
        })
    }

    /// Visits the values that hold records of `range`.
    fn scan_packed_records(
        &self,
        range: &RangeInclusive<u64>,
        order: ScanOrder,
        visit: &mut dyn FnMut(PackedRecords) -> ControlFlow<()>,
    ) -> Result<ControlFlow<()>, StoreError> {
        guarded("scan", || {
            let mut last = *range.end();
            let bounds = (
                Bound::Included(range.start().to_be_bytes()),
                Bound::Included(last.saturating_add(MAX_RECORDS.into()).to_be_bytes()),
            );
            let mut iter = self.records.range(bounds);
            loop {
                let step = match order {
                    ScanOrder::Ascending => iter.next(),
                    ScanOrder::Descending => iter.next_back(),
                };
                let Some(item) = step else { return Ok(ControlFlow::Continue(())) };
                let (key, value) = item.map_err(failed("scan"))?;
                let Some(pack) = PackedRecords::parse(key, value) else { continue };
                let first = *pack.sequences.start();
                match order {
                    ScanOrder::Ascending if first > last => return Ok(ControlFlow::Continue(())),
                    ScanOrder::Ascending => {}
                    ScanOrder::Descending if first > last => continue,
                    // A concurrent removal may store the rest of this value under lower keys.
                    ScanOrder::Descending => last = first.saturating_sub(1),
                }
                if visit(pack).is_break() {
                    return Ok(ControlFlow::Break(()));
                }
            }
        })
    }

    /// Returns the first `limit` values that hold records of `range`.
    fn read_packed_records(
        &self,
        range: &RangeInclusive<u64>,
        limit: usize,
    ) -> Result<Vec<PackedRecords>, StoreError> {
        let mut packs = Vec::new();
        let _flow = self.scan_packed_records(range, ScanOrder::Ascending, &mut |pack| {
            packs.push(pack);
            if packs.len() < limit { ControlFlow::Continue(()) } else { ControlFlow::Break(()) }
        })?;
        Ok(packs)
    }

    /// Writes ascending records in batches, the newest batch first.
    pub(super) fn insert(
        self: &Arc<Self>,
        records: &[Entry<'_>],
        packing: PackingMode,
    ) -> Result<(), StoreError> {
        let packs = self.pack_records(records, packing)?;
        let bytes: u64 = packs.iter().map(|pack| pack.value.len() as u64).sum();
        // sled writes a large page again when it merges or splits it.
        let room = if bytes < LARGE { 0 } else { LEAST_ROOM + 4 * bytes };
        check_means(&self.file, room).map_err(|error| StoreError::new("write", error))?;
        for chunk in packs.rchunks(BATCH_KEYS) {
            let mut batch = ::sled::Batch::default();
            for pack in chunk {
                batch.insert(pack.key.clone(), pack.value.clone());
            }
            self.apply("write", batch, chunk.len())?;
        }
        Ok(())
    }

    /// Encodes ascending records. One that is already stored is replaced within its value.
    fn pack_records(
        &self,
        mut records: &[Entry<'_>],
        packing: PackingMode,
    ) -> Result<Vec<PackedRecords>, StoreError> {
        let mut packs = Vec::new();
        while let (Some(first), Some(last)) = (records.first(), records.last())
            && let Some(stored) = self.read_packed_records(&(first.0..=last.0), 1)?.pop()
        {
            let start = records.partition_point(|entry| entry.0 < *stored.sequences.start());
            let end = records.partition_point(|entry| entry.0 <= *stored.sequences.end());
            packs.extend(packing.groups(&records[..start]).map(PackedRecords::encode));
            if start < end {
                packs.push(stored.with_records_replaced(&records[start..end]));
            }
            records = &records[end..];
        }
        packs.extend(packing.groups(records).map(PackedRecords::encode));
        Ok(packs)
    }

    pub(super) fn set_mark(self: &Arc<Self>, mark: &[u8]) -> Result<(), StoreError> {
        check_means(&self.file, 0).map_err(|error| StoreError::new("write", error))?;
        guarded("write", || {
            self.meta.insert(MARK, mark).map(drop).map_err(|error| self.unwritten("write", error))
        })
    }

    pub(super) fn remove(self: &Arc<Self>, range: RangeInclusive<u64>) -> Result<(), StoreError> {
        loop {
            let packs = self.read_packed_records(&range, BATCH_KEYS)?;
            if packs.is_empty() {
                return Ok(());
            }
            let mut batch = ::sled::Batch::default();
            for pack in &packs {
                batch.remove(pack.key.clone());
                for rest in pack.without(&range) {
                    batch.insert(rest.key, rest.value);
                }
            }
            check_means(&self.file, 0).map_err(|error| StoreError::new("remove", error))?;
            self.apply("remove", batch, packs.len())?;
        }
    }

    fn apply(
        self: &Arc<Self>,
        operation: &'static str,
        batch: ::sled::Batch,
        keys: usize,
    ) -> Result<(), StoreError> {
        guarded(operation, || {
            let applied = self.records.apply_batch(batch);
            self.changes.fetch_add(1, Ordering::SeqCst);
            applied.map_err(|error| self.unwritten(operation, error))?;
            for _ in 0..keys / KEYS_PER_COLLECTION {
                ::sled::crossbeam_pin().flush();
            }
            Ok(())
        })
    }

    /// The number of batches that have ended since the database was opened.
    pub(super) fn changes(&self) -> u64 {
        self.changes.load(Ordering::SeqCst)
    }

    pub(super) fn check_room_for_copy(&self) -> Result<(), StoreError> {
        let size = guarded("compaction", || self.db.size_on_disk().map_err(failed("compaction")))?;
        check_means(&self.file, SPARE_ROOM + 2 * size)
            .map_err(|error| StoreError::new("compaction", error))
    }

    pub(super) fn sync(&self) -> Result<(), StoreError> {
        guarded("flush", || self.db.flush().map(drop).map_err(failed("flush")))?;
        self.sync_blobs().map_err(|e| StoreError::new("sync of blobs", e))?;
        self.file.sync_data().map_err(|e| StoreError::new("sync of db", e))?;
        self.note_begun().map_err(|e| StoreError::new("sync of the directory", e))
    }

    #[cfg(test)]
    pub(super) fn tree(&self) -> ::sled::Tree {
        self.records.clone()
    }

    pub(super) fn mark(&self) -> Result<Option<Vec<u8>>, StoreError> {
        guarded("read mark", || {
            let value = self.meta.get(MARK).map_err(failed("read mark"))?;
            Ok(value.map(|bytes| bytes.to_vec()))
        })
    }
}

/// Errors: the file's disk has less room than this, or the process has few free descriptors.
fn check_means(file: &File, room: u64) -> io::Result<()> {
    let disk = fstatvfs(file)?;
    // Some file systems do not say how large they are.
    if disk.f_blocks > 0 && disk.f_bavail * disk.f_frsize < room {
        return Err(io::Error::new(io::ErrorKind::StorageFull, "its disk is full"));
    }
    let copies = (0..LEAST_DESCRIPTORS).map(|_| fcntl_dupfd_cloexec(file, 0));
    match copies.collect::<Result<Vec<_>, _>>() {
        // The limit allows no descriptor at all.
        Err(Errno::INVAL) => Err(Errno::MFILE.into()),
        copies => Ok(copies.map(drop)?),
    }
}

/// Removes unfinished snapshots of sled. True if there were any.
fn remove_unfinished(dir: &Path) -> bool {
    let entries = fs::read_dir(dir).into_iter().flatten().flatten();
    let unfinished =
        entries.filter(|entry| entry.file_name().to_string_lossy().ends_with(UNFINISHED));
    unfinished.filter(|entry| fs::remove_file(entry.path()).is_ok()).count() > 0
}

fn blob_names(dir: &Path) -> io::Result<impl Iterator<Item = OsString>> {
    Ok(fs::read_dir(dir.join("blobs"))?.filter_map(|entry| Some(entry.ok()?.file_name())))
}

/// Converts an error of sled, and separates damage from other causes.
fn open_error(error: ::sled::Error) -> StoreOpenError {
    let text = error.to_string();
    match error {
        ::sled::Error::Io(io) => match io.kind() {
            io::ErrorKind::UnexpectedEof
            | io::ErrorKind::InvalidData
            | io::ErrorKind::InvalidInput => StoreOpenError::Damaged(text),
            _ => StoreOpenError::of_system(&io),
        },
        ::sled::Error::Corruption { .. }
        | ::sled::Error::ReportableBug(_)
        | ::sled::Error::CollectionNotFound(_)
        | ::sled::Error::Unsupported(_) => StoreOpenError::Damaged(text),
    }
}

fn guarded<T>(
    operation: &'static str,
    act: impl FnOnce() -> Result<T, StoreError>,
) -> Result<T, StoreError> {
    caught(act)
        .unwrap_or_else(|panic| Err(StoreError::new(operation, format!("sled panicked: {panic}"))))
}

fn failed(operation: &'static str) -> impl FnOnce(::sled::Error) -> StoreError {
    move |error| match error {
        ::sled::Error::Io(source) => StoreError::new(operation, original(source)),
        other => StoreError::new(operation, other),
    }
}
