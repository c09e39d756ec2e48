//! Spreads a burst of probes, without letting silent endpoints delay the others.
//!
//! Only `width` rounds start at once. The next starts when one of them ends, or has used its share
//! of a period: `period × width / targets`. A server that answers promptly therefore sees at most
//! `width` probes, and all targets start within the period even if none answers.

use std::time::Duration;

use tokio::sync::{Semaphore, SemaphorePermit};
use tokio::time::{Instant, sleep_until, timeout_at};

/// The longest period for targets that have a check result or are failing.
const PERIOD: Duration = Duration::from_secs(1);
/// The longest period for other targets. They come all at once, after a start or an `apply`.
const STARTUP_PERIOD: Duration = Duration::from_secs(5);

/// How a round is paced.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Pacing {
    /// The longest delay of the round.
    pub(crate) period: Duration,
    is_startup: bool,
}

impl Pacing {
    pub(crate) fn for_regular_round(interval: Duration) -> Self {
        Self { period: PERIOD.min(interval / 10), is_startup: false }
    }

    pub(crate) fn for_startup_round(interval: Duration) -> Self {
        Self { period: STARTUP_PERIOD.min(interval / 2), is_startup: true }
    }
}

/// Paces the rounds of one host or one scheduler.
#[derive(Debug)]
pub(crate) struct Pacer {
    width: usize,
    regular: Semaphore,
    /// Separate, so that new targets delay no verdict on the others.
    startup: Semaphore,
}

/// A round that counts as starting.
#[derive(Debug)]
pub(crate) struct StartPermit<'a> {
    permit: SemaphorePermit<'a>,
    until: Instant,
}

impl Pacer {
    pub(crate) fn new(width: usize) -> Self {
        Self { width, regular: Semaphore::new(width), startup: Semaphore::new(width) }
    }

    /// Waits until a round that was due at `due` may start. `None` if it starts without a turn.
    pub(crate) async fn wait(
        &self,
        targets: usize,
        pacing: Pacing,
        due: Instant,
    ) -> Option<StartPermit<'_>> {
        if targets <= self.width {
            return None;
        }
        let turns = if pacing.is_startup { &self.startup } else { &self.regular };
        let permit = match turns.try_acquire() {
            Ok(permit) => permit,
            Err(_) => timeout_at(due + pacing.period, turns.acquire()).await.ok()?.ok()?,
        };
        let share = pacing.period.mul_f64(self.width as f64 / targets as f64);
        Some(StartPermit { permit, until: Instant::now() + share })
    }
}

/// Runs `work`, and passes the turn on when the work ends or the turn's time is over.
pub(crate) async fn run_with_start_permit<F: Future + Unpin>(
    turn: Option<StartPermit<'_>>,
    mut work: F,
) -> F::Output {
    if let Some(StartPermit { permit, until }) = turn {
        tokio::select! {
            biased;
            output = &mut work => return output,
            () = sleep_until(until) => drop(permit),
        }
    }
    work.await
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_round_waits_at_most_a_second_or_a_tenth_of_its_interval() {
        for (interval_s, delay_ms) in [(2, 200), (10, 1000), (60, 1000)] {
            let pacer = Pacer::new(1);
            let pacing = Pacing::for_regular_round(Duration::from_secs(interval_s));
            let due = Instant::now();
            let _first = pacer.wait(2, pacing, due).await.expect("a turn is free");
            assert!(pacer.wait(2, pacing, due).await.is_none());
            assert_eq!(due.elapsed(), Duration::from_millis(delay_ms));
        }
    }
}
