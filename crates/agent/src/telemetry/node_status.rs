//! Local node status for `/readyz`, `cluster status` and `doctor`.

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use holdfast_audit::{AuditCheckpoint, AuditLog, Health};
use holdfast_consensus::{Group, GroupStatus, RaftRole};
use holdfast_dns::{AnswersSource, Geo, OnDisk, Parts as DnsParts, Unsignable, XdpStatus};
use holdfast_failover::answers::Answers;
use holdfast_failover::decision::{Basis, BlockReason};
use holdfast_failover::quorum::Verdict;
use holdfast_failover::recovery_time::ProbeDelay;
use holdfast_failover::status::ServiceStatus;
use holdfast_oidc::Issuers;
use holdfast_probe::{LONGEST_DOUBT, Sentinels as _};
use holdfast_state::view::CopyStatus;
use holdfast_types::Timestamp;
use holdfast_types::spec::Service;
use holdfast_types::time::spelled;
use holdfast_types::zone::copied::Problem;
use holdfast_watch::WatchExt as _;

use crate::access::certificate_reload::CertificateReloader;
use crate::audit::checkpoints::{self, CheckpointProblems};
use crate::cluster::quorum_margin::quorum_margin;
use crate::cluster::replica_check::ReplicaChecker;
use crate::config::AgentConfig;
use crate::context::disk_space::Disk;
use crate::context::readiness::HealthPart;
use crate::context::tasks::Tasks;
use crate::failover::isolation_check::IsolationCheck;
use crate::failover::offline::OfflineHandler;
use crate::failover::probe_demand::ProbeDemandCache;
use crate::integrations::listener_status::ListenerStatus;
use crate::integrations::providers::Providers;
use crate::integrations::xds::XdsStatus;
use crate::monitoring::slo::Indicators;
use crate::telemetry::region_status::RegionTierStatus;

/// How long the last-known-good file may lack what is served before people are told.
const FILE_PATIENCE: Duration = Duration::from_secs(10);
/// So many zones that cannot be signed are named.
const MOST_TOLD: usize = 5;

fn is_undecidable(status: &ServiceStatus) -> bool {
    status.endpoints.iter().any(|one| one.stale || one.verdict == Verdict::Unknown)
}

/// What this node knows of itself. Clones share it.
#[derive(Debug, Clone)]
pub struct AgentFacts {
    sources: Arc<StatusSources>,
    checkpoint_problems: Arc<CheckpointProblems>,
    xds: Arc<XdsStatus>,
    probe_demand: Arc<ProbeDemandCache>,
    identity_provider: Arc<OnceLock<Issuers>>,
}

/// What facts are made of.
#[derive(Debug)]
pub(crate) struct StatusSources {
    /// The configuration.
    pub(crate) config: AgentConfig,
    /// The background tasks.
    pub(crate) tasks: Tasks,
    /// The group.
    pub(crate) group: Group,
    /// This replica, held against the others.
    pub(crate) replicas: Arc<ReplicaChecker>,
    /// Whom this node asks whether it is cut off.
    pub(crate) outlook: Arc<IsolationCheck>,
    /// The audit log.
    pub(crate) audit: AuditLog,
    /// What DNS serves.
    pub(crate) answers: AnswersSource,
    /// Where DNS is answered.
    pub(crate) dns: Vec<SocketAddr>,
    /// What of DNS runs; `None` where it is not served.
    pub(crate) dns_parts: Option<DnsParts>,
    /// The file from which DNS answers after a restart; `None` where it is not served.
    pub(crate) dns_file: Option<OnDisk>,
    /// Where clients of DNS are.
    pub(crate) geo: Geo,
    /// How the interfaces of `dns.xdp` stand.
    pub(crate) xdp: XdpStatus,
    /// When the process started.
    pub(crate) started_at: Timestamp,
    /// The agent's certificate; `None` in plaintext.
    pub(crate) certificate: Option<Arc<CertificateReloader>>,
    /// What came of the questions to Prometheus.
    pub(crate) indicators: Indicators,
    /// The DNS providers that it keeps in sync.
    pub(crate) providers: Providers,
    /// The listeners of the decision URL and the agent check.
    pub(crate) decision: ListenerStatus,
    /// What knows the lanes of DNS.
    pub(crate) waits: Option<crate::regions::answer_feed::AppliedWaiter>,
    /// Its offline orders and its spool.
    pub(crate) offline: OfflineHandler,
    /// The region tier below this one.
    pub(crate) region: RegionTierStatus,
}

