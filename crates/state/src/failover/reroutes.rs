//! Updates the blind spots and routes of a service after its decision, and records their events.
//!
//! The rules are in [`holdfast_failover::reroute`]. A changed route is a changed answer: it raises the epoch
//! and the serial. A route into another pool counts as a move of the group.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::sync::Arc;
use alloc::vec::Vec;

use holdfast_failover::decision::{BlockReason, EndpointHealth, Served, Step};
use holdfast_failover::observation::ObserverState;
use holdfast_failover::quorum::{Evidence, Tally, Verdict};
use holdfast_failover::region_health::{RegionSight, Sight, sights};
use holdfast_failover::reroute::{
    BlindSpot, Reachability, Rerouting, RouteChoice, Router, SpotPhase, SpotTimes,
};
use holdfast_types::id::{EndpointName, Epoch, PoolName, RegionName, ServiceId};
use holdfast_types::logic_version::FAMILY_ROUTES;
use holdfast_types::spec::{EndpointIndex, Mode};
use holdfast_types::time::Timestamp;

use super::evaluate::count_move;
use super::observers::Observers;
use super::verdicts::{evidence_of, is_heartbeat};
use crate::log::event::Event;
use crate::pipeline::ApplyContext;
use crate::{EndpointState, ServiceState, Snapshot, State};

/// What the decision on a service knew, and routes need too.
pub(crate) struct RerouteContext {
    pub(crate) footings: BTreeMap<EndpointName, EndpointHealth>,
    pub(crate) held_pools: BTreeMap<PoolName, Timestamp>,
}

/// A brake, and the time at which it ends by itself.
type Brake = Option<(BlockReason, Option<Timestamp>)>;

/// One update of a service's rerouting, with its results so far.
struct Update<'a> {
    data: &'a Snapshot,
    service: &'a ServiceState,
    around: &'a RerouteContext,
    sights: BTreeMap<&'a EndpointName, Vec<RegionSight>>,
    next: Rerouting,
    events: Vec<Event>,
    due: Option<Timestamp>,
    /// `true` if the clients of a region enter another pool.
    changes_pool: bool,
}

/// Returns how each region sees an endpoint of a service.
pub(crate) fn sights_on(
    data: &Snapshot,
    declared: &EndpointIndex<'_>,
    (name, endpoint): (&EndpointName, &EndpointState),
) -> Vec<RegionSight> {
    let spec = declared.service();
    let observers = Observers::for_indexed_endpoint(data, declared, name);
    let probed = endpoint.required_checks(spec).filter(|(check, _)| !is_heartbeat(spec, check));
    let counted =
        probed.map(|(_, check)| (observers.tally(spec, check), evidence_of(check, &data.agents)));
    let counted: Vec<(Tally, Vec<Evidence>)> = counted.collect();
    sights(spec.failures_needed(), counted.iter().map(|(tally, opinions)| (tally, &opinions[..])))
}

impl ServiceState {
    /// Returns the regions whose clients get an unreachable endpoint, or a substitute that is down.
    pub(crate) fn unserved_regions(&self) -> BTreeSet<&RegionName> {
        let rerouting = &*self.rerouting;
        let mut regions: BTreeSet<_> = rerouting.spots.iter().map(|it| &it.region).collect();
        regions.retain(|region| {
            let answer = rerouting.answer_for(region, &self.selection, &self.hosts);
            let mut spots = rerouting.spots.iter().filter(|it| it.region == **region);
            spots.any(|it| {
                it.phase == SpotPhase::Blind
                    && answer.contains(&it.endpoint)
                    && self.verdict_of(&it.endpoint) == Verdict::Up
            })
        });
        let failed = rerouting.routes.iter().filter(|(_, route)| {
            route.iter().any(|it| self.verdict_of(&it.endpoint) == Verdict::Down)
        });
        regions.extend(failed.map(|(region, _)| region));
        regions
    }
}

