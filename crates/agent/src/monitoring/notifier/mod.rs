//! The notifier: the leader delivers notifications from the replicated outbox.
//!
//! ```text
//! Outbox ─▶ Queues ─▶ Dispatcher ─▶ Begin in the log ─▶ send ─▶ End in the log ─▶ Outbox
//!           one for each receiver: order, rate limit, backoff
//! ```
//!
//! While that works, the leader also calls outside services ([`watchdogs`]).
//!
//! The outbox decides what may be sent, and the log authorizes each attempt. The dispatcher picks
//! the next receiver and the time; its state is lost with the leader.
//!
//! An Alertmanager bypasses the outbox and gets all its alerts every minute ([`alertmanager`]).
//!
//! Invariants:
//!
//! - Nothing is sent without a permission of this term that is younger than 5 s.
//! - Each receiver gets one notification at a time.
//! - An agent that no longer leads ends its exchanges at once.

mod alertmanager;
mod console_link;
mod delivery_metrics;
mod dispatch;
mod dns_prefetch;
#[cfg(test)]
mod loop_tests;
mod queues;
mod quotas;
mod receivers;
mod recipients;
mod render;
mod replicated_outbox;
mod send;
#[cfg(test)]
mod tests;
mod traits;
mod watchdogs;

use std::sync::Arc;
use std::time::Duration;

use holdfast_consensus::Group;
use holdfast_console::ConsoleUrl;
use holdfast_seal::SealingKeys;
use holdfast_types::seam::Entropy;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep_until, timeout};
use tokio_util::sync::CancellationToken;

use crate::config::AgentConfig;
use crate::context::clock::{SystemClock, SystemEntropy};
use crate::context::tasks::Tasks;
use crate::monitoring::runbooks;
use alertmanager::AlertmanagerSync;
use delivery_metrics::DeliveryMetrics;
use dispatch::{Dispatcher, Ended};
pub(crate) use receivers::open as open_receiver;
use replicated_outbox::ReplicatedOutbox;
use traits::{NotificationTransport, OutboxAccess, OutboxSnapshot, Unchanged};

/// Most attempts at once, each to another receiver.
const AT_ONCE: usize = 100;
/// Time in which the attempts under way may end when the agent stops.
const CLOSING: Duration = Duration::from_millis(500);

/// Name of the cluster that notifies, and the URL at which people read the manual.
type Origin<'a> = (&'a str, Option<&'a str>);

/// Begins to send what the outbox of a group holds, while this agent leads.
pub(crate) fn begin(tasks: &Tasks, group: &Group, keys: &SealingKeys, config: &AgentConfig) {
    let served_at = |address| runbooks::manual_url(address, config.listen.peer).map(Arc::from);
    let manual: Option<Arc<str>> = runbooks::runbook_base_url(config).map(Arc::from);
    // The agent's global group owns the listener, and its region group links to it too.
    if let Some(address) = config.listen.runbooks.filter(|_| config.founding.is_none()) {
        tasks.run("runbooks", address, runbooks::listen);
    }
    let courier = Arc::new(config.courier());
    dns_prefetch::begin(tasks, group, keys, &courier, &config.node.data_dir);
    // A region that still calls a watchdog would hide that the global group cannot notify.
    if config.founding.is_none() {
        watchdogs::begin(tasks, group, keys, &courier);
    }
    let console = config.console.as_ref().map(|console| console.url.clone());
    let repeating = AlertmanagerSync {
        view: group.steady_view(),
        status: group.status(),
        keys: keys.clone(),
        courier: courier.clone(),
        clock: Arc::new(SystemClock),
        cluster: config.group_label().into(),
        manual: manual.clone(),
        console: console.clone(),
    };
    let token = tasks.cancel_token();
    tasks.supervise("alertmanagers", move || repeating.clone().run(token.clone()));
    let manual = manual.or_else(|| served_at(config.listen.http));
    let effects = NotificationSender {
        group: ReplicatedOutbox::new(group, keys),
        courier,
        entropy: Arc::new(SystemEntropy),
        cluster: config.group_label().into(),
        manual,
        console,
    };
    let token = tasks.cancel_token();
    tasks.supervise("outbox", move || effects.clone().run(token.clone()));
}

/// The task that sends what the outbox holds.
#[derive(Clone)]
struct NotificationSender<A> {
    /// The group, which holds the outbox.
    group: A,
    /// What carries notifications to receivers.
    courier: Arc<dyn NotificationTransport>,
    /// Source of the random part of each pause.
    entropy: Arc<dyn Entropy>,
    /// Name of the cluster, which notifications mention.
    cluster: Arc<str>,
    /// URL at which people read the manual.
    manual: Option<Arc<str>>,
    /// URL of the shared console.
    console: Option<ConsoleUrl>,
}

/// What the task keeps while it runs.
#[derive(Default)]
struct SenderState {
    lanes: Dispatcher,
    meters: DeliveryMetrics,
    attempts: JoinSet<Ended>,
}

impl<A: OutboxAccess> NotificationSender<A> {
    /// Sends while this agent leads, until cancelled.
    async fn run(mut self, cancel: CancellationToken) {
        delivery_metrics::describe();
        let mut work = SenderState::default();
        loop {
            self.begin_due(&mut work, &cancel);
            let wake = work.lanes.wake();
            tokio::select! {
                biased;
                () = cancel.cancelled() => break,
                Some(done) = work.attempts.join_next(), if !work.attempts.is_empty() => {
                    // Nobody aborts an attempt of the set at hand. One that panicked ends the task.
                    let ended = done.expect("an attempt ends");
                    work.meters.count(&ended);
                    work.lanes.end(&ended, Instant::now(), self.entropy.next_u64());
                }
                () = self.group.changed() => {}
                () = until(wake) => {}
            }
        }
        // The next leader need not repeat what is still recorded now.
        let ended = async { while work.attempts.join_next().await.is_some() {} };
        let _ = timeout(CLOSING, ended).await;
    }

    /// Begins each attempt that is due.
    fn begin_due(&mut self, work: &mut SenderState, cancel: &CancellationToken) {
        let latest = self.group.latest();
        if work.lanes.enter(latest.term) {
            // Dropping the set ends the exchanges of a term that is over.
            work.attempts = JoinSet::new();
        }
        let room = AT_ONCE.saturating_sub(work.attempts.len());
        for errand in work.lanes.begin(&latest, Instant::now(), room) {
            work.attempts.spawn(self.clone().perform(errand, cancel.clone()));
        }
        work.meters.show(&latest);
    }
}

/// Waits until a time; for ever if there is none.
async fn until(wake: Option<Instant>) {
    match wake {
        Some(wake) => sleep_until(wake).await,
        None => std::future::pending().await,
    }
}
