//! How openraft reaches the other members: its calls as messages over the [`Wire`].
//!
//! Every message names cluster, generation, group, receiver and both data directories. Whatever goes wrong on the way
//! is `Unreachable` to openraft, which then waits before it tries again; an answer that does not decode as well.
//! Pre-vote is implemented, because openraft's default answers itself with a grant. Snapshots go through
//! [`Wire::snapshot`], a channel of their own, in chunks. Nothing is retried here.

mod address_book;
mod append_timeout;
mod check_quorum;
mod commits;
mod last_contact;
mod lost_probe;

use std::future::Future;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::{Either, select};
use futures_util::{Stream, StreamExt as _, stream};
use holdfast_state::audit::chain::Hash;
use holdfast_types::{AgentId, GroupId};
use holdfast_wire::peer::{
    MAX_CHUNK_BYTES, Message, MessageKind, PeerAddress, RefusalReason, Wire, WireError,
};
use openraft::OptionalSend;
use openraft::base::{BoxFuture, BoxStream};
use openraft::errors::{RPCError, ReplicationClosed, StreamingError, Unreachable};
use openraft::network::{RPCOption, RaftNetworkFactory, RaftNetworkV2, stream_append_sequential};
use openraft::raft::{
    AppendEntriesRequest, AppendError, AppendResult, SnapshotResponse, TransferLeaderRequest,
    TransferLeaderResponse, VoteRequest, VoteResponse,
};
use openraft::vote::RaftLeaderId as _;
use tokio::time::Instant;

use crate::clocks::Clocks;
use crate::codec::rpc::{self, Answer, Call, IdentifyCall, PromiseRecord};
use crate::codec::{self, CodecError, encode};
use crate::config::ListenAddresses;
use crate::generation::CurrentGeneration;
use crate::group::{Heard, LeaseRenewals, Stamper};
use crate::promises::{Promise, Promises};
use crate::types::{LogId, NodeRecord, RaftSnapshot, Types, Vote};
pub(crate) use address_book::AddressBook;
use append_timeout::AppendTimeout;
pub(crate) use check_quorum::CheckQuorum;
use commits::SparingCommits;
pub(crate) use last_contact::LastContacts;

/// Asks a node for its data directory and what it knows of the sender.
pub(crate) const IDENTIFY: MessageKind = MessageKind(32);

/// Asks a member for entries of its log, in place of damaged ones.
pub(crate) const READ_ENTRIES: MessageKind = MessageKind(33);
/// Asks a member for a part of its snapshot, in place of a damaged one.
pub(crate) const READ_SNAPSHOT: MessageKind = MessageKind(34);

/// Tells a former member that it is none any more.
pub(crate) const FAREWELL: MessageKind = MessageKind(35);

/// Asks a member for a part of its present state. Older programs refuse it.
pub(crate) const READ_STATE: MessageKind = MessageKind(36);

/// Why no message of Raft passes a member that has heard of a later generation.
pub(crate) const SUPERSEDED: &str =
    "the Raft group was recovered by force, and this agent has not loaded the recovered state yet";

/// The slowest line on which replication still gets on: what carries entries gets this much more time.
const SLOWEST_BYTES_PER_SECOND: u64 = 256 * 1024;

/// What a peer may take to install a snapshot at the first try, besides the time of its transfer; twice as long after each
/// during which it was reached. A message that is lost must not hold replication up for as long as the slowest disk takes.
const INSTALL_PATIENCE: Duration = Duration::from_secs(1);

/// This member's side of all conversations of one group.
pub(crate) struct Link {
    pub(crate) cluster: String,
    pub(crate) generation: Arc<CurrentGeneration>,
    pub(crate) group: GroupId,
    pub(crate) me: AgentId,
    pub(crate) directory: u128,
    /// Where this member listens, as far as it knows.
    pub(crate) listens: Option<ListenAddresses>,
    /// How long a peer may take to make entries durable, at the most.
    pub(crate) patience: Duration,
    /// See [`Timings::leeway`](crate::Timings::leeway).
    pub(crate) leeway: Duration,
    pub(crate) wire: Arc<dyn Wire>,
    pub(crate) gate: CheckQuorum,
    pub(crate) renewals: LeaseRenewals,
    pub(crate) places: AddressBook,
    pub(crate) tidings: LastContacts,
    pub(crate) clocks: Arc<Clocks>,
    pub(crate) stamper: Arc<Stamper>,
    pub(crate) promises: Promises,
    /// When members last said that the group goes on without this agent.
    pub(crate) dismissed: Heard,
}

