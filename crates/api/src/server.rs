//! Puts the services together and serves them on a listener until told to stop.
//!
//! Stopping: health says so, then nothing more is accepted, streams end with a status that says so, requests that are at
//! work are finished, and then it returns.

use std::future::Future;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use holdfast_wire::door::{ConnectionLimits, Door, Port};
use holdfast_wire::pb::v1::access_service_server::AccessServiceServer;
use holdfast_wire::pb::v1::alert_service_server::AlertServiceServer;
use holdfast_wire::pb::v1::audit_service_server::AuditServiceServer;
use holdfast_wire::pb::v1::authorization_service_server::AuthorizationServiceServer;
use holdfast_wire::pb::v1::backup_service_server::BackupServiceServer;
use holdfast_wire::pb::v1::cluster_service_server::ClusterServiceServer;
use holdfast_wire::pb::v1::credential_service_server::CredentialServiceServer;
use holdfast_wire::pb::v1::dns_service_server::DnsServiceServer;
use holdfast_wire::pb::v1::drill_service_server::DrillServiceServer;
use holdfast_wire::pb::v1::explain_service_server::ExplainServiceServer;
use holdfast_wire::pb::v1::hook_service_server::HookServiceServer;
use holdfast_wire::pb::v1::incident_service_server::IncidentServiceServer;
use holdfast_wire::pb::v1::offline_service_server::OfflineServiceServer;
use holdfast_wire::pb::v1::override_service_server::OverrideServiceServer;
use holdfast_wire::pb::v1::plan_service_server::PlanServiceServer;
use holdfast_wire::pb::v1::region_service_server::RegionServiceServer;
use holdfast_wire::pb::v1::registry_service_server::RegistryServiceServer;
use holdfast_wire::pb::v1::resource_service_server::ResourceServiceServer;
use holdfast_wire::pb::v1::restore_service_server::RestoreServiceServer;
use holdfast_wire::pb::v1::retention_service_server::RetentionServiceServer;
use holdfast_wire::pb::v1::secret_service_server::SecretServiceServer;
use holdfast_wire::pb::v1::slo_service_server::SloServiceServer;
use holdfast_wire::pb::v1::status_service_server::StatusServiceServer;
use holdfast_wire::tls::ServerTls;
use tokio::net::TcpListener;
use tokio_util::sync::CancellationToken;
use tonic::service::{InterceptorLayer, Routes};
use tonic::transport::Server;
use tonic_health::pb::health_server::HealthServer;

use crate::access::AccessLayer;
use crate::caller::Gate;
use crate::context::{Context, Deps};
use crate::feed::Feed;
use crate::guests::Guests;
use crate::intake::IntakeLayer;
use crate::joins::Desk;
use crate::limit::{Limiter, Rate};
use crate::native::ExplainLayer;
use crate::reflection::Reflection;
use crate::routing::RoutingLayer;
use crate::services;
use crate::services::restore::LARGEST_PART;

/// The largest request, in bytes.
pub const MAX_REQUEST_BYTES: usize = 1024 * 1024;
/// Requests of one connection that are worked on at once.
const MAX_CONCURRENT: u32 = 256;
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

/// How the API is served.
#[derive(Debug, Clone)]
pub struct ApiConfig {
    /// Our certificate and whom we trust; clear text where absent, on loopback alone.
    pub tls: Option<ServerTls>,
    /// Whether a certificate without our URI stands for the person of its common name.
    pub common_names: bool,
    /// Requests per second of one client, in the long run.
    pub requests_per_second: u32,
    /// Requests of one client at once.
    pub burst: u32,
    /// Connections at once.
    pub connections: ConnectionLimits,
    /// The region groups that are served through the same port.
    pub guests: Guests,
}

