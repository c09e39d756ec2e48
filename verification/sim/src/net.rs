//! The network between the agents: in memory, late, lossy, cut where a fault says so.
//!
//! ```text
//! SimWire::call ─▶ depart (delay, loss drawn) ─▶ arrive (cut? anybody there?) ─▶ PeerHandler ─▶ the way back, as lossy
//!        └─ of or to an agent that is paused: waits until it goes on
//! ```
//!
//! A message that is lost or cut brings silence until the caller's timeout, as a black hole does; one to a stopped
//! machine brings a refusal. What was sent arrives, and is done, even when nobody waits for its answer any more. A stopped
//! incarnation reaches nothing and is reached by nothing, for good.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;
use futures_util::StreamExt as _;
use futures_util::stream::{self, BoxStream};
use holdfast_agent::world::{Message, PeerAddress, PeerHandler, Sender, Wire, WireError};
use holdfast_types::{AgentId, GroupId};
use holdfast_watch::WatchExt as _;
use parking_lot::{Mutex, MutexGuard};
use tokio::sync::watch;

use crate::coverage::Coverage;
use crate::dice::Dice;
use crate::machine::name_of;
use crate::placement::Placement;
use crate::plan::Plan;
use crate::reach::{Connectivity, Members, Reach, Weather};
use crate::sabotage::Sabotage;
use crate::trace::{Trace, note};

/// The shortest delay of a message, in microseconds.
const SOONEST_MICROS: u64 = 200;

/// The network, with the group whose quorums it tells of; clones are the same.
#[derive(Clone)]
pub(crate) struct Net(Arc<Inner>, GroupId);

struct Inner {
    state: Mutex<State>,
    dice: Dice,
    trace: Trace,
    coverage: Coverage,
    latest_ms: u64,
    /// What the way to another region adds.
    far: Duration,
    placement: Placement,
    loss_permille: u64,
    /// Whether cuts are noted and let everything pass.
    leaks: bool,
    /// Whose messages wait.
    held: watch::Sender<BTreeSet<AgentId>>,
}

#[derive(Default)]
struct State {
    /// The living incarnation of each agent.
    alive: BTreeMap<AgentId, u32>,
    /// What answers on it, once it has started.
    handlers: BTreeMap<AgentId, Arc<dyn PeerHandler>>,
    /// Directed pairs between which nothing passes, with the kinds of fault that cut them.
    cut: BTreeMap<(AgentId, AgentId), BTreeSet<&'static str>>,
    /// Delay and loss of a storm.
    storm: Option<(u64, u64)>,
    /// Who is in each group, while that does not change, and how they stand.
    groups: BTreeMap<GroupId, (Option<Members>, Reach)>,
}

/// What becomes of a message on its way.
enum Arrival {
    There(Arc<dyn PeerHandler>, u32),
    Lost,
    Nobody,
}

impl Net {
    pub(crate) fn new(plan: &Plan, trace: Trace, coverage: Coverage) -> Self {
        let inner = Arc::new(Inner {
            far: Duration::from_millis(plan.far_ms),
            placement: plan.placement,
            state: Mutex::default(),
            dice: Dice::new(plan.seed, "net"),
            trace,
            coverage,
            leaks: plan.sabotage == Some(Sabotage::LeakyPartition),
            held: watch::Sender::default(),
            latest_ms: plan.latest_ms,
            loss_permille: plan.loss_permille,
        });
        Self(inner, GroupId::GLOBAL)
    }

    /// The same network, telling of the quorums of another group.
    pub(crate) fn of_group(&self, group: GroupId) -> Self {
        Self(self.0.clone(), group)
    }

    /// A new incarnation of an agent, which may send from now on.
    pub(crate) fn boot(&self, agent: AgentId, incarnation: u32) -> SimWire {
        self.change(|state| {
            state.alive.insert(agent, incarnation);
        });
        SimWire { net: self.clone(), agent, incarnation }
    }

    /// The agent answers from now on.
    pub(crate) fn attach(&self, agent: AgentId, handler: Arc<dyn PeerHandler>) {
        self.lock().handlers.insert(agent, handler);
    }

    /// The agent's machine stops.
    pub(crate) fn stop(&self, agent: AgentId) {
        self.change(|state| {
            state.alive.remove(&agent);
            state.handlers.remove(&agent);
        });
    }

    /// Lets nothing pass from one agent to another.
    pub(crate) fn cut(&self, from: AgentId, to: AgentId, kind: &'static str) {
        self.change(|state| {
            state.cut.entry((from, to)).or_default().insert(kind);
        });
    }

    /// Everything passes again.
    pub(crate) fn mend(&self) {
        self.0.held.send_replace(BTreeSet::new());
        self.change(|state| {
            state.cut.clear();
            state.storm = None;
        });
    }