impl State {
    /// Updates the rerouting of a service that was just decided.
    pub(super) fn settle_routes(
        &mut self,
        work: &mut ApplyContext<'_>,
        id: &ServiceId,
        around: &RerouteContext,
    ) {
        let is_concerned = |it: &&Arc<ServiceState>| {
            it.spec.failover.reroute.is_some() || *it.rerouting != Rerouting::default()
        };
        let Some(service) = self.data.services.get(id).filter(is_concerned).cloned() else {
            return;
        };
        let (brakes, epoch) = (self.route_brakes(&service), Epoch(self.entry_number()));
        let (next, events, due, changes_pool) = {
            let mut update = Update::new(&self.data, &service, around);
            update.follow_spots();
            update.choose_routes(brakes, epoch);
            (update.next, update.events, update.due, update.changes_pool)
        };
        let changed = next.routes != service.rerouting.routes;
        let name = service.spec.dns.name.clone();
        // Otherwise the change would copy the service.
        drop(service);
        self.change_service(id, |service, data| {
            service.rerouting = next.into();
            service.recheck = service.recheck.into_iter().chain(due).min();
            if changed {
                (service.epoch, service.selected_at) = (epoch, *data.at);
            }
            if changes_pool {
                count_move(data.moves, *data.at);
            }
        });
        events.into_iter().for_each(|event| work.emit_as_group(Some(id), event));
        if changed {
            self.touch_zone(&name, work.index);
        }
    }

    /// Returns the brake for every change of a route, and the one for a change of its pool.
    fn route_brakes(&mut self, service: &ServiceState) -> [Brake; 2] {
        let id = &service.spec.id;
        let observes = service.spec.failover.mode == Mode::Observe;
        let warm_up = Some(self.data.warm_up_until).filter(|until| *until > self.data.at);
        let all = observes
            .then_some((BlockReason::ObserveMode, None))
            .or(self.paused_until(id).map(|until| (BlockReason::Paused, Some(until))))
            .or(warm_up.map(|until| (BlockReason::WarmUp, Some(until))));
        let placed = service.guidance.placement.as_ref().map(|_| (BlockReason::AwaitsPlan, None));
        let full = self.group_full_until().map(|until| (BlockReason::GroupBudget, Some(until)));
        [all, self.hold_of(id, self.leader_of_moves(id)).or(placed).or(full)]
    }
}

impl<'a> Update<'a> {
    fn new(data: &'a Snapshot, service: &'a ServiceState, around: &'a RerouteContext) -> Self {
        let endpoints = service.endpoints.iter();
        let declared = EndpointIndex::new(&service.spec);
        let sights = endpoints.map(|(name, one)| (name, sights_on(data, &declared, (name, one))));
        Self {
            data,
            service,
            around,
            sights: sights.collect(),
            next: Rerouting::default(),
            events: Vec::new(),
            due: None,
            changes_pool: false,
        }
    }

    fn wake_at(&mut self, at: Option<Timestamp>) {
        self.due = self.due.into_iter().chain(at).min();
    }

    /// Takes each blind spot to its next phase.
    fn follow_spots(&mut self) {
        let (service, at) = (self.service, self.data.at);
        let Some(reroute) = &service.spec.failover.reroute else { return };
        let times = SpotTimes { after: reroute.after, hold_down: service.spec.failover.hold_down };
        // An endpoint without a verdict is new, or has another address.
        let judged = || service.endpoints.iter().filter(|(_, one)| one.verdict != Verdict::Unknown);
        for region in service.spec.rerouted_regions().iter().map(|one| &one.region) {
            let spots = service.rerouting.spots.iter().filter(|it| it.region == *region);
            let spots: BTreeMap<_, _> = spots.map(|it| (&it.endpoint, it)).collect();
            for (name, endpoint) in judged() {
                let is_up =
                    self.around.footings.get(name).is_some_and(|it| it.known() == Verdict::Up);
                let sights = self.sights.get(name).map_or(&[][..], Vec::as_slice);
                let Some(now) = Reachability::of(region, sights, is_up) else { continue };
                let before = spots.get(name).map(|it| (it.phase, it.since));
                let after = times.next(before, now, at);
                let counts = |it: Option<(SpotPhase, Timestamp)>| {
                    it.is_some_and(|(phase, _)| phase != SpotPhase::Rising)
                };
                if counts(before) != counts(after) {
                    let event = self.reach_changed(region, name, endpoint, !counts(after));
                    self.events.extend(event);
                }
                let Some((phase, since)) = after else { continue };
                self.wake_at(times.end_of((phase, since)));
                let (region, endpoint) = (region.clone(), name.clone());
                self.next.spots.push(BlindSpot { region, endpoint, phase, since });
            }
        }
    }

