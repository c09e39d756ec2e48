//! Every check type fails for the endpoint's faults, and abstains for its own.

use std::collections::BTreeMap;

use holdfast_failover::sample::{Abstention, AbstentionKind};
use holdfast_probe::ProbeCommand;
use holdfast_types::spec::{
    CommandCheck, DatabaseCheck, DatabaseEngine, DialogueAction, DialogueStep, DnsCheck,
    DomainCheck, GrpcCheck, HeartbeatCheck, HttpProxy, IcmpCheck, PromqlCheck, TcpCheck, TlsCheck,
    TlsOptions, TransactionCheck, TransactionStep, UdpCheck,
};

use self::Outcome::{Fail, Unknown};
use super::oauth2::authorized;
use super::transactions::step;
use super::*;
use crate::fixture::trusting;
use crate::servers::Authority;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Outcome {
    Pass,
    Fail,
    Unknown,
}

fn outcome(sample: &Sample) -> Outcome {
    match sample.finding {
        Finding::Pass => Outcome::Pass,
        Finding::Fail(_) => Fail,
        Finding::Abstain(_) => Unknown,
    }
}

/// A check, a running endpoint, the result there, and the result at a closed port.
type Row = (CheckKind, SocketAddr, Outcome, Outcome);

async fn saying(words: impl Into<Vec<u8>>) -> SocketAddr {
    let words: Vec<u8> = words.into();
    servers::raw(move |stream| {
        let words = words.clone();
        async move { servers::ready(stream, &words).await }
    })
    .await
}

async fn responding(status: u16, body: &'static str) -> SocketAddr {
    servers::http(move |_| servers::text(status, body)).await
}

fn dns(record_type: &str, tcp: bool) -> CheckKind {
    CheckKind::Dns(DnsCheck { record_type: record_type.into(), tcp, ..DnsCheck::default() })
}

/// Each request as an HTTP check, and as a step of a transaction.
async fn http_rows(closed: SocketAddr) -> Vec<Row> {
    let healthy = responding(200, "ok").await;
    let broken = responding(503, "").await;
    let long = servers::http(|_| servers::text(200, &"x".repeat(2000))).await;
    let brotli =
        saying("HTTP/1.1 200 \r\ncontent-encoding: br\r\ncontent-length: 1\r\n\r\nx").await;
    let many_headers = saying(format!("HTTP/1.1 204 \r\n{}\r\n", "a: b\r\n".repeat(600))).await;
    let ca = Authority::new();
    let expired = servers::close_tls(ca.server("shop.test", (2021, 1, 1), &[]), b"").await;
    let proxy = Some(Box::new(HttpProxy { url: format!("http://{closed}"), headers: Vec::new() }));
    let search = || get("/", &["body contains ok"]);
    let mut rows = Vec::new();
    for (request, at, running, stopped) in [
        (http(), broken, Fail, Fail),
        (
            HttpCheck { headers: pairs(&[("Authorization", "Bearer old")]), ..http() },
            responding(401, "").await,
            Fail,
            Fail,
        ),
        (search(), long, Fail, Fail),
        (HttpCheck { websocket: true, ..http() }, broken, Fail, Fail),
        (HttpCheck { tls: Some(trusting(&ca.pem)), ..authorized(closed) }, expired, Fail, Fail),
        (authorized(closed), healthy, Unknown, Fail),
        (authorized(broken), healthy, Unknown, Fail),
        (HttpCheck { websocket: true, ..authorized(closed) }, healthy, Unknown, Fail),
        (HttpCheck { headers: pairs(&[("a b", "c")]), ..http() }, healthy, Unknown, Fail),
        (HttpCheck { max_body_bytes: Some(1024), ..search() }, long, Unknown, Fail),
        (search(), brotli, Unknown, Fail),
        (http(), many_headers, Unknown, Fail),
        (HttpCheck { proxy: proxy.clone(), ..http() }, healthy, Unknown, Unknown),
        (HttpCheck { proxy, ..authorized(closed) }, healthy, Unknown, Unknown),
    ] {
        rows.push((CheckKind::Http(request.clone()), at, running, stopped));
        let steps = vec![TransactionStep { request, ..step("only", "GET /", &[]) }];
        let transaction = TransactionCheck { steps, ..TransactionCheck::default() };
        rows.push((CheckKind::Transaction(transaction), at, running, stopped));
    }
    rows
}

