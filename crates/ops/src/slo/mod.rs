//! SLOs: availability, remaining error budget and burn rate.
//!
//! ```text
//! verdicts, answers ─▶ history ▶ Levels ─┐                    ┌─▶ figures: availability, budget
//! Command::RecordEvents ───────▶ Events ─┼─▶ LedgerEntry ─▶ Objective ─▶ burn: alerts, next check
//! exclusions, windows ───────▶ Excluded ─┘        │           └─▶ gate: may a change go out?
//!                                                 └─▶ audit log ─▶ replay: reports, and what-if
//! ```
//!
//! Invariants: only [`Objective::record`] changes what was measured, and each of its entries is in
//! the audit log. So a replay gives the same ledger. All that `apply` calls computes with integers.
//! A ledger runs on by itself between entries, so a quiet objective needs no ticks.

mod burn;
pub(crate) mod deploy_gate;
mod endpoint_history;
mod entry;
mod figures;
mod ledger;
mod partial;
pub(crate) mod replay;
#[cfg(test)]
mod tests;
mod text;

pub use burn::{BurnState, Burning};
pub use deploy_gate::{GateDecision, GateFinding, GateRequest, GateVerdict, gate};
pub use endpoint_history::Sight;
pub use endpoint_history::{Fitness, Trail, TrailTurn, Trails};
pub use entry::{EventCount, LedgerEntry, LevelStep, SliceCount};
pub use figures::{Attainment, BudgetFigures};
pub use ledger::Ledger;
pub use partial::{PartialWindow, PartialWindows};
pub use replay::{BurnEpisode, Replayed, replay};
pub use text::percent_text;

pub use crate::resource::{BurnRule, SloTerms};

use alloc::collections::BTreeMap;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::time::Duration;

use holdfast_types::id::ResourceName;
use holdfast_types::shared_map::SharedMap;
use holdfast_types::time::{Timestamp, millis};
use serde::{Deserialize, Serialize};

use crate::alert::Span;
use crate::resource::{BudgetMethod, ExclusionType, Indicator, Percent, ResourceKey, ResourceKind};
use ledger::Amounts;

/// Level of a whole outage, in millionths.
pub const FULL_OUTAGE: u32 = Percent::WHOLE.0;
/// Shortest time without data after which an objective counts as unmeasured.
const PATIENCE: Duration = Duration::from_secs(600);

/// All objectives of a group.
pub type Objectives = SharedMap<ResourceName, Arc<Objective>>;

/// What the state knows of one objective.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Objective {
    /// Terms under which the objective is measured.
    pub terms: SloTerms,
    /// Begin of the measurement.
    pub since: Timestamp,
    /// What was measured.
    pub ledger: Ledger,
    /// End of the last measured time; without meaning while verdicts give a level.
    pub heard_until: Timestamp,
    /// Events of the slices to which programs can still add, by the begin of the slice.
    pub open: BTreeMap<Timestamp, EventCount>,
    /// Times that do not count in the adjusted figures.
    pub excluded: Vec<Excluded>,
    /// State of the alerts.
    pub burning: Burning,
    /// Endpoints that clients got lately.
    pub trails: Trails,
    /// Maintenance windows over some of the service's endpoints.
    pub partial_windows: PartialWindows,
}

/// Times that one exclusion or maintenance window takes out of an objective.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Excluded {
    /// The exclusion or the window.
    pub source: ResourceKey,
    /// Why the times are excluded.
    pub kind: ExclusionType,
    /// `true` if a time was excluded after it had been measured.
    pub retroactive: bool,
    /// The times, in order.
    pub spans: Vec<Span>,
}

impl Objective {
    /// Number of past slices to which programs can still add events.
    pub const OPEN_SLICES: u32 = 60;
    /// Most times of maintenance windows that an objective remembers.
    pub const MOST_MAINTENANCES: usize = 400;

