//! Receives probe reports on the leader, broadcasts confirmation requests, and detects silent
//! observers.
//!
//! Health is not decided here. A report with changes is proposed once. An observer timeout
//! ([`ObserverTimeouts`]) is proposed for the current term, and a later leader supersedes it.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use holdfast_consensus::{Group, ProposeError};
use holdfast_failover::observation::{Extent, Report, Target};
use holdfast_state::{Actor, ActorKind, Command, Rejection};
use holdfast_types::{AgentId, BootId};
use holdfast_watch::WatchExt as _;
use holdfast_wire::agent::{Bulletin, BulletinReply, encode_confirm};
use holdfast_wire::peer::{MessageKind, PeerRefusal, RefusalReason};
use parking_lot::Mutex;
use tokio::sync::Notify;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use super::deduplication::ReportDeduplicator;
use super::observer_timeout::ObserverTimeouts;
use crate::context::peers::Peers;
use crate::failover::probe_runner::ProbeRunner;

/// How long a request to confirm may take; it is a hint, and the next failure gives another.
const CONFIRM_TIMEOUT: Duration = Duration::from_millis(500);
/// How long the leader may take for a bulletin that another member brings.
pub(super) const RELAY_TIMEOUT: Duration = Duration::from_millis(700);
/// The least time between two looks for silent observers, unless the group changes.
const SHORTEST_WAIT: Duration = Duration::from_millis(10);
/// Targets in one request to confirm.
const CONFIRM_TARGETS: usize = 4096;
/// Targets that wait to be sent to one member. Further ones are left to its regular probes.
const PENDING_TARGETS: usize = 65_536;

/// The leader's side of observing; every agent has one, and only the leader's is used.
#[derive(Debug)]
pub(crate) struct ReportReceiver {
    agent: AgentId,
    group: Group,
    peers: Peers,
    confirm: Arc<ProbeRunner>,
    silent_after: Duration,
    silence: ObserverTimeouts,
    arrivals: ReportDeduplicator,
    heard: Mutex<LastReports>,
    heard_again: Notify,
    asking: PendingConfirmations,
    /// When the last message of each member arrived, whatever became of it.
    calls: Mutex<BTreeMap<AgentId, Instant>>,
}

/// When each observer last reported in the current term.
#[derive(Debug, Default)]
struct LastReports {
    term: u64,
    since: Option<Instant>,
    last: BTreeMap<AgentId, (BootId, Contact)>,
}

/// How long an agent has been in contact with the leader.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Contact {
    /// It was last heard.
    pub(super) at: Instant,
    /// It has been heard since then without a long break.
    pub(super) since: Instant,
}

/// What members are still to be asked to confirm, while a request to them is under way: a member with an entry is
/// asked by one task, which takes what has gathered meanwhile as its next request.
type PendingConfirmations = Arc<Mutex<BTreeMap<AgentId, BTreeSet<Target>>>>;

impl ReportReceiver {
    /// A hub that hears nobody yet.
    pub(crate) fn new(
        agent: AgentId,
        group: Group,
        peers: Peers,
        confirm: Arc<ProbeRunner>,
        silent_after: Duration,
    ) -> Self {
        let (heard, heard_again) = (Mutex::default(), Notify::new());
        let (asking, calls) = (Arc::default(), Mutex::default());
        let silence = ObserverTimeouts::new(silent_after);
        Self {
            agent,
            group,
            peers,
            confirm,
            silent_after,
            silence,
            arrivals: ReportDeduplicator::default(),
            heard,
            heard_again,
            asking,
            calls,
        }
    }

    /// Notes that a member has connected to this agent.
    pub(crate) fn note_call(&self, from: AgentId) {
        self.calls.lock().insert(from, Instant::now());
    }

    /// The agents that reach this one, itself too. Their reports may still wait for the log.
    pub(crate) fn callers(&self) -> BTreeSet<AgentId> {
        let mut calls = self.calls.lock();
        calls.retain(|_, at| at.elapsed() < self.silent_after);
        calls.keys().copied().chain([self.agent]).collect()
    }

