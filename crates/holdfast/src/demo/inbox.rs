//! A little program that takes signed notifications, as an operator could write one.
//!
//! It believes no request without a valid signature of Standard Webhooks.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context as _, Result, anyhow, ensure};
use bytes::Bytes;
use data_encoding::BASE64;
use holdfast_agent::SystemClock;
use holdfast_types::Timestamp;
use holdfast_types::seam::Clock as _;
use holdfast_watch::WatchExt as _;
use http_body_util::{BodyExt as _, Full, Limited};
use hyper::body::Incoming;
use hyper::{HeaderMap, Request, Response, StatusCode};
use ring::hmac;
use ring::rand::{SecureRandom as _, SystemRandom};
use serde_json::Value;
use tokio::net::TcpListener;
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::{Instant, timeout};

use super::site::accept;

/// Most bytes of a notification that are read.
const MOST_BYTES: usize = 64 * 1024;
/// Greatest age of a request, so that nobody can repeat it later.
const OLDEST: Duration = Duration::from_secs(300);

/// A notification that arrived.
#[derive(Debug, Clone)]
pub(crate) struct Arrival {
    /// Type of the event, such as `holdfast.alert.firing`.
    pub(crate) event: String,
    /// Time from the decision that the notification tells of to its arrival.
    pub(crate) delay: Duration,
    /// Time of the arrival.
    pub(crate) at: Instant,
}

/// The program, with the last notification to each receiver.
#[derive(Debug)]
pub(crate) struct Inbox {
    address: SocketAddr,
    /// Secret with which the agents sign.
    secret: String,
    door: Arc<InboxState>,
    _running: JoinSet<()>,
}

/// What every request needs.
#[derive(Debug)]
struct InboxState {
    key: hmac::Key,
    taken: watch::Sender<Taken>,
}

/// What came of the requests so far.
#[derive(Debug, Default)]
struct Taken {
    /// Last notification to each receiver, by its name.
    last: BTreeMap<String, Arrival>,
    /// Reason for which the last refused request was refused.
    refused: Option<String>,
}

impl Inbox {
    /// Starts the program on a free port of a loopback address, with a new secret.
    pub(crate) async fn start(host: Ipv4Addr) -> Result<Self> {
        let mut key = [0_u8; 32];
        let filled = SystemRandom::new().fill(&mut key);
        filled.map_err(|_| anyhow!("the system's random number generator is unavailable"))?;
        let taken = watch::Sender::new(Taken::default());
        let door = Arc::new(InboxState { key: hmac::Key::new(hmac::HMAC_SHA256, &key), taken });
        let listener = TcpListener::bind((host, 0)).await?;
        let address = listener.local_addr()?;
        let mut running = JoinSet::new();
        let taking = door.clone();
        running.spawn(accept(listener, move |request| take(taking.clone(), request)));
        let secret = format!("whsec_{}", BASE64.encode(&key));
        Ok(Self { address, secret, door, _running: running })
    }

    /// Returns the specification of a receiver with this name, as a manifest has it.
    pub(crate) fn receiver(&self, name: &str) -> Value {
        let url = format!("http://{}/{name}", self.address);
        serde_json::json!({ "type": "webhook", "url": url, "secrets": [self.secret] })
    }

    /// Returns the last notification to a receiver.
    pub(crate) fn last(&self, receiver: &str) -> Option<Arrival> {
        self.door.taken.read(|taken| taken.last.get(receiver).cloned())
    }

    /// Waits until the last notification to a receiver is an event of this type.
    pub(crate) async fn hears(
        &self,
        receiver: &str,
        event: &str,
        limit: Duration,
    ) -> Result<Arrival> {
        let is_heard = |taken: &Taken| {
            let last = taken.last.get(receiver);
            last.is_some_and(|last| last.event == event)
        };
        let mut changes = self.door.taken.subscribe();
        let heard = match timeout(limit, changes.wait_for(is_heard)).await {
            Ok(Ok(taken)) => taken.last.get(receiver).cloned(),
            Ok(Err(_)) | Err(_) => None,
        };
        heard.with_context(|| {
            let refused = self.door.taken.read(|taken| taken.refused.clone());
            let refused = refused.map(|why| format!("; it refused a request: {why}"));
            let refused = refused.unwrap_or_default();
            format!("the receiver {receiver} got no {event} within {limit:?}{refused}")
        })
    }
}

/// Takes one request, whose path is the name of the receiver.
async fn take(
    door: Arc<InboxState>,
    request: Request<Incoming>,
) -> Result<Response<Full<Bytes>>, Infallible> {
    let (head, body) = request.into_parts();
    let arrival = match Limited::new(body, MOST_BYTES).collect().await {
        Ok(body) => read(&door.key, &head.headers, &body.to_bytes()),
        Err(error) => Err(anyhow!("its body cannot be read: {error}")),
    };
    let mut response = Response::new(Full::default());
    door.taken.send_modify(|taken| match arrival {
        // The demo follows the state of an alert, which other events do not change.
        Ok(arrival) if !arrival.event.starts_with("holdfast.alert.") => {}
        Ok(arrival) => {
            let receiver = head.uri.path().trim_start_matches('/');
            taken.last.insert(receiver.to_owned(), arrival);
        }
        Err(error) => {
            *response.status_mut() = StatusCode::UNAUTHORIZED;
            taken.refused = Some(format!("{error:#}"));
        }
    });
    Ok(response)
}

