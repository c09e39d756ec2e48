//! Drills: starts them by schedule or by command, follows them, and reverts them.
//!
//! ```text
//! schedule, ChangeDrill ─▶ start ─▶ detection ─▶ faults, a plan's run ─▶ watch, after each entry's alerts ─▶ revert
//! ```
//!
//! One drill runs at a time, so two faults never add up. A signal ends the drill in the entry in
//! which its alert begins. A group without drills does nothing here.

mod detection;
mod overdue;
mod revert;
mod start;
#[cfg(test)]
mod tests;
mod watch;
mod writer;

use alloc::format;
use alloc::string::{String, ToString};
use alloc::sync::Arc;
use alloc::vec::Vec;

pub(crate) use self::overdue::lacks_drill;
use holdfast_failover::overrides::LONGEST_REASON;
use holdfast_failover::propagation::MAX_NAME;
use holdfast_ops::alert::{AlertFamily, AlertKey};
use holdfast_ops::resource::{ResourceKey, ResourceKind};
use holdfast_types::id::ResourceName;
use holdfast_types::time::Timestamp;

use crate::log::command::{Actor, Rejection, Reply};
use crate::log::event::Event;
use crate::monitoring::conditions::Condition;
use crate::pipeline::ApplyContext;
use crate::recovery::drill::{
    DrillChange, DrillOutcome, DrillRun, DrillSight, DrillSignOff, DrillStage, Drills,
};
use crate::resources::window_schedule::{Plan, under_way};
use crate::validate::not_found;
use crate::{Snapshot, State};

/// Returns the conditions that a drill runs, and that drills have failed.
pub(crate) fn conditions(data: &Snapshot) -> impl Iterator<Item = (AlertKey, Condition)> {
    let running = data.drills.running().map(|run| (AlertFamily::DrillRunning, &run.drill));
    let failed = data.drills.standings.iter().filter(|(_, standing)| standing.failed);
    let failed = failed.map(|(name, _)| (AlertFamily::DrillFailed, name));
    running.into_iter().chain(failed).map(|(family, name)| {
        let condition = Condition::new(family, family.severity(None), [("drill", name.as_str())]);
        (AlertKey::new(family.label(), name.as_str()), condition)
    })
}

fn refusal(problem: String, next_step: impl Into<String>) -> Rejection {
    Rejection::Run { problem, next_step: next_step.into() }
}

impl State {
    /// Starts, aborts or signs off a drill for the sender.
    pub(crate) fn change_drill(
        &mut self,
        work: &mut ApplyContext<'_>,
        change: &DrillChange,
    ) -> Result<Reply, Rejection> {
        let (DrillChange::Start { reason: text, .. }
        | DrillChange::Abort { reason: text, .. }
        | DrillChange::Sign { comment: text, .. }) = change;
        if text.len() > LONGEST_REASON {
            let problem = format!("the text is longer than {LONGEST_REASON} bytes");
            return Err(Rejection::InvalidOrder(problem));
        }
        match change {
            DrillChange::Start { drill, .. } => {
                let by = work.entry.actor.clone();
                let revision = self.start_drill(work, drill, &by, text)?;
                Ok(Reply::Stored { revision, changed: true })
            }
            DrillChange::Abort { run, .. } => self.abort_drill(work, *run, text),
            DrillChange::Sign { run, .. } => self.sign_drill(work, *run, text),
        }
    }

    fn abort_drill(
        &mut self,
        work: &mut ApplyContext<'_>,
        id: u64,
        reason: &str,
    ) -> Result<Reply, Rejection> {
        let mut run = self.drill_run(id)?;
        if !run.is_in_force() {
            let problem = format!("run {id} of drill {} is {}", run.drill, run.stage.label());
            return Err(refusal(problem, format!("holdfast drill report {id}")));
        }
        let colon = if reason.is_empty() { "" } else { ": " };
        let note = format!("{} aborted it{colon}{reason}", work.entry.actor.name);
        self.break_off_drill(work, &mut run, (DrillOutcome::Interrupted, note));
        self.put_drill_run(run);
        Ok(Reply::Done)
    }

    fn sign_drill(
        &mut self,
        work: &mut ApplyContext<'_>,
        id: u64,
        comment: &str,
    ) -> Result<Reply, Rejection> {
        let mut run = self.drill_run(id)?;
        if run.stage != DrillStage::Ended {
            let problem = format!("run {id} of drill {} has not ended", run.drill);
            return Err(refusal(problem, format!("wait, and read `holdfast drill report {id}`")));
        }
        if run.sign_offs.len() >= DrillRun::MOST_SIGN_OFFS {
            let (what, limit) = ("sign-offs of a drill".into(), DrillRun::MOST_SIGN_OFFS as u64);
            return Err(Rejection::LimitReached { what, limit });
        }
        let (by, comment) = (work.entry.actor.name.clone(), comment.to_string());
        run.sign_offs.push(DrillSignOff { by, at: self.data.at, comment: comment.clone() });
        self.put_drill_run(run);
        work.emit(None, Event::DrillSigned { run: id, comment });
        Ok(Reply::Done)
    }

