//! What the API asks the node that it runs in: facts about itself, and somebody to take heartbeats.

use std::fmt;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

pub use crate::compat::node::*;
use async_trait::async_trait;
use futures_util::future::BoxFuture;
use holdfast_audit::AuditCheckpoint;
use holdfast_failover::answers::Answers;
use holdfast_failover::observation::Target;
use holdfast_failover::propagation::{ParentSighting, Sighting};
use holdfast_failover::recovery_time::{GroupTimes, ProbeDelay};
use holdfast_failover::steer::Place;
use holdfast_ops::resource::Hook;
use holdfast_state::recovery::hook_call::CallResult;
use holdfast_types::spec::{Check, Endpoint, Service, Zone};
use holdfast_types::{AgentId, ResourceName, Timestamp};
use holdfast_wire::lookup::Lookup;
use holdfast_wire::pb::v1::{ProbeResult, XdpFallback};

/// A supervised task.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Task {
    /// Its name.
    pub name: String,
    /// Such as `running`.
    pub state: String,
    /// How often it was begun again.
    pub restarts: u64,
    /// Why it last ended unasked.
    pub last_error: Option<String>,
}

/// A part of readiness.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ReadinessPart {
    /// Such as `dns` or `quorum`.
    pub name: String,
    /// Whether it is ready.
    pub ready: bool,
    /// Why not, and what to do.
    pub detail: String,
}

/// Where the node is reached; empty where it is not.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Addresses {
    /// By other agents.
    pub peer: String,
    /// By clients.
    pub api: String,
    /// By resolvers.
    pub dns: String,
    /// For metrics and health.
    pub http: String,
    /// By programs that send alerts or report changes.
    pub calls: String,
}

/// What never changes while a node runs.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct NodeIdentity {
    /// The cluster.
    pub cluster: String,
    /// The node's number.
    pub id: AgentId,
    /// Its name.
    pub name: String,
    /// Where it is.
    pub region: String,
    /// The version of the program.
    pub version: String,
    /// Where it is reached.
    pub addresses: Addresses,
    /// When it started.
    pub started_at: Timestamp,
    /// How many anchors it has.
    pub anchors: u32,
}

/// What an agent that joins takes over from the node that it asks.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Newcomer {
    /// Parts of its configuration, in TOML.
    pub settings: String,
    /// What its operator has to add.
    pub notes: Vec<String>,
    /// Whether a command fetches the sealing keys, which then belong into no file.
    pub fetches_keys: bool,
}

