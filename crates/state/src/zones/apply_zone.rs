//! `ApplyZone`: creates or replaces a zone.

use alloc::borrow::Cow;
use alloc::collections::BTreeSet;
use alloc::string::ToString;
use alloc::sync::Arc;
use alloc::vec::Vec;

use holdfast_types::logic_version::{
    IMPORTED_SERIALS, INCREMENTAL_ZONE_CHECKS, MEMBER_NAME_SERVERS,
};
use holdfast_types::name::DnsName;
use holdfast_types::spec::{Kind, RecordData, SpecError, Zone};
use holdfast_types::stored;
use holdfast_types::zone::copied::Copied;

use crate::log::command::{Rejection, Reply};
use crate::log::event::Event;
use crate::pipeline::ApplyContext;
use crate::resources::revision::{Declaration, DeclarationKey};
use crate::store::index::Owner;
use crate::store::index::zone_records::{Volume, server_addresses};
use crate::validate::{Declared, check_revision};
use crate::view::Dynamic;
use crate::zones::record_diff::ZoneChanges;
use crate::{State, ZoneState};

/// Most zones of a group.
pub(crate) const MAX_ZONES: usize = 1000;

impl State {
    pub(crate) fn apply_zone(
        &mut self,
        work: &mut ApplyContext<'_>,
        zone: Cow<'_, Zone>,
        if_revision: Option<u64>,
    ) -> Result<Reply, Rejection> {
        let (declared, changes) = self.judge_zone(&zone, if_revision)?;
        if !declared.changed {
            return Ok(declared.into());
        }
        let mut state = ZoneState::new(zone.into_owned(), work.index);
        let zone = state.zone.clone();
        let stored = self.data.zones.get(&zone.name);
        state.former_ttls_until = self.deleted_kept_until(&zone.name);
        if self.data.logic_version >= IMPORTED_SERIALS {
            let deleted = self.data.deleted_serials.get(&zone.name).copied();
            state.go_on_from(stored, deleted);
            if stored.is_none() && deleted.is_none() {
                state.serial_lead = state.serial_lead.wrapping_add(self.skipped_if_unknown());
            }
        }
        if let Some(stored) = stored {
            state.signing = stored.signing.clone();
            state.former_ttls_until = stored.kept_until(self.data.at);
            state.copied = kept_copy(stored, &zone);
            if state.copied.is_some() {
                // What the copy lacks stays told as long as it is served.
                let problem = self.parts(stored.stale.as_deref());
                state.stale = problem.left_out.map(ToString::to_string);
            }
            state.dynamic = stored.dynamic.clone();
            state.member_servers = stored.member_servers.clone();
            state.delegations = stored.delegations.clone();
        }
        let replaced =
            stored.map(|stored| (stored.revision, Declaration::Zone(stored.zone.clone())));
        self.put_zone(state, changes);
        self.hold_declared(&zone.name);
        self.data.unindexed().deleted_serials.remove(&zone.name);
        let digest = stored::hash(&*zone, self.data.logic_version).to_string();
        work.emit(None, Event::ZoneApplied { zone: zone.name.clone(), digest });
        self.record_revision(work, &DeclarationKey::Zone(zone.name.clone()), replaced);
        self.update_name_server_records(work, &zone.name);
        Ok(Reply::Stored { revision: work.index, changed: true })
    }

    /// Checks a declared zone and returns its effect, without changing the state.
    pub fn check_zone(&self, zone: &Zone, if_revision: Option<u64>) -> Result<Declared, Rejection> {
        self.judge_zone(zone, if_revision).map(|(declared, _)| declared)
    }

