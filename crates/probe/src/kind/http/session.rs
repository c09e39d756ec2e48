//! Runs an HTTP check that is not plain, or one step of a transaction.
//!
//! The body and the token never follow a redirect to another server.

use std::time::Duration;

use holdfast_failover::sample::{FailureKind, Phase};
use holdfast_types::spec::{
    BodyExpectation, DialogueAction, Extraction, HttpCheck, HttpVersion, ResponsePart,
};
use hyper::HeaderMap;
use hyper::header::{HeaderValue, SET_COOKIE};

use super::content::{self, ExtractionSink};
use super::cookies::{CookieJar, pair_of};
use super::hop::Hop;
use super::oauth2::Bearer;
use super::route::Route;
use super::{check_latency, check_status, follow, is_enough, websocket};
use crate::attribution::{Step, Stop, failed, misconfigured};
use crate::connection_pool::IdleConnection;
use crate::exchange::{Answer, ReadExtent};
use crate::prober::ProbeContext;
use crate::tls::expiry;
use crate::trace::Trace;

/// Runs a check that is not [plain](HttpCheck::is_plain).
pub(crate) async fn probe(course: &mut ProbeContext<'_>, check: &HttpCheck) -> Step {
    let mut jar = check.cookies.then(CookieJar::default);
    let mut session = Session { check, jar: jar.as_mut(), extractions: &[] };
    session.run(course, &mut content::discard).await
}

/// One request with its redirects.
pub(crate) struct Session<'a> {
    pub(crate) check: &'a HttpCheck,
    pub(crate) jar: Option<&'a mut CookieJar>,
    pub(crate) extractions: &'a [Extraction],
}

/// The last response, with the connection if it can be used again.
enum Fetched {
    Http(Answer, Option<IdleConnection>),
    Upgrade(Answer, websocket::Handshake),
}

impl Fetched {
    fn answer(&self) -> &Answer {
        let (Self::Http(answer, _) | Self::Upgrade(answer, _)) = self;
        answer
    }
}

