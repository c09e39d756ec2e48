//! Failures: times in which clients of a service got no endpoint that was up.
//!
//! ```text
//! first failed probe ─▶ verdict ─▶ acknowledged ─▶ an endpoint is up again ─▶ all are
//! ├───── detect ──────────┼─ acknowledge ─┤                 │                    │
//! ├───── mitigate ──────────────────────────────────────────┤                    │
//! ├───── restore ────────────────────────────────────────────────────────────────┤
//! ```

use std::collections::BTreeSet;

use holdfast_types::time::millis;
use holdfast_types::{EndpointName, ServiceId, Timestamp};

use crate::failover::Judged;
use crate::sheet::{Figure, Layout};

pub(crate) const LAYOUT: Layout = Layout {
    key: "failures",
    title: "Failures",
    if_empty: "No service failed.",
    columns: &[
        ("service", "service"),
        ("at", "began"),
        ("down_ms", "down"),
        ("detect_ms", "to detect"),
        ("acknowledge_ms", "to acknowledge"),
        ("mitigate_ms", "to mitigate"),
        ("restore_ms", "to restore"),
        ("likely_change", "change before it"),
    ],
};

/// Outages of a service that follow each other closely.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Failure {
    pub(crate) judged: Judged,
    pub(crate) acknowledged_at: Option<Timestamp>,
    /// End of the last outage; `None` while it lasts.
    pub(crate) mitigated_at: Option<Timestamp>,
    /// `true` if the last outage ended only because an endpoint lost its verdict.
    pub(crate) ended_unseen: bool,
    pub(crate) restored_at: Option<Timestamp>,
    /// Milliseconds of the outages that are over.
    pub(crate) down: u64,
    /// Milliseconds since the failure before this one was mitigated.
    pub(crate) up_before: Option<u64>,
    /// Endpoints that failed and are not up again.
    pub(crate) awaited: BTreeSet<EndpointName>,
    /// Description of the change from outside that likeliest caused it.
    pub(crate) likely_change: Option<String>,
}

impl Failure {
    pub(crate) fn to_detect(&self) -> Option<u64> {
        self.after_begin(Some(self.judged.judged_at))
    }

    pub(crate) fn to_acknowledge(&self) -> Option<u64> {
        Some(millis(self.acknowledged_at?.since(self.judged.judged_at)))
    }

    pub(crate) fn to_mitigate(&self) -> Option<u64> {
        self.after_begin(self.mitigated_at.filter(|_| !self.ended_unseen))
    }

    pub(crate) fn to_restore(&self) -> Option<u64> {
        self.after_begin(self.restored_at)
    }

    fn after_begin(&self, at: Option<Timestamp>) -> Option<u64> {
        Some(millis(at?.since(self.judged.failed_at)))
    }

    /// Records that the service is as before, if it is.
    pub(crate) fn settle(&mut self, at: Timestamp) {
        if self.awaited.is_empty() && self.restored_at.is_none() {
            self.restored_at = self.mitigated_at.map(|mitigated| mitigated.max(at));
        }
    }

    pub(crate) fn row(&self, service: &ServiceId) -> Vec<Figure> {
        let down = self.mitigated_at.map(|_| self.down);
        vec![
            Figure::text(service),
            Figure::At(self.judged.failed_at),
            Figure::maybe(down, Figure::Downtime),
            Figure::maybe(self.to_detect(), Figure::Delay),
            Figure::maybe(self.to_acknowledge(), Figure::Delay),
            Figure::maybe(self.to_mitigate(), Figure::Delay),
            Figure::maybe(self.to_restore(), Figure::Delay),
            Figure::maybe(self.likely_change.as_ref(), Figure::text),
        ]
    }
}