/// Facts about the node that answers.
pub trait NodeFacts: Send + Sync + 'static {
    /// What never changes while it runs.
    fn identity(&self) -> NodeIdentity;
    /// Returns `true` if it has an xDS or decision listener.
    fn has_proxy_listener(&self) -> bool {
        false
    }
    /// Its tasks.
    fn tasks(&self) -> Vec<Task>;
    /// What it is ready for.
    fn readiness(&self) -> Vec<ReadinessPart>;
    /// When its certificate ends; `None` without TLS.
    fn certificate_expires(&self) -> Option<Timestamp>;
    /// What is wrong with the certificate in use or with newer files; `None` without TLS.
    fn certificate_problem(&self) -> Option<String>;
    /// What is wrong with the disk of the data directory; `None` where it has room.
    fn disk_problem(&self) -> Option<String>;
    /// Which anchors do not answer; `None` where all do.
    fn anchor_problem(&self) -> Option<String>;
    /// The interfaces of `dns.xdp` at which sockets answer instead.
    fn xdp_fallbacks(&self) -> Vec<XdpFallback> {
        Vec::new()
    }
    /// The DNS providers of the groups that this node leads.
    fn dns_providers(&self) -> Vec<holdfast_wire::pb::v1::DnsProviderStatus> {
        Vec::new()
    }
    /// Why the decision URL and the agent check are not served, although they are configured.
    fn decision_problem(&self) -> Option<String> {
        None
    }
    /// Why xDS clients of this node do not follow its decisions.
    fn xds_problems(&self) -> Vec<holdfast_wire::pb::v1::XdsProblem> {
        Vec::new()
    }
    /// Why this node could not fetch the identity provider's keys at its last attempt.
    fn identity_provider_problem(&self) -> Option<String> {
        None
    }
    /// The latest alteration that was found in the audit store within a day.
    fn audit_alteration(&self) -> Option<String> {
        None
    }
    /// Signs a checkpoint with this node's certificate; without TLS it stays as it is. Errors: the key cannot sign.
    fn sign_checkpoint(&self, checkpoint: AuditCheckpoint) -> Result<AuditCheckpoint, String> {
        Ok(checkpoint)
    }
    /// Why the last checkpoint did not reach a target.
    fn checkpoint_problem(&self) -> Option<String> {
        None
    }
    /// Why the leader refuses changes, as far as this node knows; `None` if it takes them.
    fn changes_refused(&self) -> Option<String> {
        None
    }
    /// Why Prometheus gave this node no events for an objective; `None` unless it leads.
    fn indicator_problem(&self, slo: &ResourceName) -> Option<String> {
        let _ = slo;
        None
    }
    /// URL at which people read the manual; `None` without one.
    fn manual(&self) -> Option<String> {
        None
    }
    /// What an agent that joins at this address takes over.
    fn for_newcomer(&self, address: IpAddr) -> Newcomer {
        let _ = address;
        Newcomer::default()
    }
    /// The CA, if this node holds its key (`tls.ca_key`). Errors: why it cannot sign.
    fn authority(&self) -> Result<holdfast_wire::ca::Authority, String> {
        Err("the agent does not have the CA key".to_owned())
    }
    /// The `[backup]` table in TOML if backups go to a local directory; otherwise empty.
    fn local_backups(&self) -> String {
        String::new()
    }
    /// What the group adds to every failover.
    fn group_times(&self) -> GroupTimes;
    /// How long the probes of a service can wait for other probes, under this node's limits.
    fn probe_delay(&self, service: &Service) -> ProbeDelay {
        let _ = service;
        ProbeDelay::default()
    }
    /// How long an agent may be silent before its opinions do not count.
    fn silent_after(&self) -> Duration;
    /// What DNS answers from here. Errors: why it answers SERVFAIL to every question.
    fn served(&self) -> Result<Arc<Answers>, String>;
    /// What knows the lanes of DNS, here and on other agents; `None` on a node without peers.
    fn answering(&self) -> Option<Arc<dyn Answering>> {
        None
    }
    /// What its DNS has of another region's group, if anything.
    fn answers_of(&self, group: holdfast_types::GroupId) -> Option<Arc<Answers>> {
        let _ = group;
        None
    }
    /// Where an address is, as this node's DNS server knows; `None` without a database.
    fn place(&self, address: IpAddr) -> Option<Place> {
        let _ = address;
        None
    }
}

/// A log index that DNS is to answer from.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Awaited {
    /// The name of the group; `None` for the group that serves the request.
    pub group: Option<String>,
    /// The index in its log.
    pub index: u64,
    /// Whether all agents are meant, or this one.
    pub all: bool,
    /// How long agents wait for the index.
    pub wait: Duration,
    /// How long everything may take.
    pub within: Duration,
}

/// How far the DNS of an agent is.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum DnsProgress {
    /// It answers from this index, which is the awaited one or a later one.
    Reached(u64),
    /// It answers from this earlier index, or has no answers of the group.
    Behind(Option<u64>),
    /// The agent serves no DNS.
    NoDns,
    /// The agent did not tell, for this reason.
    Unknown(String),
}

/// An agent, and how far its DNS is.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AgentProgress {
    /// Its name.
    pub name: String,
    /// Its region.
    pub region: String,
    /// How far it is.
    pub progress: DnsProgress,
}

/// Knows what the lanes of DNS answer from.
pub trait Answering: Send + Sync + 'static {
    /// Waits until the agents answer from an index, or the wait is over; `None` if there is no such group.
    fn wait(&self, awaited: Awaited) -> BoxFuture<'_, Option<Vec<AgentProgress>>>;
    /// A sentence for each region group whose answers here may be old.
    fn problems(&self) -> Vec<String>;
}

