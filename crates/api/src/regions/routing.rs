//! Brings each request to its group, whatever agent is asked.
//!
//! ```text
//! gate ─▶ which group? ─┬─ the global one ──▶ its services
//!                       ├─ a guest ─────────▶ its services, under the global rights
//!                       └─ another region's ═▶ an agent there, with the caller's identity
//! ```
//!
//! The metadata [`GROUP_METADATA`] names the group. Without it, [`ABOUT_METADATA`] names an object,
//! whose owner answers. Without both, the global group does. A request that was passed on is never
//! passed on again, so none goes round.

mod connections;
mod owner;
mod proxy;

use std::sync::Arc;
use std::task::Poll;
use std::time::Duration;

use futures_util::future::Either;
use holdfast_state::View;
use holdfast_state::regions::registry::{GLOBAL_NAME, RegionGroup};
use holdfast_types::{GroupId, RegionName};
use holdfast_watch::WatchExt as _;
use holdfast_wire::pb::metadata::{
    ABOUT_METADATA, DECLARES_METADATA, GROUP_METADATA, GROUPS_METADATA, LEEWAY_METADATA,
};
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;
use tonic::body::Body;
use tonic::codegen::Service;
use tonic::codegen::http::{HeaderMap, HeaderValue, Request, Response};
use tonic::{Code, Status};
use tower::{Layer, ServiceExt as _};

use self::connections::Lines;
use crate::consensus::{Consensus, freshen};
use crate::node::NodeFacts;
use crate::regions::region_router::RegionRouter;
use crate::server::LayerFuture;
use crate::server::admission::IntakeLayer;
use crate::server::caller::{CALLER_METADATA, patience_in};
use crate::server::context::Context;
use crate::server::refusal::Refusal;

/// Chooses the group of each request.
#[derive(Clone)]
pub(crate) struct RoutingLayer(Arc<Router>);

struct Router {
    global: Arc<dyn Consensus>,
    facts: Arc<dyn NodeFacts>,
    guests: RegionRouter,
    lines: Lines,
    /// Bounds what is passed on, as the services bound what they work on.
    intake: IntakeLayer,
    closing: CancellationToken,
}

/// When the caller wants an answer.
#[derive(Debug, Clone, Copy)]
struct Due(Instant);

impl Due {
    fn left(self) -> Duration {
        self.0.saturating_duration_since(Instant::now())
    }
}

impl RoutingLayer {
    pub(crate) fn new(context: &Context, guests: RegionRouter) -> Self {
        Self(Arc::new(Router {
            global: Arc::clone(&context.deps.agreement),
            facts: Arc::clone(&context.deps.facts),
            guests,
            lines: Lines::new(context.tls.clone()),
            intake: IntakeLayer::default(),
            closing: context.closing.clone(),
        }))
    }
}

impl Router {
    fn view(&self) -> Arc<View> {
        self.global.view().current()
    }

    /// The region group that is to answer; `None` for the global one. Errors: none can.
    async fn choose(&self, headers: &HeaderMap, due: Due) -> Result<Option<RegionGroup>, Refusal> {
        let text = |name| headers.get(name).map(|value| String::from_utf8_lossy(value.as_bytes()));
        let chosen = match (text(GROUP_METADATA), text(ABOUT_METADATA)) {
            (Some(name), _) if name == GLOBAL_NAME => None,
            (Some(name), _) => Some(self.named(&name, due).await?),
            (None, Some(about)) if !headers.contains_key(CALLER_METADATA) => {
                let owner = self.owner(&about, due).await?;
                self.registered(owner)
            }
            (None, _) => None,
        };
        if let Some(service) = text(DECLARES_METADATA) {
            let group = chosen.as_ref().map_or(GroupId::GLOBAL, |group| group.id);
            self.check_alone(&service, group, due).await?;
        }
        Ok(chosen)
    }

    fn registered(&self, id: GroupId) -> Option<RegionGroup> {
        self.view().region_groups.values().find(|group| group.id == id).cloned()
    }

