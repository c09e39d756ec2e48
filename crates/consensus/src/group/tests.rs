//! Groups of three and more in one process, on simulated disks and a paused clock.

mod far;
mod late;
mod links;
mod panics;
mod proposals;
mod starts;
mod time;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use bytes::Bytes;
use holdfast_state::cluster::membership::MembershipChange;
use holdfast_state::{Command, Entry};
use holdfast_types::spec::{Record, RecordData, SettingsChange};
use holdfast_types::{AgentId, RequestId, Timestamp};
use holdfast_wire::peer::{Message, MessageKind, RefusalReason};
use openraft::EntryPayload;
use openraft::entry::RaftEntry as _;
use openraft::storage::{IOFlushed, RaftLogStorage as _};

use super::*;
use crate::config::{Storage, Timings};
use crate::error::StartError;
use crate::log_store::{MemoryDisk, SyncPolicy};
use crate::network::IDENTIFY;
use crate::testing::{person, zone_name};
use crate::testing_net::{Cluster, certified, declaration, member};
use crate::types::{Blob, LogId, RaftEntry};

fn others(of: u64) -> Vec<u64> {
    (1..=3).filter(|id| *id != of).collect()
}

/// A command of a person under a number of its own, with this patience.
async fn propose(cluster: &Cluster, at: u64, patience: Duration) -> Result<Outcome, ProposeError> {
    let proposal = Proposal {
        request_id: Some(RequestId(77)),
        actor: person(),
        command: declaration(77),
        digest: None,
    };
    cluster.group(at).propose_within(proposal, patience).await
}

#[tokio::test(start_paused = true)]
async fn members_with_slow_disks_keep_a_leader() {
    let slow = SyncPolicy::After(Duration::from_millis(700));
    let mut cluster = Cluster::new(3, slow);
    cluster.form().await;
    let leader = cluster.leader().await;
    let term = cluster.status(leader).term;
    for number in 1..=20 {
        cluster.declare(leader, number).await;
    }
    assert_eq!(cluster.status(leader).term, term, "nobody stands for election meanwhile");
    // A lost one is replaced as well.
    cluster.kill(leader);
    cluster.leader().await;
}

/// A message that is lost costs less than a disk that is as slow as any may be.
#[tokio::test(start_paused = true)]
async fn entries_that_are_lost_are_soon_sent_again() {
    let cluster = Cluster::formed(3).await;
    let leader = cluster.leader().await;
    cluster.agree().await;
    let lags = others(leader)[0];
    cluster.net.lose_entries(lags);
    let begun = Instant::now();
    cluster.declare(leader, 1).await;
    cluster.wait_view(lags, |view| view.zones.len() == 1).await;
    assert!(begun.elapsed() < Timings::REGION.election_max, "it took {:?}", begun.elapsed());
}

#[tokio::test(start_paused = true)]
async fn one_slow_disk_among_fast_ones_keeps_up() {
    let mut cluster = Cluster::new(3, SyncPolicy::Immediate);
    let slow = MemoryDisk::new(SyncPolicy::After(Duration::from_millis(250)));
    cluster.storages.insert(3, Storage::Memory(slow));
    cluster.form().await;
    for number in 1..=20 {
        let leader = cluster.leader().await;
        cluster.declare(leader, number).await;
    }
    cluster.wait_view(3, |view| view.zones.len() == 20).await;
    cluster.agree().await;
}

#[tokio::test(start_paused = true)]
async fn any_agent_takes_a_command_and_all_agree() {
    let cluster = Cluster::formed(3).await;
    let leader = cluster.leader().await;
    for (number, at) in (1..=9).zip([1, 2, 3].into_iter().cycle()) {
        let outcome = cluster.declare(at, number).await;
        assert!(outcome.result.is_ok(), "{outcome:?}");
    }
    for id in 1..=3 {
        cluster.wait_view(id, |view| view.zones.len() == 9).await;
    }
    cluster.agree().await;
    let chains: Vec<_> = cluster.nodes.values().map(|node| node.audit.seen()).collect();
    assert!(chains[0].len() >= 9 && chains.windows(2).all(|pair| pair[0] == pair[1]));
    let status = cluster.status(leader);
    assert_eq!((status.leader, status.members.len()), (Some(AgentId(leader)), 3));
    assert!(status.members.iter().all(|member| member.voter && member.matched.is_some()));
    assert!(status.quorum_ok && status.applied <= status.committed);
}

#[tokio::test(start_paused = true)]
async fn a_killed_leader_is_replaced_and_catches_up_when_it_returns() {
    let mut cluster = Cluster::formed(3).await;
    let first = cluster.leader().await;
    cluster.declare(first, 1).await;
    cluster.kill(first);
    let second = cluster.leader_among(&others(first)).await;
    cluster.declare(second, 2).await;
    cluster.start(first).await;
    cluster.wait_view(first, |view| view.zones.len() == 2).await;
    cluster.agree().await;
}