impl Link {
    /// A Raft message of this member to the directory `to`, with what it knows of promises.
    fn call(&self, to: u128, body: Vec<u8>) -> Bytes {
        let own = (self.me, self.promises.own());
        let known = self.promises.all().into_iter().chain([own]);
        let promises = known.map(|(agent, promise)| PromiseRecord::new(agent, promise)).collect();
        let began = PromiseRecord::new(self.me, self.promises.began());
        let call = Call::new(self.directory, to, body).telling(promises, began);
        encode(&call.alone(!self.gate.has_quorum()).timed(self.stamper.tell())).into()
    }

    fn message(&self, to: AgentId, kind: MessageKind, body: Bytes) -> Message {
        Message {
            cluster: self.cluster.clone(),
            generation: self.generation.number(),
            group: self.group,
            from: self.me,
            to,
            kind,
            body,
        }
    }

    /// Asks `to` where it is now, waiting at most `timeout`.
    pub(crate) async fn ask(
        &self,
        to: &PeerAddress,
        kind: MessageKind,
        body: Bytes,
        timeout: Duration,
    ) -> Result<Bytes, WireError> {
        self.ask_at(&self.places.of(to), kind, body, timeout).await
    }

    /// Asks `to` at this very address.
    pub(crate) async fn ask_at(
        &self,
        to: &PeerAddress,
        kind: MessageKind,
        body: Bytes,
        timeout: Duration,
    ) -> Result<Bytes, WireError> {
        self.ask_in(to, self.generation.number(), kind, body, timeout).await
    }

    /// Asks `to` at this very address, in this generation.
    pub(crate) async fn ask_in(
        &self,
        to: &PeerAddress,
        generation: u64,
        kind: MessageKind,
        body: Bytes,
        timeout: Duration,
    ) -> Result<Bytes, WireError> {
        let message = Message { generation, ..self.message(to.id, kind, body) };
        let sent = Instant::now();
        let call = self.wire.call(to, message, timeout);
        let answer = tokio::time::timeout(timeout, call).await;
        let answer = answer.unwrap_or(Err(WireError::Timeout(timeout)));
        answer
            .inspect(|_| self.tidings.note_answer(to.id, sent))
            .inspect_err(|error| self.heed(error))
    }

    /// The question who somebody is, which says where this member listens.
    pub(crate) fn introduction(&self) -> Bytes {
        let Some(ListenAddresses { peer, api }) = self.listens.clone() else { return Bytes::new() };
        let boot = self.promises.boot().0;
        encode(&IdentifyCall { peer_address: peer, api_address: api, boot }).into()
    }

    /// Learns from a refusal that the group went on without this member.
    pub(crate) fn heed(&self, error: &WireError) {
        if let WireError::Refused(refusal) = error
            && let RefusalReason::OldGeneration { present } = refusal.reason
        {
            self.hear_generation(present);
        }
    }

    /// A member speaks in this generation.
    pub(crate) fn hear_generation(&self, theirs: u64) {
        if self.generation.is_called_by(theirs) {
            return;
        }
        // Who holds nothing was left behind by nobody.
        if theirs > self.generation.number() && !self.generation.adopt(theirs) {
            self.dismissed.now();
        }
        self.generation.hear(theirs);
    }
}

/// Makes connections for openraft.
pub(crate) struct Network(pub(crate) Arc<Link>);

impl RaftNetworkFactory<Types> for Network {
    type Network = Peer;

    async fn new_client(&mut self, target: u64, node: &NodeRecord) -> Peer {
        let address = PeerAddress { id: AgentId(target), address: node.address.clone() };
        let appends = AppendTimeout::new(self.0.patience);
        let (link, directory) = (self.0.clone(), node.directory);
        Peer {
            link,
            address,
            directory,
            appends,
            replicates: false,
            unanswered: None,
            snapshots_failed: 0,
        }
    }
}

/// One peer, as openraft calls it.
pub(crate) struct Peer {
    link: Arc<Link>,
    address: PeerAddress,
    directory: u128,
    appends: AppendTimeout,
    /// True once it was given entries. Heartbeats have a `Peer` of their own.
    replicates: bool,
    /// The leader and the previous entry of the last append with entries, until the peer answers.
    unanswered: Option<(Vote, LogId)>,
    /// Since the last one that arrived, those that it may have been too slow for.
    snapshots_failed: u32,
}

