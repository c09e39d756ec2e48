//! Raft consensus: openraft, the log store, snapshots and the [`Group`] handle.
//!
//! ```text
//! propose ─▶ leader ─▶ LogStore (redb, fsync) ─▶ quorum ─▶ StateMachine ─▶ AuditSink, View
//!                └─ Network ══Wire══▶ Group::handle of the peers
//! ```
//!
//! Votes and entries are durable before they are acknowledged. A storage failure or an unknown
//! entry stops the group on this agent, and its last view stays available. Entries, snapshots and
//! messages use Holdfast's own versioned encoding.
//!
//! Invariants: no openraft type appears in the public API, on disk or on the wire. There are no
//! lease reads. Nothing is acknowledged before fsync. A node that lost its log does not vote.

mod audit_sink;
mod clocks;
mod codec;
mod compat;
mod config;
mod disk_reserve;
mod error;
mod files;
mod founding;
mod generation;
mod group;
mod groups;
mod identity;
mod known_peers;
mod log_store;
mod metrics;
mod network;
mod promises;
mod raft_watch;
mod recovery;
mod restoration;
mod rt;
mod scope;
mod state_machine;
#[cfg(test)]
mod testing;
#[cfg(test)]
mod testing_net;
mod types;

pub use audit_sink::{AuditSink, NoAudit};
pub use compat::*;
pub use config::{
    BootstrapMode, GroupConfig, GroupDeps, ListenAddresses, Member, Storage, Timings,
};
pub use error::{
    Attempts, ChangeError, ProposeError, ReadError, RecoverError, RestoreError, StartError,
};
pub use files::replace_file;
pub use founding::Founding;
pub use group::{
    Group, GroupPace, GroupStatus, LogEnd, MemberStatus, QuorumContact, RaftRole, RecoveryOrder,
    RestorePlace,
};
pub use groups::Groups;
pub use identity::Rules;
pub use log_store::{Damage, DiskTrouble, Fatal, MemoryDisk, SyncPolicy};
pub use metrics::describe_metrics;
pub use restoration::ordered_restore;
pub use rt::{at_length, with_seed};
pub use scope::{GroupScope, InScope};
