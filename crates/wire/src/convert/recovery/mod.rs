//! Protobuf conversions for recovery plans, hooks and drills.

mod drill;
pub(crate) mod hook_call;
mod placement;
pub(crate) mod plan_run;
pub(crate) mod readiness;
mod resilience;
