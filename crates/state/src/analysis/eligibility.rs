//! Says whether an endpoint can take traffic, given its health and the service's overrides.

use holdfast_failover::intent::{Intent, IntentEffect};
use holdfast_failover::pipeline::strongest_avoiding_intent;
use holdfast_failover::quorum::Verdict;
use holdfast_failover::sample::EndpointRole;
use holdfast_failover::status::ServiceStatus;
use holdfast_types::id::{EndpointName, PoolName};
use holdfast_types::spec::{Endpoint, Pool};

/// A service with its override records.
pub(super) struct ServiceWithOverrides<'s, 'r> {
    pub(super) status: &'s ServiceStatus,
    pub(super) records: &'r [Intent],
}

impl<'r> ServiceWithOverrides<'_, 'r> {
    /// Returns the record that forces the health of an endpoint. Of two, the later counts.
    pub(super) fn forced_health_override(
        &self,
        pool: &PoolName,
        endpoint: &EndpointName,
    ) -> Option<&'r Intent> {
        self.records.iter().rfind(|record| {
            let forces = record.has_active_effect(IntentEffect::ForceUp)
                || record.has_active_effect(IntentEffect::ForceDown);
            forces && record.selector.covers(pool, endpoint)
        })
    }

    /// Returns the record that forces an endpoint down, unless a later one forces it up.
    pub(super) fn force_down_override(
        &self,
        pool: &PoolName,
        endpoint: &EndpointName,
    ) -> Option<&'r Intent> {
        let forced = self.forced_health_override(pool, endpoint);
        forced.filter(|record| record.effect == IntentEffect::ForceDown)
    }

    /// Returns `true` if an endpoint is drained or forced down.
    pub(super) fn is_excluded(&self, pool: &PoolName, endpoint: &EndpointName) -> bool {
        strongest_avoiding_intent(self.records, pool, endpoint).is_some()
            || self.force_down_override(pool, endpoint).is_some()
    }

    /// Returns `true` if an endpoint is up and not lagging. It may be drained.
    pub(super) fn can_take_over(&self, pool: &Pool, endpoint: &Endpoint) -> bool {
        if self.status.writer.as_ref().is_some_and(|writer| writer.is_behind(&endpoint.name)) {
            return false;
        }
        match self.forced_health_override(&pool.name, &endpoint.name) {
            Some(record) => record.effect == IntentEffect::ForceUp,
            None => self.status.endpoint(&endpoint.name).is_some_and(|health| {
                health.verdict == Verdict::Up && health.role != Some(EndpointRole::Lagging)
            }),
        }
    }
}
