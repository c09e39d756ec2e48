//! Views for tasks that follow the state beside requests, such as DNS.
//!
//! Each view wakes some ten tasks. While hundreds of changes a second are applied, these tasks get
//! a view only now and then, so that they leave the processor to the changes. A view that comes
//! after a quiet time is passed on at once: a failover waits for nothing.

use std::sync::Arc;
use std::time::Duration;

use holdfast_state::View;
use openraft::AsyncRuntime as _;
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;

use crate::rt::Rt;

/// The least time between two views.
const PAUSE: Duration = Duration::from_millis(10);

/// Passes views on until `stop`. The newest view always arrives.
pub(super) fn begin(
    mut views: watch::Receiver<Arc<View>>,
    stop: CancellationToken,
) -> watch::Receiver<Arc<View>> {
    let first = views.borrow_and_update().clone();
    let (sender, steady) = watch::channel(first);
    drop(Rt::spawn(async move {
        let pass_on = async {
            while views.changed().await.is_ok() {
                sender.send_replace(views.borrow_and_update().clone());
                tokio::time::sleep(PAUSE).await;
            }
        };
        stop.run_until_cancelled(pass_on).await;
        // Whoever follows a group that has ended waits for a view that never comes.
        sender.closed().await;
    }));
    steady
}

#[cfg(test)]
mod tests {
    use tokio::time::Instant;

    use super::*;

    fn view(index: u64) -> Arc<View> {
        let mut view = View::default();
        Arc::make_mut(&mut view.answers).index = index;
        Arc::new(view)
    }

    #[tokio::test(start_paused = true)]
    async fn the_first_view_passes_at_once_and_those_in_a_row_leave_pauses() {
        let (views, source) = watch::channel(view(0));
        let mut steady = begin(source, CancellationToken::new());
        tokio::time::sleep(PAUSE).await;
        let begun = Instant::now();
        views.send_replace(view(1));
        steady.changed().await.expect("it goes on");
        assert_eq!(
            (steady.borrow_and_update().answers.index, begun.elapsed()),
            (1, Duration::ZERO)
        );
        for index in 2..=100 {
            views.send_replace(view(index));
            tokio::task::yield_now().await;
        }
        steady.changed().await.expect("it goes on");
        assert_eq!(steady.borrow_and_update().answers.index, 100, "those between are passed over");
        assert!(begun.elapsed() >= PAUSE);
    }
}
