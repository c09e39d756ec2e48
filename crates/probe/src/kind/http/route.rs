//! Sends a request directly, through an HTTP proxy, or after a PROXY protocol header.
//!
//! A proxy that cannot be reached or refuses the request says nothing about the endpoint. Only its
//! report that the endpoint is unreachable is a failure.

use bytes::Bytes;
use holdfast_failover::observation::Target;
use holdfast_failover::sample::{FailureKind, Phase};
use holdfast_types::Sealed;
use holdfast_types::spec::{Address, HttpCheck, HttpProxy, HttpVersion, ProxyProtocol};
use http_body_util::Full;
use hyper::header::{HeaderName, HeaderValue};
use hyper::{Method, StatusCode};
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;
use tokio::time::Instant;
use tokio_rustls::client::TlsStream;
use tokio_util::either::Either;

use super::headers::Headers;
use super::hop::{Hop, authority};
use crate::attribution::{
    Step, Stop, dependency_failed, failed, limit_exceeded_error, misconfigured,
};
use crate::connect::broken;
use crate::connection_pool::{IdleConnection, Origin};
use crate::exchange::{Answer, HEAD_LIMIT, HEAD_TOO_LARGE, MAX_HEADERS, ReadExtent, exchange};
use crate::http1_connection::Line;
use crate::prober::ProbeContext;
use crate::proxy_protocol;
use crate::setting_error::SettingError;
use crate::tls::{Alpn, Peer};

const PROXY: &str = "the proxy";

/// A connection to the server of a hop.
pub(super) type Connection = Either<TcpStream, Box<TlsStream<TcpStream>>>;

/// How a request reaches its server; directly by default.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Route<'a> {
    pub(super) proxy: Option<&'a HttpProxy>,
    pub(super) proxy_protocol: Option<ProxyProtocol>,
}

impl Route<'_> {
    /// Sends a request in HTTP/1.1, over the spare connection of `owner` if it has one.
    pub(super) async fn http1(
        self,
        course: &mut ProbeContext<'_>,
        hop: Hop,
        body: &[u8],
        upto: ReadExtent<'_>,
        owner: Option<&Target>,
    ) -> Step<(Answer, Option<IdleConnection>)> {
        if let Some(proxy) = self.proxy
            && hop.tls.is_none()
            // A proxy replaces the Host header with the URL's host, so another one needs a tunnel.
            && destination(course, &hop, 80).await?.eq_ignore_ascii_case(&hop.authority)
        {
            return Ok((forward(course, proxy, hop, body, upto).await?, None));
        }
        let request = [&hop.written().map_err(misconfigured)?, body].concat();
        let spares = &course.net.spares;
        let terms = owner.and(hop.tls.as_ref()).map(|tls| spares.terms(tls, &hop.asked));
        if let Some(spare) = owner.and_then(|owner| spares.take(owner, terms))
            && !course.spec.watches_connection()
            && let Some(fetched) = hop.fetch_again(course, spare, &request, upto).await?
        {
            return Ok(fetched);
        }
        let at = Instant::now();
        let line = match self.open(course, &hop, Alpn::Http11).await? {
            Either::Left(stream) => Line::plain(stream.into()),
            Either::Right(stream) => Line::secure(*stream),
        };
        let (answer, line) = round_trip(course, line, &request, &hop.method, upto).await?;
        let origin =
            owner.and(course.trace.address).map(|address| Origin::http(address, at, terms));
        Ok((answer, line.zip(origin).map(|(line, origin)| IdleConnection { line, origin })))
    }

    /// Sends a request in HTTP/2.
    pub(super) async fn http2(
        self,
        course: &mut ProbeContext<'_>,
        hop: &Hop,
        body: &[u8],
        upto: ReadExtent<'_>,
    ) -> Step<Answer> {
        let request = hop.request().map_err(misconfigured)?;
        let request = request.map(|_| Full::new(Bytes::copy_from_slice(body)));
        let stream = self.open(course, hop, Alpn::H2).await?;
        exchange(course.trace, Box::new(stream), request, upto).await
    }

    /// Connects to the server of a hop, with TLS if the hop has it.
    pub(super) async fn open(
        self,
        course: &mut ProbeContext<'_>,
        hop: &Hop,
        alpn: Alpn,
    ) -> Step<Connection> {
        let peer = |options| Peer { host: &hop.host, asked: &hop.asked, options };
        if let (None, None, Some(options)) = (self.proxy, self.proxy_protocol, &hop.tls) {
            return Ok(Either::Right(Box::new(
                course.connect_tls(hop.port, peer(options), alpn).await?,
            )));
        }
        let mut stream = match self.proxy {
            Some(proxy) => tunnel(course, proxy, hop).await?,
            None => course.connect(&hop.host, hop.port).await?,
        };
        if let Some(version) = self.proxy_protocol {
            proxy_protocol::send(course.trace, &mut stream, version).await?;
        }
        Ok(match &hop.tls {
            Some(options) => {
                Either::Right(Box::new(course.start_tls_with(stream, peer(options), alpn).await?))
            }
            None => Either::Left(stream),
        })
    }
}

