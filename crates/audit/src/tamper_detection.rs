//! Detects tampering with the audit store, and keeps each finding until it is reported.
//!
//! | what happened on disk | how it is found |
//! |---|---|
//! | sled or the last records are damaged | the store is set aside when it is opened |
//! | sled drops writes that fail its checksums, or an older store takes its place | [`Witness`] |
//! | the directory was removed | it is absent, although the agent has run |
//! | an older record was changed or removed | [`AuditLog::scrub`] |
//!
//! The witness is a file with the last durable head. It is written after the store's sync, and is
//! not synced itself. So after any crash it is behind the store, or torn and ignored: a crash
//! raises nothing. Whoever rewrites store and witness together is found by the other replicas, and
//! by checkpoints.
//!
//! Alterations are kept in `<dir>.alterations`, beside the store that may be set aside.

use std::fs::{self, File, OpenOptions};
use std::io::Write as _;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use holdfast_host::{Durability, FileMode, replace_file};
use holdfast_state::audit::chain::{Hash, Head, Link};
use holdfast_types::Timestamp;
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};

use crate::log::AuditLog;
use crate::merkle_tree::TreeError;
use crate::position::Position;
use crate::shared::Health;
use crate::store::AuditStore;

/// Name of the witness in the store's directory.
const WITNESS: &str = "reached";
/// Most alterations that are kept.
const MOST_KEPT: usize = 32;
/// Records that one step of a scrub reads.
const SCRUB_RECORDS: u64 = if cfg!(test) { 8 } else { 4096 };

/// Records that a store had stored, and no longer held.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Alteration {
    /// First record that was lost, changed or replaced.
    pub first: u64,
    /// Last such record; `None` if nobody knows how many the store had.
    pub last: Option<u64>,
    /// How it showed.
    pub reason: String,
    /// Time at which the group recorded it; `None` until then.
    pub told_at: Option<Timestamp>,
}

impl Alteration {
    pub(crate) fn new(first: u64, last: Option<u64>, reason: impl Into<String>) -> Self {
        Self { first, last, reason: reason.into(), told_at: None }
    }
}

/// The alterations of one store.
#[derive(Debug, Default)]
pub(crate) struct Alterations {
    /// `None` for a store without a directory. Locked while it is written.
    file: Mutex<Option<PathBuf>>,
    known: Mutex<Vec<Alteration>>,
}

impl Alterations {
    /// Reads those of the store in `dir`.
    pub(crate) fn beside(dir: &Path) -> Self {
        let file = with_ending(dir, ".alterations");
        let known = fs::read(&file).ok().and_then(|bytes| serde_json::from_slice(&bytes).ok());
        Self { file: Mutex::new(Some(file)), known: Mutex::new(known.unwrap_or_default()) }
    }

    /// Adds an alteration, unless it already waits to be told.
    pub(crate) fn note(&self, alteration: Alteration) {
        let Alteration { first, last, reason, .. } = &alteration;
        tracing::error!(first, last, reason, "stored audit records were altered or removed");
        self.change(|known| {
            if !known.contains(&alteration) {
                known.push(alteration);
            }
            if known.len() > MOST_KEPT {
                known.remove(known.iter().position(|one| one.told_at.is_some()).unwrap_or(0));
            }
        });
    }

    fn change(&self, change: impl FnOnce(&mut Vec<Alteration>)) {
        let file = self.file.lock();
        change(&mut self.known.lock());
        let bytes = serde_json::to_vec(&*self.known.lock()).expect("plain data always makes JSON");
        if let Some(path) = file.as_deref()
            && let Err(error) =
                replace_file(path, &bytes, FileMode::Masked(0o666), Durability::Synced)
        {
            tracing::warn!(%error, "cannot save audit tampering findings; keeping them in memory only");
        }
    }
}

fn with_ending(path: &Path, ending: &str) -> PathBuf {
    let mut name = path.as_os_str().to_owned();
    name.push(ending);
    name.into()
}

/// Remembers, outside sled, how far the store was durable.
#[derive(Debug, Default)]
pub(crate) struct Witness {
    /// `None` for a store without a directory.
    file: Option<PathBuf>,
    /// `None` if the store is new, or from a release without a witness.
    reached: Option<Head>,
    pub(crate) alterations: Arc<Alterations>,
}

impl Witness {
    /// Reads the witness of the store in `dir`, before that is opened.
    pub(crate) fn of(dir: &Path, must_exist: bool) -> Self {
        let alterations = Arc::new(Alterations::beside(dir));
        if must_exist && matches!(dir.try_exists(), Ok(false)) {
            alterations.note(Alteration::new(1, None, "the audit store's directory was missing"));
        }
        let file = dir.join(WITNESS);
        let reached = fs::read(&file).ok().as_deref().and_then(decode);
        Self { file: Some(file), reached, alterations }
    }

    /// The last record that the store is known to have synced, or 0.
    pub(crate) fn synced(&self) -> u64 {
        self.reached.map_or(0, |head| head.length)
    }