    /// Creates an objective whose measurement begins now, or with the present slice of events.
    pub fn new(terms: SloTerms, at: Timestamp) -> Self {
        let since = if terms.indicator.has_events() { slice_at(&terms, at).from } else { at };
        Self {
            terms,
            since,
            ledger: Ledger::new(since),
            heard_until: since,
            open: BTreeMap::new(),
            excluded: Vec::new(),
            burning: Burning::default(),
            trails: Trails::default(),
            partial_windows: PartialWindows::default(),
        }
    }

    /// Takes over an entry that was made at this time.
    pub fn record(&mut self, at: Timestamp, entry: &LedgerEntry) {
        match entry {
            LedgerEntry::Began(terms) => *self = Self::new(terms.clone(), at),
            LedgerEntry::Changed(terms) => self.terms = terms.clone(),
            LedgerEntry::Levels(steps) => steps.iter().for_each(|step| self.step(*step)),
            LedgerEntry::Events(slices) => {
                slices.iter().for_each(|slice| self.count(slice));
                self.open = self.open.split_off(&self.open_from(at));
            }
            LedgerEntry::Excluded { source, kind, span, retroactive } => {
                match self.excluded.iter_mut().find(|known| known.source == *source) {
                    Some(known) => known.spans.push(*span),
                    None => self.excluded.push(Excluded {
                        source: source.clone(),
                        kind: *kind,
                        retroactive: *retroactive,
                        spans: Vec::from([*span]),
                    }),
                }
            }
            LedgerEntry::Included { source, from } => {
                for known in self.excluded.iter_mut().filter(|known| known.source == *source) {
                    known.spans.retain(|span| span.from < *from);
                    known.spans.iter_mut().for_each(|span| span.until = span.until.min(*from));
                }
                self.excluded.retain(|known| !known.spans.is_empty());
            }
        }
    }

    /// Returns the begin of the first slice that Prometheus was not asked for.
    pub fn unasked(&self) -> Timestamp {
        self.ledger.end()
    }

    /// Returns the slice that holds a time.
    pub fn slice_at(&self, at: Timestamp) -> Span {
        slice_at(&self.terms, at)
    }

    /// Returns the begin of the oldest slice to which programs can add events at this time.
    pub fn open_from(&self, at: Timestamp) -> Timestamp {
        let open = self.terms.slice.0.saturating_mul(Self::OPEN_SLICES);
        self.slice_at(at).from.before(open).max(self.since)
    }

    /// Folds old parts of the ledger, and forgets old maintenance, if the objective is too large.
    pub fn shrink(&mut self, now: Timestamp) {
        let is_window = |one: &Excluded| one.source.kind == ResourceKind::Maintenance;
        let windows = self.excluded.iter().filter(|one| is_window(one));
        if windows.map(|one| one.spans.len()).sum::<usize>() > Self::MOST_MAINTENANCES {
            let windows = self.excluded.iter_mut().filter(|one| is_window(one));
            if let Some(oldest) = windows.min_by_key(|one| one.spans.first().copied()) {
                oldest.spans.drain(..oldest.spans.len().min(1));
            }
            self.excluded.retain(|one| !one.spans.is_empty());
        }
        if self.ledger.is_full() {
            let past = self.merged(Span { from: self.ledger.begin(), until: now });
            let edges: Vec<_> = past.iter().flat_map(|span| [span.from, span.until]).collect();
            let is_pushed = self.terms.indicator == Indicator::Events;
            let settled = if is_pushed { self.open_from(now) } else { now };
            self.ledger.fold(now, settled, &edges);
        }
    }

    fn step(&mut self, step: LevelStep) {
        if self.ledger.set_level(step).is_some() {
            self.heard_until = step.from;
        }
    }

    /// Adds events to their slice, which is then judged again.
    fn count(&mut self, slice: &SliceCount) {
        let span = self.slice_at(slice.at);
        let before = self.open.get(&span.from).copied();
        let Some(count) = slice.count else {
            return self.ledger.add(span, Amounts::default());
        };
        let after = before.unwrap_or_default().and(count, self.terms.slice);
        let before = before.map_or_else(Amounts::default, |count| self.amounts_of(count));
        self.cover_until(span.from);
        self.ledger.add(span, self.amounts_of(after) - before);
        self.heard_until = self.heard_until.max(span.until);
        if self.terms.indicator == Indicator::Events {
            self.open.insert(span.from, after);
        }
    }

