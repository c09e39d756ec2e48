//! Secrets that are stored in plain text: agents with a sealing key show them sealed, and take that text back.

use std::sync::Arc;

use holdfast_seal::{Sealer, SealingKeys, secrets_of};
use holdfast_state::resources::revision::Declaration;
use holdfast_state::{Actor, Command, State};
use holdfast_types::seam::Entropy;
use holdfast_types::spec::Service;
use holdfast_types::stored::hash;
use holdfast_watch::WatchExt as _;
use holdfast_wire::Convert as _;
use holdfast_wire::command::Proposal;
use holdfast_wire::pb::v1 as pb;
use holdfast_wire::pb::v1::registry_service_client::RegistryServiceClient;
use holdfast_wire::pb::v1::resource_service_client::ResourceServiceClient;
use tokio::net::TcpListener;
use tonic::transport::{Channel, Endpoint};

use super::fixture::{Node, apply, deps, registry, service};
use crate::consensus::Consensus as _;
use crate::{ApiConfig, Deps, serve};

type Client = RegistryServiceClient<Channel>;

/// The secrets of [`declared`].
const PLAIN: [&str; 2] = ["hunter2", "AUTH hunter2\r\n"];

/// Nothing is sealed without a key.
struct Unused;

impl Entropy for Unused {
    fn next_u64(&self) -> u64 {
        0
    }
}

/// Has the group agree to a command that did not come through the API.
fn agreed(node: &Node, command: Command) {
    let proposal = Proposal { request_id: None, actor: Actor::system(), command, digest: None };
    node.replica.apply(proposal).result.expect("it is possible");
}

/// A group under these rules, with clients of an agent that has a sealing key and of one that has none.
async fn start(version: u32) -> (Node, Client, Client) {
    let node = Node::start().await;
    let with_key = registry(&node).await;
    agreed(&node, Command::RaiseLogicVersion { version });
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a free port");
    let address = listener.local_addr().expect("it is bound");
    let sealer = Sealer::new(SealingKeys::new([]), Arc::new(Unused));
    let deps = Deps { sealer, ..deps(&node.replica) };
    tokio::spawn(serve(listener, ApiConfig::default(), deps, std::future::pending()));
    let endpoint = Endpoint::from_shared(format!("http://{address}")).expect("a good address");
    let without = Client::new(endpoint.connect().await.expect("the agent serves"));
    (node, with_key, without)
}

/// The service `shop`, whose checks send a header and a login.
fn declared() -> pb::Service {
    let header = pb::Header { name: "Authorization".to_owned(), value: PLAIN[0].to_owned() };
    let http = pb::HttpCheck {
        version: pb::HttpVersion::Http11 as i32,
        method: "GET".to_owned(),
        path: "/".to_owned(),
        headers: vec![header],
        ..pb::HttpCheck::default()
    };
    let tcp = pb::TcpCheck { send: PLAIN[1].as_bytes().to_vec(), ..pb::TcpCheck::default() };
    let mut service = service("shop");
    let check = |name: &str, kind| pb::Check {
        name: name.to_owned(),
        kind: Some(kind),
        ..service.checks[0].clone()
    };
    service.checks =
        vec![check("web", pb::check::Kind::Http(http)), check("login", pb::check::Kind::Tcp(tcp))];
    service
}

/// What the group stores of `shop`.
fn stored(node: &Node) -> Service {
    let view = node.replica.view().current();
    let status = view.services.get(&"shop".parse().expect("valid")).expect("declared");
    Service::clone(&status.spec)
}

/// `shop` as a reader gets it.
async fn read(client: &mut Client) -> pb::Service {
    let request = pb::GetServiceRequest { service: "shop".to_owned(), consistency: 0 };
    let answer = client.get_service(request).await.expect("it is declared").into_inner();
    answer.service.and_then(|entry| entry.spec).expect("it has a declaration")
}

fn decoded(service: &pb::Service) -> Service {
    Service::from_proto(service.clone()).expect("it decodes")
}

fn secrets(service: &Service) -> Vec<String> {
    let secrets = service.checks.iter().flat_map(secrets_of);
    secrets.map(|(_, secret)| String::from_utf8(secret).expect("it is text")).collect()
}

