use super::*;
use crate::testing_net::Cluster;

fn sample(took: Duration) -> Sample {
    Sample { at: Instant::now(), took, ahead_ms: None, stall: Duration::ZERO }
}

/// The better heartbeat in milliseconds, of a group whose shortest is 50 ms.
fn better_ms(now: u64, members: &[(bool, Option<u64>)]) -> Option<u128> {
    let members: Vec<_> = members.iter().map(|(votes, trip)| (*votes, trip.map(ms))).collect();
    better(ms(50), ms(now), &members).map(|step| step.as_millis())
}

#[test]
fn the_slowest_voter_sets_the_step_and_a_learner_only_the_second() {
    for (trip, voter, learner) in [
        (33, None, None),
        (34, Some(250), Some(250)),
        (166, Some(250), Some(250)),
        (167, Some(500), Some(250)),
        (1900, Some(1000), Some(250)),
    ] {
        assert_eq!(better_ms(50, &[(true, Some(1)), (true, Some(trip))]), voter, "{trip}");
        assert_eq!(better_ms(50, &[(true, None), (false, Some(trip))]), learner, "{trip}");
    }
}

#[test]
fn faster_timers_need_twice_the_room_and_every_member() {
    assert_eq!(better_ms(500, &[(true, Some(160))]), None, "near the edge it would flap");
    assert_eq!(better_ms(500, &[(true, Some(80))]), Some(250));
    assert_eq!(better_ms(500, &[(true, Some(80)), (true, None)]), None, "the far one is off");
    assert_eq!(better(ms(250), ms(250), &[(true, Some(ms(1)))]), None, "never below the default");
}

#[tokio::test(start_paused = true)]
async fn one_fast_answer_in_ten_outweighs_load() {
    let samples = Samples::default();
    let add = |took| samples.add(AgentId(2), sample(took));
    let counted = || samples.fastest(SAMPLES).get(&AgentId(2)).map(|sample| sample.took);
    add(ms(1));
    assert_eq!(counted(), None, "one is too few");
    (1..SAMPLES).for_each(|_| add(ms(900)));
    assert_eq!(counted(), Some(ms(1)));
    add(ms(900));
    assert_eq!(counted(), Some(ms(900)));
    tokio::time::advance(FRESH * 2).await;
    assert_eq!(counted(), None);
}

/// Starts a member whose timers follow the round trip, and again whenever it asks for that.
async fn renew(cluster: &mut Cluster, id: u64) {
    cluster.stop(id).await;
    let config = GroupConfig { shortest_heartbeat: Some(STEPS[0]), ..cluster.config(id) };
    cluster.try_start(config).await.expect("it starts");
    let (group, stop) = (cluster.group(id).clone(), cluster.group(id).0.stop.clone());
    drop(tokio::spawn(async move { stop.run_until_cancelled(group.keep_pace()).await }));
}

/// Lets time pass as agents do, and returns the number of restarts and the heartbeats after it.
async fn live(cluster: &mut Cluster, time: Duration) -> (usize, [u128; 3]) {
    let (until, mut restarts) = (Instant::now() + time, 0);
    while Instant::now() < until {
        tokio::time::sleep(ms(500)).await;
        for id in 1..=3 {
            if cluster.group(id).renewal().is_cancelled() {
                renew(cluster, id).await;
                restarts += 1;
            }
        }
    }
    (restarts, [1, 2, 3].map(|id| cluster.group(id).pace().timings.heartbeat.as_millis()))
}

#[tokio::test(start_paused = true)]
#[ignore = "slow; .ci/long runs it"]
async fn a_group_whose_members_drift_apart_slows_down_once_and_decides_again() {
    let mut cluster = Cluster::formed(3).await;
    cluster.leader().await;
    for id in 1..=3 {
        renew(&mut cluster, id).await;
    }
    assert_eq!(live(&mut cluster, ms(20_000)).await, (0, [50; 3]));
    cluster.net.delay(ms(200));
    assert_eq!(live(&mut cluster, ms(10_000)).await, (0, [50; 3]), "it may pass");
    assert_eq!(live(&mut cluster, ms(60_000)).await, (3, [500; 3]));
    let pace = cluster.group(1).pace();
    assert_eq!((pace.distance, pace.election_timeout(ms(300))), (ms(200), ms(3000)));
    let leader = cluster.leader().await;
    assert!(cluster.declare(leader, 1).await.result.is_ok());
    cluster.net.delay(ms(60));
    assert_eq!(live(&mut cluster, CALM).await, (0, [500; 3]));
    assert_eq!(live(&mut cluster, ms(60_000)).await, (3, [250; 3]));
}

#[tokio::test(start_paused = true)]
async fn voters_without_a_quorum_do_not_wait_for_each_other() {
    let mut cluster = Cluster::formed(3).await;
    cluster.leader().await;
    for id in 1..=3 {
        renew(&mut cluster, id).await;
    }
    live(&mut cluster, ms(5_000)).await;
    cluster.net.delay(ms(700));
    let begun = Instant::now();
    assert_eq!(live(&mut cluster, ms(32_000)).await, (3, [1000; 3]));
    let leader = cluster.leader().await;
    assert!(cluster.declare(leader, 1).await.result.is_ok());
    assert!(begun.elapsed() < ms(60_000), "{:?}", begun.elapsed());
}

