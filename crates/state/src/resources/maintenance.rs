//! Maintenance windows: carries out what begins and ends with them.
//!
//! ```text
//! RecordPlan ─▶ Plan ─▶ a window begins or ends ─▶ covered services are decided again
//!                  └───▶ groups of alerts see it as a quiet time
//! ```
//!
//! While a plan is renewed, the one before stays in force. So no window is interrupted by a change
//! of its declaration.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;
use core::slice;

use holdfast_ops::alert::{AlertKey, Labels, labels_of_endpoint};
use holdfast_ops::resource::{ResourceKey, ResourceKind};
use holdfast_types::id::{EndpointName, PoolName, ResourceName, ServiceId};
use holdfast_types::logic_version::{EARLY_WARNINGS, EXPECTED_DOWNTIME, MONITORING_LIMITS};
use holdfast_types::spec::Service;
use holdfast_types::time::Timestamp;

use crate::pipeline::{ApplyContext, Touch};
use crate::resources::window_schedule::under_way;
use crate::{EndpointState, State};

/// What the present windows do to a service.
#[derive(Debug, Default)]
pub(crate) struct Covered {
    /// Endpoints that get no new clients.
    pub(crate) drained: BTreeSet<EndpointName>,
    /// Pools to which clients do not return by themselves before this time.
    pub(crate) held: BTreeMap<PoolName, Timestamp>,
}

impl State {
    /// Carries out the begins and ends of windows that are due.
    pub(crate) fn turn_windows(&mut self, work: &mut ApplyContext<'_>) {
        let turned = self.take_turns();
        for name in &turned {
            if !self.is_on(name) {
                self.unmute_covered(name);
            }
        }
        self.uncheck_muted(&turned);
        self.touch_covered(work, &turned);
    }

    /// Returns what the present windows do to a service.
    pub(crate) fn covered(&self, id: &ServiceId) -> Covered {
        let mut covered = Covered::default();
        let windows: Vec<_> = self.index.windows.steering_at(self.data.at).collect();
        if windows.is_empty() {
            return covered;
        }
        let Some(service) = self.data.services.get(id) else { return covered };
        for (pool, endpoint, labels) in self.endpoints_of(&service.spec) {
            for (_, window, span) in
                windows.iter().filter(|(_, one, _)| one.covers.matches(&labels))
            {
                if window.drains {
                    covered.drained.insert(endpoint.clone());
                }
                if window.holds_failback {
                    let until = covered.held.entry(pool.clone()).or_insert(span.until);
                    *until = span.until.max(*until);
                }
            }
        }
        covered
    }

    /// Returns the time until which the present windows pause a service.
    pub(crate) fn maintenance_pause_end(&self, service: &Service) -> Option<Timestamp> {
        let pausing = self.index.windows.steering_at(self.data.at).filter(|(_, window, _)| {
            window.pauses
                && self.endpoints_of(service).any(|(.., labels)| window.covers.matches(&labels))
        });
        pausing.map(|(.., span)| span.until).max()
    }

    /// Returns the endpoints of a service that a present window drains or mutes.
    pub(crate) fn endpoints_in_maintenance(&self, service: &Service) -> BTreeSet<EndpointName> {
        let windows = self.index.windows.downtimes.iter().filter(|(name, _)| self.is_on(name));
        let windows: Vec<_> = windows.map(|(_, covers)| covers).collect();
        if windows.is_empty() {
            return BTreeSet::new();
        }
        self.endpoints_of(service)
            .filter(|(.., labels)| windows.iter().any(|covers| covers.matches(labels)))
            .map(|(_, endpoint, _)| endpoint.clone())
            .collect()
    }

    /// Ends the effects of a window whose declaration or plan changes, if it is under way.
    pub(super) fn end_window(&mut self, work: &mut ApplyContext<'_>, key: &ResourceKey) {
        if !self.is_under_way(key) {
            return;
        }
        self.unmute_covered(&key.name);
        // Routes can name the window as their quiet time.
        if self.data.logic_version < MONITORING_LIMITS {
            self.touch_groups();
        } else {
            for alert in self.index.groups.quiet_in(slice::from_ref(&key.name)) {
                self.unchecked.groups.extend(self.index.groups.of(alert).cloned());
                self.unchecked.muted.insert(alert.clone());
            }
        }
        self.touch_covered(work, slice::from_ref(&key.name));
    }

