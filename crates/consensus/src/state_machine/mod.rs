//! The core's state as openraft wants it: applies committed entries, publishes views, builds and installs snapshots.
//!
//! ```text
//! committed entries ─▶ decode once ─▶ State::apply ─▶ AuditSink ─▶ view (once per batch) ─▶ answers ─▶ watchers
//! ```
//!
//! The state lives in memory; after a restart it is the last snapshot plus the log. An answer is given only after the
//! view that shows its effect is published, so that whoever wrote can read. Watchers of the view are woken after the
//! answers, because what they do would hold these up. A batch that takes long is also published between its entries,
//! so that no decision waits for those after it. An entry that does not decode stops the group here, loudly: its
//! effect is unknown, and guessing would split the replicas. The view stays.
//!
//! A [panic](mod@panic) stops the group too, and the state is [rolled back](rollback). A panic in [`monitoring`] stops only
//! monitoring, and DNS gets a failover before monitoring runs.

mod monitoring;
mod panic;
mod read;
mod rollback;
mod snapshot_io;

#[cfg(test)]
mod tests;

use std::io::{Error, ErrorKind, Result};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use bytes::Bytes;
use futures_util::{Stream, StreamExt as _};
use holdfast_state::audit::chain::Record;
use holdfast_state::cluster::membership::MembershipChange;
use holdfast_state::log::family::CommandFamily;
use holdfast_state::{Command, Deadline, OpinionChange, OpinionLog, Snapshot, State, View};
use holdfast_types::{AgentId, GroupId, Timestamp};
use holdfast_watch::WatchExt as _;
use openraft::EntryPayload;
use openraft::storage::{ApplyResponder, EntryResponder, RaftSnapshotBuilder, RaftStateMachine};
use parking_lot::{Mutex, MutexGuard};
use tokio::sync::watch;
use tokio::time::Instant;

use crate::audit_sink::AuditSink;
use crate::group::steady::is_registration_only;
use crate::log_store::{LogStore, WeakLog};
use crate::metrics::ApplyDurations;
use crate::rt;
use crate::types::{
    Answer, LogId, Membership, RaftEntry, RaftSnapshot, SnapshotMeta, StoredMembership, Types,
};
pub(crate) use monitoring::{MonitoringPanics, position};
pub(crate) use panic::{Panic, Stage, contain};
pub(crate) use rollback::replay;
pub(crate) use snapshot_io::SnapshotIo;

/// An entry of more bytes than this is applied beside the other tasks of its thread.
const LARGE_ENTRY: usize = 32 * 1024;
/// The time after which the decisions of a batch are published before its next entry.
const LONGEST_UNPUBLISHED: Duration = Duration::from_millis(5);
/// Of how long a part of the group's time one state is marked, in milliseconds.
const MARK_EVERY_MS: u64 = 20_000;

/// The state machine; clones share the state.
#[derive(Clone)]
pub(crate) struct StateMachine(Arc<Shared>);

struct Shared {
    group: GroupId,
    machine: Mutex<Machine>,
    /// The group's time at the last entry that came later than those that the log held, and when that was applied. Each
    /// proposal asks for it, and must not wait for what is being applied.
    witnessed: Mutex<Option<(Timestamp, Instant)>>,
    view: watch::Sender<Arc<View>>,
    /// Wakes its receivers only when an entry moves traffic, before monitoring runs.
    early_view: watch::Sender<Arc<View>>,
    /// Wakes its receivers after each view that has more than registrations.
    urgent: watch::Sender<()>,
    monitoring_panics: watch::Sender<MonitoringPanics>,
    progress: watch::Sender<Progress>,
    /// Why this group no longer applies.
    halted: watch::Sender<Option<String>>,
    /// Whether that may pass: the group can be started again.
    passing: AtomicBool,
    audit: Arc<dyn AuditSink>,
    snapshots: SnapshotIo,
    /// The log for a rollback. It is weak because the log refers to this machine to report failures.
    log: OnceLock<WeakLog>,
}

