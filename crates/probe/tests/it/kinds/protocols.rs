//! TCP dialogues, UDP and DNS assertions against small servers on loopback.

use std::sync::Arc;

use hickory_proto::op::{Edns, Message, MessageType, OpCode};
use hickory_proto::rr::rdata::NS;
use hickory_proto::rr::{Name, Record};
use holdfast_probe::possible;
use holdfast_types::spec::{
    Check, DialogueAction, DialogueStep, PromqlCheck, ProxyProtocol, UdpCheck,
};
use tokio::io::{AsyncBufReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::net::{TcpStream, UdpSocket};
use tokio_rustls::TlsAcceptor;

use super::*;
use DialogueAction::{Expect, Send, StartTls};

fn dialogue(steps: &[(DialogueAction, &str)]) -> Vec<DialogueStep> {
    steps.iter().map(|&(action, data)| DialogueStep { action, data: data.into() }).collect()
}

/// Reads a line, sends `reply`, starts TLS, and sends the line back.
async fn upgrade(stream: TcpStream, reply: &str, tls: TlsAcceptor) -> std::io::Result<()> {
    let (mut stream, mut line) = (BufReader::new(stream), String::new());
    stream.read_line(&mut line).await?;
    stream.write_all(reply.as_bytes()).await?;
    let mut stream = tls.accept(stream).await?;
    stream.write_all(line.as_bytes()).await?;
    stream.flush().await
}

#[tokio::test]
async fn tls_starts_where_the_check_says() {
    let ours = Authority::new();
    let theirs = Authority::new();
    let server = |ca: &Authority, reply: &'static str| {
        let tls = TlsAcceptor::from(Arc::new(ca.server("shop.test", (2027, 6, 1), &[])));
        servers::raw(move |stream| {
            let tls = tls.clone();
            async move { drop(upgrade(stream, reply, tls).await) }
        })
    };
    let secure = TcpCheck { tls: Some(trusting(&ours.pem)), ..tcp() };
    let steps = [(Send, "STLS\r\n"), (Expect, r"^\+OK"), (StartTls, ""), (Expect, "^STLS$")];
    let starttls = || TcpCheck { dialogue: dialogue(&steps), ..secure.clone() };
    let proxied = TcpCheck {
        proxy_protocol: Some(ProxyProtocol::V1),
        dialogue: dialogue(&[(Expect, r"^PROXY TCP4 127\.0\.0\.1 127\.0\.0\.1 \d+ \d+$")]),
        ..secure.clone()
    };
    let direct = servers::close_tls(ours.server("shop.test", (2027, 6, 1), &[]), b"+PONG").await;
    let ping = TcpCheck { send: "PING".into(), expect: "PONG".into(), ..secure.clone() };
    let injecting = server(&ours, "+OK\r\nSTLS\r\n").await;
    for (case, at, check, want) in [
        ("STARTTLS", server(&ours, "+OK\r\n").await, starttls(), Want::Pass),
        ("injected", injecting, starttls(), Want::Fail(P::Tls, K::Protocol)),
        (
            "other CA",
            server(&theirs, "+OK\n").await,
            starttls(),
            Want::Fail(P::Tls, K::Certificate),
        ),
        ("declined", server(&ours, "-ERR\r\n").await, starttls(), Want::Fail(P::Body, K::Timeout)),
        ("header before TLS", server(&ours, "").await, proxied, Want::Pass),
        ("TLS at once", direct, ping, Want::Pass),
    ] {
        expect(case, at, check, want).await;
    }
}

#[tokio::test]
async fn a_prompt_matches_while_the_connection_stays_open() {
    let at = servers::raw(|stream| servers::say(stream, b"Welcome\r\nlogin: ")).await;
    let check = TcpCheck { dialogue: dialogue(&[(Expect, "^login: $")]), ..tcp() };
    expect("prompt", at, check, Want::Pass).await;
}

