//! A table of (what the server does, what the check says) and what the probe then finds.

mod chains;
mod domains;
mod external;
mod pages;
mod protocols;
mod records;

use std::net::{Ipv4Addr, SocketAddr};
use std::time::Duration;

use hickory_proto::op::ResponseCode;
use hickory_proto::rr::RData;
use hickory_proto::rr::rdata::A;
use holdfast_failover::sample::{AbstentionKind as Why, FailureKind as K, Finding, Phase as P};
use holdfast_probe::{AddressPolicy, NetProber, ProbeReport};
use holdfast_types::DnsName;
use holdfast_types::spec::{
    Address, BodyExpectation, CheckKind, DnsCheck, Endpoint, GrpcCheck, HttpCheck, HttpVersion,
    StatusRange, TcpCheck, TlsCheck, TlsOptions,
};
use hyper::Request;
use hyper::body::Incoming;
use rustls::version::{TLS12, TLS13};

use crate::fixture::{
    clock, endpoint, http, is_late, ms, retry_while_late, running_clock, spec, tcp, trusting,
};
use crate::servers::{self, Authority, Zone, grpc_health, redirect, text};

/// What a case expects.
#[derive(Debug, Clone, PartialEq, Eq)]
enum Want {
    Pass,
    Fail(P, K),
    Abstain(Why),
}

const LOCAL: fn() -> AddressPolicy =
    || AddressPolicy { allow_loopback: true, ..Default::default() };

async fn probe(at: SocketAddr, kind: CheckKind, timeout: Duration) -> ProbeReport {
    let prober = NetProber::new(LOCAL(), clock());
    prober.probe_debug(&spec(endpoint("a", at), kind, timeout)).await
}

async fn probe_slow_server(at: SocketAddr, kind: CheckKind, timeout: Duration) -> ProbeReport {
    let prober = NetProber::new(LOCAL(), running_clock());
    let spec = spec(endpoint("a", at), kind, timeout);
    let probe = async || prober.probe_debug(&spec).await;
    retry_while_late(probe, |report| is_late(&report.sample.finding)).await
}

fn found(report: &ProbeReport) -> Want {
    match &report.sample.finding {
        Finding::Pass => Want::Pass,
        Finding::Fail(failure) => Want::Fail(failure.phase, failure.kind),
        Finding::Abstain(why) => Want::Abstain(why.kind),
    }
}

/// Long enough that a loaded machine does not time out where the server answers.
const AMPLE: Duration = Duration::from_secs(20);
/// For servers that never answer.
const SHORT: Duration = Duration::from_millis(300);

async fn expect(case: &str, at: SocketAddr, kind: impl Into<Kind>, want: Want) {
    let Kind(kind) = kind.into();
    let report = match want {
        Want::Fail(_, K::Timeout) => probe_slow_server(at, kind, SHORT).await,
        Want::Fail(_, K::Slow) => probe_slow_server(at, kind, AMPLE).await,
        _ => probe(at, kind, AMPLE).await,
    };
    assert_eq!(found(&report), want, "{case}: {report:#?}");
    if let Finding::Fail(failure) = &report.sample.finding {
        assert!(!failure.detail.is_empty(), "{case}: a failure has a detail");
    }
}

struct Kind(CheckKind);
impl From<TcpCheck> for Kind {
    fn from(check: TcpCheck) -> Self {
        Self(CheckKind::Tcp(check))
    }
}
impl From<HttpCheck> for Kind {
    fn from(check: HttpCheck) -> Self {
        Self(CheckKind::Http(check))
    }
}
impl From<GrpcCheck> for Kind {
    fn from(check: GrpcCheck) -> Self {
        Self(CheckKind::Grpc(check))
    }
}
impl From<DnsCheck> for Kind {
    fn from(check: DnsCheck) -> Self {
        Self(CheckKind::Dns(check))
    }
}
impl From<TlsCheck> for Kind {
    fn from(check: TlsCheck) -> Self {
        Self(CheckKind::Tls(check))
    }
}

