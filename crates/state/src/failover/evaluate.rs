//! Decides for the services that an entry touched, and records the events.
//!
//! A service's selection changes at most once per entry, so the entry's index can name its epoch.

use alloc::boxed::Box;
use alloc::collections::VecDeque;
use alloc::sync::Arc;
use alloc::vec::Vec;

use holdfast_failover::decision::{Basis, BlockReason, Cause, Selection};
use holdfast_failover::intent::Intent;
use holdfast_failover::observation::ObserverState;
use holdfast_failover::pipeline::AutomationLimits;
use holdfast_failover::quorum::Verdict;
use holdfast_failover::selection::{Blocked, Decision};
use holdfast_types::id::{Epoch, ServiceId};
use holdfast_types::logic_version::{
    BOUNDED_DAMPING, BUDGETS_BY_TIER, FAMILY_RECORDS, OVERRIDE_RECORDS, POOL_MOVES_ONLY,
    RECOVERY_PLANS,
};
use holdfast_types::spec::{AddressFamily, AllDown, Settings};
use holdfast_types::time::Timestamp;

use super::decide::{DecisionContext, DecisionWithInputs};
use super::frozen_selector::note_departures;
use super::reroutes::RerouteContext;
use super::verdicts::KeptVerdicts;
use super::writers::Proposal;
use crate::log::event::Event;
use crate::pipeline::{ApplyContext, Touch};
use crate::resources::maintenance::Covered;
use crate::{EndpointState, OpinionState, ServiceState, State};

/// Returns the all-down policy that chose the answer, if nothing is up.
///
/// A service without endpoints has nothing to choose from.
fn all_down(service: &ServiceState) -> Option<AllDown> {
    let Selection { basis, served, refused, .. } = &*service.selection;
    let chose = *basis == Basis::AllDown && (*refused || !served.is_empty());
    chose.then(|| service.spec.failover.all_down.clone())
}

impl State {
    pub(crate) fn evaluate_touched(&mut self, work: &mut ApplyContext<'_>) {
        let mut judged = self.judge_ahead(work);
        let touched = core::mem::take(&mut work.touched);
        let mut in_order: Vec<_> = touched.iter().collect();
        if self.data.logic_version >= BUDGETS_BY_TIER {
            in_order.sort_by_cached_key(|(id, _)| self.data.services.get(id).map(|it| it.tier()));
        }
        for (id, touch) in in_order {
            let kept = judged.remove(id).unwrap_or_else(|| self.judge(work, id));
            self.note_unjudged(work, id);
            if self.is_frozen(id) {
                self.published.mark(id);
                continue;
            }
            self.decide(work, id, *touch, &kept);
            self.settle_authorization(work, id);
            self.keep_writer(work, id);
            self.settle_ttl(work, id);
            self.update_deliveries(id);
            self.schedule_abandoned(id);
            self.published.mark(id);
        }
        self.end_failed_runs(touched.keys());
    }

    /// Decides what a service serves.
    fn decide(
        &mut self,
        work: &mut ApplyContext<'_>,
        id: &ServiceId,
        touch: Touch,
        kept: &KeptVerdicts,
    ) {
        let budget_full_until = self.move_budget_available_at(id);
        let (covered, recheck) = self.evaluate_maintenance_and_drills(work, id);
        let Some(service) = self.data.services.get(id) else { return };
        let leader = self.leader_of_moves(id);
        let limits = AutomationLimits {
            warm_up_until: self.data.warm_up_until,
            budget_full_until,
            removals: self.removal_room(id),
            exempts_outages: self.data.settings.exempt_outages,
            hold: self.hold_of(id, leader),
            approved: None,
            confines_fail_open: leader.is_some() || service.spec.failover.prevent_cross_region,
        };
        let is_approved = touch == Touch::Approved || service.has_approved_switchover();
        let occasion = DecisionContext { touch, stale: &kept.stale, is_approved, limits };
        // A trigger has to see a pool that failed under a pause or in the warm-up.
        let hidden_until = self.has_trigger(id).then(|| self.hidden_until(id)).flatten();
        let decided = match self.data.logic_version >= OVERRIDE_RECORDS {
            true => self.run_decision_pipeline(work, id, &occasion),
            false => self.run_legacy_selector(id, &occasion, &covered),
        };
        let Some(DecisionWithInputs { mut decision, health, former_records }) = decided else {
            return;
        };
        decision.recheck =
            [decision.recheck, recheck, hidden_until, kept.held_until].into_iter().flatten().min();
        self.follow_writer(work, id, &Proposal { footings: &health, is_approved }, &mut decision);
        // New names are a new answer too, with an epoch of its own.
        if let Some(published) = work.before_rename.remove(id) {
            self.change_service(id, |service, _| service.selection = published);
        }
        self.take(work, id, touch, decision, &former_records);
        self.settle_readers(work, id, &health);
        self.settle_routes(
            work,
            id,
            &RerouteContext { footings: health, held_pools: covered.held },
        );
    }

