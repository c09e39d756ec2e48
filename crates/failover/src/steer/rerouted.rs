//! Compiled routes of one record set, which give the clients of some regions other records.
//!
//! ```text
//! records:  │ for everybody … │ for rerouted regions only … │
//! client ─▶ region ─▶ its route: places of records, and how to choose among them
//!              └─ none ─▶ the records for everybody, chosen as without routes
//! ```
//!
//! Each route is compiled as the set of a selection would be, so every policy works within it.

use alloc::boxed::Box;
use alloc::collections::BTreeMap;
use alloc::sync::Arc;
use alloc::vec::Vec;

use holdfast_types::spec::{ClientRegion, RecordData};
use serde::{Deserialize, Serialize};

use super::Client;
use super::rules::{RuleMatch, Rules};
use crate::answers::{Pick, RecordSet};

/// Records of a set that some clients get, with the method of choosing among them.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct RoutedRecords {
    /// Places of the records in the set; at least one.
    pub(super) places: Box<[u16]>,
    /// Method of choosing among these places; never `Rerouted`.
    pub(super) pick: Pick,
}

/// Compiled routes of one record set.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct RegionRoutes {
    regions: Arc<Rules>,
    usual: RoutedRecords,
    /// Route of each region of clients, if it has one with records of this type.
    routes: Vec<Option<RoutedRecords>>,
}

/// Lays routes over the sets of a selection; `routes` has the sets of each region, or none.
pub fn reroute(sets: &mut [RecordSet], regions: &[ClientRegion], routes: &[Vec<RecordSet>]) {
    let rules = Arc::new(Rules::new(regions.iter().map(|one| (&one.matches[..], one.at))));
    let kind = |set: &RecordSet| set.records.first().map(|(data, _)| data.kind());
    for set in sets {
        let (own, count) = (set.clone(), set.records.len());
        let mut of_region = |sets: &Vec<RecordSet>| {
            let other = sets.iter().find(|other| kind(other) == kind(&own) && **other != own)?;
            let places = merge_records(&mut set.records, &other.records);
            Some(RoutedRecords { places, pick: other.pick.clone() })
        };
        let routes: Vec<Option<RoutedRecords>> = routes.iter().map(&mut of_region).collect();
        if routes.iter().any(Option::is_some) {
            let usual = RoutedRecords { places: (0u16..).take(count).collect(), pick: own.pick };
            set.pick =
                Pick::Rerouted(Arc::new(RegionRoutes { regions: rules.clone(), usual, routes }));
        }
    }
}

/// Adds the records of a route that are new, and returns the place of each of its records.
fn merge_records(records: &mut Vec<(RecordData, u32)>, route: &[(RecordData, u32)]) -> Box<[u16]> {
    let mut places: BTreeMap<RecordData, u16> = BTreeMap::new();
    // A service has at most 1024 endpoints and 32 routes.
    for (place, (data, _)) in records.iter().enumerate() {
        places.entry(data.clone()).or_insert(place as u16);
    }
    let mut routed = Vec::with_capacity(route.len());
    for record in route {
        let place = *places.entry(record.0.clone()).or_insert(records.len() as u16);
        if usize::from(place) == records.len() {
            records.push(record.clone());
        }
        routed.push(place);
    }
    routed.into()
}

impl RegionRoutes {
    /// Returns the region of a client, and its route if it has one.
    pub(super) fn find(&self, client: &Client) -> (RuleMatch, Option<&RoutedRecords>) {
        let region = self.regions.find(client);
        (region, region.rule.and_then(|rule| self.routes.get(rule)?.as_ref()))
    }

    /// Returns the records of clients without a route.
    pub(super) fn usual(&self) -> &RoutedRecords {
        &self.usual
    }

    /// Returns all records to which a client can be led.
    pub(super) fn all(&self) -> impl Iterator<Item = &RoutedRecords> {
        core::iter::once(&self.usual).chain(self.routes.iter().flatten())
    }

    /// Returns `true` if the choice depends on the client's place, not only on its network.
    pub(super) fn by_place(&self) -> bool {
        let steers = |one: &RoutedRecords| matches!(&one.pick, Pick::Steered(it) if it.by_place);
        self.regions.by_place() || self.all().any(steers)
    }
}

impl RecordSet {
    /// Returns the records without those that only rerouted regions get.
    pub fn usual_records(&self) -> &[(RecordData, u32)] {
        match &self.pick {
            Pick::Rerouted(routes) => {
                self.records.get(..routes.usual.places.len()).unwrap_or(&self.records)
            }
            _ => &self.records,
        }
    }
}

#[cfg(test)]
mod tests;
