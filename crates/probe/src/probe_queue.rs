//! Derives the targets from a view, and keeps the order in which they are probed.
//!
//! A target keeps its sampler while its check and address stay the same. Any other change makes it
//! a new target without a state. A waiting target is in the queue once, and a running one is not in
//! it.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::Arc;
use std::time::Duration;

use foldhash::fast::RandomState;
use holdfast_failover::input::LatencyThresholds;
use holdfast_failover::observation::Target;
use holdfast_failover::stagger::Stagger;
use holdfast_failover::status::{Agent, ServiceStatus};
use holdfast_types::spec::{CheckKind, Service};
use holdfast_types::{AgentId, AgentName, RegionName, ServiceId, SharedMap, Timestamp};
use tokio::time::Instant;

use crate::cadence::{GridBase, ObserverPhase, Seeds};
use crate::renewal::{AffectedEndpoints, SharedChecksByService};
use crate::shared_check::SharedCheck;
use crate::slot::{Slot, TargetSpec};

/// A smaller step of the wall clock does not move the turns.
const CLOCK_STEP_MS: u64 = 100;

/// The number of a target on the schedule. It is never reused, so a late sample of a removed target
/// is ignored.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) struct SlotId(pub(crate) u64);

/// A change of the targets by a new view.
#[derive(Debug)]
pub(crate) enum Change {
    Added(SlotId),
    Retuned(SlotId),
    Removed(Target),
}

/// The services of a view, by their ids.
pub(crate) type Services = SharedMap<ServiceId, Arc<ServiceStatus>>;

/// Where this agent stands among the observers.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Vantage {
    region: RegionName,
    /// The number of observers with a lower id.
    position: usize,
}

impl Vantage {
    pub(crate) fn of(me: &Agent, agents: &BTreeMap<AgentId, Agent>) -> Self {
        let position = agents.range(..me.id).filter(|(_, agent)| agent.observer).count();
        Self { region: me.region.clone(), position }
    }
}

/// The targets of this agent, in the order in which they are due.
#[derive(Debug)]
pub(crate) struct ProbeQueue {
    agent: AgentName,
    /// Absent until the group has admitted this agent.
    vantage: Option<Vantage>,
    origin: Instant,
    turn: Option<ObserverPhase>,
    max_targets: usize,
    /// Nothing depends on their order. A tree would cost each probe several misses of the cache.
    slots: HashMap<SlotId, Box<Slot>, RandomState>,
    /// A `BTreeMap` would leave half of each node empty.
    ids: SharedMap<Target, SlotId>,
    queue: BTreeSet<(Instant, SlotId)>,
    services: Services,
    check_copies: SharedChecksByService,
    objectives: LatencyThresholds,
    /// The thresholds of the services that have objectives about their latency.
    thresholds: BTreeMap<ServiceId, Arc<Vec<Duration>>>,
    refused: BTreeMap<ServiceId, usize>,
    next_id: u64,
    /// The targets that are down without a proof that the network carried their probes.
    unproven: BTreeSet<SlotId>,
}

impl ProbeQueue {
    pub(crate) fn new(agent: AgentName, max_targets: usize) -> Self {
        Self {
            agent,
            vantage: None,
            origin: Instant::now(),
            turn: None,
            max_targets,
            slots: HashMap::default(),
            ids: SharedMap::new(),
            queue: BTreeSet::new(),
            services: Services::new(),
            check_copies: SharedChecksByService::default(),
            objectives: LatencyThresholds::new(),
            thresholds: BTreeMap::new(),
            refused: BTreeMap::new(),
            next_id: 0,
            unproven: BTreeSet::new(),
        }
    }