impl AgentFacts {
    /// Facts of these sources.
    pub(crate) fn new(sources: StatusSources) -> Self {
        Self {
            sources: Arc::new(sources),
            checkpoint_problems: Arc::default(),
            xds: Arc::default(),
            probe_demand: Arc::default(),
            identity_provider: Arc::default(),
        }
    }

    /// What knows the lanes of DNS.
    pub(crate) fn waits(&self) -> Option<crate::regions::answer_feed::AppliedWaiter> {
        self.sources.waits.clone()
    }

    /// Where clients of DNS are.
    pub(crate) fn geo(&self) -> &Geo {
        &self.sources.geo
    }

    /// How the interfaces of `dns.xdp` stand.
    pub(crate) fn xdp(&self) -> &XdpStatus {
        &self.sources.xdp
    }

    /// The configuration.
    pub fn config(&self) -> &AgentConfig {
        &self.sources.config
    }

    /// The background tasks.
    pub fn tasks(&self) -> &Tasks {
        &self.sources.tasks
    }

    /// What DNS serves.
    pub fn answers(&self) -> &AnswersSource {
        &self.sources.answers
    }

    /// Where DNS is answered.
    pub fn dns(&self) -> &[SocketAddr] {
        &self.sources.dns
    }

    /// When the process started.
    pub fn started_at(&self) -> Timestamp {
        self.sources.started_at
    }

    /// When the certificate ends.
    pub fn certificate_expires(&self) -> Option<Timestamp> {
        self.sources.certificate.as_ref().map(|certificate| certificate.expires())
    }

    /// What is wrong with the certificate or with newer files.
    pub fn certificate_problem(&self) -> Option<String> {
        self.sources.certificate.as_ref()?.problem()
    }

    /// Signs a checkpoint with the certificate in use; without TLS it stays as it is.
    pub(crate) fn signed(&self, checkpoint: AuditCheckpoint) -> Result<AuditCheckpoint, String> {
        checkpoints::signed(checkpoint, self.sources.certificate.as_deref())
    }

    /// The listeners of the decision URL and the agent check.
    pub(crate) fn decision(&self) -> &ListenerStatus {
        &self.sources.decision
    }

    /// Why xDS clients do not follow this agent.
    pub(crate) fn xds(&self) -> &Arc<XdsStatus> {
        &self.xds
    }

    /// The identity provider, which is set when the API starts.
    pub(crate) fn identity_provider(&self) -> &OnceLock<Issuers> {
        &self.identity_provider
    }

    /// Why stores did not take the last checkpoint.
    pub(crate) fn checkpoint_problems(&self) -> &Arc<CheckpointProblems> {
        &self.checkpoint_problems
    }

    /// This replica, with its audit log.
    pub(crate) fn replicas(&self) -> &ReplicaChecker {
        &self.sources.replicas
    }

    /// Which anchors do not answer; `None` where all do.
    pub fn anchor_problem(&self) -> Option<String> {
        self.sources.outlook.problem()
    }

    /// For how long failures are in doubt at the most, where they wait for an anchor or an agent elsewhere.
    pub(crate) fn longest_doubt(&self) -> Duration {
        if self.sources.outlook.anchored() { LONGEST_DOUBT } else { Duration::ZERO }
    }

    /// How long the probes of a service can wait for other probes.
    pub(crate) fn probe_delay(&self, service: &Service) -> ProbeDelay {
        let view = self.sources.group.view().current();
        self.probe_demand.delay(self.sources.config.probe.scheduler_config(), &view, service)
    }

    /// What came of the questions to Prometheus.
    pub(crate) fn indicators(&self) -> &Indicators {
        &self.sources.indicators
    }

    /// The DNS providers that it keeps in sync.
    pub(crate) fn providers(&self) -> &Providers {
        &self.sources.providers
    }

    /// Its offline orders and its spool.
    pub(crate) fn offline(&self) -> &OfflineHandler {
        &self.sources.offline
    }

    /// The group.
    pub(crate) fn group(&self) -> &Group {
        &self.sources.group
    }

