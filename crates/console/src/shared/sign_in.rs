//! Signs a browser in with the code flow.
//!
//! Between the redirect and the callback, a cookie holds the secret of the sign-in and the page
//! that the user wanted. Its name depends on `state`, so several tabs can sign in at once.

use std::time::Duration;

use askama::Template;
use axum::http::StatusCode;
use axum::http::header::SET_COOKIE;
use axum::http::request::Parts;
use axum::response::{AppendHeaders, Html, IntoResponse, Redirect, Response};
use data_encoding::BASE64URL_NOPAD;
use holdfast_oidc::{OidcError, SignInSecrets, random_secret};
use holdfast_state::Actor;

use super::{SESSION_COOKIE, SharedConsole, cookie};
use crate::browser::cookies;
use crate::query::Query;

/// The page to which the provider returns the browser.
pub(super) const CALLBACK: &str = "auth/callback";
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
    link: String,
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
        Self { status, title, text: text.to_owned(), link: link.to_owned() }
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

/// Returns the secrets and the wanted page of the sign-in that this browser has started.
fn started(head: &Parts, state: &str) -> Option<(SignInSecrets, String)> {
    let name = cookie_name(state);
    let (secret, target) = cookies(&head.headers, &name).next()?.split_once('.')?;
    let target = String::from_utf8(BASE64URL_NOPAD.decode(target.as_bytes()).ok()?).ok()?;
    let secrets = SignInSecrets::derive(secret);
    (secrets.state == state).then_some((secrets, target))
}

impl SharedConsole {
    /// Returns the URL of a path with its query, which is on this console whatever the path is.
    pub(super) fn url(&self, target: &str) -> String {
        let is_usable = target.len() <= MAX_TARGET && !target.contains(char::is_control);
        let rest = if is_usable { target.trim_start_matches(['/', '\\']) } else { "" };
        format!("{}/{rest}", self.config.url.origin())
    }

    /// Redirects to the provider; afterwards the browser gets the page at `target`.
    pub(super) async fn start_sign_in(&self, target: &str, prompt: Prompt) -> Response {
        let redirect = self.redirect_to_provider(target, prompt).await;
        redirect.unwrap_or_else(|error| Notice::of_error(&error, &self.url(target)).into_response())
    }

    async fn redirect_to_provider(
        &self,
        target: &str,
        prompt: Prompt,
    ) -> Result<Response, OidcError> {
        let _permit = self.sign_ins.acquire().await;
        let (config, secret) = (&self.config, random_secret()?);
        let (secrets, callback) = (SignInSecrets::derive(&secret), self.url(CALLBACK));
        let mut url =
            config.provider.authorization_url(&config.client, &callback, &secrets).await?;
        if prompt == Prompt::Always {
            url.query_pairs_mut().append_pair("prompt", "login");
        }
        let target = if target.len() <= MAX_TARGET { target } else { "/" };
        let value = format!("{secret}.{}", BASE64URL_NOPAD.encode(target.as_bytes()));
        let cookie = cookie(&cookie_name(&secrets.state), &value, SIGN_IN_TIMEOUT);
        Ok(([(SET_COOKIE, cookie)], Redirect::to(url.as_str())).into_response())
    }

    /// Handles the browser's return from the provider.
    pub(super) async fn finish_sign_in(&self, head: &Parts) -> Response {
        let query = Query::parse(head.uri.query().unwrap_or_default().as_bytes());
        let Some((secrets, target)) = started(head, query.get("state")) else {
            let why = "it took too long, or this browser did not start it; allow cookies, and \
                       try again";
            return Notice::failure(StatusCode::BAD_REQUEST, why, "/").into_response();
        };
        let used = cookie(&cookie_name(&secrets.state), "", Duration::ZERO);
        let (used, target) = (AppendHeaders([(SET_COOKIE, used)]), self.url(&target));
        if query.get("code").is_empty() {
            let error: String = query.get("error").chars().take(MAX_ERROR).collect();
            let why = format!(
                "the identity provider responded {error:?}; ask its admin whether you may use \
                 this application"
            );
            return (used, Notice::failure(StatusCode::FORBIDDEN, &why, &target)).into_response();
        }
        match self.start_session(&secrets, query.get("code")).await {
            Ok(id) => {
                cookies(&head.headers, SESSION_COOKIE).for_each(|old| self.sessions.end(old));
                let session = cookie(SESSION_COOKIE, &id, self.config.session_lifetime);
                let session = AppendHeaders([(SET_COOKIE, session)]);
                (used, session, Redirect::to(&target)).into_response()
            }
            Err(error) => (used, Notice::of_error(&error, &target)).into_response(),
        }
    }

    /// Redeems a code, and returns the id of a new session for its user.
    async fn start_session(
        &self,
        secrets: &SignInSecrets,
        code: &str,
    ) -> Result<String, OidcError> {
        let _permit = self.sign_ins.acquire().await;
        let (config, callback) = (&self.config, self.url(CALLBACK));
        let redeemed =
            config.provider.redeem_code(&config.client, &callback, secrets, code, &config.claims);
        let (identity, id) = (redeemed.await?, random_secret()?);
        tracing::info!(user = identity.name, "a user has signed in to the console");
        let actor = Actor::single_sign_on(&identity.name, &identity.groups);
        self.sessions.start(&id, actor, identity.groups_note);
        Ok(id)
    }
}