    /// Whatever the agent sends, and whatever is sent to it, waits.
    pub(crate) fn hold(&self, agent: AgentId) {
        self.0.held.send_modify(|held| {
            held.insert(agent);
        });
        self.change(|_| ());
    }

    /// Who is in the group from now on; nobody knows for certain while that changes.
    pub(crate) fn admit(&self, members: Option<Members>) {
        self.change(|state| state.groups.entry(self.1).or_default().0 = members);
    }

    /// How an agent stands to the group, and for how long.
    pub(crate) fn connectivity(&self, agent: AgentId) -> Option<(Connectivity, Duration)> {
        self.lock().groups.get(&self.1)?.1.of(agent)
    }

    /// How many members there are, where each has been with the quorum for so long.
    pub(crate) fn calm_among(&self, long: Duration) -> Option<usize> {
        let state = self.lock();
        let (members, reach) = state.groups.get(&self.1)?;
        let members = &members.as_ref()?.all;
        let calm =
            |agent| matches!(reach.of(agent), Some((Connectivity::Quorum, lasts)) if lasts >= long);
        members.iter().all(|agent| calm(*agent)).then_some(members.len())
    }

    /// An agent's opinions do not count for a moment, though it is heard.
    pub(crate) fn disturb(&self, agent: AgentId) {
        self.lock().groups.values_mut().for_each(|(_, reach)| reach.forget(agent));
        self.change(|_| ());
    }

    fn change(&self, change: impl FnOnce(&mut State)) {
        let mut state = self.lock();
        change(&mut state);
        let alive = state.alive.keys().copied().collect();
        let held = self.0.held.current();
        let State { cut, storm, groups, .. } = &mut *state;
        let storm = storm.is_some();
        for (members, reach) in groups.values_mut() {
            let weather = Weather { alive: &alive, held: &held, members: members.as_ref(), storm };
            reach.note(&weather, |from, to| !cut.contains_key(&(from, to)));
        }
    }

    /// Waits while the agent is paused.
    async fn awake(&self, agent: AgentId) {
        let mut held = self.0.held.subscribe();
        if held.read(|held| held.contains(&agent)) {
            self.0.coverage.felt("pause");
            // The sender lives as long as the network.
            let _ = held.wait_for(|held| !held.contains(&agent)).await;
        }
    }

    /// Messages are late by up to so many milliseconds, and so many in a thousand are lost.
    pub(crate) fn storm(&self, latest_ms: u64, loss_permille: u64) {
        self.change(|state| state.storm = Some((latest_ms, loss_permille)));
    }

    /// The delay of a message that leaves now, and whether it is lost.
    fn depart(&self, way: &Way) -> (Duration, bool) {
        let inner = &*self.0;
        let storm = self.lock().storm;
        let (latest, loss) = match storm {
            Some((latest, loss)) => {
                inner.coverage.felt("storm");
                (latest, loss)
            }
            None => (inner.latest_ms, inner.loss_permille),
        };
        let delay = Duration::from_micros(inner.dice.between(SOONEST_MICROS, latest * 1000));
        let is_near = inner.placement.group_of(way.from) == inner.placement.group_of(way.to);
        (if is_near { delay } else { delay + inner.far }, inner.dice.permille(loss))
    }

    fn arrive(&self, way: &Way, lost: bool) -> Arrival {
        let state = self.lock();
        let cut = state.cut.get(&(way.from, way.to)).cloned();
        let there = state.handlers.get(&way.to).cloned().zip(state.alive.get(&way.to).copied());
        drop(state);
        let (verdict, arrival) = match (cut, there) {
            (Some(kinds), _) if !self.0.leaks => {
                kinds.iter().for_each(|kind| self.0.coverage.felt(kind));
                ("cut", Arrival::Lost)
            }
            _ if lost => ("lost", Arrival::Lost),
            (_, None) => ("nobody", Arrival::Nobody),
            (_, Some((handler, incarnation))) => {
                ("delivered", Arrival::There(handler, incarnation))
            }
        };
        note!(self.0.trace, "net {way} {verdict}");
        arrival
    }

    /// Whether this incarnation still lives.
    fn lives(&self, agent: AgentId, incarnation: u32) -> bool {
        self.lock().alive.get(&agent) == Some(&incarnation)
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.0.state.lock()
    }
}

/// A message on its way, for the trace.
struct Way {
    from: AgentId,
    to: AgentId,
    label: &'static str,
    answer: bool,
    length: usize,
}

impl std::fmt::Display for Way {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let re = if self.answer { "re:" } else { "" };
        write!(f, "{}>{} {re}{} {}B", self.from, self.to, self.label, self.length)
    }
}

/// One incarnation's way to the others.
#[derive(Clone)]
pub(crate) struct SimWire {
    net: Net,
    agent: AgentId,
    incarnation: u32,
}

