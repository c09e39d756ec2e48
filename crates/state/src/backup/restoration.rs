//! The order to continue a lost group from its backup, and the record that it leaves.
//!
//! The lost group went on after the backup, and nobody knows how far. So the restored one skips log
//! indexes and serials, by the backup's age. Revisions, epochs and the numbers of orders are log
//! indexes, so they skip too.

use alloc::string::String;
use core::time::Duration;

use holdfast_types::time::Timestamp;
use serde::{Deserialize, Serialize};

use crate::audit::chain::Head;
use crate::log::command::Actor;

/// Log indexes that every restore skips, and those for each second of the backup's age.
const SKIPPED_INDEXES: (u64, u64) = (1 << 22, 1000);
/// The same for serials. The first number covers three recoveries by force after the backup.
const SKIPPED_SERIALS: (u64, u64) = (1 << 22, 100);
/// Most serials that are skipped, so that secondaries still see an increase (RFC 1982).
const MOST_SKIPPED_SERIALS: u32 = 1 << 30;

/// Checks the pause after a restore; zero means none. Errors: the allowed range.
pub fn check_pause_duration(pause: Duration) -> Result<(), &'static str> {
    let allowed = Duration::from_secs(1)..=Duration::from_hours(30 * 24);
    if pause.is_zero() || allowed.contains(&pause) {
        Ok(())
    } else {
        Err("a pause must last 1s to 30d")
    }
}

/// The facts of a restore that its audit record holds.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct RestoredBackup {
    /// The group's generation from the restore on.
    pub generation: u64,
    /// Hash of the backup's state, in hexadecimal.
    pub state_hash: String,
    /// Log index of the backup's state.
    pub index: u64,
    /// Name of the agent that took the backup.
    pub agent: String,
    /// Time up to which the backup has all changes.
    pub known_until: Timestamp,
    /// Number of records at the begin of the audit chain that the backup lacked.
    pub missing_records: u64,
    /// Reason for the restore; may be empty.
    pub reason: String,
}

/// An order to restore. Equal orders make equal states of one backup.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RestoreOrder {
    /// Person who gives the order.
    pub actor: Actor,
    /// The group's time at the restore.
    pub at: Timestamp,
    /// Log index of the restore, which is above [`index_after`] of the backup.
    pub index: u64,
    /// Logic version of the empty group, which comes into force if the backup's is older.
    pub logic_version: u32,
    /// Time for which automatic moves are paused from the restore on.
    pub pause: Option<Duration>,
    /// Head of the audit chain before the backup's first record.
    pub audit_after: Head,
    /// What the audit chain records.
    pub backup: RestoredBackup,
}

fn skipped((always, each_second): (u64, u64), age: Duration) -> u64 {
    age.as_secs().saturating_mul(each_second).saturating_add(always)
}

/// Returns a log index that a group has not reached, `age` after it was at `index`.
pub fn index_after(index: u64, age: Duration) -> u64 {
    index.saturating_add(skipped(SKIPPED_INDEXES, age))
}

/// Returns the number of serials that each zone skips after a backup of this age.
pub(crate) fn skipped_serials(age: Duration) -> u32 {
    u32::try_from(skipped(SKIPPED_SERIALS, age)).unwrap_or(u32::MAX).min(MOST_SKIPPED_SERIALS)
}
