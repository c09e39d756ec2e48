//! Commands that create, verify and restore backups. Reading a backup needs no cluster.

mod bundle;
mod create;
mod destination;
mod keys;
pub(crate) mod newest;
pub(crate) mod restore;
pub(crate) mod schedule;
mod verify;

use holdfast_backup::{BackupHeader, SeriesError};

pub(crate) use self::keys::Keys;
use crate::failure::Failure;
use crate::humanize;
use crate::options::StaleArgs;
use crate::session::{Outcome, Session};

/// Commands for backups.
#[derive(Debug, clap::Subcommand)]
pub(crate) enum BackupCommand {
    /// Save the state and the audit log to an encrypted file. Works without a quorum.
    Create(create::Args),
    /// Verify a backup or a series of backups, and show the contents. Works without a cluster.
    Verify(verify::Args),
    /// Pack keys, certificates and configuration files into one encrypted file. Works without a cluster.
    Bundle(bundle::Args),
    /// List the newest scheduled backups and whether their restore was rehearsed.
    List(StaleArgs),
    /// Show the backup schedule, the last restore rehearsal and any failures.
    Status(schedule::StatusArgs),
}

/// Runs the command.
pub(crate) async fn run(command: BackupCommand, session: &Session) -> Outcome {
    match command {
        BackupCommand::Create(args) => create::run(&args, session).await,
        BackupCommand::Verify(args) => verify::run(&args, session),
        BackupCommand::Bundle(args) => bundle::run(&args, session),
        BackupCommand::List(args) => schedule::list(&args, session).await,
        BackupCommand::Status(args) => schedule::status(&args, session).await,
    }
}

/// The failure for a backup that is refused.
pub(crate) fn refused(error: SeriesError) -> Failure {
    Failure::error(format!("cannot use {error}")).next(error.next_step())
}

/// A warning about a backup that no quorum confirmed.
fn staleness(header: &BackupHeader) -> Option<String> {
    (!header.quorum).then(|| {
        format!(
            "{} had no quorum: its state is from {}, {} before the backup; later changes may be missing",
            header.agent,
            humanize::moment(header.known_until.0),
            humanize::duration(holdfast_types::time::millis(header.age())),
        )
    })
}

/// The audit records of a backup: `audit records 1 to 40`.
fn records(after: u64, last: u64) -> String {
    if after == last {
        "no audit records".to_owned()
    } else {
        format!("audit records {} to {last}", after + 1)
    }
}