/// How far the state machine is, and what falls due next.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Progress {
    pub(crate) applied: u64,
    pub(crate) deadline: Option<Deadline>,
    /// Whether a change of voters is half done: the old voters still count as well.
    pub(crate) joint: bool,
    /// The change of membership that is agreed on and not settled.
    pub(crate) open_change: Option<MembershipChange>,
}

struct Machine {
    state: State,
    /// The latest changes of opinions, for replays.
    opinions: OpinionLog,
    applied: Option<LogId>,
    membership: StoredMembership,
    /// Index of the last entry that the log held when this process began.
    inherited: u64,
    /// Index of the last entry that left audit records.
    recorded: u64,
    /// The snapshot on disk.
    stored: Option<SnapshotMeta>,
    /// The state after the first entry of the last [`MARK_EVERY_MS`], as every replica marks it.
    marked: Option<Arc<Snapshot>>,
    /// A state whose records were not durable yet when a snapshot was due: the next time they are, however many
    /// newer ones are not.
    waiting: Option<Waiting>,
    /// True after a rollback, whose result is for reading and must not become a snapshot.
    rolled_back: bool,
    durations: ApplyDurations,
}

/// What the entries of a batch brought about.
#[derive(Default)]
struct Batch {
    records: Vec<Record>,
    /// Whether one of them may have changed so much that publishing it takes long.
    long: bool,
    /// Whether one of them did more than register endpoints.
    is_urgent: bool,
    /// A panic in monitoring, after which the last entry was rolled back and may be retried.
    monitoring_panic: Option<Panic>,
}

struct Waiting {
    recorded: u64,
    meta: SnapshotMeta,
    snapshot: Snapshot,
}

/// A consistent copy of the state at one moment, on its way to disk.
pub(crate) struct Builder {
    machine: StateMachine,
    meta: SnapshotMeta,
    snapshot: Snapshot,
}

impl StateMachine {
    /// The state before the first entry.
    pub(crate) fn new(group: GroupId, audit: Arc<dyn AuditSink>, snapshots: SnapshotIo) -> Self {
        let mut state = State::new(group);
        let view = watch::Sender::new(state.view());
        let machine = Machine {
            opinions: OpinionLog::new(state.snapshot()),
            state,
            applied: None,
            membership: StoredMembership::default(),
            inherited: 0,
            recorded: 0,
            stored: None,
            marked: None,
            waiting: None,
            rolled_back: false,
            durations: ApplyDurations::new(group.to_string()),
        };
        Self(Arc::new(Shared {
            group,
            log: OnceLock::new(),
            machine: Mutex::new(machine),
            witnessed: Mutex::default(),
            early_view: watch::Sender::default(),
            urgent: watch::Sender::default(),
            monitoring_panics: watch::Sender::default(),
            view,
            progress: watch::Sender::default(),
            halted: watch::Sender::default(),
            passing: AtomicBool::new(false),
            audit,
            snapshots,
        }))
    }

    pub(crate) fn view(&self) -> watch::Receiver<Arc<View>> {
        self.0.view.subscribe()
    }

    pub(crate) fn watch_urgent_changes(&self) -> watch::Receiver<()> {
        self.0.urgent.subscribe()
    }

    pub(crate) fn progress(&self) -> watch::Receiver<Progress> {
        self.0.progress.subscribe()
    }

    /// The index of the last applied entry whose result has been published.
    pub(crate) fn applied_index(&self) -> u64 {
        self.0.progress.read(|progress| progress.applied)
    }

    pub(crate) fn halted(&self) -> watch::Receiver<Option<String>> {
        self.0.halted.subscribe()
    }

    pub(crate) fn audit(&self) -> &dyn AuditSink {
        &*self.0.audit
    }

    /// Sets the log from which the state is rebuilt after a panic.
    pub(crate) fn attach(&self, log: &LogStore) {
        self.0.log.get_or_init(|| log.downgrade());
    }

    /// Entries up to `index` were in the log when this process began: how long ago they were agreed on is not known.
    pub(crate) fn inherit(&self, index: u64) {
        self.lock().inherited = index;
    }

    /// The group's time at the last entry that was agreed on in the life of this process, and when it was applied.
    pub(crate) fn witnessed(&self) -> Option<(Timestamp, Instant)> {
        *self.0.witnessed.lock()
    }

