//! The replicated state machine, grouped by feature.
//!
//! ```text
//! Entry{at, command} ─▶ State::apply ─▶ outcome, audit records, View
//! ```
//!
//! Start with [`pipeline`], which lists the stages of `apply` in order.
//!
//! Everything here is a pure function of its arguments, without clock, I/O, randomness, threads or
//! hash-ordered iteration. Time enters as data (`Entry::at`), random ids come inside commands, and
//! maps are sorted. The crate is `no_std`, so the compiler enforces this. Equal logs therefore give
//! equal state on every replica, and a replay of a log explains any decision bit for bit.
#![no_std]
#![warn(missing_docs)]

extern crate alloc;

pub mod access;
pub mod analysis;
pub mod audit;
pub mod backup;
pub mod cluster;
pub mod failover;
pub mod log;
mod monitoring;
pub mod pipeline;
pub mod recovery;
pub mod regions;
pub mod resources;
mod store;
#[cfg(test)]
mod testing;
mod validate;
pub mod view;
mod zones;

pub use failover::opinion_history::{
    ObserverPanel, OpinionChange, OpinionHistory, OpinionKey, OpinionLog, OpinionStep,
};
pub use failover::preview::AnswerChange;
pub use log::command::{Actor, ActorKind, Command, Entry, Outcome, Rejection, Reply};
pub use monitoring::conditions::{Condition, Conditions, conditions};
pub use pipeline::deadlines::Deadline;
pub use pipeline::{Applied, Decided, State, StateFork};
pub use recovery::check_safety::{check_order_rules, check_placement, rule_against_move};
pub use store::checksum::Sum;
pub use store::replies::StoredReply;
pub use store::snapshot::{
    AgentState, CheckState, EndpointState, OpinionState, ServiceState, Snapshot, ZoneState,
};
pub use validate::Declared;
pub use view::View;
pub use view::publish::dead_aliases;
