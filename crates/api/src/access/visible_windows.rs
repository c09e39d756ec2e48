//! The freezes, windows and silences that affect a team with limited reads, but are not its own.

use std::sync::Arc;

use holdfast_ops::alert::{
    Comparison, Labels, Matcher, labels_of_endpoint, labels_of_service, labels_of_zone,
};
use holdfast_ops::resource::{DeclaredMatchers, ResourceSpec, ResourceState};
use holdfast_state::View;
use holdfast_state::access::rbac::ReadScope;
use holdfast_state::resources::revision::DeclarationKey;

/// The labels of everything in a scope.
pub(super) struct Team<'a> {
    scope: &'a ReadScope,
    /// Of services and zones, which freezes select.
    declared: Vec<Labels>,
    /// Of services, endpoints and alerts, which windows and silences select.
    running: Vec<Labels>,
}

impl<'a> Team<'a> {
    pub(super) fn of(view: &View, scope: &'a ReadScope) -> Self {
        let (mut declared, mut running) = (Vec::new(), Vec::new());
        for (id, status) in view.services.iter().filter(|(id, _)| scope.has_service(id)) {
            let set = view.owners.get(&DeclarationKey::Service(id.clone()).to_string());
            let service = &status.spec;
            declared.push(labels_of_service(service, set));
            for pool in &service.pools {
                let endpoints = pool.endpoints.iter();
                running.extend(endpoints.map(|one| labels_of_endpoint(service, set, (pool, one))));
            }
        }
        running.extend_from_slice(&declared);
        let alerts = view.alerts.values().filter(|alert| scope.has_alert(&alert.labels));
        running.extend(alerts.map(|alert| alert.labels.clone()));
        for (zone, _) in view.zones.values() {
            let name = format!("zone/{}", zone.name);
            if scope.has(&name) {
                declared.push(labels_of_zone(zone, view.owners.get(&name)));
            }
        }
        Self { scope, declared, running }
    }

    /// Returns a resource as the team may read it; `None` if it does not cover the team.
    pub(super) fn covered_by(&self, state: &Arc<ResourceState>) -> Option<Arc<ResourceState>> {
        let covers = match &state.spec {
            ResourceSpec::Freeze(one) => self.is_selected(&one.matchers, &self.declared),
            ResourceSpec::Maintenance(one) => self.is_selected(&one.matchers, &self.running),
            ResourceSpec::Silence(one) => self.is_selected(&one.matchers, &self.running),
            _ => false,
        };
        covers.then(|| self.redacted(state).map_or_else(|| Arc::clone(state), Arc::new))
    }

    /// Returns a freeze without the waivers of other teams; `None` if it has none.
    ///
    /// The copy has revision 0, so a conditional write cannot drop the hidden waivers.
    fn redacted(&self, state: &ResourceState) -> Option<ResourceState> {
        let ResourceSpec::Freeze(stored) = &state.spec else { return None };
        let mut shown = stored.clone();
        let own = stored.waivers.iter().filter(|it| self.is_selected(&it.matchers, &self.declared));
        shown.waivers = own.cloned().collect();
        let is_cut = shown.waivers.len() < stored.waivers.len();
        is_cut.then_some(ResourceState { spec: ResourceSpec::Freeze(shown), revision: 0 })
    }

    fn is_selected(&self, matchers: &DeclaredMatchers, among: &[Labels]) -> bool {
        let Ok(matchers) = matchers.compiled() else { return false };
        // The team may get an alert of any name and severity later.
        let narrowing: Vec<&Matcher> =
            matchers.iter().filter(|one| !matches!(one.name(), "alertname" | "severity")).collect();
        let namespace = narrowing
            .iter()
            .find(|one| one.name() == "namespace" && one.comparison() == Comparison::Equal);
        // The first two also hold for a team that has no service in this group yet.
        narrowing.is_empty()
            || namespace.is_some_and(|one| self.scope.has(&format!("service/{}/*", one.value())))
            || among.iter().any(|labels| narrowing.iter().all(|one| one.matches(labels)))
    }
}