#[tokio::test(start_paused = true)]
async fn load_that_lets_some_answers_through_changes_no_timers() {
    let mut cluster = Cluster::formed(3).await;
    cluster.leader().await;
    cluster.stop(1).await;
    let config = GroupConfig { shortest_heartbeat: Some(STEPS[0]), ..cluster.config(1) };
    cluster.try_start(config).await.expect("it starts");
    cluster.leader().await;
    let group = cluster.group(1).clone();
    group.status().wait_for(|status| status.members.len() == 3).await.expect("it runs");
    let others = group.partners();
    let slow = sample(ms(43));
    for (lifts, is_distance) in [(true, false), (false, true)] {
        cluster.net.delay(ms(43));
        for member in &others {
            (0..SAMPLES).for_each(|_| group.0.samples.add(member.id, slow));
        }
        assert_eq!(group.better_heartbeat(&others), Some(ms(250)));
        let load = async {
            tokio::time::sleep(ms(1200)).await;
            cluster.net.delay(if lifts { Duration::ZERO } else { ms(43) });
            tokio::time::sleep(ms(30)).await;
            cluster.net.delay(ms(43));
        };
        let (stays, ()) = tokio::join!(group.stays_slow(&others, ms(250)), load);
        assert_eq!(stays, is_distance);
    }
}

#[tokio::test(start_paused = true)]
async fn a_stalled_host_keeps_its_timers_only_while_it_has_a_quorum() {
    let starve = async {
        tokio::time::sleep(ms(510)).await;
        tokio::time::advance(ms(100)).await;
    };
    let (stall, ()) = tokio::join!(measure_longest_stall(), starve);
    let idle = measure_longest_stall().await;

    let mut cluster = Cluster::formed(3).await;
    let leader = cluster.leader().await;
    let group = cluster.group(leader).clone();
    group.status().wait_for(|status| status.members.len() == 3).await.expect("it runs");
    let others = group.partners();
    let slow = [&others[0]];
    group.0.samples.add(others[0].id, sample(ms(52)));
    assert!(group.is_tolerable_stall(&slow, stall).await, "{stall:?}");
    assert!(!group.is_tolerable_stall(&slow, idle).await, "{idle:?}");

    for id in (1..=3).filter(|id| *id != leader) {
        cluster.stop(id).await;
    }
    tokio::time::sleep(ms(2000)).await;
    assert!(!group.is_tolerable_stall(&slow, stall).await);
}

#[tokio::test(start_paused = true)]
async fn a_late_wake_up_is_a_stall_for_ten_rounds_and_a_long_round_is_none() {
    let stalls = SchedulingStalls::default();
    let deadline = Instant::now() + ms(20);
    let starve = async {
        tokio::time::sleep(ms(10)).await;
        tokio::time::advance(ms(100)).await;
    };
    tokio::join!(stalls.sleep_and_record_stall(deadline), starve);
    for _ in 0..SAMPLES {
        assert!(stalls.longest_ms() >= 90);
        stalls.sleep_and_record_stall(deadline).await;
    }
    assert_eq!(stalls.longest_ms(), 0);
}

#[tokio::test(start_paused = true)]
async fn a_stalled_peer_changes_no_timers_but_does_not_hide_a_distant_one() {
    let cluster = Cluster::formed(3).await;
    let leader = cluster.leader().await;
    let group = cluster.group(leader).clone();
    group.status().wait_for(|status| status.members.len() == 3).await.expect("it runs");
    let others = group.partners();
    let stalled = &others[0];
    let distant = &others[1];
    cluster.group(stalled.id.0).0.stalls.0.lock().push_front(ms(90));
    for member in &others {
        let reply = group.sample(member).await.expect("it responds");
        group.0.samples.add(member.id, Sample { took: ms(52), ..reply });
    }
    assert!(group.is_tolerable_stall(&[stalled], Duration::ZERO).await);
    assert!(!group.is_tolerable_stall(&[stalled, distant], Duration::ZERO).await);
}

#[test]
fn no_two_voters_and_no_two_agents_of_a_region_change_at_once() {
    let member = |(id, (region, voter)): (u64, (&str, bool))| MemberStatus {
        id: AgentId(id),
        name: format!("a{id}"),
        region: region.into(),
        address: String::new(),
        api_address: String::new(),
        voter,
        matched: None,
        acknowledged_ago: None,
    };
    let placed = [("eu", false), ("eu", true), ("us", true), ("eu", false), ("us", false)];
    let members: Vec<MemberStatus> = (1..).zip(placed).map(member).collect();
    let turns = |quorum| [1, 2, 3, 4, 5].map(|id| turns_before(AgentId(id), &members, quorum));
    assert_eq!(turns(true), [2, 0, 1, 3, 2]);
    assert_eq!(turns(false), [1, 0, 0, 2, 1], "regions keep their own groups");
    assert_eq!(turn_at(ms(1000)), ms(13_000), "longer than the hold of 7 s");
}
