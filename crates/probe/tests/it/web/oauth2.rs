//! A token is shared and renewed, and trouble with it never takes an endpoint down.

use holdfast_types::spec::OAuth2;

use super::*;

pub(super) fn authorized(server: SocketAddr) -> HttpCheck {
    let oauth2 = OAuth2 {
        token_url: format!("http://{server}/token"),
        client_id: "probe".into(),
        client_secret: "top secret".into(),
        params: pairs(&[("scope", "a b")]),
    };
    HttpCheck { oauth2: Some(Box::new(oauth2)), ..http() }
}

/// Issues `number-1`, `number-2` and so on to requests that contain `login`.
async fn issuer(login: &'static str, expires_in: &'static str) -> Recorder {
    let issued = AtomicU64::new(0);
    Recorder::start(move |request| {
        if !request.contains(login) {
            return "401 \r\n\r\n{\"error\":\"invalid_client\",\"echo\":\"top secret\"}".into();
        }
        let number = issued.fetch_add(1, Ordering::Relaxed) + 1;
        format!("200 \r\n\r\n{{\"access_token\":\"number-{number}\",\"expires_in\":{expires_in}}}")
    })
    .await
}

/// Accepts and echoes the tokens from this number on.
async fn resource(lowest: Arc<AtomicU64>) -> Recorder {
    Recorder::start(move |request| {
        let token = header(request, "authorization").unwrap_or_default();
        let number = token.strip_prefix("Bearer number-").and_then(|it| it.parse().ok());
        let is_valid = number >= Some(lowest.load(Ordering::Relaxed));
        format!("{} \r\n\r\n{token}", if is_valid { 200 } else { 401 })
    })
    .await
}

/// `probe:top+secret`.
const BASIC: &str = "Basic cHJvYmU6dG9wK3NlY3JldA==";

#[tokio::test]
async fn a_token_is_shared_until_it_is_refused() {
    let (prober, lowest) = (prober(), Arc::new(AtomicU64::new(1)));
    let (issuer, api) = (issuer(BASIC, "3600").await, resource(lowest.clone()).await);
    let probe = |want| expect_of(&prober, spec_of(api.at, authorized(issuer.at)), want);
    tokio::join!(probe("pass"), probe("pass"), probe("pass"));
    let requests = issuer.take();
    assert!(
        matches!(&requests[..], [one] if one.ends_with("grant_type=client_credentials&scope=a+b"))
    );

    lowest.store(2, Ordering::Relaxed);
    probe("pass").await;
    assert_eq!((issuer.take().len(), api.take().len()), (1, 5), "a revoked token is replaced");

    lowest.store(100, Ordering::Relaxed);
    probe("assert status: status 401").await;
    probe("assert status: status 401").await;
    assert_eq!((issuer.take().len(), api.take().len()), (2, 4), "a new token is tried once");
}

#[tokio::test]
async fn an_expired_token_is_renewed_and_never_shown() {
    let in_form = "&client_id=probe&client_secret=top+secret";
    let (issuer, api) = (issuer(in_form, "\"0\"").await, resource(Arc::default()).await);
    let (prober, oauth2) = (prober(), authorized(issuer.at).oauth2);
    for (assertion, want) in [
        ("body contains -1", "pass"),
        ("body contains -2", "pass"),
        ("body == x", r#"assert content: body == x: got "Bearer ***""#),
    ] {
        let check = HttpCheck { oauth2: oauth2.clone(), ..get("/", &[assertion]) };
        expect_of(&prober, spec_of(api.at, check), want).await;
    }
}

#[tokio::test]
async fn a_token_that_is_not_ascii_is_sent_unchanged() {
    let issuer = Recorder::start(|_| "200 \r\n\r\n{\"access_token\":\"zürich\"}".into()).await;
    let api = Recorder::start(|_| "200 \r\n\r\n".into()).await;
    expect(api.at, authorized(issuer.at), "pass").await;
    assert_eq!(header(&api.take()[0], "authorization"), Some("Bearer zürich"));
}

#[tokio::test]
async fn trouble_of_the_token_endpoint_is_an_abstention() {
    let api = resource(Arc::default()).await;
    let want = "abstain dependency: the token endpoint";
    let refusing = issuer("another login", "1").await;
    let found = expect(api.at, authorized(refusing.at), want).await;
    assert!(found.contains("401 (invalid_client)") && !found.contains("top secret"), "{found}");
    let page = Recorder::start(|_| "200 \r\n\r\n<html>".into()).await;
    for server in [page.at, servers::nobody().await] {
        expect(api.at, authorized(server), want).await;
    }
    let silent = authorized(servers::raw(servers::hold).await);
    expect_of(&prober(), ProbeSpec { timeout: SHORT, ..spec_of(api.at, silent) }, want).await;

    let denying = NetProber::new(AddressPolicy::default(), running_clock());
    let want = "abstain denied: the token endpoint";
    expect_of(&denying, spec_of(api.at, authorized(page.at)), want).await;
    assert_eq!(api.take().concat(), "", "no request is sent without a token");
}

/// Answers the first token with this status, and accepts all later ones.
async fn rotated(status: u16) -> Recorder {
    Recorder::start(move |request| {
        let is_stale = header(request, "authorization") == Some("Bearer number-1");
        format!("{} \r\n\r\n", if is_stale { status } else { 200 })
    })
    .await
}

#[tokio::test]
async fn a_stale_token_is_replaced_however_it_is_refused() {
    let accepting = rotated(200).await;
    for (status, first) in
        [(401, "pass"), (403, "pass"), (302, "assert status"), (500, "assert status")]
    {
        let prober = prober();
        let issuer = issuer(BASIC, "3600").await;
        let api = rotated(status).await;
        for (at, want) in [(accepting.at, "pass"), (api.at, first), (api.at, "pass")] {
            expect_of(&prober, spec_of(at, authorized(issuer.at)), want).await;
        }
        assert_eq!(issuer.take().len(), 2, "{status}");
    }
}

#[tokio::test]
async fn a_token_that_cannot_be_replaced_still_checks_other_endpoints() {
    let requests = AtomicU64::new(0);
    let issuer = Recorder::start(move |_| match requests.fetch_add(1, Ordering::Relaxed) {
        0 => "200 \r\n\r\n{\"access_token\":\"number-1\"}".into(),
        _ => "503 \r\n\r\n".into(),
    })
    .await;
    let prober = prober();
    for (status, want) in [
        (200, "pass"),
        (403, "abstain dependency"),
        (500, "assert status"),
        (500, "assert status"),
        (500, "assert status"),
        (200, "pass"),
    ] {
        let api = rotated(status).await;
        expect_of(&prober, spec_of(api.at, authorized(issuer.at)), want).await;
    }
    assert_eq!(issuer.take().len(), 3, "repeated failures cause one early renewal");
}
