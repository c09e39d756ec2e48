//! Agents in one process: their wire, clock, disks and endpoints are in memory, and time is paused.

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;
use futures_util::future::BoxFuture;
use holdfast_agent::world::{MemoryStore, Message, PeerHandler, Sender, WireError, channel};
use holdfast_agent::{AgentConfig, AgentSeams, AuditStorage, RunningAgent, SystemEntropy};
use holdfast_consensus::{Fatal, MemoryDisk, ProposeError, RaftRole, Storage, SyncPolicy};
use holdfast_failover::sample::{
    Abstention, AbstentionKind, Failure, FailureKind, Finding, Phase, Sample,
};
use holdfast_probe::{ProbeSpec, Prober};
use holdfast_state::cluster::agent_roles::AgentRoles;
use holdfast_state::{Actor, ActorKind, Command, Outcome};
use holdfast_testkit::TestClock;
use holdfast_testkit::network::{Interceptor, Network};
use holdfast_types::spec::Address;
use holdfast_types::{AgentId, Timestamp};
use holdfast_watch::WatchExt as _;
use holdfast_wire::agent::ReplicaStatus;
use holdfast_wire::command::Proposal;
use holdfast_wire::peer::MessageKind;
use parking_lot::Mutex;
use tokio::time::Instant;

/// Everything that is awaited happens within this.
const LIMIT: Duration = Duration::from_secs(60);
/// How often a condition is looked at.
const LOOK: Duration = Duration::from_millis(10);
/// How long one message takes.
const DELAY: Duration = Duration::from_millis(1);
const BEGINNING: Timestamp = Timestamp(1_767_225_600_000);

/// The agents that receive a wrong audit head from all others.
#[derive(Default)]
struct MisledAgents(Mutex<BTreeSet<AgentId>>);

/// A member's answer of how it stands, with another audit chain.
fn with_another_chain(answer: &[u8]) -> Bytes {
    let mut standing = ReplicaStatus::decode(answer).expect("it is understood");
    standing.audit.hash.0[0] ^= 1;
    standing.encode().into()
}

#[async_trait]
impl Interceptor for MisledAgents {
    async fn deliver(
        &self,
        receiver: Arc<dyn PeerHandler>,
        message: Message,
        timeout: Duration,
    ) -> Result<Bytes, WireError> {
        let is_misled =
            message.kind == MessageKind::AuditHead && self.0.lock().contains(&message.from);
        let answer =
            tokio::time::timeout(timeout, receiver.handle(&Sender::Unproven, message)).await;
        let answer = answer.map_err(|_| WireError::Timeout(timeout))?;
        let answer = answer.map_err(WireError::Refused)?;
        Ok(if is_misled { with_another_chain(&answer) } else { answer })
    }
}

/// The endpoints that refuse, which all agents share, and whether this agent has no route to any.
#[derive(Clone, Default)]
pub(crate) struct Endpoints(Arc<Mutex<BTreeSet<IpAddr>>>, Arc<AtomicBool>);

impl Endpoints {
    pub(crate) fn refuse(&self, address: IpAddr) {
        self.0.lock().insert(address);
    }
}

impl Prober for Endpoints {
    fn probe(&self, spec: Arc<ProbeSpec>) -> BoxFuture<'_, Sample> {
        Box::pin(async move {
            let latency = DELAY;
            tokio::time::sleep(latency).await;
            if self.1.load(Ordering::Relaxed) {
                let why = Abstention::new(AbstentionKind::NoRoute, "there is none");
                return Sample { finding: Finding::Abstain(why), latency, role: None };
            }
            let refuses = match &spec.endpoint.address {
                Address::Ip(ip) => self.0.lock().contains(ip),
                _ => false,
            };
            let failure = || Failure::new(Phase::Connect, FailureKind::Refused, "it is down");
            let finding = if refuses { Finding::Fail(failure()) } else { Finding::Pass };
            Sample { finding, latency, role: None }
        })
    }
}

pub(crate) struct Member {
    pub(crate) id: AgentId,
    pub(crate) agent: RunningAgent,
    pub(crate) audit_disk: MemoryStore,
    /// Whether it has no route to the endpoints.
    pub(crate) is_blind: Arc<AtomicBool>,
    handler: Arc<dyn PeerHandler>,
}

