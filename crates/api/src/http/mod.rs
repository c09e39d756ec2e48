//! The HTTP API: the gRPC methods as JSON, Alertmanager v2, deployment reports from CI, calendars,
//! and acknowledgements from PagerDuty and Slack.
//!
//! ```text
//! scripts ══TLS══▶ port ─▶ token ─▶ json_api ─▶ gateway ─▶ the gRPC server
//! Prometheus, amtool, Karma ══TLS══▶ port ─▶ token ─▶ rate ─▶ post_alerts
//!                                                      ├────▶ silences
//!                                                      └────▶ alerts, silence_list, status ◀─ View
//! CI ══TLS══▶ port ─▶ token ─▶ rate ─▶ changes, change_events ─▶ Command::ReportChange
//! CI ══TLS══▶ port ─▶ token ─▶ rate ─▶ deploy_gate ◀─ View
//! calendars ══TLS══▶ port ─▶ token ─▶ rate ─▶ calendar ◀─ View
//! PagerDuty, Slack ══TLS══▶ port ─▶ signature ─▶ acknowledge ─▶ Command::AcknowledgeAlert
//! ```
//!
//! Every agent answers reads from its own view, and changes go through the log. So callers may name
//! one agent or all of them.
//!
//! Invariants: everything but the liveness check and the OpenAPI document requires a token or a
//! signature. The number, size and duration of requests are bounded.

mod acknowledge;
mod alertmanager_status;
mod alerts;
mod auth;
mod calendar;
mod change_events;
mod changes;
pub(crate) mod connection_deadline;
mod deploy_gate;
mod error;
pub(crate) mod json_api;
pub(crate) mod listener;
mod post_alerts;
mod query;
mod silence_list;
mod silences;

use std::sync::Arc;
use std::time::Duration;

use axum::Router;
use axum::extract::{ConnectInfo, DefaultBodyLimit, Request, State};
use axum::middleware::{Next, from_fn_with_state};
use axum::response::{IntoResponse as _, Response};
use axum::routing::{get, post};
use holdfast_ops::resource::Verb;
use holdfast_state::access::rbac::Ask;
use holdfast_state::{Command, View};
use holdfast_types::seam::Clock;
use holdfast_types::{RequestId, Timestamp};
use holdfast_watch::WatchExt as _;
use holdfast_wire::command::Proposal;
use holdfast_wire::tls::ServerTls;
use tokio::net::TcpListener;
use tokio::runtime::Handle;
use tokio::sync::Semaphore;
use tokio::time::{Instant, timeout};
use tokio_util::sync::CancellationToken;

pub use auth::CallerToken;

use crate::audit::attester::Attester;
use crate::consensus::Consensus;
use crate::node::NodeFacts;
use crate::server::ApiServerError;
use crate::server::bearer::{api_token_actor, is_api_token};
use crate::server::rate_limit::{Limiter, Rate};
use crate::server::refusal::Refusal;
use crate::server::staleness;
use auth::{Caller, Callers};
use connection_deadline::ConnectionDeadline;
use error::Problem;
use listener::HttpListener;

/// The most bytes of a request's body.
const MOST_BYTES: usize = 2 * 1024 * 1024;
/// The most requests of known programs that are worked on at once; each may take as many bytes.
const MOST_AT_ONCE: usize = 32;
/// The most requests at once whose body proves who calls: signed ones, and PagerDuty's events.
///
/// Anybody can begin one, because the proof is checked last. So they have their own places.
const MOST_SIGNED: usize = 8;
/// The time for a request, from its head to the answer.
const PATIENCE: Duration = Duration::from_secs(10);
/// The time for the group to agree on one change.
const AGREED_WITHIN: Duration = Duration::from_secs(5);
/// The requests of one caller: per second in the long run, and in one burst.
const RATE: Rate = Rate { per_second: 50, burst: 500 };