    /// Returns what windows may do to a service, and when to ask again. Ends a fault that must yield.
    fn evaluate_maintenance_and_drills(
        &mut self,
        work: &mut ApplyContext<'_>,
        id: &ServiceId,
    ) -> (Covered, Option<Timestamp>) {
        let mut covered = self.covered(id);
        covered.drained.retain(|name| Some(name) != self.plan_managed_writer(id));
        let mut recheck = None;
        if self.data.logic_version >= RECOVERY_PLANS {
            recheck = self.admit_window_drains(work, id, &mut covered.drained);
            self.end_yielding_fault(work, id);
        }
        (covered, recheck)
    }

    /// Applies a decision: stores it, raises the epoch if the answer changed, and records the
    /// events.
    fn take(
        &mut self,
        work: &mut ApplyContext<'_>,
        id: &ServiceId,
        touch: Touch,
        decision: Decision,
        former_records: &[Intent],
    ) {
        let (at, epoch) = (self.data.at, Epoch(self.entry_number()));
        let pools_only = self.data.logic_version >= POOL_MOVES_ONLY;
        let is_same = match self.data.logic_version >= FAMILY_RECORDS {
            true => Selection::same_records,
            false => Selection::same_answer,
        };
        let Decision { automatic, selection, cause, blocked, steps, recheck, settled, removed } =
            decision;
        self.count_removals(removed);
        let steps = self.published.share_steps(&steps);
        let cause = cause.unwrap_or(default_change_cause(touch));
        let reported = if cause == Cause::Ordered && self.is_failover_by_plan(id, &selection) {
            Cause::Failed
        } else {
            cause
        };
        let changed = self.change_service(id, |service, data| {
            if !settled {
                work.emit_as_group(Some(id), Event::DecisionUnsettled);
            }
            let is_reported =
                service.blocked.as_deref().zip(blocked.as_ref()).is_some_and(|(was, now)| {
                    was.reason == now.reason && is_same(&was.wanted, &now.wanted)
                });
            if let Some(blocked) = blocked.as_ref().filter(|_| !is_reported) {
                work.emit_as_group(Some(id), blocked_event(blocked));
            }
            let changed = !is_same(&selection, &service.selection);
            let from = (selection != *service.selection)
                .then(|| core::mem::replace(&mut service.selection, Arc::new(compact(selection))));
            service.automatic = automatic;
            service.blocked = blocked.map(Box::new);
            service.recheck = recheck;
            if *data.logic_version >= BOUNDED_DAMPING {
                service.departures.clear();
            } else if pools_only {
                note_departures(service, from.as_deref(), at);
            }
            service.steps = steps;
            service.decided_at = at;
            service.note_reached();
            if is_good(service) {
                service.last_good = Some(service.selection.clone());
            }
            let from = from.filter(|_| changed)?;
            service.epoch = epoch;
            service.selected_at = at;
            let counts = !pools_only || from.changes_pool(&service.selection);
            let shifts = cause == Cause::Ordered || cause.is_automatic() && counts;
            if shifts && *data.logic_version >= RECOVERY_PLANS {
                service.guidance.shifted_at = Some(at);
            }
            if *data.logic_version >= OVERRIDE_RECORDS {
                service.record_last_move(cause, &from, former_records);
            }
            let event = Event::SelectionChanged {
                epoch: service.epoch,
                trouble_since: trouble_since(service, &from, reported),
                all_down: all_down(service),
                from: Arc::unwrap_or_clone(from),
                to: Selection::clone(&service.selection),
                cause: reported,
            };
            if cause.is_automatic() && counts {
                service.moves.push(at);
                if cause != Cause::Failed || !data.settings.exempt_outages {
                    count_move(data.moves, at);
                }
            }
            work.emit_as_group(Some(id), event);
            Some(service.spec.dns.name.clone())
        });
        if let Some(name) = changed.flatten() {
            self.touch_zone(&name, work.index);
        }
    }
}

