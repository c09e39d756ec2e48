//! Three real agents in one process, an endpoint that reports by itself, and an agent that is cut off.

mod backlog;
mod drills;
mod durable_heartbeats;

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;
use futures_util::future::BoxFuture;
use holdfast_audit::MemoryStore;
use holdfast_consensus::{Fatal, MemoryDisk, Storage, SyncPolicy};
use holdfast_dns::AnswersSource;
use holdfast_failover::observation::{Extent, ObserverState, Report, Target};
use holdfast_failover::quorum::Verdict;
use holdfast_failover::sample::{Failure, FailureKind, Finding, Phase, Sample};
use holdfast_probe::{ProbeSpec, Prober};
use holdfast_state::cluster::membership::{Member, MembershipChange};
use holdfast_state::{Actor, Command, View};
use holdfast_testkit::TestClock;
use holdfast_testkit::network::{Interceptor, Network};
use holdfast_types::spec::{CheckKind, Endpoint, Service, TcpCheck};
use holdfast_types::{AgentId, BootId, Timestamp};
use holdfast_watch::WatchExt as _;
use holdfast_wire::agent::Bulletin;
use holdfast_wire::peer::{
    Message, MessageKind, PeerAddress, PeerHandler, Sender, Wire, WireError,
};
use tokio::time::{Instant, timeout};
use tokio_util::sync::CancellationToken;

use crate::config::AgentConfig;
use crate::context::clock::SystemEntropy;
use crate::testing::{self, BEAT_TTL, pool, zone};
use crate::{AgentSeams, AuditStorage, RunningAgent};

const PATIENCE: Duration = Duration::from_secs(60);
/// The time of a slow report.
const SLOW: Duration = Duration::from_millis(400);

/// The faults that a test injects into reports and probes, and the messages that it records.
#[derive(Default)]
struct Faults {
    /// Whether only reports arrive, so the log takes nothing.
    stalls: AtomicBool,
    /// Who was asked to look at once.
    asked: Mutex<BTreeSet<AgentId>>,
    /// Whether each report to the leader is slow.
    has_slow_reports: AtomicBool,
    /// Whether probes of `shop` are refused.
    refuses: AtomicBool,
    /// An agent whose pages are slow, and make probes fail; and its reports since.
    paging: Mutex<Option<(AgentId, Vec<Report>)>>,
}

impl Faults {
    /// Notes a report of the agent in `paging`; returns whether it is a page.
    fn is_slow_page(&self, message: &Message) -> bool {
        let mut paging = self.paging.lock().expect("nobody panics");
        let Some((agent, reports)) = paging.as_mut() else { return false };
        let is_report = matches!(message.kind, MessageKind::Report | MessageKind::Relay);
        if !is_report || message.from != *agent {
            return false;
        }
        let report = Bulletin::decode(&message.body).expect("it is a bulletin").report;
        let is_page = report.as_ref().is_some_and(|report| report.extent != Extent::Changes);
        reports.extend(report);
        is_page
    }
}

impl Prober for Faults {
    fn probe(&self, spec: Arc<ProbeSpec>) -> BoxFuture<'_, Sample> {
        let is_shop = spec.target.service == target().service;
        let finding = match is_shop && self.refuses.load(Ordering::SeqCst) {
            true => Finding::Fail(Failure::new(Phase::Connect, FailureKind::Refused, "")),
            false => Finding::Pass,
        };
        Box::pin(std::future::ready(Sample { finding, latency: Duration::ZERO, role: None }))
    }
}

#[async_trait]
impl Interceptor for Faults {
    fn drops(&self, message: &Message) -> bool {
        let is_report = matches!(message.kind, MessageKind::Report | MessageKind::Relay);
        self.stalls.load(Ordering::SeqCst) && !is_report
    }

