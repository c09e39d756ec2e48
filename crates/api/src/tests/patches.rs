//! A zone that is declared anew: the log says what changes, and clients see what they saw of whole zones.

use std::sync::atomic::Ordering;

use holdfast_state::audit::chain::Head;
use holdfast_state::{Actor, Command, State};
use holdfast_wire::command::Proposal;
use holdfast_wire::pb::v1 as pb;

use super::fixture::{Node, apply_zone, head, registry, zone};

/// The zone with an address for each number, at a name of its own.
pub(super) fn holding(numbers: impl IntoIterator<Item = u8>) -> pb::ApplyZoneRequest {
    let address = |number| pb::RecordData {
        data: Some(pb::record_data::Data::A(format!("192.0.2.{number}"))),
    };
    let record = |number| pb::Record {
        name: format!("h{number}.example.test"),
        ttl_ms: 60_000,
        data: Some(address(number)),
    };
    let records = numbers.into_iter().map(record).collect();
    pb::ApplyZoneRequest { zone: Some(pb::Zone { records, ..zone() }), ..apply_zone() }
}

/// Has the group decide by the newest rules.
pub(super) fn upgrade(node: &Node) {
    let command = Command::RaiseLogicVersion { version: State::LOGIC_VERSION };
    let outcome = node.replica.apply(Proposal {
        request_id: None,
        actor: Actor::system(),
        command,
        digest: None,
    });
    outcome.result.expect("the version is known");
}

/// How many records each declaration since the last call brought into the log.
fn logged(node: &Node) -> Vec<usize> {
    let commands = std::mem::take(&mut *node.replica.commands.lock().expect("not poisoned"));
    let records = |command| match command {
        Command::ApplyZone { zone, .. } => Some(zone.records.len()),
        Command::PatchZone { patch, .. } => {
            Some(patch.splices.iter().map(|splice| splice.come.len()).sum())
        }
        _ => None,
    };
    commands.into_iter().filter_map(records).collect()
}

#[tokio::test]
async fn the_log_says_what_changes_once_the_group_knows_how() {
    let node = Node::start().await;
    let mut client = registry(&node).await;
    client.apply_zone(holding(0..50)).await.expect("it is possible");
    client.apply_zone(holding(0..51)).await.expect("it is possible");
    assert_eq!(logged(&node), [0, 50, 51]);

    upgrade(&node);
    let request = holding(0..52);
    let changed = client.apply_zone(request.clone()).await.expect("it is possible").into_inner();
    assert!(changed.changed && changed.revision == changed.index, "{changed:?}");
    let repeated = client.apply_zone(request).await.expect("it was done").into_inner();
    let outcome = |one: &pb::ApplyZoneResponse| (one.index, one.revision, one.changed);
    assert_eq!(outcome(&repeated), outcome(&changed), "a repeated request has the first outcome");
    let same = client.apply_zone(holding(0..52)).await.expect("it is possible").into_inner();
    assert_eq!((same.changed, same.revision), (false, changed.revision));
    assert_eq!(logged(&node), [1, 0, 0]);

    let expecting = pb::ApplyZoneRequest { if_revision: Some(1), ..holding(0..53) };
    let stale = client.apply_zone(expecting).await.expect_err("it is at another revision");
    assert!(stale.message().contains("not 1: somebody changed it"), "{}", stale.message());
}

#[tokio::test]
async fn an_agent_that_is_behind_compares_again() {
    let node = Node::start().await;
    let mut client = registry(&node).await;
    upgrade(&node);
    client.apply_zone(holding(0..50)).await.expect("it is possible");
    node.replica.behind.store(true, Ordering::Relaxed);
    client.apply_zone(holding(1..50)).await.expect("it is possible");
    let Head { length, .. } = head(&node);
    logged(&node);

    let request = holding((1..50).chain([60, 61]));
    let declared = request.zone.clone();
    client.apply_zone(request).await.expect("it is possible");
    assert_eq!(logged(&node), [2, 2], "the first was for a zone that was gone");
    assert_eq!(head(&node).length, length + 1, "and nothing is recorded of it");
    let asked = pb::GetZoneRequest { zone: "example.test".to_owned(), ..Default::default() };
    let stored = client.get_zone(asked).await.expect("it is there").into_inner();
    assert_eq!(stored.zone, declared);
}
