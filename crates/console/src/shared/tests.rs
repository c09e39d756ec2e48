//! The guards of the shared console, without a provider. The end-to-end tests sign in at a real one.

use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, Ordering};

use futures_util::future::BoxFuture;
use holdfast_notify::Courier;
use holdfast_oidc::{Identity, IssuerConfig, Provider};
use holdfast_state::Actor;
use holdfast_testkit::TestClock;
use holdfast_types::Timestamp;
use tokio::time::Instant;
use tonic::Status;
use tonic::metadata::MetadataMap;
use tonic::transport::Channel;

use super::*;
use crate::Agents;

const ORIGIN: &str = "https://console.test";
/// The status of a request that has passed all guards: `impersonation_metadata` refuses it.
const ADMITTED: u16 = 503;

struct Nothing;

impl Agents for Nothing {
    fn channels(&self) -> Vec<Channel> {
        Vec::new()
    }
}

/// The replicated state, in which bindings name the groups that contain `team`.
struct Cluster {
    started: Instant,
    has_quorum: AtomicBool,
    ended: Mutex<Vec<Session>>,
}

impl SessionBackend for Cluster {
    fn now(&self) -> Timestamp {
        Timestamp(0) + self.started.elapsed()
    }

    fn impersonation_metadata(&self, user: &Actor) -> Result<MetadataMap, String> {
        Err(format!("as {} in {}", user.name, user.groups.join(" ")))
    }

    fn groups_with_role_bindings(&self, user: &Actor) -> Vec<String> {
        user.groups.iter().filter(|group| group.contains("team")).cloned().collect()
    }

    fn has_ended(&self, session: &Session) -> bool {
        self.ended.lock().expect("no panic").contains(session)
    }

    fn end<'a>(&'a self, session: &'a Session) -> BoxFuture<'a, Result<(), Status>> {
        Box::pin(async move {
            if !self.has_quorum.load(Ordering::Relaxed) {
                return Err(Status::unavailable("no quorum"));
            }
            self.ended.lock().expect("no panic").push(session.clone());
            Ok(())
        })
    }
}

fn cluster() -> Arc<Cluster> {
    Arc::new(Cluster { started: Instant::now(), has_quorum: true.into(), ended: Mutex::default() })
}

/// Returns the console of an agent with issuers of these names, which are unreachable.
fn agent(cluster: &Arc<Cluster>, names: &[Option<&str>]) -> SharedConsole {
    let issuer = |name: &Option<&str>| {
        let courier = Courier::new(|_| Err("it is down".to_owned()));
        let clock = Arc::new(TestClock::fixed(Timestamp(0)));
        let provider = Provider::new("https://127.0.0.1".into(), courier, clock);
        let mut config = IssuerConfig::default();
        config.provider.name = name.map(String::from);
        ConsoleIssuer { issuer: Issuer::new(config, Arc::new(provider)), client: Client::default() }
    };
    let config = SharedConsoleConfig {
        url: ORIGIN.parse().expect("an origin"),
        issuers: names.iter().map(issuer).collect(),
        session_lifetime: Duration::from_secs(3600),
    };
    let pages = Pages::with_session_keys(Arc::new(Nothing), None, || vec![[1; 32]]);
    SharedConsole::with_session_backend(config, pages, cluster.clone())
}

fn console() -> SharedConsole {
    agent(&cluster(), &[None])
}

/// Returns the `Cookie` header of a session that ann has started at the first issuer.
fn signed_in(console: &SharedConsole, groups: &[String]) -> Option<String> {
    let identity = Identity {
        name: "ann".into(),
        groups: groups.to_vec(),
        groups_note: String::new(),
        expires_at: Timestamp(0),
        issued_at: Timestamp(0),
    };
    let values = console.start_session(&console.config.issuers[0].issuer, &identity).ok()?;
    assert!(values.iter().all(|value| value.len() < 4096));
    let pairs: Vec<&str> = values.iter().filter_map(|value| value.split(';').next()).collect();
    Some(format!("other=1; {}", pairs.join("; ")))
}

async fn send(console: &SharedConsole, line: &str, headers: &[(&str, &str)]) -> (u16, String) {
    let (method, uri) = line.split_once(' ').expect("a method and a path");
    let request = Request::builder().method(method).uri(uri);
    let request =
        headers.iter().fold(request, |request, (name, value)| request.header(*name, *value));
    let (head, body) = console.respond(request.body(Body::empty()).expect(line)).await.into_parts();
    for header in ["content-security-policy", "strict-transport-security", "cache-control"] {
        assert!(head.headers.contains_key(header), "{line}: {header}");
    }
    let body = to_bytes(body, usize::MAX).await.expect("a body");
    (head.status.as_u16(), String::from_utf8_lossy(&body).into_owned())
}