    /// Updates the targets to those of `services`. The cost depends only on the changes.
    pub(crate) fn reconcile(
        &mut self,
        services: &Services,
        vantage: Option<Vantage>,
    ) -> Vec<Change> {
        let mut changes = Vec::new();
        let has_moved = self.vantage != vantage;
        self.vantage = vantage;
        let known = std::mem::replace(&mut self.services, services.clone());
        let (mut gone, mut renewed) = (Vec::new(), Vec::new());
        for (id, old, new) in known.differences(services).unshared() {
            match (old, new) {
                // A new zone changes this without a new revision of the service.
                (Some(former), Some(new)) if former.allows_cname != new.allows_cname => {
                    renewed.push((id, old, new));
                }
                // What was deleted and declared alike is declared anew: its checks have other marks.
                (Some(old), Some(new)) if old.revision == new.revision && old.spec == new.spec => {
                    if !Arc::ptr_eq(&old.spec, &new.spec) {
                        self.rebind(&new.spec);
                    }
                }
                (_, Some(new)) => renewed.push((id, old, new)),
                (_, None) => gone.push((id, old)),
            }
        }
        for (id, old) in gone {
            self.refused.remove(id);
            self.check_copies.remove(id);
            let all = AffectedEndpoints::All;
            let targets = old.into_iter().flat_map(|old| probed_targets(old, &all));
            targets.for_each(|target| self.remove(&target, &mut changes));
        }
        for (id, old, new) in renewed {
            let renewal = match old {
                Some(old) if !self.refused.contains_key(id) => AffectedEndpoints::between(old, new),
                _ => AffectedEndpoints::All,
            };
            self.renew(id, old.map(AsRef::as_ref), new, &renewal, &mut changes);
        }
        if has_moved {
            for (id, status) in services.iter().filter(|(_, it)| depends_on_vantage(&it.spec)) {
                self.renew(
                    id,
                    Some(status.as_ref()),
                    status,
                    &AffectedEndpoints::All,
                    &mut changes,
                );
            }
        }
        self.retry_refused(&mut changes);
        changes
    }

    /// Points a service's targets at an equal copy of its declaration, such as a snapshot brings.
    fn rebind(&mut self, service: &Arc<Service>) {
        for (_, endpoint) in service.endpoints() {
            for check in &service.checks {
                let target = Target {
                    service: service.id.clone(),
                    endpoint: endpoint.name.clone(),
                    check: check.name.clone(),
                };
                if let Some(slot) = self.id_of(&target).and_then(|id| self.slots.get_mut(&id)) {
                    Arc::make_mut(&mut slot.spec).check.rebind(service);
                }
            }
        }
    }

    /// Moves all grids to this agent's turn, if the observers have changed or the wall clock has stepped.
    pub(crate) fn take_turn(&mut self, stagger: Option<Stagger>, wall: Timestamp) {
        let origin = wall.before(self.origin.elapsed());
        let has_stepped = |known: ObserverPhase| known.origin.0.abs_diff(origin.0) > CLOCK_STEP_MS;
        if self.turn.map(|known| known.stagger) == stagger && !self.turn.is_some_and(has_stepped) {
            return;
        }
        self.turn = stagger.map(|stagger| ObserverPhase { stagger, origin });
    }

    pub(crate) fn grid_base(&self) -> GridBase {
        GridBase { origin: self.origin, turn: self.turn }
    }

    /// Has the latency of those services followed that have an objective about it.
    pub(crate) fn follow_objectives(&mut self, objectives: &LatencyThresholds) {
        let known = std::mem::replace(&mut self.objectives, objectives.clone());
        if known.differences(objectives).all(|(_, old, new)| old == new) {
            return;
        }
        self.thresholds.clear();
        for (service, threshold) in objectives.values() {
            Arc::make_mut(self.thresholds.entry(service.clone()).or_default()).push(*threshold);
        }
        for slot in self.slots.values_mut() {
            slot.thresholds = self.thresholds.get(&slot.spec.target.service).cloned();
        }
    }

    /// Adds targets that were refused before, as far as there is room now.
    fn retry_refused(&mut self, changes: &mut Vec<Change>) {
        if self.slots.len() >= self.max_targets {
            return;
        }
        let refused: Vec<ServiceId> = self.refused.keys().cloned().collect();
        for id in refused {
            let status = self.services.get(&id).expect("what is gone is not refused").clone();
            self.renew(&id, None, &status, &AffectedEndpoints::All, changes);
        }
    }

    fn renew(
        &mut self,
        id: &ServiceId,
        old: Option<&ServiceStatus>,
        new: &ServiceStatus,
        renewal: &AffectedEndpoints<'_>,
        changes: &mut Vec<Change>,
    ) {
        let wanted = self.own_targets(new, renewal);
        if let Some(old) = old {
            for target in probed_targets(old, renewal).filter(|target| !wanted.contains_key(target))
            {
                self.remove(&target, changes);
            }
        }
        let mut refused = 0;
        for (target, asked) in wanted {
            if !self.place(target.clone(), asked, changes) {
                refused += 1;
            } else if let Some(slot) = self.ids.get(&target).and_then(|id| self.slots.get_mut(id)) {
                slot.steers = new.spec.policy.asks_for_latency();
                slot.thresholds = self.thresholds.get(id).cloned();
            }
        }
        if refused == 0 {
            self.refused.remove(id);
        } else if self.refused.insert(id.clone(), refused).is_none() {
            let limit = self.max_targets;
            tracing::warn!(service = %id, refused, limit, "too many targets: some are not probed; raise probe.max_targets");
        }
    }