impl Member {
    pub(crate) fn leads(&self) -> bool {
        self.agent.group.status().read(|status| status.role) == RaftRole::Leader
    }

    /// Tries once to change something.
    pub(crate) async fn propose(&self, command: Command) -> Result<Outcome, ProposeError> {
        let actor = Actor::new(ActorKind::Person, "ann".to_owned());
        let proposal = Proposal { request_id: None, actor, command, digest: None };
        self.agent.group.propose_within(proposal, Duration::from_millis(500)).await
    }
}

/// A first member.
#[derive(Clone, Copy)]
pub(crate) struct Seat {
    pub(crate) region: &'static str,
    pub(crate) roles: AgentRoles,
    pub(crate) votes: bool,
    /// Seconds by which its clock is ahead.
    pub(crate) skew: i64,
}

impl Seat {
    pub(crate) fn voter(region: &'static str) -> Self {
        Self { region, roles: AgentRoles::ALL, votes: true, skew: 0 }
    }
}

/// The members.
pub(crate) struct Cluster {
    net: Network,
    misled: Arc<MisledAgents>,
    begun: Instant,
    pub(crate) members: Vec<Member>,
    pub(crate) endpoints: Endpoints,
}

impl Cluster {
    /// Three members that lead and follow; a snapshot is due after so many entries.
    pub(crate) async fn start(snapshot_every: u64) -> Self {
        Self::placed(&[Seat::voter("eu"); 3], Duration::ZERO, snapshot_every).await
    }

    /// The same with these members, which are a round trip apart.
    pub(crate) async fn placed(seats: &[Seat], round_trip: Duration, snapshot_every: u64) -> Self {
        let net = Network::default();
        net.set_delays(DELAY + round_trip / 2, round_trip / 2);
        let misled = Arc::<MisledAgents>::default();
        let (endpoints, begun) = (Endpoints::default(), Instant::now());
        let mut members = Vec::new();
        for (number, seat) in (1..).zip(seats) {
            let shown = Timestamp(BEGINNING.0.saturating_add_signed(seat.skew * 1000));
            let is_blind = Arc::<AtomicBool>::default();
            let audit_disk = MemoryStore::new();
            let (publisher, answers) = channel();
            let seams = AgentSeams {
                certificate: None,
                wire: net.wire(misled.clone()),
                clock: Arc::new(TestClock::running_since(begun, shown)),
                entropy: Arc::new(SystemEntropy),
                prober: Arc::new(Endpoints(endpoints.0.clone(), is_blind.clone())),
                storage: Storage::Memory(MemoryDisk::new(SyncPolicy::Immediate)),
                audit: AuditStorage::Store(Arc::new(audit_disk.clone())),
                fatal: Fatal::hook(|why| panic!("storage failed: {why}")),
                publisher,
                answers,
            };
            let mut config = config(number, seats, snapshot_every);
            config.node.roles = seat.roles;
            let agent = RunningAgent::start(&config, seams).await.expect("starts");
            let id = AgentId(number);
            let handler = agent.handler();
            net.attach(id, handler.clone());
            members.push(Member { id, agent, audit_disk, is_blind, handler });
        }
        let cluster = Self { net, misled, begun, members, endpoints };
        let observe = |c: &Self| {
            c.members.iter().all(|member| {
                let view = member.agent.group.view().current();
                view.agents.len() == seats.len()
                    && view.agents.values().all(|agent| agent.heard.is_some())
            })
        };
        cluster.until("all observe", observe).await;
        cluster
    }

    /// Waits for a condition; panics when it does not come true.
    pub(crate) async fn until(&self, what: &str, is_so: impl Fn(&Self) -> bool) {
        let until = Instant::now() + LIMIT;
        while !is_so(self) {
            let stands: Vec<String> = self.members.iter().map(Member::stands).collect();
            assert!(Instant::now() < until, "not within {LIMIT:?}: {what}\n{}", stands.join("\n"));
            tokio::time::sleep(LOOK).await;
        }
    }

    /// From now on nobody can connect to this agent, which still reaches the others.
    pub(crate) fn close(&self, to: AgentId) {
        self.net.detach(to);
    }

