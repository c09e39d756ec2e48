//! The runs of `region evacuate` and `region return`, which widen or narrow a stored
//! [`Evacuation`] wave by wave.
//!
//! They lock no service and wait for none that cannot move. The first wave moves in the entry that
//! starts the run.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::format;
use alloc::string::{String, ToString};
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::time::Duration;

use holdfast_failover::intent::{IntentObstacle, IntentStatus};
use holdfast_failover::placement::{EVACUATE, pools_in};
use holdfast_ops::resource::{Direction, RecoveryPlan};
use holdfast_types::id::{PoolName, RegionName, RunId, ServiceId};
use holdfast_types::logic_version::OVERRIDE_RECORDS;

use super::NEXT_ENTRY;
use super::start::refused;
use super::tasks::{Progress, TaskContext};
use crate::log::command::Rejection;
use crate::pipeline::{ApplyContext, Touch};
use crate::recovery::evacuation::Evacuation;
use crate::recovery::run::{DryRun, DryStep, PlanRun, RunOf, RunState, RunTarget};
use crate::{ServiceState, State};

/// Most services that a note names.
const MAX_NAMED: usize = 5;
/// Number of a region's last runs that can be rolled back in turn.
const MAX_ROLLBACKS: usize = 4;
/// Time for which a refused switchover holds its wave, because replication lag often passes.
const REFUSED_SWITCHOVER_TIMEOUT: Duration = Duration::from_secs(30);
/// Time after which a return asks for a refused switchover again.
const SWITCHOVER_RETRY: Duration = Duration::from_secs(1);

