//! What the traffic commands act on: a service, one of its endpoints or pools, or a host.

use std::fmt;
use std::net::{IpAddr, SocketAddr};
use std::str::FromStr;

use holdfast_present::traffic::Scope;
use holdfast_types::id::NameError;
use holdfast_types::spec::{Address, Endpoint, Service};

use crate::command::failover::explain;
use crate::failure::Failure;

/// An IP address, with a port or for all ports.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Host {
    ip: IpAddr,
    port: Option<u16>,
}

impl Host {
    fn parse(text: &str) -> Option<Self> {
        match text.parse::<SocketAddr>() {
            Ok(address) => Some(Self { ip: address.ip(), port: Some(address.port()) }),
            Err(_) => Some(Self { ip: text.parse().ok()?, port: None }),
        }
    }

    /// The endpoints of a service that are declared with this address.
    pub(super) fn matching_endpoints(self, service: &Service) -> Vec<&Endpoint> {
        let endpoints = service.endpoints().map(|(_, endpoint)| endpoint);
        endpoints
            .filter(|endpoint| endpoint.address == Address::Ip(self.ip))
            .filter(|endpoint| self.port.is_none_or(|port| port == endpoint.port))
            .collect()
    }
}

impl fmt::Display for Host {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.port {
            Some(port) => write!(f, "{}", SocketAddr::new(self.ip, port)),
            None => write!(f, "{}", self.ip),
        }
    }
}

/// The first argument.
#[derive(Debug, Clone)]
pub(crate) enum ServiceOrHost {
    Service(explain::Target),
    /// Every service with an endpoint on this host.
    Host(Host),
}

impl FromStr for ServiceOrHost {
    type Err = NameError;

    fn from_str(text: &str) -> Result<Self, NameError> {
        match Host::parse(text) {
            Some(host) => Ok(Self::Host(host)),
            None => text.parse().map(Self::Service),
        }
    }
}

impl ServiceOrHost {
    /// The object whose group responds; a host may be in several groups.
    pub(crate) fn object(&self) -> Option<String> {
        match self {
            Self::Service(service) => Some(service.object()),
            Self::Host(_) => None,
        }
    }
}

/// A part of a service.
#[derive(Debug, Clone)]
pub(super) enum Target {
    Name(Scope),
    Host(Host),
}

impl FromStr for Target {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        match Host::parse(text) {
            Some(host) => Ok(Self::Host(host)),
            None => text.parse().map(Self::Name),
        }
    }
}

impl Target {
    /// Errors: the service has no such endpoint or pool, or several.
    pub(super) fn resolve(&self, service: &Service) -> Result<Scope, Failure> {
        let found = match self {
            Self::Name(scope) => return Ok(scope.resolve(service)?),
            Self::Host(host) => host.matching_endpoints(service),
        };
        let count = match found[..] {
            [endpoint] => return Ok(Scope::Endpoint(endpoint.name.clone())),
            [] => "no endpoint",
            _ => "several endpoints",
        };
        let id = &service.id;
        Err(Failure::error(format!("service {id} has {count} at this address"))
            .next(format!("use the endpoint's name: holdfast endpoint list {id}")))
    }
}
