//! Released names of public items that have since been moved or renamed.

pub use crate::{
    BackupCatalog as Shelf, BackupMetadata as Circumstances, DecryptionKeys as Openers,
    EncryptionKeys as Locks,
};
