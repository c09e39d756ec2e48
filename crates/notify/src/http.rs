//! One HTTP request to a receiver: no redirects, one time limit, and a bounded answer.

use std::error::Error as _;
use std::fmt::Debug;
use std::time::Duration;

use bytes::Bytes;
use holdfast_types::Timestamp;
use http_body_util::{BodyExt as _, Full};
use hyper::body::Incoming;
use hyper::client::conn::http1;
use hyper::header::{CONTENT_TYPE, HOST, PROXY_AUTHORIZATION, RETRY_AFTER, USER_AGENT};
use hyper::{HeaderMap, Method, Request, Response, Uri};
use hyper_util::rt::TokioIo;
use jiff::fmt::rfc2822::DateTimeParser;
use serde_json::Value;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::task::JoinSet;
use tokio::time::{Instant, timeout_at};
use url::{Position, Url};

use crate::delivery::Delivery;
use crate::dial::Dialer;
use crate::failure_text::{RESPONDED, RESPONSE_LABEL};
use crate::outbound::{Origin, header_map};
use crate::proxy::{self, Proxy};
use crate::secret::Secret;
use crate::tls::{Authorities, Tls};
use crate::transfer_error::TransferError;

/// The most bytes of an answer's body that are read.
pub(crate) const MOST_OF_BODY: usize = 64 * 1024;
/// The time limit of an exchange.
const LIMIT: Duration = Duration::from_secs(10);
/// The longest pause that a receiver can ask for.
const LONGEST_PAUSE: Duration = Duration::from_secs(3600);
/// The shortest header value that is hidden in a successful answer. A shorter one, such as the
/// number of a tenant, may be part of the data.
const SHORTEST_TOKEN: usize = 16;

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
#[derive(Debug, Clone)]
pub(crate) struct Http {
    pub(crate) dialer: Dialer,
    pub(crate) tls: Tls,
}

/// A connection that can carry HTTP.
pub(crate) trait Stream:
    AsyncRead + AsyncWrite + Debug + Send + Sync + Unpin + 'static
{
}
impl<T: AsyncRead + AsyncWrite + Debug + Send + Sync + Unpin + 'static> Stream for T {}

impl Post {
    /// Makes a request with a JSON body for a URL. `path` comes behind a base URL, and is empty
    /// behind a whole one. Errors: the field, and what is wrong with it.
    pub(crate) fn json(url: &str, path: &str, body: &Value, at: Timestamp) -> Result<Self, String> {
        let base = if path.is_empty() { url } else { url.trim_end_matches('/') };
        let url = Url::parse(&format!("{base}{path}"))
            .map_err(|error| format!("url: {error}; write it like https://HOST/PATH"))?;
        if !matches!(url.scheme(), "http" | "https") {
            return Err("url: it is not an HTTP URL; write it like https://HOST/PATH".into());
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
            request = request.header(*name, value.as_bytes());
        }
        let body = Full::new(Bytes::from(self.body.clone()));
        // The error could quote the value.
        request
            .body(body)
            .map_err(|_| "a secret contains characters that are not valid in an HTTP header".into())
    }
}

/// A connection that is ready for a request of HTTP/1.
pub(crate) struct Sender {
    inner: http1::SendRequest<Full<Bytes>>,
    /// Configured headers for the server, and the credentials for a forwarding proxy.
    headers: HeaderMap,
    /// Scheme and authority of the server, if a proxy forwards the request.
    forward_to: Option<String>,
}

impl Sender {
    /// Sends a request whose URI is a path.
    pub(crate) async fn send_request(
        &mut self,
        mut request: Request<Full<Bytes>>,
    ) -> Result<Response<Incoming>, hyper::Error> {
        add_missing(request.headers_mut(), &self.headers);
        let absolute = self.forward_to.as_ref().map(|to| format!("{to}{}", request.uri()));
        if let Some(uri) = absolute.and_then(|uri| uri.parse::<Uri>().ok()) {
            *request.uri_mut() = uri;
        }
        self.inner.send_request(request).await
    }

