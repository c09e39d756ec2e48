//! A switch that injects a panic into alerting, for tests. Release builds do not contain it.

use core::sync::atomic::{AtomicBool, Ordering};

static ALERTING: AtomicBool = AtomicBool::new(false);

/// Makes alerting panic on every failover, automatic or manual, in this process.
pub fn break_alerting() {
    ALERTING.store(true, Ordering::Relaxed);
}

pub(crate) fn is_alerting_broken() -> bool {
    ALERTING.load(Ordering::Relaxed)
}
