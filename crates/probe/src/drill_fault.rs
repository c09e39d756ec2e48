//! Makes probes fail for a drill, so that the drill measures how long detection takes.
//!
//! ```text
//!  real probe ─┬─ fails or abstains ─────────────────────────────▶ both samplers
//!              └─ passes ─┬──────────────────────────────────────▶ the target's sampler
//!                         └─ a timeout or a refusal in its place ─▶ the fault's sampler
//! ```
//!
//! The fault's sampler starts as a copy of the target's, and paces the probes until it says down.
//! The target's own sampler sees only real results. So a real failure is still found, and a drill
//! never makes an observer doubt its network.
//!
//! A failure causes retries and overlapping probes, which a healthy server would have to serve. So
//! for one interval after a real pass, these are not sent, and only their failure is injected.
//!
//! A probe keeps its slots until the injected timeout, so limits delay a drill as they would a real
//! outage. The lease runs on the monotonic clock, and ends without a leader.

use std::sync::{Arc, OnceLock};
use std::time::Duration;

use holdfast_failover::observation::{ObserverState, Target};
use holdfast_failover::placement::ProbeFault;
use holdfast_failover::sample::{Failure, FailureKind, Finding, Phase, Sample};
use holdfast_failover::sampler::Sampler;
use holdfast_failover::status::ServiceStatus;
use holdfast_types::Timestamp;
use tokio::time::{Instant, sleep_until};

use crate::attempt::{Done, Start};
use crate::cpu_starvation::Pace;
use crate::probe_queue::{ProbeQueue, Services, SlotId};
use crate::prober::within;

/// A fault as this observer applies it.
#[derive(Debug, Clone, Copy)]
pub(crate) struct FaultLease {
    /// The start of the fault in group time, which identifies it.
    pub(crate) since: Timestamp,
    pub(crate) until: Instant,
    refuse: bool,
}

impl FaultLease {
    /// The remaining time counts from the service's last decision, so no wall clock matters.
    fn of(fault: &ProbeFault, status: &ServiceStatus) -> Self {
        let remaining = fault.until.since(fault.since.max(status.decided_at));
        Self { since: fault.since, until: Instant::now() + remaining, refuse: fault.refuse }
    }
}

/// A fault on one target, with the check result that it leads to.
#[derive(Debug)]
pub(crate) struct TargetFault {
    pub(crate) lease: FaultLease,
    pub(crate) sampler: Sampler,
    /// The start and latency of the last real probe under this fault, if it passed.
    last_pass: Option<(Instant, Duration)>,
}

impl TargetFault {
    pub(crate) fn new(lease: FaultLease, sampler: Sampler) -> Self {
        Self { lease, sampler, last_pass: None }
    }

    /// Records a round. Returns `true` if the other observers should probe at once.
    pub(crate) fn record(&mut self, done: &Done) -> bool {
        if let Some((real, start)) = done.real_samples().last() {
            self.last_pass = (real.finding == Finding::Pass).then_some((start.at, real.latency));
        }
        let mut suspect = false;
        for (sample, start) in &done.samples {
            suspect |= self.sampler.record(sample, start.wall).suspect;
        }
        suspect
    }

    /// Returns the fault of a round that is due, at a target that needs a real probe every `gap`.
    pub(crate) fn for_round(&self, due: Instant, gap: Duration) -> RoundFault {
        let recent = self.last_pass.filter(|(at, _)| due < self.lease.until.min(*at + gap));
        let recent_latency = recent.map(|(_, latency)| latency);
        RoundFault { lease: self.lease, recent_latency, replaced: OnceLock::new() }
    }

    /// Returns `true` once `fall` probes have failed. From then on, probes are left alone.
    pub(crate) fn is_detected(&self) -> bool {
        self.sampler.state() == ObserverState::Down
    }
}

/// The start of a fault, whether it refuses connections, and whether the round sends a probe.
pub(crate) type FaultIdentity = (Timestamp, bool, bool);

