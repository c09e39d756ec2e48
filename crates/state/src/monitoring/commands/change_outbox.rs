//! `ChangeOutbox`: permits an attempt to tell people, and records how it ended.
//!
//! Only the leader of the newest term gets a permission. A person can have a refused notice tried
//! again, and [test](super::test_receiver) a receiver.

use alloc::string::{String, ToString};
use alloc::sync::Arc;

use holdfast_ops::alert::{AttemptResult, Destination, GroupState, OutboxChange};

use crate::log::command::{Rejection, Reply};
use crate::log::event::Event;
use crate::monitoring::monitor::Monitor;
use crate::pipeline::ApplyContext;

/// Longest text of a receiver that the state keeps, in characters.
const LONGEST_TEXT: usize = 500;

impl Monitor<'_> {
    pub(crate) fn change_outbox(
        &mut self,
        work: &mut ApplyContext<'_>,
        to: &Destination,
        change: &OutboxChange,
    ) -> Result<Reply, Rejection> {
        match change {
            OutboxChange::Write(letter) => return self.test_receiver(work.index, to, letter),
            OutboxChange::Begin(term) => self.check_term(*term)?,
            OutboxChange::End(..) | OutboxChange::Retry => {}
        }
        let (at, change) = (self.data.at, bounded(change));
        let outbox = Arc::make_mut(self.data_mut().outbox);
        let refused = |why: &str| Rejection::Superseded(why.into());
        outbox.apply(at, to, change.clone()).map_err(refused)?;
        if let OutboxChange::Begin(_) = change {
            self.leave_out_what_is_over(to);
        }
        if let OutboxChange::End(_, result) = change {
            self.note_answer(to, &result);
            self.note_attempt(work, to, result);
            self.end_test(work.index, to);
        }
        Ok(Reply::Done)
    }

    /// Records how an attempt ended; one that is repeated later is no news.
    fn note_attempt(
        &mut self,
        work: &mut ApplyContext<'_>,
        to: &Destination,
        result: AttemptResult,
    ) {
        let (receiver, group) = (to.receiver.clone(), to.group.to_string());
        match result {
            AttemptResult::Done { .. } | AttemptResult::Incomplete { .. } => {
                self.note_reached(to);
                self.note_told(to);
                work.emit(None, Event::NoticeDelivered { receiver, group });
            }
            AttemptResult::Refused(reason) => {
                work.emit(None, Event::NoticeRefused { receiver, group, reason });
            }
            AttemptResult::Later { .. } => {}
        }
    }

    /// Notes that people got the last notice, so that the next step of the escalation waits.
    ///
    /// An alert that the attempt left out is news for the receiver if it returns.
    fn note_reached(&mut self, to: &Destination) {
        let place = self.data.outbox.places.get(to);
        let is_last = place.is_none_or(|place| !place.is_unheard() && place.on_hold.is_none());
        let Some(state) = self.data.groups.get(&to.group).filter(|_| is_last) else { return };
        let mut state = GroupState::clone(state);
        if let Some(told) = state.told.get_mut(&to.receiver) {
            told.reached = true;
            if let Some(place) = place {
                told.firing.retain(|key, _| place.known.contains(key));
            }
            self.put_group(&to.group, Some(state));
            self.data_mut().unchecked.groups.insert(to.group.clone());
        }
    }
}

/// Cuts the texts of a receiver that are too long to be kept.
fn bounded(change: &OutboxChange) -> OutboxChange {
    let OutboxChange::End(term, result) = change else { return change.clone() };
    let cut = |reason: &str| reason.chars().take(LONGEST_TEXT).collect::<String>();
    let result = match result {
        AttemptResult::Refused(reason) => AttemptResult::Refused(cut(reason)),
        AttemptResult::Later { retry_at, perhaps_done, reason } => {
            let (retry_at, perhaps_done) = (*retry_at, *perhaps_done);
            AttemptResult::Later { retry_at, perhaps_done, reason: cut(reason) }
        }
        AttemptResult::Incomplete { retry_at, missing, reason } => {
            let (retry_at, missing) = (*retry_at, missing.clone());
            AttemptResult::Incomplete { retry_at, missing, reason: cut(reason) }
        }
        // A part of a reference is of no use.
        AttemptResult::Done { message: Some(message) } if message.len() > LONGEST_TEXT => {
            AttemptResult::Done { message: None }
        }
        other => other.clone(),
    };
    OutboxChange::End(*term, result)
}
