//! From this node's observations to the log, and from the leader's wishes back to this node.
//!
//! ```text
//!  Digest ─▶ reporter ══Report══▶ hub (leader) ─▶ propose RecordObservations
//!  scheduler ◀── Confirm ══════════ any observer with a suspicion
//! ```
//!
//! The digest is a map of the latest, never a queue: a storm of changes costs what a calm costs, and whatever was
//! lost on the way is sent again in full. Suspicions are hints: they make everybody look at once and leave no trace
//! in the log. Silence is noticed by the leader alone and makes opinions unknown, never anything down.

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
