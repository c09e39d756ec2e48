//! Runs the agent process on real sockets and disks. DNS starts before the [`Supervisor`] and stops
//! after it. Takes over from a running agent on request.

use std::net::{IpAddr, SocketAddr};
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use holdfast_api::node::{Addresses, NodeFacts, NodeIdentity, ReadinessPart, Task};
use holdfast_audit::AuditCheckpoint;
use holdfast_dns::{
    ChaosConfig, CookieSecret, DnsConfig, DnsServer, EncryptedConfig, Geo, Inherited,
    SigningContext, Transfers, XdpFallback,
};
use holdfast_failover::answers::Answers;
use holdfast_failover::recovery_time::{GroupTimes, ProbeDelay};
use holdfast_failover::steer::Place;
use holdfast_types::Timestamp;
use holdfast_types::seam::{Clock, Entropy};
use holdfast_wire::pb::v1 as pb;
use rustix::fs::Mode;
use tokio_util::sync::CancellationToken;

use crate::access::certificate::certificate;
use crate::config::{AgentConfig, DnsTls};
use crate::context::clock::{SystemClock, SystemEntropy};
use crate::context::disk_space::Disk;
use crate::context::readiness::HealthPart;
use crate::failover::dns_publisher::removed_file;
use crate::failover::offline::Offline;
use crate::integrations::decision;
use crate::monitoring::runbooks;
use crate::supervisor::error::AgentError;
use crate::supervisor::handover::{self, HandoverTimeouts, Start};
use crate::supervisor::handover::{InheritedSockets, Predecessor};
use crate::supervisor::lifecycle::{RegionProcessState, Supervisor, last_known_good};
use crate::supervisor::privileges::Account;
use crate::supervisor::restart::{FIRST_PAUSE, LONGEST_PAUSE};
use crate::telemetry;
use crate::telemetry::node_status::AgentFacts;

/// A new certificate of encrypted DNS is seen after this time at most.
const CERTIFICATE_EVERY: Duration = Duration::from_secs(10);
/// An agent that is told to stop answers DNS for so long at most, whatever its disk does.
const LAST_ANSWERS: Duration = Duration::from_secs(3);

/// Runs an agent until `shutdown`, or until another one has taken its place; `start` says what becomes of one that runs
/// with this data directory. Errors: why it does not start, or what ended by itself.
///
/// The future is boxed, so this crate generates its code. That of an `async fn` is generated where it is awaited, with
/// that crate's optimisation, and so is all generic code that it reaches.
#[inline(never)]
pub fn run(
    config: AgentConfig,
    start: Start,
    shutdown: CancellationToken,
) -> Pin<Box<dyn Future<Output = Result<(), AgentError>>>> {
    Box::pin(run_whole(config, start, shutdown))
}

/// Sets what applies to the whole process.
fn prepare_process() {
    // Only the agent's account may read its files, whatever the umask of the shell that starts it.
    rustix::process::umask(Mode::RWXU.complement());
    #[cfg(debug_assertions)]
    if let Ok(name) = std::env::var("HOLDFAST_FAILPOINT") {
        holdfast_types::failpoint::enable(&name);
    }
}

