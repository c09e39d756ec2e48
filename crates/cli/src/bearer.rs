//! Authentication with a bearer token instead of a client certificate.
//!
//! The token comes from `HOLDFAST_TOKEN`, or from a stored login, which is refreshed as needed.

pub(crate) mod logins;

use std::fmt;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::time::Duration;

use futures_util::future::BoxFuture;
use holdfast_client::connection::TokenSource;
use holdfast_gateway::MAX_TOKEN_BYTES;
use holdfast_host::SystemClock;
use holdfast_notify::{Courier, Outbound};
use holdfast_oidc::{Challenge, OidcError, Provider};
use holdfast_types::Timestamp;
use holdfast_wire::tls::CertificateFacts;
use parking_lot::Mutex;
use tonic::metadata::{Ascii, MetadataValue};

use self::logins::{Login, Logins, Target};
use crate::clock;
use crate::exit::Exit;
use crate::failure::Failure;

/// The pause after a failed refresh while the old token is still valid.
const REFRESH_PAUSE: Duration = Duration::from_secs(15);

/// The CAs of a cluster, and the token for its agents.
pub(crate) struct Bearer {
    pub authorities: Vec<CertificateFacts>,
    has_waited: AtomicBool,
    token: Token,
}

enum Token {
    /// There is none yet: `holdfast login` asks where to get one.
    Absent,
    Fixed(String),
    Stored(Logins, Box<Mutex<Login>>),
}

impl fmt::Debug for Bearer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Bearer").finish_non_exhaustive()
    }
}

/// Returns the token in `HOLDFAST_TOKEN`. Errors: it is damaged or too large.
pub(crate) fn token_from_environment(has_certificate: bool) -> Result<Option<String>, Failure> {
    let token = holdfast_client::token::from_environment(has_certificate)?;
    token.as_deref().map(check_token_size).transpose()?;
    Ok(token)
}

/// Errors: the token is too large for the API, which would refuse it without a reason.
pub(crate) fn check_token_size(token: &str) -> Result<(), Failure> {
    if token.len() <= MAX_TOKEN_BYTES {
        return Ok(());
    }
    Err(Failure::new(Exit::Denied, format!("the token is larger than {MAX_TOKEN_BYTES} bytes"))
        .next("have the identity provider send only the groups that bindings use"))
}

/// Returns a client of an identity provider, which uses the proxies of the environment.
pub(crate) fn provider(challenge: &Challenge) -> Provider {
    let mut outbound = Outbound::default();
    for warning in outbound.proxies.inherit(&|name| std::env::var(name).ok()) {
        crate::output::note(&format!("warning: {warning}"));
    }
    let courier = Courier::new(|_| Ok(())).with_outbound(outbound);
    Provider::new(challenge.issuer.clone(), courier, Arc::new(SystemClock))
        .with_untrusted_ca_advice(
            "set SSL_CERT_FILE to a file with the identity provider's CA certificate",
        )
}

/// Converts an error of the identity provider. `what` completes "cannot …".
pub(crate) fn provider_failure(what: &str, error: &OidcError) -> Failure {
    let exit = if error.temporary { Exit::Unavailable } else { Exit::Denied };
    Failure::new(exit, format!("cannot {what}: {}", error.problem)).next(error.next_step.clone())
}

/// Converts the error of a token refresh. Unless it is temporary, the user needs a new login.
fn token_refresh_error(error: &OidcError) -> Failure {
    let failure = provider_failure("refresh your login", error);
    if error.temporary { failure } else { failure.also("run `holdfast login`") }
}

impl Bearer {
    /// Trusts the CAs in a file, and has no token.
    pub(crate) fn trusting(ca: &Path) -> Result<Self, Failure> {
        let authorities = CertificateFacts::read(ca);
        let authorities = authorities.map_err(|error| Failure::error(error.to_string()))?;
        Ok(Self { authorities, has_waited: AtomicBool::new(false), token: Token::Absent })
    }

