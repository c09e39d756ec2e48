//! Heartbeat checks: the endpoint reports by itself, and the leader notices when it stops.
//!
//! Beats are not logged; only the change from reporting to silent and back is. A new leader has heard nobody: it
//! gives every endpoint that was reporting one whole TTL from the beginning of its term, or from the arrival of its zone.
//! An endpoint that has never reported has one TTL to begin; after that it counts as silent, as soon as another one of its
//! service is up.
//!
//! A beat comes through the agent that its endpoint is connected to. Where that agent is itself not heard, beats may
//! have been lost with it, and their absence says nothing about the endpoint:
//!
//! ```text
//! beat ──TTL──▶ silent, if the agent has been in contact for a TTL and is still heard
//!         └───▶ held as it was ──TTL──▶ silent: the endpoint had time to connect elsewhere
//! ```
//!
//! A forced recovery removes the lost agents from the view, while endpoints still try their addresses. So an endpoint
//! that has not reported since is held for `table::RECONNECT`.
//!
//! Checks with a TTL of more than a day follow the rules in [`durable`] instead.

mod durable;
mod table;
mod watch;

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use holdfast_api::Undelivered;
use holdfast_consensus::{Group, GroupStatus};
use holdfast_failover::observation::Target;
use holdfast_failover::quorum::Verdict;
use holdfast_state::{Actor, Command, View};
use holdfast_types::AgentId;
use holdfast_types::spec::CheckKind;
use holdfast_watch::{ReceiverExt as _, WatchExt as _};
use holdfast_wire::agent::encode_heartbeat_health;
use holdfast_wire::peer::{MessageKind, PeerRefusal, RefusalReason, WireError};
use parking_lot::{Mutex, MutexGuard};
use tokio::sync::Notify;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use self::table::{
    Beat, HeartbeatStatus, Table, describe_agent, is_recent_generation, with_stall_detection,
};
use self::watch::{Watch, Watched};
use super::receiver::ReportReceiver;
use crate::context::peers::Peers;

/// How long a beat waits for the next leader. A program of the first release ends where one is refused.
const ELECTION: Duration = Duration::from_secs(2);
/// How long a forwarded beat may take.
const FORWARD_TIMEOUT: Duration = Duration::from_millis(900);
/// Longest wait for the begin of a leader's term; less than [`FORWARD_TIMEOUT`].
const BEGIN: Duration = Duration::from_millis(400);
/// The shortest pause between two looks.
const SHORTEST: Duration = Duration::from_millis(5);
/// How long the leader waits when nothing can fall silent.
const IDLE: Duration = Duration::from_secs(1);

/// Takes beats in, and notices silence where this agent leads.
#[derive(Debug)]
pub(crate) struct Heartbeats {
    agent: AgentId,
    group: Group,
    peers: Peers,
    hub: Arc<ReportReceiver>,
    table: Mutex<Table>,
    changed: Notify,
}

impl Heartbeats {
    /// Nobody has reported yet.
    pub(crate) fn new(
        agent: AgentId,
        group: Group,
        peers: Peers,
        hub: Arc<ReportReceiver>,
    ) -> Self {
        Self { agent, group, peers, hub, table: Mutex::default(), changed: Notify::new() }
    }

    /// Brings beats of endpoints to the leader, and waits for the next one during an election. Errors: there is no leader in
    /// time, it cannot be reached, or the target has no heartbeat check.
    pub(crate) async fn beat(&self, targets: Vec<Target>) -> Result<(), Undelivered> {
        self.report(targets, false).await
    }

    /// As [`Self::beat`]. A failing endpoint is down at once, and until its next healthy beat.
    pub(crate) async fn report(
        &self,
        targets: Vec<Target>,
        is_failing: bool,
    ) -> Result<(), Undelivered> {
        let mut status = self.group.status();
        let until = Instant::now() + ELECTION;
        loop {
            let asked = status.read_and_update(|now| (now.leader, now.term));
            let Err(failure) = self.deliver(asked.0, &targets, is_failing).await else {
                return Ok(());
            };
            let is_next =
                |now: &GroupStatus| now.leader.is_some() && (now.leader, now.term) != asked;
            let next = tokio::time::timeout_at(until, status.wait_for(is_next));
            if is_final(&failure) || !next.await.is_ok_and(|next| next.is_ok()) {
                let cut_off = is_stranger_to(&failure)
                    || !self.group.status().read(|status| status.quorum_ok);
                let problem = match failure {
                    WireError::Refused(refusal) => refusal.message,
                    lost => lost.to_string(),
                };
                return Err(Undelivered { problem, cut_off });
            }
        }
    }

