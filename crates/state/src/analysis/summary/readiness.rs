//! Predicts whether traffic would move by itself if what serves it failed now.
//!
//! With an active pool and others, the failure is that of the active pool. Otherwise it is that of
//! one endpoint, whose removal needs no approval.

use alloc::collections::BTreeMap;
use alloc::format;
use alloc::string::{String, ToString};
use alloc::vec::Vec;
use core::fmt;

use holdfast_failover::capacity;
use holdfast_failover::decision::{BlockReason, Served};
use holdfast_failover::intent::{Intent, IntentEffect, IntentOwner};
use holdfast_failover::pipeline::{pin_in_force, strongest_avoiding_intent};
use holdfast_failover::quorum::Verdict;
use holdfast_failover::status::ServiceStatus;
use holdfast_ops::resource::{Direction, RecoveryPlan, Trigger};
use holdfast_types::id::{PoolName, ResourceName, ServiceId};
use holdfast_types::spec::{AddressFamily, Endpoint, Mode, Pool};
use holdfast_types::time::Timestamp;

use crate::analysis::eligibility::ServiceWithOverrides;
use crate::recovery::safety::RuleBook;
use crate::view::View;

/// Whether a service would fail over now.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct FailoverReadiness<'a> {
    /// Everything that prevents it; none if it would.
    pub obstacles: Vec<FailoverObstacle>,
    /// Healthy pools that could take over.
    pub standbys: Vec<&'a PoolName>,
    /// `true` if overrides keep traffic off those pools, which would serve only as a last resort.
    pub is_last_resort: bool,
    /// `true` if the answer follows a promotion that Holdfast does not make.
    pub awaits_promotion: bool,
}

/// What prevents an automatic failover.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum FailoverObstacle {
    /// The agent has no quorum.
    NoQuorum,
    /// The service's zone is moving to another group.
    ZoneMoving,
    /// This DNS provider would not accept the new records, for this reason.
    DnsProvider(ResourceName, String),
    /// The mode is `observe`.
    ObserveMode,
    /// A pause covers the service.
    Paused(IntentOwner),
    /// An override pins a pool.
    Pinned(IntentOwner),
    /// An override forces a served endpoint up.
    ForcedUp(IntentOwner),
    /// The mode is `manual`.
    ManualMode,
    /// The mode is `approve`, or the plan's trigger is `ask`.
    Approval,
    /// `prevent_cross_region` forbids every standby.
    CrossRegion,
    /// No standby has the headroom that the service requires.
    Capacity,
    /// Only a plan that an operator starts moves the service.
    NeedsPlan,
    /// The switch of this safety rule is off.
    SafetyRule(ResourceName),
    /// Too few observers report on a served endpoint.
    TooFewObservers,
    /// The service has at most one endpoint.
    NoStandby,
    /// Nothing else is up.
    NoHealthyStandby,
    /// Nothing else is up, and a standby has no health status yet.
    UncheckedStandby,
    /// No healthy standby has IPv4, although the service declares it.
    NoIpv4Standby,
    /// The switchover hook works on the guard of no healthy standby.
    GuardHook,
    /// This limit of the cluster is holding a change.
    ClusterLimit(BlockReason),
    /// The leader is new.
    WarmUp,
}

/// What the readiness of all services depends on.
#[derive(Debug)]
pub(super) struct ClusterFacts<'a> {
    view: &'a View,
    has_quorum: bool,
    is_warming_up: bool,
    /// Safety rules whose switch is off. No other rule holds a failover from a dead pool.
    closed_rules: RuleBook,
    /// Plans that the failure of a service starts.
    triggered: BTreeMap<&'a ServiceId, Vec<&'a RecoveryPlan>>,
}

impl<'a> ClusterFacts<'a> {
    pub(super) fn new(view: &'a View, now: Timestamp, has_quorum: bool) -> Self {
        let mut triggered: BTreeMap<_, Vec<_>> = BTreeMap::new();
        for (_, plan) in RecoveryPlan::all(&view.resources) {
            if plan.trigger != Trigger::Manual && plan.direction == Direction::Away {
                plan.services.iter().for_each(|id| triggered.entry(id).or_default().push(plan));
            }
        }
        let closed_rules = RuleBook::from_switched_off_rules(&view.resources);
        Self { view, has_quorum, is_warming_up: now < view.warm_up_until, closed_rules, triggered }
    }

