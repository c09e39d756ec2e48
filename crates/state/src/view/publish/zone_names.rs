//! Record sets of a zone: its declared records, those of updates, and the addresses of its name
//! servers.
//!
//! Invariant: a name gets the same sets whether its whole zone is rebuilt ([`static_names`]) or
//! only this name ([`answers_at`]). Names that belong to a service are left out.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use core::time::Duration;

use holdfast_failover::answers::{NameAnswers, Pick, RecordSet};
use holdfast_types::name::DnsName;
use holdfast_types::spec::{Record, RecordData, Zone};

use crate::ZoneState;
use crate::store::index::zone_records::{ZoneRecords, server_addresses};
use crate::view::Dynamic;

/// Returns the record sets of a zone at all names that belong to no service.
pub(super) fn static_names(
    zone: &Zone,
    dynamic: &Dynamic,
    derived: impl Iterator<Item = Record>,
    of_service: impl Fn(&DnsName) -> bool,
) -> Vec<(DnsName, NameAnswers)> {
    let mut names: BTreeMap<DnsName, Vec<RecordSet>> = BTreeMap::new();
    for record in zone.records.iter().chain(dynamic.values().flatten()) {
        add(names.entry(record.name.clone()).or_default(), record.ttl, record.data.clone());
    }
    for server in zone.name_servers.iter().filter(|server| server.name.is_within(&zone.name)) {
        let sets = names.entry(server.name.clone()).or_default();
        for address in &server.addresses {
            add(sets, zone.ttl, RecordData::from(*address));
        }
    }
    for record in derived {
        add(names.entry(record.name).or_default(), record.ttl, record.data);
    }
    names
        .into_iter()
        .filter(|(name, _)| !of_service(name))
        .map(|(name, sets)| (name, NameAnswers::of_zone(sets.into())))
        .collect()
}

/// Returns the record sets of a declared zone at one name.
pub(super) fn answers_at(
    state: &ZoneState,
    records: &ZoneRecords,
    name: DnsName,
) -> Option<(DnsName, NameAnswers)> {
    let zone = &state.zone;
    let mut sets = Vec::new();
    let dynamic = state.dynamic.get(&name).into_iter().flatten();
    for record in records.declared(zone, &name).chain(dynamic) {
        add(&mut sets, record.ttl, record.data.clone());
    }
    for data in server_addresses(zone, &name) {
        add(&mut sets, zone.ttl, data);
    }
    for record in state.glue_and_delegation_records().filter(|record| record.name == name) {
        add(&mut sets, record.ttl, record.data);
    }
    (!sets.is_empty()).then(|| (name, NameAnswers::of_zone(sets.into())))
}

/// Adds a record to the set of its type; the set's TTL is the smallest of its records (RFC 2181,
/// 5.2).
fn add(sets: &mut Vec<RecordSet>, ttl: Duration, data: RecordData) {
    let kind = data.kind();
    let same = sets.iter_mut().find(|set| set.records[0].0.kind() == kind);
    match same {
        Some(set) => {
            set.ttl = set.ttl.min(ttl);
            if !set.records.iter().any(|(present, _)| *present == data) {
                set.records.push((data, 1));
            }
        }
        None => sets.push(RecordSet { ttl, pick: Pick::All, records: [(data, 1)].into() }),
    }
}

/// Adds a wildcard that gives SERVFAIL, because resolvers would cache NXDOMAIN for a missing service.
pub(super) fn refuse_missing(
    apex: &DnsName,
    names: &mut Vec<(DnsName, NameAnswers)>,
    of_service: impl Fn(&DnsName) -> bool,
) {
    let Some(wildcard) = apex.child("*").ok().filter(|name| !of_service(name)) else { return };
    if let Err(place) = names.binary_search_by(|(name, _)| name.cmp(&wildcard)) {
        let terms = holdfast_failover::answers::NameTerms { refused: true, ..Default::default() };
        names.insert(place, (wildcard, NameAnswers::new(terms, Vec::new().into())));
    }
}