    async fn deliver(
        &self,
        receiver: Arc<dyn PeerHandler>,
        message: Message,
        _timeout: Duration,
    ) -> Result<Bytes, WireError> {
        if self.is_slow_page(&message) {
            self.refuses.store(true, Ordering::SeqCst);
            tokio::time::sleep(SLOW).await;
        }
        if message.kind == MessageKind::Report && self.has_slow_reports.load(Ordering::SeqCst) {
            tokio::time::sleep(SLOW).await;
        }
        if message.kind == MessageKind::Confirm {
            self.asked.lock().expect("nobody panics").insert(message.to);
        }
        receiver.handle(&Sender::Unproven, message).await.map_err(WireError::Refused)
    }
}

fn config(id: u64) -> AgentConfig {
    let member = |n: u64| {
        format!(
            "{{ name = \"a{n}\", region = \"r\", peer = \"127.0.0.{n}:1\", api = \"127.0.0.{n}:2\" }},"
        )
    };
    parsed(id, &format!("members = [{}]\n", (1..=3).map(member).collect::<String>()))
}

fn parsed(id: u64, members: &str) -> AgentConfig {
    let text = format!(
        "[node]\nname = \"a{id}\"\nid = {id}\nregion = \"r\"\ndata_dir = \"unused\"\n\
         [listen]\npeer = \"127.0.0.{id}:1\"\napi = \"127.0.0.{id}:2\"\n\
         [tls]\ninsecure_plaintext = true\n\
         [cluster]\nid = \"c\"\n{members}"
    );
    AgentConfig::parse(&text, Path::new("agent.toml")).expect("it is right")
}

/// An agent with an empty disk, and what it answers.
async fn start(
    config: &AgentConfig,
    net: &Network,
    faults: &Arc<Faults>,
    clock: Arc<TestClock>,
    sync: SyncPolicy,
) -> (RunningAgent, AnswersSource) {
    let (publisher, answers) = holdfast_dns::channel();
    let seams = AgentSeams {
        certificate: None,
        wire: net.wire(faults.clone()),
        clock,
        entropy: Arc::new(SystemEntropy),
        prober: faults.clone(),
        storage: Storage::Memory(MemoryDisk::new(sync)),
        audit: AuditStorage::Store(Arc::new(MemoryStore::new())),
        fatal: Fatal::hook(|why| panic!("{why}")),
        publisher,
        answers: answers.clone(),
    };
    let agent = RunningAgent::start(config, seams).await.expect("it starts");
    net.attach(config.node.id, agent.handler());
    (agent, answers)
}

struct Cluster {
    net: Network,
    faults: Arc<Faults>,
    clock: Arc<TestClock>,
    agents: BTreeMap<AgentId, RunningAgent>,
    leader: AgentId,
}

impl Cluster {
    /// Three agents with a leader, and a service whose endpoint `e1` reports by itself.
    async fn start() -> Self {
        Self::start_on(SyncPolicy::Immediate).await
    }

    /// The same, on disks that take this long.
    async fn start_on(sync: SyncPolicy) -> Self {
        let net = Network::default();
        let faults = Arc::<Faults>::default();
        let clock = Arc::new(TestClock::running(Timestamp(1_790_000_000_000)));
        let mut agents = BTreeMap::new();
        for id in 1..=3 {
            let mut config = config(id);
            if sync != SyncPolicy::Immediate {
                config.raft.election_min = Duration::from_secs(2);
                config.raft.election_max = Duration::from_secs(4);
            }
            let (agent, _) = start(&config, &net, &faults, clock.clone(), sync).await;
            agents.insert(AgentId(id), agent);
        }
        let mut status = agents[&AgentId(1)].group.status();
        let elected = timeout(PATIENCE, status.wait_for(|status| status.leader.is_some())).await;
        let elected = elected.expect("a leader in time").expect("the group runs").leader;
        let cluster =
            Self { net, faults, clock, agents, leader: elected.expect("it was waited for") };
        let all_heard =
            |view: &View| view.agents.values().filter(|a| a.heard.is_some()).count() == 3;
        cluster.until(all_heard).await;
        for command in [
            Command::ApplyZone { zone: zone(), if_revision: None },
            Command::ApplyService { service: service(), if_revision: None },
        ] {
            cluster.change(command).await;
        }
        cluster
    }

