//! The replicated ledger of scheduled backups: schedules, claims and results.
//!
//! ```text
//! Plan ─▶ a period without a backup ─▶ Claim ─▶ Renew … ─▶ Ended | Rehearsed
//! ```
//!
//! Periods are counted from 1970 in the group's time, so a restart changes none. One claim at a
//! time covers backups and rehearsals. So nobody deletes a file that is being rehearsed.

use alloc::boxed::Box;
use alloc::string::String;
use alloc::vec::Vec;
use core::time::Duration;

use holdfast_types::time::{Timestamp, millis};
use serde::{Deserialize, Serialize};

/// The group's record of its scheduled backups.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct BackupLedger {
    /// Time of the first schedule, which tells this cluster from others of its name.
    pub origin: Timestamp,
    /// Time since which backups are due at the present rhythm.
    pub since: Timestamp,
    /// Schedules of the agents that have one.
    pub schedules: Vec<BackupSchedule>,
    /// The last claim, until its agent reports.
    pub claim: Option<BackupClaim>,
    /// The newest backups that nobody has deleted, oldest first.
    pub entries: Vec<BackupEntry>,
    /// Last failure of each agent that has not succeeded since.
    pub failures: Vec<BackupFailure>,
    /// The last rehearsal.
    pub rehearsal: Option<BackupRehearsal>,
    /// The last rehearsal that passed.
    pub proven: Option<BackupRehearsal>,
}

/// What the configuration of one agent says of backups.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct BackupSchedule {
    /// Name of the agent.
    pub agent: String,
    /// Where it writes.
    pub store: String,
    /// Length of a period.
    pub every: Duration,
    /// Time between two rehearsals; zero if it rehearses none.
    pub rehearse: Duration,
    /// Why it rehearses none.
    pub unrehearsed: String,
}

/// What an agent can claim.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum BackupWork {
    /// It takes the backup of this period.
    Take,
    /// It rehearses the newest backup.
    Rehearse,
}

/// The turn of one agent.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct BackupClaim {
    /// Name of the agent.
    pub agent: String,
    /// What it does.
    pub work: BackupWork,
    /// Log index of the claim.
    pub number: u64,
    /// Time of the claim.
    pub at: Timestamp,
    /// Time from which another agent may take over.
    pub until: Timestamp,
}

/// A backup that a store has taken.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct BackupEntry {
    /// Name of its file.
    pub name: String,
    /// Where the file is.
    pub store: String,
    /// Name of the agent that took it.
    pub agent: String,
    /// Time of its claim; it has everything that was decided before.
    pub taken_at: Timestamp,
    /// Log index of its state.
    pub index: u64,
    /// Length of the file.
    pub bytes: u64,
    /// SHA-256 of the file, in hexadecimal.
    pub sha256: String,
    /// Hash of its state, in hexadecimal.
    pub state_hash: String,
    /// Sequence of its last audit record.
    pub audit_length: u64,
    /// Hash of that record, in hexadecimal.
    pub audit_hash: String,
    /// File with the audit records before its own; empty if it has all.
    pub follows: String,
    /// Whether its last rehearsal passed; `None` if it had none.
    pub passed: Option<bool>,
}

impl BackupEntry {
    /// Returns `true` if the store is a directory, and neither a bucket nor a command.
    ///
    /// Stored entries have only the description of their store.
    fn is_stored_in_directory(&self) -> bool {
        !self.store.contains("://") && !self.store.starts_with("command ")
    }
}

/// A turn in which an agent could not write a backup, or not delete old ones.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct BackupFailure {
    /// Name of the agent.
    pub agent: String,
    /// Time of the report.
    pub at: Timestamp,
    /// The cause, and the next step.
    pub why: String,
}

/// A backup that an agent has restored into a private state.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct BackupRehearsal {
    /// Name of the agent.
    pub agent: String,
    /// Name of the file.
    pub name: String,
    /// Time of the report.
    pub at: Timestamp,
    /// How long it took.
    pub took: Duration,
    /// Number of audit records that were checked.
    pub records: u64,
    /// Number of sealed secrets that were opened.
    pub secrets: u64,
    /// Why it failed, if it did.
    pub failure: Option<String>,
}

/// What an agent tells the group of backups. The group fills in its name, and the times of reports.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum BackupReport {
    /// It has this schedule, or none.
    Plan(Option<BackupSchedule>),
    /// It asks for the turn.
    Claim(BackupWork),
    /// It still works on the claim of this number.
    Renew(u64),
    /// It has tried to take a backup, and to delete old ones.
    Ended {
        /// The backup, if the store took it.
        taken: Option<Box<BackupEntry>>,
        /// Names of the files that it deleted.
        deleted: Vec<String>,
        /// What failed; empty if nothing did.
        problem: String,
    },
    /// It has rehearsed a backup.
    Rehearsed(BackupRehearsal),
}

