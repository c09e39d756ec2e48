//! Chooses the endpoints that the clients of one region get in place of the selection.
//!
//! ```text
//! the rest of the selection ─▶ the pool of the present route ─▶ another pool, by priority ─▶ no route
//! ```
//!
//! Only the policy `failover` has pools outside its selection. An address family that the route
//! then lacks takes the same steps by itself.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;
use core::net::IpAddr;

use holdfast_types::id::{EndpointName, PoolName};
use holdfast_types::spec::{
    Address, AddressFamily, Endpoint, EndpointIndex, Failback, Pool, Service,
};
use holdfast_types::time::Timestamp;

use crate::decision::{Basis, BlockReason, EndpointHealth, Selection, Served};
use crate::host_names::Hosts;
use crate::quorum::Verdict;
use crate::selection::{Admission, Automatic, serve};

/// All that decides the route of one region.
#[derive(Debug)]
pub struct Router<'a> {
    /// Declaration of the service.
    pub spec: &'a Service,
    /// Current selection of the service.
    pub selection: &'a Selection,
    /// Addresses of the host names; `None` if address families are not routed separately.
    pub hosts: Option<&'a Hosts>,
    /// State of the automatic selection.
    pub automatic: &'a Automatic,
    /// Health of each endpoint, as selection sees it.
    pub footings: &'a BTreeMap<EndpointName, EndpointHealth>,
    /// Endpoints on which the region has a blind spot in force.
    pub blind: BTreeSet<&'a EndpointName>,
    /// Endpoints that the region sees up.
    pub seen: BTreeSet<&'a EndpointName>,
    /// Present route; empty for none.
    pub former: &'a [Served],
    /// `true` if an operator says which pool all clients get.
    pub is_pinned: bool,
    /// `true` if this entry has changed the selection.
    pub has_moved: bool,
    /// Brake for every change of a route.
    pub brake: Option<BlockReason>,
    /// Brake for a change into another pool.
    pub pool_brake: Option<BlockReason>,
    /// Pools that maintenance windows keep clients from.
    pub held_pools: &'a BTreeMap<PoolName, Timestamp>,
}

/// The route of a region, and the one that a brake holds back; empty stands for the selection.
#[derive(Debug, Default)]
pub struct RouteChoice {
    /// Endpoints that the clients of the region get.
    pub route: Vec<Served>,
    /// Route that is blocked, with the reason.
    pub held: Option<(BlockReason, Vec<Served>)>,
}

/// Returns the type of record that an address needs: `None` for a name, else whether it is IPv4.
fn family(address: &Address) -> Option<bool> {
    match address {
        Address::Ip(ip) => Some(matches!(ip, IpAddr::V4(_))),
        Address::Name(_) => None,
    }
}