    /// Brings beats to a leader. Errors: it did not take them.
    async fn deliver(
        &self,
        leader: Option<AgentId>,
        targets: &[Target],
        is_failing: bool,
    ) -> Result<(), WireError> {
        let Some(leader) = leader else {
            let none = RefusalReason::NotLeader { leader: None };
            let why = "the Raft group currently has no leader; retry the heartbeat";
            return Err(WireError::Refused(PeerRefusal::new(none, why)));
        };
        if leader == self.agent {
            return self
                .take(self.agent, targets.to_vec(), is_failing)
                .await
                .map_err(WireError::Refused);
        }
        let body = encode_heartbeat_health(targets, is_failing);
        let sent = self.peers.call(
            leader,
            MessageKind::Heartbeat,
            body,
            FORWARD_TIMEOUT + self.peers.leeway(),
        );
        sent.await.map(drop)
    }

    /// Takes beats that an agent forwarded to the leader.
    ///
    /// A new leader may not have applied the declaration of an endpoint yet, so it waits for the begin of its term.
    pub(crate) async fn take(
        &self,
        through: AgentId,
        targets: Vec<Target>,
        is_failing: bool,
    ) -> Result<(), PeerRefusal> {
        let term = self.leading().ok_or_else(|| {
            let leader = self.group.status().read(|status| status.leader);
            PeerRefusal::new(RefusalReason::NotLeader { leader }, "this agent is not the leader")
        })?;
        let knows = |view: &Arc<View>| {
            let has_begun = view.term.is_some_and(|(begun, _)| begun >= term);
            has_begun || targets.iter().all(|target| ttl_of(view, target).is_some())
        };
        let mut views = self.group.view();
        let view = tokio::time::timeout(BEGIN, views.wait_for(knows)).await;
        let Ok(Ok(view)) = view.map(|view| view.map(|view| view.clone())) else {
            let reason = RefusalReason::NotLeader { leader: None };
            return Err(PeerRefusal::new(reason, "the new leader is not ready yet"));
        };
        let beats = durable::heartbeats_to_store(&view, &targets, self.group.time());
        self.note(term, &view, through, targets, is_failing)?;
        if is_failing || beats.is_empty() {
            return Ok(());
        }
        let command = Command::RecordHeartbeats { term, beats };
        match self.group.propose(None, Actor::system(), command).await {
            Ok(outcome) if outcome.result.is_ok() => Ok(()),
            _ => {
                let reason = RefusalReason::NotLeader { leader: None };
                Err(PeerRefusal::new(reason, "the heartbeat could not be stored; send it again"))
            }
        }
    }

    /// Notes heartbeats in the leader's table. Errors: a target has no heartbeat check.
    fn note(
        &self,
        term: u64,
        view: &View,
        through: AgentId,
        targets: Vec<Target>,
        is_failing: bool,
    ) -> Result<(), PeerRefusal> {
        let now = Instant::now();
        let mut table = self.lock();
        table.enter(term);
        let mut news = false;
        for target in targets {
            if ttl_of(view, &target).is_none() {
                let why = format!("{target} is not a heartbeat check of a registered endpoint");
                return Err(PeerRefusal::new(RefusalReason::Malformed, why));
            }
            news |= !is_failing && !is_up(view, &target);
            let former = table.last.insert(target, Beat { at: now, through, is_failing });
            news |= is_failing != former.is_some_and(|beat| beat.is_failing);
        }
        drop(table);
        if news {
            self.changed.notify_one();
        }
        Ok(())
    }

    /// Records who reports and who has stopped, until cancelled.
    pub(crate) async fn run(self: Arc<Self>, cancel: CancellationToken) {
        let mut steady = self.group.steady_view();
        let mut watch = Watch::default();
        let (mut term, mut next, mut holds) = (None, Instant::now(), false);
        let mut is_due = true;
        loop {
            steady.mark_unchanged();
            let leading = self.leading();
            if leading.is_some() {
                // The newest view has each endpoint whose heartbeats can have come.
                let latest = self.group.view().current();
                watch.follow(&latest);
            } else {
                watch = Watch::default();
            }
            // Most views change no heartbeat check, and a look goes through all of them.
            if std::mem::take(&mut watch.differs) || leading != term || is_due {
                term = leading;
                (next, holds) = self.settle(&watch, leading).await;
            }
            is_due = tokio::select! {
                biased;
                () = cancel.cancelled() => return,
                () = self.changed.notified() => true,
                () = self.hub.heard_again(), if holds => true,
                changed = steady.changed() => match changed {
                    Ok(()) => false,
                    Err(_) => return,
                },
                () = tokio::time::sleep_until(next) => true,
            };
        }
    }

