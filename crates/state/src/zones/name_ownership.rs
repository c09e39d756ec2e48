//! Ownership of DNS names: a name belongs to one service or to one zone's static records, never to
//! both.

use alloc::format;
use alloc::string::{String, ToString};
use alloc::vec::Vec;

use holdfast_types::id::ServiceId;
use holdfast_types::logic_version::{CNAME_FLATTENING, ENDPOINT_DELTAS};
use holdfast_types::name::DnsName;
use holdfast_types::spec::{Address, Record, RecordData, Service, SpecError, Zone};

use crate::log::command::Rejection;
use crate::store::index::zone_records::names_of;
use crate::store::index::{Owner, endpoint_name_delta, have_same_names, names_of_service};
use crate::view::Dynamic;
use crate::view::publish::zone_of;
use crate::{State, ZoneState};

/// Label below each apex at which the view's generation is served.
const GENERATION_LABEL: &str = "_holdfast";

impl State {
    /// Checks that a service can have its names.
    pub(crate) fn check_service_names(&self, service: &Service) -> Result<(), Rejection> {
        if service.dns.external {
            return self.check_external_name(service);
        }
        let name = &service.dns.name;
        let Some(zone) = zone_of(&self.data, name) else {
            return Err(Rejection::OutsideZones {
                name: name.to_string(),
                zones: self.zone_list(),
            });
        };
        let alias = service.endpoints().any(|(_, e)| matches!(e.address, Address::Name(_)));
        if *name == zone && alias && self.data.logic_version < CNAME_FLATTENING {
            return Err(Rejection::NameInUse {
                name: name.to_string(),
                owner: String::from(
                    "the zone's apex, where a CNAME cannot stand (RFC 1034, 3.6.2)",
                ),
                next_step: String::from(
                    "choose a name below the apex, or endpoints with IP addresses",
                ),
            });
        }
        if *name == zone && self.is_copied(&zone) {
            let owner = String::from("the zone's primaries, which alone have its apex");
            let next_step = String::from("choose a name below the apex");
            return Err(Rejection::NameInUse { name: name.to_string(), owner, next_step });
        }
        let stored = self.data.services.get(&service.id);
        if stored.is_some_and(|stored| have_same_names(&stored.spec, service)) {
            return Ok(());
        }
        self.check_uncovered(name, &zone)?;
        if let Some(read_name) = &service.dns.read_name {
            if *read_name == zone || zone_of(&self.data, read_name).as_ref() != Some(&zone) {
                let problem = format!("must be below the apex of {zone}, the zone of dns.name");
                return Err(Rejection::InvalidSpec(SpecError {
                    field: "dns.read_name".into(),
                    problem,
                }));
            }
            self.check_uncovered(read_name, &zone)?;
        }
        let owner = Owner::Service(service.id.clone());
        let checked = stored.filter(|_| self.data.logic_version >= ENDPOINT_DELTAS);
        let delta = endpoint_name_delta(checked.map(|stored| &*stored.spec), Some(service));
        let names = names_of_service(service, &delta.added);
        names.iter().try_for_each(|name| self.check_name(name, &zone, &owner))
    }

    /// Checks that a zone's static records can have their names, and lead to valid targets.
    pub(super) fn check_zone_names(&self, zone: &Zone) -> Result<(), Rejection> {
        self.check_zone_cuts(zone)?;
        let owner = Owner::Zone(zone.name.clone());
        let names = names_of(zone, &Dynamic::new());
        names.iter().try_for_each(|name| self.check_name(name, &zone.name, &owner))
    }

    /// Checks that a zone's records hide no service, and lead to valid targets.
    pub(super) fn check_zone_cuts(&self, zone: &Zone) -> Result<(), Rejection> {
        zone.records.iter().try_for_each(|record| self.check_record(zone, record))
    }

    /// Checks that an ALIAS leads into our zones, and that no service is below a delegation or
    /// DNAME.
    fn check_record(&self, zone: &Zone, record: &Record) -> Result<(), Rejection> {
        match &record.data {
            RecordData::Alias(target)
                if !target.is_within(&zone.name) && zone_of(&self.data, target).is_none() =>
            {
                let problem = format!(
                    "its ALIAS leads to {target}, which lies in no zone of this group, and answers never wait for another server; use a CNAME below the apex, or an HTTPS record with priority 0"
                );
                let field = format!("records[{}]", record.name);
                Err(Rejection::InvalidSpec(SpecError { field, problem }))
            }
            RecordData::Alias(target) => {
                self.check_unfrozen(target)?;
                self.check_outside_subzones(target)
            }
            RecordData::Ns(_) | RecordData::Dname(_) => match self.service_in(&record.name) {
                Some(service) => Err(Rejection::NameInUse {
                    name: record.name.to_string(),
                    owner: format!(
                        "service {service}, which this {} would hide",
                        record.data.kind()
                    ),
                    next_step: format!("leave the record out, or move service {service} first"),
                }),
                None => Ok(()),
            },
            _ => Ok(()),
        }
    }

