//! Index of endpoints: how many the group has, and how many of them are down.

use alloc::collections::BTreeMap;

use holdfast_failover::quorum::Verdict;
use holdfast_types::id::ServiceId;

use crate::ServiceState;

/// Numbers of endpoints.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct EndpointCounts {
    pub(crate) all: usize,
    /// Those that are not expected to be down.
    pub(crate) expected_up: usize,
    /// Those of `expected_up` that are down.
    pub(crate) down: usize,
}

/// Number of the endpoints of all services.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Census {
    pub(crate) total: EndpointCounts,
    by_service: BTreeMap<ServiceId, EndpointCounts>,
}

impl Census {
    /// Counts the endpoints of a service again; `None` if it is deleted.
    pub(super) fn count(&mut self, id: &ServiceId, service: Option<&ServiceState>) {
        let after = service.map(|service| {
            let expected_up = || service.endpoints.values().filter(|one| !one.expected_down);
            EndpointCounts {
                all: service.endpoints.len(),
                expected_up: expected_up().count(),
                down: expected_up().filter(|one| one.verdict == Verdict::Down).count(),
            }
        });
        let before = self.by_service.get(id).copied();
        if before == after {
            return;
        }
        let old = before.unwrap_or_default();
        let new = after.unwrap_or_default();
        self.total = EndpointCounts {
            all: self.total.all + new.all - old.all,
            expected_up: self.total.expected_up + new.expected_up - old.expected_up,
            down: self.total.down + new.down - old.down,
        };
        match after {
            Some(after) => self.by_service.insert(id.clone(), after),
            None => self.by_service.remove(id),
        };
    }
}
