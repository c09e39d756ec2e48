//! The shared console, which an agent serves over TLS and which acts as the signed-in user.
//!
//! | danger | guard |
//! |---|---|
//! | another site makes the browser send a form | `Origin` must be the console's URL |
//! | a script or another host reads or sets the session | the cookie is `HttpOnly`, `Secure` and `__Host-` |
//! | a user is signed in as someone else | the callback needs the cookie of the browser that started it |
//! | a link leads elsewhere after signing in | redirects start with the console's origin |
//! | visitors use up memory | nothing is stored before a user has signed in |
//!
//! Sessions are local to the agent, so signing in needs no quorum. A browser whose session the agent
//! does not know signs in again, and returns to its page or form.

mod sessions;
mod sign_in;
#[cfg(test)]
mod tests;

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use axum::body::{Body, to_bytes};
use axum::extract::Request;
use axum::http::header::{REFRESH, SET_COOKIE, STRICT_TRANSPORT_SECURITY};
use axum::http::request::Parts;
use axum::http::{HeaderValue, Method, StatusCode};
use axum::response::{IntoResponse as _, Redirect, Response};
use holdfast_oidc::{ClaimNames, Client, Provider};
use holdfast_state::Actor;
use holdfast_wire::pb::metadata::GROUPS_NOTE_METADATA;
use tokio::sync::Semaphore;
use tokio::time::timeout;
use tonic::metadata::{MetadataMap, MetadataValue};

use self::sessions::Sessions;
use self::sign_in::{MAX_TARGET, Notice, Prompt};
use crate::actions::unsent_link;
use crate::app::{FORM_BYTES, Pages, Viewer, asset};
use crate::browser::{cookies, is_from_origin, secured};
use crate::console_url::ConsoleUrl;
use crate::query::Query;

/// The cookie with the id of the session.
const SESSION_COOKIE: &str = "__Host-holdfast-session";
/// The most requests that wait for the identity provider at once.
const SIGN_INS_AT_ONCE: usize = 8;
/// The time limit from the head of a request to the head of its response.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(60);

/// How users sign in to a shared console.
#[derive(Debug, Clone)]
pub struct SignInConfig {
    /// The URL at which browsers reach the console.
    pub url: ConsoleUrl,
    /// The identity provider.
    pub provider: Arc<Provider>,
    /// The console's client at the provider.
    pub client: Client,
    /// The claims that identify a user.
    pub claims: ClaimNames,
    /// The time after which a user must sign in again.
    pub session_lifetime: Duration,
}

/// Returns the metadata with which API requests act as a user. Errors: why they cannot.
type ActAs = dyn Fn(&Actor) -> Result<MetadataMap, String> + Send + Sync;

/// A console for all users of an identity provider.
pub struct SharedConsole {
    config: SignInConfig,
    pages: Pages,
    act_as: Box<ActAs>,
    sessions: Sessions,
    sign_ins: Semaphore,
}

impl fmt::Debug for SharedConsole {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("SharedConsole").field("config", &self.config).finish_non_exhaustive()
    }
}

impl SharedConsole {
    /// Creates a console without sessions.
    ///
    /// `act_as` returns the metadata with which API requests act as a user, or why they cannot.
    pub fn new(
        config: SignInConfig,
        pages: Pages,
        act_as: impl Fn(&Actor) -> Result<MetadataMap, String> + Send + Sync + 'static,
    ) -> Self {
        let sessions = Sessions::new(config.session_lifetime);
        let sign_ins = Semaphore::new(SIGN_INS_AT_ONCE);
        Self { config, pages, act_as: Box::new(act_as), sessions, sign_ins }
    }

    /// Responds to any request.
    pub async fn respond(&self, request: Request) -> Response {
        let late = "The request timed out. If it was a change, check whether it was made.";
        let response = timeout(REQUEST_TIMEOUT, self.route(request)).await;
        let response =
            response.unwrap_or_else(|_| (StatusCode::GATEWAY_TIMEOUT, late).into_response());
        let mut response = secured(response);
        let only_tls = HeaderValue::from_static("max-age=31536000");
        response.headers_mut().insert(STRICT_TRANSPORT_SECURITY, only_tls);
        response
    }

