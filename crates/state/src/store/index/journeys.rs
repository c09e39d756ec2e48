//! Index of the journeys by the services that they name.

use alloc::collections::{BTreeMap, BTreeSet};

use holdfast_ops::resource::{Journey, ResourceKey, ResourceSpec, ResourceState, Resources};
use holdfast_types::id::{ResourceName, ServiceId};

/// Journeys, and those of each service.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct JourneyIndex {
    names: BTreeSet<ResourceName>,
    by_service: BTreeMap<ServiceId, BTreeSet<ResourceName>>,
    /// The SLOs of each journey that has any.
    slos: BTreeMap<ResourceName, BTreeSet<ResourceName>>,
}

impl JourneyIndex {
    /// Builds the index of all journeys among these resources.
    pub(crate) fn of(resources: &Resources) -> Self {
        let mut index = Self::default();
        for (key, state) in resources {
            index.changed(key, None, Some(state));
        }
        index
    }

    /// Returns the names of all journeys.
    pub(crate) fn names(&self) -> impl Iterator<Item = &ResourceName> {
        self.names.iter()
    }

    /// Returns the journeys that name a service.
    pub(crate) fn of_service(&self, id: &ServiceId) -> impl Iterator<Item = &ResourceName> {
        self.by_service.get(id).into_iter().flatten()
    }

    /// Returns the SLOs of the journeys that name a service.
    pub(crate) fn slos_for_service(&self, id: &ServiceId) -> impl Iterator<Item = &ResourceName> {
        self.of_service(id).filter_map(|journey| self.slos.get(journey)).flatten()
    }

    /// Records that a resource comes, changes or goes.
    pub(super) fn changed(
        &mut self,
        key: &ResourceKey,
        before: Option<&ResourceState>,
        after: Option<&ResourceState>,
    ) {
        if let Some(name) = journey_measured_by_slo(before)
            && let Some(slos) = self.slos.get_mut(name)
        {
            slos.remove(&key.name);
            if slos.is_empty() {
                self.slos.remove(name);
            }
        }
        if let Some(name) = journey_measured_by_slo(after) {
            self.slos.entry(name.clone()).or_default().insert(key.name.clone());
        }
        for id in journey(before).into_iter().flat_map(|journey| &journey.services) {
            if let Some(names) = self.by_service.get_mut(id) {
                names.remove(&key.name);
                if names.is_empty() {
                    self.by_service.remove(id);
                }
            }
        }
        if journey(before).is_some() {
            self.names.remove(&key.name);
        }
        if let Some(journey) = journey(after) {
            self.names.insert(key.name.clone());
            for id in &journey.services {
                self.by_service.entry(id.clone()).or_default().insert(key.name.clone());
            }
        }
    }
}

fn journey_measured_by_slo(state: Option<&ResourceState>) -> Option<&ResourceName> {
    match &state?.spec {
        ResourceSpec::Slo(slo) => slo.journey.as_ref(),
        _ => None,
    }
}

fn journey(state: Option<&ResourceState>) -> Option<&Journey> {
    match &state?.spec {
        ResourceSpec::Journey(journey) => Some(journey),
        _ => None,
    }
}
