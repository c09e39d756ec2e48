//! Watching services: everything there is, or what happened since, and then each change.
//!
//! Each batch ends with a BOOKMARK, which alone moves the place to resume from: a watcher that is cut off in the middle
//! of a batch hears all of it again.

use std::collections::VecDeque;
use std::ops::Bound;
use std::sync::Arc;

use futures_util::StreamExt as _;
use futures_util::stream::BoxStream;
use holdfast_state::View;
use holdfast_types::ServiceId;
use holdfast_wire::pb::v1::{self as pb, WatchKind};
use tokio::sync::watch;
use tonic::Status;

use super::heartbeat::Counted;
use crate::audit::attester::service_has_secret;
use crate::failover::watch_history::{Change, ServiceChangeKind, Since};
use crate::server::caller::Caller;
use crate::server::context::{Context, closing};
use crate::server::services::{entry, in_namespace};

/// Services put into messages at once; the rest of a listing waits until these are sent.
const BATCH: usize = 64;

/// A watcher at work.
struct Watcher {
    context: Context,
    caller: Caller,
    request: pb::WatchServicesRequest,
    latest: watch::Receiver<u64>,
    /// Everything up to this index was sent.
    sent: u64,
    pending: VecDeque<Pending>,
    ready: VecDeque<pb::WatchServicesResponse>,
    ended: bool,
    _counted: Counted,
}

/// What is yet to be put into messages.
enum Pending {
    Reset,
    Change(Change),
    /// Every service of a view after this one. The view is kept, not a list of its services.
    Everything(Arc<View>, Option<ServiceId>),
    Bookmark(u64),
}

/// Tells what happens to services.
pub(crate) fn watch(
    context: &Context,
    caller: Caller,
    request: pb::WatchServicesRequest,
) -> BoxStream<'static, Result<pb::WatchServicesResponse, Status>> {
    let watcher = Watcher {
        _counted: Counted::new("watch"),
        latest: context.feed.latest(),
        sent: request.resume_index,
        context: context.clone(),
        caller,
        request,
        pending: VecDeque::new(),
        ready: VecDeque::new(),
        ended: false,
    };
    futures_util::stream::unfold(watcher, next).boxed()
}

async fn next(
    mut watcher: Watcher,
) -> Option<(Result<pb::WatchServicesResponse, Status>, Watcher)> {
    loop {
        if let Some(response) = watcher.ready.pop_front() {
            return Some((Ok(response), watcher));
        }
        if !watcher.pending.is_empty() {
            watcher.prepare();
            continue;
        }
        if watcher.ended {
            return None;
        }
        if watcher.collect() {
            continue;
        }
        let closed = watcher.context.closing.clone();
        let goes_on = tokio::select! {
            biased;
            () = closed.cancelled() => false,
            changed = watcher.latest.changed() => changed.is_ok(),
        };
        if !goes_on {
            watcher.ended = true;
            return Some((Err(closing()), watcher));
        }
    }
}

impl Watcher {
    /// Collects what is new; says whether there is anything.
    fn collect(&mut self) -> bool {
        self.latest.mark_unchanged();
        match self.context.feed.since(self.sent) {
            Since::Changes(_, index) if index == self.sent => false,
            Since::Changes(changes, index) => {
                self.pending.extend(changes.into_iter().map(Pending::Change));
                self.finish(index)
            }
            Since::Everything(view) => {
                if self.sent != 0 {
                    self.pending.push_back(Pending::Reset);
                }
                // An empty state has index 0, which would ask for everything again.
                let index = view.answers.index.max(1);
                self.pending.push_back(Pending::Everything(view, None));
                self.finish(index)
            }
        }
    }

    fn finish(&mut self, index: u64) -> bool {
        self.pending.push_back(Pending::Bookmark(index));
        true
    }

    /// Puts the next few into messages.
    fn prepare(&mut self) {
        for _ in 0..BATCH {
            match self.pending.pop_front() {
                None => return,
                Some(Pending::Reset) => self.say(WatchKind::Reset, String::new(), None),
                Some(Pending::Bookmark(index)) => {
                    self.sent = index;
                    self.say(WatchKind::Bookmark, String::new(), None);
                }
                Some(Pending::Change(change)) => self.add(change),
                Some(Pending::Everything(view, after)) => {
                    let start = after.as_ref().map_or(Bound::Unbounded, Bound::Excluded);
                    let Some((id, status)) = view.services.iter_from(start).next() else {
                        continue;
                    };
                    let (id, what) = (id.clone(), ServiceChangeKind::Added(Arc::clone(status)));
                    let index = view.answers.index;
                    self.pending.push_front(Pending::Everything(view, Some(id.clone())));
                    self.add(Change { index, id, what });
                }
            }
        }
    }

    /// Puts a change into a message, if the request asks for it.
    fn add(&mut self, change: Change) {
        if !in_namespace(&change.id, &self.request.namespace) || !self.caller.reads(&change.id) {
            return;
        }
        let id = change.id.to_string();
        let (kind, status) = match change.what {
            ServiceChangeKind::Added(status) => (WatchKind::Added, Some(status)),
            ServiceChangeKind::Moved(_) if self.request.declarations_only => return,
            ServiceChangeKind::Declared(status) | ServiceChangeKind::Moved(status) => {
                (WatchKind::Modified, Some(status))
            }
            ServiceChangeKind::Deleted => (WatchKind::Deleted, None),
        };
        if status.as_ref().is_some_and(|status| service_has_secret(&status.spec)) {
            self.context.note_secret_read(&self.caller.actor, "service/*");
        }
        let entry = status.map(|status| entry(&self.context, &status));
        self.say(kind, id, entry);
    }

    fn say(&mut self, kind: WatchKind, service_id: String, service: Option<pb::ServiceEntry>) {
        let (kind, resume_index) = (kind as i32, self.sent);
        let response = pb::WatchServicesResponse { kind, resume_index, service_id, service };
        self.ready.push_back(response);
    }
}
