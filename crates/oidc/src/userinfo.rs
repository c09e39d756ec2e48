//! Completes the claims of an ID token from the userinfo endpoint (OpenID Connect Core 1.0, 5.3).
//!
//! A client appends its access token to the ID token. The agent queries the provider in the
//! background and asks the client to retry, so that no request waits for the provider.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use data_encoding::BASE64URL_NOPAD;
use holdfast_types::Timestamp;
use holdfast_types::hash::Hash;
use hyper::header::{AUTHORIZATION, HeaderValue};
use hyper::{HeaderMap, Method};
use parking_lot::{Mutex, MutexGuard};
use ring::digest::{SHA256, SHA512, digest};
use serde_json::{Map, Value};

use crate::claims::{ClaimNames, Identity};
use crate::error::OidcError;
use crate::provider::{Provider, parse};
use crate::tokens::required;
use crate::verify::MAX_TOKEN;

/// Separates the two tokens. It is valid in a bearer token, and never part of a JWT.
const SEPARATOR: char = '~';
/// The most results that are kept for an issuer.
const MAX_RESULTS: usize = 1024;
/// The most queries that wait for an issuer at once. Each user has at most one.
const MAX_QUERIES: usize = 8;
/// The time for which a failed query is not repeated.
const FAILURE_LIFETIME: Duration = Duration::from_secs(10);
/// The time after which a query without a result is taken to be lost.
const QUERY_LIFETIME: Duration = Duration::from_secs(30);

/// Returns the bearer token that consists of these tokens.
pub(crate) fn encode_bearer_token(id_token: &str, access_token: Option<&str>) -> String {
    match access_token {
        Some(token) => format!("{id_token}{SEPARATOR}{}", BASE64URL_NOPAD.encode(token.as_bytes())),
        None => id_token.to_owned(),
    }
}

/// Returns the ID token and the access token in a bearer token.
pub(crate) fn split_bearer_token(bearer: &str) -> Result<(&str, Option<String>), OidcError> {
    let Some((id_token, encoded)) = bearer.split_once(SEPARATOR) else { return Ok((bearer, None)) };
    let decoded =
        BASE64URL_NOPAD.decode(encoded.as_bytes()).map_err(|_| malformed_token_error())?;
    Ok((id_token, Some(String::from_utf8(decoded).map_err(|_| malformed_token_error())?)))
}

fn malformed_token_error() -> OidcError {
    OidcError::invalid("the access token is malformed")
}

/// Errors: the ID token names another access token. That of another client may yield other groups.
fn check_access_token(claims: &Value, access_token: &str) -> Result<(), OidcError> {
    let Some(expected) = claims["at_hash"].as_str() else { return Ok(()) };
    // EdDSA uses SHA-512, and the other accepted algorithms SHA-256.
    for algorithm in [&SHA256, &SHA512] {
        let hash = digest(algorithm, access_token.as_bytes());
        if BASE64URL_NOPAD.encode(&hash.as_ref()[..algorithm.output_len() / 2]) == expected {
            return Ok(());
        }
    }
    Err(OidcError::invalid("the access token was not issued with the ID token"))
}

impl Provider {
    /// Adds the claims that a verified ID token lacks.
    pub(crate) async fn add_userinfo_claims(
        &self,
        claims: Value,
        access_token: &str,
    ) -> Result<Value, OidcError> {
        check_access_token(&claims, access_token)?;
        let metadata = self.metadata().await?;
        let url = required(metadata.userinfo_endpoint.as_deref(), "userinfo")?;
        let bearer = HeaderValue::from_bytes(format!("Bearer {access_token}").as_bytes());
        let headers =
            HeaderMap::from_iter([(AUTHORIZATION, bearer.map_err(|_| malformed_token_error())?)]);
        let response = self.send(Method::GET, url, headers, String::new()).await?;
        if matches!(response.status, 401 | 403) {
            return Err(OidcError::invalid("the userinfo endpoint refused the access token"));
        }
        if response.body.len() > MAX_TOKEN {
            return Err(OidcError::new(
                format!("the userinfo response is larger than {MAX_TOKEN} bytes"),
                "have the identity provider send only the groups that bindings use",
            ));
        }
        let mut merged: Map<String, Value> = parse(url, &response)?;
        if !claims["sub"].is_string() || merged.get("sub") != claims.get("sub") {
            return Err(OidcError::invalid("the access token belongs to another user"));
        }
        // Revocations compare the time of the ID token.
        merged.remove("iat");
        if let Value::Object(signed) = claims {
            merged.extend(signed);
        }
        Ok(Value::Object(merged))
    }
}

/// The identities of bearer tokens, by the hash of the token.
#[derive(Debug, Clone, Default)]
pub(crate) struct UserinfoCache(Arc<Mutex<BTreeMap<Hash, Entry>>>);

#[derive(Debug)]
struct Entry {
    subject: Value,
    expires_at: Timestamp,
    /// `None` while the query runs.
    result: Option<Result<Identity, OidcError>>,
}

impl UserinfoCache {
    fn lock(&self) -> MutexGuard<'_, BTreeMap<Hash, Entry>> {
        self.0.lock()
    }

    /// Returns the identity for verified claims. Errors: temporary until the provider responds.
    pub(crate) fn identity(
        &self,
        provider: &Arc<Provider>,
        names: &ClaimNames,
        claims: Value,
        access_token: String,
    ) -> Result<Identity, OidcError> {
        let pending = || OidcError::unavailable("the user's claims are being fetched");
        let key = Hash::of(format!("{claims}{access_token}").as_bytes());
        let now = provider.clock.now();
        let mut entries = self.lock();
        if let Some(entry) = entries.get(&key).filter(|entry| now < entry.expires_at) {
            return entry.result.clone().unwrap_or_else(|| Err(pending()));
        }
        let subject = claims["sub"].clone();
        if !try_make_room_for_query(&mut entries, &subject, now) {
            return Err(pending());
        }
        entries.insert(key, Entry { subject, expires_at: now + QUERY_LIFETIME, result: None });
        let cache = self.clone();
        let provider = provider.clone();
        let names = names.clone();
        tokio::spawn(async move {
            let claims = provider.add_userinfo_claims(claims, &access_token).await;
            cache.finish(key, claims.and_then(|claims| names.read(&claims)), provider.clock.now());
        });
        Err(pending())
    }

    fn finish(&self, key: Hash, result: Result<Identity, OidcError>, now: Timestamp) {
        if let Some(entry) = self.lock().get_mut(&key) {
            entry.expires_at = result.as_ref().map_or(now + FAILURE_LIFETIME, |it| it.expires_at);
            entry.result = Some(result);
        }
    }
}

/// Removes old entries, and returns `true` if a query for this subject may start.
fn try_make_room_for_query(
    entries: &mut BTreeMap<Hash, Entry>,
    subject: &Value,
    now: Timestamp,
) -> bool {
    entries.retain(|_, entry| now < entry.expires_at);
    let running: Vec<&Entry> = entries.values().filter(|entry| entry.result.is_none()).collect();
    if running.len() >= MAX_QUERIES || running.iter().any(|entry| entry.subject == *subject) {
        return false;
    }
    if entries.len() >= MAX_RESULTS {
        let finished = entries.iter().filter(|(_, entry)| entry.result.is_some());
        if let Some((&first, _)) = finished.min_by_key(|(_, entry)| entry.expires_at) {
            entries.remove(&first);
        }
    }
    true
}
