//! Tiers: the importance of a service, and the TTL that follows from it.

use core::time::Duration;

use serde::{Deserialize, Serialize};

/// Default short TTL.
///
/// Some resolvers keep every answer for this long.
pub const FLOOR: Duration = Duration::from_secs(5);

/// Importance of a service, from 0 (critical to safety) to 4 (best effort).
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Tier(u8);

impl Tier {
    /// Returns the tier with this number, from 0 to 4.
    pub fn new(number: u8) -> Option<Self> {
        (number <= 4).then_some(Self(number))
    }

    /// Returns the number of the tier.
    pub fn number(self) -> u8 {
        self.0
    }

    /// Returns the TTL of services in this tier that declare none.
    pub fn ttl(self) -> Duration {
        Duration::from_secs(match self.0 {
            0 => 20,
            1 => 30,
            2 => 60,
            _ => 300,
        })
    }
}

/// Returns the TTL of a service that declares none; 30 s without a tier.
pub fn default_ttl(tier: Option<Tier>) -> Duration {
    tier.map_or(Duration::from_secs(30), Tier::ttl)
}

/// Returns the longest time between two drills of a failover; tier 4 needs none.
///
/// A service without a tier counts as one in tier 1.
pub fn drill_cadence(tier: Option<Tier>) -> Option<Duration> {
    let days = [30, 90, 180, 365].get(usize::from(tier.map_or(1, Tier::number))).copied()?;
    Some(Duration::from_secs(days * 86_400))
}
