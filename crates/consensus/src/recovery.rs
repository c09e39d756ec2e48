//! How a survivor's log becomes that of a group in which it alone votes.
//!
//! ```text
//! … last entry │ rules that know recoveries │ membership: the survivor votes, kept members learn │ RecoverGroup: who, when, why
//! ```
//!
//! The order was made durable while the group ran ([`CurrentGeneration::order`](crate::generation::CurrentGeneration::order)). The running
//! Raft then receives the entries as if from a leader of a later term; failing that, the next start writes them before Raft
//! opens the log. Everything that was in the log stays, agreed on or not, because a lost member may have acknowledged it. Raft
//! then finds itself the only voter, leads, and applies all.
//!
//! Invariant: the power may fail at any point. Without the order nothing has happened; with it, every start completes it,
//! and none does it twice.

use std::collections::{BTreeMap, BTreeSet};
use std::io::{Error, ErrorKind, Result};

use bytes::Bytes;
use data_encoding::HEXLOWER_PERMISSIVE;
use holdfast_state::{Actor, Command, Entry};
use holdfast_types::AgentId;
use openraft::EntryPayload;
use openraft::entry::RaftEntry as _;
use openraft::raft::AppendEntriesRequest;
use openraft::storage::{IOFlushed, RaftLogReader as _, RaftLogStorage as _};
use openraft::vote::{RaftLeaderId as _, RaftVote as _};
use openraft_rt::{AsyncRuntime, Oneshot};

use crate::codec::record::{NodeMessage, node_message, node_of};
use crate::codec::{decode, encode};
use crate::generation::CurrentGeneration;
use crate::group::Raft;
use crate::log_store::LogStore;
use crate::raft_watch::RaftWatchExt as _;
use crate::rt::Rt;
use crate::types::{Blob, LogId, Membership, NodeRecord, RaftEntry, Types, Vote};

type LeaderId = openraft::alias::LeaderIdOf<Types>;

/// The sender of the entries that a running Raft receives. No agent has this id.
const NO_AGENT: u64 = 0;

/// What is ordered.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Recovery {
    survivor: AgentId,
    /// The survivor, as the members know it.
    node: NodeRecord,
    /// The other members that stay.
    learners: BTreeMap<u64, NodeRecord>,
    /// The entry that records it.
    entry: Entry,
}

#[derive(Clone, PartialEq, prost::Message)]
struct RecoveryRecord {
    #[prost(message, optional, tag = "1")]
    node: Option<NodeMessage>,
    #[prost(bytes = "bytes", tag = "2")]
    entry: Bytes,
    #[prost(message, repeated, tag = "3")]
    learners: Vec<NodeMessage>,
}

impl Recovery {
    /// The recovery that `entry` records, of this survivor.
    pub(crate) fn new(
        survivor: AgentId,
        node: NodeRecord,
        learners: BTreeMap<u64, NodeRecord>,
        entry: Entry,
    ) -> Self {
        Self { survivor, node, learners, entry }
    }

    /// The group's generation from here on.
    pub(crate) fn generation(&self) -> u64 {
        match self.entry.command {
            Command::RecoverGroup { generation, .. } => generation,
            _ => 0,
        }
    }

    pub(crate) fn to_hex(&self) -> String {
        let node = Some(node_message(self.survivor.0, &self.node));
        let learners = self.learners.iter().map(|(id, node)| node_message(*id, node)).collect();
        let bytes = encode(&RecoveryRecord { node, entry: self.record(), learners });
        HEXLOWER_PERMISSIVE.encode(&bytes)
    }

    pub(crate) fn from_hex(text: &str) -> Option<Self> {
        let bytes = HEXLOWER_PERMISSIVE.decode(text.as_bytes()).ok()?;
        let record: RecoveryRecord = decode("recovery", &bytes).ok()?;
        let (survivor, node) = node_of(record.node?).ok()?;
        let entry = holdfast_wire::entry::decode(&record.entry).ok()?;
        let learners = record.learners.into_iter().map(|one| node_of(one).ok());
        Some(Self::new(AgentId(survivor), node, learners.collect::<Option<_>>()?, entry))
    }

    fn record(&self) -> Bytes {
        holdfast_wire::entry::encode(&self.entry).into()
    }

