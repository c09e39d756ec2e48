//! State checksums at common log indexes, for comparison between replicas.
//!
//! The state machine marks the first entry in every 20 seconds of group time, so replicas pick the
//! same indexes without coordination. The last few checksums are kept for lagging peers.
//!
//! A checksum costs as much as the state has changed, so it waits while traffic is being moved.

use std::collections::VecDeque;

use holdfast_consensus::Group;
use holdfast_dns::beside_other_tasks;
use holdfast_state::Sum;
use holdfast_wire::agent::StateSum;
use parking_lot::Mutex;

/// How many sums are kept: four minutes' worth.
const KEPT: usize = 12;

/// The most consecutive comparisons that failovers may leave without a new checksum.
const MAX_DEFERRALS: u32 = 15;
/// The consecutive comparisons without a failover that end a series. Failovers come in waves.
const QUIET_ROUNDS: u32 = 3;

/// Defers checksums during a series of failovers.
#[derive(Debug, Default)]
pub(crate) struct ChecksumDeferral {
    busy_rounds: u32,
    quiet_rounds_left: u32,
}

impl ChecksumDeferral {
    /// Returns `true` if this round computes no checksum.
    ///
    /// Past the limit, every round computes one. Otherwise replicas could keep choosing different
    /// indexes, and never compare.
    pub(crate) fn should_defer(&mut self, has_moved_traffic: bool) -> bool {
        self.quiet_rounds_left =
            if has_moved_traffic { QUIET_ROUNDS } else { self.quiet_rounds_left.saturating_sub(1) };
        let is_busy = self.quiet_rounds_left > 0;
        self.busy_rounds = if is_busy { self.busy_rounds.saturating_add(1) } else { 0 };
        (1..=MAX_DEFERRALS).contains(&self.busy_rounds)
    }
}

/// Recent checksums, oldest first.
#[derive(Debug, Default)]
pub(crate) struct StateChecksums(Mutex<VecDeque<StateSum>>);

impl StateChecksums {
    /// Brings `sum` to the state that was marked last, and keeps the result.
    pub(crate) fn follow(&self, group: &Group, sum: &mut Sum) {
        let Some(marked) = group.marked_state() else { return };
        if self.newest().is_some_and(|newest| newest.index >= marked.index) {
            return;
        }
        let result = beside_other_tasks(|| sum.advance(&marked));
        self.keep(StateSum { format: Sum::FORMAT, index: marked.index, sum: result });
    }

    fn keep(&self, sum: StateSum) {
        let mut sums = self.0.lock();
        if sums.len() == KEPT {
            sums.pop_front();
        }
        sums.push_back(sum);
    }

    /// The newest sum.
    pub(crate) fn newest(&self) -> Option<StateSum> {
        self.0.lock().back().copied()
    }

    /// Whether another replica's sum contradicts this one's; `None` where they cannot be compared.
    pub(crate) fn contradict(&self, other: StateSum) -> Option<bool> {
        let sums = self.0.lock();
        let comparable = |own: &&StateSum| (own.format, own.index) == (other.format, other.index);
        sums.iter().find(comparable).map(|own| own.sum != other.sum)
    }
}

#[cfg(test)]
mod tests {
    use holdfast_state::audit::chain::Hash;

    use super::*;

    #[test]
    fn failovers_defer_checksums_until_they_end_or_reach_the_limit() {
        let mut deferral = ChecksumDeferral::default();
        assert!((0..MAX_DEFERRALS).all(|_| deferral.should_defer(true)));
        assert!((0..100).all(|_| !deferral.should_defer(true)));
        assert!((0..QUIET_ROUNDS).all(|_| !deferral.should_defer(false)));
        assert!(deferral.should_defer(true));
        assert!((1..QUIET_ROUNDS).all(|_| deferral.should_defer(false)));
        assert!(!deferral.should_defer(false));
    }

    #[test]
    fn pauses_between_waves_of_failovers_count_towards_the_limit() {
        let mut deferral = ChecksumDeferral::default();
        assert!(!deferral.should_defer(false));
        for (round, has_moved_traffic) in (0..100).zip([true, false, false].into_iter().cycle()) {
            assert_eq!(deferral.should_defer(has_moved_traffic), round < MAX_DEFERRALS, "{round}");
        }
    }

    #[test]
    fn only_sums_of_one_index_and_format_are_compared() {
        let sums = StateChecksums::default();
        let sum = |format, index, byte| StateSum { format, index, sum: Hash([byte; 32]) };
        (1..=20).for_each(|index| sums.keep(sum(1, index, 7)));
        assert_eq!(sums.newest(), Some(sum(1, 20, 7)));
        assert_eq!(sums.contradict(sum(1, 19, 7)), Some(false));
        assert_eq!(sums.contradict(sum(1, 19, 8)), Some(true));
        for other in [sum(1, 8, 8), sum(1, 21, 8), sum(2, 19, 8)] {
            assert_eq!(sums.contradict(other), None, "{other:?}");
        }
    }
}
