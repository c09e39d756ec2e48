//! What is served for each service, in the terms of proxies and health checks.
//!
//! DNS records name neither pools nor endpoints, so each service's own name also carries a
//! [`Serving`]. It travels with the name: into the last-known-good file, to the agents of other
//! regions, and under offline overrides. Integrations therefore serve what DNS answers.

mod shares;

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::fmt;
use core::net::IpAddr;

use holdfast_types::id::{EndpointName, Epoch, GroupId, PoolName, RegionName, ServiceId};
use holdfast_types::name::DnsName;
use holdfast_types::shared_map::SharedMap;
use holdfast_types::spec::{Address, AddressFamily, Endpoint, Service, ServiceDns};
use serde::{Deserialize, Serialize};

use crate::answers::{NameAnswers, NameTerms, RecordSets};
use crate::decision::{Selection, Served};
use crate::host_names::Hosts;

/// All pools and endpoints of a service, with the share of traffic that each gets.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Serving {
    /// `true` if Holdfast's DNS does not answer the service's name.
    pub external: bool,
    /// `true` if the service has one writer, which an agent may name only under a lease.
    pub exclusive: bool,
    /// The pools in their declared order.
    pub pools: Vec<ServingPool>,
}

/// A pool in a [`Serving`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ServingPool {
    /// Name of the pool.
    pub name: PoolName,
    /// Region of the pool.
    pub region: Option<RegionName>,
    /// The endpoints in their declared order.
    pub endpoints: Vec<ServingEndpoint>,
}

/// An endpoint in a [`Serving`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ServingEndpoint {
    /// Name of the endpoint.
    pub name: EndpointName,
    /// Declared address.
    pub address: Address,
    /// Addresses of a host name; empty for an IP address, and until the name is resolved.
    pub resolved: Vec<IpAddr>,
    /// Port of the endpoint.
    pub port: u16,
    /// Share among all served endpoints of the service; 0 if no client gets the endpoint.
    pub weight: u32,
}

impl ServingEndpoint {
    /// Returns the IP addresses to which clients connect.
    pub fn ips(&self) -> &[IpAddr] {
        match &self.address {
            Address::Ip(ip) => core::slice::from_ref(ip),
            Address::Name(_) => &self.resolved,
        }
    }
}

impl Serving {
    /// Describes a service whose name is answered with `answered`: its selection, or its writer.
    pub fn of(spec: &Service, selection: &Selection, answered: &[Served], hosts: &Hosts) -> Self {
        let separate = selection.family_index();
        // Like SRV records, this omits the dead endpoints that only one address family gets.
        let lives = |one: &&Served| !separate.is_served_while_down(&one.endpoint);
        let mut served: BTreeMap<_, _> =
            answered.iter().filter(lives).map(|one| (&one.endpoint, one)).collect();
        if served.is_empty() {
            served.extend(answered.iter().map(|one| (&one.endpoint, one)));
        }
        let has_weights = (selection.basis.has_shares() || spec.policy.spread().is_one())
            && served.values().any(|one| one.weight > 0);
        let describe = |endpoint: &Endpoint| {
            let one = served.get(&endpoint.name).copied();
            let (address, port) =
                one.map_or((&endpoint.address, endpoint.port), |one| (&one.address, one.port));
            let is_answered =
                |ip: &IpAddr| one.is_none_or(|one| separate.permits(one, AddressFamily::of(*ip)));
            let resolved = address.host_name().map_or(&[][..], |_| hosts.ips(address));
            ServingEndpoint {
                name: endpoint.name.clone(),
                address: address.clone(),
                resolved: resolved.iter().copied().filter(is_answered).collect(),
                port,
                weight: one.map_or(0, |one| if has_weights { one.weight } else { 1 }),
            }
        };
        let pools = spec.pools.iter().map(|pool| ServingPool {
            name: pool.name.clone(),
            region: pool.region.clone(),
            endpoints: pool.endpoints.iter().map(describe).collect(),
        });
        Self { external: spec.dns.external, exclusive: spec.is_exclusive(), pools: pools.collect() }
    }

    /// Returns every endpoint with its pool.
    pub fn endpoints(&self) -> impl Iterator<Item = (&ServingPool, &ServingEndpoint)> {
        self.pools.iter().flat_map(|pool| pool.endpoints.iter().map(move |one| (pool, one)))
    }

    /// Returns the served endpoints; none if the name gets SERVFAIL.
    pub fn served(&self) -> impl Iterator<Item = (&ServingPool, &ServingEndpoint)> {
        self.endpoints().filter(|(_, endpoint)| endpoint.weight > 0)
    }
}

/// A [`Serving`], or the values from which it is built when somebody reads it.
///
/// DNS never reads it, so most services only point to their declaration and their selection. Both
/// forms are compared and printed as their [`Serving`].
#[derive(Clone)]
pub struct LazyServing(Source);

#[derive(Clone, PartialEq, Eq)]
enum Source {
    Built(Arc<Serving>),
    Selected(Arc<Service>, Arc<Selection>),
}

impl LazyServing {
    /// As [`Serving::of`], but builds nothing if the declaration and the selection suffice.
    ///
    /// That of an exclusive service is always built, because each request for its writer compares
    /// it with the one that DNS serves.
    pub fn of(
        spec: &Arc<Service>,
        selection: &Arc<Selection>,
        answered: &[Served],
        hosts: &Hosts,
    ) -> Self {
        match !spec.is_exclusive() && hosts.0.is_empty() && *answered == *selection.served {
            true => Self(Source::Selected(Arc::clone(spec), Arc::clone(selection))),
            false => Serving::of(spec, selection, answered, hosts).into(),
        }
    }