    /// Whether the audit store takes no records.
    pub(crate) fn audit_halted(&self) -> bool {
        matches!(self.sources.audit.health(), Health::Halted { .. })
    }

    /// Why the leader refuses changes; `None` if it takes them.
    pub(crate) fn changes_refused(&self) -> Option<String> {
        self.sources.replicas.changes_refused()
    }

    /// The disk of the data directory; `None` where that cannot be read.
    pub(crate) fn disk(&self) -> Option<Disk> {
        Disk::of(&self.sources.config.node.data_dir).ok()
    }

    /// Which parts are ready. Serving DNS and being in quorum are different answers.
    pub fn readiness(&self) -> Vec<HealthPart> {
        let dns = [self.dns_part(), self.file_part(), self.signing_part()];
        let certificate = self.sources.certificate.as_ref().map(|one| certificate_part(one));
        let quorum = self.sources.group.status().read(quorum_part);
        let others = [quorum, self.replica_part(), self.audit_part(), self.tasks_part()];
        let halted = self.sources.group.status().read(|status| status.halted.clone());
        let region = self.sources.region.parts(halted.as_deref());
        let bound = self.sources.config.dns.stale_after;
        let fresh = bound.map(|bound| {
            crate::failover::stale_answers::part(bound, self.sources.answers.is_overdue())
        });
        let parts = dns.into_iter().chain(fresh).chain(certificate).chain(others).chain(region);
        parts.chain(crate::cluster::bootstrap::readiness(&self.sources.group)).collect()
    }

    /// What DNS answers from. Errors: why it answers SERVFAIL to every question.
    pub(crate) fn served(&self) -> Result<Arc<Answers>, String> {
        let served = self.sources.answers.served();
        served.map(|served| Arc::clone(served.answers())).ok_or_else(|| self.dns_part().detail)
    }

    /// What DNS has of a group, whether it answers from that or not.
    pub(crate) fn answers_of(&self, group: holdfast_types::GroupId) -> Option<Arc<Answers>> {
        Some(Arc::clone(self.sources.answers.of_group(group)?.current()?.answers()))
    }

    fn dns_part(&self) -> HealthPart {
        let answers = &self.sources.answers;
        if answers.is_suspended() {
            let detail = "a drill has stopped DNS on this agent; see `holdfast drill list`";
            return HealthPart { part: "dns", ready: false, detail: detail.into() };
        }
        let served = answers.served();
        // A removed agent has answers, and keeps them to itself.
        let is_withheld = served.is_none() && answers.current().is_some();
        let group = &self.sources.group;
        if sends_servfail(is_withheld, group.is_dismissed().then(|| group.id())) {
            let detail = "this agent is no longer in the Raft group, and answers SERVFAIL so that \
                 resolvers try other agents";
            return HealthPart { part: "dns", ready: false, detail: detail.into() };
        }
        let parts = self.sources.dns_parts.as_ref();
        dns_part(served.map(|served| served.position().index), parts)
    }

    fn file_part(&self) -> HealthPart {
        let file = self.sources.dns_file.as_ref();
        file_part(file.map(|file| (file.behind(), file.failure())))
    }

    fn signing_part(&self) -> HealthPart {
        let ahead = self.sources.group.clock_ahead();
        let ahead = self.sources.answers.signs_early(ahead).then_some(ahead);
        signing_part(&self.sources.answers.unsignable(), ahead)
    }

    /// Counts the services for whoever reads the metrics next: all, those of which nothing is up, and those whose failure
    /// could not be decided: without a quorum all, else those on which too few observers have an opinion. Counts the copied
    /// zones that no primary renews, and the voters that the group can spare. Measures the last-known-good file, the disk
    /// and the certificate as well.
    pub(crate) fn measure(&self) {
        if let Some(disk) = self.disk() {
            disk.measure();
        }
        if let Some(file) = &self.sources.dns_file {
            file.measure();
        }
        self.sources.certificate.iter().for_each(|certificate| certificate.measure());
        if let Some(expires) = self.certificate_expires() {
            metrics::gauge!("holdfast_certificate_expiry_timestamp_seconds")
                .set((expires.0 / 1000) as f64);
        }
        self.measure_group();
        self.sources.region.measure();
    }

