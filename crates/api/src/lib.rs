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
pub mod agreement;
mod arrival;
mod attester;
pub mod backup;
mod caller;
mod calls;
mod context;
mod feed;
mod freezes;
mod gate;
mod group;
mod guests;
mod heir;
mod intake;
mod joins;
mod limit;
mod metrics;
mod native;
pub mod node;
pub mod offline;
mod places;
mod quotas;
mod readers;
mod reflection;
mod refusal;
mod request_digest;
pub mod restore;
mod routing;
mod server;
mod services;
mod turns;

pub use agreement::Consensus;
pub use caller::ACTOR_METADATA;
pub use calls::{CallerToken, CallsConfig, CallsDeps, serve_calls};
pub use context::{Deps, INDEX_METADATA};
pub use guests::Guests;
pub use heir::Heir;
pub use holdfast_wire::door::ConnectionLimits;
pub use node::{HeartbeatSink, HoldsBack, Newcomer, NodeFacts, Undelivered, Upgrade, VersionGate};
pub use refusal::DOMAIN;
pub use routing::{ABOUT_METADATA, GROUP_METADATA, GROUPS_METADATA};
pub use server::{ApiConfig, ApiServerError, MAX_REQUEST_BYTES, serve};

#[cfg(test)]
mod tests;
