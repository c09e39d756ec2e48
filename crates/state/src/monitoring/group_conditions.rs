//! The alert conditions of the group: its agents, zones, pauses, receivers and incidents.

use alloc::format;
use alloc::string::{String, ToString};

use holdfast_failover::overrides::Pause;
use holdfast_failover::pauses::PausedPart;
use holdfast_ops::alert::{
    AgentTrouble, AlertFamily, AlertKey, Outbox, Severity, labels_of_service,
};
use holdfast_ops::incident::Incident;
use holdfast_types::id::{AgentId, IncidentId, ResourceName};
use holdfast_types::logic_version::EARLY_WARNINGS;
use holdfast_types::zone::copied::Problem;

use super::conditions::{Condition, Conditions, near_end, reminded_at};
use crate::access::breakglass;
use crate::failover::sweeps::SweepScope;
use crate::{AgentState, Snapshot, ZoneState};

/// Subject of alerts about the whole group.
const CLUSTER: &str = "cluster";

/// Returns the conditions that hold for a zone.
pub(crate) fn of_zone(data: &Snapshot, zone: &ZoneState) -> Conditions {
    let mut holding = Conditions::new();
    if Problem::of(zone.stale.as_deref()).failure.is_some() {
        let family = AlertFamily::ZoneStale;
        let name = zone.zone.name.to_string();
        let owner = data.owners.get(&format!("zone/{name}"));
        let labels = [("zone", name.as_str()), ("owner", owner.map_or("", String::as_str))];
        let condition = Condition::new(family, family.severity(None), labels);
        holding.insert(AlertKey::new(family.label(), &name), condition);
    }
    holding
}

/// Returns the conditions that hold for the group, its agents and receivers.
pub(crate) fn of_group(data: &Snapshot) -> Conditions {
    let mut holding = Conditions::new();
    // The global group has the same agents, and tells people of their troubles.
    for state in data.agents.values().filter(|_| data.inheritance.is_none()) {
        if state.fell_silent() {
            let family = AlertFamily::ObserverSilent;
            let (key, condition) = of_agent(state, family, family.severity(None));
            holding.insert(key, condition);
            // By older rules, its silence ends its troubles.
            if data.logic_version < EARLY_WARNINGS {
                continue;
            }
        }
        let reported = state.conditions.iter().flat_map(|reported| &reported.conditions);
        // A quorum at risk has one alert, whoever reports it.
        let reported = reported.filter(|one| {
            !matches!(one.trouble, AgentTrouble::Quorum | AgentTrouble::RegionQuorum)
        });
        holding.extend(reported.map(|one| of_agent(state, one.trouble.family(), one.severity)));
    }
    let pause = data.pause.as_ref();
    let pause_ends = pause.and_then(|pause| near_end(pause.set_at, pause.expires_at));
    let is_reminded =
        |pause: &Pause| reminded_at(data, pause).is_some_and(|reminded| reminded <= data.at);
    // Dropped alerts are missing until the sweep has found them.
    let is_refilling = data.sweeps.iter().any(|sweep| sweep.scope == SweepScope::Alerts);
    let is_full =
        data.alerts_dropped > 0 || is_refilling || data.outbox.places.len() >= Outbox::MOST;
    for (family, holds) in [
        (AlertFamily::AlertsDropped, is_full),
        (AlertFamily::AutomationPaused, pause.is_some_and(is_reminded)),
        (AlertFamily::PanicThreshold, data.removals.panic_since.is_some()),
        (AlertFamily::PauseEnds, pause_ends.is_some_and(|near| near <= data.at)),
        (AlertFamily::QuorumAtRisk, is_quorum_at_risk(data)),
    ] {
        if holds {
            let condition = Condition::new(family, family.severity(None), []);
            holding.insert(AlertKey::new(family.label(), CLUSTER), condition);
        }
    }
    let is_near = |pause: &Pause| {
        near_end(pause.set_at, pause.expires_at).is_some_and(|near| near <= data.at)
    };
    let near = data.pauses.iter().filter(|(_, pause)| is_near(pause));
    holding.extend(near.map(|(part, _)| of_pause(part, AlertFamily::PauseEnds)));
    let reminded = data.pauses.iter().filter(|(_, pause)| is_reminded(pause));
    holding.extend(reminded.map(|(part, _)| of_pause(part, AlertFamily::AutomationPaused)));
    let failing = data.outbox.failing.iter().filter(|(_, one)| one.confirmed);
    holding.extend(failing.map(|(receiver, _)| of_receiver(data, receiver)));
    holding.extend(data.incidents.iter().flat_map(|(id, one)| of_incident(data, *id, one)));
    holding.extend(failing_provider_conditions(data));
    holding.extend(breakglass::conditions(data));
    holding.extend(crate::recovery::plan_runner::conditions(data));
    holding.extend(crate::backup::report_backup::conditions(data));
    holding.extend(crate::regions::ownership::quorum::conditions(data));
    holding.extend(crate::recovery::drill_runner::conditions(data));
    holding
}

