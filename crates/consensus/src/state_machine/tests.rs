use std::io::{Read as _, Seek as _};

use holdfast_types::{RequestId, ServiceId};
use holdfast_watch::{ReceiverExt as _, WatchExt as _};
use openraft::EntryPayload;
use openraft::entry::RaftEntry as _;

use super::*;
use crate::log_store::MemoryDisk;
use crate::testing::{Records, log_id, mutation, normal};

fn machine() -> (StateMachine, Arc<Records>, MemoryDisk) {
    let (records, disk) = (Arc::new(Records::default()), MemoryDisk::default());
    let io = SnapshotIo::Memory(disk.clone());
    (StateMachine::new(GroupId(1), records.clone(), io), records, disk)
}

async fn apply(machine: &mut StateMachine, entries: Vec<RaftEntry>) -> Result<()> {
    let items = entries.into_iter().map(|entry| Ok((entry, None)));
    machine.apply(futures_util::stream::iter(items.collect::<Vec<_>>())).await
}

#[tokio::test]
async fn a_snapshot_restores_state_audit_head_and_place_in_the_log() {
    let (mut first, _, disk) = machine();
    let entries = (1..=20).map(|index| normal(1, index, &mutation(index))).collect();
    apply(&mut first, entries).await.expect("applies");
    first.get_snapshot_builder().await.build_snapshot().await.expect("builds");

    let records = Arc::new(Records::default());
    let mut second = StateMachine::new(GroupId(1), records.clone(), SnapshotIo::Memory(disk));
    let snapshot = second.get_current_snapshot().await.expect("loads").expect("is there");
    second.install_snapshot(&snapshot.meta, snapshot.snapshot).await.expect("installs");
    assert_eq!(second.fingerprint(), first.fingerprint());
    assert_eq!(records.resets(), vec![first.fingerprint().2]);
    assert_eq!(second.applied_state().await.expect("ok"), first.applied_state().await.expect("ok"));

    for machine in [&mut first, &mut second] {
        apply(machine, vec![normal(2, 21, &mutation(21))]).await.expect("applies");
    }
    assert_eq!(second.fingerprint(), first.fingerprint());
}

/// The replay at startup fills an empty store before any task of the agent runs.
#[tokio::test]
async fn the_audit_store_has_the_logic_version_before_any_record_or_snapshot() {
    let (mut first, records, disk) = machine();
    let mut raise = mutation(1);
    raise.actor = holdfast_state::Actor::system();
    raise.command = Command::RaiseLogicVersion { version: State::LOGIC_VERSION };
    apply(&mut first, vec![normal(1, 1, &raise)]).await.expect("applies");
    assert_eq!(records.versions(), [(State::LOGIC_VERSION, 0)]);
    first.get_snapshot_builder().await.build_snapshot().await.expect("builds");

    let records = Arc::new(Records::default());
    let mut second = StateMachine::new(GroupId(1), records.clone(), SnapshotIo::Memory(disk));
    let snapshot = second.get_current_snapshot().await.expect("loads").expect("is there");
    second.install_snapshot(&snapshot.meta, snapshot.snapshot).await.expect("installs");
    assert_eq!(records.versions(), [(State::LOGIC_VERSION, 0)]);
}

/// A large zone is applied for long. Heartbeats of Raft must not wait for whoever waits for that.
#[test]
fn who_waits_for_the_state_holds_up_no_other_task() {
    let (machine, _, _) = machine();
    let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(1).build();
    let runtime = runtime.expect("a runtime");
    let (started, is_waiting) = std::sync::mpsc::channel();
    let applying = machine.lock();
    let reader = machine.clone();
    let reads = runtime.spawn(async move {
        started.send(()).expect("the test waits");
        reader.members()
    });
    is_waiting.recv().expect("it starts");
    let (beats, heard) = std::sync::mpsc::channel();
    runtime.spawn(async move { beats.send(()) });
    let heard = heard.recv_timeout(Duration::from_secs(10));
    drop(applying);
    assert_eq!(heard, Ok(()));
    assert!(runtime.block_on(reads).expect("no panic").is_empty());
}

#[tokio::test(start_paused = true)]
async fn what_the_log_held_at_start_tells_nothing_of_when_it_was_agreed_on() {
    let (mut machine, _, _) = machine();
    machine.inherit(2);
    let entries = (1..=2).map(|index| normal(1, index, &mutation(index))).collect();
    apply(&mut machine, entries).await.expect("applies");
    assert_eq!(machine.witnessed(), None);
    apply(&mut machine, vec![normal(1, 3, &mutation(3))]).await.expect("applies");
    assert_eq!(machine.witnessed(), Some((mutation(3).at, Instant::now())));
}

#[tokio::test]
async fn an_entry_that_is_not_understood_stops_the_group_and_leaves_the_view() {
    let (mut machine, _, _) = machine();
    apply(&mut machine, vec![normal(1, 1, &mutation(1))]).await.expect("applies");
    let view = machine.view().current();
    let strange = RaftEntry::new(
        log_id(1, 3),
        EntryPayload::Normal(crate::types::Blob(Bytes::from_static(b"\xff"))),
    );
    let good = normal(1, 2, &mutation(2));
    assert!(apply(&mut machine, vec![good, strange]).await.is_err());

    let halted = machine.halted().current().expect("it says so");
    assert!(halted.contains("index 3"), "{halted}");
    assert_eq!(machine.applied_index(), 2, "what came before it is applied");
    assert_ne!(machine.view().current().audit, view.audit);
    let next = normal(1, 4, &mutation(4));
    assert!(apply(&mut machine, vec![next]).await.is_err(), "nothing is applied after it");
    assert_eq!(machine.applied_index(), 2);
}