    /// Returns a copy that sends no token.
    pub(crate) fn without_token(&self) -> Self {
        let authorities = self.authorities.clone();
        Self { authorities, has_waited: AtomicBool::new(false), token: Token::Absent }
    }

    /// Returns a copy that sends this token.
    pub(crate) fn with_token(&self, token: String) -> Self {
        Self { token: Token::Fixed(token), ..self.without_token() }
    }

    /// Uses the stored login for these agents; `None` if there is none.
    pub(crate) fn with_login(self, endpoints: &[String]) -> Option<Self> {
        let logins = Logins::of_user().ok()?;
        let login = logins.find(&Target::new(&self.authorities, endpoints))?;
        Some(Self { token: Token::Stored(logins, Box::new(Mutex::new(login))), ..self })
    }

    /// Refreshes a stored login that expires soon, and returns whether that was due.
    ///
    /// Errors: it has expired, and cannot be refreshed.
    async fn refresh_if_due(&self) -> Result<bool, Failure> {
        let Token::Stored(logins, login) = &self.token else { return Ok(false) };
        let old = login.lock().clone();
        if clock::now() < old.tokens.refresh_at {
            return Ok(false);
        }
        // A task, because a rotated refresh token must be stored even if the caller gives up.
        let refreshed = tokio::spawn(refreshed(logins.clone(), old)).await;
        let mut login = login.lock();
        let now = clock::now();
        match refreshed.unwrap_or_else(|error| Err(Failure::error(error.to_string()))) {
            Ok(new) => *login = new,
            Err(failure) if login.tokens.expires_at <= now => return Err(failure),
            Err(_) => login.tokens.refresh_at = login.tokens.expires_at.min(now + REFRESH_PAUSE),
        }
        Ok(true)
    }
}

impl TokenSource for Bearer {
    fn authorities(&self) -> &[CertificateFacts] {
        &self.authorities
    }

    fn authorization(&self) -> Option<MetadataValue<Ascii>> {
        let text = match &self.token {
            Token::Absent => return None,
            Token::Fixed(token) => format!("Bearer {token}"),
            Token::Stored(_, login) => format!("Bearer {}", login.lock().tokens.bearer()),
        };
        let mut value: MetadataValue<Ascii> = text.parse().ok()?;
        value.set_sensitive(true);
        Some(value)
    }

    fn login_time(&self) -> Option<Timestamp> {
        let Token::Stored(_, login) = &self.token else { return None };
        login.lock().started_at
    }

    fn mark_refused(&self) -> bool {
        let Token::Stored(_, login) = &self.token else { return false };
        login.lock().tokens.refresh_at = Timestamp(0);
        true
    }

    fn refresh(&self) -> BoxFuture<'_, Result<bool, Failure>> {
        Box::pin(self.refresh_if_due())
    }

    fn signing_key_timeout_flag(&self) -> &AtomicBool {
        &self.has_waited
    }
}

/// Returns the stored login with current tokens, which another process may have fetched.
async fn refreshed(logins: Logins, old: Login) -> Result<Login, Failure> {
    let ended = |why: &str| Failure::new(Exit::Denied, why).next("holdfast login");
    let _lock = logins.lock().await?;
    let mut login = logins.find(&old.target).ok_or_else(|| ended("you have logged out"))?;
    if login.tokens.id_token != old.tokens.id_token && clock::now() < login.tokens.refresh_at {
        return Ok(login);
    }
    let token = login.tokens.refresh_token.as_deref();
    let token = token.ok_or_else(|| ended("your login has expired"))?;
    let tokens = provider(&login.provider).refresh(&login.provider.client(), token).await;
    login.renew(tokens.map_err(|error| token_refresh_error(&error))?);
    check_token_size(&login.tokens.bearer())?;
    logins.save(&login)?;
    Ok(login)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_token_must_fit_into_a_request() {
        assert!(check_token_size(&"a".repeat(MAX_TOKEN_BYTES)).is_ok());
        assert!(check_token_size(&"a".repeat(MAX_TOKEN_BYTES + 1)).is_err());
    }
}
