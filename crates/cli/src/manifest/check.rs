//! `checks` of a service's manifest: one flat map per check, with a `type`.
//!
//! A key that another type has and this one has not is refused like an unknown one. What is absent gets the default
//! written here, once.

use std::path::Path;
use std::time::Duration;

use holdfast_core::spec::{
    BodyExpectation, Check, CheckKind, DatabaseCheck, DatabaseEngine, DnsCheck, GrpcCheck,
    HeartbeatCheck, HttpCheck, HttpVersion, SpecError, TcpCheck, TlsCheck, TlsOptions,
};
use holdfast_core::{CheckName, DnsName, pem};
use serde::{Deserialize, Serialize};

use super::duration::Span;
use super::guards;
use super::text::{Bytes, Codes, Headers};
use crate::saved;

mod shown;

/// The largest file of certificate authorities.
const MAX_CA_BYTES: u64 = 1 << 20;
const INTERVAL: Duration = Duration::from_secs(10);
const TIMEOUT: Duration = Duration::from_secs(4);
const CONFIRM: (Duration, Duration) = (Duration::from_millis(50), Duration::from_secs(1));
const RISE: u16 = 2;
const FALL: u16 = 3;

/// `type`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
enum Type {
    Http,
    Https,
    Tcp,
    Grpc,
    Dns,
    Tls,
    Heartbeat,
    Postgres,
    Mysql,
    Redis,
}

/// A check as it is written.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(try_from = "Flat")]
pub(super) struct CheckForm(Flat);

#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct Flat {
    name: CheckName,
    #[serde(rename = "type")]
    kind: Type,
    #[serde(skip_serializing_if = "Option::is_none")]
    interval: Option<Span>,
    #[serde(skip_serializing_if = "Option::is_none")]
    timeout: Option<Span>,
    #[serde(skip_serializing_if = "Option::is_none")]
    rise: Option<u16>,
    #[serde(skip_serializing_if = "Option::is_none")]
    fall: Option<u16>,
    #[serde(skip_serializing_if = "Option::is_none")]
    confirm: Option<Span>,
    #[serde(skip_serializing_if = "Option::is_none")]
    port: Option<u16>,
    #[serde(skip_serializing_if = "Option::is_none")]
    http_version: Option<Version>,
    #[serde(skip_serializing_if = "Option::is_none")]
    method: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    path: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    host: Option<String>,
    #[serde(default, skip_serializing_if = "Headers::is_empty")]
    headers: Headers,
    #[serde(
        default,
        skip_serializing_if = "Option::is_none",
        deserialize_with = "guards::max_latency"
    )]
    max_latency: Option<Span>,
    #[serde(skip_serializing_if = "Option::is_none")]
    follow_redirects: Option<u8>,
    #[serde(skip_serializing_if = "Option::is_none")]
    reuse_connection: Option<bool>,
    #[serde(skip_serializing_if = "Option::is_none")]
    send: Option<Bytes>,
    #[serde(skip_serializing_if = "Option::is_none")]
    service: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    query: Option<DnsName>,
    #[serde(skip_serializing_if = "Option::is_none")]
    record_type: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    ttl: Option<Span>,
    #[serde(skip_serializing_if = "Option::is_none")]
    user: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    password: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    database: Option<String>,
    #[serde(
        default,
        skip_serializing_if = "Option::is_none",
        deserialize_with = "guards::max_lag"
    )]
    max_lag: Option<Span>,
    #[serde(default, skip_serializing_if = "Option::is_none", deserialize_with = "guards::expect")]
    expect: Option<Expect>,
    #[serde(skip_serializing_if = "Option::is_none")]
    tls: Option<TlsForm>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
