//! Agents in several regions: roles, where the leader stays, round trips, and wrong clocks.

use std::sync::atomic::Ordering;
use std::time::Duration;

use holdfast_failover::quorum::Verdict;
use holdfast_state::cluster::agent_roles::AgentRoles;
use holdfast_state::cluster::membership::MembershipChange;
use holdfast_state::log::event::Event;
use holdfast_state::recovery::run::{RunOf, RunRequest};
use holdfast_state::{Command, Rejection};
use holdfast_types::{AgentId, RegionName, Timestamp};
use holdfast_watch::WatchExt as _;
use tokio::time::{Instant, sleep};

use crate::cluster::{Cluster, Member, Seat};
use crate::{NEVER, address, member, serve, serves, shop};

const REGIONS: [&str; 3] = ["eu", "us", "ap"];
/// Longer than a leader waits before it leaves any place, and then pauses.
const SETTLED: Duration = Duration::from_secs(45);

async fn serving(seats: &[Seat], round_trip_ms: u64) -> Cluster {
    serve(Cluster::placed(seats, Duration::from_millis(round_trip_ms), NEVER).await).await
}

fn roles(names: &[&str]) -> AgentRoles {
    AgentRoles::from_names(names).expect("they are roles")
}

async fn let_lead(cluster: &Cluster, id: u64) {
    let leader = cluster.leader().expect("somebody leads");
    if leader.id != AgentId(id) {
        leader.agent.group.yield_to(AgentId(id)).await;
    }
    cluster.until("it leads", |c| member(c, AgentId(id)).leads()).await;
}

async fn assert_leader_stays(cluster: &Cluster) {
    let term = || cluster.members[0].agent.group.status().read(|status| status.term);
    let before = term();
    sleep(SETTLED).await;
    assert_eq!(term(), before, "leadership has moved");
}

#[tokio::test(start_paused = true)]
#[ignore = "slow; .ci/long runs it"]
async fn voters_that_do_not_probe_leave_verdicts_to_two_probers_that_never_vote() {
    let voter = |region| Seat { roles: roles(&["voter"]), ..Seat::voter(region) };
    let prober = |region| Seat { roles: roles(&["prober"]), votes: false, ..Seat::voter(region) };
    let cluster = serving(&[REGIONS.map(voter), REGIONS.map(prober)].concat(), 0).await;
    let promote = Command::RequestMembership(MembershipChange::Promote(AgentId(4)));
    let refused = cluster.leader().expect("somebody leads").propose(promote).await;
    assert_eq!(refused.expect("it is decided").result, Err(Rejection::no_voter(AgentId(4))));

    cluster.vanish(AgentId(6));
    cluster.members[4].is_blind.store(true, Ordering::Relaxed);
    sleep(Duration::from_secs(5)).await;
    cluster.endpoints.refuse(address(0));
    sleep(Duration::from_secs(10)).await;
    assert!(serves(&cluster.members[0], 0), "one observer has decided alone");
    cluster.members[4].is_blind.store(false, Ordering::Relaxed);
    cluster.until("two observers decide", |c| serves(&c.members[0], 1)).await;
}

#[tokio::test(start_paused = true)]
#[ignore = "slow; .ci/long runs it"]
async fn a_witness_does_not_stay_leader() {
    let witness = Seat { roles: AgentRoles::WITNESS, ..Seat::voter("ap") };
    let cluster = serving(&[Seat::voter("eu"), Seat::voter("us"), witness], 100).await;
    let_lead(&cluster, 3).await;
    cluster.until("another one leads", |c| c.members[..2].iter().any(Member::leads)).await;
    assert_leader_stays(&cluster).await;
    let keeps_timers = |one: &Member| !one.agent.group.renewal().is_cancelled();
    assert!(cluster.members.iter().all(keeps_timers), "the defaults suit this round trip");
}

#[tokio::test(start_paused = true)]
#[ignore = "slow; .ci/long runs it"]
async fn a_leader_leaves_a_region_that_doubts_itself_unless_all_do() {
    let cluster = serving(&REGIONS.map(Seat::voter), 0).await;
    let_lead(&cluster, 1).await;
    cluster.members.iter().for_each(|one| one.is_blind.store(true, Ordering::Relaxed));
    assert_leader_stays(&cluster).await;
    cluster.members[2].is_blind.store(false, Ordering::Relaxed);
    cluster.until("the one that sees leads", |c| c.members[2].leads()).await;
}