    /// As [`StateMachine::halt`], for a reason that may pass, such as a full disk.
    pub(crate) fn halt_for_now(&self, reason: String) {
        let first = self.0.halted.current().is_none();
        self.0.passing.store(first, Ordering::Release);
        self.halt(reason);
    }

    /// As [`StateMachine::halt_for_now`], of a group that only follows the others. Whoever starts it tells people why.
    pub(crate) fn idle(&self, reason: String) {
        self.0.passing.store(true, Ordering::Release);
        self.stop_applying(reason);
    }

    /// Whether the group halted for a reason that people have to act on.
    pub(crate) fn halted_for_good(&self) -> bool {
        self.0.halted.current().is_some() && !self.0.passing.load(Ordering::Acquire)
    }

    /// Stops applying, for a reason that people have to act on; the first one stays.
    pub(crate) fn halt(&self, reason: String) {
        tracing::error!(reason, "the group stops on this agent");
        self.stop_applying(reason);
    }

    fn stop_applying(&self, reason: String) {
        self.0.halted.send_if_modified(|halted| {
            let first = halted.is_none();
            if first {
                *halted = Some(reason);
            }
            first
        });
    }

    /// A large zone is applied for long. Whoever waits for that must not hold up the other tasks of its thread.
    fn lock(&self) -> MutexGuard<'_, Machine> {
        self.0.machine.try_lock().unwrap_or_else(|| rt::at_length(|| self.0.machine.lock()))
    }

    fn apply_entry(&self, entry: &RaftEntry, batch: &mut Batch) -> Result<Answer> {
        if let Some(reason) = self.0.halted.current() {
            return Err(Error::other(reason));
        }
        let (mut machine, mut command) = (self.lock(), None);
        let (begun, records) = (Instant::now(), batch.records.len());
        let is_isolated = machine.state.isolates_monitoring();
        let apply = || self.apply_to(&mut machine, entry, batch, &mut command);
        let applied = contain(Stage::Apply, entry.log_id.index, apply);
        if let Some(command) = command {
            machine.durations.record(command, begun.elapsed());
        }
        applied.unwrap_or_else(|mut panic| {
            panic.command = command;
            batch.records.truncate(records);
            if is_isolated && self.undo_monitoring_panic(&mut machine, entry.log_id, &panic) {
                let error = Error::other(panic.to_string());
                batch.monitoring_panic = Some(panic);
                return Err(error);
            }
            Err(self.roll_back(&mut machine, &panic))
        })
    }

    /// Applies an entry, and sets `command` to its label as soon as it is decoded.
    fn apply_to(
        &self,
        machine: &mut Machine,
        entry: &RaftEntry,
        batch: &mut Batch,
        command: &mut Option<&'static str>,
    ) -> Result<Answer> {
        let id = entry.log_id;
        assert!(Some(id) > machine.applied, "entries are applied once, in order");
        let answer = match &entry.payload {
            EntryPayload::Blank => None,
            EntryPayload::Membership(membership) => {
                machine.take_membership(id, membership);
                batch.is_urgent = true;
                None
            }
            EntryPayload::Normal(blob) => {
                let large = blob.0.len() > LARGE_ENTRY;
                let entry = beside(large, || holdfast_wire::entry::decode(&blob.0));
                let entry = entry.map_err(|error| {
                    let reason = format!(
                        "the Raft log entry at index {} cannot be decoded: {error}",
                        id.index
                    );
                    self.halt(reason.clone());
                    Error::new(ErrorKind::InvalidData, reason)
                })?;
                *command = Some(entry.command.label());
                if let Command::RaiseLogicVersion { version } = entry.command
                    && version > State::LOGIC_VERSION
                {
                    return Err(self.outgrown(version));
                }
                let before = machine.state.snapshot().at;
                let long = large || may_take_long(&entry.command);
                batch.long |= long;
                let applied = beside(long, || {
                    let applied = self.apply_in_stages(machine, id, &entry);
                    batch.is_urgent |= !is_registration_only(&entry.command, &applied.records);
                    // To let go of 100,000 records takes long too.
                    drop(entry);
                    applied
                });
                if machine.state.snapshot().at.0 / MARK_EVERY_MS != before.0 / MARK_EVERY_MS {
                    let marked = Arc::new(machine.state.snapshot().clone());
                    // The old mark is the last owner of every service that has changed since.
                    rt::drop_in_background(machine.marked.replace(marked));
                }
                if id.index > machine.inherited {
                    let witnessed = Some((machine.state.snapshot().at, Instant::now()));
                    *self.0.witnessed.lock() = witnessed;
                }
                if !applied.records.is_empty() {
                    machine.recorded = id.index;
                    batch.records.extend(applied.records);
                }
                machine.follow_opinions(applied.opinions);
                Some(applied.outcome)
            }
        };
        machine.applied = Some(id);
        Ok(Answer(answer))
    }

    /// Halts: the group decides by rules that this program does not know.
    fn outgrown(&self, version: u32) -> Error {
        let reason = format!(
            "the group is at cluster version {version} but this binary supports {}; upgrade this \
             agent",
            State::LOGIC_VERSION
        );
        self.halt(reason.clone());
        Error::new(ErrorKind::Unsupported, reason)
    }

    fn announce_logic_version(&self) {
        let version = self.lock().state.snapshot().logic_version;
        self.0.audit.set_logic_version(version);
    }

    /// Hands over what a batch brought about: first to the audit store, then to whoever reads. It wakes nobody; see
    /// [`StateMachine::wake_watchers`].
    fn publish(&self, Batch { records, long, .. }: Batch) -> Result<()> {
        if !records.is_empty() {
            self.announce_logic_version();
            self.0.audit.append(records);
        }
        let mut machine = self.lock();
        let mut result = Ok(());
        let built = beside(long, || machine.publication()).or_else(|panic| {
            result = Err(self.roll_back(&mut machine, &panic));
            machine.publication()
        });
        let is_lost = machine.rolled_back && machine.applied.is_none();
        drop(machine);
        let Some((view, progress)) = built.ok().filter(|_| !is_lost) else {
            return Err(Error::other("the cluster state is unavailable after a panic"));
        };
        // Otherwise the state of the last failover would stay in memory until the next one.
        self.0.early_view.send_if_modified(|early| {
            if early.answers.index <= view.answers.index {
                *early = Arc::clone(&view);
            }
            false
        });
        self.0.view.send_if_modified(|published| {
            *published = view;
            false
        });
        self.0.progress.send_if_modified(|published| {
            *published = progress;
            false
        });
        result
    }

    /// Publishes a batch, answers those who proposed its entries, and wakes the watchers.
    fn conclude(&self, batch: Batch, answers: Vec<(ApplyResponder<Types>, Answer)>) -> Result<()> {
        let is_urgent = batch.is_urgent;
        let published = self.publish(batch);
        if published.is_ok() {
            for (responder, answer) in answers {
                responder.send(answer);
            }
        }
        self.wake_watchers();
        self.0.urgent.send_if_modified(|_| is_urgent);
        published
    }

    /// Returns `true` if a batch that began at this time has decisions that should wait no longer.
    ///
    /// Nobody waits for those that the log held at the start, which are derived again.
    fn is_overdue(&self, batch: &Batch, begun: Instant) -> bool {
        let is_new = |record: &Record| record.content.index > self.lock().inherited;
        begun.elapsed() >= LONGEST_UNPUBLISHED && batch.records.last().is_some_and(is_new)
    }

    /// Wakes whoever waits for another view, or for progress.
    fn wake_watchers(&self) {
        self.0.view.send_modify(|_| ());
        self.0.progress.send_modify(|_| ());
    }

    /// A builder, unless a record that the snapshot would cover is not durable yet: the log still has to keep it.
    fn builder(&self, force: bool) -> Option<Builder> {
        let durable = self.0.audit.durable_index();
        let mut machine = self.lock();
        let present = || Waiting {
            recorded: machine.recorded,
            meta: machine.meta(),
            snapshot: machine.state.snapshot().clone(),
        };
        let chosen = if force || durable >= machine.recorded {
            let present = present();
            machine.waiting = None;
            present
        } else {
            let present = machine.waiting.is_none().then(present);
            let waiting = machine.waiting.take().or(present)?;
            if durable < waiting.recorded {
                machine.waiting = Some(waiting);
                return None;
            }
            waiting
        };
        Some(Builder { machine: self.clone(), meta: chosen.meta, snapshot: chosen.snapshot })
    }
}