/// Why beats did not reach whoever leads.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Undelivered {
    /// What went wrong, and what to do.
    pub problem: String,
    /// Whether this node is cut off from the group, so that endpoints have to beat through another node.
    pub cut_off: bool,
}

/// Takes the beats of endpoints with a heartbeat check.
#[async_trait]
pub trait HeartbeatSink: Send + Sync + 'static {
    /// Takes beats to whoever leads. Errors: they did not arrive, or were refused there.
    async fn beat(&self, targets: Vec<Target>) -> Result<(), Undelivered>;

    /// Reports that endpoints are unhealthy. By default nothing is sent, so their checks fail at
    /// the end of the TTL.
    async fn fail(&self, _targets: Vec<Target>) -> Result<(), Undelivered> {
        Ok(())
    }
}

/// What was seen from outside.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct PropagationResults {
    /// What agents were told.
    pub sightings: Vec<Sighting>,
    /// The names of agents that did not answer.
    pub silent: Vec<String>,
    /// What servers of the parent zone told agents; none where they were not asked for.
    pub parent: Vec<ParentSighting>,
}

/// Looks at the answers from outside, from every agent.
#[async_trait]
pub trait Propagation: Send + Sync + 'static {
    /// Asks the zone's name servers, the resolvers that are configured, the targets of `lookup` and, where it says so,
    /// the parent zone. Never fails: who does not answer is told as such.
    async fn look(&self, lookup: Lookup, zone: &Zone) -> PropagationResults;
}

/// Runs single probes on request, apart from the scheduled ones.
#[async_trait]
pub trait CheckRunner: Send + Sync + 'static {
    /// Probes an endpoint once. It ends within a few times the check's timeout.
    async fn probe(&self, service: &Service, check: &Check, endpoint: &Endpoint) -> ProbeResult;
}

/// Calls the hooks that validate changes.
#[async_trait]
pub trait ChangeValidator: Send + Sync + 'static {
    /// Sends a proposed change to a stored hook, once. The caller enforces the deadline.
    async fn validate(
        &self,
        name: &ResourceName,
        hook: &Hook,
        change: serde_json::Value,
    ) -> CallResult;
}

/// A newer logic version than the one in force.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Upgrade {
    /// The version that comes next.
    pub logic_version: u32,
    /// Since when every member that knows it has known it.
    pub known_since: Timestamp,
    /// Whether they knew it when the group began: there is nothing to go back to then.
    pub from_the_beginning: bool,
    /// The members that do not know it, or do not answer.
    pub held_back_by: Vec<HoldsBack>,
}

/// A member that holds a logic version back, and why.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct HoldsBack {
    /// Its name.
    pub member: String,
    /// Such as `does not answer`.
    pub why: String,
}

impl fmt::Display for HoldsBack {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {}", self.member, self.why)
    }
}

impl Upgrade {
    /// Who holds it back, such as `a3 knows logic version 1, a4 does not answer`.
    pub fn holding_back(&self) -> String {
        let held: Vec<String> = self.held_back_by.iter().map(ToString::to_string).collect();
        held.join(", ")
    }

    /// When the leader brings it into force by itself, `wait` after all members know it; `None` while one holds it back.
    pub fn due(&self, wait: Duration) -> Option<Timestamp> {
        let wait = if self.from_the_beginning { Duration::ZERO } else { wait };
        self.held_back_by.is_empty().then(|| self.known_since + wait)
    }
}

/// Knows which rules the members know.
#[async_trait]
pub trait VersionGate: Send + Sync + 'static {
    /// What comes after the version in force, as the members last said; `None` where this program knows nothing newer.
    fn upgrade(&self) -> Option<Upgrade>;
    /// The same, after asking every member.
    async fn ask(&self) -> Option<Upgrade>;
}

/// How to repair an agent that has no data.
pub const EMPTY_AGENT_ADVICE: &str = "a new agent gets its data when it has joined; if the data \
    directory was lost, run `holdfast cluster remove NAME` on another host, reset this host and run \
    `holdfast join` (docs/guides/maintain-a-cluster.md); if every host has lost its data, run \
    `holdfast init --restore` (docs/runbooks/lost-cluster.md)";