    /// Checks that no delegation or DNAME of a zone hides this name, and that the zone's data is
    /// known.
    pub(super) fn check_uncovered(&self, name: &DnsName, zone: &DnsName) -> Result<(), Rejection> {
        let Some(served) = self.data.zones.get(zone).and_then(ZoneState::served) else {
            let problem = format!(
                "zone {zone} was not copied from its primaries yet; `holdfast zone get {zone}` says why, and once it is, apply the service again"
            );
            return Err(Rejection::InvalidSpec(SpecError { field: "dns.name".into(), problem }));
        };
        let hides = |record: &&Record| {
            matches!(record.data, RecordData::Ns(_) | RecordData::Dname(_))
                && name.is_within(&record.name)
        };
        if !self.is_copied(zone) && !self.any_at_or_above(name, zone, |record| hides(&record)) {
            return Ok(());
        }
        let dynamic = self.data.zones.get(zone).into_iter();
        let dynamic = dynamic.flat_map(|state| state.dynamic.values()).flatten();
        match served.records.iter().chain(dynamic).find(hides) {
            Some(record) => Err(Rejection::NameInUse {
                name: name.to_string(),
                owner: format!(
                    "the {} record at {}, which hides it",
                    record.data.kind(),
                    record.name
                ),
                next_step: String::from("choose another name, or delete that record first"),
            }),
            None => Ok(()),
        }
    }

    /// Returns `true` if a zone that is not copied has such a record at a name or above it.
    fn any_at_or_above(
        &self,
        name: &DnsName,
        apex: &DnsName,
        such: impl Fn(&Record) -> bool,
    ) -> bool {
        let Some(state) = self.data.zones.get(apex) else { return false };
        let above = core::iter::successors(Some(name.clone()), DnsName::parent);
        above.take_while(|name| name.is_within(apex)).any(|name| {
            let dynamic = state.dynamic.get(&name).into_iter().flatten();
            self.index.records.declared(&state.zone, &name).chain(dynamic).any(&such)
        })
    }

    pub(crate) fn check_name(
        &self,
        name: &DnsName,
        zone: &DnsName,
        owner: &Owner,
    ) -> Result<(), Rejection> {
        let taken = |owner: String, next_step: &str| {
            let (name, next_step) = (name.to_string(), next_step.to_string());
            Err(Rejection::NameInUse { name, owner, next_step })
        };
        if name
            .as_str()
            .strip_suffix(zone.as_str())
            .is_some_and(|rest| rest.trim_end_matches('.') == GENERATION_LABEL)
        {
            return taken(String::from("the view's generation"), "choose another name");
        }
        if let (Owner::Service(own), Some(id)) = (owner, self.index.external.get(name))
            && own != id
        {
            let next_step = format!("choose another name, or delete service {id} first");
            return taken(format!("service {id}"), &next_step);
        }
        if matches!(owner, Owner::Service(_)) {
            self.check_outside_subzones(name)?;
        }
        match &self.owner_of_name(name) {
            Some(Owner::Zone(apex)) if name != apex && self.is_copied(apex) => Ok(()),
            Some(Owner::Service(id)) if *owner != Owner::Service(id.clone()) => {
                let next_step = format!("choose another name, or delete service {id} first");
                taken(format!("service {id}"), &next_step)
            }
            Some(Owner::Zone(apex)) if *owner != Owner::Zone(apex.clone()) => taken(
                format!("the records of zone {apex}"),
                "choose another name, or delete its records first: those of the declaration in the manifest, those of \
                 dynamic updates by an update (nsupdate: update delete NAME)",
            ),
            _ => Ok(()),
        }
    }

    fn is_copied(&self, apex: &DnsName) -> bool {
        self.data.zones.get(apex).is_some_and(|state| state.zone.primaries.is_some())
    }

    /// Returns a service that has a name in this zone, if there is one.
    pub(super) fn service_in(&self, apex: &DnsName) -> Option<ServiceId> {
        let (name, service) =
            self.index.names.iter_from(core::ops::Bound::Included(apex)).next()?;
        name.is_within(apex).then(|| service.clone())
    }

    /// Raises the serial of a name's zone, because something in it changed.
    pub(crate) fn touch_zone(&mut self, name: &DnsName, index: u64) {
        if let Some(apex) = zone_of(&self.data, name) {
            self.change_zone(&apex, |zone| zone.touched = index);
            self.published.mark_zone(&apex);
        }
    }

    /// Raises the serials of zones with ALIASes into other zones, because another zone changed.
    ///
    /// Which records an ALIAS follows is not traced. A serial that grows in vain costs a secondary
    /// one query. One that does not grow leaves it a dead address.
    pub(crate) fn touch_led_away(&mut self, index: u64) {
        for apex in self.index.led_away.zones().clone() {
            if self.is_frozen_name(&apex) {
                continue;
            }
            self.change_zone(&apex, |zone| zone.touched = index);
            self.published.mark_zone(&apex);
        }
    }

    fn zone_list(&self) -> String {
        let names: Vec<&str> = self.data.zones.keys().take(10).map(DnsName::as_str).collect();
        if names.is_empty() { String::from("none; apply a zone first") } else { names.join(", ") }
    }
}
