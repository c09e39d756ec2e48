//! Evidence that takes more than one probe: how far a standby trails the primary, and whether commits advance.
//!
//! A cascading standby compares itself with its upstream, and so reports no lag when the upstream has lost the primary.
//! The observer probes the primary too, and remembers when it saw which position.

use std::collections::VecDeque;
use std::time::Duration;

use holdfast_types::stored::{self, LOGIC_VERSION};
use tokio::time::Instant;

use crate::prober::ProbeSpec;
use crate::shared_results::{SharedResult, SharedResults};

/// Most positions that are recorded within `max_lag`. Twice as many are kept.
const POSITIONS_PER_MAX_LAG: u32 = 16;
/// Time without progress after which waiting commits count as hanging.
const COMMIT_STALL_THRESHOLD: Duration = Duration::from_secs(5);

/// A place in a replication log.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct ReplicationPosition {
    /// PostgreSQL's system identifier, or MariaDB's GTID domain. Different logs are never compared.
    pub(super) log: u64,
    pub(super) timeline: u64,
    pub(super) offset: u64,
}

/// What an observer remembers of earlier database probes.
#[derive(Debug, Default)]
pub(crate) struct ReplicationTracker {
    histories: SharedResults<PositionHistory>,
    /// For each server, its counter when commits last waited, and when that value was first seen.
    waits: SharedResults<(u64, Instant)>,
}

impl ReplicationTracker {
    /// Records that a primary of the probe's service has reached a position.
    pub(super) async fn record(
        &self,
        spec: &ProbeSpec,
        position: ReplicationPosition,
        max_lag: Duration,
    ) {
        let history = self.history(spec, position);
        history.lock().await.get_or_insert_default().record(position, Instant::now(), max_lag);
    }

    /// Returns how long before `at` the primary was known to be beyond a standby's position.
    pub(super) async fn lag(
        &self,
        spec: &ProbeSpec,
        position: ReplicationPosition,
        at: Instant,
    ) -> Duration {
        let history = self.history(spec, position);
        history.lock().await.get_or_insert_default().lag(position, at)
    }

    /// Records that commits wait. Returns `true` if they did so [`COMMIT_STALL_THRESHOLD`] ago, and the counter has not changed since.
    pub(super) async fn has_stalled(&self, spec: &ProbeSpec, counter: u64) -> bool {
        let server = (spec.endpoint.probed(), &spec.check.kind);
        let entry = self.waits.entry(stored::encode(&server, LOGIC_VERSION));
        let mut wait = entry.lock().await;
        wait.take_if(|(last, _)| *last != counter);
        let (_, since) = wait.get_or_insert((counter, Instant::now()));
        since.elapsed() >= COMMIT_STALL_THRESHOLD
    }

    /// Histories are kept by service, because a restored copy of a database has the original's identifier.
    fn history(
        &self,
        spec: &ProbeSpec,
        position: ReplicationPosition,
    ) -> SharedResult<PositionHistory> {
        let key = (&spec.target.service, &spec.target.check, position.log);
        self.histories.entry(stored::encode(&key, LOGIC_VERSION))
    }
}

/// Positions of the primary in ascending order, and when they were seen.
#[derive(Debug, Default)]
struct PositionHistory(VecDeque<(ReplicationPosition, Instant)>);

impl PositionHistory {
    fn record(&mut self, position: ReplicationPosition, now: Instant, max_lag: Duration) {
        // After a restore or a failover with data loss, no standby will reach the later positions.
        self.0.retain(|(earlier, _)| *earlier <= position);
        let spacing = max_lag / POSITIONS_PER_MAX_LAG;
        if self.0.back().is_none_or(|(last, seen)| *last < position && now >= *seen + spacing) {
            self.0.push_back((position, now));
        }
        if self.0.len() > 2 * POSITIONS_PER_MAX_LAG as usize {
            self.0.pop_front();
        }
    }

    fn lag(&self, standby: ReplicationPosition, at: Instant) -> Duration {
        let missed = self.0.iter().find(|(primary, _)| *primary > standby);
        missed.map_or(Duration::ZERO, |(_, seen)| at.saturating_duration_since(*seen))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECOND: Duration = Duration::from_secs(1);
    const MAX_LAG: Duration = Duration::from_secs(10);

    fn at(timeline: u64, offset: u64) -> ReplicationPosition {
        ReplicationPosition { log: 1, timeline, offset }
    }

    #[test]
    fn lag_counts_from_the_first_position_that_the_standby_lacks() {
        let start = Instant::now();
        let mut history = PositionHistory::default();
        for (seconds, offset) in [(0, 10), (100, 10), (101, 20), (102, 30), (103, 30)] {
            history.record(at(1, offset), start + SECOND * seconds, MAX_LAG);
        }
        let lag = |offset| history.lag(at(1, offset), start + SECOND * 105).as_secs();
        assert_eq!([9, 10, 20, 30, 40].map(lag), [105, 4, 3, 0, 0]);
    }

    #[test]
    fn a_bounded_history_still_reaches_beyond_the_limit() {
        let start = Instant::now();
        let mut history = PositionHistory::default();
        for tick in 1..=1000_u32 {
            history.record(at(1, tick.into()), start + SECOND / 10 * tick, MAX_LAG);
        }
        assert_eq!(history.0.len(), 32);
        assert!(history.lag(at(1, 0), start + SECOND * 100) > MAX_LAG);
    }

    #[test]
    fn positions_of_a_former_primary_do_not_count() {
        let start = Instant::now();
        let later = start + SECOND * 60;
        let mut history = PositionHistory::default();
        history.record(at(1, 90), start, MAX_LAG);
        history.record(at(2, 50), start + SECOND, MAX_LAG);
        assert_eq!(history.lag(at(2, 50), later), Duration::ZERO);
        assert!(history.lag(at(1, 90), later) > MAX_LAG, "it follows the former primary");
        history.record(at(1, 5), start + SECOND * 2, MAX_LAG);
        assert_eq!(history.lag(at(1, 5), later), Duration::ZERO, "a backup was restored");
    }
}
