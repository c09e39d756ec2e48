//! Which life of its group a directory belongs to.
//!
//! A group that lost its majority for good is recovered by force: one survivor goes on alone, in a generation that is the
//! moment of its recovery. Every message carries the generation, so that members that were left behind cannot vote, lead
//! or report any more, whenever they come back.
//!
//! ```text
//! 0 ──recovery ordered: durable──▶ T, with the order ──the log has it──▶ T
//! 0 ──told by a member of T──▶ 0, superseded by T: takes part in nothing ──T has kept it──▶ T
//! 0 ──nothing stored, and asked to join by T──▶ T
//! 0 ──a restore of T is staged, and ordered or heard of──▶ T ([`restoration`](crate::restoration))
//! ```
//!
//! One small file, of which there is a copy, says all that, and is replaced whole: the order stands in it from the moment on
//! at which there is no way back ([`recovery`](crate::recovery) carries it out). Without the file the generation is 0.

use std::io;
use std::sync::OnceLock;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use holdfast_watch::WatchExt as _;
use parking_lot::{Mutex, MutexGuard};
use tokio::sync::watch;

use crate::config::Storage;
use crate::error::RestoreError;
use crate::files::{checked, with_sum};
use crate::log_store::LogStore;
use crate::recovery::Recovery;
use crate::restoration::Restore;

pub(crate) const FILE: &str = "generation";
/// The same once more: who forgot its generation would follow those that were left behind.
pub(crate) const COPY: &str = "generation.copy";
const HEADER: &str = "holdfast generation 1";

/// What the file says.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Stored {
    pub(crate) number: u64,
    /// A later generation of the group, which goes on without this directory.
    pub(crate) superseded_by: Option<u64>,
    /// What is ordered and not in the log yet.
    pub(crate) recovery: Option<Recovery>,
    /// The last restore that was staged here. It is ordered once `number` is its generation.
    pub(crate) restore: Option<Restore>,
}

impl Stored {
    fn load(storage: &Storage) -> io::Result<Self> {
        let damaged = "the generation file is damaged; restore it from a backup, or rejoin this agent to \
         the cluster";
        let [file, copy] = storage.read_both([FILE, COPY], damaged, Self::parse)?;
        Ok(file.or(copy).unwrap_or_default())
    }

    fn store(&self, storage: &Storage) -> io::Result<()> {
        storage.replace_both([FILE, COPY], &self.to_text().into())
    }

    /// Takes a generation, and returns `true` if no later one is ordered or known.
    fn take(&mut self, generation: u64) -> bool {
        let is_latest = self.number < generation && self.superseded_by <= Some(generation);
        (self.number, self.superseded_by) = (generation, None);
        is_latest
    }

    fn to_text(&self) -> String {
        let Self { number, superseded_by, recovery, restore } = self;
        let mut text = format!("{HEADER}\ngeneration = {number}\n");
        if let Some(by) = superseded_by {
            text += &format!("superseded_by = {by}\n");
        }
        if let Some(recovery) = recovery {
            text += &format!("recovery = {}\n", recovery.to_hex());
        }
        if let Some(restore) = restore {
            text += &format!("restore = {}\n", restore.to_text());
        }
        with_sum(&text)
    }

    fn parse(stored: &str) -> Option<Self> {
        let mut lines = checked(stored)?.lines();
        if lines.next() != Some(HEADER) {
            return None;
        }
        let mut stored = Self::default();
        for line in lines {
            match line.split_once(" = ")? {
                ("generation", value) => stored.number = value.parse().ok()?,
                ("superseded_by", value) => stored.superseded_by = Some(value.parse().ok()?),
                ("recovery", value) => stored.recovery = Some(Recovery::from_hex(value)?),
                ("restore", value) => stored.restore = Some(Restore::parse(value)?),
                _ => return None,
            }
        }
        Some(stored)
    }
}

/// The generation of a group's member that runs.
pub(crate) struct CurrentGeneration {
    storage: Storage,
    /// The log of the directory, once it is open.
    log: OnceLock<LogStore>,
    number: AtomicU64,
    stored: Mutex<Stored>,
    /// Held while a later generation is heard of or entered.
    turn: Mutex<()>,
    superseded_by: watch::Sender<Option<u64>>,
    /// The generation of the staged restore, once another member has spoken in it.
    called_by: watch::Sender<Option<u64>>,
    /// Whether an agent without a log holds nothing.
    is_blank: AtomicBool,
}

