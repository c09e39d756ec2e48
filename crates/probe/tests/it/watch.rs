//! Checks that watch their connection, against servers that crash, reload, or do not keep connections.

use std::sync::Arc;
use std::time::Duration;

use holdfast_failover::sample::Finding;
use holdfast_probe::{AddressPolicy, NetProber, ProbeSpec, Prober as _};
use holdfast_types::spec::{CheckKind, HttpCheck};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream};

use crate::fixture::{clock, endpoint, http, spec};

const KEEP_ALIVE: &str = "HTTP/1.1 200 OK\r\ncontent-length: 2\r\n\r\nok";

/// Returns a listener, a prober, and a watching probe of that listener.
async fn start(check: HttpCheck) -> (TcpListener, NetProber, Arc<ProbeSpec>) {
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("loopback has a free port");
    let at = listener.local_addr().expect("bound");
    let kind = CheckKind::Http(HttpCheck { watch_connection: true, ..check });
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
