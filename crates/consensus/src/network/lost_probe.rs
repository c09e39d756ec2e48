//! Repeats a probe of a follower's log that was never answered.
//!
//! A new leader first probes at the end of its own log, but openraft does so only once. If the follower is down then,
//! it bisects the whole log later, at one round trip per step. Steps below the follower's end succeed, so they bring
//! no conflict hint.
//!
//! Invariant: every reply follows a real answer to this leader, because openraft takes replies as confirmations of its
//! leadership. A repeated probe only moves the search; it never acknowledges entries.

use openraft::errors::RPCError;
use openraft::network::RPCOption;
use openraft::raft::{AppendEntriesRequest, AppendError, AppendResult, ConflictHint};

use super::Peer;
use crate::types::{LogId, Types};

impl Peer {
    /// Sends `request`, or in its place an unanswered probe of a later entry.
    #[expect(clippy::result_large_err, reason = "openraft defines the error")]
    pub(super) async fn append_or_repeat_probe(
        &mut self,
        request: AppendEntriesRequest<Types>,
        option: RPCOption,
    ) -> Result<AppendResult<Types>, RPCError<Types>> {
        if request.entries.is_empty() {
            return self.append(request, option).await;
        }
        let reply = match self.unanswered {
            Some((vote, probed)) if vote == request.vote && Some(probed) > request.prev_log_id => {
                let (prev_log_id, entries) = (Some(probed), Vec::new());
                let probe = AppendEntriesRequest { prev_log_id, entries, ..request };
                // A success cannot reach beyond `request`, so a hint says where to continue.
                self.append(probe, option).await?.and(Err(AppendError::Conflict {
                    log_id: LogId { index: probed.index + 1, ..probed },
                    hint: Some(ConflictHint::new(vec![probed])),
                }))
            }
            _ => {
                self.unanswered = request.prev_log_id.map(|previous| (request.vote, previous));
                self.append(request, option).await?
            }
        };
        self.unanswered = None;
        Ok(reply)
    }
}
