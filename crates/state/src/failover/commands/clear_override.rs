//! `ClearOverride`: ends an override, as its expiry does; the automatic state applies again at
//! once.

use alloc::string::{String, ToString};
use alloc::vec::Vec;

use holdfast_failover::pauses::PausedPart;
use holdfast_types::id::OverrideId;
use holdfast_types::time::Timestamp;

use crate::State;
use crate::log::command::{Rejection, Reply};
use crate::log::event::Event;
use crate::pipeline::{ApplyContext, Touch};
use crate::validate::not_found;

impl State {
    pub(crate) fn clear_override(
        &mut self,
        work: &mut ApplyContext<'_>,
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
    pub(crate) fn end_override(
        &mut self,
        work: &mut ApplyContext<'_>,
        id: OverrideId,
        reason: &str,
        by_sender: bool,
    ) {
        let Some(order) = self.remove_order(id) else { return };
        let service = order.service.clone();
        let by = if by_sender { work.entry.actor.name.clone() } else { String::from("holdfast") };
        let event = Event::OverrideEnded { order, by, reason: reason.to_string() };
        if by_sender {
            work.emit(Some(&service), event);
        } else {
            work.emit_as_group(Some(&service), event);
        }
        work.touch(&service, Touch::Ordered);
    }

    /// Ends the overrides and the pauses that have expired.
    pub(crate) fn expire_orders(&mut self, work: &mut ApplyContext<'_>, at: Timestamp) {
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
