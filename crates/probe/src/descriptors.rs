//! How many of the process's descriptors probes may take.
//!
//! Endpoints that hang keep every probe open. Without a bound, they would leave no descriptor for
//! the audit store, the API or DNS over TCP.
//!
//! Invariant: the probes of both groups of an agent and all spare connections leave an eighth of the limit.

use rustix::process::{Resource, getrlimit};

/// Below this limit of descriptors, the rest of the agent needs a larger share of them.
const FEW: usize = 8192;

/// An agent has a scheduler for each of its groups. Each has its own share, so that neither starves the other.
const GROUPS: usize = 2;

/// A limit of open files.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Descriptors(usize);

impl Descriptors {
    /// Reads the limit of this process.
    pub(crate) fn of_process() -> Self {
        let limit = getrlimit(Resource::Nofile).current;
        Self(limit.and_then(|most| usize::try_from(most).ok()).unwrap_or(usize::MAX))
    }

    /// Returns the most connections that the process keeps between probes.
    pub(crate) fn spares(self) -> usize {
        if self.0 < FEW { self.0 / 8 } else { self.0 / 2 }
    }

    /// Returns how many of the `wanted` probes a group may have open at once, and warns if these are fewer.
    pub(crate) fn probes(self, wanted: usize) -> usize {
        let most = if self.0 < FEW { self.0 / 2 } else { self.0 / 8 * 3 } / GROUPS;
        if most < wanted {
            tracing::warn!(
                probes = most,
                open_files = self.0,
                "fewer probes than `probe.max_concurrency` run at once; raise the limit of open files"
            );
        }
        wanted.min(most).max(1)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn probes_and_spare_connections_leave_descriptors_to_the_rest_of_the_agent() {
        for limit in [64, 256, 1024, FEW - 1, FEW, 65_536] {
            let descriptors = Descriptors(limit);
            let taken = 2 * descriptors.probes(100_000) + descriptors.spares();
            assert!(taken <= limit - limit / 8, "{taken} of {limit}");
        }
    }

    #[test]
    fn only_a_low_limit_lowers_the_number_of_probes() {
        let probes = |limit: usize| Descriptors(limit).probes(512);
        assert_eq!([0, 256, 1024, FEW, usize::MAX].map(probes), [1, 64, 256, 512, 512]);
    }
}
