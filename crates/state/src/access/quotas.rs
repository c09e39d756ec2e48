//! Refuses changes that take a namespace above its quota.
//!
//! Only growth is refused, so a namespace above a lowered quota can still edit and delete.
//! A revert is never refused, so the room that an unconfirmed change frees stays reserved.

#[cfg(test)]
mod tests;

use alloc::collections::BTreeMap;
use alloc::format;

use holdfast_ops::resource::{Quota, Resource};
use holdfast_types::logic_version::NAMESPACE_QUOTAS;
use holdfast_types::spec::Service;

use crate::State;
use crate::log::command::Rejection;
use crate::resources::revision::Declaration;

impl State {
    /// Checks that these new or changed services fit their quotas together.
    pub(crate) fn check_service_quotas(&self, services: &[&Service]) -> Result<(), Rejection> {
        let mut totals = BTreeMap::new();
        for service in services.iter().copied() {
            let namespace = service.id.namespace();
            let Some(quota) = self.quota(namespace) else { continue };
            let before = self.index.usage.get(namespace).copied().unwrap_or_default();
            let (.., after) = totals.entry(namespace).or_insert((quota, before, before));
            after.replace(self.data.services.get(&service.id).map(|one| &*one.spec), Some(service));
        }
        for (namespace, (quota, mut before, mut after)) in totals {
            if let Some(excess) = quota.exceeded(before, after) {
                return Err(exceeded(namespace, excess));
            }
            let is_other = |former: &Service| {
                former.id.namespace() == namespace && services.iter().all(|it| it.id != former.id)
            };
            for former in
                self.restorable(&|it| matches!(it, Declaration::Service(it) if is_other(it)))
            {
                let Declaration::Service(former) = former else { continue };
                let current = self.data.services.get(&former.id).map(|one| &*one.spec);
                before.reserve(current, former);
                after.reserve(current, former);
            }
            if let Some((item, ..)) = quota.exceeded(before, after) {
                return Err(reserved(namespace, item));
            }
        }
        Ok(())
    }

    /// Checks that a resource fits the quota of the namespace that gains it.
    pub(crate) fn check_resource_quota(&self, resource: &Resource) -> Result<(), Rejection> {
        let (resources, key) = (&self.data.resources, resource.key());
        let owner = resource.spec.namespace();
        let Some(namespace) = owner.as_deref() else { return Ok(()) };
        let Some(quota) = self.quota(namespace) else { return Ok(()) };
        let limited = quota.kinds().into_iter().find(|(kind, ..)| *kind == key.kind);
        let Some((kind, item, Some(limit))) = limited else { return Ok(()) };
        let is_counted = |one: &Resource| {
            resources.get(&one.key()).is_some_and(|stored| stored.spec.namespace() == owner)
        };
        if is_counted(resource) {
            return Ok(());
        }
        let needed = self.index.resources.owned_by(kind, namespace) as u64 + 1;
        if needed > u64::from(limit) {
            return Err(exceeded(namespace, (item, needed, limit)));
        }
        let returning = self.restorable(&|former| {
            let Declaration::Resource(former) = former else { return false };
            former.spec.kind() == kind
                && former.name != resource.name
                && former.spec.namespace() == owner
                && !is_counted(former)
        });
        if needed + returning.len() as u64 > u64::from(limit) {
            return Err(reserved(namespace, item));
        }
        Ok(())
    }

    fn quota(&self, namespace: &str) -> Option<&Quota> {
        Quota::of(&self.data.resources, namespace)
            .filter(|_| self.data.logic_version >= NAMESPACE_QUOTAS)
    }
}

fn exceeded(namespace: &str, (item, needed, limit): (&str, u64, u32)) -> Rejection {
    Rejection::QuotaExceeded(format!(
        "the quota of namespace {namespace} limits {item} to {limit}, and this change needs {needed}"
    ))
}

fn reserved(namespace: &str, item: &str) -> Rejection {
    Rejection::QuotaExceeded(format!(
        "the quota of namespace {namespace} reserves its remaining {item} for reverting unconfirmed \
         changes; confirm those first"
    ))
}
