//! What the background tasks of all features share: the Raft group, task supervision, peers and clocks.
//!
//! Nothing here depends on a feature.

pub(crate) mod clock;
pub(crate) mod data_dir_lock;
pub(crate) mod disk_space;
pub(crate) mod http1;
pub(crate) mod http_server;
pub(crate) mod low_priority;
pub(crate) mod object_stores;
pub(crate) mod otlp_collector;
pub(crate) mod own_thread;
pub(crate) mod peers;
pub(crate) mod raft_config;
pub(crate) mod readiness;
pub(crate) mod tasks;

use holdfast_audit::AuditLog;
use holdfast_consensus::{Group, GroupStatus, RaftRole};
use holdfast_dns::AnswersSource;
use holdfast_watch::WatchExt as _;

use crate::context::tasks::Tasks;

/// The handles from which a feature starts its tasks in one tier.
pub(crate) struct AgentContext {
    /// The Raft group of this tier.
    pub(crate) group: Group,
    /// The global group, if this is the region tier.
    pub(crate) global: Option<Group>,
    /// The audit log of this tier.
    pub(crate) audit: AuditLog,
    /// The supervised tasks of this tier.
    pub(crate) tasks: Tasks,
    /// The answers that DNS serves for this tier.
    pub(crate) answers: AnswersSource,
}

/// Returns `true` if this agent has the leader role, which a partitioned agent can keep for a long time.
pub(crate) fn is_leader(group: &Group) -> bool {
    group.status().read(|status| status.role) == RaftRole::Leader
}

/// Returns `true` if this agent is the leader and is in contact with a quorum.
pub(crate) fn leads(status: &GroupStatus) -> bool {
    status.role == RaftRole::Leader && status.quorum_ok
}
