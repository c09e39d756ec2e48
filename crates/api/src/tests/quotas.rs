//! Quotas over the API: refusals, usage and the rate of changes.

use holdfast_ops::resource::ResourceKind;
use holdfast_wire::pb::v1 as pb;
use holdfast_wire::pb::v1::resource_service_client::ResourceServiceClient;
use serde_json::json;
use tonic::Code;

use super::access::begin;
use super::calls::declare;
use super::fixture::{Node, apply, registry, service};
use super::refusals::check;

fn in_namespace(namespace: &str, name: &str) -> pb::ApplyServiceRequest {
    apply(pb::Service { id: format!("{namespace}/{name}"), ..service(name) })
}

#[tokio::test]
async fn a_full_namespace_is_refused_and_its_usage_is_listed() {
    let node = Node::start().await;
    begin(&node);
    declare(&node, ResourceKind::Quota, "a", json!({ "services": 1 }));
    let mut registry = registry(&node).await;
    for (namespace, name) in [("a", "shop"), ("a-b", "bank"), ("ab", "mail")] {
        registry.apply_service(in_namespace(namespace, name)).await.expect("it fits");
    }
    for validate_only in [true, false] {
        let request = pb::ApplyServiceRequest { validate_only, ..in_namespace("a", "cart") };
        let status = registry.apply_service(request).await.expect_err("it is full");
        check(&status, Code::ResourceExhausted, "QUOTA_EXCEEDED", "limits services to 1");
    }
    let request = pb::ListResourcesRequest { kind: "quota".to_owned(), ..Default::default() };
    let listed = ResourceServiceClient::new(node.channel().await).list_resources(request).await;
    let usage = listed.expect("a page").into_inner().entries.remove(0).usage;
    let usage: Vec<_> = usage.iter().take(4).map(|one| (one.item.as_str(), one.used)).collect();
    // The service's heartbeat check needs no probes.
    assert_eq!(
        usage,
        [("services", 1), ("endpoints", 2), ("probes_per_second", 2), ("silences", 0)]
    );
}

#[tokio::test]
async fn the_rate_throttles_only_real_changes_of_one_namespace() {
    let node = Node::start().await;
    begin(&node);
    declare(&node, ResourceKind::Quota, "a", json!({ "changes_per_second": 1 }));
    let (mut registry, mut refused) = (registry(&node).await, None);
    for n in 0..10 {
        refused =
            registry.apply_service(in_namespace("a", &format!("a{n}"))).await.err().or(refused);
        registry.apply_service(in_namespace("a", "a0")).await.expect("it is unchanged");
        registry.apply_service(in_namespace("b", &format!("b{n}"))).await.expect("it has no quota");
    }
    let status = refused.expect("some were too fast");
    check(&status, Code::ResourceExhausted, "QUOTA_RATE_LIMITED", "changes_per_second to 1");
}
