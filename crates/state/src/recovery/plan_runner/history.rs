//! Bounds the ended runs that the state keeps, by their number and by their services.

use alloc::vec::Vec;

use holdfast_types::id::RunId;

use crate::State;
use crate::recovery::run::PlanRun;

/// Most services of all ended runs together, beyond the fewest runs.
const MOST_TARGETS: usize = 100_000;
/// Fewest ended runs that the state keeps, however large they are.
const FEWEST_ENDED: usize = 10;

/// Returns how many runs are kept, given their numbers of services from the newest on.
fn kept(sizes: impl Iterator<Item = usize>) -> usize {
    let mut sum = 0;
    let fitting = sizes.take_while(|size| {
        sum += size;
        sum <= MOST_TARGETS
    });
    fitting.count().clamp(FEWEST_ENDED, PlanRun::MOST_ENDED)
}

impl State {
    /// Drops ended runs beyond the limit. Among the older half, those that are in force go last.
    pub(super) fn drop_old_runs(&mut self) {
        let runs = &self.data.runs;
        let has_open_parent = |run: &PlanRun| {
            run.parent.and_then(|id| runs.get(&id)).is_some_and(|parent| parent.is_open())
        };
        let mut ended: Vec<_> =
            runs.values().filter(|run| !run.is_open() && !has_open_parent(run)).collect();
        ended.sort_unstable_by_key(|run| (run.ended_at, run.id));
        let kept = kept(ended.iter().rev().map(|run| run.targets.len()));
        let excess = ended.len().saturating_sub(kept);
        ended.truncate(excess + kept / 2);
        // The newest run stays, because the next id follows from it.
        let newest = runs.keys().last().copied();
        let older = || ended.iter().filter(|run| Some(run.id) != newest);
        let idle = older().filter(|run| !self.is_in_force(run));
        let order = idle.chain(older().filter(|run| self.is_in_force(run)));
        for id in order.take(excess).map(|run| run.id).collect::<Vec<_>>() {
            self.data.unindexed().runs.remove(&id);
        }
    }

    /// Returns `true` if a placement of a run, or of its family, is in force: a rollback needs it.
    fn is_in_force(&self, run: &PlanRun) -> bool {
        let of = |id: Option<RunId>| id.and_then(|id| self.data.runs.get(&id)).map(|run| &**run);
        let root = of(run.parent).unwrap_or(run);
        let mut family = root.steps.iter().filter_map(|record| of(record.child)).chain([root]);
        family.any(|run| {
            run.targets.keys().any(|id| self.placement_of(id).is_some_and(|it| it.run == run.id.0))
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn fewer_runs_are_kept_if_they_are_large() {
        let of = |services| kept(core::iter::repeat_n(services, 300));
        assert_eq!([1, 2000, 20_000].map(of), [200, 50, 10]);
    }
}
