//! Writes, scrubs, checkpoints, prunes and streams the audit log.

pub(crate) mod checkpoints;
pub(crate) mod retention;
pub(crate) mod scrub;
pub(crate) mod writer;
