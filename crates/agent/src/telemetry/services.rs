//! The series of each service, and of orders and pauses, as one view has them.

use holdfast_core::decision::Basis;
use holdfast_core::outages::Outage;
use holdfast_core::quorum::Verdict;
use holdfast_core::view::ServiceStatus;
use holdfast_core::{ServiceId, View};
use metrics::{describe_gauge, gauge};

use crate::config::SeriesLimits;

const INFO: &str = "holdfast_service_info";
const STATE: &str = "holdfast_service_state";
const ENDPOINTS: &str = "holdfast_service_endpoints";
const SERVED: &str = "holdfast_service_served_endpoints";
const BLOCKED: &str = "holdfast_service_move_blocked";
const CHANGED: &str = "holdfast_service_changed_timestamp_seconds";
const WITHOUT_SERIES: &str = "holdfast_services_without_series";
const OVERRIDES: &str = "holdfast_overrides";
const PAUSES: &str = "holdfast_pauses";
/// The series that `metrics.endpoints` asks for.
pub(super) const ENDPOINT_UP: &str = "holdfast_endpoint_up";

/// Records a view. Returns the number of endpoints whose series the limit leaves no room for.
pub(super) fn record(view: &View, limits: &SeriesLimits) -> usize {
    describe();
    gauge!(OVERRIDES).set(view.overrides.len() as f64);
    gauge!(PAUSES).set((view.pauses.len() + usize::from(view.pause.is_some())) as f64);
    let mut allowed = view.services.iter().filter(|(id, _)| limits.allows(&id.to_string()));
    let (mut room, mut left_out) = (limits.max_series, 0);
    for (id, status) in allowed.by_ref().take(limits.max_services) {
        record_service(id, status, state_of(view, id, status));
        if limits.endpoints {
            let shown = record_endpoints(id, status, room);
            room -= shown;
            left_out += status.endpoints.len() - shown;
        }
    }
    gauge!(WITHOUT_SERIES).set(allowed.count() as f64);
    left_out
}

fn describe() {
    describe_gauge!(INFO, "1, with the team that owns a service");
    describe_gauge!(STATE, "1 for the state of the answer: up, degraded, down or unknown");
    describe_gauge!(ENDPOINTS, "Endpoints of a service, by verdict");
    describe_gauge!(SERVED, "Endpoints of a pool that the answer has");
    describe_gauge!(BLOCKED, "1 while a brake blocks a move that the verdicts ask for");
    describe_gauge!(CHANGED, "Time of the last change of the answer");
    describe_gauge!(ENDPOINT_UP, "1 if the endpoint is up, 0 if it is down, NaN before a verdict");
    describe_gauge!(WITHOUT_SERIES, "Allowed services beyond metrics.max_services");
    describe_gauge!(OVERRIDES, "Overrides in force");
    describe_gauge!(PAUSES, "Pauses in force: of the group, of regions and of services");
}

/// Returns what clients get, as status pages judge it.
fn state_of(view: &View, id: &ServiceId, status: &ServiceStatus) -> &'static str {
    match view.outages.get(id).map(|outages| outages.present) {
        Some(Outage::Major) => "down",
        Some(Outage::Partial) => "degraded",
        Some(Outage::None) if status.selection.basis != Basis::Unjudged => "up",
        Some(Outage::None) | None => "unknown",
    }
}

fn record_service(id: &ServiceId, status: &ServiceStatus, present: &str) {
    let (service, team) = (id.to_string(), status.spec.context.owner.team.clone());
    gauge!(INFO, "service" => service.clone(), "team" => team).set(1.0);
    for state in ["up", "degraded", "down", "unknown"] {
        gauge!(STATE, "service" => service.clone(), "state" => state)
            .set(u8::from(state == present));
    }
    for verdict in [Verdict::Up, Verdict::Down, Verdict::Unknown] {
        let count = status.endpoints.iter().filter(|one| one.verdict == verdict).count() as f64;
        gauge!(ENDPOINTS, "service" => service.clone(), "verdict" => verdict.label()).set(count);
    }
    for pool in &status.spec.pools {
        let count =
            status.selection.served.iter().filter(|one| one.pool == pool.name).count() as f64;
        gauge!(SERVED, "service" => service.clone(), "pool" => pool.name.to_string()).set(count);
    }
    gauge!(BLOCKED, "service" => service.clone()).set(u8::from(status.blocked.is_some()));
    gauge!(CHANGED, "service" => service).set(status.selected_at.0 as f64 / 1000.0);
}

/// Records at most so many endpoints, and returns their number.
fn record_endpoints(id: &ServiceId, status: &ServiceStatus, most: usize) -> usize {
    for one in status.endpoints.iter().take(most) {
        let up = match one.verdict {
            Verdict::Up => 1.0,
            Verdict::Down => 0.0,
            Verdict::Unknown => f64::NAN,
        };
        let (service, endpoint) = (id.to_string(), one.endpoint.to_string());
        gauge!(ENDPOINT_UP, "service" => service, "endpoint" => endpoint).set(up);
    }
    status.endpoints.len().min(most)
}
