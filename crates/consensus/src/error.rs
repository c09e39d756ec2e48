//! Why a group does not start, does not take a command, or does not change: what, why, and the next step.

use std::fmt;
use std::time::Duration;

use holdfast_types::time::spelled;
use holdfast_types::{AgentId, Generation};

use crate::group::LogEnd;

/// What is unusable where the identity is.
pub(crate) const IDENTITY: &str = "the identity";

/// Why a group does not start.
#[derive(Debug, thiserror::Error)]
pub enum StartError {
    /// The timings or limits contradict each other.
    #[error("invalid raft configuration: {0}")]
    Config(String),
    /// The storage cannot be opened or read.
    #[error("{what} in {place} cannot be used: {source}")]
    Storage {
        /// Such as `the raft log`.
        what: &'static str,
        /// Where.
        place: String,
        /// Why.
        source: std::io::Error,
    },
    /// The directory belongs to another agent or cluster.
    #[error(
        "the data directory {place} belongs to agent {agent} of cluster {cluster:?}, not to agent {wanted} of \
         {wanted_cluster:?}; point the configuration at the right directory"
    )]
    WrongDirectory {
        /// The directory.
        place: String,
        /// Whose it is.
        agent: AgentId,
        /// Of which cluster.
        cluster: String,
        /// Who was to start.
        wanted: AgentId,
        /// In which cluster.
        wanted_cluster: String,
    },
    /// The directory says who it belongs to, and its log is gone.
    #[error(
        "the raft log is gone from {place}, which belongs to agent {agent}; its voting \
         history is lost, so it must not vote again: run `holdfast cluster remove {agent}` on \
         another agent, empty the directory, and join under a new id"
    )]
    LogLost {
        /// The directory.
        place: String,
        /// Whose it is.
        agent: AgentId,
    },
    /// What is stored is damaged, and no other member could replace it.
    #[error(
        "the raft log or the snapshot in {place} is damaged and not replaced yet: {why}; \
         start the other agents so that it can be repaired from them. If that fails, run \
         `holdfast cluster remove {agent}` on another agent, empty the directory, and join \
         under a new id"
    )]
    Damaged {
        /// The directory.
        place: String,
        /// Whose it is.
        agent: AgentId,
        /// What is damaged.
        why: String,
    },
    /// The log's file is damaged beyond its entries, and what was promised is gone with it.
    #[error(
        "the raft log in {place} is damaged and cannot be read: {why}; this agent's voting \
         history is lost, so it must not vote again: run `holdfast cluster remove {agent}` on \
         another agent, move the data directory aside, and rejoin under a new id with \
         `holdfast join` (after a manual setup: `holdfast cluster add`)"
    )]
    Unreadable {
        /// The directory.
        place: String,
        /// Whose it is.
        agent: AgentId,
        /// How that shows.
        why: String,
    },
    /// The cluster knows this agent under another directory.
    #[error(
        "agent {agent} joined with a different data directory, and {place} is new; a wiped member \
         must not return under its old id: run `holdfast cluster remove {agent}` on another \
         agent, then join under a new id"
    )]
    Wiped {
        /// The new directory.
        place: String,
        /// The agent.
        agent: AgentId,
    },
    /// Raft does not start.
    #[error("cannot start raft: {0}")]
    Raft(String),
}

impl StartError {
    /// Whether people have to act first: what this member promised is gone.
    pub fn needs_people(&self) -> bool {
        match self {
            Self::LogLost { .. } | Self::Unreadable { .. } | Self::Wiped { .. } => true,
            Self::Storage { what, source, .. } => {
                *what == IDENTITY && source.kind() == std::io::ErrorKind::InvalidData
            }
            _ => false,
        }
    }
}

/// Who was asked in vain, and for how long.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Attempts {
    /// The leader last heard of.
    pub leader: Option<AgentId>,
    /// Whom this agent asked, and what came of it: the last word of each, the latest at the end.
    pub tried: Vec<(AgentId, String)>,
    /// For how long.
    pub waited: Duration,
}

impl Attempts {
    pub(crate) fn note(&mut self, agent: AgentId, what: String) {
        self.tried.retain(|(id, _)| *id != agent);
        self.tried.push((agent, what));
    }
}

impl fmt::Display for Attempts {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.leader {
            Some(leader) => write!(f, "leader: agent {leader}")?,
            None => write!(f, "no leader is known")?,
        }
        for (agent, what) in &self.tried {
            write!(f, "; agent {agent}: {what}")?;
        }
        write!(f, "; waited {}", spelled(self.waited))
    }
}

/// Why a command brought no outcome.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ProposeError {
    /// No leader was found in time; the command was not accepted.
    #[error("the Raft group has no leader ({0}); see `holdfast cluster status`")]
    NoLeader(Attempts),
    /// A leader was found, without a quorum; the command was not accepted.
    #[error("the Raft group has no quorum ({0})")]
    NoQuorum(Attempts),
    /// The leader has too much to do; the command was not accepted.
    #[error("the leader is overloaded ({0})")]
    Overloaded(String),
    /// The audit store does not keep up or is full; the command was not accepted.
    #[error("the audit store refuses changes: {0}")]
    AuditRefused(String),
    /// The command may or may not take effect.
    #[error("it is not known whether the command took effect ({0})")]
    Unknown(Attempts),
    /// The command is of a logic version that is not in force yet; it was not accepted.
    #[error("this needs cluster version {needed}, but the group is at {in_force}")]
    Gated {
        /// The version that it needs.
        needed: u32,
        /// The version in force.
        in_force: u32,
    },
    /// The command cannot be stored.
    #[error("the command cannot be stored: {0}")]
    Invalid(String),
    /// The group has stopped on this agent.
    #[error("the Raft group has stopped on this agent: {0}")]
    Stopped(String),
}

