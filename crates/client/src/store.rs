//! Keeps what a client has learned across restarts, even if its configuration is read-only.
//!
//! Each document is one file, replaced atomically in the first directory that can be written. Only
//! files of the current user are read, since they decide which CAs are trusted. None holds a key.

use std::collections::BTreeMap;
use std::fs::{self, DirBuilder, File};
use std::io::{self, Write as _};
use std::os::unix::fs::{DirBuilderExt as _, MetadataExt as _};
use std::path::{Path, PathBuf};
use std::sync::{Arc, LazyLock};

use holdfast_types::hash::Hash;
use parking_lot::{Mutex, MutexGuard};

/// How the names of the documents with members start.
pub const MEMBERS: &str = "members";

/// Texts by their names.
pub type Documents = BTreeMap<String, String>;

/// What this process could not write to any directory.
static UNWRITTEN_DOCUMENTS: LazyLock<Arc<Mutex<Documents>>> = LazyLock::new(Arc::default);

/// A client's state. Clones share it; the default is in memory only.
#[derive(Debug, Clone, Default)]
pub struct Store {
    directories: Vec<PathBuf>,
    memory: Arc<Mutex<Documents>>,
}

impl Store {
    /// The store of a client that this file configures.
    pub fn beside(file: &Path) -> Self {
        let variable =
            |name| std::env::var_os(name).filter(|value| !value.is_empty()).map(PathBuf::from);
        if let Some(directory) = variable("HOLDFAST_STATE_DIR") {
            return Self::in_directories(vec![directory]);
        }
        let home = variable("HOME").map(|home| home.join(".local/state"));
        let directories = [
            std::path::absolute(file).ok().and_then(|file| file.parent().map(Path::to_owned)),
            variable("STATE_DIRECTORY").and_then(|all| std::env::split_paths(&all).next()),
            variable("XDG_STATE_HOME").or(home).map(|state| state.join("holdfast")),
            Some(format!("/var/tmp/holdfast-{}", user()).into()),
        ];
        Self::in_directories(directories.into_iter().flatten().collect())
    }

    fn in_directories(directories: Vec<PathBuf>) -> Self {
        Self { directories, memory: Arc::clone(&UNWRITTEN_DOCUMENTS) }
    }

    /// The documents that are in no directory, for a caller that persists them elsewhere.
    pub fn in_memory_documents(&self) -> MutexGuard<'_, Documents> {
        self.memory.lock()
    }

    /// Returns the newest version of a document.
    pub(crate) fn read(&self, name: &str) -> Option<String> {
        if let Some(text) = self.in_memory_documents().get(name) {
            return Some(text.clone());
        }
        let versions =
            self.directories.iter().filter(|one| has_trusted_owner(one)).filter_map(|directory| {
                let file = File::open(document_path(directory, name)).ok()?;
                let metadata = file.metadata().ok().filter(|metadata| metadata.uid() == user())?;
                Some((metadata.modified().ok()?, io::read_to_string(file).ok()?))
            });
        versions.max().map(|(_, text)| text)
    }

    /// Replaces a document. If no directory can be written, it stays in memory.
    pub(crate) fn write(&self, name: &str, text: &str) {
        if self
            .directories
            .iter()
            .any(|directory| write_to_directory(directory, name, text).is_ok())
        {
            self.in_memory_documents().remove(name);
        } else {
            self.in_memory_documents().insert(name.to_owned(), text.to_owned());
        }
    }

    /// Tries again to write what is only in memory. Returns `false` if a restart would lose some.
    pub(crate) fn flush(&self) -> bool {
        if self.directories.is_empty() {
            return true;
        }
        let unwritten = self.in_memory_documents().clone();
        unwritten.iter().for_each(|(name, text)| self.write(name, text));
        self.in_memory_documents().is_empty()
    }
}

/// Names a document after the configuration that it extends, so that another one starts afresh.
pub(crate) fn document_name(kind: &str, configuration: &str) -> String {
    format!("{kind}-{:.24}", Hash::of(configuration.as_bytes()).to_string())
}

fn user() -> u32 {
    rustix::process::geteuid().as_raw()
}

fn document_path(directory: &Path, name: &str) -> PathBuf {
    directory.join(format!(".holdfast-{}-{name}", user()))
}

/// Whether this user or root owns a directory. Anyone can create one in `/var/tmp`.
fn has_trusted_owner(directory: &Path) -> bool {
    fs::symlink_metadata(directory).is_ok_and(|metadata| [0, user()].contains(&metadata.uid()))
}

/// Unlike [`holdfast_host::replace_files`], this needs no lock, and neither follows a link nor keeps
/// the old owner: several commands may write at once, in a directory that other users can write.
fn write_to_directory(directory: &Path, name: &str, text: &str) -> io::Result<()> {
    DirBuilder::new().recursive(true).mode(0o700).create(directory)?;
    if !has_trusted_owner(directory) {
        return Err(io::ErrorKind::PermissionDenied.into());
    }
    let prefix = format!(".holdfast-draft-{}-{name}.", user());
    let mut draft = tempfile::NamedTempFile::with_prefix_in(&prefix, directory)?;
    draft.write_all(text.as_bytes())?;
    draft.as_file().sync_all()?;
    match draft.persist(document_path(directory, name)) {
        Ok(_) => remove_temporary_files(directory, &prefix),
        // A concurrent write has succeeded and removed this draft, so it counts as the later one.
        Err(failed) if failed.error.kind() == io::ErrorKind::NotFound => {}
        Err(failed) => return Err(failed.error),
    }
    File::open(directory)?.sync_all()
}

/// Removes the drafts that killed processes have left, as far as possible.
fn remove_temporary_files(directory: &Path, prefix: &str) {
    for entry in fs::read_dir(directory).into_iter().flatten().flatten() {
        if entry.file_name().to_string_lossy().starts_with(prefix) {
            drop(fs::remove_file(entry.path()));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_link_in_place_of_a_document_is_replaced_and_not_followed() {
        let dir = tempfile::tempdir().unwrap();
        let other = dir.path().join("other");
        fs::write(&other, "kept").unwrap();
        std::os::unix::fs::symlink(&other, document_path(dir.path(), MEMBERS)).unwrap();
        write_to_directory(dir.path(), MEMBERS, "a1").unwrap();
        assert_eq!(fs::read_to_string(other).unwrap(), "kept");
    }

    #[test]
    fn a_document_stays_in_memory_until_some_directory_can_be_written() {
        let dir = tempfile::tempdir().unwrap();
        let blocked = ["first", "second"].map(|name| dir.path().join(name));
        blocked.iter().for_each(|path| fs::write(path, "").unwrap());
        let start = || Store { directories: blocked.to_vec(), memory: Arc::default() };
        let store = start();
        store.write("members", "a1");
        assert_eq!(store.read("members").as_deref(), Some("a1"));
        assert!(!store.flush());
        assert_eq!(start().read("members"), None);

        fs::remove_file(&blocked[1]).unwrap();
        assert!(store.flush());
        assert_eq!(start().read("members").as_deref(), Some("a1"));
    }

    #[test]
    fn a_write_removes_the_drafts_of_its_document_only() {
        let dir = tempfile::tempdir().unwrap();
        let draft = |name| dir.path().join(format!(".holdfast-draft-{}-{name}.a1B2c3", user()));
        let drafts = [MEMBERS, "members-2"].map(draft);
        drafts.iter().for_each(|path| fs::write(path, "").unwrap());
        write_to_directory(dir.path(), MEMBERS, "a1").unwrap();
        assert_eq!(drafts.map(|path| path.exists()), [false, true]);
    }
}
