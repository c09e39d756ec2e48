//! The summary of a service: where its traffic is, what moved it, which overrides it follows, and
//! whether it would fail over now.
//!
//! `status`, `explain`, the console and alert texts all render it. A [`ServiceSummarizer`] indexes the view
//! once, so that a summary costs no more in a large cluster than in a small one.

mod blocked;
mod deliveries;
mod evacuations;
mod overrides;
mod readiness;
mod records;

use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use holdfast_failover::decision::Cause;
use holdfast_failover::intent::{IntentOwner, LastMove};
use holdfast_failover::status::ServiceStatus;
use holdfast_types::id::PoolName;
use holdfast_types::time::Timestamp;

pub(crate) use self::blocked::why_blocked;
pub use self::deliveries::DeliverySummary;
pub use self::evacuations::{EvacuationSummary, evacuations, reported_placement};
pub(crate) use self::overrides::OverrideEvaluator;
use self::overrides::format_actor_and_reason;
pub use self::overrides::{OverrideState, OverrideSummary, UnmetReason};
use self::readiness::ClusterFacts;
pub use self::readiness::{FailoverObstacle, FailoverReadiness};
pub(crate) use self::records::IntentReader;
use crate::view::View;

/// The summary of one service.
#[derive(Debug, Clone)]
pub struct ServiceSummary<'a> {
    /// Pools with an endpoint in the answer.
    pub serving_pools: Vec<&'a PoolName>,
    /// The pool with the best priority, if a standby serves in its place.
    pub away_from: Option<&'a PoolName>,
    /// What last changed the answer; unknown below logic version 19.
    pub last_move: Option<&'a LastMove>,
    /// Overrides in force, the strongest first.
    pub overrides: Vec<OverrideSummary>,
    /// Whether it would fail over now.
    pub failover: FailoverReadiness<'a>,
    /// State at each DNS provider that writes the name.
    pub deliveries: Vec<DeliverySummary<'a>>,
}

/// Summarizes the services of one view.
#[derive(Debug)]
pub struct ServiceSummarizer<'a> {
    view: &'a View,
    records: IntentReader<'a>,
    cluster: ClusterFacts<'a>,
}

impl<'a> ServiceSummarizer<'a> {
    /// Indexes a view. Only the agent knows the time, and whether it has a quorum.
    pub fn new(view: &'a View, now: Timestamp, has_quorum: bool) -> Self {
        Self {
            view,
            records: IntentReader::new(view),
            cluster: ClusterFacts::new(view, now, has_quorum),
        }
    }

    /// Returns the summary of a service of the view.
    pub fn summarize<'s>(&self, status: &'s ServiceStatus) -> ServiceSummary<'s> {
        let records = self.records.of(status);
        let is_serving = |pool: &&PoolName| {
            !status.is_between_writers()
                && status.selection.served.iter().any(|served| served.pool == **pool)
        };
        ServiceSummary {
            serving_pools: status.spec.pools.iter().map(|it| &it.name).filter(is_serving).collect(),
            away_from: vacated_pool(status),
            last_move: status.guidance.last_move.as_deref(),
            overrides: OverrideSummary::all(status, &records),
            failover: self.cluster.readiness(status, &records),
            deliveries: DeliverySummary::all(self.view, status),
        }
    }
}

fn vacated_pool(status: &ServiceStatus) -> Option<&PoolName> {
    let mut pools = status.spec.pools.iter().filter(|pool| !pool.endpoints.is_empty());
    let preferred = pools.clone().min_by_key(|pool| pool.priority)?;
    let reported = status.selection.reported_pool()?;
    let active = pools.find(|pool| pool.name == *reported)?;
    (preferred.priority < active.priority).then_some(&preferred.name)
}

/// Returns what caused a move, as a clause that can follow "because".
pub fn describe_move(last: &LastMove) -> String {
    let Some(record) = &last.by else { return describe_cause(last.cause).into() };
    let attribution = format_actor_and_reason(record);
    match &record.owner {
        IntentOwner::Failback => format!("a failback was requested{attribution}"),
        owner if last.has_ended => format!("{owner}{attribution} ended"),
        _ => format!("{record}{attribution}"),
    }
}

/// Returns the same for a move of which only the kind of cause is known.
pub fn describe_cause(cause: Cause) -> &'static str {
    match cause {
        Cause::Declared => "the configuration changed",
        Cause::Ordered => "the move was requested",
        Cause::Failed => "a serving endpoint went down",
        Cause::Recovered => "a preferred endpoint recovered",
        Cause::Judged => "a new endpoint passed its checks",
        Cause::Load => "the load or the capacity changed",
    }
}
