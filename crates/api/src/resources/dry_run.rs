//! Dry runs of declarations, alone or in a session.
//!
//! A session executes its changes on a private copy of the group's state, so each sees the earlier
//! ones. All sessions of a group take turns on one core, and hold no lock of the replica.

use std::collections::{BTreeSet, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use holdfast_consensus::{ProposeError, at_length};
use holdfast_state::resources::revision::DeclarationKey;
use holdfast_state::{Actor, Command, Declared, Entry, Rejection, State, View};
use holdfast_types::RequestId;
use holdfast_types::hash::Hash;
use holdfast_wire::convert::request_id;
use holdfast_wire::pb::metadata::{DRY_RUN_METADATA, INHERITED_SUFFIX, WRITE_SUFFIX};
use tokio::sync::Mutex;
use tokio::task::spawn_blocking;
use tokio::time::Instant;
use tonic::Code;
use tonic::metadata::MetadataMap;
use uuid::Uuid;

use crate::access::approvals::with_note;
use crate::consensus::{AgreementError, AgreementErrorKind, Consensus};
use crate::monitoring::status_pages;
use crate::server::caller::Call;
use crate::server::context::Context;
use crate::server::refusal::Refusal;

/// The number of copies that are kept. The caller with the most loses its least recently used one.
const MAX_SESSIONS: usize = 32;
/// How long an unused copy is kept.
pub(crate) const IDLE_TIME: Duration = Duration::from_secs(120);
/// The number of closed sessions that are remembered, so that none continues on a fresh copy.
const MAX_CLOSED_SESSIONS: usize = 1024;

/// Marks a request that is handled on a thread of its own, which it may block.
#[derive(Debug, Clone, Copy)]
pub(crate) struct DedicatedThreadMarker;

/// The session that a request names.
#[derive(Debug, Clone, Copy)]
pub(crate) struct SessionRef {
    pub(crate) id: Uuid,
    pub(super) is_inherited: bool,
    pub(super) precedes_write: bool,
    /// Whether the request has a [`DedicatedThreadMarker`].
    pub(crate) may_block: bool,
}

impl SessionRef {
    pub(crate) fn read(metadata: &MetadataMap) -> Result<Option<Self>, Refusal> {
        let Some(value) = metadata.get(DRY_RUN_METADATA) else { return Ok(None) };
        let text = value.to_str().unwrap_or_default();
        let inherited = text.strip_suffix(INHERITED_SUFFIX);
        let written = text.strip_suffix(WRITE_SUFFIX);
        match Uuid::try_parse(inherited.or(written).unwrap_or(text)) {
            Ok(id) => Ok(Some(Self {
                id,
                is_inherited: inherited.is_some(),
                precedes_write: written.is_some(),
                may_block: false,
            })),
            Err(_) => Err(Refusal::field(DRY_RUN_METADATA, "it must be a UUID")),
        }
    }
}

#[derive(Debug)]
struct Session {
    id: Uuid,
    actor: Actor,
    state: Box<State>,
    /// The requests that changed the copy. A client repeats one whose response was late.
    changes: BTreeSet<RequestId>,
    used_at: Instant,
}

impl Session {
    fn simulate_entry(&mut self, entry: &Entry) -> Result<bool, Rejection> {
        if entry.request_id.is_some_and(|id| self.changes.contains(&id)) {
            return self.state.may(&entry.actor, &entry.command).map(|_| true);
        }
        if let Command::ApplyResource { resource, .. } = entry.command.change() {
            status_pages::check_receiver(resource, &self.state.snapshot().resources)?;
        }
        let changed = self.state.dry_run_entry(entry)?;
        self.changes.extend(entry.request_id.filter(|_| changed));
        Ok(changed)
    }
}

/// The refusal after which a client starts its validation over.
pub(crate) fn session_expired_error(why: &str) -> Refusal {
    let message = format!("the validation was interrupted, because {why}");
    Refusal::new(Code::Aborted, "DRY_RUN_EXPIRED", message, "apply the batch again")
}

/// The sessions of one group.
#[derive(Debug, Default)]
pub(crate) struct Sessions {
    /// The least recently used first.
    open: VecDeque<Session>,
    closed: VecDeque<Uuid>,
    has_sweeper: bool,
}

impl Sessions {
    /// Removes a session from the list, or opens it; `None` if it is closed.
    fn take(&mut self, id: Uuid, actor: &Actor, group: &dyn Consensus) -> Option<Session> {
        if let Some(place) = self.open.iter().position(|it| it.id == id && it.actor == *actor) {
            return self.open.remove(place);
        }
        if self.closed.contains(&id) {
            return None;
        }
        if self.open.len() >= MAX_SESSIONS {
            self.evict_one_session();
        }
        let state = Box::new(group.fork_state()?.into_state());
        Some(Session {
            id,
            actor: actor.clone(),
            state,
            changes: BTreeSet::new(),
            used_at: Instant::now(),
        })
    }

    fn evict_one_session(&mut self) {
        let held =
            |one: &Session| self.open.iter().filter(|it| it.actor.name == one.actor.name).count();
        let counts: Vec<usize> = self.open.iter().map(held).collect();
        let most = counts.iter().copied().max().unwrap_or(0);
        self.close(counts.iter().position(|count| *count == most).unwrap_or(0));
    }

    fn close(&mut self, place: usize) -> Option<Session> {
        let session = self.open.remove(place)?;
        self.closed.push_front(session.id);
        self.closed.truncate(MAX_CLOSED_SESSIONS);
        Some(session)
    }

    fn execute(
        &mut self,
        named: SessionRef,
        entry: &Entry,
        group: &dyn Consensus,
    ) -> Option<Result<bool, Rejection>> {
        let mut session = self.take(named.id, &entry.actor, group)?;
        let changed = match entry.command.change() {
            Command::ApplyResource { resource, .. } if named.is_inherited => {
                session.state.inherit_resource_for_dry_run(entry, resource);
                Ok(false)
            }
            _ => session.simulate_entry(entry),
        };
        session.used_at = Instant::now();
        self.open.push_back(session);
        Some(changed)
    }
}

/// Closes idle sessions until none is open.
async fn close_idle_sessions(shared: Arc<Mutex<Sessions>>) {
    loop {
        let mut sessions = shared.lock().await;
        let Some(due) = sessions.open.front().map(|oldest| oldest.used_at + IDLE_TIME) else {
            sessions.has_sweeper = false;
            return;
        };
        if due <= Instant::now() {
            let closed = sessions.close(0);
            spawn_blocking(move || drop(closed));
        }
        drop(sessions);
        tokio::time::sleep_until(due).await;
    }
}

fn stored_revision(view: &View, command: &Command) -> Option<u64> {
    match command.declaration()? {
        DeclarationKey::Zone(name) => view.zones.get(&name).map(|stored| stored.1),
        DeclarationKey::Service(id) => view.services.get(&id).map(|stored| stored.revision),
        DeclarationKey::Resource(key) => view.resources.get(&key).map(|stored| stored.revision),
    }
}

/// Returns `None` for a command that needs a session.
fn dry_run_without_session(
    group: &dyn Consensus,
    actor: &Actor,
    command: &Command,
) -> Option<Result<Declared, Rejection>> {
    let allowed = || group.may(actor, command);
    Some(match command.change() {
        Command::ApplyZone { zone, if_revision } => {
            at_length(|| allowed().and_then(|()| group.check_zone(zone, *if_revision)))
        }
        Command::ApplyService { service, if_revision } => {
            allowed().and_then(|()| group.check_service(service, *if_revision))
        }
        Command::ApplyResource { resource, if_revision } => {
            allowed().and_then(|()| group.check_resource(resource, *if_revision))
        }
        _ => return None,
    })
}

impl Context {
    /// Returns the view for a dry run. An open session has its copy, and needs no further quorum read.
    pub(crate) async fn dry_run_view(
        &self,
        session: Option<SessionRef>,
        within: Duration,
    ) -> Result<Arc<View>, Refusal> {
        if let Some(session) = session {
            let sessions = self.dry_runs.lock().await;
            if sessions.open.iter().any(|open| open.id == session.id) {
                return Ok(self.latest());
            }
        }
        self.read(within).await
    }

    /// Checks a permission. In an open session, the earlier changes of that session count.
    pub(super) async fn authorize_in_session(
        &self,
        session: Option<SessionRef>,
        actor: &Actor,
        command: &Command,
    ) -> Result<(), Rejection> {
        if let Some(session) = session {
            let sessions = self.dry_runs.lock().await;
            let open = sessions.open.iter().find(|it| it.id == session.id && it.actor == *actor);
            if let Some(open) = open {
                return open.state.may(actor, command).map(drop);
            }
        }
        self.deps.agreement.may(actor, command)
    }

    /// Frees the copy that validated a request, which is now being written. Never waits.
    pub(crate) fn end_dry_run(&self, actor: &Actor, id: RequestId) {
        let Ok(mut sessions) = self.dry_runs.try_lock() else { return };
        let place =
            sessions.open.iter().position(|it| it.changes.contains(&id) && it.actor == *actor);
        if let Some(closed) = place.and_then(|place| sessions.close(place)) {
            spawn_blocking(move || drop(closed));
        }
    }

    /// Returns what a declaration would do. The caller has brought the view up to date.
    ///
    /// `written` is the hash of the request that would make the change.
    pub(crate) async fn dry_run<T>(
        &self,
        call: &Call<T>,
        id: &str,
        written: Hash,
        command: Command,
    ) -> Result<Declared, Refusal> {
        let method = match &command {
            Command::ApplyZone { .. } => "ApplyZone",
            Command::ApplyService { .. } => "ApplyService",
            Command::ApplyResource { .. } => "ApplyResource",
            Command::DeleteZone { .. } => "DeleteZone",
            Command::DeleteService { .. } => "DeleteService",
            Command::DeleteResource { .. } => "DeleteResource",
            _ => {
                return Err(Refusal::field(
                    DRY_RUN_METADATA,
                    "this request does not support this option",
                ));
            }
        };
        let actor = &call.caller.actor;
        let in_force = self.latest().answers.logic_version;
        let command = with_note(command, &call.note, in_force);
        self.await_freezes(&command, call.within).await?;
        let result = match call.session {
            None => dry_run_without_session(&*self.deps.agreement, actor, &command),
            Some(session) => {
                self.check_logic_version(&command, in_force)?;
                let at = self.deps.agreement.time();
                let request_id = request_id(id).ok();
                let digest = self.request_digest(call, written, &command);
                self.execute_in_session(
                    session,
                    Entry { at, request_id, digest, actor: actor.clone(), command },
                )
                .await
            }
        };
        let result = result.ok_or_else(|| {
            session_expired_error("it timed out, or too many validations were running")
        })?;
        if call.session.is_some_and(|session| session.precedes_write) {
            // The log never sees this attempt, so it cannot record the refusal itself.
            if let Err(why @ (Rejection::Frozen { .. } | Rejection::Unsafe { .. })) = &result {
                self.attester.record_refusal(actor, method, why);
            }
            return result.map_err(|why| self.attester.refusal(actor, method, why));
        }
        result.map_err(|why| self.attester.refusal(actor, &format!("{method} (dry run)"), why))
    }

    /// Errors: the command needs a newer logic version.
    fn check_logic_version(&self, command: &Command, in_force: u32) -> Result<(), Refusal> {
        // Finding the needed version encodes the whole command.
        if in_force >= State::LOGIC_VERSION {
            return Ok(());
        }
        let needed = command.needed_version();
        if needed <= in_force {
            return Ok(());
        }
        let message = ProposeError::Gated { needed, in_force }.to_string();
        Err(self.unavailable(AgreementError { kind: AgreementErrorKind::Gated, message }))
    }

    async fn execute_in_session(
        &self,
        session: SessionRef,
        entry: Entry,
    ) -> Option<Result<Declared, Rejection>> {
        let revision = stored_revision(&self.latest(), &entry.command)
            .filter(|_| !session.is_inherited)
            .unwrap_or(0);
        let mut sessions = Arc::clone(&self.dry_runs).lock_owned().await;
        if !std::mem::replace(&mut sessions.has_sweeper, true) {
            tokio::spawn(close_idle_sessions(Arc::clone(&self.dry_runs)));
        }
        let group = Arc::clone(&self.deps.agreement);
        let mut execute = move || sessions.execute(session, &entry, &*group);
        let changed =
            if session.may_block { execute()? } else { spawn_blocking(execute).await.ok()?? };
        Some(changed.map(|changed| Declared { revision, changed }))
    }
}
