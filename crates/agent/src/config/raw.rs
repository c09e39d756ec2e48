//! The file as it is written, before it is checked.

use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddr};
use std::path::{Path, PathBuf};
use std::time::Duration;

use holdfast_dns::{GeoConfig, QueryLogConfig};
use holdfast_ops::resource::check_url;
use holdfast_probe::{AddressPolicy, Cidr, CidrError};
use holdfast_state::cluster::agent_roles::AgentRoles;
use holdfast_types::{AgentId, GroupId};
use serde::Deserialize;

use super::backup::RawBackup;
use super::calls::RawCalls;
use super::collectors::RawCollector;
use super::dns::RawDnsGuard;
use super::encrypted::RawDnsTls;
use super::hooks::RawHooks;
use super::probe_commands::RawProbeCommand;
use super::propagation::RawPropagation;
use super::validation::{Problem, problem};
use super::{
    AgentConfig, Cluster, Dns, InitialMember, Listen, Node, Probe, Raft, Secrets, SeriesLimits,
    Telemetry, Tls, parse_duration, sockets,
};

/// The most anchors.
const MAX_ANCHORS: usize = 16;
/// The most files of sealing keys.
const MAX_SEALING_KEYS: usize = 16;

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Raw {
    node: RawNode,
    listen: RawListen,
    cluster: RawCluster,
    #[serde(default)]
    raft: RawRaft,
    #[serde(default)]
    audit: super::audit::RawAudit,
    #[serde(default)]
    tls: RawTls,
    #[serde(default)]
    probe: RawProbe,
    #[serde(default)]
    dns: RawDns,
    #[serde(default)]
    secrets: RawSecrets,
    #[serde(default)]
    telemetry: RawTelemetry,
    #[serde(default)]
    metrics: SeriesLimits,
    #[serde(default)]
    traces: RawCollector,
    #[serde(default)]
    otlp_metrics: RawCollector,
    #[serde(default)]
    outbound: super::outbound::RawOutbound,
    #[serde(default)]
    hooks: RawHooks,
    #[serde(default)]
    decision: super::decision::RawDecision,
    backup: Option<RawBackup>,
    oidc: Option<super::issuers::RawOidc>,
    console: Option<super::single_sign_on::RawConsole>,
    #[serde(default)]
    offline: super::offline::RawOffline,
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
struct RawNode {
    name: String,
    id: Option<u64>,
    region: Option<String>,
    roles: Option<Vec<String>>,
    data_dir: PathBuf,
    pages_dir: Option<PathBuf>,
    #[serde(default)]
    public_addresses: Vec<IpAddr>,
    user: Option<String>,
    group: Option<String>,
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
struct RawListen {
    peer: String,
    api: String,
    #[serde(default)]
    dns: Vec<String>,
    http: Option<String>,
    calls: Option<String>,
    console: Option<String>,
    xds: Option<String>,
    runbooks: Option<String>,
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
struct RawCluster {
    id: String,
    manual: Option<String>,
    #[serde(default)]
    members: Vec<RawMember>,
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
struct RawMember {
    name: String,
    region: String,
    peer: String,
    api: String,
    votes: Option<bool>,
    #[serde(default)]
    public_addresses: Vec<IpAddr>,
}

#[derive(Debug, Default, Deserialize)]
#[serde(deny_unknown_fields, default)]
struct RawRaft {
    heartbeat: Option<String>,
    election_timeout_min: Option<String>,
    election_timeout_max: Option<String>,
    snapshot_every: Option<u64>,
}

#[derive(Debug, Default, Deserialize)]
#[serde(deny_unknown_fields, default)]
struct RawTls {
    cert: Option<PathBuf>,
    key: Option<PathBuf>,
    ca: Option<PathBuf>,
    common_names: bool,
    insecure_plaintext: bool,
    calls_cert: Option<PathBuf>,
    calls_key: Option<PathBuf>,
    renew: bool,
    ca_key: Option<PathBuf>,
}

#[derive(Debug, Default, Deserialize)]
#[serde(deny_unknown_fields, default)]
struct RawProbe {
    max_concurrency: Option<usize>,
    per_host: Option<usize>,
    max_targets: Option<usize>,
    allow_loopback: bool,
    allow: Vec<String>,
    deny: Vec<String>,
    report_every: Option<String>,
    silent_after: Option<String>,
    anchors: Vec<String>,
    icmp_source: Vec<IpAddr>,
    commands: BTreeMap<String, RawProbeCommand>,
}

#[derive(Debug, Default, Deserialize)]
#[serde(deny_unknown_fields, default)]
struct RawDns {
    version: Option<String>,
    hostname: Option<String>,
    threads: Option<usize>,
    xdp: Vec<String>,
    stale_after: Option<String>,
    query_log: Option<RawQueryLog>,
    tls: Option<RawDnsTls>,
    #[serde(default)]
    propagation: RawPropagation,
    geo: Option<RawGeo>,
    nsid: Option<String>,
    cookie_secrets: Vec<String>,
    rate_limit_per_prefix: Option<u32>,
    rate_limit_exempt: Option<Vec<String>>,
    max_reply_without_cookie: Option<u16>,
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
struct RawGeo {
    database: PathBuf,
    asn_database: Option<PathBuf>,
}

impl RawGeo {
    fn check(self, base: &Path) -> GeoConfig {
        let databases = [Some(self.database), self.asn_database];
        GeoConfig {
            databases: databases.into_iter().flatten().map(|path| base.join(path)).collect(),
        }
    }
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
struct RawQueryLog {
    file: PathBuf,
    #[serde(default = "one_in_a_thousand")]
    one_in: u32,
    #[serde(default)]
    whole_addresses: bool,
}

fn one_in_a_thousand() -> u32 {
    1000
}

impl RawQueryLog {
    fn check(self, base: &Path) -> Result<QueryLogConfig, Problem> {
        let Self { file, one_in, whole_addresses } = self;
        if one_in == 0 {
            return Err(problem("dns.query_log.one_in", "must be at least 1 (1 logs every query)"));
        }
        Ok(QueryLogConfig { file: base.join(file), one_in, whole_addresses })
    }
}

#[derive(Debug, Default, Deserialize)]
#[serde(deny_unknown_fields, default)]
struct RawSecrets {
    keys: Vec<String>,
    command: Option<super::key_command::RawKeyCommand>,
    tokens: Vec<String>,
    pagerduty: Option<String>,
    slack: Option<String>,
}

#[derive(Debug, Default, Deserialize)]
#[serde(deny_unknown_fields, default)]
struct RawTelemetry {
    log: Option<String>,
    filter: Option<String>,
}

pub(super) fn socket(key: &str, text: &str) -> Result<SocketAddr, Problem> {
    text.parse().map_err(|_| {
        problem(key, format!("{text:?} is not an IP address and a port, such as \"10.1.0.4:7443\""))
    })
}

fn stale_after(text: &str) -> Result<Duration, Problem> {
    let key = "dns.stale_after";
    let bound = parse_duration(text).map_err(|e| problem(key, e))?;
    match bound.as_secs() {
        5..=604_800 => Ok(bound),
        _ => Err(problem(
            key,
            "must be from 5s to 7d; a shorter time would mark answers as stale at every election",
        )),
    }
}

fn duration(key: &str, text: Option<&String>, default: Duration) -> Result<Duration, Problem> {
    text.map_or(Ok(default), |text| parse_duration(text).map_err(|e| problem(key, e)))
}

impl Raw {
    pub(super) fn check(mut self, base: &Path) -> Result<AgentConfig, Problem> {
        self.node.inherit_public_addresses(&self.cluster);
        let listen = self.listen.check()?;
        let calls = RawCalls {
            cert: self.tls.calls_cert.clone(),
            key: self.tls.calls_key.clone(),
            tokens: self.secrets.tokens.clone(),
            pagerduty: self.secrets.pagerduty.clone(),
            slack: self.secrets.slack.clone(),
        };
        let renewal = self.tls.renewal(base);
        let tls = self.tls.check(base)?;
        if tls == Tls::Plaintext {
            require_loopback(&listen)?;
        }
        let cluster = self.cluster.check()?;
        let guard = RawDnsGuard {
            nsid: self.dns.nsid,
            cookie_secrets: self.dns.cookie_secrets,
            rate_limit_per_prefix: self.dns.rate_limit_per_prefix,
            rate_limit_exempt: self.dns.rate_limit_exempt,
            max_reply_without_cookie: self.dns.max_reply_without_cookie,
        };
        let resolvers = self.dns.propagation.check();
        let (oidc, issuers) = self.oidc.map(|it| it.check(base)).transpose()?.unwrap_or_default();
        let config = AgentConfig {
            shared: super::SharedConfig::default(),
            barrier: None,
            founding: None,
            from_init: false,
            renewal,
            node: self.node.check(base, &cluster)?,
            raft: self.raft.check(&cluster.members)?,
            probe: self.probe.check()?,
            telemetry: self.telemetry.check()?,
            metrics: self.metrics.check()?,
            traces: self.traces.check(base, "traces", "traces")?,
            otlp_metrics: self.otlp_metrics.check(base, "otlp_metrics", "metrics")?,
            outbound: self.outbound.check(base)?,
            hooks: self.hooks.check()?,
            decision: self.decision.check(base)?,
            backup: self.backup.map(|backup| backup.check(base)).transpose()?,
            oidc,
            issuers,
            console: self.console.map(|console| console.check(base)).transpose()?,
            audit: self.audit.check(base)?,
            offline_keys: self.offline.check()?,
            dns: Dns {
                version: self.dns.version,
                hostname: self.dns.hostname,
                threads: self.dns.threads.unwrap_or(1),
                xdp: super::dns::interfaces(self.dns.xdp)?,
                stale_after: self.dns.stale_after.as_deref().map(stale_after).transpose()?,
                resolvers: resolvers.map_err(|why| problem(RawPropagation::KEY, why))?,
                query_log: self.dns.query_log.map(|log| log.check(base)).transpose()?,
                tls: self.dns.tls.map(|tls| tls.check(base)).transpose()?,
                geo: self.dns.geo.map(|geo| geo.check(base)).unwrap_or_default(),
                guard: guard.check(base)?,
            },
            calls: calls.check(base, &listen, &tls)?,
            secrets: self.secrets.check(base)?,
            listen,
            cluster,
            tls,
        };
        sockets::check(&config.listen, config.dns.tls.as_ref(), &config.decision)?;
        super::single_sign_on::check(&config)?;
        super::roles::check(&config)?;
        Ok(config)
    }
}

fn require_loopback(listen: &Listen) -> Result<(), Problem> {
    let always = [("listen.peer", listen.peer), ("listen.api", listen.api)];
    for (key, address) in always.into_iter().chain(listen.xds.map(|xds| ("listen.xds", xds))) {
        if !address.ip().is_loopback() {
            return Err(problem(
                key,
                format!(
                    "{address} is not loopback, and tls.insecure_plaintext is allowed on loopback \
                     only; create certificates with `holdfast ca init` and `holdfast ca issue`"
                ),
            ));
        }
    }
    Ok(())
}

impl RawNode {
    /// Agents that share one file have their public addresses in `cluster.members`.
    fn inherit_public_addresses(&mut self, cluster: &RawCluster) {
        let own = cluster.members.iter().find(|member| member.name == self.name);
        if let Some(own) = own.filter(|_| self.public_addresses.is_empty()) {
            self.public_addresses.clone_from(&own.public_addresses);
        }
    }

    fn check(self, base: &Path, cluster: &Cluster) -> Result<Node, Problem> {
        let name = self.name.parse().map_err(|e| problem("node.name", e))?;
        let member = cluster.members.iter().find(|member| member.name == name);
        let id = match (self.id, member) {
            (Some(0), _) => return Err(problem("node.id", "ids start at 1")),
            (Some(id), Some(member)) if AgentId(id) != member.id => {
                return Err(problem(
                    "node.id",
                    format!(
                        "{id} is not this agent's position in cluster.members, which is {}",
                        member.id
                    ),
                ));
            }
            (Some(id), _) => AgentId(id),
            (None, Some(member)) => member.id,
            (None, None) => {
                return Err(problem(
                    "node.id",
                    "this agent is not in cluster.members; add it with `holdfast cluster add` and write \
                     the id that it prints here",
                ));
            }
        };
        let region = match (self.region, member) {
            (Some(region), _) => region.parse().map_err(|e| problem("node.region", e))?,
            (None, Some(member)) => member.region.clone(),
            (None, None) => {
                return Err(problem(
                    "node.region",
                    "is required for an agent that joins a cluster",
                ));
            }
        };
        if self.user.is_none() && self.group.is_some() {
            return Err(problem("node.group", "is only valid with node.user; set the user too"));
        }
        let data_dir = base.join(self.data_dir);
        let pages_dir = self.pages_dir.map(|path| base.join(path));
        let roles = self.roles.map(|names| AgentRoles::from_names(&names)).transpose();
        let roles = roles.map_err(|why| problem("node.roles", why))?.unwrap_or_default();
        Ok(Node {
            id,
            name,
            region,
            roles,
            data_dir,
            pages_dir,
            public_addresses: validate_public_addresses(
                "node.public_addresses",
                self.public_addresses,
            )?,
            user: self.user,
            group: self.group,
        })
    }
}

fn validate_public_addresses(key: &str, all: Vec<IpAddr>) -> Result<Vec<IpAddr>, Problem> {
    let most = holdfast_types::spec::NameServer::MAX_AGENT_ADDRESSES;
    if all.len() > most || all.iter().any(|one| one.is_unspecified() || one.is_multicast()) {
        return Err(problem(key, format!("give at most {most} unicast addresses")));
    }
    Ok(all)
}

impl RawListen {
    fn check(self) -> Result<Listen, Problem> {
        let dns = self.dns.iter().map(|text| {
            let address = socket("listen.dns", text)?;
            if address.ip().is_unspecified() {
                return Err(problem(
                    "listen.dns",
                    format!(
                        "{address} is a wildcard, so replies could come from the wrong source \
                         address and be dropped; list each address"
                    ),
                ));
            }
            Ok(address)
        });
        Ok(Listen {
            peer: socket("listen.peer", &self.peer)?,
            api: socket("listen.api", &self.api)?,
            dns: dns.collect::<Result<_, _>>()?,
            http: self.http.map(|text| socket("listen.http", &text)).transpose()?,
            calls: self.calls.map(|text| socket("listen.calls", &text)).transpose()?,
            console: self.console.map(|text| socket("listen.console", &text)).transpose()?,
            xds: self.xds.map(|text| socket("listen.xds", &text)).transpose()?,
            runbooks: self.runbooks.map(|text| socket("listen.runbooks", &text)).transpose()?,
        })
    }
}

impl RawCluster {
    fn check(self) -> Result<Cluster, Problem> {
        if self.id.is_empty() || self.id.len() > 63 {
            return Err(problem("cluster.id", "must have 1 to 63 characters"));
        }
        let mut members: Vec<InitialMember> = Vec::new();
        for (place, raw) in self.members.into_iter().enumerate() {
            let key = format!("cluster.members[{place}]");
            let name = raw.name.parse().map_err(|e| problem(&key, e))?;
            if members.iter().any(|member| member.name == name) {
                return Err(problem(&key, format!("the name {name} is used twice")));
            }
            let peer = socket(&format!("{key}.peer"), &raw.peer)?;
            if members.iter().any(|member| member.peer == peer) {
                return Err(problem(&key, format!("the address {peer} is used twice")));
            }
            validate_public_addresses(&format!("{key}.public_addresses"), raw.public_addresses)?;
            members.push(InitialMember {
                id: AgentId(place as u64 + 1),
                name,
                region: raw.region.parse().map_err(|e| problem(&key, e))?,
                peer,
                api: socket(&format!("{key}.api"), &raw.api)?,
                votes: raw.votes.unwrap_or(true),
            });
        }
        let manual = self.manual.map(manual).transpose()?;
        Ok(Cluster { id: self.id, group: GroupId(1), members, manual })
    }
}

/// Checks the URL of the manual, which the paths of pages follow.
fn manual(url: String) -> Result<String, Problem> {
    let key = "cluster.manual";
    check_url(&url).map_err(|why| problem(key, why))?;
    match url.contains(['?', '#']) {
        true => Err(problem(
            key,
            "the URL must not have a query or fragment; remove the part that starts with ? or #",
        )),
        false => Ok(url),
    }
}

impl RawRaft {
    /// A heartbeat has to be answered before the next one is due, so agents of several regions, or whose regions are not
    /// known, are given more time.
    fn check(self, members: &[InitialMember]) -> Result<Raft, Problem> {
        let ms = Duration::from_millis;
        let near = members
            .first()
            .is_some_and(|first| members.iter().all(|member| member.region == first.region));
        let usual = if near { ms(50) } else { ms(250) };
        let heartbeat = duration("raft.heartbeat", self.heartbeat.as_ref(), usual)?;
        let min = duration(
            "raft.election_timeout_min",
            self.election_timeout_min.as_ref(),
            heartbeat * 3,
        )?;
        let max =
            duration("raft.election_timeout_max", self.election_timeout_max.as_ref(), min * 2)?;
        if heartbeat < ms(5) {
            return Err(problem("raft.heartbeat", "must be at least 5ms"));
        }
        if min < heartbeat * 2 {
            return Err(problem(
                "raft.election_timeout_min",
                format!(
                    "{min:?} must be at least two heartbeats ({heartbeat:?} each), or every lost \
                     heartbeat starts an election"
                ),
            ));
        }
        if max <= min {
            return Err(problem(
                "raft.election_timeout_max",
                format!("must be more than the minimum, {min:?}"),
            ));
        }
        let snapshot_every = self.snapshot_every.unwrap_or(50_000);
        if snapshot_every < 100 {
            return Err(problem("raft.snapshot_every", "must be at least 100 entries"));
        }
        let is_set =
            self.heartbeat.or(self.election_timeout_min).or(self.election_timeout_max).is_some();
        Ok(Raft { heartbeat, election_min: min, election_max: max, is_set, snapshot_every })
    }
}

impl RawTls {
    fn renewal(&self, base: &Path) -> super::CertificateRenewal {
        let ca_key = self.ca_key.as_ref().map(|file| base.join(file));
        super::CertificateRenewal { enabled: self.renew, ca_key }
    }

    fn check(self, base: &Path) -> Result<Tls, Problem> {
        match (self.cert, self.key, self.ca) {
            (Some(cert), Some(key), Some(ca)) if !self.insecure_plaintext => {
                let [cert, key, ca] = [cert, key, ca].map(|file| base.join(file));
                Ok(Tls::Mutual { cert, key, ca, common_names: self.common_names })
            }
            (None, None, None) if self.insecure_plaintext => Ok(Tls::Plaintext),
            (None, None, None) => Err(problem(
                "tls",
                "cert, key and ca are required; create them with `holdfast ca init` and `holdfast \
                 ca issue`, or set tls.insecure_plaintext = true if everything listens on loopback",
            )),
            _ if self.insecure_plaintext => {
                Err(problem("tls.insecure_plaintext", "cannot be combined with cert, key and ca"))
            }
            _ => Err(problem("tls", "cert, key and ca must be set together")),
        }
    }
}

impl RawSecrets {
    fn check(self, base: &Path) -> Result<Secrets, Problem> {
        if self.keys.len() > MAX_SEALING_KEYS {
            return Err(problem("secrets.keys", format!("at most {MAX_SEALING_KEYS}")));
        }
        let keys = self.keys.iter().map(|text| {
            let path = text.strip_prefix("file:").filter(|path| !path.is_empty());
            let wrong = || {
                problem(
                    "secrets.keys",
                    format!("{text:?} is not a file: write \"file:/path/to/seal.key\""),
                )
            };
            path.map(|path| base.join(path)).ok_or_else(wrong)
        });
        let command = self.command.map(|command| command.check(base)).transpose()?;
        Ok(Secrets { keys: keys.collect::<Result<_, _>>()?, command })
    }
}

impl RawProbe {
    fn check(self) -> Result<Probe, Problem> {
        let defaults = holdfast_probe::SchedulerConfig::default();
        let max_concurrency = self.max_concurrency.unwrap_or(defaults.max_concurrency);
        let per_host = self.per_host.unwrap_or(defaults.per_host);
        for (key, value) in
            [("probe.max_concurrency", max_concurrency), ("probe.per_host", per_host)]
        {
            if !(1..=100_000).contains(&value) {
                return Err(problem(key, format!("{value} is outside 1 to 100000")));
            }
        }
        let max_targets = self.max_targets.unwrap_or(1_000_000);
        if !(1..=10_000_000).contains(&max_targets) {
            let why = format!("{max_targets} is outside 1 to 10000000");
            return Err(problem("probe.max_targets", why));
        }
        let policy = AddressPolicy {
            allow: networks("probe.allow", &self.allow)?,
            deny: networks("probe.deny", &self.deny)?,
            allow_loopback: self.allow_loopback,
        };
        let second = Duration::from_secs(1);
        let report_every = duration("probe.report_every", self.report_every.as_ref(), second)?;
        let silent_after =
            duration("probe.silent_after", self.silent_after.as_ref(), report_every * 3)?;
        if silent_after < report_every * 2 {
            return Err(problem(
                "probe.silent_after",
                format!(
                    "must be at least twice probe.report_every ({report_every:?}), or one lost \
                     report marks an observer as silent"
                ),
            ));
        }
        let anchor = |text: &String| {
            text.parse().map_err(|_| {
                let why = "is not an address with a port: name a TCP port that always responds, such as \
                 \"192.0.2.1:53\"";
                problem("probe.anchors", format!("{text:?} {why}"))
            })
        };
        let anchors: Vec<SocketAddr> = self.anchors.iter().map(anchor).collect::<Result<_, _>>()?;
        if anchors.len() > MAX_ANCHORS {
            return Err(problem("probe.anchors", format!("at most {MAX_ANCHORS}")));
        }
        let (v4, v6): (Vec<IpAddr>, _) = self.icmp_source.iter().partition(|ip| ip.is_ipv4());
        if v4.len().max(v6.len()) > 1 {
            return Err(problem("probe.icmp_source", "at most one IPv4 and one IPv6 address"));
        }
        let commands = self.commands.into_iter().map(|(name, command)| command.check(name));
        Ok(Probe {
            max_concurrency,
            per_host,
            max_targets,
            policy,
            report_every,
            silent_after,
            anchors,
            icmp_source: self.icmp_source,
            commands: commands.collect::<Result<_, _>>()?,
        })
    }
}

fn networks(key: &str, texts: &[String]) -> Result<Vec<Cidr>, Problem> {
    let parse = |text: &String| text.parse().map_err(|error: CidrError| problem(key, error));
    texts.iter().map(parse).collect()
}

impl RawTelemetry {
    fn check(self) -> Result<Telemetry, Problem> {
        let json = match self.log.as_deref() {
            None | Some("pretty") => false,
            Some("json") => true,
            Some(other) => {
                return Err(problem(
                    "telemetry.log",
                    format!("{other:?} is neither json nor pretty"),
                ));
            }
        };
        Ok(Telemetry { json, filter: self.filter.unwrap_or_else(|| "info".into()) })
    }
}
