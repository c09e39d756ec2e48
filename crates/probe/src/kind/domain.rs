//! The expiration of a domain's registration, from its registry's RDAP server (RFC 9082, RFC 9083).
//!
//! Registries limit their clients' rate, so all checks of an observer share their responses. Only
//! the registry's statement can fail the check; after any other trouble the observer abstains.

use std::sync::Arc;
use std::time::Duration;

use holdfast_failover::sample::{FailureKind, Phase};
use holdfast_types::spec::DomainCheck;
use holdfast_types::stored::{self, LOGIC_VERSION};
use holdfast_types::{DnsName, Timestamp};
use hyper::{Method, StatusCode};
use serde_json::Value;
use tokio::time::Instant;

use super::http::{UrlRequest, send_to_url, validate_url};
use crate::attribution::{Step, dependency_failed, failed};
use crate::prober::ProbeContext;
use crate::setting_error::SettingError;
use crate::shared_results::SharedResults;

const SERVER: &str = "the RDAP server";
/// The list of the registries' servers (RFC 9224).
const BOOTSTRAP: &str = "https://data.iana.org/rdap/dns.json";
/// Longest response; the list is longer than the body of a check may be.
const MAX_RESPONSE: usize = 1024 * 1024;
/// How long a response is reused, and how long an error.
const REUSE: (Duration, Duration) = (Duration::from_mins(15), Duration::from_mins(1));
const DAY_MS: u64 = 86_400_000;

/// What checks need of a document. A domain that the server does not know has neither part.
#[derive(Default)]
pub(crate) struct Document {
    /// Of a domain: `Some` if it is registered, with its expiration or what was published instead.
    registration: Option<Result<Timestamp, String>>,
    /// Of the list of servers: domain suffixes with their base URLs.
    servers: Vec<(DnsName, String)>,
    /// `true` if the server rejects the name, as some do for a host below a registered domain.
    is_rejected: bool,
}

/// Documents by their URLs, each with the time until which it is reused.
pub(crate) type Documents = SharedResults<(Step<Arc<Document>>, Instant)>;

pub(crate) async fn probe(course: &mut ProbeContext<'_>, check: &DomainCheck) -> Step {
    let server = server_of(course, check).await?;
    // The check may name a host below the registered domain. The last label is a top-level domain.
    let names = std::iter::successors(Some(check.domain.clone()), DnsName::parent);
    let mut is_rejected = false;
    for name in names.take_while(|name| name.parent().is_some_and(|parent| !parent.is_root())) {
        let url = format!("{}/domain/{name}", server.trim_end_matches('/'));
        let found = document(course, check, &url).await?;
        is_rejected = found.is_rejected;
        let Some(expiration) = found.registration.clone() else { continue };
        let expiration = expiration.map_err(|what| {
            dependency_failed(format!("the registry of {name} publishes {what}"))
        })?;
        course.trace.enter(Phase::Assert);
        course.trace.note(|| format!("{name} is registered until {expiration}"));
        let least = u64::from(check.min_days_left) * DAY_MS;
        let problem = match expiration.0.checked_sub(course.net.now().0) {
            Some(left) if left >= least => return Ok(()),
            Some(_) => format!("expires at {expiration}, within {} days", check.min_days_left),
            None => format!("expired at {expiration}"),
        };
        let detail = format!("the registration of {name} {problem}");
        return Err(failed(Phase::Assert, FailureKind::Content, detail));
    }
    if is_rejected {
        let detail =
            format!("{SERVER} rejects the query for {}; check domain and rdap", check.domain);
        return Err(dependency_failed(detail));
    }
    let detail = format!("{} is not registered", check.domain);
    Err(failed(Phase::Assert, FailureKind::Content, detail))
}

/// Checks the URL of a check. Errors: `field: reason`.
pub(crate) fn validate_settings(check: &DomainCheck) -> Result<(), SettingError> {
    let url = check.rdap.as_deref().unwrap_or(BOOTSTRAP);
    validate_url(url, &[]).map_err(|error| SettingError::new("rdap", error.text))
}

