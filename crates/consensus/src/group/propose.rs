//! What happens to a command at the leader: admission, stamping, commit.
//!
//! Admission comes first, in this order: the audit store's veto (mutations only), a bounded number of commands in
//! flight, what cannot be encoded. None of these leaves a trace in the log. Once an entry was handed to Raft without
//! a definite answer, its outcome is *unknown*, and only the request id makes asking again safe.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use holdfast_state::{ActorKind, Command, Entry, Outcome};
use holdfast_types::Timestamp;
use holdfast_watch::WatchExt as _;
use holdfast_wire::command::Proposal;
use holdfast_wire::peer::MAX_MESSAGE_BYTES;
use metrics::Histogram;
use openraft::ServerState;
use openraft::errors::{ClientWriteError, ForwardReason, ForwardToLeader, RaftError};
use openraft::vote::RaftLeaderId as _;
use tokio::sync::{Semaphore, SemaphorePermit};
use tokio::time::Instant;

use super::Raft;
use super::batches::{Batches, Written};
use super::clock::Stamper;
use super::roles::Roles;
use crate::codec::rpc::{Failure, FailureKind};
use crate::raft_watch::RaftWatchExt as _;
use crate::rt;
use crate::state_machine::StateMachine;
use crate::types::{Blob, Types};

/// Commands in flight at one leader; beyond it, callers wait until their patience ends.
pub(crate) const IN_FLIGHT_LIMIT: usize = 1024;

/// The longest entry: a longer one would fit into no message to the other members, and so hold up all after it.
const LONGEST_ENTRY: usize = MAX_MESSAGE_BYTES - 64 * 1024;

/// Proposes commands to the Raft of this agent.
pub(crate) struct Proposer {
    pub(crate) raft: Raft,
    pub(crate) roles: Roles,
    pub(crate) batches: Batches,
    pub(crate) machine: StateMachine,
    pub(crate) stamper: Arc<Stamper>,
    pub(crate) places: Arc<Semaphore>,
    /// Held while a change of membership is carried out.
    pub(crate) changing: tokio::sync::Mutex<()>,
    /// The latest term whose `BeginTerm` this agent has committed.
    pub(crate) begun_term: AtomicU64,
    pub(crate) commit_duration: Histogram,
}

impl Failure {
    pub(crate) fn new(kind: FailureKind, message: impl Into<String>) -> Self {
        Self { kind: kind as i32, leader: None, message: message.into() }
    }
}

impl Proposer {
    /// Returns `true` from this agent's candidacy until its `BeginTerm` is committed.
    ///
    /// An entry ahead of that one could fail a service over before the warm-up has started.
    pub(crate) fn awaits_term(&self) -> bool {
        // The view lacks a `BeginTerm` that was rejected, and `begun_term` one that was committed late.
        let applied = self.machine.view().current().term.map_or(0, |(term, _)| term);
        let begun = applied.max(self.begun_term.load(Ordering::Relaxed));
        self.raft.server_metrics().read(|metrics| {
            matches!(metrics.state, ServerState::Candidate | ServerState::Leader)
                && begun < metrics.vote.leader_id().term()
        })
    }

    /// The time to stamp now.
    pub(crate) fn stamp(&self) -> Timestamp {
        let term = self.raft.server_metrics().read(|metrics| metrics.vote.leader_id().term());
        let group_time = self.machine.view().current().answers.at;
        self.stamper.stamp(term, group_time, self.machine.witnessed())
    }

    /// Proposes here. Errors: this agent does not lead, or the reasons of the module.
    pub(crate) async fn propose(
        &self,
        proposal: &Proposal,
        until: Instant,
    ) -> Result<Outcome, Failure> {
        self.admit(proposal)?;
        let _place = self.place(proposal, until).await?;
        let begun = Instant::now();
        let encoded = || {
            let entry = Entry {
                at: self.stamp(),
                request_id: proposal.request_id,
                digest: proposal.digest,
                actor: proposal.actor.clone(),
                command: proposal.command.clone(),
            };
            // What does not decode here would stop every replica.
            let bytes = holdfast_wire::entry::encode(&entry);
            holdfast_wire::entry::decode(&bytes).map(|_| bytes)
        };
        let large = matches!(
            proposal.command.change(),
            Command::ApplyZone { .. } | Command::PatchZone { .. } | Command::RecordZoneCopy { .. }
        );
        let bytes = if large { rt::at_length(encoded) } else { encoded() };
        let bytes = bytes.map_err(|error| Failure::new(FailureKind::Invalid, error.to_string()))?;
        if bytes.len() > LONGEST_ENTRY {
            let why = format!(
                "the command has {} bytes; the limit for a command is {LONGEST_ENTRY}",
                bytes.len()
            );
            return Err(Failure::new(FailureKind::Invalid, why));
        }
        let write = self.write(proposal.actor.kind, Blob(bytes.into()));
        let Ok(written) = tokio::time::timeout_at(until, write).await else {
            return Err(Failure::new(FailureKind::Unknown, "the commit timed out"));
        };
        let outcome = written.map_err(failure_of)?.0;
        self.commit_duration.record(begun.elapsed().as_secs_f64());
        Ok(outcome.expect("every entry with content has an outcome"))
    }

