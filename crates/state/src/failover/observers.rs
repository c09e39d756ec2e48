//! The observers of an endpoint, and the count of their opinions.
//!
//! A voter that `quorum.observers` leaves out is treated like one that does not probe, so at least
//! two observers decide.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use holdfast_failover::observation::ObserverState;
use holdfast_failover::quorum::{self, ObserverVote, Tally, Verdict};
use holdfast_failover::status::Agent;
use holdfast_types::id::{AgentId, EndpointName, RegionName};
use holdfast_types::logic_version::QUORUM_OF_OPINIONS;
use holdfast_types::spec::{
    EndpointIndex, ObserverSelection, Pool, Quorum, Service, SpecError, spec_error,
};

use super::verdicts::is_heartbeat;
use crate::{AgentState, CheckState, EndpointState, OpinionState, Snapshot};

/// Observers that have a vote in verdicts, with the rule for counting them.
#[derive(Clone, Copy)]
pub(crate) struct Observers<'a> {
    pub(super) agents: &'a BTreeMap<AgentId, AgentState>,
    voters: &'a BTreeSet<AgentId>,
    pub(super) logic_version: u32,
    /// The service's choice of observers, with the region of the endpoint's pool if that matters.
    selection: Option<(&'a ObserverSelection, Option<&'a RegionName>)>,
}

impl<'a> Observers<'a> {
    /// Returns all observers of a group.
    pub(super) fn new(
        agents: &'a BTreeMap<AgentId, AgentState>,
        voters: &'a BTreeSet<AgentId>,
        logic_version: u32,
    ) -> Self {
        Self { agents, voters, logic_version, selection: None }
    }

    /// Returns the observers of one endpoint.
    pub(crate) fn of(data: &'a Snapshot, spec: &'a Service, endpoint: &EndpointName) -> Self {
        Self::for_indexed_endpoint(data, &EndpointIndex::new(spec), endpoint)
    }

    /// As [`Observers::of`], for a loop over the endpoints of a service.
    pub(crate) fn for_indexed_endpoint<'s: 'a>(
        data: &'a Snapshot,
        declared: &EndpointIndex<'s>,
        endpoint: &EndpointName,
    ) -> Self {
        Self::new(&data.agents, &data.membership.voters, data.logic_version).at(declared, endpoint)
    }

    /// Keeps those that the service selects for an endpoint.
    pub(super) fn at<'s: 'a>(self, declared: &EndpointIndex<'s>, endpoint: &EndpointName) -> Self {
        let region = || declared.get(endpoint).and_then(|(pool, _)| pool.region.as_ref());
        let selection = declared.service().quorum.observers.as_deref();
        Self {
            selection: selection.map(|it| (it, it.outside_region.then(region).flatten())),
            ..self
        }
    }

