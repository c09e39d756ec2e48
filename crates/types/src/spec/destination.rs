//! The servers to which a check sends its secrets.

use alloc::collections::BTreeSet;
use alloc::string::String;
use alloc::vec;
use alloc::vec::Vec;
use core::fmt;

use super::{Address, Check, CheckKind, Endpoint, HttpCheck, Prefix, Service};
use crate::name::DnsName;
use crate::sealed::Sealed;

/// A server, or a range of servers, that can receive the secrets of a check.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Destination<'a> {
    /// One port of one host.
    Server(&'a Address, u16),
    /// Every port of the host that a check probes instead of the endpoints.
    Host(&'a Address),
    /// A proxy, a token endpoint or another server that the check names by URL.
    Url(&'a str),
    /// Every port in a network that a pool admits.
    Network(Prefix),
    /// Every port in a domain that a pool admits.
    Domain(&'a DnsName),
}

impl Destination<'_> {
    /// Returns `true` if every server of `other` is also one of this destination.
    pub fn includes(self, other: Self) -> bool {
        match (self, other) {
            (Self::Network(network), Self::Server(Address::Ip(ip), _)) => network.contains(*ip),
            (Self::Network(outer), Self::Network(inner)) => {
                outer.length <= inner.length && outer.contains(inner.address)
            }
            (Self::Domain(domain), Self::Server(Address::Name(name), _)) => name.is_within(domain),
            (Self::Domain(outer), Self::Domain(inner)) => inner.is_within(outer),
            _ => self == other,
        }
    }
}

impl fmt::Display for Destination<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Server(address, port) => write!(f, "{address} port {port}"),
            Self::Host(address) => write!(f, "{address}"),
            Self::Url(url) => f.write_str(url),
            Self::Network(network) => write!(f, "the network {network}"),
            Self::Domain(domain) => write!(f, "the domain {domain}"),
        }
    }
}

impl Check {
    /// Returns `true` if a field of the check is sealed.
    pub fn has_sealed_secret(&self) -> bool {
        let mut found = false;
        self.kind.visit_texts(|_, _, text| {
            found |= core::str::from_utf8(text.bytes()).ok().and_then(Sealed::from_text).is_some();
        });
        found
    }

    /// Returns the ports of an endpoint that the check contacts.
    pub fn servers<'a>(&'a self, endpoint: &'a Endpoint) -> Vec<Destination<'a>> {
        let (address, default_port) = endpoint.probed();
        let server = |port: Option<u16>| Destination::Server(address, port.unwrap_or(default_port));
        match &self.kind {
            _ if !self.contacts_host() || self.address.is_some() => Vec::new(),
            CheckKind::Transaction(_) => {
                self.http_requests().iter().map(|request| server(request.port)).collect()
            }
            kind => vec![server(kind.port())],
        }
    }

    fn contacts_host(&self) -> bool {
        !matches!(self.kind, CheckKind::Heartbeat(_) | CheckKind::Promql(_) | CheckKind::Domain(_))
    }

    fn http_requests(&self) -> Vec<&HttpCheck> {
        match &self.kind {
            CheckKind::Http(request) => vec![request],
            CheckKind::Transaction(check) => {
                check.steps.iter().chain(&check.cleanup).map(|step| &step.request).collect()
            }
            _ => Vec::new(),
        }
    }

    fn url_destinations(&self) -> Vec<Destination<'_>> {
        let mut urls: Vec<&String> = match &self.kind {
            CheckKind::Promql(check) => check.servers.iter().collect(),
            CheckKind::Domain(check) => check.rdap.iter().collect(),
            _ => Vec::new(),
        };
        for request in self.http_requests() {
            urls.extend(request.proxy.as_ref().map(|proxy| &proxy.url));
            urls.extend(request.oauth2.as_ref().map(|oauth2| &oauth2.token_url));
        }
        urls.into_iter().map(|url| Destination::Url(url)).collect()
    }
}

impl Service {
    /// Returns where a check of this service sends its secrets, now or after a registration.
    pub fn destinations<'a>(&'a self, check: &'a Check) -> BTreeSet<Destination<'a>> {
        let mut destinations = BTreeSet::from_iter(check.url_destinations());
        destinations.extend(self.endpoints().flat_map(|(_, endpoint)| check.servers(endpoint)));
        if let Some(address) = &check.address {
            destinations.insert(Destination::Host(address));
        } else if check.contacts_host() {
            for admit in self.pools.iter().filter_map(|pool| pool.admit.as_ref()) {
                destinations.extend(admit.networks.iter().copied().map(Destination::Network));
                destinations.extend(admit.domains.iter().map(Destination::Domain));
            }
        }
        destinations
    }
}
