//! What the checks of an endpoint do besides deciding its health: advise, weigh, or run in shadow.

use alloc::boxed::Box;
use alloc::collections::BTreeSet;

use holdfast_failover::capacity::{self, FULL};
use holdfast_failover::combine;
use holdfast_failover::quorum::Verdict;
use holdfast_failover::shadow::ShadowComparison;
use holdfast_types::id::{CheckName, EndpointName};
use holdfast_types::spec::{CheckEffect, Service};
use holdfast_types::time::Timestamp;

use crate::{CheckState, EndpointState, ServiceState};

/// Failure ratio from which a service without `max_failure_percent` raises an alert.
const ALERT_PERCENT: u8 = 40;

impl EndpointState {
    /// Returns the checks that decide the endpoint's health.
    pub(crate) fn required_checks<'a>(
        &'a self,
        spec: &'a Service,
    ) -> impl Iterator<Item = (&'a CheckName, &'a CheckState)> {
        self.checks.iter().filter(|(name, _)| spec.is_required(name))
    }

    /// Returns the verdict of each check.
    pub(crate) fn verdicts(&self) -> impl Iterator<Item = (&CheckName, Verdict)> {
        self.checks.iter().map(|(name, check)| (name, check.verdict))
    }

    /// Compares the shadow checks with the endpoint's health, and forgets former comparisons.
    pub(super) fn compare_shadows(&mut self, spec: &Service, health: Verdict, at: Timestamp) {
        for (name, check) in self.checks.iter_mut() {
            let is_compared = spec
                .check(name)
                .is_some_and(|it| it.effect == CheckEffect::Shadow && it.address.is_none());
            if is_compared {
                let first = || Box::new(ShadowComparison { since: at, ..Default::default() });
                check.comparison.get_or_insert_with(first).note(check.verdict, health);
            } else {
                check.comparison = None;
            }
        }
    }
}

impl ServiceState {
    /// Returns the checks that fail somewhere without taking an endpoint down.
    pub(crate) fn degrading_checks(&self) -> BTreeSet<&CheckName> {
        let ejects = self.spec.failover.max_failure_percent.is_some();
        let failing = self.endpoints.values().flat_map(|endpoint| {
            endpoint.checks.iter().filter(|(name, check)| {
                let ratio = (*name, check.failure_percent);
                combine::degrades(&self.spec, (name, check.verdict), endpoint.verdict)
                    || combine::is_check_failing_intermittently(&self.spec, ratio, endpoint.verdict)
                        && !endpoint.expected_down
                        && (ejects || check.failure_percent >= ALERT_PERCENT)
            })
        });
        failing.map(|(name, _)| name).collect()
    }

    /// Returns `true` if the served endpoints cannot carry all the traffic.
    pub(crate) fn lacks_capacity(&self) -> bool {
        let reported = &self.guidance.capacities;
        let percent = |name: &EndpointName| self.capacity_percent(name);
        capacity::shortage_with_reported_capacities(&self.spec, &self.selection, reported, percent)
            .is_some()
    }

    /// Returns how much of its part of a pool's capacity an endpoint provides, in percent.
    pub(super) fn capacity_percent(&self, name: &EndpointName) -> u8 {
        let endpoint = self.endpoints.get(name).filter(|it| it.verdict != Verdict::Down);
        endpoint.map_or(0, |it| combine::weight_percent(&self.spec, it.verdicts()).unwrap_or(FULL))
    }
}
