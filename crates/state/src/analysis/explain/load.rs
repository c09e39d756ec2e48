//! Explains what limits the traffic of endpoints that are up: flapping, lowered weights, capacity.

use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use holdfast_failover::capacity::{self, FULL};
use holdfast_failover::decision::{Basis, Selection, Served};
use holdfast_failover::status::{EndpointStatus, ServiceStatus};
use holdfast_types::spec::{Endpoint, Pool};
use holdfast_types::time::{Timestamp, spelled};

use super::Reason;

/// Returns the nodes about flapping, lowered weights and capacity.
pub(super) fn reasons(status: &ServiceStatus, now: Timestamp) -> Vec<Reason> {
    let endpoints = status.endpoints.iter();
    let mut reasons: Vec<Reason> =
        endpoints.clone().filter_map(|one| flapping(status, one, now)).collect();
    reasons.extend(endpoints.clone().filter(|one| one.ejected).map(ejection_reason));
    reasons.extend(endpoints.filter_map(|one| lowered(status, one)));
    if let Some(available) = status.shortage() {
        let text = format!("the serving endpoints can carry only {available}% of the traffic");
        reasons.push(Reason::new("capacity", "short", text).fact("percent", available));
    }
    reasons.extend(spill(&status.selection));
    reasons.extend(status.spec.pools.iter().filter_map(|pool| of_pool(status, pool)));
    reasons
}

fn flapping(status: &ServiceStatus, endpoint: &EndpointStatus, now: Timestamp) -> Option<Reason> {
    let until = status.flapping_until(endpoint).filter(|until| now < *until)?;
    let (name, failures) = (&endpoint.endpoint, endpoint.flaps.0);
    let hold_down = endpoint.flaps.hold_down(&status.spec.failover);
    let text = format!(
        "endpoint {name} is flapping ({failures} recent failures): its hold-down is {}",
        spelled(hold_down)
    );
    let reason = Reason::new("flapping", "flapping", text).fact("failures", failures);
    Some(reason.fact("hold_down_ms", hold_down.as_millis()).fact("until", until))
}

fn ejection_reason(endpoint: &EndpointStatus) -> Reason {
    let text = format!(
        "endpoint {} is ejected by failover.max_failure_percent until its probes pass reliably",
        endpoint.endpoint
    );
    Reason::new("ejection", "ejected", text)
}

fn lowered(status: &ServiceStatus, endpoint: &EndpointStatus) -> Option<Reason> {
    let percent = status.contribution(&endpoint.endpoint);
    let name = &endpoint.endpoint;
    (1..FULL).contains(&percent).then(|| {
        let text = format!("advisory checks limit endpoint {name} to {percent}% of its weight");
        Reason::new("weight", "lowered", text).fact("percent", percent)
    })
}

fn spill(selection: &Selection) -> Option<Reason> {
    let active = selection.active.as_ref().filter(|_| selection.basis == Basis::Spill)?;
    let weight = |served: &[Served]| -> u64 { served.iter().map(|it| u64::from(it.weight)).sum() };
    let whole = weight(&selection.served).max(1);
    let share = |served: &[Served]| {
        format!("{}% to {}", (weight(served) * 100 + whole / 2) / whole, served[0].pool)
    };
    let pools = selection.served.chunk_by(|one, next| one.pool == next.pool);
    let shares: Vec<String> = pools.map(share).collect();
    let text =
        format!("pool {active} lacks headroom, so traffic spills over: {}", shares.join(", "));
    Some(Reason::new("capacity", "spill", text))
}

fn of_pool(status: &ServiceStatus, pool: &Pool) -> Option<Reason> {
    let reported = &status.guidance.capacities;
    let percent = |endpoint: &Endpoint| status.contribution(&endpoint.name);
    let available = capacity::available_capacity(pool, reported, percent)?;
    let source = match reported.get(&pool.name) {
        Some(report) => format!("by the headroom report of {}", report.at),
        None => format!("configured: {}%", pool.capacity?),
    };
    let text = format!("pool {} can carry {available}% of the traffic ({source})", pool.name);
    let outcome = if available < FULL.into() { "no_headroom" } else { "enough" };
    Some(Reason::new("pool_capacity", outcome, text).fact("percent", available))
}
