//! Evacuations: one stored record per region, which lasts until the region returns.
//!
//! It drains the region's pools in every service, including those that are created later. A service
//! that cannot move keeps its answer, reports the record as unmet, and moves as soon as it can.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::format;
use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::time::Duration;

use holdfast_failover::intent::{
    Intent, IntentEffect, IntentObstacle, IntentOwner, IntentSelector,
};
use holdfast_failover::placement::{EVACUATE, GuidanceChange, PoolLayout, endpoints_in, pools_in};
use holdfast_ops::resource::RecoveryPlan;
use holdfast_types::id::{EndpointName, PoolName, RegionName, ResourceName, RunId, ServiceId};
use holdfast_types::logic_version::OVERRIDE_RECORDS;
use holdfast_types::spec::{Policy, Service};
use holdfast_types::time::Timestamp;
use serde::{Deserialize, Serialize};

use super::check_safety::overridden;
use super::safety::Shift;
use crate::log::event::Event;
use crate::pipeline::{ApplyContext, Touch};
use crate::{ServiceState, Snapshot, State};

/// Time after which a service that waits for a dependency is decided again.
const DEPENDENCY_RETRY: Duration = Duration::from_secs(5);
/// The same for a safety rule's wait. A change of the rule or of health decides at once.
const RULE_RETRY: Duration = Duration::from_secs(60);

/// The last evacuation of each region. One that has ended is kept, so its end can be rolled back.
pub type Evacuations = BTreeMap<RegionName, Arc<Evacuation>>;

/// The evacuation of a region.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Evacuation {
    /// The run that last widened or narrowed it.
    pub run: RunId,
    /// Region or pool that the services prefer meanwhile.
    pub to: Option<ResourceName>,
    /// Who started it.
    pub actor: String,
    /// Why it was started.
    pub reason: String,
    /// Time at which it was started.
    pub started_at: Timestamp,
    /// Safety rules that it overrides.
    pub override_rules: Vec<ResourceName>,
    /// `true` once the return has begun.
    pub is_returning: bool,
    /// Services that the waves of the evacuation, or of the return, have not reached.
    pub pending: BTreeSet<ServiceId>,
    /// What the last runs replaced and their rollbacks restore, the latest last.
    pub earlier: Vec<Self>,
}

impl Evacuation {
    /// Returns `true` until the last service has returned.
    pub fn is_in_force(&self) -> bool {
        !self.is_returning || !self.pending.is_empty()
    }

    /// Returns `true` if it applies to a service.
    pub fn covers(&self, service: &ServiceId) -> bool {
        self.pending.contains(service) == self.is_returning
    }

    pub(crate) fn set_service_included(&mut self, service: &ServiceId, is_covered: bool) {
        if is_covered == self.is_returning {
            self.pending.insert(service.clone());
        } else {
            self.pending.remove(service);
        }
    }

    /// Returns the record that drains the region, and the one that prefers the destination.
    pub(crate) fn intents(&self, region: &RegionName, spec: &Service) -> Vec<Intent> {
        let pools = pools_in(spec, region);
        if pools.is_empty() || !self.covers(&spec.id) {
            return Vec::new();
        }
        let drain = Intent {
            owner: IntentOwner::Evacuation(region.clone()),
            selector: IntentSelector::Pools(pools),
            effect: IntentEffect::Avoid,
            start: self.started_at,
            expiry: None,
            actor: self.actor.clone(),
            reason: self.reason.clone(),
            obstacle: None,
        };
        let plan = RecoveryPlan {
            region: Some(region.clone()),
            to: self.to.clone(),
            ..RecoveryPlan::default()
        };
        let destinations = plan.destinations(spec);
        let preference = (self.to.is_some() && !destinations.is_empty()).then(|| {
            let pools = destinations.iter().map(|pool| pool.name.clone()).collect();
            drain.with_effect(IntentEffect::Prefer, IntentSelector::Pools(pools))
        });
        [drain].into_iter().chain(preference).collect()
    }
}

impl Snapshot {
    /// Returns the evacuations in force.
    pub fn evacuated_regions(&self) -> impl Iterator<Item = (&RegionName, &Evacuation)> {
        let all = self.evacuations.iter().map(|(region, evacuation)| (region, &**evacuation));
        all.filter(|(_, evacuation)| evacuation.is_in_force())
    }
}

impl ServiceState {
    /// Returns the record by which a region's evacuation drains the service, or would like to.
    pub(crate) fn evacuation_drain_intent(&self, region: &RegionName) -> Option<&Intent> {
        let mut records = self.guidance.intents.iter();
        records.find(|it| matches!(&it.owner, IntentOwner::Evacuation(of) if of == region))
    }

    /// Returns `true` if the answer has an endpoint in a region.
    pub(crate) fn is_served_from(&self, region: &RegionName) -> bool {
        let mut pools = self.selection.served.iter().filter_map(|it| self.pool_named(&it.pool));
        pools.any(|pool| pool.region.as_ref() == Some(region))
    }

