//! Declarations of any kind: revisions, provisional changes, freezes and maintenance windows.

mod apply_resource;
mod dns_providers;
pub mod drift;
mod freezes;
pub(crate) mod history;
pub(crate) mod maintenance;
mod provisional;
mod record_plan;
pub mod revision;
pub mod window_schedule;