async fn run_whole(
    config: AgentConfig,
    start: Start,
    shutdown: CancellationToken,
) -> Result<(), AgentError> {
    prepare_process();
    let clock = Arc::new(SystemClock);
    let started_at = clock.now();
    // DNS is first to start and last to stop: it answers from disk while everything else is still on its way.
    // A key that cannot be read stops the agent, not DNS: signed zones are refused then, others answered.
    let keys = config.sealing_keys().unwrap_or_default();
    let signing = SigningContext { keys: keys.clone(), clock: clock.clone() };
    let (publisher, answers) = holdfast_dns::signing_channel(signing);
    publisher.withhold(removed_file(&config.node.data_dir).exists());
    let offline = Offline::load(&config, publisher.clone(), clock.clone());
    let region = RegionProcessState::load(&config, &publisher);
    let dns_stop = CancellationToken::new();
    let _dns_guard = dns_stop.clone().drop_guard();
    tokio::spawn(end_dns_in_time(shutdown.clone(), dns_stop.clone()));
    tokio::spawn(telemetry::keep_metrics(dns_stop.clone()));
    let account = account_of(&config)?;
    let transfers = Arc::new(Transfers::new(keys.clone(), clock.clone()));
    let before = predecessor(&config, start, account.as_ref(), started_at).await?;
    let (predecessor, inherited) = before.map_or((None, Inherited::default()), |(other, given)| {
        (Some(other), Inherited::new(given.0, given.1))
    });
    let is_first_start = !last_known_good(&config).exists();
    let mut sockets = inherited;
    let mut pause = FIRST_PAUSE;
    let dns = loop {
        let stop = dns_stop.clone();
        match start_dns(&config, &answers, clock.clone(), transfers.clone(), sockets, stop).await {
            // An address may be missing for a while. Who has just started the agent for the first time is told.
            Err(error) if predecessor.is_none() && last_known_good(&config).exists() => {
                tracing::error!(%error, again_in = ?pause, "DNS is not running; retrying");
                if shutdown.run_until_cancelled(tokio::time::sleep(pause)).await.is_none() {
                    return Err(error);
                }
            }
            started => break started?,
        }
        sockets = Inherited::default();
        pause = LONGEST_PAUSE.min(2 * pause);
    };
    let (stop, replaces) = (dns_stop.clone(), predecessor.is_some());
    let decision =
        decision::start(&config.decision, is_first_start, replaces, &answers, clock.clone(), stop)
            .map_err(AgentError::Ended)?;
    let inside = Supervisor {
        config,
        publisher,
        answers,
        dns: dns.as_ref(),
        keys,
        transfers,
        started_at,
        clock,
        offline: offline.clone(),
        region,
        decision,
    };
    let ended = match take_over(account, predecessor).await {
        Ok(()) => {
            tokio::spawn(offline.keep_time(dns_stop.clone()));
            inside.region.keep_time();
            inside.live(shutdown).await
        }
        Err(error) => Err(error),
    };
    dns_stop.cancel();
    if let Some(dns) = dns {
        dns.stopped().await;
    }
    ended
}

/// Ends DNS before an agent that takes long to stop, as on a disk that hangs.
///
/// Such an agent does not follow the group, so it would answer dead endpoints. Resolvers ask the
/// other agents at once when its sockets are closed, as they would after a SERVFAIL.
async fn end_dns_in_time(shutdown: CancellationToken, dns_stop: CancellationToken) {
    let overdue = async {
        shutdown.cancelled().await;
        tokio::time::sleep(LAST_ANSWERS).await;
    };
    if dns_stop.run_until_cancelled(overdue).await.is_some() {
        tracing::warn!("the agent is slow to stop, so DNS stops first: its answers would be stale");
        dns_stop.cancel();
    }
}

/// Asks the agent that runs with this data directory, if one does, for its sockets. Errors: it goes on.
async fn predecessor(
    config: &AgentConfig,
    start: Start,
    account: Option<&Account>,
    now: Timestamp,
) -> Result<Option<(Predecessor, InheritedSockets)>, AgentError> {
    let Some(stream) = handover::running(&config.node.data_dir) else {
        return Ok(None);
    };
    if start == Start::Alone {
        return Err(AgentError::Runs { data_dir: config.node.data_dir.clone() });
    }
    // What can be known to be wrong is known before the running agent stops anything.
    certificate(config, now).map_err(AgentError::Tls)?;
    config.sealing_keys().map_err(|error| AgentError::Secrets(Arc::new(error)))?;
    let mut trusted = vec![0, nix::unistd::geteuid().as_raw()];
    trusted.extend(account.map(Account::uid));
    let asked = Predecessor::ask(stream, trusted, HandoverTimeouts::default()).await;
    asked.map(Some).map_err(AgentError::Handover)
}

