//! `Resume` and `EndPause`: end a pause, as its expiry does, and decide again for every service
//! that it held back.

use alloc::format;
use alloc::string::{String, ToString};

use super::not_found;
use crate::command::{Rejection, Reply};
use crate::decision::BlockReason;
use crate::event::Event;
use crate::pauses::PausedPart;
use crate::state::{ServiceState, State, Touch, Work};

impl State {
    pub(in crate::state) fn resume(
        &mut self,
        work: &mut Work<'_>,
        reason: &str,
    ) -> Result<Reply, Rejection> {
        if self.data.pause.is_none() {
            return Err(not_found("pause", "in force"));
        }
        self.end_pause(work, reason, true);
        Ok(Reply::Done)
    }

    /// Ends the pause, in the name of the sender or of the group.
    pub(super) fn end_pause(&mut self, work: &mut Work<'_>, reason: &str, by_sender: bool) {
        *self.data.unindexed().pause = None;
        let by = if by_sender { work.entry.actor.name.clone() } else { String::from("holdfast") };
        let event = Event::AutomationResumed { by, reason: reason.to_string() };
        if by_sender {
            work.say(None, event);
        } else {
            work.say_of_itself(None, event);
        }
        self.touch_held(work, BlockReason::Paused);
    }

    /// Ends the pause of a region or a service.
    pub(in crate::state) fn resume_part(
        &mut self,
        work: &mut Work<'_>,
        part: &PausedPart,
        reason: &str,
    ) -> Result<Reply, Rejection> {
        if !self.data.pauses.contains_key(part) {
            return Err(not_found("pause", format!("of {part}")));
        }
        self.end_part_pause(work, part, reason, true);
        Ok(Reply::Done)
    }

    /// Ends the pause of a part, if there is one, in the name of the sender or of the group.
    pub(super) fn end_part_pause(
        &mut self,
        work: &mut Work<'_>,
        part: &PausedPart,
        reason: &str,
        by_sender: bool,
    ) {
        if self.data.unindexed().pauses.remove(part).is_none() {
            return;
        }
        let by = if by_sender { work.entry.actor.name.clone() } else { String::from("holdfast") };
        let event = Event::PartResumed { part: part.clone(), by, reason: reason.to_string() };
        if by_sender {
            work.say(part.service(), event);
        } else {
            work.say_of_itself(part.service(), event);
        }
        self.touch_held(work, BlockReason::Paused);
    }

    /// Marks every service whose move this brake blocks for a new decision.
    pub(super) fn touch_held(&self, work: &mut Work<'_>, by: BlockReason) {
        let held = |state: &ServiceState| {
            state.blocked.as_ref().is_some_and(|b| b.reason == by)
                || state.rerouting.held.values().any(|brake| *brake == by)
        };
        for (id, state) in &self.data.services {
            // A pause also ends faults, and hides failed pools from the triggers of plans.
            let heeds = || state.guidance.heeds_pauses() || self.has_trigger(id);
            if held(state) || by == BlockReason::Paused && heeds() {
                work.touch(id, Touch::Observed);
            }
        }
    }
}
