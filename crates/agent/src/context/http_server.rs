//! Serves HTTP to unauthenticated clients, with connection limits and an idle timeout.

use std::io;
use std::net::SocketAddr;
use std::time::Duration;

use axum::Router;
use axum::serve::Listener;
use holdfast_wire::listener::{Connection, ConnectionLimits, LimitedListener, Port};
use tokio::net::TcpListener;
use tokio_util::sync::CancellationToken;

/// Connections at once.
pub(crate) const CONNECTIONS: ConnectionLimits =
    ConnectionLimits { total: 256, local: 32, per_address: 64 };
/// How long a connection may say nothing: between two requests, within one, and while it is answered.
pub(crate) const IDLE_TIMEOUT: Duration = Duration::from_secs(30);

/// Serves routes until cancelled, within the limits for unauthenticated clients.
pub(crate) async fn serve_routes(listener: TcpListener, routes: Router, cancel: CancellationToken) {
    let limited =
        HttpListener(LimitedListener::new(listener, Port::Http, CONNECTIONS, IDLE_TIMEOUT));
    let served = axum::serve(limited, routes);
    if let Err(error) = served.with_graceful_shutdown(cancel.cancelled_owned()).await {
        tracing::error!(%error, "the HTTP listener failed");
    }
}

/// Adapts a [`LimitedListener`] to axum.
struct HttpListener(LimitedListener);

impl Listener for HttpListener {
    type Io = Connection;
    type Addr = SocketAddr;

    async fn accept(&mut self) -> (Connection, SocketAddr) {
        self.0.accept().await
    }

    fn local_addr(&self) -> io::Result<SocketAddr> {
        self.0.local_addr()
    }
}
