//! Checks: the questions that observers ask every endpoint of a service, their timing, and the
//! expected answers.

use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use core::time::Duration;

use serde::{Deserialize, Serialize};

use super::bounds::{self, LONGEST_TTL, within};
use super::{DatabaseCheck, SpecError, spec_error};
use crate::id::CheckName;
use crate::logic_version::CONNECTION_REUSE;
use crate::name::DnsName;
use crate::sealed::Sealed;

/// A question that every observer asks of every endpoint of a service.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Check {
    /// Name of the check, unique in its service.
    pub name: CheckName,
    /// Protocol and content of the question.
    pub kind: CheckKind,
    /// Time from the start of one probe to the start of the next; at least 100 ms.
    pub interval: Duration,
    /// Time after which a probe without an answer has failed; at least 10 ms and less than
    /// `interval`.
    pub timeout: Duration,
    /// Passes in a row before an observer calls an endpoint up; 1–100.
    pub rise: u16,
    /// Failures in a row before an observer calls an endpoint down; 1–100.
    pub fall: u16,
    /// Time from the start of one probe to that of the next while an observer is making up its
    /// mind; at least 10 ms, at most `interval`.
    pub confirm: Duration,
}

impl Check {
    /// Most headers of an HTTP check.
    pub const MAX_HEADERS: usize = 32;
    /// Longest path or header value of a check, in bytes.
    pub const MAX_LINE: usize = bounds::LONGEST_TEXT;
    /// Longest text, byte sequence or certificate chain of a check, in bytes.
    pub const MAX_BLOB: usize = 64 * 1024;

    /// Checks that all fields are valid. Errors: the first invalid field, with the allowed values.
    pub(super) fn validate(&self) -> Result<(), SpecError> {
        let field = |part: &str| format!("checks[{}].{part}", self.name);
        if let CheckKind::Heartbeat(heartbeat) = &self.kind {
            return within(field("ttl"), heartbeat.ttl, (Duration::from_millis(500), LONGEST_TTL));
        }
        within(field("interval"), self.interval, (Duration::from_millis(100), LONGEST_TTL))?;
        if self.timeout < Duration::from_millis(10) || self.timeout >= self.interval {
            let problem = format!(
                "{:?} must be at least 10ms and less than the interval of {:?}",
                self.timeout, self.interval
            );
            return Err(spec_error(field("timeout"), problem));
        }
        within(field("confirm"), self.confirm, (Duration::from_millis(10), self.interval))?;
        for (part, count) in [("rise", self.rise), ("fall", self.fall)] {
            if !(1..=100).contains(&count) {
                return Err(spec_error(field(part), "must be 1 to 100"));
            }
        }
        self.kind.validate(&field)
    }
}

/// Protocol of a check, with its question and expected answer.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum CheckKind {
    /// An HTTP or HTTPS request.
    Http(HttpCheck),
    /// A TCP connection, with an optional short exchange.
    Tcp(TcpCheck),
    /// A call of `grpc.health.v1.Health/Check`.
    Grpc(GrpcCheck),
    /// A DNS query.
    Dns(DnsCheck),
    /// A TLS handshake, with a judgement of the certificate.
    Tls(TlsCheck),
    /// No question: the endpoint reports through the API, and silence for the TTL is a failure.
    Heartbeat(HeartbeatCheck),
    /// A login to a database, with a query for its role.
    Database(DatabaseCheck),
}

impl CheckKind {
    /// Returns the port that the check probes instead of the endpoint's.
    pub fn port(&self) -> Option<u16> {
        match self {
            Self::Http(check) => check.port,
            Self::Tcp(check) => check.port,
            Self::Grpc(check) => check.port,
            Self::Dns(check) => check.port,
            Self::Tls(check) => check.port,
            Self::Database(check) => check.port,
            Self::Heartbeat(_) => None,
        }
    }

    /// Name of the kind in manifests, metrics and messages.
    pub fn label(&self) -> &'static str {
        match self {
            Self::Http(check) if check.tls.is_some() => "https",
            Self::Http(_) => "http",
            Self::Tcp(_) => "tcp",
            Self::Grpc(_) => "grpc",
            Self::Dns(_) => "dns",
            Self::Tls(_) => "tls",
            Self::Database(check) => check.engine.label(),
            Self::Heartbeat(_) => "heartbeat",
        }
    }
}

