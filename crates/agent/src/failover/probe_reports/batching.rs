//! Splits an observer's opinions into reports, each of which becomes one log entry.
//!
//! All answers that a report moves wait until its last opinion is decided. So many failures go in
//! short reports, one after the other, and the first services move while the others are sent.
//! Other opinions go in short reports too, because a failure waits for the entry before it.
//!
//! Each report costs a round trip, so these stay long:
//!
//! - All reports over a slow link: a report takes about as long to decide as to replicate.
//! - What is left after [`PATIENCE`], unless the link is fast.
//! - Reports under a panic threshold, which counts a whole report before an endpoint leaves.
//!
//! Invariant: only the limit of a message divides a service. So a short report causes no answer
//! that a long one would have passed over.

use std::time::Duration;

use holdfast_failover::observation::{Observation, ObserverState};
use holdfast_types::AgentId;

/// The length of reports that others follow.
struct Pace {
    /// The fewest opinions of a report.
    shortest: usize,
    /// A report has one opinion for each such time of the quickest round trip.
    time_an_opinion: Duration,
}

/// The pace of reports with a failure.
const URGENT: Pace = Pace { shortest: 64, time_an_opinion: Duration::from_micros(50) };
/// The pace of other reports, which spend more round trips to keep their entries short.
const ROUTINE: Pace = Pace { shortest: 128, time_an_opinion: Duration::from_micros(200) };
/// The time for which news or a digest goes in short reports.
const PATIENCE: Duration = Duration::from_secs(2);
/// The length of reports after [`PATIENCE`] over a fast link.
const LATE_LENGTH: usize = 256;
/// The longest quickest round trip of a fast link.
const FAST_LINK: Duration = Duration::from_millis(12);

/// Chooses the length of reports.
#[derive(Debug)]
pub(super) struct BatchSizer {
    /// The most opinions of a report.
    longest: usize,
    /// The last leader, and the shortest time in which it recorded a report.
    quickest: Option<(Option<AgentId>, Duration)>,
}

impl BatchSizer {
    /// Makes reports of at most `longest` opinions.
    pub(super) fn new(longest: usize) -> Self {
        Self { longest, quickest: None }
    }

    /// Notes the time in which a leader recorded a report.
    pub(super) fn note(&mut self, leader: Option<AgentId>, took: Duration) {
        let known = self.quickest.filter(|(known, _)| *known == leader);
        self.quickest = Some((leader, known.map_or(took, |(_, quickest)| quickest.min(took))));
    }

    /// Returns how many of these sorted opinions the next report has.
    ///
    /// They have `waited` since they were taken. `may_panic` says that a panic threshold is set.
    pub(super) fn next(&self, news: &[Observation], waited: Duration, may_panic: bool) -> usize {
        let page = &news[..news.len().min(self.longest)];
        let is_urgent = page.iter().any(|one| one.state == ObserverState::Down);
        let quickest = self.quickest.map(|(_, quickest)| quickest);
        let (pace, quickest) = if is_urgent {
            (URGENT, quickest)
        } else {
            (ROUTINE, quickest.or(Some(Duration::ZERO)))
        };
        let Some(quickest) = quickest.filter(|_| !may_panic) else { return page.len() };
        let least = if waited < PATIENCE {
            let fitting = usize::try_from(quickest.as_micros() / pace.time_an_opinion.as_micros());
            fitting.unwrap_or(usize::MAX).max(pace.shortest)
        } else if quickest <= FAST_LINK {
            LATE_LENGTH
        } else {
            page.len()
        };
        let begins_service = |at: &usize| page[*at].target.service != page[at - 1].target.service;
        (least..page.len()).find(begins_service).unwrap_or(page.len())
    }
}

#[cfg(test)]
mod tests {
    use holdfast_failover::observation::Target;
    use holdfast_types::Timestamp;

    use super::*;

    const LEADER: Option<AgentId> = Some(AgentId(1));
    const NOW: Duration = Duration::ZERO;

    /// Returns 2,000 opinions on services with this many endpoints each.
    fn news(endpoints: usize, state: ObserverState) -> Vec<Observation> {
        let observation = |number: usize| Observation {
            target: Target {
                service: format!("s{:04}", number / endpoints).parse().expect("a name"),
                endpoint: format!("e{number:04}").parse().expect("a name"),
                check: "web".parse().expect("a name"),
            },
            fingerprint: 1,
            state,
            failure: None,
            latency: Duration::ZERO,
            since: Timestamp(1),
            abstention: None,
            role: None,
            drill_fault: None,
            failure_percent: 0,
        };
        (0..2000).map(observation).collect()
    }

    fn after(millis: u64) -> BatchSizer {
        let mut portions = BatchSizer::new(1024);
        portions.note(LEADER, Duration::from_millis(millis));
        portions
    }

    #[test]
    fn failures_go_in_reports_that_grow_with_the_quickest_round_trip_to_this_leader() {
        let downs = news(1, ObserverState::Down);
        let next = |portions: &BatchSizer| portions.next(&downs, NOW, false);
        assert_eq!([0, 2, 10, 80].map(|millis| next(&after(millis))), [64, 64, 200, 1024]);
        assert_eq!(after(2).next(&downs[..3], NOW, false), 3);
        let mut portions = after(2);
        portions.note(LEADER, Duration::from_millis(300));
        assert_eq!(next(&portions), 64, "a busy leader is not far away");
        portions.note(Some(AgentId(2)), Duration::from_millis(20));
        assert_eq!(next(&portions), 400);
    }

    #[test]
    fn only_the_limit_of_a_message_divides_a_service() {
        let next = |endpoints| after(2).next(&news(endpoints, ObserverState::Down), NOW, false);
        assert_eq!([10, 64, 700, 2000].map(next), [70, 64, 700, 1024]);
    }

    #[test]
    fn a_panic_threshold_counts_whole_reports() {
        assert_eq!(after(2).next(&news(1, ObserverState::Down), NOW, true), 1024);
    }

    #[test]
    fn reports_without_a_failure_are_short_unless_the_link_is_slow() {
        let ups = news(2, ObserverState::Up);
        let next = |portions: &BatchSizer| portions.next(&ups, NOW, false);
        assert_eq!([2, 20, 80, 300].map(|millis| next(&after(millis))), [128, 128, 400, 1024]);
        assert_eq!(next(&BatchSizer::new(1024)), 128, "the first page of a digest");
        assert_eq!(after(2).next(&[], NOW, false), 0, "an empty digest");
    }

    #[test]
    fn reports_of_failures_are_long_without_a_round_trip() {
        let downs = news(1, ObserverState::Down);
        assert_eq!(BatchSizer::new(1024).next(&downs, NOW, false), 1024);
    }

    #[test]
    fn after_a_long_wait_only_a_fast_link_divides_reports() {
        for state in [ObserverState::Down, ObserverState::Up] {
            let next = |millis| after(millis).next(&news(2, state), PATIENCE, false);
            assert_eq!([2, 12, 13].map(next), [256, 256, 1024]);
        }
    }
}
