//! `UpdateZone`: carries out a dynamic update (RFC 2136, 3), as a whole or not at all.
//!
//! ```text
//! is there a rule for the key? ─▶ prerequisites ─▶ each change on a draft: in the zone? free? permitted? ─▶ fits the zone? ─▶ stored
//! ```
//!
//! Prerequisites see the declared records of a zone, but no update changes them. At the name of a
//! service, addresses are endpoints (`endpoints`) if a rule says so, and nothing else can be
//! changed. Some changes are ignored, as RFC 2136, 3.4.2 demands. These are a CNAME beside other
//! data, other data beside a CNAME, existing records, and the removal of missing ones.

mod affected;
mod at_name;
mod endpoints;
mod prerequisites;

use alloc::collections::BTreeMap;
use alloc::collections::btree_map::Entry;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use core::cmp::Ordering;

use holdfast_types::id::ServiceId;
use holdfast_types::logic_version::APEX_NS_RECORDS;
use holdfast_types::name::DnsName;
use holdfast_types::spec::{Kind, Record, Registers, Zone};
use holdfast_types::time::for_certain;
use holdfast_types::zone::update::{Action, Change, UpdateCode, UpdateRefusal, ZoneUpdate};

use self::at_name::AtName;
use self::endpoints::{Registered, Registration};
use crate::log::command::{Rejection, Reply};
use crate::log::event::Event;
use crate::pipeline::ApplyContext;
use crate::store::index::Owner;
use crate::store::index::zone_records::Volume;
use crate::{ServiceState, State};

/// Most changes that an audit record names.
const MAX_CHANGES_NAMED: usize = 64;
/// Most characters of one change in an audit record.
const MAX_CHANGE_LENGTH: usize = 200;

type Refused<T = ()> = Result<T, UpdateRefusal>;

fn refuse<T>(code: UpdateCode, problem: impl Into<String>) -> Refused<T> {
    Err(UpdateRefusal { code, problem: problem.into() })
}

/// New dynamic records of the names that an update touches.
type Draft = BTreeMap<DnsName, Vec<Record>>;

/// Names that an update touches, with its changes so far.
#[derive(Default)]
struct Touched<'a> {
    names: BTreeMap<&'a DnsName, AtName>,
    services: BTreeMap<ServiceId, Registration<'a>>,
}

impl<'a> Touched<'a> {
    fn registration(
        &mut self,
        service: &'a ServiceState,
        registers: &'a Registers,
    ) -> Refused<&mut Registration<'a>> {
        let most = ZoneUpdate::MAX_SERVICES;
        let full = self.services.len() == most;
        match self.services.entry(service.spec.id.clone()) {
            Entry::Occupied(known) => Ok(known.into_mut()),
            Entry::Vacant(_) if full => {
                let problem = format!("an update changes at most {most} services; send several");
                refuse(UpdateCode::Refused, problem)
            }
            Entry::Vacant(new) => Ok(new.insert(Registration::new(service, registers)?)),
        }
    }
}

impl State {
    pub(crate) fn update_zone(
        &mut self,
        work: &mut ApplyContext<'_>,
        update: &ZoneUpdate,
    ) -> Result<Reply, Rejection> {
        let (draft, services) = self.draft(update).map_err(Rejection::Update)?;
        let changed = !draft.is_empty() || !services.is_empty();
        for registered in services {
            self.register_all(work, registered);
        }
        if draft.is_empty() {
            let revision = self.data.zones.get(&update.zone).map_or(0, |state| state.touched);
            return Ok(Reply::Stored { revision, changed });
        }
        let at = self.data.at;
        let summary = self.change_zone(&update.zone, |state| {
            let mut summary = UpdateSummary::default();
            for (name, records) in &draft {
                let before = match records.is_empty() {
                    true => state.dynamic.remove(name),
                    false => state.dynamic.insert(name.clone(), records.clone()),
                };
                let before = before.unwrap_or_default();
                let longest = before.iter().map(|record| record.ttl).max().unwrap_or_default();
                state.former_ttls_until = state.former_ttls_until.max(at + for_certain(longest));
                summary.add(&before, records);
            }
            state.touched = work.index;
            summary
        });
        let Some(UpdateSummary { changes, unnamed }) = summary else {
            unreachable!("a draft is of a zone")
        };
        self.published.mark_names(&update.zone, draft.into_keys());
        let (zone, key) = (update.zone.clone(), update.key.clone());
        work.emit(None, Event::ZoneUpdated { zone, key, changes, unnamed });
        Ok(Reply::Stored { revision: work.index, changed: true })
    }

