//! Finds names that a declaration or a deletion leaves without a DNS provider.
//!
//! Every function takes the view from before the change.

use holdfast_ops::resource::{DnsProvider, Resource, ResourceKey, ResourceKind, ResourceSpec};
use holdfast_state::View;
use holdfast_types::spec::{Service, ServiceDns};
use holdfast_types::{DnsName, ResourceName, ServiceId};

/// Returns a warning for each provider at which a service gives up its name.
pub(crate) fn warnings_for_service(view: &View, service: &Service) -> Vec<String> {
    let former = stored_external_dns_name(view, service)
        .filter(|name| Some(*name) != external_dns_name(service));
    former.map(|name| orphaned_name_warnings(view, &service.id, name)).unwrap_or_default()
}

/// Returns a warning for each provider that keeps the records of a deleted service.
pub(crate) fn service_deletion_warnings(view: &View, id: &ServiceId) -> Vec<String> {
    let name = view.services.get(id).and_then(|service| external_dns_name(&service.spec));
    name.map(|name| orphaned_name_warnings(view, id, name)).unwrap_or_default()
}

fn orphaned_name_warnings(view: &View, id: &ServiceId, name: &DnsName) -> Vec<String> {
    let warnings = DnsProvider::providers_for_name(&view.resources, name).map(|(provider, _)| {
        format!(
            "service {id}: {name} is orphaned at dnsprovider {provider}, so its records stay and no \
             longer fail over; when clients have moved, delete them and the TXT record _holdfast.{name}"
        )
    });
    warnings.collect()
}

/// Returns `true` if a service gets an external name outside the zones of all providers.
///
/// A cluster without any provider serves its external services through proxies.
pub(crate) fn lacks_provider(view: &View, service: &Service) -> bool {
    let new = external_dns_name(service)
        .filter(|name| Some(*name) != stored_external_dns_name(view, service));
    let mut providers = DnsProvider::all(&view.resources).peekable();
    providers.peek().is_some()
        && new.is_some_and(|name| providers.all(|(_, provider)| !name.is_within(&provider.zone)))
}

/// Returns a warning for each provider that stops writing names when this resource is stored.
pub(crate) fn warnings_for_resource(view: &View, resource: &Resource) -> Vec<String> {
    let ResourceSpec::DnsProvider(applied) = &resource.spec else { return Vec::new() };
    let mut warnings = Vec::new();
    for (key, stored) in DnsProvider::all(&view.resources).filter(|(_, it)| !it.dry_run) {
        let is_orphaned = |name: &DnsName| {
            if *key == resource.name {
                return applied.dry_run || applied.zone != stored.zone;
            }
            !applied.dry_run
                && name.is_within(&applied.zone)
                && !stored.zone.is_within(&applied.zone)
        };
        warnings.extend(unmanaged_names_warning(view, key, stored, &is_orphaned));
    }
    warnings
}

/// Returns a warning if the deleted resource is a provider that writes names.
pub(crate) fn resource_deletion_warnings(view: &View, key: &ResourceKey) -> Vec<String> {
    if key.kind != ResourceKind::DnsProvider {
        return Vec::new();
    }
    DnsProvider::all(&view.resources)
        .filter(|(name, provider)| **name == key.name && !provider.dry_run)
        .filter_map(|(name, provider)| unmanaged_names_warning(view, name, provider, &|_| true))
        .collect()
}

fn unmanaged_names_warning(
    view: &View,
    key: &ResourceName,
    provider: &DnsProvider,
    is_orphaned: &dyn Fn(&DnsName) -> bool,
) -> Option<String> {
    let subzones = provider.subzones(&view.resources);
    let names = view.answers.external.keys();
    let mut orphans = names.filter(|name| provider.covers(name, &subzones) && is_orphaned(name));
    let first = orphans.next()?;
    let names = match orphans.count() {
        0 => first.to_string(),
        more => format!("{first} and {more} more"),
    };
    Some(format!(
        "dnsprovider {key} stops writing {names} in zone {}, so the records there are orphaned \
         and no longer fail over; make sure that clients do not use them",
        provider.zone
    ))
}

fn external_dns_name(service: &Service) -> Option<&DnsName> {
    let dns = &service.dns;
    (dns.external && !ServiceDns::is_placeholder(&dns.name)).then_some(&dns.name)
}

fn stored_external_dns_name<'a>(view: &'a View, service: &Service) -> Option<&'a DnsName> {
    external_dns_name(&view.services.get(&service.id)?.spec)
}
