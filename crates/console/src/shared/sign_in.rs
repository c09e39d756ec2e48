//! Signs a browser in with the code flow.
//!
//! Between the redirect and the callback, a cookie holds the secret of the sign-in and the page
//! that the user wanted. Its name depends on `state`, so several tabs can sign in at once.

use std::time::Duration;

use askama::Template;
use axum::http::StatusCode;
use axum::http::header::SET_COOKIE;
use axum::http::request::Parts;
use axum::response::{Html, IntoResponse, Redirect, Response};
use data_encoding::BASE64URL_NOPAD;
use holdfast_oidc::{OidcError, SignInSecrets, random_secret};
use url::form_urlencoded::Serializer;

use super::sessions::cookie_deletion_headers;
use super::{ConsoleIssuer, SharedConsole, cookie, set_cookie_headers};
use crate::browser::cookies;
use crate::query::Query;

/// The page to which the provider returns the browser. A named issuer has one below it.
pub(super) const CALLBACK: &str = "auth/callback";
/// The page that starts a sign-in at the issuer that the user has chosen.
pub(super) const START_SIGN_IN_PATH: &str = "auth/start";
/// The time that a user has to sign in at the provider.
const SIGN_IN_TIMEOUT: Duration = Duration::from_secs(900);
/// The longest link that survives a sign-in. Browsers drop cookies of more than 4 KiB.
pub(super) const MAX_TARGET: usize = 2048;
/// The most characters of a provider's error that a page shows.
const MAX_ERROR: usize = 64;

/// When the provider asks for the user's credentials.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Prompt {
    /// Unless the browser has a session there.
    IfNeeded,
    /// Also then, so that another user can sign in.
    Always,
}

/// A page for a browser without a session.
#[derive(Template)]
#[template(path = "sign_in.html")]
pub(super) struct Notice {
    status: StatusCode,
    title: &'static str,
    text: String,
    /// The label and the URL of each button.
    links: Vec<(String, String)>,
}

impl Notice {
    pub(super) fn signed_out() -> Self {
        let text = "Your session at the identity provider continues until you sign out there.";
        Self::new(StatusCode::OK, "You have signed out", text, "/auth/sign-in")
    }

    pub(super) fn session_expired(link: &str) -> Self {
        let text = "Nothing was changed. Sign in, and try again.";
        Self::new(StatusCode::UNAUTHORIZED, "Your session has expired", text, link)
    }

    pub(super) fn failure(status: StatusCode, why: &str, link: &str) -> Self {
        Self::new(status, "Cannot sign in", &format!("Signing in failed: {why}."), link)
    }

    fn of_error(error: &OidcError, link: &str) -> Self {
        let status =
            if error.temporary { StatusCode::SERVICE_UNAVAILABLE } else { StatusCode::FORBIDDEN };
        Self::failure(status, &error.to_string(), link)
    }

    fn new(status: StatusCode, title: &'static str, text: &str, link: &str) -> Self {
        Self {
            status,
            title,
            text: text.to_owned(),
            links: vec![("Sign in".to_owned(), link.to_owned())],
        }
    }
}

impl IntoResponse for Notice {
    fn into_response(self) -> Response {
        (self.status, Html(self.render().unwrap_or_default())).into_response()
    }
}

fn cookie_name(state: &str) -> String {
    format!("__Host-holdfast-sign-in-{state}")
}

impl ConsoleIssuer {
    fn label(&self) -> &str {
        self.issuer.name().unwrap_or_else(|| self.issuer.provider.issuer())
    }

    fn callback_path(&self) -> String {
        self.issuer.name().map_or_else(|| CALLBACK.to_owned(), |name| format!("{CALLBACK}/{name}"))
    }

    /// Derives parameters that only this issuer's callback accepts.
    fn derive_secrets(&self, secret: &str) -> SignInSecrets {
        SignInSecrets::derive(&format!("{secret}{}", self.issuer.name().unwrap_or_default()))
    }
}

/// Returns the secrets and the wanted page of the sign-in that this browser has started.
fn started(issuer: &ConsoleIssuer, head: &Parts, state: &str) -> Option<(SignInSecrets, String)> {
    let name = cookie_name(state);
    let (secret, target) = cookies(&head.headers, &name).next()?.split_once('.')?;
    let target = String::from_utf8(BASE64URL_NOPAD.decode(target.as_bytes()).ok()?).ok()?;
    let secrets = issuer.derive_secrets(secret);
    (secrets.state == state).then_some((secrets, target))
}

impl SharedConsole {
    /// Returns the URL of a path with its query, which is on this console whatever the path is.
    pub(super) fn url(&self, target: &str) -> String {
        let is_usable = target.len() <= MAX_TARGET && !target.contains(char::is_control);
        let rest = if is_usable { target.trim_start_matches(['/', '\\']) } else { "" };
        format!("{}/{rest}", self.config.url.origin())
    }

