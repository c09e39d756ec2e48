//! S9: automatic moves between pools stay within the budgets of each service and of the group.
//!
//! Source: the safety page, "brakes". This check counts again, from the records of changes alone.
//! When a declaration or the settings change, the count begins anew, because the rule for earlier
//! moves is unknown.

use alloc::collections::{BTreeMap, BTreeSet, VecDeque};
use alloc::format;
use core::time::Duration;

use super::{Property, Violation, broken};
use crate::audit::Record;
use crate::decision::{Cause, Served};
use crate::event::Event;
use crate::id::{EndpointName, OverrideId, ServiceId};
use crate::overrides::{Order, Override};
use crate::quorum::Verdict;
use crate::state::MOVES_CHANGE_POOLS;
use crate::time::Timestamp;
use crate::view::View;

/// Automatic moves in the records of one node.
#[derive(Debug, Default)]
pub struct Budget {
    services: BTreeMap<ServiceId, VecDeque<Timestamp>>,
    group: VecDeque<Timestamp>,
    /// Endpoints whose last verdict was down.
    down: BTreeSet<(ServiceId, EndpointName)>,
    /// Orders in force.
    orders: BTreeMap<OverrideId, Override>,
}

impl Budget {
    /// Checks a node's records. Errors: a move exceeds a budget.
    pub fn check(&mut self, view: &View, records: &[Record]) -> Result<(), Violation> {
        let rules = Rules::changed_in(records);
        for record in records {
            let (at, sequence) = (record.content.at, record.sequence);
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
                (Event::SettingsChanged { .. }, _) => self.group.clear(),
                (Event::SelectionChanged { from, to, cause, .. }, Some(service))
                    if cause.is_automatic() && from.changes_pool(to) =>
                {
                    if rules.declared.get(service).is_none_or(|&changed| sequence > changed) {
                        // What is dead or drained is left whatever the budget says, also when another pool comes up later.
                        let left = (*cause == Cause::Failed
                            || self.is_unfit(view, service, &from.served))
                            && view.answers.logic_version >= MOVES_CHANGE_POOLS;
                        self.count_service(view, service, at, left)?;
                    }
                    if sequence > rules.settings {
                        self.count_group(view, at)?;
                    }
                }
                _ => {}
            }
        }
        Ok(())
    }

    /// Returns `true` if all of these served endpoints are down or drained.
    ///
    /// Records that follow a snapshot lack earlier verdicts and orders, so the view counts too.
    fn is_unfit(&self, view: &View, service: &ServiceId, served: &[Served]) -> bool {
        let endpoints = view.services.get(service).map_or(&[][..], |status| &status.endpoints);
        let down = |one: &Served| {
            self.down.contains(&(service.clone(), one.endpoint.clone()))
                || endpoints
                    .iter()
                    .any(|e| e.endpoint == one.endpoint && e.verdict == Verdict::Down)
        };
        let drained = |one: &Served| {
            let orders = self.orders.values().chain(view.overrides.values());
            orders.filter(|order| order.service == *service).any(|order| {
                matches!(&order.order, Order::Drain(scope) if scope.covers(&one.endpoint, Some(&one.pool)))
            })
        };
        served.iter().all(|one| down(one) || drained(one))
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
        Err(broken(Property::S9, format!("{id} moved {count} times in {:?}", rules.window)))
    }

    fn count_group(&mut self, view: &View, at: Timestamp) -> Result<(), Violation> {
        let settings = &view.settings;
        let count = count(&mut self.group, at, settings.window);
        if settings.max_moves.is_none_or(|max| count <= max as usize) {
            return Ok(());
        }
        Err(broken(Property::S9, format!("the group moved {count} times in {:?}", settings.window)))
    }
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
