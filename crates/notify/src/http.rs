//! One HTTP request to a receiver: no redirects, one time limit, and a bounded answer.

use std::error::Error as _;
use std::time::Duration;

use bytes::Bytes;
use holdfast_core::Timestamp;
use http_body_util::{BodyExt as _, Full};
use hyper::body::Incoming;
use hyper::client::conn::http1;
use hyper::header::{CONTENT_TYPE, HOST, RETRY_AFTER, USER_AGENT};
use hyper::{HeaderMap, Method, Request, Response};
use hyper_util::rt::TokioIo;
use jiff::fmt::rfc2822::DateTimeParser;
use serde_json::Value;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::task::JoinSet;
use tokio::time::{Instant, timeout_at};
use url::{Position, Url};

use crate::delivery::Delivery;
use crate::dial::Dialer;
use crate::tls::{Authorities, Tls};

/// The most bytes of an answer's body that are read.
pub(crate) const MOST_OF_BODY: usize = 64 * 1024;
/// The time limit of an exchange.
const LIMIT: Duration = Duration::from_secs(10);
/// The longest pause that a receiver can ask for.
const LONGEST_PAUSE: Duration = Duration::from_secs(3600);

/// A request that is ready to be sent.
pub(crate) struct Post {
    pub(crate) method: Method,
    pub(crate) url: Url,
    pub(crate) body: String,
    pub(crate) content_type: &'static str,
    pub(crate) headers: Vec<(&'static str, String)>,
    pub(crate) authorities: Authorities,
    pub(crate) limit: Duration,
    /// The time of the attempt.
    pub(crate) at: Timestamp,
}

/// An answer, with as much of its body as was read.
#[derive(Debug, Default)]
pub(crate) struct Answer {
    pub(crate) status: u16,
    pub(crate) body: Vec<u8>,
    /// Whether the body ended as announced.
    pub(crate) is_whole: bool,
    /// The pause that the receiver asks for; zero if it names none.
    pub(crate) pause: Duration,
}

/// Sends requests to receivers.
#[derive(Debug)]
pub(crate) struct Http {
    pub(crate) dialer: Dialer,
    pub(crate) tls: Tls,
}

/// A connection that can carry HTTP.
pub(crate) trait Stream: AsyncRead + AsyncWrite + Send + Unpin + 'static {}
impl<T: AsyncRead + AsyncWrite + Send + Unpin + 'static> Stream for T {}

impl Post {
    /// Makes a request with a JSON body for a URL. `path` comes behind a base URL, and is empty
    /// behind a whole one. Errors: the field, and what is wrong with it.
    pub(crate) fn json(url: &str, path: &str, body: &Value, at: Timestamp) -> Result<Self, String> {
        let base = if path.is_empty() { url } else { url.trim_end_matches('/') };
        let url = Url::parse(&format!("{base}{path}"))
            .map_err(|error| format!("url: {error}; write it like https://HOST/PATH"))?;
        if !matches!(url.scheme(), "http" | "https") {
            return Err("url: it is not one of HTTP; write it like https://HOST/PATH".into());
        }
        if !url.username().is_empty() || url.password().is_some() {
            return Err("url: it has a user or a password, which are not sent; remove them".into());
        }
        Ok(Self {
            method: Method::POST,
            url,
            body: body.to_string(),
            content_type: "application/json",
            headers: Vec::new(),
            authorities: None,
            limit: LIMIT,
            at,
        })
    }

    /// Makes a `GET` request for a URL, which has no body. Errors: see [`Post::json`].
    pub(crate) fn bare(url: &str, at: Timestamp) -> Result<Self, String> {
        let post = Self::json(url, "", &Value::Null, at)?;
        Ok(Self { method: Method::GET, body: String::new(), ..post })
    }

    /// Returns the request for hyper. Errors: a header cannot have its value.
    pub(crate) fn request(&self) -> Result<Request<Full<Bytes>>, String> {
        let mut request = Request::builder()
            .method(self.method.clone())
            .uri(&self.url[Position::BeforePath..Position::AfterQuery])
            .header(HOST, &self.url[Position::BeforeHost..Position::AfterPort])
            .header(USER_AGENT, "holdfast");
        if !self.body.is_empty() {
            request = request.header(CONTENT_TYPE, self.content_type);
        }
        for (name, value) in &self.headers {
            request = request.header(*name, value);
        }
        let body = Full::new(Bytes::from(self.body.clone()));
        // The error could quote the value.
        request.body(body).map_err(|_| "a secret has characters that no header can have".into())
    }

