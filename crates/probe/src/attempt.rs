//! Runs one round of probes ([`ProbeRound`]) of a target that is due.
//!
//! The first probe is paced, and waits if a limit is full. An overlapping probe never waits: it is
//! left out unless every limit has slots to spare.

use std::panic::AssertUnwindSafe;
use std::pin::pin;
use std::sync::{Arc, Weak};
use std::task::{Context, Poll};
use std::time::Duration;

use futures_util::FutureExt as _;
use holdfast_failover::probe_round::{ProbeRound, RoundPlan};
use holdfast_failover::recovery_time::ProbeLimit;
use holdfast_failover::sample::{Abstention, AbstentionKind, Finding, Sample};
use holdfast_types::Timestamp;
use holdfast_types::seam::Clock;
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep_until, timeout_at};

use crate::admission::{AdmissionLimits, AdmissionScope, Tenant};
use crate::concurrency_limit::{ConcurrencyLimit, Lane, Permits, queue_index_for_interval};
use crate::cpu_starvation::Pace;
use crate::descriptors::sockets_per_probe;
use crate::drill_fault::RoundFault;
use crate::metrics::Meters;
use crate::pacer::{Pacing, run_with_start_permit};
use crate::probe_queue::SlotId;
use crate::prober::{ProbeSpec, Prober};
use crate::scheduler::{ConfirmHandle, at};
use crate::sentinels::Sentinels;

const OVERLOADED: &str = "this host is overloaded: the probe could not start in time";

/// What was known when a probe began.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Start {
    pub(crate) at: Instant,
    pub(crate) wall: Timestamp,
    /// The start of the last attempt that a sentinel had answered.
    pub(crate) answered: Option<Instant>,
}

/// A round that has ended.
#[derive(Debug)]
pub(crate) struct Done {
    pub(crate) id: SlotId,
    /// The samples that count.
    pub(crate) samples: Vec<(Sample, Start)>,
    /// When its last probe began.
    pub(crate) last_start: Instant,
    /// True if its first probe was overdue. Then all observers have been asked to look.
    pub(crate) was_overdue: bool,
    /// True if a later probe passed before the first one did.
    pub(crate) was_overtaken: bool,
    /// The limit at which its first probe waited for more than a timeout.
    pub(crate) delayed_by: Option<ProbeLimit>,
    /// The real samples, if a drill has injected failures into `samples`.
    real: Option<Box<[(Sample, Start)]>>,
}

impl Done {
    /// The samples that would count without a drill's fault.
    pub(crate) fn real_samples(&self) -> &[(Sample, Start)] {
        self.real.as_deref().unwrap_or(&self.samples)
    }
}

/// What all attempts of a scheduler use.
pub(crate) struct AttemptContext {
    pub(crate) prober: Arc<dyn Prober>,
    pub(crate) clock: Arc<dyn Clock>,
    pub(crate) sentinels: Arc<dyn Sentinels>,
    pub(crate) agent: AdmissionScope,
    pub(crate) sockets: Arc<ConcurrencyLimit>,
    /// Takes the rounds that still wait when their target's result expires, each at most once.
    pub(crate) expired: mpsc::UnboundedSender<(SlotId, ProbeLimit)>,
    pub(crate) meters: Meters,
    /// Measures CPU starvation for the timeouts that drills inject.
    pub(crate) pace: Arc<Pace>,
    /// Takes the targets that all observers should look at.
    pub(crate) overdue: ConfirmHandle,
}

/// A round that is due.
pub(crate) struct Attempt {
    pub(crate) id: SlotId,
    pub(crate) spec: Arc<ProbeSpec>,
    pub(crate) plan: RoundPlan,
    pub(crate) due: Instant,
    /// When the target's result is too old, if the round still waits.
    pub(crate) expires: Instant,
    pub(crate) pacing: Pacing,
    pub(crate) tenant: Tenant,
    pub(crate) lane: Lane,
    /// True if the target's last probe failed.
    pub(crate) is_failing: bool,
    pub(crate) host: Arc<AdmissionScope>,
    /// Gone once the target is removed.
    pub(crate) declared: Weak<()>,
    pub(crate) means: Arc<AttemptContext>,
    pub(crate) fault: Option<Box<RoundFault>>,
}