/// Returns the cause of a change that is not automatic, even if it had to wait for a verdict.
fn default_change_cause(touch: Touch) -> Cause {
    match touch {
        Touch::Declared | Touch::Resolved => Cause::Declared,
        Touch::Ordered | Touch::Approved | Touch::Observed => Cause::Ordered,
    }
}

/// Drops the spare capacity of a selection, because each service keeps its own for long.
fn compact(selection: Selection) -> Selection {
    let is_compact =
        selection.served.capacity() == selection.served.len() && selection.family.is_none();
    if is_compact { selection } else { Selection::clone(&selection) }
}

/// Counts an automatic move against the group's budget, which remembers no more moves than its
/// size.
pub(super) fn count_move(moves: &mut VecDeque<Timestamp>, at: Timestamp) {
    moves.push_back(at);
    if moves.len() > Settings::MOST_MOVES {
        moves.pop_front();
    }
}

/// Returns `true` if something served is up, so `last_known_good` should remember the selection.
fn is_good(service: &ServiceState) -> bool {
    let up = |name| {
        service.endpoints.get(name).is_some_and(|e: &EndpointState| e.verdict == Verdict::Up)
    };
    service.selection.basis != Basis::AllDown
        && !service.selection.is_all_down_in(AddressFamily::Ipv4)
        && service.selection.served.iter().any(|one| up(&one.endpoint))
}

fn blocked_event(blocked: &Blocked) -> Event {
    let wanted = blocked.wanted.clone();
    match blocked.reason {
        BlockReason::ObserveMode => Event::MoveWithheld { wanted },
        reason => Event::MoveBlocked { reason, wanted },
    }
}

/// Returns the time of the first failed probe on an endpoint that a departure removed.
fn trouble_since(service: &ServiceState, from: &Selection, cause: Cause) -> Option<Timestamp> {
    if cause != Cause::Failed {
        return None;
    }
    let down = |opinion: &&OpinionState| opinion.state == ObserverState::Down;
    // A verdict from before logic version 12 is not dated.
    let earliest = |endpoint: &EndpointState| {
        let checks = endpoint.required_checks(&service.spec);
        let opinions = checks.flat_map(|(_, check)| check.opinions.values());
        opinions.filter(down).map(|opinion| opinion.since).min()
    };
    from.served
        .iter()
        .filter_map(|one| service.endpoints.get(&one.endpoint))
        .filter(|endpoint| endpoint.verdict == Verdict::Down)
        .filter_map(|endpoint| endpoint.probed_at.or_else(|| earliest(endpoint)))
        .min()
}

#[cfg(test)]
mod tests {
    use holdfast_types::id::GroupId;
    use holdfast_types::spec::fixtures::{service, zone};

    use super::*;
    use crate::log::command::{Actor, Command, Entry};

    fn entry(command: Command) -> Entry {
        Entry { at: Timestamp(1), actor: Actor::system(), request_id: None, command, digest: None }
    }

    /// Returns the events that a decision leaves, which changes nothing.
    fn recorded(settled: bool) -> Vec<Event> {
        let mut state = State::new(GroupId(1));
        for command in [
            Command::RaiseLogicVersion { version: State::LOGIC_VERSION },
            Command::ApplyZone { zone: zone(), if_revision: None },
            Command::ApplyService { service: service(), if_revision: None },
        ] {
            let index = state.index() + 1;
            state.apply(index, &entry(command)).outcome.result.expect("possible");
        }
        let id = service().id;
        let stored = state.data.services.get(&id).expect("declared");
        let decision = Decision {
            automatic: stored.automatic.clone(),
            selection: Selection::clone(&stored.selection),
            cause: None,
            blocked: None,
            steps: Vec::new(),
            recheck: None,
            settled,
            removed: 0,
        };
        let (index, entry) = (state.index() + 1, entry(Command::AdvanceTime));
        let mut work = ApplyContext::new(index, &entry);
        state.take(&mut work, &id, Touch::Observed, decision, &[]);
        state.chain(work).into_iter().map(|record| record.content.event).collect()
    }

    #[test]
    fn a_decision_that_never_settles_is_recorded() {
        assert_eq!(recorded(false), [Event::DecisionUnsettled]);
        assert!(recorded(true).is_empty());
    }
}
