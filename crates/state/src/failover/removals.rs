//! Keeps what the brakes on removals need: the panic, and the removals of the window.
//!
//! With a brake on, an entry judges all its services before it decides for one. So the report that
//! finds most endpoints down meets the panic threshold before any of them leaves.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;

use holdfast_failover::removals::{MIN_PANIC_ENDPOINTS, is_panic};
use holdfast_types::id::ServiceId;
use holdfast_types::logic_version::EXPECTED_DOWNTIME;

use super::sweeps::SweepScope;
use super::verdicts::KeptVerdicts;
use crate::State;
use crate::pipeline::ApplyContext;

impl State {
    /// Judges the touched services ahead of their decisions, if a brake on removals is on.
    ///
    /// Returns the kept verdicts of each service that it judged. A panic that ends touches the
    /// services that it held.
    pub(super) fn judge_ahead(
        &mut self,
        work: &mut ApplyContext<'_>,
    ) -> BTreeMap<ServiceId, KeptVerdicts> {
        let data = self.data.unindexed();
        data.removals.forget(data.settings, *data.at);
        let (settings, since) = (&self.data.settings, self.data.removals.panic_since);
        if settings.panic_percent.or(settings.max_removed_percent).is_none() && since.is_none() {
            return BTreeMap::new();
        }
        let touched: Vec<ServiceId> = work.touched.keys().cloned().collect();
        let kept = touched.into_iter().map(|id| (id.clone(), self.judge(work, &id))).collect();
        for id in self.unchecked.services.clone() {
            self.count_endpoints(&id);
        }
        let counts = self.index.census.total;
        let has_enough = counts.expected_up >= MIN_PANIC_ENDPOINTS
            || self.data.logic_version < EXPECTED_DOWNTIME;
        let panics = has_enough && is_panic(&self.data.settings, counts.down, counts.expected_up);
        let at = self.data.at;
        self.data.unindexed().removals.panic_since = panics.then(|| since.unwrap_or(at));
        if panics != since.is_some() {
            self.sweep(work, SweepScope::Unremoved);
        }
        kept
    }

    /// Counts endpoints that left an answer against the budget, if there is one.
    pub(super) fn count_removals(&mut self, endpoints: usize) {
        let data = self.data.unindexed();
        if data.settings.max_removed_percent.is_some() {
            data.removals.times.extend(core::iter::repeat_n(*data.at, endpoints));
        }
    }
}
