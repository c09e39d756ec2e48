//! A request over HTTP or HTTPS, following redirects only where asked.
//!
//! Each hop is a connection of its own, and its address goes through the same policy. What the check sends to the
//! endpoint alone (its headers, the declared Host and TLS names) is not sent to another authority. A redirect to a name
//! of the endpoint stays at the endpoint, as with `curl --connect-to`: DNS may lead to another one. If it also keeps the
//! scheme and the port, it reaches the same server, which gets the headers and the client certificate again.
//!
//! A check that reuses connections asks its first hop over that of the last probe. Servers close idle connections at
//! any time, and some say more than their answer. So if such a connection brings no head of an answer, that is no
//! failure: the probe asks again over a new one.

use std::io::Write as _;

use bytes::Bytes;
use holdfast_failover::observation::Target;
use holdfast_failover::sample::{AbstentionKind, EndpointRole, FailureKind, Phase};
use holdfast_types::DnsName;
use holdfast_types::spec::{
    Address, BodyExpectation, Endpoint, HttpCheck, HttpVersion, TlsOptions,
};
use http_body_util::Full;
use hyper::header::{
    ACCEPT, CONTENT_ENCODING, CONTENT_LENGTH, HOST, HeaderValue, LOCATION, TRANSFER_ENCODING,
    USER_AGENT,
};
use hyper::http::uri::Authority;
use hyper::{HeaderMap, Method, Request, StatusCode, Uri};
use tokio::time::Instant;
use url::{Host, Position, Url};

use crate::batch::give_way;
use crate::charset::to_utf8;
use crate::connect::broken;
use crate::connection_pool::{IdleConnection, LIFETIME, Origin};
use crate::encoding::decoded;
use crate::exchange::{Answer, ReadExtent, Stream, exchange};
use crate::expect;
use crate::http1_connection::Line;
use crate::prober::{ProbeContext, ProbeSpec};
use crate::tls::{Alpn, Peer, usual_names};
use crate::trace::{Step, Stop, abstained, failed};

pub(crate) async fn probe(
    course: &mut ProbeContext<'_>,
    spec: &ProbeSpec,
    check: &HttpCheck,
) -> Step {
    let first = Hop::first(&spec.endpoint, check, Some(&course.spec.service));
    let first = first.map_err(|why| abstained(AbstentionKind::Invalid, why))?;
    let reuses = check.reuse_connection && spec.check.interval < LIFETIME;
    let (mut later, mut followed) = (None, 0);
    loop {
        let hop = later.as_ref().unwrap_or(&first);
        let owner = Some(&spec.target).filter(|_| reuses && followed == 0);
        let (answer, spare) = hop.fetch(course, check, owner).await?;
        course.trace.enter(Phase::Assert);
        if check.follow_redirects == 0 || !is_redirect(&answer) {
            judge(course, check, answer)?;
            if let Some((owner, spare)) = owner.zip(spare) {
                course.net.spares.keep(owner, spare);
            }
            return Ok(());
        }
        if followed == check.follow_redirects {
            let detail = format!("more than {followed} redirects");
            return Err(failed(Phase::Assert, FailureKind::Status, detail));
        }
        followed += 1;
        let next = hop
            .redirected(&answer, &first)
            .map_err(|why| failed(Phase::Assert, FailureKind::Protocol, why))?;
        course.trace.note(|| format!("redirected to {}", next.url()));
        later = Some(next);
    }
}

/// Says whether the request of a check can be made. Errors: the field, and what is wrong with it.
pub(crate) fn possible(endpoint: &Endpoint, check: &HttpCheck) -> Result<(), String> {
    let hop = Hop::first(endpoint, check, None)?;
    match check.version {
        HttpVersion::Http11 => hop.written().map(drop),
        HttpVersion::Http2 => hop.request().map(drop),
    }
}

