//! One target on the schedule, with its check, its sampler and the time of its next probe.

use std::sync::Arc;
use std::time::Duration;

use holdfast_failover::observation::{ObserverState, Target};
use holdfast_failover::probe_round::RoundPlan;
use holdfast_failover::recovery_time::ProbeLimit;
use holdfast_failover::sample::{AbstentionKind, FailureKind, Finding, Sample};
use holdfast_failover::sampler::{Recorded, Sampler};
use holdfast_types::DnsName;
use holdfast_types::spec::{CheckKind, Endpoint};
use tokio::time::Instant;

use crate::admission::{HostTargetCountGuard, Tenant};
use crate::attempt::{Done, Start};
use crate::batch;
use crate::cadence::{Cadence, GridBase, Seeds};
use crate::concurrency_limit::Lane;
use crate::connection_watch::WatchGuard;
use crate::digest::{LatencyHistory, TargetState};
use crate::drill_fault::{FaultLease, RoundFault, TargetFault};
use crate::identity::ProbeIdentity;
use crate::pacer::Pacing;
use crate::prober::{ProbeSpec, Prober};
use crate::sentinels::SentinelSilence;
use crate::shared_check::SharedCheck;

/// The failures after a sentinel's answer that prove a fault of the endpoint.
///
/// One failure is not enough. After a network failure, the way to the endpoint may return later
/// than that to the sentinel. An answer of the endpoint's host counts at once.
const PROOFS: u8 = 2;
/// An endpoint that works for this long after the sentinels fell silent does not depend on the
/// failed network.
const OUTLIVED: Duration = Duration::from_secs(5);
/// A probe that takes this long is slow, and so is one that times out.
const SLOW: Duration = Duration::from_millis(250);
/// The result of a failing target expires this much later, so that other observers can confirm it.
const FAILURE_EXPIRY_EXTENSION: Duration = Duration::from_secs(60);

/// The declaration of a target: its endpoint and its check.
#[derive(Debug, Clone)]
pub(crate) struct TargetSpec {
    /// The name by which clients ask for the service.
    pub(crate) service: DnsName,
    pub(crate) endpoint: Endpoint,
    pub(crate) needs_ipv4: bool,
    pub(crate) check: SharedCheck,
    /// The mark of the declaration, which every observation of the target carries.
    pub(crate) fingerprint: u64,
}

impl TargetSpec {
    fn into_probe(self, target: &Target) -> Arc<ProbeSpec> {
        let Self { service, endpoint, needs_ipv4, check, .. } = self;
        Arc::new(ProbeSpec {
            target: target.clone(),
            service,
            endpoint,
            needs_ipv4,
            timeout: check.timeout,
            check,
        })
    }
}

/// One target on the schedule.
#[derive(Debug)]
pub(crate) struct Slot {
    /// What its probes ask, which the round under way shares.
    pub(crate) spec: Arc<ProbeSpec>,
    /// These four follow from `spec`. Reading them there would cost each round cache misses.
    pub(crate) tenant: Tenant,
    interval: Duration,
    has_light_check: bool,
    is_command: bool,
    identity: Option<ProbeIdentity>,
    /// True if `identity` is that of the present `spec`.
    is_identified: bool,
    /// Its host, which the scheduler sets before the first probe.
    pub(crate) host: Option<HostTargetCountGuard>,
    /// Its recent latencies and results, from the first probe.
    pub(crate) latencies: Option<Arc<LatencyHistory>>,
    /// The watch on the connection of its last probe, until the next one starts.
    pub(crate) watch: Option<Arc<WatchGuard>>,
    /// When a watch last moved a probe forward, unless the endpoint has been down since.
    hinted_at: Option<Box<Instant>>,
    /// True until the round that a watch moved forward has ended.
    is_hinted: bool,
    pub(crate) lane: Lane,
    /// The limit at which the round under way has waited until the last result expired.
    pub(crate) expired_at_limit: Option<ProbeLimit>,
    /// True from the end of its first round on, when the digest has its observation.
    pub(crate) is_shown: bool,
    fingerprint: u64,
    sampler: Sampler,
    fault: Option<Box<TargetFault>>,
    seeds: Seeds,
    /// True if the service's answers depend on latency.
    pub(crate) steers: bool,
    /// The thresholds of the service's objectives about latency.
    pub(crate) thresholds: Option<Arc<Vec<Duration>>>,
    /// The time at which the next probe is due, or at which the running one was.
    pub(crate) due: Instant,
    pub(crate) running: bool,
    /// Dropped with the slot, which tells a round under way to begin no more probes.
    pub(crate) declared: Arc<()>,
    /// True while the sampler says down.
    pub(crate) down: bool,
    outage: Option<Box<Outage>>,
    /// The start of the last probe that passed.
    passed_at: Option<Instant>,
}

