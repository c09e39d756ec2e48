//! Carries out one probe under a deadline, and turns its result into a sample.
//!
//! The deadline counts only the time that the endpoint had. Names are resolved before it begins.
//! Time that this machine lost ([`Pace`]) is added, up to [`MAX_STRETCH`] times the timeout.

use std::net::IpAddr;
use std::path::PathBuf;
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use futures_util::future::{BoxFuture, FutureExt as _};
use holdfast_failover::observation::Target;
use holdfast_failover::sample::{Abstention, FailureKind, Finding, Sample};
use holdfast_types::seam::Clock;
use holdfast_types::spec::{Address, CheckKind, Endpoint, HttpCheck};
use holdfast_types::{DnsName, Timestamp};
use tokio::time::{Instant, timeout_at};

use crate::address_family::FamilyChoice;
use crate::attribution::{
    ProbeTiming, Step, Stop, abstain_on_rejected_certificate, connection_test_finding,
    needs_connection_test,
};
use crate::baseline::Baselines;
use crate::connect::no_address;
use crate::connection_pool::{ConnectionPool, LIFETIME};
use crate::connection_watch::Reconnects;
use crate::cpu_starvation::{Pace, Watch};
use crate::expect::Patterns;
use crate::identity::ProbeIdentity;
use crate::kind::command::{AllowedCommands, ProbeCommands};
use crate::kind::database::ReplicationTracker;
use crate::kind::domain::Documents;
use crate::kind::http::{BodyResourceLimiter, Tokens, test_proxy};
use crate::kind::transaction::Cleanups;
use crate::kind::{self, ProbeDepth};
use crate::names::{Missing, Names};
use crate::policy::AddressPolicy;
use crate::shared_check::SharedCheck;
use crate::tls::TlsClients;
use crate::trace::{ProbeReport, Trace};

/// The description of one probe.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ProbeSpec {
    /// The target to which the sample belongs.
    pub target: Target,
    /// The service's DNS name.
    pub service: DnsName,
    /// The endpoint that is probed.
    pub endpoint: Endpoint,
    /// `true` if a host name with IPv4 addresses has to pass at one of those.
    pub needs_ipv4: bool,
    /// The check that the endpoint has to pass.
    pub check: SharedCheck,
    /// The time limit of the probe, at most the check's timeout.
    pub timeout: Duration,
}

impl ProbeSpec {
    /// Returns the service's DNS name, unless it has none.
    pub(crate) fn service_name(&self) -> Option<&DnsName> {
        Some(&self.service).filter(|name| !holdfast_types::spec::ServiceDns::is_placeholder(name))
    }

    pub(crate) fn watches_connection(&self) -> bool {
        match &self.check.kind {
            CheckKind::Http(http) => http.watch_connection,
            CheckKind::Tcp(tcp) => tcp.watch_connection,
            _ => false,
        }
    }

    /// Returns `true` if the connection of a passing request stays open, to be reused or watched.
    pub(crate) fn keeps_connection(&self, request: &HttpCheck) -> bool {
        request.watch_connection || request.reuse_connection && self.check.interval < LIFETIME
    }
}

