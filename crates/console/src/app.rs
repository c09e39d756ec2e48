//! The seam between the pages and the servers that host them.
//!
//! A host authenticates the request, checks its origin and sets the security headers. Then it calls
//! [`Pages::respond`] with the [`Viewer`].

use std::fmt;
use std::sync::Arc;

use axum::body::to_bytes;
use axum::extract::Request;
use axum::http::header::CONTENT_TYPE;
use axum::http::{Method, StatusCode};
use axum::response::{IntoResponse as _, Response};
use tokio::sync::Semaphore;
use tonic::metadata::MetadataMap;
use tonic::transport::Channel;

use crate::audit_cache::AuditCache;
use crate::live::Live;
use crate::pulse::AgentChooser;
use crate::query::Query;
use crate::receipts::Receipts;
use crate::sealing::Sealer;
use crate::visit::Visit;
use crate::{Grafana, actions, diagnostics, pages};

/// Most pages that are rendered at once; further ones wait.
const PAGES_AT_ONCE: usize = 8;
/// Most changes that are planned at once. They do not wait for pages.
const CHANGES_AT_ONCE: usize = 8;
/// Most bytes of a form.
pub(crate) const FORM_BYTES: usize = 16 * 1024;

/// Files that pages need: name, type and content.
const ASSETS: [(&str, &str, &str); 3] = [
    ("console.css", "text/css; charset=utf-8", include_str!("../assets/console.css")),
    ("console.js", "text/javascript; charset=utf-8", include_str!("../assets/console.js")),
    ("icon.svg", "image/svg+xml", include_str!("../assets/icon.svg")),
];

/// The agents that pages read from.
pub trait Agents: Send + Sync + 'static {
    /// Returns a channel to each agent that may be asked. It is called for every page.
    fn channels(&self) -> Vec<Channel>;

    /// Returns a channel to the member with this API address, if the host can reach members directly.
    fn member(&self, _api_address: &str) -> Option<Channel> {
        None
    }
}

impl Agents for Channel {
    fn channels(&self) -> Vec<Channel> {
        vec![self.clone()]
    }
}

/// The user who requests a page.
#[derive(Debug, Clone, Default)]
pub struct Viewer {
    /// Copied into each API request. A `holdfast-group` in it limits the pages to that group.
    pub metadata: MetadataMap,
    /// Whether pages offer to sign out.
    pub can_sign_out: bool,
}

/// All pages of the console.
#[derive(Clone)]
pub struct Pages(Arc<Shared>);

/// What all requests use.
pub(crate) struct Shared {
    pub chooser: Arc<AgentChooser>,
    pub grafana: Option<Grafana>,
    pub audit: AuditCache,
    pub receipts: Receipts,
    pub diagnostics: diagnostics::DiagnosticsRunner,
    sealer: Arc<Sealer>,
    live: Arc<Live>,
    pages: Semaphore,
    changes: Semaphore,
}

impl Pages {
    /// Creates the pages. With `grafana`, they link to its dashboards.
    pub fn new(agents: Arc<dyn Agents>, grafana: Option<Grafana>) -> Self {
        Self::with_session_keys(agents, grafana, Vec::new)
    }

    /// Creates pages whose sessions and links work at every host that has the same keys.
    ///
    /// `keys` returns the current ones: the first seals, and all open. While there is none, a
    /// random key of this process is used.
    pub fn with_session_keys(
        agents: Arc<dyn Agents>,
        grafana: Option<Grafana>,
        keys: impl Fn() -> Vec<[u8; 32]> + Send + Sync + 'static,
    ) -> Self {
        let sealer = Arc::new(Sealer::new(keys));
        let chooser = Arc::new(AgentChooser::new(agents));
        Self(Arc::new(Shared {
            live: Arc::new(Live::new(Arc::clone(&chooser))),
            chooser,
            grafana,
            audit: AuditCache::default(),
            diagnostics: diagnostics::DiagnosticsRunner::default(),
            receipts: Receipts::new(Arc::clone(&sealer)),
            sealer,
            pages: Semaphore::new(PAGES_AT_ONCE),
            changes: Semaphore::new(CHANGES_AT_ONCE),
        }))
    }

    pub(crate) fn sealer(&self) -> &Sealer {
        &self.0.sealer
    }

    /// Responds to a request for `page`, the path below the console's root without a leading slash.
    pub async fn respond(&self, viewer: &Viewer, page: &str, request: Request) -> Response {
        let (request, body) = request.into_parts();
        let fields = request.uri.query().unwrap_or_default().as_bytes();
        let is_refresh = request.headers.contains_key("x-holdfast-refresh");
        match (request.method, page) {
            (Method::GET, "live") => self.0.live.listen(viewer).await,
            (Method::GET, _) => match asset(page) {
                Some(file) => file,
                None => self.show(viewer, page, Query::parse(fields), is_refresh).await,
            },
            (Method::POST, "change") => match to_bytes(body, FORM_BYTES).await {
                Ok(form) => self.submit(viewer, Query::parse(&[fields, &form].join(&b'&'))).await,
                Err(_) => {
                    let why = "The form is too large, so nothing was changed. Shorten the text and \
                               try again.";
                    (StatusCode::PAYLOAD_TOO_LARGE, why).into_response()
                }
            },
            _ => StatusCode::METHOD_NOT_ALLOWED.into_response(),
        }
    }

    async fn show(&self, viewer: &Viewer, page: &str, query: Query, is_refresh: bool) -> Response {
        // A form must not queue behind the live updates of an outage.
        let queue = if page == "change" { &self.0.changes } else { &self.0.pages };
        let _turn = queue.acquire().await;
        match Visit::begin(&self.0, viewer, page, query).await {
            Ok(mut visit) => {
                visit.is_refresh = is_refresh;
                visit.finish(pages::show(&visit).await).await
            }
            Err(response) => *response,
        }
    }

    async fn submit(&self, viewer: &Viewer, form: Query) -> Response {
        let turn = self.0.changes.acquire().await.ok();
        match Visit::begin(&self.0, viewer, "change", form).await {
            Ok(visit) => actions::submit(visit, turn).await,
            Err(response) => *response,
        }
    }
}

impl fmt::Debug for Pages {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Pages").field("grafana", &self.0.grafana).finish_non_exhaustive()
    }
}

/// Returns a static file. These say nothing about the cluster, so they need no viewer.
pub fn asset(name: &str) -> Option<Response> {
    let (_, kind, content) = ASSETS.into_iter().find(|asset| asset.0 == name)?;
    Some(([(CONTENT_TYPE, kind)], content).into_response())
}
