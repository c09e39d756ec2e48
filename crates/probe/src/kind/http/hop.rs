//! One HTTP request to one server: how it is written, and where a redirect leads from it.
//!
//! What the check sends to the endpoint alone (credentials, the declared Host and TLS names) is not sent to another
//! authority. A redirect to a name of the endpoint stays at the endpoint, as with `curl --connect-to`: DNS may lead to
//! another one. If it also keeps the scheme and the port, it reaches the same server, which gets the headers and the
//! client certificate again.

use std::fmt::Write as _;

use bytes::Bytes;
use holdfast_types::DnsName;
use holdfast_types::spec::{Address, Endpoint, HttpCheck, TlsOptions};
use http_body_util::Full;
use hyper::header::{CONTENT_LENGTH, LOCATION};
use hyper::http::uri::Authority;
use hyper::{Method, Request, Uri};
use url::{Host, Position, Url};

use super::cookies::Scope;
use super::headers::Headers;
use crate::exchange::Answer;
use crate::setting_error::SettingError;
use crate::tls::usual_names;

/// One request to one place.
#[derive(Debug, Clone)]
pub(super) struct Hop {
    pub(super) host: Address,
    pub(super) port: u16,
    pub(super) tls: Option<TlsOptions>,
    /// The names by which clients ask for it, the usual one first.
    pub(super) asked: Vec<String>,
    pub(super) method: Method,
    pub(super) path: String,
    pub(super) authority: String,
    pub(super) headers: Headers,
    /// `true` if it goes to the server of the check's first request, which may get its secrets.
    pub(super) is_first_server: bool,
}

impl Hop {
    pub(super) fn first(
        endpoint: &Endpoint,
        check: &HttpCheck,
        service: Option<&DnsName>,
    ) -> Result<Self, SettingError> {
        let method = match check.method.as_str() {
            "" | "GET" => Method::GET,
            other => Method::from_bytes(other.to_ascii_uppercase().as_bytes())
                .map_err(|error| SettingError::new("method", error.to_string()))?,
        };
        let port = check.port.unwrap_or(endpoint.port);
        let usual = || usual_authority(&endpoint.address, port, check.tls.is_some(), service);
        let mut headers = Headers::parse(&check.headers)?;
        let header = take_host(&mut headers);
        let mut asked = Vec::new();
        if check.tls.is_some() || check.follow_redirects > 0 {
            asked.extend(check.host.iter().chain(&header).map(|host| host_alone(host).to_owned()));
            asked.extend(usual_names(&endpoint.address, service));
        }
        let mut tls = check.tls.clone();
        // A handshake cannot know whether its server will redirect, so the session applies the limit.
        if let Some(tls) = &mut tls
            && check.final_certificate_min_days_left().is_some()
        {
            tls.min_days_left = None;
        }
        Ok(Self {
            host: endpoint.address.clone(),
            port,
            tls,
            asked,
            method,
            path: percent_encode_request_target(&check.path),
            authority: header.or_else(|| check.host.clone()).unwrap_or_else(usual),
            headers,
            is_first_server: true,
        })
    }

    /// A `GET` of a URL. Without options, TLS is verified with the system's CAs.
    pub(super) fn of_url(url: &str, tls: Option<&TlsOptions>) -> Result<Self, String> {
        let url = Url::parse(url).map_err(|error| format!("the URL is not valid: {error}"))?;
        let secure = is_secure(&url).ok_or("the URL must start with http:// or https://")?;
        let (host, port) = (host_of(&url)?, url.port().unwrap_or(default_port(secure)));
        Ok(Self {
            authority: authority(&host, port, default_port(secure)),
            host,
            port,
            tls: secure.then(|| tls.cloned().unwrap_or_else(verified)),
            asked: Vec::new(),
            method: Method::GET,
            path: url[Position::BeforePath..Position::AfterQuery].to_owned(),
            headers: Headers::default(),
            is_first_server: true,
        })
    }

    /// The host to which the cookies of this request belong.
    pub(super) fn cookie_host(&self) -> String {
        host_alone(&self.authority).trim_end_matches('.').to_ascii_lowercase()
    }

    /// What decides about the cookies of this request, with its [host](Self::cookie_host).
    pub(super) fn cookie_scope<'a>(&'a self, host: &'a str) -> Scope<'a> {
        let path = self.path.split(['?', '#']).next().unwrap_or_default();
        Scope { host, path, is_secure: self.tls.is_some() }
    }