impl Peer {
    /// Sends one append and waits for its reply.
    #[expect(clippy::result_large_err, reason = "openraft defines the error")]
    async fn append(
        &mut self,
        rpc: AppendEntriesRequest<Types>,
        option: RPCOption,
    ) -> Result<AppendResult<Types>, RPCError<Types>> {
        let peer = self.address.id.0;
        if !self.link.gate.permits(peer) {
            return Err(Unreachable::from_string("this leader has lost its quorum").into());
        }
        let sent = Instant::now();
        let body = rpc::encode_append(&rpc);
        self.replicates |= !rpc.entries.is_empty();
        let timeout = self.append_timeout(&option, body.len());
        let answer = self.ask(MessageKind::AppendEntries, body, timeout).await?;
        match rpc.entries.last() {
            Some(_) => self.appends.end(),
            None => self.appends.end_empty(),
        }
        let reply = rpc::decode_append_reply(&answer.body, &rpc).map_err(undecodable)?;
        self.note_append(rpc.vote.leader_id().term(), &reply, answer.durable())
            .map_err(held_back)?;
        if !matches!(reply, Err(AppendError::HigherVote(_))) {
            self.link.gate.acknowledge(peer, sent);
        }
        Ok(reply)
    }

    #[expect(clippy::result_large_err, reason = "openraft defines the error")]
    async fn ask(
        &self,
        kind: MessageKind,
        body: Vec<u8>,
        timeout: Duration,
    ) -> Result<Answer, RPCError<Types>> {
        if self.link.generation.is_superseded() {
            return Err(held_back(SUPERSEDED));
        }
        let body = self.link.call(self.directory, body);
        let sent = Instant::now();
        let answer = self.link.ask(&self.address, kind, body, timeout).await;
        let answer = answer.map_err(unreachable::<RPCError<Types>>)?;
        let answer = Answer::decode(&answer).map_err(undecodable)?;
        self.link.clocks.hear(self.address.id, answer.clock(), sent);
        if let Some(durable) = answer.durable() {
            // Up to which index it may have acknowledged entries, only a leader knows.
            self.link.promises.note(self.address.id, Promise { index: 0, ..durable });
        }
        Ok(answer)
    }

    /// Checks that this member may ask for votes. Errors: it has just restarted and does not know yet.
    fn check_vouched(&self) -> Result<(), &'static str> {
        let vouched = self.link.promises.is_vouched();
        vouched
            .then_some(())
            .ok_or("this agent has not yet checked with its peers that its log is current")
    }

    /// Notes what an append was answered with. Errors: the member has lost what it acknowledged before, which
    /// openraft must not hear: its debug builds panic, and others would replicate to it all the same.
    fn note_append(
        &self,
        term: u64,
        reply: &AppendResult<Types>,
        durable: Option<Promise>,
    ) -> Result<(), &'static str> {
        let (promises, peer) = (&self.link.promises, self.address.id);
        let matched = match reply {
            Ok(matched) => matched.map(|id| id.index),
            Err(AppendError::HigherVote(_)) => None,
            Err(AppendError::Conflict { log_id, .. }) => {
                if !promises.has_acknowledged(peer, term, log_id.index) {
                    return Ok(());
                }
                tracing::error!(
                    agent = %peer,
                    "an agent has lost entries that it acknowledged: its data directory is an older copy; run `holdfast \
                     cluster remove {peer}`, empty the directory, and let it join under a new id"
                );
                return Err("the agent has lost log entries that it acknowledged");
            }
        };
        if let Some(matched) = matched {
            promises.acknowledged(peer, term, matched, durable);
        }
        Ok(())
    }

    /// How long an append may take. openraft allows one heartbeat interval for each, which a megabyte of entries on
    /// a slow line would exceed every time, so that the peer would never catch up. No heartbeat waits behind it: large
    /// messages are calls of their own on the wire. A message between entries gets as long as they do, because
    /// replication pauses after each that is late.
    fn append_timeout(&mut self, option: &RPCOption, bytes: usize) -> Duration {
        if !self.replicates {
            return option.soft_ttl();
        }
        let reached = self.link.tidings.answered(self.address.id);
        option.soft_ttl().max(self.appends.begin(reached)) + transfer(bytes)
    }
}

/// How long so much takes on the slowest line.
fn transfer(bytes: usize) -> Duration {
    Duration::from_millis(bytes as u64 * 1000 / SLOWEST_BYTES_PER_SECOND)
}

fn unreachable<E: From<Unreachable<Types>>>(error: impl std::error::Error + 'static) -> E {
    Unreachable::new(&error).into()
}

fn held_back(why: &'static str) -> RPCError<Types> {
    Unreachable::from_string(why).into()
}

fn undecodable(error: CodecError) -> RPCError<Types> {
    unreachable(error)
}

/// What the messages of a stream are answered with.
type AppendResults<'s> = BoxStream<'s, Result<AppendResult<Types>, RPCError<Types>>>;

impl RaftNetworkV2<Types> for Peer {
    type SnapshotData = Bytes;

    async fn append_entries(
        &mut self,
        rpc: AppendEntriesRequest<Types>,
        option: RPCOption,
    ) -> Result<AppendResult<Types>, RPCError<Types>> {
        self.append_or_repeat_probe(rpc, option).await
    }