impl Session<'_> {
    /// Sends the request and checks the response.
    pub(crate) async fn run(
        &mut self,
        course: &mut ProbeContext<'_>,
        store: ExtractionSink<'_>,
    ) -> Step {
        let check = self.check;
        let spec = course.spec;
        let first = Hop::first(&spec.endpoint, check, spec.service_name());
        let mut first = first.map_err(misconfigured)?;
        redact_request(course.trace, check);
        let mut rejected = None;
        loop {
            let began = course.trace.elapsed();
            let mut bearer = None;
            if let Some(oauth2) = &check.oauth2 {
                let token =
                    Bearer::get(course, oauth2, check.tls.as_ref(), rejected.as_ref()).await?;
                first.headers.insert("Authorization", token.header.clone());
                bearer = Some(token).filter(|token| token.was_cached && rejected.is_none());
            }
            let fetched = self.fetch_last(course, &first).await?;
            let status = fetched.answer().status.as_u16();
            let outcome = self.check_response(course, fetched, began, &mut *store).await;
            // A cached token may have been revoked, which says nothing about the endpoint.
            let (Some(bearer), Err(Stop::Fail(failure))) = (bearer, &outcome) else {
                return outcome;
            };
            match (failure.kind, status) {
                (FailureKind::Status, 401 | 403) => rejected = Some(bearer.header),
                // The request may have had an effect, so it is not repeated.
                (FailureKind::Status | FailureKind::Content, ..=500) => {
                    bearer.mark_token_suspect();
                    return outcome;
                }
                _ => return outcome,
            }
            course.trace.note(|| format!("status {status} with a cached token; getting a new one"));
        }
    }

    async fn check_response(
        &self,
        course: &mut ProbeContext<'_>,
        fetched: Fetched,
        began: Duration,
        store: ExtractionSink<'_>,
    ) -> Step {
        let check = self.check;
        let net = course.net;
        let (answer, spare, socket) = match fetched {
            Fetched::Http(answer, spare) => {
                check_status(course.trace, check, &answer)?;
                (answer, spare, None)
            }
            Fetched::Upgrade(answer, handshake) => {
                let socket = handshake.verify(course.trace, &answer)?;
                (answer, None, Some(socket))
            }
        };
        check_version_and_header_time(
            check,
            &answer,
            course.trace.time_to_headers().saturating_sub(began),
        )?;
        content::check(course, check, self.extractions, answer, store).await?;
        if let Some(socket) = socket {
            socket.run(course.trace, &net.patterns, &check.dialogue).await?;
        }
        check_latency(check, course.trace.elapsed().saturating_sub(began))?;
        if let Some(spare) = spare {
            net.spares.keep(&course.spec.target, spare);
        }
        Ok(())
    }

    fn needs_all_of_body(&self) -> bool {
        let asserted = self.check.assertions.iter().map(|assertion| &assertion.field);
        let extracted = self.extractions.iter().map(|extraction| &extraction.source);
        asserted.chain(extracted).any(|field| field.part != ResponsePart::Header)
    }

    /// Follows the redirects, and returns the last response.
    async fn fetch_last(&mut self, course: &mut ProbeContext<'_>, first: &Hop) -> Step<Fetched> {
        let check = self.check;
        let (mut hop, mut body, mut followed) = (first.clone(), &check.body[..], 0);
        loop {
            let mut request = hop.clone();
            self.add_cookies(course.trace, &mut request);
            if !body.is_empty() {
                request.headers.insert("Content-Length", body.len().into());
            } else if !check.body.is_empty() {
                for name in ["Content-Length", "Content-Type", "Content-Encoding"] {
                    request.headers.remove(name);
                }
            }
            let is_endpoint = hop.host == first.host;
            let route = Route {
                proxy: check.proxy.as_deref(),
                proxy_protocol: check.proxy_protocol.filter(|_| is_endpoint),
            };
            let fetched = self.fetch(course, route, request, body, followed == 0).await?;
            course.trace.enter(Phase::Assert);
            let answer = fetched.answer();
            self.store_cookies(course, &hop, &answer.headers);
            let Some(next) = follow(course.trace, check, (&hop, first), answer, followed)? else {
                check_tls_after_redirects(course, check, hop.tls.is_some())?;
                return Ok(fetched);
            };
            if !next.is_first_server || !matches!(answer.status.as_u16(), 307 | 308) {
                body = &[];
            }
            (hop, followed) = (next, followed + 1);
        }
    }

    async fn fetch(
        &self,
        course: &mut ProbeContext<'_>,
        route: Route<'_>,
        request: Hop,
        body: &[u8],
        is_first: bool,
    ) -> Step<Fetched> {
        let (check, spec) = (self.check, course.spec);
        if check.websocket {
            let (answer, handshake) = websocket::Handshake::start(course, route, request).await?;
            return Ok(Fetched::Upgrade(answer, handshake));
        }
        let needs_all = self.needs_all_of_body();
        let enough = |headers: &HeaderMap, body: &[u8]| {
            let has_come = |expected: &BodyExpectation| is_enough(expected, headers, body);
            !needs_all && check.expect_body.as_ref().is_none_or(has_come)
        };
        let upto = ReadExtent::AllHeaders(&enough);
        if check.version == HttpVersion::Http2 {
            return Ok(Fetched::Http(route.http2(course, &request, body, upto).await?, None));
        }
        let owner = (is_first && spec.keeps_connection(check)).then_some(&spec.target);
        let (answer, spare) = route.http1(course, request, body, upto, owner).await?;
        Ok(Fetched::Http(answer, spare))
    }

    /// Adds the jar's cookies to those that the check declares.
    fn add_cookies(&self, trace: &mut Trace, request: &mut Hop) {
        let Some(jar) = &self.jar else { return };
        let host = request.cookie_host();
        let cookies = jar.get(request.cookie_scope(&host));
        if cookies.is_empty() {
            return;
        }
        let declared = request.headers.values("Cookie");
        let mut pairs: Vec<_> = declared.map(|value| value.as_bytes().to_vec()).collect();
        for (name, value) in cookies {
            trace.redaction().add(value.as_bytes());
            pairs.push(format!("{name}={value}").into_bytes());
        }
        // Every part has been in a header before, so the value is valid.
        if let Ok(value) = HeaderValue::from_bytes(&pairs.join(&b"; "[..])) {
            request.headers.insert("Cookie", value);
        }
    }

    fn store_cookies(&mut self, course: &mut ProbeContext<'_>, hop: &Hop, headers: &HeaderMap) {
        for header in headers.get_all(SET_COOKIE) {
            let header = String::from_utf8_lossy(header.as_bytes());
            let (name, value) = pair_of(&header).unwrap_or_default();
            course.trace.redaction().add(value.as_bytes());
            let Some(jar) = &mut self.jar else { continue };
            let host = hop.cookie_host();
            if let Err(why) = jar.set(&header, hop.cookie_scope(&host), course.net.now()) {
                course.trace.note(|| format!("cookie {name:?} is ignored: {why}"));
            }
        }
    }
}

