//! Helpers for the tests of each kind.

use serde_json::Value;

use super::{ResourceKind, ResourceSpec};

/// Reads what people write under `spec`.
pub(super) fn spec(kind: ResourceKind, written: Value) -> Result<ResourceSpec, serde_json::Error> {
    ResourceSpec::read(kind, written)
}
