//! What an agent does by itself while it has no quorum: it follows signed orders, and keeps audit
//! events until the group can record them.
//!
//! ```text
//! API ─▶ desk: may it be taken? ─▶ book ─▶ file `offline` ─▶ laid over the answers of DNS
//!                                    └─▶ task `offline`: replays to the group, ends what it has settled
//! ```
//!
//! [`Offline`] lives as long as DNS, so an order holds, and ends, while the rest of the agent
//! fails. Orders and events share one file, so no order is in force without its record.
//!
//! Invariants: an order is laid only once it is durable. Its end waits for no disk. Only a process
//! that owns the data directory writes.

mod file;
mod handler;
mod ledger;
mod replay;
mod serials;
#[cfg(test)]
mod tests;

use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use holdfast_api::failover::offline_backend::OfflineRefusal;
use holdfast_consensus::GroupScope;
use holdfast_dns::Publisher;
use holdfast_state::failover::offline_override::{OfflineMarks, StandingOrder};
use holdfast_types::seam::{Clock, Entropy as _};
use holdfast_watch::WatchExt as _;
use holdfast_wire::offline_key::OfflinePublicKey;
use tokio::sync::{Mutex, watch};
use tokio::time::{Instant, sleep, timeout};
use tokio_util::sync::CancellationToken;

pub(crate) use self::handler::OfflineHandler;
use self::ledger::{OfflineBook, ValidityInputs};
use crate::config::AgentConfig;
use crate::context::clock::SystemEntropy;

/// Pause between two looks at orders in force, and at the group.
const LOOK_EVERY: Duration = Duration::from_millis(200);
/// Longest wait for the disk.
const DISK_PATIENCE: Duration = Duration::from_secs(5);

/// The book as it is on disk, and what has happened since.
#[derive(Debug, Clone)]
struct LedgerState {
    book: Arc<OfflineBook>,
    /// When the book's times were counted.
    counted: Instant,
    /// Those of the newest view that DNS has.
    marks: OfflineMarks,
    /// Why the last change failed.
    problem: Option<String>,
}

/// The right to write the file.
#[derive(Debug, Default)]
struct WritePermit {
    /// Whether the file was read since this process owns the data directory.
    has_read: bool,
}

/// The offline orders and the spool of a process.
pub(crate) struct Offline {
    data_dir: PathBuf,
    cluster: String,
    keys: Vec<OfflinePublicKey>,
    /// The same, as orders name them.
    trusted: Vec<String>,
    clock: Arc<dyn Clock>,
    publisher: Publisher,
    kept: watch::Sender<LedgerState>,
    pen: Arc<Mutex<WritePermit>>,
    /// Whether the agent runs, so that it may write.
    is_open: AtomicBool,
    /// Held while orders are laid, so that an older set never follows a newer one.
    overlay_update_lock: parking_lot::Mutex<()>,
    /// Refusals without a record that the book does not count yet.
    dropped: AtomicU64,
    /// The group whose orders these are.
    scope: GroupScope,
}

impl std::fmt::Debug for Offline {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Offline").field("data_dir", &self.data_dir).finish_non_exhaustive()
    }
}

impl Offline {
    /// Lays the stored orders over the answers, before DNS gives any. It writes nothing.
    pub(crate) fn load(
        config: &AgentConfig,
        publisher: Publisher,
        clock: Arc<dyn Clock>,
    ) -> Arc<Self> {
        let (data_dir, cluster) = (config.node.data_dir.clone(), config.cluster.id.clone());
        // What is wrong with the file is told by its owner.
        let stored = file::read(&data_dir, &cluster).ok().flatten();
        let mut book =
            stored.unwrap_or_else(|| OfflineBook::new(&cluster, SystemEntropy.next_u64()));
        book.resume(clock.now(), SystemEntropy.next_u64());
        let (book, marks) = (Arc::new(book), OfflineMarks::default());
        let offline = Arc::new(Self {
            data_dir,
            cluster,
            keys: config.offline_keys.clone(),
            trusted: config.offline_keys.iter().map(ToString::to_string).collect(),
            clock,
            publisher,
            kept: watch::Sender::new(LedgerState {
                book,
                counted: Instant::now(),
                marks,
                problem: None,
            }),
            pen: Arc::default(),
            is_open: AtomicBool::new(false),
            overlay_update_lock: parking_lot::Mutex::default(),
            dropped: AtomicU64::new(0),
            scope: GroupScope::current(),
        });
        offline.lay();
        for StandingOrder { order, left, .. } in offline.standing() {
            tracing::warn!(service = %order.service, %order, ?left, "an offline override is still active");
        }
        offline
    }

    /// Ends orders in time, until DNS stops. The caller owns the data directory.
    pub(crate) async fn keep_time(self: Arc<Self>, stop: CancellationToken) {
        // The agent that this one replaces may have taken an order after the first reading.
        let (offline, pen) = (self.clone(), self.pen.clone());
        drop(tokio::task::spawn_blocking(move || offline.read_once(&mut pen.blocking_lock())));
        let mut kept = self.kept.subscribe();
        let ending = async {
            while kept.wait_for(|kept| !kept.book.held.is_empty()).await.is_ok() {
                sleep(LOOK_EVERY).await;
                self.lay();
            }
        };
        stop.run_until_cancelled(ending).await;
    }