/// Works beside the other tasks of this thread where that may take long; for what is short it would cost more.
fn beside<T>(long: bool, work: impl FnOnce() -> T) -> T {
    if long { rt::at_length(work) } else { work() }
}

/// Returns `true` if a command may take long, however short it is.
///
/// Reports and most declarations touch only what they name. All others may have every service decided anew.
fn may_take_long(command: &Command) -> bool {
    let change = command.change();
    match change.family() {
        CommandFamily::Order | CommandFamily::Group | CommandFamily::Upkeep => true,
        CommandFamily::Observe => false,
        // A small change can make a large zone, and a run can have changed everything.
        CommandFamily::Declare => {
            matches!(change, Command::PatchZone { .. } | Command::SettleChange { .. })
        }
    }
}

impl Machine {
    fn publication(&mut self) -> std::result::Result<(Arc<View>, Progress), Panic> {
        let applied = self.applied.map_or(0, |id| id.index);
        contain(Stage::View, applied, || {
            let progress = Progress {
                applied,
                deadline: self.state.next_deadline(),
                joint: self.half_done().is_some(),
                open_change: self.open_change(),
            };
            (self.state.view(), progress)
        })
    }

    fn meta(&self) -> SnapshotMeta {
        SnapshotMeta { last_log_id: self.applied, last_membership: self.membership.clone() }
    }

