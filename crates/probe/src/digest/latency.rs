//! The mean latency of one target in each minute of the last hour, for charts.
//!
//! It never enters the log. A mean takes two bytes, on a logarithmic scale.

use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use holdfast_types::Timestamp;

/// Minutes that are kept, including the current one.
const MINUTES: usize = 60;
const MINUTE_MS: u64 = 60_000;
/// Steps of the scale for each doubling.
const STEPS: f64 = 2048.0;

/// The recent latencies of one target.
#[derive(Debug)]
pub(crate) struct LatencyHistory(Mutex<Minutes>);

#[derive(Debug)]
struct Minutes {
    /// The number of the current minute since 1970.
    minute: u32,
    /// Sum in microseconds, and number, of its probes.
    sum: u64,
    count: u32,
    /// The earlier minutes, the oldest first; 0 if no probe passed.
    means: [u16; MINUTES - 1],
}

impl Default for LatencyHistory {
    fn default() -> Self {
        Self(Mutex::new(Minutes { minute: 0, sum: 0, count: 0, means: [0; MINUTES - 1] }))
    }
}

impl LatencyHistory {
    /// Adds a probe that passed.
    pub(crate) fn record(&self, at: Timestamp, latency: Duration) {
        let mut minutes = self.at(at);
        minutes.sum += u64::from(holdfast_failover::latency::micros(latency));
        minutes.count = minutes.count.saturating_add(1);
    }

    /// Returns the start of the first minute, and the mean of each in microseconds.
    pub(crate) fn read(&self, now: Timestamp) -> (Timestamp, Vec<u32>) {
        let minutes = self.at(now);
        let all = minutes.means.into_iter().chain([minutes.mean()]);
        let micros = all.map(|mean| ((f64::from(mean) / STEPS).exp2() - 1.0).round() as u32);
        let first = minutes.minute.saturating_sub(MINUTES as u32 - 1);
        (Timestamp(u64::from(first) * MINUTE_MS), micros.collect())
    }

    /// Closes the minutes before `at`. After the clock is set back, the current one lasts longer.
    fn at(&self, at: Timestamp) -> MutexGuard<'_, Minutes> {
        let mut minutes = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let minute = u32::try_from(at.0 / MINUTE_MS).unwrap_or(u32::MAX);
        for _ in 0..minute.saturating_sub(minutes.minute).min(MINUTES as u32) {
            minutes.means[0] = minutes.mean();
            minutes.means.rotate_left(1);
            (minutes.sum, minutes.count) = (0, 0);
        }
        minutes.minute = minutes.minute.max(minute);
        minutes
    }
}

impl Minutes {
    fn mean(&self) -> u16 {
        let mean = self.sum.checked_div(u64::from(self.count));
        mean.map_or(0, |mean| ((mean.max(1) as f64 + 1.0).log2() * STEPS).round() as u16)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn minutes_have_their_means_and_gaps_and_are_forgotten_after_an_hour() {
        let (history, at) = (LatencyHistory::default(), |minute| Timestamp(minute * MINUTE_MS));
        for (minute, micros) in [(100, 200), (100, 400), (102, 900), (101, 700)] {
            history.record(at(minute), Duration::from_micros(micros));
        }
        let (from, means) = history.read(at(103));
        assert_eq!((from, &means[55..]), (at(44), &[0, 300, 0, 800, 0][..]));
        assert_eq!(history.read(at(161)).1[..2], [800, 0]);
        assert_eq!(history.read(at(162)).1, [0; MINUTES]);
    }
}
