//! The failover rules: from probe results to verdicts, selections and DNS answers.
//!
//! ```text
//! sample ─▶ sampler ─▶ observation ══▶ quorum ─▶ pipeline ─▶ service_sets ─▶ answer
//!      (on each agent)           (Raft log)     (on every replica)          (per query)
//! ```
//!
//! Everything here is a pure function of its arguments, and the crate is `no_std`. It depends only
//! on `holdfast-types`, so no rule can refer to an alert, an SLO or an incident. The `failover`
//! module of `holdfast-state` applies these rules to the replicated state.
#![no_std]
#![warn(missing_docs)]

extern crate alloc;

pub mod answer;
pub mod answers;
pub mod candidate_answers;
pub mod capacity;
pub mod combine;
pub mod decision;
pub mod delivery;
pub mod diagnosis;
pub mod ejection;
mod failure_ratio;
mod family_index;
pub mod flapping;
pub mod host_names;
pub mod input;
pub mod intent;
pub mod latency;
pub mod observation;
pub mod opinions;
pub mod outages;
pub mod overrides;
pub mod pauses;
pub mod pipeline;
pub mod placement;
pub mod probe_round;
pub mod propagation;
pub mod quorum;
pub mod quorum_margin;
pub mod recovery_time;
pub mod region_health;
pub mod registration;
pub mod removals;
pub mod reroute;
pub mod sample;
pub mod sampler;
pub mod selection;
pub mod service_sets;
pub mod serving;
pub mod shadow;
pub mod site_loss;
pub mod stagger;
pub mod status;
pub mod steer;
pub mod ttl;
pub mod vote_signature;
pub mod writer;
pub mod writer_lease;
