//! A real agent that is told everything that agents tell each other, with members that never start or without others.

use std::path::Path;
use std::time::Duration;

use futures_util::FutureExt as _;
use futures_util::future::BoxFuture;
use holdfast_audit::MemoryStore;
use holdfast_consensus::{AuditSink as _, Fatal, MemoryDisk, Storage};
use holdfast_failover::observation::{Extent, Report, Target};
use holdfast_failover::propagation::{self, QueryType};
use holdfast_failover::quorum::Verdict;
use holdfast_failover::sample::{Finding, Sample};
use holdfast_probe::{ProbeSpec, Prober};
use holdfast_state::{Actor, Command, View};
use holdfast_types::seam::Clock as _;
use holdfast_types::spec::{Check, CheckKind, TcpCheck};
use holdfast_types::{BootId, GroupId};
use holdfast_watch::ReceiverExt as _;
use holdfast_wire::agent::{
    BulletinReply, ReplicaStatus, decode_audit_records, encode_audit_range, encode_beats,
    encode_confirm, encode_zone_notice,
};
use holdfast_wire::ca::{Authority, CertificateRole, Subject};
use holdfast_wire::lookup::LookupReply;
use holdfast_wire::peer::{GrpcWire, GrpcWireConfig, PeerAddress, Wire as _, serve};
use holdfast_wire::tls::TlsMaterial;
use tokio::net::TcpListener;
use tokio::sync::watch;
use tokio::time::timeout;

use super::*;
use crate::audit::writer::tests::chain;
use crate::config::AgentConfig;
use crate::context::clock::{SystemClock, SystemEntropy};
use crate::testing::{pool, service, zone};
use crate::{AgentSeams, AuditStorage, RunningAgent};

const PATIENCE: Duration = Duration::from_secs(60);

/// The kinds that parts of the agent take.
const OF_PARTS: [MessageKind; 8] = [
    MessageKind::Report,
    MessageKind::Relay,
    MessageKind::Heartbeat,
    MessageKind::Confirm,
    MessageKind::AuditHead,
    MessageKind::AuditRead,
    MessageKind::Lookup,
    MessageKind::ZoneNotice,
];

/// The first member; the others are put in.
const CONFIG: &str = r#"
    [node]
    name = "a1"
    data_dir = "unused"
    [listen]
    peer = "127.0.0.1:1"
    api = "127.0.0.1:2"
    [cluster]
    id = "c"
    members = [ MEMBERS ]
    [tls]
    insecure_plaintext = true
"#;

/// Passes every probe, and counts them.
#[derive(Default)]
struct Passing(watch::Sender<usize>);

impl Prober for Passing {
    fn probe(&self, _: Arc<ProbeSpec>) -> BoxFuture<'_, Sample> {
        self.0.send_modify(|probes| *probes += 1);
        std::future::ready(Sample { finding: Finding::Pass, latency: Duration::ZERO, role: None })
            .boxed()
    }
}

/// The first of three members; the others never start.
async fn agent() -> RunningAgent {
    start(3, Arc::<Passing>::default()).await
}

