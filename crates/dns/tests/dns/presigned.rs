//! Signatures are made before clients ask: for every answer after a failover, in time, and also
//! from the file.

use std::sync::Arc;
use std::time::Duration;

use holdfast_dns::lkg;
use holdfast_dns::{
    AnswersSource, Peer, Presigner, Publisher, ReplySettings, Responder, SigningContext,
    signing_channel,
};
use holdfast_testkit::TestClock;
use holdfast_types::Timestamp;
use holdfast_types::seam::Clock;
use holdfast_types::spec::{Denial, KeyAlgorithm};
use holdfast_types::zone::signing::{SigningChange, ZoneKey};
use holdfast_watch::WatchExt as _;
use metrics_exporter_prometheus::{PrometheusBuilder, PrometheusRecorder};

use crate::fixture::{decode, exchange, tcp, udp};
use crate::signed::{query, sealing, zone_key};
use crate::state::Group;

const DAY: u64 = 86_400_000;
/// Longer than a key takes to become known to caches.
const HOUR: Duration = Duration::from_secs(3600);
const START: u64 = 1_800_000_000_000;
/// The type of a question that no name of the state has data for.
const AFSDB: u16 = 18;

/// A server that signs in advance, with a count of the signatures made in advance and for queries.
struct PresignedServer {
    publisher: Publisher,
    source: AnswersSource,
    presigner: Presigner,
    responder: Responder,
    recorder: PrometheusRecorder,
    clock: Arc<TestClock>,
}

impl PresignedServer {
    fn new() -> Self {
        let clock = Arc::new(TestClock::fixed(Timestamp(START)));
        let context = SigningContext { keys: sealing(), clock: clock.clone() };
        let (publisher, source) = signing_channel(context);
        let recorder = PrometheusBuilder::new().build_recorder();
        let (presigner, responder) = metrics::with_local_recorder(&recorder, || {
            let presigner = Presigner::new(source.clone()).expect("it has keys");
            let settings = Arc::new(ReplySettings::default());
            (presigner, Responder::new(source.clone(), settings, Arc::default()))
        });
        Self { publisher, source, presigner, responder, recorder, clock }
    }

    fn publish(&mut self, group: &mut Group) {
        self.publisher.publish_view(&group.view());
    }

    /// Signs until nothing is left.
    fn sign(&mut self) {
        while self.presigner.work() {}
        let done =
            self.source.presigned().read(|presigned| presigned.map(|position| position.index));
        let served = self.source.current().map(|current| current.position().index);
        assert_eq!(done, served);
    }

    /// Asks, and has a signed reply.
    fn ask(&mut self, owner: &str, kind: u16) -> Vec<u8> {
        self.responder.acquire();
        let wire = query(owner, kind);
        let reply = exchange(&mut self.responder, &wire, udp()).expect("an answer");
        let cut = reply[2] & 2 != 0;
        let reply = if cut {
            exchange(&mut self.responder, &wire, tcp()).expect("an answer")
        } else {
            reply
        };
        let signed = reply.windows(4).any(|window| *window == [0, 46, 0, 1]);
        assert!(signed && matches!(reply[3] & 0x0f, 0 | 3), "{owner} {kind}: {reply:?}");
        reply
    }

    fn count(&self, made: &str) -> u64 {
        let text = self.recorder.handle().render();
        let series = format!("holdfast_dns_signatures_total{{where=\"{made}\"}} ");
        let line = text.lines().find_map(|line| line.strip_prefix(&series));
        line.map_or(0, |count| count.parse().expect("a number"))
    }
}

/// What services answer positively, names that lead to them included.
fn ask_services(server: &mut PresignedServer) {
    for service in ["shop", "any", "one"] {
        let owner = format!("{service}.example.test");
        for kind in [1, 33, 65] {
            // As many turns as any answer has.
            (0..4).for_each(|_| drop(server.ask(&owner, kind)));
        }
        for endpoint in ["e1", "e2", "e3", "e4"] {
            server.ask(&format!("{endpoint}.{owner}"), 1);
        }
    }
    server.ask("example.test", 1);
    server.ask("www.example.test", 1);
}

