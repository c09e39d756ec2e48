//! The public gRPC API, which is also the trust boundary.
//!
//! ```text
//! client ══mTLS══▶ listener ─▶ authentication, rate limit ─▶ routing ─▶ admission ─▶ service
//! service ─┬─▶ Consensus::propose ─▶ Outcome
//!          └─▶ read index, then View
//! ```
//!
//! Callers are identified by certificate, bearer token or the forwarding member; over plaintext
//! (loopback only) they name themselves. Any node accepts any request and forwards leader-only work. Every
//! error is a `Status` with a stable reason, a suggested action and the request ID.
//!
//! Invariants: every change has a request ID. A response depends only on one view, read once. No
//! client can grow a queue, a map or the number of streams without bound.

mod access;
mod audit;
pub mod backup;
mod cluster;
mod compat;
pub mod consensus;
mod dashboard;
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
pub use dashboard::LatencySource;
pub use holdfast_wire::listener::ConnectionLimits;
pub use holdfast_wire::pb::metadata::{
    ABOUT_METADATA, ACTOR_METADATA, GROUP_METADATA, GROUPS_METADATA, INDEX_METADATA,
};
pub use http::{CallerToken, CallsConfig, CallsDeps, serve_calls};
pub use node::{HeartbeatSink, HoldsBack, Newcomer, NodeFacts, Undelivered, Upgrade, VersionGate};
pub use regions::rbac_sync::RbacSync;
pub use regions::region_router::RegionRouter;
pub use server::bearer::{IdentityProvider, InvalidToken, VerifiedIdentity};
pub use server::context::Deps;
pub use server::local::LocalApi;
pub use server::refusal::DOMAIN;
pub use server::{ApiConfig, ApiServerError, MAX_REQUEST_BYTES, serve};

#[cfg(test)]
mod tests;
