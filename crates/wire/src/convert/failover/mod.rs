//! Protobuf conversions for services, checks, observations and failover decisions.

mod check;
mod convergence;
mod delivery;
mod hosts;
mod observation;
mod offline;
mod opinions;
pub(crate) mod overrides;
mod policy;
mod reason;
mod registration;
pub(crate) mod reroute;
pub(crate) mod service;
pub(crate) mod status;
mod ttl;
mod vote_signature;
pub(crate) mod writer_lease;
