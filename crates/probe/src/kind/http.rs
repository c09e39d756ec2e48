//! HTTP and HTTPS checks. This file runs a plain one, and `session` all others.
//!
//! Redirects are followed only where asked. Each hop is a connection of its own, and its address goes through the same
//! policy.
//!
//! A check that reuses connections asks its first hop over that of the last probe. Servers close idle connections at
//! any time, and some say more than their answer. So if such a connection brings no head of an answer, that is no
//! failure: the probe asks again over a new one.

mod body_budget;
mod content;
mod cookies;
mod headers;
mod hop;
mod oauth2;
mod response;
mod route;
mod session;
mod url_request;
mod websocket;

use std::time::Duration;

use holdfast_failover::observation::Target;
use holdfast_failover::sample::{AbstentionKind, EndpointRole, FailureKind, Phase};
use holdfast_types::spec::{BodyExpectation, Endpoint, HttpCheck, HttpVersion};
use hyper::header::{CONTENT_ENCODING, LOCATION};
use hyper::{HeaderMap, StatusCode};
use tokio::time::Instant;

pub(crate) use self::body_budget::BodyResourceLimiter;
pub(crate) use self::cookies::CookieJar;
use self::hop::Hop;
pub(crate) use self::hop::usual_authority;
pub(crate) use self::oauth2::Tokens;
pub(crate) use self::route::{connect_only, test_proxy};
pub(crate) use self::session::{Session, probe as probe_session};
pub(crate) use self::url_request::{UrlRequest, send_to_url, validate_url};
use crate::attribution::{Step, Stop, abstained, failed};
use crate::batch::give_way;
use crate::charset::to_utf8;
use crate::connect::broken;
use crate::connection_pool::{IdleConnection, Origin};
use crate::exchange::{Answer, ReadExtent, Stream, exchange};
use crate::expect;
use crate::http1_connection::Line;
use crate::prober::{ProbeContext, ProbeSpec};
use crate::setting_error::SettingError;
use crate::tls::{Alpn, Peer};
use crate::trace::Trace;

/// Runs a [plain](HttpCheck::is_plain) check.
pub(crate) async fn probe(
    course: &mut ProbeContext<'_>,
    spec: &ProbeSpec,
    check: &HttpCheck,
) -> Step {
    let first = Hop::first(&spec.endpoint, check, course.spec.service_name());
    let first = first.map_err(|why| abstained(AbstentionKind::Invalid, why))?;
    let keeps = spec.keeps_connection(check);
    let (mut later, mut followed) = (None, 0);
    loop {
        let hop = later.as_ref().unwrap_or(&first);
        let owner = (keeps && followed == 0).then_some(&spec.target);
        let (answer, spare) = hop.fetch(course, check, owner).await?;
        course.trace.enter(Phase::Assert);
        let Some(next) = follow(course.trace, check, (hop, &first), &answer, followed)? else {
            check_status(course.trace, check, &answer)?;
            if check.expect_body.is_some() {
                Box::pin(content::check(course, check, &[], answer, &mut content::discard)).await?;
            }
            check_latency(check, course.trace.elapsed())?;
            if let Some((owner, spare)) = owner.zip(spare) {
                course.net.spares.keep(owner, spare);
            }
            return Ok(());
        };
        followed += 1;
        later = Some(next);
    }
}

/// Says whether the request of a check can be made. Errors: the field, and what is wrong with it.
pub(crate) fn validate_settings(
    endpoint: &Endpoint,
    check: &HttpCheck,
) -> Result<(), SettingError> {
    let hop = Hop::first(endpoint, check, None)?;
    if let Some(proxy) = &check.proxy {
        route::validate_proxy(proxy)?;
    }
    match check.version {
        HttpVersion::Http11 => hop.written().map(drop),
        HttpVersion::Http2 => hop.request().map(drop),
    }
}

/// Returns the request that a redirect asks for; `None` if this response is the one to check.
fn follow(
    trace: &mut Trace,
    check: &HttpCheck,
    (hop, first): (&Hop, &Hop),
    answer: &Answer,
    followed: u8,
) -> Step<Option<Hop>> {
    if check.follow_redirects == 0 || !is_redirect(answer) {
        return Ok(None);
    }
    if followed == check.follow_redirects {
        let detail = format!("more than {followed} redirects");
        return Err(failed(Phase::Assert, FailureKind::Status, detail));
    }
    let next = hop.redirected(answer, first);
    let next = next.map_err(|why| failed(Phase::Assert, FailureKind::Protocol, why))?;
    trace.note(|| format!("redirected to {}", next.url()));
    Ok(Some(next))
}

fn check_status(trace: &mut Trace, check: &HttpCheck, answer: &Answer) -> Step {
    let code = answer.status.as_u16();
    if check.standby_status.iter().any(|range| (range.from..=range.to).contains(&code)) {
        trace.note(|| format!("status {code} indicates a standby"));
        trace.role = Some(EndpointRole::Standby);
    } else {
        expect::status(trace, code, &check.expect_status)?;
        trace.role = (!check.standby_status.is_empty()).then_some(EndpointRole::Primary);
    }
    Ok(())
}

fn check_latency(check: &HttpCheck, took: Duration) -> Step {
    match check.max_latency {
        Some(limit) if took > limit => {
            let detail =
                format!("{} ms, expected at most {} ms", took.as_millis(), limit.as_millis());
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

impl Hop {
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
            && !course.spec.watches_connection()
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
        let origin = course.trace.address.map(|address| Origin::http(address, at, terms));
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
}
