//! Updates the verdicts on a service's endpoints from the observers' opinions.
//!
//! A verdict stays until enough fresh opinions contradict it. A heartbeat check has no opinions:
//! the endpoint's own report, or its silence, is the verdict, and it is always fresh. The event of
//! a changed verdict holds the counted opinions, so anybody can count them again.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;

use holdfast_failover::combine;
use holdfast_failover::observation::{ObserverState, Target};
use holdfast_failover::quorum::{self, Evidence, LOOK_BACK, Verdict};
use holdfast_types::id::{AgentId, CheckName, EndpointName, RegionName, ServiceId};
use holdfast_types::logic_version::{FLAP_DAMPING, NEVER_UP_ENDPOINTS, VERDICT_PROBE_TIME};
use holdfast_types::spec::{CheckKind, EndpointIndex, Service};
use holdfast_types::time::Timestamp;

use super::observers::Observers;
use super::tally_cache::TallyCache;
use super::vote_signatures::signed_votes;
use crate::log::event::Event;
use crate::pipeline::ApplyContext;
use crate::{AgentState, CheckState, EndpointState, OpinionState, State};

/// The verdicts of a service that were kept for lack of opinions.
#[derive(Default)]
pub(crate) struct KeptVerdicts {
    /// Endpoints with too few fresh opinions.
    pub(crate) stale: BTreeSet<EndpointName>,
    /// Earliest time at which a check stops waiting for an observer's first result.
    pub(crate) held_until: Option<Timestamp>,
}

