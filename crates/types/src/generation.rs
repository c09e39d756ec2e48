//! Generation of a group: 0 until it is recovered by force, then the time of its last recovery.
//!
//! Two operators may recover two survivors that do not hear each other. Then both groups have
//! different generations, and when they meet, the one that was recovered later continues.

use core::fmt;

use crate::id::AgentId;
use crate::time::Timestamp;

/// Number of survivors whose ids have distinct last digits.
const SURVIVORS: u64 = 1000;

/// Generation of a group, shown as `0` or as the time of the recovery.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Generation(pub u64);

impl Generation {
    /// Returns the generation of a recovery by this survivor, which is above the former one
    /// whatever the clock says.
    ///
    /// Its last digits are the survivor's, so two recoveries never have the same generation.
    #[must_use]
    pub fn after(former: u64, now: Timestamp, survivor: AgentId) -> Self {
        let least = now.0.max(former + 1);
        let own = least - least % SURVIVORS + survivor.0 % SURVIVORS;
        Self(if own < least { own + SURVIVORS } else { own })
    }
}

impl fmt::Display for Generation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.0 {
            0 => f.write_str("0"),
            moment => Timestamp(moment).fmt(f),
        }
    }
}

#[cfg(test)]
mod tests {
    use alloc::string::ToString as _;

    use super::*;

    #[test]
    fn a_recovery_is_above_all_before_it_and_known_by_its_moment() {
        let first = Generation::after(0, Timestamp(1_700_000_000_123), AgentId(200));
        assert_eq!(first.to_string(), "2023-11-14T22:13:20.200Z");
        let next = |survivor| Generation::after(first.0, Timestamp(5), AgentId(survivor));
        for survivor in [1, 200, 201, 1200] {
            assert!(next(survivor) > first, "the clock was put back");
        }
        assert_ne!(next(1), next(2), "nobody knows of the other one");
        assert_eq!(Generation(0).to_string(), "0");
    }
}
