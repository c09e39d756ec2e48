//! S9: automatic moves between pools stay within the budgets of each service and of the group.
//!
//! Source: the safety page, "brakes". This check counts again, from the records of changes alone.
//! When a declaration or the settings change, the count begins anew, because the rule for earlier
//! moves is unknown.

use alloc::collections::{BTreeMap, BTreeSet, VecDeque};
use alloc::format;
use alloc::vec::Vec;
use core::time::Duration;

use holdfast_failover::decision::{Cause, Selection, Served};
use holdfast_failover::overrides::{Order, Override};
use holdfast_failover::placement::{EVACUATE, GuidanceChange};
use holdfast_failover::quorum::Verdict;
use holdfast_ops::alert::labels_of_endpoint;
use holdfast_ops::resource::{Effect, ResourceSpec};
use holdfast_types::id::{EndpointName, OverrideId, PoolName, ResourceName, ServiceId};
use holdfast_types::logic_version::POOL_MOVES_ONLY;
use holdfast_types::time::Timestamp;

use super::{Property, Violation, brings_services, broken};
use crate::audit::chain::Record;
use crate::log::event::Event;
use crate::resources::window_schedule::under_way;
use crate::view::View;

/// Automatic moves in the records of one node.
#[derive(Debug, Default)]
pub struct Budget {
    /// `true` once the first view has been read.
    has_begun: bool,
    services: BTreeMap<ServiceId, VecDeque<Timestamp>>,
    group: VecDeque<Timestamp>,
    /// Endpoints whose last verdict was down.
    down: BTreeSet<(ServiceId, EndpointName)>,
    /// Orders in force.
    orders: BTreeMap<OverrideId, Override>,
    /// Pools that placements drain.
    placed: BTreeMap<ServiceId, BTreeSet<PoolName>>,
    /// Pools that evacuations drain.
    evacuated: BTreeMap<ServiceId, BTreeSet<PoolName>>,
    /// Services whose next move is that of a plan, which no budget holds.
    led: BTreeSet<ServiceId>,
    /// Endpoints that faults count as down.
    faults: BTreeMap<ServiceId, BTreeSet<EndpointName>>,
}

impl Budget {
    /// Checks a node's records. Errors: a move exceeds a budget.
    pub fn check(&mut self, view: &View, records: &[Record]) -> Result<(), Violation> {
        if !core::mem::replace(&mut self.has_begun, true) {
            self.begin(view);
        }
        let rules = Rules::changed_in(records);
        for record in records {
            let (at, sequence) = (record.content.at, record.sequence);
            if brings_services(record) {
                self.begin(view);
            }
            match (&record.content.event, &record.content.service) {
                (Event::ServiceApplied { .. } | Event::ServiceDeleted, Some(service)) => {
                    self.services.remove(service);
                }
                (Event::VerdictChanged { endpoint, to, .. }, Some(service)) => {
                    let one = (service.clone(), endpoint.clone());
                    if *to == Verdict::Down {
                        self.down.insert(one)
                    } else {
                        self.down.remove(&one)
                    };
                }
                (Event::OverrideSet(order), _) => {
                    self.orders.insert(order.id, order.clone());
                }
                (Event::OverrideEnded { order, .. }, _) => {
                    self.orders.remove(&order.id);
                }
                (Event::Guided(change), Some(service)) => self.follow(service, change),
                (Event::SettingsChanged { .. }, _) => self.group.clear(),
                (Event::SelectionChanged { from, to, cause, .. }, Some(service))
                    if from.changes_pool(to) =>
                {
                    if self.led.remove(service) || !cause.is_automatic() {
                        continue;
                    }
                    if rules.declared.get(service).is_none_or(|&changed| sequence > changed) {
                        // What is dead or drained is left whatever the budget says, also when another pool comes up later.
                        let left = (*cause == Cause::Failed
                            || self.is_move_due_to_manual_failover(view, service, from, to)
                            || self.is_unfit(
                                view,
                                at,
                                service,
                                &Vec::from_iter(from.left_by(to).cloned()),
                            ))
                            && view.answers.logic_version >= POOL_MOVES_ONLY;
                        self.count_service(view, service, at, left)?;
                    }
                    let is_exempt = view.settings.exempt_outages && *cause == Cause::Failed;
                    if sequence > rules.settings && !is_exempt {
                        self.count_group(view, at)?;
                    }
                }
                _ => {}
            }
        }
        // A rename changes what the earlier records refer to.
        if !rules.declared.is_empty() {
            self.begin(view);
        }
        Ok(())
    }

    /// Takes from the first view what records before a snapshot would have told.
    fn begin(&mut self, view: &View) {
        self.orders.clone_from(&view.overrides);
        for (id, status) in view.services.iter() {
            let down = status.endpoints.iter().filter(|one| one.verdict == Verdict::Down);
            self.down.extend(down.map(|one| (id.clone(), one.endpoint.clone())));
            if let Some(placed) = &status.guidance.placement {
                self.placed.insert(id.clone(), placed.layout.drained.clone());
                self.led.extend((!placed.reached).then(|| id.clone()));
            }
            let pools = status.spec.pools.iter().map(|pool| pool.name.clone());
            self.evacuated
                .insert(id.clone(), pools.filter(|it| status.guidance.evacuates(it)).collect());
            if let Some(fault) = &status.guidance.fault {
                self.faults.insert(id.clone(), fault.endpoints.clone());
            }
        }
    }

