//! A disk in memory, without threads: for simulations and tests, in which a crash is a method call.
//!
//! A write becomes durable only when it is synced: at once, when asked ([`MemoryDisk::sync`]), or after a delay of the
//! runtime's (paused) clock. [`MemoryDisk::crash`] loses everything that was not, and from then on ignores whoever
//! still holds a handle of the life before: a process that is gone cannot write.
//!
//! A disk can be full, fail one write, and change what it holds. As with a file, a write that fails ends whoever wrote:
//! nothing of that life is stored any more.

use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;
use openraft_rt::AsyncRuntime as _;
use parking_lot::{Mutex, MutexGuard};

use super::io::{Done, Fatal, Job, LogIo, Stored, Write};
use crate::codec;
use crate::rt::Rt;

/// The file with the snapshot.
const SNAPSHOT: &str = "snapshot";

/// When writes to a [`MemoryDisk`] become durable.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum SyncPolicy {
    /// At once.
    #[default]
    Immediate,
    /// When [`MemoryDisk::sync`] is called.
    Manual,
    /// So long after they were written.
    After(Duration),
}

/// What is wrong with a [`MemoryDisk`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum DiskTrouble {
    /// Nothing.
    #[default]
    None,
    /// There is no room: every write fails.
    Full,
    /// The next write fails, and those after it do not.
    NextWrite {
        /// Whether it is on the disk all the same, so that only the report of it fails.
        lands: bool,
    },
}

/// Something stored that is no longer what was written.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Damage {
    /// An entry of the log, or the snapshot.
    entry: Option<u64>,
    bytes: Bytes,
}

/// What survives a crash of a simulated agent: its log, its snapshot and its identity.
#[derive(Clone, Default)]
pub struct MemoryDisk(Arc<Mutex<Inner>>);

#[derive(Default)]
struct Inner {
    policy: SyncPolicy,
    /// Grows at each crash and each opening; handles of an earlier life are dead.
    life: u64,
    durable: Image,
    pending: Vec<Job>,
    files: BTreeMap<&'static str, Bytes>,
    trouble: DiskTrouble,
    /// Writes that failed.
    failures: u64,
}

impl Inner {
    /// What becomes of a write that begins now. Errors: it fails, and whether it lands all the same.
    fn begin_write(&mut self) -> Result<(), (io::Error, bool)> {
        let (why, lands) = match self.trouble {
            DiskTrouble::None => return Ok(()),
            DiskTrouble::Full => (io::ErrorKind::StorageFull.into(), false),
            DiskTrouble::NextWrite { lands } => {
                self.trouble = DiskTrouble::None;
                (io::Error::other("the simulated disk fails"), lands)
            }
        };
        self.failures += 1;
        Err((why, lands))
    }
}

#[derive(Clone, Default)]
struct Image {
    vote: Option<Vec<u8>>,
    committed: Option<Vec<u8>>,
    purged: Option<Vec<u8>>,
    log: BTreeMap<u64, Bytes>,
}

impl Image {
    fn perform(&mut self, write: Write) {
        match write {
            Write::Vote(bytes) => self.vote = Some(bytes),
            Write::Committed(bytes) => self.committed = Some(bytes),
            Write::Append(entries) => {
                let sealed = |(index, bytes): (u64, Bytes)| (index, codec::seal(&bytes).into());
                self.log.extend(entries.into_iter().map(sealed));
            }
            Write::Truncate { from } => drop(self.log.split_off(&from)),
            Write::Purge { upto, mark } => {
                self.log.retain(|index, _| *index > upto);
                self.purged = Some(mark);
            }
        }
    }
}

impl MemoryDisk {
    /// An empty disk.
    pub fn new(policy: SyncPolicy) -> Self {
        Self(Arc::new(Mutex::new(Inner { policy, ..Inner::default() })))
    }

    /// Makes everything written so far durable.
    pub fn sync(&self) {
        self.sync_first(usize::MAX);
    }

    /// The machine stops: what was not synced is lost, and open handles are dead.
    pub fn crash(&self) {
        let mut inner = self.lock();
        inner.life += 1;
        inner.pending.clear();
    }

    /// The machine stops for good and its disk goes into another: a disk with what was synced on this one, which nobody
    /// who still holds this one can write to, neither log nor snapshot.
    #[must_use]
    pub fn survivor(&self) -> Self {
        self.crash();
        let inner = self.lock();
        Self(Arc::new(Mutex::new(Inner {
            policy: inner.policy,
            durable: inner.durable.clone(),
            files: inner.files.clone(),
            ..Inner::default()
        })))
    }

    /// Something is wrong with the disk from now on, or nothing any more.
    pub fn trouble(&self, trouble: DiskTrouble) {
        self.lock().trouble = trouble;
    }

    /// How many writes failed.
    pub fn failures(&self) -> u64 {
        self.lock().failures
    }

    /// Changes one bit of what is stored: of an entry or of the snapshot, as `draw` has it. Returns what was changed;
    /// `None` where nothing is stored.
    pub fn rot(&self, draw: u64) -> Option<Damage> {
        let mut inner = self.lock();
        let entries = inner.durable.log.len() as u64;
        let snapshot = inner.files.contains_key(SNAPSHOT);
        // The snapshot is worth a fifth of the chances, being one among many.
        let entry = if snapshot && (entries == 0 || draw.is_multiple_of(5)) {
            None
        } else {
            let place = usize::try_from(draw % entries.max(1)).ok()?;
            Some(*inner.durable.log.keys().nth(place)?)
        };
        let stored = match entry {
            Some(index) => inner.durable.log.get_mut(&index)?,
            None => inner.files.get_mut(SNAPSHOT)?,
        };
        let mut bytes = stored.to_vec();
        let bit = usize::try_from(draw).ok()? % (bytes.len() * 8);
        bytes[bit / 8] ^= 1 << (bit % 8);
        *stored = bytes.into();
        Some(Damage { entry, bytes: stored.clone() })
    }

