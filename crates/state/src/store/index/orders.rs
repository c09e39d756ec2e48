//! Index of the overrides in force, by service and by expiry.

use alloc::collections::BTreeSet;
use core::ops::Bound;

use holdfast_failover::overrides::Override;
use holdfast_types::id::{OverrideId, ServiceId};
use holdfast_types::time::Timestamp;

use crate::State;
use crate::monitoring::conditions::near_end;

/// Overrides in force, by service and by expiry.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct OrderIndex {
    by_service: BTreeSet<(ServiceId, OverrideId)>,
    by_expiry: BTreeSet<(Timestamp, OverrideId)>,
    /// Overrides that last for long, by the time from which they are near their end.
    by_warning: BTreeSet<(Timestamp, OverrideId)>,
}

impl OrderIndex {
    /// Returns the override that expires next.
    pub(crate) fn first(&self) -> Option<(Timestamp, OverrideId)> {
        self.by_expiry.first().copied()
    }

    /// Returns the overrides that are near their end, the latest to get there first.
    pub(crate) fn near_end(&self, at: Timestamp) -> impl Iterator<Item = OverrideId> {
        let near = self.by_warning.range(..=(at, OverrideId(u64::MAX)));
        near.rev().map(|(_, id)| *id)
    }

    /// Returns the next time at which an override gets near its end.
    pub(crate) fn next_near_end(&self, at: Timestamp) -> Option<Timestamp> {
        let past = Bound::Excluded((at, OverrideId(u64::MAX)));
        self.by_warning.range((past, Bound::Unbounded)).next().map(|(near, _)| *near)
    }

    /// Records that an override comes, changes or goes.
    pub(super) fn changed(&mut self, before: Option<&Override>, after: Option<&Override>) {
        let warning =
            |order: &Override| Some((near_end(order.set_at, order.expires_at)?, order.id));
        if let Some(known) = before.and_then(warning) {
            self.by_warning.remove(&known);
        }
        self.by_warning.extend(after.and_then(warning));
        if let Some(order) = before {
            self.by_service.remove(&(order.service.clone(), order.id));
            self.by_expiry.remove(&(order.expires_at, order.id));
        }
        if let Some(order) = after {
            self.by_service.insert((order.service.clone(), order.id));
            self.by_expiry.insert((order.expires_at, order.id));
        }
    }
}

impl State {
    /// Returns the orders on a service, in the order in which they were set.
    pub(crate) fn orders_of(&self, id: &ServiceId) -> impl Iterator<Item = &Override> {
        let ids = (id.clone(), OverrideId(0))..=(id.clone(), OverrideId(u64::MAX));
        let ids = self.index.orders.by_service.range(ids);
        ids.filter_map(|(_, order)| self.data.overrides.get(order))
    }
}

#[cfg(test)]
mod tests {
    use alloc::string::String;
    use alloc::vec::Vec;

    use holdfast_failover::overrides::Order;
    use holdfast_types::id::GroupId;

    use super::*;

    fn order(id: u64, expires_at: u64) -> Override {
        Override {
            id: OverrideId(id),
            service: ServiceId::new("shop").expect("valid"),
            order: Order::LowerTtl(core::time::Duration::from_secs(5)),
            actor: String::from("ann"),
            reason: String::from("a move"),
            set_at: Timestamp(1),
            expires_at: Timestamp(expires_at),
            ticket: String::new(),
            failover: false,
            target: None,
        }
    }

    #[test]
    fn the_last_order_that_got_near_its_end_comes_first() {
        let hour = 3_600_000;
        let mut index = OrderIndex::default();
        for (id, ends) in [(1, 3), (2, 5), (3, 4)] {
            index.changed(None, Some(&order(id, ends * hour)));
        }
        let near = |hours: u64| -> Vec<u64> {
            index.near_end(Timestamp(hours * hour)).map(|id| id.0).collect()
        };
        assert!(near(1).is_empty());
        assert_eq!(near(3), [3, 1]);
    }

    #[test]
    fn an_order_in_a_snapshot_ends_in_time() {
        let order = order(7, 9);
        let mut snapshot = State::new(GroupId(1)).snapshot().clone();
        snapshot.overrides.insert(order.id, order);
        let deadline = State::restore(snapshot).next_deadline().expect("the order ends");
        assert_eq!(deadline.at, Timestamp(9));
    }
}
