//! Refuses external services that the DNS provider of their name cannot write, and the reverse.

use alloc::format;
use alloc::vec::Vec;

use holdfast_ops::resource::{DnsProvider, ResourceSpec};
use holdfast_types::logic_version::INERT_DRY_RUNS;
use holdfast_types::name::DnsName;
use holdfast_types::spec::{Service, spec_error};

use crate::State;
use crate::log::command::Rejection;

impl State {
    /// Returns `true` if services must suit this provider.
    fn requires_compatible_services(&self, provider: &DnsProvider) -> bool {
        !provider.dry_run || self.data.logic_version < INERT_DRY_RUNS
    }

    /// Returns the zones below a provider's in which services must suit another provider instead.
    fn subzones_of_other_providers(&self, provider: &DnsProvider) -> Vec<DnsName> {
        DnsProvider::all(&self.data.resources)
            .filter(|(_, other)| self.requires_compatible_services(other))
            .map(|(_, other)| other.zone.clone())
            .filter(|zone| *zone != provider.zone && zone.is_within(&provider.zone))
            .collect()
    }

    /// Checks that every provider that would write a service can do so.
    pub(crate) fn check_providers_of(&self, service: &Service) -> Result<(), Rejection> {
        let (resources, dns) = (&self.data.resources, &service.dns);
        if !dns.external {
            return Ok(());
        }
        let around = DnsProvider::all(resources).filter(|(_, it)| dns.name.is_within(&it.zone));
        for (name, provider) in around {
            if let Some(why) = provider.refusal(service)
                && self.requires_compatible_services(provider)
                && provider.covers(&dns.name, &self.subzones_of_other_providers(provider))
            {
                let problem = format!("dnsprovider {name} writes {}, and {why}", dns.name);
                return Err(Rejection::InvalidSpec(spec_error("dns.name", problem)));
            }
        }
        Ok(())
    }

    /// Checks that a provider can write every external service in its zone.
    pub(crate) fn check_services_of(&self, spec: &ResourceSpec) -> Result<(), Rejection> {
        let ResourceSpec::DnsProvider(provider) = spec else { return Ok(()) };
        if self.data.group.is_regional() {
            return Err(Rejection::Denied {
                problem: "a region group has no external services to write".into(),
                next_step: "apply the DnsProvider with --in global".into(),
            });
        }
        if !self.requires_compatible_services(provider) {
            return Ok(());
        }
        let subzones = self.subzones_of_other_providers(provider);
        let refused = self
            .data
            .services
            .values()
            .map(|state| &state.spec)
            .filter(|service| service.dns.external && provider.covers(&service.dns.name, &subzones))
            .find_map(|service| Some((&service.id, provider.refusal(service)?)));
        let Some((id, why)) = refused else { return Ok(()) };
        let problem = format!("service {id} has its name in this zone, and {why}");
        Err(Rejection::InvalidSpec(spec_error("zone", problem)))
    }
}
