//! Serves the aggregated discovery service on HTTP/2 connections.

use std::convert::Infallible;
use std::future::ready;
use std::net::IpAddr;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures_util::stream::{self, BoxStream, StreamExt as _};
use holdfast_failover::serving::Decisions;
use holdfast_watch::ReceiverExt as _;
use http_body_util::StreamBody;
use hyper::body::{Frame, Incoming};
use hyper::header::{CONTENT_TYPE, HeaderValue};
use hyper::server::conn::http2;
use hyper::service::service_fn;
use hyper::{HeaderMap, Request, Response};
use hyper_util::rt::{TokioExecutor, TokioIo, TokioTimer};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::sync::{Notify, watch};
use tokio::time::timeout;
use tonic::{Code, Status};

use crate::Client;
use crate::catalog::{self, Catalog};
use crate::framing::{CHUNK_BYTES, Requests, chunks};
use crate::problems::Problems;
use crate::session::{Session, Shared};

/// The one method that is served.
const METHOD: &str =
    "/envoy.service.discovery.v3.AggregatedDiscoveryService/StreamAggregatedResources";
/// Streams of one connection. A gRPC process may open one for each of its targets.
const STREAMS_PER_CONNECTION: u32 = 256;
/// Bytes that a connection may send before they are read.
const WINDOW: u32 = 65_535;
/// Time between pings, and the time within which a client must respond to one.
const KEEPALIVE: Duration = Duration::from_secs(20);
/// Time in which the client of a closing connection can read why.
const CLOSING: Duration = Duration::from_secs(1);

type Frames = BoxStream<'static, Result<Frame<Bytes>, Infallible>>;

/// The xDS server of an agent. Clones share it.
#[derive(Debug, Clone)]
pub struct Server {
    catalogs: watch::Receiver<Arc<Catalog>>,
    shared: Arc<Shared>,
    peer: Option<IpAddr>,
}

impl Server {
    /// Creates a server, and the future that keeps it up to date until the decisions end.
    pub fn new(
        decisions: watch::Receiver<Arc<Decisions>>,
        problems: Problems,
    ) -> (Self, impl Future<Output = ()> + Send) {
        crate::describe_metrics();
        let (sender, catalogs) = watch::channel(Arc::default());
        (
            Self { catalogs, shared: Shared::new(problems), peer: None },
            catalog::follow(decisions, sender),
        )
    }

    /// Returns the server for a connection from this address, which redirects need to know.
    #[must_use]
    pub fn for_peer(&self, peer: IpAddr) -> Self {
        Self { peer: Some(peer), ..self.clone() }
    }

    /// Serves one connection to its end. `authenticate` is called for each of its streams.
    pub async fn serve(
        self,
        connection: impl AsyncRead + AsyncWrite + Unpin + Send + 'static,
        authenticate: impl Fn() -> Result<Box<dyn Client>, Status> + Send + Sync + 'static,
    ) {
        // gRPC tries its next address only if the connection closes before HTTP/2 has started.
        if self.peer.is_some_and(|peer| self.shared.redirects.should_refuse_attempt(peer)) {
            return;
        }
        let closing = Arc::new(Notify::new());
        let close = Arc::clone(&closing);
        let service = service_fn(move |request: Request<Incoming>| {
            let opened = authenticate().and_then(|client| self.open(request, client));
            ready(Ok::<_, Infallible>(response(opened, Arc::clone(&close))))
        });
        let mut builder = http2::Builder::new(TokioExecutor::new());
        builder.timer(TokioTimer::new()).keep_alive_interval(KEEPALIVE);
        builder.keep_alive_timeout(KEEPALIVE).max_concurrent_streams(STREAMS_PER_CONNECTION);
        builder.initial_connection_window_size(WINDOW).max_send_buf_size(CHUNK_BYTES);
        let mut serving = pin!(builder.serve_connection(TokioIo::new(connection), service));
        tokio::select! {
            _ = serving.as_mut() => return,
            () = closing.notified() => serving.as_mut().graceful_shutdown(),
        }
        let _ = timeout(CLOSING, serving).await;
    }

    fn open(&self, request: Request<Incoming>, client: Box<dyn Client>) -> Result<Stream, Status> {
        if request.uri().path() != METHOD {
            return Err(Status::unimplemented(
                "only state-of-the-world ADS is served here; in Envoy, use ads_config with \
                 api_type GRPC, and `ads: {}` as each config source",
            ));
        }
        let mut catalogs = self.catalogs.clone();
        let catalog = catalogs.current_and_update();
        let mut session = Session::open(&self.shared, client, catalog)?;
        session.peer = self.peer;
        Ok(Stream { session, catalogs, requests: Requests::new(request.into_body()) })
    }
}

/// An open stream. It advances only when the connection can take more of its responses.
struct Stream {
    session: Session,
    catalogs: watch::Receiver<Arc<Catalog>>,
    requests: Requests,
}

impl Stream {
    /// Waits for the parts of the next response. Errors: the status with which the stream ends.
    async fn next(&mut self) -> Result<Vec<Bytes>, Status> {
        loop {
            if let Some(response) = self.session.respond() {
                return Ok(response);
            }
            tokio::select! {
                biased;
                changed = self.catalogs.changed() => {
                    changed.map_err(|_| Status::unavailable("this agent is stopping"))?;
                    let catalog = self.catalogs.current_and_update();
                    self.session.update(catalog)?;
                }
                request = self.requests.next() => self.session.handle(&request?)?,
            }
        }
    }
}

fn response(opened: Result<Stream, Status>, close: Arc<Notify>) -> Response<StreamBody<Frames>> {
    let batches = stream::unfold(Some((opened, close)), |state| async {
        let (mut opened, close) = state?;
        let next = match &mut opened {
            Ok(stream) => stream.next().await,
            Err(status) => Err(status.clone()),
        };
        Some(match next {
            Ok(parts) => {
                (stream::iter(chunks(parts).map(Frame::data)).boxed(), Some((opened, close)))
            }
            Err(status) => (stream::iter([trailers(&status, &close)]).boxed(), None),
        })
    });
    let mut response = Response::new(StreamBody::new(batches.flatten().map(Ok).boxed()));
    response.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static("application/grpc"));
    response
}

fn trailers(status: &Status, close: &Notify) -> Frame<Bytes> {
    let code = status.code();
    if code != Code::Ok {
        metrics::counter!(crate::REFUSED, "code" => format!("{code:?}")).increment(1);
    }
    // gRPC clients would retry on the same connection, and so on the same agent.
    if matches!(code, Code::Unavailable | Code::ResourceExhausted) {
        close.notify_one();
    }
    let mut trailers = HeaderMap::new();
    // A message that does not fit into a header is left out; the code comes first.
    let _ = status.add_header(&mut trailers);
    // tonic percent-encodes more than gRPC requires, and Envoy logs the message without decoding it.
    let plain = Some(status.message()).filter(|text| text.is_ascii() && !text.contains('%'));
    if let Some(message) = plain.and_then(|text| HeaderValue::from_str(text).ok()) {
        trailers.insert("grpc-message", message);
    }
    Frame::trailers(trailers)
}
