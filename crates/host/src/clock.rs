//! The system's clocks.

use std::time::{SystemTime, UNIX_EPOCH};

use holdfast_types::Timestamp;
use holdfast_types::seam::Clock;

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

    #[cfg(target_os = "linux")]
    fn uptime(&self) -> Option<std::time::Duration> {
        rustix::time::clock_gettime(rustix::time::ClockId::Boottime).try_into().ok()
    }
}
