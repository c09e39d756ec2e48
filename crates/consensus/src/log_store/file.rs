//! The file of a log: the engine's own, which takes [room that was kept back](crate::disk_reserve) where the disk is full.

use std::fs::OpenOptions;
use std::ops::Bound;
use std::path::{Path, PathBuf};

use redb::backends::FileBackend;
use redb::{BackendError, DatabaseError, StorageBackend};
use rustix::fs::{Advice, fadvise};

use crate::disk_reserve;

/// The file of a log.
#[derive(Debug)]
pub(super) struct LogFile {
    file: FileBackend,
    directory: PathBuf,
}

impl LogFile {
    /// Opens the file at `path`, or makes it where there is none.
    pub(super) fn open(path: &Path) -> std::result::Result<Self, DatabaseError> {
        let mut options = OpenOptions::new();
        let file = options.read(true).write(true).create(true).truncate(false).open(path)?;
        // After a failed sync, the cache has pages that the disk lacks. Where there is no such advice, nothing is lost.
        let _ = fadvise(&file, 0, None, Advice::DontNeed);
        let directory = path.parent().expect("a file lies in a directory").to_owned();
        Ok(Self { file: FileBackend::new(file), directory })
    }
}

type Result<T> = std::result::Result<T, BackendError>;

impl StorageBackend for LogFile {
    fn len(&self) -> Result<u64> {
        self.file.len()
    }

    fn read(&self, offset: u64, out: &mut [u8]) -> Result<()> {
        self.file.read(offset, out)
    }

    fn set_len(&self, len: u64) -> Result<()> {
        Ok(disk_reserve::with(&self.directory, 0, || Ok(self.file.set_len(len)?))?)
    }

    fn sync_data(&self) -> Result<()> {
        self.file.sync_data()
    }

    fn write(&self, offset: u64, data: &[u8]) -> Result<()> {
        let write = || Ok(self.file.write(offset, data)?);
        Ok(disk_reserve::with(&self.directory, data.len() as u64, write)?)
    }

    fn close(&self) -> Result<()> {
        self.file.close()
    }

    fn try_lock_range(&self, start: Bound<u64>, end: Bound<u64>) -> Result<bool> {
        self.file.try_lock_range(start, end)
    }

    fn try_lock_shared_range(&self, start: Bound<u64>, end: Bound<u64>) -> Result<bool> {
        self.file.try_lock_shared_range(start, end)
    }

    fn lock_range(&self, start: Bound<u64>, end: Bound<u64>) -> Result<()> {
        self.file.lock_range(start, end)
    }

    fn lock_shared_range(&self, start: Bound<u64>, end: Bound<u64>) -> Result<()> {
        self.file.lock_shared_range(start, end)
    }

    fn unlock_range(&self, start: Bound<u64>, end: Bound<u64>) -> Result<()> {
        self.file.unlock_range(start, end)
    }

    fn query_lock_range(&self, start: Bound<u64>, end: Bound<u64>) -> Result<bool> {
        self.file.query_lock_range(start, end)
    }
}
