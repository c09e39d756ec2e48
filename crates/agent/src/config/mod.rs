//! The configuration of one agent: TOML read once, checked once, then plain data.
//!
//! An unknown key refuses to start, with its line and column: a misspelt safety setting must not be a silent default.
//! Relative paths are relative to the file. Nothing here is replicated; what the whole group must agree on stands in
//! the log.

mod audit;
mod audit_streams;
mod backup;
mod calls;
mod collectors;
pub(crate) mod console_clients;
mod decision;
mod dns;
mod duration;
mod encrypted;
pub(crate) mod fake_partition;
mod filter;
mod hooks;
mod issuers;
mod key_command;
mod offline;
mod outbound;
mod probe_commands;
mod propagation;
mod raw;
mod roles;
mod series;
mod shared;
mod single_sign_on;
mod sockets;
mod store;
mod validation;

use std::net::{IpAddr, SocketAddr};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use holdfast_dns::{GeoConfig, QueryLogConfig};
use holdfast_probe::{AddressPolicy, NetProber, ProbeCommands, SchedulerConfig};
use holdfast_state::analysis::agent_placement::Placed;
use holdfast_state::cluster::agent_roles::AgentRoles;
use holdfast_types::seam::Clock;
use holdfast_types::{AgentId, AgentName, GroupId, RegionName};

pub use audit::AuditConfig;
pub use audit_streams::{AuditStreamConfig, StreamTarget};
pub use backup::BackupConfig;
pub use calls::Calls;
pub use collectors::CollectorConfig;
pub use decision::{DecisionConfig, HaproxyConfig};
pub use dns::DnsGuard;
pub use duration::{format_duration, parse_duration};
use holdfast_host::variables;
pub use holdfast_host::{mistakes, saved};
pub use holdfast_oidc::IssuerConfig as OidcConfig;
pub use hooks::{HookCommand, HookCommands};
pub use issuers::NamedIssuer;
pub use key_command::KeyCommand;
pub use probe_commands::check_probe_commands;
pub use roles::misplaced;
pub use series::SeriesLimits;
pub use shared::SharedConfig;
pub use single_sign_on::ConsoleConfig;
pub use variables::{ConfigVariable, key_and_value};

/// A checked configuration.
#[derive(Debug, Clone, PartialEq)]
pub struct AgentConfig {
    /// Who this agent is.
    pub node: Node,
    /// Where it listens.
    pub listen: Listen,
    /// The cluster it belongs to.
    pub cluster: Cluster,
    /// Raft's timing.
    pub raft: Raft,
    /// How it proves who it is.
    pub tls: Tls,
    /// How certificates are renewed.
    pub renewal: CertificateRenewal,
    /// How it probes.
    pub probe: Probe,
    /// How it answers DNS.
    pub dns: Dns,
    /// How it takes calls from outside.
    pub calls: Calls,
    /// How it serves its decisions to health checks.
    pub decision: DecisionConfig,
    /// The identity provider, if users can sign in through one.
    pub oidc: Option<OidcConfig>,
    /// Further identity providers, for people or workloads.
    pub issuers: Vec<NamedIssuer>,
    /// The shared console, which this agent or another one serves.
    pub console: Option<ConsoleConfig>,
    /// What it hands out of the audit log.
    pub audit: AuditConfig,
    /// Which keys open the secrets that agents share.
    pub secrets: Secrets,
    /// How it logs.
    pub telemetry: Telemetry,
    /// Which series it shows.
    pub metrics: SeriesLimits,
    /// Where it sends traces, if it does.
    pub traces: Option<CollectorConfig>,
    /// Where it sends metrics, if it does.
    pub otlp_metrics: Option<CollectorConfig>,
    /// How it reaches servers outside the cluster.
    pub outbound: holdfast_notify::Outbound,
    /// Which programs it runs for hooks.
    pub hooks: HookCommands,
    /// Its part in the schedule of backups, if it has one.
    pub backup: Option<BackupConfig>,
    /// What agents that join take over; empty unless it was read from a file.
    pub shared: SharedConfig,
    /// Whose orders it follows without a quorum.
    pub offline_keys: Vec<holdfast_wire::offline_key::OfflinePublicKey>,
    /// What the demo keeps it from reaching; no file sets it.
    pub barrier: Option<fake_partition::Barrier>,
    /// How the group began, if this is the configuration of a region tier; no file sets it.
    pub founding: Option<holdfast_consensus::Founding>,
    /// Whether `holdfast init` created the file; such an agent founds its cluster only once.
    pub from_init: bool,
}

