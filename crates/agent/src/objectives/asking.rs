//! The leader's task that asks Prometheus for each slice that is due, and records the answer.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures_util::{StreamExt as _, stream};
use holdfast_consensus::{Group, RaftRole};
use holdfast_core::resource::{ResourceKey, ResourceKind, ResourceSpec, ResourceState};
use holdfast_core::seam::Clock;
use holdfast_core::{Actor, Command, ResourceName, Timestamp, View};
use holdfast_notify::{Courier, QueryFailure};
use holdfast_seal::SealingKeys;
use holdfast_wire::command::Proposal;
use metrics::{counter, describe_counter};
use tokio::time::{Instant, sleep};
use tokio_util::sync::CancellationToken;

use super::counting::{Slices, count};
use crate::effects::unsealed;

const QUERIES: &str = "holdfast_slo_queries_total";

/// Pause between two looks for slices that are due.
const LOOK_EVERY: Duration = Duration::from_secs(2);
/// Pause after a failure, unless the declaration changes.
const RETRY: Duration = Duration::from_secs(30);
/// Most objectives that are asked for at once.
const AT_ONCE: usize = 16;
/// Time in which the group has to record an answer.
const PATIENCE: Duration = Duration::from_secs(5);

/// The task.
#[derive(Clone)]
pub(super) struct Asker {
    pub(super) group: Group,
    pub(super) keys: SealingKeys,
    pub(super) courier: Arc<Courier>,
    pub(super) clock: Arc<dyn Clock>,
}

/// An objective with slices that are due.
struct Question {
    key: ResourceKey,
    declared: Arc<ResourceState>,
    slices: Slices,
}

/// The last failure of an objective.
struct Failed {
    revision: u64,
    at: Instant,
    failure: QueryFailure,
}

/// The objectives whose last question failed.
type Failures = BTreeMap<ResourceName, Failed>;

impl Asker {
    /// Asks while this agent leads, until cancelled.
    pub(super) async fn run(self, cancel: CancellationToken) {
        describe_counter!(QUERIES, "Attempts to get the events of an objective from Prometheus");
        cancel.run_until_cancelled(self.keep_asking()).await;
    }

    async fn keep_asking(&self) {
        let mut failures = Failures::new();
        loop {
            sleep(LOOK_EVERY).await;
            let Some(term) = self.term() else { continue };
            let view = self.group.view().borrow().clone();
            let now = self.clock.now().max(view.answers.at);
            failures.retain(|name, _| view.objectives.contains_key(name));
            let due = due(&view, &failures, now);
            let ask = |question| self.clone().ask(question, term, now);
            let mut answers = stream::iter(due).map(ask).buffer_unordered(AT_ONCE);
            while let Some((question, answer)) = answers.next().await {
                note(&mut failures, question, answer);
            }
        }
    }

    /// Returns the term in which this agent leads.
    fn term(&self) -> Option<u64> {
        let status = self.group.status();
        let status = status.borrow();
        (status.role == RaftRole::Leader).then_some(status.term)
    }

    async fn ask(self, question: Question, term: u64, now: Timestamp) -> (Question, Answer) {
        let answer = self.record(&question, term, now).await;
        (question, answer)
    }

    async fn record(&self, question: &Question, term: u64, now: Timestamp) -> Answer {
        let opened = unsealed(&question.key, &question.declared.spec, &self.keys);
        let source = match opened {
            Ok(ResourceSpec::Slo(slo)) => slo.prometheus,
            _ => None,
        };
        let sealed = "no key of this agent opens prometheus.token";
        let source = source.ok_or_else(|| QueryFailure::Wrong(sealed.to_owned()))?;
        let slices = count(&self.courier, &source, question.slices, now).await?;
        let is_whole = slices.iter().all(|slice| slice.count.is_some());
        let slo = question.key.name.clone();
        let command = Command::RecordEvents { slo, term: Some(term), slices };
        let proposal = Proposal { request_id: None, actor: Actor::system(), command };
        let outcome = self.group.propose_within(proposal, PATIENCE).await;
        let outcome = outcome.map_err(|error| QueryFailure::Later(error.to_string()))?;
        outcome.result.map_err(|refusal| QueryFailure::Later(refusal.to_string()))?;
        Ok(is_whole)
    }
}

/// Whether each recorded slice has data.
type Answer = Result<bool, QueryFailure>;

fn due(view: &View, failures: &Failures, now: Timestamp) -> Vec<Question> {
    let mut due = Vec::new();
    for (name, objective) in view.objectives.iter() {
        let key = ResourceKey { kind: ResourceKind::Slo, name: name.clone() };
        let Some(declared) = view.resources.get(&key) else { continue };
        let Some(source) = view.slo(name).and_then(|slo| slo.prometheus.as_ref()) else { continue };
        let (from, length) = (objective.unasked(), objective.terms.slice.0);
        let rests = |last: &Failed| last.revision == declared.revision && last.at.elapsed() < RETRY;
        if !failures.get(name).is_some_and(rests)
            && let Some(slices) = Slices::due(from, length, source.scrape(), now)
        {
            due.push(Question { key, declared: declared.clone(), slices });
        }
    }
    due
}

/// Counts what came of a question, and logs each new reason of a failure once.
fn note(failures: &mut Failures, question: Question, answer: Answer) {
    let result = match &answer {
        Ok(true) => "answered",
        Ok(false) => "incomplete",
        Err(QueryFailure::Later(_)) => "failed",
        Err(QueryFailure::Wrong(_)) => "refused",
    };
    counter!(QUERIES, "result" => result).increment(1);
    let slo = question.key.name;
    let before = failures.remove(&slo);
    let Err(failure) = answer else { return };
    if before.is_none_or(|before| before.failure != failure) {
        let (QueryFailure::Later(reason) | QueryFailure::Wrong(reason)) = &failure;
        tracing::warn!(%slo, reason, "an objective got no events from Prometheus");
    }
    let revision = question.declared.revision;
    failures.insert(slo, Failed { revision, at: Instant::now(), failure });
}
