//! Decides for the services that an entry touched, and records the events.
//!
//! A service's selection changes at most once per entry, so the entry's index can name its epoch.

use alloc::boxed::Box;
use alloc::collections::{BTreeMap, BTreeSet, VecDeque};
use alloc::sync::Arc;
use alloc::vec::Vec;

use holdfast_failover::combine;
use holdfast_failover::decision::{Basis, BlockReason, Cause, Footing, Selection};
use holdfast_failover::observation::ObserverState;
use holdfast_failover::overrides::{Order, Override};
use holdfast_failover::quorum::Verdict;
use holdfast_failover::selection::{
    Admission, Blocked, Brakes, Decision, Families, Inputs, SelectionConstraints, decide,
};
use holdfast_types::id::{EndpointName, Epoch, OverrideId, PoolName, ServiceId};
use holdfast_types::logic_version::{
    BOUNDED_DAMPING, BUDGET_ON_RECOVERY, BUDGETS_BY_TIER, DRAINED_BEFORE_DOWN, DUAL_STACK,
    JOINT_READMISSION, POOL_MOVES_ONLY, RECOVERY_PLANS,
};
use holdfast_types::spec::{AddressFamily, AllDown, Endpoint, Policy, Pool, Service, Settings};
use holdfast_types::time::Timestamp;