    /// Records that DNS gives the new answers of a drill, as the leader saw it.
    pub(crate) fn record_drill_sight(
        &mut self,
        id: u64,
        sight: &DrillSight,
    ) -> Result<Reply, Rejection> {
        let mut run = self.drill_run(id)?;
        let fits = sight.silent.len() <= DrillSight::MOST_SILENT
            && sight.silent.iter().all(|name| name.len() <= MAX_NAME);
        if run.stage != DrillStage::Propagating || !fits {
            return Err(Rejection::Superseded(format!("run {id} takes no such answers of DNS")));
        }
        if let Some(note) = self.describe_undelivered_answer(&run) {
            return Err(Rejection::Superseded(note));
        }
        // At a provider, the TTL starts with the write.
        let services = run.services.keys().filter_map(|id| self.data.services.get(id));
        let expiry = services.filter_map(|service| service.provider_cache_expiry()).max();
        if let Some((expiry, switched_at)) = expiry.zip(run.times.switched_at) {
            run.ttl = run.ttl.max(expiry.since(switched_at));
        }
        (run.stage, run.sight) = (DrillStage::Holding, Some(sight.clone()));
        run.times.seen_at = Some(self.data.at);
        self.put_drill_run(run);
        Ok(Reply::Done)
    }

    /// Follows a drill or a plan that was declared, got new times, or was deleted.
    pub(crate) fn drill_changed(&mut self, key: &ResourceKey) {
        if key.kind == ResourceKind::Plan && self.is_drilled_plan(&key.name) {
            self.uncheck_overdue();
        }
        if key.kind != ResourceKind::Drill {
            return;
        }
        if self.data.resources.contains_key(key) {
            self.drills_mut().standings.entry(key.name.clone()).or_default();
        } else {
            self.drills_mut().standings.remove(&key.name);
        }
        self.uncheck_overdue();
        self.set_drills_due();
    }

    /// Starts the drills whose time has come, or records why they are skipped.
    pub(crate) fn start_due_drills(&mut self, work: &mut ApplyContext<'_>) {
        let at = self.data.at;
        if self.data.drills.due.is_none_or(|due| due > at) {
            return;
        }
        let is_due = |(name, plan): &(&ResourceName, &Plan)| {
            under_way(&plan.spans, at).is_some_and(|span| span.from > self.drill_turned_at(name))
        };
        let due: Vec<ResourceName> =
            self.schedules().filter(is_due).map(|(name, _)| name.clone()).collect();
        for drill in due {
            let started = self.start_drill(work, &drill, &Actor::system(), "it is scheduled");
            let skipped = started.err().map(|why| why.to_string());
            if let Some(why) = skipped.clone() {
                work.emit_as_group(None, Event::DrillSkipped { drill: drill.clone(), why });
            }
            let standing = self.drills_mut().standings.entry(drill).or_default();
            (standing.turned_at, standing.skipped) = (at, skipped.unwrap_or_default());
        }
        self.uncheck_overdue();
        self.set_drills_due();
    }

    /// Returns the next time at which a drill starts, or the running one goes on by itself.
    pub(crate) fn next_drill_turn(&self) -> Option<Timestamp> {
        let running = self.data.drills.running().map(|run| self.drill_due(run));
        running.into_iter().chain(self.data.drills.due).min()
    }

    /// Returns the times of the drills, if they are those of the stored declaration.
    fn schedules(&self) -> impl Iterator<Item = (&ResourceName, &Plan)> {
        let plans = self.data.plans.iter().filter(|(key, plan)| {
            let revision = || self.data.resources.get(key).map(|state| state.revision);
            key.kind == ResourceKind::Drill && revision() == Some(plan.declared)
        });
        plans.map(|(key, plan)| (&key.name, &**plan))
    }

    fn set_drills_due(&mut self) {
        let next = self.schedules().filter_map(|(name, plan)| {
            let turned_at = self.drill_turned_at(name);
            plan.spans.iter().find(|span| span.from > turned_at && span.until > self.data.at)
        });
        let due = next.map(|span| span.from).chain(self.next_lapse()).min();
        self.drills_mut().due = due;
    }

    fn drill_turned_at(&self, name: &ResourceName) -> Timestamp {
        self.data.drills.standings.get(name).map(|standing| standing.turned_at).unwrap_or_default()
    }

    fn drill_run(&self, id: u64) -> Result<DrillRun, Rejection> {
        let run = self.data.drills.runs.get(&id).ok_or_else(|| not_found("drill run", id))?;
        Ok(DrillRun::clone(run))
    }

    fn put_drill_run(&mut self, run: DrillRun) {
        let runs = &mut self.drills_mut().runs;
        runs.insert(run.id, Arc::new(run));
        if runs.len() > Drills::MOST_RUNS {
            runs.pop_first();
        }
    }

    fn drills_mut(&mut self) -> &mut Drills {
        Arc::make_mut(self.data.unindexed().drills)
    }
}
