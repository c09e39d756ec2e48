//! Starts and restarts: what an agent keeps, whom it answers, and when it refuses to start.

use super::*;

#[tokio::test(start_paused = true)]
async fn a_log_that_is_not_understood_starts_halted_with_what_it_could_apply() {
    let mut cluster = Cluster::formed(3).await;
    let leader = cluster.leader().await;
    cluster.declare(leader, 1).await;
    cluster.agree().await;
    let halted = others(leader)[0];
    cluster.stop(halted).await;
    let Storage::Memory(disk) = cluster.storages[&halted].clone() else {
        unreachable!("simulated")
    };
    let mut log = LogStore::open(Arc::new(disk.open())).expect("opens");
    let last = log.get_log_state().await.expect("readable").last_log_id.expect("it has entries");
    let id = LogId { index: last.index + 1, ..last };
    let strange = EntryPayload::Normal(Blob(Bytes::from_static(b"of a later version")));
    log.append([RaftEntry::new(id, strange)], IOFlushed::noop()).await.expect("accepted");
    log.save_committed(Some(id)).await.expect("accepted");

    cluster.start(halted).await;
    let status = cluster.status(halted);
    assert_eq!(status.role, RaftRole::Stopped);
    let why = status.halted.expect("it says so");
    assert!(why.contains(&format!("index {}", id.index)), "{why}");
    assert_eq!(cluster.view(halted).zones.len(), 1);
    let refused = cluster.group(halted).propose(None, person(), declaration(2)).await;
    assert_eq!(refused, Err(ProposeError::Stopped(why)));
}

/// What was acknowledged may be in the log alone after a power cut, and nobody may be there yet who tells.
#[tokio::test(start_paused = true)]
async fn names_at_the_end_of_the_log_are_known_before_the_group_tells() {
    let mut cluster = Cluster::formed(3).await;
    let leader = cluster.leader().await;
    cluster.agree().await;
    let member = others(leader)[0];
    cluster.stop(member).await;
    let Storage::Memory(disk) = cluster.storages[&member].clone() else {
        unreachable!("simulated")
    };
    let mut log = LogStore::open(Arc::new(disk.open())).expect("opens");
    let last = log.get_log_state().await.expect("readable").last_log_id.expect("it has entries");
    let Command::ApplyZone { mut zone, if_revision } = declaration(1) else {
        unreachable!("it declares a zone")
    };
    let name = zone.name.child("new").expect("a name");
    let data = RecordData::A([192, 0, 2, 1].into());
    zone.records.push(Record { name: name.clone(), ttl: Duration::from_secs(60), data });
    let command = Command::ApplyZone { zone, if_revision };
    let entry =
        Entry { at: Timestamp(1), request_id: None, actor: person(), command, digest: None };
    let blob = Blob(holdfast_wire::entry::encode(&entry).into());
    let id = LogId { index: last.index + 1, ..last };
    let entry = RaftEntry::new(id, EntryPayload::Normal(blob));
    log.append([entry], IOFlushed::noop()).await.expect("accepted");

    cluster.net.deafen(member);
    cluster.start(member).await;
    assert_eq!(cluster.group(member).names_ahead(), BTreeSet::from([name]));
    assert_eq!(cluster.group(leader).names_ahead(), BTreeSet::new());
}

#[tokio::test(start_paused = true)]
async fn whoever_is_not_known_as_a_member_asks_until_its_patience_ends() {
    let mut cluster = Cluster::formed(3).await;
    let leader = cluster.leader().await;
    cluster.storages.insert(4, Storage::Memory(MemoryDisk::default()));
    cluster.start(4).await;
    let joining = member(4).joining(cluster.group(4).directory());
    let add = MembershipChange::Add { id: AgentId(4), member: joining };
    cluster.change(leader, 1, add).await;
    cluster.wait_status(4, |status| status.leader == Some(AgentId(leader))).await;
    cluster.change(leader, 2, MembershipChange::Remove(AgentId(4))).await;
    cluster.wait_status(leader, |status| status.members.len() == 3).await;

    let (begun, patience) = (Instant::now(), Duration::from_millis(300));
    let denied = propose(&cluster, 4, patience).await;
    let Err(ProposeError::Invalid(why)) = denied else { panic!("{denied:?}") };
    assert!(why.contains("not known here as a member"), "{why}");
    assert!(begun.elapsed() >= patience, "given up after {:?}", begun.elapsed());
}

