//! Restores a backup on this agent: makes the restored state and its audit store, and stages both.
//!
//! ```text
//! restore.new/audit ─whole─▶ restore-GENERATION/audit ─the group's order, at the next start─▶ audit
//!                                                    audit ─▶ audit.before-restore-GENERATION
//! ```
//!
//! The audit store is filled before the order, so a restore starts in the same time whatever the
//! length of the chain. The group stages its seed last, so an order always finds that store.

use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use futures_util::StreamExt as _;
use holdfast_api::backup::restore_backend::{
    BackupRecords, NoRestore, OfferedBackup, Restorer, Staged,
};
use holdfast_audit::AuditLog;
use holdfast_consensus::{Group, RestoreError, Storage, at_length, ordered_restore};
use holdfast_seal::SealingKeys;
use holdfast_state::audit::chain::{Head, Record};
use holdfast_state::backup::restoration::{RestoreOrder, RestoredBackup};
use holdfast_state::{Snapshot, State};
use holdfast_types::stored;
use tokio::sync::Mutex;

use crate::context::data_dir_lock::released;

/// The folder in which an audit store is filled.
const FILLING: &str = "restore.new";
/// The begin of the name of a folder with a whole one.
const FILLED: &str = "restore-";
/// The time in which a closed audit store has to let go of its files.
const CLOSING: Duration = Duration::from_secs(30);

/// Stages and requests restores on this agent. Clones share one lock.
#[derive(Clone)]
pub(crate) struct BackupRestorer {
    group: Group,
    keys: SealingKeys,
    data_dir: PathBuf,
    /// Held while a backup is staged.
    turn: Arc<Mutex<()>>,
}

fn not_stored(error: impl Into<Box<dyn std::error::Error + Send + Sync>>) -> NoRestore {
    RestoreError::Storage(io::Error::other(error)).into()
}

#[async_trait]
impl Restorer for BackupRestorer {
    async fn stage(
        &self,
        backup: OfferedBackup,
        records: Option<BackupRecords>,
    ) -> Result<Staged, NoRestore> {
        let this = self.clone();
        let turn = self.turn.clone().lock_owned().await;
        // A client that leaves must not end the turn while files are still written.
        let staging = tokio::spawn(async move {
            let staged = this.stage_alone(backup, records).await;
            drop(turn);
            staged
        });
        staging.await.map_err(not_stored)?
    }

    fn commit(&self, generation: u64) -> Result<(), NoRestore> {
        Ok(self.group.commit_restore(generation)?)
    }
}

impl BackupRestorer {
    pub(crate) fn new(group: Group, keys: SealingKeys, data_dir: PathBuf) -> Self {
        Self { group, keys, data_dir, turn: Arc::default() }
    }

    async fn stage_alone(
        &self,
        offered: OfferedBackup,
        records: Option<BackupRecords>,
    ) -> Result<Staged, NoRestore> {
        let OfferedBackup { actor, state, agent, known_until, audit_after, reason, pause, place } =
            offered;
        let hash = at_length(|| stored::hash(&state, state.logic_version).to_string());
        if let Some((generation, _)) = self.group.restored().filter(|(_, of)| *of == hash) {
            return Ok(Staged::Already(generation));
        }
        let state = state.renumbered(self.group.id());
        let members = self.group.members_to_restore()?;
        at_length(|| self.check_keys(&state))?;
        let place = place.unwrap_or_else(|| self.group.place_restore(&state));
        let backup = RestoredBackup {
            generation: place.generation,
            state_hash: hash.clone(),
            index: state.index,
            agent,
            known_until,
            missing_records: audit_after.length,
            reason,
        };
        let at = place.at;
        let index = place.index;
        let logic_version = self.group.max_restorable_logic_version();
        let order = RestoreOrder { actor, at, index, logic_version, pause, audit_after, backup };
        let head = state.audit;
        let (state, added) = at_length(|| State::from_backup(state, &members, &order));
        if let Some(records) = records {
            let filled = self.fill(records, audit_after, head, added, state.index()).await;
            let kept = filled.and_then(|()| self.keep(place.generation).map_err(not_stored));
            if kept.is_err() {
                // What stays is removed before the next attempt.
                let _ = fs::remove_dir_all(self.data_dir.join(FILLING));
            }
            kept?;
            self.group.stage_restore(state.snapshot(), place.term, hash).await?;
            remove_staged(&self.data_dir, Some(place.generation)).map_err(not_stored)?;
        }
        Ok(Staged::Ready(place, Box::new(state)))
    }

    /// Checks that this agent can open every secret of a backup, and seal as its group did.
    fn check_keys(&self, state: &Snapshot) -> Result<(), NoRestore> {
        let mut needed = holdfast_backup::keys_needed(state).into_iter().chain(state.sealing.key);
        let lacked = needed.find(|id| self.keys.ids().all(|held| held != *id));
        lacked.map_or(Ok(()), |id| Err(NoRestore::LacksKey(id)))
    }

