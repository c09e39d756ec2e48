//! Serves HTTP/1 on accepted connections, with limits on the head of each request.

use std::convert::Infallible;
use std::io;
use std::pin::pin;
use std::time::Duration;

use axum::response::Response;
use futures_util::{Stream, StreamExt as _};
use hyper::Request;
use hyper::body::Incoming;
use hyper::server::conn::http1::Builder;
use hyper::service::Service;
use hyper_util::rt::{TokioIo, TokioTimer};
use tokio::io::{AsyncRead, AsyncWrite};

/// Serves each connection in a task of its own. `max_head` is in bytes, and at least 8,192.
pub(crate) async fn serve<Io, S>(
    incoming: impl Stream<Item = io::Result<Io>>,
    head_timeout: Duration,
    max_head: usize,
    service: S,
) where
    Io: AsyncRead + AsyncWrite + Unpin + Send + 'static,
    S: Service<Request<Incoming>, Response = Response, Error = Infallible> + Clone + Send + 'static,
    S::Future: Send + 'static,
{
    let mut server = Builder::new();
    server.timer(TokioTimer::new()).header_read_timeout(head_timeout).max_buf_size(max_head);
    let mut incoming = pin!(incoming);
    while let Some(accepted) = incoming.next().await {
        let Ok(connection) = accepted else { continue };
        tokio::spawn(server.serve_connection(TokioIo::new(connection), service.clone()));
    }
}