    /// Returns when to decide again because an evacuation waits for something that may pass.
    pub(crate) fn evacuation_retry_time(&self, now: Timestamp) -> Option<Timestamp> {
        let records = self.guidance.intents.iter();
        let delays =
            records.filter_map(|record| match (&record.owner, record.obstacle.as_ref()?) {
                (IntentOwner::Evacuation(_), IntentObstacle::Dependency(_)) => {
                    Some(DEPENDENCY_RETRY)
                }
                (IntentOwner::Evacuation(_), IntentObstacle::SafetyRule(_)) => Some(RULE_RETRY),
                _ => None,
            });
        delays.min().map(|delay| now + delay)
    }
}

/// The audit log has evacuations as placements of this plan.
fn evacuation_plan_name() -> ResourceName {
    ResourceName::new(EVACUATE).expect("the constant is a name")
}

/// Returns the pools that evacuations drain, and one that they prefer.
fn evacuation_layout(records: &[Intent]) -> PoolLayout {
    let mut layout = PoolLayout::default();
    for record in records.iter().filter(|record| record.obstacle.is_none()) {
        let (IntentOwner::Evacuation(_), IntentSelector::Pools(pools)) =
            (&record.owner, &record.selector)
        else {
            continue;
        };
        if record.effect == IntentEffect::Avoid {
            layout.drained.extend(pools.iter().cloned());
        } else {
            layout.pool = pools.first().cloned();
            layout.share = PoolLayout::WHOLE;
        }
    }
    layout
}

impl State {
    /// Changes the evacuation of a region, if it has one.
    pub(crate) fn change_evacuation(
        &mut self,
        region: &RegionName,
        change: impl FnOnce(&mut Evacuation),
    ) {
        if let Some(evacuation) = self.data.unindexed().evacuations.get_mut(region) {
            change(Arc::make_mut(evacuation));
            self.unchecked.regions.insert(region.clone());
        }
    }

    /// Returns what the evacuations ask of a service.
    pub(crate) fn evacuation_intents(&self, service: &ServiceState) -> Vec<Intent> {
        let mut all = Vec::new();
        let mut drained = BTreeSet::new();
        for (region, evacuation) in self.data.evacuated_regions() {
            let mut records = evacuation.intents(region, &service.spec);
            if records.is_empty() {
                continue;
            }
            // A writer that is elsewhere already is not interrupted for the destination's sake.
            if service.spec.is_exclusive() && !service.is_served_from(region) {
                records.truncate(1);
            }
            if service.spec.policy != Policy::Failover
                && let Some(preference) = records.get_mut(1)
            {
                self.narrow_preference_to_one_pool(service, preference);
            }
            let wanted = &drained | &endpoints_in(&service.spec, region);
            let obstacle = self.evacuation_obstacle(service, region, evacuation, &wanted);
            if obstacle.is_none() {
                drained = wanted;
            }
            all.extend(records.into_iter().map(|it| Intent { obstacle: obstacle.clone(), ..it }));
        }
        all
    }

    /// Where all pools serve, gives all answers to one pool of the destination, and keeps to it.
    fn narrow_preference_to_one_pool(&self, service: &ServiceState, preference: &mut Intent) {
        let whole = IntentEffect::Share(PoolLayout::WHOLE);
        let chosen = service
            .guidance
            .intents
            .iter()
            .find(|it| it.owner == preference.owner && it.has_active_effect(whole));
        let pools =
            service.spec.pools.iter().filter(|it| preference.selector.covers_pool(&it.name));
        let best = pools.min_by_key(|pool| {
            let is_chosen = chosen.is_some_and(|record| record.selector.covers_pool(&pool.name));
            (!is_chosen, self.check_up(&service.spec.id, &pool.name).is_err(), pool.priority)
        });
        if let Some(pool) = best {
            *preference = preference.with_effect(whole, IntentSelector::pool(&pool.name));
        }
    }

    /// Returns what keeps an evacuation from beginning for a service. None is ever taken back.
    fn evacuation_obstacle(
        &self,
        service: &ServiceState,
        region: &RegionName,
        evacuation: &Evacuation,
        endpoints: &BTreeSet<EndpointName>,
    ) -> Option<IntentObstacle> {
        let spec = &service.spec;
        if self.is_writer_immovable(service, region) {
            return Some(IntentObstacle::NoSwitchoverHook);
        }
        let has_begun =
            service.evacuation_drain_intent(region).is_some_and(|it| it.obstacle.is_none());
        if has_begun || service.selection.served.is_empty() {
            return None;
        }
        if let Err(refusal) =
            self.ask_rules(&spec.id, Shift::Drain(endpoints), &evacuation.override_rules)
        {
            return Some(IntentObstacle::SafetyRule(refusal.rule));
        }
        let mut needed = spec.context.depends_on.iter().filter(|dependency| !dependency.soft);
        let stuck = needed
            .find_map(|dependency| self.service_blocking_evacuation(&dependency.service, region));
        stuck.filter(|_| service.is_served_from(region)).map(IntentObstacle::Dependency)
    }

