//! Index of the state, derived from its snapshot: owners of names, due times, alerts and rights.
//!
//! ```text
//! a command ─▶ store: the snapshot changes ─▶ Index::…_changed(before, after)
//! a restore ─▶ Index::of(snapshot)
//! ```
//!
//! Invariant: the index of a state equals the one that [`Index::of`] makes of its snapshot. A
//! change costs only what it touches.

mod alerts;
mod census;
#[cfg(test)]
mod cost_tests;
mod groups;
mod journeys;
mod led_away;
mod objectives;
mod orders;
mod owners;
mod regions;
mod resources;
mod revisions;
mod services;
mod store;
#[cfg(test)]
mod tests;
mod tiers;
mod triggers;
mod windows;
pub(crate) mod zone_records;
mod zones;

pub(crate) use alerts::weight;
pub(crate) use journeys::JourneyIndex;
pub(crate) use regions::RegionIndex;
pub(crate) use services::{endpoint_name_delta, have_same_names, names_of_service};
pub(crate) use store::{Guarded, complete_forked_index, indexed};

use alloc::collections::BTreeSet;
use alloc::sync::Arc;

use holdfast_ops::alert::Alerts;
use holdfast_ops::resource::{ResourceKey, ResourceState};
use holdfast_types::id::ServiceId;
use holdfast_types::name::DnsName;
use holdfast_types::shared_map::SharedMap;
use holdfast_types::time::Timestamp;

use self::alerts::AlertIndex;
use self::census::Census;
use self::groups::GroupIndex;
use self::led_away::LedAway;
use self::objectives::{ObjectiveIndex, indexed_objective};
use self::orders::OrderIndex;
use self::resources::ResourceIndex;
use self::revisions::RevisionIndex;
use self::services::IndexedService;
use self::triggers::TriggerIndex;
use self::windows::WindowIndex;
use self::zone_records::ZoneRecords;
use self::zones::IndexedZone;
use crate::Snapshot;
use crate::access::rbac::Rights;
use crate::recovery::hook_call::CallId;
use crate::recovery::safety::RuleBook;

/// Owner of a DNS name.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Owner {
    Service(ServiceId),
    Zone(DnsName),
}

/// Index of a snapshot.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Index {
    /// Service of each DNS name that has one; `owners` also finds the names of zones.
    pub(crate) names: SharedMap<DnsName, ServiceId>,
    /// External services by their names, which `names` lacks.
    pub(crate) external: SharedMap<DnsName, ServiceId>,
    /// Places of the records at each name of a zone.
    pub(crate) records: ZoneRecords,
    /// Zones whose answers depend on other zones.
    pub(crate) led_away: LedAway,
    /// Time at which each service has something due.
    pub(crate) due: BTreeSet<(Timestamp, ServiceId)>,
    /// Time at which each zone's newest key can be published to the parent.
    pub(crate) key_dues: BTreeSet<(Timestamp, DnsName)>,
    /// Overrides by service and by expiry.
    pub(crate) orders: OrderIndex,
    /// Time at which each resource expires, if it does.
    pub(crate) ends: BTreeSet<(Timestamp, ResourceKey)>,
    /// Time at which the phase of each open call is over.
    pub(crate) call_dues: BTreeSet<(Timestamp, CallId)>,
    /// Time at which each approval request expires or becomes overdue, if it still can.
    pub(crate) approval_dues: BTreeSet<(Timestamp, u64)>,
    /// References between resources, and the cost of their matchers.
    pub(crate) resources: ResourceIndex,
    /// Revisions in the order in which they are dropped.
    pub(crate) revisions: RevisionIndex,
    /// Rights that follow from roles and bindings.
    pub(crate) rights: Arc<Rights>,
    /// Alerts by what they are about, by weight and by end.
    pub(crate) alerts: AlertIndex,
    /// Groups of alerts, and the times at which people may have to be told.
    pub(crate) groups: GroupIndex,
    /// Maintenance windows, and when they begin and end.
    pub(crate) windows: WindowIndex,
    /// Journeys by the services that they name.
    pub(crate) journeys: JourneyIndex,
    /// Regions by what services have there, as of the last comparison of alerts.
    pub(crate) regions: RegionIndex,
    /// Number of all endpoints and of the dead ones, likewise.
    pub(crate) census: Census,
    /// Services by tier, and by the budget for which they wait.
    pub(crate) tiers: tiers::TierIndex,
    /// What the services of each namespace use of its quota.
    pub(crate) usage: services::UsageByNamespace,
    /// Objectives by service and by deadline.
    pub(crate) objectives: ObjectiveIndex,
    /// Safety rules with their matchers.
    pub(crate) rules: RuleBook,
    /// Recovery plans that have a trigger.
    pub(crate) triggers: TriggerIndex,
}