/// How calls from outside are served.
#[derive(Default)]
pub struct CallsConfig {
    /// The certificate that callers see. Clear text if absent, on loopback alone.
    pub tls: Option<ServerTls>,
    /// Who may call.
    pub callers: Vec<CallerToken>,
    /// Secret of the PagerDuty webhook that tells of acknowledgements.
    pub pagerduty: Option<String>,
    /// Signing secret of the Slack app whose buttons acknowledge alerts.
    pub slack: Option<String>,
    /// Where the gateway reads and writes JSON; the current runtime if absent.
    pub gateway_runtime: Option<Handle>,
}

impl std::fmt::Debug for CallsConfig {
    /// Without the secrets.
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("CallsConfig").field("callers", &self.callers).finish_non_exhaustive()
    }
}

/// What calls are served from.
#[derive(Clone)]
pub struct CallsDeps {
    /// The group.
    pub agreement: Arc<dyn Consensus>,
    /// Facts about the node.
    pub facts: Arc<dyn NodeFacts>,
    /// Wall time, from which alerts last for as long as their reports hold.
    pub clock: Arc<dyn Clock>,
    /// The region groups of this agent, whose alerts are acknowledged here too.
    pub guests: crate::RegionRouter,
}

impl std::fmt::Debug for CallsDeps {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("CallsDeps").finish_non_exhaustive()
    }
}

/// What every handler has.
struct Calls {
    deps: CallsDeps,
    attester: Attester,
    callers: Callers,
    limiter: Limiter,
    pagerduty: Option<String>,
    slack: Option<String>,
}

/// Serves calls from outside until `shutdown`. Errors: clear text on an address that others reach.
pub async fn serve_calls(
    listener: TcpListener,
    config: CallsConfig,
    deps: CallsDeps,
    shutdown: impl Future<Output = ()> + Send + 'static,
) -> Result<(), ApiServerError> {
    let address = listener.local_addr().map_err(ApiServerError::Listener)?;
    let CallsConfig { tls, callers, pagerduty, slack, gateway_runtime } = config;
    if tls.is_none() && !address.ip().is_loopback() {
        return Err(ApiServerError::ClearText(address));
    }
    let calls = Arc::new(Calls {
        attester: Attester::new(deps.agreement.clone(), deps.facts.identity().name, None),
        deps,
        callers: Callers(callers),
        limiter: Limiter::new(RATE),
        pagerduty,
        slack,
    });
    let closing = CancellationToken::new();
    let json_api = json_api::routes(
        calls.deps.guests.local_api(),
        calls.attester.clone(),
        gateway_runtime.unwrap_or_else(Handle::current),
        closing.clone(),
    );
    let routes =
        routes(&calls).merge(json_api).into_make_service_with_connect_info::<ConnectionDeadline>();
    let served = axum::serve(HttpListener::new(listener, address, tls), routes);
    let stop = async move {
        shutdown.await;
        closing.cancel();
    };
    let ended = served.with_graceful_shutdown(stop).await;
    ended.map_err(ApiServerError::Listener)
}

fn routes(calls: &Arc<Calls>) -> Router {
    let known = Router::new()
        .route("/api/v2/alerts", get(alerts::list).post(post_alerts::take))
        .route("/api/v2/alerts/groups", get(alerts::groups_of))
        .route("/api/v2/silences", get(silence_list::list).post(silences::declare))
        .route("/api/v2/silence/{id}", get(silence_list::show).delete(silences::end))
        .route("/api/v2/status", get(alertmanager_status::status))
        .route("/api/v2/receivers", get(alertmanager_status::receivers))
        .route("/metrics", get(alertmanager_status::metrics))
        .route("/changes", post(changes::take))
        .route("/gate", get(deploy_gate::check).post(deploy_gate::check))
        .route(calendar::PATH, get(calendar::feed))
        .layer(from_fn_with_state(calls.clone(), identify))
        .layer(from_fn_with_state(Arc::new(Semaphore::new(MOST_AT_ONCE)), admit));
    // The body of these proves who calls.
    let signed = Router::new()
        .route("/acknowledge/pagerduty", post(acknowledge::pagerduty))
        .route("/acknowledge/slack", post(acknowledge::slack))
        .route("/v2/change/enqueue", post(change_events::enqueue))
        .layer(from_fn_with_state(Arc::new(Semaphore::new(MOST_SIGNED)), admit));
    known
        .merge(signed)
        .layer(DefaultBodyLimit::max(MOST_BYTES))
        .route("/-/healthy", get(|| async { "OK" }))
        .route("/-/ready", get(alertmanager_status::ready))
        .fallback(|| async { Problem::unknown_path() })
        .with_state(calls.clone())
}

