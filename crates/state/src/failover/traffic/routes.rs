//! What a traffic change does to the regions that cannot reach an endpoint.

use alloc::collections::BTreeSet;
use alloc::vec::Vec;

use holdfast_failover::reroute::SpotPhase;
use holdfast_types::id::{EndpointName, RegionName};

use crate::ServiceState;

/// What the clients of a region with a blind spot get after a change.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RouteChange {
    /// The region.
    pub region: RegionName,
    /// The endpoints that its clients get.
    pub endpoints: BTreeSet<EndpointName>,
    /// Those of them that it cannot reach.
    pub unreachable: BTreeSet<EndpointName>,
}

impl RouteChange {
    /// Returns the changes between two states of a service.
    pub(super) fn between(before: &ServiceState, after: &ServiceState) -> Vec<Self> {
        let spots = || after.rerouting.spots.iter().filter(|it| it.phase != SpotPhase::Rising);
        let regions: BTreeSet<&RegionName> = spots().map(|spot| &spot.region).collect();
        let change = |region: &RegionName| {
            let endpoints = after.endpoints_for_region(region);
            let blind = spots().filter(|spot| spot.region == *region).map(|spot| &spot.endpoint);
            let unreachable = blind.filter(|name| endpoints.contains(*name)).cloned().collect();
            let has_changed = endpoints != before.endpoints_for_region(region);
            has_changed.then(|| Self { region: region.clone(), endpoints, unreachable })
        };
        regions.into_iter().filter_map(change).collect()
    }
}

impl ServiceState {
    fn endpoints_for_region(&self, region: &RegionName) -> BTreeSet<EndpointName> {
        let answer = self.rerouting.answer_for(region, &self.selection, &self.hosts);
        answer.into_iter().cloned().collect()
    }
}
