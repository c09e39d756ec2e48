//! A node's desk for the tests: it trusts no key, and keeps events in memory.

use std::sync::Mutex;

use async_trait::async_trait;
use holdfast_core::Actor;
use holdfast_core::spool::Deed;

use crate::offline::{OfflineDesk, OfflineHoldings, OfflineRefusal, OrderDelivery, OrderReceipt};

/// The events that were spooled.
#[derive(Debug, Default)]
pub(super) struct Desk(pub(super) Mutex<Vec<(Actor, Deed)>>);

#[async_trait]
impl OfflineDesk for Desk {
    async fn take(&self, delivery: OrderDelivery) -> Result<OrderReceipt, OfflineRefusal> {
        Err(OfflineRefusal::Untrusted(delivery.key))
    }

    async fn record(&self, actor: Actor, deed: Deed) -> Result<(), OfflineRefusal> {
        self.0.lock().expect("no test panics with it").push((actor, deed));
        Ok(())
    }

    fn holdings(&self) -> OfflineHoldings {
        let spooled = self.0.lock().expect("no test panics with it").len();
        OfflineHoldings { spooled, ..OfflineHoldings::default() }
    }
}
