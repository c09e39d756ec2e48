//! Receives dynamic updates (RFC 2136): reads them, checks their key, and passes them to the group.
//!
//! ```text
//! message ─▶ signature (transfer) ─▶ read ─▶ possible? ─▶ Agreement ══▶ the leader's log ═▶ reply
//! ```
//!
//! An update without a key, or with a malformed message, is refused here. `holdfast_state` decides
//! everything else when it applies the log entry, so all agents decide alike. A retransmission has
//! the same MAC and so the same request id, and gets the same answer.
//!
//! Some signed updates are refused in any case: those of a zone that is not served, without a rule
//! for their key, or with too many parts. The group gets a few of them, so that it records them
//! ([`WrongUpdates`]). The others are refused here, which saves the group the work.
//!
//! Invariant: total on any bytes. No DNS thread waits for the group. At most
//! [`proposal::MAX_UNDER_WAY`] updates are pending, and a further one gets SERVFAIL.

mod proposal;
pub(crate) mod read;
mod rejection_log;

#[cfg(test)]
mod tests;

pub use proposal::{Agreement, Decided, UpdatePlace, UpdatePlaces};
pub(crate) use proposal::{Path, request_id};
pub use read::read_update;
pub(crate) use read::{UpdateSections, opt_alone, read};
pub(crate) use rejection_log::WrongUpdates;