/// Lets go of root, and takes the place of the agent that gave its sockets.
async fn take_over(
    account: Option<Account>,
    predecessor: Option<Predecessor>,
) -> Result<(), AgentError> {
    if let Some(account) = account {
        account.assume().map_err(AgentError::Privileges)?;
    }
    match predecessor {
        Some(predecessor) => predecessor.take_over().await.map_err(AgentError::Handover),
        None => Ok(()),
    }
}

/// Whom the agent is to run as; its data directory is made while it can be given away.
fn account_of(config: &AgentConfig) -> Result<Option<Account>, AgentError> {
    let Some(user) = &config.node.user else { return Ok(None) };
    let account = Account::find(user, config.node.group.as_deref());
    let account = account.map_err(AgentError::Privileges)?;
    account.make_dir(&config.node.data_dir).map_err(AgentError::Privileges)?;
    Ok(Some(account))
}

async fn start_dns(
    config: &AgentConfig,
    answers: &holdfast_dns::AnswersSource,
    clock: Arc<SystemClock>,
    transfers: Arc<Transfers>,
    inherited: Inherited,
    stop: CancellationToken,
) -> Result<Option<DnsServer>, AgentError> {
    // Without addresses, the server only keeps the last-known-good file, which integrations need too.
    if config.listen.dns.is_empty() && !config.has_integrations() {
        return Ok(None);
    }
    let guard = &config.dns.guard;
    let mut cookie_secrets = guard.cookie_secrets.clone();
    if cookie_secrets.is_empty() {
        let bits = [SystemEntropy.next_u64(), SystemEntropy.next_u64()].map(u64::to_ne_bytes);
        cookie_secrets.push(CookieSecret::new(std::array::from_fn(|at| bits[at / 8][at % 8])));
    }
    let dns = DnsConfig {
        listen: config.listen.dns.clone(),
        threads: config.dns.threads,
        xdp: config.dns.xdp.clone(),
        chaos: ChaosConfig {
            version: config.dns.version.clone(),
            hostname: config.dns.hostname.clone(),
        },
        last_known_good: Some(last_known_good(config)),
        query_log: config.dns.query_log.clone(),
        count_pools: config.metrics.endpoints,
        encrypted: config.dns.tls.as_ref().map(encrypted_config),
        streams: Some(transfers),
        geo: places(config).await?,
        nsid: guard.nsid.clone(),
        cookie_secrets,
        rate_limit: guard.rate_limit.clone(),
        max_reply_without_cookie: guard.max_reply_without_cookie,
        ..DnsConfig::default()
    };
    let started = DnsServer::succeed(dns, inherited, answers.clone(), clock, stop).await;
    started.map(Some).map_err(AgentError::Dns)
}

fn encrypted_config(tls: &DnsTls) -> EncryptedConfig {
    EncryptedConfig {
        cert: tls.cert.clone(),
        key: tls.key.clone(),
        tls: tls.listen.clone(),
        https: tls.https.clone(),
        quic: tls.quic.clone(),
        look_every: CERTIFICATE_EVERY,
    }
}

/// Loads the databases of places. Errors: one of them cannot be used by an agent that starts for the first time, when
/// somebody looks; a later start goes on without it.
async fn places(config: &AgentConfig) -> Result<Geo, AgentError> {
    let (geo, known) = (config.dns.geo.clone(), last_known_good(config).exists());
    let load = move || {
        let (loaded, errors) = Geo::load_some(&geo);
        match errors.into_iter().next() {
            Some(error) if !known => Err(error),
            Some(error) => {
                tracing::error!(%error, "GeoIP lookups are disabled for this database until it can be read");
                Ok(loaded)
            }
            None => Ok(loaded),
        }
    };
    let loaded = tokio::task::spawn_blocking(load).await;
    loaded.expect("loading does not panic and is not aborted").map_err(AgentError::Geo)
}

