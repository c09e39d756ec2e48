//! Bodies of the peer messages that this crate sends.
//!
//! Every Raft message travels in a [`Call`] that names the data directories of both ends, so that a node that lost
//! its log is recognised before it can vote or acknowledge; what it is answered with travels in an [`Answer`]. Both tell
//! what members [promised](crate::promises), so that one with an older copy of its directory is recognised as well.

use bytes::Bytes;
use holdfast_state::State;
use holdfast_types::{AgentId, BootId, Timestamp};
use openraft::raft::{
    AppendEntriesRequest, AppendError, AppendResult, ConflictHint, TransferLeaderRequest,
    VoteRequest, VoteResponse,
};

use super::record::{
    LogIdRecord, VoteRecord, decode_entry, encode_entry, log_id_of, log_id_record, vote_of,
    vote_record,
};
use super::{CodecError, decode, encode, require};
use crate::group::LogEnd;
use crate::promises::Promise;
use crate::types::{Types, Vote};

/// A [`Promise`] of a member. Programs of 3d42453 neither send nor read it.
#[derive(Clone, PartialEq, prost::Message)]
pub(crate) struct PromiseRecord {
    #[prost(uint64, tag = "1")]
    agent: u64,
    #[prost(uint64, tag = "2")]
    boot: u64,
    #[prost(uint64, tag = "3")]
    term: u64,
    #[prost(uint64, tag = "4")]
    index: u64,
}

impl PromiseRecord {
    pub(crate) fn new(agent: AgentId, promise: Promise) -> Self {
        let Promise { boot, term, index } = promise;
        Self { agent: agent.0, boot: boot.0, term, index }
    }

    pub(crate) fn agent(&self) -> AgentId {
        AgentId(self.agent)
    }

    pub(crate) fn promise(&self) -> Promise {
        Promise { boot: BootId(self.boot), term: self.term, index: self.index }
    }
}

/// A Raft message between two data directories.
#[derive(Clone, PartialEq, prost::Message)]
pub(crate) struct Call {
    #[prost(bytes = "bytes", tag = "1")]
    from: Bytes,
    #[prost(bytes = "bytes", tag = "2")]
    to: Bytes,
    #[prost(bytes = "bytes", tag = "3")]
    pub(crate) body: Bytes,
    /// What the sender knows of the members, itself included.
    #[prost(message, repeated, tag = "4")]
    pub(crate) promises: Vec<PromiseRecord>,
    /// What the sender's directory held when its boot began.
    #[prost(message, optional, tag = "5")]
    pub(crate) began: Option<PromiseRecord>,
    /// Whether the sender leads and reaches no quorum: to hear it is no contact with one.
    #[prost(bool, tag = "6")]
    pub(crate) alone: bool,
    /// The group's time as the sender knows it; 0 where it knows none, and of earlier versions.
    #[prost(uint64, tag = "7")]
    group_time_ms: u64,
}

impl Call {
    pub(crate) fn new(from: u128, to: u128, body: Vec<u8>) -> Self {
        let bytes = |id: u128| Bytes::copy_from_slice(&id.to_be_bytes());
        Self { from: bytes(from), to: bytes(to), body: body.into(), ..Self::default() }
    }

    /// The call with what the sender knows of promises, and what its own directory held when its boot began.
    pub(crate) fn telling(self, promises: Vec<PromiseRecord>, began: PromiseRecord) -> Self {
        Self { promises, began: Some(began), ..self }
    }

    /// The call of a sender that may lead and reach no quorum.
    pub(crate) fn alone(self, alone: bool) -> Self {
        Self { alone, ..self }
    }

    /// The call with the group's time, as far as the sender knows it.
    pub(crate) fn timed(self, group_time: Option<Timestamp>) -> Self {
        Self { group_time_ms: group_time.map_or(0, |at| at.0), ..self }
    }

    /// The group's time, where the sender told it.
    pub(crate) fn group_time(&self) -> Option<Timestamp> {
        (self.group_time_ms != 0).then_some(Timestamp(self.group_time_ms))
    }

