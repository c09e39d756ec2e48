//! The handle of the audit log, which accepts records and reports the log's state.
//!
//! Records are accepted in the order in which they were applied. Each one is compared with the end
//! of the chain at once. So the caller learns of a gap or a divergence. A bounded queue passes them
//! to the writer. Readers never wait for the writer: they read the store, and watch the published
//! position.

use std::ops::RangeInclusive;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::thread::JoinHandle;

use holdfast_state::audit::chain::{Head, Record};
use holdfast_state::audit::retention::Coverage;
use holdfast_types::GroupId;
use holdfast_types::logic_version::{AUDIT_PACKING, AUDIT_SEGMENTS};
use holdfast_watch::WatchExt as _;
use parking_lot::Mutex;
use tokio::sync::{mpsc, oneshot, watch};

use crate::index::IndexedStore;
use crate::merkle_tree::Blocks;
use crate::open::{Opened, OpenedStore, distrust, open_directory};
use crate::position::{Durable, Position};
use crate::recovery::recover;
use crate::shared::{Health, Shared};
use crate::store::{AuditStore, StoreOpenError};
use crate::tamper_detection::{Alterations, Witness};
use crate::verify::{self, Verification};
use crate::writer::{Filled, Writer, WriterJob};
use crate::{AppendError, BackfillError, Halted, OpenError, StoreError};

/// The most pieces of work that wait for the writer.
const QUEUE_WORKS: usize = 256;
/// The most records in one piece of work. It is small in tests, so that they can fill the queue.
const WORK_RECORDS: usize = if cfg!(test) { 16 } else { 1024 };
/// The most pieces of work that share one sync.
const GROUP_WORKS: usize = 64;
/// The most records of one back-fill.
pub(crate) const TRANSFER_RECORDS: usize = 4096;
/// The free places in the queue below which mutations should be refused.
const CONGESTED_BELOW: usize = QUEUE_WORKS / 4;

/// The number of damaged stores that are kept.
pub(crate) const KEPT_BROKEN: usize = 3;

/// The settings of an audit log.
#[derive(Debug, Clone)]
pub struct Config {
    /// The group whose chain the log holds, which is also a label of its metrics.
    pub group: GroupId,
    /// The number of records at the end that are checked when the log is opened.
    pub tail_check: u64,
    /// The page cache of each open database, in bytes.
    pub cache_bytes: u64,
    /// The number of damaged stores that are kept.
    pub kept_broken: usize,
    /// `true` if the agent has run before, so that an absent directory is an alteration.
    pub has_run: bool,
}

impl Default for Config {
    fn default() -> Self {
        Self {
            group: GroupId(0),
            tail_check: 1024,
            cache_bytes: 2 << 20,
            kept_broken: KEPT_BROKEN,
            has_run: false,
        }
    }
}

/// The way in which work reaches the writer.
#[derive(Debug)]
enum Lane {
    /// A queue passes the work to the writer's thread.
    Queue(mpsc::Sender<WriterJob>),
    /// The caller runs the writer itself.
    Inline(Box<Mutex<Writer>>),
}

/// The audit log of one group. Clones are handles of the same log.
#[derive(Debug, Clone)]
pub struct AuditLog {
    inner: Arc<Inner>,
}

#[derive(Debug)]
struct Inner {
    store: Arc<IndexedStore>,
    shared: Arc<Shared>,
    lane: Option<Lane>,
    /// The head of the chain with all accepted records, written or not.
    accepted: Mutex<Head>,
    thread: Option<JoinHandle<()>>,
    /// The directory of the log. `None` if a store was given.
    dir: Option<PathBuf>,
    /// The cached part of the Merkle tree.
    blocks: Mutex<Blocks>,
    altered: Arc<Alterations>,
}

impl Drop for Inner {
    fn drop(&mut self) {
        self.lane = None;
        if let Some(thread) = self.thread.take() {
            // The writer ends once its queue is empty. It catches its own panics, so there is nothing to hand on.
            drop(thread.join());
        }
    }
}