impl NodeFacts for AgentFacts {
    fn answering(&self) -> Option<Arc<dyn holdfast_api::node::Answering>> {
        Some(Arc::new(self.waits()?))
    }

    fn has_proxy_listener(&self) -> bool {
        self.config().has_integrations()
    }

    fn place(&self, address: IpAddr) -> Option<Place> {
        self.geo().place(address)
    }

    fn identity(&self) -> NodeIdentity {
        let config = self.config();
        let dns: Vec<String> = self.dns().iter().map(SocketAddr::to_string).collect();
        NodeIdentity {
            cluster: config.cluster.id.clone(),
            id: config.node.id,
            name: config.node.name.to_string(),
            region: config.node.region.to_string(),
            version: env!("CARGO_PKG_VERSION").to_owned(),
            addresses: Addresses {
                peer: config.listen.peer.to_string(),
                api: config.listen.api.to_string(),
                dns: dns.join(", "),
                http: config.listen.http.map(|http| http.to_string()).unwrap_or_default(),
                calls: config.listen.calls.map(|calls| calls.to_string()).unwrap_or_default(),
            },
            started_at: self.started_at(),
            anchors: u32::try_from(config.probe.anchors.len()).unwrap_or(u32::MAX),
        }
    }

    fn tasks(&self) -> Vec<Task> {
        let task = |status: crate::context::tasks::TaskStatus| Task {
            name: status.name.to_owned(),
            state: if status.running { "running" } else { "restarting" }.to_owned(),
            restarts: status.restarts,
            last_error: status.last_error,
        };
        let region = self.region().running().map(|facts| NodeFacts::tasks(&facts));
        let renamed = |one: Task| Task { name: format!("region/{}", one.name), ..one };
        let own = AgentFacts::tasks(self).statuses().into_iter().map(task);
        own.chain(region.into_iter().flatten().map(renamed)).collect()
    }

    fn readiness(&self) -> Vec<ReadinessPart> {
        let part = |part: HealthPart| ReadinessPart {
            name: part.part.to_owned(),
            ready: part.ready,
            detail: part.detail,
        };
        AgentFacts::readiness(self).into_iter().map(part).collect()
    }

    fn certificate_expires(&self) -> Option<Timestamp> {
        AgentFacts::certificate_expires(self)
    }

    fn certificate_problem(&self) -> Option<String> {
        AgentFacts::certificate_problem(self)
    }

    fn anchor_problem(&self) -> Option<String> {
        AgentFacts::anchor_problem(self)
    }

    fn xdp_fallbacks(&self) -> Vec<pb::XdpFallback> {
        let told = |XdpFallback { interface, reason, next_step }| pb::XdpFallback {
            interface,
            reason,
            next_step: next_step.to_owned(),
        };
        self.xdp().fallbacks().into_iter().map(told).collect()
    }

    fn decision_problem(&self) -> Option<String> {
        self.decision().problem()
    }

    fn xds_problems(&self) -> Vec<pb::XdsProblem> {
        self.xds().problems()
    }

    fn dns_providers(&self) -> Vec<pb::DnsProviderStatus> {
        self.providers().statuses()
    }

    fn identity_provider_problem(&self) -> Option<String> {
        Some(self.identity_provider().get()?.failure()?.problem)
    }

    fn audit_alteration(&self) -> Option<String> {
        crate::audit::scrub::latest(&self.replicas().audit, SystemClock.now())
    }

    fn sign_checkpoint(&self, checkpoint: AuditCheckpoint) -> Result<AuditCheckpoint, String> {
        self.signed(checkpoint)
    }

    fn checkpoint_problem(&self) -> Option<String> {
        self.checkpoint_problems().text()
    }

    fn disk_problem(&self) -> Option<String> {
        self.disk().and_then(Disk::problem)
    }

    fn indicator_problem(&self, slo: &holdfast_types::ResourceName) -> Option<String> {
        self.indicators().problem(slo)
    }

