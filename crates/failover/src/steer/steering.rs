//! Compiled steering of one record set, which leads a client to a group of its records.
//!
//! ```text
//! client ─▶ geo rules ─▶ row │ pools with records here, one group of records for each pool and region of clients
//!        └▶ regions ───▶ column
//! ```
//!
//! It is compiled when a view is published, from the endpoints that are served then. So each rule
//! leads to the first of its pools with a record in the set, and no group is empty.

use alloc::boxed::Box;
use alloc::collections::BTreeMap;
use alloc::sync::Arc;
use alloc::vec::Vec;

use holdfast_types::id::PoolName;
use holdfast_types::spec::{Pool, Spread, Steered};
use serde::{Deserialize, Serialize};

use super::rules::{RuleMatch, Rules};
use super::{Client, Latencies, Ring, Shares};
use crate::answers::Pick;
use crate::decision::Served;

/// Latency bands that decided a choice.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Nearness {
    /// Band of the chosen records.
    pub(super) least: u8,
    /// Lowest band of the other records, if there are any.
    pub(super) next: Option<u8>,
}

/// A served endpoint with the place of its record in the set.
///
/// Endpoints with the same address share a record.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Placed<'a> {
    /// The endpoint.
    pub served: &'a Served,
    /// Index of its record in the set.
    pub record: u16,
}

/// Records among which a client's answer is chosen.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Group {
    /// Places of the records in the set; at least one.
    ///
    /// If only one record is chosen, a record occurs once for each endpoint that has it, so their
    /// weights add up.
    pub(super) records: Box<[u16]>,
    /// Latencies of the records, if they decided.
    pub(super) nearness: Option<Nearness>,
    /// Method by which an answer is chosen from the group; never `Steered`.
    pub(super) pick: Pick,
}

/// Compiled steering of one record set.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Steering {
    geo: Arc<Rules>,
    regions: Arc<Rules>,
    /// `true` if the rules depend on the client's place, not only on its network.
    pub(super) by_place: bool,
    /// Pools with records; a single `None` stands for all pools if no rule distinguishes them.
    pools: Vec<Option<PoolName>>,
    /// Place in `pools` for each geo rule, and for clients without one.
    rows: Vec<u16>,
    columns: usize,
    /// Groups for each pool: one for each client region, and one for clients without one.
    groups: Vec<Group>,
}

/// The way on which steering leads a client to its group of records.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Route<'a> {
    /// Matching geo rule.
    pub geo: RuleMatch,
    /// Matching region of clients.
    pub region: RuleMatch,
    /// Pool of the client, if rules distinguish pools.
    pub pool: Option<&'a PoolName>,
    pub(super) group: &'a Group,
}

/// Compiled rules of a service, shared by all its record sets.
#[derive(Debug)]
pub struct Compiled<'a> {
    spec: &'a Steered,
    pools: &'a [Pool],
    latencies: &'a Latencies,
    geo: Arc<Rules>,
    regions: Arc<Rules>,
}

impl<'a> Compiled<'a> {
    /// Compiles the steering rules of a service.
    pub(crate) fn new(spec: &'a Steered, pools: &'a [Pool], latencies: &'a Latencies) -> Self {
        let geo = Rules::new(spec.geo.iter().map(|rule| (&rule.matches[..], None)));
        let regions = spec.nearest.iter().flatten();
        let regions = Rules::new(regions.map(|region| (&region.matches[..], region.at)));
        Self { spec, pools, latencies, geo: Arc::new(geo), regions: Arc::new(regions) }
    }

