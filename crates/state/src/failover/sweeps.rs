//! Sweeps: work that concerns many services, spread over several entries.
//!
//! ```text
//! a silent observer, a pause, a new agent ─▶ sweep ─▶ AdvanceTime: the next services ─▶ … ─▶ done
//! ```
//!
//! Open sweeps are replicated and always due, so any leader continues them. No decision depends on
//! their progress: it reads the pauses and observers in force, and counts no void opinion. A group
//! whose services fit into one step has no sweeps, and does the work at once.

use alloc::vec::Vec;
use core::ops::Bound;

use holdfast_failover::decision::BlockReason;
use holdfast_types::id::ServiceId;
use holdfast_types::logic_version::SWEEPS;
use serde::{Deserialize, Serialize};

use super::void_opinions::void_among;
use crate::pipeline::{ApplyContext, Touch};
use crate::{ServiceState, State};

/// Most services that one step evaluates.
const STEP_SERVICES: usize = 256;
/// A step also ends once its services have this many endpoints.
const STEP_ENDPOINTS: usize = 1024;
/// Most services that one step looks at.
const STEP_VISITS: usize = 4096;

/// A pass over the services in the order of their ids.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Sweep {
    /// Services that it evaluates.
    pub scope: SweepScope,
    /// Last service that it has passed; `None` before its first step.
    pub after: Option<ServiceId>,
}

/// Services that a sweep evaluates. Of several open sweeps, the first in this list continues.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum SweepScope {
    /// Those that a pause holds or otherwise affects.
    Paused,
    /// Those that the group's budget holds.
    GroupBudget,
    /// Those in whose answers the limits on removals keep dead endpoints.
    Unremoved,
    /// Those that still have a void opinion, or wait for an observer's first result.
    Voided,
    /// Those that select their observers; only their alerts are evaluated.
    Selecting,
    /// All services.
    All,
    /// All services, after alerts were dropped; only their alerts are evaluated.
    Alerts,
}

impl State {
    /// Returns `true` if work on all services is spread over several entries.
    pub(crate) fn spreads_work(&self) -> bool {
        self.data.logic_version >= SWEEPS && self.data.services.len() > STEP_SERVICES
    }

    /// Takes the first step of a sweep, and leaves the rest to later entries.
    pub(crate) fn sweep(&mut self, work: &mut ApplyContext<'_>, scope: SweepScope) {
        if let Some(last) = self.sweep_step(work, scope, None) {
            self.queue_sweep(Sweep { scope, after: Some(last) });
        }
    }

    /// Leaves a sweep to later entries.
    ///
    /// The oldest one of its scope stays, so that repeated causes cannot starve the last services.
    pub(crate) fn queue_sweep(&mut self, sweep: Sweep) {
        let sweeps = self.data.unindexed().sweeps;
        let places = sweeps.iter().enumerate().filter(|(_, open)| open.scope == sweep.scope);
        match places.map(|(place, _)| place).nth(1) {
            Some(second) => sweeps[second] = sweep,
            None => sweeps.push(sweep),
        }
    }

    /// Returns `true` if a sweep of this scope is open.
    pub(crate) fn is_sweeping(&self, scope: SweepScope) -> bool {
        self.data.sweeps.iter().any(|sweep| sweep.scope == scope)
    }

    /// Takes the next step of the most urgent sweep, unless deadlines have filled the entry.
    pub(crate) fn continue_sweep(&mut self, work: &mut ApplyContext<'_>) {
        // Frozen services stay due, so counting them could stop every sweep.
        if work.touched.keys().filter(|id| !self.is_frozen(id)).count() >= STEP_SERVICES {
            return;
        }
        let first = self.data.sweeps.iter().enumerate().min_by_key(|(_, sweep)| sweep.scope);
        let Some((place, sweep)) = first.map(|(place, sweep)| (place, sweep.clone())) else {
            return;
        };
        let last = self.sweep_step(work, sweep.scope, sweep.after.as_ref());
        let sweeps = self.data.unindexed().sweeps;
        if last.is_some() {
            sweeps[place].after = last;
            return;
        }
        sweeps.remove(place);
        if !self.is_sweeping(SweepScope::Voided) {
            for agent in self.data.unindexed().agents.values_mut() {
                agent.void_through = None;
            }
        }
    }

    /// Returns the services that have something due, earliest first.
    ///
    /// Those beyond one step stay due, except exclusive ones: their timers end write outages.
    pub(crate) fn due_services(&self) -> impl Iterator<Item = &ServiceId> {
        // A step of a plan or a drill expects the next entry to evaluate all its services.
        let is_limited = self.spreads_work()
            && self.data.drills.running().is_none()
            && !self.data.runs.values().any(|run| run.is_open());
        let mut room = if is_limited { STEP_SERVICES } else { usize::MAX };
        let due = self.index.due.iter().take_while(move |(due, _)| *due <= self.data.at);
        due.map(|(_, id)| id).filter(move |id| {
            if self.data.services.get(id).is_some_and(|service| service.spec.is_exclusive()) {
                return true;
            }
            let fits = room > 0;
            // A frozen service stays due, so it must not take the place of others.
            room = room.saturating_sub(usize::from(!self.is_frozen(id)));
            fits
        })
    }

    /// Marks the next services of a scope, and returns the last one that it passed if more follow.
    fn sweep_step(
        &mut self,
        work: &mut ApplyContext<'_>,
        scope: SweepScope,
        after: Option<&ServiceId>,
    ) -> Option<ServiceId> {
        let is_limited = self.spreads_work();
        let (mut found, mut endpoints, mut last) = (Vec::new(), 0, None);
        let rest = self.data.services.iter_from(after.map_or(Bound::Unbounded, Bound::Excluded));
        for (visits, (id, service)) in (1..).zip(rest) {
            if self.is_in_scope(scope, service) {
                found.push(id.clone());
                endpoints += service.endpoints.len();
            }
            let is_full = found.len() >= STEP_SERVICES
                || endpoints >= STEP_ENDPOINTS
                || visits >= STEP_VISITS;
            if is_limited && is_full {
                last = Some(id.clone());
                break;
            }
        }
        for id in &found {
            if matches!(scope, SweepScope::Selecting | SweepScope::Alerts) {
                self.unchecked.add_service(id);
                continue;
            }
            // The last step forgets which opinions are void, so they cannot wait for the evaluation.
            self.drop_void_opinions(id);
            work.touch(id, Touch::Observed);
        }
        last
    }

    fn is_in_scope(&self, scope: SweepScope, service: &ServiceState) -> bool {
        let brake = || service.blocked.as_ref().map(|blocked| blocked.reason);
        let is_held = |by: BlockReason| {
            brake() == Some(by) || service.rerouting.held.values().any(|held| *held == by)
        };
        match scope {
            // A pause also ends faults, holds read names, and hides failed pools from triggers.
            SweepScope::Paused => {
                is_held(BlockReason::Paused)
                    || service.guidance.heeds_pauses()
                    || self.has_trigger(&service.spec.id)
                    || service.spec.dns.read_name.is_some()
                    || service.spec.switchover().is_some()
            }
            SweepScope::GroupBudget => is_held(BlockReason::GroupBudget),
            SweepScope::Unremoved => {
                matches!(brake(), Some(BlockReason::Panic | BlockReason::RemovalBudget))
            }
            SweepScope::Voided => {
                void_among(service, &self.data.agents).next().is_some() || service.awaits_results()
            }
            SweepScope::Selecting => service.spec.quorum.observers.is_some(),
            SweepScope::All | SweepScope::Alerts => true,
        }
    }
}

#[cfg(test)]
mod tests;
