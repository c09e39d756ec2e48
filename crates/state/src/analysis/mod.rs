//! Read-only analysis of a view: explanations, predictions and invariant checks.

pub mod advice;
pub mod agent_placement;
pub mod alert_recipients;
pub mod dependencies;
mod eligibility;
pub mod explain;
mod failed_endpoints;
pub mod history;
pub mod impact;
pub mod invariant;
pub mod muting;
pub mod output_limits;
pub mod policy_replay;
pub(crate) mod remedies;
pub mod run_progress;
pub mod steering_windows;
pub mod summary;
pub mod timeline;