    /// The region tier below this one.
    pub(crate) fn region(&self) -> &RegionTierStatus {
        &self.sources.region
    }

    /// Sets the gauges that each group has.
    pub(crate) fn measure_group(&self) {
        let view = self.sources.group.view().current();
        let fails = |copy: &CopyStatus| Problem::of(copy.stale.as_deref()).failure.is_some();
        let failing = view.copies.values().filter(|copy| fails(copy)).count();
        metrics::gauge!("holdfast_zone_copies_failing").set(failing as f64);
        metrics::gauge!("holdfast_zones_frozen").set(view.ownership.releases.len() as f64);
        let (mut all_down, mut rerouted, mut undecidable, mut brakes) =
            (0_u32, 0_u32, 0, Vec::<BlockReason>::new());
        // One walk, which takes long among many services.
        holdfast_dns::beside_other_tasks(|| {
            for status in view.services.values() {
                all_down += u32::from(status.selection.basis == Basis::AllDown);
                rerouted += u32::from(!status.rerouting.routes.is_empty());
                undecidable += usize::from(is_undecidable(status));
                brakes.extend(status.blocked.as_ref().map(|blocked| blocked.reason));
            }
        });
        metrics::gauge!("holdfast_services").set(view.services.len() as f64);
        metrics::gauge!("holdfast_services_all_down").set(all_down);
        metrics::gauge!("holdfast_services_rerouted").set(rerouted);
        for reason in BlockReason::ALL {
            let held = brakes.iter().filter(|brake| **brake == reason).count();
            metrics::gauge!("holdfast_services_blocked", "reason" => reason.label())
                .set(held as f64);
        }
        metrics::gauge!("holdfast_dns_answers_stale")
            .set(u8::from(self.sources.answers.is_overdue()));
        let status = self.sources.group.status().current();
        let undecidable = if status.quorum_ok { undecidable } else { view.services.len() };
        metrics::gauge!("holdfast_services_undecidable").set(undecidable as f64);
        metrics::gauge!("holdfast_quorum_margin")
            .set(f64::from(quorum_margin(&status, &view.agents)));
    }

    fn replica_part(&self) -> HealthPart {
        let status = self.sources.group.status().current();
        let applied = status.applied;
        // Why one that has stopped is behind is told with the quorum.
        let own = (self.sources.group.generation(), applied);
        let overdue = self.sources.replicas.lag.overdue(own).filter(|_| status.halted.is_none());
        let detail = match overdue {
            None => format!("applied up to index {applied}"),
            Some((index, waited)) => format!(
                "replication is lagging: index {applied} is applied here, and others applied \
                 {index} {} s ago; its log may say why, and a restart of this agent is safe",
                waited.as_secs()
            ),
        };
        HealthPart { part: "replica", ready: overdue.is_none(), detail }
    }

    fn audit_part(&self) -> HealthPart {
        let head = self.sources.audit.head();
        let (ready, detail) = match self.sources.audit.health() {
            Health::Writable => (true, format!("{} records", head.length)),
            Health::Backfilling { missing } => (
                true,
                format!("fetching audit records {}..{} from peers", missing.start(), missing.end()),
            ),
            Health::Halted { reason, .. } => {
                (false, format!("halted: {reason}; changes are refused"))
            }
        };
        HealthPart { part: "audit", ready, detail }
    }

    fn tasks_part(&self) -> HealthPart {
        let stopped: Vec<&str> = self
            .sources
            .tasks
            .statuses()
            .iter()
            .filter(|task| !task.running)
            .map(|task| task.name)
            .collect();
        let ready = stopped.is_empty();
        let detail =
            if ready { "all run".into() } else { format!("not running: {}", stopped.join(", ")) };
        HealthPart { part: "tasks", ready, detail }
    }
}

/// Whether DNS refuses every question, or is about to, on an agent that a group may have left out.
///
/// Only the global group silences an agent. The feed brings the answers of a region's group that goes on without it.
fn sends_servfail(is_withheld: bool, left_out_by: Option<holdfast_types::GroupId>) -> bool {
    is_withheld || left_out_by.is_some_and(|group| !group.is_regional())
}

