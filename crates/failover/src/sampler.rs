//! Sampler: turns the probe results of one observer into its opinion on one target.
//!
//! ```text
//!            rise passes in a row                 fall failures in a row
//!  Unknown ───────────────────────▶ Up    any ─────────────────────────▶ Down
//!     ▲                                                                    │
//!     └────────── MAX_ABSTENTIONS in a row (the observer cannot tell) ◀────┘
//! ```
//!
//! A run is a series of passes, or of failures, without the other kind in between. The opinion
//! changes only when a run reaches its threshold, so one failed probe changes nothing unless `fall`
//! is 1. While a run is short of its threshold, the next probe comes after the `confirm` gap
//! instead of the interval. So it does in a burst, which an observer that suspects asks of all.
//!
//! A probe is overdue when TCP would send again (Jacobson 1988, RFC 6298): after the smoothed
//! latency plus four times its deviation, in integers only. It stays open for the declared timeout,
//! and other probes join it ([`crate::probe_round`]). The first pass after a failure is not measured (Karn's
//! rule): it may have waited for the end of the outage, and would slow the next decision.
//!
//! An abstention says nothing about the endpoint and leaves the run as it is. After
//! [`Sampler::MAX_ABSTENTIONS`] in a row, the opinion is too old, and a new run is needed. A
//! sampler without an opinion keeps the reason of its abstention. The reason changes only after as
//! many abstentions of another kind, so alternating ones are not reported at each probe. The cause
//! of a failure changes in the same way, after [`Sampler::NEW_CAUSE`] equal failures.
//!
//! The sampler knows neither the clock, nor the network, nor other observers. It gets the start
//! time of each probe.

use alloc::boxed::Box;
use alloc::sync::Arc;
use core::time::Duration;

use holdfast_types::spec::Check;
use holdfast_types::time::Timestamp;

use crate::diagnosis::Symptom;
use crate::failure_ratio::FailureRatio;
use crate::latency::band;
use crate::observation::{Observation, ObserverState, Target};
use crate::probe_round::RoundPlan;
use crate::sample::{Abstention, EndpointRole, Failure, FailureKind, Finding, Sample};

/// Changes that a sample caused.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Recorded {
    /// New opinion, if it changed.
    pub changed: Option<ObserverState>,
    /// `true` at the first failure of a target that was not down.
    ///
    /// Then the other observers should probe at once, unless the probe was overdue before.
    pub suspect: bool,
}

/// An [`Observation`] without its target. It shares its texts with the sampler.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SampledOpinion {
    /// The opinion.
    pub state: ObserverState,
    /// Last failure; present if the opinion is down.
    pub failure: Option<Arc<Failure>>,
    /// Latency of the deciding probe, or the smoothed latency that replaced it.
    pub latency: Duration,
    /// Time of the first probe in the run that led to the opinion.
    pub since: Timestamp,
    /// Reason why the observer cannot judge.
    pub abstention: Option<Arc<Abstention>>,
    /// Role of the endpoint, if the opinion is up and the check reports roles.
    pub role: Option<EndpointRole>,
    /// Share of recent probes that failed; 0 until it reaches 15 %.
    pub failure_percent: u8,
}

impl SampledOpinion {
    /// Returns the opinion as the observer reports it.
    pub fn observation(&self, target: Target, fingerprint: u64) -> Observation {
        Observation {
            target,
            fingerprint,
            state: self.state,
            failure: self.failure.as_deref().cloned(),
            latency: self.latency,
            since: self.since,
            abstention: self.abstention.as_deref().cloned(),
            role: self.role,
            drill_fault: None,
            failure_percent: self.failure_percent,
        }
    }
}

/// Latest probes without an interruption: passes, or failures.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Run {
    Passes(u16),
    Failures(u16),
}

impl Run {
    const NONE: Self = Self::Passes(0);
}

/// Probes at the confirm gap that an observer asked for, until their result is clear.
#[derive(Debug, Clone, Copy)]
struct Burst {
    left: u16,
    passes: u16,
    failures: u16,
}

