//! `KeepAlive`: one call that renews an endpoint's lease and serves as its heartbeat.
//!
//! Heartbeats are not logged, and the lease is renewed in the log only once half of it has passed.
//! `Register` therefore stores twice the TTL that the client asks for.

use std::time::Duration;

use holdfast_consensus::QuorumContact;
use holdfast_failover::observation::Target;
use holdfast_failover::status::ServiceStatus;
use holdfast_ops::resource::Verb;
use holdfast_state::access::rbac::Ask;
use holdfast_state::{Actor, View};
use holdfast_types::logic_version::POOL_ADMISSION;
use holdfast_types::spec::{CheckKind, Service};
use holdfast_types::{CheckName, EndpointName, ServiceId};
use holdfast_wire::pb::v1 as pb;
use tonic::{Code, Response, Status};

use super::heartbeat::cut_off;
use super::registration_leases::lease_not_found;
use super::registry::Registry;
use crate::node::Undelivered;
use crate::server::caller::Call;
use crate::server::context::{Context, at};
use crate::server::refusal::Refusal;
use crate::server::services::{named, service_id};

/// Ratio of a stored lease to the time for which every keep-alive must extend it.
pub(super) const LEASE_FACTOR: u32 = 2;
/// TTL of a registration that gives none.
pub(super) const DEFAULT_TTL: Duration = Duration::from_secs(120);
/// Keep-alives that a client should send per TTL.
const CALLS_PER_TTL: u32 = 3;

pub(super) async fn keep_alive(
    registry: &Registry,
    call: &Call<pb::KeepAliveRequest>,
) -> Result<Response<pb::KeepAliveResponse>, Status> {
    let context = &registry.0;
    let actor = &call.caller.actor;
    let id = service_id(&call.body.service)?;
    let endpoint: EndpointName = named("endpoint", &call.body.endpoint)?;
    // During an election, the heartbeat waits for the next leader.
    if context.deps.agreement.quorum_contact() == QuorumContact::Lost {
        return Err(cut_off("the agent cannot reach a quorum").into());
    }
    let mut view = context.latest();
    if find_lease(&view, actor, &id, &endpoint).is_err() {
        // This agent may not have applied the registration yet.
        view = context.linearizable_view(call.within).await?;
    }
    require_health_report_permission(context, &view, actor, &id, "KeepAlive")?;
    let (status, lease_id) = find_lease(&view, actor, &id, &endpoint)?;
    // The heartbeat goes first, so that a slow log cannot make it late.
    report_health(context, &status.spec, &endpoint, call.body.unhealthy).await?;

    // A permanent lease has no entry, and needs no renewal.
    let lease = view.leases.by_id.get(lease_id);
    let ttl = lease.map_or(DEFAULT_TTL, |lease| lease.ttl / LEASE_FACTOR);
    if lease.is_some_and(|lease| lease.expires_at <= context.deps.agreement.time() + ttl) {
        let name = named("lease", lease_id.rsplit('/').next().unwrap_or_default())?;
        let (_, renewed) = registry.propose_renewal(actor, name, call.within).await?;
        find_lease(&renewed, actor, &id, &endpoint)?;
    }
    if call.body.unhealthy {
        require_heartbeat_check(&status.spec)?;
    }
    let keep_alive_ms = keep_alive_interval_ms(&status.spec, ttl);
    Ok(at(view.answers.index, pb::KeepAliveResponse { keep_alive_ms }))
}

/// Checks the permission `report` before a handler reveals anything about a service.
pub(super) fn require_health_report_permission(
    context: &Context,
    view: &View,
    actor: &Actor,
    id: &ServiceId,
    method: &'static str,
) -> Result<(), Refusal> {
    let allowed = view.rights.require(actor, &Ask::new(Verb::Report, "service", id));
    allowed.map(drop).map_err(|denied| context.attester.refusal(actor, method, denied))
}

/// Returns the service, and the id of the live lease under which the caller holds the endpoint.
fn find_lease<'a>(
    view: &'a View,
    actor: &Actor,
    id: &ServiceId,
    endpoint: &EndpointName,
) -> Result<(&'a ServiceStatus, &'a String), Refusal> {
    let not_found =
        |problem: &str| lease_not_found(format!("endpoint {endpoint} of service {id} {problem}"));
    let status = view.services.get(id).ok_or_else(|| not_found("is not registered"))?;
    match status.leased.get(endpoint) {
        None => Err(not_found("is not registered")),
        Some(lease) if !actor.holds(&lease.id) => Err(not_found("belongs to another caller")),
        Some(lease) if lease.expired => Err(not_found("has an expired lease")),
        Some(lease) => Ok((&**status, &lease.id)),
    }
}

fn heartbeat_checks(service: &Service) -> impl Iterator<Item = (&CheckName, Duration)> {
    service.checks.iter().filter_map(|check| match &check.kind {
        // A live process does not show that its periodic jobs succeed.
        CheckKind::Heartbeat(heartbeat) if check.stored_heartbeat_ttl().is_none() => {
            Some((&check.name, heartbeat.ttl))
        }
        _ => None,
    })
}

/// Refuses a report of ill health that would have no effect.
pub(super) fn require_heartbeat_check(service: &Service) -> Result<(), Refusal> {
    heartbeat_checks(service).next().map(drop).ok_or_else(|| {
        Refusal::new(
            Code::FailedPrecondition,
            "NO_HEARTBEAT_CHECK",
            format!("service {} has no heartbeat check, which `unhealthy` requires", service.id),
            "add a check of type heartbeat to the service, or deregister the endpoint",
        )
    })
}

/// Returns the time between keep-alives that satisfies the lease and every heartbeat check.
pub(super) fn keep_alive_interval_ms(service: &Service, ttl: Duration) -> u32 {
    let shortest = heartbeat_checks(service).map(|(_, ttl)| ttl).fold(ttl, Duration::min);
    u32::try_from((shortest / CALLS_PER_TTL).as_millis()).unwrap_or(u32::MAX)
}

/// Passes or fails all heartbeat checks of an endpoint.
pub(super) async fn report_health(
    context: &Context,
    service: &Service,
    endpoint: &EndpointName,
    is_unhealthy: bool,
) -> Result<(), Refusal> {
    let targets: Vec<Target> = heartbeat_checks(service)
        .map(|(check, _)| Target {
            service: service.id.clone(),
            endpoint: endpoint.clone(),
            check: check.clone(),
        })
        .collect();
    // An older leader would take the report for a heartbeat. Silence fails the checks instead.
    let stays_silent = is_unhealthy && context.latest().answers.logic_version < POOL_ADMISSION;
    if targets.is_empty() || stays_silent {
        return Ok(());
    }
    let sink = &context.deps.heartbeats;
    let sent = if is_unhealthy { sink.fail(targets).await } else { sink.beat(targets).await };
    sent.map_err(|Undelivered { problem, .. }| cut_off(&problem))
}