    /// Checks a declared zone, and also returns its differences to the stored one if they are few.
    fn judge_zone(
        &self,
        zone: &Zone,
        if_revision: Option<u64>,
    ) -> Result<(Declared, Option<ZoneChanges>), Rejection> {
        if self.data.logic_version < MEMBER_NAME_SERVERS {
            zone.require_name_servers().map_err(Rejection::InvalidSpec)?;
        }
        let stored = self.data.zones.get(&zone.name);
        let changes = stored.and_then(|stored| ZoneChanges::between(&stored.zone, zone));
        let checked =
            changes.as_ref().filter(|_| self.data.logic_version >= INCREMENTAL_ZONE_CHECKS);
        match (stored, checked) {
            (Some(stored), Some(changes)) => self.check_changes(&stored.zone, zone, changes),
            _ => zone.validate(),
        }
        .map_err(Rejection::InvalidSpec)?;
        let revision = stored.map_or(0, |state| state.revision);
        check_revision(&zone.name, if_revision, revision)?;
        if stored.is_some_and(|stored| *stored.zone == *zone) {
            return Ok((Declared { revision, changed: false }, changes));
        }
        match self.can_delegate(zone) {
            true => {
                self.check_decides(&zone.name)?;
                self.check_subzone_conflicts(zone)?;
            }
            false => self.check_declares(&zone.name)?,
        }
        if zone.dnssec.is_none() && stored.is_some_and(|stored| !stored.signing.keys.is_empty()) {
            return Err(Rejection::Signing {
                problem: alloc::format!(
                    "zone {} is signed, and this declaration does not say how",
                    zone.name
                ),
                next_step: "keep `dnssec` in it, or first `holdfast zone dnssec disable`".into(),
            });
        }
        match checked {
            Some(changes) => {
                self.check_zone_cuts(zone)?;
                let owner = Owner::Zone(zone.name.clone());
                let mut names = changes.names.iter();
                names.try_for_each(|name| self.check_name(name, &zone.name, &owner))?;
            }
            None => {
                self.check_nesting(&zone.name)?;
                self.check_zone_names(zone)?;
            }
        }
        self.check_member_name_servers(zone)?;
        self.check_secondaries(zone)?;
        if zone.primaries.is_some() {
            self.check_apex(&zone.name)?;
        }
        if let Some(stored) = stored {
            check_beside_updates(zone, &stored.dynamic)?;
        }
        if stored.is_none() && self.data.zones.len() >= MAX_ZONES {
            return Err(Rejection::LimitReached { what: "zones".into(), limit: MAX_ZONES as u64 });
        }
        Ok((Declared { revision, changed: true }, changes))
    }

    /// Checks a zone that differs from a valid one in some records.
    fn check_changes(
        &self,
        before: &Zone,
        zone: &Zone,
        changes: &ZoneChanges,
    ) -> Result<(), SpecError> {
        let (gone, come) = changes.records(before, zone);
        // What they cut off may be anything.
        if gone
            .iter()
            .chain(come)
            .any(|record| matches!(record.data.kind(), Kind::NS | Kind::DNAME))
        {
            return zone.validate();
        }
        zone.validate_size()?;
        let at = |name: &DnsName| self.index.records.declared_after(before, zone, changes, name);
        let above = |name: &DnsName| {
            let above = core::iter::successors(Some(name.clone()), DnsName::parent);
            above.take_while(|above| above.is_within(&zone.name))
        };
        let mut names: BTreeSet<DnsName> = changes.names.iter().flat_map(above).collect();
        let glue = names.iter().flat_map(at).filter_map(|record| match &record.data {
            RecordData::Ns(server) if server.is_within(&record.name) => Some(server.clone()),
            _ => None,
        });
        let glue: Vec<DnsName> = glue.collect();
        names.extend(glue);
        zone.validate_part(come.iter(), names.iter().map(|name| (name, at(name))))
    }

    /// Checks that no service has the apex of a zone with primaries, because it would hide the
    /// zone's own data.
    fn check_apex(&self, apex: &DnsName) -> Result<(), Rejection> {
        match self.index.names.get(apex) {
            Some(id) => Err(Rejection::NameInUse {
                name: apex.to_string(),
                owner: alloc::format!("service {id}, and the apex is the primaries' own"),
                next_step: alloc::format!("give service {id} another name, or delete it first"),
            }),
            _ => Ok(()),
        }
    }

    /// Checks that zones do not nest, so that a name has exactly one zone.
    fn check_nesting(&self, apex: &DnsName) -> Result<(), Rejection> {
        let clash = self
            .data
            .zones
            .keys()
            .find(|other| *other != apex && (other.is_within(apex) || apex.is_within(other)));
        match clash {
            Some(other) => Err(Rejection::NameInUse {
                name: apex.to_string(),
                owner: alloc::format!("zone {other}, and zones do not nest"),
                next_step: alloc::format!(
                    "declare its names in zone {other}, or delete that first"
                ),
            }),
            None => Ok(()),
        }
    }
}

/// Returns the copy that is served until the zone's primaries give a newer one.
///
/// Other primaries may have other serials, so any serial of theirs is accepted.
fn kept_copy(stored: &ZoneState, zone: &Zone) -> Option<Arc<Copied>> {
    let primaries = zone.primaries.as_ref()?;
    match (&stored.copied, &stored.zone.primaries) {
        (Some(copied), Some(before)) if before == primaries => Some(copied.clone()),
        (Some(copied), Some(_)) => {
            Some(Arc::new(Copied { serial: None, ..copied.as_ref().clone() }))
        }
        (_, None) => {
            let mut served = Zone::clone(&stored.zone);
            served.name_servers.extend_from_slice(&stored.member_servers);
            Some(Arc::new(Copied::of_declared(&served, stored.revision)))
        }
        (None, Some(_)) => None,
    }
}

