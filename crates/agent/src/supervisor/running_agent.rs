//! A running agent: Raft group, audit log, prober, reporter and leader tasks, with injected I/O.
//!
//! Opens no sockets and no files outside the given storage, so production and simulation run the
//! same code. Components start in dependency order and stop in reverse.

use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;

use holdfast_audit::{AuditLog, AuditStore};
use holdfast_consensus::{Fatal, Group, GroupDeps, Groups, RaftRole, Storage};
use holdfast_dns::{AnswersSource, Notices, Notifier, NotifyRules, Publisher, Transfers};
use holdfast_probe::{AddressPolicy, Prober};
use holdfast_types::AgentId;
use holdfast_types::seam::{Clock, Entropy};
use holdfast_watch::WatchExt as _;
use holdfast_wire::peer::Wire;
use holdfast_wire::tls::ServerTls;
use tokio_util::sync::CancellationToken;

use crate::audit::writer::AuditWriter;
use crate::cluster::leader_step_down::LeaderStepDown;
use crate::cluster::replica_check::ReplicaChecker;
use crate::cluster::version_gate::UpgradeGate;
use crate::config::AgentConfig;
use crate::context::AgentContext;
use crate::context::peers::Peers;
use crate::context::raft_config::group_config;
use crate::context::tasks::Tasks;
use crate::failover::convergence::ConvergenceTracker;
use crate::failover::dns_publisher;
use crate::failover::isolation_check::IsolationCheck;
use crate::failover::probe_reports::heartbeats::Heartbeats;
use crate::failover::probe_reports::observer_sync::ObserverSync;
use crate::failover::probe_reports::receiver::ReportReceiver;
use crate::failover::probe_reports::reporter::Reporter;
use crate::failover::probe_reports::signing::ReportSigner;
use crate::failover::probe_runner::ProbeRunner;
use crate::failover::propagation_monitor::PropagationMonitor;
use crate::failover::writer_leases::LeaseRenewer;
use crate::recovery::drills::{DrillRunner, cuttable};
use crate::recovery::verify_step::Verifier;
use crate::supervisor::error::AgentError;
use crate::supervisor::peer_router::{Parts, PeerRouter};
use crate::supervisor::tiers::{GlobalTier, Tiers};
use crate::zones::secondary_zones::SecondaryZones;

/// Where the audit chain is kept.
#[derive(Debug, Clone)]
pub enum AuditStorage {
    /// In sled, in this directory.
    Directory(PathBuf),
    /// In a store that is given, written without a thread.
    Store(Arc<dyn AuditStore>),
}

/// The world, as an agent meets it.
pub struct AgentSeams {
    /// The way to other agents.
    pub wire: Arc<dyn Wire>,
    /// Wall time.
    pub clock: Arc<dyn Clock>,
    /// Randomness.
    pub entropy: Arc<dyn Entropy>,
    /// What probes.
    pub prober: Arc<dyn Prober>,
    /// Where the group stores.
    pub storage: Storage,
    /// Where the audit chain is kept.
    pub audit: AuditStorage,
    /// What happens when storage fails.
    pub fatal: Fatal,
    /// Where views go to be answered from.
    pub publisher: Publisher,
    /// What is answered from.
    pub answers: AnswersSource,
    /// The certificate whose key signs its votes; `None` without TLS.
    pub certificate: Option<ServerTls>,
}

fn build_probe_runner(
    config: &AgentConfig,
    seams: &AgentSeams,
    outlook: Arc<IsolationCheck>,
) -> Arc<ProbeRunner> {
    Arc::new(ProbeRunner::new(
        config.node.name.clone(),
        config.probe.scheduler_config(),
        seams.prober.clone(),
        seams.clock.clone(),
        outlook,
    ))
}

impl std::fmt::Debug for AgentSeams {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("AgentSeams").field("audit", &self.audit).finish_non_exhaustive()
    }
}

/// What plays together in the background.
struct ObserverParts {
    probing: Arc<ProbeRunner>,
    hub: Arc<ReportReceiver>,
    heartbeats: Arc<Heartbeats>,
    peers: Peers,
}

