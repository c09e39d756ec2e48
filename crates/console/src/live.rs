//! Tells browsers when to ask for their page again: whenever the log has grown, or the cluster's reach has changed.
//!
//! One task looks at the cluster for all browsers, and only while one listens. It follows the index of the log and not
//! the audit log, which needs a right of its own and lacks the opinions of observers.

use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use axum::body::Body;
use futures_util::stream;
use tokio::sync::watch;

use crate::source::ConsoleSource;

/// Pause between two looks at the cluster.
const LOOK_EVERY: Duration = Duration::from_millis(100);
/// Longest silence of a stream. A write is what notices that a browser is gone.
const KEEP_ALIVE: Duration = Duration::from_secs(5);
/// Most browser tabs that listen at once.
const MOST_LISTENERS: usize = 32;

/// A word that changes whenever pages may have changed.
#[derive(Debug, Default)]
pub(crate) struct Live(watch::Sender<String>);

impl Live {
    /// Looks at the cluster, for ever.
    pub(crate) async fn follow(&self, source: &Arc<dyn ConsoleSource>) {
        loop {
            tokio::time::sleep(LOOK_EVERY).await;
            if self.0.receiver_count() == 0 {
                continue;
            }
            let source = Arc::clone(source);
            let news = match tokio::task::spawn_blocking(move || source.pulse()).await {
                Ok(Ok(pulse)) => {
                    format!("{} {}", pulse.index + pulse.regions, pulse.doubt.is_none())
                }
                Ok(Err(_)) | Err(_) => "silent".to_owned(),
            };
            if *self.0.borrow() != news {
                self.0.send_replace(news);
            }
        }
    }

    /// Returns a stream of server-sent events, which begins with the present word; `None` if too many listen.
    pub(crate) fn listen(&self) -> Option<Body> {
        if self.0.receiver_count() >= MOST_LISTENERS {
            return None;
        }
        let mut news = self.0.subscribe();
        news.mark_changed();
        let events = stream::unfold(news, |mut news| async move {
            let event = match tokio::time::timeout(KEEP_ALIVE, news.changed()).await {
                Ok(Ok(())) => format!("retry: 1000\ndata: {}\n\n", *news.borrow_and_update()),
                Ok(Err(_)) => return None,
                Err(_) => ":\n\n".to_owned(),
            };
            Some((Ok::<_, Infallible>(event), news))
        });
        Some(Body::from_stream(events))
    }
}
