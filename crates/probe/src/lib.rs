//! Runs health checks against endpoints and keeps this agent's latest observation of each.
//!
//! ```text
//!  View ─▶ Scheduler ─▶ Prober ─▶ Sample ─▶ Sampler ────────▶ Digest ══▶ reporter
//!             ▲  when, how many     what was found   thresholds    latest opinion per target
//!             └── ConfirmHandle (an observer asks for a burst)
//! ```
//!
//! Each kind of check has an `async fn` that probes under one deadline, and returns the raw result.
//! The sampler applies the thresholds. The [`Digest`] is a map of the latest observations and not a
//! queue, so many changes cost no more than few.
//!
//! Invariants:
//!
//! - A failure of this machine is never reported as a failure of an endpoint.
//! - No probe connects to an address that the [`AddressPolicy`] denies.
//! - Health verdicts are decided by the state machine, never here.

mod address_family;
mod admission;
mod assertions;
mod attempt;
mod attribution;
mod baseline;
mod batch;
mod cadence;
mod charset;
mod concurrency_limit;
mod congestion;
mod connect;
mod connection_pool;
mod connection_watch;
mod cpu_starvation;
mod demand;
mod descriptors;
mod dialogue;
mod digest;
mod drill_fault;
mod encoding;
mod exchange;
mod expect;
mod happy_eyeballs;
mod http1_connection;
mod http1_fast_path;
mod identity;
mod json_pointer;
mod kind;
mod lazy_tcp;
pub mod lookup;
mod metrics;
mod names;
mod pacer;
mod placeholders;
mod policy;
mod probe_queue;
mod prober;
mod proxy_protocol;
mod redaction;
mod renewal;
mod scheduler;
mod sentinels;
mod setting_error;
mod shared_check;
mod shared_results;
mod shared_rounds;
mod slot;
mod template;
mod tls;
mod trace;
mod validate;

pub use demand::ProbeDemand;
pub use digest::Digest;
pub use expect::parse_unexpected_status;
pub use identity::ProbeIdentity;
pub use kind::command::{ProbeCommand, ProbeCommands};
pub use metrics::describe as describe_metrics;
pub use policy::{AddressDenial, AddressPolicy, Cidr, CidrError};
pub use prober::{NetProber, ProbeSpec, Prober};
pub use scheduler::{ConfirmHandle, LONGEST_DOUBT, Scheduler, SchedulerConfig};
pub use sentinels::{SentinelSilence, Sentinels};
pub use shared_check::SharedCheck;
pub use trace::{ProbeReport, StepTiming};
pub use validate::possible;