/// Carries out probes, over the network or in a simulation.
pub trait Prober: Send + Sync + 'static {
    /// Carries out one probe. It always ends within a few times `spec.timeout`.
    fn probe(&self, spec: Arc<ProbeSpec>) -> BoxFuture<'_, Sample>;

    /// Replaces a probe that cannot run for this reason, such as an unreadable secret.
    ///
    /// It fails if the endpoint accepts no connection, and abstains otherwise.
    fn test_connection<'a>(
        &'a self,
        _spec: &'a ProbeSpec,
        why: Abstention,
    ) -> BoxFuture<'a, Sample> {
        let finding = Finding::Abstain(why);
        Box::pin(std::future::ready(Sample { finding, latency: Duration::ZERO, role: None }))
    }

    /// Returns the present addresses of a host name; none if it cannot be resolved now.
    fn resolve<'a>(&'a self, _name: &'a DnsName) -> BoxFuture<'a, Vec<IpAddr>> {
        Box::pin(std::future::ready(Vec::new()))
    }

    /// Returns a value that is equal for identical probes; `None` if the probe must not be shared.
    fn identity(&self, _spec: &ProbeSpec) -> Option<ProbeIdentity> {
        None
    }

    /// Holds the connection of a target's last passing probe. Returns `true` at a hint that its server is gone.
    fn watch<'a>(&'a self, _target: &'a Target) -> BoxFuture<'a, bool> {
        Box::pin(std::future::ready(false))
    }

    /// Lets database checks test for full or stalled storage, once the cluster can diagnose that.
    fn enable_write_tests(&self) {}

    /// Waits for what probes have left to do, which is the cleanup of transactions.
    fn finish(&self) -> BoxFuture<'_, ()> {
        Box::pin(std::future::ready(()))
    }
}

/// The most timeouts by which a deadline is extended for time that this machine lost.
const MAX_STRETCH: u32 = 3;

/// Carries out probes over the network. A clone shares all caches and connections.
#[derive(Debug, Clone)]
pub struct NetProber {
    pub(crate) policy: AddressPolicy,
    pub(crate) tls: Arc<TlsClients>,
    pub(crate) patterns: Arc<Patterns>,
    pub(crate) names: Arc<Names>,
    pub(crate) spares: Arc<ConnectionPool>,
    pub(crate) commands: Arc<AllowedCommands>,
    pub(crate) icmp_sources: Vec<IpAddr>,
    pub(crate) tokens: Arc<Tokens>,
    pub(crate) bodies: Arc<BodyResourceLimiter>,
    pub(crate) rdap: Arc<Documents>,
    pub(crate) cleanups: Arc<Cleanups>,
    pub(crate) progress: Arc<ReplicationTracker>,
    tests_writes: Arc<AtomicBool>,
    reconnects: Arc<Reconnects>,
    baselines: Arc<Baselines>,
    pace: Arc<Pace>,
    clock: WallClock,
}

/// The state that the steps of one probe share.
#[derive(Debug)]
pub(crate) struct ProbeContext<'a> {
    pub(crate) net: &'a NetProber,
    pub(crate) trace: &'a mut Trace,
    pub(crate) spec: &'a ProbeSpec,
    /// The endpoint's name and its addresses, which were resolved before the time limit began.
    pub(crate) found: Option<(&'a DnsName, ResolvedAddresses)>,
}

/// The addresses of a name, or the reason why it could not be resolved.
type ResolvedAddresses = Result<Vec<IpAddr>, Missing>;

impl NetProber {
    /// Makes a prober that connects only where `policy` permits, and checks certificates by
    /// `clock`.
    pub fn new(policy: AddressPolicy, clock: Arc<dyn Clock>) -> Self {
        Self {
            policy,
            tls: Arc::new(TlsClients::new(clock.clone())),
            patterns: Arc::default(),
            names: Arc::default(),
            spares: Arc::default(),
            commands: Arc::default(),
            icmp_sources: Vec::new(),
            tokens: Arc::default(),
            bodies: Arc::default(),
            rdap: Arc::default(),
            cleanups: Arc::default(),
            progress: Arc::default(),
            tests_writes: Arc::new(AtomicBool::new(true)),
            reconnects: Arc::default(),
            baselines: Arc::default(),
            pace: Arc::default(),
            clock: WallClock(clock),
        }
    }

    /// Stores the addresses of names in this file, and begins with those of an earlier run.
    #[must_use]
    pub fn keeping_names(self, path: PathBuf) -> Self {
        let names = Names::kept_in(path, self.clock.0.clone());
        Self { names: Arc::new(names), ..self }
    }

    /// Stores daily and weekly latency baselines in this file, and reads those of an earlier run.
    #[must_use]
    pub fn with_baseline_file(self, path: PathBuf) -> Self {
        let baselines = Baselines::with_file(path, self.now());
        Self { baselines: Arc::new(baselines), ..self }
    }