/// Everything else that can be known beforehand.
fn ask_the_rest(server: &mut PresignedServer, denial: Denial) {
    for kind in [2, 6, 48, 59, 60, 28, AFSDB] {
        server.ask("example.test", kind);
    }
    for owner in ["shop", "one", "e1.shop", "www", "a.deep", "deep", "ns1", "*.wild"] {
        server.ask(&format!("{owner}.example.test"), AFSDB);
    }
    for owner in ["lab", "sub", "host.lab", "host.sub"] {
        server.ask(&format!("{owner}.example.test"), 1);
    }
    if denial == Denial::Nsec3 {
        server.ask("example.test", 51);
        for owner in ["nothing.at.all", "x.wild", "e9.shop"] {
            server.ask(&format!("{owner}.example.test"), 1);
        }
    }
}

#[test]
fn a_failover_makes_no_signature_for_those_who_ask() {
    for (algorithm, denial) in
        [(KeyAlgorithm::Ed25519, Denial::Nsec3), (KeyAlgorithm::EcdsaP256, Denial::Compact)]
    {
        let mut server = PresignedServer::new();
        let mut group = Group::new(denial, &zone_key(algorithm, 7));
        server.publish(&mut group);
        server.sign();
        ask_services(&mut server);
        ask_the_rest(&mut server, denial);
        assert_eq!(server.count("asked"), 0, "{denial:?}: what was published first");
        for endpoint in ["e1", "e2", "e4", "e3"] {
            group.take_out(endpoint);
            server.publish(&mut group);
            ask_services(&mut server);
            assert_eq!(server.count("asked"), 0, "{denial:?}: answers right after {endpoint} left");
            let before = server.count("presigned");
            server.sign();
            ask_the_rest(&mut server, denial);
            assert_eq!(server.count("asked"), 0, "{denial:?}: and everything a moment later");
            let serials = server.count("presigned") - before;
            assert!((1..20).contains(&serials), "only what the serial changes: {serials}");
        }
        // What is not known beforehand is what the count sees.
        server.ask("never.heard.of.example.test", 1);
        assert_eq!(server.count("asked") > 0, denial == Denial::Compact);
    }
}

#[test]
fn the_route_of_a_region_is_signed_beforehand_and_reaches_nobody_else() {
    let mut server = PresignedServer::new();
    let mut group = Group::new(Denial::Nsec3, &zone_key(KeyAlgorithm::Ed25519, 7));
    group.reroute("198.51.100.0/24");
    server.publish(&mut group);
    server.sign();
    (1..=2).for_each(|agent| group.report(agent, &["e1", "e2"]));
    group.pass(Duration::from_secs(2));
    server.publish(&mut group);
    ask_services(&mut server);
    let elsewhere = Peer { address: ([203, 0, 113, 9], 40_000).into(), ..udp() };
    let mut hosts = |service: &str, kind: u16, peer: Peer| {
        let wire = query(&format!("{service}.example.test"), kind);
        let mut found = std::collections::BTreeSet::new();
        for _ in 0..16 {
            let reply = exchange(&mut server.responder, &wire, peer).expect("an answer");
            let has = |host: &u8| reply.windows(4).any(|bytes| *bytes == [192, 0, 2, *host]);
            found.extend((1..=4).filter(has));
        }
        Vec::from_iter(found)
    };
    // Addresses, and the hints of the HTTPS record; `www` is a CNAME.
    for (name, kind) in [("shop", 1), ("shop", 65), ("www", 1)] {
        let both = [udp(), elsewhere].map(|peer| hosts(name, kind, peer));
        assert_eq!(both, [[3, 4], [1, 2]], "{name} {kind}");
    }
    for service in ["any", "one"] {
        assert_eq!(hosts(service, 1, udp()), [3, 4], "{service}");
        assert_eq!(hosts(service, 1, elsewhere), [1, 2, 3, 4], "{service}");
    }
    assert_eq!(server.count("asked"), 0);
}

#[test]
fn a_rollover_is_signed_beforehand_with_both_keys() {
    let (old, new) = (zone_key(KeyAlgorithm::EcdsaP256, 7), zone_key(KeyAlgorithm::Ed25519, 8));
    let mut server = PresignedServer::new();
    let mut group = Group::new(Denial::Nsec3, &old);
    server.publish(&mut group);
    server.sign();
    let steps: [fn(&mut Group, ZoneKey); 4] = [
        |group, _| group.pass(HOUR),
        |group, new| group.change_keys(SigningChange::StartRollover(new)),
        |group, _| group.pass(HOUR),
        |group, _| {
            group.change_keys(SigningChange::FinishRollover { forced: Some("a test".to_owned()) })
        },
    ];
    for step in steps {
        step(&mut group, new.clone());
        server.publish(&mut group);
        server.sign();
        ask_services(&mut server);
        ask_the_rest(&mut server, Denial::Nsec3);
        assert_eq!(server.count("asked"), 0);
    }
}

