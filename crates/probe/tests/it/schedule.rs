//! The scheduler over a scripted world, on tokio's paused clock: time passes only when everything waits, so every
//! moment below is exact.

mod crowd;
mod cut_off;
mod drill;
mod edits;
mod hanging;
mod hints;
mod intermittent;
mod overdue;
mod selection;
mod sharing;
mod site;

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use futures_util::future::{BoxFuture, FutureExt as _};
use holdfast_failover::decision::Selection;
use holdfast_failover::observation::{Observation, ObserverState, Target, fingerprint};
use holdfast_failover::quorum::{Share, Tally, Verdict};
use holdfast_failover::sample::{Failure, FailureKind, Finding, Phase, Sample};
use holdfast_failover::status::{Agent, CheckStatus, EndpointStatus, ServiceStatus};
use holdfast_failover::ttl::Ttl;
use holdfast_probe::{
    ConfirmHandle, Digest, ProbeIdentity, ProbeSpec, Prober, Scheduler, SchedulerConfig,
    SentinelSilence, Sentinels,
};
use holdfast_state::view::View;
use holdfast_types::spec::{
    Check, CheckKind, Endpoint, FailoverRules, HeartbeatCheck, HttpCheck, Policy, Pool, Quorum,
    Service, ServiceContext, ServiceDns, TcpCheck,
};
use holdfast_types::{
    AgentId, AgentName, CheckName, DnsName, EndpointName, Epoch, PoolName, RegionName, ServiceId,
    Timestamp,
};
use tokio::sync::watch;
use tokio::time::{Instant, sleep, timeout};
use tokio_util::sync::{CancellationToken, DropGuard};

use crate::fixture::{check, clock, endpoint, http, ms, tcp};

/// What a scripted endpoint does.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Does {
    Pass,
    Refuse,
    Hang,
    Panic,
}

/// A world in which endpoints do as they are told and every probe is noted.
#[derive(Debug, Default)]
struct Script {
    does: Mutex<BTreeMap<EndpointName, Does>>,
    all: Mutex<Option<Does>>,
    latency: Mutex<Duration>,
    probes: Mutex<Vec<(Instant, Arc<ProbeSpec>)>>,
    active: AtomicUsize,
    most_active: AtomicUsize,
    /// Whether identical probes are shared.
    shares: AtomicBool,
    /// Gives a hint to every watch under way.
    crash: tokio::sync::Notify,
    watching: AtomicUsize,
}

impl Script {
    fn set(&self, endpoint: &str, does: Does) {
        self.does
            .lock()
            .expect("nobody panics with it")
            .insert(EndpointName::new(endpoint).expect("valid"), does);
    }

    fn set_all(&self, does: Does) {
        *self.all.lock().expect("nobody panics with it") = Some(does);
    }

    fn probes_of(&self, endpoint: &str) -> Vec<Instant> {
        let probes = self.probes.lock().expect("nobody panics with it");
        let of = probes.iter().filter(|(_, spec)| spec.endpoint.name.as_str() == endpoint);
        of.map(|(at, _)| *at).collect()
    }

    fn forget(&self) {
        self.probes.lock().expect("nobody panics with it").clear();
    }

    fn count(&self) -> usize {
        self.probes.lock().expect("nobody panics with it").len()
    }
}

/// Counts a probe as open until it ends or is given up.
struct Open<'a>(&'a AtomicUsize);

impl Drop for Open<'_> {
    fn drop(&mut self) {
        self.0.fetch_sub(1, Ordering::Relaxed);
    }
}

impl Prober for Script {
    fn watch<'a>(&'a self, _: &'a Target) -> BoxFuture<'a, bool> {
        async move {
            self.watching.fetch_add(1, Ordering::Relaxed);
            let _open = Open(&self.watching);
            self.crash.notified().await;
            true
        }
        .boxed()
    }

