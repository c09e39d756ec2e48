//! An incremental state checksum: its cost depends only on changes, and equal states match.
//!
//! ```text
//! sum = SHA-256( Σ SHA-256(service, zone, update, reply, revisions, owner, alert, group,
//!                          plan, incident, outages, objective),
//!                everything else )
//! ```
//!
//! Hashes of single objects are added up in four lanes of 64 bits. So the hash of a changed object
//! is subtracted, and the new one added. The sum finds replicas that differ by a fault. It does not
//! protect against an attacker, who could make two states with one sum. For a copied zone, the sum
//! includes the log index of its copy, not its records: the audit chain has their digest.

use alloc::collections::BTreeMap;
use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec::Vec;

use holdfast_failover::outages::Outages;
use holdfast_ops::alert::{Alert, AlertKey, GroupKey, GroupState};
use holdfast_ops::incident::Incident;
use holdfast_ops::resource::ResourceKey;
use holdfast_ops::slo::Objective;
use holdfast_types::id::{IncidentId, RequestId, ResourceName, ServiceId};
use holdfast_types::name::DnsName;
use holdfast_types::shared_map::SharedMap;
use holdfast_types::spec::{Record, Zone};
use holdfast_types::stored;
use serde::Serialize;

use crate::audit::chain::Hash;
use crate::recovery::run::PlanRun;
use crate::resources::revision::{Revision, Revisions, Undo};
use crate::resources::window_schedule::Plan;
use crate::{ServiceState, Snapshot, StoredReply, ZoneState};

/// Sum of a state, updated from one state to the next.
#[derive(Debug, Default)]
pub struct Sum {
    /// State to which the sum belongs, once all changes are counted.
    of: Option<Snapshot>,
    lanes: [u64; 4],
    open: Vec<Change>,
}

/// Old and new version of one object.
#[derive(Debug)]
enum Change {
    Service(Pair<Arc<ServiceState>>),
    Declared(Pair<Arc<Zone>>),
    /// Data of a zone besides its records.
    Zone(Pair<ZoneState>),
    /// Records that updates made at a name of a zone.
    Updated(Pair<(DnsName, DnsName, Vec<Record>)>),
    Reply(Pair<(RequestId, StoredReply)>),
    Revisions(Pair<(String, Revisions)>),
    Owner(Pair<(String, String)>),
    Alert(Pair<(AlertKey, Arc<Alert>)>),
    /// Last notices about a group of alerts.
    Group(Pair<(GroupKey, Arc<GroupState>)>),
    /// When a declared window takes place.
    Plan(Pair<(ResourceKey, Arc<Plan>)>),
    Incident(Pair<(IncidentId, Arc<Incident>)>),
    /// Outages of a service.
    Outages(Pair<(ServiceId, Arc<Outages>)>),
    Objective(Pair<(ResourceName, Arc<Objective>)>),
    Run(Pair<Arc<PlanRun>>),
}

type Pair<T> = [Option<T>; 2];

impl Sum {
    /// Format of the computation; replicas do not compare sums of different formats.
    pub const FORMAT: u32 = 1;

