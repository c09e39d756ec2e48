//! Pauses of single regions and services, beside the pause of the whole group.
//!
//! A region's pause covers every service with a pool in that region. While a pause covers a
//! service, its answer changes only by people's orders and declarations.

use alloc::format;
use alloc::string::String;
use core::fmt;

use holdfast_types::id::{RegionName, ServiceId};
use holdfast_types::shared_map::SharedMap;
use holdfast_types::spec::Service;
use serde::{Deserialize, Serialize};

use crate::overrides::Pause;

/// Most pauses of regions and services in force in a group.
pub const MOST_PAUSES: usize = 200;

/// Part of the group that a pause covers.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum PausedPart {
    /// Every service with a pool in this region.
    Region(RegionName),
    /// One service.
    Service(ServiceId),
}

/// Pauses in force, except that of the whole group.
pub type Pauses = SharedMap<PausedPart, Pause>;

impl PausedPart {
    /// Returns `true` if a pause of this part covers the service.
    pub fn covers(&self, service: &Service) -> bool {
        match self {
            Self::Region(name) => {
                service.pools.iter().any(|pool| pool.region.as_ref() == Some(name))
            }
            Self::Service(id) => service.id == *id,
        }
    }

    /// Returns the service, if the part is one.
    pub fn service(&self) -> Option<&ServiceId> {
        match self {
            Self::Region(_) => None,
            Self::Service(id) => Some(id),
        }
    }

    /// Returns the arguments that name the part in `holdfast pause` and `holdfast resume`.
    pub fn arguments(&self) -> String {
        match self {
            Self::Region(name) => format!("--region {name}"),
            Self::Service(id) => format!("--service {id}"),
        }
    }
}

impl fmt::Display for PausedPart {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Region(name) => write!(f, "region {name}"),
            Self::Service(id) => write!(f, "service {id}"),
        }
    }
}

/// Returns the pauses that cover a service; that of the whole group comes first and has no part.
pub fn pauses_of<'a>(
    (group, parts): (Option<&'a Pause>, &'a Pauses),
    service: &'a Service,
) -> impl Iterator<Item = (Option<&'a PausedPart>, &'a Pause)> {
    let parts = parts.iter().filter(move |(part, _)| part.covers(service));
    let parts = parts.map(|(part, pause)| (Some(part), pause));
    group.map(|pause| (None, pause)).into_iter().chain(parts)
}