/// The failures of a target. One pass does not end an outage while the sampler says down.
#[derive(Debug)]
struct Outage {
    /// The start of its first failure.
    since: Instant,
    /// The start of the last probe that passed before it.
    worked_until: Option<Instant>,
    /// The end of the last probe that failed, unless one has passed since.
    failed_at: Option<Instant>,
    /// The number of failures that count as proofs, see [`PROOFS`].
    proofs: u8,
}

impl Slot {
    pub(crate) fn new(target: &Target, asked: TargetSpec, seeds: Seeds, base: GridBase) -> Self {
        Self {
            due: Cadence::new(base, seeds, asked.check.interval).first(Instant::now()),
            sampler: Sampler::new(&asked.check),
            fault: None,
            fingerprint: asked.fingerprint,
            tenant: Tenant::of(target.service.namespace()),
            interval: asked.check.interval,
            has_light_check: batch::is_light(&asked.check),
            is_command: matches!(asked.check.kind, CheckKind::Command(_)),
            spec: asked.into_probe(target),
            identity: None,
            is_identified: false,
            host: None,
            latencies: None,
            watch: None,
            hinted_at: None,
            is_hinted: false,
            lane: Lane::Quick,
            expired_at_limit: None,
            is_shown: false,
            seeds,
            steers: false,
            thresholds: None,
            running: false,
            declared: Arc::new(()),
            down: false,
            outage: None,
            passed_at: None,
        }
    }

    /// Tells whether a declaration has the same check of the same address, apart from its times.
    pub(crate) fn asks_the_same(&self, asked: &TargetSpec) -> bool {
        let TargetSpec { endpoint, check, fingerprint, .. } = asked;
        let ProbeSpec { endpoint: known, check: former, .. } = &*self.spec;
        // A check keeps its mark when its secrets are sealed under another key.
        (self.fingerprint == *fingerprint || former.kind.sealed_as(&check.kind) == check.kind)
            && (&known.address, known.port) == (&endpoint.address, endpoint.port)
            && known.probe == endpoint.probe
            && former.address_family == check.address_family
    }

    /// Sets new times and thresholds. True if anything changed.
    pub(crate) fn retune(&mut self, asked: TargetSpec) -> bool {
        let changed = asked.fingerprint != self.fingerprint;
        if changed {
            self.sampler.retune(&asked.check);
            self.fault.iter_mut().for_each(|fault| fault.sampler.retune(&asked.check));
            self.fingerprint = asked.fingerprint;
        }
        self.interval = asked.check.interval;
        self.has_light_check = batch::is_light(&asked.check);
        self.spec = asked.into_probe(&self.spec.target);
        self.is_identified = false;
        changed
    }

    /// Finds the identity of its probes, and adopts the schedule of all targets with that identity.
    pub(crate) fn identify(&mut self, prober: &dyn Prober) {
        if !std::mem::replace(&mut self.is_identified, true) {
            self.identity = prober.identity(&self.spec);
        }
    }

    /// Schedules the first probe of a new target with that of all identical ones that still wait.
    ///
    /// They then record the same samples, so they also share the probes that confirm the result.
    pub(crate) fn align_first_probe_time(&mut self, prober: &dyn Prober, base: GridBase) {
        self.identify(prober);
        if self.identity.is_some() {
            self.due = self.cadence(base).aligned_first_due_time(Instant::now());
        }
    }

    pub(crate) fn identity(&self) -> Option<ProbeIdentity> {
        self.identity
    }

