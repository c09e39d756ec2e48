//! A leader that nobody can connect to: it leads over the connections that it opens itself, and hears no opinions.

use std::time::Duration;

use crate::cluster::{Cluster, Member};
use crate::{NEVER, address, serves, serving, version};

/// Longer than it takes to find out that most are silent, to hand over, and to be heard by the next leader.
const SETTLED: Duration = Duration::from_secs(20);

#[tokio::test(start_paused = true)]
async fn a_leader_that_hears_nobody_hands_over_so_that_failures_are_decided() {
    let cluster = serving(NEVER).await;
    let unheard = cluster.leader().expect("somebody leads").id;
    cluster.close(unheard);
    // What it is told of its successor does not reach it.
    let others = |c: &Cluster, are: fn(&Member) -> bool| {
        c.members.iter().filter(|member| member.id != unheard).filter(|member| are(member)).count()
    };
    cluster.until("another one leads", |c| others(c, Member::leads) == 1).await;
    cluster.endpoints.refuse(address(0));
    let moved = |c: &Cluster| others(c, |member| serves(member, 1)) == 2;
    cluster.until("the second pool is served", moved).await;
}

/// Without it the two others, one of which is gone, could not even take changes.
#[tokio::test(start_paused = true)]
#[ignore = "slow; .ci/long runs it"]
async fn a_leader_that_hears_nobody_stays_where_the_others_are_no_quorum() {
    let mut cluster = serving(NEVER).await;
    let unheard = cluster.leader().expect("somebody leads").id;
    let gone = cluster.members.iter().position(|member| member.id != unheard).expect("of three");
    cluster.stop(gone).await;
    cluster.close(unheard);
    let begun = tokio::time::Instant::now();
    while begun.elapsed() < SETTLED {
        let took = cluster.change(&version(begun.elapsed().as_millis() as u32)).await;
        assert!(took < Duration::from_secs(1), "changes waited for {took:?}");
        tokio::time::sleep(Duration::from_millis(500)).await;
    }
    assert_eq!(cluster.leader().expect("it goes on").id, unheard);
}
