//! Gates: check whether a brake blocks a move, and when the brake ends.
//!
//! That time is always later than the present, so a past deadline is never reported again.

use alloc::vec::Vec;

use holdfast_types::id::EndpointName;
use holdfast_types::spec::{Mode, Pool};
use holdfast_types::time::Timestamp;

use super::selector::Selector;
use super::{Held, Reach};
use crate::decision::{Basis, BlockReason, Selection, Served};

impl Selector<'_> {
    /// Checks the brakes that people set: observe mode and pause.
    pub(super) fn people_gate(&self) -> Option<Held> {
        if self.inputs.spec.failover.mode == Mode::Observe {
            return Some((BlockReason::ObserveMode, None));
        }
        self.inputs.brakes.paused_until.map(|until| (BlockReason::Paused, Some(until)))
    }

    /// Checks the brakes of a departure; `reserve` further moves must fit into the service's budget
    /// as well.
    ///
    /// Budgets count only moves between pools, and the service's budget never keeps clients on a
    /// dead one.
    pub(super) fn departure_gate(&self, reach: Reach, reserve: usize) -> Option<Held> {
        let brakes = &self.inputs.brakes;
        if let Some(held) = self.people_gate() {
            return Some(held);
        }
        if brakes.at < brakes.warm_up_until {
            return Some((BlockReason::WarmUp, Some(brakes.warm_up_until)));
        }
        if reach == Reach::Within {
            return None;
        }
        if reach == Reach::Between
            && let Some(until) = self.budget_full_until(reserve)
        {
            return Some((BlockReason::ServiceBudget, Some(until)));
        }
        brakes.group_full_until.map(|until| (BlockReason::GroupBudget, Some(until)))
    }

    /// Checks the brakes that an approval lifts, unless this very move is approved.
    pub(super) fn approval_gate(&self, from: &Selection, to: &Selection) -> Option<Held> {
        let guide = &self.inputs.guide;
        // Unlike `reach`, this also counts the move after an outage.
        if from.pool_move(to).is_none()
            || guide.approved.is_some_and(|approved| from.approval(to) == Some(approved))
        {
            return None;
        }
        guide.hold.or_else(|| self.region_gate(from, to)).or_else(|| self.capacity_gate(from, to))
    }

    /// Checks that a move stays in its region, if the service asks for that.
    fn region_gate(&self, from: &Selection, to: &Selection) -> Option<Held> {
        // An address family may always return to the serving pool.
        let [from, to] = from.pool_move(to).filter(|[_, to]| *to != from.active.as_ref())?;
        self.inputs.spec.forbids_move(from, to).then_some((BlockReason::CrossRegion, None))
    }

    /// Checks the group's brakes on removals, for a step of this decision.
    pub(super) fn removal_gate(&self, from: &Selection, to: &Selection) -> Option<Held> {
        let room = self.inputs.guide.room?;
        let is_exempt = self.removed(from, to) == 0
            || from.served.iter().all(|one| self.is_found_down(one))
            || self.removed(self.inputs.current, to) <= room.endpoints;
        (!is_exempt).then_some((room.brake, room.until))
    }

    /// Returns the number of dead endpoints that a change removes from an answer that goes on.
    pub(super) fn removed(&self, from: &Selection, to: &Selection) -> usize {
        if from.pool_move(to).is_some() || [from.basis, to.basis].contains(&Basis::AllDown) {
            return 0;
        }
        let is_ordered_out = |one: &Served| {
            self.inputs.spec.endpoint(&one.endpoint).is_none_or(|(_, it)| self.taken_out(it))
        };
        let stays = |one: &Served| to.served.iter().any(|it| it.endpoint == one.endpoint);
        let leaves = |one: &&Served| self.is_found_down(one) && !stays(one) && !is_ordered_out(one);
        from.served.iter().filter(leaves).count()
    }

    /// Checks the brakes for an endpoint that returns to the answer of its own pool.
    pub(super) fn readmission_gate(&self, name: &EndpointName) -> Option<Held> {
        let hold_down = self.inputs.spec.failover.hold_down;
        let at = self.inputs.brakes.at;
        let settled = self.footing(name).up_since.unwrap_or(at) + hold_down;
        let departures = self.inputs.departures.and_then(|all| all.get(name));
        let flaps = self.footing(name).flapping
            || departures.is_some_and(|departures| departures.flaps(hold_down));
        let held = || (flaps && at < settled).then_some((BlockReason::HoldDown, Some(settled)));
        self.departure_gate(Reach::Within, 0).or_else(held)
    }

    /// Checks the maintenance windows that hold returns to a pool back.
    pub(super) fn window_gate(&self, pool: &Pool) -> Option<Held> {
        let until = self.inputs.brakes.held_pools.get(&pool.name).copied()?;
        Some((BlockReason::Maintenance, Some(until)))
    }

    /// Checks the brakes for a move to something that has been up since `up_since`.
    pub(super) fn return_gate(&self, up_since: Option<Timestamp>) -> Option<Held> {
        let rules = &self.inputs.spec.failover;
        let at = self.inputs.brakes.at;
        if let Some(held) = self.people_gate() {
            return Some(held);
        }
        let settled = up_since.unwrap_or(at) + rules.hold_down;
        if at < settled {
            return Some((BlockReason::HoldDown, Some(settled)));
        }
        if let Some(&last) = self.inputs.brakes.moves.last()
            && at < last + rules.cooldown
        {
            return Some((BlockReason::Cooldown, Some(last + rules.cooldown)));
        }
        self.departure_gate(Reach::Between, 1)
    }

    /// Returns the time at which the service's budget has room for one move and `reserve` more, if
    /// it has none.
    ///
    /// A budget of one move has room for a return when its window is empty.
    fn budget_full_until(&self, reserve: usize) -> Option<Timestamp> {
        let rules = &self.inputs.spec.failover;
        let at = self.inputs.brakes.at;
        let in_window = |moved: &&Timestamp| **moved + rules.window > at;
        let recent: Vec<&Timestamp> = self.inputs.brakes.moves.iter().filter(in_window).collect();
        let over = (recent.len() + reserve).checked_sub(usize::from(rules.max_moves))?;
        let last = recent.len().checked_sub(1)?;
        Some(*recent[over.min(last)] + rules.window)
    }
}
