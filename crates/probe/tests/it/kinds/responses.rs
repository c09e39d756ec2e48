//! Status codes, bodies and redirects of HTTP checks, and servers that are broken or untidy.

use super::*;

#[tokio::test]
async fn http_checks_of_status_and_body() {
    let at = servers::http(|request| match request.uri().path() {
        "/ok" => text(200, r#"{"ready":true,"version":"v7"}"#),
        "/broken" => text(500, "oops"),
        "/endless" => servers::endless(),
        "/posted" if request.headers().contains_key("content-length") => text(200, ""),
        "/long" => text(200, &"x".repeat(100_000)),
        "/host" => text(200, request.headers()["host"].to_str().expect("text")),
        "/token" => text(if request.headers().contains_key("x-token") { 200 } else { 403 }, ""),
        _ => text(404, ""),
    })
    .await;
    let get = |path: &str| HttpCheck { path: path.into(), ..http() };
    let body = |path: &str, expected| HttpCheck { expect_body: Some(expected), ..get(path) };
    let contains = |text: &str| BodyExpectation::Contains(text.into());
    let pointer =
        |equals: &str| BodyExpectation::Pointer { pointer: "/ready".into(), equals: equals.into() };
    let status = |path: &str, from, to| HttpCheck {
        expect_status: vec![StatusRange { from, to }],
        ..get(path)
    };
    for (case, check, want) in [
        ("passes", get("/ok"), Want::Pass),
        ("h2 in clear", HttpCheck { version: HttpVersion::Http2, ..get("/ok") }, Want::Pass),
        ("head", HttpCheck { method: "head".into(), ..get("/ok") }, Want::Pass),
        ("500", get("/broken"), Want::Fail(P::Assert, K::Status)),
        ("500 expected", status("/broken", 500, 503), Want::Pass),
        ("204 expected", status("/ok", 204, 204), Want::Fail(P::Assert, K::Status)),
        ("contains", body("/ok", contains("v7")), Want::Pass),
        ("wrong body", body("/ok", contains("v8")), Want::Fail(P::Assert, K::Content)),
        ("matches", body("/ok", BodyExpectation::Matches("v[0-9]".into())), Want::Pass),
        ("pointer", body("/ok", pointer("true")), Want::Pass),
        ("pointer mismatch", body("/ok", pointer("false")), Want::Fail(P::Assert, K::Content)),
        ("a body without an end", get("/endless"), Want::Pass),
        ("its beginning is enough", body("/endless", contains("gin")), Want::Pass),
        ("what never comes", body("/endless", contains("end")), Want::Fail(P::Body, K::Timeout)),
        ("POST", HttpCheck { method: "POST".into(), ..get("/posted") }, Want::Pass),
        ("long body", body("/long", contains("xxx")), Want::Pass),
        (
            "bad pattern",
            body("/ok", BodyExpectation::Matches("(".into())),
            Want::Abstain(Why::Invalid),
        ),
        (
            "bad header",
            HttpCheck { headers: vec![("a b".into(), "c".into())], ..get("/ok") },
            Want::Abstain(Why::Invalid),
        ),
        (
            "header",
            HttpCheck { headers: vec![("X-Token".into(), "t".into())], ..get("/token") },
            Want::Pass,
        ),
        ("no header", get("/token"), Want::Fail(P::Assert, K::Status)),
        (
            "host",
            HttpCheck { host: Some("shop.test".into()), ..body("/host", contains("shop.test")) },
            Want::Pass,
        ),
        ("own host", body("/host", contains(&at.to_string())), Want::Pass),
        (
            "too slow",
            HttpCheck { max_latency: Some(Duration::ZERO), ..get("/ok") },
            Want::Fail(P::Assert, K::Slow),
        ),
    ] {
        expect(case, at, check, want).await;
    }
}

/// Some servers encode bodies although nobody asked for that.
#[tokio::test]
async fn http_checks_of_encoded_bodies() {
    let expect_body = Some(BodyExpectation::Matches("^ready$".into()));
    for encoding in ["gzip", "deflate"] {
        let at = servers::http(move |_| servers::packed(encoding, "ready")).await;
        let check = HttpCheck { expect_body: expect_body.clone(), ..http() };
        expect(encoding, at, check, Want::Pass).await;
    }
}

#[tokio::test]
async fn http_checks_of_broken_servers() {
    let garbage = servers::raw(|stream| servers::say(stream, b"SSH-2.0-x\r\n\r\n")).await;
    let short = servers::raw(|mut stream| async move {
        use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
        let _ = stream.read(&mut [0; 1024]).await;
        let _ = stream.write_all(b"HTTP/1.1 200 OK\r\ncontent-length: 50\r\n\r\nhalf").await;
    })
    .await;
    let hang = servers::raw(servers::hold).await;
    let whole =
        HttpCheck { expect_body: Some(BodyExpectation::Contains("whole".into())), ..http() };
    let h2 = |check: HttpCheck| HttpCheck { version: HttpVersion::Http2, ..check };
    for (case, at, check, want) in [
        ("refused", servers::nobody().await, http(), Want::Fail(P::Connect, K::Refused)),
        ("reset", servers::raw(servers::reset).await, http(), Want::Fail(P::FirstByte, K::Reset)),
        ("hangs", hang, http(), Want::Fail(P::FirstByte, K::Timeout)),
        ("hangs, h2", hang, h2(http()), Want::Fail(P::FirstByte, K::Timeout)),
        ("not HTTP", garbage, http(), Want::Fail(P::FirstByte, K::Protocol)),
        ("not HTTP/2", garbage, h2(http()), Want::Fail(P::FirstByte, K::Protocol)),
        ("half a body", short, http(), Want::Pass),
        ("half a body that counts", short, whole, Want::Fail(P::Body, K::Reset)),
    ] {
        expect(case, at, check, want).await;
    }
}

/// What curl and browsers take.
#[tokio::test]
async fn http_checks_of_untidy_servers() {
    const PLAIN: &[u8] = b"HTTP/1.0 200 OK\r\n\r\nready\n";
    const CHUNKED: &[u8] =
        b"HTTP/1.0 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n6\r\nready\n\r\n0\r\n\r\n";
    const UNTIDY: &[u8] =
        b"HTTP/1.1 200 OK\nX Y: z\nServer : old\n\tand folded\nContent-Length: 6\n\nready\n";
    let authority = Authority::new();
    let many: &'static [u8] = {
        let headers: String = (0..300).map(|n| format!("X-{n}: {n}\r\n")).collect();
        format!("HTTP/1.1 200 OK\r\n{headers}Content-Length: 6\r\n\r\nready\n").into_bytes().leak()
    };
    let config = authority.server("shop.test", (2027, 6, 1), &[]);
    let tls = servers::close_tls(config, PLAIN).await;
    let heard = |words| servers::raw(move |stream| servers::close(stream, words));
    let body = Some(BodyExpectation::Matches("^ready\n$".into()));
    for (case, at, secure) in [
        ("ends by closing", heard(PLAIN).await, false),
        ("ends by closing, over TLS", tls, true),
        ("untidy headers", heard(UNTIDY).await, false),
        ("300 headers", heard(many).await, false),
        ("chunks in HTTP/1.0", heard(CHUNKED).await, false),
        ("before it is asked", servers::raw(|stream| servers::ready(stream, PLAIN)).await, false),
    ] {
        let tls = secure.then(|| trusting(&authority.pem));
        let check = HttpCheck { tls, ..http() };
        for round in 0..20 {
            expect(&format!("{case}, {round}"), at, check.clone(), Want::Pass).await;
        }
        if case != "before it is asked" {
            expect(case, at, HttpCheck { expect_body: body.clone(), ..check }, Want::Pass).await;
        }
    }
}

