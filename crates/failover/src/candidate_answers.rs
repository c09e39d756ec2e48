//! Candidate answers: those that a service may return in the future.
//!
//! They let agents sign an answer before the failover that needs it.
//!
//! ```text
//! one endpoint ─▶ pools, all ─▶ one more or less than now ─▶ more removed … up to MOST
//! ```
//!
//! A selection serves some endpoints of one pool, or of all pools. Likely candidates come first,
//! because those beyond [`MOST`] are left out; a caller must do without them.
//!
//! Invariant: nothing is decided here. An unused candidate costs only memory.
//!
//! Latencies are not considered. So a choice by latency among several endpoints is foreseen only if
//! it takes one of them, or all.

use alloc::collections::BTreeSet;
use alloc::vec::Vec;
use core::time::Duration;

use holdfast_types::id::EndpointName;
use holdfast_types::spec::{Endpoint, Policy, Pool, Service};

use crate::answers::RecordSet;
use crate::decision::Served;
use crate::selection::serve;
use crate::service_sets::SetBuilder;
use crate::status::ServiceStatus;
use crate::steer::Latencies;
use crate::ttl::{calm_ttl, short_ttl};

/// Most prospects of a service, besides the one of each single endpoint.
pub const MOST: usize = 256;

/// Places of endpoints in the declaration, ascending.
type Places = Vec<u16>;

/// Possible future answers of a service.
#[derive(Debug)]
pub struct CandidateAnswers<'a> {
    spec: &'a Service,
    hosts: &'a crate::host_names::Hosts,
    endpoints: Vec<(&'a Pool, &'a Endpoint)>,
    served: Vec<Places>,
    ttls: Vec<Duration>,
}

impl<'a> CandidateAnswers<'a> {
    /// Derives the prospects from the present state of a service.
    pub fn of(status: &'a ServiceStatus) -> Self {
        let (spec, floor) = (&*status.spec, status.ttl_floor);
        let endpoints: Vec<_> = spec.endpoints().collect();
        let served = status.selection.served_endpoint_names();
        let present =
            (0u16..).zip(&endpoints).filter(|(_, (_, endpoint))| served.contains(&endpoint.name));
        let present: Places = present.map(|(place, _)| place).collect();
        let (calm, short) = (calm_ttl(&spec.dns, floor), short_ttl(&spec.dns, floor));
        let mut ttls = Vec::from([status.ttl.served, short, calm]);
        ttls.sort();
        ttls.dedup();
        Self { spec, hosts: &status.hosts, served: foresee(spec, present), endpoints, ttls }
    }

    /// Returns the number of prospects.
    pub fn len(&self) -> usize {
        self.served.len()
    }

    /// Returns `true` if there are no prospects, because the service has no endpoint.
    pub fn is_empty(&self) -> bool {
        self.served.is_empty()
    }

    /// Returns the TTLs that answers may have without an order, ascending and at most three.
    pub fn ttls(&self) -> &[Duration] {
        &self.ttls
    }

    /// Returns `true` if the prospect has a single endpoint.
    ///
    /// There is one for each endpoint, so every answer of one record is among them.
    pub fn is_single(&self, prospect: usize) -> bool {
        self.served[prospect].len() == 1
    }

    /// Returns the endpoints of a prospect.
    pub fn endpoints(&self, prospect: usize) -> impl Iterator<Item = &'a EndpointName> {
        let places = self.served[prospect].iter();
        places.map(|place| &self.endpoints[usize::from(*place)].1.name)
    }

    /// Returns the record sets at the service's name for a prospect.
    pub fn sets(&self, prospect: usize, ttl: Duration) -> Vec<RecordSet> {
        SetBuilder::new(self.spec, self.hosts, ttl, &Latencies::default())
            .sets(&self.serve(prospect))
    }

    /// Returns the A and AAAA sets of a prospect, which an apex or an ALIAS has in place of a CNAME.
    pub fn flattened(&self, prospect: usize, ttl: Duration) -> Vec<RecordSet> {
        SetBuilder::new(self.spec, self.hosts, ttl, &Latencies::default())
            .address_sets(&self.serve(prospect))
    }

    fn serve(&self, prospect: usize) -> Vec<Served> {
        let places = self.served[prospect].iter();
        places.map(|place| serve(self.endpoints[usize::from(*place)])).collect()
    }
}

/// Prospects in the order of their discovery, each once.
struct ProspectList {
    known: BTreeSet<Places>,
    ordered: Vec<Places>,
    room: usize,
}

impl ProspectList {
    /// Adds a prospect; returns `false` if there is no room for it.
    fn add(&mut self, places: Places) -> bool {
        if places.is_empty() || self.known.contains(&places) {
            return true;
        }
        if self.ordered.len() >= self.room {
            return false;
        }
        self.known.insert(places.clone());
        self.ordered.push(places);
        true
    }
}

fn foresee(spec: &Service, present: Places) -> Vec<Places> {
    let groups = groups_of(spec);
    // A service has at most 1024 endpoints.
    let count = groups.iter().map(Vec::len).max().unwrap_or(0) as u16;
    let mut found = ProspectList {
        known: BTreeSet::new(),
        ordered: Vec::new(),
        room: MOST + usize::from(count),
    };
    let singles = (0..count).map(|place| Vec::from([place]));
    let near = near(&present, &groups);
    for places in singles.chain([present]).chain(groups.iter().cloned()).chain(near) {
        found.add(places);
    }
    'full: for out in 1..usize::from(count) {
        for group in groups.iter().filter(|group| out < group.len()) {
            if !each_without(group, out, |places| found.add(places)) {
                break 'full;
            }
        }
    }
    found.ordered
}

/// Returns the endpoints that serve together: those of each pool, and of all pools.
///
/// The usual group for the policy comes first.
fn groups_of(spec: &Service) -> Vec<Places> {
    let mut groups: Vec<Places> = Vec::new();
    let mut next = 0u16;
    for pool in &spec.pools {
        // At most 1024 in all.
        let end = next + pool.endpoints.len() as u16;
        groups.push((next..end).collect());
        next = end;
    }
    let all = if spec.policy == Policy::Failover { groups.len() } else { 0 };
    groups.insert(all, (0..next).collect());
    groups
}

/// Returns the present selection with one endpoint more or less, within its groups.
fn near(present: &Places, groups: &[Places]) -> Vec<Places> {
    let less = present.iter().map(|left| present.iter().copied().filter(|p| p != left).collect());
    let mut near: Vec<Places> = less.collect();
    let around = groups.iter().filter(|group| present.iter().all(|place| group.contains(place)));
    for more in around.flatten().filter(|place| !present.contains(place)) {
        let mut places = present.clone();
        places.push(*more);
        places.sort_unstable();
        near.push(places);
    }
    near
}

/// Passes a group without `out` of its endpoints to `take`, in every combination.
///
/// It stops and returns `false` if `take` does.
fn each_without(group: &Places, out: usize, mut take: impl FnMut(Places) -> bool) -> bool {
    let count = group.len();
    let mut missing: Vec<usize> = (0..out).collect();
    loop {
        let left = (0..count).filter(|place| missing.binary_search(place).is_err());
        if !take(left.map(|place| group[place]).collect()) {
            return false;
        }
        let Some(at) = (0..out).rev().find(|at| missing[*at] != at + count - out) else {
            return true;
        };
        missing[at] += 1;
        for later in at + 1..out {
            missing[later] = missing[later - 1] + 1;
        }
    }
}