    /// Leaves out the write tests of database checks until [`Prober::enable_write_tests`].
    #[must_use]
    pub fn without_write_tests(self) -> Self {
        Self { tests_writes: Arc::default(), ..self }
    }

    pub(crate) fn are_write_tests_enabled(&self) -> bool {
        self.tests_writes.load(Ordering::Relaxed)
    }

    /// Allows checks to run these commands.
    #[must_use]
    pub fn with_commands(self, commands: ProbeCommands) -> Self {
        Self { commands: Arc::new(AllowedCommands::new(commands)), ..self }
    }

    /// Sends ICMP requests from the first of these addresses that has the endpoint's family.
    #[must_use]
    pub fn with_icmp_sources(self, icmp_sources: Vec<IpAddr>) -> Self {
        Self { icmp_sources, ..self }
    }

    /// Carries out one probe, and reports each of its steps.
    #[inline(never)]
    pub fn probe_debug<'a>(&'a self, spec: &'a ProbeSpec) -> BoxFuture<'a, ProbeReport> {
        Box::pin(async move {
            let mut report = self.run(spec, true).await;
            self.cleanups.report(&spec.target, &mut report).await;
            report
        })
    }

    /// The time by the agent's clock.
    pub(crate) fn now(&self) -> Timestamp {
        self.clock.0.now()
    }

    /// Fails if resolvers say that a name has no address: a probe address must not hide that from the check.
    async fn check_exists(&self, name: &DnsName, limit: Duration) -> Step {
        match self.names.addresses(name, limit).await {
            Err(Missing::Nothing) => Err(no_address(name)),
            Ok(_) | Err(Missing::Unclear(_)) => Ok(()),
        }
    }

    async fn run(&self, spec: &ProbeSpec, verbose: bool) -> ProbeReport {
        let mut trace = Trace::new(verbose);
        let finding = match self.attempt(spec, &mut trace, ProbeDepth::Full).await {
            Finding::Abstain(why)
                if !trace.has_connected && needs_connection_test(&spec.check.kind, &why) =>
            {
                trace.note(|| format!("{why}; only the connection can be tested"));
                self.test_connection(spec, why).await.finding
            }
            finding => finding,
        };
        let latency = trace.elapsed();
        tracing::trace!(target = %spec.target, ?finding, ?latency, "probed");
        let role = trace.role.filter(|_| finding == Finding::Pass);
        trace.report(Sample { finding, latency, role })
    }

    /// Runs a check, or its connection test, under a deadline of its own.
    async fn attempt(&self, spec: &ProbeSpec, trace: &mut Trace, depth: ProbeDepth) -> Finding {
        let found = match spec.endpoint.probed().0 {
            Address::Ip(_) => None,
            Address::Name(name) => {
                let family = FamilyChoice::new(spec.check.address_family);
                Some((
                    name,
                    Box::pin(self.names.addresses_for_family(name, spec.timeout, family)).await,
                ))
            }
        };
        let answered = match spec.endpoint.probe.as_ref().and(spec.endpoint.address.host_name()) {
            Some(name) => Box::pin(self.check_exists(name, spec.timeout)).await,
            None => Ok(()),
        };
        let (started, wall) = (Instant::now(), self.clock.0.now());
        let watch = self.pace.watch();
        let course = ProbeContext { net: self, trace: &mut *trace, spec, found };
        let outcome = match answered {
            Ok(()) => within(spec.timeout, &watch, pin!(kind::probe(course, spec, depth))).await,
            missing => Some(missing),
        };
        let outcome = outcome.unwrap_or_else(|| Err(trace.timeout(spec.timeout)));
        let outcome = outcome.map_err(|stop| {
            abstain_on_rejected_certificate(stop, &spec.check.kind, trace.has_client_certificate)
        });
        let outcome = trace.conclude(outcome).and_then(|()| match spec.check.latency_factor {
            Some(factor) if depth == ProbeDepth::Full => {
                self.baselines.check(trace, spec, factor, wall)
            }
            _ => Ok(()),
        });
        let spent = ProbeTiming {
            latency: started.elapsed(),
            lost: watch.lost(),
            limit: spec.timeout,
            from: wall,
            to: self.clock.0.now(),
        };
        match outcome {
            Ok(()) => Finding::Pass,
            Err(Stop::Abstain(why)) => Finding::Abstain(why),
            Err(Stop::Fail(failure)) => {
                let mut excuse = spent.fault(&failure);
                if excuse.is_none()
                    && failure.kind == FailureKind::Timeout
                    && let Some(url) = trace.proxy()
                {
                    excuse = Box::pin(self.proxy_fault(spec, url)).await;
                }
                excuse.map_or(Finding::Fail(failure), Finding::Abstain)
            }
        }
    }

