//! Lints at admission: the setting `strict_admission`, and warnings about omitted fields.
//!
//! An unchanged declaration always passes, so the setting never fails a repeated request.

use holdfast_manifest::lints::{self, Floor};
use holdfast_ops::resource::{Resource, ResourceKind};
use holdfast_types::spec::{Service, Zone};
use tonic::Code;

use crate::recovery::recovery_time;
use crate::server::context::Context;
use crate::server::refusal::Refusal;

/// The warnings that a refusal quotes.
const MAX_QUOTED: usize = 4;

pub(crate) fn enforce_service_lints(
    context: &Context,
    service: Service,
) -> Result<Service, Refusal> {
    let view = context.latest();
    let stored = view.services.get(&service.id);
    if view.settings.strict_admission && stored.is_none_or(|stored| *stored.declared() != service) {
        let floor = Floor::Set(view.settings.ttl_floor);
        let mut warnings = lints::of_service(&service, floor, context.deps.agreement.time());
        warnings.extend(lints::missed_rto_warning(
            &service.id,
            &recovery_time::arithmetic(context, &service),
        ));
        fail_on_warnings(&warnings)?;
    }
    Ok(service)
}

pub(crate) fn enforce_zone_lints(context: &Context, zone: Zone) -> Result<Zone, Refusal> {
    let view = context.latest();
    let stored = view.zones.get(&zone.name);
    if view.settings.strict_admission && stored.is_none_or(|stored| *stored.0 != zone) {
        fail_on_warnings(&lints::zone_warnings(&zone))?;
    }
    Ok(zone)
}

pub(crate) fn enforce_resource_lints(
    context: &Context,
    resource: Resource,
) -> Result<Resource, Refusal> {
    let view = context.latest();
    let stored = view.resources.get(&resource.key());
    // On-call must be able to silence an external alert, whose name no lint knows.
    if view.settings.strict_admission
        && resource.spec.kind() != ResourceKind::Silence
        && stored.is_none_or(|stored| stored.spec != resource.spec)
    {
        fail_on_warnings(&lints::matcher_value_warnings(&resource))?;
    }
    Ok(resource)
}

fn fail_on_warnings(warnings: &[String]) -> Result<(), Refusal> {
    if warnings.is_empty() {
        return Ok(());
    }
    let quoted = warnings[..warnings.len().min(MAX_QUOTED)].join("; ");
    Err(Refusal::new(
        Code::FailedPrecondition,
        "STRICT",
        format!("the setting strict_admission treats warnings as errors: {quoted:.1500}"),
        "fix them; `holdfast apply --dry-run client` lists all of them",
    ))
}

/// Warns of unsafe zero values, which protobuf cannot distinguish from omitted fields.
pub(crate) fn zero_value_warnings(service: &Service) -> Vec<String> {
    let mut found = Vec::new();
    for check in &service.checks {
        let requests = check.kind.http_requests();
        let mut options =
            requests.iter().filter_map(|http| http.tls.as_ref()).chain(check.kind.tls());
        if options.any(|tls| !tls.verify) {
            found.push(format!(
                "verify is false or omitted, so check {} accepts any certificate",
                check.name
            ));
        }
    }
    if service.pools.len() > 1 && service.failover.hold_down.is_zero() {
        found.push(
            "failover.hold_down_ms is 0 or omitted, so traffic can return to a pool as soon as it \
             recovers"
                .to_owned(),
        );
    }
    if service.pools.len() > 1 && service.failover.cooldown.is_zero() {
        found.push(
            "failover.cooldown_ms is 0 or omitted, so traffic may flap between pools".to_owned(),
        );
    }
    if service.quorum.veto_percent == 0 {
        found.push(
            "quorum.veto_percent is 0 or omitted, so one observer can block a failover".to_owned(),
        );
    }
    for pool in service.pools.iter().filter(|pool| !pool.endpoints.is_empty()) {
        if pool.endpoints.iter().all(|endpoint| endpoint.weight == 0) {
            found.push(format!("weight is 0 or omitted for every endpoint of pool {}", pool.name));
        }
    }
    let advice = "set it, or use ApplyManifests, which has safe defaults";
    found.iter().map(|problem| format!("service {}: {problem}; {advice}", service.id)).collect()
}
