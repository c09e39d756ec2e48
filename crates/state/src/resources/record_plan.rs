//! `RecordPlan`: records when a declared window or freeze takes place.
//!
//! Only the leader of the newest term makes plans, and only for the stored declaration.

use holdfast_ops::resource::ResourceKey;

use crate::State;
use crate::log::command::{Rejection, Reply};
use crate::pipeline::ApplyContext;
use crate::resources::window_schedule::{Plan, under_way};

impl State {
    pub(crate) fn record_plan(
        &mut self,
        work: &mut ApplyContext<'_>,
        term: u64,
        key: &ResourceKey,
        plan: &Plan,
    ) -> Result<Reply, Rejection> {
        self.check_term(term)?;
        plan.validate().map_err(Rejection::InvalidSpec)?;
        let stored = self.data.resources.get(key);
        let planned = stored.filter(|state| state.spec.timetable().is_some());
        if planned.map(|state| state.revision) != Some(plan.declared) {
            return Err(Rejection::Superseded(alloc::format!(
                "{key} is not stored at revision {}",
                plan.declared
            )));
        }
        if under_way(&plan.spans, self.data.at).is_none() {
            self.end_window(work, key);
        }
        self.put_plan(key, Some(plan.clone()));
        self.begin_window(work, key);
        self.drill_changed(key);
        Ok(Reply::Done)
    }
}
