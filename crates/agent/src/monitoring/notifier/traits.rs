//! The notifier's interfaces to consensus and the network, which tests replace.

use std::sync::Arc;

use async_trait::async_trait;
use futures_util::future::BoxFuture;
use holdfast_notify::{Courier, Delivery, MessageRef, Notification, OpenReceiver};
use holdfast_ops::alert::{Destination, Outbox, OutboxChange};
use holdfast_state::View;
use holdfast_types::{ResourceName, Timestamp};

/// The outbox after one log entry.
#[derive(Debug, Clone, Default)]
pub(super) struct OutboxSnapshot {
    /// Term in which this agent leads, if it does.
    pub(super) term: Option<u64>,
    /// Log index of the entry.
    pub(super) index: u64,
    /// The group's time at the entry.
    pub(super) at: Timestamp,
    /// The outbox.
    pub(super) outbox: Arc<Outbox>,
    /// The view, which has the alerts that letters are about.
    pub(super) view: Arc<View>,
}

/// Reason why a place of the outbox did not change.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Unchanged {
    /// The group refused the change in the entry with this log index.
    Refused(u64, String),
    /// The group did not decide in time. The change may still happen.
    Undecided(String),
}

/// The group, as far as sending needs it.
pub(super) trait OutboxAccess: Clone + Send + Sync + 'static {
    /// Returns the outbox after the last entry that this agent applied.
    fn latest(&mut self) -> OutboxSnapshot;

    /// Waits until [`OutboxAccess::latest`] has something new.
    fn changed(&mut self) -> BoxFuture<'_, ()>;

    /// Changes a place by an entry in the log, and returns the outbox after it.
    fn change<'a>(
        &'a self,
        to: &'a Destination,
        change: OutboxChange,
    ) -> BoxFuture<'a, Result<OutboxSnapshot, Unchanged>>;

    /// Returns a receiver with its secrets opened. Errors: the outcome of each delivery to it.
    fn receiver(&self, name: &ResourceName) -> Result<OpenReceiver, Delivery>;
}

/// Delivers notifications to receivers.
#[async_trait]
pub(super) trait NotificationTransport: Send + Sync + 'static {
    /// Delivers a notification once. `earlier` refers to the last message about the same group.
    async fn deliver(
        &self,
        notification: &Notification,
        name: &str,
        receiver: &OpenReceiver,
        earlier: Option<&MessageRef>,
    ) -> Delivery;
}

#[async_trait]
impl NotificationTransport for Courier {
    async fn deliver(
        &self,
        notification: &Notification,
        name: &str,
        receiver: &OpenReceiver,
        earlier: Option<&MessageRef>,
    ) -> Delivery {
        Self::deliver(&self.on_behalf_of("receiver", name), notification, receiver, earlier).await
    }
}
