//! Resolved addresses of host-name endpoints, which all agents share through the log.
//!
//! Resolvers give different agents different addresses of one load balancer, so agents cannot vote
//! on them. One agent maintains each name and records its changes. Another one takes over when that
//! agent cannot resolve the name, falls silent, or cannot reach an endpoint that the quorum finds up.
//!
//! Invariant: a failed lookup never removes an address. Only checks take an endpoint out.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;
use core::net::IpAddr;

use holdfast_types::id::{AgentId, ServiceId};
use holdfast_types::name::DnsName;
use holdfast_types::spec::{Address, AddressFamily, Service};
use serde::{Deserialize, Serialize};

use crate::decision::Served;

/// Most addresses of each family that are kept for one host name.
pub const MAX_ADDRESSES: usize = 8;

/// Resolved host names of one service.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Hosts(pub BTreeMap<DnsName, ResolvedHost>);

/// The last known addresses of a host name.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ResolvedHost {
    /// The addresses, sorted; at least one.
    pub addresses: Vec<IpAddr>,
    /// Agent that keeps them current; `None` while no agent can resolve the name.
    pub agent: Option<AgentId>,
}

/// Result of one agent's lookup of a host name.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct HostLookup {
    /// Service that has an endpoint with this name.
    pub service: ServiceId,
    /// The host name.
    pub name: DnsName,
    /// Its addresses; empty if the lookup failed.
    pub addresses: Vec<IpAddr>,
}

impl Hosts {
    /// Returns the known IP addresses behind an endpoint's address.
    pub fn ips<'a>(&'a self, address: &'a Address) -> &'a [IpAddr] {
        match address {
            Address::Ip(ip) => core::slice::from_ref(ip),
            Address::Name(name) => self.0.get(name).map_or(&[], |host| &host.addresses),
        }
    }

    /// Returns `true` if an endpoint's address is known to lead to an IP address of this family.
    pub fn has(&self, address: &Address, family: AddressFamily) -> bool {
        self.ips(address).iter().any(|ip| AddressFamily::of(*ip) == family)
    }

    /// Gives each new name of a declaration the addresses of the served endpoints that it replaces.
    ///
    /// They bridge the time until its first lookup. A new writer never gets those of the former one.
    pub fn inherit(&mut self, served: &[Served], spec: &Service) {
        if spec.is_exclusive() || spec.host_names().all(|name| self.0.contains_key(name)) {
            return;
        }
        let declared: BTreeSet<&Address> = spec.endpoints().map(|(_, one)| &one.address).collect();
        for pool in &spec.pools {
            let is_here = |one: &&Served| {
                one.pool == pool.name || spec.pools.iter().all(|other| other.name != one.pool)
            };
            let replaced =
                served.iter().filter(|one| !declared.contains(&one.address)).filter(is_here);
            let ips = Vec::from_iter(replaced.flat_map(|one| self.ips(&one.address)).copied());
            let host = ResolvedHost { addresses: answerable(&ips), agent: None };
            let names = pool.endpoints.iter().filter_map(|one| one.address.host_name());
            for name in names.filter(|_| !ips.is_empty()) {
                self.0.entry(name.clone()).or_insert_with(|| host.clone());
            }
        }
    }

    /// Returns what a lookup changes the entry of a name to; `None` if it changes nothing.
    pub fn after(&self, agent: AgentId, name: &DnsName, found: &[IpAddr]) -> Option<ResolvedHost> {
        let (known, addresses) = (self.0.get(name), answerable(found));
        if addresses.is_empty() {
            let own = known.filter(|known| known.agent == Some(agent))?;
            return Some(ResolvedHost { agent: None, ..own.clone() });
        }
        Some(ResolvedHost { addresses, agent: Some(agent) }).filter(|next| Some(next) != known)
    }
}

/// Sorts and limits addresses, and drops those of no host, which filtering resolvers return.
fn answerable(found: &[IpAddr]) -> Vec<IpAddr> {
    let mut all: Vec<IpAddr> = found.iter().map(IpAddr::to_canonical).collect();
    all.retain(|ip| !ip.is_unspecified() && !ip.is_multicast());
    all.sort_unstable();
    all.dedup();
    let families = all.chunk_by(|one, next| one.is_ipv4() == next.is_ipv4());
    families.flat_map(|family| family.iter().take(MAX_ADDRESSES)).copied().collect()
}
