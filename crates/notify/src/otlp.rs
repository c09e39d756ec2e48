//! Spans for a collector of traces: the JSON encoding of OTLP over HTTP, and what its answers mean.
//!
//! The specification is <https://opentelemetry.io/docs/specs/otlp>. Its JSON is that of protobuf,
//! except that ids are hexadecimal and enumerations are numbers.

use std::time::Duration;

use data_encoding::HEXLOWER;
use holdfast_core::Timestamp;
use serde_json::{Value, json};

use crate::delivery::Delivery;
use crate::http::{Answer, Post};
use crate::secret::Secret;
use crate::tls::authorities_in;

/// `SPAN_KIND_INTERNAL`: work that is neither side of a request.
const INTERNAL: u8 = 1;

/// A server that takes traces.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TraceCollector {
    /// The whole URL, usually with the path `/v1/traces`.
    pub url: String,
    /// The value of the header `Authorization`.
    pub authorization: Option<Secret>,
    /// Certificate authorities in PEM, if not those of the agent's machine.
    pub ca_pem: Option<String>,
}

/// Names and values that describe a span, or the process that made it.
pub type SpanAttributes = Vec<(&'static str, String)>;

/// One timed step of a trace.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TraceSpan {
    /// Id of the trace.
    pub trace: [u8; 16],
    /// Id of this span.
    pub id: [u8; 8],
    /// Id of the span that contains this one; `None` for the root.
    pub parent: Option<[u8; 8]>,
    /// Name of the step.
    pub name: &'static str,
    /// Its beginning, as the time since 1970.
    pub start: Duration,
    /// Its end, as the time since 1970.
    pub end: Duration,
    /// What else is known of it.
    pub attributes: SpanAttributes,
}

/// The answer of a collector that took a request.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct SpansTaken {
    /// Number of spans that it rejected. They must not be sent again.
    pub rejected: u64,
}

impl TraceCollector {
    /// Checks what can be known without a connection. Errors: what is wrong.
    pub fn check(&self) -> Result<(), String> {
        self.post(&Vec::new(), &[], Timestamp(0))?.request().map(drop)
    }

    /// Makes the request for the spans of one process. Errors: see [`TraceCollector::check`].
    pub(crate) fn post(
        &self,
        resource: &SpanAttributes,
        spans: &[TraceSpan],
        at: Timestamp,
    ) -> Result<Post, String> {
        let spans: Vec<Value> = spans.iter().map(span_of).collect();
        let body = json!({ "resourceSpans": [{
            "resource": { "attributes": attributes_of(resource) },
            "scopeSpans": [{ "scope": { "name": "holdfast" }, "spans": spans }],
        }] });
        let header = |secret: &Secret| ("authorization", secret.reveal().to_owned());
        Ok(Post {
            headers: self.authorization.iter().map(header).collect(),
            authorities: authorities_in(self.ca_pem.as_deref())?,
            ..Post::json(&self.url, "", &body, at)?
        })
    }
}

fn span_of(span: &TraceSpan) -> Value {
    json!({
        "traceId": HEXLOWER.encode(&span.trace),
        "spanId": HEXLOWER.encode(&span.id),
        "parentSpanId": span.parent.map(|id| HEXLOWER.encode(&id)).unwrap_or_default(),
        "name": span.name,
        "kind": INTERNAL,
        "startTimeUnixNano": span.start.as_nanos().to_string(),
        "endTimeUnixNano": span.end.as_nanos().to_string(),
        "attributes": attributes_of(&span.attributes),
    })
}

fn attributes_of(attributes: &SpanAttributes) -> Value {
    attributes
        .iter()
        .map(|(key, text)| json!({ "key": key, "value": { "stringValue": text } }))
        .collect()
}

/// Reads the answer of a collector. OTLP allows another attempt after four statuses only.
pub(crate) fn judge(answer: &Answer) -> Result<SpansTaken, Delivery> {
    match answer.status {
        200..=299 => Ok(SpansTaken { rejected: rejected_in(&answer.body).unwrap_or(0) }),
        429 | 502..=504 => Err(answer.later()),
        _ => Err(answer.refused()),
    }
}

/// Protobuf's JSON has numbers of 64 bits as texts or as numbers.
fn rejected_in(body: &[u8]) -> Option<u64> {
    let said: Value = serde_json::from_slice(body).ok()?;
    let count = said.pointer("/partialSuccess/rejectedSpans")?;
    count.as_u64().or_else(|| count.as_str()?.parse().ok())
}
