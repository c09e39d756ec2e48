//! The schedule of declared windows, as UTC intervals.
//!
//! ```text
//! Maintenance, Freeze ─▶ the leader ─▶ Command::RecordPlan ─▶ Plan ─▶ what is in force now
//! ```
//!
//! Agents of different releases have different rules of time zones. So `apply` reads only plans,
//! and the leader renews them in time.

use alloc::format;
use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec::Vec;

use holdfast_ops::alert::Span;
use holdfast_ops::resource::ResourceKey;
use holdfast_types::shared_map::SharedMap;
use holdfast_types::spec::{SpecError, spec_error};
use holdfast_types::time::Timestamp;
use serde::{Deserialize, Serialize};

/// Planned times of a window or freeze.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Plan {
    /// Revision of the declaration that was planned.
    pub declared: u64,
    /// Release of the time-zone rules, such as `2026c`.
    pub rules: String,
    /// Time until which the plan is complete.
    pub until: Timestamp,
    /// Times of the window, in order and apart; the first ones may be over.
    pub spans: Vec<Span>,
}

/// Plans of all declared windows and freezes.
pub type Plans = SharedMap<ResourceKey, Arc<Plan>>;

impl Plan {
    /// Most times in a plan.
    pub const MOST: usize = 200;
    /// Longest name of a release of time-zone rules, in bytes.
    const LONGEST_RULES: usize = 100;

    /// Checks that the times are in order, apart and not too many. Errors: the invalid field.
    pub fn validate(&self) -> Result<(), SpecError> {
        let is_apart = self.spans.is_sorted_by(|one, next| one.until <= next.from);
        if !is_apart || self.spans.iter().any(|span| span.from >= span.until) {
            return Err(spec_error("spans", "each time ends before the next one begins"));
        }
        if self.spans.len() > Self::MOST || self.rules.len() > Self::LONGEST_RULES {
            return Err(spec_error("spans", format!("at most {} times are allowed", Self::MOST)));
        }
        Ok(())
    }
}

/// Returns the time of a plan that is under way at a moment, if there is one.
pub fn under_way(spans: &[Span], at: Timestamp) -> Option<Span> {
    let next = spans.get(spans.partition_point(|span| span.until <= at))?;
    (next.from <= at).then_some(*next)
}

/// Returns the next begin or end after a moment.
pub(crate) fn next_turn(spans: &[Span], at: Timestamp) -> Option<Timestamp> {
    spans.iter().flat_map(|span| [span.from, span.until]).find(|turn| *turn > at)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn span(from: u64, until: u64) -> Span {
        Span { from: Timestamp(from), until: Timestamp(until) }
    }

    #[test]
    fn a_window_is_under_way_from_its_begin_until_before_its_end() {
        let spans = [span(10, 20), span(20, 30), span(40, 50)];
        for (at, expected, next) in [
            (9, None, Some(10)),
            (10, Some(0), Some(20)),
            (20, Some(1), Some(30)),
            (30, None, Some(40)),
            (49, Some(2), Some(50)),
            (50, None, None),
        ] {
            let at = Timestamp(at);
            assert_eq!(under_way(&spans, at), expected.map(|place: usize| spans[place]), "{at}");
            assert_eq!(next_turn(&spans, at), next.map(Timestamp), "{at}");
        }
    }

    #[test]
    fn a_plan_has_no_times_that_overlap_or_never_end() {
        let validate = |spans: &[Span]| {
            let (rules, until) = (String::new(), Timestamp(0));
            Plan { declared: 1, rules, until, spans: spans.into() }.validate().is_ok()
        };
        assert!(validate(&[span(1, 2), span(2, 3)]));
        for wrong in [&[span(1, 3), span(2, 4)][..], &[span(3, 4), span(1, 2)], &[span(2, 2)]] {
            assert!(!validate(wrong), "{wrong:?}");
        }
        let many = |count: u64| (0..count).map(|at| span(2 * at, 2 * at + 1)).collect::<Vec<_>>();
        assert!(validate(&many(200)) && !validate(&many(201)));
    }
}
