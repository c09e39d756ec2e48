//! Checks that reuse their connection, against servers that keep it, close it, or say too much.

use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use holdfast_failover::sample::{FailureKind, Finding, Phase};
use holdfast_probe::{AddressPolicy, NetProber, ProbeReport};
use holdfast_types::spec::{BodyExpectation, CheckKind, HttpCheck, TlsOptions};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;
use tokio::sync::Notify;

use crate::fixture::{clock, endpoint, http, spec, trusting};
use crate::servers::{self, Authority, text};

const OK: &str = "HTTP/1.1 200 OK\r\ncontent-length: 2\r\n\r\nok";
const CHUNKED: &str = "HTTP/1.1 200 OK\r\ntransfer-encoding: chunked\r\n\r\n2\r\nok\r\n0\r\n\r\n";
const BROKEN: &str = "HTTP/1.1 500 No\r\ncontent-length: 0\r\n\r\n";

fn prober() -> NetProber {
    NetProber::new(AddressPolicy { allow_loopback: true, ..Default::default() }, clock())
}

fn reusing() -> HttpCheck {
    HttpCheck { reuse_connection: true, ..http() }
}

async fn probe(prober: &NetProber, at: SocketAddr, check: &HttpCheck) -> ProbeReport {
    let kind = CheckKind::Http(check.clone());
    prober.probe_debug(&spec(endpoint("a", at), kind, Duration::from_secs(20))).await
}

/// Probes once. Returns why it failed, if it did, and whether it opened a connection.
async fn seen(
    prober: &NetProber,
    at: SocketAddr,
    check: &HttpCheck,
) -> (Option<FailureKind>, bool) {
    let report = probe(prober, at, check).await;
    let connected = report.timings.iter().any(|(phase, _)| *phase == Phase::Connect);
    match report.sample.finding {
        Finding::Pass => (None, connected),
        Finding::Fail(failure) => (Some(failure.kind), connected),
        Finding::Abstain(why) => panic!("{why}"),
    }
}

const OPENED: (Option<FailureKind>, bool) = (None, true);
const REUSED: (Option<FailureKind>, bool) = (None, false);

async fn asked(stream: &mut TcpStream) -> bool {
    stream.read(&mut [0; 1024]).await.is_ok_and(|count| count > 0)
}

/// Gives these answers on each connection. It closes at the request that follows them.
async fn answering(answers: &'static [&'static str]) -> SocketAddr {
    servers::raw(move |mut stream| async move {
        for answer in answers {
            if asked(&mut stream).await {
                let _ = stream.write_all(answer.as_bytes()).await;
            }
        }
        asked(&mut stream).await;
    })
    .await
}

/// Answers once, and closes after these words at the next request.
async fn closing_after(mut stream: TcpStream, words: &'static str) {
    asked(&mut stream).await;
    let _ = stream.write_all(OK.as_bytes()).await;
    servers::close(stream, words.as_bytes()).await;
}

#[tokio::test]
async fn a_body_that_breaks_off_on_an_old_connection_counts() {
    let at = servers::raw(|stream| closing_after(stream, &OK[..OK.len() - 1])).await;
    let expect_body = Some(BodyExpectation::Matches("^ok$".into()));
    let (prober, check) = (prober(), HttpCheck { expect_body, ..reusing() });
    assert_eq!(seen(&prober, at, &check).await, OPENED);
    assert_eq!(seen(&prober, at, &check).await, (Some(FailureKind::Reset), false));
}

#[tokio::test]
async fn only_a_check_that_says_so_reuses_its_connection() {
    let at = answering(&[OK, CHUNKED, OK]).await;
    let expect_body = Some(BodyExpectation::Matches("^ok$".into()));
    for (check, later) in
        [(http(), OPENED), (reusing(), REUSED), (HttpCheck { expect_body, ..reusing() }, REUSED)]
    {
        let prober = prober();
        for want in [OPENED, later, later] {
            assert_eq!(seen(&prober, at, &check).await, want, "{check:?}");
        }
    }
}

