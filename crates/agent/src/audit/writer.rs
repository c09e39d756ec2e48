//! Writes audit records from `apply` to the store, in order, without ever blocking `apply`.
//!
//! ```text
//! apply ─▶ buffer ─▶ store            buffer full: skipped, fetched from a peer later
//!                      │ no space: records wait ─▶ repair, with backoff ─▶ resume
//!                      └ failed:  writing stops until a restart
//! ```
//!
//! While the store is halted or the buffer fills, mutations are rejected but observations continue.
//! Skipped records leave a gap but are not lost: peers hold them, or the Raft log, retained until
//! then, regenerates them after a restart. DNS is unaffected.
//!
//! A halted store drops unsynced records, and all agents may halt at once. The writer therefore
//! keeps records until they are durable, and resubmits them after a repair.
//!
//! Records that arrive within [`LINGER`] share one sync, which leaves the disk free for the Raft
//! log. Under sustained load the delay grows to [`LONGEST_LINGER`].

use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use holdfast_audit::{AppendError, AuditLog, Halted};
use holdfast_consensus::AuditSink;
use holdfast_state::audit::chain::{Head, Record};
use holdfast_state::log::event::Event;
use holdfast_watch::WatchExt as _;
use parking_lot::{Mutex, MutexGuard};
use tokio::sync::Notify;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use crate::failover::traces::FailoverTap;

/// How many decisions did not settle, which is a defect of this program.
pub(crate) const UNSETTLED: &str = "holdfast_decisions_unsettled_total";

/// Batches that wait at the most.
const BUFFER_BATCHES: usize = 20_000;
/// Bytes of records, encoded, that wait at the most. Few under test, so that they are soon reached.
const BUFFER_BYTES: usize = if cfg!(test) { 64 << 10 } else { 64 << 20 };
/// With more than one part in so many of either waiting, mutations are refused.
const CONGESTED_PART: usize = 4;
/// Records of several batches that are handed to the store at once, at the most.
const RECORDS_AT_ONCE: usize = 1024;
/// How long the first record of a group waits for others to share a sync with.
const LINGER: Duration = Duration::from_millis(20);
/// The longest of these times. Each doubles the one before if records arrived soon after that group.
const LONGEST_LINGER: Duration = Duration::from_millis(160);
/// The first pause before a store without room is tried again.
const FIRST_MEND_PAUSE: Duration = Duration::from_secs(1);
/// The longest.
const LONGEST_MEND_PAUSE: Duration = Duration::from_secs(30);

/// What is on its way to the store.
#[derive(Debug, Clone)]
enum PendingWrite {
    /// Records, and their bytes.
    Records(Arc<[Arc<Record>]>, usize),
    /// A snapshot was installed, whose chain ends here.
    Reach(Head),
    /// Records up to here were passed over.
    Skipped(Head),
}

impl PendingWrite {
    fn records(&self) -> &[Arc<Record>] {
        match self {
            Self::Records(records, _) => records,
            Self::Reach(_) | Self::Skipped(_) => &[],
        }
    }

    fn bytes(&self) -> usize {
        match self {
            Self::Records(_, bytes) => *bytes,
            Self::Reach(_) | Self::Skipped(_) => 0,
        }
    }

    /// Where the chain stands after it.
    fn end(&self) -> Option<Head> {
        match self {
            Self::Records(records, _) => records.last().map(|record| record.head()),
            Self::Reach(head) | Self::Skipped(head) => Some(*head),
        }
    }
}

fn records_of(parcels: &[PendingWrite]) -> Vec<Arc<Record>> {
    parcels.iter().flat_map(PendingWrite::records).cloned().collect()
}

/// Where the chain stands before a record.
fn before(record: &Record) -> Head {
    Head { length: record.sequence - 1, hash: record.previous }
}

#[derive(Debug)]
struct Buffer {
    parcels: VecDeque<PendingWrite>,
    bytes: usize,
    /// The end of what was passed over since the buffer was full. Until it is empty, what follows is passed over too:
    /// one hole.
    skipped: Option<Head>,
    /// The end of what was handed to the store.
    handed: Head,
    /// What was handed over, and may not be durable yet. The queue of the store bounds it.
    unsynced: VecDeque<PendingWrite>,
    /// Nothing is carried any more.
    closed: bool,
}

/// The audit sink of a group. Clones share it.
#[derive(Debug, Clone)]
pub(crate) struct AuditWriter {
    log: AuditLog,
    buffer: Arc<Mutex<Buffer>>,
    filled: Arc<Notify>,
    /// The log index through which a quorum of the members holds all records.
    on_quorum: Arc<AtomicU64>,
    tap: FailoverTap,
}

impl AuditWriter {
    /// A bridge to `log`; [`AuditWriter::run`] carries.
    pub(crate) fn new(log: AuditLog) -> Self {
        let buffer = Arc::new(Mutex::new(Buffer::after(log.head())));
        Self {
            log,
            buffer,
            filled: Arc::default(),
            on_quorum: Arc::default(),
            tap: FailoverTap::default(),
        }
    }

