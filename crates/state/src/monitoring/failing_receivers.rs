//! Tracks failing receivers and reports them through a working one.
//!
//! ```text
//! End of an attempt ─▶ FailingReceiver ─▶ alert ReceiverFails ─▶ a receiver that works
//! ```

use alloc::sync::Arc;

use holdfast_ops::alert::{AttemptResult, Destination};
use holdfast_ops::resource::{ResourceKey, ResourceKind};
use holdfast_types::id::ResourceName;

use super::monitor::Monitor;
use crate::State;

impl Monitor<'_> {
    /// Notes whether a receiver accepts anything, as the end of an attempt shows.
    pub(crate) fn note_answer(&mut self, to: &Destination, result: &AttemptResult) {
        // Nobody misses a notice about a change, and whoever tests a receiver sees its refusal.
        let accepts =
            matches!(result, AttemptResult::Done { .. } | AttemptResult::Incomplete { .. });
        // Recipients who still miss a letter do not show that the receiver fails.
        let place = self.data.outbox.places.get(to);
        let is_missed = matches!(result, AttemptResult::Later { .. })
            && place.is_some_and(|place| place.partial.is_some());
        if to.is_change() || is_missed || to.is_test() && !accepts {
            return;
        }
        let (at, receiver) = (self.data.at, &to.receiver);
        let key = ResourceKey { kind: ResourceKind::Receiver, name: receiver.clone() };
        let is_declared = self.data.resources.contains_key(&key);
        let outbox = Arc::make_mut(self.data_mut().outbox);
        if accepts {
            outbox.note_accepted(receiver);
        } else if is_declared {
            outbox.note_failed(at, receiver, matches!(result, AttemptResult::Refused(_)));
        }
    }

    /// Confirms the failures of receivers that keep something waiting for long.
    pub(crate) fn confirm_failures(&mut self) {
        let at = self.data.at;
        if self.data.outbox.next_confirmation().is_some_and(|next| next <= at) {
            Arc::make_mut(self.data_mut().outbox).confirm_failures(at);
        }
    }
}

impl State {
    /// Returns the first declared receiver that does not fail, in the order of their names.
    pub(super) fn first_working_receiver(&self) -> Option<&ResourceName> {
        let receivers = self.data.resources.keys().filter(|key| key.kind == ResourceKind::Receiver);
        receivers.map(|key| &key.name).find(|name| !self.data.outbox.fails(name))
    }
}
