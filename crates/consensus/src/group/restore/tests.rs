//! An empty group continues a backup, whenever the power fails; the lost group stays out.

use std::time::Duration;

use holdfast_state::backup::restoration::{RestoreOrder, RestoredBackup};

use super::*;
use crate::config::{BootstrapMode, GroupConfig};
use crate::log_store::{MemoryDisk, SyncPolicy};
use crate::testing::person;
use crate::testing_net::{Cluster, member};

/// A group with three zones, and its backup.
async fn lost() -> (Cluster, Snapshot) {
    let cluster = Cluster::formed(3).await;
    let leader = cluster.leader().await;
    for number in 1..=3 {
        cluster.declare(leader, number).await;
    }
    let backup = cluster.group(leader).0.machine.copy().0.snapshot().clone();
    (cluster, backup)
}

async fn empty(members: u64) -> Cluster {
    let cluster = Cluster::formed(members).await;
    cluster.leader().await;
    cluster.agree().await;
    cluster
}

/// Stages a backup on every member, and returns its generation.
async fn stage(cluster: &Cluster, backup: &Snapshot) -> u64 {
    let RestorePlace { generation, at, index, term } = cluster.group(1).place_restore(backup);
    let told = RestoredBackup {
        generation,
        state_hash: "abc".into(),
        index: backup.index,
        agent: "a1".into(),
        known_until: backup.at,
        missing_records: 0,
        reason: String::new(),
    };
    let (actor, logic_version) = (person(), State::LOGIC_VERSION);
    let (pause, audit_after) = (None, holdfast_state::audit::chain::Head::EMPTY);
    let order = RestoreOrder { actor, at, index, logic_version, pause, audit_after, backup: told };
    for id in cluster.storages.keys() {
        let members = cluster.group(*id).members_to_restore().expect("it is empty");
        let (state, _) = State::from_backup(backup.clone(), &members, &order);
        cluster.group(*id).stage_restore(state.snapshot(), term, "abc".into()).await.expect("room");
    }
    generation
}

/// Cuts the power of a member once it has the order, and starts it again.
async fn renew(cluster: &mut Cluster, id: u64) {
    let renewal = cluster.group(id).renewal();
    let ordered = tokio::time::timeout(Duration::from_secs(10), renewal.cancelled()).await;
    ordered.expect("it gets the order");
    assert!(!cluster.group(id).is_dismissed(), "its DNS would answer SERVFAIL");
    cluster.kill(id);
    cluster.start(id).await;
}

#[tokio::test(start_paused = true)]
async fn one_order_restores_every_member_once_whenever_the_power_fails() {
    let (_, backup) = lost().await;
    for members in [1, 3, 5] {
        let mut cluster = empty(members).await;
        let generation = stage(&cluster, &backup).await;
        cluster.kill(members);
        cluster.start(members).await;
        cluster.leader().await;
        cluster.agree().await;
        assert!(cluster.view(members).zones.is_empty(), "what is only staged changes nothing");

        cluster.group(1).commit_restore(generation).expect("it is staged");
        for id in 1..=members {
            renew(&mut cluster, id).await;
        }
        let leader = cluster.leader().await;
        assert!(cluster.declare(leader, 4).await.index > backup.index + 1_000_000);
        cluster.group(1).commit_restore(generation).expect("a repetition is harmless");
        assert!(!cluster.group(1).renewal().is_cancelled());
        cluster.kill(1);
        cluster.start(1).await;
        cluster.leader().await;
        cluster.agree().await;
        for id in 1..=members {
            let view = cluster.view(id);
            assert_eq!((view.zones.len(), view.answers.generation), (4, generation));
            assert_eq!(cluster.group(id).restored(), Some((generation, "abc".into())));
        }
    }
}