    /// Hides the values of configured headers in the body of an answer.
    pub(crate) fn redact(&self, status: u16, body: &mut Vec<u8>) {
        for secret in secrets_in(&self.headers) {
            if status >= 300 || secret.reveal().len() >= SHORTEST_TOKEN {
                let hidden = secret.hidden_in(&String::from_utf8_lossy(body));
                *body = hidden.into_bytes();
            }
        }
    }
}

/// Adds the configured headers that a request does not have.
pub(crate) fn add_missing(own: &mut HeaderMap, configured: &HeaderMap) {
    for (name, value) in configured {
        own.entry(name).or_insert_with(|| value.clone());
    }
}

/// Returns the values of configured headers.
pub(crate) fn secrets_in(headers: &HeaderMap) -> Vec<Secret> {
    headers.values().map(|value| Secret::new(String::from_utf8_lossy(value.as_bytes()))).collect()
}

impl Http {
    pub(crate) fn new(dialer: Dialer) -> Self {
        Self { dialer, tls: Tls::default() }
    }

    /// Sends a request and reads the answer. Errors: the outcome if there is no answer.
    pub(crate) async fn send(&self, post: &Post) -> Result<Answer, Delivery> {
        self.send_with(post, &[]).await
    }

    /// As [`Http::send`], with the custom headers of a receiver.
    pub(crate) async fn send_with(
        &self,
        post: &Post,
        headers: &[(String, Secret)],
    ) -> Result<Answer, Delivery> {
        let deadline = Instant::now() + post.limit;
        let limit = post.limit.as_secs();
        let mut request = post.request().map_err(Delivery::Broken)?;
        request.headers_mut().extend(header_map(headers).map_err(Delivery::Broken)?);
        // The connection ends with its task, which ends when the set is dropped.
        let mut connection = JoinSet::new();
        let connected = timeout_at(deadline, self.connect(post, &mut connection)).await;
        let unconnected =
            |_| Delivery::later(format!("it did not accept the request within {limit} s"));
        let mut sender = connected.map_err(unconnected)?.map_err(|error| error.delivery)?;
        let answered = timeout_at(deadline, sender.send_request(request)).await;
        let note = self.tls.files.withheld(&Origin::of(&post.url)).unwrap_or_default();
        match answered {
            Ok(Ok(response)) if response.status().as_u16() == 407 => Err(proxy::refusal(407)),
            Ok(Ok(response)) => {
                let mut answer = read(response, deadline, post.at).await;
                sender.redact(answer.status, &mut answer.body);
                if matches!(answer.status, 401 | 403) {
                    answer.body.extend_from_slice(note.as_bytes());
                }
                Ok(answer)
            }
            Ok(Err(error)) => Err(Delivery::unanswered(format!("{}{note}", broken_off(&error)))),
            Err(_) => Err(Delivery::unanswered(format!("it did not respond within {limit} s"))),
        }
    }

    /// Connects to the server of a request; with TLS, it asks for `protocol` by ALPN.
    pub(crate) async fn stream(
        &self,
        post: &Post,
        protocol: Option<&[u8]>,
    ) -> Result<Box<dyn Stream>, Delivery> {
        let proxy = self.proxy_to(&Origin::of(&post.url)).await?;
        self.stream_through(proxy, post, protocol).await.map_err(|error| error.delivery)
    }

    async fn stream_through(
        &self,
        proxy: Option<Proxy>,
        post: &Post,
        protocol: Option<&[u8]>,
    ) -> Result<Box<dyn Stream>, TransferError> {
        let server = Origin::of(&post.url);
        let stream = self.open_transport(proxy, &server, post.at).await?;
        self.tls.secure(stream, &server, protocol, &post.authorities, post.at).await
    }

