//! Reads tokio's watch channels without exposing their lock guards.
//!
//! `borrow()` returns the guard of a read lock, which as a temporary lives until the end of its
//! statement. A waiting writer blocks new readers, so a second read in that statement deadlocks if
//! a writer arrives between the two. `clippy.toml` therefore forbids `borrow()` in favour of these
//! methods, which release the lock before they return.
#![expect(clippy::disallowed_methods, reason = "this crate wraps them")]

use std::cell::Cell;

use tokio::sync::watch::{Receiver, Sender};

/// Reads either end of a watch channel.
pub trait WatchExt<T> {
    /// Calls `select` under the channel's read lock.
    ///
    /// `select` must be short and take no other lock. Debug builds panic if it reads a channel.
    fn read<R>(&self, select: impl FnOnce(&T) -> R) -> R;

    /// Returns a clone of the value.
    fn current(&self) -> T
    where
        T: Clone,
    {
        self.read(T::clone)
    }
}

/// Reads a watch channel and marks its value as seen, so that `changed()` waits for a newer one.
pub trait ReceiverExt<T> {
    /// As [`WatchExt::read`].
    fn read_and_update<R>(&mut self, select: impl FnOnce(&T) -> R) -> R;

    /// As [`WatchExt::current`].
    fn current_and_update(&mut self) -> T
    where
        T: Clone,
    {
        self.read_and_update(T::clone)
    }
}

impl<T> WatchExt<T> for Sender<T> {
    fn read<R>(&self, select: impl FnOnce(&T) -> R) -> R {
        forbid_nesting(|| select(&self.borrow()))
    }
}

impl<T> WatchExt<T> for Receiver<T> {
    fn read<R>(&self, select: impl FnOnce(&T) -> R) -> R {
        forbid_nesting(|| select(&self.borrow()))
    }
}

impl<T> ReceiverExt<T> for Receiver<T> {
    fn read_and_update<R>(&mut self, select: impl FnOnce(&T) -> R) -> R {
        forbid_nesting(|| select(&self.borrow_and_update()))
    }
}

thread_local! {
    static IS_READING: Cell<bool> = const { Cell::new(false) };
}

/// Runs a read of a watch channel, and in debug builds panics if another one is in progress.
///
/// This turns a deadlock that needs a rare race into a failure of every test that reaches it.
pub fn forbid_nesting<R>(read: impl FnOnce() -> R) -> R {
    struct Reading;

    impl Drop for Reading {
        fn drop(&mut self) {
            IS_READING.set(false);
        }
    }

    if !cfg!(debug_assertions) {
        return read();
    }
    assert!(!IS_READING.replace(true), "a watch channel was read under the lock of another read");
    let _reading = Reading;
    read()
}

#[cfg(test)]
mod tests {
    use std::sync::mpsc;
    use std::time::Duration;

    use tokio::sync::watch;

    use super::*;

    #[test]
    fn a_write_between_two_reads_of_one_statement_completes() {
        let (sender, receiver) = watch::channel(1);
        let (written, write) = mpsc::channel();
        let read_after_write = || {
            std::thread::spawn(move || written.send(sender.send_replace(2)));
            write.recv_timeout(Duration::from_secs(60)).expect("the first read has ended");
            receiver.current()
        };
        let values = (receiver.current(), read_after_write());
        assert_eq!(values, (1, 2));
    }

    #[test]
    fn only_an_updating_read_marks_the_value_as_seen() {
        let (sender, mut receiver) = watch::channel(1);
        sender.send_replace(2);
        assert_eq!(receiver.current(), 2);
        assert!(receiver.has_changed().expect("the channel is open"));
        assert_eq!(receiver.current_and_update(), 2);
        assert!(!receiver.has_changed().expect("the channel is open"));
    }

    #[test]
    #[cfg(debug_assertions)]
    fn a_nested_read_panics_and_later_reads_succeed() {
        let sender = Sender::new(1);
        let nested = std::panic::AssertUnwindSafe(|| sender.read(|_| sender.current()));
        assert!(std::panic::catch_unwind(nested).is_err());
        assert_eq!(sender.current(), 1);
    }
}
