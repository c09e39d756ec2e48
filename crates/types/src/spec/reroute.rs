//! Declared rerouting: clients of a region that alone cannot reach an endpoint get another one.
//!
//! The rules that keep automatic moves within a region are checked here too.

use alloc::format;
use alloc::vec::Vec;
use core::time::Duration;

use serde::{Deserialize, Serialize};

use super::bounds::within;
use super::steered::validate_regions;
use super::{ClientRegion, Policy, Service, SpecError, spec_error};
use crate::id::PoolName;
use crate::logic_version::CNAME_FLATTENING;

/// Rules for the clients of a region whose observers alone cannot reach an endpoint.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Reroute {
    /// Clients of each region of observers, at most 32; empty for those of the policy `nearest`.
    pub regions: Vec<ClientRegion>,
    /// Time for which a region alone must see an endpoint down; 1 s – 1 h.
    pub after: Duration,
}

impl Reroute {
    /// Default of `after`, in which the other regions find an endpoint that is really down.
    pub const AFTER: Duration = Duration::from_secs(10);
    /// Longest `after`.
    const LONGEST_AFTER: Duration = Duration::from_secs(3600);
}

impl Service {
    /// Returns the regions whose clients may be rerouted; none unless the service asks for it.
    pub fn rerouted_regions(&self) -> &[ClientRegion] {
        match (&self.failover.reroute, &self.policy) {
            (None, _) => &[],
            (Some(own), Policy::Steered(steered)) if own.regions.is_empty() => {
                steered.nearest.as_deref().unwrap_or_default()
            }
            (Some(own), _) => &own.regions,
        }
    }

    /// Returns `true` if `prevent_cross_region` forbids an automatic move between two pools.
    pub fn forbids_move(&self, from: Option<&PoolName>, to: Option<&PoolName>) -> bool {
        let region = |name: Option<&PoolName>| {
            self.pools.iter().find(|pool| Some(&pool.name) == name)?.region.as_ref()
        };
        self.failover.prevent_cross_region
            && region(from).zip(region(to)).is_some_and(|(from, to)| from != to)
    }

    /// Checks `prevent_cross_region`. Errors: the service has no region to stay in.
    pub(super) fn validate_staying(&self) -> Result<(), SpecError> {
        if !self.failover.prevent_cross_region {
            return Ok(());
        }
        if self.policy != Policy::Failover {
            let problem = "holds moves between pools, which only the policy failover has";
            return Err(spec_error("failover.prevent_cross_region", problem));
        }
        match self.pools.iter().find(|pool| pool.region.is_none()) {
            Some(pool) => Err(spec_error(
                format!("pools[{}].region", pool.name),
                "failover.prevent_cross_region needs the region of every pool",
            )),
            None => Ok(()),
        }
    }

    /// Checks `reroute`. Errors: the first invalid field.
    pub(super) fn validate_reroute(&self, version: u32) -> Result<(), SpecError> {
        let Some(reroute) = &self.failover.reroute else { return Ok(()) };
        if self.is_exclusive() {
            let problem = "all clients of an exclusive service get its one writer; \
                           remove reroute or exclusive";
            return Err(spec_error("failover.reroute", problem));
        }
        let range = (Duration::from_secs(1), Reroute::LONGEST_AFTER);
        within("failover.reroute.after", reroute.after, range)?;
        if self.rerouted_regions().is_empty() {
            let problem = "say which clients belong to which region of agents, \
                           such as [{region: eu, match: {cidr: [192.0.2.0/24]}}]";
            return Err(spec_error("failover.reroute.regions", problem));
        }
        if version < CNAME_FLATTENING && self.mixes_names_and_ips() {
            let problem = "needs endpoints with addresses, or with names, not both: \
                           an answer cannot hold a CNAME beside addresses";
            return Err(spec_error("failover.reroute", problem));
        }
        validate_regions("failover.reroute.regions", &reroute.regions)
    }
}
