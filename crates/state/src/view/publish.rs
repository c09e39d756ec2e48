//! Publishes the state as a view: copies what changed since the last publication, and shares the
//! rest.

mod common;
mod read_name;
pub(crate) mod service_names;
mod supposed;
mod zone_names;

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::ops::Bound;
use core::time::Duration;

use self::common::{Common, intern};
use self::service_names::{answers_as, can_reuse_endpoint_answers, names_of_service};
pub use self::supposed::dead_aliases;
use holdfast_failover::answers::{Answers, NameAnswers, ZoneAnswers};
use holdfast_failover::decision::Step;
use holdfast_failover::quorum::Verdict;
use holdfast_failover::registration::EndpointLease;
use holdfast_failover::status::{CheckStatus, EndpointStatus, ServiceStatus};
use holdfast_types::id::{EndpointName, ServiceId};
use holdfast_types::logic_version::REGION_SUBZONES;
use holdfast_types::name::DnsName;
use holdfast_types::shared_map::SharedMap;
use holdfast_types::spec::{Endpoint, EndpointIndex, NameServer, Zone};
use holdfast_types::zone::signing::ZoneKey;

use self::zone_names::{answers_at, refuse_missing, static_names};
use crate::failover::endpoint_delta::EndpointDelta;
use crate::failover::observers::Observers;
use crate::failover::tally_cache::TallyCache;
use crate::failover::verdicts::is_heartbeat;
use crate::failover::vote_signatures::signature_of;
use crate::store::index::zone_records::ZoneRecords;
use crate::store::index::{self, Index, endpoint_name_delta, have_same_names};
use crate::view::{CopyStatus, Dynamic, View};
use crate::{ServiceState, Snapshot, ZoneState};

type Services = SharedMap<ServiceId, Arc<ServiceStatus>>;
type Zones = SharedMap<DnsName, (Arc<Zone>, u64)>;
type Names = SharedMap<DnsName, ServiceId>;

/// The last publication, and the changes since.
#[derive(Debug, Clone, Default)]
pub(crate) struct Published {
    pub(crate) view: Arc<View>,
    services: BTreeSet<ServiceId>,
    zones: BTreeSet<DnsName>,
    /// `true` if a zone with possibly changed answers was marked since the last call of
    /// `take_zone_marked`.
    zone_marked: bool,
    /// Zones in `zones` whose static records changed, or have names that belong to a service.
    pub(crate) records: BTreeSet<DnsName>,
    /// Names whose dynamic records changed, by zone.
    updated: BTreeMap<DnsName, BTreeSet<DnsName>>,
    orders: bool,
    agents: bool,
    /// Number of services per TTL in each zone.
    ///
    /// Negative answers must not outlive positive ones.
    ttls: BTreeMap<DnsName, BTreeMap<Duration, u32>>,
    common: Common,
}

/// Changes of names in one publication.
///
/// A name can pass from one owner to another within a batch, so all old data goes before new data
/// comes. The data of one owner is sorted.
#[derive(Default)]
struct Renaming {
    old: Vec<DnsName>,
    pub(crate) new: Vec<(DnsName, NameAnswers)>,
    /// The same for the names of external services.
    old_external: Vec<DnsName>,
    new_external: Vec<(DnsName, NameAnswers)>,
}

impl Renaming {
    /// Replaces the data of one owner.
    fn replace(&mut self, present: &Answers, old: Vec<DnsName>, new: Vec<(DnsName, NameAnswers)>) {
        self.replace_changed(old, new, |name, now| differs_from(present, name, now));
    }

    /// As [`Renaming::replace`]. `differs` decides for each name that the owner already had.
    fn replace_changed(
        &mut self,
        old: Vec<DnsName>,
        new: Vec<(DnsName, NameAnswers)>,
        differs: impl Fn(&DnsName, &NameAnswers) -> bool,
    ) {
        // Most changes keep all names, and equality is much cheaper than the canonical order.
        if old.iter().eq(new.iter().map(|(name, _)| name)) {
            return self.update(new, differs);
        }
        let is_gone = |name: &&DnsName| new.binary_search_by(|(kept, _)| kept.cmp(*name)).is_err();
        self.old.extend(old.iter().filter(is_gone).cloned());
        self.update(new, |name, now| old.binary_search(name).is_err() || differs(name, now));
    }

    /// Sets the data at those names for which `differs` holds.
    fn update(
        &mut self,
        new: Vec<(DnsName, NameAnswers)>,
        differs: impl Fn(&DnsName, &NameAnswers) -> bool,
    ) {
        self.new.extend(new.into_iter().filter(|(name, now)| differs(name, now)));
    }