fn quorum_part(status: &GroupStatus) -> HealthPart {
    if let Some(reason) = &status.halted {
        let detail = format!("the Raft group has stopped on this agent: {reason}");
        return HealthPart { part: "quorum", ready: false, detail };
    }
    let term = status.term;
    let detail = match (status.leader, status.quorum_ok) {
        (Some(leader), true) => format!("agent {leader} leads in term {term}"),
        (Some(leader), false) if status.role == RaftRole::Leader => {
            format!("agent {leader} led in term {term}, and no quorum responds")
        }
        (Some(leader), false) => {
            format!("this agent cannot reach agent {leader}, which led in term {term}")
        }
        (None, _) => "this agent reaches no leader: DNS continues, changes are refused".into(),
    };
    HealthPart { part: "quorum", ready: status.leader.is_some() && status.quorum_ok, detail }
}

fn certificate_part(certificate: &CertificateReloader) -> HealthPart {
    let (expires, ended) = (certificate.expires(), certificate.has_ended());
    let revoked = certificate.is_revoked();
    let detail = match ended {
        false if revoked => "it is revoked: issue a new one with `holdfast ca renew`".to_owned(),
        false => format!("valid until {expires}"),
        true => format!(
            "it expired {expires}, and other agents refuse new connections: issue a new one with \
             `holdfast ca renew`"
        ),
    };
    HealthPart { part: "certificate", ready: !ended && !revoked, detail }
}

/// What an agent says that does not run, and why, while DNS goes on from its last view.
pub(crate) fn stopped(served: Option<u64>, parts: Option<&DnsParts>, why: &str) -> Vec<HealthPart> {
    let detail = format!("this agent is not running and will retry: {why}");
    vec![dns_part(served, parts), HealthPart { part: "quorum", ready: false, detail }]
}

fn dns_part(served: Option<u64>, parts: Option<&DnsParts>) -> HealthPart {
    let ended = parts.map(DnsParts::ended).unwrap_or_default();
    let detail = match served {
        _ if !ended.is_empty() => {
            format!("stopped by a fault: {}; see the log, and restart this agent", ended.join(", "))
        }
        Some(index) => format!("answers from index {index}"),
        None => "nothing to answer from yet: no cluster state and no last-known-good file".into(),
    };
    HealthPart { part: "dns", ready: served.is_some() && ended.is_empty(), detail }
}

/// Whether DNS would answer after a restart as it does now: for how long the file has lacked what is served, and why.
fn file_part(file: Option<(Duration, Option<String>)>) -> HealthPart {
    let (ready, detail) = match file {
        None => (true, "dns is not served here".to_owned()),
        Some((behind, _)) if behind < FILE_PATIENCE => (true, "up to date".to_owned()),
        Some((behind, failure)) => {
            let why = failure.unwrap_or_else(|| "the write to disk is stalled".to_owned());
            let detail = format!(
                "the file has been out of date for {} s, so a restart without a quorum would \
                 serve older answers: {why}",
                behind.as_secs()
            );
            (false, detail)
        }
    };
    HealthPart { part: "last-known-good", ready, detail }
}

/// Zones that are signed, and whose signed answers this agent refuses; or its clock is so far ahead that nobody takes them.
fn signing_part(unsignable: &[Unsignable], ahead: Option<Duration>) -> HealthPart {
    if let (true, Some(ahead)) = (unsignable.is_empty(), ahead) {
        let detail = format!(
            "this agent's clock is {} ahead of the others', so its signatures are not valid yet; check its time \
             synchronisation (timedatectl, chronyc tracking)",
            spelled(ahead)
        );
        return HealthPart { part: "signing", ready: false, detail };
    }
    let told =
        unsignable.iter().take(MOST_TOLD).map(|Unsignable { zone, why }| format!("{zone}: {why}"));
    let told: Vec<String> = told.collect();
    let next: BTreeSet<&str> =
        unsignable.iter().map(|unsignable| unsignable.why.next_step()).collect();
    let next: Vec<&str> = next.into_iter().collect();
    let ready = unsignable.is_empty();
    let more = match unsignable.len().saturating_sub(MOST_TOLD) {
        0 => String::new(),
        more => format!("; and {more} more"),
    };
    let detail = match ready {
        true => "this agent has the keys of all signed zones".into(),
        false => {
            format!("signed answers are refused: {}{more}; {}", told.join("; "), next.join("; "))
        }
    };
    HealthPart { part: "signing", ready, detail }
}

