//! The Merkle tree of RFC 6962, section 2.1: roots, proofs, and their verification.
//!
//! Leaves count from 0 here. The tree of the chain has the hash of record N as its leaf N − 1.
//! Proofs are built from the roots of subtrees, so the caller decides which of these it caches.

use std::ops::Range;

use holdfast_core::audit::Hash;

/// Returns the hash of the leaf with this content.
pub fn leaf(content: &[u8]) -> Hash {
    Hash::of(&[&[0], content].concat())
}

fn node(left: &Hash, right: &Hash) -> Hash {
    let mut bytes = [1; 65];
    bytes[1..33].copy_from_slice(&left.0);
    bytes[33..].copy_from_slice(&right.0);
    Hash::of(&bytes)
}

/// The right edge of a growing tree: the roots of its whole subtrees, which are at most 64.
#[derive(Debug, Clone, Default)]
pub(crate) struct Frontier {
    size: u64,
    peaks: Vec<Hash>,
}

impl Frontier {
    /// Adds the hash of a leaf.
    pub(crate) fn push(&mut self, mut hash: Hash) {
        for _ in 0..self.size.trailing_ones() {
            hash = node(&self.peaks.pop().expect("a peak for each set bit of the size"), &hash);
        }
        self.peaks.push(hash);
        self.size += 1;
    }

    /// Returns the root of the tree.
    pub(crate) fn root(&self) -> Hash {
        let root = self.peaks.iter().rev().copied().reduce(|right, left| node(&left, &right));
        root.unwrap_or_else(|| Hash::of(&[]))
    }
}

/// Returns the root over hashes of leaves, or over roots of equal subtrees and a last smaller one.
pub(crate) fn root(hashes: impl IntoIterator<Item = Hash>) -> Hash {
    let mut frontier = Frontier::default();
    hashes.into_iter().for_each(|hash| frontier.push(hash));
    frontier.root()
}

/// Splits at least two leaves after the largest power of two that is less than their number.
fn halves(leaves: &Range<u64>) -> (Range<u64>, Range<u64>) {
    let middle = leaves.start + (1 << (leaves.end - leaves.start - 1).ilog2());
    (leaves.start..middle, middle..leaves.end)
}

/// Returns the subtrees whose roots prove a leaf, from its neighbour upwards.
pub(crate) fn inclusion_path(index: u64, size: u64) -> Vec<Range<u64>> {
    let (mut rest, mut path) = (0..size, Vec::new());
    while rest.end - rest.start > 1 {
        let (left, right) = halves(&rest);
        let (ours, other) = if index < left.end { (left, right) } else { (right, left) };
        path.push(other);
        rest = ours;
    }
    path.reverse();
    path
}

/// Returns the subtrees whose roots prove that a tree begins with one of `earlier` leaves, 1 to `size`.
pub(crate) fn consistency_path(earlier: u64, size: u64) -> Vec<Range<u64>> {
    let (mut rest, mut path) = (0..size, Vec::new());
    while rest.end > earlier {
        let (left, right) = halves(&rest);
        let (ours, other) = if earlier <= left.end { (left, right) } else { (right, left) };
        path.push(other);
        rest = ours;
    }
    // The verifier knows the root of the earlier tree itself.
    if rest.start > 0 {
        path.push(rest);
    }
    path.reverse();
    path
}

/// Returns `true` if `path` proves that the leaf with this hash is at `index` in a tree of this size and root.
pub fn proves_inclusion(path: &[Hash], (index, leaf): (u64, Hash), tree: (u64, Hash)) -> bool {
    let (size, root) = tree;
    let subtrees = inclusion_path(index, size);
    let up = |ours: Hash, (subtree, other): (&Range<u64>, &Hash)| match subtree.start > index {
        true => node(&ours, other),
        false => node(other, &ours),
    };
    index < size && subtrees.len() == path.len() && subtrees.iter().zip(path).fold(leaf, up) == root
}

/// Returns `true` if `path` proves that the later tree begins with the earlier one. Each is a size and a root.
pub fn proves_consistency(path: &[Hash], earlier: (u64, Hash), later: (u64, Hash)) -> bool {
    if !(1..=later.0).contains(&earlier.0) {
        return false;
    }
    let subtrees = consistency_path(earlier.0, later.0);
    let (mut old, mut new) = (earlier.1, earlier.1);
    for (subtree, hash) in subtrees.iter().zip(path) {
        if subtree.end == earlier.0 {
            (old, new) = (*hash, *hash);
        } else if subtree.end < earlier.0 {
            (old, new) = (node(hash, &old), node(hash, &new));
        } else {
            new = node(&new, hash);
        }
    }
    subtrees.len() == path.len() && old == earlier.1 && new == later.1
}
