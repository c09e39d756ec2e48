//! Power is cut at every single write and sync of a scripted run, and the store is opened again.
//!
//! After each cut the store must hold the state after all acknowledged steps, or that plus the whole step that was
//! under way: nothing acknowledged is lost, nothing is torn. The disk below forgets what was not synced; in the
//! second mode it keeps an arbitrary part of it instead, half of the last write included, as a real disk may.
//!
//! Nor may what is left look like an older copy to a leader that remembers what was acknowledged.

use std::sync::atomic::{AtomicBool, Ordering};

use holdfast_types::{AgentId, BootId};
use openraft::entry::RaftEntry as _;
use openraft::storage::{IOFlushed, RaftLogReader as _, RaftLogStorage as _};
use openraft::type_config::TypeConfigExt as _;
use openraft::vote::RaftLeaderId as _;
use redb::{BackendError, Database, StorageBackend};

use super::engine::Engine;
use super::journal::Journal;
use super::rescue::Named;
use super::*;
use crate::promises::{Promise, Promises};
use crate::testing::{log_id, vote};

#[derive(Debug, Clone, Copy, PartialEq)]
enum Loss {
    /// Everything since the last sync is lost.
    Whole,
    /// An arbitrary part of it survives.
    Part,
}

/// The database and the journal.
const FILES: usize = 2;
/// The length of the journal: some steps do not fit, and others fill it.
const JOURNAL_BYTES: u64 = 16 << 12;

#[derive(Debug)]
struct Device {
    durable: [Vec<u8>; FILES],
    current: [Vec<u8>; FILES],
    /// File, offset and bytes.
    unsynced: Vec<(usize, u64, Vec<u8>)>,
    /// Operations until the power is cut.
    left: Option<usize>,
    operations: usize,
    loss: Loss,
    seed: u64,
}

/// A disk, and one of its files.
#[derive(Debug, Clone)]
struct Disk(Arc<Mutex<Device>>, usize);

impl Disk {
    fn new(loss: Loss) -> Self {
        let device = Device {
            durable: Default::default(),
            current: Default::default(),
            unsynced: Vec::new(),
            left: None,
            operations: 0,
            loss,
            seed: 1,
        };
        Self(Arc::new(Mutex::new(device)), 0)
    }

    fn journal(&self) -> Self {
        Self(self.0.clone(), 1)
    }

    fn device(&self) -> MutexGuard<'_, Device> {
        self.0.lock()
    }

    /// The disk as it is found when the power is back.
    fn after_the_cut(&self) -> Self {
        let device = self.device();
        let disk = Self::new(device.loss);
        disk.device().durable.clone_from(&device.durable);
        disk.device().current.clone_from(&device.durable);
        disk
    }
}

impl Device {
    fn coin(&mut self) -> bool {
        self.seed = self
            .seed
            .wrapping_mul(6_364_136_223_846_793_005)
            .wrapping_add(1_442_695_040_888_963_407);
        self.seed >> 63 == 1
    }

    /// Counts an operation; at the last one the power goes.
    fn step(&mut self, write: Option<(usize, u64, &[u8])>) -> Result<()> {
        if self.left == Some(0) {
            return Err(Error::other("the power is out"));
        }
        self.operations += 1;
        self.left = self.left.map(|left| left - 1);
        if self.left != Some(0) {
            return Ok(());
        }
        if self.loss == Loss::Part {
            let torn = write
                .map(|(file, offset, bytes)| (file, offset, bytes[..bytes.len() / 2].to_vec()));
            let unsynced: Vec<_> = self.unsynced.drain(..).chain(torn).collect();
            for (file, offset, bytes) in unsynced {
                if self.coin() {
                    put(&mut self.durable[file], offset, &bytes);
                }
            }
        }
        Err(Error::other("the power is out"))
    }
}

fn put(image: &mut Vec<u8>, offset: u64, bytes: &[u8]) {
    let offset = usize::try_from(offset).expect("small");
    if image.len() < offset + bytes.len() {
        image.resize(offset + bytes.len(), 0);
    }
    image[offset..offset + bytes.len()].copy_from_slice(bytes);
}

