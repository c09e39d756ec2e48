//! Failover: stores observations, derives verdicts (`verdicts`), and selects the endpoints to serve
//! (`evaluate`).

mod budgets;
mod check_effects;
pub(crate) mod commands;
mod decide;
pub(crate) mod deliveries;
pub(crate) mod endpoint_delta;
mod endpoint_roles;
mod evaluate;
mod expected_downtime;
mod failure_ratios;
mod first_results;
mod frozen_selector;
mod headroom;
pub(crate) mod intents;
mod missing_quorum;
pub(crate) mod observers;
pub mod offline_override;
pub(crate) mod opinion_history;
pub(crate) mod outages;
pub(crate) mod preview;
mod registrations;
mod removals;
mod renames;
mod replay_spool;
pub(crate) mod reroutes;
pub mod sweeps;
pub(crate) mod tally_cache;
pub mod traffic;
mod ttl;
pub(crate) mod verdicts;
mod void_opinions;
pub(crate) mod vote_signatures;
mod writer_leases;
pub(crate) mod writers;
