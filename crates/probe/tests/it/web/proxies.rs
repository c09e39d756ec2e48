//! Through a proxy, only what it reports about the endpoint can be a failure.

use holdfast_types::spec::HttpProxy;

use super::*;
use crate::fixture::trusting;
use crate::servers::{Authority, text};

fn through(proxy: SocketAddr, check: HttpCheck) -> HttpCheck {
    let headers = pairs(&[("Proxy-Authorization", "Bearer for-the-proxy")]);
    let proxy = HttpProxy { url: format!("http://{proxy}"), headers };
    HttpCheck { proxy: Some(Box::new(proxy)), ..check }
}

#[tokio::test]
#[ignore = "needs nginx or Apache httpd"]
async fn apache_forwards_and_tunnels() {
    let page = |request: hyper::Request<_>| {
        let host = request.headers().get("host").and_then(|host| host.to_str().ok());
        text(200, host.unwrap_or_default())
    };
    let ca = Authority::new();
    let secure =
        servers::https(ca.server("shop.test", (2027, 6, 1), &["h2", "http/1.1"]), page).await;
    let (plain, other, gone) =
        (servers::http(page).await, servers::http(page).await, servers::nobody().await);
    let apache = daemons::forward_proxy(&[secure.port(), plain.port(), gone.port()]).await;
    let https = HttpCheck { tls: Some(trusting(&ca.pem)), ..http() };
    let named = HttpCheck { host: Some("shop.test".into()), ..get("/", &["body == shop.test"]) };
    for (at, check, want) in [
        (plain, get("/", &["header Via contains proxy.test"]), "pass"),
        (plain, named.clone(), "pass"),
        (secure, https.clone(), "pass"),
        (secure, HttpCheck { version: HttpVersion::Http2, ..https.clone() }, "pass"),
        (plain, HttpCheck { version: HttpVersion::Http2, ..http() }, "pass"),
        (
            secure,
            HttpCheck { tls: Some(trusting(&Authority::new().pem)), ..http() },
            "tls certificate",
        ),
        (gone, http(), "assert status: status 503"),
        (gone, https, "connect unreachable: the proxy cannot reach"),
        (other, named, "abstain dependency: the proxy refuses with status 403"),
    ] {
        expect(at, through(apache.at, check), want).await;
    }
}

#[tokio::test]
async fn trouble_of_the_proxy_is_an_abstention() {
    let endpoint = Recorder::start(|_| "204 \r\n\r\n".into()).await;
    let demanding = Recorder::start(|_| "407 \r\ncontent-length: 0\r\n\r\n".into()).await;
    let closing = servers::raw(servers::reset).await;
    for check in [http(), HttpCheck { tls: Some(Default::default()), ..http() }] {
        for proxy in [demanding.at, closing, servers::nobody().await] {
            expect(endpoint.at, through(proxy, check.clone()), "abstain dependency: the proxy")
                .await;
        }
    }
    let requests = demanding.take();
    assert!(requests[0].starts_with(&format!("GET http://{}/ HTTP/1.1", endpoint.at)));
    assert!(requests[1].starts_with(&format!("CONNECT {} HTTP/1.1", endpoint.at)));
    assert!(requests.iter().all(|request| header(request, "proxy-authorization").is_some()));
    assert_eq!(endpoint.take(), [""; 0]);
}

#[tokio::test]
#[ignore = "needs nginx or Apache httpd"]
async fn the_address_policy_covers_the_proxy_and_the_endpoint_behind_it() {
    let proxy = Recorder::start(|_| "204 \r\n\r\n".into()).await;
    let nginx = daemons::nginx("", PAGES).await;
    for allowed in [proxy.at, nginx.at] {
        let allow = vec![allowed.ip().to_string().parse().expect("an address")];
        let prober =
            NetProber::new(AddressPolicy { allow, ..AddressPolicy::default() }, running_clock());
        expect_of(&prober, spec_of(nginx.at, through(proxy.at, http())), "abstain denied").await;
    }
    assert_eq!(proxy.take(), [""; 0]);
}

#[tokio::test]
async fn a_timeout_is_a_failure_only_while_the_proxy_itself_responds() {
    let frozen = servers::raw(servers::hold).await;
    let waiting = Recorder::start(|request| {
        if request.starts_with("OPTIONS * ") { "400 \r\n\r\n".into() } else { String::new() }
    })
    .await;
    let https = HttpCheck { tls: Some(Default::default()), ..http() };
    let unknown = "abstain dependency: the proxy does not respond";
    let cases = [
        (frozen, http(), unknown),
        (frozen, https.clone(), unknown),
        (waiting.at, http(), "first_byte timeout"),
        (waiting.at, https, "connect timeout"),
    ];
    let prober = prober();
    let probes = cases.map(|(proxy, check, want)| {
        let spec = ProbeSpec { timeout: SHORT, ..spec_of(frozen, through(proxy, check)) };
        expect_of(&prober, spec, want)
    });
    futures_util::future::join_all(probes).await;
}

#[tokio::test]
async fn a_check_without_its_token_connects_through_the_proxy() {
    let gone = servers::nobody().await;
    let unknown = "abstain dependency: the token endpoint";
    for (status, want) in [(503, "connect unreachable"), (200, unknown), (403, unknown)] {
        let proxy = Recorder::start(move |_| format!("{status} \r\n\r\n")).await;
        expect(gone, through(proxy.at, oauth2::authorized(gone)), want).await;
    }
}
