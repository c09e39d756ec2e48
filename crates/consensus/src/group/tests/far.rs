//! Members that are far apart, with a long log: new leaders, catching up, and handing over.

use holdfast_state::Rejection;
use openraft::Instant as _;
use openraft::async_runtime::WatchReceiver as _;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep};

use super::*;
use crate::raft_watch::RaftWatchExt as _;
use crate::testing_net::asked;

const ROUND_TRIP: Duration = Duration::from_millis(100);
/// The timers that agents choose at this round trip.
pub(super) const FAR: Timings = Timings::from_millis(250, 750, 1500);

/// Three members with 4,000 entries, and their leader. Without `hints`, a leader has to bisect after a conflict.
async fn far_apart(hints: bool) -> (Cluster, u64) {
    let cluster = Cluster::formed_with(3, FAR).await;
    let leader = cluster.leader().await;
    cluster.fill(leader, 40).await;
    cluster.agree().await;
    cluster.net.delay(ROUND_TRIP);
    if !hints {
        cluster.net.drop_hints();
    }
    (cluster, leader)
}

/// Waits until one of these members has won an election.
async fn elected(cluster: &Cluster, among: &[u64]) -> u64 {
    for _ in 0..10_000 {
        if let Some(id) = among.iter().find(|id| cluster.status(**id).role == RaftRole::Leader) {
            return *id;
        }
        sleep(Duration::from_millis(1)).await;
    }
    panic!("none of {among:?} is elected");
}

/// The round trips from an election to the first commit. No confirmation may be younger than a round trip.
async fn round_trips_to_commit(hints: bool) -> u128 {
    let (mut cluster, former) = far_apart(hints).await;
    // The follower that the next leader needs for its quorum lacks the last entries.
    cluster.net.isolate(&others(former)[..1]);
    cluster.declare(former, 1).await;
    cluster.declare(former, 2).await;
    let last = cluster.status(former).last_log_index;
    cluster.kill(former);
    cluster.net.heal();
    let leader = elected(&cluster, &others(former)).await;
    let (begun, mut metrics) =
        (Instant::now(), cluster.group(leader).raft().expect("it runs").metrics());
    loop {
        let now = metrics.read_and_update(Clone::clone);
        for (id, sent) in now.heartbeat.iter().flatten().filter(|(id, _)| **id != leader) {
            let age = sent.as_ref().map(|sent| (**sent).elapsed());
            assert!(age.is_none_or(|age| age >= ROUND_TRIP), "agent {id} cannot have answered");
        }
        if now.last_applied.is_some_and(|applied| applied.index > last) {
            return begun.elapsed().as_millis() / ROUND_TRIP.as_millis();
        }
        assert!(begun.elapsed() < Duration::from_secs(10), "nothing is committed");
        metrics.changed().await.expect("it runs");
    }
}

#[tokio::test(start_paused = true)]
#[ignore = "slow; .ci/long runs it"]
async fn a_new_leader_commits_within_four_round_trips_and_only_real_answers_confirm_it() {
    let (hinted, bisected) =
        (round_trips_to_commit(true).await, round_trips_to_commit(false).await);
    println!("{hinted} round trips, and {bisected} by bisection");
    assert!(hinted <= 4 && bisected >= 8, "{hinted} round trips, and {bisected} by bisection");
}

/// A leader dies with entries that nobody else has. It comes back busy, and is to lead again as soon as it is ready.
async fn hand_back(hints: bool) -> Option<Rejection> {
    let (mut cluster, former) = far_apart(hints).await;
    cluster.net.isolate(&[former]);
    assert!(propose(&cluster, former, ROUND_TRIP).await.is_err(), "it is alone");
    cluster.stop(former).await;
    cluster.net.heal();
    let leader = cluster.leader().await;
    cluster.fill(leader, 1).await;
    let (mut writers, group) = (JoinSet::new(), cluster.group(leader).clone());
    writers.spawn(async move {
        loop {
            // Those during the hand-over may fail.
            let _ = group.propose(None, person(), declaration(2)).await;
        }
    });
    cluster.net.slow_down(former, ROUND_TRIP / 2);
    cluster.start(former).await;
    cluster.wait_status(former, |status| status.quorum_ok).await;
    let lead = asked(1, MembershipChange::TransferLeadership(AgentId(former)));
    let outcome = cluster.group(leader).propose_within(lead, Duration::from_millis(5600)).await;
    let refusal = outcome.expect("an answer").result.err();
    drop(writers);
    assert_eq!(cluster.leader().await, if refusal.is_none() { former } else { leader });
    cluster.agree().await;
    refusal
}

#[tokio::test(start_paused = true)]
#[ignore = "slow; .ci/long runs it"]
async fn a_far_voter_that_has_just_returned_takes_over_under_steady_writes() {
    assert_eq!(hand_back(true).await, None);
    assert_eq!(hand_back(false).await, None, "a follower of an earlier release");
}

#[tokio::test(start_paused = true)]
async fn a_member_that_is_too_far_for_heartbeats_still_gets_the_log() {
    let cluster = Cluster::formed(3).await;
    let leader = cluster.leader().await;
    let (far, group) = (others(leader)[0], cluster.group(leader).clone());
    cluster.net.slow_down(far, ROUND_TRIP);
    let mut tasks = JoinSet::new();
    tasks.spawn(async move { group.keep_pace().await });
    let index = Some(cluster.declare(leader, 1).await.index);
    let has_it = |status: &GroupStatus| {
        status.members.iter().any(|one| one.id.0 == far && one.matched >= index)
    };
    cluster.wait_status(leader, has_it).await;
}