fn judge(course: &mut ProbeContext<'_>, check: &HttpCheck, mut answer: Answer) -> Step {
    let ProbeContext { net, trace, .. } = course;
    let code = answer.status.as_u16();
    if check.standby_status.iter().any(|range| (range.from..=range.to).contains(&code)) {
        trace.note(|| format!("status {code} is that of a standby"));
        trace.role = Some(EndpointRole::Standby);
    } else {
        expect::status(trace, code, &check.expect_status)?;
        trace.role = (!check.standby_status.is_empty()).then_some(EndpointRole::Primary);
    }
    if let Some(expected) = &check.expect_body {
        let body = decoded(&answer.headers, answer.body, &mut answer.cut);
        let body = body.map_err(|why| failed(Phase::Assert, FailureKind::Content, why))?;
        let mut compare =
            |body: &[u8]| expect::body(trace, &net.patterns, expected, body, answer.cut);
        // The bytes count as they are too: servers mislabel UTF-8, and patterns can match binary data.
        if let Err(mismatch) = compare(&body) {
            compare(to_utf8(&answer.headers, &body).ok_or(mismatch)?.as_bytes())?;
        }
    }
    let took = trace.elapsed();
    match check.max_latency {
        Some(limit) if took > limit => {
            let detail = format!("{} ms, at most {} ms", took.as_millis(), limit.as_millis());
            Err(failed(Phase::Assert, FailureKind::Slow, detail))
        }
        Some(_) | None => Ok(()),
    }
}

fn is_redirect(answer: &Answer) -> bool {
    matches!(answer.status.as_u16(), 301 | 302 | 303 | 307 | 308)
        && answer.headers.contains_key(LOCATION)
}

/// Whether a body need not go on: what is expected has come.
fn is_enough(expected: &BodyExpectation, headers: &HeaderMap, body: &[u8]) -> bool {
    let BodyExpectation::Contains(wanted) = expected else { return false };
    !headers.contains_key(CONTENT_ENCODING)
        && (expect::contains(body, wanted.as_bytes())
            || to_utf8(headers, body).is_some_and(|text| text.contains(wanted)))
}

/// One request to one place.
#[derive(Debug, Clone)]
struct Hop {
    host: Address,
    port: u16,
    tls: Option<TlsOptions>,
    /// The names by which clients ask for it, the usual one first.
    asked: Vec<String>,
    method: Method,
    path: String,
    authority: String,
    headers: HeaderMap,
}

impl Hop {
    fn first(
        endpoint: &Endpoint,
        check: &HttpCheck,
        service: Option<&DnsName>,
    ) -> Result<Self, String> {
        let method = match check.method.as_str() {
            "" | "GET" => Method::GET,
            other => Method::from_bytes(other.to_ascii_uppercase().as_bytes())
                .map_err(|error| format!("method: {error}"))?,
        };
        let port = check.port.unwrap_or(endpoint.port);
        let usual = || usual_authority(&endpoint.address, port, check.tls.is_some(), service);
        let mut headers = headers(check)?;
        let header = take_host(&mut headers);
        let mut asked = Vec::new();
        if check.tls.is_some() || check.follow_redirects > 0 {
            asked.extend(check.host.iter().chain(&header).map(|host| host_alone(host).to_owned()));
            asked.extend(usual_names(&endpoint.address, service));
        }
        Ok(Self {
            host: endpoint.address.clone(),
            port,
            tls: check.tls.clone(),
            asked,
            method,
            path: check.path.clone(),
            authority: header.or_else(|| check.host.clone()).unwrap_or_else(usual),
            headers,
        })
    }

