//! Notifications, receivers and certificates for the tests.

use std::path::Path;
use std::sync::Arc;

use holdfast_notify::{
    Alertmanager, Courier, Delivery, Notification, OpenReceiver, Origin, Outbound, OutboundServer,
    PagerDuty, Secret, SlackBot, SlackWebhook, Teams, Webhook,
};
use holdfast_types::Timestamp;
use rcgen::{
    BasicConstraints, Certificate, CertificateParams, DnType, IsCa, Issuer, KeyPair, date_time_ymd,
};
use rustls::crypto::CryptoProvider;
use rustls::server::WebPkiClientVerifier;
use rustls::{RootCertStore, ServerConfig};
use rustls_pki_types::PrivateKeyDer;

/// A part of each receiver's secrets.
pub(crate) const SECRET: &str = "0123456789abcdef0123456789abcdef";

/// A service that is down since 2026-11-21T14:01:10Z.
pub(crate) fn notification() -> Notification {
    Notification {
        key: "prod-eu/checkout/down".into(),
        id: "n-42".into(),
        at: Timestamp(1_795_269_672_000),
        kind: "ServiceDown".into(),
        summary: "checkout is down".into(),
        cluster: "prod-eu".into(),
        began: Some(Timestamp(1_795_269_670_000)),
        details: vec![("Vantages".into(), "3 of 5".into())],
        ..Notification::default()
    }
}

/// A courier that may connect to loopback.
pub(crate) fn courier() -> Courier {
    Courier::new(|_| Ok(()))
}

/// Makes a receiver at a server.
pub(crate) type At = fn(&str) -> OpenReceiver;

/// A URL that holds a secret, as those of receivers do.
fn url(base: &str) -> Secret {
    Secret::new(format!("{base}/hooks/{SECRET}"))
}

pub(crate) fn pagerduty(base: &str) -> OpenReceiver {
    let (routing_key, url) = (Secret::new(SECRET), Some(Secret::new(base)));
    OpenReceiver::PagerDuty(PagerDuty { routing_key, url })
}

pub(crate) fn pagerduty_changes(base: &str) -> OpenReceiver {
    let (routing_key, url) = (Secret::new(SECRET), Some(Secret::new(base)));
    OpenReceiver::PagerDutyChanges(PagerDuty { routing_key, url })
}

pub(crate) fn slack_webhook(base: &str) -> OpenReceiver {
    OpenReceiver::SlackWebhook(SlackWebhook { url: url(base) })
}

pub(crate) fn slack_bot(base: &str) -> OpenReceiver {
    let (token, url) = (Secret::new(SECRET), Some(Secret::new(base)));
    OpenReceiver::SlackBot(SlackBot { token, channel: "C012".into(), url })
}

pub(crate) fn teams(base: &str) -> OpenReceiver {
    OpenReceiver::Teams(Teams { url: url(base) })
}

pub(crate) fn webhook(base: &str) -> OpenReceiver {
    let secrets = vec![Secret::new(SECRET)];
    OpenReceiver::Webhook(Webhook::new(url(base), secrets, None))
}

pub(crate) fn alertmanager(base: &str) -> OpenReceiver {
    let urls = vec![Secret::new(base)];
    OpenReceiver::Alertmanager(Alertmanager { urls, authorization: None, ca_pem: None })
}

/// The outcome in one word.
pub(crate) fn word(delivery: &Delivery) -> &'static str {
    match delivery {
        Delivery::Done(_) => "done",
        Delivery::Partly(_) => "partly",
        Delivery::Incomplete { .. } => "incomplete",
        Delivery::Later { .. } => "later",
        Delivery::Refused(_) => "refused",
        Delivery::Broken(_) => "broken",
    }
}

/// A certificate for `127.0.0.1` that is its own authority, in PEM, and a server that shows it.
/// It is valid from the beginning of one year until that of another.
pub(crate) fn certificate(from: i32, until: i32) -> (String, Arc<ServerConfig>) {
    let (key, params) = subject("127.0.0.1", (from, until));
    let own = params.self_signed(&key).expect("valid");
    (own.pem(), showing(&own, &key))
}

/// A new authority in PEM, and a server with its certificate for a name and these years.
pub(crate) fn issued(name: &str, years: (i32, i32)) -> (String, Arc<ServerConfig>) {
    let (issuing, mut authority) = subject("authority.test", (2000, 2100));
    authority.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    authority.distinguished_name.push(DnType::CommonName, "authority");
    let pem = authority.self_signed(&issuing).expect("valid").pem();
    let (key, params) = subject(name, years);
    let own = params.signed_by(&key, &Issuer::new(authority, issuing)).expect("valid");
    (pem, showing(&own, &key))
}

/// A server at `127.0.0.1` that demands its own certificate of clients, which it writes to `dir`.
pub(crate) fn mutual(dir: &Path) -> Arc<ServerConfig> {
    let (key, params) = subject("127.0.0.1", (2000, 2100));
    let own = params.self_signed(&key).expect("valid");
    std::fs::write(dir.join("cert"), own.pem()).expect("it is writable");
    std::fs::write(dir.join("key"), key.serialize_pem()).expect("it is writable");
    let mut roots = RootCertStore::empty();
    roots.add(own.der().clone()).expect("it parses");
    let clients = WebPkiClientVerifier::builder_with_provider(Arc::new(roots), provider());
    let config = ServerConfig::builder_with_provider(provider())
        .with_safe_default_protocol_versions()
        .expect("ring supports them")
        .with_client_cert_verifier(clients.build().expect("there is a root"))
        .with_cert_resolver(showing(&own, &key).cert_resolver.clone());
    Arc::new(config)
}

/// A courier that trusts the certificate of [`mutual`], and presents it at this URL.
pub(crate) fn presenting(dir: &Path, url: &str) -> Courier {
    let origin = Origin::parse(url).expect(url);
    let identity = Some((dir.join("cert"), dir.join("key")));
    let servers =
        vec![OutboundServer { origin, identity, headers: Vec::new(), used_by: Vec::new() }];
    courier().with_outbound(Outbound { ca: Some(dir.join("cert")), servers, ..Outbound::default() })
}

#[expect(deprecated, reason = "TLS uses ring; see docs/dependencies.md")]
fn provider() -> Arc<CryptoProvider> {
    Arc::new(rustls::crypto::ring::default_provider())
}

fn subject(name: &str, (from, until): (i32, i32)) -> (KeyPair, CertificateParams) {
    let mut params = CertificateParams::new(vec![name.to_owned()]).expect("valid");
    params.not_before = date_time_ymd(from, 1, 1);
    params.not_after = date_time_ymd(until, 1, 1);
    (KeyPair::generate().expect("ring makes keys"), params)
}

fn showing(own: &Certificate, key: &KeyPair) -> Arc<ServerConfig> {
    let private = PrivateKeyDer::Pkcs8(key.serialize_der().into());
    let config = ServerConfig::builder_with_provider(provider())
        .with_safe_default_protocol_versions()
        .expect("ring supports them")
        .with_no_client_auth()
        .with_single_cert(vec![own.der().clone()], private)
        .expect("key and certificate fit");
    Arc::new(config)
}
