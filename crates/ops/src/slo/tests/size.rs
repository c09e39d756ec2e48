//! A year of the busiest objectives stays small, and keeps its totals.

use holdfast_types::stored;

use super::*;

/// Most bytes of an objective.
const MOST_BYTES: usize = 50_000;
const DAYS: u64 = 366;

/// An objective of the state, with the bad amounts of each day outside and inside its maintenance.
struct Year {
    objective: Objective,
    days: Vec<[u64; 2]>,
    largest: usize,
}

impl Year {
    fn new(written: Value) -> Self {
        Self { objective: History::new(written).until(0).objective, days: Vec::new(), largest: 0 }
    }

    /// Records the entry of a minute, which has this bad amount. Each day has an hour of maintenance.
    fn minute(&mut self, minute: u64, entry: &LedgerEntry, bad: u64) {
        let (second, of_day) = (minute * MINUTE, minute % 1440);
        if of_day == 0 {
            self.days.push([0, 0]);
        }
        if of_day == 127 {
            let source = "Maintenance/each-night".parse().expect("it is KIND/NAME");
            let (kind, span) = (ExclusionType::PlannedMaintenance, span(second, second + HOUR));
            let entry = LedgerEntry::Excluded { source, kind, span, retroactive: false };
            self.objective.record(at(second), &entry);
        }
        self.objective.record(at(second + 59), entry);
        if self.objective.ledger.is_full() && minute > (DAYS - 2) * 1440 {
            let bytes = stored::encode(&self.objective, stored::LOGIC_VERSION).bytes;
            self.largest = self.largest.max(bytes.len());
        }
        self.objective.shrink(at(second + 59));
        assert!(!self.objective.ledger.is_full(), "at minute {minute}");
        self.days.last_mut().expect("a day began")[usize::from((127..187).contains(&of_day))] +=
            bad;
    }

    /// Compares the figures with the sums, whose amounts have this unit.
    fn check(&self, unit: f64) {
        assert!((1..=MOST_BYTES).contains(&self.largest), "{} bytes", self.largest);
        let figures = |from: u64, until: u64| {
            self.objective.attainment(span(from * DAY, until * DAY), at(DAYS * DAY))
        };
        for (day, [outside, inside]) in (0..).zip(&self.days) {
            let found = figures(day, day + 1);
            assert_eq!(found.raw.bad, (outside + inside) as f64 / unit, "day {day}");
            if day >= DAYS - 90 {
                assert_eq!(found.adjusted.bad, *outside as f64 / unit, "day {day}");
            }
        }
        let all: u64 = self.days.iter().flatten().sum();
        assert_eq!(figures(0, DAYS).raw.bad, all as f64 / unit);
    }
}

#[test]
#[ignore = "slow; .ci/long runs it"]
fn a_year_of_flapping_fits_and_keeps_the_sum_of_each_day() {
    let (mut year, mut dice) = (Year::new(json!({})), Dice(1));
    // Every third minute, so that the test is quick; in the last days, each minute.
    for minute in 0..DAYS * 1440 {
        let flaps = minute.is_multiple_of(3) || minute > (DAYS - 4) * 1440;
        let (lasting, level) = (1 + dice.below(50_000), 1 + dice.below(1_000_000));
        let from = at(minute * MINUTE);
        let steps = [(from, level as u32), (Timestamp(from.0 + lasting), 0)];
        let steps = steps.iter().filter(|_| flaps);
        let steps = steps.map(|&(from, level)| LevelStep { from, level: Some(level) }).collect();
        year.minute(minute, &LedgerEntry::Levels(steps), if flaps { lasting * level } else { 0 });
    }
    year.check(1e9);
}

#[test]
#[ignore = "slow; .ci/long runs it"]
fn a_year_of_the_most_events_each_minute_fits_and_keeps_the_sum_of_each_day() {
    let (mut year, mut dice) = (Year::new(json!({ "indicator": "events" })), Dice(2));
    let total = EventCount::most_in(year.objective.terms.slice);
    for minute in 0..DAYS * 1440 {
        let bad = dice.below(total);
        let slice = SliceCount { at: at(minute * MINUTE), count: Some(EventCount { bad, total }) };
        year.minute(minute, &LedgerEntry::Events(Vec::from([slice])), bad);
    }
    year.check(1000.0);
}

#[test]
fn folding_leaves_alone_what_is_not_settled() {
    let mut ledger = Ledger::new(at(0));
    let tenth = |number: u64| Timestamp(at(0).0 + number * 100);
    for number in 0..2000_u64 {
        let level = Some(if number.is_multiple_of(2) { FULL_OUTAGE } else { 0 });
        ledger.set_level(LevelStep { from: tenth(number), level });
    }
    ledger.fold(at(200), at(140), &[]);
    let troubled =
        |from| ledger.within(Span { from: tenth(from), until: tenth(from + 1) }).troubled;
    assert_eq!([troubled(1000), troubled(1400), troubled(1401)], [50, 100, 0]);
}
