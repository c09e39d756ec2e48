//! Zones in use: records as text, copies from primaries, dynamic updates, and signing keys.

pub mod copied;
pub mod patch;
pub mod presentation;
pub mod rdata;
pub mod signing;
pub mod tsig;
pub mod update;