    /// Notes that the whole store is about to be set aside.
    pub(crate) fn lose_all(&mut self, damage: &str) {
        let last = self.reached.take().map(|head| head.length);
        let reason = format!("the store was set aside: {damage}");
        self.alterations.note(Alteration::new(1, last, reason));
    }

    /// Compares a store that was just opened with what it had reached, and follows it from there.
    pub(crate) fn compare(&mut self, store: &dyn AuditStore, position: &Position) {
        if let Some(Head { length, hash }) = self.reached {
            let end = position.head.length;
            let stored = store.get(length).ok().flatten();
            if end < length {
                let reason = format!(
                    "the audit store ends at record {end}, but {length} records had been written \
                     to disk"
                );
                self.alterations.note(Alteration::new(end + 1, Some(length), reason));
            } else if stored.as_deref().and_then(Link::read).is_some_and(|link| link.hash != hash) {
                let reason =
                    format!("audit record {length} has changed since it was written to disk");
                self.alterations.note(Alteration::new(1, Some(length), reason));
            }
        }
        self.follow(position.head);
        // A witness that went back must not come forward again by a power cut.
        if let Some(Ok(file)) = self.file.as_deref().map(File::open) {
            drop(file.sync_all());
        }
    }

    /// Notes a head that the store has synced.
    pub(crate) fn follow(&mut self, head: Head) {
        if self.reached.replace(head) == Some(head) {
            return;
        }
        let Some(path) = &self.file else { return };
        let file = OpenOptions::new().write(true).create(true).truncate(false).open(path);
        if let Err(error) = file.and_then(|mut file| file.write_all(&encode(head))) {
            tracing::debug!(%error, "cannot update the audit store's tamper-detection file");
        }
    }
}

/// Length (8 bytes), hash (32), and the SHA-256 of both.
fn encode(head: Head) -> Vec<u8> {
    let content = [&head.length.to_be_bytes()[..], &head.hash.0].concat();
    [&content[..], &Hash::of(&content).0].concat()
}

fn decode(bytes: &[u8]) -> Option<Head> {
    let (length, rest) = bytes.split_first_chunk()?;
    let head = Head { length: u64::from_be_bytes(*length), hash: Hash(*rest.first_chunk()?) };
    (encode(head) == bytes).then_some(head)
}

/// Result of one step of a scrub.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Scrubbed {
    /// All records up to this head are good, and more follow.
    Reached(Head),
    /// All records are good.
    Whole,
    /// The log is halted, awaits records or lacks the room to open a segment, so nothing can be said.
    Postponed,
    /// The first bad record.
    Found(Alteration),
}

impl AuditLog {
    /// Returns the latest alterations of the store, the oldest first. Does not touch the disk.
    pub fn alterations(&self) -> Vec<Alteration> {
        self.altered().known.lock().clone()
    }

    /// Adds what a scrub found to the alterations. Blocks on the disk.
    pub fn note_alteration(&self, alteration: Alteration) {
        self.altered().note(alteration);
    }

    /// Notes that the group has recorded an alteration. Blocks on the disk.
    pub fn note_told(&self, alteration: &Alteration, at: Timestamp) {
        self.altered().change(|known| {
            let told = known.iter_mut().filter(|one| **one == *alteration);
            told.for_each(|one| one.told_at = Some(at));
        });
    }

    /// Checks the next few stored records after `before`, which begins as `Head::EMPTY`. Blocks on the disk.
    pub fn scrub(&self, before: Head) -> Scrubbed {
        let Position { base, head: end, .. } = self.position();
        let before = if before.length < base.length { base } else { before };
        if before.length >= end.length {
            return if before == end { Scrubbed::Whole } else { Scrubbed::Postponed };
        }
        let length = end.length.min(before.length + SCRUB_RECORDS);
        let read = self.hashes(before, length);
        // The hash of a stub proves nothing; this compares stubs with their records of pruning.
        let verified = read.is_ok().then(|| self.verify(before.length + 1..=length, None));
        if self.health() != Health::Writable {
            return Scrubbed::Postponed;
        }
        if let Some(bad) = verified.and_then(|verified| verified.ok()?.finding) {
            return Scrubbed::Found(Alteration::new(
                bad.sequence,
                Some(bad.sequence),
                bad.to_string(),
            ));
        }
        let (first, last, reason) = match read.map(|hashes| hashes[hashes.len() - 1]) {
            Ok(hash) if length < end.length => return Scrubbed::Reached(Head { length, hash }),
            Ok(hash) if hash == end.hash => return Scrubbed::Whole,
            Ok(_) => {
                (1, length, "the last audit record does not match the stored head hash".to_owned())
            }
            Err(error @ TreeError::Altered { sequence, .. }) => {
                (sequence, sequence, error.to_string())
            }
            Err(TreeError::Store(error)) if error.is_full() => return Scrubbed::Postponed,
            Err(error) => (before.length + 1, length, error.to_string()),
        };
        Scrubbed::Found(Alteration::new(first, Some(last), reason))
    }
}
