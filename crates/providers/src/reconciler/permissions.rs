//! Finds out beforehand whether the provider would let each name fail over.

use std::collections::{BTreeMap, BTreeSet};

use holdfast_types::DnsName;

use crate::records::Kind;

#[derive(Default)]
pub(super) struct Permissions {
    /// The record types that each name of the current round needs.
    kinds: BTreeMap<DnsName, BTreeSet<Kind>>,
    queue: BTreeSet<DnsName>,
    /// Names that are checked together, the last group first. A denied group is halved.
    groups: Vec<Vec<DnsName>>,
    /// The result for each name that has been checked.
    denials: BTreeMap<DnsName, Option<String>>,
}

impl Permissions {
    /// Queues a name, unless this round has covered these types.
    pub(super) fn require(&mut self, name: &DnsName, kinds: BTreeSet<Kind>) {
        if self.kinds.get(name) != Some(&kinds) {
            self.kinds.insert(name.clone(), kinds);
            self.queue.insert(name.clone());
        }
    }

    /// Starts a new round if the last one is complete.
    pub(super) fn start_round(&mut self) {
        if !self.is_due() {
            self.denials.retain(|name, _| self.kinds.contains_key(name));
            self.kinds.clear();
        }
    }

    pub(super) fn is_due(&self) -> bool {
        !self.queue.is_empty() || !self.groups.is_empty()
    }

    /// Returns the next sets to check; at most `limit`.
    pub(super) fn next_sets(&mut self, limit: usize) -> Vec<(DnsName, Kind)> {
        if self.groups.is_empty() {
            let queued = std::iter::from_fn(|| self.queue.pop_first());
            self.groups.push(queued.take(limit / Kind::MANAGED.len()).collect());
        }
        let mut sets = Vec::new();
        for name in self.groups.last().into_iter().flatten() {
            let kinds = self.kinds.get(name).into_iter().flatten();
            sets.extend(kinds.map(|kind| (name.clone(), *kind)));
        }
        sets
    }

    /// Stores the result of the last check, and returns the names for which it is conclusive.
    pub(super) fn record(&mut self, denial: Option<String>) -> Vec<DnsName> {
        let mut names = self.groups.pop().unwrap_or_default();
        if denial.is_some() && names.len() > 1 {
            self.groups.push(names.split_off(names.len() / 2));
            self.groups.push(names);
            return Vec::new();
        }
        for name in &names {
            self.denials.insert(name.clone(), denial.clone());
        }
        names
    }

    pub(super) fn denial(&self, name: &DnsName) -> Option<&String> {
        self.denials.get(name)?.as_ref()
    }

    pub(super) fn is_checked(&self, name: &DnsName) -> bool {
        self.denials.contains_key(name)
    }
}
