//! Sends requests to the leader, on this agent or another, and repeats them within the caller's
//! time limit.
//!
//! An attempt without an answer is ambiguous, since the request may have reached the leader. Such
//! an attempt is repeated only if that is safe. The request then has a request id, or may be
//! carried out twice. If no attempt is answered in the end, the caller learns that the outcome is
//! unknown. Without an ambiguous attempt, it learns why nothing happened.

use std::time::Duration;

use bytes::Bytes;
use holdfast_failover::writer_lease::LeaseHolder;
use holdfast_state::{ActorKind, Command, Outcome};
use holdfast_types::AgentId;
use holdfast_watch::{ReceiverExt as _, WatchExt as _};
use holdfast_wire::command::{self, Proposal};
use holdfast_wire::outcome;
use holdfast_wire::peer::{MessageKind, PeerAddress, RefusalReason, WireError};
use openraft::ReadPolicy;
use openraft::errors::{LinearizableReadError, RaftError};
use tokio::time::Instant;

use super::lease_reads::encode_read_request;
use super::propose::{Proposer, forwarded, is_mutation};
use super::sender_check::is_leaders_own;
use super::stop::STOPPING;
use super::{Group, Raft};
use crate::codec::rpc::{
    Failure, FailureKind, IndexReply, ProposeCall, ProposeReply, ProposeResult,
};
use crate::codec::{decode, encode};
use crate::error::Attempts;
use crate::raft_watch::RaftWatchExt as _;

/// The pause between two attempts.
const RETRY_PAUSE: Duration = Duration::from_millis(20);
/// The pause after a denial, which the other member writes to its log.
const DENIED_PAUSE: Duration = Duration::from_millis(200);

/// A request that only the leader can carry out.
#[derive(Debug, Clone)]
pub(crate) enum Request {
    Propose(Box<Proposal>),
    /// A quorum read, with the holder whose writer lease it renews.
    ReadIndex(Option<LeaseHolder>),
}

/// What a quorum has confirmed to the leader.
pub(super) struct ConfirmedLeadership {
    pub(super) term: u64,
    /// The index that a linearizable read must wait for.
    index: u64,
}

/// The leader's answer to a request.
#[derive(Debug)]
pub(crate) enum LeaderReply {
    Outcome(Outcome),
    Index(u64),
}

/// Why a request was abandoned, with its attempts.
#[derive(Debug)]
pub(crate) struct AbandonedRequest {
    pub(crate) kind: FailureKind,
    pub(crate) message: String,
    pub(crate) attempts: Attempts,
}

impl Request {
    fn is_safe_twice(&self) -> bool {
        match self {
            Self::Propose(proposal) => {
                proposal.request_id.is_some() || !is_mutation(&proposal.command)
            }
            Self::ReadIndex(_) => true,
        }
    }

    fn message(&self, patience: Duration) -> (MessageKind, Bytes) {
        let patience_ms = holdfast_types::time::millis(patience);
        match self {
            Self::Propose(proposal) => {
                let proposal = command::encode(proposal).into();
                let call = ProposeCall { patience_ms, proposal };
                (MessageKind::Propose, encode(&call).into())
            }
            Self::ReadIndex(holder) => {
                (MessageKind::ReadIndex, encode_read_request(holder.as_ref()))
            }
        }
    }

    fn reply(&self, bytes: &[u8]) -> Result<LeaderReply, Failure> {
        let broken = |why: String| Failure::new(FailureKind::Unknown, why);
        match self {
            Self::Propose(_) => {
                let reply: ProposeReply =
                    decode("answer", bytes).map_err(|error| broken(error.to_string()))?;
                match reply.result {
                    Some(ProposeResult::Outcome(bytes)) => outcome::decode(&bytes)
                        .map(LeaderReply::Outcome)
                        .map_err(|error| broken(error.to_string())),
                    Some(ProposeResult::Failure(failure)) => Err(failure),
                    None => Err(broken("the response is empty".to_owned())),
                }
            }
            Self::ReadIndex(_) => {
                let reply: IndexReply =
                    decode("answer", bytes).map_err(|error| broken(error.to_string()))?;
                reply.failure.map_or(Ok(LeaderReply::Index(reply.index)), Err)
            }
        }
    }
}

