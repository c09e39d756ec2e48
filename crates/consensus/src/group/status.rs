//! How the group stands, as this agent sees it: derived from Raft's metrics, published when it changes.
//!
//! The same task tells the transport's gate whether this agent leads, and stops Raft when the state machine halts.

use std::sync::Arc;
use std::time::Duration;

use holdfast_state::cluster::membership::MembershipChange;
use holdfast_types::AgentId;
use holdfast_watch::WatchExt as _;
use holdfast_wire::peer::PeerAddress;
use openraft::ServerState;
use openraft::alias::WatchReceiverOf;
use openraft::async_runtime::WatchReceiver as _;
use openraft::metrics::RaftMetrics;
use tokio::sync::watch;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use super::roles::Roles;
use super::{Heard, Raft};
use crate::config::GroupConfig;
use crate::log_store::LogStore;
use crate::network::Link;
use crate::raft_watch::RaftWatchExt as _;
use crate::state_machine::StateMachine;
use crate::types::Types;

/// What this agent is in the group.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum RaftRole {
    /// It leads.
    Leader,
    /// It votes and follows.
    Follower,
    /// It stands for election.
    Candidate,
    /// It follows without a vote, or is no member (yet).
    #[default]
    Learner,
    /// The group has stopped on this agent.
    Stopped,
}

/// A member as this agent sees it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct MemberStatus {
    /// Its number.
    pub id: AgentId,
    /// Its name.
    pub name: String,
    /// Where it is.
    pub region: String,
    /// Where peers reach it.
    pub address: String,
    /// Where clients reach its API.
    pub api_address: String,
    /// Whether it votes.
    pub voter: bool,
    /// Up to which index its log is known to match; on the leader only.
    pub matched: Option<u64>,
    /// How long ago it last acknowledged, on the leader only. Of the leader itself, how long its disk hangs.
    pub acknowledged_ago: Option<Duration>,
}

/// How the group stands.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct GroupStatus {
    /// The leader, where it is known.
    pub leader: Option<AgentId>,
    /// The current term.
    pub term: u64,
    /// What this agent is.
    pub role: RaftRole,
    /// The last index in this agent's log.
    pub last_log_index: u64,
    /// The last index known to be committed.
    pub committed: u64,
    /// The last index applied here.
    pub applied: u64,
    /// The last index in the snapshot.
    pub snapshot_index: u64,
    /// The members of the group.
    pub members: Vec<MemberStatus>,
    /// The change of membership that is agreed on and not carried out.
    pub requested: Option<MembershipChange>,
    /// Whether a change of voters is half done: the old voters still count as well.
    pub joint: bool,
    /// A leader: a quorum acknowledged lately. Others: the leader was heard lately.
    pub quorum_ok: bool,
    /// The group's generation.
    pub generation: u64,
    /// When a quorum was last in contact, where it is not and was in the life of this process.
    pub quorum_until: Option<Instant>,
    /// Why the group has stopped on this agent, where it has.
    pub halted: Option<String>,
}

impl GroupStatus {
    /// The status of a group that has not started here.
    pub(crate) fn halted(generation: u64, reason: String) -> Self {
        Self { role: RaftRole::Stopped, generation, halted: Some(reason), ..Self::default() }
    }

    /// Where the members besides this one are.
    pub(super) fn others(&self, me: AgentId) -> Vec<PeerAddress> {
        let others = self.members.iter().filter(|member| member.id != me);
        others.map(|one| PeerAddress { id: one.id, address: one.address.clone() }).collect()
    }
}

/// How long progress of the log gathers before it is told.
const PROGRESS_PAUSE: Duration = Duration::from_millis(20);

/// Waits until who leads whom has changed, or the log got on a while ago; false when Raft is gone.
pub(super) async fn news(
    roles: &mut Roles,
    metrics: &mut WatchReceiverOf<Types, RaftMetrics<Types>>,
) -> bool {
    let progress = async {
        let runs = metrics.changed().await.is_ok();
        tokio::time::sleep(PROGRESS_PAUSE).await;
        runs
    };
    tokio::select! {
        biased;
        changed = roles.changed() => changed.is_ok(),
        runs = progress => runs,
    }
}

/// Keeps the status up to date.
pub(crate) struct Reporter {
    pub(crate) config: GroupConfig,
    pub(crate) raft: Raft,
    pub(crate) roles: Roles,
    pub(crate) link: Arc<Link>,
    pub(crate) machine: StateMachine,
    pub(crate) log: Option<LogStore>,
    pub(crate) heard: Arc<Heard>,
    pub(crate) status: watch::Sender<GroupStatus>,
    pub(crate) stop: CancellationToken,
}

