//! The Merkle tree over the stored chain: its head and its proofs.
//!
//! Nothing of the tree is stored, so it works on every store. The roots of whole blocks of records
//! are kept in memory. The first request reads the chain once; later ones read what is new and
//! at most three blocks. When [`MOST_BLOCKS`] are kept, neighbours are joined.
//!
//! Every record that is read must fit its hash and link to the one before. So an altered store
//! gives no root. Only readers take the lock of the blocks, and the writer knows nothing of them.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::ops::{ControlFlow, Range};

use holdfast_state::audit::chain::{Hash, Head, Link};

use crate::StoreError;
use crate::log::AuditLog;
use crate::merkle::{self, consistency_path, inclusion_path};
use crate::store::ScanOrder;

/// Records in a block, until blocks are joined. Few under test, so that there are many blocks.
const FIRST_BLOCK: u64 = if cfg!(test) { 4 } else { 1024 };
/// Most blocks that are kept, 64 bytes each.
const MOST_BLOCKS: usize = if cfg!(test) { 8 } else { 16_384 };

/// Why there is no root or proof.
#[derive(Debug, thiserror::Error)]
pub enum TreeError {
    /// The chain is shorter than the tree that was asked for.
    #[error("the agent's audit log has {stored} records, not {size}")]
    Short {
        /// Length of the chain.
        stored: u64,
        /// Size that was asked for.
        size: u64,
    },
    /// The record, or the earlier tree, is not within the tree.
    #[error("{place} is not within 1..{size}")]
    Outside {
        /// Sequence of the record, or size of the earlier tree.
        place: u64,
        /// Size of the tree.
        size: u64,
    },
    /// The chain begins after records that a restored backup lacked.
    #[error("the agent's audit log starts after record {0}, but proofs need the complete log")]
    Headless(u64),
    /// Records wait for a back-fill.
    #[error("the agent is still fetching audit records {0} and later from a peer")]
    Awaited(u64),
    /// A stored record is not what the chain says.
    #[error("record {sequence} {how}")]
    Altered {
        /// The first such record.
        sequence: u64,
        /// How it shows.
        how: &'static str,
    },
    /// The store cannot be read.
    #[error(transparent)]
    Store(#[from] StoreError),
}

/// The end of a chain, and the root of the tree over it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct TreeHead {
    /// Length and last hash of the chain.
    pub head: Head,
    /// Root of the tree.
    pub root: Hash,
}

#[derive(Debug, Clone, Copy)]
struct Block {
    root: Hash,
    /// Hash of its last record.
    last: Hash,
}

/// The first records of the chain, in whole blocks of one size.
#[derive(Debug, Clone)]
pub(crate) struct Blocks {
    size: u64,
    whole: Vec<Block>,
}

impl Default for Blocks {
    fn default() -> Self {
        Self { size: FIRST_BLOCK, whole: Vec::new() }
    }
}

impl Blocks {
    /// Returns the head of the chain before the block with this number.
    fn before(&self, number: usize) -> Head {
        let hash = number.checked_sub(1).map_or(Hash::GENESIS, |last| self.whole[last].last);
        Head { length: number as u64 * self.size, hash }
    }

    fn end(&self) -> Head {
        self.before(self.whole.len())
    }

    fn number_of(&self, leaf: u64) -> usize {
        usize::try_from(leaf / self.size).expect("the blocks are few")
    }

    fn push(&mut self, hashes: &[Hash]) {
        let last = *hashes.last().expect("a block has records");
        self.whole.push(Block { root: root_over(hashes), last });
        if self.whole.len() == MOST_BLOCKS {
            let joined = |pair: &[Block; 2]| Block {
                root: merkle::root(pair.iter().map(|block| block.root)),
                last: pair[1].last,
            };
            self.whole = self.whole.as_chunks().0.iter().map(joined).collect();
            self.size *= 2;
        }
    }
}

fn root_over(records: &[Hash]) -> Hash {
    merkle::root(records.iter().map(|hash| merkle::leaf(&hash.0)))
}

/// The tree of one size, for one request.
struct Tree<'a> {
    log: &'a AuditLog,
    blocks: Blocks,
    size: u64,
    /// Hashes of the records of each block that was read.
    read: BTreeMap<usize, Vec<Hash>>,
}

