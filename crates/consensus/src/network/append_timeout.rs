//! The timeout after which log entries are resent to a peer.
//!
//! A lost message must not stall replication for the slowest disk's latency. The first attempt gets
//! a quarter of that (twice the local disk's), and each retry the sum of all earlier attempts. A
//! slow peer gets twice its previous latency, so that it does not receive everything twice.
//!
//! An unresponsive peer's speed is unknown, and it must not be kept waiting after a partition. Any
//! reply counts, since a distant or busy peer misses every heartbeat.

use std::time::Duration;

use tokio::time::Instant;

/// What one peer needs.
pub(super) struct AppendTimeout {
    longest: Duration,
    /// How long the last entries took, all tries together.
    took: Duration,
    /// When those that are not answered yet were first sent to a peer that could be reached.
    sent: Option<Instant>,
}

impl AppendTimeout {
    pub(super) fn new(longest: Duration) -> Self {
        Self { longest, took: Duration::ZERO, sent: None }
    }

    /// Entries leave now. Returns how long to wait for their answer; what the peer answered last was sent at `reached`.
    pub(super) fn begin(&mut self, reached: Option<Instant>) -> Duration {
        let sent = self.sent.filter(|sent| reached >= Some(*sent)).unwrap_or_else(Instant::now);
        self.sent = Some(sent);
        sent.elapsed().max(self.took * 2).clamp(self.longest / 4, self.longest)
    }

    /// The entries were answered.
    pub(super) fn end(&mut self) {
        self.took = self.sent.take().map_or(Duration::ZERO, |sent| sent.elapsed());
    }

    /// A message without entries was answered. Entries take no less.
    pub(super) fn end_empty(&mut self) {
        let before = self.took;
        self.end();
        self.took = self.took.max(before);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// How long entries are waited for that are lost again and again, in milliseconds.
    async fn tries(patience: &mut AppendTimeout, is_reached: bool) -> [u128; 4] {
        let mut waited = [0; 4];
        for wait in &mut waited {
            let limit = patience.begin(is_reached.then(Instant::now));
            *wait = limit.as_millis();
            tokio::time::advance(limit).await;
        }
        waited
    }

    #[tokio::test(start_paused = true)]
    async fn whoever_may_be_slow_gets_more_time_and_whoever_is_cut_off_does_not() {
        let mut patience = AppendTimeout::new(Duration::from_millis(1000));
        assert_eq!(tries(&mut patience, false).await, [250; 4]);
        assert_eq!(tries(&mut patience, true).await, [250, 500, 1000, 1000]);
    }

    #[tokio::test(start_paused = true)]
    async fn a_slow_peer_gets_everything_once() {
        let mut patience = AppendTimeout::new(Duration::from_millis(1000));
        for (took, next) in [(10, 250), (300, 600), (300, 600), (700, 1000), (10, 250)] {
            patience.begin(None);
            tokio::time::advance(Duration::from_millis(took)).await;
            patience.end();
            assert_eq!(patience.begin(None).as_millis(), next, "after {took} ms");
        }
    }
}