    /// Returns the region whose observers are left out, because the endpoint is in it.
    pub(super) fn excluded_region(self) -> Option<&'a RegionName> {
        self.selection.and_then(|(_, region)| region)
    }

    fn selects(self, agent: &Agent) -> bool {
        self.selection.is_none_or(|(it, region)| it.includes((&agent.name, &agent.region), region))
    }

    /// Returns `true` if the service's choice of observers leaves an agent out.
    pub(crate) fn leaves_out(self, agent: AgentId) -> bool {
        self.selection.is_some()
            && self.agents.get(&agent).is_some_and(|it| !self.selects(&it.agent))
    }

    /// Forgets the opinions of agents that a new choice of observers leaves out.
    pub(super) fn drop_others(self, check: &mut CheckState) {
        if self.selection.is_none() {
            return;
        }
        let agents = check.opinions.iter().map(|(agent, _)| *agent);
        for agent in agents.filter(|agent| self.leaves_out(*agent)).collect::<Vec<_>>() {
            check.opinions.remove(&agent);
        }
    }

    fn selected(self) -> impl Iterator<Item = &'a Agent> {
        let all = self.agents.values().map(|state| &state.agent);
        all.filter(move |agent| agent.observer && self.selects(agent))
    }

    /// Counts the opinions on one check, except void ones.
    pub(crate) fn tally(self, spec: &Service, check: &CheckState) -> Tally {
        self.tally_by(&spec.quorum, &|agent| self.counted_opinion(check, agent).map(|it| it.state))
    }

    /// Returns an observer's opinion on a check, unless it is void.
    pub(super) fn counted_opinion<'c>(
        self,
        check: &'c CheckState,
        agent: &AgentId,
    ) -> Option<&'c OpinionState> {
        let through = self.agents.get(agent)?.void_through;
        check.opinions.get(agent).filter(|opinion| !opinion.is_void(through))
    }

    /// Counts the opinions that `opinion_of` gives for the observers.
    ///
    /// Until Raft's log has named the voters, every observer counts as one.
    pub(super) fn tally_by(
        self,
        rule: &Quorum,
        opinion_of: &dyn Fn(&AgentId) -> Option<ObserverState>,
    ) -> Tally {
        let voices = self.selected().map(|agent| ObserverVote {
            region: &agent.region,
            votes: self.voters.is_empty() || self.voters.contains(&agent.id),
            state: opinion_of(&agent.id).unwrap_or_default(),
        });
        if self.logic_version < QUORUM_OF_OPINIONS {
            return quorum::tally_of_configured(rule, voices);
        }
        let seats = if self.voters.is_empty() {
            let all = self.agents.values().filter(|state| state.agent.observer).count();
            (all, all - self.selected().count())
        } else {
            let is_idle =
                |state: &&AgentState| state.declines_probes() || !self.selects(&state.agent);
            let voters = self.voters.iter().filter_map(|id| self.agents.get(id));
            (self.voters.len(), voters.filter(is_idle).count())
        };
        quorum::tally_with_stand_ins(rule, seats, voices)
    }

    /// Returns an endpoint's verdict; unknown if it rests on checks with too few fresh opinions.
    pub(crate) fn fresh_verdict(self, spec: &Service, endpoint: &EndpointState) -> Verdict {
        let (mut agreeing, mut fresh) = (0, 0);
        for (name, check) in endpoint.required_checks(spec) {
            if check.verdict == endpoint.verdict {
                agreeing += 1;
                fresh += usize::from(is_heartbeat(spec, name) || !self.tally(spec, check).stale);
            }
        }
        let needed = match endpoint.verdict {
            Verdict::Down => spec.failures_needed(),
            Verdict::Up | Verdict::Unknown => spec.passes_needed().min(agreeing),
        };
        if fresh >= needed { endpoint.verdict } else { Verdict::Unknown }
    }
}

/// Returns `true` if too few of the selected observers are left to decide a failure of some pool.
pub(crate) fn lacks_observers(data: &Snapshot, spec: &Service) -> bool {
    let is_heard = |id: &AgentId| data.agents.get(id).is_some_and(|it| !it.fell_silent());
    without_quorum(data, spec, is_heard).is_some()
}

/// Returns a pool whose selected observers could not decide a failure, with them, even if all
/// agreed that `counts` accepts.
fn without_quorum<'a>(
    data: &'a Snapshot,
    spec: &'a Service,
    counts: impl Fn(&AgentId) -> bool,
) -> Option<(&'a Pool, Vec<&'a Agent>)> {
    let selection = spec.quorum.observers.as_deref()?;
    let all = Observers::new(&data.agents, &data.membership.voters, data.logic_version);
    spec.pools.iter().find_map(|pool| {
        let observers = Observers { selection: Some((selection, pool.region.as_ref())), ..all };
        let at_best =
            observers.tally_by(&spec.quorum, &|id| counts(id).then_some(ObserverState::Down));
        at_best.stale.then(|| (pool, observers.selected().collect()))
    })
}

/// Checks that the selected observers can reach a quorum. Errors: the pool for which they cannot.
pub(crate) fn check_selection(data: &Snapshot, spec: &Service) -> Result<(), SpecError> {
    let Some((pool, agents)) = without_quorum(data, spec, |_| true) else { return Ok(()) };
    let names: Vec<&str> = agents.iter().map(|agent| agent.name.as_str()).collect();
    let selected: String =
        if names.is_empty() { "no observer".into() } else { format!("only {}", names.join(", ")) };
    let problem = format!(
        "selects {selected} for pool {}, so no failure could be decided; select at least two of \
         the observers that `holdfast cluster status` lists",
        pool.name
    );
    Err(spec_error("quorum.observers", problem))
}
