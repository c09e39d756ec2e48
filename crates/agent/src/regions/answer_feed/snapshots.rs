//! The encoded answers of one lane, as other agents fetch them.
//!
//! A snapshot has the format of the last-known-good file, without generation, index and time. So
//! its hash changes only with the answers, and a log entry that changes none costs no snapshot.
//!
//! Invariant: at most [`MOST`] are kept. One that is being fetched stays, even if newer answers
//! have to wait for its place. So a large snapshot arrives although the answers keep changing.

use std::sync::Arc;
use std::time::Duration;

use holdfast_dns::beside_other_tasks;
use holdfast_dns::lkg;
use holdfast_failover::answers::Answers;
use holdfast_state::State;
use holdfast_state::audit::chain::Hash;
use holdfast_types::Timestamp;
use holdfast_wire::feed::{LaneChanges, LogPlace};
use tokio::time::Instant;

use super::deltas::DeltaBases;

/// The most snapshots of one lane.
const MOST: usize = 4;
/// The time for which a snapshot stays after a piece of it was fetched.
const IN_USE: Duration = Duration::from_secs(3);

/// Answers with their bytes.
#[derive(Debug, Clone)]
pub(super) struct Snapshot {
    /// The answers, without generation, index and time.
    pub(super) content: Arc<Answers>,
    pub(super) bytes: Arc<Vec<u8>>,
    pub(super) hash: Hash,
    /// The newest place at which the group is known to have had these answers.
    pub(super) place: LogPlace,
    /// The group's time there.
    pub(super) at: Timestamp,
}

impl Snapshot {
    /// The answers as the group had them at their place.
    pub(super) fn answers(&self) -> Answers {
        let ((generation, index), at) = (self.place, self.at);
        Answers { generation, index, at, ..Answers::clone(&self.content) }
    }
}

/// Answers without what changes with every log entry.
pub(super) fn content_of(answers: &Answers) -> Answers {
    // Bytes have the oldest version that can express them, whatever newer one is allowed.
    let logic_version = State::LOGIC_VERSION;
    Answers { generation: 0, index: 0, at: Timestamp(0), logic_version, ..answers.clone() }
}

/// The snapshots of a lane.
#[derive(Debug, Default)]
pub(super) struct Snapshots {
    /// The oldest first, each with the time at which it was last fetched.
    kept: Vec<(Snapshot, Option<Instant>)>,
    earlier: DeltaBases,
}

impl Snapshots {
    /// The snapshot of these answers, or an older one while there is no room. `None` if they are too large.
    pub(super) fn of(&mut self, cluster: &str, answers: &Answers) -> Option<Snapshot> {
        self.earlier.forget();
        let (content, place) = (content_of(answers), (answers.generation, answers.index));
        if let Some((kept, _)) = self.kept.iter_mut().rev().find(|(it, _)| *it.content == content) {
            (kept.place, kept.at) = (place, answers.at);
            return Some(kept.clone());
        }
        if !self.make_room() {
            return self.kept.iter().map(|(kept, _)| kept).max_by_key(|kept| kept.place).cloned();
        }
        let packed = || lkg::pack(cluster, &content).map(|bytes| (Hash::of(&bytes), bytes));
        let (hash, bytes) = beside_other_tasks(packed).ok()?;
        let (content, bytes) = (Arc::new(content), Arc::new(bytes));
        let snapshot = Snapshot { content, bytes, hash, place, at: answers.at };
        self.push(&snapshot);
        Some(snapshot)
    }

    /// Keeps a snapshot that has arrived, if there is room.
    pub(super) fn keep(&mut self, snapshot: &Snapshot) {
        if self.make_room() {
            self.push(snapshot);
        }
    }

    fn push(&mut self, snapshot: &Snapshot) {
        self.earlier.note(snapshot);
        self.kept.push((snapshot.clone(), None));
    }

    /// The changes from the snapshot with the hash `base` to another one, if they are worth sending.
    pub(super) fn changes(
        &mut self,
        cluster: &str,
        base: Hash,
        to: &Snapshot,
    ) -> Option<LaneChanges> {
        self.earlier.changes(cluster, base, to)
    }

    /// The snapshot with this hash.
    pub(super) fn find(&self, hash: Hash) -> Option<Snapshot> {
        self.kept.iter().map(|(kept, _)| kept).find(|kept| kept.hash == hash).cloned()
    }

    /// The snapshot with this hash, which then stays for the next piece.
    pub(super) fn fetch(&mut self, hash: Hash) -> Option<Snapshot> {
        let (kept, fetched) = self.kept.iter_mut().find(|(kept, _)| kept.hash == hash)?;
        *fetched = Some(Instant::now());
        Some(kept.clone())
    }

    /// Drops those that nobody fetches, but for the newest. Tells whether another one fits.
    fn make_room(&mut self) -> bool {
        let newest = self.kept.iter().map(|(kept, _)| kept.place).max();
        let is_used = |fetched: &Option<Instant>| fetched.is_some_and(|at| at.elapsed() < IN_USE);
        self.kept.retain(|(kept, fetched)| is_used(fetched) || Some(kept.place) == newest);
        self.kept.len() < MOST
    }
}
