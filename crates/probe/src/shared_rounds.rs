//! Merges the rounds that are due together and would send identical probes.

use std::collections::HashMap;

use foldhash::fast::RandomState;
use holdfast_failover::probe_round::RoundPlan;

use crate::drill_fault::FaultIdentity;
use crate::identity::ProbeIdentity;
use crate::probe_queue::SlotId;
use crate::slot::Slot;

/// A round's probe, whether it may run in a batch, its times, and the fault of a drill.
type RoundIdentity = (ProbeIdentity, bool, RoundPlan, Option<FaultIdentity>);

/// The rounds that start in one pass over the queue, each with the target that runs it.
#[derive(Debug, Default)]
pub(crate) struct StartingRounds(HashMap<RoundIdentity, SlotId, RandomState>);

impl StartingRounds {
    /// Returns the target whose round also serves this one; `None` if this one has to run its own.
    ///
    /// The plans must be equal, so a target gets exactly the probes that it would have sent. A
    /// drill's fault replaces results, so only targets with the same fault share such a round.
    pub(crate) fn join(&mut self, id: SlotId, slot: &Slot) -> Option<SlotId> {
        let fault = slot.round_fault().map(|fault| fault.identity());
        let key = (slot.identity()?, slot.is_light(), slot.plan(), fault);
        let runner = *self.0.entry(key).or_insert(id);
        (runner != id).then_some(runner)
    }
}
