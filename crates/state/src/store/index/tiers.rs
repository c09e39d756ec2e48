//! Index of tiers: how many services each has, and how many of them wait for a budget.

use alloc::collections::BTreeMap;

use holdfast_failover::decision::BlockReason;

use crate::{EndpointState, ServiceState};

/// The place of a service in the queue for a budget.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct BudgetQueuePosition {
    tier: u8,
    /// What keeps a failed endpoint in its answer, if anything does.
    waits_for: Option<BlockReason>,
    /// `true` if it has moved lately, and away from an endpoint that is still failing.
    has_failed_over: bool,
}

impl BudgetQueuePosition {
    pub(super) fn new(service: &ServiceState) -> Self {
        let blocked =
            service.blocked.as_ref().filter(|_| service.earliest_failure_time().is_some());
        let has_failed_over = !service.moves.is_empty()
            && service.earliest_failure_time().is_none()
            && service.endpoints.values().any(EndpointState::is_down_or_ejected);
        Self {
            tier: service.tier(),
            has_failed_over,
            waits_for: blocked.map(|blocked| blocked.reason),
        }
    }
}

/// Number of services at each place.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct TierIndex(BTreeMap<BudgetQueuePosition, usize>);

impl TierIndex {
    /// Records that a service comes, changes or goes.
    pub(super) fn changed(
        &mut self,
        before: Option<BudgetQueuePosition>,
        after: Option<BudgetQueuePosition>,
    ) {
        if before == after {
            return;
        }
        if let Some(place) = after {
            *self.0.entry(place).or_default() += 1;
        }
        if let Some(place) = before {
            self.0.entry(place).and_modify(|count| *count -= 1);
            self.0.retain(|_, count| *count > 0);
        }
    }

    /// Returns the number of services in more important tiers that have not failed over yet.
    pub(crate) fn count_unmoved_higher_tier_services(&self, tier: u8) -> usize {
        self.count(|place| place.tier < tier && !place.has_failed_over)
    }

    /// Returns the number of those that wait for a budget with a failed endpoint in their answer.
    pub(crate) fn count_waiting_higher_tier_services(
        &self,
        tier: u8,
        budget: BlockReason,
    ) -> usize {
        self.count(|place| place.tier < tier && place.waits_for == Some(budget))
    }

    fn count(&self, matches: impl Fn(&BudgetQueuePosition) -> bool) -> usize {
        self.0.iter().filter(|(place, _)| matches(place)).map(|(_, count)| count).sum()
    }
}
