//! The handle of a replicated group, through which the agent proposes commands and reads the state.
//!
//! ```text
//! propose ──▶ leader, wherever it is ──▶ log ──▶ state machine ──▶ view()     handle() ◀── peers
//! ```
//!
//! [`Group::propose`] changes the state, and [`Group::view`] reads it. A view may be stale.
//! [`Group::read_index`] waits until it is recent enough for a linearizable read. No type of
//! openraft is visible outside.

mod adaptive_timers;
mod batches;
mod bootstrap;
mod clock;
mod contact;
mod generation_change;
mod lease_reads;
mod log_repair;
mod membership;
mod metadata_writer;
mod monitoring_stop;
mod peer_addresses;
mod propose;
mod recover;
mod relay;
mod relay_snapshot;
mod removed_members;
mod restore;
mod roles;
mod rollback_detection;
mod route;
mod sender_check;
mod serve;
mod start;
mod status;
pub(crate) mod steady;
mod stop;
mod ticker;

#[cfg(test)]
mod tests;

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::BoxFuture;
use holdfast_failover::overrides::Order;
use holdfast_failover::writer_lease::LeaseHolder;
use holdfast_ops::resource::Resource;
use holdfast_state::audit::chain::{Hash, Head};
use holdfast_state::recovery::run::{DryRun, RunRequest};
use holdfast_state::{
    Actor, AnswerChange, Command, Declared, OpinionHistory, Outcome, Rejection, Snapshot, State,
    View,
};
use holdfast_types::spec::{Service, Zone};
use holdfast_types::{AgentId, BootId, DnsName, GroupId, RequestId, ServiceId, Timestamp};
use holdfast_watch::WatchExt as _;
use holdfast_wire::command::Proposal;
use openraft::EntryPayload;
use tokio::sync::watch;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use crate::codec::rpc::FailureKind;
use crate::config::GroupConfig;
use crate::error::{ProposeError, ReadError};
use crate::identity::Rules;
use crate::log_store::LogStore;
use crate::network::Link;
use crate::state_machine::StateMachine;
use crate::types::Types;
pub use adaptive_timers::GroupPace;
pub(crate) use clock::Stamper;
pub use contact::QuorumContact;
pub(crate) use lease_reads::LeaseRenewals;
pub(crate) use log_repair::perform;
use propose::Proposer;
pub use recover::{LogEnd, RecoveryOrder};
pub use restore::RestorePlace;
use route::{LeaderReply, Request, leader_of};
pub(crate) use serve::{Denials, Heard, is_served};
pub use status::{GroupStatus, MemberStatus, RaftRole};

pub(crate) type Raft = openraft::Raft<Types, StateMachine>;

/// A handle of a replicated group on this agent. Clones share the group.
#[derive(Clone)]
pub struct Group(Arc<Inner>);

struct Inner {
    config: GroupConfig,
    link: Arc<Link>,
    machine: StateMachine,
    /// The Raft log. `None` if the directory is retired, or this member only looks on.
    log: Option<LogStore>,
    /// True if the log is missing or cannot be read.
    unreadable: bool,
    /// The proposer of log entries, or the reason why Raft did not start.
    proposer: Result<Arc<Proposer>, String>,
    status: watch::Receiver<GroupStatus>,
    /// Keeps the status channel open after the group has ended.
    _status_sender: watch::Sender<GroupStatus>,
    heard: Arc<Heard>,
    /// The last message of a group that knows this member with another data directory.
    rival: Heard,
    /// Set once this group is known to have been founded on a wiped disk.
    is_founded_on_wiped_disk: std::sync::atomic::AtomicBool,
    denials: Denials,
    /// The latest round trips to the other members.
    samples: adaptive_timers::Samples,
    stalls: adaptive_timers::SchedulingStalls,
    /// The views that other members gave while this member did not hear the leader.
    relayed: watch::Sender<Arc<View>>,
    /// The state behind these views.
    copied: relay::CopiedState,
    /// The own state, while other members fetch it for their copies.
    offer: relay_snapshot::Offer,
    /// The views for tasks that follow the state beside requests.
    steady: watch::Receiver<Arc<View>>,
    /// The time until which this member does not take part in Raft.
    hold_until: Option<Instant>,
    /// When the group started on this agent.
    started: Instant,
    /// The group's label in metrics.
    label: String,
    /// The agent's boot.
    boot: BootId,
    rules: Rules,
    /// True once people and programs may propose changes.
    is_open: watch::Sender<bool>,
    /// Shared while Raft handles a peer's message, and exclusive during a forced recovery.
    raft_access: tokio::sync::RwLock<()>,
    /// Cancelled when the group has to be started again.
    renewal: CancellationToken,
    stop: CancellationToken,
}

