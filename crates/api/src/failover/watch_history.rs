//! Recent service changes, kept so that a reconnecting watcher can catch up.
//!
//! Changes come from diffing consecutive views and carry the view's index, so a watcher can resume
//! on another node. Nodes skip different indexes, so a change may be delivered twice but is never
//! missed.
//!
//! The history is bounded. A watcher that falls further behind starts over.

use std::collections::VecDeque;
use std::sync::Arc;

use holdfast_failover::status::ServiceStatus;
use holdfast_state::View;
use holdfast_types::ServiceId;
use holdfast_types::shared_map::Difference;
use holdfast_watch::ReceiverExt as _;
use parking_lot::{Mutex, MutexGuard};
use tokio::sync::watch;

use crate::metrics::FEED_LENGTH;

/// The most changes that are remembered.
pub(crate) const MAX_CHANGES: usize = 16_384;
/// The most endpoints in those changes, each of which holds the whole status of its service.
pub(crate) const MAX_ENDPOINTS: usize = 65_536;
/// The same limit in a small group, where starting over is cheap.
pub(crate) const SMALL_GROUP_ENDPOINTS: usize = 16_384;
/// Between these two, the limit is this many endpoints for each service.
const ENDPOINTS_PER_SERVICE: usize = 64;

/// What happened to a service.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum ServiceChangeKind {
    /// It is new.
    Added(Arc<ServiceStatus>),
    /// Its declaration changed.
    Declared(Arc<ServiceStatus>),
    /// What is served, or how it stands, changed.
    Moved(Arc<ServiceStatus>),
    /// It is gone.
    Deleted,
}

/// A change of a service.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Change {
    pub(crate) index: u64,
    pub(crate) id: ServiceId,
    pub(crate) what: ServiceChangeKind,
}

impl Change {
    fn endpoints(&self) -> usize {
        match &self.what {
            ServiceChangeKind::Added(status)
            | ServiceChangeKind::Declared(status)
            | ServiceChangeKind::Moved(status) => status.endpoints.len(),
            ServiceChangeKind::Deleted => 0,
        }
    }
}

/// What a watcher is told next.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Since {
    /// These, and then it is up to date with the index.
    Changes(Vec<Change>, u64),
    /// Too much has happened: this is all there is.
    Everything(Arc<View>),
}

#[derive(Debug)]
struct Memory {
    changes: VecDeque<Change>,
    /// Number of endpoints in all changes.
    endpoints: usize,
    /// Every change after this index is remembered.
    floor: u64,
    view: Arc<View>,
}

/// The memory, and who waits for it.
#[derive(Debug)]
pub(crate) struct Feed {
    memory: Mutex<Memory>,
    latest: watch::Sender<u64>,
}

impl Feed {
    /// A memory that begins with `view`.
    pub(crate) fn new(view: Arc<View>) -> Self {
        let index = view.answers.index;
        let memory = Memory { changes: VecDeque::new(), endpoints: 0, floor: index, view };
        Self { memory: Mutex::new(memory), latest: watch::Sender::new(index) }
    }

    /// Takes note of every view until there are no more.
    pub(crate) async fn follow(&self, mut views: watch::Receiver<Arc<View>>) {
        loop {
            let view = views.current_and_update();
            self.record(view);
            if views.changed().await.is_err() {
                return;
            }
        }
    }

    /// Takes note of a view.
    pub(crate) fn record(&self, view: Arc<View>) {
        let index = view.answers.index;
        let mut memory = self.lock();
        if index <= memory.view.answers.index {
            return;
        }
        let changes = compare(&memory.view, &view);
        let max_endpoints = (view.services.len() * ENDPOINTS_PER_SERVICE)
            .clamp(SMALL_GROUP_ENDPOINTS, MAX_ENDPOINTS);
        memory.view = view;
        memory.endpoints += changes.iter().map(Change::endpoints).sum::<usize>();
        memory.changes.extend(changes);
        while memory.changes.len() > MAX_CHANGES || memory.endpoints > max_endpoints {
            if let Some(oldest) = memory.changes.pop_front() {
                memory.endpoints -= oldest.endpoints();
                memory.floor = oldest.index;
            }
        }
        let length = u32::try_from(memory.changes.len()).unwrap_or(u32::MAX);
        metrics::gauge!(FEED_LENGTH).set(f64::from(length));
        drop(memory);
        self.latest.send_replace(index);
    }

    /// The newest index, to wait for.
    pub(crate) fn latest(&self) -> watch::Receiver<u64> {
        self.latest.subscribe()
    }

    /// What happened after `index`; 0 asks for everything.
    pub(crate) fn since(&self, index: u64) -> Since {
        let memory = self.lock();
        if index == 0 || index < memory.floor {
            return Since::Everything(Arc::clone(&memory.view));
        }
        let start = memory.changes.partition_point(|change| change.index <= index);
        let changes = memory.changes.range(start..).cloned().collect();
        Since::Changes(changes, memory.view.answers.index.max(index))
    }

    fn lock(&self) -> MutexGuard<'_, Memory> {
        self.memory.lock()
    }
}

/// What is different in `new`.
fn compare(old: &View, new: &View) -> Vec<Change> {
    let index = new.answers.index;
    let change = |(id, before, after): Difference<'_, ServiceId, Arc<ServiceStatus>>| {
        let what = match (before, after) {
            (_, None) => ServiceChangeKind::Deleted,
            (None, Some(status)) => ServiceChangeKind::Added(Arc::clone(status)),
            (Some(before), Some(status)) if before.revision != status.revision => {
                ServiceChangeKind::Declared(Arc::clone(status))
            }
            (Some(_), Some(status)) => ServiceChangeKind::Moved(Arc::clone(status)),
        };
        Change { index, id: id.clone(), what }
    };
    old.services.differences(&new.services).map(change).collect()
}
