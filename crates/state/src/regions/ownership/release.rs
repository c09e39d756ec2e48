//! `Release`: freezes a zone, and records its proof and parcel.
//!
//! It is refused while anything that stays behind is tied to the zone.

use alloc::format;
use alloc::string::ToString;
use alloc::sync::Arc;

use holdfast_failover::answers::ZoneOwner;
use holdfast_types::hash::Hash;
use holdfast_types::id::{GroupId, ServiceId};
use holdfast_types::name::DnsName;
use holdfast_types::spec::{Record, RecordData};
use holdfast_types::stored;

use super::{nest, refused};
use crate::State;
use crate::log::command::{Rejection, Reply};
use crate::pipeline::ApplyContext;
use crate::regions::registry::{
    FUTURE_GROUP, Ownership, OwnershipStep, Parcel, ReleaseProof, ZoneRelease,
};

impl State {
    pub(super) fn release_zone(
        &mut self,
        work: &mut ApplyContext<'_>,
        apex: &DnsName,
        to: GroupId,
    ) -> Result<Reply, Rejection> {
        let (epoch, parcel) = self.judge_release(apex, to)?;
        let Some(parcel) = parcel else {
            return Ok(Reply::Stored { revision: epoch, changed: false });
        };
        let (from, generation, since) = (self.data.group, self.data.generation, self.data.at);
        let first = ZoneOwner { group: from, epoch: 0, held: true };
        let present = self.data.ownership.owners.get(apex).filter(|known| known.group == from);
        let present = present.copied().unwrap_or(first);
        self.set_owner(apex, present, "");
        let (index, hash) = (work.index, Hash::of(&parcel.bytes));
        let proof =
            ReleaseProof { from, generation, index, apex: apex.clone(), to, epoch, parcel: hash };
        self.ownership().releases.insert(apex.clone(), ZoneRelease { proof, parcel, since });
        let note = format!("parcel {hash}");
        self.emit_zone_moved(work, OwnershipStep::ZoneReleased, to, apex, epoch, &note);
        self.emit_for_services(work, OwnershipStep::ServiceReleased, to, apex, epoch);
        Ok(Reply::Stored { revision: epoch, changed: true })
    }

    /// Checks a release without changing the state, and returns the new owner's epoch.
    pub fn check_release(&self, apex: &DnsName, to: GroupId) -> Result<u64, Rejection> {
        if to == FUTURE_GROUP {
            self.check_declares(apex)?;
            return self.check_untied(apex).map(|()| self.next_owner_epoch(apex, 0));
        }
        self.judge_release(apex, to).map(|(epoch, _)| epoch)
    }

    /// Returns the new owner's epoch, and the parcel unless the zone is there or on its way.
    fn judge_release(
        &self,
        apex: &DnsName,
        to: GroupId,
    ) -> Result<(u64, Option<Parcel>), Rejection> {
        let ownership = &self.data.ownership;
        let known = ownership.owner_of(apex).filter(|(at, _)| *at == apex).map(|(_, owner)| owner);
        match (ownership.releases.get(apex), known) {
            (Some(release), _) if release.proof.to == to => return Ok((release.proof.epoch, None)),
            (None, Some(owner)) if owner.group == to => return Ok((owner.epoch, None)),
            _ => self.check_declares(apex)?,
        }
        if to == self.data.group {
            return Ok((0, None));
        }
        if self.data.group.is_regional() && to != GroupId::GLOBAL {
            let problem = "a zone moves only between a region's group and the global one".into();
            return refused(problem, format!("holdfast zone move {apex} --to global"));
        }
        if !self.data.group.is_regional() && ownership.group(to).is_none() {
            return refused(format!("there is no group {to}"), "holdfast region list");
        }
        if ownership.releases.len() >= Ownership::MOST_RELEASES {
            let problem = format!("{} zones are on their way", Ownership::MOST_RELEASES);
            return refused(problem, "wait until one has arrived: holdfast zone owners");
        }
        if known.is_none() && ownership.owners.len() >= Ownership::MOST_OWNERS {
            let problem =
                format!("{} apexes have moved, which is the limit", Ownership::MOST_OWNERS);
            return refused(problem, "declare the names in a zone that has moved before");
        }
        self.check_untied(apex)?;
        let encoded = stored::encode(&self.pack(apex), self.data.logic_version);
        let (size, most) = (encoded.bytes.len(), Parcel::MOST_BYTES);
        if size > most {
            let problem =
                format!("zone {apex} with its services has {size} bytes, and {most} can move");
            return refused(
                problem,
                "export a part of it, delete that part, and apply it again after the move",
            );
        }
        let parcel = Parcel { version: encoded.version, bytes: Arc::new(encoded.bytes) };
        Ok((self.next_owner_epoch(apex, 0), Some(parcel)))
    }

