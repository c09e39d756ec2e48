//! The leader asks Prometheus for the events of objectives, and keeps watch for the others.
//!
//! ```text
//! Objective::unasked ─▶ turns ─▶ asking ─▶ Prometheus ─▶ counting ─▶ Command::RecordEvents
//! ```
//!
//! The ledger says which slice comes next. So a new leader, or one that could not reach Prometheus,
//! fills the gap. Only the reason of a failure stays with the leader, whose API tells it.

mod asking;
mod counting;
#[cfg(test)]
mod tests;
mod turns;
mod watch;

use std::sync::Arc;

use holdfast_consensus::Group;
use holdfast_core::seam::Clock;
use holdfast_notify::Courier;
use holdfast_probe::AddressPolicy;
use holdfast_seal::SealingKeys;

use self::asking::Asker;
pub(crate) use self::turns::Indicators;
use crate::tasks::Tasks;

/// Begins the tasks. The policy decides which addresses the agent may connect to.
pub(crate) fn begin(
    tasks: &Tasks,
    group: &Group,
    keys: &SealingKeys,
    policy: &AddressPolicy,
    clock: Arc<dyn Clock>,
) -> Indicators {
    let (watched, token) = (group.clone(), tasks.cancel_token());
    tasks.supervise("watch", move || watch::run(watched.clone(), token.clone()));
    let policy = policy.clone();
    let may_dial = move |ip| policy.check(ip).map_err(|denial| denial.to_string());
    let courier = Arc::new(Courier::new(may_dial));
    let (group, keys, indicators) = (group.clone(), keys.clone(), Indicators::default());
    let asker = Asker { group, keys, courier, clock, indicators: indicators.clone() };
    let token = tasks.cancel_token();
    tasks.supervise("indicators", move || asker.clone().run(token.clone()));
    indicators
}