    /// Counts the slices since the last report as measured, unless the objective was unmeasured.
    ///
    /// A program reports what it counted since then. So one that reports seldom leaves no gaps,
    /// which would keep the burn rules from firing.
    fn cover_until(&mut self, until: Timestamp) {
        let (from, terms) = (self.heard_until, &self.terms);
        let is_pushed = terms.indicator == Indicator::Events && terms.counts_events();
        let is_in_time = self.unmeasured_from().is_some_and(|unmeasured| until < unmeasured);
        if !is_pushed || !is_in_time || from == self.since || until <= from {
            return;
        }
        let measured = millis(until.since(from));
        self.ledger.add(Span { from, until }, Amounts { measured, ..Amounts::default() });
        let mut begin = from;
        while begin < until {
            self.open.insert(begin, EventCount::default());
            begin = self.slice_at(begin).until;
        }
    }

    /// Returns what a slice with these events counts.
    fn amounts_of(&self, EventCount { bad, total }: EventCount) -> Amounts {
        let (length, full) = (millis(self.terms.slice.0), u128::from(FULL_OUTAGE));
        let idle = Amounts { measured: length, ..Amounts::default() };
        match self.terms.method {
            BudgetMethod::Occurrences => Amounts { total, bad, ..idle },
            BudgetMethod::Timeslices => {
                let allowed = u128::from(total) * u128::from(self.terms.slice_target.rest().0);
                let is_bad = u128::from(bad) * full > allowed;
                Amounts::of_level(length, Some(if is_bad { FULL_OUTAGE } else { 0 }))
            }
            BudgetMethod::RatioTimeslices if total == 0 => idle,
            BudgetMethod::RatioTimeslices => {
                let whole = Amounts::of_level(length, Some(0));
                let bad = (u128::from(whole.total) * u128::from(bad)).div_ceil(total.into());
                let troubled = if bad > 0 { length } else { 0 };
                Amounts { troubled, bad: u64::try_from(bad).unwrap_or(whole.total), ..whole }
            }
        }
    }

    /// Returns the time from which the objective is unmeasured, unless data comes.
    fn unmeasured_from(&self) -> Option<Timestamp> {
        let patience = PATIENCE.max(self.terms.slice.0.saturating_mul(3));
        self.ledger.level().is_none().then(|| self.heard_until + patience)
    }

    /// Returns the time at which windows end now.
    ///
    /// Events come in whole slices and a little late. So their windows end with the newest slice.
    fn horizon(&self, now: Timestamp) -> Timestamp {
        let is_fresh = self.unmeasured_from().is_some_and(|from| now < from);
        if self.terms.indicator.has_events() && is_fresh { self.heard_until } else { now }
    }

    /// Returns the excluded times within a window, in order and apart.
    fn merged(&self, window: Span) -> Vec<Span> {
        let all = self.excluded.iter().flat_map(|one| &one.spans);
        let mut all: Vec<Span> = all.filter_map(|span| overlap(*span, window)).collect();
        all.sort_unstable();
        all.dedup_by(|next, kept| {
            let joins = next.from <= kept.until;
            if joins {
                kept.until = kept.until.max(next.until);
            }
            joins
        });
        all
    }
}

/// Returns the slice that holds a time. Slices are counted from the epoch.
fn slice_at(terms: &SloTerms, at: Timestamp) -> Span {
    let from = Timestamp(at.0 - at.0 % millis(terms.slice.0).max(1));
    Span { from, until: from + terms.slice.0 }
}

/// Returns the time that is in both intervals, if there is any.
fn overlap(one: Span, other: Span) -> Option<Span> {
    let (from, until) = (one.from.max(other.from), one.until.min(other.until));
    (from < until).then_some(Span { from, until })
}

/// Returns the milliseconds of an interval.
fn length(span: Span) -> u64 {
    span.until.0.saturating_sub(span.from.0)
}
