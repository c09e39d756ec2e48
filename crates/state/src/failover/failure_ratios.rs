//! Partial failure: the failure ratio on which observers agree, and the ejections that follow.
//!
//! An ejected endpoint keeps the verdict up. Only the selection treats it as down, so leaving it
//! passes the same gates as any failover.
//!
//! An ejected endpoint may look clean only because it has no traffic, or because its ratio restarted
//! at zero with an observer or a changed check. It is therefore on probation for one hold-down. It
//! stays out of the answer meanwhile, and any ratio above zero counts as at least the limit.
//! Probation ends early if the endpoint is needed.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;

use holdfast_failover::decision::EndpointHealth;
use holdfast_failover::ejection::{self, EjectionCandidate};
use holdfast_failover::intent::{Intent, Precedence};
use holdfast_failover::observation::ObserverState;
use holdfast_failover::pipeline::{pin_in_force, strongest_avoiding_intent};
use holdfast_failover::quorum::Verdict;
use holdfast_types::id::{AgentId, EndpointName};
use holdfast_types::spec::{AddressFamily, Service};
use holdfast_types::time::Timestamp;

use super::observers::Observers;
use crate::log::event::Event;
use crate::pipeline::ApplyContext;
use crate::{CheckState, EndpointState, ServiceState};

impl Observers<'_> {
    /// Returns the highest failure ratio that a quorum sees, by the rule for a verdict of down.
    pub(super) fn failure_percent(self, spec: &Service, check: &CheckState) -> u8 {
        let has_quorum = |percent: &u8| self.agree_on_ratio(spec, check, *percent, |_| false);
        let reported = check.opinions.values().map(|opinion| opinion.failure_percent);
        reported.filter(|percent| *percent > 0).filter(has_quorum).max().unwrap_or(0)
    }

    /// Returns `true` if a quorum sees this failure ratio, even if some observers see no failure.
    pub(super) fn agree_on_ratio(
        self,
        spec: &Service,
        check: &CheckState,
        percent: u8,
        is_assumed_clean: impl Fn(&AgentId) -> bool,
    ) -> bool {
        let tally = self.tally_by(&spec.quorum, &|agent| {
            if is_assumed_clean(agent) {
                return Some(ObserverState::Up);
            }
            let opinion = check.opinions.get(agent)?;
            Some(match opinion.state {
                ObserverState::Up if opinion.failure_percent >= percent => ObserverState::Down,
                state => state,
            })
        });
        tally.result == Some(Verdict::Down)
    }
}

impl EndpointState {
    /// Returns the failure ratio that enough required checks reach to fail the endpoint.
    fn failure_percent(&self, spec: &Service) -> u8 {
        let percents = self.required_checks(spec).map(|(_, check)| match check.verdict {
            Verdict::Down => 100,
            Verdict::Up | Verdict::Unknown => check.failure_percent,
        });
        let mut percents: Vec<u8> = percents.filter(|percent| *percent > 0).collect();
        percents.sort_unstable();
        percents.into_iter().nth_back(spec.failures_needed().saturating_sub(1)).unwrap_or(0)
    }

    /// Returns the end of the endpoint's probation, unless it has passed.
    fn probation_end(&self, spec: &Service, now: Timestamp) -> Option<Timestamp> {
        let end = self.reinstated_at? + spec.failover.hold_down;
        (self.looked_clean && now < end).then_some(end)
    }

    /// Returns `true` if the endpoint is down or ejected.
    pub(crate) fn is_down_or_ejected(&self) -> bool {
        self.verdict == Verdict::Down || self.ejected
    }

    /// Returns `true` if the endpoint is down, or fails some of its probes.
    pub(crate) fn is_down_or_failing_probes(&self) -> bool {
        self.verdict == Verdict::Down || self.checks.values().any(|it| it.failure_percent > 0)
    }
}

