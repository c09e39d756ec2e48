//! Index of regions: how many endpoints the services have in each, and which regions are down.
//!
//! A service has lost a region if at least 90 % of its endpoints there are down. A region is down
//! if at least 90 % of its services have lost it. So the failure of one large service is none of a
//! region, and a single endpoint that is up hides none. Endpoints that were never up do not count.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::sync::Arc;
use alloc::vec::Vec;

use holdfast_failover::quorum::Verdict;
use holdfast_types::id::{RegionName, ServiceId};
use holdfast_types::shared_map::SharedMap;
use holdfast_types::small_map::SmallMap;

use crate::ServiceState;

/// Fewest services and endpoints of a region that can be down; fewer say nothing about it.
const FEWEST_SERVICES: usize = 2;
const FEWEST_ENDPOINTS: usize = 5;

/// A number of things, and how many of them are down.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
struct Count {
    all: usize,
    down: usize,
}

impl Count {
    /// Returns `true` if at least 90 % are down.
    fn is_lost(self) -> bool {
        self.down > 0 && self.down * 10 >= self.all * 9
    }
}

/// What a service has in a region.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
struct Presence {
    endpoints: Count,
    is_evacuated: bool,
}

/// What a service has in each region.
type Counts = SmallMap<RegionName, Presence>;

/// What services have in a region.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
struct Region {
    services: BTreeSet<ServiceId>,
    endpoints: usize,
    /// Number of services with endpoints that count.
    counted: usize,
    /// Number of services that have lost the region.
    lost: usize,
    /// Services that an evacuation keeps away from the region.
    evacuated: BTreeSet<ServiceId>,
}

impl Region {
    fn is_down(&self) -> bool {
        let services = Count { all: self.counted, down: self.lost };
        services.all >= FEWEST_SERVICES && self.endpoints >= FEWEST_ENDPOINTS && services.is_lost()
    }

    /// Returns what the alerts of the region are about: whether it is down, and evacuated.
    fn troubles(&self) -> [bool; 2] {
        [self.is_down(), !self.evacuated.is_empty()]
    }

    /// Replaces what a service has in the region.
    fn replace(&mut self, id: &ServiceId, before: Option<&Presence>, after: Option<&Presence>) {
        let [old, new] = [before, after].map(|presence| presence.copied().unwrap_or_default());
        let lost = |presence: Presence| usize::from(presence.endpoints.is_lost());
        self.endpoints = self.endpoints + new.endpoints.all - old.endpoints.all;
        self.counted = self.counted + new.endpoints.all.min(1) - old.endpoints.all.min(1);
        self.lost = self.lost + lost(new) - lost(old);
        if new.is_evacuated {
            self.evacuated.insert(id.clone());
        } else {
            self.evacuated.remove(id);
        }
        if after.is_some() {
            self.services.insert(id.clone());
        } else {
            self.services.remove(id);
        }
    }
}

/// Regions of the declared pools, and what each service has there.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct RegionIndex {
    regions: BTreeMap<RegionName, Region>,
    by_service: BTreeMap<ServiceId, Counts>,
}

impl RegionIndex {
    /// Builds the index of all regions in which these services have endpoints.
    pub(crate) fn of(services: &SharedMap<ServiceId, Arc<ServiceState>>) -> Self {
        let mut index = Self::default();
        for (id, service) in services {
            index.count(id, Some(service));
        }
        index
    }

    /// Returns `true` if a region is down.
    pub(crate) fn is_down(&self, region: &RegionName) -> bool {
        self.regions.get(region).is_some_and(Region::is_down)
    }

    /// Returns `true` if an evacuation keeps a service away from a region.
    pub(crate) fn is_evacuated(&self, region: &RegionName) -> bool {
        self.evacuated(region).next().is_some()
    }

    /// Returns the services that an evacuation keeps away from a region.
    pub(crate) fn evacuated(&self, region: &RegionName) -> impl Iterator<Item = &ServiceId> {
        self.regions.get(region).into_iter().flat_map(|region| &region.evacuated)
    }

    /// Returns the regions that are down or evacuated.
    pub(crate) fn troubled(&self) -> impl Iterator<Item = &RegionName> {
        let troubled = self.regions.iter().filter(|(_, region)| region.troubles().contains(&true));
        troubled.map(|(name, _)| name)
    }

    /// Returns the services with endpoints in a region.
    pub(crate) fn services(&self, region: &RegionName) -> impl Iterator<Item = &ServiceId> {
        self.regions.get(region).into_iter().flat_map(|region| &region.services)
    }

