//! Merges the rounds that are due together and would send identical probes.

use std::collections::HashMap;

use foldhash::fast::RandomState;
use holdfast_failover::probe_round::RoundPlan;

use crate::identity::ProbeIdentity;
use crate::probe_queue::SlotId;
use crate::slot::Slot;

/// The rounds that start in one pass over the queue, each with the target that runs it.
#[derive(Debug, Default)]
pub(crate) struct StartingRounds(HashMap<(ProbeIdentity, bool, RoundPlan), SlotId, RandomState>);

impl StartingRounds {
    /// Returns the target whose round also serves this one; `None` if this one has to run its own.
    ///
    /// The plans must be equal, so a target gets exactly the probes that it would have sent. A
    /// drill's fault replaces results, so such a round is never shared.
    pub(crate) fn join(&mut self, id: SlotId, slot: &Slot) -> Option<SlotId> {
        let identity = slot.identity().filter(|_| slot.round_fault().is_none())?;
        let runner = *self.0.entry((identity, slot.is_light(), slot.plan())).or_insert(id);
        (runner != id).then_some(runner)
    }
}
