//! In logic version 18, extends an evacuation to the pools that are added to its region later.
//!
//! A region is evacuated while an evacuation drains one of its pools, so this stores nothing of its
//! own. Only pools without clients are drained here, so neither a pause nor a safety rule applies.
//! A service leaves the evacuation with its last pool in the region. That can move traffic, as any
//! other change of its pools can.

use alloc::vec::Vec;

use holdfast_failover::placement::{EVACUATE, GuidanceChange, ServicePlacement};
use holdfast_ops::resource::Direction;
use holdfast_types::id::{PoolName, RegionName, ServiceId};
use holdfast_types::logic_version::{EVACUATION_OF_NEW_POOLS, OVERRIDE_RECORDS};
use holdfast_types::spec::{Pool, Service};

use crate::log::event::Event;
use crate::pipeline::ApplyContext;
use crate::{ServiceState, State};

impl State {
    /// Drains the pools of a stored service that have their first endpoints in an evacuated region.
    pub(crate) fn evacuate_new_pools(
        &mut self,
        work: &mut ApplyContext<'_>,
        id: &ServiceId,
        old: Option<&Service>,
    ) {
        if !(EVACUATION_OF_NEW_POOLS..OVERRIDE_RECORDS).contains(&self.data.logic_version) {
            return;
        }
        let Some(change) = self.drain_of_new_pools(id, old) else { return };
        let at = self.data.at;
        self.change_service(id, |service, _| service.follow(&change, at));
        work.emit_as_group(Some(id), Event::Guided(change));
    }

    fn drain_of_new_pools(&self, id: &ServiceId, old: Option<&Service>) -> Option<GuidanceChange> {
        let service = self.data.services.get(id)?;
        let (spec, own) = (&service.spec, service.guidance.placement.as_deref());
        // A writer moves only by a switchover, and another plan keeps its placement.
        if spec.is_exclusive() || own.is_some_and(|placed| placed.plan.as_str() != EVACUATE) {
            return None;
        }
        let is_new = |pool: &Pool| {
            let is_same = |former: &Pool| {
                former.name == pool.name
                    && former.region == pool.region
                    && !former.endpoints.is_empty()
            };
            // A pool that was only renamed keeps its clients.
            let is_served = pool.endpoints.iter().any(|endpoint| {
                service.selection.served.iter().any(|one| one.endpoint == endpoint.name)
            });
            !pool.endpoints.is_empty()
                && !is_served
                && old.is_none_or(|old| !old.pools.iter().any(is_same))
        };
        let mut layout = self.present_layout(service);
        // A drain that followed its pool to another region would evacuate that region.
        layout
            .drained
            .retain(|name| old.is_none_or(|old| region_of(old, name) == region_of(spec, name)));
        // The former pools count too, because this service may have replaced the only drained one.
        let evacuation_of = |region: &RegionName| {
            if self.is_returning(region) {
                return None;
            }
            let former = old.and_then(|old| evacuating(service, old, region));
            former.or_else(|| self.evacuation_of(region))
        };
        let found: Vec<(&Pool, &ServicePlacement)> = spec
            .pools
            .iter()
            .filter(|pool| pool.region.iter().any(|it| self.index.regions.is_evacuated(it)))
            .filter(|pool| is_new(pool) && !layout.drained.contains(&pool.name))
            .filter_map(|pool| Some((pool, evacuation_of(pool.region.as_ref()?)?)))
            .collect();
        let evacuation = own.or(found.first().map(|(_, placed)| *placed))?;
        layout.drained.extend(found.iter().map(|(pool, _)| pool.name.clone()));
        if own.is_some_and(|placed| placed.layout == layout) {
            return None;
        }
        let plan = evacuation.plan.clone();
        if layout.drained.is_empty() {
            let reason = "it has no pool left in the evacuated region".into();
            return Some(GuidanceChange::Unplaced { plan, back: None, reason });
        }
        // A service without another pool stays.
        layout.check(spec, self.data.logic_version).ok()?;
        Some(GuidanceChange::Placed { plan, run: evacuation.run, layout })
    }

    /// Returns a placement that evacuates a region.
    fn evacuation_of(&self, region: &RegionName) -> Option<&ServicePlacement> {
        self.index.regions.evacuated(region).find_map(|id| {
            let service = self.data.services.get(id)?;
            evacuating(service, &service.spec, region)
        })
    }

    /// Returns `true` if a return to this region has begun.
    fn is_returning(&self, region: &RegionName) -> bool {
        self.data.runs.values().any(|run| {
            run.is_open()
                && run.spec.direction == Direction::Back
                && run.spec.region.as_ref() == Some(region)
        })
    }
}

/// Returns the placement of a service if it evacuates a pool that `spec` has in this region.
fn evacuating<'a>(
    service: &'a ServiceState,
    spec: &Service,
    region: &RegionName,
) -> Option<&'a ServicePlacement> {
    let mut local = spec.pools.iter().filter(|pool| pool.region.as_ref() == Some(region));
    let is_evacuated = local.any(|pool| service.guidance.evacuates(&pool.name));
    service.guidance.placement.as_deref().filter(|_| is_evacuated)
}

fn region_of<'a>(spec: &'a Service, name: &PoolName) -> Option<&'a RegionName> {
    spec.pools.iter().find(|pool| pool.name == *name)?.region.as_ref()
}
