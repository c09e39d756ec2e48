//! Appends changes to a journal beside a large last-known-good file, instead of rewriting the file.
//!
//! ```text
//! entry:   length u32 │ SHA-256 of the file's prefix and the payload │ payload     (little endian)
//! payload: logic version u32 │ position and changed data │ removed zones, names and external names
//! ```
//!
//! The checksum binds an entry to one file, so a journal that outlives its file has no effect. Each
//! entry is synced before the next is written, so a crash can tear only the last one. A process
//! appends only to the journal of a file that it wrote itself, and never after a failure.

use std::fs::{File, OpenOptions};
use std::io::{self, Read as _};
use std::os::unix::fs::FileExt as _;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use holdfast_failover::answers::Answers;
use holdfast_types::{DnsName, stored};

use crate::view::lkg::{self, SavedFile};

/// Files below this size have no journal, because rewriting them is cheap.
const MIN_FILE_BYTES: u64 = 64 << 10;
/// The space that is reserved with a file covers a journal of its size divided by this.
const JOURNAL_SPACE_DIVISOR: u64 = 8;

/// The changed data, followed by the removed zones, names and external names.
type AnswerChanges = (Answers, Vec<DnsName>, Vec<DnsName>, Vec<DnsName>);

/// The journal of a file that this process has written.
#[derive(Debug)]
pub(super) struct Journal {
    /// The view that the file and the journal hold together.
    view: Arc<Answers>,
    length: u64,
}

impl Journal {
    /// Starts the journal of a file that holds `view`; `None` if the file is too small for one.
    pub(super) fn start(file: &SavedFile, view: Arc<Answers>) -> Option<Self> {
        (file.size_bytes() >= MIN_FILE_BYTES).then_some(Self { view, length: 0 })
    }

    /// Durably appends the changes up to `view`; `None` if the file must be rewritten instead.
    pub(super) fn append(self, file: &SavedFile, view: Arc<Answers>) -> Option<Self> {
        let entry = encode_entry(&file.prefix, &diff_views(&self.view, &view)?)?;
        let length = self.length + entry.len() as u64;
        if !reserve_journal_space(file, length) {
            return None;
        }
        if let Err(error) = self.write(file, &entry) {
            tracing::debug!(%error, "cannot append to the journal; rewriting the last-known-good file");
            return None;
        }
        Some(Self { view, length })
    }

    fn write(&self, file: &SavedFile, entry: &[u8]) -> io::Result<()> {
        if !file.matches_file_on_disk()? {
            return Err(io::Error::other("another process changed the file"));
        }
        let is_first = self.length == 0;
        let path = journal_path(&file.path);
        let journal = OpenOptions::new().write(true).create(true).truncate(is_first).open(path)?;
        if journal.metadata()?.len() != self.length {
            return Err(io::Error::other("another process changed the journal"));
        }
        journal.write_all_at(entry, self.length)?;
        journal.sync_data()?;
        if is_first {
            File::open(lkg::directory_of(&file.path))?.sync_all()?;
        }
        Ok(())
    }
}

/// Returns `true` if a journal may grow to `length`, and could then be compacted on a full disk.
///
/// A site outage changes most of a file, so a lower limit would rewrite it during the failover.
fn reserve_journal_space(file: &SavedFile, length: u64) -> bool {
    length <= file.size_bytes() / JOURNAL_SPACE_DIVISOR
        || (length <= file.size_bytes() && file.reserve_space_for_next_file(length))
}

pub(super) fn journal_path(file: &Path) -> PathBuf {
    lkg::with_suffix(file, ".journal")
}

/// Reads the journal of a file. An absent journal is empty.
pub(super) fn read(file: &Path) -> io::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    match File::open(journal_path(file)) {
        Ok(journal) => journal.take(lkg::MAX_FILE).read_to_end(&mut bytes).map(|_| bytes),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(bytes),
        Err(error) => Err(error),
    }
}

/// Applies a journal to the view of the file with this prefix. Errors: how the journal is damaged.
pub(super) fn replay(
    view: &mut Answers,
    prefix: &[u8],
    mut journal: &[u8],
) -> Result<(), &'static str> {
    let mut has_gap = false;
    while let Some((checksum, payload)) = take_entry(&mut journal) {
        if checksum != lkg::digest(prefix, payload) {
            has_gap = true;
        } else if has_gap {
            return Err("a journal entry has a wrong checksum");
        } else {
            apply(
                view,
                decode(payload).ok_or("this release cannot read one of its journal entries")?,
            );
        }
    }
    Ok(())
}

fn encode_entry(prefix: &[u8], changes: &AnswerChanges) -> Option<Vec<u8>> {
    let version = changes.0.logic_version;
    let mut payload = version.to_le_bytes().to_vec();
    payload.extend(stored::encode_at(changes, version));
    let length = u32::try_from(payload.len()).ok()?.to_le_bytes();
    Some([&length[..], &lkg::digest(prefix, &payload)[..], &payload[..]].concat())
}

/// Removes the first entry from `journal`, and returns its checksum and payload.
fn take_entry<'a>(journal: &mut &'a [u8]) -> Option<([u8; 32], &'a [u8])> {
    let (length, rest) = journal.split_first_chunk::<4>()?;
    let (checksum, rest) = rest.split_first_chunk::<32>()?;
    let (payload, rest) = rest.split_at_checked(u32::from_le_bytes(*length) as usize)?;
    *journal = rest;
    Some((*checksum, payload))
}

fn decode(payload: &[u8]) -> Option<AnswerChanges> {
    let (version, body) = payload.split_first_chunk::<4>()?;
    let version = u32::from_le_bytes(*version);
    if version > stored::LOGIC_VERSION { None } else { stored::decode(body, version) }
}

/// Returns the changes between two views; `None` if they differ in a part that entries omit.
fn diff_views(old: &Answers, new: &Answers) -> Option<AnswerChanges> {
    if old.logic_version != new.logic_version
        || old.generation != new.generation
        || old.tsig_keys != new.tsig_keys
        || old.owners != new.owners
    {
        return None;
    }
    let (zones, removed_zones) = old.zones.delta_to(&new.zones);
    let (names, removed_names) = old.names.delta_to(&new.names);
    let (external, removed_external) = old.external.delta_to(&new.external);
    let changed = Answers {
        zones,
        names,
        external,
        tsig_keys: Arc::default(),
        owners: Arc::default(),
        ..new.clone()
    };
    Some((changed, removed_zones, removed_names, removed_external))
}

fn apply(view: &mut Answers, (mut next, zones, names, external): AnswerChanges) {
    let old = std::mem::take(view);
    next.zones = old.zones.with_delta(&next.zones, &zones);
    next.names = old.names.with_delta(&next.names, &names);
    next.external = old.external.with_delta(&next.external, &external);
    *view = Answers { tsig_keys: old.tsig_keys, owners: old.owners, ..next };
}

#[cfg(test)]
mod tests;
