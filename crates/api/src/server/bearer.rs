//! Authenticates bearer tokens: API tokens from the replicated state, ID tokens through the identity provider.
//!
//! Both checks use only what this agent already knows, so they work without a quorum.

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use data_encoding::BASE64URL_NOPAD;
use holdfast_state::access::api_tokens::StoredApiToken;
use holdfast_state::{Actor, ActorKind};
use holdfast_types::Timestamp;
use holdfast_types::hash::Hash;
use holdfast_types::seam::Clock;
use holdfast_watch::WatchExt as _;
use holdfast_wire::token::random_bytes;
use tonic::{Code, Status};

use crate::consensus::Consensus;
use crate::server::caller::Caller;
use crate::server::refusal::Refusal;

/// The metadata, and the HTTP header, with the token.
pub(crate) const AUTHORIZATION: &str = "authorization";
/// The reason for refusing a token.
pub(crate) const INVALID_TOKEN: &str = "INVALID_TOKEN";
/// An API token is this prefix, its id, `_` and its secret.
const PREFIX: &str = "hft_";
const CREATE_ONE: &str = "create a token with `holdfast token create`";
/// How long a client should wait for this agent to learn of a token or a signing key.
const CATCH_UP: Duration = Duration::from_secs(1);

/// Verifies the ID tokens of single sign-on.
pub trait IdentityProvider: Send + Sync + fmt::Debug {
    /// Returns the user of a token, without blocking. Errors: the token is not accepted.
    fn verify(&self, token: &str) -> Result<VerifiedIdentity, InvalidToken>;

    /// Returns the `www-authenticate` value that tells clients where to sign in.
    fn challenge(&self) -> &str;
}

/// The user of an ID token.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct VerifiedIdentity {
    /// The person or workload.
    pub actor: Actor,
    /// What the token says about groups, which explains why no binding matches.
    pub groups_note: String,
    /// Expiry of the token, at which open streams end.
    pub expires_at: Timestamp,
    /// When the token was issued. A later revocation of its subject ends it.
    pub issued_at: Timestamp,
}

/// Why an ID token is not accepted.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct InvalidToken {
    /// What is wrong.
    pub problem: String,
    /// What the user can do.
    pub next_step: String,
    /// `true` if the same token may be accepted soon, for example once the keys are fetched.
    pub temporary: bool,
}

/// The random part of an API token.
pub(crate) struct TokenSecret(String);

impl TokenSecret {
    pub(crate) fn generate() -> Self {
        let bytes = random_bytes::<32>().expect("the system provides random bytes");
        Self(BASE64URL_NOPAD.encode(&bytes))
    }

    pub(crate) fn digest(&self) -> Hash {
        Hash::of(self.0.as_bytes())
    }

    /// Returns the token as clients send it.
    pub(crate) fn token(&self, id: u64) -> String {
        format!("{PREFIX}{id}_{}", self.0)
    }

    fn parse(token: &str) -> Option<(u64, Self)> {
        let (id, secret) = token.strip_prefix(PREFIX)?.split_once('_')?;
        Some((id.parse().ok()?, Self(secret.to_owned())))
    }
}

/// Returns `true` if a text has the form of an API token.
pub(crate) fn is_api_token(token: &str) -> bool {
    TokenSecret::parse(token).is_some()
}

/// Finds the callers of bearer tokens.
#[derive(Clone)]
pub(crate) struct BearerAuth {
    /// The global group.
    pub(crate) agreement: Arc<dyn Consensus>,
    pub(crate) provider: Option<Arc<dyn IdentityProvider>>,
    pub(crate) clock: Arc<dyn Clock>,
}

impl BearerAuth {
    /// Returns the caller of an `authorization` header. Errors: it has no valid token.
    pub(crate) fn caller(&self, header: &[u8]) -> Result<Caller, Refusal> {
        let parts = std::str::from_utf8(header).ok().and_then(|text| text.split_once(' '));
        let Some((_, token)) = parts.filter(|(scheme, _)| scheme.eq_ignore_ascii_case("bearer"))
        else {
            let next_step = "send the header `Authorization: Bearer TOKEN`";
            return Err(invalid("the authorization header has no bearer token", next_step));
        };
        let token = token.trim();
        match &self.provider {
            Some(provider) if token.matches('.').count() == 2 => {
                let caller = signed_in(&**provider, token)?;
                self.check_revocation(&caller)?;
                Ok(caller)
            }
            _ => api_token_actor(&*self.agreement, token).map(Caller::new),
        }
    }

