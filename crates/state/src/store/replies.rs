//! Remembers the results of requests, so that a repeated request is carried out only once.
//!
//! A client of the API may repeat a request for a day. A dynamic update is repeated in two ways.
//! Its agent repeats it under the same request id for seconds. Its client can repeat the signed
//! message while agents accept the signature: twice the longest fudge (10 min), plus the difference
//! of their clocks. So updates are forgotten after an hour. Reports of events and of guards are as
//! frequent, and are kept with them, as are the acceptances of validating hooks.
//!
//! Invariant: updates and other requests have limits of their own, so frequent updates do not
//! shorten the time for people's requests. A result is in exactly one of the two orders while it is
//! remembered.

use alloc::collections::VecDeque;
use core::time::Duration;

use holdfast_types::id::RequestId;
use holdfast_types::logic_version::BOUND_REQUEST_IDS;
use holdfast_types::shared_map::SharedMap;
use holdfast_types::stored;
use holdfast_types::time::Timestamp;
use serde::{Deserialize, Serialize};

use crate::State;
use crate::log::command::{Actor, Command, Entry, Outcome, Rejection, Reply};

type Order = VecDeque<(Timestamp, RequestId)>;
type Replies = SharedMap<RequestId, StoredReply>;

/// The remembered result of a request.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct StoredReply {
    /// Log index at which the request was applied.
    pub index: u64,
    /// Its result.
    pub result: Result<Reply, Rejection>,
    /// Hash of its actor and content; absent before logic version `BOUND_REQUEST_IDS`.
    pub request: Option<u64>,
}

impl StoredReply {
    /// Returns what a repetition of the request gets.
    pub fn outcome(&self) -> Outcome {
        Outcome { index: self.index, result: self.result.clone() }
    }
}

/// Mask of the part of an identity that stands for the content of the request.
const CONTENT: u64 = u32::MAX as u64;

/// Hashes who asks for which command into the upper half, and the content into the lower one.
///
/// The lower half is 0 if the content is unknown: an agent that has not yet applied the entry that
/// raised the cluster version sends no digest.
fn identity(entry: &Entry) -> u64 {
    let content = entry.digest.map_or(0, |digest| digest & CONTENT | 1);
    hash_actor_and_command_kind(&entry.actor, &entry.command) | content
}

/// Returns the upper half of an [`identity`].
fn hash_actor_and_command_kind(actor: &Actor, command: &Command) -> u64 {
    let sender = (actor.kind, &actor.name, command.label());
    stored::hash(&sender, BOUND_REQUEST_IDS).prefix() & !CONTENT
}

fn is_same_request(first: u64, second: u64) -> bool {
    let lacks_content = first & CONTENT == 0 || second & CONTENT == 0;
    first == second || lacks_content && first & !CONTENT == second & !CONTENT
}

impl State {
    /// Returns `true` if the group remembers an actor's `RecordAcceptance` with this request id.
    pub fn is_request_acceptance_recorded(&self, actor: &Actor, id: RequestId) -> bool {
        // Clients choose the ids of other commands, so the id alone proves nothing.
        let expected = Some(hash_actor_and_command_kind(actor, &Command::RecordAcceptance));
        self.data
            .replies
            .get(&id)
            .is_some_and(|known| known.request == expected && known.result.is_ok())
    }

    /// Returns the result for an entry whose request id is known: the first result if the entry
    /// repeats that request, and otherwise a refusal.
    pub(crate) fn replay(&self, entry: &Entry) -> Option<Outcome> {
        let id = entry.request_id?;
        let known = self.data.replies.get(&id)?;
        if known.request.is_none_or(|request| is_same_request(request, identity(entry))) {
            return Some(known.outcome());
        }
        let refusal = Rejection::RequestIdReused(known.index);
        Some(Outcome { index: self.data.index, result: Err(refusal) })
    }

    /// Remembers the result of an entry that has a request id.
    pub(crate) fn remember(&mut self, entry: &Entry, outcome: &Outcome) {
        let Some(id) = entry.request_id else { return };
        if is_undecided(&entry.command, &outcome.result) {
            return;
        }
        let data = self.data.unindexed();
        let request = (*data.logic_version >= BOUND_REQUEST_IDS).then(|| identity(entry));
        let Outcome { index, result } = outcome.clone();
        data.replies.insert(id, StoredReply { index, result, request });
        let order = match entry.command {
            Command::UpdateZone(_)
            | Command::RecordEvents { .. }
            | Command::RegisterLeased(_)
            | Command::RecordAcceptance
            | Command::ChangeGuardCall { .. }
            | Command::ReportHeadroom { .. } => data.update_order,
            _ => data.reply_order,
        };
        order.push_back((*data.at, id));
        self.forget_replies();
    }

    /// Forgets results that are too old to be repeated, and the oldest ones above the limit.
    pub(crate) fn forget_replies(&mut self) {
        let data = self.data.unindexed();
        let now = *data.at;
        forget(data.reply_order, data.replies, Entry::REPLAY_WINDOW, Entry::REPLAY_LIMIT, now);
        forget(
            data.update_order,
            data.replies,
            Entry::UPDATE_REPLAY_WINDOW,
            Entry::UPDATE_REPLAY_LIMIT,
            now,
        );
    }
}

/// Returns `true` if the request is still open, because the agent compares the zones again and
/// repeats it.
pub(crate) fn is_undecided(command: &Command, result: &Result<Reply, Rejection>) -> bool {
    matches!((command.change(), result), (Command::PatchZone { .. }, Err(Rejection::Superseded(_))))
}

fn forget(
    order: &mut Order,
    replies: &mut Replies,
    window: Duration,
    limit: usize,
    now: Timestamp,
) {
    while let Some(&(at, id)) = order.front()
        && (at + window < now || order.len() > limit)
    {
        order.pop_front();
        replies.remove(&id);
    }
}

#[cfg(test)]
mod tests {
    use holdfast_types::id::GroupId;

    use super::*;
    use crate::log::command::ActorKind;

    #[test]
    fn an_acceptance_needs_logic_version_19() {
        assert_eq!(Command::RecordAcceptance.needed_version(), 19);
    }

    #[test]
    fn an_acceptance_counts_for_its_own_command_and_actor_until_it_expires() {
        let actor = Actor::system();
        let entry = |id, at, command| Entry {
            at,
            request_id: Some(RequestId(id)),
            digest: None,
            actor: actor.clone(),
            command,
        };
        let mut state = State::new(GroupId(1));
        let raise = Command::RaiseLogicVersion { version: State::LOGIC_VERSION };
        state.apply(1, &entry(1, Timestamp(1), raise));
        state.apply(2, &entry(2, Timestamp(2), Command::RecordAcceptance));
        state.apply(3, &entry(3, Timestamp(3), Command::AdvanceTime));
        assert!(state.is_request_acceptance_recorded(&actor, RequestId(2)));
        assert!(!state.is_request_acceptance_recorded(&actor, RequestId(3)));
        assert!(
            !state.is_request_acceptance_recorded(
                &Actor::new(ActorKind::Person, "ann"),
                RequestId(2)
            )
        );

        let mut state = State::restore(state.snapshot().clone());
        assert!(state.is_request_acceptance_recorded(&actor, RequestId(2)));
        let later = Timestamp(3) + Entry::UPDATE_REPLAY_WINDOW;
        state.apply(4, &entry(4, later, Command::AdvanceTime));
        assert!(!state.is_request_acceptance_recorded(&actor, RequestId(2)));
    }
}