    fn identity(&self, spec: &ProbeSpec) -> Option<ProbeIdentity> {
        ProbeIdentity::of(spec).filter(|_| self.shares.load(Ordering::Relaxed))
    }

    fn probe(&self, spec: Arc<ProbeSpec>) -> BoxFuture<'_, Sample> {
        async move {
            let started = Instant::now();
            let does =
                self.does.lock().expect("nobody panics with it").get(&spec.endpoint.name).copied();
            let does =
                does.or(*self.all.lock().expect("nobody panics with it")).unwrap_or(Does::Pass);
            let (timeout, latency) =
                (spec.timeout, *self.latency.lock().expect("nobody panics with it"));
            self.probes.lock().expect("nobody panics with it").push((started, spec));
            let active = self.active.fetch_add(1, Ordering::Relaxed) + 1;
            self.most_active.fetch_max(active, Ordering::Relaxed);
            let _open = Open(&self.active);
            let does = if latency > timeout { Does::Hang } else { does };
            sleep(if does == Does::Hang { timeout } else { latency }).await;
            let fail = |kind| Finding::Fail(Failure::new(Phase::Connect, kind, "scripted"));
            let finding = match does {
                Does::Pass => Finding::Pass,
                Does::Refuse => fail(FailureKind::Refused),
                Does::Hang => fail(FailureKind::Timeout),
                Does::Panic => panic!("scripted"),
            };
            Sample { finding, latency: started.elapsed(), role: None }
        }
        .boxed()
    }
}

/// Sentinels that answer or not.
#[derive(Debug)]
struct Reach {
    answers: AtomicBool,
    anchored: AtomicBool,
    answered: Mutex<Option<Instant>>,
    silence: Mutex<Option<SentinelSilence>>,
}

impl Sentinels for Reach {
    fn anchored(&self) -> bool {
        self.anchored.load(Ordering::Relaxed)
    }

    fn answered(&self) -> Option<Instant> {
        *self.answered.lock().expect("nobody panics with it")
    }

    fn silence(&self) -> Option<SentinelSilence> {
        *self.silence.lock().expect("nobody panics with it")
    }

    fn look(&self) {
        if self.answers.load(Ordering::Relaxed) {
            *self.answered.lock().expect("nobody panics with it") = Some(Instant::now());
        }
    }
}

/// The limit of the systemd unit. Tests do not depend on that of their process.
const OPEN_FILES: usize = 524_288;

/// A running scheduler with its world.
struct Stage {
    script: Arc<Script>,
    digest: Arc<Digest>,
    view: watch::Sender<Arc<View>>,
    confirm: ConfirmHandle,
    reach: Arc<Reach>,
    _running: DropGuard,
}

impl Stage {
    fn new(view: View, config: SchedulerConfig) -> Self {
        Self::with_open_file_limit(view, config, OPEN_FILES)
    }

    fn with_open_file_limit(view: View, config: SchedulerConfig, open_files: usize) -> Self {
        let script = Arc::new(Script::default());
        *script.latency.lock().expect("nobody panics with it") = ms(1);
        let digest = Arc::new(Digest::new());
        let reach = Arc::new(Reach {
            answers: AtomicBool::new(true),
            anchored: AtomicBool::new(false),
            answered: Mutex::default(),
            silence: Mutex::default(),
        });
        let (sender, receiver) = watch::channel(Arc::new(view));
        let scheduler =
            Scheduler::new(config, agent("n1"), script.clone(), clock(), digest.clone())
                .with_open_file_limit(open_files)
                .with_sentinels(reach.clone());
        let confirm = scheduler.confirm_handle();
        let cancel = CancellationToken::new();
        tokio::spawn(scheduler.run(receiver, cancel.clone()));
        Self { script, digest, view: sender, confirm, reach, _running: cancel.drop_guard() }
    }

    fn of(services: &[Service]) -> Self {
        Self::new(view(services), SchedulerConfig::default())
    }

