//! Commands that inspect services and control failover.

pub(crate) mod check;
pub(crate) mod endpoint;
pub(crate) mod explain;
mod external;
#[cfg(target_os = "linux")]
pub(crate) mod guard;
pub(crate) mod overrides;
pub(crate) mod pause;
pub(crate) mod policy;
pub(crate) mod service;
pub(crate) mod status;
pub(crate) mod switchover;
pub(crate) mod traffic;
