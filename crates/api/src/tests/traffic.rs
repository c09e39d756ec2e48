//! `MoveTraffic` in one group. Forced health stands in for observers.

use std::time::Duration;

use holdfast_failover::overrides::{Order, Scope};
use holdfast_state::{Actor, Command};
use holdfast_types::logic_version::OVERRIDE_RECORDS;
use holdfast_watch::WatchExt as _;
use holdfast_wire::command::Proposal;
use holdfast_wire::pb::v1 as pb;
use holdfast_wire::pb::v1::override_service_client::OverrideServiceClient;
use pb::traffic_goal::{Failback, Failover, Goal};
use tonic::transport::Channel;
use tonic::{Code, Status};

use super::access::begin;
use super::fixture::{Node, Replica, apply, id, registry, service};
use super::refusals::check;
use crate::consensus::Consensus as _;

fn decide(replica: &Replica, command: Command) {
    let proposal = Proposal { request_id: None, actor: Actor::system(), command, digest: None };
    replica.apply(proposal).result.expect("it is possible");
}

pub(super) fn force_up(replica: &Replica, service: &str, pools: &[&str]) {
    for pool in pools {
        let command = Command::SetOverride {
            service: service.parse().expect("a name"),
            order: Order::ForceUp(Scope::Pool(pool.parse().expect("a name"))),
            reason: "a test".into(),
            lasting: Duration::from_secs(3600),
            ticket: String::new(),
        };
        decide(replica, command);
    }
}

/// Returns the active pool of the group's only service.
pub(super) fn active(replica: &Replica) -> String {
    let view = replica.view().current();
    let service = view.services.values().next().expect("a service");
    service.selection.active.as_ref().expect("a pool").to_string()
}

fn request(goal: Goal) -> pb::MoveTrafficRequest {
    let goal = Some(pb::TrafficGoal { goal: Some(goal) });
    pb::MoveTrafficRequest { request_id: id(), service: "shop".into(), goal, ..Default::default() }
}

pub(super) fn failover(pool: Option<&str>) -> pb::MoveTrafficRequest {
    request(Goal::Failover(Failover { pool: pool.map(Into::into) }))
}

pub(super) async fn send(
    channel: &Channel,
    request: pb::MoveTrafficRequest,
) -> Result<pb::MoveTrafficResponse, Status> {
    Ok(OverrideServiceClient::new(channel.clone()).move_traffic(request).await?.into_inner())
}

async fn start(healthy: &[&str]) -> (Node, Channel) {
    let node = Node::start().await;
    begin(&node);
    registry(&node).await.apply_service(apply(service("shop"))).await.expect("it is possible");
    force_up(&node.replica, "shop", healthy);
    let channel = node.channel().await;
    (node, channel)
}

#[tokio::test]
async fn a_dry_run_changes_nothing_and_the_change_does_what_it_showed() {
    let (node, channel) = start(&["blue", "green"]).await;
    let dry_run =
        pb::MoveTrafficRequest { dry_run: true, request_id: String::new(), ..failover(None) };
    let preview = send(&channel, dry_run).await.expect("green is up");
    assert_eq!(active(&node.replica), "blue");
    assert_eq!(preview.goal, failover(Some("green")).goal);
    let answer = &preview.effects.as_ref().expect("effects").answers[0];
    assert_eq!(answer.then.as_ref().expect("an answer").records, ["A 192.0.2.2"]);

    let wanted = pb::MoveTrafficRequest {
        lasting_ms: Some(60_000),
        ticket: "OPS-7".into(),
        ..failover(Some("green"))
    };
    let moved = send(&channel, wanted).await.expect("green is up");
    assert_eq!(active(&node.replica), "green");
    assert_eq!((moved.effects, moved.selection), (preview.effects, preview.selection));
    let created = moved.created.expect("an override");
    assert_eq!((created.target(), created.ticket.as_str()), ("green", "OPS-7"));
    assert_eq!(created.expires_at_ms - created.set_at_ms, 60_000);
    assert!(!send(&channel, failover(None)).await.expect("it is there").changed);

    let back = send(&channel, request(Goal::Failback(Failback {}))).await.expect("blue is up");
    assert_eq!(back.effects.expect("effects").ended, [created]);
    assert_eq!(active(&node.replica), "blue");
}

#[tokio::test]
async fn a_late_retry_does_not_undo_a_failback() {
    let (node, channel) = start(&["blue", "green"]).await;
    let wanted = failover(None);
    let first = send(&channel, wanted.clone()).await.expect("green is up");
    send(&channel, request(Goal::Failback(Failback {}))).await.expect("blue is up");
    let retried = send(&channel, wanted).await.expect("it was accepted");
    assert_eq!((retried.index, retried.changed, retried.effects), (first.index, true, None));
    assert_eq!(active(&node.replica), "blue");
}

#[tokio::test]
async fn a_dry_run_and_a_change_are_refused_alike() {
    let (node, channel) = start(&["blue"]).await;
    let blue = pb::Scope { scope: Some(pb::scope::Scope::Pool("blue".into())) };
    let drain = request(Goal::Drain(blue));
    let disguised =
        pb::MoveTrafficRequest { reason: "manual failover to pool green".into(), ..drain.clone() };
    let aimless = pb::MoveTrafficRequest { goal: None, ..drain.clone() };
    for (wanted, code, reason, text) in [
        (failover(Some("green")), Code::FailedPrecondition, "UNSAFE", "pool green is not healthy"),
        (failover(Some("red")), Code::NotFound, "NOT_FOUND", "pool red"),
        (drain, Code::FailedPrecondition, "UNSAFE", "would stay in DNS"),
        (disguised, Code::InvalidArgument, "INVALID_ARGUMENT", "is reserved for failovers"),
        (aimless, Code::InvalidArgument, "INVALID_ARGUMENT", "goal"),
    ] {
        for dry_run in [true, false] {
            let result = send(&channel, pb::MoveTrafficRequest { dry_run, ..wanted.clone() }).await;
            check(&result.expect_err(text), code, reason, text);
        }
    }
    assert_eq!(node.replica.view().current().overrides.len(), 1, "only the forced health");
}

#[tokio::test]
async fn an_older_cluster_names_the_version_that_it_needs() {
    let node = Node::start().await;
    decide(&node.replica, Command::RaiseLogicVersion { version: OVERRIDE_RECORDS - 1 });
    let channel = node.channel().await;
    for dry_run in [true, false] {
        let result = send(&channel, pb::MoveTrafficRequest { dry_run, ..failover(None) }).await;
        let status = result.expect_err("it is too old");
        check(&status, Code::FailedPrecondition, "NEEDS_UPGRADE", "cluster version 19");
    }
}