    pub(super) fn readiness<'s>(
        &self,
        status: &'s ServiceStatus,
        records: &[Intent],
    ) -> FailoverReadiness<'s> {
        let service = ServiceWithOverrides { status, records };
        let mut readiness = FailoverReadiness {
            obstacles: self.obstacles_to_answer_change(&service),
            awaits_promotion: status.spec.follows_primary(),
            ..FailoverReadiness::default()
        };
        let has_pools = status.spec.pools.iter().filter(|it| !it.endpoints.is_empty()).count() > 1;
        let pin = pin_in_force(&status.spec, records).filter(|_| has_pools);
        readiness.obstacles.extend(pin.map(|(pin, _)| FailoverObstacle::Pinned(pin.owner.clone())));
        match status.selection.active.as_ref().filter(|_| has_pools) {
            Some(active) => {
                readiness.obstacles.extend(self.manual_action_obstacle(status, active));
                readiness.obstacles.extend(self.safety_rule_obstacle(status));
                service.find_standbys(active, &mut readiness);
            }
            None => readiness.obstacles.extend(service.missing_endpoint_obstacle()),
        }
        readiness.obstacles.extend(self.is_warming_up.then_some(FailoverObstacle::WarmUp));
        readiness
    }

    fn obstacles_to_answer_change(
        &self,
        service: &ServiceWithOverrides<'_, '_>,
    ) -> Vec<FailoverObstacle> {
        use BlockReason::{GroupBudget, Panic, RemovalBudget};
        let status = service.status;
        let served = &status.selection.served;
        let pause = service.records.iter().find(|it| it.effect == IntentEffect::HoldAll);
        let forced_up = served
            .iter()
            .filter_map(|it| service.forced_health_override(&it.pool, &it.endpoint))
            .find(|record| record.effect == IntentEffect::ForceUp);
        let is_stale = |it: &Served| status.endpoint(&it.endpoint).is_some_and(|it| it.stale);
        let blocked = status.blocked.as_ref().map(|blocked| blocked.reason);
        let limit = blocked.filter(|reason| matches!(reason, GroupBudget | Panic | RemovalBudget));
        let release = self.view.ownership.release_of(&status.spec.dns.name);
        let obstacles = [
            (!self.has_quorum).then_some(FailoverObstacle::NoQuorum),
            release.map(|_| FailoverObstacle::ZoneMoving),
            (status.spec.failover.mode == Mode::Observe).then_some(FailoverObstacle::ObserveMode),
            pause.map(|record| FailoverObstacle::Paused(record.owner.clone())),
            forced_up.map(|record| FailoverObstacle::ForcedUp(record.owner.clone())),
            served.iter().any(is_stale).then_some(FailoverObstacle::TooFewObservers),
            limit.map(FailoverObstacle::ClusterLimit),
        ];
        let providers = status.deliveries.iter().filter_map(|delivery| {
            let why = delivery.failover_blocked_reason(&self.view.failing_providers)?;
            Some(FailoverObstacle::DnsProvider(delivery.provider.clone(), why.into()))
        });
        obstacles.into_iter().flatten().chain(providers).collect()
    }

    /// Returns why leaving the active pool needs an operator. A plan's trigger replaces the mode.
    fn manual_action_obstacle(
        &self,
        status: &ServiceStatus,
        active: &PoolName,
    ) -> Option<FailoverObstacle> {
        let spec = &status.spec;
        let plans = self.triggered.get(&spec.id).map_or(&[][..], Vec::as_slice);
        let plan = plans.iter().find(|it| it.sources(spec).iter().any(|it| it.name == *active));
        if let Some(plan) = plan {
            return (plan.trigger == Trigger::Ask).then_some(FailoverObstacle::Approval);
        }
        let is_held_by_plan = !plans.is_empty() && status.guidance.placement.is_some();
        let lacks_promoter = spec.switchover().is_none()
            && status.writer.as_ref().is_some_and(|writer| writer.needs_promotion);
        match spec.failover.mode {
            _ if is_held_by_plan || lacks_promoter => Some(FailoverObstacle::NeedsPlan),
            Mode::Approve => Some(FailoverObstacle::Approval),
            Mode::Manual => Some(FailoverObstacle::ManualMode),
            Mode::Enforce | Mode::Observe => None,
        }
    }

    fn safety_rule_obstacle(&self, status: &ServiceStatus) -> Option<FailoverObstacle> {
        let rules =
            self.closed_rules.covering(&status.spec, &self.view.resources, &self.view.owners);
        rules.into_iter().next().map(|rule| FailoverObstacle::SafetyRule(rule.name))
    }
}

