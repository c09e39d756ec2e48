//! Where the program's memory comes from, and how an agent gives back what it has freed.
//!
//! Allocators return memory to the system only while they are called, and mimalloc only that of the
//! calling thread. A quiet agent would keep the peak of its last large change for good. So a thread
//! sweeps at a fixed pace:
//!
//! ```text
//! memory ─▶ each worker of the runtime frees its empty pages ─▶ free pages go back to the system
//! ```
//!
//! Threads that answer DNS take no part in a sweep. A busy worker is not waited for.

mod allocator;

#[cfg(test)]
mod tests;

use std::sync::{Arc, Condvar, Mutex, PoisonError};
use std::thread;
use std::time::Duration;

use tokio::runtime::Handle;

pub use allocator::restore_huge_pages;

/// The time between two sweeps.
const SWEEP_EVERY: Duration = Duration::from_secs(2);
/// A sweep holds a worker for so long at most, while the other workers wake.
const LONGEST_HOLD: Duration = Duration::from_millis(1);
/// A spare thread of the runtime ends after this time without work, which frees its pages.
pub const SPARE_THREADS_STAY: Duration = Duration::from_secs(2);

/// Begins to sweep for the current runtime, until the process ends.
pub fn keep_sweeping() {
    // This thread has parsed the command line, and no sweep reaches it.
    allocator::free_own_pages();
    let runtime = Handle::current();
    let sweep = move || {
        loop {
            thread::park_timeout(SWEEP_EVERY);
            on_each_worker(&runtime, LONGEST_HOLD, allocator::free_own_pages);
            allocator::give_back();
        }
    };
    if let Err(error) = thread::Builder::new().name("memory".to_owned()).spawn(sweep) {
        tracing::warn!(%error, "freed memory goes back to the system late, because a thread cannot start");
    }
}

/// Runs `work` on each worker that is free within `hold`, and returns when all its tasks have ended.
///
/// The runtime has no call for this. It wakes a sleeping worker only while all others are busy, so
/// each task keeps its worker until the last one has begun. All tasks share one deadline.
fn on_each_worker(runtime: &Handle, hold: Duration, work: impl Fn() + Clone + Send + 'static) {
    let workers = runtime.metrics().num_workers();
    let meeting = Arc::new((Mutex::new(workers), Condvar::new()));
    let deadline = tokio::time::Instant::now() + hold;
    let visit = |_| {
        let (meeting, work) = (meeting.clone(), work.clone());
        runtime.spawn(async move {
            let (missing, arrived) = &*meeting;
            let mut missing = missing.lock().unwrap_or_else(PoisonError::into_inner);
            *missing -= 1;
            if *missing == 0 {
                arrived.notify_all();
            }
            let left = deadline.saturating_duration_since(tokio::time::Instant::now());
            drop(arrived.wait_timeout_while(missing, left, |missing| *missing > 0));
            work();
        })
    };
    let tasks: Vec<_> = (0..workers).map(visit).collect();
    // A task fails only if the runtime has ended.
    runtime.block_on(futures_util::future::join_all(tasks));
}
