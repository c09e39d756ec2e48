//! `GetLatency`: chooses the targets of a service, and has every agent report its latencies of them.

use async_trait::async_trait;
use holdfast_failover::observation::Target;
use holdfast_state::View;
use holdfast_types::spec::{Check, CheckKind};
use holdfast_wire::pb::v1 as pb;

use crate::server::caller::Call;
use crate::server::context::Context;
use crate::server::refusal::Refusal;
use crate::server::services::service_id;

/// Most endpoints in a response.
const MOST_ENDPOINTS: usize = 16;

/// Collects the latencies that the agents of a group have measured.
#[async_trait]
pub trait LatencySource: Send + Sync + 'static {
    /// Returns the series of these targets, and the agents that did not respond.
    async fn latencies(&self, targets: &[Target]) -> pb::GetLatencyResponse;

    /// Returns whether each of this agent's last probes of a target passed, the oldest first.
    fn recent_success_flags(&self, _target: &Target) -> Vec<bool> {
        Vec::new()
    }
}

pub(super) async fn collect(
    context: &Context,
    call: &Call<pb::GetLatencyRequest>,
) -> Result<pb::GetLatencyResponse, Refusal> {
    let pb::GetLatencyRequest { service, check: wanted } = &call.body;
    let id = service_id(service)?;
    call.caller.check_service(&id)?;
    let status = context.latest().services.get(&id).cloned();
    let status = status.ok_or_else(|| Refusal::not_found("service", service))?;
    let is_wanted = |check: &&Check| match wanted.as_str() {
        "" => !matches!(check.kind, CheckKind::Heartbeat(_)),
        name => check.name.as_str() == name,
    };
    let check = match status.spec.required_checks().chain(&status.spec.checks).find(is_wanted) {
        Some(check) => &check.name,
        None if wanted.is_empty() => return Ok(pb::GetLatencyResponse::default()),
        None => return Err(Refusal::field("check", format!("{id} has no check {wanted:.70?}"))),
    };
    let mut endpoints: Vec<_> = status.spec.endpoints().map(|(_, one)| &one.name).collect();
    endpoints.sort_by_key(|name| !status.selection.served.iter().any(|it| it.endpoint == **name));
    let targets = endpoints.into_iter().take(MOST_ENDPOINTS).map(|endpoint| Target {
        service: id.clone(),
        endpoint: endpoint.clone(),
        check: check.clone(),
    });
    let targets: Vec<Target> = targets.collect();
    let measured = match &context.deps.latency {
        Some(source) => source.latencies(&targets).await,
        None => pb::GetLatencyResponse::default(),
    };
    Ok(pb::GetLatencyResponse { check: check.to_string(), ..measured })
}

/// Adds this agent's own probes to a search result, so that a list of services needs no call to a peer.
pub(super) fn add_recent_probe_results(
    source: &dyn LatencySource,
    view: &View,
    found: &mut pb::FoundService,
) {
    let Some(id) = found.line.as_ref().and_then(|line| service_id(&line.id).ok()) else { return };
    let Some(status) = view.services.get(&id) else { return };
    let served = status.selection.served.iter().map(|served| &served.endpoint);
    let all = status.spec.endpoints().map(|(_, endpoint)| &endpoint.name);
    for endpoint in served.chain(all).take(MOST_ENDPOINTS) {
        let by_check = status.spec.required_checks().map(|check| {
            let target = Target {
                service: id.clone(),
                endpoint: endpoint.clone(),
                check: check.name.clone(),
            };
            source.recent_success_flags(&target)
        });
        // A passing check must not hide a failing one.
        let worst = by_check
            .filter(|probes| !probes.is_empty())
            .max_by_key(|probes| probes.iter().rposition(|passed| !passed));
        if let Some(probes) = worst {
            found.probed_endpoint = endpoint.to_string();
            found.recent_probes = probes;
            return;
        }
    }
}
