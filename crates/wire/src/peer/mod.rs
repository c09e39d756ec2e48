//! Sends and receives the messages between agents. A simulation can replace the transport.
//!
//! ```text
//! consensus, agent ──Message──▶ Wire (GrpcWire | simulated) ══▶ PeerService ──▶ PeerHandler of the other agent
//! ```
//!
//! Every message names its cluster, generation, group and receiver, so that a wrong address cannot
//! do harm. Each [`MessageKind`] has its own encoding of the body, which the sending crate defines.
//!
//! Messages are never repeated here. Only the caller knows whether it is safe to send one twice.

mod envelope;
mod grpc;
mod server;
mod stream;

use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;
use futures_util::future::BoxFuture;
use futures_util::stream::BoxStream;
use holdfast_types::{AgentId, GroupId};

pub use grpc::{GrpcWire, GrpcWireConfig};
pub use server::{CONNECTIONS, SILENCE, ServeError, serve};

/// The largest message between agents, in bytes.
pub const MAX_MESSAGE_BYTES: usize = 16 * 1024 * 1024;
/// The largest chunk of a snapshot, in bytes.
pub const MAX_CHUNK_BYTES: usize = 1024 * 1024;

/// The address of an agent. It is an IP address, so that agents do not depend on names that they
/// serve.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct PeerAddress {
    /// The agent's id.
    pub id: AgentId,
    /// `host:port`, the host being an IP address.
    pub address: String,
}

/// The kind of a message between agents.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct MessageKind(pub u32);

/// Declares the kinds of messages, with their numbers and labels.
macro_rules! kinds {
    ($($(#[$doc:meta])* $name:ident = $number:literal $label:literal;)+) => {
        #[allow(non_upper_case_globals, reason = "an open enumeration reads like an enumeration")]
        impl MessageKind {
            $($(#[$doc])* pub const $name: Self = Self($number);)+

            /// The kind's name in metrics and logs; `unknown` for a kind of a later version.
            pub fn label(self) -> &'static str {
                match self.0 {
                    $($number => $label,)+
                    _ => "unknown",
                }
            }
        }
    };
}

kinds! {
    /// Asks for a vote in a Raft election.
    Vote = 1 "vote";
    /// Asks whether the member would vote for the sender.
    PreVote = 2 "pre_vote";
    /// Replicates log entries.
    AppendEntries = 3 "append_entries";
    /// Transfers the leadership to the receiver.
    TransferLeader = 4 "transfer_leader";
    /// Installs a snapshot of the state.
    Snapshot = 5 "snapshot";
    /// Forwards a command to the leader.
    Propose = 6 "propose";
    /// Asks the leader for the log index of a linearizable read.
    ReadIndex = 7 "read_index";
    /// Sends an observer's report to the leader.
    Report = 8 "report";
    /// Asks an observer to confirm a suspicion at once.
    Confirm = 9 "confirm";
    /// Compares the heads of the audit chain.
    AuditHead = 10 "audit_head";
    /// Reads audit records, to fill a gap.
    AuditRead = 11 "audit_read";
    /// Asks for the status of an agent.
    Status = 12 "status";
    /// Sends the heartbeats of endpoints to the leader.
    Heartbeat = 13 "heartbeat";
    /// Asks to become a member.
    Join = 14 "join";
    /// Forwards the report of an observer that cannot reach the leader itself.
    Relay = 15 "relay";
    /// Asks an agent to look up a name at name servers and resolvers.
    Lookup = 60 "lookup";
    /// Reports to the leader that a zone may have changed at its primary.
    ZoneNotice = 70 "zone_notice";
    /// Asks whether the drill that has cut the sender off still runs.
    DrillLease = 260 "drill_lease";
    /// Asks an agent to look up a name at its own DNS listener.
    OwnLookup = 261 "own_lookup";
    /// Asks for the answers of a region group, and waits for newer ones.
    Lane = 425 "lane";
    /// Asks an agent to reply when its DNS answers from a log index.
    Applied = 426 "applied";
    /// Asks for the recent latencies that an agent has measured.
    Latency = 770 "latency";
    /// Asks a voter to send a request of the leader to a DNS provider.
    ProviderRequest = 780 "provider_request";
}

/// A message from one agent to another.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Message {
    /// The cluster's name.
    pub cluster: String,
    /// The group's generation, which a forced recovery raises. Messages of older ones are refused.
    pub generation: u64,
    /// The group that the message concerns.
    pub group: GroupId,
    /// The sending agent.
    pub from: AgentId,
    /// The receiving agent.
    pub to: AgentId,
    /// The kind of the message.
    pub kind: MessageKind,
    /// The content, in the encoding of its kind.
    pub body: Bytes,
}

/// The sender of a message, as far as its connection proves it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Sender {
    /// The certificate proves the agent of this name.
    Certified(String),
    /// Without TLS, which is allowed on loopback, nothing proves the sender.
    Unproven,
}

/// The reason why a message got no answer.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum WireError {
    /// No connection could be opened, so the message was not sent.
    #[error("the peer cannot be reached: {0}")]
    NotConnected(String),
    /// The connection was lost before an answer; the message may have arrived.
    #[error("the peer cannot be reached: {0}")]
    Unreachable(String),
    /// There was no answer in time. The message may have arrived.
    #[error("no response within {0:?}")]
    Timeout(Duration),
    /// The peer refused the message.
    #[error("the peer refused: {0}")]
    Refused(PeerRefusal),
    /// The peer's answer is malformed.
    #[error("the peer's response cannot be read: {0}")]
    Broken(String),
}