    /// What the log gets, in order.
    fn payloads(&self) -> Result<Vec<EntryPayload<Blob, Membership>>> {
        let id = self.survivor.0;
        let voters = vec![BTreeSet::from([id])];
        let mut nodes = self.learners.clone();
        nodes.insert(id, self.node.clone());
        let members = Membership::new(voters, nodes);
        let members =
            members.map_err(|error| Error::new(ErrorKind::InvalidInput, error.to_string()))?;
        // Only who knows generations can be a member from here on, and those know these rules.
        let rules = Entry {
            at: self.entry.at,
            request_id: None,
            actor: Actor::system(),
            command: Command::RaiseLogicVersion { version: self.entry.command.needed_version() },
            digest: None,
        };
        let rules = Blob(holdfast_wire::entry::encode(&rules).into());
        // The rules first: by them, those who are left out are remembered.
        Ok(vec![
            EntryPayload::Normal(rules),
            EntryPayload::Membership(members),
            EntryPayload::Normal(Blob(self.record())),
        ])
    }

    fn entries(&self, leader: LeaderId, first: u64) -> Result<Vec<RaftEntry>> {
        let leader_id = leader.to_committed();
        let payloads = (first..).zip(self.payloads()?);
        Ok(payloads
            .map(|(index, payload)| RaftEntry::new(LogId { leader_id, index }, payload))
            .collect())
    }

    /// Appends it through a running Raft, from which the caller keeps all messages of peers.
    ///
    /// Errors: the group has to be restarted, which completes the recovery.
    pub(crate) async fn append_entries_while_running(
        &self,
        raft: &Raft,
        log: &LogStore,
        generation: &CurrentGeneration,
    ) -> Result<()> {
        let term = raft.metrics().read(|metrics| metrics.current_term);
        let leader = LeaderId::new(term + 1, NO_AGENT);
        // A former leader steps down first, so that the end of the log no longer moves.
        append(raft, leader, None, Vec::new()).await?;
        let known = raft.metrics().read(|metrics| metrics.last_log_index);
        let last = log.last_id().filter(|last| Some(last.index) >= known);
        let last =
            last.ok_or_else(|| Error::other("the Raft log ends before the snapshot's index"))?;
        generation.enter_recovery_generation();
        append(raft, leader, Some(last), self.entries(leader, last.index + 1)?).await?;
        generation.settle()?;
        raft.trigger().elect(false).await.map_err(|error| Error::other(error.to_string()))
    }

    /// Writes it into the log, unless it is there; durable when it returns.
    pub(crate) async fn carry_out(&self, log: &LogStore) -> Result<()> {
        let mut log = log.clone();
        let last = log.last_id();
        let next = last.map_or(0, |id| id.index + 1);
        let newest = log.try_get_log_entries(next.saturating_sub(1)..next).await?;
        let recorded = EntryPayload::Normal(Blob(self.record()));
        if newest.last().is_some_and(|entry| entry.payload == recorded) {
            return Ok(());
        }
        let voted = log.read_vote().await?.map_or(0, |vote| vote.leader_id().term());
        let written = last.map_or(0, |id| *id.leader_id);
        let leader = LeaderId::new(voted.max(written) + 1, self.survivor.0);
        log.save_vote(&Vote::from_leader_id(leader, true)).await?;
        let (sender, durable) = <Rt as AsyncRuntime>::Oneshot::channel();
        log.append(self.entries(leader, next)?, IOFlushed::signal(sender)).await?;
        durable
            .await
            .map_err(|_| Error::new(ErrorKind::BrokenPipe, "it could not be written to disk"))?
    }
}

/// Returns once the leader's term and the entries are durable.
async fn append(
    raft: &Raft,
    leader: LeaderId,
    prev_log_id: Option<LogId>,
    entries: Vec<RaftEntry>,
) -> Result<()> {
    let vote = Vote::from_leader_id(leader, true);
    let request = AppendEntriesRequest { vote, prev_log_id, entries, leader_commit: None };
    let reply =
        raft.append_entries(request).await.map_err(|error| Error::other(error.to_string()))?;
    reply.map(drop).map_err(|error| Error::other(error.to_string()))
}

#[cfg(test)]
pub(crate) mod tests {
    use holdfast_types::Timestamp;

    use super::*;
    use crate::testing::person;

    pub(crate) fn recovery(generation: u64) -> Recovery {
        let node = NodeRecord { name: "a1".into(), directory: 7, ..NodeRecord::default() };
        let (survivor, reason) = (AgentId(1), "flood".into());
        let command =
            Command::RecoverGroup { generation, survivor, left_out: vec![AgentId(2)], reason };
        let entry =
            Entry { at: Timestamp(5), request_id: None, actor: person(), command, digest: None };
        let learners = [(3, NodeRecord { name: "a3".into(), ..node.clone() })].into();
        Recovery::new(survivor, node, learners, entry)
    }
}
