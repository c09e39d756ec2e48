//! A cluster in one process: an in-memory wire that can be cut, simulated disks, a clock that follows tokio's.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;
use futures_util::StreamExt as _;
use futures_util::stream::BoxStream;
use holdfast_state::cluster::membership::MembershipChange;
use holdfast_state::{Actor, Command, Outcome, State, View};
use holdfast_testkit::TestClock;
use holdfast_testkit::network::Network;
use holdfast_types::seam::Entropy;
use holdfast_types::{AgentId, GroupId, RequestId, Timestamp};
use holdfast_watch::WatchExt as _;
use holdfast_wire::command::Proposal;
use holdfast_wire::peer::{
    Message, MessageKind, PeerAddress, PeerHandler, PeerRefusal, RefusalReason, Sender, Wire,
    WireError,
};
use parking_lot::{Mutex, MutexGuard};
use tokio::time::Instant;

use crate::codec::rpc::{Answer, Call, decode_append, without_hint};
use crate::testing::{Records, mutation, person};
use crate::{
    Fatal, Group, GroupConfig, GroupDeps, GroupStatus, Groups, ListenAddresses, Member, MemoryDisk,
    ProposeError, RaftRole, StartError, Storage, SyncPolicy, Timings,
};

const START_TIME: Timestamp = Timestamp(1_700_000_000_000);
const LATENCY: Duration = Duration::from_millis(1);
/// Virtual (or real) time after which a test that waits in vain fails.
const PATIENCE: Duration = Duration::from_secs(30);

#[derive(Default)]
struct NetState {
    /// How many calls of each kind have arrived.
    calls: BTreeMap<i64, usize>,
    /// The kind that nobody knows.
    refused: Option<MessageKind>,
    /// Whether a sender on a cut link waits forever, instead of failing at once.
    silent: bool,
    snapshots: usize,
    /// By how much each answer is late.
    delay: Duration,
    /// By how much more the answers of these agents are.
    slow: BTreeMap<AgentId, Duration>,
    /// By how much more the answers to these agents are.
    waiting: BTreeMap<AgentId, Duration>,
    /// Whether conflicts arrive without their hints.
    drops_hints: bool,
    /// How many snapshots are lost on their way from now on; nobody tells their senders.
    lost_snapshots: usize,
    /// To whom the next entries are lost on their way.
    lost_entries: BTreeSet<AgentId>,
    /// To whom no entries arrive; all else does.
    starved: BTreeSet<AgentId>,
    /// Where agents are that are not at their first address.
    moved: BTreeMap<AgentId, String>,
    /// Further processes of agents, by their addresses.
    twins: BTreeMap<String, Groups>,
}

/// The shared test network, with Raft's faults and with routing by address.
#[derive(Clone, Default)]
pub(crate) struct Net {
    network: Network,
    state: Arc<Mutex<NetState>>,
}

/// One agent's transport. It ignores timeouts, because this crate must enforce them itself.
struct End {
    net: Net,
    alive: Arc<AtomicBool>,
}

