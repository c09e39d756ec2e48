//! Runs one round of probes (`core::round`) of a target that is due.
//!
//! The first probe waits at the gates for as long as its slot has patience. A probe that joins it needs
//! places of its own and does not wait for them. So where the gates are full, probes follow one
//! another.

use std::panic::AssertUnwindSafe;
use std::sync::{Arc, Weak};
use std::task::{Context, Poll};
use std::time::Duration;

use futures_util::FutureExt as _;
use holdfast_failover::probe_round::{ProbeRound, RoundPlan};
use holdfast_failover::sample::{Abstention, AbstentionKind, Finding, Sample};
use holdfast_types::Timestamp;
use holdfast_types::seam::Clock;
use tokio::time::{Instant, sleep_until, timeout_at};

use crate::concurrency_limit::{ConcurrencyLimit, Lane, Place, Rank, Tenant};
use crate::drill_fault::RoundFault;
use crate::metrics::Meters;
use crate::probe_queue::SlotId;
use crate::prober::{ProbeSpec, Prober};
use crate::scheduler::{ConfirmHandle, at};
use crate::sentinels::Sentinels;

const OVERLOADED: &str = "this host is overloaded: the probe could not start in time";
const HOST_FULL: &str = "the probe could not start in time: other probes fill probe.per_host";
const AGENT_FULL: &str = "the probe could not start in time: other probes fill probe.max_concurrency, or their share of open files";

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
    /// The reason, if a gate had no place for it.
    pub(crate) turned_away: Option<&'static str>,
    /// The pass that a drill's fault replaced in `samples`.
    replaced: Option<Box<(Sample, Start)>>,
}

impl Done {
    /// The samples that would count without a drill's fault.
    pub(crate) fn real_samples(&self) -> &[(Sample, Start)] {
        self.replaced.as_deref().map_or(self.samples.as_slice(), std::slice::from_ref)
    }
}

/// What all attempts of a scheduler use.
pub(crate) struct AttemptContext {
    pub(crate) prober: Arc<dyn Prober>,
    pub(crate) clock: Arc<dyn Clock>,
    pub(crate) sentinels: Arc<dyn Sentinels>,
    pub(crate) global: ConcurrencyLimit,
    pub(crate) meters: Meters,
    /// Takes the targets that all observers should look at.
    pub(crate) overdue: ConfirmHandle,
}

/// A round that is due.
pub(crate) struct Attempt {
    pub(crate) id: SlotId,
    pub(crate) spec: Arc<ProbeSpec>,
    pub(crate) plan: RoundPlan,
    pub(crate) due: Instant,
    pub(crate) patience: Duration,
    pub(crate) tenant: Tenant,
    pub(crate) lane: Lane,
    pub(crate) rank: Rank,
    pub(crate) host: Arc<ConcurrencyLimit>,
    /// Gone once the target is removed.
    pub(crate) declared: Weak<()>,
    pub(crate) means: Arc<AttemptContext>,
    pub(crate) fault: Option<Box<RoundFault>>,
}

/// A per-host permit and an agent-wide permit.
type ProbePermits<'a> = (Place<'a>, Place<'a>);

impl Attempt {
    pub(crate) async fn run(self) -> Done {
        let latest = self.due + self.patience;
        let places = self.places(latest).await;
        let start = self.start();
        self.means.meters.started(start.at - self.due);
        let why = match places {
            Ok(places) => return self.round(start, places).await,
            Err(why) => why,
        };
        let sample = abstained(AbstentionKind::Late, why);
        self.means.meters.finished(self.spec.check.kind.label(), &sample);
        let samples = vec![(sample, start)];
        let turned_away = Some(why).filter(|why| *why != OVERLOADED);
        let (id, last_start) = (self.id, start.at);
        Done { id, samples, last_start, was_overdue: false, turned_away, replaced: None }
    }