#[tokio::test]
async fn tcp_checks() {
    static FLOOD: [u8; 70_000] = [b'x'; 70_000];
    let ask =
        |send: &str, expect: &str| TcpCheck { send: send.into(), expect: expect.into(), ..tcp() };
    let banner = servers::raw(|stream| servers::say(stream, b"220 ready\r\n")).await;
    let closing = servers::raw(|stream| async { drop(stream) }).await;
    let brief = servers::raw(|mut stream| async move {
        use tokio::io::AsyncWriteExt as _;
        let _ = stream.write_all(b"421 busy\r\n").await;
        let _ = stream.shutdown().await;
    })
    .await;
    let flood = servers::raw(|stream| servers::say(stream, &FLOOD)).await;
    let hang = servers::raw(servers::hold).await;
    let reset = servers::raw(servers::reset).await;
    for (case, at, check, want) in [
        ("connects", hang, tcp(), Want::Pass),
        ("banner", banner, ask("", "220"), Want::Pass),
        ("refused", servers::nobody().await, tcp(), Want::Fail(P::Connect, K::Refused)),
        ("reset", reset, ask("hi", "ok"), Want::Fail(P::FirstByte, K::Reset)),
        ("closed", closing, ask("", "ok"), Want::Fail(P::FirstByte, K::Reset)),
        ("silent", hang, ask("hi", "ok"), Want::Fail(P::FirstByte, K::Timeout)),
        ("other words", brief, ask("", "220"), Want::Fail(P::Assert, K::Content)),
        ("too many words", flood, ask("", "220"), Want::Abstain(Why::Invalid)),
        ("other words, held open", banner, ask("", "250"), Want::Fail(P::Body, K::Timeout)),
    ] {
        expect(case, at, check, want).await;
    }
}

