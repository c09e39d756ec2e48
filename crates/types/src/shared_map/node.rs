//! Nodes of a shared map: sorted places, which are split if there are many and joined if there are
//! few.

use alloc::sync::Arc;
use alloc::vec::Vec;

/// Most places of a node.
pub(super) const MOST: usize = 32;
/// Fewest places of a node other than the root.
pub(super) const LEAST: usize = MOST / 4;

/// Most levels of a tree; one more would take 2 × 8²³ entries.
const LEVELS: usize = 24;

#[derive(Clone)]
pub(super) enum Node<K, V> {
    Leaf(Vec<(K, V)>),
    Branch(Vec<(K, Child<K, V>)>),
}

pub(super) type Child<K, V> = Arc<Node<K, V>>;

impl<K, V> Node<K, V> {
    pub(super) fn len(&self) -> usize {
        match self {
            Self::Leaf(entries) => entries.len(),
            Self::Branch(children) => children.len(),
        }
    }

    pub(super) fn height(&self) -> usize {
        match self {
            Self::Leaf(_) => 0,
            Self::Branch(children) => 1 + children[0].1.height(),
        }
    }

    /// Returns a lower bound of the node's keys; it does not hold below the first child of a
    /// branch.
    pub(super) fn bound(&self) -> &K {
        match self {
            Self::Leaf(entries) => &entries[0].0,
            Self::Branch(children) => &children[0].0,
        }
    }

    /// Returns the last entry whose key passes; `passes` must hold for all keys up to some place.
    pub(super) fn last_where(&self, passes: &impl Fn(&K) -> bool) -> Option<(&K, &V)> {
        match self {
            Self::Leaf(entries) => {
                let end = entries.partition_point(|(key, _)| passes(key));
                entries[..end].last().map(|(key, value)| (key, value))
            }
            Self::Branch(children) => {
                let at = child_where(children, passes);
                // The bound may pass and the first key behind it not: then it is the last entry of the child before.
                children[..=at].iter().rev().find_map(|(_, child)| child.last_where(passes))
            }
        }
    }
}

impl<K: Ord + Clone, V: Clone> Node<K, V> {
    /// Returns the place in each node from this one down to a key; `None` if the key is absent.
    pub(super) fn way_to(&self, key: &K) -> Option<[u8; LEVELS]> {
        let (mut way, mut node) = ([0; LEVELS], self);
        for place in &mut way {
            // A node has at most MOST places.
            match node {
                Self::Leaf(entries) => {
                    *place = place_of(entries, key).ok()? as u8;
                    break;
                }
                Self::Branch(children) => {
                    let at = child_of(children, key);
                    (*place, node) = (at as u8, &*children[at].1);
                }
            }
        }
        Some(way)
    }

    pub(super) fn insert(&mut self, key: K, value: V) -> Option<V> {
        match self {
            Self::Leaf(entries) => match place_of(entries, &key) {
                Ok(at) => Some(core::mem::replace(&mut entries[at].1, value)),
                Err(at) => {
                    // Doubling would leave most leaves half empty.
                    entries.reserve_exact(1);
                    entries.insert(at, (key, value));
                    None
                }
            },
            Self::Branch(children) => {
                let at = child_of(children, &key);
                let before = Arc::make_mut(&mut children[at].1).insert(key, value);
                split_where_full(children, at);
                before
            }
        }
    }

    pub(super) fn remove(&mut self, key: &K) -> Option<V> {
        match self {
            Self::Leaf(entries) => {
                let at = place_of(entries, key).ok()?;
                Some(entries.remove(at).1)
            }
            Self::Branch(children) => {
                let at = child_of(children, key);
                let removed = Arc::make_mut(&mut children[at].1).remove(key);
                join_where_sparse(children, at);
                removed
            }
        }
    }

    /// Splits off the second half, with a lower bound of its keys.
    pub(super) fn split(&mut self) -> (K, Child<K, V>) {
        let right = match self {
            Self::Leaf(entries) => Self::Leaf(second_half(entries)),
            Self::Branch(children) => Self::Branch(second_half(children)),
        };
        (right.bound().clone(), Arc::new(right))
    }

    /// Takes over the places of the node to the right, with `bound` as the lower bound of its keys.
    fn append(&mut self, bound: K, right: Self) {
        match (self, right) {
            (Self::Leaf(entries), Self::Leaf(more)) => entries.extend(more),
            (Self::Branch(children), Self::Branch(mut more)) => {
                more[0].0 = bound;
                children.extend(more);
            }
            (Self::Leaf(_), Self::Branch(_)) | (Self::Branch(_), Self::Leaf(_)) => {
                unreachable!("children of one branch have one height")
            }
        }
    }
}

/// Takes the second half of the places, and frees their room.
fn second_half<T>(places: &mut Vec<T>) -> Vec<T> {
    let second = places.split_off(places.len() / 2);
    places.shrink_to_fit();
    second
}

pub(super) fn place_of<K: Ord, V>(entries: &[(K, V)], key: &K) -> Result<usize, usize> {
    entries.binary_search_by(|(other, _)| other.cmp(key))
}

pub(super) fn child_of<K: Ord, V>(children: &[(K, Child<K, V>)], key: &K) -> usize {
    child_where(children, &|bound| bound <= key)
}

/// Returns the last child whose bound passes.
///
/// The bound of the first child does not count, because smaller keys may have been added.
fn child_where<K, V>(children: &[(K, Child<K, V>)], passes: &impl Fn(&K) -> bool) -> usize {
    children[1..].partition_point(|(bound, _)| passes(bound))
}

fn split_where_full<K: Ord + Clone, V: Clone>(children: &mut Vec<(K, Child<K, V>)>, at: usize) {
    if children[at].1.len() > MOST {
        let right = Arc::make_mut(&mut children[at].1).split();
        children.insert(at + 1, right);
    }
}

fn join_where_sparse<K: Ord + Clone, V: Clone>(children: &mut Vec<(K, Child<K, V>)>, at: usize) {
    if children[at].1.len() < LEAST && children.len() > 1 {
        let left = at.saturating_sub(1);
        let (bound, right) = children.remove(left + 1);
        Arc::make_mut(&mut children[left].1).append(bound, Arc::unwrap_or_clone(right));
        split_where_full(children, left);
    }
}