/// Who an agent is.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Node {
    /// Its number: its place among the first members, or what `cluster add` gave.
    pub id: AgentId,
    /// Its name.
    pub name: AgentName,
    /// Where it is.
    pub region: RegionName,
    /// What it does.
    pub roles: AgentRoles,
    /// Where it keeps its data.
    pub data_dir: PathBuf,
    /// Where it writes status pages, if it does.
    pub pages_dir: Option<PathBuf>,
    /// Where resolvers reach it, if not at the addresses of `listen.dns`.
    pub public_addresses: Vec<IpAddr>,
    /// Whom it runs as once its ports are open; as it was started without one.
    pub user: Option<String>,
    /// The group that it runs as; the user's own without one.
    pub group: Option<String>,
}

/// Where an agent listens.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Listen {
    /// For other agents.
    pub peer: SocketAddr,
    /// For clients over gRPC.
    pub api: SocketAddr,
    /// For DNS, UDP and TCP; each a single address.
    pub dns: Vec<SocketAddr>,
    /// For `/metrics`, `/healthz` and `/readyz`.
    pub http: Option<SocketAddr>,
    /// For calls from outside, such as those of Prometheus.
    pub calls: Option<SocketAddr>,
    /// For browsers that use the shared console.
    pub console: Option<SocketAddr>,
    /// For Envoy and proxyless gRPC.
    pub xds: Option<SocketAddr>,
    /// For the runbooks that notifications link to.
    pub runbooks: Option<SocketAddr>,
}

/// A member that the cluster begins with.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct InitialMember {
    /// Its number: its place in the list, from 1.
    pub id: AgentId,
    /// Its name.
    pub name: AgentName,
    /// Where it is.
    pub region: RegionName,
    /// Where other agents reach it: an IP address and a port.
    pub peer: SocketAddr,
    /// Where clients reach it.
    pub api: SocketAddr,
    /// Whether it begins as a voter; else as a learner.
    pub votes: bool,
}

/// The cluster an agent belongs to.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Cluster {
    /// Its name; messages of another cluster are refused.
    pub id: String,
    /// The group that this agent is a voter of.
    pub group: GroupId,
    /// The members that it begins with; the same list, in the same order, at each of them.
    pub members: Vec<InitialMember>,
    /// URL at which people read the manual.
    pub manual: Option<String>,
}

impl Cluster {
    /// Where the first members are, and which of them vote.
    pub fn placement(&self) -> Vec<Placed> {
        let placed = |one: &InitialMember| Placed {
            region: one.region.clone(),
            votes: one.votes,
            probes: true,
        };
        self.members.iter().map(placed).collect()
    }

    /// Whether an agent is among the first members.
    pub fn begins_with(&self, id: AgentId) -> bool {
        self.members.iter().any(|member| member.id == id)
    }
}

/// Raft's timing.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Raft {
    /// Time between heartbeats.
    pub heartbeat: Duration,
    /// The shortest election timeout.
    pub election_min: Duration,
    /// The longest election timeout; also the leader's lease.
    pub election_max: Duration,
    /// Whether the file sets a timer. If not, these are the shortest, and the round trip may lengthen them.
    pub is_set: bool,
    /// Entries between snapshots.
    pub snapshot_every: u64,
}

/// How an agent proves who it is.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Tls {
    /// Mutual TLS.
    Mutual {
        /// PEM of the certificate chain.
        cert: PathBuf,
        /// PEM of its key.
        key: PathBuf,
        /// PEM of the authorities that are trusted.
        ca: PathBuf,
        /// Whether a client's certificate without our URI stands for the person of its common name.
        common_names: bool,
    },
    /// Nobody proves anything; allowed on loopback only.
    Plaintext,
}

/// An agent's part in renewing certificates.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct CertificateRenewal {
    /// Whether it renews its own certificate.
    pub enabled: bool,
    /// PEM of the CA key, with which it signs for agents that join or renew.
    pub ca_key: Option<PathBuf>,
}

/// How an agent probes.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Probe {
    /// Probes under way at once.
    pub max_concurrency: usize,
    /// Probes of one host under way at once.
    pub per_host: usize,
    /// Endpoints, each under one check, that are probed at all.
    pub max_targets: usize,
    /// Which addresses may be probed.
    pub policy: AddressPolicy,
    /// How often an observer that has nothing new says that it is there.
    pub report_every: Duration,
    /// How long the leader waits for an observer before its opinions are void.
    pub silent_after: Duration,
    /// What answers whenever this host is connected to the world; at most 16.
    pub anchors: Vec<SocketAddr>,
    /// Source addresses of ICMP requests; at most one of each family.
    pub icmp_source: Vec<IpAddr>,
    /// The programs that checks may run.
    pub commands: ProbeCommands,
}

impl Probe {
    /// Returns the bounds of a scheduler.
    pub(crate) fn scheduler_config(&self) -> SchedulerConfig {
        let Self { max_concurrency, per_host, max_targets, .. } = *self;
        SchedulerConfig { max_concurrency, per_host, max_targets }
    }
}

