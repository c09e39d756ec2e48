//! Gives the present state to a member whose [copy](super::relay) is far behind.
//!
//! ```text
//! first part is asked for ─▶ state, encoded as a snapshot's file ─▶ further parts, for any member ─▶ dropped
//! ```
//!
//! The stored snapshot would not do: the entries after it take as long as the member's own start.
//!
//! Invariants: nothing is written, so no request can stop a member whose disk is full. Members that
//! start together share one encoding.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use holdfast_wire::peer::{MAX_CHUNK_BYTES, PeerRefusal};
use openraft::AsyncRuntime as _;
use tokio::sync::Mutex;

use super::Group;
use super::mend::{failed, malformed};
use crate::codec::rpc::{SnapshotPartCall, SnapshotPartReply};
use crate::codec::{decode, encode};
use crate::rt::Rt;
use crate::state_machine::SnapshotIo;

/// An encoded state is dropped when nobody has asked for it for so long.
const KEPT_FOR: Duration = Duration::from_secs(5);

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
        let call: SnapshotPartCall = decode("question for the state", body).map_err(malformed)?;
        // The state of a member that has stopped may be the reason.
        self.raft().map_err(failed)?;
        if self.0.machine.progress().borrow().applied < call.reach {
            return Err(failed("this member is behind too"));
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
