//! The latency baselines of checks with `latency_factor`, one for each target of this observer.
//!
//! A baseline is the median of the last hour or so, or what was usual at this hour on earlier days or
//! weeks if that is higher. Slow probes count too, so a lasting change becomes the new baseline.

mod file;
mod seasons;

use std::collections::{HashMap, VecDeque};
use std::path::PathBuf;
use std::time::Duration;

use holdfast_failover::observation::Target;
use holdfast_failover::sample::{FailureKind, Phase};
use holdfast_types::Timestamp;
use holdfast_types::spec::{Address, CheckKind};
use parking_lot::Mutex;

use self::file::BaselineFile;
use self::seasons::HourlyBaselines;
use crate::attribution::{Step, failed};
use crate::prober::ProbeSpec;
use crate::trace::Trace;

/// So many passes are measured before any fails.
const WARM_UP: usize = 20;
/// Most latencies of which the median is taken.
const WINDOW: usize = 60;
/// After the warm-up, one latency is kept in so many milliseconds.
const SPACING: u64 = 60_000;
/// A probe is slow only if it exceeds the baseline by this much as well.
const FLOOR: Duration = Duration::from_millis(25);
const HOUR: u64 = 3_600_000;
/// Below so many baselines, those of removed targets are not looked for.
const MANY: usize = 256;

/// A prober's baselines.
#[derive(Debug, Default)]
pub(crate) struct Baselines(Mutex<State>);

#[derive(Debug, Default)]
struct State {
    of_target: HashMap<Target, Entry>,
    /// Number of baselines that the last sweep left.
    swept: usize,
    file: Option<BaselineFile>,
}

#[derive(Debug)]
struct Entry {
    /// What is measured; another request or address starts a new baseline.
    subject: (CheckKind, Address, u16),
    expires: Timestamp,
    baseline: Baseline,
}

#[derive(Debug, Default)]
struct Baseline {
    recent: VecDeque<Duration>,
    recorded_at: Timestamp,
    seasons: HourlyBaselines,
}

impl Entry {
    /// Returns the key in the file. It omits the request, which can contain secrets.
    fn storage_key(&self, target: &Target) -> String {
        let (kind, address, port) = &self.subject;
        format!("{target} {} {address} {port}", kind.label())
    }
}

impl Baselines {
    /// Returns baselines whose daily and weekly medians are stored in this file.
    pub(crate) fn with_file(path: PathBuf, now: Timestamp) -> Self {
        Self(Mutex::new(State { file: Some(BaselineFile::open(path, now)), ..State::default() }))
    }

    /// Records the latency of a probe that passed. Errors: it is `factor` times the baseline.
    pub(crate) fn check(
        &self,
        trace: &mut Trace,
        spec: &ProbeSpec,
        factor: u8,
        now: Timestamp,
    ) -> Step {
        let latency = trace.elapsed();
        let Some(usual) = self.record(spec, latency, now) else {
            trace.note(|| format!("latency_factor applies after {WARM_UP} scheduled probes"));
            return Ok(());
        };
        if !is_anomaly(latency, usual, factor) {
            return Ok(());
        }
        let (latency, usual) = (latency.as_millis(), usual.as_secs_f64() * 1000.0);
        let detail =
            format!("{latency} ms, more than {factor} times the baseline of {usual:.1} ms");
        Err(failed(Phase::Assert, FailureKind::Slow, detail))
    }

    /// Returns the baseline before this latency; `None` during the warm-up.
    fn record(&self, spec: &ProbeSpec, latency: Duration, now: Timestamp) -> Option<Duration> {
        let mut guard = self.0.lock();
        let state = &mut *guard;
        if state.of_target.len() >= MANY.max(2 * state.swept) {
            state.of_target.retain(|_, entry| entry.expires > now);
            state.swept = state.of_target.len();
        }
        let (kind, (address, port)) = (&spec.check.kind, spec.endpoint.probed());
        let new = || Entry {
            subject: (kind.clone(), address.clone(), port),
            expires: now,
            baseline: Baseline::default(),
        };
        let entry = state.of_target.entry(spec.target.clone()).or_insert_with(|| {
            let mut entry = new();
            if let Some(file) = &mut state.file {
                entry.baseline.seasons = file.take(&entry.storage_key(&spec.target));
            }
            entry
        });
        if (&entry.subject.0, &entry.subject.1, entry.subject.2) != (kind, address, port) {
            *entry = new();
        }
        entry.expires = Timestamp(now.0 + 6 * HOUR + 2 * spec.check.interval.as_secs() * 1000);
        let usual = entry.baseline.usual_latency(now);
        entry.baseline.record(latency, now);
        if let Some(file) = state.file.as_mut().filter(|file| file.is_write_due(now)) {
            let live = state.of_target.iter().filter(|(_, entry)| entry.expires > now);
            let all = live
                .map(|(target, entry)| (entry.storage_key(target), entry.baseline.seasons.clone()));
            file.write_in_background(all.collect(), now);
        }
        usual
    }
}