/// Checks whether the final response came over TLS, and how long its certificate stays valid.
fn check_tls_after_redirects(
    course: &mut ProbeContext<'_>,
    check: &HttpCheck,
    is_tls: bool,
) -> Step {
    if check.require_tls && !is_tls {
        let detail = "the final response came without TLS, but require_tls is set";
        return Err(failed(Phase::Assert, FailureKind::Protocol, detail));
    }
    if check.reject_tls && is_tls {
        let detail = "the final response came over TLS, which reject_tls forbids";
        return Err(failed(Phase::Assert, FailureKind::Protocol, detail));
    }
    let Some(min_days) = check.final_certificate_min_days_left() else { return Ok(()) };
    let Some(leaf) = course.trace.take_certificate().filter(|_| is_tls) else {
        let detail = "the final response came without TLS, but min_days_left needs a certificate";
        return Err(failed(Phase::Tls, FailureKind::Certificate, detail));
    };
    expiry::of_leaf(course.trace, &leaf, course.net.now(), Some(min_days))
}

/// Checks the version of a response, and the time until its headers.
fn check_version_and_header_time(check: &HttpCheck, answer: &Answer, took: Duration) -> Step {
    if check.reject_http10 && answer.is_http10 {
        let detail = "the response is in HTTP/1.0, which reject_http10 forbids";
        return Err(failed(Phase::Assert, FailureKind::Protocol, detail));
    }
    let Some(limit) = check.max_header_latency.filter(|limit| took > *limit) else { return Ok(()) };
    let detail =
        format!("headers after {} ms, expected at most {} ms", took.as_millis(), limit.as_millis());
    Err(failed(Phase::Assert, FailureKind::Slow, detail))
}

/// Keeps what a request sends out of failures and notes. Its secrets are not marked as such here.
fn redact_request(trace: &mut Trace, check: &HttpCheck) {
    redact_headers(trace, &check.headers);
    check.proxy.iter().for_each(|proxy| redact_headers(trace, &proxy.headers));
    trace.redaction().add(&check.body);

    for step in check.dialogue.iter().filter(|step| step.action == DialogueAction::Send) {
        trace.redaction().add(&step.data);
    }
}

/// Treats the values of all headers as secrets, apart from those that never are.
pub(super) fn redact_headers(trace: &mut Trace, headers: &[(String, String)]) {
    const PUBLIC: [&str; 5] = ["accept", "content-", "host", "origin", "user-agent"];
    for (name, value) in headers {
        let name = name.to_ascii_lowercase();
        if !PUBLIC.iter().any(|public| name.starts_with(public)) {
            // The credential often follows a scheme, such as `Bearer`.
            for secret in [value.as_str(), value.rsplit(' ').next().unwrap_or_default()] {
                trace.redaction().add(secret.as_bytes());
            }
        }
    }
}
