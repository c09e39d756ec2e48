//! HTTP checks: the request, how it reaches the endpoint, and the expected response.

use alloc::boxed::Box;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use core::time::Duration;

use serde::{Deserialize, Serialize};

use super::{Assertion, Check, DialogueStep, ProxyProtocol, ResponsePart, TlsOptions};
use crate::logic_version::CONNECTION_REUSE;
use crate::spec::{SpecError, bounds, spec_error};

/// HTTP version of a check.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum HttpVersion {
    /// HTTP/1.1.
    Http11,
    /// HTTP/2, by ALPN over TLS and with prior knowledge in clear text.
    Http2,
}

/// An inclusive range of HTTP status codes.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct StatusRange {
    /// Lowest accepted status code; 100–599.
    pub from: u16,
    /// Highest accepted status code; `from`–599.
    pub to: u16,
}

/// Expected content of a response body.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum BodyExpectation {
    /// The body contains this text.
    Contains(String),
    /// The body matches this regular expression.
    Matches(String),
    /// The value at this JSON pointer (RFC 6901) equals `equals`, as text or as JSON.
    Pointer {
        /// JSON pointer, such as `/status/ready`.
        pointer: String,
        /// Expected value, such as `true`.
        equals: String,
    },
}

/// An HTTP or HTTPS request with the expected response.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct HttpCheck {
    /// TLS options; present for HTTPS.
    pub tls: Option<TlsOptions>,
    /// HTTP version of the request.
    pub version: HttpVersion,
    /// Request method, such as `GET` or `HEAD`.
    pub method: String,
    /// Path and query, beginning with `/`.
    pub path: String,
    /// Host header; if absent, the endpoint's address, or over TLS the service's name.
    pub host: Option<String>,
    /// Further request headers, sent as given.
    pub headers: Vec<(String, String)>,
    /// Port of the request; the endpoint's port if absent.
    pub port: Option<u16>,
    /// Accepted status codes; 200–299 if empty.
    pub expect_status: Vec<StatusRange>,
    /// Expected content of the body; anything if absent.
    pub expect_body: Option<BodyExpectation>,
    /// Latency above which a correct response still is a failure.
    pub max_latency: Option<Duration>,
    /// Number of redirects that the check follows, 0–10; 0 by default.
    ///
    /// The allow and deny lists hold for redirects too.
    pub follow_redirects: u8,
    /// `true` if a probe asks over the connection of the last one, where that passed; only in
    /// HTTP/1.1.
    pub reuse_connection: bool,
    /// Status codes of a healthy standby. If there are any, `expect_status` identifies a primary.
    pub standby_status: Vec<StatusRange>,
    /// Request body.
    pub body: Vec<u8>,
    /// Assertions on the headers and the body.
    pub assertions: Vec<Assertion>,
    /// Credentials for a bearer token.
    pub oauth2: Option<Box<OAuth2>>,
    /// Proxy through which the request goes.
    pub proxy: Option<Box<HttpProxy>>,
    /// PROXY protocol header that the check sends first.
    pub proxy_protocol: Option<ProxyProtocol>,
    /// `true` if cookies are kept across the redirects of one probe.
    pub cookies: bool,
    /// `true` if the request opens a WebSocket.
    pub websocket: bool,
    /// Messages that are exchanged over that WebSocket.
    pub dialogue: Vec<DialogueStep>,
    /// `true` if the connection of a passing probe stays open, so that a crash of the server starts
    /// the next probe at once.
    pub watch_connection: bool,
    /// Bytes of the response body that are searched; [`Self::DEFAULT_BODY_BYTES`] if absent.
    pub max_body_bytes: Option<u32>,
    /// `true` if a final response in HTTP/1.0 is a failure.
    pub reject_http10: bool,
    /// Like `max_latency`, but measured until the headers of the final response.
    pub max_header_latency: Option<Duration>,
    /// `true` if the final response must come over TLS.
    pub require_tls: bool,
    /// `true` if a final response over TLS is a failure.
    pub reject_tls: bool,
}

impl Default for HttpCheck {
    /// `GET /` over plain HTTP/1.1.
    fn default() -> Self {
        Self {
            tls: None,
            version: HttpVersion::Http11,
            method: "GET".into(),
            path: "/".into(),
            host: None,
            headers: Vec::new(),
            port: None,
            expect_status: Vec::new(),
            expect_body: None,
            max_latency: None,
            follow_redirects: 0,
            reuse_connection: false,
            standby_status: Vec::new(),
            body: Vec::new(),
            assertions: Vec::new(),
            oauth2: None,
            proxy: None,
            proxy_protocol: None,
            cookies: false,
            websocket: false,
            dialogue: Vec::new(),
            watch_connection: false,
            max_body_bytes: None,
            reject_http10: false,
            max_header_latency: None,
            require_tls: false,
            reject_tls: false,
        }
    }
}

