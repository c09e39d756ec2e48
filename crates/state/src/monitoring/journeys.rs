//! Journeys: whether enough of the services that users need together work.
//!
//! ```text
//! a command changes services ─▶ their journeys ─▶ JourneyFails, and outages for status pages
//! ```

use alloc::collections::BTreeSet;
use alloc::format;
use alloc::string::ToString;
use alloc::sync::Arc;
use alloc::vec::Vec;

use holdfast_failover::outages::{Outage, Outages};
use holdfast_ops::alert::{AlertFamily, AlertKey, owner_of};
use holdfast_ops::incident::Incident;
use holdfast_ops::resource::{
    AlertLevel, Journey, ResourceKey, ResourceKind, ResourceSpec, ResourceState,
};
use holdfast_types::id::{ResourceName, ServiceId};
use holdfast_types::spec::Tier;

use super::conditions::{Condition, Conditions, failures, needed, service_down};
use super::monitor::Monitor;
use super::region_outages::region_down;
use crate::failover::outages::outage_of;
use crate::pipeline::ApplyContext;
use crate::store::index::RegionIndex;
use crate::{ServiceState, Snapshot, State};

/// Returns a declared journey.
pub(super) fn journey_of<'a>(data: &'a Snapshot, name: &ResourceName) -> Option<&'a Journey> {
    let key = ResourceKey { kind: ResourceKind::Journey, name: name.clone() };
    match &data.resources.get(&key)?.spec {
        ResourceSpec::Journey(journey) => Some(journey),
        _ => None,
    }
}

/// Returns the alerts that people get in place of those of a service in these journeys.
pub(super) fn alerts_above<'a>(
    data: &Snapshot,
    journeys: impl Iterator<Item = &'a ResourceName>,
) -> Vec<AlertKey> {
    let is_told = |name: &&ResourceName| {
        journey_of(data, name).is_some_and(|journey| journey.alerts == AlertLevel::Journey)
    };
    journeys.filter(is_told).map(journey_fails).collect()
}

fn journey_fails(name: &ResourceName) -> AlertKey {
    AlertKey::new(AlertFamily::JourneyFails.label(), name.as_str())
}

/// Returns the conditions that hold for a journey.
///
/// The alert has the labels that all its failing services have. So a silence or a window for the
/// only one that fails mutes it too.
pub(super) fn of_journey(
    data: &Snapshot,
    regions: &RegionIndex,
    name: &ResourceName,
    journey: &Journey,
) -> Conditions {
    let mut holding = Conditions::new();
    let state = |id: &ServiceId| data.services.get(id).map(|service| fails(data, service));
    if journey.alerts != AlertLevel::Journey || journey.state(state) != Some(true) {
        return holding;
    }
    let services = || journey.services.iter().filter_map(|id| data.services.get(id));
    // A service without a tier counts as one in tier 1, as for its own alerts.
    let tiers = services().map(|service| service.spec.dns.tier);
    let tier = tiers.min_by_key(|tier| tier.map_or(1, Tier::number)).flatten();
    let number = tier.map(|tier| tier.number().to_string()).unwrap_or_default();
    let mut failing: Vec<&ServiceState> = services().map(|service| &**service).collect();
    failing.retain(|service| fails(data, service));
    let labels = [
        ("journey", name.as_str()),
        ("tier", number.as_str()),
        ("namespace", shared(failing.iter().map(|service| service.spec.id.namespace()))),
        ("service", shared(failing.iter().map(|service| service.spec.id.name()))),
        ("owner", shared(failing.iter().map(|service| owner(data, service)))),
    ];
    let family = AlertFamily::JourneyFails;
    let mut condition = Condition::new(family, family.severity(tier), labels);
    condition.causes = causes(data, regions, failing);
    holding.insert(journey_fails(name), condition);
    holding
}

/// Returns `true` if a service has an alert that its clients do not get what they should.
fn fails(data: &Snapshot, service: &ServiceState) -> bool {
    failures(data, service).next().is_some()
}

/// Returns the label `owner` of a service.
fn owner<'a>(data: &'a Snapshot, service: &'a ServiceState) -> &'a str {
    owner_of(&service.spec, data.owners.get(&format!("service/{}", service.spec.id)))
}

