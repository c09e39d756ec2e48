//! The group's log: its commands, the rights to send them, and the events and audit records that
//! they produce.

pub mod access;
pub mod attestation;
pub mod audit;
pub mod backups;
pub mod command;
pub mod credentials;
pub mod drill;
pub mod elevation;
pub mod event;
pub mod family;
pub mod heritage;
pub mod membership;
pub mod offline;
pub mod plan;
pub mod readiness;
pub mod regions;
pub mod restoration;
pub mod retention;
pub mod revision;
pub mod roles;
pub mod run;
pub mod sealing;
pub mod spool;
