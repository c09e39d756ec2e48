//! Sends the guard's heartbeats, unless its program keeps failing.

use std::time::Duration;

use holdfast_watch::WatchExt as _;
use tokio::sync::watch;
use tokio::time::{Instant, sleep, timeout};

use super::lease::Lease;
use super::{Args, uptime};
use crate::command::failover::endpoint::heartbeat;
use crate::session::{Outcome, Session};

/// Number of failures in a row that make a crash loop.
const CRASH_LOOP: u32 = 3;
/// A run that lasts this long begins the count again.
const STABLE: Duration = Duration::from_secs(60);
/// Shortest time without a failure after which heartbeats resume.
const RECOVERED: Duration = Duration::from_secs(10);
/// Time that a writer has to survive for the first heartbeat of a guard that ends with it.
const STARTED: Duration = Duration::from_secs(1);

/// The recent failures of the program.
#[derive(Debug, Default)]
pub(super) struct Health(watch::Sender<Failures>);

#[derive(Debug, Clone, Copy, Default)]
struct Failures {
    count: u32,
    last_run: Duration,
}

impl Health {
    /// Records the end of a run.
    pub(super) fn ended(&self, began: Instant, has_failed: bool) {
        let last_run = began.elapsed();
        self.0.send_modify(|failures| {
            let is_counted = has_failed && last_run < STABLE;
            let count = failures.count.saturating_add(1);
            *failures = if is_counted { Failures { count, last_run } } else { Failures::default() };
        });
    }

    /// Sends heartbeats. Errors: the cluster refuses the very first one.
    pub(super) async fn report(&self, args: &Args, lease: &Lease, session: &Session) -> Outcome {
        let Some(check) = &args.heartbeat else { return std::future::pending().await };
        // A service manager that restarts the guard would otherwise keep a failing writer up.
        let is_writer = || lease.standing.read(|standing| standing.at(uptime()).is_some());
        if !args.standby
            && timeout(STARTED, lease.standing.subscribe().changed()).await.is_ok()
            && is_writer()
        {
            sleep(STARTED).await;
        }
        let (mut failures, mut is_first) = (self.0.subscribe(), true);
        loop {
            tokio::select! {
                outcome = heartbeat::quietly(&args.service, &args.name, check, session) => match outcome {
                    Err(failure) if !is_first => args.tell(failure.message()),
                    outcome => return outcome,
                },
                _ = failures.wait_for(|failures| failures.count >= CRASH_LOOP) => {
                    args.tell("the program keeps failing; no heartbeats are sent until it stays up");
                }
            }
            is_first = false;
            let calm = || RECOVERED.max(2 * self.0.read(|failures| failures.last_run));
            while timeout(calm(), failures.changed()).await.is_ok() {}
            self.0.send_replace(Failures::default());
        }
    }
}
