//! The agent's part in recovery plans and drills: hooks, DNS verification and fault injection.

pub(crate) mod drills;
pub(crate) mod hooks;
pub(crate) mod verify_step;
