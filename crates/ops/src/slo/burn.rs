//! Burn rules: when a budget burns so fast that people have to know, and when to look again.
//!
//! ```text
//!          long and short window burn              short window is calm
//!  Quiet ──────────────────────────────▶ Firing ◀──────────────────────▶ Recovering
//!    ▲                                     │ long window is calm             │ for three short windows
//!    └─────────────────────────────────────┴─────────────────────────────────┘
//! ```
//!
//! The hold keeps an outage that comes every few minutes from paging each time. Time without data
//! counts as good in the long window, so a young objective pages no sooner than an old one. A rule
//! keeps its state while less than half of its short window has data.
//!
//! A level runs on without entries. So the rules are tried ahead, in steps that no threshold can
//! lie within, and the first change is the next deadline.

use alloc::vec::Vec;
use core::time::Duration;

use holdfast_types::time::{Timestamp, millis};
use serde::{Deserialize, Serialize};

use super::ledger::Amounts;
use super::{BurnRule, EventCount, FULL_OUTAGE, Objective, length, overlap};
use crate::alert::Span;

/// Number of calm short windows after which an alert ends.
const HELD_FOR: u32 = 3;
/// Most steps by which a rule is tried ahead; the last one is a deadline.
const MOST_STEPS: usize = 64;
/// Shortest later step while an alert is near, in milliseconds.
const FINE_STEP: u64 = 1000;
/// Number of shortest steps in a short window otherwise.
const STEPS_A_WINDOW: u32 = 60;

/// State of one burn rule.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum BurnState {
    /// The rule does not fire.
    #[default]
    Quiet,
    /// Both windows burn.
    Firing,
    /// The rule still fires, but its short window is calm since this time.
    Recovering(Timestamp),
}

impl BurnState {
    /// Returns `true` if the rule fires, also while it recovers.
    pub fn is_firing(self) -> bool {
        self != Self::Quiet
    }
}

/// State of the alerts of an objective.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Burning {
    /// State of each rule, in the order of [`SloTerms::rules`](super::SloTerms::rules).
    pub rules: [BurnState; 4],
    /// `true` if there has been no data for long.
    pub unmeasured: bool,
    /// Time at which any of this may change without an entry.
    pub due: Option<Timestamp>,
}

impl Burning {
    /// Returns `true` if a rule fires that calls for somebody at once.
    pub fn pages(&self) -> bool {
        self.rules[..2].iter().any(|rule| rule.is_firing())
    }

    /// Returns `true` if a rule fires that can wait for working hours.
    pub fn tickets(&self) -> bool {
        self.rules[2..].iter().any(|rule| rule.is_firing())
    }
}

/// What a window has burnt; excluded time counts as good.
pub(super) struct Burnt {
    pub(super) amounts: Amounts,
    /// Bad share of the measured time, in nanoseconds.
    pub(super) downtime: u128,
}

/// How far the windows of a rule are above their thresholds; negative if they are below.
struct Margins {
    /// Nanoseconds of downtime in the long window.
    long: i128,
    /// Nanoseconds of downtime in the short window.
    short: i128,
    /// Milliseconds of bad slices, or thousandths of bad events, in the long window.
    bad: i128,
    /// `true` if half of the short window has data.
    is_covered: bool,
}

/// One rule of an objective.
struct Watch<'a> {
    objective: &'a Objective,
    rule: BurnRule,
    /// Excluded times from the begin of the longest window on.
    excluded: &'a [Span],
}

impl Objective {
    /// Returns the state of the alerts at a time, which follows from the one before.
    pub fn judged(&self, now: Timestamp) -> Burning {
        if !self.terms.alerts {
            return Burning::default();
        }
        let unmeasured_from = self.unmeasured_from();
        let unmeasured = unmeasured_from.is_some_and(|from| from <= now);
        let mut next = Burning { unmeasured, due: None, ..self.burning };
        let mut dues: Vec<Timestamp> = unmeasured_from.into_iter().collect();
        let has_events = self.terms.indicator.has_events();
        if self.ledger.level().is_some() || has_events && !unmeasured {
            let (rules, end) = (self.terms.rules(), self.horizon(now));
            let [.., longest] = rules;
            let ahead = Span { from: end.before(longest.long), until: Timestamp(u64::MAX) };
            let excluded = &self.merged(ahead);
            for (state, rule) in next.rules.iter_mut().zip(rules) {
                let watch = Watch { objective: self, rule, excluded };
                *state = watch.next(*state, &watch.margins(end), now);
                dues.extend(watch.hold_ends(*state));
                dues.extend(watch.next_change(*state, now));
            }
            if self.ledger.level().is_some_and(|level| level > 0) {
                dues.extend(excluded.iter().flat_map(|span| [span.from, span.until]));
            }
        }
        Burning { due: dues.into_iter().filter(|due| *due > now).min(), ..next }
    }