#[tokio::test(start_paused = true)]
async fn a_wiped_agent_does_not_start_under_its_old_number() {
    let mut cluster = Cluster::formed(3).await;
    let leader = cluster.leader().await;
    cluster.declare(leader, 1).await;
    let wiped = others(leader)[0];
    cluster.kill(wiped);
    cluster.storages.insert(wiped, Storage::Memory(MemoryDisk::default()));
    let mut config = cluster.config(wiped);
    config.peers = (1..=3).map(member).collect();
    let refused = cluster.try_start(config).await.expect_err("it is refused");
    assert!(
        matches!(refused, StartError::Wiped { agent, .. } if agent == AgentId(wiped)),
        "{refused}"
    );
    assert!(refused.to_string().contains("holdfast cluster remove"), "{refused}");

    // Where it asks nobody, the others do not listen to it and it does not listen to them.
    cluster.start(wiped).await;
    for number in 2..=5 {
        cluster.declare(leader, number).await;
    }
    tokio::time::sleep(Duration::from_secs(2)).await;
    assert_eq!((cluster.status(wiped).last_log_index, cluster.status(wiped).term), (0, 0));
    assert_eq!(cluster.leader_among(&[leader]).await, leader);
}

#[tokio::test(start_paused = true)]
async fn another_agents_directory_is_refused() {
    let mut cluster = Cluster::formed(3).await;
    cluster.leader().await;
    cluster.kill(2);
    let foreign = cluster.storages[&2].clone();
    cluster.storages.insert(4, foreign);
    let refused = cluster.try_start(cluster.config(4)).await.expect_err("it is refused");
    assert!(matches!(refused, StartError::WrongDirectory { .. }), "{refused}");
}

fn ask(group: &Group, kind: MessageKind) -> Message {
    Message {
        cluster: "test".to_owned(),
        generation: 0,
        group: group.id(),
        from: AgentId(9),
        to: group.0.config.me.id,
        kind,
        body: Bytes::new(),
    }
}

#[tokio::test(start_paused = true)]
async fn a_restarted_agent_holds_still_until_its_promises_are_void() {
    let mut cluster = Cluster::formed(3).await;
    let leader = cluster.leader().await;
    let restarted = others(leader)[0];
    cluster.kill(restarted);
    cluster.start(restarted).await;
    let group = cluster.group(restarted).clone();
    for kind in [MessageKind::Vote, MessageKind::PreVote, MessageKind::AppendEntries] {
        let refusal = group
            .handle(&certified(AgentId(9)), ask(&group, kind))
            .await
            .expect_err("it holds still");
        assert_eq!(refusal.reason, RefusalReason::StartingUp);
    }
    assert!(
        group.handle(&certified(AgentId(9)), ask(&group, IDENTIFY)).await.is_ok(),
        "who it is, it says at once"
    );
    tokio::time::sleep(group.0.config.timings.hold()).await;
    let refusal = group
        .handle(&certified(AgentId(9)), ask(&group, MessageKind::Vote))
        .await
        .expect_err("an empty body");
    assert_eq!(refusal.reason, RefusalReason::Malformed);
    cluster.declare(restarted, 1).await;
}