    /// Begins the effects of a window that was declared or planned, if it is under way.
    pub(super) fn begin_window(&mut self, work: &mut ApplyContext<'_>, key: &ResourceKey) {
        if self.is_under_way(key) {
            self.uncheck_muted(slice::from_ref(&key.name));
            self.touch_covered(work, slice::from_ref(&key.name));
        }
    }

    /// Returns `true` if a window that mutes matches this alert now.
    pub(crate) fn has_window_for(&self, alert: &AlertKey) -> bool {
        self.index.windows.mutes.rules_of(alert).any(|name| self.is_on(name))
    }

    fn is_under_way(&self, key: &ResourceKey) -> bool {
        key.kind == ResourceKind::Maintenance && self.is_on(&key.name)
    }

    fn is_on(&self, name: &ResourceName) -> bool {
        let spans = self.index.windows.calendars.get(name);
        spans.is_some_and(|spans| under_way(spans, self.data.at).is_some())
    }

    /// Marks the alerts that these windows mute, because it can free those that they explain.
    fn uncheck_muted(&mut self, names: &[ResourceName]) {
        if names.is_empty() || self.data.logic_version < EARLY_WARNINGS {
            return;
        }
        let covered = self.index.windows.mutes.alerts_of(names);
        let quiet = self.index.groups.quiet_in(names);
        let muted: Vec<AlertKey> = covered.chain(quiet).cloned().collect();
        self.unchecked.muted.extend(muted);
    }

    /// Notes at each alert that a window muted that it does so no longer.
    fn unmute_covered(&mut self, name: &ResourceName) {
        let fires = |key: &&AlertKey| self.data.alerts.get(key).is_some_and(|one| one.is_firing());
        let hit = self.index.windows.mutes.alerts_of(slice::from_ref(name));
        let hit = hit.filter(fires).filter(|key| !key.is_never_muted());
        let hit = hit.cloned().collect();
        self.monitor(|monitor| monitor.unmute(hit));
    }

    /// Marks the services with endpoints that these windows cover, so that they are decided again.
    fn touch_covered(&self, work: &mut ApplyContext<'_>, names: &[ResourceName]) {
        self.mark_failing_services_for_evaluation(work, names);
        let windows = names.iter().filter_map(|name| self.index.windows.steering(name));
        let windows: Vec<_> = windows.collect();
        if windows.is_empty() {
            return;
        }
        let is_covered = |labels: &Labels| windows.iter().any(|one| one.covers.matches(labels));
        for (id, service) in &self.data.services {
            if self.endpoints_of(&service.spec).any(|(.., labels)| is_covered(&labels)) {
                work.touch(id, Touch::Ordered);
            }
        }
    }

    /// Marks the services whose failures these windows begin or cease to explain.
    fn mark_failing_services_for_evaluation(
        &self,
        work: &mut ApplyContext<'_>,
        names: &[ResourceName],
    ) {
        if self.data.logic_version < EXPECTED_DOWNTIME {
            return;
        }
        for covers in names.iter().filter_map(|name| self.index.windows.downtimes.get(name)) {
            for (id, service) in &self.data.services {
                if service.endpoints.values().any(EndpointState::is_down_or_failing_probes)
                    && self.endpoints_of(&service.spec).any(|(.., labels)| covers.matches(&labels))
                {
                    work.touch(id, Touch::Observed);
                }
            }
        }
    }

    /// Returns the endpoints of a service with their pools and labels.
    pub(crate) fn endpoints_of<'a>(
        &'a self,
        service: &'a Service,
    ) -> impl Iterator<Item = (&'a PoolName, &'a EndpointName, Labels)> {
        let owner = self.data.owners.get(&alloc::format!("service/{}", service.id));
        service.endpoints().map(move |(pool, endpoint)| {
            (&pool.name, &endpoint.name, labels_of_endpoint(service, owner, (pool, endpoint)))
        })
    }
}