impl Net {
    fn lock(&self) -> MutexGuard<'_, NetState> {
        self.state.lock()
    }

    /// Cuts `agents` off from all others, both ways.
    pub(crate) fn isolate(&self, agents: &[u64]) {
        let others = self.network.agents().into_iter().filter(|id| !agents.contains(&id.0));
        for other in others {
            for agent in agents {
                self.part(*agent, other.0);
            }
        }
    }

    /// As `isolate`, and whoever sends waits in vain.
    pub(crate) fn isolate_silently(&self, agents: &[u64]) {
        self.isolate(agents);
        self.lock().silent = true;
    }

    /// Cuts the line between two agents, both ways.
    pub(crate) fn part(&self, one: u64, other: u64) {
        self.network.cut_both_ways(AgentId(one), AgentId(other));
    }

    /// Nothing arrives at `agent` any more; what it sends still does.
    pub(crate) fn deafen(&self, agent: u64) {
        for other in self.network.agents().into_iter().filter(|id| id.0 != agent) {
            self.network.cut(other, AgentId(agent));
        }
    }

    /// From now on, each round trip takes so much longer.
    pub(crate) fn delay(&self, by: Duration) {
        self.lock().delay = by;
    }

    /// From now on, each answer of `agent` takes so much longer.
    pub(crate) fn slow_down(&self, agent: u64, by: Duration) {
        self.lock().slow.insert(AgentId(agent), by);
    }

    /// From now on, each answer to `agent` takes so much longer.
    pub(crate) fn keep_waiting(&self, agent: u64, by: Duration) {
        self.lock().waiting.insert(AgentId(agent), by);
    }

    /// From now on, conflicts have no hints, as those of release 7adf2b14.
    pub(crate) fn drop_hints(&self) {
        self.lock().drops_hints = true;
    }

    /// An answer as it arrives.
    fn shown(&self, from: AgentId, kind: MessageKind, bytes: Bytes) -> Bytes {
        if !self.lock().drops_hints || kind != MessageKind::AppendEntries {
            return bytes;
        }
        let answer = Answer::decode(&bytes).expect("as it was sent");
        let durable = answer.durable().expect("it says so");
        Answer::encode(without_hint(&answer.body), answer.clock(), from, durable)
    }

    pub(crate) fn heal(&self) {
        self.network.heal();
        let mut state = self.lock();
        state.starved.clear();
        state.silent = false;
    }

    pub(crate) fn snapshots(&self) -> usize {
        self.lock().snapshots
    }

    /// The next snapshot never arrives, and its sender waits in vain.
    pub(crate) fn lose_a_snapshot(&self) {
        self.lock().lost_snapshots += 1;
    }

    /// The next entries for `agent` never arrive, and their sender waits in vain.
    pub(crate) fn lose_entries(&self, agent: u64) {
        self.lock().lost_entries.insert(AgentId(agent));
    }

    /// No entries arrive at `agent` any more, and their sender waits in vain; heartbeats still do.
    pub(crate) fn starve(&self, agent: u64) {
        self.lock().starved.insert(AgentId(agent));
    }

    /// From now on, nothing reaches `agent` elsewhere.
    pub(crate) fn move_to(&self, agent: u64, address: &str) {
        self.lock().moved.insert(AgentId(agent), address.to_owned());
    }

    /// How many calls of this kind have arrived.
    pub(crate) fn calls(&self, kind: MessageKind) -> usize {
        self.lock().calls.get(&kind.0.into()).copied().unwrap_or(0)
    }

    /// Every member refuses this kind, as an older program does.
    pub(crate) fn refuse(&self, kind: MessageKind) {
        self.lock().refused = Some(kind);
    }

    async fn route(
        &self,
        from: AgentId,
        to: &PeerAddress,
    ) -> Result<Arc<dyn PeerHandler>, WireError> {
        self.pass(from, to.id).await?;
        let state = self.lock();
        if let Some(twin) = state.twins.get(&to.address) {
            return Ok(Arc::new(twin.clone()));
        }
        let here = state.moved.get(&to.id).is_none_or(|address| *address == to.address);
        let agents = self.network.agents();
        let other = agents.iter().find(|id| **id != to.id && member(id.0).address == to.address);
        let node = match other {
            Some(other) if !state.moved.contains_key(other) => self.network.handler(*other),
            _ => self.network.handler(to.id).filter(|_| here),
        };
        node.ok_or_else(|| WireError::Unreachable("nobody is there".to_owned()))
    }

    async fn pass(&self, from: AgentId, to: AgentId) -> Result<(), WireError> {
        let cut = self.network.is_cut(from, to);
        let silent = self.lock().silent;
        match (cut, silent) {
            (false, _) => Ok(()),
            (true, false) => Err(WireError::Unreachable("the line is cut".to_owned())),
            (true, true) => std::future::pending().await,
        }
    }

    /// Counts a snapshot. Returns whether it is lost.
    fn loses_this_one(&self) -> bool {
        let mut state = self.lock();
        state.snapshots += 1;
        let left = state.lost_snapshots.checked_sub(1);
        state.lost_snapshots = left.unwrap_or(0);
        left.is_some()
    }

    /// Whether the message is lost.
    fn loses(&self, message: &Message) -> bool {
        let has_entries = || {
            let call = Call::decode(&message.body).expect("as it was sent");
            !decode_append(&call.body).expect("as it was sent").entries.is_empty()
        };
        let (starved, loses_next) = {
            let state = self.lock();
            (state.starved.contains(&message.to), state.lost_entries.contains(&message.to))
        };
        message.kind == MessageKind::AppendEntries
            && (starved || loses_next)
            && has_entries()
            && (starved || self.lock().lost_entries.remove(&message.to))
    }

    async fn back(&self, from: AgentId, to: AgentId) -> Result<(), WireError> {
        let delay = self.lock().delay;
        let more = self.lock().slow.get(&to).copied().unwrap_or_default();
        let wait = self.lock().waiting.get(&from).copied().unwrap_or_default();
        tokio::time::sleep(LATENCY + delay + more + wait).await;
        self.pass(to, from).await
    }
}

impl End {
    fn check(&self) -> Result<(), WireError> {
        let dead = || WireError::Unreachable("the process is gone".to_owned());
        if self.alive.load(Ordering::SeqCst) { Ok(()) } else { Err(dead()) }
    }
}