    fn cadence(&self, base: GridBase) -> Cadence {
        let seeds = self.identity.map_or(self.seeds, |identity| Seeds::shared(identity.seed()));
        Cadence::new(base, seeds, self.interval)
    }

    /// Returns when its result is too old, if the round that is due has not started by then.
    pub(crate) fn result_expiry_time(&self) -> Instant {
        let grace =
            if self.failed_at().is_some() { FAILURE_EXPIRY_EXTENSION } else { Duration::ZERO };
        self.due + self.interval * Sampler::MAX_ABSTENTIONS.into() + grace
    }

    pub(crate) fn pacing(&self) -> Pacing {
        if self.sampler.state() == ObserverState::Unknown && self.outage.is_none() {
            Pacing::for_startup_round(self.interval)
        } else {
            Pacing::for_regular_round(self.interval)
        }
    }

    pub(crate) fn state(&self) -> TargetState {
        let detected = self.fault.as_deref().filter(|fault| fault.is_detected());
        TargetState {
            opinion: self.sampler.opinion(),
            fingerprint: self.fingerprint,
            drill_fault: detected.map(|fault| fault.lease.since),
        }
    }

    pub(crate) fn plan(&self) -> RoundPlan {
        self.pacer().plan()
    }

    /// Starts a drill's fault, unless the target has it already.
    pub(crate) fn start_fault(&mut self, lease: FaultLease) {
        if self.fault.as_ref().is_none_or(|fault| fault.lease.since != lease.since) {
            self.fault = Some(Box::new(TargetFault::new(lease, self.sampler.clone())));
        }
    }

    /// Ends a drill's fault. True if there was one.
    pub(crate) fn end_fault(&mut self) -> bool {
        self.fault.take().is_some()
    }

    /// The fault of the next round.
    pub(crate) fn round_fault(&self) -> Option<Box<RoundFault>> {
        let fault = self.undetected_fault()?;
        let gap = self.sampler.hurry().unwrap_or(self.interval);
        Some(Box::new(fault.for_round(self.due, gap)))
    }

    fn undetected_fault(&self) -> Option<&TargetFault> {
        self.fault.as_deref().filter(|fault| !fault.is_detected())
    }

    /// The sampler that plans the rounds.
    fn pacer(&self) -> &Sampler {
        self.undetected_fault().map_or(&self.sampler, |fault| &fault.sampler)
    }

    /// Tells whether its rounds may run in a batch, which adds a little to their latency.
    pub(crate) fn is_light(&self) -> bool {
        !self.steers && self.thresholds.is_none() && self.has_light_check
    }

    /// Begins a burst of probes, unless one is under way.
    pub(crate) fn confirm(&mut self) {
        if !self.running {
            self.sampler.omit_next_probe_from_failure_ratio();
        }
        match self.fault.as_mut().filter(|fault| !fault.is_detected()) {
            Some(fault) => fault.sampler.confirm(),
            None => self.sampler.confirm(),
        }
    }

    /// Moves the next probe forward after a hint of a watch, at most once in an interval.
    pub(crate) fn take_hint(&mut self, now: Instant) {
        let is_recent = self.hinted_at.as_deref().is_some_and(|at| now < *at + self.interval);
        if !is_recent && !self.running && self.pacer().hurry().is_none() {
            (self.due, self.is_hinted) = (self.due.min(now), true);
            self.hinted_at = Some(Box::new(now));
            self.sampler.omit_next_probe_from_failure_ratio();
        }
    }

    pub(crate) fn is_bursting(&self) -> bool {
        self.pacer().is_bursting()
    }