    /// Returns `true` if an evacuation has no hook to move a writer, and cannot just keep it out.
    pub(crate) fn is_writer_immovable(&self, service: &ServiceState, region: &RegionName) -> bool {
        let spec = &service.spec;
        let is_kept_out = || {
            self.data.logic_version >= OVERRIDE_RECORDS
                && service.writer.is_some()
                && !service.selection.served.is_empty()
                && !service.is_served_from(region)
                && self.plan_managed_writer(&spec.id).is_none()
        };
        spec.is_exclusive() && spec.switchover().is_none() && !is_kept_out()
    }

    /// Returns this service, or the one that it waits for, if that should have left and has not.
    fn service_blocking_evacuation(
        &self,
        id: &ServiceId,
        region: &RegionName,
    ) -> Option<ServiceId> {
        let cause = match &self.data.services.get(id)?.evacuation_drain_intent(region)?.obstacle {
            Some(IntentObstacle::Dependency(cause)) => cause,
            _ => id,
        };
        let service = self.data.services.get(cause)?;
        let obstacle = &service.evacuation_drain_intent(region)?.obstacle;
        let could_leave = matches!(obstacle, None | Some(IntentObstacle::SafetyRule(_)))
            && service.spec.endpoints().any(|(pool, _)| pool.region.as_ref() != Some(region));
        (could_leave && service.is_served_from(region)).then(|| cause.clone())
    }

    /// Audits an evacuation that begins or ends for a service, and keeps its way back.
    ///
    /// The pools of an evacuated region are often shut down, which makes another pool home. The
    /// return restores the former one, without the delays of a failback.
    pub(crate) fn record_evacuation_changes(
        &mut self,
        work: &mut ApplyContext<'_>,
        id: &ServiceId,
        records: &[Intent],
    ) {
        let Some(service) = self.data.services.get(id) else { return };
        let layout = evacuation_layout(records);
        let drained = &layout.drained;
        if layout == evacuation_layout(&service.guidance.intents) {
            return;
        }
        let mut run = 0;
        for (region, evacuation) in self.data.evacuated_regions() {
            let endpoints = endpoints_in(&service.spec, region);
            if !pools_in(&service.spec, region).is_disjoint(drained) {
                run = run.max(evacuation.run.0);
                let refusals =
                    self.ask_rules(id, Shift::Drain(&endpoints), &evacuation.override_rules);
                for refusal in refusals.unwrap_or_default() {
                    work.emit_as_group(Some(id), overridden(refusal));
                }
            }
        }
        let former_home = service.guidance.evacuated_home.as_deref().cloned();
        let has_returned =
            |pool: &PoolName| !drained.contains(pool) && self.check_up(id, pool).is_ok();
        let back = former_home.clone().filter(has_returned);
        self.change_service(id, |service, _| {
            if let Some(pool) = &back {
                service.force_active_pool(pool);
            }
            // A new service has no home yet.
            let first = service.spec.pools.iter().min_by_key(|pool| pool.priority);
            let first = first.filter(|_| service.spec.policy == Policy::Failover);
            let home = service.automatic.active.as_ref().or(first.map(|pool| &pool.name));
            let mut homes = former_home.into_iter().chain(home.cloned());
            service.guidance.evacuated_home =
                homes.find(|pool| drained.contains(pool)).map(Into::into);
        });
        let plan = evacuation_plan_name();
        let change = if drained.is_empty() {
            GuidanceChange::Unplaced { plan, back, reason: format!("{id} is no longer evacuated") }
        } else {
            GuidanceChange::Placed { plan, run, layout }
        };
        work.emit_as_group(Some(id), Event::Guided(change));
    }

    /// Exempts a service from the evacuations that drain it. Returns the event, if there are any.
    pub(crate) fn exempt_from_evacuations(
        &mut self,
        work: &mut ApplyContext<'_>,
        id: &ServiceId,
        reason: &str,
    ) -> Option<Event> {
        let service = self
            .data
            .services
            .get(id)
            .filter(|service| service.guidance.has_plan_or_evacuation())?;
        let regions =
            self.data.evacuations.keys().filter(|it| service.evacuation_drain_intent(it).is_some());
        let regions: Vec<RegionName> = regions.cloned().collect();
        for region in &regions {
            self.change_evacuation(region, |evacuation| evacuation.set_service_included(id, false));
        }
        work.touch(id, Touch::Ordered);
        Some(Event::Guided(GuidanceChange::Unplaced {
            plan: evacuation_plan_name(),
            back: None,
            reason: reason.into(),
        }))
    }

    /// Forgets a deleted service, so that a new one of its name is treated like any other.
    pub(crate) fn remove_from_evacuations(&mut self, id: &ServiceId) {
        let listing = self.data.evacuations.iter().filter(|(_, it)| it.pending.contains(id));
        for region in listing.map(|(region, _)| region.clone()).collect::<Vec<_>>() {
            self.change_evacuation(&region, |it| it.set_service_included(id, !it.is_returning));
        }
    }
}
