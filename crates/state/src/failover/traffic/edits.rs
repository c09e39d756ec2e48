//! Finds the edits that lead from the present overrides to an operator's goal.
//!
//! A goal that is reached already needs none, so every command can be repeated.

use alloc::collections::BTreeSet;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use holdfast_failover::intent::{Intent, IntentEffect, IntentOwner, Precedence};
use holdfast_failover::overrides::{Order, Override, Scope, TrafficGoal};
use holdfast_failover::pipeline::strongest_avoiding_intent;
use holdfast_failover::quorum::Verdict;
use holdfast_types::id::{EndpointName, OverrideId, PoolName, RunId};
use holdfast_types::spec::{AddressFamily, Endpoint, Policy, Pool};

use super::{DEFAULT_DURATION, TrafficEdits, TrafficRequest};
use crate::failover::commands::set_override::check_scope;
use crate::log::command::Rejection;
use crate::validate::not_found;
use crate::{ServiceState, State};

/// Most endpoints whose problems a refusal names.
const MAX_NAMED: usize = 3;

/// A request, with the state of its service.
struct TrafficPlanner<'a> {
    state: &'a State,
    service: &'a ServiceState,
    request: &'a TrafficRequest<'a>,
    records: Vec<Intent>,
    /// The pools that have endpoints, by priority.
    pools: Vec<&'a Pool>,
}

/// Why a pool cannot take traffic.
struct PoolProblem {
    why: String,
    next_step: String,
}

impl State {
    pub(super) fn traffic_edits(
        &self,
        service: &ServiceState,
        request: &TrafficRequest<'_>,
    ) -> Result<TrafficEdits, Rejection> {
        let mut pools: Vec<&Pool> =
            service.spec.pools.iter().filter(|it| !it.endpoints.is_empty()).collect();
        pools.sort_by_key(|pool| pool.priority);
        let planner = TrafficPlanner {
            state: self,
            service,
            request,
            records: self.service_intents(service),
            pools,
        };
        match request.goal {
            TrafficGoal::Failover(pool) => planner.plan_failover(pool.as_ref()),
            TrafficGoal::Failback => planner.plan_failback(),
            TrafficGoal::Drain(scope) => planner.plan_drain(scope),
            TrafficGoal::Undrain(scope) => planner.plan_undrain(scope.as_ref()),
        }
    }
}

impl<'a> TrafficPlanner<'a> {
    fn plan_failover(&self, name: Option<&PoolName>) -> Result<TrafficEdits, Rejection> {
        let first = self.highest_priority_pool()?;
        let usual = self.pool_when_all_healthy().unwrap_or(first);
        let id = self.request.service;
        let target = match name {
            Some(name) => self
                .service
                .pool_named(name)
                .ok_or_else(|| not_found("pool", format!("{name} of service {id}")))?,
            None => self.default_failover_pool(usual)?,
        };
        let is_outranked = self.records.iter().any(|it| it.precedence() == Precedence::Destination);
        // Only an operator who names the first pool undoes a plan's switch away from it.
        if target.name == first.name
            && !is_outranked
            && (name.is_some() || usual.name == first.name)
        {
            return self.edits_to_return_to_pool(first, usual.name != first.name);
        }
        self.check_pool_can_serve(target)?;
        let mut edits = TrafficEdits {
            target: Some(target.name.clone()),
            ended: self.failovers_and_pins(),
            ..TrafficEdits::default()
        };
        if self.service.spec.is_exclusive() {
            self.check_no_duration("a switchover")?;
            edits.switchover = edits.target.clone().filter(|it| self.service.needs_switchover(it));
            return Ok(edits);
        }
        edits.skips_delays =
            !self.is_serving(target) || self.address_family_awaits_failback(target);
        let is_same = |stored: &Override| stored.target == edits.target;
        if let Some(kept) =
            edits.ended.iter().position(|it| is_same(it) && self.has_requested_duration(it))
        {
            edits.ended.remove(kept);
            return Ok(edits);
        }
        let mut left =
            [usual].into_iter().chain(self.serving_pool()).chain(self.pools.iter().copied());
        if let Some(left) = left.find(|pool| pool.name != target.name) {
            edits.created = Some(self.new_drain(Scope::Pool(left.name.clone()), &edits));
        }
        Ok(edits)
    }

