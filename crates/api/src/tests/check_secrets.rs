//! Secrets of checks: sealed where they are stored, shown so, and taken again.

use holdfast_state::resources::revision::Revision;
use holdfast_state::{Actor, Command, State};
use holdfast_types::spec::{CheckKind, Service};
use holdfast_watch::WatchExt as _;
use holdfast_wire::Convert as _;
use holdfast_wire::command::Proposal;
use holdfast_wire::pb::v1 as pb;

use super::fixture::{Node, apply, registry, service};
use crate::consensus::Consensus as _;

/// The service with a check that sends these headers.
pub(super) fn asking(name: &str, headers: &[(&str, &str)]) -> pb::Service {
    let header = |(name, value): &(&str, &str)| pb::Header {
        name: (*name).to_owned(),
        value: (*value).to_owned(),
    };
    let http = pb::HttpCheck {
        version: pb::HttpVersion::Http11 as i32,
        method: "GET".to_owned(),
        path: "/".to_owned(),
        headers: headers.iter().map(header).collect(),
        ..pb::HttpCheck::default()
    };
    let mut service = service(name);
    service.checks[0].kind = Some(pb::check::Kind::Http(http));
    service
}

/// Has the group agree to a command that did not come through the API.
fn agreed(node: &Node, command: Command) {
    let proposal = Proposal { request_id: None, actor: Actor::system(), command, digest: None };
    node.replica.apply(proposal).result.expect("it is possible");
}

fn values(node: &Node, name: &str) -> Vec<String> {
    let view = node.replica.view().current();
    let CheckKind::Http(http) =
        &view.services.get(&name.parse().expect("valid")).expect("declared").spec.checks[0].kind
    else {
        panic!("it is an HTTP check")
    };
    http.headers.iter().map(|(_, value)| value.clone()).collect()
}

#[tokio::test]
async fn secrets_are_stored_sealed_and_declared_again() {
    let node = Node::start().await;
    let mut client = registry(&node).await;
    let clear = asking("shop", &[("Accept", "text/html"), ("Authorization", "Bearer hunter2")]);
    client.apply_service(apply(clear.clone())).await.expect("it is possible");
    assert_eq!(values(&node, "shop")[1], "Bearer hunter2", "older agents could not open it");

    agreed(&node, Command::RaiseLogicVersion { version: State::LOGIC_VERSION });
    client.apply_service(apply(clear.clone())).await.expect("it is possible");
    let stored = values(&node, "shop");
    assert_eq!(stored[0], "text/html");
    assert!(stored[1].starts_with("sealed:") && !stored[1].contains("hunter2"), "{stored:?}");

    let again = client.apply_service(apply(clear)).await.expect("it is possible").into_inner();
    assert!(!again.changed, "the same secret is the same declaration");
    let exported = asking("shop", &[("Accept", "text/html"), ("Authorization", &stored[1])]);
    let taken = client.apply_service(apply(exported)).await.expect("it is possible").into_inner();
    assert!(!taken.changed, "what is exported is taken");

    let moved = asking("other", &[("Authorization", &stored[1])]);
    let refused = client.apply_service(apply(moved)).await.expect_err("it is not for that one");
    assert!(refused.message().contains("checks[tcp].headers[Authorization]"), "{refused:?}");
}

#[tokio::test]
async fn whatever_is_a_secret_is_sealed_before_it_is_declared() {
    let node = Node::start().await;
    let mut client = registry(&node).await;
    let seal = || pb::SealSecretRequest { service: "shop".to_owned(), secret: b"hunter2".to_vec() };
    let early = client.seal_secret(seal()).await.expect_err("older agents could not open it");
    assert!(early.message().contains("finalize-upgrade"), "{early:?}");
    agreed(&node, Command::RaiseLogicVersion { version: State::LOGIC_VERSION });
    let sealed = client.seal_secret(seal()).await.expect("it has a key").into_inner().sealed;
    let declared = asking("shop", &[("X-Shop", &sealed)]);
    client.apply_service(apply(declared)).await.expect("it is this service's");
    assert_eq!(values(&node, "shop"), std::slice::from_ref(&sealed));
    let other = asking("other", &[("X-Shop", &sealed)]);
    client.apply_service(apply(other)).await.expect_err("it is not for that one");

    let sending = |name: &str| {
        let tcp = pb::TcpCheck { send: sealed.clone().into_bytes(), ..pb::TcpCheck::default() };
        let mut service = service(name);
        service.checks[0].kind = Some(pb::check::Kind::Tcp(tcp));
        service
    };
    client.apply_service(apply(sending("shop"))).await.expect("it is this service's");
    let refused = client.apply_service(apply(sending("other"))).await.expect_err("it is not");
    assert!(refused.message().contains("checks[tcp].send"), "{refused:?}");
}

