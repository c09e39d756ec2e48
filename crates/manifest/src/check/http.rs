//! Checks of type `http` and `https`.

use std::mem::take;

use holdfast_types::spec::{
    BodyExpectation, HttpCheck, HttpProxy, HttpVersion, OAuth2, ProxyProtocol, TlsOptions,
};
use serde::{Deserialize, Serialize};

use super::dialogue::{self, DialogueForm};
use super::expect::{AssertionForm, Pointer};
use super::keys::key_group;
use super::{CheckManifestKeys, Problem};
use crate::duration::Span;
use crate::text::{Bytes, Codes, Headers};

key_group! {
    struct HttpManifestKeys {
        /// http, https: the protocol version. Value: `"1.1"` or `"2"`. Default: `"1.1"`.
        #[key(Http, Https)]
        http_version: Option<Version>,
        /// http, https: the request method. Default: `GET`.
        #[key(Http, Https)]
        method: Option<String>,
        /// http, https: the request path. Value: text that starts with `/`. Default: `/`.
        #[key(Http, Https)]
        path: Option<String>,
        /// http, https: the Host header, such as `shop.example.com`. Default: the endpoint's address; over TLS the
        /// service's name.
        #[key(Http, Https)]
        host: Option<String>,
        /// http, https, promql: additional headers. `Host`, in any letter case, acts as `host`. Default: `{}`.
        #[key(Http, Https, Promql)]
        headers: Headers,
        /// http, https, icmp: a slower response is a failure.
        #[key(Http, Https, Icmp; warn_if_null)]
        max_latency: Option<Span>,
        /// http, https: how many redirects are followed. See [Redirects](#redirects). Value: 0 to 10. Default: `0`.
        #[key(Http, Https)]
        follow_redirects: Option<u8>,
        /// http, https: a probe [reuses the connection of the previous
        /// one](#service-checks-that-reuse-their-connection); HTTP/1.1 only. Example check: `type: http,
        /// reuse_connection: true`.
        #[key(Http, Https)]
        reuse_connection: Option<bool>,
        /// http, https, tcp: an idle connection [detects a crash at once](#service-detect-a-crash-at-once); not with
        /// HTTP/2. Example check: `type: http, watch_connection: true, confirm: 300ms`.
        #[key(Http, Https, Tcp)]
        watch_connection: Option<bool>,
        /// http, https: the request body, at most 64 KiB. Example check: `type: http, method: POST, body: ping,
        /// cookies: true, proxy_protocol: v2, expect: {assertions: ["json /queue/depth < 100"]}`.
        #[key(Http, Https)]
        body: Option<Bytes>,
        /// http, https: cookies are kept across the redirects of one probe.
        #[key(Http, Https)]
        cookies: Option<bool>,
        #[key(Http, Https)]
        oauth2: Option<OAuth2Form>,
        #[key(Http, Https)]
        proxy: Option<ProxyForm>,
        /// http, https, tcp: the connection starts with a PROXY protocol header of this version.
        #[key(Http, Https, Tcp)]
        proxy_protocol: Option<ProxyVersion>,
        /// http, https: the request opens a WebSocket, over which `dialogue` runs. Example check: `type: https,
        /// websocket: true, dialogue: [{send: ping}, {expect: ^pong}]`.
        #[key(Http, Https)]
        websocket: Option<bool>,
        #[key(Http, Https, Tcp)]
        dialogue: Vec<DialogueForm>,
        /// http, https: how much of the response body is searched. If that does not decide the check, its result is
        /// unknown. Value: 1024 to 67108864 (64 MiB). Default: 8 MiB. Example check: `type: http, max_body_bytes:
        /// 16777216, expect: {body_contains: ready}`.
        #[key(Http, Https)]
        max_body_bytes: Option<u32>,
        /// http, https: a final response in HTTP/1.0 is a failure.
        #[key(Http, Https)]
        reject_http10: Option<bool>,
        /// http, https: like `max_latency`, but measured until the headers of the final response. Example check: `type:
        /// http, max_header_latency: 500ms, reject_http10: true, reject_tls: true`.
        #[key(Http, Https; warn_if_null)]
        max_header_latency: Option<Span>,
        /// http, https: the final response, after any redirects, must come over TLS.
        #[key(Http, Https; warn_if_null)]
        require_tls: Option<bool>,
        /// http, https: a final response over TLS is a failure.
        #[key(Http, Https; warn_if_null)]
        reject_tls: Option<bool>,
    }
}

