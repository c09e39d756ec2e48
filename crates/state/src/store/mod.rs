//! The replicated data, the indexes derived from it, and its checksum.

pub(crate) mod checksum;
pub(crate) mod index;
pub(crate) mod replies;
pub(crate) mod snapshot;
