//! The file `offline` in the data directory, which is replaced as a whole.
//!
//! ```text
//! "HOLDFOFF" │ logic version of the body, u32 little endian │ SHA-256 of version and body │ body
//! ```

use std::io::ErrorKind;
use std::path::Path;

use holdfast_state::audit::chain::Hash;
use holdfast_state::audit::spool::Deed;
use holdfast_state::{Actor, State};
use holdfast_types::seam::Entropy as _;
use holdfast_types::{Timestamp, stored};

use super::ledger::OfflineBook;
use crate::context::clock::SystemEntropy;

pub(super) const FILE: &str = "offline";
/// Where a file that cannot be used is kept for people.
pub(super) const SET_ASIDE: &str = "offline.damaged";
const MAGIC: &[u8] = b"HOLDFOFF";

/// Why a file gives no book.
#[derive(Debug)]
pub(super) enum LoadError {
    /// It never will.
    Useless(String),
    /// It may later, or in another program.
    Closed(String),
}

/// Returns the book of this cluster; `None` if there is no file.
pub(super) fn read(data_dir: &Path, cluster: &str) -> Result<Option<OfflineBook>, LoadError> {
    let path = data_dir.join(FILE);
    let bytes = match std::fs::read(&path) {
        Ok(bytes) => bytes,
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(None),
        Err(error) => return Err(LoadError::Closed(format!("{}: {error}", path.display()))),
    };
    let damaged = || LoadError::Useless("it is damaged".into());
    let rest = bytes.strip_prefix(MAGIC).ok_or_else(damaged)?;
    let (version, rest) = rest.split_first_chunk::<4>().ok_or_else(damaged)?;
    let (sum, body) = rest.split_first_chunk::<32>().ok_or_else(damaged)?;
    if sum_of(*version, body) != Hash(*sum) {
        return Err(damaged());
    }
    let version = u32::from_le_bytes(*version);
    if version > State::LOGIC_VERSION {
        return Err(LoadError::Closed(format!(
            "the file was written by a newer version ({})",
            path.display()
        )));
    }
    let book: OfflineBook = stored::decode(body, version).ok_or_else(damaged)?;
    if book.cluster != cluster {
        return Err(LoadError::Useless(format!("it belongs to cluster {}", book.cluster)));
    }
    Ok(Some(book))
}

/// As [`read`], but a useless file is set aside, and a new book says so. Errors: why it is closed.
pub(super) fn read_or_set_aside(
    data_dir: &Path,
    cluster: &str,
    now: Timestamp,
) -> Result<Option<OfflineBook>, String> {
    let why = match read(data_dir, cluster) {
        Ok(book) => return Ok(book),
        Err(LoadError::Closed(why)) => return Err(why),
        Err(LoadError::Useless(why)) => why,
    };
    let copied = std::fs::copy(data_dir.join(FILE), data_dir.join(SET_ASIDE));
    copied.map_err(|error| {
        format!("the file {FILE} is unusable ({why}), and cannot be copied to {SET_ASIDE}: {error}")
    })?;
    let message = format!(
        "the file {FILE} was set aside as {SET_ASIDE}, because {why}; its offline overrides and audit events are lost"
    );
    tracing::error!("{message}");
    let mut book = OfflineBook::new(cluster, SystemEntropy.next_u64());
    let deed = Deed::offline_data_loss(message);
    book.record(now, Actor::system(), deed).expect("a new book has room");
    write(data_dir, &book)?;
    Ok(Some(book))
}

/// Replaces the file; it is durable on return. Errors: the system's.
pub(super) fn write(data_dir: &Path, book: &OfflineBook) -> Result<(), String> {
    let encoded = stored::encode(book, State::LOGIC_VERSION);
    let version = encoded.version.to_le_bytes();
    let sum = sum_of(version, &encoded.bytes).0;
    let bytes = [MAGIC, version.as_slice(), sum.as_slice(), encoded.bytes.as_slice()].concat();
    let written = holdfast_consensus::replace_file(data_dir, FILE, &bytes);
    written.map_err(|error| format!("{}: {error}", data_dir.join(FILE).display()))
}

fn sum_of(version: [u8; 4], body: &[u8]) -> Hash {
    Hash::of(&[version.as_slice(), body].concat())
}
