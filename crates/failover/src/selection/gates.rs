//! Gates: check whether a brake blocks a move, and when the brake ends.
//!
//! That time is always later than the present, so a past deadline is never reported again.

use alloc::vec::Vec;

use holdfast_types::id::EndpointName;
use holdfast_types::spec::{Mode, Pool};
use holdfast_types::time::Timestamp;

use super::selector::Selector;
use super::{BlockWithExpiry, MoveScope};
use crate::decision::{Basis, BlockReason, Selection, Served};

impl Selector<'_> {
    /// Checks the brakes that operators set: observe mode and pause.
    pub(super) fn operator_gate(&self) -> Option<BlockWithExpiry> {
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
    pub(super) fn departure_gate(
        &self,
        scope: MoveScope,
        reserve: usize,
    ) -> Option<BlockWithExpiry> {
        let brakes = &self.inputs.brakes;
        if let Some(held) = self.operator_gate() {
            return Some(held);
        }
        if brakes.at < brakes.warm_up_until {
            return Some((BlockReason::WarmUp, Some(brakes.warm_up_until)));
        }
        if scope == MoveScope::WithinPool {
            return None;
        }
        if scope == MoveScope::BetweenPools
            && let Some(until) = self.budget_full_until(reserve)
        {
            return Some((BlockReason::ServiceBudget, Some(until)));
        }
        brakes.group_full_until.map(|until| (BlockReason::GroupBudget, Some(until)))
    }

    /// Checks the brakes that an approval lifts, unless this very move is approved.
    pub(super) fn approval_gate(
        &self,
        from: &Selection,
        to: &Selection,
    ) -> Option<BlockWithExpiry> {
        let guide = &self.inputs.guide;
        // Unlike `move_scope`, this also counts the move after an outage.
        if from.pool_move(to).is_none()
            || guide.approved.is_some_and(|approved| from.approval(to) == Some(approved))
        {
            return None;
        }
        guide.hold.or_else(|| self.region_gate(from, to)).or_else(|| self.capacity_gate(from, to))
    }

    /// Checks that a move stays in its region, if the service asks for that.
    fn region_gate(&self, from: &Selection, to: &Selection) -> Option<BlockWithExpiry> {
        // An address family may always return to the serving pool.
        let [from, to] = from.pool_move(to).filter(|[_, to]| *to != from.active.as_ref())?;
        self.inputs.spec.forbids_move(from, to).then_some((BlockReason::CrossRegion, None))
    }

    /// Checks the group's brakes on removals, for a step of this decision.
    pub(super) fn removal_gate(&self, from: &Selection, to: &Selection) -> Option<BlockWithExpiry> {
        let room = self.inputs.guide.room?;
        let is_exempt = self.count_removed_endpoints(from, to) == 0
            || from.served.iter().all(|entry| self.has_failed(entry))
            || self.count_removed_endpoints(self.inputs.current, to) <= room.endpoints;
        (!is_exempt).then_some((room.brake, room.until))
    }

    /// Returns the number of dead endpoints that a change removes from an answer that goes on.
    pub(super) fn count_removed_endpoints(&self, from: &Selection, to: &Selection) -> usize {
        if from.pool_move(to).is_some() || [from.basis, to.basis].contains(&Basis::AllDown) {
            return 0;
        }
        let is_removed_by_operator = |entry: &Served| {
            self.inputs
                .spec
                .endpoint(&entry.endpoint)
                .is_none_or(|(_, endpoint)| self.is_excluded(endpoint))
        };
        let stays = |entry: &Served| to.served.iter().any(|other| other.endpoint == entry.endpoint);
        let leaves = |entry: &&Served| {
            self.has_failed(entry) && !stays(entry) && !is_removed_by_operator(entry)
        };
        from.served.iter().filter(leaves).count()
    }

    /// Checks the brakes for an endpoint that returns to the answer of its own pool.
    pub(super) fn readmission_gate(&self, name: &EndpointName) -> Option<BlockWithExpiry> {
        let hold_down = self.inputs.spec.failover.hold_down;
        let at = self.inputs.brakes.at;
        let hold_down_end = self.health(name).up_since.unwrap_or(at) + hold_down;
        let departures = self.inputs.departures.and_then(|all| all.get(name));
        let flaps = self.health(name).flapping
            || departures.is_some_and(|departures| departures.flaps(hold_down));
        let held = || {
            (flaps && at < hold_down_end).then_some((BlockReason::HoldDown, Some(hold_down_end)))
        };
        self.departure_gate(MoveScope::WithinPool, 0).or_else(held)
    }

    /// Checks the maintenance windows that hold returns to a pool back.
    pub(super) fn maintenance_gate(&self, pool: &Pool) -> Option<BlockWithExpiry> {
        let until = self.inputs.brakes.held_pools.get(&pool.name).copied()?;
        Some((BlockReason::Maintenance, Some(until)))
    }

    /// Checks the brakes for a move to something that has been up since `up_since`.
    pub(super) fn return_gate(&self, up_since: Option<Timestamp>) -> Option<BlockWithExpiry> {
        let rules = &self.inputs.spec.failover;
        let at = self.inputs.brakes.at;
        if let Some(held) = self.operator_gate() {
            return Some(held);
        }
        let hold_down_end = up_since.unwrap_or(at) + rules.hold_down;
        if at < hold_down_end {
            return Some((BlockReason::HoldDown, Some(hold_down_end)));
        }
        if let Some(&last) = self.inputs.brakes.moves.last()
            && at < last + rules.cooldown
        {
            return Some((BlockReason::Cooldown, Some(last + rules.cooldown)));
        }
        self.departure_gate(MoveScope::BetweenPools, 1)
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
        // Room returns when the moves in excess of the budget have left the window.
        let excess = (recent.len() + reserve).checked_sub(usize::from(rules.max_moves))?;
        let last = recent.len().checked_sub(1)?;
        Some(*recent[excess.min(last)] + rules.window)
    }
}