/// Expiration and inception of the first signature of a reply to `shop.example.test A`, in seconds.
fn times(reply: &[u8]) -> (u64, u64) {
    let signature = reply.windows(4).position(|window| *window == [0, 46, 0, 1]);
    // Behind type and class: TTL and length, type, algorithm, labels and original TTL.
    let at = signature.expect("a signature") + 4 + 6 + 8;
    let field = |at: usize| u64::from(u32::from_be_bytes(reply[at..at + 4].try_into().expect("4")));
    (field(at), field(at + 4))
}

#[test]
fn an_agent_that_restarts_alone_has_good_signatures_for_as_long_as_it_runs() {
    let mut group = Group::new(Denial::Nsec3, &zone_key(KeyAlgorithm::EcdsaP256, 7));
    let directory = tempfile::tempdir().expect("a directory");
    let path = directory.path().join("answers.lkg");
    let mut with_group = PresignedServer::new();
    with_group.publish(&mut group);
    let expected = with_group.ask("shop.example.test", 1);
    lkg::save(&path, "test", &group.view().answers).expect("saved");

    let mut server = PresignedServer::new();
    let answers = lkg::load(&path, "test", holdfast_types::GroupId(1)).expect("whole");
    server.source.restore(Arc::new(answers.expect("a file")));
    server.sign();
    let records = |reply: &[u8]| decode(reply).answers;
    assert_eq!(records(&server.ask("shop.example.test", 1)), records(&expected), "the same bytes");
    let mut seen = std::collections::BTreeSet::new();
    for hour in 0..9 * 24 {
        server.clock.set(Timestamp(START + hour * DAY / 24));
        if hour % 6 == 5 {
            // Looked at before the clock comes to what was made for it.
            server.presigner.renew();
            server.sign();
        }
        let now = server.clock.now().0 / 1000;
        let (expiration, inception) = times(&server.ask("shop.example.test", 1));
        assert!(inception < now && expiration >= now + 7 * DAY / 1000, "hour {hour}");
        seen.insert(expiration);
    }
    assert_eq!(seen.len(), 2, "made anew once in nine days: {seen:?}");
}

#[test]
#[ignore = "slow; .ci/long runs it"]
fn what_the_next_slot_needs_is_made_before_it_begins() {
    let mut group = Group::new(Denial::Nsec3, &zone_key(KeyAlgorithm::Ed25519, 7));
    let mut server = PresignedServer::new();
    server.publish(&mut group);
    server.sign();
    // A round each quarter of an hour, as an agent goes through them, for longer than a slot.
    for quarter in 1..8 * 96 {
        server.clock.set(Timestamp(START + quarter * DAY / 96 - 1));
        server.ask("shop.example.test", 1);
        server.ask("nothing.example.test", 1);
        server.clock.set(Timestamp(START + quarter * DAY / 96));
        if quarter % 4 == 0 {
            server.presigner.renew();
            server.sign();
        }
    }
    assert_eq!(server.count("asked"), 0);
}

#[test]
#[ignore = "slow; .ci/long runs it"]
fn what_was_signed_beforehand_is_what_would_be_signed_for_a_question() {
    for denial in [Denial::Compact, Denial::Nsec3] {
        let mut group = Group::new(denial, &zone_key(KeyAlgorithm::EcdsaP256, 7));
        let [mut before, mut on_demand] = [PresignedServer::new(), PresignedServer::new()];
        before.publish(&mut group);
        before.sign();
        on_demand.publish(&mut group);
        for owner in ["shop", "www", "x.wild", "lab", "deep", "no"] {
            let owner = format!("{owner}.example.test");
            for kind in [1, 65, AFSDB] {
                assert_eq!(before.ask(&owner, kind), on_demand.ask(&owner, kind), "{owner} {kind}");
            }
        }
        assert!(on_demand.count("asked") > 0);
    }
}