/// A running agent, without its sockets.
#[derive(Debug)]
pub struct RunningAgent {
    /// The group that it is in.
    pub group: Group,
    /// The audit log.
    pub audit: AuditLog,
    /// Its background tasks.
    pub tasks: Tasks,
    /// What it answers from.
    pub answers: AnswersSource,
    /// Heartbeat checks.
    pub(crate) heartbeats: Arc<Heartbeats>,
    /// What looks at the answers from outside.
    pub(crate) observatory: Arc<PropagationMonitor>,
    /// Its prober.
    pub(crate) probing: Arc<ProbeRunner>,
    /// What carries records to the audit log.
    pub(crate) bridge: AuditWriter,
    /// Which rules the members know.
    pub(crate) gate: Arc<UpgradeGate>,
    /// What takes the messages of its group.
    pub(crate) switchboard: Arc<PeerRouter>,
    /// What it knows of its other tier.
    pub(crate) tiers: Tiers,
    pub(crate) peers: Peers,
    /// Zones that primaries told other agents of.
    pub(crate) notices: Arc<Notices>,
    /// Whom it asks whether it is cut off.
    pub(crate) outlook: Arc<IsolationCheck>,
    /// Its part in drills.
    pub(crate) drilling: Arc<DrillRunner>,
}

async fn start_group(
    config: &AgentConfig,
    seams: &AgentSeams,
    bridge: &AuditWriter,
    failed: Option<&holdfast_consensus::StartError>,
) -> Result<Group, holdfast_consensus::StartError> {
    let group = group_config(config, seams.storage.clone());
    let seams = GroupDeps {
        wire: seams.wire.clone(),
        clock: seams.clock.clone(),
        entropy: seams.entropy.clone(),
        audit: Arc::new(bridge.clone()),
        fatal: seams.fatal.clone(),
    };
    match failed {
        None => Group::start(group, seams).await,
        Some(why) => Group::look_on(group, &seams, why.to_string(), why.needs_people()),
    }
}

/// Opens the audit log and starts the group. Errors: no store stays open.
async fn open_stores(
    config: &AgentConfig,
    seams: &AgentSeams,
    tasks: &Tasks,
    failed: Option<&holdfast_consensus::StartError>,
) -> Result<(AuditLog, AuditWriter, Group), AgentError> {
    let audit = open_audit(config, &seams.audit)?;
    let bridge = AuditWriter::new(audit.clone());
    let (carrier, carrying) = (bridge.clone(), tasks.cancel_token());
    tasks.supervise("audit-bridge", move || carrier.clone().run(carrying.clone()));
    match start_group(config, seams, &bridge, failed).await {
        Ok(group) => Ok((audit, bridge, group)),
        Err(error) => {
            // Whoever tries again needs the store.
            tasks.cancel_token().cancel();
            tasks.ended().await;
            Err(AgentError::Group(error))
        }
    }
}

impl RunningAgent {
    /// Starts everything. Errors: the group or the audit store cannot be opened; nothing runs then.
    pub async fn start(config: &AgentConfig, seams: AgentSeams) -> Result<Self, AgentError> {
        Self::begin(config, seams, None, None).await
    }

    /// As [`RunningAgent::start`], where that failed with this error: the agent takes part in nothing, its API says
    /// why, and DNS goes on with what the others decide.
    pub(crate) async fn look_on(
        config: &AgentConfig,
        seams: AgentSeams,
        failed: &holdfast_consensus::StartError,
    ) -> Result<Self, AgentError> {
        Self::begin(config, seams, Some(failed), None).await
    }

    /// Starts a tier: the region's under `global`, else the global one.
    pub(crate) async fn begin(
        config: &AgentConfig,
        mut seams: AgentSeams,
        failed: Option<&holdfast_consensus::StartError>,
        global: Option<GlobalTier>,
    ) -> Result<Self, AgentError> {
        if let Some(barrier) = &config.barrier {
            barrier.wrap(&mut seams.wire, &mut seams.prober);
        }
        let (tasks, cut) = (Tasks::new(CancellationToken::new()), cuttable(&mut seams.wire));
        let (audit, bridge, group) = open_stores(config, &seams, &tasks, failed).await?;
        let id = config.node.id;
        let peers = Peers::new(config.cluster.id.clone(), id, group.clone(), seams.wire.clone());
        let anchors = config.probe.anchors.clone();
        let outlook = Arc::new(IsolationCheck::new(group.clone(), peers.clone(), anchors));
        let probing = build_probe_runner(config, &seams, outlook.clone());
        let silent_after = config.probe.silent_after;
        let hub = Arc::new(ReportReceiver::new(
            id,
            group.clone(),
            peers.clone(),
            probing.clone(),
            silent_after,
        ));
        let heartbeats = Arc::new(Heartbeats::new(id, group.clone(), peers.clone(), hub.clone()));
        let notices = Arc::<Notices>::default();
        let observatory = Arc::new(PropagationMonitor::new(config, group.clone(), peers.clone()));
        let switchboard = switchboard_of(config, &group);
        let (chain, carrier) = (audit.clone(), bridge.clone());
        let replicas = Arc::new(ReplicaChecker::new(group.clone(), chain, carrier, peers.clone()));
        let global_group = global.as_ref().map(|tier| tier.group.clone());
        let gate = Arc::new(UpgradeGate::new(replicas.clone(), global_group));
        let drilling = DrillRunner::begin(
            config,
            &tasks,
            &group,
            &peers,
            observatory.clone(),
            probing.clone(),
            cut,
        );
        drilling.start_dns_outage_injector(&tasks, seams.answers.clone());
        switchboard.connect(Parts {
            hub: hub.clone(),
            confirm: probing.clone(),
            heartbeats: heartbeats.clone(),
            replicas,
            group: group.clone(),
            observatory: observatory.clone(),
            notices: notices.clone(),
            drilling: drilling.clone(),
        });
        let agent = Self {
            tiers: Tiers::new(global, &seams),
            group,
            audit,
            tasks,
            answers: seams.answers,
            heartbeats: heartbeats.clone(),
            observatory,
            probing: probing.clone(),
            bridge,
            gate,
            switchboard,
            peers: peers.clone(),
            notices,
            outlook,
            drilling,
        };
        let cast = ObserverParts { probing, hub, heartbeats, peers };
        agent.begin_observing(config, &cast, seams.certificate, &seams.clock);
        agent.begin_duties(cast, id);
        agent.begin_features(config, seams.publisher, seams.clock, seams.prober);
        Ok(agent)
    }

