//! The leader's SLO tasks: Prometheus polling, and liveness entries for the other SLOs.
//!
//! ```text
//! Objective::unasked ─▶ query_queue ─▶ prometheus_poller ─▶ event_counts ─▶ Command::RecordEvents
//! ```
//!
//! The ledger says which slice comes next. So a new leader, or one that could not reach Prometheus,
//! fills the gap. Only the reason of a failure stays with the leader, whose API reports it.

mod event_counts;
mod liveness;
mod prometheus_poller;
mod query_queue;
#[cfg(test)]
mod tests;

use std::sync::Arc;

use holdfast_consensus::Group;
use holdfast_seal::SealingKeys;
use holdfast_types::seam::Clock;

use self::prometheus_poller::PrometheusPoller;
pub(crate) use self::query_queue::Indicators;
use crate::config::AgentConfig;
use crate::context::tasks::Tasks;

/// Begins the tasks.
pub(crate) fn begin(
    tasks: &Tasks,
    group: &Group,
    keys: &SealingKeys,
    config: &AgentConfig,
    clock: Arc<dyn Clock>,
) -> Indicators {
    let (watched, token) = (group.clone(), tasks.cancel_token());
    tasks.supervise("watch", move || liveness::run(watched.clone(), token.clone()));
    let courier = Arc::new(config.courier());
    let (group, keys, indicators) = (group.clone(), keys.clone(), Indicators::default());
    let asker = PrometheusPoller { group, keys, courier, clock, indicators: indicators.clone() };
    let token = tasks.cancel_token();
    tasks.supervise("indicators", move || asker.clone().run(token.clone()));
    indicators
}
