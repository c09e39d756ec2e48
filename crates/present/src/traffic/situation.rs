//! The current state of a service, as far as moving its traffic depends on it.

use holdfast_types::PoolName;
use holdfast_types::spec::{Endpoint, Pool, Service};
use holdfast_wire::pb::v1 as pb;
use pb::order::Order;
use pb::paused_part::Part;

use super::{Scope, is_failover_reason};

/// What a drain is for. Each command sets and clears only its own kind.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Purpose {
    Failover,
    /// Any drain that `holdfast failover` did not set.
    Maintenance,
}

impl Purpose {
    pub fn of(drain: &pb::Override) -> Self {
        let is_failover = drain.failover || is_failover_reason(&drain.reason);
        if is_failover { Self::Failover } else { Self::Maintenance }
    }
}

/// A service with its health, its overrides, and what plans and maintenance windows do to it.
#[derive(Debug, Clone)]
pub struct Situation {
    pub spec: Service,
    pub status: pb::ServiceStatus,
    pub overrides: Vec<pb::Override>,
    pub line: pb::ServiceLine,
    /// Whether the run that pinned the service is still open.
    pub is_in_run: bool,
    /// Expiry of the last pause that covers the service.
    pub paused_until_ms: Option<u64>,
    /// The time at which it was read.
    pub at_ms: u64,
}

impl Situation {
    /// Joins the responses about one service. Of `cluster`, it takes the service's line, the pauses and the runs.
    pub fn new(
        spec: Service,
        status: pb::ServiceStatus,
        overrides: Vec<pb::Override>,
        cluster: pb::GetStatusResponse,
        at_ms: u64,
    ) -> Self {
        let (name, paused_until_ms) = (spec.id.to_string(), paused_until_ms(&cluster, &spec));
        let line = cluster.services.into_iter().find(|line| line.id == name).unwrap_or_default();
        let run = line.placement.as_ref().map(|placed| placed.run);
        let is_in_run =
            cluster.runs.iter().any(|it| Some(it.id) == run && it.ended_at_ms.is_none());
        Self { spec, status, overrides, line, is_in_run, paused_until_ms, at_ms }
    }

    pub fn pool(&self, name: &str) -> Option<&Pool> {
        self.spec.pools.iter().find(|pool| pool.name.as_str() == name)
    }

    /// The pool that gets the traffic; of an exclusive service, the writer's.
    pub fn current(&self) -> Option<&Pool> {
        let writer = self.status.writer.as_ref().and_then(|writer| self.pool(&writer.pool));
        writer.or_else(|| self.pool(self.status.selection.as_ref()?.active.as_ref()?))
    }

    /// The pool to which a switchover is under way.
    pub fn next_writer(&self) -> Option<&Pool> {
        let next = &self.status.writer.as_ref()?.next;
        self.spec.endpoints().find(|(_, one)| one.name.as_str() == next).map(|(pool, _)| pool)
    }

    /// The first pool by the manifest's priorities.
    pub fn preferred(&self) -> Option<&Pool> {
        self.ranked().into_iter().min_by_key(|pool| pool.priority)
    }

    /// The pools that have endpoints, in the order in which the cluster chooses among them.
    pub fn ranked(&self) -> Vec<&Pool> {
        let current = self.current().map(|pool| &pool.name);
        let pinned =
            self.line.placement.as_ref().and_then(|it| it.layout.as_ref()?.pool.as_deref());
        let mut pools: Vec<&Pool> =
            self.spec.pools.iter().filter(|pool| !pool.endpoints.is_empty()).collect();
        pools.sort_by_key(|pool| {
            let is_abroad = self.spec.forbids_move(current, Some(&pool.name));
            (is_abroad, pinned != Some(pool.name.as_str()), pool.priority)
        });
        pools
    }

    pub fn is_served(&self, endpoint: &Endpoint) -> bool {
        let mut served = self.status.selection.iter().flat_map(|selection| &selection.served);
        served.any(|one| one.endpoint == endpoint.name.as_str())
    }

    /// The endpoints that a scope covers.
    pub fn covered(&self, scope: &Scope) -> Vec<&Endpoint> {
        let covers = |(pool, endpoint): &(&Pool, &Endpoint)| match scope {
            Scope::Pool(name) => pool.name == *name,
            Scope::Endpoint(name) | Scope::Named(name) => endpoint.name == *name,
        };
        self.spec.endpoints().filter(covers).map(|(_, endpoint)| endpoint).collect()
    }

    pub fn pins(&self) -> impl Iterator<Item = &pb::Override> {
        self.overrides.iter().filter(|one| matches!(order(one), Some(Order::Pin(_))))
    }