    /// Whether the damage is still there.
    pub fn holds(&self, damage: &Damage) -> bool {
        let inner = self.lock();
        let stored = match damage.entry {
            Some(index) => inner.durable.log.get(&index),
            None => inner.files.get(SNAPSHOT),
        };
        stored == Some(&damage.bytes)
    }

    /// A copy of what is durable, while this disk is in use.
    #[cfg(test)]
    pub(crate) fn copy(&self) -> Self {
        let inner = self.lock();
        let (policy, durable, files) = (inner.policy, inner.durable.clone(), inner.files.clone());
        Self(Arc::new(Mutex::new(Inner { policy, durable, files, ..Inner::default() })))
    }

    /// Changes one bit of the entry at `index`.
    #[cfg(test)]
    pub(crate) fn damage(&self, index: u64) {
        let mut inner = self.lock();
        let entry = inner.durable.log.get_mut(&index).expect("it is there");
        let mut bytes = entry.to_vec();
        *bytes.last_mut().expect("it has bytes") ^= 4;
        *entry = bytes.into();
    }

    /// Opens the log; handles opened before are dead.
    pub(crate) fn open(&self) -> MemoryIo {
        let mut inner = self.lock();
        inner.life += 1;
        inner.pending.clear();
        MemoryIo { life: inner.life, disk: self.clone(), fatal: Fatal::ends_group() }
    }

    pub(crate) fn file(&self, name: &'static str) -> Option<Bytes> {
        self.lock().files.get(name).cloned()
    }

    /// Replaces a file; durable when it returns.
    pub(crate) fn put_file(&self, name: &'static str, bytes: Bytes) -> io::Result<()> {
        let mut inner = self.lock();
        let begun = inner.begin_write();
        if begun.as_ref().err().is_none_or(|(_, lands)| *lands) {
            inner.files.insert(name, bytes);
        }
        begun.map_err(|(why, _)| why)
    }

    pub(crate) fn remove_file(&self, name: &'static str) {
        self.lock().files.remove(name);
    }

    fn lock(&self) -> MutexGuard<'_, Inner> {
        self.0.lock()
    }

    /// Makes the oldest `count` pending writes durable.
    fn sync_first(&self, count: usize) {
        let mut dones: Vec<Done> = Vec::new();
        let mut inner = self.lock();
        let count = count.min(inner.pending.len());
        let jobs: Vec<Job> = inner.pending.drain(..count).collect();
        for job in jobs {
            inner.durable.perform(job.write);
            dones.push(job.done);
        }
        drop(inner);
        dones.into_iter().for_each(|done| done());
    }
}

impl std::fmt::Debug for MemoryDisk {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let inner = self.lock();
        write!(
            f,
            "MemoryDisk({} entries, {} pending)",
            inner.durable.log.len(),
            inner.pending.len()
        )
    }
}

/// An open log on a [`MemoryDisk`].
pub(crate) struct MemoryIo {
    life: u64,
    disk: MemoryDisk,
    fatal: Fatal,
}

impl MemoryIo {
    /// The same, which tells of a write that fails.
    pub(crate) fn telling(self, fatal: Fatal) -> Self {
        Self { fatal, ..self }
    }

    /// Takes a job, unless this life is over. Errors: the write fails, and with it this life.
    fn accept(&self, job: Job) -> io::Result<Option<SyncPolicy>> {
        let mut inner = self.disk.lock();
        if inner.life != self.life {
            return Ok(None);
        }
        let Err((why, lands)) = inner.begin_write() else {
            inner.pending.push(job);
            return Ok(Some(inner.policy));
        };
        inner.life += 1;
        let before: Vec<Job> = std::mem::take(&mut inner.pending);
        if lands {
            before.into_iter().chain([job]).for_each(|job| inner.durable.perform(job.write));
        }
        Err(why)
    }
}

#[async_trait]
impl LogIo for MemoryIo {
    async fn write(&self, job: Job) {
        let policy = match self.accept(job) {
            Ok(Some(policy)) => policy,
            Ok(None) => return,
            Err(why) => return self.fatal.raise("a write to the log", &why),
        };
        match policy {
            SyncPolicy::Immediate => self.disk.sync(),
            SyncPolicy::Manual => {}
            SyncPolicy::After(delay) => {
                let (disk, life) = (self.disk.clone(), self.life);
                drop(Rt::spawn(async move {
                    Rt::sleep(delay).await;
                    if disk.lock().life == life {
                        disk.sync_first(1);
                    }
                }));
            }
        }
    }

    fn load(&self) -> io::Result<Stored> {
        let inner = self.disk.lock();
        let image = &inner.durable;
        Ok(Stored {
            vote: image.vote.clone(),
            committed: image.committed.clone(),
            purged: image.purged.clone(),
            last: image.log.last_key_value().map(|(index, bytes)| (*index, bytes.clone())),
        })
    }

    fn read(&self, from: u64, to: u64, max_bytes: usize) -> io::Result<Vec<(u64, Bytes)>> {
        if from >= to {
            return Ok(Vec::new());
        }
        let mut bytes = 0;
        let within = |(_, value): &(&u64, &Bytes)| {
            let first = bytes == 0;
            bytes += value.len();
            first || bytes <= max_bytes
        };
        let inner = self.disk.lock();
        let entries = inner.durable.log.range(from..to).take_while(within);
        Ok(entries.map(|(index, value)| (*index, value.clone())).collect())
    }

    async fn close(&self) {
        let closing = self.disk.lock().life == self.life;
        if closing {
            self.disk.sync();
        }
    }
}