#[tokio::test(start_paused = true)]
async fn wiped_members_of_a_restored_group_form_no_second_one_with_the_survivor() {
    let (_, backup) = lost().await;
    let mut cluster = empty(3).await;
    let generation = stage(&cluster, &backup).await;
    cluster.group(1).commit_restore(generation).expect("it is staged");
    for id in 1..=3 {
        renew(&mut cluster, id).await;
    }
    cluster.leader().await;
    cluster.agree().await;
    for id in [2, 1] {
        cluster.kill(id);
        cluster.storages.insert(id, Storage::Memory(MemoryDisk::default()));
        cluster.start(id).await;
    }
    let members = [3, 2, 1].map(member);
    let refused = cluster.group(1).initialize(&members).await.expect_err("there is a group");
    assert!(refused.to_string().contains("agent 3 belongs to an existing cluster"), "{refused}");
}

#[tokio::test(start_paused = true)]
async fn a_member_that_was_off_at_the_order_follows_when_it_is_back() {
    let (_, backup) = lost().await;
    let mut cluster = empty(3).await;
    let generation = stage(&cluster, &backup).await;
    cluster.kill(3);
    cluster.group(1).commit_restore(generation).expect("it is staged");
    for id in [1, 2] {
        renew(&mut cluster, id).await;
    }
    let leader = cluster.leader_among(&[1, 2]).await;
    cluster.declare(leader, 4).await;
    cluster.start(3).await;
    renew(&mut cluster, 3).await;
    cluster.wait_view(3, |view| view.zones.len() == 4).await;
}

#[tokio::test(start_paused = true)]
async fn nothing_is_ordered_that_is_not_staged_or_would_replace_a_declaration() {
    let (_, backup) = lost().await;
    let cluster = empty(3).await;
    let older = stage(&cluster, &backup).await;
    let generation = stage(&cluster, &backup).await;
    assert!(matches!(cluster.group(1).commit_restore(older), Err(RestoreError::NotStaged)));
    cluster.declare(1, 9).await;
    cluster.agree().await;
    assert!(matches!(cluster.group(1).commit_restore(generation), Err(RestoreError::NotEmpty(_))));
    assert!(!cluster.group(1).renewal().is_cancelled());
}

#[tokio::test(start_paused = true)]
async fn an_agent_of_the_lost_group_stops_when_it_meets_the_restored_one() {
    let (mut old, backup) = lost().await;
    old.stop(3).await;
    let mut cluster = empty(3).await;
    let generation = stage(&cluster, &backup).await;
    cluster.group(1).commit_restore(generation).expect("it is staged");
    for id in 1..=3 {
        renew(&mut cluster, id).await;
    }
    cluster.stop(3).await;
    cluster.storages.insert(3, old.storages[&3].clone());
    cluster.start(3).await;
    cluster.wait_status(3, |status| status.halted.is_some()).await;
    assert!(cluster.group(3).is_dismissed());
    let leader = cluster.leader_among(&[1, 2]).await;
    cluster.declare(leader, 4).await;
}

#[tokio::test(start_paused = true)]
async fn only_a_founder_restores_without_forming_a_group_first() {
    let (_, backup) = lost().await;
    let mut cluster = Cluster::new(1, SyncPolicy::Immediate);
    for bootstrap in [BootstrapMode::Static, BootstrapMode::Join] {
        let config = GroupConfig { bootstrap, ..cluster.config(1) };
        cluster.try_start(config).await.expect("it starts");
        assert!(cluster.group(1).members_to_restore().is_err(), "{bootstrap:?}");
        cluster.stop(1).await;
    }
    let config = GroupConfig { bootstrap: BootstrapMode::OnRequest, ..cluster.config(1) };
    cluster.try_start(config).await.expect("it starts");
    let generation = stage(&cluster, &backup).await;
    assert!(cluster.group(1).needs_join_or_restore(), "staging changes nothing");

    cluster.group(1).commit_restore(generation).expect("it is staged");
    renew(&mut cluster, 1).await;
    cluster.declare(cluster.leader().await, 4).await;
    cluster.wait_view(1, |view| view.zones.len() == 4).await;
}
