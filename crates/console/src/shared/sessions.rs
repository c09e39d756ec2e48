//! The sessions of signed-in browsers, which keep them in sealed cookies.

use std::time::Duration;

use axum::http::HeaderMap;
use futures_util::future::BoxFuture;
use holdfast_oidc::{Identity, Issuer, OidcError};
use holdfast_state::{Actor, ActorKind};
use holdfast_types::Timestamp;
use serde::{Deserialize, Serialize};
use tonic::Status;
use tonic::metadata::MetadataMap;

use super::{SharedConsole, cookie};
use crate::browser::cookies;

/// The cookies with the parts of a session. Most sessions need only the first.
const SESSION_COOKIE_NAMES: [&str; 4] = [
    "__Host-holdfast-session",
    "__Host-holdfast-session-2",
    "__Host-holdfast-session-3",
    "__Host-holdfast-session-4",
];
/// The most bytes of one part. Browsers drop cookies of more than 4 KiB.
const PART_BYTES: usize = 3900;
/// The size up to which a session also keeps groups that no binding names yet. Proxies commonly
/// limit the head of a response to 4 KiB.
const GROUP_BYTES: usize = 1024;

/// What sessions need of the cluster. Only [`Self::end`] may need a quorum.
pub trait SessionBackend: Send + Sync {
    /// Returns the cluster's time.
    fn now(&self) -> Timestamp;

    /// Returns the metadata with which API requests act as a user. Errors: why they cannot.
    fn impersonation_metadata(&self, user: &Actor) -> Result<MetadataMap, String>;

    /// Returns the groups of a user that a binding names.
    fn groups_with_role_bindings(&self, user: &Actor) -> Vec<String>;

    /// Returns `true` if the user has signed out of this session, or was revoked since its start.
    fn has_ended(&self, session: &Session) -> bool;

    /// Ends a session at every agent.
    fn end<'a>(&'a self, session: &'a Session) -> BoxFuture<'a, Result<(), Status>>;
}

/// The session of a user. Its start distinguishes it from the user's other sessions.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Session {
    pub(super) name: String,
    groups: Vec<String>,
    /// What the ID token said about groups, which explains why no binding matches.
    pub(super) groups_note: String,
    /// When the user signed in.
    pub started_at: Timestamp,
    /// When the session expires.
    pub expires_at: Timestamp,
}

impl Session {
    /// Returns the signed-in user.
    pub fn user(&self) -> Actor {
        Actor { groups: self.groups.clone(), ..Actor::new(ActorKind::Person, self.name.clone()) }
    }
}

/// Returns the bound groups, and as many of the others as fit.
fn user_groups_for_cookie(mut bound: Vec<String>, all: &[String]) -> Vec<String> {
    // JSON adds two quotes and a comma.
    let size = |group: &String| group.len() + 3;
    let mut bytes: usize = bound.iter().map(size).sum();
    for group in all {
        if bytes + size(group) <= GROUP_BYTES && !bound.contains(group) {
            bytes += size(group);
            bound.push(group.clone());
        }
    }
    bound.sort_unstable();
    bound
}

/// Returns the `Set-Cookie` values that delete the parts in a request, except the first `kept`.
pub(super) fn cookie_deletion_headers(headers: &HeaderMap, kept: usize) -> Vec<String> {
    let sent = SESSION_COOKIE_NAMES
        .into_iter()
        .skip(kept)
        .filter(|name| cookies(headers, name).next().is_some());
    sent.map(|name| cookie(name, "", Duration::ZERO)).collect()
}

impl SharedConsole {
    /// Binds a session to this console and to the terms on which its user was admitted.
    fn session_sealing_context(&self, issuer: &Issuer) -> String {
        let config = &issuer.config;
        let terms = serde_json::json!([
            self.config.url.origin(),
            issuer.name(),
            issuer.provider.issuer(),
            config.claims.user,
            config.claims.groups,
            config.require.0,
        ]);
        format!("session {terms}")
    }

    /// Returns the `Set-Cookie` values of a new session. Errors: it is too large.
    pub(super) fn start_session(
        &self,
        issuer: &Issuer,
        identity: &Identity,
    ) -> Result<Vec<String>, OidcError> {
        let user =
            Actor::from_issuer(ActorKind::Person, issuer.name(), &identity.name, &identity.groups);
        let groups =
            user_groups_for_cookie(self.host.groups_with_role_bindings(&user), &user.groups);
        let mut groups_note = identity.groups_note.clone();
        if groups.len() < user.groups.len() {
            groups_note.push_str("; sign in again after one of them gets a role binding");
        }
        let lifetime = self.config.session_lifetime;
        let started_at = self.host.now();
        let expires_at = started_at + lifetime;
        let session = Session { name: user.name, groups, groups_note, started_at, expires_at };
        let sealed = self.pages.sealer().seal(&self.session_sealing_context(issuer), &session);
        if sealed.len() > SESSION_COOKIE_NAMES.len() * PART_BYTES {
            return Err(OidcError {
                problem: format!(
                    "your {} groups with role bindings do not fit into a session cookie",
                    session.groups.len()
                ),
                next_step: "have the identity provider send fewer groups, or use `holdfast ui`"
                    .into(),
                temporary: false,
            });
        }
        tracing::info!(user = session.name, "a user has signed in to the console");
        let parts = sealed.as_bytes().chunks(PART_BYTES).map(String::from_utf8_lossy);
        Ok(SESSION_COOKIE_NAMES
            .into_iter()
            .zip(parts)
            .map(|(name, part)| cookie(name, &part, lifetime))
            .collect())
    }

    /// Returns the session of a request, unless it has expired or ended.
    pub(super) fn session(&self, headers: &HeaderMap) -> Option<Session> {
        let sealed: String = SESSION_COOKIE_NAMES
            .into_iter()
            .map_while(|name| cookies(headers, name).next())
            .collect();
        let mut contexts =
            self.config.issuers.iter().map(|it| self.session_sealing_context(&it.issuer));
        let session: Session =
            contexts.find_map(|context| self.pages.sealer().open(&context, &sealed))?;
        // A lifetime that was shortened since applies too.
        let expires_at = session.expires_at.min(session.started_at + self.config.session_lifetime);
        let has_ended = self.signed_out.contains(&session) || self.host.has_ended(&session);
        (self.host.now() < expires_at && !has_ended).then_some(session)
    }
}
