//! Finds the newest series of each group among files and directories of backups.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::{fs, io, slice};

use holdfast_backup::{BackupHeader, DecryptionKeys, Series};
use holdfast_state::State;

use super::refused;
use crate::failure::Failure;
use crate::progress::Progress;

/// Levels of directories that are searched, which also ends a cycle of links.
const MAX_SEARCH_DEPTH: usize = 8;

/// A verified series, with the state of its newest file.
pub(crate) struct Backup {
    pub series: Arc<Series>,
    pub state: State,
}

impl Backup {
    /// Reads every file to its end.
    pub(super) fn read(
        files: &[PathBuf],
        keys: &DecryptionKeys,
        cluster: Option<&str>,
    ) -> Result<Self, Failure> {
        let series = Series::open(files, keys, cluster).map_err(refused)?;
        let state = series.read(&mut |_| Ok(())).map_err(refused)?.state;
        Ok(Self { series: Arc::new(series), state })
    }
}

/// Lists the given files, and the `*.backup` files below the given directories.
pub(crate) fn list_backup_files(paths: &[PathBuf]) -> Result<Vec<PathBuf>, Failure> {
    let mut all = Vec::new();
    for path in paths {
        let listed = path.metadata().and_then(|found| match found.is_dir() {
            true => find_backups_in_directory(path, MAX_SEARCH_DEPTH),
            false => Ok(vec![path.clone()]),
        });
        all.extend(listed.map_err(|error| {
            Failure::error(format!("cannot read {}: {error}", path.display()))
                .next("set --restore to a backup, or a directory of backups")
        })?);
    }
    Ok(all)
}

fn find_backups_in_directory(dir: &Path, levels: usize) -> io::Result<Vec<PathBuf>> {
    let mut all = Vec::new();
    for entry in fs::read_dir(dir)? {
        let path = entry?.path();
        if path.is_dir() && levels > 1 {
            all.extend(find_backups_in_directory(&path, levels - 1)?);
        } else if path.extension().is_some_and(|extension| extension == "backup") {
            all.push(path);
        }
    }
    Ok(all)
}

/// Returns the newest backup by group name.
///
/// An unreadable file is an error, because skipping it could silently restore an older state.
pub(crate) fn load_newest_backup_per_group(
    paths: &[PathBuf],
    keys: &DecryptionKeys,
    cluster: &str,
) -> Result<BTreeMap<String, Backup>, Failure> {
    let _progress = Progress::start("reading the backups");
    let mut groups: BTreeMap<String, Vec<(PathBuf, BackupHeader)>> = BTreeMap::new();
    for file in list_backup_files(paths)? {
        let next = "check that --keys has this cluster's current keys and that this release is no \
                    older than the backup, or move that file away to use the others";
        let backup = Backup::read(slice::from_ref(&file), keys, Some(cluster))
            .map_err(|failure| failure.instead(next))?;
        let group = backup.state.snapshot().group_name().to_owned();
        groups.entry(group).or_default().push((file, backup.series.newest().clone()));
    }
    let groups = groups.into_iter();
    groups
        .map(|(group, found)| Ok((group, Backup::read(&newest_backup_chain(found), keys, None)?)))
        .collect()
}

/// The newest file, and the earlier ones that have the rest of its audit log.
fn newest_backup_chain(mut found: Vec<(PathBuf, BackupHeader)>) -> Vec<PathBuf> {
    found.sort_by_key(|(_, header)| (header.generation, header.known_until, header.index));
    let mut series = Vec::new();
    let mut next = found.last();
    while let Some((file, header)) = next {
        series.push(file.clone());
        let start = header.audit_after;
        let earlier = found.iter().filter(|(_, other)| {
            let covers_start =
                other.audit_after.length < start.length && start.length <= other.audit_head.length;
            covers_start && !header.is_whole()
        });
        next = earlier.max_by_key(|(_, other)| other.audit_head == start);
    }
    series
}
