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
use holdfast_seal::SealingKeys;

use self::asking::Asker;
pub(crate) use self::turns::Indicators;
use crate::config::AgentConfig;
use crate::tasks::Tasks;

/// Begins the tasks.
pub(crate) fn begin(
    tasks: &Tasks,
    group: &Group,
    keys: &SealingKeys,
    config: &AgentConfig,
    clock: Arc<dyn Clock>,
) -> Indicators {
    let (watched, token) = (group.clone(), tasks.cancel_token());
    tasks.supervise("watch", move || watch::run(watched.clone(), token.clone()));
    let courier = Arc::new(config.courier());
    let (group, keys, indicators) = (group.clone(), keys.clone(), Indicators::default());
    let asker = Asker { group, keys, courier, clock, indicators: indicators.clone() };
    let token = tasks.cancel_token();
    tasks.supervise("indicators", move || asker.clone().run(token.clone()));
    indicators
}
