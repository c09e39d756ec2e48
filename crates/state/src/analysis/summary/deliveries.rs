//! Summarizes what the clients of each DNS provider get.

use alloc::collections::BTreeSet;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use holdfast_failover::decision::Served;
use holdfast_failover::delivery::{Delivery, LagCause, OutdatedAnswer};
use holdfast_failover::outages::Outage;
use holdfast_failover::quorum::Verdict;
use holdfast_failover::status::ServiceStatus;
use holdfast_types::time::spelled;

use crate::failover::outages::outage_from_failure_count;
use crate::view::View;

/// A service at one DNS provider.
#[derive(Debug, Clone)]
pub struct DeliverySummary<'a> {
    /// The replicated state.
    pub delivery: &'a Delivery,
    /// Why the provider lacks the current answer; `None` if it has it.
    pub cause: Option<LagCause>,
    /// What the provider answers in place of the current answer.
    pub outdated: OutdatedAnswer,
    /// How many of its endpoints are down.
    pub outdated_down: usize,
}

impl<'a> DeliverySummary<'a> {
    /// Returns a summary for each provider of a service.
    pub fn all(view: &View, status: &'a ServiceStatus) -> Vec<Self> {
        let is_down = |served: &&Served| {
            status.endpoint(&served.endpoint).is_some_and(|it| {
                it.verdict == Verdict::Down || it.ejected || status.excludes_by_role(it)
            })
        };
        let summarize = |delivery: &'a Delivery| {
            let outdated = delivery.outdated_answer(
                &status.spec,
                &status.hosts,
                status.epoch,
                &status.selection.served,
            );
            let outdated_down = outdated.endpoints.iter().filter(is_down).count();
            let cause = delivery.cause(&view.failing_providers);
            Self { delivery, cause, outdated, outdated_down }
        };
        status.deliveries.iter().map(summarize).collect()
    }

    /// Returns `true` if the provider lacks a traffic change, has other records, fails to accept
    /// an answer, or is overdue.
    pub fn is_behind(&self) -> bool {
        let problem = self.delivery.lag.as_ref().and_then(|lag| lag.problem.as_ref());
        let is_failing = matches!(
            self.cause,
            Some(LagCause::Unreachable | LagCause::Throttled | LagCause::Rejected)
        );
        problem.is_some()
            || is_failing
            || !self.outdated.endpoints.is_empty()
            || self.delivery.is_overdue()
    }

    /// Returns the outage that the lag causes for the provider's clients.
    pub fn outage(&self) -> Outage {
        outage_from_failure_count(self.outdated_down, &self.outdated)
    }

    /// Returns the pools of the outdated endpoints.
    pub fn outdated_pools(&self) -> BTreeSet<&str> {
        self.outdated.endpoints.iter().map(|it| it.pool.as_str()).collect()
    }

    /// Returns a clause such as `DNS provider main still has the old answer of pool eu: REFUSED`.
    pub fn describe(&self, view: &View) -> String {
        let Delivery { provider, ttl, .. } = self.delivery;
        if self.delivery.is_delivered() {
            return format!(
                "DNS provider {provider} has the current answer, TTL {}",
                spelled(*ttl)
            );
        }
        let problem = self.delivery.problem(&view.failing_providers);
        let why = problem.map(|it| format!(": {it}")).unwrap_or_default();
        match Vec::from_iter(self.outdated_pools()).join(" and pool ").as_str() {
            "" if self.outdated.is_empty => {
                format!("DNS provider {provider} has no address for the name{why}")
            }
            "" => format!("DNS provider {provider} has not accepted the current answer{why}"),
            pools if !self.delivery.has_accepted(&self.outdated.endpoints) => {
                format!("DNS provider {provider} sends clients to pool {pools}{why}")
            }
            pools => {
                format!("DNS provider {provider} still has the old answer of pool {pools}{why}")
            }
        }
    }
}
