//! Switches that inject a panic into the state machine, for tests. Release builds do not contain them.

use core::sync::atomic::{AtomicBool, Ordering};

/// A stage that can be made to panic on every failover, automatic or manual.
#[derive(Debug)]
pub struct Failpoint {
    name: &'static str,
    enabled: AtomicBool,
}

/// The evaluation of alerts.
pub static ALERTING: Failpoint = Failpoint { name: "alerting", enabled: AtomicBool::new(false) };
/// The selection of endpoints.
pub static FAILOVER: Failpoint = Failpoint { name: "failover", enabled: AtomicBool::new(false) };

/// Enables the failpoint of this name, and no other, in this process.
pub fn enable(name: &str) {
    for point in [&ALERTING, &FAILOVER] {
        point.enabled.store(point.name == name, Ordering::Relaxed);
    }
}

impl Failpoint {
    /// Panics if the failpoint is enabled and the condition holds.
    pub fn panic_if(&self, condition: impl FnOnce() -> bool) {
        let fires = self.enabled.load(Ordering::Relaxed) && condition();
        assert!(!fires, "a panic injected into {}", self.name);
    }
}
