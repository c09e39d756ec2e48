//! The readiness of one component, as `/readyz` reports it.

use serde::Serialize;

/// Whether one part of an agent is ready.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct HealthPart {
    /// The part: `dns`, `last-known-good`, `signing`, `certificate`, `quorum`, `replica`, `audit` or `tasks`.
    /// A region tier adds `global`, and its own with `region-` before them.
    pub part: &'static str,
    /// Whether it is ready.
    pub ready: bool,
    /// Why not, or how it stands.
    pub detail: String,
}