/// A fault during one round of probes.
#[derive(Debug)]
pub(crate) struct RoundFault {
    lease: FaultLease,
    /// The latency of a pass that is so recent that this round sends nothing.
    recent_latency: Option<Duration>,
    /// The first pass that was replaced, which would have ended the round.
    replaced: OnceLock<(Sample, Start)>,
}

impl RoundFault {
    /// Returns a value that is equal for faults that can share a round.
    pub(crate) fn identity(&self) -> FaultIdentity {
        (self.lease.since, self.lease.refuse, self.recent_latency.is_none())
    }

    /// Runs `probe` unless the target has just passed, and replaces a pass with a failure.
    pub(crate) async fn apply(
        &self,
        probe: impl Future<Output = Sample>,
        start: Start,
        timeout: Duration,
        pace: &Arc<Pace>,
    ) -> Sample {
        let fails_after = |latency| if self.lease.refuse { latency } else { timeout };
        let replaced_latency = self.replaced.get().map(|(pass, _)| pass.latency);
        if let Some(latency) = self.recent_latency.or(replaced_latency) {
            return self.fail(start, fails_after(latency), pace).await;
        }
        let real = probe.await;
        let latency = fails_after(real.latency);
        if real.finding != Finding::Pass || start.at + latency > self.lease.until {
            return real;
        }
        self.replaced.get_or_init(|| (real, start));
        self.fail(start, latency, pace).await
    }

    /// Returns the injected failure at the time of a real one.
    async fn fail(&self, start: Start, latency: Duration, pace: &Arc<Pace>) -> Sample {
        let kind = if self.lease.refuse {
            sleep_until(start.at + latency).await;
            FailureKind::Refused
        } else {
            // CPU starvation extends this deadline as it does a real one.
            let remaining = latency.saturating_sub(start.at.elapsed());
            within(remaining, &pace.watch(), std::future::pending()).await;
            FailureKind::Timeout
        };
        let failure = Failure::new(Phase::Connect, kind, "injected by a drill");
        Sample { finding: Finding::Fail(failure), latency, role: None }
    }

    /// Returns the real samples of the round, or `None` if no failure was injected.
    pub(crate) fn real_samples(&self) -> Option<Box<[(Sample, Start)]>> {
        let replaced = self.replaced.get();
        let has_injected = replaced.is_some() || self.recent_latency.is_some();
        has_injected.then(|| replaced.into_iter().cloned().collect())
    }
}

/// Follows the faults in successive views.
#[derive(Debug, Default)]
pub(crate) struct FaultTracker {
    known: Services,
}

impl FaultTracker {
    /// Starts and ends faults on the targets of changed services. Returns the targets whose fault ended.
    pub(crate) fn follow(&mut self, services: &Services, board: &mut ProbeQueue) -> Vec<SlotId> {
        let known = std::mem::replace(&mut self.known, services.clone());
        let mut ended = Vec::new();
        for (_, old, new) in known.differences(services) {
            let is_drilled = old.into_iter().chain(new).any(|it| it.guidance.probe_fault.is_some());
            if let Some(status) = new.filter(|_| is_drilled) {
                update_targets(status, board, &mut ended);
            }
        }
        ended
    }
}

fn update_targets(status: &ServiceStatus, board: &mut ProbeQueue, ended: &mut Vec<SlotId>) {
    for (_, endpoint) in status.spec.endpoints() {
        let fault = status.guidance.probe_fault.as_deref();
        let fault = fault.filter(|fault| fault.endpoints.contains(&endpoint.name));
        for check in &status.spec.checks {
            let target = Target {
                service: status.spec.id.clone(),
                endpoint: endpoint.name.clone(),
                check: check.name.clone(),
            };
            let Some(id) = board.id_of(&target) else { continue };
            let Some(slot) = board.slot_mut(id) else { continue };
            match fault.filter(|_| check.is_required()) {
                Some(fault) => slot.start_fault(FaultLease::of(fault, status)),
                None => ended.extend(slot.end_fault().then_some(id)),
            }
        }
    }
}