    async fn named(&self, name: &str, due: Due) -> Result<RegionGroup, Refusal> {
        let find = |view: &View| {
            view.region_groups.values().find(|group| group.region.as_str() == name).cloned()
        };
        if let Some(group) = find(&self.view()) {
            return Ok(group);
        }
        freshen(&*self.global, due.left()).await;
        let view = self.view();
        find(&view).ok_or_else(|| {
            let names: Vec<&str> = std::iter::once(GLOBAL_NAME).chain(names(&view)).collect();
            Refusal::new(
                Code::NotFound,
                "UNKNOWN_GROUP",
                format!("there is no group {name:.70?}; the groups are: {}", names.join(", ")),
                "name one of these, or give the region a group with `holdfast region add`",
            )
        })
    }

    async fn ask_region(
        self: &Arc<Self>,
        group: RegionGroup,
        request: Request<Body>,
        due: Due,
    ) -> Response<Body> {
        let name = HeaderValue::from_str(group.region.as_str());
        let mut response = match self.guests.get(group.id) {
            Some(guest) => guest.answer(request).await,
            None if request.headers().contains_key(CALLER_METADATA) => refused(Refusal::new(
                Code::Unavailable,
                "GROUP_UNREACHABLE",
                format!("group {} is not running on {}", group.region, self.facts.identity().name),
                "retry, or ask another agent of that region",
            )),
            None => self.pass_on(group, request, due).await,
        };
        if let Ok(name) = name {
            response.headers_mut().insert(GROUP_METADATA, name);
        }
        response
    }
}

fn names(view: &View) -> impl Iterator<Item = &str> {
    view.region_groups.keys().map(RegionName::as_str)
}

fn with_leeway(mut response: Response<Body>, leeway: Duration) -> Response<Body> {
    if !leeway.is_zero() {
        response.headers_mut().insert(LEEWAY_METADATA, holdfast_types::time::millis(leeway).into());
    }
    response
}

fn refused(refusal: Refusal) -> Response<Body> {
    Status::from(refusal).into_http()
}

impl<S> Layer<S> for RoutingLayer {
    type Service = Routed<S>;

    fn layer(&self, inner: S) -> Routed<S> {
        Routed { global: inner, router: Arc::clone(&self.0) }
    }
}

/// The services of all groups.
#[derive(Clone)]
pub(crate) struct Routed<S> {
    global: S,
    router: Arc<Router>,
}

impl<S> Service<Request<Body>> for Routed<S>
where
    S: Service<Request<Body>, Response = Response<Body>> + Clone + Send + 'static,
    S::Future: Send + 'static,
{
    type Response = Response<Body>;
    type Error = S::Error;
    type Future = LayerFuture<S::Future, S::Error>;

    fn poll_ready(&mut self, context: &mut std::task::Context<'_>) -> Poll<Result<(), S::Error>> {
        self.global.poll_ready(context)
    }

    fn call(&mut self, mut request: Request<Body>) -> Self::Future {
        let is_alone = self.router.global.view().current().region_groups.is_empty();
        let leeway = self.router.global.leeway();
        if is_alone && !request.headers().contains_key(GROUP_METADATA) {
            let answering = self.global.call(request);
            if leeway.is_zero() {
                return Either::Left(answering);
            }
            return Either::Right(Box::pin(
                async move { Ok(with_leeway(answering.await?, leeway)) },
            ));
        }
        let (router, global) = (Arc::clone(&self.router), self.global.clone());
        Either::Right(Box::pin(async move {
            let due = Due(Instant::now() + patience_in(request.headers()));
            let headers = request.headers().clone();
            let chosen = router.choose(&headers, due).await;
            proxy::leave_time(request.headers_mut(), due);
            let mut response = match chosen {
                Ok(None) => router.point_to_owner(global.oneshot(request).await?),
                Ok(Some(group)) => router.ask_region(group, request, due).await,
                Err(refusal) => refused(refusal),
            };
            let all = names(&router.view()).collect::<Vec<_>>().join(",");
            if let Some(all) = HeaderValue::from_str(&all).ok().filter(|all| !all.is_empty()) {
                response.headers_mut().insert(GROUPS_METADATA, all);
            }
            Ok(with_leeway(response, leeway))
        }))
    }
}
