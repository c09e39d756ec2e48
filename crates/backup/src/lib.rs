//! Keeps: backups as files, their encryption, and the places that hold them.
//!
//! ```text
//! state + audit records ─▶ frames ─▶ gzip ─▶ age ─▶ file ─▶ BackupReader, verify
//!                 recipients, sealing key ───┘      files ─▶ Series
//! ```
//!
//! Every backup has the whole state, and the audit chain or its part after an earlier backup. It is
//! a standard age file. Reading and writing block, and stream the audit records.
//!
//! What must never become true: a backup in clear text; a file that is accepted though a byte of
//! it differs; a refusal without its reason; memory that grows with the audit chain.

mod bundle;
mod catalog;
mod chain;
mod compat;
mod decrypt;
mod error;
mod frames;
mod header;
mod keys;
mod read;
mod rehearsal;
mod series;
pub mod store;
mod write;

pub use bundle::{BundledFile, bundle, tar_gz};
pub use catalog::{BackupCatalog, KeepingRules, head_of, series_of};
pub use compat::*;
pub use decrypt::{Outside, peek};
pub use error::{BackupError, SeriesError, WriteError};
pub use frames::{BACKUP_FORMAT, Summed};
pub use header::{BackupHeader, keys_needed};
pub use keys::{
    AgeIdentity, AgeKeyError, DecryptionKeys, EncryptionKeys, MOST_RECIPIENTS, Recipient,
    identities_in, recipients_in,
};
pub use read::{BackupReader, RecordSink, Verified, verify, verify_plain};
pub use rehearsal::{Rehearsed, Rehearser};
pub use series::Series;
pub use write::{BackupMetadata, RecordSource, Written, write};

#[cfg(test)]
mod tests;