impl Burst {
    /// Returns what is left of the burst after a probe.
    fn after(self, finding: &Finding, tuning: &Tuning) -> Option<Self> {
        let (passes, failures) = match finding {
            Finding::Pass => (self.passes + 1, 0),
            Finding::Fail(_) => (0, self.failures + 1),
            Finding::Abstain(_) => (self.passes, self.failures),
        };
        let goes_on = self.left > 1 && passes < tuning.rise && failures < tuning.fall;
        goes_on.then_some(Self { left: self.left - 1, passes, failures })
    }
}

/// State and opinion of one observer on one target.
#[derive(Debug, Clone)]
pub struct Sampler {
    tuning: Tuning,
    state: ObserverState,
    run: Run,
    run_since: Timestamp,
    abstentions: u8,
    abstaining_since: Timestamp,
    /// Reason for having no opinion, while there is none.
    abstention: Option<Arc<Abstention>>,
    /// Number of abstentions of another kind since that reason.
    otherwise: u8,
    since: Timestamp,
    latency: Nanos,
    /// Number of passes since `latency` was set.
    noted_before: u16,
    /// Latencies of the last passes, the newest first.
    latest: [Nanos; 3],
    failure: Option<Arc<Failure>>,
    /// Another failure than `failure`, and how often it came in a row.
    other_failure: Option<Box<(Failure, u8)>>,
    round_trip: RoundTrip,
    burst: Option<Burst>,
    role: Option<EndpointRole>,
    /// Number of passes in a row that contradict `role`.
    other_roles: u16,
    failure_ratio: FailureRatio,
}

impl Sampler {
    /// Number of abstentions in a row after which the opinion is unknown.
    pub const MAX_ABSTENTIONS: u8 = 3;
    /// Number of equal new failures in a row after which the reported cause changes.
    pub const NEW_CAUSE: u8 = 3;
    /// Shortest interval and timeout, whatever a check declares.
    pub const MIN_GAP: Duration = Duration::from_millis(10);
    /// Number of passes for which a reported latency stays, unless it is far from the truth.
    pub const LATENCY_HOLD: u16 = 32;

    /// Creates a sampler without an opinion.
    pub fn new(check: &Check) -> Self {
        Self {
            tuning: Tuning::of(check),
            state: ObserverState::Unknown,
            run: Run::NONE,
            run_since: Timestamp::default(),
            abstentions: 0,
            abstaining_since: Timestamp::default(),
            abstention: None,
            otherwise: 0,
            since: Timestamp::default(),
            latency: Nanos(0),
            noted_before: 0,
            latest: [Nanos(0); 3],
            failure: None,
            other_failure: None,
            round_trip: RoundTrip::default(),
            burst: None,
            role: None,
            other_roles: 0,
            failure_ratio: FailureRatio::default(),
        }
    }

    /// Takes over new timing and thresholds, and keeps the opinion.
    ///
    /// It is for a check whose question is unchanged.
    pub fn retune(&mut self, check: &Check) {
        (self.tuning, self.burst) = (Tuning::of(check), None);
    }

    /// Begins a burst of at most the larger of `rise` and `fall` probes, unless one is under way.
    pub fn confirm(&mut self) {
        let left = self.tuning.rise.max(self.tuning.fall);
        self.burst.get_or_insert(Burst { left, passes: 0, failures: 0 });
    }

    /// Notes that a hint prompts the next probe, which the failure ratio therefore omits.
    pub fn omit_next_probe_from_failure_ratio(&mut self) {
        self.failure_ratio.ignore_next_result();
    }

    /// Returns `true` while a burst is under way.
    pub fn is_bursting(&self) -> bool {
        self.burst.is_some()
    }