    /// What sees each record before the store does.
    pub(crate) fn tap(&self) -> &FailoverTap {
        &self.tap
    }

    /// Notes that a quorum of the members holds all records through this log index.
    pub(crate) fn note_quorum(&self, index: u64) {
        self.on_quorum.store(index, Ordering::Relaxed);
    }

    /// Carries what arrives to the store, until cancelled.
    pub(crate) async fn run(self, cancel: CancellationToken) {
        tokio::select! {
            biased;
            () = cancel.cancelled() => {}
            () = self.keep_carrying() => {}
        }
    }

    async fn keep_carrying(&self) {
        let mut health = self.log.watch_health();
        let mut linger = LINGER;
        loop {
            health.mark_unchanged();
            let trouble = self.drain().await.err().or_else(|| self.log.halted());
            match trouble {
                None => {
                    let stored = Instant::now();
                    tokio::select! {
                        biased;
                        () = self.filled.notified() => {}
                        // The sender lives as long as the log, so this is news.
                        _ = health.changed() => {}
                    }
                    let was_quiet = stored.elapsed() >= LINGER;
                    linger = if was_quiet { LINGER } else { (linger * 2).min(LONGEST_LINGER) };
                    tokio::time::sleep(linger).await;
                }
                Some(halted) if halted.mendable => self.mend().await,
                Some(halted) => {
                    tracing::error!(
                        reason = halted.reason,
                        "no audit record is stored on this agent until it is restarted; changes are \
                         refused here, DNS continues"
                    );
                    self.lock().close();
                    return std::future::pending().await;
                }
            }
        }
    }

    /// Carries what has arrived. Errors: the store is halted; what was not stored stays.
    pub(crate) async fn drain(&self) -> Result<(), Halted> {
        loop {
            let parcels = self.lock().next();
            if parcels.is_empty() {
                return Ok(());
            }
            self.carry(&parcels).await?;
            let durable = self.log.head();
            self.lock().carried(parcels.len(), durable);
        }
    }

    async fn carry(&self, parcels: &[PendingWrite]) -> Result<(), Halted> {
        match parcels {
            [PendingWrite::Reach(head)] => {
                let through = self.log.durable().current().index;
                self.log.set_head(*head, through).await
            }
            [PendingWrite::Skipped(head)] => self.log.skip_to(*head).await,
            records => self.store(records).await,
        }
    }

    /// Stores records. Where the store lacks what comes before them, it is told how far the chain reaches, and what is
    /// missing comes from a peer.
    async fn store(&self, parcels: &[PendingWrite]) -> Result<(), Halted> {
        let records = records_of(parcels);
        let through = records.last().map_or(0, |record| record.content.index);
        let below = records.first().map(|record| before(record));
        let mut result = self.log.append_shared(records, through).await;
        if let (Err(AppendError::Gap { expected, got }), Some(below)) = (&result, below) {
            tracing::warn!(expected, got, "audit records are missing; fetching them from a peer");
            self.log.skip_to(below).await?;
            result = self.log.append_shared(records_of(parcels), through).await;
        }
        match result {
            Ok(()) => Ok(()),
            Err(AppendError::Halted(halted)) => Err(halted),
            // A divergence has halted the log; nothing else is possible here.
            Err(error) => {
                let reason = error.to_string();
                Err(self.log.halted().unwrap_or(Halted { reason, mendable: false }))
            }
        }
    }

    /// Tries until there is room in the store, or it is halted for good.
    async fn mend(&self) {
        let mut pause = FIRST_MEND_PAUSE;
        loop {
            tokio::time::sleep(pause).await;
            match self.log.mend().await {
                Ok(()) => break,
                Err(halted) if !halted.mendable => return,
                Err(halted) => {
                    pause = (pause * 2).min(LONGEST_MEND_PAUSE);
                    tracing::warn!(
                        reason = halted.reason,
                        again_in = ?pause,
                        "the audit store cannot resume yet; free up space on its disk, or raise the \
                         limit of open files"
                    );
                }
            }
        }
        let durable = self.log.head();
        tracing::info!(head = durable.length, "the audit store has resumed");
        self.lock().take_back(durable);
    }

    /// Counts decisions that did not settle. After a restart the log repeats records that the store has.
    fn count_unsettled(&self, records: &[Record]) {
        let unsettled = records.iter().filter(|record| {
            record.content.event == Event::DecisionUnsettled
                && record.sequence > self.log.head().length
        });
        let count = unsettled.count();
        if count > 0 {
            metrics::counter!(UNSETTLED).increment(count as u64);
        }
    }

    fn put(&self, parcel: PendingWrite) {
        self.lock().put(parcel);
        self.filled.notify_one();
    }

    fn lock(&self) -> MutexGuard<'_, Buffer> {
        self.buffer.lock()
    }
}

