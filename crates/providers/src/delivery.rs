//! Connects a reconciler with the deliveries in the replicated state, in both directions.

use std::sync::Arc;
use std::time::Duration;

use holdfast_failover::delivery::{DeliveryProblem, DeliveryReport, LagCause, ProviderReport};
use holdfast_failover::status::ServiceStatus;
use holdfast_types::shared_map::SharedMap;
use holdfast_types::spec::{Address, Service};
use holdfast_types::{DnsName, ResourceName, ServiceId, Timestamp};

use crate::desired::{Desired, Position};

/// The tier of a service that declares none.
const DEFAULT_TIER: u8 = 1;
/// A new leader first reads the names that were decided within this time of the latest decision.
const RECENT_DECISION_WINDOW: Duration = Duration::from_secs(30);

type Services = SharedMap<ServiceId, Arc<ServiceStatus>>;

/// What determines the urgency of a name.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct Decision {
    pub(crate) tier: u8,
    pub(crate) selected_at: Timestamp,
    /// The log index that a report must have reached.
    pub(crate) index: u64,
    /// `true` if the provider has accepted the selection at some time.
    pub(crate) was_delivered: bool,
    /// `true` if the provider is known to have an earlier selection.
    pub(crate) has_moved: bool,
    pub(crate) is_paused: bool,
    /// `true` if the records that the provider last accepted had no TTL, like proxied ones.
    pub(crate) had_no_ttl: bool,
}

/// The decisions for one provider's names.
#[derive(Debug, Clone, Default)]
pub(crate) struct Decisions {
    pub(crate) names: SharedMap<DnsName, Decision>,
    /// The services from which `names` were derived.
    services: Services,
}

impl Decisions {
    pub(crate) fn tier(&self, name: &DnsName) -> u8 {
        self.names.get(name).map_or(DEFAULT_TIER, |decision| decision.tier)
    }

    pub(crate) fn is_paused(&self, name: &DnsName) -> bool {
        self.names.get(name).is_some_and(|decision| decision.is_paused)
    }

    pub(crate) fn moved(&self) -> impl Iterator<Item = &DnsName> {
        self.names.iter().filter(|(_, it)| it.has_moved).map(|(name, _)| name)
    }

    pub(crate) fn delivered_names(&self) -> impl Iterator<Item = &DnsName> {
        self.names.iter().filter(|(_, it)| it.was_delivered).map(|(name, _)| name)
    }

    /// Returns the names that most likely wait for a failover. Their age matters because nothing
    /// counts as delivered below logic version 19.
    pub(crate) fn latest_undelivered_names(&self) -> impl Iterator<Item = &DnsName> {
        let undelivered = || self.names.iter().filter(|(_, it)| !it.was_delivered);
        let latest = undelivered().map(|(_, it)| it.selected_at).max().unwrap_or_default();
        undelivered()
            .filter(move |(_, it)| it.selected_at + RECENT_DECISION_WINDOW >= latest)
            .map(|(name, _)| name)
    }
}

impl Desired {
    /// Adds tiers, deliveries and pauses after each [`Desired::follow`]. Returns `true` if any differ.
    pub fn update_delivery_state(
        &mut self,
        provider: &ResourceName,
        is_paused: &dyn Fn(&Service) -> bool,
        have_pauses_changed: bool,
    ) -> bool {
        if have_pauses_changed {
            self.decisions = Decisions::default();
        }
        let former = std::mem::replace(&mut self.decisions.services, self.services.clone());
        let mut is_changed = false;
        for (_, old, new) in former.differences(&self.services) {
            if let Some(old) = old.filter(|it| !self.names.contains_key(&it.spec.dns.name)) {
                self.decisions.names.remove(&old.spec.dns.name);
            }
            let Some(service) = new.filter(|it| self.names.contains_key(&it.spec.dns.name)) else {
                continue;
            };
            let dns = &service.spec.dns;
            let delivery = service.delivery(provider);
            // The addresses of a host can change within an epoch.
            let was_delivered = delivery.is_some_and(|it| {
                it.accepted_index == it.decided_index
                    || it.accepted_epoch == service.epoch && service.hosts.0.is_empty()
            });
            let decision = Decision {
                tier: dns.tier.map_or(DEFAULT_TIER, |tier| tier.number()),
                selected_at: service.selected_at,
                index: delivery.map_or(0, |it| it.decided_index),
                was_delivered,
                has_moved: delivery
                    .is_some_and(|it| it.accepted_index > 0 && it.accepted_epoch != service.epoch),
                is_paused: is_paused(&service.spec),
                had_no_ttl: delivery.is_some_and(|it| it.accepted_epoch.0 > 0 && it.ttl.is_zero()),
            };
            is_changed |= self.decisions.names.insert(dns.name.clone(), decision) != Some(decision);
        }
        is_changed
    }
}