    /// Waits for the next changes.
    async fn changes(&self) -> Vec<Observation> {
        loop {
            let changes = self.digest.take_changes();
            if !changes.is_empty() {
                return changes;
            }
            self.digest.notified().await;
        }
    }

    fn state(&self, target: &Target) -> Option<ObserverState> {
        self.opinion(target).map(|opinion| opinion.state)
    }

    fn opinion(&self, target: &Target) -> Option<Observation> {
        self.digest.full().into_iter().find(|opinion| opinion.target == *target)
    }

    fn count(&self, state: ObserverState) -> usize {
        self.digest.full().iter().filter(|opinion| opinion.state == state).count()
    }
}

fn agent(name: &str) -> AgentName {
    AgentName::new(name).expect("valid")
}

fn service(name: &str, endpoints: Vec<Endpoint>, checks: Vec<Check>) -> Service {
    Service {
        id: ServiceId::new(name).expect("valid"),
        dns: ServiceDns::new(
            DnsName::new(&format!("{name}.test")).expect("valid"),
            Duration::from_secs(30),
        ),
        policy: Policy::Failover,
        pools: vec![Pool {
            name: PoolName::new("main").expect("valid"),
            region: None,
            priority: 1,
            weight: 1,
            min_up: 1,
            endpoints,
            capacity: None,
            admit: None,
        }],
        checks,
        quorum: Quorum::default(),
        failover: FailoverRules {
            hold_down: Duration::ZERO,
            cooldown: Duration::ZERO,
            max_moves: 10,
            window: Duration::from_secs(60),
            ..FailoverRules::default()
        },
        context: ServiceContext::default().into(),
    }
}

fn view(services: &[Service]) -> View {
    declared_at(1, services)
}

/// As a group has them that declared them at this log index.
fn declared_at(revision: u64, services: &[Service]) -> View {
    let marked = |endpoint: &Endpoint, check: &Check| CheckStatus {
        check: check.name.clone(),
        fingerprint: fingerprint(endpoint, check) + revision,
        reported_at_secs: 0,
        verdict: Verdict::Unknown,
        tally: Arc::new(Tally {
            regions: vec![],
            needed: 1,
            voters: Share::default(),
            veto: false,
            result: None,
            stale: true,
            partial: false,
        }),
        opinions: Default::default(),
        signed_by: vec![],
        comparison: None,
        failure_percent: 0,
    };
    let judged = |spec: &Service, endpoint: &Endpoint| EndpointStatus {
        endpoint: endpoint.name.clone(),
        verdict: Verdict::Unknown,
        stale: true,
        partial: false,
        since: Timestamp(0),
        checks: spec.checks.iter().map(|check| marked(endpoint, check)).collect(),
        role: None,
        serves_reads: false,
        ejected: false,
        flaps: Default::default(),
    };
    let status = |spec: &Service| {
        Arc::new(ServiceStatus {
            writer: None,
            authorization: None,
            ttl_floor: Duration::ZERO,
            spec: Arc::new(spec.clone()),
            revision,
            epoch: Epoch(0),
            selection: Arc::new(Selection::default()),
            selected_at: Timestamp(0),
            steps: Arc::default(),
            decided_at: Timestamp(0),
            blocked: None,
            moves: vec![],
            endpoints: spec.endpoints().map(|(_, endpoint)| judged(spec, endpoint)).collect(),
            ttl: Ttl::declared(spec.dns.ttl),
            convergence: None,
            guidance: Default::default(),
            rerouting: Default::default(),
            hosts: Default::default(),
            leased: Default::default(),
            allows_cname: true,
            deliveries: Vec::new(),
        })
    };
    let services = services.iter().map(|spec| (spec.id.clone(), status(spec))).collect();
    View { services, ..View::default() }
}

fn place(name: &str, n: u8) -> Endpoint {
    endpoint(name, ([192, 0, 2, n], 80).into())
}

fn tcp_check() -> Check {
    check(CheckKind::Tcp(tcp()))
}

fn one() -> Service {
    service("shop", vec![place("a", 1)], vec![tcp_check()])
}