    /// Whether the request has to say that it has no body (RFC 9110, 8.6).
    fn lacks_length(&self) -> bool {
        matches!(self.method, Method::POST | Method::PUT | Method::PATCH)
            && !self.headers.contains("Content-Length")
    }

    /// The bytes of the request in HTTP/1.1, with the headers in the order of curl.
    ///
    /// No part can hold the end of a line.
    pub(super) fn written(&self) -> Result<Vec<u8>, SettingError> {
        if self.authority.bytes().any(|byte| byte.is_ascii_control() && byte != b'\t') {
            return Err(SettingError::new(
                "host",
                format!("{:?} has a control character", self.authority),
            ));
        }
        if !self.path.bytes().all(|byte| byte.is_ascii_graphic()) {
            return Err(SettingError::new(
                "path",
                format!("{:?} is not valid in a request", self.path),
            ));
        }
        let mut bytes = Vec::with_capacity(256);
        for part in [self.method.as_str(), " ", self.path.as_str(), " HTTP/1.1\r\n"] {
            bytes.extend_from_slice(part.as_bytes());
        }
        let mut add = |name: &str, value: &[u8]| {
            for part in [name.as_bytes(), b": ", value, b"\r\n"] {
                bytes.extend_from_slice(part);
            }
        };
        if !self.headers.contains("Host") {
            add("Host", self.authority.as_bytes());
        }
        for (name, value) in self.headers.missing_default_headers() {
            add(name, value.as_bytes());
        }
        for (name, value) in self.headers.iter() {
            if !name.eq_ignore_ascii_case("Transfer-Encoding") {
                add(name, value.as_bytes());
            }
        }
        if self.lacks_length() {
            add("Content-Length", b"0");
        }
        bytes.extend_from_slice(b"\r\n");
        Ok(bytes)
    }

    /// The request in HTTP/2.
    pub(super) fn request(&self) -> Result<Request<Full<Bytes>>, SettingError> {
        let authority = self.authority.parse::<Authority>();
        authority
            .map_err(|error| SettingError::new("host", format!("{:?}: {error}", self.authority)))?;
        let mut request = Request::builder().method(self.method.clone()).uri(uri(&self.url())?);
        for (name, value) in self.headers.missing_default_headers() {
            request = request.header(name, value);
        }
        for (name, value) in self.headers.iter() {
            request = request.header(name, value.clone());
        }
        if self.lacks_length() {
            request = request.header(CONTENT_LENGTH, "0");
        }
        request
            .body(Full::new(Bytes::new()))
            .map_err(|error| SettingError::new("headers", error.to_string()))
    }

    pub(super) fn url(&self) -> String {
        format!("{}://{}{}", self.scheme(), self.authority, self.path)
    }

    fn scheme(&self) -> &'static str {
        if self.tls.is_some() { "https" } else { "http" }
    }

    /// The request that a redirect asks for; `first` is the one that the check began with.
    pub(super) fn redirected(&self, answer: &Answer, first: &Self) -> Result<Self, String> {
        let location = answer.headers.get(LOCATION).ok_or("there is no Location header")?;
        let location = String::from_utf8_lossy(location.as_bytes());
        let wrong = |error| format!("Location {location:?}: {error}");
        let here = Url::parse(&self.url()).map_err(wrong)?;
        let there = here.join(&location).map_err(wrong)?;
        let home = Url::parse(&first.url()).map_err(wrong)?;
        let not_http = || format!("Location leads to {}, which is not HTTP", there.scheme());
        let secure = is_secure(&there).ok_or_else(not_http)?;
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
        let named = host_of(&there).map_err(|why| format!("Location {location:?}: {why}"))?;
        let authority = authority(&named, port, default_port(secure));
        let (host, asked) = match there.host() == home.host() || first.is_asked_for(&named) {
            true => (first.host.clone(), vec![named.to_string()]),
            false => (named, vec![]),
        };
        let is_first_server =
            (&host, port, secure) == (&first.host, first.port, first.tls.is_some());
        let (tls, headers) = if is_first_server {
            let tls = first.tls.clone().map(|tls| TlsOptions { server_name: None, ..tls });
            (tls, first.headers.clone())
        } else {
            (secure.then(|| self.options_elsewhere()), first.headers.for_other_origin())
        };
        Ok(Self { host, port, tls, asked, method, path, authority, headers, is_first_server })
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
            None => verified(),
        }
    }
}

fn verified() -> TlsOptions {
    TlsOptions { verify: true, ..TlsOptions::default() }
}

