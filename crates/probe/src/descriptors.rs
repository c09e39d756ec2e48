//! How many of the process's file descriptors probes may take.
//!
//! Endpoints that hang keep every probe open. Without a bound, they would leave no descriptor for
//! Raft, the audit store, the API or DNS over TCP.
//!
//! Invariant: the probes of all groups and the kept connections together leave a quarter of the limit.

use std::sync::{Arc, LazyLock};

use holdfast_types::spec::Address;
use rustix::process::{Resource, getrlimit};

use crate::concurrency_limit::ConcurrencyLimit;
use crate::connect::MAX_ADDRESSES;

/// Below this limit of descriptors, the rest of the agent needs a larger share of them.
const FEW: usize = 8192;

/// The descriptors that all probes and kept connections of this process share.
pub(crate) static SOCKETS: LazyLock<Arc<ConcurrencyLimit>> =
    LazyLock::new(|| Arc::new(ConcurrencyLimit::new(Descriptors::of_process().max_sockets())));

/// Returns the most sockets of one probe. The addresses of a host name are tried side by side.
pub(crate) fn sockets_per_probe(address: &Address) -> u32 {
    match address {
        Address::Ip(_) => 1,
        Address::Name(_) => MAX_ADDRESSES as u32,
    }
}

/// A limit of open files.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Descriptors(pub(crate) usize);

impl Descriptors {
    /// Returns the limit that this process had at the first call.
    pub(crate) fn of_process() -> Self {
        static LIMIT: LazyLock<Option<u64>> = LazyLock::new(|| getrlimit(Resource::Nofile).current);
        Self(LIMIT.and_then(|most| usize::try_from(most).ok()).unwrap_or(usize::MAX))
    }

    /// Returns the most connections that the process keeps between probes.
    pub(crate) fn spares(self) -> usize {
        if self.0 < FEW { self.0 / 8 } else { self.0 / 2 }
    }

    /// Returns the most sockets of probes and kept connections together. One probe always fits.
    pub(crate) fn max_sockets(self) -> usize {
        let share = if self.0 < FEW { self.0 / 8 * 5 } else { self.0 / 4 * 3 };
        share.max(2 * MAX_ADDRESSES)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::concurrency_limit::Lane;

    #[test]
    fn kept_connections_leave_descriptors_to_probes_and_both_to_the_rest_of_the_agent() {
        for limit in [64, 256, 1024, FEW - 1, FEW, 65_536, usize::MAX] {
            let sockets = Descriptors(limit).max_sockets();
            assert!(sockets <= limit - limit / 4, "{sockets} of {limit}");
            assert!(Lane::Slow.slot_quota(sockets) - Descriptors(limit).spares() >= limit / 8);
        }
    }
}
