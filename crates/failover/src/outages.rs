//! Outages: for how long a service failed its clients on each of the last days.
//!
//! Only a change costs anything: the present outage is added up when it ends, or when somebody
//! reads it.

use alloc::collections::BTreeMap;
use alloc::sync::Arc;

use holdfast_types::time::{Timestamp, millis};
use serde::{Deserialize, Serialize};

/// Milliseconds of a day.
const DAY: u64 = 86_400_000;

/// Degree to which a service fails its clients.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Outage {
    /// No endpoint of the answer is down.
    None,
    /// Some endpoints of the answer are down.
    Partial,
    /// Clients get no answer, or only endpoints that are down.
    Major,
}

/// Outages of one day in milliseconds.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct LostTime {
    /// Time of partial outages.
    pub partial: u32,
    /// Time of major outages.
    pub major: u32,
}

/// Outages of a service on the last days.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Outages {
    /// Time from which outages are known.
    pub since: Timestamp,
    /// Present outage.
    pub present: Outage,
    /// Begin of the present outage, or end of the last one.
    pub changed_at: Timestamp,
    /// Outages that ended, by the number of the UTC day since 1970-01-01; days without any are
    /// absent.
    pub days: BTreeMap<u32, LostTime>,
}

impl Outages {
    /// Number of days that are kept, with the present one.
    pub const DAYS: u32 = 90;

    /// Begins to count.
    pub fn new(present: Outage, at: Timestamp) -> Self {
        Self { since: at, present, changed_at: at, days: BTreeMap::new() }
    }

    /// Returns the outages after a change of the present one.
    #[must_use]
    pub fn changed(&self, present: Outage, at: Timestamp) -> Self {
        Self { since: self.since, present, changed_at: at, days: self.until(at) }
    }

    /// Returns the outages after a look at the present one; `None` if it is as known.
    pub fn noted(known: Option<&Arc<Self>>, present: Outage, at: Timestamp) -> Option<Self> {
        match known {
            Some(known) if known.present == present => None,
            Some(known) => Some(known.changed(present, at)),
            None => Some(Self::new(present, at)),
        }
    }

    /// Returns the outages of each day until a time, with the present outage.
    pub fn until(&self, at: Timestamp) -> BTreeMap<u32, LostTime> {
        let last = Self::day_of(at);
        let oldest = last.saturating_sub(Self::DAYS - 1);
        let mut days = self.days.clone();
        days.retain(|day, _| *day >= oldest);
        if self.present == Outage::None {
            return days;
        }
        for day in Self::day_of(self.changed_at).max(oldest)..=last {
            let begins = self.changed_at.max(Self::begin_of(day));
            let ends = at.min(Timestamp(Self::begin_of(day).0 + DAY));
            let lasted = u32::try_from(millis(ends.since(begins))).unwrap_or(u32::MAX);
            if lasted > 0 {
                let lost = days.entry(day).or_default();
                let sum = match self.present {
                    Outage::Major => &mut lost.major,
                    Outage::Partial | Outage::None => &mut lost.partial,
                };
                *sum = sum.saturating_add(lasted);
            }
        }
        days
    }

    /// Returns the number of the UTC day of a time.
    pub fn day_of(at: Timestamp) -> u32 {
        u32::try_from(at.0 / DAY).unwrap_or(u32::MAX)
    }

    /// Returns the first moment of a UTC day.
    pub fn begin_of(day: u32) -> Timestamp {
        Timestamp(u64::from(day) * DAY)
    }
}

#[cfg(test)]
mod tests {
    use alloc::vec::Vec;

    use super::*;

    const HOUR: u64 = 3_600_000;

    fn lost(days: &BTreeMap<u32, LostTime>) -> Vec<(u32, u64, u64)> {
        let hours = |ms: u32| u64::from(ms) / HOUR;
        days.iter().map(|(day, lost)| (*day, hours(lost.partial), hours(lost.major))).collect()
    }

    #[test]
    fn an_outage_over_midnight_counts_on_both_days() {
        let up = Outages::new(Outage::None, Timestamp(0));
        let down = up.changed(Outage::Major, Timestamp(DAY - 2 * HOUR));
        assert_eq!(lost(&down.until(Timestamp(DAY - HOUR))), [(0, 0, 1)]);
        let better = down.changed(Outage::Partial, Timestamp(DAY + 3 * HOUR));
        let over = better.changed(Outage::None, Timestamp(DAY + 4 * HOUR));
        assert_eq!(lost(&over.days), [(0, 0, 2), (1, 1, 3)]);
        assert_eq!(over.until(Timestamp(2 * DAY)), over.days);
    }

    #[test]
    fn only_the_last_days_are_kept() {
        let down = Outages::new(Outage::Major, Timestamp(0));
        let days = down.until(Timestamp(200 * DAY));
        assert_eq!(days.len(), 89, "the last of 90 days has just begun");
        assert_eq!(days.first_key_value().map(|(day, _)| *day), Some(111));
        let over = down.changed(Outage::None, Timestamp(200 * DAY));
        assert_eq!(over.until(Timestamp(290 * DAY)), BTreeMap::new());
    }

    #[test]
    fn no_time_is_too_late() {
        let down = Outages::new(Outage::Major, Timestamp(5));
        assert!(down.until(Timestamp(u64::MAX)).len() <= 90);
        assert!(down.until(Timestamp(0)).is_empty());
    }
}
