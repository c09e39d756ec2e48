//! Reads of the state, as far as the log is applied.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use holdfast_failover::overrides::Order;
use holdfast_ops::resource::Resource;
use holdfast_state::audit::chain::{Hash, Head};
use holdfast_state::cluster::membership::{Former, Member, MembershipChange};
use holdfast_state::recovery::run::{DryRun, RunRequest};
use holdfast_state::{
    Actor, AnswerChange, Command, Declared, OpinionHistory, OpinionLog, Outcome, Rejection,
    Snapshot, State,
};
use holdfast_types::spec::{Service, Zone};
use holdfast_types::{AgentId, RequestId, ServiceId};

use super::{SnapshotIo, StateMachine};
use crate::rt;
use crate::types::LogId;

impl StateMachine {
    /// The applied index with the hash of the state and the head of the audit chain at it.
    pub(crate) fn fingerprint(&self) -> (u64, Hash, Head) {
        let machine = self.lock();
        let index = machine.applied.map_or(0, |id| id.index);
        (index, machine.state.hash(), machine.state.audit_head())
    }

    /// The applied index with the head of the audit chain at it.
    pub(crate) fn audit_head(&self) -> (u64, Head) {
        let machine = self.lock();
        (machine.applied.map_or(0, |id| id.index), machine.state.audit_head())
    }

    /// How far the stored snapshot reaches, and where it is.
    pub(crate) fn snapshots(&self) -> (Option<LogId>, &SnapshotIo) {
        let stored = self.lock().stored.as_ref().and_then(|meta| meta.last_log_id);
        (stored, &self.0.snapshots)
    }

    /// The newest state that every replica marks, at an index that is the same on all.
    pub(crate) fn marked(&self) -> Option<Arc<Snapshot>> {
        self.lock().marked.clone()
    }

    /// What declaring a zone would come to, as far as the log is applied.
    pub(crate) fn check_zone(
        &self,
        zone: &Zone,
        if_revision: Option<u64>,
    ) -> Result<Declared, Rejection> {
        self.lock().state.check_zone(zone, if_revision)
    }

    pub(crate) fn is_request_acceptance_recorded(&self, actor: &Actor, id: RequestId) -> bool {
        self.lock().state.is_request_acceptance_recorded(actor, id)
    }

    /// Errors: the actor may not do this, as far as the log is applied.
    pub(crate) fn may(&self, actor: &Actor, command: &Command) -> Result<(), Rejection> {
        self.lock().state.may(actor, command).map(drop)
    }

    /// What declaring a service would come to, as far as the log is applied.
    pub(crate) fn check_service(
        &self,
        service: &Service,
        if_revision: Option<u64>,
    ) -> Result<Declared, Rejection> {
        self.lock().state.check_service(service, if_revision)
    }

    /// The answers that an order would change, as far as the log is applied.
    pub(crate) fn preview_order(
        &self,
        service: &ServiceId,
        order: &Order,
        lasting: Duration,
    ) -> Result<Vec<AnswerChange>, Rejection> {
        self.lock().state.preview_order(service, order, lasting)
    }

    /// Reads the state, as far as the log is applied.
    pub(crate) fn read_state<T>(&self, read: impl FnOnce(&State) -> T) -> T {
        read(&self.lock().state)
    }

    /// What a run would do, as far as the log is applied.
    pub(crate) fn dry_run(&self, request: &RunRequest) -> Result<DryRun, Rejection> {
        let dry_run = self.lock().state.dry_runner();
        dry_run(request)
    }

    /// The latest opinions on a service, as far as the log is applied.
    pub(crate) fn opinion_history(&self, service: &ServiceId) -> Option<OpinionHistory> {
        // Both copies share their data, so entries do not wait for the search.
        let machine = self.lock();
        let (opinions, data) = (machine.opinions.clone(), machine.state.snapshot().clone());
        drop(machine);
        opinions.history(&data, service, OpinionLog::MOST_TOLD)
    }

    /// What declaring a resource would come to, as far as the log is applied.
    pub(crate) fn check_resource(
        &self,
        resource: &Resource,
        if_revision: Option<u64>,
    ) -> Result<Declared, Rejection> {
        self.lock().state.check_resource(resource, if_revision)
    }

    /// The change of membership that was requested at `index` and is not settled, with the place of the members that
    /// it was judged by.
    pub(crate) fn requested(&self, index: u64) -> Option<(MembershipChange, Option<LogId>)> {
        let machine = self.lock();
        let requested = machine.state.snapshot().membership.requested.as_ref()?;
        let change = (requested.index == index).then(|| requested.change.clone())?;
        Some((change, *machine.membership.log_id()))
    }

    /// The place of the members, where a change of voters is half done.
    pub(crate) fn half_done(&self) -> Option<LogId> {
        self.lock().half_done()
    }

    /// Whether the agent is a member, as far as the log is applied.
    pub(crate) fn has_member(&self, agent: AgentId) -> bool {
        self.lock().state.snapshot().membership.members.contains_key(&agent)
    }

    /// The member of this number, as far as the log is applied.
    pub(crate) fn member(&self, agent: AgentId) -> Option<Member> {
        self.lock().state.snapshot().membership.members.get(&agent).cloned()
    }

    /// All members, as far as the log is applied.
    pub(crate) fn members(&self) -> BTreeMap<AgentId, Member> {
        self.lock().state.snapshot().membership.members.clone()
    }

    /// The former members that are remembered, as far as the log is applied.
    pub(crate) fn former(&self) -> BTreeMap<AgentId, Former> {
        self.lock().state.snapshot().membership.former.clone()
    }

    /// Whether this is the number of a member that was removed, also before it was noted where it was.
    pub(crate) fn is_former(&self, id: AgentId) -> bool {
        self.lock().state.snapshot().membership.is_former(id)
    }

    /// All replicated data, as far as the log is applied.
    pub(crate) fn data(&self) -> Snapshot {
        self.lock().state.snapshot().clone()
    }

    pub(crate) fn fork_state(&self) -> holdfast_state::StateFork {
        self.lock().state.fork()
    }

    /// A copy of the state, and the index of the last entry in it.
    pub(crate) fn copy(&self) -> (State, u64) {
        let machine = self.lock();
        (rt::at_length(|| machine.state.clone()), machine.applied.map_or(0, |id| id.index))
    }

    /// The applied index, and the state at it as a snapshot's file would hold it.
    pub(crate) fn as_file(&self) -> (u64, Bytes) {
        let machine = self.lock();
        let (meta, snapshot) = (machine.meta(), machine.state.snapshot().clone());
        drop(machine);
        let encode = || SnapshotIo::file(&meta, &holdfast_wire::snapshot::encode(&snapshot));
        (meta.last_log_id.map_or(0, |id| id.index), rt::at_length(encode))
    }

    /// The answer that a replay of the request gets.
    pub(crate) fn answer_to(&self, request: RequestId) -> Option<Outcome> {
        self.lock().state.snapshot().replies.get(&request).map(holdfast_state::StoredReply::outcome)
    }
}
