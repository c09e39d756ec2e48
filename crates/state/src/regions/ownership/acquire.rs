//! `Acquire`: takes a released zone, or gives it back at the next epoch if it does not fit.
//!
//! Both outcomes are committed and final for the proof's epoch. So the old group may act on either.

use alloc::format;
use alloc::string::{String, ToString};
use alloc::vec::Vec;

use holdfast_failover::answers::ZoneOwner;
use holdfast_failover::pauses::MOST_PAUSES;
use holdfast_ops::resource::{ResourceKey, ResourceKind};
use holdfast_types::hash::Hash;
use holdfast_types::logic_version::ZONE_MOVE_KEY_CONFLICTS;
use holdfast_types::name::DnsName;
use holdfast_types::stored;
use holdfast_types::zone::tsig::TsigKey;

use super::content::{ParcelContent, uses};
use super::{nest, refused};
use crate::State;
use crate::failover::commands::apply_service::MAX_SERVICES;
use crate::failover::commands::set_override::MAX_OVERRIDES;
use crate::log::command::{Rejection, Reply};
use crate::pipeline::ApplyContext;
use crate::regions::registry::{OwnershipStep, Parcel, ReleaseProof};
use crate::resources::revision::DeclarationKey;
use crate::zones::apply_zone::MAX_ZONES;

impl State {
    pub(super) fn acquire_zone(
        &mut self,
        work: &mut ApplyContext<'_>,
        proof: &ReleaseProof,
        parcel: &Parcel,
    ) -> Result<Reply, Rejection> {
        let ReleaseProof { from, apex, to, epoch, .. } = proof;
        if *to != self.data.group || from.is_regional() == to.is_regional() {
            let problem = format!("group {from} released zone {apex} to group {to}");
            return refused(problem, "send the proof to that group");
        }
        if Hash::of(&parcel.bytes) != proof.parcel {
            let problem = format!("the parcel of zone {apex} is not the one that was released");
            return refused(problem, "read the release again");
        }
        if let Some(known) = self.data.ownership.last_epoch(apex).filter(|known| known >= epoch) {
            return Ok(Reply::Stored { revision: known, changed: false });
        }
        match self.open_parcel(proof, parcel) {
            Ok(content) => {
                self.emit_for_services(work, OwnershipStep::ServiceForgotten, *from, apex, *epoch);
                // An older copy is here if the zone returns before it was forgotten.
                self.drop_zone(work, apex);
                self.set_owner(apex, ZoneOwner { group: *to, epoch: *epoch, held: true }, "");
                let note = format!("parcel {}", proof.parcel);
                self.emit_zone_moved(work, OwnershipStep::ZoneAcquired, *from, apex, *epoch, &note);
                self.unpack(work, apex, content);
                self.emit_for_services(work, OwnershipStep::ServiceAcquired, *from, apex, *epoch);
                Ok(Reply::Stored { revision: *epoch, changed: true })
            }
            Err(reason) => {
                let epoch = self.next_owner_epoch(apex, *epoch);
                self.emit_for_services(work, OwnershipStep::ServiceForgotten, *from, apex, epoch);
                self.drop_zone(work, apex);
                self.set_owner(apex, ZoneOwner { group: *from, epoch, held: false }, &reason);
                self.emit_zone_moved(
                    work,
                    OwnershipStep::ZoneDeclined,
                    *from,
                    apex,
                    epoch,
                    &reason,
                );
                Ok(Reply::Stored { revision: epoch, changed: true })
            }
        }
    }

    /// Returns the content of a parcel. Errors: why this group cannot take it, with the next step.
    fn open_parcel(&self, proof: &ReleaseProof, parcel: &Parcel) -> Result<ParcelContent, String> {
        let (apex, needed, known) = (&proof.apex, parcel.version, self.data.logic_version);
        if needed > known {
            return Err(format!(
                "the zone needs logic version {needed}, and the new group has {known}; finish its upgrade"
            ));
        }
        let mut content: ParcelContent = stored::decode(&parcel.bytes, needed)
            .ok_or("the new group cannot read the parcel; run one release on all agents")?;
        if let Some(parent) = self.parent_zone(apex) {
            if let Some(subzone) = content.zone.take() {
                self.check_subzone_can_merge(parent, &subzone)
                    .map_err(|error| error.to_string())?;
            }
            let key = DeclarationKey::Zone(apex.clone()).to_string();
            content.sets.retain(|(name, _)| *name != key);
        } else if let Some(other) = self.data.zones.keys().find(|other| nest(other, apex)) {
            return Err(format!("the new group has zone {other}, and zones do not nest"));
        }
        self.check_clashes(apex, &content)?;
        self.check_room(&content)?;
        let services: Vec<_> = content.services.iter().map(|one| &*one.spec).collect();
        self.check_service_quotas(&services)
            .map_err(|refusal| format!("in the new group, {refusal}; raise the quota first"))?;
        Ok(content)
    }

    fn check_clashes(&self, apex: &DnsName, content: &ParcelContent) -> Result<(), String> {
        let known = content.services.iter().filter_map(|one| self.data.services.get(&one.spec.id));
        if let Some(spec) = known.map(|one| &one.spec).find(|spec| !spec.dns.name.is_within(apex)) {
            let (id, name) = (&spec.id, &spec.dns.name);
            return Err(format!(
                "the new group has a service {id} already, at {name}; give one of them another id"
            ));
        }
        for (name, key) in &content.tsig_keys {
            let differs = self.data.tsig_keys.get(name).is_some_and(|known| known != key);
            let mut others = self.data.zones.iter().filter(|(other, _)| *other != apex);
            if let Some((user, _)) = others.find(|(_, zone)| differs && uses(zone, name)) {
                return Err(format!(
                    "zone {user} of the new group has another TSIG key {name}; give one of them another name"
                ));
            }
            // A key of the zone's older copy goes with that copy.
            let is_own = self.data.zones.get(apex).is_some_and(|zone| uses(zone, name));
            if differs && !is_own && self.data.logic_version >= ZONE_MOVE_KEY_CONFLICTS {
                return Err(format!(
                    "the new group has another TSIG key {name}; give one of them another name, or remove that one"
                ));
            }
        }
        for name in &content.rules {
            let key = ResourceKey { kind: ResourceKind::SafetyRule, name: name.clone() };
            if self.data.resources.get(&key).is_none() {
                return Err(format!(
                    "safety rule {name} covers a service, and the new group lacks it; apply it there first"
                ));
            }
        }
        Ok(())
    }

    fn check_room(&self, content: &ParcelContent) -> Result<(), String> {
        let data = &*self.data;
        let keys = content.tsig_keys.iter().filter(|(name, _)| !data.tsig_keys.contains_key(name));
        let counts = [
            ("zones", data.zones.len(), usize::from(content.zone.is_some()), MAX_ZONES),
            ("services", data.services.len(), content.services.len(), MAX_SERVICES),
            ("overrides", data.overrides.len(), content.orders.len(), MAX_OVERRIDES),
            ("pauses", data.pauses.len(), self.arriving_pauses(content).len(), MOST_PAUSES),
            ("TSIG keys", data.tsig_keys.len(), keys.count(), TsigKey::MAX_KEYS),
        ];
        match counts.into_iter().find(|(_, has, come, most)| has + come > *most) {
            Some((what, has, come, most)) => Err(format!(
                "the new group has {has} {what}, {come} would come, and it keeps {most}; remove some"
            )),
            None => Ok(()),
        }
    }
}
