//! The authoritative DNS server, which answers from the newest view of the replicated state.
//!
//! ```text
//! Publisher::publish ─▶ ArcSwap<Published> ─┬─▶ UDP threads ┐                      ┌─▶ plain: the compiled Table
//!        │ (only what is newer)             └─▶ TCP loops  ─┴─▶ Responder: screen ─┼─▶ hickory RequestHandler ─▶ core::answer
//!        ▼                                                                         └─▶ no reply, or an error
//!   LkgWriter ─▶ last-known-good file ─▶ (next start) served until the first publication
//! ```
//!
//! Each group has such a lane, and queries get one view that joins them (`view/publish/lanes.rs`).
//!
//! The pure `holdfast_core::answer` decides the answers.
//!
//! - Plain questions (addresses, no data, no such name) are answered from a compiled table, without
//!   allocation or locks. Each publication compiles only what changed.
//! - hickory-server answers all other questions behind one `RequestHandler`, on the same thread.
//! - Both ways give the same bytes (`tests/dns/equal.rs`).
//!
//! This crate does itself what hickory-server 0.26.3 lacks or does unsafely. It has its own sockets
//! and accept loop, and `Responder` checks each message first.
//!
//! `serve/xdp` answers UDP past the kernel's network stack, at interfaces that ask for it.
//!
//! TCP, TLS, HTTPS and QUIC send the replies of the same `Responder`. Over streams, `Streams` may
//! reply with many messages (transfers), or when the group has decided (updates).
//!
//! Invariants:
//!
//! - An answer never mixes two snapshots, and a newer snapshot is never replaced by an older one.
//! - A query waits only for its socket.
//! - A reply never gets a reply.
//! - A reply always comes from the address that was asked.
//! - A compiled answer equals the handler's.
//!
//! The log filter must hold `hickory_server` at `warn`. At `info` it logs every request that passes
//! through its own sockets. A flood of queries would become a flood of log lines.

mod base;
mod dnssec;
mod exchange;
mod reply;
mod serve;
#[cfg(test)]
mod testing;
mod view;

// A module is named without its folder.
use base::*;
use exchange::*;
use reply::*;
use serve::*;
use view::*;

pub use beside::beside_other_tasks;
pub use config::{DnsConfig, DnsError, EncryptedConfig, TcpConfig};
pub use cookie::{CookieSecret, CookieSecretError, Cookies, MAX_SECRETS};
pub use dnssec::{SigningContext, Unsignable, UnsignableReason};
pub use geo::{Geo, GeoConfig, GeoError};
pub use handler::{ChaosConfig, Handler, ReplySettings};
pub use inherit::Inherited;
pub use lkg::LkgError;
pub use lkg_writer::{LastKnownGood, OnDisk};
pub use parts::Parts;
pub use peer::{Peer, Transport};
pub use presign::Presigner;
pub use publish::{
    AnswersSource, Position, PublishOutcome, Published, Publisher, channel, signing_channel,
};
pub use query_log::QueryLogConfig;
pub use rate_limit::RateLimit;
pub use respond::Responder;
pub use server::DnsServer;
pub use streams::{Append, Finish, Messages, Special, Streams};
pub use transfer::{
    FetchError, Incoming, Notices, Notifier, NotifyRules, Received, Source, TransferError,
    TransferProgress, Transfers, Wanted,
};
pub use update::{Agreement, Decided, UpdatePlace, UpdatePlaces, read_update};
pub use view::lkg;
pub use xdp::{XdpFallback, XdpStatus};
