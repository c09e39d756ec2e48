//! Serves: the public gRPC API, and with it the trust boundary.
//!
//! ```text
//! client ══mTLS══▶ door (how many) ─▶ gate (who, how often) ─▶ routing (which group) ─▶ intake (how much) ─▶ service
//! service ─┬─▶ Consensus::propose ─▶ Outcome
//!          └─▶ read index, then View
//! ```
//!
//! Who asks is read from the client's certificate, or told by the member that passes a request on; in clear text, which is
//! served on loopback alone, the client names itself. Every node answers every request: what only the leader can do is forwarded below. Every
//! refusal is a `Status` with a stable reason, what to do next, and the request's id.
//!
//! What must never become true: a change without a request id; an answer that depends on anything but one view read
//! once; a queue, map or number of streams that a client can grow without bound.

mod access;
mod audit;
pub mod backup;
mod cluster;
mod compat;
pub mod consensus;
pub mod failover;
mod http;
mod metrics;
mod monitoring;
pub mod node;
mod recovery;
mod regions;
mod resources;
mod server;
mod zones;

pub use compat::*;
pub use consensus::Consensus;
pub use holdfast_wire::listener::ConnectionLimits;
pub use http::{CallerToken, CallsConfig, CallsDeps, serve_calls};
pub use node::{HeartbeatSink, HoldsBack, Newcomer, NodeFacts, Undelivered, Upgrade, VersionGate};
pub use regions::rbac_sync::RbacSync;
pub use regions::region_router::RegionRouter;
pub use regions::routing::{ABOUT_METADATA, GROUP_METADATA, GROUPS_METADATA};
pub use server::caller::ACTOR_METADATA;
pub use server::context::{Deps, INDEX_METADATA};
pub use server::refusal::DOMAIN;
pub use server::{ApiConfig, ApiServerError, MAX_REQUEST_BYTES, serve};

#[cfg(test)]
mod tests;