    /// A call that says nothing of promises, as one of 3d42453.
    #[cfg(test)]
    pub(crate) fn encode(from: u128, to: u128, body: Vec<u8>) -> Bytes {
        encode(&Self::new(from, to, body)).into()
    }

    pub(crate) fn decode(bytes: &[u8]) -> Result<Self, CodecError> {
        decode("raft message", bytes)
    }

    /// The sender's directory; 0 when it names none.
    pub(crate) fn from(&self) -> u128 {
        directory(&self.from)
    }

    /// The directory that the sender believes to speak to; 0 when it names none.
    pub(crate) fn to(&self) -> u128 {
        directory(&self.to)
    }
}

/// The answer to a Raft message, and what the answering member's wall clock shows.
#[derive(Clone, PartialEq, prost::Message)]
pub(crate) struct Answer {
    #[prost(bytes = "bytes", tag = "1")]
    pub(crate) body: Bytes,
    #[prost(uint64, tag = "2")]
    clock_ms: u64,
    /// What is durable at the answering member.
    #[prost(message, optional, tag = "3")]
    durable: Option<PromiseRecord>,
}

impl Answer {
    pub(crate) fn encode(body: Vec<u8>, clock: Timestamp, me: AgentId, durable: Promise) -> Bytes {
        let durable = Some(PromiseRecord::new(me, durable));
        encode(&Self { body: body.into(), clock_ms: clock.0, durable }).into()
    }

    pub(crate) fn durable(&self) -> Option<Promise> {
        self.durable.as_ref().map(PromiseRecord::promise)
    }

    pub(crate) fn decode(bytes: &[u8]) -> Result<Self, CodecError> {
        decode("raft answer", bytes)
    }

    pub(crate) fn clock(&self) -> Timestamp {
        Timestamp(self.clock_ms)
    }
}

fn directory(bytes: &[u8]) -> u128 {
    bytes.try_into().map_or(0, u128::from_be_bytes)
}

#[derive(Clone, PartialEq, prost::Message)]
struct VoteCall {
    #[prost(message, optional, tag = "1")]
    vote: Option<VoteRecord>,
    #[prost(message, optional, tag = "2")]
    last: Option<LogIdRecord>,
    #[prost(bool, tag = "3")]
    transfer: bool,
}

#[derive(Clone, PartialEq, prost::Message)]
struct VoteReply {
    #[prost(message, optional, tag = "1")]
    vote: Option<VoteRecord>,
    #[prost(message, optional, tag = "2")]
    last: Option<LogIdRecord>,
    #[prost(bool, tag = "3")]
    granted: bool,
}

#[derive(Clone, PartialEq, prost::Message)]
struct AppendCall {
    #[prost(message, optional, tag = "1")]
    vote: Option<VoteRecord>,
    #[prost(message, optional, tag = "2")]
    previous: Option<LogIdRecord>,
    #[prost(bytes = "bytes", repeated, tag = "3")]
    entries: Vec<Bytes>,
    #[prost(message, optional, tag = "4")]
    commit: Option<LogIdRecord>,
}

#[derive(Clone, PartialEq, prost::Message)]
struct HintRecord {
    /// Samples of the follower's log, up to its end.
    #[prost(message, repeated, tag = "1")]
    log_ids: Vec<LogIdRecord>,
}

#[derive(Clone, PartialEq, prost::Oneof)]
enum AppendOutcome {
    #[prost(bool, tag = "1")]
    Success(bool),
    // Tag 2 is reserved: releases read it as a partial success, which none of them sends.
    #[prost(bool, tag = "3")]
    Conflict(bool),
    #[prost(message, tag = "4")]
    HigherVote(VoteRecord),
}

#[derive(Clone, PartialEq, prost::Message)]
struct AppendReply {
    #[prost(oneof = "AppendOutcome", tags = "1, 3, 4")]
    result: Option<AppendOutcome>,
    /// Comes with a conflict. Releases up to 7adf2b14 neither send nor read it.
    #[prost(message, optional, tag = "5")]
    hint: Option<HintRecord>,
}

