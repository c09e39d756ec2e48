//! Checks and answers the messages of other members.
//!
//! The checks, in their order:
//!
//! 1. The address: cluster, receiver, group and generation.
//! 2. The sender: its certificate, and its membership.
//! 3. For Raft's messages, the hold after a start, while promises of an earlier boot may still
//!    count.
//! 4. For Raft's messages, the data directories. A member that lost a part of its log must neither
//!    vote nor acknowledge.
//!
//! Only then Raft gets the message.

use std::collections::BTreeMap;
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use futures_util::StreamExt as _;
use futures_util::future::BoxFuture;
use futures_util::stream::BoxStream;
use holdfast_state::audit::chain::Hash;
use holdfast_types::AgentId;
use holdfast_watch::WatchExt as _;
use holdfast_wire::peer::{Message, MessageKind, PeerRefusal, RefusalReason, Sender, WireError};
use holdfast_wire::{command, outcome};
use openraft::vote::RaftLeaderId as _;
use parking_lot::Mutex;
use tokio::sync::RwLockReadGuard;
use tokio::time::Instant;

use super::lease_reads::decode_read_request;
use super::route::{LeaderReply, Request};
use super::sender_check::check_vote;
use super::{Group, Raft};
use crate::codec::rpc::{
    self, Answer, Call, Failure, FailureKind, IdentifyReply, IndexReply, PromiseRecord,
    ProposeCall, ProposeReply, ProposeResult, SnapshotCall,
};
use crate::codec::{self, CodecError, decode, encode};
use crate::network::{FAREWELL, IDENTIFY, READ_ENTRIES, READ_SNAPSHOT, READ_STATE, SUPERSEDED};
use crate::raft_watch::RaftWatchExt as _;
use crate::types::RaftSnapshot;

/// The size limit of a received snapshot.
const MAX_SNAPSHOT_BYTES: u64 = 1 << 30;

/// The time at which the leader was last heard.
pub(crate) struct Heard {
    last: Mutex<Option<Instant>>,
    patience: Duration,
}

impl Heard {
    pub(crate) fn new(patience: Duration) -> Self {
        Self { last: Mutex::new(None), patience }
    }

    pub(crate) fn now(&self) {
        *self.last.lock() = Some(Instant::now());
    }

    pub(crate) fn forget(&self) {
        *self.last.lock() = None;
    }

    pub(crate) fn last(&self) -> Option<Instant> {
        *self.last.lock()
    }

    pub(crate) fn lately(&self) -> bool {
        self.last().is_some_and(|last| last.elapsed() <= self.patience)
    }
}

/// The recent denials, so that a repeated one is logged only from time to time.
#[derive(Default)]
pub(crate) struct Denials(Mutex<BTreeMap<String, Instant>>);

impl Denials {
    /// The time during which the same denial is not logged again.
    const KNOWN_FOR: Duration = Duration::from_secs(600);
    /// The most denials that are remembered. Further ones are always logged.
    const MOST: usize = 64;

    fn is_news(&self, message: &str) -> bool {
        let now = Instant::now();
        let mut known = self.0.lock();
        known.retain(|_, logged| now - *logged < Self::KNOWN_FOR);
        if known.contains_key(message) {
            return false;
        }
        if known.len() < Self::MOST {
            known.insert(message.to_owned(), now);
        }
        true
    }
}

/// Tells whether groups answer messages of this kind.
pub(crate) fn is_served(kind: MessageKind) -> bool {
    is_raft(kind)
        || matches!(kind, MessageKind::Propose | MessageKind::ReadIndex)
        || matches!(kind, IDENTIFY | READ_ENTRIES | READ_SNAPSHOT | READ_STATE | FAREWELL)
}

pub(super) fn is_raft(kind: MessageKind) -> bool {
    matches!(
        kind,
        MessageKind::Vote
            | MessageKind::PreVote
            | MessageKind::AppendEntries
            | MessageKind::TransferLeader
            | MessageKind::Snapshot
    )
}

pub(super) fn malformed(error: CodecError) -> PeerRefusal {
    PeerRefusal::new(RefusalReason::Malformed, error.to_string())
}

pub(super) fn internal(error: impl std::fmt::Display) -> PeerRefusal {
    PeerRefusal::new(RefusalReason::Internal, error.to_string())
}

/// The identifier of a member's data directory, as the membership records it.
fn recorded_directory(raft: &Raft, member: AgentId) -> Option<u128> {
    raft.metrics().read(|metrics| Some(metrics.membership_config.get_node(&member.0)?.directory))
}

