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

mod agent;
mod alterations;
mod audit_bridge;
mod backup_source;
mod backups;
mod barrier;
mod calls;
mod certificate;
mod checkpoints;
mod collector;
pub mod config;
mod context;
mod convergence;
mod copies;
mod courier;
mod disk;
mod drills;
mod effects;
mod error;
mod facts;
mod failovers;
mod feed;
mod freshness;
mod gate;
mod handover;
mod hooks;
mod host_names;
mod http;
mod inherit;
mod keyring;
mod lag;
mod late;
mod leases;
mod life;
mod margin;
mod objectives;
mod observatory;
mod observe;
mod offline;
mod onlooker;
mod outlook;
mod pages;
mod peers;
mod placing;
mod privileges;
mod probing;
mod publishing;
mod raft_config;
mod readiness;
mod region;
#[cfg(test)]
#[path = "../../../tests/released/list.rs"]
mod released;
#[cfg(test)]
#[path = "../../../tests/released/keys.rs"]
mod released_keys;
mod renewal;
mod replicas;
mod residence;
mod restart;
mod restoring;
mod retention;
mod revocations;
mod run;
mod runbooks;
mod seams;
mod stores;
mod succession;
mod sums;
mod switchboard;
mod tasks;
pub mod telemetry;
#[cfg(test)]
mod testing;
mod tiers;
mod troubles;
mod unsealing;
mod updates;
mod verify;
mod welcome;
mod windows;
pub mod world;

pub use agent::{AgentSeams, AuditStorage, RunningAgent};
pub use backups::check_backups;
pub use barrier::Barrier;
pub use calls::check_calls;
pub use certificate::{CertificateError, certificate};
pub use checkpoints::check_checkpoints;
pub use collector::check_collectors;
pub use config::{AgentConfig, ConfigError};
pub use error::AgentError;
pub use facts::AgentFacts;
pub use handover::{HandoverError, Start};
pub use holdfast_host::{replace_files, write_files};
pub use holdfast_probe::{AddressPolicy, ProbeReport};
pub use hooks::check_commands;
pub use keyring::{KeySourceError, check_keys};
pub use privileges::PrivilegeError;
pub use readiness::HealthPart;
pub use region::handle::RegionTier;
pub use region::{RegionHost, keep_region};
pub use retention::check_retention;
pub use run::run;
pub use seams::{SystemClock, SystemEntropy};
pub use tasks::{TaskStatus, Tasks};
pub use tiers::GlobalTier;
