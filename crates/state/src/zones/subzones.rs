//! Subzones: zones of region groups that lie below a zone of the global group.
//!
//! The parent delegates each to the agents of its region, besides any NS records that it declares.
//!
//! Invariant: zones of one group never nest. So a subzone begins at an unused name, and merges into
//! its parent when it returns to the global group.

use alloc::format;
use alloc::string::ToString;
use alloc::vec::Vec;

use holdfast_types::logic_version::REGION_SUBZONES;
use holdfast_types::name::DnsName;
use holdfast_types::spec::{Kind, Record, RecordData, Zone};

use super::name_servers::choose_name_servers;
use crate::log::command::Rejection;
use crate::regions::zone_migration::can_merge_into_parent;
use crate::view::publish::zone_of;
use crate::{State, ZoneState};

/// Why a subzone cannot merge into its parent. The text is stored, so it must not change.
#[derive(Debug, thiserror::Error)]
pub(crate) enum SubzoneMergeError {
    #[error(
        "only its services can merge into zone {parent}; first remove its records and its dnssec, \
         transfer, updates, primaries and client_subnet settings"
    )]
    NotOnlyServices { parent: DnsName },
    #[error(transparent)]
    ApexUnavailable(Rejection),
}

impl State {
    /// Returns `true` if region groups may own zones below this one.
    pub(super) fn can_delegate(&self, zone: &Zone) -> bool {
        self.data.logic_version >= REGION_SUBZONES
            && !self.data.group.is_regional()
            && zone.primaries.is_none()
    }

    /// Returns the zone above a name that could delegate it.
    pub(crate) fn parent_zone(&self, name: &DnsName) -> Option<&Zone> {
        let apex = zone_of(&self.data, &name.parent()?)?;
        Some(&*self.data.zones.get(&apex)?.zone).filter(|zone| self.can_delegate(zone))
    }

    pub(super) fn subzones<'a>(&'a self, zone: &'a Zone) -> impl Iterator<Item = &'a DnsName> {
        let ownership = &self.data.ownership;
        let moved = ownership.owners.range(zone.name.clone()..).map(|(apex, _)| apex);
        let below = moved.take_while(move |apex| apex.is_within(&zone.name));
        below.filter(move |apex| **apex != zone.name && ownership.is_region_apex(apex))
    }

    /// Returns the NS and glue records with which a zone delegates its subzones.
    pub(super) fn delegations(&self, zone: &Zone) -> Vec<Record> {
        let ownership = &self.data.ownership;
        let mut records = Vec::new();
        for apex in self.subzones(zone).filter(|_| self.can_delegate(zone)) {
            let group = ownership.owners.get(apex).and_then(|owner| ownership.group(owner.group));
            let Some(group) = group else { continue };
            let agents = self.data.agents.values().filter(|one| one.agent.region == group.region);
            let agents = agents.map(|one| (&one.agent, &one.dns_addresses));
            let servers =
                choose_name_servers(apex, agents, |name| !self.index.names.contains_key(name));
            // Without a delegation, the parent would deny the names of a lost region.
            if servers.is_empty()
                && let Some(stored) = self.data.zones.get(&zone.name)
            {
                records.extend(
                    stored.delegations.iter().filter(|one| one.name.is_within(apex)).cloned(),
                );
            }
            for server in servers {
                records.extend(server.glue(zone.ttl));
                let data = RecordData::Ns(server.name);
                records.push(Record { name: apex.clone(), ttl: zone.ttl, data });
            }
        }
        records
    }

    /// Checks that a subzone hides no record of a declaration, and that none hides a subzone.
    pub(super) fn check_subzone_conflicts(&self, zone: &Zone) -> Result<(), Rejection> {
        // Validation allows only DS and glue records at a declared delegation.
        for apex in self.subzones(zone).filter(|apex| !declares_zone_cut(zone, apex)) {
            let conflicts = |record: &&Record| {
                let cuts = matches!(record.data.kind(), Kind::NS | Kind::DNAME);
                record.name.is_within(apex) || cuts && apex.is_within(&record.name)
            };
            if let Some(record) = zone.records.iter().find(conflicts) {
                return Err(name_in_subzone_error(&record.name, apex));
            }
        }
        Ok(())
    }

    /// Checks that a name lies in no subzone.
    pub(super) fn check_outside_subzones(&self, name: &DnsName) -> Result<(), Rejection> {
        let ownership = &self.data.ownership;
        let moving = ownership.release_of(name).map(|release| &release.proof.apex);
        let apex = moving.or_else(|| ownership.owner_of(name).map(|(apex, _)| apex));
        match apex.filter(|apex| ownership.is_region_apex(apex) && self.parent_zone(apex).is_some())
        {
            Some(apex) => Err(name_in_subzone_error(name, apex)),
            None => Ok(()),
        }
    }

    /// Checks that a parent has nothing at or below the apex of a subzone.
    pub(crate) fn check_subzone_apex_unused(
        &self,
        parent: &Zone,
        apex: &DnsName,
    ) -> Result<(), Rejection> {
        self.check_unfrozen(&parent.name)?;
        if let Some(name) = self.owned_names_within(parent, apex).next() {
            let parent = &parent.name;
            return Err(Rejection::Ownership {
                problem: format!("{apex} is inside zone {parent}, which uses the name {name}"),
                next_step: format!("choose an unused name, free that one, or move all of {parent}"),
            });
        }
        self.check_uncovered(apex, &parent.name)
    }

    /// Checks that a returning subzone has nothing but services, which its parent can take.
    pub(crate) fn check_subzone_can_merge(
        &self,
        parent: &Zone,
        subzone: &ZoneState,
    ) -> Result<(), SubzoneMergeError> {
        let zone = &*subzone.zone;
        if !can_merge_into_parent(zone) || !subzone.dynamic.is_empty() {
            return Err(SubzoneMergeError::NotOnlyServices { parent: parent.name.clone() });
        }
        self.check_subzone_apex_unused(parent, &zone.name)
            .map_err(SubzoneMergeError::ApexUnavailable)
    }
}

fn declares_zone_cut(zone: &Zone, name: &DnsName) -> bool {
    zone.records.iter().any(|record| record.data.kind() == Kind::NS && record.name == *name)
}

fn name_in_subzone_error(name: &DnsName, subzone: &DnsName) -> Rejection {
    Rejection::NameInUse {
        name: name.to_string(),
        owner: format!("zone {subzone} of a region group"),
        next_step: format!("declare it in zone {subzone}, and refer to it with a CNAME"),
    }
}
