//! Decides which targets an edit of a service renews.
//!
//! The targets of a small service borrow their checks from its declaration, so all are renewed to
//! free the former one. Those of a large service share a copy of the checks, and can stay untouched.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::Arc;

use foldhash::fast::RandomState;
use holdfast_failover::status::{EndpointStatus, ServiceStatus};
use holdfast_types::spec::Service;
use holdfast_types::{CheckName, EndpointName, ServiceId};

use crate::shared_check::SharedCheck;

/// The number of endpoints from which a service is large.
const LARGE_SERVICE: usize = 16;

/// The endpoints whose targets are added, updated or removed.
#[derive(Debug)]
pub(crate) enum AffectedEndpoints<'a> {
    All,
    Only(BTreeSet<&'a EndpointName>),
}

impl<'a> AffectedEndpoints<'a> {
    pub(crate) fn between(old: &'a ServiceStatus, new: &'a ServiceStatus) -> Self {
        if !is_large_service(&old.spec)
            || !is_large_service(&new.spec)
            || affects_all_targets(old, new)
        {
            return Self::All;
        }
        let declarations = [old, new]
            .map(|status| status.spec.endpoints().map(|(pool, it)| (&it.name, (&pool.region, it))));
        let mut names = changed_endpoint_names(declarations, |old, new| old == new);
        // An endpoint that was removed and added again differs only in its fingerprints.
        let statuses =
            [old, new].map(|status| status.endpoints.iter().map(|it| (&it.endpoint, it)));
        names.extend(changed_endpoint_names(statuses, |old, new| {
            check_fingerprints(old).eq(check_fingerprints(new))
        }));
        Self::Only(names)
    }

    pub(crate) fn includes(&self, endpoint: &EndpointName) -> bool {
        match self {
            Self::All => true,
            Self::Only(names) => names.contains(endpoint),
        }
    }
}

/// One copy of the checks of each large service.
#[derive(Debug, Default)]
pub(crate) struct SharedChecksByService(BTreeMap<ServiceId, Vec<SharedCheck>>);

impl SharedChecksByService {
    /// Returns the checks for the targets of a service's latest declaration.
    pub(crate) fn update(&mut self, service: &Arc<Service>) -> Vec<SharedCheck> {
        if !is_large_service(service) {
            self.remove(&service.id);
            return SharedCheck::all_of(service).collect();
        }
        let copies = self.0.entry(service.id.clone()).or_default();
        if !copies.iter().map(|copy| &**copy).eq(&service.checks) {
            *copies = service.checks.iter().cloned().map(SharedCheck::from).collect();
        }
        copies.clone()
    }

    pub(crate) fn remove(&mut self, service: &ServiceId) {
        self.0.remove(service);
    }
}

fn is_large_service(service: &Service) -> bool {
    service.pools.iter().map(|pool| pool.endpoints.len()).sum::<usize>() >= LARGE_SERVICE
}

fn affects_all_targets(old: &ServiceStatus, new: &ServiceStatus) -> bool {
    // No `..` in this pattern: a new field has to be classified here.
    let Service { dns, policy, checks, quorum, id: _, pools: _, failover: _, context: _ } =
        &*old.spec;
    old.allows_cname != new.allows_cname
        || *dns != new.spec.dns
        || *policy != new.spec.policy
        || *checks != new.spec.checks
        || *quorum != new.spec.quorum
}

fn check_fingerprints(endpoint: &EndpointStatus) -> impl Iterator<Item = (&CheckName, u64)> {
    endpoint.checks.iter().map(|it| (&it.check, it.fingerprint))
}

/// Returns the names that only one list has, or whose values differ.
fn changed_endpoint_names<'a, T>(
    [old, new]: [impl Iterator<Item = (&'a EndpointName, T)>; 2],
    is_same: impl Fn(T, T) -> bool,
) -> BTreeSet<&'a EndpointName> {
    let mut old: HashMap<&EndpointName, T, RandomState> = old.collect();
    let mut names = BTreeSet::new();
    for (name, value) in new {
        if old.remove(name).is_none_or(|former| !is_same(former, value)) {
            names.insert(name);
        }
    }
    names.extend(old.into_keys());
    names
}
