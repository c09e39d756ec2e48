//! Keeps the Raft group healthy: joins, roles, leader placement, replica checks and the version
//! gate.

pub(crate) mod auto_join;
pub(crate) mod bootstrap;
mod dns_addresses;
pub(crate) mod leader_placement;
pub(crate) mod leader_step_down;
pub(crate) mod member_roles;
pub(crate) mod members_file;
pub(crate) mod quorum_margin;
pub(crate) mod replica_check;
mod replica_lag;
mod state_checksums;
pub(crate) mod version_gate;
