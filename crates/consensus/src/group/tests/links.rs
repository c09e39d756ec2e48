//! Every set of links between five voters: the group decides exactly if one voter reaches a majority.

use futures_util::future::select_ok;
use holdfast_wire::command::Proposal;
use tokio::time::{Instant, sleep, timeout};

use super::*;
use crate::QuorumContact;

/// The ten pairs of five voters; bit `n` of a set says that pair `n` has its link.
const PAIRS: [(u64, u64); 10] =
    [(1, 2), (1, 3), (1, 4), (1, 5), (2, 3), (2, 4), (2, 5), (3, 4), (3, 5), (4, 5)];
/// Three elections, each after the lease of the leader before.
const BOUND: Duration = Duration::from_millis(3 * 600);

fn has_quorum(set: usize) -> bool {
    let links = |voter: u64| {
        let linked = PAIRS.iter().enumerate().filter(|(bit, _)| set >> bit & 1 == 1);
        linked.filter(|(_, (one, other))| *one == voter || *other == voter).count()
    };
    (1..=5).any(|voter| links(voter) >= 2)
}

/// Proposes at one voter again and again, until the group has decided.
async fn decided_at(group: &Group) -> Result<(), ()> {
    loop {
        let proposal =
            Proposal { request_id: None, actor: person(), command: declaration(1), digest: None };
        if group.propose_within(proposal, Duration::from_millis(100)).await.is_ok() {
            return Ok(());
        }
        sleep(Duration::from_millis(10)).await;
    }
}

/// Cuts the other links of a healthy group for each set in turn. Returns the number of sets with a quorum.
async fn try_sets(sets: impl Iterator<Item = usize>) -> usize {
    let cluster = Cluster::formed(5).await;
    let (mut decided, mut longest, mut wrong) = (0, Duration::ZERO, Vec::new());
    for set in sets {
        let leader = cluster.leader().await;
        let healed = timeout(10 * BOUND, decided_at(cluster.group(leader))).await;
        assert!(healed.is_ok(), "the group does not heal before set {set:010b}");
        cluster.agree().await;
        let cut = PAIRS.iter().enumerate().filter(|(bit, _)| set >> bit & 1 == 0);
        cut.for_each(|(_, (one, other))| cluster.net.part(*one, *other));
        // In half of the sets, a sender gets no error and waits in vain.
        if set.count_ones().is_multiple_of(2) {
            cluster.net.isolate_silently(&[]);
        }
        let (begun, asks) =
            (Instant::now(), (1..=5).map(|id| Box::pin(decided_at(cluster.group(id)))));
        let decides = timeout(BOUND, select_ok(asks)).await.is_ok();
        if decides != has_quorum(set) {
            wrong.push(format!("set {set:010b}, leader {leader}: decides is {decides}"));
        } else if decides {
            (decided, longest) = (decided + 1, longest.max(begun.elapsed()));
        }
        cluster.net.heal();
    }
    cluster.agree().await;
    assert!(wrong.is_empty(), "{wrong:#?}");
    println!("{decided} sets have a quorum, and the slowest decided after {longest:?}");
    decided
}

#[tokio::test(start_paused = true)]
async fn a_sample_of_link_sets_decides_exactly_with_a_quorum() {
    // No link; two pairs; a chain; a star around voter 5; a ring; and others.
    let named = [0, 0b00_1000_0001, 0b10_1001_0001, 0b11_0100_1000, 0b10_1001_1001];
    assert_eq!(try_sets(named.into_iter().chain((50..1024).step_by(139))).await, 11);
}

#[tokio::test(start_paused = true)]
#[ignore = "takes minutes; .ci/long runs it"]
async fn every_link_set_decides_exactly_with_a_quorum() {
    // Only the 26 sets in which no two links meet have none.
    assert_eq!(try_sets(0..1024).await, 1024 - 26);
}

#[tokio::test(start_paused = true)]
async fn an_isolated_leader_becomes_stale_while_the_others_stay_current() {
    let cluster = Cluster::formed(3).await;
    sleep(BOUND).await;
    let leader = cluster.leader().await;
    let others: Vec<u64> = (1..=3).filter(|id| *id != leader).collect();
    others.iter().for_each(|other| cluster.net.part(leader, *other));
    for _ in 0..200 {
        sleep(Duration::from_millis(50)).await;
        for other in &others {
            assert_eq!(cluster.group(*other).quorum_contact(), QuorumContact::Recent);
        }
    }
    assert_eq!(cluster.group(leader).quorum_contact(), QuorumContact::Lost);
    cluster.net.heal();
    sleep(5 * BOUND).await;
    assert_eq!(cluster.group(leader).quorum_contact(), QuorumContact::Recent);
}
