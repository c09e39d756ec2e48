//! What the audit log says of a service's endpoints: the last verdict, and whether it is fresh.
//!
//! The log has no opinions between two verdicts. A verdict counts as stale while too many observers
//! are silent, or while the log says that too few can judge a check. Every observer counts as a
//! voter, until recorded opinions name the voters.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;

use holdfast_failover::observation::ObserverState;
use holdfast_failover::quorum::{ObserverVote, Verdict, tally};
use holdfast_types::id::{AgentId, CheckName, EndpointName, RegionName};
use holdfast_types::spec::{CheckKind, Quorum, Service};

use crate::ObserverPanel;
use crate::log::event::Event;

#[derive(Debug)]
pub(super) struct Verdicts {
    quorum: Quorum,
    /// Checks that decide nothing.
    ignored: BTreeSet<CheckName>,
    /// `true` if observers judge some check; heartbeats are never stale.
    is_probed: bool,
    regions: BTreeMap<AgentId, RegionName>,
    /// Voters of the group; empty while they are not known.
    voters: BTreeSet<AgentId>,
    /// Agents that have reported, with `true` while they are heard.
    heard: BTreeMap<AgentId, bool>,
    /// `true` while too few observers are heard for a verdict.
    is_blind: bool,
    /// Checks that too few can judge, with the endpoint if it is a single one.
    unjudged: BTreeMap<CheckName, Option<EndpointName>>,
    /// Last verdict of each endpoint, with the check that decided unless heartbeats did.
    known: BTreeMap<EndpointName, (Verdict, Option<CheckName>)>,
}

impl Verdicts {
    pub(super) fn new(service: &Service) -> Self {
        let is_probed = |kind: &CheckKind| !matches!(kind, CheckKind::Heartbeat(_));
        let ignored = service.checks.iter().filter(|check| !check.is_required());
        Self {
            quorum: service.quorum.clone(),
            ignored: ignored.map(|check| check.name.clone()).collect(),
            is_probed: service.required_checks().any(|check| is_probed(&check.kind)),
            regions: BTreeMap::new(),
            voters: BTreeSet::new(),
            heard: BTreeMap::new(),
            is_blind: false,
            unjudged: BTreeMap::new(),
            known: BTreeMap::new(),
        }
    }

    /// Takes an event of the service or of the group.
    pub(super) fn follow(&mut self, event: &Event) {
        match event {
            Event::VerdictChanged { endpoint, check, to, evidence, .. } => {
                for one in evidence {
                    self.regions.insert(one.agent, one.region.clone());
                    self.heard.entry(one.agent).or_insert(true);
                }
                // A verdict proves that enough observers were heard.
                self.is_blind &= evidence.is_empty();
                let by = (!evidence.is_empty()).then(|| check.clone());
                self.known.insert(endpoint.clone(), (*to, by));
            }
            Event::CheckUnjudged { check, .. } if self.ignored.contains(check) => {}
            Event::CheckUnjudged { check, endpoint, endpoints, .. } => {
                self.unjudged.insert(check.clone(), (*endpoints == 1).then(|| endpoint.clone()));
            }
            Event::CheckJudged { check } => drop(self.unjudged.remove(check)),
            Event::EndpointDeregistered { endpoint } => drop(self.known.remove(endpoint)),
            Event::ServiceDeleted => (self.known, self.unjudged) = Default::default(),
            _ => self.follow_observers(event),
        }
    }

    fn follow_observers(&mut self, event: &Event) {
        match event {
            Event::AgentAdmitted { agent, description } => {
                // The stored event has the region only as the last word of its description.
                let region = description.rsplit(' ').next().and_then(|word| word.parse().ok());
                self.regions.extend(region.map(|region| (*agent, region)));
                return;
            }
            Event::ObserverHeard { agent } => drop(self.heard.insert(*agent, true)),
            Event::ObserverSilenced { agent } => drop(self.heard.insert(*agent, false)),
            Event::AgentRemoved { agent } => drop(self.heard.remove(agent)),
            Event::GroupRestored(_) => self.heard.clear(),
            Event::GroupRecovered { left_out, .. } => {
                self.heard.retain(|agent, _| !left_out.contains(agent));
            }
            _ => return,
        }
        self.count_observers();
    }

