//! Maintenance windows under way that lead clients elsewhere, for an overview of all services.

use alloc::format;
use alloc::vec::Vec;

use holdfast_ops::alert::{Matchers, Span, labels_of_endpoint};
use holdfast_ops::resource::{Effect, Maintenance, ResourceSpec};
use holdfast_types::id::{ResourceName, ServiceId};
use holdfast_types::spec::{Endpoint, Pool, Service};
use holdfast_types::time::Timestamp;

use crate::resources::window_schedule::under_way;
use crate::view::View;

/// Maintenance windows under way that drain endpoints, hold failbacks or pause services.
#[derive(Debug, Clone)]
pub struct SteeringWindows<'a> {
    view: &'a View,
    windows: Vec<OpenWindow<'a>>,
}

/// A window that is under way.
#[derive(Debug, Clone)]
pub(super) struct OpenWindow<'a> {
    pub(super) name: &'a ResourceName,
    pub(super) spec: &'a Maintenance,
    pub(super) span: Span,
    covers: Matchers,
}

type Endpoints<'s> = Vec<(&'s Pool, &'s Endpoint)>;

impl<'a> SteeringWindows<'a> {
    /// Finds the windows that are under way at the time of a view.
    pub fn of(view: &'a View) -> Self {
        let present = view.plans.iter().filter_map(|(key, plan)| {
            let span = under_way(&plan.spans, view.answers.at)?;
            match &view.resources.get(key)?.spec {
                ResourceSpec::Maintenance(window) if steers(window) => Some(OpenWindow {
                    name: &key.name,
                    spec: window,
                    span,
                    covers: window.covers().ok()?,
                }),
                _ => None,
            }
        });
        Self { view, windows: present.collect() }
    }

    /// Returns the names of the windows that cover an endpoint of a service.
    pub fn covering(&self, service: &Service) -> Vec<&'a ResourceName> {
        self.endpoints_by_window(service).into_iter().map(|(window, _)| window.name).collect()
    }

    /// Returns those windows, each with the endpoints that it covers.
    pub(super) fn endpoints_by_window<'s>(
        &self,
        service: &'s Service,
    ) -> Vec<(&OpenWindow<'a>, Endpoints<'s>)> {
        if self.windows.is_empty() {
            return Vec::new();
        }
        let owner = self.view.owners.get(&format!("service/{}", service.id));
        let labels = service.endpoints().map(|one| labels_of_endpoint(service, owner, one));
        let labels: Vec<_> = labels.collect();
        let covering = self.windows.iter().filter_map(|window| {
            let covered =
                service.endpoints().zip(&labels).filter(|(_, it)| window.covers.matches(it));
            let covered: Vec<_> = covered.map(|(endpoint, _)| endpoint).collect();
            (!covered.is_empty()).then_some((window, covered))
        });
        covering.collect()
    }
}

impl View {
    /// Returns the maintenance window that pauses a service for longest, with its end.
    pub fn pausing_window(&self, id: &ServiceId) -> Option<(&ResourceName, Timestamp)> {
        let service = &self.services.get(id)?.spec;
        let pausing = self.plans.iter().filter_map(|(key, plan)| {
            let span = under_way(&plan.spans, self.answers.at)?;
            let covers = match &self.resources.get(key)?.spec {
                ResourceSpec::Maintenance(window) if window.effects.contains(&Effect::Pause) => {
                    window.covers().ok()?
                }
                _ => return None,
            };
            let owner = self.owners.get(&format!("service/{id}"));
            let mut labels = service.endpoints().map(|one| labels_of_endpoint(service, owner, one));
            labels.any(|labels| covers.matches(&labels)).then_some((&key.name, span.until))
        });
        pausing.max_by_key(|(_, until)| *until)
    }

    /// Returns the time until which pauses and maintenance windows hold a service's answer.
    pub fn paused_until(&self, id: &ServiceId) -> Option<Timestamp> {
        let by_operator = self.pause_of(id).map(|(_, pause)| pause.expires_at);
        by_operator.max(self.pausing_window(id).map(|(_, until)| until))
    }
}

fn steers(window: &Maintenance) -> bool {
    window.effects.iter().any(|effect| effect.affects_dns_answers())
}
