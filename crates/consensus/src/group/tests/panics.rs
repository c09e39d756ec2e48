//! Panics in the state machine stop the group and leave the state from before them.

use std::time::Duration;

use holdfast_core::State;
use tokio::time::{sleep, timeout};

use crate::state_machine::Stage;
use crate::testing::{FAILPOINT, person};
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
                assert!(group.relayed().borrow().zones.len() <= 30);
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
    assert_eq!(cluster.group(alone).relayed().borrow().zones.len(), 31);
}
