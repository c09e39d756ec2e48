//! The result of a command.

use holdfast_types::id::OverrideId;
use holdfast_types::time::Timestamp;
use serde::{Deserialize, Serialize};

use super::Rejection;

/// Result of a command that was accepted.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Reply {
    /// The command was carried out.
    Done,
    /// The object is stored under this revision, which is the log index of its last change.
    Stored {
        /// The stored revision.
        revision: u64,
        /// `true` if the command changed the stored object.
        changed: bool,
    },
    /// The override is in force.
    Ordered {
        /// Id of the override.
        id: OverrideId,
        /// Time at which the override expires.
        expires_at: Timestamp,
    },
}

/// Result of an entry; every repetition of its request id gets the same one.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Outcome {
    /// Log index at which the entry was first applied.
    pub index: u64,
    /// Reply to the command, or the reason of its refusal.
    pub result: Result<Reply, Rejection>,
}