    /// Returns the region that explains why endpoints of a service are down, if one does.
    pub(crate) fn behind<'a>(&self, service: &'a ServiceState) -> Option<&'a RegionName> {
        self.explaining(failed_regions(service))
    }

    /// Returns `true` if the region [behind](Self::behind) a service depends on which are down.
    pub(crate) fn has_several_behind(service: &ServiceState) -> bool {
        let mut regions = failed_regions(service);
        regions.next().is_some_and(|first| regions.any(|other| other != first))
    }

    /// Returns the region that explains failures in these regions, if all are in one.
    ///
    /// If one of the regions works, it is that one. Its alert does not fire, so it hides nothing.
    pub(crate) fn explaining<'a>(
        &self,
        regions: impl Iterator<Item = Option<&'a RegionName>>,
    ) -> Option<&'a RegionName> {
        let regions: BTreeSet<&RegionName> = regions.collect::<Option<_>>()?;
        regions.into_iter().min_by_key(|region| self.is_down(region))
    }

    /// Counts the endpoints of a service again, and returns the regions whose troubles change by it.
    pub(super) fn count(
        &mut self,
        id: &ServiceId,
        service: Option<&ServiceState>,
    ) -> Vec<RegionName> {
        let after = service.map(counts).unwrap_or_default();
        let nowhere = Counts::default();
        let before = self.by_service.get(id).unwrap_or(&nowhere);
        let mut turned = Vec::new();
        if *before == after {
            return turned;
        }
        let names: BTreeSet<&RegionName> = before.keys().chain(after.keys()).collect();
        for name in names {
            let region = self.regions.entry(name.clone()).or_default();
            let troubles = region.troubles();
            region.replace(id, before.get(name), after.get(name));
            if region.troubles() != troubles {
                turned.push(name.clone());
            }
            if region.services.is_empty() {
                self.regions.remove(name);
            }
        }
        if after.is_empty() {
            self.by_service.remove(id);
        } else {
            self.by_service.insert(id.clone(), after);
        }
        turned
    }
}

/// Returns the region of each endpoint of a service that is down.
fn failed_regions(service: &ServiceState) -> impl Iterator<Item = Option<&RegionName>> {
    let down = service.spec.endpoints().filter(move |(_, endpoint)| {
        let state = service.endpoints.get(&endpoint.name);
        state.is_some_and(|state| state.verdict == Verdict::Down)
    });
    down.map(|(pool, _)| pool.region.as_ref())
}

/// Counts the endpoints of a service by region.
fn counts(service: &ServiceState) -> Counts {
    let mut counts = Counts::default();
    let is_healthy =
        service.endpoints.values().all(|it| it.verdict != Verdict::Down && !it.never_up);
    for pool in service.spec.pools.iter().filter(|pool| !pool.endpoints.is_empty()) {
        let Some(region) = &pool.region else { continue };
        let mut presence = counts.get(region).copied().unwrap_or_default();
        presence.endpoints.all += pool.endpoints.len();
        if !is_healthy {
            for state in pool.endpoints.iter().filter_map(|it| service.endpoints.get(&it.name)) {
                if state.never_up {
                    presence.endpoints.all -= 1;
                } else if state.verdict == Verdict::Down {
                    presence.endpoints.down += 1;
                }
            }
        }
        presence.is_evacuated |= service.guidance.evacuates(&pool.name);
        counts.insert(region.clone(), presence);
    }
    counts
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns `true` if a region is down whose services have these endpoints, and as many of them
    /// down.
    fn is_down(services: &[(usize, usize)]) -> bool {
        let mut region = Region::default();
        for (number, (all, down)) in services.iter().enumerate() {
            let id = ServiceId::new(&alloc::format!("s{number}")).expect("an id");
            let endpoints = Count { all: *all, down: *down };
            region.replace(&id, None, Some(&Presence { endpoints, is_evacuated: false }));
        }
        region.is_down()
    }

    #[test]
    fn a_region_is_down_if_almost_every_service_has_lost_it() {
        assert!(is_down(&[(3, 3), (2, 2)]));
        assert!(!is_down(&[(3, 3), (2, 1)]));
        assert!(is_down(&[(10, 9), (10, 9)]), "one endpoint in ten may be up");
        assert!(!is_down(&[(10, 8), (10, 10)]));
        let mut services = [(1, 1); 20];
        (services[0], services[1]) = ((1, 0), (1, 0));
        assert!(is_down(&services), "one service in ten may work");
        services[2] = (1, 0);
        assert!(!is_down(&services));
    }

    #[test]
    fn a_few_endpoints_and_a_large_service_say_nothing_about_a_region() {
        assert!(!is_down(&[(2, 2), (2, 2)]));
        assert!(!is_down(&[(100, 100)]));
        assert!(!is_down(&[(100, 100), (5, 1)]));
    }
}
