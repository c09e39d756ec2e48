//! Panics in the state machine stop the group, or only monitoring, and leave no half-applied state.

use std::time::Duration;

use holdfast_state::State;
use holdfast_watch::WatchExt as _;
use tokio::time::{sleep, timeout};

use crate::state_machine::Stage;
use crate::testing::{FAILPOINT, MONITORING_FAILS_FROM, person};
use crate::testing_net::{Cluster, declaration};

/// Enough simulated time for elections and retries.
const SETTLE: Duration = Duration::from_secs(10);

/// Returns a cluster with 30 zones, and its leader.
async fn with_zones(snapshots_every: u64) -> (Cluster, u64) {
    let cluster = Cluster::new(3, crate::SyncPolicy::Immediate);
    let mut cluster = cluster.with_snapshots_every(snapshots_every);
    cluster.form().await;
    let leader = cluster.leader().await;
    for number in 1..=30 {
        cluster.declare(leader, number).await;
    }
    cluster.agree().await;
    (cluster, leader)
}

async fn restart(cluster: &mut Cluster) {
    for id in 1..=3 {
        cluster.stop(id).await;
    }
    for id in 1..=3 {
        cluster.start(id).await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_panic_leaves_the_state_before_the_entry_until_the_bug_is_fixed() {
    for (stage, snapshots_every) in [(Stage::Apply, 20), (Stage::View, 10_000)] {
        let (mut cluster, leader) = with_zones(snapshots_every).await;
        let before = cluster.group(leader).state_hash();
        FAILPOINT.set(Some((stage, before.0 + 1)));
        let propose = |number| cluster.group(leader).propose(None, person(), declaration(number));
        let (first, second) = tokio::join!(propose(31), propose(32));
        assert!(first.is_err() && second.is_err(), "{stage:?}: {first:?}, {second:?}");
        for is_restarted in [false, true] {
            if is_restarted {
                restart(&mut cluster).await;
            }
            assert!(
                timeout(SETTLE, cluster.group(leader).lost()).await.is_err(),
                "it stays halted"
            );
            let why = cluster.status(leader).halted.expect("it has halted");
            assert!(why.contains("panicked") && why.contains("injected"), "{why}");
            for id in 1..=3 {
                let group = cluster.group(id);
                assert_eq!(group.state_hash(), before, "{stage:?} on {id}");
                assert_eq!(group.read_newest(State::hash), before.1);
                assert_eq!(cluster.view(id).zones.len(), 30);
                assert!(group.relayed().current().zones.len() <= 30);
            }
        }
        FAILPOINT.set(None);
        restart(&mut cluster).await;
        cluster.wait_view(leader, |view| view.zones.len() > 30).await;
        cluster.agree().await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_received_snapshot_that_panics_replaces_nothing() {
    let (mut cluster, leader) = with_zones(20).await;
    let behind = leader % 3 + 1;
    let before = cluster.group(behind).state_hash();
    cluster.stop(behind).await;
    for number in 31..=120 {
        cluster.declare(leader, number).await;
    }
    sleep(SETTLE).await;
    FAILPOINT.set(Some((Stage::Restore, before.0 + 1)));
    for _ in 0..2 {
        cluster.start(behind).await;
        cluster.wait_status(behind, |status| status.halted.is_some()).await;
        assert_eq!(cluster.group(behind).state_hash(), before);
        cluster.stop(behind).await;
    }
    FAILPOINT.set(None);
    cluster.start(behind).await;
    cluster.wait_view(behind, |view| view.zones.len() == 120).await;
}

#[tokio::test(start_paused = true)]
async fn a_member_whose_stored_snapshot_panics_starts_halted() {
    let (mut cluster, leader) = with_zones(20).await;
    FAILPOINT.set(Some((Stage::Restore, 0)));
    restart(&mut cluster).await;
    let why = cluster.status(leader).halted.expect("it has halted");
    assert!(why.contains("panicked while restoring the snapshot"), "{why}");
}

#[tokio::test(start_paused = true)]
async fn a_member_that_panics_alone_follows_the_state_of_the_others() {
    let (mut cluster, leader) = with_zones(10_000).await;
    let alone = leader % 3 + 1;
    let (index, ..) = cluster.group(alone).state_hash();
    cluster.stop(alone).await;
    cluster.declare(leader, 31).await;
    sleep(SETTLE).await;
    FAILPOINT.set(Some((Stage::Apply, index + 1)));
    cluster.start(alone).await;
    sleep(SETTLE).await;
    assert!(cluster.status(alone).halted.is_some());
    assert_eq!(cluster.view(alone).zones.len(), 30);
    assert_eq!(cluster.group(alone).relayed().current().zones.len(), 31);
}

/// Returns a cluster at the newest logic version, its leader, and the index of its next entry.
async fn with_isolated_monitoring() -> (Cluster, u64, u64) {
    let (cluster, leader) = with_zones(10_000).await;
    cluster.raise_rules(leader).await;
    cluster.agree().await;
    let next = cluster.group(leader).state_hash().0 + 1;
    (cluster, leader, next)
}

#[tokio::test(start_paused = true)]
async fn a_fixed_member_that_missed_the_stop_of_monitoring_gets_the_same_state() {
    let (mut cluster, leader, next) = with_isolated_monitoring().await;
    let behind = leader % 3 + 1;
    cluster.stop(behind).await;
    MONITORING_FAILS_FROM.set(next);
    assert!(cluster.declare(leader, 31).await.result.is_ok());
    sleep(SETTLE).await;
    MONITORING_FAILS_FROM.set(u64::MAX);
    cluster.start(behind).await;
    cluster.agree().await;
    assert_eq!(cluster.view(behind).monitoring_stopped, Some(next));
}

#[tokio::test(start_paused = true)]
async fn a_fixed_version_replays_the_stop_of_monitoring() {
    let (mut cluster, leader, next) = with_isolated_monitoring().await;
    // No snapshot is taken while its audit records are not durable.
    cluster.nodes.values().for_each(|node| node.audit.set_durable(0));
    MONITORING_FAILS_FROM.set(next);
    cluster.declare(leader, 31).await;
    cluster.agree().await;
    assert!(cluster.status(leader).snapshot_index < next);
    MONITORING_FAILS_FROM.set(u64::MAX);
    restart(&mut cluster).await;
    sleep(SETTLE).await;
    cluster.agree().await;
    assert_eq!(cluster.view(leader).monitoring_stopped, Some(next));
}

/// Returns a cluster with one dead follower, in which only the leader knows that the entry that
/// breaks monitoring is committed. Also returns the leader, the live follower and the entry's index.
async fn with_a_lone_vote() -> (Cluster, u64, u64, u64) {
    let (mut cluster, leader, next) = with_isolated_monitoring().await;
    let follower = leader % 3 + 1;
    cluster.stop(follower % 3 + 1).await;
    MONITORING_FAILS_FROM.set(next);
    cluster.net.slow_down(follower, Duration::from_millis(10));
    let cut = async {
        let log = cluster.group(follower).0.log.as_ref().expect("it has a log");
        while log.last_index() < next {
            sleep(Duration::from_millis(1)).await;
        }
        cluster.net.deafen(follower);
        sleep(SETTLE).await;
    };
    let propose = timeout(SETTLE, cluster.group(leader).propose(None, person(), declaration(31)));
    drop(tokio::join!(propose, cut));
    assert_eq!(
        cluster.group(leader).0.machine.monitoring_panics().read(|panics| panics.vote),
        Some(next)
    );
    assert!(cluster.status(follower).committed < next);
    (cluster, leader, follower, next)
}

#[tokio::test(start_paused = true)]
async fn monitoring_stops_once_a_majority_is_connected_again() {
    let (cluster, leader, follower, next) = with_a_lone_vote().await;
    assert_eq!(cluster.status(leader).halted, None);
    cluster.net.heal();
    for id in [leader, follower] {
        cluster.wait_view(id, |view| view.monitoring_stopped == Some(next)).await;
    }
    let leader = cluster.leader_among(&[leader, follower]).await;
    assert!(cluster.declare(leader, 32).await.result.is_ok());
    cluster.agree().await;
    assert_eq!(cluster.view(follower).zones.len(), 32);
}

#[tokio::test(start_paused = true)]
async fn a_shutdown_ends_the_wait_for_a_majority() {
    let (cluster, leader, ..) = with_a_lone_vote().await;
    let mut halted = cluster.group(leader).0.machine.halted();
    timeout(SETTLE, cluster.group(leader).shutdown()).await.expect("it shuts down");
    assert!(timeout(SETTLE, halted.wait_for(Option::is_some)).await.is_ok());
}

#[tokio::test(start_paused = true)]
async fn a_member_whose_monitoring_panics_alone_halts() {
    let (mut cluster, leader, next) = with_isolated_monitoring().await;
    let alone = leader % 3 + 1;
    let before = cluster.group(alone).state_hash();
    cluster.stop(alone).await;
    cluster.declare(leader, 31).await;
    sleep(SETTLE).await;
    MONITORING_FAILS_FROM.set(next);
    cluster.start(alone).await;
    cluster.wait_status(alone, |status| status.halted.is_some()).await;
    assert_eq!(cluster.group(alone).state_hash(), before);
    assert_eq!(cluster.view(leader).monitoring_stopped, None);
}

#[tokio::test(start_paused = true)]
async fn monitoring_is_not_stopped_at_an_entry_that_was_applied_before() {
    let (mut cluster, leader, next) = with_isolated_monitoring().await;
    cluster.declare(leader, 31).await;
    sleep(SETTLE).await;
    for id in 1..=3 {
        cluster.stop(id).await;
    }
    MONITORING_FAILS_FROM.set(next);
    for id in 1..=3 {
        cluster.start(id).await;
    }
    sleep(SETTLE).await;
    assert!(cluster.status(leader).halted.is_some());
    assert!(!cluster.group(leader).renewal().is_cancelled());
}

#[tokio::test(start_paused = true)]
async fn a_panic_in_monitoring_halts_the_group_at_an_older_logic_version() {
    let (cluster, leader) = with_zones(10_000).await;
    MONITORING_FAILS_FROM.set(cluster.group(leader).state_hash().0 + 1);
    assert!(cluster.group(leader).propose(None, person(), declaration(31)).await.is_err());
    cluster.wait_status(leader, |status| status.halted.is_some()).await;
}
