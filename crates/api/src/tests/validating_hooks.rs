//! Hooks that validate declarations.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use async_trait::async_trait;
use holdfast_manifest::sample::{self, SERVICE, ZONE};
use holdfast_ops::resource::{Hook, Resource, ResourceKind};
use holdfast_state::recovery::hook_call::{CallResult, CallStatus};
use holdfast_state::{Actor, ActorKind, Command};
use holdfast_types::ResourceName;
use holdfast_watch::WatchExt as _;
use holdfast_wire::Convert as _;
use holdfast_wire::command::Proposal;
use holdfast_wire::pb::metadata::{VALIDATED_METADATA, WRITE_SUFFIX};
use holdfast_wire::pb::v1 as pb;
use holdfast_wire::pb::v1::cluster_service_client::ClusterServiceClient;
use holdfast_wire::pb::v1::override_service_client::OverrideServiceClient;
use holdfast_wire::pb::v1::registry_service_client::RegistryServiceClient;
use holdfast_wire::pb::v1::resource_service_client::ResourceServiceClient;
use parking_lot::Mutex;
use serde_json::Value;
use tokio::sync::Notify;
use tonic::metadata::MetadataMap;
use tonic::transport::Channel;
use tonic::{Extensions, Request};

use super::access::person;
use super::bearer::Secured;
use super::fixture::{Node, apply, deps, id};
use super::manifests::{batch, document, in_session, receiver, start, submit};
use crate::consensus::Consensus as _;
use crate::node::ChangeValidator;
use crate::server::local::LocalApi;
use crate::{ApiConfig, Deps};

/// Refuses everything named `cart`. The hook `silent` never responds.
#[derive(Default)]
pub(super) struct PolicyServer {
    received: Mutex<Vec<Value>>,
}

#[async_trait]
impl ChangeValidator for PolicyServer {
    async fn validate(&self, name: &ResourceName, _: &Hook, change: Value) -> CallResult {
        self.received.lock().push(change["manifest"].clone());
        if name.as_str() == "silent" {
            std::future::pending::<()>().await;
        }
        if change["manifest"]["metadata"]["name"] == "cart" {
            return CallResult::new(CallStatus::Refused, "needs a runbook");
        }
        CallResult::success(None)
    }
}

/// Starts a node with the service `shop` and a validating hook of this name.
async fn with_hook(name: &str) -> (Node, Channel, Arc<PolicyServer>) {
    let replica = start().await.0.replica;
    let server = Arc::new(PolicyServer::default());
    let deps = Deps { validator: Arc::<PolicyServer>::clone(&server), ..deps(&replica) };
    let node = Node::with(replica, ApiConfig::default(), deps).await;
    let channel = node.channel().await;
    assert_eq!(submit(&channel, batch(&[&hook(name), ZONE, SERVICE])).await.errors, []);
    assert!(server.received.lock().is_empty(), "a hook does not validate its own batch");
    (node, channel, server)
}

fn hook(name: &str) -> String {
    let spec = "type: webhook, url: 'https://policy.example.test/in', timeout: 100ms, \
        secrets: [whsec_MDEyMzQ1Njc4OWFiY2RlZjAxMjM0NTY3ODlhYmNkZWY=], \
        validates: [Service, Zone, Receiver]";
    document("Hook", name, spec)
}

fn registration(service: &str) -> pb::RegisterRequest {
    pb::RegisterRequest {
        service: service.into(),
        address: "192.0.2.7:80".into(),
        ..Default::default()
    }
}

#[tokio::test]
async fn a_refused_service_is_not_stored_by_any_method() {
    let (node, channel, _) = with_hook("policy").await;
    let blog = SERVICE.replace("shop", "blog");
    let cart = SERVICE.replace("shop", "cart");
    for dry_run in [true, false] {
        let request = pb::ApplyManifestsRequest { dry_run, ..batch(&[&blog, &cart]) };
        assert_eq!(submit(&channel, request).await.errors[0].reason, "HOOK_REFUSED");
    }
    let mut client = RegistryServiceClient::new(channel.clone());
    let applied = client.apply_service(apply(sample::service(&cart).to_proto())).await.map(drop);
    let registered = client.register(registration("cart")).await.map(drop);
    for result in [applied, registered] {
        let status = result.expect_err("the hook refuses it");
        assert!(status.message().contains("needs a runbook"), "{status}");
    }
    assert_eq!(node.replica.view().current().services.len(), 1);
    assert!(submit(&channel, batch(&[&blog])).await.changed);
}

