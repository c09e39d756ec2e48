//! Prerequisites of an update (RFC 2136, 3.2): conditions on existing records before anything
//! changes.
//!
//! All records of a name count: declared ones, those of updates, and those that a service serves.
//!
//! Invariant: the records of a name are collected once per update. An update has at most
//! [`ZoneUpdate::MAX_PREREQUISITES`] prerequisites, so no key can delay the log with them.

use alloc::borrow::Cow;
use alloc::collections::BTreeMap;
use alloc::format;
use alloc::vec::Vec;

use holdfast_types::name::DnsName;
use holdfast_types::spec::{Kind, RecordData, Zone};
use holdfast_types::zone::update::{Condition, UpdateCode, ZoneUpdate};

use super::{Refused, check_within, refuse};
use crate::State;
use crate::store::index::zone_records::server_addresses;
use crate::view::publish::service_names::records_of_service;

/// Existing records of a name, and those that an update names.
struct Compared<'a> {
    standing: Vec<Cow<'a, RecordData>>,
    named: Vec<&'a RecordData>,
}

impl State {
    /// Checks each prerequisite, and then the sets that an update lists record by record.
    pub(super) fn check_prerequisites(&self, zone: &Zone, update: &ZoneUpdate) -> Refused {
        let most = ZoneUpdate::MAX_PREREQUISITES;
        if update.prerequisites.len() > most {
            let problem = format!("an update has at most {most} prerequisites; ask of less");
            return refuse(UpdateCode::Refused, problem);
        }
        let mut names: BTreeMap<&DnsName, Compared<'_>> = BTreeMap::new();
        for asked in &update.prerequisites {
            let name = &asked.name;
            check_within(zone, name)?;
            let here = names.entry(name).or_insert_with(|| Compared {
                standing: self.standing(zone, name),
                named: Vec::new(),
            });
            match &asked.condition {
                Condition::Name { exists } if *exists == here.standing.is_empty() => {
                    return refuse(unmet_name(*exists), format!("asked of {name}"));
                }
                Condition::Name { .. } => {}
                Condition::Set { kind, exists } => {
                    let soa = *kind == Kind::SOA && *name == zone.name;
                    let present = soa || here.standing.iter().any(|data| data.kind() == *kind);
                    if present != *exists {
                        return refuse(unmet_set(*exists), format!("asked of {name} {kind}"));
                    }
                }
                Condition::Holds(data) => here.named.push(data),
            }
        }
        match names.iter_mut().find_map(|(name, here)| (!here.is_all_named()).then_some(name)) {
            Some(name) => refuse(UpdateCode::SetMissing, format!("asked of records of {name}")),
            None => Ok(()),
        }
    }

    /// Returns all records of a name, except the SOA of an apex.
    fn standing<'a>(&'a self, zone: &'a Zone, name: &DnsName) -> Vec<Cow<'a, RecordData>> {
        let declared = self.index.records.declared(zone, name);
        let records = declared.chain(self.dynamic_at(zone, name));
        let state = self.data.zones.get(&zone.name);
        let members = state.into_iter().flat_map(|state| &state.member_servers);
        let derived = state.into_iter().flat_map(|state| state.glue_and_delegation_records());
        let derived = derived.filter(|record| record.name == *name).map(|record| record.data);
        let servers = zone.name_servers.iter().chain(members).filter(|_| *name == zone.name);
        let servers = servers.map(|server| RecordData::Ns(server.name.clone()));
        let served = match self.index.names.get(name) {
            Some(id) => records_of_service(&self.data, id, name),
            _ => Vec::new(),
        };
        let made = servers.chain(server_addresses(zone, name)).chain(derived).chain(served);
        records.map(|record| Cow::Borrowed(&record.data)).chain(made.map(Cow::Owned)).collect()
    }
}

impl Compared<'_> {
    /// Returns `true` if the named records are exactly the existing sets.
    fn is_all_named(&mut self) -> bool {
        self.named.sort();
        self.named.dedup();
        let mut kinds: Vec<Kind> = self.named.iter().map(|data| data.kind()).collect();
        kinds.sort();
        kinds.dedup();
        self.standing.retain(|data| kinds.binary_search(&data.kind()).is_ok());
        self.standing.sort();
        self.standing.dedup();
        self.standing.iter().map(AsRef::as_ref).eq(self.named.iter().copied())
    }
}

fn unmet_name(exists: bool) -> UpdateCode {
    if exists { UpdateCode::NameMissing } else { UpdateCode::NameExists }
}

fn unmet_set(exists: bool) -> UpdateCode {
    if exists { UpdateCode::SetMissing } else { UpdateCode::SetExists }
}