/// Returns the base URL of the server for the check's domain.
async fn server_of(course: &mut ProbeContext<'_>, check: &DomainCheck) -> Step<String> {
    let url = check.rdap.as_deref().unwrap_or(BOOTSTRAP);
    if !url.ends_with(".json") {
        return Ok(url.to_owned());
    }
    let list = document(course, check, url).await?;
    let servers = list.servers.iter().filter(|(suffix, _)| check.domain.is_within(suffix));
    let closest = servers.max_by_key(|(suffix, _)| suffix.wire_len());
    closest.map(|(_, server)| server.clone()).ok_or_else(|| {
        let domain = &check.domain;
        dependency_failed(format!(
            "{url} lists no server for {domain}; set rdap to its registry's RDAP URL"
        ))
    })
}

async fn document(
    course: &mut ProbeContext<'_>,
    check: &DomainCheck,
    url: &str,
) -> Step<Arc<Document>> {
    let entry = course.net.rdap.entry(stored::encode(&(url, &check.tls), LOGIC_VERSION));
    course.trace.depend_on(Some(SERVER));
    let mut cached = entry.lock().await;
    course.trace.depend_on(None);
    if let Some((result, until)) = &*cached
        && Instant::now() < *until
    {
        return result.clone();
    }
    let result = fetch(course, check, url).await.map(Arc::new);
    let reuse = if result.is_ok() { REUSE.0 } else { REUSE.1 };
    *cached = Some((result.clone(), Instant::now() + reuse));
    result
}

async fn fetch(course: &mut ProbeContext<'_>, check: &DomainCheck, url: &str) -> Step<Document> {
    let headers = &[("Accept".into(), "application/rdap+json, application/json".into())];
    let tls = check.tls.as_ref();
    let request = UrlRequest { what: SERVER, method: Method::GET, url, headers, body: &[], tls };
    course.trace.set_body_limit(MAX_RESPONSE);
    let answer = send_to_url(course, request).await?;
    let json: Value = serde_json::from_slice(&answer.body).unwrap_or_default();
    match answer.status {
        StatusCode::OK if json["objectClassName"] == "domain" => {
            Ok(Document { registration: Some(expiration(&json)), ..Document::default() })
        }
        StatusCode::OK if url.ends_with(".json") && json["services"].is_array() => {
            Ok(Document { servers: servers(&json), ..Document::default() })
        }
        // A web server at a wrong URL says 404 too, but not in this media type or form.
        StatusCode::NOT_FOUND if json["errorCode"] == 404 || is_rdap(&answer.headers) => {
            Ok(Document::default())
        }
        StatusCode::BAD_REQUEST | StatusCode::UNPROCESSABLE_ENTITY if !url.ends_with(".json") => {
            Ok(Document { is_rejected: true, ..Document::default() })
        }
        status => Err(dependency_failed(format!("{url}: status {status} without RDAP data"))),
    }
}

fn is_rdap(headers: &hyper::HeaderMap) -> bool {
    let media_type = headers.get(hyper::header::CONTENT_TYPE);
    media_type.is_some_and(|value| value.as_bytes().starts_with(b"application/rdap+json"))
}

fn items(list: &Value) -> impl Iterator<Item = &Value> {
    list.as_array().into_iter().flatten()
}

/// Returns the expiration of a domain. Errors: what the registry publishes instead.
fn expiration(domain: &Value) -> Result<Timestamp, String> {
    let event = items(&domain["events"]).find(|event| event["eventAction"] == "expiration");
    let date = event.map(|event| &event["eventDate"]).filter(|date| !date.is_null());
    let date = date.ok_or("no expiration date")?;
    date.as_str().and_then(|text| text.parse().ok()).ok_or_else(|| {
        let start: String = date.to_string().chars().take(40).collect();
        format!("an invalid expiration date: {start}")
    })
}

/// Reads `services`, in which each entry has a list of suffixes and a list of URLs.
fn servers(list: &Value) -> Vec<(DnsName, String)> {
    let entries = items(&list["services"]).filter_map(|entry| {
        let urls = items(&entry[1]).filter_map(Value::as_str);
        let url = urls.min_by_key(|url| !url.starts_with("https:"))?;
        let suffixes = items(&entry[0]).filter_map(|suffix| DnsName::new(suffix.as_str()?).ok());
        Some(suffixes.map(move |suffix| (suffix, url.to_owned())))
    });
    entries.flatten().collect()
}