#[tokio::test]
async fn a_group_that_only_follows_the_others_logs_no_error() {
    let log = Arc::new(tempfile::tempfile().expect("a file"));
    let subscriber = tracing_subscriber::fmt().with_writer(log.clone()).finish();
    let ((follows, _, _), (stops, _, _)) = (machine(), machine());
    tracing::subscriber::with_default(subscriber, || {
        follows.idle("it takes long to start".to_owned());
        stops.halt_for_now("its disk is full".to_owned());
    });
    let (mut file, mut text) = (&*log, String::new());
    file.rewind().expect("it is a file");
    file.read_to_string(&mut text).expect("it is text");
    assert!(!text.contains("long to start") && text.contains("disk is full"), "{text}");
    assert_eq!(follows.halted().current().as_deref(), Some("it takes long to start"));
    assert!(!follows.halted_for_good(), "it ends by itself");
}

#[tokio::test]
async fn whoever_is_answered_can_read_before_those_who_watch_are_woken() {
    let (mut machine, _, _) = machine();
    let (mut views, mut progress) = (machine.view(), machine.progress());
    let mut batch = Batch::default();
    machine.apply_entry(&normal(1, 1, &mutation(1)), &mut batch).expect("applies");
    machine.publish(batch).expect("publishes");
    assert_eq!((views.current().answers.index, progress.read(|progress| progress.applied)), (1, 1));
    let woken = (views.has_changed().unwrap(), progress.has_changed().unwrap());
    assert_eq!(woken, (false, false), "they would hold the answer up");

    apply(&mut machine, vec![normal(1, 2, &mutation(2))]).await.expect("applies");
    let woken = (views.has_changed().unwrap(), progress.has_changed().unwrap());
    assert_eq!(woken, (true, true));
    assert_eq!(views.current_and_update().answers.index, 2);
    assert_eq!(progress.read_and_update(|progress| progress.applied), 2);
}

#[tokio::test(start_paused = true)]
async fn a_slow_batch_is_published_between_its_entries_unless_the_log_held_them_at_start() {
    let quick = Duration::ZERO;
    for (inherited, each, expected) in [
        (0, LONGEST_UNPUBLISHED, [0, 0, 1, 2]),
        (0, quick, [0, 0, 0, 0]),
        (1, LONGEST_UNPUBLISHED, [0, 0, 0, 2]),
    ] {
        let (mut machine, _, _) = machine();
        machine.inherit(inherited);
        let (views, seen) = (&machine.view(), &Mutex::new(Vec::new()));
        let entries = futures_util::stream::iter(1..=4).then(|index| async move {
            seen.lock().push(views.current().answers.index);
            tokio::time::advance(each).await;
            Ok((normal(1, index, &mutation(index)), None))
        });
        machine.apply(Box::pin(entries)).await.expect("applies");
        assert_eq!(*seen.lock(), expected);
        assert_eq!(views.current().answers.index, 4);
    }
}

#[tokio::test]
async fn a_snapshot_waits_for_the_audit_to_be_durable() {
    let (mut machine, records, _) = machine();
    apply(&mut machine, vec![normal(1, 1, &mutation(1))]).await.expect("applies");
    records.set_durable(0);
    assert!(machine.try_create_snapshot_builder(false).await.is_none());
    records.set_durable(1);
    assert!(machine.try_create_snapshot_builder(false).await.is_some());
}

#[tokio::test]
async fn records_that_keep_coming_do_not_put_a_snapshot_off_for_ever() {
    let (mut machine, records, _) = machine();
    let mut covered = Vec::new();
    for index in 1..=4 {
        records.set_durable(index - 1);
        apply(&mut machine, vec![normal(1, index, &mutation(index))]).await.expect("applies");
        let builder = machine.try_create_snapshot_builder(false).await;
        covered.push(builder.map(|builder| builder.meta.last_log_id.map_or(0, |id| id.index)));
    }
    // The store is always one behind: what was due at 1 is taken at 2.
    assert_eq!(covered, [None, Some(1), None, Some(3)]);
}

#[test]
fn what_may_change_everything_is_applied_beside_other_tasks() {
    let note =
        holdfast_state::resources::revision::Note { reason: "x".into(), ..Default::default() };
    let settle = Command::SettleChange { id: RequestId(1), keep: false };
    let pause = Command::Pause { reason: "x".into(), lasting: Duration::from_secs(60) };
    let id: ServiceId = "shop".parse().expect("an id");
    let delete = Command::DeleteService { id, if_revision: None };
    for (command, expected) in [
        (settle, true),
        (pause, true),
        (Command::RaiseLogicVersion { version: 2 }, true),
        (Command::AdvanceTime, true),
        (delete.clone().noted(note), false),
        (delete, false),
        (Command::RecordHeartbeats { term: 1, beats: Vec::new() }, false),
    ] {
        assert_eq!(may_take_long(&command), expected, "{command:?}");
    }
}
