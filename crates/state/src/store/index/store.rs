//! The only way to change indexed data: the snapshot and its index change together.
//!
//! Every file of the state can read both, and only this one can change them. So a command that
//! forgets the index does not compile. Fields without an index are changed through
//! [`Guarded::unindexed`], all others by the methods below.
//!
//! `put_…` and `remove_…` mark their changes for the next view. Callers of `change_…` mark them
//! themselves. All mark services and zones whose alerts have to be compared.

use alloc::collections::{BTreeMap, BTreeSet, VecDeque};
use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::ops::Deref;
use core::slice;

use holdfast_failover::outages::Outages;
use holdfast_failover::overrides::{Override, Pause};
use holdfast_failover::pauses::Pauses;
use holdfast_failover::writer_lease::Authorizations;
use holdfast_ops::alert::{Alert, AlertKey, GroupKey, GroupState, Outbox};
use holdfast_ops::incident::{Incidents, OutsideChanges};
use holdfast_ops::resource::{ResourceKey, ResourceKind, ResourceState};
use holdfast_ops::slo::Objective;
use holdfast_types::id::{AgentId, OverrideId, RegionName, RequestId, ResourceName, ServiceId};
use holdfast_types::logic_version::MONITORING_LIMITS;
use holdfast_types::name::DnsName;
use holdfast_types::shared_map::SharedMap;
use holdfast_types::spec::Settings;
use holdfast_types::time::Timestamp;
use holdfast_types::zone::tsig::TsigKey;

use super::objectives::indexed_objective;
use super::services::IndexedService;
use super::zones::IndexedZone;
use super::{Index, reschedule};
use crate::access::approvals::Approval;
use crate::audit::chain::Head;
use crate::cluster::membership::Membership;
use crate::monitoring::region_outages::region_of;
use crate::recovery::hook_call::{Call, CallId, EndedCall, HookCalls};
use crate::recovery::readiness::PlanChecks;
use crate::recovery::run::{Headrooms, Runs};
use crate::resources::revision::{Pending, Revisions};
use crate::resources::window_schedule::Plan;
use crate::view::publish::zone_of;
use crate::zones::record_diff::ZoneChanges;
use crate::{AgentState, ServiceState, Snapshot, State, StoredReply, ZoneState};

/// A value that only this file can change, and every file of the state can read.
#[derive(Debug, Clone)]
pub(crate) struct Guarded<T>(T);

impl<T> Deref for Guarded<T> {
    type Target = T;

    fn deref(&self) -> &T {
        &self.0
    }
}

/// Guards a snapshot, and builds its index.
pub(crate) fn indexed(snapshot: Snapshot) -> (Guarded<Snapshot>, Guarded<Index>) {
    let index = Index::of(&snapshot);
    (Guarded(snapshot), Guarded(index))
}

/// Guards a snapshot, and completes the result of [`Index::fork`].
pub(crate) fn complete_forked_index(
    snapshot: Snapshot,
    fork: Index,
) -> (Guarded<Snapshot>, Guarded<Index>) {
    let index = Index::build_remaining_indexes(fork, &snapshot);
    (Guarded(snapshot), Guarded(index))
}

/// Splits a snapshot into its services, the fields that have an index, and [`Unindexed`].
macro_rules! split_snapshot {
    (indexed: $($indexed:ident)*; unindexed: $($field:ident: $type:ty,)*) => {
        /// Fields of a snapshot that have no index.
        pub(crate) struct Unindexed<'a> {
            $(pub(crate) $field: &'a mut $type,)*
        }

        impl Guarded<Snapshot> {
            /// Returns the services, and the fields without an index.
            fn beside_services(&mut self) -> (&mut Services, Unindexed<'_>) {
                let Snapshot { services, $($indexed: _,)* $($field,)* } = &mut self.0;
                (services, Unindexed { $($field,)* })
            }
        }
    };
}

