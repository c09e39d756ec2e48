//! Sends spans to the collector: in batches, one request at a time, and again where OTLP allows it.
//!
//! Each span ends in one of two counters, as sent or as dropped. Spans are never stored on disk.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use holdfast_core::seam::{Clock, Entropy as _};
use holdfast_core::time::millis;
use holdfast_notify::{
    Courier, Delivery, Secret, SpanAttributes, SpansTaken, TraceCollector, TraceSpan,
};
use holdfast_probe::AddressPolicy;
use metrics::counter;
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep};
use tokio_util::sync::CancellationToken;

use crate::config::{AgentConfig, Traces, saved};
use crate::seams::SystemEntropy;

const SPANS_SENT: &str = "holdfast_trace_spans_sent_total";
const SPANS_DROPPED: &str = "holdfast_trace_spans_dropped_total";

/// The most spans that wait for the collector.
pub(super) const MOST_SPANS: usize = 50_000;
/// The most spans of one request.
const BATCH: usize = 512;
/// The first pause before a request is sent again. Chance takes up to half of each pause away.
const FIRST_PAUSE: Duration = Duration::from_secs(1);
/// The longest pause, unless the collector asks for a longer one.
const LONGEST_PAUSE: Duration = Duration::from_secs(30);
/// The time for which a request is sent again.
const PATIENCE: Duration = Duration::from_secs(300);
/// The time in which the last spans may leave when the agent stops.
const CLOSING: Duration = Duration::from_millis(500);

/// Takes batches of spans.
#[async_trait]
pub(super) trait Outlet: Send + Sync {
    /// Sends spans once. Errors: why they were not taken.
    async fn send(&self, spans: &[TraceSpan]) -> Result<SpansTaken, Delivery>;
}

/// The collector of the configuration.
pub(super) struct Collector {
    traces: Traces,
    courier: Courier,
    clock: Arc<dyn Clock>,
    resource: SpanAttributes,
}

impl Collector {
    /// Returns the collector; `None` if traces are off.
    pub(super) fn of(
        config: &AgentConfig,
        policy: &AddressPolicy,
        clock: Arc<dyn Clock>,
    ) -> Option<Self> {
        let (traces, policy) = (config.traces.clone()?, policy.clone());
        let courier = Courier::new(move |ip| policy.check(ip).map_err(|why| why.to_string()));
        let resource = vec![
            ("service.name", "holdfast".to_owned()),
            ("service.namespace", config.cluster.id.clone()),
            ("service.instance.id", config.node.name.to_string()),
            ("service.version", env!("CARGO_PKG_VERSION").to_owned()),
            ("holdfast.region", config.node.region.to_string()),
        ];
        Some(Self { traces, courier, clock, resource })
    }
}

#[async_trait]
impl Outlet for Collector {
    async fn send(&self, spans: &[TraceSpan]) -> Result<SpansTaken, Delivery> {
        let traces = self.traces.clone();
        let opened = tokio::task::spawn_blocking(move || open(&traces)).await;
        let to = opened.map_err(|error| Delivery::later(error.to_string()))?;
        // A file may be missing for a moment while a program replaces it.
        let to = to.map_err(Delivery::later)?;
        self.courier.export(&self.resource, spans, &to, self.clock.now()).await
    }
}

/// Checks the files that traces need, if the agent sends any. Errors: the key, and what is wrong with its file.
pub fn check_traces(config: &AgentConfig) -> Result<(), String> {
    let Some(traces) = &config.traces else { return Ok(()) };
    open(traces)?.check().map_err(|why| format!("traces: {}", why.replace("ca_pem", "ca")))
}

fn open(traces: &Traces) -> Result<TraceCollector, String> {
    let read = |key: &str, file: Option<&Path>| {
        let Some(file) = file else { return Ok(None) };
        match saved::read(file) {
            Ok(text) if text.trim().is_empty() => {
                Err(format!("{key}: {} is empty", file.display()))
            }
            Ok(text) => Ok(Some(text.trim().to_owned())),
            Err(error) => Err(format!("{key}: cannot read {}: {error}", file.display())),
        }
    };
    let authorization = read("traces.authorization", traces.authorization.as_deref())?;
    Ok(TraceCollector {
        url: traces.url.clone(),
        authorization: authorization.map(Secret::new),
        ca_pem: read("traces.ca", traces.ca.as_deref())?,
    })
}

pub(super) fn describe() {
    metrics::describe_counter!(SPANS_SENT, "Spans that the collector of traces accepted");
    metrics::describe_counter!(SPANS_DROPPED, "Spans that never reached the collector, by reason");
    counter!(SPANS_SENT).increment(0);
    for why in ["queue", "refused", "expired"] {
        count_dropped(why, 0);
    }
}

pub(super) fn count_dropped(why: &'static str, spans: u64) {
    counter!(SPANS_DROPPED, "why" => why).increment(spans);
}

/// Queues the spans of one failover, all or none.
pub(super) fn offer(queue: &mpsc::Sender<TraceSpan>, spans: Vec<TraceSpan>) {
    match queue.try_reserve_many(spans.len()) {
        Ok(places) => places.zip(spans).for_each(|(place, span)| place.send(span)),
        Err(_) => count_dropped("queue", spans.len() as u64),
    }
}

/// Sends spans until the queue is closed and empty, or until shortly after the agent is told to stop.
pub(super) async fn run(
    outlet: &dyn Outlet,
    mut queue: mpsc::Receiver<TraceSpan>,
    cancel: &CancellationToken,
) {
    let mut batch = Vec::new();
    let sending = async {
        while queue.recv_many(&mut batch, BATCH).await > 0 {
            deliver(outlet, &batch).await;
            batch.clear();
        }
    };
    let closed = async {
        cancel.cancelled().await;
        sleep(CLOSING).await;
    };
    tokio::select! {
        () = sending => {}
        () = closed => {}
    }
    count_dropped("expired", (batch.len() + queue.len()) as u64);
}

async fn deliver(outlet: &dyn Outlet, batch: &[TraceSpan]) {
    let (spans, began) = (batch.len() as u64, Instant::now());
    let mut backoff = FIRST_PAUSE;
    while began.elapsed() < PATIENCE {
        let (asked, reason) = match outlet.send(batch).await {
            Ok(taken) => return count_taken(spans, taken.rejected.min(spans)),
            Err(Delivery::Later { pause, reason, .. }) => (pause, reason),
            Err(failed) => {
                tracing::warn!(spans, why = ?failed, "spans are dropped; check traces.url");
                return count_dropped("refused", spans);
            }
        };
        if backoff == FIRST_PAUSE {
            tracing::warn!(reason, "the collector of traces takes no spans; they are sent again");
        }
        let chance = Duration::from_millis(SystemEntropy.next_u64() % millis(backoff / 2));
        sleep(asked.max(backoff - chance)).await;
        backoff = LONGEST_PAUSE.min(backoff * 2);
    }
    count_dropped("expired", spans);
}

fn count_taken(spans: u64, rejected: u64) {
    if rejected > 0 {
        tracing::warn!(rejected, "the collector of traces rejected spans; its log may say why");
    }
    counter!(SPANS_SENT).increment(spans - rejected);
    count_dropped("refused", rejected);
}