    /// From now on nothing arrives at this agent, or from it.
    pub(crate) fn vanish(&self, agent: AgentId) {
        self.net.disconnect(agent);
    }

    /// Stops the member at this position, and removes it from `members`.
    pub(crate) async fn stop(&mut self, position: usize) {
        let member = self.members.remove(position);
        member.agent.stop().await;
        self.net.detach(member.id);
    }

    /// What a right clock shows.
    pub(crate) fn true_time(&self) -> Timestamp {
        BEGINNING + self.begun.elapsed()
    }

    /// From now on this agent hears that all others have another audit chain.
    pub(crate) fn mislead(&self, agent: AgentId) {
        self.misled.0.lock().insert(agent);
    }

    pub(crate) fn leader(&self) -> Option<&Member> {
        self.members.iter().find(|member| member.leads())
    }

    /// Changes something on whichever member takes it, and says how long that took.
    pub(crate) async fn change(&self, command: &Command) -> Duration {
        let begun = Instant::now();
        let mut refusals = BTreeSet::new();
        while begun.elapsed() < LIMIT {
            for member in &self.members {
                match member.propose(command.clone()).await {
                    Ok(_) => return begun.elapsed(),
                    Err(error) => drop(refusals.insert(error.to_string())),
                }
            }
            tokio::time::sleep(LOOK).await;
        }
        panic!("nobody took it: {refusals:?}");
    }

    /// Waits until every chain is whole, equal to the others, and reaches as far as the replicated one.
    pub(crate) async fn until_chains_agree(&self) {
        self.until("equal chains", |cluster| {
            let heads: Vec<_> = cluster.members.iter().map(Member::whole_head).collect();
            heads.iter().all(|head| head.is_some() && *head == heads[0])
        })
        .await;
    }
}

impl Member {
    /// The head of the chain, where it verifies from the first record to the replicated head.
    fn whole_head(&self) -> Option<holdfast_state::audit::chain::Head> {
        let (_, head) = self.agent.group.audit_head();
        let verified = self.agent.audit.verify(1..=u64::MAX, Some(head)).expect("reads");
        let whole = verified.is_ok() && verified.first == 1 && verified.checked == head.length;
        (whole && self.agent.audit.head() == head).then_some(head)
    }

    /// How it stands, as it tells another member.
    pub(crate) async fn standing(&self) -> ReplicaStatus {
        let message = Message {
            cluster: "test".to_owned(),
            generation: 0,
            group: self.agent.group.id(),
            from: AgentId(self.id.0 % 3 + 1),
            to: self.id,
            kind: MessageKind::AuditHead,
            body: Bytes::new(),
        };
        let told = self.handler.handle(&Sender::Unproven, message).await;
        ReplicaStatus::decode(&told.expect("it answers members")).expect("it is understood")
    }

    fn stands(&self) -> String {
        let status = self.agent.group.status().current();
        let (audit, (_, head)) = (&self.agent.audit, self.agent.group.audit_head());
        format!(
            "agent {}: {:?} leader {:?} term {} applied {} snapshot {} audit {} of {} {:?}",
            self.id,
            status.role,
            status.leader,
            status.term,
            status.applied,
            status.snapshot_index,
            audit.head().length,
            head.length,
            audit.health()
        )
    }
}

fn config(number: u64, seats: &[Seat], snapshot_every: u64) -> AgentConfig {
    let members = (1..).zip(seats).map(|(n, Seat { region, votes, .. })| {
        format!(
            "[[cluster.members]]\nname = \"agent-{n}\"\nregion = \"{region}\"\nvotes = {votes}\n\
             peer = \"127.0.0.{n}:7443\"\napi = \"127.0.0.{n}:7444\"\n"
        )
    });
    let text = format!(
        "[node]\nname = \"agent-{number}\"\ndata_dir = \"data\"\n\
         [listen]\npeer = \"127.0.0.{number}:7443\"\napi = \"127.0.0.{number}:7444\"\n\
         [tls]\ninsecure_plaintext = true\n[cluster]\nid = \"test\"\n{}",
        members.collect::<String>()
    );
    let mut config =
        AgentConfig::parse(&text, Path::new("test/agent.toml")).expect("a configuration");
    // Fewer than a file may ask for.
    config.raft.snapshot_every = snapshot_every;
    config
}
