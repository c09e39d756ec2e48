//! Services for recovery plans, hooks and drills.

pub(crate) mod drills;
pub(crate) mod hooks;
pub(crate) mod plans;
mod readiness;
pub(crate) mod recovery_time;
