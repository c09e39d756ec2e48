//! Bearer tokens from the OAuth 2.0 client credentials grant (RFC 6749, 4.4).
//!
//! All checks of a prober that have the same credentials share one token, and one of them fetches
//! it while the others wait. That time is not the endpoint's.

use std::time::Duration;

use holdfast_failover::sample::FailureKind;
use holdfast_types::spec::{OAuth2, TlsOptions};
use holdfast_types::stored::{self, LOGIC_VERSION};
use hyper::Method;
use hyper::header::HeaderValue;
use serde_json::Value;
use tokio::time::{Instant, timeout};
use url::form_urlencoded;

use super::url_request::UrlRequest;
use crate::attribution::{Step, Stop, dependency_failed};
use crate::exchange::Answer;
use crate::prober::ProbeContext;
use crate::shared_results::{SharedResult, SharedResults};

const SERVER: &str = "the token endpoint";
/// Lifetime of a token without `expires_in`, and the longest lifetime.
const LIFETIME: (Duration, Duration) = (Duration::from_mins(5), Duration::from_hours(24));
/// A token is replaced this long before it expires, or after half of its lifetime if that is later.
const MARGIN: Duration = Duration::from_secs(30);
/// Shortest time between two renewals of a suspect token.
const EARLY_RENEWAL_INTERVAL: Duration = Duration::from_mins(1);

pub(crate) struct Token {
    header: HeaderValue,
    renew_at: Instant,
    /// `true` if a request with this token got a wrong response.
    is_suspect: bool,
    /// Until this time, wrong responses do not make the token suspect.
    trusted_until: Instant,
}

/// A prober's tokens by their credentials.
pub(crate) type Tokens = SharedResults<Token>;

/// The token of one request.
pub(super) struct Bearer {
    /// Value of the `Authorization` header.
    pub(super) header: HeaderValue,
    pub(super) was_cached: bool,
    slot: SharedResult<Token>,
}

impl Bearer {
    /// Returns the cached token unless it is `rejected`, or fetches one. `tls` is that of the check.
    pub(super) async fn get(
        course: &mut ProbeContext<'_>,
        credentials: &OAuth2,
        tls: Option<&TlsOptions>,
        rejected: Option<&HeaderValue>,
    ) -> Step<Self> {
        let ca_pem = tls.and_then(|tls| tls.ca_pem.as_ref());
        let slot = course.net.tokens.entry(stored::encode(&(credentials, ca_pem), LOGIC_VERSION));
        let began = course.trace.elapsed();
        course.trace.redaction().add(credentials.client_secret.as_bytes());
        course.trace.depend_on(Some(SERVER));
        let mut cached = slot.lock().await;
        let valid = cached.as_mut().filter(|token| Instant::now() < token.renew_at);
        // A rejected token stays until it has a successor, because other endpoints may accept it.
        let valid = valid.filter(|token| Some(&token.header) != rejected);
        let was_cached = valid.is_some();
        let header = match valid {
            Some(token) => {
                token.renew_if_suspect(course, credentials, ca_pem).await;
                Ok(token.header.clone())
            }
            None => {
                let token = fetch(course, credentials, ca_pem).await;
                token.map(|token| cached.insert(token).header.clone())
            }
        };
        drop(cached);
        course.trace.depend_on(None);
        course.trace.discount_since(began);
        let header = header?;
        course.trace.redaction().add(&header.as_bytes()["Bearer ".len()..]);
        Ok(Self { header, was_cached, slot })
    }

    /// Has the next probe replace a cached token, after a wrong response that it may have caused.
    pub(super) fn mark_token_suspect(&self) {
        if let Ok(mut cached) = self.slot.try_lock()
            && let Some(token) = cached.as_mut().filter(|token| token.header == self.header)
        {
            token.is_suspect = Instant::now() >= token.trusted_until;
        }
    }
}