    /// Redirects to the only issuer, or offers a choice; afterwards the browser gets `target`.
    pub(super) async fn start_sign_in(&self, target: &str, prompt: Prompt) -> Response {
        if self.config.issuers.len() == 1 {
            return self.start_sign_in_with_issuer(0, target, prompt).await;
        }
        let link = |issuer: &ConsoleIssuer| {
            let mut query = Serializer::new(String::new());
            query.extend_pairs([("issuer", issuer.label()), ("target", target)]);
            if prompt == Prompt::Always {
                query.append_pair("prompt", "login");
            }
            (issuer.label().to_owned(), format!("/{START_SIGN_IN_PATH}?{}", query.finish()))
        };
        let links = self.config.issuers.iter().map(link).collect();
        let text = "Choose your identity provider.".to_owned();
        Notice { status: StatusCode::UNAUTHORIZED, title: "Sign in", text, links }.into_response()
    }

    /// Handles a link of the page that offers the issuers.
    pub(super) async fn handle_issuer_choice(&self, head: &Parts) -> Response {
        let query = Query::parse(head.uri.query().unwrap_or_default().as_bytes());
        let prompt = if query.get("prompt") == "login" { Prompt::Always } else { Prompt::IfNeeded };
        let chosen = self.config.issuers.iter().position(|it| it.label() == query.get("issuer"));
        match chosen {
            Some(index) => self.start_sign_in_with_issuer(index, query.get("target"), prompt).await,
            None => self.start_sign_in(query.get("target"), prompt).await,
        }
    }

    async fn start_sign_in_with_issuer(
        &self,
        index: usize,
        target: &str,
        prompt: Prompt,
    ) -> Response {
        let _permit = self.sign_ins[index].acquire().await;
        let redirect = self.redirect_to_provider(&self.config.issuers[index], target, prompt).await;
        redirect.unwrap_or_else(|error| Notice::of_error(&error, &self.url(target)).into_response())
    }

    async fn redirect_to_provider(
        &self,
        chosen: &ConsoleIssuer,
        target: &str,
        prompt: Prompt,
    ) -> Result<Response, OidcError> {
        let secret = random_secret()?;
        let secrets = chosen.derive_secrets(&secret);
        let callback = self.url(&chosen.callback_path());
        let mut url = chosen.issuer.authorization_url(&chosen.client, &callback, &secrets).await?;
        if prompt == Prompt::Always {
            url.query_pairs_mut().append_pair("prompt", "login");
        }
        let target = if target.len() <= MAX_TARGET { target } else { "/" };
        let value = format!("{secret}.{}", BASE64URL_NOPAD.encode(target.as_bytes()));
        let cookie = cookie(&cookie_name(&secrets.state), &value, SIGN_IN_TIMEOUT);
        Ok(([(SET_COOKIE, cookie)], Redirect::to(url.as_str())).into_response())
    }

    /// Handles the browser's return from the provider.
    pub(super) async fn finish_sign_in(&self, head: &Parts, page: &str) -> Response {
        let Some(index) = self.config.issuers.iter().position(|it| it.callback_path() == page)
        else {
            let why =
                "this agent does not know the issuer; give all agents the same [oidc] section";
            return Notice::failure(StatusCode::NOT_FOUND, why, "/").into_response();
        };
        let chosen = &self.config.issuers[index];
        let query = Query::parse(head.uri.query().unwrap_or_default().as_bytes());
        let Some((secrets, target)) = started(chosen, head, query.get("state")) else {
            let why = "it took too long, or this browser did not start it; allow cookies, and \
                       try again";
            return Notice::failure(StatusCode::BAD_REQUEST, why, "/").into_response();
        };
        let used = cookie(&cookie_name(&secrets.state), "", Duration::ZERO);
        let used = [(SET_COOKIE, used)];
        let target = self.url(&target);
        if query.get("code").is_empty() {
            let error: String = query.get("error").chars().take(MAX_ERROR).collect();
            let why = format!(
                "the identity provider responded {error:?}; ask its admin whether you may use \
                 this application"
            );
            return (used, Notice::failure(StatusCode::FORBIDDEN, &why, &target)).into_response();
        }
        let ConsoleIssuer { issuer, client } = chosen;
        let permit = self.sign_ins[index].acquire().await;
        let identity =
            issuer.redeem_code(client, &self.url(page), &secrets, query.get("code")).await;
        drop(permit);
        match identity.and_then(|identity| self.start_session(issuer, &identity)) {
            Ok(mut parts) => {
                self.end_session(&head.headers).await;
                parts.extend(cookie_deletion_headers(&head.headers, parts.len()));
                (used, set_cookie_headers(parts), Redirect::to(&target)).into_response()
            }
            Err(error) => (used, Notice::of_error(&error, &target)).into_response(),
        }
    }
}