    /// Adds the data of a new service. Its names share their text with those of the index.
    fn add_service(&mut self, owners: &Names, new: Vec<(DnsName, NameAnswers)>) {
        for (name, data) in new {
            let indexed =
                owners.last_up_to(&name).map(|(key, _)| key).filter(|key| **key == name).cloned();
            self.new.push((indexed.unwrap_or(name), data));
        }
    }

    /// Replaces the data of a service that was published as `before`; `state` is `None` if it is
    /// deleted. Of its former endpoints, only the `removed` ones are replaced.
    fn replace_service(
        &mut self,
        present: &Answers,
        before: &ServiceStatus,
        state: Option<&ServiceState>,
        removed: &[&Endpoint],
        new: Vec<(DnsName, NameAnswers)>,
    ) {
        // Most of these names change with the epoch, so comparing them would not pay.
        let has_new_epoch = state.is_some_and(|state| state.epoch != before.epoch);
        // Equal data is replaced too if it would keep a former declaration or selection in memory.
        let has_new_source = state.is_some_and(|state| {
            !Arc::ptr_eq(&state.spec, &before.spec)
                || !Arc::ptr_eq(&state.selection, &before.selection)
        });
        let differs = |name: &DnsName, now: &NameAnswers| {
            has_new_epoch
                || has_new_source && now.serving.is_some()
                || differs_from(present, name, now)
        };
        if state.is_some_and(|state| have_same_names(&before.spec, &state.spec)) {
            return self.update(new, differs);
        }
        let mut old = index::names_of_service(&before.spec, removed);
        old.sort_unstable();
        self.replace_changed(old, new, differs);
    }

    fn carry_out(self, answers: &mut Answers) {
        if !self.old.is_empty() {
            let kept: BTreeSet<&DnsName> = self.new.iter().map(|(name, _)| name).collect();
            for name in self.old.iter().filter(|name| !kept.contains(name)) {
                answers.names.remove(name);
            }
        }
        let new = self.new.into_iter().map(|(name, new)| (name, Arc::new(new)));
        answers.names.extend(new);
        for name in &self.old_external {
            answers.external.remove(name);
        }
        let new = self.new_external.into_iter().map(|(name, new)| (name, Arc::new(new)));
        answers.external.extend(new);
    }
}

impl Published {
    pub(crate) fn mark(&mut self, service: &ServiceId) {
        self.services.insert(service.clone());
    }

    /// Marks a zone whose answers may have changed, which also affects zones with ALIASes into it.
    pub(crate) fn mark_zone(&mut self, zone: &DnsName) {
        self.mark_status(zone);
        self.zone_marked = true;
    }

    /// Marks a zone whose status changed in the view, but not its answers.
    pub(crate) fn mark_status(&mut self, zone: &DnsName) {
        self.zones.insert(zone.clone());
    }

    /// Returns `true` if a zone with possibly changed answers was marked since the last call.
    pub(crate) fn take_zone_marked(&mut self) -> bool {
        core::mem::take(&mut self.zone_marked)
    }

    pub(crate) fn mark_records(&mut self, zone: &DnsName) {
        self.mark_zone(zone);
        self.records.insert(zone.clone());
    }

    /// Marks names of a zone whose dynamic records changed.
    pub(crate) fn mark_names(&mut self, zone: &DnsName, names: impl Iterator<Item = DnsName>) {
        self.updated.entry(zone.clone()).or_default().extend(names);
        self.mark_zone(zone);
    }

    /// Returns the explanation of a decision, shared with recent equal ones.
    pub(crate) fn share_steps(&mut self, steps: &[Step]) -> Arc<[Step]> {
        intern(&mut self.common.steps, steps)
    }

    pub(crate) fn mark_orders(&mut self) {
        self.orders = true;
    }

    pub(crate) fn mark_agents(&mut self) {
        self.agents = true;
    }

    pub(crate) fn mark_services(&mut self, data: &Snapshot) {
        self.services.extend(data.services.keys().cloned());
    }

    pub(crate) fn mark_all(&mut self, data: &Snapshot) {
        self.mark_services(data);
        self.zones.extend(data.zones.keys().cloned());
        self.records.extend(data.zones.keys().cloned());
        self.orders = true;
        self.agents = true;
    }