#[tokio::test]
async fn http_checks_of_status_and_body() {
    let at = servers::http(|request| match request.uri().path() {
        "/ok" => text(200, r#"{"ready":true,"version":"v7"}"#),
        "/broken" => text(500, "oops"),
        "/endless" => servers::endless(),
        "/posted" if request.headers().contains_key("content-length") => text(200, ""),
        "/long" => text(200, &"x".repeat(100_000)),
        "/host" => text(200, request.headers()["host"].to_str().expect("text")),
        "/token" => text(if request.headers().contains_key("x-token") { 200 } else { 403 }, ""),
        _ => text(404, ""),
    })
    .await;
    let get = |path: &str| HttpCheck { path: path.into(), ..http() };
    let body = |path: &str, expected| HttpCheck { expect_body: Some(expected), ..get(path) };
    let contains = |text: &str| BodyExpectation::Contains(text.into());
    let pointer =
        |equals: &str| BodyExpectation::Pointer { pointer: "/ready".into(), equals: equals.into() };
    let status = |path: &str, from, to| HttpCheck {
        expect_status: vec![StatusRange { from, to }],
        ..get(path)
    };
    for (case, check, want) in [
        ("passes", get("/ok"), Want::Pass),
        ("h2 in clear", HttpCheck { version: HttpVersion::Http2, ..get("/ok") }, Want::Pass),
        ("head", HttpCheck { method: "head".into(), ..get("/ok") }, Want::Pass),
        ("500", get("/broken"), Want::Fail(P::Assert, K::Status)),
        ("500 expected", status("/broken", 500, 503), Want::Pass),
        ("204 expected", status("/ok", 204, 204), Want::Fail(P::Assert, K::Status)),
        ("contains", body("/ok", contains("v7")), Want::Pass),
        ("wrong body", body("/ok", contains("v8")), Want::Fail(P::Assert, K::Content)),
        ("matches", body("/ok", BodyExpectation::Matches("v[0-9]".into())), Want::Pass),
        ("pointer", body("/ok", pointer("true")), Want::Pass),
        ("pointer mismatch", body("/ok", pointer("false")), Want::Fail(P::Assert, K::Content)),
        ("a body without an end", get("/endless"), Want::Pass),
        ("its beginning is enough", body("/endless", contains("gin")), Want::Pass),
        ("what never comes", body("/endless", contains("end")), Want::Fail(P::Body, K::Timeout)),
        ("POST", HttpCheck { method: "POST".into(), ..get("/posted") }, Want::Pass),
        ("long body", body("/long", contains("xxx")), Want::Pass),
        (
            "bad pattern",
            body("/ok", BodyExpectation::Matches("(".into())),
            Want::Abstain(Why::Invalid),
        ),
        (
            "bad header",
            HttpCheck { headers: vec![("a b".into(), "c".into())], ..get("/ok") },
            Want::Abstain(Why::Invalid),
        ),
        (
            "header",
            HttpCheck { headers: vec![("X-Token".into(), "t".into())], ..get("/token") },
            Want::Pass,
        ),
        ("no header", get("/token"), Want::Fail(P::Assert, K::Status)),
        (
            "host",
            HttpCheck { host: Some("shop.test".into()), ..body("/host", contains("shop.test")) },
            Want::Pass,
        ),
        ("own host", body("/host", contains(&at.to_string())), Want::Pass),
        (
            "too slow",
            HttpCheck { max_latency: Some(Duration::ZERO), ..get("/ok") },
            Want::Fail(P::Assert, K::Slow),
        ),
    ] {
        expect(case, at, check, want).await;
    }
}

/// Some servers encode bodies although nobody asked for that.
#[tokio::test]
async fn http_checks_of_encoded_bodies() {
    let expect_body = Some(BodyExpectation::Matches("^ready$".into()));
    for encoding in ["gzip", "deflate"] {
        let at = servers::http(move |_| servers::packed(encoding, "ready")).await;
        let check = HttpCheck { expect_body: expect_body.clone(), ..http() };
        expect(encoding, at, check, Want::Pass).await;
    }
}

#[tokio::test]
async fn http_checks_of_broken_servers() {
    let garbage = servers::raw(|stream| servers::say(stream, b"SSH-2.0-x\r\n\r\n")).await;
    let short = servers::raw(|mut stream| async move {
        use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
        let _ = stream.read(&mut [0; 1024]).await;
        let _ = stream.write_all(b"HTTP/1.1 200 OK\r\ncontent-length: 50\r\n\r\nhalf").await;
    })
    .await;
    let hang = servers::raw(servers::hold).await;
    let whole =
        HttpCheck { expect_body: Some(BodyExpectation::Contains("whole".into())), ..http() };
    let h2 = |check: HttpCheck| HttpCheck { version: HttpVersion::Http2, ..check };
    for (case, at, check, want) in [
        ("refused", servers::nobody().await, http(), Want::Fail(P::Connect, K::Refused)),
        ("reset", servers::raw(servers::reset).await, http(), Want::Fail(P::FirstByte, K::Reset)),
        ("hangs", hang, http(), Want::Fail(P::FirstByte, K::Timeout)),
        ("hangs, h2", hang, h2(http()), Want::Fail(P::FirstByte, K::Timeout)),
        ("not HTTP", garbage, http(), Want::Fail(P::FirstByte, K::Protocol)),
        ("not HTTP/2", garbage, h2(http()), Want::Fail(P::FirstByte, K::Protocol)),
        ("half a body", short, http(), Want::Pass),
        ("half a body that counts", short, whole, Want::Fail(P::Body, K::Reset)),
    ] {
        expect(case, at, check, want).await;
    }
}

/// What curl and browsers take.
#[tokio::test]
async fn http_checks_of_untidy_servers() {
    const PLAIN: &[u8] = b"HTTP/1.0 200 OK\r\n\r\nready\n";
    const CHUNKED: &[u8] =
        b"HTTP/1.0 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n6\r\nready\n\r\n0\r\n\r\n";
    const UNTIDY: &[u8] =
        b"HTTP/1.1 200 OK\nX Y: z\nServer : old\n\tand folded\nContent-Length: 6\n\nready\n";
    let authority = Authority::new();
    let many: &'static [u8] = {
        let headers: String = (0..300).map(|n| format!("X-{n}: {n}\r\n")).collect();
        format!("HTTP/1.1 200 OK\r\n{headers}Content-Length: 6\r\n\r\nready\n").into_bytes().leak()
    };
    let config = authority.server("shop.test", (2027, 6, 1), &[]);
    let tls = servers::close_tls(config, PLAIN).await;
    let heard = |words| servers::raw(move |stream| servers::close(stream, words));
    let body = Some(BodyExpectation::Matches("^ready\n$".into()));
    for (case, at, secure) in [
        ("ends by closing", heard(PLAIN).await, false),
        ("ends by closing, over TLS", tls, true),
        ("untidy headers", heard(UNTIDY).await, false),
        ("300 headers", heard(many).await, false),
        ("chunks in HTTP/1.0", heard(CHUNKED).await, false),
        ("before it is asked", servers::raw(|stream| servers::ready(stream, PLAIN)).await, false),
    ] {
        let tls = secure.then(|| trusting(&authority.pem));
        let check = HttpCheck { tls, ..http() };
        for round in 0..20 {
            expect(&format!("{case}, {round}"), at, check.clone(), Want::Pass).await;
        }
        if case != "before it is asked" {
            expect(case, at, HttpCheck { expect_body: body.clone(), ..check }, Want::Pass).await;
        }
    }
}

