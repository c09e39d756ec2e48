//! HTTP checks that are not plain, and transactions, against nginx, Apache httpd and small servers.

mod attribution;
mod bodies;
mod daemons;
mod heads;
mod oauth2;
mod proxies;
mod refusals;
mod requests;
mod transactions;
mod websockets;

use std::net::SocketAddr;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use holdfast_failover::probe_round::ProbeRound;
use holdfast_failover::sample::{Finding, Sample};
use holdfast_failover::sampler::Sampler;
use holdfast_probe::{AddressPolicy, NetProber, ProbeSpec, Prober as _};
use holdfast_types::Timestamp;
use holdfast_types::spec::{CheckKind, HttpCheck, HttpVersion, ProxyProtocol, StatusRange};
use tokio::io::{AsyncBufReadExt as _, AsyncReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::net::TcpStream;

use crate::fixture::{check, endpoint, http, is_late, ms, retry_while_late, running_clock, spec};
use crate::servers;

/// Long enough that a loaded host does not time out where the server responds.
const AMPLE: Duration = Duration::from_secs(20);
/// For servers that never respond.
const SHORT: Duration = Duration::from_millis(500);

fn prober() -> NetProber {
    NetProber::new(
        AddressPolicy { allow_loopback: true, ..AddressPolicy::default() },
        running_clock(),
    )
}

fn spec_of(at: SocketAddr, check: HttpCheck) -> ProbeSpec {
    spec(endpoint("a", at), CheckKind::Http(check), AMPLE)
}

fn text_of(sample: &Sample) -> String {
    match &sample.finding {
        Finding::Pass => "pass".into(),
        Finding::Fail(failure) => failure.to_string(),
        Finding::Abstain(why) => format!("abstain {why}"),
    }
}

/// Probes as the scheduler does, and expects a result that starts with `want`.
async fn expect_of(prober: &NetProber, spec: ProbeSpec, want: &str) -> String {
    let spec = Arc::new(spec);
    let probe = async || prober.probe(spec.clone()).await;
    let found = text_of(&retry_while_late(probe, |sample| is_late(&sample.finding)).await);
    assert!(found.starts_with(want), "{found}\nexpected: {want}\n{:?}", spec.check.kind);
    found
}

async fn expect(at: SocketAddr, check: HttpCheck, want: &str) -> String {
    expect_of(&prober(), spec_of(at, check), want).await
}

fn pairs(all: &[(&str, &str)]) -> Vec<(String, String)> {
    all.iter().map(|&(name, value)| (name.into(), value.into())).collect()
}

/// A `GET` with assertions.
fn get(path: &str, assertions: &[&str]) -> HttpCheck {
    let assertions = assertions.iter().map(|text| text.parse().expect(text)).collect();
    HttpCheck { path: path.into(), assertions, ..http() }
}

/// Reads the head and the body of a request.
async fn read_request(stream: &mut BufReader<TcpStream>) -> String {
    let mut request = String::new();
    while !request.ends_with("\r\n\r\n") {
        if !matches!(stream.read_line(&mut request).await, Ok(1..)) {
            return request;
        }
    }
    let length = header(&request, "content-length").map_or(0, |it| it.parse().expect("a number"));
    let mut body = vec![0; length];
    stream.read_exact(&mut body).await.expect("the body is as long as announced");
    request + &String::from_utf8_lossy(&body)
}

fn header<'a>(request: &'a str, name: &str) -> Option<&'a str> {
    let mut fields = request.lines().filter_map(|line| line.split_once(": "));
    fields.find(|(known, _)| known.eq_ignore_ascii_case(name)).map(|(_, value)| value)
}

/// A server that records its requests.
struct Recorder {
    at: SocketAddr,
    requests: Arc<Mutex<Vec<String>>>,
}

impl Recorder {
    /// `respond` returns what follows `HTTP/1.1 `; the server stays silent if that is empty.
    async fn start(respond: impl Fn(&str) -> String + Send + Sync + 'static) -> Self {
        let (requests, respond) = (Arc::<Mutex<Vec<String>>>::default(), Arc::new(respond));
        let log = requests.clone();
        let serve = move |stream| {
            let (log, respond) = (log.clone(), respond.clone());
            async move {
                let mut stream = BufReader::new(stream);
                let request = read_request(&mut stream).await;
                let response = respond(&request);
                log.lock().expect("no panic").push(request);
                if response.is_empty() {
                    std::future::pending::<()>().await;
                }
                let _ = stream.write_all(format!("HTTP/1.1 {response}").as_bytes()).await;
            }
        };
        Self { at: servers::raw(serve).await, requests }
    }

    fn take(&self) -> Vec<String> {
        std::mem::take(&mut self.requests.lock().expect("no panic"))
    }

    /// Takes the method and target of each request.
    fn take_lines(&self) -> Vec<String> {
        let line = |request: &String| request.split(" HTTP/").next().unwrap_or_default().to_owned();
        self.take().iter().map(line).collect()
    }
}

