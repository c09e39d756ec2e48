//! Updates the verdicts on a service's endpoints from the observers' opinions.
//!
//! A verdict stays until enough fresh opinions contradict it. A heartbeat check has no opinions:
//! the endpoint's own report, or its silence, is the verdict, and it is always fresh. The event of
//! a changed verdict holds the counted opinions, so anybody can count them again.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;

use holdfast_failover::observation::{ObserverState, Target};
use holdfast_failover::quorum::{self, Evidence, LOOK_BACK, ObserverVote, Tally, Verdict};
use holdfast_types::id::{AgentId, CheckName, EndpointName, ServiceId};
use holdfast_types::logic_version::{NEVER_UP_ENDPOINTS, QUORUM_OF_OPINIONS, VERDICT_PROBE_TIME};
use holdfast_types::spec::{CheckKind, Quorum, Service};
use holdfast_types::time::Timestamp;

use super::vote_signatures::signed_votes;
use crate::log::event::Event;
use crate::pipeline::ApplyContext;
use crate::{AgentState, CheckState, EndpointState, OpinionState, Snapshot, State};

/// Observers that have a vote in verdicts, with the rule for counting them.
#[derive(Clone, Copy)]
pub(crate) struct Observers<'a> {
    agents: &'a BTreeMap<AgentId, AgentState>,
    voters: &'a BTreeSet<AgentId>,
    logic_version: u32,
}

impl State {
    /// Updates the verdicts of a service from its opinions.
    ///
    /// Returns the endpoints whose last verdict is kept because too few opinions are fresh.
    pub(crate) fn judge(
        &mut self,
        work: &mut ApplyContext<'_>,
        id: &ServiceId,
    ) -> BTreeSet<EndpointName> {
        let mut stale = BTreeSet::new();
        let mut changed: Vec<(EndpointName, Ruling)> = Vec::new();
        self.change_service(id, |service, data| {
            let (voters, logic_version) = (&data.membership.voters, *data.logic_version);
            let observers = Observers { agents: data.agents, voters, logic_version };
            for (name, endpoint) in &mut service.endpoints {
                let before = endpoint.verdict;
                let bench = EndpointCheckResults::of(&service.spec, endpoint, observers);
                let after = verdict_over(endpoint.checks.values().map(|check| check.verdict));
                changed.extend(bench.changed().map(|ruling| (name.clone(), ruling.clone())));
                if bench.is_stale(after) {
                    stale.insert(name.clone());
                }
                endpoint.judge_role(&service.spec, after, observers);
                if after == before {
                    continue;
                }
                endpoint.verdict = after;
                endpoint.never_up = logic_version >= NEVER_UP_ENDPOINTS
                    && (before, after) == (Verdict::Unknown, Verdict::Down);
                endpoint.since = *data.at;
                let probed_at = probed_at(&service.spec, endpoint, logic_version);
                let probed_at = probed_at.filter(|_| logic_version >= VERDICT_PROBE_TIME);
                endpoint.probed_at = probed_at;
                let Some(check) = bench.decisive(after) else { continue };
                let counted = &endpoint.checks[&check];
                let evidence = evidence_of(counted, observers.agents);
                let needed = || observers.tally(&service.spec, counted).needed;
                let signed = signed_votes(counted, &evidence, needed);
                let signed = signed.filter(|_| after == Verdict::Down);
                let (endpoint, from, to) = (name.clone(), before, after);
                let event = Event::VerdictChanged {
                    endpoint,
                    check,
                    from,
                    to,
                    evidence,
                    probed_at,
                    signed,
                };
                work.emit_as_group(Some(id), event);
            }
        });
        for (endpoint, Ruling { check, was, verdict, .. }) in changed {
            let target = Target { service: id.clone(), endpoint, check };
            self.note_opinion(&target, None, was.into(), verdict.into());
        }
        stale
    }
}

/// Results of all checks of one endpoint.
struct EndpointCheckResults {
    rulings: Vec<Ruling>,
}

/// Result of one check.
#[derive(Clone)]
struct Ruling {
    check: CheckName,
    verdict: Verdict,
    was: Verdict,
    heartbeat: bool,
    fresh: bool,
}

impl EndpointCheckResults {
    /// Counts the opinions of every check, and stores the results.
    fn of(spec: &Service, endpoint: &mut EndpointState, observers: Observers<'_>) -> Self {
        let rule = |(check, state): (&CheckName, &mut CheckState)| {
            let was = state.verdict;
            let heartbeat = is_heartbeat(spec, check);
            let tally = observers.tally(spec, state);
            if let Some(verdict) = tally.result
                && !heartbeat
            {
                state.verdict = verdict;
            }
            let fresh = heartbeat || !tally.stale;
            Ruling { check: check.clone(), verdict: state.verdict, was, heartbeat, fresh }
        };
        Self { rulings: endpoint.checks.iter_mut().map(rule).collect() }
    }

    /// Returns the results that opinions changed.
    fn changed(&self) -> impl Iterator<Item = &Ruling> {
        self.rulings.iter().filter(|ruling| ruling.verdict != ruling.was)
    }

    /// Returns `true` if the verdict over all checks rests on stale opinions.
    ///
    /// "Down" needs one fresh check that says so, "up" needs all.
    fn is_stale(&self, verdict: Verdict) -> bool {
        match verdict {
            Verdict::Unknown => false,
            Verdict::Up => self.rulings.iter().any(|ruling| !ruling.fresh),
            Verdict::Down => {
                !self.rulings.iter().any(|ruling| ruling.verdict == Verdict::Down && ruling.fresh)
            }
        }
    }