    pub(crate) fn refresh(&mut self, data: &Snapshot, index: &Index) -> Arc<View> {
        let Index { names: owners, records, rights, resources, .. } = index;
        let mut answers = self.view.answers.as_ref().clone();
        let mut renaming = Renaming::default();
        let services = self.refresh_services(data, owners, &mut renaming);
        let copies = self.refresh_copies(data);
        let dynamic = self.refresh_dynamic(data);
        let zone_keys = self.refresh_zone_keys(data);
        self.refresh_updated(data, records, &mut renaming);
        let zones = self.refresh_zones(data, owners, &mut answers, &mut renaming);
        renaming.carry_out(&mut answers);
        answers.group = data.group;
        answers.generation = data.generation;
        answers.index = data.index;
        answers.at = data.at;
        answers.logic_version = data.logic_version;
        answers.tsig_keys = data.tsig_keys.clone();
        answers.owners = data.ownership.owners.clone();
        let agents = || data.agents.iter().map(|(id, a)| (*id, a.agent.clone())).collect();
        let roles = || data.agents.iter().filter_map(|(id, a)| Some((*id, a.roles?))).collect();
        let addresses =
            || data.agents.iter().map(|(id, a)| (*id, a.dns_addresses.clone())).collect();
        let overrides = || data.overrides.clone();
        let joined = !self.view.members.iter().eq(data.membership.members.keys());
        let members = || data.membership.members.keys().copied().collect();
        let revoted = *self.view.voters != data.membership.voters;
        self.view = Arc::new(View {
            answers: Arc::new(answers),
            services,
            zones,
            copies,
            dynamic,
            resources: data.resources.clone(),
            latency_thresholds: resources.latency_thresholds.clone(),
            rights: rights.clone(),
            bindings_used: data.bindings_used.clone(),
            elevations: data.elevations.clone(),
            approvals: data.approvals.clone(),
            drift: data.drift.clone(),
            evacuations: data.evacuations.clone(),
            failing_providers: data.failing_providers.clone(),
            sealing: data.sealing.clone(),
            inheritance: data.inheritance.clone(),
            zone_keys,
            credentials: data.credentials.clone(),
            revisions: data.revisions.clone(),
            owners: data.owners.clone(),
            pending: data.pending.clone(),
            dns_addresses: renewed(&self.view.dns_addresses, self.agents, addresses),
            roles: renewed(&self.view.roles, self.agents, roles),
            agents: renewed(&self.view.agents, core::mem::take(&mut self.agents), agents),
            members: renewed(&self.view.members, joined, members),
            voters: renewed(&self.view.voters, revoted, || data.membership.voters.clone()),
            overrides: renewed(&self.view.overrides, core::mem::take(&mut self.orders), overrides),
            members_left: data.membership.departures(),
            authorizations: data.authorizations.clone(),
            pause: data.pause.clone(),
            settings: data.settings.clone(),
            audit: Some(data.audit),
            term: data.term,
            warm_up_until: data.warm_up_until,
            monitoring_stopped: data.monitoring_stopped,
            alerts: data.alerts.clone(),
            outbox: data.outbox.clone(),
            groups: data.groups.clone(),
            plans: data.plans.clone(),
            incidents: data.incidents.clone(),
            retention: data.retention.clone(),
            backups: data.backups.clone(),
            drills: data.drills.clone(),
            changes: data.changes.clone(),
            outages: data.outages.clone(),
            pauses: data.pauses.clone(),
            journeys: data.journeys.clone(),
            objectives: data.objectives.clone(),
            offline: data.offline.clone(),
            runs: data.runs.clone(),
            headroom: data.headroom.clone(),
            leases: data.leases.clone(),
            readiness: data.readiness.clone(),
            calls: data.calls.clone(),
            region_groups: data.ownership.groups.clone(),
            ownership: data.ownership.clone(),
        });
        self.view.clone()
    }