/// The refusal of a message by another agent.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{message}")]
pub struct PeerRefusal {
    /// The reason, for programs.
    pub reason: RefusalReason,
    /// The reason and the next step, for people.
    pub message: String,
}

impl PeerRefusal {
    /// Makes a refusal.
    pub fn new(reason: RefusalReason, message: impl Into<String>) -> Self {
        Self { reason, message: message.into() }
    }
}

/// The reason for which an agent refuses a message.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RefusalReason {
    /// The message is meant for another cluster.
    WrongCluster,
    /// The message is meant for another agent.
    WrongNode,
    /// The agent is not in this group.
    UnknownGroup,
    /// The sender and the receiver have different generations of the group, after a forced
    /// recovery.
    OldGeneration {
        /// The generation of the refusing agent. 0 if it is not known.
        present: u64,
    },
    /// The agent has just started and does not take part yet.
    StartingUp,
    /// The agent is not the leader, which alone answers this message.
    NotLeader {
        /// The current leader, if it is known.
        leader: Option<AgentId>,
    },
    /// The agent does not know this kind of message, because its version is older.
    UnknownKind,
    /// The content cannot be decoded.
    Malformed,
    /// The sender is not allowed to send this message.
    Denied,
    /// The agent is overloaded.
    Busy,
    /// An error occurred inside the agent.
    Internal,
}

/// Sends messages to other agents.
#[async_trait]
pub trait Wire: Send + Sync + 'static {
    /// Sends a message, and waits for the answer. Errors: there is none, or the peer refused.
    async fn call(
        &self,
        to: &PeerAddress,
        message: Message,
        timeout: Duration,
    ) -> Result<Bytes, WireError>;

    /// Sends a snapshot on a connection of its own, so that it delays no other message.
    ///
    /// Each chunk has at most [`MAX_CHUNK_BYTES`]. Errors: as [`Wire::call`].
    async fn snapshot(
        &self,
        to: &PeerAddress,
        head: Message,
        chunks: BoxStream<'static, Bytes>,
        timeout: Duration,
    ) -> Result<Bytes, WireError>;
}

/// Answers the messages of other agents.
pub trait PeerHandler: Send + Sync + 'static {
    /// Answers a message. The handler must check whether `message.from` names the `sender`.
    fn handle<'a>(
        &'a self,
        sender: &'a Sender,
        message: Message,
    ) -> BoxFuture<'a, Result<Bytes, PeerRefusal>>;

    /// Installs a snapshot. `sender` must be checked as in [`PeerHandler::handle`].
    fn handle_snapshot<'a>(
        &'a self,
        sender: &'a Sender,
        head: Message,
        chunks: BoxStream<'static, Result<Bytes, WireError>>,
    ) -> BoxFuture<'a, Result<Bytes, PeerRefusal>>;
}