    /// Returns the event of a blind spot, with the check that most observers of its region fail.
    fn reach_changed(
        &self,
        region: &RegionName,
        name: &EndpointName,
        endpoint: &EndpointState,
        reachable: bool,
    ) -> Option<Event> {
        let spec = &self.service.spec;
        let probed = endpoint.required_checks(spec).filter(|(it, _)| !is_heartbeat(spec, it));
        let counted = probed.map(|(check, state)| (check, evidence_of(state, &self.data.agents)));
        let fails = |one: &&Evidence| one.region == *region && one.state == ObserverState::Down;
        let (check, evidence) = counted.max_by_key(|(_, all)| all.iter().filter(fails).count())?;
        let (region, endpoint, check) = (region.clone(), name.clone(), check.clone());
        Some(Event::ReachChanged { region, endpoint, check, reachable, evidence })
    }

    /// Decides the route of each region that has a blind spot or a route.
    fn choose_routes(&mut self, brakes: [Brake; 2], now: Epoch) {
        let (service, before) = (self.service, &self.service.rerouting);
        let spotted = self.next.spots.iter().map(|spot| &spot.region);
        let mut regions: Vec<RegionName> = spotted.chain(before.routes.keys()).cloned().collect();
        regions.sort();
        regions.dedup();
        for region in regions {
            let former = before.routes.get(&region).map_or(&[][..], Vec::as_slice);
            let RouteChoice { route, held } = self.choice(&region, former, brakes, now);
            if route != former {
                let served = former.iter().chain(&service.selection.served);
                let pools: BTreeSet<_> = served.map(|it| &it.pool).collect();
                let is_new = |one: &Served| !pools.contains(&one.pool);
                self.changes_pool |= route.iter().any(is_new);
                let (region, to) = (region.clone(), route.clone());
                self.events.push(Event::Rerouted { epoch: now, region, to, held_by: None });
            }
            if let Some((brake, to)) = held {
                let known = brakes.into_iter().flatten().find(|(reason, _)| *reason == brake);
                self.wake_at(known.and_then(|(_, until)| until));
                if before.held.get(&region) != Some(&brake) {
                    let (epoch, region) = (service.epoch, region.clone());
                    self.events.push(Event::Rerouted { epoch, region, to, held_by: Some(brake) });
                }
                self.next.held.insert(region.clone(), brake);
            }
            if !route.is_empty() {
                self.next.routes.insert(region, route);
            }
        }
    }

    fn choice(
        &self,
        region: &RegionName,
        former: &[Served],
        brakes: [Brake; 2],
        now: Epoch,
    ) -> RouteChoice {
        let service = self.service;
        if !service.spec.rerouted_regions().iter().any(|one| one.region == *region) {
            return RouteChoice::default();
        }
        let spots = self.next.spots.iter();
        let blind = spots.filter(|it| it.region == *region && it.phase != SpotPhase::Rising);
        let is_seen = |one: &RegionSight| one.region == *region && one.sight == Sight::Up;
        let seen = self.sights.iter().filter(|(_, sights)| sights.iter().any(is_seen));
        let [brake, pool_brake] = brakes.map(|brake| brake.map(|(reason, _)| reason));
        let routes_families =
            self.data.logic_version >= FAMILY_ROUTES && service.spec.is_dual_stack();
        let router = Router {
            spec: &service.spec,
            selection: &service.selection,
            hosts: routes_families.then_some(&service.hosts),
            automatic: &service.automatic,
            footings: &self.around.footings,
            blind: blind.map(|spot| &spot.endpoint).collect(),
            seen: seen.map(|(name, _)| *name).collect(),
            former,
            is_pinned: service.steps.iter().any(|step| matches!(step, Step::Pinned { .. })),
            has_moved: service.epoch == now,
            brake,
            pool_brake,
            held_pools: &self.around.held_pools,
        };
        router.choose()
    }
}
