//! Index of the recovery plans that have a trigger, by service and by region.

use alloc::collections::{BTreeMap, BTreeSet};

use holdfast_ops::resource::{RecoveryPlan, ResourceKey, ResourceState, Trigger};
use holdfast_types::id::{RegionName, ResourceName, ServiceId};

/// Plans that have a trigger.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct TriggerIndex {
    services: BTreeMap<ServiceId, BTreeSet<ResourceName>>,
    regions: BTreeMap<ResourceName, RegionName>,
}

fn triggered(state: Option<&ResourceState>) -> Option<&RecoveryPlan> {
    RecoveryPlan::of(&state?.spec).filter(|plan| plan.trigger != Trigger::Manual)
}

impl TriggerIndex {
    pub(crate) fn is_empty(&self) -> bool {
        self.services.is_empty() && self.regions.is_empty()
    }

    /// Returns the plans that name a service.
    pub(crate) fn of_service(&self, id: &ServiceId) -> impl Iterator<Item = &ResourceName> {
        self.services.get(id).into_iter().flatten()
    }

    /// Returns the plans that name services, once for each service.
    pub(crate) fn of_services(&self) -> impl Iterator<Item = &ResourceName> {
        self.services.values().flatten()
    }

    /// Returns the plans of regions, each with the region whose failure starts it.
    pub(crate) fn of_regions(&self) -> impl Iterator<Item = (&ResourceName, &RegionName)> {
        self.regions.iter()
    }

    /// Returns the region whose failure starts a plan.
    pub(crate) fn region_of(&self, plan: &ResourceName) -> Option<&RegionName> {
        self.regions.get(plan)
    }

    /// Records that a resource comes, changes or goes.
    pub(super) fn changed(
        &mut self,
        key: &ResourceKey,
        before: Option<&ResourceState>,
        after: Option<&ResourceState>,
    ) {
        if triggered(before).is_some() {
            self.regions.remove(&key.name);
            self.services.retain(|_, plans| {
                plans.remove(&key.name);
                !plans.is_empty()
            });
        }
        let Some(plan) = triggered(after) else { return };
        let source = plan.region.as_ref().and(plan.source());
        let region = source.and_then(|place| RegionName::new(place).ok());
        self.regions.extend(region.map(|region| (key.name.clone(), region)));
        for id in &plan.services {
            self.services.entry(id.clone()).or_default().insert(key.name.clone());
        }
    }
}
