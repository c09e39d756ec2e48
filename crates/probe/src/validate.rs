//! Checks, before a declaration is accepted, whether an endpoint could ever pass a check.
//!
//! The code of the probe itself finds invalid settings. It makes the request, compiles the
//! expression and reads the certificates. Other errors are expectations that contradict the
//! request, such as a body in the answer to HEAD.
//!
//! Addresses are not judged here. Each agent's configuration says which addresses it may probe.

mod steps;

use std::net::IpAddr;
use std::time::Duration;

use holdfast_types::Sealed;
use holdfast_types::spec::{
    Address, Check, CheckKind, DnsCheck, Endpoint, HttpCheck, ResponsePart, SpecError, TlsOptions,
};

use crate::expect::Patterns;
use crate::kind::{dns, grpc, http};
use crate::setting_error::SettingError;
use crate::{assertions, dialogue, tls};

/// Checks whether these endpoints could pass a check. Errors: the field that prevents it, and how
/// to correct it.
pub fn possible<'a>(
    check: &Check,
    endpoints: impl IntoIterator<Item = &'a Endpoint>,
) -> Result<(), SpecError> {
    let error = |problem: SettingError| SpecError {
        field: format!("checks[{}].{}", check.name, problem.field),
        problem: problem.text,
    };
    by_itself(&check.kind).map_err(error)?;
    endpoints.into_iter().try_for_each(|endpoint| with(&check.kind, endpoint)).map_err(error)
}

type ValidationResult = Result<(), SettingError>;

fn problem(field: &str, text: impl Into<String>) -> ValidationResult {
    Err(SettingError::new(field, text))
}

/// An endpoint for checks that do not depend on one.
fn anybody() -> Endpoint {
    Endpoint {
        name: "endpoint".parse().expect("a name"),
        address: Address::Ip(IpAddr::from([192, 0, 2, 1])),
        port: 80,
        weight: 1,
        probe: None,
    }
}

/// Checks the settings that do not depend on an endpoint.
fn by_itself(kind: &CheckKind) -> ValidationResult {
    match kind {
        CheckKind::Http(check) => {
            request_of(check)?;
        }
        CheckKind::Transaction(check) => steps::possible(check)?,
        CheckKind::Tcp(check) => {
            dialogue::validate(&check.dialogue)?;
        }
        CheckKind::Promql(check) => {
            crate::kind::promql::validate_settings(check)?;
        }
        CheckKind::Domain(check) => {
            crate::kind::domain::validate_settings(check)?;
        }
        CheckKind::Dns(check) => {
            dns::validate_settings(check)?;
            answers_of(check)?;
        }
        _ => {}
    }
    kind.tls().map_or(Ok(()), authorities)
}

/// Checks whether the name of an endpoint is valid in a request and in a certificate.
fn with(kind: &CheckKind, endpoint: &Endpoint) -> ValidationResult {
    match kind {
        CheckKind::Http(check) => {
            http::validate_settings(endpoint, check)?;
        }
        CheckKind::Transaction(check) => steps::possible_with(check, endpoint)?,
        // Their TLS options are for another server.
        CheckKind::Promql(_) | CheckKind::Domain(_) => return Ok(()),
        CheckKind::Grpc(check) if !grpc::is_possible(endpoint, check) => {
            return problem("type", format!("{} is not valid in a request", endpoint.address));
        }
        _ => {}
    }
    let Some(options) = kind.tls() else { return Ok(()) };
    tls::validate_server_name(&endpoint.address, options)
}

fn request_of(check: &HttpCheck) -> ValidationResult {
    in_request(check)?;
    http::validate_settings(&anybody(), check)?;
    route_of(check)?;
    expected_of(check)?;
    assertions::validate(&check.assertions).and(dialogue::validate(&check.dialogue))
}

/// Checks the keys that say how a request is authenticated and sent.
fn route_of(check: &HttpCheck) -> ValidationResult {
    if let Some(oauth2) = &check.oauth2 {
        if let Err(why) = http::validate_url(&oauth2.token_url, &[]) {
            return problem("oauth2.token_url", why.text);
        }
        if check.headers.iter().any(|(name, _)| name.eq_ignore_ascii_case("authorization")) {
            return problem(
                "oauth2",
                "the token replaces the Authorization header; remove one of them",
            );
        }
        let is_own = |key: &str| matches!(key, "grant_type" | "client_id" | "client_secret");
        if let Some((key, _)) = oauth2.params.iter().find(|(key, _)| is_own(key)) {
            return problem(
                &format!("oauth2.params[{key}]"),
                "the probe sets this itself; remove it",
            );
        }
    }
    match (check.proxy.is_some(), check.proxy_protocol.is_some()) {
        (true, true) => problem(
            "proxy_protocol",
            "this option needs a direct connection; remove this key or proxy",
        ),
        (true, _) | (_, true) if check.reuse_connection => problem(
            "reuse_connection",
            "this option does not work with proxy or proxy_protocol; remove it",
        ),
        _ => Ok(()),
    }
}