    /// Asks, over the spare connection of `owner` if it has one. Returns the connection too if it stays open.
    async fn fetch(
        &self,
        course: &mut ProbeContext<'_>,
        check: &HttpCheck,
        owner: Option<&Target>,
    ) -> Step<(Answer, Option<IdleConnection>)> {
        let expected = check.expect_body.as_ref();
        let enough = expected
            .map(|expected| move |headers: &_, body: &_| is_enough(expected, headers, body));
        let upto = enough.as_ref().map_or(ReadExtent::Head, |enough| ReadExtent::Body(enough));
        if check.version == HttpVersion::Http2 {
            return Ok((Box::pin(self.fetch_h2(course, upto)).await?, None));
        }
        let request = self.written().map_err(|why| abstained(AbstentionKind::Invalid, why))?;
        let spares = &course.net.spares;
        let terms = owner.and(self.tls.as_ref()).map(|tls| spares.terms(tls, &self.asked));
        if let Some(spare) = owner.and_then(|owner| spares.take(owner, terms))
            && let Some(fetched) = self.fetch_again(course, spare, &request, upto).await?
        {
            return Ok(fetched);
        }
        let at = Instant::now();
        let (mut line, sent) = match &self.tls {
            Some(options) => {
                let peer = Peer { host: &self.host, asked: &self.asked, options };
                (
                    Line::secure(
                        Box::pin(course.connect_tls(self.port, peer, Alpn::Http11)).await?,
                    ),
                    0,
                )
            }
            None => {
                let (stream, sent) = course.connect_for(&self.host, self.port, &request).await?;
                (Line::plain(stream), sent)
            }
        };
        let sent = line.send(course.trace, &request[sent..]).await;
        sent.map_err(|error| broken(Phase::FirstByte, &error))?;
        give_way().await;
        let (answer, line) = line.answer(course.trace, &self.method, upto).await?;
        let origin = course.trace.address.map(|address| Origin { address, at, terms });
        Ok((answer, line.zip(origin).map(|(line, origin)| IdleConnection { line, origin })))
    }

    /// Asks over a spare connection; `None` if it leads to another address, or brings no head of an answer.
    async fn fetch_again(
        &self,
        course: &mut ProbeContext<'_>,
        IdleConnection { mut line, origin }: IdleConnection,
        request: &[u8],
        upto: ReadExtent<'_>,
    ) -> Step<Option<(Answer, Option<IdleConnection>)>> {
        if !course.resolve(&self.host, self.port).await?.contains(&origin.address) {
            return Ok(None);
        }
        course.trace.address = Some(origin.address);
        if line.send(course.trace, request).await.is_err() {
            return Ok(None);
        }
        let (answer, line) = match line.answer(course.trace, &self.method, upto).await {
            Err(Stop::Fail(why)) if why.phase != Phase::FirstByte => return Err(Stop::Fail(why)),
            Err(_) => return Ok(None),
            Ok(answered) => answered,
        };
        // Some servers say this as they close an idle connection (RFC 9110, 15.5.9).
        let is_farewell = answer.status == StatusCode::REQUEST_TIMEOUT;
        Ok((!is_farewell).then(|| (answer, line.map(|line| IdleConnection { line, origin }))))
    }

    async fn fetch_h2(&self, course: &mut ProbeContext<'_>, upto: ReadExtent<'_>) -> Step<Answer> {
        let request = self.request().map_err(|why| abstained(AbstentionKind::Invalid, why))?;
        let stream: Box<dyn Stream> = match &self.tls {
            Some(options) => {
                let peer = Peer { host: &self.host, asked: &self.asked, options };
                Box::new(course.connect_tls(self.port, peer, Alpn::H2).await?)
            }
            None => Box::new(course.connect(&self.host, self.port).await?),
        };
        exchange(course.trace, stream, request, upto).await
    }

    /// Whether the request has to say that it has no body (RFC 9110, 8.6).
    fn lacks_length(&self) -> bool {
        matches!(self.method, Method::POST | Method::PUT | Method::PATCH)
            && !self.headers.contains_key(CONTENT_LENGTH)
    }

