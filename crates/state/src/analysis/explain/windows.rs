//! Explains the maintenance windows that change a service's answer now.

use alloc::format;
use alloc::vec::Vec;

use holdfast_failover::status::ServiceStatus;
use holdfast_ops::alert::labels_of_endpoint;
use holdfast_ops::resource::{Effect, ResourceKey, ResourceSpec};
use holdfast_types::time::Timestamp;

use super::{Reason, remaining};
use crate::resources::window_schedule::under_way;
use crate::view::View;

/// Explains each window under way that changes or holds the answer of the service.
pub(super) fn reasons(view: &View, status: &ServiceStatus, now: Timestamp) -> Vec<Reason> {
    let planned = view.plans.iter().filter_map(|(key, plan)| {
        let span = under_way(&plan.spans, now)?;
        reason(view, status, key, &remaining(now, span.until))
    });
    planned.collect()
}

fn reason(view: &View, status: &ServiceStatus, key: &ResourceKey, left: &str) -> Option<Reason> {
    let ResourceSpec::Maintenance(window) = &view.resources.get(key)?.spec else { return None };
    let covers = window.covers().ok()?;
    let (spec, owner) = (&status.spec, view.owners.get(&format!("service/{}", status.spec.id)));
    let endpoints = spec.endpoints();
    let covered = endpoints.filter(|one| covers.matches(&labels_of_endpoint(spec, owner, *one)));
    let names: Vec<&str> = covered.map(|(_, endpoint)| endpoint.name.as_str()).collect();
    let does = |effect: Effect| window.effects.contains(&effect);
    let what = match (does(Effect::Drain), does(Effect::HoldFailback)) {
        (true, _) if does(Effect::Pause) => "pauses automatic failover, and drains",
        (false, _) if does(Effect::Pause) => "pauses automatic failover for work on",
        (true, true) => "drains, and blocks failback to,",
        (true, false) => "drains",
        (false, true) => "blocks failback to",
        (false, false) => return None,
    };
    let text = format!("{key} {what} {} for another {left}: {}", names.join(", "), window.reason);
    (!names.is_empty()).then(|| Reason::new("maintenance", "in_force", text))
}
