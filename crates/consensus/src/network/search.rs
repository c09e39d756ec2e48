//! Shortens a new leader's search for the end of a follower's log.
//!
//! openraft bisects the whole log, with one round trip for each step. That is 8 to 12 steps, in which the follower gets
//! nothing new, and a new leader commits nothing. But each answer of a follower says where its log ends:
//!
//! ```text
//! a step far below that end ─▶ ask the follower for the leader's entry there ─▶ it has it: the search ends there
//!                                      └▶ it has another: a little lower       └▶ the next steps are answered here
//! ```
//!
//! The last steps go to the follower again. If nothing is found, all do.
//!
//! Invariant: a step is answered here only with what the follower has acknowledged to this leader, and only up to the
//! entry before the step's own. openraft takes each other answer as a confirmation of its leadership, on which reads rely.

use openraft::errors::RPCError;
use openraft::network::{RPCOption, RaftNetworkV2 as _};
use openraft::raft::{
    AppendEntriesRequest, AppendEntriesResponse, StreamAppendError, StreamAppendResult,
};

use super::Peer;
use crate::types::{LogId, Types, Vote};

/// A question is worth its round trip if it is so many entries beyond the step.
const WORTH: u64 = 16;
/// How far below its end a follower's log is tried. A former leader has entries that nobody else got.
const BELOW: [u64; 4] = [0, 8, 64, 512];

type Step = AppendEntriesRequest<Types>;
type Reply = Result<StreamAppendResult<Types>, RPCError<Types>>;

/// What is known of a follower's log.
#[derive(Debug, Clone, Copy)]
pub(super) enum Search {
    /// Nothing yet.
    Open,
    /// It equals that of the leader `vote` up to `held`. Raft knows that up to `told`.
    Found { vote: Vote, held: u64, told: u64 },
    /// Raft does the rest.
    Over,
}

impl Peer {
    /// The reply to the first message of a stream, if that is a step which need not be sent.
    pub(super) async fn shorten(&mut self, step: &Step, option: &RPCOption) -> Option<Reply> {
        let last = step.entries.last()?.log_id.index;
        self.replicates = true;
        match self.search {
            Search::Open => self.find(step, last, option).await,
            Search::Found { vote, held, told } => {
                let is_news = |previous: &LogId| told < previous.index && previous.index <= held;
                let previous = step.prev_log_id.filter(is_news).filter(|_| vote == step.vote);
                let go_on = |told: LogId| Search::Found { vote, held, told: told.index };
                self.search = previous.map_or(Search::Over, go_on);
                Some(Ok(Ok(Some(previous?))))
            }
            Search::Over => None,
        }
    }

    /// Asks the follower for entries near the end of its log, if that lies far beyond `last`.
    async fn find(&mut self, step: &Step, last: u64, option: &RPCOption) -> Option<Reply> {
        let end = self.link.tidings.end_of(self.address.id).min(self.log.last_index());
        if end <= last + WORTH {
            return None;
        }
        let guesses = BELOW.map(|below| end.saturating_sub(below));
        for guess in guesses.into_iter().filter(|guess| *guess > last + WORTH) {
            let Some(id) = self.own_id(guess, &step.vote) else { break };
            let (vote, leader_commit) = (step.vote, step.leader_commit);
            let question = Step { vote, prev_log_id: Some(id), entries: Vec::new(), leader_commit };
            match self.append_entries(question, option.clone()).await {
                Ok(AppendEntriesResponse::Success) => {
                    self.search = Search::Found { vote, held: guess, told: 0 };
                    // Raft searches only below a conflict.
                    let beyond = LogId { index: guess + 1, ..id };
                    return Some(Ok(Err(StreamAppendError::Conflict(beyond))));
                }
                Ok(AppendEntriesResponse::HigherVote(vote)) => {
                    return Some(Ok(Err(StreamAppendError::HigherVote(vote))));
                }
                Ok(AppendEntriesResponse::Conflict | AppendEntriesResponse::PartialSuccess(_)) => {}
                Err(error) => return Some(Err(error)),
            }
        }
        self.search = Search::Over;
        None
    }

    /// The id of an entry in the log of the leader `vote`. `None` if another leader may have written there.
    fn own_id(&self, index: u64, vote: &Vote) -> Option<LogId> {
        let id = self.log.entries(index, index + 1, usize::MAX).ok()?.first()?.log_id;
        let leads = self.log.durable().0.is_some_and(|own| own.leader_id() == vote.leader_id());
        leads.then_some(id)
    }
}
