//! Turns the placements of evacuations from before logic version 19 into stored evacuations.
//!
//! No answer changes. Only the drains move into the record; a placement keeps the pool that it
//! prefers, and services that the evacuation had left out stay out. An evacuation or a return that
//! is still running finishes under the old rules, and is migrated then.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::sync::Arc;
use alloc::vec::Vec;

use holdfast_failover::intent::IntentOwner;
use holdfast_failover::placement::{EVACUATE, PoolLayout, pools_in};
use holdfast_ops::resource::{Direction, RecoveryPlan};
use holdfast_types::id::{RegionName, RunId, ServiceId};

use super::evacuation::Evacuation;
use super::run::PlanRun;
use crate::{ServiceState, State};

impl ServiceState {
    /// Returns `true` if a placement evacuates everything that the service has in a region.
    fn is_evacuated_by_placement(&self, region: &RegionName) -> bool {
        let mut there = self.spec.endpoints().filter(|(it, _)| it.region.as_ref() == Some(region));
        there.all(|(pool, _)| self.guidance.evacuates(&pool.name))
    }
}

impl State {
    pub(crate) fn migrate_evacuations(&mut self) {
        // The placements of a declared plan of this name stay that plan's.
        if RecoveryPlan::all(&self.data.resources).any(|(name, _)| name.as_str() == EVACUATE) {
            return;
        }
        let mut evacuated: BTreeMap<RegionName, BTreeSet<ServiceId>> = BTreeMap::new();
        for (id, service) in &self.data.services {
            let drained =
                service.spec.pools.iter().filter(|it| service.guidance.evacuates(&it.name));
            for region in drained.filter_map(|pool| pool.region.as_ref()) {
                if !self.data.evacuations.contains_key(region)
                    && service.is_evacuated_by_placement(region)
                    && !self.runs_for_region(region).any(PlanRun::is_open)
                {
                    evacuated.entry(region.clone()).or_default().insert(id.clone());
                }
            }
        }
        for (region, services) in evacuated {
            let evacuation = self.evacuation_from_placements(&region, &services);
            for id in &services {
                self.move_drains_to_evacuation(&evacuation, &region, id);
            }
            self.data.unindexed().evacuations.insert(region, Arc::new(evacuation));
        }
    }

    fn runs_for_region(&self, region: &RegionName) -> impl Iterator<Item = &PlanRun> {
        let runs = self.data.runs.values().map(Arc::as_ref);
        runs.filter(move |run| run.spec.region.as_ref() == Some(region))
    }

    fn evacuation_from_placements(
        &self,
        region: &RegionName,
        covered: &BTreeSet<ServiceId>,
    ) -> Evacuation {
        let runs = self.runs_for_region(region).filter(|run| run.spec.direction == Direction::Away);
        let run = runs.filter(|run| run.plan.as_str() == EVACUATE).last();
        let others = self.index.regions.services(region).filter(|id| !covered.contains(id));
        Evacuation {
            run: run.map_or(RunId(0), |run| run.id),
            to: None,
            actor: run.map(|run| run.by.name.clone()).unwrap_or_default(),
            reason: run.map(|run| run.reason.clone()).unwrap_or_default(),
            started_at: run.map_or(self.data.at, |run| run.started_at),
            override_rules: Vec::new(),
            is_returning: false,
            pending: others.cloned().collect(),
            earlier: Vec::new(),
        }
    }

    fn move_drains_to_evacuation(
        &mut self,
        evacuation: &Evacuation,
        region: &RegionName,
        id: &ServiceId,
    ) {
        let run = self.data.runs.get(&evacuation.run);
        let former = run.and_then(|run| run.targets.get(id)?.before.as_ref()?.placed.clone());
        self.change_service(id, |service, data| {
            service.recheck = Some(*data.at);
            let pools = pools_in(&service.spec, region);
            let records = evacuation.intents(region, &service.spec);
            let guidance = &mut *service.guidance;
            guidance.intents.retain(
                |it| !matches!(&it.owner, IntentOwner::Plan(plan) if plan.as_str() == EVACUATE),
            );
            guidance.intents.extend(records);
            let Some(placed) = &mut guidance.placement else { return };
            placed.layout.drained.retain(|pool| !pools.contains(pool));
            if placed.from.as_ref().is_some_and(|home| pools.contains(home)) {
                guidance.evacuated_home = placed.from.clone().map(Into::into);
            }
            // What the evacuation took over from a plan goes back to that plan.
            if let Some((plan, layout)) = former.filter(|(plan, _)| *plan != placed.plan) {
                let was_switched_into_region = layout.share == PoolLayout::WHOLE
                    && layout.pool.iter().any(|it| pools.contains(it));
                if placed.layout.pool.is_none() && was_switched_into_region {
                    placed.layout.pool.clone_from(&layout.pool);
                    placed.layout.share = layout.share;
                }
                if placed.layout.pool == layout.pool && placed.layout.share == layout.share {
                    placed.plan = plan;
                }
            }
            guidance
                .placement
                .take_if(|it| it.layout.pool.is_none() && it.layout.drained.is_empty());
        });
    }
}
