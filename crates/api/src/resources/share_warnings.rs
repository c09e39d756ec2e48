//! Reports at `apply` which traffic rules the cluster's outputs cannot express.

use holdfast_ops::resource::{DnsProvider, Resource, ResourceSpec};
use holdfast_state::View;
use holdfast_state::analysis::output_limits::{provider_warning, proxy_warnings};
use holdfast_types::spec::Service;

use crate::server::context::Context;

/// Maximum number of services that the response for a provider names.
const MAX_NAMED: usize = 10;

/// Returns the warnings for a service's providers, and for the proxies of this agent.
pub(crate) fn warnings_for_service(context: &Context, service: &Service) -> Vec<String> {
    let view = context.latest();
    let mut warnings: Vec<String> =
        DnsProvider::providers_for_name(&view.resources, &service.dns.name)
            .filter(|_| service.dns.external)
            .filter_map(|(name, provider)| provider_warning(name, provider, service))
            .collect();
    if context.deps.facts.has_proxy_listener() {
        warnings.extend(proxy_warnings(service));
    }
    warnings
}

/// Returns the warnings for the services that a provider covers.
pub(crate) fn warnings_for_resource(view: &View, resource: &Resource) -> Vec<String> {
    let ResourceSpec::DnsProvider(provider) = &resource.spec else { return Vec::new() };
    let subzones = provider.subzones(&view.resources);
    let services = view.services.values().map(|status| &status.spec);
    let covered = services.filter(|it| it.dns.external && provider.covers(&it.dns.name, &subzones));
    let mut all = covered.filter_map(|service| provider_warning(&resource.name, provider, service));
    let mut warnings: Vec<String> = all.by_ref().take(MAX_NAMED).collect();
    let omitted = all.count();
    if omitted > 0 {
        warnings
            .push(format!("dnsprovider {}: and {omitted} more similar warnings", resource.name));
    }
    warnings
}
