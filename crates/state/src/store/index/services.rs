//! Index of services: their names, those that lead out of their zone, and due times.

use alloc::collections::BTreeMap;
use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec::Vec;

use holdfast_failover::delivery::Delivery;
use holdfast_ops::resource::ServiceUsage;
use holdfast_types::name::DnsName;
use holdfast_types::spec::{Endpoint, Service};
use holdfast_types::time::Timestamp;

use super::tiers::BudgetQueuePosition;
use super::{Index, reschedule};
use crate::failover::endpoint_delta::{EndpointDelta, all_endpoints};
use crate::view::publish::zone_of;
use crate::{ServiceState, Snapshot};

/// Usage of each namespace that has a service.
pub(super) type UsageByNamespace = BTreeMap<String, ServiceUsage>;

/// Indexed parts of a service.
pub(super) struct IndexedService {
    pub(super) spec: Arc<Service>,
    due: Option<Timestamp>,
    place: BudgetQueuePosition,
}

impl IndexedService {
    pub(super) fn of(state: &ServiceState) -> Self {
        Self { spec: state.spec.clone(), due: due(state), place: BudgetQueuePosition::new(state) }
    }
}

/// Returns the time at which a service has something due: a brake or a fault ends, its TTL
/// changes, or a delivery becomes overdue.
fn due(service: &ServiceState) -> Option<Timestamp> {
    let held = service.blocked.as_ref().and_then(|blocked| blocked.until);
    let lease = service.guidance.fault.as_ref().map(|fault| fault.until);
    let overdue = service.deliveries.iter().filter_map(Delivery::overdue_time);
    overdue.chain(held).chain(lease).chain(service.recheck).chain(service.ttl.next).min()
}

/// Returns the own name and the read name of a service, and the names of these endpoints.
pub(crate) fn names_of_service(service: &Service, endpoints: &[&Endpoint]) -> Vec<DnsName> {
    if service.dns.external {
        return Vec::new();
    }
    let own = core::iter::once(service.dns.name.clone()).chain(service.dns.read_name.clone());
    own.chain(endpoints.iter().filter_map(|e| service.dns.name.child(e.name.as_str()).ok()))
        .collect()
}

/// Returns `true` if both declarations of a service have the same names.
pub(crate) fn have_same_names(a: &Service, b: &Service) -> bool {
    have_same_service_names(a, b)
        && a.endpoints().map(|(_, e)| &e.name).eq(b.endpoints().map(|(_, e)| &e.name))
}

fn have_same_service_names(a: &Service, b: &Service) -> bool {
    a.dns.name == b.dns.name
        && a.dns.read_name == b.dns.read_name
        && a.dns.external == b.dns.external
}

/// Returns the endpoints whose DNS names or addresses change when a service comes, changes or goes.
pub(crate) fn endpoint_name_delta<'a>(
    before: Option<&'a Service>,
    after: Option<&'a Service>,
) -> EndpointDelta<'a> {
    match before.zip(after) {
        Some((before, after)) if have_same_service_names(before, after) => {
            EndpointDelta::between(before, after)
        }
        _ => EndpointDelta {
            removed: before.map(all_endpoints).unwrap_or_default(),
            added: after.map(all_endpoints).unwrap_or_default(),
        },
    }
}

impl Index {
    /// Records that a service comes, changes or goes, and returns `true` if names get another
    /// owner.
    pub(super) fn service_changed(
        &mut self,
        data: &Snapshot,
        before: Option<&IndexedService>,
        after: Option<&IndexedService>,
    ) -> bool {
        let Some(IndexedService { spec, .. }) = before.or(after) else { return false };
        let due = |service: Option<&IndexedService>| service?.due;
        reschedule(&mut self.due, &spec.id, [due(before), due(after)]);
        self.tiers.changed(before.map(|one| one.place), after.map(|one| one.place));
        let (before, after) = (before.map(|one| &one.spec), after.map(|one| &one.spec));
        // The rest follows from the declaration.
        if let (Some(before), Some(after)) = (before, after)
            && Arc::ptr_eq(before, after)
        {
            return false;
        }
        let usage = self.usage.entry(spec.id.namespace().into()).or_default();
        usage.replace(before.map(|one| &**one), after.map(|one| &**one));
        if *usage == ServiceUsage::default() {
            self.usage.remove(spec.id.namespace());
        }
        if let Some(before) = before.filter(|spec| !spec.dns.external)
            && let Some(apex) = zone_of(data, &before.dns.name)
        {
            self.led_away.end(&apex, &before.id);
        }
        if let Some(after) = after.filter(|spec| !spec.dns.external)
            && let Some(apex) = zone_of(data, &after.dns.name)
        {
            self.led_away.serve(&apex, after);
        }
        if let (Some(before), Some(after)) = (before, after)
            && have_same_names(before, after)
        {
            return false;
        }
        let delta = endpoint_name_delta(before.map(|one| &**one), after.map(|one| &**one));
        if let Some(before) = before {
            self.disown_service_names(before, &delta.removed);
        }
        if let Some(after) = after {
            self.own_service_names(after, &delta.added);
        }
        true
    }

    fn own_service_names(&mut self, service: &Service, endpoints: &[&Endpoint]) {
        let owner = &service.id;
        if service.dns.external {
            self.external.insert(service.dns.name.clone(), owner.clone());
        }
        let names = names_of_service(service, endpoints);
        self.names.extend(names.into_iter().map(|name| (name, owner.clone())));
    }

    fn disown_service_names(&mut self, service: &Service, endpoints: &[&Endpoint]) {
        if service.dns.external {
            self.external.remove(&service.dns.name);
        }
        for name in names_of_service(service, endpoints) {
            self.names.remove(&name);
        }
    }
}
