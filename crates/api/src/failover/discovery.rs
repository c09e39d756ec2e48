//! `DiscoveryService`: streams the served endpoints of one service.

use std::sync::Arc;

use futures_util::StreamExt as _;
use futures_util::stream::{BoxStream, try_unfold};
use holdfast_failover::quorum::Verdict;
use holdfast_state::View;
use holdfast_types::ServiceId;
use holdfast_types::logic_version::EXTERNAL_SERVICES;
use holdfast_watch::ReceiverExt as _;
use holdfast_wire::pb::metadata::ABOUT_METADATA;
use holdfast_wire::pb::v1 as pb;
use holdfast_wire::pb::v1::discovery_service_client::DiscoveryServiceClient;
use holdfast_wire::pb::v1::discovery_service_server::DiscoveryService;
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;
use tonic::{Code, Request, Response, Status};

use super::heartbeat::Counted;
use crate::regions::relay::Relay;
use crate::server::caller::Call;
use crate::server::context::{Context, closing};
use crate::server::refusal::Refusal;
use crate::server::services::service_id;

pub(crate) struct Discovery(pub(crate) Context);

impl DiscoveryService for Discovery {
    type WatchServiceStream = BoxStream<'static, Result<pb::WatchServiceResponse, Status>>;

    async fn watch_service(
        &self,
        request: Request<pb::WatchServiceRequest>,
    ) -> Result<Response<Self::WatchServiceStream>, Status> {
        let relay = Relay::of(&self.0, &request);
        let call = Call::of(request)?;
        let service = service_id(&call.body.service)?;
        call.caller.check_service(&service)?;
        if let Some(relay) = relay {
            let request = relay.request(&call, ABOUT_METADATA, &format!("service/{service}"));
            let mut owner = DiscoveryServiceClient::new(relay.channel);
            return Ok(owner.watch_service(request).await?.map(|stream| stream.boxed()));
        }
        // A client that comes from another agent must not be sent back to an earlier pool.
        let view = self.0.view(pb::Consistency::Linearizable.into(), call.within).await?;
        check_cluster_version(&view)?;
        describe(&view, &service)?;
        let watcher = ServiceWatcher {
            service,
            views: self.0.deps.agreement.view(),
            closing: self.0.closing.clone(),
            sent: None,
            _counted: Counted::new("watch"),
        };
        Ok(Response::new(try_unfold(watcher, ServiceWatcher::next).boxed()))
    }
}

struct ServiceWatcher {
    service: ServiceId,
    views: watch::Receiver<Arc<View>>,
    closing: CancellationToken,
    sent: Option<pb::WatchServiceResponse>,
    _counted: Counted,
}

impl ServiceWatcher {
    async fn next(mut self) -> Result<Option<(pb::WatchServiceResponse, Self)>, Status> {
        loop {
            let view = self.views.current_and_update();
            let current = describe(&view, &self.service)?;
            if self.sent.as_ref() != Some(&current) {
                self.sent = Some(current.clone());
                return Ok(Some((current, self)));
            }
            let seen = view.services.get(&self.service).cloned();
            drop(view);
            // Most log entries concern other services, and cost a watcher only this lookup.
            let has_changed = |view: &Arc<View>| {
                view.services.get(&self.service).map(Arc::as_ptr) != seen.as_ref().map(Arc::as_ptr)
            };
            let change = async { self.views.wait_for(has_changed).await.is_ok() };
            if self.closing.run_until_cancelled(change).await != Some(true) {
                return Err(closing());
            }
        }
    }
}

/// Below this version, answers do not name their endpoints, and every service would look down.
fn check_cluster_version(view: &View) -> Result<(), Refusal> {
    if view.answers.logic_version >= EXTERNAL_SERVICES {
        return Ok(());
    }
    Err(Refusal::new(
        Code::FailedPrecondition,
        "NEEDS_UPGRADE",
        format!("WatchService needs cluster version {EXTERNAL_SERVICES}"),
        "finish the upgrade, or call RegistryService.WatchServices",
    ))
}

fn describe(view: &View, service: &ServiceId) -> Result<pb::WatchServiceResponse, Refusal> {
    let status = view.services.get(service);
    let status = status.ok_or_else(|| Refusal::not_found("service", &service.to_string()))?;
    let answers = view.answers.of_service(&status.spec.dns.name);
    let serving = answers.and_then(|answers| answers.serving.as_ref());
    let serving = serving.map(|serving| serving.get()).unwrap_or_default();
    let endpoints: Vec<_> = serving
        .served()
        .map(|(pool, endpoint)| pb::DiscoveredEndpoint {
            name: endpoint.name.to_string(),
            pool: pool.name.to_string(),
            address: endpoint.address.to_string(),
            port: endpoint.port.into(),
            weight: endpoint.weight,
        })
        .collect();
    let down = serving.served().all(|(_, served)| {
        let place = status.endpoints.binary_search_by(|health| health.endpoint.cmp(&served.name));
        place.is_ok_and(|place| status.endpoints[place].verdict == Verdict::Down)
    });
    Ok(pb::WatchServiceResponse { endpoints, down })
}