    /// What each override drains. A failover also drains the pools that rank before its target.
    pub fn drains(&self) -> impl Iterator<Item = (&pb::Override, Scope)> {
        let mut drains = Vec::new();
        for one in &self.overrides {
            let Some(Order::Drain(scope)) = order(one) else { continue };
            let Some(own) = Scope::from_proto(scope) else { continue };
            if let Some(target) = one.target.as_ref().and_then(|name| self.pool(name)) {
                let ahead = self.spec.pools.iter().filter(|pool| pool.priority < target.priority);
                let scopes = ahead.map(|pool| Scope::Pool(pool.name.clone()));
                drains.extend(scopes.filter(|scope| *scope != own).map(|scope| (one, scope)));
            }
            drains.push((one, own));
        }
        drains.into_iter()
    }

    pub fn drains_for(&self, purpose: Purpose) -> impl Iterator<Item = (&pb::Override, Scope)> {
        self.drains().filter(move |(one, _)| Purpose::of(one) == purpose)
    }

    /// The endpoints that a manual failover drains.
    pub fn left_by_failover(&self) -> Vec<&Endpoint> {
        self.drains_for(Purpose::Failover).flat_map(|(_, scope)| self.covered(&scope)).collect()
    }

    /// The drain of exactly this scope and purpose that expires last.
    pub fn drain_of(&self, scope: &Scope, purpose: Purpose) -> Option<&pb::Override> {
        let exact = self.drains_for(purpose).filter(|(_, drained)| drained == scope);
        exact.map(|(one, _)| one).max_by_key(|one| one.expires_at_ms)
    }

    /// Why an endpoint could not take traffic once the overrides in `cleared` are gone.
    pub fn problem(&self, endpoint: &Endpoint, cleared: &[u64]) -> Option<String> {
        let covers = |scope: &pb::Scope| {
            Scope::from_proto(scope).is_some_and(|scope| self.covered(&scope).contains(&endpoint))
        };
        let (name, mut is_forced_up) = (&endpoint.name, false);
        for one in self.overrides.iter().filter(|one| !cleared.contains(&one.id)) {
            let state = match order(one) {
                Some(Order::Drain(scope)) if covers(scope) => "drained",
                Some(Order::ForceDown(scope)) if covers(scope) => "forced down",
                Some(Order::ForceUp(scope)) if covers(scope) => {
                    is_forced_up = true;
                    continue;
                }
                _ => continue,
            };
            return Some(format!("{name} is {state} by override {}", one.id));
        }
        let health = self.status.endpoints.iter().find(|one| one.endpoint == name.as_str());
        match health.map(|one| (one.verdict(), one.stale)) {
            _ if is_forced_up => None,
            Some((pb::Verdict::Up, false)) => None,
            Some((pb::Verdict::Down, _)) => Some(format!("{name} is DOWN")),
            _ => Some(format!("the health of {name} is UNKNOWN")),
        }
    }

    /// The endpoints of a pool that could take traffic once the overrides in `cleared` are gone.
    pub fn healthy<'a>(&self, pool: &'a Pool, cleared: &[u64]) -> Vec<&'a Endpoint> {
        pool.endpoints.iter().filter(|one| self.problem(one, cleared).is_none()).collect()
    }

    /// Whether the cluster would move traffic to the pool now. This includes maintenance windows.
    pub fn is_available(&self, name: &PoolName) -> bool {
        self.status.steps.iter().any(|step| match &step.step {
            Some(pb::step::Step::Pool(one)) => {
                one.pool == name.as_str() && one.standing() == pb::Standing::Up
            }
            _ => false,
        })
    }

    /// Whether [`Step::Return`](super::Step::Return) has anything left to do.
    ///
    /// A pin ignores health and maintenance, which the earlier steps may have uncovered.
    pub fn needs_pin_to_return(&self, pool: &PoolName) -> bool {
        let has_returned = self.current().is_some_and(|current| current.name == *pool);
        !has_returned && self.is_available(pool) && !self.is_held_by_window()
    }

    /// Whether a maintenance window delays the return to a pool.
    pub fn is_held_by_window(&self) -> bool {
        self.status.blocked.as_ref().is_some_and(|it| it.reason() == pb::BlockReason::Maintenance)
    }
}

fn paused_until_ms(status: &pb::GetStatusResponse, spec: &Service) -> Option<u64> {
    let covers = |one: &&pb::PartPause| match one.part.as_ref().and_then(|it| it.part.as_ref()) {
        Some(Part::Region(name)) => {
            spec.pools.iter().filter_map(|pool| pool.region.as_ref()).any(|it| it.as_str() == name)
        }
        Some(Part::Service(id)) => *id == spec.id.to_string(),
        None => false,
    };
    let of_parts = status.pauses.iter().filter(covers).filter_map(|one| one.pause.as_ref());
    status.pause.iter().chain(of_parts).map(|pause| pause.expires_at_ms).max()
}

fn order(one: &pb::Override) -> Option<&Order> {
    one.order.as_ref()?.order.as_ref()
}