    /// Checks that the zone needs nothing that stays behind, and that nothing there needs it.
    fn check_untied(&self, apex: &DnsName) -> Result<(), Rejection> {
        if let Some(parent) = self.parent_zone(apex) {
            self.check_subzone_apex_unused(parent, apex)?;
        } else if let Some(other) = self.data.zones.keys().find(|other| nest(other, apex)) {
            let problem = format!("{apex} overlaps zone {other}, and zones do not nest");
            return refused(problem, format!("move zone {other}, or choose an apex beside it"));
        }
        self.check_aliases(apex)?;
        self.check_no_external_within(apex)?;
        self.check_writers_stopped(apex)?;
        self.check_dependencies(apex)?;
        self.services_within(apex).iter().try_for_each(|id| self.check_service_may_move(id))?;
        let leaving = self.declarations_within(apex);
        for (user, state) in &self.data.resources {
            let mut references = state.references().into_iter();
            if let Some((field, key)) = references.find(|(_, key)| leaving.contains(key)) {
                let problem = format!("{user} names {key} under {field}, and would stay behind");
                let next = format!(
                    "delete {user} or change it, and apply it in the new group after the move"
                );
                return refused(problem, next);
            }
        }
        let mut waiting = self.data.pending.values().flat_map(|run| &run.changes);
        if let Some(undo) = waiting.find(|undo| leaving.iter().any(|k| k.to_string() == undo.name))
        {
            let problem =
                format!("a provisional change of {} waits for its confirmation", undo.name);
            return refused(problem, "confirm or revert it first: holdfast confirm");
        }
        Ok(())
    }

    /// Checks that no ALIAS leads into or out of the zone: one group must have both ends.
    fn check_aliases(&self, apex: &DnsName) -> Result<(), Rejection> {
        for other in self.index.led_away.zones() {
            let Some(state) = self.data.zones.get(other) else { continue };
            let declared = state.served().into_iter().flat_map(|zone| &zone.records);
            let crosses = |record: &&Record| matches!(&record.data, RecordData::Alias(target) if target.is_within(apex) != (other == apex));
            if let Some(record) = declared.chain(state.dynamic.values().flatten()).find(crosses) {
                let problem = format!(
                    "the ALIAS at {} leads to {}, which would be in another group",
                    record.name, record.data
                );
                return refused(problem, "replace it by a CNAME, or by addresses");
            }
        }
        Ok(())
    }

    /// Checks that no hard dependency crosses the zone's border: plans order their waves by these.
    fn check_dependencies(&self, apex: &DnsName) -> Result<(), Rejection> {
        let leaving = self.services_within(apex);
        for (id, service) in &self.data.services {
            let hard = service.spec.context.depends_on.iter().filter(|need| !need.soft);
            let mut needed = hard.map(|need| &need.service);
            let crosses = |other: &&ServiceId| {
                self.data.services.contains_key(other)
                    && leaving.contains(*other) != leaving.contains(id)
            };
            if let Some(other) = needed.find(crosses) {
                let problem =
                    format!("service {id} depends on {other}, which would be in another group");
                return refused(
                    problem,
                    "mark it `soft`, or remove it: no plan or alert follows it there",
                );
            }
        }
        Ok(())
    }

    fn check_service_may_move(&self, id: &ServiceId) -> Result<(), Rejection> {
        let Some(service) = self.data.services.get(id) else { return Ok(()) };
        if service.spec.is_exclusive() || self.data.authorizations.get(id).is_some() {
            let problem =
                format!("service {id} is exclusive, and a lease does not pass to another group");
            return refused(
                problem,
                "delete it, move the zone, and apply it in the new group once its writer has stopped",
            );
        }
        if let Some(run) = self.data.runs.values().find(|run| run.is_open()) {
            let problem = format!("run {} of plan {} is under way", run.id, run.plan);
            return refused(problem, format!("wait for its end: holdfast plan status {}", run.id));
        }
        if let Some(it) =
            self.data.evacuations.keys().find_map(|it| service.evacuation_drain_intent(it))
        {
            let next_step = format!("end that first: {}", it.owner.end_command(id));
            return refused(format!("{} steers service {id}", it.owner), next_step);
        }
        let guidance = &service.guidance;
        if guidance.placement.is_some()
            || guidance.fault.is_some()
            || guidance.probe_fault.is_some()
        {
            let problem = format!("a plan or a drill steers service {id}");
            return refused(problem, format!("end that first: holdfast service explain {id}"));
        }
        if self.has_trigger(id) {
            let problem =
                format!("a plan with a trigger moves service {id}, and would stay behind");
            return refused(
                problem,
                "delete the plan, and apply it in the new group after the move",
            );
        }
        let covered = self.covered(id);
        if !covered.drained.is_empty() || !covered.held.is_empty() {
            let problem = format!("a maintenance window covers service {id} now");
            return refused(problem, "move the zone after the window");
        }
        Ok(())
    }
}