impl Token {
    /// Keeps the token if no other comes quickly, so that a failing endpoint is still detected.
    async fn renew_if_suspect(
        &mut self,
        course: &mut ProbeContext<'_>,
        credentials: &OAuth2,
        ca_pem: Option<&String>,
    ) {
        if !std::mem::take(&mut self.is_suspect) {
            return;
        }
        self.trusted_until = Instant::now() + EARLY_RENEWAL_INTERVAL;
        let limit = course.spec.timeout / 3;
        if let Ok(Ok(token)) = timeout(limit, fetch(course, credentials, ca_pem)).await {
            self.header = token.header;
            self.renew_at = token.renew_at;
        }
    }
}

/// Authenticates with HTTP Basic, and in the form if the server refuses that (RFC 6749, 2.3.1).
async fn fetch(
    course: &mut ProbeContext<'_>,
    credentials: &OAuth2,
    ca_pem: Option<&String>,
) -> Step<Token> {
    let OAuth2 { token_url, client_id, client_secret, params } = credentials;
    let requested_at = Instant::now();
    let encoded = |text: &str| form_urlencoded::byte_serialize(text.as_bytes()).collect::<String>();
    let (id, secret) = (encoded(client_id), encoded(client_secret));
    let mut form = "grant_type=client_credentials".to_owned();
    form.extend(params.iter().map(|(key, value)| format!("&{}={}", encoded(key), encoded(value))));
    let basic = data_encoding::BASE64.encode(format!("{id}:{secret}").as_bytes());
    let headers = [
        ("Content-Type".to_owned(), "application/x-www-form-urlencoded".to_owned()),
        ("Accept".to_owned(), "application/json".to_owned()),
        ("Authorization".to_owned(), format!("Basic {basic}")),
    ];
    let tls = TlsOptions { ca_pem: ca_pem.cloned(), verify: true, ..TlsOptions::default() };
    let mut request = UrlRequest {
        what: SERVER,
        method: Method::POST,
        url: token_url,
        headers: &headers,
        body: form.as_bytes(),
        tls: Some(&tls),
    };
    let mut answer = request.send(course).await;
    let is_untrusted =
        matches!(&answer, Err(Stop::Fail(it)) if it.kind == FailureKind::Certificate);
    if is_untrusted && ca_pem.is_some() {
        request.tls = None;
        answer = request.send(course).await;
    }
    if answer.as_ref().is_ok_and(|answer| matches!(answer.status.as_u16(), 400 | 401)) {
        let form = format!("{form}&client_id={id}&client_secret={secret}");
        let request = UrlRequest { headers: &headers[..2], body: form.as_bytes(), ..request };
        answer = request.send(course).await;
    }
    let answer = answer.map_err(|stop| stop.attribute_to_dependency(SERVER))?;
    let token = token_in(&answer, requested_at);
    let token = token.map_err(|why| dependency_failed(format!("{SERVER} {why}")))?;
    course.trace.note(|| "got a new OAuth2 token".to_owned());
    Ok(token)
}

/// Reads a token response. Errors: what is wrong with it, without quoting the body.
fn token_in(answer: &Answer, requested_at: Instant) -> Result<Token, String> {
    let json: Value = serde_json::from_slice(&answer.body).unwrap_or_default();
    if !answer.status.is_success() {
        let is_code = |code: &&str| {
            code.len() <= 40 && code.bytes().all(|byte| byte.is_ascii_lowercase() || byte == b'_')
        };
        let code = json["error"].as_str().filter(is_code).map(|code| format!(" ({code})"));
        let (status, code) = (answer.status.as_u16(), code.unwrap_or_default());
        return Err(format!("responds with status {status}{code}; check the keys under oauth2"));
    }
    let token = json["access_token"].as_str().filter(|token| !token.is_empty());
    let header =
        token.and_then(|token| HeaderValue::from_bytes(format!("Bearer {token}").as_bytes()).ok());
    let mut header = header.ok_or("sends no usable access_token; check oauth2.token_url")?;
    header.set_sensitive(true);
    // Some servers send the number as a string.
    let seconds = &json["expires_in"];
    let seconds = seconds.as_u64().or_else(|| seconds.as_str()?.parse().ok());
    let lifetime = seconds.map_or(LIFETIME.0, Duration::from_secs).min(LIFETIME.1);
    let renew_at = requested_at + lifetime - MARGIN.min(lifetime / 2);
    Ok(Token { header, renew_at, is_suspect: false, trusted_until: requested_at })
}