#[tokio::test(start_paused = true)]
async fn messages_for_somebody_else_are_refused() {
    let cluster = Cluster::formed(3).await;
    let group = cluster.group(1).clone();
    let good = Message { from: AgentId(3), ..ask(&group, IDENTIFY) };
    let cases = [
        (Message { cluster: "other".to_owned(), ..good.clone() }, RefusalReason::WrongCluster),
        (Message { to: AgentId(2), ..good.clone() }, RefusalReason::WrongNode),
        (Message { generation: 1, ..good.clone() }, RefusalReason::OldGeneration { present: 0 }),
        (Message { group: GroupId(2), ..good.clone() }, RefusalReason::UnknownGroup),
        (Message { kind: MessageKind(999), ..good.clone() }, RefusalReason::UnknownKind),
    ];
    for (message, reason) in cases {
        assert_eq!(
            group.handle(&certified(AgentId(3)), message).await.expect_err("refused").reason,
            reason
        );
    }
    assert!(group.handle(&certified(AgentId(3)), good).await.is_ok());
}

#[tokio::test(start_paused = true)]
async fn what_was_acknowledged_survives_a_crash_of_all_with_slow_disks() {
    let mut cluster = Cluster::new(3, SyncPolicy::After(Duration::from_millis(3)));
    cluster.form().await;
    let mut outcomes = BTreeMap::new();
    for round in 0..3_u64 {
        cluster.leader().await;
        for number in round * 10 + 1..=round * 10 + 10 {
            outcomes.insert(number, cluster.declare(number % 3 + 1, number).await);
        }
        (1..=3).for_each(|id| cluster.kill(id));
        for id in 1..=3 {
            cluster.start(id).await;
        }
    }
    let leader = cluster.leader().await;
    assert_eq!(cluster.view(leader).zones.len(), outcomes.len());
    for (number, outcome) in outcomes {
        assert_eq!(cluster.declare(leader, number).await, outcome);
    }
    cluster.agree().await;
}

#[tokio::test(start_paused = true)]
async fn a_halted_group_says_why_and_keeps_its_view() {
    let cluster = Cluster::formed(3).await;
    let leader = cluster.leader().await;
    cluster.declare(leader, 1).await;
    let halted = others(leader)[0];
    cluster.wait_view(halted, |view| view.zones.len() == 1).await;
    cluster.group(halted).halt("the audit chains differ");
    cluster.wait_status(halted, |status| status.role == RaftRole::Stopped).await;
    assert_eq!(cluster.status(halted).halted.as_deref(), Some("the audit chains differ"));
    let refused = cluster.group(halted).propose(None, person(), declaration(2)).await;
    assert_eq!(refused, Err(ProposeError::Stopped("the audit chains differ".to_owned())));
    assert_eq!(cluster.view(halted).zones.len(), 1);
    cluster.declare(leader, 2).await;
}

/// Real files, real time: nothing here is simulated but the wire.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_restart_from_disk_gives_the_same_state_and_audit_head() {
    let directory = tempfile::tempdir().expect("a directory");
    let mut cluster = Cluster::new(3, SyncPolicy::Immediate).with_snapshots_every(20);
    for id in 1..=3 {
        cluster.storages.insert(id, Storage::Directory(directory.path().join(id.to_string())));
    }
    cluster.form().await;
    let leader = cluster.leader().await;
    for number in 1..=50 {
        cluster.declare(leader, number).await;
    }
    cluster.agree().await;
    let follower = others(leader)[0];
    cluster.wait_status(follower, |status| status.snapshot_index > 0).await;
    cluster.net.isolate(&[follower]);
    let before = cluster.group(follower).state_hash();
    cluster.stop(follower).await;
    cluster.start(follower).await;
    assert_eq!(cluster.group(follower).state_hash(), before);
    assert_eq!(cluster.view(follower).zones.len(), 50, "and shows it without a quorum");

    cluster.stop(follower).await;
    let path = directory.path().join(follower.to_string());
    std::fs::remove_file(path.join("log.redb")).expect("it is there");
    let refused = cluster.try_start(cluster.config(follower)).await.expect_err("it is refused");
    assert!(matches!(refused, StartError::LogLost { .. }), "{refused}");
}
