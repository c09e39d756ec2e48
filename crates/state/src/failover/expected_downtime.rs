//! The one definition of an endpoint that is expected to be down.
//!
//! Its failure is no news: it counts neither towards panic nor as flapping, and raises no alert
//! about its pool or the redundancy of its service. It still leaves the answer.

use alloc::collections::BTreeSet;

use holdfast_failover::pipeline::strongest_avoiding_intent;
use holdfast_types::id::{EndpointName, ServiceId};
use holdfast_types::logic_version::EXPECTED_DOWNTIME;
use holdfast_types::spec::Mode;

use crate::{EndpointState, State};

/// What is expected of the endpoints of one service.
pub(super) struct ExpectedDowntime {
    is_observed_only: bool,
    /// Endpoints that are drained, or in a maintenance window that drains or mutes.
    planned: BTreeSet<EndpointName>,
}

impl ExpectedDowntime {
    /// Returns the value of [`EndpointState::expected_down`].
    pub(super) fn covers(&self, name: &EndpointName, endpoint: &EndpointState) -> bool {
        self.is_observed_only
            || endpoint.never_up
            || endpoint.is_down_or_failing_probes() && self.planned.contains(name)
    }
}

impl State {
    /// Returns what is expected of a service's endpoints; `None` under older rules.
    pub(super) fn expected_downtime(&self, id: &ServiceId) -> Option<ExpectedDowntime> {
        if self.data.logic_version < EXPECTED_DOWNTIME {
            return None;
        }
        let service = self.data.services.get(id)?;
        let records = self.operator_intents(service);
        let drained = service.spec.endpoints().filter(|(pool, endpoint)| {
            strongest_avoiding_intent(&records, &pool.name, &endpoint.name).is_some()
        });
        let mut planned = self.endpoints_in_maintenance(&service.spec);
        planned.extend(drained.map(|(_, endpoint)| endpoint.name.clone()));
        let is_observed_only = service.spec.failover.mode == Mode::Observe;
        Some(ExpectedDowntime { is_observed_only, planned })
    }
}
