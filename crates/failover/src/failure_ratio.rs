//! The share of one observer's recent probes that failed.
//!
//! A failure makes all observers probe faster, so counting every probe would inflate a short
//! restart. The ratio therefore omits the probes that a failure prompted: the retries after it, and
//! the first probe after another observer's hint. It also omits a failure that takes the check down,
//! so an endpoint is clean as soon as it recovers from an outage.

use holdfast_types::spec::FailoverRules;

/// Number of probes over which the ratio is taken.
const WINDOW: u8 = 20;
/// The reported ratio falls only by this many percentage points or more, which saves reports.
const MIN_DECREASE: u8 = 10;

/// The recent results of one observer on one target. Missing results count as passes.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct FailureRatio {
    /// One bit for each counted probe, set for a failure; the newest is the lowest.
    results: u32,
    /// `true` if a failure prompted the next probe.
    skips_next: bool,
    /// `true` if a failure will count, unless the check goes down.
    has_pending_failure: bool,
    reported: u8,
}

impl FailureRatio {
    /// Returns the ratio to report, which is 0 while the endpoint is clean.
    pub(crate) fn percent(self) -> u8 {
        self.reported
    }

    pub(crate) fn ignore_next_result(&mut self) {
        self.skips_next = true;
    }

    pub(crate) fn record_failure(&mut self) {
        self.has_pending_failure |= !self.skips_next;
        self.skips_next = true;
    }

    /// Records a pass. `stayed_up` is `false` if the failures before it took the check down.
    pub(crate) fn record_successful_probe(&mut self, stayed_up: bool) {
        if core::mem::take(&mut self.has_pending_failure) && stayed_up {
            self.push(true);
        }
        if !core::mem::take(&mut self.skips_next) {
            self.push(false);
        }
    }

    fn push(&mut self, failed: bool) {
        self.results = (self.results << 1 | u32::from(failed)) % (1 << WINDOW);
        let failures = u8::try_from(self.results.count_ones()).unwrap_or(WINDOW);
        let percent = failures * (100 / WINDOW);
        let has_risen = percent >= self.reported.max(FailoverRules::DEGRADED_PERCENT);
        let has_fallen = percent + MIN_DECREASE <= self.reported;
        if percent + MIN_DECREASE <= FailoverRules::DEGRADED_PERCENT {
            self.reported = 0;
        } else if has_risen || has_fallen {
            self.reported = percent;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Plays `.` (pass), `x` (failure), `!` (hint) and `^` (pass of a check that was down).
    fn percent_after(script: &str) -> u8 {
        let mut ratio = FailureRatio::default();
        for step in script.chars() {
            match step {
                'x' => ratio.record_failure(),
                '!' => ratio.ignore_next_result(),
                pass => ratio.record_successful_probe(pass == '.'),
            }
        }
        ratio.percent()
    }

    #[test]
    fn the_ratio_is_reported_from_the_third_failure() {
        assert_eq!(percent_after(&"x..".repeat(2)), 0);
        assert_eq!(percent_after(&"x..".repeat(3)), 15);
        assert_eq!(percent_after(&"x..".repeat(50)), 50);
    }

    #[test]
    fn retries_hints_and_outages_do_not_count() {
        assert_eq!(percent_after(&"xxx..".repeat(2)), 0);
        assert_eq!(percent_after(&"!xx..".repeat(50)), 0);
        assert_eq!(percent_after(&"xxxx^^.".repeat(50)), 0);
    }

    #[test]
    fn the_endpoint_is_clean_again_with_one_failure_left() {
        let after_passes = |passes| percent_after(&("x.".repeat(3) + &".".repeat(passes)));
        assert_eq!(after_passes(18), 15);
        assert_eq!(after_passes(19), 0);
    }
}