impl AuditLog {
    /// Opens the log in `dir`, and starts its writer thread.
    ///
    /// A damaged store is renamed to `<dir>.broken-<n>`, and an empty one replaces it
    /// ([`Opened::repaired`]). The chain is then fetched from another agent. On a full disk the log
    /// begins halted, without records, until it is [mended](Self::mend).
    pub fn open(dir: &Path, config: &Config) -> Result<(Self, Opened), OpenError> {
        let mut witness = Witness::of(dir, config.has_run);
        let OpenedStore { store, position, repaired, full } =
            open_directory(dir, config, &mut witness)?;
        if full.is_none() {
            witness.compare(&store, &position);
        }
        let store = Arc::new(IndexedStore::new(Arc::new(store)));
        let altered = Arc::clone(&witness.alterations);
        let (shared, mut writer) = begin(&store, &position, full, config);
        writer.witness = witness;
        let (sender, receiver) = mpsc::channel(QUEUE_WORKS);
        let watched = Arc::clone(&shared);
        let name = format!("audit-{}", config.group);
        let thread = std::thread::Builder::new()
            .name(name)
            .spawn(move || drive(writer, receiver, &watched))
            .map_err(OpenError::Thread)?;
        let opened = Opened::new(&position, repaired);
        let lane = Some(Lane::Queue(sender));
        let accepted = Mutex::new(position.head);
        let (thread, dir, blocks) = (Some(thread), Some(dir.into()), Mutex::default());
        let inner = Inner { store, shared, lane, accepted, thread, dir, blocks, altered };
        Ok((Self { inner: Arc::new(inner) }, opened))
    }

    /// Opens the log over `store` without a thread, so that each call writes and syncs before it
    /// returns.
    pub fn synchronous(
        store: Arc<dyn AuditStore>,
        config: &Config,
    ) -> Result<(Self, Opened), OpenError> {
        let (position, full) = match recover(&*store, config.tail_check, 0) {
            Ok(position) => (position, None),
            Err(StoreOpenError::Full(reason)) => (Position::EMPTY, Some(reason)),
            Err(error) => return Err(OpenError::Damaged(error.to_string())),
        };
        let store = Arc::new(IndexedStore::new(store));
        let (shared, writer) = begin(&store, &position, full, config);
        let opened = Opened::new(&position, None);
        let (blocks, altered) = (Mutex::default(), Arc::clone(&writer.witness.alterations));
        let lane = Some(Lane::Inline(Box::new(Mutex::new(writer))));
        let accepted = Mutex::new(position.head);
        let inner =
            Inner { store, shared, lane, accepted, thread: None, dir: None, blocks, altered };
        Ok((Self { inner: Arc::new(inner) }, opened))
    }

    /// Sets the logic version in force. The store keeps a layout that programs of this version read.
    pub fn set_logic_version(&self, version: u32) {
        if version >= AUDIT_SEGMENTS {
            self.store().allow_segments();
        }
        if version >= AUDIT_PACKING {
            self.store().enable_record_packing();
        }
    }

    /// Deletes pruned content from the files of one segment. Blocks on the disk.
    ///
    /// A pass begins with 0, and continues with each result until that is `None`.
    pub fn compact(&self, after: u64) -> Option<u64> {
        if self.health() == Health::Writable { self.store().compact(after) } else { None }
    }

    /// Frees the memory of the segments that are not in use. Blocks on the disk.
    pub fn close_idle_segments(&self) {
        // On a full disk they could not be opened again.
        if self.health() == Health::Writable {
            self.store().close_idle_segments();
        }
    }

    /// Appends the records of all entries up to the log index `through`, and waits for room in the
    /// queue.
    ///
    /// Records that are already stored are compared, so an append whose future was dropped can be
    /// repeated.
    pub async fn append(&self, records: Vec<Record>, through: u64) -> Result<(), AppendError> {
        self.append_shared(records.into_iter().map(Arc::new).collect(), through).await
    }

    /// As [`append`](Self::append), for a caller that keeps the records until they are durable.
    pub async fn append_shared(
        &self,
        records: Vec<Arc<Record>>,
        through: u64,
    ) -> Result<(), AppendError> {
        for work in take_apart(records, through)? {
            self.submit(work).await?;
        }
        Ok(())
    }