enum Version {
    #[serde(rename = "1.1")]
    Http11,
    #[serde(rename = "2")]
    Http2,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct Expect {
    #[serde(default, skip_serializing_if = "Vec::is_empty", deserialize_with = "guards::status")]
    status: Vec<Codes>,
    #[serde(
        default,
        skip_serializing_if = "Option::is_none",
        deserialize_with = "guards::body_contains"
    )]
    body_contains: Option<String>,
    #[serde(
        default,
        skip_serializing_if = "Option::is_none",
        deserialize_with = "guards::body_matches"
    )]
    body_matches: Option<String>,
    #[serde(
        default,
        skip_serializing_if = "Option::is_none",
        deserialize_with = "guards::body_pointer"
    )]
    body_pointer: Option<Pointer>,
    #[serde(
        default,
        skip_serializing_if = "Option::is_none",
        deserialize_with = "guards::received"
    )]
    received: Option<Bytes>,
    #[serde(default, skip_serializing_if = "Option::is_none", deserialize_with = "guards::rcode")]
    rcode: Option<String>,
    #[serde(default, skip_serializing_if = "Vec::is_empty", deserialize_with = "guards::data")]
    data: Vec<String>,
    #[serde(
        default,
        skip_serializing_if = "Vec::is_empty",
        deserialize_with = "guards::standby_status"
    )]
    standby_status: Vec<Codes>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct Pointer {
    pointer: String,
    equals: String,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct TlsForm {
    #[serde(skip_serializing_if = "Option::is_none")]
    server_name: Option<String>,
    #[serde(
        default,
        skip_serializing_if = "Option::is_none",
        deserialize_with = "guards::ca_file"
    )]
    ca_file: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none", deserialize_with = "guards::ca_pem")]
    ca_pem: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    verify: Option<bool>,
    #[serde(
        default,
        skip_serializing_if = "Option::is_none",
        deserialize_with = "guards::min_days_left"
    )]
    min_days_left: Option<u16>,
    #[serde(skip_serializing_if = "Option::is_none")]
    client_cert_file: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    client_key_file: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    client_pem: Option<String>,
}

impl TryFrom<Flat> for CheckForm {
    type Error = String;

    fn try_from(flat: Flat) -> Result<Self, String> {
        use Type::{Dns, Grpc, Heartbeat, Http, Https, Mysql, Postgres, Redis, Tcp, Tls};
        let databases: &[Type] = &[Postgres, Mysql, Redis];
        let web: &[Type] = &[Http, Https];
        let expect = flat.expect.clone().unwrap_or_default();
        let rules: [(&str, bool, &[Type]); 19] = [
            (
                "port",
                flat.port.is_some(),
                &[Http, Https, Tcp, Grpc, Dns, Tls, Postgres, Mysql, Redis],
            ),
            ("http_version", flat.http_version.is_some(), web),
            ("method", flat.method.is_some(), web),
            ("path", flat.path.is_some(), web),
            ("host", flat.host.is_some(), web),
            ("headers", !flat.headers.is_empty(), web),
            ("max_latency", flat.max_latency.is_some(), web),
            ("follow_redirects", flat.follow_redirects.is_some(), web),
            ("expect.status", !expect.status.is_empty(), web),
            ("expect.body_contains", expect.body_contains.is_some(), web),
            ("expect.body_matches", expect.body_matches.is_some(), web),
            ("expect.body_pointer", expect.body_pointer.is_some(), web),
            ("send", flat.send.is_some(), &[Tcp]),
            ("expect.received", expect.received.is_some(), &[Tcp]),
            ("service", flat.service.is_some(), &[Grpc]),
            ("query", flat.query.is_some(), &[Dns]),
            ("record_type", flat.record_type.is_some(), &[Dns]),
            ("expect.rcode", expect.rcode.is_some(), &[Dns]),
            ("expect.data", !expect.data.is_empty(), &[Dns]),
        ];
        let further: [(&str, bool, &[Type]); 8] = [
            ("reuse_connection", flat.reuse_connection.is_some(), web),
            ("ttl", flat.ttl.is_some(), &[Heartbeat]),
            ("tls", flat.tls.is_some(), &[Https, Grpc, Tls, Postgres, Mysql, Redis]),
            ("expect.standby_status", !expect.standby_status.is_empty(), web),
            ("user", flat.user.is_some(), databases),
            ("password", flat.password.is_some(), databases),
            ("database", flat.database.is_some(), &[Postgres, Mysql]),
            ("max_lag", flat.max_lag.is_some(), databases),
        ];
        for (key, given, types) in rules.into_iter().chain(further) {
            if given && !types.contains(&flat.kind) {
                let allowed: Vec<_> = types.iter().map(|t| t.label()).collect();
                return Err(format!(
                    "checks[{}].{key}: a check of type {} has no such key (only {})",
                    flat.name,
                    flat.kind.label(),
                    allowed.join(", ")
                ));
            }
        }
        let bodies = [
            expect.body_contains.is_some(),
            expect.body_matches.is_some(),
            expect.body_pointer.is_some(),
        ];
        if bodies.into_iter().filter(|given| *given).count() > 1 {
            return Err(format!(
                "checks[{}].expect: only one of body_contains, body_matches and body_pointer; use a second check",
                flat.name
            ));
        }
        Ok(Self(flat))
    }
}