    async fn change(&self, command: Command) {
        let group = &self.agents[&self.leader].group;
        let outcome = group.propose(None, Actor::system(), command).await.expect("committed");
        outcome.result.expect("it is possible");
    }

    fn wire(&self) -> Arc<dyn Wire> {
        self.net.wire(self.faults.clone())
    }

    /// A follower, and the other one.
    fn followers(&self) -> (AgentId, AgentId) {
        let mut followers = self.agents.keys().copied().filter(|id| *id != self.leader);
        let two = followers.next().zip(followers.next());
        two.expect("three agents less one")
    }

    /// The endpoint reports through this agent until cancelled, as long as that takes its word.
    fn beat_through(&self, agent: AgentId) -> CancellationToken {
        let heartbeats = self.agents[&agent].heartbeats.clone();
        let stop = CancellationToken::new();
        let stopped = stop.clone();
        tokio::spawn(stopped.run_until_cancelled_owned(async move {
            loop {
                // A beat that is refused is missing, which is what these tests are about.
                let _ = heartbeats.beat(vec![target()]).await;
                tokio::time::sleep(BEAT_TTL / 3).await;
            }
        }));
        stop
    }

    /// Waits for something in the leader's view; returns how long that took.
    async fn until(&self, holds: impl Fn(&View) -> bool) -> Duration {
        let begun = Instant::now();
        let mut view = self.agents[&self.leader].group.view();
        let held = timeout(PATIENCE, view.wait_for(|view| holds(view))).await;
        held.expect("in time").expect("the group runs");
        begun.elapsed()
    }

    async fn until_down_within(&self, time: Duration) -> Option<Duration> {
        timeout(time, self.until(|view| verdict(view) == Some(Verdict::Down))).await.ok()
    }
}

fn target() -> Target {
    Target {
        service: "shop".parse().expect("valid"),
        endpoint: "e1".parse().expect("valid"),
        check: "beat".parse().expect("valid"),
    }
}

fn verdict(view: &View) -> Option<Verdict> {
    let service = view.services.get(&target().service)?;
    let endpoint = service.endpoints.iter().find(|e| e.endpoint == target().endpoint)?;
    Some(endpoint.verdict)
}

fn service() -> Service {
    testing::service(Duration::from_secs(5), vec![pool("eu", 1, "e1", "192.0.2.10")])
}

#[tokio::test(start_paused = true)]
#[ignore = "slow; .ci/long runs it"]
async fn an_endpoint_outlives_the_agent_it_reports_through() {
    let cluster = Cluster::start().await;
    let (first, second) = cluster.followers();
    let beating = cluster.beat_through(first);
    cluster.until(|view| verdict(view) == Some(Verdict::Up)).await;

    cluster.net.disconnect(first);
    assert_eq!(
        cluster.until_down_within(BEAT_TTL * 3 / 2).await,
        None,
        "longer than a BEAT_TTL: it stays up"
    );
    beating.cancel();
    let beating = cluster.beat_through(second);
    assert_eq!(
        cluster.until_down_within(5 * BEAT_TTL).await,
        None,
        "it reports through another agent"
    );

    beating.cancel();
    let took = cluster.until_down_within(2 * BEAT_TTL).await.expect("silent, and its agent is not");
    assert!(took > BEAT_TTL / 2 && took < BEAT_TTL * 3 / 2, "{took:?}");
}

#[tokio::test(start_paused = true)]
async fn an_endpoint_that_connects_nowhere_else_is_silent_in_the_end() {
    let cluster = Cluster::start().await;
    let (first, _) = cluster.followers();
    let beating = cluster.beat_through(first);
    cluster.until(|view| verdict(view) == Some(Verdict::Up)).await;
    cluster.net.disconnect(first);
    let took = cluster.until_down_within(3 * BEAT_TTL).await.expect("bounded");
    assert!(took > BEAT_TTL * 3 / 2 && took <= 2 * BEAT_TTL + Duration::from_secs(1), "{took:?}");
    beating.cancel();
}

