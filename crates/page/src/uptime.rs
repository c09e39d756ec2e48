//! Uptime: the share of the known time in which a component worked.
//!
//! A partial outage counts three tenths, as at Statuspage.

use std::time::Duration;

use holdfast_types::time::millis;

use crate::model::PublicDay;

/// Uptime in hundredths of a percent, rounded down. So only a faultless time has 100 %.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Uptime(pub(crate) u64);

impl Uptime {
    /// Returns the uptime over these days; `None` if nothing is known of them.
    pub(crate) fn of<'a>(days: impl Iterator<Item = &'a PublicDay>) -> Option<Self> {
        let (mut known, mut lost) = (0_u64, 0_u64);
        for day in days {
            known += 10 * millis(day.known);
            lost += 10 * millis(day.down) + 3 * millis(day.partial);
        }
        (known > 0).then(|| Self(10_000 * known.saturating_sub(lost) / known))
    }
}

impl std::fmt::Display for Uptime {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{}.{:02}%", self.0 / 100, self.0 % 100)
    }
}

/// Returns a duration in words, in whole minutes and at least one.
pub(crate) fn in_minutes(duration: Duration) -> String {
    let minutes = millis(duration).div_ceil(60_000).max(1);
    match (minutes / 60, minutes % 60) {
        (0, minutes) => format!("{minutes} min"),
        (hours, 0) => format!("{hours} h"),
        (hours, minutes) => format!("{hours} h {minutes} min"),
    }
}