impl ServiceState {
    /// Ejects and reinstates endpoints, and marks the ejected ones as down for the selection.
    ///
    /// Returns the earliest end of an ejected endpoint's probation.
    pub(super) fn apply_ejections(
        &mut self,
        work: &mut ApplyContext<'_>,
        footings: &mut BTreeMap<EndpointName, EndpointHealth>,
        records: &[Intent],
        at: Timestamp,
    ) -> Option<Timestamp> {
        self.end_probation_of_served_endpoints();
        let chosen = self.choose_ejections(footings, records, at);
        let mut recheck = None;
        for (name, endpoint) in &mut self.endpoints {
            if !chosen.contains(name) && !endpoint.ejected && endpoint.reinstated_at.is_none() {
                continue;
            }
            let Some(footing) = footings.get_mut(name) else { continue };
            // An endpoint that fails many probes is down now and then, which ends no ejection.
            let is_down = endpoint.verdict == Verdict::Down;
            let ejected = chosen.contains(name) || endpoint.ejected && is_down;
            let failure_percent = endpoint.failure_percent(&self.spec);
            if ejected != endpoint.ejected {
                endpoint.ejected = ejected;
                if !ejected {
                    endpoint.reinstated_at = Some(at);
                    endpoint.looked_clean = true;
                }
                let event =
                    Event::EjectionChanged { endpoint: name.clone(), ejected, failure_percent };
                work.emit_as_group(Some(&self.spec.id), event);
            }
            if ejected {
                footing.judged = Verdict::Down;
                recheck = recheck.into_iter().chain(endpoint.probation_end(&self.spec, at)).min();
            } else if let Some(reinstated_at) = endpoint.reinstated_at {
                // One that fails probes and is not ejected is needed.
                endpoint.looked_clean &= is_down || failure_percent == 0;
                footing.up_since = footing.up_since.map(|since| since.max(reinstated_at));
                footing.flapping |= endpoint.probation_end(&self.spec, at).is_some();
            }
        }
        recheck
    }

    /// An endpoint that had to be served early is judged like any other.
    fn end_probation_of_served_endpoints(&mut self) {
        for (name, endpoint) in &mut self.endpoints {
            if endpoint.looked_clean {
                endpoint.looked_clean =
                    !self.selection.served.iter().any(|it| it.endpoint == *name);
            }
        }
    }

    fn choose_ejections(
        &self,
        footings: &BTreeMap<EndpointName, EndpointHealth>,
        records: &[Intent],
        now: Timestamp,
    ) -> BTreeSet<EndpointName> {
        let Some(limit) = self.spec.failover.max_failure_percent else { return BTreeSet::new() };
        if !self
            .endpoints
            .values()
            .any(|one| one.verdict == Verdict::Up && one.is_down_or_failing_probes())
        {
            return BTreeSet::new();
        }
        let pin = pin_in_force(&self.spec, records).map(|(_, pool)| &pool.name);
        let allowed =
            self.spec.endpoints().filter(|(pool, _)| pin.is_none_or(|it| *it == pool.name));
        let candidates = allowed.filter_map(|(pool, endpoint)| {
            footings
                .get(&endpoint.name)
                .filter(|it| it.judged == Verdict::Up && it.forced.is_none())?;
            // What a manual failover has left can still replace its failing target.
            let avoided_by = strongest_avoiding_intent(records, &pool.name, &endpoint.name);
            if avoided_by.is_some_and(|record| record.precedence() != Precedence::Failover) {
                return None;
            }
            let state = self.endpoints.get(&endpoint.name)?;
            let measured = state.failure_percent(&self.spec);
            let has_relapsed = measured > 0 && state.probation_end(&self.spec, now).is_some();
            Some(EjectionCandidate {
                pool,
                name: &endpoint.name,
                families: AddressFamily::ALL.map(|it| self.hosts.has(&endpoint.address, it)),
                failure_percent: if has_relapsed { measured.max(limit) } else { measured },
                is_ejected: state.ejected && measured > 0 || has_relapsed,
            })
        });
        ejection::ejected_endpoints(&self.spec, &candidates.collect::<Vec<_>>())
    }
}
