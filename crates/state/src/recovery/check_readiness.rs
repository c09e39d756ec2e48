//! Checks the [readiness](crate::recovery::readiness) of plans, and asks their hooks.
//!
//! An entry that changes something only notes that. The check follows a second later, so no
//! failover waits for it, and many changes cost one check. A plan is left alone while one of its
//! services is in a run. A group without plans does none of this.

mod judge;
mod prediction;
mod questions;
#[cfg(test)]
mod tests;

use alloc::collections::BTreeSet;
use alloc::format;
use alloc::string::ToString;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::time::Duration;

use holdfast_ops::alert::{AlertFamily, AlertKey, Severity};
use holdfast_ops::resource::{Hook, HookType, RecoveryPlan};
use holdfast_types::id::{AgentId, ResourceName, ServiceId};
use holdfast_types::time::Timestamp;

use self::questions::Question;
use crate::log::command::Command;
use crate::log::event::Event;
use crate::monitoring::conditions::{Condition, Conditions};
use crate::pipeline::ApplyContext;
use crate::recovery::hook_call::{CallOwner, CallResult, EndedCall};
use crate::recovery::readiness::{HookInquiry, PlanCheck, PlanChecks};
use crate::{AgentState, Snapshot, State};

/// Time from a change to its check.
const SETTLES_IN: Duration = Duration::from_secs(1);
/// Time after which a hook is asked again whose answer was a finding.
const RETRY_AFTER: Duration = Duration::from_secs(300);
/// Number of services after which an entry checks no further plan.
const MOST_PER_ENTRY: u32 = 5000;
/// Pause after a check, for each service that it looked at.
const REST_PER_SERVICE: Duration = Duration::from_millis(1);
/// Longest output of a hook that is kept, in bytes.
const LONGEST_OUTPUT: usize = 200;

/// Returns the conditions that hold for all plans.
pub(crate) fn conditions(data: &Snapshot) -> Conditions {
    data.readiness.plans.iter().flat_map(|(name, check)| of_plan(name, check)).collect()
}

fn of_plan(name: &ResourceName, check: &PlanCheck) -> Conditions {
    if check.findings.is_empty() {
        return Conditions::new();
    }
    let family = AlertFamily::PlanNotReady;
    let worst = if check.urgent { Severity::Critical } else { Severity::Warning };
    let tier = check.tier.map(|tier| tier.number().to_string()).unwrap_or_default();
    let labels = [("plan", name.as_str()), ("tier", tier.as_str()), ("owner", &*check.owner)];
    let condition = Condition::new(family, family.severity(check.tier).min(worst), labels);
    Conditions::from([(AlertKey::new(family.label(), name.as_str()), condition)])
}

impl State {
    /// Notes changes and answers of hooks, and checks the plans that are due.
    pub(crate) fn check_plans(&mut self, work: &mut ApplyContext<'_>) {
        let is_new_plan = |event: &Event| match event {
            Event::ResourceApplied { resource } => RecoveryPlan::of(&resource.spec).is_some(),
            _ => false,
        };
        let mut events = work.happenings.iter().map(|(_, happening)| &happening.event);
        if self.data.readiness.due.is_none() && !events.any(is_new_plan) {
            return;
        }
        for ended in work.take_calls(|owner| matches!(owner, CallOwner::Readiness(_))) {
            self.take_answer(&ended);
        }
        if self.may_matter_to_plans(work) {
            self.data.unindexed().readiness.changed = work.index;
            self.check_soon();
        }
        if self.data.readiness.due.is_some_and(|due| due <= self.data.at) {
            self.check_due_plans(work);
        }
    }

    fn may_matter_to_plans(&self, work: &ApplyContext<'_>) -> bool {
        let mut events = work.happenings.iter().map(|(_, happening)| &happening.event);
        events.any(|event| !matches!(event, Event::CommandRefused { .. }))
            || match &work.entry.command {
                Command::ReportConditions { .. }
                | Command::ReportHeadroom { .. }
                | Command::RecordDelivery(_) => true,
                Command::ChangeCall { id, .. } | Command::ChangeGuardCall { id, .. } => {
                    self.data.calls.tests.back().is_some_and(|test| test.id == *id)
                }
                _ => false,
            }
    }

