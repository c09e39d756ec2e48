//! Traces each failover from the first failed probe to local DNS, as logs, metrics and spans.
//!
//! ```text
//! apply ─▶ Tap ─▶ queue ─▶ wait until DNS serves it ─▶ Failover ─▶ log line, metrics
//!                                                         └─▶ spans ─▶ queue ─▶ collector
//! ```
//!
//! A failover is a change of an answer after a failure, a recovery or an override.
//!
//! Invariants:
//!
//! - Neither `apply` nor DNS waits for anything here. A full queue drops, and a counter says so.
//! - The tap opens after all entries from before startup are applied, so a replay emits nothing.

mod export;
mod spans;
#[cfg(test)]
mod tests;

use std::sync::Arc;
use std::time::Duration;

use holdfast_consensus::Group;
use holdfast_dns::AnswersSource;
use holdfast_failover::decision::Cause;
use holdfast_notify::TraceSpan;
use holdfast_state::audit::chain::{Content, Record};
use holdfast_state::log::command::ActorKind;
use holdfast_state::log::event::Event;
use holdfast_types::seam::Clock;
use holdfast_types::time::millis;
use holdfast_watch::WatchExt as _;
use metrics::{counter, histogram};
use parking_lot::Mutex;
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep};
use tokio_util::sync::CancellationToken;

use crate::config::AgentConfig;
use crate::context::otlp_collector::Collector;
use crate::context::{AgentContext, is_leader};
use export::{SpanExporter, count_dropped};
use spans::Failover;

const FAILOVERS: &str = "holdfast_failovers_total";
const PHASES: &str = "holdfast_failover_phase_seconds";

/// The most failovers that wait for DNS.
const MOST_WAITING: usize = 20_000;
/// The failovers that are traced before the task yields. A yield costs a system call, and may wake another thread.
const PER_YIELD: usize = 16;
/// The pause between two questions whether this agent has caught up.
const CATCH_UP_PAUSE: Duration = Duration::from_millis(250);
/// The causes that make a change of an answer a failover.
const CAUSES: [Cause; 3] = [Cause::Failed, Cause::Recovered, Cause::Ordered];

/// A change of an answer, as `apply` handed it over.
#[derive(Debug)]
struct AnswerChange {
    content: Content,
    /// Name of the actor whose entry led to it.
    actor: String,
    applied: Instant,
}

/// Picks failovers out of the audit records that `apply` makes. Clones share it.
#[derive(Debug, Clone, Default)]
pub(crate) struct FailoverTap(Arc<Mutex<Option<mpsc::Sender<AnswerChange>>>>);

impl FailoverTap {
    /// Queues the failovers among these records, if the tap is open.
    pub(crate) fn notice(&self, records: &[Record]) {
        let queue = self.0.lock().clone();
        let Some(queue) = queue else { return };
        let applied = Instant::now();
        let mut asked: Option<&Content> = None;
        for Record { content, .. } in records {
            if content.actor.kind != ActorKind::System {
                asked = Some(content);
            }
            let Event::SelectionChanged { cause, .. } = &content.event else { continue };
            if !CAUSES.contains(cause) {
                continue;
            }
            counter!(FAILOVERS, "cause" => cause.label()).increment(1);
            let entry = asked.filter(|asked| asked.index == content.index).unwrap_or(content);
            let (content, actor) = (content.clone(), entry.actor.name.clone());
            if queue.try_send(AnswerChange { content, actor, applied }).is_err() {
                count_dropped("queue", 1);
            }
        }
    }

    fn open(&self) -> mpsc::Receiver<AnswerChange> {
        let (queue, decided) = mpsc::channel(MOST_WAITING);
        *self.0.lock() = Some(queue);
        decided
    }
}

/// What the task works with.
#[derive(Clone)]
struct FailoverTracer {
    tap: FailoverTap,
    group: Group,
    answers: AnswersSource,
    cluster: String,
    agent: String,
    outlet: Option<Arc<dyn SpanExporter>>,
}

/// Begins to follow failovers.
pub(crate) fn begin(
    agent: &AgentContext,
    tap: FailoverTap,
    clock: Arc<dyn Clock>,
    config: &AgentConfig,
) {
    describe();
    let collector = config.traces.clone().map(|to| Collector::new(to, config, clock));
    let failovers = FailoverTracer {
        tap,
        group: agent.group.clone(),
        answers: agent.answers.clone(),
        cluster: config.group_label(),
        agent: config.node.name.to_string(),
        outlet: collector.map(|collector| Arc::new(collector) as Arc<dyn SpanExporter>),
    };
    let token = agent.tasks.cancel_token();
    agent.tasks.supervise("failovers", move || failovers.clone().run(token.clone()));
}

/// Describes the metrics, and gives each a first value, without which Prometheus misses the first failover.
fn describe() {
    metrics::describe_counter!(FAILOVERS, "DNS answer changes applied by this agent, by cause");
    metrics::describe_histogram!(PHASES, "Duration of one phase of a failover");
    for cause in CAUSES {
        counter!(FAILOVERS, "cause" => cause.label()).increment(0);
    }
    for phase in spans::PHASE_NAMES {
        drop(histogram!(PHASES, "phase" => phase));
    }
    export::describe();
}

impl FailoverTracer {
    async fn run(self, cancel: CancellationToken) {
        let (queue, spans) = mpsc::channel(export::MOST_SPANS);
        let queue = self.outlet.is_some().then_some(queue);
        let exporting = async {
            if let Some(outlet) = &self.outlet {
                export::run(&**outlet, spans, &cancel).await;
            }
        };
        tokio::join!(cancel.run_until_cancelled(self.follow(queue)), exporting);
    }

    async fn follow(&self, queue: Option<mpsc::Sender<TraceSpan>>) {
        while self.group.read_index().await.is_err() {
            sleep(CATCH_UP_PAUSE).await;
        }
        let mut waiting = self.tap.open();
        let mut batch = Vec::new();
        while waiting.recv_many(&mut batch, MOST_WAITING).await > 0 {
            let served = self.served(batch.last().map_or(0, |last| last.content.index)).await;
            let view = self.group.view().current();
            let leads = is_leader(&self.group);
            let now = (Instant::now(), self.group.time());
            for (place, decided) in batch.drain(..).enumerate() {
                // The loss of a region moves thousands of services at once.
                if place % PER_YIELD == PER_YIELD - 1 {
                    tokio::task::yield_now().await;
                }
                let Some(failover) = Failover::of(&self.cluster, decided, &view, served, now)
                else {
                    continue;
                };
                tell(&failover);
                if let Some(queue) = &queue {
                    export::offer(queue, failover.spans(&self.agent, leads));
                }
            }
        }
    }

    /// Waits until DNS serves this log index, and returns since when it does.
    async fn served(&self, index: u64) -> Instant {
        let mut positions = self.answers.changes();
        // The sender lives as long as the source of answers.
        let _ =
            positions.wait_for(|served| served.is_some_and(|served| served.index >= index)).await;
        self.answers.current().map_or_else(Instant::now, |view| view.since())
    }
}

fn tell(failover: &Failover) {
    for (phase, start, end) in failover.phases() {
        histogram!(PHASES, "phase" => phase).record(end - start);
    }
    tracing::info!(
        service = %failover.service,
        from = failover.from.as_str(),
        to = failover.to.as_str(),
        cause = failover.cause.label(),
        actor = failover.actor.as_str(),
        index = failover.index,
        trace_id = %failover.trace_id(),
        duration_ms = millis(failover.duration()),
        "DNS answer changed"
    );
}
