//! The shared console, which an agent serves over TLS and which acts as the signed-in user.
//!
//! | danger | guard |
//! |---|---|
//! | another site makes the browser send a form | `Origin` must be the console's URL |
//! | a script or another host reads or sets the session | the cookie is `HttpOnly`, `Secure` and `__Host-` |
//! | a user is signed in as someone else | the callback needs the cookie of the browser that started it |
//! | a link leads elsewhere after signing in | redirects start with the console's origin |
//! | one issuer obtains the code of another | each has its own callback, to which `state` is bound |
//! | visitors use up memory | only sign-outs are stored |
//!
//! The browser keeps its session in a sealed cookie, so any agent can serve it without a quorum. A
//! browser without a session signs in, and returns to its page or form.

mod sessions;
mod sign_in;
mod sign_out;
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
use axum::response::{AppendHeaders, IntoResponse as _, IntoResponseParts, Redirect, Response};
use holdfast_oidc::{Client, Issuer};
use holdfast_wire::pb::metadata::GROUPS_NOTE_METADATA;
use tokio::sync::Semaphore;
use tokio::time::timeout;
use tonic::metadata::MetadataValue;

pub use self::sessions::{Session, SessionBackend};
use self::sign_in::{MAX_TARGET, Notice, Prompt};
use self::sign_out::EndedSessions;
use crate::actions::unsent_link;
use crate::app::{FORM_BYTES, Pages, Viewer, asset};
use crate::browser::{is_from_origin, secured};
use crate::console_url::ConsoleUrl;
use crate::query::Query;

/// The most requests that wait for one issuer at once.
const SIGN_INS_AT_ONCE: usize = 8;
/// The time limit from the head of a request to the head of its response.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(60);

/// The configuration of a shared console.
#[derive(Debug, Clone)]
pub struct SharedConsoleConfig {
    /// The URL at which browsers reach the console.
    pub url: ConsoleUrl,
    /// The issuers at which users can sign in.
    pub issuers: Vec<ConsoleIssuer>,
    /// The time after which a user must sign in again.
    pub session_lifetime: Duration,
}

/// An issuer for people, with the console's client there.
#[derive(Debug, Clone)]
pub struct ConsoleIssuer {
    /// The issuer.
    pub issuer: Issuer,
    /// The console's client.
    pub client: Client,
}

/// A console for all users of single sign-on.
pub struct SharedConsole {
    config: SharedConsoleConfig,
    pages: Pages,
    host: Arc<dyn SessionBackend>,
    signed_out: EndedSessions,
    /// A queue for each issuer, so that one that is down does not delay the others.
    sign_ins: Vec<Semaphore>,
}

impl fmt::Debug for SharedConsole {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("SharedConsole").field("config", &self.config).finish_non_exhaustive()
    }
}

impl SharedConsole {
    /// Creates a console whose sessions are sealed with the keys of `pages`.
    pub fn with_session_backend(
        config: SharedConsoleConfig,
        pages: Pages,
        host: Arc<dyn SessionBackend>,
    ) -> Self {
        let sign_ins = config.issuers.iter().map(|_| Semaphore::new(SIGN_INS_AT_ONCE)).collect();
        Self { config, pages, host, signed_out: EndedSessions::default(), sign_ins }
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
            (&Method::GET, page) if page.starts_with(sign_in::CALLBACK) => {
                return self.finish_sign_in(&head, page).await;
            }
            (&Method::GET, "auth/sign-in") => return self.start_sign_in("/", Prompt::Always).await,
            (&Method::GET, sign_in::START_SIGN_IN_PATH) => {
                return self.handle_issuer_choice(&head).await;
            }
            (&Method::GET, "auth/signed-out") => return Notice::signed_out().into_response(),
            (&Method::POST, "auth/sign-out") => return self.sign_out(&head.headers).await,
            _ => {}
        }
        // Dashboards link to `/open/PAGE`, which `holdfast ui` needs.
        if let Some(linked) = target(&head).strip_prefix("/open/") {
            return Redirect::to(&self.url(linked)).into_response();
        }
        if let Some(file) = asset(&page) {
            return file;
        }
        let Some(session) = self.session(&head.headers) else {
            return self.without_session(&head, body).await;
        };
        match self.host.impersonation_metadata(&session.user()) {
            Ok(mut metadata) => {
                let note = MetadataValue::from_bytes(session.groups_note.as_bytes());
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

fn set_cookie_headers(values: Vec<String>) -> impl IntoResponseParts {
    AppendHeaders(values.into_iter().map(|value| (SET_COOKIE, value)))
}