impl Attempt {
    pub(crate) async fn run(self) -> Done {
        if self.due.elapsed() > self.spec.check.interval / 2 {
            let sample = abstained(AbstentionKind::Late, OVERLOADED);
            self.means.meters.started(self.due.elapsed());
            self.means.meters.finished(self.spec.check.kind.label(), &sample);
            return self.build_result(vec![(sample, self.start())], Instant::now());
        }
        let at_host = self.host.turn(self.pacing, self.due).await;
        let at_agent = self.means.agent.turn(self.pacing, self.due).await;
        let round = pin!(self.run_within_limits());
        let round = pin!(run_with_start_permit(at_agent, round));
        run_with_start_permit(at_host, round).await
    }

    async fn run_within_limits(&self) -> Done {
        let sockets = sockets_per_probe(self.spec.endpoint.probed().0);
        let scopes = [&*self.host, &self.means.agent];
        let limits = AdmissionLimits::new(scopes, self.tenant, &self.means.sockets, sockets);
        let (permits, full) = match limits.try_acquire(self.lane) {
            Ok(permits) => (permits, None),
            Err(full) => (Box::pin(self.wait_for_slots(&limits, full)).await, Some(full)),
        };
        let start = self.start();
        if full.is_some() && self.is_target_removed() {
            return self.build_result(Vec::new(), start.at);
        }
        let lateness = start.at - self.due;
        self.means.meters.started(lateness);
        let delayed_by = full.filter(|_| lateness > self.plan.timeout);
        Done { delayed_by, ..self.round(start, permits, &limits).await }
    }

