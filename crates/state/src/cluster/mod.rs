//! Cluster membership, leader terms, settings and the logic version.

mod admit_agent;
pub mod agent_roles;
mod begin_term;
mod change_settings;
mod declare_roles;
pub mod membership;
mod raise_logic_version;
mod recover_group;
mod remove_agent;
mod request_membership;
