//! Journeys in the status: whether enough of their services work.

use holdfast_failover::outages::Outage;
use holdfast_ops::resource::{Journey, ResourceSpec};
use holdfast_state::View;
use holdfast_types::{ResourceName, ServiceId};
use holdfast_wire::pb::v1 as pb;

use crate::server::services::{count, in_namespace};

/// Returns the journeys with a service in this namespace.
pub(crate) fn lines(view: &View, namespace: &str) -> Vec<pb::JourneyLine> {
    let journeys = view.resources.iter().filter_map(|(key, state)| match &state.spec {
        ResourceSpec::Journey(journey) => Some((&key.name, journey)),
        _ => None,
    });
    let shown = journeys
        .filter(|(_, journey)| journey.services.iter().any(|id| in_namespace(id, namespace)));
    shown.map(|(name, journey)| line(view, name, journey)).collect()
}

fn line(view: &View, name: &ResourceName, journey: &Journey) -> pb::JourneyLine {
    let outages = view.journeys.get(name);
    let fails = |id: &&ServiceId| {
        view.outages.get(*id).is_some_and(|outages| outages.present != Outage::None)
    };
    pb::JourneyLine {
        name: name.to_string(),
        state: match outages.map(|outages| outages.present) {
            Some(Outage::None) => "up",
            Some(Outage::Partial) => "degraded",
            Some(Outage::Major) => "down",
            None => "unknown",
        }
        .to_owned(),
        changed_at_ms: outages.map_or(0, |outages| outages.changed_at.0),
        services: count(journey.services.len()),
        failing: journey.services.iter().filter(fails).map(ToString::to_string).collect(),
    }
}