    /// Fills a new audit store with the backup's records between two heads, and with the `added` ones.
    async fn fill(
        &self,
        mut records: BackupRecords,
        after: Head,
        head: Head,
        added: Vec<Record>,
        index: u64,
    ) -> Result<(), NoRestore> {
        let folder = self.data_dir.join(FILLING);
        let config = holdfast_audit::Config { group: self.group.id(), ..Default::default() };
        let log = at_length(|| {
            remove(&folder).and_then(|()| fs::create_dir(&folder)).map_err(not_stored)?;
            AuditLog::open(&folder.join("audit"), &config).map_err(not_stored)
        });
        let (log, _) = log?;
        log.set_logic_version(self.group.max_restorable_logic_version());
        if after != Head::EMPTY {
            log.set_head(after, 0).await.map_err(|halted| not_stored(halted.reason))?;
            log.rebase(after).await.map_err(|halted| not_stored(halted.reason))?;
        }
        let mut reached = after;
        while let Some(part) = records.next().await {
            let part = part.map_err(NoRestore::Records)?;
            for record in &part {
                if (record.sequence, record.previous) != (reached.length + 1, reached.hash) {
                    return Err(NoRestore::Records(format!(
                        "the audit records after {} are missing",
                        reached.length
                    )));
                }
                reached = record.head();
            }
            log.append(part, 0).await.map_err(not_stored)?;
        }
        if reached != head {
            let why = format!(
                "the audit records end at {}, but the backup's state expects {}",
                reached.length, head.length
            );
            return Err(NoRestore::Records(why));
        }
        log.append(added, index).await.map_err(not_stored)?;
        log.settle().await.map_err(|halted| not_stored(halted.reason))?;
        at_length(|| drop(log));
        let closed = tokio::time::timeout(CLOSING, released(&folder)).await;
        closed.map_err(not_stored)?.map_err(not_stored)
    }

    /// Names the filled store after its generation; durable when it returns.
    fn keep(&self, generation: u64) -> io::Result<()> {
        fs::rename(self.data_dir.join(FILLING), filled(&self.data_dir, generation))?;
        File::open(&self.data_dir)?.sync_all()
    }
}

fn filled(data_dir: &Path, generation: u64) -> PathBuf {
    data_dir.join(format!("{FILLED}{generation}"))
}

fn remove(folder: &Path) -> io::Result<()> {
    match fs::remove_dir_all(folder) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        removed => removed,
    }
}

/// The generations of which a whole audit store is staged.
fn staged(data_dir: &Path) -> io::Result<Vec<u64>> {
    let names = fs::read_dir(data_dir)?.map(|entry| entry.map(|entry| entry.file_name()));
    let names = names.collect::<io::Result<Vec<_>>>()?;
    Ok(names.iter().filter_map(|name| name.to_str()?.strip_prefix(FILLED)?.parse().ok()).collect())
}

fn remove_staged(data_dir: &Path, but: Option<u64>) -> io::Result<()> {
    let mut others = staged(data_dir)?.into_iter().filter(|generation| Some(*generation) != but);
    others.try_for_each(|generation| remove(&filled(data_dir, generation)))
}

/// Puts the audit store of an ordered restore in place, before any store is opened.
pub(crate) fn take_audit(data_dir: &Path) -> io::Result<()> {
    if staged(data_dir)?.is_empty() {
        return Ok(());
    }
    let ordered = ordered_restore(&Storage::Directory(data_dir.join("raft")))?;
    ordered.map_or(Ok(()), |generation| switch(data_dir, generation))
}

/// Sets the empty cluster's store aside for that of a generation. A crash may interrupt any step.
fn switch(data_dir: &Path, generation: u64) -> io::Result<()> {
    let new = filled(data_dir, generation).join("audit");
    let used = data_dir.join("audit");
    if new.try_exists()? {
        if used.try_exists()? {
            fs::rename(&used, data_dir.join(format!("audit.before-restore-{generation}")))?;
        }
        fs::rename(&new, &used)?;
    }
    File::open(data_dir)?.sync_all()?;
    remove_staged(data_dir, None)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_restored_store_takes_its_place_once_whichever_step_was_the_last() {
        let steps: [&[(&str, &str)]; 3] = [
            &[("audit", "empty"), ("restore-7/audit", "restored"), ("restore-5/audit", "older")],
            &[("audit.before-restore-7", "empty"), ("restore-7/audit", "restored")],
            &[("audit.before-restore-7", "empty"), ("audit", "restored"), ("restore-7", "")],
        ];
        for folders in steps {
            let dir = tempfile::tempdir().expect("a directory");
            for (folder, content) in folders {
                fs::create_dir_all(dir.path().join(folder)).expect("writable");
                fs::write(dir.path().join(folder).join("db"), content).expect("writable");
            }
            take_audit(dir.path()).expect("nothing is ordered");
            assert!(staged(dir.path()).expect("readable").contains(&7));
            for _ in 0..2 {
                switch(dir.path(), 7).expect("writable");
            }
            let read = |file| fs::read_to_string(dir.path().join(file)).expect("it is there");
            assert_eq!(read("audit/db"), "restored");
            assert_eq!(read("audit.before-restore-7/db"), "empty");
            assert!(staged(dir.path()).expect("readable").is_empty());
        }
    }
}
