//! Pauses of services that move to another group.
//!
//! A pause of a region or of all services is usually in force in both groups, so nothing is carried.
//! Otherwise each service arrives with its own pause, which ends when the wider scope is resumed.
//! The new group's other services are never paused by a move.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;
use core::time::Duration;

use holdfast_failover::overrides::Pause;
use holdfast_failover::pauses::{PausedPart, pauses_of};
use holdfast_types::id::{RegionName, ServiceId};
use holdfast_types::logic_version::CROSS_GROUP_STATE;

use super::content::ParcelContent;
use crate::State;

/// Largest difference between the ends of one pause in two groups, each of which has its own clock.
const SKEW: Duration = Duration::from_secs(60);

/// A paused region; `None` for all services.
type Scope = Option<RegionName>;
/// Services, each with a wider pause that covers it.
pub(super) type WidePauses = Vec<(ServiceId, Scope, Pause)>;

impl State {
    /// Returns the services' own pauses, and the wider ones that cover them.
    pub(super) fn pack_pauses(
        &self,
        ids: &BTreeSet<ServiceId>,
    ) -> (Vec<(ServiceId, Pause)>, WidePauses) {
        let data = &*self.data;
        let (mut own, mut wide) = (Vec::new(), Vec::new());
        for service in ids.iter().filter_map(|id| data.services.get(id)) {
            let id = &service.spec.id;
            let pauses = pauses_of((data.pause.as_ref(), &data.pauses), &service.spec);
            if data.logic_version < CROSS_GROUP_STATE {
                let longest = pauses.max_by_key(|(_, pause)| pause.expires_at);
                own.extend(longest.map(|(_, pause)| (id.clone(), pause.clone())));
                continue;
            }
            for (part, pause) in pauses {
                let scope = match part {
                    None => Some(None),
                    Some(PausedPart::Region(name)) => Some(Some(name.clone())),
                    Some(PausedPart::Service(_)) => data.ownership.carried_pauses.get(id).cloned(),
                };
                match scope {
                    Some(scope) => wide.push((id.clone(), scope, pause.clone())),
                    None => own.push((id.clone(), pause.clone())),
                }
            }
        }
        (own, wide)
    }

    /// Returns the pause that each service needs here, with the wider scope that it stands for.
    ///
    /// Pauses of different scopes become the longest one, which only resuming the service ends.
    pub(super) fn arriving_pauses(
        &self,
        content: &ParcelContent,
    ) -> BTreeMap<ServiceId, (Pause, Option<Scope>)> {
        let own = content.pauses.iter().map(|(id, pause)| (id.clone(), (pause.clone(), None)));
        let mut all: BTreeMap<ServiceId, (Pause, Option<Scope>)> = own.collect();
        for (id, scope, pause) in &content.wide_pauses {
            let here = match scope {
                None => self.data.pause.as_ref(),
                Some(name) => self.data.pauses.get(&PausedPart::Region(name.clone())),
            };
            if here.is_some_and(|here| pause.expires_at <= here.expires_at + SKEW) {
                continue;
            }
            let (longest, origin) =
                all.entry(id.clone()).or_insert_with(|| (pause.clone(), Some(scope.clone())));
            if origin.as_ref() != Some(scope) {
                *origin = None;
            }
            if longest.expires_at < pause.expires_at {
                longest.clone_from(pause);
            }
        }
        all
    }

    pub(super) fn unpack_pauses(&mut self, content: &ParcelContent) {
        for (id, (pause, origin)) in self.arriving_pauses(content) {
            let part = PausedPart::Service(id.clone());
            self.forget_pause_origin(&part);
            self.data.unindexed().pauses.insert(part, pause);
            self.ownership().carried_pauses.extend(origin.map(|scope| (id, scope)));
        }
    }

    /// Forgets that a pause was carried, because it has ended or was replaced.
    pub(crate) fn forget_pause_origin(&mut self, part: &PausedPart) {
        if let Some(id) = part.service()
            && self.data.ownership.carried_pauses.contains_key(id)
        {
            self.ownership().carried_pauses.remove(id);
        }
    }
}
