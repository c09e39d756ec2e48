//! A survivor goes on alone; whoever was left behind stays out; others join.

use std::collections::BTreeSet;
use std::task::Poll;
use std::time::Duration;

use holdfast_state::cluster::membership::MembershipChange;
use holdfast_state::log::event::Event;
use tokio::time::Instant;

use super::*;
use crate::testing::person;
use crate::testing_net::{Cluster, member};
use crate::{MemoryDisk, RaftRole, Storage};

fn order() -> RecoveryOrder {
    RecoveryOrder { request_id: None, actor: person(), reason: "flood".into(), lose_more: false }
}

/// The others of three.
fn others(of: u64) -> [u64; 2] {
    [of % 3 + 1, (of + 1) % 3 + 1]
}

/// Three agents with ten zones, of which the first to be returned is alone: the leader and another one died.
async fn bereaved() -> (Cluster, u64, [u64; 2]) {
    let mut cluster = Cluster::formed(3).await;
    let leader = cluster.leader().await;
    for number in 1..=10 {
        cluster.declare(leader, number).await;
    }
    cluster.agree().await;
    let [survivor, dead] = others(leader);
    for id in [leader, dead] {
        cluster.kill(id);
    }
    cluster.wait_status(survivor, |status| !status.quorum_ok).await;
    (cluster, survivor, [leader, dead])
}

/// Has the survivor go on alone. Only a group that has stopped needs a restart.
async fn recover(cluster: &mut Cluster, survivor: u64, order: RecoveryOrder) -> u64 {
    let group = cluster.group(survivor).clone();
    let has_stopped = cluster.status(survivor).role == RaftRole::Stopped;
    let generation = group.recover_alone(order).await.expect("nobody can go on but this one");
    assert_eq!(group.renewal().is_cancelled(), has_stopped);
    if has_stopped {
        cluster.stop(survivor).await;
        cluster.start(survivor).await;
    }
    cluster.wait_view(survivor, |view| view.answers.generation == generation).await;
    assert_eq!(cluster.leader_among(&[survivor]).await, survivor);
    generation
}

#[tokio::test(start_paused = true)]
async fn a_survivor_goes_on_alone_with_all_that_it_has() {
    let (mut cluster, survivor, dead) = bereaved().await;
    let records = cluster.nodes[&survivor].audit.seen();
    assert!(cluster.status(survivor).quorum_until.is_some(), "it had one once");
    let began = recover(&mut cluster, survivor, order()).await;
    assert!(began > 0);

    let status = cluster.status(survivor);
    let members: Vec<_> = status.members.iter().map(|one| (one.id.0, one.voter)).collect();
    assert_eq!((status.generation, members), (began, vec![(survivor, true)]));
    assert_eq!(cluster.view(survivor).answers.generation, began);
    assert_eq!(cluster.view(survivor).zones.len(), 10);
    cluster.declare(survivor, 11).await;

    // The chain goes on from the same records, and says who did it.
    let after = cluster.nodes[&survivor].audit.seen();
    assert_eq!(after[..records.len()], records);
    assert!(after.windows(2).all(|pair| pair[1].previous == pair[0].hash));
    let told = after.iter().find_map(|record| match &record.content.event {
        Event::GroupRecovered { generation, survivor, left_out, reason } => {
            assert_eq!(record.content.actor, person());
            Some((*generation, survivor.0, left_out.clone(), reason.clone()))
        }
        _ => None,
    });
    let (generation, who, left_out, reason) = told.expect("it is recorded");
    assert_eq!((generation, who, reason.as_str()), (began, survivor, "flood"));
    let left_out: BTreeSet<u64> = left_out.iter().map(|id| id.0).collect();
    assert_eq!(left_out, BTreeSet::from(dead));
}

#[tokio::test(start_paused = true)]
async fn whoever_was_left_behind_stays_out_and_says_so() {
    let (mut cluster, survivor, dead) = bereaved().await;
    let began = Generation(recover(&mut cluster, survivor, order()).await);
    cluster.declare(survivor, 11).await;
    let term = cluster.status(survivor).term;

    // Together they would be a quorum of the group that there was.
    for id in dead {
        cluster.start(id).await;
    }
    for id in dead {
        cluster.wait_status(id, |status| status.role == RaftRole::Stopped).await;
        let why = cluster.status(id).halted.expect("it says why");
        assert!(
            why.contains(&format!("generation {began}")) && why.contains("cluster add"),
            "{why}"
        );
        assert_eq!(cluster.view(id).zones.len(), 10, "it answers from what it last knew");
    }
    assert_eq!(cluster.status(survivor).term, term, "nobody listens to them");

    // They know it for good, also where nobody can tell them.
    for id in dead {
        cluster.stop(id).await;
    }
    cluster.kill(survivor);
    for id in dead {
        cluster.start(id).await;
    }
    for id in dead {
        cluster.wait_status(id, |status| status.role == RaftRole::Stopped).await;
        assert_eq!(cluster.view(id).zones.len(), 10);
    }
}