#[tokio::test]
async fn a_change_needs_a_session_and_the_consoles_origin() {
    let console = console();
    let own = ("origin", ORIGIN);
    let cookie = signed_in(&console, &[]).expect("a session");
    let session = ("cookie", cookie.as_str());
    for (line, headers, expected) in [
        ("POST /change", vec![session, own], ADMITTED),
        ("GET /service", vec![session], ADMITTED),
        ("POST /change", vec![session], 403),
        ("POST /change", vec![session, ("origin", "null")], 403),
        ("POST /change", vec![session, ("origin", "https://console.test:8443")], 403),
        ("POST /auth/sign-out", vec![session, ("origin", "https://other.test")], 403),
        ("GET /service", vec![session, ("origin", "null")], ADMITTED),
        ("POST /change", vec![own], 401),
        ("POST /change", vec![own, ("cookie", "__Host-holdfast-session=guess")], 401),
        ("GET /live", vec![], 401),
        ("GET /service", vec![("sec-fetch-mode", "no-cors")], 401),
        ("GET /auth/callback?state=s&code=c", vec![], 400),
        (
            "GET /auth/callback?state=s&code=c",
            vec![("cookie", "__Host-holdfast-sign-in-s=x.")],
            400,
        ),
        ("POST /auth/sign-out", vec![session, own], 303),
        ("POST /change", vec![session, own], 401),
    ] {
        let (status, page) = send(&console, line, &headers).await;
        assert_eq!(status, expected, "{line} {headers:?}: {page}");
        assert_eq!(page.contains("as oidc:ann"), expected == ADMITTED, "{line}: {page}");
    }
}

#[tokio::test]
async fn while_the_provider_is_down_the_page_says_so_and_keeps_the_link() {
    let (status, page) = send(&console(), "GET /service?id=shop", &[]).await;
    assert_eq!(status, 503);
    assert!(page.contains("is unavailable") && page.contains("client certificate"), "{page}");
    assert!(page.contains("href=\"https://console.test/service?id=shop\""), "{page}");
}

#[tokio::test]
async fn a_link_never_leads_away_from_the_console() {
    let (console, long) = (console(), "x".repeat(3000));
    for (target, expected) in [
        ("/alert?key=a%2Fb", "/alert?key=a%2Fb"),
        ("//other.test/", "/other.test/"),
        ("/\\other.test", "/other.test"),
        ("@other.test", "/@other.test"),
        ("/a\r\nSet-Cookie: b", "/"),
        (&long, "/"),
    ] {
        assert_eq!(console.url(target), format!("{ORIGIN}{expected}"));
    }
}

/// Returns the status of the response to a request from the console's origin, and one of its headers.
async fn header(console: &SharedConsole, line: &str, form: &str, name: &str) -> (u16, String) {
    let (method, uri) = line.split_once(' ').expect("a method and a path");
    let request = Request::builder().method(method).uri(uri).header("origin", ORIGIN);
    let response = console.respond(request.body(Body::from(form.to_owned())).expect(line)).await;
    let value = response.headers().get(name).and_then(|value| value.to_str().ok());
    (response.status().as_u16(), value.unwrap_or_default().to_owned())
}

#[tokio::test]
async fn a_dashboards_link_leads_to_its_page() {
    for (line, expected) in [
        ("GET /open/incidents?service=eu%2Fshop", "/incidents?service=eu%2Fshop"),
        ("GET /open///other.test", "/other.test"),
    ] {
        assert_eq!(
            header(&console(), line, "", "location").await,
            (303, format!("{ORIGIN}{expected}"))
        );
    }
}

#[tokio::test]
async fn a_form_without_a_session_returns_to_its_page_with_its_fields() {
    let long = format!("do=note&id=7&request=1&text={}", "x".repeat(MAX_TARGET));
    for (line, form, expected) in [
        (
            "POST /change",
            "do=drain&reason=a%0Ab&request=1",
            "do=drain&reason=a%0Ab&request=1&unsent=1",
        ),
        ("POST /change?do=ack&alert=a%2Fb", "", "alert=a%2Fb&do=ack&unsent=1"),
        ("POST /change", long.as_str(), "do=note&id=7&request=1&unsent=1"),
    ] {
        let expected = format!("0; url={ORIGIN}/change?{expected}");
        assert_eq!(header(&console(), line, form, "refresh").await, (401, expected));
    }
}

