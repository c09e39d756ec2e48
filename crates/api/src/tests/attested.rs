//! Reads of secrets, and refusals that `apply` never sees, are in the audit log.

use std::time::Duration;

use futures_util::StreamExt as _;
use holdfast_state::log::event::Event;
use holdfast_wire::pb::v1 as pb;
use holdfast_wire::pb::v1::audit_service_client::AuditServiceClient;
use holdfast_wire::pb::v1::resource_service_client::ResourceServiceClient;

use super::access::{begin, binding, closed, person};
use super::check_secrets::asking;
use super::fixture::{Node, apply, registry, service};
use super::manifests::{batch, document, start, submit};
use super::trust::{authority, secured};

/// Waits for a record with this text, and returns all reads and refusals up to then.
pub(super) async fn attested(node: &Node, awaited: &str) -> Vec<String> {
    let audit = super::fixture::deps(&node.replica).audit;
    let mut durable = audit.durable();
    loop {
        let records = audit.read(1..=u64::MAX, usize::MAX).expect("it can be read");
        let told = records.into_iter().filter_map(|record| match record.content.event {
            Event::SecretRead { what } => Some(format!("{} {what}", record.content.actor.name)),
            Event::CommandRefused { command, message, .. } => Some(format!("{command}: {message}")),
            _ => None,
        });
        let told: Vec<String> = told.collect();
        if told.iter().any(|one| one.contains(awaited)) {
            return told;
        }
        let next = tokio::time::timeout(Duration::from_secs(10), durable.changed()).await;
        next.unwrap_or_else(|_| panic!("{awaited} is not in {told:?}")).expect("it goes on");
    }
}

#[tokio::test]
async fn who_gets_a_secret_is_recorded_once_and_who_gets_none_is_not() {
    let node = Node::start().await;
    begin(&node);
    let mut client = registry(&node).await;
    let get = |name: &str| pb::GetServiceRequest { service: name.into(), ..Default::default() };
    client.apply_service(apply(service("plain"))).await.expect("it is possible");
    client.list_services(pb::ListServicesRequest::default()).await.expect("a page");
    let shop = asking("shop", &[("Authorization", "Bearer hunter2")]);
    client.apply_service(apply(shop)).await.expect("it is possible");
    for name in ["plain", "shop", "shop", "shop"] {
        client.get_service(get(name)).await.expect("it is there");
    }
    assert_eq!(attested(&node, "service/shop").await, ["anonymous service/shop"]);
    let watch = client.watch_services(pb::WatchServicesRequest::default()).await;
    watch.expect("a stream").into_inner().next().await.expect("a service").expect("it goes on");
    assert_eq!(attested(&node, "service/*").await.len(), 2);
    let mut resources = ResourceServiceClient::new(node.channel().await);
    let revisions = resources.list_revisions(pb::ListRevisionsRequest::default()).await;
    revisions.expect("a stream").into_inner().count().await;
    assert_eq!(attested(&node, "anonymous revisions").await.len(), 3);
}

#[tokio::test]
async fn an_export_with_a_secret_is_recorded_in_both_encodings() {
    let watchdog = document("Watchdog", "ping", "url: 'https://watchdog.example.test/ping'");
    for binary in [false, true] {
        let node = start().await.0;
        let channel = node.channel().await;
        assert_eq!(submit(&channel, batch(&[&watchdog])).await.errors, []);
        let request = pb::ExportLogRequest { filter: None, binary };
        let export = AuditServiceClient::new(channel).export_log(request).await;
        assert_eq!(export.expect("a stream").into_inner().count().await, 1);
        let reads = attested(&node, "audit log").await;
        assert!(reads.iter().any(|read| read == "anonymous audit log"), "{reads:?}");
    }
}

#[tokio::test]
async fn a_denied_dry_run_is_recorded() {
    let ours = authority("demo");
    let node = secured(&ours).await;
    closed(&node, &ours).await;
    let mut stranger = ResourceServiceClient::new(person(&node, &ours, "stranger").await);
    let request = binding("mine", "admin", "user:stranger");
    let dry = pb::ApplyResourceRequest { validate_only: true, ..request };
    stranger.apply_resource(dry).await.expect_err("nobody bound them");
    attested(&node, "ApplyResource (dry run): user:stranger has no role").await;
}