#[derive(Clone, PartialEq, prost::Message)]
struct TransferCall {
    #[prost(message, optional, tag = "1")]
    vote: Option<VoteRecord>,
    #[prost(uint64, tag = "2")]
    to: u64,
    #[prost(message, optional, tag = "3")]
    last: Option<LogIdRecord>,
}

#[derive(Clone, PartialEq, prost::Message)]
struct VoteOnly {
    #[prost(message, optional, tag = "1")]
    vote: Option<VoteRecord>,
}

/// Announces a snapshot whose body follows in chunks.
#[derive(Clone, PartialEq, prost::Message)]
pub(crate) struct SnapshotCall {
    #[prost(message, optional, tag = "1")]
    pub(crate) vote: Option<VoteRecord>,
    #[prost(bytes = "bytes", tag = "2")]
    pub(crate) meta: Bytes,
    #[prost(uint64, tag = "3")]
    pub(crate) length: u64,
    #[prost(bytes = "bytes", tag = "4")]
    pub(crate) sha256: Bytes,
}

/// A command for the leader, and how long its sender waits.
#[derive(Clone, PartialEq, prost::Message)]
pub(crate) struct ProposeCall {
    #[prost(uint64, tag = "1")]
    pub(crate) patience_ms: u64,
    #[prost(bytes = "bytes", tag = "2")]
    pub(crate) proposal: Bytes,
}

/// Why a leader did not answer a proposal.
#[derive(Clone, PartialEq, prost::Message)]
pub(crate) struct Failure {
    #[prost(enumeration = "FailureKind", tag = "1")]
    pub(crate) kind: i32,
    #[prost(uint64, optional, tag = "2")]
    pub(crate) leader: Option<u64>,
    #[prost(string, tag = "3")]
    pub(crate) message: String,
}

/// The kinds of [`Failure`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, prost::Enumeration)]
#[repr(i32)]
pub(crate) enum FailureKind {
    Unspecified = 0,
    /// Not appended: the node does not lead.
    NotLeader = 1,
    /// Not appended: no quorum.
    NoQuorum = 2,
    /// Not appended: too much to do.
    Overloaded = 3,
    /// Not appended: the audit store refuses.
    AuditRefused = 4,
    /// Appended, and nobody knows what became of it.
    Unknown = 5,
    /// Not appended: the group has stopped there.
    Stopped = 6,
    /// Not appended: the request makes no sense.
    Invalid = 7,
    /// Not appended: the node denies that the asker may ask. Known by its refusal, never sent.
    Denied = 8,
}

#[derive(Clone, PartialEq, prost::Oneof)]
pub(crate) enum ProposeResult {
    #[prost(bytes = "bytes", tag = "1")]
    Outcome(Bytes),
    #[prost(message, tag = "2")]
    Failure(Failure),
}

/// What a leader answers to a proposal.
#[derive(Clone, PartialEq, prost::Message)]
pub(crate) struct ProposeReply {
    #[prost(oneof = "ProposeResult", tags = "1, 2")]
    pub(crate) result: Option<ProposeResult>,
}

/// Asks a member for entries of its log, to replace damaged ones: `from..to`.
#[derive(Clone, PartialEq, prost::Message)]
pub(crate) struct EntriesCall {
    #[prost(uint64, tag = "1")]
    pub(crate) from: u64,
    #[prost(uint64, tag = "2")]
    pub(crate) to: u64,
}

/// Entries from the first one on that was asked for, and up to which index the answering member knows them committed.
#[derive(Clone, PartialEq, prost::Message)]
pub(crate) struct EntriesReply {
    #[prost(bytes = "bytes", repeated, tag = "1")]
    pub(crate) entries: Vec<Bytes>,
    #[prost(uint64, tag = "2")]
    pub(crate) committed: u64,
    /// Whether the member votes to stop monitoring at the first entry that was asked for.
    #[prost(bool, tag = "3")]
    pub(crate) monitoring_panicked: bool,
    /// The term of that entry, if the member knows that a majority voted so.
    #[prost(uint64, optional, tag = "4")]
    pub(crate) monitoring_stopped_in: Option<u64>,
    /// The last index that the member has applied.
    #[prost(uint64, tag = "5")]
    pub(crate) applied: u64,
}