/// What a reconciler has found at one name.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Outcome {
    pub(crate) is_accepted: bool,
    pub(crate) lag: Option<DeliveryProblem>,
    pub(crate) obstacle: Option<String>,
    /// `true` once this reconciler has checked the permissions for the name.
    pub(crate) is_checked: bool,
    pub(crate) ttl: u32,
    pub(crate) replaced_ttl: u32,
    /// The values at the provider, if they may differ from the decision.
    pub(crate) found: Vec<Address>,
    /// Whether there are no values; `None` unless they were read and may differ.
    pub(crate) is_empty: Option<bool>,
}

/// What a reconciler has found at all names, as of one position in the log.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct DeliveryOutcomes {
    pub(crate) position: Position,
    /// `true` if no earlier write can still change the records.
    pub(crate) is_fenced: bool,
    /// `true` if the last request of each kind has succeeded.
    pub(crate) is_working: bool,
    pub(crate) problem: Option<DeliveryProblem>,
    pub(crate) names: SharedMap<DnsName, Outcome>,
}

impl DeliveryOutcomes {
    /// Describes a provider for which no reconciler can run.
    pub fn for_unusable_provider(why: &str) -> Self {
        Self { problem: Some(DeliveryProblem::new(LagCause::Rejected, why)), ..Self::default() }
    }

    /// Returns the next report; `None` if the replicated state is up to date.
    ///
    /// `recorded` is the provider's problem in that state. It lasts until requests succeed again.
    pub fn report(
        &self,
        term: u64,
        provider: &ResourceName,
        services: &Services,
        recorded: Option<&DeliveryProblem>,
    ) -> Option<ProviderReport> {
        let index = self.position.index;
        let has_recovered = self.is_fenced && self.is_working;
        let problem = self.problem.as_ref().or(recorded.filter(|_| !has_recovered));
        let changed = services.iter().filter_map(|(id, service)| {
            let delivery = service.delivery(provider)?;
            let name = &service.spec.dns.name;
            let mut report = self.service_report(id, name)?;
            if delivery.obstacle.is_some() && !self.names.get(name)?.is_checked {
                // A former leader's finding stands until it has been checked again.
                report.obstacle.clone_from(&delivery.obstacle);
            }
            delivery.is_changed_by(index, &report).then_some(report)
        });
        let services: Vec<_> = changed.take(ProviderReport::MAX_SERVICES).collect();
        if services.is_empty() && problem.map(|it| it.cause) == recorded.map(|it| it.cause) {
            return None;
        }
        let problem = problem.cloned();
        Some(ProviderReport { term, provider: provider.clone(), index, problem, services })
    }

    /// Returns `None` while a name waits to be read, or to be written to a working provider.
    pub(crate) fn service_report(&self, id: &ServiceId, name: &DnsName) -> Option<DeliveryReport> {
        let outcome = self.names.get(name)?;
        let is_stuck = self.problem.is_some() && outcome.is_empty.is_some();
        let waiting = || DeliveryProblem::new(LagCause::Pending, "the change is queued");
        let lag = outcome.lag.clone().or_else(|| is_stuck.then(waiting));
        (lag.is_some() || outcome.is_accepted && self.is_fenced).then(|| DeliveryReport {
            service: id.clone(),
            lag,
            ttl: Duration::from_secs(outcome.ttl.into()),
            replaced_ttl: Duration::from_secs(outcome.replaced_ttl.into()),
            obstacle: outcome.obstacle.clone(),
            found: outcome.found.clone(),
            is_empty: outcome.is_empty,
        })
    }
}
