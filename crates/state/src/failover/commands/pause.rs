//! `Pause` and `SetPause`: stop automatic moves, while observers continue to judge.
//!
//! A new pause replaces the one in force for the same part.

use alloc::collections::BTreeSet;
use alloc::string::String;
use alloc::vec::Vec;
use core::time::Duration;

use holdfast_failover::overrides;
use holdfast_failover::pauses::{MOST_PAUSES, PausedPart, pauses_of};
use holdfast_types::id::{RegionName, ServiceId};
use holdfast_types::time::Timestamp;

use crate::State;
use crate::failover::sweeps::SweepScope;
use crate::log::command::{Rejection, Reply};
use crate::log::event::Event;
use crate::pipeline::ApplyContext;
use crate::validate::check_order;

/// Most regions that a refusal names.
const MOST_NAMED: usize = 10;

impl State {
    /// Pauses a part, or the whole group without one.
    pub(crate) fn pause(
        &mut self,
        work: &mut ApplyContext<'_>,
        part: Option<&PausedPart>,
        reason: &str,
        ticket: &str,
        lasting: Duration,
    ) -> Result<Reply, Rejection> {
        check_order(reason, ticket, lasting)?;
        let pause = overrides::Pause {
            actor: work.entry.actor.name.clone(),
            reason: reason.into(),
            set_at: self.data.at,
            expires_at: self.data.at + lasting,
            ticket: ticket.into(),
        };
        match part {
            Some(part) => {
                self.check_part(part)?;
                self.forget_pause_origin(part);
                let event = Event::PartPaused { part: part.clone(), pause: pause.clone() };
                work.emit(part.service(), event);
                self.data.unindexed().pauses.insert(part.clone(), pause);
            }
            None => {
                work.emit(None, Event::AutomationPaused(pause.clone()));
                *self.data.unindexed().pause = Some(pause);
            }
        }
        self.sweep(work, SweepScope::Paused);
        Ok(Reply::Done)
    }

    /// Returns the time until which pauses and maintenance windows hold a service's answer.
    pub(crate) fn paused_until(&self, id: &ServiceId) -> Option<Timestamp> {
        let service = &self.data.services.get(id)?.spec;
        let pauses = pauses_of((self.data.pause.as_ref(), &self.data.pauses), service);
        pauses.map(|(_, pause)| pause.expires_at).chain(self.maintenance_pause_end(service)).max()
    }

    /// Checks that the part exists and that there is room for its pause.
    fn check_part(&self, part: &PausedPart) -> Result<(), Rejection> {
        match part {
            PausedPart::Service(id) => {
                self.service(id)?;
            }
            PausedPart::Region(name) => self.check_region(name)?,
        }
        if self.data.pauses.len() >= MOST_PAUSES && !self.data.pauses.contains_key(part) {
            let what = String::from("pauses of regions and services");
            return Err(Rejection::LimitReached { what, limit: MOST_PAUSES as u64 });
        }
        Ok(())
    }

    /// Checks that some service has a pool in this region. Errors: the regions that pools have.
    fn check_region(&self, name: &RegionName) -> Result<(), Rejection> {
        // The index lacks pools without endpoints, and what this entry has changed.
        let mut indexed =
            self.index.regions.services(name).filter_map(|id| self.data.services.get(id));
        if indexed.any(|it| it.spec.pools.iter().any(|pool| pool.region.as_ref() == Some(name))) {
            return Ok(());
        }
        let pools = self.data.services.values().flat_map(|state| &state.spec.pools);
        let regions: BTreeSet<&RegionName> =
            pools.filter_map(|pool| pool.region.as_ref()).collect();
        if regions.contains(name) {
            return Ok(());
        }
        let known: Vec<&str> = regions.iter().take(MOST_NAMED).map(|one| one.as_str()).collect();
        let known = if known.is_empty() { "none".into() } else { known.join(", ") };
        Err(Rejection::no_pool_in_region(name, known))
    }
}