impl CurrentGeneration {
    /// That of the directory. Errors: the file cannot be read, or is damaged.
    pub(crate) fn load(storage: &Storage) -> io::Result<Self> {
        let stored = Stored::load(storage)?;
        Ok(Self {
            storage: storage.clone(),
            log: OnceLock::new(),
            is_blank: AtomicBool::new(false),
            number: AtomicU64::new(stored.number),
            superseded_by: watch::Sender::new(stored.superseded_by),
            called_by: watch::Sender::new(None),
            stored: Mutex::new(stored),
            turn: Mutex::default(),
        })
    }

    /// Takes note of the log, which says whether the directory holds anything.
    pub(crate) fn follow(&self, log: &LogStore) {
        // The group starts once.
        let _ = self.log.set(log.clone());
    }

    pub(crate) fn number(&self) -> u64 {
        self.number.load(Ordering::SeqCst)
    }

    /// The later generation that goes on without this member, once it is known.
    pub(crate) fn superseded_by(&self) -> watch::Receiver<Option<u64>> {
        self.superseded_by.subscribe()
    }

    /// Whether this member has heard of a later generation, and has not entered it.
    pub(crate) fn is_superseded(&self) -> bool {
        self.superseded_by.current().is_some()
    }

    /// Enters the generation that has superseded this one, with the log as it is. Errors: nothing has changed.
    pub(crate) fn enter(&self, generation: u64) -> Result<(), RestoreError> {
        let _turn = self.turn.lock();
        self.change_if(|stored| stored.take(generation))?;
        self.number.store(generation, Ordering::SeqCst);
        self.superseded_by.send_replace(None);
        Ok(())
    }

    /// Enters it at the next start, whose seed is stored. Errors: nothing is ordered.
    pub(crate) fn order_seed(&self, restore: Restore) -> Result<(), RestoreError> {
        self.change_if(|stored| {
            let generation = stored.restore.insert(restore).generation;
            stored.take(generation)
        })
    }

    /// Lets an empty directory begin in this generation, unless it has heard of a later one.
    pub(crate) fn begin_in(&self, generation: u64) -> io::Result<()> {
        if generation > self.number() {
            self.change(|stored| stored.number = generation)?;
            self.number.store(generation, Ordering::SeqCst);
        }
        Ok(())
    }

    /// What was ordered and is not known to be in the log.
    pub(crate) fn recovery(&self) -> Option<Recovery> {
        self.lock().recovery.clone()
    }

    /// Orders the recovery: from here on there is no way back. Errors: it is not durable, and nothing is ordered.
    pub(crate) fn order(&self, recovery: Recovery) -> io::Result<()> {
        self.change(|stored| {
            stored.number = recovery.generation();
            // It is later than the one that went on without this member.
            stored.superseded_by = None;
            stored.recovery = Some(recovery);
        })
    }

    /// Sends and accepts messages in the generation of the ordered recovery from now on.
    pub(crate) fn enter_recovery_generation(&self) {
        self.number.store(self.lock().number, Ordering::SeqCst);
    }

    /// The log has what was ordered.
    pub(crate) fn settle(&self) -> io::Result<()> {
        self.change(|stored| stored.recovery = None)
    }

    /// The generation of the restore that is staged and not ordered.
    pub(crate) fn staged(&self) -> Option<u64> {
        let stored = self.lock();
        stored.restore.as_ref().map(|one| one.generation).filter(|staged| *staged > stored.number)
    }

    /// The generation of the restore that is ordered and not done.
    pub(crate) fn ordered_restore(&self) -> Option<u64> {
        self.restored().filter(|restore| !restore.is_done).map(|restore| restore.generation)
    }

    /// The restore that is ordered or done.
    pub(crate) fn restored(&self) -> Option<Restore> {
        let stored = self.lock();
        stored.restore.clone().filter(|one| one.is_done || one.generation == stored.number)
    }

    /// Notes what is staged of a generation. Errors: a later restore is staged, or one is ordered.
    pub(crate) fn stage(&self, of: u64, restore: Option<Restore>) -> Result<(), RestoreError> {
        self.change_if(|stored| {
            let is_in_the_way = |one: &Restore| {
                one.generation > of || !one.is_done && one.generation == stored.number
            };
            let may = of > stored.number && !stored.restore.as_ref().is_some_and(is_in_the_way);
            stored.restore = restore;
            may
        })
    }

    /// Orders the staged restore: from here on there is no way back. Errors: nothing is ordered.
    pub(crate) fn order_restore(&self, generation: u64) -> Result<(), RestoreError> {
        self.change_if(|stored| {
            let is_staged = stored.restore.as_ref().is_some_and(|one| one.generation == generation);
            let may = is_staged && stored.number <= generation;
            (stored.number, stored.superseded_by) = (generation, None);
            may
        })
    }

    /// The snapshot is the seed of the ordered restore.
    pub(crate) fn settle_restore(&self) -> io::Result<()> {
        self.change(|stored| stored.restore.iter_mut().for_each(|restore| restore.is_done = true))
    }