impl<'s> ServiceWithOverrides<'s, '_> {
    fn missing_endpoint_obstacle(&self) -> Option<FailoverObstacle> {
        if self.status.endpoints.len() < 2 {
            return Some(FailoverObstacle::NoStandby);
        }
        let endpoints = || self.status.spec.endpoints();
        if endpoints().filter(|(pool, it)| self.can_take_over(pool, it)).count() >= 2 {
            return None;
        }
        match endpoints().filter(|(pool, it)| self.is_fit_or_unchecked(pool, it)).count() {
            0 | 1 => Some(FailoverObstacle::NoHealthyStandby),
            _ => Some(FailoverObstacle::UncheckedStandby),
        }
    }

    fn is_fit_or_unchecked(&self, pool: &Pool, endpoint: &Endpoint) -> bool {
        let is_unchecked = self.forced_health_override(&pool.name, &endpoint.name).is_none()
            && self
                .status
                .endpoint(&endpoint.name)
                .is_some_and(|health| health.verdict == Verdict::Unknown);
        is_unchecked || self.can_take_over(pool, endpoint)
    }

    /// Returns `true` if a pool would reach `min_up` once its unchecked endpoints are up.
    fn could_reach_min_up(&self, pool: &Pool) -> bool {
        let candidates = pool.endpoints.iter().filter(|it| self.is_fit_or_unchecked(pool, it));
        candidates.count() >= usize::from(pool.min_up)
    }

    fn find_standbys(&self, active: &PoolName, readiness: &mut FailoverReadiness<'s>) {
        let spec = &self.status.spec;
        let has_ipv4 = |address| self.status.hosts.has(address, AddressFamily::Ipv4);
        let needs_ipv4 = spec.endpoints().any(|(_, it)| has_ipv4(&it.address));
        let keeps_ipv4 = spec.endpoints().any(|(pool, it)| {
            pool.name != *active && has_ipv4(&it.address) && self.can_take_over(pool, it)
        });
        let others = spec.pools.iter().filter(|pool| pool.name != *active);
        let has_failing_guard = others.clone().any(|pool| self.has_failing_guard(pool));
        let mut others = others.filter(|pool| !self.has_failing_guard(pool));
        let count = |pool: &Pool, is_drained: bool| {
            pool.endpoints
                .iter()
                .filter(|endpoint| self.can_take_over(pool, endpoint))
                .filter(|it| {
                    strongest_avoiding_intent(self.records, &pool.name, &it.name).is_some()
                        == is_drained
                })
                .count()
        };
        let mut pools: Vec<&Pool> =
            others.clone().filter(|pool| count(pool, false) >= usize::from(pool.min_up)).collect();
        if pools.is_empty() {
            pools.extend(others.clone().filter(|pool| count(pool, true) > 0));
            readiness.is_last_resort = !pools.is_empty();
        }
        readiness.standbys = pools.iter().map(|pool| &pool.name).collect();
        pools.retain(|pool| !spec.forbids_move(Some(active), Some(&pool.name)));
        if readiness.standbys.is_empty() && has_failing_guard {
            readiness.obstacles.push(FailoverObstacle::GuardHook);
        } else if readiness.standbys.is_empty() {
            readiness.obstacles.push(match others.any(|it| self.could_reach_min_up(it)) {
                true => FailoverObstacle::UncheckedStandby,
                false => FailoverObstacle::NoHealthyStandby,
            });
        } else if needs_ipv4 && !keeps_ipv4 {
            readiness.obstacles.push(FailoverObstacle::NoIpv4Standby);
        } else if pools.is_empty() {
            readiness.obstacles.push(FailoverObstacle::CrossRegion);
        } else if pools.iter().all(|pool| self.lacks_headroom(pool)) {
            readiness.obstacles.push(FailoverObstacle::Capacity);
        }
    }

    fn has_failing_guard(&self, pool: &Pool) -> bool {
        let Some(writer) = &self.status.writer else { return false };
        pool.endpoints.iter().any(|endpoint| writer.guard_hook_error(&endpoint.name).is_some())
    }

    fn lacks_headroom(&self, pool: &Pool) -> bool {
        capacity::lacks_headroom(
            &self.status.spec,
            pool,
            &self.status.guidance.capacities,
            |endpoint| {
                let is_drained =
                    strongest_avoiding_intent(self.records, &pool.name, &endpoint.name).is_some();
                let counts = !is_drained && self.can_take_over(pool, endpoint);
                if counts { self.status.contribution(&endpoint.name) } else { 0 }
            },
        )
    }
}

