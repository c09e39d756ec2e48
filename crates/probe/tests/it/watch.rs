//! Checks that watch their connection, against servers that crash, reload, or do not keep connections.

use std::sync::Arc;
use std::time::Duration;

use holdfast_failover::sample::Finding;
use holdfast_probe::{AddressPolicy, NetProber, ProbeSpec, Prober as _};
use holdfast_types::spec::{
    CheckKind, DialogueAction, DialogueStep, HttpCheck, ProxyProtocol, TcpCheck,
};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream};
use tokio_rustls::TlsAcceptor;

use crate::fixture::{clock, endpoint, http, spec, tcp, trusting};
use crate::servers::Authority;

const KEEP_ALIVE: &str = "HTTP/1.1 200 OK\r\ncontent-length: 2\r\n\r\nok";

/// Returns a listener, a prober, and a watching probe of that listener.
async fn start(check: HttpCheck) -> (TcpListener, NetProber, Arc<ProbeSpec>) {
    start_kind(CheckKind::Http(HttpCheck { watch_connection: true, ..check })).await
}

async fn start_kind(kind: CheckKind) -> (TcpListener, NetProber, Arc<ProbeSpec>) {
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("loopback has a free port");
    let at = listener.local_addr().expect("bound");
    let policy = AddressPolicy { allow_loopback: true, ..Default::default() };
    let spec = spec(endpoint("a", at), kind, Duration::from_secs(20));
    (listener, NetProber::new(policy, clock()), Arc::new(spec))
}

/// Lets one probe pass on a new connection, and returns the server's side of it.
async fn pass(
    listener: &TcpListener,
    prober: &NetProber,
    spec: &Arc<ProbeSpec>,
    response: &str,
) -> TcpStream {
    let serve = async {
        let (mut stream, _) = listener.accept().await.expect("the probe connects");
        assert!(stream.read(&mut [0; 1024]).await.is_ok_and(|count| count > 0));
        stream.write_all(response.as_bytes()).await.expect("it is open");
        stream
    };
    let (sample, stream) = tokio::join!(prober.probe(spec.clone()), serve);
    assert_eq!(sample.finding, Finding::Pass);
    stream
}

#[tokio::test]
async fn a_crash_is_a_hint() {
    for check in [http(), HttpCheck { cookies: true, ..http() }] {
        let (listener, prober, spec) = start(check).await;
        let stream = pass(&listener, &prober, &spec, KEEP_ALIVE).await;
        drop((listener, stream));
        assert!(prober.watch(&spec.target).await);
    }
}

#[tokio::test]
async fn a_server_that_dies_during_the_reconnect_is_a_hint() {
    let (listener, prober, spec) = start(http()).await;
    drop(pass(&listener, &prober, &spec, KEEP_ALIVE).await);
    let die = async { drop(listener.accept().await) };
    let (is_hint, ()) = tokio::join!(prober.watch(&spec.target), die);
    assert!(is_hint);
}

#[tokio::test]
async fn an_idle_timeout_is_no_hint_and_causes_no_request() {
    let (listener, prober, spec) = start(http()).await;
    let mut stream = pass(&listener, &prober, &spec, KEEP_ALIVE).await;
    stream.write_all(b"HTTP/1.1 408 Timeout\r\n\r\n").await.expect("it is open");
    drop(stream);
    assert!(!prober.watch(&spec.target).await);
    let (mut reconnect, _) = listener.accept().await.expect("it has reconnected");
    assert_eq!(reconnect.read_to_end(&mut Vec::new()).await.ok(), Some(0));
}

#[tokio::test]
async fn a_crash_after_an_idle_timeout_is_a_hint() {
    let (listener, prober, spec) = start(http()).await;
    drop(pass(&listener, &prober, &spec, KEEP_ALIVE).await);
    assert!(!prober.watch(&spec.target).await);
    listener.accept().await.expect("it has reconnected");
    let stream = pass(&listener, &prober, &spec, KEEP_ALIVE).await;
    drop((listener, stream));
    assert!(prober.watch(&spec.target).await);
}

#[tokio::test]
async fn a_server_that_does_not_offer_keep_alive_is_not_held() {
    for response in [
        "HTTP/1.0 200 OK\r\ncontent-length: 0\r\n\r\n",
        "HTTP/1.1 200 OK\r\nconnection: close\r\ncontent-length: 0\r\n\r\n",
    ] {
        let (listener, prober, spec) = start(http()).await;
        let mut stream = pass(&listener, &prober, &spec, response).await;
        assert!(stream.read_u8().await.is_err(), "the observer closes: {response:?}");
        drop((listener, stream));
        assert!(!prober.watch(&spec.target).await, "{response:?}");
    }
}

