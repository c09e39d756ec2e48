//! Shares the receive ring of a queue among the networks that send, so that a flood displaces
//! only its own queries.
//!
//! Time passes in rounds. In each, the program lets a *share* of frames from one network (IPv4 /24,
//! IPv6 /56) into the ring, and drops the rest. A round ends once the thread has taken all frames
//! that waited at its start. So a network has at most two shares waiting. The share halves while
//! the ring fills, and doubles while it empties.
//!
//! The round after a halving is still as long as the one before. So a network is safe while it sends
//! less than half of an equal part of what the thread takes.
//!
//! A thread that keeps up ends rounds long before a share is used. Networks fall into buckets by a
//! keyed hash. A flood with random sources fills all buckets alike, and nothing here helps then.

use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;

use super::kernel::{FRAMES, Mapping};

/// The layout of a queue's entry in the table. The thread writes the first line of the cache.
pub(super) const SHARE_AT: i16 = 0;
pub(super) const ROUND_AT: i16 = 4;
pub(super) const SHED_AT: i16 = 64;
pub(super) const BUCKETS_AT: i16 = 128;
pub(super) const BUCKET_BITS: i32 = 12;
pub(super) const ENTRY_BYTES: u32 = BUCKETS_AT as u32 + (8 << BUCKET_BITS);

/// The largest share. One network leaves half of the ring to the others.
const MOST: u32 = FRAMES / 4;
const LEAST: u32 = 4;

/// A queue's entry in the table that the program reads. Its share is 0 while no thread serves it.
#[derive(Debug, Clone)]
pub(super) struct Gate {
    pub(super) table: Arc<Mapping>,
    pub(super) queue: u32,
}

impl Gate {
    fn at(&self, field: i16) -> usize {
        (self.queue * ENTRY_BYTES) as usize + field as usize
    }

    /// Lets frames in, by the share of this round.
    pub(super) fn open(&self, rounds: &Rounds) {
        self.table.word(self.at(SHARE_AT)).store(rounds.share, Relaxed);
        self.table.word(self.at(ROUND_AT)).store(rounds.round, Relaxed);
    }

    /// Leaves all further frames to the kernel.
    pub(super) fn close(&self) {
        self.table.word(self.at(SHARE_AT)).store(0, Relaxed);
    }

    /// The number of frames that the program has dropped so far.
    pub(super) fn shed(&self) -> u64 {
        self.table.long_word(self.at(SHED_AT)).load(Relaxed)
    }
}

/// Decides when a round ends, and the share of the next.
#[derive(Debug)]
pub(super) struct Rounds {
    round: u32,
    share: u32,
    /// The frames to take until the round ends.
    left: u32,
    /// The most frames that waited in this round. Its end says too little: a full ring loses frames
    /// that count against their shares, and then runs empty.
    peak: u32,
}

impl Rounds {
    pub(super) fn new() -> Self {
        Self { round: 1, share: MOST, left: 0, peak: 0 }
    }

    /// Notes that the thread took frames while others go on waiting. True if a round begins.
    pub(super) fn took(&mut self, frames: u32, waiting: u32) -> bool {
        self.left = self.left.saturating_sub(frames);
        self.peak = self.peak.max(waiting);
        // An empty ring ends a round too: the program has counted frames that never arrived.
        if self.left > 0 && waiting > 0 {
            return false;
        }
        if self.peak > FRAMES / 2 {
            self.share = (self.share / 2).max(LEAST);
        } else if self.peak < FRAMES / 4 {
            self.share = (self.share * 2).min(MOST);
        }
        (self.round, self.left, self.peak) = (self.round.wrapping_add(1), waiting, 0);
        true
    }
}

#[cfg(test)]
mod tests {
    use std::collections::{BTreeMap, VecDeque};

    use super::*;

    /// Lets some networks send ten times what a thread takes, beside a modest one.
    /// Returns how many of its frames that one lost, once the share has settled.
    fn lost_beside(flooders: u32, rounds: &mut Rounds) -> u32 {
        let (mut ring, mut counts, mut lost) = (VecDeque::new(), BTreeMap::new(), 0);
        for turn in 0..2000 {
            let flood = (0..640).map(|frame| 1 + frame % flooders);
            for network in flood.chain([0]) {
                let count = counts.entry(network).or_insert(0);
                *count += 1;
                if *count <= rounds.share && ring.len() < FRAMES as usize {
                    ring.push_back(network);
                } else if network == 0 && turn > 500 {
                    lost += 1;
                }
            }
            let taken = ring.drain(..ring.len().min(64)).count();
            if rounds.took(taken as u32, ring.len() as u32) {
                counts.clear();
            }
        }
        lost
    }

    #[test]
    fn a_modest_network_loses_nothing_beside_those_that_flood() {
        for flooders in [1, 3, 16, 32] {
            assert_eq!(lost_beside(flooders, &mut Rounds::new()), 0, "{flooders}");
        }
    }

    #[test]
    fn the_share_returns_after_a_flood() {
        let mut rounds = Rounds::new();
        lost_beside(640, &mut rounds);
        assert_eq!(rounds.share, LEAST);
        assert!((0..9).all(|_| rounds.took(0, 0)));
        assert_eq!(rounds.share, MOST);
    }
}