impl Buffer {
    fn after(handed: Head) -> Self {
        let (parcels, unsynced) = (VecDeque::new(), VecDeque::new());
        Self { parcels, bytes: 0, skipped: None, handed, unsynced, closed: false }
    }

    fn close(&mut self) {
        *self = Self { closed: true, ..Self::after(self.handed) };
        self.show();
    }

    fn put(&mut self, parcel: PendingWrite) {
        if self.closed {
            return;
        }
        match &parcel {
            PendingWrite::Records(records, bytes) => {
                let full =
                    self.parcels.len() >= BUFFER_BATCHES || self.bytes + bytes > BUFFER_BYTES;
                if full && self.skipped.is_none() {
                    tracing::error!(
                        waiting = self.parcels.len(),
                        bytes = self.bytes,
                        "the audit store is too slow; skipped records will be fetched from a peer \
                         later"
                    );
                }
                if full || self.skipped.is_some() {
                    self.skipped = records.last().map(|record| record.head()).or(self.skipped);
                    return;
                }
                self.bytes += bytes;
            }
            // It reaches over whatever was passed over before it.
            PendingWrite::Reach(_) => self.skipped = None,
            PendingWrite::Skipped(_) => {}
        }
        self.parcels.push_back(parcel);
        self.show();
    }

    /// Copies of what is carried next: one parcel, or the records of several batches, which then share one sync. They stay
    /// until they are stored, so that a task that is begun again repeats them.
    fn next(&mut self) -> Vec<PendingWrite> {
        if self.parcels.is_empty() {
            self.parcels.extend(self.skipped.take().map(PendingWrite::Skipped));
        }
        let mut next: Vec<PendingWrite> = Vec::new();
        let (mut count, mut end) = (0, None);
        for parcel in &self.parcels {
            let records = parcel.records();
            count += records.len();
            let follows = end.is_some() && records.first().map(|record| before(record)) == end;
            let shares = next.is_empty() || follows && count <= RECORDS_AT_ONCE;
            if !shares {
                break;
            }
            end = records.last().map(|record| record.head());
            next.push(parcel.clone());
        }
        next
    }

    /// The first parcels, this many, are handed over.
    fn carried(&mut self, parcels: usize, durable: Head) {
        for parcel in self.parcels.drain(..parcels.min(self.parcels.len())) {
            self.bytes = self.bytes.saturating_sub(parcel.bytes());
            let end = parcel.end().filter(|end| end.length > self.handed.length);
            self.handed = end.unwrap_or(self.handed);
            self.unsynced.push_back(parcel);
        }
        self.forget(durable);
        self.show();
    }

    fn forget(&mut self, durable: Head) {
        let is_durable =
            |one: &PendingWrite| one.end().is_none_or(|end| end.length <= durable.length);
        while self.unsynced.front().is_some_and(is_durable) {
            self.unsynced.pop_front();
        }
    }

    /// Puts first again what was handed over and did not reach the disk.
    fn take_back(&mut self, durable: Head) {
        self.forget(durable);
        // A store that was set aside has also lost what was durable.
        if self.unsynced.is_empty() && durable.length < self.handed.length {
            self.parcels.push_front(PendingWrite::Skipped(self.handed));
        }
        while let Some(parcel) = self.unsynced.pop_back() {
            self.bytes += parcel.bytes();
            self.parcels.push_front(parcel);
        }
        self.show();
    }

    fn is_congested(&self) -> bool {
        self.skipped.is_some()
            || self.parcels.len() > BUFFER_BATCHES / CONGESTED_PART
            || self.bytes > BUFFER_BYTES / CONGESTED_PART
    }

    fn show(&self) {
        metrics::gauge!("holdfast_audit_spool_batches").set(self.parcels.len() as f64);
        metrics::gauge!("holdfast_audit_spool_bytes").set(self.bytes as f64);
    }
}

impl AuditSink for AuditWriter {
    fn append(&self, records: Vec<Record>) {
        if !records.is_empty() {
            self.count_unsettled(&records);
            self.tap.notice(&records);
            let bytes = records.iter().map(|record| record.as_bytes().len()).sum();
            self.put(PendingWrite::Records(records.into_iter().map(Arc::new).collect(), bytes));
        }
    }

    fn durable_index(&self) -> u64 {
        self.log.durable().current().index.max(self.on_quorum.load(Ordering::Relaxed))
    }

    fn refuse_mutations(&self) -> Option<String> {
        if let Some(halted) = self.log.halted() {
            return Some(format!("the audit store is halted: {}", halted.reason));
        }
        let congested = self.log.is_congested() || self.lock().is_congested();
        congested.then(|| "the audit store is behind; try again in a moment".to_owned())
    }

    fn reset(&self, head: Head) {
        self.put(PendingWrite::Reach(head));
    }

    fn set_logic_version(&self, version: u32) {
        self.log.set_logic_version(version);
    }

    fn distrust(&self, reason: &str) {
        self.log.distrust(reason);
    }
}

#[cfg(test)]
pub(crate) mod tests;