    /// Errors: the token with which a caller was admitted has since expired or been revoked.
    pub(crate) fn recheck(&self, caller: &Caller) -> Result<(), Refusal> {
        if caller.expires_at.is_some_and(|end| end <= self.clock.now()) {
            return Err(invalid("the ID token has expired", "reconnect with a new token"));
        }
        self.check_revocation(caller)?;
        recheck_api_token(&*self.agreement, &caller.actor)
    }

    /// Errors: the subject of the caller's ID token was revoked after the token was issued.
    pub(crate) fn check_revocation(&self, caller: &Caller) -> Result<(), Refusal> {
        let Some(issued_at) = caller.issued_at else { return Ok(()) };
        if self.agreement.view().current().credentials.is_subject_revoked(&caller.actor, issued_at)
        {
            let problem = format!("the tokens of {} were revoked", caller.actor.name);
            return Err(invalid(
                problem,
                "sign out at the identity provider, then run `holdfast login`",
            ));
        }
        Ok(())
    }

    /// Returns the status for a request without any credential.
    pub(crate) fn challenge(&self) -> Status {
        let mut status = Status::from(Refusal::new(
            Code::Unauthenticated,
            "NO_IDENTITY",
            "the request has neither a client certificate nor a bearer token",
            "send `Authorization: Bearer TOKEN` with a token from `holdfast token create`; with \
             gRPC, a certificate from `holdfast ca issue` works too",
        ));
        let challenge = self.provider.as_ref().map_or("Bearer", |provider| provider.challenge());
        if let Ok(value) = challenge.parse() {
            status.metadata_mut().insert("www-authenticate", value);
        }
        status
    }
}

/// Returns the actor of an API token. Errors: the token is not in force.
pub(crate) fn api_token_actor(global: &dyn Consensus, token: &str) -> Result<Actor, Refusal> {
    let Some((id, secret)) = TokenSecret::parse(token) else {
        let problem = format!("the bearer token is not an API token, which starts with {PREFIX}");
        return Err(invalid(problem, CREATE_ONE));
    };
    // Timing can reveal a part of the digest, which does not help to find the secret.
    let digest = secret.digest();
    let actor = |stored: &StoredApiToken| (stored.digest == digest).then(|| stored.token.actor());
    in_force(global, id, actor)
}

/// Errors: the actor uses an API token that is no longer in force.
pub(crate) fn recheck_api_token(global: &dyn Consensus, actor: &Actor) -> Result<(), Refusal> {
    actor.token.as_ref().map_or(Ok(()), |token| in_force(global, token.id, |_| Some(())))
}

/// Reads a token that has not expired by the group's time, which advances without a leader too.
fn in_force<T>(
    global: &dyn Consensus,
    id: u64,
    read: impl FnOnce(&StoredApiToken) -> Option<T>,
) -> Result<T, Refusal> {
    let view = global.view().current();
    if id > view.answers.index {
        let refusal = Refusal::new(
            Code::Unavailable,
            "TOKEN_NOT_REPLICATED",
            "the API token has not been replicated to this agent yet",
            "retry, or ask another agent; if this persists, the token belongs to another cluster",
        );
        return Err(refusal.after(CATCH_UP));
    }
    let stored = view.credentials.api_tokens.get(&id);
    let found = stored.filter(|stored| global.time() < stored.token.expires_at).and_then(read);
    found.ok_or_else(|| {
        invalid(format!("API token {id} has expired, was revoked, or is mistyped"), CREATE_ONE)
    })
}

fn signed_in(provider: &dyn IdentityProvider, token: &str) -> Result<Caller, Refusal> {
    match provider.verify(token) {
        Ok(VerifiedIdentity { actor, groups_note, expires_at, issued_at })
            if matches!(actor.kind, ActorKind::Person | ActorKind::Workload) =>
        {
            Ok(Caller {
                expires_at: Some(expires_at),
                issued_at: Some(issued_at),
                groups_note: Some(groups_note.into()),
                ..Caller::new(actor)
            })
        }
        Ok(_) => Err(invalid("the ID token does not name a user", "run `holdfast login`")),
        Err(InvalidToken { problem, next_step, temporary: false }) => {
            Err(invalid(problem, next_step))
        }
        Err(InvalidToken { problem, next_step, temporary: true }) => {
            let reason = "IDENTITY_PROVIDER_UNAVAILABLE";
            Err(Refusal::new(Code::Unavailable, reason, problem, next_step).after(CATCH_UP))
        }
    }
}

fn invalid(problem: impl Into<String>, next_step: impl Into<String>) -> Refusal {
    Refusal::new(Code::Unauthenticated, INVALID_TOKEN, problem, next_step)
}