fn in_request(check: &HttpCheck) -> ValidationResult {
    if let Some(wrong) = check.path.chars().find(|c| c.is_whitespace()) {
        let right = if wrong == ' ' { "%20" } else { "it percent-encoded, such as %09" };
        let text = format!(
            "{:?} contains {wrong:?}, which is not valid in a request; write {right}",
            check.path
        );
        return problem("path", text);
    }
    if check.method.eq_ignore_ascii_case("CONNECT") {
        return problem("method", "CONNECT opens a tunnel and has no response to check; write GET");
    }
    // A server would wait for a body that such a header announces wrongly.
    let announces = |name: &str, value: &str| {
        name.eq_ignore_ascii_case("transfer-encoding")
            || name.eq_ignore_ascii_case("content-length")
                && (value.trim() != "0" || !check.body.is_empty())
    };
    match check.headers.iter().find(|(name, value)| announces(name, value)) {
        Some((name, _)) => {
            let text = "the probe sets the body length itself; remove this header";
            problem(&format!("headers[{name}]"), text)
        }
        None => Ok(()),
    }
}

fn expected_of(check: &HttpCheck) -> ValidationResult {
    if check.max_latency == Some(Duration::ZERO) {
        return problem("max_latency", "no response can meet this limit; raise it, or omit it");
    }
    let needs_body = |part| part != ResponsePart::Header;
    if let Some(place) = check.assertions.iter().position(|one| needs_body(one.field.part)) {
        has_body(check, &format!("expect.assertions[{place}]"))?;
    }
    let Some(expected) = &check.expect_body else { return Ok(()) };
    let wants_something = !Patterns::default()
        .is_satisfied_by_nothing(expected)
        .map_err(|text| SettingError { field: "expect_body".to_owned(), text })?;
    if wants_something { has_body(check, "expect_body") } else { Ok(()) }
}

/// Refuses a field that reads the body, if no expected response has one.
fn has_body(check: &HttpCheck, field: &str) -> ValidationResult {
    let bodyless = |code: u16| matches!(code, 100..=199 | 204 | 304);
    let always = !check.expect_status.is_empty()
        && check.expect_status.iter().all(|range| (range.from..=range.to).all(bodyless));
    if check.method.eq_ignore_ascii_case("HEAD") || check.websocket || always {
        let text =
            "such a response has no body; use GET with a status that has one, or expect no body";
        return problem(field, text);
    }
    Ok(())
}

fn authorities(options: &TlsOptions) -> ValidationResult {
    let pem = options.ca_pem.as_ref().filter(|_| options.verify);
    let read = pem.map_or(Ok(()), |pem| tls::validate_roots(pem));
    let in_clear = |pem: &&String| !pem.starts_with(Sealed::TEXT);
    let client = options.client_pem.as_ref().filter(in_clear);
    let client = client.map_or(Ok(()), |pem| tls::identity(pem).map(drop));
    read.and(client)
}