    /// As [`append`](Self::append), but returns [`AppendError::Full`] instead of waiting.
    pub fn try_append(&self, records: Vec<Record>, through: u64) -> Result<(), AppendError> {
        let works = take_apart(records.into_iter().map(Arc::new).collect(), through)?;
        match self.lane() {
            Lane::Inline(writer) => works.into_iter().try_for_each(|work| self.run(writer, work)),
            Lane::Queue(sender) => {
                let permits =
                    sender.try_reserve_many(works.len()).map_err(|_| AppendError::Full)?;
                permits
                    .zip(works)
                    .try_for_each(|(permit, work)| self.enter(work, |work| permit.send(work)))
            }
        }
    }

    /// Extends the chain to the head of a snapshot that was installed up to the log index
    /// `through`.
    ///
    /// The records in between are then missing, and later ones are accepted. Returns when this is
    /// durable.
    pub async fn set_head(&self, head: Head, through: u64) -> Result<(), Halted> {
        self.reach(head, Some(through)).await
    }

    /// Extends the chain to `head`, and leaves the records in between to a back-fill.
    ///
    /// Until they are stored, [`Durable::index`] does not change.
    pub async fn skip_to(&self, head: Head) -> Result<(), Halted> {
        self.reach(head, None).await
    }

    /// Gives up the records up to `base`, which no agent has, so that the chain begins after them.
    ///
    /// It changes nothing unless all of them are missing here. Returns when this is durable.
    pub async fn rebase(&self, base: Head) -> Result<(), Halted> {
        self.submit(WriterJob::Rebase(base)).await.map_err(into_halted)?;
        self.settle().await.map(drop)
    }

    async fn reach(&self, head: Head, through: Option<u64>) -> Result<(), Halted> {
        self.submit(WriterJob::Reach { head, through }).await.map_err(into_halted)?;
        self.settle().await.map(drop)
    }

    /// The lowest range of records that are missing below `head`, which another agent has to
    /// provide.
    pub fn missing(&self, head: Head) -> Option<RangeInclusive<u64>> {
        let position = self.shared().position();
        let tail = position.head.length + 1..=head.length;
        position.missing().or((!tail.is_empty()).then_some(tail))
    }

    /// Stores another agent's records at the low end of the hole, at most
    /// [`AuditLog::MAX_TRANSFER`] in one call.
    ///
    /// The records must be in ascending order and continue the chain. The hole must end with its
    /// trusted head. Records outside the hole are ignored.
    pub async fn backfill(&self, records: Vec<Record>) -> Result<Filled, BackfillError> {
        if records.len() > TRANSFER_RECORDS {
            return Err(BackfillError::TooMany { given: records.len(), limit: TRANSFER_RECORDS });
        }
        let (reply, answer) = oneshot::channel();
        self.submit(WriterJob::Backfill { records, reply }).await.map_err(into_halted)?;
        answer.await.unwrap_or_else(|_| Err(self.gone().into()))
    }

    /// The most records of one [`backfill`](Self::backfill) and one [`read`](Self::read).
    pub const MAX_TRANSFER: usize = TRANSFER_RECORDS;

    /// Waits until all earlier appends are durable.
    pub async fn settle(&self) -> Result<Durable, Halted> {
        let (reply, answer) = oneshot::channel();
        self.submit(WriterJob::Settle { reply }).await.map_err(into_halted)?;
        answer.await.unwrap_or_else(|_| Err(self.gone()))
    }

    /// The head of the durable chain, also if a hole waits for a back-fill.
    pub fn head(&self) -> Head {
        self.shared().position().head
    }

    /// The sequence number of the first record that is kept.
    pub fn first_sequence(&self) -> u64 {
        self.shared().position().base.length + 1
    }

    /// A channel with the durable part of the log.
    pub fn durable(&self) -> watch::Receiver<Durable> {
        self.shared().durable()
    }

    /// The health of the log.
    pub fn health(&self) -> Health {
        self.shared().health().current()
    }

    /// The reason for which the log is halted, if it is.
    pub fn halted(&self) -> Option<Halted> {
        self.shared().halted()
    }