impl State {
    /// Updates the verdicts of a service from its opinions.
    pub(crate) fn judge(&mut self, work: &mut ApplyContext<'_>, id: &ServiceId) -> KeptVerdicts {
        self.drop_void_opinions(id);
        let downtime = self.expected_downtime(id);
        let mut kept = KeptVerdicts::default();
        let mut changed: Vec<(EndpointName, Ruling)> = Vec::new();
        self.change_service(id, |service, data| {
            let (voters, logic_version) = (&data.membership.voters, *data.logic_version);
            let all = Observers::new(data.agents, voters, logic_version);
            let declared = EndpointIndex::new(&service.spec);
            let mut tallies = TallyCache::new(&service.spec);
            for (name, endpoint) in &mut service.endpoints {
                let before = endpoint.verdict;
                let observers = all.at(&declared, name);
                let bench = EndpointCheckResults::of(
                    &service.spec,
                    endpoint,
                    observers,
                    &mut tallies,
                    *data.at,
                );
                let after = combine::health(&service.spec, endpoint.verdicts());
                changed.extend(bench.changed().map(|ruling| (name.clone(), ruling.clone())));
                if bench.is_stale(&service.spec, after) {
                    kept.stale.insert(name.clone());
                }
                let holds = bench.rulings.iter().filter_map(|ruling| ruling.held_until);
                kept.held_until = holds.chain(kept.held_until).min();
                endpoint.judge_role(&service.spec, after, observers);
                endpoint.compare_shadows(&service.spec, after, *data.at);
                if after != before {
                    endpoint.verdict = after;
                    endpoint.never_up = logic_version >= NEVER_UP_ENDPOINTS
                        && (before, after) == (Verdict::Unknown, Verdict::Down);
                }
                endpoint.expected_down =
                    downtime.as_ref().is_some_and(|it| it.covers(name, endpoint));
                if after == before {
                    continue;
                }
                if logic_version >= FLAP_DAMPING {
                    let (rules, lasted) = (&service.spec.failover, data.at.since(endpoint.since));
                    let has_failed =
                        (before, after) == (Verdict::Up, Verdict::Down) && !endpoint.expected_down;
                    endpoint.flaps = endpoint.flaps.after(rules, lasted, has_failed);
                }
                endpoint.since = *data.at;
                let probed_at = probed_at(&service.spec, endpoint, logic_version);
                let probed_at = probed_at.filter(|_| logic_version >= VERDICT_PROBE_TIME);
                endpoint.probed_at = probed_at;
                let Some(check) = bench.decisive(&service.spec, after) else { continue };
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
        kept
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
    /// Time until which the check waits for an observer's first result.
    held_until: Option<Timestamp>,
}

impl EndpointCheckResults {
    /// Counts the opinions of every check, and stores the results.
    fn of(
        spec: &Service,
        endpoint: &mut EndpointState,
        observers: Observers<'_>,
        tallies: &mut TallyCache<'_>,
        now: Timestamp,
    ) -> Self {
        let rule = |(check, state): (&CheckName, &mut CheckState)| {
            let was = state.verdict;
            let heartbeat = is_heartbeat(spec, check);
            observers.drop_others(state);
            let tally = if heartbeat { None } else { Some(tallies.tally(observers, state)) };
            let result = tally.and_then(|tally| tally.result);
            let fresh = tally.is_none_or(|tally| !tally.stale);
            let held_until = state.update(spec, observers, result, fresh, now);
            Ruling {
                check: check.clone(),
                verdict: state.verdict,
                was,
                heartbeat,
                fresh,
                held_until,
            }
        };
        Self { rulings: endpoint.checks.iter_mut().map(rule).collect() }
    }

    /// Returns the results that opinions changed.
    fn changed(&self) -> impl Iterator<Item = &Ruling> {
        self.rulings.iter().filter(|ruling| ruling.verdict != ruling.was)
    }

    /// Returns `true` if the endpoint's verdict does not follow from the fresh checks alone.
    fn is_stale(&self, spec: &Service, verdict: Verdict) -> bool {
        let fresh = self.rulings.iter().filter(|ruling| ruling.fresh);
        combine::health(spec, fresh.map(|ruling| (&ruling.check, ruling.verdict))) != verdict
    }

    /// Returns the required check that decided the endpoint's verdict.
    ///
    /// It is one that opinions changed, else one with heartbeats, else the first that agrees.
    fn decisive(&self, spec: &Service, verdict: Verdict) -> Option<CheckName> {
        let agrees =
            |ruling: &&Ruling| ruling.verdict == verdict && spec.is_required(&ruling.check);
        let agreeing = || self.rulings.iter().filter(agrees);
        let changed = self.changed().find(agrees);
        let found = changed.or(agreeing().find(|ruling| ruling.heartbeat)).or(agreeing().next());
        found.map(|ruling| ruling.check.clone())
    }
}

/// Counts the opinions on a copy of an endpoint, and returns the verdict that it would get.
pub(crate) fn recount(
    spec: &Service,
    copy: &mut EndpointState,
    observers: Observers<'_>,
    now: Timestamp,
) -> Verdict {
    EndpointCheckResults::of(spec, copy, observers, &mut TallyCache::new(spec), now);
    combine::health(spec, copy.verdicts())
}

pub(crate) fn is_heartbeat(spec: &Service, check: &CheckName) -> bool {
    spec.checks.iter().any(|c| c.name == *check && matches!(c.kind, CheckKind::Heartbeat(_)))
}

/// Returns the time of the first probe that showed the verdict that an endpoint has just got.
///
/// An endpoint is down from the time at which enough checks failed, and up likewise. An
/// observer whose clock is ahead of its own report counts only if no other one does.
pub(crate) fn probed_at(
    spec: &Service,
    endpoint: &EndpointState,
    logic_version: u32,
) -> Option<Timestamp> {
    let (verdict, now) = (endpoint.verdict, endpoint.since);
    let state = if verdict == Verdict::Up { ObserverState::Up } else { ObserverState::Down };
    let agreeing = endpoint.required_checks(spec).filter(|(_, check)| check.verdict == verdict);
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
    let (mut times, needed): (Vec<Timestamp>, _) = match verdict {
        Verdict::Down => (probes.flatten().collect(), spec.failures_needed()),
        Verdict::Up => (probes.map(|probe| probe.unwrap_or(now)).collect(), spec.passes_needed()),
        Verdict::Unknown => return None,
    };
    times.sort_unstable();
    times.truncate(needed);
    times.pop().map(|at| at.clamp(now.before(LOOK_BACK), now))
}

/// Returns the region in which an opinion counts; `None` if it is void, or not of an observer.
pub(crate) fn counted_region<'a>(
    agents: &'a BTreeMap<AgentId, AgentState>,
    agent: AgentId,
    opinion: &OpinionState,
) -> Option<&'a RegionName> {
    let state = agents.get(&agent)?;
    (state.agent.observer && !opinion.is_void(state.void_through)).then_some(&state.agent.region)
}

/// Returns the opinions of the configured observers that have one.
pub(crate) fn evidence_of(
    check: &CheckState,
    agents: &BTreeMap<AgentId, AgentState>,
) -> Vec<Evidence> {
    let evidence = |(agent, opinion): (&AgentId, &OpinionState)| {
        Some(Evidence {
            agent: *agent,
            region: counted_region(agents, *agent, opinion)?.clone(),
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
