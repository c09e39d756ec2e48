//! Recovery plans, hooks, drills and safety rules.

mod change_call;
pub(crate) mod check_readiness;
pub(crate) mod check_safety;
pub mod drill;
pub(crate) mod drill_runner;
pub mod evacuation;
mod evacuation_migration;
pub mod hook_call;
mod hook_dispatch;
mod placed_evacuations;
mod placements;
pub(crate) mod plan_runner;
pub mod readiness;
pub mod run;
pub mod safety;
mod set_switches;
