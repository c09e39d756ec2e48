//! The protobuf messages and gRPC stubs that are generated from `proto/`.
//!
//! ```text
//! message ─▶ Payload (per message) ─▶ bytes ─▶ tonic (once) ─▶ Payload ─▶ boxed message
//! ```
//!
//! tonic's own generator compiles its whole stack for each RPC, on both sides. These stubs have the
//! same names and methods, but hide the message types from tonic, so all RPCs share one copy of it. Service
//! traits are implemented with plain `async fn`.
//!
//! The crate depends on no other part of Holdfast, so it is rebuilt only when `proto/` changes.

#[macro_use]
mod payload;
#[macro_use]
mod client;
pub mod error_message;
mod generated;
pub mod metadata;
mod server;

pub use client::Transport;
pub use generated::{COMPACT_DESCRIPTORS, DESCRIPTORS, hook, internal, v1};
pub use payload::Payload;
pub use server::Server;