    /// Returns what a window has burnt besides these excluded times.
    pub(super) fn burnt(&self, window: Span, excluded: &[Span]) -> Burnt {
        let mut amounts = self.ledger.within(window);
        for part in excluded.iter().filter_map(|span| overlap(*span, window)) {
            amounts = amounts - Amounts { measured: 0, total: 0, ..self.ledger.within(part) };
        }
        let measured = u128::from(amounts.measured) * u128::from(FULL_OUTAGE);
        let downtime =
            measured.saturating_mul(amounts.bad.into()).checked_div(amounts.total.into());
        Burnt { amounts, downtime: downtime.unwrap_or(0) }
    }
}

impl Watch<'_> {
    /// Measures both windows that end at a time.
    fn margins(&self, until: Timestamp) -> Margins {
        let Objective { terms, since, .. } = self.objective;
        let window = |length: Duration| Span { from: until.before(length).max(*since), until };
        let long = self.objective.burnt(window(self.rule.long), self.excluded);
        let short = self.objective.burnt(window(self.rule.short), self.excluded);
        let (threshold, measured) = (terms.threshold(&self.rule), short.amounts.measured);
        let of_short = threshold.saturating_mul(measured.into()) / self.rule.long.as_millis();
        let (bad, each) = match terms.counts_events() {
            true => (long.amounts.bad, EventCount::ONE),
            false => (long.amounts.troubled, millis(terms.slice.0)),
        };
        let signed = |amount: u128| i128::try_from(amount).unwrap_or(i128::MAX);
        Margins {
            long: signed(long.downtime) - signed(threshold),
            short: signed(short.downtime) - signed(of_short),
            bad: i128::from(bad) - i128::from(each) * i128::from(terms.min_bad),
            is_covered: measured > 0 && measured >= length(window(self.rule.short)).div_ceil(2),
        }
    }

    fn next(&self, state: BurnState, margins: &Margins, now: Timestamp) -> BurnState {
        let is_over = self.hold_ends(state).is_some_and(|end| end <= now);
        match state {
            _ if !margins.is_covered => state,
            _ if margins.long < 0 => BurnState::Quiet,
            BurnState::Quiet if margins.short < 0 || margins.bad < 0 => state,
            _ if margins.short >= 0 => BurnState::Firing,
            BurnState::Firing => BurnState::Recovering(now),
            _ if is_over => BurnState::Quiet,
            _ => state,
        }
    }

    fn hold_ends(&self, state: BurnState) -> Option<Timestamp> {
        match state {
            BurnState::Recovering(since) => Some(since + self.rule.short * HELD_FOR),
            BurnState::Quiet | BurnState::Firing => None,
        }
    }

    /// Returns when the state changes if the level stays, or a time up to which it does not.
    fn next_change(&self, state: BurnState, now: Timestamp) -> Option<Timestamp> {
        let level = self.objective.ledger.level()?;
        let is_excluded = self.excluded.iter().any(|span| (span.from..span.until).contains(&now));
        let level = if is_excluded { 0 } else { level };
        let breaches = u128::from(level) * self.rule.long.as_millis()
            >= self.objective.terms.threshold(&self.rule);
        let coarse = millis(self.rule.short / STEPS_A_WINDOW);
        let shortest = if state == BurnState::Quiet && breaches { FINE_STEP } else { coarse };
        let (mut at, mut margins) = (now, self.margins(now));
        for step in 0..MOST_STEPS {
            let is_exact = step == 0 && (margins.is_covered || margins.long < 0);
            let least = if is_exact { 1 } else { shortest };
            at = at + Duration::from_millis(unchanged_for(state, &margins, level)?.max(least));
            margins = self.margins(at);
            if self.next(state, &margins, at) != state {
                break;
            }
        }
        Some(at)
    }
}

/// Returns the milliseconds in which no threshold is crossed at a level; `None` if none ever is.
///
/// A window gains downtime at most at the level, and loses it at most at the rest to a full outage.
fn unchanged_for(state: BurnState, margins: &Margins, level: u32) -> Option<u64> {
    let time = |margin: i128, rate: u32| match u128::try_from(margin) {
        Ok(0) | Err(_) => Some(0),
        Ok(_) if rate == 0 => None,
        Ok(margin) => Some(u64::try_from(margin.div_ceil(rate.into())).unwrap_or(u64::MAX)),
    };
    let gains = |margin: i128| time(-margin, level);
    let loses = |margin: i128| time(margin.saturating_add(1), FULL_OUTAGE.saturating_sub(level));
    let sooner = |one: Option<u64>, other: Option<u64>| one.into_iter().chain(other).min();
    match state {
        BurnState::Quiet => {
            let slices = time(-margins.bad, level.min(1))?;
            Some(gains(margins.long)?.max(gains(margins.short)?).max(slices))
        }
        BurnState::Firing => sooner(loses(margins.long), loses(margins.short)),
        // The hold may be over, and wait only for data.
        BurnState::Recovering(_) if !margins.is_covered => Some(0),
        BurnState::Recovering(_) => sooner(loses(margins.long), gains(margins.short)),
    }
}