impl State {
    /// Returns the region whose stored evacuation a new run would change.
    pub(super) fn region_for_new_run<'a>(&self, of: &'a RunOf) -> Option<&'a RegionName> {
        let RunOf::Region { region, back, .. } = of else { return None };
        let is_stored = self.data.evacuations.get(region).is_some_and(|it| it.is_in_force());
        (self.data.logic_version >= OVERRIDE_RECORDS && (is_stored || !back)).then_some(region)
    }

    /// Returns the region whose stored evacuation a run changes.
    pub(crate) fn region_changed_by_run<'a>(&self, run: &'a PlanRun) -> Option<&'a RegionName> {
        let region = run.spec.region.as_ref()?;
        (self.data.evacuations.get(region)?.run == run.id).then_some(region)
    }

    /// Returns `true` if a run has changed a stored evacuation, even if it was not the last to.
    pub(super) fn is_evacuation_run(&self, run: &PlanRun) -> bool {
        [EVACUATE, super::start::RETURN].contains(&run.plan.as_str())
            && RecoveryPlan::named(&self.data.resources, &run.plan).is_none()
            && run.spec.region.as_ref().is_some_and(|it| self.data.evacuations.contains_key(it))
    }

    /// Checks that no other run is changing the evacuation of a region.
    pub(super) fn check_no_open_evacuation_run(
        &self,
        region: &RegionName,
    ) -> Result<(), Rejection> {
        let last = self.data.evacuations.get(region).and_then(|it| self.data.runs.get(&it.run));
        let Some(run) = last.filter(|run| run.is_open()) else { return Ok(()) };
        Err(refused(
            format!("run {} of plan {} is still moving region {region}", run.id, run.plan),
            format!("wait for it, or end it: holdfast plan abort {}", run.id),
        ))
    }

    /// Returns the evacuation as a run leaves it after its last wave.
    fn evacuation_after_run(&self, run: &PlanRun, region: &RegionName) -> Evacuation {
        let pending = BTreeSet::new();
        match self.data.evacuations.get(region).filter(|_| run.spec.direction == Direction::Back) {
            Some(present) => Evacuation {
                run: run.id,
                is_returning: true,
                pending,
                ..Evacuation::clone(present)
            },
            None => Evacuation {
                run: run.id,
                to: run.spec.to.clone(),
                actor: run.by.name.clone(),
                reason: run.reason.clone(),
                started_at: run.started_at,
                override_rules: run.override_rules.clone(),
                is_returning: false,
                pending,
                earlier: Vec::new(),
            },
        }
    }

    /// Stores the evacuation or its end, for every service but those of later waves.
    pub(super) fn begin_evacuation_run(
        &mut self,
        work: &mut ApplyContext<'_>,
        run: &PlanRun,
        region: &RegionName,
    ) {
        let mut evacuation = self.evacuation_after_run(run, region);
        let former = self.data.evacuations.get(region);
        for (id, _) in run.targets.iter().filter(|(_, target)| target.wave > 0) {
            evacuation.set_service_included(id, former.is_some_and(|former| former.covers(id)));
        }
        if let Some(mut former) = former.map(|former| Evacuation::clone(former)) {
            evacuation.earlier = core::mem::take(&mut former.earlier);
            evacuation.earlier.push(former);
            if evacuation.earlier.len() > MAX_ROLLBACKS {
                evacuation.earlier.remove(0);
                // No run owns the oldest one, because what it replaced is forgotten.
                evacuation.earlier[0].run = RunId(0);
            }
        }
        let services = self.services_of(&run.spec).into_iter().map(|it| it.spec.id.clone());
        let reached: Vec<ServiceId> =
            services.filter(|id| !evacuation.pending.contains(id)).collect();
        let is_returning = evacuation.is_returning;
        self.data.unindexed().evacuations.insert(region.clone(), Arc::new(evacuation));
        self.unchecked.regions.insert(region.clone());
        for id in &reached {
            work.touch(id, Touch::Ordered);
            if is_returning {
                self.end_legacy_evacuation_placement(work, id, region);
            }
        }
    }

    /// Ends what an evacuation from before logic version 19 has left in a service's placement.
    fn end_legacy_evacuation_placement(
        &mut self,
        work: &mut ApplyContext<'_>,
        id: &ServiceId,
        region: &RegionName,
    ) {
        let Some(service) = self.data.services.get(id) else { return };
        let Some(placed) = self.placement_of(id).filter(|it| it.plan.as_str() == EVACUATE) else {
            return;
        };
        let pools = pools_in(&service.spec, region);
        let is_own = self.data.runs.get(&RunId(placed.run));
        let is_own = is_own.is_none_or(|run| run.spec.region.as_ref() == Some(region));
        if is_own && placed.layout.drained.is_subset(&pools) {
            self.unplace(work, id, true, &format!("the evacuation of {region} is over"));
        }
    }

    /// Brings the task's service into the evacuation or out of it, and waits for its switchover.
    pub(super) fn run_evacuation_task(
        &mut self,
        work: &mut ApplyContext<'_>,
        turn: &mut TaskContext<'_>,
        region: &RegionName,
    ) -> Progress {
        let Some(id) = turn.task.service.clone() else { return Progress::Done };
        let now = self.data.at;
        let former = self.data.evacuations.get(region).and_then(|it| it.earlier.last());
        let is_covered = match turn.undo {
            true => former.is_some_and(|former| former.covers(&id)),
            false => turn.run.spec.direction != Direction::Back,
        };
        if self.data.evacuations.get(region).is_some_and(|it| it.covers(&id) != is_covered) {
            self.change_evacuation(region, |evacuation| {
                evacuation.set_service_included(&id, is_covered)
            });
            if !is_covered {
                self.end_legacy_evacuation_placement(work, &id, region);
            }
            self.change_service(&id, |service, _| service.recheck = Some(now + NEXT_ENTRY));
            turn.task.until = Some(now + NEXT_ENTRY);
        }
        if turn.task.until.is_some_and(|until| now < until) {
            return Progress::Open;
        }
        if let Some(progress) = self.await_switchover(turn, &id, is_covered) {
            return progress;
        }
        if !turn.undo
            && let Some((service, target)) = self.data.services.get(&id).zip(turn.target_mut())
        {
            service.set_target_to_serving_pool(target);
        }
        Progress::Done
    }

    /// Waits for the switchover that an evacuation or its end has requested, if there is one.
    fn await_switchover(
        &mut self,
        turn: &mut TaskContext<'_>,
        id: &ServiceId,
        is_leaving: bool,
    ) -> Option<Progress> {
        let now = self.data.at;
        let service = self.data.services.get(id)?;
        let writer = service.writer.clone()?;
        if writer.switchover.is_some() || service.switchover_refusal().is_some() {
            turn.task.stage = 1;
        }
        let is_return = !is_leaving && !turn.undo;
        if turn.task.stage == 0 {
            // A writer never fails back by itself, so the operator has to know.
            let home = &turn.target()?.to;
            if is_return && service.outranks_serving_pool(home) && self.check_up(id, home).is_err()
            {
                turn.run.left_out.push(id.clone());
            }
            return None;
        }
        if writer.refusal.is_empty() {
            return (writer.switchover.is_some() || !writer.published).then_some(Progress::Open);
        }
        let give_up_at = turn.run.steps[turn.place].began_at + REFUSED_SWITCHOVER_TIMEOUT;
        if now >= give_up_at {
            turn.run.left_out.extend(is_return.then(|| id.clone()));
            return None;
        }
        turn.task.retry_at = Some(give_up_at);
        // An evacuation keeps asking by itself, while its end asks only once.
        let home = &turn.target()?.to;
        if is_return
            && writer.switchover.is_none()
            && service.automatic.active.as_ref() != Some(home)
        {
            self.change_service(id, |service, _| {
                service.force_active_pool(home);
                service.recheck = service.recheck.into_iter().chain([now + SWITCHOVER_RETRY]).min();
            });
        }
        Some(Progress::Held(writer.refusal.clone()))
    }

    /// Returns the state in which a run ends: an evacuation that left services behind has failed.
    pub(super) fn end_evacuation_run(&mut self, run: &mut PlanRun, state: RunState) -> RunState {
        let Some(region) = self.region_changed_by_run(run).cloned() else { return state };
        if state == RunState::RolledBack {
            self.reverse_evacuation(run, &region);
        }
        if state != RunState::Succeeded {
            return state;
        }
        if run.spec.direction == Direction::Back {
            let refusal = |id: &ServiceId| {
                let why = match self.writer_of(id)?.refusal.as_str() {
                    "" => run
                        .targets
                        .contains_key(id)
                        .then_some("its pool in the region is not up")?,
                    refusal => refusal,
                };
                Some((id.clone(), why.to_string()))
            };
            let Some(list) =
                format_service_list(&run.left_out.iter().filter_map(refusal).collect())
            else {
                return state;
            };
            run.note = format!(
                "region {region} is back in use, but these services need `holdfast failback`: {list}"
            );
            return RunState::Failed;
        }
        // Services that have nowhere to go fail the run only if there are no others.
        let immovable = run.left_out.iter().filter(|_| run.targets.is_empty());
        let services =
            run.targets.keys().chain(immovable).filter_map(|id| self.data.services.get(id));
        let remaining: BTreeMap<ServiceId, String> = services
            .filter_map(|it| Some((it.spec.id.clone(), it.reason_not_evacuated(&region)?)))
            .collect();
        let Some(list) = format_service_list(&remaining) else { return state };
        run.note = format!(
            "region {region} is evacuated, but these services stay until they can move: {list}"
        );
        run.left_out.extend(remaining.into_keys().filter(|id| run.targets.contains_key(id)));
        RunState::Failed
    }

    /// Completes a rollback: restores the record that the run replaced.
    fn reverse_evacuation(&mut self, run: &PlanRun, region: &RegionName) {
        let evacuations = self.data.unindexed().evacuations;
        let mut earlier =
            evacuations.remove(region).map(|it| it.earlier.clone()).unwrap_or_default();
        if let Some(former) = earlier.pop() {
            evacuations.insert(region.clone(), Arc::new(Evacuation { earlier, ..former }));
        }
        self.unchecked.regions.insert(region.clone());
        let now = self.data.at;
        let services = self.services_of(&run.spec).into_iter().map(|it| it.spec.id.clone());
        for id in services.collect::<Vec<_>>() {
            self.change_service(&id, |service, _| service.recheck = Some(now));
        }
    }

    /// Returns a copy of a service's data, decided under this evacuation.
    fn preview_evacuated_service(
        &self,
        id: &ServiceId,
        region: &RegionName,
        evacuation: &Arc<Evacuation>,
    ) -> Result<Self, Rejection> {
        let mut data = self.snapshot_for_service(id)?;
        data.evacuations.insert(region.clone(), evacuation.clone());
        let mut copy = Self::restore(data);
        copy.preview_decision_after_change(id, |copy, work| {
            if evacuation.is_returning {
                copy.end_legacy_evacuation_placement(work, id, region);
            }
            Ok(())
        })?;
        Ok(copy)
    }

    /// Returns what a run would do, by deciding for a copy of each of its services.
    pub(super) fn preview_evacuation(
        &self,
        mut run: PlanRun,
        region: &RegionName,
    ) -> Result<DryRun, Rejection> {
        let evacuation = Arc::new(self.evacuation_after_run(&run, region));
        let mut steps = Vec::new();
        let mut stuck: BTreeMap<ServiceId, String> = BTreeMap::new();
        for wave in 0..run.waves {
            let mut moves = BTreeMap::new();
            let mut remaining = BTreeMap::new();
            for (id, target) in run.targets.iter_mut().filter(|(_, target)| target.wave == wave) {
                let before = self.service(id)?;
                let copy = self.preview_evacuated_service(id, region, &evacuation)?;
                let after = copy.service(id)?;
                let mut needed = before.spec.context.depends_on.iter();
                let awaited = needed.find(|it| !it.soft && stuck.contains_key(&it.service));
                let awaited = awaited.filter(|_| before.is_served_from(region));
                let awaited =
                    awaited.map(|it| IntentObstacle::Dependency(it.service.clone()).to_string());
                if let Some(why) = awaited.or_else(|| after.reason_not_evacuated(region)) {
                    remaining.insert(id.clone(), why);
                    before.set_target_to_serving_pool(target);
                    continue;
                }
                after.set_target_to_serving_pool(target);
                let verb = if after.selection.same_answer(&before.selection) {
                    "stay on"
                } else {
                    "move to"
                };
                moves.insert(id.clone(), format!("{verb} pool {}", target.to));
            }
            steps.extend(run.spec.steps.first().map(|step| DryStep {
                wave,
                step: step.name().into(),
                kind: step.r#type,
                would: format_service_list(&moves).unwrap_or_else(|| "move nothing yet".into()),
                problem: format_service_list(&remaining),
            }));
            stuck.extend(remaining);
        }
        run.left_out.extend(stuck.into_keys());
        Ok(DryRun { plan: run.plan, targets: run.targets, left_out: run.left_out, steps })
    }
}

