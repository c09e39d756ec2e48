//! Drills that move the writer of an exclusive service, such as the primary of a database.
//!
//! A rollback between `demote` and `promote` could leave no writer. So such a drill has a plan and
//! a plan back, and neither is cut short once it has acted.
//!
//! ```text
//! revert ─┬─ no hook and no move has begun for the writer ─▶ rollback
//!         └─ the plan goes on ─▶ it succeeds ─▶ the old endpoint is up ─▶ the plan back
//! ```

use alloc::format;
use alloc::string::String;

use holdfast_failover::quorum::Verdict;
use holdfast_ops::resource::{RecoveryPlan, StepType};
use holdfast_types::id::ServiceId;

use crate::pipeline::ApplyContext;
use crate::recovery::drill::DrillRun;
use crate::recovery::run::{PlanRun, StepRecord, StepState};
use crate::{ServiceState, State};

impl State {
    /// Returns `true` if a service is exclusive.
    pub(super) fn has_writer(&self, id: &ServiceId) -> bool {
        self.data.services.get(id).is_some_and(|it| it.spec.is_exclusive())
    }

    /// Returns `true` if a drill is to move an exclusive service.
    pub(super) fn moves_writer(&self, run: &DrillRun) -> bool {
        run.spec.moves() && run.services.keys().any(|id| self.has_writer(id))
    }

    /// Checks that only the drill's plans move writers, and lead them back. Errors: what else would.
    pub(super) fn check_writers(&self, run: &DrillRun) -> Result<(), String> {
        for (id, drilled) in run.services.iter().filter(|_| run.spec.moves()) {
            let is_hit = !drilled.left.is_empty();
            if let Some(service) = self.data.services.get(id).filter(|_| self.has_writer(id)) {
                self.check_writer(run, service, is_hit)?;
            }
            let triggered = self.index.triggers.of_service(id).filter(|_| is_hit);
            for name in triggered.filter(|name| !run.spec.names(name)) {
                let plans = RecoveryPlan::with_children(&self.data.resources, Some(name));
                let mut services = plans.iter().flat_map(|plan| self.services_of(plan));
                if let Some(other) = services.find(|it| self.has_writer(&it.spec.id)) {
                    let other = &other.spec.id;
                    return Err(format!(
                        "the fault would start plan {name}, which moves the exclusive service {other}; name it as `plan`"
                    ));
                }
            }
        }
        Ok(())
    }

    fn check_writer(
        &self,
        run: &DrillRun,
        service: &ServiceState,
        is_hit: bool,
    ) -> Result<(), String> {
        let (id, resources) = (&service.spec.id, &self.data.resources);
        let away = RecoveryPlan::with_children(resources, run.spec.plan.as_ref());
        let back = RecoveryPlan::with_children(resources, run.spec.back.as_ref());
        if back.is_empty() || !away.iter().any(|plan| plan.covers(&service.spec)) {
            return Err(format!(
                "{id} is exclusive, so the drill needs a `plan` that moves it, and a plan `back`"
            ));
        }
        let leads_home = |plan: &&RecoveryPlan| {
            let to = self.target_of(service, plan).map(|target| target.to);
            plan.covers(&service.spec)
                && plan.steps.iter().any(|step| step.r#type.places())
                && to == service.selection.active
        };
        if !back.iter().any(leads_home) {
            return Err(format!("the plan `back` does not lead {id} to its present pool"));
        }
        if is_hit && self.would_fault_move_traffic(id) {
            return Err(format!(
                "the fault would move the writer of {id} before the plan does; leave the fault out"
            ));
        }
        Ok(())
    }

    /// Returns `true` if a plan of the drill has begun a hook or a move for an exclusive service.
    pub(super) fn has_touched_writer(&self, run: &DrillRun) -> bool {
        let touches = |plan: &PlanRun, record: &StepRecord| {
            let has_begun = !record.undo && record.state != StepState::Skipped;
            let Some(step) = plan.declared(record).filter(|_| has_begun) else { return false };
            let mut takers = plan.takers(record.wave, step);
            (step.r#type == StepType::Hook || step.r#type.places())
                && (plan.targets.is_empty() || takers.any(|(id, _)| self.has_writer(id)))
        };
        self.moves_writer(run)
            && self.plan_runs(run).any(|plan| plan.steps.iter().any(|it| touches(plan, it)))
    }

    /// Returns `true` if the plan has moved a writer, and the plan back has not begun.
    pub(super) fn owes_writer(&self, run: &DrillRun) -> bool {
        self.has_touched_writer(run)
            && self.plans_have_succeeded(run)
            && !self.plan_runs(run).any(|plan| self.leads_back(run, plan))
    }

    /// Starts the plan back if it is due, and the former writers are up. Errors: it is refused.
    ///
    /// Otherwise the plan back could stop the only writer.
    pub(super) fn return_writer(
        &mut self,
        work: &mut ApplyContext<'_>,
        run: &mut DrillRun,
    ) -> Result<(), String> {
        let mut writers = run.services.iter().filter(|(id, _)| self.has_writer(id));
        let are_up = writers.all(|(id, drilled)| {
            let endpoints = self.data.services.get(id).into_iter().flat_map(|it| &it.endpoints);
            let mut left = endpoints.filter(|(name, _)| drilled.left.contains(*name)).peekable();
            left.peek().is_none() || left.any(|(_, endpoint)| endpoint.verdict == Verdict::Up)
        });
        if are_up && self.owes_writer(run) { self.start_back(work, run) } else { Ok(()) }
    }
}
