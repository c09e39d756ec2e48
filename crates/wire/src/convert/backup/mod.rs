//! Protobuf conversions for scheduled backups and restores.

pub(crate) mod restore;
pub(crate) mod schedule;
