//! Stores audit records in sled 0.34.
//!
//! - On Linux, sled's `flush` uses `sync_file_range`, which flushes neither the disk's cache nor
//!   the file's size. It also never syncs the files of its `blobs` directory (pages over 128 KiB).
//!   So [`SledStore::sync`] flushes, syncs new blobs, and then syncs the `db` file.
//! - Any operation on a damaged store may panic inside sled, and so may its drop after a failed
//!   write. [`caught`] converts each panic into an error, which needs a build that unwinds.
//! - After its first failed write, sled refuses everything until it is opened again. [`SledStore`]
//!   does that once there is room.
//! - After it has failed to write a blob, sled hangs when it is closed, and blocks all stores of the
//!   process. So a write first checks for room and descriptors. If a blob fails nevertheless, the
//!   store is never closed, and asks for a restart.
//! - sled takes its own unfinished snapshots for damage. They are removed when the store is opened,
//!   and nothing is lost.

use std::collections::{BTreeMap, BTreeSet};
use std::ffi::OsString;
use std::fs::{self, File};
use std::io;
use std::ops::{Bound, ControlFlow, RangeInclusive};
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use rustix::fs::fstatvfs;
use rustix::io::{Errno, fcntl_dupfd_cloexec};

use super::caught::{Guarded, caught};
use super::{AuditStore, ScanOrder, Visit};
use crate::StoreError;
use crate::error::{is_full, original};
use crate::log::KEPT_BROKEN;

const RECORDS: &str = "records";
const META: &str = "meta";
const MARK: &str = "mark";
/// The file that exists once something was stored, since sled takes an unrecognised file for a new
/// one.
const BEGUN: &str = "begun";
/// The name's ending of snapshots that sled has not finished.
const UNFINISHED: &str = ".generating";
/// The text of sled's error for a directory that is in use.
const LOCKED: &str = "could not acquire lock";
/// The number of attempts to get the lock. With the pauses they take two seconds.
const LOCK_TRIES: u32 = 40;
const LOCK_PAUSE: Duration = Duration::from_millis(50);
/// The free bytes below which a disk counts as full. The Raft log needs the rest.
const LEAST_ROOM: u64 = 1 << 20;
/// A write of so many bytes may need blobs.
const LARGE: u64 = 64 << 10;
/// The free file descriptors without which sled is neither opened nor written to.
const LEAST_DESCRIPTORS: usize = 8;
/// The number of keys that one batch removes.
const REMOVE_BATCH: usize = 1024;

/// Stores audit records in sled.
#[derive(Debug)]
pub struct SledStore {
    dir: PathBuf,
    cache_bytes: u64,
    /// The open database. `None` if it could not be opened again.
    opened: Mutex<Option<Arc<Opened>>>,
}

/// An open sled database.
#[derive(Debug)]
struct Opened {
    db: Guarded<::sled::Db>,
    records: Guarded<::sled::Tree>,
    meta: Guarded<::sled::Tree>,
    dir: PathBuf,
    file: File,
    synced_blobs: Mutex<BTreeSet<OsString>>,
    begun: AtomicBool,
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

impl StoreOpenError {
    /// Converts an error of an open store.
    pub(crate) fn of(error: StoreError) -> Self {
        if error.is_full() {
            Self::Full(error.to_string())
        } else {
            Self::Damaged(error.to_string())
        }
    }

    /// Converts an error of the operating system.
    fn of_system(error: &io::Error) -> Self {
        if is_full(error) {
            Self::Full(error.to_string())
        } else {
            Self::Unusable(error.to_string())
        }
    }
}

impl SledStore {
    /// Opens or creates the store in `dir`, with a page cache of `cache_bytes`.
    pub(crate) fn open(dir: &Path, cache_bytes: u64) -> Result<Self, StoreOpenError> {
        let opened = Mutex::new(Some(Arc::new(Opened::open(dir, cache_bytes)?)));
        Ok(Self { dir: dir.to_path_buf(), cache_bytes, opened })
    }

    /// Makes a closed store in `dir`, which is opened once there is room.
    pub(crate) fn closed(dir: &Path, cache_bytes: u64) -> Self {
        Self { dir: dir.to_path_buf(), cache_bytes, opened: Mutex::default() }
    }

    fn opened(&self) -> Result<Arc<Opened>, StoreError> {
        let opened = self.opened.lock().unwrap_or_else(PoisonError::into_inner);
        opened.clone().ok_or_else(|| {
            StoreError::new("open", "it is closed until its disk has room and files can be opened")
        })
    }