    async fn route(&self, request: Request) -> Response {
        let (head, body) = request.into_parts();
        let origin = self.config.url.origin();
        // A GET changes nothing, and may end a chain of redirects that started at the provider.
        if head.method != Method::GET && !is_from_origin(&head.method, &head.headers, origin) {
            let why = format!("The console accepts requests only from its own pages at {origin}.");
            return (StatusCode::FORBIDDEN, why).into_response();
        }
        let page = head.uri.path().trim_start_matches('/').to_owned();
        match (&head.method, page.as_str()) {
            (&Method::GET, sign_in::CALLBACK) => return self.finish_sign_in(&head).await,
            (&Method::GET, "auth/sign-in") => return self.start_sign_in("/", Prompt::Always).await,
            (&Method::GET, "auth/signed-out") => return Notice::signed_out().into_response(),
            (&Method::POST, "auth/sign-out") => return self.sign_out(&head),
            _ => {}
        }
        // Dashboards link to `/open/PAGE`, which `holdfast ui` needs.
        if let Some(linked) = target(&head).strip_prefix("/open/") {
            return Redirect::to(&self.url(linked)).into_response();
        }
        if let Some(file) = asset(&page) {
            return file;
        }
        let user = cookies(&head.headers, SESSION_COOKIE).find_map(|id| self.sessions.user(id));
        let Some(user) = user else { return self.without_session(&head, body).await };
        match (self.act_as)(&user.actor) {
            Ok(mut metadata) => {
                let note = MetadataValue::from_bytes(user.groups_note.as_bytes());
                metadata.insert_bin(GROUPS_NOTE_METADATA, note);
                let viewer = Viewer { metadata, can_sign_out: true };
                self.pages.respond(&viewer, &page, Request::from_parts(head, body)).await
            }
            Err(why) => Notice::failure(StatusCode::SERVICE_UNAVAILABLE, &why, "/").into_response(),
        }
    }

    /// Sends a browser to the provider. Scripts cannot follow there, so they reload their page.
    async fn without_session(&self, head: &Parts, body: Body) -> Response {
        let mode = head.headers.get("sec-fetch-mode");
        let is_script =
            head.headers.contains_key("x-holdfast-refresh") || head.uri.path() == "/live";
        if is_script || mode.is_some_and(|mode| mode != "navigate") {
            return Notice::session_expired("/").into_response();
        }
        if head.method == Method::GET {
            return self.start_sign_in(target(head), Prompt::IfNeeded).await;
        }
        let fields = head.uri.query().unwrap_or_default().as_bytes();
        let form = to_bytes(body, FORM_BYTES).await.unwrap_or_default();
        let form = Query::parse(&[fields, &form].join(&b'&'));
        let link = self.url(&unsent_link(form, MAX_TARGET - 1));
        // `form-action 'self'` forbids a form's redirect to the provider, but not a new navigation.
        ([(REFRESH, format!("0; url={link}"))], Notice::session_expired(&link)).into_response()
    }

    fn sign_out(&self, head: &Parts) -> Response {
        cookies(&head.headers, SESSION_COOKIE).for_each(|id| self.sessions.end(id));
        let cookie = [(SET_COOKIE, cookie(SESSION_COOKIE, "", Duration::ZERO))];
        (cookie, Redirect::to("/auth/signed-out")).into_response()
    }
}

/// Returns the path and query of a request.
fn target(head: &Parts) -> &str {
    head.uri.path_and_query().map_or("/", |target| target.as_str())
}

/// Returns the value of a `Set-Cookie` header. With `Strict`, links in alerts would need a sign-in.
fn cookie(name: &str, value: &str, lifetime: Duration) -> String {
    let seconds = lifetime.as_secs();
    format!("{name}={value}; Max-Age={seconds}; Path=/; Secure; HttpOnly; SameSite=Lax")
}