    /// Returns the name or address of the server, as DNS and certificates have it.
    fn host(&self) -> &str {
        self.url.host_str().unwrap_or_default().trim_matches(['[', ']'])
    }
}

impl Http {
    pub(crate) fn new(dialer: Dialer) -> Self {
        Self { dialer, tls: Tls::default() }
    }

    /// Sends a request and reads the answer. Errors: the outcome if there is no answer.
    pub(crate) async fn send(&self, post: &Post) -> Result<Answer, Delivery> {
        let deadline = Instant::now() + post.limit;
        let limit = post.limit.as_secs();
        let request = post.request().map_err(Delivery::Broken)?;
        // The connection ends with its task, which ends when the set is dropped.
        let mut connection = JoinSet::new();
        let connected = timeout_at(deadline, self.connect(post, &mut connection)).await;
        let unconnected = |_| Delivery::later(format!("it took no request within {limit} s"));
        let mut sender = connected.map_err(unconnected)??;
        match timeout_at(deadline, sender.send_request(request)).await {
            Ok(Ok(response)) => Ok(read(response, deadline, post.at).await),
            Ok(Err(error)) => Err(Delivery::unanswered(broken_off(&error))),
            Err(_) => Err(Delivery::unanswered(format!("it gave no answer within {limit} s"))),
        }
    }

    /// Connects to the server of a request; with TLS, it asks for `protocol` by ALPN.
    pub(crate) async fn stream(
        &self,
        post: &Post,
        protocol: Option<&[u8]>,
    ) -> Result<Box<dyn Stream>, Delivery> {
        let port = post.url.port_or_known_default().unwrap_or_default();
        let tcp = self.dialer.connect(post.host(), port).await?;
        if post.url.scheme() != "https" {
            return Ok(Box::new(tcp));
        }
        let server = (post.host(), protocol);
        Ok(Box::new(self.tls.handshake(tcp, server, &post.authorities, post.at).await?))
    }

    /// Connects to a receiver, up to the point at which it takes a request.
    pub(crate) async fn connect(
        &self,
        post: &Post,
        connection: &mut JoinSet<()>,
    ) -> Result<http1::SendRequest<Full<Bytes>>, Delivery> {
        let stream = self.stream(post, None).await?;
        let shaken = http1::handshake(TokioIo::new(stream)).await;
        let (sender, driver) = shaken.map_err(|error| Delivery::later(broken_off(&error)))?;
        connection.spawn(async { drop(driver.await) });
        Ok(sender)
    }
}

pub(crate) fn broken_off(error: &hyper::Error) -> String {
    match error.source() {
        Some(cause) => format!("the exchange broke off: {error}: {cause}"),
        None => format!("the exchange broke off: {error}"),
    }
}

/// Reads an answer, as much of it as comes before the deadline.
async fn read(response: Response<Incoming>, deadline: Instant, at: Timestamp) -> Answer {
    let (head, mut incoming) = response.into_parts();
    let pause = pause_in(&head.headers, at);
    let mut answer = Answer { status: head.status.as_u16(), pause, ..Answer::default() };
    while let Ok(frame) = timeout_at(deadline, incoming.frame()).await {
        let Some(frame) = frame else {
            answer.is_whole = true;
            break;
        };
        let Ok(frame) = frame else { break };
        let Ok(data) = frame.into_data() else { continue };
        let room = MOST_OF_BODY - answer.body.len();
        answer.body.extend_from_slice(&data[..room.min(data.len())]);
        if data.len() >= room {
            break;
        }
    }
    answer
}

/// Returns the pause that an answer asks for, in seconds or until a date (RFC 9110, 10.2.3).
fn pause_in(headers: &HeaderMap, at: Timestamp) -> Duration {
    let asked = headers.get(RETRY_AFTER).and_then(|value| value.to_str().ok());
    let pause = asked.and_then(|asked| match asked.trim().parse() {
        Ok(seconds) => Some(Duration::from_secs(seconds)),
        Err(_) => {
            let moment = DateTimeParser::new().parse_timestamp(asked.trim()).ok()?;
            let moment = u64::try_from(moment.as_millisecond()).ok()?;
            Some(Timestamp(moment).since(at))
        }
    });
    pause.unwrap_or_default().min(LONGEST_PAUSE)
}

impl Answer {
    /// Tells whether the server accepted the request.
    pub(crate) fn is_success(&self) -> bool {
        matches!(self.status, 200..=299)
    }