impl CheckKind {
    /// Returns this check with its secrets sealed where `later` has them sealed.
    ///
    /// So a check does not count as changed because its secret was sealed. The core opens no
    /// secret, so a sealed one of the same length counts as the same.
    #[must_use]
    pub fn sealed_as(&self, later: &Self) -> Self {
        let is_news = |old: &[u8], new: &[u8]| {
            sealed_length(old).is_none() && sealed_length(new) == Some(old.len())
        };
        let mut sealed = self.clone();
        match (&mut sealed, later) {
            (Self::Http(asked), Self::Http(later)) => {
                let both = asked.headers.iter_mut().zip(&later.headers);
                let news = both.filter(|(old, new)| is_news(old.1.as_bytes(), new.1.as_bytes()));
                news.for_each(|(old, new)| old.1.clone_from(&new.1));
            }
            (Self::Tcp(asked), Self::Tcp(later)) if is_news(&asked.send, &later.send) => {
                asked.send.clone_from(&later.send);
            }
            (Self::Database(asked), Self::Database(later)) => {
                if let (Some(old), Some(new)) = (&mut asked.password, &later.password)
                    && is_news(old.as_bytes(), new.as_bytes())
                {
                    old.clone_from(new);
                }
            }
            _ => {}
        }
        sealed
    }

    fn validate(&self, field: &dyn Fn(&str) -> String) -> Result<(), SpecError> {
        match self {
            Self::Http(http) => http.validate(field),
            Self::Database(database) => database.validate(field),
            Self::Tcp(tcp) => {
                bounds::port(field("port"), tcp.port)?;
                if tcp.send.len() > Check::MAX_BLOB || tcp.expect.len() > 4096 {
                    return Err(spec_error(
                        field("expect"),
                        "at most 4096 bytes; send at most 65536",
                    ));
                }
                Ok(())
            }
            Self::Grpc(grpc) => {
                bounds::port(field("port"), grpc.port)?;
                bounds::one_line(field("service"), &grpc.service)?;
                grpc.tls.iter().try_for_each(|tls| tls.validate(field))
            }
            Self::Dns(dns) => {
                bounds::port(field("port"), dns.port)?;
                bounds::token(field("record_type"), &dns.record_type)?;
                bounds::token(field("expect_rcode"), &dns.expect_rcode)?;
                dns.expect_data
                    .iter()
                    .try_for_each(|data| bounds::one_line(field("expect_data"), data))
            }
            Self::Tls(tls) => {
                bounds::port(field("port"), tls.port)?;
                tls.options.validate(field)
            }
            Self::Heartbeat(_) => Ok(()),
        }
    }
}

/// Returns the length of the secret that a text seals; `None` if the text is not sealed.
fn sealed_length(text: &[u8]) -> Option<usize> {
    // The key's id in hex, and a colon.
    const KEY: usize = 17;
    const TAG: usize = Sealed::MAX_CIPHERTEXT - Sealed::MAX_SECRET;
    let base64 = text.strip_prefix(Sealed::TEXT.as_bytes())?.get(KEY..)?;
    let digits = base64.iter().take_while(|digit| **digit != b'=').count();
    (digits * 3 / 4).checked_sub(Sealed::NONCE + TAG)
}

/// TLS settings of a check, and its demands on the endpoint's certificate.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct TlsOptions {
    /// Name for SNI and for the certificate.
    ///
    /// If absent, an endpoint with a name uses that name. An endpoint with an address uses the
    /// declared Host, else the service's name, and a certificate for any of these is accepted.
    pub server_name: Option<String>,
    /// Trusted certificate authorities in PEM; the system's if absent.
    pub ca_pem: Option<String>,
    /// `true` if the certificate's chain and name are verified; its expiry is always judged.
    pub verify: bool,
    /// Number of days for which the certificate must still be valid.
    pub min_days_left: Option<u16>,
    /// Client certificate of the check with its private key, in PEM; it is stored only sealed.
    pub client_pem: Option<String>,
}

impl CheckKind {
    /// Returns the TLS options, if the check speaks TLS.
    pub fn tls(&self) -> Option<&TlsOptions> {
        match self {
            Self::Http(http) => http.tls.as_ref(),
            Self::Grpc(grpc) => grpc.tls.as_ref(),
            Self::Database(database) => database.tls.as_ref(),
            Self::Tls(tls) => Some(&tls.options),
            Self::Tcp(_) | Self::Dns(_) | Self::Heartbeat(_) => None,
        }
    }

    /// Like [`Self::tls`], but mutable.
    pub fn tls_mut(&mut self) -> Option<&mut TlsOptions> {
        match self {
            Self::Http(http) => http.tls.as_mut(),
            Self::Grpc(grpc) => grpc.tls.as_mut(),
            Self::Database(database) => database.tls.as_mut(),
            Self::Tls(tls) => Some(&mut tls.options),
            Self::Tcp(_) | Self::Dns(_) | Self::Heartbeat(_) => None,
        }
    }
}

