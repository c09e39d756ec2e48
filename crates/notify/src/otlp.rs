//! Spans and metrics for a collector: the JSON encoding of OTLP over HTTP, and what its answers mean.
//!
//! The specification is <https://opentelemetry.io/docs/specs/otlp>. Its JSON is that of protobuf,
//! except that ids are hexadecimal and enumerations are numbers.

use std::time::Duration;

use data_encoding::HEXLOWER;
use holdfast_types::Timestamp;
use serde_json::{Value, json};

use crate::delivery::{Delivery, cleaned};
use crate::http::{Answer, Post};
use crate::secret::Secret;
use crate::tls::parse_ca_certificates;

/// `SPAN_KIND_INTERNAL`: work that is neither side of a request.
const INTERNAL: u8 = 1;

/// A server that takes traces or metrics.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct OtlpCollector {
    /// The whole URL, usually with the path `/v1/traces` or `/v1/metrics`.
    pub url: String,
    /// The value of the header `Authorization`.
    pub authorization: Option<Secret>,
    /// Certificate authorities in PEM, if not those of the agent's machine.
    pub ca_pem: Option<String>,
}

/// Names and values that describe a span, or the process that made it.
pub type OtlpAttributes = Vec<(&'static str, String)>;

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
    pub attributes: OtlpAttributes,
}

/// The content of one request.
#[derive(Debug, Clone, Copy)]
pub enum OtlpBatch<'a> {
    /// Spans of traces.
    Spans(&'a [TraceSpan]),
    /// Messages of the type `Metric`, in JSON.
    Metrics(&'a [Value]),
}

/// The answer of a collector that took a request.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct OtlpTaken {
    /// Number of spans or data points that it rejected. They must not be sent again.
    pub rejected: u64,
    /// Its reason for that, if it gives one.
    pub reason: String,
}

impl OtlpCollector {
    /// Checks what can be known without a connection. Errors: what is wrong.
    pub fn check(&self) -> Result<(), String> {
        self.post(&Vec::new(), OtlpBatch::Spans(&[]), Timestamp(0))?.request().map(drop)
    }

    /// Makes the request for a batch of one process. Errors: see [`OtlpCollector::check`].
    pub(crate) fn post(
        &self,
        resource: &OtlpAttributes,
        batch: OtlpBatch<'_>,
        at: Timestamp,
    ) -> Result<Post, String> {
        let resource = json!({ "attributes": attributes_of(resource) });
        let scope = json!({ "name": "holdfast" });
        let body = match batch {
            OtlpBatch::Spans(spans) => {
                let spans: Vec<Value> = spans.iter().map(span_of).collect();
                let scopes = json!([{ "scope": scope, "spans": spans }]);
                json!({ "resourceSpans": [{ "resource": resource, "scopeSpans": scopes }] })
            }
            OtlpBatch::Metrics(metrics) => {
                let scopes = json!([{ "scope": scope, "metrics": metrics }]);
                json!({ "resourceMetrics": [{ "resource": resource, "scopeMetrics": scopes }] })
            }
        };
        let header = |secret: &Secret| ("authorization", secret.reveal().to_owned());
        Ok(Post {
            headers: self.authorization.iter().map(header).collect(),
            authorities: parse_ca_certificates("ca", self.ca_pem.as_deref())?,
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

fn attributes_of(attributes: &OtlpAttributes) -> Value {
    attributes
        .iter()
        .map(|(key, text)| json!({ "key": key, "value": { "stringValue": text } }))
        .collect()
}

/// Reads the answer of a collector. OTLP allows another attempt after four statuses only.
pub(crate) fn judge(answer: &Answer, secrets: &[&Secret]) -> Result<OtlpTaken, Delivery> {
    match answer.status {
        // A web page in front of the collector, such as a login, takes every request.
        200..=299 if answer.body.trim_ascii_start().starts_with(b"<") => {
            Err(answer.unconfirmed("an OTLP response"))
        }
        200..=299 => Ok(taken(&answer.body, secrets)),
        429 | 502..=504 => Err(answer.later()),
        _ => Err(answer.refused()),
    }
}

fn taken(body: &[u8], secrets: &[&Secret]) -> OtlpTaken {
    let said: Value = serde_json::from_slice(body).unwrap_or_default();
    let said = &said["partialSuccess"];
    // Protobuf's JSON has numbers of 64 bits as texts or as numbers.
    let count = |key: &str| said[key].as_u64().or_else(|| said[key].as_str()?.parse().ok());
    OtlpTaken {
        rejected: count("rejectedSpans").or(count("rejectedDataPoints")).unwrap_or(0),
        reason: cleaned(said["errorMessage"].as_str().unwrap_or_default().to_owned(), secrets),
    }
}
