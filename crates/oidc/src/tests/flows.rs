//! The code flow, the device flow and refreshes.

use ring::digest::{SHA256, digest};

use super::*;
use crate::{Challenge, Client, LoginStep, SignInSecrets, random_secret};

const CALLBACK: &str = "https://console.test/auth/callback";

fn client(secret: Option<&str>) -> Client {
    Client {
        id: CLIENT.into(),
        secret: secret.map(Into::into),
        scopes: vec!["email".into()],
        ..Client::default()
    }
}

#[tokio::test]
async fn a_code_is_redeemed_with_the_verifier_and_its_token_needs_the_nonce() {
    let (fixture, client) = (Fixture::start().await, client(Some("s e:t")));
    let secrets = SignInSecrets::derive(&random_secret().expect("random bytes"));
    let url = fixture.provider.authorization_url(&client, CALLBACK, &secrets).await.expect("a URL");
    let query: BTreeMap<String, String> = url.query_pairs().into_owned().collect();
    assert_eq!((&*query["tenant"], &*query["scope"]), ("a", "openid email"));
    let names = ClaimNames::default();
    for (nonce, is_accepted) in
        [(json!(query["nonce"]), true), (json!("x"), false), (Value::Null, false)]
    {
        let token = fixture.token(&json!({ "nonce": nonce }));
        fixture.script().responses.push_back(json!({ "id_token": token }));
        let identity = fixture.provider.redeem_code(&client, CALLBACK, &secrets, "c", &names).await;
        assert_eq!(identity.is_ok(), is_accepted, "{identity:?}");
    }
    let form = &fixture.script().forms[0];
    let challenge = digest(&SHA256, form["code_verifier"].as_bytes());
    assert_eq!(BASE64URL_NOPAD.encode(challenge.as_ref()), query["code_challenge"]);
    assert!(!url.as_str().contains(&form["code_verifier"]));
    let login = data_encoding::BASE64.encode(b"holdfast:s+e%3At");
    assert_eq!(form["authorization"], format!("Basic {login}"));
}

#[tokio::test]
async fn the_device_flow_polls_until_the_user_decides() {
    let (fixture, client) = (Fixture::start().await, client(None));
    // The provider's clock is an hour behind.
    let token = fixture.token(&json!({ "iat": NOW - 3600, "exp": NOW - 3300 }));
    fixture.script().responses.extend([
        json!({
            "device_code": "d", "user_code": "ABCD", "verification_uri": "https://id.test/device",
            "expires_in": 600, "interval": 1,
        }),
        json!({ "error": "authorization_pending" }),
        json!({ "id_token": token, "refresh_token": "r" }),
        json!({ "error": "access_denied" }),
    ]);
    let authorization = fixture.provider.authorize_device(&client).await.expect("a code");
    assert_eq!(authorization.url(), "https://id.test/device");
    assert_eq!(fixture.script().forms[0]["scope"], "openid email offline_access");
    let tokens = fixture.provider.await_approval(&client, &authorization).await.expect("approved");
    let times = [tokens.refresh_at, tokens.expires_at].map(|time| time.0 / 1000 - NOW);
    assert_eq!((tokens.id_token, times), (token, [240, 300]));
    let denied = fixture.provider.await_approval(&client, &authorization).await;
    assert!(denied.expect_err("it was denied").problem.contains("access_denied"));
}

#[tokio::test]
async fn a_refresh_keeps_the_refresh_token_unless_the_provider_rotates_it() {
    let (fixture, client) = (Fixture::start().await, client(None));
    let token = fixture.token(&json!({}));
    for (response, expected) in [
        (json!({ "id_token": token }), Ok("old")),
        (json!({ "id_token": token, "refresh_token": "new" }), Ok("new")),
        (json!({ "error": "invalid_grant" }), Err("sign in again")),
        (json!({ "access_token": "a" }), Err("sign in again")),
    ] {
        fixture.script().responses.push_back(response);
        let tokens = fixture.provider.refresh(&client, "old").await;
        let got = tokens.as_ref().map(|tokens| tokens.refresh_token.as_deref().unwrap_or_default());
        assert_eq!(got.map_err(|error| &*error.next_step), expected);
    }
}

