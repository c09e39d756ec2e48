//! `Register`, `KeepAlive` and `Deregister`.

use std::time::Duration;

use holdfast_consensus::QuorumContact;
use holdfast_ops::resource::ResourceKind;
use holdfast_state::{Actor, Command, State};
use holdfast_watch::WatchExt as _;
use holdfast_wire::command::Proposal;
use holdfast_wire::pb::v1 as pb;
use holdfast_wire::pb::v1::registry_service_client::RegistryServiceClient;
use serde_json::json;
use tonic::Code;
use tonic::transport::Channel;

use super::calls::declare;
use super::fixture::{Node, apply, id, registry, service};
use crate::consensus::Consensus as _;

const ENDPOINT: &str = "ip-192-0-2-7-8080";

pub(super) fn commit(node: &Node, command: Command) {
    let proposal = Proposal { request_id: None, actor: Actor::system(), command, digest: None };
    node.replica.apply(proposal).result.expect("it is possible");
}

async fn start() -> (Node, RegistryServiceClient<Channel>) {
    let node = Node::start().await;
    commit(&node, Command::RaiseLogicVersion { version: State::LOGIC_VERSION });
    let client = registry(&node).await;
    (node, client)
}

fn pass_a_second(node: &Node) {
    node.replica.pass(Duration::from_secs(1));
    commit(node, Command::AdvanceTime);
}

pub(super) fn logged(node: &Node, matches: fn(&Command) -> bool) -> usize {
    node.replica.commands.lock().expect("not poisoned").iter().filter(|it| matches(it)).count()
}

fn registration() -> pb::RegisterRequest {
    pb::RegisterRequest {
        service: "web".into(),
        address: "192.0.2.7:8080".into(),
        ..Default::default()
    }
}

fn keep_alive(unhealthy: bool) -> pb::KeepAliveRequest {
    pb::KeepAliveRequest { service: "web".into(), endpoint: ENDPOINT.into(), unhealthy }
}

fn deregistration(endpoint: &str) -> pb::DeregisterRequest {
    pb::DeregisterRequest { service: "web".into(), endpoint: endpoint.into(), ..Default::default() }
}

#[tokio::test]
async fn a_program_registers_stays_alive_and_leaves_without_preparation() {
    let (node, mut client) = start().await;
    for is_first in [true, false] {
        let response = client.register(registration()).await.expect("it registers").into_inner();
        assert_eq!(response.created_service, is_first);
        assert_eq!(response.endpoint, ENDPOINT);
        assert_eq!(response.dns_name, "web.example.test");
        assert_eq!(response.keep_alive_ms, 5000);
    }
    client.keep_alive(keep_alive(false)).await.expect("it has a lease");
    client.keep_alive(keep_alive(true)).await.expect("it has a heartbeat check");
    assert_eq!(node.replica.beats.lock().expect("not poisoned").len(), 3, "the healthy calls");
    for is_first in [true, false] {
        let response = client.deregister(deregistration(ENDPOINT)).await.expect("it is the owner");
        assert_eq!(response.into_inner().removed, is_first);
    }
    let gone = client.keep_alive(keep_alive(false)).await.expect_err("it has left");
    assert_eq!(gone.code(), Code::NotFound);
    assert!(node.replica.view().current().leases.by_id.is_empty());
}

#[tokio::test]
async fn keep_alives_log_one_renewal_per_ttl_and_fail_after_the_expiry() {
    let (node, mut client) = start().await;
    let request = pb::RegisterRequest { ttl_ms: 10_000, ..registration() };
    client.register(request.clone()).await.expect("it registers");
    for _ in 0..35 {
        pass_a_second(&node);
        client.keep_alive(keep_alive(false)).await.expect("it has a lease");
    }
    assert_eq!(logged(&node, |it| matches!(it, Command::RenewLease { .. })), 3);
    (0..20).for_each(|_| pass_a_second(&node));
    let expired = client.keep_alive(keep_alive(false)).await.expect_err("it has expired");
    assert_eq!(expired.code(), Code::NotFound);
    client.register(request).await.expect("it registers again");
    client.keep_alive(keep_alive(false)).await.expect("it has a lease");
}

#[tokio::test]
async fn an_invalid_registration_creates_no_service() {
    let (node, mut client) = start().await;
    let addresses = ["", "192.0.2.7", "192.0.2.7:0", "0.0.0.0:80", &"a".repeat(100_000)]
        .map(|address| pb::RegisterRequest { address: address.into(), ..registration() });
    for request in addresses.into_iter().chain([
        pb::RegisterRequest { ttl_ms: 30, ..registration() },
        pb::RegisterRequest { ttl_ms: u64::MAX, ..registration() },
        pb::RegisterRequest { weight: Some(70_000), ..registration() },
        pb::RegisterRequest { endpoint: "a.b".into(), ..registration() },
        pb::RegisterRequest { request_id: "1".into(), ..registration() },
    ]) {
        let refused = client.register(request).await.expect_err("it is invalid");
        assert_eq!(refused.code(), Code::InvalidArgument, "{refused:?}");
    }
    assert!(node.replica.view().current().services.is_empty());
}