/// The first of so many members.
async fn start(members: u8, prober: Arc<Passing>) -> RunningAgent {
    let member = |n: u8| {
        let (peer, api) = (format!("127.0.0.{n}:1"), format!("127.0.0.{n}:2"));
        format!(r#"{{ name = "a{n}", region = "r", peer = "{peer}", api = "{api}" }},"#)
    };
    let members: String = (1..=members).map(member).collect();
    let config = AgentConfig::parse(&CONFIG.replace("MEMBERS", &members), Path::new("a1.toml"));
    let config = config.expect("it is right");
    let (publisher, answers) = holdfast_dns::channel();
    let seams = AgentSeams {
        certificate: None,
        wire: Arc::new(GrpcWire::new(GrpcWireConfig::default())),
        clock: Arc::new(SystemClock),
        entropy: Arc::new(SystemEntropy),
        prober,
        storage: Storage::Memory(MemoryDisk::default()),
        audit: AuditStorage::Store(Arc::new(MemoryStore::new())),
        fatal: Fatal::hook(|why| panic!("{why}")),
        publisher,
        answers,
    };
    RunningAgent::start(&config, seams).await.expect("it starts")
}

/// A message to this agent.
fn message(from: u64, kind: MessageKind, body: Vec<u8>) -> Message {
    Message {
        cluster: "c".to_owned(),
        generation: 0,
        group: GroupId(1),
        from: AgentId(from),
        to: AgentId(1),
        kind,
        body: body.into(),
    }
}

fn certified(authority: &Authority, name: &str) -> TlsMaterial {
    let now = SystemClock.now();
    let addresses = vec!["127.0.0.1".parse().expect("an address")];
    let name = name.to_owned();
    let subject = Subject {
        role: CertificateRole::Agent,
        name,
        groups: Vec::new(),
        dns_names: Vec::new(),
        addresses,
    };
    let issued = authority.issue(&subject, now, 1).expect("the subject is possible");
    TlsMaterial::from_pem(&issued.cert_pem, &issued.key_pem, authority.cert_pem(), now)
        .expect("it was just issued")
}

fn bulletin(agent: u64, reporter: u64) -> Vec<u8> {
    let (agent, boot) = (AgentId(agent), BootId(1));
    let report = Report {
        agent: AgentId(reporter),
        boot,
        sequence: 1,
        extent: Extent::Changes,
        observations: Vec::new(),
        ballot: None,
    };
    Bulletin { agent, boot, report: Some(report), suspects: Vec::new() }.encode()
}

/// A real agent behind mutual TLS: what it answers depends on whose certificate speaks for whom.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn nobody_speaks_in_another_agents_name() {
    let authority = Authority::create("c", SystemClock.now(), 1).expect("possible");
    let agent = agent().await;
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a free port");
    let address = listener.local_addr().expect("it is bound").to_string();
    let tls = certified(&authority, "a1").server();
    let served =
        tokio::spawn(serve(listener, agent.handler(), Some(tls), std::future::pending::<()>()));
    let to = PeerAddress { id: AgentId(1), address };
    let ask = async |shown: &str, from: u64, kind: MessageKind, body: Vec<u8>| {
        let tls = Some(certified(&authority, shown).client(None).into());
        let message = message(from, kind, body);
        let wire = GrpcWire::new(GrpcWireConfig { tls });
        match wire.call(&to, message, Duration::from_secs(10)).await {
            Ok(_) => Ok(()),
            Err(WireError::Refused(refusal)) => Err(refusal.reason),
            Err(error) => panic!("{shown} as {from}: {error}"),
        }
    };

    for kind in OF_PARTS {
        for (shown, from) in [("a3", 2), ("a2", 1), ("a9", 9), ("a2", 9)] {
            let denied = ask(shown, from, kind, bulletin(from, from)).await;
            assert_eq!(denied, Err(RefusalReason::Denied), "{} {shown} {from}", kind.label());
        }
    }
    assert_eq!(ask("a2", 2, MessageKind::AuditHead, Vec::new()).await, Ok(()));
    let report = ask("a2", 2, MessageKind::Report, bulletin(2, 2)).await;
    assert_eq!(report, Err(RefusalReason::NotLeader { leader: None }));
    for stolen in [bulletin(3, 3), bulletin(2, 3), bulletin(3, 2)] {
        let refused = ask("a2", 2, MessageKind::Report, stolen).await;
        assert_eq!(refused, Err(RefusalReason::Malformed));
    }
    served.abort();
    agent.stop().await;
}

