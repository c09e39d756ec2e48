//! Explains the orders in force, and what they leave of a service's pools and answer.
//!
//! A service with endpoints never has an empty answer, so a drained endpoint serves if nothing else
//! may. The stored basis of such an answer is that of a pinned one. The orders tell the two apart.

use alloc::collections::BTreeMap;
use alloc::format;
use alloc::string::ToString;
use alloc::vec::Vec;

use holdfast_failover::decision::{Basis, Selection, Served, Step};
use holdfast_failover::overrides::{Order, Override, Scope, with_ticket};
use holdfast_failover::pauses::pauses_of;
use holdfast_failover::quorum::Verdict;
use holdfast_failover::status::ServiceStatus;
use holdfast_types::id::{EndpointName, PoolName, ServiceId};
use holdfast_types::spec::Endpoint;
use holdfast_types::time::Timestamp;

use super::{Reason, remaining};
use crate::view::View;

/// Explains each pause that covers the service, and each order on it.
pub(super) fn reasons(view: &View, id: &ServiceId, now: Timestamp) -> Vec<Reason> {
    let mut reasons = Vec::new();
    let service = view.services.get(id).map(|status| &*status.spec);
    let pauses = service.map(|service| pauses_of((view.pause.as_ref(), &view.pauses), service));
    for (part, pause) in pauses.into_iter().flatten() {
        let text = format!(
            "{} is paused by {} for another {}: {}",
            part.map_or_else(|| "automation".into(), ToString::to_string),
            pause.actor,
            remaining(now, pause.expires_at),
            with_ticket(&pause.reason, &pause.ticket)
        );
        reasons.push(Reason::new("pause", "in_force", text).fact("expires_at", pause.expires_at));
    }
    for order in orders_on(view, id) {
        let text = format!(
            "override by {}: {}, expires in {}: {}",
            order.actor,
            order.order,
            remaining(now, order.expires_at),
            with_ticket(&order.reason, &order.ticket)
        );
        let reason = Reason::new("override", order.order.label(), text);
        reasons.push(reason.fact("override", order.id).fact("expires_at", order.expires_at));
    }
    if let Some(run) = view.services.get(id).and_then(|status| status.guidance.ttl_lowered_by) {
        let text = format!("override by run {run}: lower_ttl, until the run ends");
        reasons.push(Reason::new("override", "lower_ttl", text).fact("run", run));
    }
    reasons
}

fn orders_on<'a>(view: &'a View, id: &'a ServiceId) -> impl Iterator<Item = &'a Override> {
    view.overrides.values().filter(move |order| order.service == *id)
}

/// Returns the endpoints whose verdicts an order replaces, each with the verdict that it forces.
pub(super) fn forced<'a>(
    view: &View,
    status: &'a ServiceStatus,
) -> BTreeMap<&'a EndpointName, Verdict> {
    forced_by(orders_on(view, &status.spec.id), status)
}

/// Returns the same for a caller that has the orders on the service, the oldest first.
pub fn forced_by<'a, 'b>(
    orders: impl IntoIterator<Item = &'b Override>,
    status: &'a ServiceStatus,
) -> BTreeMap<&'a EndpointName, Verdict> {
    let mut forced = BTreeMap::new();
    for order in orders {
        let (scope, verdict) = match &order.order {
            Order::ForceUp(scope) => (scope, Verdict::Up),
            Order::ForceDown(scope) => (scope, Verdict::Down),
            Order::Pin(_) | Order::Drain(_) | Order::LowerTtl(_) => continue,
        };
        // As in a decision, the last order on an endpoint counts.
        for pool in &status.spec.pools {
            let covered = pool.endpoints.iter().map(|endpoint| &endpoint.name);
            let covered = covered.filter(|name| scope.covers(name, Some(&pool.name)));
            forced.extend(covered.map(|name| (name, verdict)));
        }
    }
    forced
}

/// Returns why drained endpoints serve, as the end of a sentence; `None` if others do, or a pin
/// decides.
pub(super) fn although_drained(
    view: &View,
    status: &ServiceStatus,
    selection: &Selection,
) -> Option<&'static str> {
    let drains = orders_on(view, &status.spec.id).filter_map(|one| match &one.order {
        Order::Drain(scope) => Some(scope),
        _ => None,
    });
    let drains: Vec<&Scope> = drains.collect();
    let drained = |one: &Served| covers(&drains, &one.pool, &one.endpoint);
    let pinned = status.steps.iter().any(|step| matches!(step, Step::Pinned { .. }));
    if selection.basis != Basis::Ordered || pinned || !selection.served.iter().all(drained) {
        return None;
    }
    let serves = |name: &EndpointName| selection.served.iter().any(|one| one.endpoint == *name);
    let mut others = status.endpoints.iter().filter(|one| !serves(&one.endpoint));
    Some(match others.any(|one| one.verdict == Verdict::Up) {
        true => ", although drained: nothing else may serve",
        false => ", although drained: nothing else is up",
    })
}

/// Returns `true` if a pool has too few endpoints only because orders take some out.
pub(super) fn empties(view: &View, status: &ServiceStatus, name: &PoolName, min_up: u16) -> bool {
    let taken = orders_on(view, &status.spec.id).filter_map(|one| match &one.order {
        Order::Drain(scope) | Order::ForceDown(scope) => Some(scope),
        _ => None,
    });
    let taken: Vec<&Scope> = taken.collect();
    let is_down = |name: &EndpointName| {
        let known = status.endpoints.iter().find(|one| one.endpoint == *name);
        known.is_some_and(|one| one.verdict == Verdict::Down)
    };
    let pool = status.spec.pools.iter().filter(|pool| pool.name == *name);
    let endpoints = pool.flat_map(|pool| &pool.endpoints);
    let alive: Vec<&Endpoint> = endpoints.filter(|one| !is_down(&one.name)).collect();
    alive.len() >= usize::from(min_up) && alive.iter().any(|one| covers(&taken, name, &one.name))
}

fn covers(scopes: &[&Scope], pool: &PoolName, endpoint: &EndpointName) -> bool {
    scopes.iter().any(|scope| scope.covers(endpoint, Some(pool)))
}
