//! The admission check for planned traffic changes, under freezes with `traffic`.
//!
//! A change is planned only if everything that it leaves is known to be up. A command is atomic, so
//! one failing source admits all of it.

use alloc::vec::Vec;

use holdfast_failover::overrides::{Order, Scope, TrafficGoal};
use holdfast_failover::placement::SteerRequest;
use holdfast_failover::quorum::Verdict;
use holdfast_ops::resource::{DeclarationKey, RecoveryPlan, Risk};
use holdfast_types::id::{EndpointName, PoolName, ServiceId};

use crate::log::command::{Actor, ActorKind, Command, Rejection};
use crate::recovery::run::{PlanRun, RunChange, RunOf};
use crate::{ServiceState, State};

/// What a command does to the traffic of one service.
enum TrafficChange {
    /// Leaves these pools or endpoints; without any, the present answer.
    Leave(Vec<Scope>),
    /// Sends all traffic to this pool.
    GoTo(PoolName),
    /// Ends an override or overrules health, so traffic may return to what it had left.
    Return,
}

impl TrafficChange {
    fn from_order(order: &Order) -> Option<Self> {
        match order {
            Order::Drain(scope) => Some(Self::Leave([scope.clone()].into())),
            Order::Pin(pool) => Some(Self::GoTo(pool.clone())),
            Order::ForceUp(_) => Some(Self::Return),
            // Forcing down is how an operator reports a failure that the checks miss.
            Order::ForceDown(_) | Order::LowerTtl(_) => None,
        }
    }

    fn from_request(request: &SteerRequest) -> Option<Self> {
        match request {
            SteerRequest::Order { order, .. } => Self::from_order(order),
            SteerRequest::Move { goal, .. } => Some(match goal {
                TrafficGoal::Drain(scope) => Self::Leave([scope.clone()].into()),
                TrafficGoal::Failover(Some(pool)) => Self::GoTo(pool.clone()),
                TrafficGoal::Failover(None) => Self::Leave(Vec::new()),
                TrafficGoal::Failback | TrafficGoal::Undrain(_) => Self::Return,
            }),
            SteerRequest::Switchover { pool, .. } => Some(Self::GoTo(pool.clone())),
            SteerRequest::Unplace => Some(Self::Return),
            // It lets an automatic move continue.
            SteerRequest::Approve(_) => None,
        }
    }
}

impl State {
    /// Checks that no freeze refuses a traffic change. Errors: the freeze, its end and whom to ask.
    pub(super) fn check_traffic_freezes(
        &self,
        actor: &Actor,
        command: &Command,
    ) -> Result<(), Rejection> {
        let is_client = matches!(actor.kind, ActorKind::Person | ActorKind::Workload);
        if !is_client || !command.family().is_mutation() {
            return Ok(());
        }
        let freezes: Vec<_> = self.freezes().filter(|(_, freeze, _)| freeze.traffic).collect();
        if freezes.is_empty() {
            return Ok(());
        }
        let changes = self.traffic_changes(command).unwrap_or_default();
        if !changes.iter().all(|(id, change)| self.is_non_emergency_move(id, change)) {
            return Ok(());
        }
        for (id, _) in changes {
            let key = DeclarationKey::Service(id);
            let Some(labels) = self.stored_labels(&key) else { continue };
            self.check_against(&freezes, actor, &key, Risk::High, labels)?;
        }
        Ok(())
    }

    /// Returns what a command does to each service; `None` if it moves no traffic or is invalid.
    fn traffic_changes(&self, command: &Command) -> Option<Vec<(ServiceId, TrafficChange)>> {
        let (id, change) = match command {
            Command::SetOverride { service, order, .. } => {
                (service, TrafficChange::from_order(order)?)
            }
            Command::Steer { service, request, .. } => {
                (service, TrafficChange::from_request(request)?)
            }
            Command::ClearOverride { id, .. } => {
                let ended = self.data.overrides.get(id)?;
                (
                    &ended.service,
                    TrafficChange::from_order(&ended.order).and(Some(TrafficChange::Return))?,
                )
            }
            Command::StartRun(request) => return self.changes_of_run(&request.of),
            // An open run was admitted, and must be able to turn back.
            Command::ChangeRun { id, change: RunChange::Rollback, .. } => {
                let ended = self.data.runs.get(id).filter(|run| !run.is_open())?;
                return Some(self.changes_of_rollback(ended));
            }
            _ => return None,
        };
        Some([(id.clone(), change)].into())
    }

    fn changes_of_run(&self, of: &RunOf) -> Option<Vec<(ServiceId, TrafficChange)>> {
        let (_, parent) = self.plan_of(of).ok()?;
        let children = parent.children().into_iter();
        let children = children.filter_map(|name| RecoveryPlan::named(&self.data.resources, name));
        let mut changes = Vec::new();
        for plan in children.chain([&parent]) {
            for service in self.services_of(plan) {
                let pools = plan.sources(&service.spec).into_iter();
                let sources = pools.map(|pool| Scope::Pool(pool.name.clone())).collect();
                changes.push((service.spec.id.clone(), TrafficChange::Leave(sources)));
            }
        }
        Some(changes)
    }

    fn changes_of_rollback(&self, run: &PlanRun) -> Vec<(ServiceId, TrafficChange)> {
        let runs =
            self.data.runs.values().filter(|it| it.id == run.id || it.parent == Some(run.id));
        runs.flat_map(|run| &run.targets)
            .map(|(id, target)| {
                (id.clone(), TrafficChange::Leave([Scope::Pool(target.to.clone())].into()))
            })
            .collect()
    }

    /// Returns `false` if a change responds to a failure, or keeps traffic where it is.
    fn is_non_emergency_move(&self, id: &ServiceId, change: &TrafficChange) -> bool {
        let Some(service) = self.data.services.get(id) else { return true };
        let served = &service.selection.served;
        let is_failing = service.selection.refused
            || service.lacks_primary()
            || service.write_outage().is_some()
            || service.failing_family(&self.data).is_some()
            || !served.iter().all(|one| self.is_known_up(service, &one.endpoint));
        match change {
            _ if is_failing => false,
            TrafficChange::Leave(scopes) => {
                scopes.iter().all(|scope| self.is_scope_healthy(service, scope))
            }
            TrafficChange::GoTo(pool) => served.iter().any(|one| one.pool != *pool),
            TrafficChange::Return => true,
        }
    }

    /// Returns `true` if an endpoint is up, or a pool has enough that are. An empty pool cannot fail.
    fn is_scope_healthy(&self, service: &ServiceState, scope: &Scope) -> bool {
        match scope {
            Scope::Endpoint(name) => self.is_known_up(service, name),
            Scope::Pool(name) => service.pool_named(name).is_none_or(|pool| {
                let up = pool.endpoints.iter().filter(|one| self.is_known_up(service, &one.name));
                let needed = usize::from(pool.min_up).min(pool.endpoints.len());
                up.count() >= needed && !service.has_lost_ipv4(pool)
            }),
        }
    }

    /// Returns `true` if fresh check results say up, and the endpoint is neither ejected nor forced down.
    fn is_known_up(&self, service: &ServiceState, name: &EndpointName) -> bool {
        let is_forced_down = self.orders_of(&service.spec.id).any(|one| {
            let pool = service.spec.endpoint(name).map(|(pool, _)| &pool.name);
            matches!(&one.order, Order::ForceDown(scope) if scope.covers(name, pool))
        });
        let is_ejected = service.endpoints.get(name).is_some_and(|endpoint| endpoint.ejected);
        self.fresh_verdict(service, name) == Verdict::Up && !is_forced_down && !is_ejected
    }
}