impl Drop for Inner {
    fn drop(&mut self) {
        self.stop.cancel();
    }
}

impl std::fmt::Debug for Group {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "Group({} on agent {})", self.0.config.group, self.0.config.me.id)
    }
}

impl Group {
    /// The group's number.
    pub fn id(&self) -> GroupId {
        self.0.config.group
    }

    /// What fixed time limits get on top: see [`Timings::leeway`](crate::Timings::leeway).
    pub fn leeway(&self) -> Duration {
        self.0.link.leeway
    }

    /// The group's time now, as its leader told it. A wrong clock of this agent does not change it.
    pub fn time(&self) -> Timestamp {
        let told = self.0.link.stamper.tell().unwrap_or_else(|| self.wall_time());
        told.max(self.view().current().answers.at)
    }

    /// The group's time up to which this agent knows the state: its last contact with a quorum.
    pub fn known_until(&self) -> Timestamp {
        let lost = self.0.status.read(|status| {
            let lost = status.quorum_until.map(|at| at.elapsed());
            if status.quorum_ok { Some(Duration::ZERO) } else { lost }
        });
        let contact = lost.map(|lost| self.time().before(lost)).unwrap_or_default();
        contact.max(self.view().current().answers.at)
    }

    /// What the members' clocks agree on, as far as this agent heard them; a leader hears them.
    pub fn wall_time(&self) -> Timestamp {
        self.0.link.clocks.agreed(self.view().current().answers.at)
    }

    /// The time by which this agent's clock is ahead of the members' agreed time.
    pub fn clock_ahead(&self) -> Duration {
        self.0.link.clocks.own().since(self.wall_time())
    }

    /// Returns `true` if the disk has taken nothing of the log for longer than slow disks need.
    pub fn disk_hangs(&self) -> bool {
        self.0.log.as_ref().is_some_and(|log| log.hangs().is_some())
    }

    /// Proposes a command and waits for its outcome, on any member, within the configured time
    /// limit.
    ///
    /// A repetition with the same request id returns the first outcome.
    pub async fn propose(
        &self,
        request_id: Option<RequestId>,
        actor: Actor,
        command: Command,
    ) -> Result<Outcome, ProposeError> {
        let proposal = Proposal { request_id, actor, command, digest: None };
        self.propose_within(proposal, self.0.config.patience).await
    }