impl Tree<'_> {
    /// Returns the hashes of the records at these leaves, which are in one block.
    fn records(&mut self, leaves: Range<u64>) -> Result<&[Hash], TreeError> {
        let number = self.blocks.number_of(leaves.start);
        let before = self.blocks.before(number);
        let last = self.size.min(before.length + self.blocks.size);
        let hashes = match self.read.entry(number) {
            Entry::Occupied(known) => known.into_mut(),
            Entry::Vacant(place) => place.insert(self.log.hashes(before, last)?),
        };
        let within = |leaf: u64| usize::try_from(leaf - before.length).expect("it was read");
        Ok(&hashes[within(leaves.start)..within(leaves.end)])
    }

    /// Returns the root of a subtree, which begins with a block or lies within one.
    fn root(&mut self, leaves: Range<u64>) -> Result<Hash, TreeError> {
        if leaves.end - leaves.start < self.blocks.size {
            return self.records(leaves).map(root_over);
        }
        let numbers = self.blocks.number_of(leaves.start)..self.blocks.number_of(leaves.end);
        let rest = self.blocks.before(numbers.end).length..leaves.end;
        let rest = if rest.is_empty() { None } else { Some(root_over(self.records(rest)?)) };
        Ok(merkle::root(self.blocks.whole[numbers].iter().map(|block| block.root).chain(rest)))
    }

    fn roots(mut self, subtrees: Vec<Range<u64>>) -> Result<Vec<Hash>, TreeError> {
        subtrees.into_iter().map(|leaves| self.root(leaves)).collect()
    }
}

impl AuditLog {
    /// Returns the head of the tree over the first `size` records, at least 1. Blocks on the disk.
    pub fn tree_head(&self, size: u64) -> Result<TreeHead, TreeError> {
        let mut tree = self.tree(size, size)?;
        let hash = tree.records(size - 1..size)?[0];
        Ok(TreeHead { head: Head { length: size, hash }, root: tree.root(0..size)? })
    }

    /// Proves that a record is in the tree of this size. Blocks on the disk.
    pub fn inclusion_proof(&self, sequence: u64, size: u64) -> Result<Vec<Hash>, TreeError> {
        self.tree(sequence, size)?.roots(inclusion_path(sequence - 1, size))
    }

    /// Proves that the tree of this size begins with that of an earlier size. Blocks on the disk.
    pub fn consistency_proof(&self, earlier: u64, size: u64) -> Result<Vec<Hash>, TreeError> {
        self.tree(earlier, size)?.roots(consistency_path(earlier, size))
    }

    /// Returns the tree of this size, in which `place` must lie.
    fn tree(&self, place: u64, size: u64) -> Result<Tree<'_>, TreeError> {
        if !(1..=size).contains(&place) {
            return Err(TreeError::Outside { place, size });
        }
        let position = self.position();
        if size > position.head.length {
            return Err(TreeError::Short { stored: position.head.length, size });
        }
        if position.base.length > 0 {
            return Err(TreeError::Headless(position.base.length));
        }
        // Back-filled records are trusted only once the hole is closed.
        if let Some(hole) = position.hole.filter(|hole| hole.start.length < size) {
            return Err(TreeError::Awaited(hole.low.length + 1));
        }
        let mut blocks = self.blocks().lock();
        let end = blocks.end();
        let stored = self.store().get(end.length)?;
        if stored.as_deref().and_then(Link::read).map(|link| link.hash) != Some(end.hash) {
            // The store was set aside since they were computed.
            *blocks = Blocks::default();
        }
        while blocks.end().length + blocks.size <= size {
            let hashes = self.hashes(blocks.end(), blocks.end().length + blocks.size)?;
            blocks.push(&hashes);
        }
        Ok(Tree { log: self, blocks: blocks.clone(), size, read: BTreeMap::new() })
    }

    /// Returns the hashes of the records after `before` up to `last`. Errors: they are no chain.
    pub(crate) fn hashes(&self, before: Head, last: u64) -> Result<Vec<Hash>, TreeError> {
        let (mut head, mut hashes, mut how) = (before, Vec::new(), "is missing");
        self.store().scan(before.length + 1..=last, ScanOrder::Ascending, &mut |key, bytes| {
            how = match Link::read(bytes) {
                _ if key != head.length + 1 => "is missing",
                Some(link) if link.is_intact && link.sequence != key => {
                    "has the wrong sequence number"
                }
                Some(link) if link.is_intact && link.previous == head.hash => {
                    head = link.head();
                    hashes.push(link.hash);
                    return ControlFlow::Continue(());
                }
                Some(link) if link.is_intact => "does not contain the hash of the previous record",
                Some(_) | None => "does not match its hash",
            };
            ControlFlow::Break(())
        })?;
        match head.length == last {
            true => Ok(hashes),
            false => Err(TreeError::Altered { sequence: head.length + 1, how }),
        }
    }
}
