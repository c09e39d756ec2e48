//! Backup and restore services, and the node's backup interface. The API only relays ciphertext.

pub(crate) mod create;
pub(crate) mod restore;
pub mod restore_backend;

use futures_util::stream::BoxStream;
use holdfast_state::audit::chain::{Hash, Head};

/// Which audit records a backup has.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Since {
    /// The whole chain.
    Base,
    /// Those after the head of an earlier backup.
    Head(Head),
    /// None.
    Now,
}

/// The backup that a client wants.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct BackupOrder {
    /// Recipients of age.
    pub recipients: Vec<String>,
    /// Whether the sealing key opens it.
    pub sealed: bool,
    /// Its audit records.
    pub since: Since,
    /// Whether a quorum has just confirmed that the node has every acknowledged change.
    pub confirmed: bool,
}

/// A piece of a backup on its way to a client.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum BackupPiece {
    /// The next bytes.
    Chunk(Vec<u8>),
    /// The end of a whole backup.
    End {
        /// Its header.
        header_json: String,
        /// Its size.
        bytes: u64,
        /// SHA-256 of all chunks.
        sha256: Hash,
    },
}

/// Why a node gives no backup. Texts say what is wrong.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum NoBackup {
    /// The recipients are invalid.
    Recipients(String),
    /// The sealing key is asked for, and the node has none.
    NoKey,
    /// The head of the earlier backup is not in the node's chain.
    NotInChain(String),
    /// The node lacks audit records, or they are damaged.
    Audit(String),
    /// This node cannot take one now; another may.
    Unable(String),
}

/// The pieces of one backup. Dropping the stream ends the work.
pub type BackupPieces = BoxStream<'static, Result<BackupPiece, NoBackup>>;

/// Takes backups.
#[async_trait::async_trait]
pub trait BackupSource: Send + Sync + 'static {
    /// Copies the state, and returns its log index. The stream encodes it when it is first polled.
    async fn begin(&self, order: BackupOrder) -> Result<(u64, BackupPieces), NoBackup>;
}