    /// The targets of a service for which it selects this agent.
    ///
    /// Each observer starts with another Prometheus server, so that one server's errors are outvoted.
    fn own_targets(
        &mut self,
        status: &ServiceStatus,
        renewal: &AffectedEndpoints<'_>,
    ) -> BTreeMap<Target, TargetSpec> {
        let service = &status.spec;
        let mut targets = targets_of(status, self.check_copies.update(service), renewal);
        if let Some(selection) = &service.quorum.observers {
            let Some(Vantage { region, .. }) = &self.vantage else { return BTreeMap::new() };
            let pools = service.pools.iter();
            let own =
                pools.filter(|it| selection.includes((&self.agent, region), it.region.as_ref()));
            let own = own.flat_map(|pool| &pool.endpoints).map(|it| &it.name);
            let own: BTreeSet<_> = own.filter(|name| renewal.includes(name)).collect();
            targets.retain(|target, _| own.contains(&target.endpoint));
        }
        let position = self.vantage.as_ref().map_or(0, |vantage| vantage.position);
        // Mutable access copies a check.
        for asked in targets.values_mut().filter(|it| matches!(it.check.kind, CheckKind::Promql(_)))
        {
            if let CheckKind::Promql(promql) = &mut asked.check.kind {
                let first = position.checked_rem(promql.servers.len()).unwrap_or(0);
                promql.servers.rotate_left(first);
            }
        }
        targets
    }

    /// Adds or changes one target. False if there is no room for it.
    fn place(&mut self, target: Target, asked: TargetSpec, changes: &mut Vec<Change>) -> bool {
        let base = self.grid_base();
        if let Some(&id) = self.ids.get(&target) {
            let slot = self.slots.get_mut(&id).expect("ids and slots hold the same");
            if slot.asks_the_same(&asked) {
                if slot.retune(asked) {
                    self.requeue(id, |slot| slot.reschedule(Instant::now(), base));
                    changes.push(Change::Retuned(id));
                }
                return true;
            }
            self.remove(&target, changes);
        }
        if self.slots.len() >= self.max_targets {
            return false;
        }
        let id = SlotId(self.next_id);
        self.next_id += 1;
        let slot = Slot::new(&target, asked, Seeds::of(&target, &self.agent), base);
        self.queue.insert((slot.due, id));
        self.ids.insert(target, id);
        self.slots.insert(id, Box::new(slot));
        changes.push(Change::Added(id));
        true
    }

    fn remove(&mut self, target: &Target, changes: &mut Vec<Change>) {
        let Some(id) = self.ids.remove(target) else { return };
        let slot = self.slots.remove(&id).expect("ids and slots hold the same");
        self.queue.remove(&(slot.due, id));
        self.unproven.remove(&id);
        changes.push(Change::Removed(target.clone()));
    }

    /// Changes a target, and updates its place in the queue unless its probe is running.
    pub(crate) fn requeue(&mut self, id: SlotId, change: impl FnOnce(&mut Slot)) {
        let Some(slot) = self.slots.get_mut(&id) else { return };
        let before = slot.due;
        if slot.running {
            change(slot);
            slot.due = before;
        } else {
            self.queue.remove(&(before, id));
            change(slot);
            self.queue.insert((slot.due, id));
        }
    }

    /// The time at which the next target is due.
    pub(crate) fn next_due(&self) -> Option<Instant> {
        self.queue.first().map(|(due, _)| *due)
    }

    /// Removes the next target that is due from the queue, and marks it as running.
    pub(crate) fn take_due(&mut self, now: Instant) -> Option<(SlotId, &mut Slot)> {
        let &(due, id) = self.queue.first()?;
        if due > now {
            return None;
        }
        self.queue.pop_first();
        let slot = self.slots.get_mut(&id).expect("what is queued has a slot");
        slot.running = true;
        Some((id, slot))
    }

    /// Puts a target whose probe has ended back into the queue.
    pub(crate) fn put_back(&mut self, id: SlotId) {
        if let Some(slot) = self.slots.get(&id) {
            self.queue.insert((slot.due, id));
            match slot.down && !slot.is_proven() {
                true => self.unproven.insert(id),
                false => self.unproven.remove(&id),
            };
        }
    }

    pub(crate) fn id_of(&self, target: &Target) -> Option<SlotId> {
        self.ids.get(target).copied()
    }

    pub(crate) fn slot(&self, id: SlotId) -> Option<&Slot> {
        self.slots.get(&id).map(Box::as_ref)
    }

