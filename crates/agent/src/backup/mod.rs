//! Schedules, creates, rehearses and restores backups.

pub(crate) mod create;
pub(crate) mod restore;
pub(crate) mod scheduler;