    /// Starts the step to another state, which leaves the changes since the last one to be counted.
    pub fn begin(&mut self, next: Snapshot) {
        let same_rules = self.of.as_ref().is_some_and(|of| of.logic_version == next.logic_version);
        if !same_rules || !self.open.is_empty() {
            *self = Self::default();
        }
        let nothing = Snapshot::empty(next.group);
        let before = self.of.as_ref().unwrap_or(&nothing);
        for (_, old, new) in before.services.differences(&next.services) {
            self.open.push(Change::Service([old.cloned(), new.cloned()]));
        }
        for (id, old, new) in before.replies.differences(&next.replies) {
            let with_id = |outcome: Option<&StoredReply>| Some((*id, outcome?.clone()));
            self.open.push(Change::Reply([with_id(old), with_id(new)]));
        }
        for (name, old, new) in before.revisions.differences(&next.revisions) {
            let with_name = |kept: Option<&Revisions>| Some((name.clone(), kept?.clone()));
            self.open.push(Change::Revisions([with_name(old), with_name(new)]));
        }
        for (name, old, new) in before.owners.differences(&next.owners) {
            let with_name = |owner: Option<&String>| Some((name.clone(), owner?.clone()));
            self.open.push(Change::Owner([with_name(old), with_name(new)]));
        }
        for (key, old, new) in before.alerts.differences(&next.alerts) {
            let with_key = |alert: Option<&Arc<Alert>>| Some((key.clone(), alert?.clone()));
            self.open.push(Change::Alert([with_key(old), with_key(new)]));
        }
        for (key, old, new) in before.groups.differences(&next.groups) {
            let with_key = |state: Option<&Arc<GroupState>>| Some((key.clone(), state?.clone()));
            self.open.push(Change::Group([with_key(old), with_key(new)]));
        }
        for (key, old, new) in before.plans.differences(&next.plans) {
            let with_key = |plan: Option<&Arc<Plan>>| Some((key.clone(), plan?.clone()));
            self.open.push(Change::Plan([with_key(old), with_key(new)]));
        }
        for (id, old, new) in before.incidents.differences(&next.incidents) {
            let with_id = |incident: Option<&Arc<Incident>>| Some((*id, incident?.clone()));
            self.open.push(Change::Incident([with_id(old), with_id(new)]));
        }
        for (id, old, new) in before.outages.differences(&next.outages) {
            let with_id = |outages: Option<&Arc<Outages>>| Some((id.clone(), outages?.clone()));
            self.open.push(Change::Outages([with_id(old), with_id(new)]));
        }
        for (name, old, new) in before.objectives.differences(&next.objectives) {
            let with_name = |one: Option<&Arc<Objective>>| Some((name.clone(), one?.clone()));
            self.open.push(Change::Objective([with_name(old), with_name(new)]));
        }
        let runs = before.runs.differences(&next.runs);
        self.open.extend(runs.map(|(_, old, new)| Change::Run([old.cloned(), new.cloned()])));
        let gone = before.zones.iter().filter(|(apex, _)| !next.zones.contains_key(*apex));
        gone.for_each(|(_, old)| self.open.extend(of_zone([Some(old), None])));
        for (apex, new) in &next.zones {
            let old = before.zones.get(apex);
            if old != Some(new) {
                self.open.extend(of_zone([old, Some(new)]));
            }
        }
        self.of = Some(next);
    }

    /// Counts at most `most` changes, and returns `true` if more are left.
    pub fn count(&mut self, most: usize) -> bool {
        let version = self.of.as_ref().map_or(1, |of| of.logic_version);
        let from = self.open.len().saturating_sub(most);
        for change in self.open.drain(from..) {
            let [old, new] = match &change {
                Change::Service(pair) => lanes(pair, version, |state| (0, state)),
                Change::Declared(pair) => lanes(pair, version, |zone| (1, zone)),
                Change::Zone(pair) => lanes(pair, version, |state| (2, marks(state))),
                Change::Updated(pair) => lanes(pair, version, |records| (3, records)),
                Change::Reply(pair) => lanes(pair, version, |reply| (4, reply)),
                Change::Revisions(pair) => lanes(pair, version, |kept| (5, changes_in(kept))),
                Change::Owner(pair) => lanes(pair, version, |owner| (6, owner)),
                Change::Alert(pair) => lanes(pair, version, |alert| (7, alert)),
                Change::Group(pair) => lanes(pair, version, |group| (8, group)),
                Change::Plan(pair) => lanes(pair, version, |plan| (9, plan)),
                Change::Incident(pair) => lanes(pair, version, |incident| (10, incident)),
                Change::Outages(pair) => lanes(pair, version, |outages| (11, outages)),
                Change::Objective(pair) => lanes(pair, version, |objective| (12, objective)),
                Change::Run(pair) => lanes(pair, version, |run| (22, run)),
            };
            for (lane, (old, new)) in self.lanes.iter_mut().zip(old.into_iter().zip(new)) {
                *lane = lane.wrapping_sub(old).wrapping_add(new);
            }
        }
        !self.open.is_empty()
    }

    /// Returns the log index of the state and its sum; `None` while changes are left.
    pub fn result(&self) -> Option<(u64, Hash)> {
        let of = self.of.as_ref().filter(|_| self.open.is_empty())?;
        let (services, replies) = (SharedMap::new(), SharedMap::new());
        let (revisions, owners) = (SharedMap::new(), SharedMap::new());
        let (alerts, groups) = (SharedMap::new(), SharedMap::new());
        let (zones, pending) = (BTreeMap::new(), Arc::default());
        let (plans, incidents) = (SharedMap::new(), SharedMap::new());
        let rest = Snapshot {
            services,
            zones,
            replies,
            revisions,
            owners,
            pending,
            alerts,
            groups,
            plans,
            incidents,
            outages: SharedMap::new(),
            objectives: SharedMap::new(),
            runs: SharedMap::new(),
            ..of.clone()
        };
        let all = (self.lanes, rest);
        let hash = if of.pending.is_empty() {
            stored::hash(&all, of.logic_version)
        } else {
            // What they would restore was in the sum when it was in force.
            let undo = |undo: &Undo| (undo.name.clone(), undo.first, undo.revision);
            let waiting = of
                .pending
                .iter()
                .map(|(id, run)| (id, run.until, run.changes.iter().map(undo).collect::<Vec<_>>()));
            stored::hash(&(all, waiting.collect::<Vec<_>>()), of.logic_version)
        };
        Some((of.index, hash))
    }
}

