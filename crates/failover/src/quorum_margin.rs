//! The quorum margin: how many more voters a Raft group can lose and still commit changes.
//!
//! The metric, `GetCluster`, the CLI and the console all use this rule. No replicated decision does.

use alloc::vec::Vec;
use core::time::Duration;

use holdfast_types::AgentId;

use crate::status::Agent;

/// The time without an acknowledgement after which the leader counts a voter as lost.
pub const LOST_AFTER: Duration = Duration::from_secs(10);

/// What one agent knows about a voter.
#[derive(Debug, Clone, Copy)]
pub struct Voter {
    /// The voter.
    pub id: AgentId,
    /// Whether it leads the group.
    pub is_leader: bool,
    /// The time since its last acknowledgement. The leader itself has one only while its disk hangs.
    pub acknowledged_ago: Option<Duration>,
    /// See [`are_reports_missing`].
    pub reports_missing: bool,
}

impl Voter {
    /// Returns `true` if it has stopped acknowledging entries. Only the leader can know this.
    pub fn is_unresponsive(&self, timeout: Duration) -> bool {
        self.acknowledged_ago.map_or(!self.is_leader, |ago| ago > timeout)
    }
}

/// Returns `true` if an agent runs probes, but the group does not receive its reports.
pub fn are_reports_missing(agent: &Agent) -> bool {
    agent.observer && agent.heard.is_none()
}

/// The voters of a group, as one agent sees them.
#[derive(Debug, Clone)]
pub struct VoterView {
    /// All voters, including the leader.
    pub voters: Vec<Voter>,
    /// Whether that agent is the leader.
    pub is_from_leader: bool,
    /// Whether that agent is in contact with a quorum.
    pub has_quorum: bool,
}

impl VoterView {
    /// Counts a voter as lost if its reports are missing, or if it is unresponsive for `timeout`.
    pub fn margin(&self, timeout: Duration) -> QuorumMargin {
        let lost = self.voters.iter().filter(|voter| {
            voter.reports_missing || (self.is_from_leader && voter.is_unresponsive(timeout))
        });
        QuorumMargin {
            voters: self.voters.len(),
            lost: lost.map(|voter| voter.id).collect(),
            has_quorum: self.has_quorum,
        }
    }
}

/// How many voters a group has, and which of them are lost.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct QuorumMargin {
    /// The number of voters, including lost ones.
    pub voters: usize,
    /// The voters that count as lost.
    pub lost: Vec<AgentId>,
    /// Whether the group can commit changes.
    pub has_quorum: bool,
}

impl QuorumMargin {
    /// Returns the number of voters that are not lost.
    pub fn present(&self) -> usize {
        self.voters.saturating_sub(self.lost.len())
    }

    /// Returns the number of voters that a quorum needs.
    pub fn majority(&self) -> usize {
        self.voters / 2 + 1
    }

    /// Returns how many more voters may fail, or -1 without a quorum.
    pub fn spare(&self) -> i32 {
        if !self.has_quorum {
            return -1;
        }
        // A working quorum proves that a majority votes, even if its reports are missing.
        let spare = self.present().saturating_sub(self.majority());
        i32::try_from(spare).unwrap_or(i32::MAX)
    }
}
