//! How well services are prepared for a failure: a score for each tier, and one ranked backlog.
//!
//! ```text
//! services, SLOs, failovers, plans ─▶ inventory ─▶ gaps ─▶ scores, and one line of `doctor`
//! gaps, targets, SLAs, follow-ups, alerts ─▶ waivers ─▶ backlog
//! ```
//!
//! A score is the share of the applicable criteria that are met. Unchecked criteria do not count.

mod backlog;
mod cluster;
mod exceptions;
pub(crate) mod gaps;
pub(crate) mod inventory;
mod plans;
mod signals;
mod targets;
#[cfg(test)]
pub(crate) mod tests;
mod waivers;

use std::collections::BTreeMap;

use holdfast_client::failure::Failure;
use holdfast_types::spec::Tier;

pub use self::backlog::{Backlog, BacklogItem, WaiverEntry, WaiverState};
pub use self::cluster::GroupInventories;
pub use self::exceptions::PolicyException;
pub use self::gaps::{AssessedService, Criterion, Gap, assess};
pub use self::inventory::{History, Inventory};
pub use self::waivers::Waiver;

/// The totals of one tier.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Score {
    pub services: usize,
    pub criteria: usize,
    pub gaps: usize,
}

impl Score {
    /// Rounded down, so that 100 means no gap.
    pub fn percent(self) -> usize {
        ((self.criteria - self.gaps) * 100).checked_div(self.criteria).unwrap_or(100)
    }
}

pub fn tier_number(assessed: &AssessedService<'_>) -> Option<u8> {
    assessed.service.dns.tier.map(Tier::number)
}

/// Each tier with its score; services without a tier come last.
pub fn scores(all: &[AssessedService<'_>]) -> Vec<(Option<u8>, Score)> {
    let mut scores: BTreeMap<Option<u8>, Score> = BTreeMap::new();
    for assessed in all {
        let score = scores.entry(tier_number(assessed)).or_default();
        score.services += 1;
        score.criteria += assessed.criteria;
        score.gaps += assessed.gaps.len();
    }
    let mut scores: Vec<(Option<u8>, Score)> = scores.into_iter().collect();
    scores.sort_by_key(|(tier, _)| tier.is_none());
    scores
}

/// Enforces `--fail-under`. Errors: a tier scores less than `minimum`, or the scores are incomplete.
pub fn check(
    all: &[AssessedService<'_>],
    unchecked: &[String],
    minimum: u8,
) -> Result<(), Failure> {
    let low = scores(all).into_iter().filter(|(_, score)| score.percent() < usize::from(minimum));
    let low = low.map(|(tier, score)| match tier {
        Some(tier) => format!("tier {tier} has {} %", score.percent()),
        None => format!("services without a tier score {} %", score.percent()),
    });
    let low: Vec<String> = low.collect();
    if !low.is_empty() {
        let message = format!("the coverage is under {minimum} %: {}", low.join(", "));
        return Err(
            Failure::error(message).next("fix the listed gaps, or select tiers with --tier")
        );
    }
    match unchecked.first() {
        Some(why) => Err(Failure::error(format!("the scores are incomplete: {why}"))
            .next("request the permissions `read` and `audit`, or omit --fail-under")),
        None if all.is_empty() => Err(Failure::error("there is no service to score")
            .next("check --namespace and --tier: holdfast service owners")),
        None => Ok(()),
    }
}