impl SimWire {
    /// As if there were mutual TLS.
    fn certified(&self) -> Sender {
        Sender::Certified(name_of(self.agent))
    }

    /// Carries a message there; returns who answers it, `None` when it is lost.
    async fn forth(&self, way: &Way) -> Option<Result<(Arc<dyn PeerHandler>, u32), WireError>> {
        self.net.awake(way.from).await;
        if !self.net.lives(self.agent, self.incarnation) {
            return None;
        }
        let (delay, lost) = self.net.depart(way);
        tokio::time::sleep(delay).await;
        self.net.awake(way.to).await;
        match self.net.arrive(way, lost) {
            Arrival::There(handler, incarnation) => Some(Ok((handler, incarnation))),
            Arrival::Lost => None,
            Arrival::Nobody => Some(Err(WireError::Unreachable("connection refused".to_owned()))),
        }
    }

    /// Carries the answer back; returns `None` when it is lost, or when nobody is left to take it.
    async fn back(&self, way: &Way, incarnation: u32) -> Option<Result<(), WireError>> {
        self.net.awake(way.from).await;
        if !self.net.lives(way.from, incarnation) {
            return Some(Err(WireError::Unreachable("connection reset".to_owned())));
        }
        let (delay, lost) = self.net.depart(way);
        tokio::time::sleep(delay).await;
        self.net.awake(way.to).await;
        match self.net.arrive(way, lost) {
            Arrival::There(_, now) if now == self.incarnation => Some(Ok(())),
            Arrival::Nobody if self.net.lives(self.agent, self.incarnation) => Some(Ok(())),
            Arrival::There(..) | Arrival::Nobody | Arrival::Lost => None,
        }
    }

    /// Carries a message there and its answer back; returns `None` when either is lost.
    async fn carry<F>(
        self,
        way: Way,
        work: impl FnOnce(Arc<dyn PeerHandler>) -> F,
    ) -> Option<Result<Bytes, WireError>>
    where
        F: Future<Output = Result<Bytes, holdfast_agent::world::PeerRefusal>>,
    {
        let (handler, incarnation) = match self.forth(&way).await? {
            Ok(there) => there,
            Err(error) => return Some(Err(error)),
        };
        let answer = work(handler).await;
        let length = answer.as_ref().map_or(0, Bytes::len);
        let way = Way { from: way.to, to: way.from, label: way.label, answer: true, length };
        let back = self.back(&way, incarnation).await?;
        Some(back.and_then(|()| answer.map_err(WireError::Refused)))
    }

    async fn exchange<F>(
        &self,
        message: &Message,
        length: usize,
        work: impl FnOnce(Arc<dyn PeerHandler>) -> F + Send + 'static,
    ) -> Result<Bytes, WireError>
    where
        F: Future<Output = Result<Bytes, holdfast_agent::world::PeerRefusal>> + Send + 'static,
    {
        let (from, to, label) = (message.from, message.to, message.kind.label());
        let way = Way { from, to, label, answer: false, length };
        // Beside the caller, who may give up.
        let carried = tokio::spawn(self.clone().carry(way, work));
        match carried.await.map_err(|error| WireError::Broken(error.to_string()))? {
            Some(answer) => answer,
            None => silence().await,
        }
    }
}

#[async_trait]
impl Wire for SimWire {
    async fn call(
        &self,
        _to: &PeerAddress,
        message: Message,
        timeout: Duration,
    ) -> Result<Bytes, WireError> {
        let envelope = message.clone();
        let length = message.body.len();
        let sender = self.certified();
        let exchange = self.exchange(&envelope, length, |handler| async move {
            handler.handle(&sender, message).await
        });
        within(timeout, exchange).await
    }

    async fn snapshot(
        &self,
        _to: &PeerAddress,
        head: Message,
        chunks: BoxStream<'static, Bytes>,
        timeout: Duration,
    ) -> Result<Bytes, WireError> {
        let envelope = head.clone();
        let chunks: Vec<Bytes> = chunks.collect().await;
        let length = chunks.iter().map(Bytes::len).sum();
        let sender = self.certified();
        let exchange = self.exchange(&envelope, length, |handler| async move {
            let chunks = stream::iter(chunks).map(Ok).boxed();
            handler.handle_snapshot(&sender, head, chunks).await
        });
        let answer = within(timeout, exchange).await;
        if answer.is_ok() {
            self.net.0.coverage.felt("snapshot");
        }
        answer
    }
}

async fn within<T>(
    timeout: Duration,
    exchange: impl Future<Output = Result<T, WireError>>,
) -> Result<T, WireError> {
    tokio::time::timeout(timeout, exchange).await.unwrap_or(Err(WireError::Timeout(timeout)))
}

/// What a caller hears of a message that is lost, until its timeout.
async fn silence<T>() -> T {
    std::future::pending().await
}
