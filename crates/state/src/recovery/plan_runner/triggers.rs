//! Triggers: a verdict that a plan's old place is down starts a run, once for each failure.
//!
//! A plan back starts when its place has come up again since its services left it.
//!
//! A plan that has fired is kept in `Snapshot::fired` until that place works again. So a run that
//! failed or was aborted does not start again by itself, also under a new leader.

use alloc::collections::BTreeSet;
use alloc::format;
use alloc::vec::Vec;

use holdfast_failover::decision::{Selection, Served};
use holdfast_failover::pauses::PausedPart;
use holdfast_failover::placement::PoolLayout;
use holdfast_failover::quorum::Verdict;
use holdfast_ops::resource::{Direction, RecoveryPlan, ResourceKey, ResourceKind, Trigger};
use holdfast_types::id::{PoolName, RegionName, ResourceName, RunId, ServiceId};
use holdfast_types::logic_version::OVERRIDE_RECORDS;
use holdfast_types::logic_version::{DURABLE_WRITERS, REGION_PLANS_WAIT};
use holdfast_types::spec::Pool;
use holdfast_types::time::Timestamp;

use crate::log::command::{Actor, Rejection};
use crate::log::event::Event;
use crate::pipeline::{ApplyContext, Touch};
use crate::recovery::run::{PlanRun, RunOf, RunRequest};
use crate::{ServiceState, State};

fn sources(plan: &RecoveryPlan, service: &ServiceState) -> Vec<PoolName> {
    plan.sources(&service.spec).iter().map(|pool| pool.name.clone()).collect()
}

impl State {
    /// Returns `true` if a plan that names a service starts when its pool in charge fails.
    ///
    /// It also does while the service is placed, so only a plan or a person leads it back.
    pub(crate) fn has_trigger(&self, id: &ServiceId) -> bool {
        self.index.triggers.of_service(id).any(|name| {
            let plan = RecoveryPlan::named(&self.data.resources, name);
            let plan = plan.filter(|plan| plan.direction == Direction::Away);
            plan.zip(self.data.services.get(id)).is_some_and(|(plan, service)| {
                // The plan does not start for another pool to which an override has diverted traffic.
                let serving = service.selection.active.as_ref().filter(|_| {
                    self.data.logic_version >= OVERRIDE_RECORDS && !service.spec.is_exclusive()
                });
                let active = serving.or(service.automatic.active.as_ref());
                service.guidance.placement.is_some()
                    || active.is_none_or(|active| sources(plan, service).contains(active))
            })
        })
    }

    /// Returns `true` if a triggered run leads a service away from endpoints that are all down.
    pub(crate) fn is_failover_by_plan(&self, id: &ServiceId, to: &Selection) -> bool {
        let Some(service) = self.data.services.get(id) else { return false };
        let placed = service.guidance.placement.as_ref().filter(|it| !it.reached);
        let run = placed.and_then(|placed| self.data.runs.get(&RunId(placed.run)));
        let is_down = |one: &Served| self.fresh_verdict(service, &one.endpoint) == Verdict::Down;
        let from = &service.selection.served;
        self.data.logic_version >= DURABLE_WRITERS
            && run.is_some_and(|run| run.is_triggered())
            && !from.is_empty()
            && from.iter().all(is_down)
            && !to.served.iter().any(is_down)
    }

    /// Marks the services of a plan with a trigger for a new decision, before and after a change.
    pub(crate) fn touch_triggered(&self, work: &mut ApplyContext<'_>, key: &ResourceKey) {
        let plan = (key.kind == ResourceKind::Plan).then_some(&key.name);
        let plan = plan.and_then(|name| RecoveryPlan::named(&self.data.resources, name));
        // The plan may be what promotes their writers.
        for id in
            plan.iter().flat_map(|plan| &plan.services).filter(|id| self.writer_of(id).is_some())
        {
            work.touch(id, Touch::Observed);
        }
        let triggered = plan.filter(|plan| plan.trigger != Trigger::Manual);
        for id in triggered.iter().flat_map(|plan| &plan.services) {
            work.touch(id, Touch::Ordered);
        }
    }