#[tokio::test]
async fn the_pool_that_admits_the_address_is_chosen() {
    let (_node, mut client) = start().await;
    let mut web = service("web");
    web.checks.truncate(1);
    client.apply_service(apply(web.clone())).await.expect("it is valid");
    let ambiguous = client.register(registration()).await.expect_err("there are two pools");
    assert!(ambiguous.message().contains("blue, green"), "{ambiguous:?}");
    let networks = vec!["10.0.0.0/8".to_owned()];
    web.pools[0].admit = Some(pb::PoolAdmission { networks, ..Default::default() });
    client.apply_service(apply(web)).await.expect("it is valid");
    let response = client.register(registration()).await.expect("one pool is left");
    assert_eq!(response.into_inner().pool, "green");

    let ill = client.keep_alive(keep_alive(true)).await.expect_err("no heartbeat check");
    assert_eq!(ill.code(), Code::FailedPrecondition);
    let declared = client.deregister(deregistration("blue-1")).await.expect_err("not its own");
    assert_eq!(declared.code(), Code::PermissionDenied);
}

#[tokio::test]
async fn writing_a_service_back_keeps_its_leases() {
    let (_node, mut client) = start().await;
    client.register(registration()).await.expect("it registers");
    let get = pb::GetServiceRequest { service: "web".into(), ..Default::default() };
    let entry = client.get_service(get).await.expect("it exists").into_inner().service;
    let mut spec = entry.and_then(|entry| entry.spec).expect("it has a spec");
    assert_eq!(spec.pools[0].registered, [ENDPOINT]);
    spec.pools[0].weight = 2;
    assert!(client.apply_service(apply(spec)).await.expect("it is valid").into_inner().changed);
    client.keep_alive(keep_alive(false)).await.expect("it still has its lease");
}

#[tokio::test]
async fn renewing_an_unknown_lease_fails_only_on_request() {
    let (_node, mut client) = start().await;
    let renewal = |must_exist| pb::RenewLeaseRequest { lease: "typo".into(), must_exist };
    assert_eq!(client.renew_lease(renewal(false)).await.expect("as released").get_ref().ttl_ms, 0);
    assert_eq!(
        client.renew_lease(renewal(true)).await.expect_err("unknown").code(),
        Code::NotFound
    );
}

#[tokio::test]
async fn a_registration_that_the_group_refuses_leaves_no_service() {
    let (node, mut client) = start().await;
    let first = pb::RegisterRequest { request_id: id(), ..registration() };
    client.register(first.clone()).await.expect("it registers");
    let reused = pb::RegisterRequest { service: "cart".into(), ..first };
    let refused = client.register(reused).await.expect_err("the request id is used");
    assert_eq!(refused.code(), Code::AlreadyExists, "{refused:?}");
    assert_eq!(node.replica.view().current().services.len(), 1);
    assert_eq!(logged(&node, |it| matches!(it.change(), Command::ApplyService { .. })), 0);
}

#[tokio::test]
async fn creating_a_service_with_its_endpoint_counts_as_one_change() {
    let (node, mut client) = start().await;
    declare(&node, ResourceKind::Quota, "pay", json!({ "changes_per_second": 1 }));
    let request = pb::RegisterRequest { service: "pay/web".into(), ..registration() };
    let response = client.register(request).await.expect("it is within the rate").into_inner();
    assert_eq!(response.dns_name, "web.pay.example.test");
}

#[tokio::test]
async fn keep_alives_outlast_an_election_and_fail_at_a_cut_off_agent() {
    let (node, mut client) = start().await;
    client.register(registration()).await.expect("it registers");
    node.replica.quorum.send_replace(false);
    client.keep_alive(keep_alive(false)).await.expect("the next leader takes it");
    node.replica.contact.send_replace(QuorumContact::Lost);
    let refused = client.keep_alive(keep_alive(false)).await.expect_err("it is cut off");
    assert_eq!(refused.code(), Code::Unavailable);
}

#[tokio::test]
async fn a_registration_creates_no_service_that_needs_an_approval() {
    let (node, mut client) = start().await;
    declare(&node, ResourceKind::ApprovalPolicy, "all", json!({ "risk": "low" }));
    let refused = client.register(registration()).await.expect_err("the policy covers it");
    assert!(refused.message().contains("needs an approval"), "{refused:?}");
    assert!(node.replica.view().current().services.is_empty());
}