    /// Returns to the pool that a plan chose. Only from there does it undo the plan's placement.
    fn plan_failback(&self) -> Result<TrafficEdits, Rejection> {
        let first = self.highest_priority_pool()?;
        let usual = self.pool_when_all_healthy().unwrap_or(first);
        if self.is_serving(usual) && self.failovers_and_pins().is_empty() {
            self.edits_to_return_to_pool(first, true)
        } else {
            self.edits_to_return_to_pool(usual, false)
        }
    }

    fn edits_to_return_to_pool(
        &self,
        target: &Pool,
        ends_placement: bool,
    ) -> Result<TrafficEdits, Rejection> {
        self.check_no_duration("a return to the preferred pool")?;
        self.check_pool_can_serve(target)?;
        let is_home = self.service.automatic.active.as_ref() == Some(&target.name);
        let mut holds =
            self.records.iter().filter(|it| it.has_active_effect(IntentEffect::HoldFailback));
        if !is_home && let Some(hold) = holds.find(|it| it.selector.covers_pool(&target.name)) {
            return Err(self.request.conflicting_override_error(hold));
        }
        let placed = self.service.guidance.placement.as_ref().filter(|_| ends_placement);
        let run = placed.and_then(|placed| self.state.data.runs.get(&RunId(placed.run)));
        if let Some(run) = run.filter(|run| run.is_open()) {
            let why = format!("run {} of plan {} is still moving it", run.id, run.plan);
            return Err(self.request.rejection(why, format!("holdfast plan status {}", run.id)));
        }
        let has_returned =
            is_home && self.is_serving(target) && !self.address_family_awaits_failback(target);
        Ok(TrafficEdits {
            target: Some(target.name.clone()),
            is_failback: true,
            ended: self.failovers_and_pins(),
            ended_plan: placed.map(|placed| placed.plan.clone()),
            created: None,
            skips_delays: !has_returned && !self.service.spec.is_exclusive(),
            switchover: self.service.needs_switchover(&target.name).then(|| target.name.clone()),
        })
    }

    /// Returns `true` if a pool has lost one address family, and a gate holds its recovery.
    fn address_family_awaits_failback(&self, target: &Pool) -> bool {
        let service = self.service;
        let has_lost = |family| {
            service.selection.separate(family).is_some() || service.selection.is_all_down_in(family)
        };
        target.endpoints.iter().any(|endpoint| {
            let mut lost = AddressFamily::ALL.into_iter().filter(|family| has_lost(*family));
            service.awaits_admission(&endpoint.name)
                && lost.any(|family| service.hosts.has(&endpoint.address, family))
        })
    }

    /// A drain is never shortened, because another operator may rely on it.
    fn plan_drain(&self, scope: &Scope) -> Result<TrafficEdits, Rejection> {
        let order = Order::Drain(scope.clone());
        check_scope(&self.service.spec, &order)?;
        let asked = self.request.lasting.unwrap_or(DEFAULT_DURATION);
        let until = self.state.data.at + asked.saturating_sub(asked / 10);
        let is_repeated =
            |it: &Override| self.request.lasting.is_none() && it.actor == self.request.actor;
        let mut present = self.overrides().filter(|it| it.order == order && !it.is_failover());
        let mut edits = TrafficEdits::default();
        if !present.any(|it| it.expires_at >= until || is_repeated(it)) {
            edits.created = Some(self.new_drain(scope.clone(), &edits));
        }
        Ok(edits)
    }

    /// Without a scope, a manual failover ends too.
    fn plan_undrain(&self, scope: Option<&Scope>) -> Result<TrafficEdits, Rejection> {
        self.check_no_duration("an undrain")?;
        let mut edits = TrafficEdits::default();
        let Some(scope) = scope else {
            edits
                .ended
                .extend(self.overrides().filter(|it| matches!(it.order, Order::Drain(_))).cloned());
            return Ok(edits);
        };
        let wanted = self.endpoints_in_scope(scope);
        for stored in self.overrides().filter(|stored| !stored.is_failover()) {
            let Order::Drain(drained) = &stored.order else { continue };
            let covered = self.endpoints_in_scope(drained);
            if drained == scope || !covered.is_empty() && covered.is_subset(&wanted) {
                edits.ended.push(stored.clone());
            } else if !covered.is_disjoint(&wanted) {
                let why = format!("override {} drains all of {drained}", stored.id);
                return Err(self.request.rejection(why, self.undrain_command(drained)));
            }
        }
        if edits.is_empty() {
            check_scope(&self.service.spec, &Order::Drain(scope.clone()))?;
        }
        Ok(edits)
    }

