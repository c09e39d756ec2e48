//! The gRPC server and its middleware: authentication, rate limits and admission control.
//!
//! On shutdown it fails health checks, stops accepting, ends streams with a shutdown status, and
//! finishes in-flight requests before it returns.

pub(crate) mod admission;
pub(crate) mod bearer;
pub(crate) mod caller;
pub(crate) mod client_certificate;
pub(crate) mod concurrency_limit;
pub(crate) mod connections;
pub(crate) mod context;
mod decoded_size;
mod empty_agent;
pub(crate) mod fair_semaphore;
pub(crate) mod grpc_errors;
mod grpc_health;
pub(crate) mod local;
pub(crate) mod rate_limit;
mod reflection;
pub(crate) mod refusal;
pub(crate) mod request_body;
mod request_digest;
pub(crate) mod services;
pub(crate) mod staleness;
mod token_expiry;

use std::future::Future;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use futures_util::FutureExt as _;
use futures_util::future::{Either, join, try_join};
use holdfast_watch::WatchExt as _;
use holdfast_wire::listener::{ConnectionLimits, LimitedListener, Port};
use holdfast_wire::tls::ServerTls;
use tokio::net::TcpListener;
use tokio_util::sync::CancellationToken;
use tonic::body::Body;
use tonic::codegen::BoxFuture;
use tonic::codegen::http::Response;
use tonic::service::InterceptorLayer;
use tonic::transport::Server;
use tower::ServiceBuilder;

use crate::access::AccessLayer;
use crate::cluster::join::JoinHandler;
use crate::failover::watch_history::Feed;
use crate::regions::region_router::RegionRouter;
use crate::regions::routing::RoutingLayer;
use crate::server::admission::IntakeLayer;
use crate::server::bearer::{BearerAuth, IdentityProvider};
use crate::server::caller::CallerAdmission;
use crate::server::context::{Context, Deps};
use crate::server::grpc_errors::ExplainLayer;
use crate::server::rate_limit::{Limiter, Rate};
use crate::server::services::routes;
use crate::server::staleness::StalenessLayer;
use crate::server::token_expiry::TokenExpiryLayer;

/// The largest request, in bytes.
pub const MAX_REQUEST_BYTES: usize = 1024 * 1024;
/// Requests of one connection that are worked on at once.
const MAX_CONCURRENT: u32 = 256;
/// The largest header list, in bytes. An ID token with hundreds of groups needs most of it.
const MAX_HEADER_BYTES: u32 = 64 * 1024;
/// How often an idle connection is tried, and how long it may stay silent then.
const KEEP_ALIVE_INTERVAL: Duration = Duration::from_secs(20);
const KEEP_ALIVE_TIMEOUT: Duration = Duration::from_secs(10);
/// How long a connection may say nothing: longer than the server's pings and the time to answer one.
pub(crate) const SILENCE: Duration = Duration::from_secs(45);
/// Requests of one client: per second in the long run, and in one burst.
const RATE: (u32, u32) = (5_000, 10_000);
/// Connections at once.
const CONNECTIONS: ConnectionLimits =
    ConnectionLimits { total: 4096, local: 64, per_address: 1024 };

/// The future of a layer: the inner service's own `F` if the layer leaves the response unchanged.
pub(crate) type LayerFuture<F, E> = Either<F, BoxFuture<Response<Body>, E>>;

/// How the API is served.
#[derive(Debug, Clone)]
pub struct ApiConfig {
    /// Our certificate and whom we trust; clear text where absent, on loopback alone.
    pub tls: Option<ServerTls>,
    /// Whether a certificate without our URI stands for the person of its common name.
    pub common_names: bool,
    /// Verifies ID tokens; absent without single sign-on.
    pub identity_provider: Option<Arc<dyn IdentityProvider>>,
    /// Requests per second of one client, in the long run.
    pub requests_per_second: u32,
    /// Requests of one client at once.
    pub burst: u32,
    /// Connections at once.
    pub connections: ConnectionLimits,
    /// The region groups that are served through the same port.
    pub guests: RegionRouter,
}

impl Default for ApiConfig {
    fn default() -> Self {
        Self {
            tls: None,
            common_names: false,
            identity_provider: None,
            requests_per_second: RATE.0,
            burst: RATE.1,
            connections: CONNECTIONS,
            guests: RegionRouter::default(),
        }
    }
}

