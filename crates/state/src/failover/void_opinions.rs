//! Voids all opinions of an observer at once, however many services have one.
//!
//! A large group only marks the observer's last report. Opinions up to that report count in no
//! tally. A service drops them before it is evaluated or gets a new opinion, or when the
//! [sweep](super::sweeps) reaches it.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;

use holdfast_failover::observation::{ObserverState, Target};
use holdfast_types::id::{AgentId, BootId, CheckName, EndpointName, ServiceId};

use super::sweeps::{Sweep, SweepScope};
use crate::pipeline::{ApplyContext, Touch};
use crate::{AgentState, ServiceState, State};

impl AgentState {
    /// Returns the boot and number of the agent's last report.
    pub(crate) fn last_report(&self) -> Option<(BootId, u64)> {
        self.boot.map(|boot| (boot, self.sequence))
    }
}

/// Returns the opinions on a service that are void, or of a removed agent.
pub(super) fn void_among<'a>(
    service: &'a ServiceState,
    agents: &'a BTreeMap<AgentId, AgentState>,
) -> impl Iterator<Item = (&'a EndpointName, &'a CheckName, AgentId, ObserverState)> {
    service.endpoints.iter().flat_map(move |(endpoint, state)| {
        state.checks.iter().flat_map(move |(check, state)| {
            let void = state.opinions.iter().filter(move |(agent, opinion)| {
                agents.get(*agent).is_none_or(|agent| opinion.is_void(agent.void_through))
            });
            void.map(move |(agent, opinion)| (endpoint, check, *agent, opinion.state))
        })
    })
}

impl State {
    /// Voids all opinions of an agent, which may just have been removed, and ends the wait for more.
    pub(crate) fn void_observer(&mut self, work: &mut ApplyContext<'_>, agent: AgentId) {
        if let Some(state) = self.data.unindexed().agents.get_mut(&agent) {
            state.grace_until = None;
        }
        if self.spreads_work() {
            let last = self.data.agents.get(&agent).and_then(AgentState::last_report);
            self.void_reports(agent, last);
        } else {
            self.void_opinions(work, agent, .., |_, _| true);
            for (id, _) in self.data.services.iter().filter(|(_, it)| it.awaits_results()) {
                work.touch(id, Touch::Observed);
            }
        }
    }

    /// Voids the opinions of an agent's reports up to this one, and has a sweep remove them.
    pub(super) fn void_reports(&mut self, agent: AgentId, through: Option<(BootId, u64)>) {
        if let Some(state) = self.data.unindexed().agents.get_mut(&agent) {
            state.void_through = through;
        }
        self.queue_sweep(Sweep { scope: SweepScope::Voided, after: None });
    }

    /// Removes the void opinions on a service. Returns `true` if it had any, and must be evaluated.
    pub(super) fn drop_void_opinions(&mut self, id: &ServiceId) -> bool {
        if !self.is_sweeping(SweepScope::Voided) {
            return false;
        }
        let Some(service) = self.data.services.get(id) else { return false };
        let void = void_among(service, &self.data.agents).map(|(endpoint, check, agent, was)| {
            let (service, endpoint, check) = (id.clone(), endpoint.clone(), check.clone());
            (Target { service, endpoint, check }, agent, was)
        });
        let void: Vec<(Target, AgentId, ObserverState)> = void.collect();
        if void.is_empty() {
            return false;
        }
        self.change_service(id, |service, _| {
            for (target, agent, _) in &void {
                let endpoint = service.endpoints.get_mut(&target.endpoint);
                if let Some(check) = endpoint.and_then(|it| it.checks.get_mut(&target.check)) {
                    check.opinions.remove(agent);
                }
            }
        });
        for (target, agent, was) in void {
            self.note_opinion(&target, Some(agent), was, ObserverState::Unknown);
        }
        true
    }
}