    fn refresh_services(
        &mut self,
        data: &Snapshot,
        owners: &Names,
        renaming: &mut Renaming,
    ) -> Services {
        let mut services = self.view.services.clone();
        for id in core::mem::take(&mut self.services) {
            let state = data.services.get(&id).map(|state| &**state);
            let same_rules = self.view.answers.logic_version == data.logic_version;
            if let Some((state, status)) = state.zip(services.get_mut(&id))
                && same_rules
                && answers_as(status, state)
            {
                *status = Arc::new(status_of(data, state, &mut self.common));
                continue;
            }
            let before = services.get(&id).map(|before| &**before);
            self.count_ttl(data, before, state);
            let EndpointDelta { removed, added } = self.endpoints_to_publish(data, before, state);
            let mut names =
                state.map(|state| names_of_service(data, &id, state, &added)).unwrap_or_default();
            if let Some(before) = before.filter(|before| before.spec.dns.external) {
                renaming.old_external.push(before.spec.dns.name.clone());
            }
            if state.is_some_and(|state| state.spec.dns.external) {
                renaming.new_external.append(&mut names);
            }
            match before {
                Some(before) => {
                    renaming.replace_service(&self.view.answers, before, state, &removed, names)
                }
                None => renaming.add_service(owners, names),
            }
            match state {
                Some(state) => {
                    services.insert(id, Arc::new(status_of(data, state, &mut self.common)));
                }
                None => {
                    services.remove(&id);
                }
            }
        }
        services
    }

    /// Returns the endpoints whose names may have other data than when `before` was published.
    fn endpoints_to_publish<'a>(
        &self,
        data: &Snapshot,
        before: Option<&'a ServiceStatus>,
        state: Option<&'a ServiceState>,
    ) -> EndpointDelta<'a> {
        let same_rules = self.view.answers.logic_version == data.logic_version;
        match before.zip(state) {
            Some((before, state))
                if !same_rules || !can_reuse_endpoint_answers(data, before, state) =>
            {
                EndpointDelta::all(&before.spec, &state.spec)
            }
            _ => endpoint_name_delta(before.map(|it| &*it.spec), state.map(|it| &*it.spec)),
        }
    }

    fn refresh_copies(&self, data: &Snapshot) -> SharedMap<DnsName, Arc<CopyStatus>> {
        let mut copies = self.view.copies.clone();
        for apex in &self.zones {
            let state = data.zones.get(apex).filter(|state| state.zone.primaries.is_some());
            let status = state.map(|state| CopyStatus {
                copied: state.copied.clone(),
                stale: state.stale.clone(),
            });
            match status {
                Some(status) => drop(copies.insert(apex.clone(), Arc::new(status))),
                None => drop(copies.remove(apex)),
            }
        }
        copies
    }

    fn refresh_zones(
        &mut self,
        data: &Snapshot,
        owners: &Names,
        answers: &mut Answers,
        renaming: &mut Renaming,
    ) -> Zones {
        let mut zones = self.view.zones.clone();
        let records = core::mem::take(&mut self.records);
        for apex in core::mem::take(&mut self.zones) {
            let state = data.zones.get(&apex);
            let served = state.and_then(|state| Some((state, state.served()?)));
            if records.contains(&apex) {
                let old = names_of_zone(&self.view.answers, &apex);
                let of_service = |name: &DnsName| owners.contains_key(name);
                let names = served.map(|(state, zone)| {
                    static_names(
                        zone,
                        &state.dynamic,
                        state.glue_and_delegation_records(),
                        of_service,
                    )
                });
                let mut names = names.unwrap_or_default();
                let is_own = |lost: &&DnsName| {
                    **lost == apex || data.logic_version >= REGION_SUBZONES && lost.is_within(&apex)
                };
                for lost in
                    data.writers.incomplete.keys().filter(|_| served.is_some()).filter(is_own)
                {
                    refuse_missing(lost, &mut names, of_service);
                }
                renaming.replace(&self.view.answers, old, names);
            }
            match served {
                Some((state, zone)) => {
                    let smallest =
                        self.ttls.get(&apex).and_then(|ttls| ttls.keys().next().copied());
                    let zone = zone_answers(state, zone, smallest);
                    answers.zones.insert(apex.clone(), Arc::new(zone));
                }
                None => drop(answers.zones.remove(&apex)),
            }
            match state {
                Some(state) => {
                    if zones.get(&apex).map(|(_, revision)| *revision) != Some(state.revision) {
                        zones.insert(apex, (state.zone.clone(), state.revision));
                    }
                }
                None => {
                    zones.remove(&apex);
                }
            }
        }
        zones
    }

    fn refresh_zone_keys(&self, data: &Snapshot) -> SharedMap<DnsName, Vec<ZoneKey>> {
        let mut all = self.view.zone_keys.clone();
        for apex in &self.zones {
            let keys = data.zones.get(apex).map(|state| &state.signing.keys);
            match keys.filter(|keys| !keys.is_empty()) {
                keys if keys == all.get(apex) => {}
                Some(keys) => drop(all.insert(apex.clone(), keys.clone())),
                None => drop(all.remove(apex)),
            }
        }
        all
    }

    fn refresh_dynamic(&self, data: &Snapshot) -> SharedMap<DnsName, Dynamic> {
        let mut dynamic = self.view.dynamic.clone();
        for apex in &self.zones {
            match data.zones.get(apex).filter(|state| !state.dynamic.is_empty()) {
                Some(state) => drop(dynamic.insert(apex.clone(), state.dynamic.clone())),
                None => drop(dynamic.remove(apex)),
            }
        }
        dynamic
    }

    /// Replaces the data of zones at names that updates changed.
    ///
    /// Zones that are rebuilt as a whole are left out.
    fn refresh_updated(&mut self, data: &Snapshot, records: &ZoneRecords, renaming: &mut Renaming) {
        for (apex, names) in core::mem::take(&mut self.updated) {
            let state = data.zones.get(&apex).filter(|_| !self.records.contains(&apex));
            let Some(state) = state else { continue };
            let present = &self.view.answers;
            let is_of_zone =
                |name: &&DnsName| present.names.get(name).is_some_and(|it| it.service.is_none());
            let old = names.iter().filter(is_of_zone).cloned().collect();
            let new = names.into_iter().filter_map(|name| answers_at(state, records, name));
            renaming.replace(present, old, new.collect());
        }
    }

    /// Updates the number of services per TTL for a service that was published as `before`.
    fn count_ttl(
        &mut self,
        data: &Snapshot,
        before: Option<&ServiceStatus>,
        state: Option<&ServiceState>,
    ) {
        let now = state.filter(|state| !state.spec.dns.external).and_then(|state| {
            let apex = zone_of(data, &state.spec.dns.name)?;
            Some((apex, state.ttl.served))
        });
        let before = before.filter(|status| !status.spec.dns.external).and_then(|status| {
            // Its zone may be deleted by now, so look in the last view. Zones do not nest.
            let (apex, _) = self.view.zones.last_up_to(&status.spec.dns.name)?;
            status.spec.dns.name.is_within(apex).then(|| (apex.clone(), status.ttl.served))
        });
        if before == now {
            return;
        }
        if let Some((apex, ttl)) = before
            && let Some(ttls) = self.ttls.get_mut(&apex)
            && let Some(count) = ttls.get_mut(&ttl)
        {
            *count -= 1;
            if *count == 0 {
                ttls.remove(&ttl);
            }
            self.zones.insert(apex);
        }
        if let Some((apex, ttl)) = now {
            *self.ttls.entry(apex.clone()).or_default().entry(ttl).or_default() += 1;
            self.zones.insert(apex);
        }
    }
}

