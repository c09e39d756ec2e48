//! Ledger: running sums of what an objective measured, at the times at which their slope changes.
//!
//! The amounts of an interval are the difference of two sums. Between two marks the sums grow
//! evenly, and behind the last one by the present level. Sums wrap, so only differences have a
//! meaning.
//!
//! A ledger is exact until it has [`Ledger::MOST_MARKS`]. Then its oldest parts are folded: marks
//! give way to fewer ones on a grid. The sums at these stay exact. So only an interval that ends
//! within a folded cell is off, by less than the amounts of that cell.

use alloc::vec::Vec;
use core::ops::{Add, Sub};

use holdfast_types::time::Timestamp;
use serde::{Deserialize, Serialize};

use super::{FULL_OUTAGE, LevelStep, length, overlap};
use crate::alert::Span;

const MINUTE: u64 = 60_000;
const HOUR: u64 = 60 * MINUTE;
const DAY: u64 = 24 * HOUR;
/// Age beyond which a full ledger forgets.
const KEPT: u64 = 380 * DAY;
/// Least age and width of the cells of each grid, the oldest first; about 1,100 cells in all.
///
/// Each width is a multiple of the next, so that folding again keeps the sums exact.
const GRIDS: [(u64, u64); 6] = [
    (32 * DAY, DAY),
    (74 * HOUR, 2 * HOUR),
    (7 * HOUR, 30 * MINUTE),
    (70 * MINUTE, 5 * MINUTE),
    (10 * MINUTE, MINUTE),
    (0, 5000),
];
/// Number of marks at which folding stops.
const FOLDED_ENOUGH: usize = 1350;
/// Most edges of exclusions at which folding keeps the sums exact.
const MOST_EDGES: usize = 200;

/// What was measured in some time.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) struct Amounts {
    /// Milliseconds with data.
    pub(super) measured: u64,
    /// Milliseconds in which anything was bad.
    pub(super) troubled: u64,
    /// Nanoseconds that count, or thousandths of events.
    pub(super) total: u64,
    /// The bad part of `total`.
    pub(super) bad: u64,
}

impl Amounts {
    /// Returns the amounts of so many milliseconds at one level.
    pub(super) fn of_level(length: u64, level: Option<u32>) -> Self {
        let Some(level) = level else { return Self::default() };
        Self {
            measured: length,
            troubled: if level > 0 { length } else { 0 },
            total: length.wrapping_mul(FULL_OUTAGE.into()),
            bad: length.wrapping_mul(level.into()),
        }
    }

    fn with(self, other: Self, join: impl Fn(u64, u64) -> u64) -> Self {
        Self {
            measured: join(self.measured, other.measured),
            troubled: join(self.troubled, other.troubled),
            total: join(self.total, other.total),
            bad: join(self.bad, other.bad),
        }
    }
}

impl Add for Amounts {
    type Output = Self;
    fn add(self, other: Self) -> Self {
        self.with(other, u64::wrapping_add)
    }
}

impl Sub for Amounts {
    type Output = Self;
    fn sub(self, other: Self) -> Self {
        self.with(other, u64::wrapping_sub)
    }
}

/// The sums up to a time.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
struct Mark {
    at: Timestamp,
    sums: Amounts,
}

/// Differences between marks, and the present level.
type Rows = (Vec<[u64; 5]>, Option<u32>);

/// What an objective measured over time.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "Rows", into = "Rows")]
pub struct Ledger {
    /// Ascending by time.
    marks: Vec<Mark>,
    /// Level since the last mark.
    level: Option<u32>,
}

impl From<Ledger> for Rows {
    fn from(ledger: Ledger) -> Self {
        (ledger.rows().collect(), ledger.level)
    }
}

impl From<Rows> for Ledger {
    fn from((rows, level): Rows) -> Self {
        let mut last = Mark::default();
        let mark = |[length, measured, troubled, total, bad]: [u64; 5]| {
            last.at.0 = last.at.0.wrapping_add(length);
            last.sums = last.sums + Amounts { measured, troubled, total, bad };
            last
        };
        Self { marks: rows.into_iter().map(mark).collect(), level }
    }
}

impl Ledger {
    /// Most marks of a ledger in the state.
    pub const MOST_MARKS: usize = 1500;

    pub(super) fn new(at: Timestamp) -> Self {
        Self { marks: Vec::from([Mark { at, sums: Amounts::default() }]), level: None }
    }

    /// Returns the stored form: each mark as its difference to the one before.
    ///
    /// A row has the time that passed, the measured and the troubled time, the total, and the bad.
    pub fn rows(&self) -> impl Iterator<Item = [u64; 5]> {
        let before = [Mark::default()].into_iter().chain(self.marks.iter().copied());
        self.marks.iter().zip(before).map(|(mark, before)| {
            let Amounts { measured, troubled, total, bad } = mark.sums - before.sums;
            [mark.at.0.wrapping_sub(before.at.0), measured, troubled, total, bad]
        })
    }

    /// Returns the present level of outage in millionths; `None` without a verdict, and for events.
    pub fn level(&self) -> Option<u32> {
        self.level
    }

    /// Returns the earliest time that the ledger knows.
    pub fn begin(&self) -> Timestamp {
        self.marks.first().map(|mark| mark.at).unwrap_or_default()
    }

    /// Returns the time of the last mark.
    pub(super) fn end(&self) -> Timestamp {
        self.marks.last().map(|mark| mark.at).unwrap_or_default()
    }

    pub(super) fn is_full(&self) -> bool {
        self.marks.len() > Self::MOST_MARKS
    }

