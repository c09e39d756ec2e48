//! Derives the capacities of pools from headroom reports, for services that ask for it.
//!
//! A report gives the additional load that a pool can take, so the pool's capacity is that plus its
//! share of the traffic. A report therefore never takes traffic from the pool that it is about, and
//! a spill cannot oscillate. Capacities expire, so a reporter that has stopped holds no failover.

use holdfast_failover::capacity::{self, FULL, Headroom};
use holdfast_failover::decision::{Basis, Served};
use holdfast_types::id::{PoolName, ServiceId};
use holdfast_types::spec::{Endpoint, Pool};
use holdfast_types::time::Timestamp;

use crate::pipeline::{ApplyContext, Touch};
use crate::{ServiceState, State};

impl State {
    /// Passes a report to the service's next decision, if it counts there.
    pub(crate) fn apply_headroom_report(
        &mut self,
        work: &mut ApplyContext<'_>,
        id: &ServiceId,
        pool: &PoolName,
        report: Headroom,
    ) {
        let service = self.data.services.get(id).filter(|_| !self.is_frozen(id));
        let Some(percent) = service.and_then(|it| it.capacity_after_report(pool, report)) else {
            return;
        };
        self.change_service(id, |service, _| {
            service.guidance.capacities.insert(pool.clone(), Headroom { percent, ..report });
        });
        work.touch(id, Touch::Observed);
    }
}

impl ServiceState {
    /// Returns the pool of this name, if reports about it count.
    fn pool_using_headroom_reports(&self, name: &PoolName) -> Option<&Pool> {
        let pool = self.spec.pools.iter().find(|pool| pool.name == *name);
        pool.filter(|_| self.spec.failover.without_headroom.uses_headroom_reports())
    }

    /// Returns a pool's capacity after a report; `None` if the report does not determine one.
    fn capacity_after_report(&self, name: &PoolName, report: Headroom) -> Option<u16> {
        let pool = self.pool_using_headroom_reports(name)?;
        let served = &self.selection.served;
        let is_idle = served.iter().all(|it| it.pool != *name);
        let served_names = self.selection.served_endpoint_names();
        let contribution = |endpoint: &Endpoint| {
            let counts = is_idle || served_names.contains(&endpoint.name);
            if counts { self.capacity_percent(&endpoint.name) } else { 0 }
        };
        let share = if is_idle { Some(0) } else { self.pool_traffic_percent(name, report) };
        let load = u64::from(report.percent) + share.unwrap_or(0);
        let estimate = capacity::capacity_if_all_healthy(pool, load, contribution)?;
        if share.is_some() {
            return Some(estimate);
        }
        // Without the share, the estimate is only a lower bound.
        let known = self.guidance.capacities.get(name).map(|it| it.percent);
        known.map(|known| known.max(estimate))
    }

    /// Returns the percentage of the traffic that a serving pool carries, if that is known.
    ///
    /// Clients and the reporter's metrics lag behind an answer. A full pool may be dropping load.
    fn pool_traffic_percent(&self, pool: &PoolName, report: Headroom) -> Option<u64> {
        let answer = &self.selection;
        let has_settled =
            report.at.since(self.selected_at) >= self.spec.dns.ttl + Headroom::FRESH_FOR;
        let follows_weights = answer.basis != Basis::AllDown && answer.family.is_none();
        let weight = |served: &Served| u64::from(served.weight);
        let own: u64 = answer.served.iter().filter(|it| it.pool == *pool).map(weight).sum();
        let all: u64 = answer.served.iter().map(weight).sum();
        let share = (own * u64::from(FULL) + all / 2).checked_div(all)?;
        (has_settled && follows_weights && report.percent > 0).then_some(share)
    }

    /// Drops the capacities that no longer count, and returns when the next one expires.
    pub(super) fn expire_headroom(&mut self, now: Timestamp) -> Option<Timestamp> {
        let expiry = |report: &Headroom| report.at + Headroom::FRESH_FOR;
        let mut fresh = (*self.guidance.capacities).clone();
        fresh.retain(|pool, report| {
            now < expiry(report) && self.pool_using_headroom_reports(pool).is_some()
        });
        // Mutable access would allocate the guidance of every service.
        if fresh != *self.guidance.capacities {
            self.guidance.capacities = fresh.into();
        }
        self.guidance.capacities.values().map(expiry).min()
    }
}