/// The time limit for waiting until a new group has its rules.
const FIRST_RULES: Duration = Duration::from_secs(2);

impl Group {
    /// Sends a request to the leader, and repeats it until `patience` ends.
    pub(crate) async fn route(
        &self,
        request: Request,
        patience: Duration,
    ) -> Result<LeaderReply, AbandonedRequest> {
        let begun = Instant::now();
        let until = begun + patience;
        let mut attempts = Attempts::default();
        let mut last = FailureKind::NotLeader;
        let mut ambiguous = false;
        let mut hint = None;
        let mut stopped = None;
        let generation = self.generation();
        // What a leader decided before a forced recovery, such as that a lease has expired, is void.
        let is_leader_decision =
            matches!(&request, Request::Propose(it) if is_leaders_own(&it.actor, &it.command));
        while Instant::now() < until && !(is_leader_decision && self.generation() != generation) {
            let raft = match self.raft() {
                Ok(raft) => raft,
                Err(why) => {
                    last = FailureKind::Stopped;
                    stopped = Some(why);
                    break;
                }
            };
            let hinted = hint.take();
            attempts.leader = hinted.or_else(|| leader_of(raft));
            last = FailureKind::NotLeader;
            if let Some(leader) = attempts.leader
                && hinted.is_none()
                && !self.hears(leader)
            {
                attempts.note(leader, "the last known leader is unreachable".to_owned());
            } else if let Some(leader) = attempts.leader {
                let failure = match self.attempt(leader, &request, until).await {
                    Ok(reply) => return Ok(reply),
                    Err(failure) => failure,
                };
                hint = failure.leader.map(AgentId).filter(|hint| *hint != leader);
                attempts.note(leader, failure.message.clone());
                last = failure.kind();
                ambiguous |= last == FailureKind::Unknown;
            }
            if is_final(last) || (ambiguous && !request.is_safe_twice()) {
                break;
            }
            let pause = if last == FailureKind::Denied { DENIED_PAUSE } else { RETRY_PAUSE };
            tokio::time::sleep_until(until.min(Instant::now() + pause)).await;
        }
        attempts.waited = begun.elapsed();
        let kind = if ambiguous { FailureKind::Unknown } else { last };
        let said = attempts.tried.last().map(|(_, message)| message.clone());
        let message = stopped.or(said).unwrap_or_default();
        Err(AbandonedRequest { kind, message, attempts })
    }

    /// Tells whether the leader was heard recently. A request to a silent leader would probably
    /// stay ambiguous.
    fn hears(&self, leader: AgentId) -> bool {
        leader == self.0.config.me.id || self.0.heard.lately()
    }

    async fn attempt(
        &self,
        leader: AgentId,
        request: &Request,
        until: Instant,
    ) -> Result<LeaderReply, Failure> {
        if leader == self.0.config.me.id {
            let done = self.unless_stopping(self.here(request, until)).await;
            return done.unwrap_or_else(|| Err(Failure::new(FailureKind::Unknown, STOPPING)));
        }
        if let Request::Propose(proposal) = request
            && is_leaders_own(&proposal.actor, &proposal.command)
        {
            let label = proposal.command.label();
            let why =
                format!("only the leader proposes {label}, and this agent is no longer the leader");
            return Err(Failure::new(FailureKind::Invalid, why));
        }
        let proposer = self.proposer().map_err(|why| Failure::new(FailureKind::Stopped, why))?;
        let Some(peer) = address_of(&proposer.raft, leader) else {
            return Err(Failure::new(FailureKind::NotLeader, "its address is not known"));
        };
        let patience = until.saturating_duration_since(Instant::now());
        let (kind, body) = request.message(patience);
        tokio::select! {
            biased;
            answer = self.0.link.ask(&peer, kind, body, patience) => {
                request.reply(&answer.map_err(unanswered)?)
            }
            () = succeeded(proposer, leader), if request.is_safe_twice() => {
                Err(Failure::new(FailureKind::Unknown, "it did not respond before a new leader was elected"))
            }
        }
    }

