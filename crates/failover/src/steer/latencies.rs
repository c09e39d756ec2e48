//! Latency bands of a service's endpoints, as each region of observers measures them.
//!
//! The median of a region's observers counts. An endpoint that no observer has measured counts as
//! farthest.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;

use holdfast_types::id::{EndpointName, RegionName};

use crate::latency::UNMEASURED;

/// Latency bands of a service's endpoints.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Latencies {
    by_region: BTreeMap<EndpointName, BTreeMap<RegionName, u8>>,
    overall: BTreeMap<EndpointName, u8>,
}

impl Latencies {
    /// Records the bands that the observers of each region have measured for an endpoint.
    pub fn record(&mut self, endpoint: &EndpointName, bands: Vec<(&RegionName, u8)>) {
        let mut regions: BTreeMap<RegionName, Vec<u8>> = BTreeMap::new();
        for (region, band) in bands {
            regions.entry(region.clone()).or_default().push(band);
        }
        let regions: BTreeMap<RegionName, u8> =
            regions.into_iter().map(|(region, bands)| (region, median(bands))).collect();
        if !regions.is_empty() {
            self.overall.insert(endpoint.clone(), median(regions.values().copied().collect()));
            self.by_region.insert(endpoint.clone(), regions);
        }
    }

    /// Returns the band of an endpoint as a region measures it; over all regions if none is given.
    pub fn of(&self, endpoint: &EndpointName, region: Option<&RegionName>) -> u8 {
        let known = match region {
            Some(region) => self.by_region.get(endpoint).and_then(|regions| regions.get(region)),
            None => self.overall.get(endpoint),
        };
        known.copied().unwrap_or(UNMEASURED)
    }
}

/// Returns the median band, the lower of two.
fn median(mut bands: Vec<u8>) -> u8 {
    bands.sort_unstable();
    bands.get(bands.len().saturating_sub(1) / 2).copied().unwrap_or(UNMEASURED)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_median_of_a_region_counts() {
        let endpoint = EndpointName::new("e1").expect("a label");
        let (eu, us) =
            (RegionName::new("eu").expect("valid"), RegionName::new("us").expect("valid"));
        let mut latencies = Latencies::default();
        latencies.record(&endpoint, [(&eu, 9), (&eu, 2), (&eu, 3), (&us, 12), (&us, 14)].into());
        assert_eq!(latencies.of(&endpoint, Some(&eu)), 3);
        assert_eq!(latencies.of(&endpoint, Some(&us)), 12);
        assert_eq!(latencies.of(&endpoint, None), 3);
        let other = EndpointName::new("e2").expect("a label");
        assert_eq!(latencies.of(&other, Some(&eu)), UNMEASURED);
    }
}