impl StorageBackend for Disk {
    fn len(&self) -> std::result::Result<u64, BackendError> {
        Ok(self.device().current[self.1].len() as u64)
    }
    fn read(&self, offset: u64, out: &mut [u8]) -> std::result::Result<(), BackendError> {
        let device = self.device();
        let offset = usize::try_from(offset).expect("small");
        let bytes = device.current[self.1].get(offset..offset + out.len());
        out.copy_from_slice(bytes.ok_or_else(|| Error::other("beyond the end"))?);
        Ok(())
    }
    fn set_len(&self, len: u64) -> std::result::Result<(), BackendError> {
        let mut device = self.device();
        device.step(None)?;
        // The length is metadata, which a journalling file system keeps in order.
        let len = usize::try_from(len).expect("small");
        device.current[self.1].resize(len, 0);
        device.durable[self.1].resize(len, 0);
        Ok(())
    }
    fn sync_data(&self) -> std::result::Result<(), BackendError> {
        let mut device = self.device();
        device.step(None)?;
        device.durable[self.1] = device.current[self.1].clone();
        device.unsynced.retain(|(file, ..)| *file != self.1);
        Ok(())
    }
    fn write(&self, offset: u64, data: &[u8]) -> std::result::Result<(), BackendError> {
        let mut device = self.device();
        device.step(Some((self.1, offset, data)))?;
        put(&mut device.current[self.1], offset, data);
        device.unsynced.push((self.1, offset, data.to_vec()));
        Ok(())
    }
}

/// What the store shows to Raft.
#[derive(Debug, Clone, Default, PartialEq)]
struct Shown {
    vote: Option<Vote>,
    committed: Option<LogId>,
    purged: Option<LogId>,
    last: Option<LogId>,
    entries: Vec<RaftEntry>,
}

async fn shown(store: &mut LogStore) -> Shown {
    let state = store.get_log_state().await.expect("readable");
    Shown {
        vote: store.read_vote().await.expect("readable"),
        committed: store.read_committed().await.expect("readable"),
        purged: state.last_purged_log_id,
        last: state.last_log_id,
        entries: store.try_get_log_entries(..).await.expect("readable"),
    }
}

#[derive(Clone)]
enum Step {
    Vote(u64),
    Append(u64, std::ops::Range<u64>, usize),
    Committed(u64, u64),
    Truncate(u64, u64),
    Purge(u64, u64),
}

fn script() -> Vec<Step> {
    let mut steps = vec![
        Step::Vote(1),
        Step::Append(1, 0..5, 30),
        Step::Committed(1, 3),
        Step::Append(1, 5..60, 900),
        Step::Vote(2),
        Step::Truncate(1, 3),
        Step::Append(2, 4..8, 50),
        Step::Purge(1, 2),
        Step::Vote(3),
        Step::Append(3, 8..9, 20_000),
        Step::Purge(2, 6),
        Step::Append(3, 9..12, 40),
    ];
    // More than the journal has room for.
    steps.extend((12..32).map(|index| Step::Append(3, index..index + 1, 40)));
    steps
}

/// Whether the step was acknowledged.
async fn perform(store: &mut LogStore, step: Step, failed: &AtomicBool) -> bool {
    match step {
        Step::Vote(term) => return store.save_vote(&vote(term, 1)).await.is_ok(),
        Step::Append(term, range, size) => {
            let entry = |index| {
                let blob = crate::types::Blob(Bytes::from(vec![3; size]));
                RaftEntry::new(log_id(term, index), openraft::EntryPayload::Normal(blob))
            };
            let (sender, durable) = Types::oneshot();
            let callback = IOFlushed::signal(sender);
            store.append(range.map(entry).collect::<Vec<_>>(), callback).await.expect("accepted");
            return matches!(durable.await, Ok(Ok(())));
        }
        Step::Committed(term, index) => store.save_committed(Some(log_id(term, index))).await,
        Step::Truncate(term, index) => store.truncate_after(Some(log_id(term, index))).await,
        Step::Purge(term, index) => store.purge(log_id(term, index)).await,
    }
    .expect("accepted");
    !failed.load(Ordering::SeqCst)
}