#[tokio::test]
async fn an_unreadable_session_starts_a_sign_in_for_the_same_page() {
    let (console, other) = (console(), ("cookie", "__Host-holdfast-session=other"));
    let (_, page) = send(&console, "GET /alert?key=a", &[other]).await;
    assert!(page.contains("is unavailable"), "the provider was not asked: {page}");
    assert!(page.contains("href=\"https://console.test/alert?key=a\""), "{page}");
    let script = [other, ("x-holdfast-refresh", "1")];
    assert_eq!(send(&console, "GET /alert?key=a", &script).await.0, 401);
}

#[tokio::test(start_paused = true)]
async fn an_expired_session_changes_nothing() {
    let console = console();
    let cookie = signed_in(&console, &[]).expect("a session");
    let headers = [("cookie", cookie.as_str()), ("origin", ORIGIN)];
    assert_eq!(send(&console, "POST /change", &headers).await.0, ADMITTED);
    tokio::time::advance(console.config.session_lifetime).await;
    assert_eq!(send(&console, "POST /change", &headers).await.0, 401);
}

#[tokio::test]
async fn any_agent_accepts_the_callback_and_shows_the_providers_error_as_text() {
    let state = holdfast_oidc::SignInSecrets::derive("secret").state;
    let wanted = data_encoding::BASE64URL_NOPAD.encode(b"/alert?key=a");
    let cookie = format!("__Host-holdfast-sign-in-{state}=secret.{wanted}");
    let line = format!("GET /auth/callback?state={state}&error=%3Cscript%3E");
    let (status, page) = send(&console(), &line, &[("cookie", cookie.as_str())]).await;
    assert_eq!(status, 403);
    assert!(page.contains("script") && !page.contains("<script"), "{page}");
    assert!(page.contains("href=\"https://console.test/alert?key=a\""), "{page}");
}

#[tokio::test(start_paused = true)]
async fn a_session_works_at_any_agent_and_a_sign_out_reaches_all_once_there_is_a_quorum() {
    let cluster = cluster();
    cluster.has_quorum.store(false, Ordering::Relaxed);
    let first = agent(&cluster, &[None]);
    let second = agent(&cluster, &[None]);
    let cookie = signed_in(&first, &[]).expect("a session");
    let headers = [("cookie", cookie.as_str()), ("origin", ORIGIN)];
    assert_eq!(send(&second, "POST /change", &headers).await.0, ADMITTED);
    assert_eq!(send(&second, "POST /auth/sign-out", &headers).await.0, 303);
    assert_eq!(send(&second, "POST /change", &headers).await.0, 401);
    cluster.has_quorum.store(true, Ordering::Relaxed);
    tokio::time::sleep(Duration::from_secs(30)).await;
    assert_eq!(send(&first, "POST /change", &headers).await.0, 401);
}

#[tokio::test]
async fn a_session_keeps_every_bound_group_or_is_refused() {
    let console = console();
    let groups = |prefix: &str, count: usize| -> Vec<String> {
        (0..count).map(|number| format!("{prefix}{number:032}")).collect()
    };
    for (bound, max_bytes) in [(1, 2048), (200, 16_384)] {
        let all = [groups("mail", 600), groups("team", bound)].concat();
        let cookie = signed_in(&console, &all).expect("a session");
        assert!(cookie.len() < max_bytes, "{}", cookie.len());
        let (_, page) = send(&console, "GET /", &[("cookie", cookie.as_str())]).await;
        assert_eq!(page.matches("oidc:team").count(), bound);
    }
    assert_eq!(signed_in(&console, &groups("team", 600)), None);
}

#[tokio::test]
async fn sign_ins_and_sessions_belong_to_the_chosen_issuer() {
    let cluster = cluster();
    let console = agent(&cluster, &[Some("partner"), None]);
    let (_, page) = send(&console, "GET /alerts", &[]).await;
    assert!(page.contains("issuer=partner") && page.contains("target=%2Falerts"), "{page}");

    let state = holdfast_oidc::SignInSecrets::derive("secret").state;
    let cookie = format!("__Host-holdfast-sign-in-{state}=secret.");
    for (suffix, expected) in [("", 403), ("/partner", 400), ("/other", 404)] {
        let line = format!("GET /auth/callback{suffix}?state={state}&error=access_denied");
        assert_eq!(send(&console, &line, &[("cookie", cookie.as_str())]).await.0, expected);
    }

    let cookie = signed_in(&console, &["sre".into()]).expect("a session");
    let headers = [("cookie", cookie.as_str()), ("origin", ORIGIN)];
    let (_, page) = send(&console, "POST /change", &headers).await;
    assert!(page.contains("as oidc-partner:ann in oidc-partner:sre"), "{page}");
    assert_eq!(send(&agent(&cluster, &[None]), "POST /change", &headers).await.0, 401);
}
