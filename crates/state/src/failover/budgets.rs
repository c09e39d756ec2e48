//! The group's budgets of failovers and removals, and the order in which services get them.
//!
//! A service leaves room for the more important ones that are waiting. The services of one site are
//! found down over a whole probe interval, so for that long it also leaves up to half of a budget to
//! those that may still fail.

use core::time::Duration;

use holdfast_failover::decision::BlockReason;
use holdfast_failover::removals::RemovalRoom;
use holdfast_types::id::ServiceId;
use holdfast_types::logic_version::BUDGETS_BY_TIER;
use holdfast_types::spec::Tier;
use holdfast_types::time::Timestamp;

use crate::{ServiceState, State};

/// Time after a failure during which part of a budget is reserved: the default probe interval.
const RESERVATION_PERIOD: Duration = Duration::from_secs(10);
/// Time after which a service that left its turn to others tries again.
const RETRY: Duration = Duration::from_secs(1);

/// The part of a budget that one service must leave to others.
struct HigherTierReservation {
    amount: usize,
    until: Timestamp,
}

impl ServiceState {
    /// Returns the number of the tier; a service without one ranks with tier 1.
    pub(crate) fn tier(&self) -> u8 {
        self.spec.dns.tier.map_or(1, Tier::number)
    }

    /// Returns the time of the oldest verdict on a failed endpoint in the answer, if there is one.
    pub(crate) fn earliest_failure_time(&self) -> Option<Timestamp> {
        if !self.has_failures() {
            return None;
        }
        let served = self.selection.served.iter().filter_map(|it| self.endpoints.get(&it.endpoint));
        served.filter(|endpoint| endpoint.is_down_or_ejected()).map(|endpoint| endpoint.since).min()
    }
}

impl State {
    /// Returns the time at which the group's budget has room again, if it has none.
    pub(crate) fn group_full_until(&mut self) -> Option<Timestamp> {
        let at = self.data.at;
        let window = self.data.settings.window;
        while self.data.moves.front().is_some_and(|&moved| moved + window <= at) {
            self.data.unindexed().moves.pop_front();
        }
        let max = self.data.settings.max_moves? as usize;
        let over = self.data.moves.len().checked_sub(max)?;
        let oldest = self.data.moves.get(over).or(self.data.moves.back())?;
        Some(*oldest + window)
    }

    /// Returns the time until which a service must wait for the group's budget, if it must.
    pub(super) fn move_budget_available_at(&mut self, id: &ServiceId) -> Option<Timestamp> {
        self.group_full_until().or_else(|| {
            let size = self.data.settings.max_moves? as usize;
            let reserved = self.reservation_for_higher_tiers(id, BlockReason::GroupBudget, size)?;
            (self.data.moves.len() + reserved.amount >= size).then_some(reserved.until)
        })
    }

    /// Returns how many dead endpoints may leave a service's answer; `None` if nothing limits it.
    pub(super) fn removal_room(&self, id: &ServiceId) -> Option<RemovalRoom> {
        let removals = &self.data.removals;
        let mut room =
            removals.room(&self.data.settings, self.index.census.total.all, self.data.at)?;
        let size = room.endpoints + removals.times.len();
        if room.endpoints > 0
            && let Some(reserved) =
                self.reservation_for_higher_tiers(id, BlockReason::RemovalBudget, size)
        {
            room.endpoints = room.endpoints.saturating_sub(reserved.amount);
            room.until = room.until.min(Some(reserved.until));
        }
        Some(room)
    }

    fn reservation_for_higher_tiers(
        &self,
        id: &ServiceId,
        budget: BlockReason,
        size: usize,
    ) -> Option<HigherTierReservation> {
        if self.data.logic_version < BUDGETS_BY_TIER {
            return None;
        }
        let service = self.data.services.get(id)?;
        let failed_at = service.earliest_failure_time();
        // A failback comes after the failovers of all tiers.
        let tier = if failed_at.is_some() { service.tier() } else { u8::MAX };
        let waiting = self.index.tiers.count_waiting_higher_tier_services(tier, budget);
        let reserved =
            match failed_at.map(|at| at + RESERVATION_PERIOD.min(self.data.settings.window)) {
                Some(until) if self.data.at < until => {
                    let may_fail =
                        self.index.tiers.count_unmoved_higher_tier_services(tier).min(size / 2);
                    HigherTierReservation { amount: waiting.max(may_fail), until }
                }
                _ => HigherTierReservation { amount: waiting, until: self.data.at + RETRY },
            };
        (reserved.amount > 0).then_some(reserved)
    }
}