/// Lets a request in if there is room, and ends one that takes too long.
async fn admit(State(places): State<Arc<Semaphore>>, request: Request, next: Next) -> Response {
    let Ok(_place) = places.try_acquire() else { return Problem::busy().into_response() };
    let answered = timeout(PATIENCE, next.run(request)).await;
    answered.unwrap_or_else(|_| Problem::late().into_response())
}

/// Finds out who calls, before the body of the request is read.
async fn identify(State(calls): State<Arc<Calls>>, mut request: Request, next: Next) -> Response {
    let token = match calendar::token(request.uri()) {
        Some(token) => Ok(token.into_bytes()),
        None => auth::token_of(request.headers()),
    };
    let caller = match token.and_then(|token| calls.caller(&token)) {
        Ok(caller) => caller,
        Err(problem) => {
            calls.attester.turned_away("a request to listen.calls has a missing or unknown token");
            return problem.into_response();
        }
    };
    if let Some(ConnectInfo(stay)) = request.extensions().get::<ConnectInfo<ConnectionDeadline>>() {
        stay.prolong();
    }
    if calls.limiter.take(&caller.0.name, Instant::now()).is_err() {
        return Problem::busy().into_response();
    }
    request.extensions_mut().insert(caller);
    let mut response = next.run(request).await;
    staleness::mark(&*calls.deps.agreement, response.headers_mut());
    response
}

impl Calls {
    /// Returns the caller that has a token of `secrets.tokens`, or an API token.
    fn caller(&self, token: &[u8]) -> Result<Caller, Problem> {
        self.callers.with(token).or_else(|unknown| {
            let token = str::from_utf8(token).ok().filter(|it| is_api_token(it)).ok_or(unknown)?;
            Ok(Caller(api_token_actor(&*self.deps.agreement, token)?))
        })
    }

    /// Returns the view of this agent. Errors: the caller may not read everything.
    fn view_for(&self, caller: &Caller) -> Result<Arc<View>, Problem> {
        self.view_of(caller, None)
    }

    /// Likewise, for an answer about one service if it is given.
    fn view_of(
        &self,
        caller: &Caller,
        service: Option<&holdfast_types::ServiceId>,
    ) -> Result<Arc<View>, Problem> {
        let view = self.latest();
        let ask = match service {
            Some(id) => Ask::new(Verb::Read, "service", id),
            None => view.rights.to_read_all(&caller.0),
        };
        let denied = |why| self.attester.refusal(&caller.0, "read (listen.calls)", why);
        view.rights.require(&caller.0, &ask).map_err(denied)?;
        Ok(view)
    }

    /// Returns the present time, which is not before that of the group.
    fn now(&self, view: &View) -> Timestamp {
        self.deps.clock.now().max(view.answers.at)
    }

    fn latest(&self) -> Arc<View> {
        self.deps.agreement.view().current()
    }

    /// Has the group agree on a command. Errors: it refuses the command, or does not decide.
    async fn change(
        &self,
        caller: &Caller,
        request_id: Option<RequestId>,
        command: Command,
    ) -> Result<(), Problem> {
        let proposal = Proposal { request_id, actor: caller.0.clone(), command, digest: None };
        agree(&*self.deps.agreement, proposal).await
    }
}

async fn agree(group: &dyn Consensus, proposal: Proposal) -> Result<(), Problem> {
    let outcome = group.propose(proposal, AGREED_WITHIN).await?;
    outcome.result.map_err(Refusal::from)?;
    Ok(())
}