#[tokio::test]
async fn the_device_flow_uses_pkce_on_demand_and_reads_numbers_in_strings() {
    let (fixture, client) = (Fixture::start().await, client(None));
    let token = fixture.token(&json!({}));
    fixture.script().responses.extend([
        json!({ "error": "invalid_request", "error_description": "Missing code_challenge_method" }),
        json!({
            "device_code": "d", "user_code": "ABCD", "verification_uri": "https://id.test/device",
            "expires_in": "600", "interval": "1",
        }),
        json!({ "id_token": token }),
    ]);
    let authorization = fixture.provider.authorize_device(&client).await.expect("a code");
    fixture.provider.await_approval(&client, &authorization).await.expect("approved");
    let forms = fixture.script().forms.clone();
    let challenge = digest(&SHA256, forms[2]["code_verifier"].as_bytes());
    assert_eq!(BASE64URL_NOPAD.encode(challenge.as_ref()), forms[1]["code_challenge"]);
    assert_eq!(forms[1]["code_challenge_method"], "S256");
}

#[tokio::test]
async fn the_loopback_flow_ignores_other_requests_and_reports_a_refusal() {
    let fixture = Fixture::start().await;
    let provider = &fixture.provider;
    let client = client(None);
    let pending = provider.start_loopback_authorization(&client, "http://127.0.0.1/callback").await;
    let pending = pending.expect("a free port");
    let query: BTreeMap<String, String> = pending.url.query_pairs().into_owned().collect();
    let busy = provider.start_loopback_authorization(&client, &query["redirect_uri"]).await;
    assert!(busy.expect_err("the port is in use").problem.contains("cannot listen"));
    let denial = format!("error=access_denied&state={}", query["state"]);
    let browser = async {
        for (fields, status) in [("", 400), ("code=c&state=old", 400), (denial.as_str(), 200)] {
            let url = format!("{}?{fields}", query["redirect_uri"]);
            let sent = provider.send(hyper::Method::GET, &url, HeaderMap::new(), String::new());
            assert_eq!(sent.await.expect("a response").status, status, "{fields}");
        }
    };
    let (result, ()) = tokio::join!(provider.await_redirect(&client, pending), browser);
    assert!(OidcError::from(result.expect_err("it was denied")).problem.contains("access_denied"));
    assert!(fixture.script().forms.is_empty());
}

#[tokio::test]
async fn a_login_does_without_offline_access_only_if_the_provider_refuses_it() {
    let fixture = Fixture::start().await;
    let code = json!({
        "device_code": "d", "user_code": "ABCD", "verification_uri": "https://id.test/device",
        "expires_in": 600, "interval": 1,
    });
    let tokens = json!({ "id_token": fixture.token(&json!({})) });
    let no_role = json!({ "error": "not_allowed" });
    let no_scope = json!({ "error": "invalid_scope" });
    let no_client = json!({ "error": "invalid_client" });
    let both = ["openid offline_access", "openid"];
    for (exact_scopes, responses, scopes) in [
        (false, vec![&code, &no_role, &code, &tokens], &both[..]),
        (false, vec![&no_scope, &no_scope], &both[..]),
        (false, vec![&no_client], &both[..1]),
        (true, vec![&no_scope], &both[1..]),
    ] {
        let succeeds = responses.contains(&&tokens);
        fixture.script().responses.extend(responses.into_iter().cloned());
        let challenge = Challenge { exact_scopes, ..Challenge::default() };
        let (sender, steps) = std::sync::mpsc::channel();
        let show = |step| sender.send(step).expect("the receiver exists");
        assert_eq!(fixture.provider.log_in(&challenge, &show).await.is_ok(), succeeds);
        let forms = std::mem::take(&mut fixture.script().forms);
        let requested: Vec<String> =
            forms.into_iter().filter_map(|mut form| form.remove("scope")).collect();
        assert_eq!(requested, scopes);
        let retries = steps.try_iter().filter(|step| *step == LoginStep::RetryWithoutOfflineAccess);
        assert_eq!(retries.count(), scopes.len() - 1);
    }
}
