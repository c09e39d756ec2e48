//! The record of scheduled backups, and the state of a restored group.

pub mod ledger;
pub(crate) mod report_backup;
pub mod restoration;
mod restore;