impl Group {
    /// Answers a message of another member. Errors: the message is refused.
    #[inline(never)]
    pub fn handle<'a>(
        &'a self,
        sender: &'a Sender,
        message: Message,
    ) -> BoxFuture<'a, Result<Bytes, PeerRefusal>> {
        Box::pin(async move {
            let answer = self.until_stop(self.answer(sender, message)).await;
            if let Err(refusal) = &answer {
                self.note_refusal(refusal);
            }
            answer
        })
    }

    /// Installs a snapshot from the leader. Errors: the message is refused, or the snapshot is
    /// damaged.
    #[inline(never)]
    pub fn handle_snapshot<'a>(
        &'a self,
        sender: &'a Sender,
        head: Message,
        chunks: BoxStream<'static, Result<Bytes, WireError>>,
    ) -> BoxFuture<'a, Result<Bytes, PeerRefusal>> {
        Box::pin(async move {
            let answer = self.until_stop(self.answer_snapshot(sender, head, chunks)).await;
            if let Err(refusal) = &answer {
                self.note_refusal(refusal);
            }
            answer
        })
    }

    pub(super) fn note_refusal(&self, refusal: &PeerRefusal) {
        let reason = match refusal.reason {
            RefusalReason::WrongCluster => "wrong_cluster",
            RefusalReason::WrongNode => "wrong_node",
            RefusalReason::UnknownGroup => "unknown_group",
            RefusalReason::OldGeneration { .. } => "old_generation",
            RefusalReason::StartingUp => "starting_up",
            RefusalReason::NotLeader { .. } => "not_leader",
            RefusalReason::UnknownKind => "unknown_kind",
            RefusalReason::Malformed => "malformed",
            RefusalReason::Denied => "denied",
            RefusalReason::Busy => "busy",
            RefusalReason::Internal => "internal",
        };
        crate::metrics::refused(&self.0.label, reason);
        if refusal.reason == RefusalReason::Denied && self.0.denials.is_news(&refusal.message) {
            tracing::warn!(message = refusal.message, "denied a message from a peer");
        } else {
            tracing::debug!(reason, message = refusal.message, "a peer's message was refused");
        }
    }

    async fn answer(&self, sender: &Sender, message: Message) -> Result<Bytes, PeerRefusal> {
        self.check_address(&message)?;
        self.entitled(sender, &message)?;
        let body = message.body.clone();
        // Large futures are boxed, or else each heartbeat would copy the largest of them.
        match message.kind {
            IDENTIFY => Ok(Box::pin(self.identify(&message)).await),
            FAREWELL => Ok(self.take_farewell()),
            READ_ENTRIES => Box::pin(self.give_entries(&body)).await,
            READ_SNAPSHOT => Box::pin(self.give_snapshot(&body)).await,
            READ_STATE => Box::pin(self.give_state(&body)).await,
            MessageKind::Propose => Box::pin(self.answer_proposal(message.from, &body)).await,
            MessageKind::ReadIndex => Ok(Box::pin(self.answer_read(&body)).await),
            kind if is_raft(kind) => {
                let _access = self.block_forced_recovery(&message)?;
                let raft = self.ready(&message)?;
                let call = self.check_directories(&message)?;
                self.answer_raft(raft, &message, &call).await
            }
            kind => Err(PeerRefusal::new(
                RefusalReason::UnknownKind,
                format!("unknown peer message type {}; upgrade this agent", kind.0),
            )),
        }
    }

    async fn answer_raft(
        &self,
        raft: &Raft,
        message: &Message,
        call: &Call,
    ) -> Result<Bytes, PeerRefusal> {
        let (from, body) = (message.from, &call.body);
        let own_vote = || raft.metrics().read(|metrics| metrics.vote);
        let bytes = match message.kind {
            MessageKind::Vote => {
                let rpc = rpc::decode_vote_request(body, own_vote()).map_err(malformed)?;
                check_vote(&rpc.vote, from)?;
                rpc::encode_vote_reply(&raft.vote(rpc).await.map_err(internal)?)
            }
            MessageKind::PreVote => {
                let rpc = rpc::decode_vote_request(body, own_vote()).map_err(malformed)?;
                check_vote(&rpc.vote, from)?;
                let reply = raft.pre_vote(rpc).await.map_err(internal)?;
                if reply.vote_granted {
                    self.0.link.gate.grant_pre_vote(from.0);
                }
                rpc::encode_vote_reply(&reply)
            }
            MessageKind::AppendEntries => {
                let rpc = rpc::decode_append(body).map_err(malformed)?;
                check_vote(&rpc.vote, from)?;
                let (term, received) = (rpc.vote.leader_id().term(), Instant::now());
                let reply = raft.append_entries(rpc).await.map_err(internal)?;
                // A leader without a quorum asks now and then whether it has one again.
                let led = !matches!(reply, Err(openraft::raft::AppendError::HigherVote(_)));
                if led && !call.alone {
                    self.0.heard.now();
                    self.0.link.stamper.hear(term, call.group_time(), received);
                }
                rpc::encode_append_reply(&reply)
            }
            _ => {
                let rpc = rpc::decode_transfer(body).map_err(malformed)?;
                check_vote(rpc.from_leader(), from)?;
                let taken = raft.handle_transfer_leader(rpc).await.map_err(internal)?;
                taken.map_err(|error| PeerRefusal::new(RefusalReason::Busy, error.to_string()))?;
                Vec::new()
            }
        };
        let link = &self.0.link;
        Ok(Answer::encode(bytes, link.clocks.own(), link.me, link.promises.durable()))
    }

    async fn answer_snapshot(
        &self,
        sender: &Sender,
        head: Message,
        mut chunks: BoxStream<'static, Result<Bytes, WireError>>,
    ) -> Result<Bytes, PeerRefusal> {
        self.check_address(&head)?;
        self.entitled(sender, &head)?;
        let raft = self.ready(&head)?;
        let call = self.check_directories(&head)?;
        let call: SnapshotCall = decode("snapshot call", &call.body).map_err(malformed)?;
        let vote = call.leader_vote().map_err(malformed)?;
        check_vote(&vote, head.from)?;
        let damaged =
            |why: &str| PeerRefusal::new(RefusalReason::Malformed, format!("the snapshot {why}"));
        if call.length > MAX_SNAPSHOT_BYTES {
            return Err(damaged("is larger than 1 GiB"));
        }
        let mut body = BytesMut::new();
        while let Some(chunk) = chunks.next().await {
            body.extend_from_slice(&chunk.map_err(|error| damaged(&error.to_string()))?);
            if body.len() as u64 > call.length {
                return Err(damaged("is longer than announced"));
            }
        }
        let body = body.freeze();
        let Hash(sum) = crate::rt::at_length(|| Hash::of(&body));
        if body.len() as u64 != call.length || sum.as_slice() != call.sha256 {
            return Err(damaged("is incomplete"));
        }
        let meta = codec::decode_meta(&call.meta).map_err(malformed)?;
        let snapshot = RaftSnapshot { meta, snapshot: body };
        let _access = self.block_forced_recovery(&head)?;
        let reply = raft.install_full_snapshot(vote, snapshot).await.map_err(internal)?;
        self.0.heard.now();
        Ok(rpc::encode_vote_only(&reply.vote).into())
    }

    async fn answer_proposal(&self, from: AgentId, body: &[u8]) -> Result<Bytes, PeerRefusal> {
        let call: ProposeCall = decode("proposal", body).map_err(malformed)?;
        let proposal = command::decode(&call.proposal)
            .map_err(|error| PeerRefusal::new(RefusalReason::Malformed, error.to_string()))?;
        self.check_forwarded(from, &proposal)?;
        let until = Instant::now() + self.bounded(call.patience_ms);
        let result = match self.here(&Request::Propose(Box::new(proposal)), until).await {
            Ok(LeaderReply::Outcome(outcome)) => {
                ProposeResult::Outcome(outcome::encode(&outcome).into())
            }
            Ok(LeaderReply::Index(_)) => {
                ProposeResult::Failure(Failure::new(FailureKind::Unspecified, "no outcome"))
            }
            Err(failure) => ProposeResult::Failure(failure),
        };
        Ok(encode(&ProposeReply { result: Some(result) }).into())
    }

    async fn answer_read(&self, body: &[u8]) -> Bytes {
        let until = Instant::now() + self.0.config.patience;
        index_reply(self.here(&Request::ReadIndex(decode_read_request(body)), until).await)
    }

    async fn identify(&self, message: &Message) -> Bytes {
        let twin = self.meet(message).await;
        let has_entered =
            self.raft().is_ok() && self.view().current().answers.generation == self.generation();
        let yours = self.raft().ok().and_then(|raft| recorded_directory(raft, message.from));
        let promise = self.0.link.promises.of(message.from);
        let promise = promise.map(|promise| PromiseRecord::new(message.from, promise));
        let reply = IdentifyReply::new(self.0.link.directory, yours, promise);
        let mut reply = reply.running(self.0.boot, twin);
        // Members measure round trips by this answer, so theirs must not wait for what is being applied.
        let is_member = self.0.machine.view().current().members.contains(&message.from);
        reply.former = !is_member && self.0.machine.is_former(message.from);
        reply.applied = Some(self.0.machine.applied_index());
        reply.has_entered = has_entered;
        reply.is_restarting = self.0.renewal.is_cancelled() || self.ready(message).is_err();
        reply.stall_ms = self.0.stalls.longest_ms();
        reply.declines_vote = !self.0.config.may_vote;
        reply.clock_ms = Some(self.0.link.clocks.own().0);
        encode(&reply.standing(self.log_end(), self.has_stopped_for_good())).into()
    }

    fn bounded(&self, patience_ms: u64) -> Duration {
        Duration::from_millis(patience_ms).min(Duration::from_millis(MAX_PATIENCE_MS))
    }

    fn check_address(&self, message: &Message) -> Result<(), PeerRefusal> {
        let link = &self.0.link;
        let refuse = |reason, text: String| Err(PeerRefusal::new(reason, text));
        if message.cluster != link.cluster {
            let text = format!("this is cluster {:?}, not {:?}", link.cluster, message.cluster);
            return refuse(RefusalReason::WrongCluster, text);
        }
        if message.to != link.me {
            let text = format!("this is agent {}, not {}; check its address", link.me, message.to);
            return refuse(RefusalReason::WrongNode, text);
        }
        if message.group != link.group {
            let text = format!("agent {} is not in group {}", link.me, message.group);
            return refuse(RefusalReason::UnknownGroup, text);
        }
        self.check_generation(message)
    }

    /// Delays a forced recovery until Raft has handled this message, which could overwrite its entries.
    fn block_forced_recovery(
        &self,
        message: &Message,
    ) -> Result<RwLockReadGuard<'_, ()>, PeerRefusal> {
        let busy = |_| PeerRefusal::new(RefusalReason::Busy, "the Raft group is being recovered");
        let access = self.0.raft_access.try_read().map_err(busy)?;
        self.check_generation(message)?;
        Ok(access)
    }

    /// Returns Raft. Errors: this member does not take part yet.
    fn ready(&self, _message: &Message) -> Result<&Raft, PeerRefusal> {
        let raft = self.raft().map_err(internal)?;
        if self.0.link.generation.is_superseded() {
            return Err(PeerRefusal::new(RefusalReason::Busy, SUPERSEDED));
        }
        let held = self.0.hold_until.is_some_and(|until| Instant::now() < until);
        if held || !self.0.link.promises.is_vouched() {
            let text = "the agent has just restarted and is not ready yet";
            return Err(PeerRefusal::new(RefusalReason::StartingUp, text));
        }
        Ok(raft)
    }

    /// Decodes a message of Raft, if both members have the data directories that the membership
    /// records.
    fn check_directories(&self, message: &Message) -> Result<Call, PeerRefusal> {
        let call = Call::decode(&message.body).map_err(malformed)?;
        let (own, from) = (self.0.link.directory, message.from);
        if call.to() != 0 && call.to() != own {
            let me = self.0.link.me;
            let text = format!(
                "agent {me} has lost its data directory; run `holdfast cluster remove {me}` on another agent and let \
                 it join under a new id"
            );
            tracing::error!(sender = %from, "this agent joined the cluster with a different data directory: {text}");
            // It asked the others at its start, and none of them answered then. Once it is started again, it looks on.
            if self.0.log.as_ref().is_some_and(|log| log.last_index() == 0) {
                self.0.machine.halt_for_now(text.clone());
            } else {
                self.record_conflicting_cluster(&text);
            }
            return Err(PeerRefusal::new(RefusalReason::Denied, text));
        }
        let raft = self.raft().map_err(internal)?;
        let known = recorded_directory(raft, from).unwrap_or(0);
        if known != 0 && call.from() != 0 && known != call.from() {
            let text = format!(
                "agent {from} joined with a different data directory; a wiped member must join \
                 under a new id"
            );
            return Err(PeerRefusal::new(RefusalReason::Denied, text));
        }
        self.check_promises(from, &call)?;
        Ok(call)
    }
}

/// The longest time limit that another member may set for a request.
const MAX_PATIENCE_MS: u64 = 300_000;

fn index_reply(result: Result<LeaderReply, Failure>) -> Bytes {
    let reply = match result {
        Ok(LeaderReply::Index(index)) => IndexReply { index, failure: None },
        Ok(LeaderReply::Outcome(outcome)) => IndexReply { index: outcome.index, failure: None },
        Err(failure) => IndexReply { index: 0, failure: Some(failure) },
    };
    encode(&reply).into()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn the_same_denial_is_news_once_a_while() {
        let denials = Denials::default();
        assert!(denials.is_news("agent 2") && denials.is_news("agent 3"));
        assert!(!denials.is_news("agent 2"));
        tokio::time::advance(Denials::KNOWN_FOR).await;
        assert!(denials.is_news("agent 2"));
    }
}