    /// Connects directly or through a tunnel, without TLS.
    async fn open_transport(
        &self,
        proxy: Option<Proxy>,
        server: &Origin,
        at: Timestamp,
    ) -> Result<Box<dyn Stream>, TransferError> {
        let stream: Box<dyn Stream> = match proxy {
            Some(proxy) => proxy.tunnel(self.reach(&proxy, at).await?, server).await?,
            None => Box::new(self.dialer.connect(&server.host, server.port).await?),
        };
        Ok(stream)
    }

    /// Returns the server's certificate in DER; `None` without TLS, or if the handshake fails.
    pub(crate) async fn certificate(
        &self,
        post: &Post,
        protocol: Option<&[u8]>,
    ) -> Option<Vec<u8>> {
        let server = Some(Origin::of(&post.url)).filter(|server| server.is_tls)?;
        let proxy = self.proxy_to(&server).await.ok()?;
        let stream = self.open_transport(proxy, &server, post.at).await.ok()?;
        let stream =
            self.tls.connect(stream, &server, protocol, &post.authorities, post.at).await.ok()?;
        let (_, connection) = stream.get_ref();
        Some(connection.peer_certificates()?.first()?.to_vec())
    }

    /// Connects to a receiver, up to the point at which it takes a request.
    pub(crate) async fn connect(
        &self,
        post: &Post,
        connection: &mut JoinSet<()>,
    ) -> Result<Sender, TransferError> {
        let server = Origin::of(&post.url);
        let mut headers = self.tls.files.credentials(&server).await?.headers;
        let (stream, forward_to) = match self.proxy_to(&server).await? {
            // Proxies usually allow tunnels only to the port of TLS.
            Some(proxy) if !server.is_tls => {
                if let Some(login) = &proxy.authorization {
                    headers.insert(PROXY_AUTHORIZATION, login.clone());
                }
                let origin = post.url.origin().ascii_serialization();
                (self.reach(&proxy, post.at).await?, Some(origin))
            }
            proxy => (self.stream_through(proxy, post, None).await?, None),
        };
        let shaken = http1::handshake(TokioIo::new(stream)).await;
        let (inner, driver) = shaken.map_err(|error| Delivery::later(broken_off(&error)))?;
        connection.spawn(async { drop(driver.await) });
        Ok(Sender { inner, headers, forward_to })
    }
}

pub(crate) fn broken_off(error: &hyper::Error) -> String {
    match error.source() {
        Some(cause) => format!("the request was interrupted: {error}: {cause}"),
        None => format!("the request was interrupted: {error}"),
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
pub(crate) fn pause_in(headers: &HeaderMap, at: Timestamp) -> Duration {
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
            text => format!("; {RESPONSE_LABEL}: {text}"),
        };
        let status = self.status;
        Delivery::Refused(format!(
            "it {RESPONDED} {status}, where {expected} was expected; check the url{said}"
        ))
    }

    fn reason(&self) -> String {
        let text = String::from_utf8_lossy(&self.body);
        match self.status {
            300..=399 => format!("it {RESPONDED} {}, and redirects are not followed", self.status),
            _ if text.trim().is_empty() => format!("it {RESPONDED} {}", self.status),
            _ => format!("it {RESPONDED} {}: {text}", self.status),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_tenant_is_sent_in_any_script() {
        let mut post = Post::bare("http://metrics.test/", Timestamp(0)).expect("a URL");
        post.headers.push(("x-scope-orgid", "zürich".into()));
        let request = post.request().expect("valid");
        assert_eq!(request.headers()["x-scope-orgid"].as_bytes(), "zürich".as_bytes());
    }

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
            assert!(!Origin::of(&post.url).host.contains(['[', ']']), "{url}");
        }
        for bad in ["", "hook.example/a", "ftp://hook.example", "https://u:p@hook.example"] {
            let why = post(bad, "").err().expect("it is refused");
            assert!(why.starts_with("url: "), "{why}");
        }
    }
}
