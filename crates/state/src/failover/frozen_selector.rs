//! Gathers the inputs of the [selector](holdfast_failover::selection) of logic versions 1 to 18.
//!
//! **Frozen.** Old logs must replay to the same bytes, so no decision here may change.

use alloc::vec::Vec;

use holdfast_failover::decision::Selection;
use holdfast_failover::overrides::{Order, Override};
use holdfast_failover::quorum::Verdict;
use holdfast_failover::selection::{
    Admission, Brakes, Families, Inputs, SelectionConstraints, decide,
};
use holdfast_types::id::{EndpointName, OverrideId, PoolName, ServiceId};
use holdfast_types::logic_version::{
    BUDGET_ON_RECOVERY, DRAINED_BEFORE_DOWN, DUAL_STACK, JOINT_READMISSION, POOL_MOVES_ONLY,
};
use holdfast_types::spec::{Endpoint, EndpointIndex, Policy, Pool, Service};
use holdfast_types::time::Timestamp;

use super::decide::{DecisionContext, DecisionWithInputs, Health};
use crate::pipeline::Touch;
use crate::resources::maintenance::Covered;
use crate::{ServiceState, State};

impl State {
    pub(super) fn run_legacy_selector(
        &mut self,
        id: &ServiceId,
        occasion: &DecisionContext<'_>,
        covered: &Covered,
    ) -> Option<DecisionWithInputs> {
        let at = self.data.at;
        let version = self.data.logic_version;
        let orders: Vec<Override> = self.orders_of(id).cloned().collect();
        let spares = &self.spares(id, &orders);
        let leader = self.leader_of_moves(id);
        let paused_until = self.paused_until(id);
        let allows_cname = self.data.services.get(id)?.allows_cname(&self.data);
        self.change_service(id, |service, _| {
            service.forget_old_moves(at);
            let mut health = service.observed_health(occasion.stale);
            apply_overrides_to_health(&service.spec, &orders, covered, &mut health);
            service.apply_roles(&mut health);
            let pin = pin_of(&service.spec, &orders);
            service.lay_guidance(&mut health, pin.map(|(pool, _)| pool), leader);
            service.prefer_ready_standbys(&mut health);
            if paused_until.is_none() {
                service.activate_pool_chosen_by_plan(&health);
            }
            let limits = service.limits_after_approved_move(occasion);
            let decision = decide(&Inputs {
                spec: &service.spec,
                declared: occasion.touch == Touch::Declared,
                automatic: &service.automatic,
                footings: &health,
                pin,
                current: &service.selection,
                last_good: service.last_good.as_deref(),
                departures: (version >= POOL_MOVES_ONLY).then_some(&service.departures),
                version_8: version >= DRAINED_BEFORE_DOWN,
                version_9: version >= JOINT_READMISSION,
                version_15: version >= BUDGET_ON_RECOVERY,
                families: (version >= DUAL_STACK)
                    .then_some(Families { hosts: &service.hosts, allows_cname }),
                brakes: Brakes {
                    at,
                    paused_until,
                    warm_up_until: limits.warm_up_until,
                    moves: &service.moves,
                    group_full_until: limits.budget_full_until,
                    held_pools: &covered.held,
                },
                guide: SelectionConstraints {
                    hold: limits.hold,
                    stays: limits.confines_fail_open,
                    approved: limits.approved,
                    room: limits.removals,
                    spares,
                    ..service.guide(version)
                },
            });
            DecisionWithInputs {
                decision: service.with_role_cause(decision),
                health,
                former_records: Vec::new(),
            }
        })
    }

    /// Returns the endpoints that a manual failover drains, and no other override, window or plan.
    fn spares(&self, id: &ServiceId, orders: &[Override]) -> Vec<EndpointName> {
        if !orders.iter().any(|order| order.failover) {
            return Vec::new();
        }
        let service = self.data.services.get(id).filter(|it| it.spec.policy == Policy::Failover);
        let Some(service) = service else { return Vec::new() };
        let spec = &service.spec;
        let guidance = &service.guidance;
        let is_spare = |(pool, one): &(&Pool, &Endpoint)| {
            let drains = |order: &&Override| match &order.order {
                Order::Drain(scope) => scope.covers(&one.name, Some(&pool.name)),
                Order::Pin(_) | Order::ForceUp(_) | Order::ForceDown(_) | Order::LowerTtl(_) => {
                    false
                }
            };
            orders.iter().any(|order| drains(&order))
                && orders.iter().filter(drains).all(|order| order.failover)
                && !guidance.drains(&pool.name)
                && !guidance.window_drains.contains(&one.name)
        };
        spec.endpoints().filter(is_spare).map(|(_, one)| one.name.clone()).collect()
    }
}

fn apply_overrides_to_health(
    spec: &Service,
    orders: &[Override],
    covered: &Covered,
    health: &mut Health,
) {
    for (pool, Endpoint { name, .. }) in spec.endpoints() {
        let Some(health) = health.get_mut(name) else { continue };
        let pool = Some(&pool.name);
        health.drained = covered.drained.contains(name);
        for order in orders {
            match &order.order {
                Order::ForceUp(scope) if scope.covers(name, pool) => {
                    health.forced = Some(Verdict::Up);
                    health.up_since =
                        Some(health.up_since.unwrap_or(order.set_at).min(order.set_at));
                }
                Order::ForceDown(scope) if scope.covers(name, pool) => {
                    health.forced = Some(Verdict::Down)
                }
                Order::Drain(scope) if scope.covers(name, pool) => health.drained = true,
                _ => {}
            }
        }
    }
}

/// Returns the pin in force: the last one on a pool with an endpoint.
fn pin_of<'a>(spec: &Service, orders: &'a [Override]) -> Option<(&'a PoolName, OverrideId)> {
    let populated =
        |name: &PoolName| spec.pools.iter().any(|p| p.name == *name && !p.endpoints.is_empty());
    orders.iter().rev().find_map(|order| match &order.order {
        Order::Pin(pool) => populated(pool).then_some((pool, order.id)),
        Order::ForceUp(_) | Order::ForceDown(_) | Order::Drain(_) | Order::LowerTtl(_) => None,
    })
}

/// Records the departure of endpoints that left the answer because they are down.
///
/// `from` is the former selection, if it differs.
pub(super) fn note_departures(service: &mut ServiceState, from: Option<&Selection>, at: Timestamp) {
    let ServiceState { spec, automatic, departures, .. } = service;
    let declared = EndpointIndex::new(spec);
    departures.retain(|name, _| declared.get(name).is_some());
    let Some(from) = from else { return };
    let left = |name: &EndpointName| automatic.admission.get(name) == Some(&Admission::Out);
    let stays = |name: &EndpointName| {
        service.selection.served.iter().any(|served| served.endpoint == *name)
    };
    for one in from.served.iter().filter(|one| left(&one.endpoint) && !stays(&one.endpoint)) {
        departures.entry(one.endpoint.clone()).or_default().note(at);
    }
}