#[tokio::test]
async fn redirects() {
    let at = servers::http(|request| match request.uri().path() {
        "/" => redirect("/next"),
        "/next" => redirect("ok"),
        "/ok" => text(200, "arrived"),
        "/loop" => redirect("/loop"),
        "/metadata" => redirect("http://169.254.169.254/latest/meta-data/"),
        "/ftp" => redirect("ftp://127.0.0.1/"),
        _ => text(404, ""),
    })
    .await;
    let follow =
        |path: &str, follow_redirects| HttpCheck { path: path.into(), follow_redirects, ..http() };
    for (case, check, want) in [
        ("not followed", follow("/", 0), Want::Fail(P::Assert, K::Status)),
        ("followed", follow("/", 2), Want::Pass),
        ("too many", follow("/", 1), Want::Fail(P::Assert, K::Status)),
        ("a loop", follow("/loop", 10), Want::Fail(P::Assert, K::Status)),
        ("to a denied address", follow("/metadata", 3), Want::Abstain(Why::Denied)),
        ("out of HTTP", follow("/ftp", 3), Want::Fail(P::Assert, K::Protocol)),
    ] {
        expect(case, at, check, want).await;
    }
}

/// DNS may lead to another endpoint, which this check does not judge. Here, no DNS server knows the name.
#[tokio::test]
async fn a_redirect_to_the_name_of_the_service_stays_at_the_endpoint() {
    let authority = Authority::new();
    let config = || authority.server("shop.test", (2027, 6, 1), &[]);
    let site = |request: Request<Incoming>| {
        let host = request.headers()["host"].to_str().expect("text");
        text(if host.starts_with("shop.test:") { 200 } else { 421 }, "")
    };
    let asked = servers::https(config(), site).await;
    let to_name = move |_| redirect(&format!("https://shop.test:{}/", asked.port()));
    let first = servers::https(config(), to_name).await;
    let tls = Some(trusting(&authority.pem));
    let check = HttpCheck { tls, follow_redirects: 1, ..http() };
    expect("the service's name", first, check, Want::Pass).await;
}

#[tokio::test]
async fn the_placeholder_of_a_service_without_a_name_is_never_sent() {
    let site = |request: Request<Incoming>| {
        let host = request.headers()["host"].to_str().expect("text");
        text(if host.starts_with("127.0.0.1:") { 200 } else { 421 }, "")
    };
    let authority = Authority::new();
    let at = servers::https(authority.server("shop.test", (2027, 6, 1), &[]), site).await;
    let tls = Some(TlsOptions { server_name: None, verify: false, ..trusting(&authority.pem) });
    let mut spec = spec(endpoint("a", at), CheckKind::Http(HttpCheck { tls, ..http() }), AMPLE);
    let prober = NetProber::new(LOCAL(), clock());
    assert_eq!(found(&prober.probe_debug(&spec).await), Want::Fail(P::Assert, K::Status));
    spec.service = holdfast_types::spec::ServiceDns::placeholder(&spec.target.service);
    assert_eq!(found(&prober.probe_debug(&spec).await), Want::Pass);
}

