//! The step `lower_ttl`: keeps the TTL at its minimum until the run ends.
//!
//! The service records the run, apart from the TTL overrides of operators. The lowest TTL of all
//! applies, so neither ends the other.

use holdfast_failover::ttl::short_ttl;
use holdfast_types::id::ServiceId;
use holdfast_types::time::for_certain;

use super::tasks::{Progress, TaskContext, done_if};
use crate::State;
use crate::recovery::run::PlanRun;

impl State {
    /// Lowers the TTL of the task's service, and waits until answers with a longer one have expired.
    pub(super) fn lower_ttl(&mut self, turn: &mut TaskContext<'_>) -> Progress {
        let Some(service) = self.service_of(turn) else { return Progress::Done };
        if service.spec.is_exclusive() || service.has_no_managed_records() {
            return Progress::Done;
        }
        let is_low =
            service.ttl.served <= short_ttl(&service.spec.dns, self.data.settings.ttl_floor);
        let expires_at = service.ttl.forgotten_at;
        // If a run and its child both lower it, the parent owns it: it has the lower id, and ends last.
        let run = turn.run.id.0;
        if service.guidance.ttl_lowered_by.is_none_or(|other| run < other) {
            let id = service.spec.id.clone();
            self.set_ttl_lowering_run(&id, Some(run));
        }
        if !is_low {
            return Progress::Open;
        }
        if let Some(progress) = self.await_dns_provider_delivery(turn) {
            return progress;
        }
        let at = self.data.at;
        turn.task.until.take_if(|until| *until < expires_at);
        done_if(*turn.task.until.get_or_insert(at + for_certain(expires_at.since(at))) <= at)
    }

    /// Returns `true` if waiting for a TTL would prolong an outage of any service of the run.
    pub(super) fn would_ttl_wait_prolong_outage(&self, run: &PlanRun) -> bool {
        run.ungraceful || run.targets.iter().any(|(id, target)| self.are_out(id, &target.from))
    }

    /// Restores the TTLs that a run has lowered.
    pub(super) fn restore_ttls(&mut self, run: &PlanRun) {
        for id in run.targets.keys() {
            let owner = self.data.services.get(id).and_then(|it| it.guidance.ttl_lowered_by);
            if owner == Some(run.id.0) {
                self.set_ttl_lowering_run(id, None);
            }
        }
    }

    /// Records which run keeps a TTL low. The answer follows in the next entry.
    fn set_ttl_lowering_run(&mut self, id: &ServiceId, run: Option<u64>) {
        let at = self.data.at;
        self.change_service(id, |service, _| {
            service.guidance.ttl_lowered_by = run;
            service.recheck = Some(at);
        });
        self.published.mark(id);
    }
}