fn open(disk: &Disk, failed: &Arc<AtomicBool>) -> LogStore {
    let failed = failed.clone();
    let fatal = Fatal::hook(move |_| failed.store(true, Ordering::SeqCst));
    let mut builder = Database::builder();
    let database = builder.set_cache_size(0).create_with_backend(disk.clone()).expect("opens");
    database::load(&database).expect("readable");
    let (file, run) = (disk.journal(), database::last_run(&database).expect("readable"));
    if file.len().expect("known") == 0 {
        file.set_len(JOURNAL_BYTES).expect("there is room");
    }
    let journal = Journal::over(file, run).expect("whole");
    let files = (Named::nameless(database), Some(journal));
    let engine = Engine::with_files(files.0, files.1, None, "test", fatal).expect("opens");
    LogStore::open(Arc::new(RedbIo::inline(engine))).expect("opens")
}

/// The states after 0, 1, 2, … steps, and how many disk operations the whole script takes.
async fn reference() -> (Vec<Shown>, usize) {
    let (disk, failed) = (Disk::new(Loss::Whole), Arc::default());
    let mut store = open(&disk, &failed);
    let before = disk.device().operations;
    let mut states = vec![shown(&mut store).await];
    for step in script() {
        assert!(perform(&mut store, step, &failed).await);
        states.push(shown(&mut store).await);
    }
    let operations = disk.device().operations - before;
    (states, operations)
}

const MEMBER: AgentId = AgentId(1);
const LEADER: AgentId = AgentId(2);

/// What others know of a member's word, as it follows from its answers.
struct Witness {
    member: Promises,
    leader: Promises,
}

impl Witness {
    fn of(store: &LogStore) -> Self {
        let member = Promises::new(MEMBER, BootId(1), Promise::default());
        member.follow(store);
        Self { member, leader: Promises::new(LEADER, BootId(1), Promise::default()) }
    }

    fn note(&self, step: &Step) {
        let durable = self.member.durable();
        match step {
            Step::Vote(_) => self.leader.note(MEMBER, Promise { index: 0, ..durable }),
            Step::Append(term, range, _) => {
                self.leader.acknowledged(MEMBER, *term, range.end - 1, Some(durable));
            }
            Step::Committed(..) | Step::Truncate(..) | Step::Purge(..) => {}
        }
    }

    /// Whether the member, when it is back with `store`, seems to have lost something.
    fn accuses(&self, store: &LogStore) -> bool {
        let (vote, index) = store.durable();
        let term = vote.map_or(0, |vote| vote.leader_id().term());
        let began = Promise { boot: BootId(1), term, index };
        self.leader.broken_by(MEMBER, BootId(2), began)
    }
}

async fn cut_at_every_operation(loss: Loss) {
    let (states, operations) = reference().await;
    assert!(operations > 50, "the script does real work: {operations}");
    let mut acknowledged = 0;
    for cut in 1..=operations {
        let (disk, failed) = (Disk::new(loss), Arc::default());
        let mut store = open(&disk, &failed);
        {
            let mut device = disk.device();
            device.left = Some(cut);
            device.seed = cut as u64;
        }
        let mut done = 0;
        let witness = Witness::of(&store);
        for step in script() {
            if !perform(&mut store, step.clone(), &failed).await {
                break;
            }
            witness.note(&step);
            done += 1;
        }
        assert!(failed.load(Ordering::SeqCst), "cut {cut} is noticed and fatal");
        let survivor = disk.after_the_cut();
        drop(store);
        let mut store = open(&survivor, &Arc::default());
        assert!(!witness.accuses(&store), "cut {cut}: it is taken for an older copy");
        let found = shown(&mut store).await;
        let next = states.get(done + 1);
        assert!(
            found == states[done] || Some(&found) == next,
            "cut {cut}: after {done} acknowledged steps the store shows {found:?}"
        );
        acknowledged += done;
    }
    assert!(acknowledged > operations, "cuts fall all over the script");
}

