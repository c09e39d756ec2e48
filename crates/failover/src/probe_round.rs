//! A probe round: one probe, plus the additional probes started while it is overdue.
//!
//! ```text
//!  first probe   ├──────────────────────────────────────┤ the declared timeout
//!  overdue           ▲ all observers are asked to look
//!  second probe           ├─────────────────────────────┤
//!  third probe                      ├───────────────────┤
//!  fourth probe                               ├─────────┤
//! ```
//!
//! So silence is decided after one timeout, and not after `fall` of them. The rules:
//!
//! - The first probe has the whole timeout. The others count only if it times out, so an endpoint
//!   that answers within the timeout is never down.
//! - A pass of any probe ends the round, and nothing else of it counts.
//! - A round has at most four probes, which begin at least the `confirm` gap apart.
//! - It has at most one more than the run of failures lacks. That one costs no time, and makes up for
//!   the shorter wait: observers that decide at once would otherwise err together more often.
//! - A probe joins only if it has a quarter of the timeout, and half more than answers usually take.
//! - Once a probe of a slow endpoint has failed, probes join as they do at a fast one. They still
//!   get that much time, so they may outlast the first probe.
//! - Nothing joins a probe with side effects, such as a transaction.
//!
//! The agent and the model both run their probes by these rules. Times count from the start of the
//! first probe.

use alloc::vec;
use alloc::vec::Vec;
use core::time::Duration;

use crate::sample::{FailureKind, Finding, Sample};

/// The times of a round, as its sampler plans them.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub struct RoundPlan {
    /// The time limit of the first probe, which is the declared one.
    pub timeout: Duration,
    /// When the first probe is overdue; `None` if that would change nothing.
    pub overdue: Option<Duration>,
    /// `true` if all observers are then asked to look.
    ///
    /// In a burst they have been asked already. So one late answer cannot start a chain of bursts.
    pub hints: bool,
    /// Time from the start of one probe to that of the next.
    gap: Duration,
    /// Most probes of the round.
    probes: u32,
    /// Shortest time limit of a probe that joins.
    least_limit: Duration,
}

impl RoundPlan {
    /// Plans one probe that nothing joins.
    pub fn alone(timeout: Duration) -> Self {
        Self {
            timeout,
            overdue: None,
            hints: false,
            gap: timeout,
            probes: 1,
            least_limit: Duration::ZERO,
        }
    }

    /// Plans a round for a run that lacks so many failures. Answers are overdue after `usual`.
    pub fn joined(self, usual: Duration, confirm: Duration, lacking: u16) -> Self {
        // The half leaves a sentinel the time to answer before the second probe begins.
        let gap = confirm.max(self.timeout / 4).max(usual.saturating_add(usual / 2));
        let fitting = u32::try_from(self.timeout.as_nanos() / gap.as_nanos()).unwrap_or(1);
        let overdue = (usual < self.timeout).then_some(usual);
        Self { overdue, gap, probes: fitting.min(u32::from(lacking) + 1).max(1), ..self }
    }

    /// Plans the round after a failure. Probes join as if answers took `soonest`, but have the time for `usual`.
    pub(crate) fn with_overlapping_retries(
        self,
        soonest: Duration,
        usual: Duration,
        confirm: Duration,
        lacking: u16,
    ) -> Self {
        let plan = self.joined(soonest, confirm, lacking);
        let least_limit = usual.saturating_add(usual / 2).min(self.timeout);
        if least_limit <= plan.gap {
            return plan;
        }
        // A probe beyond those that the run lacks would prolong this round.
        Self { least_limit, probes: plan.probes.min(lacking.max(1).into()), ..plan }
    }

    /// Returns the same plan, with a hint or without one.
    pub(crate) fn hinting(self, hints: bool) -> Self {
        Self { hints, ..self }
    }
}

/// A round under way. `T` is what the caller keeps with each sample.
#[derive(Debug, Clone)]
pub struct ProbeRound<T> {
    plan: RoundPlan,
    /// The probes that have begun, each with its result once it has ended.
    results: Vec<Option<(Sample, T)>>,
    /// The number of probes that were left out.
    skipped: u32,
}

impl<T> ProbeRound<T> {
    /// Creates a round whose first probe, at place 0, has begun.
    pub fn new(plan: RoundPlan) -> Self {
        Self { plan, results: vec![None], skipped: 0 }
    }

    /// Returns when the next probe joins; `None` if no other does.
    pub fn joins_at(&self) -> Option<Duration> {
        let begun = u32::try_from(self.results.len()).ok()? + self.skipped;
        let is_open = self.results.first().is_some_and(Option::is_none);
        (is_open && begun < self.plan.probes).then(|| self.plan.gap * begun)
    }

    /// Lets the next probe join, and returns its place and its time limit.
    pub fn join(&mut self) -> Option<(usize, Duration)> {
        let limit = (self.plan.timeout - self.joins_at()?).max(self.plan.least_limit);
        self.results.push(None);
        Some((self.results.len() - 1, limit))
    }

    /// Leaves out the next probe. The later ones keep their times.
    pub fn skip(&mut self) {
        self.skipped += 1;
    }

    /// Takes the result of the probe at a place.
    ///
    /// If that ends the round, it returns the samples that count, in the order in which their
    /// probes began. Probes that are still open are then given up.
    pub fn end(&mut self, place: usize, sample: Sample, kept: T) -> Option<Vec<(Sample, T)>> {
        let is_silence =
            matches!(&sample.finding, Finding::Fail(why) if why.kind == FailureKind::Timeout);
        if sample.finding == Finding::Pass || place == 0 && !is_silence {
            self.results.clear();
            return Some(vec![(sample, kept)]);
        }
        *self.results.get_mut(place)? = Some((sample, kept));
        if self.results.iter().any(Option::is_none) {
            return None;
        }
        let all = self.results.drain(..).flatten();
        Some(all.filter(|(sample, _)| matches!(sample.finding, Finding::Fail(_))).collect())
    }
}