    /// A channel with the health of the log.
    pub fn watch_health(&self) -> watch::Receiver<Health> {
        self.shared().health()
    }

    /// Opens the store again after a halt by a full disk. Does nothing if the log is not halted.
    ///
    /// Appended records that are not durable must be appended again, or come from another agent.
    /// This may be cancelled safely. Errors: the log is still halted.
    pub async fn mend(&self) -> Result<(), Halted> {
        match self.shared().halted() {
            None => return Ok(()),
            Some(halted) if !halted.mendable => return Err(halted),
            Some(_) => {}
        }
        let (reply, answer) = oneshot::channel();
        let work = WriterJob::Mend { reply };
        match self.lane() {
            Lane::Inline(writer) => writer.lock().process(vec![work]),
            Lane::Queue(sender) => {
                let permit = sender.reserve().await.map_err(|_| self.gone())?;
                // Under the lock, so that whatever was let in before the halt is refused before this is done.
                let _accepted = self.inner.accepted.lock();
                permit.send(work);
            }
        }
        let position = answer.await.unwrap_or_else(|_| Err(self.gone()))?;
        let mut accepted = self.inner.accepted.lock();
        *accepted = position.head;
        self.shared().resume(&position);
        self.shared().halted().map_or(Ok(()), Err)
    }

    /// Tells whether the writer is so far behind that mutations should be refused.
    pub fn is_congested(&self) -> bool {
        match self.lane() {
            Lane::Queue(sender) => sender.capacity() < CONGESTED_BELOW,
            Lane::Inline(_) => false,
        }
    }

    /// Verifies `range` of the chain, and compares its end with the replicated head.
    ///
    /// The verification reads all records, so it must run on a blocking thread. Call
    /// [`settle`](Self::settle) first, or the newest records count as cut off.
    pub fn verify(
        &self,
        range: RangeInclusive<u64>,
        replicated: Option<Head>,
    ) -> Result<Verification, StoreError> {
        let store = self.store();
        let position = self.shared().position();
        // While there is a hole, a stub may lack its record of pruning.
        let mut coverage = position.hole.is_none().then(Coverage::default);
        let mut found =
            verify::verify(store, &position, range, replicated.as_ref(), coverage.as_mut())?;
        if let Some(coverage) = coverage.filter(|_| found.finding.is_none()) {
            let mut prunings = self.shared().prunings.lock();
            found.account(prunings.account_for(store, coverage, position.head.length)?);
        }
        Ok(found)
    }

    /// Marks the store, because most replicas have another chain. The next start sets it aside and
    /// fetches theirs.
    pub fn distrust(&self, reason: &str) {
        let Some(dir) = self.directory() else { return };
        if let Err(error) = distrust(dir, reason) {
            tracing::error!(%error, reason, "cannot mark the audit store as damaged; move its directory away manually");
        }
    }

    pub(crate) fn directory(&self) -> Option<&Path> {
        self.inner.dir.as_deref()
    }

    pub(crate) fn store(&self) -> &dyn AuditStore {
        &*self.inner.store
    }

    pub(crate) fn index(&self) -> &IndexedStore {
        &self.inner.store
    }

    pub(crate) fn blocks(&self) -> &Mutex<Blocks> {
        &self.inner.blocks
    }

    pub(crate) fn altered(&self) -> &Alterations {
        &self.inner.altered
    }

    pub(crate) fn position(&self) -> Position {
        self.shared().position()
    }

    pub(crate) fn shared(&self) -> &Shared {
        &self.inner.shared
    }

    fn lane(&self) -> &Lane {
        self.inner.lane.as_ref().expect("only drop takes the lane")
    }

    fn gone(&self) -> Halted {
        let ended =
            || Halted { reason: "the audit writer has stopped".to_owned(), mendable: false };
        self.shared().halted().unwrap_or_else(ended)
    }

    async fn submit(&self, work: WriterJob) -> Result<(), AppendError> {
        match self.lane() {
            Lane::Inline(writer) => self.run(writer, work),
            Lane::Queue(sender) => {
                let permit = sender.reserve().await.map_err(|_| self.gone())?;
                self.enter(work, |work| permit.send(work))
            }
        }
    }