#[tokio::test]
async fn an_agent_whose_records_wait_for_its_store_takes_no_changes() {
    let agent = agent().await;
    let takes_changes = async || {
        let message = message(2, MessageKind::AuditHead, Vec::new());
        let answer = agent.handler().handle(&Sender::Unproven, message).await;
        ReplicaStatus::decode(&answer.expect("it answers")).expect("a standing").writable
    };
    assert!(takes_changes().await);
    chain(40).into_iter().for_each(|record| agent.bridge.append(vec![record]));
    assert!(!agent.audit.is_congested() && agent.audit.halted().is_none());
    assert!(!takes_changes().await);
    agent.bridge.drain().await.expect("the store is well");
    assert!(takes_changes().await);
    agent.stop().await;
}

/// An agent that is a group by itself, and leads it.
struct Leader {
    agent: RunningAgent,
    prober: Arc<Passing>,
}

impl Leader {
    async fn start() -> Self {
        let prober = Arc::<Passing>::default();
        let agent = start(1, prober.clone()).await;
        let mut status = agent.group.status();
        let led = status.wait_for(|status| status.leader.is_some() && status.quorum_ok);
        let led = timeout(PATIENCE, led).await;
        led.expect("in time").expect("the group runs");
        Self { agent, prober }
    }

    /// Declares `shop`, whose endpoint reports by itself, and is probed once a day.
    async fn declare(&self) {
        let mut service = service(Duration::from_secs(5), vec![pool("eu", 1, "e1", "192.0.2.1")]);
        let kind = CheckKind::Tcp(TcpCheck::default());
        let (name, interval) = ("tcp".parse().expect("valid"), Duration::from_secs(86_400));
        let probed = Check { name, kind, interval, ..service.checks[0].clone() };
        service.checks.push(probed);
        for command in [
            Command::ApplyZone { zone: zone(), if_revision: None },
            Command::ApplyService { service, if_revision: None },
        ] {
            let outcome = self.agent.group.propose(None, Actor::system(), command).await;
            outcome.expect("committed").result.expect("it is possible");
        }
        self.until(|view| !view.services.is_empty()).await;
    }

    async fn until(&self, holds: impl Fn(&View) -> bool) {
        let mut view = self.agent.group.view();
        let held = timeout(PATIENCE, view.wait_for(|view| holds(view))).await;
        held.expect("in time").expect("the group runs");
    }

    async fn until_up(&self, check: &str) {
        let is_up = |view: &View| {
            let endpoints = view.services.values().flat_map(|service| &service.endpoints);
            let mut checks = endpoints.flat_map(|endpoint| &endpoint.checks);
            checks.any(|one| one.check.as_str() == check && one.verdict == Verdict::Up)
        };
        self.until(is_up).await;
    }

    /// What the agent answers itself.
    async fn ask(&self, kind: MessageKind, body: Vec<u8>) -> Result<Bytes, PeerRefusal> {
        self.agent.handler().handle(&Sender::Unproven, message(1, kind, body)).await
    }
}

fn target(check: &str) -> Target {
    Target {
        service: "shop".parse().expect("valid"),
        endpoint: "e1".parse().expect("valid"),
        check: check.parse().expect("valid"),
    }
}

#[tokio::test]
async fn what_is_about_observing_reaches_the_leaders_side_and_the_prober() {
    let leader = Leader::start().await;
    leader.declare().await;
    let beat = leader.ask(MessageKind::Heartbeat, encode_beats(&[target("beat")])).await;
    assert_eq!(beat, Ok(Bytes::new()));
    leader.until_up("beat").await;

    leader.until_up("tcp").await;
    let mut probes = leader.prober.0.subscribe();
    let before = probes.current_and_update();
    let asked = leader.ask(MessageKind::Confirm, encode_confirm(&[target("tcp")])).await;
    assert_eq!(asked, Ok(Bytes::new()));
    let more = timeout(PATIENCE, probes.wait_for(|probes| *probes > before)).await;
    more.expect("at once, not tomorrow").expect("the prober is there");

    // A report comes from its observer alone; others may carry it.
    let here = |agent| {
        let (agent, boot) = (AgentId(agent), BootId(1));
        Bulletin { agent, boot, report: None, suspects: Vec::new() }.encode()
    };
    for (kind, agent) in [(MessageKind::Report, 1), (MessageKind::Relay, 2)] {
        let reply = leader.ask(kind, here(agent)).await.expect("the leader takes it");
        assert_eq!(BulletinReply::decode(&reply).expect("a reply").recorded, 0);
    }
    let refused = leader.ask(MessageKind::Report, here(2)).await.expect_err("not its own");
    assert_eq!(refused.reason, RefusalReason::Malformed);
    leader.agent.stop().await;
}