impl Index {
    /// Builds the index of a whole snapshot.
    pub(crate) fn of(data: &Snapshot) -> Self {
        let mut index = Self { regions: RegionIndex::of(&data.services), ..Self::default() };
        for state in data.zones.values() {
            index.zone_changed(None, Some(&IndexedZone::of(state)), None);
        }
        for state in data.services.values() {
            index.service_changed(data, None, Some(&IndexedService::of(state)));
            index.census.count(&state.spec.id, Some(state));
        }
        for (name, revisions) in &data.revisions {
            index.revisions.changed(name, &[], revisions);
        }
        Self::build_remaining_indexes(index, data)
    }

    /// Returns what a rehearsal needs to know about services and zones, without visiting them.
    ///
    /// Due times, endpoint counts and the order of revisions never refuse a declaration.
    pub(crate) fn fork(&self) -> Self {
        Self {
            names: self.names.clone(),
            external: self.external.clone(),
            records: self.records.clone(),
            led_away: self.led_away.clone(),
            tiers: self.tiers.clone(),
            usage: self.usage.clone(),
            ..Self::default()
        }
    }

    /// Adds everything except services, zones and revisions.
    fn build_remaining_indexes(mut index: Self, data: &Snapshot) -> Self {
        for order in data.overrides.values() {
            index.orders.changed(None, Some(order));
        }
        for (key, state) in &data.resources {
            index.resource_changed(key, None, Some(state), &data.alerts);
        }
        index.rights_changed(data);
        index.call_dues.extend(data.calls.open.values().map(|call| (call.due, call.id)));
        index
            .approval_dues
            .extend(data.approvals.iter().filter_map(|(id, one)| Some((one.due()?, *id))));
        for (key, alert) in &data.alerts {
            index.alerts.changed(key, None, Some(alert));
        }
        index.groups = GroupIndex::new(&data.resources, &data.alerts);
        for (key, state) in data.groups.iter() {
            index.groups.state_changed(key, None, Some(state));
        }
        for (key, plan) in &data.plans {
            index.windows.plan_changed(key, Some(plan), data.turned_at);
        }
        for (name, objective) in &data.objectives {
            index.objectives.changed(name, None, Some(indexed_objective(objective)));
        }
        index
    }

    /// Records that a resource comes, changes or goes; [`Index::rights_changed`] follows.
    fn resource_changed(
        &mut self,
        key: &ResourceKey,
        before: Option<&ResourceState>,
        after: Option<&ResourceState>,
        alerts: &Alerts,
    ) {
        let end = |state: Option<&ResourceState>| state?.spec.ends_at();
        reschedule(&mut self.ends, key, [end(before), end(after)]);
        self.resources.changed(key, before, after);
        self.windows.resource_changed(key, after, alerts);
        self.journeys.changed(key, before, after);
        self.triggers.changed(key, before, after);
        self.rules.changed(key, after);
    }

    /// Derives the rights from roles and bindings again.
    fn rights_changed(&mut self, data: &Snapshot) {
        self.rights = Arc::new(Rights::of(&data.resources, data.logic_version));
    }
}

/// Moves a key to another time; `None` means that it has none.
fn reschedule<K: Ord + Clone>(
    dues: &mut BTreeSet<(Timestamp, K)>,
    key: &K,
    [before, after]: [Option<Timestamp>; 2],
) {
    if before == after {
        return;
    }
    if let Some(before) = before {
        dues.remove(&(before, key.clone()));
    }
    if let Some(after) = after {
        dues.insert((after, key.clone()));
    }
}
