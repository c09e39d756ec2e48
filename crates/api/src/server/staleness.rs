//! The rule for reads and streams at an agent without a quorum.
//!
//! | request | result |
//! |---|---|
//! | a read of the agent's own state | the response, with [`STALE_METADATA`] |
//! | a read that a quorum must confirm | `NO_QUORUM`, without waiting for the deadline |
//! | a watch | is refused or ends with `NO_QUORUM` |
//!
//! Each group has its own layer, so an isolated region keeps serving its own watches.

use std::future::ready;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use futures_util::stream::unfold;
use holdfast_consensus::QuorumContact;
use holdfast_wire::pb::metadata::{ALLOW_STALE_METADATA, STALE_METADATA};
use http_body::{Body as _, Frame};
use http_body_util::{BodyExt as _, StreamBody};
use tonic::Status;
use tonic::body::Body;
use tonic::codegen::http::{HeaderMap, HeaderValue, Request, Response};
use tonic::codegen::{BoxFuture, Service};
use tower::Layer;

use crate::consensus::{AgreementError, AgreementErrorKind, Consensus};
use crate::server::refusal::Refusal;

/// Longest time for which a read or a watch outlasts the agent's contact with a quorum.
const CHECK_EVERY: Duration = Duration::from_millis(500);

/// Waits until a quorum has confirmed the local view. Errors: at once if contact is lost.
pub(crate) async fn confirm(
    group: &dyn Consensus,
    within: Duration,
) -> Result<u64, AgreementError> {
    tokio::select! {
        biased;
        read = group.read_index(within) => read,
        () = await_quorum_loss(group) => Err(no_quorum()),
    }
}

/// Marks a response if the agent's state is stale.
pub(crate) fn mark(group: &dyn Consensus, headers: &mut HeaderMap) {
    if group.quorum_contact() != QuorumContact::Recent {
        headers.insert(STALE_METADATA, HeaderValue::from_static("true"));
    }
}

async fn await_quorum_loss(group: &dyn Consensus) {
    while group.quorum_contact() != QuorumContact::Lost {
        tokio::time::sleep(CHECK_EVERY).await;
    }
}

fn no_quorum() -> AgreementError {
    AgreementError {
        kind: AgreementErrorKind::NoQuorum,
        message: "this agent has no quorum, so its state may be out of date".to_owned(),
    }
}

fn watch_ended_status() -> Status {
    Refusal::from(no_quorum()).instead("resume at another agent".to_owned()).into()
}

/// Returns `true` for a watch that has to end when contact is lost.
fn is_watch_requiring_quorum(request: &Request<Body>) -> bool {
    match request.uri().path().strip_prefix("/holdfast.v1.") {
        Some("AuditService/TailRecords") if is_from_cli(request.headers()) => false,
        Some(
            "AuditService/TailRecords"
            | "RegistryService/WatchServices"
            | "ResourceService/WatchResources",
        ) => request.headers().get(ALLOW_STALE_METADATA).is_none_or(|value| value != "true"),
        // Guards act on these, so they are never stale.
        Some("AuthorizationService/WatchAuthorization" | "HookService/WatchGuardCalls") => true,
        Some("DiscoveryService/WatchService") => true,
        _ => false,
    }
}

/// Recognizes the CLI of 0.2.0, which cannot send [`ALLOW_STALE_METADATA`]. It leaves a stale agent
/// by itself, and would exit if every agent refused it.
fn is_from_cli(headers: &HeaderMap) -> bool {
    headers.contains_key("x-request-id")
        && headers.get("user-agent").is_some_and(|agent| agent.as_bytes().starts_with(b"tonic/"))
}

fn end_body_on_quorum_loss(body: Body, group: Arc<dyn Consensus>) -> Body {
    let frames = unfold(Some((body, group)), |open| async move {
        let (mut body, group) = open?;
        tokio::select! {
            biased;
            frame = body.frame() => return Some((frame?, Some((body, group)))),
            () = await_quorum_loss(&*group) => {}
        }
        let mut trailers = HeaderMap::new();
        // If the status does not fit, the trailers stay empty and still end the stream.
        let _ = watch_ended_status().add_header(&mut trailers);
        Some((Ok(Frame::trailers(trailers)), None))
    });
    Body::new(StreamBody::new(frames))
}

/// Adds [`StalenessService`] to the services of one group.
#[derive(Clone)]
pub(crate) struct StalenessLayer(pub(crate) Arc<dyn Consensus>);

impl<S> Layer<S> for StalenessLayer {
    type Service = StalenessService<S>;

    fn layer(&self, inner: S) -> StalenessService<S> {
        StalenessService { inner, group: Arc::clone(&self.0) }
    }
}

/// A service that marks stale responses and ends stale watches.
#[derive(Clone)]
pub(crate) struct StalenessService<S> {
    inner: S,
    group: Arc<dyn Consensus>,
}

impl<S> Service<Request<Body>> for StalenessService<S>
where
    S: Service<Request<Body>, Response = Response<Body>>,
    S::Future: Send + 'static,
    S::Error: Send + 'static,
{
    type Response = Response<Body>;
    type Error = S::Error;
    type Future = BoxFuture<Response<Body>, S::Error>;

    fn poll_ready(&mut self, context: &mut Context<'_>) -> Poll<Result<(), S::Error>> {
        self.inner.poll_ready(context)
    }

    fn call(&mut self, request: Request<Body>) -> Self::Future {
        let must_end = is_watch_requiring_quorum(&request);
        if must_end && self.group.quorum_contact() == QuorumContact::Lost {
            return Box::pin(ready(Ok(watch_ended_status().into_http())));
        }
        let group = Arc::clone(&self.group);
        let responding = self.inner.call(request);
        Box::pin(async move {
            let mut response = responding.await?;
            mark(&*group, response.headers_mut());
            if must_end && !response.body().is_end_stream() {
                return Ok(response.map(|body| end_body_on_quorum_loss(body, group)));
            }
            Ok(response)
        })
    }
}