/// Asks a member for a part of its stored snapshot, which should reach this index at the least.
#[derive(Clone, PartialEq, prost::Message)]
pub(crate) struct SnapshotPartCall {
    #[prost(uint64, tag = "1")]
    pub(crate) offset: u64,
    #[prost(uint64, tag = "2")]
    pub(crate) reach: u64,
}

/// A part of the file, and its whole length; no length where there is none that reaches as far yet.
#[derive(Clone, PartialEq, prost::Message)]
pub(crate) struct SnapshotPartReply {
    #[prost(bytes = "bytes", tag = "1")]
    pub(crate) part: Bytes,
    #[prost(uint64, tag = "2")]
    pub(crate) length: u64,
}

/// What a leader answers to a read-index request.
#[derive(Clone, PartialEq, prost::Message)]
pub(crate) struct IndexReply {
    #[prost(uint64, tag = "1")]
    pub(crate) index: u64,
    #[prost(message, optional, tag = "2")]
    pub(crate) failure: Option<Failure>,
}

/// Asks who a node is. A member says with it where it listens; others, and programs of 3d42453, send no body.
#[derive(Clone, PartialEq, prost::Message)]
pub(crate) struct IdentifyCall {
    /// Where the asking member listens for peers; empty where it does not say.
    #[prost(string, tag = "1")]
    pub(crate) peer_address: String,
    /// Where it listens for clients.
    #[prost(string, tag = "2")]
    pub(crate) api_address: String,
    /// The start of its directory.
    #[prost(uint64, tag = "3")]
    pub(crate) boot: u64,
}

/// Who the answering node is.
#[derive(Clone, PartialEq, prost::Message)]
pub(crate) struct IdentifyReply {
    /// The answering node's data directory.
    #[prost(bytes = "bytes", tag = "1")]
    directory: Bytes,
    /// The directory under which the answering node knows the asking one, where it knows it as a member.
    #[prost(bytes = "bytes", optional, tag = "2")]
    known: Option<Bytes>,
    /// The newest rules that the answering node knows; absent of programs that know version 1 alone.
    #[prost(uint32, tag = "3")]
    logic_version: u32,
    /// What the asking node promised, as far as the answering one knows.
    #[prost(message, optional, tag = "4")]
    promise: Option<PromiseRecord>,
    /// Where its log ends; absent of programs of the first release.
    #[prost(message, optional, tag = "5")]
    last: Option<LogIdRecord>,
    /// Whether its group has stopped there.
    #[prost(bool, tag = "6")]
    stopped: bool,
    /// The start of the answering node's directory; 0 of programs of the first release.
    #[prost(uint64, tag = "7")]
    pub(crate) boot: u64,
    /// Where another process answers with the asking node's directory; empty where none was found.
    #[prost(string, tag = "8")]
    pub(crate) twin: String,
    /// Whether the asking node was a member and is none any more.
    #[prost(bool, tag = "9")]
    pub(crate) former: bool,
    /// Up to which entry the answering node has applied its log; absent of earlier versions.
    #[prost(uint64, optional, tag = "10")]
    pub(crate) applied: Option<u64>,
    /// Whether the answering node lacks the role of a voter.
    #[prost(bool, tag = "445")]
    pub(crate) declines_vote: bool,
    /// What its wall clock shows; absent of earlier versions.
    #[prost(uint64, optional, tag = "446")]
    pub(crate) clock_ms: Option<u64>,
    /// Whether it runs, and has applied the entry that began its generation. Until then it knows the members of before.
    #[prost(bool, tag = "447")]
    pub(crate) has_entered: bool,
    /// Whether its group is about to restart, or does not take part in Raft yet.
    #[prost(bool, tag = "460")]
    pub(crate) is_restarting: bool,
    /// The longest time that it recently waited for the CPU; 0 from earlier versions.
    #[prost(uint64, tag = "461")]
    pub(crate) stall_ms: u64,
}