#[async_trait]
impl Wire for End {
    async fn call(
        &self,
        address: &PeerAddress,
        message: Message,
        _timeout: Duration,
    ) -> Result<Bytes, WireError> {
        tokio::time::sleep(LATENCY).await;
        self.check()?;
        let (from, to, kind) = (message.from, message.to, message.kind);
        let node = self.net.route(from, address).await?;
        *self.net.lock().calls.entry(kind.0.into()).or_default() += 1;
        if self.net.lock().refused == Some(kind) {
            return Err(WireError::Refused(PeerRefusal::new(
                RefusalReason::UnknownKind,
                "too new",
            )));
        }
        if self.net.loses(&message) {
            std::future::pending::<()>().await;
        }
        // As a server would: the answer is worked out even when nobody waits for it.
        let work = tokio::spawn(async move { node.handle(&certified(from), message).await });
        let answer = work.await.map_err(|error| WireError::Broken(error.to_string()))?;
        self.net.back(from, to).await?;
        answer.map(|bytes| self.net.shown(to, kind, bytes)).map_err(WireError::Refused)
    }

    async fn snapshot(
        &self,
        address: &PeerAddress,
        head: Message,
        chunks: BoxStream<'static, Bytes>,
        _timeout: Duration,
    ) -> Result<Bytes, WireError> {
        tokio::time::sleep(LATENCY).await;
        self.check()?;
        let (from, to) = (head.from, head.to);
        let node = self.net.route(from, address).await?;
        if self.net.loses_this_one() {
            std::future::pending::<()>().await;
        }
        let chunks = chunks.map(Ok).boxed();
        let answer = node.handle_snapshot(&certified(from), head, chunks).await;
        self.net.back(from, to).await?;
        answer.map_err(WireError::Refused)
    }
}

struct Dice;
impl Entropy for Dice {
    fn next_u64(&self) -> u64 {
        crate::rt::draw()
    }
}

/// One agent of the cluster.
pub(crate) struct Node {
    pub(crate) group: Group,
    pub(crate) audit: Arc<Records>,
    alive: Arc<AtomicBool>,
}

/// Agents 1..=n, each with its disk.
pub(crate) struct Cluster {
    pub(crate) net: Net,
    pub(crate) storages: BTreeMap<u64, Storage>,
    pub(crate) nodes: BTreeMap<u64, Node>,
    begun: Instant,
    clocks: BTreeMap<u64, Arc<TestClock>>,
    snapshot_every: u64,
    timings: Option<Timings>,
}

pub(crate) fn member(id: u64) -> Member {
    Member {
        id: AgentId(id),
        name: format!("agent-{id}"),
        region: "eu".to_owned(),
        address: format!("10.0.0.{id}:7000"),
        api_address: format!("10.0.0.{id}:7001"),
    }
}

/// What the agent's certificate says.
pub(crate) fn certified(agent: AgentId) -> Sender {
    Sender::Certified(member(agent.0).name)
}

impl Cluster {
    /// Agents on simulated disks, not started.
    pub(crate) fn new(count: u64, policy: SyncPolicy) -> Self {
        let storage = |id| (id, Storage::Memory(MemoryDisk::new(policy)));
        Self {
            net: Net::default(),
            storages: (1..=count).map(storage).collect(),
            nodes: BTreeMap::new(),
            begun: Instant::now(),
            clocks: BTreeMap::new(),
            snapshot_every: 10_000,
            timings: None,
        }
    }

    pub(crate) fn with_snapshots_every(mut self, entries: u64) -> Self {
        self.snapshot_every = entries;
        self
    }

    /// As [`Cluster::formed`], with these timers.
    pub(crate) async fn formed_with(count: u64, timings: Timings) -> Self {
        let mut cluster =
            Self { timings: Some(timings), ..Self::new(count, SyncPolicy::Immediate) };
        cluster.form().await;
        cluster
    }

    /// Three agents that form a group.
    pub(crate) async fn formed(count: u64) -> Self {
        let mut cluster = Self::new(count, SyncPolicy::Immediate);
        cluster.form().await;
        cluster
    }

    pub(crate) async fn form(&mut self) {
        let ids: Vec<u64> = self.storages.keys().copied().collect();
        for id in &ids {
            self.start(*id).await;
        }
        let members: Vec<Member> = ids.iter().map(|id| member(*id)).collect();
        self.group(1).initialize(&members).await.expect("the group forms");
    }

