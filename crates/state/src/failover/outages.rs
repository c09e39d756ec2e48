//! Records for how long each service fails its clients.

use alloc::sync::Arc;

use holdfast_failover::delivery::{Delivery, OutdatedAnswer};
use holdfast_failover::outages::{Outage, Outages};
use holdfast_failover::quorum::Verdict;
use holdfast_types::id::{EndpointName, ServiceId};
use holdfast_types::logic_version::DUAL_STACK;
use holdfast_types::spec::{AddressFamily, Pool};

use crate::monitoring::monitor::Monitor;
use crate::{EndpointState, ServiceState, Snapshot};

impl ServiceState {
    /// Returns `true` if any endpoint is down or ejected.
    ///
    /// One pass over the endpoints is much cheaper than looking up each of them by name.
    pub(crate) fn has_failures(&self) -> bool {
        self.endpoints.values().any(EndpointState::is_down_or_ejected)
    }

    fn is_down(&self, endpoint: &EndpointName) -> bool {
        self.endpoints.get(endpoint).is_some_and(|state| state.verdict == Verdict::Down)
    }

    fn is_failing_for_clients(&self, name: &EndpointName) -> bool {
        // The verdict on an ejected endpoint comes and goes, but its page must not.
        let state = self.endpoints.get(name);
        state.is_some_and(|it| it.verdict == Verdict::Down || it.ejected)
            || self.excludes_by_role(name)
    }

    /// Returns the number of served endpoints that fail their clients.
    fn count_failing_served_endpoints(&self) -> usize {
        if !self.has_failures() && !self.spec.follows_primary() {
            return 0;
        }
        self.selection
            .served
            .iter()
            .filter(|one| self.is_failing_for_clients(&one.endpoint))
            .count()
    }

    /// Returns the outage that an outdated answer causes for the clients of a provider.
    pub(crate) fn provider_outage(&self, delivery: &Delivery) -> Outage {
        let outdated = self.outdated_provider_answer(delivery);
        let dead = outdated
            .endpoints
            .iter()
            .filter(|it| self.is_failing_for_clients(&it.endpoint))
            .count();
        outage_from_failure_count(dead, &outdated)
    }

    /// Returns the address family whose clients get no working address, unless all is down.
    pub(crate) fn failing_family(&self, data: &Snapshot) -> Option<AddressFamily> {
        let failing = self.selection.failing_family(&self.spec, &self.hosts, |name| {
            self.is_down(name) || self.excludes_by_role(name)
        });
        failing.filter(|_| data.logic_version >= DUAL_STACK)
    }

    /// Returns `true` if a pool has IPv4 endpoints, and all of them are down.
    pub(crate) fn has_lost_ipv4(&self, pool: &Pool) -> bool {
        let own =
            pool.endpoints.iter().filter(|one| self.hosts.has(&one.address, AddressFamily::Ipv4));
        own.clone().next().is_some() && own.clone().all(|one| self.is_down(&one.name))
    }
}

/// Returns the outage of an answer in which `dead` endpoints fail.
pub(crate) fn outage_from_failure_count(dead: usize, answer: &OutdatedAnswer) -> Outage {
    match dead {
        _ if answer.is_empty => Outage::Major,
        0 => Outage::None,
        _ if dead == answer.destination_count() => Outage::Major,
        _ => Outage::Partial,
    }
}

/// Returns the outage that clients of a service have.
///
/// A provider counts only once it is overdue, so that an ordinary failover pages nobody.
pub(crate) fn outage_of(data: &Snapshot, service: &ServiceState) -> Outage {
    let overdue = service.deliveries.iter().filter(|it| it.is_overdue());
    overdue
        .map(|it| service.provider_outage(it))
        .fold(current_answer_outage(data, service), Outage::max)
}

/// Returns the outage with the current answer. Most clients of IPv6 can fall back to IPv4.
pub(crate) fn current_answer_outage(data: &Snapshot, service: &ServiceState) -> Outage {
    let (served, family) = (&service.selection.served, service.failing_family(data));
    let dead = service.count_failing_served_endpoints();
    let is_whole = service.selection.refused || dead > 0 && dead == served.len();
    if is_whole
        || service.write_outage().is_some_and(|it| it.alerts)
        || family == Some(AddressFamily::Ipv4)
    {
        Outage::Major
    } else if dead > 0 || family.is_some() {
        Outage::Partial
    } else {
        Outage::None
    }
}

impl Monitor<'_> {
    /// Records the outage of a service, if it changed.
    pub(crate) fn note_outage(&mut self, id: &ServiceId) {
        let at = self.data.at;
        let present = self.data.services.get(id).map(|service| outage_of(&self.data, service));
        let outages = self.data_mut().outages;
        let Some(present) = present else {
            outages.remove(id);
            return;
        };
        if let Some(next) = Outages::noted(outages.get(id), present, at) {
            outages.insert(id.clone(), Arc::new(next));
        }
    }
}