/// Why the API is not served.
#[derive(Debug, thiserror::Error)]
pub enum ApiServerError {
    /// Clear text was asked for on an address that others can reach.
    #[error(
        "the API would be served in clear text on {0}, which is not loopback; configure tls, or listen on 127.0.0.1"
    )]
    ClearText(SocketAddr),
    /// The listener has no address.
    #[error("the API's listener is not usable: {0}")]
    Listener(#[source] std::io::Error),
    /// The server ended by itself.
    #[error("the API server on {address} stopped: {source}")]
    Ended {
        /// Where it listened.
        address: SocketAddr,
        /// What the transport says.
        #[source]
        source: tonic::transport::Error,
    },
}

/// Serves the API on `listener` until `shutdown`. Errors: the configuration is not usable, or the transport failed.
pub async fn serve(
    listener: TcpListener,
    config: ApiConfig,
    deps: Deps,
    shutdown: impl Future<Output = ()> + Send,
) -> Result<(), ApiServerError> {
    let address = listener.local_addr().map_err(ApiServerError::Listener)?;
    if config.tls.is_none() && !address.ip().is_loopback() {
        return Err(ApiServerError::ClearText(address));
    }
    crate::metrics::describe();
    let views = deps.agreement.view();
    let feed = Arc::new(Feed::new(views.current()));
    let closing = CancellationToken::new();
    let cluster = config.tls.as_ref().map(|_| deps.facts.identity().cluster);
    let agreement = Arc::clone(&deps.agreement);
    let context = Context::new(deps, Arc::clone(&feed), closing.clone());
    let rate = Rate { per_second: config.requests_per_second, burst: config.burst };
    let limiter = Arc::new(Limiter::new(rate));
    let access = AccessLayer::new(Arc::clone(&agreement), Arc::clone(&context.deps.offline), None);
    let context = Context {
        access: Some(access.clone()),
        limiter: Some(Arc::clone(&limiter)),
        tls: config.tls.clone(),
        local: config.guests.local_api(),
        ..context
    };
    let tls =
        config.tls.clone().map(|tls| tls.with_desk(Arc::new(JoinHandler::new(context.clone()))));
    let auth = BearerAuth {
        agreement: Arc::clone(&agreement),
        provider: config.identity_provider,
        clock: Arc::clone(&context.deps.clock),
    };
    let gate = CallerAdmission {
        cluster,
        common_names: config.common_names,
        tls: config.tls,
        limiter,
        auth: auth.clone(),
        attester: context.attester.clone(),
    };
    let service = ServiceBuilder::new()
        .layer(InterceptorLayer::new(gate))
        .layer(TokenExpiryLayer(auth.clone()))
        .layer(empty_agent::RequireDataLayer(Arc::clone(&agreement)))
        .layer(RoutingLayer::new(&context, config.guests.clone()))
        .layer(access)
        .layer(StalenessLayer(Arc::clone(&agreement)))
        .layer(ExplainLayer)
        .layer(IntakeLayer::default())
        .service(routes(&context).prepare());
    let _open = config.guests.open(agreement);

    let server = Server::builder().http2_max_header_list_size(MAX_HEADER_BYTES);
    // Its few connections carry the requests of many clients, which `IntakeLayer` limits one by one.
    let in_process = server.clone().max_concurrent_streams(u32::MAX);
    let network = server
        .http2_keepalive_interval(Some(KEEP_ALIVE_INTERVAL))
        .http2_keepalive_timeout(Some(KEEP_ALIVE_TIMEOUT))
        .max_concurrent_streams(MAX_CONCURRENT);
    let accepted =
        LimitedListener::new(listener, Port::Api, config.connections, SILENCE).incoming();
    let run = |server: Server, incoming: connections::Incoming| {
        let stop = closing.clone().cancelled_owned();
        server.serve_with_incoming_shutdown(service.clone(), incoming, stop).boxed()
    };
    let serving = try_join(
        run(network, connections::incoming(accepted, tls)),
        run(in_process, config.guests.local_api().listen(auth)),
    );
    let stopping = async {
        shutdown.await;
        closing.cancel();
    };
    let following = async {
        join(feed.follow(views), stopping).await;
        std::future::pending::<()>().await;
    };
    tokio::select! {
        biased;
        served = serving => served.map(drop).map_err(|source| ApiServerError::Ended { address, source }),
        () = following => Ok(()),
    }
}