    /// Carries out a request on this agent, which must be the leader.
    pub(crate) async fn here(
        &self,
        request: &Request,
        until: Instant,
    ) -> Result<LeaderReply, Failure> {
        match request {
            Request::Propose(_) if !self.0.link.gate.has_quorum() => {
                Err(Failure::new(FailureKind::NoQuorum, "the leader has lost its quorum"))
            }
            Request::Propose(_) if self.proposer().is_ok_and(|it| it.awaits_term()) => {
                Err(Failure::new(FailureKind::NotLeader, "the new leader is not ready yet"))
            }
            Request::Propose(proposal)
                if matches!(proposal.command, Command::RequestMembership(_)) =>
            {
                // Boxed, so that the future of every other request stays small.
                Box::pin(self.change_here(proposal, until)).await.map(LeaderReply::Outcome)
            }
            Request::Propose(proposal) => {
                self.await_opening(proposal, until).await;
                let proposer =
                    self.proposer().map_err(|why| Failure::new(FailureKind::Stopped, why))?;
                proposer.propose(proposal, until).await.map(LeaderReply::Outcome)
            }
            Request::ReadIndex(holder) => {
                // Recorded first: a withdrawal can commit while the quorum is being asked.
                if let Some(holder) = holder {
                    self.0.link.renewals.update(|log, now| log.record(holder.clone(), now));
                }
                Ok(LeaderReply::Index(self.confirm_leadership(until).await?.index))
            }
        }
    }

    /// Allows changes by people and programs. A new group may refuse them until its rules are in
    /// force.
    pub fn open(&self) {
        self.0.is_open.send_replace(true);
    }

    /// Waits for a moment until a new group has the rules that a command needs.
    pub(super) async fn await_first_rules(&self, needed: u32) {
        if self.0.is_open.current() {
            return;
        }
        let mut view = self.view();
        let in_force = view.wait_for(|view| view.answers.logic_version >= needed);
        // After the time limit the caller refuses the command with the reason.
        let _ = tokio::time::timeout(FIRST_RULES, in_force).await;
    }

    async fn await_opening(&self, proposal: &Proposal, until: Instant) {
        if matches!(proposal.actor.kind, ActorKind::Person | ActorKind::Workload) {
            let mut is_open = self.0.is_open.subscribe();
            // Who waited in vain hears why from whoever tries.
            let _ = tokio::time::timeout_at(until, is_open.wait_for(|open| *open)).await;
        }
    }

    pub(super) async fn confirm_leadership(
        &self,
        until: Instant,
    ) -> Result<ConfirmedLeadership, Failure> {
        let raft = self.raft().map_err(|why| Failure::new(FailureKind::Stopped, why))?;
        let read = raft.get_read_linearizer(ReadPolicy::ReadIndex);
        let Ok(read) = tokio::time::timeout_at(until, read).await else {
            return Err(Failure::new(FailureKind::NoQuorum, "timed out waiting for a quorum"));
        };
        match read {
            Ok(linearizer) => {
                let read = linearizer.read_log_id();
                Ok(ConfirmedLeadership {
                    term: read.committed_leader_id().term,
                    index: read.index(),
                })
            }
            Err(RaftError::APIError(LinearizableReadError::ForwardToLeader(forward))) => {
                Err(forwarded(&forward))
            }
            Err(RaftError::APIError(LinearizableReadError::QuorumNotEnough(_))) => {
                Err(Failure::new(FailureKind::NoQuorum, "the leader has lost its quorum"))
            }
            Err(RaftError::Fatal(fatal)) => {
                Err(Failure::new(FailureKind::Stopped, fatal.to_string()))
            }
        }
    }
}

/// Tells whether a repetition cannot help.
fn is_final(kind: FailureKind) -> bool {
    match kind {
        FailureKind::Overloaded
        | FailureKind::AuditRefused
        | FailureKind::Invalid
        | FailureKind::Unspecified => true,
        FailureKind::Unknown
        // One that lags behind, or led before, may not know the asker yet; the next leader does.
        | FailureKind::Denied
        | FailureKind::NotLeader
        | FailureKind::NoQuorum
        | FailureKind::Stopped => false,
    }
}