/// What the audit log says of backups.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum BackupNews {
    /// A store took a backup.
    Taken(BackupEntry),
    /// An agent failed, for the first time in this period.
    Failed(BackupFailure),
    /// An agent deleted these files, which are no longer kept.
    Deleted(Vec<String>),
    /// An agent rehearsed a backup.
    Rehearsed(BackupRehearsal),
}

impl BackupNews {
    /// Name of the event in queries and exports.
    pub fn kind(&self) -> &'static str {
        match self {
            Self::Taken(_) => "backup.taken",
            Self::Failed(_) => "backup.failed",
            Self::Deleted(_) => "backup.deleted",
            Self::Rehearsed(BackupRehearsal { failure: None, .. }) => "backup.rehearsed",
            Self::Rehearsed(_) => "backup.rehearsal_failed",
        }
    }
}

impl BackupLedger {
    /// The most backups that the record names.
    pub const MOST_ENTRIES: usize = 100;
    /// The most files that one turn deletes.
    pub const MOST_DELETED: usize = 100;
    /// The most bytes of a name or a cause.
    pub const LONGEST_TEXT: usize = 1000;
    /// The shortest period.
    pub const SHORTEST_PERIOD: Duration = Duration::from_secs(1);
    /// Time beyond two periods after which a backup is overdue.
    const GRACE: Duration = Duration::from_secs(10);
    /// Bounds of the time for which a claim holds without a renewal.
    const LEASES: [Duration; 2] = [Duration::from_secs(3), Duration::from_secs(60)];

    /// Returns the shortest period of all schedules; `None` without one.
    pub fn every(&self) -> Option<Duration> {
        self.schedules.iter().map(|schedule| schedule.every).min()
    }

    /// Returns the shortest time between rehearsals; `None` if no agent rehearses.
    pub fn rehearse(&self) -> Option<Duration> {
        self.schedules.iter().map(|schedule| schedule.rehearse).filter(|one| !one.is_zero()).min()
    }

    /// Returns the newest backup.
    pub fn newest(&self) -> Option<&BackupEntry> {
        self.entries.last()
    }

    /// Removes and returns the backups that exist only on the hosts of lost agents, oldest first.
    pub fn remove_lost_backups(&mut self, is_lost: impl Fn(&str) -> bool) -> Vec<BackupEntry> {
        let is_gone = |entry: &BackupEntry| {
            is_lost(&entry.agent)
                && entry.is_stored_in_directory()
                && !self.is_store_shared(&entry.store)
        };
        let (gone, kept) = self.entries.iter().cloned().partition(is_gone);
        self.entries = kept;
        gone
    }

    /// Returns `true` if an agent has continued or rehearsed another agent's backup in this store.
    fn is_store_shared(&self, store: &str) -> bool {
        let continued = self.entries.iter().map(|entry| (&entry.agent, &entry.follows));
        let rehearsed = self.proven.iter().map(|rehearsal| (&rehearsal.agent, &rehearsal.name));
        continued.chain(rehearsed).any(|(reader, name)| {
            let read = self.entries.iter().find(|entry| entry.name == *name);
            read.is_some_and(|entry| entry.store == store && entry.agent != *reader)
        })
    }

    /// Returns the last rehearsal.
    pub fn rehearsed(&self) -> Option<&BackupRehearsal> {
        self.rehearsal.as_ref()
    }

    /// Returns the last failure of an agent, unless it has succeeded since.
    pub fn failure_of(&self, agent: &str) -> Option<&BackupFailure> {
        self.failures.iter().find(|failure| failure.agent == agent)
    }

    /// Returns the beginning of the period that has this time; `None` without a schedule.
    pub fn period_of(&self, at: Timestamp) -> Option<Timestamp> {
        Some(Timestamp(at.0 - at.0.checked_rem(millis(self.every()?))?))
    }

    /// Returns the time from which some work is due; `None` if it never is.
    ///
    /// After a failed rehearsal the next backup is rehearsed at once.
    pub fn due(&self, work: BackupWork) -> Option<Timestamp> {
        let every = self.every()?;
        match (work, self.newest()) {
            (BackupWork::Take, None) => Some(self.since),
            (BackupWork::Take, Some(newest)) => Some(self.period_of(newest.taken_at)? + every),
            (BackupWork::Rehearse, None) => None,
            (BackupWork::Rehearse, Some(newest)) => {
                let rhythm = self.rehearse()?;
                let last = self.rehearsal.as_ref();
                let last = last.filter(|last| last.failure.is_none() || last.name == newest.name);
                Some(last.map_or(newest.taken_at, |last| last.at + rhythm))
            }
        }
    }

    /// Returns the time from which the lack of a newer backup is an alert.
    pub fn overdue_at(&self) -> Option<Timestamp> {
        let newest = self.newest().map_or(self.since, |newest| newest.taken_at.max(self.since));
        Some(newest + self.every()?.saturating_mul(2) + Self::GRACE)
    }

    /// Returns the time for which a claim holds without a renewal.
    pub fn lease(&self) -> Duration {
        self.every().unwrap_or_default().clamp(Self::LEASES[0], Self::LEASES[1])
    }
}