    pub(crate) fn config(&self, id: u64) -> GroupConfig {
        let storage = self.storages[&id].clone();
        let Member { address, api_address, .. } = member(id);
        let peer = self.net.lock().moved.get(&AgentId(id)).cloned().unwrap_or(address);
        let usual = GroupConfig::new("test", GroupId(1), member(id), storage);
        GroupConfig {
            timings: self.timings.unwrap_or(usual.timings),
            listens: Some(ListenAddresses { peer, api: api_address }),
            snapshot_every: self.snapshot_every,
            keep_entries: 0,
            ..usual
        }
    }

    /// The clock of an agent's machine.
    fn clock(&mut self, id: u64) -> Arc<TestClock> {
        let clock = || Arc::new(TestClock::running_since(self.begun, START_TIME));
        self.clocks.entry(id).or_insert_with(clock).clone()
    }

    fn seams(&mut self, id: u64, audit: Arc<Records>, alive: Arc<AtomicBool>) -> GroupDeps {
        GroupDeps {
            wire: Arc::new(End { net: self.net.clone(), alive }),
            clock: self.clock(id),
            entropy: Arc::new(Dice),
            audit,
            fatal: Fatal::hook(|reason| panic!("{reason}")),
        }
    }

    pub(crate) async fn try_start(&mut self, config: GroupConfig) -> Result<(), StartError> {
        let id = config.me.id;
        let audit = Arc::new(Records::default());
        let alive = Arc::new(AtomicBool::new(true));
        let seams = self.seams(config.me.id.0, audit.clone(), alive.clone());
        let group = Group::start(config, seams).await?;
        let groups = Groups::default();
        groups.insert(group.clone());
        self.net.network.attach(id, Arc::new(groups));
        self.nodes.insert(id.0, Node { group, audit, alive });
        Ok(())
    }

    /// Starts another process of an agent, on another disk.
    pub(crate) async fn start_twin(&mut self, id: u64, address: &str, disk: MemoryDisk) -> Group {
        let storage = Storage::Memory(disk);
        let listens =
            Some(ListenAddresses { peer: address.to_owned(), api: member(id).api_address });
        let config = GroupConfig { storage, listens, ..self.config(id) };
        let seams = self.seams(id, Arc::default(), Arc::new(AtomicBool::new(true)));
        let group = Group::start(config, seams).await.expect("the group starts");
        let groups = Groups::default();
        groups.insert(group.clone());
        self.net.lock().twins.insert(address.to_owned(), groups);
        group
    }

    pub(crate) async fn start(&mut self, id: u64) {
        self.try_start(self.config(id)).await.expect("the group starts");
    }

    /// The process is gone, at once.
    pub(crate) fn kill(&mut self, id: u64) {
        self.net.network.detach(AgentId(id));
        if let Some(Storage::Memory(disk)) = self.storages.get(&id) {
            disk.crash();
        }
        if let Some(node) = self.nodes.remove(&id) {
            node.alive.store(false, Ordering::SeqCst);
        }
    }

    /// The wall clocks of `ids` are this far ahead of the time that passes; returns what they show.
    pub(crate) fn put_clocks_ahead(&mut self, ids: &[u64], ahead: Duration) -> Timestamp {
        let time = START_TIME + self.begun.elapsed() + ahead;
        for id in ids {
            self.clock(*id).set(time);
        }
        time
    }

