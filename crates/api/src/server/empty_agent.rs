//! Refuses requests while the agent has no data, so that clients try another agent.
//!
//! An empty state would report that services, zones and groups do not exist.

use std::future::ready;
use std::sync::Arc;
use std::task::{Context, Poll};

use futures_util::future::Either;
use holdfast_state::regions::registry::GLOBAL_NAME;
use holdfast_wire::pb::metadata::GROUP_METADATA;
use tonic::body::Body;
use tonic::codegen::Service;
use tonic::codegen::http::{Request, Response};
use tonic::{Code, Status};
use tower::Layer;

use crate::consensus::Consensus;
use crate::node::EMPTY_AGENT_ADVICE;
use crate::server::LayerFuture;
use crate::server::refusal::Refusal;

/// Services and methods that diagnose or repair an empty agent.
const SERVED_WHILE_EMPTY: [&str; 7] = [
    "AuditService/VerifyLog",
    "ClusterService/GetCluster",
    "ClusterService/RecoverCluster",
    "DnsService/DumpAnswers",
    "DnsService/PreviewAnswer",
    "OfflineService/",
    "RestoreService/",
];

/// The answer of an agent that has no data.
pub(crate) fn no_data_refusal() -> Refusal {
    Refusal::new(
        Code::Unavailable,
        "NO_LEADER",
        "this agent has no cluster data",
        EMPTY_AGENT_ADVICE,
    )
}

fn needs_cluster_data(request: &Request<Body>) -> bool {
    if request.headers().get(GROUP_METADATA).is_some_and(|group| group != GLOBAL_NAME) {
        return true;
    }
    let method = request.uri().path().strip_prefix("/holdfast.v1.");
    method.is_some_and(|method| !SERVED_WHILE_EMPTY.iter().any(|served| method.starts_with(served)))
}

/// Adds [`RequireDataService`] for the global group.
#[derive(Clone)]
pub(crate) struct RequireDataLayer(pub(crate) Arc<dyn Consensus>);

impl<S> Layer<S> for RequireDataLayer {
    type Service = RequireDataService<S>;

    fn layer(&self, inner: S) -> RequireDataService<S> {
        RequireDataService { inner, group: Arc::clone(&self.0) }
    }
}

/// A service that is unavailable while the group waits for its data.
#[derive(Clone)]
pub(crate) struct RequireDataService<S> {
    inner: S,
    group: Arc<dyn Consensus>,
}

impl<S> Service<Request<Body>> for RequireDataService<S>
where
    S: Service<Request<Body>, Response = Response<Body>>,
    S::Error: Send + 'static,
{
    type Response = Response<Body>;
    type Error = S::Error;
    type Future = LayerFuture<S::Future, S::Error>;

    fn poll_ready(&mut self, context: &mut Context<'_>) -> Poll<Result<(), S::Error>> {
        self.inner.poll_ready(context)
    }

    fn call(&mut self, request: Request<Body>) -> Self::Future {
        if self.group.needs_join_or_restore() && needs_cluster_data(&request) {
            return Either::Right(Box::pin(ready(Ok(Status::from(no_data_refusal()).into_http()))));
        }
        Either::Left(self.inner.call(request))
    }
}
