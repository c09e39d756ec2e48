//! The API's interface to consensus: proposals, reads and membership.
//!
//! It lets services be tested without Raft. Production uses the Raft group.

mod group;

use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use futures_util::stream::BoxStream;
use holdfast_consensus::{LogEnd, QuorumContact, RecoverError, RecoveryOrder};
use holdfast_failover::overrides::Order;
use holdfast_failover::writer_lease::LeaseHolder;
use holdfast_ops::resource::Resource;
use holdfast_state::audit::chain::{Hash, Head};
use holdfast_state::cluster::membership::MembershipChange;
use holdfast_state::failover::traffic::{TrafficPreview, TrafficRequest};
use holdfast_state::recovery::run::{DryRun, RunRequest};
use holdfast_state::{
    Actor, AnswerChange, Command, Declared, OpinionHistory, Outcome, Rejection, View,
};
use holdfast_types::spec::{Service, Zone};
use holdfast_types::{AgentId, GroupId, RequestId, ServiceId, Timestamp};
use holdfast_watch::WatchExt as _;
use holdfast_wire::command::Proposal;
use tokio::sync::watch;

/// What the API needs of agreement.
#[async_trait]
pub trait Consensus: Send + Sync + 'static {
    /// Has a command agreed on, by the leader wherever it is. Safe to repeat with the same request id. Errors: it was
    /// not, or it is not known whether it was; see [`AgreementErrorKind`].
    async fn propose(
        &self,
        proposal: Proposal,
        within: Duration,
    ) -> Result<Outcome, AgreementError>;

    /// Waits until the local view includes everything that was acknowledged before. Errors: as `propose`.
    async fn read_index(&self, within: Duration) -> Result<u64, AgreementError>;

    /// As `read_index`, for a holder that takes a writer lease from the result.
    ///
    /// The default suits only an implementation that counts leases from their withdrawal.
    async fn read_index_for_writer_lease(
        &self,
        _holder: LeaseHolder,
        within: Duration,
    ) -> Result<u64, AgreementError> {
        self.read_index(within).await
    }

    /// The state as this node knows it.
    fn view(&self) -> watch::Receiver<Arc<View>>;

    /// Returns `true` if this node has no state, so that its view says nothing about the cluster.
    fn is_empty(&self) -> bool {
        false
    }

    /// Returns `true` if this node is empty, and does not form a group by itself.
    fn needs_join_or_restore(&self) -> bool {
        false
    }

    /// Returns `true` if this node takes a backup without a quorum, as the only voter.
    fn can_restore_without_quorum(&self) -> bool {
        false
    }

    /// What DNS answers from: that view, or what other members told since, where this node does not hear the leader.
    fn served(&self) -> Arc<View> {
        self.view().current()
    }

    /// The group's time now, which no single wall clock decides. Whatever the state times is read at it.
    fn time(&self) -> Timestamp;

    /// The group's time up to which this node knows the state: its last contact with a quorum.
    fn known_until(&self) -> Timestamp;

    /// This node's contact with a quorum. The default suits a group that cannot lose it.
    fn quorum_contact(&self) -> QuorumContact {
        QuorumContact::Recent
    }

    /// What a fixed time limit gets on top, because the members are far apart.
    fn leeway(&self) -> Duration {
        Duration::ZERO
    }

    /// How the group stands, as this node sees it.
    fn overview(&self) -> GroupOverview;

    /// Yields whenever the overview may have changed.
    fn changes(&self) -> BoxStream<'static, ()>;

    /// What declaring a zone would come to, by the rules of `apply` and the state as this node knows it. Errors: why it
    /// would be refused.
    fn check_zone(&self, zone: &Zone, if_revision: Option<u64>) -> Result<Declared, Rejection>;

    /// As `check_zone`, of a service.
    fn check_service(
        &self,
        service: &Service,
        if_revision: Option<u64>,
    ) -> Result<Declared, Rejection>;

    /// A copy of the applied data; `None` if the implementation has no dry-run sessions.
    fn fork_state(&self) -> Option<holdfast_state::StateFork> {
        None
    }

    /// Returns `true` if this agent has applied an actor's `RecordAcceptance` with this request id.
    fn is_request_acceptance_recorded(&self, _actor: &Actor, _id: RequestId) -> bool {
        false
    }

    /// Whether an actor may do this, as far as it is known here. Errors: it may not.
    fn may(&self, actor: &Actor, command: &Command) -> Result<(), Rejection>;

    /// As `check_zone`, of a resource of a plain kind.
    fn check_resource(
        &self,
        resource: &Resource,
        if_revision: Option<u64>,
    ) -> Result<Declared, Rejection>;

    /// Which answers an order would change, as far as it is known here. Errors: it would be refused.
    fn preview_order(
        &self,
        service: &ServiceId,
        order: &Order,
        lasting: Duration,
    ) -> Result<Vec<AnswerChange>, Rejection>;

    /// What a traffic change would do, as far as it is known here. Errors: it would be refused, or
    /// the implementation has no dry runs.
    fn preview_traffic(&self, request: &TrafficRequest<'_>) -> Result<TrafficPreview, Rejection> {
        Err(Rejection::Unsafe {
            problem: format!("this server cannot preview a {}", request.goal.label()),
            next_step: "send the request without dry_run".to_owned(),
        })
    }

    /// The owner epoch that a release would give out, as far as it is known here. Errors: it would be refused.
    fn check_release(&self, apex: &holdfast_types::DnsName, to: GroupId) -> Result<u64, Rejection>;

    /// What a run would do now, as far as it is known here. Errors: it would be refused.
    fn dry_run(&self, request: &RunRequest) -> Result<DryRun, Rejection>;

    /// The latest opinions on a service, as far as this node has them; `None` if it knows no such service.
    fn opinion_history(&self, service: &ServiceId) -> Option<OpinionHistory>;

    /// The timers of this node, and its round trips to the others.
    fn pace(&self) -> Option<holdfast_consensus::GroupPace> {
        None
    }

    /// The applied index and the hash of the state at it. Hashes everything, so it is asked for on purpose.
    fn state_hash(&self) -> (u64, Hash);

    /// Has this node go on as the whole group, and says of which generation it then is. Errors: it must not.
    async fn recover_alone(&self, order: RecoveryOrder) -> Result<u64, RecoverError>;

    /// The data directory of a node that is to join, which it is asked for. Errors: it does not answer.
    async fn directory_of(
        &self,
        joining: &NewMember,
        within: Duration,
    ) -> Result<u128, AgreementError>;
}