/// Returns the differences between two states of a zone.
fn of_zone(pair: [Option<&ZoneState>; 2]) -> Vec<Change> {
    let declared = pair.map(|state| state.map(|state| state.zone.clone()));
    let none = SharedMap::new();
    let [old, new] = pair.map(|state| state.map_or(&none, |state| &state.dynamic));
    let apex = declared.iter().flatten().next().map(|zone| zone.name.clone());
    let mut changes = Vec::from([Change::Zone(pair.map(Option::<&_>::cloned))]);
    if declared[0] != declared[1] {
        changes.push(Change::Declared(declared));
    }
    for (name, old, new) in old.differences(new) {
        let with_names =
            |records: Option<&Vec<Record>>| Some((apex.clone()?, name.clone(), records?.clone()));
        changes.push(Change::Updated([with_names(old), with_names(new)]));
    }
    changes
}

/// Returns the data of a zone besides its records.
fn marks(state: &ZoneState) -> impl Serialize {
    let ZoneState { zone, revision, touched, signing, copied, stale, former_ttls_until, .. } =
        state;
    let copied = copied.as_ref().map(|copied| copied.index);
    (&zone.name, revision, touched, signing, copied, stale, former_ttls_until)
}

/// Returns the revisions of a declaration without their content, which the sum covered when it was
/// in force.
fn changes_in((name, revisions): &(String, Revisions)) -> impl Serialize {
    let change = |one: &Revision| (one.revision, one.at, one.bytes, one.reason.clone());
    (name.clone(), revisions.iter().map(change).collect::<Vec<_>>())
}

/// Returns the hashes of two values; zero for an absent one.
fn lanes<'a, T, S: Serialize>(
    pair: &'a Pair<T>,
    version: u32,
    summed: impl Fn(&'a T) -> (u8, S),
) -> [[u64; 4]; 2] {
    pair.each_ref().map(|value| {
        let Some(value) = value else { return [0; 4] };
        let Hash(bytes) = stored::hash(&summed(value), version);
        let mut lanes = [0; 4];
        for (lane, bytes) in lanes.iter_mut().zip(bytes.as_chunks().0) {
            *lane = u64::from_be_bytes(*bytes);
        }
        lanes
    })
}

#[cfg(test)]
mod tests {
    use alloc::vec::Vec;

    use holdfast_types::id::GroupId;
    use holdfast_types::name::DnsName;
    use holdfast_types::spec::{NameServer, Record, RecordData, Soa};
    use holdfast_types::time::Timestamp;

    use super::*;
    use crate::State;
    use crate::log::command::{Actor, Command, Entry};

    fn name(text: &str) -> DnsName {
        DnsName::new(text).expect("a name")
    }

    /// Declares a zone with `size` records.
    fn declare(state: &mut State, apex: &str, size: u8) {
        let servers =
            Vec::from([NameServer { name: name("ns.elsewhere.net"), addresses: Vec::new() }]);
        let ttl = core::time::Duration::from_secs(60);
        let mut zone = Zone::new(name(apex), Soa::new(name("h.example.test")), servers, ttl);
        zone.records = (0..size)
            .map(|last| Record {
                name: name(apex),
                ttl,
                data: RecordData::A([192, 0, 2, last].into()),
            })
            .collect();
        let index = state.index() + 1;
        let command = Command::ApplyZone { zone, if_revision: None };
        let at = Timestamp(1000 * index);
        let entry = Entry { at, request_id: None, actor: Actor::system(), command, digest: None };
        state.apply(index, &entry).outcome.result.expect("possible");
    }

    fn fresh(state: &State) -> Option<(u64, Hash)> {
        let mut sum = Sum::default();
        sum.begin(state.snapshot().clone());
        while sum.count(1) {}
        sum.result()
    }

    #[test]
    fn a_sum_that_follows_is_that_of_the_state_and_each_change_shows() {
        let (mut state, mut sum) = (State::new(GroupId(1)), Sum::default());
        let mut seen = Vec::new();
        for (apex, size) in [("a.test", 1), ("b.test", 2), ("a.test", 3), ("b.test", 1)] {
            declare(&mut state, apex, size);
            sum.begin(state.snapshot().clone());
            assert_eq!(sum.result(), None, "changes are open");
            while sum.count(2) {}
            assert_eq!(sum.result(), fresh(&state));
            seen.push(sum.result());
        }
        let mut other = state.snapshot().clone();
        other.zones.remove(&name("a.test"));
        assert_ne!(fresh(&State::restore(other)), fresh(&state));
        seen.sort_unstable();
        seen.dedup();
        assert_eq!(seen.len(), 4);
    }
}
