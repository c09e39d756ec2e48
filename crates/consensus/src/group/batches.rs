//! Hands changes to Raft in batches.
//!
//! ```text
//! a change ─ none is under way ─▶ Raft
//!          └ one is ─▶ waits for its answer ─▶ Raft, together with all others that wait
//! ```
//!
//! A batch costs each member one message, one sync and one view, whatever its size. Raft sends a
//! follower one message at a time, so a change that waits here would otherwise wait there.
//!
//! At most [`IN_FLIGHT_LIMIT`](super::propose::IN_FLIGHT_LIMIT) changes wait, each of at most
//! [`Batches::LONGEST`] bytes.

use std::sync::Arc;
use std::time::Duration;

use futures_util::StreamExt as _;
use openraft::errors::{ClientWriteError, Fatal, RaftError};
use parking_lot::{Mutex, MutexGuard};
use tokio::runtime::Handle;
use tokio::sync::oneshot;
use tokio::time::Instant;

use super::Raft;
use crate::types::{Answer, Blob, Types};

/// The time after which a change no longer waits for the one before, which may never be answered.
const LONGEST_TURN: Duration = Duration::from_secs(1);

/// The answer to a change. Errors: those of Raft.
pub(super) type Written = Result<Answer, RaftError<Types, ClientWriteError<Types>>>;

/// Writes changes, one batch after the other.
#[derive(Clone)]
pub(crate) struct Batches(Arc<Shared>);

struct Shared {
    raft: Raft,
    queue: Mutex<Queue>,
}

#[derive(Default)]
struct Queue {
    /// The time since which a batch is under way.
    busy_since: Option<Instant>,
    waiting: Vec<Waiting>,
}

/// A change that waits for the next batch.
struct Waiting {
    change: Blob,
    answer: oneshot::Sender<Written>,
}

/// The right to have a batch under way. Its end begins the next batch, also if the caller gives up.
struct BatchPermit(Batches);

impl Batches {
    /// The longest change that shares a batch, in bytes.
    pub(super) const LONGEST: usize = 8 * 1024;

    pub(super) fn new(raft: Raft) -> Self {
        Self(Arc::new(Shared { raft, queue: Mutex::default() }))
    }

    /// Writes a change, and waits for its answer.
    #[expect(clippy::result_large_err, reason = "openraft defines the error")]
    pub(super) async fn write(&self, change: Blob) -> Written {
        if let Some(answer) = self.wait(&change) {
            return answer.await.unwrap_or(Err(RaftError::Fatal(Fatal::Stopped)));
        }
        let _turn = BatchPermit(self.clone());
        self.0.raft.client_write(change).await.map(|written| written.data)
    }

    /// Adds a change to the next batch. Returns `None` if the caller has the turn.
    fn wait(&self, change: &Blob) -> Option<oneshot::Receiver<Written>> {
        let mut queue = self.lock();
        if queue.busy_since.is_none_or(|since| since.elapsed() > LONGEST_TURN) {
            queue.busy_since = Some(Instant::now());
            return None;
        }
        let (answer, answered) = oneshot::channel();
        queue.waiting.push(Waiting { change: change.clone(), answer });
        Some(answered)
    }

    fn lock(&self) -> MutexGuard<'_, Queue> {
        self.0.queue.lock()
    }
}

impl BatchPermit {
    /// Writes a batch, and passes the answers on. Callers that gave up are left out.
    async fn write(self, batch: Vec<Waiting>) {
        let wanted = batch.into_iter().filter(|one| !one.answer.is_closed());
        let (changes, answers): (Vec<Blob>, Vec<oneshot::Sender<Written>>) =
            wanted.map(|one| (one.change, one.answer)).unzip();
        if changes.is_empty() {
            return;
        }
        // Callers learn from a dropped sender that Raft has stopped.
        let Ok(mut written) =
            self.0.0.raft.client_write_many(changes, openraft::raft::WriteOption::default()).await
        else {
            return;
        };
        for answer in answers {
            let Some(written) = written.next().await else { return };
            drop(answer.send(match written {
                Ok(Ok(written)) => Ok(written.response),
                Ok(Err(error)) => Err(RaftError::APIError(error)),
                Err(fatal) => Err(RaftError::Fatal(fatal)),
            }));
        }
    }
}

impl Drop for BatchPermit {
    fn drop(&mut self) {
        let waiting = {
            let mut queue = self.0.lock();
            let waiting = std::mem::take(&mut queue.waiting);
            queue.busy_since = (!waiting.is_empty()).then(Instant::now);
            waiting
        };
        // Without a runtime, nobody waits for an answer.
        if !waiting.is_empty()
            && let Ok(runtime) = Handle::try_current()
        {
            drop(runtime.spawn(Self(self.0.clone()).write(waiting)));
        }
    }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt as _;
    use futures_util::future::join_all;

    use super::*;
    use crate::testing::mutation;
    use crate::testing_net::Cluster;

    #[tokio::test(start_paused = true)]
    async fn changes_that_wait_become_one_batch_also_if_the_one_before_is_given_up() {
        let cluster = Cluster::formed(3).await;
        let leader = cluster.leader().await;
        let proposer = cluster.group(leader).0.proposer.clone().expect("it runs");
        let batches = &proposer.batches;
        let write = |number| {
            let change = Blob(holdfast_wire::entry::encode(&mutation(number)).into());
            let mut write = Box::pin(batches.write(change));
            assert!(write.as_mut().now_or_never().is_none());
            write
        };
        let first = write(1);
        let others: Vec<_> = (2..=4).map(write).collect();
        assert_eq!(batches.lock().waiting.len(), 3);
        drop(first);
        let written = join_all(others).await.into_iter();
        let answers = written.map(|written| written.expect("it is agreed on").0);
        let indexes: Vec<u64> = answers.map(|outcome| outcome.expect("a change").index).collect();
        assert_eq!(indexes, [indexes[0], indexes[0] + 1, indexes[0] + 2]);
        write(5).await.expect("the next one has its turn");
    }
}
