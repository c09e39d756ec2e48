//! `Resume` and `EndPause`: end a pause, as its expiry does, and decide again for every service
//! that it held back.

use alloc::format;
use alloc::string::{String, ToString};
use alloc::vec::Vec;

use holdfast_failover::pauses::PausedPart;
use holdfast_types::id::RegionName;

use crate::State;
use crate::failover::sweeps::SweepScope;
use crate::log::command::{Rejection, Reply};
use crate::log::event::Event;
use crate::pipeline::ApplyContext;
use crate::validate::not_found;

impl State {
    pub(crate) fn resume(
        &mut self,
        work: &mut ApplyContext<'_>,
        reason: &str,
    ) -> Result<Reply, Rejection> {
        let had_carried = self.end_carried_pauses(work, None, reason);
        if self.data.pause.is_some() {
            self.end_pause(work, reason, true);
        } else if !had_carried {
            return Err(not_found("pause", "in force"));
        }
        Ok(Reply::Done)
    }

    /// Ends the pauses that moved services have in place of this scope's. Returns `true` if there were any.
    fn end_carried_pauses(
        &mut self,
        work: &mut ApplyContext<'_>,
        scope: Option<&RegionName>,
        reason: &str,
    ) -> bool {
        let carried = self.data.ownership.carried_pauses.iter();
        let carried = carried.filter(|(_, origin)| origin.as_ref() == scope);
        let parts: Vec<PausedPart> =
            carried.map(|(id, _)| PausedPart::Service(id.clone())).collect();
        if parts.is_empty() {
            return false;
        }
        for part in &parts {
            self.remove_pause(work, part, reason, true);
        }
        self.sweep(work, SweepScope::Paused);
        true
    }

    /// Ends the pause, in the name of the sender or of the group.
    pub(super) fn end_pause(&mut self, work: &mut ApplyContext<'_>, reason: &str, by_sender: bool) {
        *self.data.unindexed().pause = None;
        let by = if by_sender { work.entry.actor.name.clone() } else { String::from("holdfast") };
        let event = Event::AutomationResumed { by, reason: reason.to_string() };
        if by_sender {
            work.emit(None, event);
        } else {
            work.emit_as_group(None, event);
        }
        self.sweep(work, SweepScope::Paused);
    }

    /// Ends the pause of a region or a service.
    pub(crate) fn resume_part(
        &mut self,
        work: &mut ApplyContext<'_>,
        part: &PausedPart,
        reason: &str,
    ) -> Result<Reply, Rejection> {
        let had_carried = match part {
            PausedPart::Region(name) => self.end_carried_pauses(work, Some(name), reason),
            PausedPart::Service(_) => false,
        };
        if !had_carried && !self.data.pauses.contains_key(part) {
            return Err(not_found("pause", format!("of {part}")));
        }
        self.end_part_pause(work, part, reason, true);
        Ok(Reply::Done)
    }

    /// Ends the pause of a part, if there is one, in the name of the sender or of the group.
    pub(super) fn end_part_pause(
        &mut self,
        work: &mut ApplyContext<'_>,
        part: &PausedPart,
        reason: &str,
        by_sender: bool,
    ) {
        if self.data.pauses.contains_key(part) {
            self.remove_pause(work, part, reason, by_sender);
            self.sweep(work, SweepScope::Paused);
        }
    }

    fn remove_pause(
        &mut self,
        work: &mut ApplyContext<'_>,
        part: &PausedPart,
        reason: &str,
        by_sender: bool,
    ) {
        self.data.unindexed().pauses.remove(part);
        self.forget_pause_origin(part);
        let by = if by_sender { work.entry.actor.name.clone() } else { String::from("holdfast") };
        let event = Event::PartResumed { part: part.clone(), by, reason: reason.to_string() };
        if by_sender {
            work.emit(part.service(), event);
        } else {
            work.emit_as_group(part.service(), event);
        }
    }
}