impl ServiceState {
    /// Returns `true` if a pool comes before the one that serves.
    fn outranks_serving_pool(&self, pool: &PoolName) -> bool {
        let priority =
            |name: &PoolName| Some(self.spec.pools.iter().find(|it| it.name == *name)?.priority);
        priority(pool) < self.selection.active.as_ref().and_then(priority)
    }

    /// Replaces the pool that a run expected by the one that serves.
    fn set_target_to_serving_pool(&self, target: &mut RunTarget) {
        if let Some(serving) = &self.selection.active {
            target.to = serving.clone();
            target.from.retain(|pool| pool != serving);
        }
    }

    /// Returns why the service is still answered from an evacuated region, if it is.
    fn reason_not_evacuated(&self, region: &RegionName) -> Option<String> {
        let record = self.evacuation_drain_intent(region)?;
        match record.status(&self.guidance.intents, &self.spec, &self.selection) {
            IntentStatus::Effective => None,
            IntentStatus::Outranked(stronger) => Some(stronger.to_string()),
            IntentStatus::Unmet => Some(match (&record.obstacle, self.switchover_refusal()) {
                (Some(obstacle), _) => obstacle.to_string(),
                (None, Some(refusal)) => refusal.into(),
                (None, None) => "no other pool can serve".into(),
            }),
        }
    }
}

/// Returns the first services with their texts; `None` if there are none.
fn format_service_list(services: &BTreeMap<ServiceId, String>) -> Option<String> {
    let named = services.iter().take(MAX_NAMED).map(|(id, text)| format!("{id}: {text}"));
    let mut parts: Vec<String> = named.collect();
    if services.len() > MAX_NAMED {
        parts.push(format!("and {} more services", services.len() - MAX_NAMED));
    }
    (!parts.is_empty()).then(|| parts.join("; "))
}
