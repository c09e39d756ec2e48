//! The guards of the shared console, without a provider. The end-to-end tests sign in at a real one.

use holdfast_notify::Courier;
use holdfast_types::Timestamp;
use holdfast_types::seam::Clock;
use tonic::transport::Channel;

use super::*;
use crate::Agents;

const ORIGIN: &str = "https://console.test";
const SESSION: (&str, &str) = ("cookie", "other=1; __Host-holdfast-session=id");
/// The status of a request that has passed all guards: `act_as` refuses it.
const ADMITTED: u16 = 503;

struct Nothing;

impl Clock for Nothing {
    fn now(&self) -> Timestamp {
        Timestamp(0)
    }
}

impl Agents for Nothing {
    fn channels(&self) -> Vec<Channel> {
        Vec::new()
    }
}

/// Returns a console whose provider is unreachable, with the session `id`.
fn console() -> SharedConsole {
    let courier = Courier::new(|_| Err("it is down".to_owned()));
    let config = SignInConfig {
        url: ORIGIN.parse().expect("an origin"),
        provider: Arc::new(Provider::new("https://127.0.0.1".into(), courier, Arc::new(Nothing))),
        client: Client { id: "holdfast".to_owned(), secret: None, scopes: Vec::new() },
        claims: ClaimNames::default(),
        session_lifetime: Duration::from_secs(3600),
    };
    let pages = Pages::new(Arc::new(Nothing), None);
    let console = SharedConsole::new(config, pages, |user| Err(format!("as {}", user.name)));
    console.sessions.start("id", Actor::single_sign_on("ann", &[]), String::new());
    console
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
    let (console, own) = (console(), ("origin", ORIGIN));
    for (line, headers, expected) in [
        ("POST /change", vec![SESSION, own], ADMITTED),
        ("GET /service", vec![SESSION], ADMITTED),
        ("POST /change", vec![SESSION], 403),
        ("POST /change", vec![SESSION, ("origin", "null")], 403),
        ("POST /change", vec![SESSION, ("origin", "https://console.test:8443")], 403),
        ("POST /auth/sign-out", vec![SESSION, ("origin", "https://other.test")], 403),
        ("GET /service", vec![SESSION, ("origin", "null")], ADMITTED),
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
        ("POST /auth/sign-out", vec![SESSION, own], 303),
        ("POST /change", vec![SESSION, own], 401),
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
async fn a_session_of_another_agent_starts_a_sign_in_for_the_same_page() {
    let (console, other) = (console(), ("cookie", "__Host-holdfast-session=other"));
    let (_, page) = send(&console, "GET /alert?key=a", &[other]).await;
    assert!(page.contains("is unavailable"), "the provider was not asked: {page}");
    assert!(page.contains("href=\"https://console.test/alert?key=a\""), "{page}");
    let script = [other, ("x-holdfast-refresh", "1")];
    assert_eq!(send(&console, "GET /alert?key=a", &script).await.0, 401);
}

#[tokio::test(start_paused = true)]
async fn an_expired_session_changes_nothing() {
    let (console, headers) = (console(), [SESSION, ("origin", ORIGIN)]);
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
