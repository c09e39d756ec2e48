//! The leader's endpoint check for drills: an address in the new answer has to pass a fresh probe.
//!
//! The probes go through the scheduler, so limits apply and a failure counts like any other.

use holdfast_failover::observation::Target;
use holdfast_failover::quorum::Verdict;
use holdfast_failover::status::{EndpointStatus, ServiceStatus};
use holdfast_state::View;
use holdfast_state::recovery::drill::{DrillRun, DrillSight};

use super::DrillRunner;

impl DrillRunner {
    /// Returns `true` if the sampled services work where they have moved. Starts the missing probes.
    pub(super) fn verify_endpoints(&self, view: &View, run: &DrillRun) -> bool {
        let moved = run.services.iter().filter(|(_, service)| service.moved);
        let moved = moved.filter_map(|(id, _)| view.services.get(id));
        let mut all_work = true;
        for service in moved.take(DrillSight::MOST_SERVICES) {
            let served = &service.selection.served;
            let is_served =
                |it: &&EndpointStatus| served.iter().any(|one| one.endpoint == it.endpoint);
            let mut answered = service.endpoints.iter().filter(is_served);
            all_work &= answered.any(|endpoint| self.verify_endpoint(run, service, endpoint));
        }
        all_work
    }

    fn verify_endpoint(
        &self,
        run: &DrillRun,
        service: &ServiceStatus,
        endpoint: &EndpointStatus,
    ) -> bool {
        let now = self.group.time();
        let since_start = now.since(run.times.started_at);
        let since_switch = now.since(run.times.switched_at.unwrap_or(now));
        let mut passes = 0;
        for check in endpoint.checks.iter().filter(|it| service.spec.is_required(&it.check)) {
            let target = Target {
                service: service.spec.id.clone(),
                endpoint: endpoint.endpoint.clone(),
                check: check.check.clone(),
            };
            if !self.probing.was_up_within(&target, since_start) {
                // This agent does not probe the target, or cannot reach it.
                passes += usize::from(check.verdict == Verdict::Up);
            } else if self.probing.has_successful_probe_within(&target, since_switch) {
                passes += 1;
            } else {
                self.probing.confirm(&[target]);
            }
        }
        passes >= service.spec.passes_needed()
    }
}
