//! Finds zones whose answers depend on other zones, because an ALIAS and another record lead out of
//! them.
//!
//! The other record can be declared, made by an update, or belong to a service whose endpoint is a
//! name.
//!
//! The index does not follow the records of an ALIAS. So it may list a zone in vain, but never
//! misses one.

use alloc::collections::{BTreeMap, BTreeSet};

use holdfast_types::id::ServiceId;
use holdfast_types::name::DnsName;
use holdfast_types::spec::{Address, Record, RecordData, Service};

use super::zones::IndexedZone;

/// Zones whose answers depend on other zones.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct LedAway {
    leads: BTreeMap<DnsName, Leads>,
    zones: BTreeSet<DnsName>,
}

/// Records of one zone that lead out of it.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
struct Leads {
    /// `true` if the zone has an ALIAS, without which nothing else counts.
    aliases: bool,
    /// `true` if a declared or copied record leads out of the zone.
    declared: bool,
    /// Number of records of updates that lead out of the zone.
    updated: usize,
    /// Services that lead out of the zone.
    services: BTreeSet<ServiceId>,
}

impl LedAway {
    /// Returns the zones in order.
    pub(crate) fn zones(&self) -> &BTreeSet<DnsName> {
        &self.zones
    }

    /// Records a new or changed declaration, or a new copy, of a zone.
    pub(super) fn declare(&mut self, zone: &IndexedZone) {
        let apex = &zone.zone.name;
        let records = zone.served.as_ref().map_or(&[][..], |zone| &zone.records);
        self.note(apex, |leads| {
            leads.aliases = records.iter().any(|r| matches!(r.data, RecordData::Alias(_)));
            leads.declared = leading_out(apex, records) > 0;
            leads.updated = leading_out(apex, zone.dynamic.values().flatten());
        });
    }

    /// Removes a zone, which has no services.
    pub(super) fn remove(&mut self, apex: &DnsName) {
        self.leads.remove(apex);
        self.zones.remove(apex);
    }

    /// Records the records that an update removed and added at a name.
    pub(super) fn update(&mut self, apex: &DnsName, gone: &[Record], come: &[Record]) {
        let (gone, come) = (leading_out(apex, gone), leading_out(apex, come));
        self.note(apex, |leads| leads.updated = (leads.updated + come).saturating_sub(gone));
    }

    /// Records a service in a zone.
    pub(super) fn serve(&mut self, apex: &DnsName, service: &Service) {
        let leads_out = |address: &Address| match address {
            Address::Name(name) => !name.is_within(apex),
            Address::Ip(_) => false,
        };
        if service.endpoints().any(|(_, endpoint)| leads_out(&endpoint.address)) {
            self.note(apex, |leads| {
                leads.services.insert(service.id.clone());
            });
        }
    }

    /// Removes a service from a zone.
    pub(super) fn end(&mut self, apex: &DnsName, service: &ServiceId) {
        self.note(apex, |leads| {
            leads.services.remove(service);
        });
    }

    fn note(&mut self, apex: &DnsName, change: impl FnOnce(&mut Leads)) {
        let leads = self.leads.entry(apex.clone()).or_default();
        change(leads);
        let out = leads.declared || leads.updated > 0 || !leads.services.is_empty();
        match leads.aliases && out {
            true => self.zones.insert(apex.clone()),
            false => self.zones.remove(apex),
        };
    }
}

/// Returns the number of these records that lead out of their zone.
fn leading_out<'a>(apex: &DnsName, records: impl IntoIterator<Item = &'a Record>) -> usize {
    let leads_out = |record: &&Record| match &record.data {
        RecordData::Alias(target) | RecordData::Cname(target) | RecordData::Dname(target) => {
            !target.is_within(apex)
        }
        _ => false,
    };
    records.into_iter().filter(leads_out).count()
}