impl IdentifyReply {
    pub(crate) fn new(own: u128, yours: Option<u128>, promise: Option<PromiseRecord>) -> Self {
        let bytes = |id: u128| Bytes::copy_from_slice(&id.to_be_bytes());
        let (directory, known) = (bytes(own), yours.map(bytes));
        let logic_version = State::LOGIC_VERSION;
        Self { directory, known, logic_version, promise, ..Self::default() }
    }

    pub(crate) fn promise(&self) -> Option<Promise> {
        self.promise.as_ref().map(PromiseRecord::promise)
    }

    /// The same, with what the answering node has.
    pub(crate) fn standing(self, LogEnd { term, index }: LogEnd, stopped: bool) -> Self {
        Self { last: Some(LogIdRecord { term, index }), stopped, ..self }
    }

    /// The same, with the start of the answering node's directory, and where another process has the asking node's.
    pub(crate) fn running(self, boot: BootId, twin: Option<String>) -> Self {
        Self { boot: boot.0, twin: twin.unwrap_or_default(), ..self }
    }

    pub(crate) fn log_end(&self) -> Option<LogEnd> {
        self.last.as_ref().map(|last| LogEnd { term: last.term, index: last.index })
    }

    pub(crate) fn stopped(&self) -> bool {
        self.stopped
    }

    pub(crate) fn directory(&self) -> u128 {
        directory(&self.directory)
    }

    pub(crate) fn logic_version(&self) -> u32 {
        self.logic_version.max(1)
    }

    pub(crate) fn yours(&self) -> Option<u128> {
        self.known.as_deref().map(directory)
    }
}

pub(crate) fn encode_vote_request(rpc: &VoteRequest<Types>) -> Vec<u8> {
    encode(&VoteCall {
        vote: Some(vote_record(&rpc.vote)),
        last: rpc.last_log_id.as_ref().map(log_id_record),
        transfer: rpc.leadership_transfer_from.is_some(),
    })
}

/// Decodes a request to a member whose vote is `own`.
///
/// The message does not name the leader that authorized a transfer. It is the leader of the term
/// before the candidate's, so a transfer overrides only the lease of a member in that term.
pub(crate) fn decode_vote_request(
    bytes: &[u8],
    own: Vote,
) -> Result<VoteRequest<Types>, CodecError> {
    let call: VoteCall = decode("vote request", bytes)?;
    let vote = vote_of(&require(call.vote, "vote request", "vote")?)?;
    let mut rpc = VoteRequest::new(vote, call.last.as_ref().map(log_id_of));
    let is_next_term = own.leader_id().term.checked_add(1) == Some(vote.leader_id().term);
    rpc.leadership_transfer_from = (call.transfer && is_next_term).then_some(own);
    Ok(rpc)
}

pub(crate) fn encode_vote_reply(reply: &VoteResponse<Types>) -> Vec<u8> {
    encode(&VoteReply {
        vote: Some(vote_record(&reply.vote)),
        last: reply.last_log_id.as_ref().map(log_id_record),
        granted: reply.vote_granted,
    })
}

pub(crate) fn decode_vote_reply(bytes: &[u8]) -> Result<VoteResponse<Types>, CodecError> {
    let reply: VoteReply = decode("vote reply", bytes)?;
    let vote = vote_of(&require(reply.vote, "vote reply", "vote")?)?;
    Ok(VoteResponse::new(vote, reply.last.as_ref().map(log_id_of), reply.granted))
}

pub(crate) fn encode_append(rpc: &AppendEntriesRequest<Types>) -> Vec<u8> {
    encode(&AppendCall {
        vote: Some(vote_record(&rpc.vote)),
        previous: rpc.prev_log_id.as_ref().map(log_id_record),
        entries: rpc.entries.iter().map(|entry| encode_entry(entry).into()).collect(),
        commit: rpc.leader_commit.as_ref().map(log_id_record),
    })
}

