//! Members that live stay in a recovered group, with nothing that it lacks.

use std::time::Duration;

use holdfast_state::cluster::membership::MembershipChange;
use holdfast_types::AgentId;

use crate::testing::{person, zone_name};
use crate::testing_net::{Cluster, member};
use crate::{MemoryDisk, RaftRole, RecoveryOrder, Storage};

const LEARNER: u64 = 6;

/// Five voters and a learner with one zone. Returns the voters, the leader first.
async fn formed() -> (Cluster, [u64; 5]) {
    let mut cluster = Cluster::formed(5).await;
    let leader = cluster.leader().await;
    cluster.raise_rules(leader).await;
    cluster.storages.insert(LEARNER, Storage::Memory(MemoryDisk::default()));
    cluster.start(LEARNER).await;
    let learner = member(LEARNER);
    let directory = cluster.group(leader).directory_of(&learner, Duration::from_secs(5)).await;
    let member = learner.joining(directory.expect("it answers"));
    cluster.change(leader, 100, MembershipChange::Add { id: AgentId(LEARNER), member }).await;
    cluster.declare(leader, 1).await;
    cluster.agree().await;
    (cluster, [0, 1, 2, 3, 4].map(|step| (leader + step - 1) % 5 + 1))
}

/// Orders the recovery, and returns its generation.
async fn order(cluster: &Cluster, survivor: u64, lose_more: bool) -> u64 {
    cluster.wait_status(survivor, |status| !status.quorum_ok).await;
    let order =
        RecoveryOrder { request_id: None, actor: person(), reason: String::new(), lose_more };
    cluster.group(survivor).recover_alone(order).await.expect("most are lost")
}

async fn recover(cluster: &Cluster, survivor: u64, lose_more: bool) -> u64 {
    let generation = order(cluster, survivor, lose_more).await;
    cluster.wait_view(survivor, |view| view.answers.generation == generation).await;
    cluster.leader_among(&[survivor]).await;
    generation
}

/// Starts a member again when it asks for that, as its agent does.
async fn renew(cluster: &mut Cluster, id: u64) {
    let renewal = cluster.group(id).renewal();
    tokio::time::timeout(Duration::from_secs(30), renewal.cancelled()).await.expect("it asks");
    cluster.kill(id);
    cluster.start(id).await;
}

#[tokio::test(start_paused = true)]
async fn living_members_run_on_and_the_old_majority_stays_out() {
    let (mut cluster, [leader, second, third, survivor, voter]) = formed().await;
    let lost = [leader, second, third];
    lost.into_iter().for_each(|id| cluster.kill(id));
    let generation = recover(&cluster, survivor, false).await;
    cluster.declare(survivor, 2).await;
    for id in [voter, LEARNER] {
        cluster.wait_view(id, |view| view.zones.len() == 2).await;
        let group = cluster.group(id);
        assert_eq!(group.generation(), generation);
        assert!(!group.is_dismissed() && !group.renewal().is_cancelled(), "agent {id}");
    }
    assert_eq!(cluster.view(LEARNER).voters.len(), 1);
    cluster.change(survivor, 101, MembershipChange::Promote(AgentId(voter))).await;
    cluster.kill(LEARNER);
    cluster.start(LEARNER).await;
    cluster.declare(voter, 3).await;
    cluster.agree().await;

    for id in lost {
        cluster.start(id).await;
    }
    for id in lost {
        cluster.wait_status(id, |status| status.role == RaftRole::Stopped).await;
        assert!(cluster.group(id).is_dismissed() && cluster.group(id).generation() == 0);
    }
}

#[tokio::test(start_paused = true)]
async fn an_old_majority_that_reaches_no_new_member_stops_when_it_hears_of_them() {
    let (cluster, [leader, second, third, survivor, _]) = formed().await;
    let lost = [leader, second, third];
    cluster.net.isolate(&lost);
    let generation = recover(&cluster, survivor, true).await;
    cluster.group(leader).hear_of(0);
    cluster.declare(leader, 2).await;
    cluster.group(leader).hear_of(generation);
    cluster.wait_status(second, |status| !status.quorum_ok).await;
    cluster.wait_status(leader, |status| status.role == RaftRole::Stopped).await;
}

#[tokio::test(start_paused = true)]
async fn a_member_with_entries_that_the_survivor_lacks_gives_them_up() {
    let (mut cluster, [leader, second, third, survivor, voter]) = formed().await;
    cluster.net.isolate(&[survivor]);
    for number in 2..=20 {
        cluster.declare(leader, number).await;
    }
    for id in [voter, LEARNER] {
        cluster.wait_view(id, |view| view.zones.len() == 20).await;
    }
    [leader, second, third].into_iter().for_each(|id| cluster.kill(id));
    cluster.net.heal();
    recover(&cluster, survivor, true).await;
    for id in [voter, LEARNER] {
        renew(&mut cluster, id).await;
    }
    cluster.declare(survivor, 21).await;
    for id in [voter, LEARNER] {
        cluster.wait_view(id, |view| view.zones.contains_key(&zone_name(21))).await;
        assert_eq!(cluster.view(id).zones.len(), 2, "agent {id}");
        cluster.kill(id);
        cluster.start(id).await;
    }
    cluster.declare(survivor, 22).await;
    cluster.agree().await;
}

#[tokio::test(start_paused = true)]
async fn a_learner_recovers_the_group_without_a_restart() {
    let (mut cluster, voters) = formed().await;
    voters.into_iter().for_each(|id| cluster.kill(id));
    recover(&cluster, LEARNER, false).await;
    cluster.declare(LEARNER, 2).await;
    assert!(!cluster.group(LEARNER).renewal().is_cancelled());
}

/// The old voters were only cut off, and decide with the learner at places that the recovered log has filled too.
#[tokio::test(start_paused = true)]
async fn a_kept_member_that_went_on_with_the_old_majority_gives_that_up() {
    let (mut cluster, [leader, second, third, survivor, voter]) = formed().await;
    cluster.kill(voter);
    let lost = [leader, second, third];
    cluster.net.isolate(&lost);
    order(&cluster, survivor, false).await;
    cluster.kill(survivor);
    cluster.net.heal();
    cluster.declare(leader, 2).await;
    cluster.wait_view(LEARNER, |view| view.zones.len() == 2).await;
    lost.into_iter().for_each(|id| cluster.kill(id));
    cluster.net.part(LEARNER, survivor);
    cluster.start(survivor).await;
    for number in 3..=12 {
        cluster.declare(survivor, number).await;
    }
    cluster.net.heal();
    renew(&mut cluster, LEARNER).await;
    cluster.wait_view(LEARNER, |view| view.zones.len() == 11).await;
    assert!(!cluster.view(LEARNER).zones.contains_key(&zone_name(2)));
    cluster.agree().await;
}

#[tokio::test(start_paused = true)]
async fn a_kept_member_that_stopped_for_lack_of_an_answer_follows_later() {
    let (mut cluster, [leader, second, third, survivor, voter]) = formed().await;
    [leader, second, third, voter].into_iter().for_each(|id| cluster.kill(id));
    let generation = order(&cluster, survivor, false).await;
    cluster.kill(survivor);
    cluster.group(LEARNER).0.link.hear_generation(generation);
    assert!(!cluster.group(LEARNER).is_dismissed(), "its DNS goes on while it asks");
    cluster.wait_status(LEARNER, |status| status.role == RaftRole::Stopped).await;
    cluster.start(survivor).await;
    renew(&mut cluster, LEARNER).await;
    cluster.declare(survivor, 2).await;
    cluster.wait_view(LEARNER, |view| view.zones.len() == 2).await;
}