    /// Writes an entry. Small changes of people and programs share batches, and the group's own never wait for others.
    #[expect(clippy::result_large_err, reason = "openraft defines the error")]
    async fn write(&self, sender: ActorKind, entry: Blob) -> Written {
        let shares = matches!(sender, ActorKind::Person | ActorKind::Workload);
        if shares && entry.0.len() <= Batches::LONGEST {
            return self.batches.write(entry).await;
        }
        self.raft.client_write(entry).await.map(|written| written.data)
    }

    /// A place among the commands in flight; the group's own commands need none.
    async fn place(
        &self,
        proposal: &Proposal,
        until: Instant,
    ) -> Result<Option<SemaphorePermit<'_>>, Failure> {
        if proposal.actor.kind == ActorKind::System {
            return Ok(None);
        }
        match tokio::time::timeout_at(until, self.places.acquire()).await {
            Ok(Ok(place)) => Ok(Some(place)),
            Ok(Err(_)) => Err(Failure::new(FailureKind::Stopped, "the Raft group is stopping")),
            Err(_) => {
                let why = format!("{IN_FLIGHT_LIMIT} commands are in flight");
                Err(Failure::new(FailureKind::Overloaded, why))
            }
        }
    }

    fn admit(&self, proposal: &Proposal) -> Result<(), Failure> {
        if !is_mutation(&proposal.command) {
            return Ok(());
        }
        match self.machine.audit().refuse_mutations() {
            Some(why) => Err(Failure::new(FailureKind::AuditRefused, why)),
            None => Ok(()),
        }
    }
}

/// Whether the command changes what people declared or ordered. The others are observations and the group's own
/// affairs: never refused for the audit's sake, and harmless when they are proposed twice.
pub(crate) fn is_mutation(command: &Command) -> bool {
    command.family().is_mutation()
}

/// A write's error as what is known of the entry.
pub(crate) fn failure_of(error: RaftError<Types, ClientWriteError<Types>>) -> Failure {
    match error {
        RaftError::APIError(ClientWriteError::ForwardToLeader(forward)) => forwarded(&forward),
        RaftError::APIError(ClientWriteError::LogEntryDiscarded(forward)) => Failure {
            leader: forward.leader_id,
            ..Failure::new(
                FailureKind::Unknown,
                "leadership changed before the change was committed",
            )
        },
        RaftError::APIError(ClientWriteError::ChangeMembershipError(error)) => {
            use openraft::errors::ChangeMembershipError as E;
            let kind = match error {
                // These pass by themselves.
                E::InProgress(_) | E::UncommittedLeaderLog(_) => FailureKind::NoQuorum,
                _ => FailureKind::Invalid,
            };
            Failure::new(kind, error.to_string())
        }
        RaftError::APIError(error @ ClientWriteError::PreconditionFailed(_)) => {
            Failure::new(FailureKind::Invalid, error.to_string())
        }
        // It may have come to the log, and from there to the others, before Raft stopped.
        RaftError::Fatal(fatal) => Failure::new(FailureKind::Unknown, fatal.to_string()),
    }
}

/// Who leads instead, or that nobody does.
pub(crate) fn forwarded(forward: &ForwardToLeader<Types>) -> Failure {
    let leader = forward.leader_id;
    match forward.reason {
        ForwardReason::LeaseExpired => {
            Failure::new(FailureKind::NoQuorum, "the leader has lost its quorum")
        }
        ForwardReason::NotLeader | ForwardReason::LeadershipTransfer => Failure {
            leader,
            ..Failure::new(FailureKind::NotLeader, "the agent is not the leader")
        },
    }
}
