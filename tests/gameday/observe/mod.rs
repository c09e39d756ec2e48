//! What users of the deployment see. Nothing here uses Holdfast's API.

pub(crate) mod answers;
pub(crate) mod clients;
pub(crate) mod receiver;

use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use holdfast_tests::lab::Host;
use holdfast_tests::poll;

/// A log that a background thread fills until the recorder is dropped.
#[derive(Debug)]
struct Recorder<T>(Arc<Mutex<T>>);

impl<T: Send + 'static> Recorder<T> {
    /// Repeats `step` on `host`, with `pause` in between.
    fn start(
        host: &Host,
        pause: Duration,
        empty: T,
        mut step: impl FnMut(&Self) + Send + 'static,
    ) -> Self {
        let log = Arc::new(Mutex::new(empty));
        let weak = Arc::downgrade(&log);
        let host = host.clone();
        let repeat = move || {
            while let Some(log) = weak.upgrade() {
                step(&Self(log));
                poll::pause(pause);
            }
            Ok(())
        };
        std::thread::spawn(move || host.inside(repeat));
        Self(log)
    }

    fn log(&self) -> MutexGuard<'_, T> {
        self.0.lock().expect("no thread panics while it holds the log")
    }
}