pub(super) fn build(
    mut keys: CheckManifestKeys,
    tls: Option<TlsOptions>,
) -> Result<HttpCheck, Problem> {
    let headers = take_headers(&mut keys)?;
    let http = keys.http;
    let expect = keys.tables.expect.unwrap_or_default();
    let pointer = |p: Pointer| BodyExpectation::Pointer { pointer: p.pointer, equals: p.equals };
    let body = expect.body_contains.map(BodyExpectation::Contains);
    let body = body.or(expect.body_matches.map(BodyExpectation::Matches));
    Ok(HttpCheck {
        tls,
        headers,
        dialogue: dialogue::build(http.dialogue)?,
        proxy_protocol: http.proxy_protocol.map(Into::into),
        version: match http.http_version {
            Some(Version::Http2) => HttpVersion::Http2,
            Some(Version::Http11) | None => HttpVersion::Http11,
        },
        method: http.method.unwrap_or_else(|| "GET".into()),
        path: http.path.unwrap_or_else(|| "/".into()),
        host: http.host,
        port: keys.common.port,
        expect_status: expect.status.into_iter().map(|codes| codes.0).collect(),
        expect_body: body.or(expect.body_pointer.map(pointer)),
        max_latency: http.max_latency.map(|span| span.0),
        follow_redirects: http.follow_redirects.unwrap_or(0),
        reuse_connection: http.reuse_connection.unwrap_or(false),
        watch_connection: http.watch_connection.unwrap_or(false),
        standby_status: expect.standby_status.into_iter().map(|codes| codes.0).collect(),
        body: Bytes::unwrap_or_empty(http.body),
        assertions: expect.assertions.into_iter().map(|form| form.0).collect(),
        oauth2: http.oauth2.map(|form| {
            Box::new(OAuth2 {
                token_url: form.token_url,
                client_id: form.client_id,
                client_secret: form.client_secret,
                params: form.params.0,
            })
        }),
        proxy: http
            .proxy
            .map(|form| Box::new(HttpProxy { url: form.url, headers: form.headers.0 })),
        cookies: http.cookies.unwrap_or(false),
        websocket: http.websocket.unwrap_or(false),
        max_body_bytes: http.max_body_bytes,
        reject_http10: http.reject_http10.unwrap_or(false),
        max_header_latency: http.max_header_latency.map(|span| span.0),
        require_tls: http.require_tls.unwrap_or(false),
        reject_tls: http.reject_tls.unwrap_or(false),
    })
}

/// Returns the request headers, with `user` and `password` as one of them (RFC 7617).
fn take_headers(keys: &mut CheckManifestKeys) -> Result<Vec<(String, String)>, Problem> {
    let mut headers = take(&mut keys.http.headers.0);
    let has_own = headers.iter().any(|(name, _)| name.eq_ignore_ascii_case("authorization"));
    match (&keys.database.user, &keys.database.password) {
        (None, None) => {}
        (None, Some(_)) => return Err(("user", "a password needs a user".into())),
        (Some(_), _) if has_own || keys.http.oauth2.is_some() => {
            return Err((
                "user",
                "use only one of user, oauth2 and an Authorization header".into(),
            ));
        }
        (Some(user), password) => {
            let login = format!("{user}:{}", password.as_deref().unwrap_or_default());
            let encoded = data_encoding::BASE64.encode(login.as_bytes());
            headers.push(("Authorization".into(), format!("Basic {encoded}")));
        }
    }
    Ok(headers)
}