    fn drained_pools_mut(
        &mut self,
        plan: &ResourceName,
    ) -> &mut BTreeMap<ServiceId, BTreeSet<PoolName>> {
        if plan.as_str() == EVACUATE { &mut self.evacuated } else { &mut self.placed }
    }

    /// Notes what placements and faults take out.
    fn follow(&mut self, service: &ServiceId, change: &GuidanceChange) {
        match change {
            GuidanceChange::Placed { plan, layout, .. } => {
                self.drained_pools_mut(plan).insert(service.clone(), layout.drained.clone());
                self.led.insert(service.clone());
            }
            GuidanceChange::Unplaced { plan, .. } => {
                self.drained_pools_mut(plan).remove(service);
                self.led.remove(service);
            }
            GuidanceChange::FaultInjected(fault) => {
                self.faults.insert(service.clone(), fault.endpoints.clone());
            }
            GuidanceChange::FaultWithdrawn { .. } => drop(self.faults.remove(service)),
            _ => {}
        }
    }

    /// Returns `true` if a move leads to a manual failover's target, or off a pool ahead of it.
    fn is_move_due_to_manual_failover(
        &self,
        view: &View,
        id: &ServiceId,
        from: &Selection,
        to: &Selection,
    ) -> bool {
        let priority = |name: Option<&PoolName>| {
            let mut pools = view.services.get(id)?.spec.pools.iter();
            pools.find(|pool| Some(&pool.name) == name).map(|pool| pool.priority)
        };
        let own = self.orders.values().filter(|order| order.service == *id);
        own.filter_map(|order| order.target.as_ref()).any(|target| {
            from.destination(to) == Some(target)
                || priority(from.active.as_ref()) < priority(Some(target))
        })
    }

    /// Returns `true` if all of these served endpoints are down or drained.
    fn is_unfit(&self, view: &View, at: Timestamp, service: &ServiceId, served: &[Served]) -> bool {
        let down = |one: &Served| self.down.contains(&(service.clone(), one.endpoint.clone()));
        let drained = |one: &Served| {
            self.orders.values().filter(|order| order.service == *service).any(|order| {
                matches!(&order.order, Order::Drain(scope) if scope.covers(&one.endpoint, Some(&one.pool)))
            })
        };
        let guided = |one: &Served| {
            [&self.placed, &self.evacuated]
                .iter()
                .filter_map(|all| all.get(service))
                .any(|pools| pools.contains(&one.pool))
                || self.faults.get(service).is_some_and(|failed| failed.contains(&one.endpoint))
        };
        let in_window = |one: &Served| is_in_window(view, at, service, &one.endpoint);
        served.iter().all(|one| down(one) || drained(one) || guided(one) || in_window(one))
    }

    fn count_service(
        &mut self,
        view: &View,
        id: &ServiceId,
        at: Timestamp,
        free: bool,
    ) -> Result<(), Violation> {
        let Some(status) = view.services.get(id) else { return Ok(()) };
        let rules = &status.spec.failover;
        let count = count(self.services.entry(id.clone()).or_default(), at, rules.window);
        if free || count <= usize::from(rules.max_moves) {
            return Ok(());
        }
        Err(broken(Property::S9, format!("{id} failed over {count} times in {:?}", rules.window)))
    }

    fn count_group(&mut self, view: &View, at: Timestamp) -> Result<(), Violation> {
        let settings = &view.settings;
        let count = count(&mut self.group, at, settings.window);
        if settings.max_moves.is_none_or(|max| count <= max as usize) {
            return Ok(());
        }
        Err(broken(
            Property::S9,
            format!("the group made {count} failovers in {:?}", settings.window),
        ))
    }
}

/// Returns `true` if a maintenance window drains an endpoint at this time.
///
/// No record has the times of windows, so they come from the view.
fn is_in_window(view: &View, at: Timestamp, id: &ServiceId, name: &EndpointName) -> bool {
    let Some(spec) = view.services.get(id).map(|status| &status.spec) else { return false };
    let Some(endpoint) = spec.endpoint(name) else { return false };
    let labels = labels_of_endpoint(spec, view.owners.get(&format!("service/{id}")), endpoint);
    let mut present = view.plans.iter().filter(|(_, plan)| under_way(&plan.spans, at).is_some());
    present.any(|(key, _)| match view.resources.get(key).map(|state| &state.spec) {
        Some(ResourceSpec::Maintenance(window)) => {
            window.effects.contains(&Effect::Drain)
                && window.covers().is_ok_and(|covers| covers.matches(&labels))
        }
        _ => false,
    })
}

/// Last records of a history that changed a budget; the view shows only the last budgets.
struct Rules<'a> {
    declared: BTreeMap<&'a ServiceId, u64>,
    settings: u64,
}

impl<'a> Rules<'a> {
    fn changed_in(records: &'a [Record]) -> Self {
        let mut rules = Self { declared: BTreeMap::new(), settings: 0 };
        for record in records {
            match (&record.content.event, &record.content.service) {
                (Event::ServiceApplied { .. } | Event::ServiceDeleted, Some(service)) => {
                    rules.declared.insert(service, record.sequence);
                }
                (Event::SettingsChanged { .. }, _) => rules.settings = record.sequence,
                _ => {}
            }
        }
        rules
    }
}

/// Adds a move, and returns the number of moves in the window that ends with it.
fn count(moves: &mut VecDeque<Timestamp>, at: Timestamp, window: Duration) -> usize {
    moves.push_back(at);
    while moves.front().is_some_and(|&moved| moved + window <= at) {
        moves.pop_front();
    }
    moves.len()
}
