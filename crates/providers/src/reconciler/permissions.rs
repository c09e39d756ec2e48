//! Finds out beforehand whether the provider would let each name fail over.

use std::collections::{BTreeMap, BTreeSet};

use holdfast_types::DnsName;

use crate::records::Kind;

#[derive(Default)]
pub(super) struct PermissionChecks {
    /// The record types that each name of the current round needs.
    kinds: BTreeMap<DnsName, BTreeSet<Kind>>,
    queue: BTreeSet<DnsName>,
    /// Names that are checked together, the last group first. A denied group is halved.
    groups: Vec<Vec<DnsName>>,
    /// The types for which each name has a result.
    checked: BTreeMap<DnsName, BTreeSet<Kind>>,
    denials: BTreeMap<DnsName, String>,
}

impl PermissionChecks {
    /// Queues a name, unless this round has covered these types.
    pub(super) fn queue_check(&mut self, name: &DnsName, kinds: BTreeSet<Kind>) {
        if self.kinds.get(name) != Some(&kinds) {
            if self.checked.get(name).is_some_and(|checked| !kinds.is_subset(checked)) {
                self.checked.remove(name);
            }
            self.kinds.insert(name.clone(), kinds);
            self.queue.insert(name.clone());
        }
    }

    /// Starts a new round if the last one is complete.
    pub(super) fn start_check_round(&mut self) {
        if !self.has_pending_checks() {
            self.denials.retain(|name, _| self.kinds.contains_key(name));
            self.checked.retain(|name, _| self.kinds.contains_key(name));
            self.kinds.clear();
        }
    }

    pub(super) fn has_pending_checks(&self) -> bool {
        !self.queue.is_empty() || !self.groups.is_empty()
    }

    /// Returns the next sets to check; at most `limit`.
    pub(super) fn next_record_sets_to_check(&mut self, limit: usize) -> Vec<(DnsName, Kind)> {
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
        // A name that is queued again needs other types than this check has covered.
        names.retain(|name| !self.queue.contains(name));
        for name in &names {
            self.checked.insert(name.clone(), self.kinds.get(name).cloned().unwrap_or_default());
            match &denial {
                Some(why) => self.denials.insert(name.clone(), why.clone()),
                None => self.denials.remove(name),
            };
        }
        names
    }

    pub(super) fn denial_reason(&self, name: &DnsName) -> Option<&String> {
        self.denials.get(name)
    }

    pub(super) fn is_checked(&self, name: &DnsName) -> bool {
        self.checked.contains_key(name)
    }
}
