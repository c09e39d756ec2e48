//! `RecordObservations`: records the opinions in an observer's report.
//!
//! A report of a later boot replaces all older opinions of the observer. A page of a digest
//! replaces the opinions in its range. An observer counts as heard after the last page of a
//! complete digest. A report that is older than the last one, or of an earlier boot, is refused. An
//! opinion on a declaration that has changed is ignored. A repeated opinion changes nothing but its
//! signature, so periodic digests cause no decisions.

use alloc::boxed::Box;
use alloc::collections::BTreeSet;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::ops::{Bound, RangeBounds};

use holdfast_failover::latency::{band, micros};
use holdfast_failover::observation::{Extent, Observation, ObserverState, Report, Target};
use holdfast_failover::sample::Failure;
use holdfast_failover::vote_signature::SignedVote;
use holdfast_types::id::{AgentId, CheckName, EndpointName, ServiceId};
use holdfast_types::logic_version::{EXACT_LATENCY, FIRST_RESULTS, LATEST_FAILURE_CAUSE};
use holdfast_types::spec::EndpointIndex;

use crate::failover::observers::Observers;
use crate::failover::sweeps::SweepScope;
use crate::log::command::{Rejection, Reply};
use crate::log::event::Event;
use crate::pipeline::{ApplyContext, Touch};
use crate::validate::not_found;
use crate::{AgentState, CheckState, OpinionState, State};

impl State {
    pub(crate) fn record_observations(
        &mut self,
        work: &mut ApplyContext<'_>,
        report: &Report,
    ) -> Result<Reply, Rejection> {
        let now = self.data.at;
        let grants_grace = self.data.logic_version >= FIRST_RESULTS;
        let Some(state) = self.data.unindexed().agents.get_mut(&report.agent) else {
            return Err(not_found("agent", report.agent));
        };
        let same_boot = state.boot == Some(report.boot);
        let (last_report, void_through) = (state.last_report(), state.void_through);
        let declines_probes = state.declines_probes();
        accept(state, report)?;
        // An observer that was silenced has lost its opinions here: only its whole digest makes it heard again.
        let before = state.agent.heard;
        if grants_grace && !same_boot && before.is_some() && !declines_probes {
            state.start_grace(now);
        }
        let heard = before.filter(|boot| *boot == report.boot);
        state.agent.heard = if state.turn_page(report) { Some(report.boot) } else { heard };
        if state.agent.heard != before {
            self.published.mark_agents();
            if state.agent.heard.is_some() {
                work.emit_as_group(None, Event::ObserverHeard { agent: report.agent });
            }
            self.sweep(work, SweepScope::Selecting);
        }
        let spreads_work = self.spreads_work();
        if spreads_work && !same_boot && last_report.is_some() {
            self.void_reports(report.agent, last_report);
        }
        // Its other opinions are void already, and a search for them would visit every service.
        let is_voided = spreads_work && (!same_boot || declines_probes);
        let replaces = !is_voided && (!same_boot || matches!(report.extent, Extent::Page { .. }));
        let mut said = BTreeSet::new();
        let mut votes = self.take_ballot(work, report).into_iter();
        for of_service in report.observations.chunk_by(|a, b| a.target.service == b.target.service)
        {
            let id = &of_service[0].target.service;
            if self.drop_void_opinions(id) {
                work.touch(id, Touch::Observed);
            }
            let spec = self.data.services.get(id).map(|service| service.spec.clone());
            let declared = spec.as_deref().map(EndpointIndex::new);
            for observation in of_service {
                let is_down = observation.state == ObserverState::Down;
                let vote = if is_down { votes.next() } else { None };
                if self.record(work, report, declared.as_ref(), observation, vote) && replaces {
                    said.insert(parts(&observation.target));
                }
            }
        }
        if !replaces {
            return Ok(Reply::Done);
        }
        if !same_boot {
            self.void_opinions(work, report.agent, .., |target, _| !said.contains(&target));
        } else if let Extent::Page { after, last } = &report.extent {
            let after = after.as_ref();
            let through = report.observations.last().map(|o| &o.target).or(after);
            let begin = after.map_or(Bound::Unbounded, |after| Bound::Included(&after.service));
            let end = through.filter(|_| !last);
            let end = end.map_or(Bound::Unbounded, |through| Bound::Included(&through.service));
            self.void_opinions(work, report.agent, (begin, end), |target, opinion| {
                let covered = after.map(parts) < Some(target)
                    && (*last || Some(target) <= through.map(parts));
                covered && !said.contains(&target) && !opinion.is_void(void_through)
            });
        }
        Ok(Reply::Done)
    }