#[tokio::test]
async fn redirects() {
    let at = servers::http(|request| match request.uri().path() {
        "/" => redirect("/next"),
        "/next" => redirect("ok"),
        "/ok" => text(200, "arrived"),
        "/loop" => redirect("/loop"),
        "/metadata" => redirect("http://169.254.169.254/latest/meta-data/"),
        "/ftp" => redirect("ftp://127.0.0.1/"),
        _ => text(404, ""),
    })
    .await;
    let follow =
        |path: &str, follow_redirects| HttpCheck { path: path.into(), follow_redirects, ..http() };
    for (case, check, want) in [
        ("not followed", follow("/", 0), Want::Fail(P::Assert, K::Status)),
        ("followed", follow("/", 2), Want::Pass),
        ("too many", follow("/", 1), Want::Fail(P::Assert, K::Status)),
        ("a loop", follow("/loop", 10), Want::Fail(P::Assert, K::Status)),
        ("to a denied address", follow("/metadata", 3), Want::Abstain(Why::Denied)),
        ("out of HTTP", follow("/ftp", 3), Want::Fail(P::Assert, K::Protocol)),
    ] {
        expect(case, at, check, want).await;
    }
}

/// DNS may lead to another endpoint, which this check does not judge. Here, no DNS server knows the name.
#[tokio::test]
async fn a_redirect_to_the_name_of_the_service_stays_at_the_endpoint() {
    let authority = Authority::new();
    let config = || authority.server("shop.test", (2027, 6, 1), &[]);
    let site = |request: Request<Incoming>| {
        let host = request.headers()["host"].to_str().expect("text");
        text(if host.starts_with("shop.test:") { 200 } else { 421 }, "")
    };
    let asked = servers::https(config(), site).await;
    let to_name = move |_| redirect(&format!("https://shop.test:{}/", asked.port()));
    let first = servers::https(config(), to_name).await;
    let tls = Some(trusting(&authority.pem));
    let check = HttpCheck { tls, follow_redirects: 1, ..http() };
    expect("the service's name", first, check, Want::Pass).await;
}

#[tokio::test]
async fn the_placeholder_of_a_service_without_a_name_is_never_sent() {
    let site = |request: Request<Incoming>| {
        let host = request.headers()["host"].to_str().expect("text");
        text(if host.starts_with("127.0.0.1:") { 200 } else { 421 }, "")
    };
    let authority = Authority::new();
    let at = servers::https(authority.server("shop.test", (2027, 6, 1), &[]), site).await;
    let tls = Some(TlsOptions { server_name: None, verify: false, ..trusting(&authority.pem) });
    let mut spec = spec(endpoint("a", at), CheckKind::Http(HttpCheck { tls, ..http() }), AMPLE);
    let prober = NetProber::new(LOCAL(), clock());
    assert_eq!(found(&prober.probe_debug(&spec).await), Want::Fail(P::Assert, K::Status));
    spec.service = holdfast_types::spec::ServiceDns::placeholder(&spec.target.service);
    assert_eq!(found(&prober.probe_debug(&spec).await), Want::Pass);
}
