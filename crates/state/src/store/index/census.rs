//! Index of endpoints: how many the group has, and how many of them are down.

use alloc::collections::BTreeMap;

use holdfast_failover::quorum::Verdict;
use holdfast_types::id::ServiceId;

use crate::ServiceState;

/// Number of the endpoints of all services.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Census {
    pub(crate) all: usize,
    pub(crate) down: usize,
    /// Both numbers for each service.
    by_service: BTreeMap<ServiceId, (usize, usize)>,
}

impl Census {
    /// Counts the endpoints of a service again; `None` if it is deleted.
    pub(super) fn count(&mut self, id: &ServiceId, service: Option<&ServiceState>) {
        let after = service.map(|service| {
            let down = service.endpoints.values().filter(|one| one.verdict == Verdict::Down);
            (service.endpoints.len(), down.count())
        });
        let before = self.by_service.get(id).copied();
        if before == after {
            return;
        }
        let [old, new] = [before, after].map(Option::unwrap_or_default);
        (self.all, self.down) = (self.all + new.0 - old.0, self.down + new.1 - old.1);
        match after {
            Some(after) => self.by_service.insert(id.clone(), after),
            None => self.by_service.remove(id),
        };
    }
}