    /// Tells whether the server or a proxy could not take the request at this moment.
    pub(crate) fn is_passing(&self) -> bool {
        matches!(self.status, 408 | 429 | 500..=599)
    }

    /// Returns the outcome for an answer after which the notification is sent again.
    pub(crate) fn later(&self) -> Delivery {
        // A proxy answers for a server that it did not hear. Half an answer may be a good one.
        let is_cut = self.is_success() && !self.is_whole;
        let perhaps_done = is_cut || matches!(self.status, 500 | 502 | 504);
        let is_down = self.status == 429 || !self.pause.is_zero();
        Delivery::Later { pause: self.pause, perhaps_done, is_down, reason: self.reason() }
    }

    /// Returns the outcome for an answer that refuses this notification.
    pub(crate) fn refused(&self) -> Delivery {
        Delivery::Refused(self.reason())
    }

    /// Returns the outcome for an answer that refuses every notification.
    pub(crate) fn broken(&self) -> Delivery {
        Delivery::Broken(self.reason())
    }

    /// Returns the outcome for a success that is not the one of this kind of receiver.
    ///
    /// So another server answered, such as a proxy.
    pub(crate) fn unconfirmed(&self, expected: &str) -> Delivery {
        let text = String::from_utf8_lossy(&self.body);
        let said = match text.trim() {
            "" => String::new(),
            text => format!("; it said: {text}"),
        };
        let status = self.status;
        Delivery::Refused(format!(
            "it answered {status}, where {expected} was expected; check the url{said}"
        ))
    }

    fn reason(&self) -> String {
        let text = String::from_utf8_lossy(&self.body);
        match self.status {
            300..=399 => format!("it answered {}, and redirects are not followed", self.status),
            _ if text.trim().is_empty() => format!("it answered {}", self.status),
            _ => format!("it answered {}: {text}", self.status),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_pause_comes_in_seconds_or_as_a_date_and_has_a_bound() {
        // 2026-11-21T14:01:10Z
        let at = Timestamp(1_795_269_670_000);
        for (value, seconds) in [
            ("30", 30),
            (" 7 ", 7),
            ("86400", 3600),
            ("Sat, 21 Nov 2026 14:03:10 GMT", 120),
            ("Sat, 21 Nov 2026 13:00:00 GMT", 0),
            ("Sun, 22 Nov 2026 14:01:10 GMT", 3600),
            ("soon", 0),
            ("-1", 0),
        ] {
            let headers = HeaderMap::from_iter([(RETRY_AFTER, value.parse().expect("a value"))]);
            assert_eq!(pause_in(&headers, at), Duration::from_secs(seconds), "{value}");
        }
        assert_eq!(pause_in(&HeaderMap::new(), at), Duration::ZERO);
    }

    #[test]
    fn a_url_is_joined_with_its_path_and_kept_as_it_is_without() {
        let post = |url: &str, path: &str| Post::json(url, path, &Value::Null, Timestamp(0));
        for (url, path, want) in [
            ("https://am.example:9093", "/api", "https://am.example:9093/api"),
            ("https://am.example/a/", "/api", "https://am.example/a/api"),
            ("https://hook.example/a/", "", "https://hook.example/a/"),
            ("http://[2001:db8::1]/?k=v", "", "http://[2001:db8::1]/?k=v"),
        ] {
            let post = post(url, path).expect(url);
            assert_eq!(post.url.as_str(), want);
            assert!(!post.host().contains(['[', ']']), "{}", post.host());
        }
        for bad in ["", "hook.example/a", "ftp://hook.example", "https://u:p@hook.example"] {
            let why = post(bad, "").err().expect("it is refused");
            assert!(why.starts_with("url: "), "{why}");
        }
    }
}