    /// As [`Group::propose`], with the caller's own time limit.
    #[inline(never)]
    pub fn propose_within(
        &self,
        proposal: Proposal,
        patience: Duration,
    ) -> BoxFuture<'_, Result<Outcome, ProposeError>> {
        Box::pin(async move {
            // An older member would not understand it, and would stop or decide otherwise.
            // Finding the needed version encodes the command, so an upgraded group skips it.
            let may_be_gated = self.logic_version() < holdfast_types::stored::LOGIC_VERSION;
            let needed = may_be_gated.then(|| proposal.command.needed_version());
            if let Some(needed) = needed
                && needed > self.logic_version()
            {
                // The view may lag, as after a start.
                self.read_index().await.map_err(ProposeError::from)?;
                self.await_first_rules(needed).await;
                let in_force = self.logic_version();
                if needed > in_force {
                    return Err(ProposeError::Gated { needed, in_force });
                }
            }
            match self.route(Request::Propose(Box::new(proposal)), patience).await {
                Ok(LeaderReply::Outcome(outcome)) => Ok(outcome),
                Ok(LeaderReply::Index(_)) => Err(ProposeError::Invalid("no outcome".to_owned())),
                Err(given_up) => Err(match given_up.kind {
                    FailureKind::NotLeader => ProposeError::NoLeader(given_up.attempts),
                    FailureKind::NoQuorum => ProposeError::NoQuorum(given_up.attempts),
                    FailureKind::Overloaded => ProposeError::Overloaded(given_up.message),
                    FailureKind::AuditRefused => ProposeError::AuditRefused(given_up.message),
                    FailureKind::Unknown => ProposeError::Unknown(given_up.attempts),
                    FailureKind::Invalid | FailureKind::Denied | FailureKind::Unspecified => {
                        ProposeError::Invalid(given_up.message)
                    }
                    FailureKind::Stopped => ProposeError::Stopped(given_up.message),
                }),
            }
        })
    }

    /// Waits until the view includes every entry that was committed before the call, and returns
    /// its index.
    pub fn read_index(&self) -> BoxFuture<'_, Result<u64, ReadError>> {
        self.quorum_read(None)
    }

    #[inline(never)]
    fn quorum_read(&self, holder: Option<LeaseHolder>) -> BoxFuture<'_, Result<u64, ReadError>> {
        Box::pin(async move {
            let patience = self.0.config.patience;
            let until = Instant::now() + patience;
            let index = match self.route(Request::ReadIndex(holder), patience).await {
                Ok(LeaderReply::Index(index)) => index,
                Ok(LeaderReply::Outcome(outcome)) => outcome.index,
                Err(given_up) if given_up.kind == FailureKind::Stopped => {
                    return Err(ReadError::Stopped(given_up.message));
                }
                Err(given_up) => return Err(ReadError::Unavailable(given_up.attempts)),
            };
            let mut progress = self.0.machine.progress();
            let caught_up = progress.wait_for(|progress| progress.applied >= index);
            match tokio::time::timeout_at(until, caught_up).await {
                Ok(Ok(_)) => Ok(index),
                _ => {
                    let applied = self.0.machine.applied_index();
                    Err(ReadError::Behind { applied, wanted: index })
                }
            }
        })
    }

    /// The state of the group after the last batch that this agent applied.
    pub fn view(&self) -> watch::Receiver<Arc<View>> {
        self.0.machine.view()
    }

    /// The same state for tasks that follow it beside requests. Under load they miss views, but
    /// never the newest.
    pub fn steady_view(&self) -> watch::Receiver<Arc<View>> {
        self.0.steady.clone()
    }

    /// The state after the last entry that moved traffic, from before monitoring ran for it.
    ///
    /// Only its answers are final, so it is for DNS only.
    pub fn early_view(&self) -> watch::Receiver<Arc<View>> {
        self.0.machine.early_view()
    }

    /// The state that other members reported while this one does not hear the leader.
    ///
    /// This state is for DNS answers only, and counts only while it is newer than [`Group::view`].
    /// It is empty until the first report, and again once that view has caught up. To compare the
    /// two, read this one first.
    pub fn relayed(&self) -> watch::Receiver<Arc<View>> {
        self.0.relayed.subscribe()
    }

    /// The other members as this agent last knew them, for a time in which its status has none.
    pub fn contacts(&self) -> &[crate::Member] {
        &self.0.config.peers
    }

    /// The status of the group on this agent.
    pub fn status(&self) -> watch::Receiver<GroupStatus> {
        self.0.status.clone()
    }

    /// Computes the result of declaring a zone, and changes nothing. Errors: the reason of a
    /// refusal.
    ///
    /// The check follows the rules of `apply`, with the state of this agent.
    pub fn check_zone(&self, zone: &Zone, if_revision: Option<u64>) -> Result<Declared, Rejection> {
        self.0.machine.check_zone(zone, if_revision)
    }

    /// Returns `true` if this agent has applied an actor's `RecordAcceptance` with this request id.
    pub fn is_request_acceptance_recorded(&self, actor: &Actor, id: RequestId) -> bool {
        self.0.machine.is_request_acceptance_recorded(actor, id)
    }

    /// Checks whether an actor may propose a command, with the state of this agent.
    pub fn may(&self, actor: &Actor, command: &Command) -> Result<(), Rejection> {
        self.0.machine.may(actor, command)
    }

    /// The names in log entries that this agent has not applied, and that may be committed.
    pub fn names_ahead(&self) -> BTreeSet<DnsName> {
        let Some(log) = &self.0.log else { return BTreeSet::new() };
        let applied = self.0.machine.applied_index();
        let entries = log.entries(applied + 1, u64::MAX, usize::MAX).unwrap_or_default();
        let payloads = entries.into_iter().filter_map(|entry| match entry.payload {
            EntryPayload::Normal(blob) => holdfast_wire::entry::decode(&blob.0).ok(),
            _ => None,
        });
        payloads.flat_map(|entry| entry.command.names_to_come()).collect()
    }

    /// As [`Group::check_zone`], for a service.
    pub fn check_service(
        &self,
        service: &Service,
        if_revision: Option<u64>,
    ) -> Result<Declared, Rejection> {
        self.0.machine.check_service(service, if_revision)
    }

    /// Computes which answers an order would change, and changes nothing. Errors: the reason of a
    /// refusal.
    pub fn preview_order(
        &self,
        service: &ServiceId,
        order: &Order,
        lasting: Duration,
    ) -> Result<Vec<AnswerChange>, Rejection> {
        self.0.machine.preview_order(service, order, lasting)
    }

    /// Reads the newest state that this member knows: its own, or the one that others reported.
    pub fn read_newest<T>(&self, read: impl Fn(&State) -> T) -> T {
        let place = |view: &View| (view.answers.generation, view.answers.index);
        let own = place(&self.view().current());
        let relayed = place(&self.0.relayed.current());
        let copied = (relayed > own).then(|| self.0.copied.read_at(relayed.1, &read));
        copied.flatten().unwrap_or_else(|| self.0.machine.read_state(&read))
    }

    /// Computes what a run would do now, and changes nothing. Errors: the reason of a refusal.
    pub fn dry_run(&self, request: &RunRequest) -> Result<DryRun, Rejection> {
        self.0.machine.dry_run(request)
    }

    /// Returns the latest opinions on a service; `None` if there is no such service.
    pub fn opinion_history(&self, service: &ServiceId) -> Option<OpinionHistory> {
        self.0.machine.opinion_history(service)
    }

    /// As [`Group::check_zone`], for a resource of a plain kind.
    pub fn check_resource(
        &self,
        resource: &Resource,
        if_revision: Option<u64>,
    ) -> Result<Declared, Rejection> {
        self.0.machine.check_resource(resource, if_revision)
    }

    /// The last applied index, with the state's hash and the audit head. All replicas have the same
    /// at one index.
    pub fn state_hash(&self) -> (u64, Hash, Head) {
        self.0.machine.fingerprint()
    }

    /// The last applied index with the audit head, which costs less than [`Group::state_hash`].
    pub fn audit_head(&self) -> (u64, Head) {
        self.0.machine.audit_head()
    }

    /// The state after the first entry of the last 20-second period of the group's time.
    ///
    /// Every replica marks the same states, so they can be compared.
    pub fn marked_state(&self) -> Option<Arc<Snapshot>> {
        self.0.machine.marked()
    }

    /// A copy of all replicated data that this agent applied. It shares the large collections.
    pub fn applied_state(&self) -> Snapshot {
        self.0.machine.data()
    }

    /// Returns a copy of the applied state, on which to validate declarations.
    pub fn fork_state(&self) -> holdfast_state::StateFork {
        self.0.machine.fork_state()
    }

    /// The id of the data directory, by which the other members recognise this agent.
    pub fn directory(&self) -> u128 {
        self.0.link.directory
    }

    /// The agent's boot. A later boot compares greater, and none is used twice.
    pub fn boot(&self) -> BootId {
        self.0.boot
    }

    /// The logic version in force, after the last entry that this agent applied.
    pub fn logic_version(&self) -> u32 {
        self.view().current().answers.logic_version
    }

    /// The logic versions that this agent knows.
    pub fn rules(&self) -> Rules {
        self.0.rules
    }

    /// Stops the group on this agent until people have solved a problem, such as a diverged audit
    /// chain.
    ///
    /// The view stays readable.
    pub fn halt(&self, reason: &str) {
        self.0.machine.halt(reason.to_owned());
    }

    /// Transfers the leadership to the voter `successor`, if this agent leads and that voter can
    /// take over. False if this agent still leads afterwards.
    pub async fn yield_to(&self, successor: AgentId) -> bool {
        let Ok(raft) = self.raft() else { return false };
        if leader_of(raft) == Some(self.0.config.me.id)
            && self.can_lead(successor, self.0.config.timings.election_max).await
        {
            self.transfer(raft, successor).await;
        }
        leader_of(raft) != Some(self.0.config.me.id)
    }

    /// Sets whether this agent may start an election when it hears no leader, as it may by default.
    ///
    /// The agent accepts a transferred leadership in any case.
    pub fn stand_for_election(&self, stands: bool) {
        if let Ok(raft) = self.raft() {
            raft.runtime_config().elect(stands);
        }
    }

    /// Returns the running Raft instance. Errors: the reason why there is none.
    pub(crate) fn raft(&self) -> Result<&Raft, String> {
        if self.0.stop.is_cancelled() {
            return Err(stop::STOPPING.to_owned());
        }
        match &self.0.proposer {
            Ok(proposer) => match self.0.machine.halted().current() {
                None => Ok(&proposer.raft),
                Some(reason) => Err(reason),
            },
            Err(reason) => Err(reason.clone()),
        }
    }

    pub(crate) fn proposer(&self) -> Result<&Proposer, String> {
        self.raft()?;
        self.0.proposer.as_deref().map_err(Clone::clone)
    }
}
