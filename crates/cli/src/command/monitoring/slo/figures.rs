//! The figures of objectives as people read them.
//!
//! A share is cut off and never rounded up, so 100% means that nothing was bad.

use holdfast_ops::slo::percent_text;
use holdfast_wire::pb::v1 as pb;

use crate::humanize;
use crate::output::{Cell, Tone};

/// A share of 1 in percent, to three decimals at most: `99.95%`.
pub(crate) fn percent(share: f64) -> String {
    format!("{}%", percent_text(share, 3).trim_end_matches('0').trim_end_matches('.'))
}

/// A share that is absent without data.
pub(crate) fn share(share: Option<f64>) -> String {
    share.map_or_else(|| "no data".to_owned(), percent)
}

/// A burn rate: `14.4x`.
pub(crate) fn burn(rate: Option<f64>) -> String {
    rate.map_or_else(|| "-".to_owned(), |rate| format!("{}x", (rate * 100.0).round() / 100.0))
}

/// Seconds or events of a budget.
pub(super) fn amount(amount: f64, are_events: bool) -> String {
    match are_events {
        true => format!("{amount:.0} events"),
        false => humanize::duration((amount * 1000.0).round() as u64),
    }
}

/// The condition of an objective, toned.
pub(super) fn condition_cell(condition: i32) -> Cell {
    let tone = match pb::SloCondition::try_from(condition) {
        Ok(pb::SloCondition::Healthy) => Tone::Good,
        Ok(pb::SloCondition::Exhausted | pb::SloCondition::Burning) => Tone::Bad,
        _ => Tone::Warn,
    };
    Cell::toned(humanize::slo_condition(condition).to_ascii_uppercase(), tone)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_share_is_never_rounded_up() {
        for (share, expected) in [
            (1.0, "100%"),
            (1.0 - 1e-15, "99.999%"),
            (0.999_949_9, "99.994%"),
            (0.999, "99.9%"),
            (0.29, "29%"),
            (0.0, "0%"),
            (-0.000_001, "-0.001%"),
            (-2.5, "-250%"),
        ] {
            assert_eq!(percent(share), expected);
        }
    }
}