    fn for_newcomer(&self, address: IpAddr) -> holdfast_api::Newcomer {
        let own = crate::context::raft_config::listens(self.config())
            .and_then(|at| at.peer.parse::<SocketAddr>().ok());
        self.config().shared.for_newcomer(own.map(|own| own.ip()), address)
    }

    fn authority(&self) -> Result<holdfast_wire::ca::Authority, String> {
        crate::access::certificate_renewal::authority(self.config())
    }

    fn local_backups(&self) -> String {
        self.config().shared.local_backups.clone()
    }

    fn manual(&self) -> Option<String> {
        runbooks::runbook_base_url(self.config())
    }

    fn changes_refused(&self) -> Option<String> {
        AgentFacts::changes_refused(self)
    }

    /// A round trip is shorter than a heartbeat interval, or there would be no leader; and whoever missed a commit
    /// learns of it with the next heartbeat.
    fn group_times(&self) -> GroupTimes {
        let pace = self.group().pace();
        GroupTimes {
            election: pace.election_timeout(self.config().raft.election_max),
            round_trip: pace.timings.heartbeat,
            publish: pace.timings.heartbeat,
            doubt: self.longest_doubt(),
        }
    }

    fn probe_delay(&self, service: &holdfast_types::spec::Service) -> ProbeDelay {
        AgentFacts::probe_delay(self, service)
    }

    fn silent_after(&self) -> Duration {
        self.config().probe.silent_after
    }

    fn served(&self) -> Result<Arc<Answers>, String> {
        AgentFacts::served(self)
    }

    fn answers_of(&self, group: holdfast_types::GroupId) -> Option<Arc<Answers>> {
        AgentFacts::answers_of(self, group)
    }
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::PermissionsExt as _;

    use super::*;

    /// An agent that ends before it opens anything, because its account does not exist.
    const WITHOUT_ACCOUNT: &str = r#"
[node]
name = "eu-1"
data_dir = "data"
user = "no-such-account"
[listen]
peer = "127.0.0.1:7443"
api = "127.0.0.1:7444"
dns = ["127.0.0.1:5353"]
[cluster]
id = "prod-eu"
members = [{ name = "eu-1", region = "eu", peer = "127.0.0.1:7443", api = "127.0.0.1:7444" }]
[tls]
insecure_plaintext = true
"#;

    #[tokio::test(start_paused = true)]
    async fn dns_ends_soon_after_an_agent_is_told_to_stop_that_never_ends() {
        let (shutdown, dns_stop) = (CancellationToken::new(), CancellationToken::new());
        let ending = tokio::spawn(end_dns_in_time(shutdown.clone(), dns_stop.clone()));
        tokio::time::sleep(100 * LAST_ANSWERS).await;
        assert!(!dns_stop.is_cancelled(), "nobody told it to stop");
        let told = tokio::time::Instant::now();
        shutdown.cancel();
        dns_stop.cancelled().await;
        assert_eq!(told.elapsed().as_secs(), LAST_ANSWERS.as_secs());
        ending.await.expect("it ends");
    }

    #[tokio::test]
    async fn what_an_agent_writes_is_its_own_though_its_shell_lets_everybody_read() {
        let dir = tempfile::tempdir().expect("a directory");
        let file = dir.path().join("holdfast.toml");
        let config = AgentConfig::parse(WITHOUT_ACCOUNT, &file).expect("valid");
        let former = rustix::process::umask(Mode::WGRP | Mode::WOTH);
        let ended = run(config, Start::Alone, CancellationToken::new()).await;
        std::fs::write(&file, "hunter2").expect("it can be written");
        rustix::process::umask(former);
        assert!(matches!(ended, Err(AgentError::Privileges(_))), "{ended:?}");
        let mode = file.metadata().expect("it is there").permissions().mode();
        assert_eq!(mode & 0o777, 0o600);
    }
}