#[tokio::test(start_paused = true)]
async fn a_former_leader_does_not_carry_a_lease_expiry_into_the_recovered_group() {
    let mut cluster = Cluster::formed(3).await;
    let leader = cluster.leader().await;
    cluster.raise_rules(leader).await;
    others(leader).into_iter().for_each(|id| cluster.kill(id));
    cluster.wait_status(leader, |status| !status.quorum_ok).await;
    let group = cluster.group(leader).clone();
    let expire = || {
        let command = Command::ExpireLeases { grants: Vec::new() };
        group.propose(None, Actor::system(), command)
    };
    let (earlier, _) = tokio::join!(expire(), recover(&mut cluster, leader, order()));
    assert!(earlier.is_err(), "{earlier:?}");
    expire().await.expect("the recovered group decides");
}

#[tokio::test(start_paused = true)]
async fn a_restart_completes_a_recovery_that_is_interrupted_at_any_step() {
    for steps in 0.. {
        let (mut cluster, survivor, _) = bereaved().await;
        let group = cluster.group(survivor).clone();
        let mut recovering = Box::pin(group.recover_alone(order()));
        let mut left = steps;
        let is_done = std::future::poll_fn(|context| {
            let is_done = recovering.as_mut().poll(context).is_ready();
            left -= i32::from(group.0.link.generation.recovery().is_some());
            if is_done || left < 0 { Poll::Ready(is_done) } else { Poll::Pending }
        });
        if is_done.await {
            assert!(steps >= 2, "both appends were interrupted");
            return;
        }
        drop(recovering);
        assert!(group.renewal().is_cancelled());
        cluster.kill(survivor);
        cluster.start(survivor).await;
        cluster.declare(survivor, 11).await;
        let view = cluster.view(survivor);
        assert!(view.answers.generation > 0 && view.zones.len() == 11, "after {steps} steps");
    }
}

/// Has a new agent join the survivor's group, with a vote.
async fn join(cluster: &mut Cluster, survivor: u64, id: u64) {
    cluster.storages.insert(id, Storage::Memory(MemoryDisk::default()));
    cluster.start(id).await;
    let group = cluster.group(survivor);
    let directory = group.directory_of(&member(id), Duration::from_secs(5)).await;
    let joining = member(id).joining(directory.expect("it answers"));
    let add = MembershipChange::Add { id: AgentId(id), member: joining };
    cluster.change(survivor, 1000 + u128::from(id), add).await;
    let promote = MembershipChange::Promote(AgentId(id));
    cluster.change(survivor, 2000 + u128::from(id), promote).await;
    cluster.wait_view(id, |view| view.zones.len() == 10).await;
}

#[tokio::test(start_paused = true)]
async fn new_agents_join_the_group_that_went_on() {
    let (mut cluster, survivor, dead) = bereaved().await;
    let began = recover(&mut cluster, survivor, order()).await;
    for id in [4, 5] {
        join(&mut cluster, survivor, id).await;
    }
    // It is a group like any other: it outlives the loss of the survivor, and a restart.
    cluster.kill(survivor);
    let leader = cluster.leader_among(&[4, 5]).await;
    cluster.declare(leader, 11).await;
    // Those that were left behind know nobody but each other and the survivor, and would be a quorum.
    for id in dead {
        cluster.start(id).await;
    }
    for id in dead {
        cluster.wait_status(id, |status| status.role == RaftRole::Stopped).await;
        assert!(cluster.group(id).is_dismissed(), "others answer in its place");
    }
    cluster.kill(9 - leader);
    cluster.start(9 - leader).await;
    cluster.wait_view(9 - leader, |view| view.zones.len() == 11).await;
    assert_eq!(cluster.status(9 - leader).generation, began);
}

/// The old leader among them, which goes on asking whether it has a quorum again.
#[tokio::test(start_paused = true)]
async fn two_of_five_are_no_quorum_at_any_moment() {
    let mut cluster = Cluster::formed(5).await;
    let leader = cluster.leader().await;
    let rest: Vec<u64> = (1..=5).filter(|id| *id != leader).collect();
    for id in &rest[1..] {
        cluster.kill(*id);
    }
    for id in [leader, rest[0]] {
        cluster.wait_status(id, |status| !status.quorum_ok).await;
    }
    for _ in 0..500 {
        tokio::time::sleep(Duration::from_millis(20)).await;
        assert!(!cluster.status(rest[0]).quorum_ok && !cluster.status(leader).quorum_ok);
    }
}