    fn run(&self, writer: &Mutex<Writer>, work: WriterJob) -> Result<(), AppendError> {
        self.enter(work, |work| writer.lock().process(vec![work]))?;
        self.shared().halted().map_or(Ok(()), |halted| Err(halted.into()))
    }

    /// Accepts work that continues the chain. `send` runs under the lock, which keeps the order.
    fn enter(&self, work: WriterJob, send: impl FnOnce(WriterJob)) -> Result<(), AppendError> {
        let mut accepted = self.inner.accepted.lock();
        if let Some(halted) = self.shared().halted() {
            return Err(halted.into());
        }
        match &work {
            WriterJob::Append { records, .. } => {
                let head = admit(*accepted, records);
                if let Err(error @ AppendError::Divergence { .. }) = &head {
                    self.shared().halt(&Halted { reason: error.to_string(), mendable: false });
                }
                *accepted = head?;
                self.shared().enqueued(records.len());
            }
            WriterJob::Reach { head, .. } if head.length > accepted.length => *accepted = *head,
            WriterJob::Reach { .. }
            | WriterJob::Rebase(_)
            | WriterJob::Backfill { .. }
            | WriterJob::Settle { .. }
            | WriterJob::Mend { .. } => {}
        }
        send(work);
        Ok(())
    }
}

/// Makes the shared state and the writer of a log at `position`. On a full disk the log begins
/// halted.
fn begin(
    store: &Arc<IndexedStore>,
    position: &Position,
    full: Option<String>,
    config: &Config,
) -> (Arc<Shared>, Writer) {
    let shared = Arc::new(Shared::new(position, config.group));
    if let Some(reason) = full {
        shared.halt(&Halted { reason, mendable: true });
    }
    let (store, tail_check) = (Arc::clone(store), config.tail_check);
    let writer = Writer::new(store, Arc::clone(&shared), position.clone(), tail_check);
    (shared, writer)
}

/// Checks that `records` continue the chain, and returns its new head. The writer compares older
/// records.
fn admit(accepted: Head, records: &[Arc<Record>]) -> Result<Head, AppendError> {
    let mut head = accepted;
    for record in records.iter().filter(|record| record.sequence > accepted.length) {
        let (expected, got) = (head.length + 1, record.sequence);
        if got > expected {
            return Err(AppendError::Gap { expected, got });
        }
        if record.previous != head.hash {
            let reason = "the hash chain is broken between this record and the previous one".into();
            return Err(AppendError::Divergence { sequence: got, reason });
        }
        head = record.head();
    }
    Ok(head)
}

/// Splits an append into pieces of work. Only the last one completes the log index `through`.
fn take_apart(mut records: Vec<Arc<Record>>, through: u64) -> Result<Vec<WriterJob>, AppendError> {
    for pair in records.windows(2) {
        if pair[1].sequence != pair[0].sequence + 1 {
            return Err(AppendError::Disordered { after: pair[0].sequence, got: pair[1].sequence });
        }
    }
    let mut works = Vec::new();
    while records.len() > WORK_RECORDS {
        let rest = records.split_off(WORK_RECORDS);
        works
            .push(WriterJob::Append { records: std::mem::replace(&mut records, rest), through: 0 });
    }
    works.push(WriterJob::Append { records, through });
    Ok(works)
}

fn into_halted(error: AppendError) -> Halted {
    match error {
        AppendError::Halted(halted) => halted,
        other => Halted { reason: other.to_string(), mendable: false },
    }
}

/// Runs the writer's thread, which carries out waiting work in groups with one sync each.
fn drive(mut writer: Writer, mut queue: mpsc::Receiver<WriterJob>, shared: &Shared) {
    while let Some(first) = queue.blocking_recv() {
        let mut group = vec![first];
        while group.len() < GROUP_WORKS
            && let Ok(next) = queue.try_recv()
        {
            group.push(next);
        }
        let step = std::panic::AssertUnwindSafe(|| writer.process(group));
        if std::panic::catch_unwind(step).is_err() {
            let reason = "the audit writer panicked".to_owned();
            shared.halt(&Halted { reason, mendable: false });
        }
    }
}