#[tokio::test]
async fn a_silent_hook_blocks_only_changes_of_its_kinds() {
    let (_node, channel, server) = with_hook("silent").await;
    assert_eq!(submit(&channel, batch(&[ZONE, SERVICE])).await.errors, []);
    let mut client = RegistryServiceClient::new(channel.clone());
    client.register(registration("shop")).await.expect("the service exists");
    let pin = pb::SetOverrideRequest {
        request_id: id(),
        service: "shop".into(),
        order: Some(pb::Order { order: Some(pb::order::Order::Pin("eu".into())) }),
        reason: "an outage".into(),
        lasting_ms: 60_000,
        ..Default::default()
    };
    OverrideServiceClient::new(channel.clone()).set_override(pin).await.expect("allowed");
    assert!(server.received.lock().is_empty());

    let zone = ZONE.replace("192.0.2.1", "192.0.2.2");
    assert_eq!(submit(&channel, batch(&[&zone])).await.errors[0].reason, "HOOK_UNAVAILABLE");
    let key = Some(pb::ResourceKey { kind: "Hook".into(), name: "silent".into() });
    let request = pb::DeleteResourceRequest { request_id: id(), key, ..Default::default() };
    ResourceServiceClient::new(channel.clone()).delete_resource(request).await.expect("allowed");
    assert!(submit(&channel, batch(&[&zone])).await.changed);
}

#[tokio::test]
async fn a_hook_is_not_called_again_while_a_batch_is_written() {
    let (node, channel, server) = with_hook("policy").await;
    let zone = ZONE.replace("192.0.2.1", "192.0.2.2");
    let request = batch(&[&zone, &SERVICE.replace("shop", "blog"), &receiver("webhook")]);
    assert_eq!(submit(&channel, request).await.errors, []);
    assert_eq!(node.replica.view().current().services.len(), 2);
    assert_eq!(server.received.lock().len(), 3);
}

#[tokio::test]
async fn another_agent_finishes_a_batch_without_calling_the_hook() {
    let (first, channel, _) = with_hook("policy").await;
    let request = |name: &str| apply(sample::service(&SERVICE.replace("shop", name)).to_proto());
    let requests = [request("blog"), request("wiki")];
    let mut client = RegistryServiceClient::new(channel);
    let session = format!("{}{WRITE_SUFFIX}", id());
    for request in &requests {
        client.apply_service(in_session(&session, request)).await.expect("the hook accepts it");
    }
    client.apply_service(requests[0].clone()).await.expect("it was validated");

    let server = Arc::new(PolicyServer::default());
    let deps = Deps { validator: Arc::<PolicyServer>::clone(&server), ..deps(&first.replica) };
    let second = Node::with(Arc::clone(&first.replica), ApiConfig::default(), deps).await;
    let mut client = RegistryServiceClient::new(second.channel().await);
    let session = format!("{}{WRITE_SUFFIX}", id());
    for request in &requests {
        client.apply_service(in_session(&session, request)).await.expect("it is still valid");
    }
    for request in requests {
        client.apply_service(request).await.expect("it was validated");
    }
    assert_eq!(second.replica.view().current().services.len(), 3);
    assert!(server.received.lock().is_empty());
}

#[tokio::test]
async fn hooks_that_change_during_a_batch_apply_only_to_later_requests() {
    let (node, channel, server) = with_hook("policy").await;
    let request = |name: &str| apply(sample::service(&SERVICE.replace("shop", name)).to_proto());
    let requests = [request("blog"), request("wiki")];
    let mut client = RegistryServiceClient::new(channel.clone());
    let session = format!("{}{WRITE_SUFFIX}", id());
    for request in &requests {
        client.apply_service(in_session(&session, request)).await.expect("the hook accepts it");
    }
    let [first, second] = requests;
    client.apply_service(first).await.expect("it was validated");

    let moved = hook("policy").replace("/in", "/moved");
    assert_eq!(submit(&channel, batch(&[&moved, &hook("silent")])).await.errors, []);
    client.apply_service(second).await.expect("it was validated");
    assert_eq!(node.replica.view().current().services.len(), 3);
    assert_eq!(server.received.lock().len(), 2);

    // The acceptance of only one hook does not let a repeated request pass.
    let later = request("news");
    let session = format!("{}{WRITE_SUFFIX}", id());
    let validated = client.apply_service(in_session(&session, &later)).await;
    for result in [validated, client.apply_service(later).await] {
        let status = result.expect_err("the new hook does not respond");
        assert!(status.message().contains("hook silent"), "{status}");
    }
}

