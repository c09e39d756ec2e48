//! Finds the opinions that the group lacks after a service was edited.
//!
//! An edit can discard an opinion, or make the group ignore a report. If the next edit undoes it,
//! the observer may see no difference in the declaration. So the opinions themselves are compared.

use holdfast_failover::latency::{band, micros};
use holdfast_failover::observation::Target;
use holdfast_failover::opinions::OpinionState;
use holdfast_failover::sampler::SampledOpinion;
use holdfast_failover::status::{CheckStatus, ServiceStatus};
use holdfast_types::AgentId;

use super::{Digest, TargetState};

impl Digest {
    /// Repeats the opinions on a service that its status does not show for `observer`.
    pub fn resend_unrecorded_opinions(&self, status: &ServiceStatus, observer: AgentId) {
        let Some(first) = first_target(status) else { return };
        let unrecorded: Vec<Target> = self
            .lock()
            .opinions
            .range(first..)
            .take_while(|(target, _)| target.service == status.spec.id)
            .filter(|(target, entry)| {
                find_check(status, target)
                    .is_some_and(|check| lacks_local_opinion(check, observer, &entry.state))
            })
            .map(|(target, _)| target.clone())
            .collect();
        self.repeat(unrecorded);
    }
}

/// A status lists its endpoints and checks by name.
fn first_target(status: &ServiceStatus) -> Option<Target> {
    status.endpoints.iter().find_map(|endpoint| {
        Some(Target {
            service: status.spec.id.clone(),
            endpoint: endpoint.endpoint.clone(),
            check: endpoint.checks.first()?.check.clone(),
        })
    })
}

fn find_check<'a>(status: &'a ServiceStatus, target: &Target) -> Option<&'a CheckStatus> {
    status.endpoint(&target.endpoint)?.checks.iter().find(|it| it.check == target.check)
}

/// Returns `true` if the group would accept the local opinion, and does not have it.
fn lacks_local_opinion(check: &CheckStatus, observer: AgentId, local: &TargetState) -> bool {
    check.fingerprint == local.fingerprint
        && check.opinions.observer_opinion(observer).is_none_or(|it| !is_opinion_current(it, local))
}

fn is_opinion_current(recorded: &OpinionState, local: &TargetState) -> bool {
    // No `..` in this pattern: a new field has to be compared here.
    let SampledOpinion { state, failure, latency, since, abstention: _, role, failure_percent } =
        &local.opinion;
    recorded.state == *state
        && recorded.since == *since
        && recorded.role == *role
        && recorded.failure_percent == *failure_percent
        && recorded.drill_fault == local.drill_fault
        && recorded.band == band(*latency)
        && recorded.latency_us.is_none_or(|it| it == micros(*latency))
        && recorded.failure.as_deref() == failure.as_deref()
        && recorded.abstention.as_ref().map(|why| why.kind) == local.reason()
        && (recorded.vote.is_some() || !local.is_down())
}