/// Longest wait for a group whose answer a request can do without.
const FRESHENING: Duration = Duration::from_secs(1);

/// Brings the view of a group up to date if a quorum is in reach, and soon gives up otherwise.
///
/// Returns `true` if the view is up to date.
pub(crate) async fn freshen(group: &dyn Consensus, within: Duration) -> bool {
    if !group.overview().quorum {
        return false;
    }
    let read = group.read_index((FRESHENING + group.leeway()).min(within / 4)).await;
    read.inspect_err(|error| tracing::debug!(%error, "serving the request from local state"))
        .is_ok()
}

/// A node that is let in.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct NewMember {
    /// Its number, never used before.
    pub id: AgentId,
    /// Its name.
    pub name: String,
    /// Where it is.
    pub region: String,
    /// Where other agents reach it.
    pub peer_address: String,
    /// Where clients reach it.
    pub api_address: String,
}

/// What part a node takes in the group.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum MemberRole {
    /// Receives the log and does not vote.
    Learner,
    /// Follows a leader.
    Follower,
    /// Asks for votes.
    Candidate,
    /// Leads.
    Leader,
    /// Takes no part any more.
    Stopped,
}

/// A member of the group.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct GroupMember {
    /// Its number.
    pub id: AgentId,
    /// Its name.
    pub name: String,
    /// Where it is.
    pub region: String,
    /// Where other agents reach it.
    pub peer_address: String,
    /// Where clients reach it.
    pub api_address: String,
    /// Whether it votes.
    pub voter: bool,
    /// How far its log is known to match; on the leader.
    pub matched_index: Option<u64>,
    /// How long ago it was last heard; on the leader.
    pub last_heard: Option<Duration>,
}

/// How the group stands, as a node sees it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct GroupOverview {
    /// The group.
    pub group: GroupId,
    /// Raised when the group is recovered by force.
    pub generation: u64,
    /// The part this node takes.
    pub role: MemberRole,
    /// The leader, where it is known.
    pub leader: Option<AgentId>,
    /// The term.
    pub term: u64,
    /// Whether this node is in contact with a quorum.
    pub quorum: bool,
    /// The members.
    pub members: Vec<GroupMember>,
    /// The names of former members, as far as they are remembered.
    pub former: Vec<String>,
    /// The change of membership that is agreed on and not carried out.
    pub requested: Option<MembershipChange>,
    /// Whether a change of voters is half done: the old voters still count as well.
    pub joint: bool,
    /// How long ago a quorum was last in contact, where none is; `None` where none was since the node started.
    pub quorum_lost: Option<Duration>,
    /// Whether members say that the group goes on without this node.
    pub dismissed: bool,
    /// Where the log ends.
    pub log_end: LogEnd,
    /// The last index that is agreed on.
    pub committed_index: u64,
    /// The last index that is applied.
    pub applied_index: u64,
    /// The last index of the newest snapshot.
    pub snapshot_index: u64,
    /// The replicated audit chain.
    pub audit_head: Head,
}

impl GroupOverview {
    /// Where clients reach the leader, where it is known.
    pub fn leader_address(&self) -> Option<&str> {
        let leader = self.leader?;
        let member = self.members.iter().find(|member| member.id == leader)?;
        Some(member.api_address.as_str())
    }
}

/// Why something was not agreed on.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{message}")]
pub struct AgreementError {
    /// The kind.
    pub kind: AgreementErrorKind,
    /// What happened, and which members were tried.
    pub message: String,
}

/// The kinds of reasons for which something was not agreed on.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum AgreementErrorKind {
    /// Nobody leads; nothing happened.
    NoLeader,
    /// The leader cannot reach a quorum; nothing happened.
    NoQuorum,
    /// Too much is being asked; nothing happened.
    Overloaded,
    /// The audit store takes nothing; nothing happened.
    AuditUnavailable,
    /// It is not known whether it happened: ask again with the same request id.
    Unknown,
    /// The command needs newer rules than those in force; nothing happened.
    Gated,
    /// The command cannot be stored.
    Invalid,
    /// This node does not catch up with the leader in time.
    Behind,
    /// This node has stopped taking part.
    Stopped,
    /// A node that is to join is older than the rules in force.
    Older,
    /// A node that is to join does not answer.
    Unreachable,
}