    /// Records the sample of a probe that began at `wall`.
    pub fn record(&mut self, sample: &Sample, wall: Timestamp) -> Recorded {
        let before = self.state;
        let mut suspect = false;
        match &sample.finding {
            Finding::Pass => {
                if matches!(self.run, Run::Passes(_)) {
                    self.round_trip.answered(sample.latency);
                }
                self.failure_ratio.record_successful_probe(before == ObserverState::Up);
                self.pass(sample, wall);
            }
            Finding::Fail(failure) => {
                if failure.kind == FailureKind::Slow {
                    self.round_trip.answered(sample.latency);
                }
                self.failure_ratio.record_failure();
                suspect = self.fail(failure, sample, wall);
            }
            Finding::Abstain(why) => self.abstain(why, wall),
        }
        self.burst = self.burst.and_then(|burst| burst.after(&sample.finding, &self.tuning));
        Recorded { changed: (self.state != before).then_some(self.state), suspect }
    }

    /// Records that a probe was still unanswered when a later one of its round passed.
    ///
    /// It counts towards the failure ratio, but not towards `fall`.
    pub fn record_unanswered_probe(&mut self) {
        self.failure_ratio.record_failure();
    }

    /// Returns the opinion.
    pub fn state(&self) -> ObserverState {
        self.state
    }

    /// Returns the opinion with its evidence, as the observer reports it.
    pub fn observation(&self, target: Target, fingerprint: u64) -> Observation {
        self.opinion().observation(target, fingerprint)
    }

    /// Returns the opinion with its evidence.
    pub fn opinion(&self) -> SampledOpinion {
        SampledOpinion {
            state: self.state,
            failure: self.failure.as_ref().filter(|_| self.state == ObserverState::Down).cloned(),
            latency: self.latency.get(),
            since: self.since,
            abstention: self.abstention.clone(),
            role: self.role.filter(|_| self.state == ObserverState::Up),
            failure_percent: self.failure_ratio.percent(),
        }
    }

    /// Updates the reported latency, for services whose answers or objectives depend on it.
    ///
    /// It follows three passes in a row that are beyond one of these thresholds. It also follows the
    /// smoothed latency if that has left its band by more than an eighth, and crosses no threshold.
    ///
    /// The reported latency stays for [`LATENCY_HOLD`](Self::LATENCY_HOLD) passes, unless the three
    /// are more than an eighth beyond their threshold. So a jitter causes few reports.
    pub fn follow_latency(&mut self, thresholds: &[Duration]) {
        if self.state != ObserverState::Up || usize::from(self.noted_before) < self.latest.len() {
            return;
        }
        let (noted, is_held) = (self.latency.get(), self.noted_before < Self::LATENCY_HOLD);
        let mut latest = self.latest.map(Nanos::get);
        latest.sort_unstable();
        let [least, middle, most] = latest;
        let is_crossed = |&threshold: &Duration| {
            let margin = if is_held { threshold / 8 } else { Duration::ZERO };
            match noted > threshold {
                true => most <= threshold - margin,
                false => least > threshold.saturating_add(margin),
            }
        };
        let keeps_sides =
            |new: &Duration| thresholds.iter().all(|limit| (new > limit) == (noted > *limit));
        let new = match thresholds.iter().any(is_crossed) {
            true => Some(middle),
            false => self.round_trip.beyond(band(noted)).filter(|new| !is_held && keeps_sides(new)),
        };
        if let Some(new) = new {
            (self.latency, self.noted_before) = (Nanos::of(new), 0);
        }
    }

    /// Returns `true` if a run is short of its threshold, so the next probe should come soon.
    ///
    /// An observer that abstains does not hurry: it is overloaded, or not allowed to probe.
    fn is_deciding(&self) -> bool {
        self.abstentions == 0
            && match self.run {
                Run::Passes(_) if self.other_roles > 0 => true,
                Run::Passes(n) => self.state != ObserverState::Up && n < self.tuning.rise,
                Run::Failures(n) => self.state != ObserverState::Down && n < self.tuning.fall,
            }
    }

    /// Returns the `confirm` gap, if the next probe should begin so soon after the last one began.
    pub fn hurry(&self) -> Option<Duration> {
        (self.is_deciding() || self.is_bursting()).then_some(self.tuning.confirm.get())
    }

