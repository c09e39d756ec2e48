//! The count in a group of which some voters do not probe.
//!
//! A verdict needs opinions from a majority of the voters, and a voter that does not probe never has
//! one. So observers without a vote stand in for such voters, whichever of them has an opinion. A
//! seat for which there is no such observer is not counted. At least two seats are, so one observer
//! never decides alone.

use alloc::vec::Vec;

use holdfast_types::spec::Quorum;

use super::{ObserverVote, Tally, tally};
use crate::observation::ObserverState;

/// Fewest seats: a majority of them is two observers.
const FEWEST_SEATS: usize = 2;

/// Counts as [`tally`] does, where `idle` of the group's `voters` do not probe.
pub fn tally_with_stand_ins<'a>(
    rule: &Quorum,
    (voters, idle): (usize, usize),
    voices: impl Iterator<Item = ObserverVote<'a>>,
) -> Tally {
    let number = |count: usize| u32::try_from(count).unwrap_or(u32::MAX);
    if idle == 0 {
        return tally(rule, number(voters), voices);
    }
    let mut voices: Vec<ObserverVote<'a>> = voices.collect();
    let probing = voters.saturating_sub(idle);
    let others = voices.iter().filter(|voice| !voice.votes).count();
    let seats = (probing + idle.min(others)).max(FEWEST_SEATS);
    let ready = voices.iter_mut().filter(|one| !one.votes && one.state != ObserverState::Unknown);
    for stand_in in ready.take(seats - probing) {
        stand_in.votes = true;
    }
    tally(rule, number(seats), voices.into_iter())
}

#[cfg(test)]
mod tests {
    use holdfast_types::id::RegionName;

    use super::*;
    use crate::quorum::Verdict;

    /// Whether a failure is decided. Each pair is a number of observers, and of those that see it.
    fn is_decided(idle: usize, voting: (usize, usize), others: (usize, usize)) -> bool {
        let region = RegionName::new("eu").expect("a label");
        let region = &region;
        let voices = |(all, seeing): (usize, usize), votes: bool| {
            (0..all).map(move |n| {
                let state = if n < seeing { ObserverState::Down } else { ObserverState::Unknown };
                ObserverVote { region, votes, state }
            })
        };
        let all = voices(voting, true).chain(voices(others, false));
        let tally = tally_with_stand_ins(&Quorum::default(), (idle + voting.0, idle), all);
        tally.result == Some(Verdict::Down)
    }

    #[test]
    fn one_observer_never_decides_and_two_that_agree_need_no_idle_voter() {
        for (idle, voting, others) in
            (1..=5).flat_map(|a| (0..=4).flat_map(move |b| (0..=6).map(move |c| (a, b, c))))
        {
            let case = (idle, voting, others);
            assert!(!is_decided(idle, (voting, 1), (others, 0)), "one voter of {case:?}");
            assert!(!is_decided(idle, (voting, 0), (others, 1)), "one learner of {case:?}");
            let by_all = is_decided(idle, (voting, voting), (others, others));
            assert_eq!(by_all, voting + others >= 2, "all of {case:?}");
        }
    }

    #[test]
    fn learners_fill_only_the_seats_of_voters_that_do_not_probe() {
        assert!(is_decided(3, (0, 0), (9, 2)), "two of three seats");
        assert!(!is_decided(5, (0, 0), (9, 2)), "two of five seats");
        assert!(is_decided(1, (2, 1), (6, 1)), "a voter and a stand-in");
        assert!(!is_decided(1, (2, 0), (6, 6)), "six learners have one seat");
        assert!(!is_decided(0, (3, 1), (6, 6)), "and none where all voters probe");
    }
}