impl Router<'_> {
    /// Decides the route.
    pub fn choose(&self) -> RouteChoice {
        // People, plans and the all-down policy speak for all clients.
        if self.is_pinned
            || self.selection.basis == Basis::AllDown
            || self.selection.basis.has_shares()
        {
            return RouteChoice::default();
        }
        let wanted = self.wanted();
        let Some(brake) = self.brake else { return wanted };
        // Under a brake only people change the selection, and a present route follows them.
        if self.has_moved && !self.former.is_empty() {
            return wanted;
        }
        let index = EndpointIndex::new(self.spec);
        let stays = |one: &&Served| {
            let declared = index.get(&one.endpoint).map(serve);
            let is_reweighted = !self.automatic.lowered.is_empty();
            let declared = declared
                .map(|it| if is_reweighted { Served { weight: one.weight, ..it } } else { it });
            declared.as_ref() == Some(*one) && !self.is_taken_out(&one.endpoint)
        };
        let route: Vec<Served> = self.former.iter().filter(stays).cloned().collect();
        let held = if route == wanted.route { wanted.held } else { Some((brake, wanted.route)) };
        RouteChoice { route, held }
    }

    /// Returns the route that the blind spots ask for, as far as the region may change its pool.
    fn wanted(&self) -> RouteChoice {
        let routed: BTreeSet<_> = self.former.iter().map(|one| &one.endpoint).collect();
        let mut choice = self.route_for_all_families(&routed);
        if let Some(hosts) = self.hosts {
            for family in AddressFamily::ALL {
                self.add_missing_family(&mut choice, family, hosts, &routed);
            }
        }
        choice
    }

    /// Returns the rest of the selection, or another pool if too little is left.
    fn route_for_all_families(&self, routed: &BTreeSet<&EndpointName>) -> RouteChoice {
        let served = &self.selection.served;
        let mut rest: Vec<Served> =
            served.iter().filter(|one| !self.is_blind(&one.endpoint)).cloned().collect();
        if rest.len() == served.len() {
            return RouteChoice::default();
        }
        if !self.is_trusted(&rest, routed) {
            rest.clear();
        }
        let short = self.active_pool().filter(|pool| rest.len() < usize::from(pool.min_up));
        let spare = short.and_then(|it| Some((it, self.spare(it, routed)?)));
        let Some((active, (pool, route))) = spare else {
            return RouteChoice { route: rest, held: None };
        };
        match self.brake_for_move(active, pool) {
            Some(brake) => RouteChoice { route: rest, held: Some((brake, route)) },
            None => RouteChoice { route, held: None },
        }
    }

    /// Adds a family that the route lacks, if the region cannot reach its usual answer.
    fn add_missing_family(
        &self,
        choice: &mut RouteChoice,
        family: AddressFamily,
        hosts: &Hosts,
        routed: &BTreeSet<&EndpointName>,
    ) {
        let has_family = |one: &Served| hosts.has(&one.address, family);
        let usual = self.selection.served_to(family, hosts).cloned();
        let (blind, rest): (Vec<_>, Vec<_>) = usual.partition(|one| self.is_blind(&one.endpoint));
        if blind.is_empty() || choice.route.iter().any(has_family) {
            return;
        }
        if self.is_trusted(&rest, routed) {
            choice.route.extend(rest);
            return;
        }
        let Some(active) = self.active_pool() else { return };
        let spare = self.standbys(active).into_iter().find_map(|pool| {
            let mut substitutes = self.usable_endpoints(pool, routed);
            let is_up = substitutes.len() >= usize::from(pool.min_up);
            substitutes.retain(has_family);
            (is_up && self.is_trusted(&substitutes, routed)).then_some((pool, substitutes))
        });
        let Some((pool, substitutes)) = spare else { return };
        let wanted = [&choice.route[..], &substitutes].concat();
        match self.brake_for_move(active, pool) {
            Some(brake) => choice.held = choice.held.take().or(Some((brake, wanted))),
            None => choice.route = wanted,
        }
    }

    fn active_pool(&self) -> Option<&Pool> {
        self.spec.pools.iter().find(|pool| Some(&pool.name) == self.selection.active.as_ref())
    }

    /// Returns the brake that keeps the region's clients from entering a pool.
    fn brake_for_move(&self, active: &Pool, pool: &Pool) -> Option<BlockReason> {
        let crosses = self.spec.forbids_move(Some(&active.name), Some(&pool.name));
        let brake = self.pool_brake.filter(|_| !self.is_present(pool));
        brake.or(crosses.then_some(BlockReason::CrossRegion))
    }

    /// Returns the pools that a route may enter, the best first.
    fn standbys(&self, active: &Pool) -> Vec<&Pool> {
        let is_manual = self.spec.failover.failback == Failback::Manual;
        let is_open = |pool: &&Pool| {
            let is_return = is_manual && pool.priority < active.priority;
            let is_closed = is_return || self.held_pools.contains_key(&pool.name);
            pool.name != active.name && (self.is_present(pool) || !is_closed)
        };
        let mut pools: Vec<&Pool> = self.spec.pools.iter().filter(is_open).collect();
        pools.sort_by_key(|pool| {
            let crosses = self.spec.forbids_move(Some(&active.name), Some(&pool.name));
            (crosses, !self.is_present(pool), pool.priority)
        });
        pools
    }

    /// Returns the best pool beside the one in charge, with the endpoints that the region can use.
    fn spare(
        &self,
        active: &Pool,
        routed: &BTreeSet<&EndpointName>,
    ) -> Option<(&Pool, Vec<Served>)> {
        // A name has the same types of records for all clients.
        let families: BTreeSet<_> =
            self.selection.served.iter().map(|one| family(&one.address)).collect();
        let is_mixed = self.spec.mixes_names_and_ips();
        self.standbys(active).into_iter().find_map(|pool| {
            let mut route = self.usable_endpoints(pool, routed);
            route.retain(|one| is_mixed || families.contains(&family(&one.address)));
            let suffices =
                route.len() >= usize::from(pool.min_up) && self.is_trusted(&route, routed);
            suffices.then_some((pool, route))
        })
    }

    fn usable_endpoints(&self, pool: &Pool, routed: &BTreeSet<&EndpointName>) -> Vec<Served> {
        let usable = pool.endpoints.iter().filter(|one| self.is_usable(one, routed));
        usable.map(|one| serve((pool, one))).collect()
    }

    /// Returns `true` if an endpoint outside the selection may serve the region.
    ///
    /// One that serves it already stays while its verdict is stale.
    fn is_usable(&self, endpoint: &Endpoint, routed: &BTreeSet<&EndpointName>) -> bool {
        let name = &endpoint.name;
        let footing = self.endpoint_health(name);
        let verdict = if routed.contains(name) { footing.judged } else { footing.known() };
        let is_in = self.automatic.admission.get(name) == Some(&Admission::In);
        let is_up = footing.forced == Some(Verdict::Up) || is_in && verdict == Verdict::Up;
        is_up && !self.is_taken_out(name) && !self.is_blind(name)
    }

    /// Returns `true` if the region sees one of these endpoints up, or has it already.
    fn is_trusted(&self, route: &[Served], routed: &BTreeSet<&EndpointName>) -> bool {
        route.iter().any(|one| self.seen.contains(&one.endpoint) || routed.contains(&one.endpoint))
    }

    fn is_present(&self, pool: &Pool) -> bool {
        self.former.iter().any(|one| one.pool == pool.name)
    }

    fn is_blind(&self, name: &EndpointName) -> bool {
        self.blind.contains(name) && self.endpoint_health(name).forced != Some(Verdict::Up)
    }

    fn is_taken_out(&self, name: &EndpointName) -> bool {
        let footing = self.endpoint_health(name);
        footing.drained || footing.forced == Some(Verdict::Down)
    }

    fn endpoint_health(&self, name: &EndpointName) -> EndpointHealth {
        self.footings.get(name).copied().unwrap_or_default()
    }
}
