//! Helpers for the tests of objectives: histories that are written entry by entry.

mod burn;
mod figures;
mod gate;
mod size;

use holdfast_types::spec::fixtures::Dice;
use serde_json::{Value, json};

use super::*;
use crate::resource::Slo;

const MINUTE: u64 = 60;
const HOUR: u64 = 3600;
const DAY: u64 = 86_400;

/// Returns the time so many seconds after the begin of 2028, which is a leap year.
fn at(seconds: u64) -> Timestamp {
    Timestamp(1_830_297_600_000 + seconds * 1000)
}

fn span(from: u64, until: u64) -> Span {
    Span { from: at(from), until: at(until) }
}

#[track_caller]
fn assert_near(found: impl Into<Option<f64>>, expected: f64) {
    let found = found.into().expect("there is a figure");
    assert!((found - expected).abs() < 1e-9, "{found} is not {expected}");
}

/// Entries of an objective, which begins at second 0.
struct History {
    slo: Slo,
    entries: Vec<(Timestamp, LedgerEntry)>,
}

impl History {
    /// Begins an objective of 99.9 % over 30 days, with these keys changed.
    fn new(changed: Value) -> Self {
        let mut written = json!({ "service": "shop", "target": 99.9, "windows": ["30d"] });
        for (key, value) in changed.as_object().expect("it has keys") {
            written[key] = value.clone();
        }
        let slo: Slo = serde_json::from_value(written).expect("it can be read");
        let terms = SloTerms::of(&slo, None).expect("it has a target");
        Self { slo, entries: Vec::from([(at(0), LedgerEntry::Began(terms))]) }
    }

    /// Begins an objective whose service is up.
    fn up(changed: Value) -> Self {
        Self::new(changed).level(0, Some(0))
    }

    fn enter(mut self, second: u64, entry: LedgerEntry) -> Self {
        self.entries.push((at(second), entry));
        self
    }

    fn level(self, second: u64, level: Option<u32>) -> Self {
        self.enter(second, LedgerEntry::Levels(Vec::from([LevelStep { from: at(second), level }])))
    }

    fn outage(self, from: u64, lasting: u64) -> Self {
        self.level(from, Some(FULL_OUTAGE)).level(from + lasting, Some(0))
    }

    fn events(self, second: u64, bad: u64, total: u64) -> Self {
        let count = Some(EventCount { bad: bad * 1000, total: total * 1000 });
        self.enter(second, LedgerEntry::Events(Vec::from([SliceCount { at: at(second), count }])))
    }

    fn exclude(self, second: u64, name: &str, span: Span) -> Self {
        let source = name.parse().expect("it is KIND/NAME");
        let kind = ExclusionType::PlannedMaintenance;
        self.enter(second, LedgerEntry::Excluded { source, kind, span, retroactive: false })
    }

    fn until(&self, second: u64) -> Replayed {
        let entries = self.entries.iter().map(|(at, entry)| (*at, entry));
        replay(entries, |_| {}, at(second)).expect("it began")
    }

    /// Returns the figures of the 30 days before a second.
    fn current(&self, second: u64) -> Attainment {
        self.until(second).objective.current(at(second))
    }
}

#[test]
fn a_program_that_reports_every_fifth_slice_is_measured_all_the_time_and_pages() {
    let begun = History::new(json!({ "indicator": "events", "slice": "1m" }));
    let life = (0..4).fold(begun, |life, report| life.events(300 * report, 1000, 1000));
    let late = SliceCount { at: at(700), count: Some(EventCount { bad: 0, total: 1000 }) };
    let objective = life.enter(910, LedgerEntry::Events(Vec::from([late]))).until(960).objective;
    assert_eq!(objective.ledger.within(span(0, 960)).measured, 960_000, "each slice counts once");
    assert!(objective.burning.pages());
}