    /// Returns the new records of changed names, and the changed services. Errors: the reason why
    /// nothing changes.
    fn draft(&self, update: &ZoneUpdate) -> Refused<(Draft, Vec<Registered>)> {
        let most = ZoneUpdate::MAX_CHANGES;
        if update.changes.len() > most {
            let problem = format!("an update has at most {most} changes; send several");
            return refuse(UpdateCode::Refused, problem);
        }
        let Some(state) = self.data.zones.get(&update.zone) else {
            return refuse(UpdateCode::NotOurs, format!("{} is no zone of ours", update.zone));
        };
        let zone = &*state.zone;
        if !zone.updates.iter().any(|rule| rule.key == update.key) {
            let problem = format!("no rule of zone {} names key {}", zone.name, update.key);
            return refuse(UpdateCode::Refused, problem);
        }
        self.check_prerequisites(zone, update)?;
        let mut touched = Touched::default();
        for change in &update.changes {
            self.carry_out(zone, &update.key, change, &mut touched)?;
        }
        let Touched { names, services } = touched;
        let after = names.into_iter().map(|(name, at)| (name.clone(), at.into_records(name)));
        let draft: Draft =
            after.filter(|(name, records)| self.dynamic_at(zone, name) != records).collect();
        self.check_fit(zone, &draft)?;
        let services = services.into_values().filter_map(Registration::into_registered);
        let services: Vec<Registered> = services.collect();
        self.check_registered(zone, &services, &draft)?;
        Ok((draft, services))
    }

    fn dynamic_at(&self, zone: &Zone, name: &DnsName) -> &[Record] {
        let state = self.data.zones.get(&zone.name);
        state.and_then(|state| state.dynamic.get(name)).map_or(&[], Vec::as_slice)
    }

    fn carry_out<'a>(
        &'a self,
        zone: &'a Zone,
        key: &DnsName,
        change: &'a Change,
        touched: &mut Touched<'a>,
    ) -> Refused {
        let name = &change.name;
        check_within(zone, name)?;
        if let Some((service, registers)) = self.registered_at(zone, key, name) {
            return touched.registration(service, registers)?.change(&change.action);
        }
        self.check_name(name, &zone.name, &Owner::Zone(zone.name.clone()))
            .or_else(|taken| refuse(UpdateCode::Refused, format!("{taken}")))?;
        let here = touched.names.entry(name).or_insert_with(|| {
            let apex = *name == zone.name;
            let servers = apex && self.data.logic_version >= APEX_NS_RECORDS;
            let declared = self.index.records.declared_kinds(zone, name);
            let declared = declared.chain(servers.then_some(Kind::NS));
            AtName::new(declared, apex, self.dynamic_at(zone, name))
        });
        match &change.action {
            Action::Add { ttl, data } => {
                check_free(zone, key, name, here, data.kind())?;
                if let Some(server) = self.conflicting_name_server(&zone.name, name, data.kind()) {
                    let problem = format!("{server} is a name server of zone {}", zone.name);
                    return refuse(UpdateCode::Refused, problem);
                }
                self.check_outside_subzones(name)
                    .or_else(|taken| refuse(UpdateCode::Refused, format!("{taken}")))?;
                here.add(*ttl, data);
            }
            Action::RemoveName => {
                let kinds = here.kinds();
                if kinds.is_empty() && !zone.permits_some_update(key, name) {
                    return refuse_by_rule(key, name);
                }
                kinds.into_iter().try_for_each(|kind| check_free(zone, key, name, here, kind))?;
                here.remove_all();
            }
            Action::RemoveSet(kind) => {
                check_free(zone, key, name, here, *kind)?;
                here.remove_set(*kind);
            }
            Action::Remove(data) => {
                check_free(zone, key, name, here, data.kind())?;
                here.remove(data);
            }
        }
        Ok(())
    }

    /// Checks that the zone has room for the new records, or that more goes than comes.
    fn check_volume(&self, zone: &Zone, draft: &Draft) -> Refused {
        let come = Volume::of(draft.values().flatten());
        let gone = Volume::of(draft.keys().flat_map(|name| self.dynamic_at(zone, name)));
        let volume = self.index.records.volume(&zone.name).after(come, gone);
        if volume.records > Zone::MAX_RECORDS && come.records > gone.records {
            let problem = format!("a zone has at most {} records", Zone::MAX_RECORDS);
            return refuse(UpdateCode::Refused, problem);
        }
        if volume.bytes > Zone::MAX_BYTES && come.bytes > gone.bytes {
            let problem = format!("the records of a zone have at most {} bytes", Zone::MAX_BYTES);
            return refuse(UpdateCode::Refused, problem);
        }
        Ok(())
    }

    /// Checks that the zone stays valid with the new records.
    fn check_fit(&self, zone: &Zone, draft: &Draft) -> Refused {
        self.check_volume(zone, draft)?;
        for (name, records) in draft {
            let (most, before) = (ZoneUpdate::MAX_AT_NAME, self.dynamic_at(zone, name).len());
            if records.len() > most.max(before) {
                let problem = format!("{name} can have at most {most} records of updates");
                return refuse(UpdateCode::Refused, problem);
            }
        }
        let names = self.affected(zone, draft)?;
        let part = names.iter().map(|name| (name, self.to_stand(zone, draft, name).collect()));
        zone.validate_part(draft.values().flatten(), part)
            .or_else(|error| refuse(UpdateCode::Refused, format!("{error}")))
    }
}

