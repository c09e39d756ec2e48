//! The time until which the views of a lane count as fresh.
//!
//! The agent moves it on while it hears a quorum. So it also passes when the agent's tasks have
//! ended, and only DNS goes on. Queries read the clock only if there is such a time.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use tokio::time::Instant;

/// Stands for a lane whose views stay fresh.
const FOR_EVER: u64 = u64::MAX;

/// The end of a lane's freshness.
#[derive(Debug)]
pub(crate) struct Freshness {
    origin: Instant,
    /// Milliseconds after `origin`.
    until: AtomicU64,
}

impl Default for Freshness {
    fn default() -> Self {
        Self { origin: Instant::now(), until: AtomicU64::new(FOR_EVER) }
    }
}

impl Freshness {
    /// Creates one that is over until it is extended.
    pub(crate) fn expired() -> Self {
        Self { origin: Instant::now(), until: AtomicU64::new(0) }
    }

    /// Lets the views be fresh for this long from now on, unless they are for longer already.
    pub(crate) fn extend(&self, lasting: Duration) {
        let until = self.after(lasting);
        if self.until.load(Ordering::Relaxed) == FOR_EVER {
            self.until.store(until, Ordering::Relaxed);
        }
        self.until.fetch_max(until, Ordering::Relaxed);
    }

    pub(crate) fn is_over(&self) -> bool {
        let until = self.until.load(Ordering::Relaxed);
        until != FOR_EVER && self.after(Duration::ZERO) >= until
    }

    fn after(&self, lasting: Duration) -> u64 {
        u64::try_from((self.origin.elapsed() + lasting).as_millis()).unwrap_or(FOR_EVER)
    }
}