/// Holds each validation of a receiver until it is released, and refuses everything else.
#[derive(Default)]
struct PausingServer {
    called: Notify,
    released: Notify,
}

#[async_trait]
impl ChangeValidator for PausingServer {
    async fn validate(&self, _: &ResourceName, _: &Hook, change: Value) -> CallResult {
        if change["manifest"]["kind"] != "Receiver" {
            return CallResult::new(CallStatus::Refused, "needs a runbook");
        }
        self.called.notify_one();
        self.released.notified().await;
        CallResult::success(None)
    }
}

#[tokio::test]
async fn the_first_hook_of_a_kind_does_not_stop_a_validated_batch() {
    let replica = start().await.0.replica;
    let server = Arc::new(PausingServer::default());
    let deps = Deps { validator: Arc::<PausingServer>::clone(&server), ..deps(&replica) };
    let node = Node::with(replica, ApiConfig::default(), deps).await;
    let channel = node.channel().await;
    let patient = hook("policy").replace("100ms", "5s");
    let for_receivers = patient.replace("Service, Zone, ", "");
    assert_eq!(submit(&channel, batch(&[&for_receivers])).await.errors, []);

    // The receiver is validated last, so the zone and the service have met no hook.
    let running = submit(&channel, batch(&[ZONE, SERVICE, &receiver("webhook")]));
    let declare_hook = async {
        server.called.notified().await;
        assert_eq!(submit(&channel, batch(&[&patient])).await.errors, []);
        server.released.notify_one();
    };
    let (response, ()) = tokio::join!(running, declare_hook);
    assert_eq!(response.errors, []);
    assert_eq!(node.replica.view().current().services.len(), 1);

    let later = batch(&[&SERVICE.replace("shop", "blog"), &SERVICE.replace("shop", "wiki")]);
    assert_eq!(submit(&channel, later).await.errors[0].reason, "HOOK_REFUSED");
}

#[tokio::test]
async fn a_client_cannot_claim_that_its_request_was_validated() {
    let (_node, channel, _) = with_hook("policy").await;
    let cart = sample::service(&SERVICE.replace("shop", "cart"));
    let ann = Actor::new(ActorKind::Person, "ann");
    for mut metadata in [MetadataMap::new(), LocalApi::acting_as(&ann)] {
        metadata.insert(VALIDATED_METADATA, "Plan".parse().expect("ASCII"));
        let request = Request::from_parts(metadata, Extensions::new(), apply(cart.to_proto()));
        let result = RegistryServiceClient::new(channel.clone()).apply_service(request).await;
        let status = result.expect_err("the hook refuses it");
        assert!(status.message().contains("needs a runbook"), "{status}");
    }
}

#[tokio::test]
async fn a_lagging_agent_calls_a_new_hook_before_it_records_an_acceptance() {
    let (node, channel, _) = with_hook("policy").await;
    let request = |name: &str| apply(sample::service(&SERVICE.replace("shop", name)).to_proto());
    let mut client = RegistryServiceClient::new(channel);
    let session = format!("{}{WRITE_SUFFIX}", id());
    client.apply_service(in_session(&session, &request("blog"))).await.expect("it is accepted");

    let view = node.replica.view().current();
    let (_, policy) = ResourceKind::Hook.among(&view.resources).next().expect("it is stored");
    let resource = Resource { name: "silent".parse().expect("a name"), spec: policy.spec.clone() };
    let command = Command::ApplyResource { resource, if_revision: None };
    let proposal = Proposal { request_id: None, actor: Actor::system(), command, digest: None };
    node.replica.behind.store(true, Ordering::Relaxed);
    node.replica.apply(proposal).result.expect("the hook is valid");

    let wiki = request("wiki");
    let validated = client.apply_service(in_session(&session, &wiki)).await;
    for result in [validated, client.apply_service(wiki).await] {
        let status = result.expect_err("the new hook does not respond");
        assert!(status.message().contains("hook silent"), "{status}");
    }
}

