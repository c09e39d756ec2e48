//! Checks the content of a response, reading only as much of a long body as the result needs.
//!
//! The first [`BODY_LIMIT`] bytes are examined in the probe's own task. While the result depends on
//! what follows, the window grows up to the check's `max_body_bytes`.
//!
//! Longer bodies share a budget. They are decoded and searched on a few blocking threads,
//! which bounds the decoded copies and keeps the runtime free. Short bodies never wait for either.

use std::sync::Arc;

use holdfast_failover::sample::{AbstentionKind, Phase};
use holdfast_types::Timestamp;
use holdfast_types::spec::{BodyExpectation, Extraction, HttpCheck};
use hyper::header::CONTENT_ENCODING;
use tokio::task::spawn_blocking;

use super::body_budget::MemoryReservation;
use super::response::Response;
use crate::attribution::{Step, Stop, abstained, first_failure_or_abstention};
use crate::exchange::{Answer, BODY_LIMIT};
use crate::expect::{Patterns, contains};
use crate::prober::ProbeContext;
use crate::trace::{Awaited, Trace};

/// Factor by which the window grows.
const WINDOW_GROWTH_FACTOR: usize = 4;

/// Receives the name and value of each extraction, even if an assertion fails: a cleanup needs them.
pub(crate) type ExtractionSink<'a> = &'a mut (dyn FnMut(&mut Trace, String, String) + Send);

/// The [`ExtractionSink`] of a check that extracts nothing.
pub(super) fn discard(_: &mut Trace, _: String, _: String) {}

/// What one window of a body shows.
struct BodyWindowResult {
    outcome: Step,
    /// `true` if a larger window may turn an abstention into a result.
    needs_more: bool,
    values: Vec<(String, String)>,
    notes: Trace,
}

impl BodyWindowResult {
    /// Stores the values. Returns `true` if the outcome is final, and then keeps the notes too.
    fn store_extracted_values_and_notes(
        &mut self,
        trace: &mut Trace,
        store: ExtractionSink<'_>,
        is_at_limit: bool,
    ) -> bool {
        for (name, value) in std::mem::take(&mut self.values) {
            store(trace, name, value);
        }
        let is_final = is_at_limit || !self.needs_more;
        if is_final {
            trace.append_verbose_notes(&mut self.notes);
        }
        is_final
    }
}

/// Checks the body and the assertions of a response, and extracts its values.
pub(super) async fn check(
    course: &mut ProbeContext<'_>,
    check: &HttpCheck,
    extractions: &[Extraction],
    answer: Answer,
    store: ExtractionSink<'_>,
) -> Step {
    let net = course.net;
    let now = net.now();
    let trace = &mut *course.trace;
    let limit = check.max_body_bytes.unwrap_or(HttpCheck::DEFAULT_BODY_BYTES) as usize;
    let mut window = BODY_LIMIT.min(limit);
    let mut examined = examine_body_window(
        &answer,
        window,
        check,
        extractions,
        &net.patterns,
        now,
        trace.new_scratch_trace(),
    );
    if examined.store_extracted_values_and_notes(trace, &mut *store, window == limit) {
        return examined.outcome;
    }
    let mut reserved = MemoryReservation::new(&net.bodies, &course.spec.target.service);
    reserved.grow(answer.rest.as_ref().map_or(0, |rest| rest.read_ahead_bytes()))?;
    let wanted = text_that_passes_check(check, &answer).filter(|_| extractions.is_empty());
    let mut buffer = BufferedResponse { answer, reserved };
    loop {
        window = window.saturating_mul(WINDOW_GROWTH_FACTOR).min(limit);
        buffer.fill(trace, window, wanted).await?;

        trace.begin_body_search();
        let turn = buffer.reserved.acquire_search_permit().await;
        let check = check.clone();
        let extractions = extractions.to_vec();
        let patterns = Arc::clone(&net.patterns);
        let notes = trace.new_scratch_trace();
        // The thread owns its share of the budget, because it can outlive the probe's deadline.
        let search = spawn_blocking(move || {
            let examined = examine_body_window(
                &buffer.answer,
                window,
                &check,
                &extractions,
                &patterns,
                now,
                notes,
            );
            drop(turn);
            (buffer, examined)
        });
        let searched = search.await;
        trace.end_body_search();
        (buffer, examined) =
            searched.map_err(|error| abstained(AbstentionKind::Resources, error.to_string()))?;
        if examined.store_extracted_values_and_notes(trace, &mut *store, window == limit) {
            return examined.outcome;
        }
    }
}