/// The other checks over TCP.
async fn protocol_rows() -> Vec<Row> {
    use DatabaseEngine::{Mysql, Postgres, Redis};
    let resetting = servers::raw(servers::reset).await;
    let talkative = saying("x".repeat(70_000)).await;
    let exchange = || {
        CheckKind::Tcp(TcpCheck {
            send: "ping".into(),
            expect: "pong".into(),
            ..TcpCheck::default()
        })
    };
    let dialogue = vec![DialogueStep { action: DialogueAction::Expect, data: "pong".into() }];
    let tls = |options| CheckKind::Tls(TlsCheck { port: None, options });
    let grpc = |tls| CheckKind::Grpc(GrpcCheck { tls, ..GrpcCheck::default() });
    let database = |engine| {
        CheckKind::Database(DatabaseCheck {
            engine,
            port: None,
            user: Some("probe".into()),
            password: None,
            database: None,
            tls: None,
            max_lag: None,
        })
    };
    let rows = [
        (exchange(), resetting, Fail),
        (exchange(), talkative, Unknown),
        (CheckKind::Tcp(TcpCheck { dialogue, ..TcpCheck::default() }), talkative, Unknown),
        (tls(TlsOptions::default()), resetting, Fail),
        (tls(trusting("not a certificate")), resetting, Unknown),
        (grpc(None), servers::http(|_| servers::grpc_health(2, "0")).await, Fail),
        (grpc(Some(trusting("not a certificate"))), resetting, Unknown),
        (dns("A", true), resetting, Fail),
        (dns("ADDRESS", true), resetting, Unknown),
        // Each database is unavailable, and then rejects the account.
        (database(Postgres), saying(b"E\0\0\0\x0cC57P03\0\0").await, Fail),
        (database(Postgres), saying(b"E\0\0\0\x0cC28P01\0\0").await, Unknown),
        (database(Mysql), saying(b"\x03\0\0\0\xff\x1d\x04").await, Fail),
        (database(Mysql), saying(b"\x03\0\0\0\xff\x15\x04").await, Unknown),
        (database(Redis), saying("+OK\r\n-LOADING\r\n").await, Fail),
        (database(Redis), saying("-WRONGPASS\r\n").await, Unknown),
    ];
    rows.into_iter().map(|(kind, at, running)| (kind, at, running, Fail)).collect()
}