/// Reads a notification that arrives now. Errors: its signature is wrong, or it is no event.
fn read(key: &hmac::Key, headers: &HeaderMap, body: &[u8]) -> Result<Arrival> {
    let (at, now) = (Instant::now(), SystemClock.now());
    verify(key, headers, body, now)?;
    let event: Value = serde_json::from_slice(body).context("its body is not JSON")?;
    // A test tells of no decision.
    let decided = event["time"].as_str().and_then(|time| time.parse::<Timestamp>().ok());
    let delay = decided.map(|decided| now.since(decided)).unwrap_or_default();
    let event = event["type"].as_str().context("its event has no type")?;
    Ok(Arrival { event: event.to_owned(), delay, at })
}

/// Checks the signature of a request. Errors: the header that is missing or wrong.
fn verify(key: &hmac::Key, headers: &HeaderMap, body: &[u8], now: Timestamp) -> Result<()> {
    let header = |name: &'static str| {
        let value = headers.get(name).and_then(|value| value.to_str().ok());
        value.with_context(|| format!("{name} is missing"))
    };
    let (id, seconds) = (header("webhook-id")?, header("webhook-timestamp")?);
    let sent = seconds.parse::<u64>().context("webhook-timestamp is not a number")?;
    let sent = Timestamp(sent.saturating_mul(1000));
    let apart = now.since(sent).max(sent.since(now));
    ensure!(apart <= OLDEST, "webhook-timestamp is {apart:?} away from the local time");
    let signed = [id.as_bytes(), b".", seconds.as_bytes(), b".", body].concat();
    let is_valid = |signature: &str| {
        let signature = signature.strip_prefix("v1,").unwrap_or_default();
        let signature = BASE64.decode(signature.as_bytes()).unwrap_or_default();
        hmac::verify(key, &signed, &signature).is_ok()
    };
    let is_signed = header("webhook-signature")?.split(' ').any(is_valid);
    ensure!(is_signed, "webhook-signature does not match the request");
    Ok(())
}

#[cfg(test)]
mod tests {
    use hyper::header::{HeaderName, HeaderValue};

    use super::*;

    /// The example in the specification of Standard Webhooks.
    const KEY: &[u8] = b"C2FVsBQIhrscChlQIMV+b5sSYspob7oD";
    const BODY: &[u8] = br#"{"email":"test@example.com","username":"test_user"}"#;
    const HEADERS: [(&str, &str); 3] = [
        ("webhook-id", "msg_27UH4WbU6Z5A5EzD8u03UvzRbpk"),
        ("webhook-timestamp", "1649367553"),
        ("webhook-signature", "v1,tZ1I4/hDygAJgO5TYxiSd6Sd0kDW6hPenDe+bTa3Kkw="),
    ];
    const SENT: Timestamp = Timestamp(1_649_367_553_000);

    fn check(headers: &[(&'static str, &'static str)], body: &[u8], now: Timestamp) -> String {
        let key = BASE64.decode(KEY).expect("valid");
        let key = hmac::Key::new(hmac::HMAC_SHA256, &key);
        let headers = headers
            .iter()
            .copied()
            .map(|(name, value)| (HeaderName::from_static(name), HeaderValue::from_static(value)));
        let checked = verify(&key, &headers.collect(), body, now);
        checked.err().map(|error| error.to_string()).unwrap_or_default()
    }

    #[test]
    fn a_request_counts_only_with_its_own_signature() {
        assert_eq!(check(&HEADERS, BODY, SENT), "");
        let two = "v1,AAAA v1,tZ1I4/hDygAJgO5TYxiSd6Sd0kDW6hPenDe+bTa3Kkw=";
        let [id, time, signature] = HEADERS;
        assert_eq!(check(&[id, time, (signature.0, two)], BODY, SENT), "", "one of two fits");
        let other = "webhook-signature does not match the request";
        assert_eq!(check(&HEADERS, b"{}", SENT), other);
        assert_eq!(check(&[("webhook-id", "another"), time, signature], BODY, SENT), other);
        assert_eq!(check(&[id, time], BODY, SENT), "webhook-signature is missing");
    }

    #[test]
    fn an_old_request_cannot_be_repeated() {
        assert_eq!(check(&HEADERS, BODY, SENT + OLDEST), "");
        let late = check(&HEADERS, BODY, SENT + OLDEST + Duration::from_secs(1));
        assert!(late.starts_with("webhook-timestamp is 301s away"), "{late}");
    }
}