    /// Returns the pool with the best priority. Errors: the service does not fail over by command.
    fn highest_priority_pool(&self) -> Result<&'a Pool, Rejection> {
        let spec = &self.service.spec;
        let id = &spec.id;
        if spec.policy != Policy::Failover {
            return Err(self.request.rejection(
                format!("its policy, {}, has no active pool", spec.policy.label()),
                format!("holdfast drain {id} POOL, or holdfast undrain {id} POOL"),
            ));
        }
        if spec.follows_primary() {
            return Err(self.request.rejection(
                "DNS follows the primary that the database itself chooses",
                "switch over with the database's own tools, such as patronictl switchover".into(),
            ));
        }
        let missing =
            || self.request.rejection("it has no endpoints", format!("holdfast edit service {id}"));
        self.pools.first().copied().ok_or_else(missing)
    }

    /// Returns the pool that serves if all are healthy, and only a plan steers the service.
    fn pool_when_all_healthy(&self) -> Option<&'a Pool> {
        self.pools.iter().copied().min_by_key(|pool| {
            (
                self.has_plan_override(IntentEffect::Avoid, pool),
                !self.has_plan_override(IntentEffect::Prefer, pool),
            )
        })
    }

    fn has_plan_override(&self, effect: IntentEffect, pool: &Pool) -> bool {
        let mut planned = self.records.iter().filter(|it| it.precedence() == Precedence::Plan);
        planned.any(|record| record.effect == effect && record.selector.covers_pool(&pool.name))
    }

    /// Returns the pool to which the service has failed over already, or else the next healthy one.
    fn default_failover_pool(&self, usual: &Pool) -> Result<&'a Pool, Rejection> {
        let id = self.request.service;
        let is_fit = |pool: &&Pool| self.pool_problem(pool).is_none();
        let next_writer =
            self.service.next_writer_pool().and_then(|it| self.service.pool_named(it));
        let has_left = |pool: &&Pool| pool.name != usual.name || pool.name != self.pools[0].name;
        if let Some(pool) = next_writer.or(self.serving_pool()).filter(has_left).filter(is_fit) {
            return Ok(pool);
        }
        let serving = self.service.selection.active.as_ref();
        let mut others: Vec<&Pool> =
            self.pools.iter().copied().filter(|it| !self.is_serving(it)).collect();
        others.sort_by_key(|pool| {
            let is_behind =
                |it: &Endpoint| self.service.writer.iter().any(|writer| writer.is_behind(&it.name));
            (
                self.service.spec.forbids_move(serving, Some(&pool.name)),
                pool.endpoints.iter().any(is_behind),
            )
        });
        let is_drained = |pool: &Pool| {
            pool.endpoints
                .iter()
                .all(|it| strongest_avoiding_intent(&self.records, &pool.name, &it.name).is_some())
        };
        match others.iter().copied().filter(is_fit).min_by_key(|pool| is_drained(pool)) {
            Some(pool) if !is_drained(pool) => Ok(pool),
            Some(Pool { name, .. }) => Err(self.request.rejection(
                format!("the only healthy alternative, pool {name}, is drained"),
                format!("to use it anyway: holdfast failover {id} --to {name}"),
            )),
            None if others.is_empty() => Err(self
                .request
                .rejection("it has no other pool", format!("holdfast edit service {id}"))),
            None => {
                let problems = others.iter().filter_map(|pool| self.pool_problem(pool));
                let problems: Vec<String> = problems.map(|problem| problem.why).collect();
                Err(self
                    .request
                    .rejection(problems.join("; "), self.request.explain_command_hint()))
            }
        }
    }

    fn check_pool_can_serve(&self, pool: &Pool) -> Result<(), Rejection> {
        self.pool_problem(pool)
            .map_or(Ok(()), |it| Err(self.request.rejection(it.why, it.next_step)))
    }

    /// Returns why a pool cannot take traffic, whatever failovers, plans and drills say.
    fn pool_problem(&self, pool: &Pool) -> Option<PoolProblem> {
        let mut usable = 0;
        let mut drains = Vec::new();
        let mut failures = Vec::new();
        let mut may_recover = false;
        for Endpoint { name, .. } in &pool.endpoints {
            let drain = strongest_avoiding_intent(&self.records, &pool.name, name);
            let drain = drain.filter(|record| record.precedence() > Precedence::Failover);
            let observed = self.service.endpoints.get(name);
            let is_down = observed.is_some_and(|it| it.verdict == Verdict::Down);
            may_recover |= is_down;
            let is_ejected = observed.is_some_and(|it| it.ejected);
            match (self.state.forced_or_fresh_verdict(self.service, pool, name), drain) {
                (Verdict::Down, _) if !is_down => failures.push(format!("{name} is forced down")),
                (Verdict::Down, _) => failures.push(format!("{name} is DOWN")),
                (Verdict::Unknown, _) => failures.push(format!("the health of {name} is UNKNOWN")),
                (Verdict::Up, _) if is_ejected => {
                    failures.push(format!("{name} fails too many probes"))
                }
                (Verdict::Up, Some(drain)) => drains.push(drain),
                (Verdict::Up, None) => usable += 1,
            }
        }
        let Pool { name, min_up, .. } = pool;
        let missing = usize::from(*min_up).checked_sub(usable).filter(|missing| *missing > 0)?;
        failures.truncate(MAX_NAMED);
        if drains.len() >= missing {
            let owner = &drains[0].owner;
            let why = match failures.is_empty() {
                true => format!("pool {name} is drained by {owner}"),
                false => {
                    format!("pool {name} is partly drained by {owner}, and {}", failures.join(", "))
                }
            };
            return Some(PoolProblem { why, next_step: self.command_to_end_drain(drains[0]) });
        }
        let why = match failures.is_empty() {
            true => format!("pool {name} has fewer endpoints than its min_up of {min_up}"),
            false => format!("pool {name} is not healthy ({})", failures.join(", ")),
        };
        let mut next_step = self.request.explain_command_hint();
        if may_recover {
            next_step
                .insert_str(0, "a repaired endpoint stays DOWN until enough checks pass; see ");
        }
        Some(PoolProblem { why, next_step })
    }

    fn command_to_end_drain(&self, drain: &Intent) -> String {
        let stored = self.overrides().find(|it| drain.owner == IntentOwner::Override(it.id));
        match stored.map(|stored| &stored.order) {
            Some(Order::Drain(scope)) => self.undrain_command(scope),
            _ => drain.owner.end_command(self.request.service),
        }
    }

    fn undrain_command(&self, scope: &Scope) -> String {
        let id = self.request.service;
        match scope {
            Scope::Endpoint(name) => format!("holdfast undrain {id} endpoint/{name}"),
            Scope::Pool(name) => format!("holdfast undrain {id} pool/{name}"),
        }
    }

    fn check_no_duration(&self, what: &str) -> Result<(), Rejection> {
        match self.request.lasting {
            Some(_) => {
                Err(Rejection::InvalidOrder(format!("{what} does not expire; leave out --for")))
            }
            None => Ok(()),
        }
    }

    /// Returns `true` if an override ends within a tenth of the requested duration, if there is one.
    fn has_requested_duration(&self, stored: &Override) -> bool {
        let remaining = stored.expires_at.since(self.state.data.at);
        self.request.lasting.is_none_or(|asked| remaining.abs_diff(asked) <= asked / 10)
    }

    fn new_drain(&self, scope: Scope, edits: &TrafficEdits) -> Override {
        let now = self.state.data.at;
        Override {
            id: OverrideId(self.state.entry_number()),
            service: self.request.service.clone(),
            order: Order::Drain(scope),
            actor: self.request.actor.into(),
            reason: self.request.audit_reason(edits),
            set_at: now,
            expires_at: now + self.request.lasting.unwrap_or(DEFAULT_DURATION),
            ticket: self.request.ticket.into(),
            failover: edits.target.is_some(),
            target: edits.target.clone(),
        }
    }

    fn overrides(&self) -> impl Iterator<Item = &'a Override> {
        self.state.orders_of(self.request.service)
    }

    fn failovers_and_pins(&self) -> Vec<Override> {
        self.overrides()
            .filter(|it| it.is_failover() || matches!(it.order, Order::Pin(_)))
            .cloned()
            .collect()
    }

    fn serving_pool(&self) -> Option<&'a Pool> {
        self.service.pool_named(self.service.selection.active.as_ref()?)
    }

    fn is_serving(&self, pool: &Pool) -> bool {
        self.service.selection.active.as_ref() == Some(&pool.name)
    }

    fn endpoints_in_scope(&self, scope: &Scope) -> BTreeSet<&'a EndpointName> {
        let covered = self
            .service
            .spec
            .endpoints()
            .filter(|(pool, it)| scope.covers(&it.name, Some(&pool.name)));
        covered.map(|(_, endpoint)| &endpoint.name).collect()
    }
}