    /// Returns the pools and endpoints, which each call may build again.
    pub fn get(&self) -> Arc<Serving> {
        match &self.0 {
            Source::Built(serving) => Arc::clone(serving),
            Source::Selected(spec, selection) => {
                Arc::new(Serving::of(spec, selection, &selection.served, &Hosts::default()))
            }
        }
    }
}

impl From<Serving> for LazyServing {
    fn from(serving: Serving) -> Self {
        Self(Source::Built(Arc::new(serving)))
    }
}

impl PartialEq for LazyServing {
    fn eq(&self, other: &Self) -> bool {
        self.0 == other.0 || self.get() == other.get()
    }
}

impl Eq for LazyServing {}

impl fmt::Debug for LazyServing {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Debug::fmt(&self.get(), f)
    }
}

/// What one agent serves for one service.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Decision {
    /// The service's own name.
    pub name: DnsName,
    /// Group that decides for the service.
    pub group: GroupId,
    /// Data at the name, with offline overrides.
    pub answers: Arc<NameAnswers>,
    /// Endpoints that were down or standbys at the last change; empty if this agent does not know their health.
    pub down: BTreeSet<EndpointName>,
    serving: Arc<Serving>,
}

impl Decision {
    /// Reads the data at a name; `None` unless it is a service's own name.
    pub fn new(name: DnsName, group: GroupId, answers: Arc<NameAnswers>) -> Option<Self> {
        let serving = answers.serving.as_ref()?.get();
        Some(Self { name, group, answers, down: BTreeSet::new(), serving })
    }

    /// Creates a decision of the global group that has no DNS records.
    pub fn of(name: DnsName, service: ServiceId, epoch: Epoch, serving: Serving) -> Self {
        let serving = Arc::new(serving);
        let terms = NameTerms {
            service: Some(service),
            epoch,
            serving: Some(LazyServing(Source::Built(serving.clone()))),
            ..NameTerms::default()
        };
        let answers = Arc::new(NameAnswers::new(terms, RecordSets::default()));
        Self { name, group: GroupId::GLOBAL, answers, down: BTreeSet::new(), serving }
    }

    /// Returns the pools and endpoints.
    pub fn serving(&self) -> &Serving {
        &self.serving
    }

    /// Returns the epoch of the service's answer.
    pub fn epoch(&self) -> Epoch {
        self.answers.epoch
    }

    /// Returns `true` if the name is the placeholder of a service without one.
    pub fn is_nameless(&self) -> bool {
        self.serving.external && ServiceDns::is_placeholder(&self.name)
    }
}

/// Position of a group's view on one agent; later ones compare greater.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct ViewPosition {
    /// Generation of the group, which a forced recovery raises.
    pub generation: u64,
    /// Log index of the view.
    pub index: u64,
    /// `false` if the view was loaded from disk.
    pub live: bool,
}

/// What one agent serves for all services, as integrations get it.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Decisions {
    /// The decision for each service.
    pub services: SharedMap<ServiceId, Arc<Decision>>,
    /// `false` if the agent lacks the view of some group, so a missing service may still exist.
    pub complete: bool,
    /// Position of each group's view.
    pub groups: BTreeMap<GroupId, ViewPosition>,
}

#[cfg(test)]
mod tests {
    use holdfast_types::spec::Exclusive;
    use holdfast_types::spec::fixtures::service;
    use holdfast_types::stored::{self, LOGIC_VERSION};

    use super::*;
    use crate::selection::serve;

    #[test]
    fn a_lazy_serving_is_compared_and_stored_as_the_built_one() {
        let (spec, hosts) = (Arc::new(service()), Hosts::default());
        let all: Vec<Served> = spec.endpoints().map(serve).collect();
        let selection = Arc::new(Selection { served: all[..1].to_vec(), ..Selection::default() });
        let at_name = |serving: LazyServing| {
            let terms = NameTerms { serving: Some(serving), ..NameTerms::default() };
            NameAnswers::new(terms, RecordSets::default())
        };
        let lazy = |answered: &[Served]| LazyServing::of(&spec, &selection, answered, &hosts);
        assert!(matches!(lazy(&all[..1]).0, Source::Selected(..)));
        assert_ne!(lazy(&all[..1]), lazy(&all[1..]));
        for answered in [&all[..1], &all[1..], &all[..0]] {
            let built = at_name(Serving::of(&spec, &selection, answered, &hosts).into());
            let data = at_name(lazy(answered));
            assert_eq!(data, built);
            assert_eq!(stored::hash(&data, LOGIC_VERSION), stored::hash(&built, LOGIC_VERSION));
        }
    }

    #[test]
    fn reading_the_serving_of_an_exclusive_service_builds_nothing() {
        let mut spec = service();
        spec.failover.exclusive = Some(Exclusive::default());
        let served: Vec<Served> = spec.endpoints().take(1).map(serve).collect();
        let selection = Arc::new(Selection { served, ..Selection::default() });
        let lazy =
            LazyServing::of(&Arc::new(spec), &selection, &selection.served, &Hosts::default());
        assert!(Arc::ptr_eq(&lazy.get(), &lazy.get()));
    }
}
