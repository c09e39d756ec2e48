//! Sends each failover as an event, which neither recovery nor another alert withdraws.
//!
//! The event takes the routes of the alert `FailedOver`, and goes to their first receivers.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::format;
use alloc::string::ToString;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::time::Duration;

use holdfast_failover::decision::{Basis, Cause, Selection, Served};
use holdfast_failover::placement::GuidanceChange;
use holdfast_failover::quorum::Verdict;
use holdfast_ops::alert::{
    AlertFamily, AlertKey, Destination, FailoverEvent, PendingNotification, Severity,
    labels_of_service,
};
use holdfast_types::id::{RegionName, ResourceName};
use holdfast_types::logic_version::OUTAGE_PAGES;
use holdfast_types::spec::{AddressFamily, Service};
use holdfast_types::time::Timestamp;

use crate::log::event::Event;
use crate::monitoring::conditions::Condition;
use crate::monitoring::monitor::Monitor;
use crate::pipeline::ApplyContext;
use crate::{ServiceState, State};

impl Monitor<'_> {
    /// Writes the failovers of an entry into the outbox.
    pub(super) fn announce_failovers(&mut self, work: &mut ApplyContext<'_>) {
        if self.data.logic_version < OUTAGE_PAGES || self.index.groups.rules.route.routes.is_empty()
        {
            return;
        }
        let happenings = || work.happenings.iter().map(|(_, it)| it);
        // A run may end its placement in the entry that moves the service.
        let released = happenings()
            .filter(|it| matches!(it.event, Event::Guided(GuidanceChange::Unplaced { .. })));
        let released: BTreeSet<_> = released.filter_map(|it| it.service.as_ref()).collect();
        let found = happenings().filter_map(|it| {
            let id = it.service.as_ref()?;
            let Event::SelectionChanged { from, to, cause, .. } = &it.event else { return None };
            let service = self.data.services.get(id)?;
            let by_plan = service.guidance.has_plan_or_evacuation() || released.contains(id);
            let planned = !is_after_failure(service, *cause, from, to);
            let is_switchover = by_plan && *cause == Cause::Ordered || service.spec.is_exclusive();
            if *cause == Cause::Declared || planned && !is_switchover {
                return None;
            }
            let failover = event_of(&service.spec, [from, to], self.data.at, planned)?;
            self.routed_failover(&service.spec, &failover, work.index)
        });
        let found: Vec<_> = found.collect();
        for (letter, receivers) in found {
            for (receiver, wait) in receivers {
                let due = self.data.at + wait;
                let outbox = Arc::make_mut(self.data_mut().outbox);
                let dropped = outbox.write_failover(&receiver, letter.clone(), due);
                if let Some(Destination { receiver, group }) = dropped {
                    let event = Event::NoticeDropped { receiver, group: group.to_string() };
                    work.emit_as_group(None, event);
                }
            }
        }
    }
}

impl State {
    /// Returns the letter about a failover, and its receivers with their waits.
    fn routed_failover(
        &self,
        spec: &Service,
        failover: &FailoverEvent,
        number: u64,
    ) -> Option<(PendingNotification, BTreeMap<ResourceName, Duration>)> {
        let (family, pool) = (AlertFamily::FailedOver, failover.from.split('/').next()?);
        let key = AlertKey::new(family.label(), &format!("{}:{pool}", spec.id));
        let (severity, labels) = match self.data.alerts.get(&key).filter(|it| it.is_firing()) {
            Some(alert) => (alert.severity, alert.labels.clone()),
            None => {
                let declared = spec.pools.iter().find(|it| it.name.as_str() == pool);
                let region =
                    declared.and_then(|it| it.region.as_ref()).map_or("", RegionName::as_str);
                let owner = self.data.owners.get(&format!("service/{}", spec.id));
                let (own, severity) =
                    (labels_of_service(spec, owner), family.severity(spec.dns.tier));
                let clients = failover.family.map_or("", AddressFamily::label);
                let labels =
                    own.iter().chain([("pool", pool), ("region", region), ("family", clients)]);
                (severity, Condition::new(family, severity, labels).labels)
            }
        };
        let ways = self.index.groups.rules.route.path(&labels).ways;
        let mut receivers: BTreeMap<ResourceName, Duration> = BTreeMap::new();
        for way in self.alert_situation().unmuted(&key, &labels, ways) {
            if let Some(receiver) = way.receiver.filter(|name| !self.gets_all_alerts(name)) {
                let wait = receivers.entry(receiver).or_insert(way.group_wait);
                *wait = way.group_wait.min(*wait);
            }
        }
        let severity = if failover.planned { Severity::Info } else { severity };
        let firing = [failover.key()].into();
        Some((PendingNotification { number, severity, firing, acknowledged: false }, receivers))
    }
}

/// Returns `true` if a failure led to a change of the answer, whoever ordered that change.
fn is_after_failure(
    service: &ServiceState,
    cause: Cause,
    from: &Selection,
    to: &Selection,
) -> bool {
    let is_down = |one: &Served| {
        service.endpoints.get(&one.endpoint).is_some_and(|it| it.verdict == Verdict::Down)
    };
    let family_was_down = from.family.as_ref().is_some_and(|it| it.basis == Basis::AllDown);
    let is_election =
        cause != Cause::Ordered && service.spec.follows_primary() && from.basis == Basis::Healthy;
    cause == Cause::Failed
        || from.basis == Basis::AllDown
        || family_was_down && to.family_pool().is_some()
        || is_election
        || from.left_by(to).any(is_down)
}

/// Returns the event for a move between pools, or else away from all served endpoints.
fn event_of(
    spec: &Service,
    [from, to]: [&Selection; 2],
    at: Timestamp,
    planned: bool,
) -> Option<FailoverEvent> {
    if to.basis == Basis::AllDown {
        return None;
    }
    let ([from, to], family) = if let Some([Some(old), Some(new)]) = from.pool_move(to) {
        ([old.to_string(), new.to_string()], from.approval(to).and_then(|it| it.family))
    } else if !from.served_endpoint_names().is_disjoint(&to.served_endpoint_names()) {
        return None;
    } else {
        let ends = [from.served.first()?, to.served.first()?];
        (ends.map(|it| format!("{}/{}", it.pool, it.endpoint)), None)
    };
    Some(FailoverEvent { at, service: spec.id.to_string(), from, to, family, planned })
}
