//! An identity provider: its discovery document, and HTTP requests to it.

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use holdfast_notify::{Courier, FileAnswer, FileRequest, Secret, TransferError};
use holdfast_types::seam::Clock;
use hyper::header::{ACCEPT, HeaderValue};
use hyper::{HeaderMap, Method};
use parking_lot::Mutex;
use serde::Deserialize;
use serde::de::DeserializeOwned;
use url::{Host, Url};

use crate::error::{OidcError, quoted};
use crate::keys::KeyCache;

/// The time limit of one request.
const TIMEOUT: Duration = Duration::from_secs(10);
/// The largest response in bytes.
const MAX_RESPONSE: usize = 1 << 20;

/// An OpenID provider, with what is cached of it.
pub struct Provider {
    pub(crate) issuer: String,
    pub(crate) clock: Arc<dyn Clock>,
    pub(crate) keys: KeyCache,
    courier: Courier,
    /// The next step if the provider's CA is not trusted.
    ca_advice: &'static str,
    metadata: Mutex<Option<Arc<Metadata>>>,
}

impl fmt::Debug for Provider {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Provider").field("issuer", &self.issuer).finish_non_exhaustive()
    }
}

/// The parts of a discovery document that are used.
#[derive(Debug, Deserialize)]
pub(crate) struct Metadata {
    issuer: String,
    pub(crate) jwks_uri: String,
    pub(crate) authorization_endpoint: Option<String>,
    pub(crate) token_endpoint: Option<String>,
    pub(crate) device_authorization_endpoint: Option<String>,
    pub(crate) revocation_endpoint: Option<String>,
    pub(crate) userinfo_endpoint: Option<String>,
    #[serde(default)]
    pub(crate) subject_types_supported: Vec<String>,
    #[serde(default)]
    pub(crate) scopes_supported: Vec<String>,
    #[serde(default)]
    pub(crate) token_endpoint_auth_methods_supported: Vec<String>,
}

/// Parses a URL to which tokens may be sent. Errors: what is wrong with it.
pub fn check_url(text: &str) -> Result<Url, String> {
    let wrong = |why: &str| format!("{} {why}", quoted(text));
    let url = Url::parse(text).map_err(|_| wrong("is not a URL; write https://HOST/PATH"))?;
    let is_loopback = match url.host() {
        Some(Host::Domain(name)) => name == "localhost",
        Some(Host::Ipv4(address)) => address.is_loopback(),
        Some(Host::Ipv6(address)) => address.is_loopback(),
        None => false,
    };
    if url.scheme() != "https" && !(url.scheme() == "http" && is_loopback) {
        return Err(wrong("must start with https://; http:// is allowed only on loopback"));
    }
    if url.authority().contains('@') {
        return Err("the URL contains a user or a password; remove them".to_owned());
    }
    Ok(url)
}

impl Provider {
    /// Creates a provider without contacting it.
    pub fn new(issuer: String, courier: Courier, clock: Arc<dyn Clock>) -> Self {
        crate::crypto::install();
        Self {
            issuer,
            clock,
            keys: KeyCache::default(),
            courier,
            ca_advice: OidcError::TRUST_CA,
            metadata: Mutex::default(),
        }
    }

    /// Sets the next step for an untrusted CA. The default applies only to agents.
    #[must_use]
    pub fn with_untrusted_ca_advice(mut self, advice: &'static str) -> Self {
        self.ca_advice = advice;
        self
    }

    /// Returns the issuer URL.
    pub fn issuer(&self) -> &str {
        &self.issuer
    }

    pub(crate) fn cached_metadata(&self) -> Option<Arc<Metadata>> {
        self.metadata.lock().clone()
    }

    /// Returns the discovery document, from the cache if possible.
    pub(crate) async fn metadata(&self) -> Result<Arc<Metadata>, OidcError> {
        match self.cached_metadata() {
            Some(metadata) => Ok(metadata),
            None => self.discover().await,
        }
    }

    /// Fetches the discovery document, and caches it.
    pub(crate) async fn discover(&self) -> Result<Arc<Metadata>, OidcError> {
        let url = format!("{}/.well-known/openid-configuration", self.issuer.trim_end_matches('/'));
        let metadata: Arc<Metadata> = self.get(&url).await?;
        if metadata.issuer != self.issuer {
            return Err(OidcError::new(
                format!(
                    "the identity provider's issuer is {}, not {:?}",
                    quoted(&metadata.issuer),
                    self.issuer
                ),
                "set oidc.issuer to exactly that value",
            ));
        }
        *self.metadata.lock() = Some(metadata.clone());
        Ok(metadata)
    }

    /// Fetches a JSON document.
    pub(crate) async fn get<T: DeserializeOwned>(&self, url: &str) -> Result<T, OidcError> {
        let response = self.send(Method::GET, url, HeaderMap::new(), String::new()).await?;
        parse(url, &response)
    }

    /// Sends a request. Errors: there is no response, or one that asks for a retry.
    pub(crate) async fn send(
        &self,
        method: Method,
        url: &str,
        mut headers: HeaderMap,
        body: String,
    ) -> Result<FileAnswer, OidcError> {
        endpoint_url(url)?;
        headers.insert(ACCEPT, HeaderValue::from_static("application/json"));
        let request = FileRequest {
            method,
            url: Secret::new(url),
            headers,
            body: Bytes::from(body),
            ca_pem: None,
            limit: TIMEOUT,
            most: MAX_RESPONSE,
            at: self.clock.now(),
        };
        let why = match self.courier.transfer_with_cause(request).await {
            Ok(response) if response.status < 500 && response.status != 429 => return Ok(response),
            Ok(response) => format!("it responded with status {}", response.status),
            Err(TransferError { untrusted: Some(server), .. }) => {
                return Err(OidcError::untrusted(&self.issuer, &server, self.ca_advice));
            }
            Err(error) => error.delivery.into_reason(),
        };
        Err(OidcError::unreachable(&self.issuer, &why))
    }
}

/// Parses a URL that the provider has published.
pub(crate) fn endpoint_url(url: &str) -> Result<Url, OidcError> {
    check_url(url).map_err(|why| {
        let problem = format!("the identity provider has an unusable URL: {why}");
        OidcError::new(problem, "check the provider's public URL in its settings")
    })
}

/// Parses a successful response. Errors never quote the body, which may contain tokens.
pub(crate) fn parse<T: DeserializeOwned>(url: &str, response: &FileAnswer) -> Result<T, OidcError> {
    let problem = match (response.status, serde_json::from_slice(&response.body)) {
        (200, Ok(parsed)) => return Ok(parsed),
        (200, Err(_)) => format!("{} did not respond with the expected JSON", quoted(url)),
        (status, _) => format!("{} responded with status {status}", quoted(url)),
    };
    Err(OidcError::new(problem, "check that oidc.issuer is the URL of an OpenID Connect provider"))
}
