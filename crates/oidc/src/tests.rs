//! Tests against a scripted provider on loopback. The end-to-end tests use a real one.

mod flows;
mod issuers;
mod recipes;
mod verification;

use std::collections::{BTreeMap, VecDeque};
use std::sync::{Arc, Mutex};

use axum::extract::State;
use axum::http::{HeaderMap, StatusCode, Uri};
use axum::{Json, Router};
use data_encoding::BASE64URL_NOPAD;
use holdfast_notify::Courier;
use holdfast_testkit::TestClock;
use holdfast_types::Timestamp;
use ring::rand::SystemRandom;
use ring::signature::{Ed25519KeyPair, KeyPair as _};
use serde_json::{Value, json};
use tokio::net::TcpListener;

use crate::{ClaimNames, Identity, Issuer, IssuerConfig, Issuers, OidcError, Provider};

/// The time of all tests, in seconds.
const NOW: u64 = 1_795_000_000;
const CLIENT: &str = "holdfast";

struct Signer {
    id: &'static str,
    pair: Ed25519KeyPair,
}

impl Signer {
    fn new(id: &'static str) -> Self {
        let document = Ed25519KeyPair::generate_pkcs8(&SystemRandom::new()).expect("a key");
        Self { id, pair: Ed25519KeyPair::from_pkcs8(document.as_ref()).expect("it was generated") }
    }

    fn jwk(&self) -> Value {
        let x = BASE64URL_NOPAD.encode(self.pair.public_key().as_ref());
        json!({ "kty": "OKP", "crv": "Ed25519", "kid": self.id, "x": x })
    }

    fn sign(&self, claims: &Value) -> String {
        self.sign_with(&json!({ "alg": "EdDSA", "kid": self.id }), claims)
    }

    fn sign_with(&self, header: &Value, claims: &Value) -> String {
        let message = message(header, claims);
        let signature = self.pair.sign(message.as_bytes());
        format!("{message}.{}", BASE64URL_NOPAD.encode(signature.as_ref()))
    }
}

fn message(header: &Value, claims: &Value) -> String {
    [header, claims].map(|part| BASE64URL_NOPAD.encode(part.to_string().as_bytes())).join(".")
}

/// What the provider responds, and what it has received.
#[derive(Default)]
struct Script {
    issuer: String,
    keys: Vec<Value>,
    /// Changes to the discovery document.
    discovery: Value,
    is_down: bool,
    key_requests: usize,
    /// Responses to the next forms.
    responses: VecDeque<Value>,
    /// Received forms, each with its header `authorization` under that name.
    forms: Vec<BTreeMap<String, String>>,
}

/// Returns an object with these changes; `null` removes a key.
fn changed(mut object: Value, changes: &Value) -> Value {
    let all = object.as_object_mut().expect("an object");
    all.extend(changes.as_object().cloned().unwrap_or_default());
    all.retain(|_, value| !value.is_null());
    object
}

/// Verifies a bearer token, and retries as a client does while its claims are fetched.
async fn identify(issuer: &Issuer, bearer: &str) -> Result<Identity, OidcError> {
    let issuers = Issuers(vec![issuer.clone()]);
    loop {
        match issuers.verify(bearer) {
            Err(error) if error.problem.contains("claims are being") => {
                tokio::task::yield_now().await;
            }
            result => return result.map(|(_, identity)| identity),
        }
    }
}

async fn respond(
    State(script): State<Arc<Mutex<Script>>>,
    uri: Uri,
    headers: HeaderMap,
    body: String,
) -> (StatusCode, Json<Value>) {
    let mut script = script.lock().expect("no panic");
    let issuer = script.issuer.clone();
    let response = match uri.path() {
        _ if script.is_down => return (StatusCode::BAD_GATEWAY, Json(Value::Null)),
        "/.well-known/openid-configuration" => changed(
            json!({
                "issuer": issuer,
                "jwks_uri": format!("{issuer}/keys"),
                "authorization_endpoint": format!("{issuer}/authorize?tenant=a"),
                "token_endpoint": format!("{issuer}/token"),
                "device_authorization_endpoint": format!("{issuer}/device"),
                "scopes_supported": ["openid", "offline_access"],
                "userinfo_endpoint": format!("{issuer}/userinfo"),
            }),
            &script.discovery,
        ),
        "/keys" => {
            script.key_requests += 1;
            json!({ "keys": script.keys })
        }
        _ => {
            let mut form: BTreeMap<_, _> =
                url::form_urlencoded::parse(body.as_bytes()).into_owned().collect();
            let login =
                headers.get("authorization").map(|value| String::from_utf8_lossy(value.as_bytes()));
            form.extend(login.map(|login| ("authorization".to_owned(), login.into_owned())));
            script.forms.push(form);
            script.responses.pop_front().expect("a scripted response")
        }
    };
    let is_error = response.get("error").is_some();
    (if is_error { StatusCode::BAD_REQUEST } else { StatusCode::OK }, Json(response))
}

struct Fixture {
    provider: Arc<Provider>,
    signer: Signer,
    script: Arc<Mutex<Script>>,
}

impl Fixture {
    /// Starts a provider with one key, which is already cached.
    async fn start() -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
        let issuer = format!("http://{}", listener.local_addr().expect("it is bound"));
        let signer = Signer::new("one");
        let script =
            Script { issuer: issuer.clone(), keys: vec![signer.jwk()], ..Script::default() };
        let script = Arc::new(Mutex::new(script));
        let router = Router::new().fallback(respond).with_state(script.clone());
        tokio::spawn(axum::serve(listener, router).into_future());
        let clock = Arc::new(TestClock::fixed(Timestamp(NOW * 1000)));
        let provider = Provider::new(issuer, Courier::new(|_| Ok(())), clock);
        assert!(provider.refresh_keys().await, "{:?}", provider.failure());
        Self { provider: Arc::new(provider), signer, script }
    }

    fn script(&self) -> std::sync::MutexGuard<'_, Script> {
        self.script.lock().expect("no panic")
    }

    /// Returns valid claims with these changes; `null` removes a claim.
    fn claims(&self, changes: &Value) -> Value {
        let claims = json!({
            "iss": self.provider.issuer, "aud": CLIENT, "sub": "1", "iat": NOW, "exp": NOW + 300,
            "email": "ann@example.test", "groups": ["sre"],
        });
        changed(claims, changes)
    }

    /// Changes the discovery document.
    async fn publish(&self, changes: Value) {
        self.script().discovery = changes;
        assert!(self.provider.refresh_keys().await);
    }

    /// Returns an issuer with this configuration at the scripted provider.
    fn issuer(&self, mut config: IssuerConfig) -> Issuer {
        config.provider.issuer.clone_from(&self.provider.issuer);
        Issuer::new(config, self.provider.clone())
    }

    fn token(&self, changes: &Value) -> String {
        self.signer.sign(&self.claims(changes))
    }

    fn verify(&self, token: &str) -> Result<Identity, OidcError> {
        self.provider.verify(token, CLIENT, &ClaimNames::default())
    }
}