impl Default for ApiConfig {
    fn default() -> Self {
        Self {
            tls: None,
            common_names: false,
            requests_per_second: RATE.0,
            burst: RATE.1,
            connections: CONNECTIONS,
            guests: Guests::default(),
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
    #[error("the API's server on {address} ended: {source}")]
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
    let feed = Arc::new(Feed::new(Arc::clone(&views.borrow())));
    let closing = CancellationToken::new();
    let cluster = config.tls.as_ref().map(|_| deps.facts.identity().cluster);
    let agreement = Arc::clone(&deps.agreement);
    let context = Context::new(deps, Arc::clone(&feed), closing.clone());
    let context = Context { tls: config.tls.clone(), ..context };
    let tls = config.tls.clone().map(|tls| tls.with_desk(Arc::new(Desk::new(context.clone()))));
    let rate = Rate { per_second: config.requests_per_second, burst: config.burst };
    let limiter = Arc::new(Limiter::new(rate));
    let gate = Gate {
        cluster,
        common_names: config.common_names,
        tls: config.tls.clone(),
        limiter,
        agreement: Arc::clone(&agreement),
    };
    let routes = routes(&context);
    let _open = config.guests.open(Arc::clone(&agreement));

    let server = Server::builder()
        .http2_keepalive_interval(Some(KEEP_ALIVE_INTERVAL))
        .http2_keepalive_timeout(Some(KEEP_ALIVE_TIMEOUT))
        .max_concurrent_streams(MAX_CONCURRENT);
    let stop = async move {
        shutdown.await;
        closing.cancel();
    };
    let incoming = Door::new(listener, Port::Api, config.connections, SILENCE).incoming();
    let router = server
        .layer(InterceptorLayer::new(gate.attested(context.attester.clone())))
        .layer(RoutingLayer::new(&context, config.guests.clone()))
        .layer(AccessLayer::new(agreement, Arc::clone(&context.deps.offline), None))
        .layer(ExplainLayer)
        .layer(IntakeLayer::default())
        .add_routes(routes);
    let serving = async {
        match tls {
            Some(tls) => router.serve_with_incoming_shutdown(tls.secure(incoming), stop).await,
            None => router.serve_with_incoming_shutdown(incoming, stop).await,
        }
    };
    let following = async {
        feed.follow(views).await;
        std::future::pending::<()>().await;
    };
    tokio::select! {
        biased;
        served = serving => served.map_err(|source| ApiServerError::Ended { address, source }),
        () = following => Ok(()),
    }
}

pub(crate) fn routes(context: &Context) -> Routes {
    macro_rules! capped {
        ($server:ident, $service:expr) => {
            $server::new($service).max_decoding_message_size(MAX_REQUEST_BYTES)
        };
    }
    let services::Services {
        registry,
        resources,
        restore,
        overrides,
        offline,
        runs,
        explain,
        status,
        audit,
        backup,
        retention,
        regions,
        leases,
        cluster,
        dns,
        credentials,
        alerts,
        hooks,
        grants,
        rotation,
        drills,
        incidents,
        slos,
        health,
    } = services::Services::new(context);
    Routes::new(capped!(HealthServer, health))
        .add_service(Reflection)
        .add_service(capped!(RegistryServiceServer, registry))
        .add_service(capped!(ResourceServiceServer, resources))
        .add_service(RestoreServiceServer::new(restore).max_decoding_message_size(LARGEST_PART))
        .add_service(capped!(OverrideServiceServer, overrides))
        .add_service(capped!(OfflineServiceServer, offline))
        .add_service(capped!(PlanServiceServer, runs))
        .add_service(capped!(ExplainServiceServer, explain))
        .add_service(capped!(StatusServiceServer, status))
        .add_service(capped!(AuditServiceServer, audit))
        .add_service(capped!(BackupServiceServer, backup))
        .add_service(capped!(RetentionServiceServer, retention))
        .add_service(capped!(RegionServiceServer, regions))
        .add_service(capped!(AuthorizationServiceServer, leases))
        .add_service(capped!(ClusterServiceServer, cluster))
        .add_service(capped!(CredentialServiceServer, credentials))
        .add_service(capped!(DnsServiceServer, dns))
        .add_service(capped!(AlertServiceServer, alerts))
        .add_service(capped!(HookServiceServer, hooks))
        .add_service(capped!(AccessServiceServer, grants))
        .add_service(capped!(SecretServiceServer, rotation))
        .add_service(capped!(DrillServiceServer, drills))
        .add_service(capped!(IncidentServiceServer, incidents))
        .add_service(capped!(SloServiceServer, slos))
}