use super::reroutes::RerouteContext;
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
            let stale = judged.remove(id).unwrap_or_else(|| self.judge(work, id));
            self.note_unjudged(work, id);
            if self.is_frozen(id) {
                self.published.mark(id);
                continue;
            }
            self.decide(work, id, *touch, &stale);
            self.settle_authorization(work, id);
            self.keep_writer(work, id);
            self.settle_ttl(work, id);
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
        stale: &BTreeSet<EndpointName>,
    ) {
        let at = self.data.at;
        let group_full_until = self.move_budget_wait(id);
        let orders: Vec<Override> = self.orders_of(id).cloned().collect();
        let (covered, recheck) = self.settle_windows_and_faults(work, id);
        let leader = self.leader_of_moves(id);
        let stored = self.data.services.get(id);
        let is_approved =
            touch == Touch::Approved || stored.is_some_and(|it| it.has_approved_switchover());
        let allows_cname = stored.is_some_and(|it| it.allows_cname(&self.data));
        let spares = &self.spares(id, &orders);
        let hold = self.hold_of(id, leader);
        // A trigger has to see a pool that failed under a pause or in the warm-up.
        let hidden_until = self.has_trigger(id).then(|| self.hidden_until(id)).flatten();
        let paused_until = self.paused_until(id);
        let room = self.removal_room(id);
        let version = self.data.logic_version;
        let decision = self.change_service(id, |service, data| {
            forget_old_moves(service, at);
            let mut footings = footings_of(service, &orders, stale, &covered.drained);
            service.apply_roles(&mut footings);
            let pin = pin_of(&service.spec, &orders);
            service.lay_guidance(&mut footings, pin.map(|(pool, _)| pool), leader);
            service.apply_ejections(work, &mut footings, pin.map(|(pool, _)| pool), at);
            service.prefer_ready_standbys(&mut footings);
            if paused_until.is_none() {
                service.lead_to_placed_pool(&footings);
            }
            let held = service.blocked.as_ref().filter(|_| is_approved);
            let approved = held.and_then(|blocked| service.selection.approval(&blocked.wanted));
            // The approval of one address family's move leaves the other family held.
            let hold =
                hold.filter(|_| !is_approved || approved.is_some_and(|it| it.family.is_some()));
            let stays = leader.is_some() || service.spec.failover.prevent_cross_region;
            let guide = SelectionConstraints {
                exempts_outages: data.settings.exempt_outages,
                bounds_damping: version >= BOUNDED_DAMPING,
                ..service.guide(version)
            };
            let decision = decide(&Inputs {
                spec: &service.spec,
                declared: touch == Touch::Declared,
                automatic: &service.automatic,
                footings: &footings,
                pin,
                current: &service.selection,
                last_good: service.last_good.as_deref(),
                departures: (version >= POOL_MOVES_ONLY).then_some(&service.departures),
                version_8: version >= DRAINED_BEFORE_DOWN,
                version_9: version >= JOINT_READMISSION,
                version_15: version >= BUDGET_ON_RECOVERY,
                families: (version >= DUAL_STACK)
                    .then_some(Families { hosts: &service.hosts, allows_cname }),
                brakes: Brakes {
                    at,
                    paused_until,
                    warm_up_until: *data.warm_up_until,
                    moves: &service.moves,
                    group_full_until,
                    held_pools: &covered.held,
                },
                guide: SelectionConstraints { hold, stays, approved, room, spares, ..guide },
            });
            (service.with_role_cause(decision), footings)
        });
        let Some((mut decision, footings)) = decision else { return };
        decision.recheck = [decision.recheck, recheck, hidden_until].into_iter().flatten().min();
        self.follow_writer(work, id, &Proposal { footings: &footings, is_approved }, &mut decision);
        self.take(work, id, touch, decision);
        self.settle_readers(work, id, &footings);
        self.settle_routes(work, id, &RerouteContext { footings, held_pools: covered.held });
    }

    /// Returns what windows may do to a service, and when to ask again. Ends a fault that must yield.
    fn settle_windows_and_faults(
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

    /// Returns the endpoints that a manual failover drains, and no other override, window or plan.
    fn spares(&self, id: &ServiceId, orders: &[Override]) -> Vec<EndpointName> {
        if !orders.iter().any(|order| order.failover) {
            return Vec::new();
        }
        let service = self.data.services.get(id).filter(|it| it.spec.policy == Policy::Failover);
        let Some(service) = service else { return Vec::new() };
        let (spec, guidance) = (&service.spec, &service.guidance);
        let is_spare = |(pool, one): &(&Pool, &Endpoint)| {
            let drains = |order: &&Override| match &order.order {
                Order::Drain(scope) => scope.covers(&one.name, Some(&pool.name)),
                Order::Pin(_) | Order::ForceUp(_) | Order::ForceDown(_) | Order::LowerTtl(_) => {
                    false
                }
            };
            orders.iter().any(|order| drains(&order))
                && orders.iter().filter(drains).all(|order| order.failover)
                && !guidance.drains(&pool.name)
                && !guidance.window_drains.contains(&one.name)
        };
        spec.endpoints().filter(is_spare).map(|(_, one)| one.name.clone()).collect()
    }

    /// Applies a decision: stores it, raises the epoch if the answer changed, and records the
    /// events.
    fn take(
        &mut self,
        work: &mut ApplyContext<'_>,
        id: &ServiceId,
        touch: Touch,
        decision: Decision,
    ) {
        let (at, epoch) = (self.data.at, Epoch(self.entry_number()));
        let pools_only = self.data.logic_version >= POOL_MOVES_ONLY;
        let Decision { automatic, selection, cause, blocked, steps, recheck, settled, removed } =
            decision;
        self.count_removals(removed);
        let steps = self.published.share_steps(&steps);
        let cause = cause.unwrap_or(match touch {
            Touch::Declared | Touch::Resolved => Cause::Declared,
            // Without a cause of its own the answer follows only an order, even one that had to wait for a verdict.
            Touch::Ordered | Touch::Approved | Touch::Observed => Cause::Ordered,
        });
        let reported = if cause == Cause::Ordered && self.is_failover_by_plan(id, &selection) {
            Cause::Failed
        } else {
            cause
        };
        let changed = self.change_service(id, |service, data| {
            if !settled {
                work.emit_as_group(Some(id), Event::DecisionUnsettled);
            }
            note_blocked(work, id, service.blocked.as_deref(), blocked.as_ref());
            let changed = !selection.same_answer(&service.selection);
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

/// Records the departure of endpoints that left the answer because they are down.
///
/// `from` is the former selection, if it differs.
fn note_departures(service: &mut ServiceState, from: Option<&Selection>, at: Timestamp) {
    let ServiceState { spec, automatic, departures, .. } = service;
    departures.retain(|name, _| spec.endpoint(name).is_some());
    let Some(from) = from else { return };
    let left = |name: &EndpointName| automatic.admission.get(name) == Some(&Admission::Out);
    let stays = |name: &EndpointName| {
        service.selection.served.iter().any(|served| served.endpoint == *name)
    };
    for one in from.served.iter().filter(|one| left(&one.endpoint) && !stays(&one.endpoint)) {
        departures.entry(one.endpoint.clone()).or_default().note(at);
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

/// Drops moves that the budget does not count, but keeps the last one for the cooldown.
fn forget_old_moves(service: &mut ServiceState, at: Timestamp) {
    let rules = &service.spec.failover;
    let last = service.moves.last().copied();
    service.moves.retain(|&moved| {
        moved + rules.window > at || Some(moved) == last && moved + rules.cooldown > at
    });
}

/// Returns the verdict and orders of each endpoint.
fn footings_of(
    service: &ServiceState,
    orders: &[Override],
    stale: &BTreeSet<EndpointName>,
    window_drains: &BTreeSet<EndpointName>,
) -> BTreeMap<EndpointName, Footing> {
    let footing = |(name, state): (&EndpointName, &EndpointState)| {
        let declared = if orders.is_empty() { None } else { service.spec.endpoint(name) };
        let pool = declared.map(|(pool, _)| &pool.name);
        let stale = stale.contains(name);
        let up = state.verdict == Verdict::Up && !stale;
        let rules = &service.spec.failover;
        let lengthened = state.flaps.hold_down(rules).saturating_sub(rules.hold_down);
        let mut footing = Footing {
            judged: state.verdict,
            drained: window_drains.contains(name),
            up_since: up.then(|| state.since + lengthened),
            stale,
            flapping: state.flaps.is_flapping(),
            weight_percent: combine::weight_percent(&service.spec, state.verdicts()),
            ..Footing::default()
        };
        for order in orders {
            match &order.order {
                Order::ForceUp(scope) if scope.covers(name, pool) => {
                    footing.forced = Some(Verdict::Up);
                    let since = footing.up_since.unwrap_or(order.set_at);
                    footing.up_since = Some(since.min(order.set_at));
                }
                Order::ForceDown(scope) if scope.covers(name, pool) => {
                    footing.forced = Some(Verdict::Down);
                }
                Order::Drain(scope) if scope.covers(name, pool) => footing.drained = true,
                Order::Pin(_)
                | Order::ForceUp(_)
                | Order::ForceDown(_)
                | Order::Drain(_)
                | Order::LowerTtl(_) => {}
            }
        }
        (name.clone(), footing)
    };
    service.endpoints.iter().map(footing).collect()
}

/// Returns the pin in force: the last one on a pool with an endpoint.
fn pin_of<'a>(spec: &Service, orders: &'a [Override]) -> Option<(&'a PoolName, OverrideId)> {
    let populated =
        |name: &PoolName| spec.pools.iter().any(|p| p.name == *name && !p.endpoints.is_empty());
    orders.iter().rev().find_map(|order| match &order.order {
        Order::Pin(pool) => populated(pool).then_some((pool, order.id)),
        Order::ForceUp(_) | Order::ForceDown(_) | Order::Drain(_) | Order::LowerTtl(_) => None,
    })
}

fn note_blocked(
    work: &mut ApplyContext<'_>,
    id: &ServiceId,
    before: Option<&Blocked>,
    now: Option<&Blocked>,
) {
    let Some(now) = now else { return };
    let same = before.is_some_and(|b| b.reason == now.reason && b.wanted.same_answer(&now.wanted));
    if same {
        return;
    }
    let wanted = now.wanted.clone();
    work.emit_as_group(
        Some(id),
        match now.reason {
            BlockReason::ObserveMode => Event::MoveWithheld { wanted },
            reason => Event::MoveBlocked { reason, wanted },
        },
    );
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
        state.take(&mut work, &id, Touch::Observed, decision);
        state.chain(work).into_iter().map(|record| record.content.event).collect()
    }

    #[test]
    fn a_decision_that_never_settles_is_recorded() {
        assert_eq!(recorded(false), [Event::DecisionUnsettled]);
        assert!(recorded(true).is_empty());
    }
}