/// Returns `true` unless these answers have exactly this data at a name.
fn differs_from(present: &Answers, name: &DnsName, now: &NameAnswers) -> bool {
    present.names.get(name).is_none_or(|was| **was != *now)
}

/// Returns the zone of a name.
pub(crate) fn zone_of(data: &Snapshot, name: &DnsName) -> Option<DnsName> {
    // In canonical order, the names below an apex directly follow it.
    let (apex, _) = data.zones.range::<DnsName, _>(..=name).next_back()?;
    if name.is_within(apex) { Some(apex.clone()) } else { zone_of(data, &name.parent()?) }
}

/// Returns the names to which a zone itself gives data in these answers, sorted.
fn names_of_zone(answers: &Answers, apex: &DnsName) -> Vec<DnsName> {
    // Else the names below the apex are those of another zone, which is deleted in this batch.
    if !answers.zones.contains_key(apex) {
        return Vec::new();
    }
    let names = answers.names.iter_from(Bound::Included(apex));
    let names = names.take_while(|(name, _)| name.is_within(apex));
    names.filter(|(_, here)| here.service.is_none()).map(|(name, _)| name.clone()).collect()
}

/// Returns the old map, or a new one if something changed.
fn renewed<T>(old: &Arc<T>, changed: bool, new: impl FnOnce() -> T) -> Arc<T> {
    if changed { Arc::new(new()) } else { old.clone() }
}

fn zone_answers(state: &ZoneState, zone: &Zone, smallest_ttl: Option<Duration>) -> ZoneAnswers {
    let Zone { soa, name_servers, ttl, .. } = zone;
    let name_servers = if name_servers.is_empty() { &state.member_servers } else { name_servers };
    let (soa, name_servers) = (soa.clone(), each_once(name_servers));
    let zone = Zone { soa, name_servers, ttl: *ttl, ..state.zone.head() };
    let negative_ttl = zone.soa.negative_ttl.min(smallest_ttl.unwrap_or(zone.soa.negative_ttl));
    let serial = state.serial();
    let mname = match (&zone.primaries, &state.copied) {
        (Some(_), Some(copied)) => copied.mname.clone(),
        _ => zone.mname().clone(),
    };
    ZoneAnswers {
        negative_ttl,
        serial,
        mname,
        zone,
        signing: state.signing.clone(),
        resyncs: state.resyncs,
    }
}