/// Checks that a rule permits a change, and that the records are not declared.
fn check_free(zone: &Zone, key: &DnsName, name: &DnsName, here: &AtName, kind: Kind) -> Refused {
    if !zone.permits_update(key, name, kind) {
        return refuse_by_rule(key, format_args!("{kind} records of {name}"));
    }
    if here.declares(kind) {
        let problem = format!("zone {} declares the {kind} records of {name}", zone.name);
        return refuse(UpdateCode::Refused, problem);
    }
    Ok(())
}

fn check_within(zone: &Zone, name: &DnsName) -> Refused {
    if name.is_within(&zone.name) {
        return Ok(());
    }
    refuse(UpdateCode::NotInZone, format!("{name} lies outside {}", zone.name))
}

fn refuse_by_rule(key: &DnsName, what: impl core::fmt::Display) -> Refused {
    refuse(UpdateCode::Refused, format!("no rule lets key {key} change {what}"))
}

/// Compares records of one name by type and data.
fn by_data(a: &Record, b: &Record) -> Ordering {
    (a.data.kind(), &a.data).cmp(&(b.data.kind(), &b.data))
}

/// Summary of an update in its audit record.
#[derive(Default)]
struct UpdateSummary {
    changes: Vec<String>,
    /// Number of further changes that `changes` does not list.
    unnamed: u32,
}

impl UpdateSummary {
    /// Adds the removed and the added records of one name; both lists are in order.
    fn add(&mut self, before: &[Record], after: &[Record]) {
        let lacks = |records: &[Record], record: &Record| {
            let place = records.binary_search_by(|here| by_data(here, record));
            place.map_or(true, |place| records[place] != *record)
        };
        let gone = before.iter().filter(|record| lacks(after, record)).map(|record| ("-", record));
        let come = after.iter().filter(|record| lacks(before, record)).map(|record| ("+", record));
        for (sign, Record { name, ttl, data }) in gone.chain(come) {
            if self.changes.len() == MAX_CHANGES_NAMED {
                self.unnamed += 1;
                continue;
            }
            let line = format!("{sign} {name} {} {} {data}", ttl.as_secs(), data.kind());
            self.changes.push(line.chars().take(MAX_CHANGE_LENGTH).collect());
        }
    }
}