// A new field of the snapshot must be in one of the lists.
split_snapshot! {
    indexed: group audit_base zones overrides resources revisions alerts groups plans turned_at objectives calls approvals;
    unindexed:
    generation: u64,
    index: u64,
    at: Timestamp,
    logic_version: u32,
    settings: Settings,
    term: Option<(u64, AgentId)>,
    warm_up_until: Timestamp,
    pause: Option<Pause>,
    audit: Head,
    authorizations: Authorizations,
    writers: Arc<holdfast_failover::writer::WriterHistory>,
    membership: Membership,
    agents: BTreeMap<AgentId, AgentState>,
    deleted_zones: BTreeMap<DnsName, Timestamp>,
    tsig_keys: Arc<BTreeMap<DnsName, TsigKey>>,
    moves: VecDeque<Timestamp>,
    removals: holdfast_failover::removals::Removals,
    replies: SharedMap<RequestId, StoredReply>,
    reply_order: VecDeque<(Timestamp, RequestId)>,
    update_order: VecDeque<(Timestamp, RequestId)>,
    bindings_used: Arc<BTreeMap<ResourceName, Timestamp>>,
    sealing: Arc<crate::access::sealing::SealingState>,
    inheritance: Option<Arc<crate::regions::inherited_config::Inheritance>>,
    elevations: Arc<crate::access::elevation::Elevations>,
    drift: Arc<crate::resources::drift::Drifts>,
    sweeps: Vec<crate::failover::sweeps::Sweep>,
    evacuations: crate::recovery::evacuation::Evacuations,
    failing_providers: Arc<holdfast_failover::delivery::FailingProviders>,
    owners: SharedMap<String, String>,
    pending: Arc<BTreeMap<RequestId, Pending>>,
    deleted_serials: BTreeMap<DnsName, u32>,
    alerts_dropped: u64,
    ownership: Arc<crate::regions::registry::Ownership>,
    credentials: Arc<crate::access::credentials::Credentials>,
    outbox: Arc<Outbox>,
    incidents: Incidents,
    retention: Arc<crate::audit::retention::Retention>,
    backups: Arc<crate::backup::ledger::BackupLedger>,
    drills: Arc<crate::recovery::drill::Drills>,
    changes: Arc<OutsideChanges>,
    outages: SharedMap<ServiceId, Arc<Outages>>,
    pauses: Pauses,
    warned_at: Timestamp,
    offline: crate::failover::offline_override::OfflineMarks,
    watched: bool,
    monitoring_stopped: Option<u64>,
    leases: holdfast_failover::registration::RegistrationLeases,
    runs: Runs,
    headroom: Headrooms,
    fired: BTreeSet<ResourceName>,
    readiness: PlanChecks,
    journeys: SharedMap<ResourceName, Arc<Outages>>,
}

type Services = SharedMap<ServiceId, Arc<ServiceState>>;

impl Guarded<Snapshot> {
    /// Returns the fields without an index, for changing them.
    pub(crate) fn unindexed(&mut self) -> Unindexed<'_> {
        self.beside_services().1
    }
}

impl State {
    /// Brings a logic version into force, on which the rights depend.
    pub(crate) fn put_logic_version(&mut self, version: u32) {
        self.data.0.logic_version = version;
        self.index.0.rights_changed(&self.data);
    }

    /// Stores a whole service.
    pub(crate) fn put_service(&mut self, service: ServiceState) {
        let after = IndexedService::of(&service);
        self.published.mark(&after.spec.id);
        self.unchecked.add_service(&after.spec.id);
        let before = self.data.0.services.insert(after.spec.id.clone(), Arc::new(service));
        let before = before.map(|before| IndexedService::of(&before));
        self.index_service(before.as_ref(), Some(&after));
    }

