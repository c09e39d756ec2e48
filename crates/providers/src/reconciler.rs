//! The loop that keeps one provider in sync: one write at a time, always for the newest decision.
//!
//! One read may be in progress beside it, so that neither waits for the other.

mod schedule;
#[cfg(test)]
mod tests;

use std::convert::Infallible;
use std::future::pending;
use std::pin::{Pin, pin};
use std::time::Duration;

use holdfast_dns::beside_other_tasks;
use holdfast_ops::resource::DnsProvider;
use tokio::sync::watch;
use tokio::time::{Instant, sleep_until, timeout};

use self::schedule::{Schedule, Step};
use crate::api::{Failure, Page, Provider};
use crate::desired::Desired;
use crate::ownership::Owner;
use crate::status::Status;

/// Time limit of a write.
const WRITE_LIMIT: Duration = Duration::from_secs(10);
/// Time limit of one page of a listing, which may be a whole zone transfer.
const READ_LIMIT: Duration = Duration::from_secs(30);

/// The request for a page.
type Read<'a> = Pin<Box<dyn Future<Output = Result<Page, Failure>> + Send + 'a>>;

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
    let mut read: Option<Read<'_>> = None;
    loop {
        let newest = desired.borrow_and_update().clone();
        schedule.follow(newest);
        let step = schedule.next(Instant::now());
        status.send_replace(schedule.status());
        let mut page = None;
        match step {
            Step::Wait(until) => tokio::select! {
                () = sleep_until(until) => {}
                () = changed(&mut desired) => {}
                result = finish(&mut read) => page = Some(result),
            },
            Step::Write(mut batch) => {
                let result = {
                    let mut write = pin!(within(WRITE_LIMIT, provider.write(&mut batch.changes)));
                    tokio::select! {
                        result = &mut write => result,
                        result = finish(&mut read) => {
                            // The page may show this write, so it waits for the outcome.
                            page = Some(result);
                            write.await
                        }
                    }
                };
                schedule.written(batch, result);
            }
            Step::Read(cursor) => read = Some(Box::pin(within(READ_LIMIT, provider.list(cursor)))),
        }
        if !schedule.awaits_page() {
            read = None;
        } else if let Some(result) = page {
            beside_other_tasks(|| schedule.read(result));
        }
    }
}

/// Waits for the read in progress, or forever if there is none. Cancel safe.
async fn finish(read: &mut Option<Read<'_>>) -> Result<Page, Failure> {
    let Some(request) = read.as_mut() else { return pending().await };
    let result = request.await;
    *read = None;
    result
}

async fn changed(desired: &mut watch::Receiver<Desired>) {
    if desired.changed().await.is_err() {
        pending::<()>().await;
    }
}

async fn within<T>(
    limit: Duration,
    request: impl Future<Output = Result<T, Failure>>,
) -> Result<T, Failure> {
    let late = || Failure::failed(format!("it did not respond within {limit:?}"));
    timeout(limit, request).await.unwrap_or_else(|_| Err(late()))
}