    /// Waits at both gates. Errors: what took until after `latest`.
    async fn places(&self, latest: Instant) -> Result<ProbePermits<'_>, &'static str> {
        if Instant::now() > latest {
            return Err(OVERLOADED);
        }
        if let Some(places) = self.try_places(self.lane) {
            return Ok(places);
        }
        let (mut why, tenant) = (HOST_FULL, self.tenant);
        let gates = async {
            let host = self.host.enter(tenant, self.lane, self.rank).await;
            if let Some(global) = self.means.global.try_enter(tenant, self.lane) {
                return (host, global);
            }
            why = AGENT_FULL;
            (host, self.means.global.enter(tenant, self.lane, self.rank).await)
        };
        let places = timeout_at(latest, gates).await;
        places.ok().filter(|_| Instant::now() <= latest).ok_or(why)
    }

    async fn round(&self, first: Start, places: ProbePermits<'_>) -> Done {
        let (mut round, mut open) = (ProbeRound::new(self.plan), Vec::new());
        open.push(Box::pin(self.probe((0, self.plan.timeout), first, places)));
        let (mut last_start, mut was_overdue, mut has_room) = (first.at, false, true);
        loop {
            let overdue = self.plan.overdue.filter(|_| !was_overdue).map(|after| first.at + after);
            let joins = round.joins_at().filter(|_| was_overdue && has_room);
            // A probe that began late puts the next one off.
            let soonest = last_start + self.spec.check.confirm;
            let joins = joins.map(|after| soonest.max(first.at + after));
            tokio::select! {
                biased;
                (place, sample, start) = next_of(&mut open) => {
                    if let Some(samples) = round.end(place, sample, start) {
                        let replaced = self.fault.as_deref().and_then(RoundFault::replaced);
                        return Done { id: self.id, samples, last_start, was_overdue, turned_away: None, replaced };
                    }
                }
                () = fairly_at(overdue) => {
                    was_overdue = true;
                    self.means.sentinels.look();
                    if self.plan.hints {
                        self.means.overdue.confirm(std::slice::from_ref(&self.spec.target));
                    }
                }
                () = at(joins) => {
                    let joined = self.free_places().and_then(|free| round.join().zip(Some(free)));
                    has_room = joined.is_some();
                    if let Some((which, places)) = joined {
                        let start = self.start();
                        last_start = start.at;
                        open.push(Box::pin(self.probe(which, start, places)));
                    }
                }
            }
        }
    }

    /// Places for a probe that joins; `None` if there is no room, or the target is removed.
    fn free_places(&self) -> Option<ProbePermits<'_>> {
        self.declared.upgrade()?;
        self.try_places(if self.lane == Lane::Quick { Lane::Slow } else { self.lane })
    }

    fn try_places(&self, lane: Lane) -> Option<ProbePermits<'_>> {
        let tenant = self.tenant;
        Some((self.host.try_enter(tenant, lane)?, self.means.global.try_enter(tenant, lane)?))
    }

    fn start(&self) -> Start {
        let AttemptContext { clock, sentinels, .. } = &*self.means;
        Start { at: Instant::now(), wall: clock.now(), answered: sentinels.answered() }
    }

    async fn probe(
        &self,
        (place, timeout): (usize, Duration),
        start: Start,
        places: ProbePermits<'_>,
    ) -> (usize, Sample, Start) {
        let (kind, mut spec) = (self.spec.check.kind.label(), self.spec.clone());
        if timeout != spec.timeout {
            Arc::make_mut(&mut spec).timeout = timeout;
        }
        let probe = AssertUnwindSafe(self.means.prober.probe(spec));
        let sample = probe.catch_unwind().await.unwrap_or_else(|_| {
            tracing::error!(
                kind,
                "a probe panicked; this is a defect of holdfast, please report it"
            );
            abstained(AbstentionKind::Resources, "the probe panicked; see the agent's log")
        });
        drop(places);
        self.means.meters.finished(kind, &sample);
        match &self.fault {
            Some(fault) => (place, Box::pin(fault.apply(sample, start, timeout)).await, start),
            None => (place, sample, start),
        }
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
