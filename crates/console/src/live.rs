//! Signals browsers to reload their page whenever the log grows, or a quorum comes or goes.
//!
//! One task polls the cluster for all browsers, and only while one listens. Events carry no data,
//! and are sent one at a time, so that many browsers cause a steady trickle of requests.

use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use axum::body::Body;
use axum::http::StatusCode;
use axum::http::header::CONTENT_TYPE;
use axum::response::{IntoResponse as _, Response};
use futures_util::stream::{self, StreamExt as _};
use holdfast_watch::WatchExt as _;
use parking_lot::Mutex;
use tokio::sync::watch;
use tokio::time::{Instant, sleep, sleep_until, timeout};
use tonic::metadata::MetadataMap;

use crate::Viewer;
use crate::pulse::AgentChooser;

/// Pause between two polls.
const POLL_EVERY: Duration = Duration::from_millis(150);
/// Least time between two events, to whichever browsers.
const EVENT_GAP: Duration = Duration::from_millis(20);
/// Longest silence of a stream. Only a write notices that a browser is gone.
const KEEP_ALIVE: Duration = Duration::from_secs(5);
/// Time after which a stream ends. The browser reconnects, and the host checks its session again.
const STREAM_LIFE: Duration = Duration::from_secs(60);
/// Most browser tabs that listen at once.
const MOST_LISTENERS: usize = 1024;

pub(crate) struct Live {
    chooser: Arc<AgentChooser>,
    version: watch::Sender<String>,
    /// While the poller runs: the credentials of the latest listener, which it uses.
    polling_as: Mutex<Option<MetadataMap>>,
    /// The earliest time of the next event.
    next_turn: Mutex<Instant>,
}

impl Live {
    pub(crate) fn new(chooser: Arc<AgentChooser>) -> Self {
        let (version, next_turn) = (watch::Sender::default(), Mutex::new(Instant::now()));
        Self { chooser, version, polling_as: Mutex::default(), next_turn }
    }

    /// Returns a stream of server-sent events, which starts with one.
    pub(crate) async fn listen(self: &Arc<Self>, viewer: &Viewer) -> Response {
        if self.version.receiver_count() >= MOST_LISTENERS {
            return (StatusCode::TOO_MANY_REQUESTS, "Too many tabs are open.").into_response();
        }
        let is_refused = self.chooser.choose(&viewer.metadata).await.is_err_and(|problem| {
            matches!(problem.code, tonic::Code::PermissionDenied | tonic::Code::Unauthenticated)
        });
        if is_refused {
            return StatusCode::FORBIDDEN.into_response();
        }
        let mut version = self.version.subscribe();
        version.mark_changed();
        if self.polling_as.lock().replace(viewer.metadata.clone()).is_none() {
            tokio::spawn(Arc::clone(self).poll());
        }
        let events = stream::unfold((Arc::clone(self), version), |(live, mut version)| async {
            let event = match timeout(KEEP_ALIVE, version.changed()).await {
                Ok(_) => {
                    sleep_until(live.turn()).await;
                    version.mark_unchanged();
                    "retry: 500\ndata: changed\n\n"
                }
                Err(_) => ":\n\n",
            };
            Some((Ok::<_, Infallible>(event), (live, version)))
        });
        let body = Body::from_stream(events.take_until(sleep(STREAM_LIFE)));
        ([(CONTENT_TYPE, "text/event-stream")], body).into_response()
    }

    fn turn(&self) -> Instant {
        let mut next = self.next_turn.lock();
        let turn = Instant::now().max(*next);
        *next = turn + EVENT_GAP;
        turn
    }

    async fn poll(self: Arc<Self>) {
        while let Some(metadata) = self.credentials() {
            let pulse = self.chooser.choose(&metadata).await;
            let version = pulse.map(|(_, pulse)| pulse.version()).unwrap_or_default();
            if self.version.current() != version {
                self.version.send_replace(version);
            }
            sleep(POLL_EVERY).await;
        }
    }

    /// Returns `None` once no one listens; the next listener then starts another poller.
    fn credentials(&self) -> Option<MetadataMap> {
        let mut polling_as = self.polling_as.lock();
        polling_as.take_if(|_| self.version.receiver_count() == 0);
        polling_as.clone()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_hundred_browsers_take_turns_and_a_single_one_does_not_wait() {
        let channel = tonic::transport::Endpoint::from_static("http://127.0.0.1:1").connect_lazy();
        let (live, start) =
            (Live::new(Arc::new(AgentChooser::new(Arc::new(channel)))), Instant::now());
        let turns: Vec<Instant> = (0..100).map(|_| live.turn()).collect();
        assert_eq!((turns[0], turns[99]), (start, start + 99 * EVENT_GAP));
        sleep(KEEP_ALIVE).await;
        assert_eq!(live.turn(), Instant::now());
    }
}