    /// Takes a bulletin. Errors: this agent is not the leader, or the log takes nothing at present.
    pub(crate) async fn take(&self, bulletin: Bulletin) -> Result<BulletinReply, PeerRefusal> {
        let term = self.leading()?;
        // Agents of earlier releases send their hints here.
        if !bulletin.suspects.is_empty() {
            self.ask_everybody(&bulletin.suspects);
        }
        let (agent, boot) = (bulletin.agent, bulletin.boot);
        let page = |report: &Report| matches!(report.extent, Extent::Page { .. });
        let page = bulletin.report.as_ref().is_some_and(page);
        let mut recorded = 0;
        if let Some(report) = bulletin.report {
            let sequence = report.sequence;
            let record = Box::pin(self.record(agent, boot, report));
            self.arrivals.once((agent, boot, sequence), record).await?;
            recorded = sequence;
        }
        self.note_heard(term, agent, boot);
        let known =
            self.group.view().current().agents.get(&agent).is_some_and(|a| a.heard == Some(boot));
        Ok(BulletinReply { recorded, need_full: !page && !known })
    }

    /// Takes a bulletin that does not come from its observer's own hand, or passes the sender's own one on to the leader.
    /// Each goes through one member at most. Errors: as [`ReportReceiver::take`], or the leader is not reached from here either.
    pub(crate) async fn pass_on(
        &self,
        from: AgentId,
        bulletin: Bulletin,
    ) -> Result<BulletinReply, PeerRefusal> {
        let Err(refusal) = self.leading() else { return self.take(bulletin).await };
        let leader = self.group.status().read(|status| status.leader);
        let Some(leader) = leader.filter(|_| bulletin.agent == from) else { return Err(refusal) };
        let timeout = RELAY_TIMEOUT + self.peers.leeway();
        let passed = self.peers.call(leader, MessageKind::Relay, bulletin.encode(), timeout);
        let busy = |why: String| PeerRefusal::new(RefusalReason::Busy, why);
        let reply = passed.await.map_err(|error| busy(error.to_string()))?;
        BulletinReply::decode(&reply).map_err(|error| busy(error.to_string()))
    }

    async fn record(
        &self,
        agent: AgentId,
        boot: BootId,
        report: Report,
    ) -> Result<(), PeerRefusal> {
        let name = self.group.view().current().agents.get(&agent).map(|a| a.name.to_string());
        let Some(name) = name else {
            return Err(PeerRefusal::new(
                RefusalReason::Busy,
                format!("agent {agent} is not registered as an observer yet"),
            ));
        };
        let actor = Actor::new(ActorKind::Agent, name);
        let waiting = self.silence.wait_for_log(agent, boot);
        let outcome = self.group.propose(None, actor, Command::RecordObservations(report)).await;
        match outcome.map(|outcome| outcome.result) {
            Ok(Ok(_) | Err(Rejection::Superseded(_))) => Ok(()),
            Ok(Err(rejection)) => {
                waiting.refuse();
                Err(PeerRefusal::new(RefusalReason::Malformed, rejection.to_string()))
            }
            Err(error) => {
                if matches!(error, ProposeError::Invalid(_) | ProposeError::Gated { .. }) {
                    waiting.refuse();
                }
                Err(PeerRefusal::new(RefusalReason::Busy, error.to_string()))
            }
        }
    }

    /// The present term, if this agent leads it.
    fn leading(&self) -> Result<u64, PeerRefusal> {
        self.group.status().read(|status| {
            if status.leader == Some(self.agent) {
                return Ok(status.term);
            }
            let reason = RefusalReason::NotLeader { leader: status.leader };
            Err(PeerRefusal::new(reason, "this agent is not the leader"))
        })
    }

    /// Takes note of an observer whose news, if it had any, is in the log. Strangers are not remembered.
    fn note_heard(&self, term: u64, agent: AgentId, boot: BootId) {
        if !self.group.view().current().agents.contains_key(&agent) {
            return;
        }
        let mut heard = self.lock();
        heard.enter(term);
        heard.note(agent, boot, Instant::now(), self.silent_after / 2);
        drop(heard);
        self.silence.hear(agent, boot);
        self.heard_again.notify_one();
    }