pub(super) fn export(check: &HttpCheck, keys: &mut CheckManifestKeys) {
    let http = &mut keys.http;
    let expect = keys.tables.expect.get_or_insert_default();
    http.http_version = Some(match check.version {
        HttpVersion::Http11 => Version::Http11,
        HttpVersion::Http2 => Version::Http2,
    });
    http.method = Some(check.method.clone());
    http.path = Some(check.path.clone());
    http.host.clone_from(&check.host);
    http.headers = Headers(check.headers.clone());
    http.max_latency = check.max_latency.map(Span);
    http.follow_redirects = Some(check.follow_redirects);
    http.reuse_connection = check.reuse_connection.then_some(true);
    http.watch_connection = check.watch_connection.then_some(true);
    http.body = Bytes::from_non_empty(&check.body);
    http.cookies = check.cookies.then_some(true);
    http.websocket = check.websocket.then_some(true);
    http.max_body_bytes = check.max_body_bytes;
    http.reject_http10 = check.reject_http10.then_some(true);
    http.max_header_latency = check.max_header_latency.map(Span);
    http.require_tls = check.require_tls.then_some(true);
    http.reject_tls = check.reject_tls.then_some(true);
    http.dialogue = check.dialogue.iter().map(Into::into).collect();
    http.proxy_protocol = check.proxy_protocol.map(Into::into);
    http.proxy = check
        .proxy
        .clone()
        .map(|proxy| ProxyForm { url: proxy.url, headers: Headers(proxy.headers) });
    http.oauth2 = check.oauth2.clone().map(|oauth2| OAuth2Form {
        token_url: oauth2.token_url,
        client_id: oauth2.client_id,
        client_secret: oauth2.client_secret,
        params: Headers(oauth2.params),
    });
    expect.status = check.expect_status.iter().copied().map(Codes).collect();
    expect.standby_status = check.standby_status.iter().copied().map(Codes).collect();
    expect.assertions = check.assertions.iter().cloned().map(AssertionForm).collect();
    match check.expect_body.clone() {
        Some(BodyExpectation::Contains(text)) => expect.body_contains = Some(text),
        Some(BodyExpectation::Matches(text)) => expect.body_matches = Some(text),
        Some(BodyExpectation::Pointer { pointer, equals }) => {
            expect.body_pointer = Some(Pointer { pointer, equals });
        }
        None => {}
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum Version {
    #[serde(rename = "1.1")]
    Http11,
    #[serde(rename = "2")]
    Http2,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum ProxyVersion {
    V1,
    V2,
}

impl From<ProxyVersion> for ProxyProtocol {
    fn from(version: ProxyVersion) -> Self {
        match version {
            ProxyVersion::V1 => Self::V1,
            ProxyVersion::V2 => Self::V2,
        }
    }
}

impl From<ProxyProtocol> for ProxyVersion {
    fn from(version: ProxyProtocol) -> Self {
        match version {
            ProxyProtocol::V1 => Self::V1,
            ProxyProtocol::V2 => Self::V2,
        }
    }
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct OAuth2Form {
    /// http, https: the token endpoint for [OAuth2 client credentials](guides/http-checks.md#authentication). Value: URL.
    /// Default: none. Example check: `type: https, oauth2: {token_url: "https://login.example.com/token", client_id:
    /// holdfast, client_secret: example, params: {scope: health}}`.
    token_url: String,
    /// The client id. Default: required with `token_url`.
    client_id: String,
    /// The client secret. Default: required with `token_url`.
    client_secret: String,
    /// Further form parameters, such as `scope`. Default: `{}`.
    #[serde(default, skip_serializing_if = "Headers::is_empty")]
    params: Headers,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct ProxyForm {
    /// http, https: the [HTTP proxy](guides/http-checks.md#proxies) through which the request goes. Value:
    /// `http://HOST:PORT`. Default: none. Example check: `type: https, proxy: {url: "http://proxy.example.com:3128",
    /// headers: {Proxy-Authorization: Bearer example}}`.
    url: String,
    /// Headers for the proxy. Default: `{}`.
    #[serde(default, skip_serializing_if = "Headers::is_empty")]
    headers: Headers,
}
