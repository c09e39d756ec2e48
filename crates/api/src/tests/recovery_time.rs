//! A recovery time objective that the declaration cannot reach.

use std::time::Duration;

use holdfast_state::{Actor, Command};
use holdfast_types::spec::Service;
use holdfast_wire::Convert as _;
use holdfast_wire::command::Proposal;
use holdfast_wire::pb::v1 as pb;

use super::fixture::{Node, apply, registry, service};
use crate::consensus::Consensus as _;

/// A service that wants to recover within a minute.
fn hasty(tier: u32, ttl_seconds: u64) -> pb::Service {
    let mut service = service("shop");
    let dns = service.dns.as_mut().expect("it has a name");
    (dns.tier, dns.ttl_ms) = (Some(tier), ttl_seconds * 1000);
    service.objectives =
        Some(pb::RecoveryObjectives { rto_ms: Some(60_000), ..Default::default() });
    service
}

#[tokio::test]
async fn tiers_0_and_1_are_refused_with_the_arithmetic_and_others_are_warned() {
    let node = Node::start().await;
    let mut client = registry(&node).await;
    for (tier, validate_only) in [(0, false), (1, false), (1, true)] {
        let request = pb::ApplyServiceRequest { validate_only, ..apply(hasty(tier, 300)) };
        let refused = client.apply_service(request).await.expect_err("the TTL is too long");
        let sum = "+ commit 2s + publish 1s + ttl 300s = ";
        assert!(refused.message().contains(sum), "{refused:?}");
    }
    let reached = client.apply_service(apply(hasty(0, 5))).await.expect("it is fast enough");
    assert_eq!(reached.into_inner().recovery_shortfall, "");
    let warned = client.apply_service(apply(hasty(2, 300))).await.expect("tier 2 may miss it");
    let warning = warned.into_inner().recovery_shortfall;
    assert!(warning.starts_with("60s cannot be reached"), "{warning}");
    let request = pb::GetServiceRequest { service: "shop".to_owned(), consistency: 0 };
    let read = client.get_service(request).await.expect("it is stored").into_inner();
    assert_eq!(read.service.expect("it is there").recovery_shortfall, warning);
    client.apply_service(apply(hasty(1, 300))).await.expect_err("the tier is a new one");
}

#[tokio::test]
async fn a_stored_service_that_misses_it_takes_changes_that_are_no_worse() {
    let node = Node::start().await;
    let mut client = registry(&node).await;
    let service = Service::from_proto(hasty(0, 300)).expect("it decodes");
    let command = Command::ApplyService { service, if_revision: None };
    let proposal = Proposal { request_id: None, actor: Actor::system(), command, digest: None };
    let stored = node.replica.propose(proposal, Duration::from_secs(5)).await.expect("a quorum");
    assert!(stored.result.is_ok(), "{stored:?}");
    client.apply_service(apply(hasty(0, 200))).await.expect("it is better");
    client.apply_service(apply(hasty(0, 201))).await.expect_err("it is worse");
}
