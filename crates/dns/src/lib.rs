//! The authoritative DNS server, which answers from the newest view of the replicated state.
//!
//! ```text
//! Publisher::publish ─▶ ArcSwap<Published> ─┬─▶ UDP threads ┐             ┌─▶ fast path: Table
//!        │ (only what is newer)             └─▶ TCP loops  ─┴─▶ precheck ─┼─▶ hickory handler
//!        ▼                                                                └─▶ drop, or error
//!   LkgWriter ─▶ last-known-good file ─▶ (next start) served until the first publication
//! ```
//!
//! Each group has one such lane. Queries see a merged view (`view/publish/lanes.rs`).
//!
//! The pure `holdfast_failover::answer` decides the answers.
//!
//! - Simple queries (addresses, NODATA, NXDOMAIN) are answered from a compiled table, without
//!   allocation or locks. Each publication compiles only what changed.
//! - hickory-server answers all other queries behind one `RequestHandler`, on the same thread.
//! - Both paths produce the same bytes (`tests/dns/equal.rs`).
//!
//! This crate does itself what hickory-server 0.26.3 lacks or does unsafely. It has its own sockets
//! and accept loop, and `Responder` checks each message first.
//!
//! `serve/xdp` bypasses the kernel's network stack for UDP on the configured interfaces.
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

pub use base::blocking::beside_other_tasks;
pub use base::peer::{Peer, Transport};
pub use base::record::wire_name;
pub use dnssec::{SigningContext, Unsignable, UnsignableReason};
pub use exchange::transfer::{
    FetchError, Incoming, Notices, Notifier, NotifyRules, Received, Source, TransferError,
    TransferProgress, Transfers, Wanted,
};
pub use exchange::tsig::client::{TsigClient, TsigResponse};
pub use exchange::update::{Agreement, Decided, UpdatePlace, UpdatePlaces, read_update};
pub use reply::cookie::{CookieSecret, CookieSecretError, Cookies, MAX_SECRETS};
pub use reply::geo::{Geo, GeoConfig, GeoError};
pub use reply::handler::{ChaosConfig, Handler, ReplySettings};
pub use reply::query_log::QueryLogConfig;
pub use reply::rate_limit::RateLimit;
pub use reply::respond::Responder;
pub use reply::streams::{Append, Finish, Messages, Special, Streams};
pub use serve::config::{DnsConfig, DnsError, EncryptedConfig, TcpConfig};
pub use serve::liveness::Parts;
pub use serve::server::DnsServer;
pub use serve::socket_handover::Inherited;
pub use serve::xdp::{XdpFallback, XdpStatus};
pub use view::lkg;
pub use view::lkg::LkgError;
pub use view::lkg_writer::{LastKnownGood, OnDisk};
pub use view::presign::Presigner;
pub use view::publish::{
    AnswersSource, Position, PublishOutcome, Published, Publisher, channel, signing_channel,
};