/// Returns the text whose arrival passes the check, even if a stream pauses after it.
fn text_that_passes_check<'a>(check: &'a HttpCheck, answer: &Answer) -> Option<&'a [u8]> {
    let Some(BodyExpectation::Contains(text)) = &check.expect_body else { return None };
    let decides = check.assertions.is_empty() && !answer.headers.contains_key(CONTENT_ENCODING);
    decides.then_some(text.as_bytes())
}

fn examine_body_window(
    answer: &Answer,
    window: usize,
    check: &HttpCheck,
    extractions: &[Extraction],
    patterns: &Patterns,
    now: Timestamp,
    mut notes: Trace,
) -> BodyWindowResult {
    let response = Response::new(answer, window, patterns, now);
    let mut outcome = match &check.expect_body {
        Some(expected) => response.check_body(&mut notes, expected),
        None => Ok(()),
    };
    for assertion in &check.assertions {
        if !matches!(outcome, Err(Stop::Fail(_))) {
            outcome = first_failure_or_abstention(outcome, response.check(&mut notes, assertion));
        }
    }
    let mut values = Vec::new();
    for extraction in extractions {
        match response.extract(extraction) {
            Ok(value) => values.push((extraction.name.clone(), value)),
            Err(stop) => outcome = first_failure_or_abstention(outcome, Err(stop)),
        }
    }
    let needs_more = matches!(outcome, Err(Stop::Abstain(_))) && response.is_truncated();
    BodyWindowResult { outcome, needs_more, values, notes }
}

/// A response with the budget that its body takes.
struct BufferedResponse {
    answer: Answer,
    reserved: MemoryReservation,
}

impl BufferedResponse {
    /// Reads until the body ends, is longer than `window`, or contains `wanted`.
    async fn fill(&mut self, trace: &mut Trace, window: usize, wanted: Option<&[u8]>) -> Step {
        trace.enter(Phase::Body);
        trace.wait_for(Awaited::Body(self.answer.status.as_u16()));
        let Answer { body, rest, cut, trailers, .. } = &mut self.answer;
        let mut searched = 0_usize;
        while body.len() <= window {
            if wanted
                .is_some_and(|text| contains(&body[searched.saturating_sub(text.len())..], text))
            {
                break;
            }
            searched = body.len();
            let Some(reader) = rest.as_mut() else { break };
            let Some(data) = reader.next_data(trailers).await? else {
                *rest = None;
                *cut = false;
                break;
            };
            if data.len() > body.capacity() - body.len() {
                let additional = data.len().max(body.len() / 4);
                self.reserved.grow(body.len() + additional - body.capacity())?;
                body.reserve_exact(additional);
            }
            body.extend_from_slice(&data);
        }
        trace.enter(Phase::Assert);
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use holdfast_types::ServiceId;
    use hyper::Method;

    use super::*;
    use crate::exchange::{Heard, ReadExtent, read_again};

    #[tokio::test]
    async fn a_body_stops_growing_when_the_budget_is_used_up() {
        let endless = tokio::io::join(tokio::io::repeat(b'x'), tokio::io::sink());
        let bytes = b"HTTP/1.1 200 OK\r\n\r\n".to_vec();
        let heard = Heard { bytes, error: None, rest: Box::new(endless) };
        let mut trace = Trace::new(false);
        let answer = read_again(&mut trace, heard, &Method::GET, ReadExtent::End).await;
        let reserved =
            MemoryReservation::new(&Arc::default(), &ServiceId::new("shop").expect("valid"));
        let mut buffer = BufferedResponse { answer: answer.expect("a response"), reserved };
        assert_eq!(buffer.fill(&mut trace, 1 << 20, None).await, Ok(()));
        while buffer.reserved.grow(1 << 20).is_ok() {}
        let stop = buffer.fill(&mut trace, 2 << 20, None).await.expect_err("there is no room");
        assert!(matches!(stop, Stop::Abstain(why) if why.kind == AbstentionKind::Resources));
    }
}
