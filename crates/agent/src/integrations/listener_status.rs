//! Why an integration does not listen, for the log and `doctor`.

use std::time::Duration;

use holdfast_watch::WatchExt as _;
use tokio::sync::watch;

/// Pause before a listener that could not be opened is tried again.
const RETRY: Duration = Duration::from_secs(1);

/// The state of one integration's listeners. Clones share it.
#[derive(Debug, Clone, Default)]
pub(crate) struct ListenerStatus(watch::Sender<Option<String>>);

impl ListenerStatus {
    /// Returns why the integration is not served.
    pub(crate) fn problem(&self) -> Option<String> {
        self.0.current()
    }

    /// Records a problem, and logs it if it is new.
    pub(super) fn fail(&self, problem: &str) {
        if self.0.send_replace(Some(problem.to_owned())).as_deref() != Some(problem) {
            tracing::error!(problem, "an integration listener is unavailable");
        }
    }

    /// Repeats `attempt` until it succeeds. The rest of the agent does not depend on that.
    pub(super) async fn open<T, F>(&self, mut attempt: impl FnMut() -> F) -> T
    where
        F: Future<Output = Result<T, String>>,
    {
        loop {
            match attempt().await {
                Ok(opened) => {
                    self.0.send_replace(None);
                    return opened;
                }
                Err(problem) => self.fail(&problem),
            }
            tokio::time::sleep(RETRY).await;
        }
    }
}
