//! Sends local probe results to the log, and receives confirmation requests.
//!
//! ```text
//!  Digest ─▶ reporter ══Report══▶ receiver (leader) ─▶ propose RecordObservations
//!  scheduler ◀── Confirm ══════════ any observer with a suspicion
//! ```
//!
//! The digest maps each target to its latest result, so bursts cost nothing extra and lost reports
//! are resent in full. Suspicions trigger immediate probes and are not logged. Only the leader
//! detects silence, which makes opinions unknown and never marks anything down.

mod batching;
mod deduplication;
pub(crate) mod heartbeats;
pub(crate) mod observer_sync;
mod observer_timeout;
pub(crate) mod receiver;
pub(crate) mod reporter;
pub(crate) mod signing;

#[cfg(test)]
mod tests;