#[tokio::test]
async fn an_agent_with_a_key_shows_secrets_sealed_and_takes_them_back() {
    let (node, mut client, mut keyless) = start(State::LOGIC_VERSION).await;
    keyless.apply_service(apply(declared())).await.expect("it is possible");
    let one = read(&mut client).await;
    let sealed = secrets(&decoded(&one));
    assert_eq!(sealed.len(), PLAIN.len());
    let keys = SealingKeys::new([[7; 32]]);
    for (text, plain) in sealed.iter().zip(PLAIN) {
        assert_eq!(keys.open_text(text, "checks of shop"), Some(Ok(plain.as_bytes().to_vec())));
    }
    let list = client.list_services(pb::ListServicesRequest::default()).await;
    let list = list.expect("it answers").into_inner().services;
    assert_eq!(list[0].spec.as_ref(), Some(&one), "two readings are alike");
    let watch = client.watch_services(pb::WatchServicesRequest::default()).await;
    let first = watch.expect("there is room").into_inner().message().await.expect("it goes on");
    let watched = first.and_then(|first| first.service).and_then(|entry| entry.spec);
    assert_eq!(watched.as_ref(), Some(&one));

    let taken = client.apply_service(apply(one.clone())).await.expect("it is taken").into_inner();
    assert_eq!(taken.secrets_in_clear, [""; 0]);
    assert_eq!(secrets(&stored(&node)), sealed);
    assert_eq!(read(&mut client).await, one);
}

#[tokio::test]
async fn an_agent_without_a_key_shows_secrets_as_they_are_stored_and_takes_them_back() {
    let (node, mut client, mut keyless) = start(State::LOGIC_VERSION).await;
    let taken = keyless.apply_service(apply(declared())).await.expect("it is possible");
    let in_clear = ["checks[web].headers[Authorization]", "checks[login].send"];
    assert_eq!(taken.into_inner().secrets_in_clear, in_clear);
    let plain = read(&mut keyless).await;
    assert_eq!(secrets(&decoded(&plain)), PLAIN);
    let again = keyless.apply_service(apply(plain.clone())).await.expect("it is taken");
    assert!(!again.into_inner().changed);

    client.apply_service(apply(plain)).await.expect("an agent with a key seals it");
    let sealed = read(&mut keyless).await;
    assert_eq!(decoded(&sealed), stored(&node));
    assert!(secrets(&decoded(&sealed)).iter().all(|text| text.starts_with("sealed:")));
    let again = keyless.apply_service(apply(sealed)).await.expect("it is stored").into_inner();
    assert!(!again.changed);
    assert_eq!(again.secrets_in_clear, [""; 0]);
}

#[tokio::test]
async fn readers_get_no_text_that_older_agents_would_not_open() {
    let (node, mut client, _) = start(2).await;
    client.apply_service(apply(declared())).await.expect("it is possible");
    assert_eq!(secrets(&decoded(&read(&mut client).await)), PLAIN);
    agreed(&node, Command::RaiseLogicVersion { version: State::LOGIC_VERSION });
    let sealed = secrets(&decoded(&read(&mut client).await));
    assert!(sealed.iter().all(|text| text.starts_with("sealed:")), "{sealed:?}");
}

#[tokio::test]
async fn the_history_has_neither_a_secret_nor_its_digest() {
    let (node, mut client, mut keyless) = start(State::LOGIC_VERSION).await;
    keyless.apply_service(apply(declared())).await.expect("it is possible");
    let request = pb::ListRevisionsRequest {
        kind: "service".to_owned(),
        name: "shop".to_owned(),
        ..pb::ListRevisionsRequest::default()
    };
    let mut history = ResourceServiceClient::new(node.channel().await);
    let mut told = history.list_revisions(request).await.expect("it is declared").into_inner();
    let answer = told.message().await.expect("it goes on").expect("there is a revision");
    let kept = answer.revision.and_then(|one| one.declared).expect("it is kept");
    let shown = decoded(&read(&mut client).await);
    let expected = Declaration::Service(Arc::new(shown.clone()));
    assert_eq!(Declaration::from_proto(kept), Ok(expected));
    let digest = |service: &Service| hash(service, State::LOGIC_VERSION).to_string();
    assert_eq!(answer.digest, digest(&shown));
    assert_ne!(answer.digest, digest(&stored(&node)), "it would tell a right guess");
}

#[tokio::test]
async fn a_private_key_among_the_authorities_is_not_shown() {
    let (node, mut client, _) = start(State::LOGIC_VERSION).await;
    let pem = |label: &str| format!("-----BEGIN {label}-----\nAAAA\n-----END {label}-----\n");
    let certificate = pem("CERTIFICATE");
    let mut declared = declared();
    // Such a check is refused unless it is stored.
    declared.checks[0].name = "impossible".to_owned();
    if let Some(pb::check::Kind::Http(http)) = &mut declared.checks[0].kind {
        let ca_pem = Some(pem("PRIVATE KEY") + &certificate);
        http.tls = Some(pb::TlsOptions { ca_pem, verify: true, ..pb::TlsOptions::default() });
    }
    // An earlier release stored the key.
    agreed(&node, Command::ApplyService { service: decoded(&declared), if_revision: None });
    let authorities = |mut service: Service| {
        service.checks[0].kind.tls_mut().and_then(|tls| tls.ca_pem.take()).expect("it has some")
    };
    let one = read(&mut client).await;
    assert_eq!(authorities(decoded(&one)), certificate);
    client.apply_service(apply(one)).await.expect("it is the stored check");
    assert_eq!(authorities(stored(&node)), certificate);
}