impl FailoverReadiness<'_> {
    /// Returns a text such as `ready (standby: us)` or `not ready: failover.mode is manual`.
    pub fn describe(&self) -> String {
        if !self.obstacles.is_empty() {
            let obstacles: Vec<String> = self.obstacles.iter().map(ToString::to_string).collect();
            return format!("not ready: {}", obstacles.join("; "));
        }
        let ready = if self.awaits_promotion { "ready to follow a promotion" } else { "ready" };
        let names: Vec<&str> = self.standbys.iter().map(|pool| pool.as_str()).collect();
        match names.join(", ").as_str() {
            "" => format!("{ready} (another endpoint is up)"),
            names if self.is_last_resort => format!("{ready} (standby of last resort: {names})"),
            names => format!("{ready} (standby: {names})"),
        }
    }
}

impl fmt::Display for FailoverObstacle {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::NoQuorum => f.write_str("this agent has no quorum"),
            Self::ZoneMoving => f.write_str("its zone is moving to another group"),
            Self::DnsProvider(name, why) => {
                write!(f, "DNS provider {name} would not apply a failover: {why}")
            }
            Self::ObserveMode => f.write_str("failover.mode is observe"),
            Self::Paused(window @ IntentOwner::Window(_)) => write!(f, "{window} pauses it"),
            Self::Paused(owner) => write!(f, "{owner} is active"),
            Self::Pinned(owner) => write!(f, "{owner} pins the pool"),
            Self::ForcedUp(owner) => write!(f, "{owner} forces a served endpoint up"),
            Self::ManualMode => f.write_str("failover.mode is manual"),
            Self::Approval => f.write_str("a failover needs an approval"),
            Self::CrossRegion => f.write_str("a failover to another region needs an approval"),
            Self::Capacity => {
                f.write_str("a failover to a pool without headroom needs an approval")
            }
            Self::NeedsPlan => f.write_str("an operator has to start a plan"),
            Self::SafetyRule(rule) => write!(f, "the switch of safety rule {rule} is off"),
            Self::TooFewObservers => f.write_str("too few observers report to detect a failure"),
            Self::NoStandby => f.write_str("the service has no second endpoint"),
            Self::NoIpv4Standby => f.write_str("no healthy standby has an IPv4 address"),
            Self::NoHealthyStandby => f.write_str("no standby is healthy"),
            Self::UncheckedStandby => f.write_str("the health of the standby is unknown"),
            Self::GuardHook => f.write_str("the standby's guard cannot run the switchover hook"),
            Self::ClusterLimit(limit) => f.write_str(limit.explanation()),
            Self::WarmUp => f.write_str("the new leader is warming up"),
        }
    }
}