    /// Starts the plans whose services have failed. Returns `true` if a run has started.
    ///
    /// `has_stalled` says that a run may have begun to give way to them.
    pub(super) fn fire_triggers(&mut self, work: &mut ApplyContext<'_>, has_stalled: bool) -> bool {
        let triggers = &self.index.triggers;
        let has_ended = work.happenings.iter().any(|(_, it)| {
            use Event::{AutomationResumed, PartResumed, RunEnded};
            matches!(it.event, RunEnded(_) | AutomationResumed { .. } | PartResumed { .. })
        });
        let concerned: BTreeSet<ResourceName> = match has_ended || has_stalled {
            // A plan may have waited for that run or pause.
            true => triggers.of_services().cloned().collect(),
            false => {
                let changed = self.unchecked.services.iter();
                changed.flat_map(|id| triggers.of_service(id)).cloned().collect()
            }
        };
        let mut has_started = false;
        for name in concerned {
            has_started |= self.fire_for_services(work, &name);
        }
        has_started
    }

    fn fire_for_services(&mut self, work: &mut ApplyContext<'_>, name: &ResourceName) -> bool {
        let Some(plan) = RecoveryPlan::named(&self.data.resources, name) else { return false };
        let services = self.services_of(plan);
        if plan.direction == Direction::Back {
            let has_recovered = services.iter().all(|it| self.can_return(plan, it));
            if !has_recovered {
                self.data.unindexed().fired.remove(name);
                return false;
            }
            let is_due = !self.data.fired.contains(name)
                && services.iter().all(|it| self.follows_triggers(it));
            return is_due && self.fire_plan(work, name, None).is_ok();
        }
        if self.data.fired.contains(name) {
            if !services.iter().any(|it| self.are_out(&it.spec.id, &sources(plan, it))) {
                self.data.unindexed().fired.remove(name);
            }
            return false;
        }
        // A real failure counts before an injected one.
        let failures = services.iter().filter_map(|service| {
            let left = sources(plan, service);
            let placed = self.placement_of(&service.spec.id).filter(|it| it.reached);
            let has_left = |layout: &PoolLayout| {
                layout.share == PoolLayout::WHOLE && layout.pool.iter().all(|it| !left.contains(it))
            };
            if placed.is_some_and(|placed| has_left(&placed.layout)) {
                return None;
            }
            let failed = self.failed_pools(&service.spec.id);
            let failed = failed.iter().find(|failed| left.contains(&failed.pool))?;
            let fault = service.guidance.fault.as_ref().filter(|_| failed.injected);
            Some(fault.map(|fault| fault.drill.clone()))
        });
        let Some(drill) = failures.min() else { return false };
        let open = self.data.runs.values().find(|run| run.is_open() && run.plan == *name);
        if let Some(is_real) = open.map(|run| run.drill.is_none()) {
            // That run is the answer to this failure, however it ends. A drill's run answers no real one.
            if is_real || drill.is_some() {
                self.data.unindexed().fired.insert(name.clone());
            }
            return false;
        }
        self.fire_plan(work, name, drill).is_ok()
    }

    /// Returns `true` if a placement keeps a service from a pool that has come up since.
    fn can_return(&self, plan: &RecoveryPlan, service: &ServiceState) -> bool {
        let Some(placed) = &service.guidance.placement else { return false };
        let has_come_up = |pool: &Pool| {
            let mut judged = pool.endpoints.iter().filter_map(|it| service.endpoints.get(&it.name));
            judged.any(|it| it.verdict == Verdict::Up && it.since > placed.set_at)
        };
        plan.destinations(&service.spec).into_iter().any(|pool| {
            placed.layout.pool.as_ref() != Some(&pool.name)
                && has_come_up(pool)
                && !self.are_out(&service.spec.id, core::slice::from_ref(&pool.name))
        })
    }

