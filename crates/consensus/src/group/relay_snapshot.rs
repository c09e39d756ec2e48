//! Sends a fresh snapshot to a member whose [relayed copy](super::relay) is far behind.
//!
//! ```text
//! first request ─▶ state, encoded as a snapshot ─▶ further parts, for any member ─▶ dropped
//! ```
//!
//! The stored snapshot would not do: the entries after it take as long as the member's own start.
//!
//! Invariants: nothing is written, so no request can stop a member whose disk is full. Members that
//! start together share one encoding.

use std::collections::BTreeSet;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use holdfast_types::AgentId;
use holdfast_wire::peer::{MAX_CHUNK_BYTES, PeerRefusal};
use openraft::AsyncRuntime as _;
use tokio::sync::{Mutex, Semaphore};
use tokio_util::sync::CancellationToken;

use super::Group;
use super::serve::{internal, malformed};
use crate::codec::rpc::{SnapshotPartCall, SnapshotPartReply};
use crate::codec::{decode, encode};
use crate::rt::Rt;
use crate::state_machine::SnapshotIo;

/// An encoded state is dropped when nobody has asked for it for so long.
const KEPT_FOR: Duration = Duration::from_secs(5);

/// A member sends its state alone for so long, before a second one is asked.
const HEAD_START: Duration = Duration::from_secs(3);
/// More senders would only share the link of the member that asks.
const MOST_SENDERS: usize = 2;

/// Chooses the members that one copy asks for their state.
///
/// A second state is not taken: a large one may be far behind again when it has arrived.
pub(super) struct Demand {
    senders: Semaphore,
    /// The members that were asked. It is locked during a head start.
    asked: Mutex<BTreeSet<AgentId>>,
    is_met: CancellationToken,
}

impl Demand {
    pub(super) fn new() -> Self {
        let senders = Semaphore::new(MOST_SENDERS);
        Self { senders, asked: Mutex::default(), is_met: CancellationToken::new() }
    }

    /// Runs `fetch` in the turn of its member. `None` if that fails, failed before, or another member was faster.
    pub(super) async fn ask<T>(
        &self,
        member: AgentId,
        fetch: impl Future<Output = Option<T>>,
    ) -> Option<T> {
        let in_turn = async {
            let _sender = self.senders.acquire().await.ok()?;
            let (mut asked, mut fetch) = (self.asked.lock().await, pin!(fetch));
            if self.is_met.is_cancelled() || !asked.insert(member) {
                return None;
            }
            if let Ok(state) = tokio::time::timeout(HEAD_START, &mut fetch).await {
                return state;
            }
            drop(asked);
            fetch.await
        };
        self.is_met.run_until_cancelled(in_turn).await?.inspect(|_| self.is_met.cancel())
    }
}

/// The encoded state that other members are fetching, if any.
#[derive(Debug, Clone, Default)]
pub(super) struct Offer(Arc<Mutex<Option<Encoded>>>);

#[derive(Debug)]
struct Encoded {
    index: u64,
    file: Bytes,
    was_asked_for: bool,
}

impl Offer {
    async fn drop_when_unused(self) {
        loop {
            tokio::time::sleep(KEPT_FOR).await;
            let mut offer = self.0.lock().await;
            if offer.take_if(|it| !std::mem::take(&mut it.was_asked_for)).is_some() {
                return;
            }
        }
    }
}

impl Group {
    /// Answers the request [`SnapshotPartCall`] from the present state.
    pub(super) async fn give_state(&self, body: &[u8]) -> Result<Bytes, PeerRefusal> {
        let call: SnapshotPartCall = decode("request for the state", body).map_err(malformed)?;
        // The state of a member that has stopped may be the reason.
        self.raft().map_err(internal)?;
        if self.0.machine.applied_index() < call.reach {
            return Err(internal("this member is also lagging"));
        }
        let mut offer = self.0.offer.0.lock().await;
        if offer.is_none() {
            drop(Rt::spawn(self.0.offer.clone().drop_when_unused()));
        }
        offer.take_if(|encoded| encoded.index < call.reach);
        let Encoded { file, was_asked_for, .. } = offer.get_or_insert_with(|| {
            let (index, file) = self.0.machine.as_file();
            Encoded { index, file, was_asked_for: true }
        });
        *was_asked_for = true;
        let part = SnapshotIo::slice(file, call.offset, MAX_CHUNK_BYTES);
        Ok(encode(&SnapshotPartReply { part, length: file.len() as u64 }).into())
    }
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;

    use futures_util::future::join_all;
    use tokio::time::{Instant, sleep};

    use super::*;

    /// Asks members that take so many seconds. Returns who delivers, after how many seconds, and how many sent.
    async fn race(times: [u64; 4]) -> (Vec<u64>, u64, u32) {
        let (demand, begun, senders) = (Demand::new(), Instant::now(), &Cell::new(0));
        let asks = (1..).zip(times).map(|(member, time)| {
            demand.ask(AgentId(member), async move {
                senders.set(senders.get() + 1);
                sleep(Duration::from_secs(time)).await;
                Some(member)
            })
        });
        let delivered = join_all(asks).await.into_iter().flatten().collect();
        (delivered, begun.elapsed().as_secs(), senders.get())
    }

    #[tokio::test(start_paused = true)]
    async fn a_slow_sender_is_overtaken_and_a_large_state_has_two_senders_at_most() {
        assert_eq!(race([1; 4]).await, (vec![1], 1, 1));
        assert_eq!(race([600, 1, 1, 1]).await, (vec![2], 4, 2));
        assert_eq!(race([60; 4]).await, (vec![1], 60, 2));
    }
}