impl Reporter {
    pub(crate) async fn run(self) {
        let mut metrics = self.raft.metrics();
        let mut roles = self.roles.clone();
        let (mut quorum_at, mut alone) = (None, None);
        let mut halted = self.machine.halted();
        if halted.current().is_some() {
            halted.mark_changed();
        }
        loop {
            roles.mark_unchanged();
            let current = metrics.read_and_update(Clone::clone);
            self.gate(&current);
            if let Some(log) = &self.log {
                log.shed_old();
            }
            let mut status = self.status_of(&current);
            if status.quorum_ok {
                quorum_at = quorum_at.max(self.link.gate.last_quorum()).max(self.heard.last());
            }
            status.quorum_until = quorum_at.filter(|_| !status.quorum_ok);
            alone = self.warn_if_alone(&status, alone);
            let is_stopped = self.machine.view().current().monitoring_stopped.is_some();
            crate::metrics::status(&self.config.group.to_string(), &status, is_stopped);
            self.status.send_if_modified(|published| {
                let changed = *published != status;
                *published = status;
                changed
            });
            tokio::select! {
                biased;
                () = self.stop.cancelled() => return self.ended().await,
                changed = halted.changed() => {
                    if changed.is_err() {
                        return;
                    }
                    // The core is gone when this fails, which is what is wanted.
                    let _ = self.raft.shutdown().await;
                }
                runs = news(&mut roles, &mut metrics) => {
                    if !runs {
                        return self.ended().await;
                    }
                }
                // Silence changes the status as well.
                () = tokio::time::sleep(self.config.timings.election_max) => {}
            }
        }
    }

    /// Warns once if this leader lacks a quorum for longer than a hand-over takes.
    ///
    /// Takes and returns since when it lacks one, and whether it has warned.
    fn warn_if_alone(
        &self,
        status: &GroupStatus,
        before: Option<(Instant, bool)>,
    ) -> Option<(Instant, bool)> {
        if status.role != RaftRole::Leader || status.quorum_ok {
            return None;
        }
        let (since, has_warned) = before.unwrap_or_else(|| (Instant::now(), false));
        let lasts = since.elapsed() >= self.config.timings.election_max;
        if lasts && !has_warned {
            tracing::warn!(
                group = %self.config.group,
                "no quorum responds to this leader in time, so it refuses changes; check its \
                 network and the other voters"
            );
        }
        Some((since, lasts))
    }

    /// Says so, and keeps the status there for whoever watches it, until the group is stopped.
    async fn ended(&self) {
        self.status.send_modify(|status| status.role = RaftRole::Stopped);
        self.stop.cancelled().await;
    }

    fn gate(&self, metrics: &RaftMetrics<Types>) {
        let leads = metrics.state == ServerState::Leader;
        if leads && metrics.vote.committed {
            self.link
                .renewals
                .update(|log, now| log.record_election_win(metrics.vote.leader_id.term, now));
        }
        let membership = metrics.membership_config.membership();
        self.link.gate.lead(leads.then(|| membership.get_joint_config()), self.hangs().is_some());
        let places = membership.nodes().map(|(id, node)| (AgentId(*id), node.address.clone()));
        self.link.places.note(places.collect());
    }

    /// How long the disk has not taken what Raft wrote, if that is long.
    fn hangs(&self) -> Option<Duration> {
        self.log.as_ref().and_then(LogStore::hangs)
    }

    fn status_of(&self, metrics: &RaftMetrics<Types>) -> GroupStatus {
        let index = |id: &Option<crate::types::LogId>| id.as_ref().map_or(0, |id| id.index);
        // As published: the state itself is busy while it applies.
        let progress = self.machine.progress().current();
        let leads = metrics.state == ServerState::Leader;
        let stopped = metrics.running_state.as_ref().err().map(ToString::to_string);
        let halted = self.machine.halted().current().or(stopped);
        let role = match metrics.state {
            _ if halted.is_some() => RaftRole::Stopped,
            ServerState::Leader => RaftRole::Leader,
            ServerState::Follower => RaftRole::Follower,
            ServerState::Candidate => RaftRole::Candidate,
            ServerState::Learner | ServerState::Shutdown => RaftRole::Learner,
        };
        // Whoever has stopped may have led to the last, and has no quorum all the same.
        let heard = if leads { self.link.gate.has_quorum() } else { self.heard.lately() };
        let quorum_ok = heard && role != RaftRole::Stopped;
        GroupStatus {
            leader: metrics.current_leader.map(AgentId),
            term: metrics.current_term,
            role,
            last_log_index: metrics.last_log_index.unwrap_or(0),
            committed: index(&metrics.local_committed),
            applied: index(&metrics.last_applied),
            snapshot_index: index(&metrics.snapshot),
            members: self.members_of(metrics),
            requested: progress.open_change,
            joint: progress.joint,
            quorum_ok,
            generation: self.link.generation.number(),
            quorum_until: None,
            halted,
        }
    }

    fn members_of(&self, metrics: &RaftMetrics<Types>) -> Vec<MemberStatus> {
        let membership = metrics.membership_config.membership();
        let voters: Vec<u64> = membership.voter_ids().collect();
        let now = Instant::now();
        let place = |id: &u64, node: &crate::types::NodeRecord| {
            let recorded = PeerAddress { id: AgentId(*id), address: node.address.clone() };
            self.link.places.of(&recorded).address
        };
        let member = |(id, node): (&u64, &crate::types::NodeRecord)| MemberStatus {
            id: AgentId(*id),
            name: node.name.clone(),
            region: node.region.clone(),
            address: place(id, node),
            api_address: node.api_address.clone(),
            voter: voters.contains(id),
            matched: metrics
                .replication
                .as_ref()
                .and_then(|matched| matched.get(id)?.as_ref().map(|id| id.index)),
            acknowledged_ago: metrics.replication.as_ref().and_then(|_| {
                match AgentId(*id) == self.config.me.id {
                    true => self.hangs(),
                    false => self.link.gate.last_acknowledged(*id).map(|at| now - at),
                }
            }),
        };
        membership.nodes().map(member).collect()
    }
}