impl HttpCheck {
    /// Logic version that brought `reuse_connection`.
    pub const REUSE_FROM: u32 = CONNECTION_REUSE;
    /// Default of `max_body_bytes`.
    pub const DEFAULT_BODY_BYTES: u32 = 8 << 20;
    /// Highest `max_body_bytes`.
    pub const MAX_BODY_BYTES: u32 = 64 << 20;

    /// Returns `true` if the check is one request without a body, sent straight to the endpoint.
    pub fn is_plain(&self) -> bool {
        self.body.is_empty()
            && self.assertions.is_empty()
            && self.oauth2.is_none()
            && self.proxy.is_none()
            && self.proxy_protocol.is_none()
            && !self.cookies
            && !self.websocket
            && !self.reject_http10
            && self.max_header_latency.is_none()
            && !self.require_tls
            && !self.reject_tls
            && self.final_certificate_min_days_left().is_none()
    }

    /// Returns `tls.min_days_left` if it applies only to the server at which the redirects end.
    pub fn final_certificate_min_days_left(&self) -> Option<u16> {
        self.tls.as_ref().filter(|tls| tls.leaf_only && self.follow_redirects > 0)?.min_days_left
    }

    /// Checks the keys that a [plain](Self::is_plain) check lacks.
    fn validate_extras(&self, field: &dyn Fn(&str) -> String) -> Result<(), SpecError> {
        if self.body.len() > Check::MAX_BLOB {
            return Err(spec_error(field("body"), "must be at most 65536 bytes"));
        }
        Assertion::validate_all(&self.assertions, field, ResponsePart::HTTP)?;
        self.oauth2.iter().try_for_each(|oauth2| oauth2.validate(field))?;
        self.proxy.iter().try_for_each(|proxy| proxy.validate(field))?;
        DialogueStep::validate_all(&self.dialogue, field, 0)?;
        if !self.websocket && !self.dialogue.is_empty() {
            return Err(spec_error(field("dialogue"), "over HTTP it needs websocket: true"));
        }
        let tests_body = |one: &Assertion| one.field.part != ResponsePart::Header;
        let conflicts = [
            ("method", self.method != "GET"),
            ("http_version", self.version == HttpVersion::Http2),
            ("body", !self.body.is_empty()),
            ("reuse_connection", self.reuse_connection),
            ("expect.status", !self.expect_status.is_empty() || !self.standby_status.is_empty()),
            ("expect", self.expect_body.is_some() || self.assertions.iter().any(tests_body)),
        ];
        match conflicts.into_iter().find(|(_, is_set)| self.websocket && *is_set) {
            Some((key, _)) => {
                let problem = "a WebSocket handshake is a GET in HTTP/1.1 with status 101 and no \
                               body; remove this key, and put messages into dialogue";
                Err(spec_error(field(key), problem))
            }
            None => Ok(()),
        }
    }

    fn validate_limits(&self, field: &dyn Fn(&str) -> String) -> Result<(), SpecError> {
        if self.max_body_bytes.is_some_and(|bytes| !(1024..=Self::MAX_BODY_BYTES).contains(&bytes))
        {
            let problem = format!("must be 1024 to {}", Self::MAX_BODY_BYTES);
            return Err(spec_error(field("max_body_bytes"), problem));
        }
        if self.max_header_latency == Some(Duration::ZERO) {
            return Err(spec_error(field("max_header_latency"), "must be at least 1ms"));
        }
        Ok(())
    }

    fn validate_tls_after_redirects(
        &self,
        field: &dyn Fn(&str) -> String,
    ) -> Result<(), SpecError> {
        if self.require_tls && self.reject_tls {
            let problem = "it contradicts require_tls; remove one of them";
            return Err(spec_error(field("reject_tls"), problem));
        }
        if self.reuse_connection && self.final_certificate_min_days_left().is_some() {
            let problem = "tls.leaf_only with follow_redirects needs a handshake in every probe; \
                           remove one of these keys";
            return Err(spec_error(field("reuse_connection"), problem));
        }
        Ok(())
    }

    fn validate_watch(&self, field: &dyn Fn(&str) -> String) -> Result<(), SpecError> {
        let conflicts = [
            ("reuse_connection", self.reuse_connection),
            ("HTTP/2", self.version == HttpVersion::Http2),
            ("proxy", self.proxy.is_some()),
            ("proxy_protocol", self.proxy_protocol.is_some()),
            ("websocket", self.websocket),
        ];
        match conflicts.into_iter().find(|(_, is_set)| self.watch_connection && *is_set) {
            Some((other, _)) => {
                let problem = format!("it does not work with {other}; remove one of them");
                Err(spec_error(field("watch_connection"), problem))
            }
            None => Ok(()),
        }
    }

