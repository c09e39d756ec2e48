//! Index of the resources: who owns them, what they refer to, and what their matchers cost.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::string::{String, ToString};

use holdfast_failover::input::LatencyThresholds;
use holdfast_ops::resource::{
    DeclarationKey, ResourceKey, ResourceKind, ResourceSpec, ResourceState,
};

/// Facts about all resources that the admission of one change needs.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct ResourceIndex {
    /// Cost by kind. One declaration of an earlier release can cost `usize::MAX`.
    costs: BTreeMap<ResourceKind, u128>,
    /// Resources that refer to each declaration.
    users: BTreeMap<String, BTreeSet<ResourceKey>>,
    /// Number of resources by kind and owning namespace.
    owned: BTreeMap<(ResourceKind, String), usize>,
    /// Thresholds of the latency SLOs, which probes read from the view.
    pub(crate) latency_thresholds: LatencyThresholds,
}

impl ResourceIndex {
    /// Returns how many resources of a kind a namespace owns.
    pub(crate) fn owned_by(&self, kind: ResourceKind, namespace: &str) -> usize {
        self.owned.get(&(kind, String::from(namespace))).copied().unwrap_or_default()
    }

    /// Returns the cost of the matchers of all resources of a kind.
    pub(crate) fn cost_of(&self, kind: ResourceKind) -> u128 {
        self.costs.get(&kind).copied().unwrap_or_default()
    }

    /// Returns the resources that refer to a declaration, in order.
    pub(crate) fn users_of(&self, key: &DeclarationKey) -> impl Iterator<Item = &ResourceKey> {
        self.users.get(&key.to_string()).into_iter().flatten()
    }

    /// Records that a resource comes, changes or goes.
    pub(super) fn changed(
        &mut self,
        key: &ResourceKey,
        before: Option<&ResourceState>,
        after: Option<&ResourceState>,
    ) {
        if key.kind == ResourceKind::Slo {
            self.latency_thresholds.remove(&key.name);
        }
        if let Some(ResourceSpec::Slo(slo)) = after.map(|state| &state.spec)
            && let Some(threshold) = slo.threshold
        {
            self.latency_thresholds.insert(key.name.clone(), (slo.service.clone(), threshold.0));
        }
        let cost = |state: Option<&ResourceState>| state.map_or(0, |one| one.spec.cost() as u128);
        match self.cost_of(key.kind) + cost(after) - cost(before) {
            0 => self.costs.remove(&key.kind),
            total => self.costs.insert(key.kind, total),
        };
        if let Some(namespace) = before.and_then(|state| state.spec.namespace()) {
            match self.owned_by(key.kind, &namespace).saturating_sub(1) {
                0 => self.owned.remove(&(key.kind, namespace)),
                left => self.owned.insert((key.kind, namespace), left),
            };
        }
        if let Some(namespace) = after.and_then(|state| state.spec.namespace()) {
            *self.owned.entry((key.kind, namespace)).or_default() += 1;
        }
        for (_, used) in before.into_iter().flat_map(ResourceState::references) {
            let used = used.to_string();
            let Some(users) = self.users.get_mut(&used) else { continue };
            users.remove(key);
            if users.is_empty() {
                self.users.remove(&used);
            }
        }
        for (_, used) in after.into_iter().flat_map(ResourceState::references) {
            self.users.entry(used.to_string()).or_default().insert(key.clone());
        }
    }
}
