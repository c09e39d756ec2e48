//! Names any declaration: a zone, a service or a resource.

use alloc::string::{String, ToString};
use core::fmt;
use core::str::FromStr;

use holdfast_types::id::{NameError, ServiceId};
use holdfast_types::name::DnsName;

use super::ResourceKey;

/// Kind and name of a declaration, written as `service/eu/shop`, `zone/example.test` or
/// `role/editor`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum DeclarationKey {
    /// Apex of a zone.
    Zone(DnsName),
    /// Id of a service.
    Service(ServiceId),
    /// Kind and name of a resource.
    Resource(ResourceKey),
}

impl DeclarationKey {
    /// Returns the service's id, if the declaration is a service.
    pub fn service(&self) -> Option<&ServiceId> {
        match self {
            Self::Service(id) => Some(id),
            Self::Zone(_) | Self::Resource(_) => None,
        }
    }
}

impl fmt::Display for DeclarationKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Zone(name) => write!(f, "zone/{name}"),
            Self::Service(id) => write!(f, "service/{id}"),
            Self::Resource(key) => write!(f, "{}/{}", key.kind.noun(), key.name),
        }
    }
}

impl FromStr for DeclarationKey {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let wrong = |error: NameError| error.to_string();
        match text.split_once('/') {
            Some(("zone", name)) => name.parse().map(Self::Zone).map_err(wrong),
            Some(("service", id)) => id.parse().map(Self::Service).map_err(wrong),
            _ => text.parse().map(Self::Resource),
        }
    }
}
