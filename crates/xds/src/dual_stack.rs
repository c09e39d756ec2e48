//! Fallback addresses for an Envoy that can reach only one address family.
//!
//! Envoy balances over all addresses, whether or not it can connect to them. Each address therefore
//! gets a served address of the other family, which Envoy tries next (RFC 8305). gRPC needs none: it
//! skips what it cannot reach, and rejects an address that appears twice.

use std::net::SocketAddr;

use holdfast_failover::serving::{Serving, ServingEndpoint, ServingPool};

/// The served addresses of a service by family. The default offers no fallback.
#[derive(Default)]
pub(crate) struct FallbackAddresses<'a> {
    ipv4: FamilyAddresses<'a>,
    ipv6: FamilyAddresses<'a>,
}

#[derive(Default)]
struct FamilyAddresses<'a> {
    addresses: Vec<(SocketAddr, &'a ServingPool, &'a ServingEndpoint)>,
    /// Rotates among equally suitable addresses.
    turn: usize,
}

impl<'a> FallbackAddresses<'a> {
    /// Returns `None` unless both families are served.
    pub(crate) fn new(serving: &'a Serving) -> Option<Self> {
        let mut all = Self::default();
        for (pool, endpoint) in serving.served() {
            for ip in endpoint.ips() {
                let family = if ip.is_ipv4() { &mut all.ipv4 } else { &mut all.ipv6 };
                family.addresses.push((SocketAddr::new(*ip, endpoint.port), pool, endpoint));
            }
        }
        (!all.ipv4.addresses.is_empty() && !all.ipv6.addresses.is_empty()).then_some(all)
    }

    /// Chooses the fallback for an address: from its endpoint, else from its pool, else from any.
    ///
    /// The closest weight wins, so that a canary does not inherit a large share.
    pub(crate) fn choose_fallback(
        &mut self,
        address: SocketAddr,
        pool: &ServingPool,
        endpoint: &ServingEndpoint,
    ) -> Option<SocketAddr> {
        let family = if address.is_ipv4() { &mut self.ipv6 } else { &mut self.ipv4 };
        let own = endpoint.ips().iter().filter(|ip| ip.is_ipv4() != address.is_ipv4());
        let mut candidates: Vec<_> = own.map(|ip| SocketAddr::new(*ip, endpoint.port)).collect();
        if family.addresses.is_empty() {
            return None;
        }
        if candidates.is_empty() {
            let ranked = family.addresses.iter().map(|(address, other_pool, other)| {
                ((other_pool.name != pool.name, other.weight.abs_diff(endpoint.weight)), *address)
            });
            let (best, _) = ranked.clone().min()?;
            candidates.extend(ranked.filter(|(rank, _)| *rank == best).map(|(_, address)| address));
        }
        let chosen = candidates[family.turn % candidates.len()];
        family.turn += 1;
        Some(chosen)
    }
}
