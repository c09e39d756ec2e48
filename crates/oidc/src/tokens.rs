//! Requests that a client sends to the provider: for tokens, their refresh and their revocation.

use std::fmt;
use std::time::Duration;

use data_encoding::BASE64;
use holdfast_notify::FileAnswer;
use holdfast_types::Timestamp;
use hyper::header::{AUTHORIZATION, CONTENT_TYPE, HeaderValue};
use hyper::{HeaderMap, Method};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use url::form_urlencoded::{Serializer, byte_serialize};

use crate::error::{OidcError, quoted};
use crate::provider::{Metadata, Provider, parse};
use crate::userinfo::encode_bearer_token;
use crate::verify::{time_of, unverified_claims};

/// How long before its expiry an ID token is refreshed, unless that is over half of its lifetime.
const REFRESH_MARGIN: Duration = Duration::from_secs(60);

/// The scope with which most providers issue a refresh token. Others reject it as unknown.
pub(crate) const OFFLINE_ACCESS: &str = "offline_access";

/// An application that is registered at the provider.
#[derive(Clone, Default, PartialEq, Eq)]
pub struct Client {
    /// The client id.
    pub id: String,
    /// The secret of a confidential client.
    pub secret: Option<String>,
    /// The scopes to request in addition to `openid`.
    pub scopes: Vec<String>,
    /// Unless set, a login also requests `offline_access` if the provider lists and allows it.
    pub exact_scopes: bool,
    /// Whether the access token is kept, so that agents can query the userinfo endpoint.
    pub userinfo: bool,
}

impl fmt::Debug for Client {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Client").field("id", &self.id).finish_non_exhaustive()
    }
}

impl Client {
    /// Returns the value of the parameter `scope` for a login that will be refreshed.
    pub(crate) fn login_scope(&self, metadata: &Metadata) -> String {
        let is_listed = metadata.scopes_supported.iter().any(|scope| scope == OFFLINE_ACCESS);
        self.scope((is_listed && !self.exact_scopes).then_some(OFFLINE_ACCESS))
    }

    /// Returns the value of the parameter `scope`.
    pub(crate) fn scope(&self, further: Option<&str>) -> String {
        let mut scopes = vec!["openid"];
        for scope in self.scopes.iter().map(String::as_str).chain(further) {
            if !scopes.contains(&scope) {
                scopes.push(scope);
            }
        }
        scopes.join(" ")
    }
}

/// The tokens of a signed-in user. Times are those of the local clock.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Tokens {
    /// The ID token.
    pub id_token: String,
    /// The refresh token, if the provider issued one.
    pub refresh_token: Option<String>,
    /// When the ID token should be refreshed.
    pub refresh_at: Timestamp,
    /// When the ID token expires.
    pub expires_at: Timestamp,
    /// The access token, if agents need it for the userinfo endpoint.
    pub access_token: Option<String>,
}

impl Tokens {
    /// Returns when the ID token was issued, by the provider's clock.
    pub fn issued_at(&self) -> Option<Timestamp> {
        time_of(&unverified_claims(&self.id_token).ok()?, "iat")
    }

    /// Returns the bearer token for requests to an agent.
    pub fn bearer(&self) -> String {
        encode_bearer_token(&self.id_token, self.access_token.as_deref())
    }
}

impl fmt::Debug for Tokens {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Tokens").field("expires_at", &self.expires_at).finish_non_exhaustive()
    }
}

#[derive(Deserialize)]
struct TokenResponse {
    id_token: Option<String>,
    access_token: Option<String>,
    refresh_token: Option<String>,
}

/// An error response of OAuth 2.0 (RFC 6749, section 5.2).
#[derive(Debug, Deserialize)]
pub(crate) struct Refusal {
    pub(crate) error: String,
    pub(crate) error_description: Option<String>,
}

impl Refusal {
    /// Keycloak responds `not_allowed` to a user who may not have offline tokens.
    pub(crate) fn is_scope_error(&self) -> bool {
        matches!(self.error.as_str(), "invalid_scope" | "not_allowed")
            || self.mentions(OFFLINE_ACCESS)
    }

    /// Returns `true` if the provider names this parameter or value as the cause.
    pub(crate) fn mentions(&self, name: &str) -> bool {
        self.error_description.iter().chain([&self.error]).any(|text| text.contains(name))
    }
}

/// Why a sign-in failed. After a refusal, a changed request may succeed.
#[derive(Debug)]
pub(crate) enum FlowError {
    Refused(Refusal),
    Failed(OidcError),
}

impl From<Refusal> for FlowError {
    fn from(refusal: Refusal) -> Self {
        Self::Refused(refusal)
    }
}

impl From<OidcError> for FlowError {
    fn from(error: OidcError) -> Self {
        Self::Failed(error)
    }
}

impl From<FlowError> for OidcError {
    fn from(error: FlowError) -> Self {
        match error {
            FlowError::Refused(refusal) => refusal.into(),
            FlowError::Failed(error) => error,
        }
    }
}

impl From<Refusal> for OidcError {
    fn from(refusal: Refusal) -> Self {
        let is_scope_error = refusal.is_scope_error();
        let Refusal { error, error_description } = refusal;
        let next_step = match error.as_str() {
            "invalid_grant" | "expired_token" => OidcError::SIGN_IN,
            "access_denied" => &format!("{} and approve the request", OidcError::SIGN_IN),
            _ if is_scope_error => {
                "set oidc.scopes in the agents' configuration to the scopes that users may request"
            }
            _ => "check the client's id, secret and allowed grant types at the identity provider",
        };
        let text = error_description.map_or(error.clone(), |more| format!("{error}: {more}"));
        Self::new(format!("the identity provider refused: {}", quoted(&text)), next_step)
    }
}