#[tokio::test(start_paused = true)]
async fn an_endpoint_that_reports_ill_health_is_down_at_once_and_until_its_next_beat() {
    let cluster = Cluster::start().await;
    let (follower, _) = cluster.followers();
    let heartbeats = &cluster.agents[&follower].heartbeats;
    for expected in [Verdict::Down, Verdict::Up, Verdict::Down, Verdict::Up] {
        heartbeats.report(vec![target()], expected == Verdict::Down).await.expect("it is taken");
        let took = cluster.until(|view| verdict(view) == Some(expected)).await;
        assert!(took < BEAT_TTL / 2, "{expected:?} after {took:?}");
    }
}

/// An endpoint that beats through such an agent has to hear that another one can take its beats.
#[tokio::test(start_paused = true)]
async fn an_agent_that_is_removed_or_cut_off_sends_endpoints_elsewhere() {
    let cluster = Cluster::start().await;
    let (first, second) = cluster.followers();
    let beat = async |agent: AgentId| cluster.agents[&agent].heartbeats.beat(vec![target()]).await;
    assert_eq!((beat(first).await, beat(second).await), (Ok(()), Ok(())));

    cluster.change(Command::RequestMembership(MembershipChange::Remove(second))).await;
    let mut status = cluster.agents[&cluster.leader].group.status();
    let gone = status.wait_for(|status| status.members.iter().all(|member| member.id != second));
    let gone = timeout(PATIENCE, gone).await;
    drop(gone.expect("in time").expect("the group runs"));
    assert!(beat(second).await.expect_err("the leader hears members alone").cut_off);
    assert_eq!(beat(first).await, Ok(()));

    cluster.net.cut_both_ways(first, cluster.leader);
    let mut status = cluster.agents[&first].group.status();
    let lost = timeout(PATIENCE, status.wait_for(|status| !status.quorum_ok)).await;
    drop(lost.expect("in time").expect("the group runs"));
    assert!(beat(first).await.expect_err("the leader is not reached").cut_off);
}

/// A program of the first release ends when a beat is refused, so an election must not refuse any.
#[tokio::test(start_paused = true)]
async fn a_beat_waits_for_the_next_leader() {
    let cluster = Cluster::start().await;
    let (first, second) = cluster.followers();
    cluster.net.disconnect(cluster.leader);
    for agent in [first, second] {
        assert_eq!(cluster.agents[&agent].heartbeats.beat(vec![target()]).await, Ok(()));
    }
}

/// A follower tracks no heartbeat checks until it is elected.
#[tokio::test(start_paused = true)]
#[ignore = "slow; .ci/long runs it"]
async fn a_new_leader_detects_a_silent_endpoint() {
    let mut cluster = Cluster::start().await;
    let (follower, _) = cluster.followers();
    let lost = std::mem::replace(&mut cluster.leader, follower);
    let beating = cluster.beat_through(follower);
    cluster.until(|view| verdict(view) == Some(Verdict::Up)).await;
    beating.cancel();
    cluster.net.disconnect(lost);
    cluster.until(|view| view.term.is_some_and(|(_, leader)| leader != lost)).await;
    let took = cluster.until_down_within(3 * BEAT_TTL).await.expect("it is detected");
    assert!(took > BEAT_TTL / 2, "{took:?}");
}

/// Where only its way to the leader is cut, an observer is heard through the other member.
#[tokio::test(start_paused = true)]
async fn an_observer_is_heard_through_another_member() {
    for both in [false, true] {
        let cluster = Cluster::start().await;
        let (first, _) = cluster.followers();
        cluster.net.cut(first, cluster.leader);
        if both {
            cluster.net.cut(cluster.leader, first);
        }
        let silent = |view: &View| view.agents[&first].heard.is_none();
        let silenced = timeout(Duration::from_secs(8), cluster.until(silent)).await;
        assert!(silenced.is_err(), "silent after {silenced:?}, both ways cut: {both}");
        cluster.net.disconnect(first);
        let silenced = timeout(Duration::from_secs(8), cluster.until(silent)).await;
        assert!(silenced.is_ok(), "nobody hears it, both ways cut: {both}");
    }
}

