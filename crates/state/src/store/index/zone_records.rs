//! Index of zone records by name: declared records, name servers' addresses, and records of
//! updates.
//!
//! A record set is either declared or made by updates, never both. So no program changes what
//! people declared, and a repeated declaration keeps what programs registered.
//!
//! The index holds no name of a record: it sorts the records' places, at four bytes each.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use core::ops::Range;

use holdfast_types::name::DnsName;
use holdfast_types::spec::{Kind, NameServer, Record, RecordData, Zone};

use crate::view::Dynamic;
use crate::zones::record_diff::ZoneChanges;

/// Number and size of records.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct Volume {
    pub(crate) records: usize,
    /// Size on the wire in bytes, with uncompressed names.
    pub(crate) bytes: usize,
}

impl Volume {
    pub(crate) fn of<'a>(records: impl IntoIterator<Item = &'a Record>) -> Self {
        records.into_iter().fold(Self::default(), |volume, record| Self {
            records: volume.records + 1,
            bytes: volume.bytes + record.wire_len(),
        })
    }

    /// Returns the volume after adding `come` and removing `gone`, which is part of it.
    pub(crate) fn after(self, come: Self, gone: Self) -> Self {
        Self {
            records: (self.records + come.records).saturating_sub(gone.records),
            bytes: (self.bytes + come.bytes).saturating_sub(gone.bytes),
        }
    }
}

/// Places of the records at each name.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct ZoneRecords {
    /// Places of the records in each zone's declaration, sorted by name and then by place.
    declared: BTreeMap<DnsName, Vec<u32>>,
    /// Volume of declared records and those of updates, by apex.
    volumes: BTreeMap<DnsName, Volume>,
}

impl ZoneRecords {
    /// Adds a zone with the records of its updates.
    pub(super) fn add(&mut self, zone: &Zone, dynamic: &Dynamic) {
        self.declared.insert(zone.name.clone(), sorted(zone, 0..zone.records.len()));
        let dynamic = Volume::of(dynamic.values().flatten());
        let volume = Volume::of(&zone.records).after(dynamic, Volume::default());
        self.volumes.insert(zone.name.clone(), volume);
    }

    /// Removes a zone.
    pub(super) fn remove(&mut self, zone: &Zone) {
        self.declared.remove(&zone.name);
        self.volumes.remove(&zone.name);
    }

    /// Replaces one declaration of a zone by another.
    pub(super) fn change(&mut self, old: &Zone, new: &Zone, changes: &ZoneChanges) {
        let ZoneChanges { old: gone, new: come, .. } = changes;
        let mut kept = self.declared.remove(&new.name).unwrap_or_default();
        kept.retain(|place| !gone.contains(&(*place as usize)));
        for place in kept.iter_mut().filter(|place| **place as usize >= gone.end) {
            // Zone::MAX_RECORDS fits.
            *place = (*place as usize + come.end - gone.end) as u32;
        }
        let key = |place: u32| (&new.records[place as usize].name, place);
        let (mut places, mut rest) = (Vec::with_capacity(new.records.len()), &kept[..]);
        for place in sorted(new, come.clone()) {
            let (before, after) = rest.split_at(rest.partition_point(|it| key(*it) < key(place)));
            places.extend_from_slice(before);
            places.push(place);
            rest = after;
        }
        places.extend_from_slice(rest);
        self.declared.insert(new.name.clone(), places);
        self.update(&new.name, &old.records[gone.clone()], &new.records[come.clone()]);
    }

    /// Updates the volume of a zone after some records went and others came.
    pub(super) fn update(&mut self, apex: &DnsName, gone: &[Record], come: &[Record]) {
        let volume = self.volume(apex).after(Volume::of(come), Volume::of(gone));
        self.volumes.insert(apex.clone(), volume);
    }

    /// Returns the volume of a zone's declared records and those of updates.
    pub(crate) fn volume(&self, apex: &DnsName) -> Volume {
        self.volumes.get(apex).copied().unwrap_or_default()
    }

