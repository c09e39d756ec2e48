//! Serves gRPC reflection, and builds its index for the first client that asks.
//!
//! The index holds every file of the API and the name of every field. Most agents are never asked,
//! so none builds it at its start. All groups of a process share one.

use std::convert::Infallible;
use std::task::{Context, Poll};

use holdfast_wire::pb::DESCRIPTORS;
use tokio::sync::OnceCell;
use tokio::task::spawn_blocking;
use tonic::Status;
use tonic::body::Body;
use tonic::codegen::http::{Request, Response};
use tonic::codegen::{BoxFuture, Service};
use tonic::server::NamedService;
use tonic::service::Routes;
use tonic_reflection::pb::v1::server_reflection_server::SERVICE_NAME;
use tonic_reflection::server::Builder;

/// The library's service, once somebody has asked.
static BUILT: OnceCell<Routes> = OnceCell::const_new();

/// Stands for the library's service among the routes.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Reflection;

impl NamedService for Reflection {
    const NAME: &'static str = SERVICE_NAME;
}

impl Service<Request<Body>> for Reflection {
    type Response = Response<Body>;
    type Error = Infallible;
    type Future = BoxFuture<Response<Body>, Infallible>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), Infallible>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, request: Request<Body>) -> Self::Future {
        Box::pin(async move {
            // On a spare thread, so that no heartbeat waits for it.
            match BUILT.get_or_try_init(|| spawn_blocking(build)).await {
                // Routes are always ready.
                Ok(routes) => routes.clone().call(request).await,
                Err(error) => Ok(Status::unavailable(error.to_string()).into_http()),
            }
        })
    }
}

fn build() -> Routes {
    let files = Builder::configure().register_encoded_file_descriptor_set(DESCRIPTORS);
    Routes::new(files.build_v1().expect("the build made these descriptors"))
}
