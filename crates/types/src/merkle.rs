//! The Merkle tree of RFC 6962, section 2.1: roots, proofs, and their verification.
//!
//! Leaves count from 0 here. The tree of the audit chain has the hash of record N as its leaf N − 1.
//! Proofs are built from the roots of subtrees, so the caller decides which of these it caches.

use alloc::vec::Vec;
use core::ops::Range;

use crate::hash::Hash;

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
pub struct Frontier {
    size: u64,
    peaks: Vec<Hash>,
}

impl Frontier {
    /// Adds the hash of a leaf.
    pub fn push(&mut self, mut hash: Hash) {
        for _ in 0..self.size.trailing_ones() {
            hash = node(&self.peaks.pop().expect("a peak for each set bit of the size"), &hash);
        }
        self.peaks.push(hash);
        self.size += 1;
    }

    /// Returns the root of the tree.
    pub fn root(&self) -> Hash {
        let root = self.peaks.iter().rev().copied().reduce(|right, left| node(&left, &right));
        root.unwrap_or_else(|| Hash::of(&[]))
    }
}

/// Returns the root over hashes of leaves, or over roots of equal subtrees and a last smaller one.
pub fn root(hashes: impl IntoIterator<Item = Hash>) -> Hash {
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
pub fn inclusion_path(index: u64, size: u64) -> Vec<Range<u64>> {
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
pub fn consistency_path(earlier: u64, size: u64) -> Vec<Range<u64>> {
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
    root_by(path, (index, leaf), tree.0) == Some(tree.1)
}

/// Returns the root to which `path` leads from a leaf; `None` if a tree of this size has no such path.
pub fn root_by(path: &[Hash], (index, leaf): (u64, Hash), size: u64) -> Option<Hash> {
    if index >= size {
        return None;
    }
    let subtrees = inclusion_path(index, size);
    let up = |ours: Hash, (subtree, other): (&Range<u64>, &Hash)| match subtree.start > index {
        true => node(&ours, other),
        false => node(other, &ours),
    };
    (subtrees.len() == path.len()).then(|| subtrees.iter().zip(path).fold(leaf, up))
}

/// Returns the path that proves each of these leaves. It computes each hash of the tree once.
pub fn inclusion_proofs(leaves: Vec<Hash>) -> Vec<Vec<Hash>> {
    let mut paths = alloc::vec![Vec::new(); leaves.len()];
    let (mut level, mut height) = (leaves, 0);
    while level.len() > 1 {
        for (index, path) in paths.iter_mut().enumerate() {
            path.extend(level.get((index >> height) ^ 1).copied());
        }
        // A last hash without a neighbour rises as it is.
        let above = |pair: &[Hash]| pair.get(1).map_or(pair[0], |right| node(&pair[0], right));
        level = level.chunks(2).map(above).collect();
        height += 1;
    }
    paths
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_path_of_each_leaf_leads_to_the_root() {
        for size in 0..40_u64 {
            let leaves: Vec<Hash> = (0..size).map(|number| leaf(&number.to_be_bytes())).collect();
            let (tree, paths) = ((size, root(leaves.clone())), inclusion_proofs(leaves.clone()));
            assert_eq!(paths.len(), leaves.len());
            for (place, path) in (0..).zip(leaves).zip(paths) {
                assert!(proves_inclusion(&path, place, tree), "{} of {size}", place.0);
            }
        }
    }
}