impl Type {
    fn label(self) -> &'static str {
        match self {
            Self::Http => "http",
            Self::Https => "https",
            Self::Tcp => "tcp",
            Self::Grpc => "grpc",
            Self::Dns => "dns",
            Self::Tls => "tls",
            Self::Heartbeat => "heartbeat",
            Self::Postgres => "postgres",
            Self::Mysql => "mysql",
            Self::Redis => "redis",
        }
    }
}

impl CheckForm {
    /// The check, with defaults; files are looked for beside `base`.
    pub(super) fn into_check(self, base: &Path) -> Result<Check, SpecError> {
        let Self(flat) = self;
        let timing = Timing::of(&flat);
        let name = flat.name.clone();
        let field = |part: &str| format!("checks[{name}].{part}");
        let kind = flat
            .into_kind(base)
            .map_err(|(part, problem)| SpecError { field: field(part), problem })?;
        Ok(Check {
            name,
            kind,
            interval: timing.interval,
            timeout: timing.timeout,
            rise: timing.rise,
            fall: timing.fall,
            confirm: timing.confirm,
        })
    }
}

#[derive(Debug, Clone, PartialEq, Eq)]
struct Timing {
    interval: Duration,
    timeout: Duration,
    rise: u16,
    fall: u16,
    confirm: Duration,
}

impl Timing {
    fn of(flat: &Flat) -> Self {
        let usual = Self::usual(flat.interval.map_or(INTERVAL, |span| span.0));
        Self {
            interval: usual.interval,
            timeout: flat.timeout.map_or(usual.timeout, |span| span.0),
            rise: flat.rise.unwrap_or(usual.rise),
            fall: flat.fall.unwrap_or(usual.fall),
            confirm: flat.confirm.map_or(usual.confirm, |span| span.0),
        }
    }

    /// The defaults of a check with this interval.
    fn usual(interval: Duration) -> Self {
        Self {
            interval,
            timeout: TIMEOUT.min(interval / 2),
            rise: RISE,
            fall: FALL,
            confirm: (interval / 10).clamp(CONFIRM.0, CONFIRM.1),
        }
    }
}

/// The keys of a heartbeat check that differ from their defaults and have no effect: nobody probes its endpoint.
pub(crate) fn idle_keys(check: &Check) -> Vec<&'static str> {
    let usual = Timing::usual(check.interval);
    let keys = [
        ("interval", check.interval != INTERVAL),
        ("timeout", check.timeout != usual.timeout),
        ("rise", check.rise != usual.rise),
        ("fall", check.fall != usual.fall),
        ("confirm", check.confirm != usual.confirm),
    ];
    let is_heartbeat = matches!(check.kind, CheckKind::Heartbeat(_));
    keys.into_iter().filter(|(_, differs)| is_heartbeat && *differs).map(|(key, _)| key).collect()
}

