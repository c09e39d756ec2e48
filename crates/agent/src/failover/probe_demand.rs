//! Caches what the declared services ask of this agent's probe limits.

use std::time::Duration;

use holdfast_failover::recovery_time::ProbeDelay;
use holdfast_probe::{ProbeDemand, SchedulerConfig};
use holdfast_state::View;
use holdfast_types::spec::Service;
use parking_lot::Mutex;
use tokio::time::Instant;

/// Counting reads every service, and `apply` asks once for each, so a count is reused this long.
const MAX_AGE: Duration = Duration::from_secs(1);
/// A count is repeated sooner once the services have grown by one part in this many.
const RECOUNT_GROWTH_DIVISOR: usize = 8;

/// The latest count.
#[derive(Debug, Default)]
pub(crate) struct ProbeDemandCache(Mutex<Option<Count>>);

#[derive(Debug)]
struct Count {
    at: Instant,
    services: usize,
    demand: ProbeDemand,
}

impl ProbeDemandCache {
    /// Returns how long the probes of a service can wait for those of all services in `view`.
    pub(crate) fn delay(
        &self,
        config: SchedulerConfig,
        view: &View,
        service: &Service,
    ) -> ProbeDelay {
        let services = view.services.len();
        let mut latest = self.0.lock();
        latest.take_if(|count| {
            count.at.elapsed() >= MAX_AGE
                || services > count.services + count.services / RECOUNT_GROWTH_DIVISOR
        });
        let count = latest.get_or_insert_with(|| {
            let demand = ProbeDemand::of(config, view.services.values().map(|it| &*it.spec));
            Count { at: Instant::now(), services, demand }
        });
        count.demand.delay(service)
    }
}