/// Merges name servers of the same name, which have one NS record (RFC 2181, 5), with all their
/// addresses.
pub(crate) fn each_once(servers: &[NameServer]) -> Vec<NameServer> {
    let mut places: BTreeMap<&DnsName, usize> = BTreeMap::new();
    let mut once: Vec<NameServer> = Vec::with_capacity(servers.len());
    for server in servers {
        let place = *places.entry(&server.name).or_insert(once.len());
        match once.get_mut(place) {
            Some(known) => known.addresses.extend_from_slice(&server.addresses),
            None => once.push(server.clone()),
        }
    }
    once
}

fn endpoint_leases(data: &Snapshot, state: &ServiceState) -> BTreeMap<EndpointName, EndpointLease> {
    let leased = state.leased.iter().map(|(name, id)| {
        let expired = !data.leases.covers(id, &state.spec.id);
        (name.clone(), EndpointLease { id: id.clone(), expired })
    });
    leased.collect()
}

fn status_of(data: &Snapshot, state: &ServiceState, common: &mut Common) -> ServiceStatus {
    let declared = EndpointIndex::new(&state.spec);
    let mut tallies = TallyCache::new(&state.spec);
    let endpoints = state.endpoints.iter().map(|(name, endpoint)| {
        let observers = Observers::for_indexed_endpoint(data, &declared, name);
        let checks: Vec<CheckStatus> = endpoint
            .checks
            .iter()
            .map(|(check, state_of_check)| {
                let opinions = common.counted(&state_of_check.opinions, &data.agents);
                let signed = opinions
                    .iter()
                    .filter_map(|one| signature_of(state_of_check, one.agent, one.region));
                let signed_by = signed.map(|vote| vote.ballot.agent).collect();
                let tally = tallies.tally(observers, state_of_check);
                CheckStatus {
                    check: check.clone(),
                    fingerprint: state_of_check.fingerprint,
                    verdict: state_of_check.verdict,
                    tally: intern(&mut common.tallies, tally),
                    opinions,
                    signed_by,
                    comparison: state_of_check.comparison.clone(),
                    failure_percent: state_of_check.failure_percent,
                    reported_at_secs: state_of_check.reported_at_secs,
                }
            })
            .collect();
        let required = checks.iter().filter(|check| state.spec.is_required(&check.check));
        let probed = required.filter(|check| !is_heartbeat(&state.spec, &check.check));
        let stale = match state.spec.quorum.checks {
            Some(_) => observers.fresh_verdict(&state.spec, endpoint) != endpoint.verdict,
            None => probed.clone().any(|it| it.tally.stale && it.verdict != Verdict::Unknown),
        };
        EndpointStatus {
            endpoint: name.clone(),
            verdict: endpoint.verdict,
            stale,
            partial: probed.clone().any(|check| check.tally.partial),
            since: endpoint.since,
            checks,
            role: endpoint.role,
            serves_reads: endpoint.serves_reads,
            flaps: endpoint.flaps,
            ejected: endpoint.ejected,
        }
    });
    let endpoints: Vec<EndpointStatus> = endpoints.collect();
    ServiceStatus {
        ttl_floor: data.settings.ttl_floor,
        spec: state.spec.clone(),
        revision: state.revision,
        epoch: state.epoch,
        selection: state.selection.clone(),
        selected_at: state.selected_at,
        steps: state.steps.clone(),
        decided_at: state.decided_at,
        authorization: data.authorizations.get(&state.spec.id).cloned(),
        writer: state.writer.clone(),
        blocked: state.blocked.clone(),
        moves: state.moves.clone(),
        endpoints,
        ttl: state.ttl.clone(),
        convergence: state.convergence.clone(),
        guidance: intern(&mut common.guidance, &*state.guidance),
        rerouting: intern(&mut common.rerouting, &*state.rerouting),
        hosts: state.hosts.clone(),
        leased: endpoint_leases(data, state),
        allows_cname: state.allows_cname(data),
        deliveries: state.deliveries.clone(),
    }
}

#[cfg(test)]
mod random_tests;
#[cfg(test)]
mod tests;
