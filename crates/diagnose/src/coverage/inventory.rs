//! The input of coverage: services, SLOs, plans and past failovers.

use std::collections::{BTreeMap, BTreeSet};

use holdfast_client::failure::Failure;
use holdfast_client::reads;
use holdfast_ops::resource::{ResourceKind, ResourceSpec, Slo};
use holdfast_state::audit::chain::Record;
use holdfast_types::spec::{Service, drill_cadence};
use holdfast_types::{ResourceName, ServiceId, Timestamp};
use holdfast_wire::pb::v1 as pb;

use super::plans::PlanCoverage;
use super::signals::Signals;
use crate::Facts;

/// The maximum number of DNS answer changes to read, newest first.
const MAX_CHANGES: u32 = 100_000;

/// The services of one group, and what protects them.
#[derive(Debug, Default)]
pub struct Inventory {
    pub(crate) now: Timestamp,
    /// Each service, with the reason why it cannot meet its RTO; empty if it can.
    pub(crate) services: Vec<(Service, String)>,
    /// Whether all services are known, so that an unknown dependency is a gap.
    pub(crate) is_complete: bool,
    /// The services with an SLO; `None` if SLOs could not be read.
    pub(crate) with_slo: Option<BTreeSet<ServiceId>>,
    /// The SLOs of all namespaces.
    pub(crate) slos: BTreeMap<ResourceName, Slo>,
    /// What only the backlog needs; [`Inventory::collect`] leaves it empty.
    pub(crate) signals: Signals,
    /// Time of each service's last failover.
    pub(crate) failovers: BTreeMap<ServiceId, Timestamp>,
    /// The start of the known failover history; `None` if it was not read.
    pub(crate) known_since: Option<Timestamp>,
    /// Plans and drills.
    pub(crate) preparation: PlanCoverage,
    /// What could not be checked, and why.
    pub unchecked: Vec<String>,
}

/// Whether to search the audit log for past failovers, which count as drills.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum History {
    Read,
    /// The search may read the whole log. Without it, only declared drills are assessed.
    Skip,
}

impl Inventory {
    /// Collects what the scores need. Errors: the services cannot be listed.
    pub async fn collect(facts: &Facts, history: History) -> Result<Self, Failure> {
        let specs = facts.service_specs().await?;
        let shortfalls =
            facts.services().await?.iter().map(|entry| entry.recovery_shortfall.clone());
        let mut inventory = Self {
            now: facts.now,
            services: specs.into_iter().zip(shortfalls).collect(),
            // A dependency may be defined in another group.
            is_complete: facts.namespace.is_empty() && facts.client().sole_group().is_none(),
            ..Self::default()
        };
        if let Err(failure) = inventory.read_slos(facts).await {
            inventory.mark_unchecked("SLOs", &failure);
        }
        if history == History::Read
            && let Err(failure) = inventory.read_failovers(facts).await
        {
            inventory.mark_unchecked("drills", &failure);
        }
        match PlanCoverage::read(facts).await {
            Ok(preparation) => inventory.preparation = preparation,
            Err(failure) => inventory.mark_unchecked("plans", &failure),
        }
        Ok(inventory)
    }

    /// Also collects journeys, SLA budgets, follow-ups and noisy alerts.
    pub async fn collect_for_backlog(facts: &Facts) -> Result<Self, Failure> {
        let mut inventory = Self::collect(facts, History::Read).await?;
        // The caller combines all groups.
        inventory.is_complete = facts.namespace.is_empty();
        inventory.signals = Signals::read(facts, &inventory).await;
        Ok(inventory)
    }

    fn mark_unchecked(&mut self, subject: &str, failure: &Failure) {
        self.unchecked.push(format!("{subject} are not checked: {}", failure.message()));
    }

    async fn read_slos(&mut self, facts: &Facts) -> Result<(), Failure> {
        for resource in facts.resources(ResourceKind::Slo).await? {
            if let ResourceSpec::Slo(slo) = resource.spec {
                self.slos.insert(resource.name, slo);
            }
        }
        self.with_slo = Some(self.slos.values().map(|slo| slo.service.clone()).collect());
        Ok(())
    }

    async fn read_failovers(&mut self, facts: &Facts) -> Result<(), Failure> {
        let cadences = self.services.iter().filter_map(|(one, _)| drill_cadence(one.dns.tier));
        let Some(longest) = cadences.max() else { return Ok(()) };
        let mut since = self.now.before(longest);
        let filter = pb::AuditFilter {
            kind: "selection.changed".to_owned(),
            pool_failovers: true,
            from_ms: Some(since.0),
            ..pb::AuditFilter::default()
        };
        let answer = facts.audit_records(filter, MAX_CHANGES).await?;
        if let Some(oldest) = answer.records.last().filter(|_| !answer.next_page_token.is_empty()) {
            since = Timestamp(oldest.at_ms);
            let text = format!(
                "drills before {since} are not checked: there were too many DNS answer changes to \
                 search"
            );
            self.unchecked.push(text);
        }
        let moves = answer.pruned.iter().filter(|one| one.class() == pb::RetentionClass::Incident);
        if let Some(through) = moves.map(|one| Timestamp(one.through_ms)).max() {
            since = since.max(through);
            self.unchecked.push(format!(
                "drills before {since} are not checked: the audit records were pruned"
            ));
        }
        for record in answer.records {
            let record: Record = reads::decode("record", Some(record))?;
            let record = record.content;
            // Older agents send every change of a selection.
            if let Some(service) = record.service.filter(|_| record.event.is_pool_failover()) {
                self.failovers.entry(service).or_insert(record.at);
            }
        }
        self.known_since = Some(since);
        Ok(())
    }
}
