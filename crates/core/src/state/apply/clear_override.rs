//! `ClearOverride`: ends an override, as its expiry does; the automatic state applies again at
//! once.

use alloc::string::{String, ToString};
use alloc::vec::Vec;

use super::not_found;
use crate::command::{Rejection, Reply};
use crate::event::Event;
use crate::id::OverrideId;
use crate::pauses::PausedPart;
use crate::state::{State, Touch, Work};
use crate::time::Timestamp;

impl State {
    pub(in crate::state) fn clear_override(
        &mut self,
        work: &mut Work<'_>,
        id: OverrideId,
        reason: &str,
    ) -> Result<Reply, Rejection> {
        let order = self.data.overrides.get(&id).ok_or_else(|| not_found("override", id))?;
        let service = order.service.clone();
        self.note_ordered(&service);
        self.end_override(work, id, reason, true);
        Ok(Reply::Done)
    }

    /// Ends an override, in the name of the sender or of the group.
    pub(in crate::state) fn end_override(
        &mut self,
        work: &mut Work<'_>,
        id: OverrideId,
        reason: &str,
        by_sender: bool,
    ) {
        let Some(order) = self.remove_order(id) else { return };
        let service = order.service.clone();
        let by = if by_sender { work.entry.actor.name.clone() } else { String::from("holdfast") };
        let event = Event::OverrideEnded { order, by, reason: reason.to_string() };
        if by_sender {
            work.say(Some(&service), event);
        } else {
            work.say_of_itself(Some(&service), event);
        }
        work.touch(&service, Touch::Ordered);
    }

    /// Ends the overrides and the pauses that have expired.
    pub(in crate::state) fn expire_orders(&mut self, work: &mut Work<'_>, at: Timestamp) {
        while let Some((expires_at, id)) = self.index.orders.first()
            && expires_at <= at
        {
            self.end_override(work, id, "expired", false);
        }
        if self.data.pause.as_ref().is_some_and(|pause| pause.expires_at <= at) {
            self.end_pause(work, "expired", false);
        }
        let expired = self.data.pauses.iter().filter(|(_, pause)| pause.expires_at <= at);
        let expired: Vec<PausedPart> = expired.map(|(part, _)| part.clone()).collect();
        for part in expired {
            self.end_part_pause(work, &part, "expired", false);
        }
    }
}