#[tokio::test]
async fn what_is_about_records_names_and_zones_reaches_its_part() {
    let leader = Leader::start().await;
    leader.declare().await;
    let mut stored = leader.agent.audit.durable();
    let stored = timeout(PATIENCE, stored.wait_for(|stored| stored.sequence > 0)).await;
    stored.expect("in time").expect("the log is open");
    let head = leader.ask(MessageKind::AuditHead, Vec::new()).await.expect("it answers");
    assert!(ReplicaStatus::decode(&head).expect("a standing").index > 0);
    let records = leader.ask(MessageKind::AuditRead, encode_audit_range(1, 1)).await;
    let records = decode_audit_records(&records.expect("it answers")).expect("records");
    assert_eq!(records.len(), 1);

    // No agent asks an address of metadata, but it says so.
    let address = "169.254.169.254:53".parse().expect("an address");
    let lookup = Lookup {
        name: "shop.example.test".parse().expect("valid"),
        asked: QueryType::A,
        zone: zone().name,
        targets: vec![propagation::Target { address, server: None }],
        parent: false,
    };
    let found = leader.ask(MessageKind::Lookup, lookup.encode()).await.expect("it answers");
    let sightings = LookupReply::decode(&found).expect("a finding").sightings;
    let askers: Vec<&str> = sightings.iter().map(|sighting| sighting.asker.as_str()).collect();
    assert_eq!(askers, ["a1"]);
    assert!(sightings[0].seen.is_err(), "{sightings:?}");

    let noted = leader.ask(MessageKind::ZoneNotice, encode_zone_notice(&zone().name)).await;
    assert_eq!(noted, Ok(Bytes::new()));
    assert_eq!(leader.agent.notices.next().now_or_never(), Some(zone().name));

    let index = leader.ask(MessageKind::ReadIndex, Vec::new()).await;
    assert!(!index.expect("the group answers").is_empty());
    leader.agent.stop().await;
}

#[tokio::test]
async fn what_is_unknown_or_for_others_is_refused() {
    let agent = agent().await;
    let handler = agent.handler();
    let refused = async |message: Message| {
        let answer = handler.handle(&Sender::Unproven, message).await;
        answer.expect_err("it is refused").reason
    };
    for kind in OF_PARTS.into_iter().chain([MessageKind::ReadIndex]) {
        let good = message(2, kind, Vec::new());
        let elsewhere = Message { cluster: "other".to_owned(), ..good.clone() };
        assert_eq!(refused(elsewhere).await, RefusalReason::WrongCluster, "{}", kind.label());
        let misled = Message { to: AgentId(3), ..good };
        assert_eq!(refused(misled).await, RefusalReason::WrongNode, "{}", kind.label());
    }
    let unknown = message(2, MessageKind(999), Vec::new());
    assert_eq!(refused(unknown).await, RefusalReason::UnknownKind);

    let starting = PeerRouter::new("c".to_owned(), AgentId(1), Groups::default());
    let early = message(2, MessageKind::AuditHead, Vec::new());
    let early = starting.handle(&Sender::Unproven, early).await.expect_err("it is refused");
    assert_eq!(early.reason, RefusalReason::StartingUp);
    agent.stop().await;
}