/// `None` if the URL is not one of HTTP.
fn is_secure(url: &Url) -> Option<bool> {
    matches!(url.scheme(), "http" | "https").then(|| url.scheme() == "https")
}

fn host_of(url: &Url) -> Result<Address, String> {
    Ok(match url.host().ok_or("the URL has no host")? {
        Host::Ipv4(ip) => Address::Ip(ip.into()),
        Host::Ipv6(ip) => Address::Ip(ip.into()),
        Host::Domain(name) => {
            Address::Name(DnsName::host(name).map_err(|error| error.to_string())?)
        }
    })
}

fn uri(target: &str) -> Result<Uri, SettingError> {
    target.parse().map_err(|error| SettingError::new("path", format!("{target:?}: {error}")))
}

/// Removes and returns a declared Host header. A value that is not an authority stays, and is sent as it is.
fn take_host(headers: &mut Headers) -> Option<String> {
    let host = Authority::try_from(headers.values("Host").next()?.as_bytes().trim_ascii()).ok()?;
    headers.remove("Host");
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
pub(super) fn authority(host: &Address, port: u16, default: u16) -> String {
    let host = match host {
        Address::Ip(ip) if ip.is_ipv6() => format!("[{ip}]"),
        other => other.to_string(),
    };
    if port == default { host } else { format!("{host}:{port}") }
}

/// Percent-encodes what a request target cannot hold, and drops the fragment.
///
/// Unlike a URL parser, it leaves dot segments, backslashes and braces as they were declared.
fn percent_encode_request_target(declared: &str) -> String {
    let mut target = String::with_capacity(declared.len());
    let mut is_query = false;
    for byte in declared.bytes().take_while(|byte| *byte != b'#') {
        is_query |= byte == b'?';
        let is_allowed = match byte {
            b'"' | b'<' | b'>' => false,
            b'`' => is_query,
            _ => byte.is_ascii_graphic(),
        };
        if is_allowed {
            target.push(char::from(byte));
        } else {
            write!(target, "%{byte:02X}").expect("writing to a string cannot fail");
        }
    }
    target
}

#[cfg(test)]
mod tests {
    use hyper::{HeaderMap, StatusCode};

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
            headers: Headers::parse(&[("authorization".into(), "secret".into())]).expect("valid"),
            is_first_server: true,
        }
    }

    fn redirect(from: &Hop, location: &str) -> Result<Hop, String> {
        let location = location.as_bytes().try_into().expect("valid");
        let headers = HeaderMap::from_iter([(LOCATION, location)]);
        let answer = Answer::new(StatusCode::FOUND, headers, Vec::new());
        from.redirected(&answer, &hop(false))
    }

    #[test]
    fn a_declared_header_is_sent_in_any_script() {
        let headers = Headers::parse(&[("X-Site".into(), "Zürich".into())]).expect("valid");
        let hop = Hop { headers, ..hop(false) };
        let written = String::from_utf8(hop.written().expect("valid")).expect("UTF-8");
        assert!(written.contains("X-Site: Zürich\r\n"), "{written}");
        let request = hop.request().expect("valid");
        assert_eq!(request.headers()["x-site"].as_bytes(), "Zürich".as_bytes());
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
        let post = Hop {
            method: Method::POST,
            path: percent_encode_request_target("/a?b#c"),
            ..hop(false)
        };
        let want = "POST /a?b HTTP/1.1\r\nHost: shop.test\r\nUser-Agent: holdfast-probe\r\n\
                    Accept: */*\r\nauthorization: secret\r\nContent-Length: 0\r\n\r\n";
        assert_eq!(post.written().as_deref(), Ok(want.as_bytes()));
        assert!(Hop { path: "/a\r\nb: c".into(), ..hop(false) }.written().is_err());
        assert!(Hop { authority: "a\r\nb: c".into(), ..hop(false) }.written().is_err());
    }

    #[test]
    fn secrets_stay_with_their_authority() {
        let same = redirect(&hop(false), "/x").expect("valid");
        assert!(same.headers.contains("authorization"));
        assert_eq!(
            same.host,
            Address::Ip([192, 0, 2, 1].into()),
            "the endpoint stays connected by address"
        );
        for own in ["shop.test", "SERVICE.test.", "192.0.2.1"] {
            let there = redirect(&hop(false), &format!("http://{own}:8080/")).expect("valid");
            assert!(there.headers.contains("authorization"), "{own}");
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
            assert!(!there.headers.contains("authorization"), "{elsewhere}");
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
