//! Restores a backup into an empty group: every member stages the same seed, and one gets the order.
//!
//! ```text
//! first member:  place ─▶ stage ──────────────▶ commit ─▶ starts again in the new generation
//! the others:                     └─▶ stage ─▶ hear that generation ─▶ start again
//! ```
//!
//! The order on one member is the point of no return. The others need no client for the rest: a
//! message of the generation that they have staged orders them too, also after a restart. A member
//! on which something was declared meanwhile stops instead, and keeps that for an export.

use std::collections::BTreeMap;
use std::sync::Arc;

use holdfast_state::backup::restoration::index_after;
use holdfast_state::cluster::membership::Membership as Members;
use holdfast_state::{Snapshot, State};
use holdfast_types::{Generation, Timestamp};
use openraft::vote::RaftLeaderId as _;
use tokio_util::sync::CancellationToken;

use super::Group;
use crate::config::Storage;
use crate::error::RestoreError;
use crate::network::Link;
use crate::restoration::{Restore, SEED, seed};
use crate::rt;
use crate::state_machine::{SnapshotIo, StateMachine};
use crate::types::{LogId, Membership, NodeRecord, SnapshotMeta, StoredMembership, Types};

/// Terms that a restore skips, for elections of the empty group while the members stage it.
const SKIPPED_TERMS: u64 = 100;

/// The place of a restore in the life of a group, which is the same on all members.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct RestorePlace {
    /// The group's generation from the restore on.
    pub generation: u64,
    /// The group's time at the restore.
    pub at: Timestamp,
    /// The log index of the restore.
    pub index: u64,
    /// The term of that index.
    pub term: u64,
}

/// The parts of a member that order its restore.
pub(super) struct Restoring {
    pub(super) link: Arc<Link>,
    pub(super) machine: StateMachine,
    pub(super) storage: Storage,
    pub(super) renewal: CancellationToken,
}

impl Group {
    /// The generation and the backup's hash of the restore that this member has done, or was ordered.
    pub fn restored(&self) -> Option<(u64, String)> {
        self.0.link.generation.restored().map(|restore| (restore.generation, restore.backup))
    }

    /// The members that a restored group would have. Errors: the group is not empty, or they change.
    pub fn members_to_restore(&self) -> Result<Members, RestoreError> {
        self.raft().map_err(RestoreError::Stopped)?;
        self.single_voter_membership().map_or_else(|| empty_members(&self.0.machine), Ok)
    }

    /// The logic version that a restored group starts with, and the newest that its backup may have.
    pub fn max_restorable_logic_version(&self) -> u32 {
        if self.can_restore_without_quorum() { State::LOGIC_VERSION } else { self.logic_version() }
    }

    /// Chooses the place at which a backup continues, beyond all that either group has reached.
    pub fn place_restore(&self, backup: &Snapshot) -> RestorePlace {
        let (life, now) = (&self.0.link.generation, self.wall_time());
        let former = backup.generation.max(life.number()).max(life.staged().unwrap_or(0));
        let Generation(generation) = Generation::after(former, now, self.0.config.me.id);
        let index = index_after(backup.index.max(self.log_end().index), now.since(backup.at));
        let term = backup.term.map_or(0, |(term, _)| term).max(self.0.link.promises.durable().term);
        RestorePlace { generation, at: now.max(backup.at), index, term: term + SKIPPED_TERMS }
    }

    /// Stores the restored state as the seed, in the place of an older one. The group does not change.
    ///
    /// `backup` is the hash of the backup's state. Two calls must not overlap.
    pub async fn stage_restore(
        &self,
        state: &Snapshot,
        term: u64,
        backup: String,
    ) -> Result<(), RestoreError> {
        let (life, generation) = (&self.0.link.generation, state.generation);
        let leader_id = openraft::alias::LeaderIdOf::<Types>::new(term, 0).to_committed();
        let last = Some(LogId { leader_id, index: state.index });
        let members = StoredMembership::new(last, raft_members(&state.membership)?);
        let meta = SnapshotMeta { last_log_id: last, last_membership: members };
        let file =
            rt::at_length(|| SnapshotIo::file(&meta, &holdfast_wire::snapshot::encode(state)));
        // A group that has stopped no longer owns its files.
        self.raft().map_err(RestoreError::Stopped)?;
        life.stage(generation, None)?;
        self.0.config.storage.replace_beside(SEED, file).await?;
        self.raft().map_err(RestoreError::Stopped)?;
        life.stage(generation, Some(Restore { generation, backup, is_done: false }))
    }

    /// Orders the staged restore of this generation. A repetition changes nothing.
    ///
    /// The order takes effect when the group is started again ([`Group::renewal`]).
    pub fn commit_restore(&self, generation: u64) -> Result<(), RestoreError> {
        if self.restored().is_some_and(|(restored, _)| restored == generation) {
            return Ok(());
        }
        let (link, machine) = (self.0.link.clone(), self.0.machine.clone());
        let storage = self.0.config.storage.clone();
        Restoring { link, machine, storage, renewal: self.renewal() }
            .order(generation, self.single_voter_membership())
    }
}

impl Restoring {
    /// Orders the staged restore as soon as another member speaks in its generation.
    pub(super) async fn follow(self, stop: CancellationToken) {
        let mut calls = self.link.generation.calls();
        let called = async { calls.wait_for(Option::is_some).await.ok().and_then(|call| *call) };
        let Some(Some(generation)) = stop.run_until_cancelled(called).await else { return };
        if let Err(error) = self.order(generation, None) {
            tracing::error!(%error, "the other members were restored from a backup, but this agent cannot load their \
             state");
            self.link.dismissed.now();
            self.link.generation.hear(generation);
        }
    }

    fn order(&self, generation: u64, alone: Option<Members>) -> Result<(), RestoreError> {
        let life = &self.link.generation;
        if life.ordered_restore() == Some(generation) {
            return Ok(());
        }
        if life.staged() != Some(generation) {
            return Err(RestoreError::NotStaged);
        }
        let members = alone.map_or_else(|| empty_members(&self.machine), Ok)?;
        let members = raft_members(&members)?;
        let (meta, _) = rt::at_length(|| seed(&self.storage))?;
        let reached = self.link.promises.durable();
        let is_beyond = |last: LogId| *last.leader_id > reached.term && last.index > reached.index;
        if *meta.last_membership.membership() != members || !meta.last_log_id.is_some_and(is_beyond)
        {
            return Err(RestoreError::Changed);
        }
        life.order_restore(generation)?;
        tracing::warn!(generation, "this agent is restarting from a backup, as requested");
        self.renewal.cancel();
        Ok(())
    }
}

fn empty_members(machine: &StateMachine) -> Result<Members, RestoreError> {
    let (state, _) = machine.copy();
    let data = state.snapshot();
    if let Some(declared) = data.declared_summary() {
        return Err(RestoreError::NotEmpty(declared));
    }
    if data.membership.joint || data.membership.voters.is_empty() {
        return Err(RestoreError::Changed);
    }
    Ok(data.membership.clone())
}

fn raft_members(members: &Members) -> Result<Membership, RestoreError> {
    let nodes = members.members.iter().map(|(id, member)| (id.0, member.clone().into()));
    let nodes: BTreeMap<u64, NodeRecord> = nodes.collect();
    let voters = vec![members.voters.iter().map(|id| id.0).collect()];
    Membership::new(voters, nodes).map_err(|_| RestoreError::Changed)
}

#[cfg(test)]
mod tests;