/// The checks that make no TCP connection to the endpoint.
async fn connectionless_rows(closed: SocketAddr) -> Vec<Row> {
    let scalar = r#"{"status":"success","data":{"resultType":"scalar","result":[1,"9"]}}"#;
    let promql = |server: SocketAddr| {
        CheckKind::Promql(PromqlCheck {
            servers: vec![format!("http://{server}")],
            expr: "errors".into(),
            assertions: vec!["value < 1".parse().expect("valid")],
            ..PromqlCheck::default()
        })
    };
    let domain = |server: SocketAddr| {
        let domain = "shop.test".parse().expect("a name");
        let rdap = Some(format!("http://{server}"));
        CheckKind::Domain(DomainCheck { domain, min_days_left: 1, rdap, tls: None })
    };
    let command = |name: &str| {
        CheckKind::Command(CommandCheck { command: name.into(), ..CommandCheck::default() })
    };
    let rows = [
        (promql(responding(200, scalar).await), Fail),
        (promql(closed), Unknown),
        (domain(responding(404, r#"{"errorCode":404}"#).await), Fail),
        (domain(closed), Unknown),
        (command("critical"), Fail),
        (command("missing"), Unknown),
        (CheckKind::Udp(UdpCheck { send: "ping".into(), ..UdpCheck::default() }), Fail),
        // No datagram can be this long.
        (CheckKind::Udp(UdpCheck { send: vec![0; 70_000], ..UdpCheck::default() }), Unknown),
        (dns("A", false), Fail),
        (dns("ADDRESS", false), Unknown),
        (CheckKind::Icmp(IcmpCheck::default()), Unknown),
        // The leader evaluates heartbeats, so their faults are rows of the agent's test
        // `only_the_faults_of_the_endpoint_fail_its_heartbeat`. A probe has no result.
        (CheckKind::Heartbeat(HeartbeatCheck { ttl: AMPLE }), Unknown),
    ];
    rows.into_iter().map(|(kind, result)| (kind, closed, result, result)).collect()
}

/// Returns `true` if a check connects straight to the endpoint. A new type also needs rows above.
fn connects_directly(kind: &CheckKind) -> bool {
    match kind {
        CheckKind::Http(_) | CheckKind::Transaction(_) => kind.http_requests()[0].proxy.is_none(),
        CheckKind::Dns(check) => check.tcp,
        CheckKind::Tcp(_) | CheckKind::Tls(_) | CheckKind::Grpc(_) | CheckKind::Database(_) => true,
        CheckKind::Udp(_)
        | CheckKind::Icmp(_)
        | CheckKind::Command(_)
        | CheckKind::Promql(_)
        | CheckKind::Domain(_)
        | CheckKind::Heartbeat(_) => false,
    }
}

/// Returns a port that refuses connections, and that no other test can take.
fn closed_port() -> (tokio::net::TcpSocket, SocketAddr) {
    let socket = tokio::net::TcpSocket::new_v4().expect("a socket");
    socket.bind(([127, 0, 0, 1], 0).into()).expect("a free port");
    let address = socket.local_addr().expect("bound");
    (socket, address)
}

#[tokio::test]
async fn only_the_faults_of_the_endpoint_count_against_it() {
    let (_reserved, closed) = closed_port();
    let argv = ["/bin/sh", "-c", "exit 2"].map(String::from).into();
    let critical =
        ProbeCommand { argv, env: BTreeMap::new(), namespaces: None, max_concurrency: 2 };
    // This host does not have the source address, so it cannot send ICMP.
    let prober = prober()
        .with_commands([("critical".to_owned(), critical)].into())
        .with_icmp_sources(vec![[192, 0, 2, 1].into()]);
    let denying = NetProber::new(AddressPolicy::default(), running_clock());
    let secret = || Abstention::new(AbstentionKind::Invalid, "the secret cannot be opened");
    let rows = [http_rows(closed).await, protocol_rows().await, connectionless_rows(closed).await];
    for (kind, at, running, stopped) in rows.concat() {
        let alive = Arc::new(spec(endpoint("a", at), kind.clone(), AMPLE));
        let dead = Arc::new(spec(endpoint("a", closed), kind.clone(), AMPLE));
        let refused = if connects_directly(&kind) { Fail } else { Unknown };
        let has_bad_certificate = kind.http_requests().iter().any(|request| request.tls.is_some());
        let accepted = if has_bad_certificate { Fail } else { Unknown };
        for (case, probe, want) in [
            ("running", prober.probe(alive.clone()), running),
            ("stopped", prober.probe(dead.clone()), stopped),
            ("running, no secret", prober.test_connection(&alive, secret()), accepted),
            ("stopped, no secret", prober.test_connection(&dead, secret()), refused),
            ("denied", denying.probe(dead.clone()), Unknown),
            ("denied, no secret", denying.test_connection(&dead, secret()), Unknown),
        ] {
            let sample = probe.await;
            assert_eq!(outcome(&sample), want, "{case}: {}\n{kind:?}", text_of(&sample));
        }
    }
}

#[tokio::test]
async fn a_silent_token_endpoint_hides_no_crash_and_an_open_port_is_no_recovery() {
    let (socket, at) = closed_port();
    let silent = authorized(servers::raw(servers::hold).await);
    let spec = ProbeSpec { timeout: SHORT, ..spec_of(at, silent) };
    let prober = prober();
    expect_of(&prober, spec.clone(), "connect refused").await;
    let _listener = socket.listen(8).expect("bound");
    expect_of(&prober, spec, "abstain dependency").await;
}

#[tokio::test]
async fn an_unknown_host_header_does_not_fail_the_certificate() {
    let ca = Authority::new();
    let at = servers::close_tls(ca.server("hidden.test", (2027, 6, 1), &[]), b"").await;
    for host in ["sealed:abcd", "{{host}}"] {
        let tls = Some(TlsOptions { server_name: None, ..trusting(&ca.pem) });
        let spec = spec_of(at, HttpCheck { tls, headers: pairs(&[("Host", host)]), ..http() });
        let why = Abstention::new(AbstentionKind::Invalid, "the secret cannot be opened");
        let sample = prober().test_connection(&spec, why).await;
        assert_eq!(outcome(&sample), Unknown, "{host}: {}", text_of(&sample));
    }
}

#[tokio::test]
#[ignore = "needs permission to send ICMP"]
async fn a_late_echo_reply_counts_against_the_endpoint() {
    let late =
        CheckKind::Icmp(IcmpCheck { max_latency: Some(Duration::ZERO), ..IcmpCheck::default() });
    let loopback = endpoint("a", ([127, 0, 0, 1], 1).into());
    expect_of(&prober(), spec(loopback, late, AMPLE), "assert slow").await;
}

#[tokio::test]
async fn a_rejected_client_certificate_is_unknown_and_a_missing_one_fails() {
    let ca = Authority::new();
    for version in rustls::ALL_VERSIONS {
        let mut config = ca.demanding("shop.test", version);
        config.alpn_protocols = vec![b"h2".to_vec(), b"http/1.1".to_vec()];
        let at = servers::https(config, |_| servers::text(200, "")).await;
        for (client_pem, want) in [(Some(Authority::new().client()), Unknown), (None, Fail)] {
            let tls = Some(TlsOptions { client_pem, ..trusting(&ca.pem) });
            let request = HttpCheck { tls: tls.clone(), ..http() };
            let steps =
                vec![TransactionStep { request: request.clone(), ..step("only", "GET /", &[]) }];
            for kind in [
                CheckKind::Transaction(TransactionCheck { steps, ..TransactionCheck::default() }),
                CheckKind::Http(HttpCheck { websocket: true, ..request.clone() }),
                CheckKind::Http(HttpCheck { version: HttpVersion::Http2, ..request }),
                CheckKind::Grpc(GrpcCheck { tls, ..GrpcCheck::default() }),
            ] {
                let label = kind.label();
                let sample = prober().probe(Arc::new(spec(endpoint("a", at), kind, AMPLE))).await;
                assert_eq!(outcome(&sample), want, "{label}, {version:?}: {}", text_of(&sample));
            }
        }
    }
}
