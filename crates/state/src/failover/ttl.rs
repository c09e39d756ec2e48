//! Updates the TTL of a service from the state, and records the consequences: a new answer, serial
//! and event.
//!
//! The rule itself is in [`holdfast_failover::ttl`].

use alloc::collections::BTreeMap;
use core::time::Duration;

use holdfast_failover::decision::{Basis, BlockReason, Served};
use holdfast_failover::observation::ObserverState;
use holdfast_failover::overrides::{Order, Override};
use holdfast_failover::ttl::{Facts, TtlCause};
use holdfast_types::id::{AgentId, ServiceId};
use holdfast_types::spec::Mode;
use holdfast_types::time::Timestamp;

use crate::log::event::Event;
use crate::pipeline::ApplyContext;
use crate::{AgentState, ServiceState, State};

impl State {
    /// Updates the TTL of a service.
    pub(super) fn settle_ttl(&mut self, work: &mut ApplyContext<'_>, id: &ServiceId) {
        let at = self.data.at;
        let Some(service) = self.data.services.get(id) else { return };
        let facts =
            facts_of(service, self.data.settings.ttl_floor, &self.data.agents, self.orders_of(id));
        let after = service.ttl.settled(&facts, at);
        if after == service.ttl {
            return;
        }
        let (from, to) = (service.ttl.served, after.served);
        let (cause, forgotten_at) = (after.cause, after.forgotten_at);
        let name = service.spec.dns.name.clone();
        self.change_service(id, |service, _| service.ttl = after);
        if from != to {
            work.emit_as_group(Some(id), Event::TtlChanged { from, to, cause, forgotten_at });
            self.touch_zone(&name, work.index);
        }
    }
}

fn facts_of<'a>(
    service: &ServiceState,
    floor: Duration,
    agents: &BTreeMap<AgentId, AgentState>,
    orders: impl Iterator<Item = &'a Override>,
) -> Facts {
    let mut facts = Facts::of(&service.spec.dns, floor);
    facts.ordered = service.guidance.ttl_lowered_by.map(|_| facts.short);
    let mut order_ends: Option<Timestamp> = None;
    for order in orders {
        match order.order {
            Order::LowerTtl(to) => {
                let to = to.max(floor);
                facts.ordered = Some(facts.ordered.map_or(to, |least| least.min(to)));
            }
            Order::Pin(_) | Order::ForceUp(_) | Order::ForceDown(_) | Order::Drain(_) => {
                order_ends = Some(order_ends.map_or(order.expires_at, |t| t.min(order.expires_at)));
            }
        }
    }
    let hold_ends = hold_end(service).map(|at| (at, TtlCause::HoldEnds));
    let order_ends = order_ends.map(|at| (at, TtlCause::OrderEnds));
    facts.change = hold_ends.into_iter().chain(order_ends).min();
    facts.suspicion = suspicion(service, agents);
    facts
}

/// Returns the time at which a blocked move may happen by itself.
fn hold_end(service: &ServiceState) -> Option<Timestamp> {
    let blocked = service.blocked.as_ref();
    blocked.filter(|blocked| blocked.reason != BlockReason::ObserveMode)?.until
}

/// Returns the cause for which the answer may change at any moment; none in observe mode.
fn suspicion(service: &ServiceState, agents: &BTreeMap<AgentId, AgentState>) -> Option<TtlCause> {
    if service.spec.failover.mode == Mode::Observe {
        return None;
    }
    if service.selection.basis == Basis::AllDown {
        return Some(TtlCause::AllDown);
    }
    if !has_down_opinion(service) {
        return None;
    }
    let doubted = |one: &Served| is_doubted(service, agents, one);
    let routes = service.rerouting.routes.values().flatten();
    service.selection.served.iter().chain(routes).any(doubted).then_some(TtlCause::Doubted)
}

/// Returns `true` if any opinion is down. One scan is cheaper than a lookup of each served endpoint.
fn has_down_opinion(service: &ServiceState) -> bool {
    let mut checks = service.endpoints.values().flat_map(|endpoint| endpoint.checks.values());
    checks.any(|check| check.opinions.values().any(|opinion| opinion.state == ObserverState::Down))
}

/// Returns `true` if an observer that counts sees the endpoint down, under a required check.
fn is_doubted(
    service: &ServiceState,
    agents: &BTreeMap<AgentId, AgentState>,
    served: &Served,
) -> bool {
    let observes = |id: &AgentId| agents.get(id).is_some_and(|state| state.agent.observer);
    let endpoint = service.endpoints.get(&served.endpoint);
    endpoint.into_iter().flat_map(|endpoint| endpoint.required_checks(&service.spec)).any(
        |(_, check)| {
            let mut opinions = check.opinions.iter();
            opinions.any(|(agent, opinion)| opinion.state == ObserverState::Down && observes(agent))
        },
    )
}