    pub(crate) fn slot_mut(&mut self, id: SlotId) -> Option<&mut Slot> {
        self.slots.get_mut(&id).map(Box::as_mut)
    }

    /// The targets that are down and can be in doubt.
    pub(crate) fn unproven(&self) -> impl Iterator<Item = &Slot> {
        self.unproven.iter().filter_map(|id| self.slot(*id))
    }

    /// The number of targets that are probed, and of those that are refused for lack of room.
    pub(crate) fn counts(&self) -> (usize, usize) {
        (self.slots.len(), self.refused.values().sum())
    }
}

fn depends_on_vantage(service: &Service) -> bool {
    service.quorum.observers.is_some()
        || service.checks.iter().any(|check| matches!(check.kind, CheckKind::Promql(_)))
}

/// The keys of [`targets_of`], without the cost of their values.
fn probed_targets(
    status: &ServiceStatus,
    renewal: &AffectedEndpoints<'_>,
) -> impl Iterator<Item = Target> {
    let renewed = status.endpoints.iter().filter(move |it| renewal.includes(&it.endpoint));
    renewed.flat_map(move |endpoint| {
        let probed = endpoint.checks.iter().filter(move |marked| {
            let check = status.spec.check(&marked.check);
            check.is_some_and(|check| !matches!(check.kind, CheckKind::Heartbeat(_)))
        });
        probed.map(move |marked| Target {
            service: status.spec.id.clone(),
            endpoint: endpoint.endpoint.clone(),
            check: marked.check.clone(),
        })
    })
}

/// The targets of a service for any observer: the checks of each renewed endpoint that are probed.
fn targets_of(
    status: &ServiceStatus,
    checks: Vec<SharedCheck>,
    renewal: &AffectedEndpoints<'_>,
) -> BTreeMap<Target, TargetSpec> {
    let service = &status.spec;
    let mut targets = BTreeMap::new();
    let is_probed = |check: &SharedCheck| !matches!(check.kind, CheckKind::Heartbeat(_));
    let probed: Vec<SharedCheck> = checks.into_iter().filter(is_probed).collect();
    if probed.is_empty() {
        return targets;
    }
    let renewed = status.endpoints.iter().filter(|it| renewal.includes(&it.endpoint));
    let known: BTreeMap<_, _> = renewed.map(|known| (&known.endpoint, &known.checks)).collect();
    for (_, endpoint) in service.endpoints() {
        for marked in known.get(&endpoint.name).copied().into_iter().flatten() {
            let Some(check) = probed.iter().find(|check| check.name == marked.check) else {
                continue;
            };
            let target = Target {
                service: service.id.clone(),
                endpoint: endpoint.name.clone(),
                check: check.name.clone(),
            };
            let asked = TargetSpec {
                service: service.probed_name(check).clone(),
                endpoint: check.subject(endpoint),
                needs_ipv4: !status.allows_cname && check.address.is_none(),
                check: check.clone(),
                fingerprint: marked.fingerprint,
            };
            targets.insert(target, asked);
        }
    }
    targets
}

#[cfg(test)]
mod tests {
    use holdfast_state::{Command, State};
    use holdfast_testkit::StateDriver;
    use holdfast_types::spec::fixtures::{service, zone};
    use holdfast_types::spec::{Check, CheckKind, HeartbeatCheck};
    use holdfast_types::{GroupId, Timestamp};

    use super::{AffectedEndpoints, SharedCheck, probed_targets, targets_of};

    #[test]
    fn the_targets_to_remove_are_those_that_were_probed() {
        let mut service = service();
        let heartbeat = HeartbeatCheck { ttl: std::time::Duration::from_secs(10) };
        let name = "beat".parse().expect("a label");
        service.checks.push(Check::new(name, CheckKind::Heartbeat(heartbeat)));
        let mut state = State::new(GroupId(1));
        state
            .must_apply(Timestamp(0), Command::RaiseLogicVersion { version: State::LOGIC_VERSION });
        state.must_apply(Timestamp(0), Command::ApplyZone { zone: zone(), if_revision: None });
        state.must_apply(Timestamp(0), Command::ApplyService { service, if_revision: None });
        let view = state.view();
        let status = view.services.values().next().expect("declared");
        assert_eq!(probed_targets(status, &AffectedEndpoints::All).count(), 2);
        let targets = targets_of(
            status,
            SharedCheck::all_of(&status.spec).collect(),
            &AffectedEndpoints::All,
        );
        assert!(probed_targets(status, &AffectedEndpoints::All).eq(targets.into_keys()));
    }
}
