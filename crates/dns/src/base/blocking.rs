//! Runs long work, such as on a zone of 100,000 records, without blocking the thread's other tasks.
//! These may include Raft heartbeats, and late heartbeats cost a leader its leadership.

use std::panic::resume_unwind;
use std::thread;

use tokio::runtime::{Handle, RuntimeFlavor};

/// Does the work here, and lets another thread go on with the tasks of this one where there are several.
pub fn beside_other_tasks<T>(work: impl FnOnce() -> T) -> T {
    match Handle::try_current().map(|runtime| runtime.runtime_flavor()) {
        Ok(RuntimeFlavor::MultiThread) => tokio::task::block_in_place(work),
        _ => work(),
    }
}

/// Waits while a thread does the work and ends, or does it here if none can start.
///
/// This is for work with many passing blocks of memory. The allocator has pages for each thread, and frees only empty
/// ones. In a thread that stays, the work would fill pages which a few blocks of others then keep.
pub(crate) fn in_passing_thread<T: Send>(work: impl Fn() -> T + Sync) -> T {
    let builder = thread::Builder::new().name("dns-large".to_owned());
    thread::scope(|scope| match builder.spawn_scoped(scope, &work) {
        Ok(thread) => thread.join().unwrap_or_else(|panic| resume_unwind(panic)),
        Err(_) => work(),
    })
}
