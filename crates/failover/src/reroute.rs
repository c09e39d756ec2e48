//! Rerouting: gives the clients of a region other endpoints, if it alone cannot reach theirs.
//!
//! ```text
//! sights ─▶ blind spot: Rising ─after─▶ Blind ◀──▶ Healing ─hold_down─▶ gone
//!                                         └──────────┴─▶ selection, orders ─brakes─▶ route of the region
//! ```
//!
//! A blind spot is to a route what a verdict is to a selection: it follows the observers, whatever
//! the brakes say. A route lies over the selection, which stays the answer of all other clients.
//!
//! Invariants: silence begins no blind spot and ends none. A route is never empty; without a better
//! endpoint there is none. A new route has an endpoint that its region sees up.

mod route;

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;
use core::time::Duration;

use holdfast_types::id::{EndpointName, RegionName};
use holdfast_types::logic_version::FAMILY_ROUTES;
use holdfast_types::sparse::Empty;
use holdfast_types::spec::AddressFamily;
use holdfast_types::time::Timestamp;
use serde::{Deserialize, Serialize};

use crate::decision::{BlockReason, Selection, Served};
use crate::host_names::Hosts;
use crate::region_health::{RegionSight, Sight};
pub use route::{RouteChoice, Router};

/// Fewest observers of a region that must see an endpoint down.
pub const FEWEST_OBSERVERS: u32 = 2;

/// Replicated state of a service's rerouting; empty while every region reaches every endpoint.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Rerouting {
    /// Endpoints that one region alone cannot reach.
    pub spots: Vec<BlindSpot>,
    /// Endpoints that the clients of a region get in place of the selection; at least one each.
    pub routes: BTreeMap<RegionName, Vec<Served>>,
    /// Brake that holds a change of a region's route back.
    pub held: BTreeMap<RegionName, BlockReason>,
}

/// An endpoint that is up, and that one region alone cannot reach.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct BlindSpot {
    /// Name of the region.
    pub region: RegionName,
    /// Name of the endpoint.
    pub endpoint: EndpointName,
    /// Phase of the blind spot.
    pub phase: SpotPhase,
    /// Time at which the phase began.
    pub since: Timestamp,
}

/// Phase of a blind spot.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum SpotPhase {
    /// It has not lasted for `reroute.after` yet, and has no effect.
    Rising,
    /// The region's clients should get another endpoint.
    Blind,
    /// The region sees the endpoint up again, but not yet for the hold-down.
    Healing,
}

/// What the observers say of one region and one endpoint.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Reachability {
    /// The region alone cannot reach the endpoint.
    AloneBlind,
    /// The region sees the endpoint up.
    Reached,
    /// Neither is known.
    Unsure,
}

impl Reachability {
    /// Reads the sights on an endpoint, which `is_up` by a fresh verdict.
    ///
    /// `None` means that the region has no observers.
    pub fn of(region: &RegionName, sights: &[RegionSight], is_up: bool) -> Option<Self> {
        let own = sights.iter().find(|one| one.region == *region)?;
        let others_say =
            |sight| sights.iter().any(|one| one.region != *region && one.sight == sight);
        let is_alone = is_up && others_say(Sight::Up) && !others_say(Sight::Down);
        Some(match own.sight {
            Sight::Up => Self::Reached,
            Sight::Down if is_alone && own.down >= FEWEST_OBSERVERS => Self::AloneBlind,
            Sight::Down | Sight::Abstains | Sight::Silent => Self::Unsure,
        })
    }
}

/// Times for which a blind spot rises, and heals.
#[derive(Debug, Clone, Copy)]
pub struct SpotTimes {
    /// Time before a blind spot takes effect.
    pub after: Duration,
    /// Time for which the endpoint must be reachable again before the blind spot ends.
    pub hold_down: Duration,
}

impl SpotTimes {
    /// Returns the time at which a phase ends by itself, if it does.
    pub fn end_of(self, (phase, since): (SpotPhase, Timestamp)) -> Option<Timestamp> {
        match phase {
            SpotPhase::Rising => Some(since + self.after),
            SpotPhase::Blind => None,
            SpotPhase::Healing => Some(since + self.hold_down),
        }
    }

    /// Returns the phase that follows, with its begin; `None` stands for no blind spot.
    pub fn next(
        self,
        before: Option<(SpotPhase, Timestamp)>,
        now: Reachability,
        at: Timestamp,
    ) -> Option<(SpotPhase, Timestamp)> {
        use Reachability::{AloneBlind, Reached, Unsure};
        use SpotPhase::{Blind, Healing, Rising};
        let present = match (before, now) {
            (None | Some((Rising, _)), Reached | Unsure) => return None,
            (None, AloneBlind) => (Rising, at),
            (Some((Blind, _)), Reached) => (Healing, at),
            (Some((Healing, _)), AloneBlind | Unsure) => (Blind, at),
            (Some(stays), _) => stays,
        };
        match (present.0, self.end_of(present).is_some_and(|end| end <= at)) {
            (Rising, true) => Some((Blind, at)),
            (Healing, true) => None,
            _ => Some(present),
        }
    }
}

impl Empty for Rerouting {
    const EMPTY: &'static Self =
        &Self { spots: Vec::new(), routes: BTreeMap::new(), held: BTreeMap::new() };
}

impl Rerouting {
    /// Returns the blind spot of a region on an endpoint.
    pub fn spot(&self, region: &RegionName, endpoint: &EndpointName) -> Option<&BlindSpot> {
        self.spots.iter().find(|spot| spot.region == *region && spot.endpoint == *endpoint)
    }

    /// Returns the endpoints that a region's clients get.
    ///
    /// That is its route, with the usual answer for each address family that the route lacks.
    pub fn answer_for<'a>(
        &'a self,
        region: &RegionName,
        selection: &'a Selection,
        hosts: &'a Hosts,
    ) -> BTreeSet<&'a EndpointName> {
        let Some(route) = self.routes.get(region) else {
            return selection.served.iter().map(|it| &it.endpoint).collect();
        };
        let missing = AddressFamily::ALL
            .into_iter()
            .filter(|family| !route.iter().any(|it| hosts.has(&it.address, *family)));
        let usual = missing.flat_map(|family| selection.served_to(family, hosts));
        route.iter().chain(usual).map(|it| &it.endpoint).collect()
    }

    /// Returns the regions whose clients get other endpoints than the usual ones.
    pub fn rerouted_regions<'a>(
        &'a self,
        selection: &'a Selection,
        hosts: &'a Hosts,
    ) -> impl Iterator<Item = &'a RegionName> {
        self.routes.keys().filter(|region| {
            let usual = selection.served.iter().map(|it| &it.endpoint).collect();
            self.answer_for(region, selection, hosts) != usual
        })
    }
}

/// Returns `true` if a selection answers an address family separately, and a route does not.
///
/// That is so if the route has other endpoints for that family, or only that family's endpoints.
pub fn replaces_separate_family(
    route: &[Served],
    selection: &Selection,
    hosts: &Hosts,
    logic_version: u32,
) -> bool {
    let Some(separate) = &selection.family else { return false };
    let mut others =
        route.iter().filter(|it| !separate.endpoints.contains(&it.endpoint)).peekable();
    logic_version >= FAMILY_ROUTES
        && !separate.endpoints.is_empty()
        && (others.peek().is_none() || others.any(|it| hosts.has(&it.address, separate.family)))
}
