//! Hooks over the network: TLS, and what each answer of a webhook, a gRPC server or Prometheus means.

use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use holdfast_ops::resource::Hook;
use holdfast_state::recovery::hook_call::{
    Call, CallId, CallOwner, CallPhase, CallResult, CallSide, CallStatus,
};
use holdfast_types::{Epoch, Timestamp};
use http_body_util::StreamBody;
use hyper::body::{Frame, Incoming};
use hyper::server::conn::http2;
use hyper::service::service_fn;
use hyper::{HeaderMap, Request, Response};
use hyper_util::rt::{TokioExecutor, TokioIo};
use rustls::ServerConfig;
use serde_json::{Value, json};
use tokio::net::TcpListener;
use tokio_rustls::TlsAcceptor;

use crate::fixture::{SECRET, courier, issued};
use crate::server::{Server, Turn, answer};

/// 2026-11-21T14:01:10Z
const NOW: Timestamp = Timestamp(1_795_269_670_000);
const VALID: (i32, i32) = (2026, 2027);
/// The message `ok` with its prefix.
const MESSAGE: &[u8] = b"\0\0\0\0\x02ok";
/// The bearer token of gRPC hooks. Tokens need not be ASCII.
const TOKEN: &str = "zürich-0123456789";

fn hook(kind: &str, url: &str, ca_pem: &str) -> Hook {
    let written =
        json!({ "type": kind, "url": url, "ca_pem": ca_pem, "secrets": [SECRET], "query": "up" });
    serde_json::from_value(written).expect("it can be read")
}

fn call() -> Call {
    Call {
        id: CallId(1),
        owner: CallOwner::Test,
        hook: "db".parse().expect("a name"),
        action: "query".into(),
        service: None,
        from: CallSide::default(),
        to: CallSide::default(),
        epoch: Epoch(7),
        parameters: [].into(),
        timeout: Duration::from_secs(30),
        attempts: 1,
        opened_at: NOW,
        phase: CallPhase::Waiting,
        due: NOW,
        claims: 0,
        failures: 0,
        guard: None,
        lease: None,
        deadline: None,
    }
}

async fn post(url: &str, ca_pem: &str) -> String {
    let hook = hook("webhook", url, ca_pem);
    courier().post_to_hook((&hook, &call()), ("prod", Value::Null), NOW).await.to_string()
}

async fn ask(url: &str, ca_pem: &str) -> String {
    let read =
        |bytes: &[u8]| CallResult::new(CallStatus::Succeeded, &format!("{} bytes", bytes.len()));
    let hook = Hook { token: TOKEN.into(), ..hook("grpc", url, ca_pem) };
    let sent = ("/Hook/Call", b"".as_slice());
    courier().ask_hook((&hook, &call()), sent, read, NOW).await.to_string()
}

