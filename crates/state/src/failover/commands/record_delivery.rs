//! `RecordDelivery`: stores which answers a DNS provider has accepted, and why it lacks others.

use alloc::format;
use alloc::sync::Arc;

use holdfast_failover::delivery::{
    Delivery, DeliveryProblem, DeliveryReport, ProviderFailure, ProviderReport,
};
use holdfast_types::id::ResourceName;
use holdfast_types::time::{Timestamp, for_certain};

use crate::log::command::{Rejection, Reply};
use crate::{ServiceState, State};

impl State {
    /// Services that the provider no longer writes are ignored.
    pub(crate) fn record_delivery(&mut self, batch: &ProviderReport) -> Result<Reply, Rejection> {
        let ProviderReport { term, provider, index, problem, services } = batch;
        self.check_term(*term)?;
        if services.len() > ProviderReport::MAX_SERVICES {
            let what = "services in a delivery report".into();
            return Err(Rejection::LimitReached {
                what,
                limit: ProviderReport::MAX_SERVICES as u64,
            });
        }
        if self.provider_revision(provider).is_none() || *index >= self.data.index {
            let why = format!("dnsprovider {provider} does not write the answers of entry {index}");
            return Err(Rejection::Superseded(why));
        }
        self.record_provider_problem(provider, problem.as_ref());
        for report in services {
            let id = &report.service;
            let Some(service) = self.data.services.get(id) else { continue };
            let is_changed =
                |it: &Delivery| it.provider == *provider && it.is_changed_by(*index, report);
            let Some(position) = service.deliveries.iter().position(is_changed) else { continue };
            self.change_service(id, |service, data| {
                let has_epoch = service.epoch.0 <= index.saturating_add(data.ownership.lead);
                apply_report(service, position, *index, has_epoch, report, *data.at);
            });
            self.published.mark(id);
        }
        Ok(Reply::Done)
    }

    fn record_provider_problem(&mut self, name: &ResourceName, problem: Option<&DeliveryProblem>) {
        let known = self.data.failing_providers.get(name);
        if known.map(|it| it.problem.cause) == problem.map(|it| it.cause) {
            return;
        }
        let since = known.map_or(self.data.at, |it| it.since);
        let failing = Arc::make_mut(self.data.unindexed().failing_providers);
        match problem.map(|it| DeliveryProblem::new(it.cause, &it.detail)) {
            Some(problem) => failing.insert(name.clone(), ProviderFailure { problem, since }),
            None => failing.remove(name),
        };
        // The alerts of overdue services name the cause.
        for service in self.index.external.values().filter_map(|id| self.data.services.get(id)) {
            if service.deliveries.iter().any(|it| it.provider == *name && it.is_overdue()) {
                self.unchecked.add_service(&service.spec.id);
            }
        }
    }
}

/// `has_epoch` is `true` if the service had its current epoch at `index`.
fn apply_report(
    service: &mut ServiceState,
    position: usize,
    index: u64,
    has_epoch: bool,
    report: &DeliveryReport,
    now: Timestamp,
) {
    let is_current = index >= service.deliveries[position].decided_index;
    if (is_current || has_epoch) && report.lag.is_none() {
        mark_delivered(service, position, report, now);
    }
    let delivery = &mut service.deliveries[position];
    if !is_current {
        // The records have changed again, but a provider that keeps up must not become overdue.
        delivery.lag = None;
        delivery.get_or_start_lag(now);
        if !has_epoch {
            delivery.ttl = delivery.ttl.max(report.ttl).max(report.replaced_ttl);
        }
        return;
    }
    delivery.obstacle = report.truncated_error_text().map(Into::into);
    match &report.lag {
        Some(DeliveryProblem { cause, detail }) => {
            let lag = delivery.get_or_start_lag(now);
            lag.problem = Some(DeliveryProblem::new(*cause, detail));
            lag.is_empty = report.is_empty.unwrap_or(lag.is_empty);
            if let Some(found) = report.addresses_to_store() {
                lag.found = found.to_vec();
            }
        }
        None => delivery.accepted_index = delivery.decided_index,
    }
}

/// Records that a provider has the served endpoints, and when its former records expire.
fn mark_delivered(
    service: &mut ServiceState,
    position: usize,
    report: &DeliveryReport,
    now: Timestamp,
) {
    let delivery = &mut service.deliveries[position];
    let had_other_records = delivery.lag.take().is_some_and(|lag| lag.problem.is_some());
    let is_new_answer = had_other_records || delivery.accepted_epoch != service.epoch;
    let mut former_ttl = core::mem::replace(&mut delivery.ttl, report.ttl);
    if is_new_answer {
        // A former leader may have made the write, so the replaced TTL can be unknown.
        former_ttl = former_ttl.max(report.replaced_ttl).max(report.ttl);
        let expiry = (now + for_certain(former_ttl)).max(service.ttl.forgotten_at);
        delivery.cached_until = delivery.cached_until.max(expiry);
        delivery.accepted_epoch = service.epoch;
        delivery.accepted_at = now;
        delivery.accepted.clone_from(&service.selection.served);
    }
    if report.ttl < former_ttl {
        service.ttl.forgotten_at = service.ttl.forgotten_at.max(now + former_ttl);
    }
}
