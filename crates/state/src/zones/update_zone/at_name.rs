//! Dynamic records at one name during an update: sets by type, each with one TTL (RFC 2181, 5.2).
//!
//! Invariant: a change costs the logarithm of the records at its name, whatever was changed before
//! it. The declared records of the name are looked up once per update. Permissions are checked
//! before.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;
use core::time::Duration;

use holdfast_types::name::DnsName;
use holdfast_types::spec::{Kind, LONGEST_TTL, Record, RecordData};

/// Dynamic records of one name, with the declared types beside them.
pub(super) struct AtName {
    /// Types that the zone declares at the name, sorted and each once.
    declared: Vec<Kind>,
    /// `true` if the name is the apex, which has the SOA.
    apex: bool,
    sets: BTreeMap<Kind, Set>,
}

/// Records of one type; at least one.
#[derive(Default)]
struct Set {
    ttl: Duration,
    data: BTreeSet<RecordData>,
}

impl AtName {
    /// Creates the records of a name as they are before the update.
    pub(super) fn new(
        declared: impl Iterator<Item = Kind>,
        apex: bool,
        records: &[Record],
    ) -> Self {
        let mut declared: Vec<Kind> = declared.collect();
        declared.sort();
        declared.dedup();
        let mut sets: BTreeMap<Kind, Set> = BTreeMap::new();
        for Record { ttl, data, .. } in records {
            let set = sets.entry(data.kind()).or_default();
            set.ttl = *ttl;
            set.data.insert(data.clone());
        }
        Self { declared, apex, sets }
    }

    /// Returns `true` if the zone declares this type at the name.
    pub(super) fn declares(&self, kind: Kind) -> bool {
        self.declared.binary_search(&kind).is_ok()
    }

    /// Returns the types that a removal of all records affects, each once; at an apex without NS
    /// (RFC 2136, 3.4.2.3).
    pub(super) fn kinds(&self) -> BTreeSet<Kind> {
        let stays = |kind: &Kind| self.apex && *kind == Kind::NS;
        let kinds = self.declared.iter().chain(self.sets.keys()).copied();
        kinds.filter(|kind| !stays(kind)).collect()
    }

    /// Adds a record; an invalid one is ignored (RFC 2136, 3.4.2.2).
    pub(super) fn add(&mut self, ttl: Duration, data: &RecordData) {
        let kind = data.kind();
        if !self.may_have(kind) {
            return;
        }
        let set = self.sets.entry(kind).or_default();
        if matches!(kind, Kind::CNAME | Kind::DNAME) {
            set.data.clear();
        }
        set.ttl = ttl.min(LONGEST_TTL);
        set.data.insert(data.clone());
    }

    /// Removes a record, if it exists.
    pub(super) fn remove(&mut self, data: &RecordData) {
        let Some(set) = self.sets.get_mut(&data.kind()) else { return };
        set.data.remove(data);
        if set.data.is_empty() {
            self.remove_set(data.kind());
        }
    }

    /// Removes the records of a type.
    pub(super) fn remove_set(&mut self, kind: Kind) {
        self.sets.remove(&kind);
    }

    /// Removes all records.
    pub(super) fn remove_all(&mut self) {
        self.sets.clear();
    }

    /// Returns the dynamic records, sorted by type and data.
    pub(super) fn into_records(self, name: &DnsName) -> Vec<Record> {
        let sets = self.sets.into_values();
        let record = |ttl, data| Record { name: name.clone(), ttl, data };
        sets.flat_map(|set| set.data.into_iter().map(move |data| record(set.ttl, data))).collect()
    }

    /// Returns `true` if the name can have this type, because a CNAME is alone (RFC 1034, 3.6.2).
    fn may_have(&self, kind: Kind) -> bool {
        let cnames = [self.sets.contains_key(&Kind::CNAME), self.declares(Kind::CNAME)];
        let cnames = cnames.into_iter().filter(|there| *there).count();
        match kind {
            Kind::CNAME => !self.apex && self.sets.len() + self.declared.len() == cnames,
            _ => cnames == 0,
        }
    }
}
