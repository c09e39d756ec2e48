//! Records of stores that were set aside: what no peer has may still lie beside this store.
//!
//! An older program sets a store aside whose newest records it cannot read, and damage at one place leaves the others whole.
//! What is read here is believed no more than a peer's records: back-filling holds it against the chain.

use std::ops::ControlFlow;

use holdfast_state::audit::chain::Record;

use crate::log::{AuditLog, TRANSFER_RECORDS};
use crate::open::broken_beside;
use crate::store::{AuditStore as _, ScanOrder, SledStore};

/// The page cache of a store that is read once.
const CACHE_BYTES: u64 = 4 << 20;

impl AuditLog {
    /// Whether stores lie beside this one that were set aside.
    pub fn has_set_aside(&self) -> bool {
        self.directory().is_some_and(|dir| broken_beside(dir).is_ok_and(|found| !found.is_empty()))
    }

    /// The records from `from` on, without a gap, of the newest store that was set aside and has the first of them; at most
    /// [`AuditLog::MAX_TRANSFER`]. Blocks on the disk.
    pub fn set_aside(&self, from: u64) -> Vec<Record> {
        let stores = self.directory().and_then(|dir| broken_beside(dir).ok()).unwrap_or_default();
        let records = stores.iter().rev().map(|(_, dir)| {
            let store = SledStore::open(dir, CACHE_BYTES).ok()?;
            let mut records = Vec::new();
            let read = store.scan(from..=u64::MAX, ScanOrder::Ascending, &mut |sequence, bytes| {
                let next = from + records.len() as u64;
                match Record::from_bytes(bytes) {
                    Some(record) if sequence == next && records.len() < TRANSFER_RECORDS => {
                        records.push(record);
                        ControlFlow::Continue(())
                    }
                    Some(_) | None => ControlFlow::Break(()),
                }
            });
            // The records before a damaged segment are still good.
            drop(read);
            Some(records)
        });
        records.flatten().find(|records| !records.is_empty()).unwrap_or_default()
    }
}