#[tokio::test]
async fn certificates() {
    let (ours, theirs) = (Authority::new(), Authority::new());
    let ok = |_| text(200, "ok");
    let good =
        servers::https(ours.server("shop.test", (2027, 6, 1), &["h2", "http/1.1"]), ok).await;
    let old = servers::https(ours.server("shop.test", (2026, 1, 1), &[]), ok).await;
    let near = servers::https(ours.server("shop.test", (2026, 12, 1), &[]), ok).await;
    let other = servers::https(ours.server("other.test", (2027, 6, 1), &[]), ok).await;
    let alien = servers::https(theirs.server("shop.test", (2027, 6, 1), &[]), ok).await;
    let plain = servers::http(ok).await;
    let trust = trusting(&ours.pem);
    let lax = TlsOptions { verify: false, ..trust.clone() };
    let days =
        |days, options: &TlsOptions| TlsOptions { min_days_left: Some(days), ..options.clone() };
    let bad = Want::Fail(P::Tls, K::Certificate);
    for (case, at, options, want) in [
        ("good", good, trust.clone(), Want::Pass),
        ("expired", old, trust.clone(), bad.clone()),
        ("expired, not verified", old, lax.clone(), bad.clone()),
        ("other name", other, trust.clone(), bad.clone()),
        ("other name, not verified", other, lax.clone(), Want::Pass),
        ("unknown authority", alien, trust.clone(), bad.clone()),
        ("unknown authority, not verified", alien, lax.clone(), Want::Pass),
        ("9 days left, 9 needed", near, days(9, &trust), Want::Pass),
        ("9 days left, 30 needed", near, days(30, &trust), bad.clone()),
        ("9 days left, 30 needed, not verified", near, days(30, &lax), bad.clone()),
        ("no TLS there", plain, trust.clone(), Want::Fail(P::Tls, K::Protocol)),
        (
            "CA that does not parse",
            good,
            TlsOptions { ca_pem: Some("x".into()), ..trust.clone() },
            Want::Abstain(Why::Invalid),
        ),
    ] {
        let https = HttpCheck { tls: Some(options.clone()), ..http() };
        expect(&format!("https: {case}"), at, https, want.clone()).await;
        expect(&format!("tls: {case}"), at, TlsCheck { port: None, options }, want).await;
    }
    let h2 = HttpCheck { tls: Some(trust.clone()), version: HttpVersion::Http2, ..http() };
    expect("h2 by ALPN", good, h2.clone(), Want::Pass).await;
    let old_protocol =
        servers::https(ours.server("shop.test", (2027, 6, 1), &["http/1.1"]), ok).await;
    expect("no h2", old_protocol, h2, Want::Fail(P::Tls, K::Protocol)).await;
    let silent = servers::raw(servers::hold).await;
    let tls = TlsCheck { port: None, options: trust };
    expect("hangs in the handshake", silent, tls, Want::Fail(P::Tls, K::Timeout)).await;
}

#[tokio::test]
async fn a_server_that_asks_for_a_certificate_gets_the_declared_one() {
    let authority = Authority::new();
    let with = |client_pem| {
        let tls = TlsOptions { client_pem, ..trusting(&authority.pem) };
        HttpCheck { tls: Some(tls), ..http() }
    };
    for version in [&TLS12, &TLS13] {
        let config = authority.demanding("shop.test", version);
        let at = servers::https(config, |_| text(200, "ok")).await;
        expect("its own", at, with(Some(authority.client())), Want::Pass).await;
        let keyless = with(Some(authority.pem.clone()));
        expect("no private key", at, keyless, Want::Abstain(Why::Invalid)).await;
        let foreign = with(Some(Authority::new().client()));
        expect("a rejected certificate", at, foreign, Want::Abstain(Why::Invalid)).await;
        let report = probe(at, CheckKind::Http(with(None)), AMPLE).await;
        assert_eq!(found(&report), Want::Fail(P::Tls, K::Certificate), "{report:#?}");
        let Finding::Fail(failure) = report.sample.finding else { panic!("{report:?}") };
        assert!(failure.detail.ends_with("set tls.client_cert_file"), "{failure}");
    }
}

/// Servers may refuse a client whose handshake and request name different sites.
///
/// Proxies route gRPC by the endpoint's own name, so a request has that one if there is one.
#[tokio::test]
async fn an_endpoint_is_asked_for_one_name_in_handshake_and_request() {
    let authority = Authority::new();
    let prober = NetProber::new(LOCAL(), clock());
    let by_name = Address::Name(DnsName::new("localhost").expect("valid"));
    let by_ip = Address::Ip(Ipv4Addr::LOCALHOST.into());
    for (declared, address, asked, asked_by_grpc) in [
        (None, &by_ip, "shop.test", "shop.test"),
        (None, &by_name, "localhost", "localhost"),
        (Some("web.test"), &by_ip, "web.test", "web.test"),
        (Some("web.test"), &by_name, "web.test", "localhost"),
    ] {
        let site = move |request: Request<Incoming>| {
            let host = request.headers().get("host").and_then(|host| host.to_str().ok());
            let host = host.or(request.uri().host()).expect("a request names a host");
            let is_grpc = request.headers().contains_key("te");
            let expected = if is_grpc { asked_by_grpc } else { asked };
            if host.starts_with(expected) { grpc_health(1, "0") } else { text(421, "") }
        };
        let mut config = authority.strict(asked, &TLS13);
        config.alpn_protocols = vec![b"h2".to_vec(), b"http/1.1".to_vec()];
        let at = servers::https(config, site).await;
        let declared = declared.map(str::to_owned);
        let options = TlsOptions { server_name: None, ..trusting(&authority.pem) };
        let named = TlsOptions { server_name: declared.clone(), ..options.clone() };
        let grpc = GrpcCheck { tls: Some(named.clone()), ..GrpcCheck::default() };
        let checks = [
            CheckKind::Http(HttpCheck { tls: Some(options), host: declared, ..http() }),
            CheckKind::Grpc(grpc),
            CheckKind::Tls(TlsCheck { port: None, options: named }),
        ];
        for check in checks {
            let endpoint = Endpoint { address: address.clone(), ..endpoint("a", at) };
            let report = prober.probe_debug(&spec(endpoint, check.clone(), AMPLE)).await;
            assert_eq!(found(&report), Want::Pass, "{address}, {check:?}: {report:#?}");
        }
    }
}

