//! When the next request may be sent: the provider's rate limit, and the pauses after failures.

use std::time::Duration;

use tokio::time::Instant;

use crate::api::{Failure, FailureKind};

/// Time between the requests of a burst, unless the provider's own gap is shorter.
const BURST_GAP: Duration = Duration::from_millis(250);
/// Number of requests by which writes and lookups may be ahead of the average rate.
const URGENT_BURST: u32 = 16;
/// The same for background work. It is lower, so that a scan leaves a reserve for failovers.
const BACKGROUND_BURST: u32 = 4;

/// Number of consecutive failures that may be chance, and are retried after [`QUICK_PAUSE`].
const QUICK_RETRIES: u32 = 8;
const QUICK_PAUSE: Duration = Duration::from_millis(200);
const MAX_OUTAGE_PAUSE: Duration = Duration::from_secs(10);
const MAX_REJECTION_PAUSE: Duration = Duration::from_secs(30);
/// The longest pause that a new decision waits for.
const DECISION_PAUSE: Duration = Duration::from_secs(2);

/// Limits the average rate to one request per gap, and permits short bursts.
pub(super) struct RateLimiter {
    gap: Duration,
    /// When the next request would be due if there had been no burst.
    due_without_burst_at: Instant,
    earliest: Instant,
}

impl RateLimiter {
    pub(super) fn new(gap: Duration, now: Instant) -> Self {
        Self { gap, due_without_burst_at: now, earliest: now }
    }

    /// Returns the earliest time of a write or a lookup.
    pub(super) fn next_urgent_request_time(&self) -> Instant {
        self.next_request_time(URGENT_BURST)
    }

    /// Returns the earliest time of background work.
    pub(super) fn next_background_request_time(&self) -> Instant {
        self.next_request_time(BACKGROUND_BURST)
    }

    fn next_request_time(&self, burst: u32) -> Instant {
        let ahead = self.due_without_burst_at.saturating_duration_since(self.earliest);
        self.earliest + ahead.saturating_sub(self.gap * burst)
    }

    pub(super) fn count_request(&mut self, now: Instant) {
        self.due_without_burst_at = self.due_without_burst_at.max(now) + self.gap;
        self.earliest = now + self.gap.min(BURST_GAP);
    }

    /// Delays all requests if the provider has asked for that.
    pub(super) fn honor_retry_after(&mut self, failure: &Failure) {
        if let FailureKind::Throttled(pause) = failure.kind {
            self.earliest = self.earliest.max(Instant::now() + pause);
        }
    }
}

/// The consecutive failures of one kind of request.
#[derive(Default)]
pub(super) struct Backoff(Option<FailureSeries>);

pub(super) struct FailureSeries {
    pub(super) since: Instant,
    pub(super) last: Failure,
    last_at: Instant,
    pause: Duration,
    count: u32,
    rejections: u32,
}

impl Backoff {
    pub(super) fn fail(&mut self, failure: Failure) {
        let now = Instant::now();
        let since = self.failure_series().map_or(now, |series| series.since);
        let count = self.count().saturating_add(1);
        let mut rejections = self.failure_series().map_or(0, |series| series.rejections);
        let pause = if failure.is_rejection() {
            // The first rejection may only mean that the records had changed since they were read.
            rejections = rejections.saturating_add(1);
            exponential_delay(rejections - 1).min(MAX_REJECTION_PAUSE)
        } else {
            exponential_delay(count.saturating_sub(QUICK_RETRIES)).min(MAX_OUTAGE_PAUSE)
        };
        self.0 =
            Some(FailureSeries { since, last: failure, last_at: now, pause, count, rejections });
    }

    pub(super) fn reset(&mut self) {
        self.0 = None;
    }

    /// Shortens the current pause for a new decision.
    pub(super) fn shorten_pause(&mut self) {
        if let Some(series) = &mut self.0 {
            series.pause = series.pause.min(DECISION_PAUSE);
        }
    }

    pub(super) fn failure_series(&self) -> Option<&FailureSeries> {
        self.0.as_ref()
    }

    pub(super) fn count(&self) -> u32 {
        self.failure_series().map_or(0, |series| series.count)
    }

    pub(super) fn retry_at(&self) -> Option<Instant> {
        self.failure_series().map(|series| series.last_at + series.pause)
    }

    pub(super) fn is_over(&self, now: Instant) -> bool {
        self.retry_at().is_none_or(|at| at <= now)
    }
}

/// Returns the quick pause for step 0, and then 1 s, 2 s, 4 s and so on.
fn exponential_delay(step: u32) -> Duration {
    step.checked_sub(1).map_or(QUICK_PAUSE, |power| Duration::from_secs(1 << power.min(8)))
}