    fn check_soon(&mut self) {
        let soon = self.data.at + SETTLES_IN;
        let checks = self.data.unindexed().readiness;
        let soon = soon.max(checks.rests_until);
        checks.due = Some(checks.due.map_or(soon, |due| due.min(soon)));
    }

    fn take_answer(&mut self, ended: &EndedCall) {
        let CallOwner::Readiness(plan) = &ended.owner else { return };
        let hook = Hook::named(&self.data.resources, &ended.hook);
        let is_command = hook.is_some_and(|hook| hook.r#type == HookType::Command);
        let agent = ended.agent.filter(|id| is_command && !self.is_agent_lost(*id));
        let line = ended.result.output.lines().next().unwrap_or_default();
        let output = line[..line.floor_char_boundary(LONGEST_OUTPUT)].into();
        let at = self.data.at;
        let Some(check) = self.data.unindexed().readiness.plans.get_mut(plan) else { return };
        let check = Arc::make_mut(check);
        if let Some(inquiry) = check.inquiries.iter_mut().find(|one| one.call == Some(ended.id)) {
            inquiry.result = Some(CallResult { output, ..ended.result.clone() });
            (inquiry.call, inquiry.agent) = (None, agent);
            check.due = at;
        }
        self.check_soon();
    }

    fn is_agent_lost(&self, id: AgentId) -> bool {
        self.data.agents.get(&id).is_none_or(AgentState::fell_silent)
    }

    /// Checks the plans that are due, beginning with the one that has waited longest.
    fn check_due_plans(&mut self, work: &mut ApplyContext<'_>) {
        let (at, resources) = (self.data.at, self.data.resources.clone());
        let PlanChecks { plans: known, changed, .. } = self.data.readiness.clone();
        for name in known.keys().filter(|name| RecoveryPlan::named(&resources, name).is_none()) {
            self.put_check(work, name, None);
        }
        let is_due = |check: &Arc<PlanCheck>| check.index < changed || check.due <= at;
        let mut due: Vec<_> = RecoveryPlan::all(&resources).collect();
        due.retain(|(name, _)| known.get(*name).is_none_or(is_due));
        due.sort_by_key(|(name, _)| known.get(*name).map(|check| check.index));
        let open = self.data.runs.values().filter(|run| run.is_open());
        let moving: BTreeSet<ServiceId> =
            open.flat_map(|run| run.targets.keys().cloned()).collect();
        let (mut due, mut looked_at) = (due.into_iter(), 0_u32);
        let mut is_unfinished = false;
        while looked_at < MOST_PER_ENTRY
            && let Some((name, plan)) = due.next()
        {
            let check = self.check_plan(work, name, plan, &moving);
            looked_at = looked_at.saturating_add(check.services.max(1));
            let was_ready = known.get(name).is_none_or(|before| before.findings.is_empty());
            let runs_it = |(_, other): (_, &RecoveryPlan)| other.children().contains(name);
            if was_ready != check.findings.is_empty() && RecoveryPlan::all(&resources).any(runs_it)
            {
                self.data.unindexed().readiness.changed = work.index + 1;
                is_unfinished = true;
            }
            self.put_check(work, name, Some(check));
        }
        let checks = self.data.unindexed().readiness;
        checks.rests_until = at + REST_PER_SERVICE.saturating_mul(looked_at);
        let next = checks.plans.values().map(|check| check.due).min();
        checks.due = next.map(|next| next.max(checks.rests_until));
        if is_unfinished || due.next().is_some() {
            self.check_soon();
        }
    }

    fn check_plan(
        &mut self,
        work: &mut ApplyContext<'_>,
        name: &ResourceName,
        plan: &RecoveryPlan,
        moving: &BTreeSet<ServiceId>,
    ) -> PlanCheck {
        let (index, at) = (work.index, self.data.at);
        let before = self.data.readiness.plans.get(name).cloned().unwrap_or_default();
        let moves = self.moves_of(plan);
        if moves.iter().any(|one| moving.contains(&one.service.spec.id)) {
            let mut check = Arc::unwrap_or_clone(before);
            (check.index, check.at, check.due) = (index, at, at + PlanCheck::EVERY);
            check.unknown = "a run is moving its services".into();
            check.inquiries.iter_mut().for_each(|inquiry| inquiry.open = false);
            self.judge_start(&mut check, name);
            return check;
        }
        let questions = questions::of_plan(&self.data, name, plan, &moves);
        let mut inquiries: Vec<HookInquiry> =
            questions.iter().map(|question| question.continuing(&before.inquiries)).collect();
        let answers: Vec<_> = questions.iter().zip(&inquiries).collect();
        let mut check = self.judge_plan(name, plan, &moves, &answers);
        check.index = index;
        for (question, inquiry) in questions.into_iter().zip(&mut inquiries) {
            check.due = check.due.min(self.inquire(work, question, inquiry));
        }
        PlanCheck { inquiries, ..check }
    }

    /// Asks a question if that is due. Returns when to look at it again.
    fn inquire(
        &mut self,
        work: &mut ApplyContext<'_>,
        question: Question,
        inquiry: &mut HookInquiry,
    ) -> Timestamp {
        let at = self.data.at;
        inquiry.open = true;
        if inquiry.call.is_some_and(|id| self.data.calls.open.contains_key(&id)) {
            return at + PlanCheck::EVERY;
        }
        inquiry.call = None;
        if let Some(next) = self.next_inquiry(&question, inquiry).filter(|next| *next > at) {
            inquiry.open = false;
            return next;
        }
        let open = self.data.calls.open.values();
        let asked = open.filter(|call| matches!(call.owner, CallOwner::Readiness(_))).count();
        if asked < PlanCheck::MOST_ASKED
            && let Ok(id) = self.open_call(work, question.call)
        {
            (inquiry.call, inquiry.asked_at) = (Some(id), Some(at));
            return at + PlanCheck::EVERY;
        }
        at + SETTLES_IN
    }

    /// Returns the time until which the last answer holds; `None` if it holds no longer.
    fn next_inquiry(&self, question: &Question, inquiry: &HookInquiry) -> Option<Timestamp> {
        let (asked_at, result) = (inquiry.asked_at?, inquiry.result.as_ref()?);
        if inquiry.agent.is_some_and(|id| self.is_agent_lost(id)) {
            return None;
        }
        if question.finding(result).is_none() {
            return Some(asked_at + PlanCheck::EVERY);
        }
        // Somebody may have mended the hook.
        let mut tests = self.data.calls.tests.iter().filter(|test| test.hook == inquiry.hook);
        let was_tested = tests.any(|test| test.result.succeeded() && test.opened_at > asked_at);
        (!was_tested).then_some(asked_at + RETRY_AFTER)
    }

    /// Stores the result of a check; `None` if the plan is not declared any more.
    fn put_check(
        &mut self,
        work: &mut ApplyContext<'_>,
        name: &ResourceName,
        check: Option<PlanCheck>,
    ) {
        let calls = |check: &PlanCheck| -> BTreeSet<_> {
            check.inquiries.iter().filter_map(|inquiry| inquiry.call).collect()
        };
        let kept = check.as_ref().map(calls).unwrap_or_default();
        let holding = check.as_ref().map(|check| of_plan(name, check)).unwrap_or_default();
        let plans = &mut self.data.unindexed().readiness.plans;
        let before = match check {
            Some(check) => plans.insert(name.clone(), Arc::new(check)),
            None => plans.remove(name),
        };
        for id in before.as_deref().map(calls).unwrap_or_default().difference(&kept) {
            self.cancel_call(work, *id);
        }
        self.monitor(|monitor| monitor.compare(work, &format!("plan/{name}"), holding));
    }
}
