//! Renders the overrides of the service summary, and what they leave of the pools and the answer.

use alloc::collections::BTreeMap;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use holdfast_failover::decision::{Basis, Selection, Served};
use holdfast_failover::intent::{Intent, IntentOwner};
use holdfast_failover::overrides::{Order, Override};
use holdfast_failover::pipeline::{pin_in_force, strongest_avoiding_intent};
use holdfast_failover::quorum::Verdict;
use holdfast_failover::status::ServiceStatus;
use holdfast_types::id::{EndpointName, PoolName};
use holdfast_types::time::Timestamp;

use super::Reason;
use crate::analysis::eligibility::ServiceWithOverrides;
use crate::analysis::remedies::overrides_causing_outage;
use crate::analysis::summary::{OverrideState, OverrideSummary};
use crate::view::View;

/// Returns a node for each override.
///
/// Those that cause an outage have the fact `recovery_step`: the order in which to end them.
pub(super) fn reasons(
    view: &View,
    status: &ServiceStatus,
    records: &[Intent],
    now: Timestamp,
) -> Vec<Reason> {
    let overrides = OverrideSummary::all(status, records);
    let causes = overrides_causing_outage(status, records);
    let node = |summary: &OverrideSummary| {
        let node = reason(view, status, summary, now)?;
        Some(match causes.iter().position(|cause| **cause == summary.record) {
            Some(position) => node.fact("recovery_step", position + 1),
            None => node,
        })
    };
    overrides.iter().filter_map(node).collect()
}

/// Released clients find these nodes by their rules, outcomes and facts.
fn reason(
    view: &View,
    status: &ServiceStatus,
    summary: &OverrideSummary,
    now: Timestamp,
) -> Option<Reason> {
    let text = summary.describe(view, &status.spec, now);
    let progress = |is_reached| if is_reached { "in_force" } else { "waiting" };
    let mut node = match &summary.record.owner {
        IntentOwner::Override(id) | IntentOwner::Failover(id) => {
            Reason::new("override", view.overrides.get(id)?.order.label(), text)
                .fact("override", id)
        }
        IntentOwner::Plan(_) => {
            let placed = status.guidance.placement.as_ref()?;
            Reason::new("placement", progress(placed.reached), text).fact("run", placed.run)
        }
        IntentOwner::Evacuation(region) => {
            let outcome = progress(summary.state == OverrideState::Effective);
            Reason::new("placement", outcome, text).fact("run", view.evacuations.get(region)?.run)
        }
        IntentOwner::Window(_) => Reason::new("maintenance", "in_force", text),
        IntentOwner::Drill(_) => Reason::new("fault", "in_force", text),
        IntentOwner::Pause(_) => Reason::new("pause", "in_force", text),
        IntentOwner::Failback => return None,
    };
    if let Some(expiry) = summary.record.expiry {
        node = node.fact("expires_at", expiry);
    }
    let end_command = summary.command_to_end_override(view, &status.spec.id);
    Some(node.fact("state", summary.state.label()).fact("ends_by", end_command))
}

/// Returns the endpoints whose verdicts an order replaces, each with the verdict that it forces.
pub(super) fn forced<'a>(
    view: &View,
    status: &'a ServiceStatus,
) -> BTreeMap<&'a EndpointName, Verdict> {
    forced_by(view.overrides.values().filter(|it| it.service == status.spec.id), status)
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
pub(super) fn why_drained_endpoints_serve(
    status: &ServiceStatus,
    records: &[Intent],
    selection: &Selection,
) -> Option<&'static str> {
    let is_drained =
        |it: &Served| strongest_avoiding_intent(records, &it.pool, &it.endpoint).is_some();
    let is_pinned = pin_in_force(&status.spec, records).is_some();
    if selection.basis != Basis::Ordered || is_pinned || !selection.served.iter().all(is_drained) {
        return None;
    }
    let serves = |name: &EndpointName| selection.served.iter().any(|one| one.endpoint == *name);
    let mut others = status.endpoints.iter().filter(|one| !serves(&one.endpoint));
    Some(match others.any(|one| one.verdict == Verdict::Up) {
        true => ", as a last resort: no other endpoint is eligible",
        false => ", as a last resort: nothing else is up",
    })
}

/// Says which override takes a pool out, if the pool would otherwise have enough endpoints.
pub(super) fn describe_excluding_override(
    status: &ServiceStatus,
    records: &[Intent],
    name: &PoolName,
) -> Option<String> {
    let pool = status.spec.pools.iter().find(|pool| pool.name == *name)?;
    let is_alive = |name: &&EndpointName| {
        status.endpoints.iter().any(|it| it.endpoint == **name && it.verdict != Verdict::Down)
    };
    let alive: Vec<_> = pool.endpoints.iter().map(|it| &it.name).filter(is_alive).collect();
    let record = alive.iter().find_map(|endpoint| {
        strongest_avoiding_intent(records, name, endpoint).or_else(|| {
            ServiceWithOverrides { status, records }.force_down_override(name, endpoint)
        })
    })?;
    (alive.len() >= usize::from(pool.min_up))
        .then(|| format!("out of rotation by {}", record.owner))
}