#[tokio::test]
async fn a_connection_that_the_server_gives_up_is_no_failure() {
    const FAREWELL: &str = "HTTP/1.1 408 Timeout\r\nconnection: close\r\n\r\n";
    let resetting = servers::raw(|mut stream| async move {
        asked(&mut stream).await;
        let _ = stream.write_all(OK.as_bytes()).await;
        servers::reset(stream).await;
    });
    for (case, at) in [
        (
            "closes after its answer",
            servers::raw(|stream| servers::close(stream, OK.as_bytes())).await,
        ),
        ("closes at the next request", answering(&[OK]).await),
        ("resets at the next request", resetting.await),
        ("says 408", answering(&[OK, FAREWELL]).await),
        ("says the rest of its last answer late", answering(&[OK, "ok\r\n"]).await),
        ("closes after a line end", servers::raw(|stream| closing_after(stream, "\r\n")).await),
        ("closes within a head", servers::raw(|stream| closing_after(stream, "HTTP/1.1 2")).await),
    ] {
        let prober = prober();
        for _ in 0..3 {
            assert_eq!(seen(&prober, at, &reusing()).await, OPENED, "{case}");
        }
    }
}

#[tokio::test]
async fn a_failure_over_an_old_connection_counts_and_ends_it() {
    let (prober, at) = (prober(), answering(&[OK, BROKEN, OK]).await);
    for want in [OPENED, (Some(FailureKind::Status), false), OPENED] {
        assert_eq!(seen(&prober, at, &reusing()).await, want);
    }
}

#[tokio::test]
async fn an_endpoint_that_closes_every_connection_fails() {
    let accepted = Arc::new(AtomicUsize::new(0));
    let at = servers::raw(move |mut stream| {
        let is_first = accepted.fetch_add(1, Ordering::Relaxed) == 0;
        async move {
            if asked(&mut stream).await && is_first {
                let _ = stream.write_all(OK.as_bytes()).await;
                asked(&mut stream).await;
            }
        }
    });
    let (prober, at) = (prober(), at.await);
    assert_eq!(seen(&prober, at, &reusing()).await, OPENED);
    assert_eq!(seen(&prober, at, &reusing()).await, (Some(FailureKind::Reset), true));
}

/// What follows the first probe is the rest of its body, or an answer that nobody asked for.
#[tokio::test]
async fn what_comes_between_two_probes_is_no_answer_to_the_second() {
    let (head, body) = OK.split_at(OK.len() - 2);
    for (first, later, want) in
        [(head, body, (Some(FailureKind::Status), false)), (head, "o", OPENED), (OK, OK, OPENED)]
    {
        let (probed, said) = (Arc::new(Notify::new()), Arc::new(Notify::new()));
        let both = (probed.clone(), said.clone());
        let at = servers::raw(move |mut stream| {
            let (probed, said) = both.clone();
            async move {
                asked(&mut stream).await;
                stream.set_nodelay(true).expect("supported");
                let _ = stream.write_all(first.as_bytes()).await;
                probed.notified().await;
                let _ = stream.write_all(later.as_bytes()).await;
                said.notify_one();
                asked(&mut stream).await;
                servers::say(stream, BROKEN.as_bytes()).await;
            }
        });
        let (prober, at) = (prober(), at.await);
        assert_eq!(seen(&prober, at, &reusing()).await, OPENED);
        probed.notify_one();
        said.notified().await;
        // An exchange with another server makes the runtime look at all its sockets.
        assert_eq!(seen(&prober, answering(&[OK]).await, &http()).await, OPENED);
        assert_eq!(seen(&prober, at, &reusing()).await, want, "{later:?}");
    }
}

#[tokio::test]
async fn a_connection_serves_neither_another_address_nor_other_demands() {
    let (authority, other) = (Authority::new(), Authority::new());
    let serve =
        || servers::https(authority.server("shop.test", (2027, 6, 1), &[]), |_| text(200, "ok"));
    let (prober, first, second) = (prober(), serve().await, serve().await);
    let with = |tls: TlsOptions| HttpCheck { tls: Some(tls), ..reusing() };
    let trusted = with(trusting(&authority.pem));
    for (at, want) in [(first, OPENED), (first, REUSED), (second, OPENED), (second, REUSED)] {
        assert_eq!(seen(&prober, at, &trusted).await, want);
    }
    let (failure, _) = seen(&prober, second, &with(trusting(&other.pem))).await;
    assert!(failure.is_some(), "the certificate is judged again");
}
