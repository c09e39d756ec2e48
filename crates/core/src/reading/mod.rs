//! Reads a view: explains it in sentences, predicts what follows, and checks its invariants.

pub mod advice;
pub mod dependencies;
pub mod expected;
pub mod explain;
pub mod failed_endpoints;
pub mod hearing;
pub mod history;
pub mod impact;
pub mod invariant;
pub mod muting;
pub mod placement;
pub mod policy_replay;
pub mod prospects;
pub mod run_progress;
pub mod sealed_parts;
pub mod stagger;
pub mod steering_windows;
pub mod timeline;