pub(crate) fn decode_append(bytes: &[u8]) -> Result<AppendEntriesRequest<Types>, CodecError> {
    let call: AppendCall = decode("append", bytes)?;
    Ok(AppendEntriesRequest {
        vote: vote_of(&require(call.vote, "append", "vote")?)?,
        prev_log_id: call.previous.as_ref().map(log_id_of),
        entries: call.entries.iter().map(|bytes| decode_entry(bytes)).collect::<Result<_, _>>()?,
        leader_commit: call.commit.as_ref().map(log_id_of),
    })
}

pub(crate) fn encode_append_reply(reply: &AppendResult<Types>) -> Vec<u8> {
    let (result, hint) = match reply {
        Ok(_) => (AppendOutcome::Success(true), None),
        Err(AppendError::Conflict { hint, .. }) => (AppendOutcome::Conflict(true), hint.as_ref()),
        Err(AppendError::HigherVote(vote)) => (AppendOutcome::HigherVote(vote_record(vote)), None),
    };
    let hint =
        hint.map(|hint| HintRecord { log_ids: hint.log_ids.iter().map(log_id_record).collect() });
    encode(&AppendReply { result: Some(result), hint })
}

/// Decodes the reply to `request`. A follower accepts all entries of a request or none.
pub(crate) fn decode_append_reply(
    bytes: &[u8],
    request: &AppendEntriesRequest<Types>,
) -> Result<AppendResult<Types>, CodecError> {
    let AppendReply { result, hint } = decode("append reply", bytes)?;
    Ok(match require(result, "append reply", "result")? {
        AppendOutcome::Success(_) => {
            Ok(request.entries.last().map(|entry| entry.log_id).or(request.prev_log_id))
        }
        AppendOutcome::Conflict(_) => Err(AppendError::Conflict {
            log_id: require(request.prev_log_id, "conflicting append", "previous entry")?,
            hint: hint.map(|hint| ConflictHint::new(hint.log_ids.iter().map(log_id_of).collect())),
        }),
        AppendOutcome::HigherVote(vote) => Err(AppendError::HigherVote(vote_of(&vote)?)),
    })
}

/// An append reply as releases up to 7adf2b14 send it.
#[cfg(test)]
pub(crate) fn without_hint(bytes: &[u8]) -> Vec<u8> {
    encode(&AppendReply { hint: None, ..decode("append reply", bytes).expect("as it was sent") })
}

pub(crate) fn encode_transfer(rpc: &TransferLeaderRequest<Types>) -> Vec<u8> {
    encode(&TransferCall {
        vote: Some(vote_record(rpc.from_leader())),
        to: *rpc.to_node_id(),
        last: rpc.last_log_id().map(log_id_record),
    })
}

pub(crate) fn decode_transfer(bytes: &[u8]) -> Result<TransferLeaderRequest<Types>, CodecError> {
    let call: TransferCall = decode("transfer", bytes)?;
    let vote = vote_of(&require(call.vote, "transfer", "vote")?)?;
    Ok(TransferLeaderRequest::new(vote, call.to, call.last.as_ref().map(log_id_of)))
}

pub(crate) fn encode_vote_only(vote: &Vote) -> Vec<u8> {
    encode(&VoteOnly { vote: Some(vote_record(vote)) })
}

pub(crate) fn decode_vote_only(bytes: &[u8]) -> Result<Vote, CodecError> {
    let reply: VoteOnly = decode("snapshot reply", bytes)?;
    vote_of(&require(reply.vote, "snapshot reply", "vote")?)
}

pub(crate) fn snapshot_call(vote: &Vote, meta: Vec<u8>, length: u64, sha256: [u8; 32]) -> Vec<u8> {
    encode(&SnapshotCall {
        vote: Some(vote_record(vote)),
        meta: meta.into(),
        length,
        sha256: Bytes::copy_from_slice(&sha256),
    })
}

impl SnapshotCall {
    pub(crate) fn leader_vote(&self) -> Result<Vote, CodecError> {
        vote_of(&require(self.vote.clone(), "snapshot call", "vote")?)
    }
}