    /// Told, one waiter at a time, when an observer was heard.
    pub(super) async fn heard_again(&self) {
        self.heard_again.notified().await;
    }

    /// The contact with an agent in this term; of an agent that is not known, with whoever is least in contact.
    pub(super) fn contact(&self, term: u64, agent: Option<AgentId>) -> Contact {
        let view = self.group.view().current();
        let mut heard = self.lock();
        heard.enter(term);
        let now = Instant::now();
        let of = |agent: AgentId| heard.contact(agent, agent == self.agent, now);
        let all = || view.agents.keys().map(|agent| of(*agent));
        let least =
            |a: Contact, b: Contact| Contact { at: a.at.min(b.at), since: a.since.max(b.since) };
        agent.map(of).or_else(|| all().reduce(least)).unwrap_or(Contact { at: now, since: now })
    }

    /// Asks every observer to look at once. Nobody waits for it.
    pub(super) fn ask_everybody(&self, suspects: &[Target]) {
        let suspects: BTreeSet<&Target> = suspects.iter().take(PENDING_TARGETS).collect();
        let suspects: Vec<Target> = suspects.into_iter().cloned().collect();
        metrics::counter!("holdfast_suspicions_total").increment(suspects.len() as u64);
        self.confirm.confirm(&suspects);
        for member in self.peers.others() {
            if gather(&self.asking, member, &suspects) {
                tokio::spawn(ask(self.asking.clone(), self.peers.clone(), member));
            }
        }
    }

    /// Proposes that observers that are no longer heard are silent, until cancelled.
    pub(crate) async fn watch_silence(self: Arc<Self>, cancel: CancellationToken) {
        let mut status = self.group.status();
        loop {
            let wait = self.next_silence().await;
            tokio::select! {
                biased;
                () = cancel.cancelled() => return,
                changed = status.changed() => if changed.is_err() { return },
                () = tokio::time::sleep(wait) => {}
            }
        }
    }

    /// Silences whoever is due; returns how long until the next look.
    async fn next_silence(&self) -> Duration {
        let Ok(term) = self.leading() else { return self.silent_after };
        let agents: Vec<(AgentId, BootId)> = {
            let view = self.group.view().current();
            view.agents.values().filter_map(|agent| Some((agent.id, agent.heard?))).collect()
        };
        let (silent, wait) = self.silence.look(term, &agents);
        // One at a time: the entry can take long, and the others may be heard meanwhile.
        let Some((agent, boot)) = silent else { return wait.max(SHORTEST_WAIT) };
        tracing::warn!(%agent, "an observer has stopped reporting: its check results become unknown");
        let command = Command::SilenceObserver { term, agent, boot };
        match self.group.propose(None, Actor::system(), command).await {
            Ok(_) => self.silence.forget(agent),
            Err(error) => {
                tracing::debug!(%agent, %error, "cannot record that an observer stopped reporting");
            }
        }
        SHORTEST_WAIT
    }

    fn lock(&self) -> parking_lot::MutexGuard<'_, LastReports> {
        self.heard.lock()
    }
}

impl LastReports {
    fn enter(&mut self, term: u64) {
        if self.term != term || self.since.is_none() {
            *self = Self { term, since: Some(Instant::now()), ..Self::default() };
        }
    }

    /// An agent was heard under a boot; what an earlier boot still sends is not this agent. A silence of `pause` or
    /// more is a break.
    fn note(&mut self, agent: AgentId, boot: BootId, now: Instant, pause: Duration) {
        let begun = self.since.unwrap_or(now);
        let fresh = (boot, Contact { at: begun, since: begun });
        let (known, contact) = self.last.entry(agent).or_insert(fresh);
        if *known > boot {
            return;
        }
        *known = boot;
        if now - contact.at >= pause {
            contact.since = now;
        }
        contact.at = now;
    }

    /// The contact with an agent; the leader hears itself.
    fn contact(&self, agent: AgentId, own: bool, now: Instant) -> Contact {
        let begun = self.since.unwrap_or(now);
        match self.last.get(&agent) {
            _ if own => Contact { at: now, since: begun },
            Some((_, contact)) => *contact,
            None => Contact { at: begun, since: begun },
        }
    }
}