    /// Keeps its position in the queue however long it takes, so every target gets its turn.
    async fn wait_for_slots<'a>(
        &self,
        limits: &'a AdmissionLimits<'_>,
        full: ProbeLimit,
    ) -> Permits<'a> {
        let mut acquired =
            pin!(limits.acquire(self.lane, queue_index_for_interval(self.spec.check.interval)));
        if let Ok(permits) = timeout_at(self.expires, &mut acquired).await {
            return permits;
        }
        // This fails only while the scheduler stops.
        let _ = self.means.expired.send((self.id, full));
        acquired.await
    }

    async fn round<'a>(
        &self,
        first: Start,
        permits: Permits<'a>,
        limits: &'a AdmissionLimits<'_>,
    ) -> Done {
        let mut round = ProbeRound::new(self.plan);
        let mut open = vec![Box::pin(self.probe((0, self.plan.timeout), first, permits))];
        let mut last_start = first.at;
        let mut was_overdue = false;
        let mut overdue = self.plan.overdue.map(|after| first.at + after);
        loop {
            let joins = round.joins_at().filter(|_| was_overdue);
            // A probe that began late puts the next one off.
            let soonest = last_start + self.spec.check.confirm;
            let joins = joins.map(|after| soonest.max(first.at + after));
            tokio::select! {
                biased;
                (place, sample, start) = next_of(&mut open) => {
                    let was_overtaken = place > 0 && sample.finding == Finding::Pass;
                    if let Some(samples) = round.end(place, sample, start) {
                        return Done { was_overdue, was_overtaken, ..self.build_result(samples, last_start) };
                    }
                }
                () = fairly_at(overdue) => {
                    overdue = None;
                    if self.should_back_off() {
                        continue;
                    }
                    was_overdue = true;
                    self.means.sentinels.look();
                    if self.plan.hints {
                        self.means.overdue.confirm(std::slice::from_ref(&self.spec.target));
                    }
                }
                () = at(joins) => {
                    let is_wanted = !self.is_target_removed() && !self.should_back_off();
                    let Some(permits) = limits.try_acquire_spare().filter(|_| is_wanted) else {
                        round.skip();
                        continue;
                    };
                    if let Some(which) = round.join() {
                        let start = self.start();
                        last_start = start.at;
                        open.push(Box::pin(self.probe(which, start, permits)));
                    }
                }
            }
        }
    }

    fn build_result(&self, samples: Vec<(Sample, Start)>, last_start: Instant) -> Done {
        Done {
            id: self.id,
            samples,
            last_start,
            was_overdue: false,
            was_overtaken: false,
            delayed_by: None,
            real: self.fault.as_deref().and_then(RoundFault::real_samples),
        }
    }

    /// Returns `true` if congestion explains a late answer, so that further probes would add to it.
    fn should_back_off(&self) -> bool {
        !self.is_failing
            && (self.host.congestion.is_congested() || self.means.agent.congestion.is_congested())
    }

    fn is_target_removed(&self) -> bool {
        self.declared.strong_count() == 0
    }

    fn start(&self) -> Start {
        let AttemptContext { clock, sentinels, .. } = &*self.means;
        Start { at: Instant::now(), wall: clock.now(), answered: sentinels.answered() }
    }

    async fn probe(
        &self,
        (place, timeout): (usize, Duration),
        start: Start,
        permits: Permits<'_>,
    ) -> (usize, Sample, Start) {
        let sample = match &self.fault {
            Some(fault) => {
                Box::pin(fault.apply(self.send(timeout), start, timeout, &self.means.pace)).await
            }
            None => self.send(timeout).await,
        };
        drop(permits);
        (place, sample, start)
    }

    async fn send(&self, timeout: Duration) -> Sample {
        let (kind, mut spec) = (self.spec.check.kind.label(), self.spec.clone());
        if timeout != spec.timeout {
            Arc::make_mut(&mut spec).timeout = timeout;
        }
        let probe = AssertUnwindSafe(self.means.prober.probe(spec));
        let sample = probe.catch_unwind().await.unwrap_or_else(|_| {
            tracing::error!(kind, "a probe panicked; this is a bug in Holdfast, please report it");
            abstained(AbstentionKind::Resources, "the probe panicked; see the agent's log")
        });
        self.means.meters.finished(kind, &sample);
        if sample.finding == Finding::Pass
            && self.plan.overdue.is_some_and(|it| sample.latency > it)
        {
            self.host.congestion.note_late_answer();
            self.means.agent.congestion.note_late_answer();
        }
        sample
    }
}

/// Waits for the next of a few futures to end, and takes it out.
///
/// `FuturesUnordered` wakes its task again after it has polled all. That wakes another thread for each probe.
async fn next_of<F: Future + Unpin>(open: &mut Vec<F>) -> F::Output {
    let next = |cx: &mut Context<'_>| {
        let ended = |(place, one): (usize, &mut F)| match one.poll_unpin(cx) {
            Poll::Ready(output) => Some((place, output)),
            Poll::Pending => None,
        };
        let Some((place, output)) = open.iter_mut().enumerate().find_map(ended) else {
            return Poll::Pending;
        };
        drop(open.remove(place));
        Poll::Ready(output)
    };
    std::future::poll_fn(next).await
}

/// Waits for a moment, and then for as long again as this machine was late for it.
///
/// A probe that this machine held up can end meanwhile. So overload starts few bursts.
async fn fairly_at(moment: Option<Instant>) {
    at(moment).await;
    if let Some(moment) = moment {
        sleep_until(Instant::now() + moment.elapsed()).await;
    }
}

fn abstained(kind: AbstentionKind, why: &str) -> Sample {
    Sample {
        finding: Finding::Abstain(Abstention::new(kind, why)),
        latency: Duration::ZERO,
        role: None,
    }
}
