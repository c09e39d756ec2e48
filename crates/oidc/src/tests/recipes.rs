//! The manual's recipes, against scripted imitations of what each provider documents.

use hyper::Method;

use super::*;
use crate::code_flow::sha256;
use crate::{Challenge, Client, IssuerKind, SignInSecrets};

const PAGE: &str = include_str!("../../../../docs/reference/identity-providers.md");
const CALLBACK: &str = "https://console.test/auth/callback";

/// Returns the configuration under a heading. The agent's tests check that it is valid.
fn recipe(heading: &str) -> IssuerConfig {
    let (_, section) = PAGE.split_once(&format!("\n## {heading}\n")).expect(heading);
    let block = section.split("```").find_map(|block| block.strip_prefix("toml"));
    let file: Value = toml::from_str(block.expect("a block")).expect("it is TOML");
    let (table, kind, user) = match file["oidc"]["workloads"].get(0) {
        Some(table) => (table, IssuerKind::Workloads, "sub"),
        None => (&file["oidc"], IssuerKind::People, "email"),
    };
    let text = |key: &str| table[key].as_str().map(String::from);
    let list = |value: &Value| crate::claims::strings(value).map(String::from).collect::<Vec<_>>();
    let require = table["require"].as_object().into_iter().flatten();
    IssuerConfig {
        provider: Challenge {
            issuer: String::new(),
            name: text("name"),
            client_id: text("client_id").or_else(|| text("audience")).expect("an audience"),
            client_secret: text("client_secret"),
            redirect_uri: text("redirect_uri"),
            scopes: list(&table["scopes"]),
            prompt: text("prompt"),
            exact_scopes: table["exact_scopes"] == true,
            userinfo: table["userinfo"] == true,
        },
        claims: ClaimNames {
            user: text("user_claim").unwrap_or_else(|| user.into()),
            groups: text("groups_claim").unwrap_or_else(|| "groups".into()),
        },
        kind,
        require: crate::RequiredClaims(require.map(|(key, it)| (key.clone(), list(it))).collect()),
    }
}

impl Fixture {
    /// Scripts the token response for an authorization URL, and returns the URL's parameters.
    fn approve(&self, url: &url::Url, claims: &Value) -> BTreeMap<String, String> {
        let query: BTreeMap<String, String> = url.query_pairs().into_owned().collect();
        let own = json!({ "aud": query["client_id"], "nonce": query["nonce"] });
        let token = self.signer.sign(&changed(self.claims(claims), &own));
        self.script().responses.push_front(json!({ "id_token": token, "access_token": "access" }));
        query
    }

    async fn browser_login(&self, issuer: &Issuer, claims: &Value) -> Result<Identity, OidcError> {
        let client = issuer.config.provider.client();
        let redirect_uri = issuer.config.provider.redirect_uri.as_deref().expect("a redirect URI");
        // The fixed port of a recipe may be in use on this host.
        let redirect_uri = redirect_uri.replace(":7471", "");
        let pending = self.provider.start_loopback_authorization(&client, &redirect_uri).await?;
        let query = self.approve(&pending.url, claims);
        assert_eq!(query["scope"], format!("openid {}", client.scopes.join(" ")));
        let url = format!("{}?code=c&state={}", query["redirect_uri"], query["state"]);
        let url = url.replace("localhost", "127.0.0.1");
        let browser = self.provider.send(Method::GET, &url, HeaderMap::new(), String::new());
        let login =
            async { self.provider.await_redirect(&client, pending).await.map_err(OidcError::from) };
        let (tokens, _) = tokio::try_join!(login, browser)?;
        let form = self.script().forms.last().cloned().expect("a token request");
        assert_eq!(sha256(&form["code_verifier"]), query["code_challenge"]);
        assert_eq!(form["redirect_uri"], query["redirect_uri"]);
        assert_eq!(form.contains_key("authorization"), client.secret.is_some());
        identify(issuer, &tokens.bearer()).await
    }

    async fn device_login(&self, issuer: &Issuer, claims: Value) -> Result<Identity, OidcError> {
        let client = issuer.config.provider.client();
        let token = self.token(&changed(claims, &json!({ "aud": client.id })));
        self.script().responses.extend([
            json!({
                "device_code": "d", "user_code": "ABCD", "verification_url": "https://id.test",
                "expires_in": 600, "interval": 1,
            }),
            json!({ "id_token": token }),
        ]);
        let pending = self.provider.authorize_device(&client).await?;
        identify(issuer, &self.provider.await_approval(&client, &pending).await?.bearer()).await
    }

