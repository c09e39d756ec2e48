//! Recovery plans, hooks, drills and safety rules.

mod change_call;
pub(crate) mod check_readiness;
pub(crate) mod check_safety;
pub mod drill;
pub(crate) mod drill_runner;
mod evacuations;
pub mod hook_call;
mod hook_dispatch;
mod placements;
pub(crate) mod plan_runner;
pub mod readiness;
pub mod run;
pub mod safety;