type Problem = (&'static str, String);

impl Flat {
    fn into_kind(self, base: &Path) -> Result<CheckKind, Problem> {
        let tls = self.tls.clone().map(|tls| tls.into_options(base)).transpose()?;
        let trusting = TlsOptions { verify: true, ..TlsOptions::default() };
        let expect = self.expect.clone().unwrap_or_default();
        Ok(match self.kind {
            Type::Http => CheckKind::Http(self.into_http(None, expect)),
            Type::Https => CheckKind::Http(self.into_http(Some(tls.unwrap_or(trusting)), expect)),
            Type::Tcp => CheckKind::Tcp(TcpCheck {
                port: self.port,
                send: self.send.map_or(Vec::new(), |bytes| bytes.0),
                expect: expect.received.map_or(Vec::new(), |bytes| bytes.0),
            }),
            Type::Grpc => CheckKind::Grpc(GrpcCheck {
                port: self.port,
                service: self.service.unwrap_or_default(),
                tls,
            }),
            Type::Dns => CheckKind::Dns(DnsCheck {
                port: self.port,
                name: self.query.ok_or(("query", "the name to ask for is missing".to_owned()))?,
                record_type: self.record_type.unwrap_or_else(|| "A".into()),
                expect_rcode: expect.rcode.unwrap_or_else(|| "NOERROR".into()),
                expect_data: expect.data,
            }),
            Type::Tls => {
                CheckKind::Tls(TlsCheck { port: self.port, options: tls.unwrap_or(trusting) })
            }
            Type::Postgres => self.into_database(DatabaseEngine::Postgres, tls),
            Type::Mysql => self.into_database(DatabaseEngine::Mysql, tls),
            Type::Redis => self.into_database(DatabaseEngine::Redis, tls),
            Type::Heartbeat => {
                let missing = "how long silence may last is missing, such as 30s".to_owned();
                CheckKind::Heartbeat(HeartbeatCheck { ttl: self.ttl.ok_or(("ttl", missing))?.0 })
            }
        })
    }

    fn into_database(self, engine: DatabaseEngine, tls: Option<TlsOptions>) -> CheckKind {
        let Self { port, user, password, database, max_lag, .. } = self;
        let max_lag = max_lag.map(|span| span.0);
        CheckKind::Database(DatabaseCheck { engine, port, user, password, database, tls, max_lag })
    }

    fn into_http(self, tls: Option<TlsOptions>, expect: Expect) -> HttpCheck {
        let pointer =
            |p: Pointer| BodyExpectation::Pointer { pointer: p.pointer, equals: p.equals };
        let body = expect.body_contains.map(BodyExpectation::Contains);
        let body = body.or(expect.body_matches.map(BodyExpectation::Matches));
        HttpCheck {
            tls,
            version: match self.http_version {
                Some(Version::Http2) => HttpVersion::Http2,
                Some(Version::Http11) | None => HttpVersion::Http11,
            },
            method: self.method.unwrap_or_else(|| "GET".into()),
            path: self.path.unwrap_or_else(|| "/".into()),
            host: self.host,
            headers: self.headers.0,
            port: self.port,
            expect_status: expect.status.into_iter().map(|codes| codes.0).collect(),
            expect_body: body.or(expect.body_pointer.map(pointer)),
            max_latency: self.max_latency.map(|span| span.0),
            follow_redirects: self.follow_redirects.unwrap_or(0),
            reuse_connection: self.reuse_connection.unwrap_or(false),
            standby_status: expect.standby_status.into_iter().map(|codes| codes.0).collect(),
        }
    }
}

impl TlsForm {
    fn into_options(self, base: &Path) -> Result<TlsOptions, Problem> {
        let ca_pem = match (self.ca_file, self.ca_pem) {
            (Some(_), Some(_)) => return Err(("tls", "give ca_file or ca_pem, not both".into())),
            (Some(file), None) => {
                Some(read_ca(&base.join(&file)).map_err(|why| ("tls.ca_file", why))?)
            }
            (None, pem) => pem.map(|pem| TlsOptions::without_keys(&pem)),
        };
        let files = (self.client_cert_file, self.client_key_file);
        let client_pem = match (files, self.client_pem) {
            ((None, None), pem) => pem,
            ((Some(cert), key), None) => {
                let key = key.map(|key| base.join(key));
                Some(read_pair(&base.join(cert), key.as_deref())?)
            }
            ((None, Some(_)), None) => {
                return Err(("tls", "client_key_file needs client_cert_file".into()));
            }
            (_, Some(_)) => {
                return Err(("tls", "give client_cert_file or client_pem, not both".into()));
            }
        };
        Ok(TlsOptions {
            client_pem,
            server_name: self.server_name,
            ca_pem,
            verify: self.verify.unwrap_or(true),
            min_days_left: self.min_days_left,
        })
    }
}

fn read_ca(path: &Path) -> Result<String, String> {
    let text = read_pem(path, pem::why_no_certificate)?;
    let kept = TlsOptions::without_keys(&text);
    if kept.contains("-----BEGIN CERTIFICATE-----") {
        return Ok(kept);
    }
    let why = pem::why_no_certificate(text.as_bytes());
    Err(format!("{} holds no PEM certificate: {why}", path.display()))
}

/// Reads a client's certificate with its private key, which may stand in a file of its own.
fn read_pair(cert: &Path, key: Option<&Path>) -> Result<String, Problem> {
    let chain = read_pem(cert, pem::why_no_certificate);
    let chain = chain.map_err(|why| ("tls.client_cert_file", why))?;
    let private = key.map_or(Ok(String::new()), |key| read_pem(key, pem::why_no_key));
    let private = private.map_err(|why| ("tls.client_key_file", why))?;
    let both = format!("{chain}\n{private}");
    if both.contains("PRIVATE KEY-----") {
        return Ok(both);
    }
    let (file, why) = match key {
        Some(key) => (key, pem::why_no_key(private.as_bytes())),
        None => (cert, "name its file"),
    };
    Err(("tls.client_key_file", format!("{} holds no private key: {why}", file.display())))
}

fn read_pem(path: &Path, why_not: fn(&[u8]) -> &'static str) -> Result<String, String> {
    if pem::holds_key(&path.to_string_lossy()) {
        return Err(pem::NO_FILE.to_owned());
    }
    let unreadable =
        |why: &dyn std::fmt::Display| format!("{} cannot be read: {why}", path.display());
    let size = std::fs::metadata(path).map_err(|e| unreadable(&e))?.len();
    if size > MAX_CA_BYTES {
        return Err(unreadable(&format_args!("{size} bytes are more than {MAX_CA_BYTES}")));
    }
    saved::pem(path, why_not).map_err(|e| unreadable(&e))
}

#[cfg(test)]
mod tests {
    use super::idle_keys;
    use crate::manifest::sample::{SERVICE, service};

    #[test]
    fn keys_that_a_heartbeat_check_does_not_use_are_found() {
        let idle = |check: &str| {
            let service = service(&SERVICE.replace("type: tcp", &format!("type: {check}")));
            idle_keys(&service.checks[0])
        };
        let beat = "heartbeat, ttl: 30s";
        assert_eq!(idle(beat), [""; 0]);
        let slow = format!("{beat}, interval: 30s, rise: 5, fall: 10");
        assert_eq!(idle(&slow), ["interval", "rise", "fall"]);
        assert_eq!(idle(&format!("{beat}, timeout: 1s, confirm: 2s")), ["timeout", "confirm"]);
        assert_eq!(idle("tcp, interval: 30s, rise: 5, fall: 10"), [""; 0]);
    }
}