    /// Returns the check that decided the verdict over all checks.
    ///
    /// It is one that opinions changed, else one with heartbeats, else the first that agrees.
    fn decisive(&self, verdict: Verdict) -> Option<CheckName> {
        let agreeing = || self.rulings.iter().filter(|ruling| ruling.verdict == verdict);
        let changed = self.changed().find(|ruling| ruling.verdict == verdict);
        let found = changed.or(agreeing().find(|ruling| ruling.heartbeat)).or(agreeing().next());
        found.map(|ruling| ruling.check.clone())
    }
}

pub(crate) fn is_heartbeat(spec: &Service, check: &CheckName) -> bool {
    spec.checks.iter().any(|c| c.name == *check && matches!(c.kind, CheckKind::Heartbeat(_)))
}

impl<'a> Observers<'a> {
    pub(crate) fn of(data: &'a Snapshot) -> Self {
        let Snapshot { agents, membership, logic_version, .. } = data;
        Self { agents, voters: &membership.voters, logic_version: *logic_version }
    }

    /// Counts the opinions on one check.
    ///
    /// Until Raft's log has named the voters, every observer counts as one.
    pub(crate) fn tally(self, spec: &Service, check: &CheckState) -> Tally {
        self.tally_by(&spec.quorum, &|agent| check.opinions.get(agent).map(|one| one.state))
    }

    /// Counts the opinions that `opinion_of` gives for the observers.
    pub(super) fn tally_by(
        self,
        rule: &Quorum,
        opinion_of: &dyn Fn(&AgentId) -> Option<ObserverState>,
    ) -> Tally {
        let observers = || self.agents.values().filter(|state| state.agent.observer);
        let voices = observers().map(|AgentState { agent, .. }| ObserverVote {
            region: &agent.region,
            votes: self.voters.is_empty() || self.voters.contains(&agent.id),
            state: opinion_of(&agent.id).unwrap_or_default(),
        });
        if self.logic_version < QUORUM_OF_OPINIONS {
            return quorum::tally_of_configured(rule, voices);
        }
        let voters = if self.voters.is_empty() { observers().count() } else { self.voters.len() };
        let is_idle = |id: &&AgentId| self.agents.get(*id).is_some_and(AgentState::declines_probes);
        let idle = self.voters.iter().filter(is_idle).count();
        quorum::tally_with_stand_ins(rule, (voters, idle), voices)
    }
}

/// Returns the time of the first probe that showed the verdict that an endpoint has just got.
///
/// An endpoint is down from its first failing check on, and up from its last passing one. An
/// observer whose clock is ahead of its own report counts only if no other one does.
pub(crate) fn probed_at(
    spec: &Service,
    endpoint: &EndpointState,
    logic_version: u32,
) -> Option<Timestamp> {
    let (verdict, now) = (endpoint.verdict, endpoint.since);
    let state = if verdict == Verdict::Up { ObserverState::Up } else { ObserverState::Down };
    let agreeing = endpoint.checks.iter().filter(|(_, check)| check.verdict == verdict);
    let probes = agreeing.map(|(name, check)| {
        let declared = spec.checks.iter().find(|declared| declared.name == *name)?;
        let round = declared.interval.saturating_add(declared.timeout);
        let all = check.opinions.values().filter(|one| one.state == state);
        let trusted = all
            .clone()
            .filter(|one| logic_version < VERDICT_PROBE_TIME || one.since <= one.recorded_at);
        quorum::first_probe(trusted.map(|one| one.since), round)
            .or_else(|| quorum::first_probe(all.map(|one| one.since), round))
    });
    let probed_at = match verdict {
        Verdict::Down => probes.flatten().min(),
        Verdict::Up => probes.map(|probe| probe.unwrap_or(now)).max(),
        Verdict::Unknown => None,
    };
    probed_at.map(|at| at.clamp(now.before(LOOK_BACK), now))
}

/// Combines the checks of an endpoint: down if any check is down, up if all are up.
fn verdict_over(checks: impl Iterator<Item = Verdict>) -> Verdict {
    let mut all_up = true;
    let mut any = false;
    for verdict in checks {
        any = true;
        match verdict {
            Verdict::Down => return Verdict::Down,
            Verdict::Unknown => all_up = false,
            Verdict::Up => {}
        }
    }
    if any && all_up { Verdict::Up } else { Verdict::Unknown }
}

/// Returns the opinions of the configured observers that have one.
pub(crate) fn evidence_of(
    check: &CheckState,
    agents: &BTreeMap<AgentId, AgentState>,
) -> Vec<Evidence> {
    let evidence = |(agent, opinion): (&AgentId, &OpinionState)| {
        let state = agents.get(agent).filter(|state| state.agent.observer)?;
        Some(Evidence {
            agent: *agent,
            region: state.agent.region.clone(),
            boot: opinion.boot,
            sequence: opinion.sequence,
            state: opinion.state,
            failure: opinion.failure.clone(),
            since: opinion.since,
            recorded_at: opinion.recorded_at,
            abstention: opinion.abstention.clone(),
        })
    };
    // `collect` would round the capacity up to 4, 8 or 16, and the watch feed retains many of these lists.
    let mut all = Vec::with_capacity(check.opinions.len());
    all.extend(check.opinions.iter().filter_map(evidence));
    all
}
