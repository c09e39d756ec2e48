//! Routes requests on the global group's port to local region groups.
//!
//! Each region group has its own services, audit log and concurrency limits. It shares the global
//! group's port, authentication, rate limits and permissions.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::fmt;
use std::future::Future;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use holdfast_types::GroupId;
use holdfast_watch::{ReceiverExt as _, WatchExt as _};
use http_body_util::BodyExt as _;
use parking_lot::{Mutex, MutexGuard};
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;
use tonic::body::Body;
use tonic::codegen::http::{Request, Response};
use tower::util::BoxCloneSyncService;
use tower::{Layer as _, ServiceExt as _};

use crate::access::AccessLayer;
use crate::consensus::Consensus;
use crate::failover::watch_history::Feed;
use crate::regions::rbac_sync::RbacSync;
use crate::server::ApiConfig;
use crate::server::admission::IntakeLayer;
use crate::server::context::{Context, Deps};
use crate::server::grpc_errors::ExplainLayer;
use crate::server::local::LocalApi;
use crate::server::services::routes;
use crate::server::staleness::StalenessLayer;

/// How long the answers under way may take when a guest leaves.
const LEAVING: Duration = Duration::from_secs(5);

/// All that stands behind the gate, for one region group.
type Services = BoxCloneSyncService<Request<Body>, Response<Body>, Infallible>;

/// The region groups that an agent serves beside the global one.
#[derive(Clone, Default)]
pub struct RegionRouter(Arc<HostedRegions>);

#[derive(Default)]
struct HostedRegions {
    /// The global group, while its API is served.
    global: watch::Sender<Option<Arc<dyn Consensus>>>,
    guests: Mutex<BTreeMap<GroupId, HostedRegion>>,
    local: LocalApi,
}

/// A region group that is served here.
#[derive(Clone)]
pub(crate) struct HostedRegion {
    pub(crate) name: Arc<str>,
    pub(crate) agreement: Arc<dyn Consensus>,
    pub(crate) heir: Arc<RbacSync>,
    service: Services,
    /// Held by each answer under way.
    at_work: watch::Receiver<()>,
}

impl HostedRegion {
    /// Answers a request that has passed the gate.
    pub(crate) async fn answer(self, request: Request<Body>) -> Response<Body> {
        let Self { service, at_work, .. } = self;
        let Ok(response) = service.oneshot(request).await;
        response.map(|body| {
            Body::new(body.map_frame(move |frame| {
                let _held = &at_work;
                frame
            }))
        })
    }
}

impl fmt::Debug for RegionRouter {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_list().entries(self.all().values().map(|guest| &guest.name)).finish()
    }
}

impl RegionRouter {
    /// Serves a region group through the port of the API that has these guests, until `stop`.
    ///
    /// Of `config`, only `tls` counts.
    pub fn host<Stop: Future<Output = ()> + Send>(
        &self,
        name: &str,
        id: GroupId,
        config: ApiConfig,
        deps: Deps,
        stop: Stop,
    ) -> impl Future<Output = ()> + Send + use<Stop> {
        let (guests, name) = (self.clone(), Arc::<str>::from(name));
        async move {
            let mut stop = pin!(stop);
            let global = tokio::select! {
                biased;
                () = &mut stop => return,
                global = guests.global() => global,
            };
            let (agreement, views) = (Arc::clone(&deps.agreement), deps.agreement.view());
            let feed = Arc::new(Feed::new(views.current()));
            let closing = CancellationToken::new();
            let context = Context::new(deps, Arc::clone(&feed), closing.clone());
            let agent = context.deps.facts.identity().name;
            let heir = Arc::new(RbacSync::new(global, Arc::clone(&agreement), agent));
            let context = Context {
                tls: config.tls,
                heir: Some(Arc::clone(&heir)),
                local: guests.local_api(),
                ..context
            };
            let service = services(&context, Arc::clone(&heir));
            let (idle, at_work) = watch::channel(());
            guests.all().insert(id, HostedRegion { name, agreement, heir, service, at_work });
            let stay = RegionRegistration { guests, id, closing };
            let following = async {
                feed.follow(views).await;
                std::future::pending::<()>().await;
            };
            tokio::select! {
                () = stop => {}
                () = following => {}
            }
            drop(stay);
            if tokio::time::timeout(LEAVING, idle.closed()).await.is_err() {
                tracing::warn!(%id, "a client of the region group is not reading its response");
            }
        }
    }

    /// Returns the in-process way to the API that serves all these groups.
    pub fn local_api(&self) -> LocalApi {
        self.0.local.clone()
    }

    /// The guest of this number, if it is served here.
    pub(crate) fn get(&self, id: GroupId) -> Option<HostedRegion> {
        self.all().get(&id).cloned()
    }

    /// Lets guests in under this group, until the result is dropped.
    pub(crate) fn open(&self, global: Arc<dyn Consensus>) -> Open {
        self.0.global.send_replace(Some(global));
        Open(self.clone())
    }

    async fn global(&self) -> Arc<dyn Consensus> {
        let mut global = self.0.global.subscribe();
        loop {
            let known = global.current_and_update();
            if let Some(known) = known {
                return known;
            }
            // The sender is a part of `self`, so this cannot fail.
            let _ = global.changed().await;
        }
    }

    fn all(&self) -> MutexGuard<'_, BTreeMap<GroupId, HostedRegion>> {
        self.0.guests.lock()
    }
}

fn services(context: &Context, heir: Arc<RbacSync>) -> Services {
    let Deps { agreement, offline, .. } = &context.deps;
    let access = AccessLayer::new(Arc::clone(agreement), Arc::clone(offline), Some(heir));
    let bounded = IntakeLayer::default().layer(routes(context).prepare());
    let marked = StalenessLayer(Arc::clone(agreement)).layer(ExplainLayer.layer(bounded));
    BoxCloneSyncService::new(access.layer(marked))
}

/// While it lives, the global group's API is served.
pub(crate) struct Open(RegionRouter);

impl Drop for Open {
    fn drop(&mut self) {
        self.0.0.global.send_replace(None);
    }
}

/// While it lives, a guest is served.
struct RegionRegistration {
    guests: RegionRouter,
    id: GroupId,
    closing: CancellationToken,
}

impl Drop for RegionRegistration {
    fn drop(&mut self) {
        self.guests.all().remove(&self.id);
        self.closing.cancel();
    }
}