#[tokio::test(start_paused = true)]
async fn a_minority_refuses_changes_and_reads_and_keeps_its_view() {
    let cluster = Cluster::formed(3).await;
    let cut_off = cluster.leader().await;
    cluster.declare(cut_off, 1).await;
    let before = cluster.view(cut_off);
    cluster.net.isolate(&[cut_off]);

    let refused =
        cluster.group(cut_off).propose(Some(RequestId(2)), person(), declaration(2)).await;
    let text = refused.expect_err("no quorum").to_string();
    assert!(text.contains(&format!("agent {cut_off}")), "{text}");
    let read = cluster.group(cut_off).read_index().await;
    assert!(matches!(read, Err(ReadError::Unavailable(_))), "{read:?}");
    cluster.wait_status(cut_off, |status| !status.quorum_ok).await;
    assert_eq!(cluster.view(cut_off).zones, before.zones);

    let second = cluster.leader_among(&others(cut_off)).await;
    cluster.declare(second, 3).await;
    cluster.net.heal();
    cluster.wait_view(cut_off, |view| view.zones.contains_key(&zone_name(3))).await;
    cluster.agree().await;
    // Whatever became of the command of the minority, asking again settles it, once.
    cluster.declare(cut_off, 2).await;
    cluster.wait_view(second, |view| view.zones.len() == 3).await;
}

#[tokio::test(start_paused = true)]
async fn a_leader_that_hears_nobody_falls_silent_and_is_replaced() {
    let cluster = Cluster::formed(3).await;
    let deaf = cluster.leader().await;
    cluster.declare(deaf, 1).await;
    // Its heartbeats still arrive everywhere: without check-quorum nobody would ever stand for election.
    cluster.net.deafen(deaf);
    cluster.wait_status(deaf, |status| !status.quorum_ok).await;
    let second = cluster.leader_among(&others(deaf)).await;
    cluster.declare(second, 2).await;
    cluster.net.heal();
    cluster.wait_view(deaf, |view| view.zones.len() == 2).await;
    cluster.agree().await;
}

/// The same seed gives the same elections at the same times, another seed others.
#[test]
fn a_seed_fixes_the_whole_run() {
    let run = |seed| {
        let runtime = tokio::runtime::Builder::new_current_thread()
            .enable_time()
            .start_paused(true)
            .build()
            .expect("a runtime");
        runtime.block_on(crate::with_seed(seed, async {
            let begun = Instant::now();
            let mut cluster = Cluster::formed(3).await;
            let mut trace = Vec::new();
            for number in 1..=4 {
                let leader = cluster.leader().await;
                let outcome = cluster.declare(leader, number).await;
                trace.push((leader, outcome.index, cluster.status(leader).term, begun.elapsed()));
                cluster.kill(leader);
                cluster.start(leader).await;
            }
            trace
        }))
    };
    assert_eq!(run(1), run(1));
    assert_ne!(run(1), run(2));
}

#[tokio::test(start_paused = true)]
async fn a_read_from_a_follower_sees_every_earlier_write() {
    let cluster = Cluster::formed(3).await;
    let leader = cluster.leader().await;
    for (number, at) in (1..=6).zip(others(leader).into_iter().cycle()) {
        cluster.declare(leader, number).await;
        let index = cluster.group(at).read_index().await.expect("readable");
        assert!(cluster.group(at).audit_head().0 >= index);
        assert!(cluster.view(at).zones.contains_key(&zone_name(number)), "agent {at}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_new_learner_gets_a_snapshot_though_one_is_lost_and_can_be_promoted_and_removed() {
    let mut cluster = Cluster::new(3, SyncPolicy::Immediate).with_snapshots_every(20);
    cluster.form().await;
    let leader = cluster.leader().await;
    for number in 1..=100 {
        cluster.declare(leader, number).await;
    }
    cluster.wait_status(leader, |status| status.snapshot_index > 60).await;
    cluster.storages.insert(4, Storage::Memory(MemoryDisk::default()));
    cluster.start(4).await;
    let follower = others(leader)[0];
    let joining = member(4).joining(cluster.group(4).directory());
    let add = MembershipChange::Add { id: AgentId(4), member: joining };
    cluster.net.lose_a_snapshot();
    let asked = Instant::now();
    cluster.change(follower, 1001, add).await;
    cluster.wait_view(4, |view| view.zones.len() == 100).await;
    assert!(cluster.net.snapshots() > 1, "the log does not reach back far enough");
    assert!(asked.elapsed() < Duration::from_secs(3), "it took {:?}", asked.elapsed());
    assert!(!cluster.nodes[&4].audit.resets().is_empty(), "the audit knows where its chain begins");
    cluster.agree().await;

    let voter = |cluster: &Cluster| {
        let status = cluster.status(4);
        status.members.iter().find(|member| member.id == AgentId(4)).map(|member| member.voter)
    };
    assert_eq!(voter(&cluster), Some(false));
    cluster.change(follower, 1002, MembershipChange::Promote(AgentId(4))).await;
    cluster.wait_status(4, |status| status.role == RaftRole::Follower).await;
    cluster.change(4, 1003, MembershipChange::TransferLeadership(AgentId(4))).await;
    assert_eq!(cluster.leader().await, 4);
    cluster.change(4, 1004, MembershipChange::Remove(AgentId(leader))).await;
    cluster
        .wait_status(4, |status| status.members.iter().all(|member| member.id.0 != leader))
        .await;
    cluster.declare(follower, 101).await;
}

#[tokio::test(start_paused = true)]
async fn a_leader_that_stops_hands_over_first() {
    let mut cluster = Cluster::formed(3).await;
    let first = cluster.leader().await;
    cluster.declare(first, 1).await;
    let term = cluster.status(first).term;
    cluster.stop(first).await;
    let second = cluster.leader_among(&others(first)).await;
    assert_eq!(cluster.status(second).term, term + 1, "one election, called by the leader itself");
}