const PAGES: &str = r#"
    gzip on; gzip_min_length 1; gzip_types *;
    location = /json {
        add_header X-Tag a; add_header X-Tag b;
        return 200 '{"queue":{"depth":7},"items":[1,2],"name":"größe"}';
    }
    location = /text { return 200 "OK\n"; }
    location = /login { add_header Set-Cookie "sid=opaque-session; Path=/"; return 302 /account; }
    location = /account { if ($cookie_sid != opaque-session) { return 403; } return 200 $http_cookie; }
    location = /private { auth_basic private; auth_basic_user_file users; try_files /users =404; }
    location = /peer { return 200 "$proxy_protocol_addr $proxy_protocol_server_port"; }
    location = /requests { return 200 $connection_requests; }
    location /dav/ { dav_methods PUT DELETE; create_full_put_path on; }
"#;

#[tokio::test]
#[ignore = "needs nginx or Apache httpd"]
async fn only_numbers_are_equal_as_numbers_and_null_has_no_length() {
    let pages = r#"
        location = /version { add_header X-Version 1.10; return 200 1.10; }
        location = /json { return 200 '{"ver":"1.10","load":1.10,"none":null,"list":[]}'; }
    "#;
    let nginx = daemons::nginx("", pages).await;
    for (path, assertion, why) in [
        ("/json", "json /ver == 1.1", r#"got "1.10""#),
        ("/json", r#"json /ver == "1.1""#, r#"got "1.10""#),
        ("/json", "json /ver == 1.10", ""),
        ("/json", "json /ver != 1.1", ""),
        ("/json", "json /ver < 1.2", ""),
        ("/json", "json /load == 1.100", ""),
        ("/json", "json /list == [ ]", ""),
        ("/json", "length /ver == 4.0", ""),
        ("/json", "length /none !exists", ""),
        ("/json", "length /missing !exists", ""),
        ("/json", "length /list !exists", r#"got "0""#),
        ("/json", "length /load !exists", "1.1 has no length"),
        ("/json", "json /none != null", r#"got "null""#),
        ("/version", "header X-Version == 1.1", r#"got "1.10""#),
        ("/version", "body == 1.1", r#"got "1.10""#),
        ("/version", "body >= 1.1", ""),
    ] {
        let failure = format!("assert content: {}: {why}", assertion.replace('"', ""));
        let want = if why.is_empty() { "pass" } else { &failure };
        expect(nginx.at, get(path, &[assertion]), want).await;
    }
}

#[tokio::test]
#[ignore = "needs nginx or Apache httpd"]
async fn assertions_read_headers_and_json_of_nginx() {
    let nginx = daemons::nginx("", PAGES).await;
    for encoding in ["identity", "gzip"] {
        let of = |path, assertion| HttpCheck {
            headers: pairs(&[("Accept-Encoding", encoding)]),
            ..get(path, &[assertion])
        };
        for (path, assertion, why) in [
            ("/json", "json /queue/depth < 100", ""),
            ("/json", "json /queue/depth > 7", r#"got "7""#),
            ("/json", "json /missing == 1", "there is no such value"),
            ("/json", "json /errors !exists", ""),
            ("/json", "length /items == 2", ""),
            ("/json", "length /name == 5", ""),
            ("/json", "length /queue/depth > 0", "7 has no length"),
            ("/json", "header x-tag == b", ""),
            ("/json", "all header X-Tag == b", r#"got "a", one of 2 values"#),
            ("/json", "header Server matches ^nginx", ""),
            ("/text", "body == OK", ""),
            ("/text", "body !contains error", ""),
            ("/text", "body !matches (?i)ok", r#"got "OK\n""#),
            ("/text", "json /a exists", "the body is not JSON"),
        ] {
            let failure = format!("assert content: {assertion}: {why}");
            expect(nginx.at, of(path, assertion), if why.is_empty() { "pass" } else { &failure })
                .await;
        }
    }
    let headers = pairs(&[("Accept-Encoding", "gzip")]);
    let packed = HttpCheck { headers, ..get("/json", &["header Content-Encoding == gzip"]) };
    expect(nginx.at, packed, "pass").await;
}

#[tokio::test]
#[ignore = "needs nginx or Apache httpd"]
async fn nginx_receives_a_body_in_both_http_versions() {
    for (listen, version) in [("", HttpVersion::Http11), ("http2", HttpVersion::Http2)] {
        let nginx = daemons::nginx(listen, PAGES).await;
        let text = "0123456789abcdef".repeat(4096);
        let put = HttpCheck {
            method: "PUT".into(),
            body: text.clone().into(),
            version,
            ..get("/dav/a", &[])
        };
        expect(nginx.at, put, "pass").await;
        assert_eq!(nginx.read("dav/a"), Some(text));
    }
}

#[tokio::test]
#[ignore = "needs nginx or Apache httpd"]
async fn nginx_accepts_cookies_passwords_and_reused_connections() {
    let nginx = daemons::nginx("", PAGES).await;
    let login = |cookies| HttpCheck {
        cookies,
        follow_redirects: 1,
        headers: pairs(&[("Cookie", "a=b")]),
        ..get("/login", &["body == a=b; sid=opaque-session"])
    };
    expect(nginx.at, login(true), "pass").await;
    expect(nginx.at, login(false), "assert status: status 403").await;
    let flags = get("/login", &["header Set-Cookie contains Secure"]);
    let expect_status = vec![StatusRange { from: 302, to: 302 }];
    let found = expect(nginx.at, HttpCheck { expect_status, ..flags }, "assert content").await;
    assert!(found.ends_with(r#"got "sid=***; Path=/""#), "{found}");

    nginx.write("users", "ann:{PLAIN}right\n");
    for (login, want) in [("ann:right", "pass"), ("ann:wrong", "assert status: status 401")] {
        let basic = format!("Basic {}", data_encoding::BASE64.encode(login.as_bytes()));
        let headers = pairs(&[("Authorization", &basic)]);
        expect(nginx.at, HttpCheck { headers, ..get("/private", &["body exists"]) }, want).await;
    }

    let prober = prober();
    for assertion in ["body == 1", "body == 2"] {
        let check = HttpCheck { reuse_connection: true, ..get("/requests", &[assertion]) };
        expect_of(&prober, spec_of(nginx.at, check), "pass").await;
    }
}

#[tokio::test]
#[ignore = "needs nginx or Apache httpd"]
async fn nginx_reads_both_proxy_protocol_headers() {
    let nginx = daemons::nginx("proxy_protocol", PAGES).await;
    let check = get("/peer", &[&format!("body == 127.0.0.1 {}", nginx.at.port())]);
    for version in [ProxyProtocol::V1, ProxyProtocol::V2] {
        expect(nginx.at, HttpCheck { proxy_protocol: Some(version), ..check.clone() }, "pass")
            .await;
    }
    expect(nginx.at, check, "first_byte reset").await;
}

#[tokio::test]
async fn a_body_and_secrets_follow_only_a_307_or_308_to_the_same_server() {
    let other = Recorder::start(|_| "204 \r\n\r\n".into()).await;
    let away = format!("http://{}/end", other.at);
    let home =
        Recorder::start(move |request| match request.split(['/', ' ']).collect::<Vec<_>>()[2..4] {
            [status, "home"] => format!("{status} \r\nlocation: /end\r\n\r\n"),
            [status, "away"] => format!("{status} \r\nlocation: {away}\r\n\r\n"),
            _ => "204 \r\n\r\n".into(),
        })
        .await;
    for (path, method, has_secret, has_body) in [
        ("/307/home", "POST", true, true),
        ("/302/home", "GET", true, false),
        ("/303/home", "GET", true, false),
        ("/308/away", "POST", false, false),
    ] {
        let headers = pairs(&[("X-Key", "k"), ("Content-Type", "text/plain")]);
        let check =
            HttpCheck { method: "POST".into(), body: "hello".into(), headers, ..get(path, &[]) };
        expect(home.at, HttpCheck { follow_redirects: 1, ..check }, "pass").await;
        let last = [home.take(), other.take()].concat().pop().expect("two requests");
        assert!(last.starts_with(&format!("{method} /end ")), "{path}: {last}");
        assert_eq!(header(&last, "x-key").is_some(), has_secret, "{path}: {last}");
        assert_eq!(header(&last, "content-type").is_some(), has_body, "{path}: {last}");
        assert_eq!(last.ends_with("hello"), has_body, "{path}: {last}");
    }
}

#[test]
fn no_probe_joins_one_with_side_effects() {
    let joins = |kind| {
        let mut sampler = Sampler::new(&check(kind));
        sampler
            .record(&Sample { finding: Finding::Pass, latency: ms(1), role: None }, Timestamp(0));
        ProbeRound::<()>::new(sampler.plan()).joins_at().is_some()
    };
    assert!(joins(CheckKind::Http(http())));
    assert!(!joins(CheckKind::Http(HttpCheck { body: "a".into(), ..http() })));
    assert!(!joins(CheckKind::Transaction(Default::default())));
}

#[tokio::test]
async fn a_pass_far_above_the_baseline_does_not_count() {
    let delay = Arc::new(AtomicU64::new(0));
    let millis = delay.clone();
    let at = servers::raw(move |stream| {
        let delay = ms(millis.load(Ordering::Relaxed));
        async move {
            tokio::time::sleep(delay).await;
            servers::close(stream, b"HTTP/1.1 204 \r\n\r\n").await;
        }
    })
    .await;
    let (prober, mut spec) = (prober(), spec_of(at, http()));
    spec.check.latency_factor = Some(2);
    for _ in 0..20 {
        expect_of(&prober, spec.clone(), "pass").await;
    }
    delay.store(700, Ordering::Relaxed);
    // On a loaded host the observer abstains instead.
    let found = text_of(&prober.probe(Arc::new(spec.clone())).await);
    assert!(
        found.contains("more than 2 times the baseline") || found.contains("overloaded"),
        "{found}"
    );
    spec.check.kind = CheckKind::Http(get("/other", &[]));
    expect_of(&prober, spec, "pass").await;
}
