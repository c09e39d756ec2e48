//! `/metrics`, `/healthz` and `/readyz`, for Prometheus and for whoever starts and stops the process.
//!
//! `/healthz` says that the process is alive, nothing more: an agent without quorum is alive and must not be killed
//! for it. `/readyz` says, part by part, what it can do: serving DNS and being in quorum are different answers.
//!
//! Whoever can connect is served, so connections are few, and end when the other side falls silent.

use std::sync::Arc;

use axum::extract::State;
use axum::http::StatusCode;
use axum::response::IntoResponse;
use axum::routing::get;
use axum::{Json, Router};
use tokio::net::TcpListener;
use tokio_util::sync::CancellationToken;

use crate::context::http_server::serve_routes;
use crate::context::readiness::HealthPart;
use crate::telemetry::Exposition;
use crate::telemetry::region_status::{is_ready, measure_parts};

#[derive(Clone)]
struct Shared {
    readiness: Arc<dyn Fn() -> Vec<HealthPart> + Send + Sync>,
    metrics: Option<Arc<dyn Fn() -> String + Send + Sync>>,
}

/// Serves until cancelled: what `readiness` says, and the metrics, which `measure` brings up to date.
pub(crate) async fn serve(
    listener: TcpListener,
    readiness: impl Fn() -> Vec<HealthPart> + Send + Sync + 'static,
    measure: impl Fn() + Send + Sync + 'static,
    metrics: Option<Exposition>,
    cancel: CancellationToken,
) {
    let readiness: Arc<dyn Fn() -> Vec<HealthPart> + Send + Sync> = Arc::new(readiness);
    let parts = Arc::clone(&readiness);
    let render = |page: Exposition| {
        let render = move || {
            measure();
            measure_parts(&parts());
            page.render()
        };
        Arc::new(render) as Arc<dyn Fn() -> String + Send + Sync>
    };
    let shared = Shared { readiness, metrics: metrics.map(render) };
    serve_routes(listener, routes(shared), cancel).await;
}

fn routes(shared: Shared) -> Router {
    Router::new()
        .route("/healthz", get(|| async { "alive\n" }))
        .route("/readyz", get(ready))
        .route("/metrics", get(expose))
        .route(crate::monitoring::runbooks::ROUTE, get(crate::monitoring::runbooks::serve))
        .with_state(shared)
}

async fn ready(State(shared): State<Shared>) -> impl IntoResponse {
    let parts = (shared.readiness)();
    let code = if is_ready(&parts) { StatusCode::OK } else { StatusCode::SERVICE_UNAVAILABLE };
    (code, Json(parts))
}

async fn expose(State(shared): State<Shared>) -> impl IntoResponse {
    match shared.metrics {
        Some(render) => (StatusCode::OK, render()),
        None => (StatusCode::NOT_FOUND, "metrics are not collected in this process\n".to_owned()),
    }
}

#[cfg(test)]
mod tests {
    use std::net::SocketAddr;
    use std::time::Duration;

    use holdfast_wire::listener::FIRST_WORD;
    use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
    use tokio::net::TcpStream;
    use tokio::time::Instant;
    use tokio_util::sync::DropGuard;

    use super::*;
    use crate::context::http_server::{CONNECTIONS, IDLE_TIMEOUT};

    /// Serves one part, until the guard is dropped.
    async fn served(quorum: bool) -> (SocketAddr, DropGuard) {
        let part = move || HealthPart { part: "quorum", ready: quorum, detail: String::new() };
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
        let address = listener.local_addr().expect("bound");
        let cancel = CancellationToken::new();
        tokio::spawn(serve(listener, move || vec![part()], || {}, None, cancel.clone()));
        (address, cancel.drop_guard())
    }

    /// What is answered to these bytes until the connection is closed, and how long that takes.
    async fn ask(address: SocketAddr, request: &str) -> (String, Duration) {
        let mut stream = TcpStream::connect(address).await.expect("it listens");
        let begun = Instant::now();
        // What was closed already may refuse the bytes; reading then says the same.
        drop(stream.write_all(request.as_bytes()).await);
        let mut answer = Vec::new();
        drop(stream.read_to_end(&mut answer).await);
        (String::from_utf8(answer).expect("a text"), begun.elapsed())
    }

    /// The first line of the answer to a request for this path.
    async fn status(path: &str, quorum: bool) -> String {
        let (address, _guard) = served(quorum).await;
        let request = format!("GET {path} HTTP/1.1\r\nHost: agent\r\nConnection: close\r\n\r\n");
        ask(address, &request).await.0.lines().next().unwrap_or_default().to_owned()
    }

    #[tokio::test]
    async fn an_agent_without_quorum_is_alive_and_not_ready() {
        const OK: &str = "HTTP/1.1 200 OK";
        assert_eq!(status("/healthz", false).await, OK, "or it is killed for it");
        assert_eq!(status("/readyz", false).await, "HTTP/1.1 503 Service Unavailable");
        assert_eq!(status("/readyz", true).await, OK);
    }

    /// The clock is virtual: it leaps when nothing else is to be done, so that the waits take no time and are exact.
    #[tokio::test(start_paused = true)]
    async fn who_falls_silent_is_disconnected() {
        let (address, _guard) = served(true).await;
        let whole = "GET /healthz HTTP/1.1\r\nHost: agent\r\n\r\n";
        for (request, answers, limit) in
            [("", 0, FIRST_WORD), (&whole[..20], 0, IDLE_TIMEOUT), (whole, 1, IDLE_TIMEOUT)]
        {
            let (answer, kept) = ask(address, request).await;
            assert_eq!(answer.matches("alive").count(), answers, "{request:?}: {answer}");
            let excess = kept.checked_sub(limit);
            assert!(excess.is_some_and(|it| it < Duration::from_secs(1)), "{request:?}: {kept:?}");
        }
    }

    #[tokio::test]
    async fn one_address_does_not_take_every_connection() {
        let (address, _guard) = served(true).await;
        let mut open = Vec::new();
        for _ in 0..CONNECTIONS.per_address {
            open.push(TcpStream::connect(address).await.expect("it listens"));
        }
        let request = "GET /healthz HTTP/1.0\r\n\r\n";
        assert_eq!(ask(address, request).await.0, "", "the address has its share");
        open.clear();
        let again = async { while ask(address, request).await.0.is_empty() {} };
        tokio::time::timeout(Duration::from_secs(10), again).await.expect("places are given back");
    }
}