    /// Creates the steering for the records of these endpoints, of which there is at least one.
    pub(crate) fn of(&self, served: &[Placed<'_>], spread: Spread) -> Steering {
        let mut members: BTreeMap<Option<&PoolName>, Vec<u16>> = BTreeMap::new();
        // A service has at most 1024 endpoints.
        for (place, one) in (0u16..).zip(served) {
            let pool = (!self.spec.geo.is_empty()).then_some(&one.served.pool);
            members.entry(pool).or_default().push(place);
        }
        let pools: Vec<Option<&PoolName>> = members.keys().copied().collect();
        let rows = self.rows(&pools);
        let columns = self.spec.nearest.as_ref().map_or(0, Vec::len) + 1;
        let groups = members.values().flat_map(|places| {
            (0..columns).map(|column| self.group(places, column, served, spread))
        });
        Steering {
            by_place: self.geo.by_place() || self.regions.by_place(),
            geo: Arc::clone(&self.geo),
            regions: Arc::clone(&self.regions),
            rows,
            columns,
            groups: groups.collect(),
            pools: pools.iter().map(|pool| pool.cloned()).collect(),
        }
    }

    /// Returns the place of the pool to which each rule leads, and of the one for clients without a
    /// rule.
    fn rows(&self, present: &[Option<&PoolName>]) -> Vec<u16> {
        let mut ranked: Vec<&Pool> = self.pools.iter().collect();
        ranked.sort_by_key(|pool| pool.priority);
        let rest = ranked.iter().map(|pool| &pool.name);
        let row = |named: &'a [PoolName]| {
            let mut wanted = named.iter().chain(rest.clone());
            let place = wanted.find_map(|name| present.iter().position(|pool| *pool == Some(name)));
            // At most 32 pools.
            place.unwrap_or(0) as u16
        };
        let default = self.spec.geo.iter().find(|rule| rule.matches.is_empty());
        let rules = self.spec.geo.iter().map(|rule| row(&rule.pools));
        rules.chain([row(default.map_or(&[], |rule| &rule.pools))]).collect()
    }

    /// Returns the records of these endpoints with the least latency for a region of clients.
    fn group(&self, places: &[u16], column: usize, served: &[Placed<'_>], spread: Spread) -> Group {
        let regions = self.spec.nearest.as_deref();
        let region = regions.and_then(|regions| regions.get(column)).map(|one| &one.region);
        let latency = |place: &u16| match regions {
            Some(_) => self.latencies.of(&served[usize::from(*place)].served.endpoint, region),
            None => 0,
        };
        let least = places.iter().map(latency).min().unwrap_or_default();
        let next = places.iter().map(latency).filter(|band| *band != least).min();
        let nearness = regions.map(|_| Nearness { least, next });
        let nearest = places.iter().filter(|place| latency(place) == least);
        let chosen: Vec<Placed<'_>> = nearest.map(|place| served[usize::from(*place)]).collect();
        let mut records: Vec<u16> = chosen.iter().map(|one| one.record).collect();
        if !spread.is_one() {
            records.sort_unstable();
            records.dedup();
        }
        Group { pick: pick(spread, &chosen), records: records.into(), nearness }
    }
}

/// Returns the method by which an answer is chosen from the records of these endpoints.
pub(crate) fn pick(spread: Spread, endpoints: &[Placed<'_>]) -> Pick {
    let served = endpoints.iter().map(|one| one.served);
    match spread {
        Spread::All => Pick::All,
        Spread::Weighted => Pick::Weighted(Shares::new(served.map(|one| one.weight))),
        Spread::Multivalue { max } => Pick::Rotate(max),
        Spread::Sticky => Pick::Sticky(Ring::new(served.map(|one| (&one.endpoint, one.weight)))),
    }
}

impl Steering {
    /// Creates the steering of a set with one record for each of these endpoints, at least one.
    ///
    /// Publication creates the steering of a service's own sets.
    pub fn new(spec: &Steered, pools: &[Pool], latencies: &Latencies, served: &[&Served]) -> Self {
        let placed = (0u16..).zip(served).map(|(record, one)| Placed { served: one, record });
        Compiled::new(spec, pools, latencies).of(&placed.collect::<Vec<_>>(), spec.then)
    }

    /// Returns all groups to which a client can be led.
    pub(super) fn groups(&self) -> &[Group] {
        &self.groups
    }

    /// Returns the records of each group in a pool to which some rule, or the lack of one, leads.
    pub(crate) fn reachable_record_groups(&self) -> impl Iterator<Item = &[u16]> {
        let pools = (0u16..).zip(self.groups.chunks(self.columns));
        let pools = pools.filter(|(row, _)| self.rows.contains(row));
        pools.flat_map(|(_, groups)| groups).map(|group| &*group.records)
    }

    /// Returns the way of a client to its group.
    pub fn route(&self, client: &Client) -> Route<'_> {
        let geo = self.geo.find(client);
        let region = self.regions.find(client);
        let last = self.rows.len().saturating_sub(1);
        let row = self.rows.get(geo.rule.unwrap_or(last)).copied().map_or(0, usize::from);
        let column = region.rule.unwrap_or(self.columns.saturating_sub(1));
        let group = self.groups.get(row * self.columns + column).unwrap_or(&self.groups[0]);
        Route { geo, region, pool: self.pools.get(row).and_then(Option::as_ref), group }
    }
}
