//! `ChangeRegion` and `MoveZone`: the register of region groups, and the owners of zones.
//!
//! [`crate::regions::registry`] has the protocol. A released zone is frozen: its endpoints are still judged,
//! so that alerts fire, but nothing is decided and no command changes it.
//!
//! A forced recovery or a restore may lose committed steps. So a group of generation G gives out
//! only owner epochs above G, which its lost generations have not reached.

mod acquire;
mod content;
mod guard;
mod heritage_room;
mod learn;
mod pauses;
pub(crate) mod quorum;
mod register;
mod release;
#[cfg(test)]
mod tests;

use alloc::string::{String, ToString};
use alloc::sync::Arc;

use holdfast_failover::answers::ZoneOwner;
use holdfast_failover::quorum::Verdict;
use holdfast_types::id::GroupId;
use holdfast_types::logic_version::ZONE_MOVE_SERVICES;
use holdfast_types::name::DnsName;

use crate::log::command::{Rejection, Reply};
use crate::log::event::Event;
use crate::pipeline::ApplyContext;
use crate::regions::registry::{
    Ownership, OwnershipNews, OwnershipStep, ServiceStanding, ZoneMove,
};
use crate::{ServiceState, State};

fn refused<T>(problem: String, next_step: impl Into<String>) -> Result<T, Rejection> {
    Err(Rejection::Ownership { problem, next_step: next_step.into() })
}

/// Returns `true` if the apexes differ, and one lies under the other.
fn nest(one: &DnsName, other: &DnsName) -> bool {
    one != other && (one.is_within(other) || other.is_within(one))
}

impl State {
    pub(crate) fn move_zone(
        &mut self,
        work: &mut ApplyContext<'_>,
        step: &ZoneMove,
    ) -> Result<Reply, Rejection> {
        let reply = match step {
            ZoneMove::Release { apex, to } => self.release_zone(work, apex, *to),
            ZoneMove::Acquire { proof, parcel } => self.acquire_zone(work, proof, parcel),
            ZoneMove::Learn { apex, owner, epoch, declined } => {
                self.learn_owner(work, apex, *owner, *epoch, declined)
            }
            ZoneMove::Reclaim { apex } => self.reclaim_zone(work, apex),
        }?;
        self.update_all_name_server_records(work);
        Ok(reply)
    }

    /// Returns the number that this entry gives to a changed answer, a grant or an override.
    ///
    /// It is the log index until the group acquires a zone from one whose log is longer.
    pub(crate) fn entry_number(&self) -> u64 {
        self.data.index.saturating_add(self.data.ownership.lead)
    }

    fn ownership(&mut self) -> &mut Ownership {
        Arc::make_mut(self.data.unindexed().ownership)
    }

    /// Returns the lowest owner epoch above `after` that this group may give out.
    fn next_owner_epoch(&self, apex: &DnsName, after: u64) -> u64 {
        let known = self.data.ownership.highest_epoch(apex);
        known.max(after).max(self.data.generation).saturating_add(1)
    }

    /// Stores the owner of an apex, which ends its release.
    fn set_owner(&mut self, apex: &DnsName, owner: ZoneOwner, declined: &str) {
        let ownership = self.ownership();
        ownership.releases.remove(apex);
        Arc::make_mut(&mut ownership.owners).insert(apex.clone(), owner);
        ownership.declined.remove(apex);
        if !declined.is_empty() {
            ownership.declined.insert(apex.clone(), declined.into());
        }
    }

    /// Records a step of a move; `other` is the other group.
    fn emit_zone_moved(
        &self,
        work: &mut ApplyContext<'_>,
        step: OwnershipStep,
        other: GroupId,
        apex: &DnsName,
        number: u64,
        note: &str,
    ) {
        let (group, zone) = (self.data.ownership.name_of(other), apex.to_string());
        let news = OwnershipNews { step, group, zone, number, note: note.into() };
        work.emit(None, Event::Ownership(news.into()));
    }

    /// Records a step of a move for each service that the zone has here.
    fn emit_for_services(
        &self,
        work: &mut ApplyContext<'_>,
        step: OwnershipStep,
        other: GroupId,
        apex: &DnsName,
        number: u64,
    ) {
        if self.data.logic_version < ZONE_MOVE_SERVICES {
            return;
        }
        let group = self.data.ownership.name_of(other);
        for id in self.services_within(apex) {
            let taken = self.data.services.get(&id);
            let taken = taken.filter(|_| step == OwnershipStep::ServiceAcquired);
            let note = taken.map(|service| standing(service).to_string()).unwrap_or_default();
            let (group, zone) = (group.clone(), apex.to_string());
            let news = OwnershipNews { step, group, zone, number, note };
            work.emit(Some(&id), Event::Ownership(news.into()));
        }
    }
}

fn standing(service: &ServiceState) -> ServiceStanding {
    let down = service.endpoints.iter().filter(|(_, one)| one.verdict == Verdict::Down);
    ServiceStanding {
        served: service.selection.served.iter().map(|one| one.endpoint.clone()).collect(),
        refused: service.selection.refused,
        down: down.map(|(name, _)| name.clone()).collect(),
    }
}