#[tokio::test(start_paused = true)]
#[ignore = "slow; .ci/long runs it"]
async fn nobody_is_silent_whose_reports_wait_for_a_stalled_log() {
    let cluster = Cluster::start().await;
    let mut service = service();
    let tcp = TcpCheck::default();
    service.checks[0].kind = CheckKind::Tcp(tcp);
    cluster.change(Command::ApplyService { service, if_revision: None }).await;
    cluster.until(|view| verdict(view) == Some(Verdict::Up)).await;
    let (first, second) = cluster.followers();
    [first, second].iter().for_each(|agent| cluster.agents[agent].group.stand_for_election(false));
    let is_silent = |view: &View| view.agents.values().any(|agent| agent.heard.is_none());
    cluster.faults.refuses.store(true, Ordering::SeqCst);
    for stalls in [true, false] {
        cluster.faults.stalls.store(stalls, Ordering::SeqCst);
        let silenced = timeout(Duration::from_secs(25), cluster.until(is_silent)).await;
        assert!(silenced.is_err(), "silent after {silenced:?}, the log stalls: {stalls}");
    }
    cluster.until(|view| verdict(view) == Some(Verdict::Down)).await;
}

/// `shop`, with so many endpoints that are probed.
fn probed(endpoints: u8) -> Service {
    let mut service = service();
    let tcp = TcpCheck::default();
    service.checks[0].kind = CheckKind::Tcp(tcp);
    let endpoint = |n| pool("eu", 1, &format!("e{n}"), &format!("192.0.2.{n}")).endpoints;
    service.pools[0].endpoints = (1..=endpoints).flat_map(endpoint).collect();
    service
}

/// A cluster whose digests have six pages.
async fn with_six_pages() -> Cluster {
    let cluster = Cluster::start().await;
    cluster.change(Command::ApplyService { service: probed(22), if_revision: None }).await;
    cluster.until(|view| verdict(view) == Some(Verdict::Up)).await;
    cluster
}

