//! The mean latency of one target in each minute of the last hour and its last results, for charts.
//!
//! It never enters the log. A mean takes two bytes, on a logarithmic scale.

use std::time::Duration;

use holdfast_types::Timestamp;
use parking_lot::{Mutex, MutexGuard};

/// Minutes that are kept, including the current one.
const MINUTES: usize = 60;
const MINUTE_MS: u64 = 60_000;
/// Steps of the scale for each doubling.
const STEPS: f64 = 2048.0;

/// Probe results that are kept.
const MAX_RESULTS: u32 = 30;

/// The recent latencies of one target.
#[derive(Debug)]
pub(crate) struct LatencyHistory(Mutex<Minutes>);

#[derive(Debug, Clone)]
struct Minutes {
    /// The start of the last probe, whose minute is the current one.
    latest: Timestamp,
    /// Sum in microseconds, and number, of the probes in that minute.
    sum: f32,
    count: u16,
    /// One bit for each result, the newest lowest. A set bit above them marks how many there are.
    results: u32,
    /// The earlier minutes, the oldest first; 0 if no probe passed.
    means: [u16; MINUTES - 1],
}

impl Default for LatencyHistory {
    fn default() -> Self {
        Self(Mutex::new(Minutes {
            latest: Timestamp(0),
            sum: 0.0,
            results: 1,
            count: 0,
            means: [0; MINUTES - 1],
        }))
    }
}

impl LatencyHistory {
    /// Adds a probe that passed.
    pub(crate) fn record(&self, at: Timestamp, latency: Duration) {
        let mut minutes = self.lock();
        minutes.advance(at);
        if minutes.count < u16::MAX {
            minutes.sum += holdfast_failover::latency::micros(latency) as f32;
            minutes.count += 1;
        }
    }

    /// Adds the result of a probe.
    pub(crate) fn record_result(&self, passed: bool) {
        let mut minutes = self.lock();
        let marker: u32 = 1 << (minutes.results.ilog2() + 1).min(MAX_RESULTS);
        let shifted = (minutes.results << 1) | u32::from(passed);
        minutes.results = marker | (shifted & (marker - 1));
    }

    /// Returns whether each of the last probes passed, the oldest first.
    pub(crate) fn recent_success_flags(&self) -> Vec<bool> {
        let results = self.lock().results;
        (0..results.ilog2()).rev().map(|bit| (results >> bit) & 1 == 1).collect()
    }

    /// Returns the start of the last probe that passed.
    pub(crate) fn last_success_time(&self) -> Option<Timestamp> {
        let minutes = self.lock();
        (minutes.count > 0).then_some(minutes.latest)
    }

    /// Returns the start of the first minute, and the mean of each in microseconds.
    pub(crate) fn read(&self, now: Timestamp) -> (Timestamp, Vec<u32>) {
        let mut minutes = self.lock().clone();
        minutes.advance(now);
        let all = minutes.means.into_iter().chain([minutes.mean()]);
        let micros = all.map(|mean| ((f64::from(mean) / STEPS).exp2() - 1.0).round() as u32);
        let first = (minutes.latest.0 / MINUTE_MS).saturating_sub(MINUTES as u64 - 1);
        (Timestamp(first * MINUTE_MS), micros.collect())
    }

    fn lock(&self) -> MutexGuard<'_, Minutes> {
        self.0.lock()
    }
}

impl Minutes {
    /// Closes the minutes before `at`. After the clock is set back, the current one lasts longer.
    fn advance(&mut self, at: Timestamp) {
        let elapsed = (at.0 / MINUTE_MS).saturating_sub(self.latest.0 / MINUTE_MS);
        for _ in 0..elapsed.min(MINUTES as u64) {
            self.means[0] = self.mean();
            self.means.rotate_left(1);
            self.sum = 0.0;
            self.count = 0;
        }
        self.latest = self.latest.max(at);
    }

    fn mean(&self) -> u16 {
        let mean = (self.sum as u64).checked_div(u64::from(self.count));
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
        assert_eq!(history.last_success_time(), Some(at(102)));
    }

    #[test]
    fn the_last_thirty_results_are_kept_from_the_first_probe() {
        let history = LatencyHistory::default();
        let mut all: Vec<bool> = Vec::new();
        for number in 0..70 {
            assert_eq!(history.recent_success_flags(), all[all.len().saturating_sub(30)..]);
            all.push(number % 7 > 2);
            history.record_result(number % 7 > 2);
        }
        assert_eq!(history.last_success_time(), None);
    }
}