#[tokio::test]
async fn a_failure_does_not_quote_a_password_that_the_server_echoes() {
    let at = servers::raw(|stream| servers::close(stream, b"500 STARTTLS before open-sesame\r\n"));
    let steps = [(Send, "STARTTLS\r\nPASS open-sesame\r\n"), (Expect, "^2")];
    let check = CheckKind::Tcp(TcpCheck { dialogue: dialogue(&steps), ..tcp() });
    let report = probe(at.await, check, AMPLE).await;
    let Finding::Fail(failure) = &report.sample.finding else { panic!("{report:#?}") };
    assert_eq!(failure.detail, r#"step 2: expected "^2", received "500 STARTTLS before ***""#);
}

/// Starts a UDP server that replies with what `reply` returns, if anything.
async fn udp_server(reply: fn(&[u8]) -> Option<Vec<u8>>) -> SocketAddr {
    let socket = UdpSocket::bind("127.0.0.1:0").await.expect("loopback has a free port");
    let at = socket.local_addr().expect("bound");
    tokio::spawn(async move {
        let mut buffer = [0; 512];
        while let Ok((length, from)) = socket.recv_from(&mut buffer).await {
            if let Some(reply) = reply(&buffer[..length]) {
                socket.send_to(&reply, from).await.expect("loopback accepts it");
            }
        }
    });
    at
}

#[tokio::test]
async fn udp_checks() {
    let (echo, mute) = (udp_server(|asked| Some(asked.to_vec())).await, udp_server(|_| None).await);
    let closed = UdpSocket::bind("127.0.0.1:0").await.and_then(|socket| socket.local_addr());
    for (case, at, (send, reply), want) in [
        ("any reply", echo, ("", ""), Want::Pass),
        ("expected reply", echo, ("a ping", "ping"), Want::Pass),
        ("other reply", echo, ("ping", "pong"), Want::Fail(P::Assert, K::Content)),
        ("silence", mute, ("ping", ""), Want::Fail(P::FirstByte, K::Timeout)),
        ("closed", closed.expect("bound"), ("ping", ""), Want::Fail(P::FirstByte, K::Refused)),
    ] {
        let check = UdpCheck { port: None, send: send.into(), expect: reply.into() };
        expect(case, at, Kind(CheckKind::Udp(check)), want).await;
    }
}

/// Returns a response with records in all three sections.
fn full_response(query: &[u8]) -> Option<Vec<u8>> {
    let query = Message::from_vec(query).ok()?;
    let (shop, ns) = (Name::from_ascii("shop.test.").ok()?, Name::from_ascii("ns.test.").ok()?);
    let mut message = Message::new(query.metadata.id, MessageType::Response, OpCode::Query);
    message.add_query(query.queries.first()?.clone());
    for last in [1, 2] {
        message.add_answer(Record::from_rdata(shop.clone(), 5, RData::A(A::new(192, 0, 2, last))));
    }
    message.add_authority(Record::from_rdata(shop, 60, RData::NS(NS(ns.clone()))));
    message.add_additional(Record::from_rdata(ns, 60, RData::A(A::new(192, 0, 2, 53))));
    message.set_edns(Edns::new());
    message.to_vec().ok()
}

fn asserting(assertion: &str) -> DnsCheck {
    let name = DnsName::new("shop.test").expect("valid");
    DnsCheck { name, assertions: vec![assertion.parse().expect("valid")], ..DnsCheck::default() }
}

#[tokio::test]
async fn dns_assertions_see_each_section_as_text() {
    let at = udp_server(full_response).await;
    for (assertion, passes) in [
        ("answer == shop.test. 5 IN A 192.0.2.2", true),
        ("all answer contains 192.0.2.2", false),
        ("answer !contains 192.0.2.53", true),
        ("all authority == shop.test. 60 IN NS ns.test.", true),
        ("all additional == ns.test. 60 IN A 192.0.2.53", true),
        ("additional !exists", false),
    ] {
        let want = if passes { Want::Pass } else { Want::Fail(P::Assert, K::Content) };
        expect(assertion, at, asserting(assertion), want).await;
    }
}

#[tokio::test]
async fn a_dns_check_over_tcp_does_not_use_udp() {
    let check = || DnsCheck { tcp: true, ..asserting("answer contains 192.0.2.1") };
    let data = vec![RData::A(A::new(192, 0, 2, 1))];
    let zone = Zone { code: ResponseCode::NoError, data, truncate: false, spoof: false };
    expect("TCP", servers::dns(zone).await, check(), Want::Pass).await;
    let only_udp = udp_server(full_response).await;
    expect("only UDP", only_udp, check(), Want::Fail(P::Connect, K::Refused)).await;
}

#[test]
fn bad_patterns_are_refused_with_their_field() {
    let promql = |expr: &str, assertion: &str| {
        CheckKind::Promql(PromqlCheck {
            servers: vec!["http://prometheus.test".into()],
            expr: expr.into(),
            assertions: vec![assertion.parse().expect("valid")],
            ..PromqlCheck::default()
        })
    };
    let talk = TcpCheck { dialogue: dialogue(&[(Send, "a"), (Expect, "(?=a)")]), ..tcp() };
    for (kind, field, reason) in [
        (CheckKind::Tcp(talk), "dialogue[1]", "look-around"),
        (CheckKind::Dns(asserting("answer matches (")), "expect.assertions[0]", "unclosed group"),
        (promql("up{a=\"{{host}}\"}", "value == 1"), "expr", "use {{service}}"),
        (promql("up", "value !exists"), "expect.assertions[0]", "never passes"),
    ] {
        let check = Check::new("c".parse().expect("valid"), kind);
        let error = possible(&check, []).expect_err(field);
        assert_eq!(error.field, format!("checks[c].{field}"));
        assert!(error.problem.contains(reason), "{}", error.problem);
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
