//! The loop that keeps one provider in sync with the newest decision.
//!
//! At most two requests are in progress. One is a write, or a lookup that prepares a write. The
//! other is background work: a page of a scan, or a permission check.
//!
//! Only this file does I/O. [`schedule`] chooses each request, and [`results`] processes its result.

mod backlog;
mod mirror;
mod pace;
mod permissions;
mod report;
mod results;
mod schedule;
#[cfg(test)]
mod tests;

use std::convert::Infallible;
use std::future::pending;
use std::pin::pin;
use std::time::Duration;

use futures_util::future::BoxFuture;
use holdfast_dns::beside_other_tasks;
use holdfast_ops::resource::DnsProvider;
use holdfast_watch::ReceiverExt as _;
use tokio::sync::watch;
use tokio::time::{Instant, sleep_until, timeout};

use self::schedule::{Schedule, Step};
use crate::api::{Failure, FailureKind, Page, Provider};
use crate::desired::Desired;
use crate::ownership::Owner;
use crate::status::Status;

/// Time limit of every request but a page.
const REQUEST_LIMIT: Duration = Duration::from_secs(10);
/// Time limit of one page of a listing, which may be a whole zone transfer.
const PAGE_LIMIT: Duration = Duration::from_secs(30);

/// Keeps a provider in sync until the future is dropped, which is safe at any moment.
///
/// `cluster` names the owner of the records unless `spec` does. `desired` must include every decision
/// of former leaders. Errors: why nothing can be written.
pub async fn reconcile(
    spec: &DnsProvider,
    cluster: &str,
    provider: &dyn Provider,
    mut desired: watch::Receiver<Desired>,
    status: &watch::Sender<Status>,
) -> Result<Infallible, String> {
    let mut schedule = Schedule::new(spec, Owner::new(spec, cluster)?, provider.limits());
    let mut background = BackgroundRequest::Idle;
    loop {
        let newest = desired.current_and_update();
        let step = beside_other_tasks(|| {
            schedule.follow(newest);
            match background.take_result() {
                Some(FinishedRequest::Page(result)) => schedule.listed(result),
                Some(FinishedRequest::Check(result)) => schedule.checked(result),
                None => {}
            }
            let step = schedule.next(Instant::now(), matches!(background, BackgroundRequest::Idle));
            status.send_replace(schedule.status());
            step
        });
        match step {
            Step::Wait(until) => tokio::select! {
                () = sleep_until(until) => {}
                Ok(()) = desired.changed() => {}
                () = background.finish() => {}
            },
            Step::Lookup(names) => {
                let result = background.run_concurrently(provider.lookup(&names)).await;
                beside_other_tasks(|| schedule.record_lookup_result(&names, result));
            }
            Step::Write(mut batch) => {
                let result = background.run_concurrently(provider.write(&mut batch.changes)).await;
                schedule.written(batch, result);
            }
            Step::List(cursor) => {
                background = BackgroundRequest::Running(Box::pin(async move {
                    FinishedRequest::Page(within(PAGE_LIMIT, provider.list(cursor)).await)
                }));
            }
            Step::Check(sets) => {
                background = BackgroundRequest::Running(Box::pin(async move {
                    FinishedRequest::Check(
                        within(REQUEST_LIMIT, provider.check_permissions(&sets)).await,
                    )
                }));
            }
        }
    }
}

/// The request for which no write waits.
enum BackgroundRequest<'a> {
    Idle,
    Running(BoxFuture<'a, FinishedRequest>),
    Finished(FinishedRequest),
}

enum FinishedRequest {
    Page(Result<Page, Failure>),
    Check(Result<(), Failure>),
}

impl BackgroundRequest<'_> {
    /// Waits for the request in progress, or forever if there is none. Cancel safe.
    async fn finish(&mut self) {
        let Self::Running(request) = self else { return pending().await };
        let result = request.await;
        *self = Self::Finished(result);
    }

    /// Runs another request. A page may show its effect, so a page that arrives first is kept.
    async fn run_concurrently<T>(
        &mut self,
        other: BoxFuture<'_, Result<T, Failure>>,
    ) -> Result<T, Failure> {
        let mut other = pin!(within(REQUEST_LIMIT, other));
        tokio::select! {
            result = &mut other => result,
            () = self.finish() => other.await,
        }
    }

    fn take_result(&mut self) -> Option<FinishedRequest> {
        match std::mem::replace(self, Self::Idle) {
            Self::Finished(result) => Some(result),
            unfinished => {
                *self = unfinished;
                None
            }
        }
    }
}

async fn within<T>(
    limit: Duration,
    request: BoxFuture<'_, Result<T, Failure>>,
) -> Result<T, Failure> {
    timeout(limit, request).await.unwrap_or_else(|_| {
        let why = format!("it did not respond within {limit:?}; check its status and the network");
        Err(Failure { kind: FailureKind::TimedOut, why })
    })
}
