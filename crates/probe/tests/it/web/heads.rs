//! Conditions on what precedes a body: the certificate, the HTTP version and the time to the headers.

use holdfast_types::spec::TlsOptions;

use super::*;

#[tokio::test]
async fn http10_fails_only_where_it_is_rejected() {
    for (response, want) in [
        ("HTTP/1.1 204 \r\n\r\n", "pass"),
        ("HTTP/1.0 204 \r\n\r\n", "assert protocol"),
        ("HTTP/1.0 204 \r\nFolded: a\r\n b\r\n\r\n", "assert protocol"),
    ] {
        let at = servers::raw(move |stream| servers::close(stream, response.as_bytes())).await;
        expect(at, http(), "pass").await;
        expect(at, HttpCheck { reject_http10: true, ..http() }, want).await;
    }
}

#[tokio::test]
async fn late_headers_do_not_pass() {
    let at = servers::http(|_| servers::text(200, "")).await;
    for (limit, want) in [(AMPLE, "pass"), (Duration::from_nanos(1), "assert slow")] {
        expect(at, HttpCheck { max_header_latency: Some(limit), ..http() }, want).await;
    }
}

#[tokio::test]
async fn an_expired_certificate_can_be_allowed() {
    let config = servers::Authority::new().server("shop.test", (2021, 1, 1), &[]);
    let at = servers::https(config, |_| servers::text(200, "")).await;
    for (allow_expired, min_days_left, want) in
        [(false, None, "tls certificate"), (true, None, "pass"), (true, Some(1), "tls certificate")]
    {
        let tls = Some(TlsOptions { allow_expired, min_days_left, ..TlsOptions::default() });
        expect(at, HttpCheck { tls, ..http() }, want).await;
    }
}
