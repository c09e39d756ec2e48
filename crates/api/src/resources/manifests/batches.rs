//! `ApplyManifestBatches`: receives one set of declarations in several messages, and reports progress.

use std::sync::atomic::AtomicU32;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use futures_util::stream::{BoxStream, unfold};
use holdfast_apply::{MAX_BATCHES, Phase};
use holdfast_ops::resource::Verb;
use holdfast_state::Actor;
use holdfast_state::access::rbac::Ask;
use holdfast_wire::pb::v1 as pb;
use tokio::time::{Instant, timeout, timeout_at};
use tonic::{Request, Response, Status, Streaming};

use super::{RunningBatch, start};
use crate::server::context::Context;
use crate::server::refusal::Refusal;
use crate::server::request_body::ARRIVAL;
use crate::server::services::count;

/// The time between progress reports, which also show the client that the agent is alive.
const REPORT_INTERVAL: Duration = Duration::from_millis(250);

pub(crate) type ProgressStream =
    BoxStream<'static, Result<pb::ApplyManifestBatchesResponse, Status>>;

/// The documents that each phase has accepted.
#[derive(Default)]
pub(super) struct Progress {
    validated: AtomicU32,
    written: AtomicU32,
}

impl Progress {
    pub(super) fn record(&self, phase: Phase, done: usize) {
        let counter = match phase {
            Phase::Validating => &self.validated,
            Phase::Sending => &self.written,
        };
        counter.store(count(done), Relaxed);
    }

    fn report(
        &self,
        result: Option<pb::ApplyManifestsResponse>,
    ) -> pb::ApplyManifestBatchesResponse {
        pb::ApplyManifestBatchesResponse {
            validated: self.validated.load(Relaxed),
            written: self.written.load(Relaxed),
            result,
        }
    }
}

/// Why the next batch cannot be received.
#[derive(Debug, thiserror::Error)]
pub(super) enum UploadError {
    #[error("the stream did not end within {0:?}")]
    Timeout(Duration),
    #[error("{}", .0.message())]
    Stream(Box<Status>),
    #[error("only the first message may set the field request")]
    RepeatedRequest,
    #[error("the number of messages does not match further_batches")]
    WrongCount,
}

/// The messages after the first.
pub(super) struct Upload {
    messages: Streaming<pb::ApplyManifestBatchesRequest>,
    remaining: u32,
    /// Set by the first read, so that the wait for a turn does not count.
    deadline: Option<Instant>,
    is_complete: bool,
}

impl Upload {
    /// Lets only a caller with `declare` hold a turn and memory while it sends further messages.
    pub(super) async fn admit(&mut self, context: &Context, actor: &Actor) -> Result<(), Refusal> {
        if self.remaining > 0 {
            let ask = Ask { verb: Verb::Declare, on: String::new() };
            let allowed = context.latest().rights.check(actor, &ask).map(drop);
            return allowed
                .map_err(|why| context.attester.refusal(actor, "ApplyManifestBatches", why));
        }
        self.next_batch()
            .await
            .map(drop)
            .map_err(|problem| Refusal::field("declarations", problem.to_string()))
    }

    /// Returns the next batch. A cancelled stream ends like a complete one, so messages are counted.
    pub(super) async fn next_batch(&mut self) -> Result<Option<Vec<pb::Declaration>>, UploadError> {
        if self.is_complete {
            return Ok(None);
        }
        let deadline = *self.deadline.get_or_insert_with(|| Instant::now() + ARRIVAL);
        let message = timeout_at(deadline, self.messages.message()).await;
        let message = message.map_err(|_| UploadError::Timeout(ARRIVAL))?;
        match message.map_err(|status| UploadError::Stream(Box::new(status)))? {
            None if self.remaining == 0 => {
                self.is_complete = true;
                Ok(None)
            }
            Some(batch) if batch.request.is_some() => Err(UploadError::RepeatedRequest),
            Some(batch) if self.remaining > 0 => {
                self.remaining -= 1;
                Ok(Some(batch.declarations))
            }
            _ => Err(UploadError::WrongCount),
        }
    }
}

pub(crate) async fn apply(
    context: &Context,
    request: Request<Streaming<pb::ApplyManifestBatchesRequest>>,
) -> Result<Response<ProgressStream>, Status> {
    let (metadata, extensions, mut messages) = request.into_parts();
    let first = messages.message().await?.unwrap_or_default();
    let body = first.request.ok_or_else(|| Refusal::field("request", "it is missing"))?;
    if first.further_batches >= count(MAX_BATCHES) {
        return Err(
            Refusal::field("further_batches", format!("it must be below {MAX_BATCHES}")).into()
        );
    }
    if !first.declarations.is_empty() || first.further_batches > 0 && body.declarations.is_empty() {
        return Err(Refusal::field(
            "declarations",
            "put the first batch into request.declarations",
        )
        .into());
    }
    let upload =
        Upload { messages, remaining: first.further_batches, deadline: None, is_complete: false };
    let running =
        start(context, Request::from_parts(metadata, extensions, body), Some(upload)).await?;
    let interval = if first.report_progress { REPORT_INTERVAL } else { Duration::MAX };
    Ok(Response::new(progress_stream(running, interval)))
}

fn progress_stream(running: RunningBatch, interval: Duration) -> ProgressStream {
    Box::pin(unfold(Some(running), move |running| async move {
        let mut running = running?;
        let ended = timeout(interval, &mut running.response).await;
        Some(match ended {
            Ok(response) => (response.map(|result| running.progress.report(Some(result))), None),
            Err(_) => (Ok(running.progress.report(None)), Some(running)),
        })
    }))
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use futures_util::StreamExt as _;
    use tokio::sync::oneshot;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn progress_is_reported_until_the_result() {
        let progress = Arc::new(Progress::default());
        let (finish, result) = oneshot::channel();
        let running = RunningBatch {
            request_id: String::new(),
            progress: Arc::clone(&progress),
            response: Box::pin(async { Ok(result.await.expect("it is sent")) }),
        };
        let mut reports = progress_stream(running, REPORT_INTERVAL).map(|report| {
            let report = report.expect("nothing fails");
            (report.validated, report.written, report.result.is_some())
        });
        progress.record(Phase::Validating, 3);
        assert_eq!(reports.next().await, Some((3, 0, false)));
        progress.record(Phase::Sending, 2);
        assert_eq!(reports.next().await, Some((3, 2, false)));
        finish.send(pb::ApplyManifestsResponse::default()).expect("it is awaited");
        assert_eq!(reports.next().await, Some((3, 2, true)));
        assert_eq!(reports.next().await, None);
    }
}
