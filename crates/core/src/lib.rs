//! The decisions of Holdfast: turns observations into verdicts, verdicts into selections, and
//! selections into DNS answers.
//!
//! ```text
//! Sample ─▶ Sampler ─▶ Observation ══▶ Entry{at, command} ─▶ State::apply ─▶ records, events, View
//!          (node-local)                (replicated log)       (pure, total)
//! ```
//!
//! Everything here is a pure function of its arguments, without clock, I/O, randomness, threads or
//! hash-ordered iteration. Time enters as data (`Entry::at`), random ids come inside commands, and
//! maps are sorted. The crate is `no_std`, so the compiler enforces this. Equal logs therefore give
//! equal state on every replica, and a replay of a log explains any decision bit for bit.
//!
//! Invariants: no decision depends on anything outside the log, and `apply` neither fails nor
//! panics. `explain` prints what the decision itself recorded.
#![no_std]
#![warn(missing_docs)]

extern crate alloc;

pub mod alert;
pub mod base;
pub mod health;
pub mod incident;
pub mod log;
pub mod objective;
pub mod reading;
pub mod resource;
pub mod served;
pub mod spec;
pub mod state;
pub mod zone;

// A module is named without its floor.
pub use base::*;
pub use health::*;
pub use log::*;
pub use reading::*;
pub use served::*;
pub use zone::*;

pub use command::{Actor, ActorKind, Command, Entry, Outcome, Rejection, Reply};
pub use generation::Generation;
pub use id::{
    AgentId, AgentName, BootId, CheckName, EndpointName, Epoch, GroupId, OverrideId, PoolName,
    RegionName, RequestId, ResourceName, ServiceId,
};
pub use name::DnsName;
pub use sealed::Sealed;
pub use shared_map::SharedMap;
pub use state::State;
pub use time::Timestamp;
pub use view::View;