    fn stream_append<'s, S>(
        &'s mut self,
        input: S,
        option: RPCOption,
    ) -> BoxFuture<'s, Result<AppendResults<'s>, RPCError<Types>>>
    where
        S: Stream<Item = AppendEntriesRequest<Types>> + OptionalSend + Unpin + 'static,
    {
        stream_append_sequential::<Types, Self, _>(self, SparingCommits::new(input), option)
    }

    async fn vote(
        &mut self,
        rpc: VoteRequest<Types>,
        option: RPCOption,
    ) -> Result<VoteResponse<Types>, RPCError<Types>> {
        self.check_vouched().map_err(held_back)?;
        let answer =
            self.ask(MessageKind::Vote, rpc::encode_vote_request(&rpc), option.soft_ttl()).await?;
        rpc::decode_vote_reply(&answer.body).map_err(undecodable)
    }

    async fn pre_vote(
        &mut self,
        rpc: VoteRequest<Types>,
        option: RPCOption,
    ) -> Result<VoteResponse<Types>, RPCError<Types>> {
        self.check_vouched().map_err(held_back)?;
        let sent = Instant::now();
        let answer = self
            .ask(MessageKind::PreVote, rpc::encode_vote_request(&rpc), option.soft_ttl())
            .await?;
        if self.link.gate.has_given_way(sent) {
            return Err(held_back("a member with a lower id is already a candidate"));
        }
        rpc::decode_vote_reply(&answer.body).map_err(undecodable)
    }

    async fn full_snapshot(
        &mut self,
        vote: Vote,
        snapshot: RaftSnapshot,
        cancel: impl Future<Output = ReplicationClosed> + Send + 'static,
        option: RPCOption,
    ) -> Result<SnapshotResponse<Types>, StreamingError<Types>> {
        let body = snapshot.snapshot;
        let meta = codec::encode_meta(&snapshot.meta);
        let Hash(sum) = crate::rt::at_length(|| Hash::of(&body));
        let head = rpc::snapshot_call(&vote, meta, body.len() as u64, sum);
        let head = self.link.call(self.directory, head);
        let head = self.link.message(self.address.id, MessageKind::Snapshot, head);
        let install = INSTALL_PATIENCE.saturating_mul(1 << self.snapshots_failed.min(6));
        let timeout = option.soft_ttl().min(install + transfer(body.len()));
        let begun = Instant::now();
        let chunks = stream::iter(chunks_of(body)).boxed();
        // openraft keeps a connection when the member moves.
        let place = self.link.places.of(&self.address);
        let call = self.link.wire.snapshot(&place, head, chunks, timeout);
        let sent = tokio::time::timeout(timeout, call);
        let answer = match select(std::pin::pin!(sent), std::pin::pin!(cancel)).await {
            Either::Left((Ok(answer), _)) => {
                answer.map_err(unreachable::<StreamingError<Types>>)?
            }
            Either::Left((Err(_), _)) => {
                let reached = self.link.gate.last_acknowledged(self.address.id.0);
                self.snapshots_failed += u32::from(reached.is_some_and(|at| at >= begun));
                return Err(unreachable(WireError::Timeout(timeout)));
            }
            Either::Right((closed, _)) => return Err(closed.into()),
        };
        self.snapshots_failed = 0;
        rpc::decode_vote_only(&answer).map(SnapshotResponse::new).map_err(unreachable)
    }

    async fn transfer_leader(
        &mut self,
        rpc: TransferLeaderRequest<Types>,
        option: RPCOption,
    ) -> Result<TransferLeaderResponse<Types>, RPCError<Types>> {
        self.ask(MessageKind::TransferLeader, rpc::encode_transfer(&rpc), option.soft_ttl())
            .await?;
        Ok(Ok(()))
    }
}

fn chunks_of(body: Bytes) -> impl Iterator<Item = Bytes> + Send {
    let starts = (0..body.len()).step_by(MAX_CHUNK_BYTES);
    starts.map(move |start| body.slice(start..body.len().min(start + MAX_CHUNK_BYTES)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn chunks_are_bounded_and_add_up() {
        for length in [0, 1, MAX_CHUNK_BYTES, MAX_CHUNK_BYTES + 1, 3 * MAX_CHUNK_BYTES] {
            let body = Bytes::from((0..length).map(|i| i.to_le_bytes()[0]).collect::<Vec<_>>());
            let chunks: Vec<Bytes> = chunks_of(body.clone()).collect();
            assert!(chunks.iter().all(|chunk| (1..=MAX_CHUNK_BYTES).contains(&chunk.len())));
            assert_eq!(chunks.concat(), body);
        }
    }
}