    /// The bytes of the request in HTTP/1.1. Every part is parsed first, so none can hold the end of a line.
    fn written(&self) -> Result<Vec<u8>, String> {
        let host: HeaderValue = self.authority.parse().map_err(|error| format!("host: {error}"))?;
        let target = uri(&self.path)?;
        let mut bytes = Vec::with_capacity(256);
        write!(bytes, "{} {target} HTTP/1.1\r\n", self.method).expect("a vector takes it");
        let mut add = |name: &str, value: &[u8]| {
            for part in [name.as_bytes(), b": ", value, b"\r\n"] {
                bytes.extend_from_slice(part);
            }
        };
        for (name, value) in self.headers.iter().filter(|(name, _)| **name != TRANSFER_ENCODING) {
            add(name.as_str(), value.as_bytes());
        }
        if self.lacks_length() {
            add("content-length", b"0");
        }
        if !self.headers.contains_key(HOST) {
            add("host", host.as_bytes());
        }
        bytes.extend_from_slice(b"\r\n");
        Ok(bytes)
    }

    /// The request in HTTP/2.
    fn request(&self) -> Result<Request<Full<Bytes>>, String> {
        let mut request = Request::new(Full::new(Bytes::new()));
        *request.method_mut() = self.method.clone();
        *request.headers_mut() = self.headers.clone();
        if self.lacks_length() {
            request.headers_mut().insert(CONTENT_LENGTH, const { HeaderValue::from_static("0") });
        }
        let authority = self.authority.parse::<Authority>();
        authority.map_err(|error| format!("host: {:?}: {error}", self.authority))?;
        *request.uri_mut() = uri(&self.url())?;
        Ok(request)
    }

    fn url(&self) -> String {
        format!("{}://{}{}", self.scheme(), self.authority, self.path)
    }

    fn scheme(&self) -> &'static str {
        if self.tls.is_some() { "https" } else { "http" }
    }

    /// The request that a redirect asks for; `first` is the one that the check began with.
    fn redirected(&self, answer: &Answer, first: &Self) -> Result<Self, String> {
        let location = answer.headers.get(LOCATION).ok_or("there is no Location")?;
        let location = String::from_utf8_lossy(location.as_bytes());
        let wrong = |error| format!("Location {location:?}: {error}");
        let here = Url::parse(&self.url()).map_err(wrong)?;
        let there = here.join(&location).map_err(wrong)?;
        let home = Url::parse(&first.url()).map_err(wrong)?;
        let secure = match there.scheme() {
            "http" => false,
            "https" => true,
            other => return Err(format!("Location leads to {other}, which is not HTTP")),
        };
        let method = match (answer.status.as_u16(), &self.method) {
            (303, &Method::HEAD) | (307 | 308, _) => self.method.clone(),
            (301 | 302, method) if *method != Method::POST => method.clone(),
            _ => Method::GET,
        };
        let path = there[Position::BeforePath..Position::AfterQuery].to_owned();
        for (hop, url) in [(self, &here), (first, &home)] {
            if there.origin() == url.origin() {
                return Ok(Self { method, path, ..hop.clone() });
            }
        }
        let port = there.port().unwrap_or(default_port(secure));
        let named =
            match there.host().ok_or_else(|| format!("Location {location:?} names no host"))? {
                Host::Ipv4(ip) => Address::Ip(ip.into()),
                Host::Ipv6(ip) => Address::Ip(ip.into()),
                Host::Domain(name) => {
                    Address::Name(DnsName::host(name).map_err(|error| error.to_string())?)
                }
            };
        let authority = authority(&named, port, default_port(secure));
        let (host, asked) = match there.host() == home.host() || first.is_asked_for(&named) {
            true => (first.host.clone(), vec![named.to_string()]),
            false => (named, vec![]),
        };
        let (tls, headers) =
            if (&host, port, secure) == (&first.host, first.port, first.tls.is_some()) {
                let tls = first.tls.clone().map(|tls| TlsOptions { server_name: None, ..tls });
                (tls, first.headers.clone())
            } else {
                (secure.then(|| self.options_elsewhere()), plain_headers())
            };
        Ok(Self { host, port, tls, asked, method, path, authority, headers })
    }

    /// Whether clients ask for it by this name.
    fn is_asked_for(&self, host: &Address) -> bool {
        let Address::Name(name) = host else { return false };
        let server_name = self.tls.as_ref().and_then(|tls| tls.server_name.as_ref());
        self.asked
            .iter()
            .chain(server_name)
            .any(|own| DnsName::new(own).is_ok_and(|own| own == *name))
    }

    /// How another authority is judged: as strictly as this one, under its own name.
    fn options_elsewhere(&self) -> TlsOptions {
        match &self.tls {
            Some(options) => TlsOptions { server_name: None, client_pem: None, ..options.clone() },
            None => TlsOptions { verify: true, ..TlsOptions::default() },
        }
    }
}

