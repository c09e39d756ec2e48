//! A request to a server that a check relies on, such as a token endpoint or Prometheus.
//!
//! It follows no redirects. Whatever goes wrong says nothing about the endpoint, so it is an abstention.

use holdfast_types::spec::TlsOptions;
use hyper::{HeaderMap, Method};

use super::headers::Headers;
use super::hop::Hop;
use super::route::Route;
use super::session::redact_headers;
use crate::attribution::{Step, misconfigured};
use crate::encoding::{DecodedBody, decoded};
use crate::exchange::{Answer, ReadExtent};
use crate::prober::ProbeContext;
use crate::setting_error::SettingError;

/// A request to a URL.
#[derive(Clone)]
pub(crate) struct UrlRequest<'a> {
    /// The server in messages, such as `Prometheus`.
    pub(crate) what: &'static str,
    pub(crate) method: Method,
    pub(crate) url: &'a str,
    pub(crate) headers: &'a [(String, String)],
    pub(crate) body: &'a [u8],
    /// Options for an `https` URL; without them it is verified with the system's CAs.
    pub(crate) tls: Option<&'a TlsOptions>,
}

/// Sends a request under the address policy. Returns the response with its decoded body.
pub(crate) async fn send_to_url(
    course: &mut ProbeContext<'_>,
    request: UrlRequest<'_>,
) -> Step<Answer> {
    course.trace.depend_on(Some(request.what));
    let answer = request.send(course).await;
    course.trace.depend_on(None);
    answer.map_err(|stop| stop.attribute_to_dependency(request.what))
}

/// Checks that a request can be made. Errors: `url: reason` or `headers[NAME]: reason`.
pub(crate) fn validate_url(url: &str, headers: &[(String, String)]) -> Result<(), SettingError> {
    hop_of(url, headers, None)?.written().map(drop)
}

fn hop_of(
    url: &str,
    headers: &[(String, String)],
    tls: Option<&TlsOptions>,
) -> Result<Hop, SettingError> {
    let mut hop = Hop::of_url(url, tls).map_err(|why| SettingError::new("url", why))?;
    hop.headers = Headers::parse(headers)?;
    Ok(hop)
}

impl UrlRequest<'_> {
    /// Like [`send_to_url`], but the server's faults are still failures.
    pub(super) async fn send(&self, course: &mut ProbeContext<'_>) -> Step<Answer> {
        redact_headers(course.trace, self.headers);
        let mut hop = hop_of(self.url, self.headers, self.tls).map_err(misconfigured)?;
        hop.method = self.method.clone();
        if !self.body.is_empty() {
            hop.headers.insert("Content-Length", self.body.len().into());
        }
        let upto = ReadExtent::AllHeaders(&|_: &HeaderMap, _: &[u8]| false);
        let (answer, _) = Route::default().http1(course, hop, self.body, upto, None).await?;
        let DecodedBody { bytes, is_truncated } = decoded(&answer, course.trace.body_limit())?;
        let body = bytes.into_owned();
        Ok(Answer { body, cut: is_truncated, rest: None, ..answer })
    }
}