fn target(service: &str, endpoint: &str) -> Target {
    Target {
        service: ServiceId::new(service).expect("valid"),
        endpoint: EndpointName::new(endpoint).expect("valid"),
        check: CheckName::new("c").expect("valid"),
    }
}

fn a() -> Target {
    target("shop", "a")
}

const SECOND: Duration = Duration::from_secs(1);

#[tokio::test(start_paused = true)]
async fn a_new_target_is_known_within_its_interval_and_the_confirm_gaps() {
    let stage = Stage::of(&[one()]);
    let start = Instant::now();
    stage.digest.notified().await;
    assert_eq!(stage.state(&a()), Some(ObserverState::Up));
    assert!(start.elapsed() < SECOND + ms(110), "{:?}", start.elapsed());
    assert_eq!(stage.digest.take_changes().len(), 1);
    assert_eq!(stage.digest.take_changes(), vec![], "taken once");
    assert_eq!(stage.digest.full().len(), 1);
}

#[tokio::test(start_paused = true)]
async fn the_rate_is_fixed_and_the_phase_jittered() {
    let stage = Stage::of(&[one()]);
    sleep(100 * SECOND).await;
    let probes = stage.script.probes_of("a");
    assert!((100..=103).contains(&probes.len()), "{} probes in 100 s", probes.len());
    let gaps: Vec<_> = probes[3..].windows(2).map(|pair| pair[1] - pair[0]).collect();
    assert!(gaps.iter().all(|gap| *gap > ms(940) && *gap < ms(1060)), "{gaps:?}");
    assert!(gaps.iter().any(|gap| *gap != gaps[0]), "there is jitter");
}

#[tokio::test(start_paused = true)]
async fn a_failure_is_hinted_at_once_and_decided_by_the_confirm_gap() {
    let stage = Stage::of(&[one()]);
    stage.digest.notified().await;
    stage.digest.take_changes();
    stage.script.set("a", Does::Refuse);
    stage.digest.suspected().await;
    let first = Instant::now();
    assert_eq!(stage.digest.take_suspects(), vec![a()]);
    assert_eq!(stage.digest.take_changes(), vec![], "one failure changes nothing");
    let changes = stage.changes().await;
    assert_eq!(changes[0].state, ObserverState::Down);
    assert_eq!(changes[0].failure.as_ref().map(|failure| failure.kind), Some(FailureKind::Refused));
    let took = first.elapsed();
    assert!(took >= ms(195) && took < ms(250), "two confirm gaps, not two intervals: {took:?}");
    assert_eq!(stage.digest.take_suspects(), vec![], "the run is hinted at once");
    stage.script.set("a", Does::Pass);
    assert_eq!(stage.changes().await[0].state, ObserverState::Up);
}

#[tokio::test(start_paused = true)]
async fn a_hanging_endpoint_is_probed_at_its_rate() {
    let stage = Stage::of(&[one()]);
    stage.script.set("a", Does::Hang);
    sleep(20 * SECOND).await;
    assert_eq!(stage.state(&a()), Some(ObserverState::Down));
    stage.script.forget();
    sleep(10 * SECOND).await;
    assert!((9..=11).contains(&stage.script.count()), "{} probes in 10 s", stage.script.count());
}

#[tokio::test(start_paused = true)]
async fn a_confirm_brings_a_bounded_burst() {
    let slow = Check { interval: 60 * SECOND, ..tcp_check() };
    let stage = Stage::of(&[service("shop", vec![place("a", 1)], vec![slow])]);
    stage.digest.notified().await;
    sleep(90 * SECOND).await;
    for (does, want) in [(Does::Pass, 2), (Does::Refuse, 3)] {
        stage.script.set("a", does);
        stage.script.forget();
        let asked = Instant::now();
        for _ in 0..5 {
            stage.confirm.confirm(&[a(), target("shop", "nobody"), a()]);
            tokio::task::yield_now().await;
        }
        sleep(SECOND).await;
        let probes = stage.script.probes_of("a");
        assert_eq!(probes.len(), want, "{does:?}: until the run decides, however often asked");
        assert_eq!(probes[0], asked, "at once");
        assert!(probes.windows(2).all(|pair| pair[1] - pair[0] == ms(100)), "at the confirm gap");
    }
    assert_eq!(stage.state(&a()), Some(ObserverState::Down));
}

