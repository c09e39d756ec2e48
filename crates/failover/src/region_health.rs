//! An endpoint's health as seen from each observer region, across all its probed checks.
//!
//! It is derived from the verdict tallies, without recounting opinions.

use alloc::vec::Vec;

use holdfast_types::id::RegionName;

use crate::observation::ObserverState;
use crate::quorum::{Evidence, Tally};

/// What a region says of an endpoint.
///
/// Of several checks, the last variant counts.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Sight {
    /// The region votes up.
    Up,
    /// No observer of the region is heard on the endpoint.
    Silent,
    /// Its observers are heard, but cannot judge or are tied.
    Abstains,
    /// The region votes down.
    Down,
}

impl Sight {
    /// Name of the sight: `up`, `silent`, `abstains` or `down`.
    pub fn label(self) -> &'static str {
        match self {
            Self::Up => "up",
            Self::Silent => "silent",
            Self::Abstains => "abstains",
            Self::Down => "down",
        }
    }
}

/// The sight of one region, with the count of the check that decides it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RegionSight {
    /// Name of the region.
    pub region: RegionName,
    /// What the region says.
    pub sight: Sight,
    /// Number of configured observers.
    pub observers: u32,
    /// Number of observers that say up.
    pub up: u32,
    /// Number of observers that say down.
    pub down: u32,
}

/// Returns the sight of each region on an endpoint with these checks, ascending by region.
pub fn sights<'a>(checks: impl Iterator<Item = (&'a Tally, &'a [Evidence])>) -> Vec<RegionSight> {
    let mut all: Vec<RegionSight> = Vec::new();
    for (tally, opinions) in checks {
        for one in &tally.regions {
            let is_heard = || opinions.iter().any(|opinion| opinion.region == one.region);
            let sight = match one.vote {
                ObserverState::Up => Sight::Up,
                ObserverState::Down => Sight::Down,
                ObserverState::Unknown if is_heard() => Sight::Abstains,
                ObserverState::Unknown => Sight::Silent,
            };
            let (region, observers) = (one.region.clone(), one.observers);
            let new = RegionSight { region, sight, observers, up: one.up, down: one.down };
            match all.iter_mut().find(|known| known.region == one.region) {
                Some(known) if (known.sight, known.down) < (sight, one.down) => *known = new,
                Some(_) => {}
                None => all.push(new),
            }
        }
    }
    all
}