#[cfg(test)]
mod tests {
    use holdfast_dns::{DnsConfig, DnsServer, UnsignableReason, channel};
    use holdfast_types::{AgentId, DnsName};
    use tokio_util::sync::CancellationToken;

    use super::*;
    use crate::context::clock::SystemClock;

    #[tokio::test]
    async fn dns_is_ready_while_it_has_a_view_and_all_its_parts_run() {
        let stop = CancellationToken::new();
        let listen = vec!["127.0.0.1:0".parse().expect("an address")];
        let config = DnsConfig { listen, threads: 1, ..DnsConfig::default() };
        let server = DnsServer::start(config, channel().1, Arc::new(SystemClock), stop.clone());
        let server = server.await.expect("starts");
        let parts = server.parts().clone();
        assert!(dns_part(Some(7), Some(&parts)).ready && dns_part(Some(7), None).ready);
        assert!(!dns_part(None, Some(&parts)).ready);
        stop.cancel();
        server.stopped().await;
        let part = dns_part(Some(7), Some(&parts));
        assert!(!part.ready);
        for name in ["dns-udp-0", "dns-tcp", "tcp at 127.0.0.1"] {
            assert!(part.detail.contains(name), "{name} is not in {}", part.detail);
        }
    }

    #[test]
    fn an_agent_that_only_its_region_left_out_claims_no_servfail() {
        let (global, region) = (holdfast_types::GroupId::GLOBAL, holdfast_types::GroupId(2));
        assert!(!sends_servfail(false, Some(region)) && !sends_servfail(false, None));
        assert!(sends_servfail(false, Some(global)) && sends_servfail(true, Some(region)));
    }

    #[test]
    fn an_agent_without_a_quorum_says_whom_it_does_not_hear() {
        let told = |leader, role| {
            let part = quorum_part(&GroupStatus { leader, role, term: 4, ..Default::default() });
            assert!(!part.ready);
            part.detail
        };
        let leader = Some(AgentId(2));
        assert!(told(leader, RaftRole::Follower).contains("cannot reach agent 2"));
        assert!(told(leader, RaftRole::Leader).contains("no quorum responds"));
        assert!(told(None, RaftRole::Candidate).contains("reaches no leader"));
    }

    #[test]
    fn a_file_that_stays_behind_is_told_with_the_consequence_and_the_reason() {
        let full = Some("no space left".to_owned());
        assert!(file_part(None).ready && file_part(Some((Duration::ZERO, None))).ready);
        assert!(file_part(Some((Duration::from_secs(2), full.clone()))).ready, "it is tried again");
        for (failure, why) in [(full, "no space left"), (None, "is stalled")] {
            let part = file_part(Some((Duration::from_secs(12), failure)));
            assert!(!part.ready);
            for told in ["for 12 s", "older answers", why] {
                assert!(part.detail.contains(told), "{told} is not in {}", part.detail);
            }
        }
    }

    #[test]
    fn zones_that_cannot_be_signed_are_named_with_the_reason_and_the_next_step() {
        assert!(signing_part(&[], None).ready);
        let early = signing_part(&[], Some(Duration::from_secs(450_000)));
        assert!(!early.ready && early.detail.contains("5d05h ahead"), "{}", early.detail);
        let name = |number| DnsName::new(&format!("z{number}.test")).expect("a name");
        let key = |number| Unsignable {
            zone: name(number),
            why: UnsignableReason::Key("no key opens it".into()),
        };
        let mut unsignable: Vec<Unsignable> = (0..7).map(key).collect();
        let part = signing_part(&unsignable, None);
        assert!(!part.ready);
        for told in ["z0.test: no key opens it", "and 2 more", "[secrets] keys"] {
            assert!(part.detail.contains(told), "{told} is not in {}", part.detail);
        }
        assert!(!part.detail.contains("chronyc"));
        unsignable[0].why = UnsignableReason::Clock { behind: Duration::from_secs(450_000) };
        let part = signing_part(&unsignable, None);
        for told in ["z0.test: this agent's clock is 5d05h behind", "chronyc", "[secrets] keys"] {
            assert!(part.detail.contains(told), "{told} is not in {}", part.detail);
        }
    }
}
