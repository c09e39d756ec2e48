//! Stores as an agent reaches them: only at addresses that its policy permits.

use std::sync::Arc;

use holdfast_backup::store::{Store, StoreConfig};
use holdfast_notify::Courier;
use holdfast_probe::AddressPolicy;

/// Returns the store that a configuration names.
pub(crate) fn open(config: &StoreConfig, policy: &AddressPolicy) -> Store {
    let policy = policy.for_servers();
    let may_dial = move |ip| policy.check(ip).map_err(|denial| denial.to_string());
    Store::new(config.clone(), Arc::new(Courier::new(may_dial)))
}
