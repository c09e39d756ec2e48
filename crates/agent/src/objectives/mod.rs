//! Objectives: the leader asks Prometheus for their events, and every agent exports their figures.
//!
//! ```text
//! Objective::unasked ─▶ asking ─▶ Prometheus ─▶ counting ─▶ Command::RecordEvents
//! View ─▶ gauges ─▶ /metrics
//! ```
//!
//! The ledger says which slice comes next. So a new leader, or one that could not reach Prometheus,
//! fills the gap and keeps nothing of its own.

mod asking;
mod counting;
mod gauges;
#[cfg(test)]
mod tests;

use std::sync::Arc;

use holdfast_consensus::Group;
use holdfast_core::seam::Clock;
use holdfast_notify::Courier;
use holdfast_probe::AddressPolicy;
use holdfast_seal::SealingKeys;

use self::asking::Asker;
use crate::tasks::Tasks;

/// Begins both tasks. The policy decides which addresses the agent may connect to.
pub(crate) fn begin(
    tasks: &Tasks,
    group: &Group,
    keys: &SealingKeys,
    policy: &AddressPolicy,
    clock: Arc<dyn Clock>,
) {
    let policy = policy.clone();
    let may_dial = move |ip| policy.check(ip).map_err(|denial| denial.to_string());
    let courier = Arc::new(Courier::new(may_dial));
    let asker = Asker { group: group.clone(), keys: keys.clone(), courier, clock: clock.clone() };
    let token = tasks.cancel_token();
    tasks.supervise("indicators", move || asker.clone().run(token.clone()));
    let (views, token) = (group.view(), tasks.cancel_token());
    tasks.supervise("budgets", move || gauges::run(views.clone(), clock.clone(), token.clone()));
}