    /// Returns the places of a zone's declared records, from the first name that is not `passed`.
    fn places_behind(&self, zone: &Zone, passed: impl Fn(&DnsName) -> bool) -> &[u32] {
        let places = self.declared.get(&zone.name).map_or(&[][..], Vec::as_slice);
        let is_passed =
            |place: &u32| zone.records.get(*place as usize).is_some_and(|it| passed(&it.name));
        &places[places.partition_point(is_passed)..]
    }

    /// Returns the records that a zone declares at a name, with their places.
    fn placed<'a>(
        &self,
        zone: &'a Zone,
        name: &DnsName,
    ) -> impl Iterator<Item = (usize, &'a Record)> {
        let places = self.places_behind(zone, |other| other < name).iter();
        let places = places.map(|place| *place as usize);
        let records = places.filter_map(move |place| Some((place, zone.records.get(place)?)));
        records.take_while(move |(_, record)| record.name == *name)
    }

    /// Returns the first name with declared records that follows this one.
    pub(super) fn name_after<'a>(&self, zone: &'a Zone, name: &DnsName) -> Option<&'a DnsName> {
        let place = self.places_behind(zone, |other| other <= name).first()?;
        Some(&zone.records.get(*place as usize)?.name)
    }

    /// Returns the records that a zone declares at a name.
    pub(crate) fn declared<'a>(
        &self,
        zone: &'a Zone,
        name: &DnsName,
    ) -> impl Iterator<Item = &'a Record> {
        self.placed(zone, name).map(|(_, record)| record)
    }

    /// Returns the records that a zone's new declaration has at a name.
    pub(crate) fn declared_after<'a>(
        &self,
        old: &'a Zone,
        new: &'a Zone,
        changes: &ZoneChanges,
        name: &DnsName,
    ) -> Vec<&'a Record> {
        let kept = self.placed(old, name).filter(|(place, _)| !changes.old.contains(place));
        let kept = kept.map(|(_, record)| record);
        let (_, come) = changes.records(old, new);
        kept.chain(come.iter().filter(|record| record.name == *name)).collect()
    }

    /// Returns the declared types at a name, each as often as it occurs.
    ///
    /// They include the addresses of name servers.
    pub(crate) fn declared_kinds(&self, zone: &Zone, name: &DnsName) -> impl Iterator<Item = Kind> {
        let records = self.declared(zone, name).map(|record| record.data.kind());
        records.chain(server_addresses(zone, name).map(|data| data.kind()))
    }
}

/// Returns these places of a zone's records, sorted by name and then by place.
fn sorted(zone: &Zone, places: Range<usize>) -> Vec<u32> {
    // Zone::MAX_RECORDS fits.
    let mut places: Vec<u32> = places.map(|place| place as u32).collect();
    places.sort_by_key(|place| &zone.records[*place as usize].name);
    places
}

/// Returns the names at which a zone has records, sorted and each once.
pub(crate) fn names_of(zone: &Zone, dynamic: &Dynamic) -> Vec<DnsName> {
    let records = zone.records.iter().map(|record| &record.name);
    let servers = zone.name_servers.iter().map(|server| &server.name);
    let servers = servers.filter(|name| name.is_within(&zone.name));
    let mut names: Vec<DnsName> = records.chain(servers).chain(dynamic.keys()).cloned().collect();
    names.sort();
    names.dedup();
    names
}

/// Returns the addresses of a name that is a name server of its own zone.
pub(crate) fn server_addresses(zone: &Zone, name: &DnsName) -> impl Iterator<Item = RecordData> {
    let this = move |server: &&NameServer| server.name == *name && name.is_within(&zone.name);
    let addresses = zone.name_servers.iter().filter(this).flat_map(|server| &server.addresses);
    addresses.map(|address| RecordData::from(*address))
}