/// Why a linearizable read is not possible.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ReadError {
    /// No leader with a quorum confirmed in time.
    #[error("no leader with a quorum confirmed the read ({0}); a stale read is possible")]
    Unavailable(Attempts),
    /// This agent does not catch up with the leader in time.
    #[error("this agent is at index {applied}, but the read needs {wanted}")]
    Behind {
        /// Where it is.
        applied: u64,
        /// Where it has to be.
        wanted: u64,
    },
    /// The group has stopped on this agent.
    #[error("the Raft group has stopped on this agent: {0}")]
    Stopped(String),
}

impl From<ReadError> for ProposeError {
    /// For a command that needs to know the state before it is proposed.
    fn from(error: ReadError) -> Self {
        match error {
            ReadError::Unavailable(attempts) if attempts.leader.is_none() => {
                Self::NoLeader(attempts)
            }
            ReadError::Unavailable(attempts) => Self::NoQuorum(attempts),
            ReadError::Behind { .. } => Self::Overloaded(error.to_string()),
            ReadError::Stopped(reason) => Self::Stopped(reason),
        }
    }
}

/// Why a group is not formed, or a member is not known.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ChangeError {
    /// A member cannot be reached, whose data directory has to be known.
    #[error("agent {agent} at {address} cannot be reached: {why}")]
    Unreachable {
        /// The member.
        agent: AgentId,
        /// Its address.
        address: String,
        /// Why.
        why: String,
    },
    /// The member's program is older than the rules that the group decides by.
    #[error(
        "agent {agent} supports cluster version {known}, but the group is at {in_force}; upgrade \
         it first"
    )]
    Older {
        /// The member.
        agent: AgentId,
        /// The newest version that it knows.
        known: u32,
        /// The version in force.
        in_force: u32,
    },
    /// The members are not possible.
    #[error("{0}")]
    Refused(String),
    /// The group has stopped on this agent.
    #[error("the Raft group has stopped on this agent: {0}")]
    Stopped(String),
}

/// Why a group is not recovered by force. Nothing was changed.
#[derive(Debug, thiserror::Error)]
pub enum RecoverError {
    /// So many voters answer that they can go on by themselves.
    #[error("{} answer{}: together with this agent they are a quorum, so no recovery is needed", .0.join(", "), if .0.len() == 1 { "s" } else { "" })]
    Quorum(Vec<String>),
    /// Another survivor has more.
    #[error("{}", more(.name, *.theirs, *.own))]
    More {
        /// Its name.
        name: String,
        /// Where its log ends; `None` where its program does not say.
        theirs: Option<LogEnd>,
        /// Where this agent's log ends.
        own: LogEnd,
    },
    /// Another survivor goes on as the group already.
    #[error("agent {id} ({name}) is already running the Raft group, which was recovered at {}", Generation(*generation))]
    Recovered {
        /// Its number.
        id: AgentId,
        /// Its name.
        name: String,
        /// The group's generation.
        generation: u64,
    },
    /// The group went on without this agent, which has heard so.
    #[error("the group was recovered at {} without this agent, and may now be running on other agents", Generation(*.0))]
    LeftBehind(u64),
    /// This agent is no member, so it has nothing to go on with.
    #[error("this agent is not a member of the Raft group")]
    NoMember,
    /// The group has stopped on this agent.
    #[error("the Raft group has stopped on this agent: {0}")]
    Stopped(String),
    /// The order cannot be stored.
    #[error("the recovery request cannot be stored: {0}")]
    Storage(std::io::Error),
}

/// Why a member does not stage or order a restore; nothing is changed then.
#[derive(Debug, thiserror::Error)]
pub enum RestoreError {
    /// Something is declared in the group.
    #[error("the cluster is not empty ({0})")]
    NotEmpty(String),
    /// The members are changing, or have changed since the backup was staged.
    #[error("cluster membership or leadership changed during the restore")]
    Changed,
    /// Another restore has taken the place of this one.
    #[error("another restore has begun on this agent")]
    NotStaged,
    /// The group has stopped on this agent.
    #[error("the Raft group has stopped on this agent: {0}")]
    Stopped(String),
    /// The backup or the order cannot be stored.
    #[error("cannot write the restore to disk: {0}")]
    Storage(#[from] std::io::Error),
}

fn more(name: &str, theirs: Option<LogEnd>, own: LogEnd) -> String {
    let (term, index) = (own.term, own.index);
    match theirs {
        Some(theirs) => format!(
            "{name} has newer data: its log ends at index {} of term {}, this agent's at \
             index {index} of term {term}",
            theirs.index, theirs.term
        ),
        None => {
            format!("{name} runs an older version, which does not report whether its log is newer")
        }
    }
}
