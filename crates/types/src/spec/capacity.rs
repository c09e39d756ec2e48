//! What a service does when a pool cannot carry all of its traffic.

use alloc::format;

use serde::{Deserialize, Serialize};

use super::{Mode, Policy, Pool, Service, SpecError, spec_error};

/// Rule for a pool that has to serve, and whose capacity is below 100 % of the traffic.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum WithoutHeadroom {
    /// The pool gets all traffic, and an alert fires.
    #[default]
    Proceed,
    /// The pool gets what it can carry, and the next pools that are up get the rest.
    Spill,
    /// A failover to the pool waits for an operator's approval.
    Approve,
    /// Like `Approve`, and headroom reports replace the declared capacities.
    ApproveReported,
    /// Like `Spill`, and headroom reports replace the declared capacities.
    SpillReported,
}

impl WithoutHeadroom {
    /// Returns `true` if later pools get what a pool cannot carry.
    pub fn spills_to_later_pools(self) -> bool {
        matches!(self, Self::Spill | Self::SpillReported)
    }

    /// Returns `true` if a failover to a pool without headroom needs an approval.
    pub fn needs_approval(self) -> bool {
        matches!(self, Self::Approve | Self::ApproveReported)
    }

    /// Returns `true` if headroom reports count outside plans.
    pub fn uses_headroom_reports(self) -> bool {
        matches!(self, Self::ApproveReported | Self::SpillReported)
    }
}

impl Pool {
    /// Largest capacity of a pool, in percent of the service's traffic.
    pub const MAX_CAPACITY: u16 = 10_000;
}

impl Service {
    /// Checks the capacities and their policy. Errors: the first invalid field.
    pub(super) fn validate_capacity(&self) -> Result<(), SpecError> {
        let is_invalid =
            |pool: &&Pool| pool.capacity.is_some_and(|it| !(1..=Pool::MAX_CAPACITY).contains(&it));
        if let Some(pool) = self.pools.iter().find(is_invalid) {
            let most = Pool::MAX_CAPACITY;
            let problem = format!("must be 1 to {most}, in percent of the service's traffic");
            return Err(spec_error(format!("pools[{}].capacity", pool.name), problem));
        }
        let problem = match self.failover.without_headroom {
            WithoutHeadroom::Proceed => return Ok(()),
            _ if self.policy != Policy::Failover => {
                "only the policy failover moves traffic between pools; use `proceed`"
            }
            rule if !rule.uses_headroom_reports()
                && self.pools.iter().all(|pool| pool.capacity.is_none()) =>
            {
                "no pool has a capacity, so none can lack headroom; set pools[].capacity"
            }
            rule if rule.spills_to_later_pools() && (self.is_exclusive() || self.has_roles()) => {
                "a service with one writer cannot serve from two pools; use `proceed` or `approve`"
            }
            rule if rule.spills_to_later_pools()
                && matches!(self.failover.mode, Mode::Approve | Mode::Manual) =>
            {
                "spill sends traffic to other pools automatically, which this failover.mode \
                 forbids; use `proceed` or `approve`"
            }
            _ => return Ok(()),
        };
        Err(spec_error("failover.without_headroom", problem))
    }
}
