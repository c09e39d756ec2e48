//! A node's desk for the tests: it trusts no key, and keeps events in memory.

use std::sync::Mutex;

use futures_util::future::BoxFuture;
use holdfast_state::Actor;
use holdfast_state::audit::spool::Deed;

use crate::failover::offline_backend::{
    OfflineDesk, OfflineHoldings, OfflineRefusal, OrderDelivery, OrderReceipt,
};

/// The events that were spooled.
#[derive(Debug, Default)]
pub(super) struct Desk(pub(super) Mutex<Vec<(Actor, Deed)>>);

impl OfflineDesk for Desk {
    fn take(&self, delivery: OrderDelivery) -> BoxFuture<'_, Result<OrderReceipt, OfflineRefusal>> {
        Box::pin(async move { Err(OfflineRefusal::Untrusted(delivery.key)) })
    }

    fn record(&self, actor: Actor, deed: Deed) -> BoxFuture<'_, Result<(), OfflineRefusal>> {
        Box::pin(async move {
            self.0.lock().expect("no test panics with it").push((actor, deed));
            Ok(())
        })
    }

    fn holdings(&self) -> OfflineHoldings {
        let spooled = self.0.lock().expect("no test panics with it").len();
        OfflineHoldings { spooled, ..OfflineHoldings::default() }
    }
}