/// Converts an attempt without an answer into the failure of its request.
fn unanswered(error: WireError) -> Failure {
    let message = error.to_string();
    match error {
        WireError::Refused(refusal) => {
            let kind = match refusal.reason {
                RefusalReason::Malformed => FailureKind::Invalid,
                RefusalReason::Denied => FailureKind::Denied,
                RefusalReason::Internal => FailureKind::Unknown,
                _ => FailureKind::NotLeader,
            };
            let leader = match refusal.reason {
                RefusalReason::NotLeader { leader } => leader.map(|leader| leader.0),
                _ => None,
            };
            Failure { leader, ..Failure::new(kind, message) }
        }
        WireError::NotConnected(_) => Failure::new(FailureKind::NotLeader, message),
        WireError::Unreachable(_) | WireError::Timeout(_) | WireError::Broken(_) => {
            Failure::new(FailureKind::Unknown, message)
        }
    }
}

/// Waits until another member than `asked` leads. A request to the former leader is then probably
/// lost.
async fn succeeded(proposer: &Proposer, asked: AgentId) {
    // Raft's other metrics change with every entry, and would wake every request that is under way.
    let mut roles = proposer.roles.clone();
    let known = roles.read(|roles| roles.current_leader.map(AgentId));
    loop {
        let leader = roles.read_and_update(|roles| roles.current_leader.map(AgentId));
        if leader != known && leader.is_some_and(|leader| leader != asked) {
            return;
        }
        if roles.changed().await.is_err() {
            // Raft is gone; the answer, or the patience, decides.
            std::future::pending::<()>().await;
        }
    }
}

pub(crate) fn leader_of(raft: &Raft) -> Option<AgentId> {
    raft.metrics().read(|metrics| metrics.current_leader).map(AgentId)
}

pub(crate) fn address_of(raft: &Raft, agent: AgentId) -> Option<PeerAddress> {
    raft.metrics().read(|metrics| {
        let node = metrics.membership_config.get_node(&agent.0)?;
        Some(PeerAddress { id: agent, address: node.address.clone() })
    })
}

#[cfg(test)]
mod tests {
    use std::pin::pin;
    use std::sync::Arc;
    use std::sync::atomic::{AtomicUsize, Ordering};
    use std::task::{Context, Wake, Waker};

    use super::*;
    use crate::testing_net::Cluster;

    /// Counts how often it is woken.
    #[derive(Default)]
    struct Woken(AtomicUsize);

    impl Wake for Woken {
        fn wake(self: Arc<Self>) {
            self.0.fetch_add(1, Ordering::SeqCst);
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_question_under_way_is_woken_by_another_leader_and_not_by_entries() {
        let mut cluster = Cluster::formed(3).await;
        let leader = cluster.leader().await;
        let follower = leader % 3 + 1;
        // With the second entry, the follower's Raft has published what the first one changed.
        for number in 1..=2 {
            cluster.declare(leader, number).await;
            cluster.wait_view(follower, |view| view.zones.len() == number as usize).await;
        }
        let proposer = cluster.group(follower).0.proposer.clone().expect("it runs");
        let woken = Arc::new(Woken::default());
        let waker = Waker::from(Arc::clone(&woken));
        let mut another = pin!(succeeded(&proposer, AgentId(leader)));
        assert!(another.as_mut().poll(&mut Context::from_waker(&waker)).is_pending());
        cluster.declare(leader, 3).await;
        cluster.wait_view(follower, |view| view.zones.len() == 3).await;
        assert_eq!(woken.0.load(Ordering::SeqCst), 0);

        cluster.kill(leader);
        cluster.leader().await;
        assert!(woken.0.load(Ordering::SeqCst) > 0);
        let limit = Duration::from_secs(1);
        tokio::time::timeout(limit, another).await.expect("it knows the next leader");
    }
}
