//! The service summary in the status.

use holdfast_wire::pb::v1 as pb;
use holdfast_wire::pb::v1::status_service_client::StatusServiceClient;
use serde_json::json;
use tonic::transport::Channel;

use super::access::begin;
use super::calls::begin_window;
use super::fixture::{Node, apply, registry, service};
use super::teams::shared;

async fn summaries(channel: Channel, service: &str) -> Vec<pb::ServiceSummary> {
    let consistency = pb::Consistency::Stale.into();
    let request =
        pb::GetStatusRequest { consistency, service: service.into(), ..Default::default() };
    let status = StatusServiceClient::new(channel).get_status(request).await.expect("a status");
    status.into_inner().services.into_iter().filter_map(|line| line.summary).collect()
}

async fn start() -> Node {
    let node = Node::start().await;
    begin(&node);
    let mut registry = registry(&node).await;
    for name in ["cart", "shop"] {
        registry.apply_service(apply(service(name))).await.expect("it is valid");
    }
    node
}

#[tokio::test]
async fn a_list_has_the_state_of_each_override_and_a_single_service_has_the_texts() {
    let node = start().await;
    let window = json!({
        "matchers": ["pool=blue"],
        "effects": ["drain"],
        "reason": "a new switch",
        "start": "2026-01-01T00:00 UTC",
        "duration": "1h",
    });
    begin_window(&node, "rack", window);
    let list = summaries(node.channel().await, "").await;
    assert_eq!(list[1].serving_pools, ["green"]);
    assert_eq!(list[1].away_from(), "blue");
    assert_eq!(list[1].overrides[0].state(), pb::OverrideState::Effective);
    assert!(!format!("{list:?}").contains("a new switch"), "{list:?}");

    let single = summaries(node.channel().await, "shop").await;
    let [shop] = &single[..] else { panic!("{single:?}") };
    assert_eq!(shop.overrides[0].end_command, "holdfast maintenance end rack");
    let by = shop.last_move.as_ref().and_then(|last| last.by.as_ref()).expect("the window");
    assert_eq!(by.source(), pb::OverrideSource::Maintenance);
    assert_eq!(by.reason, "a new switch");
}

#[tokio::test]
async fn the_loss_of_the_quorum_is_an_obstacle_to_failover() {
    let node = start().await;
    for has_quorum in [true, false] {
        node.replica.quorum.send_replace(has_quorum);
        let summary = summaries(node.channel().await, "shop").await.remove(0);
        let first = summary.failover.expect("always set").obstacles().next();
        assert_eq!(first != Some(pb::FailoverObstacle::NoQuorum), has_quorum);
    }
}

#[tokio::test]
async fn a_team_gets_no_summary_of_another_teams_service() {
    let (_node, ann) = shared(true).await;
    assert_eq!(summaries(ann.clone(), "apples/shop").await.len(), 1);
    assert_eq!(summaries(ann, "plums/shop").await, []);
}