#[tokio::test]
#[ignore = "slow; .ci/long runs it"]
async fn nothing_acknowledged_is_lost_when_unsynced_writes_vanish() {
    cut_at_every_operation(Loss::Whole).await;
}

#[tokio::test]
async fn nothing_acknowledged_is_lost_when_a_part_of_unsynced_writes_survives() {
    cut_at_every_operation(Loss::Part).await;
}

#[tokio::test]
async fn entries_that_are_purged_from_the_journal_cost_the_database_no_write() {
    let mut costs = Vec::new();
    for last in [1, 12] {
        let disk = Disk::new(Loss::Whole);
        let failed = Arc::default();
        let mut store = open(&disk, &failed);
        for index in 0..=last {
            assert!(perform(&mut store, Step::Append(1, index..index + 1, 3000), &failed).await);
        }
        let before = disk.device().operations;
        assert!(perform(&mut store, Step::Purge(1, last - 1), &failed).await);
        costs.push(disk.device().operations - before);
        let survivor = disk.after_the_cut();
        survivor.journal().set_len(0).expect("the journal is no longer needed");
        let found = shown(&mut open(&survivor, &failed)).await;
        assert_eq!(found.entries.len(), 1);
        assert_eq!(found, shown(&mut store).await);
    }
    assert_eq!(costs[0], costs[1]);
}

/// The witness is no yes-man: it notices the loss of one acknowledged entry, and of one vote.
#[tokio::test]
async fn an_older_image_of_the_same_disk_is_recognised() {
    // Votes and appends of the script.
    for missing in [0, 1, 3, 4, 6, 8, 9, 11] {
        let (disk, failed) = (Disk::new(Loss::Whole), Arc::default());
        let mut store = open(&disk, &failed);
        let witness = Witness::of(&store);
        let mut copy = disk.after_the_cut();
        for (number, step) in script().into_iter().enumerate().take(missing + 1) {
            if number == missing {
                copy = disk.after_the_cut();
            }
            assert!(perform(&mut store, step.clone(), &failed).await);
            witness.note(&step);
        }
        assert!(witness.accuses(&open(&copy, &Arc::default())), "without step {missing}");
    }
}
/// A recovery by force that the power ends: it is in the log as a whole or not at all, and the next start completes it.
#[tokio::test]
async fn a_recovery_by_force_is_whole_or_begins_again() {
    let recovery = crate::recovery::tests::recovery(1);
    for loss in [Loss::Whole, Loss::Part] {
        let mut cuts = 0;
        for cut in 1.. {
            let (disk, failed) = (Disk::new(loss), Arc::default());
            let mut store = open(&disk, &failed);
            for step in [Step::Vote(3), Step::Append(3, 0..5, 30)] {
                assert!(perform(&mut store, step, &failed).await);
            }
            let before = shown(&mut store).await;
            disk.device().left = Some(cut);
            let done = recovery.carry_out(&store).await;
            let found = disk.after_the_cut();
            let mut store = open(&found, &Arc::default());
            let after = shown(&mut store).await;
            assert!(
                [5, 8].contains(&after.entries.len()) && after.entries.starts_with(&before.entries),
                "cut {cut}: {after:?}"
            );
            for _ in 0..2 {
                recovery.carry_out(&store).await.expect("the power is back");
                let whole = shown(&mut store).await;
                assert_eq!(whole.entries.len(), 8, "cut {cut}");
                assert!(whole.vote.is_some_and(|vote| vote > vote_before(&before)), "cut {cut}");
            }
            if done.is_ok() {
                break;
            }
            cuts = cut;
        }
        assert!(cuts > 3, "there are two writes, each with its sync: {cuts}");
    }
}

fn vote_before(shown: &Shown) -> Vote {
    shown.vote.expect("it voted")
}
