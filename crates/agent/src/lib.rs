//! Runs: the composition root. Everything meets here and nowhere else.
//!
//! ```text
//! start ▼  dns (last-known-good) · http · audit · group · peers · tasks · api      stop ▲
//! ```
//!
//! [`run`] is a whole agent on real sockets and disks. [`RunningAgent`] is its inside, with the world passed in
//! through seams, which is what the simulation runs. What happens in the background is a supervised task with a name.
//!
//! The modules form layers, lowest first: `config`, `context`, the features, `telemetry`, `supervisor`. A module never
//! imports from a higher layer, and `failover` imports no other feature.
//!
//! What must never become true: two leaves that meet anywhere else; DNS that waits for anything else to start or
//! that stops before everything else has.

mod access;
mod audit;
mod backup;
mod cluster;
pub mod config;
mod context;
mod failover;
mod monitoring;
mod recovery;
mod regions;
#[cfg(test)]
#[path = "../../../tests/released/list.rs"]
mod released;
#[cfg(test)]
#[path = "../../../tests/released/keys.rs"]
mod released_keys;
mod resources;
mod supervisor;
pub mod telemetry;
#[cfg(test)]
mod testing;
pub mod world;
mod zones;

pub use access::certificate::{CertificateError, certificate};
pub use access::keyring::{KeySourceError, check_keys};
pub use audit::checkpoints::check_checkpoints;
pub use audit::retention::check_retention;
pub use backup::scheduler::check_backups;
pub use config::fake_partition::Barrier;
pub use config::{AgentConfig, ConfigError};
pub use context::clock::{SystemClock, SystemEntropy};
pub use context::otlp_collector::check_collectors;
pub use context::readiness::HealthPart;
pub use context::tasks::{TaskStatus, Tasks};
pub use holdfast_host::{replace_files, write_files};
pub use holdfast_probe::{AddressPolicy, ProbeReport};
pub use recovery::hooks::check_commands;
pub use regions::tier_handle::RegionTier;
pub use supervisor::error::AgentError;
pub use supervisor::handover::{HandoverError, Start};
pub use supervisor::privileges::PrivilegeError;
pub use supervisor::process::run;
pub use supervisor::region_tier::{RegionHost, keep_region};
pub use supervisor::running_agent::{AgentSeams, AuditStorage, RunningAgent};
pub use supervisor::tiers::GlobalTier;
pub use supervisor::webhook_listener::check_calls;
pub use telemetry::node_status::AgentFacts;