/// Returns the conditions that an incident has missed a deadline.
///
/// Their labels are those of the service that failed first, so its team is told.
fn of_incident(
    data: &Snapshot,
    id: IncidentId,
    incident: &Incident,
) -> impl Iterator<Item = (AlertKey, Condition)> {
    let missed = incident.deadlines(&data.resources).filter(|(_, due)| *due <= data.at);
    missed.map(move |(family, _)| {
        let service = incident.first_service().and_then(|id| data.services.get(&id));
        let labels = service.map(|service| {
            let owner = data.owners.get(&format!("service/{}", service.spec.id));
            labels_of_service(&service.spec, owner)
        });
        let labels = labels.unwrap_or_default();
        let id = id.to_string();
        let labels = labels.iter().chain([("incident", id.as_str())]);
        let condition = Condition::new(family, incident.severity, labels);
        (AlertKey::new(family.label(), &id), condition)
    })
}

/// Returns the conditions of the DNS providers whose requests keep failing.
fn failing_provider_conditions(data: &Snapshot) -> impl Iterator<Item = (AlertKey, Condition)> {
    let family = AlertFamily::DnsProviderLags;
    let failing = data.failing_providers.iter().filter(|(_, it)| it.alert_time() <= data.at);
    failing.map(move |(name, failure)| {
        let owner = data.owners.get(&format!("dnsprovider/{name}"));
        let labels = [
            ("provider", name.as_str()),
            ("cause", failure.problem.cause.label()),
            ("owner", owner.map_or("", String::as_str)),
        ];
        let condition = Condition::new(family, family.severity(None), labels);
        (AlertKey::new(family.label(), name.as_str()), condition)
    })
}

/// Returns the condition that a receiver accepts nothing.
fn of_receiver(data: &Snapshot, receiver: &ResourceName) -> (AlertKey, Condition) {
    let family = AlertFamily::ReceiverFails;
    let name = receiver.as_str();
    let owner = data.owners.get(&format!("receiver/{name}"));
    let labels = [("receiver", name), ("owner", owner.map_or("", String::as_str))];
    let condition = Condition::new(family, family.severity(None), labels);
    (AlertKey::new(family.label(), name), condition)
}

/// Returns the condition of this family about the pause of a region or a service.
fn of_pause(part: &PausedPart, family: AlertFamily) -> (AlertKey, Condition) {
    let (subject, [region, namespace, service]) = match part {
        PausedPart::Region(name) => (format!("region:{name}"), [name.as_str(), "", ""]),
        PausedPart::Service(id) => (format!("service:{id}"), ["", id.namespace(), id.name()]),
    };
    let labels = [("region", region), ("namespace", namespace), ("service", service)];
    let condition = Condition::new(family, family.severity(None), labels);
    (AlertKey::new(family.label(), &subject), condition)
}

fn of_agent(state: &AgentState, family: AlertFamily, severity: Severity) -> (AlertKey, Condition) {
    let name = state.agent.name.as_str();
    let region = state.agent.region.as_str();
    let condition = Condition::new(family, severity, [("agent", name), ("region", region)]);
    (AlertKey::new(family.label(), name), condition)
}

/// Returns `true` if some voters are silent, and the others have no voter to spare.
///
/// A voter can report its probes and yet not vote. Only the leader knows that, and reports it.
fn is_quorum_at_risk(data: &Snapshot) -> bool {
    let voters = &data.membership.voters;
    let is_silent = |id: &AgentId| data.agents.get(id).is_some_and(AgentState::fell_silent);
    let silent = voters.iter().filter(|id| is_silent(id)).count();
    let heard = data.agents.values().filter(|state| !state.fell_silent());
    let mut reported = heard.flat_map(|state| &state.conditions).flat_map(|one| &one.conditions);
    silent > 0 && voters.len() - silent <= voters.len() / 2 + 1
        || reported.any(|one| one.trouble == AgentTrouble::Quorum)
}
