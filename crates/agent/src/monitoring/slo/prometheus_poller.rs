//! The leader's task that polls Prometheus for each due time slice and records the result.

use std::sync::Arc;
use std::time::Duration;

use futures_util::StreamExt as _;
use futures_util::stream::FuturesUnordered;
use holdfast_consensus::{Group, RaftRole};
use holdfast_notify::{Courier, QueryFailure};
use holdfast_ops::resource::ResourceSpec;
use holdfast_seal::SealingKeys;
use holdfast_state::{Actor, Command};
use holdfast_types::seam::Clock;
use holdfast_watch::WatchExt as _;
use holdfast_wire::command::Proposal;
use metrics::{counter, describe_counter};
use tokio::time::{MissedTickBehavior, interval};
use tokio_util::sync::CancellationToken;

use super::event_counts::{Counted, count};
use super::query_queue::{DueQuery, Indicators, QueryQueue};
use crate::access::secrets::unsealed;

const QUERIES: &str = "holdfast_slo_queries_total";

/// Pause between two looks for slices that are due.
const LOOK_EVERY: Duration = Duration::from_secs(2);
/// Time in which the group has to record an answer.
const PATIENCE: Duration = Duration::from_secs(5);

/// The task.
#[derive(Clone)]
pub(super) struct PrometheusPoller {
    pub(super) group: Group,
    pub(super) keys: SealingKeys,
    pub(super) courier: Arc<Courier>,
    pub(super) clock: Arc<dyn Clock>,
    pub(super) indicators: Indicators,
}

/// What Prometheus answered. Errors: why there is no answer, or why it was not recorded.
type Answer = Result<Counted, QueryFailure>;

impl PrometheusPoller {
    /// Asks while this agent leads, until cancelled.
    pub(super) async fn run(self, cancel: CancellationToken) {
        describe_counter!(QUERIES, "Attempts to get the events of an SLO from Prometheus");
        *self.indicators.turns() = QueryQueue::default();
        cancel.run_until_cancelled(self.keep_asking()).await;
    }

    async fn keep_asking(&self) {
        let mut under_way = FuturesUnordered::new();
        let mut looks = interval(LOOK_EVERY);
        looks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            let questions: Vec<DueQuery> =
                std::iter::from_fn(|| self.indicators.turns().begin()).collect();
            for question in questions {
                under_way.push(self.clone().ask(question));
            }
            tokio::select! {
                biased;
                _ = looks.tick() => self.look(),
                Some(()) = under_way.next() => {}
            }
        }
    }

    fn look(&self) {
        let status = self.group.status().current();
        let is_stopped = self.group.view().current().monitoring_stopped.is_some();
        if status.role != RaftRole::Leader || is_stopped {
            return self.indicators.turns().step_down();
        }
        let view = self.group.view().current();
        // An answer counts for good, so no single clock may make a slice due before its end.
        let now = self.group.time().min(self.group.wall_time());
        self.indicators.turns().line_up(&view, status.term, now);
    }

    async fn ask(self, question: DueQuery) {
        let answer = self.record(&question).await;
        let is_answered = answer.is_ok();
        let (result, problem) = match answer {
            Ok(Counted { slices, problem }) => {
                let is_whole = slices.iter().all(|slice| slice.count.is_some());
                (if is_whole { "answered" } else { "incomplete" }, problem)
            }
            Err(QueryFailure::Later(why)) => ("failed", Some(why)),
            Err(QueryFailure::Wrong(why)) => ("refused", Some(why)),
        };
        counter!(QUERIES, "result" => result).increment(1);
        self.indicators.turns().end(question, is_answered, problem);
    }

    async fn record(&self, question: &DueQuery) -> Answer {
        let opened = unsealed(&question.key, &question.declared.spec, &self.keys);
        let source = match opened {
            Ok(ResourceSpec::Slo(slo)) => slo.prometheus.zip(Some(slo.service)),
            _ => None,
        };
        let sealed =
            "none of the leader's keys can decrypt the token or password; check [secrets] keys";
        let (source, service) = source.ok_or_else(|| QueryFailure::Wrong(sealed.to_owned()))?;
        // Any team can take any free name of an objective, so its service counts.
        let service = format!("{}/{}", service.namespace(), service.name());
        let courier = self.courier.on_behalf_of("service", &service);
        let counted = count(&courier, &source, question.slices, self.clock.now()).await?;
        let (slo, slices) =
            (question.key.name.clone(), counted.settled(self.group.time()).to_vec());
        if slices.is_empty() {
            return Ok(counted);
        }
        let command = Command::RecordEvents { slo, term: Some(question.term), slices };
        let proposal = Proposal { request_id: None, actor: Actor::system(), command, digest: None };
        let unrecorded =
            |why: String| QueryFailure::Later(format!("the event counts were not recorded: {why}"));
        let outcome = self.group.propose_within(proposal, PATIENCE).await;
        let outcome = outcome.map_err(|error| unrecorded(error.to_string()))?;
        outcome.result.map_err(|refusal| unrecorded(refusal.to_string()))?;
        Ok(counted)
    }
}