    /// Lets a leader hear nobody, and stops it once there is more in its log than now.
    pub(crate) fn stop_with_more_in_its_log(&self, leader: u64) -> impl Future<Output = ()> + '_ {
        let last = self.status(leader).last_log_index;
        self.net.deafen(leader);
        async move {
            self.wait_status(leader, |status| status.last_log_index > last).await;
            self.group(leader).shutdown().await;
        }
    }

    /// Adds so many hundred entries to the log.
    pub(crate) async fn fill(&self, leader: u64, hundreds: u64) {
        let before = self.status(leader).last_log_index;
        for _ in 0..hundreds {
            let one = |_| self.group(leader).propose(None, person(), declaration(1));
            futures_util::future::try_join_all((0..100).map(one))
                .await
                .expect("they are agreed on");
        }
        self.wait_status(leader, |status| status.applied >= before + 100 * hundreds).await;
    }

    /// The agent stops in order.
    pub(crate) async fn stop(&mut self, id: u64) {
        let node = self.nodes.remove(&id).expect("it runs");
        node.group.shutdown().await;
        self.net.network.detach(AgentId(id));
    }

    pub(crate) fn group(&self, id: u64) -> &Group {
        &self.nodes[&id].group
    }

    pub(crate) fn status(&self, id: u64) -> GroupStatus {
        self.group(id).status().current()
    }

    /// Waits for a leader among `ids` that has a quorum and began its term.
    pub(crate) async fn leader_among(&self, ids: &[u64]) -> u64 {
        let deadline = Instant::now() + PATIENCE;
        loop {
            let leads = |id: &&u64| {
                let status = self.status(**id);
                let began = self.view(**id).term;
                status.role == RaftRole::Leader
                    && status.quorum_ok
                    && began == Some((status.term, AgentId(**id)))
            };
            if let Some(leader) = ids.iter().find(leads) {
                return *leader;
            }
            assert!(Instant::now() < deadline, "no leader among {ids:?}");
            self.something_changes(ids).await;
        }
    }

    pub(crate) async fn leader(&self) -> u64 {
        let ids: Vec<u64> = self.nodes.keys().copied().collect();
        self.leader_among(&ids).await
    }

    async fn something_changes(&self, ids: &[u64]) {
        let waits = ids.iter().map(|id| {
            let (mut status, mut view) = (self.group(*id).status(), self.group(*id).view());
            status.mark_unchanged();
            view.mark_unchanged();
            Box::pin(async move {
                let pause = tokio::time::sleep(Duration::from_millis(5));
                tokio::select! {
                    biased;
                    _ = status.changed() => {}
                    _ = view.changed() => {}
                    () = pause => {}
                }
            })
        });
        futures_util::future::select_all(waits).await;
    }

    pub(crate) fn view(&self, id: u64) -> Arc<View> {
        self.group(id).view().current()
    }

    /// Proposes zone `number` from agent `at`.
    pub(crate) async fn declare(&self, at: u64, number: u64) -> Outcome {
        let request = Some(RequestId(u128::from(number)));
        let declared = self.group(at).propose(request, person(), declaration(number)).await;
        declared.unwrap_or_else(|error| panic!("agent {at}, zone {number}: {error}"))
    }

    /// Brings the newest rules into force.
    pub(crate) async fn raise_rules(&self, at: u64) {
        let rules = Command::RaiseLogicVersion { version: State::LOGIC_VERSION };
        let raised = self.group(at).propose(None, Actor::system(), rules).await;
        assert!(raised.is_ok_and(|outcome| outcome.result.is_ok()), "every agent knows them");
    }

    /// Has the membership changed by agent `at`, as a person, under a request of this number.
    pub(crate) async fn try_change(
        &self,
        at: u64,
        number: u128,
        change: MembershipChange,
    ) -> Result<Outcome, ProposeError> {
        self.group(at).propose_within(asked(number, change), PATIENCE).await
    }

    /// As [`Cluster::try_change`], which must not fail.
    pub(crate) async fn change(&self, at: u64, number: u128, change: MembershipChange) -> Outcome {
        let text = change.to_string();
        let outcome = self.try_change(at, number, change).await;
        let outcome = outcome.unwrap_or_else(|error| panic!("at agent {at}, {text}: {error}"));
        assert!(outcome.result.is_ok(), "at agent {at}, {text}: {outcome:?}");
        outcome
    }

    /// Waits until `holds` of the view of agent `id`.
    pub(crate) async fn wait_view(&self, id: u64, holds: impl Fn(&View) -> bool) {
        let mut view = self.group(id).view();
        let wait = view.wait_for(|view| holds(view));
        tokio::time::timeout(PATIENCE, wait).await.expect("in time").expect("the group runs");
    }

    pub(crate) async fn wait_status(&self, id: u64, holds: impl Fn(&GroupStatus) -> bool) {
        let mut status = self.group(id).status();
        let wait = status.wait_for(|status| holds(status));
        tokio::time::timeout(PATIENCE, wait).await.expect("in time").expect("the group runs");
    }

    /// Waits until all running agents are at one index; there they must agree on state and audit.
    pub(crate) async fn agree(&self) {
        let deadline = Instant::now() + PATIENCE;
        loop {
            let states: Vec<_> = self.nodes.values().map(|node| node.group.state_hash()).collect();
            let same_index = states.windows(2).all(|pair| pair[0].0 == pair[1].0);
            if same_index {
                assert!(
                    states.windows(2).all(|pair| pair[0] == pair[1]),
                    "replicas differ: {states:?}"
                );
                return;
            }
            assert!(Instant::now() < deadline, "replicas do not converge: {states:?}");
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
    }
}

pub(crate) fn declaration(number: u64) -> Command {
    mutation(number).command
}

/// A person's request to change the membership.
pub(crate) fn asked(number: u128, change: MembershipChange) -> Proposal {
    let command = Command::RequestMembership(change);
    Proposal { request_id: Some(RequestId(number)), actor: person(), command, digest: None }
}
