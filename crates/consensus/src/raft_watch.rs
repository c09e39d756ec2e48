//! The methods of [`holdfast_watch`] for openraft's watch channels, which wrap tokio's.
#![expect(clippy::disallowed_methods, reason = "this module wraps them")]

use holdfast_watch::forbid_nesting;
use openraft::async_runtime::WatchReceiver as _;
use openraft_rt_tokio::TokioWatchReceiver;

/// Reads Raft's metrics without exposing a lock guard.
pub(crate) trait RaftWatchExt<T> {
    /// As [`holdfast_watch::WatchExt::read`].
    fn read<R>(&self, select: impl FnOnce(&T) -> R) -> R;

    /// As [`holdfast_watch::ReceiverExt::read_and_update`].
    fn read_and_update<R>(&mut self, select: impl FnOnce(&T) -> R) -> R;
}

impl<T: Send + Sync> RaftWatchExt<T> for TokioWatchReceiver<T> {
    fn read<R>(&self, select: impl FnOnce(&T) -> R) -> R {
        forbid_nesting(|| select(&self.borrow_watched()))
    }

    fn read_and_update<R>(&mut self, select: impl FnOnce(&T) -> R) -> R {
        forbid_nesting(|| select(&self.borrow_and_update()))
    }
}