/// nginx with `ssl_reject_handshake` and HAProxy with `strict-sni` refuse every name that they do not know.
#[tokio::test]
async fn a_server_that_knows_only_its_own_name_is_asked_for_that() {
    let authority = Authority::new();
    let prober = NetProber::new(LOCAL(), clock());
    let host =
        |request: Request<Incoming>| text(200, request.headers()["host"].to_str().expect("text"));
    let check = HttpCheck {
        tls: Some(TlsOptions { server_name: None, ..trusting(&authority.pem) }),
        host: Some("health.internal".into()),
        expect_body: Some(BodyExpectation::Contains("health.internal".into())),
        ..http()
    };
    let refused = Want::Fail(P::Tls, K::Protocol);
    for version in [&TLS12, &TLS13] {
        for (known, want) in [("localhost", Want::Pass), ("other.test", refused.clone())] {
            let at = servers::https(authority.strict(known, version), host).await;
            let address = Address::Name(DnsName::new("localhost").expect("valid"));
            let endpoint = Endpoint { address, ..endpoint("a", at) };
            let kind = CheckKind::Http(check.clone());
            let report = prober.probe_debug(&spec(endpoint, kind, AMPLE)).await;
            assert_eq!(found(&report), want, "{version:?}, {known}: {report:#?}");
            if let Finding::Fail(failure) = &report.sample.finding {
                let detail = &failure.detail;
                assert!(detail.ends_with("instead of health.internal"), "{detail}");
            }
        }
    }
}

/// Clients ask for the service's name, so a certificate for that is good at every address.
#[tokio::test]
async fn certificates_are_for_the_names_that_clients_ask_for() {
    let authority = Authority::new();
    let host =
        |request: Request<Incoming>| text(200, request.headers()["host"].to_str().expect("text"));
    let showing = |name: &str| servers::https(authority.server(name, (2027, 6, 1), &[]), host);
    let trust = TlsOptions { server_name: None, ..trusting(&authority.pem) };
    let declared = |host: Option<&str>| HttpCheck {
        tls: Some(trust.clone()),
        host: host.map(str::to_owned),
        ..http()
    };
    for (name, check) in [
        ("shop.test", declared(None)),
        ("127.0.0.1", declared(None)),
        ("web.test", declared(Some("web.test:8443"))),
        ("shop.test", declared(Some("web.test"))),
    ] {
        expect(&format!("{name} for {:?}", check.host), showing(name).await, check, Want::Pass)
            .await;
    }
    let at = showing("shop.test").await;
    let asked = format!("shop.test:{}", at.port());
    let body = Some(BodyExpectation::Contains(asked));
    expect("asked alike", at, HttpCheck { expect_body: body, ..declared(None) }, Want::Pass).await;

    let (pem, config) = servers::self_signed();
    let alone = servers::https(config, host).await;
    let pinned =
        HttpCheck { tls: Some(TlsOptions { ca_pem: Some(pem), ..trust.clone() }), ..http() };
    expect("given as trusted", alone, pinned, Want::Pass).await;

    for (at, told) in [(showing("other.test").await, "server_name"), (alone, "ca_file")] {
        let report = probe(at, CheckKind::Http(declared(None)), AMPLE).await;
        let Finding::Fail(failure) = report.sample.finding else { panic!("{report:?}") };
        assert!(failure.detail.contains(&format!("tls.{told}")), "{}", failure.detail);
    }
}

