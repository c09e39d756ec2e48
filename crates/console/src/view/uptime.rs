//! Strips with one bar for each UTC day or each probe. A failure is taller as well as red or amber.

use holdfast_present::figures;
use holdfast_wire::pb::v1 as pb;

use super::chart::Tick;
use super::time::{self, DAY_MS};

/// The number of results that agents keep.
const MAX_PROBE_RESULTS: usize = 30;

#[derive(Debug, Clone)]
pub(crate) struct Bars {
    pub bars: Vec<UptimeBar>,
    /// The strip in words.
    pub description: String,
    /// The share of the known time in which clients got an endpoint that was up; empty for probes.
    pub percent: String,
    pub ticks: Vec<Tick>,
}

#[derive(Debug, Clone)]
pub(crate) struct UptimeBar {
    pub class: &'static str,
    /// Of 20.
    pub height: u32,
    /// Its outage in words; empty if it had none.
    pub outage: String,
}

impl Bars {
    /// Draws probe results with the newest on the right; `None` if there are none.
    pub(crate) fn from_probes(results: &[bool]) -> Option<Self> {
        let mut bars =
            vec![UptimeBar::new("absent", 4); MAX_PROBE_RESULTS.saturating_sub(results.len())];
        bars.extend(results.iter().map(|passed| {
            if *passed { UptimeBar::new("up", 12) } else { UptimeBar::new("down", 20) }
        }));
        let passed = results.iter().filter(|passed| **passed).count();
        let description = format!("{passed} of {} passed", results.len());
        (!results.is_empty()).then_some(Self {
            bars,
            description,
            percent: String::new(),
            ticks: Vec::new(),
        })
    }

    /// Draws the last `days` days, including today.
    pub(crate) fn new(uptime: &pb::Uptime, days: u64, now_ms: u64) -> Self {
        let end = (now_ms / DAY_MS + 1) * DAY_MS;
        let start = end.saturating_sub(days * DAY_MS);
        let day = |at: u64| match uptime.days.iter().find(|day| day.day_at_ms == at) {
            Some(lost) => UptimeBar::of(lost),
            None if at + DAY_MS <= uptime.since_ms => UptimeBar::new("absent", 4),
            None => UptimeBar::new("up", 12),
        };
        let shown = uptime.days.iter().filter(|day| day.day_at_ms >= start);
        let down: u64 = shown.map(|day| u64::from(day.down_ms)).sum();
        let known = now_ms.saturating_sub(uptime.since_ms.max(start)).max(down).max(1);
        let percent = figures::percent(1.0 - down as f64 / known as f64);
        Self {
            bars: (start / DAY_MS..end / DAY_MS).map(|number| day(number * DAY_MS)).collect(),
            description: format!("{percent} uptime in the last {days} days"),
            percent,
            ticks: time::ticks(&(start..end)),
        }
    }
}

impl UptimeBar {
    fn new(class: &'static str, height: u32) -> Self {
        Self { class, height, outage: String::new() }
    }

    fn of(lost: &pb::OutageDay) -> Self {
        let parts = [("down", lost.down_ms), ("partly down", lost.partial_ms)].into_iter();
        let parts = parts.filter(|(_, ms)| *ms > 0);
        let parts: Vec<String> =
            parts.map(|(what, ms)| format!("{what} for {}", time::length(ms.into()))).collect();
        let (class, height) = if lost.down_ms > 0 { ("down", 20) } else { ("unknown", 16) };
        Self {
            class,
            height,
            outage: format!("{}: {}", time::date(lost.day_at_ms), parts.join(", ")),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_known_time_counts_and_older_outages_do_not() {
        let lost = |day, down_ms| pb::OutageDay { day_at_ms: day * DAY_MS, down_ms, partial_ms: 0 };
        let uptime = pb::Uptime { since_ms: 8 * DAY_MS, days: vec![lost(9, 1_728_000)] };
        let bars = Bars::new(&uptime, 4, 10 * DAY_MS);
        let classes: Vec<&str> = bars.bars.iter().map(|day| day.class).collect();
        assert_eq!((&classes[..], &*bars.percent), (&["absent", "up", "down", "up"][..], "99%"));
        assert_eq!(bars.bars[2].outage, "1970-01-10: down for 28m48s");
        assert_eq!(Bars::new(&uptime, 4, 20 * DAY_MS).percent, "100%");
    }
}