    #[cfg(test)]
    pub(crate) fn tree(&self) -> ::sled::Tree {
        self.opened().expect("it is open").records.clone()
    }
}

/// Waits until no reader uses the database, and closes it.
fn close(mut opened: Arc<Opened>) -> Result<(), (Arc<Opened>, StoreError)> {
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
    Err((opened, StoreError::new("reopen", "a reader holds it open; it is tried again")))
}

impl Opened {
    fn open(dir: &Path, cache_bytes: u64) -> Result<Self, StoreOpenError> {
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
        })
    }

    /// Checks that a store with records did not open empty, which sled does not report as damage.
    fn refuse_oblivion(&self) -> Result<(), StoreOpenError> {
        let mark = self.mark().map_err(StoreOpenError::of)?;
        if mark.is_none() && self.begun.load(Ordering::Relaxed) {
            return Err(StoreOpenError::Damaged(
                "it opens empty, although records were stored in it".into(),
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
        StoreError::new(operation, format!("{error}; mend that, and restart the agent"))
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
    fn sync_directories(&self) -> io::Result<()> {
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
        let mut synced = self.synced_blobs.lock().unwrap_or_else(PoisonError::into_inner);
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

    fn mark(&self) -> Result<Option<Vec<u8>>, StoreError> {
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

fn sequence_of(key: &[u8]) -> Option<u64> {
    key.try_into().ok().map(u64::from_be_bytes)
}

impl AuditStore for SledStore {
    fn get(&self, sequence: u64) -> Result<Option<Vec<u8>>, StoreError> {
        let opened = self.opened()?;
        guarded("get", || {
            let value = opened.records.get(sequence.to_be_bytes()).map_err(failed("get"))?;
            Ok(value.map(|bytes| bytes.to_vec()))
        })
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
        let opened = self.opened()?;
        guarded("scan", || {
            let bounds = (
                Bound::Included(range.start().to_be_bytes()),
                Bound::Included(range.end().to_be_bytes()),
            );
            let mut iter = opened.records.range(bounds);
            loop {
                let step = match order {
                    ScanOrder::Ascending => iter.next(),
                    ScanOrder::Descending => iter.next_back(),
                };
                let Some(item) = step else { return Ok(()) };
                let (key, value) = item.map_err(failed("scan"))?;
                let Some(sequence) = sequence_of(&key) else { continue };
                if let ControlFlow::Break(()) = visit(sequence, &value) {
                    return Ok(());
                }
            }
        })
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
        self.opened()?.mark()
    }

    fn write(&self, records: &BTreeMap<u64, Vec<u8>>, mark: &[u8]) -> Result<(), StoreError> {
        let opened = self.opened()?;
        let bytes: u64 = records.values().map(|record| record.len() as u64).sum();
        // sled writes a large page again when it merges or splits it.
        let room = if bytes < LARGE { 0 } else { LEAST_ROOM + 4 * bytes };
        check_means(&opened.file, room).map_err(|error| StoreError::new("write", error))?;
        guarded("write", || {
            let mut batch = ::sled::Batch::default();
            for (sequence, bytes) in records {
                batch.insert(&sequence.to_be_bytes(), bytes.as_slice());
            }
            opened.records.apply_batch(batch).map_err(|error| opened.unwritten("write", error))?;
            opened.meta.insert(MARK, mark).map_err(|error| opened.unwritten("write", error))?;
            Ok(())
        })
    }

    fn remove(&self, range: RangeInclusive<u64>) -> Result<(), StoreError> {
        loop {
            let mut batch = ::sled::Batch::default();
            let mut count = 0;
            self.scan(range.clone(), ScanOrder::Ascending, &mut |sequence, _| {
                batch.remove(&sequence.to_be_bytes());
                count += 1;
                if count < REMOVE_BATCH {
                    ControlFlow::Continue(())
                } else {
                    ControlFlow::Break(())
                }
            })?;
            if count == 0 {
                return Ok(());
            }
            let opened = self.opened()?;
            check_means(&opened.file, 0).map_err(|error| StoreError::new("remove", error))?;
            guarded("remove", || {
                opened.records.apply_batch(batch).map_err(|error| opened.unwritten("remove", error))
            })?;
        }
    }

    fn sync(&self) -> Result<(), StoreError> {
        let opened = self.opened()?;
        guarded("flush", || opened.db.flush().map(drop).map_err(failed("flush")))?;
        opened.sync_blobs().map_err(|e| StoreError::new("sync of blobs", e))?;
        opened.file.sync_data().map_err(|e| StoreError::new("sync of db", e))?;
        opened.note_begun().map_err(|e| StoreError::new("sync of the directory", e))
    }

    fn reopen(&self) -> Result<(), StoreError> {
        // Whoever reads meanwhile is told so, and does not wait.
        let slot = || self.opened.lock().unwrap_or_else(PoisonError::into_inner);
        let failed = slot().take();
        if let Some(failed) = failed
            && let Err((failed, error)) = close(failed)
        {
            *slot() = Some(failed);
            return Err(error);
        }
        match Opened::open(&self.dir, self.cache_bytes) {
            Ok(opened) => *slot() = Some(Arc::new(opened)),
            Err(StoreOpenError::Damaged(reason)) => return self.set_aside(&reason),
            Err(error) => return Err(StoreError::new("reopen", error.to_string())),
        }
        Ok(())
    }

    fn set_aside(&self, reason: &str) -> Result<(), StoreError> {
        let slot = || self.opened.lock().unwrap_or_else(PoisonError::into_inner);
        let damaged = slot().take();
        if let Some(damaged) = damaged
            && let Err((damaged, error)) = close(damaged)
        {
            *slot() = Some(damaged);
            return Err(error);
        }
        crate::open::set_aside(&self.dir, reason, KEPT_BROKEN)
            .map_err(|error| StoreError::new("set aside", error))?;
        let opened = Opened::open(&self.dir, self.cache_bytes)
            .map_err(|error| StoreError::new("reopen", error.to_string()))?;
        *slot() = Some(Arc::new(opened));
        Ok(())
    }
}
