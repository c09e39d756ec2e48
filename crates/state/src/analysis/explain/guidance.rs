//! Explains what drills, runs and safety rules do to a service without an override record.

use alloc::format;
use alloc::vec::Vec;

use holdfast_failover::decision::BlockReason;
use holdfast_failover::status::ServiceStatus;

use super::Reason;
use crate::rule_against_move;
use crate::view::View;

/// Explains a run's TTL, the undetected fault, and each safety rule that holds something back.
pub(super) fn reasons(view: &View, status: &ServiceStatus) -> Vec<Reason> {
    let (id, guidance) = (&status.spec.id, &status.guidance);
    let ttl = guidance.ttl_lowered_by.iter().map(|run| {
        let text = format!("override by run {run}: lower_ttl, until the run ends");
        Reason::new("override", "lower_ttl", text).fact("run", run)
    });
    let undetected = guidance.probe_fault.iter().map(|fault| {
        let text = format!("{fault}; clients move once a quorum of observers has detected that");
        Reason::new("fault", "waiting", text).fact("expires_at", fault.until)
    });
    let withheld = guidance.withheld_by.iter().map(|rule| {
        let text = format!("safety rule {rule} keeps a maintenance window from draining");
        Reason::new("safety_rule", "withholds", text).fact("rule", rule)
    });
    let is_ruled = status.blocked.as_ref().is_some_and(|it| it.reason == BlockReason::SafetyRule);
    let holds = is_ruled.then(|| rule_against_move(view, id)).flatten().map(|refusal| {
        let text = format!("safety rule {} blocks the failover: {}", refusal.rule, refusal.problem);
        Reason::new("safety_rule", "in_force", text).fact("rule", &refusal.rule)
    });
    ttl.chain(undetected).chain(withheld).chain(holds).collect()
}