/// The group knows nothing of the new declaration and ignores opinions on the old one.
#[tokio::test(start_paused = true)]
async fn what_is_deleted_and_declared_alike_is_reported_anew() {
    let shop = [service("shop", vec![place("a", 1)], vec![tcp_check()])];
    let stage = Stage::of(&shop);
    sleep(3 * SECOND).await;
    assert_eq!(stage.count(ObserverState::Up), 1);
    let before = stage.digest.take_changes();
    // Both changes came in one batch, so nobody saw the view between.
    stage.view.send_replace(Arc::new(declared_at(7, &shop)));
    let after = timeout(10 * SECOND, stage.changes()).await.expect("it is told again");
    assert_eq!((after.len(), after[0].state), (1, ObserverState::Up));
    assert!(before.iter().all(|old| old.fingerprint + 6 == after[0].fingerprint));
}

#[tokio::test(start_paused = true)]
async fn an_opinion_stays_when_a_secret_is_sealed() {
    let web = |secret: &str| {
        let headers = vec![("Authorization".to_owned(), secret.to_owned())];
        CheckKind::Http(HttpCheck { headers, ..http() })
    };
    let login = |secret: &str| CheckKind::Tcp(TcpCheck { send: secret.into(), ..tcp() });
    let kinds: [&dyn Fn(&str) -> CheckKind; 2] = [&web, &login];
    // In base64: nonce and tag of 28 bytes, and the secret.
    let sealed = |base64: String| format!("sealed:{}:{base64}", "0".repeat(16));
    let six_bytes = |digit: &str| sealed(digit.repeat(46) + "==");
    let twenty_bytes = sealed("A".repeat(64));
    let cases = [(six_bytes("A"), Some(ObserverState::Up)), (twenty_bytes, None)];
    for asking in kinds {
        let shop = |secret: &str| {
            let asked = check(asking(secret));
            [service("shop", vec![place("a", 1)], vec![asked])]
        };
        for (later, state) in &cases {
            let stage = Stage::of(&shop("AUTH x"));
            sleep(3 * SECOND).await;
            stage.view.send_replace(Arc::new(declared_at(7, &shop(later))));
            tokio::task::yield_now().await;
            assert_eq!(stage.state(&a()), *state, "{later}");
            stage.view.send_replace(Arc::new(declared_at(9, &shop(&six_bytes("Q")))));
            tokio::task::yield_now().await;
            assert_eq!(stage.state(&a()), None, "another secret asks something else");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn targets_follow_the_view() {
    let two = service("shop", vec![place("a", 1), place("b", 2)], vec![tcp_check()]);
    let stage = Stage::of(std::slice::from_ref(&two));
    sleep(3 * SECOND).await;
    assert_eq!(stage.count(ObserverState::Up), 2);
    stage.digest.take_changes();
    stage.digest.take_suspects();

    // Other times: the opinion stays and is told anew, as one on the new declaration.
    let mut retimed = two.clone();
    retimed.checks[0].interval = 2 * SECOND;
    stage.view.send_replace(Arc::new(view(&[retimed.clone()])));
    let changes = stage.changes().await;
    let wanted = fingerprint(&place("a", 1), &retimed.checks[0]) + 1;
    assert_eq!((changes.len(), changes[0].fingerprint), (2, wanted));
    assert!(changes.iter().all(|opinion| opinion.state == ObserverState::Up));

    // Another address: a new target. Another weight: the same.
    let mut moved = retimed.clone();
    moved.pools[0].endpoints[0].address = place("a", 9).address;
    moved.pools[0].endpoints[1].weight = 7;
    stage.script.set("a", Does::Refuse);
    stage.view.send_replace(Arc::new(view(&[moved.clone()])));
    tokio::task::yield_now().await;
    assert_eq!(stage.state(&a()), None, "no opinion of the new place yet");
    assert_eq!(stage.state(&target("shop", "b")), Some(ObserverState::Up));
    sleep(3 * SECOND).await;
    assert_eq!(stage.state(&a()), Some(ObserverState::Down));

    // Removed: forgotten, and not probed any more.
    let mut fewer = moved;
    fewer.pools[0].endpoints.remove(0);
    stage.view.send_replace(Arc::new(view(&[fewer])));
    tokio::task::yield_now().await;
    stage.script.forget();
    sleep(5 * SECOND).await;
    assert_eq!((stage.state(&a()), stage.script.probes_of("a").len()), (None, 0));
    assert_eq!(stage.digest.take_changes().len(), 0);
    stage.view.send_replace(Arc::new(View::default()));
    tokio::task::yield_now().await;
    assert!(stage.digest.is_empty());
}

#[tokio::test(start_paused = true)]
async fn a_sample_of_a_former_target_is_dropped() {
    let stage = Stage::of(&[one()]);
    sleep(3 * SECOND).await;
    stage.script.set("a", Does::Hang);
    stage.script.forget();
    while stage.script.count() == 0 {
        sleep(ms(1)).await;
    }
    stage.view.send_replace(Arc::new(View::default()));
    sleep(3 * SECOND).await;
    assert!(stage.digest.is_empty() && stage.digest.take_suspects().is_empty());
    assert_eq!(stage.script.count(), 1);
}

#[tokio::test(start_paused = true)]
async fn heartbeats_are_not_probed_and_agents_that_are_no_observers_do_not_probe() {
    let heartbeat = check(CheckKind::Heartbeat(HeartbeatCheck { ttl: SECOND }));
    let stage = Stage::of(&[service("shop", vec![place("a", 1)], vec![heartbeat])]);
    sleep(5 * SECOND).await;
    assert_eq!(stage.script.count(), 0);

    let observer = |observer| Agent {
        id: AgentId(1),
        name: agent("n1"),
        region: RegionName::new("eu").expect("valid"),
        observer,
        heard: None,
    };
    let seen = |flag| {
        let agents = BTreeMap::from([(AgentId(1), observer(flag))]);
        View { agents: Arc::new(agents), ..view(&[one()]) }
    };
    let stage = Stage::new(seen(false), SchedulerConfig::default());
    sleep(5 * SECOND).await;
    assert_eq!(stage.script.count(), 0);
    stage.view.send_replace(Arc::new(seen(true)));
    sleep(5 * SECOND).await;
    assert_eq!(stage.state(&a()), Some(ObserverState::Up));
}

#[tokio::test(start_paused = true)]
async fn concurrency_is_bounded_and_each_gets_its_turn() {
    let places = |n: u8| (0..n).map(|n| place(&format!("e{n}"), n + 1)).collect();
    let config = SchedulerConfig { max_concurrency: 3, ..SchedulerConfig::default() };
    let spread = service("shop", places(20), vec![tcp_check()]);
    let stage = Stage::new(view(&[spread]), config);
    stage.script.set_all(Does::Hang);
    sleep(30 * SECOND).await;
    assert_eq!(stage.script.most_active.load(Ordering::Relaxed), 3);
    // Three at a time for up to 500 ms cannot serve 20 in a second.
    assert_eq!(stage.count(ObserverState::Down), 20);

    let config = SchedulerConfig { per_host: 2, ..SchedulerConfig::default() };
    let mut same_host: Vec<Endpoint> = places(20);
    for (n, endpoint) in same_host.iter_mut().enumerate() {
        *endpoint = crate::fixture::endpoint(
            endpoint.name.as_str(),
            ([192, 0, 2, 1], 8000 + n as u16).into(),
        );
    }
    let stage = Stage::new(view(&[service("shop", same_host, vec![tcp_check()])]), config);
    *stage.script.latency.lock().expect("nobody panics with it") = ms(20);
    sleep(30 * SECOND).await;
    assert_eq!(stage.script.most_active.load(Ordering::Relaxed), 2);
    assert_eq!(stage.count(ObserverState::Up), 20, "20 ms each is little enough for two at a time");
}

#[tokio::test(start_paused = true)]
async fn targets_beyond_the_bound_wait_for_room() {
    let config = SchedulerConfig { max_targets: 2, ..SchedulerConfig::default() };
    let three = ["a", "b", "c"].map(|name| service(name, vec![place("e", 1)], vec![tcp_check()]));
    let stage = Stage::new(view(&three), config);
    sleep(3 * SECOND).await;
    assert_eq!(stage.count(ObserverState::Up), 2);
    stage.view.send_replace(Arc::new(view(&three[1..])));
    sleep(3 * SECOND).await;
    assert_eq!(stage.state(&target("c", "e")), Some(ObserverState::Up));
}

#[tokio::test(start_paused = true)]
async fn a_panic_in_a_probe_says_nothing_about_the_endpoint() {
    let stage = Stage::of(&[one()]);
    sleep(3 * SECOND).await;
    stage.script.set("a", Does::Panic);
    sleep(5 * SECOND).await;
    assert_eq!(stage.state(&a()), Some(ObserverState::Unknown));
    stage.script.set("a", Does::Pass);
    sleep(3 * SECOND).await;
    assert_eq!(stage.state(&a()), Some(ObserverState::Up), "and the schedule goes on");
}

#[tokio::test(start_paused = true)]
async fn latency_is_followed_once_an_objective_is_about_it() {
    let services = [service("shop", vec![place("a", 1)], vec![tcp_check()])];
    let stage = Stage::of(&services);
    let latency = || stage.opinion(&target("shop", "a")).map(|opinion| opinion.latency);
    sleep(5 * SECOND).await;
    *stage.script.latency.lock().expect("nobody panics with it") = ms(20);
    sleep(100 * SECOND).await;
    assert!(latency().is_some_and(|latency| latency < ms(5)), "{:?}", latency());
    let mut timed = view(&services);
    let threshold = (services[0].id.clone(), ms(21));
    timed.latency_thresholds.insert("fast".parse().expect("valid"), threshold);
    stage.view.send_replace(Arc::new(timed));
    sleep(5 * SECOND).await;
    assert!(latency().is_some_and(|latency| latency > ms(15)), "{:?}", latency());
    // The same band, beyond the threshold.
    *stage.script.latency.lock().expect("nobody panics with it") = ms(22);
    sleep(40 * SECOND).await;
    assert!(latency().is_some_and(|latency| latency > ms(21)), "{:?}", latency());
}

/// Twelve endpoints in four services.
fn twelve() -> Vec<Service> {
    (0..4_u8)
        .map(|s| {
            let places = (0..3).map(|e| place(&format!("e{s}{e}"), s * 3 + e + 1)).collect();
            service(&format!("s{s}"), places, vec![tcp_check()])
        })
        .collect()
}

#[tokio::test(start_paused = true)]
async fn two_runs_are_equal() {
    async fn run() -> Vec<(Duration, String)> {
        let stage = Stage::of(&twelve());
        let start = Instant::now();
        sleep(10 * SECOND).await;
        stage.script.set_all(Does::Hang);
        stage.confirm.confirm(&[target("s0", "e00")]);
        sleep(10 * SECOND).await;
        let probes = stage.script.probes.lock().expect("nobody panics with it");
        probes.iter().map(|(at, spec)| (*at - start, spec.target.to_string())).collect()
    }
    let (first, second) = (run().await, run().await);
    assert!(first.len() > 200);
    assert_eq!(first, second);
}