    /// Proposes what changed; returns when the next endpoint can have fallen silent, and whether some are held for an
    /// agent that is not heard.
    async fn settle(&self, watch: &Watch, leading: Option<u64>) -> (Instant, bool) {
        let idle = Instant::now() + IDLE;
        let Some(term) = leading else { return (idle, false) };
        let watched: Vec<&Watched> = watch.services.values().flatten().collect();
        if watched.is_empty() {
            // Old beats would make endpoints silent whose zone comes back.
            self.lock().follow(&BTreeSet::new(), Instant::now());
            return (idle, false);
        }
        let mut beats = Vec::new();
        let mut next = idle;
        let mut missing = BTreeSet::new();
        let holds = {
            let mut table = self.lock();
            table.enter(term);
            let targets: BTreeSet<&Target> = watched.iter().map(|one| &one.target).collect();
            let now = Instant::now();
            table.follow(&targets, now);
            table.compensate_for_stall(now);
            table.is_recovered = is_recent_generation(self.group.generation(), self.group.time());
            for one in &watched {
                if let Some(expires_at) = one.expires_at {
                    let expires = one.verdict != Verdict::Down && expires_at <= self.group.time();
                    beats.extend(expires.then(|| (one.target.clone(), false)));
                    continue;
                }
                let contact = |agent| self.hub.contact(term, agent);
                let status = table.status(&one.target, one.ttl, contact, now);
                match (one.verdict, status) {
                    (Verdict::Up, HeartbeatStatus::Awaited(due)) => next = next.min(due),
                    (Verdict::Up, HeartbeatStatus::Held { until, through }) => {
                        next = next.min(until);
                        missing.insert(through);
                    }
                    (Verdict::Up, HeartbeatStatus::Silent)
                    | (Verdict::Up | Verdict::Unknown, HeartbeatStatus::Failing) => {
                        beats.push((one.target.clone(), false))
                    }
                    (Verdict::Up, HeartbeatStatus::SilentWith(through)) => {
                        let through = describe_agent(through);
                        tracing::warn!(endpoint = %one.target, through, "an endpoint's heartbeats stopped, and the agent that relayed them is \
                         unreachable; check that agent first");
                        beats.push((one.target.clone(), false));
                    }
                    (_, HeartbeatStatus::Awaited(_)) if table.last.contains_key(&one.target) => {
                        beats.push((one.target.clone(), true))
                    }
                    (
                        Verdict::Unknown,
                        HeartbeatStatus::Awaited(due) | HeartbeatStatus::Held { until: due, .. },
                    ) => {
                        next = next.min(due);
                    }
                    (
                        Verdict::Unknown,
                        HeartbeatStatus::Silent | HeartbeatStatus::SilentWith(_),
                    ) if one.spared => {
                        beats.push((one.target.clone(), false));
                    }
                    (Verdict::Down | Verdict::Unknown, _) => {}
                }
            }
            table.miss(missing)
        };
        if !beats.is_empty() {
            let command = Command::RecordHeartbeats { term, beats };
            let proposal = self.group.propose(None, Actor::system(), command);
            if let Err(error) = with_stall_detection(&self.table, proposal).await {
                tracing::debug!(%error, "heartbeats could not be recorded; retrying");
            }
        }
        let next = next.max(Instant::now() + SHORTEST);
        self.lock().planned = Some(next);
        (next, holds)
    }

    fn leading(&self) -> Option<u64> {
        self.group.status().read(|status| {
            (status.leader == Some(self.agent) && status.quorum_ok).then_some(status.term)
        })
    }

    fn lock(&self) -> MutexGuard<'_, Table> {
        self.table.lock()
    }
}

/// Whether the next leader would refuse the same.
fn is_final(error: &WireError) -> bool {
    let WireError::Refused(refusal) = error else { return false };
    !matches!(refusal.reason, RefusalReason::NotLeader { .. })
}

/// Whether the leader refuses this agent itself: it was removed, or left behind by a recovery.
fn is_stranger_to(error: &WireError) -> bool {
    let WireError::Refused(refusal) = error else { return false };
    matches!(refusal.reason, RefusalReason::Denied | RefusalReason::OldGeneration { .. })
}

fn ttl_of(view: &View, target: &Target) -> Option<Duration> {
    let status = view.services.get(&target.service)?;
    status.endpoint(&target.endpoint)?;
    let check = status.spec.checks.iter().find(|check| check.name == target.check)?;
    match &check.kind {
        CheckKind::Heartbeat(heartbeat) => Some(heartbeat.ttl),
        _ => None,
    }
}

fn is_up(view: &View, target: &Target) -> bool {
    let endpoint = view.services.get(&target.service).and_then(|it| it.endpoint(&target.endpoint));
    let check = endpoint.and_then(|e| e.checks.iter().find(|check| check.check == target.check));
    check.is_some_and(|check| check.verdict == Verdict::Up)
}