#[tokio::test]
async fn every_probe_opens_a_new_connection() {
    for check in [http(), HttpCheck { cookies: true, ..http() }] {
        let (listener, prober, spec) = start(check).await;
        let mut first = pass(&listener, &prober, &spec, KEEP_ALIVE).await;
        let _second = pass(&listener, &prober, &spec, KEEP_ALIVE).await;
        assert!(first.read_u8().await.is_err(), "it is closed, without a second request");
    }
}

const BANNER: &[u8] = b"220 ready\r\n";

fn watched(check: TcpCheck) -> CheckKind {
    CheckKind::Tcp(TcpCheck { watch_connection: true, ..check })
}

/// Accepts a connection, and sends the banner.
async fn greet(listener: &TcpListener) -> TcpStream {
    let (mut stream, _) = listener.accept().await.expect("the observer connects");
    stream.write_all(BANNER).await.expect("it is open");
    stream
}

/// Lets one TCP probe pass and a second go by, and returns the server's side of the connection.
async fn pass_and_idle<S>(
    prober: &NetProber,
    spec: &Arc<ProbeSpec>,
    serve: impl Future<Output = S>,
) -> S {
    let (sample, stream) = tokio::join!(prober.probe(spec.clone()), serve);
    assert_eq!(sample.finding, Finding::Pass);
    tokio::time::pause();
    tokio::time::advance(Duration::from_secs(1)).await;
    tokio::time::resume();
    stream
}

#[tokio::test]
async fn a_crash_of_a_tcp_server_is_a_hint() {
    let step = DialogueStep { action: DialogueAction::Expect, data: "^220 ".into() };
    for check in [
        tcp(),
        TcpCheck { send: "PING".into(), expect: "220".into(), ..tcp() },
        TcpCheck { dialogue: vec![step], proxy_protocol: Some(ProxyProtocol::V2), ..tcp() },
    ] {
        let (listener, prober, spec) = start_kind(watched(check)).await;
        let stream = pass_and_idle(&prober, &spec, greet(&listener)).await;
        drop((listener, stream));
        assert!(prober.watch(&spec.target).await, "{:?}", spec.check.kind);
    }
}

#[tokio::test]
async fn a_crash_of_a_tcp_server_with_tls_is_a_hint() {
    let authority = Authority::new();
    let tls = TlsAcceptor::from(Arc::new(authority.server("shop.test", (2027, 6, 1), &[])));
    let check = TcpCheck { tls: Some(trusting(&authority.pem)), ..tcp() };
    let (listener, prober, spec) = start_kind(watched(check)).await;
    let serve = async {
        let (stream, _) = listener.accept().await.expect("the probe connects");
        tls.accept(stream).await.expect("the handshake succeeds")
    };
    let stream = pass_and_idle(&prober, &spec, serve).await;
    drop((listener, stream));
    assert!(prober.watch(&spec.target).await);
}

#[tokio::test]
async fn a_tcp_connection_is_held_only_on_request() {
    let (listener, prober, spec) = start_kind(CheckKind::Tcp(tcp())).await;
    let (mut stream, _) = pass_and_idle(&prober, &spec, listener.accept()).await.expect("accepted");
    assert!(stream.read_u8().await.is_err(), "the observer closes");
    drop((listener, stream));
    assert!(!prober.watch(&spec.target).await);
}

#[tokio::test]
async fn a_banner_and_an_idle_timeout_are_no_hint() {
    let (listener, prober, spec) = start_kind(watched(tcp())).await;
    drop(pass_and_idle(&prober, &spec, greet(&listener)).await);
    let (is_hint, _reconnect) = tokio::join!(prober.watch(&spec.target), greet(&listener));
    assert!(!is_hint);
}

#[tokio::test]
async fn the_watch_of_a_tcp_server_that_keeps_sending_ends_without_a_hint() {
    let (listener, prober, spec) = start_kind(watched(tcp())).await;
    let mut stream = pass_and_idle(&prober, &spec, greet(&listener)).await;
    // A reconnect would be refused, which is a hint.
    drop(listener);
    let flood = async { while stream.write_all(&[b'x'; 4096]).await.is_ok() {} };
    let (is_hint, ()) = tokio::join!(prober.watch(&spec.target), flood);
    assert!(!is_hint);
}

#[tokio::test(start_paused = true)]
async fn a_tcp_server_that_closes_right_after_the_probe_gets_no_reconnect() {
    // The paused clock stands still while a blocking task runs.
    let (_release, released) = std::sync::mpsc::channel::<()>();
    tokio::task::spawn_blocking(move || released.recv());
    let (listener, prober, spec) = start_kind(watched(tcp())).await;
    let (sample, stream) = tokio::join!(prober.probe(spec.clone()), greet(&listener));
    assert_eq!(sample.finding, Finding::Pass);
    // A reconnect would be refused, which is a hint.
    drop((listener, stream));
    assert!(!prober.watch(&spec.target).await);
}