    /// Records the samples of the round that has ended, and schedules the next one.
    pub(crate) fn record(&mut self, done: &Done, now: Instant, base: GridBase) -> Recorded {
        let mut all = Recorded { changed: None, suspect: false };
        if done.was_overtaken {
            self.sampler.record_unanswered_probe();
        }
        for (sample, start) in done.real_samples() {
            let Recorded { changed, suspect } = self.count(sample, start);
            all = Recorded { changed: changed.or(all.changed), suspect: suspect || all.suspect };
        }
        self.fault.take_if(|fault| fault.lease.until <= now);
        if let Some(fault) = self.fault.as_mut().filter(|fault| !fault.is_detected()) {
            all.suspect |= fault.record(done);
        }
        // All observers get the hint. Their requests to confirm must not shorten one another's gaps.
        if std::mem::take(&mut self.is_hinted) && self.failed_at().is_some() {
            self.confirm();
        }
        self.hinted_at.take_if(|_| self.down);
        self.running = false;
        for (sample, _) in &done.samples {
            self.lane = self.lane_after(sample);
            self.expired_at_limit = None;
        }
        self.due = match self.sampler.hurry().or(self.pacer().hurry()) {
            Some(gap) => now.max(done.last_start + gap),
            None => self.cadence(base).following(self.due, now),
        };
        all
    }

    fn count(&mut self, sample: &Sample, start: &Start) -> Recorded {
        let (recorded, began) = (self.sampler.record(sample, start.wall), start.at);
        match &sample.finding {
            Finding::Pass => {
                self.outage.take_if(|_| self.sampler.state() != ObserverState::Down);
                self.outage.iter_mut().for_each(|outage| outage.failed_at = None);
                self.passed_at = Some(began);
            }
            Finding::Fail(failure) => {
                let worked_until = self.passed_at;
                let new = || Outage { since: began, worked_until, failed_at: None, proofs: 0 };
                let outage = self.outage.get_or_insert_with(|| Box::new(new()));
                outage.failed_at = Some(began + sample.latency);
                // A command reports CRITICAL also if this observer is cut off.
                if failure.kind.is_answer() && !self.is_command {
                    outage.proofs = PROOFS;
                } else if start.answered.is_some_and(|at| at >= outage.since) {
                    outage.proofs = outage.proofs.saturating_add(1);
                }
            }
            Finding::Abstain(_) => {}
        }
        if let Some(state) = recorded.changed {
            self.down = state == ObserverState::Down;
        }
        if self.steers || self.thresholds.is_some() {
            let thresholds = self.thresholds.as_deref().map(Vec::as_slice);
            self.sampler.follow_latency(thresholds.unwrap_or_default());
        }
        recorded
    }

    fn lane_after(&self, sample: &Sample) -> Lane {
        let is_slow = sample.latency >= SLOW;
        match &sample.finding {
            _ if is_late(sample) => self.lane,
            Finding::Fail(failure) if is_slow || failure.kind == FailureKind::Timeout => {
                if self.down { Lane::Hanging } else { Lane::Slow }
            }
            _ if is_slow => Lane::Slow,
            _ => Lane::Quick,
        }
    }

    /// Tells whether the failure is proven to be the endpoint's, and not the network's.
    pub(crate) fn is_proven(&self) -> bool {
        self.outage.as_ref().is_some_and(|outage| outage.proofs >= PROOFS)
    }

    /// The start of the first failure of the present outage.
    pub(crate) fn failing_since(&self) -> Option<Instant> {
        self.outage.as_ref().map(|outage| outage.since)
    }

    pub(crate) fn failed_at(&self) -> Option<Instant> {
        self.outage.as_ref()?.failed_at
    }

    /// Tells whether the endpoint still worked long after the sentinels fell silent.
    ///
    /// Then their silence does not explain the endpoint's failure.
    pub(crate) fn outlived(&self, silence: Option<SentinelSilence>) -> bool {
        let both = silence.zip(self.outage.as_ref().and_then(|outage| outage.worked_until));
        both.is_some_and(|(silence, worked)| worked > silence.since + OUTLIVED)
    }

    /// Schedules the next probe again after the times of a waiting slot have changed.
    pub(crate) fn reschedule(&mut self, now: Instant, base: GridBase) {
        self.due = self.due.min(self.cadence(base).after(now));
    }
}

fn is_late(sample: &Sample) -> bool {
    matches!(&sample.finding, Finding::Abstain(why) if why.kind == AbstentionKind::Late)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_exists_for_each_target_is_small() {
        assert!(size_of::<Slot>() <= 344, "{}", size_of::<Slot>());
        assert!(size_of::<ProbeSpec>() <= 176, "{}", size_of::<ProbeSpec>());
    }
}