fn uri(target: &str) -> Result<Uri, String> {
    target.parse().map_err(|error| format!("path: {target:?}: {error}"))
}

/// Removes and returns a declared Host header. A value that is not an authority stays, and is sent as it is.
fn take_host(headers: &mut HeaderMap) -> Option<String> {
    let host = Authority::try_from(headers.get(HOST)?.as_bytes().trim_ascii()).ok()?;
    headers.remove(HOST);
    Some(host.to_string())
}

/// A Host header without its port, and without the brackets of an IPv6 address.
fn host_alone(host: &str) -> &str {
    let name = match host.rsplit_once(':') {
        Some((name, port)) if port.bytes().all(|c| c.is_ascii_digit()) => name,
        _ => host,
    };
    name.trim_matches(['[', ']'])
}

fn default_port(tls: bool) -> u16 {
    if tls { 443 } else { 80 }
}

/// What a request names if the check declares no host: the endpoint's own name. Over TLS an address has none, so it is asked
/// for the service, as by clients.
pub(crate) fn usual_authority(
    endpoint: &Address,
    port: u16,
    tls: bool,
    service: Option<&DnsName>,
) -> String {
    let is_nameless = tls && matches!(endpoint, Address::Ip(_));
    let asked = service.filter(|_| is_nameless).map(|name| Address::Name(name.clone()));
    authority(asked.as_ref().unwrap_or(endpoint), port, default_port(tls))
}

/// Host and, where it is not the default, port, as in a URL.
fn authority(host: &Address, port: u16, default: u16) -> String {
    let host = match host {
        Address::Ip(ip) if ip.is_ipv6() => format!("[{ip}]"),
        other => other.to_string(),
    };
    if port == default { host } else { format!("{host}:{port}") }
}

fn plain_headers() -> HeaderMap {
    let mut headers = HeaderMap::new();
    headers.insert(USER_AGENT, const { HeaderValue::from_static("holdfast-probe") });
    headers.insert(ACCEPT, const { HeaderValue::from_static("*/*") });
    headers
}