impl Probe {
    /// Creates a prober with these settings.
    pub(crate) fn prober(&self, clock: Arc<dyn Clock>) -> NetProber {
        NetProber::new(self.policy.clone(), clock)
            .with_icmp_sources(self.icmp_source.clone())
            .with_commands(self.commands.clone())
    }
}

/// How an agent answers DNS.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Dns {
    /// Answered to `version.bind` in class CHAOS; refused where absent.
    pub version: Option<String>,
    /// Answered to `hostname.bind` in class CHAOS; refused where absent.
    pub hostname: Option<String>,
    /// Threads of their own that answer; 1 where absent, 0 answers on the agent's.
    pub threads: usize,
    /// Interfaces at which UDP is answered through AF_XDP; at most 8.
    pub xdp: Vec<String>,
    /// Time without a quorum after which answers say that they are stale; never where absent.
    pub stale_after: Option<Duration>,
    /// Resolvers that are asked what the world is told; at most 16.
    pub resolvers: Vec<SocketAddr>,
    /// The sampled query log; none where absent.
    pub query_log: Option<QueryLogConfig>,
    /// Databases of where addresses are; none where absent.
    pub geo: GeoConfig,
    /// The encrypted transports.
    pub tls: Option<DnsTls>,
    /// What stands between the open internet and an answer.
    pub guard: DnsGuard,
}

/// DNS over TLS, HTTPS and QUIC; an empty list leaves one out.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DnsTls {
    /// PEM of the certificate chain that clients see; read again when it changes.
    pub cert: PathBuf,
    /// PEM of its key.
    pub key: PathBuf,
    /// For DNS over TLS; usually port 853.
    pub listen: Vec<SocketAddr>,
    /// For DNS over HTTPS, at `/dns-query`; usually port 443.
    pub https: Vec<SocketAddr>,
    /// For DNS over QUIC; usually port 853.
    pub quic: Vec<SocketAddr>,
}

/// Which keys open the secrets that agents share.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Secrets {
    /// Files of sealing keys: the first seals, all open.
    pub keys: Vec<PathBuf>,
    /// The program that prints further ones, if there is one.
    pub command: Option<KeyCommand>,
}

/// How an agent logs.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Telemetry {
    /// JSON, one object per line, or lines for people.
    pub json: bool,
    /// What is logged, in the syntax of tracing's `EnvFilter`.
    pub filter: String,
}

/// Why a configuration is not taken.
#[derive(Debug, thiserror::Error)]
pub enum ConfigError {
    /// The file cannot be read.
    #[error("cannot read {path}: {source}; pass the agent's configuration with --config FILE")]
    Unreadable {
        /// The file.
        path: PathBuf,
        /// Why.
        source: std::io::Error,
    },
    /// The file is not TOML, or has a key that does not exist.
    #[error("{path}: {message}")]
    Syntax {
        /// The file.
        path: PathBuf,
        /// Where, by line and column, and what.
        message: String,
    },
    /// A value is not possible.
    #[error("{path}: {key}: {problem}")]
    Value {
        /// The file.
        path: PathBuf,
        /// The key.
        key: String,
        /// What is wrong and what would be right.
        problem: String,
    },
}

impl AgentConfig {
    /// Reads and checks a file. Errors: what is wrong, where, and what would be right.
    pub fn read(path: &Path) -> Result<Self, ConfigError> {
        Self::read_with(path, &[])
    }

    /// As [`AgentConfig::read`], with values for the file's variables.
    pub fn read_with(path: &Path, variables: &[ConfigVariable]) -> Result<Self, ConfigError> {
        let text = saved::read(path)
            .map_err(|source| ConfigError::Unreadable { path: path.into(), source })?;
        let text = variables::filled(&text, variables).map_err(|key| ConfigError::Value {
            path: path.into(),
            key: format!("--set {key}"),
            problem: format!("the file has no ${{{key}}}; check the spelling, or omit it"),
        })?;
        let from_init = holdfast_host::bootstrap::was_created_by_init(&text, path);
        Ok(Self { from_init, shared: SharedConfig::of(&text), ..Self::parse(&text, path)? })
    }

    /// Checks a text that stands in `path`.
    pub fn parse(text: &str, path: &Path) -> Result<Self, ConfigError> {
        let raw = toml::Deserializer::parse(text).and_then(holdfast_types::erased::deserialize);
        let raw: raw::Raw = raw.map_err(|error| ConfigError::Syntax {
            path: path.into(),
            message: mistakes::in_toml(text, &error),
        })?;
        let base = path.parent().unwrap_or(Path::new("."));
        raw.check(base).map_err(|(key, problem)| ConfigError::Value {
            path: path.into(),
            key,
            problem: mistakes::explained(problem),
        })
    }
}

#[cfg(test)]
mod tests;
