//! Walks over shared maps: iterates over entries, and finds differences between two maps.

use alloc::sync::Arc;
use alloc::vec::Vec;
use core::cmp::Ordering;
use core::fmt;
use core::slice;

use super::node::{Child, Node};

/// A key whose value differs between two maps, with the old and the new value; `None` if absent.
pub type Difference<'a, K, V> = (&'a K, Option<&'a V>, Option<&'a V>);

/// Iterator over the entries of a map, in order.
pub struct Iter<'a, K, V> {
    pub(super) branches: Vec<slice::Iter<'a, (K, Child<K, V>)>>,
    pub(super) leaf: slice::Iter<'a, (K, V)>,
}

impl<'a, K, V> Iter<'a, K, V> {
    /// Descends to a leaf by the chosen child, and to the chosen entry.
    pub(super) fn descend(
        &mut self,
        mut node: &'a Node<K, V>,
        child: impl Fn(&[(K, Child<K, V>)]) -> usize,
        entry: impl Fn(&[(K, V)]) -> usize,
    ) {
        loop {
            match node {
                Node::Leaf(entries) => {
                    self.leaf = entries[entry(entries)..].iter();
                    return;
                }
                Node::Branch(children) => {
                    let at = child(children);
                    self.branches.push(children[at + 1..].iter());
                    node = &children[at].1;
                }
            }
        }
    }
}

impl<'a, K, V> Iterator for Iter<'a, K, V> {
    type Item = (&'a K, &'a V);

    fn next(&mut self) -> Option<Self::Item> {
        loop {
            if let Some((key, value)) = self.leaf.next() {
                return Some((key, value));
            }
            let next = loop {
                match self.branches.last_mut()?.next() {
                    Some((_, child)) => break child,
                    None => drop(self.branches.pop()),
                }
            };
            self.descend(next, |_| 0, |_| 0);
        }
    }
}

/// Iterator over the differences between two maps.
pub struct Differences<'a, K, V> {
    old: Cursor<'a, K, V>,
    new: Cursor<'a, K, V>,
}

/// The part of a map that is still to be compared, in the order of the fields.
struct Cursor<'a, K, V> {
    entries: &'a [(K, V)],
    node: Option<&'a Child<K, V>>,
    /// The remaining children of each open branch; the lowest branch is last.
    branches: Vec<slice::Iter<'a, (K, Child<K, V>)>>,
}

impl<'a, K, V> Cursor<'a, K, V> {
    fn new(root: &'a Child<K, V>) -> Self {
        Self { entries: &[], node: Some(root), branches: Vec::new() }
    }

    /// Returns the next node, unless entries come before it.
    fn next_node(&self) -> Option<&'a Child<K, V>> {
        self.node.filter(|_| self.entries.is_empty())
    }

    /// Moves past the next node.
    fn skip_node(&mut self) {
        self.node = None;
        while let Some(children) = self.branches.last_mut() {
            if let Some((_, child)) = children.next() {
                self.node = Some(child);
                return;
            }
            self.branches.pop();
        }
    }

    /// Replaces the next node by its content, unless entries come before it.
    fn open_node(&mut self) {
        let Some(node) = self.next_node() else { return };
        match &**node {
            Node::Leaf(entries) => self.entries = entries.as_slice(),
            Node::Branch(children) => self.branches.push(children.iter()),
        }
        self.skip_node();
    }

    /// Takes the next entry of the open leaf.
    fn take_entry(&mut self) -> Option<&'a (K, V)> {
        let (first, rest) = self.entries.split_first()?;
        self.entries = rest;
        Some(first)
    }
}

impl<'a, K, V> Differences<'a, K, V> {
    pub(super) fn between(old: &'a Child<K, V>, new: &'a Child<K, V>) -> Self {
        Self { old: Cursor::new(old), new: Cursor::new(new) }
    }

    /// Skips shared nodes and opens others, the higher one first, until each map is at an entry or
    /// at its end.
    fn open_nodes(&mut self) {
        loop {
            match (self.old.next_node(), self.new.next_node()) {
                (None, None) => return,
                (Some(_), None) => self.old.open_node(),
                (None, Some(_)) => self.new.open_node(),
                (Some(old), Some(new)) if Arc::ptr_eq(old, new) => {
                    self.old.skip_node();
                    self.new.skip_node();
                }
                (Some(old), Some(new)) => {
                    let order = old.height().cmp(&new.height());
                    if order.is_ge() {
                        self.old.open_node();
                    }
                    if order.is_le() {
                        self.new.open_node();
                    }
                }
            }
        }
    }
}

impl<'a, K: Ord, V> Differences<'a, K, V> {
    /// Also yields the equal values in nodes that the maps do not share, and compares no values.
    pub fn unshared(mut self) -> impl Iterator<Item = Difference<'a, K, V>> {
        core::iter::from_fn(move || self.next_unshared())
    }

    fn next_unshared(&mut self) -> Option<Difference<'a, K, V>> {
        if self.old.entries.is_empty() || self.new.entries.is_empty() {
            self.open_nodes();
        }
        let order = match (self.old.entries.first(), self.new.entries.first()) {
            (None, None) => return None,
            (Some(_), None) => Ordering::Less,
            (None, Some(_)) => Ordering::Greater,
            (Some((old, _)), Some((new, _))) => old.cmp(new),
        };
        let old = if order.is_le() { self.old.take_entry() } else { None };
        let new = if order.is_ge() { self.new.take_entry() } else { None };
        let (key, _) = old.or(new)?;
        Some((key, old.map(|(_, value)| value), new.map(|(_, value)| value)))
    }
}

impl<'a, K: Ord, V: PartialEq> Iterator for Differences<'a, K, V> {
    type Item = Difference<'a, K, V>;

    fn next(&mut self) -> Option<Self::Item> {
        core::iter::from_fn(|| self.next_unshared()).find(|(_, old, new)| old != new)
    }
}

impl<K, V> fmt::Debug for Iter<'_, K, V> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Iter").finish_non_exhaustive()
    }
}
impl<K, V> fmt::Debug for Differences<'_, K, V> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Differences").finish_non_exhaustive()
    }
}
