//! Compares a chain with checkpoints, which shows what its own hashes cannot: a cut end, and a rewrite.
//!
//! The records pass once, in order, and must be a chain. Memory grows with the checkpoints alone.
//! The root is compared only if the records begin with the first; the head is compared always.
//!
//! A restore continues the chain of a backup, and so abandons what came after that backup. A
//! checkpoint of such records differs too, and is told apart by the time of the restore.

use holdfast_state::audit::chain::Record;
use holdfast_state::log::event::Event;
use holdfast_types::Timestamp;

use crate::merkle::{self, Frontier};
use crate::merkle_tree::TreeHead;

/// What the comparison with checkpoints found.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Anchoring {
    /// Number of checkpoints that match.
    pub matching: usize,
    /// Last record that a matching checkpoint covers; 0 if none does.
    pub covered: u64,
    /// The gravest difference.
    pub difference: Option<Mismatch>,
    /// Last record of a pruning, if no checkpoint covers it.
    pub uncovered_pruning: Option<u64>,
}

/// How a chain differs from a checkpoint.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Mismatch {
    /// A record in this range is not the signed one, and all hashes after it were made anew.
    Rewritten {
        /// First record that no earlier matching checkpoint covers.
        first: u64,
        /// Size of the first checkpoint that differs.
        last: u64,
    },
    /// The chain ends before a checkpoint does.
    Truncated {
        /// Last record of the chain.
        end: u64,
        /// Size of the largest checkpoint.
        signed: u64,
    },
    /// The checkpoints that differ are all of records that a restore has abandoned.
    Forked {
        /// Record of the restore.
        restore: u64,
        /// Its time.
        at: Timestamp,
        /// Size of the largest such checkpoint.
        signed: u64,
    },
}

#[derive(Debug, Clone, Copy)]
struct Anchor {
    tree: TreeHead,
    at: Timestamp,
    /// `None` while the chain has no record of its size.
    matches: Option<bool>,
}

#[derive(Debug, Clone, Copy)]
struct Restore {
    sequence: u64,
    /// Times of the backup's last record, and of the restore.
    between: (Timestamp, Timestamp),
}

/// Compares records with checkpoints while they pass.
#[derive(Debug)]
pub struct Anchors {
    /// Ascending by size.
    anchors: Vec<Anchor>,
    /// Number of anchors that the records have reached.
    reached: usize,
    /// `None` if the records do not begin with the first.
    frontier: Option<Frontier>,
    /// Sequence and time of the last record.
    end: (u64, Timestamp),
    restores: Vec<Restore>,
    pruning: Option<u64>,
}

impl Anchors {
    /// Begins with the trees and times of checkpoints whose signatures were verified.
    pub fn new(checkpoints: impl IntoIterator<Item = (TreeHead, Timestamp)>) -> Self {
        let anchor = |(tree, at)| Anchor { tree, at, matches: None };
        let mut anchors: Vec<Anchor> = checkpoints.into_iter().map(anchor).collect();
        anchors.sort_by_key(|anchor| anchor.tree.head.length);
        let (frontier, end) = (Some(Frontier::default()), (0, Timestamp(0)));
        Self { anchors, reached: 0, frontier, end, restores: Vec::new(), pruning: None }
    }

    /// Looks at the next record.
    pub fn see(&mut self, record: &Record) {
        let (sequence, at) = (record.sequence, record.content.at);
        self.frontier.take_if(|_| Some(sequence) != self.end.0.checked_add(1));
        if let Some(frontier) = &mut self.frontier {
            frontier.push(merkle::leaf(&record.hash.0));
        }
        match &record.content.event {
            Event::GroupRestored(restored) => {
                // Checkpoints and the generation are timed by clocks, which the group's time may lag behind.
                let ended = at.max(Timestamp(restored.generation));
                self.restores.push(Restore { sequence, between: (self.end.1, ended) });
            }
            Event::AuditPruned(_) => self.pruning = Some(sequence),
            _ => {}
        }
        self.end = (sequence, at);
        while let Some(anchor) = self.anchors.get_mut(self.reached)
            && anchor.tree.head.length <= sequence
        {
            let TreeHead { head, root } = anchor.tree;
            let has_root = || self.frontier.as_ref().is_none_or(|tree| tree.root() == root);
            anchor.matches = (head.length == sequence).then(|| head == record.head() && has_root());
            self.reached += 1;
        }
    }

    /// Ends the comparison.
    pub fn finish(self) -> Anchoring {
        let size = |anchor: &Anchor| anchor.tree.head.length;
        let matching = || self.anchors.iter().filter(|anchor| anchor.matches == Some(true));
        let covered = matching().map(size).max().unwrap_or(0);
        let differs = |anchor: &&Anchor| anchor.matches == Some(false) || size(anchor) > self.end.0;
        let differing = || self.anchors.iter().filter(differs);
        let mut unexplained = differing().filter(|anchor| self.abandoned_by(anchor).is_none());
        let difference = match unexplained.next() {
            Some(first) if size(first) <= self.end.0 => {
                let below = matching().map(size).filter(|below| *below < size(first)).max();
                Some(Mismatch::Rewritten { first: below.unwrap_or(0) + 1, last: size(first) })
            }
            Some(first) => {
                let signed = size(unexplained.next_back().unwrap_or(first));
                Some(Mismatch::Truncated { end: self.end.0, signed })
            }
            None => differing().next_back().and_then(|last| {
                let Restore { sequence, between } = self.abandoned_by(last)?;
                Some(Mismatch::Forked { restore: sequence, at: between.1, signed: size(last) })
            }),
        };
        let uncovered_pruning = self.pruning.filter(|pruning| *pruning > covered);
        Anchoring { matching: matching().count(), covered, difference, uncovered_pruning }
    }

    /// Returns the restore that has abandoned the records of a checkpoint.
    ///
    /// These came after the backup, or are those of the empty cluster that waited for it.
    fn abandoned_by(&self, anchor: &Anchor) -> Option<Restore> {
        self.restores.iter().copied().find(|Restore { sequence, between: (backup, restore) }| {
            anchor.at <= *restore && (anchor.tree.head.length >= *sequence || anchor.at > *backup)
        })
    }
}