fn is_anomaly(latency: Duration, usual: Duration, factor: u8) -> bool {
    latency > (usual * factor.into()).max(usual + FLOOR)
}

fn median(values: impl IntoIterator<Item = Duration>) -> Duration {
    let mut values: Vec<_> = values.into_iter().collect();
    values.sort_unstable();
    values.get(values.len() / 2).copied().unwrap_or_default()
}

impl Baseline {
    fn usual_latency(&self, now: Timestamp) -> Option<Duration> {
        (self.recent.len() >= WARM_UP)
            .then(|| self.recent_median().max(self.seasons.usual_latency(now)))
    }

    fn recent_median(&self) -> Duration {
        median(self.recent.iter().copied())
    }

    fn record(&mut self, latency: Duration, now: Timestamp) {
        let is_warm = self.recent.len() >= WARM_UP;
        if is_warm && now.0.abs_diff(self.recorded_at.0) < SPACING {
            return;
        }
        if is_warm && now.0 / HOUR != self.recorded_at.0 / HOUR {
            let newest = self.recent_median();
            self.seasons.record(newest, self.recorded_at);
        }
        if self.recent.len() == WINDOW {
            self.recent.pop_front();
        }
        self.recent.push_back(latency);
        self.recorded_at = now;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Probes every ten seconds with the latency of each minute. Returns the minutes with anomalies.
    fn anomalies(minutes: u64, millis_at: impl Fn(u64) -> u64) -> Vec<u64> {
        let (mut baseline, mut found) = (Baseline::default(), Vec::new());
        for probe in 0..minutes * 6 {
            let (now, minute) = (Timestamp(probe * 10_000), probe / 6);
            let latency = Duration::from_millis(millis_at(minute));
            if baseline.usual_latency(now).is_some_and(|usual| is_anomaly(latency, usual, 3)) {
                found.push(minute);
            }
            baseline.record(latency, now);
        }
        found.dedup();
        found
    }

    #[test]
    fn nothing_fails_during_the_warm_up_or_below_the_floor() {
        assert_eq!(anomalies(3, |minute| if minute == 2 { 5000 } else { 40 }), [0; 0]);
        assert_eq!(anomalies(90, |minute| if minute > 80 { 20 } else { 1 }), [0; 0]);
    }

    #[test]
    fn spikes_do_not_move_the_baseline_and_a_lasting_change_does() {
        let spikes = anomalies(100, |minute| if minute % 10 == 9 { 121 } else { 40 });
        assert_eq!(spikes, (9..100).step_by(10).collect::<Vec<_>>());
        let shift = anomalies(240, |minute| if minute >= 120 { 500 } else { 40 });
        assert_eq!(shift, (120..150).collect::<Vec<_>>());
    }

    #[test]
    fn an_hour_that_is_slow_every_day_is_usual_from_the_third_day() {
        let found = anomalies(4 * 1440, |minute| if minute / 60 % 24 == 2 { 500 } else { 40 });
        let mut days: Vec<_> = found.iter().map(|minute| minute / 1440).collect();
        days.dedup();
        assert_eq!(days, [0, 1]);
    }

    #[test]
    fn a_weekly_peak_is_usual_from_the_third_week_and_only_on_its_day() {
        let is_slow = |hour: u64| hour % 168 == 2 || hour == 15 * 24 + 2;
        let found = anomalies(16 * 1440, |minute| if is_slow(minute / 60) { 500 } else { 40 });
        let mut days: Vec<_> = found.iter().map(|minute| minute / 1440).collect();
        days.dedup();
        assert_eq!(days, [0, 7, 15]);
    }
}