    /// Starts DNS publishing, leases, and the tasks that join this agent to its cluster and region.
    fn begin_features(
        &self,
        config: &AgentConfig,
        publisher: Publisher,
        clock: Arc<dyn Clock>,
        prober: Arc<dyn Prober>,
    ) {
        let id = config.node.id;
        dns_publisher::begin(&self.tasks, id, &self.group, &publisher, &config.node.data_dir);
        crate::failover::stale_answers::begin(&self.tasks, &self.group, config, &publisher);
        let context = self.context();
        LeaseRenewer::begin(&context, config, publisher, clock);
        crate::failover::endpoint_resolver::begin(&self.tasks, &self.group, id, prober);
        crate::cluster::member_roles::begin(&self.tasks, &self.group, config);
        crate::regions::zone_migration::begin(&context, config);
        self.begin_feed(config);
        crate::regions::config_sync::begin(&context, config);
        crate::cluster::bootstrap::begin(&context, config);
        crate::regions::membership::begin(&context, config);
        self.enter(&config.node.region);
    }

    /// Returns the handles that features need to start their tasks.
    pub(crate) fn context(&self) -> AgentContext {
        AgentContext {
            group: self.group.clone(),
            global: self.global().map(|tier| tier.group.clone()),
            audit: self.audit.clone(),
            tasks: self.tasks.clone(),
            answers: self.answers.clone(),
        }
    }

    /// Ends everything in good order: tasks end, leadership is handed over, the audit log settles.
    pub async fn stop(self) {
        self.tasks.cancel_token().cancel();
        self.tasks.ended().await;
        self.group.shutdown().await;
        self.leave();
        let settled = match self.bridge.drain().await {
            Ok(()) => self.audit.settle().await.map(drop),
            Err(halted) => Err(halted),
        };
        if let Err(halted) = settled {
            tracing::error!(
                reason = halted.reason,
                "cannot flush the audit log; peers hold its records"
            );
        }
    }

    fn begin_observing(
        &self,
        config: &AgentConfig,
        cast: &ObserverParts,
        certificate: Option<ServerTls>,
        clock: &Arc<dyn Clock>,
    ) {
        let signer = certificate.map(|certificate| ReportSigner {
            cluster: config.cluster.id.clone(),
            group: self.group.id(),
            region: config.node.region.clone(),
            certificate,
            clock: clock.clone(),
        });
        let reporter = Arc::new(Reporter {
            agent: config.node.id,
            boot: self.group.boot(),
            digest: cast.probing.digest(),
            group: self.group.clone(),
            peers: cast.peers.clone(),
            hub: cast.hub.clone(),
            every: config.probe.report_every,
            sequence: Arc::default(),
            signer,
        });
        let (probing, token) = (cast.probing.clone(), self.tasks.cancel_token());
        let probes = config.node.roles.prober;
        self.tasks.supervise("probe", move || probing.clone().run(probes, token.clone()));
        let token = self.tasks.cancel_token();
        self.tasks.supervise("report", move || reporter.clone().run(token.clone()));
    }