    /// Plans the next round of probes.
    ///
    /// Nothing is overdue at an endpoint that is down, or that has never answered.
    pub fn plan(&self) -> RoundPlan {
        let Tuning { timeout, confirm, fall, may_overlap, .. } = self.tuning;
        let (timeout, confirm) = (timeout.get(), confirm.get());
        let alone = RoundPlan::alone(timeout);
        let usual = self.round_trip.usual(timeout).filter(|_| self.state != ObserverState::Down);
        let Some(usual) = usual else { return alone };
        let failures = match self.run {
            Run::Failures(n) => n,
            Run::Passes(_) => 0,
        };
        let lacking = if may_overlap { fall.saturating_sub(failures) } else { 0 };
        let soonest = RoundTrip::earliest_overdue_time(timeout);
        // One prompt answer ends a slow spell, which the estimate would remember for minutes.
        let has_recovered = self.state == ObserverState::Up && self.latest[0].get() <= soonest / 2;
        let usual = if has_recovered { soonest } else { usual };
        if failures > 0 {
            return alone.with_overlapping_retries(soonest, usual, confirm, lacking);
        }
        alone.joined(usual, confirm, lacking).hinting(!self.is_bursting())
    }

    /// Changes the role of an endpoint that is up after `rise` passes that contradict it.
    fn follow_role(&mut self, role: Option<EndpointRole>) {
        self.other_roles = if role == self.role { 0 } else { self.other_roles + 1 };
        if self.state != ObserverState::Up || self.other_roles >= self.tuning.rise {
            (self.role, self.other_roles) = (role, 0);
        }
    }

    fn pass(&mut self, sample: &Sample, wall: Timestamp) {
        self.follow_role(sample.role);
        self.abstentions = 0;
        self.noted_before = self.noted_before.saturating_add(1);
        self.latest = [Nanos::of(sample.latency), self.latest[0], self.latest[1]];
        let length = match self.run {
            Run::Passes(n) if n > 0 => n.saturating_add(1),
            Run::Passes(_) | Run::Failures(_) => {
                self.run_since = wall;
                1
            }
        };
        self.run = Run::Passes(length);
        if length >= self.tuning.rise && self.state != ObserverState::Up {
            self.settle(ObserverState::Up, sample.latency, self.run_since);
        }
    }

    fn fail(&mut self, failure: &Failure, sample: &Sample, wall: Timestamp) -> bool {
        self.abstentions = 0;
        let length = match self.run {
            Run::Failures(n) => n.saturating_add(1),
            Run::Passes(_) => {
                self.run_since = wall;
                1
            }
        };
        let suspect = length == 1 && self.state != ObserverState::Down;
        self.run = Run::Failures(length);
        self.blame(failure);
        if length >= self.tuning.fall && self.state != ObserverState::Down {
            self.settle(ObserverState::Down, sample.latency, self.run_since);
        }
        suspect
    }

    /// Keeps the cause of the endpoint's failure.
    ///
    /// A cause that differs at each probe is not reported each time.
    fn blame(&mut self, failure: &Failure) {
        let other = self.other_failure.take();
        if self.failure.as_deref() == Some(failure) {
            return;
        }
        let settled = self.state == ObserverState::Down && self.failure.is_some();
        // A named cause can hold back a failover, so it must not outlive varying failures.
        let known = self.failure.as_ref().map(|known| known.kind);
        let named = known.filter(|kind| Symptom::from(*kind).has_explicit_cause());
        let continues = |other: &Failure| {
            other == failure || named.is_some_and(|kind| kind != other.kind && kind != failure.kind)
        };
        let times = other.filter(|other| continues(&other.0)).map_or(1, |other| other.1 + 1);
        if !settled || times >= Self::NEW_CAUSE {
            self.failure = Some(Arc::new(failure.clone()));
        } else {
            self.other_failure = Some(Box::new((failure.clone(), times)));
        }
    }

    fn abstain(&mut self, why: &Abstention, wall: Timestamp) {
        if self.abstentions == 0 {
            self.abstaining_since = wall;
        }
        self.abstentions = self.abstentions.saturating_add(1);
        if self.abstentions >= Self::MAX_ABSTENTIONS {
            self.run = Run::NONE;
            if self.state != ObserverState::Unknown {
                self.settle(ObserverState::Unknown, Duration::ZERO, self.abstaining_since);
            }
        }
        if self.state == ObserverState::Unknown {
            self.explain(why);
        }
    }