    fn open_change(&self) -> Option<MembershipChange> {
        let requested = self.state.snapshot().membership.requested.as_ref();
        requested.map(|requested| requested.change.clone())
    }

    fn half_done(&self) -> Option<LogId> {
        let joint = self.state.snapshot().membership.joint;
        self.membership.log_id().filter(|_| joint)
    }

    fn take_membership(&mut self, id: LogId, membership: &Membership) {
        self.membership = StoredMembership::new(Some(id), membership.clone());
        take_membership(&mut self.state, id.index, membership);
        self.follow_opinions(Vec::new());
    }

    fn follow_opinions(&mut self, changes: Vec<OpinionChange>) {
        self.opinions.follow(self.state.snapshot(), changes);
    }
}

/// Tells a state whom Raft's entry at `index` names.
pub(crate) fn take_membership(state: &mut State, index: u64, membership: &Membership) {
    let members = membership.nodes().map(|(id, node)| (AgentId(*id), node.clone().into()));
    let members = members.collect();
    let configs = membership.get_joint_config();
    let voters = configs.last().into_iter().flatten().copied().map(AgentId).collect();
    state.take_membership(index, members, voters, configs.len() > 1);
}

impl RaftSnapshotBuilder<Types> for Builder {
    type SnapshotData = Bytes;

    async fn build_snapshot(&mut self) -> Result<RaftSnapshot> {
        if self.machine.lock().rolled_back {
            return Err(Error::other("no snapshot is taken after a panic"));
        }
        let snapshot = self.snapshot.clone();
        let io = &self.machine.0.snapshots;
        let encode = move || Bytes::from(holdfast_wire::snapshot::encode(&snapshot));
        let body = match io {
            // No threads in a simulation.
            SnapshotIo::Memory(_) => encode(),
            SnapshotIo::Directory(_) => {
                tokio::task::spawn_blocking(encode).await.map_err(Error::other)?
            }
        };
        // A snapshot that the leader sent meanwhile may be newer; the newest one stays.
        let newer = self
            .machine
            .lock()
            .stored
            .as_ref()
            .is_some_and(|stored| stored.last_log_id > self.meta.last_log_id);
        if !newer {
            io.save(self.meta.clone(), body.clone()).await?;
            self.machine.lock().stored = Some(self.meta.clone());
        }
        Ok(RaftSnapshot { meta: self.meta.clone(), snapshot: body })
    }
}

impl RaftStateMachine<Types> for StateMachine {
    type SnapshotData = Bytes;
    type SnapshotBuilder = Builder;

