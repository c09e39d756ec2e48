//! The catalog of a cluster's scheduled backups in a store: naming and retention.
//!
//! ```text
//! prod-20261226T091500Z-3fa29c1e-1207.backup               cluster, time, mark, number
//! prod-20261226T093000Z-3fa29c1e-1291-after-1207.backup    only the audit records since 1207
//! ```
//!
//! The mark comes from the cluster's name, its first schedule and its generation. So a cluster of
//! the same name, and one that was restored or recovered, take these files for foreign ones.
//!
//! Invariant: retention never deletes a foreign file, the newest backup, the newest that passed a
//! rehearsal, or a file whose audit records a retained backup needs.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use holdfast_state::audit::chain::{Hash, Head};
use holdfast_state::backup::ledger::{BackupEntry, BackupLedger};
use holdfast_types::Timestamp;
use jiff::civil::DateTime;
use jiff::tz::TimeZone;

use crate::header::unhex;
use crate::store::StoredFile;

#[cfg(test)]
mod tests;

const ENDING: &str = ".backup";
const TIME: &str = "%Y%m%dT%H%M%SZ";
/// Digits of a mark.
const MARK: usize = 8;

/// Which backups stay: those that either rule keeps.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct KeepingRules {
    /// So many of the newest; 0 keeps all.
    pub newest: usize,
    /// Those that are younger than this.
    pub younger_than: Duration,
}

/// The names of the scheduled backups of one cluster.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct BackupCatalog {
    prefix: String,
    mark: String,
}

/// What the name of a backup says.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct Label {
    at: Timestamp,
    number: u64,
    follows: Option<u64>,
}

/// Returns the head of the audit chain with which a backup ends.
pub fn head_of(entry: &BackupEntry) -> Option<Head> {
    Some(Head { length: entry.audit_length, hash: Hash(unhex(entry.audit_hash.as_bytes())?) })
}

/// Returns a backup after those that it follows; `None` if one of them is not among `entries`.
pub fn series_of<'a>(
    entries: &'a [BackupEntry],
    last: &'a BackupEntry,
) -> Option<Vec<&'a BackupEntry>> {
    let mut series = vec![last];
    // Each one follows an earlier one, so a single pass finds all.
    for entry in entries.iter().rev() {
        if series[0].follows == entry.name {
            series.insert(0, entry);
        }
    }
    series[0].follows.is_empty().then_some(series)
}

impl BackupCatalog {
    /// Returns the shelf of a cluster, given the time of its first schedule and its generation.
    pub fn new(cluster: &str, origin: Timestamp, generation: u64) -> Self {
        let plain =
            |sign: char| if sign.is_ascii_alphanumeric() || sign == '-' { sign } else { '_' };
        let mut mark =
            Hash::of(format!("{} {generation} {cluster}", origin.0).as_bytes()).to_string();
        mark.truncate(MARK);
        Self { prefix: cluster.chars().map(plain).chain(['-']).collect(), mark }
    }

    /// Returns what all names begin with.
    pub fn prefix(&self) -> &str {
        &self.prefix
    }

    /// Tells whether a name is that of one of these backups.
    pub fn has(&self, name: &str) -> bool {
        self.label(name).is_some()
    }

    /// Returns the name of a new backup, which may follow an earlier one of this shelf.
    pub fn name(&self, at: Timestamp, number: u64, follows: Option<&str>) -> String {
        let follows = follows.and_then(|name| self.label(name)).map(|label| label.number);
        self.written(Label { at, number, follows })
    }

    fn written(&self, Label { at, number, follows }: Label) -> String {
        let at = i64::try_from(at.0).ok().and_then(|ms| jiff::Timestamp::from_millisecond(ms).ok());
        let time = at.unwrap_or_default().strftime(TIME);
        let after = follows.map(|number| format!("-after-{number}")).unwrap_or_default();
        format!("{}{time}-{}-{number}{after}{ENDING}", self.prefix, self.mark)
    }

    fn label(&self, name: &str) -> Option<Label> {
        let parts = name.strip_prefix(&self.prefix)?.strip_suffix(ENDING)?;
        let parts: Vec<&str> = parts.split('-').collect();
        let time = DateTime::strptime(TIME, parts.first()?).ok()?;
        let at = TimeZone::UTC.to_timestamp(time).ok()?.as_millisecond();
        let label = Label {
            at: Timestamp(u64::try_from(at).ok()?),
            number: parts.get(2)?.parse().ok()?,
            follows: parts.get(4).and_then(|number| number.parse().ok()),
        };
        (self.written(label) == name).then_some(label)
    }

    /// Returns the backup that the next one may follow: the newest that the store has.
    ///
    /// There is none if `most` follow a whole one already, or a file of its series is missing or
    /// has failed a rehearsal. `is_stored` says whether the store has a file.
    pub fn predecessor<'a>(
        &self,
        ledger: &'a BackupLedger,
        most: usize,
        is_stored: impl Fn(&BackupEntry) -> bool,
    ) -> Option<&'a BackupEntry> {
        // The next backup may push the oldest one out of the record, and a rehearsal needs all.
        let beyond = (ledger.entries.len() + 1).saturating_sub(BackupLedger::MOST_ENTRIES);
        let entries = &ledger.entries[beyond..];
        let newest = entries.iter().rfind(|entry| self.has(&entry.name) && is_stored(entry))?;
        let series = series_of(entries, newest)?;
        let is_sound = series.iter().all(|entry| is_stored(entry) && entry.passed != Some(false));
        (is_sound && series.len() <= most).then_some(newest)
    }

    /// Returns the names of the files that are no longer kept, the newest first.
    ///
    /// In that order no file loses what it follows, wherever the deletions stop.
    pub fn surplus(
        &self,
        files: &[StoredFile],
        ledger: &BackupLedger,
        (rules, now): (KeepingRules, Timestamp),
    ) -> Vec<String> {
        let own = files.iter().filter_map(|file| Some((self.label(&file.name)?, &*file.name)));
        let own: BTreeMap<u64, (Label, &str)> = own.map(|one| (one.0.number, one)).collect();
        let stored = |name: &str| Some(self.label(name)?.number).filter(|it| own.contains_key(it));
        // A file without an entry may be what a failed upload has left.
        let good = ledger.entries.iter().rev().filter(|entry| entry.passed != Some(false));
        let mut kept = BTreeSet::from_iter(good.filter_map(|entry| stored(&entry.name)).next());
        kept.extend(ledger.proven.as_ref().and_then(|proven| stored(&proven.name)));
        let mut surplus = Vec::new();
        for (place, (label, name)) in own.values().rev().enumerate() {
            let is_young = now.since(label.at) < rules.younger_than;
            let is_among_newest = rules.newest == 0 || place < rules.newest;
            if is_among_newest || is_young || kept.contains(&label.number) {
                kept.extend(label.follows);
            } else {
                surplus.push((*name).to_owned());
            }
        }
        surplus
    }
}