    fn begin_duties(&self, cast: ObserverParts, id: AgentId) {
        let ObserverParts { hub, heartbeats, probing, .. } = cast;
        let token = self.tasks.cancel_token();
        let watching = hub.clone();
        self.tasks.supervise("silence", move || watching.clone().watch_silence(token.clone()));
        let token = self.tasks.cancel_token();
        self.tasks.supervise("heartbeats", move || heartbeats.clone().run(token.clone()));
        let roster = Arc::new(ObserverSync { agent: id, group: self.group.clone() });
        let token = self.tasks.cancel_token();
        self.tasks.supervise("roster", move || roster.clone().run(token.clone()));
        let (gate, token) = (self.gate.clone(), self.tasks.cancel_token());
        self.tasks.supervise("gate", move || gate.clone().run(token.clone()));
        let replicas = self.gate.replicas.clone();
        crate::cluster::leader_placement::begin(&self.tasks, replicas.clone(), probing);
        let succession = Arc::new(LeaderStepDown { replicas: replicas.clone(), hub });
        let token = self.tasks.cancel_token();
        self.tasks.supervise("succession", move || succession.clone().run(token.clone()));
        let (comparing, token) = (replicas.clone(), self.tasks.cancel_token());
        self.tasks.supervise("compare", move || comparing.clone().compare(token.clone()));
        let token = self.tasks.cancel_token();
        self.tasks.supervise("fill", move || replicas.clone().fill(token.clone()));
    }

    /// Tells other servers of changes of zones, from the addresses that DNS answers at. Whoever leads does, and whoever
    /// knows of no leader.
    pub fn begin_notifying(
        &self,
        transfers: &Arc<Transfers>,
        from: &[SocketAddr],
        policy: &AddressPolicy,
    ) {
        let policy = policy.clone();
        let (transfers, answers) = (transfers.clone(), self.answers.clone());
        let (from, status) = (from.to_vec(), self.group.status());
        let token = self.tasks.cancel_token();
        self.tasks.supervise("notify", move || {
            let status = status.clone();
            let duty = move || {
                status.read(|status| {
                    status.role == RaftRole::Leader || status.leader.is_none() || !status.quorum_ok
                })
            };
            let (transfers, answers) = (transfers.clone(), answers.clone());
            let (from, token, policy) = (from.clone(), token.clone(), policy.clone());
            let allowed = move |ip| policy.check(ip).map_err(|denial| denial.to_string());
            let rules = NotifyRules { duty: Box::new(duty), allowed: Box::new(allowed) };
            async move { Notifier::new(transfers, answers, &from, rules).await.run(token).await }
        });
    }

    /// Copies zones from their primaries while this agent leads, and tells the leader of their notices where it does not.
    /// Asks from the addresses that DNS answers at.
    pub fn begin_copying(
        &self,
        transfers: &Arc<Transfers>,
        from: &[SocketAddr],
        entropy: Arc<dyn Entropy>,
        policy: &AddressPolicy,
    ) {
        let copies = SecondaryZones {
            policy: policy.clone(),
            group: self.group.clone(),
            peers: self.peers.clone(),
            transfers: transfers.clone(),
            from: from.into(),
            entropy,
            notices: self.notices.clone(),
        };
        let token = self.tasks.cancel_token();
        self.tasks.supervise("copy", move || copies.clone().run(token.clone()));
    }

    /// Follows changed answers outside while this agent leads.
    pub fn begin_converging(&self, clock: Arc<dyn Clock>) {
        let (group, outside) = (self.group.clone(), self.observatory.clone());
        let verifier = Verifier { group: group.clone(), outside: outside.clone() };
        let token = self.tasks.cancel_token();
        self.tasks.supervise("verify", move || verifier.clone().run(token.clone()));
        let convergences = ConvergenceTracker { group, outside, clock };
        let token = self.tasks.cancel_token();
        self.tasks.supervise("converge", move || convergences.clone().run(token.clone()));
    }
}

fn switchboard_of(config: &AgentConfig, group: &Group) -> Arc<PeerRouter> {
    let groups = Groups::default();
    groups.insert(group.clone());
    Arc::new(PeerRouter::new(config.cluster.id.clone(), config.node.id, groups))
}

fn open_audit(config: &AgentConfig, storage: &AuditStorage) -> Result<AuditLog, AgentError> {
    let audit_config = holdfast_audit::Config {
        group: config.cluster.group,
        has_run: matches!(storage, AuditStorage::Directory(dir) if dir.with_file_name("raft").exists()),
        ..holdfast_audit::Config::default()
    };
    let (log, opened) = match storage {
        AuditStorage::Directory(dir) => AuditLog::open(dir, &audit_config),
        AuditStorage::Store(store) => AuditLog::synchronous(store.clone(), &audit_config),
    }
    .map_err(AgentError::Audit)?;
    if let Some(repair) = opened.repaired {
        tracing::error!(reason = repair.reason, moved_to = ?repair.moved_to, "the audit store is being rebuilt from peers");
    }
    Ok(log)
}