/// Who does what the failure says gets a check that passes.
#[tokio::test]
async fn advice_about_certificates_helps() {
    let root = Authority::new();
    let middle = root.intermediate("Shop Middle");
    let until = (2027, 6, 1);
    let ok = |_| text(200, "ok");
    let wild = servers::https(root.server("*.shop.test", until, &[]), ok).await;
    let short = servers::https(middle.server("shop.test", until, &[]), ok).await;
    let check = |server_name: &str, ca_pem: &str| {
        let server_name = Some(server_name.to_owned());
        TlsCheck { port: None, options: TlsOptions { server_name, ..trusting(ca_pem) } }
    };
    for (at, wrong, told, right) in [
        (
            wild,
            check("a.b.shop.test", &root.pem),
            "as tls.server_name, such as x.shop.test",
            check("x.shop.test", &root.pem),
        ),
        (
            short,
            check("shop.test", &root.pem),
            "issuer is Shop Middle, and the server sends no intermediate certificate",
            check("shop.test", &middle.pem),
        ),
        (
            servers::https(root.strict("web.test", &TLS12), ok).await,
            check("shop.test", &root.pem),
            "give one that it knows as tls.server_name, instead of shop.test",
            check("web.test", &root.pem),
        ),
        (
            servers::https(root.strict("web.test", &TLS13), ok).await,
            check("shop.test", &root.pem),
            "give one that it knows as tls.server_name, instead of shop.test",
            check("web.test", &root.pem),
        ),
    ] {
        let report = probe(at, CheckKind::Tls(wrong), AMPLE).await;
        let Finding::Fail(failure) = report.sample.finding else { panic!("{report:?}") };
        assert!(failure.detail.contains(told), "{}", failure.detail);
        expect(told, at, right, Want::Pass).await;
    }
}

#[tokio::test]
async fn grpc_checks() {
    let at = servers::http(|request| match request.headers().get("te").map(|te| te.as_bytes()) {
        Some(b"trailers") if request.uri().path() == "/grpc.health.v1.Health/Check" => {
            grpc_health(1, "0")
        }
        _ => text(400, ""),
    })
    .await;
    let grpc = |tls| GrpcCheck { service: "shop.v1.Shop".into(), tls, ..GrpcCheck::default() };
    let authority = Authority::new();
    let config = authority.server("shop.test", (2027, 6, 1), &["h2"]);
    let tls = Some(trusting(&authority.pem));
    let secure = servers::https(config, |_| grpc_health(1, "0")).await;
    let status = Want::Fail(P::Assert, K::Status);
    for (case, at, check, want) in [
        ("serving", at, grpc(None), Want::Pass),
        ("serving over TLS", secure, grpc(tls), Want::Pass),
        ("not serving", servers::http(|_| grpc_health(2, "0")).await, grpc(None), status.clone()),
        (
            "unknown service",
            servers::http(|_| grpc_health(0, "5")).await,
            grpc(None),
            status.clone(),
        ),
        ("HTTP error", servers::http(|_| text(503, "")).await, grpc(None), status),
        (
            "no gRPC",
            servers::http(|_| text(200, "")).await,
            grpc(None),
            Want::Fail(P::Assert, K::Protocol),
        ),
        ("refused", servers::nobody().await, grpc(None), Want::Fail(P::Connect, K::Refused)),
        (
            "hangs",
            servers::raw(servers::hold).await,
            grpc(None),
            Want::Fail(P::FirstByte, K::Timeout),
        ),
    ] {
        expect(case, at, check, want).await;
    }
}

