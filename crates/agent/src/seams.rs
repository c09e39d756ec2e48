//! The real ends of the seams: wall time and randomness of the operating system.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use holdfast_consensus::Group;
use holdfast_core::Timestamp;
use holdfast_core::seam::{Clock, Entropy};
use rustix::time::{ClockId, clock_gettime};

/// The system's wall clock.
#[derive(Debug, Clone, Copy, Default)]
pub struct SystemClock;

impl Clock for SystemClock {
    #[expect(
        clippy::disallowed_methods,
        reason = "this is the seam through which wall time enters"
    )]
    fn now(&self) -> Timestamp {
        let since = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
        Timestamp(u64::try_from(since.as_millis()).unwrap_or(u64::MAX))
    }

    fn uptime(&self) -> Option<Duration> {
        clock_gettime(ClockId::Boottime).try_into().ok()
    }
}

/// The group's time, for whatever is measured against entries. Without a quorum it goes back to the last contact, and stands.
pub(crate) struct KnownTime(pub(crate) Group);

impl Clock for KnownTime {
    fn now(&self) -> Timestamp {
        self.0.known_until()
    }
}

/// The operating system's randomness.
#[derive(Debug, Clone, Copy, Default)]
pub struct SystemEntropy;

impl Entropy for SystemEntropy {
    fn next_u64(&self) -> u64 {
        rand::random()
    }
}