/// Returns the text that all of these are; empty if they differ.
fn shared<'a>(mut texts: impl Iterator<Item = &'a str>) -> &'a str {
    let first = texts.next().unwrap_or_default();
    if texts.all(|text| text == first) { first } else { "" }
}

/// Returns the alerts of other services or of a region that explain why the journey fails.
///
/// There are none if a service of the journey fails by itself, because people must hear of that.
fn causes(
    data: &Snapshot,
    regions: &RegionIndex,
    mut failing: Vec<&ServiceState>,
) -> Vec<AlertKey> {
    let own: BTreeSet<&ServiceId> = failing.iter().map(|service| &service.spec.id).collect();
    let is_down = |id: &ServiceId| {
        data.services.get(id).is_some_and(|service| outage_of(data, service) == Outage::Major)
    };
    let others = failing.iter().flat_map(|service| needed(&service.spec));
    let others = others.filter(|id| !own.contains(id) && is_down(id));
    let others: BTreeSet<&ServiceId> = others.collect();
    let mut explained = others.clone();
    while let Some(place) = failing
        .iter()
        .position(|service| needed(&service.spec).any(|needed| explained.contains(needed)))
    {
        explained.insert(&failing.swap_remove(place).spec.id);
    }
    if failing.is_empty() {
        return others.into_iter().map(service_down).collect();
    }
    let region = regions.explaining(failing.iter().map(|service| regions.behind(service)));
    region.map(|region| region_down(region.as_str())).into_iter().collect()
}

impl Monitor<'_> {
    /// Compares the alerts and outages of journeys with the services that the entry changed.
    pub(super) fn compare_journeys(
        &mut self,
        work: &mut ApplyContext<'_>,
        changed: &BTreeSet<ServiceId>,
    ) {
        let mut journeys = core::mem::take(&mut self.data_mut().unchecked.journeys);
        if self.index.journeys.names().next().is_some() {
            // A changed service can explain the failures of others.
            let alerts = changed.iter().map(service_down).collect();
            let explained = self.index.alerts.explained_by(alerts);
            let explained = explained.iter().filter_map(AlertKey::service);
            for id in changed.iter().cloned().chain(explained) {
                journeys.extend(self.index.journeys.of_service(&id).cloned());
            }
        }
        for name in journeys {
            let journey = journey_of(&self.data, &name);
            let regions = &self.index.regions;
            let holding = journey.map(|journey| of_journey(&self.data, regions, &name, journey));
            self.note_outage_of_journey(&name);
            self.compare(work, &format!("journey/{name}"), holding.unwrap_or_default());
        }
    }

    /// Records the outage of a journey, if it changed.
    fn note_outage_of_journey(&mut self, name: &ResourceName) {
        let state = |id: &ServiceId| {
            self.data.services.get(id).map(|service| outage_of(&self.data, service))
        };
        let present = journey_of(&self.data, name).and_then(|journey| journey.state(state));
        let at = self.data.at;
        let journeys = self.data_mut().journeys;
        match present {
            Some(present) => {
                if let Some(next) = Outages::noted(journeys.get(name), present, at) {
                    journeys.insert(name.clone(), Arc::new(next));
                }
            }
            None => drop(journeys.remove(name)),
        }
    }
}

impl State {
    /// Marks a declared journey and its services for a comparison.
    pub(crate) fn uncheck_journey(
        &mut self,
        key: &ResourceKey,
        before: Option<&ResourceState>,
        after: Option<&ResourceState>,
    ) {
        for state in before.into_iter().chain(after) {
            if let ResourceSpec::Journey(journey) = &state.spec {
                self.unchecked.journeys.insert(key.name.clone());
                journey.services.iter().for_each(|id| self.unchecked.add_service(id));
            }
        }
    }

    /// Adds the failing services of a journey to the incident that takes its alert.
    pub(super) fn name_services(&self, incident: &mut Incident, key: &AlertKey) {
        if key.family() != Some(AlertFamily::JourneyFails) {
            return;
        }
        let name = key.as_str().split_once('/').and_then(|(_, name)| ResourceName::new(name).ok());
        let journey = name.and_then(|name| journey_of(&self.data, &name));
        let services = journey.into_iter().flat_map(|journey| &journey.services);
        for id in services
            .filter(|id| self.data.services.get(id).is_some_and(|one| fails(&self.data, one)))
        {
            if incident.services.len() < Incident::MOST_NAMED {
                incident.services.insert(id.clone());
            }
        }
    }
}