/// An answer over HTTP/2: its status, its body, and the status of gRPC.
type Reply = (u16, Vec<u8>, Option<&'static str>);

/// Serves one connection with TLS, and returns its URL. Without a body, the status is a header.
async fn serve_grpc(config: &ServerConfig, (status, body, grpc): Reply) -> String {
    let mut config = config.clone();
    config.alpn_protocols = vec![b"h2".to_vec()];
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("loopback has a free port");
    let url = format!("https://{}", listener.local_addr().expect("bound"));
    let reply = service_fn(move |request: Request<Incoming>| {
        assert_eq!(request.headers()["grpc-timeout"], "30000m");
        let authorization = request.headers()["authorization"].as_bytes();
        assert_eq!(authorization, format!("Bearer {TOKEN}").as_bytes());
        let mut told = HeaderMap::new();
        if let Some(grpc) = grpc {
            told.insert("grpc-status", grpc.parse().expect("digits"));
        }
        let (head, frames) = match body.is_empty() {
            true => (told, Vec::new()),
            false => {
                let data = Frame::data(Bytes::from(body.clone()));
                (HeaderMap::new(), vec![data, Frame::trailers(told)])
            }
        };
        let frames = futures_util::stream::iter(frames.into_iter().map(Ok::<_, Infallible>));
        let mut response = Response::new(StreamBody::new(frames));
        *response.status_mut() = hyper::StatusCode::from_u16(status).expect("a status");
        *response.headers_mut() = head;
        std::future::ready(Ok::<_, Infallible>(response))
    });
    tokio::spawn(async move {
        let (stream, _) = listener.accept().await.expect("the test connects");
        let Ok(stream) = TlsAcceptor::from(Arc::new(config)).accept(stream).await else { return };
        assert_eq!(stream.get_ref().1.alpn_protocol(), Some(b"h2".as_slice()));
        let server = http2::Builder::new(TokioExecutor::new());
        let _ = server.serve_connection(TokioIo::new(stream), reply).await;
    });
    url
}

#[tokio::test]
async fn only_a_valid_certificate_of_the_declared_authority_gets_a_call() {
    let ((foreign, _), own) = (issued("127.0.0.1", VALID), issued("127.0.0.1", VALID));
    for ((pem, config), said) in [
        (own.clone(), "succeeded"),
        ((foreign, own.1), "invalid peer certificate"),
        (issued("db.example", VALID), "not valid for name"),
        (issued("127.0.0.1", (2025, 2026)), "expired"),
    ] {
        let mut server = Server::start_tls(answer(204, ""), config.clone()).await;
        let posted = post(&server.url, &pem).await;
        assert_eq!(server.heard_no_more(), said != "succeeded", "{posted}");
        let url = serve_grpc(&config, (200, MESSAGE.into(), Some("0"))).await;
        let asked = ask(&url, &pem).await;
        let server = Server::start_tls(Turn::Cut, config).await;
        let reached = courier().reach_hook(&hook("webhook", &server.url, &pem), NOW).await;
        for told in [posted, asked, reached.to_string()] {
            let is_judged = told.starts_with("succeeded") || told.starts_with("failed: the TLS");
            assert!(is_judged && told.contains(said), "{said}: {told}");
        }
    }
}

#[tokio::test]
async fn each_answer_of_a_webhook_has_its_result() {
    let long = format!("1{}2", " ".repeat(70_000));
    for (turn, said) in [
        (answer(200, "1.5\n"), "succeeded: 1.5"),
        (answer(200, r#"{"output":"done\u001b[2J"}"#), "succeeded: done [2J"),
        (answer(202, ""), "succeeded"),
        (Turn::Half(200), "succeeded"),
        (
            Turn::With(307, "location: /other".into()),
            "refused: it responded 307, and redirects are not followed",
        ),
        (answer(410, ""), "refused: it responded 410"),
        (Turn::With(429, "retry-after: 1".into()), "failed: it responded 429"),
        (answer(503, "later"), "failed: it responded 503: later"),
    ] {
        assert_eq!(post(&Server::start([turn]).await.url, "").await, said);
    }
    for turn in [Turn::Endless(200, 1 << 20), answer(200, &long)] {
        let hook = hook("webhook", &Server::start([turn]).await.url, "");
        let result = courier().post_to_hook((&hook, &call()), ("prod", Value::Null), NOW).await;
        assert_eq!((result.status, result.value), (CallStatus::Succeeded, None));
        assert!(result.output.len() <= CallResult::LONGEST_OUTPUT);
    }
}

#[tokio::test]
async fn each_answer_of_a_grpc_server_has_its_result() {
    let (pem, config) = issued("127.0.0.1", VALID);
    let long = [&[0, 0, 16, 0, 0][..], &vec![b'x'; 1 << 20]].concat();
    let odd = "refused: its gRPC response must contain exactly one uncompressed message";
    for (reply, said) in [
        ((200, MESSAGE.into(), Some("0")), "succeeded: 2 bytes"),
        ((200, long, Some("0")), "succeeded: 0 bytes"),
        ((200, MESSAGE[..6].into(), Some("0")), odd),
        ((200, MESSAGE.repeat(2), Some("0")), odd),
        ((200, b"\x01\0\0\0\x02ok".into(), Some("0")), odd),
        ((200, MESSAGE.into(), Some("10")), "failed: it responded ABORTED"),
        ((200, Vec::new(), Some("12")), "refused: it responded UNIMPLEMENTED"),
        ((200, Vec::new(), None), "failed: its response has no gRPC status; check the url"),
        ((503, Vec::new(), None), "failed: it responded 503"),
        ((503, Vec::new(), Some("9")), "refused: it responded FAILED_PRECONDITION"),
    ] {
        assert_eq!(ask(&serve_grpc(&config, reply).await, &pem).await, said);
    }
}

#[tokio::test]
async fn only_one_finite_number_of_prometheus_without_a_warning_counts() {
    let told = |kind: &str, result: Value, note: &str| {
        let data = json!({ "resultType": kind, "result": result });
        answer(200, &json!({ "status": "success", "data": data, note: ["a store"] }).to_string())
    };
    let vector = |value: &str| json!([{ "metric": {}, "value": [1, value] }]);
    let none = "failed: the query returns no series, or no finite number";
    let error = r#"{"status":"error","errorType":"execution","error":"no"}"#;
    for (turn, said) in [
        (told("scalar", json!([1, "1e+02"]), "infos"), "succeeded: 100"),
        (told("vector", vector("0.5"), "infos"), "succeeded: 0.5"),
        (
            told("vector", vector("0.5"), "warnings"),
            "failed: its response may be incomplete: a store",
        ),
        (told("vector", json!([]), "infos"), none),
        (told("vector", vector("+Inf"), "infos"), none),
        (told("vector", vector("-Inf"), "infos"), none),
        (told("vector", vector("NaN"), "infos"), none),
        (answer(400, error), "refused: it responded 400: no"),
        (answer(422, error), "refused: it responded 422: no"),
        (answer(503, error), "failed: it responded 503: no"),
    ] {
        let hook = hook("prometheus", &Server::start([turn]).await.url, "");
        assert_eq!(courier().query_hook(&hook, &call(), NOW).await.to_string(), said);
    }
}

#[tokio::test]
async fn grpc_passes_a_proxy_in_a_tunnel() {
    let (pem, config) = issued("far.test", VALID);
    let url = serve_grpc(&config, (200, MESSAGE.into(), Some("0"))).await;
    let (courier, _proxy) = crate::outbound::tunnel_to(&url).await;
    let read =
        |bytes: &[u8]| CallResult::new(CallStatus::Succeeded, &String::from_utf8_lossy(bytes));
    let hook = Hook { token: TOKEN.into(), ..hook("grpc", "https://far.test", &pem) };
    let sent = ("/Hook/Call", b"".as_slice());
    let result = courier.ask_hook((&hook, &call()), sent, read, NOW).await;
    assert_eq!(result.to_string(), "succeeded: ok");
}

#[tokio::test]
async fn the_expiry_of_a_certificate_is_reported_two_weeks_ahead() {
    let (pem, config) = issued("127.0.0.1", VALID);
    let end: Timestamp = "2027-01-01T00:00:00Z".parse().expect("a time");
    for (days_left, expected) in [(15, None), (13, Some(end))] {
        let server = Server::start_tls(Turn::Cut, config.clone()).await;
        let at = end.before(Duration::from_secs(days_left * 86_400));
        let expiry =
            courier().imminent_certificate_expiry(&hook("webhook", &server.url, &pem), at).await;
        assert_eq!(expiry, expected, "{days_left} days");
    }
}