    /// Keeps the reason for having no opinion.
    fn explain(&mut self, why: &Abstention) {
        let known = self.abstention.as_ref().map(|known| known.kind);
        self.otherwise = if known == Some(why.kind) { 0 } else { self.otherwise.saturating_add(1) };
        if known.is_none() || self.otherwise >= Self::MAX_ABSTENTIONS {
            self.abstention = Some(Arc::new(why.clone()));
            self.otherwise = 0;
        }
    }

    fn settle(&mut self, state: ObserverState, latency: Duration, since: Timestamp) {
        self.state = state;
        self.latency = Nanos::of(latency);
        self.noted_before = 0;
        self.since = since;
        self.abstention = None;
    }
}

/// A [`Duration`] in half the space. It saturates at 584 years.
#[derive(Debug, Clone, Copy)]
struct Nanos(u64);

impl Nanos {
    fn of(duration: Duration) -> Self {
        Self(u64::try_from(duration.as_nanos()).unwrap_or(u64::MAX))
    }

    fn get(self) -> Duration {
        Duration::from_nanos(self.0)
    }
}

/// Timing and thresholds of a check, with safe values: none is zero, and the confirm gap is at most
/// the interval.
#[derive(Debug, Clone, Copy)]
struct Tuning {
    confirm: Nanos,
    timeout: Nanos,
    rise: u16,
    fall: u16,
    /// `true` if further probes may join an overdue one.
    may_overlap: bool,
}

impl Tuning {
    fn of(check: &Check) -> Self {
        let interval = check.interval.max(Sampler::MIN_GAP);
        Self {
            confirm: Nanos::of(check.confirm.clamp(Sampler::MIN_GAP, interval)),
            timeout: Nanos::of(check.timeout.max(Sampler::MIN_GAP)),
            rise: check.rise.max(1),
            fall: check.fall.max(1),
            may_overlap: !check.kind.has_side_effects(),
        }
    }
}

/// Smoothed latency with its deviation in microseconds.
#[derive(Debug, Clone, Copy, Default)]
struct RoundTrip {
    estimate: Option<(u64, u64)>,
}

impl RoundTrip {
    /// No answer is overdue before a quarter of the timeout, within these bounds, nor before an
    /// eighth of it.
    const SOONEST: (Duration, Duration) = (Duration::from_millis(50), Duration::from_millis(250));
    /// Longest latency that counts, which is a day, so that the arithmetic cannot overflow.
    const MAX_MICROS: u64 = 86_400_000_000;

    fn answered(&mut self, latency: Duration) {
        let sample = u64::try_from(latency.as_micros()).unwrap_or(u64::MAX).min(Self::MAX_MICROS);
        self.estimate = Some(match self.estimate {
            None => (sample, sample / 2),
            Some((smooth, deviation)) => (
                smooth - smooth / 8 + sample / 8,
                deviation - deviation / 4 + smooth.abs_diff(sample) / 4,
            ),
        });
    }

    /// Returns the smoothed latency if it has left a band by more than an eighth.
    fn beyond(&self, noted: u8) -> Option<Duration> {
        let (smooth, _) = self.estimate?;
        let at = |micros| band(Duration::from_micros(micros));
        let has_left = at(smooth - smooth / 8) > noted || at(smooth + smooth / 8) < noted;
        has_left.then(|| Duration::from_micros(smooth))
    }

    /// Returns the time after which an answer is overdue; `None` before the first answer.
    fn usual(&self, timeout: Duration) -> Option<Duration> {
        let (smooth, deviation) = self.estimate?;
        let measured = Duration::from_micros(smooth.saturating_add(deviation.saturating_mul(4)));
        Some(measured.max(Self::earliest_overdue_time(timeout)))
    }

    /// Returns the time before which no answer is overdue.
    fn earliest_overdue_time(timeout: Duration) -> Duration {
        (timeout / 4).clamp(Self::SOONEST.0, Self::SOONEST.1).max(timeout / 8)
    }
}