/// Refuses an expected address of the wrong family, for the types A and AAAA.
fn answers_of(check: &DnsCheck) -> ValidationResult {
    let kind = check.record_type.to_ascii_uppercase();
    let other = |data: &&String| match (kind.as_str(), data.parse::<IpAddr>()) {
        ("A", Ok(ip)) => ip.is_ipv6(),
        ("AAAA", Ok(ip)) => ip.is_ipv4(),
        _ => false,
    };
    match check.expect_data.iter().find(other) {
        Some(data) => {
            problem("expect_data", format!("{data} is not valid data for records of type {kind}"))
        }
        None => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use holdfast_types::DnsName;
    use holdfast_types::spec::{
        BodyExpectation, GrpcCheck, HttpVersion, StatusRange, TcpCheck, TlsCheck,
    };

    use super::*;

    fn http() -> HttpCheck {
        HttpCheck::default()
    }

    fn dns() -> DnsCheck {
        DnsCheck { name: DnsName::new("example.test").expect("a name"), ..DnsCheck::default() }
    }

    fn tls() -> TlsOptions {
        TlsOptions { verify: true, ..TlsOptions::default() }
    }

    /// The field of the error, and its problem.
    fn judged(kind: CheckKind, address: &str) -> Option<(String, String)> {
        let check = Check {
            interval: Duration::from_secs(10),
            timeout: Duration::from_secs(4),
            rise: 1,
            fall: 1,
            confirm: Duration::from_secs(1),
            ..Check::new("web".parse().expect("a name"), kind)
        };
        let address = match address.parse() {
            Ok(ip) => Address::Ip(ip),
            Err(_) => Address::Name(DnsName::new(address).expect("a name")),
        };
        let endpoint = Endpoint { address, ..anybody() };
        let error = possible(&check, [&endpoint]).err()?;
        let field = error.field.strip_prefix("checks[web].").expect("it names the check");
        Some((field.to_owned(), error.problem))
    }

    fn expects(text: &str) -> Option<BodyExpectation> {
        Some(BodyExpectation::Matches(text.into()))
    }

    /// Each is refused, and the field is named.
    fn check_refused<T: std::fmt::Debug>(cases: Vec<(T, &str)>, kind: impl Fn(T) -> CheckKind) {
        for (case, field) in cases {
            let shown = format!("{case:?}");
            let found = judged(kind(case), "192.0.2.1");
            let (found, problem) = found.unwrap_or_else(|| panic!("{shown} is accepted"));
            assert_eq!(found, field, "{shown}: {problem}");
            assert!(problem.len() > 10, "{shown}: {problem}");
        }
    }

    #[test]
    fn requests_that_cannot_be_made_are_refused() {
        let header = |name: &str, value: &str| vec![(name.to_owned(), value.to_owned())];
        let host = Some("shop test".into());
        let broken = TlsOptions { ca_pem: Some("nonsense".into()), ..tls() };
        let cases = vec![
            (HttpCheck { path: "/health check".into(), ..http() }, "path"),
            (HttpCheck { path: "/a\u{a0}b".into(), ..http() }, "path"),
            (HttpCheck { method: "connect".into(), ..http() }, "method"),
            (HttpCheck { host, version: HttpVersion::Http2, ..http() }, "host"),
            (
                HttpCheck { headers: header("Content-Length", "5"), ..http() },
                "headers[Content-Length]",
            ),
            (
                HttpCheck { headers: header("transfer-encoding", ""), ..http() },
                "headers[transfer-encoding]",
            ),
            (HttpCheck { headers: header("Accept: text", "x"), ..http() }, "headers[Accept: text]"),
            (HttpCheck { tls: Some(broken), ..http() }, "tls.ca_pem"),
        ];
        check_refused(cases, CheckKind::Http);
    }

    #[test]
    fn a_client_certificate_that_no_agent_can_show_is_refused() {
        let pair = || {
            let key = rcgen::KeyPair::generate().expect("ring makes keys");
            let params = rcgen::CertificateParams::new(vec!["prober.test".to_owned()]);
            let own = params.expect("a name").self_signed(&key).expect("valid");
            (own.pem(), key.serialize_pem())
        };
        let ((certificate, key), (_, foreign)) = (pair(), pair());
        let with = |options| judged(CheckKind::Tls(TlsCheck { port: None, options }), "192.0.2.1");
        let with_key = |key: &str| {
            let client_pem = Some(format!("{certificate}{key}"));
            with(TlsOptions { client_pem, ..tls() })
        };
        assert_eq!(with_key(&key), None);
        let on_one_line = "the PEM is on one line; restore its line breaks";
        for (key, why) in [
            (foreign, "use the pair that was issued together"),
            (key.replace("PRIVATE", "ENCRYPTED PRIVATE"), "openssl pkey -in KEY -out PLAIN"),
            (key.replace('\n', " "), on_one_line),
            (key.replace('\n', "\\n"), on_one_line),
        ] {
            let (field, problem) = with_key(&key).expect("no agent can show it");
            assert_eq!(field, "tls.client_pem");
            assert!(problem.ends_with(why), "{problem}");
        }
        let ca_pem = Some(key.replace('\n', " "));
        let refused = with(TlsOptions { ca_pem, ..tls() });
        assert_eq!(refused, Some(("tls.ca_pem".to_owned(), on_one_line.to_owned())));
    }

    #[test]
    fn answers_that_cannot_come_are_refused() {
        let expect_status = vec![StatusRange { from: 204, to: 204 }];
        let max_latency = Some(Duration::ZERO);
        let cases = vec![
            (HttpCheck { expect_body: expects("^(?!.*down)"), ..http() }, "expect_body"),
            (HttpCheck { expect_body: expects("a{1000}{1000}{1000}"), ..http() }, "expect_body"),
            (
                HttpCheck { method: "HEAD".into(), expect_body: expects("ok"), ..http() },
                "expect_body",
            ),
            (HttpCheck { expect_status, expect_body: expects("ok"), ..http() }, "expect_body"),
            (HttpCheck { max_latency, ..http() }, "max_latency"),
        ];
        check_refused(cases, CheckKind::Http);
        let cases = vec![
            (DnsCheck { record_type: "ADDRESS".into(), ..dns() }, "record_type"),
            (DnsCheck { record_type: "AXFR".into(), ..dns() }, "record_type"),
            (DnsCheck { expect_rcode: "FINE".into(), ..dns() }, "expect_rcode"),
            (DnsCheck { expect_rcode: "4096".into(), ..dns() }, "expect_rcode"),
            (DnsCheck { expect_data: vec!["::1".into()], ..dns() }, "expect_data"),
        ];
        check_refused(cases, CheckKind::Dns);
    }

    #[test]
    fn names_that_no_certificate_can_have_are_refused() {
        for name in ["*.shop.test", "shop test", ""] {
            let options = TlsOptions { server_name: Some(name.into()), ..tls() };
            let secure = GrpcCheck { tls: Some(options.clone()), ..GrpcCheck::default() };
            check_refused(vec![(secure, "tls.server_name")], CheckKind::Grpc);
            let plain = TlsCheck { port: None, options };
            check_refused(vec![(plain, "tls.server_name")], CheckKind::Tls);
        }
    }

    #[test]
    fn what_an_endpoint_can_pass_is_taken() {
        let expects = |text: &str| Some(BodyExpectation::Contains(text.into()));
        let header = |name: &str, value: &str| vec![(name.to_owned(), value.to_owned())];
        for kind in [
            CheckKind::Http(http()),
            CheckKind::Http(HttpCheck { method: String::new(), ..http() }),
            CheckKind::Http(HttpCheck { path: "/a%20b?c=d&e=\u{e9}#f".into(), ..http() }),
            CheckKind::Http(HttpCheck {
                method: "POST".into(),
                headers: header("content-length", "0"),
                ..http()
            }),
            CheckKind::Http(HttpCheck {
                method: "HEAD".into(),
                expect_body: expects(""),
                ..http()
            }),
            CheckKind::Http(HttpCheck {
                host: Some("shop.test:8080".into()),
                tls: Some(tls()),
                version: HttpVersion::Http2,
                ..http()
            }),
            CheckKind::Http(HttpCheck {
                expect_body: expects("ok"),
                expect_status: vec![StatusRange { from: 200, to: 204 }],
                ..http()
            }),
            CheckKind::Tls(TlsCheck { port: None, options: tls() }),
            CheckKind::Grpc(GrpcCheck { service: "a.B".into(), ..GrpcCheck::default() }),
            CheckKind::Tcp(TcpCheck { send: vec![0], expect: vec![1], ..TcpCheck::default() }),
            CheckKind::Dns(DnsCheck {
                record_type: "type65280".into(),
                expect_rcode: "nxdomain".into(),
                ..dns()
            }),
            CheckKind::Dns(DnsCheck {
                expect_data: vec!["www.test.".into(), "192.0.2.1".into()],
                ..dns()
            }),
        ] {
            for address in ["192.0.2.1", "2001:db8::1", "web_1.inner.test", "web"] {
                let shown = format!("{kind:?} at {address}");
                assert_eq!(judged(kind.clone(), address), None, "{shown}");
            }
        }
    }

    #[test]
    fn a_name_that_no_certificate_can_have_needs_a_server_name() {
        let check = |server_name: Option<&str>| {
            let options = TlsOptions { server_name: server_name.map(str::to_owned), ..tls() };
            CheckKind::Tls(TlsCheck { port: None, options })
        };
        let (field, _) = judged(check(None), "*.test").expect("a certificate names one host");
        assert_eq!(field, "tls.server_name");
        assert_eq!(judged(check(Some("shop.test")), "*.test"), None);
        let (_, problem) = judged(check(Some("*.shop.test")), "192.0.2.1").expect("no host has it");
        assert!(problem.ends_with("such as x.shop.test"), "{problem}");
        assert_eq!(judged(check(Some("x.shop.test")), "192.0.2.1"), None);
    }
}