    /// Records one opinion, and returns `true` if its target is declared.
    fn record(
        &mut self,
        work: &mut ApplyContext<'_>,
        report: &Report,
        declared: Option<&EndpointIndex<'_>>,
        observation: &Observation,
        vote: Option<Arc<SignedVote>>,
    ) -> bool {
        let target = &observation.target;
        let service = self.data.services.get(&target.service);
        let endpoint = service.and_then(|service| service.endpoints.get(&target.endpoint));
        let check = endpoint
            .and_then(|endpoint| endpoint.checks.get(&target.check))
            .filter(|check| check.fingerprint == observation.fingerprint);
        let is_left_out = declared.is_some_and(|declared| {
            Observers::for_indexed_endpoint(&self.data, declared, &target.endpoint)
                .leaves_out(report.agent)
        });
        let Some(check) = check.filter(|_| !is_left_out) else { return false };
        let known = check.opinions.get(&report.agent);
        let follows_causes = self.data.logic_version >= LATEST_FAILURE_CAUSE;
        let keeps_latency = self.data.logic_version >= EXACT_LATENCY;
        let latency_us = keeps_latency.then(|| micros(observation.latency));
        let same_detail = |known: &OpinionState| {
            known.latency_us == latency_us
                && (!follows_causes || known.failure.as_deref() == observation.failure.as_ref())
        };
        if known.is_some_and(|known| says_again(known, report, observation) && same_detail(known)) {
            if let Some(vote) = vote {
                self.renew_vote(work, target, vote);
            }
            return true;
        }
        let before = known.map(|known| known.state).unwrap_or_default();
        self.note_opinion(target, Some(report.agent), before, observation.state);
        let opinion = OpinionState {
            state: observation.state,
            failure: observation.failure.clone().map(Box::new),
            since: observation.since,
            band: band(observation.latency),
            latency_us,
            sequence: report.sequence,
            boot: report.boot,
            recorded_at: self.data.at,
            abstention: observation.abstention.clone().map(Box::new),
            vote,
            role: observation.role,
            drill_fault: observation.drill_fault,
            failure_percent: observation.failure_percent,
        };
        self.change_check(target, |check| check.opinions.insert(report.agent, opinion));
        work.touch(&target.service, Touch::Observed);
        true
    }

    /// Gives a known opinion a newer signature. Only its first one changes what readers see.
    fn renew_vote(&mut self, work: &mut ApplyContext<'_>, target: &Target, vote: Arc<SignedVote>) {
        let agent = vote.ballot.agent;
        let before =
            self.change_check(target, |check| check.opinions.get_mut(&agent)?.vote.replace(vote));
        if before.flatten().is_none() {
            work.touch(&target.service, Touch::Observed);
        }
    }

    /// Changes the data of a check; `None` if there is no such check.
    fn change_check<R>(
        &mut self,
        target: &Target,
        change: impl FnOnce(&mut CheckState) -> R,
    ) -> Option<R> {
        let changed = self.change_service(&target.service, |service, _| {
            let endpoint = service.endpoints.get_mut(&target.endpoint)?;
            endpoint.checks.get_mut(&target.check).map(change)
        });
        changed.flatten()
    }