    async fn applied_state(&mut self) -> Result<(Option<LogId>, StoredMembership)> {
        let machine = self.lock();
        Ok((machine.applied, machine.membership.clone()))
    }

    async fn apply<Strm>(&mut self, mut entries: Strm) -> Result<()>
    where
        Strm: Stream<Item = Result<EntryResponder<Types>>> + Unpin + Send,
    {
        let (mut batch, mut begun) = (Batch::default(), Instant::now());
        let mut answers = Vec::new();
        let mut result = Ok(());
        while let Some(item) = entries.next().await {
            if self.is_overdue(&batch, begun) {
                self.conclude(std::mem::take(&mut batch), std::mem::take(&mut answers))?;
                // The tasks that were woken may wait for this very thread.
                tokio::task::yield_now().await;
                begun = Instant::now();
            }
            let applied = match item {
                Ok((entry, responder)) => {
                    let mut answer = self.apply_entry(&entry, &mut batch);
                    if let Some(panic) = batch.monitoring_panic.take() {
                        self.conclude(std::mem::take(&mut batch), std::mem::take(&mut answers))?;
                        self.await_monitoring_stop(entry.log_id, &panic).await?;
                        answer = self.apply_entry(&entry, &mut batch);
                    }
                    answer.map(|answer| (answer, responder))
                }
                Err(error) => Err(error),
            };
            match applied {
                Ok((answer, responder)) => {
                    answers.extend(responder.map(|responder| (responder, answer)));
                }
                Err(error) => {
                    result = Err(error);
                    break;
                }
            }
        }
        result.and(self.conclude(batch, answers))
    }

    async fn try_create_snapshot_builder(&mut self, force: bool) -> Option<Builder> {
        self.builder(force)
    }

    async fn get_snapshot_builder(&mut self) -> Builder {
        self.builder(true).expect("a forced builder is never refused")
    }

    async fn install_snapshot(&mut self, meta: &SnapshotMeta, body: Bytes) -> Result<()> {
        let index = meta.last_log_id.map_or(0, |id| id.index);
        let decode = || rt::at_length(|| holdfast_wire::snapshot::decode(&body));
        let decoded = contain(Stage::Restore, index, decode).map_err(|it| self.halt_after(&it))?;
        let snapshot = decoded.map_err(|error| {
            let reason = format!("a snapshot cannot be decoded: {error}");
            self.halt(reason.clone());
            Error::new(ErrorKind::InvalidData, reason)
        })?;
        if snapshot.logic_version > State::LOGIC_VERSION {
            return Err(self.outgrown(snapshot.logic_version));
        }
        // A snapshot that panics replaces neither the state nor the stored snapshot.
        let restore = || {
            let mut state = State::restore(snapshot);
            drop((state.view(), state.next_deadline()));
            (OpinionLog::new(state.snapshot()), state)
        };
        let restored = contain(Stage::Restore, index, || rt::at_length(restore));
        let (opinions, state) = restored.map_err(|panic| self.halt_after(&panic))?;
        let stored = self.lock().stored.as_ref() == Some(meta);
        if !stored {
            self.0.snapshots.save(meta.clone(), body).await?;
        }
        let head = {
            let mut machine = self.lock();
            // To let go of the former state takes long too.
            rt::at_length(|| machine.state = state);
            machine.opinions = opinions;
            machine.applied = meta.last_log_id;
            machine.membership = meta.last_membership.clone();
            machine.recorded = 0;
            machine.stored = Some(meta.clone());
            machine.waiting = None;
            machine.state.audit_head()
        };
        self.announce_logic_version();
        self.0.audit.reset(head);
        self.conclude(Batch { long: true, is_urgent: true, ..Batch::default() }, Vec::new())
    }

    async fn get_current_snapshot(&mut self) -> Result<Option<RaftSnapshot>> {
        let Some((meta, snapshot)) = rt::at_length(|| self.0.snapshots.load())? else {
            return Ok(None);
        };
        self.lock().stored = Some(meta.clone());
        Ok(Some(RaftSnapshot { meta, snapshot }))
    }
}