/// Opens the connection of a check's first request, and sends no request.
///
/// It never bypasses a proxy, because a firewall may refuse direct connections to a healthy endpoint.
pub(crate) async fn connect_only(course: &mut ProbeContext<'_>, check: &HttpCheck) -> Step {
    let spec = course.spec;
    let has_sealed = |headers: &[(String, String)]| {
        headers.iter().any(|(_, value)| value.starts_with(Sealed::TEXT))
    };
    if check.proxy.as_ref().is_some_and(|proxy| has_sealed(&proxy.headers)) {
        return Ok(());
    }
    let mut bare = check.clone();
    bare.headers.retain(|(name, _)| name.eq_ignore_ascii_case("Host"));
    let mut hop = Hop::first(&spec.endpoint, &bare, spec.service_name()).map_err(misconfigured)?;
    // The header is still sealed or a template, so the name for the handshake is unknown.
    if has_sealed(&bare.headers) || hop.headers.contains("Host") {
        hop.tls = None;
    }
    let alpn = if check.version == HttpVersion::Http2 { Alpn::H2 } else { Alpn::Http11 };
    let route = Route { proxy: check.proxy.as_deref(), proxy_protocol: check.proxy_protocol };
    route.open(course, &hop, alpn).await.map(drop)
}

/// Waits for any reaction of a proxy to a request that it must not forward (RFC 9110, 7.6.2).
pub(crate) async fn test_proxy(mut course: ProbeContext<'_>, url: &str) -> Step {
    let mut hop = Hop::of_url(url, None).map_err(misconfigured)?;
    hop.method = Method::OPTIONS;
    hop.path = "*".to_owned();
    hop.headers.insert("Max-Forwards", HeaderValue::from_static("0"));
    let request = hop.written().map_err(misconfigured)?;
    course.trace.depend_on(Some(PROXY));
    let mut stream = course
        .connect(&hop.host, hop.port)
        .await
        .map_err(|stop| stop.attribute_to_dependency(PROXY))?;
    if stream.write_all(&request).await.is_ok() {
        // A proxy that closes the connection is running too.
        drop(stream.read_u8().await);
    }
    Ok(())
}

/// Checks the URL and the headers of a proxy. Errors: `field: reason`.
pub(super) fn validate_proxy(proxy: &HttpProxy) -> Result<(Hop, Headers), SettingError> {
    let hop = Hop::of_url(&proxy.url, None).map_err(|why| SettingError::new("proxy.url", why))?;
    if hop.path != "/" {
        return Err(SettingError::new("proxy.url", "a proxy has no path; write http://HOST:PORT"));
    }
    let headers = Headers::parse(&proxy.headers)
        .map_err(|error| SettingError::new(format!("proxy.{}", error.field), error.text))?;
    Ok((hop, headers))
}

/// Returns the authority to which a proxy is to connect, without the port if it is `usual_port`.
///
/// An IP address must pass the address policy. A name is left to the proxy, which may be the only
/// one that can resolve it.
async fn destination(course: &mut ProbeContext<'_>, hop: &Hop, usual_port: u16) -> Step<String> {
    let (host, port) = course.spec.destination(&hop.host, hop.port);
    if matches!(host, Address::Ip(_)) {
        course.resolve(&hop.host, hop.port).await?;
    }
    Ok(authority(host, port, usual_port))
}

/// Connects to a proxy. Returns the headers for it too.
async fn connect(course: &mut ProbeContext<'_>, proxy: &HttpProxy) -> Step<(TcpStream, Headers)> {
    let (server, headers) = validate_proxy(proxy).map_err(misconfigured)?;
    let began = course.trace.elapsed();
    course.trace.depend_on(Some(PROXY));
    let stream = course.connect(&server.host, server.port).await;
    course.trace.depend_on(None);
    course.trace.discount_since(began);
    course.trace.set_proxy(&proxy.url);
    Ok((stream.map_err(|stop| stop.attribute_to_dependency(PROXY))?, headers))
}