/// Checks that a zone's new declaration fits beside the records of updates, which it never
/// replaces.
fn check_beside_updates(zone: &Zone, dynamic: &Dynamic) -> Result<(), Rejection> {
    if dynamic.is_empty() {
        return Ok(());
    }
    if zone.primaries.is_some() {
        return Err(Rejection::InUse {
            name: alloc::format!("zone {}", zone.name),
            user: "records of dynamic updates, which its primaries would not know".into(),
            next_step: "have them deleted by updates (nsupdate: update delete NAME) first".into(),
        });
    }
    let updated = |name: &DnsName, kind: Kind| {
        let here = dynamic.get(name).into_iter().flatten();
        here.into_iter().any(|record| record.data.kind() == kind)
    };
    let declared = zone.records.iter().map(|record| (&record.name, record.data.kind()));
    let servers = zone.name_servers.iter().map(|server| &server.name);
    let glue =
        servers.flat_map(|name| server_addresses(zone, name).map(move |data| (name, data.kind())));
    if let Some((name, kind)) = declared.chain(glue).find(|(name, kind)| updated(name, *kind)) {
        return Err(Rejection::NameInUse {
            name: alloc::format!("{name} {kind}"),
            owner: "dynamic updates".into(),
            next_step: alloc::format!(
                "have it deleted by an update (nsupdate: update delete {name} {kind}), or leave it out of the declaration"
            ),
        });
    }
    let volume = Volume::of(zone.records.iter().chain(dynamic.values().flatten()));
    for (count, limit, what) in [
        (
            volume.records,
            Zone::MAX_RECORDS,
            "records of a zone, those of dynamic updates among them",
        ),
        (
            volume.bytes,
            Zone::MAX_BYTES,
            "bytes of a zone's records, those of dynamic updates among them",
        ),
    ] {
        if count > limit {
            return Err(Rejection::LimitReached { what: what.into(), limit: limit as u64 });
        }
    }
    zone.validate_with(dynamic.values().flatten()).map_err(|SpecError { field, problem }| {
        let problem = alloc::format!("{problem} (with the records of dynamic updates)");
        Rejection::InvalidSpec(SpecError { field, problem })
    })
}

#[cfg(test)]
mod tests {
    use holdfast_types::id::GroupId;
    use holdfast_types::spec::Primaries;
    use holdfast_types::spec::fixtures::zone;
    use holdfast_types::time::Timestamp;

    use super::*;
    use crate::log::command::Command;
    use crate::testing::StateDriver;

    fn apply(state: &mut State, command: Command) {
        let index = state.index() + 1;
        let at = Timestamp(index);
        state.must_apply(at, command);
    }

    #[test]
    fn what_a_copy_lacks_stays_told_while_it_is_served() {
        let from = |address: &str| {
            let addresses = Vec::from([address.parse().expect("an address")]);
            let bare = Zone { name_servers: Vec::new(), records: Vec::new(), ..zone() };
            Zone { primaries: Some(Primaries { addresses, key: None }), ..bare }
        };
        let declare = |zone: &Zone| Command::ApplyZone { zone: zone.clone(), if_revision: None };
        let (ours, first, other) = (zone(), from("192.0.2.1:53"), from("192.0.2.2:53"));
        let tailored = Zone { client_subnet: true, ..first.clone() };
        let lacks = "left out: www.example.org A (outside the zone)";
        for (version, kept) in [(6, None), (7, Some(lacks))] {
            let mut state = State::new(GroupId(1));
            apply(&mut state, Command::RaiseLogicVersion { version });
            apply(&mut state, declare(&ours));
            apply(&mut state, declare(&first));
            let (zone, declared) = (ours.name.clone(), state.index());
            let problem = Some(alloc::format!("no answer; {lacks}"));
            apply(&mut state, Command::RecordZoneSource { term: 1, zone, declared, problem });
            for (next, told) in [(&tailored, kept), (&other, kept), (&ours, None)] {
                apply(&mut state, declare(next));
                let stale = state.snapshot().zones[&ours.name].stale.as_deref();
                assert_eq!(stale, told, "under version {version}");
            }
        }
    }
}