/// Waits until the agent in `paging` has begun to send so many pages; returns the time.
async fn until_pages(faults: &Faults, count: usize) -> Instant {
    let pages = || {
        let paging = faults.paging.lock().expect("nobody panics");
        let reports = paging.iter().flat_map(|(_, reports)| reports);
        reports.filter(|report| report.extent != Extent::Changes).count()
    };
    let sent = async {
        while pages() < count {
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
    };
    timeout(6 * PATIENCE, sent).await.expect("in time");
    Instant::now()
}

#[tokio::test(start_paused = true)]
#[ignore = "slow; .ci/long runs it"]
async fn a_digest_without_news_rests_between_its_pages_and_holds_up_no_failure() {
    let cluster = with_six_pages().await;
    let (first, _) = cluster.followers();
    *cluster.faults.paging.lock().expect("nobody panics") = Some((first, Vec::new()));
    let begun = until_pages(&cluster.faults, 1).await;
    let resting = until_pages(&cluster.faults, 6).await - begun;
    let (_, reports) =
        cluster.faults.paging.lock().expect("nobody panics").take().expect("it is set");
    let news = reports.iter().filter(|report| report.extent == Extent::Changes);
    let news = news.flat_map(|report| &report.observations);
    assert!(news.filter(|one| one.state == ObserverState::Down).count() > 0, "{reports:?}");
    assert!(cluster.agents[&first].group.view().current().agents[&first].heard.is_some());

    cluster.net.disconnect(first);
    cluster.until(|view| view.agents[&first].heard.is_none()).await;
    *cluster.faults.paging.lock().expect("nobody panics") = Some((first, Vec::new()));
    cluster.net.heal();
    let begun = until_pages(&cluster.faults, 1).await;
    let needed = until_pages(&cluster.faults, 6).await - begun;
    assert!(resting > needed + Duration::from_secs(2), "{resting:?} and {needed:?}");
}

#[tokio::test(start_paused = true)]
#[ignore = "slow; .ci/long runs it"]
async fn a_failure_goes_between_the_pages_of_a_digest_and_no_page_takes_it_back() {
    let cluster = with_six_pages().await;
    let (first, _) = cluster.followers();
    cluster.net.disconnect(first);
    cluster.until(|view| view.agents[&first].heard.is_none()).await;
    *cluster.faults.paging.lock().expect("nobody panics") = Some((first, Vec::new()));
    cluster.net.heal();
    cluster.until(|view| view.agents[&first].heard.is_some()).await;

    let (_, reports) =
        cluster.faults.paging.lock().expect("nobody panics").take().expect("it is set");
    let (mut down, mut paged) = (BTreeSet::<&Target>::new(), BTreeSet::<&Target>::new());
    let mut early = 0;
    let is_last = |report: &Report| matches!(report.extent, Extent::Page { last: true, .. });
    let last = reports.iter().position(is_last).expect("it is heard after its last page");
    for report in &reports[..=last] {
        for one in &report.observations {
            let (is_down, is_page) =
                (one.state == ObserverState::Down, report.extent != Extent::Changes);
            assert!(is_down || !down.contains(&one.target), "{one:?} takes a failure back");
            down.extend(is_down.then_some(&one.target));
            paged.extend(is_page.then_some(&one.target));
            early += usize::from(is_down && !is_page);
        }
    }
    assert_eq!((early, paged.len()), (22, 22));
}

/// The first failure that one observer sees makes all others look at once.
#[tokio::test(start_paused = true)]
async fn a_suspicion_asks_every_other_observer() {
    let cluster = Cluster::start().await;
    let (first, second) = cluster.followers();
    let (leader, group) = (cluster.leader, cluster.agents[&first].group.id());
    let suspects = vec![target()];
    let bulletin = Bulletin { agent: first, boot: BootId(0), report: None, suspects };
    let message = Message {
        cluster: "c".to_owned(),
        generation: 0,
        group,
        from: first,
        to: leader,
        kind: MessageKind::Report,
        body: bulletin.encode().into(),
    };
    let address = PeerAddress { id: leader, address: String::new() };
    cluster.wire().call(&address, message, PATIENCE).await.expect("the leader takes it");
    tokio::time::sleep(Duration::from_secs(1)).await;
    let asked = cluster.faults.asked.lock().expect("nobody panics").clone();
    assert_eq!(asked, BTreeSet::from([first, second]));
}

#[tokio::test(start_paused = true)]
async fn observers_confirm_a_suspicion_without_a_leader() {
    let cluster = Cluster::start().await;
    let (first, second) = cluster.followers();
    let mut service = service();
    let check = &mut service.checks[0];
    check.kind = CheckKind::Tcp(TcpCheck::default());
    (check.interval, check.timeout) = (Duration::from_secs(5), Duration::from_secs(1));
    (check.confirm, check.rise, check.fall) = (Duration::from_millis(500), 2, 3);
    cluster.change(Command::ApplyService { service, if_revision: None }).await;
    cluster.until(|view| verdict(view) == Some(Verdict::Up)).await;
    [first, second].iter().for_each(|agent| cluster.agents[agent].group.stand_for_election(false));
    cluster.net.disconnect(cluster.leader);
    cluster.faults.refuses.store(true, Ordering::SeqCst);
    tokio::time::sleep(Duration::from_secs(6)).await;
    let asked = cluster.faults.asked.lock().expect("nobody panics").clone();
    assert_eq!(asked, BTreeSet::from([first, second]));
}

/// An endpoint that never reports gets no traffic while another one is up, and has a TTL to begin.
#[tokio::test(start_paused = true)]
#[ignore = "slow; .ci/long runs it"]
async fn an_endpoint_that_never_reports_is_silent_beside_one_that_does() {
    let cluster = Cluster::start().await;
    let mut service = service();
    let mut second = service.pools[0].endpoints[0].clone();
    second.name = "e2".parse().expect("valid");
    service.pools[0].endpoints.push(second);
    cluster.change(Command::ApplyService { service, if_revision: None }).await;
    let served = |view: &View| {
        let served = &view.services.get(&target().service).expect("applied").selection.served;
        served.iter().map(|one| one.endpoint.to_string()).collect::<Vec<_>>()
    };
    let alone = |view: &View| served(view) == ["e1"];
    let is_judged = |view: &View| {
        let mut endpoints = view.services.values().flat_map(|status| &status.endpoints);
        alone(view) || endpoints.any(|one| one.verdict == Verdict::Up)
    };
    let unjudged = timeout(3 * BEAT_TTL, cluster.until(is_judged)).await;
    assert!(unjudged.is_err(), "while nobody has reported, both are served on trust");
    let beating = cluster.beat_through(cluster.leader);
    let took = cluster.until(alone).await;
    assert!(took < BEAT_TTL, "its TTL was over: {took:?}");
    beating.cancel();
}

/// Endpoints fall silent one after another, and each silence takes longer to commit than the next one takes to come.
#[tokio::test(start_paused = true)]
async fn a_slow_disk_gives_no_silent_endpoint_more_time() {
    const APART: Duration = Duration::from_millis(20);
    const COMMIT: Duration = Duration::from_millis(300);
    let cluster = Cluster::start_on(SyncPolicy::After(COMMIT)).await;
    let names = ["e1", "e2", "e3", "e4", "e5"];
    let mut service = service();
    let like = service.pools[0].endpoints[0].clone();
    let endpoint = |name: &str| Endpoint { name: name.parse().expect("valid"), ..like.clone() };
    service.pools[0].endpoints = names.iter().map(|name| endpoint(name)).collect();
    cluster.change(Command::ApplyService { service, if_revision: None }).await;
    let heartbeats = &cluster.agents[&cluster.leader].heartbeats;
    let all = |wanted: Verdict| {
        move |view: &View| {
            let endpoints = &view.services.get(&target().service).expect("applied").endpoints;
            endpoints.len() == names.len() && endpoints.iter().all(|e| e.verdict == wanted)
        }
    };
    let targets = names.map(|name| Target { endpoint: name.parse().expect("valid"), ..target() });
    heartbeats.beat(targets.to_vec()).await.expect("it leads");
    cluster.until(all(Verdict::Up)).await;
    for target in targets {
        heartbeats.beat(vec![target]).await.expect("it leads");
        tokio::time::sleep(APART).await;
    }
    let took = cluster.until(all(Verdict::Down)).await;
    assert!(took < BEAT_TTL + 5 * COMMIT, "{took:?}");
}

/// Resolvers take REFUSED for a zone that others serve as "not authoritative".
#[tokio::test(start_paused = true)]
async fn an_agent_that_joins_answers_nothing_before_it_has_what_was_agreed_on() {
    let cluster = Cluster::start().await;
    let (agent, answers) = start(
        &parsed(4, ""),
        &cluster.net,
        &cluster.faults,
        cluster.clock.clone(),
        SyncPolicy::Immediate,
    )
    .await;
    let (mut changes, source) = (answers.changes(), answers.clone());
    let first = tokio::spawn(async move {
        changes.wait_for(Option::is_some).await.expect("it is published");
        source.current().expect("as it said").answers().zones.contains_key(&zone().name)
    });
    let member = Member {
        name: "a4".to_owned(),
        region: "r".to_owned(),
        peer_address: "127.0.0.4:1".to_owned(),
        api_address: "127.0.0.4:2".to_owned(),
        directory: agent.group.directory(),
    };
    let add = MembershipChange::Add { id: AgentId(4), member };
    cluster.change(Command::RequestMembership(add)).await;
    let first = timeout(PATIENCE, first).await.expect("it answers in time").expect("no panic");
    assert!(first, "its first answers lack a zone");
}
