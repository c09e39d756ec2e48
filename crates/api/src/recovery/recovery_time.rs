//! Holds a service's recovery time objective to what its declaration can reach.
//!
//! The prediction needs this agent's election timeouts, which are not in the log. So the API judges it, and not `apply`.

use holdfast_failover::recovery_time::{Shortfall, SiteOutage, shortfall};
use holdfast_state::{Rejection, View};
use holdfast_types::spec::{Service, SpecError, Tier};

use crate::server::context::Context;
use crate::server::refusal::Refusal;

fn missed(context: &Context, view: &View, service: &Service) -> Option<Shortfall> {
    // Most services have none, and lists ask for each.
    service.context.objectives.rto?;
    shortfall(service, view.settings.ttl_floor, context.deps.facts.group_times())
}

/// Returns what a site outage adds to the recovery of a service.
pub(crate) fn site_outage_delays(context: &Context, view: &View, service: &Service) -> SiteOutage {
    let facts = &context.deps.facts;
    let takeover = view.settings.warm_up.max(facts.silent_after());
    SiteOutage { probes: facts.probe_delay(service), takeover }
}

/// This depends on other services and on the agent's configuration, so it is never a reason to refuse.
fn rto_shortfall_from_probe_limits(
    context: &Context,
    view: &View,
    service: &Service,
) -> Option<Shortfall> {
    service.context.objectives.rto?;
    let outage = site_outage_delays(context, view, service);
    outage.probes.limit?;
    outage.rto_shortfall(service, view.settings.ttl_floor, context.deps.facts.group_times())
}

/// The arithmetic by which a service misses its objective; empty if it does not.
pub(crate) fn arithmetic(context: &Context, service: &Service) -> String {
    let view = context.latest();
    let missed = missed(context, &view, service);
    let missed = missed.or_else(|| rto_shortfall_from_probe_limits(context, &view, service));
    missed.map(|missed| missed.to_string()).unwrap_or_default()
}

/// Errors: a service of tier 0 or 1 misses its objective.
///
/// A stored service may miss it since the TTL floor rose. Its changes are taken while they make that no worse, so that
/// nobody has to argue about objectives in the middle of an outage.
pub(crate) fn check(context: &Context, service: &Service) -> Result<(), Refusal> {
    let view = context.latest();
    let binding = |service: &Service| {
        let is_bound = service.dns.tier.map(Tier::number).is_some_and(|tier| tier <= 1);
        missed(context, &view, service).filter(|_| is_bound)
    };
    let Some(missed) = binding(service) else { return Ok(()) };
    let before = view.services.get(&service.id).and_then(|stored| binding(&stored.spec));
    if before.is_some_and(|before| missed.excess() <= before.excess()) {
        return Ok(());
    }
    let problem = format!("{missed}; tier 0 and 1 services must meet this target");
    Err(Rejection::InvalidSpec(SpecError { field: "objectives.rto".into(), problem }).into())
}