    /// Returns the abstention that replaces a timeout, if the proxy itself does not respond.
    async fn proxy_fault(&self, spec: &ProbeSpec, url: &str) -> Option<Abstention> {
        let mut trace = Trace::new(false);
        let watch = self.pace.watch();
        let course = ProbeContext { net: self, trace: &mut trace, spec, found: None };
        let outcome = within(spec.timeout, &watch, pin!(test_proxy(course, url))).await;
        match outcome.unwrap_or_else(|| Err(trace.timeout(spec.timeout))) {
            Err(Stop::Abstain(why)) => Some(why),
            Ok(()) | Err(Stop::Fail(_)) => None,
        }
    }
}

/// Runs a probe within its time limit, to which the time that this machine lost is added. `None`
/// after the limit.
pub(crate) async fn within(
    limit: Duration,
    watch: &Watch,
    mut work: impl Future<Output = Step> + Unpin,
) -> Option<Step> {
    let (started, mut added) = (Instant::now(), Duration::ZERO);
    loop {
        if let Ok(outcome) = timeout_at(started + limit + added, &mut work).await {
            return Some(outcome);
        }
        let lost = watch.lost().min(limit * MAX_STRETCH);
        if lost <= added {
            return None;
        }
        added = lost;
    }
}

impl Prober for NetProber {
    fn enable_write_tests(&self) {
        self.tests_writes.store(true, Ordering::Relaxed);
    }

    fn resolve<'a>(&'a self, name: &'a DnsName) -> BoxFuture<'a, Vec<IpAddr>> {
        Box::pin(self.names.current(name))
    }

    fn probe(&self, spec: Arc<ProbeSpec>) -> BoxFuture<'_, Sample> {
        if matches!(spec.check.kind, CheckKind::Transaction(_)) {
            return Box::pin(async move {
                self.cleanups.wait_for_last(&spec.target).await;
                self.run(&spec, false).await.sample
            });
        }
        async move { self.run(&spec, false).await.sample }.boxed()
    }

    fn test_connection<'a>(
        &'a self,
        spec: &'a ProbeSpec,
        why: Abstention,
    ) -> BoxFuture<'a, Sample> {
        Box::pin(async move {
            let mut trace = Trace::new(false);
            let test = self.attempt(spec, &mut trace, ProbeDepth::ConnectionTest).await;
            Sample {
                finding: connection_test_finding(why, test),
                latency: trace.elapsed(),
                role: None,
            }
        })
    }

    fn identity(&self, spec: &ProbeSpec) -> Option<ProbeIdentity> {
        ProbeIdentity::of(spec)
    }

    fn watch<'a>(&'a self, target: &'a Target) -> BoxFuture<'a, bool> {
        Box::pin(self.reconnects.watch(&self.spares, target))
    }

    fn finish(&self) -> BoxFuture<'_, ()> {
        Box::pin(self.cleanups.finish())
    }
}

/// The agent's clock, with an implementation of `Debug`.
#[derive(Clone)]
struct WallClock(Arc<dyn Clock>);

impl std::fmt::Debug for WallClock {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("WallClock")
    }
}