/// Adds to what a member is to be asked; returns whether nobody asks it yet. Beyond a bound, hints are dropped.
fn gather(asking: &PendingConfirmations, member: AgentId, suspects: &[Target]) -> bool {
    let mut asking = asking.lock();
    let idle = !asking.contains_key(&member);
    let waiting = asking.entry(member).or_default();
    let room = PENDING_TARGETS.saturating_sub(waiting.len());
    waiting.extend(suspects.iter().take(room).cloned());
    idle
}

/// Takes the next request to a member; `None`, and nobody asks it any more, where nothing has.
fn gathered(asking: &PendingConfirmations, member: AgentId) -> Option<Vec<Target>> {
    let mut asking = asking.lock();
    let waiting = asking.get_mut(&member)?;
    if waiting.is_empty() {
        asking.remove(&member);
        return None;
    }
    Some(std::iter::from_fn(|| waiting.pop_first()).take(CONFIRM_TARGETS).collect())
}

/// Asks a member to look at what has gathered, until nothing gathers any more.
async fn ask(asking: PendingConfirmations, peers: Peers, member: AgentId) {
    while let Some(suspects) = gathered(&asking, member) {
        let body = encode_confirm(&suspects);
        let asked =
            peers.call(member, MessageKind::Confirm, body, CONFIRM_TIMEOUT + peers.leeway()).await;
        if let Err(error) = asked {
            tracing::debug!(%member, %error, "cannot ask an observer to confirm a failed check");
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const PAUSE: Duration = Duration::from_millis(1500);

    fn target(endpoint: &str) -> Target {
        Target {
            service: "shop".parse().expect("valid"),
            endpoint: endpoint.parse().expect("valid"),
            check: "tcp".parse().expect("valid"),
        }
    }

    #[test]
    fn a_member_is_asked_by_one_task_which_takes_what_gathered_meanwhile() {
        let (asking, member) = (PendingConfirmations::default(), AgentId(2));
        assert!(gather(&asking, member, &[target("e1")]), "nobody asks it yet");
        assert!(gather(&asking, AgentId(3), &[target("e1")]), "another member waits for nobody");
        assert_eq!(gathered(&asking, member), Some(vec![target("e1")]));
        for _ in 0..1000 {
            assert!(!gather(&asking, member, &[target("e3"), target("e2")]));
        }
        assert_eq!(gathered(&asking, member), Some(vec![target("e2"), target("e3")]));
        assert_eq!(gathered(&asking, member), None);
        assert!(gather(&asking, member, &[target("e1")]), "whoever asked it has ended");
        let many: Vec<Target> =
            (0..=PENDING_TARGETS).map(|number| target(&format!("f{number}"))).collect();
        gather(&asking, member, &many);
        let requests = std::iter::from_fn(|| gathered(&asking, member));
        let lengths: Vec<_> = requests.map(|request| request.len()).collect();
        assert_eq!(lengths, [CONFIRM_TARGETS; PENDING_TARGETS / CONFIRM_TARGETS]);
    }

    #[tokio::test(start_paused = true)]
    async fn contact_is_broken_by_a_pause_and_not_begun_by_an_earlier_boot() {
        let (agent, second) = (AgentId(2), Duration::from_secs(1));
        let mut heard = LastReports::default();
        heard.enter(1);
        let begun = Instant::now();
        for after in 1..=5 {
            heard.note(agent, BootId(7), begun + after * second, PAUSE);
        }
        let steady = Contact { at: begun + 5 * second, since: begun };
        assert_eq!(heard.contact(agent, false, begun), steady);
        heard.note(agent, BootId(6), begun + 6 * second, PAUSE);
        assert_eq!(heard.contact(agent, false, begun), steady);
        heard.note(agent, BootId(7), begun + 7 * second, PAUSE);
        let broken = Contact { at: begun + 7 * second, since: begun + 7 * second };
        assert_eq!(heard.contact(agent, false, begun), broken);
    }
}