/// Sends a request in absolute form (RFC 9112, 3.2.2).
async fn forward(
    course: &mut ProbeContext<'_>,
    proxy: &HttpProxy,
    mut hop: Hop,
    body: &[u8],
    upto: ReadExtent<'_>,
) -> Step<Answer> {
    let (stream, headers) = connect(course, proxy).await?;
    hop.path = hop.url();
    hop.headers.extend(headers);
    let request = [&hop.written().map_err(misconfigured)?, body].concat();
    match round_trip(course, Line::plain(stream.into()), &request, &hop.method, upto).await {
        Ok((answer, _)) if answer.status == StatusCode::PROXY_AUTHENTICATION_REQUIRED => {
            Err(refusal(answer.status))
        }
        Ok((answer, _)) => Ok(answer),
        // A working proxy responds even if the endpoint does not.
        Err(Stop::Fail(why)) if why.phase == Phase::FirstByte => {
            Err(Stop::Fail(why).attribute_to_dependency(PROXY))
        }
        Err(stop) => Err(stop),
    }
}

async fn round_trip(
    course: &mut ProbeContext<'_>,
    mut line: Line,
    request: &[u8],
    method: &Method,
    upto: ReadExtent<'_>,
) -> Step<(Answer, Option<Line>)> {
    line.send(course.trace, request).await.map_err(|error| broken(Phase::FirstByte, &error))?;
    line.answer(course.trace, method, upto).await
}

/// Opens a tunnel to the server of a hop (RFC 9110, 9.3.6).
async fn tunnel(course: &mut ProbeContext<'_>, proxy: &HttpProxy, hop: &Hop) -> Step<TcpStream> {
    let target = destination(course, hop, 0).await?;
    let (mut stream, headers) = connect(course, proxy).await?;
    let request = Hop {
        method: Method::CONNECT,
        path: target.clone(),
        authority: target.clone(),
        headers,
        ..hop.clone()
    };
    course.trace.wait_for(format!("connecting to {target} through the proxy"));
    let sent = stream.write_all(&request.written().map_err(misconfigured)?).await;
    sent.map_err(|error| broken(Phase::Connect, &error).attribute_to_dependency(PROXY))?;
    match read_head(&mut stream).await.map_err(|stop| stop.attribute_to_dependency(PROXY))?.status {
        status if status.is_success() => Ok(stream),
        // Squid and Apache httpd report a refused connection as 503.
        status if matches!(status.as_u16(), 502..=504) => {
            let detail = format!("the proxy cannot reach {target}: status {}", status.as_u16());
            Err(failed(Phase::Connect, FailureKind::Unreachable, detail))
        }
        status => Err(refusal(status)),
    }
}

fn refusal(status: StatusCode) -> Stop {
    let next = match status {
        StatusCode::PROXY_AUTHENTICATION_REQUIRED => "set Proxy-Authorization in proxy.headers",
        _ => "allow CONNECT to the endpoint's address and port",
    };
    dependency_failed(format!("the proxy refuses with status {}; {next}", status.as_u16()))
}

/// Reads the head of a response after which another protocol may follow, and not a byte more.
pub(super) async fn read_head(stream: &mut (impl AsyncRead + Unpin)) -> Step<Answer> {
    let malformed = |why: &dyn std::fmt::Display| {
        failed(
            Phase::FirstByte,
            FailureKind::Protocol,
            format!("the response is not HTTP/1: {why}"),
        )
    };
    let mut head = Vec::new();
    while !head.ends_with(b"\n\r\n") && !head.ends_with(b"\n\n") {
        head.push(stream.read_u8().await.map_err(|error| broken(Phase::FirstByte, &error))?);
        if head.len() > HEAD_LIMIT {
            return Err(limit_exceeded_error(HEAD_TOO_LARGE));
        }
        if !head.iter().zip(b"HTTP/").all(|(got, want)| got == want) {
            return Err(malformed(&"the status line and headers are missing"));
        }
    }
    let mut fields = vec![httparse::EMPTY_HEADER; MAX_HEADERS];
    let mut parsed = httparse::Response::new(&mut fields);
    parsed.parse(&head).map_err(|error| match error {
        httparse::Error::TooManyHeaders => limit_exceeded_error(HEAD_TOO_LARGE),
        _ => malformed(&error),
    })?;
    let status =
        StatusCode::from_u16(parsed.code.unwrap_or(0)).map_err(|error| malformed(&error))?;
    let headers = parsed.headers.iter().filter_map(|field| {
        HeaderName::try_from(field.name).ok().zip(HeaderValue::from_bytes(field.value).ok())
    });
    Ok(Answer {
        is_http10: parsed.version == Some(0),
        ..Answer::new(status, headers.collect(), Vec::new())
    })
}
