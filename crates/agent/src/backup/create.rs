//! Takes a backup of this agent's applied state, with or without a quorum.
//!
//! ```text
//! group ─ shared copy ─▶ blocking thread: hash, encode, compress, encrypt ─▶ writer
//! audit store ─ page by page ──────┘
//! ```
//!
//! Only the copy holds the state's lock, and it shares all large collections. So Raft never waits.

mod stream;

use std::io::Write;
use std::time::Duration;

pub(crate) use holdfast_api::backup::Since;
use holdfast_audit::AuditLog;
use holdfast_backup::{BackupHeader, BackupMetadata, EncryptionKeys, WriteError, Written};
use holdfast_consensus::Group;
use holdfast_seal::Sealer;
use holdfast_state::Snapshot;
use holdfast_state::audit::chain::Head;
use holdfast_watch::WatchExt as _;

pub(crate) use stream::BackupStreamer;

/// How long the records of the state may be on their way to the audit store.
const ON_THE_WAY: Duration = Duration::from_secs(2);
/// Bytes of audit records that are in memory at once.
const PAGE_BYTES: usize = 1 << 20;

/// Why a backup could not be created.
#[derive(Debug, thiserror::Error)]
pub(crate) enum CreateBackupError {
    /// The agent has applied nothing.
    #[error("this agent has no copy of the cluster state")]
    NoState,
    /// The head of the earlier backup is not in this agent's chain.
    #[error(
        "the earlier backup ends with audit record {}, which is not in this agent's chain: \
         the backup is newer, belongs to another cluster, or predates a restore", .0.length
    )]
    NotInChain(Head),
    /// The audit store lacks records of the state.
    #[error("this agent's audit store is incomplete: {0}")]
    Audit(String),
    /// The backup cannot be written.
    #[error("the backup cannot be written: {0}")]
    Write(#[from] WriteError),
}

/// Takes backups of one agent.
#[derive(Debug, Clone)]
pub(crate) struct BackupCreator {
    group: Group,
    audit: AuditLog,
    sealer: Sealer,
    cluster: String,
    agent: String,
}

/// A copy of the state whose audit records are in the store.
struct PreparedBackup {
    state: Snapshot,
    circumstances: BackupMetadata,
    audit: AuditLog,
}

impl BackupCreator {
    pub(crate) fn new(
        group: Group,
        audit: AuditLog,
        sealer: Sealer,
        cluster: String,
        agent: String,
    ) -> Self {
        Self { group, audit, sealer, cluster, agent }
    }

    /// Writes a backup to `out`, which the caller makes durable.
    pub(crate) async fn take<W: Write + Send + 'static>(
        &self,
        locks: EncryptionKeys,
        since: Since,
        out: W,
    ) -> Result<(Written, W), CreateBackupError> {
        self.prepare(since).await?.write(locks, out).await
    }

    async fn prepare(&self, since: Since) -> Result<PreparedBackup, CreateBackupError> {
        // Read before the copy, so that the state is no older than they say.
        let quorum = self.group.status().read(|status| status.quorum_ok);
        let known_until = self.group.known_until();
        let state = self.group.applied_state();
        if state.index == 0 {
            return Err(CreateBackupError::NoState);
        }
        let (audit, head) = (self.audit.clone(), state.audit);
        if since != Since::Now && audit.halted().is_none() {
            let mut durable = audit.durable();
            let arrived = durable.wait_for(|durable| durable.sequence >= head.length);
            // What has not arrived is found missing below.
            let _ = tokio::time::timeout(ON_THE_WAY, arrived).await;
        }
        let (audit_base, audit_after) = beside(move || heads(&audit, since, head)).await?;
        let circumstances = BackupMetadata {
            cluster: self.cluster.clone(),
            agent: self.agent.clone(),
            taken_at: self.group.time(),
            known_until,
            quorum,
            audit_base,
            audit_after,
        };
        Ok(PreparedBackup { state, circumstances, audit: self.audit.clone() })
    }
}

impl PreparedBackup {
    async fn write<W: Write + Send + 'static>(
        self,
        locks: EncryptionKeys,
        mut out: W,
    ) -> Result<(Written, W), CreateBackupError> {
        let Self { state, circumstances, audit } = self;
        beside(move || {
            let (header, last) = (BackupHeader::of(&state, circumstances), state.audit.length);
            let mut records = |first: u64| {
                audit.read(first..=last, PAGE_BYTES).map_err(|error| error.to_string())
            };
            let written = holdfast_backup::write(&mut out, &locks, header, &state, &mut records)?;
            Ok((written, out))
        })
        .await
    }
}

/// Works on a blocking thread.
async fn beside<T: Send + 'static>(
    work: impl FnOnce() -> Result<T, CreateBackupError> + Send + 'static,
) -> Result<T, CreateBackupError> {
    let done = tokio::task::spawn_blocking(work).await;
    done.map_err(|ended| WriteError::Output(ended.into()))?
}

/// Returns the head before the agent's chain, and the one before the records of the backup.
fn heads(audit: &AuditLog, since: Since, head: Head) -> Result<(Head, Head), CreateBackupError> {
    let base = match head_at(audit, (audit.first_sequence() - 1).min(head.length), head) {
        Ok(base) => base,
        Err(_) if since == Since::Now => Head::EMPTY,
        Err(error) => return Err(error),
    };
    let after = match since {
        Since::Base => base,
        Since::Now => return Ok((base, head)),
        Since::Head(earlier) => {
            let is_within = (base.length..=head.length).contains(&earlier.length);
            if !is_within || head_at(audit, earlier.length, head)? != earlier {
                return Err(CreateBackupError::NotInChain(earlier));
            }
            earlier
        }
    };
    let is_wanted = |first: u64, last: u64| last > after.length && first <= head.length;
    match audit.missing(head).filter(|hole| is_wanted(*hole.start(), *hole.end())) {
        Some(hole) => Err(CreateBackupError::Audit(format!(
            "records {} to {} are missing",
            hole.start(),
            hole.end()
        ))),
        None => Ok((base, after)),
    }
}

/// Returns the head of the chain's first `length` records, which the next record names.
fn head_at(audit: &AuditLog, length: u64, head: Head) -> Result<Head, CreateBackupError> {
    if length == 0 {
        return Ok(Head::EMPTY);
    }
    if length == head.length {
        return Ok(head);
    }
    let next = length + 1;
    let records =
        audit.read(next..=next, 0).map_err(|error| CreateBackupError::Audit(error.to_string()))?;
    let lacked = || CreateBackupError::Audit(format!("audit record {next} is missing"));
    Ok(Head { length, hash: records.first().ok_or_else(lacked)?.previous })
}