/// Returns an endpoint of the discovery document. Errors: the provider does not have it.
pub(crate) fn required<'a>(url: Option<&'a str>, name: &str) -> Result<&'a str, OidcError> {
    url.ok_or_else(|| {
        OidcError::new(
            format!("the identity provider has no {name} endpoint"),
            "enable this flow at the provider, or use a client certificate",
        )
    })
}

/// Parses a response that is either a success or a refusal.
pub(crate) fn outcome<T: DeserializeOwned>(
    url: &str,
    response: &FileAnswer,
) -> Result<Result<T, Refusal>, OidcError> {
    match serde_json::from_slice(&response.body) {
        Ok(refusal) => Ok(Err(refusal)),
        Err(_) => parse(url, response).map(Ok),
    }
}

impl Provider {
    /// Exchanges a refresh token for new tokens.
    pub async fn refresh(&self, client: &Client, refresh_token: &str) -> Result<Tokens, OidcError> {
        let form = [("grant_type", "refresh_token"), ("refresh_token", refresh_token)];
        let mut tokens = self.request_tokens(client, &form).await??;
        // A provider that does not rotate refresh tokens may omit it.
        tokens.refresh_token.get_or_insert_with(|| refresh_token.to_owned());
        Ok(tokens)
    }

    /// Revokes a refresh token (RFC 7009).
    pub async fn revoke(&self, client: &Client, refresh_token: &str) -> Result<(), OidcError> {
        let metadata = self.metadata().await?;
        let url = required(metadata.revocation_endpoint.as_deref(), "revocation")?;
        let form = [("token", refresh_token), ("token_type_hint", "refresh_token")];
        let response = self.post(url, client, &form).await?;
        if response.status != 200 {
            outcome::<()>(url, &response)??;
        }
        Ok(())
    }

    pub(crate) async fn request_tokens(
        &self,
        client: &Client,
        form: &[(&str, &str)],
    ) -> Result<Result<Tokens, Refusal>, OidcError> {
        let is_refresh = form.contains(&("grant_type", "refresh_token"));
        let metadata = self.metadata().await?;
        let url = required(metadata.token_endpoint.as_deref(), "token")?;
        match outcome(url, &self.post(url, client, form).await?)? {
            Ok(TokenResponse { id_token: None, .. }) if is_refresh => {
                Err(OidcError::invalid("the identity provider issues no ID token on a refresh"))
            }
            Ok(response) => tokens_of(response, client, self.clock.now()).map(Ok),
            Err(refusal) => Ok(Err(refusal)),
        }
    }

    /// Posts a form with the client's credentials.
    pub(crate) async fn post(
        &self,
        url: &str,
        client: &Client,
        form: &[(&str, &str)],
    ) -> Result<FileAnswer, OidcError> {
        let metadata = self.metadata().await?;
        let methods = &metadata.token_endpoint_auth_methods_supported;
        let supports = |method: &str| methods.iter().any(|listed| listed == method);
        // Some device endpoints look for `client_id` only in the form.
        let is_device_flow = metadata.device_authorization_endpoint.as_deref() == Some(url)
            || form.iter().any(|(name, _)| *name == "device_code");
        let prefers_form = is_device_flow && supports("client_secret_post");
        let has_basic = !prefers_form && (methods.is_empty() || supports("client_secret_basic"));
        let content_type = HeaderValue::from_static("application/x-www-form-urlencoded");
        let mut headers = HeaderMap::from_iter([(CONTENT_TYPE, content_type)]);
        let mut form = form.to_vec();
        match &client.secret {
            Some(secret) if has_basic => {
                headers.insert(AUTHORIZATION, basic(&client.id, secret));
            }
            Some(secret) => form.extend([("client_id", &*client.id), ("client_secret", secret)]),
            None => form.push(("client_id", &client.id)),
        }
        let body = Serializer::new(String::new()).extend_pairs(form).finish();
        self.send(Method::POST, url, headers, body).await
    }
}

/// Encodes a client's credentials as RFC 6749, section 2.3.1 requires.
fn basic(id: &str, secret: &str) -> HeaderValue {
    let pair = [id, secret].map(|part| byte_serialize(part.as_bytes()).collect::<String>());
    let value = format!("Basic {}", BASE64.encode(pair.join(":").as_bytes()));
    HeaderValue::try_from(value).expect("Base64 is valid in a header")
}

fn tokens_of(
    response: TokenResponse,
    client: &Client,
    now: Timestamp,
) -> Result<Tokens, OidcError> {
    let id_token = response.id_token.ok_or_else(|| {
        OidcError::new(
            "the identity provider's response has no ID token",
            format!("allow the scope openid for the client, and {}", OidcError::SIGN_IN),
        )
    })?;
    // The lifetime is used, because the local clock may differ from the provider's.
    let claims = unverified_claims(&id_token)?;
    let issued_at = time_of(&claims, "iat").unwrap_or(now);
    let lifetime = time_of(&claims, "exp").unwrap_or(issued_at).since(issued_at);
    let expires_at = now + lifetime;
    let refresh_at = expires_at.before(REFRESH_MARGIN.min(lifetime / 2));
    Ok(Tokens {
        id_token,
        refresh_token: response.refresh_token,
        refresh_at,
        expires_at,
        access_token: response.access_token.filter(|_| client.userinfo),
    })
}