#[tokio::test]
async fn validations_that_call_a_hook_count_against_the_request_rate() {
    let (first, ..) = with_hook("policy").await;
    let config = ApiConfig { requests_per_second: 1, burst: 64, ..ApiConfig::default() };
    let node = Node::with(Arc::clone(&first.replica), config, deps(&first.replica)).await;
    let channel = node.channel().await;
    let services: Vec<_> =
        (0..48).map(|number| SERVICE.replace("shop", &format!("s{number}"))).collect();
    let request = batch(&[&services.join("---\n"), &SERVICE.replace("shop", "cart")]);
    assert_eq!(submit(&channel, request).await.errors[0].reason, "HOOK_REFUSED");

    let mut client = ClusterServiceClient::new(channel);
    let mut refusals = Vec::new();
    for _ in 0..48 {
        refusals.extend(client.get_cluster(pb::GetClusterRequest::default()).await.err());
    }
    assert_eq!(refusals.first().map(tonic::Status::code), Some(tonic::Code::ResourceExhausted));
}

#[tokio::test]
async fn a_dry_run_records_no_acceptance() {
    let (_node, channel, server) = with_hook("policy").await;
    let blog = apply(sample::service(&SERVICE.replace("shop", "blog")).to_proto());
    let mut client = RegistryServiceClient::new(channel);
    client.apply_service(in_session(&id(), &blog)).await.expect("the hook accepts it");
    client.apply_service(blog).await.expect("the hook accepts it");
    assert_eq!(server.received.lock().len(), 2);
}

#[tokio::test]
async fn a_hook_refuses_a_batch_that_grants_its_own_permission_before_any_write() {
    let agent = Secured::start().await;
    let root = person(&agent.node, &agent.authority, "root").await;
    let role = document("Role", "granter", "allow: [read, administer]");
    assert_eq!(submit(&root, batch(&[&role, &hook("policy")])).await.errors, []);
    agent.bind("ann", "granter", "user:ann").await;
    let ann = person(&agent.node, &agent.authority, "ann").await;
    let cart = receiver("webhook").replace("name: files", "name: cart");
    assert_eq!(submit(&ann, batch(&[&cart])).await.errors[0].reason, "PERMISSION_DENIED");

    let binding = document("Binding", "promotion", "role: admin, subjects: ['user:ann']");
    let response = submit(&ann, batch(&[&binding, &cart])).await;
    assert_eq!(response.errors[0].reason, "HOOK_REFUSED", "{response:?}");
    assert!(!response.changed);
}

#[tokio::test]
async fn an_acceptance_does_not_cover_other_content() {
    let (_node, channel, _) = with_hook("policy").await;
    let request = |name: &str| apply(sample::service(&SERVICE.replace("shop", name)).to_proto());
    let blog = request("blog");
    let mut client = RegistryServiceClient::new(channel);
    let session = format!("{}{WRITE_SUFFIX}", id());
    client.apply_service(in_session(&session, &blog)).await.expect("the hook accepts it");
    let cart = pb::ApplyServiceRequest { request_id: blog.request_id, ..request("cart") };
    let status = client.apply_service(cart).await.expect_err("the hook refuses it");
    assert!(status.message().contains("needs a runbook"), "{status}");
}

#[tokio::test]
async fn a_hook_sees_no_secrets() {
    let (_node, channel, server) = with_hook("policy").await;
    let service = SERVICE
        .replace("shop", "blog")
        .replace("type: tcp", "type: https, headers: { Authorization: hunter2 }");
    for document in [service, receiver("webhook")] {
        assert_eq!(submit(&channel, batch(&[&document])).await.errors, []);
        let seen = server.received.lock().pop().expect("it was called").to_string();
        assert!(seen.contains("redacted"), "{seen}");
        assert!(!["hunter2", "whsec_", "sealed:"].iter().any(|it| seen.contains(it)), "{seen}");
    }
}