    /// Removes an observer's opinions on a range of services, as far as `which` selects them.
    pub(crate) fn void_opinions<'a>(
        &mut self,
        work: &mut ApplyContext<'_>,
        agent: AgentId,
        among: impl RangeBounds<&'a ServiceId>,
        which: impl Fn((&ServiceId, &EndpointName, &CheckName), &OpinionState) -> bool,
    ) {
        let mut voided = Vec::new();
        let from = self.data.services.iter_from(among.start_bound().cloned());
        let end = among.end_bound().cloned();
        let within = |id: &ServiceId| match end {
            Bound::Unbounded => true,
            Bound::Included(end) => id <= end,
            Bound::Excluded(end) => id < end,
        };
        for (id, service) in from.take_while(|(id, _)| within(id)) {
            let endpoints = service.endpoints.iter();
            let checks =
                endpoints.flat_map(|(name, e)| e.checks.iter().map(move |(c, s)| (name, c, s)));
            for (endpoint, check, state) in checks {
                let opinion = state.opinions.get(&agent);
                if let Some(opinion) = opinion.filter(|o| which((id, endpoint, check), o)) {
                    let (service, endpoint, check) = (id.clone(), endpoint.clone(), check.clone());
                    voided.push((Target { service, endpoint, check }, opinion.state));
                }
            }
        }
        for of_service in voided.chunk_by(|(a, _), (b, _)| a.service == b.service) {
            let id = &of_service[0].0.service;
            self.change_service(id, |service, _| {
                for (target, _) in of_service {
                    let endpoint = service.endpoints.get_mut(&target.endpoint);
                    let check = endpoint.and_then(|it| it.checks.get_mut(&target.check));
                    drop(check.and_then(|check| check.opinions.remove(&agent)));
                }
            });
            work.touch(id, Touch::Observed);
        }
        for (target, before) in voided {
            self.note_opinion(&target, Some(agent), before, ObserverState::Unknown);
        }
    }
}

/// Records the progress of an observer's reports. Errors: this report is too late.
fn accept(state: &mut AgentState, report: &Report) -> Result<(), Rejection> {
    if state.boot == Some(report.boot) {
        if report.sequence <= state.sequence {
            return Err(Rejection::Superseded(alloc::format!(
                "report {} of this boot is recorded already",
                state.sequence
            )));
        }
    } else if state.boot > Some(report.boot) {
        return Err(Rejection::Superseded(alloc::format!(
            "agent {} has been started anew since boot {}",
            report.agent,
            report.boot
        )));
    } else {
        state.boot = Some(report.boot);
        state.paged = None;
    }
    state.sequence = report.sequence;
    Ok(())
}

impl AgentState {
    /// Records a page, and returns `true` if it completes a digest.
    fn turn_page(&mut self, report: &Report) -> bool {
        let Extent::Page { after, last } = &report.extent else { return false };
        let follows = after.is_none() || *after == self.paged;
        let through = report.observations.last().map(|o| &o.target).or(after.as_ref());
        self.paged = if follows && !last { through.cloned() } else { None };
        follows && *last
    }
}

/// Returns the parts of a target in the order of the state's maps.
fn parts(target: &Target) -> (&ServiceId, &EndpointName, &CheckName) {
    (&target.service, &target.endpoint, &target.check)
}

/// Returns `true` if an observation repeats the known opinion.
fn says_again(known: &OpinionState, report: &Report, observation: &Observation) -> bool {
    let kind = |failure: &Failure| (failure.phase, failure.kind);
    known.boot == report.boot
        && known.state == observation.state
        && known.role == observation.role
        && known.drill_fault == observation.drill_fault
        && known.failure_percent == observation.failure_percent
        && known.since == observation.since
        && known.band == band(observation.latency)
        && known.failure.as_deref().map(kind) == observation.failure.as_ref().map(kind)
        && known.abstention.as_ref().map(|a| a.kind)
            == observation.abstention.as_ref().map(|a| a.kind)
}
