//! Keeps one [`Delivery`] for each external service and each DNS provider that writes its name.
//!
//! No failover decision reads a delivery.

use alloc::format;
use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::time::Duration;

use holdfast_failover::delivery::{Delivery, FailingProviders, OutdatedAnswer};
use holdfast_ops::resource::{DnsProvider, ResourceKey, ResourceKind};
use holdfast_types::hash::Hash;
use holdfast_types::id::{ResourceName, ServiceId};
use holdfast_types::logic_version::PROVIDER_DELIVERY;
use holdfast_types::stored;
use holdfast_types::time::Timestamp;

use crate::{ServiceState, State};

impl ServiceState {
    /// Returns the delivery that has lagged for longest.
    pub(crate) fn oldest_pending_delivery(&self) -> Option<&Delivery> {
        let lagging = self.deliveries.iter().filter(|it| !it.is_delivered());
        lagging.min_by_key(|it| it.lag.as_ref().map(|lag| lag.since))
    }

    /// Returns what a provider answers in place of the current answer.
    pub(crate) fn outdated_provider_answer(&self, delivery: &Delivery) -> OutdatedAnswer {
        delivery.outdated_answer(&self.spec, &self.hosts, self.epoch, &self.selection.served)
    }

    /// Returns the longest TTL at a provider; zero without one.
    pub(crate) fn provider_ttl(&self) -> Duration {
        self.deliveries.iter().map(|it| it.ttl).max().unwrap_or_default()
    }

    /// Returns the time until which resolvers may cache the earlier answers of providers.
    pub(crate) fn provider_cache_expiry(&self) -> Option<Timestamp> {
        self.deliveries.iter().map(|it| it.cached_until).max()
    }

    /// Returns `true` if neither Holdfast's DNS nor a provider answers the name.
    pub(crate) fn has_no_managed_records(&self) -> bool {
        self.spec.dns.external && self.deliveries.is_empty()
    }
}

/// Describes a lag for the note of a run or a drill. The text is stored and hashed.
pub(crate) fn describe_delivery_lag(delivery: &Delivery, failing: &FailingProviders) -> String {
    let why = delivery.problem(failing).map(|it| format!(": {it}")).unwrap_or_default();
    format!("DNS provider {} has not accepted the answer{why}", delivery.provider)
}

impl State {
    /// Marks a changed answer as undelivered, and a long lag as overdue.
    pub(super) fn update_deliveries(&mut self, id: &ServiceId) {
        let Some(service) = self.data.services.get(id) else { return };
        let dns = &service.spec.dns;
        let mut updated = Vec::new();
        if dns.external && self.data.logic_version >= PROVIDER_DELIVERY {
            let providers = DnsProvider::providers_for_name(&self.data.resources, &dns.name);
            updated
                .extend(providers.map(|(name, _)| self.compute_provider_delivery(service, name)));
        }
        if updated != service.deliveries {
            updated.shrink_to_fit();
            self.change_service(id, |service, _| service.deliveries = updated);
            self.published.mark(id);
        }
    }

    fn compute_provider_delivery(
        &self,
        service: &ServiceState,
        provider: &ResourceName,
    ) -> Delivery {
        let now = self.data.at;
        let digest = self.records_digest(service, provider);
        let Some(known) = service.deliveries.iter().find(|it| it.provider == *provider) else {
            return Delivery::new(provider.clone(), digest, self.data.index, now);
        };
        let mut delivery = known.clone();
        if delivery.digest != digest {
            delivery.digest = digest;
            delivery.decided_index = self.data.index;
            delivery.get_or_start_lag(now);
        }
        if delivery.overdue_time().is_some_and(|due| due <= now) {
            delivery.get_or_start_lag(now).overdue = true;
        }
        delivery
    }

    /// Hashes everything from which the records of a service at a provider are derived.
    fn records_digest(&self, service: &ServiceState, provider: &ResourceName) -> Hash {
        let addresses: Vec<_> = service.hosts.0.values().map(|host| &host.addresses).collect();
        let answer = (service.epoch, &service.selection.family, service.ttl.served, addresses);
        let revisions = (self.data.generation, service.revision, self.provider_revision(provider));
        stored::hash(&(answer, revisions), PROVIDER_DELIVERY)
    }

    /// Returns the revision of a provider; `None` if it is missing or a dry run.
    pub(super) fn provider_revision(&self, name: &ResourceName) -> Option<u64> {
        DnsProvider::all(&self.data.resources).find(|(it, spec)| *it == name && !spec.dry_run)?;
        let key = ResourceKey { kind: ResourceKind::DnsProvider, name: name.clone() };
        Some(self.data.resources.get(&key)?.revision)
    }

    /// Follows a provider that was added, changed or deleted.
    pub(crate) fn handle_provider_change(&mut self, key: &ResourceKey) {
        if key.kind != ResourceKind::DnsProvider {
            return;
        }
        if self.provider_revision(&key.name).is_none() {
            Arc::make_mut(self.data.unindexed().failing_providers).remove(&key.name);
        }
        self.update_all_deliveries();
    }

    pub(crate) fn update_all_deliveries(&mut self) {
        let external: Vec<ServiceId> = self.index.external.values().cloned().collect();
        for id in &external {
            self.update_deliveries(id);
        }
    }
}