    async fn console_login(&self, issuer: &Issuer, claims: &Value) -> Result<Identity, OidcError> {
        let client = Client { id: "console".into(), ..issuer.config.provider.client() };
        let secrets = SignInSecrets::derive("secret");
        self.approve(&issuer.authorization_url(&client, CALLBACK, &secrets).await?, claims);
        issuer.redeem_code(&client, CALLBACK, &secrets, "c").await
    }
}

#[tokio::test]
async fn google_gets_the_client_secret_and_only_one_domain_is_admitted() {
    let fixture = Fixture::start().await;
    let methods = ["client_secret_post", "client_secret_basic"];
    fixture.publish(json!({ "token_endpoint_auth_methods_supported": methods, "scopes_supported": ["email"] })).await;
    let issuer = fixture.issuer(recipe("Google"));
    let staff = json!({ "hd": "example.com" });
    let identity = fixture.device_login(&issuer, staff.clone()).await.expect("a user");
    assert_eq!(identity.groups, ["example.com"]);
    assert!(fixture.script().forms.iter().all(|form| form.contains_key("client_secret")));
    for (claims, is_admitted) in [(staff, true), (json!({}), false)] {
        assert_eq!(fixture.browser_login(&issuer, &claims).await.is_ok(), is_admitted);
        assert_eq!(fixture.console_login(&issuer, &claims).await.is_ok(), is_admitted);
    }
}

#[tokio::test]
async fn a_user_of_entra_id_has_one_name_or_cannot_use_the_console() {
    let fixture = Fixture::start().await;
    fixture.publish(json!({ "subject_types_supported": ["pairwise"] })).await;
    let mut issuer = fixture.issuer(recipe("Entra ID"));
    let claims = |sub: &str| json!({ "sub": sub, "oid": "42", "roles": ["on-call"] });
    let identity = fixture.browser_login(&issuer, &claims("a")).await.expect("a user");
    assert_eq!(identity.name, "42");
    assert_eq!(identity.groups, ["on-call"]);
    assert_eq!(fixture.console_login(&issuer, &claims("b")).await, Ok(identity));

    issuer.config.claims.user = "sub".into();
    let error = fixture.console_login(&issuer, &claims("b")).await.expect_err("two names");
    assert!(error.next_step.contains("oid"), "{error}");
    let secrets = SignInSecrets::derive("secret");
    assert_eq!(issuer.redeem_code(&Client::default(), CALLBACK, &secrets, "c").await, Err(error));
    issuer.config.provider.client_id = "console".into();
    assert!(fixture.console_login(&issuer, &claims("b")).await.is_ok(), "one client, one name");
}

#[tokio::test]
async fn groups_of_okta_come_from_userinfo() {
    let fixture = Fixture::start().await;
    let issuer = fixture.issuer(recipe("Okta"));
    fixture.script().responses.extend(vec![json!({ "sub": "1", "groups": ["on-call"] }); 2]);
    let thin = json!({ "groups": null });
    assert_eq!(fixture.browser_login(&issuer, &thin).await.expect("a user").groups, ["on-call"]);
    assert_eq!(fixture.console_login(&issuer, &thin).await.expect("a user").groups, ["on-call"]);
}

#[tokio::test]
async fn keycloak_is_not_asked_for_offline_access_and_has_public_subjects() {
    let fixture = Fixture::start().await;
    fixture.publish(json!({ "subject_types_supported": ["public", "pairwise"] })).await;
    let mut issuer = fixture.issuer(recipe("Keycloak"));
    assert_eq!(fixture.device_login(&issuer, json!({})).await.expect("a user").groups, ["sre"]);
    assert_eq!(fixture.script().forms[0]["scope"], "openid email profile");
    issuer.config.claims.user = "sub".into();
    assert_eq!(fixture.console_login(&issuer, &json!({})).await.expect("a user").name, "1");
}

#[tokio::test]
async fn jobs_of_github_actions_need_the_owner_and_are_never_people() {
    let fixture = Fixture::start().await;
    let keys_only = json!({
        "authorization_endpoint": null, "device_authorization_endpoint": null, "token_endpoint": null,
    });
    fixture.publish(keys_only).await;
    let mut issuer = fixture.issuer(recipe("GitHub Actions"));
    let name = "repo:example@4711/shop@815:environment:production";
    let token = |owner: &str| {
        fixture.token(&json!({ "aud": "holdfast-prod", "sub": name, "repository_owner_id": owner }))
    };
    assert_eq!(identify(&issuer, &token("4711")).await.expect("a workload").name, name);
    let error = identify(&issuer, &token("1")).await.expect_err("another owner");
    assert!(error.problem.contains("repository_owner_id"), "{error}");
    issuer.config.kind = IssuerKind::People;
    let error = identify(&issuer, &token("4711")).await.expect_err("it is no person");
    assert!(error.next_step.contains("[[oidc.workloads]]"), "{error}");
}
