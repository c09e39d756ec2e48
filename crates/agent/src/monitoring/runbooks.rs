//! Serves the runbooks of alerts, so that a notification has a link without a published manual.

use std::net::SocketAddr;
use std::time::Duration;

use axum::Router;
use axum::extract::Path;
use axum::http::StatusCode;
use axum::routing::get;
use tokio::net::TcpListener;
use tokio_util::sync::CancellationToken;

use crate::config::AgentConfig;
use crate::context::http_server::serve_routes;

/// The delay between attempts to listen.
const BIND_RETRY: Duration = Duration::from_secs(2);

/// Route of a runbook at `listen.runbooks` and `listen.http`.
pub(crate) const ROUTE: &str = "/manual/runbooks/{name}";

macro_rules! embed {
    ($($name:literal)*) => {
        &[$(($name, include_str!(concat!("../../../../docs/runbooks/", $name, ".md")))),*]
    };
}

/// Name and text of each runbook.
static RUNBOOKS: &[(&str, &str)] = embed! {
    "alerts-dropped" "all-down" "audit-altered" "audit-store-fails" "automation-paused"
    "backup-fails" "breakglass-used" "budget-burns" "certificate-ends" "clock-off" "disk-full"
    "disk-hangs" "drill-failed" "drill-overdue" "drill-running" "endpoint-down" "failed-over"
    "failover-blocked" "incident-late" "journey-fails" "objective-unmeasured" "observer-silent"
    "override-ends" "panic-threshold" "pause-ends" "plan-not-ready" "pool-down" "quorum-at-risk"
    "receiver-fails" "redundancy-lost" "region-down" "region-evacuated" "rehearsal-failed"
    "run-stopped" "sealing-keys-fail" "service-degraded" "service-down" "service-undecided"
    "silence-ends" "zone-not-copied" "approval-pending" "config-drift" "emergency-change"
    "region-quorum-lost" "dns-provider-lags" "override-unmet" "credential-expires"
};

/// Serves `listen.runbooks` until it is dropped. A port that is in use does not stop the agent.
///
/// Agents of one host share the address: when the one that listens stops, another takes over.
pub(crate) async fn listen(address: SocketAddr) {
    let mut has_warned = false;
    loop {
        match TcpListener::bind(address).await {
            Ok(listener) => serve_runbooks(listener).await,
            Err(error) if !has_warned => {
                has_warned = true;
                tracing::warn!(
                    %address,
                    %error,
                    "cannot serve runbooks; unless another agent on this host serves them, free \
                     the port or change listen.runbooks"
                );
            }
            Err(_) => {}
        }
        tokio::time::sleep(BIND_RETRY).await;
    }
}

async fn serve_runbooks(listener: TcpListener) {
    let cancel = CancellationToken::new();
    let _close_connections = cancel.clone().drop_guard();
    serve_routes(listener, Router::new().route(ROUTE, get(serve)), cancel).await;
}

/// Answers with a runbook as plain text.
pub(crate) async fn serve(Path(file): Path<String>) -> Result<&'static str, StatusCode> {
    let found = RUNBOOKS.iter().find(|(name, _)| file.strip_suffix(".md") == Some(*name));
    found.map(|(_, text)| *text).ok_or(StatusCode::NOT_FOUND)
}

/// Returns the URL of the published manual, or else that of `listen.runbooks`.
pub(crate) fn runbook_base_url(config: &AgentConfig) -> Option<String> {
    config.cluster.manual.clone().or_else(|| manual_url(config.listen.runbooks, config.listen.peer))
}

/// Returns the URL of the served manual, if the listeners give an address that others can reach.
pub(crate) fn manual_url(http: Option<SocketAddr>, peer: SocketAddr) -> Option<String> {
    let mut address = http?;
    if address.ip().is_unspecified() && address.is_ipv4() == peer.is_ipv4() {
        address.set_ip(peer.ip());
    }
    let is_hidden = address.ip().is_loopback() && !peer.ip().is_loopback();
    (!is_hidden && !address.ip().is_unspecified()).then(|| format!("http://{address}/manual"))
}

#[cfg(test)]
mod tests {
    use holdfast_ops::alert::AlertFamily;
    use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
    use tokio::net::TcpStream;

    use super::*;

    #[tokio::test]
    async fn the_runbook_of_every_alert_is_served() {
        for family in AlertFamily::ALL {
            let file = family.runbook().trim_start_matches("docs/runbooks/");
            assert!(
                serve(Path(file.to_owned())).await.is_ok_and(|it| it.starts_with("# ")),
                "{file}"
            );
        }
        assert_eq!(serve(Path("other.md".to_owned())).await, Err(StatusCode::NOT_FOUND));
    }

    #[tokio::test]
    async fn the_runbook_listener_exposes_no_cluster_data() {
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
        let address = listener.local_addr().expect("bound");
        tokio::spawn(serve_runbooks(listener));
        for (path, status) in
            [("/manual/runbooks/service-down.md", 200), ("/metrics", 404), ("/readyz", 404)]
        {
            let mut stream = TcpStream::connect(address).await.expect("a connection");
            let request = format!("GET {path} HTTP/1.1\r\nHost: a\r\nConnection: close\r\n\r\n");
            stream.write_all(request.as_bytes()).await.expect("sent");
            let mut response = String::new();
            stream.read_to_string(&mut response).await.expect("a response");
            assert!(response.starts_with(&format!("HTTP/1.1 {status}")), "{path}: {response}");
        }
    }

    #[test]
    fn a_link_names_an_address_that_others_can_reach() {
        for (http, peer, expected) in [
            ("192.0.2.1:80", "0.0.0.0:1", Some("http://192.0.2.1:80/manual")),
            ("0.0.0.0:80", "192.0.2.2:1", Some("http://192.0.2.2:80/manual")),
            ("0.0.0.0:80", "0.0.0.0:1", None),
            ("127.0.0.1:80", "192.0.2.2:1", None),
        ] {
            let url = manual_url(http.parse().ok(), peer.parse().expect("an address"));
            assert_eq!(url.as_deref(), expected, "{http}");
        }
    }
}