impl TlsOptions {
    /// Returns a PEM text without its private keys, which are useless in a list of certificates.
    pub fn without_keys(pem: &str) -> String {
        let mut in_key = false;
        let is_kept = |line: &&str| {
            let is_border = line.contains("PRIVATE KEY-----");
            let is_kept = !in_key && !is_border;
            in_key = (in_key || is_border) && !line.contains("-----END");
            is_kept
        };
        pem.split_inclusive('\n').filter(is_kept).collect()
    }

    pub(super) fn validate(&self, field: &dyn Fn(&str) -> String) -> Result<(), SpecError> {
        if let Some(name) = &self.server_name {
            bounds::one_line(field("tls.server_name"), name)?;
        }
        let bounded = |name, pem: &String| bounds::text(field(name), pem, Check::MAX_BLOB);
        self.ca_pem.iter().try_for_each(|pem| bounded("tls.ca_pem", pem))?;
        self.client_pem.iter().try_for_each(|pem| bounded("tls.client_pem", pem))
    }
}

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

/// Expected content of a response body, judged on its first 64 KiB.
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
        }
    }
}

impl HttpCheck {
    /// Logic version that brought `reuse_connection`.
    pub const REUSE_FROM: u32 = CONNECTION_REUSE;

    fn validate(&self, field: &dyn Fn(&str) -> String) -> Result<(), SpecError> {
        bounds::token(field("method"), &self.method)?;
        if !self.path.starts_with('/') {
            return Err(spec_error(field("path"), format!("{:?} must begin with '/'", self.path)));
        }
        bounds::one_line(field("path"), &self.path)?;
        bounds::port(field("port"), self.port)?;
        if self.headers.len() > Check::MAX_HEADERS {
            let problem = format!("at most {} are allowed", Check::MAX_HEADERS);
            return Err(spec_error(field("headers"), problem));
        }
        for (name, value) in &self.headers {
            bounds::token(field("headers"), name)?;
            bounds::one_line(field(&format!("headers[{name}]")), value)?;
        }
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

/// A TCP connection, with an optional short exchange.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct TcpCheck {
    /// Port of the connection; the endpoint's port if absent.
    pub port: Option<u16>,
    /// Bytes that the check sends after connecting.
    pub send: Vec<u8>,
    /// Bytes that must occur in the first 4 KiB received; if empty, the check awaits nothing.
    pub expect: Vec<u8>,
}

/// A call of `grpc.health.v1.Health/Check`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct GrpcCheck {
    /// Port of the call; the endpoint's port if absent.
    pub port: Option<u16>,
    /// Name of the gRPC service; empty for the whole server.
    pub service: String,
    /// TLS options; present for gRPC over TLS.
    pub tls: Option<TlsOptions>,
}

/// A DNS query over UDP, repeated over TCP if the response is truncated.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct DnsCheck {
    /// Port of the query; the endpoint's port if absent.
    pub port: Option<u16>,
    /// Queried DNS name.
    pub name: DnsName,
    /// Queried record type, such as `A`.
    pub record_type: String,
    /// Expected response code, such as `NOERROR`.
    pub expect_rcode: String,
    /// Record data that must all be in the response, in presentation form.
    pub expect_data: Vec<String>,
}

impl Default for DnsCheck {
    /// An `A` query for the root that expects `NOERROR`.
    fn default() -> Self {
        Self {
            port: None,
            name: DnsName::root(),
            record_type: "A".into(),
            expect_rcode: "NOERROR".into(),
            expect_data: Vec::new(),
        }
    }
}

/// A TLS handshake, with a judgement of the certificate.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct TlsCheck {
    /// Port of the handshake; the endpoint's port if absent.
    pub port: Option<u16>,
    /// TLS settings, and demands on the certificate.
    pub options: TlsOptions,
}

/// A check in which the endpoint itself reports through the API.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct HeartbeatCheck {
    /// Silence after which the endpoint counts as failed; at least 500 ms.
    pub ttl: Duration,
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns a PEM block with this label.
    fn pem(label: &str) -> String {
        format!("-----BEGIN {label}-----\nAAAA\nBBBB\n-----END {label}-----\n")
    }

    #[test]
    fn a_text_of_certificates_loses_its_private_keys() {
        let certificate = pem("CERTIFICATE");
        for label in ["PRIVATE KEY", "RSA PRIVATE KEY", "EC PRIVATE KEY", "ENCRYPTED PRIVATE KEY"] {
            let key = pem(label);
            for text in [
                format!("{key}{certificate}{certificate}"),
                format!("{certificate}{key}{certificate}"),
                format!("{certificate}{certificate}{key}"),
            ] {
                let kept = TlsOptions::without_keys(&text);
                assert_eq!(kept, format!("{certificate}{certificate}"), "{text}");
            }
            let (cut_off, _) = key.split_once("-----END").expect("a block ends");
            assert_eq!(TlsOptions::without_keys(cut_off), "", "{label}");
        }
    }
}
