//! Puts recorded opinions into the state of a replay, which then counts them by its own quorum.
//!
//! Opinions are written into the data, and are not reported. So all that one entry changed is counted
//! at once, as it was in the group.

use alloc::collections::BTreeMap;
use alloc::sync::Arc;
use alloc::vec::Vec;

use holdfast_failover::observation::ObserverState;
use holdfast_failover::quorum::Verdict;
use holdfast_failover::status::Agent;
use holdfast_types::id::{AgentId, BootId, EndpointName};
use holdfast_types::spec::{Check, CheckKind, Service};
use holdfast_types::time::Timestamp;

use crate::cluster::agent_roles::AgentRoles;
use crate::{
    AgentState, CheckState, ObserverPanel, OpinionHistory, OpinionKey, OpinionState, ServiceState,
    Snapshot,
};

/// Opinions and verdicts to be written.
pub(super) type Opinions = BTreeMap<OpinionKey, ObserverState>;

fn is_heartbeat(check: &Check) -> bool {
    matches!(check.kind, CheckKind::Heartbeat(_))
}

/// Returns the service without the checks that the history lacks; `None` if no required
/// one is left, or if it selects observers by their names, which the history lacks too.
pub(super) fn recorded_part(service: &Service, history: &OpinionHistory) -> Option<Service> {
    let mut service = service.clone();
    service.checks.retain(|check| match is_heartbeat(check) {
        true => history.heartbeats.contains(&check.name),
        false => history.probed.contains(&check.name),
    });
    let names_agents = service.quorum.observers.as_ref().is_some_and(|it| !it.agents.is_empty());
    let is_countable = service.required_checks().next().is_some() && !names_agents;
    is_countable.then_some(service)
}

/// Gives a service the checks and the quorum of `declared`, with the verdicts among these opinions.
pub(super) fn begin(service: &mut ServiceState, declared: &Service, opinions: &Opinions) {
    let spec = Arc::make_mut(&mut service.spec);
    (spec.checks, spec.quorum) = (declared.checks.clone(), declared.quorum.clone());
    for (name, endpoint) in &mut service.endpoints {
        let check = |check: &Check| {
            let said = opinions.get(&(name.clone(), check.name.clone(), None));
            let verdict = verdict_of(said.copied().unwrap_or_default());
            (check.name.clone(), CheckState { verdict, ..CheckState::default() })
        };
        endpoint.checks = declared.checks.iter().map(check).collect();
    }
}

/// Writes opinions. Of the verdicts it takes only those that no quorum gave: heartbeats, and resets.
pub(super) fn write(service: &mut ServiceState, opinions: &Opinions, at: Timestamp) {
    for ((endpoint, check, observer), state) in opinions {
        let endpoint = service.endpoints.get_mut(endpoint);
        let Some(known) = endpoint.and_then(|it| it.checks.get_mut(check)) else { continue };
        let beats = service.spec.checks.iter().any(|it| it.name == *check && is_heartbeat(it));
        match observer {
            Some(agent) => drop(known.opinions.insert(*agent, opinion(*state, at))),
            None if beats || *state == ObserverState::Unknown => known.verdict = verdict_of(*state),
            None => {}
        }
    }
}

/// Makes these the observers and voters. Returns `true` if the observers changed.
pub(super) fn seat(data: &mut Snapshot, panel: &ObserverPanel) -> bool {
    let seated = |id: &AgentId| {
        let name = super::group::LABEL.parse().expect("a label");
        // A voter that is no observer does not probe, and its region counts for nothing.
        let known = panel.observers.get(id).cloned();
        let observer = known.is_some();
        let roles = (!observer).then_some(AgentRoles { prober: false, ..AgentRoles::ALL });
        let region = known.unwrap_or_else(|| super::group::LABEL.parse().expect("a label"));
        let agent = Agent { id: *id, name, region, observer, heard: None };
        (
            *id,
            AgentState {
                agent,
                boot: None,
                sequence: 0,
                paged: None,
                conditions: None,
                roles,
                signer: None,
                void_through: None,
                dns_addresses: Vec::new(),
                grace_until: None,
            },
        )
    };
    let everybody = panel.observers.keys().chain(&panel.voters);
    let agents: BTreeMap<AgentId, AgentState> = everybody.map(seated).collect();
    data.membership.voters.clone_from(&panel.voters);
    let is_changed = data.agents != agents;
    data.agents = agents;
    is_changed
}

/// Returns the opinions after a loss: `lost` observers have none, the others find `dead` endpoints down.
///
/// Heartbeats of those endpoints end only if a group is left to notice it.
pub(super) fn after_loss(
    service: &ServiceState,
    lost: &[AgentId],
    others: &[AgentId],
    dead: &[&EndpointName],
    decidable: bool,
) -> Opinions {
    let mut opinions = Opinions::new();
    for endpoint in service.endpoints.keys() {
        for check in &service.spec.checks {
            let key = |observer| (endpoint.clone(), check.name.clone(), observer);
            opinions.extend(lost.iter().map(|agent| (key(Some(*agent)), ObserverState::Unknown)));
            let finders: Vec<Option<AgentId>> = match is_heartbeat(check) {
                _ if !dead.contains(&endpoint) => Vec::new(),
                true => decidable.then_some(None).into_iter().collect(),
                false => others.iter().copied().map(Some).collect(),
            };
            opinions.extend(finders.into_iter().map(|finder| (key(finder), ObserverState::Down)));
        }
    }
    opinions
}

fn verdict_of(state: ObserverState) -> Verdict {
    match state {
        ObserverState::Unknown => Verdict::Unknown,
        ObserverState::Up => Verdict::Up,
        ObserverState::Down => Verdict::Down,
    }
}

/// Returns an opinion without its evidence, which no decision reads.
fn opinion(state: ObserverState, at: Timestamp) -> OpinionState {
    OpinionState {
        state,
        failure: None,
        since: at,
        band: 0,
        latency_us: None,
        vote: None,
        sequence: 0,
        boot: BootId(0),
        recorded_at: at,
        abstention: None,
        role: None,
        drill_fault: None,
        failure_percent: 0,
    }
}
