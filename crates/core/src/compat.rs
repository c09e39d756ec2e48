//! Each released path, as an alias of the item that it names today.

pub use base::*;
pub use health::*;
pub use holdfast_ops::{incident, resource};
pub use holdfast_state::{
    Actor, ActorKind, Command, Entry, Outcome, Rejection, Reply, State, View,
};
pub use holdfast_types::{
    AgentId, AgentName, BootId, CheckName, DnsName, EndpointName, Epoch, Generation, GroupId,
    OverrideId, PoolName, RegionName, RequestId, ResourceName, Sealed, ServiceId, SharedMap,
    Timestamp, spec,
};
pub use log::*;
pub use reading::*;
pub use served::*;
pub use zone::*;

pub mod alert {
    pub use holdfast_ops::alert::*;
    pub use holdfast_ops::alert::{PendingNotification as Letter, ResolvedRoute as Way};
}

pub mod base {
    pub use holdfast_types::{
        control_chars as signs, generation, hash, id, merkle, name, octets, pem, sealed, seam,
        shared_map, small_map, stored, time,
    };
}

pub mod health {
    pub use holdfast_failover::{
        decision, latency, observation, outages, overrides, pauses, placement as guidance,
        probe_round as round, propagation, recovery_time as recovery, region_health as sight,
        removals, reroute, sample, sampler, ttl, writer_lease as authorization,
    };

    pub mod ballot {
        pub use holdfast_failover::vote_signature::VoteSignature as Ballot;
        pub use holdfast_failover::vote_signature::*;
        pub use holdfast_types::logic_version::SIGNED_VOTES;
    }

    pub mod call {
        pub use holdfast_failover::writer::{DEMOTE, LAG, PROMOTE};
        pub use holdfast_state::recovery::hook_call::*;
    }

    pub mod quorum {
        pub use holdfast_failover::quorum::ObserverVote as Voice;
        pub use holdfast_failover::quorum::*;
    }

    pub mod safety {
        pub use holdfast_failover::placement::RuleRefusal;
    }

    pub mod selection {
        pub use holdfast_failover::selection::SelectionConstraints as Guide;
        pub use holdfast_failover::selection::*;
    }
}

pub mod log {
    pub use holdfast_state::access::{credentials, elevation, sealing};
    pub use holdfast_state::audit::{attestation, chain as audit, retention, spool};
    pub use holdfast_state::backup::{ledger as backups, restoration};
    pub use holdfast_state::cluster::agent_roles as roles;
    pub use holdfast_state::log::{command, family};
    pub use holdfast_state::recovery::{drill, readiness, run};
    pub use holdfast_state::resources::window_schedule as plan;

    pub mod access {
        pub use holdfast_state::access::rbac::*;
        pub use holdfast_types::logic_version::RBAC as ROLES;
    }

    pub mod event {
        pub use holdfast_state::log::event::ServiceEvent as Happening;
        pub use holdfast_state::log::event::*;
    }

    pub mod heritage {
        pub use holdfast_state::regions::inherited_config::InheritedConfig as Heritage;
        pub use holdfast_state::regions::inherited_config::*;
    }

    pub mod membership {
        pub use holdfast_state::cluster::membership::*;
        pub use holdfast_types::logic_version::RECOVERY_KEEPS_MEMBERS as KEEPS_MEMBERS;
    }

    pub mod offline {
        pub use holdfast_state::failover::offline_override::*;
        pub use holdfast_types::logic_version::OFFLINE_OVERRIDES as OFFLINE;
    }

    pub mod regions {
        pub use holdfast_failover::answers::ZoneOwner;
        pub use holdfast_state::regions::registry::*;
    }

    pub mod revision {
        pub use holdfast_state::resources::revision::*;
        pub use holdfast_types::logic_version::REVISION_HISTORY as KEEPS_REVISIONS;
    }
}

pub mod objective {
    pub use holdfast_ops::slo::*;
}

pub mod reading {
    pub use holdfast_failover::propagation::expected;
    pub use holdfast_failover::stagger;
    pub use holdfast_state::access::sealed_parts;
    pub use holdfast_state::analysis::{
        advice, agent_placement as placement, dependencies, history, impact, invariant, muting,
        policy_replay, run_progress, steering_windows, timeline,
    };

    pub mod explain {
        pub use holdfast_state::analysis::explain::AbstainingObserver as Troubled;
        pub use holdfast_state::analysis::explain::*;
    }

    pub mod hearing {
        pub use holdfast_state::analysis::alert_recipients::AlertRecipients as Hearing;
        pub use holdfast_state::analysis::alert_recipients::*;
    }

    pub mod prospects {
        pub use holdfast_failover::candidate_answers::CandidateAnswers as Prospects;
        pub use holdfast_failover::candidate_answers::*;
    }
}

pub mod served {
    pub use holdfast_failover::{answer, steer};
    pub use holdfast_state::regions::{config_sync as handing_down, zone_migration as courier};

    pub mod view {
        pub use holdfast_failover::answers::{
            Answers, NameAnswers, NameTerms, Pick, RecordSet, RecordSets, ZoneAnswers,
        };
        pub use holdfast_failover::status::{Agent, CheckStatus, EndpointStatus, ServiceStatus};
        pub use holdfast_state::view::*;
    }
}

pub mod state {
    pub use holdfast_state::{
        AgentState, AnswerChange, Applied, CheckState, Condition, Conditions, Deadline, Declared,
        EndpointState, ObserverPanel, OpinionChange, OpinionHistory, OpinionKey, OpinionLog,
        OpinionState, OpinionStep, ServiceState, Snapshot, State, Sum, ZoneState,
        check_order_rules, check_placement, conditions, dead_aliases, rule_against_move,
    };
}

pub mod zone {
    pub use holdfast_types::zone::{patch, presentation, rdata, signing, tsig, update};

    pub mod copied {
        pub use holdfast_types::logic_version::PARTIAL_ZONE_COPIES as LEAVES_OUT;
        pub use holdfast_types::zone::copied::*;
    }
}