    /// Returns what was measured in an interval.
    pub(super) fn within(&self, span: Span) -> Amounts {
        self.sums(span.until.max(span.from)) - self.sums(span.from)
    }

    fn sums(&self, at: Timestamp) -> Amounts {
        let (passed, ahead) = self.marks.split_at(self.marks.partition_point(|mark| mark.at <= at));
        match (passed.last(), ahead.first()) {
            (Some(last), Some(next)) => {
                let (part, whole) = (at.0.saturating_sub(last.at.0), next.at.0 - last.at.0);
                let share = |sum: u64, grown: u64| {
                    let share = u128::from(grown) * u128::from(part) / u128::from(whole.max(1));
                    sum.wrapping_add(u64::try_from(share).unwrap_or(grown))
                };
                last.sums.with(next.sums - last.sums, share)
            }
            (Some(last), None) => last.sums + Amounts::of_level(at.0 - last.at.0, self.level),
            (None, first) => first.map(|mark| mark.sums).unwrap_or_default(),
        }
    }

    /// Returns the parts of an interval between its marks, each with its amounts.
    pub(super) fn stretches(&self, span: Span) -> Vec<(Span, Amounts)> {
        let after = &self.marks[self.marks.partition_point(|mark| mark.at <= span.from)..];
        let inner = after.iter().map(|mark| mark.at).take_while(|at| *at < span.until);
        let times: Vec<_> = [span.from].into_iter().chain(inner).chain([span.until]).collect();
        let parts = times.windows(2).map(|pair| Span { from: pair[0], until: pair[1] });
        parts.filter_map(|part| overlap(part, span)).map(|part| (part, self.within(part))).collect()
    }

    /// Returns the levels from a time on; a folded cell has the mean of its levels.
    pub fn steps_from(&self, from: Timestamp) -> Vec<LevelStep> {
        let step = |(span, amounts): (Span, Amounts)| {
            let level = u32::try_from(amounts.bad / length(span)).unwrap_or(FULL_OUTAGE);
            LevelStep { from: span.from, level: (amounts.measured > 0).then_some(level) }
        };
        let closed = self.stretches(Span { from, until: self.end() });
        let mut steps: Vec<LevelStep> = closed.into_iter().map(step).collect();
        steps.push(LevelStep { from: self.end().max(from), level: self.level });
        steps.dedup_by_key(|step| step.level);
        steps
    }

    /// Replaces all from a time on by one level. Returns the level before, if there was one.
    pub(super) fn set_level(&mut self, LevelStep { from, level }: LevelStep) -> Option<u32> {
        let at = from.max(self.begin());
        let place = self.mark(at);
        self.marks.truncate(place + 1);
        core::mem::replace(&mut self.level, level.map(|level| level.min(FULL_OUTAGE)))
    }

    /// Adds amounts to an interval that has no mark inside.
    pub(super) fn add(&mut self, span: Span, amounts: Amounts) {
        self.mark(span.from);
        let place = self.mark(span.until);
        self.marks[place..].iter_mut().for_each(|mark| mark.sums = mark.sums + amounts);
    }

    /// Makes sure that there is a mark at a time, and returns its place.
    fn mark(&mut self, at: Timestamp) -> usize {
        self.marks.binary_search_by_key(&at, |mark| mark.at).unwrap_or_else(|place| {
            self.marks.insert(place, Mark { at, sums: self.sums(at) });
            place
        })
    }

    /// Folds the oldest parts until the ledger has room again.
    ///
    /// Nothing after `settled` is folded. The sums at the last `edges` stay exact.
    pub(super) fn fold(&mut self, now: Timestamp, settled: Timestamp, edges: &[Timestamp]) {
        let edges = &edges[edges.len().saturating_sub(MOST_EDGES)..];
        let on_grid = |at: u64, width: u64| Timestamp(at - at % width);
        let mut from = on_grid(now.0.saturating_sub(KEPT), DAY).max(self.begin());
        let forgotten = self.mark(from);
        self.marks.drain(..forgotten);
        for (age, width) in GRIDS {
            let until = on_grid(now.0.saturating_sub(age).min(settled.0), width).min(self.end());
            if from < until && self.marks.len() > FOLDED_ENOUGH {
                self.fold_part(Span { from, until }, width, edges);
                from = until;
            }
        }
    }

    /// Replaces the marks within an interval by the borders of their cells, if those are fewer.
    fn fold_part(&mut self, part: Span, width: u64, edges: &[Timestamp]) {
        let first = self.marks.partition_point(|mark| mark.at <= part.from);
        let behind = self.marks.partition_point(|mark| mark.at <= part.until);
        let borders = self.marks[first..behind].iter().flat_map(|mark| {
            let before = mark.at.0 - mark.at.0 % width;
            [before, if before == mark.at.0 { before } else { before.saturating_add(width) }]
        });
        let borders = borders.map(|at| Timestamp(at).clamp(part.from, part.until));
        let edges = edges.iter().copied().filter(|at| (part.from..part.until).contains(at));
        let mut times: Vec<Timestamp> = borders.chain(edges).collect();
        times.sort_unstable();
        times.dedup();
        let kept = first.checked_sub(1).map(|place| self.marks[place].at);
        times.retain(|at| Some(*at) != kept);
        if times.len() < behind - first {
            let marks: Vec<_> =
                times.into_iter().map(|at| Mark { at, sums: self.sums(at) }).collect();
            self.marks.splice(first..behind, marks);
        }
    }
}
