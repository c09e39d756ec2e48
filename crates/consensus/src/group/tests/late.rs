//! A leader whose messages arrive, and are answered too late: its link is nearly shut.

use tokio::time::Instant;

use super::far::FAR;
use super::*;

const TIMEOUT: Duration = FAR.election_max;

/// Leaves the leader with an entry that it sends again and again.
async fn leave_open(cluster: &Cluster, leader: u64) {
    let proposal = cluster.group(leader).propose(None, person(), declaration(1));
    tokio::time::timeout(TIMEOUT / 2, proposal).await.expect_err("no answer comes");
}

#[tokio::test(start_paused = true)]
async fn a_leader_that_is_heard_and_has_no_quorum_is_replaced() {
    for (members, late) in [(3, TIMEOUT * 4 / 3), (3, TIMEOUT * 10), (5, TIMEOUT * 4 / 3)] {
        let cluster = Cluster::formed_with(members, FAR).await;
        let leader = cluster.leader().await;
        let began = Instant::now();
        cluster.net.keep_waiting(leader, late);
        leave_open(&cluster, leader).await;
        let rest: Vec<u64> = (1..=members).filter(|id| *id != leader).collect();
        cluster.declare(cluster.leader_among(&rest).await, 2).await;
        assert!(began.elapsed() < TIMEOUT * 4, "{members}, {late:?}: {:?}", began.elapsed());
    }
}

#[tokio::test(start_paused = true)]
async fn a_leader_that_hears_nobody_is_replaced_although_it_repeats_an_entry() {
    let cluster = Cluster::formed_with(3, FAR).await;
    let leader = cluster.leader().await;
    let began = Instant::now();
    cluster.net.deafen(leader);
    leave_open(&cluster, leader).await;
    cluster.leader_among(&[leader % 3 + 1, (leader + 1) % 3 + 1]).await;
    assert!(began.elapsed() < TIMEOUT * 4, "{:?}", began.elapsed());
}

#[tokio::test(start_paused = true)]
async fn a_leader_that_nobody_replaced_finds_its_quorum_again() {
    let cluster = Cluster::formed_with(5, FAR).await;
    let leader = cluster.leader().await;
    (1..=5).for_each(|id| cluster.group(id).stand_for_election(false));
    for halves in 4..12 {
        cluster.net.isolate(&[leader]);
        leave_open(&cluster, leader).await;
        tokio::time::sleep(TIMEOUT * halves / 2).await;
        assert!(!cluster.status(leader).quorum_ok);
        cluster.net.heal();
        let healed = Instant::now();
        cluster.wait_status(leader, |status| status.quorum_ok).await;
        assert!(healed.elapsed() < TIMEOUT * 4, "{halves}: {:?}", healed.elapsed());
        cluster.declare(leader, 2).await;
    }
}
