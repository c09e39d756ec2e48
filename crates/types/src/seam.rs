//! Sources of time and randomness for an agent, which a simulation can replace.
//!
//! Monotonic time is tokio's own clock, which a simulation pauses. Wall time and randomness come
//! from here.

use core::time::Duration;

use crate::time::Timestamp;

/// Source of wall time, for timestamps and people; durations are never measured with it.
pub trait Clock: Send + Sync + 'static {
    /// Returns the present time.
    fn now(&self) -> Timestamp;

    /// Returns the time since some start, which never leaps and also runs during a suspend.
    ///
    /// Leases are measured with it, so a clock without it holds none.
    fn uptime(&self) -> Option<Duration> {
        None
    }
}

/// Source of randomness for boot ids, request ids and jitter.
pub trait Entropy: Send + Sync + 'static {
    /// Returns the next 64 random bits.
    fn next_u64(&self) -> u64;
}