#[tokio::test(start_paused = true)]
#[ignore = "slow; .ci/long runs it"]
async fn a_leader_leaves_an_evacuated_region() {
    let cluster = serving(&REGIONS.map(Seat::voter), 0).await;
    let (mut service, region) = (shop(1), RegionName::new("eu").expect("a label"));
    service.pools[0].region = Some(region.clone());
    cluster.change(&Command::ApplyService { service, if_revision: None }).await;
    let_lead(&cluster, 1).await;
    assert_leader_stays(&cluster).await;
    let of = RunOf::Region { region, to: None, back: false, wave_size: None };
    let run = RunRequest { of, reason: "flood".into(), ungraceful: false, override_rules: vec![] };
    let started = cluster.members[0].propose(Command::StartRun(run)).await;
    started.expect("it is decided").result.expect("it starts");
    cluster.until("another one leads", |c| c.members[1..].iter().any(Member::leads)).await;
}

/// The time from the death of the leader's region, with its endpoint, to the failover.
async fn loss_of_the_leaders_region() -> Duration {
    let cluster = serving(&REGIONS.map(Seat::voter), 100).await;
    let_lead(&cluster, 1).await;
    sleep(Duration::from_secs(3)).await;
    let died = Instant::now();
    cluster.vanish(AgentId(1));
    cluster.endpoints.refuse(address(0));
    cluster.until("the failover", |c| c.members[1..].iter().any(|one| serves(one, 1))).await;
    let took = died.elapsed();
    for member in cluster.members {
        member.agent.stop().await;
    }
    took
}

#[tokio::test(start_paused = true)]
#[allow(clippy::print_stderr, reason = "with --nocapture it gives the figures of the manual")]
#[ignore = "slow; .ci/long runs it"]
async fn a_region_that_dies_with_the_leader_is_left_within_five_seconds() {
    let mut times = Vec::new();
    for seed in 1..=12 {
        times.push(holdfast_consensus::with_seed(seed, loss_of_the_leaders_region()).await);
    }
    times.sort_unstable();
    eprintln!("{times:?}");
    assert!(times.iter().all(|took| *took <= Duration::from_secs(5)), "{times:?}");
}

#[tokio::test(start_paused = true)]
#[ignore = "slow; .ci/long runs it"]
async fn clocks_five_seconds_off_are_measured_and_change_no_order_and_no_downtime() {
    let seats =
        [("eu", 5), ("us", 0), ("ap", -5)].map(|(at, skew)| Seat { skew, ..Seat::voter(at) });
    let cluster = serving(&seats, 40).await;
    let mut failed = Vec::new();
    for (leader, pool) in [(1, Some(0)), (3, Some(1)), (2, None)] {
        let_lead(&cluster, leader).await;
        failed.extend(pool.map(|_| cluster.true_time()));
        pool.into_iter().for_each(|pool| cluster.endpoints.refuse(address(pool)));
        sleep(Duration::from_secs(10)).await;
    }
    for (one, seat) in cluster.members.iter().zip(seats) {
        let offset = one.agent.group.pace().clock_offset_ms;
        assert!(offset.abs_diff(seat.skew * 1000) < 50, "{offset} ms of {}", seat.region);
    }
    cluster.until_chains_agree().await;
    let records = cluster.members[0].agent.audit.read(1..=u64::MAX, usize::MAX).expect("it reads");
    assert!(records.is_sorted_by_key(|one| one.content.at), "a stamp goes back");
    assert!(records.is_sorted_by_key(|one| one.content.index));
    let downs = records.iter().map(|one| &one.content);
    let downs =
        downs.filter(|it| matches!(it.event, Event::VerdictChanged { to: Verdict::Down, .. }));
    let dated: Vec<_> = downs.filter_map(|it| it.first_probe(Timestamp(0))).collect();
    assert_eq!(dated.len(), failed.len());
    for (dated, failed) in dated.into_iter().zip(failed) {
        // One interval of the check, beside the wrong clock.
        assert!(dated.0.abs_diff(failed.0) <= 6000, "{dated} for {failed}");
    }
}