    /// Returns `true` if this is the generation of a restore that waits here, and has it ordered.
    pub(crate) fn is_called_by(&self, generation: u64) -> bool {
        let waits = self.staged().or(self.ordered_restore()) == Some(generation)
            && self.superseded_by.current().is_none_or(|by| by < generation);
        if waits {
            self.called_by.send_replace(Some(generation));
        }
        waits
    }

    /// The generation of the staged restore, once another member has spoken in it.
    pub(crate) fn calls(&self) -> watch::Receiver<Option<u64>> {
        self.called_by.subscribe()
    }

    /// Whether nothing was ever stored here, so that no generation can have left this member behind.
    pub(crate) fn holds_nothing(&self) -> bool {
        self.log.get().map_or(self.is_blank.load(Ordering::SeqCst), LogStore::is_new)
    }

    /// Nothing is stored here, and there is no log that says so.
    pub(crate) fn be_blank(&self) {
        self.is_blank.store(true, Ordering::SeqCst);
    }

    /// A member speaks in this generation to one that holds nothing, and so may be of any: from here on it is of that.
    /// Returns whether it is.
    pub(crate) fn adopt(&self, generation: u64) -> bool {
        if !self.holds_nothing() || generation < self.number() {
            return false;
        }
        let adopted = self.change(|stored| stored.number = generation);
        if let Err(error) = &adopted {
            tracing::warn!(%error, generation, "cannot join the Raft group: the generation file cannot be written");
            return false;
        }
        self.number.store(generation, Ordering::SeqCst);
        true
    }

    /// A member answers that the group is of this generation. Where that is a later one, this member was left behind.
    pub(crate) fn hear(&self, generation: u64) {
        let _turn = self.turn.lock();
        if generation <= self.number() || self.log.get().is_none_or(LogStore::is_new) {
            return;
        }
        if self.superseded_by.current().is_some_and(|by| by >= generation) {
            return;
        }
        // Whoever forgets it at a restart is told again.
        if let Err(error) = self.change(|stored| stored.superseded_by = Some(generation)) {
            tracing::warn!(%error, "cannot record that this agent is no longer in the Raft group");
        }
        self.superseded_by.send_replace(Some(generation));
    }

    /// Changes the file first, and what is known of it then.
    fn change(&self, change: impl FnOnce(&mut Stored)) -> io::Result<()> {
        let mut stored = self.lock();
        let mut changed = stored.clone();
        change(&mut changed);
        changed.store(&self.storage)?;
        *stored = changed;
        Ok(())
    }

    /// The same, if `change` returns `true`. Errors: it does not, or the file cannot be written.
    fn change_if(&self, change: impl FnOnce(&mut Stored) -> bool) -> Result<(), RestoreError> {
        let mut stored = self.lock();
        let mut changed = stored.clone();
        if !change(&mut changed) {
            return Err(RestoreError::NotStaged);
        }
        changed.store(&self.storage)?;
        *stored = changed;
        Ok(())
    }

    fn lock(&self) -> MutexGuard<'_, Stored> {
        self.stored.lock()
    }
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;
    use crate::recovery::tests::recovery;

    #[test]
    fn the_file_is_read_back_and_any_changed_byte_is_noticed() {
        let directory = tempfile::tempdir().expect("a directory");
        let storage = Storage::Directory(directory.path().to_owned());
        assert_eq!(Stored::load(&storage).expect("absent"), Stored::default());
        let restore = Some(Restore { generation: 2, backup: "abc".into(), is_done: true });
        let recovery = Some(recovery(3));
        let whole = Stored { number: 3, superseded_by: Some(4), recovery, restore };
        for stored in [Stored { number: 1, ..Stored::default() }, whole] {
            stored.store(&storage).expect("writable");
            assert_eq!(Stored::load(&storage).expect("readable"), stored);
        }
        let [path, copy] = [FILE, COPY].map(|file| directory.path().join(file));
        let bytes = fs::read(&path).expect("readable");
        let whole = Stored::load(&storage).expect("readable");
        for place in 0..bytes.len() {
            let mut damaged = bytes.clone();
            damaged[place] ^= 1;
            for wrong in [&damaged[..], &bytes[..place]] {
                fs::write(&path, wrong).expect("writable");
                assert_eq!(Stored::load(&storage).expect("there is a copy"), whole, "{place}");
                fs::write(&copy, wrong).expect("writable");
                assert!(Stored::load(&storage).is_err(), "both, {place}");
                fs::write(&copy, &bytes).expect("writable");
            }
        }
        fs::remove_file(&path).expect("it is there");
        assert_eq!(Stored::load(&storage).expect("there is a copy"), whole);
    }
}