/// Two operators, one on each side of a cut, who do not know of each other.
#[tokio::test(start_paused = true)]
#[ignore = "slow; .ci/long runs it"]
async fn of_two_recoveries_the_later_one_goes_on_where_they_meet() {
    let mut cluster = Cluster::formed(3).await;
    let leader = cluster.leader().await;
    for number in 1..=10 {
        cluster.declare(leader, number).await;
    }
    cluster.agree().await;
    let [one, other] = others(leader);
    cluster.kill(leader);
    let (early, late) = ([one, 4, 5], [other, 6, 7]);
    cluster.net.isolate(&early);
    for [survivor, first, second] in [early, late] {
        cluster.wait_status(survivor, |status| !status.quorum_ok).await;
        recover(&mut cluster, survivor, order()).await;
        for id in [first, second] {
            join(&mut cluster, survivor, id).await;
        }
    }
    // Both decide meanwhile, as nothing tells them apart from a group that is alone.
    cluster.declare(one, 11).await;
    cluster.declare(other, 12).await;

    cluster.net.heal();
    for id in early {
        cluster.wait_status(id, |status| status.role == RaftRole::Stopped).await;
        let why = cluster.status(id).halted.expect("it says why");
        let went_on = Generation(cluster.status(other).generation);
        assert!(why.contains(&format!("generation {went_on}")), "{why}");
    }
    tokio::time::sleep(Duration::from_mins(1)).await;
    for id in early {
        assert!(cluster.group(id).is_dismissed(), "agent {id} does not know that others answer");
    }
    let leader = cluster.leader_among(&late).await;
    cluster.declare(leader, 13).await;
    for id in late {
        cluster.wait_view(id, |view| view.zones.len() == 12).await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_group_that_can_go_on_is_not_recovered() {
    let mut cluster = Cluster::formed(3).await;
    let leader = cluster.leader().await;
    let refused = cluster.group(leader).recover_alone(order()).await;
    assert!(matches!(&refused, Err(RecoverError::Quorum(who)) if who.len() == 2), "{refused:?}");
    // Two of three go on as soon as they have elected a leader.
    cluster.kill(leader);
    let [one, other] = others(leader);
    let refused = cluster.group(one).recover_alone(order()).await;
    let named = format!("agent-{other}");
    assert!(matches!(&refused, Err(RecoverError::Quorum(who)) if *who == [named]), "{refused:?}");
    // Neither is one lost whose disk is full: it tries again.
    let Storage::Memory(disk) = &cluster.storages[&other] else { unreachable!("simulated") };
    disk.trouble(crate::DiskTrouble::Full);
    cluster.wait_status(other, |status| status.role == RaftRole::Stopped).await;
    let refused = cluster.group(one).recover_alone(order()).await;
    assert!(matches!(&refused, Err(RecoverError::Quorum(_))), "{refused:?}");
    assert_eq!(cluster.group(one).generation(), 0);
    assert!(!cluster.group(one).renewal().is_cancelled());
}

/// Two disks are put back to an older state while the third agent is off: together they agree on what the third does not know,
/// until it comes back and tells them what they have forgotten.
#[tokio::test(start_paused = true)]
async fn whoever_is_left_among_older_copies_goes_on_alone() {
    let mut cluster = Cluster::formed(3).await;
    let survivor = cluster.leader().await;
    let restored = others(survivor);
    let copies = restored.map(|id| match &cluster.storages[&id] {
        Storage::Memory(disk) => (id, disk.copy()),
        Storage::Directory(_) => unreachable!("simulated"),
    });
    cluster.declare(survivor, 1).await;
    for id in restored {
        cluster.stop(id).await;
        cluster.start(id).await;
    }
    cluster.leader().await;
    cluster.agree().await;
    for id in 1..=3 {
        cluster.kill(id);
    }
    for (id, copy) in copies {
        cluster.storages.insert(id, Storage::Memory(copy));
        cluster.start(id).await;
    }
    let leader = cluster.leader_among(&restored).await;
    cluster.declare(leader, 2).await;
    cluster.start(survivor).await;
    for id in restored {
        cluster.wait_status(id, |status| status.role == RaftRole::Stopped).await;
        let refused = cluster.group(id).recover_alone(order()).await;
        assert!(matches!(refused, Err(RecoverError::Stopped(_))), "{refused:?}");
    }
    recover(&mut cluster, survivor, order()).await;
    assert!(cluster.view(survivor).zones.contains_key(&crate::testing::zone_name(1)));
    cluster.declare(survivor, 3).await;
}

#[tokio::test(start_paused = true)]
async fn a_survivor_that_has_less_than_another_goes_on_only_if_told_so_in_words() {
    let mut cluster = Cluster::formed(5).await;
    let leader = cluster.leader().await;
    let rest: Vec<u64> = (1..=5).filter(|id| *id != leader).collect();
    let behind = rest[0];
    cluster.net.isolate(&[behind]);
    cluster.declare(leader, 1).await;
    for id in [leader, rest[1], rest[2]] {
        cluster.kill(id);
    }
    cluster.net.heal();
    let refused = cluster.group(behind).recover_alone(order()).await;
    let Err(RecoverError::More { name, theirs, own }) = refused else { panic!("{refused:?}") };
    assert_eq!(name, format!("agent-{}", rest[3]));
    assert!(theirs > Some(own), "{theirs:?} {own:?}");

    // The other one has more, and may; then this one is told that it is too late.
    let began = recover(&mut cluster, rest[3], order()).await;
    assert_eq!(cluster.view(rest[3]).zones.len(), 1);
    let late = RecoveryOrder { lose_more: true, ..order() };
    let refused = cluster.group(behind).recover_alone(late).await;
    let Err(RecoverError::Recovered { generation, .. }) = refused else { panic!("{refused:?}") };
    assert_eq!(generation, began);
}

#[tokio::test(start_paused = true)]
async fn one_that_was_left_behind_goes_on_only_where_the_others_are_lost() {
    let (mut cluster, survivor, [left_behind, _]) = bereaved().await;
    let first = recover(&mut cluster, survivor, order()).await;
    cluster.start(left_behind).await;
    cluster.wait_status(left_behind, |status| status.role == RaftRole::Stopped).await;
    cluster.kill(survivor);
    // Agents that joined the survivor may be well, and this one cannot know them.
    let refused = cluster.group(left_behind).recover_alone(order()).await;
    assert!(matches!(refused, Err(RecoverError::LeftBehind(by)) if by == first), "{refused:?}");
    let in_words = RecoveryOrder { lose_more: true, ..order() };
    let second = recover(&mut cluster, left_behind, in_words).await;
    assert!(second > first);
    cluster.declare(left_behind, 11).await;
}

#[tokio::test(start_paused = true)]
async fn a_recovery_that_was_ordered_happens_though_the_power_fails() {
    let (mut cluster, survivor, _) = bereaved().await;
    let began = cluster.group(survivor).recover_alone(order()).await.expect("it may");
    cluster.kill(survivor);
    let begun = Instant::now();
    cluster.start(survivor).await;
    cluster.leader_among(&[survivor]).await;
    assert!(begun.elapsed() < Duration::from_secs(5));
    let (generation, last) = (cluster.status(survivor).generation, cluster.status(survivor).term);
    assert_eq!((generation, cluster.view(survivor).zones.len()), (began, 10));
    cluster.kill(survivor);
    cluster.start(survivor).await;
    cluster.leader_among(&[survivor]).await;
    assert_eq!(cluster.status(survivor).generation, began, "once");
    assert!(cluster.status(survivor).term > last);
    let recorded = cluster.nodes[&survivor].audit.seen();
    let recovered = recorded
        .iter()
        .filter(|record| matches!(record.content.event, Event::GroupRecovered { .. }));
    assert_eq!(recovered.count(), 1);
}

/// Starts an agent at another address, and tells the group.
async fn move_to(cluster: &mut Cluster, moved: u64, address: &str) {
    cluster.kill(moved);
    let rest = others(moved);
    let leader = cluster.leader_among(&rest).await;
    cluster.net.move_to(moved, address);
    cluster.start(moved).await;
    let number = cluster.view(leader).zones.len() as u64 + 1;
    cluster.declare(leader, number).await;
    assert!((cluster.view(moved).zones.len() as u64) < number, "it is not reached where it was");

    let (id, peer_address) = (AgentId(moved), Some(address.to_owned()));
    let update = MembershipChange::Update { id, peer_address, api_address: None };
    for request in [number, 1000 + number] {
        cluster.change(leader, 5000 + u128::from(request), update.clone()).await;
    }
    cluster.wait_view(moved, |view| view.zones.len() as u64 == number).await;
    for id in 1..=3 {
        let updated = |status: &crate::GroupStatus| {
            let known = status.members.iter().find(|one| one.id == AgentId(moved));
            known.is_some_and(|one| {
                one.address == address && one.api_address == member(moved).api_address
            })
        };
        cluster.wait_status(id, updated).await;
    }
}

#[tokio::test(start_paused = true)]
async fn an_agent_that_moves_is_reached_again_the_leader_too() {
    let mut cluster = Cluster::formed(3).await;
    let leader = cluster.leader().await;
    let rules = Command::RaiseLogicVersion { version: holdfast_state::State::LOGIC_VERSION };
    let raised = cluster.group(leader).propose(None, Actor::system(), rules).await;
    assert!(raised.is_ok_and(|outcome| outcome.result.is_ok()));
    move_to(&mut cluster, others(leader)[0], "10.0.0.98:7000").await;
    move_to(&mut cluster, leader, "10.0.0.99:7000").await;
    cluster.agree().await;
}