#[tokio::test]
async fn a_check_is_no_other_one_because_its_secret_was_sealed() {
    let node = Node::start().await;
    let mut client = registry(&node).await;
    agreed(&node, Command::RaiseLogicVersion { version: State::LOGIC_VERSION });
    let mut declared = asking("shop", &[("X-Signature", "hunter2")]);
    // Such a check is refused unless it is stored; an earlier release accepted it.
    declared.checks[0].name = "impossible".to_owned();
    let service = Service::from_proto(declared.clone()).expect("it decodes");
    agreed(&node, Command::ApplyService { service, if_revision: None });
    client.apply_service(apply(declared.clone())).await.expect("it is stored in clear");
    assert!(values(&node, "shop")[0].starts_with("sealed:"));
    let again = client.apply_service(apply(declared)).await.expect("it is stored sealed");
    assert!(!again.into_inner().changed);
}

#[tokio::test]
async fn a_secret_that_is_too_long_once_it_is_sealed_is_refused_with_its_own_bound() {
    let node = Node::start().await;
    let mut client = registry(&node).await;
    agreed(&node, Command::RaiseLogicVersion { version: State::LOGIC_VERSION });
    let with = |bytes| apply(asking("shop", &[("Authorization", &"x".repeat(bytes))]));
    client.apply_service(with(3026)).await.expect("it is short enough");
    let refused = client.apply_service(with(3027)).await.expect_err("it is too long");
    let expected =
        "checks[tcp].headers[Authorization]: a sealed secret may have at most 3026 bytes";
    assert!(refused.message().contains(expected), "{refused:?}");
}

/// Returns the service with this secret and this address for its first endpoint.
fn sending(secret: &str, ip: &str) -> pb::Service {
    let mut service = asking("shop", &[("Authorization", secret)]);
    service.pools[0].endpoints[0].address = Some(pb::endpoint::Address::Ip(ip.to_owned()));
    service
}

fn admitting(mut service: pb::Service, network: &str) -> pb::Service {
    let networks = vec![network.to_owned()];
    service.pools[0].admit = Some(pb::PoolAdmission { networks, ..Default::default() });
    service
}

#[tokio::test]
async fn a_sealed_text_goes_only_where_its_secret_was_configured() {
    let node = Node::start().await;
    agreed(&node, Command::RaiseLogicVersion { version: State::LOGIC_VERSION });
    let mut client = registry(&node).await;
    let first = admitting(sending("hunter2", "192.0.2.1"), "10.1.0.0/16");
    client.apply_service(apply(first)).await.expect("it has the secret");
    let sealed = values(&node, "shop").remove(0);
    let export = sending(&sealed, "192.0.2.1");
    let edited = |edit: fn(&mut pb::HttpCheck)| {
        let mut service = export.clone();
        let Some(pb::check::Kind::Http(http)) = &mut service.checks[0].kind else {
            panic!("it is an HTTP check")
        };
        edit(http);
        service
    };
    for moved in [
        sending(&sealed, "192.0.2.9"),
        admitting(export.clone(), "10.0.0.0/8"),
        edited(|http| http.port = Some(81)),
        edited(|http| {
            let url = "http://proxy.test:3128".to_owned();
            http.proxy = Some(pb::HttpProxy { url, headers: Vec::new() });
        }),
    ] {
        for validate_only in [true, false] {
            let request = pb::ApplyServiceRequest { validate_only, ..apply(moved.clone()) };
            let refused = client.apply_service(request).await.expect_err("the destination is new");
            assert!(refused.message().contains("was not configured for"), "{refused:?}");
        }
    }
    client.apply_service(apply(sending(&sealed, "10.1.2.3"))).await.expect("it is admitted");
    client.apply_service(apply(sending("hunter2", "192.0.2.9"))).await.expect("it has the secret");
    client.apply_service(apply(export)).await.expect("a rollback adds no destination");
}

#[tokio::test]
async fn a_newly_sealed_text_chooses_its_destinations_once() {
    let node = Node::start().await;
    agreed(&node, Command::RaiseLogicVersion { version: State::LOGIC_VERSION });
    let mut client = registry(&node).await;
    client.apply_service(apply(sending("hunter2", "192.0.2.1"))).await.expect("it has the secret");
    let seal = pb::SealSecretRequest { service: "shop".to_owned(), secret: b"hunter2".to_vec() };
    let sealed = client.seal_secret(seal).await.expect("it has a key").into_inner().sealed;
    client.apply_service(apply(sending(&sealed, "192.0.2.8"))).await.expect("the text is unused");
    // The text stays used after it has left the history.
    for number in 0..=Revision::MOST_OF_ONE {
        let reused = client.apply_service(apply(sending(&sealed, "192.0.2.9"))).await;
        assert_eq!(reused.expect_err("it is used").code(), tonic::Code::FailedPrecondition);
        let other = asking("shop", &[("X-Number", &number.to_string())]);
        client.apply_service(apply(other)).await.expect("it has no secret");
    }
}