    fn kept(&self) -> LedgerState {
        self.kept.current()
    }

    fn bearings<'a>(&'a self, kept: &'a LedgerState) -> ValidityInputs<'a> {
        let (now, passed) = (self.clock.now(), kept.counted.elapsed());
        ValidityInputs { now, passed, trusted: &self.trusted, marks: &kept.marks }
    }

    /// The orders in force.
    fn standing(&self) -> Vec<StandingOrder> {
        let kept = self.kept();
        let bearings = self.bearings(&kept);
        kept.book.held.values().filter_map(|hold| hold.in_force(&bearings).ok()).collect()
    }

    /// Has DNS answer by the orders in force.
    fn lay(&self) {
        let _alone = self.overlay_update_lock.lock();
        let kept = self.kept();
        let bearings = self.bearings(&kept);
        let in_force = || kept.book.held.values().filter(|hold| hold.in_force(&bearings).is_ok());
        let names = in_force().flat_map(|hold| hold.names.iter().cloned()).collect();
        self.publisher.set_overlay_with_serials(names, kept.book.served_serials(&bearings));
        self.scope.within(|| {
            metrics::gauge!("holdfast_offline_orders").set(in_force().count() as f64);
            metrics::gauge!("holdfast_offline_events").set(kept.book.events.len() as f64);
        });
    }

    /// Reads the file as its owner, once. Errors: it cannot be read, and stays as it is.
    fn read_once(&self, pen: &mut WritePermit) -> Result<(), String> {
        if !pen.has_read {
            if let Some(mut book) =
                file::read_or_set_aside(&self.data_dir, &self.cluster, self.clock.now())?
            {
                book.resume(self.clock.now(), SystemEntropy.next_u64());
                self.kept.send_modify(|kept| {
                    (kept.book, kept.counted) = (Arc::new(book), Instant::now())
                });
                self.lay();
            }
            pen.has_read = true;
        }
        Ok(())
    }

    /// Changes the book durably, and lays its orders. Errors: nothing has changed, unless the disk
    /// finishes late.
    async fn change<T: Send + 'static>(
        self: &Arc<Self>,
        change: impl FnOnce(&mut OfflineBook) -> Result<T, OfflineRefusal> + Send + 'static,
    ) -> Result<T, OfflineRefusal> {
        let offline = self.clone();
        let writing = async {
            let mut pen = self.pen.clone().lock_owned().await;
            // The thread keeps the pen, so a caller that gives up leaves no second writer.
            tokio::task::spawn_blocking(move || offline.write(&mut pen, change)).await
        };
        let changed = match timeout(DISK_PATIENCE, writing).await {
            Ok(Ok(changed)) => changed,
            Ok(Err(ended)) => Err(OfflineRefusal::Unwritable(ended.to_string())),
            Err(_) => Err(OfflineRefusal::Unwritable(
                "the disk is not responding; the write may still complete".into(),
            )),
        };
        if let Err(OfflineRefusal::Unwritable(why)) = &changed {
            let mut was = None;
            self.kept.send_modify(|kept| was = kept.problem.replace(why.clone()));
            if was.is_none() {
                tracing::error!(
                    why,
                    "this agent accepts no offline overrides, and queues no audit events"
                );
            }
        }
        changed
    }

    fn write<T>(
        &self,
        pen: &mut WritePermit,
        change: impl FnOnce(&mut OfflineBook) -> Result<T, OfflineRefusal>,
    ) -> Result<T, OfflineRefusal> {
        if !self.is_open.load(Ordering::SeqCst) {
            return Err(OfflineRefusal::Unable("this agent is stopping".into()));
        }
        self.read_once(pen).map_err(OfflineRefusal::Unwritable)?;
        let (kept, counted) = (self.kept(), Instant::now());
        let (mut book, dropped) =
            (OfflineBook::clone(&kept.book), self.dropped.load(Ordering::Relaxed));
        book.count(&self.bearings(&kept), dropped);
        let result = change(&mut book)?;
        // Only a write shows that a problem is over.
        if book != *kept.book || kept.problem.is_some() && book.sequence > 0 {
            file::write(&self.data_dir, &book).map_err(OfflineRefusal::Unwritable)?;
        }
        self.dropped.fetch_sub(dropped, Ordering::Relaxed);
        for event in book.events.iter().filter(|event| event.sequence > kept.book.sequence) {
            let (service, by) = (event.deed.service().map(ToString::to_string), &event.actor.name);
            tracing::warn!(
                service,
                by,
                kind = event.deed.kind(),
                "offline action: {}",
                holdfast_wire::wording::reworded(&event.deed.to_string())
            );
        }
        self.kept.send_modify(|kept| {
            (kept.book, kept.counted, kept.problem) = (Arc::new(book), counted, None)
        });
        self.lay();
        Ok(result)
    }
}