fn headers(check: &HttpCheck) -> Result<HeaderMap, String> {
    let mut headers = plain_headers();
    let mut given = HeaderMap::new();
    for (name, value) in &check.headers {
        let wrong = |error: &dyn std::fmt::Display| format!("headers[{name}]: {error}");
        let key: hyper::header::HeaderName = name.parse().map_err(|error| wrong(&error))?;
        // The value may be a secret, so it is never shown.
        let mut value: HeaderValue = value
            .parse()
            .map_err(|_| wrong(&"the value has characters that a header cannot hold"))?;
        value.set_sensitive(true);
        given.append(key, value);
    }
    headers.extend(given);
    Ok(headers)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn hop(tls: bool) -> Hop {
        Hop {
            host: Address::Ip([192, 0, 2, 1].into()),
            port: 8080,
            tls: tls.then(TlsOptions::default),
            asked: vec!["service.test".into()],
            method: Method::GET,
            path: "/a/b?c".into(),
            authority: "shop.test".into(),
            headers: HeaderMap::from_iter([(
                hyper::header::AUTHORIZATION,
                "secret".parse().expect("valid"),
            )]),
        }
    }

    fn redirect(from: &Hop, location: &str) -> Result<Hop, String> {
        let answer = Answer {
            status: StatusCode::FOUND,
            headers: HeaderMap::from_iter([(LOCATION, location.parse().expect("valid"))]),
            body: vec![],
            cut: false,
            trailers: HeaderMap::new(),
        };
        from.redirected(&answer, &hop(false))
    }

    #[test]
    fn redirects_lead_where_they_say() {
        for (location, want) in [
            ("/x?y=1#z", "http://shop.test/x?y=1"),
            ("d", "http://shop.test/a/d"),
            ("http://shop.test/e", "http://shop.test/e"),
            ("http://other.test:81/e", "http://other.test:81/e"),
            ("//other.test/e", "http://other.test/e"),
            ("https://[2001:db8::1]:444", "https://[2001:db8::1]:444/"),
            ("?next=https://other.test/", "http://shop.test/a/b?next=https://other.test/"),
            ("/x?next=https://other.test/", "http://shop.test/x?next=https://other.test/"),
            ("../z", "http://shop.test/z"),
            ("HTTP://SHOP.test:80/e", "http://shop.test/e"),
            ("/grüße", "http://shop.test/gr%C3%BC%C3%9Fe"),
        ] {
            assert_eq!(redirect(&hop(false), location).expect(location).url(), want, "{location}");
        }
        for bad in ["ftp://other.test/", "http://", "http://a b/", "gopher://x"] {
            assert!(redirect(&hop(false), bad).is_err(), "{bad}");
        }
    }

    #[test]
    fn a_request_is_written_as_declared_and_no_part_can_add_a_line() {
        let post = Hop { method: Method::POST, path: "/a?b#c".into(), ..hop(false) };
        let want = "POST /a?b HTTP/1.1\r\nauthorization: secret\r\ncontent-length: 0\r\nhost: shop.test\r\n\r\n";
        assert_eq!(post.written().as_deref(), Ok(want.as_bytes()));
        assert!(Hop { path: "/a\r\nb: c".into(), ..hop(false) }.written().is_err());
        assert!(Hop { authority: "a\r\nb: c".into(), ..hop(false) }.written().is_err());
    }

    #[test]
    fn secrets_stay_with_their_authority() {
        let same = redirect(&hop(false), "/x").expect("valid");
        assert!(same.headers.contains_key("authorization"));
        assert_eq!(
            same.host,
            Address::Ip([192, 0, 2, 1].into()),
            "the endpoint stays connected by address"
        );
        for own in ["shop.test", "SERVICE.test.", "192.0.2.1"] {
            let there = redirect(&hop(false), &format!("http://{own}:8080/")).expect("valid");
            assert!(there.headers.contains_key("authorization"), "{own}");
        }
        for elsewhere in [
            "http://other.test:8080/",
            "http://a.shop.test:8080/",
            "http://192.0.2.2:8080/",
            "https://shop.test:8080/",
            "http://other.test/",
            "https://shop.test/",
            "http://shop.test:81/",
        ] {
            let there = redirect(&hop(false), elsewhere).expect("valid");
            assert!(!there.headers.contains_key("authorization"), "{elsewhere}");
        }
    }

    #[test]
    fn a_redirect_to_a_name_of_the_endpoint_stays_there() {
        let endpoint = hop(false).host;
        let other = redirect(&hop(false), "http://other.test/").expect("valid");
        assert_ne!(other.host, endpoint);
        for (location, port) in [
            ("https://shop.test/", 443),
            ("https://SHOP.test:8443/", 8443),
            ("http://service.test./", 80),
        ] {
            for from in [&hop(false), &other] {
                let there = redirect(from, location).expect("valid");
                assert_eq!((&there.host, there.port), (&endpoint, port), "{location}");
                assert!(there.authority.contains(".test"), "it asks for the name");
            }
        }
        let back = redirect(&other, "http://shop.test/").expect("valid");
        assert_eq!((back.host, back.port), (endpoint, 8080), "where the check began");
    }

    #[test]
    fn a_redirect_into_tls_is_verified() {
        let there = redirect(&hop(false), "https://other.test/").expect("valid");
        assert!(there.tls.is_some_and(|options| options.verify));
    }
}
