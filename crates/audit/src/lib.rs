//! Remembers: keeps the audit chain in sled, proves that nobody touched it, and hands it out.
//!
//! ```text
//! apply ─▶ append ─▶ bounded queue ─▶ writer ─▶ sled: write, flush, our own fdatasync ─▶ durable
//!                    peers' records ─▶ backfill ──┘                │
//!                        verify · query · export ◀────────┘
//! ```
//!
//! Records are a projection of the replicated log: made by `apply`, equal on every replica. The store is therefore
//! never the source of truth. A store that is damaged is set aside and filled again from a peer, and a record that
//! is derived a second time must equal the stored one byte for byte. sled 0.34 does not fsync on Linux, so a record
//! counts as durable only after a sync of our own.
//!
//! One chain is one directory, and every record keeps its sequence number. Pruning replaces a record by its stub, which
//! keeps both hashes. The leader chooses the records ([`DueSearch`]), and the group records a pruning. Each writer
//! carries it out when it stores that record. Verification accepts only the stubs that such a record accounts for.
//!
//! What must never become true: a record changed or deleted in place, except by a pruning in the chain; a damaged
//! directory deleted without a word; a failed sync tried again as if nothing had happened; a reader or DNS waiting
//! for the writer.
#![warn(missing_docs)]

mod anchor;
mod checkpoint;
mod compat;
mod error;
mod export;
mod index;
mod log;
mod merkle_tree;
mod metrics;
mod open;
mod position;
mod prune;
mod prune_selection;
mod query;
mod recovery;
mod salvage;
mod shared;
mod siem;
mod store;
mod tamper_detection;
mod verify;
mod votes;
mod writer;

pub use anchor::{Anchoring, Anchors, Mismatch};
pub use checkpoint::AuditCheckpoint;
pub use compat::*;
pub use error::{AppendError, BackfillError, ExportError, Halted, OpenError, StoreError};
pub use export::{Contiguity, Exported, record_from_json, record_to_json, verify_export};
pub use export::{parse_hash, verify_export_with};
pub use holdfast_types::merkle;
pub use log::{AuditLog, Config};
pub use merkle_tree::{TreeError, TreeHead};
pub use open::{Opened, Repair};
pub use position::Durable;
pub use prune_selection::{DueCount, DueSearch};
pub use query::{Filter, PAGE_BYTES, Page, Query};
pub use shared::Health;
pub use siem::{cloud_event, syslog_message};
pub use store::{AuditStore, MemoryStore, ScanOrder, SledStore, Visit};
pub use tamper_detection::{Alteration, Scrubbed};
pub use verify::{Tampering, TamperingKind, Verification};
pub use votes::{JudgedVerdict, VoteAudit, VoteStanding, VoteVerifier, Vouching};
pub use writer::Filled;

#[cfg(test)]
mod tests;