    /// Changes a service in place; `None` if there is none.
    ///
    /// `change` also gets the fields without an index.
    pub(crate) fn change_service<R>(
        &mut self,
        id: &ServiceId,
        change: impl FnOnce(&mut ServiceState, Unindexed<'_>) -> R,
    ) -> Option<R> {
        let (services, unindexed) = self.data.beside_services();
        let service = services.get_mut(id).map(Arc::make_mut)?;
        self.unchecked.add_service(id);
        let before = IndexedService::of(service);
        let result = change(service, unindexed);
        let after = IndexedService::of(service);
        self.index_service(Some(&before), Some(&after));
        Some(result)
    }

    /// Stores an open call.
    pub(crate) fn put_call(&mut self, call: Call) {
        let (calls, id, due) = (&mut self.data.0.calls, call.id, call.due);
        calls.last = calls.last.max(id);
        let before = calls.open.insert(id, Arc::new(call)).map(|before| before.due);
        reschedule(&mut self.index.0.call_dues, &id, [before, Some(due)]);
    }

    /// Removes an open call.
    pub(crate) fn remove_call(&mut self, id: CallId) {
        let before = self.data.0.calls.open.remove(&id).map(|before| before.due);
        reschedule(&mut self.index.0.call_dues, &id, [before, None]);
    }

    /// Stores an approval request, or with `None` removes it. Returns the one that was stored.
    pub(crate) fn put_approval(&mut self, id: u64, new: Option<Approval>) -> Option<Approval> {
        let due = new.as_ref().and_then(Approval::due);
        let all = Arc::make_mut(&mut self.data.0.approvals);
        let before = match new {
            Some(new) => all.insert(id, new),
            None => all.remove(&id),
        };
        let dues = [before.as_ref().and_then(Approval::due), due];
        reschedule(&mut self.index.0.approval_dues, &id, dues);
        before
    }

    /// Remembers the test of a hook, in the place of the oldest if there are many.
    pub(crate) fn remember_test(&mut self, test: EndedCall) {
        let tests = Arc::make_mut(&mut self.data.0.calls.tests);
        if tests.len() >= HookCalls::MOST_TESTS {
            tests.pop_front();
        }
        tests.push_back(test);
    }

    /// Removes a service.
    pub(crate) fn remove_service(&mut self, id: &ServiceId) {
        let Some(before) = self.data.0.services.remove(id) else { return };
        self.published.mark(id);
        self.unchecked.add_service(id);
        self.index_service(Some(&IndexedService::of(&before)), None);
    }

    fn index_service(&mut self, before: Option<&IndexedService>, after: Option<&IndexedService>) {
        if !self.index.0.service_changed(&self.data.0, before, after) {
            return;
        }
        // What a copied zone has at a service's name is not served.
        for service in before.into_iter().chain(after) {
            if let Some(apex) = zone_of(&self.data, &service.spec.dns.name)
                && self.data.zones.get(&apex).is_some_and(|zone| zone.zone.primaries.is_some())
            {
                self.published.mark_records(&apex);
            }
        }
    }

    /// Returns a copy for reading, whose index has only the orders and the safety rules.
    pub(crate) fn with_orders_and_rules(&self) -> Self {
        let (orders, rules) = (self.index.orders.clone(), self.index.rules.clone());
        let windows = self.index.windows.clone_steering_windows();
        let index = Guarded(Index { orders, rules, windows, ..Index::default() });
        Self { data: self.data.clone(), index, ..Self::new(self.data.group) }
    }

    /// Counts what a changed service has in each region, and returns those that fail or recover.
    pub(crate) fn count_regions(&mut self, id: &ServiceId) -> Vec<RegionName> {
        let service = self.data.0.services.get(id);
        self.index.0.regions.count(id, service.map(|service| &**service))
    }

    /// Counts the endpoints of a changed service again.
    pub(crate) fn count_endpoints(&mut self, id: &ServiceId) {
        let service = self.data.0.services.get(id);
        self.index.0.census.count(id, service.map(|service| &**service));
    }

    /// Stores a whole zone.
    ///
    /// `changes` holds the differing records, if they are known and few.
    pub(crate) fn put_zone(&mut self, mut zone: ZoneState, changes: Option<ZoneChanges>) {
        zone.round_serial_up_to_even(self.data.0.logic_version);
        let after = IndexedZone::of(&zone);
        let apex = &after.zone.name;
        self.unchecked.add_zone(apex);
        let before = self.data.0.zones.insert(apex.clone(), zone);
        let before = before.as_ref().map(IndexedZone::of);
        self.index.0.zone_changed(before.as_ref(), Some(&after), changes.as_ref());
        match changes {
            Some(changes) => self.published.mark_names(apex, changes.names.into_iter()),
            None => self.published.mark_records(apex),
        }
    }

    /// Changes a zone in place; `None` if there is none.
    pub(crate) fn change_zone<R>(
        &mut self,
        apex: &DnsName,
        change: impl FnOnce(&mut ZoneState) -> R,
    ) -> Option<R> {
        let zone = self.data.0.zones.get_mut(apex)?;
        self.unchecked.add_zone(apex);
        let before = IndexedZone::of(zone);
        let serial = zone.serial();
        let result = change(zone);
        if zone.serial() != serial {
            zone.round_serial_up_to_even(self.data.0.logic_version);
        }
        let after = IndexedZone::of(zone);
        self.index.0.zone_changed(Some(&before), Some(&after), None);
        Some(result)
    }

    /// Removes a zone.
    pub(crate) fn remove_zone(&mut self, apex: &DnsName) {
        let Some(before) = self.data.0.zones.remove(apex) else { return };
        self.unchecked.add_zone(apex);
        self.index.0.zone_changed(Some(&IndexedZone::of(&before)), None, None);
        self.published.mark_records(apex);
    }

    /// Stores an override.
    pub(crate) fn put_order(&mut self, order: Override) {
        self.unchecked.add_service(&order.service);
        let before = self.data.0.overrides.insert(order.id, order.clone());
        self.index.0.orders.changed(before.as_ref(), Some(&order));
        self.published.mark_orders();
    }

    /// Removes an override, and returns it.
    pub(crate) fn remove_order(&mut self, id: OverrideId) -> Option<Override> {
        let order = self.data.0.overrides.remove(&id)?;
        self.unchecked.add_service(&order.service);
        self.index.0.orders.changed(Some(&order), None);
        self.published.mark_orders();
        Some(order)
    }

    /// Stores a resource.
    pub(crate) fn put_resource(&mut self, key: &ResourceKey, state: ResourceState) {
        let state = Arc::new(state);
        let before = self.data.0.resources.insert(key.clone(), state.clone());
        self.index_resource(key, before.as_deref(), Some(&state));
    }

    /// Removes a resource.
    pub(crate) fn remove_resource(&mut self, key: &ResourceKey) {
        let Some(before) = self.data.0.resources.remove(key) else { return };
        self.index_resource(key, Some(&before), None);
        self.put_plan(key, None);
    }

    /// Stores when a window or freeze takes place; `None` if it is not declared any more.
    pub(crate) fn put_plan(&mut self, key: &ResourceKey, plan: Option<Plan>) {
        let plan = plan.map(Arc::new);
        if key.kind == ResourceKind::Maintenance {
            self.uncheck_excluded_by(slice::from_ref(&key.name));
        }
        if plan.is_some() {
            // Nothing else is due: what turned until now has had its effects.
            self.data.0.turned_at = self.data.at;
        }
        self.index.0.windows.plan_changed(key, plan.as_deref(), self.data.turned_at);
        match plan {
            Some(plan) => self.data.0.plans.insert(key.clone(), plan),
            None => self.data.0.plans.remove(key),
        };
    }

    /// Returns the maintenance windows that began or ended since the last call.
    pub(crate) fn take_turns(&mut self) -> Vec<ResourceName> {
        let at = self.data.at;
        if self.index.windows.next_turn().is_none_or(|turn| turn > at) {
            return Vec::new();
        }
        self.data.0.turned_at = at;
        let turned = self.index.0.windows.turn(at);
        self.uncheck_excluded_by(&turned);
        turned
    }

    /// Indexes a resource that comes, changes or goes, and marks what it affects.
    fn index_resource(
        &mut self,
        changed: &ResourceKey,
        before: Option<&ResourceState>,
        after: Option<&ResourceState>,
    ) {
        use ResourceKind::{AlertRoute, IncidentRule};
        self.uncheck_journey(changed, before, after);
        let (index, alerts) = (&mut self.index.0, &self.data.alerts);
        index.resource_changed(changed, before, after, alerts);
        match changed.kind {
            ResourceKind::Role | ResourceKind::Binding => index.rights_changed(&self.data),
            // It holds notices back when these are due, and its end changes the alerts.
            ResourceKind::Silence => {
                index.groups.silence_changed(&changed.name, after, alerts);
                self.uncheck_silenced(&changed.name);
                self.unchecked.silences = true;
            }
            AlertRoute => {
                let (moved, groups) = index.groups.route_changed(&changed.name, after, alerts);
                // A cause that reaches other receivers now can release the alerts that it explains.
                self.unchecked.muted.extend(moved);
                self.unchecked.groups.extend(groups.into_iter().filter(|key| {
                    index.groups.get(key).is_some() || self.data.groups.contains_key(key)
                }));
            }
            IncidentRule => index.groups.incident_rule_changed(&changed.name, after),
            // It may be the one that can tell people of the others that fail.
            ResourceKind::Receiver => {
                self.unchecked.parts.insert(String::new());
            }
            ResourceKind::Slo => {
                self.unchecked.objectives.insert(changed.name.clone());
            }
            ResourceKind::Exclusion | ResourceKind::Maintenance => {
                self.uncheck_excluded(before.into_iter().chain(after));
            }
            _ => {}
        }
        if matches!(changed.kind, AlertRoute | IncidentRule) {
            self.uncheck_regions();
            if self.data.logic_version < MONITORING_LIMITS {
                self.touch_groups();
            }
        }
    }

    /// Stores a whole objective; `None` if it is not declared any more.
    pub(crate) fn put_objective(&mut self, name: &ResourceName, new: Option<Objective>) {
        let (after, stored) = (new.as_ref().map(indexed_objective), &mut self.data.0.objectives);
        let before = match new {
            Some(new) => stored.insert(name.clone(), Arc::new(new)),
            None => stored.remove(name),
        };
        let before = before.as_deref().map(indexed_objective);
        before.iter().for_each(|(service, _)| self.unchecked.add_service(service));
        self.index.0.objectives.changed(name, before, after);
    }

    /// Changes an objective in place; `None` if there is none.
    pub(crate) fn change_objective<R>(
        &mut self,
        name: &ResourceName,
        change: impl FnOnce(&mut Objective) -> R,
    ) -> Option<R> {
        let objective = self.data.0.objectives.get_mut(name).map(Arc::make_mut)?;
        let before = indexed_objective(objective);
        let result = change(objective);
        self.index.0.objectives.changed(name, Some(before), Some(indexed_objective(objective)));
        Some(result)
    }

    /// Stores an alert.
    pub(crate) fn put_alert(&mut self, key: &AlertKey, alert: Alert) {
        let alert = Arc::new(alert);
        let before = self.data.0.alerts.insert(key.clone(), alert.clone());
        self.index_alert(key, before.as_deref(), Some(&alert));
    }

    /// Moves an alert to another page of its group. The caller evaluates both.
    pub(crate) fn move_alert(&mut self, key: &AlertKey, from: &GroupKey, to: &GroupKey) {
        let Some(alert) = self.data.0.alerts.get_mut(key).map(Arc::make_mut) else { return };
        let groups = &mut self.index.0.groups;
        groups.leave(key, from);
        groups.enter(key, to.clone());
        alert.pages.insert(to.route_id(), to.page().into());
        if alert.pages.len() > groups.sorted().of_alert.get(key).map_or(0, BTreeSet::len) {
            let routes: BTreeSet<String> = groups.of(key).map(GroupKey::route_id).collect();
            alert.pages.retain(|route, _| routes.contains(route));
        }
    }

    /// Removes an alert.
    pub(crate) fn remove_alert(&mut self, key: &AlertKey) {
        let Some(before) = self.data.0.alerts.remove(key) else { return };
        self.index_alert(key, Some(&before), None);
    }

    fn index_alert(&mut self, key: &AlertKey, before: Option<&Alert>, after: Option<&Alert>) {
        self.index.0.alerts.changed(key, before, after);
        let causes = before.into_iter().chain(after).flat_map(|alert| &alert.causes);
        self.unchecked.regions.extend(causes.filter_map(region_of));
        let labels = after.map(|alert| &alert.labels);
        let has_other_pages = before.zip(after).is_some_and(|(old, new)| old.pages != new.pages);
        if before.map(|alert| &alert.labels) != labels || has_other_pages {
            self.index.0.windows.mutes.alert_changed(key, labels);
            self.unchecked.groups.extend(self.index.0.groups.labels_changed(key, after));
        }
        self.unchecked.parts.insert(key.about());
        self.unchecked.alerts.insert(key.clone());
    }

    /// Stores what people were told about a group of alerts; `None` if nobody knows of it.
    pub(crate) fn put_group(&mut self, key: &GroupKey, state: Option<GroupState>) {
        let state = state.map(Arc::new);
        let stored = &mut self.data.0.groups;
        let before = match &state {
            Some(state) => stored.insert(key.clone(), state.clone()),
            None => stored.remove(key),
        };
        self.index.0.groups.state_changed(key, before.as_deref(), state.as_deref());
    }

    /// Stores the revisions of a declaration; an empty list removes its name.
    pub(crate) fn put_revisions(&mut self, name: &String, revisions: Revisions) {
        let stored = &mut self.data.0.revisions;
        let before = match revisions.is_empty() {
            true => stored.remove(name),
            false => stored.insert(name.clone(), revisions.clone()),
        };
        let before = before.unwrap_or_default();
        self.index.0.revisions.changed(name, &before, &revisions);
    }
}