    /// Takes the observers and voters from recorded opinions.
    pub(super) fn seat(&mut self, panel: &ObserverPanel) {
        self.regions.clone_from(&panel.observers);
        self.voters.clone_from(&panel.voters);
    }

    /// Returns the regions of the agents that have reported.
    pub(super) fn regions(&self) -> impl Iterator<Item = &RegionName> {
        self.heard.keys().filter_map(|agent| self.regions.get(agent))
    }

    /// Returns the observers that are heard, or those that are not.
    pub(super) fn observers(&self, are_heard: bool) -> Vec<AgentId> {
        let chosen = self.heard.iter().filter(|(_, is_heard)| **is_heard == are_heard);
        chosen.map(|(agent, _)| *agent).collect()
    }

    fn count_observers(&mut self) {
        let voice = |(agent, is_heard): (&AgentId, &bool)| {
            let state = if *is_heard { ObserverState::Up } else { ObserverState::Unknown };
            let votes = self.voters.is_empty() || self.voters.contains(agent);
            Some(ObserverVote { region: self.regions.get(agent)?, votes, state })
        };
        let voices: Vec<ObserverVote<'_>> = self.heard.iter().filter_map(voice).collect();
        let voters = if self.voters.is_empty() { voices.len() } else { self.voters.len() };
        let voters = u32::try_from(voters).unwrap_or(u32::MAX);
        self.is_blind = voters > 0 && tally(&self.quorum, voters, voices.into_iter()).stale;
    }

    /// Fills in the verdicts from before the first record, if an endpoint's change shows that it had
    /// one. The other endpoints are taken for up. Returns `true` if it did so.
    pub(super) fn assume_earlier(
        &mut self,
        service: &Service,
        endpoint: &EndpointName,
        from: Verdict,
    ) -> bool {
        let is_late = from != Verdict::Unknown && !self.known.contains_key(endpoint);
        if is_late {
            self.known.insert(endpoint.clone(), (from, None));
            for (_, other) in service.endpoints() {
                self.known.entry(other.name.clone()).or_insert((Verdict::Up, None));
            }
        }
        is_late
    }

    /// Silences the observers of a region, and lets the others find these endpoints down.
    ///
    /// Returns the number of those observers, and `true` if the others are enough for a verdict.
    pub(super) fn lose(&mut self, region: &RegionName, dead: &[&EndpointName]) -> (usize, bool) {
        let mut observers = 0;
        for (agent, is_heard) in &mut self.heard {
            if self.regions.get(agent) == Some(region) {
                (*is_heard, observers) = (false, observers + 1);
            }
        }
        self.count_observers();
        if !self.is_blind {
            self.known.extend(dead.iter().map(|name| ((*name).clone(), (Verdict::Down, None))));
        }
        (observers, !self.is_blind)
    }

    /// Returns the opinion on each endpoint that gives its verdict; unknown for a stale one.
    pub(super) fn opinions(&self) -> impl Fn(&EndpointName) -> ObserverState + '_ {
        move |endpoint| {
            let covers =
                |only: &Option<EndpointName>| only.as_ref().is_none_or(|it| it == endpoint);
            let is_stale =
                |check: &CheckName| self.is_blind || self.unjudged.get(check).is_some_and(covers);
            let is_any_stale =
                self.is_probed && (self.is_blind || self.unjudged.values().any(covers));
            match self.known.get(endpoint) {
                Some((Verdict::Up, _)) if !is_any_stale => ObserverState::Up,
                Some((Verdict::Down, by)) if !by.as_ref().is_some_and(is_stale) => {
                    ObserverState::Down
                }
                _ => ObserverState::Unknown,
            }
        }
    }

    /// Returns the declared endpoints without a verdict.
    pub(super) fn unobserved(&self, service: &Service) -> Vec<EndpointName> {
        let names = service.endpoints().map(|(_, endpoint)| &endpoint.name);
        names.filter(|name| !self.known.contains_key(*name)).cloned().collect()
    }
}