#[tokio::test]
async fn dns_checks() {
    let ask = |rcode: &str, data: &[&str]| DnsCheck {
        name: DnsName::new("shop.test").expect("valid"),
        record_type: "a".into(),
        expect_rcode: rcode.into(),
        expect_data: data.iter().map(|data| (*data).into()).collect(),
        ..DnsCheck::default()
    };
    let zone = Zone {
        code: ResponseCode::NoError,
        data: vec![RData::A(A::new(192, 0, 2, 1)), RData::A(A::new(192, 0, 2, 2))],
        truncate: false,
        spoof: false,
    };
    let at = servers::dns(zone.clone()).await;
    let truncated = servers::dns(Zone { truncate: true, ..zone.clone() }).await;
    let spoofed = servers::dns(Zone { spoof: true, ..zone.clone() }).await;
    let gone = servers::dns(Zone { code: ResponseCode::NXDomain, data: vec![], ..zone }).await;
    let mute = tokio::net::UdpSocket::bind("127.0.0.1:0").await.expect("free");
    let mute_at = mute.local_addr().expect("bound");
    let odd = DnsCheck { record_type: "NOPE".into(), ..ask("NOERROR", &[]) };
    for (case, at, check, want) in [
        ("answers", at, ask("NOERROR", &[]), Want::Pass),
        ("expected data", at, ask("NOERROR", &["192.0.2.2", "192.0.2.1"]), Want::Pass),
        ("other data", at, ask("NOERROR", &["192.0.2.3"]), Want::Fail(P::Assert, K::Content)),
        ("over TCP", truncated, ask("NOERROR", &["192.0.2.1"]), Want::Pass),
        ("past a forged answer", spoofed, ask("NOERROR", &["192.0.2.1"]), Want::Pass),
        ("NXDOMAIN", gone, ask("NOERROR", &[]), Want::Fail(P::Assert, K::Status)),
        ("NXDOMAIN expected", gone, ask("NXDOMAIN", &[]), Want::Pass),
        ("mute", mute_at, ask("NOERROR", &[]), Want::Fail(P::FirstByte, K::Timeout)),
        (
            "nobody",
            servers::nobody().await,
            ask("NOERROR", &[]),
            Want::Fail(P::FirstByte, K::Refused),
        ),
        ("unknown type", at, odd, Want::Abstain(Why::Invalid)),
    ] {
        expect(case, at, check, want).await;
    }
}

#[tokio::test]
async fn denied_addresses_are_not_connected_to() {
    let at = servers::http(|_| text(200, "")).await;
    let prober = NetProber::new(AddressPolicy::default(), clock());
    let report = prober.probe_debug(&spec(endpoint("a", at), CheckKind::Http(http()), AMPLE)).await;
    assert_eq!(found(&report), Want::Abstain(Why::Denied));
    assert_eq!(report.address, None, "nothing was connected to");
    assert!(report.notes.iter().any(|note| note.contains("probe.allow_loopback")), "{report:?}");
    let mut named = endpoint("a", at);
    named.address = Address::Name(DnsName::new("localhost").expect("valid"));
    let report = prober.probe_debug(&spec(named, CheckKind::Tcp(tcp()), AMPLE)).await;
    assert_eq!(found(&report), Want::Abstain(Why::Denied), "by name: {report:?}");
}

#[tokio::test]
async fn a_debug_report_tells_phases_address_and_assertions() {
    let authority = Authority::new();
    let config = authority.server("shop.test", (2027, 6, 1), &["http/1.1"]);
    let at = servers::https(config, |_| text(200, "fine")).await;
    let check = HttpCheck {
        tls: Some(trusting(&authority.pem)),
        expect_body: Some(BodyExpectation::Contains("fine".into())),
        ..http()
    };
    let report = probe(at, CheckKind::Http(check), AMPLE).await;
    assert_eq!((found(&report), report.address), (Want::Pass, Some(at)));
    let phases: Vec<_> = report.timings.iter().map(|(phase, _)| *phase).collect();
    let wanted = [P::Resolve, P::Connect, P::Tls, P::Send, P::FirstByte, P::Body, P::Assert];
    assert_eq!(phases, wanted);
    let total: Duration = report.timings.iter().map(|(_, took)| *took).sum();
    assert!(total <= report.sample.latency + ms(50), "the phases add up to the whole");
    let notes = report.notes.join("\n");
    for wanted in ["handshake: TLSv1_3", "days left", "status 200", "contains \"fine\""] {
        assert!(notes.contains(wanted), "{wanted:?} is missing in:\n{notes}");
    }
}

#[tokio::test]
async fn a_name_without_an_address_fails_in_resolution() {
    let mut nowhere = endpoint("a", servers::nobody().await);
    nowhere.address = Address::Name(DnsName::new("no-such-host.invalid").expect("valid"));
    let prober = NetProber::new(LOCAL(), clock());
    let report = prober.probe_debug(&spec(nowhere, CheckKind::Tcp(tcp()), AMPLE)).await;
    match &report.sample.finding {
        Finding::Fail(failure) => {
            assert_eq!((failure.phase, failure.kind), (P::Resolve, K::NoAddress))
        }
        other => panic!("{other:?}"),
    }
}