    pub(super) fn validate(&self, field: &dyn Fn(&str) -> String) -> Result<(), SpecError> {
        bounds::token(field("method"), &self.method)?;
        if !self.path.starts_with('/') {
            return Err(spec_error(field("path"), format!("{:?} must begin with '/'", self.path)));
        }
        bounds::one_line(field("path"), &self.path)?;
        bounds::port(field("port"), self.port)?;
        validate_headers(field, "headers", &self.headers)?;
        self.validate_extras(field)?;
        self.validate_watch(field)?;
        self.validate_limits(field)?;
        self.validate_tls_after_redirects(field)?;
        if let Some(host) = &self.host {
            bounds::one_line(field("host"), host)?;
        }
        let impossible = |r: &StatusRange| r.from < 100 || r.to > 599 || r.from > r.to;
        if self.expect_status.iter().any(impossible) {
            let problem = "codes are 100 to 599, a range from low to high";
            return Err(spec_error(field("expect_status"), problem));
        }
        let success = [StatusRange { from: 200, to: 299 }];
        let primary =
            if self.expect_status.is_empty() { &success[..] } else { &self.expect_status };
        let overlaps = |r: &StatusRange| primary.iter().any(|p| p.from <= r.to && r.from <= p.to);
        if self.standby_status.iter().any(|range| impossible(range) || overlaps(range)) {
            let problem = "codes are 100 to 599, and must differ from those of expect.status";
            return Err(spec_error(field("expect.standby_status"), problem));
        }
        if self.follow_redirects > 10 {
            return Err(spec_error(field("follow_redirects"), "at most 10"));
        }
        if self.reuse_connection && self.version == HttpVersion::Http2 {
            let problem = "only HTTP/1.1 reuses connections; remove this key, or http_version";
            return Err(spec_error(field("reuse_connection"), problem));
        }
        self.tls.iter().try_for_each(|tls| tls.validate(field))?;
        let expected = match &self.expect_body {
            Some(BodyExpectation::Contains(text) | BodyExpectation::Matches(text)) => text,
            Some(BodyExpectation::Pointer { pointer, equals }) => {
                if !pointer.is_empty() && !pointer.starts_with('/') {
                    let problem = format!("{pointer:?} must be empty or begin with '/' (RFC 6901)");
                    return Err(spec_error(field("expect_body.pointer"), problem));
                }
                equals
            }
            None => return Ok(()),
        };
        bounds::text(field("expect_body"), expected, Check::MAX_BLOB)
    }
}

/// Credentials with which a check gets a bearer token (RFC 6749, 4.4).
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct OAuth2 {
    /// URL of the token endpoint. Over HTTPS it is verified with the check's CA, or the system's.
    pub token_url: String,
    /// Client id.
    pub client_id: String,
    /// Client secret, which an agent with a sealing key stores sealed.
    pub client_secret: String,
    /// Further form parameters, such as `scope` and `audience`.
    pub params: Vec<(String, String)>,
}

impl OAuth2 {
    fn validate(&self, field: &dyn Fn(&str) -> String) -> Result<(), SpecError> {
        validate_url(field("oauth2.token_url"), &self.token_url)?;
        bounds::one_line(field("oauth2.client_id"), &self.client_id)?;
        bounds::one_line(field("oauth2.client_secret"), &self.client_secret)?;
        validate_headers(field, "oauth2.params", &self.params)
    }
}

/// An HTTP proxy through which a check reaches the endpoint.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct HttpProxy {
    /// `http://HOST:PORT`.
    pub url: String,
    /// Headers for the proxy, such as `Proxy-Authorization`.
    pub headers: Vec<(String, String)>,
}

impl HttpProxy {
    fn validate(&self, field: &dyn Fn(&str) -> String) -> Result<(), SpecError> {
        validate_url(field("proxy.url"), &self.url)?;
        if !self.url.starts_with("http://") {
            return Err(spec_error(field("proxy.url"), "only http:// proxies are supported"));
        }
        validate_headers(field, "proxy.headers", &self.headers)
    }
}

/// Checks an HTTP or HTTPS URL. The error never repeats it, because it may contain a password.
pub(super) fn validate_url(field: String, url: &str) -> Result<(), SpecError> {
    let rest = url.strip_prefix("http://").or_else(|| url.strip_prefix("https://"));
    let authority = rest.and_then(|rest| rest.split(['/', '?', '#']).next()).unwrap_or_default();
    if authority.is_empty() || url.contains(' ') {
        return Err(spec_error(field, "must be a URL that starts with http:// or https://"));
    }
    if authority.contains('@') {
        let problem = "a URL is stored in clear text; put credentials into a header instead";
        return Err(spec_error(field, problem));
    }
    bounds::one_line(field, url)
}

/// Checks the names and values under a key.
pub(super) fn validate_headers(
    field: &dyn Fn(&str) -> String,
    key: &str,
    headers: &[(String, String)],
) -> Result<(), SpecError> {
    bounds::count(field(key), headers.len(), Check::MAX_HEADERS)?;
    headers.iter().try_for_each(|(name, value)| {
        bounds::token(field(key), name)?;
        bounds::one_line(field(&format!("{key}[{name}]")), value)
    })
}
