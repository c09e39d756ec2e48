//! The audit log: its hash chain and retention.

mod attest;
pub mod attestation;
pub mod chain;
mod change_retention;
pub mod retention;
pub mod spool;