    /// Starts the plans whose region is down; their runs take their first steps in the next entry.
    pub(crate) fn fire_for_regions(&mut self, work: &mut ApplyContext<'_>) {
        let data = &*self.data;
        let is_held = data.pause.is_some() || data.at < data.warm_up_until;
        let changed = self.index.triggers.of_regions().filter_map(|(name, region)| {
            let is_down = self.index.regions.is_down(region);
            let is_paused =
                || is_held || data.pauses.contains_key(&PausedPart::Region(region.clone()));
            let is_confirmed =
                || !self.needs_outage_confirmation(region) || self.others_see_down(region);
            let changes = match data.fired.contains(name) {
                true => !is_down,
                false => is_down && !is_paused() && !self.must_wait(name, region) && is_confirmed(),
            };
            changes.then(|| (name.clone(), is_down))
        });
        for (name, is_down) in changed.collect::<Vec<_>>() {
            if !is_down {
                self.data.unindexed().fired.remove(&name);
            } else if let Err(refusal) = self.fire_plan(work, &name, None) {
                let message = format!("plan {name} did not start: {refusal}");
                let (command, reason) = ("start_run".into(), refusal.reason().into());
                work.emit_as_group(None, Event::CommandRefused { command, reason, message });
                self.data.unindexed().fired.insert(name);
            }
        }
    }

    /// Returns `true` if the plan of a region would be refused for a reason that passes.
    fn must_wait(&self, name: &ResourceName, region: &RegionName) -> bool {
        let open = self.data.runs.values().filter(|run| run.is_open());
        self.data.logic_version >= REGION_PLANS_WAIT
            && (self.run_in_the_way(name).is_some()
                || open.count() >= PlanRun::MOST_OPEN
                || self.index.regions.services(region).all(|id| self.paused_until(id).is_some()))
    }

    /// Returns an open run that keeps the plan of a region that is down from starting.
    pub(crate) fn run_in_the_way(&self, name: &ResourceName) -> Option<&PlanRun> {
        let is_due = self.data.logic_version >= REGION_PLANS_WAIT
            && self.index.regions.is_down(self.index.triggers.region_of(name)?)
            && !self.data.fired.contains(name);
        let plan = RecoveryPlan::named(&self.data.resources, name).filter(|_| is_due)?;
        let is_moved = |id: &ServiceId| {
            self.data.services.get(id).is_some_and(|service| {
                plan.covers(&service.spec)
                    && self.follows_triggers(service)
                    && self.target_of(service, plan).is_some()
            })
        };
        let open = || self.data.runs.values().map(|run| &**run).filter(|run| run.is_open());
        // A real run of the plan itself answers this failure, so no second one may follow.
        if open().any(|run| run.plan == *name && run.drill.is_none()) {
            return None;
        }
        open().find(|run| run.targets.keys().any(is_moved) && !self.yields_to_plan(run, name))
    }

    /// Returns the end of the warm-up, if the plan of a region that is down waits for it.
    pub(crate) fn next_trigger(&self) -> Option<Timestamp> {
        let mut regions = self.index.triggers.of_regions();
        let waits = regions.any(|(_, region)| self.index.regions.is_down(region));
        Some(self.data.warm_up_until).filter(|until| waits && *until > self.data.at)
    }

    fn fire_plan(
        &mut self,
        work: &mut ApplyContext<'_>,
        name: &ResourceName,
        drill: Option<ResourceName>,
    ) -> Result<(), Rejection> {
        let plan = RecoveryPlan::named(&self.data.resources, name);
        let is_back = plan.is_some_and(|plan| plan.direction == Direction::Back);
        let request = RunRequest {
            of: RunOf::Plan(name.clone()),
            reason: if is_back { PlanRun::RECOVERED } else { PlanRun::TRIGGERED }.into(),
            ungraceful: false,
            override_rules: Vec::new(),
        };
        self.start_run(work, &request, Actor::system(), drill)?;
        self.data.unindexed().fired.insert(name.clone());
        Ok(())
    }
}
